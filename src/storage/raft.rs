//! Durable storage: one Raft group, its log, and checkpoints of the replicated state.

pub mod check;
mod counters;
mod decode_error;
pub mod encoding;
mod error;
pub mod files;
pub mod from_backup;
pub mod group;
pub mod limits;
mod log;
mod machine;
pub mod marker;
pub mod messages;
pub mod network;
mod remedy;
pub mod runtime;
mod snapshot;
mod spool;
pub mod store;
pub mod timing;
pub mod types;

/// Directory of the Raft files, inside the data directory.
pub const DIR: &str = "raft";

pub fn is_new_store(dir: &std::path::Path) -> bool {
    store::FILES.iter().all(|name| !dir.join(name).exists())
}

pub use counters::{CounterSnapshot, Counters};
pub use decode_error::DecodeError;
pub use error::StoreError;
pub use files::{Directory, StoreFiles};
pub use group::{Group, GroupStatus, ProposeError, RaftRole, Settings, State};
pub use machine::{Machine, MachineError};
pub use remedy::NodeKind;
pub use store::StorageThreads;

#[cfg(test)]
mod tests;
