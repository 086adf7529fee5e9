//! Queries about clients: what they publish and subscribe to, and the publishers and subscribers of
//! a service. Used by the client queries of the HTTP API (`naming.md` 2.1, `http-api.md` 5, 7.3).
//!
//! The home core stores a client's connection, and the owner cores its publications. A client that
//! sends heartbeats or polls has no connection; the owner cores of its services identify it by its
//! address. So the caller usually needs two queries, and combines the results.

use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::conns::Connections;
use crate::home::conns::connection::{Connection, Stage};
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::Subscriptions;
use crate::inspect::UnixTimeConverter;
use crate::key::{ClientKey, ConnKey, ServiceKey};
use crate::limits::{CLIENT_SEARCH_VISITS_MAX, INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX};
use crate::message::inspection::InspectionReply;
use crate::message::inspection::clients::{
    Address, AddressRow, Client, ConnectionRow, Cursor, HttpClientRole, PublisherRow,
    ServiceFilter, SubscriberRow,
};
use crate::naming::host::{Host, Publication};
use crate::owner::OwnerState;
use crate::owner::heartbeat::HeartbeatTable;

const UNKNOWN_APP: &str = "unknown";

impl Connections {
    /// Lists the connections from slot `from` on, or finds the one with `id`.
    pub(crate) fn inspect_connections(
        &self,
        clock: UnixTimeConverter,
        id: Option<&str>,
        from: u32,
    ) -> InspectionReply {
        // Comparing the id's `id_ms` prefix first avoids formatting every connection's id.
        let id_ms = |id: &str| id.split('_').next().and_then(|ms| ms.parse::<u64>().ok());
        let (id_ms, visit_count) = match id {
            Some(id) => match id_ms(id) {
                Some(id_ms) => (Some(id_ms), CLIENT_SEARCH_VISITS_MAX),
                None => return InspectionReply::Connections { rows: Vec::new(), next: None },
            },
            None => (None, INSPECTION_VISITS_MAX),
        };
        let end = self.table().slot_count();
        let last = from.saturating_add(visit_count as u32).min(end);
        let (mut rows, mut slot) = (Vec::new(), from);
        while slot < last && rows.len() < INSPECTION_ROWS_MAX {
            let connection = self.at(slot).filter(|connection| {
                connection.stage == Stage::Registered
                    && id_ms.is_none_or(|id_ms| connection.id_ms == id_ms)
                    && id.is_none_or(|id| connection.id() == id)
            });
            if let Some(connection) = connection {
                rows.extend(self.connection_row(clock, slot, connection));
                if id.is_some() {
                    return InspectionReply::Connections { rows, next: None };
                }
            }
            slot += 1;
        }
        InspectionReply::Connections { rows, next: (slot < end).then_some(slot) }
    }

    fn connection_row(
        &self,
        clock: UnixTimeConverter,
        slot: u32,
        connection: &Connection,
    ) -> Option<ConnectionRow> {
        let profile = self.try_profile(connection)?;
        Some(ConnectionRow {
            conn: self.table().key_of(slot, connection),
            id: connection.id(),
            client_ip: connection.client_ip_text(),
            remote_ip: connection.peer_ip().to_string(),
            remote_port: connection.peer_port(),
            version: profile.client_version.clone(),
            app: profile.app.clone(),
            tenant: profile.tenant.clone(),
            source: profile.source,
            is_naming: connection.is_naming,
            labels: profile.labels.clone(),
            abilities: profile.abilities.clone(),
            created_ms: connection.id_ms,
            active_ms: clock.to_unix_ms(connection.last_active_ms(clock.run_time_ms)),
            congested: connection.congested,
        })
    }

    pub(crate) fn inspect_connection_ids(
        &self,
        clock: UnixTimeConverter,
        conns: &[ConnKey],
    ) -> InspectionReply {
        let lookup = |conn: &ConnKey| {
            let connection = self.get(*conn);
            let row =
                |it: &Connection| (it.id(), clock.to_unix_ms(it.last_active_ms(clock.run_time_ms)));
            connection.map(row).unwrap_or_default()
        };
        InspectionReply::Ids(conns.iter().take(INSPECTION_ROWS_MAX).map(lookup).collect())
    }

    pub(crate) fn inspect_published_services(&self, conn: ConnKey, from: u32) -> InspectionReply {
        let links = self.get(conn).and_then(|connection| connection.resources.as_deref());
        let Some(links) = links else {
            return InspectionReply::Published { services: Vec::new(), next: None };
        };
        let services = links.published.slice(from as usize, INSPECTION_ROWS_MAX).to_vec();
        let end = from as usize + services.len();
        let next = (end < links.published.len() && !services.is_empty()).then_some(end as u32);
        InspectionReply::Published { services, next }
    }
}

