//! Computes the next calls that make a nacre service match Kubernetes, from its current state. They
//! are recomputed after each step, so no state is kept in between, and any node can continue.
//!
//! The instances are persistent, so they survive a restart, a leader change and an API server
//! outage.

use super::publication::{DISCOVERY_MARK, DesiredService, ImportMarker, Instance, SETTINGS_MARK};
use nacre_proto::naming::Instance as Described;
use nacre_proto::text::Pairs;
use nacre_shards::key::{NameError, ServiceKey};
use nacre_shards::message::call::{Call, RawAddress, RawName, RawSettings};
use nacre_shards::naming::host::Host;
use nacre_shards::naming::replicated::Entry;
use std::collections::BTreeMap;

#[derive(Debug, PartialEq)]
pub enum Step {
    Done,
    Calls(Vec<Call>),
    Rejected(&'static str),
}

/// The error for a service whose instances are registered by clients. Nacos does not mix ephemeral
/// and persistent instances.
pub const EPHEMERAL_CONFLICT: &str = "clients register instances of this service themselves; change its \
                              name or group, or exclude it with nacos.io/service-sync";

/// The metadata key that marks instances registered by `nacos-controller`.
const CONTROLLER_MARK: &str = "synced_by_nacos_controller";
const CONTROLLER_WEIGHT: f64 = 100.0;

/// The error for instances left by `nacos-controller`. They are not removed, because a controller
/// in another Kubernetes cluster may still maintain them.
const CONTROLLER_CONFLICT: &str = "nacos-controller has registered instances that are not endpoints of \
                             this Service; if their pods are gone, deregister the instances with \
                             the metadata synced_by_nacos_controller";

pub fn service_key(publication: &DesiredService) -> Option<ServiceKey> {
    ServiceKey::new(&publication.namespace, &publication.group, &publication.service).ok()
}

fn has_import_marker(host: &Host, mark: ImportMarker<'_>) -> bool {
    host.metadata_pairs().get(mark.key) == Some(mark.source)
}

/// Returns true if `nacos-controller` registered the instance and `mark` belongs to the
/// `ServiceDiscovery` import, which replaces that controller.
fn is_from_controller(host: &Host, mark: ImportMarker<'_>) -> bool {
    let pairs = host.metadata_pairs();
    mark.key == DISCOVERY_MARK
        && pairs.get(CONTROLLER_MARK) == Some("true")
        && [DISCOVERY_MARK, SETTINGS_MARK].into_iter().all(|key| pairs.get(key).is_none())
}

/// The next sync step for an imported service. `mark` identifies the imported instances.
pub fn next_import_step(
    desired: &DesiredService,
    mark: ImportMarker<'_>,
    entry: Option<&Entry>,
) -> Step {
    let Some(key) = service_key(desired) else { return Step::Rejected(NameError::MESSAGE) };
    if let Some(step) = prerequisite_step(&key, entry, desired.instances.is_empty()) {
        return step;
    }
    let existing = |ip: &str, port| entry.and_then(|entry| entry.instance(ip, port));
    let instances = &desired.instances;
    let has_leftovers = entry.into_iter().flat_map(|entry| &entry.instances).any(|stored| {
        let address = (stored.host.ip().to_owned(), stored.host.port());
        is_from_controller(&stored.host, mark) && !instances.contains_key(&address)
    });
    // Match `nacos-controller`'s weight, or its leftover instances would get nearly all requests.
    let weight = if has_leftovers { CONTROLLER_WEIGHT } else { 1.0 };
    let mut calls = Vec::new();
    // New instances are registered first, so that no list shrinks more than necessary.
    for ((ip, port), instance) in instances {
        let is_same = match existing(ip, *port) {
            // Adopt the controller's instance, because it is an endpoint of this Service.
            Some(stored) if is_from_controller(&stored.host, mark) => false,
            // Leave an instance unchanged if it was not imported from this source.
            Some(stored) => {
                !has_import_marker(&stored.host, mark)
                    || is_up_to_date(&stored.host, instance, weight)
            }
            None => false,
        };
        if !is_same {
            calls.push(register_call(&key, ip, *port, instance, weight));
        }
    }
    calls.extend(deregister_calls(&key, mark, entry, instances));
    match calls.is_empty() {
        true if has_leftovers => Step::Rejected(CONTROLLER_CONFLICT),
        true => Step::Done,
        false => Step::Calls(calls),
    }
}

pub fn removal_step(key: &ServiceKey, mark: ImportMarker<'_>, entry: Option<&Entry>) -> Step {
    let calls: Vec<_> = deregister_calls(key, mark, entry, &BTreeMap::new()).collect();
    if calls.is_empty() { Step::Done } else { Step::Calls(calls) }
}

/// The step needed before registering instances, if any. An existing service keeps its settings.
fn prerequisite_step(key: &ServiceKey, entry: Option<&Entry>, is_empty: bool) -> Option<Step> {
    let Some(entry) = entry else {
        let settings = RawSettings::default();
        let create = Call::Create { name: RawName::from_key(key), settings, ephemeral: false };
        return (!is_empty).then(|| Step::Calls(vec![create]));
    };
    let is_ephemeral = entry.explicit.as_ref().is_some_and(|explicit| explicit.ephemeral);
    (is_ephemeral && !is_empty && entry.instances.is_empty())
        .then_some(Step::Rejected(EPHEMERAL_CONFLICT))
}

fn is_up_to_date(host: &Host, instance: &Instance, weight: f64) -> bool {
    let pairs = host.metadata_pairs();
    let has_all = pairs
        .iter()
        .all(|(key, value)| instance.metadata.get(key).is_some_and(|expected| expected == value));
    (host.healthy(), host.enabled()) == (instance.is_ready, instance.is_ready)
        && pairs.iter().count() == instance.metadata.len()
        && has_all
        && host.weight().total_cmp(&weight).is_eq()
}

/// An endpoint that is not ready is also disabled, so that only operators see it, as in Kubernetes.
/// If it stayed enabled, clients would get all instances when none is healthy.
fn register_call(key: &ServiceKey, ip: &str, port: i32, instance: &Instance, weight: f64) -> Call {
    let metadata = instance.metadata.iter();
    let metadata = metadata.map(|(key, value)| (key.clone().into(), value.clone().into()));
    let described = Described {
        ip: Some(ip.to_owned().into()),
        port: i64::from(port),
        weight,
        healthy: instance.is_ready,
        enabled: instance.is_ready,
        ephemeral: false,
        metadata: Pairs(metadata.collect()),
        ..Described::default()
    };
    Call::Register { name: RawName::from_key(key), instance: described }
}

fn deregister_calls<'a>(
    key: &'a ServiceKey,
    mark: ImportMarker<'a>,
    entry: Option<&'a Entry>,
    desired: &'a BTreeMap<(String, i32), Instance>,
) -> impl Iterator<Item = Call> + 'a {
    let instances = entry.into_iter().flat_map(|entry| &entry.instances);
    let is_removed = move |host: &&Host| {
        has_import_marker(host, mark) && !desired.contains_key(&(host.ip().to_owned(), host.port()))
    };
    instances.map(|stored| &stored.host).filter(is_removed).map(move |host| {
        let (ip, port) = (host.ip().to_owned(), i64::from(host.port()));
        let address = RawAddress { ip, port, cluster: host.cluster().to_owned() };
        Call::Deregister { name: RawName::from_key(key), address, ephemeral: false }
    })
}
