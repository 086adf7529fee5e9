//! The state of one core's [links](super::link): the queue and repair of each outgoing link, and
//! the incoming links whose messages may be applied.

use super::ForwardedCall;
use super::changes::{ChangeQueue, Encoder};
use super::digests::SlotDigests;
use super::item::{self, Items};
use super::limits::{LINK_CHANGES_MIN, MOVE_BATCH_MS, PEER_CHANGES_MAX, STALE_QUEUE_MS};
use super::link::{LinkPeer, LinkReply, LinkReport, SlotRange};
use super::link_calls::{CallOutcome, CallQueue};
use super::message::{EncodedDigests, SyncResponse};
use super::queue::{DigestSlots, PeerQueue, QueueEntry, RepairLimiter};
use crate::key::{Core, PeerId, SLOTS};
use crate::naming::services::Services;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The links of one core. `W` identifies a task that waits for the next message of its link.
#[derive(Debug)]
pub struct CoreLinks<W> {
    core: Core,
    outgoing: BTreeMap<u32, OutgoingLink<W>>,
    /// Incoming links by connection id.
    incoming: BTreeMap<u64, IncomingLink>,
    /// The latest unread report of each link.
    reports: BTreeMap<ReportKey, LinkReport>,
    call_outcomes: Vec<CallOutcome>,
    /// Tasks whose link was closed while they waited.
    orphaned_waiters: Vec<W>,
    /// True if a reply may be ready for a waiting task, so [`Self::take_replies`] should run.
    is_ready: bool,
    is_stopping: bool,
    /// The core's total stall time at the last check.
    stalled_ms: u64,
    /// Until when moves are collected, and whether an idle link has some.
    next_moves_ms: u64,
    has_held_moves: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReportKey {
    Outgoing(u32),
    Incoming(PeerId, SlotRange),
}

#[derive(Debug)]
struct IncomingLink {
    peer: PeerId,
    slots: SlotRange,
    /// Slots received in full on this link. If such a slot still differs, the peer has a
    /// publication that this node rejects, such as an HTTP client that two other nodes both claim.
    repaired: BTreeSet<u16>,
}

#[derive(Debug)]
struct OutgoingLink<W> {
    peer: LinkPeer,
    slots: SlotRange,
    changes: ChangeQueue,
    /// Whether the digests follow the last of `changes`.
    is_comparison_due: bool,
    /// Whether the last comparison found no difference, so that the next one sends only a sum.
    sends_sum: bool,
    /// What is already encoded: at most one batch of changes, and one page of a repair.
    queue: PeerQueue,
    calls: CallQueue,
    /// Whether the last message was a batch of calls.
    has_sent_calls: bool,
    waiter: Option<W>,
    /// The slots whose digests were sent in the message that is in flight.
    compared_slots: Option<DigestSlots>,
    /// The slots that are being sent again, and the position of the next page.
    repair: Option<(Vec<u16>, u32)>,
    repair_rate: RepairLimiter,
}

/// The state of a core from which its links encode their changes.
#[derive(Debug)]
pub struct LocalState<'a> {
    pub services: &'a Services,
    pub digests: &'a SlotDigests,
    pub served_revision: u64,
    pub clock_ms: u64,
}

impl<W> OutgoingLink<W> {
    /// Takes the next message. Calls and changes alternate, so that neither starves the other.
    fn next_message(&mut self, local_node: u64) -> Option<Bytes> {
        let are_changes_next = self.has_sent_calls && self.queue.queued_bytes() > 0;
        if !are_changes_next && let Some(batch) = self.calls.next_batch(local_node) {
            self.has_sent_calls = true;
            return Some(batch);
        }

        let message = self.queue.next_message()?;
        self.has_sent_calls = false;
        self.compared_slots = message.compared_slots;
        Some(message.bytes)
    }

