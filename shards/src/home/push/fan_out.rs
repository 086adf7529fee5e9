//! Fan-out of changes: when each subscriber gets a push, and how many per event-loop iteration.
//!
//! The first change is sent immediately. Later changes are held back until its push is acknowledged
//! or the coalescing timeout expires, and then the latest state is sent. Congested connections get
//! no pushes; on recovery, their revisions show what they missed. Large topics are also paced by
//! the [window](crate::home::push::window).

use crate::auth::{Resource, ResourceKind};
use crate::containers::slab::END;
use crate::home::conns::connection::Stage as ConnectionStage;
use crate::home::context::Context;
use crate::home::oversized::{certain_limit, fits_every_client};
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOutState, QUEUED, Stage, UNVERIFIED, WRITTEN};
use crate::home::push::trace::TraceEvent;
use crate::home::push::window::PacedPush;
use crate::home::push::{PushBudget, Subscriptions};
use crate::home::turn::Turn;
use crate::key::ConnKey;
use crate::limits::{FAN_OUT_SLICE, OVERSIZED_RECHECK_MS, VISITS_PER_TURN_MAX};
use crate::message::effect::Effect;
use crate::response;
use crate::settings::PlantedBug;
use nacre_proto::quirks::ReceiveLimit;

impl<M: PushModule> Subscriptions<M> {
    /// Whether the subscriber is authorized for a push. If not, marks the subscription as withheld.
    pub(crate) fn authorize_or_withhold(&mut self, cx: &mut Context, index: u32) -> bool {
        let key = &self.topic_of(index).key;
        let (slot, resource) = (self.records[index].conn, M::resource(key));
        let is_allowed = match resource {
            // A config notification has no content; the client's next query gets the full check.
            Resource::Item { kind: ResourceKind::Config, .. } => {
                cx.conns.may_read(cx.conns.at(slot), &cx.env.tables, &resource)
            }
            _ => cx.conns.authorize_push(&cx.env, slot, &resource),
        };
        if is_allowed || M::is_access_revoked(cx, slot, key) {
            return true;
        }
        let subscription = &mut self.records[index];
        subscription.stage = Stage::Withheld;
        subscription.held_back = false;
        cx.env.counters.withheld += 1;
        let records = &self.records;
        let is_withheld =
            |index: &u32| records.get(*index).is_some_and(|record| record.stage == Stage::Withheld);
        add_withheld(&mut self.withheld, index, records.len(), is_withheld);
        false
    }

    pub(crate) fn reschedule_withheld(&mut self) {
        for index in std::mem::take(&mut self.withheld) {
            if let Some(subscription) = self.records.get_mut(index)
                && subscription.stage == Stage::Withheld
            {
                subscription.stage = Stage::Idle;
                self.queue_push_check(index);
            }
        }
    }

    /// Starts pushing a topic's latest state to all subscribers, after any fan-out in progress.
    pub(crate) fn start_fan_out(&mut self, cx: &mut Context, topic: u32) {
        self.update_pacing(cx, topic);
        let record = &mut self.topics[topic];
        if matches!(record.fan, FanOutState::Running | FanOutState::Again) {
            record.fan = FanOutState::Again;
            return;
        }
        record.fan = FanOutState::Running;
        record.cursor = record.subscribers.len() as u32;
        self.queue_topic(topic);
    }

    /// Marks a topic as rate-limited by the push window if its latest payload is large.
    pub(crate) fn update_pacing(&mut self, cx: &mut Context, topic: u32) {
        let bytes = M::payload_bytes(self, cx, topic);
        let paced = if bytes > cx.env.settings.push_window.large_bytes { bytes } else { 0 };
        self.topics[topic].paced_bytes = paced.try_into().unwrap_or(u32::MAX);
    }

    fn push_paced(&mut self, cx: &mut Context, budget: usize, turn: &mut Turn<'_>) -> usize {
        let (mut left, mut visits) = (budget, VISITS_PER_TURN_MAX);
        self.window.reset_iteration_budget();
        while left > 0
            && visits > 0
            && self.window.can_send_push(&cx.env.settings.push_window)
            && let Some(paced) = self.window.dequeue()
        {
            visits -= 1;
            match paced {
                PacedPush::Topic(topic) => {
                    if self.push_to_next_subscribers(cx, topic, &mut left, &mut visits, turn) {
                        self.queue_topic(topic);
                    }
                }
                PacedPush::Subscription(index) => {
                    left -= usize::from(self.push_queued_if_due(cx, index, turn));
                }
            }
        }
        budget - left
    }

