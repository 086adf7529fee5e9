//! The Raft group. A command completes when a quorum has stored it and this node has applied it.
//!
//! Commands that arrive while an entry is being written are batched into the next entry, so they
//! share one fsync and openraft's per-entry overhead.

mod admission;
mod consistency;
mod fork;
mod forward;
mod join;
mod leadership;
mod maintenance;
mod majority;
mod members;
mod queue;
mod read_index;
mod status;

pub use consistency::MemberList;
pub use join::{AdminError, JoinError, JoinStatus};
pub use queue::ProposeError;
pub use status::{GroupStatus, RaftRole, State};

use super::counters::Counters;
use super::error::StoreError;
use super::files::random;
use super::limits::{MEMBER_BACKOFF, RAFT_CHANNEL_ITEMS, RESERVE_BYTES, SNAPSHOT_STEP_MS};
use super::log::RaftLog;
use super::machine::{self, AppliedState, Applier, Machine};
use super::marker::Marker;
use super::network::{PeerClients, StandaloneTransport, Transport};
use super::runtime::{TaskHandle, WakerSet, spawn};
use super::snapshot::{BackupSnapshot, SnapshotStream};
use super::store::redb_file::Identity;
use super::store::{StorageThreads, Store};
use super::timing::Timing;
use super::types::{Entry, LogId, Membership, Payload, StoredMembership, Types, term_of};
use crate::at_rest::SmallFileCipher;
use crate::raft::limits::MEMORY_SHARE_DIVISOR;
use bytes::Bytes;
use forward::NoLeaderTracker;
use nacre_shards::durable::Table;
use openraft::async_runtime::WatchReceiver;
use openraft::impls::BasicNode;
use openraft::storage::RaftStateMachine;
use openraft::{Config, LogIdOptionExt, Raft, ServerState, SnapshotPolicy};
use queue::ProposalQueue;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct Settings {
    /// Address at which other members reach this one.
    pub address: String,
    /// `nacre.store.reserve-bytes`: writes are rejected when free space is below this.
    pub reserve_bytes: u64,
    /// The node's memory limit. Bounds the retained log, because startup reads all of it.
    pub memory_limit: u64,
    /// The directory for temporary files, and their cipher.
    pub dir: PathBuf,
    pub cipher: SmallFileCipher,
    /// The socket of the key service, if the store is encrypted.
    pub key_service: Option<PathBuf>,
    pub transport: Rc<dyn Transport>,
    pub init_mode: InitMode,
    /// The configured member addresses, which may join uninvited. Empty on a standalone node.
    pub admitted: Vec<String>,
    /// Voters that a new cluster needs before it accepts writes; see [`Marker::Forming`].
    pub initial_voters: usize,
    pub timing: Timing,
    /// Whether to apply even possibly uncommitted entries. Only tools that read a copy of the files
    /// set this; they need it because a member does not store its commit index.
    pub applies_whole_log: bool,
}

/// How a data directory without a log is initialized.
#[derive(Debug, Clone, Copy)]
pub enum InitMode {
    Standalone,
    /// The first member of a new cluster.
    Forming(Identity),
    /// A node that waits to be added to an existing cluster.
    Joining(Identity),
    /// The files already exist. If the log is empty, the marker files determine the mode.
    Existing,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            address: "127.0.0.1:0".to_owned(),
            reserve_bytes: RESERVE_BYTES,
            memory_limit: u64::MAX,
            dir: std::env::temp_dir(),
            cipher: SmallFileCipher::default(),
            key_service: None,
            transport: Rc::new(StandaloneTransport),
            init_mode: InitMode::Standalone,
            admitted: Vec::new(),
            initial_voters: 1,
            timing: Timing::default(),
            applies_whole_log: false,
        }
    }
}

/// A handle to this node's Raft group. Clones share their state. Used only on the Raft core.
pub struct Group<M: Machine>(Rc<Inner<M>>);

impl<M: Machine> Clone for Group<M> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

