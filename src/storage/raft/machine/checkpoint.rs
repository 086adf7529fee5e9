//! Tracks the records changed since the last checkpoint, and writes the next checkpoint.

use super::{AppliedState, Machine};
use crate::raft::encoding::Totals;
use crate::raft::error::StoreError;
use crate::raft::limits::{CHECKPOINT_BYTES, CHECKPOINT_COMMANDS, CHECKPOINT_WAITING_BYTES_MAX};
use crate::raft::types::{LogId, StoredMembership};
use bytes::Bytes;
use nacre_runtime::executor;
use nacre_shards::durable::{Record, Table};
use std::collections::HashMap;
use std::rc::Rc;

/// Changed records, with the latest value of each key.
#[derive(Debug, Default)]
pub struct PendingRecords {
    records: HashMap<(Table, Bytes), Option<Bytes>, ahash::RandomState>,
    bytes: usize,
    /// Commands applied since the last checkpoint was taken.
    pub commands: u64,
}

/// The changes that one checkpoint writes, which cover all log entries up to `last`.
pub(super) struct Changes {
    records: Vec<Record>,
    commands: u64,
    last: Option<LogId>,
    membership: StoredMembership,
}

/// Memory overhead per record (map entry, spare capacity). It can exceed the record's own size.
const RECORD_OVERHEAD_BYTES: usize = 256;

fn record_bytes(key_bytes: usize, value: Option<&Bytes>) -> usize {
    RECORD_OVERHEAD_BYTES + key_bytes + value.map_or(0, Bytes::len)
}

impl PendingRecords {
    pub fn add(&mut self, records: &mut Vec<Record>) {
        for Record { table, key, value } in records.drain(..) {
            let key_bytes = key.len();
            self.bytes += record_bytes(key_bytes, value.as_ref());
            if let Some(old) = self.records.insert((table, key), value) {
                self.bytes -= record_bytes(key_bytes, old.as_ref());
            }
        }
    }

    /// A record's pending value: `Some(None)` if it was removed, `None` if it is unchanged.
    pub fn get(&self, table: Table, key: &Bytes) -> Option<Option<Bytes>> {
        self.records.get(&(table, key.clone())).cloned()
    }

    /// Requeues the records of a failed checkpoint, unless their keys have newer values.
    fn requeue(&mut self, records: Vec<Record>, commands: u64) {
        for Record { table, key, value } in records {
            if let std::collections::hash_map::Entry::Vacant(slot) =
                self.records.entry((table, key))
            {
                self.bytes += record_bytes(slot.key().1.len(), value.as_ref());
                slot.insert(value);
            }
        }
        self.commands += commands;
    }

    fn take(&mut self) -> (Vec<Record>, u64) {
        let records = self.records.drain();
        let records = records.map(|((table, key), value)| Record { table, key, value }).collect();
        self.bytes = 0;
        // Release the capacity that a burst of writes has allocated.
        self.records.shrink_to(CHECKPOINT_COMMANDS as usize);
        (records, std::mem::take(&mut self.commands))
    }

    /// Drops all records, because a snapshot has replaced the state.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

impl<M: Machine> AppliedState<M> {
    /// Sets the size limit of the pending records, capped at [`CHECKPOINT_WAITING_BYTES_MAX`].
    pub fn limit_pending_bytes(&self, bytes: u64) {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.pending_bytes_max.set(bytes.clamp(CHECKPOINT_BYTES, CHECKPOINT_WAITING_BYTES_MAX));
    }

    pub(super) fn is_checkpoint_due(&self) -> bool {
        let pending = self.pending.borrow();
        pending.commands >= CHECKPOINT_COMMANDS || pending.bytes >= CHECKPOINT_BYTES
    }

    pub fn has_unsaved_entries(&self) -> bool {
        self.last.get() > self.checkpointed.get()
    }

