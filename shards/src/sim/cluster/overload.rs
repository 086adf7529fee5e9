//! Simulations of slow nodes, with clients that give up like SDKs. Nothing live may be removed, no
//! lock may be freed, and no node may leave service unless it is slow. Afterwards all nodes agree.

use crate::settings::PlantedBug;
use crate::sim::Failure;
use crate::sim::cluster::RunCoverage;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::events::Event;
use crate::sim::cluster::faults::{Fault, FaultPlan};
use crate::sim::cluster::http_clients::HttpClient;
use crate::sim::cluster::lag::Slowness;
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;
use crate::sim::random::Random;

const SETUP_MS: u64 = 12_000;
const CHECK_INTERVAL_MS: u64 = 500;

/// Covers the longest backlog, and the Python SDK's next attempt to register.
const RECOVERY_MS: u64 = 50_000;

/// The time after the recovery by which all nodes agree. Less than the life of a tombstone.
const AGREEMENT_MS: u64 = 5_000;

/// The services of a provider that registers them one at a time, as Dubbo does.
const DUBBO_SERVICES: u64 = 24;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// Input waits on one node or on all, for so long that clients give up.
    Backlog,
    /// One node runs only for moments.
    Stutter,
    /// HTTP providers restart while one node is paused.
    RestartDuringPause,
    /// A provider of many services is redirected to a slow node.
    RedirectToSlowNode,
}

impl Scenario {
    pub const ALL: [Self; 4] =
        [Self::Backlog, Self::Stutter, Self::RestartDuringPause, Self::RedirectToSlowNode];

    pub fn of_seed(seed: u64) -> Self {
        Self::ALL[seed as usize % Self::ALL.len()]
    }
}

