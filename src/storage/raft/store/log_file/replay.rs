//! Reads `log.wal` from its oldest slot in use to its last commit, and reports all corruption.
//!
//! A torn last commit is dropped, because it was never acknowledged. Unreadable data that is
//! followed by readable data is reported as corruption.

use super::layout::{
    BLOCK_BYTES, CommitHeader, FileHeader, LogRecord, LogRecordKind, SECTOR_BYTES, SLOT_HEAD_BYTES,
    SlotHeader, decode_record,
};
use crate::raft::encoding::{
    EntryAssembler, StoredEntry, decode_log_id, decode_vote, entry_index, first_row_key,
};
use crate::raft::store::redb_file::FileError;
use crate::raft::types::{LogId, Vote, term_of};
use bytes::Bytes;
use openraft::LogIdOptionExt;
use redb::StorageBackend;
use std::collections::VecDeque;
use std::error::Error;

#[derive(Debug, Clone, Copy)]
pub struct RowLocation {
    pub key: u64,
    pub slot: u32,
    pub offset: u32,
    pub bytes: u32,
}

const _: () = assert!(size_of::<RowLocation>() == 24, "one per log entry that is kept");

/// A slot that holds unpurged entries or is being written.
#[derive(Debug, Clone, Copy)]
pub struct LiveSlot {
    pub slot: u32,
    pub number: u64,
    pub end_index: u64,
}

/// The contents of the file, and where the next commit goes.
#[derive(Debug)]
pub struct ReplayedLog {
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    /// All log entries that have not been purged, with consecutive indexes.
    pub entries: Vec<StoredEntry>,
    pub rows: VecDeque<RowLocation>,
    /// The slots in use, in write order. The last one is being written.
    pub slots: VecDeque<LiveSlot>,
    pub slot_count: u32,
    /// Where the next commit goes: its offset in the last slot, and its sequence number.
    pub next_offset: usize,
    pub next_commit: u64,
    /// Index of a log entry that is incomplete because only its first parts were written.
    pub torn_from: Option<u64>,
}

/// Called for each problem. If it returns an error, reading stops.
pub type ProblemCallback<'a> = &'a mut dyn FnMut(String) -> Result<(), FileError>;

pub fn read_file_header(file: &dyn StorageBackend) -> Result<FileHeader, FileError> {
    let mut block = [0; BLOCK_BYTES];
    if file.len()? < BLOCK_BYTES as u64 {
        return Err(FileError::Invalid("the file header is truncated".to_owned()));
    }
    file.read(0, &mut block)?;
    Ok(FileHeader::decode(&block)?)
}

pub fn replay_log(
    file: &dyn StorageBackend,
    head: &FileHeader,
    report: ProblemCallback<'_>,
) -> Result<ReplayedLog, FileError> {
    let slot_count = head.slot_count(file.len()?);
    let slots = read_live_slots(file, head, slot_count, report)?;
    let Some((_, first)) = slots.first() else {
        return Err(FileError::Invalid("the file has no initialized slot".to_owned()));
    };
    let mut replay = Replay { next_commit: first.first_commit, ..Replay::default() };
    let mut bytes = vec![0; head.slot_bytes];
    let mut at = SLOT_HEAD_BYTES;
    for (slot, header) in slots {
        if header.first_commit != replay.next_commit {
            let (from, to) = (replay.next_commit, header.first_commit.wrapping_sub(1));
            report(format!("commits {from} to {to} are missing"))?;
            replay.skip_to_commit(header.first_commit);
        }
        replay.vote = header.vote;
        replay.purge_up_to(header.purged);
        file.read(head.slot_offset(slot), &mut bytes)?;
        replay.slots.push_back(LiveSlot { slot, number: header.number, end_index: 0 });
        at = replay.replay_slot(head, &bytes, report)?;
    }
    replay.finish(slot_count, at, report)
}

