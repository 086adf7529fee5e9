//! Chooses the members that get this node's clients: when it stops, and when it has too much work.

use crate::startup::cluster::Node;
use crate::startup::redirect::redirect_clients;
use nacre_node::cluster::balance::{
    Batch, Load, ROUND_SECONDS, RebalanceStep, Rebalancer, divide_among_cores, divide_among_peers,
};
use nacre_node::cluster::hello::Hello;
use nacre_node::cluster::survey::ClusterSurvey;
use nacre_node::reactor::replica::Replica;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::{ReadinessState, StopTargets};
use nacre_runtime::executor::{now, tick};
use nacre_shards::limits::REBALANCE_SAMPLES_MAX;
use nacre_shards::message::reset::{Destination, RedirectScope, ServerAddr, Target};
use nacre_shards::presence::Delay;
use nacre_storage::raft::Group;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The clients that rebalancing may redirect. Lock clients stay.
const MOVABLE_CLIENTS: [Gauge; 4] = [
    Gauge::ConnectionsNaming,
    Gauge::ConnectionsConfig,
    Gauge::ConnectionsAi,
    Gauge::ConnectionsOther,
];

/// The members that get this node's clients if it stops now.
///
/// A member that has just started, or is slightly late, is among them: the clients must go
/// somewhere, and would otherwise crowd the remaining members.
pub fn stop_targets(node: &Node, cluster: &ClusterSurvey<'_>) -> StopTargets {
    let can_serve = |it: &&Hello| it.is_ready() && it.view.delay != Delay::Long;
    let peers: Vec<&Hello> = peers_with_all_modules(node, cluster).filter(can_serve).collect();

    let local = local_load(node);
    let ready = cluster.peers().filter(|it| it.is_ready()).count();
    StopTargets {
        members: divide_work(local.work.max(1), &peers, local),
        are_incomplete: ready + 1 < cluster.status.members.len(),
    }
}

pub async fn run_rebalance_loop(node: Rc<Node>, group: Group<Replica>) {
    let mut rebalancer = Rebalancer::default();
    let mut meter = BusyMeter { measured_at: now(), busy_us: Vec::new() };
    loop {
        tick(Duration::from_secs(ROUND_SECONDS)).await;
        node.busy_percent.set(meter.measure(&node));
        if !node.settings.rebalances_clients {
            continue;
        }

        let (status, observations) = (group.status(), node.prober.observations());
        let cluster = node.cluster_survey(&status, &observations);
        let (local, peers) = (local_load(&node), rebalancing_peers(&node, &cluster));
        let loads: Vec<Load> = peers.iter().map(|hello| peer_load(hello, local)).collect();

        match rebalancer.next_step(local, &loads) {
            RebalanceStep::Wait => {}
            RebalanceStep::Redirect(batch) => {
                let targets = divide_work(batch.work_max, &peers, local);
                rebalancer.record_redirects(redirect_batch(&node, local, batch, targets).await);
            }
            RebalanceStep::BackOff => tracing::warn!(
                target: "nacre::boot::keeper",
                clients = local.clients,
                others = ?Vec::from_iter(loads.iter().map(|it| it.clients)),
                "rebalancing has no effect, and is retried at growing intervals; redirected \
                 clients return if they have only this node's address, or if a load balancer \
                 hashes their addresses"
            ),
        }
    }
}

/// The members with which this node evens out its work; none while it is degraded itself.
fn rebalancing_peers<'a>(node: &Node, cluster: &'a ClusterSurvey<'_>) -> Vec<&'a Hello> {
    let assessment = node.assessment();
    let is_calm = node.shared.readiness.reported_state() == ReadinessState::Up
        && !assessment.is_in_minority
        && !node.distro.awaits_reconnects();

    let can_take_more = |it: &&Hello| {
        is_calm && it.accepts_clients(&assessment.late) && it.accepts_rebalanced_clients()
    };
    peers_with_all_modules(node, cluster).filter(can_take_more).collect()
}

fn peers_with_all_modules<'a>(
    node: &Node,
    cluster: &'a ClusterSurvey<'_>,
) -> impl Iterator<Item = &'a Hello> + use<'a> {
    let mode = node.shared.tables.modules().local();
    cluster.peers().filter(move |hello| hello.view.function_mode.includes(mode))
}

fn local_load(node: &Node) -> Load {
    Load {
        clients: node.local_node.clients.get(),
        work: node.shared.metrics.gauge(Gauge::ClientWork),
        busy_percent: node.busy_percent.get(),
    }
}

/// The previous release reports only its clients, which are taken to be like the `local` ones.
fn peer_load(hello: &Hello, local: Load) -> Load {
    let (clients, usage) = (hello.clients, hello.view.usage);
    let estimate = || clients * local.work / local.clients.max(1);
    Load {
        clients,
        work: usage.map_or_else(estimate, |it| it.work),
        busy_percent: usage.map_or(100, |it| it.busy_percent),
    }
}

fn divide_work(work: u64, peers: &[&Hello], local: Load) -> Vec<Target> {
    let loads: Vec<Load> = peers.iter().map(|hello| peer_load(hello, local)).collect();
    let target = |(hello, share): (&&Hello, u64)| {
        Some(Target { address: ServerAddr::from_member(&hello.address)?, share })
    };

    let shares = peers.iter().zip(divide_among_peers(work, &loads));
    shares.filter(|(_, share)| *share > 0).filter_map(target).collect()
}

/// Returns the number of clients that the cores have chosen.
async fn redirect_batch(node: &Node, local: Load, batch: Batch, targets: Vec<Target>) -> u64 {
    let metrics = &node.shared.metrics;
    let movable = |core| MOVABLE_CLIENTS.iter().map(|it| metrics.gauge_of_core(core, *it)).sum();
    let per_core: Vec<u64> = (0..metrics.core_count()).map(movable).collect();
    let shares = divide_among_cores(batch.clients, &per_core, REBALANCE_SAMPLES_MAX);

    let scope = |core: u16| {
        let clients = shares[usize::from(core)];
        let max = batch.work_max * clients / batch.clients;
        RedirectScope::Work { wanted: max.min(clients * local.work_per_client()), max }
    };
    redirect_clients(node, scope, Destination::Members(targets)).await
}

struct BusyMeter {
    measured_at: Instant,
    /// The total of each core at that time.
    busy_us: Vec<u64>,
}

impl BusyMeter {
    /// For what percentage of the time since the last call the busiest core has been running.
    fn measure(&mut self, node: &Node) -> u8 {
        let busy_us: Vec<u64> = node.shared.metrics.busy_us_by_core().collect();
        let busiest_us = busy_us.iter().zip(&self.busy_us).map(|(now, before)| now - before).max();
        let elapsed_us = (now() - self.measured_at).as_micros().max(1) as u64;

        *self = Self { measured_at: now(), busy_us };
        (busiest_us.unwrap_or(0) * 100 / elapsed_us).min(100) as u8
    }
}