type OpenRaft<M> = Raft<Types, Applier<M>>;

struct Inner<M: Machine> {
    store: Rc<Store>,
    log: RaftLog,
    applied: Rc<AppliedState<M>>,
    identity: Identity,
    settings: Settings,
    raft: RefCell<Option<OpenRaft<M>>>,
    queue: ProposalQueue<M>,
    leaderless: NoLeaderTracker,
    state: RefCell<State>,
    state_waiters: WakerSet,
    /// A write failed because the disk was full; the files must be reopened.
    must_reopen: Cell<bool>,
    driver: RefCell<Option<TaskHandle<()>>>,
    /// The last checkpoint that was reported to openraft.
    reported_checkpoint: Cell<Option<LogId>>,
    is_trimming: Cell<bool>,
    incoming: members::IncomingSnapshot,
    peers: PeerClients,
    leader_contact: Cell<Option<majority::LeaderContact>>,
    leadership: leadership::LeadershipState,
    admission: admission::AdmissionState,
    /// True if this node has never been a voter.
    is_joining: Cell<bool>,
    has_forming_marker: Cell<bool>,
    /// True if the leader's log contradicts entries that this member has applied.
    is_forked: Cell<bool>,
    /// True while another running node has this node's identity.
    has_duplicate: Cell<bool>,
    /// True while this node is a sole voter, and a listed node belongs to another cluster.
    has_foreign_peer: Cell<bool>,
}

impl<M: Machine> Group<M> {
    /// Opens the files, loads the checkpoint into the machine, replays the log after it, and joins
    /// the group. A sole voter is the leader and has applied all acknowledged commands on return;
    /// if its disk is full, it is read-only until there is space. Call it once, on the Raft core.
    ///
    /// Fails on a disk error, corruption, or another node's files. It may have repaired or
    /// converted a file by then, so call [`check_before_start`](super::check::check_before_start)
    /// first.
    pub async fn open(
        disk: StorageThreads,
        settings: Settings,
        machine: M,
    ) -> Result<Self, StoreError> {
        let store = Store::new(disk).map_err(store_open_error)?;
        match Self::open_with_store(&store, settings, machine).await {
            Ok(group) => Ok(group),
            Err(error) => {
                // Close the files cleanly, so that this error does not cause another one.
                let _ = store.run_log_job(|file| file.close()).await;
                let _ = store.run_state_job(|file| file.close()).await;
                store.close();
                Err(error)
            }
        }
    }

    async fn open_with_store(
        store: &Rc<Store>,
        settings: Settings,
        mut machine: M,
    ) -> Result<Self, StoreError> {
        let fresh = write_init_markers(&settings).map_err(store_open_error)?;
        let has_state = store.run_state_job(|file| file.exists()).await?;
        let opened = store.run_log_job(move |file| file.open(fresh, has_state)).await?;
        let identity = opened.identity;
        let may_create = opened.purged.is_none();
        let (owner, head) =
            store.run_state_job(move |file| file.open(identity, may_create)).await?;
        if owner != identity {
            return Err(StoreError::Corrupt(format!(
                "log.wal belongs to node {:016x}, but state.redb to node {:016x}: the files are \
                 not from the same data directory",
                identity.node, owner.node
            )));
        }
        check_log_continuity(&opened, head.applied)?;
        machine::load_checkpoint(store, &mut machine).await?;
        let reserve_bytes = settings.reserve_bytes;
        store.run_state_job(move |file| file.start_compacting(reserve_bytes)).await?;
        let log = RaftLog::new(store.clone(), opened, head.applied)?;
        let applied =
            AppliedState::new(store.clone(), log.clone(), machine, head.applied, head.membership);
        let applied = applied.map_err(store_open_error)?;
        applied.limit_pending_bytes(settings.memory_limit / MEMORY_SHARE_DIVISOR);
        let inner = Rc::new(Inner {
            store: store.clone(),
            log,
            applied,
            identity,
            peers: PeerClients::new(settings.transport.clone()),
            is_joining: Cell::new(Marker::Joining.is_set(&settings.dir)),
            has_forming_marker: Cell::new(Marker::Forming.is_set(&settings.dir)),
            settings,
            raft: RefCell::default(),
            queue: ProposalQueue::default(),
            leaderless: NoLeaderTracker::default(),
            state: RefCell::new(State::Starting),
            state_waiters: WakerSet::default(),
            must_reopen: Cell::new(false),
            driver: RefCell::default(),
            reported_checkpoint: Cell::new(None),
            is_trimming: Cell::new(false),
            incoming: members::IncomingSnapshot::default(),
            is_forked: Cell::new(false),
            has_duplicate: Cell::new(false),
            has_foreign_peer: Cell::new(false),
            leader_contact: Cell::new(None),
            leadership: leadership::LeadershipState::default(),
            admission: admission::AdmissionState::default(),
        });
        Self::start(inner).await
    }

