//! Route rules from configs, by service. Configs are scanned while any client subscribes to routes.
//!
//! Rules apply only to services in their config's namespace: write access to the configs of one
//! namespace must not allow redirecting another's traffic.

use super::limits::RULES_SCAN_INTERVAL;
use super::names::ResourceNames;
use super::rules::{self, RouteRules};
use super::signal::ChangeSignal;
use arc_swap::ArcSwap;
use nacre_runtime::executor::{Task, spawn, tick};
use nacre_shards::config::md5::Md5;
use nacre_shards::config::table::{Slot, Tables};
use nacre_shards::key::{ConfigKey, PUBLIC, SLOTS, ServiceKey};
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::{Rc, Weak};
use std::sync::{Arc, LazyLock};

/// The tag of configs with route rules; case and hyphens are ignored.
const TAG: &str = "virtualservice";

/// The last valid rules of each config. All cores share them: a core reads configs only while it
/// serves routes, so it may first see a config when it is already invalid.
static LAST_VALID: LazyLock<ArcSwap<HashMap<ConfigKey, Arc<RouteRules>>>> =
    LazyLock::new(ArcSwap::default);

pub struct RuleCache {
    tables: Arc<Tables>,
    names: ResourceNames,
    inner: RefCell<RuleIndex>,
    streams: RefCell<Vec<Weak<ChangeSignal>>>,
    task: RefCell<Option<Task<()>>>,
}

#[derive(Default)]
struct RuleIndex {
    /// The config table slots at the last scan. Only replaced slots are read again.
    seen: Vec<Arc<Slot>>,
    configs: CachedConfigs,
    by_service: HashMap<ServiceKey, Arc<RouteRules>, ahash::RandomState>,
}

type CachedConfigs = HashMap<ConfigKey, CachedConfig, ahash::RandomState>;

struct CachedConfig {
    slot: u32,
    md5: Md5,
    /// The most recent valid rules; an invalid edit does not replace them.
    rules: Option<Arc<RouteRules>>,
}

impl RuleCache {
    pub fn new(tables: Arc<Tables>, names: ResourceNames) -> Rc<Self> {
        let (inner, streams, task) = Default::default();
        Rc::new(Self { tables, names, inner, streams, task })
    }

    /// Subscribes an xDS stream to rule changes, until its `signal` is dropped.
    pub fn subscribe(self: &Rc<Self>, signal: &Rc<ChangeSignal>) {
        self.streams.borrow_mut().push(Rc::downgrade(signal));
        let mut task = self.task.borrow_mut();
        if task.as_ref().is_none_or(Task::is_finished) {
            self.rescan_configs();
            *task = Some(spawn(scan_loop(Rc::downgrade(self))));
        }
    }

    pub fn rules_for_service(&self, key: &ServiceKey) -> Option<Arc<RouteRules>> {
        self.inner.borrow().by_service.get(key).cloned()
    }

    /// Resolves a service name used in a rule. A name without dots is looked up in `namespace`.
    pub fn resolve(&self, name: &str, namespace: &str) -> Option<ServiceKey> {
        let key = self.names.parse_key(name)?;
        if name.contains('.') {
            return Some(key);
        }
        ServiceKey::new(namespace, key.group(), key.service()).ok()
    }

    /// Rescans the config tables and returns whether any route rules changed.
    fn rescan_configs(&self) -> bool {
        let inner = &mut *self.inner.borrow_mut();
        let mut has_changed = false;
        for number in 0..SLOTS {
            let slot = Arc::clone(&self.tables.slot(number));
            match inner.seen.get_mut(number as usize) {
                Some(seen) if Arc::ptr_eq(seen, &slot) => continue,
                Some(seen) => *seen = Arc::clone(&slot),
                None => inner.seen.push(Arc::clone(&slot)),
            }
            has_changed |= refresh_from_slot(&mut inner.configs, number, &slot);
        }
        if has_changed {
            inner.by_service.clear();
            let mut all: Vec<_> = inner.configs.iter().collect();
            all.sort_by(|left, right| left.0.name().cmp(&right.0.name()));
            for (key, cached) in all {
                let namespace = namespace_or_public(key);
                for host in cached.rules.iter().flat_map(|rules| rules.hosts()) {
                    let service = self.resolve(host, namespace);
                    let service = service.filter(|service| service.namespace() == namespace);
                    if let (Some(service), Some(rules)) = (service, &cached.rules) {
                        // If several configs route one service, the first by name wins.
                        inner.by_service.entry(service).or_insert_with(|| Arc::clone(rules));
                    }
                }
            }
        }
        has_changed
    }
}

fn namespace_or_public(key: &ConfigKey) -> &str {
    match key.name().namespace {
        "" => PUBLIC,
        namespace => namespace,
    }
}

/// Updates the cache from one slot of the config table. Returns whether any route rules changed.
fn refresh_from_slot(configs: &mut CachedConfigs, number: u32, slot: &Slot) -> bool {
    let is_tag = |tag: &str| tag.replace('-', "").eq_ignore_ascii_case(TAG);
    let tagged = slot.entries().iter().filter_map(|entry| {
        let variant = entry.formal.as_ref()?;
        let has_tag = nacre_proto::list::entries(variant.details().tags).any(is_tag);
        has_tag.then_some((&entry.key, variant))
    });
    let tagged: Vec<_> = tagged.collect();
    let is_removed = |key: &ConfigKey, cached: &mut CachedConfig| {
        cached.slot == number && tagged.iter().all(|(it, _)| *it != key)
    };
    let mut has_changed = false;
    for (key, _) in configs.extract_if(is_removed) {
        store_last_valid(&key, None);
        has_changed = true;
    }
    for (key, variant) in tagged {
        let cached = configs.get(key);
        if cached.is_some_and(|cached| cached.md5 == variant.md5) {
            continue;
        }
        let rules = match rules::parse(&variant.content()).map(Arc::new) {
            Ok(rules) => {
                store_last_valid(key, Some(&rules));
                Some(rules)
            }
            Err(error) => {
                let last_valid = LAST_VALID.load().get(key).cloned();
                let keeps_last_valid = last_valid.is_some();
                tracing::warn!(target: "nacre::xds::rule_book", config = ?key, %error, keeps_last_valid, "ignoring invalid route rules");
                last_valid
            }
        };
        configs.insert(key.clone(), CachedConfig { slot: number, md5: variant.md5, rules });
        has_changed = true;
    }
    has_changed
}

fn store_last_valid(key: &ConfigKey, rules: Option<&Arc<RouteRules>>) {
    if LAST_VALID.load().get(key) == rules {
        return;
    }
    LAST_VALID.rcu(|all| {
        let mut all = HashMap::clone(all);
        match rules {
            Some(rules) => all.insert(key.clone(), Arc::clone(rules)),
            None => all.remove(key),
        };
        all
    });
}

async fn scan_loop(weak: Weak<RuleCache>) {
    loop {
        tick(RULES_SCAN_INTERVAL).await;
        let Some(cache) = weak.upgrade() else { return };
        let has_changed = cache.rescan_configs();
        let mut streams = cache.streams.borrow_mut();
        streams.retain(|signal| {
            let signal = signal.upgrade();
            if let Some(signal) = signal.as_ref().filter(|_| has_changed) {
                signal.notify_rules_changed();
            }
            signal.is_some()
        });
        if streams.is_empty() {
            // Drop the slot references, so that they do not keep replaced slots alive.
            cache.inner.borrow_mut().seen.clear();
            return;
        }
    }
}
