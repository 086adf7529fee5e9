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

fn tombstone_key(service: &ServiceKey, ip: &str, port: i32) -> u64 {
    splitmix64(key::slot_and_hash(service).1 ^ address_hash(ip, port))
}

impl Tombstones {
    /// Records that this address's registrations up to `end` have been deregistered.
    pub fn insert(
        &mut self,
        now_ms: u64,
        (service, ip, port): (&ServiceKey, &str, i32),
        end: Registration,
    ) {
        // If the queue is full, a peer's stale instance stays listed until it misses heartbeats.
        if self.queue.len() < DISTRO_CHANGES_MAX {
            let hash = tombstone_key(service, ip, port);
            let until_ms = now_ms + TOMBSTONE_TTL_MS;
            let last = self.ended.entry(hash).or_insert((end, until_ms));
            *last = (end.max(last.0), until_ms);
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
            // The tombstone may have been renewed since this queue entry was added.
            if self.ended.get(hash).is_some_and(|(_, until_ms)| *until_ms <= now_ms) {
                self.ended.remove(hash);
            }
            self.queue.pop_front();
        }
    }
}
