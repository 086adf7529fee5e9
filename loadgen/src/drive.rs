//! The event loop of one thread: connects sessions to sockets and passes events to a scenario.
//!
//! Each iteration submits the previous one's output to the kernel, waits once, reads the clock
//! once, and dispatches all events. A client's id is the index of its socket.

pub(crate) mod sources;
mod timeouts;

use crate::engine::{self, Engine, interrupt};
use crate::progress::ProgressBar;
use crate::scenario::Target;
use crate::session::{Event, Session, Shared};
use crate::team;
use crate::tls::TlsLayer;
use sources::SourceAddresses;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use timeouts::{ConnectionId, Timeouts};

/// A client tries every 3 s, and the kernel keeps an abandoned attempt for about 100 s.
const PORTS_PER_RETRYING_CLIENT: usize = 32;

/// Maximum concurrent connection setups, kept below any listen backlog.
pub(crate) const CONNECTING_MAX: usize = 256;

/// Maximum concurrent initial TLS connections. With more, all handshakes finish late and may exceed
/// the server's handshake timeout.
const HANDSHAKES_MAX: usize = 32;

/// The run is aborted if no client completes its connection setup for this long.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

const REASONS_MAX: usize = 16;

/// The connection that an event belongs to. Handlers may send calls and acknowledgements on it.
pub struct EventContext<'a> {
    pub client: u32,
    /// When this iteration's events were read, in nanoseconds since the start of the run.
    pub now_ns: u64,
    /// Time since the previous read of the sockets: an upper bound on how long the event waited.
    pub poll_gap_ns: u64,
    pub session: &'a mut Session,
    pub script: &'a mut Shared,
    generation: u16,
    timeouts: &'a mut Option<Timeouts>,
}

impl EventContext<'_> {
    #[must_use]
    pub fn call(&mut self, message: &[u8], tag: u32, intended_ns: u64) -> bool {
        let connection = ConnectionId { client: self.client, generation: self.generation };
        if self.timeouts.as_ref().is_some_and(|it| it.replaces(connection, message)) {
            return true;
        }

        let stream = self.session.next_stream();
        let has_started = self.session.call(self.script, message, tag, intended_ns);
        if let Some(timeouts) = self.timeouts.as_mut().filter(|_| has_started) {
            timeouts.on_call(connection, stream, message);
        }
        has_started
    }

    pub fn acknowledge(&mut self, push_kind: &str, request_id: &str) -> bool {
        self.session.acknowledge(self.script, push_kind, request_id)
    }
}

pub trait Scenario {
    fn on_event(&mut self, cx: EventContext<'_>, event: Event<'_>);

    /// The client's `ConnectionSetupRequest`. A scenario has one for every client, or for none.
    fn setup_message(&self, client: u32) -> Option<Vec<u8>> {
        let _ = client;
        None
    }

    /// Called when a connection closes or fails. Call [`EventLoop::reopen`] only afterwards.
    fn on_connection_lost(&mut self, client: u32, now_ns: u64) {
        let _ = (client, now_ns);
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct SocketState {
    connected: bool,
    sending: bool,
    dirty: bool,
    closed: bool,
    /// Index of the target node that this socket connects to.
    node: u8,
    /// The number of earlier connections of this client.
    generation: u16,
}

/// TCP payload bytes, including connection setup, since the event loop was created.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    pub sent_bytes: u64,
    pub received_bytes: u64,
}

pub struct EventLoop {
    engine: Engine,
    script: Shared,
    sessions: Vec<Session>,
    tls: TlsLayer,
    sockets: Vec<SocketState>,
    dirty: Vec<u32>,
    epoch: Instant,
    now_ns: u64,
    target: Target,
    sources: SourceAddresses,
    opened: usize,
    connecting: usize,
    ready: usize,
    sending: usize,
    loss_reasons: BTreeMap<String, u64>,
    lost_count: u64,
    traffic: Traffic,
    max_poll_gap_ns: u64,
    poll_gap_ns: u64,
    sends_per_iteration: usize,
    connecting_max: usize,
    /// `None` if clients never give up.
    timeouts: Option<Timeouts>,
}

impl EventLoop {
    pub fn new(target: &Target, module: &str, clients: usize) -> io::Result<Self> {
        // All threads share the source addresses, so size the pool for the clients of all threads.
        let all_clients = clients * target.team.size();
        Ok(Self {
            engine: Engine::new(clients)?,
            script: Shared::new(&target.address.to_string(), module, target.accepts_gzip)
                .with_token(target.token.clone()),
            sessions: Vec::with_capacity(clients),
            tls: TlsLayer::new(target.tls.clone(), clients),
            sockets: Vec::with_capacity(clients),
            dirty: Vec::new(),
            epoch: target.team.epoch(),
            now_ns: target.team.now_ns(),
            target: target.clone(),
            sources: SourceAddresses::new(target.address.ip(), all_clients, &target.bind),
            opened: 0,
            connecting: 0,
            ready: 0,
            sending: 0,
            loss_reasons: BTreeMap::new(),
            lost_count: 0,
            traffic: Traffic::default(),
            max_poll_gap_ns: 0,
            poll_gap_ns: 0,
            sends_per_iteration: usize::MAX,
            connecting_max: if target.tls.is_some() { HANDSHAKES_MAX } else { CONNECTING_MAX },
            timeouts: target.sdk.map(Timeouts::new),
        })
    }

