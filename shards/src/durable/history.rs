//! Config history (`config.md` 11): rows on disk, and an index of them in memory.
//!
//! The index takes about 40 bytes per row, and tracks age, rows per config and total bytes for the
//! limits. Contents are in separate records, which are not read at startup. Each content is stored
//! once: the current one with the config, a replaced or removed one with its history row. So an
//! insert's row has no content ([`ContentLocation::After`]).
//!
//! The index is a queue in write order, and a list of each config's row numbers. Rows removed from
//! the middle of the queue leave holes; it is compacted when more than half of it is holes.

mod chain;
mod eviction;
mod horizon;
mod kind;
pub mod losses;
mod row_list;
mod shares;
pub mod since;
pub(super) mod trim;

pub use eviction::NewRow;
pub use kind::{LoadedRow, RowKind};
pub(super) use shares::Order;
pub use trim::HistoryTrim;

use crate::budget::usage::{Amount, Ledger, Usage};
use crate::codec::DecodeError;
use crate::config::class::ConfigClass;
use crate::config::entry::VariantParams;
use crate::config::gray::Rule;
use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::durable::{Record, Table, record};
use crate::key::{ConfigKey, ConfigName};
use ahash::RandomState;
use chain::{ChainRow, RowChain};
use horizon::Horizon;
use losses::Losses;
use shares::{Holding, Shares};
use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::sync::Arc;

/// Maximum rows removed by one sweep, which takes a few tenths of a millisecond.
pub const SWEEP_ROWS_MAX: usize = 1_000;

/// Maximum rows scanned by one query for recent changes, which takes under a millisecond.
const SEARCH_ROWS_MAX: usize = 8_192;

/// The index is compacted only once it has at least this many holes (removed rows).
const HOLES_MIN: usize = 1_024;

/// The operation of a history row (Nacos' `op_type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Operation {
    Insert = 1,
    Update = 2,
    Delete = 3,
}

impl Operation {
    pub(crate) fn from_u8(number: u8) -> Result<Self, DecodeError> {
        match number {
            1 => Ok(Operation::Insert),
            2 => Ok(Operation::Update),
            3 => Ok(Operation::Delete),
            _ => Err("unknown operation in a history row"),
        }
    }

    /// The letter that stands for this operation in the HTTP API.
    pub const fn letter(self) -> &'static str {
        match self {
            Operation::Insert => "I",
            Operation::Update => "U",
            Operation::Delete => "D",
        }
    }
}

/// A history row. An insert records the new content, an update or delete the old content.
#[derive(Debug, Clone, Copy)]
pub struct Row<'a> {
    pub operation: Operation,
    /// The time of the change, in Unix milliseconds.
    pub at_ms: u64,
    pub name: ConfigName<'a>,
    pub source_user: &'a str,
    pub source_ip: &'a str,
    /// The comment on this change, not on the content that it replaced. Empty if there is none.
    pub comment: &'a str,
    pub gray: Option<(&'a str, Rule<'a>)>,
    /// The config content and attributes that this row records. Their `id` is 0 for an insert.
    pub draft: VariantParams<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContentLocation {
    /// The content is in the history row itself. Only the first format version does this.
    Inline,
    /// The content is in a separate [`Table::HistoryRow`] record, under the row's number.
    Separate,
    /// The content is in the next history row of the same variant (formal or gray), which stores
    /// what it replaced; without such a row, it is the current content. The next row is removed
    /// before this one only if it did not change the content.
    After,
}

/// A row's size in bytes and whether its content has a separate record, packed into 32 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowSize(NonZeroU32);

impl RowSize {
    const OWN_RECORD_BIT: u32 = 1 << 31;

    /// Creates a row size. `bytes` is clamped to between 1 byte and 2 GiB.
    pub fn new(bytes: usize, has_own_record: bool) -> Self {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).clamp(1, Self::OWN_RECORD_BIT - 1);
        let bits = bytes | if has_own_record { Self::OWN_RECORD_BIT } else { 0 };
        Self(NonZeroU32::new(bits).unwrap_or(NonZeroU32::MIN))
    }

    pub fn bytes(self) -> u32 {
        self.0.get() & !Self::OWN_RECORD_BIT
    }

    pub fn has_own_record(self) -> bool {
        self.0.get() & Self::OWN_RECORD_BIT != 0
    }
}

#[derive(Debug, Clone, Copy)]
struct IndexEntry {
    number: u64,
    at_ms: u64,
    /// The row's size; `None` marks a hole left by a removed row.
    size: Option<RowSize>,
    config: u32,
}

const ROW_MEMORY_BYTES: usize = size_of::<IndexEntry>() + size_of::<ChainRow>();

