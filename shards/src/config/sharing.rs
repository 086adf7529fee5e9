//! Services and configs that are shared between namespaces (`docs/sharing.md`).
//!
//! Only [`RuleSet::sources`] and [`dubbo`] decide what is visible in another namespace. Shared data
//! is never stored under the linked name, so the stored state has only each namespace's own data.
//! Client reads go through `Tables::resolve` and `ServiceTable::find_with_sources`.

pub mod coverage;
pub mod dubbo;
pub mod pattern;
pub mod record;
pub mod rules;
pub mod sites;

use crate::key::ServiceKey;
use crate::naming::fuzzy::MatchableName;
use crate::naming::linked::{Fallback, LinkedSource, SourceSelection};
use crate::naming::sources::{SourceCopies, SourceCopy};
use arc_swap::{ArcSwap, Guard};
use coverage::OriginExport;
use record::{Kind, Mode};
use rules::RuleSet;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The sharing rules (from the Raft core) and copies of exported services (from their owner cores).
#[derive(Debug, Clone, Default)]
pub struct Sharing {
    pub rules: Arc<RuleSet>,
    pub copies: SourceCopies,
    /// The mirrors of which this node has a complete copy, with their origins' exports if known.
    loaded_mirrors: Arc<BTreeMap<String, Option<Vec<OriginExport>>>>,
    /// The mirrors for which this node found no usable saved copy.
    unsaved_mirrors: Arc<BTreeSet<String>>,
    /// Derived from the fields above, so that queries need only test this flag.
    pub(crate) has_unloaded_mirror: bool,
}

pub(crate) fn service_key([namespace, group, name]: [&str; 3]) -> ServiceKey {
    ServiceKey::from_valid(namespace, group, name)
}

impl Sharing {
    /// Whether a service that this node's copy of the mirror lacks does not exist.
    pub fn is_mirror_loaded(&self, namespace: &str) -> bool {
        self.loaded_mirrors.contains_key(namespace)
    }

    /// Whether the namespace is a mirror of which this node has no complete copy.
    pub fn is_unloaded_mirror(&self, namespace: &str) -> bool {
        self.rules.mirror(namespace).is_some() && !self.is_mirror_loaded(namespace)
    }

    /// The unloaded mirrors that lists of service names wait for. Those without a saved copy are
    /// omitted, because their origin's outage would otherwise block the lists of local services.
    pub fn loading_mirrors(&self) -> impl Iterator<Item = &str> {
        let mirrors = self.rules.sites.mirrors.keys().map(String::as_str);
        mirrors.filter(|it| !self.is_mirror_loaded(it) && !self.unsaved_mirrors.contains(*it))
    }

    /// Creates the state that selects which source serves a linked service. `None` without sources.
    pub fn new_source_selection(&self, key: &ServiceKey) -> Option<SourceSelection> {
        let link = self.rules.find_link(Kind::Service, key.parts())?;
        let keys = self.rules.sources(Kind::Service, key.parts()).map(service_key);
        let sources: Vec<_> =
            keys.map(|key| LinkedSource::new(self.copies.get(&key).cloned(), key)).collect();
        let fallback = (link.mode == Mode::Fallback).then(|| Fallback {
            min_available: link.min_available as usize,
            stable_ms: u64::from(link.stable_seconds) * 1_000,
        });
        (!sources.is_empty()).then(|| SourceSelection::new(sources, fallback))
    }

    /// Among the sources of a linked service that have instances, returns the highest-priority one.
    pub fn active_source(&self, key: &ServiceKey) -> Option<ServiceKey> {
        let mut sources = self.rules.sources(Kind::Service, key.parts()).map(service_key);
        sources.find(|source| self.copies.get(source).is_some())
    }

