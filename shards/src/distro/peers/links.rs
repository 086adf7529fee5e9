//! Decides which [core links](crate::distro::link) exist, under these ordering rules:
//!
//! - Links are opened only after the peer has acknowledged [`Control::CoreLinks`]. That item
//!   follows the retained publications and every change sent on the control connection, so none of
//!   those can overwrite what a link has delivered.
//! - A core applies only the messages of admitted connections. It receives admissions and
//!   revocations in order with the peer's departure and return.
//! - A peer is in contact only while its links cover all slots. An uncovered slot may hold the new
//!   registration of a retained instance, so nothing expires until then.

use super::sender::Sender;
use super::{PeerAction, Peers};
use crate::distro::Request;
use crate::distro::control::Control;
use crate::distro::item::RunId;
use crate::distro::limits::{LINK_HANDSHAKES_MAX, LINK_HEARTBEAT_MS};
use crate::distro::link::{LinkPeer, LinkReply, LinkReport, LinkRequest, SlotRange};
use crate::key::{Core, CoreMap};
use crate::limits::HELLO_RETRY_MS;

#[derive(Debug)]
pub struct OutLink {
    feed: u32,
    core: Core,
    slots: SlotRange,
    state: LinkState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkState {
    Closed { until_ms: u64 },
    Connecting,
    Open,
}

impl Peers {
    /// Starts sending changes and repairs over per-core links. Changes made before a link opens
    /// reach the peer in the first repair, as they do after any reconnect.
    pub fn enable_core_links(&mut self) {
        if !std::mem::replace(&mut self.uses_core_links, true) {
            self.notify_cores(|| Request::Link(LinkRequest::Enable));
        }
    }

    /// Starts forwarding heartbeats over the links. Every member must support that.
    pub fn enable_link_calls(&mut self) {
        if !std::mem::replace(&mut self.uses_link_calls, true) {
            self.notify_cores(|| Request::Link(LinkRequest::EnableCalls));
        }
    }

    pub fn on_link_connected(&mut self, now_ms: u64, number: u32, is_open: bool) {
        self.reset_if_stalled(now_ms);
        let Some(link) = self.links.get_mut(&number) else { return };
        if is_open {
            link.state = LinkState::Open;
            self.update_links(now_ms);
        } else {
            self.close_link(number);
            self.retry_link(now_ms, number);
        }
    }

    /// Handles a peer's request for a link on a new connection. Leads to a [`PeerAction::Admit`].
    pub fn on_link_request(&mut self, now_ms: u64, run: RunId, connection: u64, slots: SlotRange) {
        self.reset_if_stalled(now_ms);
        // Reject the link while a message from the peer's control connection is being applied.
        let is_applying = self.is_applying_control_items(run);
        let mut senders = self.senders.iter_mut();
        let sender =
            senders.find(|(_, sender)| sender.run == run && sender.accepts_links() && !is_applying);
        let Some(((&peer, sender), core)) = sender.zip(slots.owner(self.map)) else {
            return self.actions.push_back(PeerAction::Admit { connection, core: None });
        };
        sender.add_link(now_ms, connection, slots);
        self.send_link_request(core, LinkRequest::Admit { peer, connection, slots });
    }

    /// Stops accepting messages on the core links of the senders that `is_match` selects.
    pub(super) fn revoke_links(&mut self, is_match: impl Fn(&Sender) -> bool) {
        let mut revoked = Vec::new();
        for (peer, sender) in self.senders.iter_mut().filter(|(_, sender)| is_match(sender)) {
            revoked.extend(sender.clear_links().then_some(*peer));
        }
        for peer in revoked {
            self.notify_cores(|| Request::Link(LinkRequest::Revoke { peer }));
        }
    }

    pub(super) fn update_links(&mut self, now_ms: u64) {
        if !self.uses_core_links {
            return;
        }
        let linked = self.feeds.values().filter(|feed| feed.has_core_links).map(|feed| feed.number);
        let linked: Vec<u32> = linked.collect();
        let stale = self.links.iter().filter(|(_, link)| !linked.contains(&link.feed));
        for number in stale.map(|(number, _)| *number).collect::<Vec<_>>() {
            self.close_link(number);
            self.links.remove(&number);
        }
        for number in self.feeds.values().map(|feed| feed.number).collect::<Vec<_>>() {
            self.send_heartbeat(now_ms, number);
            self.open_due_links(now_ms, number);
        }
    }

    pub(super) fn send_heartbeat(&mut self, now_ms: u64, number: u32) {
        let uses_links = self.uses_core_links;
        let Some(feed) = self.feed_mut(number).filter(|_| uses_links) else { return };
        if feed.has_sent_initial_state() && feed.is_idle() && now_ms >= feed.next_heartbeat_ms {
            feed.next_heartbeat_ms = now_ms + LINK_HEARTBEAT_MS;
            self.send_control(number, &Control::CoreLinks);
        }
    }

