//! Builds config responses and pushes (`config.md` 4 to 7) without copying [`Variant`] content.

use crate::config::entry::{RESPONSE_PREFIX, Variant};
use crate::durable::answer::{CommandReply, CommitError};
use crate::key::ConfigKey;
use crate::message::body::{Body, InlineBytes, Json};
use crate::message::waiter::Purpose;
use crate::naming::fuzzy::NameChange;
use crate::response;
use crate::response::naming::{SyncKind, request_json_prefix};
use nacre_proto::code::Code;
use nacre_proto::config::ListenContext;
use nacre_proto::json;
use nacre_proto::request::Kind;

const SUCCESS: &str = r#"{"resultCode":200,"errorCode":0,"success":true}"#;

/// Builds a successful `ConfigQueryResponse` without copying the variant's content.
pub fn query_response(variant: &Variant) -> Body {
    let (before, shared) = (InlineBytes::concat(&[RESPONSE_PREFIX]), variant.escaped.clone());
    let json = Json::Shared { before, shared, after: variant.response_suffix().into() };
    Body::new("ConfigQueryResponse", json)
}

/// Builds the `ConfigQueryResponse` for a missing config, echoing the requested `tag`.
pub fn not_found_response(tag: Option<&str>) -> Body {
    let mut out =
        br#"{"resultCode":500,"errorCode":300,"message":"config data not exist""#.to_vec();
    out.extend_from_slice(br#","lastModified":0,"beta":false"#);
    if let Some(tag) = tag {
        out.extend_from_slice(b",\"tag\":");
        json::write_string(&mut out, tag);
    }
    out.extend_from_slice(br#","success":false}"#);
    let error_code = Code::CONFIG_NOT_FOUND.number();
    Body { kind: "ConfigQueryResponse", json: Json::Owned(out), error_code }
}

pub fn proposal_response(purpose: Purpose, outcome: &Result<CommandReply, CommitError>) -> Body {
    let kind = match purpose {
        Purpose::Publish => Kind::ConfigPublish,
        Purpose::Remove => Kind::ConfigRemove,
        Purpose::Register
        | Purpose::Deregister
        | Purpose::Http
        | Purpose::HttpBulk
        | Purpose::TypedApi
        | Purpose::Maintenance => unreachable!("not of this module"),
    };
    match outcome {
        Ok(CommandReply::Done { .. } | CommandReply::Lock(_)) => {
            Body::new(kind.response_kind(), Json::Static(SUCCESS))
        }
        Ok(CommandReply::Rejected(rejection)) => {
            // Over gRPC, only quota errors keep their specific error code.
            let code = match rejection.code {
                Code::ClusterQuotaReached
                | Code::GroupQuotaReached
                | Code::TenantQuotaReached
                | Code::ContentTooLarge => rejection.code,
                Code::ApprovalRequired | Code::AccessDenied => Code::NoRight,
                _ => Code::ServerError,
            };
            response::naming::typed_error(kind, code.number(), &rejection.text)
        }
        Err(error) => {
            let is_final = *error == CommitError::TooLarge;
            let code = if is_final { Code::InvalidParam } else { Code::OverThreshold };
            response::naming::typed_error(kind, code.number(), error.message())
        }
    }
}

/// Builds the `ConfigChangeBatchListenResponse` of changed configs, echoing each tenant as sent.
pub fn listen_response<'a, 'b: 'a>(contexts: impl Iterator<Item = &'a ListenContext<'b>>) -> Body {
    let mut out = br#"{"resultCode":200,"errorCode":0,"changedConfigs":["#.to_vec();
    for (at, context) in contexts.enumerate() {
        if at > 0 {
            out.push(b',');
        }
        out.push(b'{');
        let start = out.len();
        let members =
            [("group", &context.group), ("dataId", &context.data_id), ("tenant", &context.tenant)];
        for (member, value) in members {
            let Some(value) = value else { continue };
            if out.len() > start {
                out.push(b',');
            }
            json::write_string(&mut out, member);
            out.push(b':');
            json::write_string(&mut out, value);
        }
        out.push(b'}');
    }
    out.extend_from_slice(br#"],"success":true}"#);
    Body::new("ConfigChangeBatchListenResponse", Json::Owned(out))
}

pub fn fuzzy_watch_ok() -> Body {
    Body::new("ConfigFuzzyWatchResponse", Json::Static(SUCCESS))
}

/// Builds a `ConfigChangeNotifyRequest`, omitting the tenant if the client listened without one.
pub fn change_notify_push(request_id: u64, key: &ConfigKey, with_tenant: bool) -> Body {
    let name = key.name();
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(b",\"dataId\":");
    json::write_string(&mut out, name.data_id);
    out.extend_from_slice(b",\"group\":");
    json::write_string(&mut out, name.group);
    if with_tenant {
        out.extend_from_slice(b",\"tenant\":");
        json::write_string(&mut out, name.namespace);
    }
    out.extend_from_slice(br#","module":"config"}"#);
    Body::new("ConfigChangeNotifyRequest", Json::Owned(out))
}

/// Builds a `ClientConfigMetricRequest`. With `config`, it also asks for the client's copies of it.
pub fn client_metrics_push(request_id: u64, config: Option<&str>) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(b",\"metricsKeys\":[");
    if let Some(key) = config {
        for (before, kind) in [("", "cacheData"), (",", "snapshotData")] {
            out.extend_from_slice(before.as_bytes());
            out.extend_from_slice(b"{\"type\":");
            json::write_string(&mut out, kind);
            out.extend_from_slice(b",\"key\":");
            json::write_string(&mut out, key);
            out.push(b'}');
        }
    }
    out.extend_from_slice(br#"],"module":"config"}"#);
    Body::new("ClientConfigMetricRequest", Json::Owned(out))
}

/// Formats a key as `dataId+group+tenant`, escaping each part (`config.md` 1).
pub fn group_key(key: &ConfigKey) -> String {
    let name = key.name();
    let escaped = |part: &str| part.replace('%', "%25").replace('+', "%2B");
    let parts = [name.data_id, name.group, name.namespace];
    parts.map(escaped).join("+")
}

/// Builds a `ConfigFuzzyWatchSyncRequest`. The last of an initial sync is empty, with batch 0 of 0.
pub fn fuzzy_sync_push(request_id: u64, sync: &response::naming::FuzzySync<'_, ConfigKey>) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(b",\"groupKeyPattern\":");
    json::write_string(&mut out, sync.pattern);
    if sync.kind != SyncKind::Finish {
        out.extend_from_slice(b",\"contexts\":[");
        for (at, (key, change)) in sync.contexts.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            out.extend_from_slice(b"{\"groupKey\":");
            json::write_string(&mut out, &group_key(key));
            out.extend_from_slice(match change {
                NameChange::Added => br#","changedType":"ADD_CONFIG"}"#,
                NameChange::Deleted => br#","changedType":"DELETE_CONFIG"}"#,
            });
        }
        out.push(b']');
    }
    out.extend_from_slice(b",\"syncType\":");
    json::write_string(&mut out, sync.kind.name());
    out.extend_from_slice(b",\"totalBatch\":");
    json::write_u64(&mut out, sync.total_batch as u64);
    out.extend_from_slice(b",\"currentBatch\":");
    json::write_u64(&mut out, sync.current_batch as u64);
    out.extend_from_slice(br#","module":"config"}"#);
    Body::new("ConfigFuzzyWatchSyncRequest", Json::Owned(out))
}

pub fn fuzzy_change_push(request_id: u64, key: &ConfigKey, change: NameChange) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(b",\"groupKey\":");
    json::write_string(&mut out, &group_key(key));
    out.extend_from_slice(match change {
        NameChange::Added => br#","changeType":"CONFIG_CHANGED","module":"config"}"#,
        NameChange::Deleted => br#","changeType":"DELETE_CONFIG","module":"config"}"#,
    });
    Body::new("ConfigFuzzyWatchChangeNotifyRequest", Json::Owned(out))
}

#[cfg(test)]
mod tests;
