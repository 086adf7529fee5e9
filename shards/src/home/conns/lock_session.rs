//! Tells the lock service that the connection of a lock client has ended.

use crate::home::conns::Connections;
use crate::home::env::Env;
use crate::home::turn::Turn;
use crate::key::ConnKey;
use crate::message::CoreRequest;
use crate::message::lock::LockCall;
use crate::message::waiter::Waiter;
use crate::presence::Departure;

/// A connection that has used the lock service. It outlasts the connection's record.
#[must_use]
pub(crate) struct EndedLockSession {
    conn: ConnKey,
    id_ms: u64,
}

impl Connections {
    /// Returns the session at most once.
    pub(crate) fn take_lock_session(&mut self, conn: ConnKey) -> Option<EndedLockSession> {
        let connection = self.get_mut(conn)?;
        connection.resources.as_mut()?.first_lock_token.take()?;
        Some(EndedLockSession { conn, id_ms: connection.id_ms })
    }
}

impl EndedLockSession {
    pub fn end(self, env: &mut Env, departure: Departure, turn: &mut Turn<'_>) {
        let release = departure.releases_locks();
        let call = Box::new(LockCall::Disconnected { connection: self.id_ms, release });
        let request = CoreRequest::Lock { waiter: Waiter::without_response(self.conn), call };
        env.queues.send_mandatory(env.map.raft_core(), request, turn);
    }
}