    /// Handles a peer's acknowledgement of [`Control::CoreLinks`]. `remote` describes its cores.
    pub(super) fn on_links_accepted(
        &mut self,
        now_ms: u64,
        number: u32,
        remote: CoreMap,
        accepts_short_forms: bool,
    ) {
        if self.feed_mut(number).is_none_or(|feed| feed.has_core_links) {
            return;
        }
        // Remove the links that were created before the feed last failed.
        self.update_links(now_ms);
        if let Some(feed) = self.feed_mut(number) {
            (feed.has_core_links, feed.accepts_short_forms) = (true, accepts_short_forms);
        }
        for slots in SlotRange::split_between(self.map, remote) {
            self.add_link(number, slots, now_ms);
        }
        self.open_due_links(now_ms, number);
    }

    fn add_link(&mut self, feed: u32, slots: SlotRange, until_ms: u64) {
        if let Some(feed) = self.feed_mut(feed) {
            feed.set_mismatch_count(slots, slots.count());
        }
        let (number, core) = (self.next_id(), self.map.core_of_slot(slots.first.into()));
        self.links
            .insert(number, OutLink { feed, core, slots, state: LinkState::Closed { until_ms } });
    }

    /// Opens a feed's links that are due. All peers may connect to one node at once, so each uses
    /// only its share of the handshake limit.
    fn open_due_links(&mut self, now_ms: u64, number: u32) {
        let share = (LINK_HANDSHAKES_MAX / self.feeds.len().max(1)).max(1);
        let Some(feed) = self.feed_mut(number).filter(|feed| feed.has_core_links) else { return };
        let is_synced = feed.was_synced || feed.identity.is_some_and(|peer| peer.serves);
        let node = feed.identity.map_or(0, |peer| peer.run.node);
        let peer = LinkPeer { node, is_synced, accepts_short_forms: feed.accepts_short_forms };
        let is_connecting =
            |link: &&OutLink| link.feed == number && link.state == LinkState::Connecting;
        let free = share.saturating_sub(self.links.values().filter(is_connecting).count());
        let due = self.links.iter_mut().filter(|(_, link)| {
            link.feed == number
                && matches!(link.state, LinkState::Closed { until_ms } if until_ms <= now_ms)
        });
        let mut requests = Vec::new();
        for (&link, OutLink { core, slots, state, .. }) in due.take(free) {
            *state = LinkState::Connecting;
            requests.push((*core, LinkRequest::Open { link, peer, slots: *slots }));
        }
        requests.into_iter().for_each(|(core, request)| self.send_link_request(core, request));
    }

    fn close_link(&mut self, link: u32) {
        if let Some(core) = self.links.get(&link).map(|link| link.core) {
            self.send_link_request(core, LinkRequest::Close { link });
        }
    }

    fn retry_link(&mut self, now_ms: u64, number: u32) {
        let Some(link) = self.links.remove(&number) else { return };
        // Send a heartbeat now, to find out whether the whole peer is down.
        if let Some(feed) = self.feed_mut(link.feed) {
            feed.next_heartbeat_ms = 0;
        }
        self.add_link(link.feed, link.slots, now_ms + HELLO_RETRY_MS);
    }

    fn send_link_request(&mut self, core: Core, request: LinkRequest) {
        self.enqueue(std::iter::once((core, Request::Link(request))));
    }

    /// The address and run id of the link's peer; `None` if replication to it has failed since.
    fn peer_of_link(&self, link: &OutLink) -> Option<(String, RunId)> {
        let mut feeds = self.feeds.iter();
        let (address, feed) =
            feeds.find(|(_, feed)| feed.number == link.feed && feed.has_core_links)?;
        Some((address.clone(), feed.identity?.run))
    }

    /// Opens or accepts a replication link once the core that will serve it reports being ready.
    pub(super) fn on_link_reply(&mut self, core: Core, reply: LinkReply) {
        match reply {
            LinkReply::Admitted { connection } => {
                self.actions.push_back(PeerAction::Admit { connection, core: Some(core) });
            }
            LinkReply::Opened { link } => {
                if let Some(opened) = self.links.get(&link)
                    && let Some((to, run)) = self.peer_of_link(opened)
                {
                    self.actions.push_back(PeerAction::Connect {
                        link,
                        to,
                        run,
                        core,
                        slots: opened.slots,
                    });
                }
            }
            LinkReply::Send(_) | LinkReply::Closed | LinkReply::Done => {}
        }
    }

    pub(super) fn on_link_report(&mut self, now_ms: u64, report: LinkReport) {
        match report {
            LinkReport::Compared { link, mismatched } => {
                if let Some(&OutLink { feed, slots, .. }) = self.links.get(&link)
                    && let Some(feed) = self.feed_mut(feed)
                {
                    feed.set_mismatch_count(slots, mismatched);
                }
            }
            LinkReport::Closed { link, is_overflow } => {
                let peer = self.links.get(&link).and_then(|link| self.peer_of_link(link));
                if let Some((to, _)) = peer.filter(|_| is_overflow) {
                    self.actions.push_back(PeerAction::Overflowed { to });
                }
                self.retry_link(now_ms, link);
            }
            LinkReport::Verified { connection, mismatched } => {
                self.senders
                    .values_mut()
                    .for_each(|sender| sender.on_link_compared(connection, &mismatched));
            }
            LinkReport::Ended { connection } => {
                self.senders.values_mut().for_each(|sender| sender.remove_link(connection));
            }
        }
    }
}
