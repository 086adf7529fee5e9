//! Which history rows the limits delete.
//!
//! A config loses its repeats first, then its attribute edits, then its oldest rows. So every
//! content since its oldest row stays in the history. That row is deleted only as the oldest,
//! because it shows how far back the history reaches.
//!
//! The row with a config's last different content outlasts all other
//! rows of its namespace, including those of its own gray releases. At the size limit, however, a
//! version of the last day outlasts every older row of its namespace.

use super::horizon::{ALL_NAMESPACES, Marker};
use super::losses::HistoryLimit;
use super::shares::{Holding, Order};
use super::trim::HistoryTrim;
use super::{History, RowKind, RowSize, SWEEP_ROWS_MAX};
use crate::config::rules::Limits;
use crate::durable::Record;
use crate::durable::replay::encoding;
use crate::key::ConfigKey;
use std::collections::{BTreeMap, BinaryHeap};

/// A version is recent for this long after it was replaced.
const RECENT_MS: u64 = 24 * 3_600_000;

/// A config with more rows loses its recent ones too, or a job could displace all older history.
const RECENT_ROWS_MAX: usize = 10;

#[derive(Debug, Clone, Copy)]
pub struct NewRow<'a> {
    pub key: &'a ConfigKey,
    pub number: u64,
    pub at_ms: u64,
    pub size: RowSize,
    pub kind: RowKind,
}

impl History {
    /// Adds the newest row, and deletes others to meet the limits. The new row always stays, so
    /// the history can exceed its size limit by one row.
    pub fn append(&mut self, row: NewRow<'_>, limits: &Limits, records: &mut Vec<Record>) {
        let entries_max = limits.history_entries_max.max(1) as usize;
        let (bytes_max, is_fair) = encoding::decode_size_limit(limits);
        if is_fair || self.order != Order::OldestFirst {
            return self.append_fairly(row, entries_max, bytes_max, records);
        }

        let config = self.add_row(row);
        while self.chains[config].rows.len() > entries_max {
            self.evict_oldest(config, HistoryLimit::Entries, records);
        }
        while self.bytes > bytes_max && self.len() > 1 {
            self.horizon.truncated_ms = Some(self.items[0].at_ms);
            self.evict_oldest(self.items[0].config, HistoryLimit::Bytes, records);
        }
    }

    /// Returns limits under which a write leaves the size of the history to the next trim.
    pub(in crate::durable) fn without_size_limit(&self, limits: Limits) -> Limits {
        let history_bytes_max = match encoding::decode_size_limit(&limits) {
            (_, true) => encoding::FAIR_SIZE_LIMIT_MAX,
            // No trim follows this order.
            (bytes_max, false) if self.order == Order::OldestFirst => bytes_max,
            (_, false) => u64::MAX,
        };
        Limits { history_bytes_max, ..limits }
    }

    fn append_fairly(
        &mut self,
        row: NewRow<'_>,
        entries_max: usize,
        bytes_max: u64,
        records: &mut Vec<Record>,
    ) {
        // The previous row may have exceeded the limit, and is no longer protected.
        self.evict_oversized(bytes_max, records);
        self.evict_largest(bytes_max, None, records);

        let config = self.add_row(row);
        while self.chains[config].rows.len() > entries_max {
            let chain = &self.chains[config];
            let at = chain.first_to_evict(chain.rows.len() - 1, self.order);
            self.evict(config, at, HistoryLimit::Entries, records);
        }

        if self.oversized_row(bytes_max).is_none() {
            self.evict_largest(bytes_max, Some(row.number), records);
        }
    }

    /// The config and number of the newest row, if that exceeds the size limit by itself. As the
    /// youngest last content, it would otherwise displace its whole namespace, and still not fit.
    fn oversized_row(&self, bytes_max: u64) -> Option<(u32, u64)> {
        let newest = self.items.back().filter(|_| self.order >= Order::LastContents)?;
        (u64::from(newest.size?.bytes()) > bytes_max).then_some((newest.config, newest.number))
    }

    fn evict_oversized(&mut self, bytes_max: u64, records: &mut Vec<Record>) {
        let Some((config, number)) = self.oversized_row(bytes_max) else { return };

        while self.items.back().is_some_and(|newest| newest.number == number) {
            self.evict_from(config, HistoryLimit::Bytes, records);
        }
    }

    /// Evicts down to `bytes_max`. Stops at the row `protected`, rather than take from the others.
    fn evict_largest(&mut self, bytes_max: u64, protected: Option<u64>, records: &mut Vec<Record>) {
        while self.bytes > bytes_max
            && let Some((config, at)) = self.next_for_size()
        {
            if Some(self.chains[config].rows[at].number()) == protected {
                return;
            }
            self.evict(config, at, HistoryLimit::Bytes, records);
        }
    }

    /// The config and the position of the row that the size limit deletes next.
    fn next_for_size(&self) -> Option<(u32, usize)> {
        let Holding { config, .. } = self.shares.largest()?;
        let chain = &self.chains[config];
        let at = chain.first_to_evict(chain.rows.len(), self.order);

        // The newest row stands in for the clock, which differs between the members.
        let recent_ms = self.items.back()?.at_ms.saturating_sub(RECENT_MS);
        let is_spared = self.order >= Order::RecentVersions
            && chain.rows.len() <= RECENT_ROWS_MAX
            && chain.rows[at].kind().replaces_content()
            && self.time_ms(chain.rows[at]) >= recent_ms;
        if is_spared {
            let number = self.shares.oldest_row(chain.key.name().namespace)?;
            let oldest = &self.items[self.position(number)];
            if oldest.at_ms < recent_ms {
                return Some((oldest.config, 0));
            }
        }
        Some((config, at))
    }

