//! Joining a cluster, and an operator's requests to invite or remove members or move the leader.

use super::admission::{has_voter_at, nodes_at};
use super::{Group, Inner};
use crate::raft::encoding::pack_batch;
use crate::raft::limits::{LEADER_RETRY, RPC_TIMEOUT, WRITE_TIMEOUT};
use crate::raft::machine::Machine;
use crate::raft::marker::Marker;
use crate::raft::messages::{Request, Response};
use crate::raft::network::{CallError, MemberRoutes, PeerChannel};
use crate::raft::types::LogId;
use bytes::Bytes;
use nacre_runtime::executor::{now, sleep};
use std::io;

/// A node's membership as of its last applied entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinStatus {
    /// The node is a voter, and the membership records its current address.
    Member,
    /// The node is a voter, but the membership records it under another address.
    Moved,
    /// The node is not a voter yet, or is waiting for other nodes to form the cluster.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// This node is missing from a committed membership that is newer than its own.
    #[error(
        "this node was removed from its cluster; its data is unchanged. To take it back, run \
         `nacre cluster add` on a member. To join as a new member, start it with an empty data \
         directory"
    )]
    Removed,
    #[error(
        "another node with this member's id is running at {0}: one data directory is a copy of \
         the other. To add this node, start it with an empty data directory"
    )]
    Duplicate(String),
    #[error("{0}")]
    Retryable(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AdminError(String);

impl<M: Machine> Group<M> {
    /// Sends a join request to the leader: this node or one of `others`. Each request moves this
    /// node a step closer to voting at its current address. Members resend it to detect removal.
    pub async fn request_join(&self, others: &[(u64, String)]) -> Result<(), JoinError> {
        let inner = &self.0;
        let address = inner.settings.address.clone();
        let own = (inner.identity.node, address.clone());
        let request =
            || Request::Join { address: address.clone(), was_member: !inner.is_joining.get() };
        let leader = self.status().leader;
        let mut targets: Vec<_> = others.iter().chain([&own]).collect();
        targets.sort_by_key(|(node, _)| Some(*node) != leader);
        let mut reason = "no leader with a quorum is reachable".to_owned();
        for (node, at) in targets {
            match inner.call(*node, at, request()).await {
                Ok(Response::Done) => return Ok(()),
                Ok(Response::Removed(log_id)) if inner.is_node_removed(log_id) => {
                    return Err(JoinError::Removed);
                }
                Ok(Response::Duplicate(address)) => return Err(JoinError::Duplicate(address)),
                Ok(Response::Failed(failure)) => return Err(JoinError::Retryable(failure)),
                Ok(_) => {}
                Err(error) => reason = error.to_string(),
            }
        }
        Err(JoinError::Retryable(reason))
    }

    /// Records that this node is a voter, so a later membership without it means it was removed.
    pub fn mark_joined(&self) -> io::Result<()> {
        self.0.is_joining.set(false);
        self.0.has_forming_marker.set(false);
        Marker::Joining.clear(&self.0.settings.dir)?;
        Marker::Forming.clear(&self.0.settings.dir)
    }

    /// Whether this node has never been a voter.
    pub fn is_joining(&self) -> bool {
        self.0.is_joining.get()
    }

    /// Whether this node is the first member of a new cluster and is waiting for others to join.
    pub fn is_forming(&self) -> bool {
        self.0.is_forming_cluster()
    }

    /// While paused, a forming cluster accepts learners, but does not promote them.
    pub fn set_formation_paused(&self, is_paused: bool) {
        self.0.admission.is_formation_paused.set(is_paused);
    }

    /// Commits a command on the first member of a forming cluster, which rejects all proposals.
    /// Every node applies it before it becomes a voter. Returns whether it was committed.
    pub async fn commit_while_forming(&self, command: Bytes) -> bool {
        let Some(raft) = self.0.raft.borrow().clone() else { return false };
        let written = self.0.write_as_leader(&raft, pack_batch(&[command])).await;
        matches!(written, Ok(Some(_)))
    }

    pub fn join_status(&self) -> JoinStatus {
        let members = self.0.applied.membership();
        let members = members.membership();
        let node = self.0.identity.node;
        let is_voter = members.get_joint_config().iter().all(|voters| voters.contains(&node));
        match members.get_node(&node).filter(|_| is_voter && !self.is_forming()) {
            None => JoinStatus::Unknown,
            Some(at) if at.addr != self.0.settings.address => JoinStatus::Moved,
            Some(_) => JoinStatus::Member,
        }
    }

    /// Records whether another node has this node's identity. While one has, this node accepts no
    /// command, admits no member, and leaves the leadership to other voters.
    pub fn set_has_duplicate(&self, has_duplicate: bool) {
        self.0.has_duplicate.set(has_duplicate);
    }

    pub fn has_duplicate(&self) -> bool {
        self.0.has_duplicate.get()
    }

    /// Records whether this sole voter lists a node of another cluster. It then accepts no command,
    /// but still admits members, so that a recovered node can replace its old cluster.
    pub fn set_has_foreign_peer(&self, has_foreign_peer: bool) {
        self.0.has_foreign_peer.set(has_foreign_peer);
    }

    /// Whether writes are rejected because of a duplicate or a foreign peer.
    pub fn is_split(&self) -> bool {
        self.0.is_split()
    }

    /// Sets the discovered addresses of members, which override the recorded ones.
    pub fn set_member_routes(&self, routes: MemberRoutes) {
        self.0.peers.set_routes(routes);
    }

    pub fn has_voter_at(&self, address: &str) -> bool {
        has_voter_at(self.0.applied.membership().membership(), address)
    }

    /// Allows the node at `address` to join, optionally in place of the member at `replaces`. Fails
    /// if there is no such member, or fewer than a quorum recorded the invitation.
    pub async fn invite(&self, address: &str, replaces: Option<&str>) -> Result<(), AdminError> {
        let members = self.0.applied.membership();
        if let Some(other) = replaces.filter(|at| nodes_at(members.membership(), at).is_empty()) {
            return Err(AdminError(format!("{other} is not a member")));
        }
        let request = || Request::Invite {
            address: address.to_owned(),
            replaces: replaces.map(str::to_owned),
        };
        let (accepted, reason) = self.0.call_voters(request).await;
        let voters = members.membership().voter_ids().count();
        if accepted * 2 > voters {
            return Ok(());
        }
        Err(AdminError(format!(
            "only {accepted} of {voters} voters accepted the request: {reason}"
        )))
    }

    /// Removes the member with this address or ID, and cancels any invitation of that address.
    /// Fails if there is no leader or no such member, or if the other members would lack a quorum.
    pub async fn remove_member(&self, member: &str) -> Result<(), AdminError> {
        if self.0.admission.invitations().contains_key(member) {
            self.0.call_voters(|| Request::Revoke { address: member.to_owned() }).await;
            if self.status().members.iter().all(|(_, address, _)| address != member) {
                return Ok(());
            }
        }
        self.0.call_leader(|| Request::Remove { address: member.to_owned() }).await
    }

    /// Transfers leadership to the voter at `address`, and waits until that voter leads. Fails if
    /// there is no leader or no such member, or if the voter cannot take over.
    pub async fn transfer_leadership(&self, address: &str) -> Result<(), AdminError> {
        let status = self.status();
        let voter = status.members.iter().find(|(_, at, is_voter)| at == address && *is_voter);
        let (node, ..) = voter.ok_or_else(|| AdminError(format!("{address} is not a voter")))?;
        self.0.call_leader(|| Request::MoveLeader { to: *node }).await
    }
}

impl<M: Machine> Inner<M> {
    pub(super) fn is_split(&self) -> bool {
        self.has_duplicate.get() || self.has_foreign_peer.get()
    }

    pub(super) fn is_forming_cluster(&self) -> bool {
        let has_others = || {
            let members = self.applied.membership();
            let configs = members.membership().get_joint_config();
            configs.first().is_some_and(|voters| voters.len() > 1)
        };
        self.has_forming_marker.get() && self.settings.initial_voters > 1 && !has_others()
    }

    /// Whether this node was removed, given the log ID of a committed membership that lacks it.
    fn is_node_removed(&self, log_id: Option<LogId>) -> bool {
        let Some(raft) = self.raft.borrow().clone() else { return false };
        let effective = Self::effective_membership(&raft);
        let is_absent = effective.membership().get_node(&self.identity.node).is_none();
        log_id > *effective.log_id() || (is_absent && log_id == *effective.log_id())
    }

    /// Sends a request to a member, or handles it locally if that member is this node.
    async fn call(&self, node: u64, at: &str, request: Request) -> Result<Response, CallError> {
        if node == self.identity.node {
            return Ok(self.handle_request(node, &self.settings.address, request).await);
        }
        let timeout = match request {
            Request::Remove { .. } | Request::MoveLeader { .. } => WRITE_TIMEOUT,
            _ => RPC_TIMEOUT,
        };
        self.peers.client(node, at).call(PeerChannel::Control, &request, timeout).await
    }

    /// Sends a request to each voter. Returns how many accepted it, and the last error.
    async fn call_voters(&self, request: impl Fn() -> Request) -> (usize, String) {
        let members = self.applied.membership();
        let members = members.membership();
        let (mut accepted, mut reason) = (0, String::new());
        for (node, at) in members.voter_ids().filter_map(|id| Some((id, members.get_node(&id)?))) {
            match self.call(node, &at.addr, request()).await {
                Ok(Response::Done) => accepted += 1,
                Ok(Response::Failed(failure)) => reason = failure,
                Ok(_) => reason = format!("{} is starting", at.addr),
                Err(error) => reason = error.to_string(),
            }
        }
        (accepted, reason)
    }

    /// Sends a request to the leader, waiting for an election if there is none.
    async fn call_leader(&self, request: impl Fn() -> Request) -> Result<(), AdminError> {
        let deadline = now() + self.settings.timing.leader_timeout();
        while now() < deadline {
            let raft = self.raft.borrow().clone();
            if let Some((node, peer)) = raft.and_then(|raft| self.live_leader(&raft)) {
                match self.call(node, peer.address(), request()).await {
                    Ok(Response::Done) => return Ok(()),
                    // Servers of cluster version 1 reject unknown request kinds with this text.
                    Ok(Response::Failed(reason)) if reason.contains("request of unknown kind") => {
                        return Err(AdminError(
                            "the leader's version does not support this".into(),
                        ));
                    }
                    Ok(Response::Failed(reason)) => return Err(AdminError(reason)),
                    Err(CallError::NoResponse(reason)) => {
                        return Err(AdminError(format!("the outcome is unknown: {reason}")));
                    }
                    Ok(_) | Err(CallError::NotSent(_)) => {}
                }
            }
            sleep(LEADER_RETRY).await;
        }
        Err(AdminError("the cluster has no leader".to_owned()))
    }
}
