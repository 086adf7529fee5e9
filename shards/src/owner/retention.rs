//! Retained publications: those that stay listed while their clients move to another node.
//!
//! A publication is retained if its client was redirected ([`Flags::RETAINED`]) or its node has
//! departed. Each node independently drops it when the same addresses are registered again. A
//! retained publication never supersedes another one, and never adds an address to a serving node's
//! list: its client may have registered elsewhere and deregistered since. So every local
//! registration passes through this module.

use crate::distro::item::{self, Origin};
use crate::distro::limits::{HANDOVER_MS, RECONNECT_MS_PER_CLIENT, RECONNECT_WAIT_MS_MAX};
use crate::distro::registration::Registration;
use crate::distro::retention::{self, ExpiryDecision, Reach, Retained, decide, is_slow_sdk};
use crate::distro::{PurgeScope, Reply};
use crate::key::{ClientKey, PeerId, ServiceKey};
use crate::limits::{
    CLEANED_PER_TICK_MAX, DISTRO_COMPARE_MS, HEARTBEATS_PER_CORE_MAX, PURGE_VISITS_MAX,
    REPLACEMENT_SCAN_MAX, SECOND_RECONNECT_MS,
};
use crate::message::RetainReason;
use crate::message::event::Cause;
use crate::message::inspection::history::Origin as ChangeOrigin;
use crate::naming::host::{Host, Publication};
use crate::naming::services::{Service, ServiceId};
use crate::naming::version::Flags;
use crate::owner::context::Context;
use crate::owner::environment::OwnerEnv;
use nacre_types::absence::RECONNECT_MS;
use std::collections::{BTreeMap, HashMap, HashSet};

/// The maximum number of retained publications. Above it, an HTTP client that its node drops is not
/// retained, so clients that keep registering on nodes that then stop cannot exhaust memory.
pub(super) const HANDOVERS_MAX: usize = if cfg!(test) { 256 } else { HEARTBEATS_PER_CORE_MAX };

#[derive(Debug, Default)]
pub struct Retention {
    departed: Vec<PeerId>,
    /// Retained publications, keyed by deadline (in retention time) and then by sequence number.
    deadlines: BTreeMap<(u64, u32), MovingPublication>,
    sequence: u32,
    /// Publications that have just superseded a retained one, each with the time until which a
    /// disconnect is treated as part of the same reconnect.
    resumed: HashMap<(ServiceId, ClientKey), u64>,
    /// When the expired entries of `resumed` are next removed.
    resumed_sweep_ms: u64,
    /// Set only by the simulation: [`crate::settings::PlantedBug::SlowReturnExpires`].
    pub ignores_progress: bool,
}

/// A publication whose client is expected on another node.
#[derive(Debug, Clone, Copy)]
struct MovingPublication {
    id: ServiceId,
    client: ClientKey,
    since_ms: u64,
    cause: retention::Cause,
}

/// The publications that show where a client has gone. That of a peer may instead be one that the
/// client has left behind, because only a repair removes those.
#[derive(Debug, Clone, Copy)]
enum Witnesses {
    Local,
    /// Also those of peers, unless they arrived before the client's own.
    LocalOrLater,
}

impl Retention {
    fn next_sequence(&mut self) -> u32 {
        self.sequence = self.sequence.wrapping_add(1);
        self.sequence
    }

    fn schedule_expiry(&mut self, due_ms: u64, moving: MovingPublication) {
        let sequence = self.next_sequence();
        self.deadlines.insert((due_ms, sequence), moving);
    }

    pub(super) fn set_departed(&mut self, peer: PeerId, is_departed: bool) {
        self.departed.retain(|other| *other != peer);
        self.departed.extend(is_departed.then_some(peer));
    }

    /// The peers whose publications are all retained.
    pub(super) fn departed_peers(&self) -> impl Iterator<Item = PeerId> {
        self.departed.iter().copied().chain([PeerId::MOVING])
    }

    /// Whether a client that has disconnected had just re-registered, and so may be reconnecting.
    pub(super) fn take_reregistered_flag(
        &mut self,
        id: ServiceId,
        client: ClientKey,
        run_time_ms: u64,
    ) -> bool {
        self.resumed.remove(&(id, client)).is_some_and(|until_ms| run_time_ms < until_ms)
    }

