//! Read-only queries from operator tools and the HTTP API to one core: counts, lists, push traces.
//!
//! Each query is bounded in rows and in records visited, so that it does not stall the core's event
//! loop. The response to a longer list has a cursor for the next query.

mod audience;
pub mod clients;
pub(crate) mod diagnosis;
mod drain;
mod health;
pub(crate) mod history;
pub(crate) mod processes;
pub(crate) mod rollout;
mod visible_clients;

use crate::config::sharing::record::Kind;
use crate::config::table::Tables;
use crate::home::HomeState;
use crate::home::config::ConfigListeners;
use crate::home::conns::Connections;
use crate::home::conns::connection::Connection;
use crate::home::fuzzy::{Configs, Services};
use crate::home::push::module::PushModule;
use crate::home::push::trace::{TraceEntry, TraceEvent};
use crate::home::push::{Subscriptions, subscription};
use crate::key::{ConfigKey, ServiceKey};
use crate::limits::{INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX, PUSHES_SHOWN_MAX};
use crate::message::call::CaseSensitivity;
use crate::message::inspection::{
    ClientRow, InspectionReply, InstanceFilter, PushOutcome, PushStage, PushTrace, RowFilter,
    ServiceRow, SubscriberTrace, Topic, TopicTrace,
};
use crate::message::profile::ClientProfile;
use crate::naming::fuzzy::MatchableName;
use crate::naming::host::Host;
use crate::naming::services::{InstanceCounts, Service};
use crate::owner::OwnerState;
use crate::time::{Now, expand_deadline};
use std::collections::{BTreeMap, BTreeSet};

impl HomeState {
    pub(crate) fn inspect_clients(
        &self,
        run_time_ms: u64,
        from: u32,
        filter: &RowFilter,
    ) -> InspectionReply {
        let mut rows = Vec::new();
        let end = self.cx.conns.table().slot_count();
        let last = from.saturating_add(INSPECTION_VISITS_MAX as u32).min(end);
        let mut slot = from;
        while slot < last && rows.len() < filter.capped_limit() {
            let connection = self.cx.conns.at(slot);
            if let Some(connection) = connection.filter(|it| it.congested || !filter.congested) {
                let row = self.client_row(slot, connection, run_time_ms);
                rows.extend(matches_filter(&row, filter).then_some(row));
            }
            slot += 1;
        }
        InspectionReply::Clients { rows, next: (slot < end).then_some(slot) }
    }

    fn client_row(&self, slot: u32, connection: &Connection, run_time_ms: u64) -> ClientRow {
        let profile = self.cx.conns.try_profile(connection);
        let text = |part: fn(&ClientProfile) -> &Box<str>| {
            profile.map(|profile| part(profile).clone()).unwrap_or_default()
        };
        let links = connection.resources.as_deref();
        ClientRow {
            id: connection.id(),
            ip: connection.client_ip_text(),
            version: text(|profile| &profile.client_version),
            app: text(|profile| &profile.app),
            module: profile.map_or("", |profile| profile.module.name()),
            tenant: text(|profile| &profile.tenant),
            namespace: self.namespace_of(connection).unwrap_or_default().into(),
            user: self.cx.conns.client_at(slot).map_or("", |client| client.user).into(),
            publishes: links.map_or(0, |links| links.published.len() as u32),
            subscribes: connection.subscriptions.count,
            listens: links.map_or(0, |links| links.listeners.count),
            idle_ms: run_time_ms.saturating_sub(connection.last_active_ms(run_time_ms)),
            congested: connection.congested,
        }
    }

    fn namespace_of<'a>(&'a self, connection: &'a Connection) -> Option<&'a str> {
        fn first<'a, M: PushModule>(all: &'a Subscriptions<M>, of: &Connection) -> Option<&'a str> {
            let record = all.records().get(M::subscription_list(of).first)?;
            Some(M::namespace(&all.topics()[record.topic].key))
        }

        let tenant = self.cx.conns.try_profile(connection).map(|profile| &*profile.tenant);
        let published = || connection.resources.as_ref()?.published.slice(0, 1).first();
        tenant
            .filter(|tenant| !tenant.is_empty())
            .or_else(|| published().map(ServiceKey::namespace))
            .or_else(|| first(&self.subscriptions, connection))
            .or_else(|| first(self.listeners.subscriptions(), connection))
    }
}

