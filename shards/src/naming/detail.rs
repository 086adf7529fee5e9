//! The details of a service that the admin APIs return.

use crate::key::ServiceKey;
use crate::naming::host::Host;
use crate::naming::replicated::{Cluster, Entry};
use crate::naming::services::Service;
pub use crate::naming::services::{NO_SELECTOR, ServiceSettings};
use std::collections::{BTreeSet, HashSet};

#[derive(Debug, Clone, PartialEq)]
pub struct ServiceDetail {
    pub key: ServiceKey,
    pub persistent: bool,
    pub settings: Option<ServiceSettings>,
    /// The clusters, sorted by name, each with its own or the default settings.
    pub clusters: Vec<Cluster>,
    pub instances: usize,
    pub healthy: usize,
    pub disabled: usize,
    /// Instances that are healthy and enabled, with a weight above 0.
    pub available: usize,
    /// The service's instances; empty unless the caller requested them.
    pub hosts: Vec<Host>,
}

impl ServiceDetail {
    pub(crate) fn new(service: &Service, with_hosts: bool) -> Self {
        let entry: Option<&Entry> = service.replicated_entry().map(|entry| &**entry);
        let explicit = entry.and_then(|entry| entry.explicit.as_deref());
        let cluster = |name: &str| match entry.and_then(|entry| entry.cluster(name)) {
            Some(cluster) => Cluster::clone(cluster),
            None => Cluster::with_defaults(name),
        };
        let (mut names, mut hosts) = (BTreeSet::new(), Vec::new());
        let (mut instances, mut healthy, mut disabled, mut available) = (0, 0, 0, 0);
        // Several clients may publish the same instance, which is listed once.
        let (may_repeat, mut seen) = (service.publishers.len() > 1, HashSet::new());
        for host in service.hosts().filter(|host| !may_repeat || seen.insert(host.clone())) {
            instances += 1;
            healthy += usize::from(host.healthy());
            disabled += usize::from(!host.enabled());
            available += usize::from(host.is_available());
            if !names.contains(host.cluster()) {
                names.insert(host.cluster().to_owned());
            }
            if with_hosts {
                hosts.push(host.into_owned());
            }
        }
        Self {
            key: service.key.clone(),
            persistent: service.persistent,
            settings: explicit.map(|explicit| explicit.settings.clone()),
            clusters: names.iter().map(|name| cluster(name)).collect(),
            instances,
            healthy,
            disabled,
            available,
            hosts,
        }
    }

    /// Whether the share of healthy instances is at most the protection threshold, by default 0.
    pub fn has_reached_threshold(&self) -> bool {
        let threshold = self.settings.as_ref().map_or(0.0, |it| it.protect_threshold.max(0.0));
        self.instances > 0 && self.healthy as f32 / self.instances as f32 <= threshold
    }
}
