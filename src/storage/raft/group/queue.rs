//! Proposed commands: a bounded queue, and the task that turns them into log entries.

use super::{Inner, OpenRaft, State, is_sole_voter};
use crate::raft::encoding::pack_batch;
use crate::raft::limits::{
    BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, COMMAND_BYTES_MAX, QUEUE_BYTES_MAX, QUEUE_ITEMS_MAX,
};
use crate::raft::machine::Machine;
use crate::raft::runtime::WakerSet;
use crate::raft::types::{Batch, LogId, Outputs};
use bytes::Bytes;
use futures_lite::future;
use openraft::errors::{ClientWriteError, RaftError};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;

/// Why a proposal failed. Except after [`Interrupted`], the command will never be applied.
///
/// [`Interrupted`]: ProposeError::Interrupted
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposeError {
    /// The queue is full: commands arrive faster than the disk writes them. Retry later.
    Full,
    TooLarge(usize),
    /// The disk is full. Reads are served; writes are accepted again once there is space.
    ReadOnly(Arc<str>),
    /// The disk may have lost data; an operator must check it and restart the node.
    Latched(Arc<str>),
    /// A file of the store was removed or replaced. Holds what happened, and the remedy.
    FilesLost(Arc<str>),
    Starting,
    /// This node is not the leader. Holds the leader's ID, if known.
    NoLeader(Option<u64>),
    /// Another listed node is a copy of this one, or runs a cluster of its own.
    SplitCluster,
    /// Storage failed or leadership was lost during the write; the command may or may not apply.
    Interrupted(Arc<str>),
    Stopped,
}

impl fmt::Display for ProposeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full => f.write_str("the write queue is full; retry later"),
            Self::TooLarge(bytes) => {
                write!(f, "the write of {bytes} bytes exceeds the limit of {COMMAND_BYTES_MAX}")
            }
            Self::ReadOnly(reason) => {
                write!(f, "writes are rejected until disk space is available: {reason}")
            }
            Self::Latched(reason) => write!(f, "writes are rejected until a restart: {reason}"),
            Self::FilesLost(reason) => write!(f, "writes are rejected: {reason}"),
            Self::Starting => f.write_str("the node is starting; retry shortly"),
            Self::NoLeader(Some(node)) => {
                write!(f, "this node is not the leader; the leader is member {node:016x}")
            }
            Self::NoLeader(None) => f.write_str("the cluster has no leader"),
            Self::SplitCluster => {
                f.write_str("the listed nodes do not form one cluster; see `nacre status` on them")
            }
            Self::Interrupted(reason) => {
                write!(f, "the write was interrupted and may or may not commit: {reason}")
            }
            Self::Stopped => f.write_str("the node is stopping"),
        }
    }
}

impl std::error::Error for ProposeError {}

type Callback<M> = Box<dyn FnOnce(Result<<M as Machine>::Output, ProposeError>)>;

struct Proposal<M: Machine> {
    command: Bytes,
    callback: Callback<M>,
}

pub(super) struct ProposalQueue<M: Machine> {
    items: RefCell<VecDeque<Proposal<M>>>,
    bytes: Cell<usize>,
    driver: WakerSet,
}

impl<M: Machine> Default for ProposalQueue<M> {
    fn default() -> Self {
        Self { items: RefCell::default(), bytes: Cell::new(0), driver: WakerSet::default() }
    }
}

impl<M: Machine> ProposalQueue<M> {
    fn has_capacity(&self, bytes: usize) -> bool {
        self.items.borrow().len() < QUEUE_ITEMS_MAX && self.bytes.get() + bytes <= QUEUE_BYTES_MAX
    }

    fn push(&self, proposal: Proposal<M>) {
        self.bytes.set(self.bytes.get() + proposal.command.len());
        self.items.borrow_mut().push_back(proposal);
        self.wake_writer();
    }

    pub fn wake_writer(&self) {
        self.driver.wake_all();
    }

    /// Dequeues the next log entry's commands: as many as the batch limits allow, at least one.
    fn take_batch(&self) -> (Vec<Bytes>, Vec<Callback<M>>) {
        let mut items = self.items.borrow_mut();
        let (mut commands, mut callbacks) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        while let Some(next) = items.front() {
            bytes += next.command.len();
            let is_full = commands.len() >= BATCH_COMMANDS_MAX || bytes > BATCH_BYTES_MAX;
            if is_full && !commands.is_empty() {
                break;
            }
            let Some(Proposal { command, callback }) = items.pop_front() else { break };
            self.bytes.set(self.bytes.get() - command.len());
            commands.push(command);
            callbacks.push(callback);
        }
        (commands, callbacks)
    }

