//! Applies the hosts in maintenance to the services of this core.

use super::ServiceTable;
use crate::naming::host::Host;
use crate::naming::maintenance::MaintenanceTable;
use crate::time::Now;
use std::sync::Arc;

impl ServiceTable {
    /// Updates the lists that a new table changes. It visits every instance of this core, which an
    /// index by address would avoid only at a cost for every registration.
    pub fn apply_maintenance(&mut self, now: Now, table: Arc<MaintenanceTable>) {
        let shared = (!table.hosts.is_empty()).then_some(&table);
        if shared.map(Arc::as_ptr) == self.services.maintenance.as_ref().map(Arc::as_ptr) {
            return;
        }
        self.services.maintenance = shared.cloned();

        for id in self.services.ids() {
            let Some(service) = self.services.get_mut(id) else { continue };
            let differs = |host: &Host| {
                let new = table.drain_of(&service.key, host.ip(), host.port());
                new.is_some() != service.maintenance_of(host).is_some()
            };
            let is_changed = service.registered_hosts().any(differs);
            let earlier = is_changed.then(|| self.events.snapshot_service(service)).flatten();
            let before = is_changed.then(|| self.changes.history.copy_replicated(service, None));

            service.maintenance = shared.cloned();
            if let Some(before) = before {
                self.changes.history.record_replicated(now, service, &before, None);
                self.changes.record_change(now, id, service);
            }
            if let Some(earlier) = earlier {
                self.events.record_replicated(now, service, &earlier);
            }
        }
    }
}
