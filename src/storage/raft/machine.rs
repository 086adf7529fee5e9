//! Applies Raft entries to the in-memory state in log order, and checkpoints the changes to disk.

mod checkpoint;
mod digests;
mod loader;
mod outputs;

pub use loader::load_checkpoint;
pub use outputs::OutputGuard;

use super::encoding::unpack_batch;
use super::error::StoreError;
use super::limits::{
    APPLY_SLICE_COMMANDS, CHECKPOINT_WAITING_BYTES_MAX, POSITION_BITS, PUBLISH_COMMANDS_MAX,
};
use super::log::RaftLog;
use super::runtime::{LocalGuard, LocalMutex, WakerSet};
use super::snapshot::SnapshotStream;
use super::store::{StateFile, Store};
use super::types::{Entry, LogId, Outputs, Payload, SnapshotMeta, StoredMembership, Types};
use bytes::Bytes;
use checkpoint::PendingRecords;
use digests::StateDigests;
use futures_lite::{Stream, StreamExt};
use nacre_runtime::executor;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::{Record, Table, version};
use openraft::OptionalSend;
use openraft::async_runtime::Mutex;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use outputs::RecentOutputs;
use std::cell::{Cell, RefCell};
use std::fmt::{Debug, Display};
use std::io;
use std::rc::Rc;

/// A type-erased error of a [`Machine`]. The Raft group only reports it, and never inspects it.
pub type MachineError = Box<dyn std::error::Error>;

pub trait Machine: 'static {
    /// The result of a command. An invalid command yields an error output; applying never fails.
    type Output: Clone + Debug + 'static;

    /// Fails if the command needs a newer binary; the node then halts before applying the entry.
    /// Called for every command of a committed entry before the first one is applied.
    fn check_supported(&self, _command: &[u8]) -> Result<(), MachineError> {
        Ok(())
    }

    /// Whether the command only deletes data. A leader writes it even below its disk reserve,
    /// without a queue limit, so it must be one that clients cannot propose.
    fn frees_space(_command: &[u8]) -> bool {
        false
    }

    /// Whether the command adds to the count of applied commands.
    fn is_counted(_command: &[u8]) -> bool {
        true
    }

    /// Applies one command. `at` is its position: the entry's index × 1,024 + its offset in the
    /// entry. Positions increase strictly and are the same on every member. Changed records are
    /// pushed to `records` with their new values. The command shares the memory of its entry, so
    /// copy anything that is kept for long.
    fn apply(&mut self, at: u64, command: &Bytes, records: &mut Vec<Record>) -> Self::Output;

    /// Publishes the applied changes to readers and to the other cores. Called after commands are
    /// applied and before their replies are sent.
    fn expose_applied(&mut self);

    /// Called before a snapshot is loaded. While it returns `true`, every record of the snapshot is
    /// passed to [`Machine::preload`], so that the machine can free what the snapshot replaces.
    fn next_preload_pass(&mut self) -> bool {
        false
    }

    fn preload(&mut self, _record: Record) -> Result<(), MachineError> {
        Ok(())
    }

    fn clear(&mut self);

    /// Loads one record of a checkpoint or snapshot. Its bytes are a slice of a larger buffer, so
    /// copy what is kept. If the record is invalid, the node does not start.
    fn load_record(&mut self, record: Record) -> Result<(), MachineError>;

    fn finish_load(&mut self);
}

pub fn command_position(index: u64, offset: usize) -> u64 {
    (index << POSITION_BITS) | offset as u64
}

