//! The event loop of a cluster simulation: runs the nodes' cores and applies their effects.

use crate::distro::Reply;
use crate::distro::peers::{PeerAction, SyncStatus};
use crate::key::{ConnKey, Core, ServiceKey};
use crate::message::call::Call;
use crate::message::effect::Effect;
use crate::message::lock::LockCall;
use crate::message::result::{CallError, CallResult};
use crate::settings::PlantedBug;
use crate::sim::client::ServerMessage;
use crate::sim::clock::Clock;
use crate::sim::cluster::RunCoverage;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::core_links::Connection;
use crate::sim::cluster::events::{AwaitedResponse, Event, NodeRun, PeerRequest};
use crate::sim::cluster::faults::FaultPlan;
use crate::sim::cluster::host::SimMachine;
use crate::sim::cluster::http_clients::HttpClient;
use crate::sim::cluster::links::ControlLink;
use crate::sim::cluster::node::{InstancesFileTask, Node, NodePhase, RequestSender};
use crate::sim::cluster::truth::Oracle;
use crate::sim::random::Random;
use crate::sim::reading::DecodedMessage;
use crate::sim::server::Input;
use crate::sim::workload;
use std::collections::BTreeMap;

/// The intervals of a node's peer maintenance and of saving its instances file.
const TICK_MS: u64 = 100;
const SAVE_MS: u64 = 1_000;

/// The delay between one node applying a new cluster version and the next node doing so.
const VERSION_LAG_MS: u64 = 300;

const BUSY_RETRY_MS: u64 = 2;

#[derive(Debug, Clone, Copy)]
pub struct PendingCall {
    pub from: NodeRun,
    pub to: usize,
    pub awaited_response: AwaitedResponse,
}

pub struct World {
    pub random: Random,
    pub faults: FaultPlan,
    pub clock: Clock<Event>,
    pub hosts: Vec<SimMachine>,
    /// The control connections, indexed by sender and then by receiver.
    pub control_links: Vec<Vec<ControlLink>>,
    pub connections: u64,
    pub calls: BTreeMap<u64, PendingCall>,
    pub last_call: u64,
    /// Requested core-to-core links that are not yet admitted, keyed by connection number.
    pub requested_links: BTreeMap<u64, Connection>,
    pub clients: Vec<Client>,
    pub http_clients: Vec<HttpClient>,
    pub services: Vec<ServiceKey>,
    pub oracle: Oracle,
    pub trace: Vec<String>,
    pub summary: RunCoverage,
    pub(super) bug: Option<PlantedBug>,
    pub(super) healed: bool,
    pub(super) sessions: u64,
    pub(super) ports: u16,
    /// Until this time, a fault may keep nodes from replicating all changes.
    pub(super) disrupted_until_ms: u64,
    incarnations: u64,
    verbose: bool,
}

impl World {
    pub fn new(
        mut random: Random,
        faults: FaultPlan,
        bug: Option<PlantedBug>,
        verbose: bool,
    ) -> Self {
        let services = workload::services(faults.services);
        let hosts = (0..).zip(&faults.cores);
        let ahead_ms: &[u64] = if faults.clocks_agree { &[0] } else { &[0, 0, 5_000, 3_600_000] };
        let hosts: Vec<SimMachine> = hosts
            .map(|(number, cores)| SimMachine::new(number, *cores, random.pick(ahead_ms)))
            .collect();
        let http_numbers = 0..faults.http_clients;
        Self {
            control_links: vec![vec![ControlLink::default(); hosts.len()]; hosts.len()],
            hosts,
            clients: (0..faults.clients).map(|_| Client::default()).collect(),
            http_clients: http_numbers
                .map(|number| HttpClient::new(random.pick(&services), number))
                .collect(),
            random,
            faults,
            clock: Clock::default(),
            connections: 0,
            calls: BTreeMap::new(),
            last_call: 0,
            requested_links: BTreeMap::new(),
            services,
            oracle: Oracle::default(),
            trace: Vec::new(),
            summary: RunCoverage::default(),
            bug,
            healed: false,
            sessions: 0,
            ports: 0,
            disrupted_until_ms: 0,
            incarnations: 0,
            verbose,
        }
    }