    /// A link that is being repaired takes no calls, because they would wait behind large pages.
    fn can_carry(&self, call: &ForwardedCall) -> bool {
        self.peer.node == call.to
            && self.slots.contains(call.slot)
            && self.calls.is_responsive()
            && self.repair.is_none()
    }

    /// Whether more changes wait than this link's share of the limit for its peer.
    fn is_full(&self) -> bool {
        let share = PEER_CHANGES_MAX / SLOTS as usize * self.slots.count();
        self.changes.len() > share.max(LINK_CHANGES_MIN)
    }

    fn may_wait_for_more_moves(&self) -> bool {
        !self.is_comparison_due && self.repair.is_none() && self.changes.has_only_few_moves()
    }

    /// Encodes the next batch of changes, and the digests if they are due and no change is left.
    fn encode_batch(&mut self, core: Core, state: &LocalState<'_>) {
        let sends_flags_alone = self.peer.accepts_short_forms;
        let encoder = Encoder { core, services: state.services, sends_flags_alone };
        let mut items = self.changes.take_batch(encoder);
        let has_digests = self.changes.is_empty() && std::mem::take(&mut self.is_comparison_due);
        if items.is_empty() && !has_digests {
            return;
        }

        let first = self.slots.first;
        items.splice(0..0, item::encode_preamble(first, state.served_revision, state.clock_ms));
        let digests = match (has_digests, self.sends_sum) {
            (false, _) => None,
            (true, false) => state.digests.of_slots(self.slots),
            (true, true) => state.digests.sum_of_slots(self.slots),
        };
        let digests = digests.as_ref().map(EncodedDigests::new);
        self.queue.push(QueueEntry::Changes { core, items: item::pack(&items).into(), digests });
    }
}

impl<W> CoreLinks<W> {
    pub fn new(core: Core) -> Self {
        Self {
            core,
            outgoing: BTreeMap::new(),
            incoming: BTreeMap::new(),
            reports: BTreeMap::new(),
            call_outcomes: Vec::new(),
            orphaned_waiters: Vec::new(),
            is_ready: false,
            is_stopping: false,
            stalled_ms: 0,
            next_moves_ms: 0,
            has_held_moves: false,
        }
    }

    /// Adds an outgoing link, and requests a digest comparison to find what its peer has missed.
    pub fn open_outgoing(&mut self, link: u32, peer: LinkPeer, slots: SlotRange) {
        let outgoing = OutgoingLink {
            peer,
            slots,
            changes: ChangeQueue::default(),
            is_comparison_due: true,
            sends_sum: false,
            queue: PeerQueue::default(),
            calls: CallQueue::default(),
            has_sent_calls: false,
            waiter: None,
            compared_slots: None,
            repair: None,
            repair_rate: RepairLimiter::default(),
        };
        self.outgoing.insert(link, outgoing);
    }

    pub fn close_outgoing(&mut self, link: u32, is_overflow: bool) {
        let Some(mut outgoing) = self.outgoing.remove(&link) else { return };
        outgoing.calls.abandon(&mut self.call_outcomes);
        self.orphaned_waiters.extend(outgoing.waiter);
        self.is_ready = true;
        self.reports.insert(ReportKey::Outgoing(link), LinkReport::Closed { link, is_overflow });
    }

    /// Closes all outgoing links if the core has had a long stall since the last call. Their queued
    /// changes could revive instances that clients have meanwhile deregistered through other nodes.
    pub fn close_if_stalled(&mut self, stalled_ms: u64) {
        if stalled_ms >= std::mem::replace(&mut self.stalled_ms, stalled_ms) + STALE_QUEUE_MS {
            while let Some(&link) = self.outgoing.keys().next() {
                self.close_outgoing(link, false);
            }
        }
    }

    pub fn begin_shutdown(&mut self) {
        self.is_stopping = true;
    }

