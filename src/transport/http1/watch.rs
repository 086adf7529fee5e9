//! Deadlines of all connections of one core, with a single timer: each connection stores the
//! seconds it has left, and a sweep once a second subtracts one.

use crate::http1::limits;
use crate::http1::readiness::SocketReadiness;
use crate::http1::server::Counters;
use nacre_runtime::executor::{EventFlags, EventListener};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::task::Waker;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionPhase {
    Head,
    Responding,
    /// Sending the response, or waiting for the next request.
    Idle,
}

/// Whether a connection may stay open, and otherwise how it must close.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Liveness {
    Open,
    Draining,
    Expired,
}

#[derive(Debug)]
pub(super) struct ConnectionState {
    phase: Cell<ConnectionPhase>,
    seconds_left: Cell<u16>,
    /// If set, the response is cancelled when the client closes its side. Other responses are still
    /// sent, because `printf … | nc -N` closes its side right after the request.
    is_long_running: Cell<bool>,
    /// Bytes of the partial request head, also counted in [`ConnectionTable::buffered_head_bytes`].
    head_bytes: Cell<usize>,
    poll_liveness: Cell<Liveness>,
    waker: RefCell<Option<Waker>>,
    pub(super) readiness: SocketReadiness,
    /// Whether the kernel has accepted all output so far.
    pub(super) is_flushed: Cell<bool>,
    table: Rc<ConnectionTable>,
    id: u64,
}

#[derive(Debug)]
pub(super) struct ConnectionTable {
    connections_max: usize,
    live: RefCell<HashMap<u64, Rc<ConnectionState>, ahash::RandomState>>,
    next_id: Cell<u64>,
    head_bytes: Cell<usize>,
    /// The receive buffer of all connections, so that it is allocated and zeroed only once.
    buffer: RefCell<Box<[u8]>>,
    /// The ID of the connection whose input is in `buffer`, and the length of that input.
    buffer_owner: Cell<(u64, usize)>,
    pub(super) counters: Counters,
    /// The task that waits for the next connection.
    pub(super) arrival_waker: RefCell<Option<Waker>>,
}

impl Default for ConnectionTable {
    fn default() -> Self {
        Self::new(limits::CONNECTIONS_MAX)
    }
}

impl ConnectionTable {
    pub(super) fn new(connections_max: usize) -> Self {
        Self {
            connections_max,
            live: RefCell::default(),
            next_id: Cell::default(),
            head_bytes: Cell::default(),
            buffer: RefCell::new(vec![0; limits::READ_BYTES].into()),
            buffer_owner: Cell::default(),
            counters: Counters::default(),
            arrival_waker: RefCell::default(),
        }
    }

    /// Registers a connection, or `None` if the limit is reached.
    pub(super) fn register(self: &Rc<Self>) -> Option<ConnectionPermit> {
        let mut live = self.live.borrow_mut();
        if live.len() >= self.connections_max {
            return None;
        }
        let id = self.next_id.get();
        self.next_id.set(id + 1);
        let state = Rc::new(ConnectionState {
            phase: Cell::new(ConnectionPhase::Head),
            seconds_left: Cell::new(limits::HEAD_SECONDS),
            is_long_running: Cell::new(false),
            head_bytes: Cell::new(0),
            poll_liveness: Cell::new(Liveness::Open),
            waker: RefCell::new(None),
            readiness: SocketReadiness::default(),
            is_flushed: Cell::new(true),
            table: Rc::clone(self),
            id,
        });
        live.insert(id, Rc::clone(&state));
        Some(ConnectionPermit(state))
    }

    pub(super) fn len(&self) -> usize {
        self.live.borrow().len()
    }

    pub(super) fn buffered_head_bytes(&self) -> usize {
        self.head_bytes.get()
    }

    /// Subtracts a second from every connection and ends those that expire. Call once a second.
    pub(super) fn tick_deadlines(&self) {
        for state in self.live.borrow().values() {
            let left = state.seconds_left.get();
            state.seconds_left.set(left.saturating_sub(1));
            if left == 0 && state.poll_liveness.get() != Liveness::Expired {
                let counter = match state.phase.get() {
                    ConnectionPhase::Head => &self.counters.slow_heads,
                    ConnectionPhase::Responding => &self.counters.slow_responses,
                    ConnectionPhase::Idle => &self.counters.idle_closed,
                };
                counter.set(counter.get() + 1);
                state.end_connection(Liveness::Expired);
            }
        }
    }

    /// Ends every connection: after its current response, or immediately with `Expired`.
    pub(super) fn end_all_connections(&self, liveness: Liveness) {
        for state in self.live.borrow().values() {
            state.end_connection(liveness);
        }
    }
}

