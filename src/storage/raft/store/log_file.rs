//! `log.wal`: the vote, the log entries, and the last purged entry. Lives on the log thread.
//!
//! The file is only written at its end, with one write and one sync for each commit. It consists of
//! slots. A slot whose entries are all purged is reused, so that the file system does not have to
//! allocate and record new space.

mod layout;
pub(crate) mod older;
pub(crate) mod replay;

use super::Shared;
use super::first_error::FirstError;
use super::redb_file::{Broken, Identity};
use super::worker::Keeper;
use crate::raft::counters::Counters;
use crate::raft::encoding::{Assembly, Stored, first_key, index_of, put_log_id, put_vote};
use crate::raft::fault::Fault;
use crate::raft::files::{Guard, random, trust_disk_alone};
use crate::raft::limits::{
    GIVE_BACK_LOG_BYTES, LOG_BUFFER_BYTES, LOG_FREE_SLOTS_MAX, LOG_READ_BYTES_MAX,
};
use crate::raft::types::{LogId, Vote};
pub use layout::FORMAT_VERSION;
use layout::{
    BLOCK_BYTES, COMMIT_HEAD_BYTES, CommitHead, FileHead, Kind, RECORD_HEAD_BYTES, SLOT_BYTES_MIN,
    SLOT_HEAD_BYTES, SlotHead, put_record, slot_bytes_for,
};
use nacre_runtime::process::memory;
use openraft::LogIdOptionExt;
use redb::StorageBackend;
use replay::{Found, RowAt, Slot};
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

/// The file's name.
pub const NAME: &str = "log.wal";

/// The name of the log of earlier versions.
pub const OLDER_NAME: &str = older::NAME;

/// Its name until it is complete.
const DRAFT: &str = "log.wal.new";

/// The contents of the log when it was opened.
#[derive(Debug)]
pub struct Opened {
    pub identity: Identity,
    /// The file was created just now.
    pub is_new: bool,
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    /// All entries after the purged ones, without a gap.
    pub entries: Vec<Stored>,
}

/// The log file, on its thread.
#[derive(Debug)]
pub struct LogFile {
    shared: Shared,
    blame: FirstError,
    /// `None` after a write has failed, because the end of the file is unknown then.
    open: Option<Open>,
    /// Bytes read or appended since unused memory was last returned to the system.
    handled_bytes: usize,
}

impl LogFile {
    /// Creates it without opening the file.
    pub fn new(shared: &Shared) -> Self {
        let blame = FirstError::new(shared, NAME);
        Self { shared: shared.clone(), blame, open: None, handled_bytes: 0 }
    }