    /// Records the response to a link's last message, and the task waiting for its next message.
    pub fn wait_for_message(&mut self, link: u32, response: Option<Bytes>, waiter: W) {
        self.is_ready = true;
        let Some(outgoing) = self.outgoing.get_mut(&link) else {
            return self.orphaned_waiters.push(waiter);
        };
        self.orphaned_waiters.extend(outgoing.waiter.replace(waiter));
        outgoing.calls.on_response(response.as_ref(), &mut self.call_outcomes);

        let response = response.map(SyncResponse::decode);
        let Some((compares, response)) = outgoing.compared_slots.take().zip(response) else {
            return;
        };
        if !response.has_compared {
            // The sums differ, and only the digests of the slots can tell where.
            outgoing.is_comparison_due |= std::mem::take(&mut outgoing.sends_sum);
            return;
        }

        let mut slots = response.slots;
        slots.retain(|slot| outgoing.slots.contains(*slot));
        let report = LinkReport::Compared { link, mismatched: slots.len() };
        self.reports.insert(ReportKey::Outgoing(link), report);
        outgoing.peer.is_synced |= slots.is_empty();
        outgoing.sends_sum = slots.is_empty() && outgoing.peer.accepts_short_forms;
        // A stopping node skips repairs: they could revive instances since deregistered elsewhere.
        let is_skipped = slots.is_empty() || self.is_stopping && outgoing.peer.is_synced;
        if !is_skipped && outgoing.repair.is_none() && !outgoing.queue.is_stale_comparison(compares)
        {
            outgoing.repair = Some((slots, 0));
        }
    }

    /// Queues a heartbeat on the link to its node. Returns it if that link is not ready.
    pub fn queue_call(&mut self, now_ms: u64, call: ForwardedCall) -> Result<(), ForwardedCall> {
        let Some(link) = self.outgoing.values_mut().find(|link| link.can_carry(&call)) else {
            return Err(call);
        };
        link.calls.push(now_ms, call);
        self.is_ready |= link.waiter.is_some();
        Ok(())
    }

    /// The time at which the oldest call times out.
    pub fn call_deadline_ms(&self) -> Option<u64> {
        self.outgoing.values().filter_map(|link| link.calls.deadline_ms()).min()
    }

    /// Takes the calls that have been executed, and those whose link has failed or timed out.
    pub fn take_call_outcomes(&mut self, now_ms: u64) -> Vec<CallOutcome> {
        for link in self.outgoing.values_mut() {
            if link.calls.deadline_ms().is_some_and(|deadline_ms| deadline_ms <= now_ms) {
                link.calls.abandon(&mut self.call_outcomes);
            }
        }
        std::mem::take(&mut self.call_outcomes)
    }

    /// Queues this core's changes on the links of their slots.
    pub fn queue_changes(&mut self, changes: &ChangeQueue, is_comparison_due: bool) {
        let mut full = Vec::new();
        for (link, outgoing) in &mut self.outgoing {
            outgoing.changes.extend_from(changes, outgoing.slots);
            outgoing.is_comparison_due |= is_comparison_due;
            self.is_ready |= outgoing.waiter.is_some();
            full.extend(outgoing.is_full().then_some(*link));
        }
        full.into_iter().for_each(|link| self.close_outgoing(link, true));
    }

    /// Encodes a message for each link that has nothing else to send.
    pub fn encode_for_idle_links(&mut self, now_ms: u64, state: &LocalState<'_>) {
        let is_collecting = now_ms < self.next_moves_ms;
        self.has_held_moves = false;

        for link in self.outgoing.values_mut() {
            let has_work = link.is_comparison_due || !link.changes.is_empty();
            if !has_work || link.waiter.is_none() || link.queue.queued_bytes() > 0 {
                continue;
            }

            if link.may_wait_for_more_moves() {
                if is_collecting {
                    self.has_held_moves = true;
                    continue;
                }
                self.next_moves_ms = now_ms + MOVE_BATCH_MS;
            }
            link.encode_batch(self.core, state);
        }
    }

    /// The time at which [`Self::encode_for_idle_links`] releases the moves that it has held back.
    pub fn held_moves_due_ms(&self) -> Option<u64> {
        self.has_held_moves.then_some(self.next_moves_ms)
    }

