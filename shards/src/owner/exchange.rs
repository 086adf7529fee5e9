//! Outgoing Distro state of an owner core: changes in the publications of this node's clients.

use crate::distro::changes::{Change, ChangeQueue, Encoder};
use crate::distro::digests::SlotDigests;
use crate::distro::item::{Items, Origin};
use crate::distro::registration::Registration;
use crate::distro::{DigestSpan, PeerId, item};
use crate::key::{ClientKey, Core, CoreMap, ServiceKey};
use crate::limits::{DISTRO_CHANGES_MAX, DISTRO_COMPARE_MS};
use crate::naming::publishers::Listing;
use crate::naming::services::Services;
use crate::naming::version;
use crate::time::Now;
use std::collections::HashMap;
use std::sync::Arc;

/// An owner core's state for Distro replication of ephemeral instances. Exists only in a cluster.
#[derive(Debug)]
pub struct DistroExchange {
    core: Core,
    map: CoreMap,
    /// The changes that have not been passed to the links yet.
    queue: ChangeQueue,
    version: u32,
    local: SlotDigests,
    peers: HashMap<PeerId, SlotDigests>,

    compare_at_ms: u64,
    is_comparison_due: bool,

    /// The largest observed offset between any node's Unix time and this node's monotonic time.
    clock_offset_ms: u64,
}

impl DistroExchange {
    pub fn new(map: CoreMap, core: Core) -> Self {
        Self {
            core,
            map,
            queue: ChangeQueue::default(),
            version: 0,
            local: SlotDigests::new(map, core),
            peers: HashMap::new(),

            compare_at_ms: 0,
            is_comparison_due: true,

            clock_offset_ms: 0,
        }
    }

    pub fn next_version(&mut self) -> u32 {
        self.version = version::next_counter(self.version);
        self.version
    }

    /// Records a new version of a publication, or its removal. Version 0 means absent.
    pub fn record_change(
        &mut self,
        service: &ServiceKey,
        client: ClientKey,
        before: u32,
        after: u32,
    ) {
        if !matches!(client, ClientKey::Remote { .. }) {
            let change = match after {
                0 => Change::Removed { client },
                version => Change::Put { client, version },
            };
            self.queue_change(service, change);
        }
        self.update_digests(service, client, before, after);
    }

    /// Records a new version of a local publication that differs only in its flags.
    pub fn record_flags(
        &mut self,
        service: &ServiceKey,
        client: ClientKey,
        before: u32,
        version: u32,
    ) {
        if !matches!(client, ClientKey::Remote { .. }) {
            self.queue_change(service, Change::Flags { client, before, version });
        }
        self.update_digests(service, client, before, version);
    }

    fn queue_change(&mut self, service: &ServiceKey, change: Change) {
        if self.queue.len() < DISTRO_CHANGES_MAX {
            self.queue.push(service, change);
        } else {
            // The next digest comparison detects the changes that the peers missed.
            self.is_comparison_due = true;
        }
    }

    /// Updates the digests without queueing the change. Peers catch up when they compare digests.
    pub fn update_digests(
        &mut self,
        service: &ServiceKey,
        client: ClientKey,
        before: u32,
        after: u32,
    ) {
        let (digests, origin) = match client {
            ClientKey::Remote { peer, core, slot, generation } => {
                let fresh = || SlotDigests::new(self.map, self.core);
                let digests = self.peers.entry(peer).or_insert_with(fresh);
                (digests, Origin { core, slot, generation })
            }
            local => (
                &mut self.local,
                Origin::from_client(local, self.core).expect("a client of this node"),
            ),
        };
        if before != 0 {
            digests.remove(service, origin, before);
        }
        if after != 0 {
            digests.add(service, origin, after);
        }
    }

    /// Sends the peers a tombstone for all registrations of an address up to `end`.
    pub fn send_tombstone(&mut self, service: &ServiceKey, ip: &str, port: i32, end: Registration) {
        // Without the tombstone, peers would retain the instance as if its client had moved.
        self.send_with_priority(service, item::encode_ended(service, ip, port, end));
    }

    /// Sends an item ahead of the queued changes, unless too many are queued.
    pub fn send_with_priority(&mut self, service: &ServiceKey, item: Vec<u8>) {
        self.queue_change(service, Change::Item(item.into()));
    }

    /// Sends a local client's new publication ahead of the queued changes.
    pub fn send_move(&mut self, service: &ServiceKey, listing: Listing<'_>) {
        let Listing { client, version, publication, .. } = listing;
        let publication = Arc::new(publication.clone());
        self.queue_change(service, Change::Moved { client, version, publication });
    }

    pub fn mismatched_slots(&mut self, peer: PeerId, digests: &DigestSpan) -> Vec<u16> {
        self.peer_digests(peer).mismatched_slots(digests)
    }

    /// The digests of this core's copy of a peer's publications.
    pub fn peer_digests(&mut self, peer: PeerId) -> &SlotDigests {
        let fresh = || SlotDigests::new(self.map, self.core);
        self.peers.entry(peer).or_insert_with(fresh)
    }

    pub fn remove_peer(&mut self, peer: PeerId) {
        self.peers.remove(&peer);
    }

    /// Returns the Unix time of the most advanced clock among this node and its peers.
    pub fn clock_ms(&self, now: Now) -> u64 {
        now.unix_ms.max(now.tick_ms + self.clock_offset_ms)
    }

    pub fn observe_peer_timestamp(&mut self, now: Now, unix_ms: u64) {
        self.clock_offset_ms = self.clock_offset_ms.max(unix_ms.saturating_sub(now.tick_ms));
    }

    /// Makes the next batch of changes include the digests, so that the peers compare them.
    pub fn request_digest_comparison(&mut self) {
        self.is_comparison_due = true;
    }

    pub fn tick(&mut self, now_ms: u64) {
        self.is_comparison_due |= now_ms >= self.compare_at_ms;
    }

    pub fn has_changes(&self) -> bool {
        self.is_comparison_due || !self.queue.is_empty()
    }

    /// Passes the queued changes to `pass`, with whether a comparison of digests is due.
    pub fn pass_changes(&mut self, now_ms: u64, pass: impl FnOnce(&ChangeQueue, bool)) {
        let is_comparison_due = self.take_due_comparison(now_ms);
        pass(&self.queue, is_comparison_due);
        self.queue.clear();
    }

    fn take_due_comparison(&mut self, now_ms: u64) -> bool {
        if self.is_comparison_due {
            self.compare_at_ms = now_ms + DISTRO_COMPARE_MS;
        }
        std::mem::take(&mut self.is_comparison_due)
    }

    pub fn local_digests(&self) -> &SlotDigests {
        &self.local
    }

    /// Encodes a batch of queued changes for the control connection, plus the digests if they are
    /// due and the queue is empty.
    pub fn take_changes(
        &mut self,
        now: Now,
        services: &Services,
        served_revision: u64,
    ) -> (Items, Option<DigestSpan>) {
        let encoder = Encoder { core: self.core, services, sends_flags_alone: false };
        let mut items = self.queue.take_batch(encoder);
        let has_digests = self.queue.is_empty() && self.take_due_comparison(now.tick_ms);
        let digests = has_digests.then(|| self.local.to_digests());

        if let Some(slot) =
            items.first().map(|item| item.0).or(digests.as_ref().map(|range| range.first))
        {
            items.splice(0..0, item::encode_preamble(slot, served_revision, self.clock_ms(now)));
        }
        (items, digests)
    }
}
