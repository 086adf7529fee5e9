//! Accepts, serves and closes the connections of one core.

use crate::http1::deferred::KeepAliveMode;
use crate::http1::limits::UNCHECKED_CONNECTIONS;
use crate::http1::opening::OpeningProtocols;
use crate::http1::readiness::INTEREST;
use crate::http1::reply::{self, DeferredReply, Reply};
use crate::http1::stream::{Socket, Stream};
use crate::http1::watch::{ConnectionPermit, ConnectionState, ConnectionTable, Liveness};
use crate::http1::{ConnectionInfo, Request, bad_head, limits};
use crate::proxy_protocol::ProxyProtocol;
use crate::tls;
use futures_lite::future;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{StatusCode, Version, header};
use nacre_runtime::executor;
use nacre_runtime::executor::Pollable;
use nacre_runtime::heap;
use nacre_runtime::process::open_files;
use rustix::io::Errno;
use rustix::net::{SocketFlags, accept_with};
use std::cell::Cell;
use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io;
use std::net::{TcpListener, TcpStream};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

#[derive(Debug, Default)]
pub struct Counters {
    pub accepted: Cell<u64>,
    /// Connections closed immediately at the connection limit, or for lack of memory or fds.
    pub refused: Cell<u64>,
    pub accept_errors: Cell<u64>,
    pub requests: Cell<u64>,
    pub slow_heads: Cell<u64>,
    pub slow_responses: Cell<u64>,
    /// Connections closed because they were idle or did not read a response.
    pub idle_closed: Cell<u64>,
    /// Connections closed because the core's memory for incomplete request heads was used up.
    pub heads_rejected: Cell<u64>,
    /// Connections closed because of invalid HTTP or a disconnect in the middle of a message.
    pub protocol_errors: Cell<u64>,
    /// Responses by status class. Other classes are rare and not counted.
    pub status_2xx: Cell<u64>,
    pub status_4xx: Cell<u64>,
    pub status_5xx: Cell<u64>,
}

impl Counters {
    fn record_status(&self, status: StatusCode) {
        match status.as_u16() {
            200..300 => increment(&self.status_2xx),
            400..500 => increment(&self.status_4xx),
            500.. => increment(&self.status_5xx),
            _ => {}
        }
    }
}

fn increment(counter: &Cell<u64>) {
    counter.set(counter.get() + 1);
}

/// The HTTP/1 server of one core; several listeners share its limits.
#[derive(Debug, Clone)]
pub struct Server {
    table: Rc<ConnectionTable>,
    opening: Rc<OpeningProtocols>,
}

impl Server {
    pub fn with_connection_limit(connections_max: usize) -> Server {
        Server { table: Rc::new(ConnectionTable::new(connections_max)), opening: Rc::default() }
    }

    /// Sets what may precede the first request of a connection.
    pub fn with_protocols(
        self,
        proxy: Arc<ProxyProtocol>,
        tls: Option<Arc<tls::TlsPort>>,
    ) -> Server {
        Server { opening: Rc::new(OpeningProtocols { tls, proxy }), ..self }
    }

    pub fn counters(&self) -> &Counters {
        &self.table.counters
    }

    pub fn connection_count(&self) -> usize {
        self.table.len()
    }

    /// Completes if the server has a connection, or else when one arrives. For one task at a time.
    pub async fn wait_until_in_use(&self) {
        let arrivals = || self.counters().accepted.get() + self.counters().refused.get();
        let before = arrivals();
        poll_fn(|cx| {
            if self.connection_count() > 0 || arrivals() != before {
                return Poll::Ready(());
            }
            self.table.arrival_waker.replace(Some(cx.waker().clone()));
            Poll::Pending
        })
        .await;
    }

    pub fn unfinished_head_bytes(&self) -> usize {
        self.table.buffered_head_bytes()
    }

    /// Serves until `until` resolves, then closes the listener. Call [`Server::close`] afterwards.
    ///
    /// `handle` is called once per request, on this core. Every core has a listener of its own on
    /// the same address.
    ///
    /// Fails if the listener is invalid or the executor is shutting down.
    pub async fn serve<H, F>(
        &self,
        listener: TcpListener,
        until: impl Future,
        handle: H,
    ) -> io::Result<()>
    where
        H: Fn(ConnectionInfo, Request) -> F + Clone + 'static,
        F: Future<Output = Reply> + 'static,
    {
        listener.set_nonblocking(true)?;
        let listener = Pollable::new(listener)?;
        let mut until = pin!(async { AcceptEvent::Stop(until.await) });
        let mut batch = 0;
        loop {
            let accept = async { AcceptEvent::Stream(accept(&listener, &mut batch).await) };
            let stream = match future::or(until.as_mut(), accept).await {
                AcceptEvent::Stop(_) => return Ok(()),
                AcceptEvent::Stream(Ok(stream)) => stream,
                AcceptEvent::Stream(Err(error)) => {
                    open_files::record_accept_error(error.raw_os_error());
                    increment(&self.counters().accept_errors);
                    executor::sleep(Duration::from_millis(limits::ACCEPT_RETRY_MS)).await;
                    continue;
                }
            };
            self.spawn_connection(stream, handle.clone());
        }
    }

