//! gRPC calls handled by tasks of the core, whose requests and output the reactor relays.
//!
//! A stream's task sends its next message only after the previous one was written and the client is
//! not congested. A slow client therefore costs one message, and the task can skip outdated
//! updates. Further client messages wait in the call's bounded [`Inbox`].

mod gate;
mod inbox;

use super::limits::TASK_CALLS_PER_CONNECTION_MAX;
use super::payload_calls::PayloadCalls;
use bytes::Bytes;
use gate::SendGate;
pub use inbox::Inbox;
use inbox::{InboxFullError, InboxQueue, TotalInboxBytes};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor::{self, Task};
use nacre_runtime::heap;
use nacre_shards::key::ConnKey;
use nacre_shards::limits::PUSH_WINDOW;
use nacre_transport::grpc::{CallKind, Message, Method, Status};
use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt;
use std::future::{Future, poll_fn};
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, Waker};

pub trait TaskCallHandler {
    fn method(&self, path: &[u8]) -> Option<Method>;

    /// Handles a unary call without a task, because spawning one costs as much as a shard call.
    /// Gives `reply` back if the call does need a task.
    fn handle_inline(
        self: Rc<Self>,
        _: Method,
        _: &[u8],
        reply: ReplyHandle,
    ) -> Option<ReplyHandle> {
        Some(reply)
    }

    /// Handles one call. The future is dropped when the client cancels.
    fn handle(self: Rc<Self>, call: TaskCall) -> Pin<Box<dyn Future<Output = ()>>>;
}

pub type CallMetadata = Vec<(String, String)>;

/// A call whose first message has arrived.
pub struct TaskCall {
    pub method: Method,
    pub message: Vec<u8>,
    /// The messages after the client's first one. A task that needs none drops the inbox.
    pub inbox: Inbox,
    /// The request's header fields that may carry credentials.
    pub metadata: CallMetadata,
    pub peer: IpAddr,
    pub client: ClientHandle,
}

/// An encoded message: `head`, followed by `shared`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EncodedMessage {
    pub head: Vec<u8>,
    /// The part that many clients share. It is not copied while it is queued.
    pub shared: Bytes,
}

impl EncodedMessage {
    /// Whether there is enough memory to buffer the message. If not, counts a rejection.
    pub fn fits_in_memory(&self) -> bool {
        // The connection makes a copy of the head.
        heap::reserve(self.head.len()).is_some() && heap::admit_backlog(self.shared.len())
    }

    pub(super) fn parts(&self) -> Message<'_> {
        // `ReplyHandle::send` or the caller of `push_admitted` has checked a large message.
        let is_admitted = self.head.len().max(self.shared.len()) > heap::UNCHECKED_BYTES;
        Message { head: &self.head, shared: Some(&self.shared), is_admitted, ..Message::default() }
    }
}

impl From<Vec<u8>> for EncodedMessage {
    fn from(head: Vec<u8>) -> Self {
        Self { head, shared: Bytes::new() }
    }
}

