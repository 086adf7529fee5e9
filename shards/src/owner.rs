//! The owner side of a shard: services, what clients publish, and which home cores must be
//! notified. Also the directory side, for the namespaces whose names this core keeps.
//!
//! * Each request has exactly one response: [`OwnerState::handle`] returns it, so no path can
//!   forget it.
//! * Notifications are kept as state first: a dirty bit per (service, home core), a flag per name.
//!   [`OwnerState::drain`] turns them into messages when there is queue capacity. The latest state
//!   wins, and no change is lost.
//! * Nothing here is done per subscriber, and a list is encoded only when it is needed.
//!
//! [`OwnerState`] routes requests and timers to its components, whose state is private.

/// Borrows the fields that make up a `Context`, and leaves the other components free.
macro_rules! context {
    ($owner:expr, $now:expr) => {
        $crate::owner::Context::new(
            $now,
            &$owner.env,
            &mut $owner.wheel,
            &mut $owner.services,
            &mut $owner.health,
        )
    };
}

mod admission;
mod api;
pub mod beat;
pub mod checker;
mod context;
pub mod directory;
mod distro;
mod edit;
mod endings;
mod environment;
mod events;
mod exchange;
pub mod handover;
mod health;
mod heartbeats;
pub mod journal;
mod list_readers;
mod listing;
pub mod poller;
mod proposals;
mod replicated;
mod requests;
mod retention;
mod settings;
mod table;
pub mod unsaved;

use crate::config::table::Tables;
use crate::counts::ServiceCounts;
use crate::distro::link::LinkReply;
use crate::distro::{Members, Reply, Request, Route};
use crate::health::check::{Outcome, Tally, Ticket};
use crate::key::{Core, Map, ServiceKey};
use crate::limits::LOOKS_PER_TURN_MAX;
use crate::message::answer::{Answer, Refused};
use crate::message::checked_call::CheckedCall;
use crate::message::effect::{Effect, Effects};
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, ResponseWriter};
use crate::naming::host::Host;
use crate::naming::rules::Rules;
use crate::naming::services::{Service, Services};
use crate::owner::beat::{BeatRow, HeartbeatTable};
use crate::owner::checker::Checks;
use crate::owner::context::Context;
use crate::owner::directory::Directory;
use crate::owner::distro::Distro;
use crate::owner::environment::Environment;
use crate::owner::events::EventRecorder;
use crate::owner::health::{HealthChecks, asking};
use crate::owner::heartbeats::Heartbeats;
use crate::owner::list_readers::ListReaders;
use crate::owner::poller::Pollers;
use crate::owner::proposals::Proposals;
use crate::owner::replicated::Log;
use crate::owner::requests::done;
use crate::owner::retention::Retention;
use crate::owner::table::ServiceTable;
use crate::response;
use crate::time::Now;
use crate::wheel::{Timer, Wheel};
use ahash::RandomState;
use std::net::SocketAddr;
use std::sync::Arc;

/// How many messages may be sent now, by core index. [`OwnerState::drain`] counts them down.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Room {
    /// Credit for `Changed` and `NameChanged` messages to each home core.
    pub replies: Vec<usize>,
    /// Credit for `UpdateName` and `Propose` requests to each core.
    pub requests: Vec<usize>,
}

impl Room {
    /// Unlimited credit, for a node of this many cores.
    pub fn unbounded(cores: usize) -> Self {
        Self { replies: vec![usize::MAX; cores], requests: vec![usize::MAX; cores] }
    }
}

/// The services this core owns, and the names it keeps as a directory core.
#[derive(Debug)]
pub struct OwnerState {
    env: Environment,
    wheel: Wheel,
    services: ServiceTable,
    directory: Directory,
    log: Log,
    proposals: Proposals,
    heartbeats: Heartbeats,
    health: HealthChecks,
    /// `None` on a node that runs alone.
    distro: Option<Distro>,
    retention: Retention,
    pollers: Pollers,
    pub(crate) list_readers: ListReaders,
    /// The node is stopping: clients cannot send heartbeats any more, so none is removed for that.
    stopping: bool,
}

impl OwnerState {
    /// `seed` makes the hash tables unpredictable. The same seed and the same requests give the
    /// same behaviour.
    pub fn new(core: Core, map: Map, seed: u64, rules: Rules) -> Self {
        let hasher = RandomState::with_seeds(seed, !seed, seed.rotate_left(32), 0x6e61_6372_6500);
        let env = Environment::new(core, map, hasher.clone(), rules);
        Self {
            wheel: Wheel::default(),
            services: ServiceTable::new(&env),
            directory: Directory::new(usize::from(map.cores), hasher.clone(), &env.rules),
            log: Log::new(core, map),
            proposals: Proposals::default(),
            heartbeats: Heartbeats::new(hasher.clone()),
            health: HealthChecks::new(&env, seed),
            distro: None,
            retention: Retention::default(),
            pollers: Pollers::new(hasher),
            list_readers: ListReaders::default(),
            stopping: false,
            env,
        }
    }