impl Subscriptions<Services> {
    pub(crate) fn inspect_subscriptions(
        &self,
        conns: &Connections,
        conn: ConnKey,
        from: Option<u32>,
    ) -> InspectionReply {
        let mut rows = Vec::new();
        let first = conns.get(conn).map_or(END, |connection| connection.subscriptions.first);
        let mut index = from.unwrap_or(first);
        while index != END {
            if rows.len() >= INSPECTION_ROWS_MAX {
                let next = Some(Cursor { slot: index, ..Cursor::default() });
                return InspectionReply::SubscriberRows { rows, next };
            }
            // Since the previous page, another client may have reused this subscription slot.
            let record = self.records().get(index);
            let Some(record) = record.filter(|record| record.conn == conn.slot) else { break };
            rows.extend(self.subscriber_row(conns, index));
            index = record.next;
        }
        InspectionReply::SubscriberRows { rows, next: None }
    }

    fn subscriber_row(&self, conns: &Connections, index: u32) -> Option<SubscriberRow> {
        let record = self.records().get(index)?;
        let connection = conns.at(record.conn)?;
        let profile = conns.try_profile(connection)?;
        let filter = self.filters().get(record.client);
        let app = if &*profile.app == "-" { UNKNOWN_APP.into() } else { profile.app.clone() };
        Some(SubscriberRow {
            service: self.topics().get(record.topic)?.key.clone(),
            id: connection.id(),
            ip: connection.client_ip_text(),
            port: 0,
            agent: profile.client_version.clone(),
            app,
            clusters: filter.clusters.clone().unwrap_or_default(),
        })
    }

    fn matching_subscribers_at(&self, filter: &ServiceFilter, number: u32) -> Option<&[u32]> {
        let service = self.topics().get(number)?;
        filter.matches(&service.key).then_some(&service.subscribers[..])
    }

    fn subscription_slot_range(&self, filter: &ServiceFilter) -> (u32, u32) {
        match filter {
            ServiceFilter::One(key) => self.find_topic(key).map_or((0, 0), |at| (at, at + 1)),
            ServiceFilter::Like { .. } => (0, self.topics().index_bound()),
        }
    }
}

impl Subscriptions<Configs> {
    pub(crate) fn inspect_listened_configs(
        &self,
        conns: &Connections,
        conn: ConnKey,
        from: Option<u32>,
    ) -> InspectionReply {
        let mut rows = Vec::new();
        let links = conns.get(conn).and_then(|connection| connection.resources.as_deref());
        let mut index = from.unwrap_or(links.map_or(END, |links| links.listeners.first));
        while index != END && rows.len() < INSPECTION_ROWS_MAX {
            // Since the previous page was read, another client may have reused this listener slot.
            let record = self.records().get(index);
            let Some(record) = record.filter(|record| record.conn == conn.slot) else {
                return InspectionReply::Listened { rows, next: None };
            };
            rows.push((self.topic_of(index).key.clone(), record.client.md5));
            index = record.next;
        }
        InspectionReply::Listened { rows, next: (index != END).then_some(index) }
    }
}

impl OwnerState {
    pub(crate) fn inspect_publications(
        &self,
        conn: ConnKey,
        services: &[ServiceKey],
        mut at: Cursor,
    ) -> InspectionReply {
        let mut rows = Vec::new();
        while let Some(key) = services.get(at.slot as usize) {
            let publication =
                self.service(key).and_then(|service| service.publishers.get(conn.into()));
            let hosts = publication.map_or(&[][..], Publication::hosts);
            if !append_hosts(&mut rows, &mut at, key, Client::Connection(conn), hosts) {
                return InspectionReply::Publishers { rows, next: Some(at) };
            }
            at.slot += 1;
        }
        InspectionReply::Publishers { rows, next: None }
    }

    /// Lists a service's publishers: clients in registration order, then persistent instances.
    pub(crate) fn inspect_publishers(&self, key: &ServiceKey, mut at: Cursor) -> InspectionReply {
        let mut rows = Vec::new();
        let empty = InspectionReply::Publishers { rows: Vec::new(), next: None };
        let Some(service) = self.service(key) else { return empty };
        if at.part == 0 {
            for (slot, publisher, publication) in service.publishers.iter_from(at.slot) {
                if slot != at.slot {
                    (at.slot, at.offset) = (slot, 0);
                }
                let client = match publisher {
                    // A remote client's connection can be inspected only on its own node.
                    ClientKey::Heartbeats { .. } | ClientKey::Remote { .. } => Client::Heartbeats,
                    ClientKey::Connection { home, slot, generation } => {
                        Client::Connection(ConnKey { home, slot, generation })
                    }
                };
                if !append_hosts(&mut rows, &mut at, key, client, publication.hosts()) {
                    return InspectionReply::Publishers { rows, next: Some(at) };
                }
            }
            at.start_next_part();
        }
        let stored = service.replicated_entry().map_or(&[][..], |entry| &entry.instances[..]);
        for stored in stored.get(at.slot as usize..).unwrap_or_default() {
            if rows.len() >= INSPECTION_ROWS_MAX {
                return InspectionReply::Publishers { rows, next: Some(at) };
            }
            rows.push(publisher_row(key, Client::Persistent, &stored.host));
            at.slot += 1;
        }
        InspectionReply::Publishers { rows, next: None }
    }

