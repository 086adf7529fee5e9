//! The state of one core. It has two sides: home (its connections, subscriptions and listeners) and
//! owner (the services it holds).
//!
//! State changes only in [`Shard::handle`], [`Shard::drain`] and [`Shard::tick`]. They take the
//! time as an argument, never wait, and return what is to be done as [`Effects`], which must be
//! executed in order. Core requests to this same core are handled in order before the call returns.

use crate::budget::usage::Ledger;
use crate::config::function_mode::FunctionMode;
use crate::config::table::Tables;
use crate::core_notifier::Publisher;
use crate::counts::Counts;
use crate::home::HomeState;
use crate::home::latency::Delivery;
use crate::home::turn::{Phase, Turn};
use crate::inspect::{Clock, clients};
use crate::key::{ConnKey, Core, Home, Map, Owner};
use crate::limits::{ENTRIES_KEPT, FAILOVER_STALL_MS, PUSHES_PER_TURN_MAX, STALL_WINDOW_MS};
use crate::message::answer::Answer;
use crate::message::effect::{Effect, Effects};
use crate::message::inspection::{Inspection, InspectionReply};
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::owner;
use crate::owner::OwnerState;
use crate::settings::Settings;
use crate::time::Now;
use ahash::RandomState;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

/// How often the owner side looks for services to clean up.
const OWNER_TICK_MS: u64 = 1_000;

/// Retry interval for changes that found a queue full. The receiving core does not report when it
/// has capacity again.
const BLOCKED_MS: u64 = 1;

/// How much the driver of the shard can accept in one [`Shard::drain`].
#[derive(Debug, Clone, Copy)]
pub struct Room<'a> {
    /// Per core: how many changes ([`crate::message::CoreReply::Changed`], `NameChanged`) fit into
    /// its queue, besides the responses to core requests in flight. This core's entry is ignored.
    pub changes: &'a [usize],
    /// Pushes allowed in this turn: [`PUSHES_PER_TURN_MAX`], or fewer if too much is waiting to be
    /// written.
    pub pushes: usize,
}

/// The state of one core. Lives on that core.
pub struct Shard {
    core: Core,
    home: HomeState,
    owner: OwnerState,
    /// Sends what only the Raft core sends: config changes and responses to proposals.
    publisher: Publisher,
    local: VecDeque<CoreRequest>,
    /// Set when changes found a queue full at the last drain: the time of that drain.
    blocked_at: Option<u64>,
    owner_tick: u64,
    stalled_ms: u64,
    /// The last stall was long enough for clients to fail over, and no turn has followed it yet.
    has_lost_clients: bool,
    room: owner::Room,
    sent: Vec<Effect>,
}

impl Shard {
    /// An empty shard. `seed` keys its hash tables: random in the server, fixed in the simulation.
    pub fn new(core: Core, map: Map, settings: Settings, seed: u64) -> Self {
        let mut owner = OwnerState::new(core, map, seed, settings.naming.clone());
        if settings.has_peers {
            owner.replicate();
        }
        let hasher = RandomState::with_seeds(seed, 1, 2, 3);
        Self {
            core,
            home: HomeState::new(core, map, settings, hasher),
            owner,
            publisher: Publisher::new(usize::from(map.cores)),
            local: VecDeque::new(),
            blocked_at: None,
            owner_tick: 0,
            stalled_ms: 0,
            has_lost_clients: false,
            room: owner::Room::default(),
            sent: Vec::new(),
        }
    }

    /// Sets the shared tables from which the shard reads configs and the replicated data of
    /// services. Without this call both stay empty.
    pub fn with_tables(mut self, tables: Arc<Tables>) -> Self {
        self.owner.read_from(tables.clone());
        self.owner.watch_checks();
        for ledger in self.home.ledgers() {
            *ledger = Ledger::new(tables.budget().usage().clone());
        }
        self.home.cx.env.config_tables = tables;
        self
    }

    /// Makes every new service revision higher than this one, because clients may have seen this
    /// one before the process was restarted.
    pub fn with_revisions_above(mut self, revision: u64) -> Self {
        self.owner.begin_above(revision);
        self
    }

