//! Service pushes: their content, and the delay between a change and its push.
//!
//! The owner core of a service knows only whether this core has subscribers. The first
//! `CoreRequest::Subscribe` registers that interest, and `CoreRequest::NoSubscribers` withdraws it;
//! both use one ordered queue. Invariant: once the owner has processed all requests sent so far, it
//! lists this core if and only if the service has subscribers here.
//!
//! With a configured push delay, each change is sent after the delay, ignoring acks, as in Nacos.

use crate::auth::resource::{Resource, for_service};
use crate::config::function_mode::Module;
use crate::containers::intern::Interner;
use crate::counts::{Counters, DeliveryCounters};
use crate::home::conns::connection::{Connection, SubscriptionList};
use crate::home::context::Context;
use crate::home::fuzzy::{FuzzyModule, Services};
use crate::home::push::merge::MergeGate;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOutState, Stage, SubscribedTopic};
use crate::home::push::{Subscriptions, id};
use crate::home::turn::{Phase, Turn};
use crate::key::ServiceKey;
use crate::limits::{FIRST_PUSH_DELAY_MS, STORM_HOLD_MS, STORM_SERVICE_PERIOD_MS};
use crate::message::body::Body;
use crate::naming::view::{Filter, ListJson, View};
use crate::response;
use crate::settings::{PlantedBug, Settings};
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick, Timer};
use nacre_proto::quirks::Quirks;
use std::ops::RangeInclusive;
use std::sync::Arc;

pub type FilterId = u32;

#[derive(Debug)]
pub struct ServiceState {
    /// The service's latest state; `None` until the first reply from the core that owns it.
    pub view: Option<Arc<View>>,
    gate: MergeGate,
    /// Tick of the timer entry that ends the service's push delay.
    timer: Tick,
    /// When this core first received the service's state, in wrapping milliseconds.
    since_ms: u32,
}

impl Default for ServiceState {
    fn default() -> Self {
        Self { view: None, gate: MergeGate::default(), timer: NO_TICK, since_ms: 0 }
    }
}

impl PushModule for Services {
    type Client = FilterId;
    type Filters = Interner<Filter>;
    type State = ServiceState;
    const HAS_REVISIONS: bool = true;

    fn subscription_list(connection: &Connection) -> SubscriptionList {
        connection.subscriptions
    }

    fn resource(service: &ServiceKey) -> Resource<'_> {
        for_service(service)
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

    fn due_revision(topic: &SubscribedTopic<Self>) -> u64 {
        topic.state.gate.due_revision
    }

    fn pushed_bytes(all: &Subscriptions<Self>, cx: &Context, index: u32) -> usize {
        let subscription = &all.records[index];
        let view = all.topic_of(index).state.view.as_ref();
        let visible = view.filter(|view| Self::is_visible(cx, subscription.conn, view.service()));
        visible.map_or(0, |view| view.body_len(all.filters.get(subscription.client)))
    }

    fn is_access_revoked(cx: &Context, slot: u32, service: &ServiceKey) -> bool {
        let hidden = cx.conns.hidden_items(&cx.env, slot, service.namespace());
        hidden.is_some_and(|it| it.has_service(service))
    }

    /// Whether the delayed first push must still be sent. An earlier push of a change may overtake
    /// the subscribe response inside the client, and some SDKs then keep the older list.
    fn record_push(
        all: &mut Subscriptions<Self>,
        cx: &mut Context,
        index: u32,
        quirks: Quirks,
    ) -> bool {
        quirks.caches_stale_responses
            && all.records[index].stage == Stage::Delayed
            && Self::waits_for_acks(&cx.env.settings)
    }

    fn encode(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, number: u64) -> Body {
        let subscription = &all.records[index];
        let state = &all.topics[subscription.topic].state;
        let view = state.view.as_ref().expect("a service without a state has no revision");
        cx.env.counters.pushes_empty += u64::from(view.is_empty());
        let filter = all.filters.get(subscription.client);
        let info = match Self::is_visible(cx, subscription.conn, view.service()) {
            true => view.message_body(filter),
            false => view.without_instances().build_body(filter, true).into(),
        };
        if let ListJson::Built(json) = &info {
            all.copied_bytes += json.len();
        }
        response::naming::subscriber_push(id::for_subscription(number, index), info)
    }

    fn delivery_counters(counters: &mut Counters) -> &mut DeliveryCounters {
        &mut counters.pushes
    }

    fn on_acknowledged(all: &mut Subscriptions<Self>, cx: &mut Context, index: u32, now_ms: u64) {
        if let Some((topic, revision)) = all.take_acked_change(index) {
            cx.latency.record_ack(Module::Naming, topic, revision);
        }
        let subscription = &all.records[index];
        // If a newer push is deferred, `deadline` refers to it and cannot time the acked push.
        if !subscription.held_back {
            let sent = expand_deadline(subscription.deadline, now_ms)
                .saturating_sub(u64::from(cx.env.settings.push_timeout_ms));
            let latency_ms = now_ms.saturating_sub(sent);
            cx.env.counters.push_ack_ms_sum += latency_ms;
            cx.env.counters.push_ack_ms_max = cx.env.counters.push_ack_ms_max.max(latency_ms);
        }
        if subscription.must_push {
            all.delay_push(cx, index, FIRST_PUSH_DELAY_MS, now_ms);
        }
    }

