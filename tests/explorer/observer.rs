//! Watches what each node serves while a network fault lasts and all processes keep running.
//!
//! The checks use only what clients see, and no model of the fault. A node counts as having a
//! quorum while it acknowledges writes, and as complete if it lists every change.

mod workload;

use crate::explorer::violation::{Invariant, Violation};
use nacre_client::{Client, Profile};
use nacre_testkit::testbed::endpoint::Endpoint;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use workload::{DEAD_TIMEOUT, OLD_CONTENT, Service, Workload, final_port, moved_port, port};

/// Shortens the metadata cleanup period, so that an incorrect cleanup is visible within seconds.
pub const SETTINGS: [&str; 2] = [
    // Longer than the leader needs to notice that a member's instances no longer arrive.
    "nacos.naming.clean.expired-metadata.expired-time=7000",
    "nacos.naming.clean.expired-metadata.interval=500",
];
/// Exceeds the 15 s retention of instances, and every time limit below but `SILENT_MEMBER_EXPIRY`.
const FAULT_DURATION: Duration = Duration::from_secs(26);
/// Added to each documented time limit, so that the checks also pass on a busy machine.
const SLACK: Duration = Duration::from_secs(5);
const WRITE_OUTAGE_MAX: Duration = Duration::from_secs(10);
/// How long a node with incomplete lists may stay ready: 10 s plus link failure detection.
const INCOMPLETE_MAX: Duration = Duration::from_secs(13);
const EXPIRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// Replaces a shorter heartbeat timeout while a member is silent, because it may hold heartbeats.
const SILENT_MEMBER_EXPIRY: Duration = Duration::from_secs(60);
/// A node that was isolated retains all instances for this long after it has reconnected.
const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(18);
/// A node has a quorum if it has acknowledged a write this recently.
const QUORUM_WINDOW: Duration = Duration::from_secs(3);
/// Delay between the config update and the listener check. By then a node has either applied the
/// write or noticed that it lacks a quorum.
const LISTEN_DELAY: Duration = Duration::from_secs(6);
const CONFIG_NOT_FOUND: i64 = 300;

/// The ports of the healthy and enabled instances that a ready node lists.
struct NodeView {
    /// The node's index in the member list.
    member: usize,
    has_quorum: bool,
    lists: [BTreeSet<u16>; Service::ALL.len()],
}

impl NodeView {
    fn listed_ports(&self, service: Service) -> &BTreeSet<u16> {
        &self.lists[service as usize]
    }

    /// Whether this node's list shows that every provider has changed its port at least once.
    fn shows_first_port_change(&self, providers: &[usize]) -> bool {
        let lists = |port| self.listed_ports(Service::Moved).contains(&port);
        providers
            .iter()
            .all(|&at| (lists(moved_port(at)) || lists(final_port(at))) && !lists(port(at)))
    }

    fn lists_all_changes(&self, providers: &[usize]) -> bool {
        let lists = |port| self.listed_ports(Service::Moved).contains(&port);
        providers
            .iter()
            .all(|&at| lists(final_port(at)) && !lists(moved_port(at)) && !lists(port(at)))
    }
}

pub struct Observer {
    /// The node index in the testbed of each cluster member.
    nodes: Vec<usize>,
    workload: Workload,
    listeners: Vec<Option<Client>>,
    incomplete_since: Vec<Option<Instant>>,
    /// Nodes that the fault isolates only briefly, because they can reconnect.
    pub reconnecting: Vec<usize>,
    /// Whether the fault lets the probes of a member time out.
    pub has_silent_member: bool,
    /// The longest time for which no majority acknowledged writes.
    pub write_outage: Duration,
    /// The first violation of each invariant.
    pub violations: Vec<Violation>,
}

impl Observer {
    /// Connects and registers the providers. `name` must differ from that of earlier observers.
    pub fn new(name: String, nodes: &[usize], servers: Vec<Endpoint>) -> Result<Self, String> {
        Ok(Self {
            nodes: nodes.to_vec(),
            workload: Workload::new(name, servers)?,
            listeners: nodes.iter().map(|_| None).collect(),
            incomplete_since: vec![None; nodes.len()],
            reconnecting: Vec::new(),
            has_silent_member: false,
            write_outage: Duration::ZERO,
            violations: Vec::new(),
        })
    }

    /// Succeeds once every node serves the state from before the fault.
    pub fn prepare_workload(&self) -> Result<(), String> {
        self.workload.prepare_for_fault()
    }

