//! The Raft group with its log and checkpoints, and encryption at rest.
//!
//! A [`raft::Group`] runs openraft on the Raft core, the last core of a node. It replicates
//! commands as opaque bytes and applies them to a [`raft::Machine`]. [`raft::StorageThreads`] runs
//! the threads `raft-log`, which appends to `log.wal`, and `raft-state`, which writes checkpoints
//! to `state.redb`. Both use [`raft::StoreFiles`], optionally encrypted by an [`at_rest::DataKey`].
//!
//! * [`raft::Group::propose`] reports success only after a quorum has the command on disk and this
//!   node has applied it.
//! * Commands are applied in log order. [`raft::Machine::expose_applied`] exposes their result
//!   before any of them is acknowledged.
//! * Startup loads the last checkpoint and replays the log, which is never purged beyond it.
//! * Every record has a checksum. A failed fsync is never retried: the store rejects further
//!   writes.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod at_rest;
pub mod raft;
