//! The phases of a run (faults, recovery, settling, a final change) and the final invariants.

use crate::distro::link::SlotRange;
use crate::key::{Core, ServiceKey};
use crate::sim::client::ServerMessage;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::faults::Fault;
use crate::sim::cluster::links::PEER_TIMEOUT_MS;
use crate::sim::cluster::node::NodePhase;
use crate::sim::cluster::world::World;
use crate::sim::server::Input;
use std::collections::BTreeSet;

/// Time after the last fault by which nodes must stop listing instances from before their restart.
const SETTLE_MS: u64 = 16_000;

/// Time after the faults end by which all nodes must be up and have converged.
const SETTLE_MS_MAX: u64 = 80_000;
const RECHECK_MS: u64 = 5_000;

/// Time allowed for the nodes to start and the clients to register before the first fault.
const FIRST_FAULT_MS: u64 = 4_000;

/// Time for a change to reach all watchers without faults; less than the digest interval.
const PROPAGATION_MS: u64 = 1_000;

/// How long a stopping node waits for its clients to disconnect, in ms.
pub(super) const DRAIN_MS: u64 = 3_500;

/// How long a client may take to notice that its server's machine has vanished, in ms.
const DETECTION_MS_MAX: u64 = 6_000;

/// Time after a fault within which nodes compare digests and repair differences.
const REPAIR_MS: u64 = 10_000;

/// A node's `instances` file may lack the changes made in this many milliseconds before a crash.
const UNSAVED_MS: u64 = 1_500;

impl World {
    pub fn run(&mut self) -> Result<(), String> {
        self.log(|world| format!("{:?}", world.faults));
        self.summary.nodes = self.hosts.len() as u64;
        for host in 0..self.hosts.len() {
            let at_ms = self.random.below(2_000);
            self.clock.push(at_ms, Event::Start { host });
        }
        for client in 0..self.clients.len() {
            let at_ms = self.random.below(3_000);
            self.clock.push(at_ms, Event::Connect(client));
            self.clock.push(at_ms, Event::ClientStep(client));
        }
        for http_client in 0..self.http_clients.len() {
            let at_ms = self.random.below(5_000);
            self.clock.push(at_ms, Event::HttpCall(http_client));
        }
        let first_ms = self.random.in_range(FIRST_FAULT_MS, 2 * FIRST_FAULT_MS);
        self.clock.push(first_ms, Event::Fault);
        self.run_until(self.faults.chaos_ms)?;
        self.end_faults();
        let healed_ms = self.clock.now_ms;
        self.run_until(healed_ms + SETTLE_MS)?;
        while let Err(text) = self.verify_convergence() {
            if self.clock.now_ms >= healed_ms + SETTLE_MS_MAX {
                return Err(text);
            }
            self.run_until(self.clock.now_ms + RECHECK_MS)?;
        }
        let (client, service) = (0, self.random.pick(&self.services));
        self.log(|_| "a last change".to_owned());
        self.add_instance(client, &service);
        self.clock.push(self.clock.now_ms, Event::ClientStep(client));
        self.run_until(self.clock.now_ms + PROPAGATION_MS + 6 * self.faults.link_ms_max)?;
        self.verify_lists().map_err(|text| format!("after a last change: {text}"))
    }

    /// How long the other nodes may need to learn of a registration.
    pub(super) fn propagation_ms(&self) -> u64 {
        let is_disrupted = self.clock.now_ms < self.disrupted_until_ms;
        match self.faults.losses_per_10k > 0 || is_disrupted {
            true => REPAIR_MS,
            false => self.replication_lag_ms(),
        }
    }

    /// How long the other nodes may need to learn of a registration when there are no faults.
    pub(super) fn replication_lag_ms(&self) -> u64 {
        200 + 4 * self.faults.link_ms_max
    }

