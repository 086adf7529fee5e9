//! What becomes of a push: acknowledged, refused, or unanswered. Only the id of an ack and
//! `resultCode == 200` matter (`grpc-protocol.md` 15).

use crate::home::HomeState;
use crate::home::conns::connection::Stage as ConnectionStage;
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::id;
use crate::home::push::id::Target;
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOut, Stage, WRITTEN};
use crate::home::push::trace::{Note, TraceEvent};
use crate::home::turn::{Phase, Turn};
use crate::key::ConnKey;
use crate::message::effect::CloseReason;
use crate::settings::PlantedBug;
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick};

impl HomeState {
    /// Handles any response on the stream. It proves that the client is alive. If it belongs to no
    /// unacknowledged push it has no other effect.
    pub(crate) fn acknowledged(
        &mut self,
        conn: ConnKey,
        request_id: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        if connection.stage != ConnectionStage::Registered {
            return;
        }
        let (number, target) = id::parse(request_id);
        match target {
            Target::Connection => {
                if !self.connection_acknowledged(conn, number, accepted, turn) {
                    // Request numbers are unique on a connection, so at most one of the modules
                    // knows this one.
                    self.fuzzy_acknowledged::<Services>(conn, number, accepted, turn);
                    self.fuzzy_acknowledged::<Configs>(conn, number, accepted, turn);
                }
            }
            Target::Listener(index) => {
                self.push_acknowledged::<Configs>(conn, index, number, accepted, turn);
            }
            Target::Subscription(index) => {
                self.push_acknowledged::<Services>(conn, index, number, accepted, turn);
            }
        }
        if let Some(connection) = self.table.get_mut(conn) {
            connection.active(turn.lived_ms);
        }
    }

    fn push_acknowledged<M: PushModule>(
        &mut self,
        conn: ConnKey,
        index: u32,
        number: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        let Some(subscription) = M::subscriptions(self).records.get(index) else { return };
        if subscription.conn != conn.slot
            || subscription.stage != Stage::InFlight
            || subscription.number != number as u32
            || self.phase == Phase::Stopping
        {
            return;
        }
        if M::IS_IN_PUSH {
            self.confirm::<M>(index, u64::MAX, turn.lived_ms);
        }
        if !accepted {
            return self.failed::<M>(index, TraceEvent::Refused, turn);
        }
        M::deliveries(&mut self.counters).acknowledged += 1;
        M::subscriptions_mut(self).records[index].stage = Stage::Idle;
        M::acknowledged(self, index, turn.lived_ms);
        let subscription = &mut M::subscriptions_mut(self).records[index];
        let held = std::mem::replace(&mut subscription.held, false);
        self.note::<M>(index, TraceEvent::Acknowledged, turn.now.unix_ms);
        if held && self.settings.has_bug(PlantedBug::AckForgetsHeld) {
            return;
        }
        // With a push delay no state is held back for an ack; a newer one is sent when its own
        // delay ends.
        if M::subscriptions(self).topic_of(index).fan == FanOut::Delayed {
            return;
        }
        if M::subscriptions(self).is_paced(index) {
            if self.is_behind::<M>(index) {
                M::subscriptions_mut(self).look_at(index);
            }
        } else if M::waits_for_acks(&self.settings) {
            self.offer::<M>(index, turn);
        }
    }

    /// The output of a congested connection was written: restarts the timeout of a push in flight.
    /// This happens once per push, so that repeated congestion cannot postpone a retry for ever.
    pub(crate) fn written<M: PushModule>(&mut self, index: u32, now_ms: u64) {
        let (ack_ms, held_ms) = (M::ack_timeout_ms(&self.settings), self.settings.push_coalesce_ms);
        let subscription = &mut M::subscriptions_mut(self).records[index];
        if subscription.stage == Stage::InFlight && subscription.flags & WRITTEN == 0 {
            subscription.flags |= WRITTEN;
            let timeout_ms = if subscription.held { held_ms } else { ack_ms };
            self.arm_subscription::<M>(index, now_ms + u64::from(timeout_ms));
        }
    }

    /// Extends the ack timeout of a large push while other clients are slow too: it is probably
    /// still in a socket buffer, and a retry would add to the overload.
    fn ack_grace_ms<M: PushModule>(&self, index: u32, now_ms: u64) -> u64 {
        let subscriptions = M::subscriptions(self);
        let is_large = M::IS_IN_PUSH && subscriptions.is_paced(index);
        if is_large { 4 * subscriptions.window.latency_ms(now_ms) } else { 0 }
    }

    /// Whether the push in flight may still wait in the output of a congested connection.
    fn is_unwritten<M: PushModule>(&self, index: u32) -> bool {
        let subscription = &M::subscriptions(self).records[index];
        subscription.flags & WRITTEN == 0
            && self.table.at(subscription.conn).is_some_and(|connection| connection.congested)
    }

