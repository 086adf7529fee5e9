//! An alternative driver that runs clients on glommio and the `h2` crate, one executor per thread.
//!
//! It shares no HTTP/2 or socket code with the server or with the native driver, so its figures
//! do not depend on the behaviour of our own stack. It needs more CPU and memory per client.

mod socket;

use crate::drive::{CONNECT_TIMEOUT, count_loss_reason};
use crate::scenario::Target;
use crate::session::Shared;
use crate::team::{self, ThreadGroup};
use crate::{engine, push};
use bytes::{Buf, Bytes, BytesMut};
use futures_lite::future;
use glommio::timer::sleep;
use glommio::{LocalExecutorBuilder, Placement, Task, spawn_local};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Uri};
use nacre_client::envelope::{self, Envelope};
use nacre_proto::client::request::{HealthCheckRequest, ServerCheckRequest};
use nacre_proto::client::response::Response;
use socket::TokioCompatSocket;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

pub const UNARY_PATH: &str = "/Request/request";
const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";

/// The receive window per stream and per connection, as in the Java SDK.
const WINDOW_BYTES: u32 = 1 << 20;

/// Maximum size of a response or push: Nacos' own limit.
const MESSAGE_BYTES_MAX: usize = 10 << 20;

const RING_DEPTH: usize = 1_024;

/// Works around a glommio 0.9 bug: it can park with runnable tasks if its preemption timer expires
/// just before it runs them. A long timer makes that rare, and a periodic wake-up ends the stall.
/// Our tasks wait for I/O often enough to need no preemption.
const PREEMPT_TIMER: Duration = Duration::from_secs(2);
const WAKE_UP_INTERVAL: Duration = Duration::from_millis(100);

/// The `errorCode` of a request on a connection that the server has not registered yet.
const UNREGISTERED: i32 = 301;

pub fn block_on<T>(target: &Target, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    if target.tls.is_some() || !target.bind.is_empty() {
        return Err(io::Error::other("--driver h2 does not support --tls and --bind"));
    }
    if target.token.is_some() {
        return Err(io::Error::other("--driver h2 does not support authentication"));
    }
    // Check first, because glommio panics without io_uring.
    engine::require_io_uring()?;
    let builder = LocalExecutorBuilder::new(Placement::Unbound);
    let executor = builder.io_memory(0).ring_depth(RING_DEPTH).preempt_timer(PREEMPT_TIMER).make();
    let executor =
        executor.map_err(|it| io::Error::other(format!("cannot start glommio: {it}")))?;
    let wake_ups = async {
        loop {
            sleep(WAKE_UP_INTERVAL).await;
        }
    };
    executor.run(future::or(work, wake_ups))
}

/// Waits until all threads reach the barrier, without blocking this thread's other tasks.
pub async fn barrier(team: &ThreadGroup) -> io::Result<()> {
    team.arrive_at_barrier();
    while !team.all_arrived()? {
        sleep(team::POLL_INTERVAL).await;
    }
    Ok(())
}

pub async fn timeout<T>(
    limit: Duration,
    operation: &str,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let expiry = async {
        sleep(limit).await;
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("{operation} timed out after {limit:?}"),
        ))
    };
    future::or(work, expiry).await
}

pub fn count_lost_connections<'a>(
    all: impl IntoIterator<Item = &'a Connection>,
) -> (u64, BTreeMap<String, u64>) {
    let mut reasons = BTreeMap::new();
    for reason in all.into_iter().filter_map(|connection| connection.lost.get()) {
        count_loss_reason(&mut reasons, reason.clone());
    }
    (reasons.values().sum(), reasons)
}

/// A gRPC connection whose unary calls go to one method.
pub struct Connection {
    sender: SendRequest<Bytes>,
    address: SocketAddr,
    uri: Uri,
    tasks: RefCell<Vec<Task<()>>>,
    /// Why the connection or its push stream has ended.
    lost: Rc<OnceCell<String>>,
}

impl Connection {
    pub async fn open(address: SocketAddr, path: &str) -> io::Result<Self> {
        let socket =
            timeout(CONNECT_TIMEOUT, "connect", TokioCompatSocket::connect(address)).await?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let handshake = builder.enable_push(false).handshake::<_, Bytes>(socket);
        let (sender, driver) = handshake.await.map_err(io::Error::other)?;
        let (tasks, lost) = Default::default();
        let connection = Self { sender, address, uri: uri(address, path)?, tasks, lost };
        connection.spawn(async { driver.await.map_err(io::Error::other) });
        Ok(connection)
    }

