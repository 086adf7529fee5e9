//! Compresses each version of a list or config once per node.
//!
//! The compressed form of an SDK's instance list belongs to its view. Any other version is an
//! immutable buffer that all its messages share, so its address identifies it. Each core caches the
//! buffers that it sends, and consults the node's index only for a new one.

// The index is only ever locked with `try_lock`, so no core waits for it.
#![allow(clippy::disallowed_types)]

use super::limits::{
    GZIP_BYTES_PER_TURN_MAX, GZIP_CACHE_BYTES_MAX, GZIP_CACHE_IDLE_MS, GZIP_CACHE_MEMORY_DIVISOR,
    GZIP_QUEUE_BYTES_MAX,
};
use crate::telemetry::counter::Counter;
use crate::telemetry::metrics::CoreMetricsHandle;
use ahash::RandomState;
use bytes::Bytes;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::{executor, heap};
use nacre_shards::naming::view::SharedList;
use nacre_transport::grpc::gzip::Deflated;
use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet, VecDeque};
use std::rc::Rc;
use std::sync::{Arc, Mutex, OnceLock, Weak};

const SWEEP_INTERVAL_MS: u64 = 1_000;

/// The address and length of a buffer. They are unique while a [`GzipBody`] keeps it alive.
type BufferKey = (usize, usize);

#[derive(Debug, Default)]
pub(super) struct GzipBody {
    /// Empty for the list of a view, which is built just to be compressed.
    plain: Bytes,
    deflated: OnceLock<Option<Deflated>>,
}

impl GzipBody {
    pub fn is_pending(&self) -> bool {
        self.deflated.get().is_none()
    }

    /// `None` while the body is pending, or if it is incompressible.
    pub fn deflated(&self) -> Option<&Deflated> {
        self.deflated.get()?.as_ref()
    }

    /// Compresses the body, or waits for the thread that already does.
    fn compress(&self, list: Option<&SharedList>) {
        self.deflated.get_or_init(|| match list {
            Some(list) => Deflated::new(&list.json_once()),
            None => Deflated::new(&self.plain),
        });
    }

    fn plain_len(&self, list: Option<&SharedList>) -> usize {
        list.map_or(self.plain.len(), SharedList::json_len)
    }
}

/// The bodies in the caches of all cores.
#[derive(Debug, Default)]
pub struct GzipIndex(Mutex<HashMap<BufferKey, Weak<GzipBody>, RandomState>>);

impl GzipIndex {
    /// Returns the body, and whether it is new. While another core holds the lock, it always is.
    fn get_or_insert(&self, key: BufferKey, plain: &Bytes) -> (Arc<GzipBody>, bool) {
        let body = Arc::new(GzipBody { plain: plain.clone(), deflated: OnceLock::new() });
        let Ok(mut bodies) = self.0.try_lock() else { return (body, true) };
        if let Some(existing) = bodies.get(&key).and_then(Weak::upgrade) {
            return (existing, false);
        }

        if bodies.len() == bodies.capacity() {
            bodies.retain(|_, body| body.strong_count() > 0);
            let live = bodies.len();
            bodies.reserve(live);
        }
        bodies.insert(key, Arc::downgrade(&body));
        (body, true)
    }
}

#[derive(Debug)]
struct CachedBody {
    body: Arc<GzipBody>,
    used_ms: u64,
}

/// The state that a core shares with the tasks that await its gzip thread.
#[derive(Debug)]
struct JobProgress {
    queued_bytes: Cell<usize>,
    /// The addresses of the bodies that this core has a job for.
    bodies: RefCell<HashSet<*const GzipBody, RandomState>>,
    has_finished: Cell<bool>,
    core_waker: Arc<CoreWaker>,
}

/// One core's cache of compressed bodies.
pub(super) struct Compressor {
    cache: HashMap<BufferKey, CachedBody, RandomState>,
    /// The keys of `cache`, oldest first.
    order: VecDeque<BufferKey>,
    cached_bytes: usize,
    /// The last uncompressed list that its view did not keep, so that a fan-out builds it once.
    last_list: Option<(SharedList, Bytes)>,
    /// Bytes that the core itself has compressed in this event-loop iteration.
    turn_bytes: usize,
    now_ms: u64,
    next_sweep_ms: u64,
    cores: u16,
    jobs: Rc<JobProgress>,
    metrics: CoreMetricsHandle,
}

impl Compressor {
    pub fn new(cores: u16, core_waker: Arc<CoreWaker>, metrics: CoreMetricsHandle) -> Self {
        let jobs = JobProgress {
            queued_bytes: Cell::new(0),
            bodies: RefCell::default(),
            has_finished: Cell::new(false),
            core_waker,
        };
        Self {
            cache: HashMap::default(),
            order: VecDeque::new(),
            cached_bytes: 0,
            last_list: None,
            turn_bytes: 0,
            now_ms: 0,
            next_sweep_ms: 0,
            cores,
            jobs: Rc::new(jobs),
            metrics,
        }
    }

