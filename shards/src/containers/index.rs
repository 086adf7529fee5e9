//! A hash table from keys to record numbers. The keys are stored in the records only, so an entry
//! takes nine bytes however long its key is.
//!
//! Storing keys in the table would duplicate them (33 bytes per entry for a service key). Half of
//! the hash is stored instead, so that resizing need not read the records.
//!
//! Under churn, `hashbrown`'s tombstones eventually fill a table, which then doubles and never
//! shrinks. This table is rebuilt before that happens.

use ahash::RandomState;
use hashbrown::HashTable;
use std::hash::Hash;
use std::mem;

const REBUILD_REMOVALS_MIN: usize = 1_024;

/// Maps keys to record numbers. It is never iterated, so behaviour does not depend on the hasher.
#[derive(Debug, Default)]
pub struct RecordIndex {
    table: HashTable<IndexEntry>,
    removed: usize,
    hasher: RandomState,
}

#[derive(Debug, Clone, Copy)]
struct IndexEntry {
    hash: u32,
    number: u32,
}

const _: () = assert!(size_of::<IndexEntry>() == 8, "a million subscriptions have one each");

impl IndexEntry {
    /// Spreads a 32-bit hash over 64 bits: `hashbrown` takes the bucket from the low bits and
    /// compares the high ones, so both must depend on the hash.
    fn widen_hash(hash: u32) -> u64 {
        u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn table_hash(&self) -> u64 {
        Self::widen_hash(self.hash)
    }
}

impl RecordIndex {
    pub fn new(hasher: RandomState) -> Self {
        Self { table: HashTable::new(), removed: 0, hasher }
    }

    pub fn hasher(&self) -> &RandomState {
        &self.hasher
    }

    pub fn len(&self) -> usize {
        self.table.len()
    }

    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Looks up the record number of `key`. `has_key` checks whether a candidate record matches.
    pub fn find<K>(&self, key: &K, has_key: impl Fn(u32) -> bool) -> Option<u32>
    where
        K: Hash + ?Sized,
    {
        let hash = self.hash(key);
        let is_match = |entry: &IndexEntry| entry.hash == hash && has_key(entry.number);
        self.table.find(IndexEntry::widen_hash(hash), is_match).map(|entry| entry.number)
    }

    /// Inserts a key that is not in the table. A full table is first rebuilt if the removals since
    /// the last rebuild exceed a quarter of its length.
    pub fn insert<K: Hash + ?Sized>(&mut self, key: &K, number: u32) {
        let is_full = self.table.len() == self.table.capacity();
        if is_full && self.removed > self.table.len() / 4 {
            self.rebuild();
        }
        let entry = IndexEntry { hash: self.hash(key), number };
        self.table.insert_unique(entry.table_hash(), entry, IndexEntry::table_hash);
    }

    /// Removes a key, if present. Rebuilds the table once removals exceed half of its length.
    pub fn remove<K: Hash + ?Sized>(&mut self, key: &K, number: u32) {
        let spread = IndexEntry::widen_hash(self.hash(key));
        let Ok(entry) = self.table.find_entry(spread, |entry| entry.number == number) else {
            return;
        };
        entry.remove();
        self.removed += 1;
        if self.removed > self.table.len() / 2 + REBUILD_REMOVALS_MIN {
            self.rebuild();
        }
    }

    fn hash<K: Hash + ?Sized>(&self, key: &K) -> u32 {
        self.hasher.hash_one(key) as u32
    }

    /// Rebuilds the table to fit its current length, which grows it only if it is nearly full.
    fn rebuild(&mut self) {
        self.removed = 0;
        let capacity = self.table.len() + self.table.len() / 16 + 1;
        let old = mem::replace(&mut self.table, HashTable::with_capacity(capacity));
        for entry in old {
            self.table.insert_unique(entry.table_hash(), entry, IndexEntry::table_hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hash::Hasher;

    fn record_key(number: u32) -> u64 {
        7 * u64::from(number)
    }

    fn find(index: &RecordIndex, number: u32) -> Option<u32> {
        index.find(&record_key(number), |found| record_key(found) == record_key(number))
    }

    fn new_index() -> RecordIndex {
        RecordIndex::new(RandomState::with_seed(7))
    }

    #[test]
    fn churn_does_not_grow_the_table() {
        let swings = [(900, 1_500, 1_792), (9_000, 12_500, 14_336), (12_000, 12_500, 14_336)];
        for (min, max, capacity_max) in swings {
            let mut index = new_index();
            let (mut first, mut next) = (0, 0);
            for _ in 0..200 {
                while next - first < max {
                    assert_eq!(find(&index, next), None);
                    index.insert(&record_key(next), next);
                    next += 1;
                }
                assert_eq!(find(&index, first), Some(first));
                let capacity = index.table.capacity();
                assert!(capacity <= capacity_max, "{capacity} for {max}");
                while next - first > min {
                    index.remove(&record_key(first), first);
                    assert_eq!(find(&index, first), None);
                    first += 1;
                }
            }
            assert_eq!(index.len() as u32, min);
            assert!((first..next).all(|number| find(&index, number) == Some(number)));
        }
    }

    #[test]
    fn table_shrinks_after_all_entries_are_removed() {
        let mut index = new_index();
        for number in 0..100_000 {
            index.insert(&record_key(number), number);
        }
        for number in 0..100_000 {
            index.remove(&record_key(number), number);
            index.remove(&record_key(number), number);
        }
        assert!(index.is_empty());
        let capacity = index.table.capacity();
        assert!(capacity < 4 * REBUILD_REMOVALS_MIN, "{capacity}");
    }

    #[test]
    fn keys_with_equal_hashes_are_distinguished() {
        struct CollidingKey(u32);
        impl Hash for CollidingKey {
            fn hash<H: Hasher>(&self, hasher: &mut H) {
                hasher.write_u32(1);
            }
        }
        let mut index = new_index();
        for number in 0..100 {
            index.insert(&CollidingKey(number), number);
        }
        for gone in [50, 0, 99] {
            index.remove(&CollidingKey(gone), gone);
        }
        for number in 0..100 {
            let left = ![50, 0, 99].contains(&number);
            let key = CollidingKey(number);
            assert_eq!(index.find(&key, |found| found == key.0), left.then_some(number));
        }
    }
}