    /// Limits the number of sends between two socket reads. Each send delays the reading of
    /// responses by about 10 µs (on loopback, delivery happens inside the send call), which adds up
    /// with many clients. The limit also gives the server less work at a time.
    pub fn set_sends_per_iteration(&mut self, sends: usize) {
        self.sends_per_iteration = sends.max(1);
    }

    /// Sets how many new clients may connect at the same time.
    pub fn set_connecting_max(&mut self, clients: usize) {
        self.connecting_max = clients;
    }

    /// The requests that were repeated after a timeout; `None` if clients never give up.
    pub fn expired_requests(&self) -> Option<u64> {
        self.timeouts.as_ref().map(|timeouts| timeouts.expired_requests)
    }

    /// For how long the timeouts were paused; `None` if clients never give up.
    pub fn paused_timeouts(&self) -> Option<Duration> {
        self.timeouts.as_ref().map(|timeouts| Duration::from_nanos(timeouts.paused_ns))
    }

    /// Sets the number of inflated messages that are kept for other clients that receive them.
    pub fn set_inflate_cache_size(&mut self, messages: usize) {
        self.script.set_inflate_cache_size(messages);
    }

    /// The nanoseconds from the start of the run to the last event-loop iteration.
    pub fn now_ns(&self) -> u64 {
        self.now_ns
    }

    pub fn ready_count(&self) -> usize {
        self.ready
    }

    pub fn connecting_count(&self) -> usize {
        self.connecting
    }

    pub fn ring_count(&self) -> usize {
        self.engine.ring_count()
    }

    /// Connections that were closed by the server or failed: the total, and the count per reason.
    pub fn lost_connections(&self) -> (u64, &BTreeMap<String, u64>) {
        (self.lost_count, &self.loss_reasons)
    }

    /// Returns and resets the lost-connection counts, for scenarios that expect disconnects.
    pub fn take_losses(&mut self) -> (u64, BTreeMap<String, u64>) {
        (std::mem::take(&mut self.lost_count), std::mem::take(&mut self.loss_reasons))
    }

    pub fn traffic_bytes(&self) -> Traffic {
        self.traffic
    }

    /// Whether the kernel has accepted all pending output of all clients.
    pub fn is_flushed(&self) -> bool {
        self.dirty.is_empty() && self.sending == 0
    }

    pub fn is_sending(&self, client: u32) -> bool {
        let link = self.sockets[client as usize];
        !link.closed && (link.dirty || link.sending)
    }

    /// Returns the longest gap between two socket reads since the last call. The load generator
    /// itself may have delayed responses and acknowledgements by that much.
    pub fn take_max_poll_gap_ns(&mut self) -> u64 {
        std::mem::take(&mut self.max_poll_gap_ns)
    }

    pub fn is_interrupted(&self) -> bool {
        interrupt::is_interrupted()
    }