    /// Lists heartbeat clients, then polling clients, optionally filtered by address.
    pub(crate) fn inspect_http_clients(
        &self,
        clock: UnixTimeConverter,
        address: Option<&Address>,
        mut at: Cursor,
    ) -> InspectionReply {
        let mut rows = Vec::new();
        let mut visit_count =
            if address.is_some() { CLIENT_SEARCH_VISITS_MAX } else { INSPECTION_VISITS_MAX };
        let heartbeats = self.heartbeats();
        while at.part == 0 {
            if rows.len() >= INSPECTION_ROWS_MAX || visit_count == 0 {
                return InspectionReply::Addresses { rows, next: Some(at) };
            }
            if at.slot >= heartbeats.index_bound() {
                at.start_next_part();
                break;
            }
            rows.extend(self.heartbeat_address_row(clock, heartbeats, address, at.slot));
            (at.slot, visit_count) = (at.slot + 1, visit_count - 1);
        }
        let pollers = self.pollers();
        while at.slot < pollers.index_bound() {
            if rows.len() >= INSPECTION_ROWS_MAX || visit_count == 0 {
                return InspectionReply::Addresses { rows, next: Some(at) };
            }
            rows.extend(self.poller_address_row(clock, address, at.slot));
            (at.slot, visit_count) = (at.slot + 1, visit_count - 1);
        }
        InspectionReply::Addresses { rows, next: None }
    }

    fn heartbeat_address_row(
        &self,
        clock: UnixTimeConverter,
        heartbeats: &HeartbeatTable,
        address: Option<&Address>,
        at: u32,
    ) -> Option<AddressRow> {
        let instance = heartbeats.inspection_row(at)?;
        let is_match =
            |address: &Address| address.port == instance.port && *address.ip == *instance.ip;
        if !address.is_none_or(is_match) {
            return None;
        }
        let service = self.services().get_ref(instance.service)?;
        let publication = service.publishers.get(heartbeats.publisher_key(at))?;
        let cluster = publication.hosts().first()?.cluster().into();
        Some(AddressRow {
            service: service.key.clone(),
            address: Address { ip: instance.ip.into(), port: instance.port },
            role: HttpClientRole::Publishes { cluster },
            active_ms: clock.tick_to_unix_ms(instance.last_ms),
        })
    }

    fn poller_address_row(
        &self,
        clock: UnixTimeConverter,
        address: Option<&Address>,
        at: u32,
    ) -> Option<AddressRow> {
        let poller = self.pollers().info(at)?;
        let port = i32::from(poller.to.port());
        if address.is_some_and(|address| address.port != port) {
            return None;
        }
        let ip = poller.to.ip().to_string();
        if address.is_some_and(|address| *address.ip != *ip) {
            return None;
        }
        Some(AddressRow {
            service: self.services().get_ref(poller.service)?.key.clone(),
            address: Address { ip: ip.into(), port },
            role: HttpClientRole::Polls { agent: poller.agent.into() },
            active_ms: clock.to_unix_ms(poller.seen_ms),
        })
    }

    fn poller_row(&self, at: u32) -> Option<SubscriberRow> {
        let poller = self.pollers().info(at)?;
        Some(SubscriberRow {
            service: self.services().get_ref(poller.service)?.key.clone(),
            id: format!("{}#true", poller.to),
            ip: poller.to.ip().to_string(),
            port: poller.to.port(),
            agent: poller.agent.into(),
            app: UNKNOWN_APP.into(),
            clusters: poller.clusters.into(),
        })
    }

    fn pollers_at(&self, filter: &ServiceFilter, slot: u32) -> Option<&[u32]> {
        let service =
            self.services().at_slot(slot).filter(|service| filter.matches(&service.key))?;
        Some(&service.pollers.as_ref()?.indexes)
    }

    fn poller_slot_range(&self, filter: &ServiceFilter) -> (u32, u32) {
        match filter {
            ServiceFilter::One(key) => {
                self.services().find(key).map(|id| id.slot()).map_or((0, 0), |at| (at, at + 1))
            }
            ServiceFilter::Like { .. } => (0, self.services().slot_count()),
        }
    }
}