    fn spawn_connection<H, F>(&self, stream: TcpStream, handle: H)
    where
        H: Fn(ConnectionInfo, Request) -> F + 'static,
        F: Future<Output = Reply> + 'static,
    {
        if let Some(waker) = self.table.arrival_waker.take() {
            waker.wake();
        }

        let has_memory = || self.connection_count() < UNCHECKED_CONNECTIONS || heap::admit(0);
        let has_resources =
            |_: &ConnectionPermit| has_memory() && open_files::admit_client(&stream);
        let Some(permit) = self.table.register().filter(has_resources) else {
            increment(&self.counters().refused);
            return;
        };
        increment(&self.counters().accepted);
        // A client that has already disconnected has no address any more.
        let (Ok(peer), Ok(local)) = (stream.peer_addr(), stream.local_addr()) else { return };
        let Ok(registration) =
            executor::watch_descriptor(&stream, INTEREST, Rc::clone(permit.state()) as _)
        else {
            increment(&self.counters().accept_errors);
            return;
        };
        // An error is ignored: without TCP_NODELAY, responses are only slower.
        let _ = stream.set_nodelay(true);
        let Self { table, opening } = self.clone();
        executor::spawn(async move {
            let state = permit.state();
            let Some((stream, peer)) = opening.open(stream, peer, state).await else { return };

            let info = ConnectionInfo { peer, local, deadline: state.deadline_extension() };
            if run_connection(stream, info, &permit, &table, &opening.proxy, handle).await.is_err()
            {
                increment(&table.counters.protocol_errors);
            }
            drop(registration);
        })
        .detach();
    }

    /// Checks deadlines once a second and never returns; spawn it once per core. The deadlines
    /// stand still while the node is late.
    pub async fn enforce_deadlines(&self) {
        loop {
            executor::tick(Duration::from_secs(1)).await;
            if !executor::lateness().is_late() {
                self.table.tick_deadlines();
            }
        }
    }

    /// Closes each connection after its current response, or after [`limits::DRAIN_SECONDS`].
    pub async fn close(&self) {
        self.table.end_all_connections(Liveness::Draining);
        for _ in 0..u32::from(limits::DRAIN_SECONDS) * 100 {
            if self.table.len() == 0 {
                return;
            }
            executor::sleep(Duration::from_millis(10)).await;
        }
        self.table.end_all_connections(Liveness::Expired);
    }
}

enum AcceptEvent<S, T> {
    Stop(S),
    Stream(T),
}

/// Accepts the next connection, non-blocking. `batch` counts the accepts since the last wait.
async fn accept(listener: &Pollable<TcpListener>, batch: &mut usize) -> io::Result<TcpStream> {
    loop {
        if *batch < limits::ACCEPT_BATCH_MAX {
            *batch += 1;
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            match accept_with(listener.get_ref(), flags) {
                Err(Errno::WOULDBLOCK) => {}
                accepted => return Ok(accepted?.into()),
            }
        }
        *batch = 0;
        listener.readable().await?;
    }
}

/// Serves one connection until it closes. A close by the server is not an error.
async fn run_connection<H, F>(
    stream: Socket,
    info: ConnectionInfo,
    permit: &ConnectionPermit,
    table: &Rc<ConnectionTable>,
    proxy: &ProxyProtocol,
    handle: H,
) -> Result<(), hyper::Error>
where
    H: Fn(ConnectionInfo, Request) -> F,
    F: Future<Output = Reply>,
{
    let state = permit.state();
    let handle = |request| handle(info.clone(), request);
    let explain_error = || {
        proxy.report_untrusted_header(info.peer.ip(), &state.last_received_bytes());
    };
    let (mut stream, mut completed) = (Stream::new(stream, Rc::clone(state)), None);
    // The future is boxed, so that hyper's state is freed while the connection is suspended.
    while let Some(mut suspended) =
        Box::pin(serve_requests(stream, completed, &table.counters, &handle, &explain_error))
            .await?
    {
        let wait = poll_fn(|cx| match state.poll_liveness(cx.waker()) {
            Liveness::Expired => Poll::Ready(None),
            liveness => suspended.reply.as_mut().poll(cx).map(|reply| Some((reply, liveness))),
        });
        let Some((reply, liveness)) = wait.await else { break };
        let is_open = liveness == Liveness::Open;
        let keep_alive = if is_open { suspended.keep_alive } else { KeepAliveMode::Close };
        (stream, completed) = (suspended.stream, Some(Box::new(reply)));
        stream.prepend(keep_alive.synthetic_request());
    }
    Ok(())
}