/// The slots in use: the newest one and its predecessors with consecutive sequence numbers.
fn read_live_slots(
    file: &dyn StorageBackend,
    head: &FileHeader,
    slot_count: u32,
    report: ProblemCallback<'_>,
) -> Result<Vec<(u32, SlotHeader)>, FileError> {
    let mut headers = Vec::new();
    for slot in 0..slot_count {
        let mut sector = [0; SECTOR_BYTES];
        file.read(head.slot_offset(slot), &mut sector)?;
        match SlotHeader::decode(head, &sector) {
            Ok(Some(header)) => headers.push((slot, header)),
            Ok(None) => {}
            Err(error) => report(format!("slot {slot}: {error}"))?,
        }
    }
    headers.sort_by_key(|(_, header)| header.number);
    let follows =
        |pair: &[(u32, SlotHeader)]| pair[0].1.number.checked_add(1) == Some(pair[1].1.number);
    let from = headers.windows(2).rposition(|pair| !follows(pair)).map_or(0, |gap| gap + 1);
    Ok(headers.split_off(from))
}

#[derive(Debug, Default)]
struct Replay {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: Vec<StoredEntry>,
    rows: VecDeque<RowLocation>,
    slots: VecDeque<LiveSlot>,
    next_commit: u64,
    assembly: EntryAssembler,
    /// The expected index (`None` at the start) and the lowest valid term of the next entry.
    next_index: Option<u64>,
    term: u64,
    /// Index of an entry whose first parts are missing. This is valid only if the entry was purged.
    headless_entry: Option<u64>,
    is_closed: bool,
}

impl Replay {
    /// Resumes the replay at a later commit, skipping unreadable ones.
    fn skip_to_commit(&mut self, commit: u64) {
        self.next_commit = commit;
        self.assembly = EntryAssembler::default();
        self.next_index = None;
    }

    /// Reads all commits of a slot. Returns the offset at which the next commit would be written.
    fn replay_slot(
        &mut self,
        head: &FileHeader,
        bytes: &[u8],
        report: ProblemCallback<'_>,
    ) -> Result<usize, FileError> {
        let slot = *self.slots.back().expect("pushed before");
        let commit_at = |offset: usize| {
            let header = CommitHeader::decode(head, bytes.get(offset..)?)?;
            (header.slot == slot.number).then_some(header)
        };
        let mut offset = SLOT_HEAD_BYTES;
        loop {
            let header = commit_at(offset).filter(|header| header.number == self.next_commit);
            let body = header.and_then(|header| header.verified_body(head, &bytes[offset..]));
            if let (Some(header), Some(body)) = (header, body) {
                self.next_commit += 1;
                self.replay_commit(body, slot.slot, offset, bytes, report)?;
                offset += header.padded_len();
                continue;
            }
            let is_later_commit = |offset: &usize| {
                commit_at(*offset).is_some_and(|later| later.number > self.next_commit)
            };
            let Some(later) =
                (offset + BLOCK_BYTES..bytes.len()).step_by(BLOCK_BYTES).find(is_later_commit)
            else {
                return Ok(offset);
            };
            let number = commit_at(later).map_or(0, |header| header.number);
            report(format!(
                "commits {} to {} at byte {} are corrupt, but the later commit {number} is valid",
                self.next_commit,
                number - 1,
                head.slot_offset(slot.slot) + offset as u64,
            ))?;
            self.skip_to_commit(number);
            offset = later;
        }
    }

    /// Reads the records of one commit, which begins at offset `at` of its slot.
    fn replay_commit(
        &mut self,
        mut body: &[u8],
        slot: u32,
        at: usize,
        bytes: &[u8],
        report: ProblemCallback<'_>,
    ) -> Result<(), FileError> {
        let end = at + super::layout::COMMIT_HEAD_BYTES + body.len();
        while !body.is_empty() {
            let record = match decode_record(&mut body) {
                Ok(record) => record,
                Err(error) => return report(format!("commit {}: {error}", self.next_commit - 1)),
            };
            let offset = end - body.len() - record.bytes.len();
            debug_assert!(bytes[offset..].starts_with(record.bytes));
            let row = RowLocation {
                key: record.key,
                slot,
                offset: offset as u32,
                bytes: record.bytes.len() as u32,
            };
            if let Err(error) = self.apply_record(&record, row) {
                report(error.to_string())?;
            }
        }
        Ok(())
    }

