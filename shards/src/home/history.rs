//! Notes for the timeline who a core's clients were, because they may be gone a moment later.

use crate::home::config::ConfigListeners;
use crate::home::conns::connection::Connection;
use crate::home::context::Context;
use crate::key::{ConfigKey, ConnKey};
use crate::limits::{HISTORY_CLIENTS_MAX, HISTORY_LISTENERS_MAX, HISTORY_PENDING_MAX};
use crate::message::inspection::history::{Audience, CoreChanges, FormerPublisher};
use crate::naming::history::{hash_host, hash_ip};

#[derive(Debug, Default)]
pub(crate) struct ClientHistory {
    /// When this core last learnt of changed configs.
    pub notified_ms: u64,
    audiences: Vec<Audience>,
    host_count: usize,
    departures: Vec<FormerPublisher>,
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
        let hosts = Vec::from_iter(
            connections.map(Connection::own_ip).map(hash_ip).chain(polls).take(limit),
        );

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
    pub fn record_withdrawal(&mut self, cx: &Context, conn: ConnKey, has_timed_out: bool) {
        if cx.env.settings.records_history
            && self.departures.len() < HISTORY_CLIENTS_MAX
            && (has_timed_out || self.departures.last().is_none_or(|last| last.conn != conn))
            && let Some(connection) = cx.conns.get(conn)
            && connection.resources.as_ref().is_some_and(|it| !it.published.is_empty())
        {
            self.departures.push(FormerPublisher { conn, ip: connection.own_ip(), has_timed_out });
        }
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
