//! Unary and server-streaming gRPC calls. Callers set the deadlines and isolate panics.

use crate::grpc::message::{PREFIX_BYTES, Prefix};
use bytes::Bytes;
use futures_lite::future::{self, BoxedLocal, FutureExt};
use h2::RecvStream;
use h2::client::{Builder, SendRequest};
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE, USER_AGENT};
use http::response::Parts;
use http::uri::{Authority, Scheme};
use http::{HeaderMap, HeaderValue, Request, Uri};
use percent_encoding::percent_decode;
use std::cell::Cell;
use std::io;
use std::rc::Rc;
use tokio::io::{AsyncRead, AsyncWrite};

/// Maximum size of a decoded header list: twice the default of gRPC implementations.
const HEADER_BYTES_MAX: u32 = 16 * 1024;

/// Budget for unread small DATA frames; `h2` closes a connection that exceeds it. Each frame costs
/// up to 256 bytes, and all concurrent calls may complete in one burst.
const FRAME_BUDGET_BYTES: usize = 32 * 1024;
const FRAME_BUDGET_BYTES_PER_CALL: usize = 1024;

/// Bounds of the flow-control window, which is sized to one response. 65,535 is HTTP/2's default.
const WINDOW_BYTES_MIN: usize = 65_535;
const WINDOW_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A protocol violation, RST_STREAM or GOAWAY.
    #[error("HTTP/2 error: {0}")]
    Http2(h2::Error),
    #[error("invalid request: {0}")]
    Request(#[from] http::Error),
    #[error("the response exceeds {0} bytes")]
    TooLarge(usize),
    #[error("HTTP status {http_status}")]
    HttpStatus { http_status: u16, has_grpc_status: bool },
    #[error("gRPC status {code}: {message}")]
    Status { code: u8, message: String },
    #[error("the response has no gRPC status")]
    NoStatus,
    #[error("the response is not exactly one uncompressed message")]
    InvalidMessage,
    /// The response message cannot be decoded. Callers create this error, since they decode.
    #[error("{0}")]
    Decode(String),
}

impl From<h2::Error> for CallError {
    fn from(error: h2::Error) -> Self {
        match error.get_io() {
            Some(io) => Self::Io(io::Error::new(io.kind(), io.to_string())),
            None => Self::Http2(error),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct ClientOptions<'a> {
    /// Selects the `:scheme`; the caller provides the TLS stream.
    pub is_tls: bool,
    pub authority: &'a str,
    pub user_agent: &'static str,
    /// Maximum size of a unary response body or a streamed message. A larger one fails the call.
    pub response_bytes_max: usize,
    /// The maximum number of calls that the caller has in flight; used to size `h2`'s limits.
    pub concurrent_calls: usize,
}

/// Performs the I/O of a connection until it closes. Calls make progress only while it is polled.
pub type ConnectionDriver = BoxedLocal<Result<(), CallError>>;

#[derive(Debug)]
pub struct Client {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
    user_agent: &'static str,
    response_bytes_max: usize,
    received_bytes: Rc<Cell<u64>>,
}

impl Client {
    pub async fn handshake(
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        options: ClientOptions<'_>,
    ) -> Result<(Self, ConnectionDriver), CallError> {
        let ClientOptions { is_tls, authority, user_agent, response_bytes_max, concurrent_calls } =
            options;
        let authority = authority.parse::<Authority>().map_err(http::Error::from)?;
        let window_bytes = response_bytes_max.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX) as u32;
        let (sender, connection) = Builder::new()
            .enable_push(false)
            .initial_window_size(window_bytes)
            .initial_connection_window_size(window_bytes)
            .max_header_list_size(HEADER_BYTES_MAX)
            .max_concurrent_reset_streams(concurrent_calls)
            .data_frame_budget(FRAME_BUDGET_BYTES + concurrent_calls * FRAME_BUDGET_BYTES_PER_CALL)
            .handshake(stream)
            .await?;
        let scheme = if is_tls { Scheme::HTTPS } else { Scheme::HTTP };
        let received_bytes = Rc::default();
        let client =
            Self { sender, scheme, authority, user_agent, response_bytes_max, received_bytes };
        Ok((client, async { Ok(connection.await?) }.boxed_local()))
    }

    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.get()
    }

    /// Queues a request and returns the future of its response. Dropping it cancels the call.
    ///
    /// # Errors
    /// The connection accepts no more calls; nothing was sent.
    pub fn call(
        &self,
        path: &'static str,
        message: &[u8],
    ) -> Result<impl Future<Output = Result<Bytes, CallError>> + use<>, CallError> {
        let responses = self.open(path, message, None)?;
        Ok(async { responses.await?.into_single_message().await })
    }

