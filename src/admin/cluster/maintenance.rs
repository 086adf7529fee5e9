//! Operator endpoints other than Nacos' runtime switches: log levels, Raft, push statistics, and
//! stubs for Nacos' own storage (`http-api.md` 2.4, 3.2, 4.2, 4.3, 7, `ops.md` 7).

use super::histograms;
use super::members::to_nacos_raft_address;
use crate::controllers::control;
use nacre_api::http_api::input::{Input, missing_param};
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_messages::requests::{ExportHistograms, ResetHistograms};
use nacre_node::audit;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::log;
use nacre_node::telemetry::members::MemberStatus;
use nacre_runtime::executor::sleep;
use nacre_shards::message::result::CallError;
use nacre_transport::http1::reply::Reply;
use nacre_transport::http1::{StatusCode, reply};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub static OPERATIONS: &[Operation] = &[
    naming!(|_, input| set_log_level(input))
        .on("naming/switches")
        .v1_format(ReplyFormat::Text)
        .takes(&["logName! logLevel!"])
        .legacy_route(Put, "/v1/ns/operator/log", Admin, NO_PERMISSION)
        .legacy_route(Put, "/v1/ns/ops/log", Admin, NO_PERMISSION)
        .route(Put, "/v3/admin/ns/ops/log", WRITE_ADMIN)
        .auth_resource("/v3/admin/ns/ops"),
    config!(|_, input| set_log_level(input))
        .on("/v1/cs/ops")
        .v1_format(ReplyFormat::Text)
        .takes(&["logName! logLevel!"])
        .legacy_route(Put, "/v1/cs/ops/log", Admin, WRITE)
        .route(Put, "/v3/admin/cs/ops/log", WRITE_ADMIN)
        .auth_resource("/v3/admin/cs/ops"),
    handler!(|_, input| set_log_level(input))
        .v1_format(ReplyFormat::Text)
        .with_v2_format(ReplyFormat::RestResult)
        .takes(&["1/logName! 1/logLevel! 23/{} logName logLevel"])
        .legacy_route(Put, "/v1/core/ops/log", Admin, WRITE)
        .legacy_route(Put, "/v2/core/ops/log", Admin, WRITE)
        .route(Put, "/v3/admin/core/ops/log", WRITE_ADMIN),
    handler!(run_raft_command)
        .v1_format(ReplyFormat::RestResult)
        .with_v2_format(ReplyFormat::RestResult)
        .takes(&["{} command groupId value"])
        .legacy_route(Post, "/v1/core/ops/raft", Admin, WRITE)
        .legacy_route(Post, "/v2/core/ops/raft", Admin, WRITE)
        .route(Post, "/v3/admin/core/ops/raft", WRITE_ADMIN),
    handler!(|_, input| get_id_generators(input))
        .v1_format(ReplyFormat::RestResult)
        .with_v2_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/core/ops/idInfo", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v2/core/ops/ids", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/core/ops/ids", WRITE_ADMIN),
    naming!(|api, input| get_push_state(api, input))
        .describes_node()
        .on("naming/switches")
        .takes(&["detail:b reset:b"])
        .legacy_route(Any, "/v1/ns/operator/push/state", Admin, NO_PERMISSION)
        .legacy_route(Any, "/v1/ns/ops/push/state", Admin, NO_PERMISSION),
    handler!(ExportHistograms => |api, _, _| histograms::export_histograms(api).await)
        .format(ReplyFormat::Text)
        .access(&[READ_ADMIN]),
    handler!(ResetHistograms => |api, _, _| histograms::reset_histograms(api).await)
        .access(&[WRITE_ADMIN]),
    config!(|_, input| reject_derby_query(input))
        .on("/v1/cs/ops")
        .v1_format(ReplyFormat::RestResult)
        .takes(&["sql!"])
        .legacy_route(Get, "/v1/cs/ops/derby", Admin, READ)
        .route(Get, "/v3/admin/cs/ops/derby", WRITE_ADMIN)
        .auth_resource("/v3/admin/cs/ops"),
    config!(|_, input| response::error_reply_with_200(
        input.version,
        "Limited to embedded storage mode"
    ))
    .on("/v1/cs/ops")
    .v1_format(ReplyFormat::RestResult)
    .takes(&["%file"])
    .legacy_route(Post, "/v1/cs/ops/data/removal", Admin, WRITE)
    .route(Post, "/v3/admin/cs/ops/derby/import", WRITE_ADMIN)
    .auth_resource("/v3/admin/cs/ops"),
    // The announcement and the guide are public, because the login page shows them.
    handler!(|_, input| get_announcement(input))
        .public()
        .v1_format(ReplyFormat::RestResult)
        .takes(&["language"])
        .legacy_route(Get, "/v1/console/server/announcement", Console, NO_PERMISSION)
        .route(Get, "/v3/console/server/announcement", NO_PERMISSION),
    handler!(|_, input| empty_result(input))
        .public()
        .v1_format(ReplyFormat::RestResult)
        .legacy_route(Get, "/v1/console/server/guide", Console, NO_PERMISSION)
        .route(Get, "/v3/console/server/guide", NO_PERMISSION),
    handler!(|_, input| get_cmdb_label(input))
        .v1_format(ReplyFormat::Text)
        .takes(&["entry! label!"])
        .route(Any, "/v1/cmdb/ops/label", NO_PERMISSION),
];

