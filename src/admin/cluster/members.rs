//! The nodes of the cluster (`http-api.md` 4.2, 5, 7.1, `cluster.md` 3).

use nacre_api::http_api::input::Input;
use nacre_api::http_api::member_list::{MemberInfo, member_addresses, members, node_state};
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_node::telemetry::members::MemberStatus;
use nacre_proto::code::Code;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
use serde_json::{Value, json};

/// Nacos reports its Raft port as the HTTP port minus this offset.
const RAFT_PORT_OFFSET: u16 = 1_000;

/// The names of Nacos' Raft groups. nacre reports its single group under each of them.
const RAFT_GROUPS: [&str; 4] = [
    "naming_persistent_service_v2",
    "naming_persistent_service",
    "naming_service_metadata",
    "naming_instance_metadata",
];

/// Maximum number of members in a request: more than any cluster has.
const MEMBERS_MAX: usize = 1_000;

pub static OPERATIONS: &[Operation] = &[
    handler!(|api, input| response::wrap_in_envelope(input.version, &local_node(api, input)))
        .or_on_call()
        .v1_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/core/cluster/self", Admin, READ)
        .legacy_route(Get, "/v2/core/cluster/node/self", Admin, READ)
        .route(Get, "/v3/admin/core/cluster/node/self", READ_ADMIN),
    handler!(|api, input| response::wrap_in_envelope(input.version, &node_state(api).into()))
        .or_on_call()
        .v1_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/core/cluster/health", Admin, READ)
        .legacy_route(Get, "/v2/core/cluster/node/self/health", Admin, READ),
    handler!(|api, input| list_nodes(api, input))
        .or_on_call()
        .v1_format(ReplyFormat::RestResult)
        .takes(&["address state keyword"])
        .route(Get, "/v3/console/core/cluster/nodes", READ_CONSOLE)
        .auth_resource("/v1/core/cluster")
        .legacy_route(Get, "/v1/core/cluster/nodes", Console, READ)
        .legacy_route(Get, "/v2/core/cluster/node/list", Admin, READ)
        .route(Get, "/v3/admin/core/cluster/node/list", READ_ADMIN),
    handler!(|_, input| update_members(input))
        .takes(&["{}"])
        .legacy_route(Put, "/v2/core/cluster/node/list", Admin, WRITE)
        .route(Put, "/v3/admin/core/cluster/node/list", WRITE_ADMIN),
    handler!(|api, input| response::wrap_in_envelope(
        input.version,
        &member_addresses(api, input).into()
    ))
    .or_on_call()
    .v1_format(ReplyFormat::RestResult)
    .legacy_route(Get, "/v1/core/cluster/simple/nodes", Admin, READ),
    naming!(|api, input| list_cluster_servers(api, input))
        .describes_node()
        .on("naming/switches")
        .v1_format(ReplyFormat::RestResult)
        .takes(&["healthy:b"])
        .legacy_route(Get, "/v1/ns/operator/servers", Admin, READ)
        .legacy_route(Get, "/v1/ns/ops/servers", Admin, READ),
    naming!(|api, input| get_leader(api, input))
        .describes_node()
        .v1_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/ns/raft/leader", Admin, READ),
    handler!(|_, input| reject_member_lookup_switch(input))
        .v1_format(ReplyFormat::RestResult)
        .takes(&["type!"])
        .legacy_route(Post, "/v1/core/cluster/switch/lookup", Admin, WRITE)
        .legacy_route(Put, "/v2/core/cluster/lookup", Admin, WRITE)
        .route(Put, "/v3/admin/core/cluster/lookup", WRITE_ADMIN),
    handler!(|_, input| response::rest_failure(405, cluster_leave_disabled_message(input)))
        .v1_format(ReplyFormat::RestResult)
        .takes(&["addresses"])
        .legacy_route(Post, "/v1/core/cluster/server/leave", Console, WRITE)
        .legacy_route(Delete, "/v2/core/cluster/nodes", Admin, WRITE),
];

