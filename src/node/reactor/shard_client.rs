//! Lets the tasks of a core call its shard and await the replies.
//!
//! The tasks and the reactor run on the same thread, so there are no locks and nothing is shared
//! with other cores. A call wakes the reactor, which handles it in its next iteration.

use super::audit::AuditTrail;
use super::limits::{CALLS_IN_FLIGHT_MAX, DATAGRAMS_RECEIVED_MAX};
use crate::audit::{self, Request};
use nacre_proto::code::Code;
use nacre_runtime::channels::CoreWaker;
use nacre_shards::containers::slab::Slab;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// A ticket's low bits are its index in `pending`; the high bits distinguish reuses of the index.
const INDEX_BITS: u32 = 16;

const _: () = assert!(CALLS_IN_FLIGHT_MAX <= 1 << INDEX_BITS);

/// Access to one core's shard; cheap to clone.
#[derive(Debug, Clone)]
pub struct ShardClient(Rc<ClientState>, Option<Rc<Request>>);

#[derive(Debug)]
struct ClientState {
    core_waker: Arc<CoreWaker>,
    inner: RefCell<PendingCalls>,
    audit: AuditTrail,
}

#[derive(Debug, Default)]
struct PendingCalls {
    calls: VecDeque<(u32, Call)>,
    acks: VecDeque<(SocketAddr, u64)>,
    pending: Slab<PendingCall>,
    generation: u32,
}

struct PendingCall {
    ticket: u32,
    reply: Option<CallResult>,
    waker: Option<Waker>,
    /// A callback that receives the reply, if no task awaits it.
    then: Option<Box<dyn FnOnce(CallResult)>>,
}

impl fmt::Debug for PendingCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiting").field("ticket", &self.ticket).finish_non_exhaustive()
    }
}

impl ShardClient {
    pub fn new(core_waker: Arc<CoreWaker>) -> Self {
        let (inner, audit) = (RefCell::default(), AuditTrail::default());
        Self(Rc::new(ClientState { core_waker, inner, audit }), None)
    }

    /// Returns a client whose writes the audit log attributes to the server component `api`.
    pub fn for_component(&self, api: &'static str) -> Self {
        Self(self.0.clone(), Some(Request::for_server_component(api)))
    }

    pub(super) fn audit(&self) -> &AuditTrail {
        &self.0.audit
    }

