//! Tombstones of the addresses that HTTP clients have deregistered.

use crate::distro::address_hash;
use crate::distro::registration::Registration;
use crate::key::{self, ServiceKey, splitmix64};
use crate::limits::{DISTRO_CHANGES_MAX, TOMBSTONE_TTL_MS};
use std::collections::{HashMap, VecDeque};

#[derive(Debug, Default)]
pub struct Tombstones {
    /// The last removed registration and its expiry time, keyed by a hash of service and address.
    ended: HashMap<u64, (Registration, u64)>,
    queue: VecDeque<(u64, u64)>,
}

pub(super) fn tombstone_key(service: &ServiceKey, ip: &str, port: i32) -> u64 {
    splitmix64(key::slot_and_hash(service).1 ^ address_hash(ip, port))
}

impl Tombstones {
    /// Records that this address's registrations up to `end` have been deregistered. A known
    /// tombstone keeps its expiry time, or two nodes could keep it alive by repeating it.
    pub fn insert(
        &mut self,
        now_ms: u64,
        (service, ip, port): (&ServiceKey, &str, i32),
        end: Registration,
    ) {
        let hash = tombstone_key(service, ip, port);
        let is_known = self.ended.get(&hash).is_some_and(|(last, _)| end <= *last);

        // If the queue is full, a peer's stale instance stays listed until it misses heartbeats.
        if !is_known && self.queue.len() < DISTRO_CHANGES_MAX {
            let until_ms = now_ms + TOMBSTONE_TTL_MS;
            self.ended.insert(hash, (end, until_ms));
            self.queue.push_back((until_ms, hash));
        }
    }

    pub fn lookup(&self, service: &ServiceKey, ip: &str, port: i32) -> Option<Registration> {
        let hash = (!self.ended.is_empty()).then(|| tombstone_key(service, ip, port))?;
        self.ended.get(&hash).map(|(last, _)| *last)
    }

    pub fn expire(&mut self, now_ms: u64) {
        while let Some((until_ms, hash)) = self.queue.front()
            && *until_ms <= now_ms
        {
            // The tombstone may have been replaced since this queue entry was added.
            if self.ended.get(hash).is_some_and(|(_, until_ms)| *until_ms <= now_ms) {
                self.ended.remove(hash);
            }
            self.queue.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_deregistration_extends_a_tombstone() {
        let service = ServiceKey::from_valid("public", "g", "orders");
        let end = |at_ms| Registration::new(at_ms, "127.0.0.1", 80, 1);
        for (second_ms, expected) in [(4, None), (5, None), (6, Some(end(6)))] {
            let mut tombstones = Tombstones::default();
            tombstones.insert(0, (&service, "127.0.0.1", 80), end(5));
            tombstones.insert(1_000, (&service, "127.0.0.1", 80), end(second_ms));

            tombstones.expire(TOMBSTONE_TTL_MS);
            assert_eq!(tombstones.lookup(&service, "127.0.0.1", 80), expected);
        }
    }
}
