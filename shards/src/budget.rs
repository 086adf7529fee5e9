//! The memory budget and the namespace quotas, which decide whether state may grow.
//!
//! Requests are checked before they change anything. Committed commands and the publications of
//! other nodes are never checked, or the members would diverge.
//!
//! The thresholds are shares of the capacity, so that a tenant that exhausts one leaves room for
//! the others, for request buffers, and for replaying the log after a restart.

pub mod list_cache;
pub mod quota;
pub mod usage;

use list_cache::ListCache;
use quota::Quotas;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use usage::{Amount, Usage};

/// Below this percentage of the memory capacity, state may grow without restriction.
const STATE_PERCENT: u64 = 50;

/// Up to this percentage of capacity, small namespaces may grow, and users and namespaces be added.
const RESERVE_PERCENT: u64 = 60;

/// Below this percentage of capacity, clients with few subscriptions and listeners may add more.
const WATCH_PERCENT: u64 = 70;

/// Below this percentage of capacity, connections are accepted and large messages are buffered.
const BUFFER_PERCENT: u64 = 75;

/// Maximum percentage of the capacity for a small namespace's stored data, and for its instances.
const SMALL_NAMESPACE_PERCENT: u64 = 3;

/// Connections with fewer watches than this may add more until memory use reaches `WATCH_PERCENT`.
const LIGHT_CLIENT_WATCHES_MAX: usize = 1_000;

/// Above `STATE_PERCENT` memory use, one namespace's watches may use this percentage of capacity.
const NAMESPACE_WATCH_PERCENT: u64 = 5;

/// Estimated memory of one subscription or listener, with its topic record and a typical name.
const WATCH_BYTES: u64 = 256;

/// Maximum size of the config history index, as a percentage of the memory limit. The capacity is
/// not used as the base, because it varies with load and exceeding this size deletes history.
const HISTORY_PERCENT: u64 = 15;

const UNCHECKED_BUFFER_BYTES: usize = 64 << 10;

/// The percentage of a smaller peer's memory limit assumed usable, as its overhead is unknown.
const PEER_PERCENT: u64 = 85;

/// Kernel memory of an idle TCP socket.
const SOCKET_BYTES: u64 = 4_608;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BudgetRejection {
    Memory,
    InstanceQuota,
    StorageQuota,
}

impl BudgetRejection {
    pub const fn message(self) -> &'static str {
        match self {
            Self::Memory => {
                "The server's memory budget is exhausted: delete configs or instances, or raise \
                 nacre.memory.limit."
            }
            Self::InstanceQuota => {
                "The namespace has reached its instance quota (nacre.quota.instances)."
            }
            Self::StorageQuota => {
                "The namespace has reached its storage quota (nacre.quota.stored-bytes)."
            }
        }
    }
}

/// The memory budget shared by all cores of a node. The default has no limit and no quotas.
#[derive(Debug)]
pub struct Budget {
    limit: u64,
    /// The lowest memory limit among the members of the cluster, including this node.
    cluster_limit: AtomicU64,
    /// Returns the bytes of all live allocations.
    heap_bytes: fn() -> u64,
    /// Heap size before any state was loaded.
    baseline: u64,
    /// Memory outside the heap: sockets, stacks and fragmentation.
    overhead: AtomicU64,
    quotas: Quotas,
    usage: Arc<Usage>,
    list_cache: Arc<ListCache>,
    rejections: [AtomicU64; 3],
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(u64::MAX, || 0, Quotas::default())
    }
}

impl Budget {
    /// Creates a memory budget. Call this before loading state, because the current heap size is
    /// treated as fixed overhead that state cannot use.
    pub fn new(limit: u64, heap: fn() -> u64, quotas: Quotas) -> Self {
        Self {
            limit,
            cluster_limit: AtomicU64::new(limit),
            heap_bytes: heap,
            baseline: heap(),
            overhead: AtomicU64::new(0),
            quotas,
            usage: Arc::default(),
            list_cache: Arc::new(ListCache::new(limit)),
            rejections: Default::default(),
        }
    }

    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// The memory limit reported to other members, which apply it to replicated state. It is below
    /// the real limit if this node has more overhead than they assume, as with many shards.
    pub fn advertised_limit(&self) -> u64 {
        (self.capacity() / PEER_PERCENT).saturating_mul(100).clamp(1, self.limit.max(1))
    }

