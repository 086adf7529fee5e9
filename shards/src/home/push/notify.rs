//! Notifies listeners of config changes, and retries (`config.md` 6).
//!
//! A notification contains only the config's name; the client then compares MD5s and queries. Every
//! change needs its own notification, because the client may have queried just before it. An
//! unacknowledged one is retried after 2 s, 4 s, 6 s, …; after 50 retries the connection is closed.
//!
//! An ack does not prove that the client reloads: several SDKs drop a notification that arrives
//! while they handle a listen or query response. So an acknowledged notification is repeated after
//! 1 s, 2 s, 4 s and 8 s, until the client queries or listens again.

use crate::auth::resource::{Resource, for_config};
use crate::config::function_mode::Module;
use crate::config::md5::Md5;
use crate::containers::slab::Slab;
use crate::counts::{Counters, DeliveryCounters};
use crate::home::conns::connection::{Connection, SubscriptionList};
use crate::home::context::Context;
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{Stage, Subscription};
use crate::home::push::{Subscriptions, id};
use crate::key::ConfigKey;
use crate::limits::{NOTIFICATION_REPEAT_MS, NOTIFICATION_REPEATS_MAX};
use crate::message::body::Body;
use crate::response;
use crate::settings::Settings;
use crate::wheel::Timer;
use nacre_proto::quirks::Quirks;

/// Linear backoff: the n-th retry is delayed by n times this value.
const RETRY_STEP_MS: u32 = 2_000;

/// A client's state for one config that it listens to.
#[derive(Debug, Clone, Copy)]
pub struct Listener {
    /// MD5 of the client's copy, as last reported by the client or served to it.
    pub md5: Option<Md5>,
    /// Number of consecutive notifications without an ack.
    tries: u8,
    /// 0 if the client has queried or listened since the last notification, else 1 plus the number
    /// of repeats. New changes do not count, so a burst of them cannot use up the repeat limit.
    unconfirmed: u8,
    /// True if the client's listen request had no tenant, so its notifications must omit it too.
    pub(super) blank_tenant: bool,
}

impl Listener {
    pub fn new(md5: Option<Md5>, blank_tenant: bool) -> Self {
        Self { md5, tries: 0, unconfirmed: 0, blank_tenant }
    }
}

impl Subscription<Configs> {
    /// Records that the client has queried or listened, and so has seen every change so far. An
    /// acknowledged notification is no longer repeated, but an unacknowledged one is still retried.
    pub(super) fn mark_up_to_date(&mut self, md5: Option<Md5>) {
        self.client.md5 = md5;
        self.client.unconfirmed = 0;
        if self.client.tries == 0 {
            self.must_push = false;
            if self.stage == Stage::Delayed {
                self.stage = Stage::Idle;
            }
        }
    }
}

const _: () = {
    assert!(Slab::<Subscription<Services>>::ENTRY_BYTES <= 48, "one per client and service");
    assert!(Slab::<Subscription<Configs>>::ENTRY_BYTES <= 64, "one per client and config");
};

impl PushModule for Configs {
    type Client = Listener;
    type Filters = ();
    type State = ();
    const HAS_REVISIONS: bool = false;

    fn subscription_list(connection: &Connection) -> SubscriptionList {
        connection.resources.as_ref().map(|it| it.listeners).unwrap_or_default()
    }

    fn resource(config: &ConfigKey) -> Resource<'_> {
        for_config(config)
    }

    fn namespace(config: &ConfigKey) -> &str {
        config.name().namespace
    }

    fn subscription_timer(index: u32) -> Timer {
        Timer::Listener(index)
    }

    fn ack_timeout_ms(settings: &Settings) -> u32 {
        settings.config.push_timeout_ms
    }

    fn waits_for_acks(_: &Settings) -> bool {
        true
    }

    /// Only the first unconfirmed notification counts against the limit on in-flight pushes: one
    /// query confirms them all. Otherwise listeners that never query would exhaust the limit.
    fn counts_against_push_window(listener: &Listener) -> bool {
        listener.unconfirmed == 0
    }

    fn ignores_changes(listener: &Subscription<Self>) -> bool {
        listener.client.unconfirmed > NOTIFICATION_REPEATS_MAX
    }

    fn record_push(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, _: Quirks) -> bool {
        let latest = all.topic_of(index).revision;
        let listener = &mut all.records[index];
        let unconfirmed = listener.client.unconfirmed;
        if listener.revision == latest && listener.client.tries == 0 && unconfirmed > 0 {
            listener.client.unconfirmed = unconfirmed + 1;
            cx.env.counters.configs.repeated += 1;
        } else {
            listener.client.unconfirmed = unconfirmed.max(1);
        }
        false
    }

    fn encode(all: &mut Subscriptions<Self>, _: &mut Context, index: u32, number: u64) -> Body {
        let key = &all.topic_of(index).key;
        let has_tenant = !all.records[index].client.blank_tenant;
        response::config::change_notify_push(id::for_listener(number, index), key, has_tenant)
    }

    fn delivery_counters(counters: &mut Counters) -> &mut DeliveryCounters {
        &mut counters.configs.notifications
    }

    fn on_acknowledged(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, now_ms: u64) {
        if let Some((topic, revision)) = all.take_acked_change(index) {
            cx.latency.record_ack(Module::Config, topic, revision);
        }
        let is_behind = all.needs_push(index);
        let listener = &mut all.records[index];
        listener.client.tries = 0;
        match listener.client.unconfirmed.checked_sub(1) {
            Some(repeats) if !is_behind && repeats < NOTIFICATION_REPEATS_MAX => {
                listener.must_push = true;
                all.delay_push(cx, index, NOTIFICATION_REPEAT_MS << repeats, now_ms);
            }
            Some(_) if !is_behind => cx.env.counters.configs.repeats_exhausted += 1,
            _ => {}
        }
    }

    fn backoff_ms(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32) -> Option<u32> {
        let tries = &mut all.records[index].client.tries;
        *tries = tries.saturating_add(1);
        if *tries > cx.env.settings.config.push_tries_max {
            cx.env.counters.configs.retries_exhausted += 1;
            return None;
        }
        Some(RETRY_STEP_MS * u32::from(*tries))
    }
}

impl Subscriptions<Configs> {
    pub(crate) fn on_config_changed(&mut self, cx: &mut Context, key: &ConfigKey) {
        let Some(config) = self.find_topic(key) else { return };
        let topic = &mut self.topics[config];
        topic.revision += 1;
        cx.latency.record_change(topic.hash, topic.revision);
        self.start_fan_out(cx, config);
    }
}

#[cfg(test)]
mod tests;
