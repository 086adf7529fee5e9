//! Slows down accepts while a core is overloaded, so that established clients are served first.
//!
//! SDKs reconnect when a keepalive takes 3 s, so delaying them would enlarge a reconnect storm. New
//! connections wait in the listen backlog instead, where they cost the core nothing.

use super::Counters;
use super::limits::OVERLOADED_ACCEPT_INTERVAL_MS;

#[derive(Debug, Default)]
pub(super) struct AcceptPacer {
    pub is_overloaded: bool,
    /// For each source of connections, so that a storm on one port does not starve another.
    next_batch_ms: Vec<u64>,
}

impl AcceptPacer {
    /// Whether a batch of accepts may start now.
    pub fn admit(&mut self, source: usize, now_ms: u64, counters: &mut Counters) -> bool {
        if source >= self.next_batch_ms.len() {
            self.next_batch_ms.resize(source + 1, 0);
        }
        if self.is_overloaded && now_ms < self.next_batch_ms[source] {
            counters.accepts_postponed += 1;
            return false;
        }
        self.next_batch_ms[source] = now_ms + OVERLOADED_ACCEPT_INTERVAL_MS;
        true
    }
}
