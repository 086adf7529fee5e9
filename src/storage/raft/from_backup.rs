//! Creates the Raft files of a new node from a backup.
//!
//! The new node is the only member of a new group. Its log begins after the last entry of the
//! backup, and its vote has that entry's term, so everything it writes later is ordered after the
//! restored state.

use super::encoding::Totals;
use super::error::StoreError;
use super::files::StoreFiles;
use super::group::generate_identity;
use super::store::redb_file::Identity;
use super::store::{LogFile, StateFile, StoreContext};
use super::types::{Membership, StoredMembership, Vote, log_id};
use bytes::Bytes;
use openraft::impls::{BasicNode, leader_id_std};
use openraft::vote::RaftVote;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct RestoreMeta {
    /// Term and index of the last Raft log entry that the backup contains.
    pub term: u64,
    pub index: u64,
    /// The expected totals of the chunks' records, verified before the restore is committed.
    pub totals: Totals,
    pub address: String,
}

/// Creates the log and the checkpoint in an empty directory. Blocks, so never call it on a core.
/// Fails on a disk error, an unreadable or incomplete chunk, or contents that differ from `totals`,
/// and may then leave unfinished files in the directory.
pub fn create_store(
    files: Arc<dyn StoreFiles>,
    meta: RestoreMeta,
    chunks: impl Iterator<Item = std::io::Result<Bytes>>,
) -> Result<Identity, StoreError> {
    let rejected = |error: std::io::Error| StoreError::Rejected(error.to_string());
    let identity = generate_identity().map_err(rejected)?;
    let shared = StoreContext::new(files);
    let last = log_id(meta.term, meta.index);
    let leader = leader_id_std::LeaderId { term: meta.term, voted_for: identity.node };
    let mut log = LogFile::new(&shared);
    log.open(identity, false)?;
    log.save_vote(&Vote::from_leader_id(leader, false))?;
    log.purge_and_sync(last)?;
    log.close()?;
    let me = BTreeMap::from([(identity.node, BasicNode { addr: meta.address })]);
    let membership = Membership::new(vec![BTreeSet::from([identity.node])], me)
        .map_err(|error| StoreError::Rejected(error.to_string()))?;
    let membership = StoredMembership::new(Some(last), membership);
    let mut state = StateFile::new(&shared);
    state.open(identity, true)?;
    state.begin_install()?;
    for chunk in chunks {
        state.install_chunk(chunk.map_err(rejected)?)?;
    }
    state.commit_install(Some(last), membership, Some(meta.totals))?;
    state.close()?;
    Ok(identity)
}
