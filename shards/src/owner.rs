//! The owner side of a shard: services, their publications, and the home cores to notify. It also
//! acts as the directory of the namespaces assigned to this core.
//!
//! * [`OwnerState::handle`] returns exactly one response for each request. The shard itself handles
//!   the requests whose response may be deferred.
//! * Pending notifications are stored as state: a dirty bit per (service, home core) and a flag per
//!   name. [`OwnerState::drain`] sends the latest state when there is queue capacity.
//! * Nothing here is done per subscriber, and a list is encoded only when it is needed.
//!
//! [`OwnerState`] routes requests and timers to its components, whose state is private.

/// Builds the context from individual fields, so that the other components can still be borrowed.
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
pub mod checker;
mod context;
pub mod directory;
mod distro;
mod drains;
mod edit;
mod environment;
mod events;
mod exchange;
pub mod forwarding;
mod health;
pub mod heartbeat;
mod heartbeats;
mod history;
pub mod journal;
mod list_readers;
mod listing;
pub mod poller;
mod proposals;
mod replicated;
mod requests;
mod retention;
mod settings;
mod subscribers;
mod table;
mod tombstones;
pub mod unsaved;

use crate::config::table::Tables;
use crate::counts::ServiceCounts;
use crate::distro::link::{LinkReply, LinkRequest};
use crate::distro::link_calls::{self, CallBatch};
use crate::distro::{LiveNodes, Reply, Request, Route};
use crate::health::check::{CheckCounters, ProbeId, ProbeOutcome};
use crate::key::{Core, CoreMap, Home, ServiceKey};
use crate::limits::TIMERS_PER_TURN_MAX;
use crate::message::checked_call::CheckedCall;
use crate::message::effect::{Effect, Effects};
use crate::message::inspection::diagnosis::FailedCheck;
use crate::message::inspection::history::CoreChanges;
use crate::message::result::{CallError, CallResult};
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, CoreRequest};
use crate::naming::host::Host;
use crate::naming::rules::NamingSettings;
use crate::naming::services::{Service, Services};
use crate::owner::checker::Scheduler;
use crate::owner::context::Context;
use crate::owner::directory::Directory;
use crate::owner::distro::{DistroState, UnansweredHeartbeat};
use crate::owner::environment::OwnerEnv;
use crate::owner::events::EventRecorder;
use crate::owner::health::{HealthChecks, opt_in_checks};
use crate::owner::heartbeat::{HeartbeatRow, HeartbeatTable};
use crate::owner::heartbeats::Heartbeats;
use crate::owner::history::HistoryRecorder;
use crate::owner::list_readers::ServiceListPolls;
use crate::owner::poller::Pollers;
use crate::owner::proposals::ProposalQueue;
use crate::owner::replicated::ReplicatedView;
use crate::owner::requests::success_reply;
use crate::owner::retention::Retention;
use crate::owner::subscribers::{Subscriber, WaitingSubscribers};
use crate::owner::table::ServiceTable;
use crate::presence::Delay;
use crate::response;
use crate::settings::PlantedBug;
use crate::time::{Lag, Lateness, Now};
use crate::wheel::{Timer, Wheel};
use ahash::RandomState;
use bytes::Bytes;
use std::net::SocketAddr;
use std::sync::Arc;

/// How many more messages each core's queue can accept. [`OwnerState::drain`] decrements it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SendCredit {
    /// The number of service and name change notices that each home core can still accept.
    pub replies: Vec<usize>,
    /// The number of `UpdateName` and `Propose` requests that each core can still accept.
    pub requests: Vec<usize>,
}

impl SendCredit {
    pub fn unbounded(cores: usize) -> Self {
        Self { replies: vec![usize::MAX; cores], requests: vec![usize::MAX; cores] }
    }
}

#[derive(Debug)]
pub struct OwnerState {
    env: OwnerEnv,
    wheel: Wheel,
    services: ServiceTable,
    directory: Directory,
    log: ReplicatedView,
    proposals: ProposalQueue,
    heartbeats: Heartbeats,
    health: HealthChecks,
    /// Replication to other nodes; `None` on a standalone node.
    distro: Option<DistroState>,
    retention: Retention,
    subscribers: WaitingSubscribers,
    pollers: Pollers,
    pub(crate) list_readers: ServiceListPolls,
    /// True during shutdown. Clients cannot send heartbeats then, so instances must not expire.
    stopping: bool,
}

