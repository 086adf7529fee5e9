//! The state of one core. It has two sides: home (its connections, subscriptions and listeners) and
//! owner (the services it holds).
//!
//! State changes only in [`Shard::handle`], [`Shard::drain`], [`Shard::tick`] and
//! [`Shard::on_lag`], which take the time as an argument and never block. The first three append
//! [`Effects`] that the caller must execute in order. Requests to the local core complete within
//! the call.

use crate::budget::usage::Ledger;
use crate::config::function_mode::FunctionMode;
use crate::config::table::Tables;
use crate::core_notifier::CoreNotifier;
use crate::counts::ShardMetrics;
use crate::home::HomeState;
use crate::home::config::links::LinkNotifier;
use crate::home::latency::AckedPush;
use crate::home::turn::{Phase, Turn};
use crate::inspect::{UnixTimeConverter, clients, rollout};
use crate::key::{ConnKey, Core, CoreMap, Home, Owner};
use crate::limits::{PUSHES_PER_TURN_MAX, RETAINED_CAPACITY};
use crate::message::effect::{Effect, Effects};
use crate::message::inspection::{Inspection, InspectionReply};
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest, Message};
use crate::owner;
use crate::owner::OwnerState;
use crate::presence::Delay;
use crate::problems::{Client, Problems};
use crate::settings::Settings;
use crate::time::{Lag, Lateness, Now};
use ahash::RandomState;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

/// How often the owner side looks for services to clean up.
const OWNER_TICK_MS: u64 = 1_000;

/// Retry interval for changes that found a queue full; the receiver does not signal free capacity.
const BLOCKED_RETRY_MS: u64 = 1;

/// How much output the shard's caller can accept in one [`Shard::drain`].
#[derive(Debug, Clone, Copy)]
pub struct DrainLimits<'a> {
    /// Per core: how many changes ([`CoreReply::ViewChanged`], [`CoreReply::NameChanged`]) fit into
    /// its queue, besides the responses to core requests in flight. This core's entry is ignored.
    pub changes: &'a [usize],
    /// Pushes allowed in this drain: [`PUSHES_PER_TURN_MAX`], or fewer if unsent output piles up.
    pub pushes: usize,
}

pub struct Shard {
    core: Core,
    home: HomeState,
    owner: OwnerState,
    /// Sends the messages of the Raft core: config changes and responses to proposals.
    notifier: CoreNotifier,
    link_notifier: LinkNotifier,
    local_requests: VecDeque<CoreRequest>,
    /// The time of the last [`Shard::drain`], if it found another core's change queue full.
    blocked_at: Option<u64>,
    next_owner_tick_ms: u64,
    stalled_ms: u64,
    credit: owner::SendCredit,
    owner_effects: Vec<Effect>,
}

impl Shard {
    /// Like [`Shard::with_tables`], with empty tables of its own. These are costly to build and to
    /// drop, so the shards of a node share theirs.
    pub fn new(core: Core, map: CoreMap, settings: Settings, seed: u64) -> Self {
        Self::with_tables(core, map, settings, seed, Arc::default())
    }

    /// An empty shard that reads the node's `tables`. `seed` keys its hash tables: random in the
    /// server, fixed in the simulation.
    pub fn with_tables(
        core: Core,
        map: CoreMap,
        settings: Settings,
        seed: u64,
        tables: Arc<Tables>,
    ) -> Self {
        let naming = settings.naming.clone();
        let mut owner = OwnerState::with_tables(core, map, seed, naming, Arc::clone(&tables));
        owner.history().is_enabled = settings.records_history;
        if settings.has_peers {
            owner.enable_replication();
        }
        owner.track_check_changes();
        #[cfg(any(test, feature = "sim"))]
        owner.plant_bug(settings.planted);

        let hasher = RandomState::with_seeds(seed, 1, 2, 3);
        let usage = tables.budget().usage().clone();
        let mut home = HomeState::new(core, map, settings, hasher, tables);
        for ledger in home.usage_ledgers() {
            *ledger = Ledger::new(usage.clone());
        }

        Self {
            core,
            home,
            owner,
            notifier: CoreNotifier::new(usize::from(map.cores)),
            link_notifier: LinkNotifier::default(),
            local_requests: VecDeque::new(),
            blocked_at: None,
            next_owner_tick_ms: 0,
            stalled_ms: 0,
            credit: owner::SendCredit::default(),
            owner_effects: Vec::new(),
        }
    }

