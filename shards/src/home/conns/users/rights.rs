//! Withholds pushes from users who lost the permission, and resumes them.

use super::ConnectionUsers;
use crate::auth::request::watched;
use crate::auth::resource::{Action, Resource};
use crate::auth::subject::Subject;
use crate::config::table::Tables;
use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::conns::connection::{Connection, Stage as ConnectionStage};
use crate::home::fuzzy::{Configs, FuzzyModule, Services};
use crate::home::push::module::PushModule;
use crate::home::push::subscription::Stage;
use crate::home::turn::Turn;
use crate::key::ConnKey;

impl ConnectionUsers {
    /// Records the user who was allowed to create a subscription on this connection.
    pub(crate) fn set(&mut self, connection: &mut Connection, user: &Subject) {
        if connection.stage != ConnectionStage::Registered {
            return;
        }
        if connection.user != END && self.users.get(connection.user) == user {
            return;
        }
        let before = std::mem::replace(&mut connection.user, self.users.take(user.clone()));
        self.forget(before);
    }

    /// Records the user of a registration, unless the connection has one.
    pub(crate) fn set_if_absent(&mut self, connection: &mut Connection, user: &Subject) {
        if connection.user == END {
            self.set(connection, user);
        }
    }

    /// Whether changes of this resource may be pushed to a connection. Costs nothing if
    /// authentication is off, otherwise one look-up, some 0.2 µs.
    pub(crate) fn may_read(
        &self,
        connection: Option<&Connection>,
        tables: &Tables,
        resource: &Resource<'_>,
    ) -> bool {
        let user = connection.map_or(END, |connection| connection.user);
        user == END
            || tables
                .identities()
                .now()
                .decide(self.users.get(user), Action::Read, resource)
                .is_ok()
    }
}

impl HomeState {
    /// Whether a connection's pushes are subject to a user's permissions.
    pub(crate) fn has_user(&self, slot: u32) -> bool {
        self.table.at(slot).is_some_and(|connection| connection.user != END)
    }

    /// Whether a topic's state may be pushed to this subscription. If not, the subscription is
    /// marked as withheld.
    pub(crate) fn may_be_pushed<M: PushModule>(&mut self, index: u32) -> bool {
        let subscriptions = M::subscriptions(self);
        let key = &subscriptions.topic_of(index).key;
        let connection = self.table.at(subscriptions.records[index].conn);
        if self.connection_users.may_read(connection, &self.config_tables, &M::resource(key)) {
            return true;
        }
        let subscription = &mut M::subscriptions_mut(self).records[index];
        subscription.stage = Stage::Withheld;
        subscription.held = false;
        self.counters.withheld += 1;
        let mut withheld = std::mem::take(M::withheld(&mut self.connection_users));
        let records = &M::subscriptions(self).records;
        let is_withheld =
            |index: &u32| records.get(*index).is_some_and(|record| record.stage == Stage::Withheld);
        list(&mut withheld, index, records.len(), is_withheld);
        *M::withheld(&mut self.connection_users) = withheld;
        false
    }

    /// Users, roles or permissions may have changed. If so, checks all withheld entries again.
    pub(crate) fn rights_changed(&mut self) {
        let epoch = self.config_tables.identities().now().epoch();
        if std::mem::replace(&mut self.connection_users.epoch, epoch) == epoch {
            return;
        }
        self.connection_users.start_sweep(&self.config_tables, self.table.slots());
        self.look_at_withheld::<Services>();
        self.look_at_withheld::<Configs>();
    }

    fn look_at_withheld<M: PushModule>(&mut self) {
        for index in std::mem::take(M::withheld(&mut self.connection_users)) {
            let subscriptions = M::subscriptions_mut(self);
            if let Some(subscription) = subscriptions.records.get_mut(index)
                && subscription.stage == Stage::Withheld
            {
                subscription.stage = Stage::Idle;
                subscriptions.look_at(index);
            }
        }
    }

    /// Ends the fuzzy watches of a connection for which its user has no permission any more.
    pub(crate) fn end_forbidden<M: FuzzyModule>(&mut self, conn: ConnKey, turn: &mut Turn<'_>) {
        let Some(connection) = self.table.get_mut(conn) else { return };
        if connection.user == END {
            return;
        }
        let Some(fuzzy) = connection.links.as_mut().and_then(|links| M::of(links).as_ref()) else {
            return;
        };
        let patterns: Vec<Box<str>> = fuzzy.patterns().map(Into::into).collect();
        for pattern in patterns {
            let (connection, resource) = (self.table.at(conn.slot), watched(&pattern, M::KIND));
            if !self.connection_users.may_read(connection, &self.config_tables, &resource) {
                self.counters.withheld += 1;
                self.unwatch::<M>(conn, &pattern);
                M::ended(self, conn, pattern, turn);
            }
        }
    }
}

/// Adds an entry to a list of withheld ones. Removes outdated entries before the list is much
/// longer than the number of records.
pub(super) fn list(
    listed: &mut Vec<u32>,
    index: u32,
    there: usize,
    is_withheld: impl Fn(&u32) -> bool,
) {
    listed.push(index);
    if listed.len() > LISTED_MIN.max(LISTED_TIMES_MAX * there) {
        listed.retain(is_withheld);
        listed.sort_unstable();
        listed.dedup();
    }
}

/// The lists of withheld entries may contain duplicates and removed entries, up to this multiple of
/// the number of records.
const LISTED_TIMES_MAX: usize = 2;
/// Lists up to this length are not cleaned up.
pub(super) const LISTED_MIN: usize = 64;
