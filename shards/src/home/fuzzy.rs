//! Notifies fuzzy (pattern) watchers: an initial sync in batches, then added and removed names.
//!
//! This module tracks the watchers, and `delivery` their unacknowledged messages. Matching services
//! are found by the core that holds the namespace's directory, matching configs by a table scan.
//! [`FuzzyModule`] defines the names, message formats and timing of each.
//!
//! Invariant: [`FuzzyWatches`] lists a connection under a pattern exactly while that watch is
//! active in the connection's record.

pub mod delivery;
pub mod patterns;
pub mod visibility;

use crate::auth::ResourceKind;
use crate::auth::private::may_be_private;
use crate::auth::request::for_watch_pattern;
use crate::auth::resource::for_service;
use crate::containers::slab::END;
use crate::home::conns::connection::ConnectionResources;
use crate::home::conns::{Connections, MustClose};
use crate::home::context::Context;
use crate::home::fuzzy::delivery::{ConnWatches, FuzzyTiming, PatternWatch, Payload};
use crate::home::fuzzy::patterns::WatchedPatterns;
use crate::home::fuzzy::visibility::may_disclose;
use crate::home::push::id;
use crate::home::turn::{Phase, Turn};
use crate::key::{ConnKey, ServiceKey};
use crate::limits::{
    FUZZY_BATCH_NAMES, FUZZY_DELIVERIES_PER_CONNECTION_MAX, FUZZY_WATCHES_PER_CONNECTION_MAX,
};
use crate::message::CoreRequest;
use crate::message::body::Body;
use crate::message::effect::{CloseReason, Effect};
use crate::message::waiter::Waiter;
use crate::naming::fuzzy::{MatchableName, NameChange, Pattern, Watch};
use crate::response;
use crate::response::naming::{FuzzySync, GrpcRejection, over_limit_rejection};
use crate::settings::Settings;
use crate::wheel::{NO_TICK, Tick, Timer};
use ahash::RandomState;
use std::num::NonZeroU64;

pub trait FuzzyModule {
    type Name: MatchableName + Ord;
    const KIND: ResourceKind;