    /// Pushes to the subscriptions in `ready`. Uses at most half the budget if other work waits.
    fn push_unpaced(
        &mut self,
        cx: &mut Context,
        budget: usize,
        others_wait: bool,
        turn: &mut Turn<'_>,
    ) -> PushBudget {
        let mut left = budget;
        let mut visits = VISITS_PER_TURN_MAX;
        let others = !self.fan_out_queue.is_empty() || others_wait;
        let mut ready_budget = if others { budget.div_ceil(2) } else { budget };
        while ready_budget > 0
            && visits > 0
            && let Some(index) = self.ready.pop_front()
        {
            visits -= 1;
            if self.records.get(index).is_some() && self.is_paced(index) {
                self.queue_paced(index);
            } else if self.push_queued_if_due(cx, index, turn) {
                ready_budget -= 1;
                left -= 1;
                self.stop_pushing_if_over_copy_limit(&mut visits);
            }
        }
        PushBudget { left, visits }
    }

    fn push_queued_if_due(&mut self, cx: &mut Context, index: u32, turn: &mut Turn<'_>) -> bool {
        let Some(subscription) = self.records.get_mut(index) else {
            return false;
        };
        subscription.flags &= !QUEUED;
        self.try_push(cx, index, turn)
    }

    pub(crate) fn count_pending_pushes(&self, limit: usize) -> usize {
        let mut waiting = self.ready.len() + self.window.queue_len();
        for topic in self.fan_out_queue.iter().chain(self.window.queued_topics()) {
            if waiting > limit {
                break;
            }
            let Some(topic) = self.topics.get(*topic) else { continue };
            let is_repeated = topic.fan == FanOutState::Again;
            waiting += topic.cursor as usize + usize::from(is_repeated) * topic.subscribers.len();
        }
        waiting
    }

    /// Pushes a topic's state to its next subscribers. Returns true if more remain. While other
    /// topics wait, uses at most half of the remaining budget, so that small topics are not
    /// starved.
    ///
    /// The cursor counts down. A removed subscriber is replaced by the last one in the list, so
    /// none is missed, though some are visited twice. New subscribers are appended and need no
    /// visit: their response carried the latest state.
    fn push_to_next_subscribers(
        &mut self,
        cx: &mut Context,
        index: u32,
        left: &mut usize,
        visits: &mut usize,
        turn: &mut Turn<'_>,
    ) -> bool {
        let others = !self.fan_out_queue.is_empty();
        let mut slice = if others { FAN_OUT_SLICE.min(left.div_ceil(2)) } else { FAN_OUT_SLICE };
        let limits = cx.env.settings.push_window;
        loop {
            let Some(topic) = self.topics.get_mut(index) else { return false };
            if !matches!(topic.fan, FanOutState::Running | FanOutState::Again) {
                return false;
            }
            topic.cursor = topic.cursor.min(topic.subscribers.len() as u32);
            if topic.cursor == 0 {
                if topic.fan == FanOutState::Running {
                    topic.fan = FanOutState::Idle;
                    return false;
                }
                topic.fan = FanOutState::Running;
                topic.cursor = topic.subscribers.len() as u32;
            }
            let is_stalled = topic.paced_bytes > 0 && !self.window.can_send_push(&limits);
            if is_stalled || slice == 0 || *left == 0 || *visits == 0 {
                return true;
            }
            topic.cursor -= 1;
            let subscriber = topic.subscribers[topic.cursor as usize];
            slice -= 1;
            *visits = visits.saturating_sub(1);
            if self.try_push(cx, subscriber, turn) {
                *left -= 1;
                self.stop_pushing_if_over_copy_limit(visits);
            }
        }
    }

    /// Ends this round of pushes if the bodies built for single subscribers use too much memory.
    fn stop_pushing_if_over_copy_limit(&self, visits: &mut usize) {
        if self.copied_bytes > crate::limits::FILTERED_BYTES_MAX {
            *visits = 0;
        }
    }

