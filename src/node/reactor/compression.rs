//! Compresses each version of a list or config once per node.
//!
//! The compressed form of an SDK's instance list belongs to its view. Any other version is an
//! immutable buffer that all its messages share, so its address identifies it. Each core caches the
//! buffers that it sends, and consults the node's index only for a new one.
//!
//! The first core that needs a version compresses it, and then wakes the cores that wait for it.

// The index is only ever locked with `try_lock`, so no core waits for it.
#![allow(clippy::disallowed_types)]

use super::limits::{
    GZIP_BYTES_PER_TURN_MAX, GZIP_CACHE_BYTES_MAX, GZIP_CACHE_IDLE_MS, GZIP_CACHE_MEMORY_DIVISOR,
    GZIP_ENCODERS_MAX, GZIP_QUEUE_BYTES_MAX,
};
use crate::telemetry::counter::Counter;
use crate::telemetry::metrics::CoreMetricsHandle;
use ahash::RandomState;
use bytes::Bytes;
use crossbeam::queue::ArrayQueue;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::{executor, heap};
use nacre_shards::key::Core;
use nacre_shards::naming::cores::SharedCoreSet;
use nacre_shards::naming::view::SharedList;
use nacre_transport::grpc::gzip::{Deflated, Encoder};
use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Mutex, OnceLock, Weak};

const SWEEP_INTERVAL_MS: u64 = 1_000;

/// The address and length of a buffer. They are unique while a [`GzipBody`] keeps it alive.
type BufferKey = (usize, usize);

#[derive(Debug, Default)]
pub(super) struct GzipBody {
    /// Empty for the list of a view, which is built just to be compressed.
    plain: Bytes,
    deflated: OnceLock<Option<Deflated>>,
    /// The cores to wake when `deflated` is set.
    waiting: SharedCoreSet,
}

impl GzipBody {
    pub fn is_pending(&self) -> bool {
        self.deflated.get().is_none()
    }

    /// `None` while the body is pending, or if it is incompressible.
    pub fn deflated(&self) -> Option<&Deflated> {
        self.deflated.get()?.as_ref()
    }

    /// Has `core` woken if the body is still pending after this call.
    fn wake_when_done(&self, core: Core) {
        if self.is_pending() {
            self.waiting.insert(core);
            // Pairs with the fence in `NodeCompression::compress`.
            fence(Ordering::SeqCst);
        }
    }

    fn plain_len(&self, list: Option<&SharedList>) -> usize {
        list.map_or(self.plain.len(), SharedList::json_len)
    }
}

/// What the compressors of all cores share.
#[derive(Debug)]
pub struct NodeCompression {
    /// The bodies in the caches of all cores.
    index: Mutex<HashMap<BufferKey, Weak<GzipBody>, RandomState>>,
    encoders: ArrayQueue<Encoder>,
    core_wakers: Box<[OnceLock<Arc<CoreWaker>>]>,
    /// The cores for which a body has become ready since their last turn.
    notified: SharedCoreSet,
}

impl NodeCompression {
    pub fn new(cores: u16) -> Self {
        Self {
            index: Mutex::default(),
            encoders: ArrayQueue::new(GZIP_ENCODERS_MAX),
            core_wakers: (0..cores).map(|_| OnceLock::new()).collect(),
            notified: SharedCoreSet::default(),
        }
    }

    /// Compresses a body for the core `origin`, which is awake, or is woken by the end of its job.
    fn compress(&self, origin: Core, body: &GzipBody, list: Option<&SharedList>) {
        let plain = list.map_or_else(|| body.plain.clone(), SharedList::json_once);
        let mut encoder = self.encoders.pop().unwrap_or_default();
        body.deflated.get_or_init(|| Deflated::new(&plain, &mut encoder));
        self.encoders.force_push(encoder);

        // Either a core sees the result, or this thread sees that it waits.
        fence(Ordering::SeqCst);
        for (waker, core) in self.core_wakers.iter().zip((0..).map(Core)) {
            if let Some(waker) = waker.get().filter(|_| body.waiting.contains(core)) {
                self.notified.insert(core);
                if core != origin {
                    waker.wake_if_asleep();
                }
            }
        }
    }

