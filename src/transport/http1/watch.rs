//! Deadlines of all connections of one core, with a single timer: each connection stores the
//! seconds it has left, and a sweep once a second subtracts one.

use crate::http1::limits;
use crate::http1::readiness::Readiness;
use crate::http1::server::Counters;
use nacre_runtime::executor::{EventFlags, Listener};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::task::Waker;

/// State of a connection; each has its own deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Waiting for a request head, or reading it.
    Head,
    /// A handler is working on the request.
    Answering,
    /// Sending the response, or waiting for the next request.
    Idle,
}

/// Whether and how a connection must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    GoOn,
    /// Finish the current response, then close.
    Finish,
    /// Close now.
    Expired,
}

/// State of one connection: its deadline, its waker and the readiness of its socket.
#[derive(Debug)]
pub(super) struct Watch {
    phase: Cell<Phase>,
    seconds_left: Cell<u16>,
    /// The response is long-running, so the connection ends when the client closes its side.
    /// Otherwise the response is still sent: `printf … | nc -N` closes its side right after the
    /// request.
    is_long: Cell<bool>,
    /// Bytes of the unfinished head, also counted in [`Watches::head_bytes`].
    head_bytes: Cell<usize>,
    verdict: Cell<Verdict>,
    waker: RefCell<Option<Waker>>,
    pub(super) readiness: Readiness,
    all: Rc<Watches>,
    id: u64,
}

/// All connections of one core.
#[derive(Debug)]
pub(super) struct Watches {
    connections_max: usize,
    live: RefCell<HashMap<u64, Rc<Watch>, ahash::RandomState>>,
    next: Cell<u64>,
    head_bytes: Cell<usize>,
    /// Receive buffer, shared by all connections: it holds bytes until hyper takes them. It is
    /// allocated and zeroed once, not for each read.
    page: RefCell<Box<[u8]>>,
    /// The connection whose bytes are in `buffer`, and how many.
    lent: Cell<(u64, usize)>,
    pub(super) counters: Counters,
}

impl Default for Watches {
    fn default() -> Self {
        Self::new(limits::CONNECTIONS_MAX)
    }
}

impl Watches {
    /// For at most this many connections.
    pub(super) fn new(connections_max: usize) -> Self {
        Self {
            connections_max,
            live: RefCell::default(),
            next: Cell::default(),
            head_bytes: Cell::default(),
            page: RefCell::new(vec![0; limits::READ_BYTES].into()),
            lent: Cell::default(),
            counters: Counters::default(),
        }
    }

    /// Registers a connection, or `None` if the limit is reached.
    pub(super) fn enter(self: &Rc<Self>) -> Option<Place> {
        let mut live = self.live.borrow_mut();
        if live.len() >= self.connections_max {
            return None;
        }
        let id = self.next.get();
        self.next.set(id + 1);
        let watch = Rc::new(Watch {
            phase: Cell::new(Phase::Head),
            seconds_left: Cell::new(limits::HEAD_SECONDS),
            is_long: Cell::new(false),
            head_bytes: Cell::new(0),
            verdict: Cell::new(Verdict::GoOn),
            waker: RefCell::new(None),
            readiness: Readiness::default(),
            all: Rc::clone(self),
            id,
        });
        live.insert(id, Rc::clone(&watch));
        Some(Place(watch))
    }

    pub(super) fn len(&self) -> usize {
        self.live.borrow().len()
    }

    pub(super) fn head_bytes(&self) -> usize {
        self.head_bytes.get()
    }

    /// Subtracts a second from every connection and ends those whose time is up. Call once a
    /// second.
    pub(super) fn sweep(&self) {
        for watch in self.live.borrow().values() {
            let left = watch.seconds_left.get();
            watch.seconds_left.set(left.saturating_sub(1));
            if left == 0 && watch.verdict.get() != Verdict::Expired {
                let counter = match watch.phase.get() {
                    Phase::Head => &self.counters.slow_heads,
                    Phase::Answering => &self.counters.slow_answers,
                    Phase::Idle => &self.counters.idle_closed,
                };
                counter.set(counter.get() + 1);
                watch.end(Verdict::Expired);
            }
        }
    }

    /// Ends every connection: after its current response, or immediately with `Expired`.
    pub(super) fn end_all(&self, verdict: Verdict) {
        for watch in self.live.borrow().values() {
            watch.end(verdict);
        }
    }
}

