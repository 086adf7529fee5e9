//! The inbound replication state of one run (incarnation) of a peer.

use crate::distro::DigestSpan;
use crate::distro::control::{ExpirySchedule, RetainedEnd};
use crate::distro::item::RunId;
use crate::distro::limits::LINKS_DOWN_REPORT_MS;
use crate::distro::link::SlotRange;
use crate::distro::sweep::SweepReport;
use crate::key::SLOTS;
use crate::limits::{MEMBER_TIMEOUT_MS, SYNC_MS_MAX};
use nacre_types::absence::GIVE_UP_MS;

/// The sweeps of a departed peer's publications.
#[derive(Debug, Default)]
pub struct Sweeps {
    pub due_ms: u64,
    /// The result of the last round; `None` before the first.
    pub last: Option<SweepReport>,
    pub has_logged_returns: bool,
}

#[derive(Debug)]
pub struct Sender {
    pub run: RunId,
    /// The peer's listening address; empty if its instances were only relayed by other nodes.
    pub address: String,
    pub sweeps: Sweeps,
    /// The number of sweeps and purges in progress.
    pub running_jobs: u32,
    /// How long the node had been gone when another peer relayed the node's instances here.
    pub relayed_ms: u64,
    last_message_ms: u64,
    /// The same time, plus the stalls of this node since then.
    last_seen_ms: u64,
    pub contact_since_ms: u64,
    /// The connection on which the peer's latest message arrived.
    connection: u64,
    /// For each slot, whether this node's digest equals the peer's.
    is_slot_synced: Vec<bool>,
    /// For each slot, when its digest last arrived; `None` once its publications have expired.
    compared_ms: Vec<Option<u64>>,
    /// Whether all slots' digests have matched at least once since `contact_since_ms`.
    was_synced: bool,
    /// Set once the peer has sent the instances that it retains on behalf of departed nodes.
    pub retained_end: Option<RetainedEnd>,
    /// The node has disconnected, timed out, or is shutting down.
    pub is_departed: bool,
    /// The peer has announced its shutdown, so it counts as departed even while it sends messages.
    pub is_stopping: bool,
    /// The peer's instances are being purged. A further message from it starts with new state.
    pub is_dropped: bool,
    pub links_since_ms: Option<u64>,
    /// Since when the peer has been connected without working core links.
    pub links_down_ms: Option<u64>,
    /// The peer's accepted core links, as (connection ID, slots). The slot ranges do not overlap.
    core_links: Vec<(u64, SlotRange)>,
}

impl Sender {
    pub fn new(run: RunId, address: String, now_ms: u64) -> Self {
        Self {
            run,
            address,
            sweeps: Sweeps::default(),
            running_jobs: 0,
            relayed_ms: 0,
            last_message_ms: now_ms,
            last_seen_ms: now_ms,
            contact_since_ms: now_ms,
            connection: 0,
            is_slot_synced: vec![false; SLOTS as usize],
            compared_ms: vec![Some(now_ms); SLOTS as usize],
            was_synced: false,
            retained_end: None,
            is_departed: false,
            is_stopping: false,
            is_dropped: false,
            links_since_ms: None,
            links_down_ms: None,
            core_links: Vec::new(),
        }
    }

    /// Creates the state of a departed node whose instances another peer has relayed.
    pub fn new_departed(run: RunId, now_ms: u64, expiry: ExpirySchedule) -> Self {
        Self {
            relayed_ms: expiry.elapsed_ms.into(),
            is_departed: true,
            ..Self::new(run, String::new(), now_ms)
        }
    }

    pub fn on_message(&mut self, connection: u64, now_ms: u64) {
        // After a reconnect or departure, changes may have been lost.
        if connection != self.connection || self.is_departed && !self.is_stopping {
            self.is_slot_synced.fill(false);
            (self.was_synced, self.contact_since_ms) = (false, now_ms);
        }
        (self.connection, self.last_seen_ms, self.relayed_ms) = (connection, now_ms, 0);
        self.last_message_ms = now_ms;
    }

    /// Records that these slots were fetched by polling, which postpones their instances' expiry.
    pub fn on_polled(&mut self, slots: SlotRange) {
        // Polling is no substitute for core links, so the peer still counts as lacking them.
        self.links_since_ms.get_or_insert(0);
        self.compared_ms[usize::from(slots.first)..usize::from(slots.end)]
            .fill(Some(self.last_seen_ms));
    }

    pub fn connection_id(&self) -> u64 {
        self.connection
    }

    /// Returns true if `connection` is at least as new as the peer's latest known connection.
    pub fn is_current_connection(&self, connection: u64) -> bool {
        connection >= self.connection
    }

    pub fn has_reconnected(&self, connection: u64) -> bool {
        connection != self.connection
    }

    pub fn accepts_links(&self) -> bool {
        self.links_since_ms.is_some() && !self.is_dropped && (!self.is_departed || self.is_stopping)
    }

    /// Records an accepted core link and marks its slots unsynced, as changes may have been lost.
    pub fn add_link(&mut self, now_ms: u64, connection: u64, slots: SlotRange) {
        self.core_links.retain(|(_, other)| !other.overlaps(slots));
        self.core_links.push((connection, slots));
        self.is_slot_synced[usize::from(slots.first)..usize::from(slots.end)].fill(false);
        (self.was_synced, self.contact_since_ms) = (false, now_ms);
    }

