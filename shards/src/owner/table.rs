//! The service table of one core, and the propagation of its changes. Publications (a client's
//! instances) and Raft-replicated entries change only here. Each change also updates the counters,
//! quota usage, Distro digests, unsaved changes and event journal, and queues the notifications of
//! home cores, polling clients and the directory core.

mod delivery;
mod exports;
mod links;
mod maintenance;
mod mirrors;
pub(super) mod queries;
mod retained;
mod revisions;

use crate::auth::private::may_be_private;
use crate::budget::quota::quota_account;
use crate::budget::usage::Ledger;
use crate::config::sharing::Sharing;
use crate::config::table::Tables;
use crate::counts::ServiceCounts;
use crate::distro::item::Items;
use crate::distro::{DigestSpan, Reply};
use crate::key::{ClientKey, Core, ServiceKey};
use crate::message::effect::Effect;
use crate::message::event::Cause;
use crate::message::inspection::history::{CoreChanges, Origin};
use crate::naming::cores::CoreSet;
use crate::naming::host::Publication;
use crate::naming::namespace_revisions::NamespaceRevisions;
use crate::naming::publishers::PutOutcome;
use crate::naming::replicated::Entry;
use crate::naming::schedule::ChangeKind;
use crate::naming::services::{Service, ServiceId, Services};
use crate::naming::version::Flags;
use crate::owner::drains::DrainTracker;
use crate::owner::environment::OwnerEnv;
use crate::owner::events::EventRecorder;
use crate::owner::exchange::DistroExchange;
use crate::owner::history::HistoryRecorder;
use crate::owner::list_readers::ServiceListPolls;
use crate::owner::listing::ListingTracker;
use crate::owner::unsaved::UnsavedPublications;
use crate::presence::{Reason, Removal};
use crate::time::Now;
use std::collections::VecDeque;
use std::ops::{Deref, Range};
use std::sync::Arc;

/// Number of services that [`ServiceTable::bump_mcp_revisions`] visits per tick.
const SCOPE_VISITS_PER_TICK: usize = 8_192;

/// Minimum time between the starts of two passes of [`ServiceTable::drop_unread_bodies`], and the
/// number of services that it visits per tick.
const BODY_PASS_MS: u64 = 5_000;
const BODY_VISITS_PER_TICK: usize = 2_048;

#[derive(Debug)]
pub struct ServiceTable {
    services: Services,
    changes: ChangeQueues,
    postponed: delivery::PostponedViews,
    listing: ListingTracker,
    links: links::LinkedServices,
    pub(super) queries: queries::RecentQueries,
    revisions: revisions::RevisionState,
    publications: usize,
    instances: usize,
    pub retained: retained::RetainedCounts,
    persistent_instances: usize,
    /// The quota usage of each namespace's ephemeral instances on this core.
    ledger: Ledger,
    /// The changes to replicate to other nodes. `None` on a standalone node.
    distro: Option<DistroExchange>,
    unsaved: UnsavedPublications,
    events: EventRecorder,
    pub(super) drains: DrainTracker,
    /// The user table epoch that [`Self::bump_mcp_revisions`] handles, and the unvisited slots.
    scope_pass: (u64, Range<u32>),
    /// When the next pass of [`Self::drop_unread_bodies`] is due, and the unvisited slots.
    body_pass: (u64, Range<u32>),
}

impl Deref for ServiceTable {
    type Target = Services;

    fn deref(&self) -> &Services {
        &self.services
    }
}

/// The changed services whose latest state is still to be sent to home cores or polling clients.
#[derive(Debug)]
struct ChangeQueues {
    /// Per home core, the services whose latest state is still to be sent. No duplicates.
    dirty: Vec<VecDeque<ServiceId>>,
    dirty_count: usize,
    /// Services whose polling clients have not been sent the latest state. No duplicates.
    polled_services: VecDeque<ServiceId>,
    /// The highest revision assigned so far.
    revision: u64,
    /// New revisions must be greater than this value.
    floor: u64,
    namespaces: Arc<NamespaceRevisions>,
    /// The latest applied snapshot of the cross-namespace sharing rules and shared service copies.
    sharing: Arc<Sharing>,
    exports: exports::ServiceExporter,
    history: HistoryRecorder,
}

