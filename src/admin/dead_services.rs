//! Keeps services with an open outage in the console's lists, although they have no instances.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_control::timeline::outages::state::OutageState;
use nacre_shards::key::{PUBLIC, ServiceKey};
use nacre_shards::message::call::{CaseSensitivity, RawName};
use nacre_shards::naming::detail::ServiceDetail;
use nacre_shards::naming::fuzzy::MatchableName as _;
use std::collections::BTreeSet;

/// The dead services that match a search.
pub fn search(api: &Api, wanted: &RawName, case: CaseSensitivity) -> BTreeSet<ServiceKey> {
    let namespace = if wanted.namespace.trim().is_empty() { PUBLIC } else { &wanted.namespace };
    let outages = control(api).state::<OutageState>().table();

    let found = outages.services.iter().map(|it| it.name()).filter(|[id, group, name]| {
        *id == namespace
            && case.contains(group, &wanted.group)
            && case.contains(name, &wanted.service)
    });
    found.filter_map(|[_, group, name]| ServiceKey::new(namespace, group, name).ok()).collect()
}

/// Describes a dead service that the cleanup of empty services has removed.
pub fn detail(api: &Api, service: &ServiceKey) -> Option<ServiceDetail> {
    control(api).state::<OutageState>().table().find(service.parts())?;
    Some(ServiceDetail {
        key: service.clone(),
        persistent: false,
        settings: None,
        clusters: Vec::new(),
        instances: 0,
        healthy: 0,
        disabled: 0,
        available: 0,
        hosts: Vec::new(),
    })
}