    pub(super) fn has_just_moved(&self, id: ServiceId, client: ClientKey) -> bool {
        self.resumed.contains_key(&(id, client))
    }

    /// Whether a client may have come from a late node, which has not yet seen it leave.
    pub(super) fn may_have_given_up(cx: &Context<'_>, id: ServiceId, client: ClientKey) -> bool {
        let is_late = is_any_member_late(cx.env);
        let service =
            cx.services.get_ref(id).filter(|it| is_late && it.replicated_entry().is_some());
        let Some(publishers) = service.map(|it| &it.publishers) else { return false };
        let Some(own) = publishers.get(client) else { return false };

        let mut others = publishers.versioned().filter(|(other, ..)| *other != client);
        others.any(|(.., other)| own.hosts().iter().any(|host| publishes_address(other, host)))
    }

    pub(super) fn is_reconnecting(
        &self,
        id: ServiceId,
        service: &Service,
        matches: impl Fn(&Host) -> bool,
    ) -> bool {
        service.publishers.versioned().any(|(client, version, publication)| {
            (self.is_retained(client, version) || self.has_just_moved(id, client))
                && publication.hosts().iter().any(&matches)
        })
    }

    fn may_have_retained_publications(&self, service: &Service) -> bool {
        !self.departed.is_empty() || service.publishers.retained_count() > 0
    }

    /// Returns the client of each retained publication whose instances all pass `matches`.
    fn find_retained(&self, service: &Service, matches: impl Fn(&Host) -> bool) -> Vec<ClientKey> {
        let publishers = &service.publishers;
        let is_small = publishers.len() <= REPLACEMENT_SCAN_MAX;
        if !is_small && !(1..=REPLACEMENT_SCAN_MAX).contains(&publishers.retained_count()) {
            return Vec::new();
        }
        let retained = publishers.versioned().filter(|(client, version, _)| {
            Flags::RETAINED.are_set_in(*version) || is_small && self.is_from_departed_node(*client)
        });
        let matching =
            retained.filter(|(.., publication)| publication.hosts().iter().all(&matches));
        matching.map(|(client, ..)| client).collect()
    }

    /// Returns true if clients of other nodes now publish all addresses of a remote client. This
    /// holds even before this core learns that the client's node has departed.
    fn client_moved(
        &self,
        service: &Service,
        client: ClientKey,
        publication: &Publication,
        witnesses: Witnesses,
    ) -> bool {
        let ClientKey::Remote { peer, .. } = client else { return false };
        let publishers = &service.publishers;
        if publishers.len() > REPLACEMENT_SCAN_MAX {
            return false;
        }

        let own_position = publishers.versioned().position(|(other, ..)| other == client);
        let is_witness = |position: usize, other: ClientKey| match (other, witnesses) {
            (ClientKey::Remote { .. }, Witnesses::Local) => false,
            (ClientKey::Remote { .. }, Witnesses::LocalOrLater) => {
                !other.is_from(peer) && own_position.is_none_or(|own| own < position)
            }
            _ => true,
        };
        let is_published = |host: &Host| {
            let mut others = publishers.versioned().enumerate();
            others.any(|(position, (other, version, other_publication))| {
                is_witness(position, other)
                    && !self.is_retained(other, version)
                    && publishes_address(other_publication, host)
            })
        };
        publication.hosts().iter().all(is_published)
    }

    /// Whether a later registration has all addresses of a client. A late node may learn of that
    /// before it sees the client's old connection close.
    fn has_successor(&self, env: &OwnerEnv, service: &Service, client: ClientKey) -> bool {
        if service.publishers.len() > REPLACEMENT_SCAN_MAX {
            return false;
        }

        // Two nodes must not each drop their publication for that of the other. So only a later
        // arrival counts, and none from a peer whose changes may arrive after their successors.
        let visibility = env.reachability.conditions.visibility;
        let peers_may_lag = env.reachability.has_late_peer
            || !matches!(visibility, Reach::Complete | Reach::MemberUnreachable);
        let is_in_order =
            |other: ClientKey| !peers_may_lag || !matches!(other, ClientKey::Remote { .. });
        let mut later = service.publishers.versioned().skip_while(|(other, ..)| *other != client);
        let Some((.., own)) = later.next() else { return false };
        later.any(|(other, version, publication)| {
            is_in_order(other)
                && !self.is_retained(other, version)
                && own.hosts().iter().all(|host| publishes_address(publication, host))
        })
    }