    /// Queues a call immediately, not when first polled, and returns a future for the reply.
    /// Dropping the future discards the reply, but the call is still executed. Rejected if
    /// [`CALLS_IN_FLIGHT_MAX`] calls are pending.
    pub fn call(&self, call: Call) -> ReplyFuture<'_> {
        self.start_call(call, None)
    }

    /// Like [`Self::call`], but a rejection is an error.
    ///
    /// This is not an `async fn`, which would delay sending the call until the first poll.
    #[inline]
    pub fn try_call(&self, call: Call) -> impl Future<Output = Result<CallResult, CallError>> {
        let pending = self.call(call);
        async {
            match pending.await {
                CallResult::Rejected(rejection) => Err(rejection),
                reply => Ok(reply),
            }
        }
    }

    /// Like [`ShardClient::call`], for long polls: if the future is dropped before the reply,
    /// `cancel` is sent so that the shard releases the call.
    pub fn call_cancellable(&self, call: Call, cancel: Call) -> ReplyFuture<'_> {
        self.start_call(call, Some(Box::new(cancel)))
    }

    /// Like [`ShardClient::call`], but passes the reply to `then`. This avoids spawning a task.
    pub fn call_with_callback(&self, call: Call, then: impl FnOnce(CallResult) + 'static) {
        let Some(ticket) = self.allocate_ticket() else { return then(server_busy_result()) };
        self.0.inner.borrow_mut().pending[ticket_index(ticket)].then = Some(Box::new(then));
        self.submit(ticket, call);
    }

    fn start_call(&self, call: Call, cancel: Option<Box<Call>>) -> ReplyFuture<'_> {
        let ticket = self.allocate_ticket();
        if let Some(ticket) = ticket {
            self.submit(ticket, call);
        }
        ReplyFuture { shard_client: self, ticket, cancel }
    }

    fn submit(&self, ticket: u32, call: Call) {
        self.0.inner.borrow_mut().calls.push_back((ticket, call));
        self.0.core_waker.wake_if_asleep();
    }

    fn allocate_ticket(&self) -> Option<u32> {
        let mut inner = self.0.inner.borrow_mut();
        if inner.pending.len() >= CALLS_IN_FLIGHT_MAX {
            return None;
        }
        inner.generation = inner.generation.wrapping_add(1);
        let generation = inner.generation << INDEX_BITS;
        let index =
            inner.pending.insert(PendingCall { ticket: 0, reply: None, waker: None, then: None });
        inner.pending[index].ticket = generation | index;
        if let Some(request) = audit::current().or_else(|| self.1.clone()) {
            self.0.audit.begin_task_call(generation | index, request);
        }
        Some(generation | index)
    }

    /// Queues a datagram acknowledgement. Drops it if the queue is full, which UDP permits.
    pub fn queue_datagram_ack(&self, from: SocketAddr, number: u64) {
        let mut inner = self.0.inner.borrow_mut();
        if inner.acks.len() < DATAGRAMS_RECEIVED_MAX {
            inner.acks.push_back((from, number));
            drop(inner);
            self.0.core_waker.wake_if_asleep();
        }
    }

    pub fn take_call(&self) -> Option<(u32, Call)> {
        self.0.inner.borrow_mut().calls.pop_front()
    }

    /// The number of calls that wait for [`Self::take_call`].
    pub fn queue_len(&self) -> usize {
        self.0.inner.borrow().calls.len()
    }

    pub fn take_datagram_ack(&self) -> Option<(SocketAddr, u64)> {
        self.0.inner.borrow_mut().acks.pop_front()
    }

    pub fn is_idle(&self) -> bool {
        let inner = self.0.inner.borrow();
        inner.calls.is_empty() && inner.acks.is_empty()
    }

    pub fn in_flight(&self) -> usize {
        self.0.inner.borrow().pending.len()
    }

    #[cfg(test)]
    fn has_replies(&self) -> bool {
        self.0.inner.borrow().pending.iter().any(|(_, call)| call.reply.is_some())
    }

    pub fn complete(&self, ticket: u32, reply: CallResult) {
        let mut inner = self.0.inner.borrow_mut();
        let call = inner.pending.get_mut(ticket_index(ticket)).filter(|call| call.ticket == ticket);
        let Some(call) = call else { return };
        if let Some(then) = call.then.take() {
            inner.pending.remove(ticket_index(ticket));
            drop(inner);
            return then(reply);
        }
        call.reply = Some(reply);
        if let Some(waker) = call.waker.take() {
            drop(inner);
            waker.wake();
        }
    }
}

#[derive(Debug)]
pub struct ReplyFuture<'a> {
    shard_client: &'a ShardClient,
    /// The call's ticket; `None` if the in-flight limit was reached.
    ticket: Option<u32>,
    /// The cancellation that is sent to the shard if the future is dropped before the reply.
    cancel: Option<Box<Call>>,
}

fn server_busy_result() -> CallResult {
    CallResult::Rejected(CallError::busy("Server is busy, please try again later."))
}

fn ticket_index(ticket: u32) -> u32 {
    ticket & ((1 << INDEX_BITS) - 1)
}

impl Future for ReplyFuture<'_> {
    type Output = CallResult;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<CallResult> {
        let shard_client = self.shard_client;
        let Some(ticket) = self.ticket else {
            return Poll::Ready(server_busy_result());
        };
        let mut inner = shard_client.0.inner.borrow_mut();
        let call = &mut inner.pending[ticket_index(ticket)];
        if let Some(reply) = call.reply.take() {
            self.cancel = None;
            return Poll::Ready(reply);
        }
        call.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for ReplyFuture<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut inner = self.shard_client.0.inner.borrow_mut();
        let unread = inner.pending.remove(ticket_index(ticket)).and_then(|removed| removed.reply);
        drop(inner);
        if let Some(cancel) = self.cancel.take().filter(|_| unread.is_none()) {
            self.shard_client.audit().end_task_call(ticket);
            self.shard_client.submit(ticket, *cancel);
        }
    }
}

/// The error for a shard reply whose type does not match the call (a bug).
pub fn unexpected_result(reply: &CallResult) -> CallError {
    debug_assert!(false, "unexpected reply: {reply:?}");
    CallError::new(ErrorKind::Failed, Code::ServerError, "internal error: unexpected response type")
}

