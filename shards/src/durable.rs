//! The replicated state machine: applies commands, and returns replies and changed records.
//!
//! The same commands in the same order give the same state, replies and records on every node, so
//! a command carries all its inputs: its time, ids, hashes and the limits in force.

pub mod admission;
pub mod answer;
pub mod api_tokens;
pub mod applies;
pub mod baseline;
pub mod batch;
pub mod capacity;
pub mod changes;
pub mod command;
mod configs;
pub mod drain;
mod enforcement;
pub mod extract;
pub mod footprint;
pub mod history;
pub mod identity;
mod kind;
pub mod kinds;
pub mod locks;
pub mod namespace;
mod namespace_cleanup;
pub mod naming;
mod networks;
pub mod ownership;
pub mod query;
mod record;
mod replay;
pub mod services;
pub mod sharing;
pub mod sites;
pub mod state;
pub mod stored;
mod switches;
#[cfg(any(test, feature = "sim"))]
pub(crate) mod test_disk;
pub mod version;

use crate::codec::DecodeError;
use bytes::Bytes;

/// The record tables. The discriminant is the first byte of an on-disk key and must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    Config = 1,
    Gray = 2,
    /// Rows of config history, without contents.
    History = 3,
    Namespace = 4,
    Capacity = 5,
    Instance = 6,
    Metadata = 7,
    Identity = 8,
    /// Runtime settings and counters that apply to the whole state.
    Global = 9,
    HistoryRow = 10,
    Cluster = 11,
    /// Holders and waiters of locks, and the counter of fencing tokens.
    Lock = 12,
    /// Per config, the MD5 last applied by each source (e.g. Git), and each source's apply log.
    Baseline = 13,
    Change = 14,
    ApiToken = 15,
    Sharing = 16,
    /// Other sites, and mirrors.
    Site = 17,
    /// The namespaces that the observe mode enforces.
    Enforcement = 18,
    /// The networks from which namespaces accept registrations.
    Networks = 19,
}

impl Table {
    pub const ALL: [Table; 19] = [
        Table::Config,
        Table::Gray,
        Table::History,
        Table::Namespace,
        Table::Capacity,
        Table::Instance,
        Table::Metadata,
        Table::Identity,
        Table::Global,
        Table::HistoryRow,
        Table::Cluster,
        Table::Lock,
        Table::Baseline,
        Table::Change,
        Table::ApiToken,
        Table::Sharing,
        Table::Site,
        Table::Enforcement,
        Table::Networks,
    ];

    /// The only table that is not loaded into memory; history queries read it from disk.
    pub const DISK_ONLY: Table = Table::HistoryRow;
}

/// One record of the applied state, as stored in a checkpoint or snapshot. The storage layer adds a
/// checksum. Each table's encoding versions its own keys and values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub table: Table,
    pub key: Bytes,
    /// The record's value; `None` if the record was deleted.
    pub value: Option<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a record of {table:?}: {reason}")]
pub struct RecordError {
    pub table: Table,
    pub reason: DecodeError,
}
