//! TLS on the gRPC port.

use super::core_state::CoreState;
use super::limits::{HANDSHAKES_PER_TURN_MAX, PHASE_BUDGET_NS, PLAINTEXT_BYTES_KEPT};
use super::link::conn_key;
use crate::telemetry::counter::Counter;
use nacre_runtime::engine::limits::{ACCEPTS_IN_FLIGHT, RECEIVE_BUFFER_BYTES};
use nacre_runtime::engine::{ClosePolicy, Handler as _, SendQueues, Socket};
use nacre_shards::message::Ending;
use nacre_transport::tls::{HANDSHAKE_BYTE, ReceiveStatus, Session};
use std::collections::VecDeque;
use std::fmt::Display;

#[derive(Debug, Default)]
pub struct HandshakeQueues {
    /// Handshakes to which the server has not responded yet.
    new: VecDeque<Socket>,
    in_progress: VecDeque<Socket>,
    prefers_in_progress: bool,
    plaintext: Vec<u8>,
}

impl HandshakeQueues {
    pub fn has_pending(&self) -> bool {
        !self.new.is_empty() || !self.in_progress.is_empty()
    }

    /// Whether the handshake queues are full. Accepting more connections would only waste memory,
    /// while their handshake timeouts ran out in the queue.
    pub fn is_backlogged(&self) -> bool {
        self.new.len() + self.in_progress.len() >= ACCEPTS_IN_FLIGHT
    }

    fn add(&mut self, socket: Socket, has_started: bool) {
        let queue = if has_started { &mut self.in_progress } else { &mut self.new };
        queue.push_back(socket);
    }

    /// Alternates between new and in-progress handshakes. With one queue, no handshake of a
    /// connection storm would finish before all had started, and most would time out.
    fn pop_next(&mut self) -> Option<Socket> {
        self.prefers_in_progress = !self.prefers_in_progress;
        let (first, second) = match self.prefers_in_progress {
            true => (&mut self.in_progress, &mut self.new),
            false => (&mut self.new, &mut self.in_progress),
        };
        first.pop_front().or_else(|| second.pop_front())
    }
}

pub(super) fn send_maybe_encrypted(
    sends: &mut SendQueues,
    socket: Socket,
    tls: &mut Option<Box<Session>>,
    write: impl FnOnce(&mut Vec<u8>),
) -> Option<usize> {
    let Some(session) = tls else { return sends.send_with(socket, write) };
    let mut encrypted = Ok(());
    let backlog = sends.send_with(socket, |out| {
        let start = out.len();
        write(out);
        encrypted = session.encrypt_output(out, start);
    });

    if let Err(error) = encrypted {
        tracing::debug!(target: "nacre::tls::handshakes", %error, "failed to encrypt; closing the connection");
        sends.close(socket, ClosePolicy::Immediately);
    }
    backlog
}

/// Closes a connection, with `close_notify` if it uses TLS.
pub(super) fn close_socket(
    sends: &mut SendQueues,
    socket: Socket,
    tls: &mut Option<Box<Session>>,
    closing: ClosePolicy,
) {
    if let Some(session) = tls {
        sends.send_with(socket, |out| session.close(out));
    }
    sends.close(socket, closing);
}

impl CoreState {
    pub(super) fn receive_on_tls_port(
        &mut self,
        sends: &mut SendQueues,
        socket: Socket,
        bytes: &[u8],
    ) {
        let link = self.conns.get(socket.slot, socket.generation);
        let Some(link) = link.filter(|link| !link.closing) else { return };
        if std::mem::take(&mut link.is_detecting_tls) && !self.detect_tls(sends, socket, bytes) {
            return;
        }
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        match &mut link.tls {
            None => self.receive(sends, socket, bytes),
            Some(session) if session.is_open() => self.process_tls_input(sends, socket, bytes),
            // A handshake costs as much CPU as many calls, so spread them over loop iterations.
            Some(session) => {
                if !session.buffer_input(bytes) {
                    self.reject_tls_client(
                        sends,
                        socket,
                        "too much data before the TLS handshake completed",
                    );
                } else if !std::mem::replace(&mut link.is_handshake_queued, true) {
                    self.handshakes.add(socket, session.has_sent_handshake_data());
                }
            }
        }
    }

    /// Detects TLS from the first byte. Returns false if the client is rejected.
    fn detect_tls(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) -> bool {
        let Some(port) = &self.node.tls else { return true };
        if bytes.first() == Some(&HANDSHAKE_BYTE) {
            match Session::new(port.config()) {
                Ok(session) => {
                    if let Some(link) = self.conns.get(socket.slot, socket.generation) {
                        link.tls = Some(Box::new(session));
                    }
                }
                Err(error) => {
                    self.reject_tls_client(sends, socket, error);
                    return false;
                }
            }
            return true;
        }
        let is_allowed = port.allow_plaintext;
        if self.report_untrusted_header(socket, bytes) {
            self.close_on_error(sends, socket, nacre_transport::grpc::Reason::Protocol);
            return false;
        }
        if is_allowed {
            port.handshakes.record_plaintext();
        }
        self.send_preface(sends, socket);
        if !is_allowed {
            if let Some(link) = self.conns.get(socket.slot, socket.generation) {
                sends.send_with(socket, |out| link.grpc.go_away("this port requires TLS", out));
            }
            self.reject_tls_client(sends, socket, "the client does not use TLS");
        }
        is_allowed
    }

