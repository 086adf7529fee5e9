//! The responses and pushes of the lock module (`grpc-protocol.md` 11.4).

use crate::durable::locks::change::LockOutcome;
use crate::durable::locks::claim::LockKey;
use crate::message::body::{Body, Json};
use crate::message::lock::LockError;
use crate::response::naming::{request_json_prefix, typed_error};
use nacre_proto::code::Code;
use nacre_proto::json;
use nacre_proto::request::Kind;

/// `LockOperationResponse`. Clients before 3.3 read `result`, later ones `lockResult`.
pub fn operation_response(outcome: LockOutcome) -> Body {
    let (hold_count, position, failure) = match outcome {
        LockOutcome::Held { hold_count, .. } | LockOutcome::Released { hold_count } => {
            (hold_count, -1, None)
        }
        LockOutcome::Removed => (0, -1, None),
        LockOutcome::Queued { position } => {
            (0, position.into(), Some("The lock is busy; waiting."))
        }
        LockOutcome::Busy => (0, -1, Some("The lock is busy.")),
        LockOutcome::NotFound => (0, -1, Some("The owner does not hold or wait for the lock.")),
        LockOutcome::TooManyClaims => return error_response(LockError::TooManyClaims),
        LockOutcome::TooManyWaiters => return error_response(LockError::TooManyWaiters),
    };
    let mut out = br#"{"resultCode":200,"errorCode":0,"result":"#.to_vec();
    json::write_bool(&mut out, failure.is_none());
    out.extend_from_slice(br#","lockResult":{"success":"#);
    json::write_bool(&mut out, failure.is_none());
    out.extend_from_slice(br#","reentrantCount":"#);
    json::write_u64(&mut out, hold_count.into());
    out.extend_from_slice(br#","waitPosition":"#);
    json::write_i64(&mut out, position);
    if let Some(failure) = failure {
        out.extend_from_slice(br#","errorMessage":"#);
        json::write_string(&mut out, failure);
    }
    out.extend_from_slice(br#"},"success":true}"#);
    Body::new(Kind::Lock.response_kind(), Json::Owned(out))
}

pub fn error_response(error_response: LockError) -> Body {
    let code = match error_response {
        LockError::Name | LockError::Owner => Code::InvalidParam,
        _ => Code::OverThreshold,
    };
    typed_error(Kind::Lock, code.number(), &error_response.to_string())
}

/// Builds a `LockNotificationRequest`, which tells a waiter that it may acquire the lock now.
pub fn lock_available_push(request_id: u64, key: &LockKey, owner: &str) -> Body {
    let mut out = request_json_prefix(request_id);
    out.extend_from_slice(br#","lockKey":"#);
    json::write_string(&mut out, &key.name);
    out.extend_from_slice(br#","lockType":"#);
    json::write_string(&mut out, key.lock_type.name());
    out.extend_from_slice(br#","owner":"#);
    json::write_string(&mut out, owner);
    out.extend_from_slice(br#","notificationType":"AVAILABLE","module":"lock"}"#);
    Body::new("LockNotificationRequest", Json::Owned(out))
}