    /// Returns the compressed form of a shared buffer, or `None` if the node is too busy. If it is
    /// pending, [`Self::has_finished_jobs`] becomes true once it no longer is.
    pub fn get(&mut self, plain: &Bytes, index: &GzipIndex) -> Option<Arc<GzipBody>> {
        let key = (plain.as_ptr().addr(), plain.len());
        if let Some(cached) = self.cache.get_mut(&key) {
            cached.used_ms = self.now_ms;
            return Some(Arc::clone(&cached.body));
        }

        if !self.has_capacity(plain.len()) {
            return None;
        }

        let (body, is_new) = index.get_or_insert(key, plain);
        self.compress_or_queue(&body, is_new, None);
        self.insert(key, Arc::clone(&body));
        Some(body)
    }

    /// Like [`Self::get`], for the list of a view.
    pub fn get_list(&mut self, list: &SharedList) -> Option<Arc<GzipBody>> {
        let needs_no_job = |body: &Arc<GzipBody>| {
            !body.is_pending() || self.jobs.bodies.borrow().contains(&Arc::as_ptr(body))
        };
        if let Some(body) = list.compressed().filter(needs_no_job) {
            return Some(body);
        }
        if !self.has_capacity(list.json_len()) {
            return None;
        }

        let is_new = list.set_compressed(Arc::new(GzipBody::default()));
        let body = list.compressed()?;
        self.compress_or_queue(&body, is_new, Some(list));
        Some(body)
    }

    /// Returns a list to send uncompressed. `is_exception` means that its reader accepts gzip, so
    /// the view need not keep it.
    pub fn uncompressed_list(&mut self, list: &SharedList, is_exception: bool) -> Bytes {
        if let Some((_, json)) = self.last_list.as_ref().filter(|(last, _)| last == list) {
            return json.clone();
        }

        let json = if is_exception { list.json_once() } else { list.json() };
        if json.is_unique() {
            self.last_list = Some((list.clone(), json.clone()));
        }
        json
    }

    /// Whether a further body of this size can be compressed. Counts it if not.
    fn has_capacity(&self, bytes: usize) -> bool {
        // The input may have to be built. The encoder's output and its final copy are each smaller.
        let has_memory = heap::allocated() + 3 * bytes as u64 <= heap::limit();
        let has_capacity = has_memory && self.jobs.queued_bytes.get() < GZIP_QUEUE_BYTES_MAX;
        if !has_capacity {
            self.metrics.inc(Counter::LimitCompression);
        }
        has_capacity
    }

    fn compress_or_queue(&mut self, body: &Arc<GzipBody>, is_new: bool, list: Option<&SharedList>) {
        let bytes = body.plain_len(list);
        self.metrics.add(Counter::Compressions, is_new.into());
        if is_new && self.turn_bytes + bytes <= GZIP_BYTES_PER_TURN_MAX {
            self.turn_bytes += bytes;
            body.compress(list);
        } else if body.is_pending() {
            self.start_job(Arc::clone(body), list.cloned());
        }
    }

    fn start_job(&self, body: Arc<GzipBody>, list: Option<SharedList>) {
        let jobs = Rc::clone(&self.jobs);
        let bytes = body.plain_len(list.as_ref());
        let reservation = heap::reserve(bytes);
        jobs.queued_bytes.update(|queued| queued + bytes);
        jobs.bodies.borrow_mut().insert(Arc::as_ptr(&body));

        let job = async move {
            // The task keeps the body alive, and so its address unique.
            let shared = Arc::clone(&body);
            executor::run_compression(move || shared.compress(list.as_ref())).await;
            drop(reservation);
            jobs.queued_bytes.update(|queued| queued - bytes);
            jobs.bodies.borrow_mut().remove(&Arc::as_ptr(&body));
            jobs.has_finished.set(true);
            jobs.core_waker.wake_if_asleep();
        };
        executor::spawn(job).detach();
    }

    /// Caches a body, even if it alone exceeds the limit.
    fn insert(&mut self, key: BufferKey, body: Arc<GzipBody>) {
        let share = heap::limit() / GZIP_CACHE_MEMORY_DIVISOR / u64::from(self.cores);
        let bytes_max = share.min(GZIP_CACHE_BYTES_MAX as u64) as usize;
        self.cached_bytes += body.plain.len();
        while self.cached_bytes > bytes_max
            && let Some(oldest @ (_, bytes)) = self.order.pop_front()
        {
            self.cache.remove(&oldest);
            self.cached_bytes -= bytes;
        }

        self.order.push_back(key);
        self.cache.insert(key, CachedBody { body, used_ms: self.now_ms });
    }

    pub fn has_finished_jobs(&self) -> bool {
        self.jobs.has_finished.get()
    }

    /// Starts an event-loop iteration. Returns and resets [`Self::has_finished_jobs`].
    pub fn begin_turn(&mut self, now_ms: u64) -> bool {
        self.turn_bytes = 0;
        self.now_ms = now_ms;
        if now_ms >= self.next_sweep_ms {
            self.next_sweep_ms = now_ms + SWEEP_INTERVAL_MS;
            self.sweep();
        }
        self.jobs.has_finished.take()
    }

    /// Evicts idle bodies, and outdated versions, which only the cache still refers to.
    fn sweep(&mut self) {
        self.last_list = None;
        self.cache.retain(|_, cached| {
            self.now_ms < cached.used_ms + GZIP_CACHE_IDLE_MS && !cached.body.plain.is_unique()
        });
        if self.cache.len() < self.order.len() {
            self.order.retain(|key| self.cache.contains_key(key));
            self.cached_bytes = self.order.iter().map(|(_, bytes)| bytes).sum();
        }
    }
}
