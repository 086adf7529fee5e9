//! JSON responses and pushes of the naming and connection modules (`grpc-protocol.md` 11, 13).
//!
//! Clients accept the keys in any order, but the set of keys matches Nacos. Responses carry no
//! `requestId`; requests to a client carry `headers` (empty) and `module`.

use crate::budget::BudgetRejection;
use crate::durable::answer::{CommandReply, CommitError};
use crate::key::ServiceKey;
use crate::limits::LIST_BYTES_MAX;
use crate::message;
use crate::message::body::{Body, InlineBytes, Json};
use crate::message::result::{CallError, ErrorKind};
use crate::message::waiter::Purpose;
use crate::naming::digits::Decimal;
use crate::naming::fuzzy::NameChange;
use crate::naming::name_page::NamePage;
use crate::naming::view::{ListJson, tail_with_legacy_all_ips};
use bytes::Bytes;
use nacre_proto::code::{Code, RESULT_FAIL};
use nacre_proto::json;
use nacre_proto::quirks::Quirks;
use nacre_proto::request::ERROR_RESPONSE;
use nacre_proto::request::Kind;
use std::borrow::Cow;

const INVALID: i32 = Code::InvalidParam.number();

// The type names of the messages that embed a shared `ServiceInfo`.
const QUERY_RESPONSE: &str = "QueryServiceResponse";
const SUBSCRIBE_RESPONSE: &str = "SubscribeServiceResponse";
const NOTIFY_REQUEST: &str = "NotifySubscriberRequest";

const fn static_body(kind: &'static str, json: &'static str) -> Body {
    Body::new(kind, Json::Static(json))
}

