//! The publications of a departed node, or of this node's previous run. They are too many for a
//! wait each, so the core sweeps its services whenever one of them may have expired.

use super::waits::{new_wait, with_client_progress};
use super::{Retention, add_flags};
use crate::distro::link::SlotRange;
use crate::distro::sweep::{Sweep, SweepReport};
use crate::key::{ClientKey, PeerId};
use crate::limits::{CLEANED_PER_TICK_MAX, MEMBER_TIMEOUT_MS, PURGE_VISITS_MAX};
use crate::naming::publishers::Listing;
use crate::naming::services::Service;
use crate::naming::version::Flags;
use crate::owner::context::Context;
use crate::presence::limits::{RECONNECTING_MIN, RETENTION_REPORT_MS, SHORT_DELAYS_MS_MAX};
use crate::presence::{
    Absence, ClusterState, Elapsed, Evidence, Reason, Removal, Returns, Verdict, Wait, judge,
};
use crate::settings::PlantedBug;
use std::cell::OnceCell;
use std::collections::HashSet;
use std::ops::Range;

/// A pass is followed by a pause of one millisecond for this many publications that it has visited.
const VISITS_PER_PAUSE_MS: u64 = 200;

#[derive(Debug, Default)]
pub(super) struct DepartedNode {
    /// The service at which the current pass continues; `None` between two passes.
    cursor: Option<u32>,
    visited: u64,
    /// The lowest `age_ms` at which a verdict of the last pass can change, in that pass's state.
    due_age_ms: u64,
    cluster: ClusterState,
    /// No pass starts before this time.
    pause_end_ms: u64,
    /// Whether a pass has looked for the clients that had moved before the departure was noticed.
    is_reviewed: bool,
    /// Whether any pass, and whether a completed one, has deferred a sudden loss.
    is_deferring: bool,
    has_deferred: bool,
    /// When this core learned that the node had at least [`RECONNECTING_MIN`] instances.
    fleet_since_ms: Option<u64>,
    /// Whether that many are still missing, and keep returning.
    awaits_clients: bool,
    /// The real time since the node's last message.
    age_ms: u64,
    /// The instances that have waited for too long, in the last pass and in the current one.
    pub overdue: usize,
    overdue_so_far: usize,
}

impl DepartedNode {
    /// The time since a client of the node last returned, if it had a large fleet.
    fn fleet_progress(&self, cx: &Context<'_>, peer: PeerId) -> Option<Elapsed> {
        let returned_ms = cx.env.tables.local().absences().last_return_from_ms(peer);
        Some(cx.elapsed(returned_ms.max(self.fleet_since_ms?)))
    }

    fn begin_pass_if_due(&mut self, tick_ms: u64, cluster: ClusterState) {
        let is_due = self.age_ms >= self.due_age_ms || cluster != self.cluster;
        if self.cursor.is_none() && is_due && tick_ms >= self.pause_end_ms {
            (self.cursor, self.visited) = (Some(0), 0);
            (self.due_age_ms, self.cluster) = (u64::MAX, cluster);
        }
    }
}

/// What all publications of one page have in common.
struct Page {
    peer: PeerId,
    elapsed: Elapsed,
    returns: Returns,
    cluster: ClusterState,
    needs_review: bool,
}

/// The verdicts on a peer's publications of one service.
#[derive(Default)]
struct ServiceVerdicts {
    changes: Vec<(ClientKey, Verdict)>,
    remaining_ms: Option<u64>,
    overdue: usize,
    /// Whether the service exceeds the sudden-loss limit, once that has mattered.
    is_sudden: OnceCell<bool>,
}

impl Retention {
    pub fn set_departed(&mut self, peer: PeerId, is_departed: bool) {
        match is_departed {
            true => _ = self.departed.entry(peer).or_default(),
            false => _ = self.departed.remove(&peer),
        }
    }

    /// The time since a client last returned, while many clients of a departed node are missing.
    /// They may delay any other client.
    pub(super) fn returning_fleet(&self, cx: &Context<'_>) -> Option<Elapsed> {
        let fleets = self.departed.iter().filter(|(_, node)| node.awaits_clients);
        let progress = fleets.filter_map(|(peer, node)| node.fleet_progress(cx, *peer));
        progress.min_by_key(|since| since.real_ms)
    }

