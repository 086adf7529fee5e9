//! Ephemeral instances that opt in to gRPC health checks (`instance-availability.md`, "gRPC health
//! checks").
//!
//! The node of their client checks them; other nodes get the result with the publication. An
//! instance that fails is hidden, not removed: its client would not register it again.

use crate::health::probe::Probe;
use crate::key::{ClientKey, ServiceKey};
use crate::message::event::Cause;
use crate::naming::host::{Host, Publication};
use crate::naming::services::{Service, ServiceId, Services};
use crate::owner::checker::{CheckedInstance, OF_CLIENT, Verdict};
use crate::owner::environment::Environment;
use crate::owner::health::HealthChecks;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::wheel::Wheel;

/// The address of an instance in its service.
pub type Address = (Box<str>, i32);

/// The addresses of a local client's instances that have opted in to checks.
fn asking(service: &Service, publisher: ClientKey) -> Vec<Address> {
    if !is_own(publisher) {
        return Vec::new();
    }
    let publication = service.publishers.get(publisher);
    let hosts = publication.into_iter().flat_map(|publication| publication.hosts());
    let hosts = hosts.filter(|host| host.asks_for_checks());
    hosts.map(|host| (host.ip().into(), host.port())).collect()
}

/// Whether a local client's publication has instances that have opted in.
pub fn asks(publisher: ClientKey, publication: &Publication) -> bool {
    is_own(publisher) && publication.hosts().iter().any(|host| host.asks_for_checks())
}

fn is_own(publisher: ClientKey) -> bool {
    !matches!(publisher, ClientKey::Remote { .. })
}

/// Whether any local client has an instance at this address that has opted in.
fn is_asking(service: &Service, ip: &str, port: i32) -> bool {
    let asks = |host: &Host| host.asks_for_checks() && host.is_at(ip, port);
    let mut all = service.publishers.from(0);
    all.any(|(_, client, publication)| is_own(client) && publication.hosts().iter().any(asks))
}

impl HealthChecks {
    /// The checked addresses of a client. Looks up its service only if any client has checks.
    pub fn checked_addresses<'a>(
        &self,
        publisher: ClientKey,
        service: impl FnOnce() -> Option<&'a Service>,
    ) -> Vec<Address> {
        let service = self.checks.has_clients().then(service).flatten();
        service.map_or_else(Vec::new, |service| asking(service, publisher))
    }

    /// Updates the checks after a local client's publication has changed: ends those of removed
    /// instances, and starts those of new ones.
    pub fn follow_asking(
        &mut self,
        now: Now,
        env: &Environment,
        wheel: &mut Wheel,
        (service, publisher): (&Service, ClientKey),
        before: &[Address],
    ) {
        let key = service.key.clone();
        let publication = service.publishers.get(publisher);
        let hosts = publication.into_iter().flat_map(|publication| publication.hosts());
        let wanted = hosts.filter_map(|host| {
            let (check_port, grpc_service) = host.grpc_check()?;
            Some((host.ip().into(), host.port(), check_port, grpc_service))
        });
        let wanted: Vec<(Box<str>, i32, i32, _)> = wanted.collect();
        let gone = before.iter().filter(|(ip, port)| !is_asking(service, ip, *port));
        let gone: Vec<&Address> = gone.collect();
        for (ip, port) in gone {
            self.checks.remove(&key, ip, *port);
        }
        for (ip, port, check_port, grpc_service) in wanted {
            let subject = CheckedInstance {
                service: &key,
                ip: &ip,
                port,
                check_port,
                probe: Some(Probe::Grpc(grpc_service)),
                healthy: true,
                revision: OF_CLIENT,
            };
            // Beyond the limit an instance is not checked.
            self.with_checks(now, env, wheel, |checks, means| checks.put(&subject, means));
        }
    }
}

/// Applies the result of a check.
pub fn judged(services: &mut ServiceTable, now: Now, verdict: &Verdict) {
    let Verdict { service, ip, port, standing } = verdict;
    for (id, client) in publishers_at(services, service, ip, *port) {
        services.change_publication(now, (id, client), Cause::HealthCheck, |publication| {
            publication.set_standing(ip, *port, *standing)
        });
    }
}

fn publishers_at(
    services: &Services,
    key: &ServiceKey,
    ip: &str,
    port: i32,
) -> Vec<(ServiceId, ClientKey)> {
    let Some(id) = services.find(key) else { return Vec::new() };
    let publishers = services.look(id).into_iter().flat_map(|of| of.publishers.from(0));
    let own = publishers.filter(|(_, client, _)| is_own(*client));
    let there =
        own.filter(|(.., publication)| publication.hosts().iter().any(|host| host.is_at(ip, port)));
    there.map(|(_, client, _)| (id, client)).collect()
}

#[cfg(test)]
mod tests;
