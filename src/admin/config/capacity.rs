//! Quotas of namespaces and groups (`http-api.md` 2.4, `config.md` 12).

use super::history::query_state;
use nacre_api::http_api::config::{HandlerError, HandlerResult, check_committed, success_response};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, response};
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_proto::code::Code;
use nacre_shards::config::rules::DefaultQuotas;
use nacre_shards::durable::capacity::Capacity;
use nacre_shards::durable::command::{CapacityLimits, Scope};
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::key::PUBLIC;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::Call as ConfigCall;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use nacre_shards::validate::read::check_ready;
use nacre_transport::http1::date::iso_date;
use serde_json::json;

const NAME_UTF16_UNITS_MAX: usize = 128;

/// Nacos' default quotas, reported if neither an explicit quota nor a setting exists.
const DEFAULT_QUOTA: u32 = DefaultQuotas::NACOS.namespace;
const DEFAULT_CONTENT_BYTES: u32 = DefaultQuotas::NACOS.content_bytes;
const DEFAULT_AGGREGATE_COUNT: u32 = 10_000;
const DEFAULT_AGGREGATE_BYTES: u32 = 1_024;

fn quota_target<'a>(api: &Api, input: &'a Input<'_>) -> Result<(Scope, &'a str), HandlerError> {
    let group = input.get_or_alias("groupName", "group").map(str::trim);
    let namespace = input.get_or_alias("namespaceId", "tenant").map(str::trim);
    let subject = match (group, namespace) {
        (Some(group), _) => (Scope::Group, group),
        (None, Some(namespace)) => (Scope::Namespace, namespace),
        (None, None) => {
            let text = "At least one of the parameters(groupName or namespaceId) must be provided";
            return Err(CallError::new(ErrorKind::Invalid, Code::ParameterMissing, text).into());
        }
    };
    if subject.1.encode_utf16().count() > NAME_UTF16_UNITS_MAX {
        return Err(CallError::invalid("the name is too long").into());
    }
    let parts = [Some("any"), group.or(Some("any")), namespace];
    validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    Ok(subject)
}

async fn load_capacity(api: &Api, scope: Scope, id: &str) -> Result<Option<Capacity>, CallError> {
    match query_state(api, StateQuery::Capacity { scope, id: id.into() }).await? {
        StateReply::Capacity(capacity) => Ok(capacity),
        _ => Err(unexpected_reply()),
    }
}

/// Returns a quota and its usage. A stored quota of 0 is reported as the default quota.
pub async fn get_quota(api: &Api, input: &Input<'_>) -> HandlerResult {
    let (scope, id) = quota_target(api, input)?;
    let capacity = load_capacity(api, scope, id).await?;
    let sizes = capacity.map(|capacity| capacity.limits).unwrap_or_default();
    check_ready(&api.tables)?;
    let usage = [api.tables.config_names(), api.tables.internal_names()].map(|names| match scope {
        Scope::Namespace => names.namespace_range(id).len(),
        Scope::Group => names.group_range(PUBLIC, id).len(),
    });
    let quotas = api.info.config.quotas;
    let or_default = |value: u32, default: u32| if value == 0 { default } else { value };
    let name = match scope {
        Scope::Group => "groupName",
        Scope::Namespace => "namespaceId",
    };
    let time = |pick: fn(&Capacity) -> u64| capacity.as_ref().map(|stored| iso_date(pick(stored)));
    let json = json!({
        "id": capacity.map(|stored| stored.created_ms.to_string()),
        "quota": or_default(sizes.quota, quotas.map_or(DEFAULT_QUOTA, |quotas| quotas.namespace)),
        "usage": usage[0] + usage[1],
        "maxSize": or_default(sizes.content_bytes, quotas.map_or(DEFAULT_CONTENT_BYTES, |limits| limits.content_bytes)),
        "maxAggrCount": or_default(sizes.aggregate_count, DEFAULT_AGGREGATE_COUNT),
        "maxAggrSize": or_default(sizes.aggregate_bytes, DEFAULT_AGGREGATE_BYTES),
        "gmtCreate": time(|stored| stored.created_ms),
        "gmtModified": time(|stored| stored.modified_ms),
        name: id,
    });
    Ok(response::wrap_in_envelope(input.version, &json))
}

/// Sets the quota limits that the request specifies, and leaves the others unchanged.
pub async fn set_quota(api: &Api, input: &Input<'_>) -> HandlerResult {
    let (scope, id) = quota_target(api, input)?;
    let mut sizes =
        load_capacity(api, scope, id).await?.map(|stored| stored.limits).unwrap_or_default();
    let CapacityLimits { quota, content_bytes, aggregate_count, aggregate_bytes } = &mut sizes;
    let mut has_value = false;
    for (name, size) in [
        ("quota", quota),
        ("maxSize", content_bytes),
        ("maxAggrCount", aggregate_count),
        ("maxAggrSize", aggregate_bytes),
    ] {
        if input.get(name).is_none() {
            continue;
        }
        has_value = true;
        let value = input.integer(name, 0)?;
        let text = || CallError::invalid(format!("'{name}' must not be negative: {value}"));
        *size = u32::try_from(value).map_err(|_| text())?;
    }
    if !has_value {
        let text = "At least one of the parameters(quota, maxSize, maxAggrCount or maxAggrSize) \
                    must be provided";
        return Err(CallError::new(ErrorKind::Invalid, Code::ParameterMissing, text).into());
    }
    let call = ConfigCall::Capacity { scope, id: id.into(), sizes };
    check_committed(api.call_shard(Call::Config(call)).await?)?;
    Ok(match input.version {
        Version::V1 => response::rest_result(b"true"),
        version => success_response(version),
    })
}
