//! Compares persistent instances and service settings, and copies those that are missing or differ.
//! Ephemeral instances are excluded: their clients or the bridge register them.

use super::copy_ai::AiResources;
use super::copy_configs::{ConflictPolicy, LISTED_MAX, log_previous};
use super::http::HttpError;
use super::index::DiffState;
use super::item::Item;
use super::parallel;
use super::services::{Cluster, Instance, Service, ServiceName};
use super::side::Server;
use super::state::StateDirectory;
use serde_json::json;
use std::collections::BTreeSet;

/// Number of services held in memory at a time.
const CHUNK_SERVICES: usize = 200;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceDiff {
    /// How many services with persistent instances or settings are equal, missing or differing.
    pub equal: u64,
    pub missing: u64,
    pub differing: u64,
    /// The number of persistent instances in the compared services.
    pub instances: u64,
    pub ephemeral: u64,
    /// The number of ephemeral instances that are offline or have a non-default weight.
    pub overridden: u64,
    /// The persistent instances of the source.
    pub items: Vec<Item>,
    /// The `items` that the target lacks.
    pub absent: Vec<Item>,
    /// The names of the first few services that differ.
    pub examples: Vec<String>,
}

impl ServiceDiff {
    pub fn merge(&mut self, other: ServiceDiff) {
        self.equal += other.equal;
        self.missing += other.missing;
        self.differing += other.differing;
        self.instances += other.instances;
        self.ephemeral += other.ephemeral;
        self.overridden += other.overridden;
        self.items.extend(other.items);
        self.absent.extend(other.absent);
        self.examples.extend(other.examples);
        self.examples.truncate(LISTED_MAX);
    }

    fn add_service(&mut self, service: &Service, existing: Option<&Service>) {
        let item = |instance: &Instance| Item::Instance(service.name.clone(), instance.key());
        self.items.extend(persistent(service).map(item));
        let is_absent =
            |it: &&Instance| existing.and_then(|existing| find_instance(it, existing)).is_none();
        self.absent.extend(persistent(service).filter(is_absent).map(item));
        let overridden =
            service.instances.iter().filter(|it| it.ephemeral && it.may_be_overridden());
        self.overridden += overridden.count() as u64;
        let persistent_count = persistent(service).count() as u64;
        self.ephemeral += service.instances.len() as u64 - persistent_count;
        if !has_persistent_state(service) {
            return;
        }
        self.instances += persistent_count;
        match compare_service(service, existing) {
            DiffState::Equal => self.equal += 1,
            DiffState::Missing => self.missing += 1,
            DiffState::Differs => {
                self.differing += 1;
                if self.examples.len() < LISTED_MAX {
                    self.examples.push(format!("service {}", service.name));
                }
            }
        }
    }
}

fn persistent(service: &Service) -> impl Iterator<Item = &Instance> {
    service.instances.iter().filter(|instance| !instance.ephemeral)
}

fn has_persistent_state(service: &Service) -> bool {
    service.has_settings() || persistent(service).next().is_some()
}

fn has_same_settings(service: &Service, existing: &Service) -> bool {
    service.has_same_settings(existing)
        && service.clusters.iter().all(|cluster| *cluster == existing.cluster(&cluster.name))
}

fn has_equal_instance(instance: &Instance, existing: &Service) -> bool {
    find_instance(instance, existing).is_some_and(|other| other.has_same_values(instance))
}

fn find_instance<'a>(instance: &Instance, existing: &'a Service) -> Option<&'a Instance> {
    persistent(existing).find(|other| other.key() == instance.key())
}

/// Compares a service with the target's. `Missing` means that copying would replace nothing.
fn compare_service(service: &Service, existing: Option<&Service>) -> DiffState {
    let Some(existing) = existing else { return DiffState::Missing };
    let is_same = has_same_settings(service, existing);
    if is_same && persistent(service).all(|instance| has_equal_instance(instance, existing)) {
        return DiffState::Equal;
    }
    let differs =
        |it: &Instance| find_instance(it, existing).is_some_and(|other| !other.has_same_values(it));
    let replaces = !is_same && existing.has_settings() || persistent(service).any(differs);
    if replaces { DiffState::Differs } else { DiffState::Missing }
}

