//! Collects the evidence about publications, and carries out the verdicts of [`presence::judge`].
//!
//! A retained publication stays listed while its client moves to another node. Each node drops it
//! independently when the same addresses are registered again. So every local registration passes
//! through this module.

mod departed;
mod endings;
mod waits;

use crate::distro::item;
use crate::distro::registration::Registration;
use crate::key::{ClientKey, PeerId, ServiceKey};
use crate::limits::{HEARTBEATS_PER_CORE_MAX, SECOND_RECONNECT_MS};
use crate::message::RetainReason;
use crate::naming::host::{Host, Publication};
use crate::naming::publishers::Listing;
use crate::naming::services::{Service, ServiceId};
use crate::naming::version::Flags;
use crate::owner::context::Context;
use crate::presence::{
    self, Absence, Arrival, Claim, ClientKind, ClusterState, Evidence, Presence, Reason, Removal,
    Verdict, judge,
};
use departed::DepartedNode;
use endings::Endings;
use std::collections::{BTreeMap, HashMap};
use waits::Waits;

/// The maximum number of retained publications. Above it, an HTTP client that its node drops is not
/// retained, so clients that keep registering on nodes that then stop cannot exhaust memory.
pub(super) const HANDOVERS_MAX: usize = if cfg!(test) { 256 } else { HEARTBEATS_PER_CORE_MAX };

#[derive(Debug, Default)]
pub struct Retention {
    departed: BTreeMap<PeerId, DepartedNode>,
    waits: Waits,
    endings: Endings,
    /// The number of copies that have got a key of [`PeerId::MOVING`].
    orphan_count: u32,
    /// Publications that have just superseded a retained one, each with the time until which a
    /// disconnect is treated as part of the same reconnect.
    resumed: HashMap<(ServiceId, ClientKey), u64>,
    /// When the expired entries of `resumed` are next removed.
    resumed_sweep_ms: u64,
}

/// Reading claims.
impl Retention {
    /// The only place that interprets the flag in a version, and the departure of a node.
    pub(super) fn claim(&self, client: ClientKey, version: u32, arrival: Arrival) -> Claim {
        let peer = match client {
            ClientKey::Remote { peer, .. } => Some(peer),
            _ => None,
        };
        let presence = match peer {
            Some(peer) if self.is_without_node(peer) => Presence::Orphaned,
            _ if Flags::RETAINED.are_set_in(version) => Presence::Retained,
            _ => Presence::Live,
        };
        let kind = match client.uses_heartbeats() {
            true => {
                let registration = Registration::from_client(client).map(Registration::to_u64);
                ClientKind::Heartbeats { registration }
            }
            false => ClientKind::Connected { is_slow_sdk: Flags::SLOW_REDO.are_set_in(version) },
        };
        Claim { presence, peer, kind, arrival }
    }

    pub(super) fn claim_of(&self, listing: Listing<'_>) -> Claim {
        self.claim(listing.client, listing.version, Arrival::Position(listing.position))
    }

    fn is_without_node(&self, peer: PeerId) -> bool {
        peer == PeerId::MOVING || self.departed.contains_key(&peer)
    }

    pub(super) fn may_have_retained(&self, service: &Service) -> bool {
        !self.departed.is_empty() || service.publishers.retained_count() > 0
    }

    /// Whether the claims of other, live clients supersede `claim` at all of its addresses.
    fn has_successor(
        &self,
        service: &Service,
        (client, claim): (ClientKey, Claim),
        publication: &Publication,
        cluster: &ClusterState,
    ) -> bool {
        publication.hosts().iter().all(|host| {
            let listings = service.publishers.at_address(host.ip(), host.port());
            let mut others = listings.filter(|it| it.client != client).map(|it| self.claim_of(it));
            others.any(|other| other.is_live() && presence::supersedes(other, claim, cluster))
        })
    }

    /// Judges the publications that have no addresses but `addresses`.
    fn find_removals(
        &self,
        service: &Service,
        addresses: &[(&str, i32)],
        evidence: Evidence,
        cluster: &ClusterState,
    ) -> Vec<(ClientKey, Removal)> {
        let is_covered = |host: &Host| addresses.contains(&(host.ip(), host.port()));
        let mut removals = Vec::new();
        for (ip, port) in addresses {
            for other in service.publishers.at_address(ip, *port) {
                let hosts = other.publication.hosts();
                if hosts[0].has_addr(ip, *port)
                    && let Some(removal) = judge(self.claim_of(other), evidence, cluster).removal()
                    && hosts.iter().all(is_covered)
                {
                    removals.push((other.client, removal));
                }
            }
        }
        removals
    }