fn cluster_leave_disabled_message(input: &Input<'_>) -> &'static str {
    match input.version {
        Version::V1 => "not allow to use temporarily",
        _ => "DELETE /v2/core/cluster/nodes API not allow to use temporarily.",
    }
}

fn local_node(api: &Api, input: &Input<'_>) -> Value {
    let all = members(api, input);
    let snapshot = api.info.members.snapshot();
    let at = snapshot.iter().position(|member| member.status == MemberStatus::Local).unwrap_or(0);
    node_json(&all, at)
}

fn host_and_port(address: &str) -> (String, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    (host.to_owned(), port.parse().unwrap_or(0))
}

/// Returns the address under which Nacos' APIs list a member of the Raft group.
pub(super) fn to_nacos_raft_address(address: &str) -> String {
    let (host, port) = host_and_port(address);
    format!("{host}:{}", port.saturating_sub(RAFT_PORT_OFFSET))
}

fn node_json(all: &[MemberInfo], at: usize) -> Value {
    let MemberInfo { address, state, is_voter, .. } = &all[at];
    let (ip, port) = host_and_port(address);
    let leader =
        all.iter().find(|node| node.is_leader).map(|node| to_nacos_raft_address(&node.address));
    let peers: Vec<String> = all.iter().map(|node| to_nacos_raft_address(&node.address)).collect();
    let group = json!({ "leader": leader, "raftGroupMember": peers });
    let groups: serde_json::Map<String, Value> =
        RAFT_GROUPS.iter().map(|name| ((*name).to_owned(), group.clone())).collect();
    json!({
        "ip": ip.trim_matches(['[', ']']),
        "port": port,
        "state": state,
        "extendInfo": {
            "raftMetaData": { "metaDataMap": groups },
            "raftPort": port.saturating_sub(RAFT_PORT_OFFSET).to_string(),
            // `raftVoter` is a nacre extension.
            "raftVoter": is_voter,
            "readyToUpgrade": true,
            "supportGrayModel": true,
            "version": env!("CARGO_PKG_VERSION"),
        },
        "address": address,
        "failAccessCnt": 0,
        "abilities": {
            "remoteAbility": { "supportRemoteConnection": true, "grpcReportEnabled": true },
            "configAbility": { "supportRemoteMetrics": false },
            "namingAbility": { "supportJraft": true },
        },
        "grpcReportEnabled": true,
    })
}

fn list_nodes(api: &Api, input: &Input<'_>) -> Outcome {
    const STATES: [&str; 5] = ["STARTING", "UP", "SUSPICIOUS", "DOWN", "ISOLATION"];
    let state_filter = input.get("state").map(str::to_ascii_uppercase);
    if let Some(state_filter) = &state_filter
        && !STATES.contains(&state_filter.as_str())
    {
        let text = format!("Illegal state: {}", response::truncate_path(state_filter));
        return Err(CallError::new(ErrorKind::Invalid, Code::IllegalState, text));
    }
    let prefix = input.get_or_alias("address", "keyword").unwrap_or_default().trim();
    let all = members(api, input);
    let matches = |at: &usize| {
        let MemberInfo { address, state, .. } = &all[*at];
        address.starts_with(prefix)
            && state_filter.as_ref().is_none_or(|state_filter| state_filter == state)
    };
    let nodes: Vec<Value> = (0..all.len()).filter(matches).map(|at| node_json(&all, at)).collect();
    Ok(response::wrap_in_envelope(input.version, &nodes.into()))
}

/// Lists all or only the healthy members, with the fields of both Nacos 1.0-1.2 and later versions.
fn list_cluster_servers(api: &Api, input: &Input<'_>) -> Outcome {
    let only_healthy = input.flag("healthy")?.unwrap_or_default();
    let all = members(api, input);
    let entries = (0..all.len()).filter(|at| !only_healthy || all[*at].state == "UP").map(|at| {
        let mut server = node_json(&all, at);
        server["servePort"] = server["port"].clone();
        server["key"] = server["address"].clone();
        server["alive"] = (all[at].state == "UP").into();
        server["site"] = "unknown".into();
        server["weight"] = 1.into();
        server
    });
    let servers = json!({ "servers": entries.collect::<Vec<_>>() });
    Ok(reply::json(StatusCode::OK, servers.to_string()))
}

/// Reports the leader as JSON inside a string, as Nacos 1.x does; `"null"` if there is none.
fn get_leader(api: &Api, input: &Input<'_>) -> Reply {
    let all = members(api, input);
    let leader = all.iter().find(|node| node.is_leader);
    let leader = leader.map(
        |MemberInfo { address, .. }| json!({ "ip": address, "state": "LEADER", "voteFor": address }),
    );
    let text = leader.unwrap_or_default().to_string();
    reply::json(StatusCode::OK, json!({ "leader": text }).to_string())
}

/// Validates and ignores a member list update, because this API adds no members in Nacos either.
fn update_members(input: &Input<'_>) -> Outcome {
    let nodes: Vec<Value> = serde_json::from_slice(input.body).map_err(|_| {
        CallError::new(ErrorKind::Invalid, Code::ParameterMissing, "the body is not a member list")
    })?;
    if nodes.is_empty() || nodes.len() > MEMBERS_MAX {
        let text = "required parameter 'nodes' is missing";
        return Err(CallError::new(ErrorKind::Invalid, Code::ParameterMissing, text));
    }
    Ok(response::wrap_in_envelope(input.version, &true.into()))
}

fn reject_member_lookup_switch(input: &Input<'_>) -> Outcome {
    const STANDALONE: &str = "member lookup is not available on a standalone node";
    let kind = input.get("type").ok_or_else(|| {
        CallError::new(
            ErrorKind::Invalid,
            Code::ParameterMissing,
            "required parameter 'type' is missing",
        )
    })?;
    let error = if ["file", "address-server"].contains(&kind) {
        CallError::new(ErrorKind::NotImplemented, Code::ApiFunctionDisabled, STANDALONE)
    } else {
        let kind = response::truncate_path(kind);
        let text =
            format!("The addressing mode exists : {kind}, just support : [file, address-server]");
        CallError::invalid(text)
    };
    match input.version {
        Version::V1 => Ok(response::rest_failure(500, &error.text)),
        Version::V2 | Version::V3 => Err(error),
    }
}
