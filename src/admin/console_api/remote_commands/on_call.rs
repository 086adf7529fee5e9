//! The administration commands that the on-call permission allows, and what their responses omit.

use nacre_api::denial::{missing_administrator, missing_on_call};
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, permissions};
use nacre_messages::admin::{Request, TraceTarget};
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::message::result::CallError;
use serde_json::{Value, json};

/// Edits the lines of a response. That happens on the node that was reached.
pub type Redaction = fn(&mut [Value]);

/// Checks that the caller may send a request; `None` stands for an invalid one.
pub fn authorize(api: &Api, input: &Input<'_>, request: Option<&Request>) -> Result<(), CallError> {
    let reader = ReadAccess::new(api, input);
    match request {
        Some(Request::Status | Request::Store | Request::Clients(_) | Request::Trace(_)) => {
            reader.is_on_call().then_some(()).ok_or_else(missing_on_call)
        }
        _ => reader.is_administrator().then_some(()).ok_or_else(missing_administrator),
    }
}

/// What must be removed from the response to an authorized request, if anything.
pub async fn redaction(api: &Api, input: &Input<'_>, request: &Request) -> Option<Redaction> {
    match request {
        _ if ReadAccess::new(api, input).is_administrator() => None,
        Request::Status => Some(hide_known_passwords),
        Request::Trace(TraceTarget::Config { namespace, group, data_id: name }) => {
            let config = Resource::Item { namespace, group, kind: ResourceKind::Config, name };
            let claims = input.claims.as_deref();
            match permissions::check(api, input, claims, (Action::Read, &config)).await {
                Ok(()) => None,
                Err(_) => Some(hide_checksums),
            }
        }
        _ => None,
    }
}

pub fn redact_lines(response: &str, redact: Redaction) -> Result<String, CallError> {
    let lines: Result<Vec<Value>, _> = response.lines().map(serde_json::from_str).collect();
    let mut lines = lines.map_err(|_| unexpected_reply())?;

    redact(&mut lines);
    Ok(lines.iter().map(|line| line.to_string() + "\n").collect())
}

/// The name of a user with a well-known password is enough to log in as that user.
fn hide_known_passwords(lines: &mut [Value]) {
    for users in lines.iter_mut().filter_map(|line| line.pointer_mut("/done/known_passwords")) {
        *users = json!([]);
    }
}

/// An MD5 confirms a guess of the content. The trace still shows who had the current one.
fn hide_checksums(lines: &mut [Value]) {
    let current = lines.last().map(|line| line["done"]["md5"].clone());
    let hide = |owner: &mut Value| {
        if let Some(md5) = owner.get_mut("md5").filter(|md5| md5.is_string()) {
            let is_current = current.as_ref() == Some(&*md5);
            *md5 = if is_current { "(hidden)" } else { "(another, hidden)" }.into();
        }
    };

    for line in lines {
        line.get_mut("done").into_iter().for_each(hide);
        let clients = line.pointer_mut("/part/subscribers").and_then(Value::as_array_mut);
        clients.into_iter().flatten().for_each(hide);
    }
}
