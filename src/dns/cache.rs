//! One core's cache of recently queried services.
//!
//! Each name has a task that looks up its service and then watches it, so that a response needs no
//! shard call and is never stale. A name without a service is cached for a second.

use super::DnsSettings;
use super::limits::{
    ABSENT_CACHE_MS, CONSUMER_AFTER_MS, EVICTION_PROBES_MAX, FAILED_CACHE_MS, IDLE_REFRESHES_MAX,
    INLINE_PARSE_BYTES_MAX, LOG_INTERVAL_MS, LOOKUP_TIMEOUT, NAMES_MAX, REFRESH_INTERVAL,
};
use super::records::ServiceRecords;
use super::zone::ServiceLabels;
use ahash::RandomState;
use futures_lite::future;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::{Counter, Gauge};
use nacre_node::telemetry::metrics::CoreMetricsHandle as Metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{Task, run_blocking, sleep, spawn, with_timeout};
use nacre_shards::auth::resource::for_service;
use nacre_shards::config::table::Tables;
use nacre_shards::containers::slab::Slab;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::result::CallResult;
use nacre_shards::naming::view::{Filter, View};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

#[derive(Debug)]
pub enum LookupState {
    Pending,
    Service(ServiceRecords),
    /// No service has this name. `has_children` is set if it is the parent of other names.
    Absent {
        has_children: bool,
    },
    /// Several services map to this name.
    Ambiguous,
    /// The shard rejected the lookup, because the node has just started or is overloaded.
    Failed,
}

struct Entry {
    label: ServiceLabels,
    state: LookupState,
    /// When a result that is not watched expires, in monotonic ms.
    until_ms: u64,
    /// Number of refreshes since the name was last queried.
    idle_refreshes: u8,
    /// The monotonic times of the first and the latest query.
    queried_ms: Range<u64>,
    waiters: Vec<Waker>,
    /// The task that keeps this entry up to date. Cancelled on drop.
    _task: Task<()>,
}

#[derive(Default)]
struct NameTable {
    entries: Slab<Entry>,
    by_key: HashMap<Box<[u8]>, u32, RandomState>,
    /// The index at which the next eviction scan resumes (CLOCK algorithm).
    eviction_cursor: u32,
}

pub struct NameCache {
    names: RefCell<NameTable>,
    settings: Arc<DnsSettings>,
    shard_client: ShardClient,
    epoch: Epoch,
    metrics: Metrics,
    logged_ms: Cell<u64>,
    /// The tables that identify private MCP servers; set only if DNS must hide their services.
    tables: Option<Arc<Tables>>,
}