impl OwnerState {
    /// Like [`Self::with_tables`], with empty tables of its own.
    pub fn new(core: Core, map: CoreMap, seed: u64, rules: NamingSettings) -> Self {
        Self::with_tables(core, map, seed, rules, Arc::default())
    }

    /// Creates the state. `seed` keys the hash tables, so that runs are reproducible.
    pub fn with_tables(
        core: Core,
        map: CoreMap,
        seed: u64,
        rules: NamingSettings,
        tables: Arc<Tables>,
    ) -> Self {
        let hasher = RandomState::with_seeds(seed, !seed, seed.rotate_left(32), 0x6e61_6372_6500);
        let env = OwnerEnv::new(core, map, hasher.clone(), rules, tables);
        Self {
            wheel: Wheel::default(),
            services: ServiceTable::new(&env),
            directory: Directory::new(usize::from(map.cores), hasher.clone(), &env.rules),
            log: ReplicatedView::new(core, map),
            proposals: ProposalQueue::default(),
            heartbeats: Heartbeats::new(hasher.clone()),
            health: HealthChecks::new(&env, seed),
            distro: None,
            retention: Retention::default(),
            subscribers: WaitingSubscribers::default(),
            pollers: Pollers::new(hasher),
            list_readers: ServiceListPolls::default(),
            stopping: false,
            env,
        }
    }

    /// Replaces the tables that hold the replicated state. Call this before the first message.
    pub fn set_tables(&mut self, tables: Arc<Tables>) {
        self.services.attach_shared_counters(&tables);
        self.env.tables = tables;
    }

    pub fn enable_replication(&mut self) {
        self.distro = Some(DistroState::new(self.env.core));
        self.env.members = Some(LiveNodes::default());
        self.services.enable_replication(&self.env);
        self.log.block_cleanup_until_assessed();
    }

    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn plant_bug(&mut self, bug: Option<PlantedBug>) {
        self.env.planted = bug;
    }

    /// Starts reporting instance changes to health checks. Existing instances count as changed.
    pub fn track_check_changes(&mut self) {
        self.health.track_check_changes(&mut self.services);
    }

    pub fn set_revision_floor(&mut self, revision: u64) {
        self.services.set_revision_floor(revision);
    }

    pub fn highest_revision(&self) -> u64 {
        self.services.highest_revision()
    }

    /// Applies the changes of the replicated state since the last call.
    pub fn sync_replicated_state(&mut self, now: Now) {
        let is_replayed = self.env.tables.is_ready();
        self.log.catch_up(&mut context!(self, now), &mut self.heartbeats);
        self.history().set_replayed(is_replayed);
    }

