//! Detects that the files of a running node were removed, replaced or overwritten.
//!
//! Writes to such a file still succeed, but the next start would not find them. A removed or
//! replaced file is recognized by its inode, and an overwritten one by the absence of the node's
//! last write.

// The storage threads share these locks; no core takes them.
#![allow(clippy::disallowed_types)]

use super::PlainFile;
use crate::raft::NodeKind;
use crate::raft::store::state_file;
use redb::{BackendError, StorageBackend};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// Bytes of a write that are compared with the file. They cover the header of a commit in both
/// files, which has the commit's number.
const SAMPLE_BYTES: usize = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileLoss {
    Removed,
    /// The name now belongs to another file.
    Replaced,
    /// Another process has changed the content of the open file.
    Overwritten,
}

/// Watches the open files of one store. The first loss is kept until the process ends.
#[derive(Debug)]
pub struct FileWatch {
    data: PathBuf,
    kind: NodeKind,
    /// The files stay open, so that their inode numbers are not reused.
    files: Mutex<BTreeMap<PathBuf, Arc<WatchedFile>>>,
    loss: OnceLock<String>,
}

impl FileWatch {
    pub fn new(data: &Path, kind: NodeKind) -> Arc<Self> {
        let data = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
        Arc::new(Self { data, kind, files: Mutex::default(), loss: OnceLock::new() })
    }

    /// What has happened to a file, and the remedy; `None` while all are in place. Never blocks.
    pub fn loss(&self) -> Option<&str> {
        self.loss.get().map(String::as_str)
    }

    /// Records the loss of a file, after which the store acknowledges no write.
    pub fn report(&self, path: &Path, loss: FileLoss) {
        let verb = match loss {
            FileLoss::Removed => "removed",
            FileLoss::Replaced => "replaced",
            FileLoss::Overwritten => "overwritten",
        };
        // A backup reads the checkpoint, but not the log.
        let remedy = if loss == FileLoss::Overwritten && path.ends_with(state_file::NAME) {
            format!("Stop the node. {}", self.kind.start_remedy(&self.data))
        } else {
            self.kind.rescue_remedy(&self.data)
        };

        let path = path.display();
        self.loss.get_or_init(|| format!("{path} was {verb} while the node was running. {remedy}"));
    }

    /// Compares each file with what is at its path. Blocks, so never call it on a core.
    pub fn check(&self) {
        let files = lock(&self.files);
        let losses = files.iter().filter_map(|(path, file)| Some((path, file.find_loss(path)?)));

        // The checkpoint is last in the map, and its loss determines the remedy.
        for (path, loss) in losses.rev() {
            self.report(path, loss);
        }
    }

    /// Returns the watched file that was opened as `path`, or else watches the one from `open`.
    pub(super) fn open(
        self: &Arc<Self>,
        path: PathBuf,
        open: impl FnOnce() -> io::Result<File>,
    ) -> io::Result<Box<dyn StorageBackend>> {
        let mut files = lock(&self.files);
        let file = match files.get(&path) {
            Some(file) => file.clone(),
            None => Arc::new(WatchedFile {
                file: PlainFile(open()?),
                last_write: Mutex::default(),
                is_overwritten: AtomicBool::new(false),
            }),
        };

        files.insert(path, file.clone());
        Ok(Box::new(WatchedHandle { watch: self.clone(), file }))
    }

    /// Renames a file on behalf of the node itself.
    pub(super) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut files = lock(&self.files);
        fs::rename(from, to)?;

        match files.remove(from) {
            Some(file) => files.insert(to.to_owned(), file),
            None => files.remove(to),
        };
        Ok(())
    }

    /// Stops watching a file that the node itself is about to remove or replace.
    pub(super) fn forget(&self, path: &Path) {
        lock(&self.files).remove(path);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug, Default)]
struct LastWrite {
    offset: u64,
    /// The first bytes that were written; empty if they are not known to be in the file.
    sample: Vec<u8>,
    /// Only a synced write is compared, so that a disk error is not taken for another process.
    is_synced: bool,
}

#[derive(Debug)]
struct WatchedFile {
    file: PlainFile,
    last_write: Mutex<LastWrite>,
    is_overwritten: AtomicBool,
}

impl WatchedFile {
    /// An I/O error is no loss: the file's next read or write reports it.
    fn find_loss(&self, path: &Path) -> Option<FileLoss> {
        // If the lock is taken, a write is in progress, and has made the same comparison.
        if let Ok(last) = self.last_write.try_lock() {
            self.compare(&last);
        }
        if self.is_overwritten.load(Ordering::Acquire) {
            return Some(FileLoss::Overwritten);
        }

        let open = self.file.0.metadata().ok()?;
        match fs::metadata(path) {
            Ok(named) if (named.dev(), named.ino()) == (open.dev(), open.ino()) => None,
            Ok(_) => Some(FileLoss::Replaced),
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
                .then_some(FileLoss::Removed),
        }
    }

    fn compare(&self, last: &LastWrite) {
        if !last.is_synced {
            return;
        }

        let found = &mut [0; SAMPLE_BYTES][..last.sample.len()];
        let differs = match self.file.read(last.offset, found) {
            Ok(()) => *found != *last.sample,
            Err(error) => io::Error::from(error).kind() == ErrorKind::UnexpectedEof,
        };
        self.is_overwritten.fetch_or(differs, Ordering::AcqRel);
    }
}

#[derive(Debug)]
struct WatchedHandle {
    watch: Arc<FileWatch>,
    file: Arc<WatchedFile>,
}

impl WatchedHandle {
    /// Fails for an overwritten file: its content is not the node's, and must stay as it is.
    fn intact_file(&self) -> io::Result<&PlainFile> {
        if !self.file.is_overwritten.load(Ordering::Acquire) {
            return Ok(&self.file.file);
        }

        self.watch.check();
        Err(io::Error::other("another process has overwritten the file"))
    }

    /// Looks for the last write before a change would hide that it is gone.
    fn begin_change(&self) -> MutexGuard<'_, LastWrite> {
        let last = lock(&self.file.last_write);
        self.file.compare(&last);
        last
    }
}

impl StorageBackend for WatchedHandle {
    fn len(&self) -> Result<u64, BackendError> {
        self.intact_file()?.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.intact_file()?.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut last = self.begin_change();
        let kept = len.saturating_sub(last.offset).min(SAMPLE_BYTES as u64);
        last.sample.truncate(kept as usize);

        self.intact_file()?.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let synced = self.intact_file()?.sync_data();
        lock(&self.file.last_write).is_synced = synced.is_ok();
        synced
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut last = self.begin_change();
        last.is_synced = false;
        last.sample.clear();
        self.intact_file()?.write(offset, data)?;

        last.offset = offset;
        last.sample.extend_from_slice(&data[..data.len().min(SAMPLE_BYTES)]);
        Ok(())
    }
}