    /// Like [`Client::call`], but the future completes when the response headers have arrived.
    pub fn open(
        &self,
        path: &'static str,
        message: &[u8],
        authorization: Option<HeaderValue>,
    ) -> Result<impl Future<Output = Result<Responses, CallError>> + use<>, CallError> {
        let uri = Uri::builder().scheme(self.scheme.clone()).authority(self.authority.clone());
        let mut request = Request::post(uri.path_and_query(path).build()?)
            .header(TE, "trailers")
            .header(CONTENT_TYPE, "application/grpc")
            .header(USER_AGENT, self.user_agent)
            .body(())?;
        request.headers_mut().extend(authorization.map(|value| (AUTHORIZATION, value)));
        // A cloned `SendRequest` may queue one stream even if the peer's stream limit is reached.
        let (response, mut body) = self.sender.clone().send_request(request, false)?;
        body.send_data([&Prefix::encode(message.len())[..], message].concat().into(), true)?;
        let (bytes_max, received_bytes) = (self.response_bytes_max, self.received_bytes.clone());
        Ok(async move {
            let (head, stream) = response.await?.into_parts();
            Ok(Responses {
                head,
                stream: Some(stream),
                buffer: Vec::new(),
                bytes_max,
                received_bytes,
            })
        })
    }
}

pub async fn call_once(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    options: ClientOptions<'_>,
    path: &'static str,
    message: &[u8],
) -> Result<Bytes, CallError> {
    let (client, connection) = Client::handshake(stream, options).await?;
    let drive = async {
        // A connection error can be ignored here, because it also fails the call.
        let _ = connection.await;
        future::pending().await
    };
    future::or(client.call(path, message)?, drive).await
}

/// The response messages of a call. Dropping this cancels the call.
#[derive(Debug)]
pub struct Responses {
    head: Parts,
    /// The response body; `None` once it has ended.
    stream: Option<RecvStream>,
    buffer: Vec<u8>,
    bytes_max: usize,
    received_bytes: Rc<Cell<u64>>,
}

impl Responses {
    pub async fn into_single_message(mut self) -> Result<Bytes, CallError> {
        while self.receive_body_chunk().await? {
            if self.buffer.len() > self.bytes_max {
                return Err(CallError::TooLarge(self.bytes_max));
            }
        }
        let message = self.take_message().ok().flatten();
        message.filter(|_| self.buffer.is_empty()).ok_or(CallError::InvalidMessage)
    }

    /// The next message of a stream, or `None` after the status OK. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CallError> {
        loop {
            // The body of an HTTP error contains no messages.
            if self.head.status != 200 {
                return self.check_grpc_status(None).map(|()| None);
            }
            if let Some(message) = self.take_message()? {
                return Ok(Some(message));
            }
            if !self.receive_body_chunk().await? {
                return self.buffer.is_empty().then_some(None).ok_or(CallError::InvalidMessage);
            }
        }
    }

    fn take_message(&mut self) -> Result<Option<Bytes>, CallError> {
        let Some((prefix, rest)) = self.buffer.split_first_chunk() else { return Ok(None) };
        let prefix = Prefix::parse(prefix).ok().filter(|prefix| !prefix.compressed);
        let length = prefix.ok_or(CallError::InvalidMessage)?.bytes;
        if length > self.bytes_max {
            return Err(CallError::TooLarge(self.bytes_max));
        }
        // Move the buffer into the message, so that an idle stream does not retain its capacity.
        let Some(rest) = rest.get(length..).map(<[u8]>::to_vec) else { return Ok(None) };
        let buffer = Bytes::from(std::mem::replace(&mut self.buffer, rest));
        Ok(Some(buffer.slice(PREFIX_BYTES..PREFIX_BYTES + length)))
    }

    /// Appends a chunk to the buffer. Returns false if the call has ended with the status OK.
    async fn receive_body_chunk(&mut self) -> Result<bool, CallError> {
        let Some(stream) = &mut self.stream else { return Ok(false) };
        let Some(chunk) = stream.data().await.transpose()? else {
            let trailers = stream.trailers().await?;
            self.check_grpc_status(trailers.as_ref())?;
            self.stream = None;
            return Ok(false);
        };
        stream.flow_control().release_capacity(chunk.len())?;
        self.received_bytes.update(|bytes| bytes + chunk.len() as u64);
        self.buffer.extend_from_slice(&chunk);
        Ok(true)
    }

    fn check_grpc_status(&self, trailers: Option<&HeaderMap>) -> Result<(), CallError> {
        // A response without a message may carry its status in the headers.
        let grpc_status =
            trailers.and_then(parse_grpc_status).or_else(|| parse_grpc_status(&self.head.headers));
        match (self.head.status.as_u16(), grpc_status) {
            (200, Some((0, _))) => Ok(()),
            (200, Some((code, message))) => Err(CallError::Status { code, message }),
            (200, None) => Err(CallError::NoStatus),
            (http_status, grpc_status) => {
                Err(CallError::HttpStatus { http_status, has_grpc_status: grpc_status.is_some() })
            }
        }
    }
}

impl Drop for Responses {
    /// Leaks the stream during a panic. Its destructor would panic again on `h2`'s poisoned lock,
    /// which aborts the process. The socket is not leaked.
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::mem::forget(self.stream.take());
        }
    }
}

fn parse_grpc_status(fields: &HeaderMap) -> Option<(u8, String)> {
    let code = fields.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    let message = fields.get("grpc-message").map_or(&[][..], |value| value.as_bytes());
    Some((code, percent_decode(message).decode_utf8_lossy().into_owned()))
}

#[cfg(test)]
mod tests;
