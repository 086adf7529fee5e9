//! Outgoing Distro state of an owner core: changes in the publications of this node's clients.

use crate::distro::digests::SlotDigests;
use crate::distro::item::{Items, Origin};
use crate::distro::limits::LINK_COALESCED_MAX;
use crate::distro::registration::Registration;
use crate::distro::{DigestSpan, PeerId, REPLY_BYTES, SlotItem, item};
use crate::key::{ClientKey, Core, CoreMap, ServiceKey};
use crate::limits::{DISTRO_CHANGES_MAX, DISTRO_COMPARE_MS};
use crate::naming::services::Services;
use crate::naming::version;
use crate::time::Now;
use std::collections::{HashMap, VecDeque};

/// A queued change. It is encoded when it is sent, so that the latest state wins.
#[derive(Debug)]
struct QueuedChange {
    service: ServiceKey,
    client: ClientKey,
    is_removal: bool,
}

/// An owner core's state for Distro replication of ephemeral instances. Exists only in a cluster.
#[derive(Debug)]
pub struct DistroExchange {
    core: Core,
    map: CoreMap,
    dirty: VecDeque<QueuedChange>,
    /// Items that must not be coalesced, such as tombstones. They are sent before `dirty`.
    encoded: VecDeque<SlotItem>,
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
            dirty: VecDeque::new(),
            encoded: VecDeque::new(),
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
            if self.dirty.len() < DISTRO_CHANGES_MAX {
                let is_removal = after == 0;
                self.dirty.push_back(QueuedChange { service: service.clone(), client, is_removal });
            } else {
                // The next digest comparison detects the changes that the peers missed.
                self.is_comparison_due = true;
            }
        }
        self.update_digests(service, client, before, after);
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
        if self.encoded.len() < DISTRO_CHANGES_MAX {
            self.encoded.push_back((service.slot() as u16, item.into()));
        }
    }

    /// Sends the change that has just been recorded for a client ahead of the others, as `item`.
    pub fn promote_last_change(&mut self, service: &ServiceKey, client: ClientKey, item: Vec<u8>) {
        if self.encoded.len() < DISTRO_CHANGES_MAX {
            self.dirty.pop_back_if(|last| last.client == client && last.service == *service);
            self.send_with_priority(service, item);
        }
    }

    pub fn mismatched_slots(&mut self, peer: PeerId, digests: &DigestSpan) -> Vec<u16> {
        let fresh = || SlotDigests::new(self.map, self.core);
        self.peers.entry(peer).or_insert_with(fresh).mismatched_slots(digests)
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
        self.is_comparison_due || !self.dirty.is_empty() || !self.encoded.is_empty()
    }

    pub fn is_backlogged(&self) -> bool {
        self.dirty.len() + self.encoded.len() > LINK_COALESCED_MAX
    }

    /// Encodes a batch of queued changes, plus the digests if they are due and the queue is empty.
    pub fn take_changes(
        &mut self,
        now: Now,
        services: &Services,
        served_revision: u64,
    ) -> (Items, Option<DigestSpan>) {
        let (mut items, mut bytes): (Items, usize) = (Vec::new(), 0);
        while bytes < REPLY_BYTES
            && let Some(item) = self.encoded.pop_front()
        {
            bytes += item.1.len();
            items.push(item);
        }
        while bytes < REPLY_BYTES
            && let Some(QueuedChange { service: key, client, is_removal }) = self.dirty.pop_front()
        {
            let origin = Origin::from_client(client, self.core).expect("a client of this node");
            let service = services.find(&key).and_then(|id| services.get_ref(id));
            let current = service.and_then(|service| service.publishers.get_with_version(client));
            let item = match current {
                Some((version, publication)) => {
                    item::encode_put(&key, origin, version, publication)
                }
                None if is_removal => item::encode_removed(&key, origin),
                // Its removal follows, unless its client has moved. Peers must not get that one
                // before the new registration.
                None => continue,
            };
            bytes += item.len();
            items.push((key.slot() as u16, item.into()));
        }
        let is_drained = self.dirty.is_empty() && self.encoded.is_empty();
        let digests = (self.is_comparison_due && is_drained).then(|| {
            self.is_comparison_due = false;
            self.compare_at_ms = now.tick_ms + DISTRO_COMPARE_MS;
            self.local.to_digests()
        });
        if let Some(slot) =
            items.first().map(|item| item.0).or(digests.as_ref().map(|range| range.first))
        {
            let clock = item::encode_clock(self.clock_ms(now));
            items.splice(
                0..0,
                [(slot, item::encode_revision(served_revision).into()), (slot, clock.into())],
            );
        }
        (items, digests)
    }
}