impl Connections {
    fn connection_trace(
        &self,
        connection: &Connection,
        slot: u32,
        pushes: &TopicPushes,
    ) -> SubscriberTrace {
        let profile = self.try_profile(connection);
        SubscriberTrace {
            id: connection.id(),
            ip: connection.client_ip_text(),
            app: profile.map(|profile| profile.app.clone()).unwrap_or_default(),
            revision: 0,
            md5: None,
            served: None,
            stage: PushStage::Requested,
            held: false,
            congested: connection.congested,
            pushes: pushes.for_client(slot, connection.id_ms),
        }
    }
}

impl<M: PushModule> Subscriptions<M> {
    /// At most `rows` record indexes of a topic's subscribers, and the start of the next page.
    fn subscriber_page(&self, key: &M::Name, from: u32, rows: usize) -> (&[u32], Option<u32>) {
        let all = self.find_topic(key).map_or(&[][..], |at| &self.topics()[at].subscribers);
        let start = all.len().min(from as usize);
        let end = all.len().min(start + rows);
        (&all[start..end], (end < all.len()).then_some(end as u32))
    }
}

impl Subscriptions<Services> {
    pub(crate) fn count_subscribers(&self, services: &[ServiceKey]) -> InspectionReply {
        let count = |key| {
            let service = self.find_topic(key)?;
            Some(self.topics()[service].subscribers.len() as u32)
        };
        InspectionReply::Numbers(services.iter().map(|key| count(key).unwrap_or(0)).collect())
    }
}

impl ConfigListeners {
    /// Counts the listeners and long polls of each config, including those of linked names.
    pub(crate) fn count_listeners(
        &self,
        tables: &Tables,
        configs: &[ConfigKey],
    ) -> InspectionReply {
        let (topics, polls) = (self.subscriptions().topics(), self.polls());
        let listeners = |key| self.subscriptions().find_topic(key).map(|at| &topics[at]);
        let count =
            |key| listeners(key).map_or(0, |it| it.subscribers.len()) + polls.poll_count(key);
        let mut counts: BTreeMap<_, _> = configs.iter().map(|key| (key, count(key))).collect();

        // Start from the names in use, because most namespaces that link to a config may be idle.
        let rules = tables.sharing().rules();
        let exported = configs.iter().filter(|key| rules.is_exported(Kind::Config, key.parts()));
        let data_ids: BTreeSet<_> = exported.map(|key| key.name().data_id).collect();
        if !data_ids.is_empty() {
            let listened = (0..topics.index_bound()).filter_map(|at| Some(&topics.get(at)?.key));
            let polled = (0..polls.config_index_end()).filter_map(|at| polls.config_at(at));
            let names = listened.chain(polled).filter(|key| data_ids.contains(key.name().data_id));
            for key in names.collect::<BTreeSet<_>>() {
                for source in tables.effective_sources(key) {
                    counts.get_mut(&source).into_iter().for_each(|sum| *sum += count(key));
                }
            }
        }
        InspectionReply::Numbers(configs.iter().map(|key| counts[key] as u32).collect())
    }
}

