//! Storage errors, classified by their consequence.

use std::fmt;
use std::io;

/// Why a storage operation failed. Each message is a sentence for an operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub enum StoreError {
    /// The disk is full: writes are rejected until there is space again.
    Full(String),
    /// The disk may have lost data. Writes are rejected until a restart, because a retry could
    /// falsely report success.
    Latched(String),
    /// The data on the disk is invalid or belongs to another node: the node does not start.
    Corrupt(String),
    /// The log or a snapshot has data of a newer release: the node halts.
    Unsupported(String),
    /// The storage request was invalid; the disk itself is healthy.
    Rejected(String),
}

impl StoreError {
    /// Builds the error for data that a newer release has written. `what` names the data.
    pub fn unsupported(what: impl fmt::Display) -> Self {
        StoreError::Unsupported(format!(
            "{what}; it was written by a newer nacre: upgrade this node and start it on the same \
             data directory"
        ))
    }

    pub fn message(&self) -> &str {
        match self {
            StoreError::Full(text)
            | StoreError::Latched(text)
            | StoreError::Corrupt(text)
            | StoreError::Unsupported(text)
            | StoreError::Rejected(text) => text,
        }
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        io::Error::other(error)
    }
}

pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
