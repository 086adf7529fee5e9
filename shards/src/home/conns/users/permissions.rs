//! Checks whether a connection's user may still receive pushes, and detects permission changes.

use super::ConnectionUsers;
use crate::auth::private::HiddenItems;
use crate::auth::resource::{Action, Resource};
use crate::auth::subject::Subject;
use crate::config::table::Tables;
use crate::containers::slab::END;
use crate::home::conns::Connections;
use crate::home::conns::connection::{Connection, Stage as ConnectionStage};
use crate::home::env::Env;
use crate::home::turn::Turn;
use crate::key::ConnKey;

impl ConnectionUsers {
    /// Records `user` as the connection's user, after it was authorized to subscribe.
    pub(crate) fn set_user(&mut self, connection: &mut Connection, user: &Subject) {
        if connection.stage != ConnectionStage::Registered {
            return;
        }
        if connection.user != END && self.users.get(connection.user) == user {
            return;
        }
        let before = std::mem::replace(&mut connection.user, self.users.intern(user.clone()));
        self.release_user(before);
    }

    /// Records `user`, who registered an instance, as the connection's user unless it has one.
    pub(crate) fn set_user_if_absent(&mut self, connection: &mut Connection, user: &Subject) {
        if connection.user == END {
            self.set_user(connection, user);
        }
    }

    /// Returns true if changes of this resource may be pushed to the connection. Costs one lookup
    /// (about 0.2 µs), or nothing if authentication is off.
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
                .load()
                .authorize(self.users.get(user), Action::Read, resource)
                .is_ok()
    }
}

impl Connections {
    /// Whether a change of `resource` may be pushed. A new sharing link may need external
    /// authorization, which only runs on requests; then this schedules a reconnect and is false.
    pub(crate) fn authorize_push(&mut self, env: &Env, slot: u32, resource: &Resource<'_>) -> bool {
        let (connection, tables) = (self.table.at_slot(slot), &env.tables);
        if let (Some(connection), Resource::Item { namespace, .. }) = (connection, resource)
            && tables.sharing().needs_reauthorization(namespace, connection.sharing_epoch)
        {
            self.connection_users.to_reauthorize.push(self.table.key_of(slot, connection));
            return false;
        }
        self.connection_users.may_read(connection, tables, resource)
    }

    pub(crate) fn send_reconnect_requests(&mut self, env: &mut Env, turn: &mut Turn<'_>) {
        for conn in std::mem::take(&mut self.connection_users.to_reauthorize) {
            self.send_reset_to(env, conn, None, turn);
        }
    }

    /// Returns the namespace's items that this connection's user may not see; `None` if none.
    pub(crate) fn hidden_items(
        &self,
        env: &Env,
        slot: u32,
        namespace: &str,
    ) -> Option<HiddenItems> {
        let connection = self.at(slot).filter(|it| it.user != END)?;
        let user = self.connection_users.users.get(connection.user);
        env.tables.identities().load().hidden_items(user, namespace)
    }

    /// Whether permissions changed since the last call. If so, starts a scan for revoked users.
    pub(crate) fn detect_permission_change(&mut self, env: &mut Env) -> bool {
        let epoch = env.tables.identities().load().epoch();
        if std::mem::replace(&mut self.connection_users.epoch, epoch) == epoch {
            return false;
        }
        self.connection_users.start_revocation_scan(&env.tables, self.table.slot_count());
        true
    }

    pub(crate) fn set_user(&mut self, conn: ConnKey, user: &Subject) {
        if let Some(connection) = self.table.get_mut(conn) {
            self.connection_users.set_user(connection, user);
        }
    }

    pub(crate) fn set_user_if_absent(&mut self, conn: ConnKey, user: &Subject) {
        if let Some(connection) = self.table.get_mut(conn) {
            self.connection_users.set_user_if_absent(connection, user);
        }
    }
}
