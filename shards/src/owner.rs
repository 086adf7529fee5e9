//! The owner side of a shard: services, what clients publish, and which home cores must be
//! notified. Also the directory side, for the namespaces whose names this core keeps.
//!
//! * Each request has exactly one response: [`OwnerState::handle`] returns it, so no path can
//!   forget it.
//! * Notifications are kept as state first: a dirty bit per (service, home core), a flag per name.
//!   [`OwnerState::drain`] turns them into messages when there is room. The latest state wins, and
//!   no change is lost.
//! * Nothing here is done per subscriber, and a list is encoded only when it is needed.

mod admission;
mod api;
mod asking;
pub mod beat;
pub mod checker;
pub mod checks;
mod connectionless;
pub mod directory;
mod distro;
mod edit;
mod endings;
mod events;
pub mod exchange;
pub mod handover;
mod health;
pub mod journal;
mod list_readers;
mod listing;
pub mod poller;
mod registrations;
mod replicated;
mod retention;
mod settings;
pub mod unsaved;

use crate::budget::quota::account;
use crate::budget::usage::Ledger;
use crate::counts::ServiceCounts;
use crate::key::{ClientKey, Core, Home, Map, ServiceKey};
use crate::limits::CHANGES_PER_TURN_MAX;
use crate::message::effect::Effect;
use crate::message::event::Cause;
use crate::message::waiter::{QueryPurpose, Waiter};
use crate::message::{CoreReply, CoreRequest, ResponseWriter, Retain};
use crate::naming::host::{Host, Publication};
use crate::naming::namespace_revisions::NamespaceRevisions;
use crate::naming::publishers::Put;
use crate::naming::rules::Rules;
use crate::naming::services::{Service, ServiceId, Services, ViewContext};
use crate::naming::view::{Filter, Frame, View};
use crate::owner::beat::{BeatRow, HeartbeatTable};
use crate::owner::checker::Checks;
use crate::owner::directory::Directory;
use crate::owner::events::EventRecorder;
use crate::owner::exchange::Exchange;
use crate::owner::list_readers::ListReaders;
use crate::owner::listing::Listing;
use crate::owner::poller::Pollers;
use crate::owner::replicated::Log;
use crate::owner::retention::Retention;
use crate::owner::unsaved::Unsaved;
use crate::response;
use crate::time::Now;
use crate::wheel::Wheel;
use ahash::RandomState;
use nacre_proto::code::Code;
use nacre_proto::request::Kind;
use std::collections::VecDeque;
use std::sync::Arc;

/// How many messages may be sent now, by core index. [`OwnerState::drain`] counts them down.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Room {
    /// Room for `Changed` and `NameChanged` messages to each home core.
    pub replies: Vec<usize>,
    /// Room for `Named` and `Propose` requests to each core.
    pub requests: Vec<usize>,
}

impl Room {
    /// Unlimited room, for a node of this many cores.
    pub fn unbounded(cores: usize) -> Self {
        Self { replies: vec![usize::MAX; cores], requests: vec![usize::MAX; cores] }
    }
}

/// The services this core owns, and the names it keeps as a directory core.
#[derive(Debug)]
pub struct OwnerState {
    core: Core,
    map: Map,
    rules: Rules,
    hasher: RandomState,
    services: Services,
    directory: Directory,
    changes: Changes,
    listing: Listing,
    publications: usize,
    instances: usize,
    /// What each namespace uses for ephemeral instances on this core.
    ledger: Ledger,
    /// The replicated state of these services, and commands to be proposed.
    log: Log,
    heartbeats: HeartbeatTable,
    checks: Checks,
    /// What other nodes must be told. `None` on a node that runs alone.
    distro: Option<Exchange>,
    retention: Retention,
    unsaved: Unsaved,
    pub(crate) events: EventRecorder,
    pub(crate) list_readers: ListReaders,
    /// Health changes found by checks are proposed together, not before this time; in running time
    /// of the process, ms.
    flips_at_ms: u64,
    pollers: Pollers,
    /// `cacheMillis` from the settings; a switch may override it.
    set_cache_ms: u64,
    wheel: Wheel,
    /// Total time the process was stalled, ms. It does not count towards clients' timeouts.
    pub(crate) stalled_ms: u64,
    /// The node is stopping: clients cannot send heartbeats any more, so none is removed for that.
    stopping: bool,
    silent: u64,
    expired: u64,
}