/// The state machine and its checkpoint progress. Used only on the Raft core.
pub struct AppliedState<M: Machine> {
    store: Rc<Store>,
    log: RaftLog,
    machine: RefCell<M>,
    last: Cell<Option<LogId>>,
    membership: RefCell<StoredMembership>,
    pending: RefCell<PendingRecords>,
    pending_bytes_max: Cell<usize>,
    /// The records changed by the entry being applied. They must stay out of a checkpoint, which
    /// ends at the previous entry, since this entry is applied again after a restart or snapshot.
    current_records: RefCell<Vec<Record>>,
    pub(super) digests: StateDigests,
    pub(super) max_version: Cell<u16>,
    outputs: Rc<RecentOutputs<M::Output>>,
    /// The last log entry that the checkpoint on disk contains.
    checkpointed: Cell<Option<LogId>>,
    /// True while a checkpoint is being written or a snapshot is being installed.
    is_checkpointing: Cell<bool>,
    checkpoint_waiters: WakerSet,
    on_checkpoint: RefCell<Option<Box<dyn Fn()>>>,
    /// Held while entries are applied or a snapshot is installed. The value is the generation of
    /// the newest [`Applier`]; older ones may no longer change the state.
    apply_lock: LocalMutex<u64>,
}

impl<M: Machine> AppliedState<M> {
    /// Wraps a state machine loaded from a checkpoint; `checkpointed` is its last log entry.
    pub fn new(
        store: Rc<Store>,
        log: RaftLog,
        machine: M,
        checkpointed: Option<LogId>,
        membership: StoredMembership,
    ) -> io::Result<Rc<Self>> {
        let awaited = Rc::<RecentOutputs<M::Output>>::default();
        awaited.set_visible(checkpointed);
        Ok(Rc::new(Self {
            store,
            log,
            machine: RefCell::new(machine),
            last: Cell::new(checkpointed),
            membership: RefCell::new(membership),
            pending: RefCell::default(),
            pending_bytes_max: Cell::new(CHECKPOINT_WAITING_BYTES_MAX),
            current_records: RefCell::default(),
            digests: StateDigests::default(),
            max_version: Cell::new(version::OLDEST),
            outputs: awaited,
            checkpointed: Cell::new(checkpointed),
            is_checkpointing: Cell::new(false),
            checkpoint_waiters: WakerSet::default(),
            on_checkpoint: RefCell::default(),
            apply_lock: LocalMutex::new(0),
        }))
    }

    /// Creates the applier for a new openraft instance. Waits for the previous applier's current
    /// call to finish; all its later calls fail.
    pub async fn new_applier(self: &Rc<Self>) -> Applier<M> {
        let mut generation = self.apply_lock.lock().await;
        *generation += 1;
        Applier { applied: self.clone(), generation: *generation }
    }

    /// Sets a callback that runs after each checkpoint started by `start_checkpoint_or_wait`.
    pub fn set_checkpoint_callback(&self, callback: impl Fn() + 'static) {
        *self.on_checkpoint.borrow_mut() = Some(Box::new(callback));
    }

    /// Sets the last checkpointed entry after the store is reopened. Keeps pending records.
    pub fn set_last_checkpointed_id(&self, checkpointed: Option<LogId>) {
        self.checkpointed.set(checkpointed);
    }

    pub fn last_applied(&self) -> Option<LogId> {
        self.last.get()
    }

    pub fn membership(&self) -> StoredMembership {
        self.membership.borrow().clone()
    }

    pub fn checkpoint_id(&self) -> Option<LogId> {
        self.checkpointed.get()
    }

    /// Retains the outputs of applied entries until the returned guard is dropped.
    pub fn start_retaining_outputs(&self) -> OutputGuard<M::Output> {
        OutputGuard::new(&self.outputs)
    }

    pub async fn wait_until_visible(&self, index: u64) {
        self.outputs.wait_until_visible(index).await;
    }

    pub fn with_machine<T>(&self, inspect: impl FnOnce(&mut M) -> T) -> T {
        inspect(&mut self.machine.borrow_mut())
    }

    /// Like [`Self::with_machine`], but `None` while a snapshot is being loaded.
    pub fn try_with_machine<T>(&self, read: impl FnOnce(&mut M) -> T) -> Option<T> {
        Some(read(&mut *self.machine.try_borrow_mut().ok()?))
    }

