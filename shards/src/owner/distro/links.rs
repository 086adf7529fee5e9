//! Sends and applies service changes over a core's [links](crate::distro::link) to other nodes.

use crate::distro::core_links::LocalState;
use crate::distro::link::{LinkReply, LinkRequest};
use crate::distro::link_calls::{CallBatch, CallOutcome};
use crate::distro::message::{self, SyncResponse};
use crate::distro::{DigestSpan, Reply};
use crate::key::{Core, Home};
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::owner::context::Context;
use crate::owner::distro::{DistroState, apply_peer_items, full_slots_page};
use crate::owner::heartbeats::Heartbeats;
use crate::owner::retention::Retention;
use bytes::Bytes;

impl DistroState {
    /// Handles a link task's request. Returns `None` if [`Self::flush_links`] replies later.
    pub fn on_link_request(
        &mut self,
        cx: &mut Context<'_>,
        heartbeats: &mut Heartbeats,
        retention: &mut Retention,
        task: (Core, Waiter),
        request: LinkRequest,
    ) -> Option<LinkReply> {
        let links = &mut self.links;
        links.close_if_stalled(cx.env.all_stalls_ms);
        match request {
            LinkRequest::Enable => self.uses_links = true,
            LinkRequest::EnableCalls => self.uses_link_calls = true,
            LinkRequest::Open { link, peer, slots } => {
                links.open_outgoing(link, peer, slots);
                return Some(LinkReply::Opened { link });
            }
            LinkRequest::Next { link, response } => {
                links.wait_for_message(link, response, task);
                return None;
            }
            LinkRequest::Close { link } => links.close_outgoing(link, false),
            LinkRequest::Stop => links.begin_shutdown(),
            LinkRequest::Admit { peer, connection, slots } => {
                links.admit_connection(peer, connection, slots);
                return Some(LinkReply::Admitted { connection });
            }
            LinkRequest::Receive { connection, message } => {
                let response =
                    self.apply_link_message(cx, heartbeats, retention, connection, message);
                return Some(response.map_or(LinkReply::Closed, LinkReply::Send));
            }
            LinkRequest::End { connection } => links.close_incoming(connection),
            LinkRequest::Revoke { peer } => links.revoke_peer(peer),
        }
        Some(LinkReply::Done)
    }

    /// Applies a peer's message and returns the response. Returns `None` and applies nothing if the
    /// link was not accepted, or the message is truncated or covers slots outside the link's range.
    fn apply_link_message(
        &mut self,
        cx: &mut Context<'_>,
        heartbeats: &mut Heartbeats,
        retention: &mut Retention,
        connection: u64,
        message: Bytes,
    ) -> Option<Bytes> {
        let (peer, slots) = self.links.admitted_peer(connection)?;
        let (items, digests) = message::decode(message)?;
        let is_complete = |span: &DigestSpan| {
            span.first == slots.first && [1, slots.count()].contains(&span.digests.len())
        };
        if !items.iter().all(|(slot, _)| slots.contains(*slot)) || !digests.iter().all(is_complete)
        {
            return None;
        }
        apply_peer_items(cx, heartbeats, retention, peer, &items);
        let distro = cx.services.distro_mut()?;
        self.links.record_repaired_slots(connection, &items);
        let Some(digests) = digests else { return Some(SyncResponse::default().encode()) };
        let differ = if digests.digests.len() == slots.count() {
            distro.mismatched_slots(peer, &digests)
        } else if distro.peer_digests(peer).sum_of_slots(slots) == Some(digests) {
            Vec::new()
        } else {
            return Some(SyncResponse::default().encode());
        };
        self.links.on_digests_compared(connection, differ.clone());
        Some(SyncResponse { has_compared: true, slots: differ }.encode())
    }

    /// Decodes a peer's heartbeats. `None` if their link was not accepted, or lacks their slots.
    pub fn admit_calls(&self, connection: u64, message: &Bytes) -> Option<CallBatch> {
        let (_, slots) = self.links.admitted_peer(connection)?;
        let batch = CallBatch::decode(message)?;
        batch.calls.iter().all(|(slot, _)| slots.contains(*slot)).then_some(batch)
    }

    /// The time at which [`Self::drain_output`] gives up a heartbeat on a link, or sends moves.
    pub fn next_output_ms(&self) -> Option<u64> {
        let call = if self.pending_calls.is_empty() { None } else { self.links.call_deadline_ms() };
        call.into_iter().chain(self.links.held_moves_due_ms()).min()
    }

    pub(super) fn finish_link_calls(&mut self, now_ms: u64, out: &mut Vec<Effect>) {
        for outcome in self.links.take_call_outcomes(now_ms) {
            match outcome {
                CallOutcome::Executed { call, result } => {
                    self.forwarded.on_links += 1;
                    self.on_call_response(call, Some(result), out);
                }
                CallOutcome::Undelivered(call) => self.forward_on_control_connection(call),
            }
        }
    }

    /// Queues changes and repairs on the peer links, and hands messages to the links' I/O tasks.
    pub(super) fn flush_links(&mut self, cx: &mut Context<'_>, out: &mut Vec<Effect>) {
        let Some(exchange) = cx.services.distro_mut() else { return };
        self.links.close_if_stalled(cx.env.all_stalls_ms);
        if self.has_changes_for_links(exchange) {
            exchange.pass_changes(cx.now.tick_ms, |changes, is_comparison_due| {
                self.links.queue_changes(changes, is_comparison_due)
            });
        }
        let are_moves_due = self.links.held_moves_due_ms().is_some_and(|it| it <= cx.now.tick_ms);
        if !self.links.has_work() && !are_moves_due {
            return;
        }

        let Some(exchange) = cx.services.distro() else { return };
        let state = LocalState {
            services: cx.services,
            digests: exchange.local_digests(),
            served_revision: cx.services.highest_revision(),
            clock_ms: exchange.clock_ms(cx.now),
        };
        self.links.encode_for_idle_links(cx.now.tick_ms, &state);
        while let Some((link, slots, after)) = self.links.next_link_to_repair()
            && let Reply::Slots { items, next } =
                full_slots_page(cx.env.core, cx.services, slots, after)
        {
            self.links.queue_repair_page(cx.now.tick_ms, link, &items, next);
        }

        let local_node = cx.env.members.as_ref().map_or(0, |members| members.local);
        self.links.take_replies(local_node, |(from, waiter), reply| {
            let result = CallResult::Distro(Box::new(Reply::Link(reply)));
            let core_reply = CoreReply::ApiReply { waiter, result };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        });
    }
}
