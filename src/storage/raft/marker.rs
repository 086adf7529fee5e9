//! Empty marker files that record a step in the creation of a node's store, for its next start.

use std::fs::{self, File};
use std::io;
use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Marker {
    /// The node has found an existing cluster but is not a voter yet. It must not bootstrap, and
    /// must not treat its absence from the membership as a removal.
    Joining,
    /// The node is the first member of a bootstrapped, restored or recovered cluster. With a member
    /// list, it serves only after enough of the listed nodes have joined it.
    Forming,
    /// The store has held a config. This marker is in the data directory, to outlast `raft/`.
    StoreCreated,
}

impl Marker {
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Forming => "forming",
            Self::StoreCreated => "store.created",
        }
    }

    pub fn is_set(self, dir: &Path) -> bool {
        dir.join(self.file_name()).exists()
    }

    /// Creates the file. It is durable when this returns.
    pub fn set(self, dir: &Path) -> io::Result<()> {
        File::create(dir.join(self.file_name()))?.sync_all()?;
        File::open(dir)?.sync_all()
    }

    /// Removes the file if it exists. The removal is durable when this returns.
    pub fn clear(self, dir: &Path) -> io::Result<()> {
        if self.is_set(dir) {
            fs::remove_file(dir.join(self.file_name()))?;
            File::open(dir)?.sync_all()?;
        }
        Ok(())
    }
}
