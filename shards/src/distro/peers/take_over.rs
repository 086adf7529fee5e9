//! How a starting node obtains all instances before it serves. Each peer sends the publications
//! that it retains for departed nodes, then those of its own clients. If a member sends nothing,
//! the starting node requests that member's publications from the other peers.

use super::feed::PeerFeed;
use super::job::JobKind;
use super::sender::Sender;
use super::{Peers, SyncStatus};
use crate::distro::Request;
use crate::distro::control::{Control, ExpirySchedule, RetainedEnd};
use crate::distro::item::{Items, RunId};
use crate::distro::queue::QueueEntry;
use crate::key::{Core, PeerId};
use crate::limits::{DISTRO_EXPIRY_MS, INITIAL_SYNC_WAIT_MS, RELAY_REQUEST_DELAY_MS};
use std::collections::{BTreeMap, VecDeque};

/// A transfer of the publications of departed or unreachable nodes to a starting node.
#[derive(Debug)]
pub struct RetainedTransfer {
    pub feed: u32,
    pub to: RunId,
    pub remaining: Vec<PeerId>,
    pub is_relay: bool,
}

impl Peers {
    /// Records that this starting node has caught up with a leader. A quorum is therefore running,
    /// and the node waits for its instances even if the handshakes time out.
    pub fn expect_quorum(&mut self) {
        self.expects_quorum = true;
    }

    /// Whether a starting node has all instances after `waited_ms`; `None` if it must keep waiting.
    pub fn initial_sync_status(&self, waited_ms: u64) -> Option<SyncStatus> {
        let (mut synced, mut has_all) = (Vec::new(), true);
        let longest_ms = self.retention_ms.max(INITIAL_SYNC_WAIT_MS);
        for (address, feed) in &self.feeds {
            let Some(sender) = self.connected_sender(address, feed) else { continue };
            // A reconnect resets `contact_since_ms`, so cap the total wait for a flapping link.
            let is_syncing = self.last_tick_ms < sender.contact_since_ms + INITIAL_SYNC_WAIT_MS
                && waited_ms < longest_ms + INITIAL_SYNC_WAIT_MS;
            // Wait for a core link that is down or slow, because no other peer relays its slots.
            let uses_links = self.uses_core_links || sender.links_since_ms.is_some();
            let is_awaited = uses_links && waited_ms < longest_ms;
            if !sender.is_synced() && (is_syncing || is_awaited) {
                return None;
            }
            let is_complete = sender.retained_end.is_some_and(|end| end.is_complete)
                || feed.identity.is_some_and(|peer| peer.is_settled);
            has_all &= is_complete && sender.retained_end.is_some() && sender.is_synced();
            synced.push((sender, feed));
        }
        let has_quorum = (synced.len() + 1) * 2 > self.feeds.len() + 1;
        let has_relayed = |sender: &Sender| sender.retained_end.is_some_and(|end| end.is_relay);
        let is_relayed = synced.iter().all(|(sender, _)| has_relayed(sender));
        if synced.len() == self.feeds.len() || has_quorum && is_relayed {
            let has_all = has_all && !synced.is_empty();
            return Some(if has_all { SyncStatus::Complete } else { SyncStatus::Partial });
        }
        let can_relay = |(sender, feed): &(&Sender, &PeerFeed)| {
            // A stall of this node marks its feeds as down, while the relay continues.
            let is_reachable =
                !feed.is_down() || feed.serving_run == Some(sender.run) || self.expects_quorum;
            sender.retained_end.is_some() && !has_relayed(sender) && is_reachable
        };
        let expects_more = self.expects_quorum && !has_quorum
            || synced.iter().any(can_relay)
            || self.feeds.values().any(|feed| self.may_be_connecting(feed, waited_ms));
        let timeout_ms = if expects_more { longest_ms } else { INITIAL_SYNC_WAIT_MS };
        (waited_ms >= timeout_ms).then_some(SyncStatus::Partial)
    }

    /// Whether a serving peer has been without a connection to this node for so short a time that
    /// it may be about to open one. Overload on either side delays and breaks connections.
    fn may_be_connecting(&self, feed: &PeerFeed, waited_ms: u64) -> bool {
        let Some(run) = feed.serving_run else { return false };
        let Some(sender) = self.senders.values().find(|sender| sender.run == run) else {
            return waited_ms < DISTRO_EXPIRY_MS;
        };

        sender.is_departed
            && !sender.is_stopping
            && sender.ms_since_last_message(self.last_tick_ms) < DISTRO_EXPIRY_MS
    }

    pub fn finish_startup(&mut self, instances: SyncStatus) {
        self.is_starting = false;
        self.is_complete = instances == SyncStatus::Complete;
    }

    fn connected_sender(&self, address: &str, feed: &PeerFeed) -> Option<&Sender> {
        let is_current = |sender: &Sender| feed.identity.is_none_or(|peer| peer.run == sender.run);
        let is_match =
            |other: &&Sender| other.address == address && !other.is_departed && is_current(other);
        self.senders.values().find(is_match)
    }

