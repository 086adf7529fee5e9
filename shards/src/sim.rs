//! Simulation of a whole node from one seed: its shards, the queues between them, its clients, and
//! faults.
//!
//! In [`run`], clients send requests while queues are slow or full and cores stall; clients also
//! stop reading, drop acknowledgements and reconnect. Then all faults end, and the [`oracle`]
//! compares each client's last received state with the expected one ([`shadow`]). Runs are
//! deterministic.
//!
//! [`cluster`] simulates several nodes, joined by an unreliable network.

pub mod actions;
pub mod changes;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod configs;
pub mod ending;
pub mod faults;
pub mod net;
pub mod oracle;
pub mod random;
pub mod reading;
pub mod server;
pub mod shadow;
pub mod sharing;
pub mod workload;
pub mod world;

use crate::settings::PlantedBug;
use std::fmt;
use world::World;

#[derive(Debug)]
pub struct Failure {
    pub seed: u64,
    /// The test target that replays the failure.
    pub test: &'static str,
    pub text: String,
    /// The full event trace; empty unless the run was a replay.
    pub trace: Vec<String>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.trace {
            writeln!(f, "{line}")?;
        }
        writeln!(f, "seed {}: {}", self.seed, self.text)?;
        write!(
            f,
            "replay: NACRE_SIM_SEED={} cargo test -p nacre-shards --test sim {}::replay \
             -- --nocapture",
            self.seed, self.test
        )
    }
}

/// Coverage counters of a run, which show that the simulation reaches the interesting cases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    pub calls: u64,
    pub rejected: u64,
    pub pushes: u64,
    pub fuzzy_pushes: u64,
    pub failed_pushes: u64,
    pub coalesced: u64,
    /// Number of command batches that were applied from the log.
    pub commits: u64,
    pub config_notifications: u64,
    pub coalesced_notifications: u64,
    pub failed_proposals: u64,
    pub detections: u64,
    pub closes: u64,
    pub core_messages: u64,
    pub blocked_changes: u64,
    pub stalls: u64,
    /// Subscribe requests that waited for the next build of their list.
    pub shared_builds: u64,
}

impl std::ops::AddAssign for Summary {
    fn add_assign(&mut self, other: Self) {
        self.calls += other.calls;
        self.rejected += other.rejected;
        self.pushes += other.pushes;
        self.fuzzy_pushes += other.fuzzy_pushes;
        self.failed_pushes += other.failed_pushes;
        self.coalesced += other.coalesced;
        self.commits += other.commits;
        self.config_notifications += other.config_notifications;
        self.coalesced_notifications += other.coalesced_notifications;
        self.failed_proposals += other.failed_proposals;
        self.detections += other.detections;
        self.closes += other.closes;
        self.core_messages += other.core_messages;
        self.blocked_changes += other.blocked_changes;
        self.stalls += other.stalls;
        self.shared_builds += other.shared_builds;
    }
}

/// Runs one seed. With `verbose` a failure contains the full trace.
pub fn run(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Result<Summary, Box<Failure>> {
    let mut world = World::new(seed, bug, verbose);
    let outcome = world.run();
    let trace = std::mem::take(&mut world.trace);
    let failure = |text| Box::new(Failure { seed, test: "nodes", text, trace });
    outcome.map(|()| world.summary()).map_err(failure)
}
