//! Config history (`config.md` 11): rows on disk, and an index of them in memory.
//!
//! The index takes about 40 bytes per row, and tracks age, rows per config and total bytes for the
//! limits. Contents are in separate records, which are not read at startup. Each content is stored
//! once: the current one with the config, a replaced or removed one with its history row. So an
//! insert's row has no content ([`ContentLocation::After`]).
//!
//! The index is a queue in write order, with a linked list through each config's rows, so the
//! oldest row, overall or of one config, is found without a search. Rows removed from the middle
//! leave holes; the queue is compacted when more than half of it is holes.

use crate::budget::usage::{Amount, Ledger, Usage};
use crate::codec::DecodeError;
use crate::config::class::ConfigClass;
use crate::config::entry::VariantParams;
use crate::config::gray::Rule;
use crate::containers::index::RecordIndex;
use crate::durable::{Record, Table, record};
use crate::key::{ConfigKey, ConfigName};
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};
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
    /// what it replaced; without such a row, it is the current content. A config's rows are removed
    /// oldest first, so the next row outlives this one.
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
    next: u64,
    /// The row's size; `None` marks a hole left by a removed row.
    size: Option<RowSize>,
    config: u32,
}

const _: () = assert!(size_of::<IndexEntry>() == 32, "memory of a million rows");

#[derive(Debug)]
struct RowChain {
    key: ConfigKey,
    first: u64,
    last: u64,
    rows: u32,
}

/// The in-memory index of all config history rows. Only the Raft core has it.
#[derive(Debug, Default)]
pub struct History {
    items: VecDeque<IndexEntry>,
    /// The position of the first index entry. Positions change only when `items` is compacted.
    base: u64,
    holes: usize,
    chains: crate::containers::slab::Slab<RowChain>,
    by_key: RecordIndex,
    bytes: u64,
    index_bytes: i64,
    ledger: Ledger,
}

