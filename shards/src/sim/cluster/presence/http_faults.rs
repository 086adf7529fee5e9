//! A large service of HTTP providers, whose nodes restart or hang. Some providers have long
//! timeouts, some are disabled, and some die during the fault.

use crate::sim::cluster::faults::Fault;
use crate::sim::cluster::presence::java_http::Timeouts;
use crate::sim::cluster::world::World;

/// The smallest and the largest service. Above 16 publishers, a service is searched by an index.
const PROVIDERS: (u64, u64) = (20, 24);

/// The first providers die. The service stays above 16 publishers without them.
const VICTIMS: usize = 3;

/// How long a dead provider may stay beyond its own removal timeout.
const MARGIN_MS: u64 = 15_000;

/// How long after its last heartbeat a dead provider may stay while a member hangs. A live one may
/// be waiting for two read timeouts.
const HANG_BOUND_MS: u64 = 125_000;

impl World {
    pub(super) fn run_http_restart(&mut self, host: usize) -> Result<(), String> {
        self.start_large_service()?;

        let down_ms = self.random.pick(&[50, 5_000, 40_000]);
        match self.random.below(3) {
            0 => self.inject_fault(host, Fault::Stop),
            1 => self.stop_nodes(&[host], down_ms)?,
            _ => self.inject_fault(host, Fault::Kill { down_ms }),
        }
        self.kill_http_victims(0)
    }

    pub(super) fn run_http_full_restart(&mut self) -> Result<(), String> {
        self.start_large_service()?;

        let down_ms = self.random.pick(&[50, 5_000, 40_000]);
        self.take_cluster_down(down_ms)?;
        self.kill_http_victims(0)?;

        // No node knows when the last heartbeat was, so each timeout starts with the nodes.
        let serving_ms = self.watch_until_all_serve()?;
        for client in 0..VICTIMS {
            self.restart_timeout(client, serving_ms);
        }
        Ok(())
    }

    pub(super) fn run_http_hang(&mut self, host: usize) -> Result<(), String> {
        self.start_large_service()?;

        let ms = self.random.in_range(20_000, 80_000);
        self.inject_fault(host, Fault::Stall { ms });
        let thaw_ms = self.clock.now_ms + ms;
        self.oracle.expectations.record_freeze(host, thaw_ms);
        self.kill_http_victims(HANG_BOUND_MS)?;

        // The freeze does not count for the node's own clients, whose heartbeats may have waited.
        for client in 0..VICTIMS {
            self.restart_timeout(client, thaw_ms);
        }
        Ok(())
    }

    fn start_large_service(&mut self) -> Result<(), String> {
        for number in 0..self.random.in_range(PROVIDERS.0, PROVIDERS.1) as usize {
            let timeouts = if number % 3 == 0 { Timeouts::LONG } else { Timeouts::DEFAULT };
            let client = self.add_http_provider(self.services[0].clone(), timeouts);
            self.http_clients[client].instance.enabled = number < VICTIMS || number % 4 != 0;
        }
        self.start_cluster()?;

        // By now, each provider has sent a heartbeat or is about to.
        self.watch_randomly(0, Timeouts::LONG.interval_ms)
    }

    /// Kills the victims within 18 s. Each may stay for `silence_ms` after its last heartbeat, if
    /// that is longer than its own bound.
    fn kill_http_victims(&mut self, silence_ms: u64) -> Result<(), String> {
        for client in 0..VICTIMS {
            self.watch_randomly(0, 6_000)?;

            let now_ms = self.clock.now_ms;
            let java = self.java(client);
            let own_ms = now_ms + java.timeouts.removal_ms + MARGIN_MS;
            let deadline_ms = own_ms.max(java.heartbeat_ms + silence_ms);
            self.kill_http_provider(client, deadline_ms);
        }
        Ok(())
    }

    fn restart_timeout(&mut self, client: usize, since_ms: u64) {
        let until_ms = since_ms + self.java(client).timeouts.removal_ms + MARGIN_MS;
        let id = self.http_clients[client].instance.id();
        self.oracle.expectations.extend_deadline(&id, until_ms);
    }
}