/// Returns whether the target's service is a subset of the source's, with no conflicting values.
/// Returns `None` if the source's service has nothing to copy.
pub fn is_target_subset_of_source(
    source: &Server,
    target: &Server,
    name: &ServiceName,
) -> Result<Option<bool>, HttpError> {
    let found = sync_service(source, target, name, None)?
        .filter(|(service, _)| has_persistent_state(service));
    let Some((service, existing)) = found else { return Ok(None) };
    let Some(existing) = existing else { return Ok(Some(true)) };
    let is_shared = |it: &Instance| match it.ephemeral {
        true => persistent(&service).next().is_none(),
        false => find_instance(it, &service).is_some(),
    };
    let differs = compare_service(&service, Some(&existing)) == DiffState::Differs;
    Ok(Some(!differs && existing.instances.iter().all(is_shared)))
}

#[derive(Clone, Copy)]
pub struct WriteOptions<'a> {
    pub policy: ConflictPolicy,
    pub state: Option<&'a StateDirectory>,
    /// Items that are not copied, because they were deleted on the target.
    pub excluded: &'a BTreeSet<Item>,
}

/// Compares a namespace's services, and copies them if `writer` is set. Returns the differences and
/// a line for each rejected service.
pub fn sync_namespace(
    source: &Server,
    target: &Server,
    namespace: &str,
    ai: &AiResources,
    jobs: usize,
    writer: Option<WriteOptions<'_>>,
) -> Result<(ServiceDiff, Vec<String>), HttpError> {
    let (mut diff, mut rejected) = (ServiceDiff::default(), Vec::new());
    let mut names = source.list_services(namespace)?;
    names.retain(|name| !ai.omits_service(name));
    for names in names.chunks(CHUNK_SERVICES) {
        let result = parallel::map(names, jobs, |name| sync_service(source, target, name, writer));
        for (name, result) in names.iter().zip(result) {
            match result {
                // The service was removed after it was listed.
                Ok(None) => {}
                Ok(Some((service, existing))) => diff.add_service(&service, existing.as_ref()),
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => rejected.push(format!("service {name}: {error}")),
            }
        }
    }
    Ok((diff, rejected))
}

/// Compares one service, and copies it if `writer` is set. Returns the source's service and the
/// target's service from before the copy.
pub fn sync_service(
    source: &Server,
    target: &Server,
    name: &ServiceName,
    writer: Option<WriteOptions<'_>>,
) -> Result<Option<(Service, Option<Service>)>, HttpError> {
    let Some(service) = source.get_service(name)? else { return Ok(None) };
    if !has_persistent_state(&service) {
        return Ok(Some((service, None)));
    }
    let existing = target.get_service(name)?;
    let state = compare_service(&service, existing.as_ref());
    let should_copy = |writer: &WriteOptions<'_>| {
        state == DiffState::Missing
            || state == DiffState::Differs && writer.policy == ConflictPolicy::Overwrite
    };
    if let Some(writer) = writer.filter(should_copy) {
        if let Some(mismatch) = source.scope_mismatch(target, name)? {
            return Err(HttpError::permanent(mismatch.reason()));
        }
        copy_settings(target, &service, existing.as_ref())?;
        for instance in persistent(&service) {
            let item = Item::Instance(name.clone(), instance.key());
            match existing.as_ref().and_then(|existing| find_instance(instance, existing)) {
                None if writer.excluded.contains(&item) => {}
                None => target.register(name, instance)?,
                Some(replaced) if replaced.has_same_values(instance) => {}
                Some(replaced) => {
                    log_previous(writer.state, "update", &item, &json!(replaced))?;
                    target.replace_persistent_instance(name, instance, true)?;
                }
            }
        }
    }
    Ok(Some((service, existing)))
}

/// Copies the settings of a service and its clusters. Call it before registering instances, so that
/// their first health check uses these settings.
pub fn copy_settings(
    target: &Server,
    service: &Service,
    existing: Option<&Service>,
) -> Result<(), HttpError> {
    let differs = existing.is_none_or(|existing| !has_same_settings(service, existing));
    if differs && (service.has_settings() || existing.is_some()) {
        target.set_service(service, existing.is_some())?;
        for cluster in &service.clusters {
            let current = existing.map(|existing| existing.cluster(&cluster.name));
            if *cluster != current.unwrap_or_else(|| Cluster::new(&cluster.name)) {
                target.set_cluster(&service.name, cluster)?;
            }
        }
    }
    Ok(())
}
