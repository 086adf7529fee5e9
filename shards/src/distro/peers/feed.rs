//! The outgoing message queue and connection state for one peer node.

use super::polling::PollCursor;
use crate::distro::item::RunId;
use crate::distro::link::SlotRange;
use crate::distro::message::SyncResponse;
use crate::distro::queue::{DigestSlots, PeerQueue, QueueEntry, RepairLimiter};
use crate::key::SLOTS;
use crate::limits::{FEED_BYTES_MAX, HELLO_RETRY_MS};
use bytes::Bytes;
use std::collections::BTreeMap;

/// A peer's identity and startup state, from its handshake response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerIdentity {
    pub run: RunId,
    /// Whether the peer has run long enough for all its clients to have registered their instances.
    pub is_settled: bool,
    /// Whether the peer has finished starting and serves requests.
    pub serves: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionState {
    /// The peer is unreachable or not contacted yet. The next attempt is at `until_ms`.
    Down {
        until_ms: u64,
    },
    Handshaking,
    Idle,
    /// A message was sent to the peer and awaits its response.
    Sending,
}

#[derive(Debug)]
pub struct PeerFeed {
    /// An ID of this feed that is unique until this node restarts.
    pub number: u32,
    state: ConnectionState,
    queue: PeerQueue,
    /// The slots whose digests were sent in the message that awaits a response.
    compared_slots: Option<DigestSlots>,
    /// The peer's identity; `None` while it is unreachable.
    pub identity: Option<PeerIdentity>,
    /// The peer's run (incarnation) that is known to serve clients, even while it is unreachable.
    pub serving_run: Option<RunId>,
    /// The peer's run (incarnation) that was sent the initial state: the retained publications.
    pub retained_sent_to: Option<RunId>,
    pub is_repairing: bool,
    repair_rate: RepairLimiter,
    pub waiting_jobs: Vec<u32>,
    /// The number of slots whose digests differed at the last comparison, for each slot range.
    mismatched: BTreeMap<(u16, u16), usize>,
    /// True once all slot digests have matched the peer's since it was sent the initial state.
    pub was_synced: bool,
    /// The peer's run (incarnation) that announced its shutdown; cleared when a later run connects.
    pub shut_down: Option<RunId>,
    pub next_relay_request_ms: u64,
    /// Whether the peer has accepted core-to-core connections since the last handshake.
    pub has_core_links: bool,
    /// What the peer announced when it accepted them.
    pub accepts_short_forms: bool,
    pub next_heartbeat_ms: u64,
    pub poll: PollCursor,
}

impl PeerFeed {
    pub fn new(number: u32) -> Self {
        Self {
            number,
            state: ConnectionState::Down { until_ms: 0 },
            queue: PeerQueue::default(),
            compared_slots: None,
            identity: None,
            serving_run: None,
            retained_sent_to: None,
            is_repairing: false,
            repair_rate: RepairLimiter::default(),
            waiting_jobs: Vec::new(),
            mismatched: BTreeMap::new(),
            was_synced: false,
            shut_down: None,
            next_relay_request_ms: 0,
            has_core_links: false,
            accepts_short_forms: false,
            next_heartbeat_ms: 0,
            poll: PollCursor::default(),
        }
    }

    pub fn start_handshake_if_due(&mut self, now_ms: u64) -> bool {
        let is_due = matches!(self.state, ConnectionState::Down { until_ms } if until_ms <= now_ms);
        if is_due {
            self.state = ConnectionState::Handshaking;
        }
        is_due
    }

    pub fn on_response(&mut self) {
        self.state = ConnectionState::Idle;
    }

    pub fn mark_down(&mut self, now_ms: u64) {
        self.state = ConnectionState::Down { until_ms: now_ms + HELLO_RETRY_MS };
        (self.identity, self.has_core_links, self.next_heartbeat_ms) = (None, false, 0);
        self.queue.clear();
    }

    pub fn is_down(&self) -> bool {
        matches!(self.state, ConnectionState::Down { .. } | ConnectionState::Handshaking)
    }

    pub fn is_idle(&self) -> bool {
        self.state == ConnectionState::Idle && self.queue.queued_bytes() == 0
    }

    pub fn has_sent_initial_state(&self) -> bool {
        self.retained_sent_to.is_some()
            && self.retained_sent_to == self.identity.map(|identity| identity.run)
    }

    /// Queues changes for the peer. Changes are dropped until the peer has the initial state, and
    /// the queue is cleared on overflow. The next digest comparison repairs both losses.
    pub fn queue_changes(&mut self, changes: QueueEntry) {
        if self.has_sent_initial_state() {
            self.queue_entry(changes);
        }
    }

    /// Queues an entry for the peer, even if the peer has not been sent the initial state yet.
    pub fn queue_entry(&mut self, batch: QueueEntry) {
        if self.is_down() {
            return;
        }
        self.queue.push(batch);
        if self.queue.queued_bytes() > FEED_BYTES_MAX {
            self.queue.clear();
        }
    }

    /// Takes the next message for the peer, unless a message is in flight or the peer is down.
    pub fn next_message(&mut self) -> Option<Bytes> {
        if self.state != ConnectionState::Idle {
            return None;
        }
        let message = self.queue.next_message()?;
        self.compared_slots = message.compared_slots;
        self.state = ConnectionState::Sending;
        Some(message.bytes)
    }

    /// Ends a repair. Returns whether digests should be compared immediately.
    pub fn end_repair(&mut self, now_ms: u64) -> bool {
        self.is_repairing = false;
        self.repair_rate.record_repair(now_ms)
    }

    /// Whether a repair or transfer job should wait before it queues another page.
    pub fn is_full(&self) -> bool {
        self.queue.queued_bytes() >= FEED_BYTES_MAX / 2
    }

    /// Records a digest comparison, and returns whether to repair the differing slots. Digests
    /// older than the last repair are ignored, because each would trigger another repair.
    pub fn record_comparison(&mut self, response: &SyncResponse) -> bool {
        let Some(compared) = self.compared_slots.take().filter(|_| response.has_compared) else {
            return false;
        };
        self.set_mismatch_count(
            SlotRange { first: compared.first, end: compared.end },
            response.slots.len(),
        );
        !self.queue.is_stale_comparison(compared)
    }

    pub fn set_mismatch_count(&mut self, slots: SlotRange, count: usize) {
        self.mismatched.retain(|(first, _), _| !slots.contains(*first));
        self.mismatched.insert((slots.first, slots.end), count);
        self.was_synced |= self.all_slots_match();
    }

    fn all_slots_match(&self) -> bool {
        let mut end = 0;
        let is_contiguous_and_equal = |((first, next_slot), count): (&(u16, u16), &usize)| {
            std::mem::replace(&mut end, *next_slot) == *first && *count == 0
        };
        self.mismatched.iter().all(is_contiguous_and_equal) && u32::from(end) == SLOTS
    }

    /// The number of slots whose digests last differed from the peer's; `None` if the peer is down.
    pub fn mismatched_slots(&self) -> Option<usize> {
        (!self.is_down()).then(|| self.mismatched.values().sum())
    }
}