    pub fn handle(&mut self, now: Now, from: Core, core_request: CoreRequest) -> CoreReply {
        self.sync_replicated_state(now);
        let cx = &mut context!(self, now);
        match core_request {
            CoreRequest::Register { waiter, service, publication, age_ms } => {
                let retention = &mut self.retention;
                requests::register_instances(cx, retention, waiter, &service, publication, age_ms)
            }
            CoreRequest::Deregister { waiter, service } => {
                requests::deregister_instances(cx, &mut self.retention, waiter, &service)
            }
            CoreRequest::Retain { conn, service, reason } => {
                self.retention.retain(cx, &service, conn.into(), reason);
                CoreReply::Confirmed
            }
            CoreRequest::Release { waiter, service, address } => {
                let (ip, port) = *address;
                self.retention.on_released_locally(cx, &service, (&ip, port));
                success_reply(waiter, response::naming::deregister_response)
            }
            CoreRequest::Query { waiter, service, filter, purpose } => {
                requests::query_service(cx, (from, waiter), &service, &filter, purpose)
            }
            CoreRequest::Subscribe(request) => {
                Subscriber::register(cx, from, request).into_reply(cx)
            }
            CoreRequest::NoSubscribers { service } => {
                if let Some(id) = cx.services.find(&service) {
                    let record = cx.services.get(id).expect("indexed services exist");
                    record.unsubscribe_core(from, now.tick_ms);
                    cx.services.remove_if_idle(id);
                }
                CoreReply::Confirmed
            }
            CoreRequest::Read { waiter, call, write } => {
                CoreReply::Read { waiter, result: Box::new(self.execute(now, *call)), write }
            }
            CoreRequest::Watch { waiter, watch } => self.directory.watch(now, from, waiter, watch),
            CoreRequest::Unwatch { waiter, pattern } => {
                self.directory.unwatch(now, waiter.conn, &pattern);
                success_reply(waiter, response::naming::fuzzy_watch_ok_response)
            }
            CoreRequest::UpdateName { service, listed, published } => {
                self.directory.update_service_name(service, listed, published);
                CoreReply::Confirmed
            }
            CoreRequest::ApiCall { waiter, call } => {
                let result = self.execute(now, *call);
                CoreReply::ApiReply { waiter, result }
            }
            CoreRequest::Propose { .. }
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

    /// Like [`Self::handle`], but returns `None` if a subscriber waits for the next build of its
    /// list. The replies that this adds to `earlier` must be sent before the returned one.
    pub fn handle_or_defer(
        &mut self,
        now: Now,
        from: Core,
        request: CoreRequest,
        earlier: &mut Vec<Effect>,
    ) -> Option<CoreReply> {
        if let CoreRequest::Subscribe(request) = request {
            self.sync_replicated_state(now);
            let cx = &mut context!(self, now);
            let subscriber = Subscriber::register(cx, from, request);
            return self.subscribers.reply_or_wait(cx, subscriber, earlier);
        }

        if let CoreRequest::Query { service, .. } = &request
            && !self.subscribers.is_empty()
            && let Some(id) = self.services.find(service)
        {
            self.subscribers.reply_for_service(&mut context!(self, now), id, earlier);
        }
        Some(self.handle(now, from, request))
    }

    /// Executes a Distro request. Returns `None` if the reply is deferred to [`Self::drain`].
    pub fn handle_distro(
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
                let earlier = self.distro.as_mut()?.replace_pending_poll(from, waiter);
                debug_assert!(earlier.is_none(), "one request for changes at a time");
                return None;
            }
            Request::Compare => {
                cx.services.distro_mut()?.request_digest_comparison();
                Reply::Applied { mismatched: Vec::new() }
            }
            Request::Members(members) => {
                *self.env.members.as_mut()? = members;
                Reply::Done
            }
            Request::Reachability(reachability) => {
                self.log.set_cleanup_blocked(now, reachability.blocks_cleanup);
                self.env.set_reachability(now, reachability);
                Reply::Done
            }
            Request::Execute { from, call } => {
                Reply::Executed { response: self.execute_forwarded(now, from, &call) }
            }
            Request::Query { to, query } => {
                if self.distro.as_mut().is_some_and(|it| it.query_node(from, waiter, to, query)) {
                    return None;
                }
                let error = CallError::busy("Too many pending forwarded calls.");
                return Some(CoreReply::ApiReply { waiter, result: CallResult::Rejected(error) });
            }
            Request::CallResponse { call, response } => {
                self.distro.as_mut()?.on_call_response(call, response, out);
                Reply::Done
            }
            Request::Slots { slots, after } => {
                distro::full_slots_page(cx.env.core, cx.services, &slots, after)
            }
            Request::Edits => cx.services.take_unsaved_changes(cx.env),
            Request::Published { from } => distro::snapshot_page(cx.services, from),
            Request::Retained { peer, from } => distro::peer_items_page(cx.services, peer, from),
            Request::Apply { peer, items, digests } => {
                distro::apply_peer_items(cx, heartbeats, retention, peer, &items);
                let both = cx.services.distro_mut().zip(digests);
                let slots = both.map(|(local, remote)| local.mismatched_slots(peer, &remote));
                Reply::Applied { mismatched: slots.unwrap_or_default() }
            }
            Request::Departed { peer, is_departed } => {
                retention.set_departed(peer, is_departed);
                Reply::Done
            }
            Request::Sweep(sweep) => Reply::Swept(retention.sweep(cx, sweep)),
            Request::Purge { peer, slots, from, removal } => {
                Reply::Purged { next: retention.purge(cx, (peer, slots), from, removal) }
            }
            Request::Link(request) => {
                Reply::Link(self.handle_link(now, (from, waiter), request)?)
            }
        };
        Some(CoreReply::ApiReply { waiter, result: CallResult::Distro(Box::new(reply)) })
    }

    /// Handles a request of a link's task. Returns `None` if the reply is deferred.
    fn handle_link(
        &mut self,
        now: Now,
        task: (Core, Waiter),
        request: LinkRequest,
    ) -> Option<LinkReply> {
        let Some(distro) = &mut self.distro else { return Some(LinkReply::Closed) };
        if let LinkRequest::Receive { connection, message } = &request
            && CallBatch::is_batch(message)
        {
            let batch = distro.admit_calls(*connection, message);
            return Some(batch.map_or(LinkReply::Closed, |batch| self.execute_batch(now, &batch)));
        }

        let cx = &mut context!(self, now);
        distro.on_link_request(cx, &mut self.heartbeats, &mut self.retention, task, request)
    }

