//! Long polls: `POST /v1/cs/configs/listener` (`http-api.md` 2.3). A poll is held as long as the
//! client requests, up to ten minutes, and the connection's deadline is extended to match. Read
//! permission is checked for each config. A denied poll gets its response after a second.

use super::{HandlerError, HandlerResult, add_v1_error_prefix, with_no_cache};
use crate::http_api::input::Input;
use crate::http_api::instance::require_quorum;
use crate::http_api::permissions::origin;
use crate::http_api::{
    Api, CallError, POLL_GRACE_SECONDS, REJECT_DELAY, Reply, client_problems, delayed_error_reply,
    identity,
};
use futures_lite::future;
use futures_util::FutureExt;
use nacre_node::hooks::encryption;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::ReadinessState;
use nacre_proto::long_poll;
use nacre_shards::auth::resource::for_config;
use nacre_shards::auth::{Action, Denial, Subject};
use nacre_shards::config::switches::PollSwitches;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, ChangedConfig, Poll, PollItem};
use nacre_shards::message::result::CallResult;
use nacre_shards::problems::Client;
use nacre_shards::validate::poll::{parse_items, poll_hold_time_ms};
use nacre_transport::http1::header::{self, HeaderName, HeaderValue};
use nacre_transport::http1::{StatusCode, form, pause, reply};

/// From this `Client-Version` on (2.0.4 without dots), short polls get an empty response.
const EMPTY_RESPONSE_VERSION: u32 = 204;
const DEFAULT_CLIENT_VERSION: u32 = 200;

pub async fn poll(api: &Api, input: &Input<'_>) -> HandlerResult {
    let malformed = || CallError::invalid("invalid probeModify");
    let text = input.get("Listening-Configs").ok_or_else(malformed)?;
    // Some clients encode the parameter twice. Decoding a valid name again does not change it.
    let text = form::decode(text.as_bytes()).map_err(|_| malformed())?;
    let mut watched = parse_items(&text, &api.info.config)?;
    drop(text);
    let reason = || {
        let error = input.claims.as_ref().and_then(|it| it.user.authentication_error());
        error.unwrap_or(Denial::Forbidden)
    };
    if let Some(claims) = &input.claims {
        watched.retain(|item| {
            let is_allowed = may_read(api, &claims.user, &item.key);
            if !is_allowed {
                let permission = Some((Action::Read, for_config(&item.key)));
                client_problems::record_denial(api, input, permission, reason());
            }
            is_allowed
        });
    }
    let denial = match api.authenticator.ext_authz() {
        Some(_) => Box::pin(filter_by_authz_policy(api, input, &mut watched)).await.err(),
        None => None,
    };
    if let Some(denial) = denial.or(watched.is_empty().then(reason)) {
        pause(REJECT_DELAY).await;
        return Err(HandlerError::Response(Box::new(identity::denial_reply(denial, input.path))));
    }
    use_stored_md5s(api, &mut watched)?;
    let timeout = requested_timeout(input)?;
    let no_hangup = input.header("long-pulling-timeout-no-hangup")?;
    let no_hangup = no_hangup.is_some_and(|flag| flag.trim().eq_ignore_ascii_case("true"));
    let hold_ms = timeout
        .map(|timeout| poll_hold_time_ms(timeout, PollSwitches::load(&api.tables)))
        .filter(|_| !no_hangup);
    if let (Some(hold_ms), Some(deadline)) = (hold_ms, input.deadline) {
        let seconds = u16::try_from(hold_ms.div_ceil(1_000)).unwrap_or(u16::MAX);
        deadline.extend_to(seconds.saturating_add(POLL_GRACE_SECONDS));
    }
    let open_connections =
        || api.info.metrics.connection_count() + api.info.metrics.gauge(Gauge::LongPolls);
    if hold_ms.is_some() && !api.info.limits.admit_connection(open_connections) {
        return Err(CallError::busy("too many connections and long polls").into());
    }
    let poll = Box::new(Poll {
        items: watched,
        client_ip: input.source.to_string().into(),
        tag: input.header("vipserver-tag")?.map(Into::into),
        hold_ms,
    });
    if hold_ms.is_some() {
        return Ok(defer_poll(api.clone(), poll, input));
    }
    let user = input.claims.as_ref().map(|claims| &claims.user);
    let changed = wait_for_changes(api, poll, user, false).await?;
    let reply = match timeout {
        Some(_) => long_poll_response(&changed),
        None => short_poll_response(&changed, input),
    };
    Ok(close_if_stopping(api, reply))
}

/// Defers the response to a long poll, so that the request's memory is freed while it waits.
fn defer_poll(api: Api, poll: Box<Poll>, input: &Input<'_>) -> Reply {
    let (claims, version, needs_quorum) =
        (input.claims.clone(), input.version, input.is_from_sdk());
    let source = input.source;
    reply::deferred_reply(async move {
        let user = claims.as_ref().map(|claims| &claims.user);
        match wait_for_changes(&api, poll, user, needs_quorum).await {
            Ok(changed) => close_if_stopping(&api, long_poll_response(&changed)),
            Err(error) => {
                client_problems::record_error(&api, Client::at(source), None, &error);
                delayed_error_reply(add_v1_error_prefix(error, version), version).await
            }
        }
    })
}

