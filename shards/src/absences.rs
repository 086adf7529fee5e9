//! Which of a node's clients may be between two connections. All its cores share this.
//!
//! No node sees such a client. Until it has had time to return, the remaining clients prove neither
//! that all have received a list, nor that all have started since a change.

use crate::application::longest_pause_ms;
use crate::key::PeerId;
use crate::presence::Departure;
use ahash::RandomState;
use nacre_types::absence::{POLL_GAP_MS, RECONNECT_GRACE_MS, RECONNECT_MS, RUST_PAUSE_MS};
use std::hash::Hash;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

const SLOTS: usize = 1 << 14;

/// The latest time of each key, or that of a colliding key. A collision only prolongs a wait.
#[derive(Debug)]
struct LatestTimes(Box<[AtomicU64]>);

impl Default for LatestTimes {
    fn default() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }
}

impl LatestTimes {
    fn slot(&self, key: impl Hash) -> &AtomicU64 {
        let hash = RandomState::with_seeds(1, 2, 3, 4).hash_one(key);
        &self.0[hash as usize % SLOTS]
    }
}

/// The latest time of each key, unless another key has displaced it. Allocated when first used.
#[derive(Debug, Default)]
struct ExactTimes(OnceLock<Box<[AtomicU64]>>);

impl ExactTimes {
    const SLOTS: usize = 1 << 16;
    /// The low bits of a slot hold the time, and the others a part of the key's hash.
    const TIME_MASK: u64 = (1 << 40) - 1;

    fn record(&self, hash: u64, tick_ms: u64) {
        let slots = self.0.get_or_init(|| (0..Self::SLOTS).map(|_| AtomicU64::new(0)).collect());
        let entry = hash & !Self::TIME_MASK | tick_ms & Self::TIME_MASK;
        slots[hash as usize % Self::SLOTS].store(entry, Ordering::Relaxed);
    }

    fn get(&self, hash: u64) -> Option<u64> {
        let entry = self.0.get()?[hash as usize % Self::SLOTS].load(Ordering::Relaxed);
        ((entry ^ hash) & !Self::TIME_MASK == 0).then_some(entry & Self::TIME_MASK)
    }
}

#[derive(Debug)]
struct PeerTimes([AtomicU64; 256]);

impl Default for PeerTimes {
    fn default() -> Self {
        Self([const { AtomicU64::new(0) }; 256])
    }
}

/// In a mass disconnect, most calls only read the shared value.
fn raise(time: &AtomicU64, tick_ms: u64) {
    if time.load(Ordering::Relaxed) < tick_ms {
        time.fetch_max(tick_ms, Ordering::Relaxed);
    }
}

/// When the processes that may have an older content of a config, but no connection, are back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExpectedReturns {
    /// From now on, if they can reach a node.
    pub wait_ms: u64,
    /// From the time at which they can, if that is later. 0 if all have announced their exit.
    pub pause_ms: u64,
}

impl ExpectedReturns {
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        Self {
            wait_ms: self.wait_ms.max(other.wait_ms),
            pause_ms: self.pause_ms.max(other.pause_ms),
        }
    }
}

/// Unless stated otherwise, times are [`Now::tick_ms`](crate::time::Now::tick_ms), and 0 stands for
/// never.
#[derive(Debug, Default)]
pub struct Absences {
    /// By when the departed holders of each config have returned or are gone. Clients with unknown
    /// reads are under their namespace.
    holders: LatestTimes,
    /// For each config, the longest [`ExpectedReturns::pause_ms`] of those holders.
    pauses: LatestTimes,
    /// When any config was last written, in Unix milliseconds.
    written_ms: AtomicU64,
    /// When this node last did not accept clients.
    closed_ms: AtomicU64,
    /// When each client, and each address, last registered an instance that was retained.
    providers: LatestTimes,
    /// When a client of each departed peer last did so.
    peers: PeerTimes,
    /// While a member hangs, when each address last sent a heartbeat for any service.
    heartbeats: ExactTimes,
    /// By when the clients that had to leave this node have subscribed again.
    resubscribed_ms: AtomicU64,
    /// When a client that may have given up on this node last closed its connection.
    lost_ms: AtomicU64,
}

impl Absences {
    pub fn record_config_write(&self, unix_ms: u64) {
        raise(&self.written_ms, unix_ms);
    }

    pub fn record_closed(&self, tick_ms: u64) {
        raise(&self.closed_ms, tick_ms);
    }

