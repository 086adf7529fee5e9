//! The protocol-agnostic socket engine of one core. It accepts and closes connections, passes input
//! to a [`Handler`], and batches the writes of each turn (one event-loop iteration).
//!
//! There are two implementations with the same interface: `uring` where the host allows io_uring,
//! `epoll` everywhere else. They share the sibling modules: the slot table, send buffers, limits
//! and counters.
//!
//! Invariants:
//! * an idle connection has a small table entry and no other user memory: no buffer, no task;
//! * every byte received before the peer's FIN is delivered before `on_closed`;
//! * `on_closed` is called exactly once per `on_accepted`, and the slot is not reused before.
//!
//! The engine reads no clock (time is an argument) and starts no thread. It blocks only in
//! [`Engine::wait`], which is where a core sleeps.
#![allow(unsafe_code)] // Each block explains why it is sound.

mod counters;
mod epoll;
mod error;
pub mod limits;
pub mod listen;
mod outbox;
mod pacer;
mod sends;
mod sys;
mod table;
#[cfg(test)]
mod tests;
mod uring;

pub use counters::Counters;
pub use error::EngineError;
pub use listen::check_address_unused;
pub use pacer::AcceptRate;
pub use sends::{ClosePolicy, SendQueues};
pub use sys::event_fd;
pub use table::{CloseCause, Socket};

use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IoApi {
    /// Needs Linux 6.1 and a host that allows it.
    IoUring,
    /// Runs on every Linux.
    Epoll,
}

impl IoApi {
    pub fn name(self) -> &'static str {
        match self {
            Self::IoUring => "io_uring",
            Self::Epoll => "epoll",
        }
    }
}

#[derive(Debug, Clone)]
pub struct EngineConfig {
    pub kind: IoApi,
    /// Maximum connections of this core. Rings are added as they fill up, each with as many slots
    /// as the open-files limit allows.
    pub connections_max: u32,
    /// Socket slots per io_uring, set by tests. `None` uses as many as the limits allow.
    pub ring_slots: Option<u32>,
    /// How long input may wait in the further rings of a busy core, which then polls them. With
    /// zero, each of their packets wakes the thread, also while it sleeps outside the engine.
    pub batch_delay: Duration,
    /// The number of receive buffers per io_uring; a power of two.
    pub receive_buffers: u16,
    pub receive_buffer_bytes: u32,
    /// A client with more unsent bytes than this is disconnected.
    pub backlog_bytes_max: usize,
}

impl Default for EngineConfig {
    fn default() -> Self {
        Self {
            kind: IoApi::IoUring,
            connections_max: 1_000_000,
            ring_slots: None,
            batch_delay: Duration::ZERO,
            receive_buffers: limits::RECEIVE_BUFFERS,
            receive_buffer_bytes: limits::RECEIVE_BUFFER_BYTES,
            backlog_bytes_max: limits::BACKLOG_BYTES_MAX,
        }
    }
}

pub trait Handler {
    fn on_accepted(&mut self, sends: &mut SendQueues, socket: Socket, peer: SocketAddr);
    /// Bytes were received, in order. The slice is valid only during this call.
    fn on_data(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]);
    /// The kernel accepted bytes; `backlog_bytes` are still queued. For small sends that leave no
    /// backlog the call may come late.
    fn on_sent(&mut self, sends: &mut SendQueues, socket: Socket, backlog_bytes: usize);
    /// The connection has ended. Called exactly once per socket, as the last call for it.
    fn on_closed(&mut self, sends: &mut SendQueues, socket: Socket, reason: CloseCause);

    /// Whether the turn should end after the current batch of events.
    fn is_out_of_time(&self) -> bool {
        false
    }
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct TurnProgress {
    pub events: usize,
    /// More events are pending.
    pub has_more: bool,
    /// This turn has completed a pass: all input that was pending at the start of that pass has
    /// been handled. Otherwise a client that seems idle may have sent something.
    pub has_completed_pass: bool,
    /// The pass has reached [`limits::EVENTS_PER_TURN_MAX`] events, and more are pending.
    pub is_backlogged: bool,
    /// The descriptor given to [`Engine::watch_executor_fd`] is readable.
    pub has_task_events: bool,
}

impl TurnProgress {
    /// Scales a batch that is sized for a full turn to one that has ended early with input pending,
    /// so that shorter turns leave the input its share of the core.
    pub fn scale_batch(&self, full: usize) -> usize {
        let scaled = full * self.events / limits::EVENTS_PER_TURN_MAX;
        if self.has_more { scaled.clamp(full / limits::BATCH_DIVISOR_MAX, full) } else { full }
    }

    fn is_budget_spent(&self, handler: &impl Handler) -> bool {
        self.events >= limits::EVENTS_PER_TURN_MAX || self.events > 0 && handler.is_out_of_time()
    }
}

/// The sockets of one core. Created and used on that core's thread only.
pub struct Engine {
    backend: Backend,
    /// The events of the current pass over the input, which may take several turns.
    pass_events: usize,
}

enum Backend {
    IoUring(Box<uring::Engine>),
    Epoll(Box<epoll::Engine>),
}

