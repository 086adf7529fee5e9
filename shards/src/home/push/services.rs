//! Pushes of services: what subscribers get, and the delays of a change.
//!
//! The owner core of a service only knows that this core has subscribers. It learns this from the
//! first `CoreRequest::Subscribe`, and `CoreRequest::Uninterested` ends it when the last subscriber
//! leaves. Both travel in one ordered queue. Invariant: a service has subscribers here exactly
//! while its owner has this core on its list, once all requests sent so far were processed.
//!
//! With a configured push delay each change waits for that delay, as in Nacos, and is then sent
//! regardless of acks.

use crate::auth::resource::{Resource, of_service};
use crate::config::function_mode::Module;
use crate::counts::{Counters, Deliveries};
use crate::home::HomeState;
use crate::home::conns::connection::Connection;
use crate::home::conns::users::ConnectionUsers;
use crate::home::fuzzy::Services;
use crate::home::push::id;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOut, List, Stage, Subscriptions};
use crate::home::turn::{Phase, Turn};
use crate::key::ServiceKey;
use crate::limits::{REPEAT_ANSWER_MS, STORM_HOLD_MS, STORM_SERVICE_MS};
use crate::message::body::Body;
use crate::naming::view::{BodyCache, View};
use crate::response;
use crate::settings::Settings;
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick, Timer};
use nacre_proto::quirks::Quirks;
use std::sync::Arc;

/// Number of a subscription's interned filter.
pub type FilterNumber = u32;

/// What this core knows of a service.
#[derive(Debug)]
pub struct ServiceState {
    /// Latest known state; `None` until the owner's first answer.
    pub view: Option<Arc<View>>,
    pub bodies: BodyCache,
    /// Tick of the timer entry that ends its push delay.
    timer: Tick,
    /// When its first state arrived; wraps.
    since_ms: u32,
}

impl Default for ServiceState {
    fn default() -> Self {
        Self { view: None, bodies: BodyCache::default(), timer: NO_TICK, since_ms: 0 }
    }
}

impl PushModule for Services {
    type Client = FilterNumber;
    type State = ServiceState;
    const HAS_REVISIONS: bool = true;

    fn subscriptions(home: &HomeState) -> &Subscriptions<Self> {
        &home.subscriptions
    }

    fn subscriptions_mut(home: &mut HomeState) -> &mut Subscriptions<Self> {
        &mut home.subscriptions
    }

    fn list(connection: &Connection) -> List {
        connection.subscriptions
    }

    fn withheld(users: &mut ConnectionUsers) -> &mut Vec<u32> {
        &mut users.subscriptions
    }

    fn resource(service: &ServiceKey) -> Resource<'_> {
        of_service(service)
    }

    fn namespace(service: &ServiceKey) -> &str {
        service.namespace()
    }

    fn subscription_timer(index: u32) -> Timer {
        Timer::Subscription(index)
    }

    fn ack_timeout_ms(settings: &Settings) -> u32 {
        settings.push_timeout_ms
    }

    fn waits_for_acks(settings: &Settings) -> bool {
        settings.push_delay_ms.is_none()
    }

    /// A change that is pushed before the delayed first push may overtake the subscribe response
    /// inside the client. Some SDKs then keep the older list, so their delayed push is still sent.
    fn before_push(home: &mut HomeState, index: u32, quirks: Quirks) -> bool {
        quirks.caches_stale_responses
            && home.subscriptions.records[index].stage == Stage::Delayed
            && Self::waits_for_acks(&home.settings)
    }

    fn message(home: &mut HomeState, index: u32, number: u64) -> Body {
        let subscription = &home.subscriptions.records[index];
        let state = &mut home.subscriptions.topics[subscription.topic].state;
        let view = state.view.as_ref().expect("a service without a state has no revision");
        home.counters.pushes_empty += u64::from(view.is_empty());
        let info = state.bodies.get(view, home.filters.get(subscription.client));
        if info.is_unique() {
            home.copied_bytes += info.len();
        }
        response::naming::notify(id::of_subscription(number, index), info)
    }

    fn deliveries(counters: &mut Counters) -> &mut Deliveries {
        &mut counters.pushes
    }

    fn acknowledged(home: &mut HomeState, index: u32, now_ms: u64) {
        if let Some((topic, revision)) = home.subscriptions.take_change(index) {
            home.latency.acknowledged(Module::Naming, topic, revision);
        }
        let subscription = &home.subscriptions.records[index];
        // While a newer state is held back, the deadline is not that of the push.
        if !subscription.held {
            let sent = expand_deadline(subscription.deadline, now_ms)
                .saturating_sub(u64::from(home.settings.push_timeout_ms));
            let took = now_ms.saturating_sub(sent);
            home.counters.push_ack_ms_sum += took;
            home.counters.push_ack_ms_max = home.counters.push_ack_ms_max.max(took);
        }
        if subscription.owed {
            home.delay::<Self>(index, REPEAT_ANSWER_MS, now_ms);
        }
    }

    fn retry_ms(home: &mut HomeState, _: u32) -> Option<u32> {
        Some(home.settings.push_retry_ms)
    }
}