/// The memory of one index entry, plus that of the config's row list if this is its only row.
fn row_footprint(key: &ConfigKey, is_only_row: bool) -> Amount {
    let ConfigName { data_id, group, namespace } = key.name();
    let chain = 2 * size_of::<RowChain>() + data_id.len() + group.len() + namespace.len();
    let bytes = size_of::<IndexEntry>() + if is_only_row { chain } else { 0 };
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

    pub fn len(&self) -> usize {
        self.items.len() - self.holes
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn row_count(&self, key: &ConfigKey) -> u32 {
        self.find_chain(key).map_or(0, |config| self.chains[config].rows)
    }

    fn find_chain(&self, key: &ConfigKey) -> Option<u32> {
        self.by_key.find(key, |at| self.chains[at].key == *key)
    }

    /// Returns the numbers of one config's rows, oldest first.
    pub fn row_numbers(&self, key: &ConfigKey) -> Vec<u64> {
        let Some(config) = self.find_chain(key) else { return Vec::new() };
        let chain = &self.chains[config];
        let mut position = chain.first;
        let mut numbers = Vec::with_capacity(chain.rows as usize);
        for _ in 0..chain.rows {
            let item = self.items[(position - self.base) as usize];
            numbers.push(item.number);
            position = item.next;
        }
        numbers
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
            let is_newest = chain.last == self.base + at as u64;
            if is_listed_in_recent_changes(&chain.key, namespace) && filter(&chain.key, is_newest) {
                numbers.push(item.number);
            }
        }
        (numbers, (at > 0).then(|| self.items[at - 1].number + 1))
    }

    /// If the index exceeds `bytes_max`, returns a cutoff time for [`Self::sweep`] to shrink it.
    pub fn sweep_cutoff_ms(&self, bytes_max: u64) -> Option<u64> {
        let last = self.items.get(SWEEP_ROWS_MAX).or(self.items.back())?;
        (self.index_bytes as u64 > bytes_max).then(|| last.at_ms.max(self.items[0].at_ms) + 1)
    }

    /// Adds the newest row. Returns its config's index in `chains`, valid until a row is removed.
    pub fn add_row(&mut self, number: u64, at_ms: u64, size: RowSize, key: &ConfigKey) -> u32 {
        let position = self.base + self.items.len() as u64;
        let config = match self.find_chain(key) {
            Some(config) => {
                let chain = &mut self.chains[config];
                let last = std::mem::replace(&mut chain.last, position);
                chain.rows += 1;
                self.items[(last - self.base) as usize].next = position;
                config
            }
            None => {
                let chain = RowChain { key: key.clone(), first: position, last: position, rows: 1 };
                let config = self.chains.insert(chain);
                self.by_key.insert(key, config);
                config
            }
        };
        let added = row_footprint(key, self.chains[config].rows == 1);
        self.ledger.add(key.name().namespace, added);
        self.index_bytes += added.history_bytes;
        self.bytes += u64::from(size.bytes());
        self.items.push_back(IndexEntry {
            number,
            at_ms,
            next: position,
            size: Some(size),
            config,
        });
        config
    }

    /// Removes the config's rows beyond `entries_max`, then the globally oldest rows beyond
    /// `bytes_max`. The newest row is never removed.
    pub fn enforce_limits(
        &mut self,
        config: u32,
        entries_max: u32,
        bytes_max: u64,
        records: &mut Vec<Record>,
    ) {
        // At least one row of the config remains, so its chain index stays valid.
        while self.chains[config].rows > entries_max.max(1) {
            self.drop_oldest_of_config(config, records);
        }
        while self.bytes > bytes_max && self.len() > 1 {
            self.drop_oldest_row(records);
        }
    }

    pub fn remove_rows_of_config(&mut self, key: &ConfigKey, records: &mut Vec<Record>) {
        while let Some(config) = self.find_chain(key) {
            self.drop_oldest_of_config(config, records);
        }
    }

    /// Removes at most [`SWEEP_ROWS_MAX`] rows that are older than `before_ms`.
    pub fn sweep(&mut self, before_ms: u64, records: &mut Vec<Record>) {
        self.ledger.flush();
        for _ in 0..SWEEP_ROWS_MAX {
            match self.items.front() {
                Some(oldest) if oldest.at_ms < before_ms => self.drop_oldest_row(records),
                _ => return,
            }
        }
    }

    pub fn oldest_ms(&self) -> Option<u64> {
        self.items.front().map(|item| item.at_ms)
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    fn drop_oldest_row(&mut self, records: &mut Vec<Record>) {
        // The first entry is never a hole, and the oldest row overall is also its config's oldest.
        if let Some(oldest) = self.items.front() {
            self.drop_oldest_of_config(oldest.config, records);
        }
    }

    fn drop_oldest_of_config(&mut self, config: u32, records: &mut Vec<Record>) {
        let chain = &mut self.chains[config];
        let item = &mut self.items[(chain.first - self.base) as usize];
        let key = record::history_key(item.number);
        if let Some(size) = item.size.take() {
            self.bytes -= u64::from(size.bytes());
            if size.has_own_record() {
                records.push(record::delete_record(Table::HistoryRow, key.clone()));
            }
        }
        records.push(record::delete_record(Table::History, key));
        self.holes += 1;
        chain.first = item.next;
        chain.rows -= 1;
        let freed = row_footprint(&chain.key, chain.rows == 0);
        self.ledger.add(chain.key.name().namespace, -freed);
        self.index_bytes -= freed.history_bytes;
        if chain.rows == 0 {
            self.by_key.remove(&chain.key, config);
            self.chains.remove(config);
        }
        while self.items.front().is_some_and(|item| item.size.is_none()) {
            self.items.pop_front();
            self.base += 1;
            self.holes -= 1;
        }
        if self.holes > HOLES_MIN && self.holes > self.items.len() / 2 {
            self.compact();
        }
    }

    /// Removes the holes. The cost is proportional to the rows removed since the last compaction.
    fn compact(&mut self) {
        let items = std::mem::take(&mut self.items);
        let left: Vec<_> = items.into_iter().filter(|item| item.size.is_some()).collect();
        let (base, mut seen) = (self.base, HashMap::<u32, u64, RandomState>::default());
        self.items.reserve(left.len());
        self.holes = 0;
        for (at, mut item) in left.into_iter().enumerate() {
            let position = base + at as u64;
            item.next = position;
            let chain = &mut self.chains[item.config];
            match seen.insert(item.config, position) {
                None => chain.first = position,
                Some(before) => self.items[(before - base) as usize].next = position,
            }
            chain.last = position;
            self.items.push_back(item);
        }
    }
}

#[cfg(test)]
mod tests;
