//! Fan-out of changes: when each subscriber is pushed to, and how many in one turn.
//!
//! The first change is sent at once. Until its push is acknowledged, later changes are held back,
//! but not longer than the coalescing timeout, and then the latest state is sent. Nothing is sent
//! to congested connections. When one can be written to again, a comparison of revisions shows
//! whether it missed something.

use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::conns::connection::Stage as ConnectionStage;
use crate::home::push::fuzzy::{Configs, Services};
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOut, Stage};
use crate::home::push::trace::TraceEvent;
use crate::home::turn::Turn;
use crate::key::ConnKey;
use crate::limits::{FAN_SLICE, VISITS_PER_TURN_MAX};
use crate::message::effect::Effect;
use crate::response;
use crate::settings::PlantedBug;

impl HomeState {
    /// Starts a round in which all subscribers of a topic are told its latest state. If one is in
    /// progress, another follows.
    pub(crate) fn start_fan<M: PushModule>(&mut self, topic: u32) {
        let subscriptions = M::subscriptions_mut(self);
        let record = &mut subscriptions.topics[topic];
        if matches!(record.fan, FanOut::Running | FanOut::Again) {
            record.fan = FanOut::Again;
            return;
        }
        record.fan = FanOut::Running;
        record.cursor = record.subscribers.len() as u32;
        subscriptions.fanning.push_back(topic);
    }

    /// Sends at most `budget` pushes: single subscriptions first (at most half of the budget while
    /// topics wait), then a slice of each topic in turn. Returns how many were sent.
    pub(crate) fn push_some<M: PushModule>(&mut self, budget: usize, turn: &mut Turn<'_>) -> usize {
        let mut left = budget;
        self.copied_bytes = 0;
        let mut visits = VISITS_PER_TURN_MAX;
        let others = !M::subscriptions(self).fanning.is_empty() || M::patterns(self).has_work();
        let mut single = if others { budget.div_ceil(2) } else { budget };
        while single > 0
            && visits > 0
            && let Some(index) = M::subscriptions_mut(self).ready.pop_front()
        {
            visits -= 1;
            if let Some(subscription) = M::subscriptions_mut(self).records.get_mut(index) {
                subscription.queued = false;
                if self.offer::<M>(index, turn) {
                    single -= 1;
                    left -= 1;
                    self.pause_after_copies(&mut visits);
                }
            }
        }
        self.fuzzy_some::<M>(&mut left, turn);
        while left > 0
            && visits > 0
            && let Some(topic) = M::subscriptions_mut(self).fanning.pop_front()
        {
            if self.fan_slice::<M>(topic, &mut left, &mut visits, turn) {
                M::subscriptions_mut(self).fanning.push_back(topic);
            }
        }
        budget - left
    }

    /// Upper estimate of the pushes that wait to be sent. Stops counting above `enough`.
    pub(crate) fn pushes_waiting(&self, enough: usize) -> usize {
        let services = self.waiting_of::<Services>(enough);
        if services > enough { services } else { services + self.waiting_of::<Configs>(enough) }
    }

    fn waiting_of<M: PushModule>(&self, enough: usize) -> usize {
        let subscriptions = M::subscriptions(self);
        let mut waiting = subscriptions.ready.len();
        for topic in &subscriptions.fanning {
            if waiting > enough {
                break;
            }
            let Some(topic) = subscriptions.topics.get(*topic) else { continue };
            let is_repeated = topic.fan == FanOut::Again;
            waiting += topic.cursor as usize + usize::from(is_repeated) * topic.subscribers.len();
        }
        waiting
    }

    /// Pushes the state to the next subscribers of a topic. Returns true if there are more. While
    /// other topics wait, at most half of the remaining budget is used, so that topics with few
    /// subscribers do not wait for one with many.
    ///
    /// The cursor moves down. A subscriber that leaves is replaced by the last one of the list,
    /// which was already looked at or moves to an index still to come. So none is missed, and some
    /// are looked at twice. New subscribers are appended; they were just answered with the latest
    /// state.
    fn fan_slice<M: PushModule>(
        &mut self,
        index: u32,
        left: &mut usize,
        visits: &mut usize,
        turn: &mut Turn<'_>,
    ) -> bool {
        let others = !M::subscriptions(self).fanning.is_empty();
        let mut slice = if others { FAN_SLICE.min(left.div_ceil(2)) } else { FAN_SLICE };
        loop {
            let Some(topic) = M::subscriptions_mut(self).topics.get_mut(index) else {
                return false;
            };
            if !matches!(topic.fan, FanOut::Running | FanOut::Again) {
                return false;
            }
            topic.cursor = topic.cursor.min(topic.subscribers.len() as u32);
            if topic.cursor == 0 {
                if topic.fan == FanOut::Running {
                    topic.fan = FanOut::Idle;
                    return false;
                }
                topic.fan = FanOut::Running;
                topic.cursor = topic.subscribers.len() as u32;
            }
            if slice == 0 || *left == 0 || *visits == 0 {
                return true;
            }
            topic.cursor -= 1;
            let subscriber = topic.subscribers[topic.cursor as usize];
            slice -= 1;
            *visits = visits.saturating_sub(1);
            if self.offer::<M>(subscriber, turn) {
                *left -= 1;
                self.pause_after_copies(visits);
            }
        }
    }

