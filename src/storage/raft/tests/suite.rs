//! Runs openraft's log storage and state machine test suite, plus nacre's own storage tests.

use super::{SimFiles, TestMachine, block_on, start_storage};
use crate::raft::files::Directory;
use crate::raft::log::RaftLog;
use crate::raft::machine::{AppliedState, Applier};
use crate::raft::store::redb_file::Identity;
use crate::raft::store::{StorageThreads, Store};
use crate::raft::types::{Entry, Membership, Payload, Types, log_id};
use openraft::StorageError;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use std::collections::BTreeSet;
use std::sync::Arc;
use tempfile::TempDir;

async fn build_log_and_applier(disk: StorageThreads) -> (RaftLog, Applier<TestMachine>) {
    let store = Store::new(disk).unwrap();
    let identity = Identity { node: 1, cluster: 2 };
    let opened = store.run_log_job(move |file| file.open(identity, false)).await.unwrap();
    let (_, head) = store.run_state_job(move |file| file.open(identity, true)).await.unwrap();
    let log = RaftLog::new(store.clone(), opened, head.applied).unwrap();
    let machine = TestMachine::default();
    let applied =
        AppliedState::new(store, log.clone(), machine, head.applied, head.membership).unwrap();
    (log, applied.new_applier().await)
}

struct SimStoreBuilder;

impl StoreBuilder<Types, RaftLog, Applier<TestMachine>> for SimStoreBuilder {
    async fn build(&self) -> Result<((), RaftLog, Applier<TestMachine>), StorageError<Types>> {
        let (log, applier) = build_log_and_applier(start_storage(&SimFiles::default())).await;
        Ok(((), log, applier))
    }
}

#[test]
fn passes_openraft_storage_suite() {
    block_on(Suite::test_all(SimStoreBuilder)).unwrap();
}

#[test]
fn a_membership_is_replicated_only_when_it_is_durable() {
    block_on(async {
        let files = SimFiles::default();
        let (mut log, _applier) = build_log_and_applier(start_storage(&files)).await;
        files.with_faults(|faults| faults.sync_ms = 200);
        let members = Membership::new_with_defaults(vec![BTreeSet::from([1, 2])], [1, 2]);
        let entry = Entry { log_id: log_id(0, 0), payload: Payload::Membership(members) };
        log.append([entry], IOFlushed::noop()).await.unwrap();
        assert_eq!(log.limited_get_log_entries(0, 1).await.unwrap().len(), 1);
        assert!(log.stall_duration().is_zero(), "the entry is still being written");
    });
}

struct DiskStoreBuilder;

impl StoreBuilder<Types, RaftLog, Applier<TestMachine>, TempDir> for DiskStoreBuilder {
    async fn build(&self) -> Result<(TempDir, RaftLog, Applier<TestMachine>), StorageError<Types>> {
        let dir = TempDir::new().unwrap();
        let disk = StorageThreads::start(Arc::new(Directory::new(dir.path()).unwrap())).unwrap();
        let (log, applier) = build_log_and_applier(disk).await;
        Ok((dir, log, applier))
    }
}

#[test]
fn passes_openraft_storage_suite_on_a_real_disk() {
    block_on(Suite::test_all(DiskStoreBuilder)).unwrap();
}