    pub(super) fn log(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.verbose {
            let line = format!("{:>7} {}", self.clock.now_ms, line(self));
            self.trace.push(line);
        }
    }

    pub(super) fn run_until(&mut self, until_ms: u64) -> Result<(), String> {
        while let Some(event) = self.clock.next_event(until_ms) {
            self.dispatch(event)?;
        }
        Ok(())
    }

    pub(super) fn node(&mut self, host: usize) -> Option<&mut Node> {
        self.hosts[host].node.as_mut()
    }

    fn dispatch(&mut self, event: Event) -> Result<(), String> {
        let Some(at) = event.target() else { return self.handle_event(event) };
        let host = &self.hosts[at.host];
        if host.node.as_ref().is_none_or(|node| node.run.incarnation != at.incarnation) {
            self.drop_event_for_dead_node(event);
            return Ok(());
        }
        if self.clock.now_ms < host.stalled_until_ms {
            self.clock.push(host.stalled_until_ms, event);
            return Ok(());
        }
        self.queue_if_backlogged(at, event).map_or(Ok(()), |event| self.handle_event(event))
    }

    fn handle_event(&mut self, event: Event) -> Result<(), String> {
        let now_ms = self.clock.now_ms;
        match event {
            Event::Queued(event) => return self.handle_event(*event),
            Event::Pause { host } => self.pause_again(host),
            Event::Timeout { client, session, stream } => self.on_timeout(client, session, stream),
            Event::Turn { at, core } => return self.run_core(at, core),
            Event::Input { at, core, input } => {
                if let Some(node) = self.node(at.host) {
                    node.enqueue(core, input, now_ms);
                }
                self.schedule_wakeups(at.host);
            }
            Event::Tick { at } => self.tick_node(at),
            Event::Save { at } => {
                self.clock.push(now_ms + SAVE_MS, Event::Save { at });
                let node = self.node(at.host).filter(|node| node.file_task.is_none());
                if let Some(node) = node.filter(|node_state| {
                    matches!(node_state.phase, NodePhase::Serving | NodePhase::Stopping)
                }) {
                    node.save_instances(now_ms);
                }
                self.schedule_wakeups(at.host);
            }
            Event::Retry { at, requester } => {
                self.send_request(at.host, requester);
                self.schedule_wakeups(at.host);
            }
            Event::End { at } => self.exit_and_restart(at.host),
            Event::Call { at, client: client_index, number, call } => {
                if let Some(node) = self.node(at.host) {
                    node.send_call(RequestSender::HttpClient(client_index, number), call, now_ms);
                }
                self.schedule_wakeups(at.host);
            }
            Event::MessageArrival { at, from, call, request } => {
                self.on_peer_request(at, &from, call, request)
            }
            Event::Packet { at, connection, packet } => self.receive_packet(at, connection, packet),
            Event::PeerDisconnected { at, run, connection } => {
                if let Some(node) = self.node(at.host) {
                    node.peers.on_disconnect(run, connection);
                }
                self.run_peer_actions(at.host);
            }
            Event::Response { at, call, response } => self.on_response(at, call, Some(response)),
            Event::CallFailed { at, call } => self.on_response(at, call, None),
            Event::Start { host } => self.start_node(host),
            Event::Fault => self.inject_next_fault(),
            Event::ClientStep(client) => self.perform_next_action(client),
            Event::Connect(client) => self.connect_client(client),
            Event::Switch(client) => self.switch_connection(client),
            Event::Redo(client) => self.reregister_instances(client),
            Event::HttpCall(client_index) => self.send_http_call(client_index),
            Event::Deliver { client, session, wire } => {
                return self.deliver_to_client(client, session, &wire);
            }
        }
        Ok(())
    }

    fn drop_event_for_dead_node(&mut self, event: Event) {
        match event {
            Event::MessageArrival { call, .. } => self.fail_call(call, self.clock.now_ms + 1),
            Event::Packet { connection, packet, .. } => self.reset_link(connection, &packet),
            Event::Queued(event) => self.drop_event_for_dead_node(*event),
            _ => {}
        }
    }