    /// Sets the tables with the replicated state; to be called before the first message.
    pub fn read_from(&mut self, tables: Arc<Tables>) {
        self.services.read_from(&tables);
        self.env.tables = tables;
    }

    /// Enables replication, for a node that has peers.
    pub fn replicate(&mut self) {
        self.distro = Some(Distro::new(self.env.core));
        self.env.members = Some(Members::default());
        self.services.replicate(&self.env);
        self.log.block_cleanup_until_assessed();
    }

    /// Starts reporting changes for health checks. Existing instances count as changed.
    pub fn watch_checks(&mut self) {
        self.health.watch_checks(&mut self.services);
    }

    /// Makes all further revisions higher than this one.
    pub fn begin_above(&mut self, revision: u64) {
        self.services.begin_above(revision);
    }

    /// The highest revision that was served.
    pub fn highest_revision(&self) -> u64 {
        self.services.highest_revision()
    }

    /// Applies changes of the replicated state.
    pub fn catch_up(&mut self, now: Now) {
        self.log.catch_up(&mut context!(self, now), &mut self.heartbeats);
    }

    /// Executes one request of a home (or owner) core. The result is its one response, for `from`.
    pub fn handle(&mut self, now: Now, from: Core, core_request: CoreRequest) -> CoreReply {
        self.catch_up(now);
        let cx = &mut context!(self, now);
        match core_request {
            CoreRequest::Publish { waiter, service, publication } => {
                requests::publish(cx, &mut self.retention, waiter, &service, publication)
            }
            CoreRequest::Withdraw { waiter, service } => {
                requests::withdraw(cx, &mut self.retention, waiter, &service)
            }
            CoreRequest::Retain { conn, service, why } => {
                self.retention.retain(cx, &service, conn.into(), why);
                CoreReply::Confirmed
            }
            CoreRequest::Release { waiter, service, address } => {
                self.retention.release_locally(cx, &service, &address.0, address.1);
                done(waiter, response::naming::deregistered)
            }
            CoreRequest::Query { waiter, service, filter, purpose } => {
                requests::query(cx, (from, waiter), &service, &filter, purpose)
            }
            CoreRequest::Subscribe { waiter, service, filter } => {
                debug_assert_eq!(
                    cx.env.map.owner(&service).0,
                    cx.env.core,
                    "another core's service"
                );
                let (_, record) = cx.services.get_or_create(&service, now.unix_ms);
                record.interest.insert(from);
                let view = record.view(cx.env.showing());
                CoreReply::Subscribed { waiter, service, filter, view }
            }
            CoreRequest::Uninterested { service } => {
                if let Some(id) = cx.services.find(&service) {
                    let record = cx.services.get(id).expect("indexed services exist");
                    record.interest.remove(from);
                    cx.services.remove_idle(id);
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

    /// Executes a request of the cluster's links. `None` if the reply is deferred to
    /// [`Self::drain`].
    pub fn distro(
        &mut self,
        now: Now,
        from: Core,
        waiter: Waiter,
        request: Request,
        out: &mut Vec<Effect>,
    ) -> Option<CoreReply> {
        let cx = &mut context!(self, now);
        let (heartbeats, retention) = (&mut self.heartbeats, &mut self.retention);
        let reply = match request {
            Request::Changes => {
                let earlier = self.distro.as_mut()?.ask(from, waiter);
                debug_assert!(earlier.is_none(), "one request for changes at a time");
                return None;
            }
            Request::Compare => {
                cx.services.exchange_mut()?.compare();
                Reply::Taken { differ: Vec::new() }
            }
            Request::Members(members) => {
                *self.env.members.as_mut()? = members;
                Reply::Done
            }
            Request::Reachability(reachability) => {
                self.log.block_cleanup(now, reachability.blocks_cleanup);
                self.env.reachability = reachability;
                Reply::Done
            }
            Request::Conditions => Reply::Conditions(self.env.reachability.conditions),
            Request::Carry { from, call } => self.carry(now, from, &call),
            Request::Ask { to, question } => {
                if self.distro.as_mut().is_some_and(|it| it.ask_node(from, waiter, to, question)) {
                    return None;
                }
                let answer = Answer::Refused(Refused::busy("Too many pending forwarded calls."));
                return Some(CoreReply::Opened { waiter, answer });
            }
            Request::Answered { call, answer } => {
                if let Some(distro) = &mut self.distro {
                    distro.answered(call, answer, out);
                }
                Reply::Done
            }
            Request::Slots { slots, after } => {
                distro::whole_slots(cx.env.core, cx.services, &slots, after)
            }
            Request::Edits => cx.services.take_unsaved(cx.env),
            Request::Published { from } => distro::snapshot_page(cx.services, from),
            Request::Held { peer, from } => distro::held_page(cx.services, peer, from),
            Request::Take { peer, items, digests } => {
                distro::take_items(cx, heartbeats, retention, peer, &items);
                let compared = cx.services.exchange_mut().zip(digests);
                let differ = compared.map(|(own, digests)| own.differ(peer, &digests));
                Reply::Taken { differ: differ.unwrap_or_default() }
            }
            Request::Departed { peer, is_gone } => {
                retention.set_departed(peer, is_gone);
                Reply::Done
            }
            Request::Forget { peer, from, part } => retention.forget_some(cx, peer, from, part),
            Request::Link(request) => Reply::Link(match &mut self.distro {
                Some(distro) => {
                    distro.link_request(cx, heartbeats, retention, (from, waiter), request)?
                }
                None => LinkReply::Closed,
            }),
        };
        Some(CoreReply::Opened { waiter, answer: Answer::Distro(Box::new(reply)) })
    }

    /// Forwards the call if another node is responsible for its client; the reply then follows
    /// later. Returns whether it did.
    pub fn hand_over(&mut self, from: Core, waiter: Waiter, order: &CheckedCall) -> bool {
        self.distro.as_mut().is_some_and(|distro| distro.hand_over(&self.env, from, waiter, order))
    }

    /// Executes a call that another node has forwarded.
    fn carry(&mut self, now: Now, from: u64, call: &[u8]) -> Reply {
        let answer = match handover::decode(call) {
            Ok(order) => self.open_via(now, order, Route::via(from)),
            Err(why) => Answer::Refused(Refused::busy(why)),
        };
        Reply::Carried { answer: handover::encode_answer(&answer).into() }
    }

    /// Emits the `CoreReply::Changed`, `CoreReply::NameChanged` and `CoreRequest::Named` messages
    /// that are due and have room, at most `CHANGES_PER_TURN_MAX` of each per core. Messages to
    /// this core itself are included; the shard handles them. True if something has to wait, for
    /// room or because its large list was built just before. What exceeds the limit per turn shows
    /// only in [`Self::pending`].
    pub fn drain(&mut self, now: Now, room: &mut Room, out: &mut Vec<Effect>) -> bool {
        let capacity = (&mut room.replies[..], &mut room.requests[..]);
        let mut blocked =
            self.services.drain(now, &self.env, capacity, &mut self.list_readers, out);
        self.drain_distro(now, out);
        self.services.events().drain(now, out);
        self.list_readers.drain(now, out);
        blocked |= self.proposals.drain_proposals(&self.env, &mut room.requests, out);
        blocked |= !self.stopping && self.pollers.drain_pollers(&mut context!(self, now), out);
        blocked | self.directory.drain(&mut room.replies, out)
    }

    fn drain_distro(&mut self, now: Now, out: &mut Vec<Effect>) {
        if let Some(distro) = &mut self.distro {
            distro.drain_distro(&mut context!(self, now), out);
        }
    }

    /// Whether [`Self::drain`] has work.
    pub fn pending(&self) -> bool {
        let distro = self.distro.as_ref().zip(self.services.exchange());
        self.services.pending(&self.env)
            || self.directory.pending()
            || self.proposals.proposals_wait()
            || self.pollers_pending()
            || distro.is_some_and(|(distro, exchange)| distro.pending(exchange))
            || self.list_readers.is_due()
    }

    /// Whether polling clients must be notified.
    fn pollers_pending(&self) -> bool {
        let waits = self.pollers.pending() || self.services.has_polled();
        waits && !self.stopping && self.env.is_push_enabled()
    }

    /// Runs the cleaners, in bounded steps. To be called every 100 ms to 1 s; [`Self::drain`] sends
    /// the resulting messages.
    pub fn tick(&mut self, now: Now) {
        self.catch_up(now);
        self.directory.tick(now);
        self.services.tick(now);
        self.heartbeats.end_moves(&mut context!(self, now));
        self.retention.expire_retained(&mut context!(self, now));
        self.services.events().tick(now.tick_ms);
        self.list_readers.tick(now.tick_ms);
        self.env.follow_switches();
        self.log.care(&mut context!(self, now), &mut self.proposals);
        self.services.clean(now, &self.env, |id, service| self.log.expire(now, id, service));
    }

    /// Handles timers that are due, a bounded number at a time. True if something changed.
    pub fn handle_timers(&mut self, now: Now) -> bool {
        if self.stopping {
            return false;
        }
        let lived_ms = self.env.run_time_ms(now);
        let (mut changed, judges) = (false, self.env.is_health_check_enabled());
        for _ in 0..LOOKS_PER_TURN_MAX {
            let Some((timer, tick)) = self.wheel.next_due(lived_ms) else { break };
            match timer {
                Timer::Check(at) => {
                    self.health.handle_timer(now, &self.env, &mut self.wheel, at, tick)
                }
                Timer::Heartbeat(at) => {
                    let cx = &mut context!(self, now);
                    changed |=
                        self.heartbeats.handle_timer(cx, &mut self.retention, at, tick, judges);
                }
                Timer::Poller(at) => {
                    changed = true;
                    self.pollers.handle_timer(&mut context!(self, now), at, tick);
                }
                _ => debug_assert!(false, "a timer of the home side"),
            }
        }
        changed
    }

    /// Runs the health checks. True if something was proposed.
    pub fn check(&mut self, now: Now, effects: &mut Effects) -> bool {
        let Self { env, wheel, services, proposals, .. } = self;
        !self.stopping && self.health.check(now, env, wheel, services, proposals, effects)
    }

    /// A probe ended.
    pub fn probed(&mut self, now: Now, ticket: Ticket, outcome: Outcome) {
        if let Some(verdict) = self.health.probed(now, &self.env, &mut self.wheel, ticket, outcome)
        {
            asking::judged(&mut self.services, now, &verdict);
        }
    }

    /// A datagram was acknowledged.
    pub fn acknowledged(&mut self, now: Now, from: SocketAddr, number: u64) {
        let lived_ms = self.env.run_time_ms(now);
        self.pollers.acknowledged(from, number, lived_ms, &mut self.wheel);
    }

    /// When [`Self::handle_timers`] or [`Self::check`] has something to do, in `tick_ms`.
    pub fn next_judged(&self) -> Option<u64> {
        if self.stopping {
            return None;
        }
        let next = self.wheel.next_ms().map(|lived_ms| lived_ms + self.env.stalled_ms);
        [next, self.health.next_check(&self.env)].into_iter().flatten().min()
    }

    /// Whether [`Self::handle_timers`] left timers that are due.
    pub fn is_late(&self, now: Now) -> bool {
        !self.stopping && self.wheel.is_due(self.env.run_time_ms(now))
    }

    /// The node is stopping: clients cannot send heartbeats any more, and nothing is pushed.
    pub fn stop(&mut self) {
        self.stopping = true;
        self.health.stop();
    }

    /// The process did not run for `gap_ms`. For that time, the node was isolated.
    pub fn stalled(&mut self, now: Now, gap_ms: u64) {
        self.env.stalled_ms += gap_ms;
        if self.distro.is_some() {
            self.log.restart_cleanup(now);
            self.heartbeats.stalled(&mut context!(self, now), &mut self.retention, gap_ms);
        }
    }

    /// The number of (service, home core) pairs with interest, for audits.
    #[cfg(any(test, feature = "sim"))]
    pub fn interests(&self) -> usize {
        self.services.iter().map(|service| service.interest.iter().count()).sum()
    }

    /// The service of this name.
    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.service(key)
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    pub(crate) fn events(&mut self) -> &mut EventRecorder {
        self.services.events()
    }

    pub(crate) fn heartbeats(&self) -> &HeartbeatTable {
        self.heartbeats.table()
    }

    /// The record of an instance that is kept alive by heartbeats to this node.
    pub(crate) fn beat_row(&self, key: &ServiceKey, host: &Host) -> Option<BeatRow<'_>> {
        let id = self.services.find(key)?;
        self.heartbeats().at(self.heartbeats().find(id, host.ip(), host.port())?)
    }

    pub(crate) fn checks(&self) -> &Checks {
        self.health.checks()
    }

    /// Whether another node checks the persistent instance at this address.
    pub(crate) fn is_checked_elsewhere(&self, ip: &str, port: i32) -> bool {
        self.env.members.as_ref().is_some_and(|members| members.other(ip, port).is_some())
    }

    pub(crate) fn pollers(&self) -> &Pollers {
        &self.pollers
    }

    /// For the metrics.
    pub fn check_tally(&self) -> Tally {
        self.checks().tally()
    }

    /// For the metrics.
    pub fn census(&self) -> ServiceCounts {
        let (silent, expired) = self.heartbeats.timeouts();
        ServiceCounts {
            names: self.directory.names(),
            patterns: self.directory.patterns(),
            heartbeats: self.heartbeats().len(),
            pollers: self.pollers.len(),
            silent,
            expired,
            datagrams: self.pollers.sent,
            datagrams_acknowledged: self.pollers.acknowledged,
            pollers_given_up: self.pollers.given_up,
            ..self.services.census()
        }
    }
}

#[cfg(test)]
mod model;

#[cfg(test)]
mod tests;