    pub fn usage(&self) -> &Arc<Usage> {
        &self.usage
    }

    pub fn list_cache(&self) -> &Arc<ListCache> {
        &self.list_cache
    }

    pub fn storage_quota(&self, namespace: &str) -> Option<u64> {
        self.quotas.stored_bytes.limit(namespace)
    }

    /// Sets the lowest memory limit among the other members, which must all hold replicated state.
    pub fn set_peer_limit(&self, limit: Option<u64>) {
        let smaller = limit.filter(|peer| *peer < self.limit);
        self.cluster_limit
            .store(smaller.map_or(self.limit, |it| percent_of(it, PEER_PERCENT)), Relaxed);
    }

    /// Sets the process's memory overhead: the `bytes` outside the live heap, such as stacks and
    /// fragmentation, and the kernel memory of `sockets` sockets. Both reduce the capacity.
    pub fn set_overhead(&self, bytes: u64, sockets: u64) {
        self.overhead.store(bytes + sockets * SOCKET_BYTES, Relaxed);
    }

    /// Bytes in use: the heap, or the state's estimated size if higher.
    pub fn used(&self) -> u64 {
        self.heap_used().max(self.usage.total_bytes())
    }

    /// The threshold for [`Budget::used`] above which only small namespaces may grow.
    pub fn state_limit(&self) -> u64 {
        percent_of(self.cluster_capacity(), STATE_PERCENT)
    }

    /// Large buffers are rejected if they would grow the heap beyond this size.
    pub fn heap_limit(&self) -> u64 {
        self.baseline + percent_of(self.capacity(), BUFFER_PERCENT)
    }

    pub fn can_buffer(&self, bytes: u64) -> bool {
        (self.heap_bytes)() + bytes <= self.heap_limit()
    }

    /// Checks that a response buffer of this size fits in memory; if not, counts a rejection.
    pub fn admit_buffer(&self, bytes: usize) -> Result<(), BudgetRejection> {
        let fits = bytes <= UNCHECKED_BUFFER_BYTES || self.can_buffer(bytes as u64);
        if fits { Ok(()) } else { Err(self.count_rejection(BudgetRejection::Memory)) }
    }

    /// Whether the member with the least memory can allocate `bytes` to apply a command.
    pub fn can_apply_command(&self, bytes: u64) -> bool {
        self.heap_used() + bytes <= percent_of(self.cluster_capacity(), BUFFER_PERCENT)
    }

    /// Checks that a namespace may grow by `growth`. `pending` is the namespace's admitted growth
    /// that is not accounted for yet; `pending_bytes` is the same sum for all namespaces. Fails
    /// with the limit that would be exceeded, which the caller [counts](Budget::count_rejection).
    pub fn check_growth(
        &self,
        namespace: &str,
        growth: Amount,
        (pending, pending_bytes): (Amount, u64),
    ) -> Result<(), BudgetRejection> {
        let after = || self.usage.get(namespace) + pending + growth;
        let exceeds = |quota: Option<u64>, field: fn(Amount) -> i64| {
            field(growth) > 0 && quota.is_some_and(|quota| clamp_to_u64(field(after())) > quota)
        };
        if exceeds(self.quotas.instances.limit(namespace), |amount| amount.instances) {
            return Err(BudgetRejection::InstanceQuota);
        }
        if exceeds(self.quotas.stored_bytes.limit(namespace), |amount| amount.stored_bytes) {
            return Err(BudgetRejection::StorageQuota);
        }
        if growth.total_bytes() <= 0 {
            return Ok(());
        }
        let capacity = self.cluster_capacity();
        let used = self.used() + pending_bytes + clamp_to_u64(growth.total_bytes());
        let is_small = || {
            let small = Some(percent_of(capacity, SMALL_NAMESPACE_PERCENT));
            let stored: fn(Amount) -> i64 = |amount| amount.stored_bytes + amount.history_bytes;
            !exceeds(small, stored) && !exceeds(small, |amount| amount.instance_bytes)
        };
        let fits = used <= percent_of(capacity, STATE_PERCENT)
            || used <= percent_of(capacity, RESERVE_PERCENT) && is_small();
        if fits { Ok(()) } else { Err(BudgetRejection::Memory) }
    }

