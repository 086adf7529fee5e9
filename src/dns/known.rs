//! One core's cache of recently queried services.
//!
//! Each name has a task that looks up its service and then watches it, so that a response needs no
//! shard call and is never stale. A name without a service is cached for a second.

use super::Settings;
use super::limits::{
    ABSENT_MS, FAILED_MS, LOG_EVERY_MS, LOOK_AGAIN, NAMES_MAX, PATIENCE, PLACES_TRIED_MAX,
    QUIET_TIMES_MAX, READ_HERE_BYTES_MAX,
};
use super::records::Records;
use super::zone::Label;
use ahash::RandomState;
use futures_lite::future;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::{Counter, Gauge};
use nacre_node::telemetry::metrics::Core as Metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{Task, run_blocking, sleep, spawn, within};
use nacre_shards::containers::slab::Slab;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::{Call, Name};
use nacre_shards::naming::view::{Filter, View};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

/// The cached result for a name.
#[derive(Debug)]
pub enum State {
    /// The lookup is in progress.
    Asked,
    Service(Records),
    /// No service; `has_children` if there are names below it.
    Absent {
        is_above: bool,
    },
    /// Several services map to this name.
    Several,
    /// The shard rejected the lookup: the node has just started, or is too busy.
    Failed,
}

struct Entry {
    label: Label,
    state: State,
    /// When a result that is not watched expires, in monotonic ms.
    until_ms: u64,
    /// Number of refreshes since the name was last queried.
    quiet: u8,
    waiting: Vec<Waker>,
    /// Cancelled on drop.
    _task: Task<()>,
}

#[derive(Default)]
struct Names {
    entries: Slab<Entry>,
    by_key: HashMap<Box<[u8]>, u32, RandomState>,
    /// The clock hand: where the search for an entry to evict continues.
    hand: u32,
}

/// One core's cache of names.
pub struct Known {
    names: RefCell<Names>,
    settings: Arc<Settings>,
    shard_client: ShardClient,
    epoch: Epoch,
    metrics: Metrics,
    logged_ms: Cell<u64>,
}

impl Known {
    pub fn new(
        settings: Arc<Settings>,
        shard_client: ShardClient,
        epoch: Epoch,
        metrics: Metrics,
    ) -> Self {
        let (names, logged_ms) = (RefCell::default(), Cell::new(0));
        Self { names, settings, shard_client, epoch, metrics, logged_ms }
    }

    /// Number of names.
    #[cfg(test)]
    pub fn len(&self) -> usize {
        self.names.borrow().entries.len()
    }

    fn now_ms(&self) -> u64 {
        self.epoch.elapsed_us() / 1_000
    }

    /// Calls `read` with the state of a name. An uncached name starts a lookup and is
    /// [`NameState::Pending`], or [`NameState::Failed`] if the cache is full.
    pub fn look<T>(self: &Rc<Self>, label: &Label, answer: impl FnOnce(&State) -> T) -> T {
        let mut names = self.names.borrow_mut();
        if let Some(at) = names.by_key.get(label.key()).copied() {
            let entry = &mut names.entries[at];
            entry.quiet = 0;
            if entry.until_ms > self.now_ms() {
                return answer(&entry.state);
            }
            names.remove(at);
        }
        if names.entries.len() >= NAMES_MAX && !names.give_up_one() {
            self.metrics.inc(Counter::LimitDnsNames);
            return answer(&State::Failed);
        }
        let (known, label) = (Rc::clone(self), *label);
        let place = Rc::new(Cell::new(0));
        let own = Rc::clone(&place);
        let task = spawn(async move { known.keep(own.get(), label).await });
        let (state, until_ms, waiting) = (State::Asked, u64::MAX, Vec::new());
        let at =
            names.entries.insert(Entry { label, state, until_ms, quiet: 0, waiting, _task: task });
        place.set(at);
        names.by_key.insert(label.key().into(), at);
        self.metrics.gauge(Gauge::DnsNames, names.entries.len() as u64);
        answer(&State::Asked)
    }

    /// Waits until the lookup of a name completes, at most [`LOOKUP_TIMEOUT`].
    pub async fn found_out(&self, label: &Label) {
        let is_known = poll_fn(|cx| {
            let mut names = self.names.borrow_mut();
            let at = names.by_key.get(label.key()).copied();
            let entry = at.map(|at| &mut names.entries[at]);
            match entry.filter(|entry| matches!(entry.state, State::Asked)) {
                Some(entry) => {
                    entry.waiting.push(cx.waker().clone());
                    Poll::Pending
                }
                None => Poll::Ready(()),
            }
        });
        within(PATIENCE, is_known).await;
    }

    /// The task of a name: looks it up, watches its service, and refreshes it until it is idle.
    async fn keep(&self, at: u32, label: Label) {
        // The last watched service, and its revision.
        let mut last: Option<(ServiceKey, u64)> = None;
        loop {
            let state = match self.find(&label).await {
                Ok(Found::One(key)) => {
                    let known = last.as_ref().filter(|(known, _)| *known == key);
                    let after = known.map_or(0, |(_, revision)| *revision);
                    match self.follow(at, &key, after).await {
                        Some(revision) => {
                            last = Some((key, revision));
                            if self.is_quiet(at) {
                                return self.forget(at);
                            }
                            continue;
                        }
                        None => State::Failed,
                    }
                }
                Ok(Found::None { is_above }) => State::Absent { is_above },
                Ok(Found::Several(keys)) => {
                    self.log_several(&keys);
                    State::Several
                }
                Err(()) => State::Failed,
            };
            let is_failed = matches!(state, State::Failed);
            if is_failed && last.is_some() {
                // Keeps serving the last known records.
                sleep(Duration::from_millis(ABSENT_MS)).await;
                continue;
            }
            let ms = if is_failed { FAILED_MS } else { ABSENT_MS };
            return self.set(at, state, self.now_ms() + ms);
        }
    }