impl Listener for Watch {
    fn on_event(&self, flags: EventFlags) {
        if self.readiness.take(flags)
            && let Some(waker) = &*self.waker.borrow()
        {
            waker.wake_by_ref();
        }
        self.end_if_left();
    }
}

impl Watch {
    /// Cancels a long-running response if the client has closed its side.
    fn end_if_left(&self) {
        if self.is_long.get() && self.readiness.has_ended() {
            self.end(Verdict::Expired);
        }
    }

    fn end(&self, verdict: Verdict) {
        self.verdict.set(verdict);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Whether the connection may stay open. Stores `waker`, which is woken when that changes or
    /// when the socket becomes ready for the pending operation.
    pub(super) fn verdict(&self, waker: &Waker) -> Verdict {
        let mut kept = self.waker.borrow_mut();
        if !kept.as_ref().is_some_and(|kept| kept.will_wake(waker)) {
            *kept = Some(waker.clone());
        }
        self.verdict.get()
    }

    /// Counts received bytes. False if the unfinished heads of the core exceed their budget.
    pub(super) fn received(&self, bytes: usize) -> bool {
        match self.phase.get() {
            Phase::Answering => return true,
            Phase::Idle => self.turn(Phase::Head, limits::HEAD_SECONDS),
            Phase::Head => {}
        }
        let total = self.all.head_bytes.get() + bytes;
        if total > limits::HEAD_BYTES_CORE_MAX {
            let counter = &self.all.counters.heads_refused;
            counter.set(counter.get() + 1);
            return false;
        }
        self.all.head_bytes.set(total);
        self.head_bytes.set(self.head_bytes.get() + bytes);
        true
    }

    /// Gives access to the core's receive buffer.
    pub(super) fn with_page<T>(&self, read: impl FnOnce(&mut [u8]) -> T) -> T {
        read(&mut self.all.page.borrow_mut())
    }

    /// Records that the buffer now holds this many bytes of this connection.
    pub(super) fn filled(&self, bytes: usize) {
        self.all.lent.set((self.id, bytes));
    }

    /// What this connection received last, if no other connection has received anything since.
    pub(super) fn last_received(&self) -> Vec<u8> {
        match self.all.lent.get() {
            (id, bytes) if id == self.id => self.all.page.borrow()[..bytes].to_vec(),
            _ => Vec::new(),
        }
    }

    /// A request head is complete and passed to the handler.
    pub(super) fn answering(&self) {
        self.forget_head();
        self.turn(Phase::Answering, limits::ANSWER_SECONDS);
    }

    /// Lets a handler extend the deadline of its response.
    pub(super) fn patience(self: &Rc<Self>) -> DeadlineExtension {
        DeadlineExtension(Rc::clone(self))
    }

    /// The handler has returned a response.
    pub(super) fn answered(&self) {
        self.turn(Phase::Idle, limits::IDLE_SECONDS);
    }

    /// The request was rejected: the client gets a short time to read the error.
    pub(super) fn refused(&self) {
        self.forget_head();
        self.turn(Phase::Idle, limits::REFUSED_SECONDS);
    }

    fn turn(&self, phase: Phase, seconds: u16) {
        self.is_long.set(false);
        self.phase.set(phase);
        self.seconds_left.set(seconds);
    }

    fn forget_head(&self) {
        let bytes = self.head_bytes.take();
        self.all.head_bytes.set(self.all.head_bytes.get() - bytes);
    }
}

/// Lets a handler extend the deadline of the response it is producing.
#[derive(Debug, Clone)]
pub struct DeadlineExtension(Rc<Watch>);

impl DeadlineExtension {
    /// Gives the response this many seconds from now, if that is more than it has left. From then
    /// on the handler is dropped when the client closes its side of the connection.
    pub fn lasts(&self, seconds: u16) {
        if self.0.phase.get() == Phase::Answering {
            let left = self.0.seconds_left.get();
            self.0.seconds_left.set(left.max(seconds));
            self.0.is_long.set(true);
            self.0.end_if_left();
        }
    }

