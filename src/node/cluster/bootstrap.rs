//! Decides what a node without data does: join a cluster, bootstrap one, or wait.
//!
//! One node bootstraps a cluster with random IDs as its only voter, and the others join. The
//! cluster serves only once enough nodes of the member list have joined (`raft::marker`). A node
//! joins one cluster and persists that choice, so a member list never yields two serving clusters,
//! even after a crash. A node that lost its data gets a new ID, since the old one may have voted.

use super::hello::Hello;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fmt;

/// `nacre.cluster.bootstrap`: which empty nodes may form a new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    Majority,
    All,
    Never,
}

impl Policy {
    /// How many of the `listed` nodes must be running and empty before one creates a new cluster.
    fn required_empty_nodes(self, listed: usize) -> usize {
        if self == Self::All { listed } else { initial_voters(listed) }
    }
}

/// The voters that a new, restored or recovered cluster of `listed` nodes needs before it serves.
pub fn initial_voters(listed: usize) -> usize {
    listed / 2 + 1
}

pub struct BootstrapCandidate<'a> {
    pub address: &'a str,
    /// The addresses in the configured member list, including this node's.
    pub listed: &'a [String],
    pub policy: Policy,
    /// Whether this node has found a cluster before, in this run or an earlier one.
    pub is_joining: bool,
    /// The hello responses received from the other nodes in the member list.
    pub hellos: &'a [&'a Hello],
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Join {
        cluster: u128,
    },
    /// This node bootstraps: immediately if all listed nodes have nominated it, otherwise after
    /// `BOOTSTRAP_DELAY`, which lets the remaining nodes start.
    Bootstrap {
        is_unanimous: bool,
    },
    Wait(WaitReason),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    NoLeader,
    SeveralClusters,
    Disabled,
    Joining,
    /// Too few nodes can take part in a bootstrap, unless `has_majority` and the policy changes.
    TooFewNodes {
        missing: Vec<String>,
        has_majority: bool,
    },
    Nominated(String),
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLeader => f.write_str(
                "the listed nodes belong to a cluster that has no leader, and this node has none \
                 of its data, so it cannot vote",
            ),
            Self::SeveralClusters => f.write_str(
                "the listed nodes belong to different clusters; stop those that are not needed",
            ),
            Self::Disabled => {
                f.write_str("no cluster was found, and nacre.cluster.bootstrap is `never`")
            }
            Self::Joining => f.write_str(
                "this node has begun to join a cluster, and none of its members responds. A new \
                 cluster is bootstrapped only when all listed nodes are running without data",
            ),
            Self::TooFewNodes { missing, has_majority } => {
                write!(
                    f,
                    "this node has no data, and too few nodes to bootstrap are present; these are \
                     unreachable, do not bootstrap, or have another member list, secret or \
                     version: {}. If the cluster has run before, check that the data directory \
                     is mounted",
                    missing.join(", ")
                )?;
                match has_majority {
                    true => f.write_str(
                        ". To create a new, empty cluster without them, restart the running nodes \
                         with nacre.cluster.bootstrap=majority",
                    ),
                    false => f.write_str(
                        ". A new, empty cluster needs all listed nodes, or more than half of them \
                         with nacre.cluster.bootstrap=majority",
                    ),
                }
            }
            Self::Nominated(address) => write!(f, "waiting for {address} to bootstrap"),
        }
    }
}

impl<'a> BootstrapCandidate<'a> {
    /// Whether any node in the member list is in a cluster. If so, this node must never bootstrap.
    pub fn has_found_cluster(&self) -> bool {
        self.hellos.iter().any(|hello| hello.identity.is_some() || hello.view.is_loading)
    }

    /// Whether every listed node responds without data, and has the same list. No data of a cluster
    /// that this node has found earlier is then left on them.
    pub fn are_all_listed_nodes_empty(&self) -> bool {
        let list = list_checksum(self.listed);
        let responds = |address: &String| {
            address == self.address
                || self.hellos.iter().any(|it| it.address == *address && it.list_checksum == list)
        };
        !self.has_found_cluster() && self.listed.iter().all(responds)
    }