/// Home cores and polling clients that have not been sent the latest state.
#[derive(Debug)]
struct Changes {
    /// Per home core: services it has not been sent the latest state of. Each at most once.
    dirty: Vec<VecDeque<ServiceId>>,
    /// The number of entries in `dirty`.
    dirty_count: usize,
    /// Services whose polling clients have not been sent the latest state. Each at most once.
    polled: VecDeque<ServiceId>,
    /// The highest revision given to a change.
    revision: u64,
    /// New revisions are higher than this one.
    floor: u64,
    namespaces: Arc<NamespaceRevisions>,
}

impl Changes {
    /// Gives a service a new revision, and queues it for its interested home cores and polling
    /// clients.
    fn change(&mut self, now: Now, id: ServiceId, service: &mut Service) {
        service.changed(now.tick_ms, now.unix_ms.max(self.floor + 1));
        self.revision = self.revision.max(service.revision);
        self.namespaces.advance(service.key.namespace());
        for home in service.interest.iter() {
            if service.dirty.insert(home) {
                self.dirty[usize::from(home.0)].push_back(id);
                self.dirty_count += 1;
            }
        }
        if service.pollers.is_some() && !std::mem::replace(&mut service.pollers_queued, true) {
            self.polled.push_back(id);
        }
    }
}

impl OwnerState {
    /// `seed` makes the hash tables unpredictable. The same seed and the same requests give the
    /// same behaviour.
    pub fn new(core: Core, map: Map, seed: u64, rules: Rules) -> Self {
        let hasher = RandomState::with_seeds(seed, !seed, seed.rotate_left(32), 0x6e61_6372_6500);
        let cores = usize::from(map.cores);
        Self {
            core,
            map,
            services: Services::new(hasher.clone()),
            directory: Directory::new(cores, hasher.clone(), &rules),
            heartbeats: HeartbeatTable::new(hasher.clone()),
            checks: Checks::new(hasher.clone(), seed),
            flips_at_ms: 0,
            distro: None,
            retention: Retention::default(),
            unsaved: Unsaved::default(),
            events: EventRecorder::new(core, hasher.clone()),
            list_readers: ListReaders::default(),
            pollers: Pollers::new(hasher.clone()),
            set_cache_ms: rules.cache_ms,
            hasher,
            changes: Changes {
                dirty: vec![VecDeque::new(); cores],
                dirty_count: 0,
                polled: VecDeque::new(),
                revision: 0,
                floor: 0,
                namespaces: Arc::default(),
            },
            listing: Listing::new(map, &rules),
            publications: 0,
            instances: 0,
            ledger: Ledger::default(),
            log: Log::new(core, map),
            wheel: Wheel::default(),
            stalled_ms: 0,
            stopping: false,
            silent: 0,
            expired: 0,
            rules,
        }
    }

    /// From now on only higher revisions are used: clients may have seen this one before a restart,
    /// or on another node.
    pub fn begin_above(&mut self, revision: u64) {
        self.changes.floor = self.changes.floor.max(revision);
        self.services.raise_floor(revision);
    }

    /// The highest revision that was shown.
    pub fn highest_revision(&self) -> u64 {
        self.changes.revision.max(self.services.created()).max(self.services.floor() + 1)
    }

