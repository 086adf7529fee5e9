//! Conflict resolution for HTTP clients: if several nodes have a registration of one address, the
//! latest wins everywhere. A node can therefore take over a client without any coordination.

use crate::distro::Route;
use crate::distro::registration::Registration;
use crate::key::{ClientKey, ServiceKey};
use crate::message::checked_call::InstanceAddr;
use crate::naming::host::{HeartbeatTimes, Host, Publication};
use crate::naming::publishers::Listing;
use crate::naming::services::{Service, ServiceId};
use crate::naming::version::Flags;
use crate::owner::context::Context;
use crate::owner::environment::OwnerEnv;
use crate::owner::heartbeats::Heartbeats;
use crate::owner::retention::Retention;
use crate::presence::{Arrival, Evidence, judge, supersedes};
use crate::settings::PlantedBug;

/// The registrations of HTTP clients at an address. An instance of the previous run has no id.
fn registrations_at<'a>(
    env: &OwnerEnv,
    service: &'a Service,
    (ip, port): (&'a str, i32),
) -> impl Iterator<Item = (Option<Registration>, Listing<'a>)> + use<'a> {
    let is_searched =
        !env.has_bug(PlantedBug::LargeServiceIsNotSearched) || service.publishers.len() <= 16;
    let listings = service.publishers.at_address(ip, port);
    let of_heartbeats = listings.filter(move |it| is_searched && it.client.uses_heartbeats());
    of_heartbeats.map(|it| (Registration::from_client(it.client), it))
}

/// Ignores the health, which each node judges itself for a copy without an owner.
fn has_same_data(publication: &Publication, host: &Host) -> bool {
    let mut copy = publication.clone();
    copy.set_healthy(host.healthy());
    copy.hosts() == std::slice::from_ref(host)
}

impl Heartbeats {
    /// Creates a registration of an address that is ordered after all known ones.
    pub fn new_registration(
        &self,
        cx: &Context<'_>,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) -> Registration {
        let Some(distro) = cx.services.distro() else {
            return self.unique_registration(cx, cx.now.unix_ms, key, ip, port);
        };
        let service = cx.services.service(key);
        let existing =
            service.into_iter().flat_map(|service| registrations_at(cx.env, service, (ip, port)));
        let existing = existing
            .filter_map(|(registration, ..)| registration)
            .chain(self.tombstones.lookup(key, ip, port));
        let next_ms = existing.map(|registration| registration.time_ms() + 1).max();
        self.unique_registration(
            cx,
            distro.clock_ms(cx.now).max(next_ms.unwrap_or(0)),
            key,
            ip,
            port,
        )
    }

    /// Creates a registration just after the address's tombstone, so that it loses to any live one.
    pub(super) fn earliest_registration(
        &self,
        cx: &Context<'_>,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) -> Registration {
        let last = self.tombstones.lookup(key, ip, port);
        self.unique_registration(cx, last.map_or(0, |last| last.time_ms() + 1), key, ip, port)
    }

    /// Creates a registration at `time_ms`, or just after if it collides with another address's
    /// (rare).
    pub(super) fn unique_registration(
        &self,
        cx: &Context<'_>,
        at_ms: u64,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) -> Registration {
        let node = cx.env.members.as_ref().map_or(0, |members| members.local);
        let service = cx.services.service(key);
        let is_free = |registration: &Registration| {
            service
                .is_none_or(|service| service.publishers.get(registration.client_key()).is_none())
        };
        let mut all = (at_ms..).map(|at_ms| Registration::new(at_ms, ip, port, node));
        all.find(is_free).expect("more times than instances")
    }

    /// Finds a heartbeat instance of another node or of the previous run, and creates a
    /// registration to take it over. Asking the client to re-register would be wrong: old Java
    /// clients resend their initial data, losing later updates.
    pub(super) fn find_remote_instance(
        &self,
        cx: &Context<'_>,
        key: &ServiceKey,
        address: &InstanceAddr,
    ) -> Option<(Host, HeartbeatTimes, Registration)> {
        let service = cx.services.get_ref(cx.services.find(key)?)?;
        let remote = registrations_at(cx.env, service, (&address.ip, address.port));
        let remote = remote.filter(|(_, it)| matches!(it.client, ClientKey::Remote { .. }));
        let (latest, listing) = remote.max_by_key(|(latest, _)| *latest)?;
        let host = listing.publication.hosts().first()?;
        let (ip, port) = (&address.ip, address.port);
        let registration = match latest {
            // Timestamp the takeover just after the copy, so the client's next registration wins.
            Some(latest) => self.unique_registration(cx, latest.time_ms() + 1, key, ip, port),
            None => self.new_registration(cx, key, ip, port),
        };
        Some((host.clone().into_ephemeral(), host.heartbeat_times(), registration))
    }

    /// Replicates the `DIRECT` flag, which says that a client sends heartbeats only to this node.
    /// Peers need the flag if this node becomes unreachable.
    pub(super) fn replicate_direct_flag(&mut self, cx: &mut Context<'_>, id: ServiceId, at: u32) {
        let is_direct = self.table.route(at) == Route::DIRECT;
        let flags = if is_direct { Flags::DIRECT } else { Flags::NONE };
        if cx.services.distro().is_some() {
            cx.services.set_flags(id, self.table.publisher_key(at), flags);
        }
    }

    /// Whether a remote client's registration is the latest known for its address. If so, the
    /// caller must remove earlier ones with [`Self::remove_superseded`].
    pub fn is_latest_registration(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        key: &ServiceKey,
        client: ClientKey,
        publication: &Publication,
    ) -> bool {
        let Some(registration) = Registration::from_client(client) else { return true };
        let [host] = publication.hosts() else { return true };
        let (ip, port) = (host.ip(), host.port());
        cx.env.record_heartbeat(cx.now, (ip, port));
        if let Some(distro) = cx.services.distro_mut() {
            distro.observe_peer_timestamp(cx.now, registration.time_ms());
            let last = self.tombstones.lookup(key, ip, port);
            if let Some(end) = last.filter(|end| registration <= *end) {
                distro.send_tombstone(key, ip, port, end);
                return false;
            }
        }
        let Some(id) = cx.services.find(key) else { return true };
        if let Some(at) = self.table.find(id, ip, port)
            && self.table.latest_registration(at) >= registration
        {
            // Two nodes that take a client over together rarely choose the same id. Choose again.
            if self.table.latest_registration(at) == registration {
                let next = self.unique_registration(cx, registration.time_ms() + 1, key, ip, port);
                self.table.set_latest_registration(at, next);
            }

            // The local registration wins. If it is a repeat, peers lack it, so replicate it.
            self.rekey_client(cx, id, at);
            return false;
        }
        let Some(service) = cx.services.get_ref(id) else { return true };
        if service.publishers.get(client).is_some() {
            return true;
        }
        // A copy that no node owns will expire, so it must not block an identical registration.
        let is_copy = |other: Listing<'_>| {
            !retention.claim_of(other).is_live() && has_same_data(other.publication, host)
        };
        let (claim, cluster) = (retention.claim(client, 0, Arrival::Now), cx.env.cluster());
        registrations_at(cx.env, service, (ip, port)).all(|(_, other)| {
            is_copy(other) || !supersedes(retention.claim_of(other), claim, &cluster)
        })
    }

    /// Removes the earlier registrations of a newly registered client's address.
    pub fn remove_superseded(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        id: ServiceId,
        client: ClientKey,
    ) {
        let Some(registration) = Registration::from_client(client) else { return };
        let service = cx.services.get_ref(id).filter(|_| cx.services.distro().is_some());
        let hosts = service.and_then(|it| it.publishers.get(client)).map(Publication::hosts);
        let Some([host]) = hosts else { return };

        let (ip, port) = (host.ip().to_owned(), host.port());
        self.remove_registrations_before(cx, retention, (id, &ip, port), registration, false);
    }

    fn remove_registrations_before(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        (id, ip, port): (ServiceId, &str, i32),
        cutoff: Registration,
        is_local_request: bool,
    ) {
        let by = retention.claim(cutoff.client_key(), 0, Arrival::Now);
        let evidence = Evidence::Contested { by, is_local_request };
        // Peers do not know of a repeated registration, and would reject the first one forever.
        if let Some(at) = self.table.find(id, ip, port)
            && !self.remove_on(cx, retention, (id, at), evidence)
            && self.table.replicated_registration(at) < cutoff
            && !cx.env.has_bug(PlantedBug::RepeatIsNotReplicated)
        {
            self.rekey_client(cx, id, at);
        }

        let may_have_copies =
            |it: &&Service| cx.services.distro().is_some() || retention.may_have_retained(it);
        let Some(service) = cx.services.get_ref(id).filter(may_have_copies) else { return };
        let copies = registrations_at(cx.env, service, (ip, port)).map(|(_, it)| it);
        let copies = copies.filter(|it| matches!(it.client, ClientKey::Remote { .. }));

        let cluster = cx.env.cluster();
        let removal = |it| judge(retention.claim_of(it), evidence, &cluster).removal();
        let removals: Vec<_> = copies.filter_map(|it| Some((it.client, removal(it)?))).collect();
        removals.into_iter().for_each(|(client, it)| cx.remove_publication(id, client, it));
    }

    /// Removes an address's registrations made up to time `end`, and records a tombstone.
    pub fn apply_tombstone(
        &mut self,
        cx: &mut Context<'_>,
        retention: &Retention,
        (key, ip, port): (&ServiceKey, &str, i32),
        end: Registration,
        is_local_request: bool,
    ) {
        if let Some(distro) = cx.services.distro_mut() {
            distro.observe_peer_timestamp(cx.now, end.time_ms());
            self.tombstones.insert(cx.now.tick_ms, (key, ip, port), end);
        }
        if let Some(id) = cx.services.find(key) {
            let address = (id, ip, port);
            self.remove_registrations_before(
                cx,
                retention,
                address,
                end.successor(),
                is_local_request,
            );
        }
    }

    /// Sends a tombstone for an expired instance, so peers do not assume it moved to another node.
    pub(super) fn send_tombstone(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) {
        let Some((distro, service)) = cx.services.distro_and_service(id) else {
            return;
        };
        let hosts = service.publishers.get(client).map(Publication::hosts);
        if let (Some([host]), Some(end)) = (hosts, Registration::from_client(client)) {
            distro.send_tombstone(&service.key, host.ip(), host.port(), end);
        }
    }

    pub fn expire_tombstones(&mut self, now_ms: u64) {
        self.tombstones.expire(now_ms);
    }

    /// Derives a client's key from its latest registration, and replicates the new key.
    pub(super) fn rekey_client(&mut self, cx: &mut Context<'_>, id: ServiceId, at: u32) {
        let before = self.table.publisher_key(at);
        cx.services.change_local_client_key(id, before, self.table.update_client_key(at));
    }
}

#[cfg(test)]
mod tests;
