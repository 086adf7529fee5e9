//! The home side of a core: the connections it accepted, and what is pushed to them.
//!
//! The home side stores no instances. It sends publications to owner cores as requests, and
//! receives service state in responses and change notifications. Invariants (`architecture.md`,
//! "The contract between home and owner"):
//!
//! * Requests to one owner core are sent in the order in which they were made, even if they had to
//!   wait for queue capacity.
//! * What a connection publishes and subscribes to is recorded when the request is sent, not when
//!   its reply arrives. So a connection can end at any time, and everything it holds is withdrawn.
//! * A response is written before any push of a later state.

mod api;
pub mod call;
pub mod config;
pub mod conns;
pub(crate) mod consumers;
pub mod context;
pub(crate) mod drain_waits;
pub mod env;
#[cfg(test)]
pub(crate) mod fixture;
pub mod fuzzy;
pub(crate) mod history;
pub mod latency;
mod origins;
pub(crate) mod oversized;
pub mod push;
mod query_cache;
pub mod queues;
pub mod requests;
mod signals;
pub mod turn;
mod unnumbered_acks;

use crate::auth::resource::for_service;
use crate::budget::usage::Ledger;
use crate::config::config_use::{ConfigUse, NameHash};
use crate::config::departed_holder::DepartedHolder;
use crate::config::table::Tables;
use crate::containers::intern::Interner;
use crate::counts::Counters;
use crate::durable::state::ConfigChange;
use crate::home::config::ConfigListeners;
use crate::home::config::client_metrics::PendingMetricsQueries;
use crate::home::config::watch::WatchScans;
use crate::home::conns::connection::Stage as ConnectionStage;
use crate::home::conns::departure::Trigger;
use crate::home::conns::{Connections, MustClose};
use crate::home::context::Context;
use crate::home::env::Env;
use crate::home::fuzzy::{Configs, FuzzyWatches, Services};
use crate::home::latency::PushLatency;
use crate::home::push::id::AckTarget;
use crate::home::push::trace::Trace;
use crate::home::push::watcher::Watchers;
use crate::home::push::window::PushWindow;
use crate::home::push::{Subscriptions, id};
use crate::home::query_cache::QueryCache;
use crate::home::queues::CoreQueues;
use crate::home::turn::{Phase, Turn};
use crate::key::{ConnKey, Core, CoreMap, Home};
use crate::limits::{QueueLimits, TIMER_EFFECTS_MAX, TIMERS_PER_TURN_MAX};
use crate::message::config::MetricsQuery;
use crate::message::effect::{CloseReason, Effect};
use crate::message::reset::Target;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, Ending, Message, RetainReason};
use crate::naming::fuzzy::NameChange;
use crate::naming::host::IdGenerator;
use crate::presence::{Departure, LossCause};
use crate::settings::{PlantedBug, Settings};
use crate::time::Lateness;
use crate::wheel::{Tick, Timer, Wheel};
use ahash::RandomState;
use nacre_types::absence::RESUBSCRIBE_MS;
use std::sync::Arc;

/// The state of the home side of one core. It routes messages, requests and timers to its
/// components, and runs the steps that involve several of them, such as closing a connection.
pub struct HomeState {
    pub(crate) cx: Context,
    pub(crate) subscriptions: Subscriptions<Services>,
    pub(crate) watchers: Watchers,
    query_cache: QueryCache,
    pub(crate) listeners: ConfigListeners,
    pub(crate) service_watches: FuzzyWatches<Services>,
    pub(crate) config_watches: FuzzyWatches<Configs>,
    scans: WatchScans,
    client_queries: PendingMetricsQueries,
    pub(crate) origins: origins::Origins,
    pub(crate) signals: signals::Signals,
    pub(crate) history: history::ClientHistory,
    pub(crate) consumers: consumers::Consumers,
    pub(crate) drain_waits: drain_waits::DrainWaits,
    ids: IdGenerator,
    pub(crate) hasher: RandomState,
}