impl ChangeQueues {
    /// Propagates a change of a service's own instances or settings.
    fn record_change(&mut self, now: Now, id: ServiceId, service: &mut Service) {
        self.record_change_as(ChangeKind::Update, now, id, service);
    }

    fn record_change_as(
        &mut self,
        kind: ChangeKind,
        now: Now,
        id: ServiceId,
        service: &mut Service,
    ) {
        service.changed_ms = now.tick_ms;
        self.history.mark_changed(now, id, service);
        service.update_linked_sources(now.tick_ms);
        if service.has_copy || exports::needs_export_copy(&self.sharing, service) {
            self.exports.queue_service(&service.key);
        }
        self.bump_revision_as(kind, now, id, service);
    }

    /// Bumps a service's revision and queues it for interested home cores and polling clients.
    fn bump_revision(&mut self, now: Now, id: ServiceId, service: &mut Service) {
        self.bump_revision_as(ChangeKind::Update, now, id, service);
    }

    /// Like [`Self::bump_revision`], but subscribers get a push even if the list stays the same.
    fn force_push(&mut self, now: Now, id: ServiceId, service: &mut Service) {
        self.bump_revision(now, id, service);
        service.forget_previous_view();
    }

    fn bump_revision_as(
        &mut self,
        kind: ChangeKind,
        now: Now,
        id: ServiceId,
        service: &mut Service,
    ) {
        if service.is_watched() {
            service.push_schedule.record_change(now.tick_ms, kind);
        }
        service.mark_changed(now.unix_ms.max(self.floor + 1));
        self.revision = self.revision.max(service.revision);
        self.namespaces.increment(service.key.namespace());
        self.queue_for_cores(id, &service.subscribed_cores, &mut service.dirty);
        if service.pollers.is_some() && !std::mem::replace(&mut service.pollers_queued, true) {
            self.polled_services.push_back(id);
        }
    }

    /// Queues a service for those `cores` that are not yet in its set of `dirty` ones.
    fn queue_for_cores(&mut self, id: ServiceId, cores: &CoreSet, dirty: &mut CoreSet) {
        for home in cores.iter() {
            if dirty.insert(home) {
                self.dirty[usize::from(home.0)].push_back(id);
                self.dirty_count += 1;
            }
        }
    }
}

impl ServiceTable {
    pub fn new(env: &OwnerEnv) -> Self {
        Self {
            services: Services::new(env.hasher.clone()),
            changes: ChangeQueues {
                dirty: vec![VecDeque::new(); usize::from(env.map.cores)],
                dirty_count: 0,
                polled_services: VecDeque::new(),
                revision: 0,
                floor: 0,
                namespaces: Arc::clone(env.tables.local().namespace_revisions()),
                sharing: Arc::default(),
                exports: exports::ServiceExporter::default(),
                history: HistoryRecorder::new(env.hasher.clone()),
            },
            postponed: delivery::PostponedViews::default(),
            listing: ListingTracker::new(env.map, &env.rules),
            links: links::LinkedServices::default(),
            queries: queries::RecentQueries::default(),
            revisions: revisions::RevisionState::default(),
            publications: 0,
            instances: 0,
            retained: retained::RetainedCounts::default(),
            persistent_instances: 0,
            ledger: Ledger::new(env.tables.budget().usage().clone()),
            distro: None,
            unsaved: UnsavedPublications::default(),
            events: EventRecorder::new(env.core, env.hasher.clone()),
            drains: DrainTracker::default(),
            scope_pass: (0, 0..0),
            body_pass: (0, 0..0),
        }
    }

    pub fn attach_shared_counters(&mut self, tables: &Tables) {
        self.ledger = Ledger::new(tables.budget().usage().clone());
        self.changes.namespaces = Arc::clone(tables.local().namespace_revisions());
    }

