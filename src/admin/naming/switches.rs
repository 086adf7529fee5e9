//! Nacos' switches (runtime settings) and their effects on the API (`ops.md` 8, `naming.md` 13).
//!
//! `overriddenServerStatus` and `limitedUrlMap` apply to v1 only, as in Nacos. The routes that set
//! switches are exempt, so that the status `DOWN` can be reverted.

use nacre_api::http_api::input::{Input, missing_param};
use nacre_api::http_api::{Api, Outcome, response};
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_proto::code::Code;
use nacre_proto::list;
use nacre_shards::durable::answer;
use nacre_shards::durable::command::Command;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::switches::{BASELINES_ENTRY, CheckInterval, Switches};
use serde_json::{Value, json};

/// The `defaultPushCacheMillis` that is reported while the switch is unset.
const PUSH_CACHE_MS: i64 = 10_000;

pub(super) fn get_switches(api: &Api, input: &Input<'_>) -> Outcome {
    let all = switch_domain_json(&api.tables.switches().load());
    Ok(response::json_for_version(input.version, all.to_string().into()))
}

/// Changes a switch: for all nodes, or with `debug` only for this process.
pub(super) async fn set_switch(api: &Api, input: &Input<'_>) -> Outcome {
    let entry = input.required("entry")?;
    // Accept a blank value, which clears some switches.
    let value = input.verbatim("value").ok_or_else(|| missing_param("value", input.version))?;
    if input.flag("debug")?.unwrap_or(false) {
        api.tables.switches().set_local(entry, value).map_err(CallError::invalid)?;
    } else if entry != BASELINES_ENTRY {
        // Never overwrite `BASELINES_ENTRY`: nacre stores its own data there; Nacos ignores it.
        commit_switch(api, entry, value).await?;
    }
    let who = input.claims.as_ref().map_or("anonymous", |claims| &claims.user.name);
    tracing::info!(
        target: "nacre::switches",
        entry,
        value,
        who,
        from = %input.source,
        "changed a switch"
    );
    Ok(response::ok_reply(input.version))
}

async fn commit_switch(api: &Api, entry: &str, value: &str) -> Result<(), CallError> {
    Switches::default().set(entry, value).map_err(CallError::invalid)?;
    let command = Command::SetSwitch { entry, value }.encode();
    match api.call_shard(Call::Propose(command)).await? {
        CallResult::Proposed(Ok(answer::CommandReply::Done { .. })) => Ok(()),
        CallResult::Proposed(Ok(answer::CommandReply::Rejected(rejection))) => {
            Err(CallError::new(ErrorKind::Invalid, Code::ParameterValidateError, rejection.text))
        }
        CallResult::Proposed(Err(uncommitted)) => Err(CallError::from(uncommitted)),
        other => Err(unexpected_result(&other)),
    }
}

fn switch_domain_json(switches: &Switches) -> Value {
    let interval = |interval: CheckInterval| json!({ "max": interval.max_ms, "min": interval.min_ms, "factor": interval.factor });
    let limited: serde_json::Map<String, Value> =
        switches.limited_urls.iter().map(|(url, code)| (url.to_string(), json!(code))).collect();
    let masters = switches.masters.as_ref().map(|masters| list::words(masters).collect::<Vec<_>>());
    let mut all = json!({
        "name": "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00",
        "masters": masters,
        "adWeightMap": {},
        "defaultPushCacheMillis": switches.push_cache_ms.unwrap_or(PUSH_CACHE_MS),
        "clientBeatInterval": switches.client_beat_interval_ms,
        "defaultCacheMillis": switches.default_cache_ms,
        "healthCheckEnabled": switches.health_check_enabled,
        "autoChangeHealthCheckEnabled": switches.auto_change_health_check_enabled,
        "distroEnabled": switches.distro_enabled,
        "enableStandalone": switches.enable_standalone,
        "pushEnabled": switches.push_enabled,
        "checkTimes": switches.check_times,
        "httpHealthParams": interval(switches.http),
        "tcpHealthParams": interval(switches.tcp),
        "mysqlHealthParams": interval(switches.mysql),
        "incrementalList": [],
        "serverStatusSynchronizationPeriodMillis": switches.server_status_period_ms,
        "serviceStatusSynchronizationPeriodMillis": switches.service_status_period_ms,
        "disableAddIP": switches.disable_add_ip,
        "sendBeatOnly": switches.send_beat_only,
        "lightBeatEnabled": switches.light_beat_enabled,
        "limitedUrlMap": limited,
        "distroServerExpiredMillis": switches.distro_server_expired_ms,
        "enableAuthentication": false,
        "overriddenServerStatus": switches.overridden_status,
        "defaultInstanceEphemeral": switches.default_instance_ephemeral,
        "healthCheckWhiteList": [],
        "checksum": null,
    });
    // Format as `f32`, because widening to `f64` would turn 0.7 into 0.699999988.
    all["distroThreshold"] =
        serde_json::from_str(&switches.distro_threshold.to_string()).unwrap_or(Value::Null);
    // Nacos serializes these switches under both the field's name and the getter's.
    let names =
        [("Go", "Go"), ("Java", "Java"), ("Python", "Python"), ("C", "C"), ("Csharp", "CSharp")];
    for ((field, getter), version) in names.into_iter().zip(&switches.push_versions) {
        all[format!("pushVersionOf{field}")] = json!(version);
        all[format!("push{getter}Version")] = json!(version);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn switches_with(sets: &[(&str, &str)]) -> Switches {
        let mut switches = Switches::default();
        for (entry, value) in sets {
            switches.set(entry, value).unwrap();
        }
        switches
    }

    #[test]
    fn switch_domain_json_has_the_same_fields_as_in_nacos() {
        let all = switch_domain_json(&switches_with(&[
            ("masters", "a,b"),
            ("pushVersion", "csharp:1.2.3"),
        ]));
        assert_eq!(all["distroThreshold"].to_string(), "0.7");
        assert_eq!(
            (&all["defaultPushCacheMillis"], &all["checkTimes"]),
            (&json!(10_000), &json!(3))
        );
        assert_eq!(all["masters"], json!(["a", "b"]));
        assert_eq!(all["tcpHealthParams"], json!({"max": 5000, "min": 1000, "factor": 0.75}));
        assert_eq!(
            (&all["pushVersionOfCsharp"], &all["pushCSharpVersion"]),
            (&json!("1.2.3"), &json!("1.2.3"))
        );
        assert_eq!(all["overriddenServerStatus"], Value::Null);
        assert_eq!(all["name"], "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00");
    }
}
