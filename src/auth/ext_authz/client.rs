//! One core's connection to the policy service, which multiplexes all checks. A driver task owns
//! the connection, and closes it after an idle timeout.

use super::address::{PolicyAddress, connect_tcp, connect_unix};
use crate::limits::{POLICY_BACKOFF_MS, POLICY_CHECKS_MAX, POLICY_IDLE_MS, POLICY_REPLY_BYTES_MAX};
use bytes::Bytes;
use futures_lite::{FutureExt, StreamExt, future};
use futures_util::stream::FuturesUnordered;
use nacre_proto::services::Message;
use nacre_proto::services::authorization::{CHECK, CheckResponse};
use nacre_runtime::executor::{now, sleep, spawn, with_timeout};
use nacre_runtime::panic::isolate_future;
use nacre_transport::outbound::Socket;
use nacre_transport::outbound::grpc::{self, CallError, ClientOptions, ConnectionDriver};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

#[derive(Clone)]
pub struct PolicyClient(Rc<ClientState>);

struct ClientState {
    address: PolicyAddress,
    queue: RefCell<VecDeque<QueuedCheck>>,
    is_running: Cell<bool>,
    driver: Cell<Option<Waker>>,
    received_bytes: Rc<Cell<u64>>,
    /// Set to a check's timeout if nothing arrived for that long. The connection is then closed.
    stalled_for: Cell<Option<Duration>>,
    /// After a connection failure, checks fail immediately until this time.
    backoff_until: Cell<Option<Instant>>,
    is_failing: Cell<bool>,
}

struct QueuedCheck {
    message: Vec<u8>,
    /// Sends the decision to the caller. Dropped without a value if the check fails.
    reply: oneshot::Sender<bool>,
}

impl PolicyClient {
    pub fn new(address: PolicyAddress) -> Self {
        Self(Rc::new(ClientState {
            address,
            queue: RefCell::default(),
            is_running: Cell::default(),
            driver: Cell::default(),
            received_bytes: Rc::default(),
            stalled_for: Cell::default(),
            backoff_until: Cell::default(),
            is_failing: Cell::default(),
        }))
    }

    /// Returns whether the policy service allows a request; `None` if the call fails or times out.
    pub async fn check(&self, message: Vec<u8>, timeout: Duration) -> Option<bool> {
        let shared = &self.0;
        if shared.backoff_until.get().is_some_and(|until| now() < until) {
            return None;
        }
        let (reply, response) = oneshot::channel();
        {
            let mut queue = shared.queue.borrow_mut();
            if queue.len() >= 2 * POLICY_CHECKS_MAX {
                // Drop cancelled checks, which pile up while connecting. Permits limit the rest.
                queue.retain(|check| !check.reply.is_closed());
            }
            queue.push_back(QueuedCheck { message, reply });
        }
        shared.wake_driver();
        if !shared.is_running.replace(true) {
            spawn(run_driver(shared.clone())).detach();
        }
        let received_before = shared.received_bytes.get();
        let response = with_timeout(timeout, response).await;
        if response.is_none() && shared.received_bytes.get() == received_before {
            shared.stalled_for.set(shared.is_running.get().then_some(timeout));
            shared.wake_driver();
        }
        response?.ok()
    }
}

async fn run_driver(shared: Rc<ClientState>) {
    loop {
        let session =
            async { future::or(shared.wait_until_stalled(), shared.serve_one_connection()).await };
        let result = isolate_future("policy", session).await;
        shared.stalled_for.set(None);
        match result.unwrap_or_else(|panicked| Err(io::Error::other(panicked).into())) {
            Ok(()) if !shared.queue.borrow().is_empty() => continue,
            Ok(()) => {}
            Err(error) => {
                shared.log_failure(&error);
                shared
                    .backoff_until
                    .set(now().checked_add(Duration::from_millis(POLICY_BACKOFF_MS)));
                shared.queue.borrow_mut().clear();
            }
        }
        shared.is_running.set(false);
        return;
    }
}