    pub(super) fn schedule_wakeups(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = &mut self.hosts[host].node else { return };
        let at = NodeRun { host, incarnation: node.run.incarnation };
        for (core, at_ms) in std::mem::take(&mut node.wakeups) {
            let server = &mut node.servers[usize::from(core.0)];
            let at_ms = at_ms.max(now_ms);
            if server.next_run_ms.is_none_or(|planned| at_ms < planned) {
                server.next_run_ms = Some(at_ms);
                self.clock.push(at_ms, Event::Turn { at, core });
            }
        }
    }

    fn run_core(&mut self, at: NodeRun, core: Core) -> Result<(), String> {
        let now_ms = self.clock.now_ms;
        let backlog_ms = self.hosts[at.host].load.backlog_ms(now_ms);
        let is_measured = self.bug != Some(PlantedBug::OwnLagIsIgnored);
        let Some(node) = &mut self.hosts[at.host].node else { return Ok(()) };
        node.backlog_ms = if is_measured { backlog_ms } else { 0 };

        let server = &mut node.servers[usize::from(core.0)];
        // Skip this event if an earlier wake-up has superseded it.
        if server.next_run_ms.is_none_or(|planned| planned > now_ms) {
            return Ok(());
        }
        server.next_run_ms = None;
        for effect in node.run_core_iteration(core, now_ms, &mut self.random)? {
            self.apply_effect(at, core, effect)?;
        }
        self.schedule_wakeups(at.host);
        Ok(())
    }