    async fn start(inner: Rc<Inner<M>>) -> Result<Self, StoreError> {
        let is_sole_member = inner.replay_as_sole_voter().await?;
        match inner.start_raft().await {
            Ok(()) => inner.set_state(State::Ok),
            // A full disk prevents saving a term and so an election, but reads still work.
            Err(StoreError::Full(_)) if is_sole_member => {}
            Err(error) => return Err(error),
        }
        inner.update_writability();
        let weak = Rc::downgrade(&inner);
        inner.applied.set_checkpoint_callback(move || {
            if let Some(inner) = weak.upgrade() {
                spawn(async move { inner.trim_log().await });
            }
        });
        *inner.driver.borrow_mut() = Some(spawn(inner.clone().run_write_loop()));
        spawn(inner.clone().run_maintenance());
        if !inner.settings.admitted.is_empty() {
            spawn(inner.clone().run_leader_duties());
        }
        Ok(Self(inner))
    }

    /// Proposes a command. `on_result` is called exactly once, on this core, possibly before this
    /// returns. Returns immediately: the group's own tasks do the work.
    pub fn propose(
        &self,
        command: Bytes,
        on_result: impl FnOnce(Result<M::Output, ProposeError>) + 'static,
    ) {
        if self.0.leads_below_reserve() && M::frees_space(&command) {
            let inner = self.0.clone();
            spawn(async move { inner.write_into_reserve(command, Box::new(on_result)).await });
            return;
        }
        self.0.propose(command, Box::new(on_result));
    }

    pub async fn propose_and_wait(&self, command: Bytes) -> Result<M::Output, ProposeError> {
        let (done, outcome) = super::runtime::oneshot_channel();
        self.propose(command, move |result| {
            // The caller may have stopped waiting.
            let _ = done.try_send(result);
        });
        outcome.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Calls `inspect` on the state machine, including applied changes that are not yet published.
    pub fn with_machine<T>(&self, inspect: impl FnOnce(&mut M) -> T) -> T {
        self.0.applied.with_machine(inspect)
    }

    /// Reads the records for `keys` from a [`Table`], in order, as of the last applied command. The
    /// fallible `read` converts each record, and runs on this core or on the storage thread.
    pub async fn read_records<T: Send + 'static, E: std::fmt::Display>(
        &self,
        table: Table,
        keys: Vec<Bytes>,
        read: impl Fn(usize, Option<&[u8]>) -> Result<T, E> + Send + 'static,
    ) -> Result<Vec<T>, StoreError> {
        self.0.applied.read_current_records(table, keys, read).await
    }

    pub fn identity(&self) -> Identity {
        self.0.identity
    }

    /// The socket of the key service, if the store is encrypted.
    pub fn key_service(&self) -> Option<PathBuf> {
        self.0.settings.key_service.clone()
    }

    /// Completes when writes are rejected because a file of the store was removed or replaced.
    pub async fn wait_for_lost_files(&self) {
        self.0.state_waiters.wait_until(|| self.0.has_lost_files()).await;
    }