    fn execute_batch(&mut self, now: Now, batch: &CallBatch) -> LinkReply {
        let calls = batch.calls.iter();
        let results =
            calls.map(|(slot, call)| (*slot, self.execute_forwarded(now, batch.from, call)));
        LinkReply::Send(link_calls::encode_results(&results.collect()))
    }

    /// Forwards a call if another node owns its client. Returns true if so; the reply comes later.
    pub fn try_forward(
        &mut self,
        now: Now,
        from: Core,
        waiter: Waiter,
        call: &CheckedCall,
    ) -> bool {
        if let CheckedCall::Heartbeat { address, .. } = call {
            self.env.record_heartbeat(now, (&address.ip, address.port));
        }
        self.distro
            .as_mut()
            .is_some_and(|distro| distro.try_forward(now.tick_ms, &self.env, from, waiter, call))
    }

    fn execute_forwarded(&mut self, now: Now, from: u64, call: &[u8]) -> Bytes {
        let result = match forwarding::decode(call) {
            Ok(checked) => self.execute_via(now, checked, Route::via(from)),
            Err(reason) => CallResult::Rejected(CallError::busy(reason)),
        };
        forwarding::encode_result(&result).into()
    }

    /// Emits due change notices and `UpdateName` requests, up to the `credit` and to
    /// `CHANGES_PER_TURN_MAX` of each kind per core. Returns true if a message was delayed, and
    /// must be retried shortly. [`Self::has_pending_output`] reports the messages over the per-turn
    /// limit, and [`Self::next_output_ms`] those that wait for a known time.
    pub fn drain(&mut self, now: Now, credit: &mut SendCredit, out: &mut Vec<Effect>) -> bool {
        self.subscribers.send_due_replies(&mut context!(self, now), out);

        let capacity = (&mut credit.replies[..], &mut credit.requests[..]);
        let mut blocked =
            self.services.flush(now, &self.env, capacity, &mut self.list_readers, out);
        self.drain_distro(now, out);
        self.services.event_recorder().send_due_replies(now, out);
        self.list_readers.send_ready_replies(now, out);
        blocked |= self.proposals.drain_proposals(&self.env, &mut credit.requests, out);
        blocked |= !self.stopping && self.pollers.send_datagrams(&mut context!(self, now), out);
        blocked | self.directory.drain(&mut credit.replies, out)
    }

    fn drain_distro(&mut self, now: Now, out: &mut Vec<Effect>) {
        let Some(distro) = &mut self.distro else { return };
        distro.drain_output(&mut context!(self, now), out);

        for UnansweredHeartbeat { from, waiter, call, result } in distro.take_unanswered() {
            let result = self.take_over(now, &call, &result).unwrap_or(result);
            let core_reply = CoreReply::ApiReply { waiter, result };
            out.push(Effect::CoreReply { to: Home(from), core_reply });
        }
    }

    /// Records a heartbeat here, because the responsible node hangs or lacks the instance.
    fn take_over(&mut self, now: Now, call: &[u8], result: &CallResult) -> Option<CallResult> {
        // An overloaded node may be the cause of a timeout, and each takeover adds to its load.
        let is_at_fault =
            *result != CallResult::UnknownInstance && self.env.lateness.is_overloaded();
        if is_at_fault || self.stopping || self.env.has_bug(PlantedBug::FailedHeartbeatIsLost) {
            return None;
        }

        let result = self.execute_via(now, forwarding::decode(call).ok()?, Route::MULTIPLE_NODES);
        matches!(result, CallResult::Heartbeat { .. }).then_some(result)
    }

    /// The next time at which [`Self::drain`] has output that is not pending yet.
    pub fn next_output_ms(&self) -> Option<u64> {
        let views = self.services.next_delivery_ms();
        let subscribers = self.subscribers.next_build_ms();
        let links = self.distro.as_ref().and_then(DistroState::next_output_ms);
        [views, subscribers, links].into_iter().flatten().min()
    }

    pub fn has_pending_output(&self) -> bool {
        let distro = self.distro.as_ref().zip(self.services.distro());
        self.services.has_pending_work(&self.env)
            || self.directory.has_pending_changes()
            || self.proposals.has_proposals()
            || self.has_pollers_to_notify()
            || distro.is_some_and(|(distro, exchange)| distro.has_output(exchange))
            || self.list_readers.is_due()
    }