fn get_id_generators(input: &Input<'_>) -> Reply {
    match input.version {
        Version::V1 => response::rest_result(b"{}"),
        Version::V2 => response::rest_result(b"[]"),
        Version::V3 => response::ok_envelope(b"[]"),
    }
}

/// Rejects a query to Derby, Nacos' embedded database.
fn reject_derby_query(input: &Input<'_>) -> Outcome {
    input.required("sql")?;
    Ok(response::error_reply_with_200(input.version, "The current storage mode is not Derby"))
}

fn get_announcement(input: &Input<'_>) -> Outcome {
    let language = input.get("language").unwrap_or("zh-CN");
    if language.contains(['/', '\\']) || language.contains("..") {
        return Err(CallError::invalid("Invalid filename"));
    }
    Ok(empty_result(input))
}

/// Stub for the CMDB label of an address. The response is always empty.
fn get_cmdb_label(input: &Input<'_>) -> Outcome {
    input.required("entry")?;
    input.required("label")?;
    Ok(reply::text(StatusCode::OK, ""))
}

/// An empty success response, because nacre has no announcements or guides.
fn empty_result(input: &Input<'_>) -> Reply {
    response::wrap_in_envelope(input.version, &Value::Null)
}

/// The JSON body of `/core/ops/log` in v2 and v3.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct LogLevelBody {
    log_name: Option<String>,
    log_level: Option<String>,
}

fn set_log_level(input: &Input<'_>) -> Outcome {
    let is_core = input.path.contains("/core/");
    // nacos-maintainer-client 3.1 sends a form where Nacos expects JSON.
    let is_form = input.get("logName").is_some();
    let body: LogLevelBody = match (is_core, input.version) {
        (true, Version::V2 | Version::V3) if !is_form => input.json_body()?,
        _ => LogLevelBody::default(),
    };
    let param = |name, param: Option<String>| {
        let param = param.or_else(|| input.get(name).map(str::to_owned));
        param.ok_or_else(|| missing_param(name, input.version))
    };
    let (name, level) = (param("logName", body.log_name)?, param("logLevel", body.log_level)?);
    let action = ServerAction::SetLogLevel { level: level.to_string() };
    audit::describe_change(Action::Server(action), Object::Logger(name.to_string()));
    audit::record_before_execution();
    log::set_level(name.trim(), level.trim())
        .map_err(|error| CallError::invalid(error.to_string()))?;
    let who = input.claims.as_ref().map_or("anonymous", |claims| &claims.user.name);
    tracing::info!(
        target: "nacre::switches",
        name,
        level,
        who,
        from = %input.source,
        "changed a log level"
    );
    Ok(match (input.path.contains("/ns/"), input.version) {
        (true, version) => response::ok_reply(version),
        (false, Version::V1) => reply::text(StatusCode::OK, "200"),
        (false, Version::V2) => response::rest_result(b"null"),
        (false, Version::V3) => response::ok_envelope(b"null"),
    })
}

/// A command to the Raft group (`ops.md` 7).
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, expecting = "struct Command")]
struct RaftCommand {
    group_id: Option<String>,
    command: Option<String>,
    value: Option<String>,
}

