//! The reactor's record of one client connection.

use super::incoming::PendingUnaryCall;
use nacre_runtime::engine::Socket;
use nacre_shards::key::{ConnKey, Home};
use nacre_shards::message::Ending;
use nacre_transport::grpc;
use nacre_transport::tls::Session;
use std::num::NonZeroU32;

/// Per-connection state of the reactor. An idle connection costs this and its HPACK tables.
pub struct GrpcConnection {
    pub socket: Socket,
    pub grpc: grpc::Connection,
    /// The bidirectional stream for pushes; `None` until the setup has arrived.
    pub push_stream: Option<NonZeroU32>,
    pub congested: bool,
    /// True if `grpc` was told of a non-zero send backlog, which must be updated after each send.
    pub has_backlog: bool,
    /// True while the connection is being closed; further input is ignored.
    pub closing: bool,
    /// Set if the client has initiated the close, by ending its stream or its TLS session.
    pub client_ending: Option<Ending>,
    /// The port accepts TLS, and no byte has arrived yet to detect the protocol.
    pub is_detecting_tls: bool,
    pub is_handshake_queued: bool,
    /// The due time of the connection's current entry in the `DeadlineQueue`.
    pub deadline_ms: Option<u64>,
    /// Calls that await another core. Unallocated when idle.
    pub calls: Vec<PendingUnaryCall>,
    /// The TLS session; `None` for plaintext.
    pub tls: Option<Box<Session>>,
}

impl GrpcConnection {
    pub fn new(socket: Socket, tick_ms: u64) -> Self {
        Self {
            socket,
            grpc: grpc::Connection::new(tick_ms),
            push_stream: None,
            congested: false,
            has_backlog: false,
            closing: false,
            client_ending: None,
            is_detecting_tls: false,
            is_handshake_queued: false,
            deadline_ms: None,
            calls: Vec::new(),
            tls: None,
        }
    }
}

/// Keeps an idle client within its budget of 1 KiB across all layers.
const _: () = assert!(std::mem::size_of::<GrpcConnection>() <= 384);

/// The connections of one core by their slot in the engine's table.
#[derive(Default)]
pub struct GrpcConnections {
    slots: Vec<Option<Box<GrpcConnection>>>,
    open: usize,
}

impl GrpcConnections {
    pub fn insert(&mut self, link: GrpcConnection) {
        let slot = link.socket.slot as usize;
        if slot >= self.slots.len() {
            self.slots.resize_with(slot + 1, || None);
        }
        self.open += usize::from(self.slots[slot].is_none());
        self.slots[slot] = Some(Box::new(link));
    }

    /// Returns the connection in `slot`, unless the slot was reused since `generation`.
    pub fn get(&mut self, slot: u32, generation: u32) -> Option<&mut GrpcConnection> {
        self.slots
            .get_mut(slot as usize)?
            .as_deref_mut()
            .filter(|link| link.socket.generation == generation)
    }

    pub fn remove(&mut self, socket: Socket) -> Option<Box<GrpcConnection>> {
        let entry = self.slots.get_mut(socket.slot as usize)?;
        if entry.as_ref()?.socket.generation != socket.generation {
            return None;
        }
        self.open -= 1;
        entry.take()
    }

    pub fn len(&self) -> usize {
        self.open
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut GrpcConnection> {
        self.slots.iter_mut().filter_map(Option::as_deref_mut)
    }
}

pub fn conn_key(home: Home, socket: Socket) -> ConnKey {
    ConnKey { home, slot: socket.slot, generation: socket.generation }
}