    pub(super) fn inject_next_fault(&mut self) {
        if self.healed {
            return;
        }
        let now_ms = self.clock.now_ms;
        let next_ms = now_ms + self.faults.next_fault_delay_ms(&mut self.random);
        self.clock.push(next_ms, Event::Fault);
        let host = self.random.below(self.hosts.len() as u64) as usize;
        let fault = self.faults.next_fault(&mut self.random);
        self.inject_fault(host, fault);
    }

    pub(super) fn inject_fault(&mut self, host: usize, fault: Fault) {
        let now_ms = self.clock.now_ms;
        self.log(|_| format!("node {host}: {fault:?}"));
        let mut duration_ms = 0;
        match fault {
            Fault::Kill { down_ms } => {
                duration_ms = down_ms;
                self.kill_node(host);
                self.clock.push(now_ms + down_ms, Event::Start { host });
            }
            Fault::KillAll => {
                for host in 0..self.hosts.len() {
                    self.kill_node(host);
                    let down_ms = self.random.below(1_000);
                    self.clock.push(now_ms + down_ms, Event::Start { host });
                }
            }
            Fault::Redirect => self.redirect_clients(host),
            Fault::Stop => self.stop_node(host),
            // Do not alter an ongoing stall, or new events could overtake the deferred ones.
            Fault::Stall { .. } if now_ms < self.hosts[host].stalled_until_ms => {}
            Fault::Stall { ms } => {
                duration_ms = ms;
                self.summary.stalls += 1;
                self.hosts[host].pause(now_ms, ms);
            }
            Fault::Partition { sends, receives, ms } => {
                duration_ms = ms;
                self.summary.partitions += 1;
                for other in (0..self.hosts.len()).filter(|other| *other != host) {
                    if sends {
                        self.control_links[host][other].cut_until_ms = now_ms + ms;
                    }
                    if receives {
                        self.control_links[other][host].cut_until_ms = now_ms + ms;
                    }
                }
            }
            Fault::CutLinks { slot, ms } => {
                duration_ms = ms;
                let cut = (SlotRange { first: slot, end: slot + 1 }, now_ms + ms);
                self.control_links[host].iter_mut().for_each(|link| link.cut_slots = Some(cut));
            }
            Fault::ClockJump { ms } => {
                self.summary.clock_jumps += 1;
                self.hosts[host].ahead_ms += ms;
                if let Some(node) = self.node(host) {
                    node.ahead_ms += ms;
                }
            }
        }
        let until_ms = now_ms + duration_ms + REPAIR_MS;
        self.disrupted_until_ms = self.disrupted_until_ms.max(until_ms);
    }

    fn kill_node(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = self.hosts[host].crash(&mut self.random) else { return };
        self.summary.crashes += 1;
        self.hosts[host].stalled_until_ms = now_ms;
        let (run, at) = (node.run, NodeRun { host, incarnation: node.run.incarnation });
        // The crash loses unreplicated registrations, so their clients must register again.
        // Otherwise their heartbeats would keep older registrations alive.
        let lost =
            self.http_clients.iter_mut().filter(|http_client| now_ms < http_client.replicated_ms);
        lost.for_each(|http_client| http_client.is_registered = false);
        let is_last = self.hosts.iter().all(|host| host.node.is_none());
        if is_last {
            self.oracle.mark_cluster_crashed(now_ms, UNSAVED_MS);
        }
        for client in 0..self.clients.len() {
            let entry = &self.clients[client];
            if entry.node_run != Some(at) || entry.online.is_none() {
                continue;
            }
            entry
                .desired
                .values()
                .for_each(|instance| self.oracle.mark_client_lost(&instance.id(), now_ms));
            let after_ms = self.random.pick(&[0, 50, DETECTION_MS_MAX]);
            let after_ms = self.random.in_range(0, after_ms);
            let (session, wire) = (entry.session, ServerMessage::Lost);
            self.clock.push(now_ms + after_ms, Event::Deliver { client, session, wire });
        }
        for other in 0..self.hosts.len() {
            let ended = self.control_links[host][other].disconnect(now_ms);
            let incarnation = self.node(other).map(|node| node.run.incarnation);
            if let Some(((connection, at_ms), incarnation)) = ended.zip(incarnation) {
                let at = NodeRun { host: other, incarnation };
                self.clock.push(at_ms, Event::PeerDisconnected { at, run, connection });
            }
        }
        let calls: Vec<u64> = self
            .calls
            .iter()
            .filter(|(_, entry)| entry.to == host)
            .map(|(call, _)| *call)
            .collect();
        calls.into_iter().for_each(|call| self.fail_call(call, now_ms + 1));
        self.calls.retain(|_, entry| entry.from != at);
    }