    /// Pushes the latest state if the subscriber needs it and is ready. Returns true if sent.
    pub(crate) fn try_push(&mut self, cx: &mut Context, index: u32, turn: &mut Turn<'_>) -> bool {
        if !self.needs_push(index) {
            return false;
        }
        if self.records[index].stage == Stage::InFlight {
            // A second large push would only queue behind the first, so await the ack or timeout.
            let is_large = M::PAYLOAD_IN_PUSH && self.is_paced(index);
            if is_large || M::waits_for_acks(&cx.env.settings) {
                M::delivery_counters(&mut cx.env.counters).coalesced += 1;
                if !is_large {
                    self.hold_back(cx, index, turn.run_time_ms);
                }
                return false;
            }
        }
        self.push(cx, index, turn)
    }

    /// Holds back the latest state until the previous push's ack or the coalescing timeout.
    fn hold_back(&mut self, cx: &mut Context, index: u32, now_ms: u64) {
        let latest = self.topic_of(index).revision;
        let covers = cx.env.settings.has_bug(PlantedBug::PushInFlightCovers);
        let subscription = &mut self.records[index];
        if covers {
            subscription.revision = latest;
        } else if !std::mem::replace(&mut subscription.held_back, true) {
            let deadline = now_ms + u64::from(cx.env.settings.push_coalesce_ms);
            self.arm_timer(cx, index, deadline);
        }
    }

    /// Returns true if the client lacks a state that is due, or a mandatory push is due.
    pub(crate) fn needs_push(&self, index: u32) -> bool {
        let subscription = &self.records[index];
        let is_owed = subscription.must_push && subscription.stage != Stage::Delayed;
        !matches!(subscription.stage, Stage::Requested | Stage::Withheld)
            && subscription.flags & UNVERIFIED == 0
            && (is_owed || subscription.revision < M::due_revision(self.topic_of(index)))
    }

    /// Returns true, and records a problem, if a push exceeds the `limit` of the subscriber's SDK.
    pub(super) fn report_oversized_push(
        &self,
        cx: &Context,
        index: u32,
        limit: fn(ReceiveLimit) -> usize,
        turn: &Turn<'_>,
    ) -> bool {
        let topic = self.topic_of(index);
        if fits_every_client(topic.paced_bytes as usize) {
            return false;
        }

        let slot = self.records[index].conn;
        let Some(connection) = cx.conns.at(slot) else { return false };
        let bytes = M::pushed_bytes(self, cx, index);
        let limit = limit(connection.quirks.receive_limit);
        cx.report_if_oversized(slot, M::resource(&topic.key), bytes, limit, turn)
    }

    /// Pushes the latest state, unless it is too large, the connection is congested or the user
    /// lacks permission.
    fn push(&mut self, cx: &mut Context, index: u32, turn: &mut Turn<'_>) -> bool {
        if !self.authorize_or_withhold(cx, index) {
            return false;
        }
        if self.report_oversized_push(cx, index, certain_limit, turn) {
            self.delay_push(cx, index, OVERSIZED_RECHECK_MS, turn.run_time_ms);
            return false;
        }
        let slot = self.records[index].conn;
        let home = cx.env.home;
        let connection = cx.conns.at_mut(slot).expect("a subscriber is connected");
        if connection.congested || connection.stage != ConnectionStage::Registered {
            let subscription = &mut self.records[index];
            (subscription.stage, subscription.held_back) = (Stage::Idle, false);
            return false;
        }
        let conn = ConnKey { home, slot, generation: connection.generation };
        let (number, quirks) = (connection.next_request_number(), connection.quirks);
        let is_charged = M::counts_against_push_window(&self.records[index].client);
        let must_repeat = M::record_push(self, cx, index, quirks);
        let subscription = &mut self.records[index];
        subscription.number = number as u32;
        subscription.stage = Stage::InFlight;
        subscription.must_push = must_repeat;
        subscription.held_back = false;
        subscription.flags &= !WRITTEN;
        let topic = &self.topics[subscription.topic];
        subscription.advance_to(topic.revision);
        let paced_bytes = topic.paced_bytes as usize;
        if paced_bytes > 0 && is_charged {
            self.charge_window(cx, index, paced_bytes, turn.run_time_ms);
        }
        M::delivery_counters(&mut cx.env.counters).sent += 1;
        self.trace_event(cx, index, TraceEvent::Sent, turn.now.unix_ms);
        let body = response::naming::apply_quirks(M::encode(self, cx, index, number), quirks);
        turn.effects.push(Effect::Push { conn, body });
        let timeout = u64::from(M::ack_timeout_ms(&cx.env.settings));
        self.arm_timer(cx, index, turn.run_time_ms + timeout);
        true
    }

