//! Describes a connection's client for the table of client problems.

use super::Connections;
use crate::auth::Resource;
use crate::key::ConnKey;
use crate::problems::{Client, ConnectionId, Kind, Report};

impl Connections {
    pub(crate) fn client(&self, conn: ConnKey) -> Option<Client<&str>> {
        self.get(conn)?;
        self.client_at(conn.slot)
    }

    pub(crate) fn client_at(&self, slot: u32) -> Option<Client<&str>> {
        let connection = self.at(slot)?;
        let key = self.table().key_of(slot, connection);
        let (id_ms, port) = (connection.id_ms, connection.peer_port());

        Some(Client {
            address: connection.peer_ip(),
            reported_address: connection.client_ip.as_deref().unwrap_or_default(),
            app: self.try_profile(connection).map_or("", |profile| &profile.app),
            user: self.connection_users.name_of(connection),
            connection: Some(ConnectionId { key, id_ms, port }),
        })
    }

    #[cold]
    pub(crate) fn problem<'a>(
        &'a self,
        slot: u32,
        kind: Kind,
        resource: Resource<'a>,
    ) -> Option<Report<'a>> {
        Some(Report { kind, client: self.client_at(slot)?, resource: Some(resource), detail: "" })
    }
}
