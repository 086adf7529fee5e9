//! Tests of data from newer releases, the cluster version, and checkpoints at entry boundaries.

use super::*;
use crate::raft::Machine;
use crate::raft::MachineError;
use crate::raft::check::{CheckDepth, check_files};
use crate::raft::encoding::{Totals, encode_chunk, record_checksum};
use crate::raft::limits::{BATCH_COMMANDS_MAX, CHUNK_BYTES};
use crate::raft::messages::{Request, Response};
use crate::raft::types::{SnapshotMeta, StoredMembership, Vote, log_id};
use nacre_runtime::executor::yield_now;
use nacre_shards::durable::state::ReplicatedState;
use nacre_shards::durable::{Record, Table};

/// Stores each command in the table that its first byte names, with its position as the key.
#[derive(Default)]
struct RecordingMachine {
    /// Simulates an older release, which rejects commands that contain a `!`.
    is_older: bool,
    records: usize,
}

impl Machine for RecordingMachine {
    type Output = ();

    fn check_supported(&self, command: &[u8]) -> Result<(), MachineError> {
        if self.is_older && command.contains(&b'!') { Err("unknown".into()) } else { Ok(()) }
    }

    fn apply(&mut self, position: u64, command: &Bytes, records: &mut Vec<Record>) {
        let table = crate::raft::encoding::table_of(command[0]).unwrap();
        let key = Bytes::copy_from_slice(&position.to_be_bytes());
        records.push(Record { table, key, value: Some(command.clone()) });
        self.records += 1;
    }

    fn expose_applied(&mut self) {}

    fn finish_load(&mut self) {}

    fn clear(&mut self) {
        self.records = 0;
    }

    fn load_record(&mut self, _: Record) -> Result<(), MachineError> {
        self.records += 1;
        Ok(())
    }
}

/// Loads records into the real replicated state, which rejects unknown formats. Ignores commands.
struct LoadOnlyMachine(ReplicatedState);

impl Machine for LoadOnlyMachine {
    type Output = ();

    fn apply(&mut self, _: u64, _: &Bytes, _: &mut Vec<Record>) {}

    fn expose_applied(&mut self) {}

    fn finish_load(&mut self) {}

    fn clear(&mut self) {
        self.0.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        Ok(self.0.load(record)?)
    }
}

async fn open_load_only(files: &SimFiles) -> Result<Group<LoadOnlyMachine>, StoreError> {
    open_with_machine(files, LoadOnlyMachine(ReplicatedState::new(Arc::default()))).await
}

async fn open_with_machine<M: Machine>(
    files: &SimFiles,
    machine: M,
) -> Result<Group<M>, StoreError> {
    let settings = Settings { reserve_bytes: 0, ..Settings::default() };
    with_timeout(Group::open(start_storage(files), settings, machine)).await
}

#[test]
fn startup_loads_all_tables_except_the_disk_only_one() {
    block_on(async {
        let files = SimFiles::default();
        let group = open_with_machine(&files, RecordingMachine::default()).await.unwrap();
        // The records are large enough that each table spans several chunks.
        for table in [Table::Global, Table::DISK_ONLY, Table::Cluster].repeat(4) {
            group.propose_and_wait(vec![table as u8; CHUNK_BYTES / 2].into()).await.unwrap();
        }
        with_timeout(group.stop()).await;
        let group = open_with_machine(&files, RecordingMachine::default()).await.unwrap();
        assert_eq!(group.with_machine(|machine| machine.records), 8);
        with_timeout(group.stop()).await;
    });
}