    fn take_all(&self) -> VecDeque<Proposal<M>> {
        self.bytes.set(0);
        std::mem::take(&mut *self.items.borrow_mut())
    }
}

impl<M: Machine> Inner<M> {
    pub(super) fn propose(&self, command: Bytes, callback: Callback<M>) {
        let counters = &self.store.shared.counters;
        counters.proposals.add(1);
        let rejected = if command.len() > COMMAND_BYTES_MAX {
            counters.refused_too_large.add(1);
            Some(ProposeError::TooLarge(command.len()))
        } else if let Some(rejection) = self.check_and_count_rejection() {
            Some(rejection)
        } else if !self.queue.has_capacity(command.len()) {
            counters.refused_full.add(1);
            Some(ProposeError::Full)
        } else {
            None
        };
        match rejected {
            Some(error) => callback(Err(error)),
            None => {
                self.queue.push(Proposal { command, callback });
                self.update_queue_gauges();
            }
        }
    }

    /// Whether this node leads although its disk is below the reserve, and so rejects commands.
    pub(super) fn leads_below_reserve(&self) -> bool {
        matches!(*self.state.borrow(), State::ReadOnly(_))
            && !self.must_reopen.get()
            && !self.is_split()
            && !self.is_forming_cluster()
            && self.raft.borrow().as_ref().is_some_and(OpenRaft::<M>::is_leader)
    }

    /// Writes a command that [frees space](Machine::frees_space) into the disk's reserve. It
    /// bypasses the queue, whose other commands are rejected.
    pub(super) async fn write_into_reserve(&self, command: Bytes, callback: Callback<M>) {
        self.store.shared.counters.proposals.add(1);
        let raft = self.raft.borrow().clone();
        let written = match raft {
            Some(raft) => self.write_if_leading(&raft, pack_batch(&[command])).await,
            None => Err(ProposeError::Stopped),
        };

        match written {
            Ok(Some((_, reply))) => self.complete_with_reply(vec![callback], reply),
            Ok(None) => callback(Err(ProposeError::NoLeader(None))),
            Err(error) => callback(Err(error)),
        }
    }

    /// If commands are currently rejected, counts one rejection and returns its error.
    pub(super) fn check_and_count_rejection(&self) -> Option<ProposeError> {
        let counters = &self.store.shared.counters;
        let (counter, cause) = match &*self.state.borrow() {
            _ if self.is_split() => (&counters.refused_no_leader, ProposeError::SplitCluster),
            State::Ok if !self.is_forming_cluster() => return None,
            State::Ok | State::Starting => (&counters.refused_starting, ProposeError::Starting),
            State::ReadOnly(_) if self.can_follow_another_leader() => return None,
            State::ReadOnly(cause) => {
                (&counters.refused_read_only, ProposeError::ReadOnly(cause.clone()))
            }
            State::Latched(cause) if self.has_lost_files() => {
                (&counters.refused_latched, ProposeError::FilesLost(cause.clone()))
            }
            State::Latched(cause) => {
                (&counters.refused_latched, ProposeError::Latched(cause.clone()))
            }
            State::Stopped => (&counters.refused_starting, ProposeError::Stopped),
        };
        counter.add(1);
        Some(cause)
    }

    /// A member below its disk reserve still appends the leader's entries, so forwarding its own
    /// clients' commands takes no more space than if they had called the leader.
    fn can_follow_another_leader(&self) -> bool {
        let has_other_voter = |raft: &OpenRaft<M>| {
            !is_sole_voter(Self::effective_membership(raft).membership(), self.identity.node)
        };
        !self.must_reopen.get() && self.raft.borrow().as_ref().is_some_and(has_other_voter)
    }

    fn update_queue_gauges(&self) {
        let counters = &self.store.shared.counters;
        counters.queue_items.set(self.queue.items.borrow().len() as u64);
        counters.queue_bytes.set(self.queue.bytes.get() as u64);
    }

