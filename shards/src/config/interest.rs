//! The configs that each core's clients listen to, so that a change wakes only those cores.
//!
//! A core adds its interest before it compares a client's copy with the tables, and the Raft core
//! swaps the tables before it reads the interests. Each has a fence between its two steps. So the
//! comparison sees the change, or the Raft core sees the interest.

use crate::key::{ConfigName, Core};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering, fence};
use std::sync::{Arc, OnceLock};

/// Hashed counters of a core, allocated with its first listener. A collision only wakes the core
/// needlessly, as happens for 7 % of the changes if it has listeners of 5,000 configs.
const COUNTERS: usize = 1 << 16;

/// Core numbers are below this.
const CORES_MAX: usize = 128;

#[derive(Debug)]
pub struct ConfigInterests([Arc<CoreInterest>; CORES_MAX]);

impl Default for ConfigInterests {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Arc::default()))
    }
}

impl ConfigInterests {
    pub(crate) fn of(&self, Core(core): Core) -> &Arc<CoreInterest> {
        &self.0[usize::from(core)]
    }

    /// Call this between swapping the tables and reading the interests.
    pub(crate) fn synchronize(&self) {
        fence(Ordering::SeqCst);
    }
}

/// Written only by its own core.
#[derive(Debug, Default)]
pub struct CoreInterest {
    /// A counter that reaches its maximum stays there.
    counters: OnceLock<Box<[AtomicU8]>>,
    watches_names: AtomicBool,
}

/// An interest that lasts from a comparison until its listener or poll has added its own.
pub(crate) struct InterestGuard<'a> {
    interest: &'a CoreInterest,
    hash: u64,
}

impl Drop for InterestGuard<'_> {
    fn drop(&mut self) {
        self.interest.remove(self.hash);
    }
}

fn counter_of(counters: &[AtomicU8], hash: u64) -> &AtomicU8 {
    &counters[(hash ^ hash >> 32) as usize % COUNTERS]
}

/// A `hash` is that of a [`ConfigName`].
impl CoreInterest {
    pub(crate) fn add(&self, hash: u64) {
        let counters = self.counters.get_or_init(|| (0..COUNTERS).map(|_| 0.into()).collect());
        let counter = counter_of(counters, hash);
        let before = counter.load(Ordering::Relaxed);

        counter.store(before.saturating_add(1), Ordering::Relaxed);
        if before == 0 {
            fence(Ordering::SeqCst);
        }
    }

    pub(crate) fn remove(&self, hash: u64) {
        let Some(counters) = self.counters.get() else { return };
        let counter = counter_of(counters, hash);
        let before = counter.load(Ordering::Relaxed);

        debug_assert!(before > 0, "an interest that was not added");
        if before < u8::MAX {
            counter.store(before.saturating_sub(1), Ordering::Relaxed);
        }
    }

    /// Call this before a client's copy is compared with the tables.
    pub(crate) fn guard(&self, name: ConfigName<'_>) -> InterestGuard<'_> {
        let hash = name.hash();
        self.add(hash);
        InterestGuard { interest: self, hash }
    }

    /// Sets whether the core has fuzzy watches. Call it before they read the tables.
    pub(crate) fn set_watches_names(&self, watches_names: bool) {
        if self.watches_names() != watches_names {
            self.watches_names.store(watches_names, Ordering::Relaxed);
            fence(Ordering::SeqCst);
        }
    }

    pub(crate) fn watches_names(&self) -> bool {
        self.watches_names.load(Ordering::Relaxed)
    }

    /// Whether the core has ever had a listener or a poll.
    pub(crate) fn has_listened(&self) -> bool {
        self.counters.get().is_some()
    }

    pub(crate) fn may_include(&self, hash: u64) -> bool {
        self.counters.get().is_some_and(|it| counter_of(it, hash).load(Ordering::Relaxed) > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interest_ends_with_its_last_holder_unless_its_counter_was_full() {
        for (holders, remains) in [(1, false), (254, false), (300, true)] {
            let interest = CoreInterest::default();
            (0..holders).for_each(|_| interest.add(7));
            (1..holders).for_each(|_| interest.remove(7));
            assert!(interest.may_include(7) && !interest.may_include(8));

            interest.remove(7);
            assert_eq!(interest.may_include(7), remains);
        }
    }
}
