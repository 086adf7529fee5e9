//! Tests of the engine with real loopback sockets. They wait for conditions, not fixed times.

/// Defines two tests, one per engine, for each listed function.
macro_rules! on_both_engines {
    ($($name:ident),* $(,)?) => {
        engine_tests!(on_io_uring, IoUring, $($name),*);
        engine_tests!(on_epoll, Epoll, $($name),*);
    };
}

/// Defines a module with one test on the engine `$kind` for each listed function.
macro_rules! engine_tests {
    ($module:ident, $kind:ident, $($name:ident),* $(,)?) => {
        mod $module {
            $(#[test]
            fn $name() {
                crate::engine::tests::run_test(crate::engine::IoApi::$kind, super::$name);
            })*
        }
    };
}

mod budget;
mod closing;
mod flow;
mod iowait;
mod pacing;
mod slots;

use super::*;
use std::collections::HashMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs one test at a time: some open 800 sockets, and a host may allow only 1,024 files.
#[allow(clippy::disallowed_types, clippy::disallowed_methods)] // No core waits for this lock.
fn run_test(kind: IoApi, test: fn(IoApi)) {
    static RUNNING: std::sync::Mutex<()> = std::sync::Mutex::new(());

    nacre_prerequisites::raise_limits();
    if kind == IoApi::IoUring && !nacre_prerequisites::has_io_uring() {
        return;
    }

    let _running = RUNNING.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    test(kind);
}

#[derive(Debug, Default)]
pub(super) struct ConnectionLog {
    pub peer: Option<SocketAddr>,
    pub bytes: Vec<u8>,
    pub chunks: usize,
    pub closed: Option<CloseCause>,
    pub backlog: Option<usize>,
}

type Responder = Box<dyn FnMut(&mut SendQueues, Socket, &[u8])>;

/// An engine handler that records all events and replies by calling `responder`.
#[derive(Default)]
pub(super) struct Recorder {
    pub logs: HashMap<Socket, ConnectionLog>,
    pub order: Vec<Socket>,
    pub live: HashMap<u32, Socket>,
    pub responder: Option<Responder>,
    pub is_out_of_time: bool,
}

impl Handler for Recorder {
    fn is_out_of_time(&self) -> bool {
        self.is_out_of_time
    }

    fn on_accepted(&mut self, _: &mut SendQueues, socket: Socket, peer: SocketAddr) {
        let former = self.live.insert(socket.slot, socket);
        assert!(former.is_none(), "slot {} given out while {former:?} has it", socket.slot);
        let seen = ConnectionLog { peer: Some(peer), ..ConnectionLog::default() };
        assert!(self.logs.insert(socket, seen).is_none(), "accepted twice");
        self.order.push(socket);
    }

    fn on_data(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        let seen = self.logs.get_mut(&socket).expect("accepted before");
        assert!(seen.closed.is_none(), "bytes after the end");
        seen.bytes.extend_from_slice(bytes);
        seen.chunks += 1;
        if let Some(responder) = &mut self.responder {
            responder(sends, socket, bytes);
        }
    }

    fn on_sent(&mut self, _: &mut SendQueues, socket: Socket, backlog_bytes: usize) {
        let seen = self.logs.get_mut(&socket).expect("accepted before");
        assert!(seen.closed.is_none(), "sent after the end");
        seen.backlog = Some(backlog_bytes);
    }

    fn on_closed(&mut self, _: &mut SendQueues, socket: Socket, cause: CloseCause) {
        assert_eq!(self.live.remove(&socket.slot), Some(socket));
        let seen = self.logs.get_mut(&socket).expect("accepted before");
        assert!(seen.closed.replace(cause).is_none(), "closed twice");
    }
}

/// Runs an engine one event-loop iteration at a time, with a clock that the test can advance.
pub(super) struct Harness {
    pub engine: Engine,
    pub recorder: Recorder,
    pub address: SocketAddr,
    start: Instant,
    /// Added to the clock, to skip waiting times.
    pub ahead_ms: u64,
}

impl Harness {
    pub fn new(config: &EngineConfig) -> Self {
        let mut engine = Engine::new(config, event_fd().unwrap()).unwrap();
        let address = engine.listen(&["127.0.0.1:0".parse().unwrap()]).unwrap()[0];
        let record = Recorder::default();
        Self { engine, recorder: record, address, start: now(), ahead_ms: 0 }
    }

    /// Creates an engine with one ring of `usable` slots, plus those for rejecting connections.
    pub fn with_slots(kind: IoApi, usable: u32) -> Self {
        let ring_slots = Some(usable + limits::REJECT_SLOTS);
        Self::new(&EngineConfig { connections_max: usable, ring_slots, ..config_for(kind) })
    }

    pub fn echo_server(kind: IoApi) -> Self {
        let mut harness = Self::new(&config_for(kind));
        harness.recorder.responder = Some(Box::new(|sends, socket, bytes| {
            sends.send(socket, bytes);
        }));
        harness
    }

    fn now_ms(&self) -> u64 {
        now().duration_since(self.start).as_millis() as u64 + self.ahead_ms
    }

    /// Runs event-loop iterations, sleeping in between as a core does, until the condition holds.
    pub fn run_until(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&mut Engine, &mut Recorder) -> bool,
    ) {
        let deadline = now() + TIMEOUT;
        loop {
            let turn = self.engine.run_turn(self.now_ms(), &mut self.recorder);
            if condition(&mut self.engine, &mut self.recorder) {
                return;
            }
            assert!(now() < deadline, "never: {what}; {:?}", self.engine.sends().counters);
            if !turn.has_more {
                // If a wake-up is lost, each wait times out, and the test misses its deadline.
                self.engine.wait(self.now_ms(), Some(Duration::from_millis(50)));
            }
        }
    }

    pub fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        stream
    }

    pub fn connect_pair(&mut self) -> (TcpStream, Socket) {
        let stream = self.connect();
        let local = stream.local_addr().unwrap();
        let mut found = None;
        self.run_until("accepted", |_, record| {
            found = record.order.iter().copied().rev().find(|s| record.logs[s].peer == Some(local));
            found.is_some()
        });
        (stream, found.unwrap())
    }

    pub fn connection_log(&self, socket: Socket) -> &ConnectionLog {
        &self.recorder.logs[&socket]
    }
}

pub(super) fn config_for(kind: IoApi) -> EngineConfig {
    EngineConfig { kind, ..EngineConfig::default() }
}

impl Engine {
    /// Slots in use, including connections that are being closed.
    fn occupied_slots(&self) -> usize {
        match &self.backend {
            Backend::IoUring(engine) => engine.occupied_slots(),
            Backend::Epoll(engine) => engine.occupied_slots(),
        }
    }

    fn is_accepting(&self) -> bool {
        match &self.backend {
            Backend::IoUring(engine) => engine.is_accepting(),
            Backend::Epoll(engine) => engine.is_accepting(),
        }
    }

    fn as_uring(&mut self) -> &mut uring::Engine {
        let Backend::IoUring(engine) = &mut self.backend else { panic!("a test of io_uring") };
        engine
    }
}

#[allow(clippy::disallowed_methods)] // For the tests' timeouts and the engine's time.
fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods)] // Joined by the test.
pub(super) fn spawn_peer<T: Send + 'static>(
    run: impl FnOnce() -> T + Send + 'static,
) -> std::thread::JoinHandle<T> {
    std::thread::spawn(run)
}
