//! Compares persistent instances and service settings, and copies those that are missing or differ.
//! Ephemeral instances are excluded: their clients or the bridge register them.

use super::copy_ai::Resources;
use super::copy_configs::{NAMED_MAX, Policy, log_write};
use super::http::Fault;
use super::index::State;
use super::item::Item;
use super::parallel;
use super::services::{Cluster, Instance, Service, ServiceName};
use super::side::Side;
use super::state::StateDirectory;
use serde_json::json;
use std::collections::BTreeSet;

/// Services whose data are in memory at a time.
const CHUNK: usize = 200;

/// The result of comparing the services of both servers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Services with persistent instances or settings, by state.
    pub equal: u64,
    pub missing: u64,
    pub differing: u64,
    /// Persistent instances of those services.
    pub instances: u64,
    /// Ephemeral instances.
    pub ephemeral: u64,
    /// Ephemeral instances that are offline or have a non-default weight.
    pub overridden: u64,
    /// The persistent instances of the source.
    pub items: Vec<Item>,
    /// The `items` that the target lacks.
    pub absent: Vec<Item>,
    /// The names of the first differing services.
    pub named: Vec<String>,
}

impl Tally {
    pub fn add(&mut self, other: Tally) {
        self.equal += other.equal;
        self.missing += other.missing;
        self.differing += other.differing;
        self.instances += other.instances;
        self.ephemeral += other.ephemeral;
        self.overridden += other.overridden;
        self.items.extend(other.items);
        self.absent.extend(other.absent);
        self.named.extend(other.named);
        self.named.truncate(NAMED_MAX);
    }

    fn count(&mut self, service: &Service, there: Option<&Service>) {
        let item = |instance: &Instance| Item::Instance(service.name.clone(), instance.place());
        self.items.extend(persistent(service).map(item));
        let is_absent = |it: &&Instance| there.and_then(|there| counterpart(it, there)).is_none();
        self.absent.extend(persistent(service).filter(is_absent).map(item));
        let overridden =
            service.instances.iter().filter(|it| it.ephemeral && it.may_be_overridden());
        self.overridden += overridden.count() as u64;
        let persistent = persistent(service).count() as u64;
        self.ephemeral += service.instances.len() as u64 - persistent;
        if !is_stored(service) {
            return;
        }
        self.instances += persistent;
        match state(service, there) {
            State::Equal => self.equal += 1,
            State::Missing => self.missing += 1,
            State::Differs => {
                self.differing += 1;
                if self.named.len() < NAMED_MAX {
                    self.named.push(format!("service {}", service.name));
                }
            }
        }
    }
}

fn persistent(service: &Service) -> impl Iterator<Item = &Instance> {
    service.instances.iter().filter(|instance| !instance.ephemeral)
}

/// Whether the service has persistent state: settings or persistent instances.
fn is_stored(service: &Service) -> bool {
    service.has_settings() || persistent(service).next().is_some()
}

fn has_same_settings(service: &Service, there: &Service) -> bool {
    service.has_settings_of(there)
        && service.clusters.iter().all(|cluster| *cluster == there.cluster(&cluster.name))
}

/// Whether `existing` has an equal persistent instance.
fn is_there(instance: &Instance, there: &Service) -> bool {
    counterpart(instance, there).is_some_and(|other| other.has_values_of(instance))
}

fn counterpart<'a>(instance: &Instance, there: &'a Service) -> Option<&'a Instance> {
    persistent(there).find(|other| other.place() == instance.place())
}

/// A service is missing if copying it replaces nothing, as after an interrupted import.
fn state(service: &Service, there: Option<&Service>) -> State {
    let Some(there) = there else { return State::Missing };
    let is_same = has_same_settings(service, there);
    if is_same && persistent(service).all(|instance| is_there(instance, there)) {
        return State::Equal;
    }
    let differs =
        |it: &Instance| counterpart(it, there).is_some_and(|other| !other.has_values_of(it));
    let replaces = !is_same && there.has_settings() || persistent(service).any(differs);
    if replaces { State::Differs } else { State::Missing }
}

