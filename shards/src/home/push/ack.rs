//! The outcomes of a push: acknowledged, rejected, or timed out. Only the id of an ack and
//! `resultCode == 200` matter (`grpc-protocol.md` 15).

use crate::home::conns::MustClose;
use crate::home::conns::connection::Connection;
use crate::home::context::Context;
use crate::home::push::Subscriptions;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOutState, Stage, WRITTEN};
use crate::home::push::trace::{EventData, TraceEvent};
use crate::home::turn::{Phase, Turn};
use crate::key::ConnKey;
use crate::limits::UNNUMBERED_ACK_SEARCH_MAX;
use crate::message::effect::CloseReason;
use crate::problems::Kind;
use crate::settings::PlantedBug;
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick};

impl<M: PushModule> Subscriptions<M> {
    pub(crate) fn on_push_ack(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        index: u32,
        number: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let Some(subscription) = self.records.get(index) else { return Ok(()) };
        if subscription.conn != conn.slot
            || subscription.stage != Stage::InFlight
            || subscription.number != number as u32
            || cx.env.phase == Phase::Stopping
        {
            return Ok(());
        }
        if M::PAYLOAD_IN_PUSH {
            self.confirm_in_window(cx, index, u64::MAX, turn.run_time_ms);
        }
        if !accepted {
            return self.on_push_failed(cx, index, TraceEvent::Rejected, turn);
        }
        M::delivery_counters(&mut cx.env.counters).acknowledged += 1;
        self.records[index].stage = Stage::Idle;
        M::on_acknowledged(self, cx, index, turn.run_time_ms);
        if M::ignores_changes(&self.records[index]) {
            self.record_problem(cx, index, Kind::NotFetched, turn);
        }
        let subscription = &mut self.records[index];
        let was_held_back = std::mem::replace(&mut subscription.held_back, false);
        self.trace_event(cx, index, TraceEvent::Acknowledged, turn.now.unix_ms);
        if was_held_back && cx.env.settings.has_bug(PlantedBug::AckDropsDeferredPush) {
            return Ok(());
        }
        // With a push delay, the end of the delay triggers the next push, not the ack.
        if self.topic_of(index).fan == FanOutState::Delayed {
            return Ok(());
        }
        if self.is_paced(index) {
            if self.needs_push(index) {
                self.queue_push_check(index);
            }
        } else if M::waits_for_acks(&cx.env.settings) {
            self.try_push(cx, index, turn);
        }
        Ok(())
    }

    /// The request number and the subscription's index of the oldest push that awaits its ack.
    pub(crate) fn oldest_in_flight(&self, connection: &Connection) -> Option<(u64, u32)> {
        let list = M::subscription_list(connection);
        if list.count > UNNUMBERED_ACK_SEARCH_MAX {
            return None;
        }

        let record = |index: u32| Some((index, self.records.get(index)?));
        let first = record(list.first);
        let all = std::iter::successors(first, |(_, subscription)| record(subscription.next));
        let open = all.filter(|(_, subscription)| subscription.stage == Stage::InFlight);

        let latest = connection.requests_sent as u32;
        let (index, oldest) = open.max_by_key(|(_, it)| latest.wrapping_sub(it.number))?;
        Some((oldest.number.into(), index))
    }

    /// Restarts the ack timeout once a congested connection's output has been written. Only once
    /// per push, so that repeated congestion cannot postpone a retry forever.
    pub(crate) fn on_output_written(&mut self, cx: &mut Context, index: u32, now_ms: u64) {
        let (ack_ms, coalesce_ms) =
            (M::ack_timeout_ms(&cx.env.settings), cx.env.settings.push_coalesce_ms);
        let subscription = &mut self.records[index];
        if subscription.stage == Stage::InFlight && subscription.flags & WRITTEN == 0 {
            subscription.flags |= WRITTEN;
            let timeout_ms = if subscription.held_back { coalesce_ms } else { ack_ms };
            self.arm_timer(cx, index, now_ms + u64::from(timeout_ms));
        }
    }

    /// Returns the extra time to wait for the ack of a large push while clients are slow. The push
    /// is probably still in a socket buffer, and a retry would add to the overload.
    fn ack_grace_ms(&self, index: u32, now_ms: u64) -> u64 {
        let is_large = M::PAYLOAD_IN_PUSH && self.is_paced(index);
        if is_large { 4 * self.window.ack_latency_ms(now_ms) } else { 0 }
    }

    fn is_push_still_buffered(&self, cx: &Context, index: u32) -> bool {
        let subscription = &self.records[index];
        subscription.flags & WRITTEN == 0
            && cx.conns.at(subscription.conn).is_some_and(|connection| connection.congested)
    }

