//! The names of all services, for wildcard subscriptions. They are rescanned on change as long as
//! such a subscription exists.

use super::limits::{AGAIN, CHANGES_KEPT, LOOK_SHARE};
use super::list_changes::ListChanges;
use super::names::Names;
use super::service_entry;
use super::signal::Signal;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::{Task, now, sleep, spawn};
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{Inspection, InspectionReply, Wanted};
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::{Rc, Weak};

/// One core's cache of the service names.
pub struct Directory {
    shard_client: ShardClient,
    cores: u16,
    list: RefCell<List>,
    streams: RefCell<Vec<Weak<Signal>>>,
    /// The scan task.
    task: RefCell<Option<Task<()>>>,
}

/// The names, and their latest changes.
#[derive(Debug, Default)]
pub struct List {
    /// False until the first scan has completed.
    pub is_known: bool,
    pub names: BTreeSet<ServiceKey>,
    /// Each with `true` if the service was added, `false` if it was removed.
    changes: VecDeque<(ServiceKey, bool)>,
    /// Number of the latest change.
    latest: u64,
    /// See [`service_entry::displaced`]. Computed on demand; the earlier result is for the log.
    displaced: OnceCell<BTreeSet<ServiceKey>>,
    displaced_before: BTreeSet<ServiceKey>,
}

impl List {
    /// Number of the latest change, for [`ServiceList::since`].
    pub fn latest(&self) -> u64 {
        self.latest
    }

    /// The changes after number `seen`. `None` if they are no longer retained: read all names
    /// instead.
    pub fn since(&self, seen: u64) -> Option<impl Iterator<Item = &(ServiceKey, bool)>> {
        let missed = usize::try_from(self.latest - seen).unwrap_or(usize::MAX);
        let skip = self.changes.len().checked_sub(missed)?;
        Some(self.changes.iter().skip(skip))
    }

    /// Whether another service holds this service's host name in Istio.
    pub fn is_displaced(&self, names: &Names, key: &ServiceKey) -> bool {
        let find = || {
            let displaced = service_entry::displaced(names, &self.names);
            for key in displaced.difference(&self.displaced_before) {
                let host = service_entry::host(&names.host(key)).unwrap_or_default();
                let host = service_entry::unique_host(&host, key);
                tracing::warn!(target: "nacre::xds::service_names", service = key.text(), %host, "ServiceEntry host collision; adding a hash to the host");
            }
            displaced
        };
        self.displaced.get_or_init(find).contains(key)
    }

    /// Replaces the names with the result of a scan. Returns whether anything changed.
    fn take(&mut self, found: BTreeSet<ServiceKey>) -> bool {
        let come = found.difference(&self.names).map(|key| (key.clone(), true));
        let gone = self.names.difference(&found).map(|key| (key.clone(), false));
        let changes: Vec<_> = come.chain(gone).collect();
        let is_new = !changes.is_empty() || !self.is_known;
        if is_new && let Some(displaced) = self.displaced.take() {
            self.displaced_before = displaced;
        }
        self.latest += changes.len() as u64;
        self.changes.extend(changes);
        let over = self.changes.len().saturating_sub(CHANGES_KEPT);
        self.changes.drain(..over);
        (self.names, self.is_known) = (found, true);
        is_new
    }
}

impl Directory {
    pub fn new(shard_client: ShardClient, cores: u16) -> Rc<Self> {
        let (list, streams, task) = Default::default();
        Rc::new(Self { shard_client, cores, list, streams, task })
    }

    /// Notifies a stream of changes until its signal is dropped.
    pub fn follow(self: &Rc<Self>, signal: &Rc<Signal>) {
        self.streams.borrow_mut().push(Rc::downgrade(signal));
        let mut task = self.task.borrow_mut();
        if task.as_ref().is_none_or(Task::is_finished) {
            *task = Some(spawn(look_again(Rc::downgrade(self))));
        }
    }

    pub fn list(&self) -> std::cell::Ref<'_, List> {
        self.list.borrow()
    }

    /// Collects the names from all cores. `None` if a core was overloaded.
    async fn look(&self) -> Option<BTreeSet<ServiceKey>> {
        let mut found = BTreeSet::new();
        for core in (0..self.cores).map(Core) {
            let mut next = Some(0);
            while let Some(from) = next {
                let wanted = Wanted { rows: INSPECTION_ROWS_MAX, ..Wanted::default() };
                let look = Box::new(Inspection::Services { from, wanted });
                let answer = self.shard_client.ask(Call::Inspection { core, look }).await;
                let Answer::InspectionReply(reply) = answer else { return None };
                let InspectionReply::Services { rows, next: then } = *reply else { return None };
                let listed = rows.into_iter().filter(|row| row.listed);
                found.extend(listed.map(|row| row.service));
                next = then;
            }
        }
        Some(found)
    }

    /// Notifies the streams if `is_new`. Returns whether any stream is left.
    fn tell(&self, is_new: bool) -> bool {
        let mut streams = self.streams.borrow_mut();
        streams.retain(|signal| {
            let signal = signal.upgrade();
            if let Some(signal) = signal.as_ref().filter(|_| is_new) {
                signal.names_changed();
            }
            signal.is_some()
        });
        !streams.is_empty()
    }
}

async fn look_again(directory: Weak<Directory>) {
    let mut changes = match directory.upgrade() {
        Some(of) => ListChanges::new(of.shard_client.clone(), of.cores),
        None => return,
    };
    changes.begin().await;
    loop {
        let Some(of) = directory.upgrade() else { return };
        let began = now();
        let found = of.look().await;
        let is_known = found.is_some();
        let is_new = found.is_some_and(|found| of.list.borrow_mut().take(found));
        if !of.tell(is_new) {
            // The next stream must not see a stale list.
            *of.list.borrow_mut() = List::default();
            return;
        }
        drop(of);
        sleep(began.elapsed() * LOOK_SHARE).await;
        if is_known {
            changes.next().await;
        } else {
            sleep(AGAIN).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: std::ops::Range<usize>) -> BTreeSet<ServiceKey> {
        numbers.map(|number| ServiceKey::new("public", "g", &number.to_string()).unwrap()).collect()
    }

    #[test]
    fn a_stream_gets_the_changes_it_has_not_seen() {
        let mut list = List::default();
        assert!(list.take(BTreeSet::new()), "that there are none is news at first");
        assert!(!list.take(BTreeSet::new()));
        let seen = list.latest();
        assert!(list.take(names(0..2)) && list.take(names(1..2)));
        let changes = |seen| list.since(seen).map(|all| all.map(|of| of.1).collect::<Vec<_>>());
        assert_eq!(changes(seen), Some(vec![true, true, false]));
        assert_eq!(changes(list.latest()), Some(vec![]));
        assert!(list.take(names(0..2 * CHANGES_KEPT)));
        assert!(list.since(seen).is_none(), "too many: all names are read");
        assert!(list.changes.len() <= CHANGES_KEPT);
    }
}