    /// Carries out one request of a home (or owner) core. The result is its one response, for
    /// `from`.
    pub fn handle(&mut self, now: Now, from: Core, core_request: CoreRequest) -> CoreReply {
        self.catch_up(now);
        match core_request {
            CoreRequest::Publish { waiter, service, publication } => {
                self.publish(now, waiter, &service, publication)
            }
            CoreRequest::Withdraw { waiter, service } => self.withdraw(now, waiter, &service),
            CoreRequest::Retain { conn, service, why } => {
                self.retain(now, &service, conn.into(), why);
                CoreReply::Confirmed
            }
            CoreRequest::Release { waiter, service, address } => {
                self.release_locally(now, &service, &address.0, address.1);
                done(waiter, response::naming::deregistered)
            }
            CoreRequest::Query { waiter, service, filter, purpose } => {
                self.query(now, (from, waiter), &service, &filter, purpose)
            }
            CoreRequest::Subscribe { waiter, service, filter } => {
                debug_assert_eq!(self.map.owner(&service).0, self.core, "another core's service");
                let (_, record) = self.services.get_or_create(&service, now.unix_ms);
                record.interest.insert(from);
                let view = record.view(showing(&self.rules, &self.hasher));
                CoreReply::Subscribed { waiter, service, filter, view }
            }
            CoreRequest::Uninterested { service } => {
                if let Some(id) = self.services.find(&service) {
                    let record = self.services.get(id).expect("indexed services exist");
                    record.interest.remove(from);
                    self.services.remove_idle(id);
                }
                CoreReply::Confirmed
            }
            CoreRequest::Read { waiter, order, write } => {
                let ResponseWriter(write) = write;
                CoreReply::Answer { waiter, body: write(self.open(now, *order)) }
            }
            CoreRequest::Watch { waiter, watch } => self.directory.watch(now, from, waiter, watch),
            CoreRequest::Unwatch { waiter, pattern } => {
                self.directory.unwatch(now, waiter.conn, &pattern);
                done(waiter, response::naming::fuzzy)
            }
            CoreRequest::Named { service, listed, published } => {
                self.directory.named(service, listed, published);
                CoreReply::Confirmed
            }
            CoreRequest::Open { waiter, order } => {
                let answer = self.open(now, *order);
                CoreReply::Opened { waiter, answer }
            }
            CoreRequest::Propose { .. }
            | CoreRequest::Listeners { .. }
            | CoreRequest::QueryClients { .. }
            | CoreRequest::ReadState { .. }
            | CoreRequest::Lock { .. }
            | CoreRequest::Inspection { .. }
            | CoreRequest::Distro { .. }
            | CoreRequest::Reset { .. } => {
                unreachable!("handled by the shard")
            }
        }
    }

    fn publish(
        &mut self,
        now: Now,
        waiter: Waiter,
        key: &ServiceKey,
        publication: Box<Publication>,
    ) -> CoreReply {
        let (kind, answer): (_, fn() -> _) = match *publication {
            Publication::One(_) => (Kind::Instance, response::naming::registered),
            Publication::Batch(_) => (Kind::BatchInstance, response::naming::batch),
        };
        let publisher = waiter.conn.into();
        if let Err(rejection) = self.admit(key, Some(publisher), &publication) {
            let is_published =
                self.service(key).is_some_and(|it| it.publishers.get(publisher).is_some());
            let unpublished = (!is_published).then(|| key.clone());
            return CoreReply::Rejected { waiter, kind, rejection, unpublished };
        }
        match self.put(now, key, publisher, publication) {
            Ok(_) => done(waiter, answer),
            Err(text) if waiter.response_stream().is_some() => CoreReply::Answer {
                waiter,
                body: response::naming::exception(Code::InvalidParam.number(), &text),
            },
            Err(_) => CoreReply::Confirmed,
        }
    }

    /// Sets what a client of this node publishes. `Err` is Nacos' text if the service is
    /// persistent.
    fn put(
        &mut self,
        now: Now,
        key: &ServiceKey,
        publisher: ClientKey,
        publication: Box<Publication>,
    ) -> Result<ServiceId, String> {
        let id = self.put_version(now, key, publisher, publication, 0)?;
        self.supersede_locally(now, id, publisher);
        Ok(id)
    }

