//! Long polls: `POST /v1/cs/configs/listener` (`http-api.md` 2.3).
//!
//! A poll is held for as long as the client requests, ten minutes at most, and the connection's
//! deadline is extended accordingly. Read permission is checked for each config. A denied poll gets
//! its response after a second.

use super::{Answered, Fail, uncached};
use crate::http_api::input::Input;
use crate::http_api::rights::from;
use crate::http_api::{Api, POLL_SECONDS_BEYOND, REFUSED_DELAY, Refused, Reply, identity};
use futures_lite::future;
use futures_util::FutureExt;
use nacre_node::hooks::encryption;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::State;
use nacre_proto::long_poll;
use nacre_shards::auth::resource::of_config;
use nacre_shards::auth::{Action, Denial, Subject};
use nacre_shards::config::switches::Switches;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, Changed, Poll, PollItem};
use nacre_shards::validate::poll::{hold_ms, wants};
use nacre_transport::http1::header::{self, HeaderName, HeaderValue};
use nacre_transport::http1::{StatusCode, form, pause, reply};

/// From this `Client-Version` on, in digits, a short poll gets an empty response.
const SILENT_FROM: u32 = 204;
/// The version assumed if the header is missing.
const UNKNOWN_VERSION: u32 = 200;

pub async fn poll(api: &Api, input: &Input<'_>) -> Answered {
    let malformed = || Refused::invalid("invalid probeModify");
    let text = input.get("Listening-Configs").ok_or_else(malformed)?;
    // Some clients encode it twice. Decoding twice is safe: names contain no character that would
    // change.
    let text = form::decode(text.as_bytes()).map_err(|_| malformed())?;
    let mut wants = wants(&text, &api.facts.config)?;
    drop(text);
    if let Some(who) = &input.who {
        wants.retain(|want| may_read(api, &who.user, &want.key));
    }
    let denial = match api.authenticator.ext_authz() {
        Some(_) => Box::pin(consult(api, input, &mut wants)).await.err(),
        None => None,
    };
    if let Some(denial) = denial.or(wants.is_empty().then_some(Denial::Forbidden)) {
        pause(REFUSED_DELAY).await;
        return Err(Fail::Written(Box::new(identity::denied(denial, input.path))));
    }
    for want in &mut wants {
        let entry =
            encryption::is_meant(want.key.name().data_id).then(|| api.tables.get(want.key.name()));
        if let Some(md5) =
            entry.flatten().and_then(|entry| encryption::stored_md5(&entry, &want.md5))
        {
            want.md5 = md5.into();
        }
    }
    let said = said(input)?;
    let at_once = input.header("long-pulling-timeout-no-hangup")?;
    let at_once = at_once.is_some_and(|flag| flag.trim().eq_ignore_ascii_case("true"));
    let hold_ms = said.map(|said| hold_ms(said, Switches::of(&api.tables))).filter(|_| !at_once);
    if let (Some(hold_ms), Some(patience)) = (hold_ms, input.patience) {
        let seconds = u16::try_from(hold_ms.div_ceil(1_000)).unwrap_or(u16::MAX);
        patience.lasts(seconds.saturating_add(POLL_SECONDS_BEYOND));
    }
    let open = || api.facts.metrics.connections() + api.facts.metrics.gauge(Gauge::LongPolls);
    if hold_ms.is_some() && !api.facts.limits.admits(open) {
        return Err(Refused::busy("too many connections and long polls").into());
    }
    let poll = Poll {
        wants,
        client_ip: input.source.to_string().into(),
        tag: input.header("vipserver-tag")?.map(Into::into),
        hold_ms,
    };
    let call = Call::Config(ConfigCall::Poll(Box::new(poll)));
    let revoked = api.authenticator.revoked(input.who.as_ref().map(|who| &who.user));
    let revoked = revoked.map(|denial| Answer::Refused(identity::of_denial(denial)));
    let held = api.shard_client.ask_held(call, Call::Config(ConfigCall::Leave));
    let mut changed = match future::or(held, revoked).await {
        Answer::Changed(changed) => changed,
        Answer::Refused(refused) => return Err(refused.into()),
        other => return Err(super::super::unexpected(&other).into()),
    };
    if let Some(who) = &input.who {
        // Permissions may have changed while the poll was held. The next poll reports that.
        changed.retain(|changed| may_read(api, &who.user, &changed.key));
    }
    let reply = match said {
        Some(_) => told(&changed),
        None => told_in_headers(&changed, input),
    };
    Ok(match api.facts.readiness.get() {
        // A client that polls again should connect to another server.
        State::Stopping => reply::and(reply, header::CONNECTION, "close"),
        _ => reply,
    })
}

/// The timeout that the client of a long poll sends, milliseconds; `None` for a short poll.
fn said(input: &Input<'_>) -> Result<Option<i64>, Refused> {
    let Some(text) = input.header("long-pulling-timeout")? else { return Ok(None) };
    let said = text.trim().parse::<i64>();
    let said = said.map_err(|_| Refused::invalid(format!("For input string: \"{text}\"")))?;
    Ok(Some(said))
}

/// Keeps the items that the policy service allows.
async fn consult(api: &Api, input: &Input<'_>, wants: &mut Vec<PollItem>) -> Result<(), Denial> {
    let resources: Vec<_> = wants.iter().map(|want| of_config(&want.key)).collect();
    let (authenticator, who) = (&api.authenticator, input.who.as_deref());
    let said = authenticator.consult_each(who, Action::Read, &resources, from(input)).await?;
    let mut said = said.iter();
    wants.retain(|_| said.next().is_none_or(|allowed| *allowed));
    Ok(())
}

fn may_read(api: &Api, user: &Subject, key: &ConfigKey) -> bool {
    api.authenticator.decide(user, Action::Read, &of_config(key)).is_ok()
}

/// Changed configs as text; empty after a timeout.
fn told(changed: &[Changed]) -> Reply {
    if changed.is_empty() {
        return reply::text(StatusCode::OK, "");
    }
    let mut text = encoded(changed);
    text.push('\n');
    uncached(reply::text(StatusCode::OK, text))
}

fn encoded(changed: &[Changed]) -> String {
    let mut text = String::new();
    for changed in changed {
        let name = changed.name();
        long_poll::write_changed(&mut text, name.data_id, name.group, name.namespace);
    }
    text
}

/// The response to a short poll: old clients read it from headers.
fn told_in_headers(changed: &[Changed], input: &Input<'_>) -> Reply {
    let mut reply = uncached(reply::text(StatusCode::OK, ""));
    if version(input) >= SILENT_FROM {
        return reply;
    }
    let old = changed.iter().map(Changed::name);
    let old: String = old.map(|name| format!("{}:{};", name.data_id, name.group)).collect();
    let new = encoded(changed);
    for (name, value) in [("probe-modify-response", old), ("probe-modify-response-new", new)] {
        if let Ok(value) = HeaderValue::from_str(&value) {
            reply.headers_mut().insert(HeaderName::from_static(name), value);
        }
    }
    reply
}

/// `Client-Version` as digits: 2.0.4 is 204.
fn version(input: &Input<'_>) -> u32 {
    let text = input.headers.get("client-version").and_then(|value| value.to_str().ok());
    let digits: String = text.unwrap_or_default().split('.').collect();
    digits.parse().unwrap_or(UNKNOWN_VERSION)
}
