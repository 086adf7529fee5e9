//! The run itself: the event loop, the nodes' turns, and their effects.

use crate::distro::peers::{Act, Instances};
use crate::distro::{Part, Reply};
use crate::key::{ConnKey, Core, ServiceKey};
use crate::message::answer::{Answer, Refused};
use crate::message::call::Call;
use crate::message::effect::Effect;
use crate::settings::PlantedBug;
use crate::sim::client::Wire;
use crate::sim::clock::Clock;
use crate::sim::cluster::Summary;
use crate::sim::cluster::beats::Beater;
use crate::sim::cluster::clients::Client;
use crate::sim::cluster::core_links::Connection;
use crate::sim::cluster::events::{Event, Letter, Life, Wanted};
use crate::sim::cluster::faults::Faults;
use crate::sim::cluster::host::Host;
use crate::sim::cluster::links::Link;
use crate::sim::cluster::node::{Asked, Chore, Node, Phase};
use crate::sim::cluster::truth::Truth;
use crate::sim::random::Random;
use crate::sim::reading::Read;
use crate::sim::server::Input;
use crate::sim::workload;
use std::collections::BTreeMap;

/// Intervals of a node's peer maintenance, and of writing its file, ms.
const TICK_MS: u64 = 100;
const SAVE_MS: u64 = 1_000;

/// How much later than the previous node a node applies a new cluster version, ms.
const VERSION_LAG_MS: u64 = 300;

/// Delay before a request to a busy core is retried, ms.
const BUSY_MS: u64 = 2;

/// A call of one node to another that waits for its response.
#[derive(Debug, Clone, Copy)]
pub struct Pending {
    pub from: Life,
    pub to: usize,
    pub wanted: Wanted,
}

/// A simulated cluster with its clients.
pub struct World {
    pub random: Random,
    pub faults: Faults,
    pub clock: Clock<Event>,
    pub hosts: Vec<Host>,
    /// By sender, then by receiver.
    pub links: Vec<Vec<Link>>,
    pub connections: u64,
    pub calls: BTreeMap<u64, Pending>,
    pub last_call: u64,
    /// Core links that wait for their admission, by connection.
    pub requested_links: BTreeMap<u64, Connection>,
    pub clients: Vec<Client>,
    pub beaters: Vec<Beater>,
    pub services: Vec<ServiceKey>,
    pub truth: Truth,
    pub trace: Vec<String>,
    pub summary: Summary,
    pub(super) bug: Option<PlantedBug>,
    pub(super) healed: bool,
    pub(super) sessions: u64,
    pub(super) ports: u16,
    /// Until then a fault may keep nodes from replicating all changes.
    pub(super) troubled_until_ms: u64,
    lives: u64,
    verbose: bool,
}

impl World {
    pub fn new(mut random: Random, faults: Faults, bug: Option<PlantedBug>, verbose: bool) -> Self {
        let services = workload::services(faults.services);
        let hosts = (0..).zip(&faults.cores);
        let ahead_ms: &[u64] = if faults.clocks_agree { &[0] } else { &[0, 0, 5_000, 3_600_000] };
        let hosts: Vec<Host> =
            hosts.map(|(of, cores)| Host::new(of, *cores, random.pick(ahead_ms))).collect();
        let beaters = 0..faults.beaters;
        Self {
            links: vec![vec![Link::default(); hosts.len()]; hosts.len()],
            hosts,
            clients: (0..faults.clients).map(|_| Client::default()).collect(),
            beaters: beaters.map(|of| Beater::new(random.pick(&services), of)).collect(),
            random,
            faults,
            clock: Clock::default(),
            connections: 0,
            calls: BTreeMap::new(),
            last_call: 0,
            requested_links: BTreeMap::new(),
            services,
            truth: Truth::default(),
            trace: Vec::new(),
            summary: Summary::default(),
            bug,
            healed: false,
            sessions: 0,
            ports: 0,
            troubled_until_ms: 0,
            lives: 0,
            verbose,
        }
    }

    /// Adds a line to the trace of a replay.
    pub(super) fn note(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.verbose {
            let line = format!("{:>7} {}", self.clock.now_ms, line(self));
            self.trace.push(line);
        }
    }

    pub(super) fn run_until(&mut self, until_ms: u64) -> Result<(), String> {
        while let Some(event) = self.clock.next(until_ms) {
            self.happen(event)?;
        }
        Ok(())
    }

    pub(super) fn node(&mut self, host: usize) -> Option<&mut Node> {
        self.hosts[host].node.as_mut()
    }

