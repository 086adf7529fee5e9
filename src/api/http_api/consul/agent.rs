//! The Consul endpoints that describe the server, and the response for unsupported endpoints.

use super::request::Request;
use crate::http_api::Outcome;
use nacre_node::telemetry::members::MemberStatus;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
use serde_json::json;

/// The first segments of Consul's paths below `/v1/`.
const SECTIONS: &str = "acl agent catalog config connect coordinate discovery-chain event \
                        exported-services health internal kv namespace namespaces operator \
                        partition partitions peering peerings query session snapshot status txn";

/// `GET /v1/agent/self`. Consul's client expects nested objects; Prometheus reads the datacenter.
pub fn describe_agent(request: &Request<'_>) -> Outcome {
    let (any_service, local) = (request.service_key("any")?, request.conn.local);
    let (datacenter, ip) = (any_service.namespace(), local.ip().to_canonical().to_string());
    let body = json!({
        "Config": {"Datacenter": datacenter, "NodeName": ip, "Server": true},
        "Member": {"Name": ip, "Addr": ip, "Port": local.port()},
        "Meta": {},
    });
    Ok(reply::json(StatusCode::OK, body.to_string()))
}

/// `GET /v1/status/leader`: the leader's HTTP address. As in Consul, it is empty if there is none.
pub fn get_leader(request: &Request<'_>) -> Reply {
    let info = &request.api.info;
    let (members, health) = (info.members.snapshot(), info.members.health());
    let leader =
        members.iter().find(|member| member.is_leader && member.status != MemberStatus::Down);
    let address = match health {
        None if members.is_empty() => request.conn.local.to_string(),
        Some(health) if !health.has_quorum => String::new(),
        _ => leader.map(|member| member.address.clone()).unwrap_or_default(),
    };
    reply::json(StatusCode::OK, json!(address).to_string())
}

pub fn is_consul_path(path: &str) -> bool {
    let section = path.strip_prefix("/v1/").and_then(|rest| rest.split('/').next());
    SECTIONS.split(' ').any(|name| Some(name) == section)
}

/// Responds with 501, because Consul's clients would mistake 404 for a missing key or service.
pub fn unsupported_reply() -> Reply {
    let paths: Vec<&str> = super::routes().map(|route| route.path).collect();
    let text = format!("this call of the Consul API is not supported; use {}", paths.join(", "));
    reply::text(StatusCode::NOT_IMPLEMENTED, text)
}
