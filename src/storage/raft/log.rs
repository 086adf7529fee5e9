//! openraft's log storage. All entries are in `log.wal`; recent ones are also cached in memory.
//!
//! Invariants: an entry is readable as soon as `append` returns. Its flush is reported after the
//! fsync, in order. Votes and entries are written in the order in which openraft submitted them,
//! because one thread runs the jobs one after the other.

use super::encoding::StoredEntry;
use super::error::StoreError;
use super::limits::{LOG_CACHE_BYTES, LOG_CACHE_COPY_BYTES_MAX};
use super::store::{Store, log_file};
use super::types::{Entry, LogId, Payload, Types, Vote};
use bytes::Bytes;
use nacre_runtime::executor::now;
use nacre_runtime::heap::long_lived;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{LogIdOptionExt, OptionalSend};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A handle to this node's Raft log. Clones share their state. Used only on the Raft core.
#[derive(Clone)]
pub struct RaftLog(Rc<LogInner>);

struct LogInner {
    store: Rc<Store>,
    state: RefCell<LogCache>,
    progress: Rc<WriteProgress>,
}

#[derive(Debug, Default)]
struct WriteProgress {
    pending: Cell<usize>,
    last_progress_at: Cell<Option<Instant>>,
}

struct PendingWrite(Rc<WriteProgress>);

impl Drop for PendingWrite {
    fn drop(&mut self) {
        let pending = self.0.pending.get() - 1;
        self.0.pending.set(pending);
        self.0.last_progress_at.set((pending > 0).then(now));
    }
}

#[derive(Debug, Default)]
struct LogCache {
    vote: Option<Vote>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// The newest entries up to `last`, without a gap.
    recent: VecDeque<Entry>,
    /// Index of the first entry that is not purged, and the size of each entry from there on.
    first: u64,
    sizes: VecDeque<u32>,
    recent_bytes: usize,
    applied: u64,
}

impl LogCache {
    fn entry_size(&self, index: u64) -> usize {
        let at = index.checked_sub(self.first).map(|at| at as usize);
        at.and_then(|at| self.sizes.get(at)).map_or(0, |bytes| *bytes as usize)
    }

    fn push(&mut self, entry: Entry, bytes: usize) {
        if self.sizes.is_empty() {
            self.first = entry.log_id.index();
        }
        self.last = Some(entry.log_id);
        self.sizes.push_back(u32::try_from(bytes).unwrap_or(u32::MAX));
        self.recent_bytes += bytes;
        self.recent.push_back(entry);
        self.evict_applied_entries();
    }

    /// Drops applied entries from memory while they exceed [`LOG_CACHE_BYTES`].
    fn evict_applied_entries(&mut self) {
        while self.recent_bytes > LOG_CACHE_BYTES {
            match self.recent.front().map(|entry| entry.log_id.index()) {
                Some(index) if index <= self.applied => {
                    self.recent_bytes -= self.entry_size(index);
                    self.recent.pop_front();
                }
                _ => return,
            }
        }
    }
}

impl RaftLog {
    /// Creates the log from the opened file, keeping entries after `applied` in memory. Fails if
    /// an entry was written by a newer version.
    pub fn new(
        store: Rc<Store>,
        opened: log_file::OpenedLog,
        applied: Option<LogId>,
    ) -> Result<Self, StoreError> {
        let log =
            Self(Rc::new(LogInner { store, state: RefCell::default(), progress: Rc::default() }));
        log.reload_from_file(opened, applied)?;
        Ok(log)
    }

    /// Replaces the contents after the file was reopened. Stop openraft first.
    pub fn reload_from_file(
        &self,
        opened: log_file::OpenedLog,
        applied: Option<LogId>,
    ) -> Result<(), StoreError> {
        let mut state = LogCache {
            vote: opened.vote,
            purged: opened.purged,
            last: opened.purged,
            first: opened.purged.next_index(),
            applied: applied.index().unwrap_or(0),
            ..LogCache::default()
        };
        for stored in &opened.entries {
            state.last = Some(stored.id());
            state.sizes.push_back(stored.len() as u32);
            if stored.index >= applied.next_index() {
                let payload =
                    stored.payload().map_err(|error| StoreError::Corrupt(error.to_string()))?;
                state.recent_bytes += stored.len();
                state.recent.push_back(Entry { log_id: stored.id(), payload });
            }
        }
        *self.0.state.borrow_mut() = state;
        Ok(())
    }

    /// Notes that entries up to `index` are applied and may be dropped from memory.
    pub fn set_applied(&self, index: u64) {
        let mut state = self.0.state.borrow_mut();
        state.applied = index;
        state.evict_applied_entries();
    }

    pub async fn entries_after(&self, applied: Option<LogId>) -> Result<Vec<Entry>, StoreError> {
        let read = self.clone().try_get_log_entries(applied.next_index()..).await;
        read.map_err(|error| StoreError::Corrupt(error.to_string()))
    }

    /// The last entry, the last purged entry, and the vote.
    pub fn bounds_and_vote(&self) -> (Option<LogId>, Option<LogId>, Option<Vote>) {
        let state = self.0.state.borrow();
        (state.last, state.purged, state.vote)
    }

    /// How long the log thread has been busy without completing a write.
    pub fn stall_duration(&self) -> Duration {
        self.0
            .progress
            .last_progress_at
            .get()
            .map_or(Duration::ZERO, |last_progress_at| now() - last_progress_at)
    }

    fn begin_write(&self) -> PendingWrite {
        let progress = &self.0.progress;
        if progress.pending.replace(progress.pending.get() + 1) == 0 {
            progress.last_progress_at.set(Some(now()));
        }
        PendingWrite(progress.clone())
    }

