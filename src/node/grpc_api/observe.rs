//! Identifies the sender of an SDK's request in the observe mode.

use super::unary::AuthGate;
use nacre_auth::authenticator::ObservedUser;
use nacre_auth::{Authenticator, Credentials};
use nacre_proto::payload::PayloadView;
use nacre_proto::request::Kind;
use nacre_shards::application::reported_name;
use nacre_shards::auth::Denial;
use nacre_shards::key::ConnKey;
use nacre_shards::message::Message;
use nacre_shards::message::effect::Effects;
use nacre_shards::shard::Shard;
use nacre_shards::time::Now;

/// Returns the user for [`AuthGate::observed`]; `None` if the request takes its usual gate.
/// `resumed` is the gate of a deferred call, which cannot wait for a password check again.
#[cold]
pub fn identify(
    (shard, effects): (&mut Shard, &mut Effects),
    authenticator: &Authenticator,
    (conn, payload): (ConnKey, &[u8]),
    resumed: Option<AuthGate<'_>>,
    now: Now,
) -> Option<ObservedUser> {
    use Denial::{PolicyBusy, PolicyDenied, PolicyUnavailable};
    let unverified = match resumed {
        None => None,
        Some(AuthGate::Denied(PolicyBusy | PolicyDenied | PolicyUnavailable)) => return None,
        Some(AuthGate::Denied(denial)) => Some(denial),
        Some(_) => Some(Denial::Busy),
    };

    let view = PayloadView::decode(payload).ok()?;
    let kind = Kind::from_type_name(view.kind);
    if kind == Kind::HealthCheck || !(kind.has_handler() || kind == Kind::Ai) {
        return None;
    }

    let mut credentials = Credentials::default();
    view.headers().for_each(|(name, value)| credentials.add(name, value));
    let mut client = shard.client(conn)?;
    if reported_name(client.app).is_none() {
        client.app = view.header("app").or_else(|| view.header("Client-AppName")).unwrap_or("");
    }

    let user = authenticator.observe_connection((conn, client), &credentials, unverified, now)?;
    if user.replaces_user {
        shard.handle(now, Message::SubscriberIdentity { conn, user: &user.claims().user }, effects);
    }
    Some(user)
}
