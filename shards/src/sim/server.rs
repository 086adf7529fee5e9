//! One core of the simulated node: its shard, waiting input, and stalls.

use crate::durable::answer::{CommandReply, CommitError};
use crate::durable::state::ConfigChange;
use crate::key::{ConnKey, Core, Home};
use crate::message::Message;
use crate::message::call::Call;
use crate::message::waiter::{Purpose, Waiter};
use crate::shard::Shard;
use crate::sim::client::Op;
use crate::sim::configs;
use crate::sim::net::ShardAddr;
use nacre_proto::link::ConnectionSetupRequest;
use nacre_proto::lock::{LockInstance, LockOperationRequest};
use nacre_proto::request::Request;
use nacre_proto::text::{Flags, Pairs};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

/// An input from outside of the node.
#[derive(Debug)]
pub enum Input {
    Started,
    Stopping,
    Connected {
        conn: ConnKey,
        id_ms: u64,
    },
    /// A trusted proxy reports the client of a new connection.
    Proxied {
        conn: ConnKey,
        client: SocketAddr,
    },
    Setup {
        conn: ConnKey,
        abilities: bool,
        client_version: &'static str,
    },
    /// The setup of a lock client, and its request for a lock, to which nothing responds.
    LockSetup {
        conn: ConnKey,
    },
    Acquire {
        conn: ConnKey,
    },
    Call {
        conn: ConnKey,
        stream: u32,
        op: Op,
    },
    Ack {
        conn: ConnKey,
        request_id: u64,
        accepted: bool,
    },
    Congested {
        conn: ConnKey,
        congested: bool,
    },
    Disconnected {
        conn: ConnKey,
    },
    /// A call from the HTTP API, or from the code that replicates between nodes.
    ApiCall {
        ticket: u32,
        call: Call,
    },
    /// A committed batch of Raft entries. Delivered only to the core that runs Raft.
    Applied {
        changes: Arc<[ConfigChange]>,
        slots: Arc<[u32]>,
    },
    ProposalDone {
        to: Core,
        waiter: Waiter,
        purpose: Purpose,
        outcome: Result<CommandReply, CommitError>,
    },
}

impl Input {
    pub fn conn_key(&self) -> Option<ConnKey> {
        match self {
            Input::Started
            | Input::Stopping
            | Input::ApiCall { .. }
            | Input::Applied { .. }
            | Input::ProposalDone { .. } => None,
            Input::Connected { conn, .. }
            | Input::Proxied { conn, .. }
            | Input::Setup { conn, .. }
            | Input::LockSetup { conn }
            | Input::Acquire { conn }
            | Input::Call { conn, .. }
            | Input::Ack { conn, .. }
            | Input::Congested { conn, .. }
            | Input::Disconnected { conn } => Some(*conn),
        }
    }

    pub fn to_message(&self) -> Message<'_> {
        if let Some(message) = configs::to_raft_core_message(self) {
            return message;
        }
        match self {
            Input::Started => Message::Started,
            Input::Stopping => Message::Stopping { targets: Vec::new() },
            Input::Connected { conn, id_ms } => {
                let peer = SocketAddr::from(([10, 1, 0, 1], 5_000));
                Message::Connected { conn: *conn, peer, id_ms: *id_ms }
            }
            Input::Proxied { conn, client } => Message::Proxied { conn: *conn, client: *client },
            Input::Setup { conn, abilities, client_version } => {
                setup_message(*conn, "naming", client_version, *abilities)
            }
            Input::LockSetup { conn } => setup_message(*conn, "lock", "Simulated:v1", false),
            Input::Acquire { conn } => call_message(*conn, u32::MAX, acquire_request()),
            Input::Call { conn, stream, op } => call_message(*conn, *stream, op.to_request()),
            Input::Ack { conn, request_id, accepted } => {
                Message::Ack { conn: *conn, request_id: *request_id, accepted: *accepted }
            }
            Input::Congested { conn, congested } => {
                Message::Congested { conn: *conn, congested: *congested }
            }
            Input::Disconnected { conn } => Message::Disconnected { conn: *conn },
            Input::ApiCall { ticket, call } => {
                Message::ApiCall { ticket: *ticket, call: call.clone() }
            }
            other => unreachable!("{other:?} is of the config module"),
        }
    }
}

fn setup_message(
    conn: ConnKey,
    module: &'static str,
    client_version: &'static str,
    has_abilities: bool,
) -> Message<'static> {
    let setup = ConnectionSetupRequest {
        client_version: Some(client_version.into()),
        tenant: None,
        labels: Pairs(vec![("source".into(), "sdk".into()), ("module".into(), module.into())]),
        ability_table: has_abilities.then(Flags::default),
    };
    Message::Setup { conn, client_ip: "10.1.0.1", setup }
}

fn call_message(conn: ConnKey, stream: u32, request: Request<'static>) -> Message<'static> {
    Message::Call { conn, stream, app: None, author: None, tag: None, request: Ok(Some(request)) }
}

fn acquire_request() -> Request<'static> {
    let instance = LockInstance {
        key: Some("lock".into()),
        lock_type: Some("NACOS_LOCK".into()),
        ..LockInstance::default()
    };
    let operation = Some("ACQUIRE".into());
    Request::Lock(LockOperationRequest { instance: Some(instance), operation })
}

pub struct SimulatedCore {
    pub addr: ShardAddr,
    pub shard: Shard,
    pub inbox: VecDeque<Input>,
    /// Time of the core's next event loop iteration.
    pub next_run_ms: Option<u64>,
    pub stalled_until_ms: u64,
    /// Duration of a stall that was not yet reported to the shard, in milliseconds.
    pub gap_ms: u64,
    slots: Vec<ConnectionSlot>,
}

#[derive(Debug, Clone, Copy)]
struct ConnectionSlot {
    generation: u32,
    client: Option<usize>,
}

impl SimulatedCore {
    pub fn new(core: Core, shard: Shard) -> Self {
        Self {
            addr: ShardAddr { node: 0, core },
            shard,
            inbox: VecDeque::new(),
            next_run_ms: None,
            stalled_until_ms: 0,
            gap_ms: 0,
            slots: Vec::new(),
        }
    }

    pub fn accept(&mut self, client: usize) -> ConnKey {
        let free = self.slots.iter().position(|slot| slot.client.is_none());
        let at = free.unwrap_or_else(|| {
            self.slots.push(ConnectionSlot { generation: 0, client: None });
            self.slots.len() - 1
        });
        let slot = &mut self.slots[at];
        slot.generation += 1;
        slot.client = Some(client);
        let home = Home(self.addr.core);
        ConnKey { home, slot: at as u32, generation: slot.generation }
    }

    /// The simulated client of a connection; `None` if the connection is closed.
    pub fn client_of(&self, conn: ConnKey) -> Option<usize> {
        let slot = self.slots.get(conn.slot as usize)?;
        slot.client.filter(|_| slot.generation == conn.generation)
    }

    pub fn release_slot(&mut self, conn: ConnKey) {
        if self.client_of(conn).is_some() {
            self.slots[conn.slot as usize].client = None;
        }
    }
}
