//! A Nacos gRPC client for tests: blocking calls, a queue of pushes, configurable acknowledgements.
//!
//! One background thread drives the sockets of all clients. Test threads wait only on channels with
//! a deadline, so an unresponsive server causes a [`ClientError::Timeout`] instead of a hang.
//! HTTP/2 comes from the `h2` crate, which the server does not use for gRPC.

mod calls;
pub mod clock;
pub mod envelope;
mod error;
pub mod gzip;
pub mod http2;
pub mod messages;
pub mod raw;
mod session;
mod socket;
mod stream;

pub use calls::{ServiceName, instance, sorted_addrs};
pub use error::ClientError;

use nacre_proto::client::push::SetupAckRequest;
use nacre_proto::client::request::{ConnectionSetupRequest, ServerCheckRequest};
use nacre_proto::client::response::{Response, ServerCheckResponse};
use nacre_proto::client::{Map, NamedMessage};
use session::{Command, Session};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// Capacity of the push queue; overflow is dropped and counted by [`Client::dropped_push_count`].
/// Kept small: each client allocates the whole queue, and some tests have thousands of clients.
pub const PUSHES_MAX: usize = 2_048;

/// Timeout of a call. SDKs wait 3 s; the margin is for busy test machines.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of the connection setup and of a graceful close. The Java SDK waits 5 s for the setup.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The SDK identity and connection setup behaviour of a client (`grpc-protocol.md` 7).
#[derive(Debug, Clone)]
pub struct Profile {
    pub version: String,
    /// The `tenant` of the setup request. `None` omits it, as Java's naming client does.
    pub tenant: Option<String>,
    /// The connection labels, including `source` and `module`.
    pub labels: Map,
    /// If `None`, the setup has no ability table and the server sends no `SetupAckRequest`.
    pub ability_table: Option<BTreeMap<String, bool>>,
    /// `Metadata.clientIp` of every request.
    pub client_ip: String,
    /// Metadata headers of every unary call (a call may add its own).
    pub headers: Vec<(String, String)>,
    /// The `grpc-accept-encoding` of every call. `None` omits it.
    pub accept_encoding: Option<&'static str>,
    /// Whether to send a `ServerCheckRequest` first. Without it the connection id is unknown.
    pub server_check: bool,
    /// Whether to open the push stream and send the setup request. If not, only unary calls work.
    pub setup: bool,
}

impl Default for Profile {
    fn default() -> Self {
        Self::for_module("naming")
    }
}

impl Profile {
    /// The profile of a Java 3.1.1 client for one module (`naming`, `config`, `lock` or `ai`).
    pub fn for_module(for_module: &str) -> Self {
        let labels = [
            ("source", "sdk"),
            ("module", for_module),
            ("AppName", "unknown"),
            ("tls.enable", "false"),
        ];
        let abilities = ["agent", "fuzzyWatch", "lock", "mcp"];
        Self {
            version: "Nacos-Java-Client:v3.1.1".into(),
            tenant: None,
            labels: labels.into_iter().map(|(k, v)| (k.into(), v.into())).collect(),
            ability_table: Some(abilities.into_iter().map(|key| (key.into(), true)).collect()),
            client_ip: "127.0.0.1".into(),
            headers: vec![("app".into(), "unknown".into())],
            accept_encoding: Some("gzip"),
            server_check: true,
            setup: true,
        }
    }

    /// This profile without an ability table, as sent by the Go SDK 2.3.2 and old clients.
    pub fn without_abilities(mut self) -> Self {
        self.ability_table = None;
        self
    }

    /// This profile without `grpc-accept-encoding`, like the Go and Rust SDKs. A compressed message
    /// then fails its call, or ends the push stream.
    pub fn without_gzip(mut self) -> Self {
        self.accept_encoding = None;
        self
    }