impl HomeState {
    /// The owner core sent a newer state.
    pub(crate) fn changed(&mut self, key: &ServiceKey, view: Arc<View>, turn: &mut Turn<'_>) {
        if self.phase == Phase::Stopping {
            return;
        }
        if let Some(service) = self.subscriptions.topic(key) {
            self.newer_view(service, &view, turn);
        }
    }

    /// Stores a state if it is newer, and starts the fan-out.
    pub(crate) fn newer_view(&mut self, index: u32, view: &Arc<View>, turn: &mut Turn<'_>) {
        let service = &mut self.subscriptions.topics[index];
        if service.state.view.is_some() && service.revision >= view.revision {
            return;
        }
        if service.state.view.is_none() {
            service.state.since_ms = turn.lived_ms as u32;
        }
        service.state.view = Some(view.clone());
        service.revision = view.revision;
        self.latency.changed(service.hash, service.revision);
        self.measure::<Services>(index);
        match self.subscriptions.topics[index].fan {
            FanOut::Delayed => {}
            FanOut::Idle => match self.push_delay_ms(index, turn.lived_ms) {
                None => self.start_fan::<Services>(index),
                Some(delay) => self.delay_fan(index, turn.lived_ms + u64::from(delay)),
            },
            FanOut::Running | FanOut::Again => self.start_fan::<Services>(index),
        }
    }

    /// The delay of a change: as configured, or that of a reconnect storm while the clients of the
    /// service reconnect.
    pub(crate) fn push_delay_ms(&mut self, service: u32, now_ms: u64) -> Option<u32> {
        let since_ms = self.subscriptions.topics[service].state.since_ms;
        let is_back = (now_ms as u32).wrapping_sub(since_ms) >= STORM_SERVICE_MS;
        if self.settings.push_delay_ms.is_some() || is_back || !self.storm.is_exceeded(now_ms) {
            return self.settings.push_delay_ms;
        }
        self.counters.storm_delays += 1;
        Some(STORM_HOLD_MS)
    }

    fn delay_fan(&mut self, index: u32, deadline: u64) {
        let service = &mut self.subscriptions.topics[index];
        service.fan = FanOut::Delayed;
        service.state.timer = self.wheel.insert(deadline, Timer::Service(index));
    }

    /// The push delay of a service has ended.
    pub(crate) fn service_due(&mut self, index: u32, tick: Tick) {
        if let Some(service) = self.subscriptions.topics.get_mut(index)
            && service.state.timer == tick
            && service.fan == FanOut::Delayed
        {
            service.state.timer = NO_TICK;
            self.start_fan::<Services>(index);
        }
    }
}
