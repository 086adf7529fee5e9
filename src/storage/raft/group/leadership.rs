//! The leader's periodic duties, and leadership transfer.

use super::{Group, Inner, OpenRaft, ProposeError, State};
use crate::raft::limits::TRANSFER_POLL;
use crate::raft::machine::Machine;
use crate::raft::messages::{Request, Response};
use crate::raft::network::PeerChannel;
use crate::raft::runtime::spawn;
use nacre_runtime::executor::{now, sleep, tick};
use openraft::LogIdOptionExt;
use openraft::async_runtime::WatchReceiver;
use std::cell::Cell;
use std::cmp::Reverse;
use std::rc::Rc;
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct LeadershipState {
    /// The reason why this node should not be the leader, as set by the rest of the server.
    ineligible: Cell<Option<&'static str>>,
    is_transferring: Cell<bool>,
    /// While set, new writes wait, so that none is in flight when the leader changes.
    is_paused: Cell<bool>,
}

impl LeadershipState {
    pub fn are_writes_paused(&self) -> bool {
        self.is_paused.get()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    #[error("another leadership transfer is in progress")]
    InProgress,
    #[error("the target is not a reachable, healthy voter")]
    NoCandidate,
    #[error("the target's version does not support leadership transfer")]
    Unsupported,
    #[error("the target has not caught up with the leader")]
    Lagging,
    #[error("the target was not elected; see `nacre status`")]
    NotElected,
}

impl<M: Machine> Group<M> {
    /// Sets or clears a reason why this node should not be the leader. While one is set, the node
    /// steps down if an eligible voter exists, and declines leadership transfers.
    pub fn set_ineligible(&self, reason: Option<&'static str>) {
        self.0.leadership.ineligible.set(reason);
    }

    /// Hands leadership to another voter, if this node is the leader and one is eligible.
    pub async fn step_down(&self, reason: &'static str) {
        self.0.step_down(reason).await;
    }
}

impl<M: Machine> Inner<M> {
    /// Performs the leader's periodic duties until the group stops: heartbeats, stepping down, and
    /// finishing interrupted membership changes.
    ///
    /// Heartbeats are triggered here because openraft uses its heartbeat interval as their timeout
    /// too, which would limit the round-trip time between members to that interval.
    pub(super) async fn run_leader_duties(self: Rc<Self>) {
        let timing = self.settings.timing;
        let (mut quorum_at, mut step_down_at) = (now(), now());
        loop {
            tick(timing.heartbeat).await;
            let raft = self.raft.borrow().clone();
            if raft.is_none() && *self.state.borrow() == State::Stopped {
                return;
            }
            self.admission.expire_invitations(self.applied.membership().membership());
            let raft = raft.filter(OpenRaft::<M>::is_leader);
            if raft.as_ref().is_none_or(|raft| self.has_quorum(raft)) {
                quorum_at = now();
            }
            let Some(raft) = raft else { continue };
            if is_heartbeat_due(quorum_at, timing.quorum_timeout() + timing.election) {
                // If openraft has stopped, `update_writability` reports it.
                let _ = raft.trigger().heartbeat().await;
            }
            let inner = self.clone();
            if let Some(reason) = self.ineligibility_reason().filter(|_| now() >= step_down_at) {
                step_down_at = now() + timing.election;
                spawn(async move { inner.step_down(reason).await });
            } else if self.has_unfinished_change(&raft) {
                spawn(async move { inner.finish_joint_consensus(&raft).await });
            }
        }
    }

    fn ineligibility_reason(&self) -> Option<&'static str> {
        match &*self.state.borrow() {
            State::Ok if self.log.stall_duration() >= self.settings.timing.disk_timeout() => {
                Some("the disk is not responding")
            }
            State::Ok if self.has_duplicate.get() => Some("another node has this node's identity"),
            State::Ok => self.leadership.ineligible.get(),
            State::ReadOnly(_) => Some("the disk is full"),
            State::Latched(_) => Some("the disk has failed"),
            State::Starting | State::Stopped => Some("the node is starting or stopping"),
        }
    }

    /// Tells a leader that is choosing its successor whether this node is eligible.
    pub(super) fn handle_can_lead(&self) -> Response {
        match self.ineligibility_reason() {
            None => Response::Done,
            Some(_) => Response::Rejected(ProposeError::Stopped),
        }
    }