    /// The same for a client of another node, which has given it a version.
    fn put_version(
        &mut self,
        now: Now,
        key: &ServiceKey,
        publisher: ClientKey,
        publication: Box<Publication>,
        version: u32,
    ) -> Result<ServiceId, String> {
        debug_assert_eq!(self.map.owner(key).0, self.core, "another core's service");
        let (id, service) = self.services.get_or_create(key, now.unix_ms);
        if !service.takes_clients(now.tick_ms) {
            let what = match *publication {
                Publication::One(_) => "register",
                Publication::Batch(_) => "batch register",
            };
            return Err(format!(
                "Current service {} is persistent service, can't {what} ephemeral instance.",
                key.grouped()
            ));
        }
        let first = !service.is_published();
        let instances = publication.hosts().len();
        let asks = asking::asks(publisher, &publication);
        let asked = self.checks.has_clients().then(|| asking::asking(service, publisher));
        let earlier = self.events.earlier(service, publisher);
        let old = service.publishers.get(publisher).map(|old| old.footprint(key));
        self.ledger.add(account(key), publication.footprint(key) - old.unwrap_or_default());
        let put = service.publishers.put(publisher, publication, &self.hasher);
        if let Some(distro) = &mut self.distro
            && (put != Put::Same || version != 0)
        {
            let version = if version == 0 { distro.next_version() } else { version };
            let before = service.publishers.set_version(publisher, version);
            distro.changed(key, publisher, before, version);
        } else if version != 0 {
            // The flags of an instance from the last run.
            service.publishers.set_version(publisher, version);
        }
        if put != Put::Same || version != 0 {
            self.unsaved.record(key, publisher);
        }
        match put {
            Put::Same => return Ok(id),
            Put::First => self.publications += 1,
            Put::Replaced(before) => self.instances -= before,
        }
        self.instances += instances;
        if first {
            service.listed = true;
            self.listing.queue_name(id, service);
        }
        self.changes.change(now, id, service);
        if let Some(earlier) = earlier {
            let is_remote = matches!(publisher, ClientKey::Remote { .. });
            let cause = if is_remote { Cause::Node } else { Cause::Request };
            self.events.record_publication(now, (service, publisher), &earlier, cause);
        }
        let asked = asked.unwrap_or_default();
        if asks || !asked.is_empty() {
            self.follow_asking(now, (id, publisher), &asked);
        }
        Ok(id)
    }

    fn withdraw(&mut self, now: Now, waiter: Waiter, key: &ServiceKey) -> CoreReply {
        if let Some(id) = self.services.find(key) {
            let cause = waiter.response_stream().map_or(Cause::Disconnect, |_| Cause::Request);
            if cause == Cause::Disconnect && self.retention.is_still_moving(id, waiter.conn.into())
            {
                self.retain(now, key, waiter.conn.into(), Retain::Disconnected);
            } else {
                self.take(now, id, waiter.conn.into(), cause);
            }
        }
        done(waiter, response::naming::deregistered)
    }

    /// Removes what a client publishes.
    fn take(&mut self, now: Now, id: ServiceId, publisher: ClientKey, cause: Cause) {
        let Some(service) = self.services.get(id) else { return };
        let Some((version, publication)) = service.publishers.versioned(publisher) else { return };
        self.ledger.add(account(&service.key), -publication.footprint(&service.key));
        let earlier = self.events.earlier(service, publisher);
        let asked = self.checks.has_clients().then(|| asking::asking(service, publisher));
        let Some(instances) = service.publishers.withdraw(publisher, &self.hasher) else { return };
        if let Some(distro) = &mut self.distro {
            match cause {
                // The others see by themselves that it has moved. Told by this node, they might
                // hear that it is gone before they hear where it is.
                Cause::Node => distro.note(&service.key, publisher, version, 0),
                _ => distro.changed(&service.key, publisher, version, 0),
            }
        }
        self.unsaved.record(&service.key, publisher);
        self.publications -= 1;
        self.instances -= instances;
        self.changes.change(now, id, service);
        if !service.is_published() {
            self.listing.queue_name(id, service);
            self.listing.queue_cleaning(id, service);
        }
        if let Some(earlier) = earlier {
            self.events.record_publication(now, (service, publisher), &earlier, cause);
        }
        if let Some(asked) = asked.filter(|asked| !asked.is_empty()) {
            self.follow_asking(now, (id, publisher), &asked);
        }
    }

