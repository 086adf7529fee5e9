//! Cluster startup: a node that has a store becomes a voter, catches up, and fetches the
//! ephemeral instances before it is ready.

use crate::startup::cluster::Node;
use crate::startup::monitor::ClusterMonitor;
use crate::startup::progress::{KUBERNETES_ADVICE, POLL_INTERVAL, StartupProgress};
use crate::startup::saved_instances::REDO_WINDOW;
use crate::startup::scale;
use futures_lite::future;
use nacre_node::cluster::bootstrap::initial_voters;
use nacre_node::cluster::survey::{ClusterSurvey, HistoryConflict};
use nacre_node::reactor::replica::Replica;
use nacre_node::telemetry::health::Impairment;
use nacre_runtime::executor::{now, sleep};
use nacre_runtime::process::stop::{Stop, StopPhase};
use nacre_shards::distro::peers::SyncStatus;
use nacre_shards::limits::INITIAL_SYNC_WAIT_MS;
use nacre_storage::raft::group::{JoinError, JoinStatus};
use nacre_storage::raft::runtime::spawn;
use nacre_storage::raft::{Group, StoreError};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// How long a restarted member waits for a quorum before it serves reads without one. A partitioned
/// member waits for the retention time instead, because clients are better served by the quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a restarted member waits for a responding member to connect: twice the time for which
/// DNS caches in Kubernetes keep a pod's old address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// The intervals between join requests: (before the node is a voter, afterwards).
const JOIN_INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

pub async fn run_unless_stopped<T>(stop: &Stop, step: impl Future<Output = T>) -> Option<T> {
    let stopped = async {
        while stop.phase() == StopPhase::Running {
            sleep(POLL_INTERVAL).await;
        }
        None
    };
    future::or(async { Some(step.await) }, stopped).await
}

/// Joins the cluster's Raft group, and returns when the node may serve clients. `has_last_run` is
/// true if the node has loaded the instances of its previous run.
///
/// Fails if the cluster rejects this node, or its data directory cannot be written.
pub async fn join_cluster(
    node: &Rc<Node>,
    group: &Group<Replica>,
    has_last_run: bool,
) -> Result<SyncStatus, StoreError> {
    node.awaits_clients.set(has_last_run);
    if node.local_node.identity.replace(Some(group.identity())).is_none() {
        node.links.reconnect_all();
    }
    check_history_conflict(node, group).await?;
    node.serve_raft(group);
    ClusterMonitor::new(node.clone(), group.clone()).start();
    scale::serve(node, group);
    spawn(maintain_membership(node.clone(), group.clone()));
    spawn(step_down_on_shutdown(node.clone(), group.clone()));
    catch_up(node, group).await?;
    node.distro.start(group.identity().node, node.shared.stop.clone());
    let others = node.peer_addresses(&group.status());
    node.distro.set_peers(&others);
    node.is_member.set(true);
    let (status, observations) = (group.status(), node.prober.observations());
    let cluster = node.cluster_survey(&status, &observations);
    let is_non_member = |address: &&String| {
        **address != node.local_node.address
            && !others.contains(address)
            && cluster.peers().all(|hello| hello.address != **address)
    };
    for address in node.settings.members.iter().filter(is_non_member) {
        tracing::warn!(target: "nacre::boot::keeper", address, "a listed node is not a member; add it with `nacre cluster add`");
    }
    Ok(await_peer_instances(node).await)
}

/// Transfers leadership as soon as a stop is requested, while clients are still being drained.
async fn step_down_on_shutdown(node: Rc<Node>, group: Group<Replica>) {
    if node.shared.stop.wait_for_request(usize::from(node.shared.cores) - 1).await.is_ok() {
        group.step_down("the node is stopping").await;
    }
}