    pub fn enable_replication(&mut self, env: &OwnerEnv) {
        self.distro = Some(DistroExchange::new(env.map, env.core));
    }

    pub fn distro(&self) -> Option<&DistroExchange> {
        self.distro.as_ref()
    }

    pub fn distro_mut(&mut self) -> Option<&mut DistroExchange> {
        self.distro.as_mut()
    }

    pub fn distro_and_service(&mut self, id: ServiceId) -> Option<(&mut DistroExchange, &Service)> {
        self.distro.as_mut().zip(self.services.get_ref(id))
    }

    pub fn event_recorder(&mut self) -> &mut EventRecorder {
        &mut self.events
    }

    pub fn history(&mut self) -> &mut HistoryRecorder {
        &mut self.changes.history
    }

    pub fn take_history(&mut self, with_levels: bool) -> CoreChanges {
        self.changes.history.take(&mut self.services, with_levels)
    }

    /// Returns a service to update its caches, subscriptions or queue flags, never its instances.
    pub fn get(&mut self, id: ServiceId) -> Option<&mut Service> {
        self.services.get_mut(id)
    }

    pub fn get_or_create(&mut self, key: &ServiceKey, unix_ms: u64) -> (ServiceId, &mut Service) {
        self.services.get_or_create(key, unix_ms)
    }

    pub fn remove_if_idle(&mut self, id: ServiceId) {
        self.services.remove_if_idle(id);
    }

    pub fn revision_for_missing_service(&mut self, unix_ms: u64) -> u64 {
        self.services.revision_for_missing_service(unix_ms)
    }

