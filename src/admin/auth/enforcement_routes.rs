//! Checks and switches the namespaces of the observe mode: `/v3/auth/enforcement`.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::AuthRequirement::UserManagement;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::enforcement::EvidenceQuery;
use nacre_control::enforcement::check::check_cluster;
use nacre_messages::enforcement::EnforcementCheck;
use nacre_messages::requests::{CheckEnforcement, SetEnforcement};
use nacre_node::reactor::proposal::propose;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::enforcement::{ALL_NAMESPACES, namespace_id};
use nacre_shards::durable::command::Command;
use nacre_shards::message::result::CallError;
use serde_json::Value;

const DEFAULT_WINDOW_S: i32 = 3_600;

const ID_BYTES_MAX: usize = 128;

pub static OPERATIONS: &[Operation] = &[
    handler!(CheckEnforcement => check)
        .on("console/enforcement")
        .requires(UserManagement)
        .access(&[READ_ADMIN]),
    handler!(SetEnforcement => switch)
        .on("console/enforcement")
        .requires(UserManagement)
        .access(&[WRITE_ADMIN]),
];

fn parse_namespace(name: &str) -> Result<&str, CallError> {
    let id = if name == ALL_NAMESPACES { Some(name) } else { namespace_id(name) };
    id.filter(|id| id.len() <= ID_BYTES_MAX)
        .ok_or_else(|| CallError::invalid("invalid namespaceId: expected an ID, or * for all"))
}

async fn switch(api: &Api, _: &Input<'_>, request: SetEnforcement) -> Result<Value, CallError> {
    let namespace = parse_namespace(&request.namespace_id)?;
    let is_enforced = request.enforced;

    let policy = api.authenticator.policy();
    if policy.observations.is_none() {
        return Err(CallError::invalid(format!(
            "this node's settings turn client authentication {}; switching a namespace requires \
             nacre.auth.observe=true",
            policy.client_mode()
        )));
    }

    let at_ms = api.authenticator.now().unix_ms;
    let command = Command::SetEnforcement { namespace, is_enforced, at_ms }.encode();
    propose(&api.shard_client, &api.metrics, command).await.map(|_| true.into())
}

async fn check(
    api: &Api,
    _: &Input<'_>,
    request: CheckEnforcement,
) -> Result<Json<EnforcementCheck>, CallError> {
    let namespace = request.namespace_id.as_deref().unwrap_or(ALL_NAMESPACES);
    let namespace = parse_namespace(namespace)?.to_owned();
    let window_s @ 1.. = request.window_seconds.unwrap_or(DEFAULT_WINDOW_S) else {
        return Err(CallError::invalid("the window must be at least one second"));
    };

    let query = EvidenceQuery { namespace, window_s: window_s as u64 };
    let check = check_cluster(control(api), query).await?;
    Ok(run_blocking(move || Json::new(&check)).await)
}
