//! Connects the Raft group with the shard of its core: commands go to the group, results to the
//! shard.
//!
//! The group and the reactor are tasks of one executor. The group's results wait in an outbox until
//! the next event-loop iteration. A batch's change notifications are queued before its replies.

use super::history;
use super::limits::HISTORY_READS_MAX;
use super::read_barrier::ReadError;
use super::transitions;
use crate::audit::{self, CommandSubmission};
use crate::hooks::webhook::Webhooks;
use crate::hooks::webhook::event::{self, WriteResult};
use bytes::Bytes;
use futures_lite::future::BoxedLocal;
use nacre_proto::code::Code;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor;
use nacre_runtime::heap::long_lived;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::Record;
use nacre_shards::durable::admission::AdmissionControl;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::durable::answer::{self, CommitError};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::locks::{self, Locks};
use nacre_shards::durable::query::{Lookup, StateQuery, StateReply};
use nacre_shards::durable::state::{ConfigChange, Removal, ReplicatedState, StateScope};
use nacre_shards::durable::version;
use nacre_shards::key::Core;
use nacre_shards::message::Message;
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::message::waiter::{Purpose, Waiter};
use nacre_sql::{Database, DatabaseChannels};
use nacre_storage::raft::{
    self, Group, Machine, MachineError, ProposeError, StorageThreads, StoreError,
};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

const CHANGES_UNSUPPORTED: &str = "changes and approval policies require the embedded store: other \
    servers that share the external database would bypass them";

#[derive(Debug)]
pub struct Proposal {
    /// The core that sent the proposal and gets the reply.
    pub from: Core,
    pub waiter: Waiter,
    pub purpose: Purpose,
    pub command: Bytes,
}

#[derive(Debug)]
pub struct StateReadRequest {
    /// The core that sent the query and gets the reply.
    pub from: Core,
    pub waiter: Waiter,
    pub query: StateQuery,
}

/// Messages from the Raft group that wait for the reactor. The group's proposal limit bounds them:
/// each proposal adds one reply and at most one batch of changes.
struct Outbox {
    messages: RefCell<VecDeque<Message<'static>>>,
    core_waker: Arc<CoreWaker>,
}

impl Outbox {
    fn push(&self, message: Message<'static>) {
        self.messages.borrow_mut().push_back(message);
        self.core_waker.wake_if_asleep();
    }

    /// Queues the applied changes. `slots` lists the slots whose services changed.
    fn push_changes(
        &self,
        changes: Arc<[ConfigChange]>,
        removals: Vec<Removal>,
        slots: Arc<[u32]>,
    ) {
        self.push(Message::Applied { changes, removals, slots });
    }
}

struct ClusterVersion {
    current: Cell<u16>,
    listener: OnceCell<Box<dyn Fn(u16)>>,
}

impl ClusterVersion {
    fn set(&self, version: u16) {
        if self.current.replace(version) != version {
            tracing::info!(
                target: "nacre::reactor::replica",
                version,
                "cluster version is in effect"
            );
            self.listener.get().inspect(|listener| listener(version));
        }
    }
}

type LockListener = OnceCell<Box<dyn Fn(&Locks, Vec<locks::LockEvent>)>>;

pub struct Replica {
    state: ReplicatedState,
    outbox: Rc<Outbox>,
    version: Rc<ClusterVersion>,
    lock_listener: Rc<LockListener>,
    /// The external database, if it stores configs, namespaces and users instead of the log.
    database: Option<Rc<Database>>,
}

impl Replica {
    pub fn state(&self) -> &ReplicatedState {
        &self.state
    }
}

impl Machine for Replica {
    type Output = Decision;

    fn check_supported(&self, command: &[u8]) -> Result<(), MachineError> {
        Ok(version::check_command_supported(command)?)
    }

    fn frees_space(command: &[u8]) -> bool {
        // No trim is accepted before the version of old data has been raised.
        Command::is_raise_version(command)
            || matches!(
                Command::decode(command),
                Ok(Command::SweepHistory { .. } | Command::TrimHistory(_))
            )
    }

