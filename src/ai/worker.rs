//! Runs handlers on the node's `ai` thread, so that none of them can stall a core. The request's
//! task stays on its core and executes the handler's shard calls there, so they are audited like
//! any other. Dropping that task cancels the handler.

use crate::{Error, Result, cache};
use futures_util::future::{Either, LocalBoxFuture, select};
use futures_util::{StreamExt, stream};
use nacre_api::http_api::extension::Backend;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_node::jobs::Tenant;
use nacre_node::reactor::payload_calls::ConnectionHandle;
use nacre_runtime::executor;
use nacre_shards::auth::{Action, Denial, Resource};
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::OnceLock;
use tokio::sync::{mpsc, oneshot};

/// Capacity of the queues between the threads. A sender waits while one is full.
const QUEUED_MAX: usize = 64;

type StartHandler = Box<dyn FnOnce() + Send>;
type CoreCall = Box<dyn FnOnce(Rc<Session>) -> LocalBoxFuture<'static, ()> + Send>;

static THREAD: OnceLock<mpsc::Sender<StartHandler>> = OnceLock::new();

/// The request context that stays on the receiving core while the handler runs on the `ai` thread.
#[derive(Debug)]
pub struct Session {
    pub backend: Backend,
    pub claims: Option<Rc<Claims>>,
    pub source: IpAddr,
    /// The gRPC connection; `None` for an HTTP request.
    pub connection: Option<ConnectionHandle>,
    /// True for a client's read, which must fail if the instance lists are incomplete.
    pub is_client_read: bool,
}

impl Session {
    pub async fn check_access(
        &self,
        action: Action,
        resource: &Resource<'_>,
    ) -> Result<(), Denial> {
        let protocol = if self.connection.is_some() { Protocol::Grpc } else { Protocol::Http };
        let authenticator = &self.backend.authenticator;
        authenticator
            .check_policy(self.claims.as_deref(), (action, resource), (self.source, protocol))
            .await
    }
}

#[derive(Debug)]
pub struct CoreHandle(mpsc::Sender<CoreCall>);

impl CoreHandle {
    /// Runs `call` on the core. `call` must be short, because it blocks the event loop.
    pub async fn call<F: Future<Output: Send + 'static> + 'static>(
        &self,
        call: impl FnOnce(Rc<Session>) -> F + Send + 'static,
    ) -> Result<F::Output> {
        let (respond, response) = oneshot::channel();
        let call: CoreCall =
            Box::new(move |session| Box::pin(async move { _ = respond.send(call(session).await) }));
        self.0.send(call).await.map_err(|_| cancelled_error())?;
        response.await.map_err(|_| cancelled_error())
    }
}

fn cancelled_error() -> Error {
    Error::busy("the request was cancelled")
}

/// Runs a handler on the `ai` thread, and executes its [`CoreHandle`] calls on this core.
pub async fn run_on_ai_thread<T: Send + 'static>(
    session: Session,
    handler: Box<dyn FnOnce(CoreHandle) -> LocalBoxFuture<'static, Result<T>> + Send>,
) -> Result<T> {
    let (calls, mut received) = mpsc::channel(QUEUED_MAX);
    let ((respond, response), tenant) = (oneshot::channel(), Tenant::current());
    let start = move || {
        let task = async move {
            let mut handler = handler(CoreHandle(calls.clone()));
            let (scoped, closed) = (tenant.scope(std::pin::Pin::new(&mut handler)), calls.closed());
            if let Either::Left((output, _)) = select(pin!(scoped), pin!(closed)).await {
                _ = respond.send(output);
            }
        };
        executor::spawn(task).detach();
    };
    worker_queue().await?.send(Box::new(start)).await.map_err(|_| cancelled_error())?;
    let session = Rc::new(session);
    // The stream of calls ends when the handler's task does.
    let calls = stream::poll_fn(|context| received.poll_recv(context));
    calls.for_each_concurrent(None, |call| call(Rc::clone(&session))).await;
    response.await.map_err(|_| cancelled_error())?
}

/// Returns the queue of the `ai` thread, and starts the thread on first use.
async fn worker_queue() -> Result<&'static mpsc::Sender<StartHandler>> {
    if let Some(thread) = THREAD.get() {
        return Ok(thread);
    }
    let ((starts, mut received), (confirm, confirmed)) =
        (mpsc::channel::<StartHandler>(QUEUED_MAX), oneshot::channel());
    let serve = move || async move {
        let _expiry = executor::spawn(cache::expire_periodically());
        _ = confirm.send(());
        while let Some(start) = received.recv().await {
            start();
        }
    };
    // Spawn from the blocking thread, so the new thread does not inherit a core's CPU affinity.
    let spawn = move || executor::spawn_thread("ai", None, serve).is_ok();
    if !executor::run_blocking(spawn).await || confirmed.await.is_err() {
        return Err(Error::busy("cannot start the AI registry's thread: no memory or descriptors"));
    }
    // If another request won the race to start the thread, the extra thread exits on its own.
    Ok(THREAD.get_or_init(|| starts))
}