    fn backoff_ms(_: &mut Subscriptions<Self>, cx: &mut Context, _: u32) -> Option<u32> {
        Some(cx.env.settings.push_retry_ms)
    }
}

impl Subscriptions<Services> {
    /// The revisions of a service that have the content of this core's latest view.
    pub(crate) fn current_revisions(&self, key: &ServiceKey) -> Option<RangeInclusive<u64>> {
        let view = self.topics[self.find_topic(key)?].state.view.as_ref()?;
        Some(view.content_revision..=view.revision)
    }

    pub(crate) fn on_service_changed(
        &mut self,
        cx: &mut Context,
        key: &ServiceKey,
        view: Arc<View>,
        turn: &mut Turn<'_>,
    ) {
        if cx.env.phase == Phase::Stopping {
            return;
        }
        if let Some(service) = self.find_topic(key) {
            self.update_view(cx, service, &view, turn);
        }
    }

    /// Caches the service's view if it is newer. New content is pushed when it is due.
    pub(crate) fn update_view(
        &mut self,
        cx: &mut Context,
        index: u32,
        view: &Arc<View>,
        turn: &mut Turn<'_>,
    ) {
        let service = &mut self.topics[index];
        if service.state.view.is_some() && service.revision >= view.revision {
            return;
        }
        if service.state.view.is_none() {
            service.state.since_ms = turn.run_time_ms as u32;
        }
        let previous = service.state.view.replace(view.clone());
        service.revision = view.revision;

        let remaining_ms = view.push_due_ms.saturating_sub(turn.now.tick_ms);
        let held_ms = u64::from(view.push_delay_ms).saturating_sub(remaining_ms);
        cx.latency.record_earlier_change(service.hash, service.revision, held_ms as u32);
        self.update_pacing(cx, index);

        let is_unchanged = |previous: Arc<View>| {
            previous.revision >= view.content_revision
                || cx.env.settings.has_bug(PlantedBug::ReplacementIsMove)
                    && previous.len() == view.len()
        };
        if previous.is_some_and(is_unchanged) {
            cx.env.counters.unchanged_lists += 1;
            return;
        }

        let timer = Timer::MergedPush(index);
        let gate = &mut self.topics[index].state.gate;
        if cx.env.settings.push_delay_ms.is_some() {
            gate.release(view.content_revision);
        } else if !gate.admit(
            view.content_revision,
            view.push_due_ms,
            timer,
            &mut cx.env.wheel,
            turn,
        ) {
            cx.env.counters.merge_delays += 1;
            return;
        }
        self.push_due_view(cx, index, turn);
    }

    pub(crate) fn on_merge_timer(
        &mut self,
        cx: &mut Context,
        index: u32,
        tick: Tick,
        turn: &Turn<'_>,
    ) {
        if let Some(service) = self.topics.get_mut(index)
            && let Some(view) = &service.state.view
            && service.state.gate.on_timer(tick, view.content_revision)
            && cx.env.phase != Phase::Stopping
        {
            self.push_due_view(cx, index, turn);
        }
    }

    fn push_due_view(&mut self, cx: &mut Context, index: u32, turn: &Turn<'_>) {
        match self.topics[index].fan {
            FanOutState::Delayed => {}
            FanOutState::Idle => match self.push_delay_ms(cx, index, turn) {
                None => self.start_fan_out(cx, index),
                Some(delay) => self.delay_fan_out(cx, index, turn.run_time_ms + u64::from(delay)),
            },
            FanOutState::Running | FanOutState::Again => self.start_fan_out(cx, index),
        }
    }

    /// Returns the delay before a change is pushed: the configured delay, or the reconnect-storm
    /// delay while the service's clients are reconnecting in large numbers.
    pub(crate) fn push_delay_ms(
        &mut self,
        cx: &mut Context,
        service: u32,
        turn: &Turn<'_>,
    ) -> Option<u32> {
        let since_ms = self.topics[service].state.since_ms;
        let has_recovered =
            (turn.run_time_ms as u32).wrapping_sub(since_ms) >= STORM_SERVICE_PERIOD_MS;
        let is_storm = || {
            cx.env.settings.storm_arrivals == 0
                || cx.env.tables.local().storm().is_storm(turn.now.tick_ms)
        };
        if cx.env.settings.push_delay_ms.is_some() || has_recovered || !is_storm() {
            return cx.env.settings.push_delay_ms;
        }
        cx.env.counters.storm_delays += 1;
        Some(STORM_HOLD_MS)
    }

    fn delay_fan_out(&mut self, cx: &mut Context, index: u32, deadline: u64) {
        let service = &mut self.topics[index];
        service.fan = FanOutState::Delayed;
        service.state.timer = cx.env.wheel.insert(deadline, Timer::Service(index));
    }

    pub(crate) fn on_push_delay_end(&mut self, cx: &mut Context, index: u32, tick: Tick) {
        if let Some(service) = self.topics.get_mut(index)
            && service.state.timer == tick
            && service.fan == FanOutState::Delayed
        {
            service.state.timer = NO_TICK;
            self.start_fan_out(cx, index);
        }
    }
}