/// Whether the target has nothing under this name that the source's service lacks or contradicts.
/// `None` if the source's service has nothing to copy.
///
/// # Errors
/// A request fails.
pub fn is_compatible(
    source: &Side,
    target: &Side,
    name: &ServiceName,
) -> Result<Option<bool>, Fault> {
    let found = one(source, target, name, None)?.filter(|(service, _)| is_stored(service));
    let Some((service, there)) = found else { return Ok(None) };
    let Some(there) = there else { return Ok(Some(true)) };
    let is_shared = |it: &Instance| match it.ephemeral {
        true => persistent(&service).next().is_none(),
        false => counterpart(it, &service).is_some(),
    };
    let differs = state(&service, Some(&there)) == State::Differs;
    Ok(Some(!differs && there.instances.iter().all(is_shared)))
}

/// How services are written.
#[derive(Clone, Copy)]
pub struct Writer<'a> {
    pub policy: Policy,
    pub state: Option<&'a StateDirectory>,
    /// Items that are not copied, because they were deleted on the target.
    pub excluded: &'a BTreeSet<Item>,
}

/// Compares the services of a namespace, and copies them if there is a `writer`. Also returns the
/// rejected services.
///
/// # Errors
/// A server does not answer.
pub fn services(
    source: &Side,
    target: &Side,
    namespace: &str,
    ai: &Resources,
    jobs: usize,
    writer: Option<Writer<'_>>,
) -> Result<(Tally, Vec<String>), Fault> {
    let (mut tally, mut refused) = (Tally::default(), Vec::new());
    let mut names = source.services(namespace)?;
    names.retain(|name| !ai.omits_service(name));
    for names in names.chunks(CHUNK) {
        let done = parallel::each(names, jobs, |name| one(source, target, name, writer));
        for (name, done) in names.iter().zip(done) {
            match done {
                // It was removed after it was listed.
                Ok(None) => {}
                Ok(Some((service, there))) => tally.count(&service, there.as_ref()),
                Err(fault) if fault.may_pass() => return Err(fault),
                Err(fault) => refused.push(format!("service {name}: {fault}")),
            }
        }
    }
    Ok((tally, refused))
}

/// Compares one service, and copies it if there is a `writer`. Returns the source's service and the
/// target's previous one.
pub fn one(
    source: &Side,
    target: &Side,
    name: &ServiceName,
    writer: Option<Writer<'_>>,
) -> Result<Option<(Service, Option<Service>)>, Fault> {
    let Some(service) = source.service(name)? else { return Ok(None) };
    if !is_stored(&service) {
        return Ok(Some((service, None)));
    }
    let there = target.service(name)?;
    let state = state(&service, there.as_ref());
    let is_wanted = |writer: &Writer<'_>| {
        state == State::Missing || state == State::Differs && writer.policy == Policy::Overwrite
    };
    if let Some(writer) = writer.filter(is_wanted) {
        copy_settings(target, &service, there.as_ref())?;
        for instance in persistent(&service) {
            let item = Item::Instance(name.clone(), instance.place());
            match there.as_ref().and_then(|there| counterpart(instance, there)) {
                None if writer.excluded.contains(&item) => {}
                None => target.register(name, instance)?,
                Some(replaced) if replaced.has_values_of(instance) => {}
                Some(replaced) => {
                    log_write(writer.state, "update", &item, &json!(replaced))?;
                    target.replace_persistent(name, instance, true)?;
                }
            }
        }
    }
    Ok(Some((service, there)))
}

/// Copies the settings of a service and its clusters. Call it before registering instances, so that
/// their first health check uses these settings.
///
/// # Errors
/// A request fails.
pub fn copy_settings(
    target: &Side,
    service: &Service,
    there: Option<&Service>,
) -> Result<(), Fault> {
    let differs = there.is_none_or(|there| !has_same_settings(service, there));
    if differs && (service.has_settings() || there.is_some()) {
        target.set_service(service, there.is_some())?;
        for cluster in &service.clusters {
            let now = there.map(|there| there.cluster(&cluster.name));
            if *cluster != now.unwrap_or_else(|| Cluster::new(&cluster.name)) {
                target.set_cluster(&service.name, cluster)?;
            }
        }
    }
    Ok(())
}
