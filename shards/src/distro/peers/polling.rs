//! Fetches the instances of a member that responds, but whose changes do not arrive.
//!
//! A node with an incomplete view normally leaves its clients to a complete node. If there is none,
//! it keeps serving, and reads the missing members' slots page by page on its own control
//! connection. Each page counts as a message of that member, so its live instances do not expire.
//! Polled lists lag by seconds, so the view stays incomplete until the member's links work again.

use super::job::JobKind;
use super::{MessageSource, PeerAction, Peers};
use crate::distro::Request;
use crate::distro::control::Control;
use crate::distro::item::Items;
use crate::distro::link::SlotRange;
use crate::distro::message::{self, PolledPage};
use crate::key::SLOTS;
use crate::limits::DISTRO_COMPARE_MS;
use bytes::Bytes;

/// The next slot to request from a polled cluster member, and when that request is due.
#[derive(Debug, Default)]
pub struct PollCursor {
    first: u16,
    due_ms: u64,
}

impl Peers {
    /// Requests the next page from each polled member. One page per tick bounds the load.
    pub(super) fn send_polls(&mut self, now_ms: u64) {
        let due = self.feeds.values().filter(|feed| {
            feed.is_idle()
                && now_ms >= feed.poll.due_ms
                && feed.identity.is_some_and(|peer| {
                    self.polled.contains(&peer.run.node)
                        && !self.is_applying_control_items(peer.run)
                })
        });
        let due: Vec<_> = due.map(|feed| (feed.number, feed.poll.first)).collect();
        for (number, first) in due {
            self.send_control(number, &Control::Poll { first });
        }
    }

    /// Handles a peer's poll by reading slot `first` and the later slots that the same core owns.
    pub(super) fn on_poll_request(&mut self, number: u64, first: u16) {
        // A stopping node's data may be stale: its clients may have moved and then deregistered.
        if self.is_starting || self.is_stopping || u32::from(first) >= SLOTS {
            return self.actions.push_back(PeerAction::Respond { number, response: Bytes::new() });
        }
        let core = self.map.core_of_slot(first.into());
        let slots = self.slots_owned_by(core, &Vec::from_iter(first..SLOTS as u16));
        let kind =
            JobKind::Poll { number, slots: SlotRange { first, end: first + slots.len() as u16 } };
        self.start_job(kind, [(core, Request::Slots { slots, after: 0 })]);
    }

    /// Responds to a poll. For a partial page, `next` is how many slots `items` covers.
    pub(super) fn respond_to_poll(
        &mut self,
        number: u64,
        mut slots: SlotRange,
        (items, next): (Items, Option<u32>),
    ) {
        slots.end = next.map_or(slots.end, |count| slots.first + count as u16);
        let response = PolledPage { slots, items }.encode();
        self.actions.push_back(PeerAction::Respond { number, response });
    }

    /// Applies a page of polled instances, except slots that a working core link already delivers.
    pub(super) fn on_poll_response(&mut self, now_ms: u64, number: u32, mut page: PolledPage) {
        let Some((address, feed)) = self.feeds.iter_mut().find(|(_, it)| it.number == number)
        else {
            return;
        };
        feed.poll = match u32::from(page.slots.end) {
            SLOTS => PollCursor { first: 0, due_ms: now_ms + DISTRO_COMPARE_MS },
            _ => PollCursor { first: page.slots.end, due_ms: now_ms },
        };
        let Some(run) = feed.identity.map(|peer| peer.run) else { return };
        let runs = self.senders.values().filter(|sender| sender.run.node == run.node);
        let connection = runs.map(|sender| sender.connection_id()).max().unwrap_or(0);
        let caller = MessageSource { run, address: address.clone(), connection };
        let Some(peer) = self.resolve_peer(now_ms, &caller) else { return };
        let Some(sender) = self.senders.get_mut(&peer) else { return };
        sender.on_polled(page.slots);
        page.items.retain(|(slot, _)| !sender.has_link_for_slot(*slot));
        let parts = message::split_by_core(self.map, page.items, None).into_iter();
        let steps =
            parts.map(|(core, items, digests)| (core, Request::Apply { peer, items, digests }));
        self.start_job(JobKind::ApplyPolled { peer }, steps);
    }
}
