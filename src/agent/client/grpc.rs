//! Unary and server-streaming gRPC calls on one HTTP/2 connection.

use crate::http_client::NAME;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::settings::connection::Server;
use bytes::Bytes;
use h2::RecvStream;
use h2::client::{Builder, SendRequest};
use http::header::{AUTHORIZATION, CONTENT_TYPE, TE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request};
use nacre_proto::standard::Message;
use nacre_transport::grpc::message::{PREFIX_BYTES, Prefix};
use nacre_transport::outbound::{authority, connect_tokio};
use percent_encoding::percent_decode;
use std::cell::Cell;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use tokio::io::{AsyncRead, AsyncWrite};

pub const NOT_FOUND: u8 = 5;
pub const PERMISSION_DENIED: u8 = 7;
pub const UNIMPLEMENTED: u8 = 12;
pub const UNAVAILABLE: u8 = 14;
pub const UNAUTHENTICATED: u8 = 16;

const WINDOW_BYTES: u32 = 1 << 20;

/// `h2` closes a connection whose unread small frames exceed this; all watches may respond at once.
const FRAME_BUDGET_BYTES: usize = 512 << 10;

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Http2(#[from] h2::Error),
    #[error(transparent)]
    Request(#[from] http::Error),
    #[error("gRPC status {0}: {1}")]
    Status(u8, String),
    #[error("the server's {0} module is disabled; check its nacos.functionMode")]
    Disabled(&'static str),
    #[error("the server did not respond in time")]
    Timeout,
    #[error("the connection was closed")]
    Closed,
    #[error("the server is not ready")]
    NotServing,
    #[error("the response is not valid gRPC; check the server's port")]
    Malformed,
    #[error("the message exceeds {MESSAGE_BYTES_MAX} bytes")]
    TooLarge,
}

/// Performs the I/O of a channel until the connection closes.
pub type Driver = Pin<Box<dyn Future<Output = Result<(), h2::Error>>>>;

pub struct Channel {
    sender: SendRequest<Bytes>,
    origin: String,
    pub local_ip: IpAddr,
    received_bytes: Rc<Cell<u64>>,
}

impl Channel {
    pub async fn connect(server: &Server) -> Result<(Self, Driver), CallError> {
        let host = &*server.endpoint.host;
        let stream = connect_tokio(host, server.grpc_port).await?;
        stream.set_nodelay(true)?;
        let local_ip = stream.local_addr()?.ip().to_canonical();
        let (sender, driver) = match &server.trust {
            Some(trust) => handshake(trust.connect_h2(host, stream).await?).await?,
            None => handshake(stream).await?,
        };
        let authority = authority(host, Some(server.grpc_port));
        let origin = format!("{}://{authority}", server.endpoint.scheme);
        Ok((Self { sender, origin, local_ip, received_bytes: Rc::default() }, driver))
    }

    /// The bytes of messages that all calls have received.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes.get()
    }

    /// Starts a call and waits for the response headers. Dropping the result cancels the call.
    pub async fn open(
        &self,
        path: &str,
        message: &impl Message,
        authorization: Option<HeaderValue>,
    ) -> Result<Responses, CallError> {
        let mut request = Request::post(format!("{}{path}", self.origin))
            .header(TE, "trailers")
            .header(CONTENT_TYPE, "application/grpc")
            .header(USER_AGENT, NAME)
            .body(())?;
        request.headers_mut().extend(authorization.map(|value| (AUTHORIZATION, value)));
        let (response, mut body) = self.sender.clone().send_request(request, false)?;
        let message = message.encode_to_vec();
        body.send_data([&Prefix::write(message.len())[..], &message].concat().into(), true)?;
        let (head, stream) = response.await?.into_parts();
        match status(&head.headers) {
            Some(error) => Err(disabled_module(path, &error).map_or(error, CallError::Disabled)),
            None if head.status.is_success() => {
                let received_bytes = self.received_bytes.clone();
                Ok(Responses { stream, buffer: Vec::new(), received_bytes })
            }
            None => Err(CallError::Malformed),
        }
    }
}

/// Returns the disabled module that explains an UNIMPLEMENTED error. Every release implements these
/// services, unless its function mode disables them.
fn disabled_module(path: &str, error: &CallError) -> Option<&'static str> {
    let module = ["config", "naming"].into_iter().find(|it| path.split('.').nth(1) == Some(it));
    module.filter(|_| matches!(error, CallError::Status(UNIMPLEMENTED, _)))
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
) -> Result<(SendRequest<Bytes>, Driver), h2::Error> {
    let (sender, connection) = Builder::new()
        .enable_push(false)
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .data_frame_budget(FRAME_BUDGET_BYTES)
        .handshake(stream)
        .await?;
    Ok((sender, Box::pin(connection)))
}

pub struct Responses {
    stream: RecvStream,
    buffer: Vec<u8>,
    received_bytes: Rc<Cell<u64>>,
}

impl Responses {
    /// The next message. The end of the stream is an error, whatever its status.
    pub async fn next<M: Message + Default>(&mut self) -> Result<M, CallError> {
        loop {
            if let Some((prefix, rest)) = self.buffer.split_first_chunk() {
                let prefix = Prefix::parse(prefix).ok().filter(|prefix| !prefix.compressed);
                let length = prefix.ok_or(CallError::Malformed)?.bytes;
                if length > MESSAGE_BYTES_MAX {
                    return Err(CallError::TooLarge);
                }
                if let Some(message) = rest.get(..length) {
                    let message = M::decode(message).or(Err(CallError::Malformed));
                    // A copy, so that an idle stream does not keep the capacity.
                    self.buffer = self.buffer[PREFIX_BYTES + length..].to_vec();
                    return message;
                }
            }
            let Some(chunk) = self.stream.data().await.transpose()? else {
                let trailers = self.stream.trailers().await?;
                return Err(trailers.as_ref().and_then(status).unwrap_or(CallError::Malformed));
            };
            self.stream.flow_control().release_capacity(chunk.len())?;
            self.received_bytes.update(|bytes| bytes + chunk.len() as u64);
            self.buffer.extend_from_slice(&chunk);
        }
    }

    /// The response of a unary call. Reads to the end, so that the stream needs no reset.
    pub async fn single<M: Message + Default>(mut self) -> Result<M, CallError> {
        let message = self.next().await?;
        match self.next::<()>().await {
            Err(CallError::Status(0, _)) => Ok(message),
            Err(error) => Err(error),
            Ok(()) => Err(CallError::Malformed),
        }
    }
}

fn status(fields: &HeaderMap) -> Option<CallError> {
    let code = fields.get("grpc-status")?.to_str().ok()?.parse().ok()?;
    let message = fields.get("grpc-message").map_or(&[][..], HeaderValue::as_bytes);
    Some(CallError::Status(code, percent_decode(message).decode_utf8_lossy().into_owned()))
}