    fn has_pollers_to_notify(&self) -> bool {
        let waits = self.pollers.has_ready() || self.services.has_polled_changes();
        waits && !self.stopping && self.env.is_push_enabled()
    }

    /// Runs a bounded step of each cleaner. Call every 100 ms to 1 s, followed by [`Self::drain`].
    pub fn tick(&mut self, now: Now) {
        self.sync_replicated_state(now);
        self.directory.tick(now);
        self.services.tick(now);
        self.services.tick_revisions(now, &self.env);
        self.heartbeats.expire_tombstones(now.tick_ms);
        self.retention.tick(&context!(self, now));
        self.services.event_recorder().drop_unused_journal(now.tick_ms);
        self.list_readers.tick(now.tick_ms);
        self.env.apply_switches();
        self.log.run_cleanup(&mut context!(self, now), &mut self.proposals);
        self.log.expire_drains(&mut context!(self, now), &mut self.heartbeats);
        self.services.drains.tick(now.tick_ms, &self.env, &mut self.proposals);
        self.services.unlist_empty_services(now, &self.env, |id, service| {
            self.log.schedule_expiry(now, id, service)
        });
    }

    pub fn is_in_minority(&self) -> bool {
        self.env.reachability.is_in_minority
    }

    /// Handles a bounded number of due timers. Returns true if any state changed.
    pub fn handle_timers(&mut self, now: Now) -> bool {
        if self.stopping {
            return false;
        }
        let run_time_ms = self.env.run_time_ms(now);
        let mut changed = false;
        if self.next_presence_check_ms().is_some_and(|due_ms| due_ms <= now.tick_ms) {
            let cx = &mut context!(self, now);
            changed |= self.heartbeats.handle_timers(cx, &mut self.retention);
            changed |= self.retention.check_waits(cx);
        }
        for _ in 0..TIMERS_PER_TURN_MAX {
            let Some((timer, tick)) = self.wheel.pop_due(run_time_ms) else { break };
            match timer {
                Timer::Check(at) => {
                    self.health.handle_timer(now, &self.env, &mut self.wheel, at, tick)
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

    fn next_presence_check_ms(&self) -> Option<u64> {
        self.heartbeats().next_due_ms().into_iter().chain(self.retention.next_due_ms()).min()
    }

    /// Runs the health checks. Returns true if a command was proposed.
    pub fn run_health_checks(&mut self, now: Now, effects: &mut Effects) -> bool {
        let Self { env, wheel, services, proposals, .. } = self;
        !self.stopping && self.health.run_due_work(now, env, wheel, services, proposals, effects)
    }

    pub fn on_probe_done(&mut self, now: Now, ticket: ProbeId, outcome: ProbeOutcome) {
        if let Some(result) =
            self.health.on_probe_done(now, &self.env, &mut self.wheel, ticket, outcome)
        {
            opt_in_checks::apply_check_result(&mut self.services, now, &result);
        }
    }

    pub fn on_udp_ack(&mut self, now: Now, from: SocketAddr, number: u64) {
        let run_time_ms = self.env.run_time_ms(now);
        self.pollers.record_ack(from, number, run_time_ms, &mut self.wheel);
    }

    /// The next tick at which [`Self::handle_timers`] or [`Self::run_health_checks`] has work.
    pub fn next_deadline(&self) -> Option<u64> {
        if self.stopping {
            return None;
        }
        let next = self.wheel.next_due_ms().map(|run_time_ms| run_time_ms + self.env.stalled_ms);
        let checks = self.health.next_work_ms(&self.env);
        [next, checks, self.next_presence_check_ms()].into_iter().flatten().min()
    }

    /// Returns true if [`Self::handle_timers`] left due timers for its next call.
    pub fn has_due_timers(&self, now: Now) -> bool {
        let has_waits = self.next_presence_check_ms().is_some_and(|due_ms| due_ms <= now.tick_ms);
        !self.stopping && (has_waits || self.wheel.is_due(self.env.run_time_ms(now)))
    }

    /// Begins the shutdown: stops instance expiry, health checks and UDP pushes.
    pub fn stop(&mut self) {
        self.stopping = true;
        self.health.stop_probing();
    }

    /// See [`crate::shard::Shard::on_lag`].
    pub fn on_lag(&mut self, now: Now, lag: Lag) {
        self.env.on_lag(now, lag);
        if lag.stall_ms > 0 && self.distro.is_some() {
            self.log.restart_cleanup_delay(now);
            self.heartbeats.on_stall(&mut context!(self, now), &mut self.retention, lag.stall_ms);
        }
    }

    pub fn lateness(&self) -> Lateness {
        self.env.lateness
    }

    pub fn has_late_peer(&self) -> bool {
        self.env.reachability.conditions.has_late_peer
    }

    pub fn peer_delay(&self) -> Delay {
        self.env.reachability.peer_delay
    }

    /// The number of (service, subscribed home core) pairs, for consistency checks.
    #[cfg(any(test, feature = "sim"))]
    pub fn core_subscription_count(&self) -> usize {
        self.services.iter().map(|service| service.subscribed_cores.iter().count()).sum()
    }

    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.service(key)
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    /// Whether a client with a matching instance is changing its connection, or just has.
    pub(crate) fn is_reconnecting(
        &self,
        key: &ServiceKey,
        matches: impl Fn(&Host) -> bool,
    ) -> bool {
        let found = self.services.find(key).zip(self.service(key));
        found.is_some_and(|(id, service)| self.retention.is_reconnecting(id, service, matches))
    }

    /// How long instances are retained while a member is unreachable.
    pub(crate) fn retention_ms(&self) -> u64 {
        self.env.reachability.conditions.retention_ms
    }

    /// The interval at which polling clients are told to poll.
    pub(crate) fn poll_interval_ms(&self) -> u64 {
        self.env.rules.cache_ms
    }

    pub(crate) fn events(&mut self) -> &mut EventRecorder {
        self.services.event_recorder()
    }

    pub(crate) fn history(&mut self) -> &mut HistoryRecorder {
        self.services.history()
    }

    pub(crate) fn has_unsaved_changes(&self) -> bool {
        self.services.has_unsaved_changes()
    }

    pub(crate) fn take_history(&mut self, with_levels: bool) -> CoreChanges {
        self.services.take_history(with_levels)
    }

    pub(crate) fn heartbeats(&self) -> &HeartbeatTable {
        self.heartbeats.table()
    }

    pub(crate) fn heartbeat_record(
        &self,
        key: &ServiceKey,
        host: &Host,
    ) -> Option<HeartbeatRow<'_>> {
        let id = self.services.find(key)?;
        self.heartbeats().inspection_row(self.heartbeats().find(id, host.ip(), host.port())?)
    }

    /// Lists the ephemeral instances that fail their check, in a page that starts at `from`.
    pub(crate) fn list_failed_checks(&self, from: u32) -> (Vec<FailedCheck>, Option<u32>) {
        let (mut rows, next) = self.check_scheduler().list_failed(from);
        for row in &mut rows {
            row.conn = health::opt_in_checks::find_connection(self.services(), row);
        }
        (rows, next)
    }

    pub(crate) fn check_scheduler(&self) -> &Scheduler {
        self.health.scheduler()
    }

    pub(crate) fn is_checked_by_peer(&self, ip: &str, port: i32) -> bool {
        self.env.members.as_ref().is_some_and(|members| members.remote_owner(ip, port).is_some())
    }

    pub(crate) fn recent_queries(&self) -> &table::queries::RecentQueries {
        &self.services.queries
    }

    pub(crate) fn pollers(&self) -> &Pollers {
        &self.pollers
    }

    pub fn health_check_counters(&self) -> CheckCounters {
        self.check_scheduler().counters()
    }

    pub fn service_counts(&self) -> ServiceCounts {
        let (timed_out, expired) = self.heartbeats.unhealthy_and_removed_counts();
        let (retained, overdue) = self.retention.counts(&self.services);
        ServiceCounts {
            names: self.directory.name_count(),
            patterns: self.directory.pattern_count(),
            heartbeats: self.heartbeats().len(),
            pollers: self.pollers.len(),
            timed_out,
            expired,
            datagrams: self.pollers.sent,
            datagrams_acknowledged: self.pollers.acknowledged,
            forwarded: self.distro.as_ref().map(|it| it.forwarded).unwrap_or_default(),
            subscribers_delayed: self.subscribers.delayed,
            subscriber_overflows: self.subscribers.overflows,
            pollers_dropped: self.pollers.dropped,
            retained,
            retained_too_long: overdue + self.heartbeats().overdue_count(),
            ..self.services.counts()
        }
    }
}

#[cfg(test)]
mod model;

#[cfg(test)]
mod tests;
