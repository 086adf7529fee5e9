//! `log.wal`: the Raft vote, the log entries, and the last purged entry. Used on the log thread.
//!
//! The log is append-only, with one write and one fsync per commit. It consists of fixed-size
//! slots, which are reused once their entries are purged, to avoid file system allocations.

mod layout;
pub(crate) mod legacy;
pub(crate) mod replay;

use super::StoreContext;
use super::first_error::FirstError;
use super::redb_file::{FileError, Identity};
use super::worker::WorkerState;
use crate::raft::counters::Counters;
use crate::raft::encoding::{
    EntryAssembler, StoredEntry, encode_log_id, encode_vote, entry_index, first_row_key,
};
use crate::raft::error::StoreError;
use crate::raft::files::{GuardedFile, random, sync_and_drop_cache};
use crate::raft::limits::{LOG_BUFFER_BYTES, LOG_FREE_SLOTS_MAX, LOG_READ_BYTES_MAX};
use crate::raft::types::{LogId, Vote};
pub use layout::FORMAT_VERSION;
use layout::{
    BLOCK_BYTES, COMMIT_HEAD_BYTES, CommitHeader, FileHeader, LogRecordKind, RECORD_HEAD_BYTES,
    SLOT_BYTES_MIN, SLOT_HEAD_BYTES, SlotHeader, append_record, slot_bytes_for_free_space,
};
use nacre_runtime::process::memory;
use openraft::LogIdOptionExt;
use redb::StorageBackend;
use replay::{LiveSlot, ReplayedLog, RowLocation};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

pub const NAME: &str = "log.wal";

pub const LEGACY_NAME: &str = legacy::NAME;

const TEMP_NAME: &str = "log.wal.new";

#[derive(Debug)]
pub struct OpenedLog {
    pub identity: Identity,
    pub is_new: bool,
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    /// All log entries after the last purged one, with consecutive indexes.
    pub entries: Vec<StoredEntry>,
}

/// The Raft log file. Used only on the log thread.
#[derive(Debug)]
pub struct LogFile {
    shared: StoreContext,
    first_error: FirstError,
    /// `None` after a write has failed, because the end of the file is unknown then.
    open: Option<LogWriter>,
}

impl LogFile {
    pub fn new(shared: &StoreContext) -> Self {
        let first_error = FirstError::new(shared, NAME);
        Self { shared: shared.clone(), first_error, open: None }
    }

    pub fn exists(files: &dyn crate::raft::StoreFiles) -> io::Result<bool> {
        Ok(files.exists(NAME)? || files.exists(legacy::NAME)?)
    }

    /// Opens the Raft log, or creates it with `new_identity`. Fails on an unknown format, a gap, a
    /// bad checksum, or if the log is missing although a checkpoint exists (`has_state`).
    pub fn open(
        &mut self,
        new_identity: Identity,
        has_state: bool,
    ) -> Result<OpenedLog, StoreError> {
        self.first_error.clear();
        self.open = None;
        let files = self.shared.files.clone();
        let file_exists = |name| files.exists(name);
        let (exists, has_legacy) =
            match file_exists(NAME).and_then(|ours| Ok((ours, file_exists(legacy::NAME)?))) {
                Ok(found) => found,
                Err(error) => return Err(self.first_error.classify_io("look for", &error)),
            };
        if !exists && !has_legacy && has_state {
            return Err(StoreError::Corrupt(format!(
                "state.redb exists, but {NAME} with the log and the vote is missing"
            )));
        }
        let legacy_log =
            if has_legacy && !exists { Some(legacy::read_legacy_log(&self.shared)?) } else { None };
        let created = match (exists, &legacy_log) {
            (true, _) => Ok(()),
            (false, Some(legacy_log)) => self.create(legacy_log.identity, Some(legacy_log)),
            (false, None) => self.create(new_identity, None),
        };
        let opened = created.and_then(|()| self.open_existing(!exists && legacy_log.is_none()));
        let opened = opened.map_err(|file_error| self.first_error.record("open", file_error))?;
        if has_legacy {
            // The new file holds the complete log, so delete the legacy file.
            self.shared
                .files
                .remove(legacy::NAME)
                .map_err(|error| self.first_error.classify_io("clear", &error))?;
        }
        // Return the read buffers to the system before the state is loaded.
        memory::release_free_pages();
        Ok(opened)
    }

    fn guarded_file(&self, file: Box<dyn StorageBackend>) -> GuardedFile {
        let StoreContext { health, counters, .. } = self.shared.clone();
        GuardedFile::new(file, health, counters, |counters| &counters.log_file_bytes)
    }

