//! Classifies a storage file's errors by their consequence for the node.

use super::StoreContext;
use super::redb_file::FileError;
use crate::raft::error::{StoreError, is_disk_full};

/// Keeps a file's first error; later ones are usually its consequence.
#[derive(Debug)]
pub struct FirstError {
    shared: StoreContext,
    name: &'static str,
    first: Option<StoreError>,
}

impl FirstError {
    pub fn new(shared: &StoreContext, name: &'static str) -> Self {
        Self { shared: shared.clone(), name, first: None }
    }

    pub fn is_set(&self) -> bool {
        self.first.is_some()
    }

    pub fn clear(&mut self) {
        self.first = None;
    }

    /// Classifies and records an error. If an earlier error caused it, returns the earlier one.
    pub fn record(&mut self, operation: &str, file_error: FileError) -> StoreError {
        let is_secondary = matches!(
            file_error,
            FileError::Redb(redb::Error::PreviousIo | redb::Error::DatabaseClosed)
        );
        if is_secondary && let Some(first) = &self.first {
            return first.clone();
        }
        let path = self.display_path();
        let store_error = match file_error {
            FileError::Redb(redb::Error::Io(error)) => self.classify_io(operation, &error),
            FileError::Redb(redb::Error::Corrupted(reason)) => corruption_error(&path, &reason),
            FileError::Redb(
                error @ (redb::Error::TableDoesNotExist(_)
                | redb::Error::TableTypeMismatch { .. }
                | redb::Error::TableIsMultimap(_)
                | redb::Error::TypeDefinitionChanged { .. }),
            ) => corruption_error(&path, &error.to_string()),
            FileError::Redb(redb::Error::UpgradeRequired(version)) => {
                StoreError::Corrupt(format!("{path}: unsupported redb format {version}"))
            }
            FileError::Redb(error) => StoreError::Latched(format!(
                "{path}: failed to {operation}: {error}; writes are disabled until a restart"
            )),
            FileError::Invalid(reason) => corruption_error(&path, &reason),
        };
        self.first.get_or_insert_with(|| store_error.clone());
        store_error
    }

    pub fn classify_io(&self, operation: &str, error: &std::io::Error) -> StoreError {
        let path = self.display_path();
        if self.shared.health.has_sync_failed() {
            StoreError::Latched(format!(
                "{path}: fsync failed ({error}): written data may be lost, and a retry could \
                 hide the loss; check the disk, then restart nacre"
            ))
        } else if is_disk_full(error) {
            StoreError::Full(format!("{path}: failed to {operation}: {error}; free disk space"))
        } else {
            StoreError::Latched(format!(
                "{path}: failed to {operation}: {error}; check the disk, then restart nacre. If that \
                 fails too, run `nacre verify`"
            ))
        }
    }

    fn display_path(&self) -> String {
        self.shared.files.display_path(self.name)
    }
}

fn corruption_error(path: &str, reason: &str) -> StoreError {
    StoreError::Corrupt(format!("{path}: {reason}; run `nacre verify` to list all errors"))
}
