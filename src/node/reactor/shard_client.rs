//! Lets the tasks of a core call its shard and await the replies.
//!
//! The tasks and the reactor run on the same thread, so there are no locks and nothing is shared
//! with other cores. The reactor takes a call in its next turn; if it sleeps, it is woken.

use super::audit::AuditTrail;
use super::limits::{CALLS_UNDER_WAY_MAX, DATAGRAMS_RECEIVED_MAX};
use crate::audit::{self, Request};
use nacre_runtime::channels::CoreWaker;
use nacre_shards::containers::slab::Slab;
use nacre_shards::message::answer::{Answer, Refused};
use nacre_shards::message::call::Call;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// Low bits of a ticket: the index in `pending`. The high bits distinguish successive calls that
/// used the same index.
const PLACE_BITS: u32 = 16;

const _: () = assert!(CALLS_UNDER_WAY_MAX <= 1 << PLACE_BITS);

/// Access to one core's shard; cheap to clone.
#[derive(Debug, Clone)]
pub struct ShardClient(Rc<Shared>, Option<Rc<Request>>);

#[derive(Debug)]
struct Shared {
    core_waker: Arc<CoreWaker>,
    inner: RefCell<Inner>,
    audit: AuditTrail,
}

#[derive(Debug, Default)]
struct Inner {
    calls: VecDeque<(u32, Call)>,
    acks: VecDeque<(SocketAddr, u64)>,
    waiting: Slab<Waiting>,
    turns: u32,
}

struct Waiting {
    ticket: u32,
    answer: Option<Answer>,
    waker: Option<Waker>,
    /// Callback that receives the reply instead of a task.
    then: Option<Box<dyn FnOnce(Answer)>>,
}

impl fmt::Debug for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").field("ticket", &self.ticket).finish_non_exhaustive()
    }
}

impl ShardClient {
    /// For the core that this [`CoreWaker`] wakes.
    pub fn new(core_waker: Arc<CoreWaker>) -> Self {
        let (inner, audit) = (RefCell::default(), AuditTrail::default());
        Self(Rc::new(Shared { core_waker, inner, audit }), None)
    }

    /// A client whose writes the audit log attributes to this part of the server.
    pub fn for_component(&self, api: &'static str) -> Self {
        Self(self.0.clone(), Some(Request::from_component(api)))
    }

    pub(super) fn audit(&self) -> &AuditTrail {
        &self.0.audit
    }

