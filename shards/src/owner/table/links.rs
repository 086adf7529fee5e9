//! Linked services, which list instances of source services in other namespaces. This module
//! attaches the sources when a client uses a linked service, and keeps them current.
//!
//! Every core can read the copies of all sources, so a change of a service's own instances and the
//! resulting fallback are atomic: no client sees an empty list in between. A linked service that no
//! client uses has no state.

use super::ServiceTable;
use super::exports::needs_export_copy;
use crate::config::sharing::Sharing;
use crate::key::ServiceKey;
use crate::message::effect::Effect;
use crate::naming::linked::{LinkedSource, ServiceSources, SourceSelection};
use crate::naming::services::{LinkedState, ServiceId};
use crate::naming::sources::{Provenance, SourceCopy};
use crate::owner::environment::OwnerEnv;
use crate::owner::list_readers::ServiceListPolls;
use crate::time::Now;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// How long a service without subscribers keeps its sources and its view after a query.
const IDLE_TIMEOUT_MS: u64 = 60_000;

/// Services visited per loop iteration after a rule change, and the minimum visited per tick.
const SERVICES_PER_TURN: usize = 4_096;

/// The sweep visits every linked service within this many ticks.
const SWEEP_TICKS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct LinkedServices {
    version: u64,
    /// For each source service, the linked services that use it.
    dependents: BTreeMap<ServiceKey, BTreeSet<ServiceId>>,
    /// The sweep queue, which holds exactly the services that have a [`LinkedState`].
    sweep: VecDeque<ServiceId>,
    /// The service table slots not yet checked against the changed sharing rules.
    rescan: std::ops::Range<u32>,
    /// The sharing rules have changed since the current rescan began.
    needs_rescan: bool,
    /// Monotonic time of the last rule change.
    pub rules_changed_ms: Option<u64>,
    /// The name of a linked service may have appeared in or vanished from service lists.
    names_changed: bool,
    /// The number of services that were falling back to a source at their last sweep.
    pub fallbacks: usize,
    /// The services whose subscribers wait for a mirror to load.
    pub withheld: BTreeSet<ServiceId>,
}

impl LinkedServices {
    pub fn len(&self) -> usize {
        self.sweep.len()
    }

    pub fn has_pending_work(&self, env: &OwnerEnv) -> bool {
        self.names_changed
            || self.needs_rescan
            || !self.rescan.is_empty()
            || self.version != env.tables.sharing().version()
    }
}

impl ServiceTable {
    pub fn sharing(&self) -> &Arc<Sharing> {
        &self.changes.sharing
    }

    /// Finds a service that a client reads, and attaches its linked sources.
    pub fn find_with_sources(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        key: &ServiceKey,
    ) -> Option<ServiceId> {
        let found = self.services.find(key);
        if self.links.version == 0 {
            return found;
        }
        let id = found.or_else(|| {
            self.sharing().active_source(key)?;
            Some(self.services.get_or_create(key, now.unix_ms).0)
        })?;
        self.attach_sources(now, id);
        // Extend the view's lifetime only if the memory budget allows; else a sweep frees it.
        if let Some(part) = &mut self.services.get_mut(id)?.linked
            && part.selection.uses_sources()
            && env.tables.budget().can_add_watches(0, 1)
        {
            part.used_until_ms = now.tick_ms + IDLE_TIMEOUT_MS;
        }
        Some(id)
    }

    /// Returns the instances and sources that a client would read now, without side effects.
    pub fn preview_sources(&self, now: Now, key: &ServiceKey) -> ServiceSources {
        let service = self.service(key);
        let own: Vec<_> = service.iter().flat_map(|it| it.hosts()).map(Cow::into_owned).collect();
        let mut selection = self.sharing().new_source_selection(key).unwrap_or_default();
        match service.and_then(|service| service.linked.as_ref()) {
            Some(part) if part.selection.has_same_definition(&selection) => {
                selection = part.selection.clone();
            }
            _ => {
                selection.update_standby(own.iter().map(Cow::Borrowed));
                _ = selection.update_included_count(
                    now.tick_ms,
                    selection.sources_needed(own.iter().map(Cow::Borrowed)),
                )
            }
        }
        ServiceSources { own, selection }
    }

    pub fn attach_sources(&mut self, now: Now, id: ServiceId) {
        let Some(service) = self.services.get_mut(id) else { return };
        let sharing = &self.changes.sharing;
        // The epoch is only compared for equality, so truncating it is harmless.
        let epoch = sharing.rules.epoch() as u32;
        if std::mem::replace(&mut service.rules_epoch, epoch) == epoch {
            return;
        }
        let selection = sharing.new_source_selection(&service.key);
        if selection.is_some() && service.linked.is_none() {
            service.linked = Some(Box::<LinkedState>::default());
            self.links.sweep.push_back(id);
        }
        self.set_source_selection(now, id, selection.unwrap_or_default());
    }

    fn set_source_selection(&mut self, now: Now, id: ServiceId, new: SourceSelection) {
        let Some(service) = self.services.get_mut(id) else { return };
        let part = service.linked.as_mut().filter(|part| !part.selection.has_same_definition(&new));
        let Some(part) = part else { return };
        let old = std::mem::replace(&mut part.selection, new);
        for source in &old.sources {
            if let Some(ids) = self.links.dependents.get_mut(&source.key)
                && ids.remove(&id)
                && ids.is_empty()
            {
                self.links.dependents.remove(&source.key);
            }
        }
        for source in &part.selection.sources {
            self.links.dependents.entry(source.key.clone()).or_default().insert(id);
        }
        service.update_linked_sources(now.tick_ms);
        if old.uses_sources() || service.has_active_source() {
            self.changes.force_push(now, id, service);
        }
    }

