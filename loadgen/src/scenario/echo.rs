//! `echo`: requests and responses of fixed sizes without a protocol.
//!
//! This is the baseline for `unary`, with the same socket engine, batching (one send per connection
//! and iteration) and closed or open loop. A server's time per call above this baseline is the cost
//! of its protocol layers. Response bytes are only counted; surplus bytes are an error.

use super::schedule::Schedule;
use super::{CostSnapshot, Target, report_conn_loss};
use crate::drive::sources::SourceAddresses;
use crate::drive::{CONNECT_TIMEOUT, CONNECTING_MAX, count_loss_reason};
use crate::engine::{Engine, RawSocketAddr, SocketEvent, interrupt};
use crate::report::Report;
use crate::series::Series;
use nacre_client::clock;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::{Duration, Instant};

/// Size of a HealthCheck request (HEADERS and DATA) once its header fields are in the HPACK table.
/// Checked in `session/tests.rs`.
pub const REQUEST_BYTES: usize = 102;

/// Size of nacre's HealthCheck response (HEADERS, DATA, trailers), as measured by `unary`.
pub const RESPONSE_BYTES: usize = 111;

/// The filler byte of requests; the server ignores their content.
const PADDING: u8 = 7;

const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct EchoPlan {
    pub connections: usize,
    /// The number of concurrent requests over all connections, in closed-loop mode.
    pub in_flight: usize,
    /// Requests per second in open-loop mode, distributed round-robin over the connections.
    pub rate: Option<usize>,
    /// Request and response sizes; both must be at least 1.
    pub request_bytes: usize,
    pub response_bytes: usize,
    /// Round trips that each connection makes, one at a time, before it counts as connected.
    pub setup_round_trips: usize,
    pub warmup: Duration,
    pub duration: Duration,
}

#[derive(Debug, Default)]
struct EchoConnection {
    connected: bool,
    /// Responses received before `connected` was set.
    setup_responses: usize,
    sending: bool,
    dirty: bool,
    closed: bool,
    /// Number of requests not sent yet; they are the last entries of `started_ns`.
    queued: usize,
    /// Received bytes of an incomplete response.
    partial: usize,
    /// The scheduled start time of each request in flight.
    started_ns: VecDeque<u64>,
}

impl EchoConnection {
    /// The number of bytes that may still arrive for the requests sent.
    fn expected_bytes(&self, response_bytes: usize) -> usize {
        (self.started_ns.len() - self.queued) * response_bytes - self.partial
    }
}

struct EchoState {
    setup_round_trips: usize,
    response_bytes: usize,
    conns: Vec<EchoConnection>,
    dirty: Vec<u32>,
    pool: Vec<Vec<u8>>,
    connected: usize,
    lost: u64,
    reasons: BTreeMap<String, u64>,
    closed_loop: bool,
    in_flight: u64,
    /// Start and end of the measurement, in ns; only responses within it are recorded.
    window: (u64, u64),
    /// Responses received since the counter was last reset.
    done: u64,
    latency: Series,
}

struct EchoDriver {
    engine: Engine,
    load: EchoState,
    /// Start times of the requests in open-loop mode.
    schedule: Schedule,
    request_bytes: usize,
    epoch: Instant,
    now_ns: u64,
}

