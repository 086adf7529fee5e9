//! Tombstones of HTTP clients: deregistered addresses, and instances that one peer has dropped and
//! that may have moved to another.

use crate::distro::address_hash;
use crate::distro::registration::Registration;
use crate::key::{self, ClientKey, ServiceKey, mix};
use crate::limits::{DISTRO_CHANGES_MAX, HEARTBEATS_PER_CORE_MAX, TOMBSTONE_TTL_MS};
use std::collections::{HashMap, VecDeque};

#[derive(Debug, Default)]
pub struct Tombstones {
    /// By hash of service and address: the last removed registration, and its expiry in tick ms.
    ended: HashMap<u64, (Registration, u64)>,
    queue: VecDeque<(u64, u64)>,
    /// Moving instances that are still listed, with the tick time at which their peer dropped them.
    moving: VecDeque<(u64, ServiceKey, ClientKey)>,
}

fn tombstone_key(service: &ServiceKey, ip: &str, port: i32) -> u64 {
    mix(key::slot_and_hash(service).1 ^ address_hash(ip, port))
}

impl Tombstones {
    /// Records that all registrations up to `end` are removed.
    pub fn insert(
        &mut self,
        now_ms: u64,
        (service, ip, port): (&ServiceKey, &str, i32),
        end: Registration,
    ) {
        // Beyond the limit, a peer's stale instance stays listed until it misses heartbeats.
        if self.queue.len() < DISTRO_CHANGES_MAX {
            let hash = tombstone_key(service, ip, port);
            let until_ms = now_ms + TOMBSTONE_TTL_MS;
            let last = self.ended.entry(hash).or_insert((end, until_ms));
            *last = (end.max(last.0), until_ms);
            self.queue.push_back((until_ms, hash));
        }
    }

    /// The last removed registration of an address.
    pub fn last(&self, service: &ServiceKey, ip: &str, port: i32) -> Option<Registration> {
        // Fast path: there are usually no tombstones.
        let hash = (!self.ended.is_empty()).then(|| tombstone_key(service, ip, port))?;
        self.ended.get(&hash).map(|(last, _)| *last)
    }

    /// Returns true if another moving instance can be retained. Without a limit, a client that
    /// keeps registering on nodes that then stop would exhaust memory.
    pub fn has_capacity(&self) -> bool {
        self.moving.len() < HEARTBEATS_PER_CORE_MAX
    }

    /// Keeps a moving instance listed for a while.
    pub fn add_moving(&mut self, now_ms: u64, service: ServiceKey, client: ClientKey) {
        self.moving.push_back((now_ms, service, client));
    }

    /// Drops expired tombstones. Pops the oldest moving instance if its start time `has_expired`.
    pub fn next_due(
        &mut self,
        now_ms: u64,
        has_expired: impl Fn(u64) -> bool,
    ) -> Option<(ServiceKey, ClientKey)> {
        while let Some((until_ms, hash)) = self.queue.front()
            && *until_ms <= now_ms
        {
            // The tombstone may have been renewed since.
            if self.ended.get(hash).is_some_and(|(_, until_ms)| *until_ms <= now_ms) {
                self.ended.remove(hash);
            }
            self.queue.pop_front();
        }
        self.moving.front().filter(|(since_ms, ..)| has_expired(*since_ms))?;
        self.moving.pop_front().map(|(_, service, client)| (service, client))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moving_instances_are_limited_until_they_expire() {
        let mut tombstones = Tombstones::default();
        let service = ServiceKey::from_valid("public", "g", "s");
        let client = ClientKey::Heartbeats { slot: 1, generation: 1 };
        while tombstones.has_capacity() {
            tombstones.add_moving(0, service.clone(), client);
        }
        assert_eq!(tombstones.moving.len(), HEARTBEATS_PER_CORE_MAX);
        assert_eq!(tombstones.next_due(1, |_| false), None);
        assert_eq!(tombstones.next_due(1, |_| true), Some((service, client)));
        assert!(tombstones.has_capacity());
    }
}
