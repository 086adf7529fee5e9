//! The client connections of one core: their records, setups and users, the detection of dead
//! clients, and the abilities that the server announces. Invariants:
//!
//! - A record holds one reference to its interned setup and user until it becomes `Closing`.
//! - No component closes a connection itself. It returns a `MustClose`, and `HomeState` removes the
//!   connection from every component before it handles anything else.

pub mod ability;
pub mod connection;
pub(crate) mod departure;
pub mod liveness;
mod lock_session;
mod problems;
mod proxied;
pub mod published;
mod redirect;
pub mod setup;
pub mod table;
pub mod users;

use crate::application::reported_name;
use crate::auth::resource::Resource;
use crate::config::table::Tables;
use crate::containers::intern::Interner;
use crate::containers::slab::END;
use crate::home::conns::connection::{Connection, ConnectionResources};
use crate::home::conns::table::ConnectionTable;
use crate::home::conns::users::ConnectionUsers;
use crate::home::turn::Turn;
use crate::key::{ConnKey, Home};
use crate::message::body::Body;
use crate::message::effect::{CloseReason, Effect};
use crate::message::profile::ClientProfile;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use ahash::RandomState;
use std::collections::VecDeque;

pub struct Connections {
    table: ConnectionTable,
    profiles: Interner<ClientProfile>,
    connection_users: ConnectionUsers,
    /// During shutdown, the first slot whose connection has not been sent a reset request.
    reset_cursor: u32,
    stop_targets: redirect::TargetPicker,
    /// Closed connections whose instances take several event loop iterations to deregister.
    withdrawals: VecDeque<setup::Withdrawal>,
    proxied: proxied::ProxiedConnections,
}

/// Tells the caller to close a connection first, because closing affects every component.
#[derive(Debug)]
pub(crate) struct MustClose(pub ConnKey, pub CloseReason);

impl Connections {
    pub(crate) fn new(home: Home, hasher: RandomState) -> Self {
        Self {
            table: ConnectionTable::new(home),
            profiles: Interner::new(hasher.clone()),
            connection_users: ConnectionUsers::new(hasher),
            reset_cursor: 0,
            stop_targets: redirect::TargetPicker::default(),
            withdrawals: VecDeque::new(),
            proxied: proxied::ProxiedConnections::default(),
        }
    }

    pub(crate) fn get(&self, conn: ConnKey) -> Option<&Connection> {
        self.table.get(conn)
    }

    pub(crate) fn get_mut(&mut self, conn: ConnKey) -> Option<&mut Connection> {
        self.table.get_mut(conn)
    }

    pub(crate) fn at(&self, slot: u32) -> Option<&Connection> {
        self.table.at_slot(slot)
    }

    pub(crate) fn at_mut(&mut self, slot: u32) -> Option<&mut Connection> {
        self.table.at_slot_mut(slot)
    }

    pub(crate) fn table(&self) -> &ConnectionTable {
        &self.table
    }

    pub(crate) fn remove(&mut self, conn: ConnKey) {
        self.table.remove(conn);
    }

    pub(crate) fn profiles(&self) -> &Interner<ClientProfile> {
        &self.profiles
    }

    pub(crate) fn profile(&self, connection: &Connection) -> &ClientProfile {
        self.profiles.get(connection.profile)
    }

    /// Names a naming connection without the label `AppName` after the header `app` of a request.
    pub(crate) fn adopt_name(&mut self, conn: ConnKey, header: Option<&str>) {
        let Some(name) = header.and_then(reported_name) else { return };
        let Some(connection) = self.table.get_mut(conn) else { return };
        if !connection.is_naming || connection.profile == END {
            return;
        }

        if let Some(named) = self.profiles.get(connection.profile).with_name(name) {
            self.profiles.release_reference(connection.profile);
            connection.profile = self.profiles.intern(named);
        }
    }

    pub(crate) fn may_read(
        &self,
        connection: Option<&Connection>,
        tables: &Tables,
        resource: &Resource<'_>,
    ) -> bool {
        self.connection_users.may_read(connection, tables, resource)
    }

    pub(crate) fn is_checking_revocations(&self) -> bool {
        self.connection_users.is_checking_revocations()
    }

    /// Sends the response to a call, unless its connection is gone.
    pub(crate) fn respond(&mut self, waiter: Waiter, body: Body, turn: &mut Turn<'_>) {
        self.respond_after(waiter, body, 0, turn);
    }

    pub(crate) fn respond_after(
        &mut self,
        Waiter { conn, stream }: Waiter,
        body: Body,
        delay_ms: u32,
        turn: &mut Turn<'_>,
    ) {
        if let Some(ticket) = conn.ticket() {
            return turn.reply(ticket, CallResult::Body(body));
        }
        if let Some(connection) = self.table.get(conn) {
            let body = crate::response::naming::apply_quirks(body, connection.quirks);
            turn.effects.push(Effect::Reply { conn, stream, body, delay_ms });
        }
    }

    pub(crate) fn try_profile(&self, connection: &Connection) -> Option<&ClientProfile> {
        (connection.profile != END).then(|| self.profiles.get(connection.profile))
    }

    /// Notes a read or a publish, and returns whether the client's process is starting.
    pub(crate) fn record_config_request(&mut self, conn: ConnKey, run_time_ms: u64) -> bool {
        self.table.get_mut(conn).is_some_and(|connection| {
            let age_ms = connection.age_ms(run_time_ms);
            connection.resources.get_or_insert_default().config_use.record_request(age_ms)
        })
    }

    pub(crate) fn resources_mut(&mut self, waiter: Waiter) -> Option<&mut ConnectionResources> {
        self.table.get_mut(waiter.conn)?.resources.as_deref_mut()
    }

    /// Whether the connection has an authenticated user, whose permissions restrict its pushes.
    pub(crate) fn has_user(&self, slot: u32) -> bool {
        self.table.at_slot(slot).is_some_and(|connection| connection.user != END)
    }
}
