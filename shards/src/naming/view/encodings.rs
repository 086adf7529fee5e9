//! The encodings of a view, which all cores share: for each filter in use, its JSON and the
//! compressed form of that.
//!
//! The compressed form lives as long as the view. The JSON is built on demand, and kept only while
//! it is read and the node's [`ListCache`] has room.

// The JSON is only ever locked with `try_read` and `try_write`, so no core waits for it.
#![allow(clippy::disallowed_types)]

use super::{Filter, View};
use crate::budget::list_cache::ListCache;
use crate::limits::{FILTERED_BODIES_MAX, FILTERED_BYTES_MAX};
use bytes::Bytes;
use std::any::Any;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, RwLock};

/// A list of encodings that only grows.
#[derive(Debug, Default)]
pub(super) struct Encodings(OnceLock<Box<Encoding>>);

#[derive(Debug)]
struct Encoding {
    filter: Filter,
    json_bytes: usize,
    json: RwLock<Option<CachedJson>>,
    /// Whether the JSON was read since the last [`View::drop_unread_bodies`].
    is_read: AtomicBool,
    /// Its type belongs to the transport, on which this crate does not depend.
    compressed: OnceLock<Arc<dyn Any + Send + Sync>>,
    next: Encodings,
}

#[derive(Debug)]
struct CachedJson {
    bytes: Bytes,
    cache: Option<Arc<ListCache>>,
}

impl Drop for CachedJson {
    fn drop(&mut self) {
        if let Some(cache) = &self.cache {
            cache.remove(self.bytes.len());
        }
    }
}

impl Encodings {
    fn iter(&self) -> impl Iterator<Item = &Encoding> {
        std::iter::successors(self.0.get(), |it| it.next.0.get()).map(|it| &**it)
    }
}

impl Encoding {
    fn new(view: &View, filter: Filter) -> Self {
        Self {
            json_bytes: view.measure_body(&filter),
            filter,
            json: RwLock::default(),
            is_read: AtomicBool::new(false),
            compressed: OnceLock::new(),
            next: Encodings::default(),
        }
    }

    fn cached_json(&self) -> Option<Bytes> {
        Some(self.json.try_read().ok()?.as_ref()?.bytes.clone())
    }

    fn read_json(&self, view: &View) -> Bytes {
        if !self.is_read.load(Relaxed) {
            self.is_read.store(true, Relaxed);
        }
        if let Some(json) = self.cached_json() {
            return json;
        }

        let json = view.build_body(&self.filter, true);
        let Ok(mut cached) = self.json.try_write() else { return json };
        if cached.is_none() && view.list_cache.as_ref().is_none_or(|it| it.try_add(json.len())) {
            *cached = Some(CachedJson { bytes: json.clone(), cache: view.list_cache.clone() });
        }
        cached.as_ref().map_or(json, |cached| cached.bytes.clone())
    }
}

impl View {
    /// The `ServiceInfo` JSON for a filter.
    pub fn body(&self, filter: &Filter) -> Bytes {
        match self.encoding(filter) {
            Some((_, encoding)) => encoding.read_json(self),
            None => self.build_body(filter, true),
        }
    }

    /// Like [`Self::body`], for a gRPC message, which may need only the compressed form.
    pub fn message_body(self: &Arc<Self>, filter: &Filter) -> ListJson {
        match self.encoding(filter) {
            Some((index, encoding)) => ListJson::Shared(SharedList {
                view: Arc::clone(self),
                index,
                json_bytes: encoding.json_bytes,
            }),
            None => ListJson::Built(self.build_body(filter, true)),
        }
    }

    /// The length of [`Self::body`], without building it.
    pub(crate) fn body_len(&self, filter: &Filter) -> usize {
        self.encoding(filter).map_or_else(|| self.measure_body(filter), |(_, it)| it.json_bytes)
    }

    /// Whether `filter` gives the same JSON as [`Filter::all`].
    pub(crate) fn is_unfiltered_by(&self, filter: &Filter) -> bool {
        filter.clusters.as_deref() == Some("") && !(filter.healthy_only && self.has_unhealthy)
    }

    /// Drops the JSON that has not been read since the previous call, unless it is being sent.
    pub(crate) fn drop_unread_bodies(&self) {
        for encoding in self.encodings.iter() {
            if !encoding.is_read.swap(false, Relaxed)
                && let Ok(mut cached) = encoding.json.try_write()
            {
                cached.take_if(|json| json.bytes.is_unique());
            }
        }
    }

    /// Finds or adds a filter's encoding, and returns it with its index. Beyond the limits, only
    /// [`Filter::all`] is added.
    fn encoding(&self, filter: &Filter) -> Option<(usize, &Encoding)> {
        let healthy_only = filter.healthy_only && self.has_unhealthy;

        let (mut rest, mut index, mut bytes) = (&self.encodings, 0, 0);
        loop {
            let Some(encoding) = rest.0.get() else {
                let is_full =
                    index >= FILTERED_BODIES_MAX || bytes > self.json_len() + FILTERED_BYTES_MAX;
                if is_full && !self.is_unfiltered_by(filter) {
                    return None;
                }
                // Another core may have appended an encoding meanwhile, so look again either way.
                let filter = Filter { clusters: filter.clusters.clone(), healthy_only };
                let _ = rest.0.set(Box::new(Encoding::new(self, filter)));
                continue;
            };

            let other = &encoding.filter;
            if other.clusters == filter.clusters && other.healthy_only == healthy_only {
                return Some((index, encoding));
            }
            (rest, index, bytes) = (&encoding.next, index + 1, bytes + encoding.json_bytes);
        }
    }
}

/// The `ServiceInfo` JSON of a message.
#[derive(Debug, Clone)]
pub enum ListJson {
    Built(Bytes),
    Shared(SharedList),
}

impl From<Bytes> for ListJson {
    fn from(json: Bytes) -> Self {
        Self::Built(json)
    }
}

/// A view's JSON for one filter, which may not have been built.
#[derive(Debug, Clone)]
pub struct SharedList {
    view: Arc<View>,
    index: usize,
    json_bytes: usize,
}

impl SharedList {
    /// The exact length of the JSON.
    pub fn json_len(&self) -> usize {
        self.json_bytes
    }

    /// Returns the JSON, and lets the view keep it for further readers.
    pub fn json(&self) -> Bytes {
        self.encoding().read_json(&self.view)
    }

    /// Returns the JSON for a reader that is not expected to need it again.
    pub fn json_once(&self) -> Bytes {
        let encoding = self.encoding();
        encoding.cached_json().unwrap_or_else(|| self.view.build_body(&encoding.filter, true))
    }

    /// The value that [`Self::set_compressed`] has stored.
    pub fn compressed<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        Arc::clone(self.encoding().compressed.get()?).downcast().ok()
    }

    /// Stores the compressed form for all cores. Returns false if there already is one.
    pub fn set_compressed(&self, compressed: Arc<dyn Any + Send + Sync>) -> bool {
        self.encoding().compressed.set(compressed).is_ok()
    }

    fn encoding(&self) -> &Encoding {
        self.view.encodings.iter().nth(self.index).expect("encodings are never removed")
    }
}

/// Two lists are equal if they are the same encoding of the same view.
impl PartialEq for SharedList {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.view, &other.view) && self.index == other.index
    }
}

/// Encodings are derived from the rest of their view, so they do not distinguish views.
impl PartialEq for Encodings {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
