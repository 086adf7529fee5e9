//! Queries between members that keep their states consistent: supported version and state digest.

use super::{Group, Inner};
use crate::raft::encoding::Totals;
use crate::raft::error::StoreError;
use crate::raft::limits::QUERY_TIMEOUT;
use crate::raft::machine::Machine;
use crate::raft::messages::{Request, Response};
use crate::raft::network::PeerChannel;
use crate::raft::runtime::spawn;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};

/// The members according to the newest membership in the log, committed or not.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberList {
    /// Addresses of the voters and learners other than this node.
    pub peers: BTreeMap<u64, String>,
    /// The sets of voters: two during a joint consensus, else one.
    pub voters: Vec<BTreeSet<u64>>,
}

impl MemberList {
    pub fn is_quorum(&self, members: &BTreeSet<u64>) -> bool {
        let has_majority =
            |voters: &BTreeSet<u64>| voters.intersection(members).count() * 2 > voters.len();
        !self.voters.is_empty() && self.voters.iter().all(has_majority)
    }
}

impl<M: Machine> Group<M> {
    /// The error, if this node has stopped applying the log because it needs a newer binary.
    pub fn unsupported_data_error(&self) -> Option<StoreError> {
        self.0.store.first_error().filter(|error| matches!(error, StoreError::Unsupported(_)))
    }

    /// Like [`Group::with_machine`], but returns `None` while a snapshot is being loaded.
    pub fn try_with_machine<T>(&self, read: impl FnOnce(&mut M) -> T) -> Option<T> {
        self.0.applied.try_with_machine(read)
    }

    /// Returns the current members; empty while the Raft instance is not running.
    pub fn member_list(&self) -> MemberList {
        let Some(raft) = &*self.0.raft.borrow() else { return MemberList::default() };
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let peers = membership.nodes().filter(|(id, _)| **id != self.0.identity.node);
        MemberList {
            peers: peers.map(|(id, node)| (*id, node.addr.clone())).collect(),
            voters: membership.get_joint_config().clone(),
        }
    }

    pub fn max_supported_version(&self) -> u16 {
        self.0.applied.max_version.get()
    }

    pub fn set_max_supported_version(&self, version: u16) {
        self.0.applied.max_version.set(version);
    }

    pub async fn query_max_versions(&self, peers: &BTreeMap<u64, String>) -> BTreeMap<u64, u16> {
        let responses = self.query_peers(peers, || Request::MaxVersion).await.into_iter();
        let version = |(node, response)| match response {
            Response::MaxVersion(version) => Some((node, version)),
            _ => None,
        };
        responses.filter_map(version).collect()
    }

    pub fn latest_digest(&self) -> Option<(u64, Totals)> {
        self.0.applied.digests.latest()
    }

    /// Fetches the peers' state digests at a log index. Peers that have none are omitted.
    pub async fn query_digests(
        &self,
        peers: &BTreeMap<u64, String>,
        index: u64,
    ) -> BTreeMap<u64, Totals> {
        let responses =
            self.query_peers(peers, || Request::StateDigest { index }).await.into_iter();
        let digest = |(node, response)| match response {
            Response::StateDigest(digest) => Some((node, digest?)),
            _ => None,
        };
        responses.filter_map(digest).collect()
    }

    /// Sends a request to all `peers` concurrently, and returns the responses that arrive in time.
    async fn query_peers(
        &self,
        peers: &BTreeMap<u64, String>,
        request: impl Fn() -> Request,
    ) -> Vec<(u64, Response)> {
        let calls = peers.iter().map(|(&node, address)| {
            let peer = self.0.peers.client(node, address);
            let request = request();
            spawn(async move {
                Some((node, peer.call(PeerChannel::Control, &request, QUERY_TIMEOUT).await.ok()?))
            })
        });
        let mut responses = Vec::new();
        for call in calls.collect::<Vec<_>>() {
            responses.extend(call.await.ok().flatten());
        }
        responses
    }
}

impl<M: Machine> Inner<M> {
    pub(super) fn max_version_response(&self) -> Response {
        Response::MaxVersion(self.applied.max_version.get())
    }

    pub(super) fn handle_state_digest(&self, index: u64) -> Response {
        Response::StateDigest(self.applied.digests.at_index(index))
    }
}