impl EventListener for ConnectionState {
    fn on_event(&self, flags: EventFlags) {
        if self.readiness.apply_event(flags)
            && let Some(waker) = &*self.waker.borrow()
        {
            waker.wake_by_ref();
        }
        self.end_if_peer_closed();
    }
}

impl ConnectionState {
    fn end_if_peer_closed(&self) {
        if self.is_long_running.get() && self.readiness.is_peer_closed() {
            self.end_connection(Liveness::Expired);
        }
    }

    fn end_connection(&self, liveness: Liveness) {
        self.poll_liveness.set(liveness);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Returns the connection's liveness. Stores `waker`, which is woken when the liveness changes
    /// or the socket becomes ready for the pending operation.
    pub(super) fn poll_liveness(&self, waker: &Waker) -> Liveness {
        let mut stored = self.waker.borrow_mut();
        if !stored.as_ref().is_some_and(|stored| stored.will_wake(waker)) {
            *stored = Some(waker.clone());
        }
        self.poll_liveness.get()
    }

    /// Counts received bytes. Returns false if the core's partial request heads exceed their limit.
    pub(super) fn on_received(&self, bytes: usize) -> bool {
        match self.phase.get() {
            ConnectionPhase::Responding => return true,
            ConnectionPhase::Idle => self.set_phase(ConnectionPhase::Head, limits::HEAD_SECONDS),
            ConnectionPhase::Head => {}
        }
        let total = self.table.head_bytes.get() + bytes;
        if total > limits::HEAD_BYTES_CORE_MAX {
            let counter = &self.table.counters.heads_rejected;
            counter.set(counter.get() + 1);
            return false;
        }
        self.table.head_bytes.set(total);
        self.head_bytes.set(self.head_bytes.get() + bytes);
        true
    }

    pub(super) fn with_buffer<T>(&self, read: impl FnOnce(&mut [u8]) -> T) -> T {
        read(&mut self.table.buffer.borrow_mut())
    }

    /// Records that the shared receive buffer holds `bytes` bytes of this connection's input.
    pub(super) fn set_buffer_owner(&self, bytes: usize) {
        self.table.buffer_owner.set((self.id, bytes));
    }

    /// The bytes this connection last received; empty if another one has reused the shared buffer.
    pub(super) fn last_received_bytes(&self) -> Vec<u8> {
        match self.table.buffer_owner.get() {
            (id, bytes) if id == self.id => self.table.buffer.borrow()[..bytes].to_vec(),
            _ => Vec::new(),
        }
    }

    /// Starts the response timeout. Called when a complete request head is passed to the handler.
    pub(super) fn on_request(&self) {
        self.release_head_budget();
        self.set_phase(ConnectionPhase::Responding, limits::RESPONSE_SECONDS);
    }

    pub(super) fn deadline_extension(self: &Rc<Self>) -> DeadlineExtension {
        DeadlineExtension(Rc::clone(self))
    }

    pub(super) fn on_response(&self) {
        self.set_phase(ConnectionPhase::Idle, limits::IDLE_SECONDS);
    }

    /// Starts a short timeout that lets the client read the error response to a rejected request.
    pub(super) fn on_rejection(&self) {
        self.release_head_budget();
        self.set_phase(ConnectionPhase::Idle, limits::LINGER_SECONDS);
    }

    fn set_phase(&self, phase: ConnectionPhase, seconds: u16) {
        self.is_long_running.set(false);
        self.phase.set(phase);
        self.seconds_left.set(seconds);
    }

    fn release_head_budget(&self) {
        let bytes = self.head_bytes.take();
        self.table.head_bytes.set(self.table.head_bytes.get() - bytes);
    }
}

#[derive(Debug, Clone)]
pub struct DeadlineExtension(Rc<ConnectionState>);

impl DeadlineExtension {
    /// Extends the response deadline to at least `seconds` from now. From then on, the handler is
    /// dropped if the client closes its side of the connection.
    pub fn extend_to(&self, seconds: u16) {
        if self.0.phase.get() == ConnectionPhase::Responding {
            let left = self.0.seconds_left.get();
            self.0.seconds_left.set(left.max(seconds));
            self.0.is_long_running.set(true);
            self.0.end_if_peer_closed();
        }
    }

