//! The expected state, derived from successful responses in the order of their requests.
//!
//! A connection's requests for a service are handled in order, and each connection publishes its
//! own instances. So a service must always list the union of the instances of all open connections.

use crate::key::ServiceKey;
use crate::sim::client::{Instance, Op};
use std::collections::{BTreeMap, BTreeSet};

/// The expected state of one connection, derived from the responses that it received.
#[derive(Debug, Clone, Default)]
pub struct ExpectedState {
    pub published: BTreeMap<ServiceKey, Vec<Instance>>,
    /// The subscribed services, each with its cluster filter.
    pub subscriptions: BTreeMap<ServiceKey, &'static str>,
    pub watches: BTreeSet<&'static str>,
    /// The instances that the connection has replaced or deregistered.
    pub withdrawn: BTreeSet<String>,
}

impl ExpectedState {
    /// Updates the expected state for a request that got a successful response.
    pub fn apply_op(&mut self, op: &Op) {
        if let Op::Register(service, _) | Op::Batch(service, _) | Op::Deregister(service) = op {
            let earlier = self.published.get(service).into_iter().flatten();
            self.withdrawn.extend(earlier.map(Instance::id));
        }

        match op {
            Op::Register(service, instance) => {
                self.published.insert(service.clone(), vec![instance.clone()]);
            }
            Op::Batch(service, instances) => {
                self.published.insert(service.clone(), instances.clone());
            }
            Op::Deregister(service) => _ = self.published.remove(service),
            Op::Subscribe(service, clusters) => {
                self.subscriptions.insert(service.clone(), clusters);
            }
            Op::Unsubscribe(service) => _ = self.subscriptions.remove(service),
            Op::Watch(pattern, _) => _ = self.watches.insert(pattern),
            Op::Cancel(pattern) => _ = self.watches.remove(pattern),
            // The expected contents of configs are in [`crate::sim::configs::SimulatedLog`].
            _ => {}
        }
    }
}

#[derive(Debug, Default)]
pub struct ExpectedServices {
    instances: BTreeMap<ServiceKey, Vec<Instance>>,
    /// The number of publications: one per connection and service.
    pub publications: usize,
    pub subscriptions: usize,
}

impl ExpectedServices {
    pub fn new<'a>(clients: impl Iterator<Item = &'a ExpectedState>) -> Self {
        let mut truth = Self::default();
        for expected in clients {
            truth.publications += expected.published.len();
            truth.subscriptions += expected.subscriptions.len();
            for (service, instances) in &expected.published {
                truth.instances.entry(service.clone()).or_default().extend_from_slice(instances);
            }
        }
        truth
    }

    pub fn expected_list(&self, service: &ServiceKey, clusters: &str) -> BTreeSet<String> {
        let is_listed = |instance: &&Instance| {
            instance.enabled
                && (clusters.is_empty()
                    || clusters.split(',').any(|cluster| cluster == instance.cluster))
        };
        let instances = self.instances.get(service).into_iter().flatten();
        instances.filter(is_listed).map(Instance::id).collect()
    }

    /// The services that have a publisher, even one that publishes no instances.
    pub fn published_services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.instances.keys()
    }
}