    fn apply_effect(&mut self, at: NodeRun, core: Core, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::Reply { conn, stream, body, .. } => {
                let decoded = DecodedMessage::new(&body);
                self.verify_instance_list(at, conn, &decoded)?;
                self.send_to_client(at, conn, ServerMessage::Reply(stream, decoded));
            }
            Effect::Push { conn, body } => {
                let decoded = DecodedMessage::new(&body);
                self.verify_instance_list(at, conn, &decoded)?;
                self.send_to_client(at, conn, ServerMessage::Push(decoded));
            }
            Effect::Close { conn, reason } => {
                self.log(|_| format!("node {} closes {conn:?}: {reason:?}", at.host));
                self.send_to_client(at, conn, ServerMessage::Lost);
                let input = Input::Disconnected { conn };
                self.clock.push(self.clock.now_ms + 1, Event::Input { at, core, input });
            }
            Effect::ApiReply { ticket, result } => self.on_call_result(at, ticket, result),
            // Holders never exit, and the lock service itself is not simulated.
            Effect::Lock { call, .. } => {
                if matches!(*call, LockCall::Disconnected { release: true, .. }) {
                    return Err(format!("node {} frees the lock of a live client", at.host));
                }
            }
            other => return Err(format!("node {}: {other:?}, which nobody wants", at.host)),
        }
        Ok(())
    }

    fn verify_instance_list(
        &mut self,
        at: NodeRun,
        conn: ConnKey,
        decoded: &DecodedMessage,
    ) -> Result<(), String> {
        let Some(list) = decoded.instance_list() else { return Ok(()) };
        let service = self.services.iter().find(|name| name.grouped() == list.grouped);
        let Some(service) = service else { return Ok(()) };
        self.summary.lists += 1;
        // An unready node's lists may be incomplete, because it is sending its subscribers away.
        let is_ready = self.hosts[at.host]
            .node
            .as_ref()
            .is_some_and(|node| node.assessment.replacements.is_empty());
        let (now_ms, allows_reconnect_time) =
            (self.clock.now_ms, self.faults.allows_reconnect_time && is_ready);
        let run_conn = (at.incarnation, conn);
        self.oracle.verify_list((at.host, run_conn), service, &list, now_ms, allows_reconnect_time)
    }

    fn send_to_client(&mut self, at: NodeRun, conn: ConnKey, wire: ServerMessage) {
        let delay_ms = self.random.in_range(0, self.faults.link_ms_max);
        let Some(node) = &self.hosts[at.host].node else { return };
        let client = node.servers[usize::from(conn.home.0.0)].client_of(conn);
        let Some(client) = client else { return };
        let state = &mut self.clients[client];
        let is_same_run = state.node_run == Some(at);
        let Some(online) =
            state.online.as_mut().filter(|online| is_same_run && online.conn == conn)
        else {
            return;
        };
        online.to_client_ms = online.to_client_ms.max(self.clock.now_ms + delay_ms);
        let event = Event::Deliver { client, session: state.session, wire };
        self.clock.push(online.to_client_ms, event);
    }

    pub(super) fn send_request(&mut self, host: usize, requester: RequestSender) {
        let now_ms = self.clock.now_ms;
        let (RequestSender::Job { core, request, .. }
        | RequestSender::FileTask { core, request }
        | RequestSender::Link { core, request, .. }) = &requester
        else {
            return;
        };
        let call = Call::Distro { core: *core, request: Box::new(request.clone()) };
        if let Some(node) = self.node(host) {
            node.send_call(requester, call, now_ms);
        }
    }

    fn on_call_result(&mut self, at: NodeRun, ticket: u32, result: CallResult) {
        let now_ms = self.clock.now_ms;
        let Some(node) = &mut self.hosts[at.host].node else { return };
        let tick_ms = node.tick_ms(now_ms);
        match (node.requesters.remove(&ticket), result) {
            (Some(RequestSender::HttpClient(client, number)), CallResult::Heartbeat { .. })
                if node.assessment.quorum_may_miss_heartbeats() =>
            {
                self.on_http_result(
                    client,
                    number,
                    &CallResult::Rejected(CallError::busy("no quorum")),
                );
            }
            (Some(RequestSender::HttpClient(client, number)), result) => {
                self.on_http_result(client, number, &result)
            }
            (Some(RequestSender::Job { job, core, .. }), CallResult::Distro(reply)) => {
                node.peers.on_reply(tick_ms, job, core, *reply);
                self.run_peer_actions(at.host);
            }
            (Some(RequestSender::FileTask { core, .. }), CallResult::Distro(reply)) => {
                if let Some(task) = node.on_file_task_reply(core, *reply, now_ms) {
                    self.on_file_task_done(at.host, task);
                }
            }
            (Some(RequestSender::Link { connection, .. }), CallResult::Distro(reply)) => {
                if let Reply::Link(reply) = *reply {
                    self.on_link_reply(at, connection, reply);
                }
            }
            (Some(RequestSender::Redirect), _) => {}
            (Some(requester), _) => {
                self.clock.push(now_ms + BUSY_RETRY_MS, Event::Retry { at, requester })
            }
            (None, _) => {}
        }
    }

    pub(super) fn run_peer_actions(&mut self, host: usize) {
        while let Some(action) = self.node(host).and_then(|node| node.peers.next_action()) {
            match action {
                PeerAction::Request { job, core, request } => {
                    self.send_request(host, RequestSender::Job { job, core, request });
                }
                PeerAction::Hello { feed, to } => {
                    self.send_to_peer(
                        host,
                        &to,
                        PeerRequest::Hello,
                        AwaitedResponse::Hello { feed },
                    );
                }
                PeerAction::Send { feed, to, message } => {
                    self.send_to_peer(
                        host,
                        &to,
                        PeerRequest::Changes(message),
                        AwaitedResponse::Changes { feed },
                    );
                }
                PeerAction::Call { to, core, call } => {
                    let awaited_response = AwaitedResponse::Call { core, call: call.call };
                    self.send_to_peer(
                        host,
                        &to,
                        PeerRequest::Call(call.encode()),
                        awaited_response,
                    );
                }
                PeerAction::Connect { link, to, run, slots, .. } => {
                    self.connect_link(host, link, (&to, run), slots);
                }
                PeerAction::Admit { connection, core } => {
                    self.accept_or_reject_link(connection, core.is_some())
                }
                PeerAction::Overflowed { to } => {
                    self.log(|_| format!("node {host} overflows to {to}"))
                }
                PeerAction::Respond { number, response } => self.respond(host, number, response),
                PeerAction::Deferred { node, services } => {
                    self.summary.deferred_services += u64::from(services);
                    self.log(|_| format!("node {host} spares {services} services of {node}"));
                }
                PeerAction::Returning { node, outstanding } => {
                    self.log(|_| format!("node {host} waits for {outstanding} clients of {node}"));
                }
                PeerAction::Dropped { node, services } => {
                    let text = format!("node {host} drops {node}; {services} services lose much");
                    self.log(|_| text);
                }
            }
        }
        self.schedule_wakeups(host);
    }

    fn start_node(&mut self, host: usize) {
        if self.hosts[host].node.is_some() {
            return;
        }
        self.incarnations += 1;
        let (incarnation, now_ms, bug) = (self.incarnations, self.clock.now_ms, self.bug);
        let state = &mut self.hosts[host];
        let file = state.file.clone();
        let node = state.start(incarnation, now_ms, bug);
        let loads = node.load_last_run(file, now_ms);
        self.log(|_| format!("node {host} starts, life {incarnation}"));
        let at = NodeRun { host, incarnation };
        self.clock.push(now_ms + SAVE_MS, Event::Save { at });
        if !loads {
            self.start_initial_peer_sync(host);
        }
        self.schedule_wakeups(host);
    }

    /// Called once the instances saved by the node's previous run have been loaded.
    fn start_initial_peer_sync(&mut self, host: usize) {
        let others = (0..self.hosts.len()).filter(|other| *other != host);
        let others: Vec<String> = others.map(SimMachine::nth_address).collect();
        let now_ms = self.clock.now_ms;
        let Some(node) = self.node(host) else { return };
        let since_ms = node.tick_ms(now_ms);
        node.phase = NodePhase::Syncing { since_ms };
        node.peers.start(node.run.node);
        node.peers.set_addresses(since_ms, &others);
        let at = NodeRun { host, incarnation: node.run.incarnation };
        self.clock.push(now_ms + TICK_MS, Event::Tick { at });
        self.apply_cluster_version(host);
        self.run_peer_actions(host);
    }

    /// Enables core-to-core links once the node applies the new cluster version. Each node applies
    /// it later than the previous node.
    fn apply_cluster_version(&mut self, host: usize) {
        let applied_ms = self.faults.links_from_ms.saturating_add(host as u64 * VERSION_LAG_MS);
        let Some(node) = self.hosts[host].node.as_mut() else { return };
        if self.clock.now_ms >= applied_ms && !std::mem::replace(&mut node.uses_core_links, true) {
            node.peers.enable_core_links();
            node.peers.enable_link_calls();
            self.summary.switches += u64::from(node.is_serving());
        }
    }

    fn tick_node(&mut self, at: NodeRun) {
        self.apply_cluster_version(at.host);
        self.assess_cluster(at.host);
        let now_ms = self.clock.now_ms;
        self.clock.push(now_ms + TICK_MS, Event::Tick { at });
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        node.peers.tick(tick_ms);
        if let NodePhase::Syncing { since_ms } = node.phase
            && let Some(instances) = node.peers.initial_sync_status(tick_ms - since_ms)
        {
            if instances == SyncStatus::Complete && node.last_run.is_some() {
                node.phase = NodePhase::Clearing;
                node.purge_last_run(now_ms);
            } else {
                self.start_serving(at.host, instances);
            }
        } else if node.is_serving() && node.file_task.is_none() {
            node.expire_last_run(now_ms);
        }
        self.run_peer_actions(at.host);
    }

    fn start_serving(&mut self, host: usize, instances: SyncStatus) {
        let now_ms = self.clock.now_ms;
        self.log(|_| format!("node {host} serves"));
        let Some(node) = self.node(host) else { return };
        node.phase = NodePhase::Serving;
        node.peers.finish_startup(instances);
        node.serving_since_ms = now_ms;
        for core in (0..node.map.cores).map(Core) {
            node.enqueue(core, Input::Started, now_ms);
        }
    }

    fn on_file_task_done(&mut self, host: usize, task: InstancesFileTask) {
        let phase = self.node(host).map(|node| node.phase);
        match phase {
            Some(NodePhase::Loading) => self.start_initial_peer_sync(host),
            Some(NodePhase::Clearing) => self.start_serving(host, SyncStatus::Complete),
            _ if task.writes => self.hosts[host].file = task.pages,
            _ => {}
        }
    }
}