    fn stop_node(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = self.node(host).filter(|node| node.is_serving()) else { return };
        node.phase = NodePhase::Stopping;
        node.peers.begin_shutdown();
        for core in (0..node.map.cores).map(Core) {
            node.enqueue(core, Input::Stopping, now_ms);
        }
        let at = NodeRun { host, incarnation: node.run.incarnation };
        self.summary.stops += 1;
        self.clock.push(now_ms + DRAIN_MS, Event::End { at });
        self.run_peer_actions(host);
    }

    pub(super) fn exit_and_restart(&mut self, host: usize) {
        self.kill_node(host);
        let down_ms = self.random.below(2_000);
        self.clock.push(self.clock.now_ms + down_ms, Event::Start { host });
    }

    /// Ends all faults. On each node, adds a client that watches all services.
    fn end_faults(&mut self) {
        self.log(|_| "heals".to_owned());
        let now_ms = self.clock.now_ms;
        self.healed = true;
        self.faults.stop_message_loss();
        for link in self.control_links.iter_mut().flatten() {
            link.cut_until_ms = link.cut_until_ms.min(now_ms);
            link.cut_slots = None;
        }
        for host in 0..self.hosts.len() {
            self.clock.push(now_ms + PEER_TIMEOUT_MS, Event::Start { host });
            self.clients.push(Client::new_watcher(host, self.services.iter().cloned().collect()));
            self.clock.push(now_ms, Event::Connect(self.clients.len() - 1));
            self.clock.push(now_ms, Event::ClientStep(self.clients.len() - 1));
        }
    }

    fn published_instances(&self, service: &ServiceKey) -> BTreeSet<String> {
        let clients = self.clients.iter().filter_map(|client| client.desired.get(service));
        let http_clients = self
            .http_clients
            .iter()
            .filter(|http| http.wants_registration && http.service == *service);
        let instances = clients.chain(http_clients.map(|http_client| &http_client.instance));
        instances.map(|instance| instance.id()).collect()
    }

    pub(super) fn verify_convergence(&self) -> Result<(), String> {
        for (number, host) in self.hosts.iter().enumerate() {
            let node = host.node.as_ref().filter(|node| node.is_serving());
            let Some(node) = node else { return Err(format!("node {number} does not serve")) };
            for (other, differ) in node.peers.mismatch_counts() {
                if differ != Some(0) {
                    return Err(format!("{differ:?} slots of node {number} differ on {other}"));
                }
            }
        }
        self.verify_lists()
    }

    fn verify_lists(&self) -> Result<(), String> {
        for (number, client) in self.clients.iter().enumerate() {
            let Some(online) = &client.online else {
                return Err(format!("client {number} has no connection"));
            };
            for service in &client.subscriptions {
                let published = self.published_instances(service);
                let seen = online.lists.get(service).map(|seen| &seen.list.hosts);
                if seen != Some(&published) {
                    return Err(format!(
                        "client {number} on node {:?} was last told {seen:?} of {service:?}, but \
                         there is {published:?}",
                        client.node_run.map(|at| at.host)
                    ));
                }
                let notified = client.notified.get(service);
                if notified != Some(&published) {
                    return Err(format!(
                        "listeners of client {number} were last told {notified:?} of {service:?}, but \
                         there is {published:?}: later lists have lower revisions"
                    ));
                }
            }
        }
        Ok(())
    }
}
