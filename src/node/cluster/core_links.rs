//! Runs the links of each core ([`nacre_shards::distro::link`]). The Raft core connects, accepts
//! and authenticates them ([`setup`]), then passes each connection to the core that owns its slots.

mod http2;
pub mod metrics;
pub mod setup;

use super::compression;
use super::limits::{BUSY_RETRY_DELAY, LINK_INBOX_MAX};
use super::stream::{DetachedStream, TokioStream};
use crate::reactor::shard_client::ShardClient;
use crate::telemetry::shared_counter::MetricSource;
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use crossbeam::queue::ArrayQueue;
use metrics::{Direction, Metrics};
use nacre_runtime::executor::{sleep, spawn};
use nacre_shards::distro::link::{LinkReply, LinkRequest};
use nacre_shards::distro::{Reply, Request};
use nacre_shards::key::Core;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};
use std::task::{Poll, Waker};

#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("HTTP/2 error: {0}")]
    Http2(#[from] h2::Error),
    #[error("timed out")]
    Timeout,
    #[error("the peer has closed the connection")]
    Disconnected,
    #[error("the peer has restarted or has rejected the link")]
    Rejected,
    #[error("the link was replaced or revoked, or its message is invalid")]
    NotAdmitted,
    #[error("protocol error: {0}")]
    Protocol(&'static str),
    #[error("too many connections wait for the core")]
    InboxFull,
}

/// This node's end of a link between cores of two nodes, with the ID of the link or connection.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    Sender { link: u32 },
    Receiver { connection: u64 },
}

#[derive(Debug)]
struct LinkInbox {
    connections: ArrayQueue<(DetachedStream, Role)>,
    waker: ArcSwapOption<Waker>,
}

/// The state of the inter-node replication links that all cores share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct CoreLinks {
    inboxes: Arc<[LinkInbox]>,
    pub(super) metrics: Arc<Metrics>,
}

impl CoreLinks {
    pub fn new(cores: usize) -> Self {
        let inbox =
            |_| LinkInbox { connections: ArrayQueue::new(LINK_INBOX_MAX), waker: None.into() };
        Self { inboxes: (0..cores).map(inbox).collect(), metrics: Arc::new(Metrics::new(cores)) }
    }

    pub fn metric_source(&self) -> Arc<dyn MetricSource> {
        self.metrics.clone()
    }

    pub(super) fn pass_link_to_core(
        &self,
        core: Core,
        stream: DetachedStream,
        role: Role,
    ) -> Result<(), LinkError> {
        let inbox = &self.inboxes[usize::from(core.0)];
        inbox.connections.push((stream, role)).map_err(|_| LinkError::InboxFull)?;
        // Pairs with the fence in `serve`: either `serve` sees the connection, or we see its waker.
        fence(Ordering::SeqCst);
        inbox.waker.load().iter().for_each(|waker| waker.wake_by_ref());
        Ok(())
    }

    /// Starts the task that runs the links of a core. Call it on that core's thread.
    pub fn start(&self, core: usize, shard_client: ShardClient) {
        spawn(self.clone().run_incoming_links(core, shard_client)).detach();
    }

    async fn run_incoming_links(self, core: usize, shard_client: ShardClient) {
        let (inbox, core) = (&self.inboxes[core], Core(core as u16));
        let shard = LinkRunner { core, shard_client, metrics: self.metrics.clone() };
        loop {
            let next = poll_fn(|cx| {
                inbox.waker.store(Some(Arc::new(cx.waker().clone())));
                fence(Ordering::SeqCst);
                inbox.connections.pop().map_or(Poll::Pending, Poll::Ready)
            });
            let (stream, role) = next.await;
            spawn(shard.clone().run_link(stream, role)).detach();
        }
    }
}

#[derive(Clone)]
struct LinkRunner {
    core: Core,
    shard_client: ShardClient,
    metrics: Arc<Metrics>,
}

impl LinkRunner {
    async fn run_link(self, stream: DetachedStream, role: Role) {
        let (direction, end) = match role {
            Role::Sender { link } => (Direction::Sent, LinkRequest::Close { link }),
            Role::Receiver { connection } => (Direction::Received, LinkRequest::End { connection }),
        };
        self.metrics.count_link_opened(self.core, direction);
        let outcome = match (stream.attach(), role) {
            (Ok(io), Role::Sender { link }) => self.send_messages(io, link).await,
            (Ok(io), Role::Receiver { connection }) => self.receive_messages(io, connection).await,
            (Err(error), _) => Err(error.into()),
        };
        self.metrics.count_link_closed(self.core, direction);
        if let Err(error) = outcome {
            self.metrics.count_link_failure(&error);
        }
        self.call_shard(end).await;
    }

    async fn send_messages(&self, io: TokioStream, link: u32) -> Result<(), LinkError> {
        let mut accepts_compression = false;
        let next = async |response: Option<Bytes>| {
            accepts_compression |= response.as_deref().is_some_and(compression::is_announced);
            let message = self.call_shard(LinkRequest::Next { link, response }).await?;
            let message = compression::encode_message(message, accepts_compression);
            self.metrics.count_link_bytes(self.core, Direction::Sent, message.len());
            Some(message)
        };
        http2::send_all_messages(io, next).await
    }

    async fn receive_messages(&self, io: TokioStream, connection: u64) -> Result<(), LinkError> {
        let apply = async |message: Bytes| {
            self.metrics.count_link_bytes(self.core, Direction::Received, message.len());
            let message = compression::decode_message(message)?;
            let response = self.call_shard(LinkRequest::Receive { connection, message }).await?;
            Some(compression::announce(response))
        };
        http2::receive_all_messages(io, apply).await
    }

    /// Passes a request to the shard. Returns bytes for the peer, or `None` if the link is closed.
    async fn call_shard(&self, request: LinkRequest) -> Option<Bytes> {
        match call_core(&self.shard_client, self.core, Request::Link(request)).await {
            Reply::Link(LinkReply::Send(bytes)) => Some(bytes),
            _ => None,
        }
    }
}

/// Sends a request to a core, and retries while the queue to that core is full.
pub(super) async fn call_core(shard_client: &ShardClient, core: Core, request: Request) -> Reply {
    loop {
        let call = Call::Distro { core, request: Box::new(request.clone()) };
        if let CallResult::Distro(reply) = shard_client.call(call).await {
            return *reply;
        }
        sleep(BUSY_RETRY_DELAY).await;
    }
}
