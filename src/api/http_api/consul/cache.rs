//! Per-core cache of response documents, by query and revision. Concurrent requests share a build.

use super::document::Document;
use super::entry::QueryFilter;
use nacre_runtime::executor::{now, sleep, spawn};
use nacre_runtime::heap;
use nacre_shards::auth::Subject;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

/// The cache is cleared once it has grown by min(this, heap limit / [`HEAP_DIVISOR`]) bytes.
const GROWTH_BYTES_MAX: u64 = 4 << 20;
const HEAP_DIVISOR: u64 = 256;

/// Memory overhead of a cache entry, in addition to its document and tags.
const ENTRY_BYTES: usize = 2 << 10;

const EVICTION_INTERVAL: Duration = Duration::from_secs(60);

/// A stale document may be served for this multiple of its build time ([`Freshness::Eventual`]).
const STALE_FACTOR: u32 = 4;
const STALE_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum CacheKey {
    Service(ServiceKey, Rc<QueryFilter>),
    /// `reader` is the user and its permissions epoch, or `None` if it may read everything.
    Namespace {
        namespace: Box<str>,
        lists_checks: bool,
        reader: Option<(Subject, u64)>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    Current,
    /// A stale document may be served for [`STALE_FACTOR`] times the time it took to build, so that
    /// clients watching a busy namespace do not keep a core occupied with rebuilds.
    Eventual,
}

#[derive(Clone)]
pub struct CachedDocument {
    pub document: Rc<Document>,
    /// The document includes all changes up to this revision.
    pub revision: u64,
    usable_until: Instant,
}

#[derive(Default)]
struct CacheEntry {
    latest: RefCell<Option<Result<CachedDocument, CallError>>>,
    /// The highest revision that any request has required of this entry.
    needed_revision: Cell<u64>,
    /// The requests that wait for the current build; `None` if no build is running.
    waiters: RefCell<Option<Vec<Waker>>>,
    /// The largest document size seen for this entry; already added to `Cache::growth_bytes`.
    bytes: Cell<usize>,
}

#[derive(Default)]
struct Cache {
    entries: HashMap<CacheKey, Rc<CacheEntry>, ahash::RandomState>,
    growth_bytes: u64,
    has_timer: bool,
}

thread_local! {
    static CACHE: RefCell<Cache> = RefCell::default();
}

impl Cache {
    fn entry(&mut self, key: &CacheKey) -> Rc<CacheEntry> {
        if let Some(entry) = self.entries.get(key) {
            return entry.clone();
        }
        if !std::mem::replace(&mut self.has_timer, true) {
            spawn(evict_periodically()).detach();
        }
        let tag_bytes = match key {
            CacheKey::Service(_, selection) => selection.tags.iter().map(String::len).sum(),
            CacheKey::Namespace { .. } => 0,
        };
        self.record_growth(ENTRY_BYTES + tag_bytes);
        self.entries.entry(key.clone()).or_default().clone()
    }

    fn record_growth(&mut self, bytes: usize) {
        if self.growth_bytes > GROWTH_BYTES_MAX.min(heap::limit() / HEAP_DIVISOR) {
            self.evict();
        }
        self.growth_bytes += bytes as u64;
    }

    /// Evicts all entries except those that requests are waiting for.
    fn evict(&mut self) {
        self.entries.retain(|_, entry| Rc::strong_count(entry) > 1);
        self.growth_bytes = 0;
    }
}

async fn evict_periodically() {
    loop {
        sleep(EVICTION_INTERVAL).await;
        CACHE.with_borrow_mut(Cache::evict);
    }
}

/// Wakes the waiting requests when a build ends. If it was cancelled, one of them takes over.
struct BuildGuard<'a>(&'a CacheEntry);

impl Drop for BuildGuard<'_> {
    fn drop(&mut self) {
        self.0.waiters.take().into_iter().flatten().for_each(Waker::wake);
    }
}