const _: () = assert!(ROW_MEMORY_BYTES == 32, "memory of a million rows");

/// The in-memory index of all config history rows. Only the Raft core has it.
#[derive(Debug, Default)]
pub struct History {
    /// Sorted by number. Neither the first nor the last entry is a hole.
    items: VecDeque<IndexEntry>,
    holes: usize,
    chains: Slab<RowChain>,
    by_key: RecordIndex,
    shares: Shares,
    order: Order,
    bytes: u64,
    index_bytes: i64,
    ledger: Ledger,
    hasher: RandomState,
    losses: Losses,
    horizon: Horizon,
}

/// The memory of one row, plus that of the config's row list if this is its only row.
fn row_footprint(key: &ConfigKey, is_only_row: bool) -> Amount {
    let ConfigName { data_id, group, namespace } = key.name();
    let names = data_id.len() + group.len() + namespace.len();
    let chain = 2 * (size_of::<RowChain>() + size_of::<Holding>()) + names;
    let bytes = ROW_MEMORY_BYTES + if is_only_row { chain } else { 0 };
    Amount { history_bytes: bytes as i64, ..Amount::default() }
}

fn is_listed_in_recent_changes(key: &ConfigKey, namespace: &str) -> bool {
    let name = key.name();
    name.namespace == namespace && ConfigClass::from_key(name.group, name.data_id).is_user()
}

impl History {
    /// Attributes the memory of the index to namespaces. Call it before the first row is added.
    pub fn set_usage_accounting(&mut self, usage: &Arc<Usage>) {
        if !self.ledger.belongs_to(usage) {
            self.ledger = Ledger::new(usage.clone());
        }
    }

    /// Selects the order of eviction. A change of it visits every config.
    pub(super) fn set_order(&mut self, order: Order) {
        if std::mem::replace(&mut self.order, order) != order {
            self.rebuild_shares();
        }
    }

    fn rebuild_shares(&mut self) {
        self.shares = Shares::default();
        for (config, chain) in self.chains.iter() {
            let holding = chain.holding(config, self.order);
            self.shares.replace(chain.key.name().namespace, None, holding);
        }
    }