    fn happen(&mut self, event: Event) -> Result<(), String> {
        let now_ms = self.clock.now_ms;
        if let Some(at) = event.at() {
            let host = &self.hosts[at.host];
            if host.node.as_ref().is_none_or(|node| node.run.incarnation != at.incarnation) {
                self.reject(event);
                return Ok(());
            }
            if now_ms < host.stalled_until_ms {
                self.clock.at(host.stalled_until_ms, event);
                return Ok(());
            }
        }
        match event {
            Event::Turn { at, core } => return self.turn(at, core),
            Event::Input { at, core, input } => {
                if let Some(node) = self.node(at.host) {
                    node.put(core, input, now_ms);
                }
                self.plan(at.host);
            }
            Event::Tick { at } => self.tick(at),
            Event::Save { at } => {
                self.clock.at(now_ms + SAVE_MS, Event::Save { at });
                let node = self.node(at.host).filter(|node| node.chore.is_none());
                if let Some(node) =
                    node.filter(|of| matches!(of.phase, Phase::Serves | Phase::Stops))
                {
                    node.save(now_ms);
                }
                self.plan(at.host);
            }
            Event::Ask { at, asked } => {
                self.ask(at.host, asked);
                self.plan(at.host);
            }
            Event::End { at } => self.stopped(at.host),
            Event::Call { at, beater, number, call } => {
                if let Some(node) = self.node(at.host) {
                    node.ask(Asked::Beater(beater, number), call, now_ms);
                }
                self.plan(at.host);
            }
            Event::Arrive { at, from, call, letter } => self.arrive(at, &from, call, letter),
            Event::Packet { at, connection, packet } => self.receive_packet(at, connection, packet),
            Event::Left { at, run, connection } => {
                if let Some(node) = self.node(at.host) {
                    node.peers.left(run, connection);
                }
                self.carry_on(at.host);
            }
            Event::Answered { at, call, answer } => self.answered(at, call, Some(answer)),
            Event::GivenUp { at, call } => self.answered(at, call, None),
            Event::Start { host } => self.start(host),
            Event::Fault => self.fault(),
            Event::Act(client) => self.act(client),
            Event::Connect(client) => self.connect(client),
            Event::Switch(client) => self.switch(client),
            Event::Redo(client) => self.redo(client),
            Event::Beat(beater) => self.beat(beater),
            Event::Deliver { client, session, wire } => {
                return self.deliver(client, session, &wire);
            }
        }
        Ok(())
    }

    /// Handles an event for a run that has ended.
    fn reject(&mut self, event: Event) {
        match event {
            Event::Arrive { call, .. } => self.give_up(call, self.clock.now_ms + 1),
            Event::Packet { connection, packet, .. } => self.reset_link(connection, &packet),
            _ => {}
        }
    }

    /// Schedules the turns that are due on a host.
    pub(super) fn plan(&mut self, host: usize) {
        let now_ms = self.clock.now_ms;
        let Some(node) = &mut self.hosts[host].node else { return };
        let at = Life { host, incarnation: node.run.incarnation };
        for (core, at_ms) in std::mem::take(&mut node.wakes) {
            let server = &mut node.servers[usize::from(core.0)];
            let at_ms = at_ms.max(now_ms);
            if server.turn_ms.is_none_or(|planned| at_ms < planned) {
                server.turn_ms = Some(at_ms);
                self.clock.at(at_ms, Event::Turn { at, core });
            }
        }
    }

    fn turn(&mut self, at: Life, core: Core) -> Result<(), String> {
        let now_ms = self.clock.now_ms;
        let Some(node) = &mut self.hosts[at.host].node else { return Ok(()) };
        let server = &mut node.servers[usize::from(core.0)];
        // Another turn may have come before this one.
        if server.turn_ms.is_none_or(|planned| planned > now_ms) {
            return Ok(());
        }
        server.turn_ms = None;
        for effect in node.turn(core, now_ms, &mut self.random)? {
            self.carry_out(at, core, effect)?;
        }
        self.plan(at.host);
        Ok(())
    }