pub fn health_check_response() -> Body {
    static_body("HealthCheckResponse", r#"{"resultCode":200,"errorCode":0,"success":true}"#)
}

pub fn server_check_response(connection_id: &str) -> Body {
    let mut out = br#"{"resultCode":200,"errorCode":0,"connectionId":"#.to_vec();
    json::write_string(&mut out, connection_id);
    out.extend_from_slice(br#","supportAbilityNegotiation":true,"success":true}"#);
    Body::new("ServerCheckResponse", Json::Owned(out))
}

pub fn register_response() -> Body {
    static_body(
        "InstanceResponse",
        r#"{"resultCode":200,"errorCode":0,"type":"registerInstance","success":true}"#,
    )
}

/// The `InstanceResponse` for a deregistration, sent even if nothing was registered.
pub fn deregister_response() -> Body {
    static_body(
        "InstanceResponse",
        r#"{"resultCode":200,"errorCode":0,"type":"deregisterInstance","success":true}"#,
    )
}

pub fn batch_register_response() -> Body {
    static_body(
        "BatchInstanceResponse",
        r#"{"resultCode":200,"errorCode":0,"type":"batchRegisterInstance","success":true}"#,
    )
}

const SERVICE_INFO_PREFIX: &str = r#"{"resultCode":200,"errorCode":0,"serviceInfo":"#;

pub fn query_service_response(info: impl Into<ListJson>) -> Body {
    let before = InlineBytes::concat(&[SERVICE_INFO_PREFIX]);
    let json = Json::around_list(before, info.into(), br#","success":true}"#);
    Body::new(QUERY_RESPONSE, json)
}

/// Wraps a `ServiceInfo` (`View::body`) in a `SubscribeServiceResponse`. Unsubscribe uses it too.
pub fn subscribe_response(info: impl Into<ListJson>) -> Body {
    let before = InlineBytes::concat(&[SERVICE_INFO_PREFIX]);
    let after = br#","message":"success","success":true}"#;
    Body::new(SUBSCRIBE_RESPONSE, Json::around_list(before, info.into(), after))
}

/// Builds a `ServiceListResponse` with the total count and one page of service names.
pub fn service_list_response(page: &NamePage) -> Body {
    let shared = match service_names_json(page) {
        Ok(json) => json,
        Err(error) => return typed_error(Kind::ServiceList, INVALID, &error.text),
    };

    let count = page.count();
    let head = format!(r#"{{"resultCode":200,"errorCode":0,"count":{count},"serviceNames":"#);
    let after = br#","success":true}"#.as_slice();
    // The count of a million names does not fit the inline prefix.
    let json = match head.len() <= InlineBytes::BYTES_MAX {
        true => Json::Shared { before: InlineBytes::concat(&[&head]), shared, after: after.into() },
        false => Json::Owned([head.as_bytes(), &shared, after].concat()),
    };
    Body::new("ServiceListResponse", json)
}

/// The names of a page as a JSON array, which its readers share.
///
/// # Errors
/// 400 if it exceeds [`LIST_BYTES_MAX`].
pub fn service_names_json(page: &NamePage) -> Result<Bytes, CallError> {
    let text = || format!("The page exceeds {LIST_BYTES_MAX} bytes, use a smaller pageSize.");
    page.json().ok_or_else(|| CallError::invalid(text()))
}

pub fn fuzzy_watch_ok_response() -> Body {
    static_body("NamingFuzzyWatchResponse", r#"{"resultCode":200,"errorCode":0,"success":true}"#)
}

pub fn fuzzy_pattern_limit_error() -> Body {
    fuzzy_limit_error(Code::FuzzyWatchPatternOverLimit)
}

/// `NamingFuzzyWatchResponse`: the watch is accepted, but its matches are truncated to the limit.
pub fn fuzzy_match_limit_error() -> Body {
    fuzzy_limit_error(Code::FuzzyWatchMatchOverLimit)
}

fn fuzzy_limit_error(code: Code) -> Body {
    typed_error(Kind::NamingFuzzyWatch, code.number(), code.text())
}

/// Wraps a `ServiceInfo` in a `NotifySubscriberRequest`, without copying or allocating.
pub fn subscriber_push(request_id: u64, info: impl Into<ListJson>) -> Body {
    // The inline prefix fits only the keys and a 20-digit id; other fields follow the list.
    let before = InlineBytes::concat(&[
        r#"{"requestId":""#,
        Decimal::new(request_id).as_str(),
        r#"","serviceInfo":"#,
    ]);
    let after = br#","headers":{},"module":"naming"}"#;
    let json = Json::around_list(before, info.into(), after);
    Body::new(NOTIFY_REQUEST, json)
}

/// Adapts a message for a client with the given compatibility quirks. The instances of a
/// `ServiceInfo` stay shared with other clients; only the JSON fields after them are copied.
pub fn apply_quirks(mut body: Body, quirks: Quirks) -> Body {
    if !quirks.requires_legacy_all_ips {
        return body;
    }

    if let Json::List { before, list, after } = &body.json {
        body.json = Json::around_list(*before, list.json().into(), after);
    }
    if matches!(body.kind, QUERY_RESPONSE | SUBSCRIBE_RESPONSE | NOTIFY_REQUEST)
        && let Json::Shared { shared, after, .. } = &mut body.json
        && let Some((at, mut tail)) = tail_with_legacy_all_ips(shared)
    {
        *shared = shared.slice(..at);
        tail.extend_from_slice(after);
        *after = tail.into();
    }
    body
}

/// `SetupAckRequest` with the server's abilities. It has no id, and clients do not respond to it.
pub fn setup_ack_push(abilities: &[(&str, bool)]) -> Body {
    let mut out = br#"{"headers":{},"abilityTable":{"#.to_vec();
    for (at, (ability, on)) in abilities.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        json::write_string(&mut out, ability);
        out.push(b':');
        json::write_bool(&mut out, *on);
    }
    out.extend_from_slice(br#"},"module":"internal"}"#);
    Body::new("SetupAckRequest", Json::Owned(out))
}

pub fn client_detection_push(request_id: u64) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(br#","module":"internal"}"#);
    Body::new("ClientDetectionRequest", Json::Owned(out))
}

pub(crate) fn request_json_prefix(request_id: u64) -> Vec<u8> {
    let mut out = br#"{"headers":{},"requestId":""#.to_vec();
    out.extend_from_slice(Decimal::new(request_id).as_str().as_bytes());
    out.push(b'"');
    out
}

#[derive(Debug, Clone, Copy)]
pub struct Redirect<'a> {
    pub ip: &'a str,
    pub port: &'a str,
}

/// `ConnectResetRequest`. Without a redirect the client takes the next server of its list.
pub fn connect_reset_push(
    request_id: u64,
    redirect: Option<Redirect<'_>>,
    connection_id: Option<&str>,
) -> Body {
    let mut out = request_json_prefix(request_id);
    let members = [
        (",\"serverIp\":", redirect.map(|to| to.ip)),
        (",\"serverPort\":", redirect.map(|to| to.port)),
        (",\"connectionId\":", connection_id),
    ];
    for (key, value) in members {
        if let Some(value) = value {
            out.extend_from_slice(key.as_bytes());
            json::write_string(&mut out, value);
        }
    }
    out.extend_from_slice(br#","module":"internal"}"#);
    Body::new("ConnectResetRequest", Json::Owned(out))
}

#[derive(Debug, Clone, Copy)]
pub struct FuzzySync<'a, N> {
    pub kind: SyncKind,
    pub pattern: &'a str,
    /// The changed names; empty for [`SyncKind::Finish`].
    pub contexts: &'a [(N, NameChange)],
    /// The number of batches. A [`SyncKind::Finish`] message has 1 for services and 0 for configs.
    pub total_batch: usize,
    pub current_batch: usize,
}

/// The `syncType` of a fuzzy watch sync request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SyncKind {
    Init,
    Diff,
    Finish,
}

impl SyncKind {
    pub fn name(self) -> &'static str {
        match self {
            SyncKind::Init => "FUZZY_WATCH_INIT_NOTIFY",
            SyncKind::Diff => "FUZZY_WATCH_DIFF_SYNC_NOTIFY",
            SyncKind::Finish => "FINISH_FUZZY_WATCH_INIT_NOTIFY",
        }
    }
}

fn changed_type_name(change: NameChange) -> &'static str {
    match change {
        NameChange::Added => "ADD_SERVICE",
        NameChange::Deleted => "DELETE_SERVICE",
    }
}

pub fn fuzzy_sync_push(request_id: u64, sync: &FuzzySync<'_, ServiceKey>) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(b",\"syncType\":");
    json::write_string(&mut out, sync.kind.name());
    out.extend_from_slice(b",\"groupKeyPattern\":");
    json::write_string(&mut out, sync.pattern);
    out.extend_from_slice(b",\"contexts\":[");
    for (at, (service, change)) in sync.contexts.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        out.extend_from_slice(b"{\"serviceKey\":");
        json::write_string(&mut out, service.text());
        out.extend_from_slice(b",\"changedType\":");
        json::write_string(&mut out, changed_type_name(*change));
        out.push(b'}');
    }
    out.extend_from_slice(b"],\"totalBatch\":");
    json::write_i64(&mut out, sync.total_batch as i64);
    out.extend_from_slice(b",\"currentBatch\":");
    json::write_i64(&mut out, sync.current_batch as i64);
    out.extend_from_slice(br#","module":"naming"}"#);
    Body::new("NamingFuzzyWatchSyncRequest", Json::Owned(out))
}

pub fn fuzzy_change_push(request_id: u64, service: &ServiceKey, change: NameChange) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(br#","syncType":"FUZZY_WATCH_RESOURCE_CHANGED","serviceKey":"#);
    json::write_string(&mut out, service.text());
    out.extend_from_slice(b",\"changedType\":");
    json::write_string(&mut out, changed_type_name(change));
    out.extend_from_slice(br#","module":"naming"}"#);
    Body::new("NamingFuzzyWatchChangeNotifyRequest", Json::Owned(out))
}

/// Builds the `ErrorResponse` that Nacos sends for an exception in its handler. The code appears in
/// `resultCode`, `errorCode` and the message (`naming.md` 2.1).
pub fn exception_response(code: i32, text: &str) -> Body {
    failure_body(ERROR_RESPONSE, "", code, code, &format!("errCode: {code}, errMsg: {text} "))
}

/// The response to a proposed registration or deregistration of a persistent instance.
pub fn proposal_response(purpose: Purpose, outcome: &Result<CommandReply, CommitError>) -> Body {
    match outcome {
        Ok(CommandReply::Done { .. }) if purpose == Purpose::Register => register_response(),
        Ok(CommandReply::Done { .. } | CommandReply::Lock(_)) => deregister_response(),
        Ok(CommandReply::Rejected(rejection)) if rejection.code == Code::OverThreshold => {
            typed_error(Kind::PersistentInstance, Code::OverThreshold.number(), &rejection.text)
        }
        Ok(CommandReply::Rejected(rejection)) => {
            exception_response(rejection.code.number(), &rejection.text)
        }
        Err(error) => {
            let code = Code::OverThreshold.number();
            typed_error(Kind::PersistentInstance, code, error.message())
        }
    }
}

/// Builds an `ErrorResponse` with `resultCode` 500 (`grpc-protocol.md` 3.4).
pub fn error(code: i32, message: &str) -> Body {
    failure_body(ERROR_RESPONSE, "", RESULT_FAIL, code, message)
}

pub fn failure_of_response_type(response: &'static str, code: i32, message: &str) -> Body {
    failure_body(response, "", RESULT_FAIL, code, message)
}

/// Builds a server error of the same type as `response`, which cannot be sent.
pub fn failure_in_place_of(response: &Body, message: &str) -> Body {
    let code = Code::ServerError.number();
    match Kind::ALL.iter().find(|kind| kind.response_kind() == response.kind) {
        Some(kind) => typed_error(*kind, code, message),
        None => failure_of_response_type(response.kind, code, message),
    }
}

pub fn failed_read_response(kind: Kind, result: &message::result::CallResult) -> Body {
    let message::result::CallResult::Rejected(rejection) = result else {
        unreachable!("{kind:?} is not answered with {result:?}")
    };
    let code = match rejection.reason {
        ErrorKind::Invalid => Code::InvalidParam,
        _ => rejection.code,
    };
    typed_error(kind, code.number(), &rejection.text)
}

/// Builds an error in the request's own response type, as Nacos' request filters do. Its
/// `resultCode` is always 500, even for error code 503.
pub fn typed_error(kind: Kind, code: i32, message: &str) -> Body {
    typed_failure_body(kind, RESULT_FAIL, code, message)
}

pub fn rejection_body(error: &GrpcRejection, kind: Kind) -> Body {
    let (result_code, error_code) = (error.result_code, error.error_code);
    if error.typed {
        typed_failure_body(kind, result_code, error_code, &error.message)
    } else {
        failure_body(ERROR_RESPONSE, "", result_code, error_code, &error.message)
    }
}

fn typed_failure_body(kind: Kind, result_code: i32, error_code: i32, message: &str) -> Body {
    failure_body(kind.response_kind(), kind.failure_json_fields(), result_code, error_code, message)
}

fn failure_body(
    response: &'static str,
    members: &str,
    result_code: i32,
    error_code: i32,
    message: &str,
) -> Body {
    let mut out = b"{\"resultCode\":".to_vec();
    json::write_i64(&mut out, i64::from(result_code));
    out.extend_from_slice(b",\"errorCode\":");
    json::write_i64(&mut out, i64::from(error_code));
    out.extend_from_slice(b",\"message\":");
    json::write_string(&mut out, message);
    out.extend_from_slice(members.as_bytes());
    out.extend_from_slice(b",\"success\":false}");
    Body { kind: response, json: Json::Owned(out), error_code }
}

#[derive(Debug, Clone, PartialEq)]
pub struct GrpcRejection {
    /// If true, the rejection uses the request's own response type; otherwise `ErrorResponse`.
    pub typed: bool,
    pub result_code: i32,
    pub error_code: i32,
    pub message: Cow<'static, str>,
}

impl GrpcRejection {
    pub fn body(&self, kind: Kind) -> Body {
        crate::response::naming::rejection_body(self, kind)
    }

    pub(crate) fn typed_invalid(message: impl Into<Cow<'static, str>>) -> Self {
        Self { typed: true, result_code: RESULT_FAIL, error_code: INVALID, message: message.into() }
    }

    pub(crate) fn invalid(reason: &str) -> Self {
        Self::typed_invalid(format!("Param check invalid:{reason}"))
    }

    /// Rejects an unknown operation type with an `ErrorResponse`, as Nacos' exception does.
    pub(crate) fn unsupported(operation: Option<&str>) -> Self {
        let operation = operation.unwrap_or("null");
        Self {
            typed: false,
            result_code: INVALID,
            error_code: INVALID,
            message: format!("Unsupported request type {operation}").into(),
        }
    }
}

/// Builds the rejection for exceeding one of [`crate::limits`]. It has error code 503, uses the
/// request's own response type, and is sent with a delay.
pub(crate) fn over_limit_rejection(message: &'static str) -> GrpcRejection {
    let message = Cow::Borrowed(message);
    GrpcRejection { typed: true, result_code: 500, error_code: 503, message }
}

/// The error for a list that may lack the instances of a mirror.
pub const UNLOADED_MIRROR: &str =
    "the service depends on a mirror of another site that this node has not loaded yet";

pub(crate) fn unloaded_mirror_response(kind: Kind) -> Body {
    over_limit_rejection(UNLOADED_MIRROR).body(kind)
}

impl From<BudgetRejection> for GrpcRejection {
    fn from(rejection: BudgetRejection) -> Self {
        over_limit_rejection(rejection.message())
    }
}

#[cfg(test)]
mod tests;
