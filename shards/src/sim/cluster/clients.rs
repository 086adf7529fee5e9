//! Simulated gRPC clients. Like SDKs, they redo registrations and subscriptions after a reconnect.

use crate::key::{Core, ServiceKey};
use crate::sim::client::{Instance, Op, Reaction, ServerMessage, Session};
use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::sdk::{REQUEST_TIMEOUT_MS, Sdk};
use crate::sim::cluster::world::World;
use crate::sim::reading::List;
use crate::sim::server::Input;
use crate::sim::world::EPOCH_MS;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

const HEALTH_INTERVAL_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub struct Client {
    /// Set for a watch-only client: the node that it always connects to.
    pub watched_host: Option<usize>,
    /// The node to which the client connects next, unless it gives up on that node.
    pub pinned_host: Option<usize>,
    pub sdk: Sdk,
    /// Whether the client sends one request at a time, and gives up on a slow node, like an SDK.
    pub has_timeouts: bool,
    /// The requests that have timed out since the last response.
    pub timeouts: u32,
    /// The client no longer uses its connection, and closes it once it has another one.
    pub has_given_up: bool,
    pub holds_lock: bool,
    /// Whether the client connects through the trusted proxy.
    pub is_proxied: bool,
    /// No attempt to connect succeeds before this time.
    pub unreachable_until_ms: u64,
    /// The attempts to connect that have failed since the last connection.
    failed_connects: u32,
    /// The process has ended, and never connects again.
    pub is_dead: bool,
    /// True while the client opens a connection that will replace the current one.
    pub is_switching: bool,
    /// The client does not register again before this time.
    redo_ms: u64,
    pub node_run: Option<NodeRun>,
    pub online: Option<Session>,
    /// Unique number of the current connection.
    pub session: u64,
    last_call_ms: u64,
    pub desired: BTreeMap<ServiceKey, Instance>,
    pub subscriptions: BTreeSet<ServiceKey>,
    /// The instances that a node has confirmed, by service.
    confirmed: BTreeMap<ServiceKey, String>,
    last_lists: BTreeMap<ServiceKey, List>,
    /// The hosts that the client's listeners last received. As in Java, listeners are not notified
    /// of a list with a lower revision than the previous one.
    pub notified: BTreeMap<ServiceKey, BTreeSet<String>>,
}

impl Client {
    pub fn new_watcher(host: usize, services: BTreeSet<ServiceKey>) -> Self {
        Self { watched_host: Some(host), subscriptions: services, ..Self::default() }
    }

    pub fn new_lock_holder(host: usize) -> Self {
        Self { pinned_host: Some(host), has_timeouts: true, holds_lock: true, ..Self::default() }
    }

    /// Subscribes to a service, first using any list that an earlier subscription has cached.
    fn subscribe(&mut self, service: ServiceKey) {
        let seen = self.online.as_ref().and_then(|online| online.lists.get(&service));
        if let Some(list) = seen.map(|seen| seen.list.clone()) {
            self.on_list(&service, list);
        }
        self.subscriptions.insert(service);
    }

    fn on_list(&mut self, service: &ServiceKey, list: List) {
        let before = self.last_lists.get(service);
        if before.is_none_or(|before| list.revision >= before.revision) {
            self.notified.insert(service.clone(), list.hosts.clone());
        }
        self.last_lists.insert(service.clone(), list);
    }

    /// The next request that reconciles the node with the client's desired state.
    fn next_op(&self, now_ms: u64) -> Option<Op> {
        let online = self.online.as_ref()?;
        if self.has_given_up || self.has_timeouts && !online.calls.is_empty() {
            return None;
        }

        let is_pending = |service: &ServiceKey| {
            online.calls.values().any(|op| match op {
                Op::Register(key, _) | Op::Deregister(key) => key == service,
                Op::Subscribe(key, _) | Op::Unsubscribe(key) => key == service,
                _ => false,
            })
        };
        let published = &online.expected.published;
        for (service, instance) in &self.desired {
            let is_published = published.get(service).is_some_and(|existing| {
                existing.iter().any(|existing| existing.id() == instance.id())
            });
            if !is_published && !is_pending(service) && now_ms >= self.redo_ms {
                return Some(Op::Register(service.clone(), instance.clone()));
            }
        }
        let is_unwanted = |service: &&ServiceKey| !self.desired.contains_key(*service);
        if let Some(service) = published.keys().filter(is_unwanted).find(|key| !is_pending(key)) {
            return Some(Op::Deregister(service.clone()));
        }
        let subscribed = &online.expected.subscriptions;
        let is_new = |service: &&ServiceKey| !subscribed.contains_key(*service);
        if let Some(service) = self.subscriptions.iter().filter(is_new).find(|key| !is_pending(key))
        {
            return Some(Op::Subscribe(service.clone(), ""));
        }
        let is_unwanted = |service: &&ServiceKey| !self.subscriptions.contains(*service);
        if let Some(service) = subscribed.keys().filter(is_unwanted).find(|key| !is_pending(key)) {
            return Some(Op::Unsubscribe(service.clone()));
        }
        (now_ms >= self.last_call_ms + HEALTH_INTERVAL_MS).then_some(Op::Health)
    }
}

