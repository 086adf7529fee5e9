//! Per-slot digests, which are equal on two nodes that have the same publications.

use super::DigestSpan;
use super::item::Origin;
use super::link::SlotRange;
use crate::key::{Core, CoreMap, SLOTS, ServiceKey, slot_and_hash, splitmix64};

#[derive(Debug, Clone, Default)]
pub struct SlotDigests {
    first_slot: u32,
    digests: Vec<u64>,
}

impl SlotDigests {
    pub fn new(map: CoreMap, core: Core) -> Self {
        let is_local = |slot: &u32| map.core_of_slot(*slot) == core;
        let first = (0..SLOTS).find(is_local).unwrap_or(0);
        let count = (0..SLOTS).filter(is_local).count();
        Self { first_slot: first, digests: vec![0; count] }
    }

    pub fn add(&mut self, service: &ServiceKey, client: Origin, version: u32) {
        let (slot, hash) = slot_and_fingerprint(service, client, version);
        self.update_slot(slot, |digest| digest.wrapping_add(hash));
    }

    pub fn remove(&mut self, service: &ServiceKey, client: Origin, version: u32) {
        let (slot, hash) = slot_and_fingerprint(service, client, version);
        self.update_slot(slot, |digest| digest.wrapping_sub(hash));
    }

    fn update_slot(&mut self, slot: u32, change: impl FnOnce(u64) -> u64) {
        let at = slot.checked_sub(self.first_slot).map(|at| at as usize);
        if let Some(digest) = at.and_then(|at| self.digests.get_mut(at)) {
            *digest = change(*digest);
        }
    }

    pub fn to_digests(&self) -> DigestSpan {
        DigestSpan { first: self.first_slot as u16, digests: self.digests.clone() }
    }

    /// The digests of `slots`; `None` unless this core owns all of them.
    pub fn of_slots(&self, slots: SlotRange) -> Option<DigestSpan> {
        let start = usize::from(slots.first).checked_sub(self.first_slot as usize)?;
        let digests = self.digests.get(start..start + slots.count())?.to_vec();
        Some(DigestSpan { first: slots.first, digests })
    }

    /// One digest for all of `slots`.
    pub fn sum_of_slots(&self, slots: SlotRange) -> Option<DigestSpan> {
        let sum = self.of_slots(slots)?.digests.into_iter().fold(0, u64::wrapping_add);
        Some(DigestSpan { first: slots.first, digests: vec![sum] })
    }

    /// The slots whose digests differ from `remote`. Slots of other cores are ignored.
    pub fn mismatched_slots(&self, remote: &DigestSpan) -> Vec<u16> {
        let (local_first, first) = (self.first_slot as usize, usize::from(remote.first));
        let begin = local_first.max(first);
        let end = (local_first + self.digests.len()).min(first + remote.digests.len()).max(begin);
        if begin == end {
            return Vec::new();
        }
        let local = &self.digests[begin - local_first..end - local_first];
        let remote = &remote.digests[begin - first..end - first];
        if local == remote {
            return Vec::new();
        }
        let pairs = (begin as u16..).zip(local.iter().zip(remote));
        pairs.filter(|(_, (local, other))| local != other).map(|(slot, _)| slot).collect()
    }
}

/// Returns the service's slot and the publication's hash, which must be stable across releases.
fn slot_and_fingerprint(service: &ServiceKey, client: Origin, version: u32) -> (u32, u64) {
    let (slot, hash) = slot_and_hash(service);
    let origin =
        u64::from(client.core) << 56 ^ u64::from(client.slot) << 24 ^ u64::from(client.generation);
    (slot, splitmix64(splitmix64(hash ^ origin) ^ u64::from(version)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_do_not_depend_on_order_or_core_count() {
        let client = |slot: u32| Origin { core: 0, slot, generation: 1 };
        let service = |n: u32| ServiceKey::from_valid("public", "g", &format!("s{n}"));
        let one = CoreMap { cores: 1 };
        let (mut whole, two) = (SlotDigests::new(one, Core(0)), CoreMap { cores: 2 });
        let mut halves = [0, 1].map(|core| SlotDigests::new(two, Core(core)));
        for n in 0..100 {
            whole.add(&service(n), client(n), n);
        }
        for n in (0..100).rev() {
            let owner = two.owner(&service(n)).0;
            let half = &mut halves[usize::from(owner.0)];
            half.add(&service(n), client(n), 7);
            half.remove(&service(n), client(n), 7);
            half.add(&service(n), client(n), n);
        }
        for half in &halves {
            assert!(half.mismatched_slots(&whole.to_digests()).is_empty());
        }
        whole.add(&service(5), client(500), 1);
        let differ: Vec<_> =
            halves.iter().flat_map(|half| half.mismatched_slots(&whole.to_digests())).collect();
        assert_eq!(differ, [service(5).slot() as u16]);
    }
}
