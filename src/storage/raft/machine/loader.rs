//! Loads the checkpoint into memory, at startup and after a snapshot was installed.

use super::{AppliedState, Machine, MachineError};
use crate::raft::encoding::{Totals, table_of};
use crate::raft::error::StoreError;
use crate::raft::snapshot::{CheckpointReader, SnapshotStream};
use crate::raft::store::Store;
use crate::raft::store::state_file::{RecordBatch, RecordCursor};
use crate::raft::types::{SnapshotMeta, Types};
use futures_lite::future::zip;
use nacre_runtime::process::memory;
use nacre_shards::durable::Record;
use openraft::type_config::alias::SnapshotOf;
use openraft::{Snapshot, storage};

pub async fn load_checkpoint<M: Machine>(store: &Store, machine: &mut M) -> Result<(), StoreError> {
    let read = |cursor, totals| store.run_state_job(move |file| file.load_batch(cursor, totals));
    load_all_records(read, |record| machine.load_record(record)).await?;

    machine.finish_load();
    // The chunks were allocated and freed on different threads, so release their pages explicitly.
    memory::release_free_pages();
    Ok(())
}

/// Loads all records in batches, reading the next batch while the current one is loaded.
async fn load_all_records<F: Future<Output = Result<RecordBatch, StoreError>>>(
    read: impl Fn(Option<RecordCursor>, Totals) -> F,
    mut load: impl FnMut(Record) -> Result<(), MachineError>,
) -> Result<(), StoreError> {
    let mut chunk = read(None, Totals::default()).await?;
    loop {
        let (records, cursor, totals) = chunk;
        let Some(cursor) = cursor else { return load_records(&mut load, records) };
        let next = read(Some(cursor), totals);
        // Poll the read first, so that reading and loading run in parallel.
        let (next, loaded) = zip(next, async { load_records(&mut load, records) }).await;
        loaded?;
        chunk = next?;
    }
}

fn load_records(
    mut load: impl FnMut(Record) -> Result<(), MachineError>,
    records: Vec<Record>,
) -> Result<(), StoreError> {
    for record in records {
        let table = record.table;
        let key = record.key.clone();
        load(record).map_err(|error| {
            let key = key.escape_ascii();
            // The record's checksum is correct, so it is unsupported rather than corrupt.
            StoreError::unsupported(format_args!(
                "cannot load record {key} of table {table:?}: {error}"
            ))
        })?;
    }
    Ok(())
}

impl<M: Machine> AppliedState<M> {
    /// Replaces the state with a snapshot, first on disk in one transaction, then in memory. The
    /// vote and the log are unchanged. A disk error or an invalid chunk keeps the old state. If a
    /// record is unsupported, the snapshot stays on disk for a newer binary to load.
    pub(super) async fn install_snapshot(
        &self,
        meta: &SnapshotMeta,
        snapshot: SnapshotStream,
    ) -> Result<(), StoreError> {
        self.lock_checkpoints().await;
        let result = self.install_snapshot_locked(meta, snapshot).await;
        self.unlock_checkpoints();
        if let Err(error @ StoreError::Unsupported(_)) = &result {
            self.store.record_error(error);
        }
        result
    }

    async fn install_snapshot_locked(
        &self,
        meta: &SnapshotMeta,
        mut snapshot: SnapshotStream,
    ) -> Result<(), StoreError> {
        let mut tables = snapshot.totals.iter().flat_map(|totals| totals.0.keys());
        if let Some(unknown) = tables.find(|number| table_of(**number).is_none()) {
            return Err(StoreError::unsupported(format_args!(
                "a snapshot has unknown table {unknown}"
            )));
        }
        self.store.run_state_job(|file| file.begin_install()).await?;
        while let Some(chunk) = snapshot.chunks.next().await? {
            self.store.run_state_job(move |file| file.install_chunk(chunk)).await?;
        }
        let (last, membership) = (meta.last_log_id, meta.last_membership.clone());
        let kept = membership.clone();
        let expected = snapshot.totals.take();
        self.store.run_state_job(move |file| file.commit_install(last, kept, expected)).await?;
        self.pending.borrow_mut().clear();
        self.checkpointed.set(last);
        self.last.set(last);
        *self.membership.borrow_mut() = membership;
        self.reload_machine().await?;
        self.outputs.set_visible(last);
        Ok(())
    }

    /// Reloads the machine from the checkpoint. Holding the borrow across awaits is safe: openraft
    /// installs and applies in one task, and others use [`AppliedState::try_with_machine`].
    #[allow(clippy::await_holding_refcell_ref)]
    async fn reload_machine(&self) -> Result<(), StoreError> {
        let mut machine = self.machine.borrow_mut();
        while machine.next_preload_pass() {
            let read = |cursor, totals| {
                self.store.run_state_job(move |file| file.load_batch(cursor, totals))
            };
            load_all_records(read, |record| machine.preload(record)).await?;
        }
        machine.clear();
        load_checkpoint(&self.store, &mut *machine).await
    }

    /// Opens a snapshot of the checkpoint on disk. Fails if too many snapshots are being read.
    pub(in crate::raft) async fn open_snapshot(
        &self,
    ) -> Result<SnapshotOf<Types, SnapshotStream>, StoreError> {
        let (reader, head) = self.store.run_state_job(|file| file.open_reader()).await?;
        let chunks = Box::new(CheckpointReader::new(self.store.clone(), reader));
        let meta =
            storage::SnapshotMeta { last_log_id: head.applied, last_membership: head.membership };
        Ok(Snapshot { meta, snapshot: SnapshotStream { totals: Some(head.totals), chunks } })
    }
}