    pub(super) async fn step_down(&self, reason: &'static str) {
        let timeout = self.settings.timing.election * 4;
        wait_until(timeout, || !self.leadership.is_transferring.get()).await;
        let raft = self.raft.borrow().clone();
        let Some(raft) = raft.filter(OpenRaft::<M>::is_leader) else { return };
        match self.transfer_leadership(&raft, None).await {
            Ok(()) => {
                tracing::info!(target: "nacre::raft::group::leadership", reason, "stepped down as leader")
            }
            // Expected for a sole voter, or if all other members are stopping or have a full disk.
            Err(TransferError::NoCandidate) => {}
            Err(error) => {
                tracing::warn!(target: "nacre::raft::group::leadership", reason, %error, "failed to step down as leader")
            }
        }
    }

    /// On the leader: transfers leadership to `to`, or else to the most up-to-date eligible voter.
    pub(super) async fn transfer_leadership(
        &self,
        raft: &OpenRaft<M>,
        to: Option<u64>,
    ) -> Result<(), TransferError> {
        if self.leadership.is_transferring.replace(true) {
            return Err(TransferError::InProgress);
        }
        let result = self.run_transfer(raft, to).await;
        self.leadership.is_paused.set(false);
        self.leadership.is_transferring.set(false);
        if result.is_ok() {
            self.store.shared.counters.leader_transfers.add(1);
        }
        result
    }

    async fn run_transfer(&self, raft: &OpenRaft<M>, to: Option<u64>) -> Result<(), TransferError> {
        let election = self.settings.timing.election;
        let target = self.choose_successor(raft, to).await?;
        self.leadership.is_paused.set(true);
        let last = || self.log.bounds_and_vote().0.index();
        let has_log = || Self::matched_index(raft, target) >= last();
        wait_until(election, || has_log() && self.applied.last_applied().index() >= last()).await;
        if to.is_some() && !has_log() {
            return Err(TransferError::Lagging);
        }
        let term = raft.metrics().borrow_watched().current_term;
        raft.trigger().transfer_leader(target).await.map_err(|_| TransferError::NotElected)?;
        // Detect the new leader by its requests, because openraft blocks if the disk hangs.
        let is_replaced = || self.has_leader_contact_after(term);
        let is_target =
            || to.is_none() || self.live_leader(raft).is_some_and(|(node, _)| node == target);
        match wait_until(election * 3, || is_replaced() && is_target()).await {
            true => Ok(()),
            false => Err(TransferError::NotElected),
        }
    }

    async fn choose_successor(
        &self,
        raft: &OpenRaft<M>,
        to: Option<u64>,
    ) -> Result<u64, TransferError> {
        let timing = self.settings.timing;
        let membership = Self::effective_membership(raft);
        let membership = membership.membership();
        let is_candidate = |node: &u64| {
            *node != self.identity.node
                && to.is_none_or(|to| to == *node)
                && self.has_responded(*node, timing.quorum_timeout())
        };
        let mut candidates: Vec<u64> = membership.voter_ids().filter(is_candidate).collect();
        candidates.sort_by_key(|node| {
            Reverse((Self::matched_index(raft, *node), self.peers.last_response_at(*node)))
        });
        let mut older = None;
        for node in candidates {
            let Some(at) = membership.get_node(&node) else { continue };
            let peer = self.peers.client(node, &at.addr);
            match peer.call(PeerChannel::Control, &Request::CanLead, timing.election_min()).await {
                Ok(Response::Done) => return Ok(node),
                Ok(Response::Failed(_)) => older = older.or(Some(node)),
                _ => {}
            }
        }
        match older {
            Some(node) if to.is_none() => Ok(node),
            Some(_) => Err(TransferError::Unsupported),
            None => Err(TransferError::NoCandidate),
        }
    }

    /// On the leader: the index of the last entry that a member has on disk.
    pub(super) fn matched_index(raft: &OpenRaft<M>, node: u64) -> Option<u64> {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.replication.as_ref()?.get(&node)?.index()
    }
}

/// Whether the leader should send a heartbeat. A leader without a quorum skips every other
/// `period`, so that its remaining followers time out and can elect a better connected member.
fn is_heartbeat_due(quorum_at: Instant, period: Duration) -> bool {
    ((now() - quorum_at).as_millis() / period.as_millis()).is_multiple_of(2)
}

pub(super) async fn wait_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = now() + timeout;
    while !condition() {
        if now() >= deadline {
            return false;
        }
        sleep(TRANSFER_POLL).await;
    }
    true
}
