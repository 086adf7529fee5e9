//! The routes about the node itself, server lists, and Nacos' routes that are not supported.

use crate::http_api::operation::prelude::*;
use crate::http_api::route::PRODUCT_LIST;
use crate::http_api::{address, describe, node, response};
use nacre_messages::requests::{GetLoginOptions, GetMetrics};
use nacre_node::telemetry::health::HealthProbe::{Liveness, Readiness};
use nacre_node::telemetry::health::ResponseFormat;
use nacre_transport::http1::{StatusCode, reply};

/// The error text of Nacos' node-to-node routes. Never sent: they always respond with 410.
const INNER_REASON: &str = "this version does not support requests between nodes over HTTP";

pub static OPERATIONS: &[Operation] = &[
    handler!(|api, input| node::metrics_reply(&api.info, input))
        .public()
        .reveals_server()
        .enabled_if(|info| info.settings.serves_metrics)
        .essential()
        .format(ReplyFormat::Text)
        .route(Get, "/metrics", NO_PERMISSION)
        .route(Get, "/actuator/prometheus", NO_PERMISSION),
    handler!(GetMetrics => |api, input, _| node::metrics_reply(&api.info, input))
        .authenticated()
        .essential()
        .format(ReplyFormat::Text)
        .reveals_server()
        .access(&[READ_CONSOLE]),
    handler!(|_, input| node::actuator_links(input))
        .public()
        .reveals_server()
        .enabled_if(|info| info.settings.serves_metrics)
        .route(Get, "/actuator", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Liveness, ResponseFormat::Actuator))
        .public()
        .route(Get, "/actuator/health/liveness", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Readiness, ResponseFormat::Actuator))
        .public()
        .route(Get, "/actuator/health", NO_PERMISSION)
        .route(Get, "/actuator/health/readiness", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Liveness, ResponseFormat::Text))
        .public()
        .v1_format(ReplyFormat::Text)
        .legacy_route(Get, "/v1/console/health/liveness", Console, NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Readiness, ResponseFormat::Text))
        .public()
        .v1_format(ReplyFormat::Text)
        .legacy_route(Get, "/v1/console/health/readiness", Console, NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Liveness, ResponseFormat::Envelope))
        .public()
        .legacy_route(Get, "/v2/console/health/liveness", Console, NO_PERMISSION)
        .route(Get, "/v3/admin/core/state/liveness", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Readiness, ResponseFormat::Envelope))
        .public()
        .legacy_route(Get, "/v2/console/health/readiness", Console, NO_PERMISSION)
        .route(Get, "/v3/admin/core/state/readiness", NO_PERMISSION)
        // Nacos lacks this route, but nacos-maintainer-client 3.1 requests it.
        .route(Get, "/v3/admin/core/ops/readiness", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Liveness, ResponseFormat::StrictEnvelope))
        .public()
        .route(Get, "/v3/console/health/liveness", NO_PERMISSION),
    handler!(|api, _| node::health_reply(&api.info, Readiness, ResponseFormat::StrictEnvelope))
        .public()
        .route(Get, "/v3/console/health/readiness", NO_PERMISSION),
    handler!(|api, _| response::ok_envelope(node::server_state_json(api).as_bytes()))
        .public()
        .reveals_server()
        .route(Get, "/v3/admin/core/state", NO_PERMISSION),
    handler!(|api, _| reply::json(StatusCode::OK, node::server_state_json(api)))
        .public()
        .reveals_server()
        .format(ReplyFormat::Json)
        .legacy_route(Get, "/v1/console/server/state", Console, NO_PERMISSION)
        .route(Get, "/v3/console/server/state", NO_PERMISSION),
    handler!(GetLoginOptions => |api, _, _| node::login_options(api))
        .public()
        .access(&[NO_PERMISSION]),
    handler!(|api, _| describe::openapi_response(api)).public().reveals_server().route(
        Get,
        "/openapi.json",
        NO_PERMISSION,
    ),
    // Server lists are public, for clients that have no token yet.
    handler!(address::get_default_server_list).public().v1_format(ReplyFormat::Text).route(
        Get,
        "/serverlist",
        NO_PERMISSION,
    ),
    handler!(address::get_server_list).public().v1_format(ReplyFormat::Text).route(
        Any,
        PRODUCT_LIST,
        NO_PERMISSION,
    ),
    handler!(address::get_nodes).v1_format(ReplyFormat::Text).takes(&["product cluster"]).route(
        Get,
        "/v1/as/nodes",
        NO_PERMISSION,
    ),
    handler!(address::add_nodes)
        .v1_format(ReplyFormat::Text)
        .takes(&["product cluster ips!"])
        .route(Post, "/v1/as/nodes", NO_PERMISSION),
    handler!(address::remove_nodes)
        .v1_format(ReplyFormat::Text)
        .takes(&["product cluster ips!"])
        .route(Delete, "/v1/as/nodes", NO_PERMISSION),
    Operation::unsupported(INNER_REASON)
        .config()
        .legacy_route(Get, "/v1/cs/communication/configWatchers", Inner, READ_INNER)
        .legacy_route(Get, "/v1/cs/communication/watcherConfigs", Inner, READ_INNER),
    Operation::unsupported(INNER_REASON).legacy_route(
        Post,
        "/v1/core/cluster/report",
        Inner,
        WRITE_INNER,
    ),
    Operation::unsupported("the community registry API is served on nacos.ai.registry.port")
        .route(Get, "/v0/servers", NO_PERMISSION)
        .route(Get, "/v0/servers/{id}", NO_PERMISSION)
        .route(Get, "/v0/servers/{id}/tools", NO_PERMISSION),
    // Fallbacks for the AI paths to which the AI registry (see `extension`) adds no route.
    Operation::unsupported("this AI route is not supported, or the AI registry is disabled")
        .route(Any, "/v3/admin/ai/{*path}", WRITE_ADMIN)
        .route(Any, "/v3/client/ai/{*path}", NO_PERMISSION)
        .route(Any, "/v3/console/ai/{*path}", WRITE_CONSOLE)
        .route(Any, "/v3/console/copilot/{*path}", WRITE_CONSOLE),
];
