//! The PROXY protocol on the gRPC port. The deadline for a connection's setup limits a slow header.

use super::core_state::CoreState;
use super::link::conn_key;
use nacre_runtime::engine::{SendQueues, Socket};
use nacre_shards::message::Message;
use nacre_transport::grpc::Reason;
use nacre_transport::proxy_protocol::Header;
use std::collections::HashMap;
use std::net::SocketAddr;

/// The connections of trusted proxies whose header is not complete yet, by slot.
pub(super) type PendingHeaders = HashMap<u32, PendingHeader, ahash::RandomState>;

#[derive(Debug)]
pub(super) struct PendingHeader {
    proxy: SocketAddr,
    received: Vec<u8>,
}

impl CoreState {
    pub(super) fn expect_proxy_header(&mut self, socket: Socket, peer: SocketAddr) {
        if self.node.proxy.trusts(peer.ip()) {
            let pending = PendingHeader { proxy: peer, received: Vec::new() };
            self.proxy_headers.insert(socket.slot, pending);
        }
    }

    /// Handles input while some connection of this core awaits its header.
    #[cold]
    pub(super) fn receive_with_proxy_header(
        &mut self,
        sends: &mut SendQueues,
        socket: Socket,
        bytes: &[u8],
    ) {
        let Some(mut pending) = self.proxy_headers.remove(&socket.slot) else {
            return self.receive_from_client(sends, socket, bytes);
        };

        pending.received.extend_from_slice(bytes);
        match self.node.proxy.read_header(pending.proxy, &pending.received) {
            Header::Incomplete => drop(self.proxy_headers.insert(socket.slot, pending)),
            Header::Rejected => self.close_on_error(sends, socket, Reason::Protocol),
            Header::Accepted { length, client } => {
                let conn = conn_key(self.home, socket);
                self.dispatch(sends, Message::Proxied { conn, client });
                if length < pending.received.len() {
                    self.receive_from_client(sends, socket, &pending.received[length..]);
                }
            }
        }
    }

    /// Explains a failed connection whose input is a header. Returns false if it is none.
    #[cold]
    pub(super) fn report_untrusted_header(&self, socket: Socket, bytes: &[u8]) -> bool {
        let peer = self.shard.peer_ip(conn_key(self.home, socket));
        peer.is_some_and(|peer| self.node.proxy.report_untrusted_header(peer, bytes))
    }
}