impl World {
    pub(super) fn perform_next_action(&mut self, client: usize) {
        let pause_ms = self.random.in_range(1, self.faults.pause_ms_max);
        self.clock.push(self.clock.now_ms + pause_ms, Event::ClientStep(client));
        if !self.healed && self.clients[client].watched_host.is_none() {
            self.change_client_randomly(client);
        }
        self.send_requests(client);
    }

    pub(super) fn send_requests(&mut self, client: usize) {
        while let Some(op) = self.clients[client].next_op(self.clock.now_ms) {
            self.send_call(client, op);
        }
    }

    fn change_client_randomly(&mut self, client: usize) {
        let service = self.random.pick(&self.services);
        match self.random.below(100) {
            0..14 => self.add_instance(client, &service),
            14..20 => self.remove_instance(client, &service),
            20..35 => self.clients[client].subscribe(service),
            35..39 => _ = self.clients[client].subscriptions.remove(&service),
            39..41 => {
                self.log(|_| format!("client {client} ends"));
                for service in self.services.clone() {
                    self.remove_instance(client, &service);
                }
                self.clients[client].subscriptions.clear();
                self.disconnect_client(client);
                self.clients[client].notified.clear();
                self.clients[client].last_lists.clear();
            }
            _ => {}
        }
    }

    /// Makes a client register a new instance of the service in place of its previous one.
    pub(super) fn add_instance(&mut self, client: usize, service: &ServiceKey) {
        self.remove_instance(client, service);
        self.ports += 1;
        let ip = format!("10.1.0.{client}");
        let instance = Instance { ip, port: self.ports, cluster: "DEFAULT", enabled: true };
        self.clients[client].desired.insert(service.clone(), instance);
    }

    pub(super) fn remove_instance(&mut self, client: usize, service: &ServiceKey) {
        if let Some(instance) = self.clients[client].desired.remove(service) {
            self.oracle.record_withdrawal(&instance.id());
        }
    }

    /// The nodes that the client may choose, and that would accept its connection in time.
    pub(super) fn connectable_hosts(&self, client: usize) -> Vec<usize> {
        let state = &self.clients[client];
        let is_connectable = |host: &usize| {
            state.watched_host.or(state.pinned_host).is_none_or(|chosen| chosen == *host)
                && self.clock.now_ms >= state.unreachable_until_ms
                && !(state.has_timeouts && self.wait_ms(*host) >= REQUEST_TIMEOUT_MS)
                && self.hosts[*host].node.as_ref().is_some_and(|node| node.is_serving())
        };
        (0..self.hosts.len()).filter(is_connectable).collect()
    }

    /// Connects a disconnected client to a serving node, or retries later.
    pub(super) fn connect_client(&mut self, client: usize) {
        let state = &self.clients[client];
        if state.online.is_some() || state.is_switching || state.is_dead {
            return;
        }
        let serving = self.connectable_hosts(client);
        let now_ms = self.clock.now_ms;
        if serving.is_empty() {
            let state = &mut self.clients[client];
            let pause_ms = state.sdk.retry_pause_ms(state.failed_connects);
            state.failed_connects += 1;
            return self.clock.push(now_ms + pause_ms, Event::Connect(client));
        }
        let host = self.random.pick(&serving);
        let Some(node) = &mut self.hosts[host].node else { return };
        let at = NodeRun { host, incarnation: node.run.incarnation };
        let core = Core(self.random.below(u64::from(node.map.cores)) as u16);
        let conn = node.servers[usize::from(core.0)].accept(client);
        self.sessions += 1;
        let state = &mut self.clients[client];
        (state.node_run, state.session, state.last_call_ms) = (Some(at), self.sessions, now_ms);
        let mut online = Session::new(conn, core, now_ms);
        online.set_up = true;
        state.online = Some(online);
        (state.timeouts, state.has_given_up, state.failed_connects) = (0, false, 0);
        if !state.confirmed.is_empty() && state.sdk != Sdk::FastReconnect {
            state.redo_ms = state.sdk.reregistration_time_ms(client, now_ms);
            self.clock.push(state.redo_ms, Event::Redo(client));
        }
        let client_version = state.sdk.client_version();
        let id_ms = EPOCH_MS + self.sessions;
        self.log(|_| format!("client {client} connects to node {host}"));
        self.clock.push(now_ms, Event::Input { at, core, input: Input::Connected { conn, id_ms } });
        if self.clients[client].is_proxied {
            let address = SocketAddr::from(([10, 1, 1, client as u8], 5_000));
            self.send_input(client, Input::Proxied { conn, client: address });
        }
        if self.clients[client].holds_lock {
            self.send_input(client, Input::LockSetup { conn });
            self.send_input(client, Input::Acquire { conn });
        } else {
            self.send_input(client, Input::Setup { conn, abilities: false, client_version });
        }
        self.send_requests(client);
    }