    fn timing(settings: &Settings) -> FuzzyTiming;
    fn watches(resources: &mut ConnectionResources) -> &mut Option<Box<ConnWatches<Self::Name>>>;
    fn timer(slot: u32) -> Timer;
    /// Called when the server has ended a watch, to release state on other cores.
    fn on_watch_ended(cx: &mut Context, conn: ConnKey, pattern: Box<str>, turn: &mut Turn<'_>);
    /// Whether the name could belong to a private AI resource that this connection must not see.
    fn may_be_hidden(cx: &Context, slot: u32, name: &Self::Name) -> bool;
    /// False if [`Self::may_be_hidden`] holds and the connection's user may not read the name.
    fn is_visible(cx: &Context, slot: u32, name: &Self::Name) -> bool;
    /// Whether the name is known to be deleted, although its watchers may not have been notified.
    fn is_deleted(_: &Context, _: &Self::Name) -> bool {
        false
    }
    fn sync_message(request_id: u64, sync: &FuzzySync<'_, Self::Name>) -> Body;
    fn change_message(request_id: u64, name: &Self::Name, change: NameChange) -> Body;
}

pub struct Services;

pub struct Configs;

impl FuzzyModule for Services {
    type Name = ServiceKey;
    const KIND: ResourceKind = ResourceKind::Naming;

    fn timing(settings: &Settings) -> FuzzyTiming {
        FuzzyTiming {
            batch_size: FUZZY_BATCH_NAMES,
            first_delay_ms: 1_000,
            finish_delay_ms: 500,
            finish_batches: 1,
            ack_timeout_ms: u64::from(settings.push_timeout_ms),
            // Equals the interval at which Nacos runs its push task.
            retry_delay_ms: 100,
            backoff_step_ms: 0,
            retries_max: None,
        }
    }

    fn watches(resources: &mut ConnectionResources) -> &mut Option<Box<ConnWatches<ServiceKey>>> {
        &mut resources.service_fuzzy
    }

    fn timer(slot: u32) -> Timer {
        Timer::Fuzzy(slot)
    }

    fn on_watch_ended(cx: &mut Context, conn: ConnKey, pattern: Box<str>, turn: &mut Turn<'_>) {
        let Some(parsed) = Pattern::parse(&pattern) else { return };
        let directory = cx.env.map.dir_owner(parsed.namespace());
        let waiter = Waiter::without_response(conn);
        cx.env.queues.send_mandatory(directory, CoreRequest::Unwatch { waiter, pattern }, turn);
    }

    fn may_be_hidden(cx: &Context, slot: u32, service: &ServiceKey) -> bool {
        may_be_private(service) && cx.conns.has_user(slot)
    }

    fn is_visible(cx: &Context, slot: u32, service: &ServiceKey) -> bool {
        !Self::may_be_hidden(cx, slot, service)
            || cx.conns.may_read(cx.conns.at(slot), &cx.env.tables, &for_service(service))
    }

    fn sync_message(request_id: u64, sync: &FuzzySync<'_, ServiceKey>) -> Body {
        response::naming::fuzzy_sync_push(request_id, sync)
    }

    fn change_message(request_id: u64, service: &ServiceKey, change: NameChange) -> Body {
        response::naming::fuzzy_change_push(request_id, service, change)
    }
}

pub struct FuzzyWatches<M: FuzzyModule> {
    patterns: WatchedPatterns<M::Name>,
}

pub(crate) fn watches_mut<M: FuzzyModule>(
    conns: &mut Connections,
    slot: u32,
) -> Option<&mut ConnWatches<M::Name>> {
    M::watches(conns.at_mut(slot)?.resources.as_mut()?).as_deref_mut()
}

impl<M: FuzzyModule> FuzzyWatches<M> {
    pub(crate) fn new(hasher: RandomState) -> Self {
        Self { patterns: WatchedPatterns::new(hasher) }
    }

    pub(crate) fn patterns(&self) -> &WatchedPatterns<M::Name> {
        &self.patterns
    }

    pub(crate) fn has_work(&self) -> bool {
        self.patterns.has_work()
    }

    pub(crate) fn stop(&mut self) {
        self.patterns.cancel_notifications();
    }

    /// Adds a fuzzy watch that is not active yet. Call it before the matching names are looked up.
    pub(crate) fn watch(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        pattern: &str,
    ) -> Result<(), GrpcRejection> {
        let connection = cx.conns.get_mut(conn).expect("looked at by the caller");
        let resources = connection.resources.get_or_insert_default();
        let fuzzy = M::watches(resources).get_or_insert_default();
        if fuzzy.watch_index(pattern).is_some() {
            return Ok(());
        }
        if fuzzy.watches.len() >= FUZZY_WATCHES_PER_CONNECTION_MAX {
            cx.env.counters.rejections.fuzzy_watches += 1;
            return Err(over_limit_rejection("Too many fuzzy watches on this connection."));
        }
        cx.env.tables.budget().admit_watches(0, 1)?;
        fuzzy.watches.push(PatternWatch { pattern: pattern.into(), active: false });
        Ok(())
    }

    pub(crate) fn unwatch(&mut self, cx: &mut Context, conn: ConnKey, pattern: &str) {
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, conn.slot) else { return };
        let Some(at) = fuzzy.watch_index(pattern) else { return };
        let is_active = fuzzy.remove_watch(at);
        if is_active {
            self.patterns.remove_watcher(pattern, conn.slot);
        }
    }

    pub(crate) fn remove_connection(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        fuzzy: ConnWatches<M::Name>,
        turn: &mut Turn<'_>,
    ) {
        for watch in fuzzy.watches {
            if watch.active {
                self.patterns.remove_watcher(&watch.pattern, conn.slot);
            }
            if cx.env.phase != Phase::Stopping {
                M::on_watch_ended(cx, conn, watch.pattern, turn);
            }
        }
    }

    /// Queues a watch's initial sync. `differences` must not add a name hidden from the user.
    pub(crate) fn on_watch_reply(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        watch: &Watch,
        differences: Vec<(M::Name, NameChange)>,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        if cx.env.phase == Phase::Stopping || cx.conns.get(conn).is_none() {
            return Ok(());
        }
        let timing = M::timing(&cx.env.settings);
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, conn.slot) else { return Ok(()) };
        if fuzzy.watch_index(&watch.pattern).is_none() {
            return Ok(());
        }
        fuzzy.queue_sync(watch, differences, &timing, turn.run_time_ms);
        self.activate_watch(cx, conn, &watch.pattern);
        self.close_on_overflow(cx, conn.slot)?;
        self.schedule_next(cx, conn.slot, turn.run_time_ms);
        Ok(())
    }

