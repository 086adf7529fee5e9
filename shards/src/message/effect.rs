//! The output of a shard. Executed in order by `src/node/reactor`, or by the simulation.

use crate::durable::query::StateQuery;
use crate::health::check::ProbeRequest;
use crate::key::{ConnKey, Core, Home, Owner};
use crate::message::body::Body;
use crate::message::lock::LockCall;
use crate::message::result::CallResult;
use crate::message::waiter::{Purpose, Waiter};
use crate::message::{CoreReply, CoreRequest};
use bytes::Bytes;
use std::net::SocketAddr;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CloseReason {
    /// The client was idle for too long and did not respond to a `ClientDetectionRequest`.
    Ejected,
    /// The client did not send its `ConnectionSetupRequest` in time.
    NeverSetUp,
    /// An SDK sent its setup while the server was starting.
    Starting,
    /// The client is not reading, and its pending output exceeds the limit.
    TooSlow,
    /// An operator made the client reconnect to another server.
    Redirected,
    /// The connection's user was deleted or got a new password.
    Revoked,
    Stopping,
}

/// An output of a shard, which the event loop or the simulation executes.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Sends a core request. `to` is never the local core. There is always capacity: at most
    /// `limits::QueueLimits::requests_max` requests are in flight for each pair of cores.
    CoreRequest { to: Owner, core_request: CoreRequest },
    /// Sends a response or a change to another core, the one that holds the client's connection.
    /// The queue always has capacity (see `Shard::drain`).
    CoreReply { to: Home, core_reply: CoreReply },
    /// Proposes a command on the core that runs Raft. The core `from` then receives one
    /// [`crate::message::Message::ProposalDone`].
    Propose { from: Core, waiter: Waiter, purpose: Purpose, command: Bytes },
    /// Queries the replicated state on the core that runs Raft. The core `from` then receives one
    /// [`crate::message::Message::StateRead`].
    ReadState { from: Core, waiter: Waiter, query: Box<StateQuery> },
    /// Calls the lock service on the core that runs Raft. The core that holds the waiter's
    /// connection then receives one [`crate::message::Message::StateRead`].
    Lock { waiter: Waiter, call: Box<LockCall> },
    /// The response to a unary call, on its stream.
    Reply { conn: ConnKey, stream: u32, body: Body, delay_ms: u32 },
    /// A message on the connection's bidirectional stream.
    Push { conn: ConnKey, body: Body },
    /// The response to the HTTP API call with this ticket. Its client may have disconnected.
    ApiReply { ticket: u32, result: CallResult },
    /// Sends a service's instance list to a polling client over UDP. The client's ack will carry
    /// `number`. Datagrams with the same number contain the same list.
    Datagram { to: SocketAddr, number: u64, list: Bytes },
    /// Runs a health check. Results in one [`crate::message::Message::HealthChecked`].
    HealthCheck(ProbeRequest),
    /// Closes the connection once all output queued so far has been sent.
    Close { conn: ConnKey, reason: CloseReason },
}

/// Effects, in the order in which they must be executed.
#[derive(Debug, Default)]
pub struct Effects {
    pub list: Vec<Effect>,
}

impl Effects {
    pub fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }
}