    fn open_existing(&mut self, is_new: bool) -> Result<OpenedLog, FileError> {
        let files = self.shared.files.clone();
        let file = self.guarded_file(files.open(NAME)?);
        sync_and_drop_cache(&*files, NAME, &file)?;
        let head = replay::read_file_header(&file)?;
        let mut replayed =
            replay::replay_log(&file, &head, &mut |problem| Err(FileError::Invalid(problem)))?;
        let end = head.slot_offset(replayed.slot_count);
        if file.len()? > end {
            // Remove a partly created slot, so that its contents do not reappear in a new one.
            file.set_len(end)?;
            file.sync_data()?;
        }
        let ReplayedLog { vote, purged, .. } = replayed;
        let entries = std::mem::take(&mut replayed.entries);
        let identity = head.identity;
        self.open = Some(LogWriter::new(file, head, self.shared.counters.clone(), replayed));
        Ok(OpenedLog { identity, is_new, vote, purged, entries })
    }

    /// Creates the log file atomically (via a rename), with the entries of the legacy log, if any.
    fn create(
        &mut self,
        identity: Identity,
        legacy_log: Option<&legacy::LegacyLog>,
    ) -> Result<(), FileError> {
        let files = self.shared.files.clone();
        let file = self.guarded_file(files.create(TEMP_NAME)?);
        let slot_bytes = slot_bytes_for_free_space(files.free_bytes()?);
        let head = FileHeader { identity, salt: u64::from_le_bytes(random()?), slot_bytes };
        file.set_len(BLOCK_BYTES as u64)?;
        file.write(0, &head.encode())?;
        let mut open = LogWriter::empty(file, head, self.shared.counters.clone());
        if let Some(legacy_log) = legacy_log {
            open.vote = legacy_log.vote;
            open.purged = legacy_log.purged;
        }
        open.switch_to_next_slot()?;
        if let Some(legacy_log) = legacy_log {
            open.append(&legacy_log.entries)?;
        }
        files.rename(TEMP_NAME, NAME)?;
        Ok(())
    }

    /// Reopens the log after the disk was full. Its last entry may never have been acknowledged.
    pub fn reopen(&mut self) -> Result<OpenedLog, StoreError> {
        self.open = None;
        let exists = self.shared.files.exists(NAME);
        if !exists.map_err(|error| self.first_error.classify_io("look for", &error))? {
            return Err(StoreError::Corrupt(format!("{NAME} was deleted while nacre was running")));
        }
        self.open(Identity { node: 0, cluster: 0 }, true)
    }

    /// Appends entries and syncs them to disk.
    pub fn append(&mut self, entries: &[StoredEntry]) -> Result<(), StoreError> {
        self.with_writer("append", |open| open.append(entries))
    }

    /// Saves the Raft vote and syncs it to disk.
    pub fn save_vote(&mut self, vote: &Vote) -> Result<(), StoreError> {
        self.with_writer("vote", |open| {
            open.begin_commit()?;
            open.add_record(LogRecordKind::Vote, 0, &encode_vote(vote))?;
            open.commit()?;
            open.vote = Some(*vote);
            Ok(())
        })
    }

    /// Removes all log entries with an index of `from` or higher.
    pub fn truncate(&mut self, from: u64) -> Result<(), StoreError> {
        self.with_writer("truncate", |open| {
            while open.rows.back().is_some_and(|row| row.key >= first_row_key(from)) {
                open.rows.pop_back();
            }
            open.begin_commit()?;
            open.add_record(LogRecordKind::Truncate, from, &[])?;
            open.commit()
        })
    }

    /// Purges entries up to `upto`, so that their slots can be reused. The purge is persisted with
    /// the next commit; a crash before then restores the entries.
    pub fn purge(&mut self, upto: LogId) {
        if let Some(open) = &mut self.open {
            open.purge(upto);
        }
    }

    /// Purges up to `upto` and syncs immediately. After a snapshot is installed, the log resumes
    /// after an entry that it lacks, so the purge must be durable before the next append.
    pub fn purge_and_sync(&mut self, upto: LogId) -> Result<(), StoreError> {
        self.with_writer("purge", |open| {
            open.purge(upto);
            open.begin_commit()?;
            open.commit()
        })
    }

    /// Reads log entries totalling at most [`LOG_READ_BYTES_MAX`], but always at least one.
    pub fn read_entries(&mut self, from: u64, to: u64) -> Result<Vec<StoredEntry>, StoreError> {
        let read = match &self.open {
            Some(open) => open.read_entries(from, to),
            None => Err(FileError::Redb(redb::Error::DatabaseClosed)),
        };
        read.map_err(|error| self.first_error.record("read", error))
    }

    pub fn close(&mut self) -> Result<(), StoreError> {
        if self.open.is_none() {
            return Ok(());
        }
        let closed = self.with_writer("close", |open| {
            // The close marker gets its own commit, so a torn write of it harms nothing else.
            open.begin_commit()?;
            open.commit()?;
            open.add_record(LogRecordKind::Closed, 0, &[])?;
            open.commit()
        });
        self.open = None;
        closed
    }