    pub(super) fn send_call(&mut self, client: usize, op: Op) {
        let state = &mut self.clients[client];
        let Some(online) = &mut state.online else { return };
        state.last_call_ms = self.clock.now_ms;
        online.stream += 1;
        let (conn, stream) = (online.conn, online.stream);
        online.calls.insert(stream, op.clone());
        if state.has_timeouts {
            let timeout = Event::Timeout { client, session: state.session, stream };
            self.clock.push(self.clock.now_ms + REQUEST_TIMEOUT_MS, timeout);
        }
        self.log(|_| format!("client {client}: {op:?}"));
        self.send_input(client, Input::Call { conn, stream, op });
    }

    /// Sends an input to the node. Messages on a connection keep their order.
    fn send_input(&mut self, client: usize, input: Input) {
        let arrives_ms = self.clock.now_ms + self.random.in_range(0, self.faults.link_ms_max);
        let state = &mut self.clients[client];
        let Some((online, at)) = state.online.as_mut().zip(state.node_run) else { return };
        online.to_server_ms = online.to_server_ms.max(arrives_ms);
        let core = online.core;
        self.clock.push(online.to_server_ms, Event::Input { at, core, input });
    }

    pub(super) fn disconnect_client(&mut self, client: usize) {
        let conn = self.clients[client].online.as_ref().map(|online| online.conn);
        if let Some(conn) = conn {
            self.send_input(client, Input::Disconnected { conn });
            self.on_connection_lost(client);
        }
    }

    pub(super) fn on_connection_lost(&mut self, client: usize) {
        let now_ms = self.clock.now_ms;
        let state = &mut self.clients[client];
        if state.online.take().is_some() {
            state
                .desired
                .values()
                .for_each(|instance| self.oracle.mark_client_lost(&instance.id(), now_ms));
            let at_ms = now_ms + self.reconnect_delay_ms(client);
            self.clock.push(at_ms, Event::Connect(client));
        }
    }

    pub(super) fn deliver_to_client(
        &mut self,
        client: usize,
        session: u64,
        wire: &ServerMessage,
    ) -> Result<(), String> {
        let state = &mut self.clients[client];
        let Some(online) = state.online.as_mut().filter(|_| state.session == session) else {
            return Ok(());
        };
        let (read, op) = match wire {
            ServerMessage::Lost => {
                self.log(|_| format!("client {client} has lost its node"));
                self.on_connection_lost(client);
                return Ok(());
            }
            ServerMessage::Reply(stream, read) => (read, online.calls.get(stream).cloned()),
            ServerMessage::Push(read) => (read, None),
        };
        let conn = online.conn;
        let reaction = online.handle_message(wire, &self.services);
        let reaction = reaction.map_err(|text| format!("client {client}: {text}"))?;
        let list = read.instance_list().and_then(|list| {
            let service = state.subscriptions.iter().find(|name| name.grouped() == list.grouped)?;
            Some((service.clone(), list))
        });
        if let Some((service, list)) = list
            && !matches!(op, Some(Op::Query(..) | Op::Unsubscribe(_)))
        {
            state.on_list(&service, list);
        }
        if let Some(op) = op.filter(|_| read.is_success()) {
            self.on_request_confirmed(client, &op);
        }
        self.log(|_| format!("client {client} reads {}: {}", read.kind, read.json));
        self.verify_presence(client)?;
        let is_reset = read.kind == "ConnectResetRequest";
        if let Reaction::Ack(request_id) | Reaction::AlwaysAck(request_id) = reaction
            && !(is_reset && self.clients[client].sdk == Sdk::Python)
        {
            self.send_input(client, Input::Ack { conn, request_id, accepted: true });
        }
        if is_reset {
            self.on_redirect(client);
        } else if self.clients[client].has_timeouts && matches!(wire, ServerMessage::Reply(..)) {
            self.clients[client].timeouts = 0;
            self.send_requests(client);
        }
        Ok(())
    }

    fn on_request_confirmed(&mut self, client: usize, op: &Op) {
        let (now_ms, lag_ms) = (self.clock.now_ms, self.replication_lag_ms());
        match op {
            Op::Register(service, instance) => {
                let text = instance.id();
                self.summary.registrations += 1;
                let propagation_ms = self.propagation_ms();
                self.oracle.record_registration(&text, now_ms, propagation_ms);
                let state = &mut self.clients[client];
                let before = state.confirmed.insert(service.clone(), text.clone());
                let before = before.filter(|before| *before != text);
                before.iter().for_each(|text| self.oracle.record_removal(text, now_ms, lag_ms));
            }
            Op::Deregister(service) => {
                let before = self.clients[client].confirmed.remove(service);
                before.iter().for_each(|text| self.oracle.record_removal(text, now_ms, lag_ms));
            }
            _ => {}
        }
    }
}
