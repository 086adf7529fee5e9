//! Errors of scheduled backups.

use crate::local_admin::wire::CommandError;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug)]
pub struct FileError {
    action: &'static str,
    path: PathBuf,
    source: io::Error,
}

impl FileError {
    /// Returns a closure for `map_err`. `action` is a verb such as "create".
    pub fn at(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self { action, path, source }
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "failed to {} {}: {}", self.action, self.path.display(), self.source)
    }
}

#[derive(Debug)]
pub enum BackupError {
    File(FileError),
    /// Copying or verifying the state failed.
    Copy(CommandError),
    /// The backup would leave the data directory's file system with less than its reserve.
    Space {
        free_bytes: u64,
        needed_bytes: u64,
    },
    /// The backup was written, but an old one could not be deleted.
    Retention(FileError),
    /// The backup was written, but may lack acknowledged writes. Holds the reason.
    Stale(String),
    Overdue(Duration),
    Thread(io::Error),
}

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(error) => error.fmt(f),
            Self::Copy(cause) => f.write_str(&cause.text),
            Self::Space { free_bytes, needed_bytes } => write!(
                f,
                "the backup directory shares a file system with the data directory, which has \
                 {free_bytes} bytes free; the backup and nacre.store.reserve-bytes need \
                 {needed_bytes}"
            ),
            Self::Retention(error) => write!(f, "an old backup was not deleted: {error}"),
            Self::Stale(reason) => write!(f, "it was written, but may be stale: {reason}"),
            Self::Overdue(limit) => write!(f, "still running after {} s", limit.as_secs()),
            Self::Thread(error) => write!(f, "the worker thread failed: {error}"),
        }
    }
}

impl std::error::Error for BackupError {}

impl From<FileError> for BackupError {
    fn from(error: FileError) -> Self {
        Self::File(error)
    }
}

impl From<CommandError> for BackupError {
    fn from(error: CommandError) -> Self {
        Self::Copy(error)
    }
}