    /// Starts a checkpoint in the background. If one is already being written, starts none, but
    /// waits while the pending records exceed their size limit.
    pub(super) async fn start_checkpoint_or_wait(this: &Rc<Self>) {
        if !this.is_checkpointing.get() {
            this.is_checkpointing.set(true);
            let applied = this.clone();
            executor::spawn(async move {
                // On failure, the store records the error, which the Raft group checks every
                // second, and the records stay pending for the next checkpoint.
                if applied.write_checkpoint().await.is_ok()
                    && let Some(then) = &*applied.on_checkpoint.borrow()
                {
                    then();
                }
            })
            .detach();
            return;
        }
        let is_over_limit = || {
            this.pending.borrow().bytes >= this.pending_bytes_max.get()
                && this.is_checkpointing.get()
        };
        this.checkpoint_waiters.wait_until(|| !is_over_limit()).await;
    }

    /// Waits for any checkpoint in progress, then writes a checkpoint of all applied state.
    pub async fn checkpoint_now(&self) -> Result<(), StoreError> {
        self.lock_checkpoints().await;
        self.write_checkpoint().await
    }

    /// Waits for any checkpoint in progress, then blocks new ones until `unlock_checkpoints`.
    pub(super) async fn lock_checkpoints(&self) {
        self.checkpoint_waiters.wait_until(|| !self.is_checkpointing.replace(true)).await;
    }

    pub async fn without_checkpoints<T>(&self, work: impl Future<Output = T>) -> T {
        self.lock_checkpoints().await;
        let done = work.await;
        self.unlock_checkpoints();
        done
    }

    pub(super) fn unlock_checkpoints(&self) {
        self.is_checkpointing.set(false);
        self.checkpoint_waiters.wake_all();
    }

    async fn write_checkpoint(&self) -> Result<(), StoreError> {
        self.write_changes(self.take_pending_changes()).await.map(drop)
    }

    /// Takes the pending changes for `write_changes`. Call `lock_checkpoints` first.
    pub(super) fn take_pending_changes(&self) -> Changes {
        let (records, commands) = self.pending.borrow_mut().take();
        Changes { records, commands, last: self.last.get(), membership: self.membership() }
    }

    /// Writes a checkpoint, releases the checkpoint lock, and returns the record totals.
    pub(super) async fn write_changes(&self, changes: Changes) -> Result<Totals, StoreError> {
        let Changes { mut records, commands, last, membership } = changes;
        let job = move |file: &mut crate::raft::store::StateFile| {
            let result = file.write_checkpoint(&mut records, last, membership);
            Ok((result, records))
        };
        // If the storage thread has ended, these records are lost, but nothing more is written.
        let (result, records) =
            self.store.run_state_job(job).await.unwrap_or_else(|f| (Err(f), Vec::new()));
        match &result {
            Ok(_) => self.checkpointed.set(last),
            Err(error) => {
                self.store.record_error(error);
                self.pending.borrow_mut().requeue(records, commands);
            }
        }
        self.unlock_checkpoints();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(key: &'static str, value: Option<&'static str>) -> Record {
        let value = value.map(|value| Bytes::from_static(value.as_bytes()));
        Record { table: Table::Config, key: Bytes::from_static(key.as_bytes()), value }
    }

    #[test]
    fn later_pending_record_replaces_earlier_one_with_same_key() {
        let mut pending = PendingRecords::default();
        pending.add(&mut vec![record("a", Some("1")), record("a", Some("22")), record("b", None)]);
        assert_eq!(pending.bytes, 4 + 2 * RECORD_OVERHEAD_BYTES);
        let (mut records, _) = pending.take();
        records.sort_by(|a, b| a.key.cmp(&b.key));
        assert_eq!(records, [record("a", Some("22")), record("b", None)]);
        assert_eq!(pending.bytes, 0);
    }

    #[test]
    fn requeued_checkpoint_records_do_not_overwrite_newer_ones() {
        let mut pending = PendingRecords::default();
        pending.add(&mut vec![record("a", Some("new"))]);
        pending.requeue(vec![record("a", Some("old")), record("b", Some("kept"))], 2);
        assert_eq!((pending.bytes, pending.commands), (9 + 2 * RECORD_OVERHEAD_BYTES, 2));
        let (mut records, _) = pending.take();
        records.sort_by(|a, b| a.key.cmp(&b.key));
        assert_eq!(records, [record("a", Some("new")), record("b", Some("kept"))]);
    }
}
