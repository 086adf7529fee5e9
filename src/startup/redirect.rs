//! Redirects clients to other nodes, to balance the load or because this node is degraded.

use crate::startup::cluster::Node;
use nacre_node::cluster::balance::{
    ROUND_SECONDS, RebalanceStep, Rebalancer, RedirectBackoff, divide_among_cores,
};
use nacre_node::cluster::hello::Hello;
use nacre_node::reactor::replica::Replica;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::ReadinessState;
use nacre_runtime::executor::sleep;
use nacre_shards::key::Core;
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::call::Call;
use nacre_shards::message::reset::{Redirect, RedirectScope, ServerAddr};
use nacre_storage::raft::Group;
use std::rc::Rc;
use std::time::Duration;

/// The clients that rebalancing may redirect. Lock clients stay.
const MOVABLE_CLIENTS: [Gauge; 4] = [
    Gauge::ConnectionsNaming,
    Gauge::ConnectionsConfig,
    Gauge::ConnectionsAi,
    Gauge::ConnectionsOther,
];

pub async fn run_redirect_loop(node: Rc<Node>, group: Group<Replica>) {
    let mut backoff = RedirectBackoff::default();
    let mut rebalancer = Rebalancer::default();
    loop {
        sleep(Duration::from_secs(ROUND_SECONDS)).await;
        let (status, observations) = (group.status(), node.prober.observations());
        let (cluster, assessment) =
            (node.cluster_survey(&status, &observations), node.assessment());
        // Clients are sent only to nodes that serve every module that this node serves.
        let mode = node.shared.tables.modules().local();
        let is_eligible = |hello: &&Hello| {
            hello.accepts_clients(&assessment.late) && hello.view.function_mode.includes(mode)
        };
        let has_alternative =
            cluster.peers().chain(cluster.nodes_of_other_clusters()).any(|it| is_eligible(&it));
        let (own, readiness) = (node.local_node.clients.get(), &node.shared.readiness);
        let replacement = readiness.replacement_node();
        match readiness.reported_state() {
            ReadinessState::Starting | ReadinessState::Stopping => {}
            _ if readiness.has_stale_store() && has_alternative => {
                redirect_clients(&node, |_| RedirectScope::Any(own as usize), None).await;
            }
            ReadinessState::Impaired if replacement.is_some() => {
                // Always redirect subscribers: only they are affected by incomplete instance lists.
                redirect_clients(&node, |_| RedirectScope::Subscribers, replacement.clone()).await;
                if backoff.should_redirect(own) {
                    redirect_clients(&node, |_| RedirectScope::Optional, replacement).await;
                }
            }
            _ if assessment.is_in_minority => {
                if backoff.should_redirect(own + node.shared.metrics.gauge(Gauge::XdsStreams)) {
                    if readiness.is_isolated() {
                        readiness.redirect_streams();
                    }
                    redirect_clients(&node, |_| RedirectScope::Optional, None).await;
                }
            }
            state => {
                backoff = RedirectBackoff::default();
                if state == ReadinessState::Up
                    && node.settings.rebalances_clients
                    && !node.distro.awaits_reconnects()
                {
                    rebalance_clients(&node, &mut rebalancer, cluster.peers().filter(is_eligible))
                        .await;
                }
            }
        }
    }
}

/// Redirects some clients to the least loaded node if this node has many more than its peers.
async fn rebalance_clients(
    node: &Node,
    rebalancer: &mut Rebalancer,
    peers: impl Iterator<Item = &Hello>,
) {
    let targets: Vec<&Hello> = peers.filter(|hello| hello.accepts_rebalanced_clients()).collect();
    let others: Vec<u64> = targets.iter().map(|hello| hello.clients).collect();
    let clients = node.local_node.clients.get();
    let count = match rebalancer.next_step(clients, &others) {
        RebalanceStep::Wait => return,
        RebalanceStep::Redirect(count) => count,
        RebalanceStep::BackOff => {
            return tracing::warn!(
                target: "nacre::boot::keeper",
                clients,
                ?others,
                "rebalancing has no effect, and is retried at growing intervals; redirected \
                 clients return if they have only this node's address, or if a load balancer \
                 hashes their addresses"
            );
        }
    };

    let metrics = &node.shared.metrics;
    let movable = |core| MOVABLE_CLIENTS.iter().map(|it| metrics.gauge_of_core(core, *it)).sum();
    let per_core: Vec<u64> = (0..metrics.core_count()).map(movable).collect();
    let shares = divide_among_cores(count, &per_core, INSPECTION_ROWS_MAX as u64);
    rebalancer.record_redirects(shares.iter().sum());

    let emptiest = targets.iter().min_by_key(|hello| hello.clients);
    let to = emptiest.and_then(|hello| ServerAddr::from_member(&hello.address));
    redirect_clients(node, |core| RedirectScope::Any(shares[usize::from(core)] as usize), to).await;
}

/// Asks clients of each core to reconnect, to the member at `to` or to a server of their choice.
pub async fn redirect_clients(
    node: &Node,
    scope_for_core: impl Fn(u16) -> RedirectScope,
    to: Option<ServerAddr>,
) {
    for core in 0..node.shared.cores {
        let reset = Box::new(Redirect { clients: scope_for_core(core), to: to.clone() });
        // Ignore failures: a busy core's clients are redirected in the next round.
        let _ = node.shared.shard_client.call(Call::Reset { core: Core(core), reset }).await;
    }
}