impl HomeState {
    /// Lists a topic's subscribers with their recent pushes, starting at index `from`.
    pub(crate) fn inspect_subscribers(
        &self,
        clock: UnixTimeConverter,
        topic: &Topic,
        from: u32,
    ) -> InspectionReply {
        let hash = match topic {
            Topic::Service(key) => self.hasher.hash_one(key),
            Topic::Config(key) => self.hasher.hash_one(key),
        };
        let pushes = TopicPushes::new(self.cx.trace.events(hash));
        let mut trace = TopicTrace {
            overwritten: self.cx.trace.overwritten_count(hash),
            ..TopicTrace::default()
        };
        let (indices, next) = match topic {
            Topic::Service(key) => {
                let all = &self.subscriptions;
                trace.revision = all.find_topic(key).map_or(0, |at| all.topics()[at].revision);
                all.subscriber_page(key, from, INSPECTION_ROWS_MAX)
            }
            Topic::Config(key) => {
                self.listeners.subscriptions().subscriber_page(key, from, INSPECTION_ROWS_MAX)
            }
        };
        for index in indices {
            trace.subscribers.extend(match topic {
                Topic::Service(key) => self.service_subscriber_trace(key, *index, clock, &pushes),
                Topic::Config(key) => self.listener_trace(key, *index, clock, &pushes),
            });
        }
        trace.next = next;
        if from == 0 {
            if let Topic::Config(key) = topic {
                trace.polls = self.listeners.polls().poll_count(key);
            }
            trace.disconnected = pushes.pushes_to_closed_connections(|slot, id_ms| {
                self.cx.conns.at(slot).is_some_and(|connection| connection.id_ms == id_ms)
            });
        }
        InspectionReply::SubscriberTrace(Box::new(trace))
    }

    pub(crate) fn inspect_poll_receipts(
        &self,
        key: &ConfigKey,
        run_time_ms: u64,
    ) -> InspectionReply {
        InspectionReply::PollReceipts(self.listeners.polls().count_receipts(
            key,
            &self.cx.env.tables,
            run_time_ms,
        ))
    }

    /// A subscriber that has the latest content counts as having the latest revision.
    fn service_subscriber_trace(
        &self,
        key: &ServiceKey,
        index: u32,
        clock: UnixTimeConverter,
        pushes: &TopicPushes,
    ) -> Option<SubscriberTrace> {
        let mut trace =
            self.subscriber_trace::<Services>(&self.subscriptions, index, clock, pushes)?;
        if let Some(current) = self.subscriptions.current_revisions(key)
            && current.contains(&trace.revision)
        {
            trace.revision = *current.end();
        }
        Some(trace)
    }

    fn listener_trace(
        &self,
        key: &ConfigKey,
        index: u32,
        clock: UnixTimeConverter,
        pushes: &TopicPushes,
    ) -> Option<SubscriberTrace> {
        let record = &self.listeners.subscriptions().records()[index];
        let client = self.cx.conns.listener_labels(self.cx.conns.at(record.conn)?);
        let entry = self.cx.env.tables.served_config(key.name(), client.labels());
        let served = entry.and_then(|entry| Some(entry.variant_for(client.labels())?.md5));
        let trace =
            self.subscriber_trace::<Configs>(self.listeners.subscriptions(), index, clock, pushes)?;
        Some(SubscriberTrace { md5: record.client.md5, served, ..trace })
    }

    fn subscriber_trace<M: PushModule>(
        &self,
        subscriptions: &Subscriptions<M>,
        index: u32,
        clock: UnixTimeConverter,
        pushes: &TopicPushes,
    ) -> Option<SubscriberTrace> {
        let record = &subscriptions.records()[index];
        let connection = self.cx.conns.at(record.conn)?;
        let due_ms = clock.deadline_unix_ms(record.deadline);
        let stage = match record.stage {
            subscription::Stage::Requested => PushStage::Requested,
            subscription::Stage::Idle if record.number == 0 => PushStage::Responded,
            subscription::Stage::Idle => PushStage::Settled,
            // If a newer push is held back, `due_ms` is the coalescing timeout, not the ack's.
            subscription::Stage::InFlight => PushStage::Waiting { until_ms: due_ms },
            subscription::Stage::Delayed => PushStage::Scheduled { at_ms: due_ms },
            subscription::Stage::Withheld => PushStage::Withheld,
        };
        let mut trace = self.cx.conns.connection_trace(connection, record.conn, pushes);
        (trace.stage, trace.held) = (stage, record.held_back);
        trace.revision = if M::HAS_REVISIONS { record.revision } else { 0 };
        Some(trace)
    }
}