    /// Starts new service revisions above `revision`, which clients may have seen before a restart.
    pub fn with_revisions_above(mut self, revision: u64) -> Self {
        self.owner.set_revision_floor(revision);
        self
    }

    /// Sets this event-loop iteration's start time, from which push latency is measured.
    pub fn set_loop_start_us(&mut self, turn_us: u64) {
        self.home.cx.latency.turn_us = turn_us as u32;
    }

    pub fn take_acked_push(&mut self) -> Option<AckedPush> {
        self.home.cx.latency.delivery.take()
    }

    pub fn highest_revision(&self) -> u64 {
        self.owner.highest_revision()
    }

    pub fn handle(&mut self, now: Now, message: Message<'_>, effects: &mut Effects) {
        match message {
            Message::CoreRequest { from, core_request } => {
                self.handle_request(now, from, core_request, effects);
            }
            Message::Applied { changes, removals, slots } => {
                if !changes.is_empty() {
                    self.home.cx.env.tables.local().absences().record_config_write(now.unix_ms);
                }
                self.home.listeners.share_changes(&changes, now);
                self.home
                    .listeners
                    .track_recent_changes(now.tick_ms.saturating_sub(self.stalled_ms));
                let tables = &self.home.cx.env.tables;
                self.notifier.queue_config_changes(tables, &changes);
                self.notifier.queue_service_changes(self.home.cx.env.map, self.core, &slots);
                self.owner.sync_replicated_state(now);
                self.owner.events().record_config_changes(now, tables, &changes, &removals);
                self.owner.history().record_configs(now, tables, &changes, &removals);
                self.blocked_at = None;
            }
            Message::ProposalDone { to, waiter, purpose, outcome } => {
                let core_reply = CoreReply::ProposalDone { waiter, purpose, outcome };
                self.notifier.queue_reply(to, core_reply);
                self.blocked_at = None;
            }
            Message::HealthChecked { ticket, outcome } => {
                self.owner.on_probe_done(now, ticket, outcome);
                self.blocked_at = None;
            }
            Message::CoreReply { core_reply: CoreReply::TablesChanged, .. } => {
                self.owner.sync_replicated_state(now);
                self.blocked_at = None;
            }
            Message::CoreReply { from, core_reply: CoreReply::ConfigChangeNotice { changes } } => {
                self.owner.sync_replicated_state(now);
                let changes = self.link_notifier.queue_changes(&mut self.home, changes);
                let reply = CoreReply::ConfigChangeNotice { changes };
                self.with_context(now, effects, |home, _, turn| {
                    home.on_core_reply(from, reply, turn)
                });
            }
            Message::StateRead { to, waiter, result } => {
                self.notifier.queue_reply(to, CoreReply::ApiReply { waiter, result });
                self.blocked_at = None;
            }
            Message::LockNotice { waiter, reply } => {
                self.notifier
                    .queue_notice(waiter.conn.home.0, CoreReply::LockNotice { waiter, reply });
                self.blocked_at = None;
            }
            Message::DatagramAck { from, number } => {
                self.blocked_at = None;
                self.owner.on_udp_ack(now, from, number);
            }
            message => {
                if matches!(message, Message::Stopping { .. }) {
                    self.owner.stop();
                }
                self.with_context(now, effects, |home, _, turn| home.handle(message, turn));
            }
        }
    }

    fn handle_request(
        &mut self,
        now: Now,
        from: Core,
        request: CoreRequest,
        effects: &mut Effects,
    ) {
        debug_assert_ne!(from, self.core, "requests to the own core do not leave the shard");
        self.blocked_at = None;
        self.with_context(now, effects, |home, owner, turn| {
            if let Some(core_reply) = execute_core_request(home, owner, from, request, turn) {
                turn.effects.push(Effect::CoreReply { to: Home(from), core_reply });
            }
        });
    }