impl From<Bytes> for EncodedMessage {
    fn from(shared: Bytes) -> Self {
        Self { head: Vec::new(), shared }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum CallOutput {
    Reply(EncodedMessage),
    /// A message on a stream that stays open.
    Push(EncodedMessage),
    /// Ends the stream successfully.
    Finish,
    /// Ends the call with an error. `details` is an encoded `google.rpc.Status`, or empty.
    Fail {
        status: Status,
        text: String,
        details: Vec<u8>,
    },
    /// Fails the call with `UNAVAILABLE` and sends GOAWAY. Without GOAWAY, a client behind a load
    /// balancer would retry on the same connection.
    Redirect {
        text: String,
    },
}

/// Above this much pending output, a connection's tasks wait for the client to read. It leaves room
/// for one iteration's messages plus the largest config below the disconnect limit.
const PENDING_BYTES_MAX: usize = 4 << 20;

/// Messages up to this size are not queued behind larger messages of other connections.
const SMALL_BYTES_MAX: usize = PUSH_WINDOW.large_bytes;

/// The state of one core's gRPC calls that are handled by async tasks; cheap to clone.
#[derive(Clone)]
pub struct TaskCalls(Rc<TaskCallsInner>);

type ConnectionMap<T> = HashMap<ConnKey, T, ahash::RandomState>;

struct TaskCallsInner {
    core_waker: Arc<CoreWaker>,
    /// The handlers, each with its first method ID, in ascending order.
    handlers: RefCell<Vec<(u8, Rc<dyn TaskCallHandler>)>>,
    inbox_bytes: TotalInboxBytes,
    output: RefCell<VecDeque<(ConnKey, u32, CallOutput)>>,
    /// Limits the bytes of small messages that tasks may build per event-loop iteration.
    small_gate: SendGate,
    /// Limits large messages and those of unknown size. Its budget counts small messages too.
    large_gate: SendGate,
    blocked: RefCell<HashSet<ConnKey, ahash::RandomState>>,
    /// The metadata of calls whose first message has not arrived, by connection. This map is kept
    /// apart from `running` because it is almost always empty.
    metadata: RefCell<ConnectionMap<VecDeque<(u32, CallMetadata)>>>,
    running: RefCell<ConnectionMap<Vec<RunningCall>>>,
    payloads: PayloadCalls,
}

struct RunningCall {
    stream: u32,
    flow: Rc<StreamBackpressure>,
    inbox: Rc<InboxQueue>,
    /// The call's task. Cancelled on drop.
    _task: Task<()>,
}

#[derive(Debug, Default)]
struct StreamBackpressure {
    is_full: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

impl StreamBackpressure {
    fn mark_writable(&self) {
        self.is_full.set(false);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

pub struct ReplyHandle {
    calls: TaskCalls,
    conn: ConnKey,
    stream: u32,
}

impl ReplyHandle {
    pub fn end(self, output: CallOutput) {
        self.send(output, false);
    }

    fn send(&self, mut output: CallOutput, is_admitted: bool) {
        let shared = &self.calls.0;
        if let CallOutput::Reply(message) | CallOutput::Push(message) = &output {
            let bytes = message.parts().len();
            shared.large_gate.add_bytes(bytes);
            if bytes <= SMALL_BYTES_MAX {
                shared.small_gate.add_bytes(bytes);
            } else if !is_admitted && !message.fits_in_memory() {
                let text = heap::RESPONSE_REJECTED.to_owned();
                output =
                    CallOutput::Fail { status: Status::Unavailable, text, details: Vec::new() };
            }
        }
        shared.output.borrow_mut().push_back((self.conn, self.stream, output));
        shared.core_waker.wake_if_asleep();
    }
}

pub struct ClientHandle {
    reply: ReplyHandle,
    flow: Rc<StreamBackpressure>,
}

impl ClientHandle {
    pub fn end(self, output: CallOutput) {
        self.reply.end(output);
    }

    /// Waits until the core and the connection have capacity for a message of any size. Call it
    /// immediately before building a message that may be large.
    pub async fn wait_for_capacity(&self) {
        self.when_ready(|| (), |()| Some(usize::MAX)).await;
    }

    /// Waits until the core and the connection can accept a message, then returns the result of
    /// `read`. `bytes` estimates the message size from that result, or returns `None` if no message
    /// will be sent. `read` runs again after each wait, so its result is current.
    pub fn when_ready<T>(
        &self,
        mut read: impl FnMut() -> T,
        bytes: impl Fn(&T) -> Option<usize>,
    ) -> impl Future<Output = T> {
        let shared = &self.reply.calls.0;
        let mut tickets = [None; 2];
        poll_fn(move |cx| {
            if shared.blocked.borrow().contains(&self.reply.conn) {
                *self.flow.waker.borrow_mut() = Some(cx.waker().clone());
                return Poll::Pending;
            }
            let state = read();
            let is_admitted = match bytes(&state) {
                None => true,
                Some(..=SMALL_BYTES_MAX) => shared.small_gate.admit(&mut tickets[0], cx.waker()),
                Some(_) => shared.large_gate.admit(&mut tickets[1], cx.waker()),
            };
            if is_admitted { Poll::Ready(state) } else { Poll::Pending }
        })
    }

    /// Sends a message, and waits until the client can accept another.
    pub fn push(&self, message: impl Into<EncodedMessage>) -> impl Future<Output = ()> {
        self.send_and_wait(message.into(), false)
    }

    /// Like [`Self::push`], for a message that has just passed [`EncodedMessage::fits_in_memory`].
    /// A second check could fail, because other cores allocate meanwhile.
    pub fn push_admitted(&self, message: EncodedMessage) -> impl Future<Output = ()> {
        self.send_and_wait(message, true)
    }

    fn send_and_wait(
        &self,
        message: EncodedMessage,
        is_admitted: bool,
    ) -> impl Future<Output = ()> {
        self.flow.is_full.set(true);
        self.reply.send(CallOutput::Push(message), is_admitted);
        poll_fn(|cx| {
            if !self.flow.is_full.get() {
                return Poll::Ready(());
            }
            *self.flow.waker.borrow_mut() = Some(cx.waker().clone());
            Poll::Pending
        })
    }
}

impl fmt::Debug for TaskCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskCalls").finish_non_exhaustive()
    }
}

impl TaskCalls {
    pub fn new(core_waker: Arc<CoreWaker>) -> Self {
        Self(Rc::new(TaskCallsInner {
            payloads: PayloadCalls::new(Arc::clone(&core_waker)),
            core_waker,
            handlers: RefCell::default(),
            inbox_bytes: TotalInboxBytes::default(),
            output: RefCell::default(),
            small_gate: SendGate::default(),
            large_gate: SendGate::default(),
            blocked: RefCell::default(),
            metadata: RefCell::default(),
            running: RefCell::default(),
        }))
    }

    pub(super) fn core_waker(&self) -> Arc<CoreWaker> {
        Arc::clone(&self.0.core_waker)
    }

    /// Returns the state of the Nacos `Payload` requests that are handled by tasks.
    pub fn payloads(&self) -> &PayloadCalls {
        &self.0.payloads
    }

    /// Adds a handler whose method ids start at `first`. Handlers must be added in ascending order.
    pub fn add_handler(&self, first: u8, handler: Rc<dyn TaskCallHandler>) {
        self.0.handlers.borrow_mut().push((first, handler));
    }

    pub fn method_for_path(&self, path: &[u8]) -> Option<Method> {
        self.0.handlers.borrow().iter().find_map(|(_, handler)| handler.method(path))
    }

    fn handler_for(&self, method: Method) -> Option<Rc<dyn TaskCallHandler>> {
        let handlers = self.0.handlers.borrow();
        let found = handlers.iter().rev().find(|(first, _)| *first <= method.id);
        found.map(|(_, handler)| Rc::clone(handler))
    }

    /// Keeps the metadata of a call until its message arrives.
    pub(super) fn store_metadata(&self, conn: ConnKey, stream: u32, metadata: CallMetadata) {
        if metadata.is_empty() {
            return;
        }
        let mut all = self.0.metadata.borrow_mut();
        let calls = all.entry(conn).or_default();
        // A connection cannot have more open calls than this limit, so the oldest call has ended.
        if calls.len() >= TASK_CALLS_PER_CONNECTION_MAX {
            calls.pop_front();
        }
        calls.push_back((stream, metadata));
    }

    fn take_metadata(&self, conn: ConnKey, stream: u32) -> Option<CallMetadata> {
        let mut all = self.0.metadata.borrow_mut();
        let calls = all.get_mut(&conn)?;
        let position = calls.iter().position(|(calls, _)| *calls == stream);
        let metadata = position.and_then(|at| calls.remove(at)).map(|(_, metadata)| metadata);
        if calls.is_empty() {
            all.remove(&conn);
        }
        metadata
    }

    /// Passes a message to the task that handles its call. The first message starts the task.
    pub(super) fn deliver_message(
        &self,
        (conn, stream): (ConnKey, u32),
        method: Method,
        message: &[u8],
        peer: IpAddr,
    ) {
        let Some(handler) = self.handler_for(method) else { return };
        let mut reply = ReplyHandle { calls: self.clone(), conn, stream };
        if method.kind == CallKind::Unary {
            match Rc::clone(&handler).handle_inline(method, message, reply) {
                Some(unused) => reply = unused,
                None => return,
            }
        }
        let message = message.to_vec();
        let mut all = self.0.running.borrow_mut();
        let calls = all.entry(conn).or_default();
        if let Some(running) = calls.iter().find(|running| running.stream == stream) {
            let result = running.inbox.put(message, &self.0.inbox_bytes);
            drop(all);
            if let Err(InboxFullError(text)) = result {
                let status = Status::ResourceExhausted;
                self.fail_call(conn, stream, status, text);
            }
            return;
        }
        let flow = Rc::new(StreamBackpressure::default());
        let client = ClientHandle { reply, flow: Rc::clone(&flow) };
        let metadata = self.take_metadata(conn, stream).unwrap_or_default();
        let queue = Rc::<InboxQueue>::default();
        let inbox = Inbox::new(&queue, &self.0.inbox_bytes);
        let call = TaskCall { method, message, inbox, metadata, peer, client };
        let _task = executor::spawn(handler.handle(call));
        if calls.capacity() == 0 {
            // Save memory: most connections have only one stream, and many are idle.
            calls.reserve_exact(1);
        }
        calls.push(RunningCall { stream, flow, inbox: queue, _task });
    }

    pub(super) fn on_half_close(&self, conn: ConnKey, stream: u32) {
        let all = self.0.running.borrow();
        let running = all.get(&conn).and_then(|all| all.iter().find(|call| call.stream == stream));
        if let Some(running) = running {
            return running.inbox.end_stream();
        }
        drop(all);
        let text = "the client closed the stream without sending a message".to_owned();
        self.fail_call(conn, stream, Status::InvalidArgument, text);
    }

    /// Fails a call from outside its task. The task is dropped once the error is sent.
    fn fail_call(&self, conn: ConnKey, stream: u32, status: Status, text: String) {
        let output = CallOutput::Fail { status, text, details: Vec::new() };
        self.0.output.borrow_mut().push_back((conn, stream, output));
    }

    pub(super) fn drop_call(&self, conn: ConnKey, stream: u32) {
        drop(self.take_metadata(conn, stream));
        let mut all = self.0.running.borrow_mut();
        let Some(calls) = all.get_mut(&conn) else { return };
        let position = calls.iter().position(|running| running.stream == stream);
        let removed = position.map(|at| calls.remove(at));
        if calls.is_empty() {
            all.remove(&conn);
        }
        // Release the borrow first, because dropping a task may re-enter this module.
        drop(all);
        drop(removed);
    }

    pub(super) fn drop_connection(&self, conn: ConnKey) {
        // Few connections have task calls, so skip the lookups in empty maps.
        self.clear_blocked(conn);
        if !self.0.metadata.borrow().is_empty() {
            self.0.metadata.borrow_mut().remove(&conn);
        }
        if !self.0.running.borrow().is_empty() {
            let removed = self.0.running.borrow_mut().remove(&conn);
            drop(removed);
        }
    }

    pub(super) fn pop_output(&self) -> Option<(ConnKey, u32, CallOutput)> {
        let next = self.0.output.borrow_mut().pop_front();
        if next.is_none() {
            self.0.small_gate.end_iteration();
            self.0.large_gate.end_iteration();
        }
        next
    }

    /// True if no task has queued a message or is waiting to build one.
    pub fn is_idle(&self) -> bool {
        self.0.output.borrow().is_empty()
            && self.0.payloads.is_idle()
            && self.0.small_gate.is_idle()
            && self.0.large_gate.is_idle()
    }

    /// Records that a stream's message left its connection congested, with `pending_bytes` of
    /// output waiting. The stream moves to the back, so that the others resume first.
    pub(super) fn on_congested(&self, conn: ConnKey, stream: u32, pending_bytes: usize) {
        if pending_bytes >= PENDING_BYTES_MAX {
            self.0.blocked.borrow_mut().insert(conn);
        }
        if let Some(calls) = self.0.running.borrow_mut().get_mut(&conn)
            && let Some(index) = calls.iter().position(|running| running.stream == stream)
        {
            calls[index..].rotate_left(1);
        }
    }

    fn clear_blocked(&self, conn: ConnKey) {
        let mut blocked = self.0.blocked.borrow_mut();
        if !blocked.is_empty() {
            blocked.remove(&conn);
        }
    }

    /// Resumes `stream` after its message was written, or all streams (`None`) after congestion.
    pub(super) fn resume_streams(&self, conn: ConnKey, stream: Option<u32>) {
        self.clear_blocked(conn);
        let all = self.0.running.borrow();
        let Some(calls) = all.get(&conn) else { return };
        let is_selected =
            |running: &&RunningCall| stream.is_none_or(|stream| running.stream == stream);
        calls.iter().filter(is_selected).for_each(|running| running.flow.mark_writable());
    }
}