    pub fn has_work(&self) -> bool {
        self.is_ready
    }

    /// Finds a link that is ready for a repair page. Returns its id, slots and page position.
    pub fn next_link_to_repair(&self) -> Option<(u32, &[u16], u32)> {
        self.outgoing.iter().find_map(|(link, outgoing)| {
            let (slots, after) = outgoing.repair.as_ref()?;
            // A page that overtook a removal would make the peer retain that publication.
            let is_due = outgoing.waiter.is_some()
                && outgoing.changes.is_empty()
                && outgoing.queue.queued_page_bytes() == 0;
            is_due.then_some((*link, &slots[..], *after))
        })
    }

    /// Queues a page of repair data behind the changes it includes. `next` locates the next page.
    pub fn queue_repair_page(&mut self, now_ms: u64, link: u32, items: &Items, next: Option<u32>) {
        let Some(outgoing) = self.outgoing.get_mut(&link) else { return };
        outgoing.queue.push(QueueEntry::page(items));
        outgoing.repair = outgoing.repair.take().map(|(slots, _)| slots).zip(next);
        outgoing.is_comparison_due |= next.is_none() && outgoing.repair_rate.record_repair(now_ms);
    }

    /// Replies to the tasks whose link has a message or is closed.
    pub fn take_replies(&mut self, local_node: u64, mut reply: impl FnMut(W, LinkReply)) {
        self.is_ready = false;
        self.orphaned_waiters.drain(..).for_each(|waiter| reply(waiter, LinkReply::Closed));
        for outgoing in self.outgoing.values_mut().filter(|link| link.waiter.is_some()) {
            if let Some(message) = outgoing.next_message(local_node)
                && let Some(waiter) = outgoing.waiter.take()
            {
                reply(waiter, LinkReply::Send(message));
            }
        }
    }

    /// Admits a peer's connection, replacing its earlier connections for these slots.
    pub fn admit_connection(&mut self, peer: PeerId, connection: u64, slots: SlotRange) {
        self.incoming.retain(|_, link| link.peer != peer || !link.slots.overlaps(slots));
        self.incoming.insert(connection, IncomingLink { peer, slots, repaired: BTreeSet::new() });
    }

    pub fn revoke_peer(&mut self, peer: PeerId) {
        self.incoming.retain(|_, link| link.peer != peer);
    }

    /// Returns the peer and the slots of an incoming connection, if its messages may be applied.
    pub fn admitted_peer(&self, connection: u64) -> Option<(PeerId, SlotRange)> {
        self.incoming.get(&connection).map(|link| (link.peer, link.slots))
    }

    pub fn record_repaired_slots(&mut self, connection: u64, items: &Items) {
        if let Some(link) = self.incoming.get_mut(&connection) {
            let heads = items.iter().filter(|(_, item)| item::is_full_slot(item));
            link.repaired.extend(heads.map(|(slot, _)| *slot));
        }
    }

    /// Reports the slots that differ from a connection's digests and have not been repaired yet.
    pub fn on_digests_compared(&mut self, connection: u64, mut differing_slots: Vec<u16>) {
        if let Some(link) = self.incoming.get(&connection) {
            differing_slots.retain(|slot| !link.repaired.contains(slot));
            let report = LinkReport::Verified { connection, mismatched: differing_slots };
            self.reports.insert(ReportKey::Incoming(link.peer, link.slots), report);
        }
    }

    pub fn close_incoming(&mut self, connection: u64) {
        if let Some(IncomingLink { peer, slots, .. }) = self.incoming.remove(&connection) {
            self.reports.insert(ReportKey::Incoming(peer, slots), LinkReport::Ended { connection });
        }
    }

    pub fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    pub fn take_reports(&mut self) -> Vec<LinkReport> {
        std::mem::take(&mut self.reports).into_values().collect()
    }
}

#[cfg(test)]
mod tests;
