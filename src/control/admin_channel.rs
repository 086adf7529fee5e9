//! Carries administration requests from any core, and from other nodes, to the Raft core.

use crate::context::Context;
use crate::query::NodeQuery;
use bytes::Bytes;
use futures_channel::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender};
use futures_lite::{Stream, StreamExt};
use nacre_messages::admin::Request;
use nacre_node::audit::RequestSource;
use nacre_shards::message::result::CallError;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::OnceLock;

/// The authenticated user who has sent a request.
#[derive(Debug)]
pub struct AdminCaller {
    pub user: String,
    pub source: RequestSource,
}

#[derive(Debug)]
pub struct AdminCall {
    pub request: Request,
    /// `None` for a read that another node has authorized and audited.
    pub caller: Option<AdminCaller>,
    /// Receives the response in the format of the administration socket.
    pub response: Sender<Bytes>,
}

/// The queue is bounded by the HTTP connections, each of which waits for its one call.
#[derive(Debug, Default)]
pub struct AdminChannel(OnceLock<UnboundedSender<AdminCall>>);

impl AdminChannel {
    /// Returns the receiving end. Only the first one receives calls.
    pub fn open(&self) -> UnboundedReceiver<AdminCall> {
        let (sender, receiver) = mpsc::unbounded();
        self.0.get_or_init(|| sender);
        receiver
    }

    /// Starts a request and returns its response; `None` while the node is starting or stopping.
    /// Dropping the response cancels the request at its next write.
    pub fn call(&self, request: Request, caller: Option<AdminCaller>) -> Option<Receiver<Bytes>> {
        let (response, chunks) = mpsc::channel(0);
        self.0.get()?.unbounded_send(AdminCall { request, caller, response }).ok()?;
        Some(chunks)
    }
}

/// Maximum size of the response that one node sends to another.
const FORWARDED_BYTES_MAX: usize = 4 << 20;

/// Starts a request on this node, and returns the chunks of its response.
pub fn start(
    cx: &Context,
    request: Request,
    caller: Option<AdminCaller>,
) -> Result<impl Stream<Item = Bytes> + Unpin + use<>, CallError> {
    let chunks = cx.state::<AdminChannel>().call(request, caller);
    chunks.ok_or_else(|| CallError::busy("the node is starting or stopping"))
}

/// Whether a request only reads the state of one node, and has a response in text.
pub fn is_node_read(request: &Request) -> bool {
    use Request::{
        Clients, Configs, ListenerCounts, Services, Status, Store, SubscriberCounts, Trace,
    };
    matches!(request, Status | Store | Services(_) | Clients(_) | Configs(_) | Trace(_))
        || matches!(request, SubscriberCounts(_) | ListenerCounts(_))
}

/// The response line of a request that cannot run.
pub fn refusal(text: &str) -> String {
    format!("{}\n", json!({ "refused": { "exit": 2, "text": text } }))
}

/// Runs an administration command that only reads. The reply has the lines of its response.
#[derive(Serialize, Deserialize)]
pub struct AdminQuery(pub Request);

impl NodeQuery for AdminQuery {
    const NAME: &str = "Admin";
    type State = Context;
    type Reply = String;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        run_read(cx, &self.0, None).await
    }
}

/// Runs a read on this node, and returns the lines of its response.
pub async fn run_read(
    cx: &Context,
    request: &Request,
    caller: Option<AdminCaller>,
) -> Result<String, CallError> {
    if !is_node_read(request) {
        return Err(CallError::invalid("the request is not a read"));
    }

    let (mut chunks, mut response) = (start(cx, request.clone(), caller)?, String::new());
    while let Some(chunk) = chunks.next().await {
        response.push_str(&String::from_utf8_lossy(&chunk));
        if response.len() > FORWARDED_BYTES_MAX {
            let text = "its response exceeds 4 MiB; narrow the request, or use --data on its host";
            return Ok(refusal(text));
        }
    }
    Ok(response)
}
