//! Detects loss of quorum and of the leader. openraft keeps reporting the last known leader,
//! however long it has been out of contact.

use super::{Inner, OpenRaft};
use crate::raft::limits::LEADER_POLL;
use crate::raft::machine::Machine;
use crate::raft::network::PeerClient;
use crate::raft::timing::{processing_allowance, write_timeout};
use crate::raft::types::{Membership, Types};
use futures_lite::future;
use nacre_runtime::executor::{now, sleep, with_timeout};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use openraft::{LogIdOptionExt, ServerState};
use std::future::pending;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderContact {
    term: u64,
    at: Instant,
    pub committed: Option<u64>,
}

impl<M: Machine> Inner<M> {
    /// Records a leader's request on arrival, because handling it may block on this node's disk.
    pub(super) fn record_leader_contact(&self, request: &AppendEntriesRequest<Types>) {
        let term = request.vote.leader_id.term;
        if self.leader_contact.get().is_none_or(|last| last.term <= term) {
            let committed = request.leader_commit.index();
            self.leader_contact.set(Some(LeaderContact { term, at: now(), committed }));
        }
    }

    /// The last request from a leader, unless it is older than the quorum timeout.
    pub(super) fn recent_leader_contact(&self) -> Option<LeaderContact> {
        let timeout = self.settings.timing.quorum_timeout();
        self.leader_contact.get().filter(|contact| now() - contact.at < timeout)
    }

    /// Whether a request has arrived from the leader of a term later than `term`.
    pub(super) fn has_leader_contact_after(&self, term: u64) -> bool {
        self.leader_contact.get().is_some_and(|contact| contact.term > term)
    }

    /// Whether a member has responded within the given time. Valid only on the leader.
    pub(super) fn has_responded(&self, node: u64, within: Duration) -> bool {
        node == self.identity.node
            || self.peers.last_response_at(node).is_some_and(|at| now() - at < within)
    }

    /// False if this member is the leader and no quorum has responded within the quorum timeout.
    pub(super) fn has_quorum(&self, raft: &OpenRaft<M>) -> bool {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let timeout = self.settings.timing.quorum_timeout();
        metrics.state != ServerState::Leader
            || is_quorum(metrics.membership_config.membership(), |node| {
                self.has_responded(node, timeout)
            })
    }

    /// The leader's id and RPC client: this node if it leads a quorum, or a recently seen leader.
    pub(super) fn live_leader(&self, raft: &OpenRaft<M>) -> Option<(u64, PeerClient)> {
        let metrics = raft.metrics();
        let leader = metrics.borrow_watched().current_leader?;
        let is_live = match leader == self.identity.node {
            true => self.has_quorum(raft),
            false => self.recent_leader_contact().is_some(),
        };
        let metrics = metrics.borrow_watched();
        let node = metrics.membership_config.membership().get_node(&leader)?;
        is_live.then(|| (leader, self.peers.client(leader, &node.addr)))
    }

    /// Resolves when this leader should abandon a write of `bytes` bytes; never for a sole voter.
    pub(super) async fn wait_for_quorum_loss(&self, raft: &OpenRaft<M>, bytes: usize) {
        if Self::effective_membership(raft).membership().voter_ids().nth(1).is_none() {
            return pending().await;
        }
        let grace = LEADER_POLL + processing_allowance(bytes);
        let lost = wait_until_false_for(grace, || self.has_quorum(raft));
        // A deposed leader learns a write's outcome only from its successor, which may be down.
        with_timeout(
            write_timeout(bytes),
            future::or(lost, self.wait_for_leader_timeout(raft, bytes)),
        )
        .await;
    }

    /// Resolves once no leader has been seen for the leader timeout, extended for `bytes` of data.
    pub(super) async fn wait_for_leader_timeout(&self, raft: &OpenRaft<M>, bytes: usize) {
        let grace = self.settings.timing.leader_timeout() + processing_allowance(bytes);
        wait_until_false_for(grace, || self.live_leader(raft).is_some()).await;
    }

    /// Resolves when `leader` is unreachable or replaced. A write of `bytes` bytes that was
    /// forwarded to it should then be abandoned, although it may have been committed.
    pub(super) async fn wait_for_leader_loss(&self, raft: &OpenRaft<M>, leader: u64, bytes: usize) {
        // Allow a grace period: a node that has handed over leadership still sends responses.
        let grace = self.settings.timing.election_min();
        let current = || self.live_leader(raft).map(|(node, _)| node);
        let unreachable =
            wait_until_false_for(grace + processing_allowance(bytes), || current() == Some(leader));
        // Once a new leader is known, grant no size-based extra time: later writes are waiting.
        let replaced = wait_until_false_for(grace, || current().is_none_or(|node| node == leader));
        future::or(unreachable, replaced).await;
    }
}

pub(super) async fn wait_until_false_for(grace: Duration, condition: impl Fn() -> bool) {
    let mut absent_since = None;
    while absent_since.is_none_or(|since| now() - since < grace) {
        sleep(LEADER_POLL).await;
        absent_since = if condition() { None } else { absent_since.or_else(|| Some(now())) };
    }
}

/// Whether the selected voters form a quorum. A joint configuration needs one in both sets.
fn is_quorum(membership: &Membership, is_selected: impl Fn(u64) -> bool) -> bool {
    membership
        .get_joint_config()
        .iter()
        .all(|voters| voters.iter().filter(|node| is_selected(**node)).count() * 2 > voters.len())
}