    pub(super) fn has_just_moved(&self, id: ServiceId, client: ClientKey) -> bool {
        self.resumed.contains_key(&(id, client))
    }

    pub(super) fn is_reconnecting(
        &self,
        id: ServiceId,
        service: &Service,
        matches: impl Fn(&Host) -> bool,
    ) -> bool {
        service.publishers.listings().any(|listing| {
            (!self.claim_of(listing).is_live() || self.has_just_moved(id, listing.client))
                && listing.publication.hosts().iter().any(&matches)
        })
    }
}

/// Evidence from the clients of this node.
impl Retention {
    /// Stores a local client's publication. Fails with Nacos' message if the service is persistent.
    pub fn store_local(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        publisher: ClientKey,
        publication: Box<Publication>,
    ) -> Result<ServiceId, String> {
        let id = cx.put_publication(key, publisher, publication, 0)?;
        let has_superseded = self.on_registered(cx, id, publisher);
        if !publisher.uses_heartbeats() && (has_superseded || may_have_given_up(cx, id, publisher))
        {
            self.resumed.insert((id, publisher), cx.run_time_ms() + SECOND_RECONNECT_MS);
            send_ahead(cx, id, publisher);
        }
        Ok(id)
    }

    /// Drops the retained publications whose addresses a client has just registered, on any node.
    /// Returns whether there were any.
    pub(super) fn on_registered(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) -> bool {
        let service = cx.services.get_ref(id);
        let service = service.filter(|it| self.may_have_retained(it));
        let Some((service, new)) =
            service.and_then(|it| Some((it, it.publishers.listing(client)?)))
        else {
            return false;
        };

        let by = self.claim(client, new.version, Arrival::Now);
        let evidence = Evidence::Contested { by, is_local_request: false };
        let addresses = addresses_of(new.publication);
        let mut removals = self.find_removals(service, &addresses, evidence, &cx.env.cluster());
        // `Heartbeats` removes this node's own HTTP clients, together with their records.
        removals.retain(|(other, _)| !matches!(other, ClientKey::Heartbeats { .. }));
        self.remove_all(cx, id, &removals)
    }

    /// Handles a deregistration of a local gRPC client, or its exit.
    pub(super) fn on_withdrawn(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
        is_request: bool,
    ) {
        let resumed_until_ms = self.resumed.remove(&(id, client));
        let has_just_moved = resumed_until_ms.is_some_and(|at_ms| cx.run_time_ms() < at_ms);
        let evidence = match is_request {
            true => Evidence::Deregistered,
            false => Evidence::Exited {
                has_just_moved,
                has_successor: has_just_moved && self.has_moved(cx, id, client, Presence::Retained),
                grace_ms: cx.env.rules.redirect_grace_ms,
            },
        };
        self.apply(cx, id, client, evidence);
    }

    /// Handles a sign that a local gRPC client is leaving its connection, or may do so slowly.
    pub(super) fn retain(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        client: ClientKey,
        reason: RetainReason,
    ) {
        let Some(id) = cx.services.find(key) else { return };
        let grace_ms = cx.env.rules.redirect_grace_ms;
        let absence = match reason {
            RetainReason::SlowRedo => return add_flags(cx, id, client, Flags::SLOW_REDO),
            RetainReason::Redirected => return add_flags(cx, id, client, Flags::RETAINED),
            RetainReason::Disconnected => Absence::Disconnected { grace_ms },
            RetainReason::Abandoned { pause_ms, was_overloaded } => {
                Absence::Abandoned { grace_ms: grace_ms + u64::from(pause_ms), was_overloaded }
            }
        };

        let has_successor = self.has_moved(cx, id, client, Presence::Retained);
        self.apply(cx, id, client, Evidence::Lost { has_successor, absence });
    }

    /// Handles the deregistration of an address that a local client had not registered again.
    pub(super) fn on_released_locally(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        (ip, port): (&str, i32),
    ) {
        self.endings.record(cx.env, key, (ip, port));
        if self.on_released(cx, key, (ip, port), true)
            && let Some(distro) = cx.services.distro_mut()
        {
            distro.send_with_priority(key, item::encode_released(key, ip, port));
        }
    }

