//! Caches data derived from stored contents, such as encoded responses. Keys contain the digests of
//! those contents, so no entry is ever stale. Permissions, scopes and endpoints are never cached.
//!
//! The cache has two generations. A hit moves an entry to the young generation. The old generation
//! is dropped when the young one is full, and every minute.

use crate::work::{self, KeyedLocks};
use crate::{Result, metrics};
use bytes::Bytes;
use nacre_runtime::{executor, heap};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

/// A generation holds at most this many bytes, and at most 1/`MEMORY_DIVISOR` of buffer memory.
const GENERATION_BYTES_MAX: u64 = 32 << 20;
const MEMORY_DIVISOR: u64 = 16;

const ROTATION_INTERVAL: Duration = Duration::from_secs(60);

const ENTRY_OVERHEAD_BYTES: usize = 256;

#[derive(Debug)]
pub struct Entry {
    pub encoded: Bytes,
    pub tree: Value,
    tree_bytes: usize,
}

impl Entry {
    pub fn new(mut encoded: Vec<u8>, tree: Value) -> Self {
        encoded.shrink_to_fit();
        let tree_bytes = work::estimate_tree_bytes(tree.to_string().as_bytes());
        Self { encoded: encoded.into(), tree, tree_bytes }
    }

    pub fn from_bytes(encoded: Vec<u8>) -> Self {
        Self::new(encoded, Value::Null)
    }

    pub fn from_tree(tree: Value) -> Self {
        Self::new(Vec::new(), tree)
    }

    /// Clones the JSON tree, if there is enough memory to build a response from it.
    pub fn copy_tree(&self) -> Result<Value> {
        work::reserve(self.tree_bytes.saturating_mul(work::TREE_COPIES_MAX))
            .map(|_| self.tree.clone())
    }
}

#[derive(Default)]
struct Cache {
    young: HashMap<String, Rc<Entry>>,
    young_bytes: usize,
    old: HashMap<String, Rc<Entry>>,
}

impl Cache {
    fn get(&mut self, key: &str, bytes_max: usize) -> Option<Rc<Entry>> {
        self.young.get(key).cloned().or_else(|| {
            let (key, entry) = self.old.remove_entry(key)?;
            self.put(key, &entry, bytes_max);
            Some(entry)
        })
    }

    fn put(&mut self, key: String, entry: &Rc<Entry>, bytes_max: usize) {
        let bytes = ENTRY_OVERHEAD_BYTES + key.len() + entry.encoded.len() + entry.tree_bytes;
        if bytes > bytes_max {
            return;
        }
        if self.young_bytes + bytes > bytes_max {
            self.rotate();
        }
        self.young_bytes += bytes;
        self.young.insert(key, Rc::clone(entry));
    }

    fn rotate(&mut self) {
        (self.old, self.young_bytes) = (std::mem::take(&mut self.young), 0);
    }
}

thread_local! {
    static CACHE: RefCell<Cache> = RefCell::default();
    /// The entries being computed. Waiting requests share the result even if it is not cached.
    static IN_FLIGHT: KeyedLocks<Option<Rc<Entry>>> = KeyedLocks::default();
}

fn generation_bytes_max() -> usize {
    (heap::limit() / MEMORY_DIVISOR).min(GENERATION_BYTES_MAX) as usize
}

pub fn get(key: &str) -> Option<Rc<Entry>> {
    CACHE.with_borrow_mut(|cache| cache.get(key, generation_bytes_max()))
}

pub fn put(key: String, entry: Entry) -> Rc<Entry> {
    let entry = Rc::new(entry);
    CACHE.with_borrow_mut(|cache| cache.put(key, &entry, generation_bytes_max()));
    entry
}

/// Returns the cached entry, or computes it. Concurrent requests for a key share one computation.
pub async fn get_or_compute(
    key: String,
    compute: impl Future<Output = Result<Entry>>,
) -> Result<Rc<Entry>> {
    if let Some(entry) = get(&key) {
        return Ok(entry);
    }
    let flight = IN_FLIGHT.with(|flights| flights.get_or_create(&key));
    let mut result = flight.lock().await;
    if let Some(entry) = result.as_ref() {
        return Ok(Rc::clone(entry));
    }
    metrics::count_cache_miss();
    let entry = put(key, compute.await?);
    *result = Some(Rc::clone(&entry));
    Ok(entry)
}

/// Drops this thread's entries. Returns false if it has none.
pub fn clear() -> bool {
    let cache = CACHE.take();
    !cache.young.is_empty() || !cache.old.is_empty()
}

/// Drops unused entries, such as those of deleted resources. Never returns.
pub async fn expire_periodically() {
    loop {
        executor::sleep(ROTATION_INTERVAL).await;
        CACHE.with_borrow_mut(Cache::rotate);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_is_bounded_and_keeps_recently_used_entries() {
        const BYTES_MAX: usize = 5_000;
        let (mut cache, entry) = (Cache::default(), Rc::new(Entry::from_bytes(vec![0; 1_000])));
        for index in 0..100 {
            cache.put(index.to_string(), &entry, BYTES_MAX);
            assert!(cache.get("0", BYTES_MAX).is_some());
            assert!(cache.young.len() + cache.old.len() <= 6);
        }
        cache.put("large".to_owned(), &Rc::new(Entry::from_bytes(vec![0; BYTES_MAX])), BYTES_MAX);
        assert!(cache.get("large", BYTES_MAX).is_none() && cache.get("1", BYTES_MAX).is_none());
    }
}
