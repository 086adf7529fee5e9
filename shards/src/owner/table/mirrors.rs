//! The services of mirrors. Their instances are the copies that links read, so they are in memory
//! once, are not replicated to other nodes, and are never health-checked.
//!
//! Until a mirror has loaded, a list that may lack its instances is withheld, because an SDK would
//! replace its working addresses with it.

use super::ServiceTable;
use crate::config::sharing::record::Kind;
use crate::config::sharing::{Sharing, dubbo, service_key};
use crate::key::ServiceKey;
use crate::naming::fuzzy::MatchableName as _;
use crate::naming::host::Host;
use crate::naming::services::{Service, ServiceId};
use crate::naming::sources::SourceCopy;
use crate::time::Now;
use std::sync::Arc;

/// Whether the service has no available instance, and an unloaded mirror may have one.
fn is_incomplete(sharing: &Sharing, key: &ServiceKey, service: Option<&Service>) -> bool {
    if key.service() == dubbo::PROBE_SERVICE
        || service.is_some_and(|it| it.hosts().any(|host| host.is_available()))
    {
        return false;
    }

    let sources =
        Vec::from_iter(sharing.rules.sources(Kind::Service, key.parts()).map(service_key));
    let is_awaited = |key: &ServiceKey| {
        sharing.is_unloaded_mirror(key.namespace()) && sharing.copies.get(key).is_none()
    };
    let mut copies = sources.iter().filter_map(|source| sharing.copies.get(source));
    sources.iter().chain([key]).any(is_awaited)
        && !copies.any(|copy| copy.hosts.iter().any(Host::is_available))
}

impl ServiceTable {
    /// Whether clients must get an error instead of the service's list.
    pub fn awaits_mirror(&self, key: &ServiceKey) -> bool {
        self.sharing().has_unloaded_mirror && is_incomplete(self.sharing(), key, self.service(key))
    }

    /// Returns true if the list must not be sent to subscribers now. It is then pushed later.
    pub fn withhold_if_incomplete(&mut self, id: ServiceId) -> bool {
        let is_withheld = self.sharing().has_unloaded_mirror
            && self.services.get_ref(id).is_some_and(|it| self.awaits_mirror(&it.key));
        if is_withheld {
            self.links.withheld.insert(id);
        }
        is_withheld
    }

    pub(super) fn push_completed_lists(&mut self, now: Now) {
        for id in std::mem::take(&mut self.links.withheld) {
            if !self.withhold_if_incomplete(id)
                && let Some(service) = self.services.get_mut(id)
            {
                self.changes.force_push(now, id, service);
            }
        }
    }

    /// Fails with a message for the client if the service is in a mirror.
    pub fn check_not_mirrored(&self, key: &ServiceKey) -> Result<(), String> {
        self.sharing()
            .rules
            .mirror(key.namespace())
            .map_or(Ok(()), |it| Err(it.read_only_message()))
    }

    /// Replaces the instances of a mirrored service that this core owns.
    pub(super) fn set_mirrored(
        &mut self,
        now: Now,
        key: &ServiceKey,
        copy: Option<Arc<SourceCopy>>,
    ) {
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        let before = (service.listed, service.has_instances());

        service.replicated.get_or_insert_default().mirrored = copy;
        service.listed = service.has_instances();
        if before != (service.listed, service.listed) {
            self.listing.queue_name_update(id, service);
        }

        self.changes.record_change(now, id, service);
        self.prune_replicated_part(id);
    }
}