/// Fails if a configured peer has a newer cluster history. A sole voter would elect itself, so it
/// must pass this check before it exchanges Raft messages.
async fn check_history_conflict(node: &Node, group: &Group<Replica>) -> Result<(), StoreError> {
    let started_at = now();
    loop {
        let (status, observations) = (group.status(), node.prober.observations());
        if let Some(conflict) = node.cluster_survey(&status, &observations).history_conflict() {
            return Err(StoreError::Rejected(conflict.to_string()));
        }
        let is_pending = observations.values().any(|seen| {
            seen.is_inconclusive(started_at)
                || seen.hello().is_some_and(|it| it.identity.is_none() && it.view.is_loading)
        });
        if !is_pending || group.is_joining() || group.has_other_voters().await? {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Keeps re-sending the join request. Stops the node if it is removed, a duplicate, or outdated.
async fn maintain_membership(node: Rc<Node>, group: Group<Replica>) {
    loop {
        let (status, observations) = (group.status(), node.prober.observations());
        let cluster = node.cluster_survey(&status, &observations);
        let others = cluster.same_cluster_nodes().filter_map(|hello| {
            Some((hello.identity?.node, hello.address.clone())).filter(|peer| peer.0 != status.node)
        });
        let error = match cluster.duplicate_node_address(&node.local_node) {
            Some(address) => Some(JoinError::Duplicate(address.to_owned())),
            None => group.request_join(&others.collect::<Vec<_>>()).await.err(),
        };
        node.join_error.replace(error.clone());
        // Ignore these errors during startup, where `catch_up` returns them.
        let failure = match (error, cluster.history_conflict()) {
            _ if !node.is_member.get() => None,
            (Some(JoinError::Removed), _) => {
                // An operator removed this node, so the exit code is 0.
                tracing::error!(target: "nacre::boot::keeper", "stopping: {}", JoinError::Removed);
                return node.shared.stop.request_phase(StopPhase::Drain);
            }
            (Some(error @ JoinError::Duplicate(_)), _) => Some(error.to_string()),
            (_, Some(conflict @ HistoryConflict::Outdated(_))) => Some(conflict.to_string()),
            _ => None,
        };
        if let Some(failure) = failure {
            tracing::error!(target: "nacre::boot::keeper", "stopping: {failure}");
            node.shared.halt.raise(failure);
            return node.shared.stop.request_phase(StopPhase::Drain);
        }
        sleep(if node.is_member.get() { JOIN_INTERVALS.1 } else { JOIN_INTERVALS.0 }).await;
    }
}

/// Waits until this node is a voter and may serve the replicated state.
///
/// Fails if the cluster rejects this node, or a marker file cannot be removed.
async fn catch_up(node: &Node, group: &Group<Replica>) -> Result<(), StoreError> {
    let (started_at, mut progress) = (now(), StartupProgress::new(node));
    let mut target = None;
    loop {
        let (status, observations) = (group.status(), node.prober.observations());
        let cluster = node.cluster_survey(&status, &observations);
        if let Some(conflict) = cluster.history_conflict() {
            return Err(StoreError::Rejected(conflict.to_string()));
        }
        let join_error = node.join_error.borrow().clone();
        if let Some(error @ (JoinError::Removed | JoinError::Duplicate(_))) = &join_error {
            return Err(StoreError::Rejected(error.to_string()));
        }
        let wait_reason = if group.has_duplicate() {
            Some("another listed node has this node's identity".to_owned())
        } else if group.is_forming() {
            let required = initial_voters(node.settings.members.len());
            Some(format!(
                "a new, restored or recovered cluster needs {required} of the listed nodes; start \
                 the others with empty data directories. {KUBERNETES_ADVICE}"
            ))
        } else if group.join_status() != JoinStatus::Member {
            let reason = join_error.map(|error| format!(": {error}")).unwrap_or_default();
            progress.report_joining_and_sleep(format!("not a member yet{reason}")).await;
            continue;
        } else {
            group.mark_joined().map_err(|error| StoreError::Rejected(error.to_string()))?;
            if status.is_current {
                node.distro.expect_quorum();
                target = Some(cluster.commit_index().min(target.unwrap_or(u64::MAX)));
            }
            not_ready_reason(node, &cluster, target, now() - started_at)
        };
        match wait_reason {
            Some(reason) => progress.report_and_sleep(reason).await,
            None => return Ok(()),
        }
    }
}

/// Returns the reason why this voter may not serve clients yet, or `None` if it may. `target` is
/// the commit index at the time when the node first saw a leader.
fn not_ready_reason(
    node: &Node,
    cluster: &ClusterSurvey<'_>,
    target: Option<u64>,
    waited: Duration,
) -> Option<String> {
    let applied = cluster.status.applied.unwrap_or(0);
    if cluster.status.is_forked {
        return Some("the leader's log contradicts this node's data".to_owned());
    }
    if node.shared.readiness.has_impairment(Impairment::Foreign)
        || cluster.is_replaced_by_other_cluster() == Some(true)
    {
        return Some("the listed nodes belong to another cluster".to_owned());
    }
    let retention = Duration::from_millis(node.settings.unreachable_retention_ms);
    let target = match target {
        Some(target) => target,
        None if cluster.peers().any(|hello| hello.view.leader.is_some()) => {
            return Some("the cluster has a leader, but it has not reached this node".to_owned());
        }
        None if waited < QUORUM_TIMEOUT || (waited < retention && cluster.may_be_partitioned()) => {
            return Some("no quorum".to_owned());
        }
        None => cluster.commit_index(),
    };
    if applied < target {
        return Some("catching up with the cluster".to_owned());
    }
    let connected = node.port.connected_peers();
    let mut peers = cluster.peers().map(|hello| &hello.address);
    let isolated = peers.find(|address| connected.iter().all(|(at, _)| at != *address));
    let isolated = isolated.filter(|_| waited < CONNECT_TIMEOUT)?;
    Some(format!("member {isolated} has not been able to connect to this node"))
}

fn any_peer_awaits_clients(node: &Node) -> bool {
    let observations = node.prober.observations();
    let mut hellos = observations.values().filter_map(|seen| seen.hello());
    hellos.any(|hello| hello.view.awaits_clients && !node.local_node.is_other_cluster(hello))
}

/// Whether it is still unknown if some peer awaits clients.
fn has_unprobed_peer(node: &Node, started_at: Instant) -> bool {
    /// A peer that drops packets delays the start by at most this time.
    const WAIT_MAX: Duration = Duration::from_secs(1);

    let observations = node.prober.observations();
    now() < started_at + WAIT_MAX
        && observations.values().any(|seen| seen.is_inconclusive(started_at))
}

/// Waits for the other members' ephemeral instances, without which clients get incomplete lists.
async fn await_peer_instances(node: &Node) -> SyncStatus {
    let (started_at, mut progress) = (now(), StartupProgress::new(node));
    let instances = loop {
        // After all nodes restart, the previous run's instances are not replicated. A node that has
        // not saved them waits until their clients have re-registered with the other nodes.
        let is_early = !node.awaits_clients.get()
            && now() < started_at + REDO_WINDOW * 2
            && any_peer_awaits_clients(node);
        let must_wait = is_early || has_unprobed_peer(node, started_at);
        if let Some(instances) =
            node.distro.initial_sync_result(now() - started_at).filter(|_| !must_wait)
        {
            break instances;
        }
        progress.report_and_sleep("waiting for the ephemeral instances of the other members").await;
    };
    if instances == SyncStatus::Partial
        && now() >= started_at + Duration::from_millis(INITIAL_SYNC_WAIT_MS)
    {
        tracing::warn!(target: "nacre::boot::keeper", "timed out waiting for the ephemeral instances of other members");
    }

    // The instances of a peer's previous run are not among those that it has sent.
    let instances = if any_peer_awaits_clients(node) { SyncStatus::Partial } else { instances };
    node.distro.finish_startup(instances);
    node.local_node.grace_ends_at.set(Some(now() + REDO_WINDOW));
    // Wait for the next cluster health assessment, which decides whether this node is ready.
    let previous = node.assessment();
    while Rc::ptr_eq(&previous, &node.assessment()) {
        sleep(POLL_INTERVAL).await;
    }
    instances
}
