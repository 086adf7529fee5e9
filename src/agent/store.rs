//! The last received state of each watched config and service.

use nacre_proto::typed::naming;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::sync::watch;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub group: String,
    pub name: String,
}

impl Key {
    /// Whether this service key is the wildcard for all services of its group.
    pub fn is_group_wildcard(&self) -> bool {
        self.name == "*"
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@@{}", self.group, self.name)
    }
}

#[derive(PartialEq, Serialize, Deserialize)]
pub struct Config {
    pub content: String,
    pub r#type: String,
    pub md5: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Instance {
    /// The service name. Set only when all instances of a group are listed, sorted by this field.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub service: String,
    pub ip: String,
    pub port: u16,
    pub cluster: String,
    pub weight: f64,
    pub healthy: bool,
    pub persistent: bool,
    pub metadata: BTreeMap<String, String>,
}

pub fn enabled_instances(received: Vec<naming::Instance>) -> Vec<Instance> {
    let convert = |it: naming::Instance| {
        Some(Instance {
            service: String::new(),
            port: it.port.try_into().ok().filter(|_| it.enabled != Some(false))?,
            ip: it.ip,
            cluster: it.cluster,
            weight: it.weight.filter(|weight| weight.is_finite()).unwrap_or(1.0),
            healthy: it.healthy.unwrap_or(true),
            persistent: it.persistent,
            metadata: it.metadata,
        })
    };
    let mut instances: Vec<_> = received.into_iter().filter_map(convert).collect();
    instances.sort_by(|a, b| {
        let order = (&a.ip, a.port, &a.cluster, &a.metadata);
        order.cmp(&(&b.ip, b.port, &b.cluster, &b.metadata)).then(a.weight.total_cmp(&b.weight))
    });
    instances
}

/// The instances that may get traffic, one per address. Omits malformed `HOST:PORT` pairs.
pub fn routable_instances(instances: &[Instance]) -> Vec<&Instance> {
    let is_host = |byte: u8| byte.is_ascii_alphanumeric() || b".:-_%".contains(&byte);
    let is_valid = |it: &&Instance| it.port > 0 && !it.ip.is_empty() && it.ip.bytes().all(is_host);
    let mut routable: Vec<_> =
        instances.iter().filter(is_valid).filter(|it| it.healthy && it.weight > 0.0).collect();
    routable.dedup_by(|a, b| (&a.ip, a.port, &a.service) == (&b.ip, b.port, &b.service));
    routable
}

/// The origin of a value, ordered from least to most reliable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Cache,
    /// From a server that cannot confirm that its data is current.
    Unconfirmed,
    Confirmed,
}

pub struct SourcedValue<T> {
    pub value: Rc<T>,
    pub source: Origin,
}

/// The value of one watch: `None` until a server or the cache provides it. Failures never reset it.
pub type Slot<T> = watch::Sender<Option<SourcedValue<T>>>;

pub fn slot_value<T>(slot: &Slot<T>) -> Option<Rc<T>> {
    slot.borrow().as_ref().map(|entry| entry.value.clone())
}

pub fn value_source<T>(slot: &Slot<T>) -> Option<Origin> {
    slot.borrow().as_ref().map(|entry| entry.source)
}

#[derive(Clone, Default)]
pub struct WatchedValues {
    pub configs: BTreeMap<Key, Rc<Option<Config>>>,
    pub services: BTreeMap<Key, Rc<Vec<Instance>>>,
}

pub struct WatchStore {
    /// The watched configs. The value is `None` if the config does not exist.
    pub configs: BTreeMap<Key, Slot<Option<Config>>>,
    pub services: BTreeMap<Key, Slot<Vec<Instance>>>,
    /// The last configs and services from which a valid file or environment was rendered.
    pub accepted: RefCell<WatchedValues>,
    /// Signals a change of any slot, or of the accepted values.
    pub changes: watch::Sender<()>,
    /// The number of watches, including those for the services of a group.
    pub watches: Cell<usize>,
    /// Number of watches that have received the current state on a stream that is still open.
    pub live_watches: Cell<usize>,
    /// The last time at which all watches were live. Used only to report the data's age.
    current_at_unix_ms: Cell<Option<u64>>,
}

impl WatchStore {
    pub fn new<'a>(
        configs: impl IntoIterator<Item = &'a Key>,
        services: impl IntoIterator<Item = &'a Key>,
    ) -> Self {
        Self {
            configs: configs.into_iter().map(|key| (key.clone(), Slot::new(None))).collect(),
            services: services.into_iter().map(|key| (key.clone(), Slot::new(None))).collect(),
            accepted: RefCell::default(),
            changes: watch::Sender::new(()),
            watches: Cell::new(0),
            live_watches: Cell::new(0),
            current_at_unix_ms: Cell::new(None),
        }
    }

    pub fn update<T: PartialEq>(&self, slot: &Slot<T>, value: T, from: Origin) {
        if value_source(slot) != Some(from) || slot_value(slot).as_deref() != Some(&value) {
            slot.send_replace(Some(SourcedValue { value: Rc::new(value), source: from }));
            self.changes.send_replace(());
        }
    }

    pub fn snapshot<'a>(
        &self,
        configs: impl IntoIterator<Item = &'a Key>,
        services: impl IntoIterator<Item = &'a Key>,
    ) -> WatchedValues {
        let config = |key: &Key| Some((key.clone(), slot_value(&self.configs[key])?));
        let service = |key: &Key| Some((key.clone(), slot_value(&self.services[key])?));
        WatchedValues {
            configs: configs.into_iter().filter_map(config).collect(),
            services: services.into_iter().filter_map(service).collect(),
        }
    }

    /// Whether `current` is no older than `base`: each value is server-confirmed or equal in both.
    pub fn supersedes(&self, current: &WatchedValues, base: &WatchedValues) -> bool {
        let confirmed = Some(Origin::Confirmed);
        current.configs.iter().all(|(key, value)| {
            value_source(&self.configs[key]) == confirmed || base.configs.get(key) == Some(value)
        }) && current.services.iter().all(|(key, value)| {
            value_source(&self.services[key]) == confirmed || base.services.get(key) == Some(value)
        })
    }

    pub fn accept_values(&self, values: WatchedValues) {
        let mut accepted = self.accepted.borrow_mut();
        accepted.configs.extend(values.configs);
        accepted.services.extend(values.services);
        self.changes.send_replace(());
    }

    pub fn are_all_watches_live(&self) -> bool {
        self.live_watches.get() == self.watches.get()
    }

    pub fn last_known_current_unix_ms(&self) -> Option<u64> {
        if self.are_all_watches_live() {
            self.current_at_unix_ms.set(Some(unix_ms()));
        }
        self.current_at_unix_ms.get()
    }

    pub fn set_last_known_current(&self, time: Option<u64>) {
        self.current_at_unix_ms.set(time);
    }

    /// Seconds since the data was last known to be current; 0 if it is current now.
    pub fn age_seconds(&self) -> Option<u64> {
        self.last_known_current_unix_ms().map(|time| unix_ms().saturating_sub(time) / 1_000)
    }
}

#[allow(clippy::disallowed_methods)]
fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}