    /// The index up to which the log must be purged to leave at most `keep_bytes` of entries.
    pub fn purge_index_to_fit(&self, keep_bytes: u64) -> Option<u64> {
        let state = self.0.state.borrow();
        let mut left: u64 = state.sizes.iter().map(|bytes| u64::from(*bytes)).sum();
        let mut upto = None;
        for (index, bytes) in (state.first..).zip(&state.sizes) {
            if left <= keep_bytes {
                break;
            }
            left -= u64::from(*bytes);
            upto = Some(index);
        }
        upto
    }
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let (from, to) = self.clamp_range(&range);
        let mut entries = Vec::new();
        let mut at = from;
        // Older entries are read from the disk, in bounded parts.
        while at < to {
            let recent_from = {
                let state = self.0.state.borrow();
                state.recent.front().map_or(to, |entry| entry.log_id.index())
            };
            if at >= recent_from {
                let state = self.0.state.borrow();
                let skip = (at - recent_from) as usize;
                let take = (to - at) as usize;
                entries.extend(state.recent.iter().skip(skip).take(take).cloned());
                break;
            }
            let read = self.read_from_disk(at, to.min(recent_from)).await?;
            let Some(last) = read.last() else { break };
            at = last.log_id.index() + 1;
            entries.extend(read);
        }
        Ok(entries)
    }

    /// Reads entries for replication. A membership entry is not sent before it is on this node's
    /// disk: after a crash, a single voter without it would be indistinguishable from one that was
    /// rolled back, and would refuse to start.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let end = {
            let state = self.0.state.borrow();
            let mut bytes = 0;
            let fits = |index: &u64| {
                bytes += state.entry_size(*index);
                *index == start || bytes <= super::limits::LOG_READ_BYTES_MAX
            };
            start + (start..end).take_while(fits).count() as u64
        };
        let entries = self.try_get_log_entries(start..end).await?;
        if entries.iter().any(|entry| matches!(entry.payload, Payload::Membership(_))) {
            // Wait for all earlier writes: this empty job runs after them.
            self.0.store.run_log_job(|_| Ok(())).await?;
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.0.state.borrow().vote)
    }
}

impl RaftLog {
    fn clamp_range(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let state = self.0.state.borrow();
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        (from.max(state.first), to.min(state.last.next_index()))
    }

    async fn read_from_disk(&self, from: u64, to: u64) -> Result<Vec<Entry>, io::Error> {
        let stored = self.0.store.run_log_job(move |file| file.read_entries(from, to)).await?;
        let entry = |stored: &StoredEntry| {
            let payload = stored.payload().map_err(io::Error::other)?;
            Ok(Entry { log_id: stored.id(), payload })
        };
        stored.iter().map(entry).collect()
    }
}

/// Returns the stored form of an entry. A small batch is replaced by a copy, because in the cache
/// it would keep a page of short-lived data resident.
fn copy_and_encode(entry: &mut Entry) -> StoredEntry {
    if let Payload::Normal(batch) = &mut entry.payload
        && batch.0.len() <= LOG_CACHE_COPY_BYTES_MAX
    {
        batch.0 = Bytes::copy_from_slice(&batch.0);
    }

    StoredEntry::new(&entry.log_id, &entry.payload)
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = RaftLog;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let state = self.0.state.borrow();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let (vote_copy, _pending) = (*vote, self.begin_write());
        self.0.store.run_log_job(move |file| file.save_vote(&vote_copy)).await?;
        self.0.state.borrow_mut().vote = Some(vote_copy);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut stored = Vec::new();
        {
            let mut state = self.0.state.borrow_mut();
            for mut entry in entries {
                let one = long_lived(|| copy_and_encode(&mut entry));
                state.push(entry, one.len());
                stored.push(one);
            }
        }
        let append = move |file: &mut log_file::LogFile| file.append(&stored);
        let pending = self.begin_write();
        let then = |done: Result<(), StoreError>| {
            drop(pending);
            flushed.io_completed(done.map_err(io::Error::from));
        };
        self.0.store.submit_log_job(append, then).await;
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.next_index();
        {
            let mut state = self.0.state.borrow_mut();
            while state.recent.back().is_some_and(|entry| entry.log_id.index() >= from) {
                let index = state.recent.pop_back().map_or(0, |entry| entry.log_id.index());
                state.recent_bytes -= state.entry_size(index);
            }
            let kept = from.saturating_sub(state.first) as usize;
            state.sizes.truncate(kept);
            state.last = last.min(state.last).max(state.purged);
        }
        Ok(self.0.store.run_log_job(move |file| file.truncate(from)).await?)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let leaves_a_hole = {
            let mut state = self.0.state.borrow_mut();
            if Some(upto) <= state.purged {
                return Ok(());
            }
            while state.recent.front().is_some_and(|e| e.log_id.index() <= upto.index()) {
                let index = state.recent.pop_front().map_or(0, |entry| entry.log_id.index());
                state.recent_bytes -= state.entry_size(index);
            }
            let purged_count = (upto.index() + 1).saturating_sub(state.first) as usize;
            let purged_count = purged_count.min(state.sizes.len());
            state.sizes.drain(..purged_count);
            state.first = upto.index() + 1;
            state.purged = Some(upto);
            let beyond = state.last < Some(upto);
            state.last = state.last.max(Some(upto));
            beyond
        };
        if leaves_a_hole {
            return Ok(self.0.store.run_log_job(move |file| file.purge_and_sync(upto)).await?);
        }
        let purge = move |file: &mut log_file::LogFile| {
            file.purge(upto);
            Ok(())
        };
        Ok(self.0.store.run_log_job(purge).await?)
    }
}
