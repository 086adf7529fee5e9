//! The start of a member without data: it joins a cluster, or bootstraps one.
//!
//! A joining node creates its store only when a leader starts replicating to it. Until then its
//! identity exists only in memory, so the node is still empty if the cluster disappears.

use crate::startup::cluster::Node;
use crate::startup::progress::{KUBERNETES_ADVICE, StartupProgress};
use futures_lite::future;
use nacre_node::cluster::bootstrap::{BootstrapCandidate, Decision, Policy, WaitReason};
use nacre_node::cluster::hello::Hello;
use nacre_node::cluster::limits::BOOTSTRAP_DELAY;
use nacre_runtime::executor::{now, sleep};
use nacre_storage::raft::group::{InitMode, generate_identity};
use nacre_storage::raft::limits::RPC_TIMEOUT;
use nacre_storage::raft::marker::Marker;
use nacre_storage::raft::messages::{Request, Response};
use nacre_storage::raft::network::{PeerChannel, Transport};
use nacre_storage::raft::store::redb_file::Identity;
use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::time::Duration;

/// A node stops requesting to join a cluster in which it has seen no leader for this long.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay before a rejected join request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The delay before an accepted join request is repeated, if the leader has not connected.
const ACCEPTED_INTERVAL: Duration = Duration::from_secs(2);

const LEADER_UNREACHABLE: &str = "no leader with a quorum is reachable";

/// Waits until a cluster has admitted this node, or the node may bootstrap one.
///
/// # Errors
/// The joining marker cannot be written, or the system has no random numbers.
pub async fn discover_cluster(node: &Node, dir: &Path) -> io::Result<InitMode> {
    let listed = &node.settings.members;
    let members = listed.join(",");
    tracing::info!(target: "nacre::start", members, "looking for the other members");

    // All attempts use one node ID, because peers remember it for as long as they stay connected.
    let fresh = generate_identity()?;
    let mut progress = StartupProgress::new(node);
    let mut is_joining = Marker::Joining.is_set(dir);
    let mut nominated_since = None;
    let mut lost_since = None;
    loop {
        let observations = node.prober.observations();
        let hellos: Vec<&Hello> = observations.values().filter_map(|seen| seen.hello()).collect();
        let (address, policy) = (node.local_node.address.as_str(), node.settings.bootstrap);
        let candidate = BootstrapCandidate { address, listed, policy, is_joining, hellos: &hellos };
        node.local_node.view.borrow_mut().nominee = candidate.nominee().map(str::to_owned);

        // The delay outlasts a probe, so that all nodes were empty at the same time.
        lost_since = is_cluster_lost(node, &candidate).then(|| lost_since.unwrap_or_else(now));
        if lost_since.is_some_and(|since| now() >= since + BOOTSTRAP_DELAY) {
            tracing::warn!(
                target: "nacre::cluster::founding",
                "all listed nodes have lost their data directories; they form a new cluster"
            );
            Marker::Joining.clear(dir)?;
            is_joining = false;
        } else if candidate.has_found_cluster() && !is_joining {
            Marker::Joining.set(dir)?;
            is_joining = true;
        }

        let decision = candidate.decide();
        let is_nominated = matches!(decision, Decision::Bootstrap { .. });
        nominated_since = is_nominated.then(|| nominated_since.unwrap_or_else(now));
        match decision {
            Decision::Join { cluster } => {
                let identity = Identity { cluster, ..fresh };
                if await_admission(node, identity, &mut progress).await {
                    return Ok(InitMode::Joining(identity));
                }
            }
            Decision::Bootstrap { is_unanimous } => {
                let is_due = nominated_since.is_some_and(|since| now() >= since + BOOTSTRAP_DELAY);
                if is_unanimous || is_due {
                    tracing::info!(target: "nacre::start", "bootstrapping a new cluster");
                    return Ok(InitMode::Forming(fresh));
                }
                progress.report_and_sleep("waiting for the remaining listed nodes").await;
            }
            Decision::Wait(reason) => progress.report_joining_and_sleep(describe(&reason)).await,
        }
    }
}

fn describe(reason: &WaitReason) -> String {
    match reason {
        WaitReason::TooFewNodes { .. } | WaitReason::Joining | WaitReason::Disabled => {
            format!("{reason}. {KUBERNETES_ADVICE}")
        }
        _ => reason.to_string(),
    }
}

/// Whether nothing is left of the cluster that this node has begun to join. A member that is not
/// listed shows itself by connecting to this node.
fn is_cluster_lost(node: &Node, candidate: &BootstrapCandidate<'_>) -> bool {
    candidate.is_joining
        && candidate.policy != Policy::Never
        && candidate.are_all_listed_nodes_empty()
        && node.port.connected_peers().iter().all(|(_, member)| member.is_none())
}

/// Requests to join as `identity`. Returns true when a leader replicates to this node, or false,
/// without an identity again, if the cluster has no leader.
async fn await_admission(
    node: &Node,
    identity: Identity,
    progress: &mut StartupProgress<'_>,
) -> bool {
    node.set_tentative_identity(Some(identity));
    let listed = || node.settings.members.iter().cloned();
    let obstacle = RefCell::new(LEADER_UNREACHABLE.to_owned());

    let requesting = async {
        loop {
            let (reason, interval) = match request_join(node, identity.cluster).await {
                Ok(()) => ("the leader has not reached this node".to_owned(), ACCEPTED_INTERVAL),
                Err(reason) => (reason, RETRY_INTERVAL),
            };
            obstacle.replace(reason);
            sleep(interval).await;
        }
    };
    let waiting = async {
        let mut leader_seen_at = now();
        while node.awaits_replication() && now() < leader_seen_at + LEADER_TIMEOUT {
            let members = members_with_leader(node, identity.cluster);
            if !members.is_empty() {
                leader_seen_at = now();
                let leaders = members.into_iter().filter_map(|(_, hello)| hello.view.leader);
                node.prober.set_targets(listed().chain(leaders));
            }

            let reason = format!("not a member yet: {}", obstacle.borrow());
            progress.report_joining_and_sleep(reason).await;
        }
    };
    future::or(waiting, requesting).await;

    let is_admitted = !node.awaits_replication();
    if !is_admitted {
        node.set_tentative_identity(None);
        node.prober.set_targets(listed());
    }
    is_admitted
}

/// The ID and hello of each responding member of `cluster` that has a leader, the leader first.
fn members_with_leader(node: &Node, cluster: u128) -> Vec<(u64, Hello)> {
    let member = |hello: &Hello| {
        let identity = hello.identity.filter(|it| it.cluster == cluster && hello.has_quorum())?;
        Some((identity.node, hello.clone()))
    };

    let observations = node.prober.observations();
    let mut members: Vec<_> = observations.values().filter_map(|it| member(it.hello()?)).collect();
    members.sort_by_key(|(_, hello)| hello.view.leader.as_ref() != Some(&hello.address));
    members
}

/// Requests that the leader add this node as a learner.
async fn request_join(node: &Node, cluster: u128) -> Result<(), String> {
    let request = Request::Join { address: node.local_node.address.clone(), was_member: false };

    for (id, Hello { address, .. }) in members_with_leader(node, cluster) {
        let call =
            node.links.call(id, &address, PeerChannel::Control, request.encode(), RPC_TIMEOUT);
        match call.await.map(Response::decode) {
            Ok(Ok(Response::Done)) => return Ok(()),
            Ok(Ok(Response::Failed(reason))) => return Err(reason),
            _ => {}
        }
    }
    Err(LEADER_UNREACHABLE.to_owned())
}