    /// The services that a name maps to.
    async fn find(&self, label: &Label) -> Result<Found, ()> {
        let Some([service, group, namespace]) = label.parts() else {
            return Ok(Found::None { is_above: false });
        };
        let mut found = self.alike([namespace, group, service]).await?;
        match found.len() {
            0 => {}
            1 => return Ok(Found::One(found.remove(0))),
            _ => return Ok(Found::Several(found)),
        }
        // In a short name, the last label may be the group or the namespace of other names.
        let above = match label.given {
            1 => [
                Some([namespace, service, ""]),
                self.settings.namespace(service).map(|it| [it, "", ""]),
            ],
            2 => [self.settings.namespace(group).map(|it| [it, service, ""]), None],
            _ => [None, None],
        };
        let mut is_above = false;
        for name in above.into_iter().flatten() {
            is_above = is_above || !self.alike(name).await?.is_empty();
        }
        Ok(Found::None { is_above })
    }

    async fn alike(&self, [namespace, group, service]: [&str; 3]) -> Result<Vec<ServiceKey>, ()> {
        let [namespace, group, service] = [namespace, group, service].map(str::to_owned);
        let name = Name { namespace, group, service };
        match self.shard_client.ask(Call::Alike { name }).await {
            Answer::Found { services, .. } => Ok(services),
            _ => Err(()),
        }
    }

    /// Watches a service for [`REFRESH_INTERVAL`]. Returns its last revision; `None` if the shard
    /// rejects the call.
    async fn follow(&self, at: u32, key: &ServiceKey, mut after: u64) -> Option<u64> {
        let mut over = std::pin::pin!(async {
            sleep(LOOK_AGAIN).await;
            None
        });
        loop {
            let [namespace, group, service] =
                [key.namespace(), key.group(), key.service()].map(str::to_owned);
            let call = Call::Follow { name: Name { namespace, group, service }, after };
            let next = self.shard_client.ask_held(call, Call::Unfollow);
            match future::or(async { Some(next.await) }, over.as_mut()).await {
                None => return Some(after),
                Some(Answer::View(view)) => {
                    after = view.revision;
                    let records = read(view).await?;
                    self.set(at, State::Service(records), u64::MAX);
                }
                Some(_) => return None,
            }
        }
    }

    fn set(&self, at: u32, state: State, until_ms: u64) {
        let mut names = self.names.borrow_mut();
        let Some(entry) = names.entries.get_mut(at) else { return };
        (entry.state, entry.until_ms) = (state, until_ms);
        let waiting = std::mem::take(&mut entry.waiting);
        drop(names);
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Whether a name has not been queried for a while. Called at each refresh.
    fn is_quiet(&self, at: u32) -> bool {
        let mut names = self.names.borrow_mut();
        let Some(entry) = names.entries.get_mut(at) else { return true };
        entry.quiet += 1;
        entry.quiet > QUIET_TIMES_MAX
    }

    fn forget(&self, at: u32) {
        let mut names = self.names.borrow_mut();
        names.remove(at);
        self.metrics.gauge(Gauge::DnsNames, names.entries.len() as u64);
    }

    fn log_several(&self, keys: &[ServiceKey]) {
        let (now_ms, last_ms) = (self.now_ms(), self.logged_ms.get());
        if last_ms > 0 && now_ms < last_ms + LOG_EVERY_MS {
            return;
        }
        self.logged_ms.set(now_ms.max(1));
        let keys: Vec<_> = keys.iter().map(ServiceKey::text).collect();
        tracing::warn!(target: "nacre::dns::known", services = ?keys, "DNS name collision; responding with SERVFAIL");
    }
}

enum Found {
    None { is_above: bool },
    One(ServiceKey),
    Several(Vec<ServiceKey>),
}

impl Names {
    fn remove(&mut self, at: u32) {
        if let Some(entry) = self.entries.remove(at) {
            self.by_key.remove(entry.label.key());
        }
    }

    /// Evicts a name that no query waits for, preferably one without a service or without recent
    /// queries.
    fn give_up_one(&mut self) -> bool {
        let (mut second, end) = (None, self.entries.end());
        for _ in 0..PLACES_TRIED_MAX {
            self.hand = (self.hand + 1) % end;
            let at = self.hand;
            match self.entries.get(at) {
                None | Some(Entry { state: State::Asked, .. }) => {}
                Some(Entry { state: State::Service(_), quiet: 0, .. }) => {
                    _ = second.get_or_insert(at)
                }
                Some(_) => {
                    self.remove(at);
                    return true;
                }
            }
        }
        if let Some(at) = second {
            self.remove(at);
        }
        second.is_some()
    }
}

/// `None` if the list cannot be parsed, which should never happen.
async fn read(view: Arc<View>) -> Option<Records> {
    let (list, revision) = (view.body(&Filter::all()), view.revision);
    let read = match list.len() <= READ_HERE_BYTES_MAX {
        true => Records::read(&list, revision),
        false => run_blocking(move || Records::read(&list, revision)).await,
    };
    read.inspect_err(|error| tracing::error!(target: "nacre::dns::known", %error, "failed to parse an instance list")).ok()
}