    /// A push got a negative ack, or none in time: schedules a retry with the latest state.
    fn failed<M: PushModule>(&mut self, index: u32, how: TraceEvent, turn: &mut Turn<'_>) {
        M::deliveries(&mut self.counters).failed += 1;
        self.note::<M>(index, how, turn.now.unix_ms);
        M::subscriptions_mut(self).records[index].owed = true;
        if let Some(retry_ms) = M::retry_ms(self, index) {
            return self.delay::<M>(index, retry_ms, turn.lived_ms);
        }
        let slot = M::subscriptions(self).records[index].conn;
        if let Some(conn) = self.table.key_at(slot) {
            self.close(conn, CloseReason::TooSlow, turn);
        }
    }

    /// Schedules a push for later.
    pub(crate) fn delay<M: PushModule>(&mut self, index: u32, delay_ms: u32, now_ms: u64) {
        let subscription = &mut M::subscriptions_mut(self).records[index];
        subscription.stage = Stage::Delayed;
        subscription.held = false;
        self.arm_subscription::<M>(index, now_ms + u64::from(delay_ms));
    }

    /// Sets the timeout of a subscription's stage.
    pub(crate) fn arm_subscription<M: PushModule>(&mut self, index: u32, deadline: u64) {
        let subscription = &mut M::subscriptions_mut(self).records[index];
        subscription.deadline = deadline as u32;
        let timer = subscription.timer;
        if !self.wheel.covers(timer, deadline) {
            let tick = self.wheel.insert(deadline, M::subscription_timer(index));
            M::subscriptions_mut(self).records[index].timer = tick;
        }
    }

    /// A timer entry of a subscription expired.
    pub(crate) fn subscription_due<M: PushModule>(
        &mut self,
        index: u32,
        tick: Tick,
        turn: &mut Turn<'_>,
    ) {
        let (now_ms, phase) = (turn.lived_ms, self.phase);
        self.expire_charges::<M>(now_ms);
        let Some(subscription) = M::subscriptions_mut(self).records.get_mut(index) else { return };
        if subscription.timer != tick {
            return;
        }
        subscription.timer = NO_TICK;
        let waits = matches!(subscription.stage, Stage::InFlight | Stage::Delayed);
        if !waits || phase == Phase::Stopping {
            return;
        }
        let deadline = expand_deadline(subscription.deadline, now_ms);
        if deadline > now_ms {
            return self.arm_subscription::<M>(index, deadline);
        }
        let (stage, held) = (subscription.stage, subscription.held);
        let overdue_ms = deadline + self.ack_grace_ms::<M>(index, now_ms);
        match stage {
            // `written` starts the timeout again.
            Stage::InFlight if self.is_unwritten::<M>(index) => {}
            Stage::InFlight if held => self.patience_over::<M>(index, now_ms),
            Stage::InFlight if overdue_ms > now_ms => {
                let tick = self.wheel.insert(overdue_ms, M::subscription_timer(index));
                M::subscriptions_mut(self).records[index].timer = tick;
            }
            Stage::InFlight => self.failed::<M>(index, TraceEvent::Unanswered, turn),
            _ => {
                M::subscriptions_mut(self).records[index].stage = Stage::Idle;
                M::subscriptions_mut(self).look_at(index);
            }
        }
    }

    /// A newer state was held back for long enough: it is sent, and the earlier push's ack is no
    /// longer awaited.
    fn patience_over<M: PushModule>(&mut self, index: u32, now_ms: u64) {
        let behind = self.is_behind::<M>(index);
        let subscription = &mut M::subscriptions_mut(self).records[index];
        subscription.held = false;
        if behind {
            subscription.stage = Stage::Idle;
            M::subscriptions_mut(self).look_at(index);
        } else {
            let patience = u64::from(M::ack_timeout_ms(&self.settings));
            self.arm_subscription::<M>(index, now_ms + patience);
        }
    }

    /// Records in the trace what happened to a subscription's last push or answer.
    pub(crate) fn note<M: PushModule>(&mut self, index: u32, happened: TraceEvent, unix_ms: u64) {
        let subscriptions = M::subscriptions(self);
        let subscription = &subscriptions.records[index];
        let Some(connection) = self.table.at(subscription.conn) else { return };
        let revision = if M::HAS_REVISIONS { subscription.revision } else { 0 };
        let (slot, number, conn_id_ms) = (subscription.conn, subscription.number, connection.id_ms);
        let topic = subscriptions.topics[subscription.topic].hash;
        let note = Note { happened, revision, unix_ms, conn_id_ms, slot, number };
        self.trace.note(topic, note);
    }
}