    /// Sends pending pushes (at most [`crate::limits::PUSHES_PER_TURN_MAX`]), and as many changes
    /// and core requests as the queues accept. Call this after handling the pending input.
    pub fn drain(&mut self, now: Now, limits: DrainLimits<'_>, effects: &mut Effects) {
        if self.has_due_owner_output(now) || self.notifier.has_pending() {
            self.send_owner_changes(now, limits.changes, effects);
        }
        if self.link_notifier.has_work() {
            self.link_notifier.run_next_jobs(&mut self.home);
        }
        let pushes = limits.pushes.min(PUSHES_PER_TURN_MAX);
        self.with_context(now, effects, |home, _, turn| home.drain(pushes, turn));

        if self.owner.history().has_changes() || self.home.history.has_notes() {
            self.home.cx.env.tables.local().changed_cores().insert(self.core);
        }
        if self.owner.has_unsaved_changes() {
            self.home.cx.env.tables.local().unsaved_cores().insert(self.core);
        }
    }

    /// Handles a bounded number of due timers (see [`Shard::has_overdue_timers`]). Call this at
    /// [`Shard::next_wake_ms`], or in every event-loop iteration.
    pub fn tick(&mut self, now: Now, effects: &mut Effects) {
        if now.tick_ms >= self.next_owner_tick_ms {
            self.next_owner_tick_ms = now.tick_ms + OWNER_TICK_MS;
            self.owner.tick(now);
            if self.is_in_minority() {
                self.home.consumers.hold_vanished(now.tick_ms + self.owner.retention_ms());
            }
            self.home.consumers.expire(now.tick_ms);
            self.home.drain_waits.expire(now.tick_ms);
            self.home.listeners.track_recent_changes(now.tick_ms.saturating_sub(self.stalled_ms));
            if self.home.cx.env.map.raft_core().0 == self.core {
                self.home.cx.env.tables.local().recent_changes().trim();
            }
            self.home.usage_ledgers().into_iter().for_each(Ledger::flush);
        }
        if self.owner.handle_timers(now) {
            self.blocked_at = None;
        }
        if self.owner.run_health_checks(now, effects) {
            self.blocked_at = None;
        }
        self.with_context(now, effects, |home, _, turn| home.tick(turn));
    }

    /// Whether this node has no quorum, while other nodes may have one.
    pub fn is_in_minority(&self) -> bool {
        self.owner.is_in_minority()
    }

    pub fn has_overdue_timers(&self, now: Now) -> bool {
        let run_time_ms = now.tick_ms.saturating_sub(self.stalled_ms);
        self.home.has_overdue_timers(run_time_ms) || self.owner.has_due_timers(now)
    }

    /// Reports the node's lag. Call it at the start of every turn, before the input is handled.
    pub fn on_lag(&mut self, now: Now, lag: Lag) {
        self.stalled_ms += lag.long_stall_ms();
        self.owner.on_lag(now, lag);
        self.home.cx.env.lateness = self.owner.lateness();
        self.home.cx.env.has_late_peer = self.owner.has_late_peer();
    }

    /// Whether this node is late, as of the last [`Shard::on_lag`].
    pub fn lateness(&self) -> Lateness {
        self.owner.lateness()
    }

    /// The delay of the slowest other member of the cluster.
    pub fn peer_delay(&self) -> Delay {
        self.owner.peer_delay()
    }

    /// The next monotonic time at which [`Shard::tick`] or [`Shard::drain`] has work.
    pub fn next_wake_ms(&self) -> Option<u64> {
        let home =
            self.home.cx.env.wheel.next_due_ms().map(|run_time_ms| run_time_ms + self.stalled_ms);
        let blocked = self.blocked_at.map(|tick_ms| tick_ms + BLOCKED_RETRY_MS);
        let timers = self.owner.next_deadline();
        let output = self.owner.next_output_ms();
        [home, blocked, timers, output, Some(self.next_owner_tick_ms)].into_iter().flatten().min()
    }

    pub fn has_work(&self) -> bool {
        self.home.has_work()
            || self.link_notifier.has_work()
            || (self.has_unsent_changes() && self.blocked_at.is_none())
    }

    pub fn has_more_pushes_than(&self, count: usize) -> bool {
        self.home.pending_push_count(count) > count
    }

    fn has_due_owner_output(&self, now: Now) -> bool {
        self.owner.has_pending_output()
            || self.owner.next_output_ms().is_some_and(|at_ms| at_ms <= now.tick_ms)
    }

    fn has_unsent_changes(&self) -> bool {
        self.owner.has_pending_output() || self.notifier.has_pending()
    }

    /// Returns true once the node has finished starting. Until then every unary call fails with
    /// errorCode 300 (`grpc-protocol.md` 4), including calls that never reach the shard.
    pub fn is_started(&self) -> bool {
        self.home.cx.env.phase != Phase::Starting
    }

