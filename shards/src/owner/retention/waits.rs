//! The waits for single clients: those that have left this node, and copies without a node.

use super::{DepartedNode, Retention};
use crate::distro::address_hash;
use crate::key::{ClientKey, PeerId};
use crate::limits::{DISTRO_COMPARE_MS, TIMERS_PER_TURN_MAX};
use crate::naming::publishers::Listing;
use crate::naming::services::{Service, ServiceId};
use crate::owner::context::Context;
use crate::owner::table::ServiceTable;
use crate::presence::limits::RETENTION_REPORT_MS;
use crate::presence::{Absence, ClusterState, Elapsed, Evidence, Returns, Verdict, Wait, judge};
use crate::settings::PlantedBug;
use nacre_types::absence::RECONNECT_MS;
use std::collections::BTreeMap;

/// Limits the repeated checks of extended waits, so that they do not add to an overload.
const RECHECKS_PER_MS: u64 = 20;

/// Due times are rounded up to this, so that a core wakes up rarely for them.
const GRANULARITY_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct Waits {
    /// Keyed by the time of the next check, and then by a sequence number.
    entries: BTreeMap<(u64, u32), Entry>,
    sequence: u32,
    /// The first key of `entries`. Every turn asks for it.
    next_due_ms: Option<u64>,
    /// The instances of the entries that are older than [`RETENTION_REPORT_MS`].
    overdue: usize,
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    id: ServiceId,
    client: ClientKey,
    absence: Absence,
    since_ms: u64,
    /// Its part of [`Waits::overdue`].
    overdue: u32,
}

impl Waits {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    fn insert(&mut self, due_ms: u64, entry: Entry) {
        let due_ms = due_ms.next_multiple_of(GRANULARITY_MS);
        self.sequence = self.sequence.wrapping_add(1);
        self.entries.insert((due_ms, self.sequence), entry);
        self.next_due_ms = Some(self.next_due_ms.map_or(due_ms, |next| next.min(due_ms)));
        self.overdue += entry.overdue as usize;
    }

    fn pop_due(&mut self, tick_ms: u64) -> Option<Entry> {
        self.next_due_ms.filter(|due_ms| *due_ms <= tick_ms)?;
        let (_, entry) = self.entries.pop_first()?;
        self.next_due_ms = self.entries.first_key_value().map(|(key, _)| key.0);
        self.overdue -= entry.overdue as usize;
        Some(entry)
    }
}

impl Retention {
    pub(super) fn add_wait(
        &mut self,
        cx: &Context<'_>,
        id: ServiceId,
        client: ClientKey,
        absence: Absence,
    ) {
        let since_ms = cx.now.tick_ms;
        let Some(service) = cx.services.get_ref(id) else { return };
        let Some(listing) = service.publishers.listing(client) else { return };

        // No wait is shorter than in a healthy cluster.
        let evidence = Evidence::Waited(Wait::new(absence, Elapsed::default()));
        let wait_ms = match judge(self.claim_of(listing), evidence, &ClusterState::default()) {
            Verdict::Wait { remaining_ms } => remaining_ms.min(RETENTION_REPORT_MS),
            _ => 0,
        };
        self.waits.insert(since_ms + wait_ms, Entry { id, client, absence, since_ms, overdue: 0 });
    }

    pub fn next_due_ms(&self) -> Option<u64> {
        self.waits.next_due_ms
    }

    /// Judges a bounded number of the waits that are due. Returns true if there were any.
    pub fn check_waits(&mut self, cx: &mut Context<'_>) -> bool {
        let fleet = self.returning_fleet(cx);
        for checked in 0..TIMERS_PER_TURN_MAX {
            let outstanding = self.waits.len() as u32 * u32::from(cx.env.map.cores);
            let Some(entry) = self.waits.pop_due(cx.now.tick_ms) else { return checked > 0 };
            self.check_wait(cx, entry, Returns { outstanding, fleet, ..Returns::default() });
        }
        true
    }

