//! The state of one run of another node that has sent messages.

use crate::distro::Digests;
use crate::distro::control::{Expiry, RetainedEnd};
use crate::distro::item::Run;
use crate::distro::link::SlotRange;
use crate::distro::retention::Departure;
use crate::key::SLOTS;
use crate::limits::{MEMBER_TIMEOUT_MS, SYNC_MS_MAX};

#[derive(Debug)]
pub struct Sender {
    pub run: Run,
    /// Its listening address. Empty if its publications were only relayed by others.
    pub address: String,
    /// The expiry of its publications, while it is departed.
    pub departure: Departure,
    /// Sweeps of its publications that are in progress.
    pub sweeps: u32,
    /// How long ago it had departed when a peer relayed its publications.
    relayed_ms: u64,
    /// The time of its last message; `since_ms` is the start of the uninterrupted contact.
    last_seen_ms: u64,
    pub since_ms: u64,
    /// The connection of its latest message.
    connection: u64,
    /// For each slot, whether the digests of both nodes are equal.
    equal: Vec<bool>,
    /// All slots were equal at some time since `since_ms`.
    was_equal: bool,
    /// It has sent the publications that it retains for departed nodes.
    pub has_introduced: bool,
    /// Its report at the end of the retained publications; `None` if it is an older node.
    pub retained_end: Option<RetainedEnd>,
    /// Its connection has ended, it is idle for too long, or it is shutting down.
    pub is_departed: bool,
    /// It has announced its shutdown, so it stays departed although its messages arrive.
    pub is_stopping: bool,
    /// Its publications are being removed. Further messages are treated as those of a new sender.
    pub is_dropped: bool,
    /// When it announced core links.
    pub links_since_ms: Option<u64>,
    /// Since when it has been connected without working links.
    pub links_down_ms: Option<u64>,
    /// Its admitted links, with their connections. They do not overlap.
    links: Vec<(u64, SlotRange)>,
}

impl Sender {
    /// A sender whose first message has just arrived.
    pub fn new(run: Run, address: String, now_ms: u64) -> Self {
        Self {
            run,
            address,
            departure: Departure::NODE,
            sweeps: 0,
            relayed_ms: 0,
            last_seen_ms: now_ms,
            since_ms: now_ms,
            connection: 0,
            equal: vec![false; SLOTS as usize],
            was_equal: false,
            has_introduced: false,
            retained_end: None,
            is_departed: false,
            is_stopping: false,
            is_dropped: false,
            links_since_ms: None,
            links_down_ms: None,
            links: Vec::new(),
        }
    }

    /// A departed sender whose publications a peer relays.
    pub fn departed(run: Run, now_ms: u64, expiry: Expiry) -> Self {
        Self {
            departure: Departure::relayed(expiry),
            relayed_ms: expiry.elapsed_ms.into(),
            is_departed: true,
            ..Self::new(run, String::new(), now_ms)
        }
    }

    pub fn on_message(&mut self, connection: u64, now_ms: u64) {
        // Changes may have been lost.
        if connection != self.connection || self.is_departed && !self.is_stopping {
            self.equal.fill(false);
            (self.was_equal, self.since_ms) = (false, now_ms);
        }
        (self.connection, self.last_seen_ms, self.relayed_ms) = (connection, now_ms, 0);
    }

    /// Whether the connection is its latest one, or newer.
    pub fn is_current(&self, connection: u64) -> bool {
        connection >= self.connection
    }

    /// Whether its messages have arrived on another connection so far.
    pub fn has_reconnected(&self, connection: u64) -> bool {
        connection != self.connection
    }

    pub fn accepts_links(&self) -> bool {
        self.links_since_ms.is_some() && !self.is_dropped && (!self.is_departed || self.is_stopping)
    }

    /// Records an admitted link. Changes of its slots may have been lost.
    pub fn add_link(&mut self, now_ms: u64, connection: u64, slots: SlotRange) {
        self.links.retain(|(_, other)| !other.overlaps(slots));
        self.links.push((connection, slots));
        self.equal[usize::from(slots.first)..usize::from(slots.end)].fill(false);
        (self.was_equal, self.since_ms) = (false, now_ms);
    }

    pub fn remove_link(&mut self, connection: u64) {
        self.links.retain(|(other, _)| *other != connection);
    }

    /// Returns whether it had links.
    pub fn clear_links(&mut self) -> bool {
        !std::mem::take(&mut self.links).is_empty()
    }

    /// Whether the changes of some slots cannot arrive.
    pub fn lacks_links(&self) -> bool {
        let covered = || self.links.iter().map(|(_, slots)| slots.count()).sum::<usize>();
        self.links_since_ms.is_some() && covered() < SLOTS as usize
    }

    /// Records which slots of a link differ, if the connection is one of its links.
    pub fn on_verified(&mut self, connection: u64, mismatched: &[u16]) {
        if let Some(&(_, slots)) = self.links.iter().find(|(other, _)| *other == connection) {
            self.set_equal(slots.first, slots.count(), mismatched);
        }
    }

    pub fn discount_stall(&mut self, gap_ms: u64) {
        self.last_seen_ms += gap_ms;
        self.since_ms += gap_ms;
    }

    /// Whether it is still responsible for its HTTP clients.
    pub fn is_responsive(&self, now_ms: u64) -> bool {
        now_ms < self.last_seen_ms + MEMBER_TIMEOUT_MS && !self.is_stopping
    }

    /// Whether it is connected, and has sent what this node missed before or had time to.
    pub fn is_in_contact(&self, now_ms: u64) -> bool {
        !self.is_departed && (self.was_equal || now_ms >= self.since_ms + SYNC_MS_MAX)
    }

    /// The time since its last message.
    pub fn elapsed_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.last_seen_ms) + self.relayed_ms
    }

    pub fn expiry(&self, now_ms: u64) -> Expiry {
        let departure = if self.is_departed { self.departure } else { Departure::NODE };
        departure.expiry(self.elapsed_ms(now_ms))
    }

    /// Records which of the slots differ.
    pub fn on_compared(&mut self, digests: &Digests, mismatched: &[u16]) {
        self.set_equal(digests.first, digests.digests.len(), mismatched);
    }

    fn set_equal(&mut self, first: u16, count: usize, mismatched: &[u16]) {
        self.equal[usize::from(first)..][..count].fill(true);
        for slot in mismatched {
            self.equal[usize::from(*slot)] = false;
        }
        self.was_equal = self.was_equal || self.is_synced();
    }

    /// Whether all slots were equal to its latest digests.
    pub fn is_synced(&self) -> bool {
        !self.equal.contains(&false)
    }
}