    pub fn is_serving(&self) -> bool {
        self.home.cx.env.phase == Phase::Serving
    }

    pub fn function_mode(&self) -> FunctionMode {
        self.home.cx.env.tables.modules().local()
    }

    pub fn peer_ip(&self, conn: ConnKey) -> Option<IpAddr> {
        self.home.cx.conns.get(conn).map(|connection| connection.peer_ip())
    }

    /// The workarounds that the connection's client needs; none if the connection has closed.
    pub fn quirks(&self, conn: ConnKey) -> nacre_proto::quirks::Quirks {
        self.home.cx.conns.get(conn).map(|connection| connection.quirks).unwrap_or_default()
    }

    /// Returns true if the connection has completed its ConnectionSetup.
    /// Describes the client of a connection; `None` if it is closed.
    pub fn client(&self, conn: ConnKey) -> Option<Client<&str>> {
        self.home.cx.conns.client(conn)
    }

    /// The name and version of the connection's SDK; empty if it has reported none.
    pub fn sdk(&self, conn: ConnKey) -> &str {
        let conns = &self.home.cx.conns;
        let profile = conns.get(conn).and_then(|connection| conns.try_profile(connection));
        profile.map_or("", |profile| &profile.client_version)
    }

    pub fn problems(&self) -> &Problems {
        self.home.cx.env.tables.local().problems()
    }

    pub fn is_registered(&self, conn: ConnKey) -> bool {
        let stage = self.home.cx.conns.get(conn).map(|connection| connection.stage);
        stage == Some(crate::home::conns::connection::Stage::Registered)
    }

    pub fn connection_id(&self, conn: ConnKey) -> Option<String> {
        self.home.cx.conns.get(conn).map(|connection| connection.id())
    }

    pub fn metrics(&self) -> ShardMetrics {
        collect_metrics(&self.home, &self.owner)
    }

    /// The number of home cores that subscribe to each service, summed over this core's services.
    #[cfg(any(test, feature = "sim"))]
    pub fn subscribed_core_count(&self) -> usize {
        self.owner.core_subscription_count()
    }

    /// Sends service, name and config changes, as far as the other cores' queues have capacity.
    fn send_owner_changes(&mut self, now: Now, changes: &[usize], effects: &mut Effects) {
        let local = usize::from(self.core.0);
        self.credit.replies.clear();
        self.credit.replies.extend_from_slice(changes);
        self.credit.replies[local] = usize::MAX;
        self.credit.requests.clear();
        self.credit.requests.extend(self.home.cx.env.queues.free_capacity());
        self.credit.requests[local] = usize::MAX;
        let mut is_blocked = self.notifier.drain(&mut self.credit.replies, &mut self.owner_effects);
        for effect in &mut self.owner_effects {
            if let Effect::CoreReply { to, core_reply: CoreReply::ConfigChangeNotice { changes } } =
                effect
                && to.0 == self.core
            {
                *changes = self.link_notifier.queue_changes(&mut self.home, changes.clone());
            }
        }
        is_blocked |= self.has_due_owner_output(now)
            && self.owner.drain(now, &mut self.credit, &mut self.owner_effects);
        self.owner.update_linked_names();
        self.blocked_at = is_blocked.then_some(now.tick_ms);
        self.flush_owner_effects(now, effects);
        self.local_requests.shrink_to(RETAINED_CAPACITY);
    }

    fn flush_owner_effects(&mut self, now: Now, effects: &mut Effects) {
        let mut sent = std::mem::take(&mut self.owner_effects);
        self.with_context(now, effects, |home, _, turn| {
            sent.drain(..).for_each(|effect| route_owner_effect(home, effect, turn));
        });
        sent.shrink_to(RETAINED_CAPACITY);
        self.owner_effects = sent;
    }