    /// From now on, the watcher is notified of added and removed names that match `pattern`.
    pub(crate) fn activate_watch(&mut self, cx: &mut Context, conn: ConnKey, pattern: &str) {
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, conn.slot) else { return };
        if let Some(at) = fuzzy.watch_index(pattern)
            && !std::mem::replace(&mut fuzzy.watches[at].active, true)
        {
            self.patterns.add_watcher(pattern, conn.slot);
        }
    }

    /// Resends each pending name change, with the name's state looked up again through `current`.
    pub(crate) fn resend_pending_changes(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        current: impl Fn(&M::Name) -> Option<NameChange>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, conn.slot) {
            fuzzy.resync(current, turn.run_time_ms);
        }
    }

    pub(crate) fn on_name_changed(&mut self, cx: &mut Context, name: M::Name, change: NameChange) {
        if cx.env.phase != Phase::Stopping {
            self.patterns.start_fan_out(name, change);
        }
    }

    /// Sends at most `left` due messages.
    pub(crate) fn send_due_messages(
        &mut self,
        cx: &mut Context,
        left: &mut usize,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        while *left > 0
            && let Some((slot, name, change)) = self.patterns.next_change()
        {
            *left -= 1;
            if may_disclose::<M>(cx, slot, &name, change)
                && let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot)
            {
                fuzzy.queue_change(&name, change, turn.run_time_ms);
                self.close_on_overflow(cx, slot)?;
                self.send_due_to_connection(cx, slot, left, turn)?;
            }
        }
        while *left > 0
            && let Some(slot) = self.patterns.pop_ready_slot()
        {
            if let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) {
                fuzzy.queued = false;
                self.send_due_to_connection(cx, slot, left, turn)?;
            }
        }
        Ok(())
    }

    /// Sends the due messages of one connection, unless it is congested.
    fn send_due_to_connection(
        &mut self,
        cx: &mut Context,
        slot: u32,
        left: &mut usize,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let now_ms = turn.run_time_ms;
        let Some(conn) = cx.conns.table().key_at_slot(slot) else { return Ok(()) };
        self.end_forbidden_watches(cx, conn, turn);
        self.update_visibility(cx, slot, left, now_ms)?;
        let connection = cx.conns.at_mut(slot).expect("looked at above");
        if connection.congested {
            return Ok(());
        }
        let mut requests = connection.requests_sent;
        let Some(fuzzy) =
            connection.resources.as_mut().and_then(|resources| M::watches(resources).as_mut())
        else {
            return Ok(());
        };
        let timing = M::timing(&cx.env.settings);
        let mut is_exhausted = false;
        for delivery in &mut fuzzy.deliveries {
            if *left == 0 {
                break;
            }
            if delivery.due_ms <= now_ms && delivery.number.is_some() {
                delivery.record_failure(&timing, now_ms);
            }
            is_exhausted |= delivery.is_out_of_retries(&timing);
            if delivery.due_ms > now_ms {
                continue;
            }
            *left -= 1;
            requests += 1;
            delivery.number = NonZeroU64::new(requests);
            delivery.due_ms = now_ms + timing.ack_timeout_ms;
            cx.env.counters.fuzzy_pushes += 1;
            let request_id = id::for_connection_push(requests);
            let body = match &delivery.payload {
                Payload::Change { name, change } => M::change_message(request_id, name, *change),
                Payload::Sync(sync) => M::sync_message(request_id, &sync.to_message()),
            };
            turn.effects.push(Effect::Push { conn, body });
        }
        connection.requests_sent = requests;
        if is_exhausted {
            return Err(MustClose(conn, CloseReason::TooSlow));
        }
        self.schedule_next(cx, slot, now_ms);
        Ok(())
    }

    /// Queues a connection for sending when the timer of its pending messages fires.
    pub(crate) fn on_timer(&mut self, cx: &mut Context, slot: u32, tick: Tick) {
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) else { return };
        if fuzzy.timer == tick {
            fuzzy.timer = NO_TICK;
            self.queue_for_sending(cx, slot);
        }
    }

    pub(crate) fn queue_for_sending(&mut self, cx: &mut Context, slot: u32) {
        if cx.env.phase == Phase::Stopping {
            return;
        }
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) else { return };
        if !std::mem::replace(&mut fuzzy.queued, true) {
            self.patterns.push_ready_slot(slot);
        }
    }

    pub(crate) fn on_ack(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        number: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        let timing = M::timing(&cx.env.settings);
        if let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, conn.slot) {
            fuzzy.on_ack(number, accepted, &timing, turn.run_time_ms);
            self.schedule_next(cx, conn.slot, turn.run_time_ms);
        }
    }

    fn schedule_next(&mut self, cx: &mut Context, slot: u32, now_ms: u64) {
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) else { return };
        let Some(due) = fuzzy.next_due_ms() else { return };
        if due <= now_ms {
            return self.queue_for_sending(cx, slot);
        }
        let timer = fuzzy.timer;
        if !cx.env.wheel.entry_fires_by(timer, due) {
            let tick = cx.env.wheel.insert(due, M::timer(slot));
            watches_mut::<M>(&mut cx.conns, slot).expect("looked at above").timer = tick;
        }
    }

    pub(crate) fn close_on_overflow(
        &mut self,
        cx: &mut Context,
        slot: u32,
    ) -> Result<(), MustClose> {
        let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) else { return Ok(()) };
        if fuzzy.deliveries.len() > FUZZY_DELIVERIES_PER_CONNECTION_MAX
            && let Some(conn) = cx.conns.table().key_at_slot(slot)
        {
            return Err(MustClose(conn, CloseReason::TooSlow));
        }
        Ok(())
    }

    pub(crate) fn end_forbidden_watches(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        turn: &mut Turn<'_>,
    ) {
        let Some(connection) = cx.conns.get_mut(conn) else { return };
        if connection.user == END && cx.env.tables.sharing().version() == 0 {
            return;
        }
        let Some(fuzzy) =
            connection.resources.as_mut().and_then(|resources| M::watches(resources).as_ref())
        else {
            return;
        };
        let patterns: Vec<Box<str>> = fuzzy.patterns().map(Into::into).collect();
        for pattern in patterns {
            if !cx.conns.authorize_push(&cx.env, conn.slot, &for_watch_pattern(&pattern, M::KIND)) {
                cx.env.counters.withheld += 1;
                self.unwatch(cx, conn, &pattern);
                M::on_watch_ended(cx, conn, pattern, turn);
            }
        }
    }
}

#[cfg(test)]
mod tests;