impl ClientState {
    fn wake_driver(&self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    /// Fails once the connection has stalled. Also registers the driver's waker for new checks.
    async fn wait_until_stalled(&self) -> Result<(), CallError> {
        let timeout = poll_fn(|cx| {
            self.driver.set(Some(cx.waker().clone()));
            self.stalled_for.get().map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        let message = format!("the request timed out after {timeout:?}");
        Err(io::Error::new(ErrorKind::TimedOut, message).into())
    }

    async fn connect(&self) -> Result<(grpc::Client, ConnectionDriver), CallError> {
        let options = ClientOptions {
            is_tls: matches!(self.address, PolicyAddress::Tcp { trust: Some(_), .. }),
            authority: &self.address.authority(),
            user_agent: "nacre",
            response_bytes_max: POLICY_REPLY_BYTES_MAX,
            concurrent_calls: POLICY_CHECKS_MAX,
        };
        let counter = self.received_bytes.clone();
        match &self.address {
            PolicyAddress::Unix(path) => {
                let socket = Socket::new(connect_unix(path)?.into()).with_byte_counter(counter);
                grpc::Client::handshake(socket, options).await
            }
            PolicyAddress::Tcp { host, port, trust } => {
                let socket =
                    Socket::new(connect_tcp(host, *port).await?.into()).with_byte_counter(counter);
                let Some(trust) = trust else {
                    return grpc::Client::handshake(socket, options).await;
                };
                grpc::Client::handshake(trust.connect_h2(host, socket).await?, options).await
            }
        }
    }

    /// Serves checks on one connection until it is idle, or closed by the service.
    ///
    /// # Errors
    /// Connecting fails, or the connection is lost with calls in flight.
    async fn serve_one_connection(&self) -> Result<(), CallError> {
        let (client, connection) = self.connect().await?;
        let (mut connection, mut calls) = (Some(connection), FuturesUnordered::new());
        let (mut is_draining, mut idle_timer, mut failure) = (false, None, None);
        poll_fn(|cx| {
            while !is_draining && let Some(check) = self.pop_awaited_check() {
                idle_timer = None;
                match client.call(CHECK, &check.message) {
                    Ok(call) => calls.push(self.forward_decision(call, check.reply)),
                    // The service has sent GOAWAY; the next connection takes this check.
                    Err(_) => {
                        self.queue.borrow_mut().push_front(check);
                        is_draining = true;
                    }
                }
            }
            if connection.as_mut().is_some_and(|connection| connection.poll(cx).is_ready()) {
                (connection, is_draining) = (None, true);
            }
            while let Poll::Ready(Some(result)) = calls.poll_next(cx) {
                match result {
                    Ok(()) => {}
                    Err(error) if connection.is_none() => failure = Some(error),
                    Err(error) => self.log_failure(&error),
                }
            }
            if !calls.is_empty() {
                return Poll::Pending;
            }
            if is_draining {
                return Poll::Ready(failure.take().map_or(Ok(()), Err));
            }
            let idle = || Box::pin(sleep(Duration::from_millis(POLICY_IDLE_MS)));
            idle_timer.get_or_insert_with(idle).poll(cx).map(Ok)
        })
        .await
    }

    fn pop_awaited_check(&self) -> Option<QueuedCheck> {
        let mut queue = self.queue.borrow_mut();
        std::iter::from_fn(|| queue.pop_front()).find(|check| !check.reply.is_closed())
    }

    async fn forward_decision(
        &self,
        call: impl Future<Output = Result<Bytes, CallError>>,
        mut reply: oneshot::Sender<bool>,
    ) -> Result<(), CallError> {
        let cancelled = async {
            reply.closed().await;
            None
        };
        let Some(response) = future::or(async { Some(call.await) }, cancelled).await else {
            return Ok(());
        };
        let response = CheckResponse::decode(response?)
            .map_err(|error| CallError::Decode(error.to_string()))?;
        if self.is_failing.replace(false) {
            let address = &self.address;
            tracing::warn!(target: "nacre::auth", %address, "policy service has recovered");
        }
        // Fails only if the caller has timed out.
        let _ = reply.send(response.is_allowed());
        Ok(())
    }

    fn log_failure(&self, error: &CallError) {
        if self.is_failing.replace(true) {
            return;
        }
        let address = &self.address;
        let outcome = match error {
            CallError::Io(_) | CallError::Http2(_) | CallError::Request(_) => "is unavailable",
            CallError::Status { .. } | CallError::HttpStatus { .. } => "responded with an error",
            _ => "sent an invalid response",
        };
        tracing::warn!(target: "nacre::auth", %address, %error, "policy service {outcome}");
    }
}