    /// Drops the retained publications of an address. Returns whether there were any.
    pub(super) fn on_released(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        address: (&str, i32),
        is_local_request: bool,
    ) -> bool {
        let Some((id, service)) = cx.services.find(key).zip(cx.services.service(key)) else {
            return false;
        };
        if !self.may_have_retained(service) {
            return false;
        }

        let evidence = Evidence::Released { is_local_request };
        let removals = self.find_removals(service, &[address], evidence, &cx.env.cluster());
        self.remove_all(cx, id, &removals)
    }
}

/// Evidence from other nodes.
impl Retention {
    /// Whether a publication that a peer has sent may be listed. If not, its earlier version goes.
    pub(super) fn admits(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        (client, version): (ClientKey, u32),
        publication: &Publication,
    ) -> bool {
        let claim = self.claim(client, version, Arrival::Unlisted);
        if claim.is_live() {
            return true;
        }

        let (service, cluster) = (cx.services.service(key), cx.env.cluster());
        let earlier = service.and_then(|it| it.publishers.listing(client));
        let arrival = earlier.map_or(Arrival::Unlisted, |it| Arrival::Position(it.position));
        let claim = Claim { arrival, ..claim };
        let has_successor = service
            .is_some_and(|it| self.has_successor(it, (client, claim), publication, &cluster));
        let is_address_listed = service.is_some_and(|it| lists_any_address(it, publication));

        let evidence = Evidence::Reviewed { has_successor, is_address_listed };
        let Some(removal) = judge(claim, evidence, &cluster).removal() else { return true };
        if let Some(id) = cx.services.find(key) {
            cx.remove_publication(id, client, removal);
        }
        if !is_address_listed {
            self.endings.notify_peers(cx, key, publication);
        }
        false
    }

    /// Handles a peer's removal of a publication.
    pub(super) fn on_peer_removal(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) {
        self.drop_predecessors(cx, id, client);
        self.apply(cx, id, client, Evidence::PeerRemoved { can_retain: self.can_retain(cx) });
    }

    /// A live gRPC client that has deregistered or exited has not left its publication behind, so
    /// the other peers' retained ones of the same addresses are obsolete.
    fn drop_predecessors(&mut self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
        let service = cx.services.get_ref(id);
        let service = service.filter(|it| self.may_have_retained(it));
        let Some((service, ended)) =
            service.and_then(|it| Some((it, it.publishers.listing(client)?)))
        else {
            return;
        };
        if client.uses_heartbeats() || !self.claim_of(ended).is_live() {
            return;
        }

        let evidence = Evidence::Released { is_local_request: false };
        let addresses = addresses_of(ended.publication);
        let mut removals = self.find_removals(service, &addresses, evidence, &cx.env.cluster());
        removals.retain(|(other, _)| matches!(other, ClientKey::Remote { .. }));
        self.remove_all(cx, id, &removals);
    }

    /// Handles a publication that a repair shows to be gone from its node.
    pub(super) fn on_peer_drop(&mut self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
        let has_successor = self.has_moved(cx, id, client, Presence::Orphaned);
        let can_retain = self.can_retain(cx);
        self.apply(cx, id, client, Evidence::PeerDropped { has_successor, can_retain });
    }

    fn can_retain(&self, cx: &Context<'_>) -> bool {
        cx.services.distro().is_some() && self.waits.len() < HANDOVERS_MAX
    }

    /// Whether a listed publication has a successor, now that it has become `presence`.
    fn has_moved(
        &self,
        cx: &Context<'_>,
        id: ServiceId,
        client: ClientKey,
        presence: Presence,
    ) -> bool {
        let Some(service) = cx.services.get_ref(id) else { return false };
        let Some(own) = service.publishers.listing(client) else { return false };
        let claim = Claim { presence, ..self.claim_of(own) };
        self.has_successor(service, (client, claim), own.publication, &cx.env.cluster())
    }
}

