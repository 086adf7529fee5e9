//! Detects dead clients, and redirects clients to other servers when this one stops.
//!
//! All times are running time of the process, so a process stall extends every deadline. Activity
//! only stores a timestamp, which is checked when the timer fires.

use crate::application::deadlocks_on_early_redirect;
use crate::home::conns::connection::{Connection, ExpectedResponse, Stage};
use crate::home::conns::table::ConnectionTable;
use crate::home::conns::{Connections, MustClose};
use crate::home::env::Env;
use crate::home::push::id;
use crate::home::turn::{Phase, Turn};
use crate::key::ConnKey;
use crate::limits::{
    EARLY_REDIRECT_MS, INSPECTION_ROWS_MAX, OPTIONAL_REDIRECT_MS, REDIRECT_TIMEOUT_MS,
};
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::Module;
use crate::message::reset::{Redirect, RedirectScope, ServerAddr};
use crate::message::{CoreRequest, RetainReason};
use crate::response;
use crate::settings::Settings;
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick, Timer};

/// Deadlines are rounded up to a multiple of this, so an idle core wakes at most 4 times a second.
const DEADLINE_STEP_MS: u64 = 256;

impl Connection {
    /// Whether the client would lose its instances or locks if the connection closed.
    fn loses_state_on_close(&self) -> bool {
        self.is_naming
            || self.resources.as_ref().is_some_and(|resources| resources.first_lock_token.is_some())
    }

    fn next_deadline(&self, settings: &Settings, now_ms: u64) -> Option<u64> {
        let expected_by = expand_deadline(self.expected_by, now_ms);
        let liveness_deadline = match (self.stage, self.expected) {
            (Stage::Closing, _) => return None,
            // No deadline is needed here, because HTTP/2 keep-alive detects dead connections.
            (Stage::WithoutSetup, _) => None,
            (Stage::Accepted, _) => {
                Some(self.last_active_ms(now_ms) + u64::from(settings.setup_ms))
            }
            (Stage::Registered, ExpectedResponse::Nothing) => {
                Some(self.last_active_ms(now_ms) + u64::from(settings.idle_ms))
            }
            (Stage::Registered, _) => Some(expected_by),
        };
        let congested = u64::from(settings.congested_ms);
        let read_deadline =
            self.congested.then(|| expand_deadline(self.congested_since, now_ms) + congested);
        [liveness_deadline, read_deadline].into_iter().flatten().min()
    }
}

impl Phase {
    /// The close reason for a connection that is redirected during this phase of the server.
    fn reset_reason(self) -> CloseReason {
        match self {
            Phase::Stopping => CloseReason::Stopping,
            Phase::Starting | Phase::Serving => CloseReason::Redirected,
        }
    }
}

impl ConnectionTable {
    /// Returns up to `count` eligible registered connections, starting at and advancing `cursor`.
    fn next_eligible_clients(
        &self,
        cursor: &mut u32,
        count: usize,
        is_eligible: impl Fn(&Connection) -> bool,
    ) -> Vec<ConnKey> {
        let mut found = Vec::new();
        for _ in 0..self.slot_count() {
            if found.len() >= count.min(INSPECTION_ROWS_MAX) {
                break;
            }
            let slot = *cursor % self.slot_count();
            *cursor = slot + 1;
            let conn = self.key_at_slot(slot);
            let is_client = |it: &Connection| it.stage == Stage::Registered && is_eligible(it);
            found.extend(conn.filter(|conn| self.get(*conn).is_some_and(is_client)));
        }
        found
    }
}

impl Connections {
    pub(crate) fn arm_connection_timer(&mut self, env: &mut Env, slot: u32, now_ms: u64) {
        let Some(connection) = self.table.at_slot(slot) else { return };
        let Some(deadline) = connection.next_deadline(&env.settings, now_ms) else { return };
        let deadline = deadline.next_multiple_of(DEADLINE_STEP_MS);
        if !env.wheel.entry_fires_by(connection.timer, deadline) {
            let tick = env.wheel.insert(deadline, Timer::Connection(slot));
            self.table.at_slot_mut(slot).expect("looked at above").timer = tick;
        }
    }

    /// Handles a connection's timer: acts on a passed deadline, or rearms the timer.
    pub(crate) fn on_timer(
        &mut self,
        env: &mut Env,
        slot: u32,
        tick: Tick,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let now_ms = turn.run_time_ms;
        let Some(connection) = self.table.at_slot_mut(slot) else { return Ok(()) };
        if connection.timer != tick {
            return Ok(());
        }
        connection.timer = NO_TICK;
        let connection = self.table.at_slot(slot).expect("looked at above");
        let conn = self.table.key_of(slot, connection);
        match connection.next_deadline(&env.settings, now_ms) {
            None => {}
            Some(deadline) if deadline > now_ms => self.arm_connection_timer(env, slot, now_ms),
            Some(_) => self.on_deadline(env, conn, turn)?,
        }
        Ok(())
    }