    fn query(
        &mut self,
        now: Now,
        (from, waiter): (Core, Waiter),
        key: &ServiceKey,
        filter: &Filter,
        purpose: QueryPurpose,
    ) -> CoreReply {
        let showing = showing(&self.rules, &self.hasher);
        let mut followed = None;
        let info = match self.services.find(key) {
            Some(id) => {
                let service = self.services.get(id).expect("indexed services exist");
                let view = service.view(showing);
                followed = service.interest.contains(from).then_some(view.revision);
                if filter.clusters.as_deref() == Some("") && !filter.healthy_only {
                    view.body(filter)
                } else if purpose == QueryPurpose::Query
                    && let Err(rejection) = self.log.tables.budget().admit_buffer(view.bytes())
                {
                    let refusal = response::naming::Refusal::from(rejection);
                    let body = refusal.body(nacre_proto::request::Kind::ServiceQuery);
                    return CoreReply::Answer { waiter, body };
                } else {
                    service.bodies().get(&view, filter)
                }
            }
            None => {
                let revision = self.services.absent_revision(now.unix_ms);
                nobody(key, revision, showing).body(filter)
            }
        };
        let body = match purpose {
            QueryPurpose::Query => response::naming::query(info),
            QueryPurpose::Unsubscribe => response::naming::subscribe(info),
        };
        match followed {
            Some(revision) => CoreReply::Queried { waiter, service: key.clone(), revision, body },
            None => CoreReply::Answer { waiter, body },
        }
    }

    /// Emits the `CoreReply::Changed`, `CoreReply::NameChanged` and `CoreRequest::Named` messages
    /// that are due and have room, at most [`CHANGES_PER_TURN_MAX`] of each per core. Messages to
    /// this core itself are included; the shard handles them. True if something has to wait, for
    /// room or because its large list was built just before. What exceeds the limit per turn shows
    /// only in [`Self::pending`].
    pub fn drain(&mut self, now: Now, room: &mut Room, out: &mut Vec<Effect>) -> bool {
        let mut blocked = false;
        for core in 0..self.changes.dirty.len() {
            blocked |= self.drain_changes(now, core, &mut room.replies[core], out);
            if self.listing.drain(core, &mut self.services, &mut room.requests[core], out) {
                self.list_readers.changed();
            }
            let dirty = !self.changes.dirty[core].is_empty() && self.log.is_push_enabled();
            blocked |= room.replies[core] == 0 && dirty;
            blocked |= room.requests[core] == 0 && self.listing.is_pending_for(core);
        }
        self.drain_distro(now, out);
        self.events.drain(now, out);
        self.list_readers.drain(now, out);
        blocked |= self.drain_proposals(room, out);
        blocked |= self.drain_pollers(now, out);
        blocked | self.directory.drain(&mut room.replies, out)
    }

    /// True if a service has to wait before its list is built again.
    fn drain_changes(
        &mut self,
        now: Now,
        core: usize,
        room: &mut usize,
        out: &mut Vec<Effect>,
    ) -> bool {
        let home = Core(core as u16);
        let mut paced = false;
        if self.changes.dirty[core].is_empty() || !self.log.is_push_enabled() {
            return false;
        }
        for _ in 0..CHANGES_PER_TURN_MAX.min(*room).min(self.changes.dirty[core].len()) {
            let Some(id) = self.changes.dirty[core].pop_front() else { break };
            self.changes.dirty_count -= 1;
            let Some(service) = self.services.get(id) else { continue };
            if !service.interest.contains(home) {
                service.dirty.remove(home);
                continue;
            }
            let view = service.view_to_push(now.tick_ms, showing(&self.rules, &self.hasher));
            let Some(view) = view else {
                self.changes.dirty[core].push_back(id);
                self.changes.dirty_count += 1;
                paced = true;
                continue;
            };
            service.dirty.remove(home);
            *room -= 1;
            let core_reply = CoreReply::Changed { service: service.key.clone(), view };
            out.push(Effect::CoreReply { to: Home(home), core_reply });
        }
        paced
    }

    /// Whether [`Self::drain`] has work.
    pub fn pending(&self) -> bool {
        (self.changes.dirty_count > 0 && self.log.is_push_enabled())
            || self.listing.pending()
            || self.directory.pending()
            || self.log.proposals_wait()
            || self.pollers_pending()
            || self.distro.as_ref().is_some_and(Exchange::pending)
            || self.events.is_due()
            || self.list_readers.is_due()
    }