    fn with_writer(
        &mut self,
        operation: &str,
        work: impl FnOnce(&mut LogWriter) -> Result<(), FileError>,
    ) -> Result<(), StoreError> {
        // This stops votes and acknowledgements, as a failed disk does. It also stops purges, so
        // that the log still continues a checkpoint that is put back.
        if let Some(loss) = self.shared.file_loss() {
            return Err(loss);
        }

        let result = match &mut self.open {
            Some(open) => work(open),
            None => Err(FileError::Redb(redb::Error::DatabaseClosed)),
        };
        result.map_err(|error| {
            self.open = None;
            self.first_error.record(operation, error)
        })
    }
}

impl WorkerState for LogFile {
    fn maintain(&mut self, is_idle: bool) {
        if is_idle && self.open.is_some() {
            // An error is kept and returned to the next write.
            let _ = self.with_writer("purge", LogWriter::truncate_free_slots);
        }
    }
}

#[derive(Debug)]
struct LogWriter {
    file: GuardedFile,
    head: FileHeader,
    counters: Arc<Counters>,
    vote: Option<Vote>,
    purged: Option<LogId>,
    /// Whether the latest log purge still has to be written to disk.
    purge_unsaved: bool,
    /// Index of an incomplete entry on disk, which must be truncated before the next append.
    torn_from: Option<u64>,
    rows: VecDeque<RowLocation>,
    slots: VecDeque<LiveSlot>,
    /// The indexes of the log file's unused slots.
    free: BTreeSet<u32>,
    slot_count: u32,
    /// The offset in the last slot at which the next commit is written.
    next_offset: usize,
    next_commit: u64,
    /// The buffer of the next commit, which begins with space for its header.
    buffer: Vec<u8>,
}

impl LogWriter {
    fn empty(file: GuardedFile, head: FileHeader, counters: Arc<Counters>) -> Self {
        Self {
            file,
            head,
            counters,
            vote: None,
            purged: None,
            purge_unsaved: false,
            torn_from: None,
            rows: VecDeque::new(),
            slots: VecDeque::new(),
            free: BTreeSet::new(),
            slot_count: 0,
            next_offset: head.slot_bytes,
            next_commit: 0,
            buffer: vec![0; COMMIT_HEAD_BYTES],
        }
    }

    fn new(
        file: GuardedFile,
        head: FileHeader,
        counters: Arc<Counters>,
        replayed: ReplayedLog,
    ) -> Self {
        let live: BTreeSet<u32> = replayed.slots.iter().map(|slot| slot.slot).collect();
        Self {
            vote: replayed.vote,
            purged: replayed.purged,
            torn_from: replayed.torn_from,
            rows: replayed.rows,
            slots: replayed.slots,
            free: (0..replayed.slot_count).filter(|slot| !live.contains(slot)).collect(),
            slot_count: replayed.slot_count,
            next_offset: replayed.next_offset,
            next_commit: replayed.next_commit,
            ..Self::empty(file, head, counters)
        }
    }

    fn append(&mut self, entries: &[StoredEntry]) -> Result<(), FileError> {
        self.begin_commit()?;
        for entry in entries {
            entry.write_rows(|key, bytes, fill| {
                self.reserve(bytes)?;
                let slot = self.slots.back_mut().expect("there is always one");
                slot.end_index = slot.end_index.max(entry_index(key) + 1);
                let offset = self.next_offset + self.buffer.len() + RECORD_HEAD_BYTES;
                self.rows.push_back(RowLocation {
                    key,
                    slot: slot.slot,
                    offset: offset as u32,
                    bytes: bytes as u32,
                });
                fill(append_record(&mut self.buffer, LogRecordKind::Row, key, bytes));
                Ok::<_, FileError>(())
            })?;
        }
        self.commit()
    }

    fn purge(&mut self, upto: LogId) {
        self.purged = Some(upto);
        self.purge_unsaved = true;
        while self.rows.front().is_some_and(|row| entry_index(row.key) <= upto.index()) {
            self.rows.pop_front();
        }
    }

    /// Starts a commit with any pending truncate and purge records, which must precede all others.
    fn begin_commit(&mut self) -> Result<(), FileError> {
        if let Some(from) = self.torn_from.take() {
            self.add_record(LogRecordKind::Truncate, from, &[])?;
        }
        if self.purge_unsaved {
            let mut bytes = Vec::new();
            encode_log_id(&mut bytes, self.purged.as_ref());
            self.add_record(LogRecordKind::Purge, 0, &bytes)?;
            self.purge_unsaved = false;
        }
        Ok(())
    }

    fn add_record(&mut self, kind: LogRecordKind, key: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.reserve(bytes.len())?;
        append_record(&mut self.buffer, kind, key, bytes.len()).copy_from_slice(bytes);
        Ok(())
    }