    fn apply_record(
        &mut self,
        record: &LogRecord<'_>,
        row: RowLocation,
    ) -> Result<(), Box<dyn Error>> {
        self.is_closed = record.kind == LogRecordKind::Closed;
        match record.kind {
            LogRecordKind::Row => {
                let index = entry_index(row.key);
                let slot = self.slots.back_mut().expect("pushed before");
                slot.end_index = slot.end_index.max(index.saturating_add(1));
                let is_continuation = row.key != first_row_key(index)
                    && self.assembly.incomplete_entry_index().is_none();
                if is_continuation && self.next_index.is_none() {
                    // The beginning of this entry was in a log file slot that has since been
                    // overwritten.
                    self.headless_entry = Some(index);
                    return Ok(());
                }
                self.rows.push_back(row);
                match self.assembly.push_row(row.key, record.bytes)? {
                    Some(entry) => self.push_entry(entry),
                    None => Ok(()),
                }
            }
            LogRecordKind::Vote => {
                self.vote = Some(decode_vote(&mut Bytes::copy_from_slice(record.bytes))?);
                Ok(())
            }
            LogRecordKind::Truncate => {
                self.truncate_from_index(record.key);
                Ok(())
            }
            LogRecordKind::Purge => {
                let upto = decode_log_id(&mut Bytes::copy_from_slice(record.bytes))?;
                self.purge_up_to(upto);
                Ok(())
            }
            LogRecordKind::Closed => Ok(()),
        }
    }

    fn push_entry(&mut self, entry: StoredEntry) -> Result<(), Box<dyn Error>> {
        let (index, expected) = (entry.index, self.next_index);
        let is_older = entry.term < self.term;
        self.term = entry.term;
        self.next_index = index.checked_add(1);
        self.entries.push(entry);
        match expected {
            Some(expected) if expected < index => {
                Err(format!("log entries {expected} to {} are missing", index - 1).into())
            }
            Some(expected) if expected > index => {
                Err(format!("duplicate log entry {index}").into())
            }
            _ if is_older => {
                Err(format!("log entry {index} has a lower term than the previous entry").into())
            }
            _ => Ok(()),
        }
    }

    fn truncate_from_index(&mut self, from: u64) {
        self.assembly = EntryAssembler::default();
        while self.entries.last().is_some_and(|entry| entry.index >= from) {
            self.entries.pop();
        }
        while self.rows.back().is_some_and(|row| row.key >= first_row_key(from)) {
            self.rows.pop_back();
        }
        self.term = self.entries.last().map(|entry| entry.term).unwrap_or_default();
        let first = self.purged.next_index();
        self.next_index = self.next_index.map(|next| next.min(from).max(first));
    }

    fn purge_up_to(&mut self, upto: Option<LogId>) {
        if upto <= self.purged {
            return;
        }
        self.purged = upto;
        // Purging past the last entry means a snapshot was installed; the log resumes there.
        if self.next_index.is_some_and(|next| next < upto.next_index()) {
            self.next_index = Some(upto.next_index());
        }
        self.term = self.term.max(upto.as_ref().map_or(0, term_of));
    }

    fn finish(
        mut self,
        slot_count: u32,
        at: usize,
        report: ProblemCallback<'_>,
    ) -> Result<ReplayedLog, FileError> {
        let torn_from = self.assembly.incomplete_entry_index();
        if let Some(index) = torn_from {
            if self.is_closed {
                report(format!("log entry {index} is incomplete"))?;
            }
            self.truncate_from_index(index);
        }
        let first = self.purged.next_index();
        if let Some(index) = self.headless_entry.filter(|index| *index >= first) {
            report(format!("log entry {index} is incomplete"))?;
        }
        self.entries.retain(|entry| entry.index >= first);
        while self.rows.front().is_some_and(|row| entry_index(row.key) < first) {
            self.rows.pop_front();
        }
        if let Some(entry) = self.entries.first()
            && entry.index > first
        {
            report(format!("log entries {first} to {} are missing", entry.index - 1))?;
        }
        let Replay { vote, purged, entries, rows, slots, next_commit, .. } = self;
        Ok(ReplayedLog {
            vote,
            purged,
            entries,
            rows,
            slots,
            slot_count,
            next_offset: at,
            next_commit,
            torn_from,
        })
    }
}
