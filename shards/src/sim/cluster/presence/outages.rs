//! Outages in which all clients lose their connections: of a proxy, or of the whole cluster.

use crate::sim::cluster::clients::Client;
use crate::sim::cluster::faults::Fault;
use crate::sim::cluster::node::Node;
use crate::sim::cluster::phases::DRAIN_MS;
use crate::sim::cluster::presence::expectations::CHECK_INTERVAL_MS;
use crate::sim::cluster::presence::providers::{Death, SETTLED_CONNECTION_MS};
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;

/// The providers behind the proxy on each node. Enough survive to tell a restart from an exit.
const PROXIED_PER_NODE: usize = 5;

/// How long a single provider that dies behind a proxy may stay.
const PROXIED_BOUND_MS: u64 = 1_000;

/// How long after a proxy's restart each SDK has made an attempt to register again.
const PROXY_RECOVERY_MS: u64 = 45_000;

/// How long a provider that has died during an outage may stay once the nodes serve again.
const OUTAGE_BOUND_MS: u64 = 180_000;

/// How long a run waits for its nodes or a provider to return.
const RETURN_MS_MAX: u64 = 180_000;

impl World {
    pub(super) fn run_proxy(&mut self) -> Result<(), String> {
        let hosts = self.hosts.len();
        for number in 0..hosts * PROXIED_PER_NODE {
            self.add_random_provider(number % hosts);
        }
        self.clients.extend((0..hosts).map(Client::new_lock_holder));
        self.clients.iter_mut().for_each(|client| client.is_proxied = true);
        self.start_cluster()?;

        for victim in 0..2 {
            self.restart_proxy();
            self.watch(PROXY_RECOVERY_MS)?;
            self.watch_until_true("the provider", |world| world.is_registered(victim))?;
            self.watch(SETTLED_CONNECTION_MS)?;

            self.kill_provider(victim, Death::Close, PROXIED_BOUND_MS);
            self.watch(PROXIED_BOUND_MS)?;
            self.watch_randomly(0, 5_000)?;
        }
        Ok(())
    }

    /// Closes all connections of the proxy together. It then sends each client to the next node.
    fn restart_proxy(&mut self) {
        let down_ms = self.random.pick(&[0, 1_000, 5_000]);
        self.log(|_| format!("the proxy restarts, which takes {down_ms} ms"));

        for client in 0..self.clients.len() {
            let state = &mut self.clients[client];
            if state.is_proxied {
                state.unreachable_until_ms = self.clock.now_ms + down_ms;
                state.pinned_host = state.node_run.map(|at| (at.host + 1) % self.hosts.len());
                self.disconnect_client(client);
            }
        }
    }

    pub(super) fn run_outage(&mut self) -> Result<(), String> {
        let victim = self.add_random_provider(0);
        for (number, sdk) in Sdk::ALL.into_iter().chain([Sdk::Rust; 2]).enumerate() {
            self.add_provider(number % self.hosts.len(), sdk);
        }
        self.start_cluster()?;

        // The Rust SDK begins its longest pause after 63 s.
        let down_ms = self.random.in_range(55_000, 80_000);
        self.take_cluster_down(down_ms)?;
        let ids: Vec<_> = self.clients[victim].desired.values().map(|it| it.id()).collect();
        self.kill_provider(victim, Death::Silence, down_ms + OUTAGE_BOUND_MS);

        let until_ms = self.watch_until_all_serve()? + OUTAGE_BOUND_MS;
        ids.iter().for_each(|id| self.oracle.expectations.extend_deadline(id, until_ms));
        Ok(())
    }

    /// Stops or kills all nodes. They start again `down_ms` after this returns.
    pub(super) fn take_cluster_down(&mut self, down_ms: u64) -> Result<(), String> {
        let hosts: Vec<usize> = (0..self.hosts.len()).collect();
        if self.random.chance(50) {
            return self.stop_nodes(&hosts, down_ms);
        }

        hosts.into_iter().for_each(|host| self.inject_fault(host, Fault::Kill { down_ms }));
        Ok(())
    }

    /// Stops nodes in an orderly way. They start again `down_ms` after this returns.
    pub(super) fn stop_nodes(&mut self, hosts: &[usize], down_ms: u64) -> Result<(), String> {
        hosts.iter().for_each(|host| self.inject_fault(*host, Fault::Stop));
        // Each node exits just before it would restart by itself.
        self.watch(DRAIN_MS - 1)?;
        hosts.iter().for_each(|host| self.inject_fault(*host, Fault::Kill { down_ms }));
        Ok(())
    }

    /// Returns the time at which the last node has begun to serve.
    pub(super) fn watch_until_all_serve(&mut self) -> Result<u64, String> {
        self.watch_until_true("a node", |world| {
            world.hosts.iter().all(|host| host.node.as_ref().is_some_and(Node::is_serving))
        })?;
        Ok(self.clock.now_ms)
    }

    fn watch_until_true(
        &mut self,
        subject: &str,
        has_returned: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let until_ms = self.clock.now_ms + RETURN_MS_MAX;
        while !has_returned(self) {
            if self.clock.now_ms >= until_ms {
                return Err(format!("at {until_ms} ms, {subject} has not returned"));
            }
            self.watch(CHECK_INTERVAL_MS)?;
        }
        Ok(())
    }
}
