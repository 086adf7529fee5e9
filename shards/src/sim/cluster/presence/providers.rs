//! Starts the clients of the presence scenarios, and ends providers.

use crate::sim::cluster::clients::Client;
use crate::sim::cluster::events::Event;
use crate::sim::cluster::presence::expectations::Expected;
use crate::sim::cluster::sdk::Sdk;
use crate::sim::cluster::world::World;

/// When the nodes have started, so that clients can connect.
pub const CONNECT_MS: u64 = 2_000;

/// When all providers are registered, and no node counts as recently started.
const SETUP_MS: u64 = 35_000;

/// An earlier close may be that of an SDK that reconnects twice, so it does not show an exit.
pub const SETTLED_CONNECTION_MS: u64 = 6_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    /// The process is killed, and its kernel closes the socket.
    Close,
    /// The host loses power, so the socket stays open.
    Silence,
}

impl World {
    /// Adds a gRPC provider whose first connection goes to `host`.
    pub(super) fn add_provider(&mut self, host: usize, sdk: Sdk) -> usize {
        let client = self.clients.len();
        self.clients.push(Client::default());
        let state = &mut self.clients[client];
        (state.pinned_host, state.sdk, state.has_timeouts) = (Some(host), sdk, true);

        let service = self.random.pick(&self.services);
        self.add_instance(client, &service);
        client
    }

    pub(super) fn add_random_provider(&mut self, host: usize) -> usize {
        let sdk = self.random.pick(&Sdk::ALL);
        self.add_provider(host, sdk)
    }

    /// Starts the nodes, a subscriber of each, and the clients that were added. From then on, all
    /// providers must stay listed, and may reconnect to any node.
    pub(super) fn start_cluster(&mut self) -> Result<(), String> {
        self.summary.nodes = self.hosts.len() as u64;
        // Setting `healed` stops the clients from taking random actions.
        self.healed = true;
        for host in 0..self.hosts.len() {
            self.clock.push(self.random.below(500), Event::Start { host });
            self.clients.push(Client::new_watcher(host, self.services.iter().cloned().collect()));
        }
        for client in 0..self.clients.len() {
            self.clock.push(CONNECT_MS, Event::Connect(client));
            self.clock.push(CONNECT_MS, Event::ClientStep(client));
        }
        self.run_until(SETUP_MS)?;

        let expectations = &mut self.oracle.expectations;
        for client in &mut self.clients {
            client.pinned_host = None;
            for (service, instance) in &client.desired {
                expectations.insert(instance.id(), service.clone(), Expected::Live);
            }
        }
        for client in &self.http_clients {
            let state = if client.instance.enabled { Expected::Live } else { Expected::Disabled };
            expectations.insert(client.instance.id(), client.service.clone(), state);
        }

        self.watch_randomly(1, 5_000)?;
        self.verify_all_nodes_are_checked()
    }

    /// Whether a provider has registered on its current connection, and is not replacing that.
    pub(super) fn is_registered(&self, client: usize) -> bool {
        let state = &self.clients[client];
        let online = state.online.as_ref().filter(|_| !state.is_switching);
        online.is_some_and(|online| !online.expected.published.is_empty())
    }

    /// Makes a provider deregister, if it still runs. Its instance must go within `bound_ms`.
    pub(super) fn withdraw_provider(&mut self, client: usize, bound_ms: u64) {
        let now_ms = self.clock.now_ms;
        for instance in std::mem::take(&mut self.clients[client].desired).values() {
            self.oracle.record_withdrawal(&instance.id());
            self.oracle.expectations.record_death(&instance.id(), now_ms, now_ms + bound_ms);
        }
        self.send_requests(client);
    }

    /// Ends a provider's process. Its instance must go within `bound_ms`.
    pub(super) fn kill_provider(&mut self, client: usize, death: Death, bound_ms: u64) {
        let state = &self.clients[client];
        let (sdk, host) = (state.sdk, state.node_run.map(|at| at.host));
        self.log(|_| format!("client {client} ({sdk:?}, node {host:?}) dies: {death:?}"));
        if death == Death::Close {
            self.disconnect_client(client);
        }

        (self.clients[client].online, self.clients[client].is_dead) = (None, true);
        self.withdraw_provider(client, bound_ms);
    }
}