    fn is_retained(&self, client: ClientKey, version: u32) -> bool {
        Flags::RETAINED.are_set_in(version) || self.is_from_departed_node(client)
    }

    fn is_from_departed_node(&self, client: ClientKey) -> bool {
        let has_departed = |peer| peer == PeerId::MOVING || self.departed.contains(&peer);
        matches!(client, ClientKey::Remote { peer, .. } if has_departed(peer))
    }

    /// Stores a local client's publication. Fails with Nacos' message if the service is persistent.
    pub fn store_local(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        publisher: ClientKey,
        publication: Box<Publication>,
    ) -> Result<ServiceId, String> {
        let id = cx.put_publication(key, publisher, publication, 0)?;
        self.supersede_and_replicate(cx, id, publisher);
        Ok(id)
    }

    /// Marks a local client's publication for retention. The grace period starts at its disconnect.
    pub(super) fn retain(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        client: ClientKey,
        reason: RetainReason,
    ) {
        let Some(id) = cx.services.find(key) else { return };
        let Some(service) = cx.services.get(id) else { return };
        let Some((before, _)) = service.publishers.get_with_version(client) else { return };
        let has_left = matches!(reason, RetainReason::Disconnected | RetainReason::Reconnecting);
        if has_left && self.has_successor(cx.env, service, client) {
            return supersede(cx, id, client);
        }

        let added =
            if reason == RetainReason::SlowRedo { Flags::SLOW_REDO } else { Flags::RETAINED };
        cx.services.set_flags(id, client, Flags::from_version(before) | added);

        let redirect_grace_ms = cx.env.rules.redirect_grace_ms;
        let grace_ms = match reason {
            RetainReason::Disconnected => redirect_grace_ms,
            RetainReason::Reconnecting => redirect_grace_ms.min(RECONNECT_MS),
            RetainReason::SlowRedo | RetainReason::Redirected => return,
        };
        let since_ms = cx.retention_time_ms();
        let cause = retention::Cause::Redirect { grace_ms };
        self.schedule_expiry(
            since_ms + grace_ms,
            MovingPublication { id, client, since_ms, cause },
        );
    }

    /// Replaces an HTTP client's publication by a local-only copy if its heartbeats may go to other
    /// nodes, so that it cannot override their registration. Returns true if it was replaced.
    pub(super) fn demote_to_local_copy(
        &mut self,
        cx: &mut Context<'_>,
        (id, client): (ServiceId, ClientKey),
    ) -> bool {
        let Some(service) = cx.services.get_ref(id) else { return false };
        // Skip large services: they are not scanned for superseded copies, so the copy would stay.
        let publication = service.publishers.get(client).cloned();
        let is_small = service.publishers.len() < REPLACEMENT_SCAN_MAX;
        let Some(publication) = publication.filter(|_| is_small) else { return false };
        let cause = retention::Cause::Redirect { grace_ms: HANDOVER_MS };
        let (key, orphan) = (service.key.clone(), self.new_orphan_key(cx, id, cause));
        let version = Flags::RETAINED.to_version(1);
        let is_copied = cx.put_publication(&key, orphan, Box::new(publication), version).is_ok();
        if is_copied {
            cx.remove_publication(id, client, Cause::Node);
        }
        is_copied
    }

    /// Allocates a client key for a publication that no node replicates.
    fn new_orphan_key(
        &mut self,
        cx: &Context<'_>,
        id: ServiceId,
        cause: retention::Cause,
    ) -> ClientKey {
        let (since_ms, slot) = (cx.retention_time_ms(), self.next_sequence());
        let client = ClientKey::Remote { peer: PeerId::MOVING, core: 0, slot, generation: 0 };
        let due_ms = since_ms + DISTRO_COMPARE_MS;
        self.schedule_expiry(due_ms, MovingPublication { id, client, since_ms, cause });
        client
    }