    /// Whether a log exists, of this or an earlier version.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn exists(place: &dyn crate::raft::Files) -> io::Result<bool> {
        Ok(place.exists(NAME)? || place.exists(older::NAME)?)
    }

    /// Opens the file. Creates it with this identity if it does not exist, unless there is a
    /// checkpoint: then the log was lost.
    ///
    /// # Errors
    /// Disk errors; another format; a gap between entries; a wrong checksum.
    pub fn open(&mut self, fresh: Identity, has_state: bool) -> Result<Opened, Fault> {
        self.blame.forget();
        self.open = None;
        let place = self.shared.place.clone();
        let there = |name| place.exists(name);
        let (is_there, is_older) =
            match there(NAME).and_then(|ours| Ok((ours, there(older::NAME)?))) {
                Ok(found) => found,
                Err(error) => return Err(self.blame.io("look for", &error)),
            };
        if !is_there && !is_older && has_state {
            return Err(Fault::Damaged(format!(
                "state.redb exists, but {NAME} with the log and the vote is missing; restore the \
                 data directory from a backup"
            )));
        }
        let older = if is_older && !is_there { Some(older::read(&self.shared)?) } else { None };
        let made = match (is_there, &older) {
            (true, _) => Ok(()),
            (false, Some(older)) => self.create(older.identity, Some(older)),
            (false, None) => self.create(fresh, None),
        };
        let opened = made.and_then(|()| self.open_there(!is_there && older.is_none()));
        let opened = opened.map_err(|broken| self.blame.note("open", broken))?;
        if is_older {
            // The log is complete in the new file; the old one only takes space.
            self.shared
                .place
                .remove(older::NAME)
                .map_err(|error| self.blame.io("clear", &error))?;
        }
        // The buffers used for reading are freed now. The entries are freed later by their users,
        // so the next idle maintenance returns memory once more.
        memory::give_back();
        self.handled_bytes = GIVE_BACK_LOG_BYTES;
        Ok(opened)
    }

    fn guard(&self, file: Box<dyn StorageBackend>) -> Guard {
        let Shared { health, counters, .. } = self.shared.clone();
        Guard::new(file, health, counters, |counters| &counters.log_file_bytes)
    }

    fn open_there(&mut self, is_new: bool) -> Result<Opened, Broken> {
        let place = self.shared.place.clone();
        let file = self.guard(place.open(NAME)?);
        trust_disk_alone(&*place, NAME, &file)?;
        let head = replay::read_head(&file)?;
        let mut found = replay::read(&file, &head, &mut |what| Err(Broken::Wrong(what)))?;
        let end = head.slot_at(found.made);
        if file.len()? > end {
            // A slot whose creation was interrupted. Remove it, so that its contents do not
            // reappear in the next new slot.
            file.set_len(end)?;
            file.sync_data()?;
        }
        let Found { vote, purged, .. } = found;
        let entries = std::mem::take(&mut found.entries);
        let identity = head.identity;
        self.open = Some(Open::new(file, head, self.shared.counters.clone(), found));
        Ok(Opened { identity, is_new, vote, purged, entries })
    }

    /// Creates the file under a temporary name, copies the contents of an older log if there is
    /// one, and renames it. So the file exists completely or not at all.
    fn create(&mut self, identity: Identity, older: Option<&older::Older>) -> Result<(), Broken> {
        let place = self.shared.place.clone();
        let file = self.guard(place.create(DRAFT)?);
        let slot_bytes = slot_bytes_for(place.free_bytes()?);
        let head = FileHead { identity, salt: u64::from_le_bytes(random()?), slot_bytes };
        file.set_len(BLOCK_BYTES as u64)?;
        file.write(0, &head.put())?;
        let mut open = Open::empty(file, head, self.shared.counters.clone());
        if let Some(older) = older {
            open.vote = older.vote;
            open.purged = older.purged;
        }
        open.next_slot()?;
        if let Some(older) = older {
            open.append(&older.entries)?;
        }
        place.publish(DRAFT, NAME)?;
        Ok(())
    }

    /// Closes the file and opens it again, after the disk was full. Its last entry may be one that
    /// was never acknowledged.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn reopen(&mut self) -> Result<Opened, Fault> {
        self.open = None;
        let is_there = self.shared.place.exists(NAME);
        if !is_there.map_err(|error| self.blame.io("look for", &error))? {
            return Err(Fault::Damaged(format!("{NAME} was deleted while nacre was running")));
        }
        self.open(Identity { node: 0, cluster: 0 }, true)
    }

    /// Appends entries. They are on the disk when this returns.
    ///
    /// # Errors
    /// Disk errors.
    pub fn append(&mut self, entries: &[Stored]) -> Result<(), Fault> {
        self.handled_bytes += entries.iter().map(Stored::len).sum::<usize>();
        self.write("append", |open| open.append(entries))
    }

    /// Saves a vote. It is on the disk when this returns.
    ///
    /// # Errors
    /// Disk errors.
    pub fn save_vote(&mut self, vote: &Vote) -> Result<(), Fault> {
        self.write("vote", |open| {
            open.begin()?;
            open.record(Kind::Vote, 0, &put_vote(vote))?;
            open.commit()?;
            open.vote = Some(*vote);
            Ok(())
        })
    }

    /// Removes all entries from this index on.
    ///
    /// # Errors
    /// Disk errors.
    pub fn truncate(&mut self, from: u64) -> Result<(), Fault> {
        self.write("truncate", |open| {
            while open.rows.back().is_some_and(|row| row.key >= first_key(from)) {
                open.rows.pop_back();
            }
            open.begin()?;
            open.record(Kind::Truncate, from, &[])?;
            open.commit()
        })
    }

    /// Purges entries up to this one, so that their slots can be reused. This is written with the
    /// next commit; after a crash before that, the entries are still there.
    pub fn purge(&mut self, upto: LogId) {
        if let Some(open) = &mut self.open {
            open.purge(upto);
        }
    }

    /// Purges up to an entry that the log does not have, because a snapshot was installed and the
    /// log continues after it. This must be on the disk before anything is appended.
    ///
    /// # Errors
    /// Disk errors.
    pub fn purge_now(&mut self, upto: LogId) -> Result<(), Fault> {
        self.write("purge", |open| {
            open.purge(upto);
            open.begin()?;
            open.commit()
        })
    }

    /// Reads the entries of a range, at most [`LOG_READ_BYTES_MAX`] bytes unless the first one
    /// alone is larger.
    ///
    /// # Errors
    /// Disk errors; a wrong checksum.
    pub fn read(&mut self, from: u64, to: u64) -> Result<Vec<Stored>, Fault> {
        let read = match &self.open {
            Some(open) => open.read(from, to),
            None => Err(Broken::Redb(redb::Error::DatabaseClosed)),
        };
        read.map_err(|broken| self.blame.note("read", broken))
    }

    /// Closes the file cleanly.
    ///
    /// # Errors
    /// Disk errors.
    pub fn close(&mut self) -> Result<(), Fault> {
        if self.open.is_none() {
            return Ok(());
        }
        let closed = self.write("close", |open| {
            // A separate commit, so that an unreadable close marker corrupts nothing else.
            open.begin()?;
            open.commit()?;
            open.record(Kind::Closed, 0, &[])?;
            open.commit()
        });
        self.open = None;
        closed
    }

    fn write(
        &mut self,
        what: &str,
        work: impl FnOnce(&mut Open) -> Result<(), Broken>,
    ) -> Result<(), Fault> {
        let done = match &mut self.open {
            Some(open) => work(open),
            None => Err(Broken::Redb(redb::Error::DatabaseClosed)),
        };
        done.map_err(|broken| {
            self.open = None;
            self.blame.note(what, broken)
        })
    }
}

