//! The configs that have just lost a listener which may still run with older content.
//!
//! No node sees a process between two of its connections. Until it has had time to listen again,
//! the remaining listeners do not prove that all processes have started since a change.

use crate::key::ConfigName;
use nacre_types::absence::RECONNECT_MS;
use std::sync::atomic::{AtomicU64, Ordering};

/// Configs are hashed to these slots. A collision only delays a confirmation.
const SLOTS: usize = 1 << 14;

/// For each slot, the Unix time by which its departed listeners have returned or are gone.
#[derive(Debug)]
pub struct ListenerDepartures(Box<[AtomicU64]>);

impl Default for ListenerDepartures {
    fn default() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl ListenerDepartures {
    fn slot(&self, name: ConfigName<'_>) -> &AtomicU64 {
        let hash = name.hash();
        &self.0[(hash ^ hash >> 32) as usize % SLOTS]
    }

    pub(crate) fn record(&self, name: ConfigName<'_>, unix_ms: u64) {
        let slot = self.slot(name);
        let until_ms = unix_ms + RECONNECT_MS;

        // In a mass disconnect, most listeners of a config then only read the shared slot.
        if slot.load(Ordering::Relaxed) != until_ms {
            slot.store(until_ms, Ordering::Relaxed);
        }
    }

    /// For how much longer a departed listener of the config may return; 0 if none is expected.
    pub fn remaining_ms(&self, name: ConfigName<'_>, unix_ms: u64) -> u64 {
        let remaining_ms = self.slot(name).load(Ordering::Relaxed).saturating_sub(unix_ms);

        // The clock may have been set back.
        remaining_ms.min(RECONNECT_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_departure_concerns_only_its_config_and_expires() {
        let name = |data_id| ConfigName { namespace: "n", group: "g", data_id };
        let departures = ListenerDepartures::default();
        departures.record(name("a"), 1_000);

        assert_eq!(departures.remaining_ms(name("a"), 1_001), RECONNECT_MS - 1);
        assert_eq!(departures.remaining_ms(name("a"), 1_000 + RECONNECT_MS), 0);
        assert_eq!(departures.remaining_ms(name("b"), 1_001), 0);
    }
}
