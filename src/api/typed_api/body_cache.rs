//! A cache of encoded response bodies, shared by the calls of a core. A body of any size stays
//! available while a connection is sending it. Otherwise the cache keeps only a few megabytes.

use ahash::RandomState;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

/// Maximum bytes that a cache keeps alive. Beyond that, it releases all its bodies.
const RETAINED_BYTES_MAX: usize = 4 << 20;

/// The bytes that each entry counts towards the cache size, in addition to its key and body.
const OVERHEAD_BYTES: usize = 192;

/// A cache that holds one encoded body for each key `K`, along with the body's version `V`.
#[derive(Debug)]
pub struct BodyCache<K, V>(RefCell<Entries<K, V>>);

#[derive(Debug)]
struct Entries<K, V> {
    by_key: HashMap<K, Entry<V>, RandomState>,
    charged_bytes: usize,
}

#[derive(Debug)]
struct Entry<V> {
    version: V,
    body: Weak<Vec<u8>>,
    retained: Option<Arc<Vec<u8>>>,
    charged_bytes: usize,
}

struct SharedBody(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedBody {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl<K, V> Default for BodyCache<K, V> {
    fn default() -> Self {
        Self(RefCell::new(Entries { by_key: HashMap::default(), charged_bytes: 0 }))
    }
}

impl<K: Hash + Eq, V> BodyCache<K, V> {
    pub fn get(&self, key: &K, is_current: impl FnOnce(&V) -> bool) -> Option<Bytes> {
        let entries = self.0.borrow();
        let entry = entries.by_key.get(key).filter(|entry| is_current(&entry.version))?;
        Some(Bytes::from_owner(SharedBody(entry.body.upgrade()?)))
    }

    /// Caches the body of `key`. `key_bytes` is the heap size of the key.
    pub fn insert(&self, key: K, key_bytes: usize, version: V, body: Vec<u8>) -> Bytes {
        let (body, mut entries) = (Arc::new(body), self.0.borrow_mut());
        let replaced = entries.by_key.remove(&key);
        entries.charged_bytes -= replaced.map_or(0, |entry| entry.charged_bytes);
        let retained = (body.capacity() < RETAINED_BYTES_MAX).then(|| Arc::clone(&body));
        let body_bytes = retained.as_ref().map_or(0, |body| body.capacity());
        let charged_bytes = OVERHEAD_BYTES + key_bytes + body_bytes;
        if entries.charged_bytes + charged_bytes > RETAINED_BYTES_MAX {
            entries.by_key.retain(|_, entry| {
                (entry.retained, entry.charged_bytes) = (None, 0);
                entry.body.strong_count() > 0
            });
            entries.charged_bytes = 0;
        }
        entries.charged_bytes += charged_bytes;
        let entry = Entry { version, body: Arc::downgrade(&body), retained, charged_bytes };
        entries.by_key.insert(key, entry);
        Bytes::from_owner(SharedBody(body))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_evicts_to_stay_within_its_limit_but_keeps_bodies_in_use() {
        let cache = BodyCache::default();
        let get = |key: usize| cache.get(&key, |()| true).map(|body| body.as_ptr());
        let small = cache.insert(0, 0, (), vec![0; 10]);
        let huge = cache.insert(1, 0, (), vec![0; RETAINED_BYTES_MAX]);
        let last = RETAINED_BYTES_MAX / OVERHEAD_BYTES;
        for key in 2..=last {
            cache.insert(key, 0, (), vec![0; 10]);
            assert!(cache.0.borrow().charged_bytes <= RETAINED_BYTES_MAX);
        }
        assert!(cache.0.borrow().by_key.len() < last / 2);
        assert!(get(2).is_none() && get(last).is_some());
        assert_eq!([get(0), get(1)], [Some(small.as_ptr()), Some(huge.as_ptr())]);
        drop(huge);
        assert_eq!(get(1), None);
    }

    #[test]
    fn caching_a_new_version_of_a_key_replaces_the_old_body() {
        let cache = BodyCache::default();
        for version in 1..=2 {
            cache.insert("key", 3, version, vec![version]);
        }
        assert_eq!(cache.get(&"key", |version| *version == 1), None);
        assert_eq!(cache.get(&"key", |version| *version == 2).unwrap(), [2][..]);
        assert_eq!(cache.0.borrow().charged_bytes, OVERHEAD_BYTES + 3 + 1);
    }
}
