//! Unary gRPC calls with small messages. Callers set the deadlines and isolate panics.

use crate::grpc::message::{PREFIX_BYTES, Prefix};
use bytes::Bytes;
use futures_lite::future::{self, BoxedLocal, FutureExt};
use h2::RecvStream;
use h2::client::{Builder, ResponseFuture, SendRequest};
use http::header::{CONTENT_TYPE, TE, USER_AGENT};
use http::uri::{Authority, Scheme};
use http::{HeaderMap, Request, Uri};
use percent_encoding::percent_decode;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// Maximum size of a decoded header list: twice the default of gRPC implementations.
const HEADER_BYTES_MAX: u32 = 16 * 1024;

/// Budget for unread small DATA frames; `h2` closes a connection that exceeds it. Each frame costs
/// up to 256 bytes, and all concurrent calls may complete in one burst.
const FRAME_BUDGET_BYTES: usize = 32 * 1024;
const FRAME_BUDGET_BYTES_PER_CALL: usize = 1024;

/// Why a call has no response message.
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
    /// The response message cannot be decoded. Created by callers, which do the decoding.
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
pub struct Options<'a> {
    /// Selects the `:scheme`; the caller provides the TLS stream.
    pub is_tls: bool,
    pub authority: &'a str,
    pub user_agent: &'static str,
    /// Maximum size of a response body. A larger one fails the call.
    pub response_bytes_max: usize,
    /// The most calls that the caller has in flight; sizes the limits of `h2`.
    pub concurrent_calls: usize,
}

/// Performs the I/O of a connection until it closes. Calls make progress only while it is polled.
pub type Connection = BoxedLocal<()>;

/// Starts calls on one connection.
#[derive(Debug)]
pub struct Client {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
    user_agent: &'static str,
    response_bytes_max: usize,
}

impl Client {
    /// Starts HTTP/2 on an open stream.
    pub async fn handshake(
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        options: Options<'_>,
    ) -> Result<(Self, Connection), CallError> {
        let Options { is_tls, authority, user_agent, response_bytes_max, concurrent_calls } =
            options;
        let authority = authority.parse::<Authority>().map_err(http::Error::from)?;
        let (sender, connection) = Builder::new()
            .enable_push(false)
            .max_header_list_size(HEADER_BYTES_MAX)
            .max_concurrent_reset_streams(concurrent_calls)
            .data_frame_budget(FRAME_BUDGET_BYTES + concurrent_calls * FRAME_BUDGET_BYTES_PER_CALL)
            .handshake(stream)
            .await?;
        let scheme = if is_tls { Scheme::HTTPS } else { Scheme::HTTP };
        // Ignore the connection's error: each in-flight call receives it too.
        let connection = async { drop(connection.await) }.boxed_local();
        Ok((Self { sender, scheme, authority, user_agent, response_bytes_max }, connection))
    }

    /// Queues a request and returns the future of its response message. Dropping the future
    /// cancels the call.
    ///
    /// # Errors
    /// The connection accepts no more calls; nothing was sent.
    pub fn call(
        &self,
        path: &'static str,
        message: &[u8],
    ) -> Result<impl Future<Output = Result<Bytes, CallError>> + use<>, CallError> {
        let uri = Uri::builder().scheme(self.scheme.clone()).authority(self.authority.clone());
        let request = Request::post(uri.path_and_query(path).build()?)
            .header(TE, "trailers")
            .header(CONTENT_TYPE, "application/grpc")
            .header(USER_AGENT, self.user_agent)
            .body(())?;
        // A new handle may queue its stream even if the peer's stream limit is reached.
        let (response, mut body) = self.sender.clone().send_request(request, false)?;
        body.send_data([&Prefix::write(message.len())[..], message].concat().into(), true)?;
        Ok(receive(response, self.response_bytes_max))
    }
}

/// Makes a single call on an open stream.
pub async fn call_once(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    options: Options<'_>,
    path: &'static str,
    message: &[u8],
) -> Result<Bytes, CallError> {
    let (client, connection) = Client::handshake(stream, options).await?;
    let drive = async {
        connection.await;
        future::pending().await
    };
    future::or(client.call(path, message)?, drive).await
}

async fn receive(response: ResponseFuture, bytes_max: usize) -> Result<Bytes, CallError> {
    let (head, stream) = response.await?.into_parts();
    let mut guard = LeakOnPanic(None);
    let stream = guard.0.insert(stream);
    let mut body = Vec::new();
    while let Some(chunk) = stream.data().await {
        let chunk = chunk?;
        if body.len() + chunk.len() > bytes_max {
            return Err(CallError::TooLarge(bytes_max));
        }
        stream.flow_control().release_capacity(chunk.len())?;
        body.extend_from_slice(&chunk);
    }
    let trailers = stream.trailers().await?;
    // A response without a message may carry its status in the headers.
    let status = trailers.as_ref().and_then(status).or_else(|| status(&head.headers));
    match (head.status.as_u16(), status) {
        (200, Some((0, _))) => unframe(body).ok_or(CallError::InvalidMessage),
        (200, Some((code, message))) => Err(CallError::Status { code, message }),
        (200, None) => Err(CallError::NoStatus),
        (http_status, status) => {
            Err(CallError::HttpStatus { http_status, has_grpc_status: status.is_some() })
        }
    }
}

fn status(fields: &HeaderMap) -> Option<(u8, String)> {
    let code = fields.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    let message = fields.get("grpc-message").map_or(&[][..], |value| value.as_bytes());
    Some((code, percent_decode(message).decode_utf8_lossy().into_owned()))
}

fn unframe(body: Vec<u8>) -> Option<Bytes> {
    let (prefix, message) = body.split_first_chunk()?;
    let prefix = Prefix::parse(prefix).ok()?;
    let is_complete = !prefix.compressed && prefix.bytes == message.len();
    is_complete.then(|| Bytes::from(body).slice(PREFIX_BYTES..))
}

/// Leaks a [`RecvStream`] during a panic. Its destructor would panic again on `h2`'s poisoned lock,
/// which aborts the process. The socket is not leaked.
struct LeakOnPanic(Option<RecvStream>);

impl Drop for LeakOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::mem::forget(self.0.take());
        }
    }
}

#[cfg(test)]
mod tests;