impl NameCache {
    pub fn new(
        settings: Arc<DnsSettings>,
        shard_client: ShardClient,
        epoch: Epoch,
        metrics: Metrics,
        tables: Option<Arc<Tables>>,
    ) -> Self {
        let (names, logged_ms) = (RefCell::default(), Cell::new(0));
        Self { names, settings, shard_client, epoch, metrics, logged_ms, tables }
    }

    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.names.borrow().entries.len()
    }

    fn now_ms(&self) -> u64 {
        self.epoch.elapsed_us() / 1_000
    }

    /// Calls `read` with the state of a name. An uncached name starts a lookup and is
    /// [`LookupState::Pending`], or [`LookupState::Failed`] if the cache is full.
    pub fn with_state<T>(
        self: &Rc<Self>,
        label: &ServiceLabels,
        read: impl FnOnce(&LookupState) -> T,
    ) -> T {
        let now_ms = self.now_ms();
        let mut names = self.names.borrow_mut();
        if let Some(at) = names.by_key.get(label.cache_key()).copied() {
            let entry = &mut names.entries[at];
            entry.idle_refreshes = 0;
            entry.queried_ms.end = now_ms;
            if entry.until_ms > now_ms {
                return read(&entry.state);
            }
            names.remove(at);
        }
        if names.entries.len() >= NAMES_MAX && !names.evict_one() {
            self.metrics.inc(Counter::LimitDnsNames);
            return read(&LookupState::Failed);
        }
        let (cache, label) = (Rc::clone(self), *label);
        let index = Rc::new(Cell::new(0));
        let task_index = Rc::clone(&index);
        let task = spawn(async move { cache.maintain_entry(task_index.get(), label).await });
        let (state, until_ms, waiters) = (LookupState::Pending, u64::MAX, Vec::new());
        let at = names.entries.insert(Entry {
            label,
            state,
            until_ms,
            idle_refreshes: 0,
            queried_ms: now_ms..now_ms,
            waiters,
            _task: task,
        });
        index.set(at);
        names.by_key.insert(label.cache_key().into(), at);
        self.metrics.set_gauge(Gauge::DnsNames, names.entries.len() as u64);
        read(&LookupState::Pending)
    }

    /// Waits until the lookup of a name completes, at most [`LOOKUP_TIMEOUT`].
    pub async fn wait_resolved(&self, label: &ServiceLabels) {
        let resolved = poll_fn(|cx| {
            let mut names = self.names.borrow_mut();
            let at = names.by_key.get(label.cache_key()).copied();
            let entry = at.map(|at| &mut names.entries[at]);
            match entry.filter(|entry| matches!(entry.state, LookupState::Pending)) {
                Some(entry) => {
                    entry.waiters.push(cx.waker().clone());
                    Poll::Pending
                }
                None => Poll::Ready(()),
            }
        });
        with_timeout(LOOKUP_TIMEOUT, resolved).await;
    }

    /// Resolves a cached name and watches its service, repeating until the name goes unqueried.
    async fn maintain_entry(&self, index: u32, label: ServiceLabels) {
        let mut last: Option<(ServiceKey, u64)> = None;
        loop {
            let state = match self.look_up_name(&label).await {
                Ok(ServiceLookup::One(key)) => {
                    let same = last.as_ref().filter(|(same, _)| *same == key);
                    let after = same.map_or(0, |(_, revision)| *revision);
                    match self.watch_service(index, &key, after).await {
                        Some(revision) => {
                            last = Some((key, revision));
                            if self.count_idle_refresh(index) {
                                return self.evict(index);
                            }
                            continue;
                        }
                        None => LookupState::Failed,
                    }
                }
                Ok(ServiceLookup::None { has_children }) => LookupState::Absent { has_children },
                Ok(ServiceLookup::Ambiguous(keys)) => {
                    self.log_name_collision(&keys);
                    LookupState::Ambiguous
                }
                Err(()) => LookupState::Failed,
            };
            let is_failed = matches!(state, LookupState::Failed);
            if is_failed && last.is_some() {
                // Keep serving the last known records until the next lookup.
                sleep(Duration::from_millis(ABSENT_CACHE_MS)).await;
                continue;
            }
            let ms = if is_failed { FAILED_CACHE_MS } else { ABSENT_CACHE_MS };
            return self.set_state(index, state, self.now_ms() + ms);
        }
    }

    async fn look_up_name(&self, label: &ServiceLabels) -> Result<ServiceLookup, ()> {
        let Some([service, group, namespace]) = label.parts() else {
            return Ok(ServiceLookup::None { has_children: false });
        };
        let mut found = self.matching_services([namespace, group, service]).await?;
        match found.len() {
            0 => {}
            1 => return Ok(ServiceLookup::One(found.remove(0))),
            _ => return Ok(ServiceLookup::Ambiguous(found)),
        }
        // A short DNS name may also be a parent: its last label may be a group or a namespace.
        let parents = match label.label_count {
            1 => [
                Some([namespace, service, ""]),
                self.settings.served_namespace(service).map(|it| [it, "", ""]),
            ],
            2 => [self.settings.served_namespace(group).map(|it| [it, service, ""]), None],
            _ => [None, None],
        };
        let mut has_children = false;
        for name in parents.into_iter().flatten() {
            has_children = has_children || !self.matching_services(name).await?.is_empty();
        }
        Ok(ServiceLookup::None { has_children })
    }

    async fn matching_services(
        &self,
        [namespace, group, service]: [&str; 3],
    ) -> Result<Vec<ServiceKey>, ()> {
        let [namespace, group, service] = [namespace, group, service].map(str::to_owned);
        let name = RawName { namespace, group, service };
        match self.shard_client.call(Call::FindByLabels { name }).await {
            CallResult::Services { mut services, .. } => {
                services.retain(|it| !self.is_private_service(it));
                Ok(services)
            }
            _ => Err(()),
        }
    }

    fn is_private_service(&self, key: &ServiceKey) -> bool {
        self.tables
            .as_ref()
            .is_some_and(|it| it.identities().load().is_private_ai_resource(&for_service(key)))
    }

    /// Watches a service for [`REFRESH_INTERVAL`], or until it becomes private. Returns its last
    /// revision, or `None` on error.
    async fn watch_service(&self, at: u32, key: &ServiceKey, mut after: u64) -> Option<u64> {
        let mut timeout = std::pin::pin!(async {
            sleep(REFRESH_INTERVAL).await;
            None
        });
        loop {
            let call = Call::Watch {
                name: RawName::from_key(key),
                after,
                merges: false,
                is_consumer: self.has_consumer(at),
            };
            let next = self.shard_client.call_cancellable(call, Call::CancelWatch);
            match future::or(async { Some(next.await) }, timeout.as_mut()).await {
                None => return Some(after),
                Some(_) if self.is_private_service(key) => return Some(after),
                Some(CallResult::View(view)) => {
                    after = view.revision;
                    let records = parse_records(view).await?;
                    self.set_state(at, LookupState::Service(records), u64::MAX);
                }
                Some(_) => return None,
            }
        }
    }

    /// An application repeats its query, unlike a person who looks up a name.
    fn has_consumer(&self, at: u32) -> bool {
        let names = self.names.borrow();
        let entry = names.entries.get(at);
        entry.is_some_and(|it| it.queried_ms.end >= it.queried_ms.start + CONSUMER_AFTER_MS)
    }

    fn set_state(&self, at: u32, state: LookupState, until_ms: u64) {
        let mut names = self.names.borrow_mut();
        let Some(entry) = names.entries.get_mut(at) else { return };
        (entry.state, entry.until_ms) = (state, until_ms);
        let waiters = std::mem::take(&mut entry.waiters);
        drop(names);
        waiters.into_iter().for_each(Waker::wake);
    }

    /// Counts one refresh of a cached name. Returns true if it has had too many without a query.
    fn count_idle_refresh(&self, at: u32) -> bool {
        let mut names = self.names.borrow_mut();
        let Some(entry) = names.entries.get_mut(at) else { return true };
        entry.idle_refreshes += 1;
        entry.idle_refreshes > IDLE_REFRESHES_MAX
    }

    fn evict(&self, at: u32) {
        let mut names = self.names.borrow_mut();
        names.remove(at);
        self.metrics.set_gauge(Gauge::DnsNames, names.entries.len() as u64);
    }

    fn log_name_collision(&self, keys: &[ServiceKey]) {
        let (now_ms, last_ms) = (self.now_ms(), self.logged_ms.get());
        if last_ms > 0 && now_ms < last_ms + LOG_INTERVAL_MS {
            return;
        }
        self.logged_ms.set(now_ms.max(1));
        let keys: Vec<_> = keys.iter().map(ServiceKey::text).collect();
        tracing::warn!(target: "nacre::dns::known", services = ?keys, "DNS name collision; responding with SERVFAIL");
    }
}