    /// Runs the cleaners, in bounded steps. To be called every 100 ms to 1 s; [`Self::drain`] sends
    /// the resulting messages.
    pub fn tick(&mut self, now: Now) {
        self.catch_up(now);
        self.directory.tick(now);
        self.ledger.settle();
        if let Some(distro) = &mut self.distro {
            distro.tick(now.tick_ms);
        }
        self.end_moves(now);
        self.expire_retained(now);
        self.events.tick(now.tick_ms);
        self.list_readers.tick(now.tick_ms);
        self.follow_switches();
        self.care(now);
        self.listing.clean(now, &mut self.services, &mut self.log, &self.rules);
    }

    /// The number of (service, home core) pairs with interest, for audits.
    #[cfg(any(test, feature = "sim"))]
    pub fn interests(&self) -> usize {
        self.services.iter().map(|service| service.interest.iter().count()).sum()
    }

    /// One beyond the highest slot of a service.
    pub fn service_slots(&self) -> u32 {
        self.services.slots()
    }

    /// The service in a slot.
    pub fn service_at(&self, slot: u32) -> Option<&Service> {
        self.services.at(slot)
    }

    /// The service of this name.
    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.at(self.services.find(key)?.slot())
    }

    /// The slot of the service of this name.
    pub(crate) fn slot_of(&self, key: &ServiceKey) -> Option<u32> {
        self.services.find(key).map(ServiceId::slot)
    }

    /// The service of an id, unless it was removed since.
    pub(crate) fn service_of(&self, id: ServiceId) -> Option<&Service> {
        self.services.look(id)
    }

    pub(crate) fn heartbeats(&self) -> &HeartbeatTable {
        &self.heartbeats
    }

    /// The record of an instance that is kept alive by heartbeats to this node.
    pub(crate) fn beat_row(&self, key: &ServiceKey, host: &Host) -> Option<BeatRow<'_>> {
        let id = self.services.find(key)?;
        self.heartbeats.at(self.heartbeats.find(id, host.ip(), host.port())?)
    }

    pub(crate) fn checks(&self) -> &Checks {
        &self.checks
    }

    /// Whether another node checks the persistent instance at this address.
    pub(crate) fn is_checked_elsewhere(&self, ip: &str, port: i32) -> bool {
        self.distro.as_ref().is_some_and(|distro| distro.members.other(ip, port).is_some())
    }

    pub(crate) fn pollers(&self) -> &Pollers {
        &self.pollers
    }

    /// For the metrics.
    pub fn census(&self) -> ServiceCounts {
        ServiceCounts {
            services: self.services.len(),
            publications: self.publications,
            instances: self.instances,
            persistent: self.log.instances,
            names: self.directory.names(),
            patterns: self.directory.patterns(),
            heartbeats: self.heartbeats.len(),
            pollers: self.pollers.len(),
            silent: self.silent,
            expired: self.expired,
            datagrams: self.pollers.sent,
            datagrams_acknowledged: self.pollers.acknowledged,
            pollers_given_up: self.pollers.given_up,
            events: self.events.event_count(),
            readers_refused: self.events.readers_refused,
            readers_behind: self.events.readers_behind,
        }
    }
}

fn showing<'a>(rules: &Rules, hasher: &'a RandomState) -> ViewContext<'a> {
    ViewContext { cache_ms: rules.cache_ms, hasher }
}

/// The view of a service that is not in the table. It is not stored, so queries for random names
/// use no memory permanently.
fn nobody(key: &ServiceKey, revision: u64, showing: ViewContext<'_>) -> Arc<View> {
    let frame = Frame {
        service: key,
        revision,
        cache_ms: showing.cache_ms,
        metadata: None,
        hasher: showing.hasher,
    };
    Arc::new(View::build(&frame, std::iter::empty()))
}

fn done(waiter: Waiter, body: fn() -> crate::message::body::Body) -> CoreReply {
    match waiter.response_stream() {
        None => CoreReply::Confirmed,
        Some(_) => CoreReply::Answer { waiter, body: body() },
    }
}

#[cfg(test)]
mod model;

#[cfg(test)]
mod tests;