    /// A new node has written nothing, although it has raised its version.
    fn is_counted(command: &[u8]) -> bool {
        !Command::is_raise_version(command)
    }

    fn apply(&mut self, position: u64, command: &Bytes, records: &mut Vec<Record>) -> Decision {
        long_lived(|| self.state.apply(position, command, records))
    }

    fn expose_applied(&mut self) {
        let removals = self.state.take_removed_configs();
        let lock_events = self.state.take_lock_events();
        let changes = long_lived(|| self.state.swap_tables());
        self.notify_lock_listener(lock_events);
        self.outbox.push_changes(changes, removals, self.state.take_changed_slots());
        self.version.set(self.state.cluster_version());
        self.copy_signing_key_to_database();
    }

    fn next_preload_pass(&mut self) -> bool {
        self.state.next_preload_pass()
    }

    fn preload(&mut self, record: Record) -> Result<(), MachineError> {
        Ok(self.state.preload_record(&record)?)
    }

    fn clear(&mut self) {
        self.state.clear();
    }

    fn load_record(&mut self, record: Record) -> Result<(), MachineError> {
        Ok(long_lived(|| self.state.load(record))?)
    }

    fn finish_load(&mut self) {
        let changes = long_lived(|| self.state.finish_loading());
        self.notify_lock_listener(Vec::new());
        self.outbox.push_changes(changes, Vec::new(), self.state.take_changed_slots());
        self.version.set(self.state.cluster_version());
        self.copy_signing_key_to_database();
    }
}

impl Replica {
    fn notify_lock_listener(&self, events: Vec<locks::LockEvent>) {
        if let Some(listener) = self.lock_listener.get() {
            listener(self.state.locks(), events);
        }
    }

