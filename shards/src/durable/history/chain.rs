//! The history rows of one config.

use super::RowKind;
use super::row_list::RowList;
use super::shares::{Holding, Order};
use crate::key::ConfigKey;
use std::cmp::Reverse;

/// A row's number and kind, packed into 64 bits.
#[derive(Debug, Clone, Copy)]
pub(super) struct ChainRow(u64);

impl ChainRow {
    const KIND_BITS: u32 = 3;

    pub fn new(number: u64, kind: RowKind) -> Self {
        Self(number << Self::KIND_BITS | kind as u64)
    }

    pub fn number(self) -> u64 {
        self.0 >> Self::KIND_BITS
    }

    pub fn kind(self) -> RowKind {
        use RowKind::{AttributeEdit, Creation, Deletion, Gray, Repeat, Version};

        let kinds = [Version, Deletion, AttributeEdit, Repeat, Creation, Gray];
        kinds[(self.0 % (1 << Self::KIND_BITS)) as usize]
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
    pub fn holding(&self, config: u32, order: Order) -> Option<Holding> {
        Some(Holding {
            has_repeats: self.repeats > 0,
            is_last_content: order >= Order::LastContents && self.has_only_last_content(order),
            bytes: self.bytes,
            oldest: Reverse(self.rows.front()?.number()),
            rows: self.rows.len() as u32,
            config,
        })
    }

    /// Whether no row can go without the config's last different content. For a config that has had
    /// only one content, its creation takes that place.
    fn has_only_last_content(&self, order: Order) -> bool {
        let kind = |at| self.rows.get(at).map(|row| row.kind());

        matches!(
            [0, 1, 2].map(kind),
            [Some(RowKind::Version | RowKind::Deletion | RowKind::Creation), None, _]
                | [Some(RowKind::Deletion), Some(RowKind::Creation), None]
        ) || is_deletion_after_an_edit(self.rows.iter().map(|row| row.kind()), order)
    }

    /// If the oldest row is the last content, returns the position of the oldest row of a gray
    /// release below `end`.
    fn gray_row_after_last_content(&self, end: usize, order: Order) -> Option<usize> {
        let mut kinds = self.rows.iter().map(|row| row.kind());
        let oldest = kinds.next()?;
        let is_content = oldest.replaces_content() || oldest == RowKind::Creation;
        let formal = self.rows.iter().map(|row| row.kind()).filter(|kind| *kind != RowKind::Gray);
        if !is_content
            || kinds.any(RowKind::replaces_content) && !is_deletion_after_an_edit(formal, order)
        {
            return None;
        }

        self.rows.iter().take(end).position(|row| row.kind() == RowKind::Gray)
    }

    /// Returns the position, below `end`, of the row that is worth the least.
    pub fn first_to_evict(&self, end: usize, order: Order) -> usize {
        let find = |kind, count: u32| {
            let mut rows =
                self.rows.iter().enumerate().take(if count > 0 { end } else { 0 }).skip(1);
            rows.find(|(_, row)| row.kind() == kind).map(|(at, _)| at)
        };

        find(RowKind::Repeat, self.repeats)
            .or_else(|| find(RowKind::AttributeEdit, self.attribute_edits))
            .or_else(|| match order {
                Order::OldestFirst | Order::Largest => None,
                Order::LastContents | Order::RecentVersions => {
                    self.gray_row_after_last_content(end, order)
                }
            })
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
            RowKind::Version | RowKind::Deletion | RowKind::Creation | RowKind::Gray => None,
        }
    }
}

/// Whether the rows are one earlier content, the deletion of the next, and perhaps a new creation.
/// That may restore the deleted content, which the index cannot tell. So the earlier one stays too.
fn is_deletion_after_an_edit(kinds: impl Iterator<Item = RowKind>, order: Order) -> bool {
    use RowKind::{Creation, Deletion, Version};

    let mut kinds = kinds.fuse();
    match [(); 5].map(|()| kinds.next()) {
        [Some(Version), Some(Deletion), Some(Creation), None, _]
        | [Some(Deletion), Some(Creation), Some(Deletion), Some(Creation), None] => true,
        [Some(Version), Some(Deletion), None, ..] => order >= Order::RecentVersions,
        _ => false,
    }
}
