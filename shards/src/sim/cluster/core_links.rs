//! Simulated core links (direct connections between cores of two nodes). Each has its own delays
//! and losses, and is unordered relative to other links and to the control connection.

use crate::distro::Request;
use crate::distro::item::RunId;
use crate::distro::link::{LinkReply, LinkRequest, SlotRange};
use crate::distro::link_calls::CallBatch;
use crate::key::Core;
use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::host::SimMachine;
use crate::sim::cluster::links::PEER_TIMEOUT_MS;
use crate::sim::cluster::node::RequestSender;
use crate::sim::cluster::world::World;
use bytes::Bytes;

#[derive(Debug, Clone, Copy)]
pub struct Connection {
    number: u64,
    link: u32,
    slots: SlotRange,
    run: RunId,
    from: NodeRun,
    to: NodeRun,
}

#[derive(Debug, Clone)]
pub enum Packet {
    /// `Request`, `Message` and `Ended` arrive at the link's receiver.
    Request,
    Message(Bytes),
    Ended,
    /// `Accepted`, `Rejected`, `Response` and `Broken` arrive at the link's sender.
    Accepted,
    Rejected,
    Response(Bytes),
    Broken,
}

impl Packet {
    fn is_for_receiver(&self) -> bool {
        matches!(self, Self::Request | Self::Message(_) | Self::Ended)
    }
}

impl World {
    pub(super) fn connect_link(
        &mut self,
        host: usize,
        link: u32,
        to: (&str, RunId),
        slots: SlotRange,
    ) {
        let other = (0..self.hosts.len()).find(|other| SimMachine::nth_address(*other) == to.0);
        let Some((other, run)) = other.zip(self.node(host).map(|node| node.run)) else { return };
        self.connections += 1;
        let from = NodeRun { host, incarnation: run.incarnation };
        let to = NodeRun { host: other, incarnation: to.1.incarnation };
        let connection = Connection { number: self.connections, link, slots, run, from, to };
        self.transmit(connection, Packet::Request);
    }

    pub(super) fn accept_or_reject_link(&mut self, number: u64, is_admitted: bool) {
        if let Some(connection) = self.requested_links.remove(&number) {
            self.transmit(
                connection,
                if is_admitted { Packet::Accepted } else { Packet::Rejected },
            );
        }
    }

    /// Sends a packet. A simulated loss breaks the connection, and the lost message may still
    /// arrive after the next connection has opened.
    fn transmit(&mut self, connection: Connection, packet: Packet) {
        let (now_ms, Connection { from, to, slots, .. }) = (self.clock.now_ms, connection);
        let (source, target) = if packet.is_for_receiver() { (from, to) } else { (to, from) };
        let is_cut = self.control_links[source.host][target.host].is_cut(now_ms)
            || self.control_links[from.host][to.host].is_cut_for(slots, now_ms);
        let delay_ms = self.random.in_range(0, self.faults.link_ms_max);
        if !is_cut && self.random.below(10_000) >= self.faults.losses_per_10k {
            return self.schedule_packet(now_ms + delay_ms, connection, packet);
        }
        self.summary.broken_links += 1;
        let mut noticed_ms = now_ms + if is_cut { PEER_TIMEOUT_MS } else { delay_ms };
        let is_setup = matches!(packet, Packet::Request | Packet::Accepted | Packet::Rejected);
        let failure = if is_setup { Packet::Rejected } else { Packet::Broken };
        self.schedule_packet(noticed_ms, connection, failure);
        if matches!(packet, Packet::Message(_)) && !is_cut && self.random.chance(50) {
            noticed_ms += self.random.in_range(1, PEER_TIMEOUT_MS);
            self.schedule_packet(noticed_ms, connection, packet);
        }
        self.schedule_packet(noticed_ms + 1, connection, Packet::Ended);
    }

    fn schedule_packet(&mut self, at_ms: u64, connection: Connection, packet: Packet) {
        let at = if packet.is_for_receiver() { connection.to } else { connection.from };
        self.clock.push(at_ms, Event::Packet { at, connection, packet });
    }

    pub(super) fn reset_link(&mut self, connection: Connection, packet: &Packet) {
        match packet {
            Packet::Request => self.transmit(connection, Packet::Rejected),
            Packet::Message(_) => self.transmit(connection, Packet::Broken),
            Packet::Accepted | Packet::Response(_) => self.transmit(connection, Packet::Ended),
            Packet::Ended | Packet::Rejected | Packet::Broken => {}
        }
    }

    pub(super) fn receive_packet(&mut self, at: NodeRun, connection: Connection, packet: Packet) {
        let (now_ms, Connection { number, link, slots, run, .. }) = (self.clock.now_ms, connection);
        self.log(|_| {
            format!("node {}, link {number} for {slots:?}: {}", at.host, describe_packet(&packet))
        });
        let Some(node) = self.hosts[at.host].node.as_mut() else { return };
        let (tick_ms, core) = (node.tick_ms(now_ms), node.map.core_of_slot(slots.first.into()));
        let request = match packet {
            Packet::Request => {
                self.requested_links.insert(number, connection);
                node.peers.on_link_request(tick_ms, run, number, slots);
                None
            }
            Packet::Message(message) => {
                self.summary.link_messages += 1;
                self.summary.call_batches += u64::from(CallBatch::is_batch(&message));
                Some(LinkRequest::Receive { connection: number, message })
            }
            Packet::Ended => Some(LinkRequest::End { connection: number }),
            Packet::Accepted => {
                node.peers.on_link_connected(tick_ms, link, true);
                Some(LinkRequest::Next { link, response: None })
            }
            Packet::Rejected => {
                node.peers.on_link_connected(tick_ms, link, false);
                None
            }
            Packet::Response(response) => {
                Some(LinkRequest::Next { link, response: Some(response) })
            }
            Packet::Broken => Some(LinkRequest::Close { link }),
        };
        if let Some(request) = request {
            self.send_link_request(at.host, core, connection, request);
        }
        self.run_peer_actions(at.host);
    }

    fn send_link_request(
        &mut self,
        host: usize,
        core: Core,
        connection: Connection,
        request: LinkRequest,
    ) {
        self.send_request(
            host,
            RequestSender::Link { connection, core, request: Request::Link(request) },
        );
    }

    pub(super) fn on_link_reply(&mut self, at: NodeRun, connection: Connection, reply: LinkReply) {
        let packet = match (reply, at == connection.from) {
            (LinkReply::Send(message), true) => Packet::Message(message),
            (LinkReply::Send(response), false) => Packet::Response(response),
            (LinkReply::Closed, true) => Packet::Ended,
            (LinkReply::Closed, false) => Packet::Broken,
            _ => return,
        };
        self.transmit(connection, packet);
    }
}

fn describe_packet(packet: &Packet) -> String {
    match packet {
        Packet::Message(message) => super::rpc::describe_message(message),
        other => format!("{other:?}"),
    }
}