macro_rules! either {
    ($self:ident, $engine:ident => $call:expr) => {
        match &mut $self.backend {
            Backend::IoUring($engine) => $call,
            Backend::Epoll($engine) => $call,
        }
    };
}

impl Engine {
    /// `core_waker` is an eventfd that other threads write to wake the core; it need not be read.
    /// Fails if the host lacks a required feature or resource; the error names the remedy.
    pub fn new(config: &EngineConfig, core_waker: impl AsFd) -> Result<Self, EngineError> {
        let backend = match config.kind {
            IoApi::IoUring => Backend::IoUring(Box::new(uring::Engine::new(config, core_waker)?)),
            IoApi::Epoll => Backend::Epoll(Box::new(epoll::Engine::new(config, core_waker)?)),
        };
        Ok(Self { backend, pass_events: 0 })
    }

    pub fn listen(&mut self, addresses: &[SocketAddr]) -> Result<Vec<SocketAddr>, EngineError> {
        let bound = self.bind(addresses)?;
        self.open_ports()?;
        Ok(bound)
    }

    /// Binds ports, sharing them with the other cores. Clients are refused until
    /// [`Self::open_ports`]. Returns the bound addresses (port 0 lets the kernel choose). After an
    /// [`EngineError::Listen`], the ports bound so far stay bound.
    pub fn bind(&mut self, addresses: &[SocketAddr]) -> Result<Vec<SocketAddr>, EngineError> {
        let listeners = either!(self, engine => &mut engine.listeners);
        let mut bound = Vec::with_capacity(addresses.len());
        for &address in addresses {
            let listener = listen::bind_listener(address)?;
            bound.push(listener.address);
            listeners.push(listener);
        }
        Ok(bound)
    }

    /// Applies [`listen::set_incoming_cpu`] to the bound ports.
    pub fn set_incoming_cpu(&mut self, cpu: u16) -> std::io::Result<()> {
        let listeners = either!(self, engine => &engine.listeners);
        listeners.iter().try_for_each(|listener| listen::set_incoming_cpu(&listener.fd, cpu))
    }

    /// Starts to accept connections on the bound ports.
    pub fn open_ports(&mut self) -> Result<(), EngineError> {
        either!(self, engine => engine.open_ports())
    }

    /// Closes the listeners. The kernel resets the connections in their backlog.
    pub fn stop_accepting(&mut self) {
        either!(self, engine => engine.stop_accepting());
    }

    /// Sets the accept rate. [`Self::wait`] returns when a postponed batch may be due.
    pub fn set_accept_rate(&mut self, rate: AcceptRate) {
        self.sends().pacer.rate = rate;
    }

    /// The connections that wait in the listen backlogs. Costs a system call for each port.
    pub fn waiting_connections(&mut self) -> usize {
        let listeners = either!(self, engine => &engine.listeners);
        listeners.iter().map(|listener| listener.waiting_count() as usize).sum()
    }

    /// Resizes each port's listen backlog. While it is full, the kernel ignores further attempts to
    /// connect. Call this only after [`Self::open_ports`].
    pub fn set_listen_backlog(&mut self, connections: u32) {
        for listener in either!(self, engine => &engine.listeners) {
            // Cannot fail: the socket is listening already.
            let _ = listener.set_backlog(connections);
        }
    }

    /// Sends queued data, fetches events and calls the handler. Never blocks. `now_ms` comes from
    /// any monotonic clock. Stops after the batch that reaches [`limits::EVENTS_PER_TURN_MAX`]
    /// events, or that uses up the handler's time.
    pub fn run_turn(&mut self, now_ms: u64, handler: &mut impl Handler) -> TurnProgress {
        let mut progress = either!(self, engine => engine.run_turn(now_ms, handler));

        self.sends().close_batch = progress.scale_batch(limits::CLOSES_PER_BATCH_MAX);
        self.pass_events += progress.events;
        progress.is_backlogged =
            progress.has_more && self.pass_events >= limits::EVENTS_PER_TURN_MAX;
        if progress.has_completed_pass {
            self.pass_events = 0;
        }
        progress
    }

    /// Submits queued sends mid-iteration. New events are not fetched until [`Self::run_turn`].
    pub fn send_now(&mut self) {
        either!(self, engine => engine.send_now());
    }

    /// The sockets' send queues, for writing between event-loop iterations.
    pub fn sends(&mut self) -> &mut SendQueues {
        either!(self, engine => &mut engine.sends)
    }

    pub fn connection_count(&mut self) -> u64 {
        let counters = self.sends().counters();
        counters.accepted - counters.closed
    }

    /// Makes [`Self::wait`] return when `descriptor` is readable; see
    /// [`TurnProgress::has_task_events`]. Fails at the per-user limit of epoll watches.
    pub fn watch_executor_fd(&mut self, descriptor: OwnedFd) -> std::io::Result<()> {
        either!(self, engine => engine.watch_executor(descriptor))
    }

    /// Submits queued operations and, unless work is pending, blocks until an event or `timeout`.
    ///
    /// A core that receives messages from other cores must first mark itself as asleep and then
    /// check its queue, before it calls this. Otherwise a wake-up is lost.
    pub fn wait(&mut self, now_ms: u64, timeout: Option<Duration>) {
        either!(self, engine => engine.wait(now_ms, timeout));
    }
}