    /// Call this before removing a peer's publication that was deregistered, or whose client has
    /// exited. It was not left behind, so other peers' retained copies of it are obsolete.
    pub(super) fn drop_predecessors(&self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
        let service = cx.services.get_ref(id);
        let Some(service) = service.filter(|it| self.may_have_retained_publications(it)) else {
            return;
        };
        let Some((version, ended)) = service.publishers.get_with_version(client) else { return };
        let is_large = service.publishers.len() > REPLACEMENT_SCAN_MAX;
        if is_large || client.uses_heartbeats() || self.is_retained(client, version) {
            return;
        }

        for other in self.find_retained(service, |host| publishes_address(ended, host)) {
            if matches!(other, ClientKey::Remote { .. }) {
                cx.remove_publication(id, other, Cause::Node);
            }
        }
    }

    /// Handles a peer's removal of an instance. A removal without a tombstone means that an HTTP
    /// client moved to another node, so its instance stays listed until that node reports it.
    pub(super) fn on_peer_removal(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) {
        let Some(service) = cx.services.get_ref(id) else { return };
        let (ClientKey::Remote { core, slot, generation, .. }, Some(_)) =
            (client, Registration::from_client(client))
        else {
            return cx.remove_publication(id, client, Cause::Node);
        };
        let moving = ClientKey::Remote { peer: PeerId::MOVING, core, slot, generation };
        let Some((version, publication)) = service.publishers.get_with_version(client) else {
            return;
        };
        // Large services are not scanned for superseded instances, so they retain none.
        let is_large = service.publishers.len() > REPLACEMENT_SCAN_MAX;
        let has_capacity = cx.services.distro().is_some() && self.deadlines.len() < HANDOVERS_MAX;
        if is_large || !has_capacity || service.publishers.get(moving).is_some() {
            return cx.remove_publication(id, client, Cause::Node);
        }
        let cause =
            retention::Cause::Handover { timeout_ms: orphan_timeout_ms(cx.env, publication) };
        let since_ms = cx.retention_time_ms();
        let retained = MovingPublication { id, client: moving, since_ms, cause };
        self.schedule_expiry(since_ms + HANDOVER_MS, retained);
        cx.services.rekey_remote(id, client, moving, version);
    }

    /// Removes retained publications whose clients have not registered on another node in time.
    pub(super) fn expire_retained(&mut self, cx: &mut Context<'_>) {
        let run_time_ms = cx.run_time_ms();
        if run_time_ms >= self.resumed_sweep_ms {
            self.resumed_sweep_ms = run_time_ms + SECOND_RECONNECT_MS;
            self.resumed.retain(|_, until_ms| run_time_ms < *until_ms);
            self.resumed.shrink_to_fit();
        }

        let moving = self.deadlines.len() as u64 * u64::from(cx.env.map.cores);
        let reconnect_until_ms = match cx.env.reachability.awaits_clients {
            true => RECONNECT_WAIT_MS_MAX,
            false => (moving * RECONNECT_MS_PER_CLIENT).min(RECONNECT_WAIT_MS_MAX),
        };
        let now_ms = cx.retention_time_ms();
        let mut left = CLEANED_PER_TICK_MAX;
        while left > 0
            && let Some(first) = self.deadlines.first_entry()
            && first.key().0 <= now_ms
        {
            let moving @ MovingPublication { id, client, since_ms, cause } = first.remove();
            let service = cx.services.get_ref(id);
            let Some((version, _)) = service
                .and_then(|service_record| service_record.publishers.get_with_version(client))
            else {
                continue;
            };
            left -= 1;
            let retained = Retained {
                cause,
                is_slow_sdk: is_slow_sdk(client, version),
                reconnect_until_ms,
                elapsed_ms: now_ms.saturating_sub(since_ms),
            };
            match decide(retained, cx.env.reachability.conditions) {
                // Recheck before `until_ms`, because the cluster's conditions may improve earlier.
                ExpiryDecision::Keep { until_ms } => {
                    let at_ms = since_ms.saturating_add(until_ms).min(now_ms + DISTRO_COMPARE_MS);
                    self.schedule_expiry(at_ms, moving);
                }
                ExpiryDecision::Expire
                    if retained.elapsed_ms < RECONNECT_WAIT_MS_MAX
                        && !self.ignores_progress
                        && is_still_registering(cx, id, client) =>
                {
                    self.schedule_expiry(now_ms + DISTRO_COMPARE_MS, moving);
                }
                ExpiryDecision::Expire if matches!(client, ClientKey::Remote { .. }) => {
                    cx.remove_publication(id, client, Cause::Node);
                }
                ExpiryDecision::Expire => cx.remove_publication(id, client, Cause::Disconnect),
            }
        }
    }