    /// The node that should bootstrap: the lowest eligible address. `None` if this node is
    /// ineligible.
    pub fn nominee(&self) -> Option<&'a str> {
        let takes_part =
            self.policy != Policy::Never && !self.is_joining && !self.has_found_cluster();
        let others = self.bootstrap_participants().map(|hello| hello.address.as_str());
        others.chain([self.address]).min().filter(|_| takes_part)
    }

    pub fn decide(&self) -> Decision {
        if self.has_found_cluster() {
            return self.choose_cluster();
        }
        let Some(nominee) = self.nominee() else {
            return Decision::Wait(if self.is_joining {
                WaitReason::Joining
            } else {
                WaitReason::Disabled
            });
        };
        let required = self.policy.required_empty_nodes(self.listed.len());
        let participants = self.bootstrap_participants().count() + 1;
        if participants < required {
            let is_missing = |address: &&String| {
                *address != self.address
                    && self.bootstrap_participants().all(|peer| peer.address != **address)
            };
            let missing = self.listed.iter().filter(is_missing).cloned().collect();
            let has_majority = participants >= initial_voters(self.listed.len());
            return Decision::Wait(WaitReason::TooFewNodes { missing, has_majority });
        }
        let supports = |hello: &&Hello| hello.view.nominee.as_deref() == Some(self.address);
        let votes = self.bootstrap_participants().filter(supports).count() + 1;
        match nominee == self.address && votes >= required {
            true => Decision::Bootstrap { is_unanimous: votes == self.listed.len() },
            false => Decision::Wait(WaitReason::Nominated(nominee.to_owned())),
        }
    }

    fn bootstrap_participants(&self) -> impl Iterator<Item = &'a Hello> {
        let list = list_checksum(self.listed);
        let takes_part =
            move |hello: &&Hello| hello.list_checksum == list && hello.view.nominee.is_some();
        self.hellos.iter().copied().filter(takes_part)
    }

    /// Chooses the cluster to join, preferring one with several voters to a single-voter one.
    fn choose_cluster(&self) -> Decision {
        let clusters = |is_eligible: fn(&Hello) -> bool| -> BTreeSet<u128> {
            let eligible = self.hellos.iter().filter(|hello| is_eligible(hello));
            eligible.filter_map(|hello| Some(hello.identity?.cluster)).collect()
        };
        let formed = clusters(Hello::has_multi_node_quorum);
        let live = if formed.is_empty() { clusters(Hello::has_quorum) } else { formed };
        match live.first() {
            None => Decision::Wait(WaitReason::NoLeader),
            Some(&cluster) if live.len() == 1 => Decision::Join { cluster },
            Some(_) => Decision::Wait(WaitReason::SeveralClusters),
        }
    }
}

