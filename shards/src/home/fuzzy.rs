//! Messages to fuzzy watchers: the initial synchronisation in batches, then added and removed names
//! (`naming.md` 8.3, 8.4, `config.md` 7).
//!
//! Matching names are found elsewhere: by the directory core for services, by a scan of the tables
//! for configs. This module keeps the watchers; `delivery` keeps the messages that each of
//! them has not acknowledged. Services and configs differ in names, message formats and timing,
//! which [`FuzzyModule`] defines.

pub mod delivery;
pub mod patterns;

use crate::auth::Kind;
use crate::home::HomeState;
use crate::home::conns::connection::Links;
use crate::home::fuzzy::delivery::{Fuzzy, Pace, Payload, Watching};
use crate::home::fuzzy::patterns::Patterns;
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
use crate::naming::fuzzy::{Name, NameChange, Pattern, Watch};
use crate::response;
use crate::response::naming::{FuzzySync, Refusal, over_limit};
use crate::settings::Settings;
use crate::wheel::{NO_TICK, Tick, Timer};

/// A module that has fuzzy watches: naming or config.
pub trait FuzzyModule {
    type Name: Name;
    /// The kind of resource that permissions are checked for.
    const KIND: Kind;

    fn pace(settings: &Settings) -> Pace;
    /// A connection's fuzzy watches of this module.
    fn of(links: &mut Links) -> &mut Option<Box<Fuzzy<Self::Name>>>;
    /// The patterns of this module on the home core.
    fn patterns(home: &mut HomeState) -> &mut Patterns<Self::Name>;
    fn timer(slot: u32) -> Timer;
    /// Called when the server has ended a watch, to release state on other cores.
    fn ended(home: &mut HomeState, conn: ConnKey, pattern: Box<str>, turn: &mut Turn<'_>);
    /// Whether the connection in this slot may learn of a change of a name that it watches.
    fn discloses(_: &mut HomeState, _slot: u32, _: &Self::Name, _: NameChange) -> bool {
        true
    }
    fn sync(request_id: u64, sync: &FuzzySync<'_, Self::Name>) -> Body;
    fn change(request_id: u64, name: &Self::Name, change: NameChange) -> Body;
}

/// Fuzzy watches of services.
pub struct Services;

/// Fuzzy watches of configs.
pub struct Configs;

impl FuzzyModule for Services {
    type Name = ServiceKey;
    const KIND: Kind = Kind::Naming;

    fn pace(settings: &Settings) -> Pace {
        Pace {
            batch: FUZZY_BATCH_NAMES,
            first_ms: 1_000,
            finish_ms: 500,
            finish_batches: 1,
            timeout_ms: u64::from(settings.push_timeout_ms),
            // The interval of Nacos' push task.
            repeat_ms: 100,
            step_ms: 0,
            tries_max: None,
        }
    }

    fn of(links: &mut Links) -> &mut Option<Box<Fuzzy<ServiceKey>>> {
        &mut links.fuzzy
    }

    fn patterns(home: &mut HomeState) -> &mut Patterns<ServiceKey> {
        &mut home.patterns
    }

    fn timer(slot: u32) -> Timer {
        Timer::Fuzzy(slot)
    }

    fn ended(home: &mut HomeState, conn: ConnKey, pattern: Box<str>, turn: &mut Turn<'_>) {
        let Some(parsed) = Pattern::parse(&pattern) else { return };
        let directory = home.map.directory(parsed.namespace());
        let waiter = Waiter { conn, stream: 0 };
        home.lanes.send_or_queue(directory, CoreRequest::Unwatch { waiter, pattern }, turn);
    }

    fn sync(request_id: u64, sync: &FuzzySync<'_, ServiceKey>) -> Body {
        response::naming::fuzzy_sync(request_id, sync)
    }

    fn change(request_id: u64, service: &ServiceKey, change: NameChange) -> Body {
        response::naming::fuzzy_change(request_id, service, change)
    }
}

impl HomeState {
    /// Adds a watch, before the directory core is asked for matching names.
    pub(crate) fn watch<M: FuzzyModule>(
        &mut self,
        conn: ConnKey,
        pattern: &str,
    ) -> Result<(), Refusal> {
        let connection = self.table.get_mut(conn).expect("looked at by the caller");
        let links = connection.links.get_or_insert_default();
        let fuzzy = M::of(links).get_or_insert_default();
        if fuzzy.position(pattern).is_some() {
            return Ok(());
        }
        if fuzzy.watches.len() >= FUZZY_WATCHES_PER_CONNECTION_MAX {
            self.counters.refusals.fuzzy_watches += 1;
            return Err(over_limit("Too many fuzzy watches on this connection."));
        }
        self.config_tables.budget().admit_watches(0, 1)?;
        fuzzy.watches.push(Watching { pattern: pattern.into(), active: false });
        Ok(())
    }

    /// Removes a watch, if there is one, with its pending messages.
    pub(crate) fn unwatch<M: FuzzyModule>(&mut self, conn: ConnKey, pattern: &str) {
        let Some(fuzzy) = self.fuzzy_of::<M>(conn.slot) else { return };
        let Some(at) = fuzzy.position(pattern) else { return };
        let was_active = fuzzy.forget(at);
        if was_active {
            M::patterns(self).leave(pattern, conn.slot);
        }
    }

    /// The connection was closed: removes its watches. Returns their namespaces and patterns.
    pub(crate) fn leave_patterns<M: FuzzyModule>(
        &mut self,
        slot: u32,
        fuzzy: Fuzzy<M::Name>,
    ) -> Vec<(Box<str>, Box<str>)> {
        let mut left = Vec::with_capacity(fuzzy.watches.len());
        for watching in fuzzy.watches {
            if watching.active {
                M::patterns(self).leave(&watching.pattern, slot);
            }
            if let Some(pattern) = Pattern::parse(&watching.pattern) {
                left.push((pattern.namespace().into(), watching.pattern));
            }
        }
        left
    }

    /// Handles the directory core's answer to a watch request: queues the messages for the client.
    pub(crate) fn watched<M: FuzzyModule>(
        &mut self,
        conn: ConnKey,
        watch: &Watch,
        differences: Vec<(M::Name, NameChange)>,
        turn: &mut Turn<'_>,
    ) {
        if self.phase == Phase::Stopping || self.table.get(conn).is_none() {
            return;
        }
        let pace = M::pace(&self.settings);
        let Some(fuzzy) = self.fuzzy_of::<M>(conn.slot) else { return };
        if fuzzy.position(&watch.pattern).is_none() {
            return;
        }
        fuzzy.synchronise(watch, differences, &pace, turn.lived_ms);
        self.activate::<M>(conn, &watch.pattern);
        self.within_bound_or_close::<M>(conn.slot, turn);
        self.arm_fuzzy::<M>(conn.slot, turn.lived_ms);
    }

    /// Activates a watch: names that are added or removed from now on are sent.
    pub(crate) fn activate<M: FuzzyModule>(&mut self, conn: ConnKey, pattern: &str) {
        let Some(fuzzy) = self.fuzzy_of::<M>(conn.slot) else { return };
        if let Some(at) = fuzzy.position(pattern)
            && !std::mem::replace(&mut fuzzy.watches[at].active, true)
        {
            M::patterns(self).join(pattern, conn.slot);
        }
    }

    /// Sends pending changes of names again, with their current state. `truth` returns that state.
    pub(crate) fn refresh<M: FuzzyModule>(
        &mut self,
        conn: ConnKey,
        truth: impl Fn(&M::Name) -> Option<NameChange>,
        turn: &mut Turn<'_>,
    ) {
        if let Some(fuzzy) = self.fuzzy_of::<M>(conn.slot) {
            fuzzy.refresh(truth, turn.lived_ms);
        }
    }

    /// A name was added or removed.
    pub(crate) fn name_changed<M: FuzzyModule>(&mut self, name: M::Name, change: NameChange) {
        if self.phase != Phase::Stopping {
            M::patterns(self).announce(name, change);
        }
    }

    /// Sends messages that are due, at most `left`.
    pub(crate) fn fuzzy_some<M: FuzzyModule>(&mut self, left: &mut usize, turn: &mut Turn<'_>) {
        while *left > 0
            && let Some((slot, name, change)) = M::patterns(self).next_told()
        {
            *left -= 1;
            if M::discloses(self, slot, &name, change)
                && let Some(fuzzy) = self.fuzzy_of::<M>(slot)
            {
                fuzzy.change(&name, change, turn.lived_ms);
                self.within_bound_or_close::<M>(slot, turn);
                self.deliver::<M>(slot, left, turn);
            }
        }
        while *left > 0
            && let Some(slot) = M::patterns(self).next_ready()
        {
            if let Some(fuzzy) = self.fuzzy_of::<M>(slot) {
                fuzzy.queued = false;
                self.deliver::<M>(slot, left, turn);
            }
        }
    }

    /// Sends the due messages of one connection, unless it is congested.
    fn deliver<M: FuzzyModule>(&mut self, slot: u32, left: &mut usize, turn: &mut Turn<'_>) {
        let now_ms = turn.lived_ms;
        let Some(conn) = self.table.key_at(slot) else { return };
        self.end_forbidden::<M>(conn, turn);
        let connection = self.table.at_mut(slot).expect("looked at above");
        if connection.congested {
            return;
        }
        let mut requests = connection.requests;
        let Some(fuzzy) = connection.links.as_mut().and_then(|links| M::of(links).as_mut()) else {
            return;
        };
        let pace = M::pace(&self.settings);
        let mut given_up = false;
        for delivery in &mut fuzzy.deliveries {
            if *left == 0 {
                break;
            }
            if delivery.due_ms <= now_ms && delivery.number != 0 {
                delivery.failed(&pace, now_ms);
            }
            given_up |= delivery.has_no_retries(&pace);
            if delivery.due_ms > now_ms {
                continue;
            }
            *left -= 1;
            requests += 1;
            delivery.number = requests;
            delivery.due_ms = now_ms + pace.timeout_ms;
            self.counters.fuzzy_pushes += 1;
            let request_id = id::of_connection(requests);
            let body = match &delivery.what {
                Payload::Change { name, change } => M::change(request_id, name, *change),
                Payload::Sync(sync) => M::sync(request_id, &sync.message()),
            };
            turn.effects.push(Effect::Push { conn, body });
        }
        connection.requests = requests;
        if given_up {
            return self.close(conn, CloseReason::TooSlow, turn);
        }
        self.arm_fuzzy::<M>(slot, now_ms);
    }

    /// A timer entry of a connection's messages expired.
    pub(crate) fn fuzzy_due<M: FuzzyModule>(&mut self, slot: u32, tick: Tick) {
        let Some(fuzzy) = self.fuzzy_of::<M>(slot) else { return };
        if fuzzy.timer == tick {
            fuzzy.timer = NO_TICK;
            self.resume_fuzzy::<M>(slot);
        }
    }

    /// Queues a connection to be looked at in the next round.
    pub(crate) fn resume_fuzzy<M: FuzzyModule>(&mut self, slot: u32) {
        if self.phase == Phase::Stopping {
            return;
        }
        let Some(fuzzy) = self.fuzzy_of::<M>(slot) else { return };
        if !std::mem::replace(&mut fuzzy.queued, true) {
            M::patterns(self).look_at(slot);
        }
    }

    /// A client answered a fuzzy watch message.
    pub(crate) fn fuzzy_acknowledged<M: FuzzyModule>(
        &mut self,
        conn: ConnKey,
        number: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) {
        let pace = M::pace(&self.settings);
        if let Some(fuzzy) = self.fuzzy_of::<M>(conn.slot) {
            fuzzy.acknowledged(number, accepted, &pace, turn.lived_ms);
            self.arm_fuzzy::<M>(conn.slot, turn.lived_ms);
        }
    }

    /// Makes sure that a connection's next message is sent in time: in this turn, or by a timer
    /// entry.
    fn arm_fuzzy<M: FuzzyModule>(&mut self, slot: u32, now_ms: u64) {
        let Some(fuzzy) = self.fuzzy_of::<M>(slot) else { return };
        let Some(due) = fuzzy.next_ms() else { return };
        if due <= now_ms {
            return self.resume_fuzzy::<M>(slot);
        }
        let timer = fuzzy.timer;
        if !self.wheel.covers(timer, due) {
            let tick = self.wheel.insert(due, M::timer(slot));
            self.fuzzy_of::<M>(slot).expect("looked at above").timer = tick;
        }
    }

    pub(crate) fn within_bound_or_close<M: FuzzyModule>(&mut self, slot: u32, turn: &mut Turn<'_>) {
        let Some(fuzzy) = self.fuzzy_of::<M>(slot) else { return };
        if fuzzy.deliveries.len() > FUZZY_DELIVERIES_PER_CONNECTION_MAX
            && let Some(conn) = self.table.key_at(slot)
        {
            self.close(conn, CloseReason::TooSlow, turn);
        }
    }

    pub(crate) fn fuzzy_of<M: FuzzyModule>(&mut self, slot: u32) -> Option<&mut Fuzzy<M::Name>> {
        M::of(self.table.at_mut(slot)?.links.as_mut()?).as_deref_mut()
    }
}

#[cfg(test)]
mod tests;