impl HomeState {
    pub fn new(
        core: Core,
        map: CoreMap,
        settings: Settings,
        hasher: RandomState,
        tables: Arc<Tables>,
    ) -> Self {
        let limits = QueueLimits::for_cores(usize::from(map.cores));
        let limits = settings.queues.unwrap_or(limits);
        let has_reordering_bug = settings.has_bug(PlantedBug::WaitingIsOvertaken);
        let listeners = ConfigListeners::new(hasher.clone(), core, &tables);
        let window = PushWindow::new(&tables.local().unconfirmed_lists);
        let env = Env {
            home: Home(core),
            map,
            settings,
            phase: Phase::Starting,
            lateness: Lateness::default(),
            has_late_peer: false,
            tables,
            wheel: Wheel::default(),
            queues: CoreQueues::new(core, map, limits).with_reordering_bug(has_reordering_bug),
            counters: Counters::default(),
        };
        let conns = Connections::new(Home(core), hasher.clone());
        Self {
            cx: Context { conns, env, latency: PushLatency::default(), trace: Trace::default() },
            subscriptions: Subscriptions::new(
                hasher.clone(),
                Interner::new(hasher.clone()),
                window,
            ),
            watchers: Watchers::new(hasher.clone()),
            query_cache: QueryCache::default(),
            listeners,
            service_watches: FuzzyWatches::new(hasher.clone()),
            config_watches: FuzzyWatches::new(hasher.clone()),
            scans: WatchScans::default(),
            client_queries: PendingMetricsQueries::default(),
            origins: origins::Origins::default(),
            signals: signals::Signals::default(),
            history: history::ClientHistory::default(),
            consumers: consumers::Consumers::default(),
            drain_waits: drain_waits::DrainWaits::default(),
            ids: IdGenerator::new(core),
            hasher,
        }
    }

    /// Handles a message for the home side. `Shard` routes the others, such as `CoreRequest`.
    pub fn handle(&mut self, message: Message<'_>, turn: &mut Turn<'_>) {
        match message {
            Message::Started => {
                if self.cx.env.phase == Phase::Starting {
                    self.cx.env.phase = Phase::Serving;
                    self.cx.env.tables.local().storm().on_node_started(turn.now.tick_ms);
                }
            }
            Message::Stopping { targets } => {
                self.stop(targets);
                self.listeners.respond_to_all_pending(&mut self.cx, turn);
            }
            Message::Connected { conn, peer, id_ms } => {
                self.cx.conns.on_connected(&mut self.cx.env, conn, peer, id_ms, turn)
            }
            Message::Proxied { conn, client } => {
                self.cx.conns.on_proxied(&mut self.cx.env, conn, client, turn.now.tick_ms)
            }
            Message::Ended { conn, ending } => {
                self.on_disconnected(conn, Trigger::Transport(ending), turn)
            }
            Message::Disconnected { conn } => {
                self.on_disconnected(conn, Trigger::SocketClosed, turn)
            }
            Message::Setup { conn, client_ip, setup } => {
                let result =
                    self.cx.conns.on_setup(&mut self.cx.env, conn, client_ip, &setup, turn);
                self.close_on_error(result, turn);
            }
            Message::Call { conn, stream, app, tag, author, request } => {
                self.cx.conns.adopt_name(conn, app);
                self.on_unary_call(Waiter { conn, stream }, tag, author.as_deref(), request, turn);
            }
            Message::Denied { conn, stream, kind, denial } => {
                self.cx.conns.deny(&mut self.cx.env, Waiter { conn, stream }, kind, denial, turn);
            }
            Message::SubscriberIdentity { conn, user } => self.cx.conns.set_user(conn, user),
            Message::PublisherIdentity { conn, user } => {
                self.cx.conns.set_user_if_absent(conn, user)
            }
            Message::Activity { conn } => self.record_request(conn, turn),
            Message::SetupNotRequired { conn } => self.cx.conns.allow_without_setup(conn),
            Message::ServerCheck { conn, stream } => {
                self.cx.conns.on_server_check(&mut self.cx.env, Waiter { conn, stream }, turn);
            }
            Message::Ack { conn, request_id, accepted } => {
                self.on_ack(conn, request_id, accepted, turn);
            }
            Message::AckWithoutId { conn, kind, accepted } => {
                self.on_ack_without_id(conn, kind, accepted, turn);
            }
            Message::Metrics { conn, request_id, json } => {
                self.on_ack(conn, request_id, true, turn);
                self.client_queries.on_client_metrics(&mut self.cx, conn, request_id, json, turn);
            }
            Message::Congested { conn, congested } => self.on_congestion(conn, congested, turn),
            Message::CoreReply { from, core_reply } => self.on_core_reply(from, core_reply, turn),
            Message::ApiCall { ticket, call } => self.on_api_call(ticket, call, turn),
            Message::CoreRequest { .. }
            | Message::DatagramAck { .. }
            | Message::HealthChecked { .. }
            | Message::Applied { .. }
            | Message::ProposalDone { .. }
            | Message::LockNotice { .. }
            | Message::StateRead { .. } => {
                unreachable!("handled by `Shard`")
            }
        }
    }

