//! Reports what determines the health of a service's instances.

use crate::inspect::UnixTimeConverter;
use crate::key::{ClientKey, ConnKey, ServiceKey};
use crate::limits::INSPECTION_VISITS_MAX;
use crate::message::checked_call::InstanceAddr;
use crate::message::inspection::InspectionReply;
use crate::message::inspection::health::HealthSource;
use crate::naming::host::Host;
use crate::owner::OwnerState;
use std::collections::HashMap;

impl OwnerState {
    /// Finds what determines the health of each address. Searches the service's publications from
    /// position `from` on, then its persistent instances.
    pub(crate) fn inspect_health(
        &self,
        clock: UnixTimeConverter,
        key: &ServiceKey,
        addresses: &[InstanceAddr],
        from: u32,
    ) -> InspectionReply {
        let mut found = Vec::new();
        let Some(service) = self.service(key) else {
            return InspectionReply::Health { found, next: None };
        };
        let positions: HashMap<(&str, i32, &str), usize> = addresses
            .iter()
            .zip(0..)
            .map(|(address, n)| ((&*address.ip, address.port, &*address.cluster), n))
            .collect();
        let mut visits = 0;
        for (position, client, publication) in service.publishers.iter_from(from) {
            if visits >= INSPECTION_VISITS_MAX {
                return InspectionReply::Health { found, next: Some(position) };
            }
            visits += publication.hosts().len().max(1);
            for host in publication.hosts() {
                if let Some(number) = positions.get(&(host.ip(), host.port(), host.cluster())) {
                    found.push((*number, self.health_source_of_client(clock, key, client, host)));
                }
            }
        }
        if service.has_persistent() {
            let source =
                |address: &InstanceAddr| self.persistent_health_source(clock, key, address);
            found.extend(addresses.iter().map(source).enumerate());
        }
        InspectionReply::Health { found, next: None }
    }

    fn health_source_of_client(
        &self,
        clock: UnixTimeConverter,
        key: &ServiceKey,
        client: ClientKey,
        host: &Host,
    ) -> HealthSource {
        match client {
            ClientKey::Connection { home, slot, generation } => {
                HealthSource::Connection(ConnKey { home, slot, generation })
            }
            ClientKey::Heartbeats { .. } => match self.heartbeat_record(key, host) {
                Some(row) => HealthSource::Heartbeats {
                    last_ms: clock.tick_to_unix_ms(row.last_ms),
                    unhealthy_ms: row.unhealthy_ms.map(|at_ms| clock.tick_to_unix_ms(at_ms)),
                },
                None => HealthSource::Remote,
            },
            ClientKey::Remote { .. } => HealthSource::Remote,
        }
    }

    fn persistent_health_source(
        &self,
        clock: UnixTimeConverter,
        key: &ServiceKey,
        address: &InstanceAddr,
    ) -> HealthSource {
        if self.is_checked_by_peer(&address.ip, address.port) {
            return HealthSource::Remote;
        }
        match self.check_scheduler().check_state(key, &address.ip, address.port) {
            Some(state) => HealthSource::Checked {
                unchecked: state.unchecked,
                last: state.last.map(|(outcome, at_ms)| (outcome, clock.to_unix_ms(at_ms))),
                unhealthy_ms: state.unhealthy_ms.map(|at_ms| clock.to_unix_ms(at_ms)),
            },
            None => HealthSource::Unchecked,
        }
    }
}
