//! Tracks which persistent instances need health checks.
//!
//! [`HealthChecks::track_check_changes`] starts the tracking, and [`HealthChecks::take_changes`]
//! returns the changes per service. An instance is reported when its address, checker or replicated
//! health changes, and when it is removed. A committed health proposal
//! (`Proposals::propose_health`) is reported as such a change. A lost proposal (full disk, lost
//! leader) is not, and must be repeated; proposals are idempotent.

use crate::key::ServiceKey;
use crate::naming::replicated::{CheckTarget, Entry, PersistentInstance};
use crate::naming::services::{Service, ServiceId};
use crate::owner::health::HealthChecks;
use crate::owner::table::ServiceTable;
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq)]
pub enum CheckChange {
    Put(CheckTarget),
    Removed { ip: Box<str>, port: i32 },
}

impl HealthChecks {
    /// Starts reporting changes for health checks. Existing instances count as changed.
    pub fn track_check_changes(&mut self, services: &mut ServiceTable) {
        let mut checks = VecDeque::new();
        for id in services.ids() {
            let Some(service) = services.get(id) else { continue };
            let has_persistent = service.has_persistent();
            if let Some(part) = service.replicated.as_mut().filter(|_| has_persistent) {
                part.check_queued = true;
                checks.push_back(id);
            }
        }
        self.changed = Some(checks);
    }

    /// Takes the unreported health check changes of the next service, at about 10 ns per instance.
    pub fn take_changes(
        &mut self,
        services: &mut ServiceTable,
    ) -> Option<(ServiceKey, Vec<CheckChange>)> {
        loop {
            let id = self.changed.as_mut()?.pop_front()?;
            let Some(service) = services.get(id) else { continue };
            let Some(part) = &mut service.replicated else { continue };
            part.check_queued = false;
            let old = std::mem::replace(&mut part.reported, part.entry.clone());
            let changes = diff_check_targets(old.as_deref(), part.entry.as_deref());
            let key = service.key.clone();
            services.prune_replicated_part(id);
            if !changes.is_empty() {
                return Some((key, changes));
            }
        }
    }

    pub fn queue_changed_service(&mut self, id: ServiceId, service: &mut Service) {
        let (Some(checks), Some(part)) = (&mut self.changed, &mut service.replicated) else {
            return;
        };
        if !std::mem::replace(&mut part.check_queued, true) {
            checks.push_back(id);
        }
    }
}

fn ip_and_port(instance: &PersistentInstance) -> (&str, i32) {
    (instance.host.ip(), instance.host.port())
}

/// Computes the check changes between two entries, whose instances are sorted by address. A change
/// of the service's clusters affects all of its instances.
fn diff_check_targets(old: Option<&Entry>, new: Option<&Entry>) -> Vec<CheckChange> {
    let instances = |entry: Option<&Entry>| -> Vec<Arc<PersistentInstance>> {
        entry.map(|entry| entry.instances.to_vec()).unwrap_or_default()
    };
    let clusters = |entry: Option<&Entry>| {
        entry.and_then(|entry| entry.explicit.as_ref()).map(|explicit| explicit.clusters.clone())
    };
    let same_clusters = clusters(old).unwrap_or_default() == clusters(new).unwrap_or_default();
    let (before, after) = (instances(old), instances(new));
    let (mut before, mut after) = (&before[..], &after[..]);
    let mut changes = Vec::new();
    loop {
        let order = match (before.first(), after.first()) {
            (None, None) => return changes,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(one), Some(other)) if Arc::ptr_eq(one, other) => Ordering::Equal,
            (Some(one), Some(other)) => ip_and_port(one).cmp(&ip_and_port(other)),
        };
        if order.is_lt() {
            let host = &before[0].host;
            changes.push(CheckChange::Removed { ip: host.ip().into(), port: host.port() });
        } else if order.is_gt() || !same_clusters || before[0] != after[0] {
            let entry = new.expect("it has this instance");
            changes.push(CheckChange::Put(entry.probe_target(&after[0])));
        }
        before = &before[usize::from(order.is_le())..];
        after = &after[usize::from(order.is_ge())..];
    }
}