    /// Returns true if the log's latest membership, applied or not, has other voters.
    pub async fn has_other_voters(&self) -> Result<bool, StoreError> {
        let entries = self.0.log.entries_after(self.0.applied.last_applied()).await?;
        Ok(!self.0.is_sole_voter_after(&entries))
    }

    pub fn status(&self) -> GroupStatus {
        self.0.status()
    }

    /// The term of [`Self::status`] if its role is leader, at a fraction of its cost.
    pub fn leader_term(&self) -> Option<u64> {
        self.0.leader_term()
    }

    /// Counters for the metrics; readable on any core.
    pub fn counters(&self) -> Arc<Counters> {
        self.0.store.shared.counters.clone()
    }

    pub async fn checkpoint(&self) -> Result<(), StoreError> {
        self.0.applied.checkpoint_now().await
    }

    /// Copies the state, including everything applied before this call. Writes a checkpoint if the
    /// last one is older, then returns a reader of its chunks; later checkpoints do not change the
    /// copy. Fails if the checkpoint cannot be written, or too many copies are being read.
    pub async fn copy_state(&self) -> Result<BackupSnapshot, StoreError> {
        if self.0.applied.has_unsaved_entries() {
            self.checkpoint().await?;
        }
        let snapshot = self.0.applied.open_snapshot().await?;
        let not_applied =
            || StoreError::Rejected("this node has not applied any log entry".to_owned());
        let last = snapshot.meta.last_log_id.ok_or_else(not_applied)?;
        let SnapshotStream { totals, chunks } = snapshot.snapshot;
        let totals = totals.unwrap_or_default();
        Ok(BackupSnapshot { term: term_of(&last), index: last.index(), totals, chunks })
    }

    /// Stops the group: completes pending commands, transfers leadership, writes a checkpoint and
    /// closes the files. New commands are rejected from now on.
    pub async fn stop(&self) {
        self.0.stop().await;
    }
}

#[cfg(test)]
impl<M: Machine> Group<M> {
    /// Purges all checkpointed log entries, even those normally kept for lagging members.
    pub async fn purge_to_checkpoint(&self) {
        let raft = self.0.raft.borrow().clone();
        let Some((raft, upto)) = raft.zip(self.0.applied.checkpoint_id().index()) else { return };
        let triggered = raft.trigger().snapshot().await;
        let wait = raft.wait(None);
        let reported = wait.metrics(
            |metrics| metrics.snapshot.index() >= Some(upto) || metrics.running_state.is_err(),
            "checkpoint completed",
        );
        if triggered.is_ok() && reported.await.is_ok() {
            let _ = raft.trigger().purge_log(upto).await;
        }
    }
}

fn store_open_error(error: std::io::Error) -> StoreError {
    StoreError::Rejected(format!("failed to open the store: {error}"))
}

/// Writes the forming or joining marker file, if any, and returns the new store's identity.
fn write_init_markers(settings: &Settings) -> std::io::Result<Identity> {
    match settings.init_mode {
        InitMode::Standalone | InitMode::Existing => generate_identity(),
        InitMode::Forming(identity) => Marker::Forming.set(&settings.dir).map(|()| identity),
        InitMode::Joining(identity) => {
            Marker::Forming.clear(&settings.dir)?;
            Marker::Joining.set(&settings.dir).map(|()| identity)
        }
    }
}

pub fn generate_identity() -> std::io::Result<Identity> {
    let bytes: [u8; 24] = random()?;
    let (node, cluster) = bytes.split_at(8);
    let node = u64::from_le_bytes(node.try_into().expect("eight bytes"));
    let cluster = u128::from_le_bytes(cluster.try_into().expect("sixteen bytes"));
    Ok(Identity { node: node.max(1), cluster })
}