    /// Writes waiting commands as log entries, one entry after the other, until the group stops.
    pub(super) async fn run_write_loop(self: Rc<Self>) {
        loop {
            let stopped = poll_fn(|cx| {
                if !self.queue.items.borrow().is_empty() {
                    return Poll::Ready(false);
                }
                if *self.state.borrow() == State::Stopped {
                    return Poll::Ready(true);
                }
                self.queue.driver.add(cx);
                Poll::Pending
            })
            .await;
            if stopped {
                return;
            }
            // Commands that were accepted before a stop are still written.
            let stopping = *self.state.borrow() == State::Stopped;
            if !stopping && self.reject_queued_if_unavailable() {
                continue;
            }
            self.write_batch().await;
        }
    }

    fn reject_queued_if_unavailable(&self) -> bool {
        let Some(error) = self.check_and_count_rejection() else { return false };
        for proposal in self.queue.take_all() {
            (proposal.callback)(Err(error.clone()));
        }
        self.update_queue_gauges();
        true
    }

    async fn write_batch(&self) {
        let (commands, callbacks) = self.queue.take_batch();
        self.update_queue_gauges();
        let raft = self.raft.borrow().clone();
        let Some(raft) = raft else {
            return fail_proposals::<M>(callbacks, &ProposeError::Starting);
        };
        let batch = pack_batch(&commands);
        let written = match self.write_as_leader(&raft, batch.clone()).await {
            Ok(Some((_, reply))) => return self.complete_with_reply(callbacks, reply),
            Ok(None) => self.forward_to_leader(&raft, batch).await,
            Err(error) => Err(error),
        };
        match written {
            Ok(values) => self.run_callbacks(callbacks, values),
            Err(error) => {
                self.count_failed_commands(&error, callbacks.len() as u64);
                fail_proposals::<M>(callbacks, &error);
            }
        }
    }

    /// Commits and applies a batch. Writes nothing and returns `None` unless this node is leading
    /// and has its disk reserve.
    pub(super) async fn write_as_leader(
        &self,
        raft: &OpenRaft<M>,
        batch: Batch,
    ) -> Result<Option<(LogId, Outputs)>, ProposeError> {
        if matches!(*self.state.borrow(), State::ReadOnly(_)) {
            return Ok(None);
        }
        self.write_if_leading(raft, batch).await
    }

    async fn write_if_leading(
        &self,
        raft: &OpenRaft<M>,
        batch: Batch,
    ) -> Result<Option<(LogId, Outputs)>, ProposeError> {
        if self.leadership.are_writes_paused() || !self.has_quorum(raft) {
            return Ok(None);
        }
        let bytes = batch.0.len();
        let written = async { Some(raft.client_write(batch).await) };
        let lost = async {
            self.wait_for_quorum_loss(raft, bytes).await;
            None
        };
        match future::or(written, lost).await {
            Some(Ok(written)) => Ok(Some((written.log_id, written.data))),
            Some(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Ok(None),
            Some(Err(error)) => {
                self.update_writability();
                let store_error = self.store.first_error();
                let reason = store_error
                    .map_or_else(|| error.to_string(), |store_error| store_error.message().into());
                Err(ProposeError::Interrupted(reason.into()))
            }
            None => Err(ProposeError::Interrupted("no quorum acknowledged the write".into())),
        }
    }

    fn complete_with_reply(&self, callbacks: Vec<Callback<M>>, reply: Outputs) {
        let outputs = reply.0.and_then(|reply| reply.downcast::<Vec<M::Output>>().ok());
        self.run_callbacks(
            callbacks,
            *outputs.expect("an entry of ours has our machine's answers"),
        );
    }

    fn run_callbacks(&self, callbacks: Vec<Callback<M>>, outputs: Vec<M::Output>) {
        assert_eq!(outputs.len(), callbacks.len(), "one answer per command");
        for (callback, value) in callbacks.into_iter().zip(outputs) {
            callback(Ok(value));
        }
    }

    fn count_failed_commands(&self, error: &ProposeError, commands: u64) {
        let counters = &self.store.shared.counters;
        match error {
            ProposeError::NoLeader(_) => counters.refused_no_leader.add(commands),
            ProposeError::ReadOnly(_) => counters.refused_read_only.add(commands),
            ProposeError::Interrupted(_) => counters.interrupted.add(commands),
            // The leader has already counted the other errors.
            _ => {}
        }
    }
}

fn fail_proposals<M: Machine>(callbacks: Vec<Callback<M>>, error: &ProposeError) {
    for callback in callbacks {
        callback(Err(error.clone()));
    }
}