/// Like [`unexpected_result`], for a reply of any other type.
pub fn unexpected_reply() -> CallError {
    CallError::new(ErrorKind::Failed, Code::ServerError, "internal error: unexpected response type")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{block_on, poll_once};
    use nacre_runtime::engine::event_fd;
    use nacre_shards::message::call::RawName;
    use nacre_shards::message::result::ErrorKind;

    fn shard_client() -> ShardClient {
        ShardClient::new(Arc::new(CoreWaker::new(event_fd().unwrap())))
    }

    fn call() -> Call {
        Call::Delete { name: RawName::default() }
    }

    #[test]
    fn completed_call_frees_its_slot_in_the_pending_call_table() {
        let shard_client = shard_client();
        let mut future = Box::pin(shard_client.call(call()));
        assert!(block_on(poll_once(&mut future)).is_none());
        let (ticket, _) = shard_client.take_call().expect("handed in");
        assert!(shard_client.take_call().is_none() && shard_client.is_idle());
        assert!(!shard_client.has_replies());
        shard_client.complete(ticket, CallResult::Done);
        assert!(shard_client.has_replies());
        assert_eq!(block_on(future), CallResult::Done);
        assert_eq!((shard_client.in_flight(), shard_client.has_replies()), (0, false));
        // A late second reply is dropped, even if another call uses the same index now.
        let mut next = Box::pin(shard_client.call(call()));
        assert!(block_on(poll_once(&mut next)).is_none());
        shard_client.complete(ticket, CallResult::UnknownInstance);
        assert!(block_on(poll_once(&mut next)).is_none());
    }

    #[test]
    fn callback_receives_the_reply_once() {
        let shard_client = shard_client();
        let seen = Rc::<RefCell<Vec<CallResult>>>::default();
        let then = Rc::clone(&seen);
        shard_client.call_with_callback(call(), move |reply| then.borrow_mut().push(reply));
        let (ticket, _) = shard_client.take_call().expect("handed in");
        assert!(seen.borrow().is_empty());
        shard_client.complete(ticket, CallResult::Done);
        shard_client.complete(ticket, CallResult::UnknownInstance);
        assert_eq!(*seen.borrow(), [CallResult::Done]);
        assert_eq!((shard_client.in_flight(), shard_client.has_replies()), (0, false));
    }

    #[test]
    fn dropped_call_frees_its_slot_in_the_pending_call_table() {
        let shard_client = shard_client();
        let mut future = Box::pin(shard_client.call(call()));
        assert!(block_on(poll_once(&mut future)).is_none());
        drop(future);
        assert_eq!(shard_client.in_flight(), 0);
        let (ticket, _) = shard_client.take_call().expect("the call is still executed");
        shard_client.complete(ticket, CallResult::Done);
    }

    #[test]
    fn dropped_long_poll_sends_one_cancellation() {
        let shard_client = shard_client();
        let mut future = Box::pin(shard_client.call_cancellable(call(), call()));
        assert!(block_on(poll_once(&mut future)).is_none());
        let (ticket, _) = shard_client.take_call().expect("handed in");
        drop(future);
        assert_eq!(shard_client.take_call(), Some((ticket, call())), "the cancellation is queued");
        // Once the reply has arrived, read or not, dropping the future sends no cancellation.
        for read in [false, true] {
            let mut future = Box::pin(shard_client.call_cancellable(call(), call()));
            assert!(block_on(poll_once(&mut future)).is_none());
            let (ticket, _) = shard_client.take_call().expect("handed in");
            shard_client.complete(ticket, CallResult::Done);
            if read {
                assert_eq!(block_on(&mut future), CallResult::Done);
            }
            drop(future);
            assert_eq!((shard_client.take_call(), shard_client.has_replies()), (None, false));
        }
    }

    #[test]
    fn full_queue_rejects_calls() {
        let shard_client = shard_client();
        let mut all: Vec<_> =
            (0..CALLS_IN_FLIGHT_MAX).map(|_| Box::pin(shard_client.call(call()))).collect();
        for future in &mut all {
            assert!(block_on(poll_once(future)).is_none());
        }
        match block_on(shard_client.call(call())) {
            CallResult::Rejected(error) => assert_eq!(error.reason, ErrorKind::Busy),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn datagram_ack_queue_is_bounded() {
        let shard_client = shard_client();
        for number in 0..=DATAGRAMS_RECEIVED_MAX as u64 {
            shard_client.queue_datagram_ack("127.0.0.1:1".parse().unwrap(), number);
        }
        let taken = std::iter::from_fn(|| shard_client.take_datagram_ack()).count();
        assert_eq!(taken, DATAGRAMS_RECEIVED_MAX);
    }
}
