//! Capacity accounting for one channel between two cores. The receiver's queue holds the messages.

use std::sync::atomic::{AtomicU32, Ordering};

/// A sender's count of sent messages. It wraps around, like the receiver's atomic count.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct SendWindow {
    sent: u32,
    /// A cached copy of the receiver's count, because reading the atomic costs a cache miss.
    received: u32,
}

impl SendWindow {
    /// The number of messages that the receiver has not consumed yet.
    pub fn queued_count(&mut self, received: &AtomicU32) -> usize {
        self.received = received.load(Ordering::Acquire);
        self.sent.wrapping_sub(self.received) as usize
    }

    /// Reserves capacity for one message. Returns false if `capacity` messages are already queued.
    pub fn reserve(&mut self, capacity: usize, received: &AtomicU32) -> bool {
        let fits = (self.sent.wrapping_sub(self.received) as usize) < capacity
            || self.queued_count(received) < capacity;
        self.sent = self.sent.wrapping_add(u32::from(fits));
        fits
    }
}

/// Counts a consumed message. Only the receiver writes the count.
pub(super) fn count_received(received: &AtomicU32) {
    received.store(received.load(Ordering::Relaxed).wrapping_add(1), Ordering::Release);
}