    fn setup_request(&self) -> ConnectionSetupRequest {
        ConnectionSetupRequest {
            client_version: self.version.clone(),
            tenant: self.tenant.clone(),
            labels: self.labels.clone(),
            ability_table: self.ability_table.clone(),
            ..ConnectionSetupRequest::default()
        }
    }
}

/// How pushes are acknowledged. For liveness probes, see [`Client::set_responds_to_detection`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AckMode {
    /// Acknowledge each push as soon as it is read.
    #[default]
    Auto,
    /// Acknowledge each push after this delay.
    Delay(Duration),
    /// The test acknowledges pushes itself with [`Client::ack`].
    Manual,
}

/// A request that the server sent to this client on the bidirectional stream.
#[derive(Debug, Clone)]
pub struct Push {
    /// The message type, from the `Metadata.type` field of the payload.
    pub kind: String,
    pub body: Vec<u8>,
    /// Whether the message arrived compressed. `body` is always plain.
    pub is_compressed: bool,
    /// The size of the gRPC message as it arrived, with its prefix.
    pub wire_bytes: usize,
    /// The `requestId` field of the push's body; `None` for a `SetupAckRequest`.
    pub request_id: Option<String>,
    pub at: Instant,
}

impl Push {
    pub fn parse<M: NamedMessage>(&self) -> Result<M, ClientError> {
        if self.kind != M::NAME {
            return Err(ClientError::WrongKind { expected: M::NAME, got: self.kind.clone() });
        }
        Ok(serde_json::from_slice(&self.body)?)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallResponse {
    /// The message type, from the `Metadata.type` field of the payload.
    pub kind: String,
    pub body: Vec<u8>,
    /// Whether the message arrived compressed. `body` is always plain.
    pub is_compressed: bool,
    /// The size of the gRPC message as it arrived, with its prefix.
    pub wire_bytes: usize,
}

impl CallResponse {
    pub fn parse_status(&self) -> Result<Response, ClientError> {
        Ok(serde_json::from_slice(&self.body)?)
    }

    pub fn json(&self) -> Result<serde_json::Value, ClientError> {
        Ok(serde_json::from_slice(&self.body)?)
    }

    /// Parses the body as `R` if `resultCode` is 200; otherwise returns [`ClientError::Rejected`].
    pub fn parse_success<R: NamedMessage>(&self) -> Result<R, ClientError> {
        let outcome = self.parse_status()?;
        if outcome.result_code != 200 {
            return Err(ClientError::Rejected {
                kind: self.kind.clone(),
                result_code: outcome.result_code,
                error_code: outcome.error_code,
                message: outcome.message.unwrap_or_default(),
            });
        }
        if self.kind != R::NAME {
            return Err(ClientError::WrongKind { expected: R::NAME, got: self.kind.clone() });
        }
        Ok(serde_json::from_slice(&self.body)?)
    }
}

/// One connection to a server. Dropping it closes the socket with FIN, as a Go client does.
pub struct Client {
    session: Session,
    profile: Profile,
    pushes: Receiver<Push>,
    server_check: Option<ServerCheckResponse>,
    setup_ack: Option<SetupAckRequest>,
    call_timeout: Duration,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Client({:?})", self.connection_id())
    }
}

impl Client {
    /// Connects to a gRPC port and sets up the connection as the SDKs do: sends ServerCheck, opens
    /// the stream and sends ConnectionSetup. Then waits for SetupAck if both sides negotiate
    /// abilities, or else repeats HealthCheck until the server has registered the connection.
    pub fn connect(addr: SocketAddr, profile: Profile) -> Result<Self, ClientError> {
        let (push_sender, pushes) = mpsc::sync_channel(PUSHES_MAX);
        let session = Session::connect(addr, &profile, push_sender)?;
        let mut client = Self {
            session,
            profile,
            pushes,
            server_check: None,
            setup_ack: None,
            call_timeout: CALL_TIMEOUT,
        };
        if client.profile.server_check {
            client.server_check = Some(client.call(&ServerCheckRequest::default())?);
        }
        if client.profile.setup {
            client.set_up_stream()?;
        }
        Ok(client)
    }

