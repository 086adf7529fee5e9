//! Orders revisions across nodes, so that a client that switches nodes keeps the newer list.

use super::ServiceTable;
use crate::distro::limits::REVISION_LEAP_MS;
use crate::key::ClientKey;
use crate::limits::{CHANGES_PER_TURN_MAX, DISTRO_COMPARE_MS, RECONNECT_GAP_MS};
use crate::naming::host::Publication;
use crate::naming::services::{Service, ServiceId};
use crate::owner::environment::OwnerEnv;
use crate::presence::Reach;
use crate::time::Now;
use std::collections::BTreeMap;

/// A revision floor that is ahead of the clock advances at the clock's rate divided by this factor.
/// Revisions thus still order changes across nodes, and the clock eventually catches up.
const FLOOR_SLOWDOWN: u64 = 2;

/// The time that a node gets to remove retained instances after it stops being isolated.
const CLEANUP_MS: u64 = DISTRO_COMPARE_MS + 1_000;

/// The maximum expected delay with which a peer applies a change.
const PEER_LAG_MS: u64 = 3_000;

#[derive(Debug, Default)]
pub(super) struct RevisionState {
    /// Monotonic time up to which the revision floor has advanced.
    floor_tick_ms: Option<u64>,
    /// Services with a deferred revision bump, by slot. New subscribers keep their cached lists.
    deferred: BTreeMap<u32, ServiceId>,
    /// Monotonic time at which the deferred revisions are assigned.
    deferred_until_ms: u64,
}

fn is_isolated(env: &OwnerEnv) -> bool {
    env.reachability.conditions.visibility == Reach::Isolated
}

/// Returns true if another client publishes identical instances, so that adding or removing this
/// publication needs no new revision. Checked only for HTTP clients and on isolated nodes, because
/// it needs an index. A node that loses its peers takes over HTTP clients and redirects providers;
/// neither may make it push an unchanged list over a subscriber's newer one.
pub(super) fn is_redundant_publication(
    env: &OwnerEnv,
    service: &Service,
    publisher: ClientKey,
    publication: &Publication,
) -> bool {
    let is_checked = is_isolated(env) || publisher.uses_heartbeats() && env.members.is_some();
    let Some(host) = publication.hosts().first().filter(|_| is_checked) else { return false };

    let mut others = service.publishers.at_address(host.ip(), host.port());
    others.any(|it| it.client != publisher && it.publication.hosts() == publication.hosts())
}

/// The monotonic time of the last change to a service or to the linked sources that it includes.
fn last_change_ms(service: &Service) -> u64 {
    let sources = service.linked.iter().flat_map(|part| part.selection.included_sources());
    let copied_ms = sources.filter_map(|it| Some(it.copy.as_ref()?.paced_until_ms));
    copied_ms.fold(service.changed_ms, u64::max)
}

impl ServiceTable {
    /// Keeps new revisions above `revision`, which clients may know from another run or node.
    pub fn set_revision_floor(&mut self, revision: u64) {
        self.changes.floor = self.changes.floor.max(revision);
        self.services.raise_revision_floor(revision);
    }

    /// The highest instance list revision that this core has served.
    pub fn highest_revision(&self) -> u64 {
        self.changes
            .revision
            .max(self.services.max_creation_revision())
            .max(self.services.revision_floor() + 1)
    }

    /// Makes all further revisions higher than a peer's. If the peer's revision is far ahead of the
    /// clock, a starting node also bumps the services that it loaded from the log.
    pub fn adopt_peer_revision(&mut self, now: Now, env: &OwnerEnv, revision: u64) {
        self.advance_revision_floor(now);
        let is_leap = revision > self.changes.floor.max(now.unix_ms) + REVISION_LEAP_MS;
        self.set_revision_floor(revision);
        if is_leap && !env.reachability.conditions.has_started {
            for id in self.services.ids() {
                if let Some(service) = self.services.get_mut(id) {
                    self.changes.record_change(now, id, service);
                }
            }
        }
    }

    /// Raises a service's revision above any that a subscriber (connected `age_ms` ago) may have
    /// received from another node, because clients ignore lower revisions. One bump suffices for
    /// all clients connected so far, so they can share one encoded instance list.
    pub fn bump_for_subscriber(&mut self, now: Now, env: &OwnerEnv, id: ServiceId, age_ms: u32) {
        let Some(until_ms) = self.divergent_until_ms(now, env, id) else { return };
        let age_ms = u64::from(age_ms).max(now.tick_ms.saturating_sub(until_ms));
        self.advance_revision_floor(now);
        // If the floor is ahead of the local clock, it estimates a peer's clock.
        let left_ms = match self.changes.floor {
            floor if floor > now.unix_ms => floor.saturating_sub(age_ms / FLOOR_SLOWDOWN),
            _ => now.unix_ms.saturating_sub(age_ms),
        };
        if let Some(service) = self.services.get_mut(id).filter(|it| it.revision < left_ms) {
            // Only bump the revision: recording a change would postpone an empty service's cleanup.
            self.changes.bump_revision(now, id, service);
        }
    }

    /// The last monotonic time at which another node may have served a different instance list.
    fn divergent_until_ms(&self, now: Now, env: &OwnerEnv, id: ServiceId) -> Option<u64> {
        if env.reachability.peers_may_differ {
            return Some(now.tick_ms);
        }
        let service = self.services.get_ref(id).filter(|_| self.distro().is_some())?;
        // A node drops a linked source service only after a delay, and only if it has served it.
        let delay_ms = service.linked.as_ref().and_then(|part| part.selection.removal_delay_ms());
        let removed_ms = delay_ms.map(|delay_ms| last_change_ms(service) + delay_ms);
        // A node without subscribers does not track removed links, so use the last rule change.
        removed_ms.max(self.links.rules_changed_ms).map(|at_ms| at_ms + PEER_LAG_MS)
    }

    /// Defers a service's revision bump if the node is isolated and the service has not changed
    /// recently, because no new subscriber can then have an older list. Returns true if deferred.
    pub fn defer_revision(&mut self, now: Now, env: &OwnerEnv, id: ServiceId) -> bool {
        let Some(service) = self.services.get_mut(id).filter(|_| is_isolated(env)) else {
            return false;
        };
        if now.tick_ms < last_change_ms(service) + RECONNECT_GAP_MS {
            return false;
        }
        self.revisions.deferred.insert(id.slot(), id);
        true
    }

    /// Advances the revision floor, and performs the deferred revision bumps that are due.
    pub fn tick_revisions(&mut self, now: Now, env: &OwnerEnv) {
        self.advance_revision_floor(now);
        if is_isolated(env) {
            self.revisions.deferred_until_ms = now.tick_ms + CLEANUP_MS;
        }
        if now.tick_ms < self.revisions.deferred_until_ms {
            return;
        }
        for _ in 0..CHANGES_PER_TURN_MAX {
            let Some((_, id)) = self.revisions.deferred.pop_first() else { break };
            if let Some(service) = self.services.get_mut(id) {
                self.changes.force_push(now, id, service);
            }
        }
    }

    fn advance_revision_floor(&mut self, now: Now) {
        let last_ms = self.revisions.floor_tick_ms.get_or_insert(now.tick_ms);
        let step = now.tick_ms.saturating_sub(*last_ms) / FLOOR_SLOWDOWN;
        *last_ms += step * FLOOR_SLOWDOWN;
        if self.changes.floor > now.unix_ms {
            self.set_revision_floor(self.changes.floor + step);
        }
    }
}
