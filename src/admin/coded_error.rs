//! Error responses that a program can recognize without reading their text.

use nacre_api::http_api::response::status_for_error;
use nacre_messages::reasons::Reason;
use nacre_node::audit;
use nacre_shards::message::result::CallError;
use nacre_transport::http1::reply::{self, Reply};
use serde_json::json;

/// Builds the v3 envelope of `error`, with the additional field `reason`.
pub fn coded_error_reply(error: &CallError, reason: &Reason) -> Reply {
    audit::mark_failed();
    let body = json!({
        "code": error.code.number(),
        "message": error.code.text(),
        "data": error.text,
        "reason": reason,
    });
    reply::json(status_for_error(error.reason), body.to_string())
}
