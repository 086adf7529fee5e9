//! Permissions of subscriptions: changes are pushed to a client only while its user may read them.
//!
//! Subscriptions, listeners and fuzzy watches outlive the request that created them. So each
//! connection stores the user of these requests, and the current permissions are checked before
//! each push. Once a permission change is acknowledged, no push that it forbids is sent.
//!
//! A push without permission is withheld and rechecked when permissions change, so a client keeps
//! its subscriptions while its role is replaced in two calls. Fuzzy watches are ended instead,
//! because they would need a full resync; SDKs request them again on their own.
//!
//! A connection has one user: that of its latest subscribe, listen or watch request, or else of its
//! first registration. The connection is closed when that user is revoked.

pub mod permissions;
mod revocation;

use crate::auth::subject::Subject;
use crate::containers::intern::Interner;
use crate::containers::slab::END;
use crate::home::conns::connection::Connection;
use crate::key::ConnKey;
use ahash::RandomState;

#[derive(Debug)]
pub struct ConnectionUsers {
    users: Interner<Subject>,
    /// The version of the permissions at which withheld pushes were last rechecked.
    epoch: u64,
    /// Progress of the scan for revoked users: connection slots below this one are still unchecked.
    unchecked_slots: u32,
    /// The connections that must reconnect, so that their subscriptions are authorized again.
    to_reauthorize: Vec<ConnKey>,
}

impl ConnectionUsers {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            users: Interner::new(hasher),
            epoch: 0,
            unchecked_slots: 0,
            to_reauthorize: Vec::new(),
        }
    }

    /// The name of the connection's user; empty if it has none.
    pub fn name_of(&self, connection: &Connection) -> &str {
        if connection.user == END { "" } else { &self.users.get(connection.user).name }
    }

    pub fn release_user(&mut self, user: u32) {
        if user != END {
            self.users.release_reference(user);
        }
    }
}

#[cfg(test)]
mod tests;
