//! The push window: paces the fan-out of large payloads by the rate at which clients receive them.
//!
//! Without the window, one change would put subscribers × size bytes into socket buffers, where
//! they become stale and delay every client's requests. A push is charged to the window until its
//! client confirms the payload, or until the charge expires, so that clients that do not read delay
//! the others only briefly. Changes are coalesced while subscribers wait for the window.
//!
//! The cores share one window, as they share the network. Whatever the others have in flight, a
//! core may have two pushes. So a core that waits is woken by a confirmation or an expiry of its
//! own, and a topic whose clients do not read leaves room for another.
//!
//! The expiry follows the latency of confirmations, like TCP's retransmission timeout. A fixed one
//! would be a minimum rate, which overruns a slower link that all clients share.

use crate::limits::PushWindowLimits;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Cap on a latency sample, in multiples of the minimum expiry. It bounds how long slow clients can
/// delay the others.
const LATENCY_FACTOR_MAX: u64 = 10;

/// The latency estimate is forgotten after this many milliseconds without a confirmation.
const LATENCY_TTL_MS: u64 = 30_000;

/// A push that waits for window capacity. Its topic or subscription index may safely be stale.
#[derive(Debug, Clone, Copy)]
pub enum PacedPush {
    Topic(u32),
    Subscription(u32),
}

#[derive(Debug)]
struct UnconfirmedPush {
    subscription: u32,
    topic: u32,
    bytes: usize,
    charged_ms: u64,
}

#[derive(Debug, Default)]
pub struct PushWindow {
    /// Unconfirmed pushes that count against the window, oldest first, which is roughly the order
    /// in which they are confirmed.
    charges: VecDeque<UnconfirmedPush>,
    /// The sum of the charges of all cores.
    node_bytes: Arc<AtomicUsize>,
    /// Bytes counted against the window in the current event loop iteration.
    drain_bytes: usize,
    is_full: bool,
    /// Moving average of the time from a push to its confirmation, and when it was last updated.
    latency_ms: u64,
    sampled_ms: u64,
    /// Deadline of the timer that expires the oldest unconfirmed push.
    timer_ms: u64,
    topics: VecDeque<u32>,
    subscriptions: VecDeque<u32>,
    prefers_topic: bool,
}

impl PushWindow {
    pub fn new(node_bytes: &Arc<AtomicUsize>) -> Self {
        Self { node_bytes: Arc::clone(node_bytes), ..Self::default() }
    }

    /// Drops the waiting pushes, and releases all charges.
    pub fn clear(&mut self) {
        self.node_bytes.fetch_sub(self.charges.iter().map(|it| it.bytes).sum(), Relaxed);
        *self = Self::new(&self.node_bytes);
    }

    /// Takes account of what all cores have charged and released.
    pub fn update_capacity(&mut self, limits: &PushWindowLimits) {
        let counted_bytes = match self.charges.len() {
            0 => 0,
            1 => self.charges[0].bytes,
            _ => self.node_bytes.load(Relaxed),
        };
        self.is_full = counted_bytes >= limits.in_flight_bytes;
    }

    pub fn enqueue(&mut self, paced: PacedPush) {
        match paced {
            PacedPush::Topic(topic) => self.topics.push_back(topic),
            PacedPush::Subscription(index) => self.subscriptions.push_back(index),
        }
    }

    /// Pops the next item, alternating between topics and subscriptions so that neither starves.
    pub fn dequeue(&mut self) -> Option<PacedPush> {
        self.prefers_topic = !self.prefers_topic;
        if self.subscriptions.is_empty() || (self.prefers_topic && !self.topics.is_empty()) {
            self.yield_slowest_topic();
            return self.topics.pop_front().map(PacedPush::Topic);
        }
        self.subscriptions.pop_front().map(PacedPush::Subscription)
    }

    /// Lets the next topic overtake the one with the oldest unconfirmed push. Otherwise clients
    /// that do not read would take over all the capacity that the others release.
    fn yield_slowest_topic(&mut self) {
        if self.charges.front().is_some_and(|oldest| self.topics.front() == Some(&oldest.topic)) {
            self.topics.rotate_left(1);
        }
    }

