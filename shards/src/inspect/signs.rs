//! Why instances of one service are healthy or not.

use crate::inspect::Clock;
use crate::key::{ClientKey, ConnKey, ServiceKey};
use crate::limits::INSPECTION_VISITS_MAX;
use crate::message::checked_call::Place;
use crate::message::inspection::InspectionReply;
use crate::message::inspection::signs::Sign;
use crate::naming::host::Host;
use crate::owner::OwnerState;
use std::collections::HashMap;

impl OwnerState {
    /// Finds instances by address: among what clients publish, from one position on, then among
    /// persistent ones.
    pub(crate) fn look_at_signs(
        &self,
        clock: Clock,
        key: &ServiceKey,
        places: &[Place],
        from: u32,
    ) -> InspectionReply {
        let mut found = Vec::new();
        let Some(service) = self.service(key) else {
            return InspectionReply::Signs { found, next: None };
        };
        let wanted: HashMap<(&str, i32, &str), usize> =
            places.iter().zip(0..).map(|(of, n)| ((&*of.ip, of.port, &*of.cluster), n)).collect();
        let mut visits = 0;
        for (position, client, publication) in service.publishers.from(from) {
            if visits >= INSPECTION_VISITS_MAX {
                return InspectionReply::Signs { found, next: Some(position) };
            }
            visits += publication.hosts().len().max(1);
            for host in publication.hosts() {
                if let Some(number) = wanted.get(&(host.ip(), host.port(), host.cluster())) {
                    found.push((*number, self.sign_of_client(clock, key, client, host)));
                }
            }
        }
        if service.is_kept() {
            let sign = |of: &Place| self.sign_of_kept(clock, key, of);
            found.extend(places.iter().map(sign).enumerate());
        }
        InspectionReply::Signs { found, next: None }
    }

    fn sign_of_client(
        &self,
        clock: Clock,
        key: &ServiceKey,
        client: ClientKey,
        host: &Host,
    ) -> Sign {
        match client {
            ClientKey::Connection { home, slot, generation } => {
                Sign::Connection(ConnKey { home, slot, generation })
            }
            ClientKey::Heartbeats { .. } => match self.beat_row(key, host) {
                Some(row) => Sign::Beats {
                    last_ms: clock.unix_at(row.last_ms),
                    unhealthy_ms: row.unhealthy_ms.map(|at_ms| clock.unix_at(at_ms)),
                },
                None => Sign::Elsewhere,
            },
            ClientKey::Remote { .. } => Sign::Elsewhere,
        }
    }

    fn sign_of_kept(&self, clock: Clock, key: &ServiceKey, place: &Place) -> Sign {
        if self.is_checked_elsewhere(&place.ip, place.port) {
            return Sign::Elsewhere;
        }
        match self.checks().seen(key, &place.ip, place.port) {
            Some(seen) => Sign::Checked {
                unchecked: seen.unchecked,
                last: seen.last.map(|(outcome, at_ms)| (outcome, clock.unix_at(at_ms))),
                unhealthy_ms: seen.unhealthy_ms.map(|at_ms| clock.unix_at(at_ms)),
            },
            None => Sign::Kept,
        }
    }
}
