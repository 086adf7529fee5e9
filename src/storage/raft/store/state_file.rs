//! `state.redb`: the last checkpoint of the applied state. Lives on the state file's thread.

mod compaction;
mod install;

use super::StoreContext;
use super::redb_file::{
    FORMAT_VERSION, FileError, Identity, META, RedbFile, read_meta, write_format_version,
    write_meta,
};
use super::worker::WorkerState;
use crate::raft::DecodeError;
use crate::raft::encoding::{
    Totals, decode_log_id, decode_stored_membership, encode_chunk, encode_log_id,
    encode_stored_membership, record_checksum, table_of,
};
use crate::raft::error::StoreError;
use crate::raft::limits::{CHUNK_BYTES, MAINTENANCE_INTERVAL, SNAPSHOT_READERS_MAX};
use crate::raft::types::{LogId, StoredMembership};
use bytes::Bytes;
use compaction::{CompactionState, estimate_record_bytes};
use install::SnapshotInstall;
use nacre_runtime::executor::now;
use nacre_shards::durable::{Record, Table};
use redb::{ReadTransaction, ReadableTable, TableDefinition};
use std::collections::HashMap;
use std::fmt::Display;
use std::time::Instant;

/// All records. A key is the table id and the record's key; a value is a checksum and the data.
pub const RECORDS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("records");

pub const NAME: &str = "state.redb";

const APPLIED_KEY: &str = "applied";
const MEMBERSHIP_KEY: &str = "membership";
const TOTALS_KEY: &str = "totals";

/// The size of the checksum that precedes the value of a stored record.
const RECORD_HEAD_BYTES: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckpointMeta {
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub totals: Totals,
}

/// The last key that was read; the next batch starts after it.
pub type RecordCursor = Vec<u8>;

#[derive(Debug)]
pub struct StateFile {
    file: RedbFile,
    space_checked_at: Option<Instant>,
    compaction: CompactionState,
    install: Option<SnapshotInstall>,
    readers: HashMap<u64, ReadTransaction>,
    next_reader: u64,
}

impl StateFile {
    pub fn new(shared: &StoreContext) -> Self {
        Self {
            file: RedbFile::new(shared, NAME, |counters| &counters.state_file_bytes),
            space_checked_at: None,
            compaction: CompactionState::default(),
            install: None,
            readers: HashMap::new(),
            next_reader: 0,
        }
    }

    pub fn exists(&self) -> Result<bool, StoreError> {
        self.file.exists()
    }

    /// Opens the file. Creates it with this identity if it does not exist and `may_create` is set.
    pub fn open(
        &mut self,
        new_identity: Identity,
        may_create: bool,
    ) -> Result<(Identity, CheckpointMeta), StoreError> {
        self.check_disk();
        let is_new = !self.file.exists()?;
        if is_new && !may_create {
            return Err(StoreError::Corrupt(
                "the checkpoint is missing: state.redb does not exist, and log.wal has been \
                 compacted"
                    .to_owned(),
            ));
        }
        if is_new {
            self.file.create(new_identity, |txn| {
                txn.open_table(RECORDS)?;
                write_checkpoint_meta(&mut txn.open_table(META)?, &CheckpointMeta::default())
            })?;
            return Ok((new_identity, CheckpointMeta::default()));
        }
        self.open_existing(!self.file.files().is_checked())
    }

    fn open_existing(
        &mut self,
        verifies_pages: bool,
    ) -> Result<(Identity, CheckpointMeta), StoreError> {
        let identity = self.file.open(verifies_pages)?;
        let head = self.file.read("read", |txn| read_checkpoint_meta(&txn.open_table(META)?))?;
        self.measure_used_bytes()?;
        Ok((identity, head))
    }

    /// Reopens the state file to recover after the disk was full.
    pub fn reopen(&mut self) -> Result<CheckpointMeta, StoreError> {
        self.install = None;
        self.readers.clear();
        // Ignore errors: they would only repeat the disk error that was already reported.
        let _ = self.file.close();
        if !self.file.exists()? {
            return Err(StoreError::Corrupt(
                "state.redb was deleted while nacre was running".to_owned(),
            ));
        }
        self.check_disk();
        self.open_existing(true).map(|(_, head)| head)
    }