    pub fn queued_topics(&self) -> impl Iterator<Item = &u32> {
        self.topics.iter()
    }

    pub fn queue_len(&self) -> usize {
        self.topics.len() + self.subscriptions.len()
    }

    pub fn has_sendable_push(&self) -> bool {
        !self.is_full && self.queue_len() > 0
    }

    pub fn reset_iteration_budget(&mut self) {
        self.drain_bytes = 0;
    }

    /// Whether another push of any size may be sent in this event loop iteration.
    pub fn can_send_push(&self, limits: &PushWindowLimits) -> bool {
        !self.is_full && self.drain_bytes < limits.drain_bytes
    }

    /// Counts a push against the window. Returns true if the window is now full.
    pub fn charge_push(
        &mut self,
        subscription: u32,
        topic: u32,
        bytes: usize,
        now_ms: u64,
        limits: &PushWindowLimits,
    ) -> bool {
        self.charges.push_back(UnconfirmedPush { subscription, topic, bytes, charged_ms: now_ms });
        self.node_bytes.fetch_add(bytes, Relaxed);
        self.drain_bytes += bytes;
        self.update_capacity(limits);
        self.is_full
    }

    /// Marks a push as acknowledged and samples its latency, or `late_ms` if it had expired.
    pub fn confirm_push(
        &mut self,
        subscription: u32,
        late_ms: u64,
        now_ms: u64,
        limits: &PushWindowLimits,
    ) {
        let mut sample_ms = late_ms;
        if let Some(position) = self.find_charge(subscription) {
            sample_ms = now_ms.saturating_sub(self.charges[position].charged_ms);
            self.release_charge(position, limits);
        }
        let sample_ms = sample_ms.min(LATENCY_FACTOR_MAX * u64::from(limits.expiry_ms));
        self.latency_ms = (7 * self.ack_latency_ms(now_ms) + sample_ms) / 8;
        self.sampled_ms = now_ms;
    }

    /// Releases the charge of a subscription whose client does not need the payload.
    pub fn cancel_charge(&mut self, subscription: u32, limits: &PushWindowLimits) {
        if let Some(position) = self.find_charge(subscription) {
            self.release_charge(position, limits);
        }
    }

    pub fn has_unconfirmed(&self) -> bool {
        !self.charges.is_empty()
    }

    /// The current estimate of the time that clients take to confirm a large payload.
    pub fn ack_latency_ms(&self, now_ms: u64) -> u64 {
        if now_ms < self.sampled_ms + LATENCY_TTL_MS { self.latency_ms } else { 0 }
    }

    /// Releases the charges that have expired. Returns the time and the subscription of the next
    /// expiry if it needs a new timer entry.
    pub fn expire_charges(&mut self, now_ms: u64, limits: &PushWindowLimits) -> Option<(u64, u32)> {
        loop {
            let oldest = self.charges.front()?;
            let expiry_ms = u64::from(limits.expiry_ms).max(2 * self.ack_latency_ms(now_ms));
            let expires_ms = oldest.charged_ms + expiry_ms;
            if expires_ms <= now_ms {
                self.yield_slowest_topic();
                self.release_charge(0, limits);
            } else if (now_ms + 1..=expires_ms).contains(&self.timer_ms) {
                return None;
            } else {
                self.timer_ms = expires_ms;
                return Some((expires_ms, oldest.subscription));
            }
        }
    }

    fn find_charge(&self, subscription: u32) -> Option<usize> {
        self.charges.iter().position(|charge| charge.subscription == subscription)
    }

    fn release_charge(&mut self, position: usize, limits: &PushWindowLimits) {
        let bytes = self.charges.remove(position).map_or(0, |charge| charge.bytes);
        self.node_bytes.fetch_sub(bytes, Relaxed);
        self.update_capacity(limits);
    }
}

#[cfg(test)]
mod tests;