    /// Returns the command's limits if the history exceeds its size or its memory limit.
    pub fn needed_trim(&self, bytes_max: u64, memory_bytes_max: u64) -> Option<HistoryTrim> {
        let row_bytes = self.memory_bytes() / self.len().max(1) as u64;
        let excess_bytes = self.memory_bytes().saturating_sub(memory_bytes_max);
        let excess_rows = excess_bytes.div_ceil(row_bytes.max(1));
        let rows_max = match excess_rows {
            0 => u64::MAX,
            excess => (self.len() as u64).saturating_sub(excess),
        };

        let is_needed = self.exceeds_size(bytes_max) || self.len() as u64 > rows_max;
        is_needed.then_some(HistoryTrim { bytes_max, rows_max, truncated_until_ms: 0 })
    }

    /// Returns a trim that only stores `truncated_until_ms`, unless that is stored already.
    pub fn needed_marker(&self, expired_before_ms: u64) -> Option<HistoryTrim> {
        let truncated_until_ms = self.truncated_until_ms(expired_before_ms)?;
        let is_stored = self.horizon.lost_deletion_ms(ALL_NAMESPACES) >= Some(truncated_until_ms);
        let trim = HistoryTrim { bytes_max: u64::MAX, rows_max: u64::MAX, truncated_until_ms };
        (!is_stored && truncated_until_ms > 0).then_some(trim)
    }

    /// If the oldest rows were deleted before their age limit, returns the time from which the
    /// history is whole.
    pub(super) fn truncated_until_ms(&self, expired_before_ms: u64) -> Option<u64> {
        let truncated_ms = self.horizon.truncated_ms.filter(|ms| *ms >= expired_before_ms)?;
        Some(self.oldest_ms().unwrap_or(truncated_ms))
    }

    /// Like a write, this tolerates the excess of the newest row.
    fn exceeds_size(&self, bytes_max: u64) -> bool {
        let newest = self.items.back().and_then(|item| item.size);
        self.bytes - newest.map_or(0, |size| size.bytes().into()) > bytes_max
    }

    /// Deletes at most [`SWEEP_ROWS_MAX`] rows that exceed the limits.
    pub fn trim(&mut self, trim: HistoryTrim, records: &mut Vec<Record>) {
        if trim.truncated_until_ms > 0 {
            self.horizon.mark_all(trim.truncated_until_ms, records);
        }

        let floor = self.len().saturating_sub(SWEEP_ROWS_MAX);
        while self.len() > floor
            && self.exceeds_size(trim.bytes_max)
            && let Some((config, at)) = self.next_for_size()
        {
            self.evict(config, at, HistoryLimit::Bytes, records);
        }

        let floor = floor.max(usize::try_from(trim.rows_max).unwrap_or(usize::MAX));
        while self.len() > floor
            && let Some(Holding { config, has_repeats: true, .. }) = self.shares.largest()
        {
            self.evict_from(config, HistoryLimit::Memory, records);
        }
        if self.len() > floor {
            self.evict_longest(floor, records);
        }
        self.ledger.flush();
    }

    /// Evicts down to `rows_max` from the namespace with the most rows, and there from the configs
    /// with the most. The size of a row does not matter, because its content is not in memory.
    fn evict_longest(&mut self, rows_max: usize, records: &mut Vec<Record>) {
        let rank = |it: Holding| (it.rank_by(it.rows.into()), it.config);
        let mut namespaces: BinaryHeap<_> = self.shares.rows_by_namespace().collect();
        let mut configs = BTreeMap::<_, BinaryHeap<_>>::new();

        while self.len() > rows_max
            && let Some((rows, namespace)) = namespaces.pop()
        {
            let longest = configs
                .entry(namespace.clone())
                .or_insert_with(|| self.shares.configs(&namespace).map(rank).collect());
            let Some((_, config)) = longest.pop() else { continue };

            self.evict_from(config, HistoryLimit::Memory, records);
            let holding = self.chains.get(config).and_then(|it| it.holding(config, self.order));
            longest.extend(holding.map(rank));
            namespaces.push((rows.saturating_sub(1), namespace));
        }
    }

    fn evict_from(&mut self, config: u32, limit: HistoryLimit, records: &mut Vec<Record>) {
        let chain = &self.chains[config];
        self.evict(config, chain.first_to_evict(chain.rows.len(), self.order), limit, records);
    }

    /// Deletes the config's row at position `at` before its age limit.
    fn evict(&mut self, config: u32, at: usize, limit: HistoryLimit, records: &mut Vec<Record>) {
        let chain = &self.chains[config];
        let row = chain.rows[at];
        self.losses.record(limit, &chain.key, row.kind());
        if row.kind() != RowKind::Deletion {
            return self.remove_row(config, at, records);
        }

        let key = chain.key.clone();
        let marker = Marker { number: row.number(), at_ms: self.time_ms(row) };
        self.remove_row(config, at, records);
        self.horizon.mark(key.name().namespace, marker, records);
    }

    /// Deletes the config's oldest row as earlier releases do, without a marker.
    fn evict_oldest(&mut self, config: u32, limit: HistoryLimit, records: &mut Vec<Record>) {
        let chain = &self.chains[config];
        self.losses.record(limit, &chain.key, chain.rows[0].kind());
        self.remove_row(config, 0, records);
    }
}