    fn set_up_stream(&mut self) -> Result<(), ClientError> {
        self.session.open_stream()?;
        let setup = serde_json::to_vec(&self.profile.setup_request())?;
        self.send_on_stream(ConnectionSetupRequest::NAME, &setup)?;
        let negotiates =
            self.server_check.as_ref().is_some_and(|check| check.support_ability_negotiation);
        if negotiates && self.profile.ability_table.is_some() {
            let name = SetupAckRequest::NAME;
            let ack = self.wait_push(SETUP_TIMEOUT, name, |push| push.kind == name)?;
            self.setup_ack = Some(ack.parse()?);
            return Ok(());
        }
        let deadline = clock::now() + SETUP_TIMEOUT;
        loop {
            match self.health_check() {
                Err(ClientError::Rejected { error_code: 301, .. }) if clock::now() < deadline => {}
                done => return done,
            }
        }
    }

    pub fn connection_id(&self) -> Option<&str> {
        self.server_check.as_ref().map(|check| check.connection_id.as_str())
    }

    pub fn server_check_response(&self) -> Option<&ServerCheckResponse> {
        self.server_check.as_ref()
    }

    pub fn server_abilities(&self) -> Option<&BTreeMap<String, bool>> {
        self.setup_ack.as_ref().map(|ack| &ack.ability_table)
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.session.local_addr()
    }

    /// The number of bytes read from the socket so far, including HTTP/2 framing.
    pub fn received_bytes(&self) -> u64 {
        self.session.socket().received_bytes()
    }

    pub fn set_call_timeout(&mut self, timeout: Duration) {
        self.call_timeout = timeout;
    }

    /// Makes one unary call with exactly this type and body, adding `headers` to the profile's.
    /// Returns `Ok` for any response, even one that reports a failure.
    pub fn call_raw(
        &self,
        kind: &str,
        body: &[u8],
        headers: &[(&str, &str)],
    ) -> Result<CallResponse, ClientError> {
        let profile_headers = self.profile.headers.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let all: Vec<_> = profile_headers.chain(headers.iter().copied()).collect();
        let mut message = Vec::new();
        envelope::encode_message(kind, &self.profile.client_ip, &all, body, &mut message);
        self.call_bytes("/Request/request", message)
    }

    /// Sends `message` unchanged as a unary call to `path`. It must include the gRPC prefix.
    pub fn call_bytes(&self, path: &str, message: Vec<u8>) -> Result<CallResponse, ClientError> {
        let (reply, response) = mpsc::sync_channel(1);
        self.session.send_command(Command::Call { path: path.into(), message, reply })?;
        match response.recv_timeout(self.call_timeout) {
            Ok(response) => response,
            Err(RecvTimeoutError::Timeout) => Err(self.timeout_error("answer")),
            Err(RecvTimeoutError::Disconnected) => Err(self.session.closed_error()),
        }
    }

    /// Starts a unary call without blocking. The response arrives on the returned channel.
    pub fn start_call(
        &self,
        kind: &str,
        body: &[u8],
    ) -> Result<Receiver<Result<CallResponse, ClientError>>, ClientError> {
        let headers: Vec<_> =
            self.profile.headers.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        let mut message = Vec::new();
        envelope::encode_message(kind, &self.profile.client_ip, &headers, body, &mut message);
        let (reply, response) = mpsc::sync_channel(1);
        self.session.send_command(Command::Call {
            path: "/Request/request".into(),
            message,
            reply,
        })?;
        Ok(response)
    }

    /// Makes one typed unary call. Fails unless the response is an `R` with `resultCode` 200.
    pub fn call<R: NamedMessage, Q: NamedMessage>(&self, request: &Q) -> Result<R, ClientError> {
        self.call_raw(Q::NAME, &serde_json::to_vec(request)?, &[])?.parse_success()
    }

