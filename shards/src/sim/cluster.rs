//! Seeded simulation of a whole cluster: nodes, cores, links, clients that fail over, and faults.
//!
//! [`run`] lets nodes crash, restart and stall, cuts links, loses and delays messages, and changes
//! clocks. Then all faults end, and each node must list what the clients publish. Nodes track each
//! other with the same code as the server ([`Peers`](crate::distro::peers::Peers)).

pub mod assess;
pub mod clients;
pub mod core_links;
pub mod events;
pub mod faults;
pub mod host;
pub mod http_clients;
pub mod lag;
pub mod links;
pub mod maintenance;
pub mod moves;
pub mod node;
pub mod overload;
pub mod phases;
pub mod presence;
pub mod rpc;
pub mod sdk;
pub mod truth;
pub mod world;

use crate::settings::PlantedBug;
use crate::sim::Failure;
use crate::sim::random::Random;
use faults::FaultPlan;
use world::World;

/// Every n-th seed runs the [`maintenance`] scenario.
const MAINTENANCE_EVERY: u64 = 5;

/// Counts the events of a run, to show that the simulation reaches the interesting cases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RunCoverage {
    pub nodes: u64,
    pub crashes: u64,
    pub stops: u64,
    pub redirects: u64,
    pub partitions: u64,
    pub stalls: u64,
    pub slowdowns: u64,
    /// The connections on which clients have given up, and those of them that held a lock.
    pub abandoned: u64,
    pub abandoned_locks: u64,
    pub clock_jumps: u64,
    /// Counts of the messages between nodes: in total, lost, and delivered late.
    pub messages: u64,
    pub lost: u64,
    pub late: u64,
    /// Counts of core link messages, broken links, and serving nodes that switched to core links.
    pub link_messages: u64,
    pub broken_links: u64,
    pub switches: u64,
    /// The number of services that kept a lost node's instances, because too many would have gone.
    pub deferred_services: u64,
    pub lists: u64,
    pub registrations: u64,
    pub heartbeats: u64,
    /// The batches of heartbeats that core links have delivered.
    pub call_batches: u64,
}

impl std::ops::AddAssign for RunCoverage {
    fn add_assign(&mut self, other: Self) {
        self.nodes += other.nodes;
        self.crashes += other.crashes;
        self.stops += other.stops;
        self.redirects += other.redirects;
        self.partitions += other.partitions;
        self.stalls += other.stalls;
        self.slowdowns += other.slowdowns;
        self.abandoned += other.abandoned;
        self.abandoned_locks += other.abandoned_locks;
        self.clock_jumps += other.clock_jumps;
        self.messages += other.messages;
        self.lost += other.lost;
        self.late += other.late;
        self.link_messages += other.link_messages;
        self.broken_links += other.broken_links;
        self.switches += other.switches;
        self.deferred_services += other.deferred_services;
        self.lists += other.lists;
        self.registrations += other.registrations;
        self.heartbeats += other.heartbeats;
        self.call_batches += other.call_batches;
    }
}

/// Runs one seed. With `verbose` a failure contains the full trace.
pub fn run(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Result<RunCoverage, Box<Failure>> {
    let mut random = Random::new(seed);
    let is_maintenance = seed % MAINTENANCE_EVERY == MAINTENANCE_EVERY - 1;
    let generate =
        if is_maintenance { FaultPlan::generate_for_maintenance } else { FaultPlan::generate };
    let mut faults = generate(&mut random);
    // These planted bugs affect replication over the control connection, so disable core links.
    if let Some(
        PlantedBug::DeltaIsDropped | PlantedBug::RepairIsSkipped | PlantedBug::OldLinkCounts,
    ) = bug
    {
        faults.links_from_ms = u64::MAX;
    }
    let mut world = World::new(random, faults, bug, verbose);
    let outcome = if is_maintenance { world.run_maintenance() } else { world.run() };
    let trace = std::mem::take(&mut world.trace);
    let failure = |text| Box::new(Failure { seed, test: "clusters", text, trace });
    outcome.map(|()| world.summary).map_err(failure)
}