    fn check_wait(&mut self, cx: &mut Context<'_>, entry: Entry, returns: Returns) {
        let Some(service) = cx.services.get_ref(entry.id) else { return };
        let Some(listing) = service.publishers.listing(entry.client) else { return };

        let elapsed = cx.elapsed(entry.since_ms);
        let returns = with_client_progress(cx, listing, returns);
        let wait = Wait { returns, ..new_wait(cx, service, listing, entry.absence, elapsed) };
        match judge(self.claim_of(listing), Evidence::Waited(wait), &cx.env.cluster()) {
            Verdict::Wait { remaining_ms } => {
                let is_overdue = elapsed.real_ms >= RETENTION_REPORT_MS;
                let overdue = if is_overdue { listing.publication.hosts().len() as u32 } else { 0 };

                // The state of the cluster may improve earlier.
                let delay_ms = remaining_ms.min(DISTRO_COMPARE_MS);
                let delay_ms = delay_ms.max(self.waits.len() as u64 / RECHECKS_PER_MS);
                self.waits.insert(cx.now.tick_ms + delay_ms, Entry { overdue, ..entry });
            }
            Verdict::Remove(removal) => self.remove(cx, entry.id, entry.client, removal),
            other => debug_assert!(false, "{other:?} after {:?}", entry.absence),
        }
    }

    /// The number of retained instances, and how many of them have been so for too long.
    pub fn counts(&self, services: &ServiceTable) -> (usize, usize) {
        let retained = services.retained.total(|peer| self.is_without_node(peer));
        let overdue = |(peer, node): (&PeerId, &DepartedNode)| {
            node.overdue.min(services.retained.of_peer(*peer))
        };
        let of_nodes: usize = self.departed.iter().map(overdue).sum();
        (retained, retained.min(self.waits.overdue + of_nodes))
    }
}

/// Creates the evidence of a wait, with the timeouts of an HTTP client.
pub(super) fn new_wait(
    cx: &Context<'_>,
    service: &Service,
    listing: Listing<'_>,
    absence: Absence,
    elapsed: Elapsed,
) -> Wait {
    let wait = Wait::new(absence, elapsed);
    let host = listing.publication.hosts().first().filter(|_| listing.client.uses_heartbeats());
    let Some(host) = host else { return wait };

    let times = cx.env.heartbeat_timeouts(service.apply_override(host).heartbeat_times());
    let can_fail = host.healthy() && cx.env.is_health_check_enabled();
    let address = address_hash(host.ip(), host.port());
    Wait { heartbeats: cx.env.heartbeat_wait(cx.now, address, times, can_fail), ..wait }
}

/// The address by which a gRPC provider is recognized across its connections.
fn provider_address(listing: Listing<'_>) -> Option<(&str, i32)> {
    let host = listing.publication.hosts().first()?;
    (!listing.client.uses_heartbeats()).then(|| (host.ip(), host.port()))
}

/// Notes that the client of a retained publication has registered it again. The provider's other
/// services are on other cores, so all cores share this.
pub(super) fn record_return(cx: &Context<'_>, id: ServiceId, client: ClientKey) {
    let listing = cx.services.get_ref(id).and_then(|it| it.publishers.listing(client));
    let Some(address) = listing.and_then(provider_address) else { return };

    let absences = cx.env.tables.local().absences();
    absences.record_reregistration(client, cx.now.tick_ms);
    absences.record_reregistration(address, cx.now.tick_ms);
    if let ClientKey::Remote { peer, .. } = client
        && peer != PeerId::MOVING
    {
        absences.record_return_from(peer, cx.now.tick_ms);
    }
}

pub(super) fn with_client_progress(
    cx: &Context<'_>,
    listing: Listing<'_>,
    returns: Returns,
) -> Returns {
    let address = provider_address(listing);
    let Some(address) = address.filter(|_| !cx.env.has_bug(PlantedBug::SlowReturnExpires)) else {
        return returns;
    };

    let absences = cx.env.tables.local().absences();
    let by_client_ms = absences.last_reregistration_ms(listing.client);
    let at_ms = by_client_ms.max(absences.last_reregistration_ms(address));
    let pause_ms = cx.env.rules.redirect_grace_ms.min(RECONNECT_MS);
    Returns { client: (at_ms > 0).then(|| cx.elapsed(at_ms)), pause_ms, ..returns }
}