    /// Applies changed sharing rules and source copies. Costs one atomic load if nothing changed.
    pub fn apply_sharing_changes(&mut self, now: Now, env: &OwnerEnv) {
        let version = env.tables.sharing().version();
        if std::mem::replace(&mut self.links.version, version) == version {
            return;
        }
        let new = env.tables.sharing().load_full();
        let old = std::mem::replace(&mut self.changes.sharing, new.clone());
        if old.rules.epoch() != new.rules.epoch() {
            (self.links.needs_rescan, self.links.names_changed) = (true, true);
            self.links.rules_changed_ms = Some(now.tick_ms);
        }
        for (key, is_new_or_gone) in new.copies.differing_services(&old.copies) {
            self.links.names_changed |= is_new_or_gone;
            // Cached lists of a namespace also depend on the revisions of its sources.
            self.changes.namespaces.increment(key.namespace());
            let copy = new.copies.get(key);
            let is_mirrored = |copy: &Arc<SourceCopy>| copy.provenance != Provenance::Local;
            if copy.or_else(|| old.copies.get(key)).is_some_and(is_mirrored)
                && env.map.owner(key).0 == env.core
            {
                self.set_mirrored(now, key, copy.cloned());
            }

            let ids = self.links.dependents.get(key).into_iter().flatten().copied();
            for id in ids.collect::<Vec<_>>() {
                // Apply the current rules first, so that no change spreads via an outdated link.
                self.attach_sources(now, id);
                let Some(service) = self.services.get_mut(id) else { continue };
                let Some(LinkedState { selection, .. }) = service.linked.as_deref_mut() else {
                    continue;
                };
                let Some(at) = selection.sources.iter().position(|it| it.key == *key) else {
                    continue;
                };
                selection.sources[at] = LinkedSource::new(copy.cloned(), key.clone());
                let is_included = at < selection.included_sources().len();
                // An excluded source can still replace a stale mirror.
                let may_change =
                    is_included || selection.sources.iter().any(LinkedSource::is_stale);
                if may_change && (service.update_linked_sources(now.tick_ms) | is_included) {
                    self.changes.bump_revision(now, id, service);
                }
            }
        }
    }

    /// Applies a batch of changes to sharing rules and exports. Returns true if work is blocked.
    pub(super) fn process_sharing_changes(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        credit: &mut [usize],
        list_readers: &mut ServiceListPolls,
        out: &mut Vec<Effect>,
    ) -> bool {
        self.rescan_next_batch(now);
        let changes = &mut self.changes;
        let is_blocked =
            changes.exports.update_copies(now, env, &changes.sharing, &mut self.services)
                | changes.exports.notify_cores(credit, out);
        self.apply_sharing_changes(now, env);
        if std::mem::take(&mut self.links.names_changed) {
            list_readers.record_change();
        }
        is_blocked
    }

    fn rescan_next_batch(&mut self, now: Now) {
        if self.links.rescan.is_empty() && std::mem::take(&mut self.links.needs_rescan) {
            self.links.rescan = 0..self.services.slot_count();
        }
        for _ in 0..SERVICES_PER_TURN {
            let Some(slot) = self.links.rescan.next() else { return };
            let Some(service) = self.services.at_slot(slot) else { continue };
            if service.has_copy != needs_export_copy(&self.changes.sharing, service) {
                self.changes.exports.queue_service(&service.key);
            }
            if service.is_watched() || service.linked.is_some() {
                self.attach_sources(now, self.services.id_at(slot));
            }
        }
    }

    /// Ends unneeded fallbacks to sources, counts the remaining ones, and frees unused state.
    pub(super) fn sweep_linked_services(&mut self, now: Now) {
        let count = self.links.len();
        for _ in 0..count.min(SERVICES_PER_TURN.max(count.div_ceil(SWEEP_TICKS_MAX))) {
            let Some(id) = self.links.sweep.pop_front() else { return };
            let Some(service) = self.services.get_mut(id) else { continue };
            if service.linked.as_ref().is_some_and(|part| part.selection.is_failback_pending())
                && service.update_linked_sources(now.tick_ms)
            {
                self.changes.bump_revision(now, id, service);
            }
            let is_watched = service.is_watched();
            let Some(part) = &mut service.linked else { continue };
            let is_used = (is_watched || now.tick_ms < part.used_until_ms)
                && !part.selection.sources.is_empty();
            self.links.fallbacks -= usize::from(part.is_counted);
            part.is_counted =
                is_used && part.selection.fallback.is_some() && part.selection.uses_sources();
            self.links.fallbacks += usize::from(part.is_counted);
            if is_used {
                self.links.sweep.push_back(id);
                continue;
            }
            self.set_source_selection(now, id, SourceSelection::default());
            if let Some(service) = self.services.get_mut(id) {
                (service.linked, service.rules_epoch) = (None, 0);
            }
            self.services.remove_if_idle(id);
        }
    }
}