fn matches_filter(row: &ClientRow, filter: &RowFilter) -> bool {
    let in_namespace = filter.namespace.as_deref().is_none_or(|it| *row.namespace == *it);
    let text = filter.text.as_str();
    let contains = |field: &str| CaseSensitivity::Insensitive.contains(field, text);
    let has_text = [&*row.id, &row.ip, &row.app, &row.user].into_iter().any(contains);
    in_namespace && (has_text || filter.client_ids.contains(&row.id))
}

/// Converts the shard's run-time timestamps and deadlines to Unix time.
#[derive(Debug, Clone, Copy)]
pub struct UnixTimeConverter {
    pub now: Now,
    pub run_time_ms: u64,
}

impl UnixTimeConverter {
    fn to_unix_ms(self, at_ms: u64) -> u64 {
        (self.now.unix_ms + at_ms).saturating_sub(self.run_time_ms)
    }

    fn tick_to_unix_ms(self, tick_ms: u64) -> u64 {
        (self.now.unix_ms + tick_ms).saturating_sub(self.now.tick_ms)
    }

    fn deadline_unix_ms(self, deadline: u32) -> u64 {
        self.to_unix_ms(expand_deadline(deadline, self.run_time_ms))
    }
}

/// The trace of one topic: each push combined with its outcome.
struct TopicPushes(Vec<(u32, u64, u32, PushTrace)>);

impl TopicPushes {
    fn new<'a>(events: impl Iterator<Item = &'a TraceEntry>) -> Self {
        let mut all: Vec<(u32, u64, u32, PushTrace)> = Vec::new();
        for event in events {
            let TraceEntry { revision, unix_ms, conn_id_ms, slot, .. } = *event;
            let outcome = match event.kind() {
                TraceEvent::Responded | TraceEvent::Sent => {
                    let is_response = event.kind() == TraceEvent::Responded;
                    let outcome =
                        if is_response { PushOutcome::Response } else { PushOutcome::None };
                    let push = PushTrace { unix_ms, revision, outcome, after_ms: 0 };
                    all.push((slot, conn_id_ms, event.request_number(), push));
                    continue;
                }
                TraceEvent::Acknowledged => PushOutcome::Acknowledged,
                TraceEvent::Rejected => PushOutcome::Rejected,
                TraceEvent::TimedOut => PushOutcome::TimedOut,
            };
            let is_match = |(push_slot, id_ms, number, push): &&mut (u32, u64, u32, PushTrace)| {
                (*push_slot, *id_ms, *number) == (slot, conn_id_ms, event.request_number())
                    && push.outcome == PushOutcome::None
            };
            // The event of the push itself may have been overwritten.
            if let Some((.., push)) = all.iter_mut().rev().find(is_match) {
                push.outcome = outcome;
                push.after_ms = unix_ms.saturating_sub(push.unix_ms);
            }
        }
        Self(all)
    }

    fn for_client(&self, slot: u32, id_ms: u64) -> Vec<PushTrace> {
        let pushes = self.0.iter().filter(|(push_slot, id, ..)| (*push_slot, *id) == (slot, id_ms));
        let pushes: Vec<PushTrace> = pushes.map(|(.., push)| *push).collect();
        pushes[pushes.len().saturating_sub(PUSHES_SHOWN_MAX)..].to_vec()
    }

    fn pushes_to_closed_connections(
        &self,
        is_connected: impl Fn(u32, u64) -> bool,
    ) -> Vec<(u64, PushTrace)> {
        let closed = self.0.iter().filter(|(slot, id_ms, ..)| !is_connected(*slot, *id_ms));
        closed.map(|(_, id_ms, _, push)| (*id_ms, *push)).collect()
    }
}