    /// Sets the time at which this turn began, for [`Self::take_delivery`] only.
    pub fn set_turn_us(&mut self, turn_us: u64) {
        self.home.cx.latency.turn_us = turn_us as u32;
    }

    /// The change whose push the last message acknowledged, if it did.
    pub fn take_delivery(&mut self) -> Option<Delivery> {
        self.home.cx.latency.delivery.take()
    }

    /// The highest revision any client has seen here.
    pub fn highest_revision(&self) -> u64 {
        self.owner.highest_revision()
    }

    /// Handles one message and appends the resulting effects to `effects`.
    pub fn handle(&mut self, now: Now, message: Message<'_>, effects: &mut Effects) {
        match message {
            Message::CoreRequest { from, core_request } => {
                self.requested(now, from, core_request, effects);
            }
            Message::Settled { changes, removals, slots } => {
                let epoch = self.home.cx.env.config_tables.identities().now().epoch();
                self.publisher.settled(&changes, epoch);
                self.publisher.services_settled(self.home.cx.env.map, self.core, &slots);
                self.owner.catch_up(now);
                self.owner.events().record_configs(
                    now,
                    &self.home.cx.env.config_tables,
                    &changes,
                    &removals,
                );
                self.blocked_at = None;
            }
            Message::Proposed { to, waiter, purpose, outcome } => {
                let core_reply = CoreReply::Proposed { waiter, purpose, outcome };
                self.publisher.answered(to, core_reply);
                self.blocked_at = None;
            }
            Message::Checked { ticket, outcome } => {
                self.owner.probed(now, ticket, outcome);
                self.blocked_at = None;
            }
            Message::CoreReply { core_reply: CoreReply::ServicesChanged, .. } => {
                self.owner.catch_up(now);
                self.blocked_at = None;
            }
            Message::StateRead { to, waiter, answer } => {
                self.publisher.answered(to, CoreReply::Opened { waiter, answer });
                self.blocked_at = None;
            }
            Message::LockNotice { waiter, reply } => {
                self.publisher.notify(waiter.conn.home.0, CoreReply::LockNotice { waiter, reply });
                self.blocked_at = None;
            }
            Message::Acknowledged { from, number } => {
                self.blocked_at = None;
                self.owner.acknowledged(now, from, number);
            }
            message => {
                if matches!(message, Message::Stopping) {
                    self.owner.stop();
                }
                self.turn(now, effects, |home, _, turn| home.handle(message, turn));
            }
        }
    }

    /// Handles a request of another core.
    fn requested(&mut self, now: Now, from: Core, request: CoreRequest, effects: &mut Effects) {
        debug_assert_ne!(from, self.core, "requests to the own core do not leave the shard");
        self.blocked_at = None;
        self.turn(now, effects, |home, owner, turn| {
            if let Some(core_reply) = respond(home, owner, from, request, turn) {
                turn.effects.push(Effect::CoreReply { to: Home(from), core_reply });
            }
        });
    }

    /// Call once a turn, after pending input was handled. Sends waiting pushes (at most
    /// [`crate::limits::PUSHES_PER_TURN_MAX`]), and the changes and waiting core requests that fit
    /// into the queues.
    pub fn drain(&mut self, now: Now, room: Room<'_>, effects: &mut Effects) {
        if self.sender_pending() {
            self.drain_owner(now, room.changes, effects);
        }
        let pushes = room.pushes.min(PUSHES_PER_TURN_MAX);
        self.turn(now, effects, |home, _, turn| home.drain(pushes, turn));
    }

    /// Handles timers that are due, a bounded number of them (see [`Shard::is_late`]). Call it when
    /// [`Shard::next_wake`] has come, or every turn.
    pub fn tick(&mut self, now: Now, effects: &mut Effects) {
        if now.tick_ms >= self.owner_tick {
            self.owner_tick = now.tick_ms + OWNER_TICK_MS;
            self.owner.tick(now);
            self.home.ledgers().into_iter().for_each(Ledger::settle);
        }
        if self.owner.handle_timers(now) {
            self.blocked_at = None;
        }
        if self.owner.check(now, effects) {
            self.blocked_at = None;
        }
        self.turn(now, effects, |home, _, turn| home.tick(turn));
    }

