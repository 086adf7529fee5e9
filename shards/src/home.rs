//! The home side of a core: the connections it accepted, and what is pushed to them.
//!
//! It stores no instances. What connections publish goes to owner cores as requests; the state of
//! services comes back in responses and change notifications. Invariants (`architecture.md`, "The
//! contract between home and owner"):
//!
//! * Requests to one owner core are sent in the order in which they were made, even if they had to
//!   wait for room.
//! * What a connection publishes and subscribes to is recorded when the request is sent, not when
//!   it is answered. So a connection can end at any time, and everything it holds is withdrawn.
//! * A response is written before any push of a later state.

mod api;
pub mod call;
pub mod config;
pub mod conns;
#[cfg(test)]
pub(crate) mod fixture;
pub mod fuzzy;
pub mod lanes;
pub mod latency;
pub mod push;
pub mod requests;
pub mod turn;

use crate::budget::usage::Ledger;
use crate::config::table::Tables;
use crate::containers::intern::Interner;
use crate::counts::Counters;
use crate::home::config::client_metrics::ClientQueries;
use crate::home::config::poll::Polls;
use crate::home::config::verify::Verifier;
use crate::home::config::watch::Scan;
use crate::home::conns::storm::SetupRate;
use crate::home::conns::table::Table;
use crate::home::conns::users::ConnectionUsers;
use crate::home::fuzzy::patterns::Patterns;
use crate::home::fuzzy::{Configs, Services};
use crate::home::lanes::Lanes;
use crate::home::latency::PushLatency;
use crate::home::push::follower::Followers;
use crate::home::push::subscription::Subscriptions;
use crate::home::push::trace::Trace;
use crate::home::turn::{Phase, Turn};
use crate::key::{ConfigKey, Core, Home, Map, ServiceKey};
use crate::limits::{LATE_PER_TURN_MAX, LOOKS_PER_TURN_MAX, LaneLimits};
use crate::message::answer::Answer;
use crate::message::body::Body;
use crate::message::effect::Effect;
use crate::message::profile::Profile;
use crate::message::waiter::Waiter;
use crate::message::{CoreReply, Message};
use crate::naming::host::Ids;
use crate::naming::view::Filter;
use crate::settings::{PlantedBug, Settings};
use crate::wheel::{Tick, Timer, Wheel};
use ahash::RandomState;
use std::collections::VecDeque;
use std::sync::Arc;

/// The state of the home side of one core.
pub struct HomeState {
    pub(crate) home: Home,
    pub(crate) map: Map,
    pub(crate) settings: Settings,
    pub(crate) hasher: RandomState,
    pub(crate) phase: Phase,
    pub(crate) table: Table,
    pub(crate) profiles: Interner<Profile>,
    pub(crate) subscriptions: Subscriptions<Services>,
    /// Filters of the subscriptions.
    pub(crate) filters: Interner<Filter>,
    /// Bytes of this turn's pushes that were built for a single subscriber.
    pub(crate) copied_bytes: usize,
    pub(crate) followers: Followers,
    pub(crate) patterns: Patterns<ServiceKey>,
    /// Read by every core, written by the Raft core.
    pub(crate) config_tables: Arc<Tables>,
    pub(crate) listeners: Subscriptions<Configs>,
    pub(crate) polls: Polls,
    pub(crate) verifier: Verifier,
    pub(crate) storm: SetupRate,
    pub(crate) client_queries: ClientQueries,
    pub(crate) config_patterns: Patterns<ConfigKey>,
    pub(crate) connection_users: ConnectionUsers,
    /// Scans of the config tables in progress. Each processes a slice in its turn.
    pub(crate) scans: VecDeque<Scan>,
    pub(crate) wheel: Wheel,
    pub(crate) lanes: Lanes,
    pub(crate) ids: Ids,
    pub(crate) counters: Counters,
    pub(crate) latency: PushLatency,
    /// Recent pushes and their outcomes, for inspection queries.
    pub(crate) trace: Trace,
    /// While the server is stopping: the first slot whose connection was not yet notified.
    pub(crate) reset_from: u32,
    /// Running time in ms until which a disconnect is attributed to a stall of this process.
    pub(crate) stall_window_until_ms: u64,
}

impl HomeState {
    pub fn new(core: Core, map: Map, settings: Settings, hasher: RandomState) -> Self {
        let limits = LaneLimits::for_cores(usize::from(map.cores));
        let limits = settings.lanes.unwrap_or(limits);
        let storm = SetupRate::new(settings.storm_arrivals);
        let overtakes = settings.has_bug(PlantedBug::WaitingIsOvertaken);
        Self {
            home: Home(core),
            map,
            settings,
            phase: Phase::Starting,
            table: Table::new(Home(core)),
            profiles: Interner::new(hasher.clone()),
            subscriptions: Subscriptions::new(hasher.clone()),
            filters: Interner::new(hasher.clone()),
            followers: Followers::new(hasher.clone()),
            patterns: Patterns::new(hasher.clone()),
            config_tables: Arc::default(),
            listeners: Subscriptions::new(hasher.clone()),
            polls: Polls::new(hasher.clone()),
            verifier: Verifier::default(),
            storm,
            client_queries: ClientQueries::default(),
            config_patterns: Patterns::new(hasher.clone()),
            connection_users: ConnectionUsers::new(hasher.clone()),
            scans: VecDeque::new(),
            wheel: Wheel::default(),
            lanes: Lanes::new(core, map, limits).overtaking(overtakes),
            ids: Ids::new(core),
            copied_bytes: 0,
            counters: Counters::default(),
            latency: PushLatency::default(),
            trace: Trace::default(),
            reset_from: 0,
            stall_window_until_ms: 0,
            hasher,
        }
    }

