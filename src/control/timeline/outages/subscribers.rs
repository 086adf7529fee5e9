//! Names the subscribers of new outages whose own connections show no name, as in Dubbo.

use crate::context::Context;
use crate::processes::names::ApplicationNames;
use nacre_shards::auth::Resource;
use nacre_timeline::outages::Outages;
use nacre_timeline::record::{Kind, Record};
use std::collections::BTreeSet;

/// If more outages begin together, they keep the addresses.
const EVENTS_MAX: usize = 200;

/// Covers the namespace of the first new outage that has an unnamed subscriber.
pub(super) async fn replace_addresses(cx: &Context, table: &mut Outages, events: &mut [Record]) {
    let has_address = |it: &Record| {
        it.details.subscribers.iter().any(|name| name.parse::<std::net::IpAddr>().is_ok())
    };
    if events.len() > EVENTS_MAX {
        return;
    }
    let mut events = Vec::from_iter(
        events.iter_mut().filter(|it| it.kind == Kind::ServiceDown && has_address(it)),
    );
    let Some(own) = events.first().map(|it| it.name.namespace.clone()) else { return };
    events.retain(|it| it.name.namespace == own);

    let is_own =
        |it: &Resource<'_>| matches!(it, Resource::Item { namespace, .. } if *namespace == own);
    let addresses = events.iter().flat_map(|it| &it.details.subscribers).map(String::as_str);
    let applications = ApplicationNames::look_up(cx, &is_own, addresses.collect()).await;

    for event in events {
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
}
