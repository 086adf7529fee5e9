//! What has ended of clients over HTTP: addresses that were deregistered, and instances that
//! another node has no more and that may be with a third one.

use crate::distro::hash_of;
use crate::distro::registration::Registration;
use crate::key::{self, ClientKey, ServiceKey, mix};
use crate::limits::{BEATING_PER_CORE_MAX, DISTRO_CHANGES_MAX, ENDING_KEPT_MS};
use std::collections::{HashMap, VecDeque};

#[derive(Debug, Default)]
pub struct Endings {
    /// By service and address: the registration that was the last, and until when that is kept, by
    /// the tick clock, ms.
    ended: HashMap<u64, (Registration, u64)>,
    queue: VecDeque<(u64, u64)>,
    /// Instances that are still shown, and since when.
    moving: VecDeque<(u64, ServiceKey, ClientKey)>,
}

fn number(service: &ServiceKey, ip: &str, port: i32) -> u64 {
    mix(key::hash_of(service).1 ^ hash_of(ip, port))
}

impl Endings {
    /// Notes that everything up to this registration is over.
    pub fn end(
        &mut self,
        now_ms: u64,
        (service, ip, port): (&ServiceKey, &str, i32),
        end: Registration,
    ) {
        // Beyond the limit, what another node still has is shown until it misses heartbeats.
        if self.queue.len() < DISTRO_CHANGES_MAX {
            let number = number(service, ip, port);
            let until_ms = now_ms + ENDING_KEPT_MS;
            let last = self.ended.entry(number).or_insert((end, until_ms));
            *last = (end.max(last.0), until_ms);
            self.queue.push_back((until_ms, number));
        }
    }

    /// The last registration of an address that is over.
    pub fn last(&self, service: &ServiceKey, ip: &str, port: i32) -> Option<Registration> {
        // Nearly always there is none.
        let number = (!self.ended.is_empty()).then(|| number(service, ip, port))?;
        self.ended.get(&number).map(|(last, _)| *last)
    }

    /// Whether another instance can be shown for a while. A client that registers again and again
    /// at nodes that end would fill the memory otherwise.
    pub fn has_room(&self) -> bool {
        self.moving.len() < BEATING_PER_CORE_MAX
    }

    /// Keeps showing an instance for a while.
    pub fn moves(&mut self, now_ms: u64, service: ServiceKey, client: ClientKey) {
        self.moving.push_back((now_ms, service, client));
    }

    /// Forgets what is old. Returns an instance that is to be shown no more, according to
    /// the time at which it began to move.
    pub fn next_due(
        &mut self,
        now_ms: u64,
        has_expired: impl Fn(u64) -> bool,
    ) -> Option<(ServiceKey, ClientKey)> {
        while let Some((until_ms, number)) = self.queue.front()
            && *until_ms <= now_ms
        {
            // It may have ended once more since.
            if self.ended.get(number).is_some_and(|(_, until_ms)| *until_ms <= now_ms) {
                self.ended.remove(number);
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
    fn instances_that_move_are_limited_until_they_are_due() {
        let mut endings = Endings::default();
        let service = ServiceKey::from_valid("public", "g", "s");
        let client = ClientKey::Heartbeats { slot: 1, generation: 1 };
        while endings.has_room() {
            endings.moves(0, service.clone(), client);
        }
        assert_eq!(endings.moving.len(), BEATING_PER_CORE_MAX);
        assert_eq!(endings.next_due(1, |_| false), None);
        assert_eq!(endings.next_due(1, |_| true), Some((service, client)));
        assert!(endings.has_room());
    }
}
