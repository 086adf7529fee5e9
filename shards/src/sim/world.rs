//! The event loop of a simulation run: steps the cores and applies their effects.

use crate::key::{ConnKey, Core, CoreMap, ServiceKey};
use crate::message::body::Body;
use crate::message::effect::{Effect, Effects};
use crate::settings::PlantedBug;
use crate::shard::{DrainLimits, Shard};
use crate::sim::client::{Op, ServerMessage, Session};
use crate::sim::clock::Clock;
use crate::sim::configs::{Proposal, SimulatedLog};
use crate::sim::faults::RunParams;
use crate::sim::net::{CoreMessage, ShardAddr, SimulatedQueues};
use crate::sim::random::Random;
use crate::sim::reading::DecodedMessage;
use crate::sim::server::{Input, SimulatedCore};
use crate::sim::workload::WorkloadAction;
use crate::sim::{Summary, oracle, workload};
use crate::time::{Lag, Now};
use std::collections::VecDeque;

/// Unix time of tick 0.
pub(super) const EPOCH_MS: u64 = 1_800_000_000_000;

/// Minimum length of a simulation: by then the first cleanup scan (30 s) and all retries are done.
const QUIESCE_MS_MIN: u64 = 36_000;

/// Once the faults have ended, all work must be done by this time.
const QUIESCE_MS_MAX: u64 = 240_000;

#[derive(Debug)]
pub enum Event {
    Turn(Core),
    MessageArrival(Core, Input),
    ClientStep(usize),
    /// A simulated client performs this action, unless the connection has closed.
    ClientAction(usize, ConnKey, WorkloadAction),
    Health(usize, ConnKey),
    /// A simulated client that was frozen, or had stopped reading, resumes.
    ResumeClient(usize, ConnKey),
    Deliver(usize, ConnKey, ServerMessage),
    Commit,
    /// The log was replayed, or the store was reopened.
    Load,
    DelayedReply(ConnKey, u32, Box<DecodedMessage>),
}

pub struct World {
    pub random: Random,
    pub faults: RunParams,
    pub clock: Clock<Event>,
    pub net: SimulatedQueues,
    pub log: SimulatedLog,
    pub servers: Vec<SimulatedCore>,
    pub clients: Vec<Option<Session>>,
    pub services: Vec<ServiceKey>,
    /// The queries and responses of the probe, a client that reads the simulation's final state.
    pub probe_results: Vec<(Op, DecodedMessage)>,
    /// The remaining queries of the final-state probe. The first is in progress on `probe_stream`.
    pub probes: VecDeque<Op>,
    pub(super) probe_stream: Option<u32>,
    pub(super) probe: Option<usize>,
    pub trace: Vec<String>,
    pub(super) verbose: bool,
    pub(super) healed: bool,
    pub(super) health_checks_off: bool,
    /// Number of publications (client registrations) when the simulated node began to shut down.
    pub stopped: Option<usize>,
    pub(super) ports: u16,
    pub(super) connected: u64,
    pub(super) calls: u64,
    pub(super) stalls: u64,
    pub(super) blocked: u64,
}

impl World {
    pub fn new(seed: u64, bug: Option<PlantedBug>, verbose: bool) -> Self {
        let mut random = Random::new(seed);
        let mut faults = RunParams::generate(&mut random);
        faults.plant_bug(bug);
        let map = CoreMap { cores: faults.cores };
        let log = SimulatedLog::default();
        let server = |core| {
            let core = Core(core);
            let shard =
                Shard::with_tables(core, map, faults.settings.clone(), seed, log.tables.clone());
            SimulatedCore::new(core, shard)
        };
        Self {
            servers: (0..faults.cores).map(server).collect(),
            net: SimulatedQueues::new(map, faults.settings.queues),
            log,
            clients: (0..faults.clients).map(|_| None).collect(),
            services: workload::services(faults.services),
            clock: Clock::default(),
            random,
            faults,
            probe_results: Vec::new(),
            probes: VecDeque::new(),
            probe_stream: None,
            probe: None,
            trace: Vec::new(),
            verbose,
            healed: false,
            health_checks_off: false,
            stopped: None,
            ports: 0,
            connected: 0,
            calls: 0,
            stalls: 0,
            blocked: 0,
        }
    }