    /// Checks that state outside any namespace, such as users, may grow by `bytes`.
    pub fn check_global_growth(&self, bytes: u64) -> Result<(), BudgetRejection> {
        let fits = self.used() + bytes <= percent_of(self.cluster_capacity(), RESERVE_PERCENT);
        if fits { Ok(()) } else { Err(BudgetRejection::Memory) }
    }

    /// Whether a client with `current` subscriptions, listeners or long polls may add `more`.
    pub fn can_add_watches(&self, current: usize, more: usize) -> bool {
        let percent =
            if current < LIGHT_CLIENT_WATCHES_MAX { WATCH_PERCENT } else { STATE_PERCENT };
        self.heap_used() + more as u64 * WATCH_BYTES <= percent_of(self.capacity(), percent)
    }

    /// Counts and returns a rejection unless [`Budget::can_add_watches`] allows `more` watches.
    pub fn admit_watches(&self, current: usize, more: usize) -> Result<(), BudgetRejection> {
        if self.can_add_watches(current, more) {
            Ok(())
        } else {
            Err(self.count_rejection(BudgetRejection::Memory))
        }
    }

    /// Checks that watches may be added in `namespaces`. If memory is low and one of them has used
    /// up its share, counts and returns a rejection. `namespaces` is read only when memory is low.
    pub fn admit_namespace_watches<'a>(
        &self,
        namespaces: impl IntoIterator<Item = &'a str>,
    ) -> Result<(), BudgetRejection> {
        let (capacity, mut previous) = (self.capacity(), None);
        let is_large = |namespace| {
            previous.replace(namespace) != Some(namespace)
                && clamp_to_u64(self.usage.get(namespace).watches) * WATCH_BYTES
                    > percent_of(capacity, NAMESPACE_WATCH_PERCENT)
        };
        let is_low = self.heap_used() > percent_of(capacity, STATE_PERCENT);
        if is_low && namespaces.into_iter().any(is_large) {
            return Err(self.count_rejection(BudgetRejection::Memory));
        }
        Ok(())
    }

    pub fn count_rejection(&self, rejection: BudgetRejection) -> BudgetRejection {
        self.rejections[rejection as usize].fetch_add(1, Relaxed);
        rejection
    }

    pub fn rejection_count(&self, rejection: BudgetRejection) -> u64 {
        self.rejections[rejection as usize].load(Relaxed)
    }

    fn heap_used(&self) -> u64 {
        (self.heap_bytes)().saturating_sub(self.baseline)
    }

    fn capacity(&self) -> u64 {
        self.limit.saturating_sub(self.baseline + self.overhead.load(Relaxed))
    }

    /// The memory capacity of the smallest member. This node's overhead is not applied to peers.
    fn cluster_capacity(&self) -> u64 {
        self.capacity().min(self.cluster_limit.load(Relaxed).saturating_sub(self.baseline))
    }
}

/// The maximum size in bytes of the config history's index, under the memory limit `limit`.
pub const fn history_limit(limit: u64) -> u64 {
    percent_of(limit, HISTORY_PERCENT)
}

const fn percent_of(bytes: u64, percent: u64) -> u64 {
    bytes / 100 * percent
}

fn clamp_to_u64(number: i64) -> u64 {
    number.try_into().unwrap_or(0)
}

#[cfg(test)]
mod tests;