impl Keeper for LogFile {
    fn maintain(&mut self, is_idle: bool) {
        if !is_idle {
            return;
        }
        if self.open.is_some() {
            // An error is kept and returned to the next write.
            let _ = self.write("purge", Open::give_back);
        }
        if self.handled_bytes >= GIVE_BACK_LOG_BYTES {
            self.handled_bytes = 0;
            memory::give_back();
        }
    }
}

/// The open file.
#[derive(Debug)]
struct Open {
    file: Guard,
    head: FileHead,
    counters: Arc<Counters>,
    vote: Option<Vote>,
    purged: Option<LogId>,
    /// The last purge is not on the disk yet.
    purge_unsaved: bool,
    /// The disk has an incomplete entry with this index. It must be truncated before the next entry
    /// is written.
    torn_from: Option<u64>,
    rows: VecDeque<RowAt>,
    slots: VecDeque<Slot>,
    /// Unused slots of the file, and the number of all slots.
    free: BTreeSet<u32>,
    made: u32,
    /// The offset of the next commit in the last slot, and its number.
    at: usize,
    next_commit: u64,
    /// The buffer of the next commit, which begins with space for its header.
    whole: Vec<u8>,
}

impl Open {
    fn empty(file: Guard, head: FileHead, counters: Arc<Counters>) -> Self {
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
            made: 0,
            at: head.slot_bytes,
            next_commit: 0,
            whole: vec![0; COMMIT_HEAD_BYTES],
        }
    }

    fn new(file: Guard, head: FileHead, counters: Arc<Counters>, found: Found) -> Self {
        let live: BTreeSet<u32> = found.slots.iter().map(|slot| slot.slot).collect();
        Self {
            vote: found.vote,
            purged: found.purged,
            torn_from: found.torn_from,
            rows: found.rows,
            slots: found.slots,
            free: (0..found.made).filter(|slot| !live.contains(slot)).collect(),
            made: found.made,
            at: found.at,
            next_commit: found.next_commit,
            ..Self::empty(file, head, counters)
        }
    }

    fn append(&mut self, entries: &[Stored]) -> Result<(), Broken> {
        self.begin()?;
        for entry in entries {
            entry.write(|key, bytes, fill| {
                self.room_for(bytes)?;
                let slot = self.slots.back_mut().expect("there is always one");
                slot.end_index = slot.end_index.max(index_of(key) + 1);
                let offset = self.at + self.whole.len() + RECORD_HEAD_BYTES;
                self.rows.push_back(RowAt {
                    key,
                    slot: slot.slot,
                    offset: offset as u32,
                    bytes: bytes as u32,
                });
                fill(put_record(&mut self.whole, Kind::Row, key, bytes));
                Ok::<_, Broken>(())
            })?;
        }
        self.commit()
    }

    fn purge(&mut self, upto: LogId) {
        self.purged = Some(upto);
        self.purge_unsaved = true;
        while self.rows.front().is_some_and(|row| index_of(row.key) <= upto.index()) {
            self.rows.pop_front();
        }
    }

    /// Adds the records that must come before all others of a commit.
    fn begin(&mut self) -> Result<(), Broken> {
        if let Some(from) = self.torn_from.take() {
            self.record(Kind::Truncate, from, &[])?;
        }
        if self.purge_unsaved {
            let mut bytes = Vec::new();
            put_log_id(&mut bytes, self.purged.as_ref());
            self.record(Kind::Purge, 0, &bytes)?;
            self.purge_unsaved = false;
        }
        Ok(())
    }

    fn record(&mut self, kind: Kind, key: u64, bytes: &[u8]) -> Result<(), Broken> {
        self.room_for(bytes.len())?;
        put_record(&mut self.whole, kind, key, bytes.len()).copy_from_slice(bytes);
        Ok(())
    }

    /// Makes sure that a record of this size fits into the slot; else writes the commit and begins
    /// a new slot.
    fn room_for(&mut self, bytes: usize) -> Result<(), Broken> {
        let needed = self.whole.len() + RECORD_HEAD_BYTES + bytes;
        if needed > self.head.slot_bytes - self.at {
            self.commit()?;
            self.next_slot()?;
        }
        Ok(())
    }

    /// Writes the buffered commit, if there is one. It is on the disk when this returns.
    fn commit(&mut self) -> Result<(), Broken> {
        if self.whole.len() == COMMIT_HEAD_BYTES {
            return Ok(());
        }
        let slot = self.slots.back().expect("there is always one");
        CommitHead::put(&self.head, slot.number, self.next_commit, &mut self.whole);
        self.whole.resize(self.whole.len().next_multiple_of(BLOCK_BYTES), 0);
        self.file.write(self.head.slot_at(slot.slot) + self.at as u64, &self.whole)?;
        self.file.sync_data()?;
        self.counters.commits.add(1);
        self.at += self.whole.len();
        self.next_commit += 1;
        self.whole.truncate(COMMIT_HEAD_BYTES);
        self.whole.shrink_to(LOG_BUFFER_BYTES);
        Ok(())
    }

    /// Continues in an unused slot. The head is synced before anything is written to the slot;
    /// until then the slot keeps its old meaning.
    fn next_slot(&mut self) -> Result<(), Broken> {
        self.free_purged();
        let slot = match self.free.pop_first() {
            Some(slot) => slot,
            None => self.make_slot()?,
        };
        let number = self.slots.back().map_or(1, |last| last.number + 1);
        let head = SlotHead {
            number,
            first_commit: self.next_commit,
            vote: self.vote,
            purged: self.purged,
        };
        self.file.write(self.head.slot_at(slot), &head.put(&self.head))?;
        self.file.sync_data()?;
        self.slots.push_back(Slot { slot, number, end_index: 0 });
        self.at = SLOT_HEAD_BYTES;
        Ok(())
    }

    /// Appends a slot to the file. It is filled with zeros, not only allocated: otherwise a commit
    /// could fail because the disk is full, or wait until the file system has allocated space.
    fn make_slot(&mut self) -> Result<u32, Broken> {
        let slot = self.made;
        let (begin, end) = (self.head.slot_at(slot), self.head.slot_at(slot + 1));
        self.file.set_len(end)?;
        let zeros = vec![0; SLOT_BYTES_MIN];
        for at in (begin..end).step_by(zeros.len()) {
            let left = (end - at).min(zeros.len() as u64) as usize;
            self.file.write(at, &zeros[..left])?;
        }
        self.made += 1;
        Ok(slot)
    }

    fn free_purged(&mut self) {
        while self.slots.len() > 1 && self.slots[0].end_index <= self.purged.next_index() {
            let freed = self.slots.pop_front().expect("more than one");
            self.free.insert(freed.slot);
        }
    }

    /// Truncates unused slots at the end of the file, which remain after a burst. The purge of
    /// their entries must be written first, because without these slots nothing else records them.
    fn give_back(&mut self) -> Result<(), Broken> {
        self.free_purged();
        let mut made = self.made;
        while self.free.len() > LOG_FREE_SLOTS_MAX && self.free.last() == Some(&(made - 1)) {
            self.free.pop_last();
            made -= 1;
        }
        if made < self.made {
            self.begin()?;
            self.commit()?;
            self.made = made;
            self.file.set_len(self.head.slot_at(made))?;
        }
        Ok(())
    }

    fn read(&self, from: u64, to: u64) -> Result<Vec<Stored>, Broken> {
        let mut entries: Vec<Stored> = Vec::new();
        let mut bytes = 0;
        let mut assembly = Assembly::default();
        let mut part = Vec::new();
        let first = self.rows.partition_point(|row| row.key < first_key(from));
        for row in self.rows.range(first..).take_while(|row| row.key < first_key(to)) {
            part.resize(row.bytes as usize, 0);
            self.file.read(self.head.slot_at(row.slot) + u64::from(row.offset), &mut part)?;
            if let Some(entry) = assembly.row(row.key, &part)? {
                bytes += entry.len();
                entries.push(entry);
                if bytes >= LOG_READ_BYTES_MAX {
                    return Ok(entries);
                }
            }
        }
        assembly.ended()?;
        Ok(entries)
    }
}

#[cfg(test)]
mod tests;