    /// Starts a call. Returns false if the client is not connected or has no window or buffer left.
    #[must_use]
    pub fn call(&mut self, client: u32, message: &[u8], tag: u32, intended_ns: u64) -> bool {
        if !self.is_ready(client) {
            return false;
        }
        let mut cx = EventContext {
            client,
            now_ns: self.now_ns,
            poll_gap_ns: self.poll_gap_ns,
            session: &mut self.sessions[client as usize],
            script: &mut self.script,
            generation: self.sockets[client as usize].generation,
            timeouts: &mut self.timeouts,
        };
        let started = cx.call(message, tag, intended_ns);
        if started {
            mark_dirty(&mut self.sockets, &mut self.dirty, client);
        }
        started
    }

    /// Connects and sets up clients until their number reaches `until`. A failed connection counts
    /// as lost and is not retried. Fails after ten seconds without progress. Ctrl-C ends it early.
    pub fn open_clients(&mut self, until: usize, scenario: &mut impl Scenario) -> io::Result<()> {
        let mut progress =
            ProgressBar::new("clients", self.ready as u64, until as u64, self.now_ns);
        let mut last_change = (self.ready, self.lost_count, self.now_ns);
        loop {
            let settled = self.ready + self.lost_count as usize;
            if settled >= until || self.is_interrupted() {
                return Ok(());
            }
            self.connect_more(until);
            self.run_once(Duration::from_millis(100), scenario)?;
            progress.update(self.ready as u64, self.now_ns);
            if (self.ready, self.lost_count) != (last_change.0, last_change.1) {
                last_change = (self.ready, self.lost_count, self.now_ns);
            } else if self.now_ns - last_change.2 > CONNECT_TIMEOUT.as_nanos() as u64 {
                let reason = format!("{} of {until} clients set up, then no progress", self.ready);
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
        }
    }

    /// Starts connecting new clients, up to `until` in total and a limited number at a time.
    pub fn connect_more(&mut self, until: usize) {
        while self.opened < until && self.connecting < self.connecting_max {
            self.sessions.push(Session::new(&mut self.script));
            let node = self.target.first_node(self.opened);
            self.sockets.push(SocketState { node, ..SocketState::default() });
            self.opened += 1;
            self.connect(self.opened - 1);
        }
    }

    pub fn opened_count(&self) -> usize {
        self.opened
    }

    /// Uses more source addresses on loopback, for clients that give up and try again many times.
    ///
    /// An abandoned attempt keeps its port for minutes. Once most are taken, the kernel needs
    /// seconds for a wave of connects, and the other clients would count that as latency.
    pub fn expect_abandoned_attempts(&mut self, clients: usize) {
        let (target, bind) = (self.target.address.ip(), &self.target.bind);
        self.sources =
            SourceAddresses::with_ports(target, clients, bind, PORTS_PER_RETRYING_CLIENT);
    }

    /// Reopens a lost connection with a new session. Like the SDKs, it connects to `redirect` (IP
    /// address and optional gRPC port) if that is a target node, else to the next node.
    pub fn reopen(&mut self, client: u32, redirect: Option<(IpAddr, Option<u16>)>) {
        let at = client as usize;
        let count = self.target.node_count();
        let candidates =
            (1..=count).map(|step| ((usize::from(self.sockets[at].node) + step) % count) as u8);
        let is_named = |node: &u8| {
            let address = self.target.node_address(*node);
            redirect.is_some_and(|(ip, port)| {
                ip == address.ip() && port.is_none_or(|port| port == address.port())
            })
        };
        let node = candidates.clone().find(is_named).or(candidates.clone().next()).unwrap_or(0);
        assert!(self.sockets[at].closed, "only what is lost is opened again");
        self.sessions[at] = Session::new(&mut self.script);
        // Keep `dirty`: the client may still be in the list of pending sends.
        let SocketState { dirty, generation, .. } = self.sockets[at];
        let generation = generation.wrapping_add(1);
        self.sockets[at] = SocketState { dirty, node, generation, ..SocketState::default() };
        self.connect(at);
    }

    fn connect(&mut self, at: usize) {
        self.connecting += 1;
        let (node, team) = (self.sockets[at].node, &self.target.team);
        let address = self.target.node_address(node);
        self.tls.start_connection(at, (node > 0).then_some(address.ip()));
        let source = self.sources.for_client(at * team.size() + team.index());
        self.engine.connect(at as u32, address.into(), source);

        if let Some(timeouts) = &mut self.timeouts {
            let generation = self.sockets[at].generation;
            timeouts.on_connect(ConnectionId { client: at as u32, generation });
        }
    }

    /// Waits until all threads reach the barrier, running the event loop meanwhile.
    pub fn wait_at_barrier(&mut self, scenario: &mut impl Scenario) -> io::Result<()> {
        self.target.team.clone().barrier(|| self.run_once(team::POLL_INTERVAL, scenario))
    }

    /// Runs one iteration: sends output, waits at most `wait`, reads the clock, handles events.
    pub fn run_once(&mut self, wait: Duration, scenario: &mut impl Scenario) -> io::Result<()> {
        let sends = self.submit_sends();
        let wait = if self.dirty.is_empty() { wait } else { Duration::ZERO };
        let wait = if self.timeouts.is_some() { wait.min(timeouts::CHECK_INTERVAL) } else { wait };
        let busy_ns = self.epoch.elapsed().as_nanos() as u64 - self.now_ns;
        self.max_poll_gap_ns = self.max_poll_gap_ns.max(busy_ns);
        let polled_ns = self.now_ns;
        self.engine.wait(wait)?;
        self.now_ns = self.epoch.elapsed().as_nanos() as u64;
        // A send's completion ends the wait at once, so an iteration with sends never sleeps.
        let slept = sends == 0 && !wait.is_zero();
        self.poll_gap_ns = if slept { busy_ns } else { self.now_ns - polled_ns };

        if let Some(timeouts) = &mut self.timeouts {
            timeouts.advance(self.now_ns - polled_ns, self.engine.has_unread_input());
        }

        let mut closing = Vec::new();
        self.dispatch_events(scenario, &mut closing);
        for client in closing {
            self.engine.close(client);
            scenario.on_connection_lost(client, self.now_ns);
        }
        self.enforce_timeouts(scenario);
        Ok(())
    }

    /// Submits one send per client with output, up to `sends_per_iteration`. Returns the count.
    fn submit_sends(&mut self) -> usize {
        let mut sends = 0;
        for _ in 0..self.sends_per_iteration {
            let Some(client) = self.dirty.pop() else { break };
            let link = &mut self.sockets[client as usize];
            link.dirty = false;
            let session = &mut self.sessions[client as usize];
            let has_output = session.has_output() || self.tls.has_records_to_send(client);
            if link.connected && !link.sending && !link.closed && has_output {
                let output = self.tls.encrypt(client, session.take_output());
                if output.is_empty() {
                    self.script.recycle_buffer(output);
                    continue;
                }
                link.sending = true;
                self.sending += 1;
                sends += 1;
                self.traffic.sent_bytes += output.len() as u64;
                self.engine.send(client, output);
            }
        }
        sends
    }

    fn dispatch_events(&mut self, scenario: &mut impl Scenario, closing: &mut Vec<u32>) {
        let Self { engine, script, sessions, tls: layer, sockets, dirty, traffic, .. } = self;
        let (lost, timeouts) = (&mut self.loss_reasons, &mut self.timeouts);
        let (now_ns, ready, connecting) = (self.now_ns, &mut self.ready, &mut self.connecting);
        let poll_gap_ns = self.poll_gap_ns;
        let (sending, lost_count) = (&mut self.sending, &mut self.lost_count);
        engine.drain_events(|client, event| {
            let session = &mut sessions[client as usize];
            let link = &mut sockets[client as usize];
            let generation = link.generation;
            let reason = match event {
                engine::SocketEvent::Connected => {
                    link.connected = true;
                    None
                }
                engine::SocketEvent::Sent(buffer) => {
                    *sending -= usize::from(std::mem::take(&mut link.sending));
                    script.recycle_buffer(buffer);
                    None
                }
                engine::SocketEvent::Received(_) if link.closed => return,
                engine::SocketEvent::Received(bytes) => {
                    traffic.received_bytes += bytes.len() as u64;
                    select_setup_message(client, session, scenario, script);
                    let mut on_event =
                        |session: &mut Session, script: &mut Shared, event: Event<'_>| {
                            if matches!(event, Event::Ready) {
                                *ready += 1;
                                *connecting -= 1;
                            }
                            let cx = EventContext {
                                client,
                                now_ns,
                                poll_gap_ns,
                                session,
                                script,
                                generation,
                                timeouts,
                            };
                            scenario.on_event(cx, event);
                        };
                    match layer.decrypt(client, bytes) {
                        Ok(bytes) => {
                            let outcome = session.receive(bytes, script, &mut on_event);
                            outcome.err().map(|fault| fault.to_string())
                        }
                        Err(error) => Some(error.to_string()),
                    }
                }
                engine::SocketEvent::Lost(None) => Some("closed by the server".to_owned()),
                engine::SocketEvent::Lost(Some(error)) => Some(error.to_string()),
            };
            if let Some(reason) = reason {
                if !std::mem::replace(&mut link.closed, true) {
                    let counter = if session.is_ready() { &mut *ready } else { &mut *connecting };
                    *counter -= 1;
                    // A closed socket gets no completion for its in-flight send, so uncount it.
                    *sending -= usize::from(std::mem::take(&mut link.sending));
                    *lost_count += 1;
                    count_loss_reason(lost, reason);
                    closing.push(client);
                }
            } else if session.has_output() || layer.has_records_to_send(client) {
                mark_dirty(sockets, dirty, client);
            }
        });
    }