    /// Ends the turn's pushes if many were copies, so that these are sent before more are built.
    fn pause_after_copies(&self, visits: &mut usize) {
        if self.copied_bytes > crate::limits::FILTERED_BYTES_MAX {
            *visits = 0;
        }
    }

    /// Pushes the latest state to a subscription if this is necessary and possible now. Returns
    /// true if it was pushed.
    pub(crate) fn offer<M: PushModule>(&mut self, index: u32, turn: &mut Turn<'_>) -> bool {
        if !self.is_behind::<M>(index) {
            return false;
        }
        let waits = M::waits_for_acks(&self.settings);
        if waits && M::subscriptions(self).records[index].stage == Stage::InFlight {
            M::deliveries(&mut self.counters).coalesced += 1;
            self.hold::<M>(index, turn.lived_ms);
            return false;
        }
        self.push::<M>(index, turn)
    }

    /// Holds the latest state back until the push in flight is acknowledged, but not for long.
    fn hold<M: PushModule>(&mut self, index: u32, now_ms: u64) {
        let latest = M::subscriptions(self).topic_of(index).revision;
        let covers = self.settings.has_bug(PlantedBug::PushInFlightCovers);
        let subscription = &mut M::subscriptions_mut(self).records[index];
        if covers {
            subscription.revision = latest;
        } else if !std::mem::replace(&mut subscription.held, true) {
            let deadline = now_ms + u64::from(self.settings.push_coalesce_ms);
            self.arm_subscription::<M>(index, deadline);
        }
    }

    /// Whether the client lacks the latest state, or must get a push of it whose time has come.
    pub(crate) fn is_behind<M: PushModule>(&self, index: u32) -> bool {
        let subscriptions = M::subscriptions(self);
        let subscription = &subscriptions.records[index];
        let is_owed = subscription.owed && subscription.stage != Stage::Delayed;
        !matches!(subscription.stage, Stage::Asked | Stage::Withheld)
            && (is_owed
                || subscription.revision < subscriptions.topics[subscription.topic].revision)
    }

    /// Pushes the latest state, unless the connection is congested or the user lacks the
    /// permission.
    fn push<M: PushModule>(&mut self, index: u32, turn: &mut Turn<'_>) -> bool {
        if !self.may_be_pushed::<M>(index) {
            return false;
        }
        let slot = M::subscriptions(self).records[index].conn;
        let home = self.home;
        let connection = self.table.at_mut(slot).expect("subscriptions go with it");
        if connection.congested || connection.stage != ConnectionStage::Registered {
            let subscription = &mut M::subscriptions_mut(self).records[index];
            (subscription.stage, subscription.held) = (Stage::Idle, false);
            return false;
        }
        let conn = ConnKey { home, slot, generation: connection.generation };
        let (number, quirks) = (connection.next_request(), connection.quirks);
        let must_repeat = M::before_push(self, index, quirks);
        let subscriptions = M::subscriptions_mut(self);
        let subscription = &mut subscriptions.records[index];
        subscription.number = number as u32;
        subscription.stage = Stage::InFlight;
        subscription.owed = must_repeat;
        subscription.held = false;
        subscription.revision = subscriptions.topics[subscription.topic].revision;
        M::deliveries(&mut self.counters).sent += 1;
        self.note::<M>(index, TraceEvent::Sent, turn.now.unix_ms);
        let body = response::naming::adapt(M::message(self, index, number), quirks);
        turn.effects.push(Effect::Push { conn, body });
        let timeout = u64::from(M::ack_timeout_ms(&self.settings));
        self.arm_subscription::<M>(index, turn.lived_ms + timeout);
        true
    }

    /// A connection is no longer congested: queues everything it missed.
    pub(crate) fn resume(&mut self, slot: u32) {
        self.resume_subscriptions::<Services>(slot);
        self.resume_subscriptions::<Configs>(slot);
        self.resume_fuzzy::<Services>(slot);
        self.resume_fuzzy::<Configs>(slot);
    }

    fn resume_subscriptions<M: PushModule>(&mut self, slot: u32) {
        let Some(connection) = self.table.at(slot) else { return };
        let mut index = M::list(connection).first;
        while index != END {
            if self.is_behind::<M>(index) {
                M::subscriptions_mut(self).look_at(index);
            }
            index = M::subscriptions(self).records[index].next;
        }
    }
}

#[cfg(test)]
mod tests;