/// Returns a document at least as new as `revision`, calling `build` on a cache miss. `build` must
/// read the current state when it is called. It gets the outdated document, if there is one.
pub async fn get(
    key: &CacheKey,
    revision: u64,
    freshness: Freshness,
    build: impl AsyncFnOnce(Option<Rc<Document>>) -> Result<Document, CallError>,
) -> Result<CachedDocument, CallError> {
    let entry = CACHE.with_borrow_mut(|cache| cache.entry(key));
    entry.needed_revision.set(entry.needed_revision.get().max(revision));
    let mut has_waited = false;
    let is_usable = |cached: &CachedDocument| {
        cached.revision >= revision
            || freshness == Freshness::Eventual && now() < cached.usable_until
    };
    let lookup =
        poll_fn(|context| match (&*entry.latest.borrow(), &mut *entry.waiters.borrow_mut()) {
            (Some(Ok(cached)), _) if is_usable(cached) => Poll::Ready(Some(Ok(cached.clone()))),
            (Some(Err(error)), _) if has_waited => Poll::Ready(Some(Err(error.clone()))),
            (_, Some(waiters)) => {
                has_waited = true;
                waiters.push(context.waker().clone());
                Poll::Pending
            }
            (_, None) => Poll::Ready(None),
        });
    if let Some(result) = lookup.await {
        return result;
    }
    let outdated = entry.latest.take().and_then(Result::ok).map(|it| it.document);
    entry.waiters.replace(Some(Vec::new()));
    let (_building, revision, started_at) =
        (BuildGuard(&entry), entry.needed_revision.get(), now());
    let result = build(outdated).await.map(|document| {
        let counted = entry.bytes.replace(entry.bytes.get().max(document.bytes));
        CACHE.with_borrow_mut(|cache| cache.record_growth(entry.bytes.get() - counted));
        let stale_deadline = now() + ((now() - started_at) * STALE_FACTOR).min(STALE_MAX);
        CachedDocument { document: Rc::new(document), revision, usable_until: stale_deadline }
    });
    entry.latest.replace(Some(result.clone()));
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{pending, poll_once};
    use futures_util::future::join_all;
    use nacre_runtime::executor::{run, yield_now};

    fn namespace_key(namespace: &str) -> CacheKey {
        CacheKey::Namespace { namespace: namespace.into(), lists_checks: false, reader: None }
    }

    /// Requests each revision concurrently. Returns the build count and the failed request count.
    async fn run_request_burst(
        revisions: impl Iterator<Item = u64>,
        fails: bool,
    ) -> (usize, usize) {
        let (builds, key) = (Cell::new(0), namespace_key("n"));
        let build = async |_| {
            builds.set(builds.get() + 1);
            // Yield, so that all requests start while this build is still running.
            for _ in 0..10 {
                yield_now().await;
            }
            if fails { Err(CallError::busy("no memory")) } else { Ok(Document::default()) }
        };
        let results = join_all(revisions.map(|it| get(&key, it, Freshness::Current, build))).await;
        (builds.get(), results.iter().filter(|result| result.is_err()).count())
    }

    #[test]
    fn concurrent_requests_share_one_build_and_its_error() {
        run(async {
            assert_eq!(run_request_burst([1; 20].into_iter(), true).await, (1, 20));
            assert_eq!(run_request_burst([1; 20].into_iter(), false).await, (1, 0));
            assert_eq!(run_request_burst([1; 20].into_iter(), false).await, (0, 0));
            assert_eq!(
                run_request_burst(2..22, false).await,
                (2, 0),
                "changes during a build need a second build"
            );
        })
        .unwrap();
    }

    #[test]
    fn waiter_takes_over_abandoned_build() {
        run(async {
            let key = namespace_key("n");
            let mut first = Box::pin(get(&key, 1, Freshness::Current, async |_| pending().await));
            let build = async |_| Ok(Document::default());
            let mut second = Box::pin(get(&key, 1, Freshness::Current, build));
            assert!(poll_once(&mut first).await.is_none());
            assert!(poll_once(&mut second).await.is_none());
            drop(first);
            assert!(second.await.is_ok());
        })
        .unwrap();
    }

    #[test]
    fn cache_size_is_bounded() {
        let entries_max = GROWTH_BYTES_MAX as usize / ENTRY_BYTES + 2;
        run(async {
            for number in 0..3 * entries_max {
                let (key, build) =
                    (namespace_key(&number.to_string()), async |_| Ok(Document::default()));
                assert!(get(&key, 1, Freshness::Current, build).await.is_ok());
                assert!(CACHE.with_borrow(|cache| cache.entries.len()) <= entries_max);
            }
        })
        .unwrap();
    }
}