    pub fn remove_link(&mut self, connection: u64) {
        self.core_links.retain(|(other, _)| *other != connection);
    }

    pub fn has_link_for_slot(&self, slot: u16) -> bool {
        self.core_links.iter().any(|(_, slots)| slots.contains(slot))
    }

    /// Removes all of the peer's core links. Returns true if there were any.
    pub fn clear_links(&mut self) -> bool {
        !std::mem::take(&mut self.core_links).is_empty()
    }

    pub fn lacks_core_links(&self) -> bool {
        let covered = || self.core_links.iter().map(|(_, slots)| slots.count()).sum::<usize>();
        self.links_since_ms.is_some() && covered() < SLOTS as usize
    }

    /// Whether the peer is connected, but its core links have been down or failing for a while.
    pub fn has_links_down(&self, now_ms: u64) -> bool {
        self.links_down_ms.is_some_and(|since_ms| now_ms >= since_ms + LINKS_DOWN_REPORT_MS)
    }

    /// Whether the peer is connected, but some of its changes do not arrive.
    pub fn has_failing_links(&self, now_ms: u64) -> bool {
        !self.is_departed
            && self.links_since_ms.is_some()
            && (self.lacks_core_links() || !self.is_in_contact(now_ms))
    }

    /// Takes the next range of slots that `expire` accepts, given the time since their last digest.
    pub fn take_expired_slots<T>(
        &mut self,
        now_ms: u64,
        expire: impl Fn(u64) -> Option<T>,
    ) -> Option<(SlotRange, T)> {
        let expiry = |at_ms: &Option<u64>| expire(now_ms.saturating_sub((*at_ms)?));
        let oldest_ms = self.compared_ms.iter().flatten().min().copied();
        let result = expiry(&oldest_ms)?;

        let first = self.compared_ms.iter().position(|at_ms| expiry(at_ms).is_some())?;
        let expired = self.compared_ms[first..].iter().take_while(|it| expiry(it).is_some());
        let end = first + expired.count();
        self.compared_ms[first..end].fill(None);
        Some((SlotRange { first: first as u16, end: end as u16 }, result))
    }

    /// Records a digest comparison made on a core link. Ignored if the link is not this peer's.
    pub fn on_link_compared(&mut self, connection: u64, mismatched: &[u16]) {
        if let Some(&(_, slots)) = self.core_links.iter().find(|(other, _)| *other == connection) {
            self.record_comparison(slots.first, slots.count(), mismatched);
        }
    }

    pub fn postpone_timers(&mut self, gap_ms: u64) {
        self.last_seen_ms += gap_ms;
        self.contact_since_ms += gap_ms;
        if gap_ms >= GIVE_UP_MS {
            self.compared_ms.iter_mut().flatten().for_each(|at_ms| *at_ms += gap_ms);
        }
    }

    /// Whether the peer has neither timed out nor begun to stop, so it still owns its HTTP clients.
    pub fn is_responsive(&self, now_ms: u64) -> bool {
        now_ms < self.last_seen_ms + MEMBER_TIMEOUT_MS && !self.is_stopping
    }

    /// Whether the peer is connected and has either resynced or had enough time to resync.
    pub fn is_in_contact(&self, now_ms: u64) -> bool {
        !self.is_departed && (self.was_synced || now_ms >= self.contact_since_ms + SYNC_MS_MAX)
    }

    /// Whether the changes that were lost before the core links opened are still arriving.
    pub fn is_being_repaired(&self) -> bool {
        let has_all_links = self.links_since_ms.is_some() && !self.lacks_core_links();
        has_all_links && !self.is_departed && !self.was_synced
    }

    pub fn ms_since_last_message(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.last_message_ms) + self.relayed_ms
    }

    pub fn expiry_schedule(&self, now_ms: u64) -> ExpirySchedule {
        let last = self.sweeps.last.filter(|_| self.is_departed);
        let elapsed_ms = last.map_or(self.ms_since_last_message(now_ms), |it| it.counted_ms);
        ExpirySchedule {
            elapsed_ms: u32::try_from(elapsed_ms).unwrap_or(u32::MAX),
            awaits_clients: last.is_some_and(|it| it.awaits_clients),
        }
    }

    pub fn on_digests_compared(&mut self, digests: &DigestSpan, mismatched: &[u16]) {
        self.record_comparison(digests.first, digests.digests.len(), mismatched);
    }

    fn record_comparison(&mut self, first: u16, count: usize, mismatched: &[u16]) {
        self.is_slot_synced[usize::from(first)..][..count].fill(true);
        self.compared_ms[usize::from(first)..][..count].fill(Some(self.last_seen_ms));
        for slot in mismatched {
            self.is_slot_synced[usize::from(*slot)] = false;
        }
        self.was_synced = self.was_synced || self.is_synced();
    }

    /// Returns true if every slot's digest matched the peer's at the last comparison.
    pub fn is_synced(&self) -> bool {
        !self.is_slot_synced.contains(&false)
    }
}