    /// Runs `action`, then handles the requests that it queued for this same core.
    fn with_context(
        &mut self,
        now: Now,
        effects: &mut Effects,
        action: impl FnOnce(&mut HomeState, &mut OwnerState, &mut Turn<'_>),
    ) {
        let run_time_ms = now.tick_ms.saturating_sub(self.stalled_ms);
        let mut turn = Turn { now, run_time_ms, effects, local: &mut self.local_requests };
        action(&mut self.home, &mut self.owner, &mut turn);
        while let Some(request) = turn.local.pop_front() {
            self.blocked_at = None;
            let core = self.core;
            if let Some(reply) =
                execute_core_request(&mut self.home, &mut self.owner, core, request, &mut turn)
            {
                self.home.on_core_reply(core, reply, &mut turn);
            }
        }
    }
}

/// Executes a request on this core's home or owner side. Returns `None` if the reply is deferred.
fn execute_core_request(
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
        CoreRequest::ReadState { waiter, query: state_query } => {
            turn.effects.push(Effect::ReadState { from, waiter, query: state_query });
            None
        }
        CoreRequest::Lock { waiter, call } => {
            turn.effects.push(Effect::Lock { waiter, call });
            None
        }
        CoreRequest::QueryClients { waiter, query } => {
            home.query_config_client_metrics(from, waiter, &query, turn);
            None
        }
        CoreRequest::Inspection { waiter, query: inspection } => handle_inspection(
            home,
            owner,
            (turn.now, turn.run_time_ms),
            (from, waiter),
            *inspection,
        ),
        CoreRequest::Distro { waiter, request } => {
            let mut sent = Vec::new();
            let reply = owner.handle_distro(turn.now, from, waiter, *request, &mut sent);
            sent.into_iter().for_each(|effect| route_owner_effect(home, effect, turn));
            reply
        }
        CoreRequest::Reset { waiter, reset } => {
            let count = home.cx.conns.redirect(&mut home.cx.env, *reset, turn);
            Some(CoreReply::ApiReply { waiter, result: CallResult::Redirected { count } })
        }
        CoreRequest::ApiCall { waiter, call: checked }
            if owner.try_forward(turn.now, from, waiter, &checked) =>
        {
            None
        }
        CoreRequest::Subscribe(_) | CoreRequest::Query { .. } => {
            let mut earlier = Vec::new();
            let reply = owner.handle_or_defer(turn.now, from, request, &mut earlier);
            earlier.into_iter().for_each(|effect| route_owner_effect(home, effect, turn));
            reply
        }
        request => Some(owner.handle(turn.now, from, request)),
    }
}

/// Sends an effect of the owner side. Messages for this core do not leave the shard.
fn route_owner_effect(home: &mut HomeState, effect: Effect, turn: &mut Turn<'_>) {
    let Home(core) = home.cx.env.home;
    match effect {
        Effect::CoreReply { to: Home(to), core_reply } if to == core => {
            home.on_core_reply(core, core_reply, turn);
        }
        Effect::CoreRequest { to: Owner(to), core_request } if to == core => {
            turn.local.push_back(core_request);
        }
        Effect::CoreRequest { to, core_request } => {
            home.cx.env.queues.count_owner_request_in_flight(to);
            turn.effects.push(Effect::CoreRequest { to, core_request });
        }
        other => turn.effects.push(other),
    }
}

fn collect_metrics(home: &HomeState, owner: &OwnerState) -> ShardMetrics {
    ShardMetrics {
        connections: home.cx.conns.table().len(),
        profiles: home.cx.conns.profiles().len(),
        subscriptions: home.subscriptions.records().len(),
        watched: home.subscriptions.topics().len(),
        patterns: home.service_watches.patterns().len(),
        listeners: home.listeners.subscriptions().records().len(),
        listened_configs: home.listeners.subscriptions().topics().len(),
        polls: home.listeners.polls().len(),
        poll_receipts_evicted: home.listeners.polls().receipts.evicted,
        signals_evicted: home.signals.evicted,
        config_patterns: home.config_watches.patterns().len(),
        notifications_waiting: home.listeners.subscriptions().queue_len(),
        pushes_waiting: home.subscriptions.queue_len(),
        trace_lost: home.cx.trace.lost,
        requests_in_flight: home.cx.env.queues.in_flight(),
        requests_queued: home.cx.env.queues.queue_len(),
        home: home.cx.env.counters,
        owner: owner.service_counts(),
        checks: owner.health_check_counters(),
    }
}