    /// Closes every connection gracefully, without counting them as lost.
    pub fn close_all(&mut self) {
        for client in 0..self.sockets.len() {
            if !std::mem::replace(&mut self.sockets[client].closed, true) {
                self.engine.close(client as u32);
            }
        }
        (self.ready, self.connecting) = (0, 0);
    }

    /// Ends the event loop: see [`Engine::close_all_and_wait`].
    pub fn close_all_and_wait(self, timeout: Duration) -> io::Result<()> {
        self.engine.close_all_and_wait(timeout)
    }

    /// Closes one connection gracefully. It does not count as lost and may be reopened. Returns
    /// `false` if it was already closed.
    pub fn disconnect(&mut self, client: u32) -> bool {
        let at = client as usize;
        if std::mem::replace(&mut self.sockets[at].closed, true) {
            return false;
        }
        let is_ready = self.sessions[at].is_ready();
        let counter = if is_ready { &mut self.ready } else { &mut self.connecting };
        *counter -= 1;
        self.sending -= usize::from(std::mem::take(&mut self.sockets[at].sending));
        self.engine.close(client);
        true
    }

    pub fn is_ready(&self, client: u32) -> bool {
        let at = client as usize;
        at < self.sockets.len() && !self.sockets[at].closed && self.sessions[at].is_ready()
    }

