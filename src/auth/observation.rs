//! What clients access in the observe mode. All cores share one [`Observations`] table.
//!
//! Each connection, stream or request has a session that holds the entries of its accesses. An
//! entry therefore counts as current for as long as its client is connected, however silent that
//! is. Permissions are evaluated when the table is read, so a grant shows immediately.

// Unlike a client problem, an access must not be skipped. Only the observe mode takes these locks.
#![allow(clippy::disallowed_types)]

use ahash::RandomState;
use nacre_runtime::clock::Epoch;
use nacre_shards::auth::enforcement::AccessLog;
use nacre_shards::auth::{Action, Denial, Resource, Subject};
use nacre_shards::problems::{Client, Target};
use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const PARTITIONS: usize = 32;

/// 65,536 entries in all, of about 400 bytes each.
const PARTITION_ENTRIES_MAX: usize = 2_048;

const SESSION_ENTRIES_MAX: usize = 10_000;

/// The shortest time between two searches for evictable entries in a full partition.
const EVICTION_INTERVAL_MS: u64 = 1_000;

/// A client, with the result of its authentication.
#[derive(Debug)]
pub struct ObservedClient {
    pub client: Client,
    /// Has no observer, so it gets the decisions of an enforced namespace.
    pub user: Subject,
    /// Why the authentication has failed, and the name of that cause in reports.
    pub failure: Option<(Denial, &'static str)>,
}

/// One client's use of a resource.
#[derive(Debug)]
pub struct Access {
    pub by: Arc<ObservedClient>,
    pub action: Action,
    /// For an unauthenticated client, only its first read of this namespace and kind. A target
    /// without a kind stands for the requests that need only a login.
    pub target: Target,
    /// If true, the entry stands for all addresses of its application and user.
    pub was_permitted: bool,
    usage: Usage,
}

impl Access {
    pub fn resource(&self) -> Resource<'_> {
        let Target { kind, namespace, group, name } = &self.target;
        kind.map_or(Resource::Named(name), |kind| Resource::Item { namespace, group, kind, name })
    }

    /// When its last session ended, by [`Epoch::elapsed_ms`]; `None` while one is open.
    pub fn ended_ms(&self) -> Option<u64> {
        self.usage.ended_ms()
    }
}

/// The number of open sessions that hold something, and when one last ended.
#[derive(Debug, Default)]
struct Usage {
    sessions: AtomicU64,
    ended_ms: AtomicU64,
}

impl Usage {
    fn acquire(&self) {
        self.sessions.fetch_add(1, SeqCst);
    }

    fn release(&self, now_ms: u64) {
        self.ended_ms.fetch_max(now_ms, SeqCst);
        self.sessions.fetch_sub(1, SeqCst);
    }

    fn ended_ms(&self) -> Option<u64> {
        (self.sessions.load(SeqCst) == 0).then(|| self.ended_ms.load(SeqCst))
    }
}

/// Entries by a keyed hash of what distinguishes them.
type Entries = HashMap<u64, Arc<Access>, RandomState>;

#[derive(Default)]
struct Partition {
    entries: Entries,
    next_eviction_ms: u64,
}

#[derive(Default)]
pub struct Observations {
    partitions: [Mutex<Partition>; PARTITIONS],
    hasher: RandomState,
    /// Stands for all accesses that were evicted or did not fit.
    lost: Usage,
    lost_count: AtomicU64,
}

impl fmt::Debug for Observations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observations")
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Observations {
    pub fn accesses(&self) -> Vec<Arc<Access>> {
        let mut all = Vec::new();
        for partition in &self.partitions {
            all.extend(lock(partition).entries.values().cloned());
        }
        all
    }

    /// The time since which no access is missing, by [`Epoch::elapsed_ms`]. `None` while one of a
    /// connected client is.
    pub fn complete_since_ms(&self) -> Option<u64> {
        self.lost.ended_ms()
    }

    /// The number of accesses that were evicted or did not fit.
    pub fn lost_count(&self) -> u64 {
        self.lost_count.load(SeqCst)
    }

    fn acquire(
        &self,
        key: u64,
        epoch: Epoch,
        create: impl FnOnce() -> Access,
    ) -> Option<Arc<Access>> {
        let mut partition = lock(&self.partitions[key as usize % PARTITIONS]);
        if partition.entries.len() >= PARTITION_ENTRIES_MAX && !partition.entries.contains_key(&key)
        {
            self.evict(&mut partition, epoch.elapsed_ms())?;
        }

        let entry = partition.entries.entry(key).or_insert_with(|| Arc::new(create()));
        entry.usage.acquire();
        Some(entry.clone())
    }

    /// Evicts the oldest quarter of the entries without a session. `None` if it evicts nothing.
    fn evict(&self, partition: &mut Partition, now_ms: u64) -> Option<()> {
        if now_ms < partition.next_eviction_ms {
            return None;
        }
        partition.next_eviction_ms = now_ms + EVICTION_INTERVAL_MS;

        let mut times: Vec<_> = partition.entries.values().filter_map(|it| it.ended_ms()).collect();
        times.sort_unstable();
        let cutoff_ms = *times.get(times.len() / 4)?;

        self.lost.ended_ms.fetch_max(cutoff_ms, SeqCst);
        partition.entries.retain(|_, entry| entry.ended_ms().is_none_or(|ms| ms > cutoff_ms));
        self.lost_count.fetch_add((PARTITION_ENTRIES_MAX - partition.entries.len()) as u64, SeqCst);
        Some(())
    }
}