    /// Restarts the client's read timeout after a chunk of a streamed response was sent.
    pub fn on_chunk_sent(&self) {
        if self.0.phase.get() == ConnectionPhase::Idle {
            self.0.seconds_left.set(limits::IDLE_SECONDS);
        }
    }
}

/// Registration of a connection, held by its task; dropping it removes the connection.
#[derive(Debug)]
pub(super) struct ConnectionPermit(Rc<ConnectionState>);

impl ConnectionPermit {
    pub(super) fn state(&self) -> &Rc<ConnectionState> {
        &self.0
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.release_head_budget();
        self.0.table.live.borrow_mut().remove(&self.0.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn liveness(permit: &ConnectionPermit) -> Liveness {
        permit.state().poll_liveness(Waker::noop())
    }

    fn advance_seconds(table: &ConnectionTable, seconds: u16) {
        (0..seconds).for_each(|_| table.tick_deadlines());
    }

    #[test]
    fn connection_expires_after_the_timeout_of_its_phase() {
        let table = Rc::new(ConnectionTable::default());
        let head = table.register().unwrap();
        let responding = table.register().unwrap();
        let idle = table.register().unwrap();
        responding.state().on_request();
        idle.state().on_request();
        idle.state().on_response();
        advance_seconds(&table, limits::HEAD_SECONDS);
        assert_eq!(liveness(&head), Liveness::Open);
        advance_seconds(&table, 1);
        assert_eq!(liveness(&head), Liveness::Expired);
        advance_seconds(&table, limits::RESPONSE_SECONDS - limits::HEAD_SECONDS);
        assert_eq!(
            (liveness(&responding), liveness(&idle)),
            (Liveness::Expired, Liveness::Expired)
        );
        let counters = &table.counters;
        let counted = [&counters.slow_heads, &counters.slow_responses, &counters.idle_closed];
        assert_eq!(counted.map(Cell::get), [1, 1, 1]);
    }

    #[test]
    fn deadline_extension_applies_only_while_a_response_is_pending() {
        let table = Rc::new(ConnectionTable::default());
        let permit = table.register().unwrap();
        let deadline = permit.state().deadline_extension();
        deadline.extend_to(1_000);
        permit.state().on_request();
        deadline.extend_to(limits::RESPONSE_SECONDS + 10);
        deadline.extend_to(1);
        advance_seconds(&table, limits::RESPONSE_SECONDS + 10);
        assert_eq!(liveness(&permit), Liveness::Open);
        permit.state().on_response();
        deadline.extend_to(1_000);
        advance_seconds(&table, limits::IDLE_SECONDS + 1);
        assert_eq!(liveness(&permit), Liveness::Expired);
    }

    #[test]
    fn half_close_cancels_only_long_running_responses() {
        let table = Rc::new(ConnectionTable::default());
        for closed_first in [true, false] {
            let permit = table.register().unwrap();
            let state = permit.state();
            state.on_request();
            if closed_first {
                state.on_event(EventFlags::IN | EventFlags::RDHUP);
                assert_eq!(liveness(&permit), Liveness::Open);
            }
            state.deadline_extension().extend_to(30);
            if !closed_first {
                assert_eq!(liveness(&permit), Liveness::Open);
                state.on_event(EventFlags::IN | EventFlags::RDHUP);
            }
            assert_eq!(liveness(&permit), Liveness::Expired);
        }
    }

    #[test]
    fn trickled_bytes_do_not_extend_the_head_deadline() {
        let table = Rc::new(ConnectionTable::default());
        let permit = table.register().unwrap();
        for _ in 0..=limits::HEAD_SECONDS {
            assert!(permit.state().on_received(1));
            table.tick_deadlines();
        }
        assert_eq!(liveness(&permit), Liveness::Expired);
    }

    #[test]
    fn partial_request_heads_share_one_byte_limit_until_complete_or_closed() {
        let table = Rc::new(ConnectionTable::default());
        let first = table.register().unwrap();
        let second = table.register().unwrap();
        assert!(first.state().on_received(limits::HEAD_BYTES_CORE_MAX));
        assert!(!second.state().on_received(1));
        assert_eq!(table.counters.heads_rejected.get(), 1);
        first.state().on_request();
        assert!(second.state().on_received(1));
        // Request body bytes do not count against the limit for request heads.
        assert!(first.state().on_received(limits::HEAD_BYTES_CORE_MAX));
        drop(second);
        assert_eq!(table.head_bytes.get(), 0);
    }

    #[test]
    fn connections_do_not_see_each_others_input() {
        let table = Rc::new(ConnectionTable::default());
        let (first, second) = (table.register().unwrap(), table.register().unwrap());
        assert_eq!(second.state().last_received_bytes(), b"");
        for (permit, bytes) in [(&first, b"ab"), (&second, b"cd")] {
            permit.state().with_buffer(|buffer| buffer[..2].copy_from_slice(bytes));
            permit.state().set_buffer_owner(2);
            assert_eq!(permit.state().last_received_bytes(), bytes);
        }
        assert_eq!(first.state().last_received_bytes(), b"");
    }

    #[test]
    fn connection_permits_are_limited_and_released_on_drop() {
        let table = Rc::new(ConnectionTable::new(3));
        let mut permits: Vec<_> = (0..3).map(|_| table.register().unwrap()).collect();
        assert!(table.register().is_none());
        permits.pop();
        assert!(table.register().is_some());
    }
}