    fn on_deadline(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let now_ms = turn.run_time_ms;
        let Some(connection) = self.table.get_mut(conn) else { return Ok(()) };
        let congested_ms = u64::from(env.settings.congested_ms);
        let reason = match (connection.stage, connection.expected) {
            (Stage::Accepted, _) => CloseReason::NeverSetUp,
            (_, ExpectedResponse::Reset) => env.phase.reset_reason(),
            // An overloaded node sends another probe instead.
            (_, ExpectedResponse::Detection)
                if expand_deadline(connection.expected_by, now_ms) <= now_ms
                    && !env.lateness.is_overloaded() =>
            {
                CloseReason::Ejected
            }
            _ if connection.congested
                && expand_deadline(connection.congested_since, now_ms) + congested_ms <= now_ms =>
            {
                CloseReason::TooSlow
            }
            (_, ExpectedResponse::OptionalReset) => {
                // An SDK keeps using this connection until a node has accepted its new one.
                if env.has_late_peer || env.lateness.was_late_within(OPTIONAL_REDIRECT_MS.into()) {
                    connection.expected_by = (now_ms as u32).wrapping_add(OPTIONAL_REDIRECT_MS);
                } else {
                    connection.expected = ExpectedResponse::Nothing;
                }
                self.arm_connection_timer(env, conn.slot, now_ms);
                return Ok(());
            }
            _ => {
                self.send_detection(env, conn, turn);
                return Ok(());
            }
        };
        Err(MustClose(conn, reason))
    }

    /// Sends a liveness probe to an idle client. A client with a congested connection is sent
    /// nothing, but must show activity by the same deadline.
    fn send_detection(&mut self, env: &mut Env, conn: ConnKey, turn: &mut Turn<'_>) {
        let now_ms = turn.run_time_ms;
        let Some(connection) = self.table.get_mut(conn) else { return };
        let number = connection.next_request_number();
        connection.expected = ExpectedResponse::Detection;
        connection.expected_number = number as u32;
        connection.expected_by = (now_ms as u32).wrapping_add(env.settings.detection_ms);
        env.counters.detections += 1;
        if !connection.congested {
            let body = response::naming::client_detection_push(id::for_connection_push(number));
            turn.effects.push(Effect::Push { conn, body });
        }
        self.arm_connection_timer(env, conn.slot, now_ms);
    }

    /// Handles a client's ack of a liveness probe or a redirect. Returns false for other acks.
    pub(crate) fn on_ack(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        number: u64,
        accepted: bool,
        turn: &mut Turn<'_>,
    ) -> Result<bool, MustClose> {
        let Some(connection) = self.table.get_mut(conn) else { return Ok(false) };
        if connection.expected_number != number as u32 {
            return Ok(false);
        }
        match connection.expected {
            ExpectedResponse::Nothing => return Ok(false),
            ExpectedResponse::OptionalReset => {}
            // Keep the connection open: the Java SDK acks before it reconnects. A close in between
            // makes it reconnect twice and lose what it registered after the first reconnect.
            ExpectedResponse::Reset
                if env.settings.has_peers && connection.loses_state_on_close() =>
            {
                connection.expected_number = connection.next_request_number() as u32;
                connection.expected_by =
                    (turn.run_time_ms as u32).wrapping_add(REDIRECT_TIMEOUT_MS);
            }
            ExpectedResponse::Reset => return Err(MustClose(conn, env.phase.reset_reason())),
            ExpectedResponse::Detection if accepted => connection.record_activity(turn.run_time_ms),
            ExpectedResponse::Detection => return Err(MustClose(conn, CloseReason::Ejected)),
        }
        Ok(true)
    }

    /// Records whether the connection is congested. Returns true if pushes should resume.
    pub(crate) fn set_congested(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        congested: bool,
        turn: &mut Turn<'_>,
    ) -> bool {
        let Some(connection) = self.table.get_mut(conn) else { return false };
        if connection.congested == congested || connection.stage == Stage::Closing {
            return false;
        }
        connection.congested = congested;
        if congested {
            connection.congested_since = turn.run_time_ms as u32;
            self.arm_connection_timer(env, conn.slot, turn.run_time_ms);
        }
        !congested && env.phase != Phase::Stopping
    }

    pub(crate) fn send_reset_requests(
        &mut self,
        env: &mut Env,
        left: &mut usize,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        while *left > 0 && self.reset_cursor < self.table.slot_count() {
            let slot = self.reset_cursor;
            self.reset_cursor += 1;
            if let Some(conn) = self.table.key_at_slot(slot) {
                *left -= 1;
                self.reset_or_close(env, conn, turn)?;
            }
        }
        Ok(())
    }