/// Checks that the log continues where the checkpoint ends.
fn check_log_continuity(
    opened: &super::store::log_file::OpenedLog,
    applied: Option<LogId>,
) -> Result<(), StoreError> {
    let applied_index = applied.index();
    if opened.purged.index() > applied_index {
        return Err(StoreError::Corrupt(format!(
            "log.wal starts after entry {}, but the checkpoint in state.redb ends at entry {}: \
             the entries in between are missing",
            opened.purged.index().unwrap_or(0),
            applied_index.map_or("none".to_owned(), |index| index.to_string()),
        )));
    }
    let term_in_log = |id: &LogId| {
        opened.entries.iter().find(|entry| entry.index == id.index()).map(|entry| entry.term)
    };
    match applied.as_ref().and_then(|id| Some((term_of(id), term_in_log(id)?))) {
        Some((expected, found)) if expected != found => Err(StoreError::Corrupt(format!(
            "the last entry of the checkpoint in state.redb has term {expected}, but term {found} in \
             log.wal: the files have different histories"
        ))),
        _ => Ok(()),
    }
}

impl<M: Machine> Inner<M> {
    /// Returns the last membership in the log, committed or not.
    fn effective_membership(raft: &OpenRaft<M>) -> Arc<StoredMembership> {
        raft.metrics().borrow_watched().membership_config.clone()
    }

    fn raft_config(&self) -> Arc<Config> {
        let timing = self.settings.timing;
        let election_min = timing.election_min().as_millis() as u64;
        Arc::new(Config {
            cluster_name: format!("{:032x}", self.identity.cluster),
            // In a cluster this is only a timeout, since `run_leader_duties` sends heartbeats.
            heartbeat_interval: election_min - 1,
            enable_heartbeat: self.settings.admitted.is_empty(),
            backoff: Some(MEMBER_BACKOFF.to_owned()),
            enable_pre_vote: Some(true),
            install_snapshot_timeout: SNAPSHOT_STEP_MS,
            election_timeout_min: election_min,
            election_timeout_max: timing.election.as_millis() as u64,
            // Let the leader resend entries to a follower that was rolled back to a disk snapshot.
            allow_log_reversion: Some(true),
            // Disable openraft's own snapshots and purging, because `trim_log` controls both.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            api_channel_size: Some(RAFT_CHANNEL_ITEMS),
            notification_channel_size: Some(RAFT_CHANNEL_ITEMS),
            // A restarted leader must be re-elected, so that its log is committed in a new term.
            enable_leader_restore: Some(false),
            ..Config::default()
        })
    }

    /// Applies the whole log if this node is the sole voter, and returns whether it is. Every entry
    /// on a sole voter's disk is committed, so nothing has to be written first.
    async fn replay_as_sole_voter(&self) -> Result<bool, StoreError> {
        let entries = self.log.entries_after(self.applied.last_applied()).await?;
        let is_sole_member = self.is_sole_voter_after(&entries);
        if is_sole_member || self.settings.applies_whole_log {
            let mut applier = self.applied.new_applier().await;
            let entries = entries.into_iter().map(|entry| Ok((entry, None)));
            let applied = applier.apply(futures_lite::stream::iter(entries)).await;
            applied.map_err(|error| self.root_cause_error(&error))?;
        }
        Ok(is_sole_member)
    }