    /// Returns the body, and whether it is new. While another core holds the lock, it always is.
    fn get_or_insert(&self, key: BufferKey, plain: &Bytes) -> (Arc<GzipBody>, bool) {
        let body = Arc::new(GzipBody { plain: plain.clone(), ..GzipBody::default() });
        let Ok(mut bodies) = self.index.try_lock() else { return (body, true) };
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
    core: Core,
    node: Arc<NodeCompression>,
    /// The bytes that wait for this core's gzip thread.
    queued_bytes: Rc<Cell<usize>>,
    metrics: CoreMetricsHandle,
}

impl Compressor {
    pub fn new(
        core: Core,
        node: Arc<NodeCompression>,
        core_waker: Arc<CoreWaker>,
        metrics: CoreMetricsHandle,
    ) -> Self {
        node.core_wakers[usize::from(core.0)].get_or_init(|| core_waker);
        Self {
            cache: HashMap::default(),
            order: VecDeque::new(),
            cached_bytes: 0,
            last_list: None,
            turn_bytes: 0,
            now_ms: 0,
            next_sweep_ms: 0,
            core,
            node,
            queued_bytes: Rc::default(),
            metrics,
        }
    }

    /// Returns the compressed form of a shared buffer, or `None` if the node is too busy. If it is
    /// pending, [`Self::has_finished_jobs`] becomes true once it no longer is.
    pub fn get(&mut self, plain: &Bytes) -> Option<Arc<GzipBody>> {
        let key = (plain.as_ptr().addr(), plain.len());
        if let Some(cached) = self.cache.get_mut(&key) {
            cached.used_ms = self.now_ms;
            return Some(Arc::clone(&cached.body));
        }

        if !self.has_capacity(plain.len()) {
            return None;
        }

        let (body, is_new) = self.node.get_or_insert(key, plain);
        self.compress_or_queue(&body, is_new, None);
        self.insert(key, Arc::clone(&body));
        Some(body)
    }

    /// Like [`Self::get`], for the list of a view.
    pub fn get_list(&mut self, list: &SharedList) -> Option<Arc<GzipBody>> {
        if let Some(body) = list.compressed::<GzipBody>() {
            body.wake_when_done(self.core);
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
        let has_capacity = has_memory && self.queued_bytes.get() < GZIP_QUEUE_BYTES_MAX;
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
            self.node.compress(self.core, body, list);
        } else if is_new {
            self.start_job(Arc::clone(body), list.cloned());
        }
        body.wake_when_done(self.core);
    }

    fn start_job(&self, body: Arc<GzipBody>, list: Option<SharedList>) {
        let core = self.core;
        let node = Arc::clone(&self.node);
        let queued_bytes = Rc::clone(&self.queued_bytes);
        let bytes = body.plain_len(list.as_ref());
        let reservation = heap::reserve(bytes);
        queued_bytes.update(|queued| queued + bytes);

        let job = async move {
            executor::run_compression(move || node.compress(core, &body, list.as_ref())).await;
            drop(reservation);
            queued_bytes.update(|queued| queued - bytes);
        };
        executor::spawn(job).detach();
    }

    /// Caches a body, even if it alone exceeds the limit.
    fn insert(&mut self, key: BufferKey, body: Arc<GzipBody>) {
        let share = heap::limit() / GZIP_CACHE_MEMORY_DIVISOR / self.node.core_wakers.len() as u64;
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
        self.node.notified.contains(self.core)
    }

    /// Starts an event-loop iteration. Returns and resets [`Self::has_finished_jobs`].
    pub fn begin_turn(&mut self, now_ms: u64) -> bool {
        self.turn_bytes = 0;
        self.now_ms = now_ms;
        if now_ms >= self.next_sweep_ms {
            self.next_sweep_ms = now_ms + SWEEP_INTERVAL_MS;
            self.sweep();
        }

        let has_finished = self.has_finished_jobs() && self.node.notified.remove(self.core);
        if has_finished {
            // Makes the bodies of all notifications up to this removal visible.
            fence(Ordering::SeqCst);
        }
        has_finished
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
