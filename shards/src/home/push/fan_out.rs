//! Fan-out of changes: when each subscriber is pushed to, and how many in one turn.
//!
//! The first change is sent at once. Until its push is acknowledged, later changes are held back,
//! but not longer than the coalescing timeout, and then the latest state is sent. Nothing is sent
//! to congested connections. When one can be written to again, a comparison of revisions shows
//! whether it missed something. Large topics are also paced by the
//! [window](crate::home::push::window).

use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::conns::connection::Stage as ConnectionStage;
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::module::PushModule;
use crate::home::push::subscription::{FanOut, QUEUED, Stage, UNVERIFIED, WRITTEN};
use crate::home::push::trace::TraceEvent;
use crate::home::push::window::Paced;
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
        self.measure::<M>(topic);
        let subscriptions = M::subscriptions_mut(self);
        let record = &mut subscriptions.topics[topic];
        if matches!(record.fan, FanOut::Running | FanOut::Again) {
            record.fan = FanOut::Again;
            return;
        }
        record.fan = FanOut::Running;
        record.cursor = record.subscribers.len() as u32;
        subscriptions.queue_topic(topic);
    }

    /// Decides whether the window paces a topic's latest state.
    pub(crate) fn measure<M: PushModule>(&mut self, topic: u32) {
        let bytes = M::payload_bytes(self, topic);
        let paced = if bytes > self.settings.push_window.large_bytes { bytes } else { 0 };
        M::subscriptions_mut(self).topics[topic].paced_bytes = paced.try_into().unwrap_or(u32::MAX);
    }

    /// Sends at most `budget` pushes, of which large topics get half at most. Returns how many were
    /// sent.
    pub(crate) fn push_some<M: PushModule>(&mut self, budget: usize, turn: &mut Turn<'_>) -> usize {
        self.copied_bytes = 0;
        let has_paced = M::subscriptions(self).window.has_work();
        let paced = if has_paced { self.push_paced::<M>(budget.div_ceil(2), turn) } else { 0 };
        paced + self.push_unpaced::<M>(budget - paced, turn)
    }

    /// Sends pushes of large topics while the window is open.
    fn push_paced<M: PushModule>(&mut self, budget: usize, turn: &mut Turn<'_>) -> usize {
        let (mut left, mut visits) = (budget, VISITS_PER_TURN_MAX);
        M::subscriptions_mut(self).window.begin_drain();
        while left > 0
            && visits > 0
            && M::subscriptions(self).window.is_open(&self.settings.push_window)
            && let Some(paced) = M::subscriptions_mut(self).window.dequeue()
        {
            visits -= 1;
            match paced {
                Paced::Topic(topic) => {
                    if self.fan_slice::<M>(topic, &mut left, &mut visits, turn) {
                        M::subscriptions_mut(self).queue_topic(topic);
                    }
                }
                Paced::Subscription(index) => {
                    left -= usize::from(self.offer_queued::<M>(index, turn));
                }
            }
        }
        budget - left
    }

    /// Sends pushes of small topics: single subscriptions first (at most half of the budget while
    /// topics wait), then a slice of each topic in turn.
    fn push_unpaced<M: PushModule>(&mut self, budget: usize, turn: &mut Turn<'_>) -> usize {
        let mut left = budget;
        let mut visits = VISITS_PER_TURN_MAX;
        let others = !M::subscriptions(self).fanning.is_empty() || M::patterns(self).has_work();
        let mut single = if others { budget.div_ceil(2) } else { budget };
        while single > 0
            && visits > 0
            && let Some(index) = M::subscriptions_mut(self).ready.pop_front()
        {
            visits -= 1;
            let subscriptions = M::subscriptions_mut(self);
            if subscriptions.records.get(index).is_some() && subscriptions.is_paced(index) {
                subscriptions.defer(index);
            } else if self.offer_queued::<M>(index, turn) {
                single -= 1;
                left -= 1;
                self.pause_after_copies(&mut visits);
            }
        }
        self.fuzzy_some::<M>(&mut left, turn);
        while left > 0
            && visits > 0
            && let Some(topic) = M::subscriptions_mut(self).fanning.pop_front()
        {
            if self.fan_slice::<M>(topic, &mut left, &mut visits, turn) {
                M::subscriptions_mut(self).queue_topic(topic);
            }
        }
        budget - left
    }

    /// [`Self::offer`] for a number taken from a queue, whose subscription may be gone.
    fn offer_queued<M: PushModule>(&mut self, index: u32, turn: &mut Turn<'_>) -> bool {
        let Some(subscription) = M::subscriptions_mut(self).records.get_mut(index) else {
            return false;
        };
        subscription.flags &= !QUEUED;
        self.offer::<M>(index, turn)
    }

    /// Upper estimate of the pushes that wait to be sent. Stops counting above `enough`.
    pub(crate) fn pushes_waiting(&self, enough: usize) -> usize {
        let services = self.waiting_of::<Services>(enough);
        if services > enough { services } else { services + self.waiting_of::<Configs>(enough) }
    }

    fn waiting_of<M: PushModule>(&self, enough: usize) -> usize {
        let subscriptions = M::subscriptions(self);
        let mut waiting = subscriptions.ready.len() + subscriptions.window.queued();
        for topic in subscriptions.fanning.iter().chain(subscriptions.window.topics()) {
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
        let limits = self.settings.push_window;
        loop {
            let subscriptions = M::subscriptions_mut(self);
            let Some(topic) = subscriptions.topics.get_mut(index) else { return false };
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
            let is_stalled = topic.paced_bytes > 0 && !subscriptions.window.is_open(&limits);
            if is_stalled || slice == 0 || *left == 0 || *visits == 0 {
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
        if M::subscriptions(self).records[index].stage == Stage::InFlight {
            // A second large push would only queue behind the first. The ack or its timeout offers
            // the latest state again.
            let is_large = M::IS_IN_PUSH && M::subscriptions(self).is_paced(index);
            if is_large || M::waits_for_acks(&self.settings) {
                M::deliveries(&mut self.counters).coalesced += 1;
                if !is_large {
                    self.hold::<M>(index, turn.lived_ms);
                }
                return false;
            }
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
            && subscription.flags & UNVERIFIED == 0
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
        let is_charged = M::is_charged(&M::subscriptions(self).records[index].client);
        let must_repeat = M::before_push(self, index, quirks);
        let subscriptions = M::subscriptions_mut(self);
        let subscription = &mut subscriptions.records[index];
        subscription.number = number as u32;
        subscription.stage = Stage::InFlight;
        subscription.owed = must_repeat;
        subscription.held = false;
        subscription.flags &= !WRITTEN;
        let topic = &subscriptions.topics[subscription.topic];
        subscription.advance_to(topic.revision);
        let paced_bytes = topic.paced_bytes as usize;
        if paced_bytes > 0 && is_charged {
            self.charge::<M>(index, paced_bytes, turn.lived_ms);
        }
        M::deliveries(&mut self.counters).sent += 1;
        self.note::<M>(index, TraceEvent::Sent, turn.now.unix_ms);
        let body = response::naming::adapt(M::message(self, index, number), quirks);
        turn.effects.push(Effect::Push { conn, body });
        let timeout = u64::from(M::ack_timeout_ms(&self.settings));
        self.arm_subscription::<M>(index, turn.lived_ms + timeout);
        true
    }

    /// Charges a push to the window.
    fn charge<M: PushModule>(&mut self, index: u32, bytes: usize, now_ms: u64) {
        let limits = self.settings.push_window;
        let is_full = M::subscriptions_mut(self).window.charge(index, bytes, now_ms, &limits);
        M::deliveries(&mut self.counters).window_stalls += u64::from(is_full);
        self.expire_charges::<M>(now_ms);
    }

    /// Releases expired charges. Any timer entry of a subscription calls this, so the window needs
    /// no kind of timer of its own.
    pub(crate) fn expire_charges<M: PushModule>(&mut self, now_ms: u64) {
        let limits = self.settings.push_window;
        if let Some((due_ms, index)) = M::subscriptions_mut(self).window.expire(now_ms, &limits) {
            self.wheel.insert(due_ms, M::subscription_timer(index));
        }
    }

    /// The client of a subscription has its payload; after `late_ms` if its charge has expired.
    pub(crate) fn confirm<M: PushModule>(&mut self, index: u32, late_ms: u64, now_ms: u64) {
        if M::subscriptions(self).is_paced(index) {
            let limits = self.settings.push_window;
            M::subscriptions_mut(self).window.confirm(index, late_ms, now_ms, &limits);
        }
    }

    /// A connection is no longer congested: its output was written. Queues everything it missed.
    pub(crate) fn resume(&mut self, slot: u32, now_ms: u64) {
        self.resume_subscriptions::<Services>(slot, now_ms);
        self.resume_subscriptions::<Configs>(slot, now_ms);
        self.resume_fuzzy::<Services>(slot);
        self.resume_fuzzy::<Configs>(slot);
    }

    fn resume_subscriptions<M: PushModule>(&mut self, slot: u32, now_ms: u64) {
        let Some(connection) = self.table.at(slot) else { return };
        let mut index = M::list(connection).first;
        let congested_ms = (now_ms as u32).wrapping_sub(connection.congested_since);
        while index != END {
            self.written::<M>(index, now_ms);
            if !M::IS_IN_PUSH {
                self.confirm::<M>(index, congested_ms.into(), now_ms);
            }
            if self.is_behind::<M>(index) {
                M::subscriptions_mut(self).look_at(index);
            }
            index = M::subscriptions(self).records[index].next;
        }
    }
}

#[cfg(test)]
mod tests;
