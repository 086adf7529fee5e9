//! Slows down accepts while a core is overloaded, so that established clients are served first.
//!
//! SDKs reconnect when a keepalive takes 3 s, so delaying them would enlarge a reconnect storm. New
//! connections wait in the listen backlog instead, where they cost the core nothing.

use super::Counters;
use super::limits::OVERLOADED_ACCEPT_INTERVAL_MS;

/// How fast a core accepts connections. A batch that has started is always completed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum AcceptRate {
    #[default]
    Full,
    /// Accept one batch per [`OVERLOADED_ACCEPT_INTERVAL_MS`]. For an overload that may last.
    Paced,
    /// Accept nothing. For an overload that ends by itself if no new connections arrive.
    Paused,
}

#[derive(Debug, Default)]
pub(super) struct AcceptPacer {
    pub rate: AcceptRate,
    /// The earliest time of each listener's next batch, so that one port cannot starve another.
    next_batch_ms: Vec<u64>,
}

impl AcceptPacer {
    pub fn admit_batch(&mut self, source: usize, now_ms: u64, counters: &mut Counters) -> bool {
        if source >= self.next_batch_ms.len() {
            self.next_batch_ms.resize(source + 1, 0);
        }
        let is_due = match self.rate {
            AcceptRate::Full => true,
            AcceptRate::Paced => now_ms >= self.next_batch_ms[source],
            AcceptRate::Paused => false,
        };
        if !is_due {
            counters.accepts_postponed += 1;
            return false;
        }
        self.next_batch_ms[source] = now_ms + OVERLOADED_ACCEPT_INTERVAL_MS;
        true
    }
}
