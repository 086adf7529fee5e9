//! TLS on the gRPC port.

use super::core_state::CoreState;
use super::limits::{HANDSHAKES_PER_TURN_MAX, OPENED_BYTES_KEPT};
use super::link::conn_key;
use crate::telemetry::counter::Counter;
use nacre_runtime::engine::limits::RECEIVE_BUFFER_BYTES;
use nacre_runtime::engine::{Closing, Sends, Socket};
use nacre_transport::tls::{Received, Session};
use std::collections::VecDeque;
use std::fmt::Display;

/// The first byte of a TLS connection; HTTP/2 begins with a letter.
const HANDSHAKE: u8 = 22;

/// Queues of TLS handshakes that have input to process.
#[derive(Debug, Default)]
pub struct Handshakes {
    /// Handshakes without any server response yet.
    new: VecDeque<Socket>,
    /// Handshakes in progress.
    begun: VecDeque<Socket>,
    is_turn_of_begun: bool,
    /// Reused buffer for decrypted bytes.
    opened: Vec<u8>,
}

impl Handshakes {
    pub fn are_waiting(&self) -> bool {
        !self.new.is_empty() || !self.begun.is_empty()
    }

    fn add(&mut self, socket: Socket, has_begun: bool) {
        let queue = if has_begun { &mut self.begun } else { &mut self.new };
        queue.push_back(socket);
    }

    /// Alternates between new and in-progress handshakes. With one queue, no handshake of a
    /// connection storm would finish before all had started, and most would time out.
    fn next(&mut self) -> Option<Socket> {
        self.is_turn_of_begun = !self.is_turn_of_begun;
        let (first, second) = match self.is_turn_of_begun {
            true => (&mut self.begun, &mut self.new),
            false => (&mut self.new, &mut self.begun),
        };
        first.pop_front().or_else(|| second.pop_front())
    }
}

/// Queues what `write` appends, encrypted if the connection uses TLS.
pub(super) fn send_with(
    sends: &mut Sends,
    socket: Socket,
    tls: &mut Option<Box<Session>>,
    write: impl FnOnce(&mut Vec<u8>),
) -> Option<usize> {
    match tls {
        None => sends.send_with(socket, write),
        Some(session) => sends.send_with(socket, |out| {
            let start = out.len();
            write(out);
            session.seal(out, start);
        }),
    }
}

/// Closes a connection, with `close_notify` if it uses TLS.
pub(super) fn close(
    sends: &mut Sends,
    socket: Socket,
    tls: &mut Option<Box<Session>>,
    closing: Closing,
) {
    if let Some(session) = tls {
        sends.send_with(socket, |out| session.end(out));
    }
    sends.close(socket, closing);
}

impl CoreState {
    /// Handles received bytes on a TLS-enabled port.
    pub(super) fn receive_secured(&mut self, sends: &mut Sends, socket: Socket, bytes: &[u8]) {
        let Some(link) = self.links.get(socket.slot, socket.generation) else { return };
        if std::mem::take(&mut link.is_undecided) && !self.decide(sends, socket, bytes) {
            return;
        }
        let Some(link) = self.links.get(socket.slot, socket.generation) else { return };
        match &mut link.tls {
            None => self.receive(sends, socket, bytes),
            Some(session) if session.is_open() => self.decrypt(sends, socket, bytes),
            // A signature costs as much as many calls, so handshakes are spread over turns.
            Some(session) => {
                if !session.hold(bytes) {
                    self.refuse_tls(
                        sends,
                        socket,
                        "too much data before the TLS handshake completed",
                    );
                } else if !std::mem::replace(&mut link.is_queued, true) {
                    self.handshakes.add(socket, session.has_begun());
                }
            }
        }
    }

    /// Detects TLS from the first byte. Returns false if the client is rejected.
    fn decide(&mut self, sends: &mut Sends, socket: Socket, bytes: &[u8]) -> bool {
        let Some(port) = &self.node.tls else { return true };
        if bytes.first() == Some(&HANDSHAKE) {
            match Session::new(port.config()) {
                Ok(session) => {
                    if let Some(link) = self.links.get(socket.slot, socket.generation) {
                        link.tls = Some(Box::new(session));
                    }
                }
                Err(error) => {
                    self.refuse_tls(sends, socket, error);
                    return false;
                }
            }
            return true;
        }
        let is_welcome = port.plain_too;
        self.greet(sends, socket);
        if !is_welcome {
            if let Some(link) = self.links.get(socket.slot, socket.generation) {
                sends.send_with(socket, |out| link.grpc.go_away("this port requires TLS", out));
            }
            self.refuse_tls(sends, socket, "the client does not use TLS");
        }
        is_welcome
    }