    /// Handles one input. Messages for the other sides of the shard, such as `CoreRequest`, never
    /// come here.
    pub fn handle(&mut self, message: Message<'_>, turn: &mut Turn<'_>) {
        match message {
            Message::Started => {
                if self.phase == Phase::Starting {
                    self.phase = Phase::Serving;
                    self.storm.node_started(turn.lived_ms);
                }
            }
            Message::Stopping => {
                self.stop();
                self.polls.answer_all(&self.config_tables, turn);
                self.send_deferred_responses(turn);
            }
            Message::Connected { conn, peer, id_ms } => self.connected(conn, peer, id_ms, turn),
            Message::Aborted { conn } => self.end_lock_session(conn, false, turn),
            Message::Disconnected { conn } => self.disconnected(conn, turn),
            Message::Setup { conn, client_ip, setup } => {
                self.set_up(conn, client_ip, &setup, turn);
            }
            Message::Call { conn, stream, app: _, tag, author, request } => {
                self.call(Waiter { conn, stream }, tag, author.as_deref(), request, turn);
            }
            Message::Denied { conn, stream, kind, denial } => {
                self.denied(Waiter { conn, stream }, kind, denial, turn);
            }
            Message::Known { conn, user } => {
                if let Some(connection) = self.table.get_mut(conn) {
                    self.connection_users.set(connection, user);
                }
            }
            Message::Publisher { conn, user } => {
                if let Some(connection) = self.table.get_mut(conn) {
                    self.connection_users.set_if_absent(connection, user);
                }
            }
            Message::WithoutSetup { conn } => self.without_setup(conn),
            Message::ServerCheck { conn, stream } => {
                self.server_check(Waiter { conn, stream }, turn);
            }
            Message::Ack { conn, request_id, accepted } => {
                self.acknowledged(conn, request_id, accepted, turn);
            }
            Message::Metrics { conn, request_id, json } => {
                self.acknowledged(conn, request_id, true, turn);
                self.metrics_told(conn, request_id, json, turn);
            }
            Message::Congested { conn, congested } => self.congestion(conn, congested, turn),
            Message::CoreReply { from, core_reply } => self.told(from, core_reply, turn),
            Message::Open { ticket, call } => self.open(ticket, call, turn),
            Message::CoreRequest { .. }
            | Message::Acknowledged { .. }
            | Message::Checked { .. }
            | Message::Settled { .. }
            | Message::Proposed { .. }
            | Message::LockNotice { .. }
            | Message::StateRead { .. } => {
                unreachable!("handled by `Shard`")
            }
        }
    }

    /// Handles a response or change from an owner or directory core, which may be this core.
    pub fn told(&mut self, from: Core, core_reply: CoreReply, turn: &mut Turn<'_>) {
        if core_reply.is_answer() {
            self.lanes.answered(from);
        }
        match core_reply {
            CoreReply::Answer { waiter, body } => self.answer(waiter, body, turn),
            CoreReply::Queried { waiter, service, revision, body } => {
                self.answer(waiter, body, turn);
                self.has_seen(waiter.conn, &service, revision);
            }
            CoreReply::Rejected { waiter, kind, rejection, unpublished } => {
                if let (Some(service), Some(links)) = (unpublished, self.links(waiter)) {
                    links.published.retract(&service);
                }
                self.refuse(waiter, kind, &rejection.into(), turn);
            }
            CoreReply::Opened { waiter, answer } => self.opened(waiter, answer, turn),
            CoreReply::LockNotice { waiter, reply } => self.lock_replied(waiter, reply, turn),
            CoreReply::Confirmed => {}
            CoreReply::Subscribed { waiter, service, view, .. }
                if waiter.conn.ticket().is_some() =>
            {
                self.followers.notify(&service, &view, &mut self.wheel, turn);
            }
            CoreReply::Subscribed { waiter, service, filter, view } => {
                self.subscribed(waiter, &service, *filter, view, turn);
            }
            CoreReply::Changed { service, view } => {
                self.followers.notify(&service, &view, &mut self.wheel, turn);
                self.changed(&service, view, turn);
            }
            CoreReply::Watched { waiter, watch, body, differences } => {
                self.answer(waiter, body, turn);
                self.watched::<Services>(waiter.conn, &watch, differences, turn);
            }
            CoreReply::NameChanged { service, change } => {
                self.name_changed::<Services>(service, change);
            }
            CoreReply::Proposed { waiter, purpose, outcome } => {
                self.proposed(waiter, purpose, &outcome, turn);
            }
            CoreReply::ConfigsChanged { changes } => {
                self.rights_changed();
                for change in changes.iter().filter(|change| change.told) {
                    self.polls.receipts.begin(&change.key, turn);
                }
                self.configs_changed(&changes);
            }
            CoreReply::ServicesChanged => unreachable!("handled by `Shard`"),
        }
    }