    /// Starts the workload's changes during the fault. Call it right after the fault has begun.
    pub fn begin_fault(&mut self) -> Result<(), String> {
        self.workload.begin_fault()
    }

    /// How long the fault must last, so that every check becomes due.
    pub fn fault_duration(&self) -> Duration {
        FAULT_DURATION + (self.heartbeat_timeout() - DEAD_TIMEOUT)
    }

    fn heartbeat_timeout(&self) -> Duration {
        if self.has_silent_member { SILENT_MEMBER_EXPIRY } else { DEAD_TIMEOUT }
    }

    /// Runs all checks once. `has_majority` is true if a majority of members can reach each other.
    pub fn run_checks(&mut self, has_majority: bool) {
        if let Err(error) = self.workload.move_providers_again_if_due() {
            self.report_first_violation(Invariant::Availability, &error);
        }
        let views: Vec<NodeView> =
            (0..self.nodes.len()).filter_map(|at| self.read_view(at)).collect();
        // Read the connected providers last: a node that became unready has disconnected its own.
        let providers = self.workload.connected_providers();
        for view in &views {
            self.check_listed_providers(view, &providers);
            self.check_no_config_rollback(view.member);
        }
        let views: Vec<NodeView> = views.into_iter().filter(|view| view.has_quorum).collect();
        self.check_stale_nodes_turn_unready(&views, &providers);
        views.iter().for_each(|view| self.check_heartbeat_expiry(view));
        if has_majority {
            self.check_write_outage();
        }
    }

    /// Succeeds once every node is ready, lists all changes, and has kept all overrides.
    pub fn check_nodes_recovered(&self) -> Result<(), String> {
        for (member, node) in self.nodes.iter().enumerate() {
            let view = self.read_view(member).ok_or(format!("node {node} is not ready"))?;
            let providers = self.workload.connected_providers();
            if !view.lists_all_changes(&providers) || !view.listed_ports(Service::Dead).is_empty() {
                return Err(format!("node {node} has outdated lists: {:?}", view.lists));
            }
            if let Some(at) = providers.iter().find(|&&at| self.has_lost_override(&view, at)) {
                let provider = self.nodes[*at];
                return Err(format!("node {node} lists a disabled instance of node {provider}"));
            }
        }
        Ok(())
    }

    /// Reads a member's instance lists. `None` unless it is ready both before and after the reads.
    fn read_view(&self, member: usize) -> Option<NodeView> {
        let server = &self.workload.requests.servers[member];
        let acknowledged_at = self.workload.requests.progress().acknowledged_at[member];
        let has_quorum = acknowledged_at.is_some_and(|at| at.elapsed() < QUORUM_WINDOW);
        let mut view = NodeView { member, has_quorum, lists: Default::default() };
        server.is_ready().then_some(())?;
        for service in Service::ALL {
            view.lists[service as usize] =
                self.workload.requests.healthy_ports(member, service).ok()?;
        }
        server.is_ready().then_some(view)
    }

    fn report_violation(&mut self, invariant: Invariant, member: usize, problem: &str) {
        let node = self.nodes[member];
        self.report_first_violation(invariant, &format!("node {node} is ready and {problem}"));
    }

    fn report_first_violation(&mut self, invariant: Invariant, detail: &str) {
        if self.violations.iter().all(|violation| violation.invariant != invariant) {
            let elapsed = self.workload.fault_at.elapsed();
            self.violations.push(invariant.violation(format!("after {elapsed:.0?}, {detail}")));
        }
    }

    fn has_lost_override(&self, view: &NodeView, provider: usize) -> bool {
        // If a provider was disabled during the fault, only its own node is sure to know that.
        let disabled_at = self.workload.requests.progress().disabled_at[provider];
        let is_applied =
            view.member == provider && disabled_at.is_some_and(|at| at.elapsed() > SLACK);
        view.listed_ports(Service::Disabled).contains(&port(provider))
            || is_applied && view.listed_ports(Service::DisabledLater).contains(&port(provider))
    }

    fn check_listed_providers(&mut self, view: &NodeView, providers: &[usize]) {
        for &provider in providers {
            let node = self.nodes[provider];
            if !view.listed_ports(Service::Live).contains(&port(provider)) {
                let problem = format!("has removed a provider that is connected to node {node}");
                self.report_violation(Invariant::LiveProviders, view.member, &problem);
            }
            if self.has_lost_override(view, provider) {
                let problem = format!("lists a disabled provider that is connected to node {node}");
                self.report_violation(Invariant::Overrides, view.member, &problem);
            }
        }
    }