    fn greet(&mut self, sends: &mut Sends, socket: Socket) {
        let Some(link) = self.links.get(socket.slot, socket.generation) else { return };
        let (grpc, codec) = (&mut link.grpc, &mut self.codec);
        send_with(sends, socket, &mut link.tls, |out| grpc.greet(codec, out));
    }

    /// Continues handshakes, a bounded number per turn.
    pub fn shake_hands(&mut self, sends: &mut Sends) {
        for _ in 0..HANDSHAKES_PER_TURN_MAX {
            let Some(socket) = self.handshakes.next() else { return };
            if let Some(link) = self.links.get(socket.slot, socket.generation) {
                link.is_queued = false;
                self.decrypt(sends, socket, &[]);
            }
        }
    }

    fn decrypt(&mut self, sends: &mut Sends, socket: Socket, bytes: &[u8]) {
        let Some(link) = self.links.get(socket.slot, socket.generation) else { return };
        let Some(session) = link.tls.as_mut().filter(|_| !link.leaving) else { return };
        let mut opened = std::mem::take(&mut self.handshakes.opened);
        let mut received = Ok(Received::default());
        sends.send_with(socket, |out| received = session.receive(bytes, &mut opened, out));
        match received {
            Ok(received) => {
                if received.has_opened {
                    self.node.tls.iter().for_each(|port| port.handshakes.note_done());
                    self.greet(sends, socket);
                }
                for part in opened.chunks(RECEIVE_BUFFER_BYTES as usize) {
                    self.receive(sends, socket, part);
                }
                if received.is_incomplete {
                    sends.quick_ack(socket);
                }
                if received.has_ended {
                    self.let_go(sends, socket);
                }
            }
            Err(error) => self.refuse_tls(sends, socket, error),
        }
        opened.clear();
        opened.shrink_to(OPENED_BYTES_KEPT);
        self.handshakes.opened = opened;
    }

    /// Closes the connection after the client's `close_notify`.
    fn let_go(&mut self, sends: &mut Sends, socket: Socket) {
        let Some(link) = self.links.get(socket.slot, socket.generation) else { return };
        if !std::mem::replace(&mut link.leaving, true) {
            link.has_left = true;
            self.metrics.inc(Counter::ClosedPeer);
            close(sends, socket, &mut link.tls, Closing::AfterQueued);
        }
    }

    fn refuse_tls(&mut self, sends: &mut Sends, socket: Socket, why: impl Display) {
        let peer = self.shard.peer_ip(conn_key(self.home, socket));
        let peer = peer.map_or("somebody".to_owned(), |peer| peer.to_string());
        self.node.tls.iter().for_each(|port| port.handshakes.note_refused(&peer, &why));
        self.refuse(sends, socket, nacre_transport::grpc::Reason::Protocol);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_goes_on_does_not_wait_for_a_crowd_of_new_ones() {
        let socket = |slot| Socket { slot, generation: 1 };
        let mut handshakes = Handshakes::default();
        (0..1_000).for_each(|slot| handshakes.add(socket(slot), false));
        let mut answered = Vec::new();
        for _ in 0..10 {
            let next = handshakes.next().expect("a thousand wait");
            match answered.contains(&next) {
                true => answered.retain(|other| *other != next),
                false => {
                    answered.push(next);
                    handshakes.add(next, true);
                }
            }
        }
        assert!(answered.len() <= 2, "{answered:?} have only their first answer");
    }

    #[test]
    fn new_ones_do_not_wait_for_those_that_go_on() {
        let socket = |slot| Socket { slot, generation: 1 };
        let mut handshakes = Handshakes::default();
        (0..1_000).for_each(|slot| handshakes.add(socket(slot), true));
        handshakes.add(socket(1_000), false);
        let first = [handshakes.next(), handshakes.next()];
        assert!(first.contains(&Some(socket(1_000))), "{first:?}");
        assert_eq!(std::iter::from_fn(|| handshakes.next()).count(), 999);
        assert!(!handshakes.are_waiting());
    }
}
