//! Assigns instances and subscriptions to services by arithmetic, without tables.

/// Assigns each client to `per_client` services, so that each service has `per_service` publishers.
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct Topology {
    pub(super) clients: usize,
    pub(super) per_client: usize,
    pub(super) per_service: usize,
    /// Subscriptions per instance.
    fan_out: usize,
}

impl Topology {
    pub(in crate::scenario) fn new(clients: usize, per_client: usize, per_service: usize) -> Self {
        let (clients, per_client) = (clients.max(1), per_client.max(1));
        // A client must not be assigned to a service twice.
        Self { clients, per_client, per_service: per_service.clamp(1, clients), fan_out: 1 }
    }

    pub(super) fn with_fan_out(self, fan_out: usize) -> Self {
        assert!(fan_out * self.per_service <= self.clients, "a client would subscribe twice");
        Self { fan_out, ..self }
    }

    pub(super) fn subscriptions_per_client(&self) -> usize {
        self.per_client * self.fan_out
    }

    pub(super) fn total_subscriptions(&self) -> usize {
        self.total_instances() * self.fan_out
    }

    pub(super) fn setup_step_count(&self) -> usize {
        self.per_client + self.subscriptions_per_client()
    }

    pub(super) fn total_instances(&self) -> usize {
        self.clients * self.per_client
    }

    pub(super) fn service_count(&self) -> usize {
        self.total_instances().div_ceil(self.per_service)
    }

    /// Returns the global index of a client's instance (or subscription) number `at`.
    pub(super) fn instance_index(&self, client: usize, at: usize) -> usize {
        at * self.clients + client
    }

    pub(super) fn service_of(&self, instance: usize) -> usize {
        instance / self.per_service
    }

    /// Returns an instance of the service that the client's subscription number `at` targets.
    /// Clients with one instance subscribe to their own service, all others to other services.
    fn subscribed_instance(&self, client: usize, at: usize) -> usize {
        let shift =
            if self.per_client == 1 { 0 } else { self.total_instances() / 2 + self.per_service };
        let shift = shift + at / self.per_client * self.per_service;
        (self.instance_index(client, at) + shift) % self.total_instances()
    }

    pub(super) fn subscribed_service(&self, client: usize, at: usize) -> usize {
        self.service_of(self.subscribed_instance(client, at))
    }

    /// If `client` subscribes to `service`, returns that subscription's index among the client's
    /// subscriptions, and the client's index among the service's subscribers.
    pub(super) fn find_subscription(
        &self,
        client: usize,
        service: usize,
    ) -> Option<(usize, usize)> {
        let at = (0..self.subscriptions_per_client())
            .find(|at| self.subscribed_service(client, *at) == service)?;
        let earlier = at / self.per_client * self.instance_count(service);
        Some((at, earlier + self.subscribed_instance(client, at) % self.per_service))
    }

    pub(super) fn subscriber_count(&self, service: usize) -> usize {
        self.instance_count(service) * self.fan_out
    }

    pub(super) fn instance_count(&self, service: usize) -> usize {
        self.per_service.min(self.total_instances() - service * self.per_service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_service_has_distinct_subscribers() {
        for (clients, each, per_service, fan_out) in [
            (47, 1, 5, 1),
            (47, 5, 10, 1),
            (3, 5, 10, 1),
            (10, 2, 10, 1),
            (40, 5, 10, 4),
            (47, 5, 10, 4),
        ] {
            let topology = Topology::new(clients, each, per_service).with_fan_out(fan_out);
            let mut seen = vec![Vec::new(); topology.service_count()];
            for client in 0..clients {
                for at in 0..each * fan_out {
                    let service = topology.subscribed_service(client, at);
                    let (found, rank) = topology.find_subscription(client, service).unwrap();
                    assert_eq!(found, at, "a client subscribes once to a service");
                    assert!(!seen[service].contains(&rank));
                    seen[service].push(rank);
                }
            }
            for (service, ranks) in seen.iter().enumerate() {
                assert_eq!(ranks.len(), topology.subscriber_count(service));
                assert!(ranks.iter().all(|rank| *rank < topology.subscriber_count(service)));
            }
            let own = (0..each).map(|at| topology.service_of(topology.instance_index(0, at)));
            let own: std::collections::BTreeSet<_> = own.collect();
            assert_eq!(own.len(), each, "one instance a service");
        }
    }

    #[test]
    fn client_with_one_service_subscribes_to_its_own() {
        let topology = Topology::new(100, 1, 10);
        assert!((0..100).all(|c| topology.subscribed_service(c, 0)
            == topology.service_of(topology.instance_index(c, 0))));
    }
}
