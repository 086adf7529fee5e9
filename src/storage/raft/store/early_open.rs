//! Reads `state.redb` on a thread of its own while another thread is still opening it. Opening is
//! slow because redb rebuilds its free list.
//!
//! Reading begins when redb has verified every page's checksum ([`PagesVerifiedSignal`]), so no
//! page is corrupt. The loaded records are used only if all were read, they match the checkpoint's
//! totals, and the opened file has the same checkpoint metadata. Otherwise they are loaded again
//! from the opened file.

use super::StoreContext;
use super::redb_file::{FileError, META};
use super::state_file::{self, CheckpointMeta, RecordBatch, RecordCursor, read_checkpoint_meta};
use super::worker::WorkerState;
use crate::raft::encoding::Totals;
use crate::raft::error::StoreError;
use crate::raft::files::{Overlay, StoreFiles};
use crate::raft::limits::STORE_CACHE_BYTES;
use nacre_runtime::process::memory;
use redb::{
    BackendError, Builder, Database, ReadTransaction, ReadableDatabase, RepairSession,
    StorageBackend,
};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{fmt, io};

/// One-shot signal that every page of the file has a valid checksum. Dropped without signalling if
/// a page is corrupt or no check was needed.
#[derive(Debug)]
pub struct PagesVerifiedSignal {
    signal: SyncSender<()>,
    opened: Receiver<()>,
    rolled_back: Cell<bool>,
}

/// Receives the [`PagesVerifiedSignal`]. The thread that opens the file blocks until this value is
/// dropped, so the file, including its header, stays unchanged.
#[derive(Debug)]
pub struct PagesVerifiedWaiter {
    signal: Receiver<()>,
    _opened: SyncSender<()>,
}

impl PagesVerifiedSignal {
    /// redb's repair progress at the start of its second pass, when all pages have been checked.
    pub const PAGES_CHECKED: f64 = 0.5;

    pub fn new() -> (Self, PagesVerifiedWaiter) {
        let ((signal, receiver), (opening, opened)) = (sync_channel(1), sync_channel(1));
        let verified = Self { signal, opened, rolled_back: Cell::new(false) };
        (verified, PagesVerifiedWaiter { signal: receiver, _opened: opening })
    }

    /// Observes redb's progress while it checks the file. A progress value between the beginning
    /// and the end of the first pass means that the last commit was torn and is being rolled back.
    /// The file will then still change, so no signal is sent.
    pub fn on_progress(&self, session: &RepairSession) {
        let progress = session.progress();
        if progress > 0.0 && progress < Self::PAGES_CHECKED {
            self.rolled_back.set(true);
        }
        let is_verified = progress >= Self::PAGES_CHECKED && !self.rolled_back.get();
        if is_verified && self.signal.try_send(()).is_ok() {
            // Wait until the reader has opened the file or failed. This takes about a millisecond.
            let _ = self.opened.recv();
        }
    }
}

/// Reader of `state.redb` on a dedicated thread. It opens the file through an [`Overlay`], so the
/// file is never modified.
pub struct EarlyReader {
    files: Arc<dyn StoreFiles>,
    database: Option<Database>,
    closed: Arc<AtomicBool>,
}

impl fmt::Debug for EarlyReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EarlyReader").field("files", &self.files).finish_non_exhaustive()
    }
}

impl EarlyReader {
    pub fn new(shared: &StoreContext) -> Self {
        Self { files: shared.files.clone(), database: None, closed: Arc::default() }
    }

    /// Waits for the page verification, then opens the file if it needs no repair, i.e. if its last
    /// commit was a checkpoint. Errors are always [`StoreError::Rejected`], and not fatal.
    pub fn open(&mut self, waiter: PagesVerifiedWaiter) -> Result<CheckpointMeta, StoreError> {
        waiter.signal.recv().map_err(|_| rejected_error("page verification failed"))?;
        let file = self.files.open(state_file::NAME).map_err(rejected_error)?;
        let overlay = Overlay::new(file).map_err(rejected_error)?;
        let mut builder = Builder::new();
        builder.set_cache_size(STORE_CACHE_BYTES);
        builder.set_repair_callback(RepairSession::abort);
        let backend = ClosableOverlay { overlay, closed: self.closed.clone() };
        self.database = Some(builder.create_with_backend(backend).map_err(rejected_error)?);
        self.with_read_txn(|txn| read_checkpoint_meta(&txn.open_table(META)?))
    }

    pub fn load_batch(
        &mut self,
        cursor: Option<RecordCursor>,
        totals: Totals,
    ) -> Result<RecordBatch, StoreError> {
        self.with_read_txn(|txn| state_file::read_record_batch(txn, cursor, totals))
    }

    pub fn close(&mut self) {
        // Close the overlay first, or redb would write an unnecessary final commit.
        self.closed.store(true, Ordering::Release);
        self.database = None;
        memory::release_free_pages();
    }

    fn with_read_txn<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, FileError>,
    ) -> Result<T, StoreError> {
        let database =
            self.database.as_ref().ok_or_else(|| rejected_error("the file is not open"))?;
        let txn = database.begin_read().map_err(rejected_error)?;
        work(&txn).map_err(|error| rejected_error(format!("{error:?}")))
    }
}

fn rejected_error(reason: impl ToString) -> StoreError {
    StoreError::Rejected(reason.to_string())
}

impl WorkerState for EarlyReader {
    fn maintain(&mut self, _: bool) {}
}

#[derive(Debug)]
struct ClosableOverlay {
    overlay: Overlay,
    closed: Arc<AtomicBool>,
}

impl ClosableOverlay {
    fn overlay_if_open(&self) -> io::Result<&Overlay> {
        let closed = self.closed.load(Ordering::Acquire);
        if closed {
            Err(io::Error::other("the startup reader is closed"))
        } else {
            Ok(&self.overlay)
        }
    }
}

impl StorageBackend for ClosableOverlay {
    fn len(&self) -> Result<u64, BackendError> {
        self.overlay_if_open()?.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.overlay_if_open()?.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.overlay_if_open()?.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.overlay_if_open()?.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.overlay_if_open()?.write(offset, data)
    }
}