    /// Drops the retained publications that a local client's registration supersedes.
    fn supersede_and_replicate(&mut self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
        if !self.drop_superseded_publications(cx, id, client) {
            return;
        }
        if !client.uses_heartbeats() {
            self.resumed.insert((id, client), cx.run_time_ms() + SECOND_RECONNECT_MS);
        }
        let Some((distro, service)) = cx.services.distro_and_service(id) else {
            return;
        };
        // Peers must see this registration even if it ends before the next batch of changes.
        let origin = Origin::from_client(client, cx.env.core).filter(|_| !client.uses_heartbeats());
        if let Some((origin, (version, publication))) =
            origin.zip(service.publishers.get_with_version(client))
        {
            distro.send_with_priority(
                &service.key,
                item::encode_put(&service.key, origin, version, publication),
            );
        }
    }

    /// Drops the retained publications whose addresses a client publishes now. Returns whether
    /// there were any.
    pub(super) fn drop_superseded_publications(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) -> bool {
        let service = cx.services.get_ref(id);
        let Some(service) = service.filter(|it| self.may_have_retained_publications(it)) else {
            return false;
        };
        let Some((version, new)) = service.publishers.get_with_version(client) else {
            return false;
        };
        if self.is_retained(client, version) {
            return false;
        }

        let superseded = self.find_retained(service, |host| publishes_address(new, host));
        superseded.iter().for_each(|client| supersede(cx, id, *client));
        !superseded.is_empty()
    }

    /// Drops the retained publications of an address that a local client deregistered without
    /// registering it again first, and notifies the peers.
    pub(super) fn drop_retained_and_notify_peers(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) {
        if self.drop_retained_at_address(cx, key, ip, port)
            && let Some(distro) = cx.services.distro_mut()
        {
            distro.send_with_priority(key, item::encode_released(key, ip, port));
        }
    }

    /// Drops the retained publications of an address. Returns whether there were any.
    pub(super) fn drop_retained_at_address(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        ip: &str,
        port: i32,
    ) -> bool {
        let Some(id) = cx.services.find(key) else { return false };
        let Some(service) = cx.services.get_ref(id) else { return false };
        let released = self.find_retained(service, |host| host.has_addr(ip, port));
        released.iter().for_each(|client| cx.remove_publication(id, *client, Cause::Node));
        !released.is_empty()
    }

    /// Returns true if a peer's publication is only retained (its client has left) and must not be
    /// listed. Also drops any earlier version of it that is listed.
    pub(super) fn reject_stale_retained(
        &mut self,
        cx: &mut Context<'_>,
        key: &ServiceKey,
        (client, version): (ClientKey, u32),
        publication: &Publication,
    ) -> bool {
        if !self.is_retained(client, version) {
            return false;
        }
        let has_started = cx.env.reachability.has_started;
        let Some(id) = cx.services.find(key) else { return has_started };
        let Some(service) = cx.services.get_ref(id) else { return has_started };
        let is_listed =
            || service.registered_hosts().any(|host| publishes_address(publication, host));

        // A running peer ends the retention itself, so a duplicate does not last. An unknown
        // publication has been superseded here, unless its registration has not arrived.
        let may_be_newest = has_started
            && !self.is_from_departed_node(client)
            && (service.publishers.get(client).is_some() || may_lack_changes(cx.env));
        let witnesses = if may_be_newest { Witnesses::Local } else { Witnesses::LocalOrLater };

        let has_moved = self.client_moved(service, client, publication, witnesses);
        let rejects = has_moved || has_started && !is_listed();
        if rejects {
            cx.remove_publication(id, client, Cause::Node);
        }
        rejects
    }

