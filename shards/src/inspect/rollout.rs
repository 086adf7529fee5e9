//! Responds to the queries of a rollout's gate.

use crate::config::change::selection::ClientId;
use crate::home::HomeState;
use crate::home::conns::connection::Connection;
use crate::key::{ClientKey, ConfigKey, ConnKey};
use crate::limits::{INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX};
use crate::message::inspection::clients::Address;
use crate::message::inspection::rollout::{Listener, Publisher, RolloutQuery, RolloutReply};
use crate::naming::host::Host;
use crate::naming::services::Service;
use crate::owner::OwnerState;

pub(crate) fn respond(home: &HomeState, owner: &OwnerState, query: &RolloutQuery) -> RolloutReply {
    match query {
        RolloutQuery::Listeners { config, from } => list_listeners(home, config, *from),
        RolloutQuery::Instances { namespace, from } => {
            list_instances(owner, namespace.as_deref(), *from)
        }
        RolloutQuery::Clients { conns } => {
            let conns = conns.iter().take(INSPECTION_ROWS_MAX);
            RolloutReply::Clients(
                conns.map(|it| home.cx.conns.get(*it).map(Connection::client_id)).collect(),
            )
        }
        RolloutQuery::Signals { unix_ms } => RolloutReply::Signals(home.signals.list(*unix_ms)),
        RolloutQuery::Origins { instances } => {
            let instances = instances.iter().take(INSPECTION_ROWS_MAX);
            RolloutReply::Origins(instances.map(|it| home.origins.get(it)).collect())
        }
    }
}

fn list_listeners(home: &HomeState, key: &ConfigKey, from: u32) -> RolloutReply {
    let listeners = home.listeners.subscriptions();
    let (indexes, next) = listeners.subscriber_page(key, from, INSPECTION_VISITS_MAX);

    let row = |index: &u32| {
        let record = &listeners.records()[*index];
        let connection = home.cx.conns.at(record.conn)?;
        let connected_ms = Some(connection.id_ms);
        let profile = home.cx.conns.try_profile(connection);
        Some(Listener {
            client: connection.client_id(),
            md5: record.client.md5,
            connected_ms,
            is_resumed: !connection.config_use().is_some_and(|it| it.has_completed_start()),
            is_slow_sdk: profile.is_some_and(|it| it.reregisters_slowly()),
        })
    };
    let mut rows: Vec<_> = indexes.iter().filter_map(row).collect();

    if next.is_some() {
        return RolloutReply::Listeners { rows, next };
    }
    rows.extend(home.listeners.polls().pollers(key).map(|(labels, md5)| {
        let client = ClientId { address: labels.client_ip.to_owned(), source: None };
        Listener { client, md5, connected_ms: None, is_resumed: false, is_slow_sdk: false }
    }));
    RolloutReply::Listeners { rows, next: None }
}

fn list_instances(owner: &OwnerState, namespace: Option<&str>, from: (u32, u32)) -> RolloutReply {
    let is_wanted = |service: &&Service| namespace.is_none_or(|it| service.key.namespace() == it);
    let (first, mut skipped) = from;
    let end = owner.services().slot_count();
    let mut visits = INSPECTION_VISITS_MAX;
    let mut rows = Vec::new();

    for slot in first..end {
        if let Some(service) = owner.services().at_slot(slot).filter(is_wanted) {
            let page: Vec<_> = instances_of(service).skip(skipped as usize).take(visits).collect();
            let healthy = page.iter().filter(|(host, _)| service.is_running(host));
            let row = |(host, publisher): &(&Host, Publisher)| {
                (Address { ip: host.ip().into(), port: host.port() }, *publisher)
            };
            rows.push((service.key.clone(), healthy.map(row).collect()));

            if page.len() == visits {
                let next = Some((slot, skipped + page.len() as u32));
                return RolloutReply::Instances { rows, next };
            }
            visits -= page.len();
        }

        skipped = 0;
        visits -= 1;
        if visits == 0 {
            return RolloutReply::Instances { rows, next: Some((slot + 1, 0)) };
        }
    }
    RolloutReply::Instances { rows, next: None }
}

pub(super) fn instances_of(service: &Service) -> impl Iterator<Item = (&Host, Publisher)> {
    let published = service.publishers.iter_from(0).flat_map(|(_, client, publication)| {
        let publisher = match client {
            ClientKey::Connection { home, slot, generation } => {
                Publisher::Connection(ConnKey { home, slot, generation })
            }
            _ if client.uses_heartbeats() => Publisher::Connectionless,
            _ => Publisher::Remote,
        };
        publication.hosts().iter().map(move |host| (host, publisher))
    });

    let stored = service.replicated_entry().into_iter().flat_map(|entry| entry.instances.iter());
    published.chain(stored.map(|stored| (&stored.host, Publisher::Connectionless)))
}