    /// Reads the current records for `keys` from one table, in order. Records that await the next
    /// checkpoint take precedence over the file. `read` runs on this core or on the storage thread.
    pub async fn read_current_records<T: Send + 'static, E: Display>(
        &self,
        table: Table,
        keys: Vec<Bytes>,
        read: impl Fn(usize, Option<&[u8]>) -> Result<T, E> + Send + 'static,
    ) -> Result<Vec<T>, StoreError> {
        let pending: Vec<Option<Option<Bytes>>> = {
            let (partial, pending) = (self.current_records.borrow(), self.pending.borrow());
            let newest = |key: &Bytes| {
                let latest = partial.iter().rfind(|it| it.table == table && it.key == key);
                latest.map(|record| record.value.clone()).or_else(|| pending.get(table, key))
            };
            keys.iter().map(newest).collect()
        };
        // Storage jobs run in order, so a checkpoint in progress completes before this read.
        let job = move |file: &mut StateFile| {
            let mut all = Vec::with_capacity(keys.len());
            for (at, pending) in pending.iter().enumerate() {
                match pending {
                    Some(value) => {
                        let record = read(at, value.as_deref());
                        all.push(record.map_err(|error| StoreError::Rejected(error.to_string()))?);
                    }
                    None => {
                        let key = &keys[at..=at];
                        all.extend(file.read_records(table, key, |_, value| read(at, value))?);
                    }
                }
            }
            Ok(all)
        };
        self.store.run_state_job(job).await
    }

    /// Returns an entry's commands. If one is unsupported, the node halts before applying any.
    fn supported_commands(&self, entry: &Entry) -> Result<Vec<Bytes>, StoreError> {
        let Payload::Normal(batch) = &entry.payload else { return Ok(Vec::new()) };
        let checked = unpack_batch(batch).map_err(MachineError::from).and_then(|commands| {
            let machine = self.machine.borrow();
            commands.iter().try_for_each(|command| machine.check_supported(command))?;
            Ok(commands)
        });
        checked.map_err(|reason| {
            let index = entry.log_id.index();
            let error =
                StoreError::unsupported(format_args!("cannot apply log entry {index}: {reason}"));
            self.store.record_error(&error);
            error
        })
    }

    /// Applies the commands of one entry in slices, yielding to other tasks between them.
    async fn apply_batch(
        &self,
        index: u64,
        commands: &[Bytes],
        outputs: &mut Option<Vec<M::Output>>,
    ) {
        for (slice_at, slice) in commands.chunks(APPLY_SLICE_COMMANDS).enumerate() {
            if slice_at > 0 {
                executor::yield_now().await;
            }
            let (mut machine, mut records) =
                (self.machine.borrow_mut(), self.current_records.borrow_mut());
            for (at, command) in slice.iter().enumerate() {
                let offset = slice_at * APPLY_SLICE_COMMANDS + at;
                let output = machine.apply(command_position(index, offset), command, &mut records);
                if let Some(outputs) = outputs {
                    outputs.push(output);
                }
            }
        }
        let counters = &self.store.shared.counters;
        counters.commands.add(commands.iter().filter(|it| M::is_counted(it)).count() as u64);
        counters.command_bytes.add(commands.iter().map(|c| c.len() as u64).sum());
        let mut pending = self.pending.borrow_mut();
        pending.add(&mut self.current_records.take());
        pending.commands += commands.len() as u64;
    }

    async fn apply_entry(&self, entry: &Entry, commands: &[Bytes], needs_reply: bool) -> Outputs {
        let is_awaited = self.outputs.has_waiters();
        let mut outputs = (needs_reply || is_awaited).then(Vec::new);
        match &entry.payload {
            Payload::Blank => {}
            Payload::Normal(_) => {
                self.apply_batch(entry.log_id.index(), commands, &mut outputs).await;
            }
            Payload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership.clone());
                *self.membership.borrow_mut() = stored;
            }
        }
        self.last.set(Some(entry.log_id));
        self.store.shared.counters.entries.add(1);
        if is_awaited && let Some(outputs) = &outputs {
            self.outputs.push(entry.log_id, outputs.clone());
        }
        Outputs(outputs.map(|outputs| Box::new(outputs) as _))
    }

    fn expose_and_reply(&self, replies: &mut Vec<(ApplyResponder<Types>, Outputs)>) {
        self.machine.borrow_mut().expose_applied();
        for (responder, reply) in replies.drain(..) {
            responder.send(reply);
        }
        self.outputs.set_visible(self.last.get());
        if let Some(last) = self.last.get() {
            self.log.set_applied(last.index());
        }
    }
}

