//! Compares this node's Raft status with its peers' reports, to detect identity and history
//! conflicts and to feed the cluster health [assessment](nacre_shards::distro::assessment).

use super::hello::{Hello, LocalNode};
use super::limits::STARTUP_GRACE;
use super::probe::{ObservationsByAddress, PeerProbeOutcome};
use nacre_shards::distro::assessment::{Inbound, ProbeResponse, Voter};
use nacre_shards::distro::late_members::Pace;
use nacre_shards::presence::Delay;
use nacre_storage::raft::GroupStatus;
use std::fmt;
use std::time::Instant;

/// This node's Raft status together with the latest probe results of the other nodes.
pub struct ClusterSurvey<'a> {
    pub status: &'a GroupStatus,
    pub observations: &'a ObservationsByAddress,
    pub listed: &'a [String],
}

/// A conflict between a sole voter's Raft history and that of the nodes in its member list. The
/// voter must not serve, because it would accept writes on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryConflict {
    /// The node at this address runs another cluster.
    OtherCluster(String),
    /// The node at this address has a newer membership of the same cluster.
    Outdated(String),
}

impl fmt::Display for HistoryConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherCluster(address) => write!(
                f,
                "this node has the data of a new, restored, recovered or standalone node, but \
                 the listed node {address} belongs to another running cluster"
            ),
            Self::Outdated(address) => write!(
                f,
                "this data directory predates the cluster's current membership, according to \
                 {address}"
            ),
        }?;
        f.write_str(
            "; its data is unchanged. To keep this data, stop the other nodes, move their data \
             aside, and start this node before them. To keep theirs, move this node's data aside",
        )
    }
}

impl std::error::Error for HistoryConflict {}

