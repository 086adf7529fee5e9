use crate::http_api::operation::InlineHandler;
use crate::http_api::operation::prelude::*;
use crate::http_api::targets::{self, TargetScope};
use crate::http_api::{domains, instance, node, service};
use nacre_shards::durable::naming::EditMode;

const ADDRESS: &str = "serviceName! ip! port!:i namespaceId groupName clusterName";
const INSTANCE: &str = "weight:n healthy:b enabled:b ephemeral:b metadata";
const METADATA: &str = "metadata! consistencyType instances";

pub static OPERATIONS: &[Operation] = &[
    naming!(instance::register)
        .point(Point::NamingInstanceRegister)
        .histogram(HttpRequestKind::Register)
        .effect(AuditEffect::MaybeDurable)
        .v1_format(ReplyFormat::Text)
        .takes(&[ADDRESS, INSTANCE])
        .serves_clients()
        .legacy_route(Post, "/v1/ns/instance", Open, WRITE)
        .legacy_route(Post, "/v2/ns/instance", Admin, WRITE)
        .route(Post, "/v3/admin/ns/instance", WRITE_ADMIN),
    naming!(instance::register_or_heartbeat)
        .point(Point::NamingInstanceRegister)
        .histogram(HttpRequestKind::Register)
        .effect(AuditEffect::MaybeDurable)
        .takes(&[ADDRESS, INSTANCE, "heartBeat:b"])
        .route(Post, "/v3/client/ns/instance", WRITE),
    naming!(instance::deregister)
        .point(Point::NamingInstanceDeregister)
        .histogram(HttpRequestKind::Deregister)
        .effect(AuditEffect::MaybeDurable)
        .v1_format(ReplyFormat::Text)
        .takes(&[ADDRESS, "ephemeral:b mirrorOnly:b"])
        .serves_clients()
        .legacy_route(Delete, "/v1/ns/instance", Open, WRITE)
        .legacy_route(Delete, "/v2/ns/instance", Admin, WRITE)
        .route(Delete, "/v3/client/ns/instance", WRITE)
        .route(Delete, "/v3/admin/ns/instance", WRITE_ADMIN),
    naming!(instance::deregister_persistent)
        .point(Point::NamingInstanceDeregister)
        .takes(&[ADDRESS, "ephemeral:b"])
        .route(Delete, "/v3/console/ns/instance", WRITE_CONSOLE),
    naming!(instance::update_instance)
        .point(Point::NamingInstanceUpdate)
        .v1_format(ReplyFormat::Text)
        .takes(&[ADDRESS, INSTANCE])
        .serves_clients()
        .legacy_route(Put, "/v1/ns/instance", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/instance", Admin, WRITE)
        .route(Put, "/v3/admin/ns/instance", WRITE_ADMIN)
        .route(Put, "/v3/console/ns/instance", WRITE_CONSOLE),
    naming!(instance::patch_instance)
        .point(Point::NamingInstanceUpdate)
        .v1_format(ReplyFormat::Text)
        .takes(&[ADDRESS, "weight:n enabled:b metadata"])
        .serves_clients()
        .legacy_route(Patch, "/v1/ns/instance", Admin, WRITE)
        .legacy_route(Patch, "/v2/ns/instance", Admin, WRITE),
    naming!(instance::partial_update)
        .point(Point::NamingInstanceUpdate)
        .takes(&[ADDRESS, INSTANCE])
        .route(Put, "/v3/admin/ns/instance/partial", WRITE_ADMIN),
    naming!(instance::get_instance)
        .point(Point::NamingInstanceQuery)
        .takes(&[ADDRESS])
        .serves_clients()
        .legacy_route(Get, "/v1/ns/instance", Admin, READ)
        .legacy_route(Get, "/v2/ns/instance", Admin, READ)
        .route(Get, "/v3/admin/ns/instance", WRITE_ADMIN),
    Operation::from_inline_handler(InlineHandler::InstanceList)
        .naming()
        .point(Point::NamingServiceSubscribe)
        .histogram(HttpRequestKind::InstanceList)
        .takes(&[SERVICE, "1/clusters 2/clusterName healthyOnly:b 1/clientIP 1/udpPort:i"])
        .serves_clients()
        .legacy_route(Get, "/v1/ns/instance/list", Open, READ)
        .legacy_route(Get, "/v2/ns/instance/list", Admin, READ),
    Operation::from_inline_handler(InlineHandler::HostList)
        .naming()
        .point(Point::NamingServiceSubscribe)
        .histogram(HttpRequestKind::InstanceList)
        .takes(&[SERVICE, "clusterName"])
        .route(Get, "/v3/client/ns/instance/list", READ),
    naming!(instance::list_hosts_with_disabled)
        .point(Point::NamingServiceSubscribe)
        .takes(&[SERVICE, "clusterName healthyOnly:b"])
        .route(Get, "/v3/admin/ns/instance/list", READ_ADMIN),
    Operation::from_inline_handler(InlineHandler::Heartbeat)
        .naming()
        .point(Point::HttpHealthCheck)
        .histogram(HttpRequestKind::Heartbeat)
        .effect(AuditEffect::Heartbeat)
        .format(ReplyFormat::Json)
        .takes(&[SERVICE, "beat ip port:i clusterName"])
        .serves_clients()
        .legacy_route(Put, "/v1/ns/instance/beat", Open, WRITE)
        .legacy_route(Put, "/v2/ns/instance/beat", Admin, WRITE),
    naming!(|api, input| instance::edit_metadata(api, input, EditMode::Merge).await)
        .point(Point::NamingInstanceMetadataUpdate)
        .takes(&[SERVICE, METADATA])
        .legacy_route(Put, "/v1/ns/instance/metadata/batch", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/instance/metadata/batch", Admin, WRITE)
        .route(Put, "/v3/admin/ns/instance/metadata/batch", WRITE_ADMIN),
    naming!(|api, input| instance::edit_metadata(api, input, EditMode::RemoveKeys).await)
        .point(Point::NamingInstanceMetadataUpdate)
        .takes(&[SERVICE, METADATA])
        .legacy_route(Delete, "/v1/ns/instance/metadata/batch", Admin, WRITE)
        .legacy_route(Delete, "/v2/ns/instance/metadata/batch", Admin, WRITE)
        .route(Delete, "/v3/admin/ns/instance/metadata/batch", WRITE_ADMIN),
    naming!(instance::set_health)
        .v1_format(ReplyFormat::Text)
        .takes(&[ADDRESS, "healthy!:b"])
        .legacy_route(Put, "/v1/ns/health", Admin, WRITE)
        .legacy_route(Put, "/v1/ns/health/instance", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/health", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/health/instance", Admin, WRITE)
        .route(Put, "/v3/admin/ns/health/instance", WRITE_ADMIN),
    naming!(|_, input| service::list_health_checkers(input))
        .describes_node()
        .legacy_route(Get, "/v1/ns/health/checkers", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/ns/health/checkers", WRITE_ADMIN),
    naming!(service::update_cluster)
        .v1_format(ReplyFormat::Text)
        .takes(&[
            SERVICE,
            "clusterName! checkPort!:i useInstancePort4Check!:b",
            "healthChecker! metadata",
        ])
        .legacy_route(Put, "/v1/ns/cluster", Console, WRITE)
        .route(Put, "/v3/admin/ns/cluster", WRITE_ADMIN)
        .route(Put, "/v3/console/ns/service/cluster", WRITE_CONSOLE),
    naming!(service::create)
        .point(Point::NamingServiceRegister)
        .v1_format(ReplyFormat::Text)
        .takes(&[SERVICE, "protectThreshold:n metadata selector ephemeral:b"])
        .serves_clients()
        .legacy_route(Post, "/v1/ns/service", Admin, WRITE)
        .legacy_route(Post, "/v2/ns/service", Admin, WRITE)
        .route(Post, "/v3/admin/ns/service", WRITE_ADMIN)
        .route(Post, "/v3/console/ns/service", WRITE_CONSOLE),
    naming!(service::update)
        .point(Point::NamingServiceUpdate)
        .v1_format(ReplyFormat::Text)
        .takes(&[
            SERVICE,
            "1/protectThreshold!:n protectThreshold:n metadata selector 23/ephemeral:b",
        ])
        .serves_clients()
        .legacy_route(Put, "/v1/ns/service", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/service", Admin, WRITE)
        .route(Put, "/v3/admin/ns/service", WRITE_ADMIN)
        .route(Put, "/v3/console/ns/service", WRITE_CONSOLE),
    naming!(service::delete)
        .point(Point::NamingServiceDeregister)
        .v1_format(ReplyFormat::Text)
        .takes(&[SERVICE])
        .serves_clients()
        .legacy_route(Delete, "/v1/ns/service", Admin, WRITE)
        .legacy_route(Delete, "/v2/ns/service", Admin, WRITE)
        .route(Delete, "/v3/admin/ns/service", WRITE_ADMIN)
        .route(Delete, "/v3/console/ns/service", WRITE_CONSOLE),
    naming!(service::get_service)
        .point(Point::NamingServiceQuery)
        .takes(&[SERVICE, "3/withInstances:b"])
        .serves_clients()
        .legacy_route(Get, "/v1/ns/service", Admin, READ)
        .legacy_route(Get, "/v2/ns/service", Admin, READ)
        .route(Get, "/v3/admin/ns/service", READ_ADMIN)
        .route(Get, "/v3/console/ns/service", READ_CONSOLE),
    naming!(service::list)
        .target(AuthTarget::ServicesOfGroup)
        .point(Point::NamingServiceListQuery)
        .takes(&["1/pageNo!:i 1/pageSize!:i", PAGES, "namespaceId groupName selector"])
        .serves_clients()
        .legacy_route(Get, "/v1/ns/service/list", Open, READ)
        .legacy_route(Get, "/v2/ns/service/list", Admin, READ),
    naming!(|_, input| service::list_selector_types(input))
        .describes_node()
        .v1_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/ns/service/selector/types", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/ns/service/selector/types", READ_ADMIN),
    naming!(|_, input| service::list_selector_types(input)).authenticated().route(
        Get,
        "/v3/console/ns/service/selector/types",
        READ_CONSOLE,
    ),
    // This route exists only in Nacos 1.x, and is served for nacos-coredns-plugin.
    naming!(domains::list_service_names).takes(&["namespaceId"]).legacy_route(
        Get,
        "/v1/ns/api/allDomNames",
        Open,
        NO_PERMISSION,
    ),
    naming!(domains::list_instances)
        .target(AuthTarget::Domain)
        .point(Point::NamingServiceSubscribe)
        .takes(&["dom! namespaceId clusters healthyOnly:b"])
        .legacy_route(Get, "/v1/ns/api/srvIPXT", Open, READ),
    naming!(|api, input| targets::list_targets(api, TargetScope::All, input).await)
        .enabled_if(|info| info.settings.discovery)
        .exceeds_target()
        .route(Get, "/prometheus", NO_PERMISSION),
    naming!(|api, input| targets::list_targets(api, TargetScope::Namespace, input).await)
        .enabled_if(|info| info.settings.discovery)
        .exceeds_target()
        .route(Get, "/prometheus/namespaceId/{namespaceId}", NO_PERMISSION),
    naming!(|api, input| targets::list_targets(api, TargetScope::Service, input).await)
        .enabled_if(|info| info.settings.discovery)
        .exceeds_target()
        .route(Get, "/prometheus/namespaceId/{namespaceId}/service/{serviceName}", NO_PERMISSION),
    naming!(|api, _| node::naming_health_reply(&api.info)).describes_node().public().legacy_route(
        Any,
        "/v1/ns/health/server",
        Admin,
        NO_PERMISSION,
    ),
    naming!(node::get_naming_metrics)
        .describes_node()
        .public()
        // The 1.x SDKs check the status here.
        .reveals_server_if(|input| matches!(input.flag("onlyStatus"), Ok(Some(false))))
        .takes(&["onlyStatus:b"])
        .legacy_route(Get, "/v1/ns/operator/metrics", Open, NO_PERMISSION)
        .legacy_route(Get, "/v1/ns/ops/metrics", Open, NO_PERMISSION)
        .legacy_route(Get, "/v2/ns/operator/metrics", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v2/ns/ops/metrics", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/ns/ops/metrics", READ_ADMIN),
];