/// Carrying out verdicts.
impl Retention {
    fn apply(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
        evidence: Evidence,
    ) {
        let listing = cx.services.get_ref(id).and_then(|it| it.publishers.listing(client));
        let Some(claim) = listing.map(|it| self.claim_of(it)) else { return };

        match judge(claim, evidence, &cx.env.cluster()) {
            Verdict::Remove(removal) => self.remove(cx, id, client, removal),
            Verdict::Retain(absence) => self.begin_wait(cx, id, client, absence),
            Verdict::Keep | Verdict::Wait { .. } | Verdict::MarkUnhealthy => {}
        }
    }

    /// A local gRPC client's publication stays replicated. Any other becomes a copy that only this
    /// node has, so that it cannot override a registration on another node.
    pub(super) fn begin_wait(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
        absence: Absence,
    ) {
        if matches!(client, ClientKey::Connection { .. }) {
            add_flags(cx, id, client, Flags::RETAINED);
            return self.add_wait(cx, id, client, absence);
        }

        let orphan = self.orphan_key(client);
        if cx.services.get_ref(id).is_some_and(|it| it.publishers.get(orphan).is_some()) {
            return self.apply(cx, id, client, Evidence::PeerRemoved { can_retain: false });
        }
        cx.orphan_publication(id, client, orphan);
        self.add_wait(cx, id, orphan, absence);
    }

    /// The copy of an HTTP client keeps its registration, so that a heartbeat can take it over.
    fn orphan_key(&mut self, client: ClientKey) -> ClientKey {
        let (core, slot, generation) = match Registration::from_client(client) {
            Some(registration) => {
                let number = registration.to_u64();
                (ClientKey::HEARTBEAT_FLAG, (number >> 32) as u32, number as u32)
            }
            None => {
                self.orphan_count = self.orphan_count.wrapping_add(1);
                (0, self.orphan_count, 0)
            }
        };
        ClientKey::Remote { peer: PeerId::MOVING, core, slot, generation }
    }

    fn remove(&mut self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey, removal: Removal) {
        match removal.reason() {
            Reason::Superseded => waits::record_return(cx, id, client),
            Reason::Deregistered | Reason::Disconnected => self.endings.record_all(cx, id, client),
            _ => {}
        }
        cx.remove_publication(id, client, removal);
    }

    fn remove_all(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        removals: &[(ClientKey, Removal)],
    ) -> bool {
        removals.iter().for_each(|(client, removal)| self.remove(cx, id, *client, *removal));
        !removals.is_empty()
    }

    /// Forgets what is no longer needed. Call it about once a second.
    pub(super) fn tick(&mut self, cx: &Context<'_>) {
        self.endings.tick(cx);

        let run_time_ms = cx.run_time_ms();
        if run_time_ms >= self.resumed_sweep_ms {
            self.resumed_sweep_ms = run_time_ms + SECOND_RECONNECT_MS;
            self.resumed.retain(|_, until_ms| run_time_ms < *until_ms);
            self.resumed.shrink_to_fit();
        }
    }
}

/// Whether a client may have come from a late node, which has not yet seen it leave.
fn may_have_given_up(cx: &Context<'_>, id: ServiceId, client: ClientKey) -> bool {
    let service = cx.env.cluster().is_late.then(|| cx.services.get_ref(id)).flatten();
    let Some(publishers) = service.map(|it| &it.publishers) else { return false };

    let hosts = publishers.get(client).map(Publication::hosts).unwrap_or_default();
    let mut listings = hosts.iter().flat_map(|host| publishers.at_address(host.ip(), host.port()));
    listings.any(|other| other.client != client)
}

fn add_flags(cx: &mut Context<'_>, id: ServiceId, client: ClientKey, added: Flags) {
    let listing = cx.services.get_ref(id).and_then(|it| it.publishers.listing(client));
    if let Some(version) = listing.map(|it| it.version) {
        cx.services.set_flags(id, client, Flags::from_version(version) | added);
    }
}

/// Peers must see a registration that ends a retention, even if it ends before the next batch.
fn send_ahead(cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
    let Some((distro, service)) = cx.services.distro_and_service(id) else { return };
    if let Some(own) = service.publishers.listing(client) {
        distro.send_move(&service.key, own);
    }
}

fn addresses_of(publication: &Publication) -> Vec<(&str, i32)> {
    publication.hosts().iter().map(|host| (host.ip(), host.port())).collect()
}

fn lists_any_address(service: &Service, publication: &Publication) -> bool {
    let mut hosts = publication.hosts().iter();
    hosts.any(|host| service.publishers.at_address(host.ip(), host.port()).next().is_some())
}