pub struct Applier<M: Machine> {
    applied: Rc<AppliedState<M>>,
    generation: u64,
}

impl<M: Machine> Applier<M> {
    /// Locks the state machine for changes. Fails if a newer [`Applier`] has replaced this one.
    async fn lock(&self) -> io::Result<LocalGuard<'_, u64>> {
        let guard = self.applied.apply_lock.lock().await;
        if *guard == self.generation {
            Ok(guard)
        } else {
            Err(io::Error::other("the store was reopened"))
        }
    }
}

impl<M: Machine> RaftStateMachine<Types> for Applier<M> {
    type SnapshotData = SnapshotStream;
    type SnapshotBuilder = CheckpointBuilder<M>;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied.last.get(), self.applied.membership.borrow().clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + OptionalSend,
    {
        let _guard = self.lock().await?;
        let mut replies = Vec::new();
        let mut unpublished = 0;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let commands = self.applied.supported_commands(&entry);
            let commands = commands.inspect_err(|_| self.applied.expose_and_reply(&mut replies))?;
            let reply = self.applied.apply_entry(&entry, &commands, responder.is_some()).await;
            if let Some(responder) = responder {
                replies.push((responder, reply));
            }
            unpublished += commands.len();
            if commands.iter().any(|command| Command::is_raise_version(command)) {
                // Checkpoint the raised cluster version, because an older binary refuses to start
                // only if it is in a checkpoint. On failure the store keeps the error.
                drop(self.applied.checkpoint_now().await);
            }
            if commands.iter().any(|command| Command::is_check_state(command)) {
                self.applied.expose_and_reply(&mut replies);
                AppliedState::start_digest(&self.applied, entry.log_id.index()).await;
            }
            if unpublished >= PUBLISH_COMMANDS_MAX {
                self.applied.expose_and_reply(&mut replies);
                unpublished = 0;
                executor::yield_now().await;
            }
            if self.applied.is_checkpoint_due() {
                self.applied.expose_and_reply(&mut replies);
                unpublished = 0;
                AppliedState::start_checkpoint_or_wait(&self.applied).await;
            }
        }
        self.applied.expose_and_reply(&mut replies);
        Ok(())
    }

    /// Reuses the last checkpoint unless `force` is set. [`trim_log`](super::group) never sets it.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<CheckpointBuilder<M>> {
        Some(CheckpointBuilder { applied: self.applied.clone(), needs_new_checkpoint: force })
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointBuilder<M> {
        CheckpointBuilder { applied: self.applied.clone(), needs_new_checkpoint: true }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotStream,
    ) -> Result<(), io::Error> {
        let _guard = self.lock().await?;
        Ok(self.applied.install_snapshot(meta, snapshot).await?)
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<Types, SnapshotStream>>, io::Error> {
        if self.applied.checkpointed.get().is_none() {
            return Ok(None);
        }
        Ok(Some(self.applied.open_snapshot().await?))
    }
}

pub struct CheckpointBuilder<M: Machine> {
    applied: Rc<AppliedState<M>>,
    /// If true, a new checkpoint of everything applied is written first.
    needs_new_checkpoint: bool,
}

impl<M: Machine> RaftSnapshotBuilder<Types> for CheckpointBuilder<M> {
    type SnapshotData = SnapshotStream;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, SnapshotStream>, io::Error> {
        if self.needs_new_checkpoint || self.applied.checkpointed.get().is_none() {
            self.applied.checkpoint_now().await?;
        }
        Ok(self.applied.open_snapshot().await?)
    }
}