    fn check_stale_nodes_turn_unready(&mut self, views: &[NodeView], providers: &[usize]) {
        if !views.iter().any(|view| view.shows_first_port_change(providers)) {
            return;
        }
        // Only the final port change proves a complete view: the first may precede the fault.
        let complete = views.iter().find(|view| view.lists_all_changes(providers));
        let is_behind = |view: &NodeView| match complete {
            Some(_) => !view.lists_all_changes(providers),
            None => !view.shows_first_port_change(providers),
        };
        for view in views {
            if !is_behind(view) {
                self.incomplete_since[view.member] = None;
                continue;
            }
            let since = self.incomplete_since[view.member].get_or_insert_with(Instant::now);
            if let Some(complete) = complete.filter(|_| since.elapsed() > INCOMPLETE_MAX + SLACK) {
                let [own, all] = [view, complete].map(|view| view.listed_ports(Service::Moved));
                let node = self.nodes[complete.member];
                let problem = format!("lists the ports {own:?}, but node {node} lists {all:?}");
                self.report_violation(Invariant::ReadyMeansCorrect, view.member, &problem);
            }
        }
    }

    fn check_heartbeat_expiry(&mut self, view: &NodeView) {
        let dead = view.listed_ports(Service::Dead);
        let mut bound = self.heartbeat_timeout() + EXPIRY_DELAY_MAX + SLACK;
        if self.reconnecting.contains(&self.nodes[view.member]) {
            bound += RECONNECT_DELAY_MAX;
        }
        let is_due = self.workload.fault_at.elapsed() > bound;
        if is_due && !dead.is_empty() {
            let problem = format!("lists the dead HTTP providers {dead:?} as healthy");
            self.report_violation(Invariant::DeadProviders, view.member, &problem);
        }
        let beating = view.listed_ports(Service::Heartbeating);
        if beating.len() < self.nodes.len() {
            let problem = format!("lists only {beating:?} of the live HTTP providers as healthy");
            self.report_violation(Invariant::LiveProviders, view.member, &problem);
        }
    }

    fn check_write_outage(&mut self) {
        let times = self.workload.requests.progress().acknowledged_at.clone();
        let outage = |at: &Option<Instant>| at.unwrap_or(self.workload.fault_at).elapsed();
        let outages: Vec<Duration> = times.iter().map(outage).collect();
        let mut sorted = outages.clone();
        sorted.sort();
        self.write_outage = self.write_outage.max(sorted[sorted.len() / 2]);
        if self.write_outage > WRITE_OUTAGE_MAX + SLACK {
            let detail = format!("nodes {:?} have accepted no write for {outages:.0?}", self.nodes);
            self.report_first_violation(Invariant::MajorityWrites, &detail);
        }
    }

    /// Checks that `member` does not roll an up-to-date config listener back to older content.
    fn check_no_config_rollback(&mut self, member: usize) {
        let update = self.workload.requests.progress().update.clone();
        let Some((_, md5)) = update.filter(|(at, _)| at.elapsed() > LISTEN_DELAY) else { return };
        let connect = || {
            Client::connect(
                self.workload.requests.servers[member].grpc(),
                Profile::for_module("config"),
            )
        };
        let client = self.listeners[member].take().filter(|client| !client.is_closed());
        let Some(client) = client.or_else(|| connect().ok()) else { return };
        let call = |kind, body: Value| {
            let response = client.call_raw(kind, body.to_string().as_bytes(), &[]);
            response.and_then(|response| response.json()).unwrap_or_default()
        };
        let contexts = self.workload.requests.config_data_ids();
        let contexts = contexts.map(|id| json!({"dataId": id, "group": "g", "md5": md5}));
        let listen = json!({"listen": true, "configListenContexts": contexts});
        let mut changes = call("ConfigBatchListenRequest", listen)["changedConfigs"].take();
        let mut changes = changes.as_array_mut().map(std::mem::take).unwrap_or_default();
        let pushes = client.drain_pushes();
        changes.extend(pushes.iter().filter_map(|push| serde_json::from_slice(&push.body).ok()));
        for data_id in changes.iter().filter_map(|change| change["dataId"].as_str()) {
            let config = call("ConfigQueryRequest", json!({"dataId": data_id, "group": "g"}));
            if config["content"] == OLD_CONTENT || config["errorCode"] == CONFIG_NOT_FOUND {
                let problem =
                    format!("moves a listener of {data_id} back to {}", config["content"]);
                self.report_violation(Invariant::NoRollback, member, &problem);
            }
        }
        self.listeners[member] = Some(client);
    }
}