    /// Durably writes the changes since the last checkpoint in one transaction. Returns the totals.
    pub fn write_checkpoint(
        &mut self,
        records: &mut [Record],
        applied: Option<LogId>,
        membership: StoredMembership,
    ) -> Result<Totals, StoreError> {
        self.install = None;
        let start = now();
        // Sort by key, so that adjacent records of the B-tree are written consecutively.
        records.sort_unstable_by(|a, b| (a.table, &a.key).cmp(&(b.table, &b.key)));
        let mut growth = 0;
        let totals = self.file.write("write a checkpoint", true, |txn| {
            let mut meta = txn.open_table(META)?;
            let mut head =
                CheckpointMeta { applied, membership, totals: read_checkpoint_meta(&meta)?.totals };
            let mut table = txn.open_table(RECORDS)?;
            let mut key = Vec::new();
            for record in records.iter() {
                growth += write_record(&mut table, &mut head.totals, &mut key, record)?;
            }
            drop(table);
            write_checkpoint_meta(&mut meta, &head)?;
            Ok(head.totals)
        })?;
        let micros = (now() - start).as_micros() as u64;
        let counters = self.file.counters();
        let used_bytes = counters.state_used_bytes.get().saturating_add_signed(growth);
        counters.state_used_bytes.set(used_bytes);
        counters.checkpoints.add(1);
        counters.checkpoint_records.add(records.len() as u64);
        counters.checkpoint_us.add(micros);
        counters.checkpoint_last_us.set(micros);
        Ok(totals)
    }

    /// Reads one batch of records from the tables that are loaded at startup. Takes the cursor and
    /// totals from the previous call, and returns their updated values. After the last batch, the
    /// totals must match those of the checkpoint.
    pub fn load_batch(
        &mut self,
        cursor: Option<RecordCursor>,
        totals: Totals,
    ) -> Result<RecordBatch, StoreError> {
        self.file.read("load", |txn| read_record_batch(txn, cursor, totals))
    }

    /// Passes the checkpoint's records for `keys` in one table to `read`, in order.
    pub fn read_records<T, E: Display>(
        &mut self,
        table_id: Table,
        keys: &[Bytes],
        mut read: impl FnMut(usize, Option<&[u8]>) -> Result<T, E>,
    ) -> Result<Vec<T>, StoreError> {
        self.file.read("read records", |txn| {
            let table = txn.open_table(RECORDS)?;
            let mut all = Vec::with_capacity(keys.len());
            let mut full_key = Vec::new();
            for (index, key) in keys.iter().enumerate() {
                full_key.clear();
                full_key.push(table_id as u8);
                full_key.extend_from_slice(key);
                let stored = table.get(full_key.as_slice())?;
                let value = match &stored {
                    Some(stored) => Some(verify_record(&full_key, stored.value())?.value),
                    None => None,
                };
                all.push(
                    read(index, value).map_err(|error| FileError::Invalid(error.to_string()))?,
                );
            }
            Ok(all)
        })
    }

    /// Opens a reader of the current checkpoint. Later checkpoints do not change what it reads.
    /// Fails on a disk error, or if too many readers are open.
    pub fn open_reader(&mut self) -> Result<(u64, CheckpointMeta), StoreError> {
        if self.readers.len() >= SNAPSHOT_READERS_MAX {
            return Err(StoreError::Rejected(format!(
                "the limit of {SNAPSHOT_READERS_MAX} concurrent snapshot readers is reached"
            )));
        }
        let txn = self.file.begin_read("read a snapshot")?;
        let read = || read_checkpoint_meta(&txn.open_table(META)?);
        let head = read().map_err(|error| self.file.record_error("read a snapshot", error))?;
        let id = self.next_reader;
        self.next_reader += 1;
        self.readers.insert(id, txn);
        Ok((id, head))
    }

    /// Returns a reader's next chunk, verified and encoded, and the cursor to continue with.
    pub fn read_chunk(
        &mut self,
        reader: u64,
        cursor: Option<RecordCursor>,
    ) -> Result<(Bytes, Option<RecordCursor>), StoreError> {
        let closed = || StoreError::Rejected("the snapshot is closed".to_owned());
        let txn = self.readers.get(&reader).ok_or_else(closed)?;
        let (rows, cursor) = read_record_chunk(txn, cursor, TableSelection::All)
            .map_err(|error| self.file.record_error("read a snapshot", error))?;
        let records = rows.iter().map(|row| (row.key[0], &row.key[1..], &row.value[..]));
        Ok((encode_chunk(records), cursor))
    }

    pub fn close_reader(&mut self, reader: u64) {
        self.readers.remove(&reader);
    }

    pub fn close(&mut self) -> Result<(), StoreError> {
        self.install = None;
        self.readers.clear();
        self.file.close()
    }

