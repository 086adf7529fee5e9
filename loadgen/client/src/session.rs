//! The asynchronous side of a client: one HTTP/2 connection on the shared background thread.
//!
//! Commands arrive over a bounded channel. Each call runs in its own task, so calls overlap. The
//! push stream has one writer and one reader, which keeps pushes in wire order.

use super::socket::{SharedSocket, SocketIo};
use super::stream::{AckPolicy, StreamReader};
use super::{CallResponse, ClientError, Profile, Push, gzip};
use crate::envelope::{self, Envelope};
use bytes::{Bytes, BytesMut};
use h2::SendStream;
use h2::client::SendRequest;
use http::{HeaderMap, Request};
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc as queue;
use tokio::task::AbortHandle;

/// Maximum number of commands queued for the background thread; a test that sends more waits.
const COMMANDS_MAX: usize = 1_024;

/// Timeout of the TCP connect and HTTP/2 handshake, with a margin for busy machines.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The HTTP/2 receive window per stream and per connection, as in the Java SDK.
const WINDOW_BYTES: u32 = 1 << 20;

type ResponseSender = SyncSender<Result<CallResponse, ClientError>>;

pub(super) enum Command {
    Call { path: String, message: Vec<u8>, reply: ResponseSender },
    StreamSend(Vec<u8>),
    StreamOpen(SyncSender<Result<(), ClientError>>),
    Close,
}

/// The test thread's handle to a connection.
pub(super) struct Session {
    commands: queue::Sender<Command>,
    socket: Arc<SharedSocket>,
    local_addr: SocketAddr,
    ack_policy: Arc<AckPolicy>,
    close_reason: Arc<OnceLock<String>>,
    close_signal: Receiver<()>,
    connection: AbortHandle,
}

impl Session {
    pub(super) fn connect(
        addr: SocketAddr,
        profile: &Profile,
        pushes: SyncSender<Push>,
    ) -> Result<Self, ClientError> {
        let (reply, connected) = sync_channel(1);
        let authority = addr.to_string();
        shared_runtime().spawn(async move {
            let result = tokio::time::timeout(CONNECT_TIMEOUT, handshake(addr)).await;
            let timeout = ClientError::Timeout { waiting_for: "connect", after: CONNECT_TIMEOUT };
            // If the test has stopped waiting, the send fails and the connection is dropped here.
            let _ = reply.send(result.unwrap_or(Err(timeout)));
        });
        let (requests, connection, socket) =
            connected.recv().expect("the background thread lives as long as the process")?;
        let ack_policy = Arc::new(AckPolicy::default());
        let closed = Arc::new(OnceLock::new());
        let (close_guard, gone) = sync_channel::<()>(1);
        let close_reason = closed.clone();
        let connection = shared_runtime().spawn(async move {
            let _close_guard = close_guard;
            let reason = match connection.await {
                Ok(()) => "closed by the peer".to_owned(),
                Err(error) => error.to_string(),
            };
            let _ = close_reason.set(reason);
        });
        let (commands, inbox) = queue::channel(COMMANDS_MAX);
        let local_addr = socket.local_addr().map_err(ClientError::Connect)?;
        let driver = CommandRunner {
            requests,
            authority,
            client_ip: profile.client_ip.clone(),
            accept_encoding: profile.accept_encoding,
            ack_policy: ack_policy.clone(),
            pushes: Some(pushes),
            stream_sender: None,
            commands: commands.downgrade(),
        };
        shared_runtime().spawn(driver.run(inbox));
        let connection = connection.abort_handle();
        Ok(Self {
            commands,
            socket,
            local_addr,
            ack_policy,
            close_reason: closed,
            close_signal: gone,
            connection,
        })
    }

    pub(super) fn send_command(&self, command: Command) -> Result<(), ClientError> {
        self.commands.blocking_send(command).map_err(|_| self.closed_error())
    }

    pub(super) fn open_stream(&self) -> Result<(), ClientError> {
        let (reply, opened) = sync_channel(1);
        self.send_command(Command::StreamOpen(reply))?;
        opened.recv().unwrap_or_else(|_| Err(self.closed_error()))
    }