    /// Call once a turn. Sends requests that waited for room, and at most `pushes` pushes.
    pub fn drain(&mut self, pushes: usize, turn: &mut Turn<'_>) {
        self.lanes.flush(turn);
        if self.phase == Phase::Stopping {
            self.reset_some(pushes, turn);
        } else {
            self.close_revoked(turn);
            self.scan_some(turn);
            self.verify_some(turn);
            // Each module gets half, so that neither delays the pushes of the other for long.
            let share = if self.naming_has_work() { pushes.div_ceil(2) } else { pushes };
            let notified = self.push_some::<Configs>(share, turn);
            self.push_some::<Services>(pushes - notified, turn);
            self.polls.answer_changed(&self.config_tables, turn);
        }
    }

    /// Handles timers that are due, a bounded number of them ([`HomeState::is_late`]).
    pub fn tick(&mut self, turn: &mut Turn<'_>) {
        let begin = turn.effects.list.len();
        for _ in 0..LOOKS_PER_TURN_MAX {
            let Some((timer, tick)) = self.wheel.next_due(turn.lived_ms) else { return };
            self.look_at(timer, tick, turn);
            if turn.effects.list.len() - begin >= LATE_PER_TURN_MAX {
                return;
            }
        }
    }

    /// The accounts of this core's watches.
    pub(crate) fn ledgers(&mut self) -> [&mut Ledger; 3] {
        [&mut self.subscriptions.ledger, &mut self.listeners.ledger, &mut self.polls.ledger]
    }

    /// Whether timers are due that [`HomeState::tick`] left for the next call.
    pub fn is_late(&self, lived_ms: u64) -> bool {
        self.wheel.is_due(lived_ms)
    }

    fn look_at(&mut self, timer: Timer, tick: Tick, turn: &mut Turn<'_>) {
        match timer {
            Timer::Connection(slot) => self.connection_due(slot, tick, turn),
            Timer::Rejected(slot) => self.rejected_due(slot, turn),
            Timer::Subscription(index) => self.subscription_due::<Services>(index, tick, turn),
            Timer::Service(index) => self.service_due(index, tick),
            Timer::Fuzzy(slot) => self.fuzzy_due::<Services>(slot, tick),
            Timer::Listener(index) => self.subscription_due::<Configs>(index, tick, turn),
            Timer::Poll(index) => {
                self.polls.due(index, tick, &mut self.wheel, &self.config_tables, turn)
            }
            Timer::Verification(round) => self.round_due(round),
            Timer::Followed(index) => self.follower_due(index, tick, turn),
            Timer::ConfigFuzzy(slot) => self.fuzzy_due::<Configs>(slot, tick),
            Timer::ClientQueries => self.client_queries_due(turn),
            Timer::Heartbeat(_) | Timer::Poller(_) | Timer::Check(_) => {
                debug_assert!(false, "a timer of the owner side's wheel");
            }
        }
    }

    /// Whether [`HomeState::drain`] has something to do now.
    pub fn has_work(&self) -> bool {
        match self.phase {
            Phase::Stopping => self.reset_from < self.table.slots(),
            _ => {
                let configs = self.listeners.has_work() || self.config_patterns.has_work();
                let polls = self.polls.has_work() || self.verifier.has_work();
                let scans = !self.scans.is_empty() || self.connection_users.is_sweeping();
                configs || polls || scans || self.naming_has_work()
            }
        }
    }

    fn naming_has_work(&self) -> bool {
        self.subscriptions.has_work() || self.patterns.has_work()
    }

    /// Sends the response to a call, unless its connection is gone.
    pub(crate) fn answer(&mut self, waiter: Waiter, body: Body, turn: &mut Turn<'_>) {
        self.answer_late(waiter, body, 0, turn);
    }

    /// Like [`HomeState::answer`], after `delay_ms`.
    pub(crate) fn answer_late(
        &mut self,
        Waiter { conn, stream }: Waiter,
        body: Body,
        delay_ms: u32,
        turn: &mut Turn<'_>,
    ) {
        if let Some(ticket) = conn.ticket() {
            return turn.answer(ticket, Answer::Body(body));
        }
        if let Some(connection) = self.table.get(conn) {
            let body = crate::response::naming::adapt(body, connection.quirks);
            turn.effects.push(Effect::Reply { conn, stream, body, delay_ms });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::time::expand_deadline;

    #[test]
    fn deadlines_survive_the_wrap() {
        for now in [5u64, u64::from(u32::MAX) - 3, 1 << 40] {
            for ahead in [-5i64, 0, 1, 300_000] {
                let deadline = now.saturating_add_signed(ahead);
                assert_eq!(expand_deadline(deadline as u32, now), deadline);
            }
        }
    }
}