    /// Once a second: updates the disk's gauges, and checks that the files are still in place.
    fn check_disk(&mut self) {
        if self.space_checked_at.is_some_and(|checked_at| now() - checked_at < MAINTENANCE_INTERVAL)
        {
            return;
        }
        self.space_checked_at = Some(now());
        // If the free space is unknown, assume enough: a write on a full disk fails anyway.
        let free = self.file.free_bytes().unwrap_or(u64::MAX);
        self.file.counters().free_bytes.set(free);
        self.update_allocated_bytes();
        self.file.context().watch_files();
    }
}

impl WorkerState for StateFile {
    fn maintain(&mut self, is_idle: bool) {
        self.check_disk();
        // The file keeps an error, and returns it to the next checkpoint.
        if is_idle && let Err(error) = self.compact_if_due() {
            tracing::warn!(target: "nacre::raft::group", %error, "failed to compact state.redb");
        }
    }
}

/// A record read from the state file. Its key and value point into the same chunk of memory.
#[derive(Debug)]
struct RawRecord {
    /// The table id, followed by the record's key.
    key: Bytes,
    checksum: u32,
    value: Bytes,
}

impl RawRecord {
    fn into_record(self) -> Record {
        let table_id = table_of(self.key[0]).expect("checked when it was read");
        Record { table: table_id, key: self.key.slice(1..), value: Some(self.value) }
    }
}

#[derive(Debug)]
pub struct VerifiedRecord<'a> {
    pub table: Table,
    pub checksum: u32,
    pub value: &'a [u8],
}

pub fn verify_record<'a>(key: &[u8], stored: &'a [u8]) -> Result<VerifiedRecord<'a>, DecodeError> {
    let (table_id, rest) = key.split_first().ok_or(DecodeError::Invalid("empty record key"))?;
    let table_id = table_of(*table_id).ok_or_else(|| DecodeError::RecordTable(escape_key(key)))?;
    let truncated = || DecodeError::RecordTruncated(escape_key(key));
    let (checksum, value) = stored.split_at_checked(RECORD_HEAD_BYTES).ok_or_else(truncated)?;
    let checksum = u32::from_le_bytes(checksum.try_into().map_err(|_| truncated())?);
    if checksum != record_checksum(table_id, rest, value) {
        return Err(DecodeError::RecordChecksum(escape_key(key)));
    }
    Ok(VerifiedRecord { table: table_id, checksum, value })
}

fn escape_key(key: &[u8]) -> String {
    key.escape_ascii().to_string()
}

/// Records loaded at startup, the cursor to continue with, and the totals so far.
pub type RecordBatch = (Vec<Record>, Option<RecordCursor>, Totals);

pub fn read_record_batch(
    txn: &ReadTransaction,
    cursor: Option<RecordCursor>,
    mut totals: Totals,
) -> Result<RecordBatch, FileError> {
    let (rows, cursor) = read_record_chunk(txn, cursor, TableSelection::Loaded)?;
    for row in &rows {
        totals.add_record(row.key[0], row.checksum, row.value.len());
    }
    if cursor.is_none() {
        let expected =
            read_checkpoint_meta(&txn.open_table(META)?)?.totals.without_disk_only_tables();
        check_totals(&expected, &totals)?;
    }
    Ok((rows.into_iter().map(RawRecord::into_record).collect(), cursor, totals))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TableSelection {
    All,
    Loaded,
}

fn read_record_chunk(
    txn: &ReadTransaction,
    cursor: Option<RecordCursor>,
    part: TableSelection,
) -> Result<(Vec<RawRecord>, Option<RecordCursor>), FileError> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    const DISK_ONLY_START: &[u8] = &[Table::DISK_ONLY as u8];
    const DISK_ONLY_END: &[u8] = &[Table::DISK_ONLY as u8 + 1];
    let table = txn.open_table(RECORDS)?;
    // Allocate once per chunk, not twice per record, since another thread must free the memory.
    let mut chunk: Vec<u8> = Vec::with_capacity(CHUNK_BYTES + CHUNK_BYTES / 16);
    let mut layouts: Vec<(usize, u32, usize)> = Vec::new();
    let mut next = None;
    let from = cursor.as_deref().map_or(Unbounded, Excluded);
    let (first, second) =
        if part == TableSelection::Loaded && cursor.as_deref() < Some(DISK_ONLY_START) {
            ((from, Excluded(DISK_ONLY_START)), Some((Included(DISK_ONLY_END), Unbounded)))
        } else {
            ((from, Unbounded), None)
        };
    let second = second.map(|range| table.range(range)).transpose()?;
    for row in table.range(first)?.chain(second.into_iter().flatten()) {
        let (key, stored) = row?;
        let (key, stored) = (key.value(), stored.value());
        if chunk.len() > CHUNK_BYTES {
            next = layouts.last().map(|last| last_key(&chunk, last).to_vec());
            break;
        }
        let VerifiedRecord { checksum, value, .. } = verify_record(key, stored)?;
        if layouts.last().is_some_and(|last| last_key(&chunk, last) >= key) {
            return Err(FileError::Invalid(format!("record {} is out of order", escape_key(key))));
        }
        chunk.extend_from_slice(key);
        chunk.extend_from_slice(value);
        layouts.push((key.len(), checksum, value.len()));
    }
    let mut chunk = Bytes::from(chunk);
    let row = |(key_bytes, checksum, value_bytes)| {
        let (key, value) = (chunk.split_to(key_bytes), chunk.split_to(value_bytes));
        RawRecord { key, checksum, value }
    };
    Ok((layouts.into_iter().map(row).collect(), next))
}

