//! Ephemeral instances that opt in to health checks (`health-checks.md`).
//!
//! The client's node runs the checks, and replicates the results with the publication. A failing
//! instance is hidden instead of removed, because its client would not register it again.
//! A repeated registration, on any node, keeps that status until a check passes.

use crate::key::{ClientKey, ConnKey, ServiceKey};
use crate::message::event::Cause;
use crate::message::inspection::diagnosis::FailedCheck;
use crate::naming::host::{CheckStatus, Host, Publication};
use crate::naming::services::{Service, ServiceId, Services};
use crate::owner::checker::{CheckedInstance, EPHEMERAL_REVISION, EphemeralCheckResult};
use crate::owner::environment::OwnerEnv;
use crate::owner::health::HealthChecks;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::wheel::Wheel;

pub type Address = (Box<str>, i32);

fn health_checked_addresses(service: &Service, publisher: ClientKey) -> Vec<Address> {
    if !is_local(publisher) {
        return Vec::new();
    }
    let publication = service.publishers.get(publisher);
    let hosts = publication.into_iter().flat_map(|publication| publication.hosts());
    let hosts = hosts.filter(|host| host.opts_in_to_checks());
    hosts.map(|host| (host.ip().into(), host.port())).collect()
}

pub fn has_opted_in_instance(publisher: ClientKey, publication: &Publication) -> bool {
    is_local(publisher) && publication.hosts().iter().any(|host| host.opts_in_to_checks())
}

fn is_local(publisher: ClientKey) -> bool {
    !matches!(publisher, ClientKey::Remote { .. })
}

fn is_address_opted_in(service: &Service, ip: &str, port: i32) -> bool {
    let is_match = |host: &Host| host.opts_in_to_checks() && host.has_addr(ip, port);
    let mut all = service.publishers.at_address(ip, port);
    all.any(|it| is_local(it.client) && it.publication.hosts().iter().any(is_match))
}

/// The instances that fail their check at the addresses of a publication.
fn failing_instances<'a>(service: &'a Service, publication: &Publication) -> Vec<&'a Host> {
    let mut failing = Vec::new();
    for new in publication.hosts() {
        let listings = service.publishers.at_address(new.ip(), new.port());
        let hosts = listings.flat_map(|it| it.publication.hosts());
        failing.extend(hosts.filter(|old| {
            old.has_addr(new.ip(), new.port()) && old.check_status() != CheckStatus::Healthy
        }));
    }
    failing
}

impl HealthChecks {
    /// Gives the instances of a new publication the failures that their addresses already have.
    /// One that this node does not check has none, because nothing would ever clear them.
    pub fn inherit_failures(
        &self,
        env: &OwnerEnv,
        service: &Service,
        publication: &mut Publication,
    ) {
        for old in failing_instances(service, publication) {
            let is_same = |new: &Host| {
                new.has_addr(old.ip(), old.port()) && new.requested_check() == old.requested_check()
            };
            if !publication.hosts().iter().any(is_same) {
                continue;
            }

            let is_checked = env.is_health_check_enabled()
                && self.checks.can_check_ephemeral(old.ip(), &env.rules.probe_policy);
            let status = if is_checked { old.check_status() } else { CheckStatus::Healthy };
            publication.set_check_status(old.ip(), old.port(), status);
        }
    }

    /// Returns a client's health-checked addresses. Skips `service` if no ephemeral check exists.
    pub fn checked_addresses<'a>(
        &self,
        publisher: ClientKey,
        service: impl FnOnce() -> Option<&'a Service>,
    ) -> Vec<Address> {
        let service = self.checks.checks_ephemeral_instances().then(service).flatten();
        service.map_or_else(Vec::new, |service| health_checked_addresses(service, publisher))
    }

    pub fn update_client_checks(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        wheel: &mut Wheel,
        (service, publisher): (&Service, ClientKey),
        before: &[Address],
    ) {
        let key = service.key.clone();
        let publication = service.publishers.get(publisher);
        let hosts = publication.into_iter().flat_map(|publication| publication.hosts());
        let removed = before.iter().filter(|(ip, port)| !is_address_opted_in(service, ip, *port));
        let removed: Vec<&Address> = removed.collect();
        for (ip, port) in removed {
            self.checks.remove_instance(&key, ip, *port);
        }
        for host in hosts {
            let Some((check_port, probe)) = host.requested_check() else { continue };
            let instance = CheckedInstance {
                service: &key,
                ip: host.ip(),
                port: host.port(),
                check_port,
                probe,
                healthy: true,
                revision: EPHEMERAL_REVISION,
            };
            // Instances above the limit are not health-checked.
            self.with_scheduler(now, env, wheel, |checks, context| {
                checks.upsert(&instance, context);
                checks.resume_failures(&instance, host.check_status(), context);
            });
        }
    }
}

pub fn apply_check_result(services: &mut ServiceTable, now: Now, result: &EphemeralCheckResult) {
    let EphemeralCheckResult { service, ip, port, status } = result;
    for (id, client) in local_publishers_at(services, service, ip, *port) {
        services.change_publication(now, (id, client), Cause::HealthCheck, |publication| {
            publication.set_check_status(ip, *port, *status)
        });
    }
}

/// Returns a connection that has registered the instance.
pub fn find_connection(services: &Services, check: &FailedCheck) -> Option<ConnKey> {
    let FailedCheck { service, instance, .. } = check;
    let publishers = local_publishers_at(services, service, &instance.ip, instance.port);
    publishers.into_iter().find_map(|(_, client)| match client {
        ClientKey::Connection { home, slot, generation } => {
            Some(ConnKey { home, slot, generation })
        }
        _ => None,
    })
}

fn local_publishers_at(
    services: &Services,
    key: &ServiceKey,
    ip: &str,
    port: i32,
) -> Vec<(ServiceId, ClientKey)> {
    let Some(id) = services.find(key) else { return Vec::new() };
    let publishers =
        services.get_ref(id).into_iter().flat_map(|service| service.publishers.iter_from(0));
    let local = publishers.filter(|(_, client, _)| is_local(*client));
    let matching = local
        .filter(|(.., publication)| publication.hosts().iter().any(|host| host.has_addr(ip, port)));
    matching.map(|(_, client, _)| (id, client)).collect()
}

#[cfg(test)]
mod tests;