    fn carry_out(&mut self, at: Life, core: Core, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::Reply { conn, stream, body, .. } => {
                let read = Read::of(&body);
                self.judge_list(at, conn, &read)?;
                self.send_to_client(at, conn, Wire::Reply(stream, read));
            }
            Effect::Push { conn, body } => {
                let read = Read::of(&body);
                self.judge_list(at, conn, &read)?;
                self.send_to_client(at, conn, Wire::Push(read));
            }
            Effect::Close { conn, reason } => {
                self.note(|_| format!("node {} closes {conn:?}: {reason:?}", at.host));
                self.send_to_client(at, conn, Wire::Lost);
                let input = Input::Disconnected { conn };
                self.clock.at(self.clock.now_ms + 1, Event::Input { at, core, input });
            }
            Effect::Answer { ticket, answer } => self.replied(at, ticket, answer),
            other => return Err(format!("node {}: {other:?}, which nobody wants", at.host)),
        }
        Ok(())
    }

    fn judge_list(&mut self, at: Life, conn: ConnKey, read: &Read) -> Result<(), String> {
        let Some(list) = read.list() else { return Ok(()) };
        let service = self.services.iter().find(|name| name.grouped() == list.grouped);
        let Some(service) = service else { return Ok(()) };
        self.summary.lists += 1;
        // The server sheds the subscribers of a node that is not ready.
        let is_ready = self.hosts[at.host]
            .node
            .as_ref()
            .is_some_and(|of| of.assessment.replacements.is_empty());
        let (now_ms, is_calm) = (self.clock.now_ms, self.faults.is_calm && is_ready);
        let line = (at.incarnation, conn);
        self.truth.judge((at.host, line), service, &list, now_ms, is_calm)
    }

    fn send_to_client(&mut self, at: Life, conn: ConnKey, wire: Wire) {
        let delay_ms = self.random.between(0, self.faults.link_ms_max);
        let Some(node) = &self.hosts[at.host].node else { return };
        let client = node.servers[usize::from(conn.home.0.0)].client_of(conn);
        let Some(client) = client else { return };
        let of = &mut self.clients[client];
        let is_it = of.at == Some(at);
        let Some(online) = of.online.as_mut().filter(|online| is_it && online.conn == conn) else {
            return;
        };
        online.to_client_ms = online.to_client_ms.max(self.clock.now_ms + delay_ms);
        let event = Event::Deliver { client, session: of.session, wire };
        self.clock.at(online.to_client_ms, event);
    }

    /// Sends a request to a core of a node, or retries it.
    pub(super) fn ask(&mut self, host: usize, asked: Asked) {
        let now_ms = self.clock.now_ms;
        let (Asked::Job { core, request, .. }
        | Asked::Chore { core, request }
        | Asked::Link { core, request, .. }) = &asked
        else {
            return;
        };
        let call = Call::Distro { core: *core, request: Box::new(request.clone()) };
        if let Some(node) = self.node(host) {
            node.ask(asked, call, now_ms);
        }
    }

    /// Handles the result of a call to the cores.
    fn replied(&mut self, at: Life, ticket: u32, answer: Answer) {
        let now_ms = self.clock.now_ms;
        let Some(node) = &mut self.hosts[at.host].node else { return };
        let tick_ms = node.tick_ms(now_ms);
        match (node.asked.remove(&ticket), answer) {
            (Some(Asked::Beater(beater, number)), Answer::Beaten { .. })
                if node.assessment.hides_heartbeats() =>
            {
                self.beaten(beater, number, &Answer::Refused(Refused::busy("no quorum")));
            }
            (Some(Asked::Beater(beater, number)), answer) => self.beaten(beater, number, &answer),
            (Some(Asked::Job { job, core, .. }), Answer::Distro(reply)) => {
                node.peers.replied(tick_ms, job, core, *reply);
                self.carry_on(at.host);
            }
            (Some(Asked::Chore { core, .. }), Answer::Distro(reply)) => {
                if let Some(chore) = node.chore_replied(core, *reply, now_ms) {
                    self.chore_done(at.host, chore);
                }
            }
            (Some(Asked::Link { connection, .. }), Answer::Distro(reply)) => {
                if let Reply::Link(reply) = *reply {
                    self.link_replied(at, connection, reply);
                }
            }
            (Some(Asked::Redirect), _) => {}
            (Some(asked), _) => self.clock.at(now_ms + BUSY_MS, Event::Ask { at, asked }),
            (None, _) => {}
        }
    }

    /// Executes a node's pending peer actions.
    pub(super) fn carry_on(&mut self, host: usize) {
        while let Some(act) = self.node(host).and_then(|node| node.peers.next_act()) {
            match act {
                Act::Ask { job, core, request } => {
                    self.ask(host, Asked::Job { job, core, request });
                }
                Act::Greet { feed, to } => {
                    self.post(host, &to, Letter::Greet, Wanted::Greet { feed });
                }
                Act::Send { feed, to, message } => {
                    self.post(host, &to, Letter::Changes(message), Wanted::Changes { feed });
                }
                Act::Call { to, core, call } => {
                    let wanted = Wanted::Call { core, call: call.call };
                    self.post(host, &to, Letter::Call(call.encode()), wanted);
                }
                Act::Connect { link, to, run, slots, .. } => {
                    self.connect_link(host, link, (&to, run), slots);
                }
                Act::Admit { connection, core } => self.admit_link(connection, core.is_some()),
                Act::Overflowed { to } => self.note(|_| format!("node {host} overflows to {to}")),
                Act::Answer { number, answer } => self.answer(host, number, answer),
                Act::Spared { node, services } => {
                    self.summary.spared += u64::from(services);
                    self.note(|_| format!("node {host} spares {services} services of {node}"));
                }
                Act::Returning { node, outstanding } => {
                    self.note(|_| format!("node {host} waits for {outstanding} clients of {node}"));
                }
                Act::Dropped { node, services } => {
                    let text = format!("node {host} drops {node}; {services} services lose much");
                    self.note(|_| text);
                }
            }
        }
        self.plan(host);
    }

    fn start(&mut self, host: usize) {
        if self.hosts[host].node.is_some() {
            return;
        }
        self.lives += 1;
        let (incarnation, now_ms, bug) = (self.lives, self.clock.now_ms, self.bug);
        let of = &mut self.hosts[host];
        let file = of.file.clone();
        let node = of.start(incarnation, now_ms, bug);
        let loads = node.load(file, now_ms);
        self.note(|_| format!("node {host} starts, life {incarnation}"));
        let at = Life { host, incarnation };
        self.clock.at(now_ms + SAVE_MS, Event::Save { at });
        if !loads {
            self.take_over(host);
        }
        self.plan(host);
    }

    /// The instances of the last run are loaded: begins the initial sync with the peers.
    fn take_over(&mut self, host: usize) {
        let others = (0..self.hosts.len()).filter(|other| *other != host);
        let others: Vec<String> = others.map(Host::address).collect();
        let now_ms = self.clock.now_ms;
        let Some(node) = self.node(host) else { return };
        let since_ms = node.tick_ms(now_ms);
        node.phase = Phase::TakesOver { since_ms };
        node.peers.start(node.run.node);
        node.peers.send_to(since_ms, &others);
        let at = Life { host, incarnation: node.run.incarnation };
        self.clock.at(now_ms + TICK_MS, Event::Tick { at });
        self.check_version(host);
        self.carry_on(host);
    }

    /// Nodes apply a new cluster version one after the other.
    fn check_version(&mut self, host: usize) {
        let applied_ms = self.faults.links_from_ms.saturating_add(host as u64 * VERSION_LAG_MS);
        let Some(node) = self.hosts[host].node.as_mut() else { return };
        if self.clock.now_ms >= applied_ms && !std::mem::replace(&mut node.uses_links, true) {
            node.peers.enable_links();
            self.summary.switches += u64::from(node.serves());
        }
    }

    fn tick(&mut self, at: Life) {
        self.check_version(at.host);
        self.assess(at.host);
        let now_ms = self.clock.now_ms;
        self.clock.at(now_ms + TICK_MS, Event::Tick { at });
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        node.peers.tick(tick_ms);
        if let Phase::TakesOver { since_ms } = node.phase
            && let Some(instances) = node.peers.taken_over(tick_ms - since_ms)
        {
            if instances == Instances::Known && node.last_run.is_some() {
                node.phase = Phase::Clears;
                node.clear(Part::All, now_ms);
            } else {
                self.serve(at.host, instances);
            }
        } else if node.serves() && node.chore.is_none() {
            node.expire_earlier(now_ms);
        }
        self.carry_on(at.host);
    }

    fn serve(&mut self, host: usize, instances: Instances) {
        let now_ms = self.clock.now_ms;
        self.note(|_| format!("node {host} serves"));
        let Some(node) = self.node(host) else { return };
        node.phase = Phase::Serves;
        node.peers.serve(instances);
        node.serves_ms = now_ms;
        for core in (0..node.map.cores).map(Core) {
            node.put(core, Input::Started, now_ms);
        }
    }

    fn chore_done(&mut self, host: usize, chore: Chore) {
        let phase = self.node(host).map(|node| node.phase);
        match phase {
            Some(Phase::Loads) => self.take_over(host),
            Some(Phase::Clears) => self.serve(host, Instances::Known),
            _ if chore.writes => self.hosts[host].file = chore.pages,
            _ => {}
        }
    }
}