    fn send_preface(&mut self, sends: &mut SendQueues, socket: Socket) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        let (grpc, codec) = (&mut link.grpc, &mut self.codec);
        send_maybe_encrypted(sends, socket, &mut link.tls, |out| grpc.send_preface(codec, out));
    }

    /// Continues a bounded number of handshakes per event loop iteration.
    pub fn advance_handshakes(&mut self, sends: &mut SendQueues) {
        if !self.handshakes.has_pending() {
            return;
        }

        self.begin_phase(PHASE_BUDGET_NS);
        for _ in 0..HANDSHAKES_PER_TURN_MAX {
            let Some(socket) = self.handshakes.pop_next() else { return };
            if let Some(link) = self.conns.get(socket.slot, socket.generation) {
                link.is_handshake_queued = false;
                self.process_tls_input(sends, socket, &[]);
            }
            if self.is_out_of_time() {
                return;
            }
        }
    }

    fn process_tls_input(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        let Some(session) = link.tls.as_mut().filter(|_| !link.closing) else { return };
        let mut plaintext = std::mem::take(&mut self.handshakes.plaintext);
        let (mut received, was_open) = (Ok(ReceiveStatus::default()), session.is_open());
        sends.send_with(socket, |out| received = session.receive(bytes, &mut plaintext, out));
        match received {
            Ok(received) => {
                if received.handshake_completed {
                    self.node.tls.iter().for_each(|port| port.handshakes.record_success());
                    self.send_preface(sends, socket);
                }
                for part in plaintext.chunks(RECEIVE_BUFFER_BYTES as usize) {
                    self.receive(sends, socket, part);
                }
                if received.is_incomplete {
                    sends.quick_ack(socket);
                }
                if received.peer_closed {
                    self.on_close_notify(sends, socket);
                }
            }
            Err(error) if was_open => {
                tracing::debug!(target: "nacre::tls::handshakes", %error, "invalid TLS record");
                self.close_on_error(sends, socket, nacre_transport::grpc::Reason::Protocol);
            }
            Err(error) => self.reject_tls_client(sends, socket, error),
        }
        plaintext.clear();
        plaintext.shrink_to(PLAINTEXT_BYTES_KEPT);
        self.handshakes.plaintext = plaintext;
    }

    fn on_close_notify(&mut self, sends: &mut SendQueues, socket: Socket) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        if !std::mem::replace(&mut link.closing, true) {
            link.client_ending = Some(Ending::TlsClosed);
            self.metrics.inc(Counter::ClosedPeer);
            close_socket(sends, socket, &mut link.tls, ClosePolicy::AfterQueued);
        }
    }

    fn reject_tls_client(&mut self, sends: &mut SendQueues, socket: Socket, reason: impl Display) {
        let peer = self.shard.peer_ip(conn_key(self.home, socket));
        let peer = peer.unwrap_or(super::incoming::UNKNOWN_PEER);
        self.node.tls.iter().for_each(|port| port.handshakes.record_failure(peer, &reason));
        self.close_on_error(sends, socket, nacre_transport::grpc::Reason::Protocol);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_handshakes_do_not_starve_those_in_progress() {
        let socket = |slot| Socket { slot, generation: 1 };
        let mut handshakes = HandshakeQueues::default();
        (0..1_000).for_each(|slot| handshakes.add(socket(slot), false));
        let mut started = Vec::new();
        for _ in 0..10 {
            let next = handshakes.pop_next().expect("handshakes are queued");
            match started.contains(&next) {
                true => started.retain(|other| *other != next),
                false => {
                    started.push(next);
                    handshakes.add(next, true);
                }
            }
        }
        assert!(started.len() <= 2, "{started:?} were started but not finished");
    }

    #[test]
    fn handshakes_in_progress_do_not_starve_new_ones() {
        let socket = |slot| Socket { slot, generation: 1 };
        let mut handshakes = HandshakeQueues::default();
        (0..1_000).for_each(|slot| handshakes.add(socket(slot), true));
        handshakes.add(socket(1_000), false);
        assert!(handshakes.is_backlogged());
        let first = [handshakes.pop_next(), handshakes.pop_next()];
        assert!(first.contains(&Some(socket(1_000))), "{first:?}");
        assert_eq!(std::iter::from_fn(|| handshakes.pop_next()).count(), 999);
        assert!(!handshakes.has_pending() && !handshakes.is_backlogged());
    }
}
