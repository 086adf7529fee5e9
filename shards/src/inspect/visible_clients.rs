//! The client list of a user who may read only some names.

use super::matches_filter;
use crate::auth::resource::{for_all, for_service};
use crate::auth::{Action, Resource, ResourceKind, UserPermissions};
use crate::home::HomeState;
use crate::home::conns::connection::Connection;
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::module::PushModule;
use crate::limits::INSPECTION_VISITS_MAX;
use crate::message::inspection::{ClientRow, InspectionReply, RowFilter, Viewer};

/// A query ends with the connection at which it has checked this many names.
const NAMES_MAX: u32 = 16_384;

impl HomeState {
    pub(crate) fn inspect_visible_clients(
        &self,
        run_time_ms: u64,
        from: u32,
        filter: &RowFilter,
        viewer: &Viewer,
    ) -> InspectionReply {
        let granted = self.cx.env.tables.identities().load().permissions_of(&viewer.user);
        let mut access = Access { granted, viewer, last_namespace: None };
        let end = self.cx.conns.table().slot_count();
        let last = from.saturating_add(INSPECTION_VISITS_MAX as u32).min(end);

        let (mut rows, mut slot, mut names) = (Vec::new(), from, 0);
        while slot < last && rows.len() < filter.capped_limit() && names < NAMES_MAX {
            let connection = self.cx.conns.at(slot);
            if let Some(connection) = connection.filter(|it| it.congested || !filter.congested) {
                let row = self.client_row(slot, connection, run_time_ms);
                if matches_filter(&row, filter) {
                    names += row.publishes + row.subscribes + row.listens;
                    rows.extend(self.restrict_client(row, connection, &mut access));
                }
            }
            slot += 1;
        }
        InspectionReply::Clients { rows, next: (slot < end).then_some(slot) }
    }

    /// Counts only readable names. A client without any is hidden, unless it has named a namespace
    /// whose configs are all readable.
    fn restrict_client(
        &self,
        mut row: ClientRow,
        connection: &Connection,
        access: &mut Access<'_>,
    ) -> Option<ClientRow> {
        let links = connection.resources.iter();
        let published = links.flat_map(|it| it.published.slice(0, it.published.len()));
        let subscribed = self.subscriptions.watched_keys(connection).map(Services::resource);
        let listened =
            self.listeners.subscriptions().watched_keys(connection).map(Configs::resource);

        let mut first_namespace = None;
        row.publishes = access.count(published.map(for_service), &mut first_namespace);
        row.subscribes = access.count(subscribed, &mut first_namespace);
        row.listens = access.count(listened, &mut first_namespace);

        if row.tenant.is_empty() || !access.may_read_in(&row.tenant) {
            row.tenant = Box::default();
            row.namespace = first_namespace?.into();
        } else if first_namespace.is_none() {
            access
                .granted
                .authorize(Action::Read, &for_all(ResourceKind::Config, &row.tenant))
                .ok()?;
        }
        Some(row)
    }
}

struct Access<'a> {
    granted: UserPermissions,
    viewer: &'a Viewer,
    /// The latest result of `may_read_in`. A client's names are usually in one namespace.
    last_namespace: Option<(Box<str>, bool)>,
}

impl Access<'_> {
    fn may_read_in(&mut self, namespace: &str) -> bool {
        if let Some((last, is_readable)) = &self.last_namespace
            && **last == *namespace
        {
            return *is_readable;
        }

        let is_readable = self.granted.may_read_namespace(namespace)
            && !self.viewer.denied_namespaces.iter().any(|denied| denied == namespace);
        self.last_namespace = Some((namespace.into(), is_readable));
        is_readable
    }

    /// Counts the readable names, and stores the namespace of the first one.
    fn count<'n>(
        &mut self,
        names: impl Iterator<Item = Resource<'n>>,
        first_namespace: &mut Option<&'n str>,
    ) -> u32 {
        let mut count = 0;
        for name in names {
            if let Resource::Item { namespace, .. } = name
                && self.may_read_in(namespace)
                && self.granted.authorize(Action::Read, &name).is_ok()
            {
                first_namespace.get_or_insert(namespace);
                count += 1;
            }
        }
        count
    }
}
