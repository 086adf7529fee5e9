//! Carries administration requests from the HTTP API of any core to the Raft core.

use bytes::Bytes;
use futures_channel::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender};
use nacre_messages::admin::Request;
use nacre_node::audit::RequestSource;
use std::sync::OnceLock;

/// The authenticated administrator who has sent a request.
#[derive(Debug)]
pub struct Caller {
    pub user: String,
    pub source: RequestSource,
}

#[derive(Debug)]
pub struct AdminCall {
    pub request: Request,
    /// `None` for a read that another node has authorized and audited.
    pub caller: Option<Caller>,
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
    pub fn call(&self, request: Request, caller: Option<Caller>) -> Option<Receiver<Bytes>> {
        let (response, chunks) = mpsc::channel(0);
        self.0.get()?.unbounded_send(AdminCall { request, caller, response }).ok()?;
        Some(chunks)
    }
}