    /// Lists the linked services of `namespace` whose source has instances and passes `selects`.
    pub fn linked_services(
        &self,
        namespace: &str,
        selects: &dyn Fn(&str) -> bool,
    ) -> BTreeSet<ServiceKey> {
        let namespaces = self.rules.source_namespaces(Kind::Service, namespace);
        let sources =
            namespaces.into_iter().flat_map(|source| self.copies.keys_in_namespace(source));
        sources
            .filter(|source| selects(source.service()))
            .flat_map(|source| self.rules.dependents_in(Kind::Service, source.parts(), namespace))
            .map(service_key)
            .collect()
    }
}

#[derive(Default)]
pub struct SharingTable {
    version: AtomicU64,
    current: ArcSwap<Sharing>,
    observer: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl fmt::Debug for SharingTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharingTable").field("current", &self.current).finish_non_exhaustive()
    }
}

impl SharingTable {
    /// Creates an empty table. `controlled` lists the namespaces that need external authorization.
    pub(crate) fn new(controlled: &[String]) -> Self {
        let mut rules = RuleSet::default();
        rules.controlled = controlled.into();
        let sharing = Sharing { rules: rules.into(), ..Sharing::default() };
        Self { current: ArcSwap::from_pointee(sharing), ..Self::default() }
    }

    /// The current epoch of the sharing rules, against which new requests are authorized.
    pub(crate) fn epoch(&self) -> u32 {
        if self.version() == 0 { 0 } else { self.load().rules.epoch() as u32 }
    }

    pub(crate) fn needs_reauthorization(&self, namespace: &str, epoch: u32) -> bool {
        self.version() > 0 && self.load().rules.needs_reauthorization(namespace, epoch.into())
    }

    /// A counter that increases with each update of this table; 0 if nothing was ever shared.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Returns the current state. Drop the guard within the same event-loop iteration.
    pub fn load(&self) -> Guard<Arc<Sharing>> {
        self.current.load()
    }

    pub fn load_full(&self) -> Arc<Sharing> {
        self.current.load_full()
    }

    pub fn rules(&self) -> Arc<RuleSet> {
        self.load().rules.clone()
    }

    /// Sets the function that is called after each update, on the updating thread. It must not
    /// block. Only the first call has an effect.
    pub fn set_observer(&self, observer: impl Fn() + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    /// Replaces or removes copies of services. Each core applies them when it next runs, so the
    /// caller wakes the cores.
    pub fn set_copies(&self, copies: &[(ServiceKey, Option<Arc<SourceCopy>>)]) {
        self.update(|sharing| {
            copies.iter().for_each(|(key, copy)| sharing.copies.set(key, copy.clone()));
        });
    }

    /// Records that a mirror's copies are complete. `exports` is `None` unless they came from its
    /// origin.
    pub fn set_mirror_loaded(&self, namespace: &str, exports: Option<&[OriginExport]>) {
        if self.load().loaded_mirrors.get(namespace).map(Option::as_deref) != Some(exports) {
            self.update(|sharing| {
                let all = Arc::make_mut(&mut sharing.loaded_mirrors);
                all.insert(namespace.to_owned(), exports.map(<[_]>::to_vec));
            });
        }
    }

    /// Records that a mirror can only be loaded from its origin or a peer.
    pub fn set_mirror_unsaved(&self, namespace: &str) {
        self.update(|sharing| {
            Arc::make_mut(&mut sharing.unsaved_mirrors).insert(namespace.to_owned());
        });
    }

    pub fn set_mirror_unloaded(&self, namespace: &str) {
        self.update(|sharing| {
            Arc::make_mut(&mut sharing.loaded_mirrors).remove(namespace);
            Arc::make_mut(&mut sharing.unsaved_mirrors).remove(namespace);
        });
    }

    /// Applies `change` and swaps in the result. Retries if another core has written concurrently.
    pub(crate) fn update(&self, change: impl Fn(&mut Sharing)) {
        self.current.rcu(|current| {
            let mut next = Sharing::clone(current);
            change(&mut next);
            next.has_unloaded_mirror =
                next.rules.sites.mirrors.keys().any(|it| !next.is_mirror_loaded(it));
            next
        });
        self.version.fetch_add(1, Ordering::Release);
        self.observer.get().inspect(|observer| observer());
    }
}