    /// Sends any message on the stream, such as a second setup or an invalid acknowledgement.
    pub fn send_on_stream(&self, kind: &str, body: &[u8]) -> Result<(), ClientError> {
        let mut message = Vec::new();
        envelope::encode_message(kind, &self.profile.client_ip, &[], body, &mut message);
        self.session.send_command(Command::StreamSend(message))
    }

    pub fn set_ack_mode(&self, mode: AckMode) {
        self.session.ack_policy().set_ack_mode(mode);
    }

    /// Whether to respond to `ClientDetectionRequest` (default: yes).
    pub fn set_responds_to_detection(&self, enabled: bool) {
        self.session.ack_policy().set_responds_to_detection(enabled);
    }

    pub fn ack(&self, push: &Push) -> Result<(), ClientError> {
        let id = push.request_id.as_deref().unwrap_or_default();
        self.send_on_stream(&stream::ack_kind(&push.kind), &stream::ack_body(id, 200))
    }

    pub fn nack(&self, push: &Push) -> Result<(), ClientError> {
        let id = push.request_id.as_deref().unwrap_or_default();
        self.send_on_stream(&stream::ack_kind(&push.kind), &stream::ack_body(id, 500))
    }

    /// Returns the next push in order of arrival, including `ClientDetectionRequest`s.
    pub fn next_push(&self, timeout: Duration) -> Result<Push, ClientError> {
        self.pushes.recv_timeout(timeout).map_err(|error| match error {
            RecvTimeoutError::Timeout => {
                ClientError::Timeout { waiting_for: "push", after: timeout }
            }
            RecvTimeoutError::Disconnected => self.session.closed_error(),
        })
    }

    /// Consumes pushes until one satisfies `predicate`; drops the others.
    pub fn wait_push(
        &self,
        timeout: Duration,
        waiting_for: &'static str,
        mut predicate: impl FnMut(&Push) -> bool,
    ) -> Result<Push, ClientError> {
        let deadline = clock::now() + timeout;
        loop {
            let remaining = deadline.saturating_duration_since(clock::now());
            match self.next_push(remaining) {
                Ok(push) if predicate(&push) => return Ok(push),
                Ok(_) => {}
                Err(ClientError::Timeout { .. }) => {
                    return Err(ClientError::Timeout { waiting_for, after: timeout });
                }
                Err(error) => return Err(error),
            }
        }
    }

    pub fn drain_pushes(&self) -> Vec<Push> {
        self.pushes.try_iter().collect()
    }

    pub fn dropped_push_count(&self) -> u64 {
        self.session.ack_policy().lost_push_count()
    }

    pub fn pause_reading(&self) {
        self.session.socket().set_reads_enabled(false);
    }

    pub fn resume_reading(&self) {
        self.session.socket().set_reads_enabled(true);
    }

    pub fn is_closed(&self) -> bool {
        self.session.close_reason().is_some()
    }

    pub fn wait_closed(&self, timeout: Duration) -> Result<String, ClientError> {
        self.session
            .wait_closed(timeout)
            .ok_or(ClientError::Timeout { waiting_for: "close", after: timeout })
    }

    /// Half-closes the stream, sends GOAWAY and closes the connection, as a Java client does.
    pub fn close(self) -> Result<(), ClientError> {
        self.session.close(SETUP_TIMEOUT)
    }

    /// Closes the connection with RST and drops all unsent data, as if the host had crashed.
    pub fn kill(self) {
        self.session.kill();
    }

    fn timeout_error(&self, waiting_for: &'static str) -> ClientError {
        ClientError::Timeout { waiting_for, after: self.call_timeout }
    }
}

pub fn connect_many_clients(
    addr: SocketAddr,
    profile: &Profile,
    count: usize,
) -> Result<Vec<Arc<Client>>, ClientError> {
    (0..count).map(|_| Client::connect(addr, profile.clone()).map(Arc::new)).collect()
}