fn last_key<'a>(chunk: &'a [u8], (key_bytes, _, value_bytes): &(usize, u32, usize)) -> &'a [u8] {
    let at = chunk.len() - value_bytes - key_bytes;
    &chunk[at..at + key_bytes]
}

/// Checks a checkpoint's totals against the records read. An error names the first differing table.
pub fn check_totals(expected: &Totals, found: &Totals) -> Result<(), DecodeError> {
    let table_ids = expected.0.keys().chain(found.0.keys());
    for table_id in table_ids {
        let (expected, found) = (expected.0.get(table_id), found.0.get(table_id));
        if expected == found {
            continue;
        }
        let count =
            |total: Option<&crate::raft::encoding::TableTotal>| total.map_or(0, |t| t.count);
        let name = table_of(*table_id).map_or("unknown".to_owned(), |table| format!("{table:?}"));
        return Err(DecodeError::Totals {
            table: name,
            expected: count(expected),
            found: count(found),
        });
    }
    Ok(())
}

/// Returns the estimated change of the used bytes.
fn write_record(
    table: &mut redb::Table<'_, &'static [u8], &'static [u8]>,
    totals: &mut Totals,
    key: &mut Vec<u8>,
    record: &Record,
) -> Result<i64, FileError> {
    let table_id = record.table as u8;
    key.clear();
    key.push(table_id);
    key.extend_from_slice(&record.key);
    let subtract = |totals: &mut Totals, old: &[u8]| {
        if let Some((checksum, value)) = old.split_first_chunk() {
            totals.remove(table_id, u32::from_le_bytes(*checksum), value.len());
        }
        estimate_record_bytes(record.key.len(), old.len())
    };
    let Some(value) = &record.value else {
        let old = table.remove(key.as_slice())?;
        return Ok(-old.map_or(0, |old| subtract(totals, old.value())));
    };
    let checksum = record_checksum(record.table, &record.key, value);
    totals.add_record(table_id, checksum, value.len());
    // `insert` returns the old value, which saves a lookup at the cost of copying the value.
    let at = key.len();
    key.extend_from_slice(&checksum.to_le_bytes());
    key.extend_from_slice(value);
    let (key, stored) = key.split_at(at);
    let freed = table.insert(key, stored)?.map_or(0, |old| subtract(totals, old.value()));
    Ok(estimate_record_bytes(record.key.len(), stored.len()) - freed)
}

pub fn read_checkpoint_meta(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<CheckpointMeta, FileError> {
    let missing = |key: &str| format!("metadata key \"{key}\" is missing");
    let mut applied = read_meta(meta, APPLIED_KEY)?.ok_or_else(|| missing(APPLIED_KEY))?;
    let membership = read_meta(meta, MEMBERSHIP_KEY)?.ok_or_else(|| missing(MEMBERSHIP_KEY))?;
    let totals = read_meta(meta, TOTALS_KEY)?.ok_or_else(|| missing(TOTALS_KEY))?;
    Ok(CheckpointMeta {
        applied: decode_log_id(&mut applied)?,
        membership: decode_stored_membership(membership)?,
        totals: Totals::decode(totals)?,
    })
}

fn write_checkpoint_meta(
    meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    head: &CheckpointMeta,
) -> Result<(), FileError> {
    let mut applied = Vec::new();
    encode_log_id(&mut applied, head.applied.as_ref());
    if head.totals.0.contains_key(&(Table::Cluster as u8)) {
        write_format_version(meta, FORMAT_VERSION)?;
    }
    write_meta(meta, APPLIED_KEY, &applied)?;
    write_meta(meta, MEMBERSHIP_KEY, &encode_stored_membership(&head.membership))?;
    write_meta(meta, TOTALS_KEY, &head.totals.encode())
}
