//! An immutable page of service names. The directory core only takes the snapshot; the cores that
//! respond encode it, and share the result.

use crate::budget::list_cache::ListCache;
use crate::key::ServiceKey;
use crate::limits::LIST_BYTES_MAX;
use bytes::Bytes;
use nacre_proto::json;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

#[derive(Debug, Default)]
pub struct NamePage {
    count: usize,
    /// The page consists of `len` names of these blocks, after the first `skipped`.
    blocks: Vec<Arc<Vec<ServiceKey>>>,
    skipped: usize,
    len: usize,
    /// Bounds `json`. `None` for a page that is read only once.
    list_cache: Option<Arc<ListCache>>,
    json: OnceLock<Bytes>,
    was_encoded: AtomicBool,
}

impl NamePage {
    pub(crate) fn new(
        count: usize,
        blocks: Vec<Arc<Vec<ServiceKey>>>,
        skipped: usize,
        len: usize,
    ) -> Self {
        let (json, was_encoded) = Default::default();
        Self { count, blocks, skipped, len, list_cache: None, json, was_encoded }
    }

    /// A page of a list of `count` names.
    pub(crate) fn from_names(count: usize, names: Vec<ServiceKey>) -> Self {
        let len = names.len();
        Self::new(count, vec![Arc::new(names)], 0, len)
    }

    /// Lets the page keep its JSON while `list_cache` has room.
    pub(crate) fn keep_json_in(&mut self, list_cache: &Arc<ListCache>) {
        self.list_cache = Some(Arc::clone(list_cache));
    }

    /// The number of names in the whole list.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The number of names in this page.
    pub(crate) fn name_count(&self) -> usize {
        self.len
    }

    /// The services of this page, in order.
    pub fn iter(&self) -> impl Iterator<Item = &ServiceKey> {
        self.blocks.iter().flat_map(|block| block.iter()).skip(self.skipped).take(self.len)
    }

    /// The names as a JSON array; `None` if that exceeds [`LIST_BYTES_MAX`].
    pub(crate) fn json(&self) -> Option<Bytes> {
        if let Some(json) = self.json.get() {
            return Some(json.clone());
        }

        let json = self.encode()?;
        // Shared JSON is also compressed, which pays only if there is a second reader.
        if let Some(cache) = &self.list_cache
            && self.was_encoded.swap(true, Relaxed)
            && cache.try_add(json.len())
            && self.json.set(json.clone()).is_err()
        {
            cache.remove(json.len());
        }
        Some(self.json.get().cloned().unwrap_or(json))
    }

    fn encode(&self) -> Option<Bytes> {
        let mut out = vec![b'['];
        for (at, name) in self.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            json::write_string(&mut out, name.service());
            if out.len() >= LIST_BYTES_MAX {
                return None;
            }
        }

        out.push(b']');
        Some(out.into_boxed_slice().into())
    }
}

impl Drop for NamePage {
    fn drop(&mut self) {
        if let Some((cache, json)) = self.list_cache.as_ref().zip(self.json.get()) {
            cache.remove(json.len());
        }
    }
}

impl PartialEq for NamePage {
    fn eq(&self, other: &Self) -> bool {
        self.count == other.count && self.iter().eq(other.iter())
    }
}
