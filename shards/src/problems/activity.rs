//! When each address last used this node, to tell whether anything has followed its login.

use ahash::RandomState;
use std::net::IpAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// Addresses that share a slot can hide each other's inactivity, but never invent it.
const SLOTS: usize = 1 << 15;

/// The Unix time in seconds, by the hash of the address.
#[derive(Debug, Default)]
pub struct Activity {
    slots: OnceLock<Box<[AtomicU32]>>,
    hasher: RandomState,
}

impl Activity {
    pub fn record(&self, address: IpAddr, now_ms: u64) {
        let slot = self.slot(address);
        let now_s = (now_ms / 1_000) as u32;
        // One write per second keeps the cache line shared between the cores.
        if slot.load(Ordering::Relaxed) != now_s {
            slot.store(now_s, Ordering::Relaxed);
        }
    }

    pub fn is_active_since(&self, address: IpAddr, since_ms: u64) -> bool {
        u64::from(self.slot(address).load(Ordering::Relaxed)) >= since_ms / 1_000
    }

    fn slot(&self, address: IpAddr) -> &AtomicU32 {
        let slots = self.slots.get_or_init(|| (0..SLOTS).map(|_| AtomicU32::new(0)).collect());
        &slots[self.hasher.hash_one(address.to_canonical()) as usize % SLOTS]
    }
}