    /// Copies the token signing key to the external database, where readers find it with the users.
    fn copy_signing_key_to_database(&self) {
        if let Some(database) = &self.database {
            database.copy_signing_key(self.state.identities());
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum SubmitError {
    /// The cluster version is too low, or the external database did not commit the command.
    #[error("{}", .0.message())]
    Uncommitted(CommitError),
    #[error(transparent)]
    Group(ProposeError),
}

/// The Raft core's handle to the Raft group, which is available once the log has been replayed.
pub struct ReplicaHandle {
    pub tables: Arc<Tables>,
    outbox: Rc<Outbox>,
    version: Rc<ClusterVersion>,
    lock_listener: Rc<LockListener>,
    group: RefCell<Option<Group<Replica>>>,
    database: RefCell<Option<Rc<Database>>>,
    proposals: Rc<Cell<usize>>,
    admission: Rc<RefCell<AdmissionControl>>,
    /// Number of queries that wait for the disk.
    state_reads: Rc<Cell<usize>>,
    /// The webhook queues for config changes that this node has accepted.
    webhook: OnceCell<Arc<Webhooks>>,
}

impl ReplicaHandle {
    pub fn new(core_waker: Arc<CoreWaker>, tables: Arc<Tables>) -> Rc<Self> {
        let outbox = Rc::new(Outbox { messages: RefCell::default(), core_waker });
        let (proposals, state_reads) = (Rc::default(), Rc::default());
        let (group, database) = (RefCell::default(), RefCell::default());
        let webhook = OnceCell::new();
        let current = Cell::new(version::UNSET);
        let version = Rc::new(ClusterVersion { current, listener: OnceCell::new() });
        let admission = Rc::default();
        Rc::new(Self {
            tables,
            outbox,
            version,
            lock_listener: Rc::default(),
            group,
            database,
            proposals,
            admission,
            state_reads,
            webhook,
        })
    }

    pub fn set_webhook(&self, webhook: Arc<Webhooks>) {
        let _ = self.webhook.set(webhook);
    }

    pub fn cluster_version(&self) -> u16 {
        self.version.current.get()
    }

    /// Calls `listener` on each cluster version change. Call it once, before opening the group.
    pub fn set_version_listener(&self, listener: impl Fn(u16) + 'static) {
        let _ = self.version.listener.set(Box::new(listener));
    }

    /// Calls `listener` after each applied batch and after the state is loaded. The group's state
    /// is borrowed during the call. Set it once, before the group is opened.
    pub(super) fn watch_locks(&self, listener: impl Fn(&Locks, Vec<locks::LockEvent>) + 'static) {
        let _ = self.lock_listener.set(Box::new(listener));
    }

    /// Opens the Raft group with this node's state machine; see [`Group::open`].
    ///
    /// The future contains the whole Raft engine, so it is boxed to be compiled only in this crate.
    pub fn open_group(
        &self,
        disk: StorageThreads,
        settings: raft::Settings,
    ) -> BoxedLocal<Result<Group<Replica>, StoreError>> {
        Box::pin(Group::open(disk, settings, self.new_state_machine()))
    }

    pub fn new_state_machine(&self) -> Replica {
        let database = self.database();
        let scope = if database.is_some() { StateScope::Log } else { StateScope::All };
        let state = ReplicatedState::with_scope(self.tables.clone(), scope);
        let (outbox, version) = (self.outbox.clone(), self.version.clone());
        Replica { state, outbox, version, lock_listener: self.lock_listener.clone(), database }
    }

    /// Stores configs, namespaces and users in a database. Call it before opening the group.
    pub fn use_database(&self, channels: DatabaseChannels) -> io::Result<Rc<Database>> {
        let outbox = self.outbox.clone();
        let on_changes = move |changes| outbox.push_changes(changes, Vec::new(), Arc::new([]));
        let database = Database::new(channels, self.tables.clone(), on_changes)?;
        *self.database.borrow_mut() = Some(database.clone());
        Ok(database)
    }

    pub fn database(&self) -> Option<Rc<Database>> {
        self.database.borrow().clone()
    }

    fn database_for(&self, command: &[u8]) -> Option<Rc<Database>> {
        let database = self.database()?;
        Command::decode(command).is_ok_and(|command| command.is_in_database()).then_some(database)
    }

    /// Executes a command and waits for its result.
    ///
    /// # Errors
    /// The command was not committed, or its outcome is unknown.
    pub async fn execute(&self, command: Bytes) -> Result<Decision, SubmitError> {
        let submission = CommandSubmission::new(audit::current(), &command);
        let outcome = self.execute_unaudited(command).await;
        match (submission, &outcome) {
            (Some(submission), Ok(decision)) => submission.finish(Ok(decision)),
            (Some(submission), Err(error)) => submission.finish_in_doubt(&error.to_string()),
            (None, _) => {}
        }
        outcome
    }

    /// Executes a command in the database, unless the listed nodes do not form one cluster.
    fn execute_in_database(
        &self,
        database: &Database,
        command: Bytes,
        respond: impl FnOnce(Result<Decision, CommitError>) + 'static,
    ) {
        if self.raft_group().is_some_and(|group| group.is_split()) {
            return respond(Err(CommitError::SplitCluster));
        }
        database.execute_command(command, respond);
    }

    async fn execute_unaudited(&self, command: Bytes) -> Result<Decision, SubmitError> {
        let Some(database) = self.database_for(&command) else {
            let (done, outcome) = raft::runtime::oneshot_channel();
            self.propose_to_group(command, move |result| {
                // The caller may have stopped waiting.
                let _ = done.try_send(result);
            });
            return outcome.await.unwrap_or(Err(SubmitError::Group(ProposeError::Stopped)));
        };
        let (done, outcome) = raft::runtime::oneshot_channel();
        self.execute_in_database(&database, command, move |result| {
            // The caller may have stopped waiting.
            let _ = done.try_send(result);
        });
        let outcome = outcome.await.unwrap_or(Err(CommitError::Stopping));
        outcome.map_err(SubmitError::Uncommitted)
    }

    pub fn set_group(&self, group: Group<Replica>) {
        *self.group.borrow_mut() = Some(group);
    }

    pub fn raft_group(&self) -> Option<Group<Replica>> {
        self.group.borrow().clone()
    }

    /// Proposes a command. The reply arrives through [`ReplicaHandle::pop_message`].
    pub fn propose(&self, proposal: Proposal) {
        nacre_runtime::panic::failpoint("state");
        let Proposal { from, waiter, purpose, command } = proposal;
        let (outbox, proposals) = (self.outbox.clone(), self.proposals.clone());
        proposals.set(proposals.get() + 1);
        let webhook =
            self.webhook.get().filter(|_| !event::is_internal_or_private(&command, &self.tables));
        let (webhook, tables, proposed) = (webhook.cloned(), self.tables.clone(), command.clone());
        // Audit only maintenance commands; the core that got the request audits the others.
        let submission =
            (purpose == Purpose::Maintenance).then(|| CommandSubmission::new(None, &command));
        let respond = move |outcome: Result<Decision, CommitError>| {
            proposals.set(proposals.get() - 1);
            if let Some(submission) = submission.flatten() {
                submission.finish(outcome.as_ref().map_err(|error| *error));
            }
            if let Some(webhook) = &webhook {
                notify_webhook(webhook, &proposed, purpose, &outcome);
            }
            if let Ok(Decision::Done { revision }) = outcome {
                transitions::notify(&tables, webhook.as_deref(), &proposed, revision);
            }
            outbox.push(Message::ProposalDone { to: from, waiter, purpose, outcome });
        };
        self.admit_and_propose(command, respond);
    }

    /// Checks a command against the memory budget and proposes it. `respond` is called once.
    pub(super) fn admit_and_propose(
        &self,
        command: Bytes,
        respond: impl FnOnce(Result<Decision, CommitError>) + 'static,
    ) {
        let admitted = self.admission.borrow_mut().admit(&self.tables, &command);
        let (admission, reservation) = match admitted {
            Ok(reservation) => (self.admission.clone(), reservation),
            Err(outcome) => return respond(outcome),
        };
        let respond = move |outcome| {
            admission.borrow_mut().release_reservation(reservation);
            respond(outcome);
        };
        if let Some(database) = self.database_for(&command) {
            if Command::is_change_request(&command) {
                let (code, text) = (Code::ApiFunctionDisabled, CHANGES_UNSUPPORTED.into());
                return respond(Ok(Decision::Rejected(answer::CommandRejection { code, text })));
            }
            return self.execute_in_database(&database, command, respond);
        }
        self.propose_to_group(command, move |outcome| {
            respond(outcome.map_err(|error| match error {
                SubmitError::Group(error) => to_commit_error(error),
                SubmitError::Uncommitted(reason) => reason,
            }));
        });
    }

    /// Proposes a command only if all members can apply it.
    fn propose_to_group(
        &self,
        command: Bytes,
        respond: impl FnOnce(Result<Decision, SubmitError>) + 'static,
    ) {
        let Some(group) = self.raft_group() else {
            return respond(Err(SubmitError::Group(ProposeError::Starting)));
        };
        let required = match Command::decode(&command) {
            Ok(command) => command.required_version(),
            // Reject an undecodable command now: once in the Raft log, it could halt every member.
            Err(reason) => {
                let rejection =
                    answer::CommandRejection { code: Code::ServerError, text: reason.into() };
                return respond(Ok(Decision::Rejected(rejection)));
            }
        };
        if required <= self.cluster_version() {
            return group.propose(command, |outcome| respond(outcome.map_err(SubmitError::Group)));
        }

        // Without a leader, no upgrade would help.
        let error = match group.status().leader {
            Some(_) => CommitError::ClusterVersion { required },
            None => CommitError::NoLeader,
        };
        respond(Err(SubmitError::Uncommitted(error)));
    }

    /// Queries the replicated state. The reply arrives through [`ReplicaHandle::pop_message`].
    pub fn run_query(&self, read: StateReadRequest) {
        let StateReadRequest { from, waiter, query } = read;
        let (outbox, state_reads) = (self.outbox.clone(), self.state_reads.clone());
        let respond =
            move |respond| outbox.push(Message::StateRead { to: from, waiter, result: respond });
        if let Some(reply) = query.empty_reply_if_internal() {
            return respond(CallResult::StateReply(Box::new(reply)));
        }
        let syncs_log = matches!(query, StateQuery::SyncConfigs(_)) && self.database().is_none();
        if query == StateQuery::ReadIndex || syncs_log {
            let group = self.raft_group();
            // These tasks are bounded: each core has at most one query of either kind in flight.
            return executor::spawn(async move {
                respond(match group {
                    Some(group) if group.wait_for_read_index().await => {
                        CallResult::StateReply(Box::new(StateReply::UpToDate))
                    }
                    _ => CallResult::Rejected(ReadError::Unconfirmed.into()),
                });
            })
            .detach();
        }
        if matches!(query, StateQuery::Baselines { .. }) && self.database().is_some() {
            return respond(CallResult::StateReply(Box::new(StateReply::Baselines(None))));
        }
        if let Some(database) = self.database() {
            return database
                .query(&query, move |reply| respond(CallResult::StateReply(Box::new(reply))));
        }
        let found = self.raft_group().and_then(|group| {
            Some((group.try_with_machine(|replica| replica.state.lookup(&query))?, group))
        });
        let Some((lookup, group)) = found else {
            return respond(CallResult::Rejected(CommitError::Starting.into()));
        };
        let rows = match lookup {
            Lookup::StateReply(result) => return respond(CallResult::StateReply(Box::new(result))),
            Lookup::Rows(rows) => rows,
        };
        if state_reads.get() >= HISTORY_READS_MAX {
            return respond(CallResult::Rejected(CallError::busy(
                "Too many concurrent history reads.",
            )));
        }
        state_reads.set(state_reads.get() + 1);
        executor::spawn(async move {
            let result = history::execute_history_query(&group, &query, rows).await;
            state_reads.set(state_reads.get() - 1);
            respond(CallResult::StateReply(Box::new(result)));
        })
        .detach();
    }

    pub(super) fn send_to_shard(&self, message: Message<'static>) {
        self.outbox.push(message);
    }

    pub fn pop_message(&self) -> Option<Message<'static>> {
        self.outbox.messages.borrow_mut().pop_front()
    }

    pub fn in_flight_count(&self) -> usize {
        self.proposals.get() + self.state_reads.get()
    }

    pub fn outbox_len(&self) -> usize {
        self.outbox.messages.borrow().len()
    }
}

/// Notifies the webhook of a write, unless the write definitely was not committed.
fn notify_webhook(
    webhook: &Webhooks,
    command: &[u8],
    purpose: Purpose,
    outcome: &Result<Decision, CommitError>,
) {
    let outcome = match outcome {
        Ok(decision) => Ok(decision),
        Err(unknown @ CommitError::Unknown) => Err(unknown.message()),
        Err(_) => return,
    };
    webhook.record_write(&WriteResult { command, purpose, outcome });
}

fn to_commit_error(error: ProposeError) -> CommitError {
    match error {
        ProposeError::Full => CommitError::Full,
        ProposeError::TooLarge(_) => CommitError::TooLarge,
        ProposeError::ReadOnly(_) => CommitError::ReadOnly,
        ProposeError::Latched(_) => CommitError::Latched,
        ProposeError::FilesLost(_) => CommitError::FilesLost,
        ProposeError::Starting => CommitError::Starting,
        ProposeError::NoLeader(_) => CommitError::NoLeader,
        ProposeError::SplitCluster => CommitError::SplitCluster,
        ProposeError::Interrupted(_) => CommitError::Unknown,
        ProposeError::Stopped => CommitError::Stopping,
    }
}

#[cfg(test)]
mod tests;