    /// Runs the phases: random actions with faults, recovery, quiescence, and the final checks.
    pub fn run(&mut self) -> Result<(), String> {
        self.log(|world| format!("{:?}", world.faults));
        let start_ms = self.random.below(200);
        for core in 0..self.faults.cores {
            self.clock.push(start_ms, Event::MessageArrival(Core(core), Input::Started));
        }
        let replayed_ms = start_ms + self.random.below(300);
        self.clock.push(replayed_ms, Event::Load);
        for client in 0..self.clients.len() {
            let first_ms = self.random.below(500);
            self.clock.push(first_ms, Event::ClientStep(client));
        }
        self.run_until(self.faults.chaos_ms)?;
        self.end_faults();
        self.make_last_change();
        let mut until = self.clock.now_ms.max(QUIESCE_MS_MIN) + 10_000;
        loop {
            self.run_until(until)?;
            match oracle::describe_pending_work(self) {
                None => break,
                Some(text) if until > QUIESCE_MS_MAX => {
                    return Err(format!("still in progress at the time limit: {text}"));
                }
                Some(_) => until += 5_000,
            }
        }
        self.send_probes();
        self.run_until(until + 5_000)?;
        // Stop the clients' health checks, so that every request gets its response. The pause is
        // too short to trigger idle detection.
        self.health_checks_off = true;
        self.run_until(until + 5_500)?;
        oracle::verify_final_state(self)?;
        self.stop_node();
        self.run_until(until + 10_000)?;
        oracle::verify_stopped_node(self)
    }

    pub fn summary(&self) -> Summary {
        let mut summary = Summary {
            calls: self.calls,
            core_messages: self.net.messages_sent,
            stalls: self.stalls,
            blocked_changes: self.blocked,
            commits: self.log.commits,
            ..Summary::default()
        };
        for server in &self.servers {
            let home = server.shard.metrics().home;
            summary.shared_builds += server.shard.metrics().owner.subscribers_delayed;
            summary.pushes += home.pushes.sent;
            summary.fuzzy_pushes += home.fuzzy_pushes;
            summary.failed_pushes += home.pushes.failed;
            summary.coalesced += home.pushes.coalesced;
            summary.config_notifications += home.configs.notifications.sent;
            summary.coalesced_notifications += home.configs.notifications.coalesced;
            summary.failed_proposals += home.configs.commit_failures;
            summary.detections += home.detections;
            summary.rejected += home.rejections.queue_full;
            summary.closes += home.closes.ejected + home.closes.never_set_up;
            summary.closes += home.closes.too_slow + home.closes.starting;
        }
        summary
    }

    fn run_until(&mut self, until_ms: u64) -> Result<(), String> {
        while let Some(event) = self.clock.next_event(until_ms) {
            self.dispatch(event)?;
        }
        Ok(())
    }