    /// Judges a page of a departed node's publications, if a pass is due or in progress.
    pub fn sweep(&mut self, cx: &mut Context<'_>, sweep: Sweep) -> SweepReport {
        let Sweep { peer, absent_ms, outstanding } = sweep;
        let (tick_ms, cluster) = (cx.now.tick_ms, cx.env.cluster());
        let left = |cx: &Context<'_>| cx.services.retained.of_peer(peer) as u32;
        let Some(node) = self.departed.get_mut(&peer) else {
            return SweepReport { left: left(cx), ..SweepReport::default() };
        };

        // The node may have departed before this process started.
        let mut elapsed = cx.elapsed(tick_ms.saturating_sub(absent_ms));
        elapsed.real_ms += absent_ms.saturating_sub(tick_ms);
        if outstanding >= RECONNECTING_MIN && (absent_ms == 0 || node.fleet_since_ms.is_none()) {
            node.fleet_since_ms = Some(tick_ms);
        }
        let fleet = node.fleet_progress(cx, peer);
        let returns = Returns { outstanding, fleet, ..Returns::default() };
        node.awaits_clients =
            outstanding >= RECONNECTING_MIN && returns.fleet_remaining_ms(elapsed) > 0;

        node.age_ms = elapsed.real_ms;
        if left(cx) > 0 {
            node.begin_pass_if_due(tick_ms, cluster);
        }

        let mut report = SweepReport {
            awaits_clients: node.awaits_clients,
            counted_ms: elapsed.counted_ms(SHORT_DELAYS_MS_MAX),
            ..SweepReport::default()
        };
        if let Some(from) = node.cursor {
            let page = Page { peer, elapsed, returns, cluster, needs_review: !node.is_reviewed };
            self.sweep_page(cx, &page, from, &mut report);
        }
        SweepReport { left: left(cx), ..report }
    }

    fn sweep_page(&mut self, cx: &mut Context<'_>, page: &Page, from: u32, out: &mut SweepReport) {
        let (slots, visited) = page_of_services(cx, from);
        let (mut remaining_ms, mut deferred, mut overdue) = (u64::MAX, 0, 0);
        for slot in slots.clone() {
            let Some(service) = cx.services.at_slot(slot) else { continue };
            let verdicts = self.judge_service(cx, service, page);
            remaining_ms = remaining_ms.min(verdicts.remaining_ms.unwrap_or(u64::MAX));
            overdue += verdicts.overdue;

            let is_expiry = |verdict: Verdict| {
                verdict.removal().is_some_and(|it| it.reason() == Reason::Expired)
            };
            let has_expired = verdicts.changes.iter().any(|(_, verdict)| is_expiry(*verdict));
            let is_sudden = verdicts.is_sudden.get() == Some(&true);
            out.has_expired |= has_expired;
            out.sudden_losses += u32::from(is_sudden && has_expired);
            deferred += u32::from(is_sudden && !has_expired);

            let id = (!verdicts.changes.is_empty()).then(|| cx.services.find(&service.key));
            let Some(id) = id.flatten() else { continue };
            for (client, verdict) in verdicts.changes {
                match verdict.removal() {
                    Some(removal) => self.remove(cx, id, client, removal),
                    None => {
                        // The flag makes the digests differ, should the node return.
                        add_flags(cx, id, client, Flags::RETAINED);
                        cx.set_healthy(id, client, false);
                    }
                }
            }
        }

        let Some(node) = self.departed.get_mut(&page.peer) else { return };
        out.deferred_losses = if node.has_deferred { 0 } else { deferred };
        out.has_more = slots.end < cx.services.slot_count();
        node.due_age_ms = node.due_age_ms.min(node.age_ms.saturating_add(remaining_ms));
        node.visited += visited as u64;
        node.overdue_so_far += overdue;
        node.is_deferring |= deferred > 0;
        node.cursor = out.has_more.then_some(slots.end);
        if !out.has_more {
            node.overdue = std::mem::take(&mut node.overdue_so_far);
            node.pause_end_ms = cx.now.tick_ms + node.visited / VISITS_PER_PAUSE_MS;
            (node.is_reviewed, node.has_deferred) = (true, node.is_deferring);
        }
    }

    fn judge_service(&self, cx: &Context<'_>, service: &Service, page: &Page) -> ServiceVerdicts {
        let mut verdicts = ServiceVerdicts::default();
        for listing in service.publishers.listings().filter(|it| it.client.is_from(page.peer)) {
            let remaining_ms = match self.judge_listing(cx, (service, listing), page, &verdicts) {
                Verdict::Wait { remaining_ms } => {
                    let report_in_ms = ms_until_report(cx, service, listing, page);
                    let instances = listing.publication.hosts().len();
                    verdicts.overdue += if report_in_ms == 0 { instances } else { 0 };
                    remaining_ms.min(report_in_ms.max(MEMBER_TIMEOUT_MS))
                }
                Verdict::MarkUnhealthy => {
                    verdicts.changes.push((listing.client, Verdict::MarkUnhealthy));
                    0
                }
                verdict => {
                    verdicts.changes.push((listing.client, verdict));
                    continue;
                }
            };
            verdicts.remaining_ms =
                Some(remaining_ms.min(verdicts.remaining_ms.unwrap_or(u64::MAX)));
        }
        verdicts
    }

