//! Connects the shared gRPC client to a server, decodes its responses and classifies its errors.

use crate::USER_AGENT_NAME;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::settings::connection::ServerEndpoint;
use nacre_proto::standard::Message;
use nacre_transport::outbound::grpc::{self, Client, ClientOptions, ConnectionDriver};
use nacre_transport::outbound::{authority, connect_tokio};
use std::net::IpAddr;

pub const NOT_FOUND: u8 = 5;
pub const PERMISSION_DENIED: u8 = 7;
pub const UNIMPLEMENTED: u8 = 12;
pub const UNAVAILABLE: u8 = 14;
pub const UNAUTHENTICATED: u8 = 16;

/// The client's limit of concurrent calls: twice the server's, to leave room for unread responses.
const CONCURRENT_CALLS: usize = 512;

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error(transparent)]
    Transport(grpc::CallError),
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
    #[error("the server has no quorum, so its data may be outdated")]
    NoQuorum,
    #[error("the response is not valid gRPC; check the server's port")]
    Malformed,
    #[error("the message exceeds {MESSAGE_BYTES_MAX} bytes")]
    TooLarge,
}

impl From<grpc::CallError> for CallError {
    fn from(error: grpc::CallError) -> Self {
        use grpc::CallError::{Http2, Io, Request, Status, TooLarge};
        match error {
            Io(_) | Http2(_) | Request(_) => Self::Transport(error),
            Status { code, message } => Self::Status(code, message),
            TooLarge(_) => Self::TooLarge,
            _ => Self::Malformed,
        }
    }
}

impl CallError {
    /// Turns UNIMPLEMENTED into an error that names the disabled module. Every release implements
    /// the config and naming services, so only `nacos.functionMode` can cause that status.
    pub fn explain_disabled_module(self, path: &str) -> Self {
        let module = ["config", "naming"].into_iter().find(|it| path.split('.').nth(1) == Some(it));
        let module = module.filter(|_| matches!(self, Self::Status(UNIMPLEMENTED, _)));
        module.map_or(self, Self::Disabled)
    }
}

/// Opens a connection. Returns the client, the future that drives it, and the local address.
pub async fn connect(
    server: &ServerEndpoint,
) -> Result<(Client, ConnectionDriver, IpAddr), grpc::CallError> {
    let host = &*server.endpoint.host;
    let stream = connect_tokio(host, server.grpc_port).await?;
    stream.set_nodelay(true)?;
    let local_ip = stream.local_addr()?.ip().to_canonical();
    let options = ClientOptions {
        is_tls: server.trust.is_some(),
        authority: &authority(host, Some(server.grpc_port)),
        user_agent: USER_AGENT_NAME,
        response_bytes_max: MESSAGE_BYTES_MAX,
        concurrent_calls: CONCURRENT_CALLS,
    };
    let (client, connection) = match &server.trust {
        Some(trust) => Client::handshake(trust.connect_h2(host, stream).await?, options).await?,
        None => Client::handshake(stream, options).await?,
    };
    Ok((client, connection, local_ip))
}

pub struct Responses(pub grpc::Responses);

impl Responses {
    /// Reads the next message. The end of the stream is an error, whatever its status.
    pub async fn next<M: Message + Default>(&mut self) -> Result<M, CallError> {
        let message = self.0.next().await?.ok_or(CallError::Closed)?;
        M::decode(message).or(Err(CallError::Malformed))
    }

    pub async fn unary<M: Message + Default>(self) -> Result<M, CallError> {
        M::decode(self.0.into_single_message().await?).or(Err(CallError::Malformed))
    }
}