    pub fn on_core_reply(&mut self, from: Core, core_reply: CoreReply, turn: &mut Turn<'_>) {
        if core_reply.is_response() {
            self.cx.env.queues.on_reply(from);
        }
        match core_reply {
            CoreReply::Response { waiter, body } => self.cx.conns.respond(waiter, body, turn),
            CoreReply::Replaced { waiter, service, addresses } => {
                requests::instance::on_replaced(self, waiter, &service, &addresses, turn);
            }
            CoreReply::Queried { waiter, service, view, body, lease } => {
                self.cx.respond_if_fits(waiter, body, || for_service(&service), turn);
                self.query_cache.on_query_reply(&service, waiter, lease);
                if let Some(view) = view {
                    self.subscriptions.on_service_changed(&mut self.cx, &service, view, turn);
                }
            }
            CoreReply::Rejected { waiter, kind, rejection, unpublished } => {
                if let (Some(service), Some(resources)) =
                    (unpublished, self.cx.conns.resources_mut(waiter))
                    && resources.published.undo_insert(&service)
                {
                    self.cx.env.counters.published -= 1;
                }
                self.cx.conns.reject_call(&mut self.cx.env, waiter, kind, &rejection.into(), turn);
            }
            CoreReply::ApiReply { waiter, result } => self.on_api_reply(waiter, result, turn),
            CoreReply::LockNotice { waiter, reply } => {
                self.cx.conns.on_lock_reply(waiter, reply, turn)
            }
            CoreReply::Read { waiter, result, write } => {
                self.cx.conns.respond(waiter, write.0(*result), turn)
            }
            CoreReply::Confirmed => {}
            CoreReply::Subscribed { waiter, service, view, awaits_mirror: true, .. } => {
                self.subscriptions.on_list_withheld(&mut self.cx, waiter, &service, &view, turn);
            }
            CoreReply::Subscribed { waiter, service, view, .. }
                if waiter.conn.ticket().is_some() =>
            {
                self.watchers.on_view_received(&service, &view, &mut self.cx.env.wheel, turn);
            }
            CoreReply::Subscribed { waiter, service, filter, view, may_be_outdated, .. } => {
                let cx = &mut self.cx;
                self.subscriptions.on_subscribed(cx, waiter, &service, *filter, view, turn);
                if may_be_outdated {
                    self.subscriptions.postpone_first_push(cx, waiter.conn, &service, turn);
                }
            }
            CoreReply::ViewChanged { service, view } => {
                self.watchers.on_view_received(&service, &view, &mut self.cx.env.wheel, turn);
                self.subscriptions.on_service_changed(&mut self.cx, &service, view, turn);
            }
            CoreReply::FuzzyWatched { waiter, watch, body, mut differences } => {
                self.cx.conns.respond(waiter, body, turn);
                let (cx, conn) = (&mut self.cx, waiter.conn);
                fuzzy::visibility::remove_hidden_services(cx, conn, &watch, &mut differences);
                let result =
                    self.service_watches.on_watch_reply(cx, conn, &watch, differences, turn);
                self.close_on_error(result, turn);
            }
            CoreReply::NameChanged { service, change } => {
                self.service_watches.on_name_changed(&mut self.cx, service, change);
            }
            CoreReply::ProposalDone { waiter, purpose, outcome } => {
                self.cx.conns.on_outcome(&mut self.cx.env, waiter, purpose, &outcome, turn);
            }
            CoreReply::ConfigChangeNotice { changes } => self.on_change_notice(&changes, turn),
            CoreReply::TablesChanged => unreachable!("handled by `Shard`"),
        }
    }

    fn on_change_notice(&mut self, changes: &[ConfigChange], turn: &Turn<'_>) {
        self.recheck_permissions();
        self.listeners.track_recent_changes(turn.run_time_ms);
        self.history.notified_ms = turn.now.unix_ms;
        self.on_configs_changed(changes);
    }