#[test]
fn unknown_command_halts_node_and_newer_binary_resumes_at_its_entry() {
    block_on(async {
        let (files, older) =
            (SimFiles::default(), || RecordingMachine { is_older: true, records: 0 });
        let group = open_with_machine(&files, older()).await.unwrap();
        group.propose_and_wait(Bytes::from_static(b"\x01")).await.unwrap();
        let before = group.status().applied;
        for command in [&b"\x01"[..], b"\x01!", b"\x01"] {
            group.propose(Bytes::from_static(command), |outcome| assert!(outcome.is_err()));
        }
        wait_until(|| group.unsupported_data_error().is_some()).await;
        assert_eq!(
            (group.with_machine(|machine| machine.records), group.status().applied),
            (1, before)
        );
        group.checkpoint().await.unwrap();
        assert_eq!(group.status().checkpointed, before);
        with_timeout(group.stop()).await;
        let error = open_with_machine(&files, older()).await.err();
        assert!(matches!(error, Some(StoreError::Unsupported(_))), "{error:?}");
        let group = open_with_machine(&files, RecordingMachine::default()).await.unwrap();
        assert_eq!(group.with_machine(|machine| machine.records), 4);
        with_timeout(group.stop()).await;
    });
}

/// A partly applied entry in a checkpoint would have its first commands applied twice after a load.
#[test]
fn checkpoint_never_contains_a_partly_applied_entry() {
    block_on(async {
        let files = SimFiles::default();
        let group = open_with_machine(&files, RecordingMachine::default()).await.unwrap();
        let before = group.status().applied;
        for _ in 0..BATCH_COMMANDS_MAX {
            group.propose(Bytes::from_static(b"\x01"), |outcome| outcome.unwrap());
        }
        while group.with_machine(|machine| machine.records) == 0 {
            yield_now().await;
        }
        assert_eq!(group.status().applied, before, "the entry is partly applied");
        group.checkpoint().await.unwrap();
        let head =
            check_files(&files_after_kill(&files), CheckDepth::Quick).unwrap().state.unwrap().head;
        assert_eq!((head.applied.map(|id| id.index()), head.totals.record_count()), (before, 0));
        with_timeout(group.stop()).await;
    });
}

/// Sends a snapshot with one record, as a leader of a later term.
async fn send_snapshot(group: &Group<LoadOnlyMachine>, table: u8, key: &[u8]) -> Response {
    let mut totals = Totals::default();
    let known = crate::raft::encoding::table_of(table);
    totals.add_record(table, known.map_or(0, |table| record_checksum(table, key, b"\x01")), 1);
    let last_log_id = Some(log_id(9, 100));
    let meta = SnapshotMeta { last_log_id, last_membership: StoredMembership::default() };
    let vote = Vote::new_committed(9, 7);
    let begin = Request::SnapshotBegin { vote, meta, totals: Some(totals) };
    let chunk = Request::SnapshotChunk(encode_chunk([(table, key, &b"\x01"[..])].into_iter()));
    let mut response = Bytes::new();
    for request in [begin, chunk, Request::SnapshotEnd] {
        response = with_timeout(group.handle(7, "leader:1", request.encode())).await;
    }
    Response::decode(response).unwrap()
}

#[test]
fn a_snapshot_with_an_unknown_table_halts_the_node_and_changes_nothing() {
    block_on(async {
        let files = SimFiles::default();
        let group = open_load_only(&files).await.unwrap();
        assert!(matches!(send_snapshot(&group, 200, b"key").await, Response::Failed(_)));
        assert!(group.unsupported_data_error().unwrap().message().contains("unknown table 200"));
        with_timeout(group.stop()).await;
        let group = open_load_only(&files).await.unwrap();
        assert!(group.status().applied < Some(100));
        with_timeout(group.stop()).await;
    });
}

#[test]
fn unknown_snapshot_record_halts_node_and_newer_binary_loads_it() {
    block_on(async {
        let files = SimFiles::default();
        let group = open_load_only(&files).await.unwrap();
        let response = send_snapshot(&group, Table::Global as u8, b"of the future").await;
        assert!(matches!(response, Response::Failed(_)));
        assert!(group.unsupported_data_error().unwrap().message().contains("of the future"));
        with_timeout(group.stop()).await;
        assert!(matches!(open_load_only(&files).await.err(), Some(StoreError::Unsupported(_))));
        let group = open_with_machine(&files, RecordingMachine::default()).await.unwrap();
        assert_eq!(
            (group.with_machine(|machine| machine.records), group.status().applied),
            (1, Some(100))
        );
        with_timeout(group.stop()).await;
    });
}