    fn charge_window(&mut self, cx: &mut Context, index: u32, bytes: usize, now_ms: u64) {
        let limits = cx.env.settings.push_window;
        let topic = self.records[index].topic;
        let is_full = self.window.charge_push(index, topic, bytes, now_ms, &limits);
        M::delivery_counters(&mut cx.env.counters).window_stalls += u64::from(is_full);
        self.expire_charges(cx, now_ms);
    }

    /// Frees the push window capacity of overdue pushes. Called on every subscription timer.
    pub(crate) fn expire_charges(&mut self, cx: &mut Context, now_ms: u64) {
        let limits = cx.env.settings.push_window;
        if let Some((due_ms, index)) = self.window.expire_charges(now_ms, &limits) {
            cx.env.wheel.insert(due_ms, M::subscription_timer(index));
        }
    }

    /// Frees a delivered push's window capacity. `late_ms` is its latency, used if it was overdue.
    pub(crate) fn confirm_in_window(
        &mut self,
        cx: &mut Context,
        index: u32,
        late_ms: u64,
        now_ms: u64,
    ) {
        if self.is_paced(index) {
            let limits = cx.env.settings.push_window;
            self.window.confirm_push(index, late_ms, now_ms, &limits);
        }
    }

    pub(crate) fn resume_after_congestion(&mut self, cx: &mut Context, slot: u32, now_ms: u64) {
        let Some(connection) = cx.conns.at(slot) else { return };
        let mut index = M::subscription_list(connection).first;
        let congested_ms = (now_ms as u32).wrapping_sub(connection.congested_since);
        while index != END {
            self.on_output_written(cx, index, now_ms);
            if !M::PAYLOAD_IN_PUSH {
                self.confirm_in_window(cx, index, congested_ms.into(), now_ms);
            }
            if self.needs_push(index) {
                self.queue_push_check(index);
            }
            index = self.records[index].next;
        }
    }

    /// First phase of a push round: large topics, then individually queued subscriptions.
    /// `others_wait` is true if fuzzy watches need a share of the budget.
    pub(crate) fn push_paced_and_queued(
        &mut self,
        cx: &mut Context,
        budget: usize,
        others_wait: bool,
        turn: &mut Turn<'_>,
    ) -> PushBudget {
        self.copied_bytes = 0;
        self.window.update_capacity(&cx.env.settings.push_window);
        let has_paced = self.window.has_sendable_push();
        let paced = if has_paced { self.push_paced(cx, budget.div_ceil(2), turn) } else { 0 };
        self.push_unpaced(cx, budget - paced, others_wait, turn)
    }

    /// Last phase of a push round: serves the small topics round-robin. Returns the unused budget.
    pub(crate) fn push_small_topics(
        &mut self,
        cx: &mut Context,
        budget: PushBudget,
        turn: &mut Turn<'_>,
    ) -> usize {
        let PushBudget { mut left, mut visits } = budget;
        while left > 0
            && visits > 0
            && let Some(topic) = self.fan_out_queue.pop_front()
        {
            if self.push_to_next_subscribers(cx, topic, &mut left, &mut visits, turn) {
                self.queue_topic(topic);
            }
        }
        left
    }
}

/// Adds `index` to a list of withheld subscriptions; compacts the list if it far exceeds `records`.
pub(crate) fn add_withheld(
    list: &mut Vec<u32>,
    index: u32,
    records: usize,
    is_withheld: impl Fn(&u32) -> bool,
) {
    list.push(index);
    if list.len() > WITHHELD_LIST_MIN.max(WITHHELD_LIST_FACTOR_MAX * records) {
        list.retain(is_withheld);
        list.sort_unstable();
        list.dedup();
    }
}

/// Withheld subscriptions are compacted when their list exceeds this multiple of all subscriptions.
const WITHHELD_LIST_FACTOR_MAX: usize = 2;
/// A list of withheld (unauthorized) subscriptions is never compacted up to this length.
pub(crate) const WITHHELD_LIST_MIN: usize = 64;

#[cfg(test)]
mod tests;