    /// Sends the queued requests to owner cores, and at most `pushes` pushes to clients.
    pub fn drain(&mut self, pushes: usize, turn: &mut Turn<'_>) {
        self.cx.env.queues.flush_queues(turn);
        self.cx.conns.continue_withdrawals(&mut self.cx.env, turn);
        if self.cx.env.phase == Phase::Stopping {
            let mut left = pushes;
            while let Err(close) =
                self.cx.conns.send_reset_requests(&mut self.cx.env, &mut left, turn)
            {
                self.close(close, turn);
            }
        } else {
            self.cx.conns.send_reconnect_requests(&mut self.cx.env, turn);
            for conn in self.cx.conns.next_revoked_connections(&mut self.cx.env) {
                self.close(MustClose(conn, CloseReason::Revoked), turn);
            }
            let has_watches = !self.scans.is_empty() || !self.config_watches.patterns().is_empty();
            self.listeners.interest().set_watches_names(has_watches);
            let result = self.scans.advance_scans(
                &mut self.cx,
                &mut self.config_watches,
                &mut self.listeners,
                turn,
            );
            self.close_on_error(result, turn);
            let mut left = TIMERS_PER_TURN_MAX;
            while let Some(slot) =
                self.listeners.advance_verification(&mut self.cx, &mut left, turn)
            {
                let result = self.config_watches.send_deferred_deletions(&mut self.cx, slot, turn);
                self.close_on_error(result, turn);
            }
            self.send_pushes(pushes, turn);
            self.listeners.complete_polls(&mut self.cx, turn);
        }
    }

    /// Handles a bounded number of expired timers; see [`HomeState::has_overdue_timers`].
    pub fn tick(&mut self, turn: &mut Turn<'_>) {
        let begin = turn.effects.list.len();
        for _ in 0..TIMERS_PER_TURN_MAX {
            let Some((timer, tick)) = self.cx.env.wheel.pop_due(turn.run_time_ms) else { return };
            self.on_timer(timer, tick, turn);
            if turn.effects.list.len() - begin >= TIMER_EFFECTS_MAX {
                return;
            }
        }
    }

    pub(crate) fn usage_ledgers(&mut self) -> [&mut Ledger; 3] {
        let [listeners, polls] = self.listeners.budget_ledgers();
        [self.subscriptions.ledger_mut(), listeners, polls]
    }

    /// Returns true if [`HomeState::tick`] left due timers for its next call.
    pub fn has_overdue_timers(&self, run_time_ms: u64) -> bool {
        self.cx.env.wheel.is_due(run_time_ms)
    }

    fn on_timer(&mut self, timer: Timer, tick: Tick, turn: &mut Turn<'_>) {
        let cx = &mut self.cx;
        match timer {
            Timer::Connection(slot) => {
                let result = cx.conns.on_timer(&mut cx.env, slot, tick, turn);
                self.close_on_error(result, turn);
            }
            Timer::Rejected(slot) => {
                let result = cx.conns.on_rejection_timer(slot);
                self.close_on_error(result, turn);
            }
            Timer::Subscription(index) => {
                let result = self.subscriptions.on_subscription_timer(cx, index, tick, turn);
                self.close_on_error(result, turn);
            }
            Timer::Service(index) => self.subscriptions.on_push_delay_end(cx, index, tick),
            Timer::MergedPush(index) => self.subscriptions.on_merge_timer(cx, index, tick, turn),
            Timer::MergedWatch(index) => {
                self.watchers.on_merge_timer(index, tick, &mut cx.env.wheel, turn)
            }
            Timer::Fuzzy(slot) => self.service_watches.on_timer(cx, slot, tick),
            Timer::Listener(index) => {
                let result =
                    self.listeners.subscriptions_mut().on_subscription_timer(cx, index, tick, turn);
                self.close_on_error(result, turn);
            }
            Timer::Poll(index) => self.listeners.on_poll_timer(cx, index, tick, turn),
            Timer::Verification(round) => self.listeners.on_verification_timeout(cx, round),
            Timer::Watched(index) => {
                self.watchers.on_idle_timeout(cx, index, tick, &self.subscriptions, turn)
            }
            Timer::ConfigFuzzy(slot) => self.config_watches.on_timer(cx, slot, tick),
            Timer::ProxyWindow => cx.conns.on_proxy_window_end(&mut cx.env, turn),
            Timer::ClientQueries => self.client_queries.expire_client_queries(cx, turn),
            Timer::Heartbeat(_) | Timer::Poller(_) | Timer::Check(_) => {
                debug_assert!(false, "a timer of the owner side's wheel");
            }
        }
    }