async fn run_raft_command(api: &Api, input: &Input<'_>) -> Outcome {
    const GROUPS: [&str; 6] = [
        "naming_persistent_service_v2",
        "naming_persistent_service",
        "naming_service_metadata",
        "naming_instance_metadata",
        "lock_acquire_service_v2",
        "nacos_config",
    ];
    let param = |name: &str| input.get(name).map(str::to_owned);
    // nacos-maintainer-client 3.1 sends a form instead of JSON.
    let body = match param("command") {
        Some(command) => {
            let (group_id, value) = (param("groupId"), param("value"));
            RaftCommand { group_id, command: Some(command), value }
        }
        None => input.json_body()?,
    };
    let failed = |text: &str| match input.version {
        Version::V3 => response::error_reply_with_200(Version::V3, text),
        // On this route, API v2 reports errors in the response format of v1.
        Version::V1 | Version::V2 => response::rest_failure(500, text),
    };
    if let Some(group) = body.group_id.as_deref()
        && !GROUPS.contains(&group)
    {
        return Ok(failed(&format!("not this raft group : {}", response::truncate_path(group))));
    }
    let value = body.value.as_deref().unwrap_or_default().trim();
    let command = body.command.as_deref().unwrap_or_default();
    let done = || match input.version {
        Version::V3 => response::ok_envelope(b"null"),
        Version::V1 | Version::V2 => response::rest_result(b"null"),
    };
    let action = ServerAction::RaftCommand { command: command.to_owned() };
    audit::describe_change(Action::Server(action), Object::Member(value.to_owned()));
    let is_clustered = api.info.members.health().is_some();
    match command {
        "transferLeader" if is_clustered => Ok(transfer_leader(api, input, value)
            .await
            .map_or_else(|reason| failed(&reason), |()| done())),
        "transferLeader" if is_local_peer(input, value) => Ok(done()),
        "transferLeader" | "restRaftCluster" | "resetRaftCluster" | "resetPeers"
        | "changePeers" | "removePeer" | "removePeers" => Ok(failed(match is_clustered {
            true => "this command is not supported; change the members with `nacre cluster`",
            false => "leadership transfer is not available on a standalone node",
        })),
        "doSnapshot" => Ok(failed(
            "checkpoints are written automatically; use `nacre backup` to take a snapshot",
        )),
        other => Ok(failed(&format!("Not support command : {}", response::truncate_path(other)))),
    }
}

/// Makes the member with this Raft address the leader, and waits for the outcome.
async fn transfer_leader(api: &Api, input: &Input<'_>, peer: &str) -> Result<(), String> {
    const POLL_INTERVAL: Duration = Duration::from_millis(10);
    let members = api.info.members.snapshot();
    let named = members.iter().find(|member| to_nacos_raft_address(&member.address) == peer);
    let local = members
        .iter()
        .find(|candidate| candidate.status == MemberStatus::Local && is_local_peer(input, peer));
    let unknown =
        || format!("{} is not the Raft address of a member", response::truncate_path(peer));
    let address = named.or(local).ok_or_else(unknown)?.address.clone();
    let request = api.info.transfers.submit(address).ok_or("another transfer is in progress")?;
    // This loop ends: the Raft core sets the outcome at the latest when its requests time out.
    loop {
        match request.outcome.get() {
            Some(outcome) => return outcome.as_ref().copied().map_err(ToString::to_string),
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

fn is_local_peer(input: &Input<'_>, peer: &str) -> bool {
    let raft_port = input.local.port().saturating_sub(1_000);
    peer == format!("{}:{raft_port}", input.local.ip())
}

#[derive(Debug, Default)]
struct PushCountsAtReset {
    total: AtomicU64,
    failed: AtomicU64,
}

fn get_push_state(api: &Api, input: &Input<'_>) -> Outcome {
    let (detail, reset) = (input.flag("detail")?, input.flag("reset")?.unwrap_or(false));
    let metrics = &api.info.metrics;
    let base = control(api).state::<PushCountsAtReset>();
    let (sent, lost) = (metrics.counter(Counter::PushSent), metrics.counter(Counter::PushFailed));
    let total = sent.saturating_sub(base.total.load(Ordering::Relaxed));
    let failed = lost.saturating_sub(base.failed.load(Ordering::Relaxed)).min(total);
    let ratio = if total == 0 { 0.0 } else { (total - failed) as f64 / total as f64 };
    let mut state = json!({ "succeed": total - failed, "total": total, "ratio": ratio });
    if detail.unwrap_or(false) {
        let (count, sum_us, max_us) = metrics.push_ack_latency();
        let average_us = sum_us.checked_div(count);
        state["detail"] = json!({
            "avgPushCost": average_us.map_or(-1, |us| us as i64 / 1_000),
            "maxPushCost": if count == 0 { -1 } else { max_us as i64 / 1_000 },
        });
    }
    if reset {
        base.total.store(sent, Ordering::Relaxed);
        base.failed.store(lost, Ordering::Relaxed);
    }
    state["reset"] = Value::Bool(reset);
    Ok(reply::json(StatusCode::OK, state.to_string()))
}