    /// Drops a service's Raft-replicated state if it is empty, then the service if it is unused.
    pub fn prune_replicated_part(&mut self, id: ServiceId) {
        let Some(service) = self.services.get_mut(id) else { return };
        if service.replicated.as_ref().is_some_and(|part| part.is_idle()) {
            service.replicated = None;
        }
        self.services.remove_if_idle(id);
    }

    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.at_slot(self.services.find(key)?.slot())
    }

    /// Returns true if the service exists in Nacos' sense: published, created or awaiting cleanup.
    pub fn exists(&self, key: &ServiceKey) -> bool {
        self.service(key).is_some_and(|service| service.listed)
    }

    /// Bumps the revisions of MCP servers' services after a change of visibility or users, which
    /// may affect access to their endpoints. Subscribers ignore pushes with an old revision.
    pub fn bump_mcp_revisions(&mut self, now: Now, env: &OwnerEnv) {
        let epoch = env.tables.identities().load().epoch();
        if self.scope_pass.0 != epoch && self.scope_pass.1.is_empty() {
            self.scope_pass = (epoch, 0..self.services.slot_count());
        }
        for slot in self.scope_pass.1.by_ref().take(SCOPE_VISITS_PER_TICK) {
            let found = self.services.at_slot(slot).filter(|it| may_be_private(&it.key));
            if let Some(id) = found.and_then(|it| self.services.find(&it.key))
                && let Some(service) = self.services.get_mut(id)
            {
                self.changes.force_push(now, id, service);
            }
        }
    }

    /// Stores a client's instances. Returns their service, and whether anything has changed.
    pub fn put_versioned(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        key: &ServiceKey,
        publisher: ClientKey,
        publication: Box<Publication>,
        version: u32,
    ) -> Result<(ServiceId, bool), String> {
        debug_assert_eq!(env.map.owner(key).0, env.core, "another core's service");
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        if !service.accepts_ephemeral(now.tick_ms) {
            let operation = match *publication {
                Publication::One(_) => "register",
                Publication::Batch(_) => "batch register",
            };
            return Err(format!(
                "Current service {} is persistent service, can't {operation} ephemeral instance.",
                key.grouped()
            ));
        }
        let first = !service.has_instances();
        let instances = publication.hosts().len();

        let earlier = self.events.copy_hosts(service, publisher);
        self.changes.history.copy_publication(service, publisher);
        let is_hidden = revisions::is_redundant_publication(env, service, publisher, &publication);
        let old_footprint = service.publishers.footprint(key);
        self.drains.on_leaving(service, publisher, now.tick_ms);
        self.retained.subtract(&service.publishers, publisher);
        let put = service.publishers.put(publisher, publication, &env.hasher);
        self.ledger.add(quota_account(key), service.publishers.footprint(key) - old_footprint);
        self.drains.on_stored(service, publisher, now.tick_ms);
        if let Some(distro) = &mut self.distro
            && (put != PutOutcome::Unchanged || version != 0)
        {
            let version = if version == 0 { distro.next_version() } else { version };
            let before = service.publishers.set_version(publisher, version);
            distro.record_change(key, publisher, before, version);
        } else if version != 0 {
            // Even without replication, store the flags of an instance restored at startup.
            service.publishers.set_version(publisher, version);
        }
        self.retained.add(&service.publishers, publisher);
        if put != PutOutcome::Unchanged || version != 0 {
            self.unsaved.record_change(key, publisher);
        }
        match put {
            PutOutcome::Unchanged => return Ok((id, false)),
            PutOutcome::Inserted => self.publications += 1,
            PutOutcome::Replaced(before) => self.instances -= before,
        }
        self.instances += instances;
        if first {
            service.listed = true;
            self.listing.queue_name_update(id, service);
        }
        match put {
            PutOutcome::Inserted if is_hidden => service.invalidate_counts(),
            PutOutcome::Inserted => {
                self.changes.record_change_as(ChangeKind::Addition, now, id, service)
            }
            _ => self.changes.record_change(now, id, service),
        }
        let cause = cause_of_put(publisher);
        self.changes.history.record_publication(now, (service, publisher), cause);
        if let Some(earlier) = earlier {
            self.events.record_publication_change(now, (service, publisher), &earlier, cause);
        }
        Ok((id, true))
    }

    /// Follows [`Self::put_versioned`] for a connection of the given age.
    pub fn on_connection_registered(
        &mut self,
        now: Now,
        (id, client): (ServiceId, ClientKey),
        age_ms: u64,
        has_moved: bool,
    ) {
        let Some(service) = self.services.get_ref(id) else { return };
        let Some(entry) = service.replicated_entry() else { return };

        self.drains.on_registered(service, client, now.tick_ms.saturating_sub(age_ms));
        if let Some(publication) = service.publishers.get(client).filter(|_| !has_moved) {
            let connected_ms = now.unix_ms.saturating_sub(age_ms);
            self.drains.on_new_client(entry, publication.hosts(), connected_ms);
        }
    }

    pub fn remove_publication(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        id: ServiceId,
        publisher: ClientKey,
        removal: Removal,
    ) {
        let (cause, origin) = cause_of_removal(removal);
        let Some(service) = self.services.get_mut(id) else { return };
        let Some((version, publication)) = service.publishers.get_with_version(publisher) else {
            return;
        };
        let old_footprint = service.publishers.footprint(&service.key);
        let earlier = self.events.copy_hosts(service, publisher);
        self.changes.history.copy_publication(service, publisher);
        let is_hidden = revisions::is_redundant_publication(env, service, publisher, publication);

        match cause {
            Cause::Request => self.drains.on_deregistering(service, publisher, now.tick_ms),
            _ => self.drains.on_leaving(service, publisher, now.tick_ms),
        }
        self.retained.subtract(&service.publishers, publisher);
        let Some(instances) = service.publishers.withdraw(publisher, &env.hasher) else { return };
        let footprint = service.publishers.footprint(&service.key);
        self.ledger.add(quota_account(&service.key), footprint - old_footprint);
        if let Some(distro) = &mut self.distro {
            match cause {
                // Do not replicate the removal when a client moves to another node: it might
                // overtake the new registration, and peers detect the move themselves.
                Cause::Node => distro.update_digests(&service.key, publisher, version, 0),
                _ => distro.record_change(&service.key, publisher, version, 0),
            }
        }
        self.unsaved.record_change(&service.key, publisher);
        self.publications -= 1;
        self.instances -= instances;
        match is_hidden {
            true => service.invalidate_counts(),
            false => self.changes.record_change(now, id, service),
        }
        if !service.has_instances() {
            self.listing.queue_name_update(id, service);
            self.listing.queue_cleanup(id, service);
        }
        self.changes.history.removal_origin = origin;
        self.changes.history.record_publication(now, (service, publisher), cause);
        self.changes.history.removal_origin = None;
        if let Some(earlier) = earlier {
            self.events.record_publication_change(now, (service, publisher), &earlier, cause);
        }
    }

    /// Modifies a client's publication. `change` returns true if it changed anything.
    pub fn change_publication(
        &mut self,
        now: Now,
        (id, publisher): (ServiceId, ClientKey),
        cause: Cause,
        change: impl FnOnce(&mut Publication) -> bool,
    ) {
        let Some(service) = self.services.get_mut(id) else { return };
        let earlier = self.events.copy_hosts(service, publisher);
        self.changes.history.copy_publication(service, publisher);
        let publication = service.publishers.get_mut(publisher);
        if publication.is_some_and(change) {
            if let Some(distro) = &mut self.distro {
                let before =
                    service.publishers.get_with_version(publisher).map_or(0, |entry| entry.0);
                let version = Flags::from_version(before).to_version(distro.next_version());
                service.publishers.set_version(publisher, version);
                distro.record_change(&service.key, publisher, before, version);
            }
            self.unsaved.record_change(&service.key, publisher);
            self.changes.record_change(now, id, service);
            self.changes.history.record_publication(now, (service, publisher), cause);
            if let Some(earlier) = earlier {
                self.events.record_publication_change(now, (service, publisher), &earlier, cause);
            }
        }
    }

    /// Replaces the flags of a local publication, and replicates them if they have changed.
    pub fn set_flags(&mut self, id: ServiceId, client: ClientKey, flags: Flags) {
        let Some(service) = self.services.get_mut(id) else { return };
        let Some((before, _)) = service.publishers.get_with_version(client) else { return };
        if Flags::from_version(before) == flags {
            return;
        }
        let counter = self.distro.as_mut().map_or(0, |distro| distro.next_version());
        let version = flags.to_version(counter);
        self.retained.subtract(&service.publishers, client);
        service.publishers.set_version(client, version);
        self.retained.add(&service.publishers, client);
        self.unsaved.record_change(&service.key, client);
        if let Some(distro) = &mut self.distro {
            distro.record_flags(&service.key, client, before, version);
        }
    }

    /// Changes a local client's key, and replicates the change.
    pub fn change_local_client_key(&mut self, id: ServiceId, before: ClientKey, client: ClientKey) {
        let Some(service) = self.services.get_mut(id).filter(|_| client != before) else { return };
        service.publishers.change_client_key(before, client);
        self.unsaved.record_change(&service.key, client);
        self.unsaved.record_change(&service.key, before);
        let version = service.publishers.get_with_version(client).map_or(0, |(version, _)| version);
        if let Some(distro) = &mut self.distro {
            distro.record_change(&service.key, client, 0, version);
            distro.record_change(&service.key, before, version, 0);
        }
    }

    /// Turns a publication into a retained copy with the key `to`. Other nodes are not notified.
    pub fn orphan_publication(&mut self, id: ServiceId, client: ClientKey, to: ClientKey) {
        let version = Flags::RETAINED.to_version(1);
        let Some((distro, service)) = self.distro.as_mut().zip(self.services.get_mut(id)) else {
            return;
        };
        self.retained.subtract(&service.publishers, client);
        service.publishers.change_client_key(client, to);
        let before = service.publishers.set_version(to, version);
        self.retained.add(&service.publishers, to);
        self.unsaved.record_change(&service.key, to);
        self.unsaved.record_change(&service.key, client);
        distro.update_digests(&service.key, client, before, 0);
        distro.update_digests(&service.key, to, 0, version);
    }

    /// Replaces the Raft-replicated entry of a service. Returns the service and its previous entry.
    pub fn set_entry(
        &mut self,
        now: Now,
        key: &ServiceKey,
        entry: Option<Arc<Entry>>,
    ) -> (ServiceId, Option<Arc<Entry>>) {
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        let before = (service.listed, service.has_instances());
        let earlier = self.events.snapshot_service(service);
        let replaced = self.changes.history.copy_replicated(service, entry.as_deref());
        let part = service.replicated.get_or_insert_default();
        let old = std::mem::replace(&mut part.entry, entry.clone());
        let count =
            |entry: &Option<Arc<Entry>>| entry.as_ref().map_or(0, |entry| entry.instances.len());
        self.persistent_instances = self.persistent_instances + count(&entry) - count(&old);
        let explicit_of = |entry: &Option<Arc<Entry>>| entry.as_ref()?.explicit.clone();
        let (old_settings, new_settings) = (explicit_of(&old), explicit_of(&entry));
        let revision = |explicit: &Option<Arc<_>>| {
            explicit.as_ref().map(|explicit: &Arc<crate::naming::replicated::ExplicitSettings>| {
                explicit.revision
            })
        };
        let published = service.has_instances();
        let settings_changed =
            new_settings.is_some() && revision(&old_settings) != revision(&new_settings);
        if published || settings_changed {
            service.listed = true;
        } else if old_settings.is_some() && new_settings.is_none() {
            service.listed = false;
            service.persistent = false;
        }
        let ephemeral = new_settings.as_ref().is_none_or(|explicit| explicit.ephemeral);
        if count(&entry) > 0
            || (new_settings.is_some() && !ephemeral && service.publishers.is_empty())
        {
            service.persistent = true;
        } else if settings_changed && old_settings.is_none() {
            service.persistent = false;
        }
        if before != (service.listed, published) {
            self.listing.queue_name_update(id, service);
        }
        if service.listed && !published {
            self.listing.queue_cleanup(id, service);
        }

        self.changes.record_change(now, id, service);
        self.changes.history.record_replicated(now, service, &replaced, old.as_deref());
        if let Some(earlier) = earlier {
            self.events.record_replicated(now, service, &earlier);
        }
        (id, old)
    }

    pub fn unlist_service(&mut self, now: Now, id: ServiceId) {
        let service = self.services.get_mut(id).expect("indexed services exist");
        service.listed = false;
        service.persistent = false;
        self.changes.record_change(now, id, service);
        self.listing.queue_name_update(id, service);
    }

    pub fn pop_polled_service(&mut self) -> Option<ServiceId> {
        self.changes.polled_services.pop_front()
    }

    /// Puts a service taken by [`Self::pop_polled_service`] back at the end of the queue.
    pub fn requeue_polled_service(&mut self, id: ServiceId) {
        self.changes.polled_services.push_back(id);
    }

    pub fn polled_change_count(&self) -> usize {
        self.changes.polled_services.len()
    }

    pub fn has_polled_changes(&self) -> bool {
        !self.changes.polled_services.is_empty()
    }

    /// Takes the unsent changes, encoded for other nodes. Returns `None` on a standalone node.
    pub fn take_changes(&mut self, now: Now) -> Option<(Items, Option<DigestSpan>)> {
        let served = self.highest_revision();
        Some(self.distro.as_mut()?.take_changes(now, &self.services, served))
    }

    pub fn has_unsaved_changes(&self) -> bool {
        self.unsaved.has_changes()
    }

    pub fn take_unsaved_changes(&mut self, env: &OwnerEnv) -> Reply {
        self.unsaved.take_changes(&self.services, &env.hasher)
    }

    pub fn reset_unsaved_changes(&mut self) {
        self.unsaved.reset_for_snapshot(self.publications);
    }

    /// Sends queued changes to other cores. Returns true if flow control or throttling blocked it.
    pub fn flush(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        (replies, requests): (&mut [usize], &mut [usize]),
        list_readers: &mut ServiceListPolls,
        out: &mut Vec<Effect>,
    ) -> bool {
        let mut blocked = self.has_sharing_work(env)
            && self.process_sharing_changes(now, env, replies, list_readers, out);
        self.queue_due_views(now);
        for core in 0..self.changes.dirty.len() {
            self.send_views(now, env, Core(core as u16), &mut replies[core], out);
            if self.listing.drain_reports(core, &mut self.services, &mut requests[core], out) {
                list_readers.record_change();
            }
            let dirty = !self.changes.dirty[core].is_empty() && env.is_push_enabled();
            blocked |= replies[core] == 0 && dirty;
            blocked |= requests[core] == 0 && self.listing.is_pending_for(core);
        }
        blocked
    }

    pub fn has_pending_work(&self, env: &OwnerEnv) -> bool {
        (self.changes.dirty_count > 0 && env.is_push_enabled())
            || self.listing.has_pending()
            || self.events.has_due_replies()
            || self.has_sharing_work(env)
    }

    fn has_sharing_work(&self, env: &OwnerEnv) -> bool {
        self.links.has_pending_work(env) || self.changes.exports.has_pending_work()
    }

    pub fn tick(&mut self, now: Now) {
        self.ledger.flush();
        self.changes.history.tick(now);
        self.drop_unread_bodies(now);
        self.sweep_linked_services(now);
        self.push_completed_lists(now);
        self.expire_queries(now);
        if let Some(distro) = &mut self.distro {
            distro.tick(now.tick_ms);
        }
    }

    /// Continues or starts a pass over all views, which drops the JSON and indexes that are unused.
    fn drop_unread_bodies(&mut self, now: Now) {
        let (due_ms, slots) = &mut self.body_pass;
        if Range::is_empty(slots) && now.tick_ms >= *due_ms {
            (*due_ms, *slots) = (now.tick_ms + BODY_PASS_MS, 0..self.services.slot_count());
        }

        for slot in slots.take(BODY_VISITS_PER_TICK) {
            if let Some(service) = self.services.get_mut(self.services.id_at(slot)) {
                service.drop_unread_bodies();
                service.publishers.drop_unused_index();
            }
        }
    }

    /// Runs the cleaner of empty services. `on_unlisted` is called for each one that it removes.
    pub fn unlist_empty_services(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        on_unlisted: impl FnMut(ServiceId, &mut Service),
    ) {
        self.listing.unlist_empty_services(now, &mut self.services, env, on_unlisted);
    }

    /// Returns the counts that this table tracks. The other fields of [`ServiceCounts`] are 0.
    pub fn counts(&self) -> ServiceCounts {
        ServiceCounts {
            services: self.services.len(),
            publications: self.publications,
            instances: self.instances,
            persistent: self.persistent_instances,
            linked: self.links.len(),
            fallbacks: self.links.fallbacks,
            events: self.events.event_count(),
            readers_rejected: self.events.readers_rejected,
            readers_behind: self.events.readers_behind,
            ..ServiceCounts::default()
        }
    }
}

/// The cause for events and replication. The origin is set if no other node records the removal.
fn cause_of_removal(removal: Removal) -> (Cause, Option<Origin>) {
    match removal.reason() {
        Reason::Deregistered => (Cause::Request, None),
        Reason::Disconnected => (Cause::Disconnect, None),
        Reason::TimedOut => (Cause::Heartbeat, None),
        Reason::Released => (Cause::Node, Some(Origin::Request)),
        Reason::Expired => (Cause::Node, Some(Origin::LostNode)),
        Reason::Superseded | Reason::Replicated => (Cause::Node, None),
    }
}

fn cause_of_put(publisher: ClientKey) -> Cause {
    if matches!(publisher, ClientKey::Remote { .. }) { Cause::Node } else { Cause::Request }
}