/// A connection that waits for a deferred response. hyper's state is freed meanwhile.
struct SuspendedConnection {
    stream: Stream,
    reply: DeferredReply,
    keep_alive: KeepAliveMode,
}

/// Runs hyper until the connection ends or is suspended. On a resumed connection, `completed` is
/// the deferred response; hyper sends it in reply to a synthetic first request.
async fn serve_requests<F: Future<Output = Reply>>(
    stream: Stream,
    completed: Option<Box<Reply>>,
    counters: &Counters,
    handle: &impl Fn(Request) -> F,
    explain_error: &impl Fn(),
) -> Result<Option<SuspendedConnection>, hyper::Error> {
    let state = &Rc::clone(stream.state());
    let is_resumed = completed.is_some();
    let (completed, deferred) = (&Cell::new(completed), &Cell::new(None));
    let service = service_fn(|request: Request| {
        let completed = completed.take();
        if completed.is_none() {
            increment(&counters.requests);
            state.on_request();
        }
        async move {
            let keep_alive = KeepAliveMode::from_request(&request);
            let mut reply = match completed {
                Some(reply) => *reply,
                None if has_valid_host(&request) => handle(request).await,
                None => reply::text(
                    StatusCode::BAD_REQUEST,
                    "the request must have exactly one Host header",
                ),
            };
            match (reply::take_deferred(&mut reply), keep_alive) {
                (None, _) => {}
                (Some(pending), None) => reply = pending.await,
                (Some(pending), Some(keep_alive)) => {
                    deferred.set(Some((pending, keep_alive)));
                    future::pending::<()>().await;
                }
            }
            state.on_response();
            counters.record_status(reply.status());
            Ok::<_, Infallible>(reply)
        }
    });
    let mut served = http1::Builder::new()
        .max_buf_size(limits::HEAD_BYTES_MAX)
        // Let clients half-close. `ConnectionState` cancels long-running responses when they do.
        .half_close(true)
        // hyper's timers must be `Send`, so `ConnectionTable` enforces deadlines instead.
        .header_read_timeout(None)
        .serve_connection(stream, service);
    // `suspend` is polled after hyper, which must first send the responses to earlier requests.
    let suspend = poll_fn(|_| match state.is_flushed.get().then(|| deferred.take()).flatten() {
        Some(deferred) => Poll::Ready(Ok(Some(deferred))),
        None => Poll::Pending,
    });
    let end = async { drive_connection(&mut served, state, is_resumed).await.map(|()| None) };
    match future::or(end, suspend).await {
        Ok(None) => Ok(None),
        Ok(Some((reply, keep_alive))) => {
            let http1::Parts { io: mut stream, read_buf: pipelined, .. } = served.into_parts();
            stream.prepend(&pipelined);
            Ok(Some(SuspendedConnection { stream, reply, keep_alive }))
        }
        Err(error) => {
            explain_error();
            if let Some(rejection) = bad_head::send_error(served.into_parts(), &error) {
                rejection.await;
            }
            Err(error)
        }
    }
}

/// RFC 9112 3.2: an HTTP/1.1 request must have exactly one Host header.
fn has_valid_host(request: &Request) -> bool {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let has_host = hosts.next().is_some() || request.version() != Version::HTTP_11;
    has_host && hosts.next().is_none()
}

async fn drive_connection<I, S, B>(
    connection: &mut http1::Connection<I, S>,
    state: &ConnectionState,
    mut is_resumed: bool,
) -> Result<(), hyper::Error>
where
    I: hyper::rt::Read + hyper::rt::Write + Unpin,
    S: hyper::service::HttpService<hyper::body::Incoming, ResBody = B>,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    B: hyper::body::Body + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let mut connection = Pin::new(connection);
    let mut finishing = false;
    poll_fn(|cx| {
        let liveness = state.poll_liveness(cx.waker());
        // Skip the graceful shutdown of a resumed connection: it would discard the unread synthetic
        // request, which already has `connection: close`.
        finishing |= std::mem::take(&mut is_resumed) && liveness == Liveness::Draining;
        match liveness {
            Liveness::Expired => return Poll::Ready(Ok(())),
            Liveness::Draining if !finishing => {
                finishing = true;
                connection.as_mut().graceful_shutdown();
            }
            Liveness::Draining | Liveness::Open => {}
        }
        connection.as_mut().poll(cx)
    })
    .await
}

#[cfg(test)]
mod tests;