    /// Ensures space for a record of `bytes` bytes, committing and starting a new slot if needed.
    fn reserve(&mut self, bytes: usize) -> Result<(), FileError> {
        let needed = self.buffer.len() + RECORD_HEAD_BYTES + bytes;
        if needed > self.head.slot_bytes - self.next_offset {
            self.commit()?;
            self.switch_to_next_slot()?;
        }
        Ok(())
    }

    /// Writes and syncs the buffered commit, if any.
    fn commit(&mut self) -> Result<(), FileError> {
        if self.buffer.len() == COMMIT_HEAD_BYTES {
            return Ok(());
        }
        let slot = self.slots.back().expect("there is always one");
        CommitHeader::encode(&self.head, slot.number, self.next_commit, &mut self.buffer);
        self.buffer.resize(self.buffer.len().next_multiple_of(BLOCK_BYTES), 0);
        self.file
            .write(self.head.slot_offset(slot.slot) + self.next_offset as u64, &self.buffer)?;
        self.file.sync_data()?;
        self.counters.commits.add(1);
        self.next_offset += self.buffer.len();
        self.next_commit += 1;
        self.buffer.truncate(COMMIT_HEAD_BYTES);
        self.buffer.shrink_to(LOG_BUFFER_BYTES);
        Ok(())
    }

    /// Switches to an unused slot. Its header is synced before anything else is written to it;
    /// until then the slot's old contents remain valid.
    fn switch_to_next_slot(&mut self) -> Result<(), FileError> {
        self.free_purged_slots();
        let slot = match self.free.pop_first() {
            Some(slot) => slot,
            None => self.allocate_slot()?,
        };
        let number = self.slots.back().map_or(1, |last| last.number + 1);
        let head = SlotHeader {
            number,
            first_commit: self.next_commit,
            vote: self.vote,
            purged: self.purged,
        };
        self.file.write(self.head.slot_offset(slot), &head.encode(&self.head))?;
        self.file.sync_data()?;
        self.slots.push_back(LiveSlot { slot, number, end_index: 0 });
        self.next_offset = SLOT_HEAD_BYTES;
        Ok(())
    }

    /// Appends a slot to the file. It is filled with zeros, not only allocated: otherwise a commit
    /// could fail because the disk is full, or wait until the file system has allocated space.
    fn allocate_slot(&mut self) -> Result<u32, FileError> {
        let slot = self.slot_count;
        let (begin, end) = (self.head.slot_offset(slot), self.head.slot_offset(slot + 1));
        self.file.set_len(end)?;
        let zeros = vec![0; SLOT_BYTES_MIN];
        for offset in (begin..end).step_by(zeros.len()) {
            let left = (end - offset).min(zeros.len() as u64) as usize;
            self.file.write(offset, &zeros[..left])?;
        }
        self.slot_count += 1;
        Ok(slot)
    }

    fn free_purged_slots(&mut self) {
        while self.slots.len() > 1 && self.slots[0].end_index <= self.purged.next_index() {
            let freed = self.slots.pop_front().expect("more than one");
            self.free.insert(freed.slot);
        }
    }

    /// Truncates the unused slots that a burst of writes left at the end of the file. It first
    /// commits the purge of their entries, or recovery would mistake them for a gap in the log.
    fn truncate_free_slots(&mut self) -> Result<(), FileError> {
        self.free_purged_slots();
        let mut slot_count = self.slot_count;
        while self.free.len() > LOG_FREE_SLOTS_MAX && self.free.last() == Some(&(slot_count - 1)) {
            self.free.pop_last();
            slot_count -= 1;
        }
        if slot_count < self.slot_count {
            self.begin_commit()?;
            self.commit()?;
            self.slot_count = slot_count;
            self.file.set_len(self.head.slot_offset(slot_count))?;
        }
        Ok(())
    }

    fn read_entries(&self, from: u64, to: u64) -> Result<Vec<StoredEntry>, FileError> {
        let mut entries: Vec<StoredEntry> = Vec::new();
        let mut bytes = 0;
        let mut assembly = EntryAssembler::default();
        let mut part = Vec::new();
        let first = self.rows.partition_point(|row| row.key < first_row_key(from));
        for row in self.rows.range(first..).take_while(|row| row.key < first_row_key(to)) {
            part.resize(row.bytes as usize, 0);
            self.file.read(self.head.slot_offset(row.slot) + u64::from(row.offset), &mut part)?;
            if let Some(entry) = assembly.push_row(row.key, &part)? {
                bytes += entry.len();
                entries.push(entry);
                if bytes >= LOG_READ_BYTES_MAX {
                    return Ok(entries);
                }
            }
        }
        assembly.check_complete()?;
        Ok(entries)
    }
}

#[cfg(test)]
mod tests;