impl OwnerState {
    pub(crate) fn inspect_services(&self, from: u32, filter: &RowFilter) -> InspectionReply {
        let mut rows = Vec::new();
        let mut visits = INSPECTION_VISITS_MAX;
        let mut slot = from;
        let end = self.services().slot_count();
        while slot < end && visits > 0 && rows.len() < filter.capped_limit() {
            visits -= 1;
            if let Some(service) =
                self.services().at_slot(slot).filter(|service| filter.matches_name(service))
            {
                // Every eight instances scanned cost one visit, so a huge service ends the page.
                let counted =
                    service.cached_counts().map_or_else(|| service.counts().instances, |_| 0);
                visits = visits.saturating_sub(counted as usize / 8);
                if !filter.degraded || is_degraded(service) {
                    rows.push(service_row(service));
                }
            }
            slot += 1;
        }
        InspectionReply::Services { rows, next: (slot < end).then_some(slot) }
    }

    /// Lists all instances, including unhealthy and disabled ones.
    pub(crate) fn inspect_instances(
        &self,
        from: (u32, u32),
        filter: &InstanceFilter,
    ) -> InspectionReply {
        let is_match = |service: &&Service| {
            filter.namespace.as_deref().is_none_or(|namespace| service.key.namespace() == namespace)
                && filter.service.as_deref().is_none_or(|name| service.key.service() == name)
        };
        let (mut slot, mut skipped) = from;
        let (mut visits, mut remaining) = (INSPECTION_VISITS_MAX, INSPECTION_ROWS_MAX);
        let end = self.services().slot_count();
        let mut rows = Vec::new();
        while slot < end && visits > 0 {
            visits -= 1;
            if let Some(service) = self.services().at_slot(slot).filter(is_match) {
                // Skip the instances that earlier pages returned; every eight cost one visit.
                visits = visits.saturating_sub(skipped as usize / 8);
                let hosts = service.hosts().skip(skipped as usize).take(remaining);
                let hosts: Vec<Host> = hosts.map(|host| host.into_owned()).collect();
                remaining -= hosts.len();
                skipped += hosts.len() as u32;
                if !hosts.is_empty() {
                    rows.push((service.key.clone(), hosts));
                }
                if remaining == 0 {
                    // The page is full, so the next one resumes within this service.
                    return InspectionReply::Instances { rows, next: Some((slot, skipped)) };
                }
            }
            (slot, skipped) = (slot + 1, 0);
        }
        InspectionReply::Instances { rows, next: (slot < end).then_some((slot, 0)) }
    }

    pub(crate) fn inspect_service(&self, key: &ServiceKey) -> InspectionReply {
        InspectionReply::Services {
            rows: self.service(key).map(service_row).into_iter().collect(),
            next: None,
        }
    }
}

impl RowFilter {
    /// Whether a service's name passes the filter. An empty filter does not read the name at all.
    fn matches_name(&self, service: &Service) -> bool {
        self.namespace.as_deref().is_none_or(|namespace| service.key.namespace() == namespace)
            && (self.text.is_empty() || service.key.grouped().contains(&self.text))
    }
}

fn is_degraded(service: &Service) -> bool {
    let InstanceCounts { instances, available, .. } = service.counts();
    let is_missing = service.is_watched() && !service.has_active_source();
    if instances == 0 { is_missing } else { available < instances }
}

fn service_row(service: &Service) -> ServiceRow {
    let InstanceCounts { instances, healthy, available, any_enabled } = service.counts();
    let explicit = service.replicated_entry().and_then(|entry| entry.explicit.as_ref());
    ServiceRow {
        service: service.key.clone(),
        instances,
        healthy,
        any_enabled,
        available,
        publishers: service.publishers.len() as u32,
        revision: service.revision,
        persistent: service.persistent,
        listed: service.listed,
        watched: !service.subscribed_cores.is_empty(),
        pollers: service.pollers.as_ref().map_or(0, |pollers| pollers.indexes.len() as u32),
        protect_threshold: explicit.map_or(0.0, |explicit| explicit.settings.protect_threshold),
    }
}

#[cfg(test)]
mod tests;