    fn judge_listing(
        &self,
        cx: &Context<'_>,
        (service, listing): (&Service, Listing<'_>),
        page: &Page,
        verdicts: &ServiceVerdicts,
    ) -> Verdict {
        let (claim, cluster) = (self.claim_of(listing), &page.cluster);
        if page.needs_review {
            let has_successor =
                self.has_successor(service, (listing.client, claim), listing.publication, cluster);
            let evidence = Evidence::Reviewed { has_successor, is_address_listed: true };
            if let verdict @ Verdict::Remove(_) = judge(claim, evidence, cluster) {
                return verdict;
            }
        }

        if listing.client.uses_heartbeats() && !cx.env.has_bug(PlantedBug::DepartureIgnoresTimeouts)
        {
            return judge(claim, Evidence::Waited(silence(cx, service, listing, page)), cluster);
        }

        // The evidence for a longer wait is costly, so it is collected only when it matters.
        let verdict = |is_sudden, returns| {
            let wait =
                Wait { returns, ..Wait::new(Absence::NodeDeparted { is_sudden }, page.elapsed) };
            judge(claim, Evidence::Waited(wait), cluster)
        };
        match verdict(false, page.returns) {
            Verdict::Remove(_) => {
                let is_sudden = verdicts.is_sudden.get_or_init(|| {
                    page.peer != PeerId::PREVIOUS_RUN
                        && loss_ratio(service, page.peer) > cx.env.rules.sudden_loss
                });
                verdict(*is_sudden, with_client_progress(cx, listing, page.returns))
            }
            wait => wait,
        }
    }

    /// Removes a page of a peer's publications, either in `slots` or all of them. Returns the
    /// position of the next page.
    pub fn purge(
        &mut self,
        cx: &mut Context<'_>,
        (peer, slots): (PeerId, Option<SlotRange>),
        from: u32,
        removal: Removal,
    ) -> Option<u32> {
        let (page, _) = page_of_services(cx, from);
        for slot in page.clone() {
            let Some(service) = cx.services.at_slot(slot) else { continue };
            if slots.is_some_and(|slots| !slots.contains(service.key.slot() as u16)) {
                continue;
            }
            let clients = service.publishers.listings().map(|it| it.client);
            let clients: Vec<_> = clients.filter(|client| client.is_from(peer)).collect();
            let id = (!clients.is_empty()).then(|| cx.services.find(&service.key));
            let Some(id) = id.flatten() else { continue };
            clients.into_iter().for_each(|client| cx.remove_publication(id, client, removal));
        }

        let next = (page.end < cx.services.slot_count()).then_some(page.end);
        if next.is_none() && slots.is_none() {
            self.set_departed(peer, false);
            if let Some(distro) = cx.services.distro_mut() {
                distro.remove_peer(peer);
            }
        }
        next
    }
}

/// An HTTP client that is within its own timeouts is not waited for.
fn ms_until_report(cx: &Context<'_>, service: &Service, listing: Listing<'_>, page: &Page) -> u64 {
    let own_ms = match listing.client.uses_heartbeats() {
        true => silence(cx, service, listing, page).heartbeats.removal_ms,
        false => 0,
    };
    RETENTION_REPORT_MS.max(own_ms + MEMBER_TIMEOUT_MS).saturating_sub(page.elapsed.real_ms)
}

/// The evidence about an HTTP client. A heartbeat on any other node would have replaced its copy.
fn silence(cx: &Context<'_>, service: &Service, listing: Listing<'_>, page: &Page) -> Wait {
    let is_cut_off = Flags::DIRECT.are_set_in(listing.version)
        || page.peer == PeerId::PREVIOUS_RUN
        || !cx.env.is_health_check_enabled();
    let mut wait = new_wait(cx, service, listing, Absence::Silent { is_cut_off }, page.elapsed);

    // Its heartbeats could not succeed until the departure was noticed.
    let heartbeats = &mut wait.heartbeats;
    heartbeats.unhealthy_ms = heartbeats.unhealthy_ms.map(|ms| ms + MEMBER_TIMEOUT_MS);
    heartbeats.removal_ms += MEMBER_TIMEOUT_MS;
    Wait { returns: page.returns, ..wait }
}

/// Returns the services of the page that starts at `from`, and the number of their publications.
fn page_of_services(cx: &Context<'_>, from: u32) -> (Range<u32>, usize) {
    let last = from.saturating_add(CLEANED_PER_TICK_MAX as u32).min(cx.services.slot_count());
    let (mut end, mut visited) = (from, 0);
    while end < last && visited < PURGE_VISITS_MAX {
        visited += cx.services.at_slot(end).map_or(0, |service| service.publishers.len());
        end += 1;
    }
    (from..end, visited)
}

/// Returns the fraction of a service's addresses that only clients of `peer` publish.
fn loss_ratio(service: &Service, peer: PeerId) -> f32 {
    let (mut lost, mut left) = (HashSet::new(), HashSet::new());
    for Listing { client, publication, .. } in service.publishers.listings() {
        let side = if client.is_from(peer) { &mut lost } else { &mut left };
        side.extend(publication.hosts().iter().map(|host| (host.ip(), host.port())));
    }
    lost.retain(|address| !left.contains(address));
    lost.len() as f32 / (lost.len() + left.len()).max(1) as f32
}