/// Runs a poll, and returns the changed configs that the user may read.
async fn wait_for_changes(
    api: &Api,
    poll: Box<Poll>,
    user: Option<&Subject>,
    needs_quorum: bool,
) -> Result<Vec<ChangedConfig>, CallError> {
    let call = Call::Config(ConfigCall::Poll(poll));
    let revoked = api.authenticator.wait_until_revoked(user);
    let revoked = revoked.map(|denial| CallResult::Rejected(identity::denial_to_error(denial)));
    let pending = api.shard_client.call_cancellable(call, Call::Config(ConfigCall::CancelPoll));
    let mut changed = match future::or(pending, revoked).await {
        CallResult::Changed(changed) => changed,
        CallResult::Rejected(error) => return Err(error),
        other => return Err(unexpected_result(&other)),
    };
    if needs_quorum && changed.is_empty() {
        // Without a quorum, this node may lack changes. An error makes the SDK poll another server.
        require_quorum(api)?;
    }
    if let Some(user) = user {
        // Permissions may have been revoked while the poll was held.
        changed.retain(|changed| may_read(api, user, &changed.key));
    }
    Ok(changed)
}

/// If the node is stopping, closes the connection so that the next poll goes to another server.
fn close_if_stopping(api: &Api, reply: Reply) -> Reply {
    match api.info.readiness.state() {
        ReadinessState::Stopping => reply::with_header(reply, header::CONNECTION, "close"),
        _ => reply,
    }
}

/// For each encrypted config, replaces the client's MD5 with the MD5 of the stored content.
fn use_stored_md5s(api: &Api, watched: &mut [PollItem]) -> Result<(), HandlerError> {
    for item in watched {
        let name = item.key.name();
        let entries =
            encryption::uses_encryption(name.data_id).then(|| api.tables.candidate_configs(name));
        for entry in entries.unwrap_or_default() {
            if let Some(md5) = encryption::to_ciphertext_md5(&entry, &item.md5)? {
                item.md5 = md5.into();
            }
        }
    }
    Ok(())
}

/// The client's long poll timeout in milliseconds; `None` for a short poll.
fn requested_timeout(input: &Input<'_>) -> Result<Option<i64>, CallError> {
    let Some(text) = input.header("long-pulling-timeout")? else { return Ok(None) };
    let timeout = text.trim().parse::<i64>();
    let timeout =
        timeout.map_err(|_| CallError::invalid(format!("For input string: \"{text}\"")))?;
    Ok(Some(timeout))
}

async fn filter_by_authz_policy(
    api: &Api,
    input: &Input<'_>,
    items: &mut Vec<PollItem>,
) -> Result<(), Denial> {
    let resources: Vec<_> = items.iter().map(|item| for_config(&item.key)).collect();
    let (authenticator, claims) = (&api.authenticator, input.claims.as_deref());
    let decisions =
        authenticator.check_policy_each(claims, Action::Read, &resources, origin(input)).await?;
    let mut decisions = decisions.iter();
    items.retain(|_| decisions.next().is_none_or(|allowed| *allowed));
    Ok(())
}

fn may_read(api: &Api, user: &Subject, key: &ConfigKey) -> bool {
    api.authenticator.check_permission(user, Action::Read, &for_config(key)).is_ok()
}

/// Builds the response to a long poll: the names of the changed configs, or nothing on timeout.
fn long_poll_response(changed: &[ChangedConfig]) -> Reply {
    if changed.is_empty() {
        return reply::text(StatusCode::OK, "");
    }
    let mut text = encode_changed_configs(changed);
    text.push('\n');
    with_no_cache(reply::text(StatusCode::OK, text))
}

fn encode_changed_configs(changed: &[ChangedConfig]) -> String {
    let mut text = String::new();
    for changed in changed {
        let name = changed.name();
        long_poll::write_changed_config(&mut text, name.data_id, name.group, name.namespace);
    }
    text
}

/// Builds the response to a short poll. Old clients read the changed configs from its headers.
fn short_poll_response(changed: &[ChangedConfig], input: &Input<'_>) -> Reply {
    let mut reply = with_no_cache(reply::text(StatusCode::OK, ""));
    if client_version(input) >= EMPTY_RESPONSE_VERSION {
        return reply;
    }
    let old = changed.iter().map(ChangedConfig::name);
    let old: String = old.map(|name| format!("{}:{};", name.data_id, name.group)).collect();
    let new = encode_changed_configs(changed);
    for (name, value) in [("probe-modify-response", old), ("probe-modify-response-new", new)] {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            reply.headers_mut().insert(HeaderName::from_static(name), value);
        }
    }
    reply
}

/// Parses the `Client-Version` header without its dots, so 2.0.4 becomes 204.
fn client_version(input: &Input<'_>) -> u32 {
    let text = input.headers.get("client-version").and_then(|value| value.to_str().ok());
    let digits: String = text.unwrap_or_default().split('.').collect();
    digits.parse().unwrap_or(DEFAULT_CLIENT_VERSION)
}
