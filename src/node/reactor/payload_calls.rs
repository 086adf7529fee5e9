//! Nacos gRPC requests that a task handles instead of the shard: AI registry requests, and hashing
//! of large configs. A task may call the shard on behalf of the request's connection. Such a call
//! has an even stream ID, which no client can use, so its response is routed back to the task.

use crate::hooks::hash_content;
use nacre_proto::payload::PayloadView;
use nacre_proto::request::Request;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::executor::{spawn, with_timeout};
use nacre_shards::auth::Subject;
use nacre_shards::key::ConnKey;
use nacre_shards::message::Message;
use nacre_shards::message::body::Body;
use nacre_storage::raft::runtime::{LocalOneshotSender, oneshot_channel};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Timeout of an internal shard call: the shard does not respond once the connection has closed.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Contents up to this size are hashed inline, which takes half a millisecond.
const INLINE_HASH_BYTES_MAX: usize = 256 << 10;

/// Spawns a task for a request. It must cap its own task count, since these queues are unbounded.
pub type PayloadHandler = Box<dyn Fn(PayloadCall<'_>)>;

/// An unauthenticated request from a connection that has completed its setup.
pub struct PayloadCall<'a> {
    pub payload: &'a PayloadView<'a>,
    pub response_kind: &'static str,
    pub peer: IpAddr,
    pub quirks: nacre_proto::quirks::Quirks,
    pub connection: ConnectionHandle,
    pub stream: u32,
}

pub(super) enum PayloadOutput {
    Response(Body),
    Call { publisher: Option<Subject>, author: Option<Box<str>>, request: Box<Request<'static>> },
}

/// A cheaply cloned handle to a core's Nacos gRPC requests that run as tasks, not in the shard.
#[derive(Clone)]
pub struct PayloadCalls(Rc<PayloadCallsInner>);

struct PayloadCallsInner {
    core_waker: Arc<CoreWaker>,
    handler: OnceCell<PayloadHandler>,
    output: RefCell<VecDeque<(ConnKey, u32, PayloadOutput)>>,
    pending: RefCell<HashMap<u32, LocalOneshotSender<Body>>>,
    last_stream: Cell<u32>,
}

/// Whether a stream ID belongs to an internal call. HTTP/2 clients use only odd IDs.
#[inline]
pub(super) fn is_internal_stream(stream: u32) -> bool {
    stream.is_multiple_of(2)
}

impl PayloadCalls {
    pub(super) fn new(core_waker: Arc<CoreWaker>) -> Self {
        let (handler, output, pending, last_stream) = Default::default();
        Self(Rc::new(PayloadCallsInner { core_waker, handler, output, pending, last_stream }))
    }

    pub fn set_handler(&self, handler: PayloadHandler) {
        self.0.handler.get_or_init(|| handler);
    }

    pub(super) fn handler(&self) -> Option<&PayloadHandler> {
        self.0.handler.get()
    }

    pub(super) fn connection(&self, conn: ConnKey) -> ConnectionHandle {
        ConnectionHandle { calls: self.clone(), conn }
    }

    /// Defers a large config publish until a task has hashed its content; returns any other message
    /// unchanged. The node's memory budget limits the number of hashing tasks.
    #[inline]
    pub(super) fn defer_large_publish<'a>(&self, message: Message<'a>) -> Option<Message<'a>> {
        match message {
            Message::Call {
                conn,
                stream,
                author,
                request: Ok(Some(Request::ConfigPublish(publish))),
                ..
            } if publish.content.as_ref().is_some_and(|it| it.len() > INLINE_HASH_BYTES_MAX) => {
                let (connection, mut publish) = (self.connection(conn), publish.into_owned());
                let hash = async move {
                    hash_content(&mut publish).await;
                    let request = Box::new(Request::ConfigPublish(publish));
                    connection
                        .send(stream, PayloadOutput::Call { publisher: None, author, request });
                };
                spawn(hash).detach();
                None
            }
            message => Some(message),
        }
    }

    pub(super) fn pop_output(&self) -> Option<(ConnKey, u32, PayloadOutput)> {
        self.0.output.borrow_mut().pop_front()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.0.output.borrow().is_empty()
    }

    #[cold]
    pub(super) fn complete_internal_call(&self, stream: u32, body: Body) {
        let sender = self.0.pending.borrow_mut().remove(&stream);
        if let Some(sender) = sender {
            // Ignore the error: the waiting task may have timed out.
            _ = sender.try_send(body);
        }
    }
}

#[derive(Clone)]
pub struct ConnectionHandle {
    calls: PayloadCalls,
    conn: ConnKey,
}

impl fmt::Debug for ConnectionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.conn.fmt(f)
    }
}

impl ConnectionHandle {
    pub fn key(&self) -> ConnKey {
        self.conn
    }

    fn send(&self, stream: u32, output: PayloadOutput) {
        self.calls.0.output.borrow_mut().push_back((self.conn, stream, output));
        self.calls.0.core_waker.wake_if_asleep();
    }

    /// Responds to the request on `stream`. A 503 is delayed, to slow down retries.
    pub fn respond(&self, stream: u32, body: Body) {
        self.send(stream, PayloadOutput::Response(body));
    }

    /// Passes a request to the shard on behalf of this connection, without a permission check. The
    /// connection is closed if `user` is later revoked. Returns `None` on timeout.
    pub async fn call(&self, user: Option<Subject>, request: Request<'static>) -> Option<Body> {
        let shared = &self.calls.0;
        let stream = shared.last_stream.get().checked_add(2).unwrap_or(2);
        shared.last_stream.set(stream);
        let (sender, response) = oneshot_channel();
        shared.pending.borrow_mut().insert(stream, sender);
        self.send(
            stream,
            PayloadOutput::Call { publisher: user, author: None, request: Box::new(request) },
        );
        let response = with_timeout(CALL_TIMEOUT, response).await;
        shared.pending.borrow_mut().remove(&stream);
        response?.ok()
    }
}
