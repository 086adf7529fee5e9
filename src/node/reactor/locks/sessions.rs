//! This node's lock sessions: Nacos connections, and waiting calls of the typed API.

use ahash::AHashMap;
use nacre_shards::durable::locks::change::LockOutcome;
use nacre_shards::durable::locks::claim::LockSession;
use nacre_shards::message::waiter::Waiter;
use nacre_storage::raft::runtime::{LocalOneshotReceiver, LocalOneshotSender, oneshot_channel};
use std::hash::{BuildHasher, RandomState};

/// The lock sessions of this node, bounded by its connections and pending calls. Connection
/// sessions have even IDs, call sessions odd IDs.
pub struct LockSessions {
    process: u64,
    calls_started: u64,
    /// For each connection's session, where to send its lock notifications.
    connections: AHashMap<LockSession, Waiter>,
    calls: AHashMap<Waiter, LockSession>,
    grants: AHashMap<LockSession, LocalOneshotSender<LockOutcome>>,
}

impl Default for LockSessions {
    fn default() -> Self {
        Self {
            process: RandomState::new().hash_one(0) | 1,
            calls_started: 0,
            connections: AHashMap::new(),
            calls: AHashMap::new(),
            grants: AHashMap::new(),
        }
    }
}

impl LockSessions {
    pub fn add_connection(&mut self, id: u64, waiter: Waiter) -> LockSession {
        let session = LockSession { process: self.process, id: id << 1 };
        self.connections.insert(session, waiter);
        session
    }

    pub fn remove_connection(&mut self, id: u64) -> Option<LockSession> {
        let session = LockSession { process: self.process, id: id << 1 };
        self.connections.remove(&session).map(|_| session)
    }

    /// Returns where to send the session's responses, if it is an open connection of this node.
    pub fn connection_waiter(&self, session: LockSession) -> Option<Waiter> {
        self.connections.get(&session).copied()
    }

    /// Registers a call. Returns its session and a receiver for the lock grant. The receiver fails
    /// if the call is removed.
    pub fn add_call(&mut self, waiter: Waiter) -> (LockSession, LocalOneshotReceiver<LockOutcome>) {
        self.calls_started += 1;
        let session = LockSession { process: self.process, id: self.calls_started << 1 | 1 };
        let (sender, receiver) = oneshot_channel();
        self.calls.insert(waiter, session);
        self.grants.insert(session, sender);
        (session, receiver)
    }

    pub fn remove_call(&mut self, waiter: Waiter) -> Option<LockSession> {
        let session = self.calls.remove(&waiter)?;
        self.grants.remove(&session);
        Some(session)
    }

    /// Removes a completed call. Returns false if the call was already cancelled: its ticket (call
    /// ID) may then have been reused by another call.
    pub fn finish_call(&mut self, waiter: Waiter, session: LockSession) -> bool {
        self.calls.get(&waiter) == Some(&session) && self.remove_call(waiter).is_some()
    }

    pub fn deliver_grant(&mut self, session: LockSession, outcome: LockOutcome) {
        if let Some(sender) = self.grants.remove(&session) {
            // Ignore the error: the call may have stopped waiting.
            let _ = sender.try_send(outcome);
        }
    }
}