#[derive(Debug)]
pub(crate) struct Session {
    pub by: Arc<ObservedClient>,
    table: Arc<Observations>,
    epoch: Epoch,
    held: Mutex<Entries>,
    has_lost_access: AtomicBool,
}

impl Session {
    pub fn new(by: ObservedClient, table: Arc<Observations>, epoch: Epoch) -> Self {
        let session = Self {
            by: Arc::new(by),
            table,
            epoch,
            held: Mutex::default(),
            has_lost_access: false.into(),
        };
        if session.by.failure.is_some() {
            session.record(Action::Read, &Resource::Named(""), false);
        }
        session
    }

    pub fn accesses(&self) -> Vec<Arc<Access>> {
        lock(&self.held).values().cloned().collect()
    }

    /// Omits what a report does not need, so that the table fits a large fleet.
    fn key(&self, action: Action, resource: &Resource<'_>, is_permitted: bool) -> u64 {
        let ObservedClient { client, user, failure } = &*self.by;
        let address = (!is_permitted).then_some((client.address, &client.reported_address));
        // What a client registers tells apart the unnamed applications of one host.
        let is_exact = failure.is_none() || action == Action::Write;
        let resource = match *resource {
            Resource::Item { namespace, group, kind, name } => {
                Some((namespace, kind, is_exact.then_some((group, name))))
            }
            Resource::Named(_) => None,
        };
        let cause = failure.map(|(_, cause)| cause);
        self.table.hasher.hash_one((address, &client.app, user, cause, action, resource))
    }
}

impl AccessLog for Session {
    fn record(&self, action: Action, resource: &Resource<'_>, is_permitted: bool) {
        let key = self.key(action, resource, is_permitted);
        let mut held = lock(&self.held);
        if held.contains_key(&key) {
            return;
        }

        let create = || Access {
            by: self.by.clone(),
            action,
            target: Target::from(*resource),
            was_permitted: is_permitted,
            usage: Usage::default(),
        };
        if held.len() < SESSION_ENTRIES_MAX
            && let Some(entry) = self.table.acquire(key, self.epoch, create)
        {
            held.insert(key, entry);
            return;
        }

        self.table.lost_count.fetch_add(1, SeqCst);
        if !self.has_lost_access.swap(true, SeqCst) {
            self.table.lost.acquire();
        }
    }

    fn authentication_error(&self) -> Option<Denial> {
        self.by.failure.map(|(denial, _)| denial)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let now_ms = self.epoch.elapsed_ms();
        for entry in lock(&self.held).values() {
            entry.usage.release(now_ms);
        }
        if self.has_lost_access.load(SeqCst) {
            self.table.lost.release(now_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::auth::resource::for_lock;

    fn open_session(table: &Arc<Observations>, epoch: Epoch, host: u8, names: usize) -> Session {
        let client = Client::at([192, 0, 2, host].into()).into_owned();
        let by = ObservedClient { client, user: "ann".into(), failure: None };
        let session = Session::new(by, table.clone(), epoch);
        for name in 0..names {
            session.record(Action::Read, &for_lock(&name.to_string()), false);
        }
        session
    }

    #[test]
    fn access_is_current_until_its_last_session_ends() {
        let (table, epoch) = (Arc::default(), Epoch::now());
        let [first, second] = [(); 2].map(|()| open_session(&table, epoch, 1, 1));
        let [access] = &table.accesses()[..] else { panic!("equal accesses share an entry") };

        drop(first);
        assert_eq!(access.ended_ms(), None);
        drop(second);
        assert!(access.ended_ms().is_some());
    }

    #[test]
    fn table_is_incomplete_while_a_session_over_its_limit_is_open() {
        let table = Arc::default();
        let session = open_session(&table, Epoch::now(), 1, SESSION_ENTRIES_MAX + 1);
        assert_eq!((table.complete_since_ms(), table.lost_count()), (None, 1));

        drop(session);
        assert!(table.complete_since_ms() > Some(0));
    }

    #[test]
    fn full_table_keeps_connected_clients_and_reports_the_loss() {
        let (table, epoch) = (Arc::default(), Epoch::now());
        let _connected = open_session(&table, epoch, 0, 100);
        for host in 1..=7 {
            open_session(&table, epoch, host, SESSION_ENTRIES_MAX);
        }

        let accesses = table.accesses();
        assert!(accesses.len() <= PARTITIONS * PARTITION_ENTRIES_MAX);
        assert_eq!(accesses.iter().filter(|it| it.ended_ms().is_none()).count(), 100);
        assert!(table.lost_count() > 0 && table.complete_since_ms() > Some(0));
    }
}