    pub fn len(&self) -> usize {
        self.items.len() - self.holes
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn memory_bytes(&self) -> u64 {
        self.index_bytes as u64 + self.shares.memory_bytes()
    }

    pub fn losses(&self) -> &Losses {
        &self.losses
    }

    /// Returns the `count` configs with the largest history and its size, largest first. Visits
    /// every config.
    pub fn largest_configs(&self, count: usize) -> Vec<(ConfigKey, u64)> {
        let mut largest: Vec<&RowChain> = Vec::with_capacity(count + 1);
        for (_, chain) in self.chains.iter() {
            let at = largest.partition_point(|other| other.bytes >= chain.bytes);
            largest.insert(at, chain);
            largest.truncate(count);
        }
        largest.into_iter().map(|chain| (chain.key.clone(), chain.bytes)).collect()
    }

    pub fn row_count(&self, key: &ConfigKey) -> u32 {
        self.find_chain(key).map_or(0, |config| self.chains[config].rows.len() as u32)
    }

    fn find_chain(&self, key: &ConfigKey) -> Option<u32> {
        self.by_key.find(key, |at| self.chains[at].key == *key)
    }

    /// Returns the numbers of one config's rows, oldest first.
    pub fn row_numbers(&self, key: &ConfigKey) -> Vec<u64> {
        let Some(config) = self.find_chain(key) else { return Vec::new() };
        self.chains[config].rows.iter().map(|row| row.number()).collect()
    }

    /// Returns the numbers of a namespace's matching rows below `before`, newest first, and the
    /// next cursor (`None` at the end). `filter` also gets whether a row is its config's newest.
    pub fn recent_rows(
        &self,
        namespace: &str,
        (before, size): (u64, usize),
        filter: impl Fn(&ConfigKey, bool) -> bool,
    ) -> (Vec<u64>, Option<u64>) {
        let (mut numbers, mut at) =
            (Vec::new(), self.items.partition_point(|it| it.number < before));
        let first = at.saturating_sub(SEARCH_ROWS_MAX);
        while at > first && numbers.len() < size {
            at -= 1;
            let item = &self.items[at];
            // Skip removed rows, because their config's chain may no longer exist.
            let Some(chain) = item.size.map(|_| &self.chains[item.config]) else { continue };
            let is_newest = chain.rows.back().is_some_and(|row| row.number() == item.number);
            if is_listed_in_recent_changes(&chain.key, namespace) && filter(&chain.key, is_newest) {
                numbers.push(item.number);
            }
        }
        (numbers, (at > 0).then(|| self.items[at - 1].number + 1))
    }

    pub fn remove_rows_of_config(&mut self, key: &ConfigKey, records: &mut Vec<Record>) {
        while let Some(config) = self.find_chain(key) {
            self.remove_row(config, 0, records);
        }
    }

    /// Removes at most [`SWEEP_ROWS_MAX`] rows that are older than `before_ms`.
    pub fn sweep(&mut self, before_ms: u64, records: &mut Vec<Record>) {
        self.ledger.flush();
        self.horizon.sweep(before_ms, records);

        for _ in 0..SWEEP_ROWS_MAX {
            let Some(oldest) = self.items.front().filter(|it| it.at_ms < before_ms) else { return };
            self.horizon.truncated_ms = self.horizon.truncated_ms.max(Some(oldest.at_ms));
            // The oldest row overall is also its config's oldest.
            self.remove_row(oldest.config, 0, records);
        }
    }

    pub fn oldest_ms(&self) -> Option<u64> {
        self.items.front().map(|item| item.at_ms)
    }

    /// Removes all rows from the index, but keeps the counts of [`Self::losses`].
    pub fn clear(&mut self) {
        *self = Self { losses: std::mem::take(&mut self.losses), ..Self::default() };
    }

    /// Adds the newest row. Returns its config's index in `chains`, valid while that has rows.
    fn add_row(&mut self, row: NewRow<'_>) -> u32 {
        let config = self.find_or_create_chain(row.key);
        let old = self.chains[config].holding(config, self.order);
        self.push_row(config, row.number, row.at_ms, row.size, row.kind);
        self.shares.replace(
            row.key.name().namespace,
            old,
            self.chains[config].holding(config, self.order),
        );
        config
    }

    fn find_or_create_chain(&mut self, key: &ConfigKey) -> u32 {
        self.find_chain(key).unwrap_or_else(|| {
            let config = self.chains.insert(RowChain::new(key.clone()));
            self.by_key.insert(key, config);
            config
        })
    }

    /// Appends a row without updating `shares`.
    fn push_row(&mut self, config: u32, number: u64, at_ms: u64, size: RowSize, kind: RowKind) {
        let chain = &mut self.chains[config];
        chain.push(ChainRow::new(number, kind), size.bytes());
        self.items.push_back(IndexEntry { number, at_ms, size: Some(size), config });
        self.bytes += u64::from(size.bytes());

        let added = row_footprint(&chain.key, chain.rows.len() == 1);
        self.ledger.add(chain.key.name().namespace, added);
        self.index_bytes += added.history_bytes;
    }

    /// The position in `items` of an existing row.
    fn position(&self, number: u64) -> usize {
        self.items.partition_point(|item| item.number < number)
    }

    /// The time of an existing row.
    fn time_ms(&self, row: ChainRow) -> u64 {
        self.items[self.position(row.number())].at_ms
    }

    /// Removes the config's row at position `at`, and appends the deletions of its records.
    fn remove_row(&mut self, config: u32, at: usize, records: &mut Vec<Record>) {
        let number = self.chains[config].rows[at].number();
        let position = self.position(number);
        let size = self.items[position].size.take().expect("a chain has no removed rows");
        self.holes += 1;
        self.bytes -= u64::from(size.bytes());

        let key = record::history_key(number);
        if size.has_own_record() {
            records.push(record::delete_record(Table::HistoryRow, key.clone()));
        }
        records.push(record::delete_record(Table::History, key));

        let chain = &mut self.chains[config];
        let old = chain.holding(config, self.order);
        chain.remove(at, size.bytes());
        let namespace = chain.key.name().namespace;
        self.shares.replace(namespace, old, chain.holding(config, self.order));

        let freed = row_footprint(&chain.key, chain.rows.is_empty());
        self.ledger.add(namespace, -freed);
        self.index_bytes -= freed.history_bytes;
        if chain.rows.is_empty() {
            self.by_key.remove(&chain.key, config);
            self.chains.remove(config);
        }

        self.remove_holes();
    }

    /// Removes the holes at both ends, and all of them once they are half of the queue.
    fn remove_holes(&mut self) {
        while self.items.front().is_some_and(|item| item.size.is_none()) {
            self.items.pop_front();
            self.holes -= 1;
        }
        while self.items.back().is_some_and(|item| item.size.is_none()) {
            self.items.pop_back();
            self.holes -= 1;
        }

        if self.holes > HOLES_MIN && self.holes > self.items.len() / 2 {
            self.items.retain(|item| item.size.is_some());
            self.items.shrink_to(2 * self.items.len());
            self.holes = 0;
        }
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
