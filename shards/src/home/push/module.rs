//! Traits for the differences between service pushes and config change notifications.
//!
//! Both are delivered in the same way: [`fan_out`](crate::home::push::fan_out) decides what is sent
//! to a subscriber and when, [`ack`](crate::home::push::ack) handles the responses.

use crate::auth::resource::Resource;
use crate::counts::{Counters, DeliveryCounters};
use crate::home::conns::connection::{Connection, SubscriptionList};
use crate::home::context::Context;
use crate::home::fuzzy::{Configs, FuzzyModule, Services};
use crate::home::push::Subscriptions;
use crate::home::push::subscription::{SubscribedTopic, Subscription};
use crate::message::body::Body;
use crate::settings::Settings;
use crate::wheel::Timer;
use nacre_proto::quirks::Quirks;

/// The data (instance list or config content) that a client receives because of a push.
pub trait Payload: Sized {
    /// True if the push contains the payload, so that its ack confirms delivery. If false, the
    /// client fetches the payload, and delivery is confirmed when that response has been written.
    const PAYLOAD_IN_PUSH: bool;

    /// Returns an upper bound on the size of a topic's payload.
    fn payload_bytes(all: &Subscriptions<Self>, cx: &Context, topic: u32) -> usize
    where
        Self: PushModule;
}

impl Payload for Services {
    const PAYLOAD_IN_PUSH: bool = true;

    fn payload_bytes(all: &Subscriptions<Self>, _: &Context, topic: u32) -> usize {
        all.topics[topic].state.view.as_ref().map_or(0, |view| view.json_len())
    }
}

impl Payload for Configs {
    const PAYLOAD_IN_PUSH: bool = false;

    fn payload_bytes(all: &Subscriptions<Self>, cx: &Context, topic: u32) -> usize {
        let name = all.topics[topic].key.name();
        let Some(config) = cx.env.tables.resolve(name, |_| true) else { return 0 };
        let entry = config.entry();
        let variants = entry.formal.iter().chain(entry.grays.iter().map(|gray| &gray.variant));
        variants.map(|variant| variant.escaped.len()).max().unwrap_or(0)
    }
}

/// A module that clients subscribe to: naming or config.
pub trait PushModule: FuzzyModule + Payload + Sized {
    type Client;
    /// The interned filters of all subscriptions, if the module has any.
    type Filters;
    type State: Default;
    const HAS_REVISIONS: bool;

    fn subscription_list(connection: &Connection) -> SubscriptionList;
    fn resource(key: &Self::Name) -> Resource<'_>;
    fn namespace(key: &Self::Name) -> &str;
    fn subscription_timer(index: u32) -> Timer;

    fn ack_timeout_ms(settings: &Settings) -> u32;
    /// Whether a newer state is held back until the client acknowledges the previous push.
    fn waits_for_acks(settings: &Settings) -> bool;

    /// Subscribers with an older revision need a push. Later changes are still being merged.
    fn due_revision(topic: &SubscribedTopic<Self>) -> u64 {
        topic.revision
    }

    /// The size of the payload that a push to this subscription would contain.
    fn pushed_bytes(_: &Subscriptions<Self>, _: &Context, _index: u32) -> usize {
        0
    }

    fn counts_against_push_window(_: &Self::Client) -> bool {
        true
    }

    /// Whether the client has acknowledged every repeat of a push without fetching the change.
    fn ignores_changes(_: &Subscription<Self>) -> bool {
        false
    }

    /// Whether the subscriber lost access to the topic and must get a push that empties its cache.
    fn is_access_revoked(_: &Context, _slot: u32, _: &Self::Name) -> bool {
        false
    }

    /// Updates the module's state for a push that is about to be sent. Returns true if the push
    /// must be repeated after its ack.
    fn record_push(
        all: &mut Subscriptions<Self>,
        cx: &mut Context,
        index: u32,
        quirks: Quirks,
    ) -> bool;
    fn encode(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, number: u64) -> Body;
    fn delivery_counters(counters: &mut Counters) -> &mut DeliveryCounters;
    /// Called when a push is acknowledged. May schedule a repeat of the push.
    fn on_acknowledged(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, now_ms: u64);
    /// Called when a push fails. Returns the retry delay, or `None` if no retries are left.
    fn backoff_ms(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32) -> Option<u32>;
}