    /// Whether timers are due that the last [`Shard::tick`] left for the next one.
    pub fn is_late(&self, now: Now) -> bool {
        let lived_ms = now.tick_ms.saturating_sub(self.stalled_ms);
        self.home.is_late(lived_ms) || self.owner.is_late(now)
    }

    /// Reports that the process did not run for `gap_ms`: every deadline of a client moves by that
    /// time. Call it before the input that arrived meanwhile is handled.
    pub fn stalled(&mut self, now: Now, gap_ms: u64) {
        self.stalled_ms += gap_ms;
        self.owner.stalled(now, gap_ms);
        self.has_lost_clients |= gap_ms >= FAILOVER_STALL_MS;
    }

    /// When [`Shard::tick`] or [`Shard::drain`] next has something to do, in `tick_ms`.
    pub fn next_wake(&self) -> Option<u64> {
        let home = self.home.cx.env.wheel.next_ms().map(|lived_ms| lived_ms + self.stalled_ms);
        let blocked = self.blocked_at.map(|tick_ms| tick_ms + BLOCKED_MS);
        let judged = self.owner.next_judged();
        [home, blocked, judged, Some(self.owner_tick)].into_iter().flatten().min()
    }

    /// Whether [`Shard::drain`] has something to do now, without further input.
    pub fn has_work(&self) -> bool {
        self.home.has_work() || (self.sender_pending() && self.blocked_at.is_none())
    }

    /// Whether more than `count` pushes and notifications are waiting to be sent.
    pub fn has_more_pushes_than(&self, count: usize) -> bool {
        self.home.pushes_waiting(count) > count
    }

    fn sender_pending(&self) -> bool {
        self.owner.pending() || self.publisher.pending()
    }

    /// Whether the node has finished starting. Until then every unary call fails with errorCode 300
    /// (`grpc-protocol.md` 4, row 1), including calls that never reach the shard.
    pub fn started(&self) -> bool {
        self.home.cx.env.phase != Phase::Starting
    }

    /// Whether the node serves: it has started and is not stopping.
    pub fn serves(&self) -> bool {
        self.home.cx.env.phase == Phase::Serving
    }

    /// The modules that this node serves.
    pub fn function_mode(&self) -> FunctionMode {
        self.home.cx.env.config_tables.modules().local()
    }

    /// The peer address of a connection.
    pub fn peer_ip(&self, conn: ConnKey) -> Option<IpAddr> {
        self.home.cx.conns.get(conn).map(|connection| connection.peer_ip())
    }

    /// Whether a connection has completed its setup.
    pub fn is_registered(&self, conn: ConnKey) -> bool {
        let stage = self.home.cx.conns.get(conn).map(|connection| connection.stage);
        stage == Some(crate::home::conns::connection::Stage::Registered)
    }

    /// The id of a connection, as operators see it.
    pub fn connection_id(&self, conn: ConnKey) -> Option<String> {
        self.home.cx.conns.get(conn).map(|connection| connection.id())
    }

    /// The current metrics.
    pub fn counts(&self) -> Counts {
        counts_of(&self.home, &self.owner)
    }

    /// How many (service, home core) pairs of interest the owner side holds. For tests.
    #[cfg(any(test, feature = "sim"))]
    pub fn interests(&self) -> usize {
        self.owner.interests()
    }

    /// Sends the changes and names that fit into the queues; this core has no limit.
    fn drain_owner(&mut self, now: Now, changes: &[usize], effects: &mut Effects) {
        let own = usize::from(self.core.0);
        self.room.replies.clear();
        self.room.replies.extend_from_slice(changes);
        self.room.replies[own] = usize::MAX;
        self.room.requests.clear();
        self.room.requests.extend(self.home.cx.env.lanes.room());
        self.room.requests[own] = usize::MAX;
        let mut left = self.publisher.drain(&mut self.room.replies, &mut self.sent);
        left |= self.owner.pending() && self.owner.drain(now, &mut self.room, &mut self.sent);
        self.blocked_at = left.then_some(now.tick_ms);
        self.send_later(now, effects);
        self.local.shrink_to(ENTRIES_KEPT);
    }

