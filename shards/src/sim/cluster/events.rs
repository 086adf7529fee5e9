use crate::distro::item::RunId;
use crate::distro::peers::{MessageSource, PeerIdentity};
use crate::key::Core;
use crate::message::call::Call;
use crate::sim::client::ServerMessage;
use crate::sim::cluster::core_links::{Connection, Packet};
use crate::sim::cluster::node::RequestSender;
use crate::sim::server::Input;
use bytes::Bytes;

/// A simulation event. One with an `at` field is dropped if that node incarnation has ended.
#[derive(Debug)]
pub enum Event {
    Turn {
        at: NodeRun,
        core: Core,
    },
    Input {
        at: NodeRun,
        core: Core,
        input: Input,
    },
    /// The node's periodic peer maintenance.
    Tick {
        at: NodeRun,
    },
    Save {
        at: NodeRun,
    },
    /// The node retries a request to a core that was busy.
    Retry {
        at: NodeRun,
        requester: RequestSender,
    },
    End {
        at: NodeRun,
    },
    Call {
        at: NodeRun,
        client: usize,
        number: u64,
        call: Call,
    },
    MessageArrival {
        at: NodeRun,
        from: MessageSource,
        call: u64,
        request: PeerRequest,
    },
    Packet {
        at: NodeRun,
        connection: Connection,
        packet: Packet,
    },
    PeerDisconnected {
        at: NodeRun,
        run: RunId,
        connection: u64,
    },
    Response {
        at: NodeRun,
        call: u64,
        response: Reply,
    },
    CallFailed {
        at: NodeRun,
        call: u64,
    },
    Start {
        host: usize,
    },
    /// A host that stutters stops running again.
    Pause {
        host: usize,
    },
    /// Input that has waited in the queue of a slow host.
    Queued(Box<Event>),
    Fault,
    ClientStep(usize),
    /// A disconnected client tries to connect to a node.
    Connect(usize),
    /// A client replaces its connection.
    Switch(usize),
    /// A client repeats its registrations and subscriptions.
    Redo(usize),
    /// A client's request times out, unless it has had its response.
    Timeout {
        client: usize,
        session: u64,
        stream: u32,
    },
    HttpCall(usize),
    /// A message reaches a client, unless the client has since replaced that connection.
    Deliver {
        client: usize,
        session: u64,
        wire: ServerMessage,
    },
}

/// One incarnation of a node: a process on a host, from its start to its exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeRun {
    pub host: usize,
    pub incarnation: u64,
}

#[derive(Debug, Clone)]
pub enum PeerRequest {
    Hello,
    Changes(Bytes),
    Call(Bytes),
}

#[derive(Debug)]
pub enum Reply {
    PeerIdentity(PeerIdentity),
    /// The response to a batch of replicated changes, with the responding node's incarnation.
    Changes(Bytes, u64),
    Call(Bytes),
}

#[derive(Debug, Clone, Copy)]
pub enum AwaitedResponse {
    Hello { feed: u32 },
    Changes { feed: u32 },
    Call { core: Core, call: u32 },
}

impl Event {
    pub fn target(&self) -> Option<NodeRun> {
        match self {
            Event::Turn { at, .. }
            | Event::Input { at, .. }
            | Event::Tick { at }
            | Event::Save { at }
            | Event::Retry { at, .. }
            | Event::End { at }
            | Event::Call { at, .. }
            | Event::MessageArrival { at, .. }
            | Event::Packet { at, .. }
            | Event::PeerDisconnected { at, .. }
            | Event::Response { at, .. }
            | Event::CallFailed { at, .. } => Some(*at),
            Event::Queued(event) => event.target(),
            _ => None,
        }
    }

    pub fn is_network_input(&self) -> bool {
        matches!(
            self,
            Event::Input { .. }
                | Event::Call { .. }
                | Event::MessageArrival { .. }
                | Event::Packet { .. }
                | Event::PeerDisconnected { .. }
                | Event::Response { .. }
        )
    }
}
