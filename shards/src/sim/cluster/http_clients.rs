//! HTTP clients. They have no connection, and send each call to any node.

use crate::key::ServiceKey;
use crate::message::call::{Call, RawAddress, RawName};
use crate::message::result::CallResult;
use crate::sim::client::Instance;
use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::presence::java_http::JavaHttp;
use crate::sim::cluster::world::World;

/// Intervals between heartbeats, and between retries of a failed call.
const HEARTBEAT_MS: u64 = 5_000;
const RETRY_MS: u64 = 500;

/// Maximum delay of a heartbeat.
const HEARTBEAT_DELAY_MS_MAX: u64 = 4_000;

/// How long after being sent a registration that got no response may still be executed.
const IN_FLIGHT_MS: u64 = 30_000;

/// How long the Java SDK waits for a response. It sends no heartbeat meanwhile.
pub(super) const READ_TIMEOUT_MS: u64 = 50_000;

/// The cluster names that a client assigns to its instance in successive updates.
const CLUSTERS: [&str; 10] = ["DEFAULT", "c1", "c2", "c3", "c4", "c5", "c6", "c7", "c8", "c9"];

#[derive(Debug)]
pub struct HttpClient {
    pub service: ServiceKey,
    pub instance: Instance,
    /// The server that receives all calls until one fails, as with the Python SDK.
    pub preferred_host: Option<usize>,
    /// Whether the client wants to be registered (`is_registered` is what the server last said).
    pub wants_registration: bool,
    pub is_registered: bool,
    /// The instance whose registration a node has confirmed.
    confirmed: Option<String>,
    call: u64,
    /// The first host tried for the last call, and how many other hosts were tried after it.
    attempt: (usize, usize),
    has_response: bool,
    pub waits_for_responses: bool,
    /// The client sends nothing before this time, unless it gets the response to its last call.
    silent_until_ms: u64,
    /// The number of times that the client has changed its instance.
    changes: usize,
    /// The client does not change its instance before this time.
    next_change_ms: u64,
    /// The time by which the client's last registration has reached all nodes.
    pub replicated_ms: u64,
    /// If set, the client follows the rules of the Java SDK 1.4 instead of those in this file.
    pub java: Option<JavaHttp>,
}

impl HttpClient {
    pub fn new(service: ServiceKey, number: u64) -> Self {
        let ip = format!("10.2.0.{number}");
        let instance = Instance { ip, port: 80, cluster: "DEFAULT", enabled: true };
        Self {
            service,
            instance,
            preferred_host: None,
            wants_registration: true,
            is_registered: false,
            confirmed: None,
            call: 0,
            attempt: (0, 0),
            has_response: true,
            waits_for_responses: false,
            silent_until_ms: 0,
            changes: 0,
            next_change_ms: 0,
            replicated_ms: 0,
            java: None,
        }
    }

    /// Registers the same address in another cluster, so that each version is unique in the run.
    fn change_cluster(&mut self) {
        if let Some(cluster) = CLUSTERS.get(self.changes + 1) {
            self.changes += 1;
            self.instance.cluster = cluster;
            (self.wants_registration, self.is_registered) = (true, false);
        }
    }

    /// The client's next call; `None` if it has nothing to send.
    pub(super) fn next_call(&self) -> Option<Call> {
        self.call_for(self.wants_registration, self.is_registered)
    }

    fn call_for(&self, wants_registration: bool, is_registered: bool) -> Option<Call> {
        let name = RawName {
            namespace: self.service.namespace().to_owned(),
            group: self.service.group().to_owned(),
            service: self.service.service().to_owned(),
        };
        let address = RawAddress {
            ip: self.instance.ip.clone(),
            port: i64::from(self.instance.port),
            cluster: self.instance.cluster.to_owned(),
        };
        match (wants_registration, is_registered) {
            (true, true) => Some(Call::Heartbeat { name, address, instance: None }),
            (true, false) => Some(Call::Register { name, instance: self.instance.to_wire() }),
            (false, true) => Some(Call::Deregister { name, address, ephemeral: true }),
            (false, false) => None,
        }
    }
}

