//! What this core's clients have recently done, so that a rollout can tell a stop from a crash.

use crate::config::change::observation::{Signal, SignalKind};
use crate::config::change::selection::ClientId;
use crate::limits::{SIGNAL_MS, SIGNALS_PER_CORE_MAX};
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(crate) struct Signals {
    /// Oldest first.
    recent: VecDeque<Signal>,
    /// The number of signals that the limit has removed before they expired.
    pub(crate) evicted: u64,
}

impl Signals {
    pub(crate) fn record(&mut self, kind: SignalKind, client: ClientId, unix_ms: u64) {
        // An application with many services sends a request for each.
        if self.recent.back().is_some_and(|last| last.kind == kind && last.client == client) {
            self.recent.pop_back();
        }
        if self.recent.len() >= SIGNALS_PER_CORE_MAX {
            let oldest = self.recent.pop_front();
            self.evicted += u64::from(oldest.is_some_and(|it| unix_ms < it.unix_ms + SIGNAL_MS));
        }
        self.recent.push_back(Signal { kind, client, unix_ms });
    }

    /// The signals that have not expired at `unix_ms`.
    pub(crate) fn list(&self, unix_ms: u64) -> Vec<Signal> {
        self.recent
            .iter()
            .rev()
            .take_while(|it| unix_ms < it.unix_ms + SIGNAL_MS)
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_merged_limited_and_expire() {
        let mut signals = Signals::default();
        for number in 0..2 * (SIGNALS_PER_CORE_MAX + 1) {
            let client = ClientId { address: (number / 2).to_string(), source: None };
            signals.record(SignalKind::Deregistered, client, 0);
        }

        assert_eq!((signals.list(0).len(), signals.evicted), (SIGNALS_PER_CORE_MAX, 1));
        assert_eq!(signals.list(SIGNAL_MS), []);
    }
}
