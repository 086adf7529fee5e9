//! Names the subscribers of new outages whose own connections show no name, as in Dubbo.

use crate::context::Context;
use crate::fairness::interleave;
use crate::processes::names::ApplicationNames;
use nacre_shards::auth::Resource;
use nacre_timeline::outages::Outages;
use nacre_timeline::record::{Kind, Record};
use std::collections::{BTreeMap, BTreeSet};

/// If more outages begin together, they keep the addresses.
const EVENTS_MAX: usize = 200;

/// A subscriber is named only after resources in the namespace of the outage.
pub(super) async fn replace_addresses(cx: &Context, table: &mut Outages, events: &mut [Record]) {
    let has_address = |it: &Record| {
        it.details.subscribers.iter().any(|name| name.parse::<std::net::IpAddr>().is_ok())
    };
    if events.len() > EVENTS_MAX {
        return;
    }

    let mut by_namespace = BTreeMap::<_, Vec<_>>::new();
    for event in events.iter_mut().filter(|it| it.kind == Kind::ServiceDown && has_address(it)) {
        by_namespace.entry(event.name.namespace.clone()).or_default().push(event);
    }

    // A lookup covers a limited number of hosts, so the namespaces take turns.
    let subscribers = by_namespace.values().flatten().flat_map(|event| {
        event.details.subscribers.iter().map(|address| (&event.name.namespace, address.as_str()))
    });
    let addresses = interleave(subscribers.collect(), |(namespace, _)| *namespace);
    let addresses = addresses.into_iter().map(|(_, address)| address).collect();
    let mut applications = ApplicationNames::look_up(cx, &|_| false, addresses).await;

    for (own, events) in by_namespace {
        let is_own =
            |it: &Resource<'_>| matches!(it, Resource::Item { namespace, .. } if *namespace == own);
        applications = applications.with_visibility(&is_own).await;

        for event in events {
            name_subscribers(&applications, table, event);
        }
    }
}

fn name_subscribers(applications: &ApplicationNames, table: &mut Outages, event: &mut Record) {
    let mut names = BTreeSet::new();
    for address in &event.details.subscribers {
        match applications.of_subscribers(address, &event.name)[..] {
            [name] => names.insert(format!("{name:.64}")),
            _ => names.insert(address.clone()),
        };
    }

    event.details.subscribers = Vec::from_iter(names);
    if let Ok(at) = table.services.binary_search_by(|it| it.service.cmp(&event.name)) {
        table.services[at].subscribers.names.clone_from(&event.details.subscribers);
    }
}
