//! What the limits have deleted before the age limit. Each node counts this from its own start; it
//! is not replicated, and never affects how a command applies.

use super::RowKind;
use crate::key::ConfigKey;
use std::collections::{BTreeMap, VecDeque};

const RECENT_CONFIGS_MAX: usize = 3;

/// Beyond this many namespaces, a lost deletion counts for all of them.
const NAMESPACES_MAX: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryLimit {
    /// The number of rows of one config.
    Entries,
    /// The size of all rows.
    Bytes,
    /// The memory of the index.
    Memory,
}

impl HistoryLimit {
    pub const ALL: [Self; 3] = [Self::Entries, Self::Bytes, Self::Memory];
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LossCounts {
    /// Rows whose write had changed something.
    pub changes: u64,
    pub repeats: u64,
}

#[derive(Debug, Default)]
pub struct Losses {
    counts: [LossCounts; HistoryLimit::ALL.len()],
    recent_configs: VecDeque<ConfigKey>,
    /// For each namespace, the time of the newest deletion whose row is gone.
    deletions_ms: BTreeMap<Box<str>, u64>,
    other_deletions_ms: Option<u64>,
}

impl Losses {
    /// The numbers of deleted rows, in the order of [`HistoryLimit::ALL`].
    pub fn counts(&self) -> [LossCounts; HistoryLimit::ALL.len()] {
        self.counts
    }

    /// The last few configs that have lost a change, latest first.
    pub fn recent_configs(&self) -> impl Iterator<Item = &ConfigKey> {
        self.recent_configs.iter()
    }

    /// Returns the time up to which deleted configs of the namespace may have left no row.
    pub fn deletions_until_ms(&self, namespace: &str) -> Option<u64> {
        self.deletions_ms.get(namespace).copied().max(self.other_deletions_ms)
    }

    pub(super) fn record(&mut self, limit: HistoryLimit, key: &ConfigKey, kind: RowKind) {
        let counts = &mut self.counts[limit as usize];
        if kind == RowKind::Repeat {
            counts.repeats += 1;
            return;
        }

        counts.changes += 1;
        self.recent_configs.retain(|other| other != key);
        self.recent_configs.push_front(key.clone());
        self.recent_configs.truncate(RECENT_CONFIGS_MAX);
    }

    pub(super) fn record_deletion(&mut self, namespace: &str, at_ms: u64) {
        if let Some(newest_ms) = self.deletions_ms.get_mut(namespace) {
            *newest_ms = at_ms.max(*newest_ms);
        } else if self.deletions_ms.len() < NAMESPACES_MAX {
            self.deletions_ms.insert(namespace.into(), at_ms);
        } else {
            self.other_deletions_ms = self.other_deletions_ms.max(Some(at_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_deletions_of_too_many_namespaces_count_for_all() {
        let mut losses = Losses::default();
        for number in 0..NAMESPACES_MAX {
            losses.record_deletion(&number.to_string(), 5);
        }
        assert_eq!(losses.deletions_until_ms("0"), Some(5));
        assert_eq!(losses.deletions_until_ms("other"), None);

        losses.record_deletion("one-more", 7);
        assert_eq!(losses.deletions_ms.len(), NAMESPACES_MAX);
        assert_eq!(losses.deletions_until_ms("one-more"), Some(7));
    }
}