    pub fn has_work(&self) -> bool {
        match self.cx.env.phase {
            _ if self.cx.conns.has_withdrawals() => true,
            Phase::Stopping => self.cx.conns.has_pending_resets(),
            _ => {
                let configs = self.listeners.has_work() || self.config_watches.has_work();
                let scans = !self.scans.is_empty() || self.cx.conns.is_checking_revocations();
                configs || scans || self.naming_has_work()
            }
        }
    }

    pub(crate) fn query_config_client_metrics(
        &mut self,
        from: Core,
        waiter: Waiter,
        query: &MetricsQuery,
        turn: &mut Turn<'_>,
    ) {
        self.client_queries.query_clients(&mut self.cx, from, waiter, query, turn);
    }

    fn naming_has_work(&self) -> bool {
        self.subscriptions.has_work() || self.service_watches.has_work()
    }

    /// Begins the shutdown: stops all pushes and redirects all clients. From now on, closing a
    /// connection does not change any instance list.
    pub(crate) fn stop(&mut self, targets: Vec<Target>) {
        self.cx.env.phase = Phase::Stopping;
        self.cx.conns.begin_redirecting_all(&self.cx.env, targets);
        self.subscriptions.discard_queued_pushes();
        self.service_watches.stop();
        self.listeners.subscriptions_mut().discard_queued_pushes();
        self.config_watches.stop();
        self.scans.clear();
    }

    /// Handles a closed transport.
    fn on_disconnected(&mut self, conn: ConnKey, trigger: Trigger, turn: &mut Turn<'_>) {
        self.depart(conn, trigger, turn);
        self.cx.conns.remove(conn);
    }

    pub(crate) fn close(&mut self, MustClose(conn, reason): MustClose, turn: &mut Turn<'_>) {
        if self.depart(conn, Trigger::Shard(reason), turn) {
            Connections::count_close(&mut self.cx.env, reason);
            turn.effects.push(Effect::Close { conn, reason });
        }
    }

    /// Classifies the end of a connection, and applies that to all that the client had. Returns
    /// false if the connection has ended before.
    fn depart(&mut self, conn: ConnKey, trigger: Trigger, turn: &mut Turn<'_>) -> bool {
        let cx = &self.cx;
        let departure = cx.conns.classify_departure(&cx.env, conn, trigger, turn.now.tick_ms);
        let Some(departure) = departure else { return false };

        self.record_departure(conn, departure, turn);

        let Context { conns, env, .. } = &mut self.cx;
        if matches!(trigger, Trigger::SocketClosed | Trigger::Transport(Ending::Aborted)) {
            conns.hold_if_proxied(env, conn, departure, turn);
        }
        if let Some(session) = conns.take_lock_session(conn) {
            session.end(env, departure, turn);
        }

        let retention = conns.retain_reason(env, conn, (departure, trigger), turn.now.tick_ms);
        self.release_connection(conn, retention, turn);
        true
    }

    /// Notes who a client was, while its connection still has its publications and subscriptions.
    fn record_departure(&mut self, conn: ConnKey, departure: Departure, turn: &Turn<'_>) {
        let now = turn.now;
        let (cx, subscriptions) = (&self.cx, &self.subscriptions);
        self.history.record_withdrawal(cx, conn, departure.has_timed_out());
        self.consumers.record_departure(cx, subscriptions, conn, departure, now.tick_ms);
        self.drain_waits.record_departure(cx, subscriptions, conn, departure, now.tick_ms);
        self.record_departed_holder(conn, departure, turn);

        let absences = self.cx.env.tables.local().absences();
        let is_client =
            self.cx.conns.get(conn).map(|it| it.stage) == Some(ConnectionStage::Registered);
        if is_client && matches!(departure, Departure::Lost(_)) {
            absences.expect_resubscriptions_until(now.tick_ms + RESUBSCRIBE_MS);
        }
        if departure == Departure::Lost(LossCause::Lateness) {
            absences.record_loss_through_lateness(now.tick_ms);
            self.cx.env.counters.lost_through_lateness += 1;
        }
    }