    /// During startup, requests the publications of unreachable members from the other peers.
    pub(super) fn request_relayed_publications(&mut self, now_ms: u64) {
        if !self.is_starting {
            return;
        }
        let since_ms = *self.first_tick_ms.get_or_insert(now_ms);
        let connected = |(address, feed): (&String, &PeerFeed)| {
            let sender = self.connected_sender(address, feed)?;
            let can_relay = sender.retained_end.is_some_and(|end| !end.is_relay) && !feed.is_down();
            Some((sender.run.node, feed.number, can_relay && now_ms >= feed.next_relay_request_ms))
        };
        let connected: Vec<_> = self.feeds.iter().filter_map(connected).collect();
        if now_ms < since_ms + RELAY_REQUEST_DELAY_MS || connected.len() == self.feeds.len() {
            return;
        }
        let synced = connected.iter().map(|(node, ..)| *node).collect();
        let request = Control::RelayRequest { synced };
        for (_, number, _) in connected.into_iter().filter(|(.., is_due)| *is_due) {
            if let Some(feed) = self.feed_mut(number) {
                feed.next_relay_request_ms = now_ms + INITIAL_SYNC_WAIT_MS;
            }
            self.send_control(number, &request);
        }
    }

    /// Sends a starting node the publications of all nodes that are not in its `synced` list.
    fn relay_publications(&mut self, to: PeerId, synced: &[u64]) {
        let Some(Sender { run, address, .. }) = self.senders.get(&to) else { return };
        // Ignore the relay request until the initial transfer is done; the starting node retries.
        let Some(feed) = self.feeds.get(address).filter(|feed| feed.retained_sent_to == Some(*run))
        else {
            return;
        };
        let is_missing = |other: &Sender| {
            other.run != *run && (other.is_departed || !synced.contains(&other.run.node))
        };
        let rest =
            self.senders.iter().filter(|(_, other)| is_missing(other)).map(|(peer, _)| *peer);
        let rest = rest.collect();
        self.send_retained_publications(RetainedTransfer {
            feed: feed.number,
            to: *run,
            remaining: rest,
            is_relay: true,
        });
    }

    /// Sends a starting node the next departed or unreachable node's publications, or the end
    /// marker.
    pub(super) fn send_retained_publications(&mut self, mut retained_transfer: RetainedTransfer) {
        let RetainedTransfer { feed: number, to, is_relay, .. } = retained_transfer;
        if self
            .feed_mut(number)
            .is_none_or(|feed| feed.identity.map(|identity| identity.run) != Some(to))
        {
            return;
        }
        while let Some(peer) = retained_transfer.remaining.pop() {
            let Some(sender) = self.senders.get(&peer) else { continue };
            let (run, expiry) = (sender.run, sender.expiry_schedule(self.last_tick_ms));
            self.send_control(number, &Control::RetainedExpiry { run, expiry });
            let steps =
                (0..self.map.cores).map(|core| (Core(core), Request::Retained { peer, from: 0 }));
            let steps: Vec<_> = steps.collect();
            let source = (peer, run);
            self.start_job(JobKind::SendRetained { retained_transfer, source }, steps);
            return;
        }
        let end = RetainedEnd { is_complete: self.is_complete, is_relay };
        self.send_control(number, &Control::RetainedEnd(end));
        if let Some(feed) = self.feed_mut(number).filter(|_| !is_relay) {
            (feed.retained_sent_to, feed.was_synced) = (Some(to), false);
            self.request_digests();
        }
    }

    pub(super) fn send_control(&mut self, feed_id: u32, control: &Control) {
        if let Some(feed) = self.feed_mut(feed_id) {
            feed.queue_entry(QueueEntry::page(&vec![control.to_item(0)]));
        }
        self.send_next_message(feed_id);
    }

    /// Handles the control items of a peer's message, and returns its remaining items.
    pub(super) fn apply_control_items(
        &mut self,
        now_ms: u64,
        from: PeerId,
        items: Items,
        steps: &mut VecDeque<(Core, Request)>,
    ) -> Items {
        let mut others = Vec::with_capacity(items.len());
        let mut retained: BTreeMap<(PeerId, Core), Items> = BTreeMap::new();
        for (slot, bytes) in items {
            match Control::decode(&bytes) {
                None => others.push((slot, bytes)),
                Some(Control::Shutdown) => self.on_shutdown_announced(from),
                Some(Control::CoreLinks) => {
                    if let Some(sender) = self.senders.get_mut(&from) {
                        sender.links_since_ms.get_or_insert(now_ms);
                    }
                }
                // A poll is valid only as the sole item of its message.
                Some(Control::Poll { .. }) => {}
                Some(Control::RelayRequest { synced }) => self.relay_publications(from, &synced),
                Some(Control::RetainedEnd(end)) => {
                    if let Some(sender) = self.senders.get_mut(&from) {
                        sender.retained_end = Some(end);
                    }
                }
                // After startup, ignore retained publications: they are already known and may be
                // stale.
                Some(_) if !self.is_starting => {}
                Some(Control::RetainedExpiry { run, expiry }) => {
                    self.record_departed(now_ms, run, expiry);
                }
                Some(Control::Retained { run, item }) => {
                    // The node's `RetainedExpiry` has come first.
                    let is_retained =
                        |it: &Sender| it.run == run && it.is_departed && !it.is_dropped;
                    let Some((&peer, _)) = self.senders.iter().find(|(_, it)| is_retained(it))
                    else {
                        continue;
                    };
                    let core = self.map.core_of_slot(u32::from(slot));
                    retained.entry((peer, core)).or_default().push((slot, item));
                }
            }
        }
        for ((peer, core), items) in retained {
            steps.push_back((core, Request::Apply { peer, items, digests: None }));
        }
        others
    }

    /// Records a node that a peer reports as departed. Returns `None` if it is connected here.
    fn record_departed(&mut self, now_ms: u64, run: RunId, expiry: ExpirySchedule) {
        if self.senders.values().any(|sender| sender.run == run) {
            return;
        }
        let Some(peer) = self.unused_peer_id() else { return };
        self.senders.insert(peer, Sender::new_departed(run, now_ms, expiry));
        self.notify_cores(|| Request::Departed { peer, is_departed: true });
    }
}