    /// Connects and sets up a naming client that passes pushes to `on_push` and acknowledges them.
    pub async fn open_nacos(
        address: SocketAddr,
        on_push: impl FnMut(&Envelope<'_>) + 'static,
    ) -> io::Result<Self> {
        let connection = Self::open(address, UNARY_PATH).await?;
        timeout(CONNECT_TIMEOUT, "connection setup", connection.set_up(on_push)).await?;
        Ok(connection)
    }

    async fn set_up(&self, on_push: impl FnMut(&Envelope<'_>) + 'static) -> io::Result<()> {
        let rejected = |code| io::Error::other(format!("setup refused: errorCode {code}"));
        if let Some(code) =
            self.call_for_error_code(Shared::encode(&ServerCheckRequest::default())).await?
        {
            return Err(rejected(code));
        }
        let (response, mut stream) = self.start_request(uri(self.address, STREAM_PATH)?).await?;
        let setup = Shared::setup_message("naming");
        stream.send_data(setup.into(), false).map_err(io::Error::other)?;
        self.spawn(read_pushes(response, stream, on_push));
        loop {
            match self.call_for_error_code(Shared::encode(&HealthCheckRequest::default())).await? {
                None => return Ok(()),
                Some(UNREGISTERED) => sleep(team::POLL_INTERVAL).await,
                Some(code) => return Err(rejected(code)),
            }
        }
    }

    /// Sends a Nacos request. Returns its `errorCode` on failure, or `None` on success.
    async fn call_for_error_code(&self, message: Vec<u8>) -> io::Result<Option<i32>> {
        let response = self.call(message.into()).await?;
        let payload = envelope::decode(&response).map_err(io::Error::other)?;
        let outcome: Response = serde_json::from_slice(payload.body)?;
        Ok((outcome.result_code != 200).then_some(outcome.error_code))
    }

    /// Spawns a task of this connection. When the task ends, the connection counts as lost.
    fn spawn(&self, work: impl Future<Output = io::Result<()>> + 'static) {
        let lost = self.lost.clone();
        self.tasks.borrow_mut().push(spawn_local(async move {
            let error = work.await.err();
            lost.get_or_init(|| error.map_or("closed by the server".into(), |it| it.to_string()));
        }));
    }

    async fn start_request(&self, uri: Uri) -> io::Result<(ResponseFuture, SendStream<Bytes>)> {
        let request = Request::post(uri)
            .header(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
            .header(http::header::TE, HeaderValue::from_static("trailers"))
            .body(())
            .map_err(io::Error::other)?;
        let mut sender = self.sender.clone().ready().await.map_err(io::Error::other)?;
        sender.send_request(request, false).map_err(io::Error::other)
    }

    /// Sends a message with its gRPC prefix, and returns the response without one.
    pub async fn call(&self, message: Bytes) -> io::Result<Bytes> {
        self.call_uri(self.uri.clone(), message).await
    }

    pub async fn call_method(&self, path: &str, message: Bytes) -> io::Result<Bytes> {
        self.call_uri(uri(self.address, path)?, message).await
    }

    async fn call_uri(&self, uri: Uri, message: Bytes) -> io::Result<Bytes> {
        let (response, mut stream) = self.start_request(uri).await?;
        stream.send_data(message, true).map_err(io::Error::other)?;
        let (head, mut body) = response.await.map_err(io::Error::other)?.into_parts();
        let mut bytes = BytesMut::new();
        while read_chunk(&mut body, &mut bytes).await? {}
        let trailers = body.trailers().await.map_err(io::Error::other)?;
        check_grpc_status(trailers.as_ref().unwrap_or(&head.headers))?;
        match envelope::split_message(&bytes) {
            Ok(Some((_, used))) if used == bytes.len() => {
                Ok(bytes.freeze().slice(envelope::PREFIX_BYTES..))
            }
            _ => Err(io::Error::other("the response is not one message")),
        }
    }

    pub fn is_lost(&self) -> bool {
        self.lost.get().is_some()
    }

    /// Ends the connection's tasks, which closes its socket.
    pub async fn close(&self) {
        for task in self.tasks.take() {
            task.cancel().await;
        }
    }
}

fn uri(address: SocketAddr, path: &str) -> io::Result<Uri> {
    format!("http://{address}{path}").parse().map_err(io::Error::other)
}

fn check_grpc_status(fields: &HeaderMap) -> io::Result<()> {
    let field = |name| fields.get(name).and_then(|value| value.to_str().ok());
    match field("grpc-status") {
        Some("0") => Ok(()),
        status => {
            let (status, text) = (status.unwrap_or("missing"), field("grpc-message"));
            Err(io::Error::other(format!("grpc-status {status} {}", text.unwrap_or_default())))
        }
    }
}

/// Appends the body's next chunk to `bytes`. Returns false at the end of the body.
async fn read_chunk(body: &mut RecvStream, bytes: &mut BytesMut) -> io::Result<bool> {
    let Some(chunk) = body.data().await else { return Ok(false) };
    let chunk = chunk.map_err(io::Error::other)?;
    if bytes.len() + chunk.len() > MESSAGE_BYTES_MAX {
        return Err(io::Error::other("message over 10 MiB"));
    }
    body.flow_control().release_capacity(chunk.len()).map_err(io::Error::other)?;
    bytes.extend_from_slice(&chunk);
    Ok(true)
}

async fn read_pushes(
    response: ResponseFuture,
    mut acks: SendStream<Bytes>,
    mut on_push: impl FnMut(&Envelope<'_>),
) -> io::Result<()> {
    let mut body = response.await.map_err(io::Error::other)?.into_body();
    let mut bytes = BytesMut::new();
    while read_chunk(&mut body, &mut bytes).await? {
        while let Some((message, used)) =
            envelope::split_message(&bytes).map_err(io::Error::other)?
        {
            let push = envelope::decode(message).map_err(io::Error::other)?;
            if push.kind != "SetupAckRequest" {
                on_push(&push);
                let (id, mut ack) = (push::request_id(push.body), Vec::new());
                Shared::put_ack(push.kind, id.unwrap_or_default(), &mut ack);
                acks.send_data(ack.into(), false).map_err(io::Error::other)?;
            }
            bytes.advance(used);
        }
    }
    Ok(())
}