/// Runs one seed. With `verbose` a failure contains the full trace.
pub fn run(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Result<RunCoverage, Box<Failure>> {
    let (mut random, scenario) = (Random::new(seed), Scenario::of_seed(seed));
    let faults = FaultPlan {
        cores: (0..3).map(|_| random.pick(&[1, 1, 2])).collect(),
        clients: 6,
        http_clients: 4,
        services: if scenario == Scenario::RedirectToSlowNode { DUBBO_SERVICES } else { 3 },
        links_from_ms: 0,
        ..FaultPlan::generate_for_maintenance(&mut random)
    };

    let mut world = World::new(random, faults, bug, verbose);
    let outcome = world.run_overload(scenario);
    let trace = std::mem::take(&mut world.trace);
    let failure = |text| Box::new(Failure { seed, test: "overload", text, trace });
    outcome.map(|()| world.summary).map_err(failure)
}

/// The clients with a special role. All others provide one service.
const DUBBO_PROVIDER: usize = 0;
const CRASHING_PROVIDER: usize = 1;

impl World {
    fn run_overload(&mut self, scenario: Scenario) -> Result<(), String> {
        let slow = self.random.below(3) as usize;
        let healthy = (slow + 1) % 3;
        self.set_up_sdks(healthy);
        self.run_until(SETUP_MS)?;
        self.oracle.is_strict = true;

        match scenario {
            Scenario::Backlog => self.run_backlog(slow, healthy)?,
            Scenario::Stutter => {
                let pause_ms = self.random.pick(&[400, 1_200, 2_100, 2_100, 4_000]);
                let run_ms = self.random.pick(&[5, 50]);
                self.slow_down(slow, Slowness::Stutter { pause_ms, run_ms }, 40_000);
                self.watch_healthy_nodes(&[slow], 40_000)?;
            }
            Scenario::RestartDuringPause => self.restart_during_pause(slow, healthy)?,
            Scenario::RedirectToSlowNode => {
                let ms = self.random.in_range(1_400, 1_700);
                self.slow_down(slow, Slowness::Backlog { ms }, 50_000);
                self.watch_healthy_nodes(&[slow], 5_000)?;
                self.clients[DUBBO_PROVIDER].pinned_host = Some(slow);
                self.redirect_clients(healthy);
                self.watch_healthy_nodes(&[slow], 45_000)?;
            }
        }

        self.run_overload_recovery(scenario)
    }

    fn run_overload_recovery(&mut self, scenario: Scenario) -> Result<(), String> {
        let recovery_ms = match scenario {
            Scenario::Backlog | Scenario::Stutter => RECOVERY_MS,
            Scenario::RestartDuringPause | Scenario::RedirectToSlowNode => RECOVERY_MS / 2,
        };
        self.run_until(self.clock.now_ms + recovery_ms)?;

        let until_ms = self.clock.now_ms + AGREEMENT_MS;
        while let Err(text) = self.verify_convergence() {
            if self.clock.now_ms >= until_ms {
                return Err(format!("the nodes disagree: {text}"));
            }
            self.run_until(self.clock.now_ms + CHECK_INTERVAL_MS)?;
        }
        Ok(())
    }

    /// Starts the providers, and on each node a lock holder and a subscriber of all services.
    fn set_up_sdks(&mut self, healthy: usize) {
        self.summary.nodes = self.hosts.len() as u64;
        // Setting `healed` stops the clients from taking random actions.
        self.healed = true;
        let services = self.services.clone();
        for client in 0..self.clients.len() {
            let service = self.random.pick(&services);
            self.clients[client].sdk =
                self.random.pick(&[Sdk::Java, Sdk::FastReconnect, Sdk::Python]);
            self.clients[client].has_timeouts = true;
            self.add_instance(client, &service);
        }

        for client in [DUBBO_PROVIDER, CRASHING_PROVIDER] {
            self.clients[client].sdk = Sdk::Java;
            self.clients[client].pinned_host = Some(healthy);
        }
        services.iter().for_each(|service| self.add_instance(DUBBO_PROVIDER, service));

        for number in 0..self.http_clients.len() {
            let service = self.random.pick(&services);
            self.http_clients[number] = HttpClient::new(service, number as u64);
            self.http_clients[number].waits_for_responses = true;
            self.clock.push(self.random.in_range(3_000, 5_000), Event::HttpCall(number));
        }

        for host in 0..self.hosts.len() {
            self.clock.push(self.random.below(500), Event::Start { host });
            self.clients.push(Client::new_lock_holder(host));
            self.clients.push(Client::new_watcher(host, services.iter().cloned().collect()));
        }
        for client in 0..self.clients.len() {
            self.clock.push(2_000, Event::Connect(client));
            self.clock.push(2_000, Event::ClientStep(client));
        }
    }

    fn run_backlog(&mut self, slow: usize, healthy: usize) -> Result<(), String> {
        let slowness = Slowness::Backlog { ms: self.random.pick(&[3_500, 14_000]) };
        let duration_ms = self.random.in_range(45_000, 60_000);
        if self.random.chance(50) {
            (0..self.hosts.len()).for_each(|host| self.slow_down(host, slowness, duration_ms));
            return self.run_until(self.clock.now_ms + duration_ms);
        }

        self.slow_down(slow, slowness, duration_ms);
        self.watch_healthy_nodes(&[slow], duration_ms - 5_000)?;
        self.crash_provider(healthy)?;
        self.watch_healthy_nodes(&[slow], 4_000)
    }

    /// A provider that its node has served on time is removed immediately, whoever else is late.
    fn crash_provider(&mut self, host: usize) -> Result<(), String> {
        let desired = self.clients[CRASHING_PROVIDER].desired.first_key_value();
        let (service, instance) = desired.expect("it provides a service");
        let (service, instance) = (service.clone(), instance.id());
        self.remove_instance(CRASHING_PROVIDER, &service);
        self.disconnect_client(CRASHING_PROVIDER);
        self.run_until(self.clock.now_ms + 1_000)?;

        let watchers = self.clients.iter().filter(|client| client.watched_host == Some(host));
        let mut lists = watchers.filter_map(|client| client.notified.get(&service));
        match lists.any(|list| list.contains(&instance)) {
            true => Err(format!("node {host} is on time, but still lists the crashed {instance}")),
            false => Ok(()),
        }
    }

    /// Each provider deregisters on a healthy node, and registers the same data on the paused one.
    fn restart_during_pause(&mut self, paused: usize, healthy: usize) -> Result<(), String> {
        let ms = self.random.in_range(8_000, 25_000);
        self.inject_fault(paused, Fault::Stall { ms });
        for client in 0..self.http_clients.len() {
            self.restart_http_client(client, (healthy, ms - 2_000), (paused, ms - 1_000));
        }
        self.watch_healthy_nodes(&[paused], ms)
    }

    /// Runs for `ms`, during which the nodes that are not `slow` must keep serving.
    fn watch_healthy_nodes(&mut self, slow: &[usize], ms: u64) -> Result<(), String> {
        for _ in 0..ms / CHECK_INTERVAL_MS {
            self.run_until(self.clock.now_ms + CHECK_INTERVAL_MS)?;

            let healthy = self.hosts.iter().enumerate().filter(|(host, _)| !slow.contains(host));
            for (host, node) in healthy.filter_map(|(host, it)| Some((host, it.node.as_ref()?))) {
                let assessment = &node.assessment;
                if !assessment.replacements.is_empty()
                    || assessment.is_in_minority
                    || assessment.excluded.contains(&node.run.node)
                {
                    return Err(format!("the healthy node {host} leaves service: {assessment:?}"));
                }
            }
        }
        Ok(())
    }
}