pub fn run(plan: &EchoPlan, target: &Target) -> io::Result<Report> {
    let mut echo = EchoDriver::new(plan)?;
    let server = target.server.as_ref();
    let unconnected = CostSnapshot::capture_at(server, echo.now_ns)?;
    echo.connect_all(target)?;
    let connected = CostSnapshot::capture_at(server, echo.now_ns)?;

    echo.schedule.restart(echo.now_ns);
    if echo.load.closed_loop {
        for at in 0..plan.in_flight {
            echo.load.queue_request((at % plan.connections) as u32, echo.now_ns);
        }
    }
    let begin_ns = echo.now_ns + plan.warmup.as_nanos() as u64;
    echo.load.window = (begin_ns, begin_ns + plan.duration.as_nanos() as u64);
    echo.load.latency.restart(begin_ns, plan.duration);
    echo.run_until(begin_ns)?;
    let before = CostSnapshot::capture_at(server, echo.now_ns)?;
    echo.load.done = 0;
    echo.run_until(echo.load.window.1)?;
    let done = echo.load.done;
    let after = CostSnapshot::capture_at(server, echo.now_ns)?;
    echo.drain_in_flight()?;
    let pace = match plan.rate {
        Some(rate) => format!("open loop {rate}/s"),
        None => format!("closed loop, {} in flight", plan.in_flight),
    };
    let workload = format!(
        "{} bytes for {}: {} connections, {pace}, {} s",
        plan.response_bytes,
        plan.request_bytes,
        plan.connections,
        plan.duration.as_secs_f64()
    );
    let mut report = Report::new(&target.name, "echo", workload);
    let load = &echo.load;
    connected.report_cpu_per_item(
        &unconnected,
        "whole_client",
        plan.connections as u64,
        &mut report,
    );
    after.report_requests(&before, done, &load.latency, &mut report);
    report_conn_loss(load.lost, &load.reasons, &mut report);
    if load.in_flight > 0 {
        let (count, seconds) = (load.in_flight, DRAIN_TIMEOUT.as_secs());
        report.fail(format!("{count} requests unanswered {seconds} s after the end"));
    }
    Ok(report)
}

impl EchoDriver {
    fn new(plan: &EchoPlan) -> io::Result<Self> {
        let load = EchoState {
            setup_round_trips: plan.setup_round_trips,
            response_bytes: plan.response_bytes,
            conns: std::iter::repeat_with(EchoConnection::default).take(plan.connections).collect(),
            dirty: Vec::new(),
            pool: Vec::new(),
            connected: 0,
            lost: 0,
            reasons: BTreeMap::new(),
            closed_loop: plan.rate.is_none(),
            in_flight: 0,
            window: (u64::MAX, u64::MAX),
            done: 0,
            latency: Series::default(),
        };
        let engine = Engine::new(plan.connections)?;
        let request_bytes = plan.request_bytes;
        let schedule = Schedule::new(Duration::from_secs(1), plan.rate.unwrap_or(0), 0);
        Ok(Self { engine, load, schedule, request_bytes, epoch: clock::now(), now_ns: 0 })
    }

    fn connect_all(&mut self, target: &Target) -> io::Result<()> {
        let connections = self.load.conns.len();
        let sources = SourceAddresses::new(target.address.ip(), connections, &target.bind);
        let address = RawSocketAddr::from(target.address);
        let (mut opened, mut last_change) = (0, (0, self.now_ns));
        while self.load.connected < connections {
            while opened < connections && opened < self.load.connected + CONNECTING_MAX {
                self.engine.connect(opened as u32, address, sources.for_client(opened));
                opened += 1;
            }
            self.run_once(Duration::from_millis(100))?;
            if self.load.lost > 0 {
                let reason =
                    format!("not every connection could be opened: {:?}", self.load.reasons);
                return Err(io::Error::other(reason));
            }
            if self.load.connected != last_change.0 {
                last_change = (self.load.connected, self.now_ns);
            } else if self.now_ns - last_change.1 > CONNECT_TIMEOUT.as_nanos() as u64 {
                let reason =
                    format!("{} of {connections} connected, then no progress", last_change.0);
                return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
            }
        }
        Ok(())
    }

    fn run_until(&mut self, end_ns: u64) -> io::Result<()> {
        while self.now_ns < end_ns && self.load.connected > 0 && !interrupt::is_interrupted() {
            while let Some((number, intended_ns)) = self.schedule.pop_due(self.now_ns) {
                let at = number as usize % self.load.conns.len();
                if !self.load.conns[at].closed {
                    self.load.queue_request(at as u32, intended_ns);
                }
            }
            self.run_once(Duration::from_nanos(end_ns.min(self.schedule.due_ns()) - self.now_ns))?;
        }
        Ok(())
    }

    fn drain_in_flight(&mut self) -> io::Result<()> {
        self.load.closed_loop = false;
        let end_ns = self.now_ns + DRAIN_TIMEOUT.as_nanos() as u64;
        while self.load.in_flight > 0 && self.now_ns < end_ns && self.load.connected > 0 {
            self.run_once(Duration::from_millis(10))?;
        }
        Ok(())
    }

