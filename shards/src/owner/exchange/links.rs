//! Connects a core's [links](crate::distro::link) to its services.

use crate::distro::link::{LinkReply, LinkRequest};
use crate::distro::message::{self, Differences};
use crate::distro::{Digests, Reply};
use crate::key::{Core, Home};
use crate::message::CoreReply;
use crate::message::answer::Answer;
use crate::message::effect::Effect;
use crate::message::waiter::Waiter;
use crate::owner::OwnerState;
use crate::time::Now;
use bytes::Bytes;

impl OwnerState {
    /// `None` if [`Self::drain_links`] replies later.
    pub(in crate::owner) fn link_request(
        &mut self,
        now: Now,
        task: (Core, Waiter),
        request: LinkRequest,
    ) -> Option<LinkReply> {
        let Some(distro) = &mut self.distro else { return Some(LinkReply::Closed) };
        let links = &mut distro.links;
        links.check_stall(self.stalled_ms);
        match request {
            LinkRequest::Enable => distro.uses_links = true,
            LinkRequest::Open { link, slots, is_synced } => {
                links.open(link, slots, is_synced);
                return Some(LinkReply::Opened { link });
            }
            LinkRequest::Next { link, response } => {
                links.wait(link, response, task);
                return None;
            }
            LinkRequest::Close { link } => links.close(link, false),
            LinkRequest::Stop => links.stop(),
            LinkRequest::Admit { peer, connection, slots } => {
                links.admit(peer, connection, slots);
                return Some(LinkReply::Admitted { connection });
            }
            LinkRequest::Receive { connection, message } => {
                let response = self.receive(now, connection, message);
                return Some(response.map_or(LinkReply::Closed, LinkReply::Send));
            }
            LinkRequest::End { connection } => links.end(connection),
            LinkRequest::Revoke { peer } => links.revoke(peer),
        }
        Some(LinkReply::Done)
    }

    /// Applies a message and returns the response. `None` if the connection is not admitted, or
    /// the message is truncated or about other slots; then nothing is applied.
    fn receive(&mut self, now: Now, connection: u64, message: Bytes) -> Option<Bytes> {
        let (peer, slots) = self.distro.as_ref()?.links.admitted(connection)?;
        let (items, digests) = message::decode(message)?;
        let is_whole = |of: &Digests| (of.first, of.digests.len()) == (slots.first, slots.count());
        if !items.iter().all(|(slot, _)| slots.contains(*slot)) || !digests.iter().all(is_whole) {
            return None;
        }
        self.take_items(now, peer, &items);
        let distro = self.distro.as_mut()?;
        distro.links.received(connection, &items);
        let Some(digests) = digests else { return Some(Differences::default().encode()) };
        let differ = distro.differ(peer, &digests);
        distro.links.verified(connection, differ.clone());
        Some(Differences { has_compared: true, slots: differ }.encode())
    }

    /// Queues changes and repairs, and passes messages to the tasks that wait for one.
    pub(in crate::owner) fn drain_links(&mut self, now: Now, out: &mut Vec<Effect>) {
        let shown = self.highest_revision();
        let Some(distro) = &mut self.distro else { return };
        distro.links.check_stall(self.stalled_ms);
        distro.is_due |= distro.links.take_digest_request();
        if distro.has_changes_for_links() {
            let (items, digests) = distro.take_changes(now, &self.services, shown);
            distro.links.put(&items, digests.as_ref());
        }
        if !distro.links.is_ready() {
            return;
        }
        while let Some((link, slots, after)) =
            self.distro.as_ref().and_then(|distro| distro.links.next_repair())
            && let Reply::Slots { items, next } = self.whole_slots(slots, after)
            && let Some(distro) = &mut self.distro
        {
            distro.links.put_page(now.tick_ms, link, &items, next);
        }
        let Some(distro) = &mut self.distro else { return };
        distro.links.take_replies(|(from, waiter), reply| {
            let answer = Answer::Distro(Box::new(Reply::Link(reply)));
            let core_reply = CoreReply::Opened { waiter, answer };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        });
    }
}
