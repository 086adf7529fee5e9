//! Simulations in which providers move between nodes. A subscriber that stays connected gets no
//! push for that, but still learns of a provider that returns with another instance.

use crate::settings::PlantedBug;
use crate::sim::Failure;
use crate::sim::cluster::RunCoverage;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::events::Event;
use crate::sim::cluster::faults::{Fault, FaultPlan};
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;
use crate::sim::random::Random;

const SETUP_MS: u64 = 12_000;

/// Covers the return of the clients and of their node, and the expiry of retained instances.
const SETTLE_MS: u64 = 50_000;

/// The node of the observing subscriber, which has no faults.
const OBSERVED_HOST: usize = 0;

/// Runs one seed. With `verbose` a failure contains the full trace.
pub fn run(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Result<RunCoverage, Box<Failure>> {
    let mut random = Random::new(seed);
    let faults = FaultPlan {
        services: random.in_range(1, 3),
        http_clients: 0,
        links_from_ms: 0,
        ..FaultPlan::generate_for_maintenance(&mut random)
    };

    let mut world = World::new(random, faults, bug, verbose);
    let outcome = world.run_moves();
    let trace = std::mem::take(&mut world.trace);
    let failure = |text| Box::new(Failure { seed, test: "moves", text, trace });
    outcome.map(|()| world.summary).map_err(failure)
}

impl World {
    fn run_moves(&mut self) -> Result<(), String> {
        self.set_up_fleet();
        self.run_until(SETUP_MS)?;
        self.oracle.is_strict = true;

        let pushes = self.observed_pushes()?;
        self.displace_clients();
        self.run_until(self.clock.now_ms + SETTLE_MS)?;
        self.verify_convergence()?;
        if self.observed_pushes()? != pushes {
            return Err("a subscriber got a push, although providers have only moved".to_owned());
        }

        self.displace_clients();
        let delay_ms = self.random.below(5_000);
        self.run_until(self.clock.now_ms + delay_ms)?;
        let provider = self.random.below(self.faults.clients) as usize;
        let service = self.random.pick(&self.services);
        self.add_instance(provider, &service);

        self.run_until(self.clock.now_ms + SETTLE_MS)?;
        self.verify_convergence()
    }

    /// Makes every client provide and subscribe to all services, and adds the observer.
    fn set_up_fleet(&mut self) {
        // Setting `healed` stops the clients from taking random actions.
        self.healed = true;
        let services = self.services.clone();
        for client in 0..self.clients.len() {
            self.clients[client].sdk = self.random.pick(&[Sdk::Java, Sdk::FastReconnect]);
            self.clients[client].subscriptions.extend(services.iter().cloned());
            services.iter().for_each(|service| self.add_instance(client, service));
        }
        self.clients.push(Client::new_watcher(OBSERVED_HOST, services.into_iter().collect()));

        for host in 0..self.hosts.len() {
            self.clock.push(self.random.below(500), Event::Start { host });
        }
        for client in 0..self.clients.len() {
            self.clock.push(2_000, Event::Connect(client));
            self.clock.push(2_000, Event::ClientStep(client));
        }
    }

    fn displace_clients(&mut self) {
        let others: Vec<_> = (0..self.hosts.len()).filter(|it| *it != OBSERVED_HOST).collect();
        let host = self.random.pick(&others);
        let down_ms = self.random.below(20_000);
        let fault = self.random.pick(&[Fault::Kill { down_ms }, Fault::Stop, Fault::Redirect]);
        self.inject_fault(host, fault);
    }

    fn observed_pushes(&self) -> Result<u64, String> {
        let session = self.clients.last().and_then(|observer| observer.online.as_ref());
        let session = session.ok_or("the observer has no connection")?;
        Ok(session.lists.values().map(|list| list.pushes).sum())
    }
}
