//! What the limits have deleted before the age limit. Each node counts this from its own start; it
//! is not replicated, and never affects how a command applies.

use super::RowKind;
use crate::key::ConfigKey;
use std::collections::VecDeque;

const RECENT_CONFIGS_MAX: usize = 3;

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
}