    /// Retains a publication that a peer dropped without sending a removal: its client may have
    /// moved to a node whose changes have not arrived yet. Returns true if retained.
    pub(super) fn retain_as_orphan(
        &mut self,
        cx: &mut Context<'_>,
        id: ServiceId,
        client: ClientKey,
    ) -> bool {
        let Some(service) = cx.services.get_ref(id) else { return false };
        let Some((version, publication)) = service.publishers.get_with_version(client) else {
            return false;
        };
        let may_move = Flags::RETAINED.are_set_in(version) || may_lack_changes(cx.env);
        if client.uses_heartbeats()
            || !may_move
            || self.client_moved(service, client, publication, Witnesses::LocalOrLater)
        {
            return false;
        }
        let orphan = self.new_orphan_key(cx, id, retention::Cause::Repair);
        cx.services.rekey_remote(id, client, orphan, Flags::RETAINED.to_version(1));
        true
    }

    /// Removes a page of a departed peer's publications.
    pub(super) fn purge_lost(
        &mut self,
        cx: &mut Context<'_>,
        peer: PeerId,
        from: u32,
        scope: PurgeScope,
    ) -> Reply {
        cx.with_removal_origin(ChangeOrigin::LostNode, |cx| self.purge_batch(cx, peer, from, scope))
    }

    fn purge_batch(
        &mut self,
        cx: &mut Context<'_>,
        peer: PeerId,
        from: u32,
        scope: PurgeScope,
    ) -> Reply {
        let (mut over_limit, mut kept) = (0, 0);
        let mut visited = 0;
        let mut end = from.saturating_add(CLEANED_PER_TICK_MAX as u32);
        let slots = from..end.min(cx.services.slot_count());
        for slot in slots {
            if visited >= PURGE_VISITS_MAX {
                end = slot;
                break;
            }

            let Some(service) = cx.services.at_slot(slot) else { continue };
            visited += service.publishers.len();
            let mut purged = Vec::new();
            let all = service.publishers.versioned();
            for (client, version, publication) in
                all.filter(|(publisher, ..)| publisher.is_from(peer))
            {
                let is_in_scope = match scope {
                    PurgeScope::Moved => {
                        self.client_moved(service, client, publication, Witnesses::LocalOrLater)
                    }
                    PurgeScope::Idle { .. }
                        if !client.uses_heartbeats() || Flags::DIRECT.are_set_in(version) =>
                    {
                        continue;
                    }
                    PurgeScope::Idle { idle_ms } => {
                        self.has_timed_out(cx.env, client, publication, idle_ms)
                    }
                    PurgeScope::WithinLossLimit | PurgeScope::ExceptSlowRedo => {
                        !is_slow_sdk(client, version)
                    }
                    PurgeScope::Slots(slots) => slots.contains(service.key.slot() as u16),
                    PurgeScope::All => true,
                };
                kept += u32::from(!is_in_scope);
                purged.extend(is_in_scope.then_some(client));
            }
            if purged.is_empty() {
                continue;
            }
            let is_sudden = !matches!(scope, PurgeScope::Moved | PurgeScope::Idle { .. })
                && loss_ratio(service, peer) > cx.env.rules.sudden_loss;
            over_limit += u32::from(is_sudden);
            let Some(id) = cx.services.find(&service.key.clone()) else { continue };
            for client in
                purged.into_iter().filter(|_| !is_sudden || scope != PurgeScope::WithinLossLimit)
            {
                self.purge(cx, id, client, scope);
            }
        }
        let next = (end < cx.services.slot_count()).then_some(end);
        if next.is_none() && scope == PurgeScope::All {
            self.set_departed(peer, false);
            if let Some(distro) = cx.services.distro_mut() {
                distro.remove_peer(peer);
            }
        }
        Reply::Purged { next, over_limit, kept }
    }

    fn purge(&mut self, cx: &mut Context<'_>, id: ServiceId, client: ClientKey, scope: PurgeScope) {
        let is_expiry = !matches!(scope, PurgeScope::Moved | PurgeScope::Slots(_));
        if is_expiry && cx.services.distro().is_some() && is_still_registering(cx, id, client) {
            let orphan = self.new_orphan_key(cx, id, retention::Cause::Repair);
            cx.services.rekey_remote(id, client, orphan, Flags::RETAINED.to_version(1));
        } else {
            cx.remove_publication(id, client, Cause::Node);
        }
    }