    fn run_once(&mut self, wait: Duration) -> io::Result<()> {
        let Self { engine, load, .. } = self;
        while let Some(at) = load.dirty.pop() {
            let conn = &mut load.conns[at as usize];
            conn.dirty = false;
            if conn.sending || conn.closed || conn.queued == 0 {
                continue;
            }
            let mut batch = load.pool.pop().unwrap_or_default();
            batch.resize(conn.queued * self.request_bytes, PADDING);
            conn.queued = 0;
            conn.sending = true;
            engine.send(at, batch);
        }
        engine.wait(wait)?;
        self.now_ns = self.epoch.elapsed().as_nanos() as u64;
        let (now_ns, mut closing) = (self.now_ns, Vec::new());
        engine.drain_events(|at, event| {
            if let Err(reason) = load.on_event(at, event, now_ns) {
                load.on_lost(at, reason);
                closing.push(at);
            }
        });
        closing.into_iter().for_each(|at| engine.close(at));
        Ok(())
    }
}

impl EchoState {
    fn queue_request(&mut self, at: u32, now_ns: u64) {
        let conn = &mut self.conns[at as usize];
        conn.started_ns.push_back(now_ns);
        conn.queued += 1;
        self.in_flight += 1;
        self.mark_dirty(at);
    }

    fn mark_dirty(&mut self, at: u32) {
        let conn = &mut self.conns[at as usize];
        if !std::mem::replace(&mut conn.dirty, true) {
            self.dirty.push(at);
        }
    }

    /// Handles a socket event. Returning an error closes the connection.
    fn on_event(&mut self, at: u32, event: SocketEvent<'_>, now_ns: u64) -> Result<(), String> {
        let conn = &mut self.conns[at as usize];
        match event {
            SocketEvent::Connected => self.advance_setup(at, now_ns),
            SocketEvent::Sent(mut batch) => {
                conn.sending = false;
                batch.clear();
                self.pool.push(batch);
                if conn.queued > 0 {
                    self.mark_dirty(at);
                }
            }
            SocketEvent::Received(_) if conn.closed => {}
            SocketEvent::Received(bytes) => return self.on_received(at, bytes.len(), now_ns),
            SocketEvent::Lost(None) => return Err("closed by the server".to_owned()),
            SocketEvent::Lost(Some(error)) => return Err(error.to_string()),
        }
        Ok(())
    }

    /// Counts the responses in received bytes. In a closed loop, each starts a new request.
    fn on_received(&mut self, at: u32, bytes: usize, now_ns: u64) -> Result<(), String> {
        let conn = &mut self.conns[at as usize];
        if bytes > conn.expected_bytes(self.response_bytes) {
            return Err("more bytes than were asked for".to_owned());
        }
        let responses = (conn.partial + bytes) / self.response_bytes;
        conn.partial = (conn.partial + bytes) % self.response_bytes;
        self.done += responses as u64;
        self.in_flight -= responses as u64;
        let in_window = (self.window.0..self.window.1).contains(&now_ns);
        for started_ns in conn.started_ns.drain(..responses) {
            if in_window {
                self.latency.record(now_ns, now_ns - started_ns);
            }
        }
        if !conn.connected && responses > 0 {
            conn.setup_responses += responses;
            self.advance_setup(at, now_ns);
        } else if self.closed_loop {
            (0..responses).for_each(|_| self.queue_request(at, now_ns));
        }
        Ok(())
    }

    /// Starts the next round trip of a connection's setup, or completes the setup.
    fn advance_setup(&mut self, at: u32, now_ns: u64) {
        let conn = &mut self.conns[at as usize];
        if conn.setup_responses < self.setup_round_trips {
            return self.queue_request(at, now_ns);
        }

        conn.connected = true;
        self.connected += 1;
    }

    fn on_lost(&mut self, at: u32, reason: String) {
        let conn = &mut self.conns[at as usize];
        if !std::mem::replace(&mut conn.closed, true) {
            self.connected -= usize::from(conn.connected);
            self.in_flight -= conn.started_ns.len() as u64;
            self.lost += 1;
            count_loss_reason(&mut self.reasons, reason);
        }
    }
}