    /// Schedules a retry with the latest state after a negative ack or an ack timeout.
    fn on_push_failed(
        &mut self,
        cx: &mut Context,
        index: u32,
        event: TraceEvent,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        M::delivery_counters(&mut cx.env.counters).failed += 1;
        self.trace_event(cx, index, event, turn.now.unix_ms);
        self.record_problem(cx, index, Kind::Unacknowledged, turn);
        self.records[index].must_push = true;
        if let Some(retry_ms) = M::backoff_ms(self, cx, index) {
            self.delay_push(cx, index, retry_ms, turn.run_time_ms);
            return Ok(());
        }
        let slot = self.records[index].conn;
        if let Some(conn) = cx.conns.table().key_at_slot(slot) {
            return Err(MustClose(conn, CloseReason::TooSlow));
        }
        Ok(())
    }

    fn record_problem(&self, cx: &Context, index: u32, kind: Kind, turn: &Turn<'_>) {
        let resource = M::resource(&self.topic_of(index).key);
        cx.record_problem(self.records[index].conn, kind, resource, turn.now.unix_ms);
    }

    pub(crate) fn delay_push(&mut self, cx: &mut Context, index: u32, delay_ms: u32, now_ms: u64) {
        let subscription = &mut self.records[index];
        subscription.stage = Stage::Delayed;
        subscription.held_back = false;
        self.arm_timer(cx, index, now_ms + u64::from(delay_ms));
    }

    pub(crate) fn arm_timer(&mut self, cx: &mut Context, index: u32, deadline: u64) {
        let subscription = &mut self.records[index];
        subscription.deadline = deadline as u32;
        let timer = subscription.timer;
        if !cx.env.wheel.entry_fires_by(timer, deadline) {
            let tick = cx.env.wheel.insert(deadline, M::subscription_timer(index));
            self.records[index].timer = tick;
        }
    }

    /// Handles a subscription's timer: an ack timeout, a coalescing timeout or the end of a delay.
    pub(crate) fn on_subscription_timer(
        &mut self,
        cx: &mut Context,
        index: u32,
        tick: Tick,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let (now_ms, phase) = (turn.run_time_ms, cx.env.phase);
        self.expire_charges(cx, now_ms);
        let Some(subscription) = self.records.get_mut(index) else { return Ok(()) };
        if subscription.timer != tick {
            return Ok(());
        }
        subscription.timer = NO_TICK;
        let waits = matches!(subscription.stage, Stage::InFlight | Stage::Delayed);
        if !waits || phase == Phase::Stopping {
            return Ok(());
        }
        let deadline = expand_deadline(subscription.deadline, now_ms);
        if deadline > now_ms {
            self.arm_timer(cx, index, deadline);
            return Ok(());
        }
        let (stage, was_held_back) = (subscription.stage, subscription.held_back);
        let overdue_ms = deadline + self.ack_grace_ms(index, now_ms);
        match stage {
            // The push may still be buffered; `on_output_written` will restart the timeout.
            Stage::InFlight if self.is_push_still_buffered(cx, index) => {}
            Stage::InFlight if was_held_back => self.on_coalescing_timeout(cx, index, now_ms),
            Stage::InFlight if overdue_ms > now_ms => {
                let tick = cx.env.wheel.insert(overdue_ms, M::subscription_timer(index));
                self.records[index].timer = tick;
            }
            Stage::InFlight => self.on_push_failed(cx, index, TraceEvent::TimedOut, turn)?,
            _ => {
                self.records[index].stage = Stage::Idle;
                self.queue_push_check(index);
            }
        }
        Ok(())
    }

    /// Stops waiting for the previous push's ack, and sends the newer state that was held back.
    fn on_coalescing_timeout(&mut self, cx: &mut Context, index: u32, now_ms: u64) {
        let behind = self.needs_push(index);
        let subscription = &mut self.records[index];
        subscription.held_back = false;
        if behind {
            subscription.stage = Stage::Idle;
            self.queue_push_check(index);
        } else {
            let timeout_ms = u64::from(M::ack_timeout_ms(&cx.env.settings));
            self.arm_timer(cx, index, now_ms + timeout_ms);
        }
    }

    pub(crate) fn trace_event(
        &mut self,
        cx: &mut Context,
        index: u32,
        event: TraceEvent,
        unix_ms: u64,
    ) {
        let subscription = &self.records[index];
        let Some(connection) = cx.conns.at(subscription.conn) else { return };
        let revision = if M::HAS_REVISIONS { subscription.revision } else { 0 };
        let (slot, number, conn_id_ms) = (subscription.conn, subscription.number, connection.id_ms);
        let topic = self.topics[subscription.topic].hash;
        let data = EventData { kind: event, revision, unix_ms, conn_id_ms, slot, number };
        cx.trace.record(topic, data);
    }
}