/// Replies to an inspection query. Returns `None` if the owner side will reply later.
fn handle_inspection(
    home: &mut HomeState,
    owner: &mut OwnerState,
    clock: (Now, u64),
    (from, waiter): (Core, Waiter),
    inspection: Inspection,
) -> Option<CoreReply> {
    let (now, run_time_ms) = clock;
    home.listeners.track_recent_changes(run_time_ms);
    let reply =
        match inspection {
            Inspection::Events(_) | Inspection::CancelEvents => {
                return owner.events().on_read(now, (from, waiter), inspection);
            }
            Inspection::ListChange { .. } | Inspection::CancelListChange => {
                return owner.list_readers.handle(now, (from, waiter), &inspection);
            }
            Inspection::History(query) => InspectionReply::History(
                crate::inspect::history::respond(home, owner, now, run_time_ms, query),
            ),
            Inspection::Acknowledgements { name, revision } => {
                home.inspect_acks(now, &name, revision)
            }
            inspection => inspect(home, owner, UnixTimeConverter { now, run_time_ms }, &inspection),
        };
    Some(CoreReply::ApiReply { waiter, result: CallResult::InspectionReply(Box::new(reply)) })
}

fn inspect(
    home: &HomeState,
    owner: &OwnerState,
    clock: UnixTimeConverter,
    inspection: &Inspection,
) -> InspectionReply {
    let UnixTimeConverter { now, run_time_ms } = clock;
    let conns = &home.cx.conns;

    match inspection {
        Inspection::Counts => InspectionReply::Counts(Box::new(collect_metrics(home, owner))),
        Inspection::Service { service } => owner.inspect_service(service),
        Inspection::Services { from, filter } => owner.inspect_services(*from, filter),
        Inspection::Instances { from, filter } => owner.inspect_instances(*from, filter),
        Inspection::Clients { from, filter } => home.inspect_clients(run_time_ms, *from, filter),
        Inspection::VisibleClients { from, filter, viewer } => {
            home.inspect_visible_clients(run_time_ms, *from, filter, viewer)
        }
        Inspection::SubscriberCounts { services } => home.subscriptions.count_subscribers(services),
        Inspection::ListenerCounts { configs } => {
            home.listeners.count_listeners(&home.cx.env.tables, configs)
        }
        Inspection::SubscriberTrace { topic, from } => {
            home.inspect_subscribers(clock, topic, *from)
        }
        Inspection::PollReceipts { config } => home.inspect_poll_receipts(config, run_time_ms),
        Inspection::Connections { id, from } => {
            conns.inspect_connections(clock, id.as_deref(), *from)
        }
        Inspection::Health { service, addresses, from } => {
            owner.inspect_health(clock, service, addresses, *from)
        }
        Inspection::Ids { conns } => home.cx.conns.inspect_connection_ids(clock, conns),
        Inspection::Published { conn, from } => conns.inspect_published_services(*conn, *from),
        Inspection::Subscribed { conn, from } => {
            home.subscriptions.inspect_subscriptions(conns, *conn, *from)
        }
        Inspection::Listened { conn, from } => {
            home.listeners.subscriptions().inspect_listened_configs(conns, *conn, *from)
        }
        Inspection::Publications { conn, services, at } => {
            owner.inspect_publications(*conn, services, *at)
        }
        Inspection::Publishers { service, at } => owner.inspect_publishers(service, *at),
        Inspection::Addresses { address, at } => {
            owner.inspect_http_clients(clock, address.as_ref(), *at)
        }
        Inspection::SubscriberRows { filter: service_filter, at, rows } => {
            clients::list_subscribers(home, owner, service_filter, *at, *rows)
        }
        Inspection::CountSubscribers { filter: service_filter, at } => {
            clients::count_matching_subscribers(home, owner, service_filter, *at)
        }
        Inspection::ServicesAt { address, from } => owner.inspect_services_at(address, *from),
        Inspection::Drained { namespace, from } => owner.inspect_drained(namespace, *from),
        Inspection::ListState { name, drained, address } => {
            InspectionReply::ListState(owner.list_state(now, name, drained, address))
        }
        Inspection::Diagnosis(query) => {
            InspectionReply::Diagnosis(crate::inspect::diagnosis::respond(home, owner, query))
        }
        Inspection::Processes(it) => crate::inspect::processes::respond(home, owner, clock, it),
        Inspection::Rollout(it) => InspectionReply::Rollout(rollout::respond(home, owner, it)),
        Inspection::Acknowledgements { .. }
        | Inspection::Events(_)
        | Inspection::History(_)
        | Inspection::CancelEvents
        | Inspection::ListChange { .. }
        | Inspection::CancelListChange => unreachable!("handled by the caller"),
    }
}

#[cfg(test)]
mod tests;