    pub(crate) fn redirect(&mut self, env: &mut Env, reset: &Redirect, turn: &mut Turn<'_>) {
        let registered = |connection: &Connection| connection.stage == Stage::Registered;
        let is_subscriber = |it: &Connection| {
            it.subscriptions.count > 0
                || it.resources.as_ref().is_some_and(|resources| resources.service_fuzzy.is_some())
        };
        // Lock clients are not rebalanced. They are redirected only when this node cannot write
        // (`reset.to` is `None`), because they cannot renew their locks here.
        let is_eligible = |it: &Connection| {
            (reset.to.is_none() || self.profiles.get(it.profile).module != Module::Lock)
                && (reset.clients != RedirectScope::Subscribers || is_subscriber(it))
        };
        let mut next =
            |count| self.table.next_eligible_clients(&mut self.reset_cursor, count, is_eligible);
        let conns = match &reset.clients {
            RedirectScope::Listed(conns) => conns.clone(),
            RedirectScope::Any(count) => next(*count),
            RedirectScope::Subscribers | RedirectScope::Optional => next(INSPECTION_ROWS_MAX),
        };
        for conn in conns.iter().take(INSPECTION_ROWS_MAX) {
            match reset.clients {
                _ if !self.table.get(*conn).is_some_and(registered) => {}
                RedirectScope::Optional => {
                    self.send_ignorable_redirect(env, *conn, reset.to.as_ref(), turn)
                }
                _ => self.send_reset_to(env, *conn, reset.to.as_ref(), turn),
            }
        }
    }

    /// Sends a redirect that the client may ignore, because it may have no other server address.
    /// The client's instances are retained only if it disconnects.
    fn send_ignorable_redirect(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        to: Option<&ServerAddr>,
        turn: &mut Turn<'_>,
    ) {
        if self.is_too_early_to_redirect(env, conn, turn.run_time_ms) {
            return;
        }

        let is_free =
            |it: &&mut Connection| it.expected == ExpectedResponse::Nothing && !it.congested;
        let Some(connection) = self.table.get_mut(conn).filter(is_free) else { return };
        let number = connection.next_request_number();
        connection.expected = ExpectedResponse::OptionalReset;
        connection.expected_number = number as u32;
        connection.expected_by = (turn.run_time_ms as u32).wrapping_add(OPTIONAL_REDIRECT_MS);
        push_reset(conn, number, to, turn);
        self.arm_connection_timer(env, conn.slot, turn.run_time_ms);
    }

    /// Redirects a registered client; closes a connection without a completed setup.
    pub(crate) fn reset_or_close(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let stage = self.table.get(conn).map(|connection| connection.stage);
        if matches!(stage, Some(Stage::Accepted | Stage::WithoutSetup)) {
            return Err(MustClose(conn, CloseReason::Stopping));
        }
        self.send_reset_to(env, conn, None, turn);
        Ok(())
    }

    pub(super) fn send_reset_to(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        to: Option<&ServerAddr>,
        turn: &mut Turn<'_>,
    ) {
        let now_ms = turn.run_time_ms;
        let Some(connection) = self.table.get_mut(conn) else { return };
        if connection.stage != Stage::Registered || connection.expected == ExpectedResponse::Reset {
            return;
        }
        let number = connection.next_request_number();
        connection.expected = ExpectedResponse::Reset;
        connection.expected_number = number as u32;
        let needs_handover = env.settings.has_peers && connection.loses_state_on_close();
        let timeout_ms = if needs_handover { REDIRECT_TIMEOUT_MS } else { env.settings.stop_ms };
        connection.expected_by = (now_ms as u32).wrapping_add(timeout_ms);
        // A stopping node skips this: its shutdown notice makes peers retain all its instances.
        let resources = connection.resources.as_deref().filter(|_| env.phase != Phase::Stopping);
        for service in resources.into_iter().flat_map(|resources| resources.published.iter()) {
            let reason = RetainReason::Redirected;
            let request = CoreRequest::Retain { conn, service: service.clone(), reason };
            env.queues.send_mandatory(env.map.owner(service), request, turn);
        }
        // A client that is sent nothing is disconnected at the deadline.
        if !connection.congested && !self.is_too_early_to_redirect(env, conn, now_ms) {
            push_reset(conn, number, to, turn);
        }
        self.arm_connection_timer(env, conn.slot, now_ms);
    }

    /// Whether a redirect could deadlock the client's SDK now.
    fn is_too_early_to_redirect(&self, env: &Env, conn: ConnKey, now_ms: u64) -> bool {
        let Some(connection) = self.table.get(conn) else { return false };
        let age_ms = (now_ms as u32).wrapping_sub(connection.accepted_ms);

        env.settings.has_peers
            && connection.is_naming
            && age_ms < EARLY_REDIRECT_MS
            && deadlocks_on_early_redirect(&self.profiles.get(connection.profile).client_version)
    }
}

fn push_reset(conn: ConnKey, number: u64, to: Option<&ServerAddr>, turn: &mut Turn<'_>) {
    let to = to.map(|to| response::naming::Redirect { ip: &to.ip, port: &to.port });
    let body = response::naming::connect_reset_push(id::for_connection_push(number), to, None);
    turn.effects.push(Effect::Push { conn, body });
}

#[cfg(test)]
mod tests;