    pub fn run_for(&mut self, time: Duration, scenario: &mut impl Scenario) -> io::Result<()> {
        let end_ns = self.now_ns + time.as_nanos() as u64;
        while self.now_ns < end_ns && !self.is_interrupted() {
            self.run_once(Duration::from_nanos(end_ns - self.now_ns), scenario)?;
        }
        Ok(())
    }
}

/// A session that is not ready may send its setup message in response to any received bytes.
fn select_setup_message(
    client: u32,
    session: &Session,
    scenario: &impl Scenario,
    script: &mut Shared,
) {
    if !session.is_ready()
        && let Some(message) = scenario.setup_message(client)
    {
        script.set_setup_message(&message);
    }
}

fn mark_dirty(sockets: &mut [SocketState], dirty: &mut Vec<u32>, client: u32) {
    let link = &mut sockets[client as usize];
    if !link.dirty {
        link.dirty = true;
        dirty.push(client);
    }
}

/// Counts a lost connection under its reason. Beyond `REASONS_MAX` reasons, uses "other".
pub(crate) fn count_loss_reason(lost: &mut BTreeMap<String, u64>, reason: String) {
    if lost.len() < REASONS_MAX || lost.contains_key(&reason) {
        *lost.entry(reason).or_default() += 1;
    } else {
        *lost.entry("other".to_owned()).or_default() += 1;
    }
}