enum ServiceLookup {
    None { has_children: bool },
    One(ServiceKey),
    Ambiguous(Vec<ServiceKey>),
}

impl NameTable {
    fn remove(&mut self, at: u32) {
        if let Some(entry) = self.entries.remove(at) {
            self.by_key.remove(entry.label.cache_key());
        }
    }

    /// Evicts a name that no query waits for, preferably an absent or idle one.
    fn evict_one(&mut self) -> bool {
        let (mut fallback, end) = (None, self.entries.index_bound());
        for _ in 0..EVICTION_PROBES_MAX {
            self.eviction_cursor = (self.eviction_cursor + 1) % end;
            let at = self.eviction_cursor;
            match self.entries.get(at) {
                None | Some(Entry { state: LookupState::Pending, .. }) => {}
                Some(Entry { state: LookupState::Service(_), idle_refreshes: 0, .. }) => {
                    _ = fallback.get_or_insert(at)
                }
                Some(_) => {
                    self.remove(at);
                    return true;
                }
            }
        }
        if let Some(at) = fallback {
            self.remove(at);
        }
        fallback.is_some()
    }
}

/// Parses a service's instance list into DNS records. `None` if it is malformed, which is a bug.
async fn parse_records(view: Arc<View>) -> Option<ServiceRecords> {
    let (list, revision) = (view.body(&Filter::all()), view.revision);
    let read = match list.len() <= INLINE_PARSE_BYTES_MAX {
        true => ServiceRecords::parse(&list, revision),
        false => run_blocking(move || ServiceRecords::parse(&list, revision)).await,
    };
    read.inspect_err(|error| tracing::error!(target: "nacre::dns::known", %error, "failed to parse an instance list")).ok()
}
