//! The state shared by heartbeats, retention, Distro and the request handlers.
//!
//! Publications (clients' registrations) are added and removed through the context, so that the
//! health checks of their instances start and end with them. It exposes no other component.

use crate::key::{ClientKey, ServiceKey};
use crate::message::event::Cause;
use crate::naming::host::Publication;
use crate::naming::services::ServiceId;
use crate::owner::environment::OwnerEnv;
use crate::owner::health::{HealthChecks, opt_in_checks};
use crate::owner::table::ServiceTable;
use crate::presence::{Elapsed, Removal};
use crate::time::Now;
use crate::wheel::Wheel;

pub struct Context<'a> {
    pub now: Now,
    pub env: &'a OwnerEnv,
    pub wheel: &'a mut Wheel,
    pub services: &'a mut ServiceTable,
    health: &'a mut HealthChecks,
}

impl<'a> Context<'a> {
    pub fn new(
        now: Now,
        env: &'a OwnerEnv,
        wheel: &'a mut Wheel,
        services: &'a mut ServiceTable,
        health: &'a mut HealthChecks,
    ) -> Self {
        Self { now, env, wheel, services, health }
    }

    pub fn run_time_ms(&self) -> u64 {
        self.env.run_time_ms(self.now)
    }

    /// The time since `tick_ms`, as it counts for a client that is out of contact.
    pub fn elapsed(&self, tick_ms: u64) -> Elapsed {
        self.env.elapsed(tick_ms, self.now)
    }

    /// Stores a client's publication (its instances of a service). `version` is 0 unless another
    /// node has assigned one. Fails with Nacos' error text if the service is persistent.
    pub fn put_publication(
        &mut self,
        key: &ServiceKey,
        publisher: ClientKey,
        mut publication: Box<Publication>,
        version: u32,
    ) -> Result<ServiceId, String> {
        let opts_in = opt_in_checks::has_opted_in_instance(publisher, &publication);
        if opts_in && let Some(service) = self.services.service(key) {
            self.health.inherit_failures(self.env, service, &mut publication);
        }

        let checked = self.health.checked_addresses(publisher, || self.services.service(key));
        let (id, is_changed) = self.services.put_versioned(
            self.now,
            self.env,
            key,
            publisher,
            publication,
            version,
        )?;
        if is_changed && (opts_in || !checked.is_empty()) {
            self.update_health_checks(id, publisher, &checked);
        }
        Ok(id)
    }

    pub fn remove_publication(&mut self, id: ServiceId, publisher: ClientKey, removal: Removal) {
        let checked = self.health.checked_addresses(publisher, || self.services.get_ref(id));
        self.services.remove_publication(self.now, self.env, id, publisher, removal);
        if !checked.is_empty() {
            self.update_health_checks(id, publisher, &checked);
        }
    }

    /// See [`ServiceTable::orphan_publication`].
    pub fn orphan_publication(&mut self, id: ServiceId, publisher: ClientKey, to: ClientKey) {
        let checked = self.health.checked_addresses(publisher, || self.services.get_ref(id));
        self.services.orphan_publication(id, publisher, to);
        if !checked.is_empty() {
            self.update_health_checks(id, publisher, &checked);
        }
    }

    fn update_health_checks(
        &mut self,
        id: ServiceId,
        publisher: ClientKey,
        before: &[opt_in_checks::Address],
    ) {
        let Some(service) = self.services.get_ref(id) else { return };
        self.health.update_client_checks(
            self.now,
            self.env,
            self.wheel,
            (service, publisher),
            before,
        );
    }

    pub fn set_healthy(&mut self, id: ServiceId, publisher: ClientKey, healthy: bool) {
        self.services.change_publication(
            self.now,
            (id, publisher),
            Cause::Heartbeat,
            |publication| publication.set_healthy(healthy),
        );
    }

    pub fn queue_health_check(&mut self, id: ServiceId) {
        if let Some(service) = self.services.get(id) {
            self.health.queue_changed_service(id, service);
        }
    }
}
