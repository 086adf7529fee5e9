//! Simulations in which no live instance may disappear from any instance list: rolling restarts,
//! redirects, single crashes and long partitions. Each provider has its own service.

use crate::key::Core;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::events::Event;
use crate::sim::cluster::faults::Fault;
use crate::sim::cluster::http_clients::HttpClient;
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;
use nacre_types::absence::SLOW_REDO_MS;

const SETUP_MS: u64 = 12_000;

const RESTART_MS: u64 = 8_000;

const DISRUPTIONS_PER_RUN: usize = 3;

/// The longest simulated partition. It is shorter than the retention of instances, which counts
/// from a client's last contact: for Python, up to two registration attempts before the partition.
const PARTITION_MS_MAX: u64 = 110_000;

impl World {
    pub fn run_maintenance(&mut self) -> Result<(), String> {
        self.log(|world| format!("{:?}", world.faults));
        self.set_up_providers();
        self.run_until(SETUP_MS)?;
        self.oracle.is_strict = true;
        for _ in 0..DISRUPTIONS_PER_RUN {
            self.run_random_disruption()?;
            let pause_ms = self.random.in_range(1_000, 20_000);
            self.run_for(pause_ms)?;
        }
        // Wait until the instances retained for departed clients have expired.
        let until_ms = self.clock.now_ms + SLOW_REDO_MS + 30_000;
        while let Err(text) = self.verify_convergence() {
            if self.clock.now_ms >= until_ms {
                return Err(text);
            }
            self.run_for(5_000)?;
        }
        Ok(())
    }

    fn set_up_providers(&mut self) {
        self.summary.nodes = self.hosts.len() as u64;
        // Setting `healed` stops the clients from taking random actions.
        self.healed = true;
        let services = self.services.clone();
        let (connected, http_services) = services.split_at(self.clients.len());
        for (client, service) in connected.iter().enumerate() {
            self.clients[client].sdk = self.random.pick(&[
                Sdk::Java,
                Sdk::Java,
                Sdk::Java,
                Sdk::Python,
                Sdk::FastReconnect,
            ]);
            self.add_instance(client, service);
        }
        for (http_client, service) in http_services.iter().enumerate() {
            self.http_clients[http_client] = HttpClient::new(service.clone(), http_client as u64);
            let host = self.random.below(self.hosts.len() as u64) as usize;
            self.http_clients[http_client].preferred_host = self.random.pick(&[None, Some(host)]);
            self.clock.push(self.random.in_range(3_000, 5_000), Event::HttpCall(http_client));
        }
        for host in 0..self.hosts.len() {
            self.clock.push(self.random.below(500), Event::Start { host });
            self.clients.push(Client::new_watcher(host, services.iter().cloned().collect()));
        }
        for client in 0..self.clients.len() {
            self.clock.push(2_000, Event::Connect(client));
            self.clock.push(2_000, Event::ClientStep(client));
        }
    }

    fn run_random_disruption(&mut self) -> Result<(), String> {
        let hosts = self.hosts.len();
        let host = self.random.below(hosts as u64) as usize;
        match self.random.below(100) {
            0..35 => {
                for next in 0..self.random.in_range(3, 6) as usize {
                    self.inject_fault((host + next) % hosts, Fault::Stop);
                    self.run_for(RESTART_MS)?;
                }
            }
            35..55 => self.inject_fault(host, Fault::Redirect),
            55..65 => {
                let down_ms = self.random.below(40_000);
                self.inject_fault(host, Fault::Kill { down_ms });
                self.run_for(down_ms)?;
            }
            65..80 => self.cut_core_links()?,
            _ => self.partition_node(host)?,
        }
        // Deregister a provider, possibly before it has re-registered after the disruption.
        if self.random.chance(50) {
            let delay_ms = self.random.below(5_000);
            self.run_for(delay_ms)?;
            let client = self.random.below(self.faults.clients) as usize;
            self.remove_instance(client, &self.services[client].clone());
        }
        Ok(())
    }

    /// Partitions a node. Meanwhile clients may be redirected, or a node may restart.
    fn partition_node(&mut self, host: usize) -> Result<(), String> {
        let ms = self.random.pick(&[20_000, 50_000, PARTITION_MS_MAX]);
        let ms = self.random.in_range(ms / 2, ms);
        self.inject_fault(host, Fault::Partition { sends: true, receives: true, ms });
        self.run_for(ms / 2)?;
        let other = self.random.below(self.hosts.len() as u64) as usize;
        match self.random.below(3) {
            0 => self.inject_fault(other, Fault::Redirect),
            1 => self.inject_fault(other, Fault::Stop),
            _ => {}
        }
        self.run_for(ms / 2)
    }

    /// Disconnects a provider from its node while other nodes cannot replicate its service.
    fn cut_core_links(&mut self) -> Result<(), String> {
        let client = self.random.below(self.faults.clients) as usize;
        let Some(lost) = self.clients[client].node_run.map(|at| at.host) else { return Ok(()) };
        let (slot, ms) =
            (self.services[client].slot() as u16, self.random.in_range(50_000, 70_000));
        for host in (0..self.hosts.len()).filter(|host| *host != lost) {
            self.inject_fault(host, Fault::CutLinks { slot, ms });
        }
        self.run_for(RESTART_MS)?;
        let fault = self.random.pick(&[Fault::Redirect, Fault::Stop, Fault::Kill { down_ms: 50 }]);
        self.inject_fault(lost, fault);
        self.run_for(ms)
    }

    fn run_for(&mut self, ms: u64) -> Result<(), String> {
        self.run_until(self.clock.now_ms + ms)
    }

    /// Makes a node tell all its clients to reconnect elsewhere, as an unready node does.
    pub(super) fn redirect_clients(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = self.node(host).filter(|node| node.is_serving()) else { return };
        for core in (0..node.map.cores).map(Core) {
            node.redirect_clients(core, now_ms);
        }
        self.summary.redirects += 1;
        self.schedule_wakeups(host);
    }
}