    /// Queues a call immediately, not when first polled, and returns a future for the reply.
    /// Dropping the future discards the reply, but the call is still executed. Rejected if
    /// [`CALLS_IN_FLIGHT_MAX`] calls are pending.
    pub fn ask(&self, call: Call) -> Asked<'_> {
        self.asked(call, None)
    }

    /// Like [`ShardClient::call`], for long polls: if the future is dropped before the reply,
    /// `cancel` is sent so that the shard releases the call.
    pub fn ask_held(&self, call: Call, leave: Call) -> Asked<'_> {
        self.asked(call, Some(Box::new(leave)))
    }

    /// Like [`ShardClient::call`], but the reactor passes the reply to `then`, which is cheaper
    /// than a task.
    pub fn ask_then(&self, call: Call, then: impl FnOnce(Answer) + 'static) {
        let Some(ticket) = self.enter() else { return then(busy()) };
        self.0.inner.borrow_mut().waiting[place_of(ticket)].then = Some(Box::new(then));
        self.submit(ticket, call);
    }

    fn asked(&self, call: Call, leave: Option<Box<Call>>) -> Asked<'_> {
        let ticket = self.enter();
        if let Some(ticket) = ticket {
            self.submit(ticket, call);
        }
        Asked { shard_client: self, ticket, leave }
    }

    fn submit(&self, ticket: u32, call: Call) {
        self.0.inner.borrow_mut().calls.push_back((ticket, call));
        self.0.core_waker.wake_if_asleep();
    }

    fn enter(&self) -> Option<u32> {
        let mut inner = self.0.inner.borrow_mut();
        if inner.waiting.len() >= CALLS_UNDER_WAY_MAX {
            return None;
        }
        inner.turns = inner.turns.wrapping_add(1);
        let turn = inner.turns << PLACE_BITS;
        let place =
            inner.waiting.insert(Waiting { ticket: 0, answer: None, waker: None, then: None });
        inner.waiting[place].ticket = turn | place;
        if let Some(request) = audit::current().or_else(|| self.1.clone()) {
            self.0.audit.begin_task_call(turn | place, request);
        }
        Some(turn | place)
    }

    /// Queues the acknowledgement of a datagram. Beyond the limit it is dropped, as UDP may do
    /// anyway.
    pub fn acknowledged(&self, from: SocketAddr, number: u64) {
        let mut inner = self.0.inner.borrow_mut();
        if inner.acks.len() < DATAGRAMS_RECEIVED_MAX {
            inner.acks.push_back((from, number));
            drop(inner);
            self.0.core_waker.wake_if_asleep();
        }
    }

    /// The next call, for the reactor.
    pub fn take_call(&self) -> Option<(u32, Call)> {
        self.0.inner.borrow_mut().calls.pop_front()
    }

    /// The next acknowledgement, for the reactor.
    pub fn take_ack(&self) -> Option<(SocketAddr, u64)> {
        self.0.inner.borrow_mut().acks.pop_front()
    }

    /// True if nothing is queued for the reactor.
    pub fn is_idle(&self) -> bool {
        let inner = self.0.inner.borrow();
        inner.calls.is_empty() && inner.acks.is_empty()
    }

    /// Number of calls that await their reply.
    pub fn in_flight(&self) -> usize {
        self.0.inner.borrow().waiting.len()
    }

    /// True if a reply has not been taken by its task yet.
    #[cfg(test)]
    fn has_answers(&self) -> bool {
        self.0.inner.borrow().waiting.iter().any(|(_, waiting)| waiting.answer.is_some())
    }

    /// Delivers the reply to a call. Called by the reactor.
    pub fn answer(&self, ticket: u32, answer: Answer) {
        let mut inner = self.0.inner.borrow_mut();
        let waiting =
            inner.waiting.get_mut(place_of(ticket)).filter(|waiting| waiting.ticket == ticket);
        let Some(waiting) = waiting else { return };
        if let Some(then) = waiting.then.take() {
            inner.waiting.remove(place_of(ticket));
            drop(inner);
            return then(answer);
        }
        waiting.answer = Some(answer);
        if let Some(waker) = waiting.waker.take() {
            drop(inner);
            waker.wake();
        }
    }
}

/// The future of a call's reply.
#[derive(Debug)]
pub struct Asked<'a> {
    shard_client: &'a ShardClient,
    /// `None`: the limit was reached.
    ticket: Option<u32>,
    /// Sent to the shard if the future is dropped before the reply.
    leave: Option<Box<Call>>,
}

fn busy() -> Answer {
    Answer::Refused(Refused::busy("Server is busy, please try again later."))
}

fn place_of(ticket: u32) -> u32 {
    ticket & ((1 << PLACE_BITS) - 1)
}

