//! Responses: a status and a body. The length is known in advance, unless the body is streamed.

use bytes::Bytes;
use futures_lite::{Stream, StreamExt, stream};
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use std::fmt;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// A response body, either fully buffered or streamed. An error in a streamed chunk closes the
/// connection, so the client notices that the body is truncated.
#[derive(Default)]
pub struct ResponseBody {
    full: Option<Bytes>,
    chunks: Option<Pin<Box<dyn Stream<Item = io::Result<Bytes>>>>>,
    /// The pending response; set only in the placeholder that [`deferred_reply`] returns.
    deferred: Option<DeferredReply>,
}

pub type DeferredReply = Pin<Box<dyn Future<Output = Reply>>>;

impl ResponseBody {
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        Self { full: (!bytes.is_empty()).then_some(bytes), ..Self::default() }
    }

    pub fn streamed(chunks: impl Stream<Item = io::Result<Bytes>> + 'static) -> Self {
        Self { chunks: Some(Box::pin(chunks)), ..Self::default() }
    }

    pub fn is_streamed(&self) -> bool {
        self.chunks.is_some()
    }

    pub fn into_stream(self) -> impl Stream<Item = io::Result<Bytes>> + Unpin {
        stream::iter(self.full.map(Ok)).chain(stream::iter(self.chunks).flatten())
    }

    /// Drops `guard` when the complete body has been sent, compressed or abandoned.
    pub fn keep_until_sent(&mut self, guard: impl Send + 'static) {
        struct GuardedBytes<G>(Bytes, G);
        impl<G> AsRef<[u8]> for GuardedBytes<G> {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        self.full = self.full.take().map(|bytes| Bytes::from_owner(GuardedBytes(bytes, guard)));
    }

    /// The complete body; empty if it is streamed.
    pub fn bytes(&self) -> &[u8] {
        self.full.as_deref().unwrap_or_default()
    }
}

impl fmt::Debug for ResponseBody {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.chunks {
            Some(_) => out.write_str("pieces"),
            None => self.full.fmt(out),
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if let Some(bytes) = self.full.take() {
            return Poll::Ready(Some(Ok(Frame::data(bytes))));
        }
        let Some(chunks) = &mut self.chunks else { return Poll::Ready(None) };
        let chunk = ready!(chunks.as_mut().poll_next(cx));
        if chunk.is_none() {
            self.chunks = None;
        }
        Poll::Ready(chunk.map(|chunk| chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.full.is_none() && self.chunks.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match self.chunks {
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.bytes().len() as u64),
        }
    }
}

pub type Reply = Response<ResponseBody>;

pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Reply {
    with_type(status, "text/plain;charset=UTF-8", body)
}

pub fn json(status: StatusCode, body: impl Into<Bytes>) -> Reply {
    with_type(status, "application/json", body)
}

/// Builds a response with the given content type. Sets `nosniff`, because the body may contain
/// client input and browsers must not guess another type.
pub fn with_type(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Reply {
    let body = ResponseBody::new(body);
    let length = body.bytes().len();
    let mut reply = new_reply(status, content_type, body);
    reply.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from(length));
    reply
}

/// Builds a streamed response. Each chunk is produced after the previous one was sent.
pub fn streamed(
    status: StatusCode,
    content_type: &'static str,
    chunks: impl Stream<Item = io::Result<Bytes>> + 'static,
) -> Reply {
    new_reply(status, content_type, ResponseBody::streamed(chunks))
}

/// Wraps a slow response, such as a long poll, so that the connection can free its buffers while it
/// waits. The handler must have read the whole request body, and `reply` must not be deferred
/// again.
pub fn deferred_reply(reply: impl Future<Output = Reply> + 'static) -> Reply {
    Response::new(ResponseBody { deferred: Some(Box::pin(reply)), ..ResponseBody::default() })
}

/// Takes the pending response out of a [`deferred_reply`] placeholder; `None` for other responses.
pub fn take_deferred(reply: &mut Reply) -> Option<DeferredReply> {
    reply.body_mut().deferred.take()
}

fn new_reply(status: StatusCode, content_type: &'static str, body: ResponseBody) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    reply
}

pub fn with_header(mut reply: Reply, name: HeaderName, value: &'static str) -> Reply {
    reply.headers_mut().insert(name, HeaderValue::from_static(value));
    reply
}