    /// Returns true if an HTTP client of a departed node has timed out. A heartbeat on any other
    /// node would have replaced this publication.
    fn has_timed_out(
        &self,
        env: &OwnerEnv,
        client: ClientKey,
        publication: &Publication,
        idle_ms: u64,
    ) -> bool {
        let cause =
            retention::Cause::HeartbeatTimeout { timeout_ms: orphan_timeout_ms(env, publication) };
        self.is_from_departed_node(client)
            && env.is_health_check_enabled()
            && Retained::new(cause, idle_ms).has_expired(env.reachability.conditions)
    }
}

/// The address by which a provider is recognized across its connections.
fn provider_address<'a>(
    cx: &'a Context<'_>,
    id: ServiceId,
    client: ClientKey,
) -> Option<(&'a str, i32)> {
    let host = cx.services.get_ref(id)?.publishers.get(client)?.hosts().first()?;
    (!client.uses_heartbeats()).then(|| (host.ip(), host.port()))
}

/// This core learns of its own lateness before the assessment of the cluster has it.
fn is_any_member_late(env: &OwnerEnv) -> bool {
    env.lateness.is_late() || env.reachability.conditions.is_late
}

/// Whether some changes of a member may not have arrived.
fn may_lack_changes(env: &OwnerEnv) -> bool {
    is_any_member_late(env) || env.reachability.conditions.visibility != Reach::Complete
}

/// Removes a publication whose client has registered it again, and notes that client's progress.
fn supersede(cx: &mut Context<'_>, id: ServiceId, client: ClientKey) {
    if let Some(address) = provider_address(cx, id, client) {
        let absences = cx.env.tables.local().absences();
        absences.record_reregistration(client, cx.now.tick_ms);
        absences.record_reregistration(address, cx.now.tick_ms);
    }
    cx.remove_publication(id, client, Cause::Node);
}

/// Whether the client of a retained publication has just registered another one again. SDKs do that
/// one at a time, so a provider of many services may need longer than the retention.
fn is_still_registering(cx: &Context<'_>, id: ServiceId, client: ClientKey) -> bool {
    let Some(address) = provider_address(cx, id, client) else { return false };
    let absences = cx.env.tables.local().absences();
    let progress_ms =
        absences.last_reregistration_ms(client).max(absences.last_reregistration_ms(address));

    let pause_ms = cx.env.rules.redirect_grace_ms.min(RECONNECT_MS);
    let was_delayed = cx.env.lateness.was_late_since(cx.now.tick_ms.saturating_sub(pause_ms));
    let timeout_ms = if was_delayed { RECONNECT_WAIT_MS_MAX } else { pause_ms };
    progress_ms > 0 && cx.now.tick_ms < progress_ms + timeout_ms
}

/// Returns the heartbeat timeout after which an ownerless HTTP client is removed.
fn orphan_timeout_ms(env: &OwnerEnv, publication: &Publication) -> u64 {
    let timeouts = publication.hosts().iter().map(|host| {
        let times = env.heartbeat_timeouts(host.heartbeat_times());
        if env.rules.expire_instance { times.timeout.min(times.delete) } else { times.delete }
    });
    timeouts.max().map_or(0, u64::from)
}

fn publishes_address(publication: &Publication, host: &Host) -> bool {
    publication.hosts().iter().any(|other| other.has_addr(host.ip(), host.port()))
}

/// Returns the fraction of a service's addresses that only clients of `peer` publish.
fn loss_ratio(service: &Service, peer: PeerId) -> f32 {
    let (mut lost, mut left) = (HashSet::new(), HashSet::new());
    for (_, client, publication) in service.publishers.iter_from(0) {
        let side = if client.is_from(peer) { &mut lost } else { &mut left };
        side.extend(publication.hosts().iter().map(|host| (host.ip(), host.port())));
    }
    lost.retain(|address| !left.contains(address));
    lost.len() as f32 / (lost.len() + left.len()).max(1) as f32
}
