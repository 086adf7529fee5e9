//! The services of mirrors. Their instances are the copies that links read, so they are in memory
//! once, are not replicated to other nodes, and are never health-checked.

use super::ServiceTable;
use crate::key::ServiceKey;
use crate::naming::sources::SourceCopy;
use crate::time::Now;
use std::sync::Arc;

impl ServiceTable {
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