    /// Sends what the owner side has put into [`Shard::sent`].
    fn send_later(&mut self, now: Now, effects: &mut Effects) {
        let mut sent = std::mem::take(&mut self.sent);
        self.turn(now, effects, |home, _, turn| {
            sent.drain(..).for_each(|effect| send(home, effect, turn));
        });
        sent.shrink_to(ENTRIES_KEPT);
        self.sent = sent;
    }

    /// Runs `act` on this core, then handles the core requests it sent to this core.
    fn turn(
        &mut self,
        now: Now,
        effects: &mut Effects,
        act: impl FnOnce(&mut HomeState, &mut OwnerState, &mut Turn<'_>),
    ) {
        let lived_ms = now.tick_ms.saturating_sub(self.stalled_ms);
        if self.has_lost_clients {
            self.has_lost_clients = false;
            self.home.cx.conns.set_stall_window(lived_ms + STALL_WINDOW_MS);
        }
        let mut turn = Turn { now, lived_ms, effects, local: &mut self.local };
        act(&mut self.home, &mut self.owner, &mut turn);
        while let Some(request) = turn.local.pop_front() {
            self.blocked_at = None;
            let core = self.core;
            if let Some(reply) = respond(&mut self.home, &mut self.owner, core, request, &mut turn)
            {
                self.home.told(core, reply, &mut turn);
            }
        }
    }
}

/// Executes a request of any core, on the home or owner side of this core. `None`: the response
/// comes later.
fn respond(
    home: &mut HomeState,
    owner: &mut OwnerState,
    from: Core,
    request: CoreRequest,
    turn: &mut Turn<'_>,
) -> Option<CoreReply> {
    match request {
        CoreRequest::Propose { waiter, purpose, command } => {
            turn.effects.push(Effect::Propose { from, waiter, purpose, command });
            None
        }
        CoreRequest::ReadState { waiter, question } => {
            turn.effects.push(Effect::ReadState { from, waiter, question });
            None
        }
        CoreRequest::Lock { waiter, call } => {
            turn.effects.push(Effect::Lock { waiter, call });
            None
        }
        CoreRequest::QueryClients { waiter, query } => {
            home.query_clients(from, waiter, &query, turn);
            None
        }
        CoreRequest::Inspection { waiter, look } => {
            inspected(home, owner, (turn.now, turn.lived_ms), (from, waiter), *look)
        }
        CoreRequest::Distro { waiter, request } => {
            let mut sent = Vec::new();
            let reply = owner.distro(turn.now, from, waiter, *request, &mut sent);
            sent.into_iter().for_each(|effect| send(home, effect, turn));
            reply
        }
        CoreRequest::Reset { waiter, reset } => {
            home.cx.conns.reset(&mut home.cx.env, &reset, turn);
            Some(CoreReply::Opened { waiter, answer: Answer::Done })
        }
        CoreRequest::Listeners { waiter, of, from: start } => Some(CoreReply::Opened {
            waiter,
            answer: home.listeners.listeners_of(&home.cx, &of, start),
        }),
        CoreRequest::Open { waiter, order } if owner.hand_over(from, waiter, &order) => None,
        request => Some(owner.handle(turn.now, from, request)),
    }
}

/// Sends an effect of the owner side. Messages for this core do not leave the shard.
fn send(home: &mut HomeState, effect: Effect, turn: &mut Turn<'_>) {
    let Home(core) = home.cx.env.home;
    match effect {
        Effect::CoreReply { to: Home(to), core_reply } if to == core => {
            home.told(core, core_reply, turn);
        }
        Effect::CoreRequest { to: Owner(to), core_request } if to == core => {
            turn.local.push_back(core_request);
        }
        Effect::CoreRequest { to, core_request } => {
            home.cx.env.lanes.sent_by_owner(to);
            turn.effects.push(Effect::CoreRequest { to, core_request });
        }
        other => turn.effects.push(other),
    }
}

fn counts_of(home: &HomeState, owner: &OwnerState) -> Counts {
    Counts {
        connections: home.cx.conns.table().len(),
        profiles: home.cx.conns.profiles().len(),
        subscriptions: home.subscriptions.records().len(),
        followed: home.subscriptions.topics().len(),
        patterns: home.service_watches.patterns().len(),
        listeners: home.listeners.notifications().records().len(),
        listened: home.listeners.notifications().topics().len(),
        polls: home.listeners.polls().len(),
        poll_receipts_evicted: home.listeners.polls().receipts.evicted,
        config_patterns: home.config_watches.patterns().len(),
        notifications_waiting: home.listeners.notifications().queued(),
        pushes_waiting: home.subscriptions.queued(),
        trace_lost: home.cx.trace.lost,
        asks_under_way: home.cx.env.lanes.in_flight(),
        asks_waiting: home.cx.env.lanes.waiting(),
        home: home.cx.env.counters,
        owner: owner.census(),
        checks: owner.check_tally(),
    }
}

/// Replies to an inspection query; `None` if the owner side does so later.
fn inspected(
    home: &HomeState,
    owner: &mut OwnerState,
    clock: (Now, u64),
    (from, waiter): (Core, Waiter),
    look: Inspection,
) -> Option<CoreReply> {
    match look {
        Inspection::Events(_) | Inspection::EventsUnread => {
            owner.events().read(clock.0, (from, waiter), look)
        }
        Inspection::ListChange { .. } | Inspection::ListUnread => {
            owner.list_readers.handle(clock.0, (from, waiter), &look)
        }
        look => Some(look_at(home, owner, clock, waiter, &look)),
    }
}

/// Replies to an inspection query, from the side that has the data.
fn look_at(
    home: &HomeState,
    owner: &OwnerState,
    (now, lived_ms): (Now, u64),
    waiter: Waiter,
    look: &Inspection,
) -> CoreReply {
    let clock = Clock { now, lived_ms };
    let seen = match look {
        Inspection::Counts => InspectionReply::Counts(Box::new(counts_of(home, owner))),
        Inspection::Service { service } => owner.look_at_service(service),
        Inspection::Services { from, wanted } => owner.look_at_services(*from, wanted),
        Inspection::Targets { from, of } => owner.look_at_targets(*from, of),
        Inspection::Clients { from, wanted } => {
            home.cx.conns.look_at_clients(lived_ms, *from, wanted)
        }
        Inspection::Subscribers { services } => home.subscriptions.count_subscribers(services),
        Inspection::Listeners { configs } => home.listeners.count_listeners(configs),
        Inspection::SubscriberTrace { topic, from } => home.look_at_told(clock, topic, *from),
        Inspection::PollReceipts { config } => home.look_at_poll_receipts(config, lived_ms),
        Inspection::Connections { id, from } => {
            home.cx.conns.look_at_connections(clock, id.as_deref(), *from)
        }
        Inspection::Signs { service, places, from } => {
            owner.look_at_signs(clock, service, places, *from)
        }
        Inspection::Ids { conns } => home.cx.conns.look_at_ids(clock, conns),
        Inspection::Published { conn, from } => home.cx.conns.look_at_published(*conn, *from),
        Inspection::Subscribed { conn, from } => {
            home.subscriptions.look_at_subscribed(&home.cx.conns, *conn, *from)
        }
        Inspection::Listened { conn, from } => {
            home.listeners.notifications().look_at_listened(&home.cx.conns, *conn, *from)
        }
        Inspection::Publications { conn, services, at } => {
            owner.look_at_publications(*conn, services, *at)
        }
        Inspection::Publishers { service, at } => owner.look_at_publishers(service, *at),
        Inspection::Addresses { of, at } => owner.look_at_addresses(clock, of.as_ref(), *at),
        Inspection::Followers { which, at, rows } => {
            clients::followers(home, owner, which, *at, *rows)
        }
        Inspection::CountFollowers { which, at } => clients::count(home, owner, which, *at),
        Inspection::Events(_)
        | Inspection::EventsUnread
        | Inspection::ListChange { .. }
        | Inspection::ListUnread => unreachable!("answered by `inspected`"),
    };
    CoreReply::Opened { waiter, answer: Answer::InspectionReply(Box::new(seen)) }
}

#[cfg(test)]
mod tests;
