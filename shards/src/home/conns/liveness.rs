//! Detects dead clients, and those that do not follow a redirect.
//!
//! All times are running time of the process, so a process stall extends every deadline. Activity
//! only stores a timestamp, which is checked when the timer fires.

use crate::home::conns::connection::{Connection, ExpectedResponse, Stage};
use crate::home::conns::{Connections, MustClose};
use crate::home::env::Env;
use crate::home::push::id;
use crate::home::turn::{Phase, Turn};
use crate::key::ConnKey;
use crate::limits::{OPTIONAL_REDIRECT_MS, REDIRECT_TIMEOUT_MS};
use crate::message::effect::{CloseReason, Effect};
use crate::response;
use crate::settings::Settings;
use crate::time::expand_deadline;
use crate::wheel::{NO_TICK, Tick, Timer};

/// Deadlines are rounded up to a multiple of this, so an idle core wakes at most 4 times a second.
const DEADLINE_STEP_MS: u64 = 256;

impl Connection {
    /// Whether the client would lose its instances or locks if the connection closed.
    pub(super) fn loses_state_on_close(&self) -> bool {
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
}

#[cfg(test)]
mod tests;
