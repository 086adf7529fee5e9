//! The history rows of one config.

use super::RowKind;
use super::row_list::RowList;
use super::shares::Holding;
use crate::key::ConfigKey;
use std::cmp::Reverse;

/// A row's number and kind, packed into 64 bits.
#[derive(Debug, Clone, Copy)]
pub(super) struct ChainRow(u64);

impl ChainRow {
    const KIND_BITS: u32 = 2;

    pub fn new(number: u64, kind: RowKind) -> Self {
        Self(number << Self::KIND_BITS | kind as u64)
    }

    pub fn number(self) -> u64 {
        self.0 >> Self::KIND_BITS
    }

    pub fn kind(self) -> RowKind {
        let kinds = [RowKind::Version, RowKind::Deletion, RowKind::AttributeEdit, RowKind::Repeat];
        kinds[self.0 as usize % kinds.len()]
    }
}

#[derive(Debug)]
pub(super) struct RowChain {
    pub key: ConfigKey,
    /// Oldest first.
    pub rows: RowList<ChainRow>,
    pub bytes: u64,
    /// The numbers of such rows after the oldest one.
    repeats: u32,
    attribute_edits: u32,
}

impl RowChain {
    pub fn new(key: ConfigKey) -> Self {
        Self { key, rows: RowList::Empty, bytes: 0, repeats: 0, attribute_edits: 0 }
    }

    /// `config` is the index of this chain. Returns `None` if it has no rows.
    pub fn holding(&self, config: u32) -> Option<Holding> {
        Some(Holding {
            has_repeats: self.repeats > 0,
            bytes: self.bytes,
            oldest: Reverse(self.rows.front()?.number()),
            rows: self.rows.len() as u32,
            config,
        })
    }

    /// Returns the position, below `end`, of the row that is worth the least.
    pub fn first_to_evict(&self, end: usize) -> usize {
        let find = |kind, count: u32| {
            let mut rows =
                self.rows.iter().enumerate().take(if count > 0 { end } else { 0 }).skip(1);
            rows.find(|(_, row)| row.kind() == kind).map(|(at, _)| at)
        };

        find(RowKind::Repeat, self.repeats)
            .or_else(|| find(RowKind::AttributeEdit, self.attribute_edits))
            .unwrap_or(0)
    }

    pub fn push(&mut self, row: ChainRow, bytes: u32) {
        if !self.rows.is_empty()
            && let Some(count) = self.count_mut(row.kind())
        {
            *count += 1;
        }

        self.rows.push_back(row);
        self.bytes += u64::from(bytes);
    }

    /// Removes the row at position `at`, which has the size `bytes`.
    pub fn remove(&mut self, at: usize, bytes: u32) {
        // When the oldest row is removed, the next one becomes the oldest and no longer counts.
        let uncounted = self.rows.get(at.max(1)).map(|row| row.kind());
        if let Some(count) = uncounted.and_then(|kind| self.count_mut(kind)) {
            *count -= 1;
        }

        self.rows.remove(at);
        self.bytes -= u64::from(bytes);
    }

    fn count_mut(&mut self, kind: RowKind) -> Option<&mut u32> {
        match kind {
            RowKind::Repeat => Some(&mut self.repeats),
            RowKind::AttributeEdit => Some(&mut self.attribute_edits),
            RowKind::Version | RowKind::Deletion => None,
        }
    }
}
