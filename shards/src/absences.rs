//! Which of a node's clients may be between two connections. All its cores share this.
//!
//! No node sees such a client. Until it has had time to return, the remaining clients prove neither
//! that all have received a list, nor that all have started since a change.

use crate::key::{ConfigName, PeerId};
use ahash::RandomState;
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

/// All times are [`Now::tick_ms`](crate::time::Now::tick_ms), and 0 stands for never.
#[derive(Debug, Default)]
pub struct Absences {
    /// By when the departed listeners of each config have returned or are gone.
    listeners: LatestTimes,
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
    pub(crate) fn expect_listener_until(&self, name: ConfigName<'_>, tick_ms: u64) {
        raise(self.listeners.slot(name.hash()), tick_ms);
    }

    /// For how much longer a departed listener of the config may return; 0 if none is expected.
    pub fn listener_wait_ms(&self, name: ConfigName<'_>, tick_ms: u64) -> u64 {
        let until_ms = self.listeners.slot(name.hash()).load(Ordering::Relaxed);
        until_ms.saturating_sub(tick_ms)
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
    fn a_departure_concerns_only_its_config_and_expires() {
        let name = |data_id| ConfigName { namespace: "n", group: "g", data_id };
        let absences = Absences::default();
        absences.expect_listener_until(name("a"), 11_000);
        absences.expect_listener_until(name("a"), 2_000);

        assert_eq!(absences.listener_wait_ms(name("a"), 1_001), 9_999);
        assert_eq!(absences.listener_wait_ms(name("a"), 11_000), 0);
        assert_eq!(absences.listener_wait_ms(name("b"), 1_001), 0);
    }
}