    /// Notes the configs of which a client may still use older content.
    fn record_departed_holder(&self, conn: ConnKey, departure: Departure, turn: &Turn<'_>) {
        let Some(connection) = self.cx.conns.get(conn) else { return };
        let Some(profile) = self.cx.conns.try_profile(connection) else { return };
        let (tables, idle) = (&self.cx.env.tables, ConfigUse::default());
        let (absences, tick_ms) = (tables.local().absences(), turn.now.tick_ms);
        let listened =
            || self.listeners.subscriptions().watched_keys(connection).map(|it| it.name());

        let holder = DepartedHolder {
            usage: connection.config_use().unwrap_or(&idle),
            departure,
            sdk: &profile.client_version,
            connected_ms: connection.connected_ms(turn.now.unix_ms, turn.run_time_ms),
        };
        let times = listened().map(|name| (NameHash::new(name), tables.modify_time(name)));
        holder.record(absences, times, tick_ms);

        if profile.may_read_configs() && holder.usage.has_unknown_reads() {
            let tenant = (!profile.tenant.is_empty() || listened().next().is_none())
                .then_some(&*profile.tenant);
            for namespace in listened().map(|name| name.namespace).chain(tenant) {
                holder.record_unknown_reads(absences, namespace, tick_ms);
            }
        }
    }

    /// Withdraws the connection's subscriptions, and withdraws or retains its publications. The
    /// connection record remains in state `Closing`.
    fn release_connection(
        &mut self,
        conn: ConnKey,
        retention: Option<RetainReason>,
        turn: &mut Turn<'_>,
    ) {
        self.subscriptions.report_oversized_lists(&self.cx, conn, turn);
        let resources = self.cx.conns.detach_resources(&mut self.cx.env, conn);
        self.subscriptions.unsubscribe_all(&mut self.cx, conn, &self.watchers, turn);
        let Some(resources) = resources else { return };
        self.listeners.subscriptions_mut().unlisten_all(&self.cx, resources.listeners);
        if let Some(fuzzy) = resources.config_fuzzy {
            self.config_watches.remove_connection(&mut self.cx, conn, *fuzzy, turn);
        }
        self.cx.conns.withdraw_instances(
            &mut self.cx.env,
            conn,
            resources.published.into_list(),
            retention,
            turn,
        );
        if let Some(fuzzy) = resources.service_fuzzy {
            self.service_watches.remove_connection(&mut self.cx, conn, *fuzzy, turn);
        }
    }

    /// After a user, role, permission or scope change, rechecks withheld pushes and hidden names.
    pub(crate) fn recheck_permissions(&mut self) {
        if !self.cx.conns.detect_permission_change(&mut self.cx.env) {
            return;
        }
        self.service_watches.recheck_visibility(&mut self.cx);
        self.config_watches.recheck_visibility(&mut self.cx);
        self.subscriptions.reschedule_withheld();
        self.listeners.subscriptions_mut().reschedule_withheld();
    }

    /// Sends at most `pushes` pushes, of which large topics get at most half.
    fn send_pushes(&mut self, pushes: usize, turn: &mut Turn<'_>) {
        // Naming and config each get half of the budget, so that neither starves the other.
        let share = if self.naming_has_work() { pushes.div_ceil(2) } else { pushes };
        let has_fuzzy_work = self.config_watches.has_work();
        let mut budget = self.listeners.subscriptions_mut().push_paced_and_queued(
            &mut self.cx,
            share,
            has_fuzzy_work,
            turn,
        );
        while let Err(close) =
            self.config_watches.send_due_messages(&mut self.cx, &mut budget.left, turn)
        {
            self.close(close, turn);
        }
        let left = pushes - share
            + self.listeners.subscriptions_mut().push_small_topics(&mut self.cx, budget, turn);
        let has_fuzzy_work = self.service_watches.has_work();
        let mut budget =
            self.subscriptions.push_paced_and_queued(&mut self.cx, left, has_fuzzy_work, turn);
        while let Err(close) =
            self.service_watches.send_due_messages(&mut self.cx, &mut budget.left, turn)
        {
            self.close(close, turn);
        }
        self.subscriptions.push_small_topics(&mut self.cx, budget, turn);
    }