    fn dispatch(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Turn(core) => {
                let server = &mut self.servers[usize::from(core.0)];
                if server.next_run_ms == Some(self.clock.now_ms) {
                    server.next_run_ms = None;
                    return self.step_core(core);
                }
                Ok(())
            }
            Event::MessageArrival(core, input) => {
                self.servers[usize::from(core.0)].inbox.push_back(input);
                self.wake(core, self.clock.now_ms);
                Ok(())
            }
            Event::ClientStep(client) => {
                self.step_client(client);
                Ok(())
            }
            Event::ClientAction(client, conn, action) => {
                match action {
                    _ if self.session_mut(client, conn).is_none() => {}
                    WorkloadAction::Call(op) => self.send_call(client, op),
                    action => self.perform_action(client, action),
                }
                Ok(())
            }
            Event::Health(client, conn) => {
                self.send_health_check(client, conn);
                Ok(())
            }
            Event::ResumeClient(client, conn) => {
                if let Some(online) = self.session_mut(client, conn) {
                    online.frozen = false;
                }
                self.read_backlog(client)
            }
            Event::Deliver(client, conn, wire) => self.deliver_to_client(client, conn, wire),
            Event::Commit => self.commit_batch(),
            Event::Load => self.reload_state(),
            Event::DelayedReply(conn, stream, decoded) => {
                self.send_to_client(conn, ServerMessage::Reply(stream, *decoded));
                Ok(())
            }
        }
    }

    pub(super) fn log(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.verbose {
            let line = format!("{:>7} {}", self.clock.now_ms, line(self));
            self.trace.push(line);
        }
    }

    /// Schedules an event loop iteration of a core, unless an earlier one is scheduled.
    pub(super) fn wake(&mut self, core: Core, at_ms: u64) {
        let server = &mut self.servers[usize::from(core.0)];
        let at_ms = at_ms.max(server.stalled_until_ms).max(self.clock.now_ms);
        if server.next_run_ms.is_none_or(|planned| at_ms < planned) {
            server.next_run_ms = Some(at_ms);
            self.clock.push(at_ms, Event::Turn(core));
        }
    }

    fn now(&self) -> Now {
        Now { tick_ms: self.clock.now_ms, unix_ms: EPOCH_MS + self.clock.now_ms }
    }

    /// Runs one event loop iteration of a core, in the same order as the real reactor.
    fn step_core(&mut self, core: Core) -> Result<(), String> {
        let at = usize::from(core.0);
        let now = self.now();
        let gap_ms = std::mem::take(&mut self.servers[at].gap_ms);
        let lag = if gap_ms > 1_000 { Lag::stall(gap_ms) } else { Lag::NONE };
        self.servers[at].shard.on_lag(now, lag);
        let mut effects = Effects::default();
        for _ in 0..self.random.in_range(1, self.faults.turn_inputs_max) {
            if !self.handle_message_or_input(core, &mut effects) {
                break;
            }
            self.apply_effects(core, &mut effects)?;
        }
        if self.servers[at].shard.next_wake_ms().is_some_and(|wake_ms| wake_ms <= now.tick_ms) {
            self.servers[at].shard.tick(now, &mut effects);
            self.apply_effects(core, &mut effects)?;
        }
        let from = self.servers[at].addr;
        let addr = |core| ShardAddr { node: 0, core: Core(core) };
        let changes: Vec<_> = (0..self.faults.cores)
            .map(|to| if to == core.0 { 0 } else { self.net.change_capacity(from, addr(to)) })
            .collect();
        self.blocked += u64::from(changes.iter().enumerate().any(|(to, n)| to != at && *n == 0));
        let limits = DrainLimits { changes: &changes, pushes: self.faults.turn_pushes };
        self.servers[at].shard.drain(now, limits, &mut effects);
        self.apply_effects(core, &mut effects)?;
        self.schedule_step(core);
        Ok(())
    }

    /// Schedules the core's next iteration, possibly after a stall.
    fn schedule_step(&mut self, core: Core) {
        let now_ms = self.clock.now_ms;
        let server = &mut self.servers[usize::from(core.0)];
        if self.random.below(10_000) < self.faults.stalls_per_10k {
            let gap_ms = self.random.in_range(1, self.faults.stall_ms_max);
            server.stalled_until_ms = now_ms + gap_ms;
            server.gap_ms = gap_ms;
            self.stalls += 1;
        }
        let busy = !server.inbox.is_empty() || server.shard.has_work();
        let next = [
            busy.then_some(now_ms),
            server.shard.next_wake_ms(),
            self.net.next_arrival_ms(server.addr),
        ];
        if let Some(next_ms) = next.into_iter().flatten().min() {
            self.wake(core, next_ms.max(now_ms + 1));
        }
    }

    fn handle_message_or_input(&mut self, core: Core, effects: &mut Effects) -> bool {
        let now = self.now();
        let at = usize::from(core.0);
        let outside_first = self.random.chance(50);
        if outside_first && self.handle_next_input(core, effects) {
            return true;
        }
        let addr = self.servers[at].addr;
        let Some((from, message)) = self.net.receive_random(addr, now.tick_ms, &mut self.random)
        else {
            return !outside_first && self.handle_next_input(core, effects);
        };
        self.log(|_| format!("{core:?} takes {message:?}"));
        self.servers[at].shard.handle(now, message.into_message(from.core), effects);
        true
    }

    fn handle_next_input(&mut self, core: Core, effects: &mut Effects) -> bool {
        let now = self.now();
        let server = &mut self.servers[usize::from(core.0)];
        let Some(input) = server.inbox.pop_front() else { return false };
        if input.conn_key().is_some_and(|conn| server.client_of(conn).is_none()) {
            return true;
        }
        server.shard.handle(now, input.to_message(), effects);
        if let Input::Disconnected { conn } = input {
            server.release_slot(conn);
        }
        self.log(|_| format!("{core:?} takes {input:?}"));
        true
    }

    fn apply_effects(&mut self, core: Core, effects: &mut Effects) -> Result<(), String> {
        for effect in effects.list.drain(..) {
            match effect {
                Effect::Propose { from, waiter, purpose, command } => {
                    let proposal = Proposal { from, waiter, purpose, command };
                    self.propose(core, proposal)?;
                }
                Effect::CoreRequest { to, core_request } => {
                    self.send_to_core(core, to.0, CoreMessage::CoreRequest(core_request))?
                }
                Effect::CoreReply { to, core_reply } => {
                    self.send_to_core(core, to.0, CoreMessage::CoreReply(core_reply))?
                }
                Effect::Reply { conn, stream, body, delay_ms } => {
                    self.require_client_of(conn, &body)?;
                    let decoded = Box::new(DecodedMessage::new(&body));
                    if delay_ms == 0 {
                        self.send_to_client(conn, ServerMessage::Reply(stream, *decoded));
                    } else {
                        let at_ms = self.clock.now_ms + u64::from(delay_ms);
                        self.clock.push(at_ms, Event::DelayedReply(conn, stream, decoded));
                    }
                }
                Effect::Push { conn, body } => {
                    self.require_client_of(conn, &body)?;
                    if self.stopped.is_some() && body.kind != "ConnectResetRequest" {
                        return Err(format!("{} after the node began to stop", body.kind));
                    }
                    self.send_to_client(conn, ServerMessage::Push(DecodedMessage::new(&body)));
                }
                Effect::ApiReply { .. }
                | Effect::Datagram { .. }
                | Effect::ReadState { .. }
                | Effect::Lock { .. }
                | Effect::HealthCheck(_) => {
                    return Err("an effect of the HTTP API, which no client called".to_owned());
                }
                Effect::Close { conn, reason } => {
                    self.log(|_| format!("{core:?} closes {conn:?}: {reason:?}"));
                    self.send_to_client(conn, ServerMessage::Lost);
                    let closed_ms = self.clock.now_ms + self.random.below(50);
                    self.clock
                        .push(closed_ms, Event::MessageArrival(core, Input::Disconnected { conn }));
                }
            }
        }
        Ok(())
    }

    fn raft_core(&self) -> Core {
        Core(self.faults.cores - 1)
    }

    fn propose(&mut self, core: Core, proposal: Proposal) -> Result<(), String> {
        if core != self.raft_core() {
            return Err(format!("{core:?} proposes {proposal:?}"));
        }
        if self.log.is_idle() {
            let at_ms = self.clock.now_ms + self.random.in_range(0, self.faults.log_ms_max);
            self.clock.push(at_ms, Event::Commit);
        }
        self.log.propose(proposal);
        Ok(())
    }

    fn commit_batch(&mut self) -> Result<(), String> {
        for input in self.log.commit(self.faults.reject_percent, &mut self.random) {
            self.clock.push(self.clock.now_ms, Event::MessageArrival(self.raft_core(), input));
        }
        if !self.log.is_idle() {
            let at_ms = self.clock.now_ms + self.random.in_range(0, self.faults.log_ms_max);
            self.clock.push(at_ms, Event::Commit);
        }
        if self.random.chance(self.faults.reopen_percent) {
            self.clock.push(self.clock.now_ms, Event::Load);
        }
        Ok(())
    }

    fn reload_state(&mut self) -> Result<(), String> {
        let (changes, slots) = self.log.reload_state()?;
        let input = Input::Applied { changes, slots };
        self.clock.push(self.clock.now_ms, Event::MessageArrival(self.raft_core(), input));
        Ok(())
    }

    fn send_to_core(&mut self, from: Core, to: Core, message: CoreMessage) -> Result<(), String> {
        let arrives_ms = self.clock.now_ms + self.random.in_range(0, self.faults.queue_ms_max);
        let addr = |core| ShardAddr { node: 0, core };
        let arrives_ms = self.net.send(addr(from), addr(to), message, arrives_ms)?;
        self.wake(to, arrives_ms);
        Ok(())
    }

    fn require_client_of(&self, conn: ConnKey, body: &Body) -> Result<usize, String> {
        let server = &self.servers[usize::from(conn.home.0.0)];
        let client = server.client_of(conn);
        client.ok_or_else(|| format!("{} for {conn:?}, which is gone", body.kind))
    }
}