impl World {
    pub(super) fn send_http_call(&mut self, client: usize) {
        if self.http_clients[client].java.is_some() {
            return self.on_java_timer(client);
        }

        let now_ms = self.clock.now_ms;
        let is_clear = self.faults.clocks_agree || now_ms >= self.disrupted_until_ms;
        let state = &mut self.http_clients[client];
        if now_ms < state.silent_until_ms {
            return self.clock.push(now_ms + RETRY_MS, Event::HttpCall(client));
        }

        let before = state.instance.id();
        if !state.has_response {
            self.oracle.mark_client_lost(&before, now_ms);
            if !state.is_registered {
                state.next_change_ms = now_ms + IN_FLIGHT_MS;
            }
        }
        if !self.healed && now_ms >= state.next_change_ms {
            match self.random.below(100) {
                0..6 if state.wants_registration => state.wants_registration = false,
                0..40 if state.is_registered == state.wants_registration && is_clear => {
                    state.change_cluster()
                }
                _ => {}
            }
            if !state.wants_registration || state.instance.id() != before {
                self.oracle.record_withdrawal(&before);
            }
        }
        let (call, is_heartbeat) =
            (state.next_call(), state.is_registered && state.wants_registration);
        let pause_ms = if is_heartbeat { HEARTBEAT_MS } else { RETRY_MS };
        self.clock.push(now_ms + pause_ms, Event::HttpCall(client));
        let serving: Vec<usize> = (0..self.hosts.len())
            .filter(|host| self.hosts[*host].node.as_ref().is_some_and(|node| node.is_serving()))
            .collect();
        let Some(call) = call.filter(|_| !serving.is_empty()) else { return };
        let state = &mut self.http_clients[client];
        state.call += 1;
        state.has_response = false;
        if state.waits_for_responses {
            state.silent_until_ms = now_ms + READ_TIMEOUT_MS;
        }
        let number = state.call;
        // After the faults end, send calls to different nodes. Otherwise a client that happened to
        // use only one node would be treated as pinned to it.
        let rotating = (self.healed && number <= 3).then(|| number as usize % self.hosts.len());
        let preferred = state.preferred_host.or(rotating).filter(|host| serving.contains(host));
        let host = preferred.unwrap_or_else(|| self.random.pick(&serving));
        let late_ms = self.random.pick(&[0, 0, 0, HEARTBEAT_DELAY_MS_MAX]);
        let late_ms = if is_heartbeat { self.random.in_range(0, late_ms) } else { 0 };
        self.log(|_| format!("beater {client} asks node {host} in {late_ms} ms: {call:?}"));
        self.summary.heartbeats += 1;
        let state = &mut self.http_clients[client];
        (state.attempt, state.preferred_host) = ((host, 0), state.preferred_host.and(Some(host)));
        let Some(node) = &self.hosts[host].node else { return };
        let at = NodeRun { host, incarnation: node.run.incarnation };
        self.clock.push(now_ms + late_ms, Event::Call { at, client, number, call });
    }

    /// Makes a provider deregister and register the same data again, each at a (host, delay).
    pub(super) fn restart_http_client(
        &mut self,
        client: usize,
        deregistration: (usize, u64),
        registration: (usize, u64),
    ) {
        let (now_ms, state) = (self.clock.now_ms, &mut self.http_clients[client]);
        self.oracle.record_withdrawal(&state.instance.id());
        // Its heartbeats resume when the registration, which may wait for its node, has a response.
        state.call += 2;
        state.silent_until_ms = now_ms + READ_TIMEOUT_MS;

        let calls = [
            (deregistration, state.call - 1, state.call_for(false, true)),
            (registration, state.call, state.call_for(true, false)),
        ];
        for ((host, delay_ms), number, call) in calls {
            let Some((node, call)) = self.hosts[host].node.as_ref().zip(call) else { continue };
            let at = NodeRun { host, incarnation: node.run.incarnation };
            self.clock.push(now_ms + delay_ms, Event::Call { at, client, number, call });
        }
    }

    /// Repeats a failed heartbeat on the next server, as SDKs do.
    fn retry_heartbeat_on_next_host(&mut self, client: usize) {
        let state = &mut self.http_clients[client];
        let Some(call @ Call::Heartbeat { .. }) = state.next_call() else { return };
        while state.attempt.1 + 1 < self.hosts.len() {
            state.attempt.1 += 1;
            let host = (state.attempt.0 + state.attempt.1) % self.hosts.len();
            if let Some(node) = self.hosts[host].node.as_ref().filter(|node| node.is_serving()) {
                state.preferred_host = state.preferred_host.and(Some(host));
                let (at, number) =
                    (NodeRun { host, incarnation: node.run.incarnation }, state.call);
                return self
                    .clock
                    .push(self.clock.now_ms + 1, Event::Call { at, client, number, call });
            }
        }
    }

    pub(super) fn on_http_result(&mut self, client: usize, number: u64, result: &CallResult) {
        self.log(|_| format!("beater {client} is told {result:?}"));
        if self.http_clients[client].java.is_some() {
            return self.on_java_result(client, number, result);
        }

        let state = &mut self.http_clients[client];
        if state.call != number {
            return;
        }
        state.silent_until_ms = 0;
        match result {
            CallResult::Done => state.is_registered = state.wants_registration,
            // All nodes may have dropped the instance.
            CallResult::UnknownInstance => state.is_registered = false,
            CallResult::Heartbeat { .. } => {}
            // A forwarded call may still be executed.
            _ => return self.retry_heartbeat_on_next_host(client),
        }
        state.has_response = true;
        let text = state.instance.id();
        let now_confirmed = state.is_registered.then(|| text.clone());
        let before = std::mem::replace(&mut state.confirmed, now_confirmed);
        let (is_registered, wants_registration) = (state.is_registered, state.wants_registration);
        let (now_ms, lag_ms, propagation_ms) =
            (self.clock.now_ms, self.replication_lag_ms(), self.propagation_ms());
        if *result == CallResult::Done && wants_registration {
            self.http_clients[client].replicated_ms =
                self.disrupted_until_ms.max(now_ms + propagation_ms);
        }
        if is_registered && wants_registration {
            self.oracle.record_registration(&text, now_ms, propagation_ms);
        }
        if let Some(before) =
            before.filter(|before| !wants_registration || is_registered && *before != text)
        {
            self.oracle.record_removal(&before, now_ms, lag_ms);
        }
    }
}