    /// Restarts the client's read timeout after a chunk of a streamed response was sent.
    pub fn goes_on(&self) {
        if self.0.phase.get() == Phase::Idle {
            self.0.seconds_left.set(limits::IDLE_SECONDS);
        }
    }
}

/// Registration of a connection, held by its task; dropping it removes the connection.
#[derive(Debug)]
pub(super) struct Place(Rc<Watch>);

impl Place {
    pub(super) fn watch(&self) -> &Rc<Watch> {
        &self.0
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.0.forget_head();
        self.0.all.live.borrow_mut().remove(&self.0.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(place: &Place) -> Verdict {
        place.watch().verdict(Waker::noop())
    }

    fn sweep(all: &Watches, seconds: u16) {
        (0..seconds).for_each(|_| all.sweep());
    }

    #[test]
    fn each_phase_has_its_deadline() {
        let all = Rc::new(Watches::default());
        let head = all.enter().unwrap();
        let answering = all.enter().unwrap();
        let idle = all.enter().unwrap();
        answering.watch().answering();
        idle.watch().answering();
        idle.watch().answered();
        sweep(&all, limits::HEAD_SECONDS);
        assert_eq!(verdict(&head), Verdict::GoOn);
        sweep(&all, 1);
        assert_eq!(verdict(&head), Verdict::Expired);
        sweep(&all, limits::ANSWER_SECONDS - limits::HEAD_SECONDS);
        assert_eq!((verdict(&answering), verdict(&idle)), (Verdict::Expired, Verdict::Expired));
        let counters = &all.counters;
        let counted = [&counters.slow_heads, &counters.slow_answers, &counters.idle_closed];
        assert_eq!(counted.map(Cell::get), [1, 1, 1]);
    }

    #[test]
    fn a_handler_may_ask_for_more_time_and_only_for_its_answer() {
        let all = Rc::new(Watches::default());
        let place = all.enter().unwrap();
        let patience = place.watch().patience();
        patience.lasts(1_000);
        place.watch().answering();
        patience.lasts(limits::ANSWER_SECONDS + 10);
        patience.lasts(1);
        sweep(&all, limits::ANSWER_SECONDS + 10);
        assert_eq!(verdict(&place), Verdict::GoOn);
        place.watch().answered();
        patience.lasts(1_000);
        sweep(&all, limits::IDLE_SECONDS + 1);
        assert_eq!(verdict(&place), Verdict::Expired);
    }

    #[test]
    fn who_closes_his_side_gets_all_but_long_answers() {
        let all = Rc::new(Watches::default());
        for left_first in [true, false] {
            let place = all.enter().unwrap();
            let watch = place.watch();
            watch.answering();
            if left_first {
                watch.on_event(EventFlags::IN | EventFlags::RDHUP);
                assert_eq!(verdict(&place), Verdict::GoOn);
            }
            watch.patience().lasts(30);
            if !left_first {
                assert_eq!(verdict(&place), Verdict::GoOn);
                watch.on_event(EventFlags::IN | EventFlags::RDHUP);
            }
            assert_eq!(verdict(&place), Verdict::Expired);
        }
    }

    #[test]
    fn single_bytes_do_not_lengthen_a_head() {
        let all = Rc::new(Watches::default());
        let place = all.enter().unwrap();
        for _ in 0..=limits::HEAD_SECONDS {
            assert!(place.watch().received(1));
            all.sweep();
        }
        assert_eq!(verdict(&place), Verdict::Expired);
    }

    #[test]
    fn heads_share_a_budget_and_give_it_back() {
        let all = Rc::new(Watches::default());
        let first = all.enter().unwrap();
        let second = all.enter().unwrap();
        assert!(first.watch().received(limits::HEAD_BYTES_CORE_MAX));
        assert!(!second.watch().received(1));
        assert_eq!(all.counters.heads_refused.get(), 1);
        first.watch().answering();
        assert!(second.watch().received(1));
        // The bytes of a body do not count as a head.
        assert!(first.watch().received(limits::HEAD_BYTES_CORE_MAX));
        drop(second);
        assert_eq!(all.head_bytes.get(), 0);
    }

    #[test]
    fn nobody_sees_what_another_received() {
        let all = Rc::new(Watches::default());
        let (first, second) = (all.enter().unwrap(), all.enter().unwrap());
        assert_eq!(second.watch().last_received(), b"");
        for (place, bytes) in [(&first, b"ab"), (&second, b"cd")] {
            place.watch().with_page(|page| page[..2].copy_from_slice(bytes));
            place.watch().filled(2);
            assert_eq!(place.watch().last_received(), bytes);
        }
        assert_eq!(first.watch().last_received(), b"");
    }

    #[test]
    fn places_are_bounded_and_come_back() {
        let all = Rc::new(Watches::new(3));
        let mut places: Vec<_> = (0..3).map(|_| all.enter().unwrap()).collect();
        assert!(all.enter().is_none());
        places.pop();
        assert!(all.enter().is_some());
    }
}
