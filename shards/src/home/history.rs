//! Notes for the timeline who a core's clients were, because they may be gone a moment later.

use crate::home::config::ConfigListeners;
use crate::home::conns::connection::Connection;
use crate::home::context::Context;
use crate::home::fuzzy::Services;
use crate::home::push::Subscriptions;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use crate::limits::{
    HISTORY_CLIENTS_MAX, HISTORY_LISTENERS_MAX, HISTORY_PENDING_MAX, HISTORY_STRANDED_MAX,
    HISTORY_STRANDED_MS, INSPECTION_VISITS_MAX,
};
use crate::message::inspection::history::{Audience, CoreChanges, Departure};
use crate::naming::history::{hash_host, hash_ip};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Limits of the subscribers' names that a core reports for one service.
pub(crate) const NAMES_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 64;

/// A core's connections that subscribe to a service.
#[derive(Debug, Clone)]
pub(crate) struct Subscribers {
    pub count: usize,
    /// Applications, or else addresses.
    pub names: BTreeSet<String>,
}

impl Subscribers {
    pub fn list(
        cx: &Context,
        all: &Subscriptions<Services>,
        key: &ServiceKey,
        names_max: usize,
    ) -> Self {
        let indexes = all.find_topic(key).map_or(&[][..], |at| &all.topics()[at].subscribers);
        let visited = indexes.iter().take(INSPECTION_VISITS_MAX);
        let mut connections = visited.filter_map(|index| cx.conns.at(all.records()[*index].conn));

        let mut names = BTreeSet::new();
        while names.len() < names_max
            && let Some(connection) = connections.next()
        {
            names.insert(
                match cx.conns.try_profile(connection).map_or("", |profile| &profile.app) {
                    "" | "-" | "unknown" => own_ip(connection).to_string(),
                    app => app[..app.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
                },
            );
        }
        Self { count: indexes.len(), names }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ClientHistory {
    /// When this core last learnt of changed configs.
    pub notified_ms: u64,
    audiences: Vec<Audience>,
    host_count: usize,
    departures: Vec<Departure>,
    /// When a service was left without an available instance, and who subscribed to it then.
    stranded: BTreeMap<ServiceKey, (u64, Subscribers)>,
}

impl ClientHistory {
    /// Call this before the listeners are notified, which ends their long polls.
    pub fn record_audience(&mut self, cx: &Context, listeners: &ConfigListeners, key: &ConfigKey) {
        if !cx.env.settings.records_history || self.audiences.len() >= HISTORY_PENDING_MAX {
            return;
        }

        let all = listeners.subscriptions();
        let indexes = all.find_topic(key).map_or(&[][..], |at| &all.topics()[at].subscribers);
        let count = indexes.len() + listeners.polls().poll_count(key);
        if count == 0 {
            return;
        }

        let connections =
            indexes.iter().filter_map(|index| cx.conns.at(all.records()[*index].conn));
        let polls = listeners.polls().pollers(key).map(|(labels, _)| hash_host(labels.client_ip));
        let limit = HISTORY_LISTENERS_MAX.min(HISTORY_CLIENTS_MAX - self.host_count);
        let hosts = Vec::from_iter(connections.map(own_ip).map(hash_ip).chain(polls).take(limit));

        self.host_count += hosts.len();
        let sources = cx.env.tables.effective_sources(key);
        self.audiences.push(Audience {
            unix_ms: self.notified_ms,
            key: key.clone(),
            sources,
            count,
            hosts,
        });
    }

    /// Call this before a connection withdraws instances.
    pub fn record_departure(&mut self, cx: &Context, conn: ConnKey, has_timed_out: bool) {
        if cx.env.settings.records_history
            && self.departures.len() < HISTORY_CLIENTS_MAX
            && (has_timed_out || self.departures.last().is_none_or(|last| last.conn != conn))
            && let Some(connection) = cx.conns.get(conn)
            && connection.resources.as_ref().is_some_and(|it| !it.published.is_empty())
        {
            self.departures.push(Departure { conn, ip: own_ip(connection), has_timed_out });
        }
    }

    /// Call this when a service has no available instance. Its subscribers may crash next.
    pub fn record_stranded(
        &mut self,
        cx: &Context,
        all: &Subscriptions<Services>,
        key: &ServiceKey,
        now_ms: u64,
    ) {
        if cx.env.settings.records_history && self.stranded.len() < HISTORY_STRANDED_MAX {
            self.stranded.insert(key.clone(), (now_ms, Subscribers::list(cx, all, key, NAMES_MAX)));
        }
    }

    pub fn stranded_subscribers(&self, key: &ServiceKey) -> Option<&Subscribers> {
        self.stranded.get(key).map(|(_, subscribers)| subscribers)
    }

    pub fn expire_stranded(&mut self, now_ms: u64) {
        self.stranded.retain(|_, (since_ms, _)| now_ms < *since_ms + HISTORY_STRANDED_MS);
    }

    pub fn has_notes(&self) -> bool {
        !self.audiences.is_empty() || !self.departures.is_empty()
    }

    pub fn move_to(&mut self, changes: &mut CoreChanges) {
        changes.audiences = std::mem::take(&mut self.audiences);
        changes.departures = std::mem::take(&mut self.departures);
        self.host_count = 0;
    }
}

/// Prefers the address that the client reports, because the peer may be a load balancer.
fn own_ip(connection: &Connection) -> IpAddr {
    let reported = connection.client_ip.as_ref().and_then(|text| text.parse().ok());
    reported.unwrap_or_else(|| connection.peer_ip())
}
