//! Bounds the CPU time and memory that the timeline takes, and shares them among clients.

use crate::limits::{
    HISTORY_BURST_MAX, HISTORY_PENDING_MAX, HISTORY_PER_MS, HISTORY_REPEATS_MAX, HISTORY_WINDOW_MS,
};

/// A key that takes over a counter restarts it, so a collision never drops a change.
const COUNTERS: usize = 8_192;

#[derive(Debug, Default)]
pub struct Limiter {
    /// The recorded changes, less what the sustained rate has allowed since.
    debt: u64,
    repaid_ms: u64,
    window: u64,
    /// A part of each key, and its changes in this window.
    counters: Vec<(u32, u8)>,
}

impl Limiter {
    pub fn advance(&mut self, now_ms: u64) {
        let elapsed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.repaid_ms, now_ms));
        self.debt = self.debt.saturating_sub(elapsed_ms * HISTORY_PER_MS);

        let window = now_ms / HISTORY_WINDOW_MS;
        if std::mem::replace(&mut self.window, window) != window {
            self.counters.clear();
        }
    }

    /// Counts a change, and returns the key's changes in this window.
    pub fn count(&mut self, key: u64) -> u8 {
        self.counters.resize(COUNTERS, (0, 0));
        let (tag, count) = &mut self.counters[key as usize % COUNTERS];
        let own_tag = (key >> 32) as u32;

        *count = if *tag == own_tag { count.saturating_add(1) } else { 1 };
        *tag = own_tag;
        *count
    }

    /// Whether a change may be recorded. The second half of the capacity is only for changes
    /// whose `keys`, such as the service and the host, have had few.
    pub fn admit(&mut self, pending: usize, keys: impl FnOnce() -> [u64; 2]) -> bool {
        if self.debt >= HISTORY_BURST_MAX || pending >= HISTORY_PENDING_MAX {
            return false;
        }

        let is_idle = self.debt < HISTORY_BURST_MAX / 2 && pending < HISTORY_PENDING_MAX / 2;
        let is_admitted =
            is_idle || keys().into_iter().all(|it| self.count(it) <= HISTORY_REPEATS_MAX);
        self.debt += u64::from(is_admitted);
        is_admitted
    }
}
