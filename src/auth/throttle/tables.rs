//! Tables of fixed size that threads share without a lock. Their keys are keyed hashes, so invented
//! names cost no memory, and collisions cannot be constructed. Each allocates on its first use.

use crate::limits::FAILURE_SLOTS;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

#[derive(Default)]
struct Slots<const LEN: usize>(OnceLock<Box<[AtomicU64]>>);

impl<const LEN: usize> Slots<LEN> {
    /// The `width` adjacent slots of a key. `width` divides `LEN`.
    fn bucket(&self, key: u64, width: usize) -> &[AtomicU64] {
        let slots = self.0.get_or_init(|| (0..LEN).map(|_| AtomicU64::new(0)).collect());
        &slots[key as usize % (LEN / width) * width..][..width]
    }
}

/// A monotonic time for each key. Colliding keys share the later one.
#[derive(Default)]
pub(crate) struct Deadlines(Slots<FAILURE_SLOTS>);

impl Deadlines {
    pub fn remaining_ms(&self, key: u64, now_ms: u64) -> u64 {
        self.slot(key).load(Relaxed).saturating_sub(now_ms)
    }

    pub fn extend_to(&self, key: u64, until_ms: u64) {
        self.slot(key).fetch_max(until_ms, Relaxed);
    }

    fn slot(&self, key: u64) -> &AtomicU64 {
        &self.0.bucket(key, 1)[0]
    }
}

/// Leaky buckets of failures. One failure of each key expires per `TTL_MS`.
#[derive(Default)]
pub(super) struct Failures<const TTL_MS: u64>(Deadlines);

impl<const TTL_MS: u64> Failures<TTL_MS> {
    pub fn count(&self, key: u64, now_ms: u64) -> u64 {
        self.0.remaining_ms(key, now_ms).div_ceil(TTL_MS)
    }

    /// Adds a failure, unless the key has twice `limit`. This bounds how long a key stays throttled
    /// after failures that were exempt from the limit.
    pub fn add(&self, key: u64, limit: u64, now_ms: u64) {
        if self.count(key, now_ms) < 2 * limit {
            self.0.extend_to(key, now_ms);
            self.0.slot(key).fetch_add(TTL_MS, Relaxed);
        }
    }
}

/// A set of up to `LEN` keys. A key replaces another one if the slots of its bucket are taken.
#[derive(Default)]
pub(super) struct KeySet<const LEN: usize>(Slots<LEN>);

impl<const LEN: usize> KeySet<LEN> {
    const BUCKET_SLOTS: usize = 8;

    pub fn contains(&self, key: u64) -> bool {
        self.0.bucket(key, Self::BUCKET_SLOTS).iter().any(|slot| slot.load(Relaxed) == key)
    }

    /// Returns true if the key is new. Otherwise nothing is written.
    pub fn insert(&self, key: u64) -> bool {
        if self.contains(key) {
            return false;
        }

        let bucket = self.0.bucket(key, Self::BUCKET_SLOTS);
        for slot in bucket {
            match slot.compare_exchange(0, key, Relaxed, Relaxed) {
                Ok(_) => return true,
                Err(stored) if stored == key => return false,
                Err(_) => {}
            }
        }

        bucket[(key >> 32) as usize % Self::BUCKET_SLOTS].swap(key, Relaxed) != key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_set_replaces_one_key() {
        let set = KeySet::<8>::default();
        assert!((1..=9).all(|key| set.insert(key)));
        assert!(!set.insert(9));
        assert_eq!((1..=9).filter(|key| set.contains(*key)).count(), 8);
    }

    #[test]
    fn failures_expire_one_by_one_and_are_capped() {
        let failures = Failures::<1_000>::default();
        (0..100).for_each(|_| failures.add(7, 5, 0));
        assert_eq!([0, 999, 1_000, 10_000].map(|now_ms| failures.count(7, now_ms)), [10, 10, 9, 0]);
    }
}