impl Future for Asked<'_> {
    type Output = Answer;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Answer> {
        let shard_client = self.shard_client;
        let Some(ticket) = self.ticket else {
            return Poll::Ready(busy());
        };
        let mut inner = shard_client.0.inner.borrow_mut();
        let waiting = &mut inner.waiting[place_of(ticket)];
        if let Some(answer) = waiting.answer.take() {
            self.leave = None;
            return Poll::Ready(answer);
        }
        waiting.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut inner = self.shard_client.0.inner.borrow_mut();
        let unseen = inner.waiting.remove(place_of(ticket)).and_then(|gone| gone.answer);
        drop(inner);
        if let Some(leave) = self.leave.take().filter(|_| unseen.is_none()) {
            self.shard_client.audit().end_task_call(ticket);
            self.shard_client.submit(ticket, *leave);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{block_on, poll_once};
    use nacre_runtime::engine::event_fd;
    use nacre_shards::message::answer::Reason;
    use nacre_shards::message::call::Name;

    fn shard_client() -> ShardClient {
        ShardClient::new(Arc::new(CoreWaker::new(event_fd().unwrap())))
    }

    fn call() -> Call {
        Call::Delete { name: Name::default() }
    }

    #[test]
    fn a_call_is_taken_answered_and_its_place_used_again() {
        let shard_client = shard_client();
        let mut asked = Box::pin(shard_client.ask(call()));
        assert!(block_on(poll_once(&mut asked)).is_none());
        let (ticket, _) = shard_client.take_call().expect("handed in");
        assert!(shard_client.take_call().is_none() && shard_client.is_idle());
        assert!(!shard_client.has_answers());
        shard_client.answer(ticket, Answer::Done);
        assert!(shard_client.has_answers());
        assert_eq!(block_on(asked), Answer::Done);
        assert_eq!((shard_client.in_flight(), shard_client.has_answers()), (0, false));
        // A late second reply is dropped, even if another call uses the same index now.
        let mut next = Box::pin(shard_client.ask(call()));
        assert!(block_on(poll_once(&mut next)).is_none());
        shard_client.answer(ticket, Answer::UnknownInstance);
        assert!(block_on(poll_once(&mut next)).is_none());
    }

    #[test]
    fn a_function_takes_the_answer_at_once() {
        let shard_client = shard_client();
        let seen = Rc::<RefCell<Vec<Answer>>>::default();
        let then = Rc::clone(&seen);
        shard_client.ask_then(call(), move |answer| then.borrow_mut().push(answer));
        let (ticket, _) = shard_client.take_call().expect("handed in");
        assert!(seen.borrow().is_empty());
        shard_client.answer(ticket, Answer::Done);
        shard_client.answer(ticket, Answer::UnknownInstance);
        assert_eq!(*seen.borrow(), [Answer::Done]);
        assert_eq!((shard_client.in_flight(), shard_client.has_answers()), (0, false));
    }

    #[test]
    fn who_leaves_gives_his_place_back() {
        let shard_client = shard_client();
        let mut asked = Box::pin(shard_client.ask(call()));
        assert!(block_on(poll_once(&mut asked)).is_none());
        drop(asked);
        assert_eq!(shard_client.in_flight(), 0);
        let (ticket, _) = shard_client.take_call().expect("it is carried out");
        shard_client.answer(ticket, Answer::Done);
    }

    #[test]
    fn who_leaves_what_is_held_says_so_once() {
        let shard_client = shard_client();
        let mut asked = Box::pin(shard_client.ask_held(call(), call()));
        assert!(block_on(poll_once(&mut asked)).is_none());
        let (ticket, _) = shard_client.take_call().expect("handed in");
        drop(asked);
        assert_eq!(shard_client.take_call(), Some((ticket, call())), "nobody waits any more");
        // After a reply, read or not, dropping the future sends nothing.
        for read in [false, true] {
            let mut asked = Box::pin(shard_client.ask_held(call(), call()));
            assert!(block_on(poll_once(&mut asked)).is_none());
            let (ticket, _) = shard_client.take_call().expect("handed in");
            shard_client.answer(ticket, Answer::Done);
            if read {
                assert_eq!(block_on(&mut asked), Answer::Done);
            }
            drop(asked);
            assert_eq!((shard_client.take_call(), shard_client.has_answers()), (None, false));
        }
    }

    #[test]
    fn a_full_queue_refuses() {
        let shard_client = shard_client();
        let mut all: Vec<_> =
            (0..CALLS_UNDER_WAY_MAX).map(|_| Box::pin(shard_client.ask(call()))).collect();
        for asked in &mut all {
            assert!(block_on(poll_once(asked)).is_none());
        }
        match block_on(shard_client.ask(call())) {
            Answer::Refused(refused) => assert_eq!(refused.reason, Reason::Busy),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn acknowledgements_are_bounded() {
        let shard_client = shard_client();
        for number in 0..=DATAGRAMS_RECEIVED_MAX as u64 {
            shard_client.acknowledged("127.0.0.1:1".parse().unwrap(), number);
        }
        let taken = std::iter::from_fn(|| shard_client.take_ack()).count();
        assert_eq!(taken, DATAGRAMS_RECEIVED_MAX);
    }
}