/// Appends one publication's instances from the cursor on. Returns false if the response is full.
fn append_hosts(
    rows: &mut Vec<PublisherRow>,
    at: &mut Cursor,
    service: &ServiceKey,
    client: Client,
    hosts: &[Host],
) -> bool {
    for host in hosts.get(at.offset as usize..).unwrap_or_default() {
        if rows.len() >= INSPECTION_ROWS_MAX {
            return false;
        }
        rows.push(publisher_row(service, client, host));
        at.offset += 1;
    }
    at.offset = 0;
    true
}

fn publisher_row(service: &ServiceKey, client: Client, host: &Host) -> PublisherRow {
    PublisherRow {
        service: service.clone(),
        client,
        ip: host.ip().into(),
        port: host.port(),
        cluster: host.cluster().into(),
    }
}

/// Lists subscribers from a cursor on: connections first, then pollers.
pub(crate) fn list_subscribers(
    home: &HomeState,
    owner: &OwnerState,
    filter: &ServiceFilter,
    mut at: Cursor,
    rows_max: usize,
) -> InspectionReply {
    let mut page =
        RowPage { rows: Vec::new(), rows_max: rows_max.min(INSPECTION_ROWS_MAX), visit_count: 0 };
    if at.part == 0 {
        let range = home.subscriptions.subscription_slot_range(filter);
        let lists = |slot| home.subscriptions.matching_subscribers_at(filter, slot);
        if !page.collect_rows(&mut at, range, lists, |index| {
            home.subscriptions.subscriber_row(&home.cx.conns, index)
        }) {
            return InspectionReply::SubscriberRows { rows: page.rows, next: Some(at) };
        }
        at.start_next_part();
    }
    let range = owner.poller_slot_range(filter);
    let lists = |slot| owner.pollers_at(filter, slot);
    let done = page.collect_rows(&mut at, range, lists, |at| owner.poller_row(at));
    InspectionReply::SubscriberRows { rows: page.rows, next: (!done).then_some(at) }
}

struct RowPage {
    rows: Vec<SubscriberRow>,
    rows_max: usize,
    visit_count: usize,
}

impl RowPage {
    /// Collects rows from the lists of a range of slots. Returns false if the response is full.
    fn collect_rows<'a>(
        &mut self,
        at: &mut Cursor,
        (first, end): (u32, u32),
        list_of: impl Fn(u32) -> Option<&'a [u32]>,
        row_of: impl Fn(u32) -> Option<SubscriberRow>,
    ) -> bool {
        at.slot = at.slot.max(first);
        while at.slot < end {
            if self.visit_count >= INSPECTION_VISITS_MAX || self.rows.len() >= self.rows_max {
                return false;
            }
            self.visit_count += 1;
            let list = list_of(at.slot).unwrap_or_default();
            let skipped = at.skip.min((list.len() as u32).saturating_sub(at.offset));
            (at.skip, at.offset) = (at.skip - skipped, at.offset + skipped);
            let rest = list.get(at.offset as usize..).unwrap_or_default();
            for index in rest.iter().take(self.rows_max - self.rows.len()) {
                self.rows.extend(row_of(*index));
                at.offset += 1;
            }
            if at.offset as usize >= list.len() {
                (at.slot, at.offset) = (at.slot + 1, 0);
            }
        }
        true
    }
}

pub(crate) fn count_matching_subscribers(
    home: &HomeState,
    owner: &OwnerState,
    filter: &ServiceFilter,
    mut at: Cursor,
) -> InspectionReply {
    let (mut count, mut visit_count) = (0, INSPECTION_VISITS_MAX);
    if at.part == 0 {
        let range = home.subscriptions.subscription_slot_range(filter);
        let lists = |slot| home.subscriptions.matching_subscribers_at(filter, slot);
        if !sum_list_lengths(&mut count, &mut visit_count, &mut at, range, lists) {
            return InspectionReply::Count { count, next: Some(at) };
        }
        at.start_next_part();
    }
    let range = owner.poller_slot_range(filter);
    let lists = |slot| owner.pollers_at(filter, slot);
    let done = sum_list_lengths(&mut count, &mut visit_count, &mut at, range, lists);
    InspectionReply::Count { count, next: (!done).then_some(at) }
}

fn sum_list_lengths<'a>(
    count: &mut u64,
    visit_count: &mut usize,
    at: &mut Cursor,
    (first, end): (u32, u32),
    list_of: impl Fn(u32) -> Option<&'a [u32]>,
) -> bool {
    at.slot = at.slot.max(first);
    while at.slot < end {
        if *visit_count == 0 {
            return false;
        }
        *visit_count -= 1;
        *count += list_of(at.slot).map_or(0, |list| list.len() as u64);
        at.slot += 1;
    }
    true
}
