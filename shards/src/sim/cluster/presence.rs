//! Simulations that check both sides of who is listed: on each healthy node, nothing live is
//! removed or turns unhealthy, and nothing dead outlasts its bound.

pub mod expectations;
mod http_faults;
pub mod java_http;
mod outages;
mod providers;
mod slow_nodes;

use crate::settings::PlantedBug;
use crate::sim::Failure;
use crate::sim::cluster::RunCoverage;
use crate::sim::cluster::faults::FaultPlan;
use crate::sim::cluster::world::World;
use crate::sim::random::Random;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// One node stalls for 1.5 s at a fixed period, while providers die on it and elsewhere.
    Stutter,
    /// The same with a backlog of 2 s every 10 s.
    Bursts,
    /// One node or all stay overloaded for longer than any instance may be retained.
    Ceiling,
    /// One node of a large service of HTTP providers restarts in an orderly way, or crashes.
    HttpRestart,
    /// All nodes of that service restart.
    HttpFullRestart,
    /// One node of that service hangs.
    HttpHang,
    /// A proxy restarts, and single providers die behind it.
    Proxy,
    /// All nodes are down for so long that SDKs pause between their attempts to connect.
    Outage,
    /// Providers leave a frozen node, and end on another one.
    Thaw,
}

impl Scenario {
    /// The scenarios of consecutive seeds. Those with the widest parameters occur twice.
    pub const CYCLE: [Self; 12] = [
        Self::Stutter,
        Self::HttpRestart,
        Self::HttpHang,
        Self::Proxy,
        Self::Outage,
        Self::Thaw,
        Self::Bursts,
        Self::HttpFullRestart,
        Self::Stutter,
        Self::HttpRestart,
        Self::HttpHang,
        Self::Ceiling,
    ];

    pub fn of_seed(seed: u64) -> Self {
        Self::CYCLE[seed as usize % Self::CYCLE.len()]
    }

    fn fault_plan(self, random: &mut Random) -> FaultPlan {
        let nodes = match self {
            Self::Stutter | Self::Bursts | Self::Proxy | Self::Outage => random.pick(&[1, 3, 3]),
            _ => 3,
        };
        let cores_max = if self == Self::Ceiling { 1 } else { 2 };
        // The bound behind a proxy is a second, most of which a slow network would use up.
        let link_ms: &[u64] = if self == Self::Proxy { &[1, 10] } else { &[1, 10, 100] };

        FaultPlan {
            cores: (0..nodes).map(|_| random.pick(&[1, 1, cores_max])).collect(),
            clients: 0,
            http_clients: 0,
            services: 2,
            link_ms_max: random.pick(link_ms),
            links_from_ms: 0,
            ..FaultPlan::generate_for_maintenance(random)
        }
    }
}

/// Runs one seed. With `verbose` a failure contains the full trace.
pub fn run(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Result<RunCoverage, Box<Failure>> {
    let (mut random, scenario) = (Random::new(seed), Scenario::of_seed(seed));
    let faults = scenario.fault_plan(&mut random);

    let mut world = World::new(random, faults, bug, verbose);
    let outcome = world.run_presence(scenario).map_err(|text| format!("{scenario:?}: {text}"));
    let trace = std::mem::take(&mut world.trace);
    let failure = |text| Box::new(Failure { seed, test: "presence", text, trace });
    outcome.map(|()| world.summary).map_err(failure)
}

impl World {
    fn run_presence(&mut self, scenario: Scenario) -> Result<(), String> {
        self.log(|world| format!("{scenario:?}: {:?}", world.faults));
        let host = self.random.below(self.hosts.len() as u64) as usize;
        match scenario {
            Scenario::Stutter => self.run_stutter(host),
            Scenario::Bursts => self.run_bursts(host),
            Scenario::Ceiling => self.run_ceiling(host),
            Scenario::HttpRestart => self.run_http_restart(host),
            Scenario::HttpFullRestart => self.run_http_full_restart(),
            Scenario::HttpHang => self.run_http_hang(host),
            Scenario::Proxy => self.run_proxy(),
            Scenario::Outage => self.run_outage(),
            Scenario::Thaw => self.run_thaw(host),
        }?;

        self.watch_past_deadlines()?;
        self.verify_all_nodes_are_checked()?;
        self.verify_no_instance_was_unknown()
    }
}