/// The checksum of a sorted member list. It deliberately differs from cluster version 1's checksum:
/// nodes of that version bootstrap by other rules, and must not count this node as a participant.
pub fn list_checksum(listed: &[String]) -> u64 {
    let digest = Sha256::digest(format!("2:{}", listed.join(",")));
    u64::from_le_bytes(digest[..8].try_into().expect("eight bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::hello::tests::member_hello;

    fn member_list() -> Vec<String> {
        ["a", "b", "c"].map(str::to_owned).to_vec()
    }

    fn empty_node_hello(address: &str, nominee: &str) -> Hello {
        let mut hello = Hello { identity: None, ..member_hello(address, 0, 0) };
        (hello.list_checksum, hello.view.nominee) =
            (list_checksum(&member_list()), Some(nominee.to_owned()));
        hello
    }

    fn hello_with_leader(address: &str, cluster: u128, voters: u16) -> Hello {
        let mut hello = member_hello(address, 1, cluster);
        (hello.view.leader, hello.view.voters) = (Some(address.to_owned()), voters);
        hello
    }

    fn decide(address: &str, policy: Policy, is_joining: bool, hellos: &[&Hello]) -> Decision {
        BootstrapCandidate { address, listed: &member_list(), policy, is_joining, hellos }.decide()
    }

    #[test]
    fn node_bootstraps_only_if_enough_peers_nominate_it() {
        let (a, b, c) =
            (empty_node_hello("a", "a"), empty_node_hello("b", "a"), empty_node_hello("c", "a"));
        let bootstrap = |is_unanimous| Decision::Bootstrap { is_unanimous };
        let wait_for = |address: &str| Decision::Wait(WaitReason::Nominated(address.to_owned()));
        assert_eq!(decide("a", Policy::All, false, &[&b, &c]), bootstrap(true));
        assert_eq!(decide("b", Policy::All, false, &[&a, &c]), wait_for("a"));
        assert_eq!(decide("a", Policy::Majority, false, &[&b]), bootstrap(false));
        let missing = vec!["c".to_owned()];
        let too_few = Decision::Wait(WaitReason::TooFewNodes { missing, has_majority: true });
        assert_eq!(decide("a", Policy::All, false, &[&b]), too_few);
        // Nodes b and c have not discovered node a yet, so b may be bootstrapping.
        let (b, c) = (empty_node_hello("b", "b"), empty_node_hello("c", "b"));
        assert_eq!(decide("a", Policy::Majority, false, &[&b, &c]), wait_for("a"));
        let other_list = Hello { list_checksum: 1, ..empty_node_hello("b", "a") };
        let decision = decide("a", Policy::Majority, false, &[&other_list]);
        assert!(matches!(decision, Decision::Wait(WaitReason::TooFewNodes { .. })));
    }

    #[test]
    fn a_node_that_has_found_a_cluster_never_bootstraps() {
        let (b, c, survivor) =
            (empty_node_hello("b", "a"), empty_node_hello("c", "a"), member_hello("c", 3, 7));
        let wait = Decision::Wait;
        assert_eq!(
            decide("a", Policy::Majority, false, &[&b, &survivor]),
            wait(WaitReason::NoLeader)
        );
        let mut loading = Hello { identity: None, ..member_hello("c", 0, 0) };
        loading.view.is_loading = true;
        assert_eq!(
            decide("a", Policy::Majority, false, &[&b, &loading]),
            wait(WaitReason::NoLeader)
        );
        assert_eq!(decide("a", Policy::Majority, true, &[&b, &c]), wait(WaitReason::Joining));
        assert_eq!(decide("a", Policy::Never, false, &[&b, &c]), wait(WaitReason::Disabled));
    }

    #[test]
    fn all_nodes_are_empty_only_if_each_responds_for_itself_without_data() {
        let listed = member_list();
        let second = empty_node_hello("b", "a");
        let are_empty = |third: &Hello| {
            let candidate = BootstrapCandidate {
                address: "a",
                listed: &listed,
                policy: Policy::Majority,
                is_joining: true,
                hellos: &[&second, third],
            };
            candidate.are_all_listed_nodes_empty()
        };

        let empty = empty_node_hello("c", "a");
        let member = Hello { list_checksum: empty.list_checksum, ..member_hello("c", 3, 7) };
        let other_list = Hello { list_checksum: 1, ..empty.clone() };
        let mut loading = empty.clone();
        loading.view.is_loading = true;

        assert!(are_empty(&empty));
        for third in [&member, &other_list, &loading, &second] {
            assert!(!are_empty(third), "{third:?}");
        }
    }

    #[test]
    fn multi_voter_cluster_is_joined_over_single_voter_and_a_tie_waits() {
        let (restored, formed) = (hello_with_leader("b", 7, 1), hello_with_leader("c", 8, 3));
        let join = |cluster| Decision::Join { cluster };
        assert_eq!(decide("a", Policy::Never, true, &[&restored]), join(7));
        assert_eq!(decide("a", Policy::All, false, &[&restored, &formed]), join(8));
        let decision = decide("a", Policy::All, false, &[&restored, &hello_with_leader("c", 9, 1)]);
        assert_eq!(decision, Decision::Wait(WaitReason::SeveralClusters));
    }
}