    pub(crate) fn last_config_write_ms(&self) -> u64 {
        self.written_ms.load(Ordering::Relaxed)
    }

    /// `key` identifies a config, or a namespace of which the client may have read any. The empty
    /// namespace stands for all.
    pub(crate) fn expect_holder(
        &self,
        key: impl Hash + Copy,
        departure: Departure,
        sdk: &str,
        tick_ms: u64,
    ) {
        let pause_ms = (!departure.is_announced()).then(|| longest_pause_ms(sdk));
        raise(self.holders.slot(key), tick_ms + departure.return_ms() + pause_ms.unwrap_or(0));
        raise(self.pauses.slot(key), pause_ms.map_or(0, |ms| ms + RECONNECT_MS));
    }

    fn recorded_returns(&self, key: impl Hash + Copy, tick_ms: u64) -> ExpectedReturns {
        ExpectedReturns {
            wait_ms: self.holders.slot(key).load(Ordering::Relaxed).saturating_sub(tick_ms),
            pause_ms: self.pauses.slot(key).load(Ordering::Relaxed),
        }
    }

    /// For the clients that may have read any config of the namespace.
    pub fn expected_unknown_returns(&self, namespace: &str, tick_ms: u64) -> ExpectedReturns {
        self.recorded_returns(namespace, tick_ms).merge(self.recorded_returns("", tick_ms))
    }

    pub(crate) fn record_poll_gap(&self, name: impl Hash, tick_ms: u64) {
        raise(self.holders.slot(name), tick_ms + POLL_GAP_MS);
    }

    /// `age_ms` is the time since the config was created. If it is older than this node's last
    /// opening, any SDK may have read it and be waiting to reconnect.
    pub fn expected_returns(
        &self,
        name: impl Hash + Copy,
        age_ms: u64,
        tick_ms: u64,
    ) -> ExpectedReturns {
        let recorded = self.recorded_returns(name, tick_ms);
        let open_ms = tick_ms.saturating_sub(self.closed_ms.load(Ordering::Relaxed));
        if age_ms <= open_ms {
            return recorded;
        }

        let pause_ms = RUST_PAUSE_MS + RECONNECT_GRACE_MS;
        recorded.merge(ExpectedReturns { wait_ms: pause_ms.saturating_sub(open_ms), pause_ms })
    }

    pub(crate) fn expect_resubscriptions_until(&self, tick_ms: u64) {
        raise(&self.resubscribed_ms, tick_ms);
    }

    /// Whether clients may be subscribed nowhere, because this node or its proxy has lost them.
    pub fn expects_resubscriptions(&self, tick_ms: u64) -> bool {
        tick_ms < self.resubscribed_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn record_loss_through_lateness(&self, tick_ms: u64) {
        raise(&self.lost_ms, tick_ms);
    }

    /// Whether this node's lateness has cost it a client after `tick_ms`. That can happen minutes
    /// after the node was late.
    pub fn has_lost_client_after(&self, tick_ms: u64) -> bool {
        self.lost_ms.load(Ordering::Relaxed) > tick_ms
    }

    pub(crate) fn record_reregistration(&self, provider: impl Hash, tick_ms: u64) {
        raise(self.providers.slot(provider), tick_ms);
    }

    pub(crate) fn last_reregistration_ms(&self, provider: impl Hash) -> u64 {
        self.providers.slot(provider).load(Ordering::Relaxed)
    }

    pub(crate) fn record_heartbeat(&self, address_hash: u64, tick_ms: u64) {
        self.heartbeats.record(address_hash, tick_ms);
    }

    pub(crate) fn last_heartbeat_ms(&self, address_hash: u64) -> Option<u64> {
        self.heartbeats.get(address_hash)
    }

    pub(crate) fn record_return_from(&self, peer: PeerId, tick_ms: u64) {
        raise(&self.peers.0[usize::from(peer.0)], tick_ms);
    }

    pub(crate) fn last_return_from_ms(&self, peer: PeerId) -> u64 {
        self.peers.0[usize::from(peer.0)].load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_has_just_opened_expects_the_holders_of_older_configs() {
        let absences = Absences::default();
        absences.record_closed(5_000);

        assert_eq!(absences.expected_returns(1, 2_000, 6_000).wait_ms, 78_000);
        assert_eq!(absences.expected_returns(1, 900, 6_000), ExpectedReturns::default());
    }
}