    /// Upper bound on the number of pending pushes. Stops counting above `limit`.
    pub(crate) fn pending_push_count(&self, limit: usize) -> usize {
        let services = self.subscriptions.count_pending_pushes(limit);
        if services > limit {
            services
        } else {
            services + self.listeners.subscriptions().count_pending_pushes(limit)
        }
    }

    /// Queues the pushes that a connection missed while it was congested.
    pub(crate) fn resume_congested_pushes(&mut self, slot: u32, now_ms: u64) {
        self.subscriptions.resume_after_congestion(&mut self.cx, slot, now_ms);
        self.listeners.subscriptions_mut().resume_after_congestion(&mut self.cx, slot, now_ms);
        self.service_watches.queue_for_sending(&mut self.cx, slot);
        self.config_watches.queue_for_sending(&mut self.cx, slot);
    }

    /// Notifies listeners and fuzzy watches of config changes, which are already in the tables.
    pub(crate) fn on_configs_changed(&mut self, changes: &[ConfigChange]) {
        if self.cx.env.phase == Phase::Stopping {
            return;
        }
        for change in changes {
            if change.notifies {
                self.history.record_audience(&self.cx, &self.listeners, &change.key);
                self.listeners.notify_change(&mut self.cx, &change.key);
            }
            if let Some(presence) = change.presence {
                if presence == NameChange::Added {
                    self.scans.on_config_created(&change.key);
                }
                self.config_watches.on_name_changed(&mut self.cx, change.key.clone(), presence);
            }
        }
    }

    /// Handles a client's response to a push. Counts as activity even if no such push is pending.
    pub(crate) fn on_ack(
        &mut self,
        conn: ConnKey,
        request_id: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = self.cx.conns.get_mut(conn) else { return };
        if connection.stage != ConnectionStage::Registered {
            return;
        }
        let (number, target) = id::parse(request_id);
        connection.record_ack(turn.now.tick_ms, !matches!(target, AckTarget::Connection));

        let cx = &mut self.cx;
        let result = match target {
            AckTarget::Connection => {
                let result = cx.conns.on_ack(&mut cx.env, conn, number, accepted, turn);
                if matches!(result, Ok(false)) {
                    // Request numbers are unique per connection, so at most one module matches.
                    self.service_watches.on_ack(cx, conn, number, accepted, turn);
                    self.config_watches.on_ack(cx, conn, number, accepted, turn);
                }
                result.map(drop)
            }
            AckTarget::Listener(index) => {
                let listeners = self.listeners.subscriptions_mut();
                listeners.on_push_ack(cx, conn, index, number, accepted, turn)
            }
            AckTarget::Subscription(index) => {
                self.subscriptions.on_push_ack(cx, conn, index, number, accepted, turn)
            }
        };
        self.close_on_error(result, turn);
        self.record_activity(conn, turn);
    }

    fn record_request(&mut self, conn: ConnKey, turn: &Turn<'_>) {
        if let Some(connection) = self.cx.conns.get_mut(conn) {
            connection.record_activity(turn.run_time_ms);
            connection.record_request(turn.now.tick_ms, &self.cx.env.lateness);
        }
    }

    fn record_activity(&mut self, conn: ConnKey, turn: &Turn<'_>) {
        if let Some(connection) = self.cx.conns.get_mut(conn) {
            connection.record_activity(turn.run_time_ms);
        }
    }

    fn on_congestion(&mut self, conn: ConnKey, congested: bool, turn: &mut Turn<'_>) {
        if self.cx.conns.set_congested(&mut self.cx.env, conn, congested, turn) {
            self.resume_congested_pushes(conn.slot, turn.run_time_ms);
        }
    }

    fn close_on_error(&mut self, result: Result<(), MustClose>, turn: &mut Turn<'_>) {
        if let Err(close) = result {
            self.close(close, turn);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::time::expand_deadline;

    #[test]
    fn deadlines_survive_u32_wraparound() {
        for now in [5u64, u64::from(u32::MAX) - 3, 1 << 40] {
            for ahead in [-5i64, 0, 1, 300_000] {
                let deadline = now.saturating_add_signed(ahead);
                assert_eq!(expand_deadline(deadline as u32, now), deadline);
            }
        }
    }
}