    pub(super) fn ack_policy(&self) -> &AckPolicy {
        &self.ack_policy
    }

    pub(super) fn socket(&self) -> &SharedSocket {
        &self.socket
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    pub(super) fn close_reason(&self) -> Option<&str> {
        self.close_reason.get().map(String::as_str)
    }

    pub(super) fn closed_error(&self) -> ClientError {
        // Wait briefly: a call may fail just before the reason for the disconnect is recorded.
        let reason = self.wait_closed(Duration::from_secs(1));
        ClientError::Closed(reason.unwrap_or_else(|| "stream ended, connection open".to_owned()))
    }

    pub(super) fn wait_closed(&self, timeout: Duration) -> Option<String> {
        // Nothing is sent on this channel. The wait ends when the sender is dropped.
        let _ = self.close_signal.recv_timeout(timeout);
        self.close_reason.get().cloned()
    }

    pub(super) fn close(self, timeout: Duration) -> Result<(), ClientError> {
        self.send_command(Command::Close)?;
        let waited = self.wait_closed(timeout);
        waited
            .map(drop)
            .ok_or(ClientError::Timeout { waiting_for: "orderly close", after: timeout })
    }

    pub(super) fn kill(self) {
        // Ignore the error: a socket that is already closed needs no reset.
        let _ = self.socket.reset_on_close();
        self.connection.abort();
        let _ = self.close_signal.recv_timeout(CONNECT_TIMEOUT);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

type Handshake = (SendRequest<Bytes>, h2::client::Connection<SocketIo, Bytes>, Arc<SharedSocket>);

async fn handshake(addr: SocketAddr) -> Result<Handshake, ClientError> {
    let stream = tokio::net::TcpStream::connect(addr).await.map_err(ClientError::Connect)?;
    stream.set_nodelay(true).map_err(ClientError::Connect)?;
    let socket = SharedSocket::new(stream);
    let (requests, connection) = h2::client::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .enable_push(false)
        .handshake(SocketIo::new(socket.clone()))
        .await
        .map_err(|error| ClientError::Connect(std::io::Error::other(error)))?;
    Ok((requests, connection, socket))
}

struct CommandRunner {
    requests: SendRequest<Bytes>,
    authority: String,
    client_ip: String,
    accept_encoding: Option<&'static str>,
    ack_policy: Arc<AckPolicy>,
    pushes: Option<SyncSender<Push>>,
    stream_sender: Option<SendStream<Bytes>>,
    commands: queue::WeakSender<Command>,
}

impl CommandRunner {
    async fn run(mut self, mut inbox: queue::Receiver<Command>) {
        while let Some(command) = inbox.recv().await {
            match command {
                Command::Call { path, message, reply } => self.start_call(&path, message, reply),
                Command::StreamOpen(reply) => {
                    let opened = self.open_stream();
                    let _ = reply.send(opened);
                }
                Command::StreamSend(message) => {
                    if let Some(stream) = &mut self.stream_sender {
                        // If the server has ended the stream, the reader reports it.
                        let _ = stream.send_data(message.into(), false);
                    }
                }
                Command::Close => {
                    if let Some(stream) = &mut self.stream_sender {
                        let _ = stream.send_data(Bytes::new(), true);
                    }
                    return;
                }
            }
        }
    }

    fn build_request(&self, path: &str) -> Result<Request<()>, ClientError> {
        let mut request = Request::post(format!("http://{}{path}", self.authority))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("user-agent", "nacre-wire-client/0.1");
        if let Some(encodings) = self.accept_encoding {
            request = request.header("grpc-accept-encoding", encodings);
        }
        request.body(()).map_err(|error| ClientError::Closed(format!("bad path: {error}")))
    }

    fn start_call(&self, path: &str, message: Vec<u8>, reply: ResponseSender) {
        let request = self.build_request(path);
        let requests = self.requests.clone();
        tokio::spawn(async move {
            let response = match request {
                Ok(request) => unary_call(requests, request, message).await,
                Err(error) => Err(error),
            };
            let _ = reply.send(response);
        });
    }

    fn open_stream(&mut self) -> Result<(), ClientError> {
        let request = self.build_request("/BiRequestStream/requestBiStream")?;
        let accepts_gzip = gzip::is_accepted(request.headers());
        let (response, stream) =
            self.requests.send_request(request, false).map_err(to_closed_error)?;
        self.stream_sender = Some(stream);
        let Some(pushes) = self.pushes.take() else { return Ok(()) };
        let reader = StreamReader {
            pushes,
            ack_policy: self.ack_policy.clone(),
            client_ip: self.client_ip.clone(),
            commands: self.commands.clone(),
        };
        tokio::spawn(async move {
            // When the stream ends, dropping `pushes` closes the test's push queue.
            if let Ok(response) = response.await {
                let has_gzip = accepts_gzip && gzip::is_declared(response.headers());
                reader.run(response.into_body(), has_gzip).await;
            }
        });
        Ok(())
    }
}

async fn unary_call(
    requests: SendRequest<Bytes>,
    request: Request<()>,
    message: Vec<u8>,
) -> Result<CallResponse, ClientError> {
    let accepts_gzip = gzip::is_accepted(request.headers());
    let mut ready = requests.ready().await.map_err(to_closed_error)?;
    let (response, mut stream) = ready.send_request(request, false).map_err(to_closed_error)?;
    // Ignore send errors: a server may reject the request early and reset the stream.
    let _ = stream.send_data(message.into(), true);
    let response = response.await.map_err(to_closed_error)?;
    let status = response.status();
    if status != http::StatusCode::OK {
        return Err(ClientError::Grpc { status: -1, message: format!("HTTP {status}") });
    }
    if let Some(status) = grpc_status_error(response.headers()) {
        return Err(status);
    }
    let has_gzip = accepts_gzip && gzip::is_declared(response.headers());
    let mut body = response.into_body();
    let mut bytes = BytesMut::new();
    while let Some(chunk) = body.data().await {
        let chunk = chunk.map_err(to_closed_error)?;
        let _ = body.flow_control().release_capacity(chunk.len());
        bytes.extend_from_slice(&chunk);
        if bytes.len() > envelope::MESSAGE_BYTES_MAX + envelope::PREFIX_BYTES {
            return Err(ClientError::Closed("answer over 10 MiB".into()));
        }
    }
    match body.trailers().await.map_err(to_closed_error)? {
        None => return Err(ClientError::Grpc { status: -1, message: "no trailers".into() }),
        Some(trailers) if !trailers.contains_key("grpc-status") => {
            return Err(ClientError::Grpc { status: -1, message: "no grpc-status".into() });
        }
        Some(trailers) => grpc_status_error(&trailers).map_or(Ok(()), Err)?,
    }
    match envelope::split_wire_message(&bytes) {
        Some((message, used)) if used == bytes.len() => {
            let plain = gzip::plain_bytes(message, has_gzip)?;
            let Envelope { kind, body, .. } = envelope::decode(&plain)?;
            Ok(CallResponse {
                kind: kind.to_owned(),
                body: body.to_vec(),
                is_compressed: message.is_compressed,
                wire_bytes: used,
            })
        }
        _ => Err(ClientError::Grpc { status: -1, message: "not one message".into() }),
    }
}

fn grpc_status_error(headers: &HeaderMap) -> Option<ClientError> {
    let status = headers.get("grpc-status")?.to_str().ok()?.parse().unwrap_or(-1);
    let message = headers.get("grpc-message").and_then(|text| text.to_str().ok());
    let message = message.unwrap_or_default().to_owned();
    (status != 0).then_some(ClientError::Grpc { status, message })
}

fn to_closed_error(error: h2::Error) -> ClientError {
    ClientError::Closed(error.to_string())
}

fn shared_runtime() -> &'static Handle {
    static REACTOR: OnceLock<Handle> = OnceLock::new();
    REACTOR.get_or_init(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a test machine has an epoll descriptor to give");
        let handle = runtime.handle().clone();
        std::thread::Builder::new()
            .name("wire-clients".into())
            .spawn(move || runtime.block_on(std::future::pending::<()>()))
            .expect("a test machine has a thread to give");
        handle
    })
}