impl<'a> ClusterSurvey<'a> {
    pub fn peers(&self) -> impl Iterator<Item = &'a Hello> {
        let status = self.status;
        self.same_cluster_nodes().filter(move |hello| {
            let node = hello.identity.map(|identity| identity.node);
            status.members.iter().any(|(id, ..)| Some(*id) == node && *id != status.node)
        })
    }

    /// The responding nodes with this cluster's ID, including any not yet known as members.
    pub fn same_cluster_nodes(&self) -> impl Iterator<Item = &'a Hello> {
        let cluster = self.status.cluster;
        let hellos = self.observations.values().filter_map(|seen| seen.hello());
        hellos.filter(move |hello| hello.identity.is_some_and(|id| id.cluster == cluster))
    }

    /// Returns the nodes of other clusters that respond at members' addresses. A single voter has
    /// no other members, so its configured member list is checked instead.
    pub fn nodes_of_other_clusters(&self) -> Vec<&'a Hello> {
        let status = self.status;
        let is_expected = |address: &String| {
            status.members.iter().any(|(_, at, _)| at == address)
                || (status.voter_count() == 1 && self.listed.contains(address))
        };
        let expected = self.observations.iter().filter(|(address, _)| is_expected(address));
        let hellos = expected.filter_map(|(_, seen)| seen.hello());
        hellos
            .filter(|hello| hello.identity.is_some_and(|id| id.cluster != status.cluster))
            .collect()
    }

    /// Describes each unresponsive member by address and ID, as another node may use its address.
    pub fn unreachable_members(&self) -> Vec<String> {
        let is_missing = |node: u64, address: &String| {
            node != self.status.node
                && self.peers().all(|hello| hello.identity.is_none_or(|id| id.node != node))
                && self
                    .observations
                    .get(address)
                    .is_none_or(|seen| !matches!(seen.outcome, PeerProbeOutcome::Pending))
        };
        let members = self.status.members.iter();
        let missing = members.filter(|(node, at, _)| is_missing(*node, at));
        missing.map(|(node, at, _)| format!("{at} (id {node:016x})")).collect()
    }

    /// The addresses of the members that respond but are not ready, and have had time to start.
    pub fn unready_members(&self, now: Instant) -> Vec<&'a str> {
        let has_started = |hello: &Hello| {
            self.observations
                .get(&hello.address)
                .is_some_and(|seen| now >= seen.since + STARTUP_GRACE)
        };
        let unready = self.peers().filter(|hello| !hello.is_ready() && has_started(hello));
        unready.map(|hello| hello.address.as_str()).collect()
    }

    /// Whether some member is unreachable, so that a quorum may exist across a network partition.
    pub fn may_be_partitioned(&self) -> bool {
        self.status.members.iter().filter_map(|(_, at, _)| self.observations.get(at)).any(|seen| {
            matches!(seen.outcome, PeerProbeOutcome::Pending | PeerProbeOutcome::Unreachable)
        })
    }

    /// Returns the leader's ID, unless it reports a lost quorum (Raft heartbeats do not show that).
    pub fn leader_with_quorum(&self) -> Option<u64> {
        let has_lost_quorum = |hello: &Hello| hello.view.is_quorum_lost;
        self.status.leader.filter(|leader| !self.peer(*leader).is_some_and(has_lost_quorum))
    }

    pub fn peer(&self, node: u64) -> Option<&'a Hello> {
        self.peers().find(|hello| hello.identity.is_some_and(|id| id.node == node))
    }

    /// Returns the other voters. `inbound` gives the replication state for an ID and incarnation.
    pub fn other_voters(&self, inbound: impl Fn(u64, Option<u64>) -> Inbound) -> Vec<Voter<'a>> {
        let voter = |node: u64| {
            let hello = self.peer(node);
            let response = hello.map(|it| ProbeResponse {
                is_serving: it.is_serving,
                report: it.view.report.as_ref(),
            });
            let inbound = inbound(node, hello.map(|it| it.incarnation));
            Voter { node, inbound, response, pace: self.pace(node) }
        };
        let members = self.status.members.iter();
        let others = members.filter(|(node, _, is_voter)| *is_voter && *node != self.status.node);
        others.map(|(node, ..)| voter(*node)).collect()
    }

    /// A starting member is never late, because no client can be waiting for it.
    fn pace(&self, node: u64) -> Pace {
        let seen = self.address(node).and_then(|address| self.observations.get(address));
        match (self.peer(node), seen.map(|seen| &seen.outcome)) {
            (Some(hello), _) if hello.is_serving => match hello.view.delay {
                Delay::None => Pace::NotLate,
                Delay::Short => Pace::Late,
                Delay::Long => Pace::Overloaded,
            },
            (None, Some(PeerProbeOutcome::Unreachable)) => Pace::Unknown,
            _ => Pace::NotLate,
        }
    }

    pub fn address(&self, node: u64) -> Option<&'a str> {
        let member = self.status.members.iter().find(|(id, ..)| *id == node);
        member.map(|(_, address, _)| address.as_str())
    }

    /// Returns the leader's commit index or, without a leader, the highest index that a responding
    /// member has applied. Ignoring followers otherwise keeps one from making other nodes unready.
    pub fn commit_index(&self) -> u64 {
        let is_source = |hello: &&Hello| {
            self.status
                .leader
                .is_none_or(|leader| hello.identity.is_some_and(|id| id.node == leader))
        };
        let applied = self.same_cluster_nodes().filter(is_source).map(|hello| hello.view.applied);
        applied.chain(self.status.leader_committed).max().unwrap_or(0)
    }

    /// Whether another member reports that it is ready and leads a quorum.
    pub fn is_led_by_peer(&self) -> bool {
        self.peers().any(|it| it.is_ready() && it.view.leader.as_ref() == Some(&it.address))
    }

    /// Returns this node's recorded member address if another process with its ID responds there.
    pub fn duplicate_node_address(&self, local: &LocalNode) -> Option<&'a str> {
        let (_, recorded, _) =
            self.status.members.iter().find(|(id, ..)| *id == self.status.node)?;
        let hello = self.observations.get(recorded)?.hello()?;
        (hello.identity == local.identity.get()
            && hello.incarnation != local.incarnation
            && hello.is_serving)
            .then_some(recorded)
    }

    /// Whether the peers' addresses now belong to another cluster, which clients with this member
    /// list may be using. `None` means unknown: keep the previous result.
    pub fn is_replaced_by_other_cluster(&self) -> Option<bool> {
        let foreign = self.nodes_of_other_clusters();
        if self.status.voter_count() == 1 {
            return Some(!foreign.is_empty());
        }
        match self.leader_with_quorum().is_some() {
            true => Some(false),
            false => foreign.iter().any(|hello| hello.has_multi_node_quorum()).then_some(true),
        }
    }

    /// Detects a Raft history conflict, which only a sole voter can have. A learner whose log ends
    /// at a time when the cluster had one voter is merely behind.
    pub fn history_conflict(&self) -> Option<HistoryConflict> {
        let voters = self.status.members.iter().filter(|(.., is_voter)| *is_voter);
        if !voters.map(|(node, ..)| *node).eq([self.status.node]) {
            return None;
        }
        if let Some(other) =
            self.nodes_of_other_clusters().into_iter().find(|hello| hello.has_multi_node_quorum())
        {
            return Some(HistoryConflict::OtherCluster(other.address.clone()));
        }
        let own = self.status.membership_index.unwrap_or(0);
        let is_newer = |hello: &&Hello| hello.view.voters > 1 && hello.view.membership_index > own;
        let newer = self.same_cluster_nodes().find(is_newer)?;
        Some(HistoryConflict::Outdated(newer.address.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::hello::tests::member_hello;
    use crate::cluster::probe::ProbeObservation;
    use nacre_runtime::executor::now;
    use nacre_storage::raft::{CounterSnapshot, RaftRole, State};
    use std::collections::BTreeMap;
    use std::time::Duration;

    /// Returns the history conflict that `node` detects when its log ends with voter 1 and learner
    /// 2, but another node reports a later membership with two voters.
    fn conflict_seen_by(node: u64) -> Option<HistoryConflict> {
        let status = GroupStatus {
            state: State::Ok,
            role: RaftRole::None,
            node,
            cluster: 7,
            term: 1,
            leader: None,
            leader_committed: None,
            is_current: false,
            follower_lag: BTreeMap::new(),
            disk_stall: Duration::ZERO,
            is_log_stopped: false,
            is_forked: false,
            invitations: BTreeMap::new(),
            membership_index: Some(2),
            members: vec![(1, "a".to_owned(), true), (2, "b".to_owned(), false)],
            last_log: Some(2),
            applied: None,
            checkpointed: None,
            purged: None,
            counters: CounterSnapshot::default(),
        };
        let mut hello = member_hello("c", 3, 7);
        (hello.view.voters, hello.view.membership_index) = (2, 5);
        let outcome = PeerProbeOutcome::Responded(Box::new(hello));
        let seen = ProbeObservation { outcome, probed_at: now(), since: now() };
        let observations = ObservationsByAddress::from([("c".to_owned(), seen)]);
        ClusterSurvey { status: &status, observations: &observations, listed: &[] }
            .history_conflict()
    }

    #[test]
    fn newer_membership_conflicts_with_single_voter_but_not_learner() {
        assert_eq!(conflict_seen_by(1), Some(HistoryConflict::Outdated("c".to_owned())));
        assert_eq!(conflict_seen_by(2), None);
    }
}