    /// Whether this node will be the only voter once the unapplied log `entries` are applied.
    fn is_sole_voter_after(&self, entries: &[Entry]) -> bool {
        let is_mine = |membership: &Membership| is_sole_voter(membership, self.identity.node);
        let last = entries.iter().rev().find_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some(is_mine(membership)),
            _ => None,
        });
        last.unwrap_or_else(|| is_mine(self.applied.membership().membership()))
    }

    /// Starts openraft. A sole voter also waits until it leads and has applied its whole log.
    async fn start_raft(&self) -> Result<(), StoreError> {
        // Read the membership from the log, because openraft's metrics do not contain it yet.
        let is_sole_member =
            self.is_sole_voter_after(&self.log.entries_after(self.applied.last_applied()).await?);
        let (last, _, vote) = self.log.bounds_and_vote();
        let is_pristine = last.is_none() && vote.is_none() && self.applied.last_applied().is_none();
        let node = self.identity.node;
        let applier = self.applied.new_applier().await;
        let raft =
            Raft::new(node, self.raft_config(), self.peers.clone(), self.log.clone(), applier);
        let raft = raft.await;
        let raft: OpenRaft<M> = raft.map_err(|fatal| self.root_cause_error(&fatal))?;
        *self.raft.borrow_mut() = Some(raft.clone());
        if is_pristine {
            let is_first = match self.settings.init_mode {
                InitMode::Standalone => !self.is_joining.get(),
                _ => self.has_forming_marker.get(),
            };
            if !is_first {
                self.is_joining.set(true);
                return Ok(());
            }
            let nodes = BTreeMap::from([(node, BasicNode { addr: self.settings.address.clone() })]);
            raft.initialize(nodes).await.map_err(|error| self.root_cause_error(&error))?;
        } else {
            if !is_sole_member {
                return Ok(());
            }
            raft.trigger().elect(false).await.map_err(|fatal| self.root_cause_error(&fatal))?;
        }
        let leads = raft
            .wait(None)
            .state(ServerState::Leader, "elected leader of a single-member cluster")
            .await;
        leads.map_err(|error| self.root_cause_error(&error))?;
        let (last, ..) = self.log.bounds_and_vote();
        let applied = raft.wait(None).applied_index_at_least(last.index(), "replay the log").await;
        applied.map_err(|error| self.root_cause_error(&error))?;
        Ok(())
    }

    /// Returns the first disk error if there was one, or else openraft's error.
    fn root_cause_error(&self, error: &dyn std::fmt::Display) -> StoreError {
        let fallback = || StoreError::Latched(format!("the replicated log has stopped: {error}"));
        self.store.first_error().unwrap_or_else(fallback)
    }

    fn has_lost_files(&self) -> bool {
        self.store.shared.file_loss().is_some()
    }

    fn set_state(&self, state: State) {
        let counters = &self.store.shared.counters;
        counters.read_only.set(u64::from(matches!(state, State::ReadOnly(_))));
        counters.latched.set(u64::from(matches!(state, State::Latched(_))));
        let old = self.state.replace(state.clone());
        // The reason of a lasting state changes with the number of free bytes.
        if std::mem::discriminant(&old) == std::mem::discriminant(&state) {
            return;
        }
        self.state_waiters.wake_all();
        match &state {
            State::Latched(cause) if self.has_lost_files() => {
                tracing::error!(
                    target: "nacre::raft::group",
                    reason = %cause,
                    "the store has lost a file; writes are rejected"
                )
            }
            State::Ok if old != State::Starting => {
                tracing::warn!(target: "nacre::raft::group", "disk space is available again")
            }
            State::ReadOnly(cause) => {
                tracing::error!(
                    target: "nacre::raft::group",
                    reason = %cause,
                    "disk space is low; writes are rejected unless another member can lead"
                )
            }
            State::Latched(cause) => {
                tracing::error!(
                    target: "nacre::raft::group",
                    reason = %cause,
                    "writes are rejected until a restart"
                )
            }
            _ => {}
        }
    }

    async fn stop(&self) {
        let was_healthy = matches!(*self.state.borrow(), State::Ok | State::ReadOnly(_));
        self.set_state(State::Stopped);
        self.queue.wake_writer();
        let driver = self.driver.borrow_mut().take();
        if let Some(driver) = driver {
            let _ = driver.await;
        }
        self.step_down("the node is stopping").await;
        if was_healthy && self.applied.has_unsaved_entries() {
            // If this fails, nothing is lost: the commands are in the log.
            let _ = self.applied.checkpoint_now().await;
        }
        let raft = self.raft.borrow_mut().take();
        if let Some(raft) = raft {
            let _ = raft.shutdown().await;
        }
        let _ = self.store.run_log_job(|file| file.close()).await;
        let _ = self.store.run_state_job(|file| file.close()).await;
        self.store.close();
    }
}

fn is_sole_voter(membership: &Membership, node: u64) -> bool {
    membership.voter_ids().eq([node])
}
