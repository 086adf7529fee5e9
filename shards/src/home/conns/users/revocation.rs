//! Closes the connections of users who were deleted or got a new password.
//!
//! Pushes stop as soon as the change is applied, since a revoked user has no permissions. Closing
//! the connection also removes its instances, and makes the SDK repeat its requests: otherwise an
//! idle SDK would never learn that it must log in again.

use super::ConnectionUsers;
use crate::config::table::Tables;
use crate::containers::slab::END;
use crate::home::conns::{Connections, MustClose};
use crate::home::env::Env;
use crate::home::turn::Turn;
use crate::key::ConnKey;
use crate::limits::{PUSHES_PER_TURN_MAX, REJECTED_RECONNECT_MS, VISITS_PER_TURN_MAX};
use crate::message::effect::CloseReason;
use crate::wheel::Timer;
use nacre_proto::request::Kind;

impl ConnectionUsers {
    pub(crate) fn is_checking_revocations(&self) -> bool {
        self.unchecked_slots > 0 || !self.to_reauthorize.is_empty()
    }

    /// Schedules a scan of all connections if any connected user has been revoked.
    pub(super) fn start_revocation_scan(&mut self, tables: &Tables, slots: u32) {
        let all = tables.identities().load();
        if self.users.values().any(|user| all.is_revoked(user)) {
            self.unchecked_slots = slots;
        }
    }
}

impl Connections {
    /// Schedules a forced reconnect. The Go and Rust SDKs repeat registrations and subscriptions
    /// only on a new connection, so logging in again would not restore the rejected ones.
    pub(crate) fn on_token_rejected(
        &mut self,
        env: &mut Env,
        conn: ConnKey,
        kind: Kind,
        turn: &Turn<'_>,
    ) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        let is_redo = matches!(kind, Kind::Instance | Kind::BatchInstance | Kind::SubscribeService);
        if is_redo
            && connection.user == END
            && !std::mem::replace(&mut connection.is_rejected, true)
        {
            env.wheel.insert(turn.run_time_ms + REJECTED_RECONNECT_MS, Timer::Rejected(conn.slot));
        }
    }

    /// Closes a connection whose token was rejected, unless it has authenticated since.
    pub(crate) fn on_rejection_timer(&mut self, slot: u32) -> Result<(), MustClose> {
        let connection = self.table.at_slot(slot).filter(|it| it.is_rejected && it.user == END);
        if let Some(conn) = connection.map(|connection| self.table.key_of(slot, connection)) {
            return Err(MustClose(conn, CloseReason::Revoked));
        }
        Ok(())
    }

    /// Checks a bounded number of connections, and returns those whose user is revoked.
    pub(crate) fn next_revoked_connections(&mut self, env: &mut Env) -> Vec<ConnKey> {
        let mut revoked = Vec::new();
        if !self.connection_users.is_checking_revocations() {
            return revoked;
        }
        let all = env.tables.identities().load_full();
        for slot in (0..self.connection_users.unchecked_slots).rev().take(VISITS_PER_TURN_MAX) {
            self.connection_users.unchecked_slots = slot;
            let Some(connection) = self.table.at_slot(slot) else { continue };
            let users = &self.connection_users.users;
            if connection.user == END || !all.is_revoked(users.get(connection.user)) {
                continue;
            }
            env.counters.withheld += u64::from(connection.subscriptions.count);
            revoked.push(self.table.key_of(slot, connection));
            if revoked.len() == PUSHES_PER_TURN_MAX {
                return revoked;
            }
        }
        revoked
    }
}
