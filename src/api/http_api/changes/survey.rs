//! Collects the listeners and instances on which a rollout's health gates are evaluated.

use crate::http_api::config::visit_listeners;
use crate::http_api::console_api::nodes::{NodeQuery, local_address, query_nodes};
use crate::http_api::{Api, CallError, memory, unexpected_reply};
use nacre_runtime::executor::for_each;
use nacre_shards::config::change::Change;
use nacre_shards::config::change::gate::{ListenerCounts, Observation};
use nacre_shards::config::md5::Md5;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::config::ListenerFilter;
use nacre_shards::message::inspection::{Inspection, InspectionReply, InstanceFilter};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A client address, its number of listeners, and how many of them have the new content.
type ListenerCountRow = (String, u32, u32);

/// Returns this node's listeners of a change's staged configs, as [`ListenerCountRow`]s.
pub async fn local_listeners(api: &Api, namespace: &str, id: u64) -> Result<Value, CallError> {
    let stored = api.tables.changes().get(namespace, id).cloned();
    let stored = stored.ok_or_else(|| CallError::busy("this node does not have the change"))?;
    let (change, mut addresses) = (&stored.change, BTreeMap::<_, ListenerCounts>::new());
    for item in change.items.iter().filter(|item| item.is_staged()) {
        let key = ConfigKey::new(change.config_name(item))?;
        for key in api.tables.served_names(key) {
            let entries = api.tables.candidate_configs(key.name());
            let releases: Vec<_> = entries.iter().flat_map(|entry| entry.gray_releases()).collect();
            let mut count = |ip, md5: String| {
                let md5 = Md5::parse(&md5);
                // A gray release takes precedence, so its clients never get the rollout's content.
                let has_release = releases.iter().any(|gray| Some(gray.variant.md5) == md5);
                let counts = addresses.entry(ip).or_default();
                if !has_release || [item.base, item.md5].contains(&md5) {
                    counts.total += 1;
                    counts.updated += u32::from(md5 == item.md5);
                }
            };
            visit_listeners(api, &ListenerFilter::Config(key), &mut count).await?;
        }
    }
    let mut rows = Vec::new();
    for_each(addresses, |(ip, counts)| rows.push(json!([ip, counts.total, counts.updated]))).await;
    Ok(rows.into())
}

pub async fn observe_cluster_listeners(api: &Api, change: &Change) -> Observation {
    let query = NodeQuery::ChangeListeners { namespace: change.namespace.clone(), id: change.id };
    let Ok(responses) = query_nodes(api, &query).await else {
        return Observation { unreachable: vec![local_address(api)], ..Observation::default() };
    };
    let mut observed = Observation { unreachable: responses.unreachable, ..Observation::default() };
    for (node, reply) in responses.replies {
        let Ok(rows) = Vec::<ListenerCountRow>::deserialize(reply) else {
            observed.unreachable.push(node);
            continue;
        };
        for_each(rows, |(ip, total, updated)| {
            observed.add_listeners(change, ip, ListenerCounts { total, updated });
        })
        .await;
    }
    observed
}

/// Counts the healthy, enabled instances, by address, of the services that the rollout plan names.
/// Covers every namespace that reads the change's configs.
pub async fn count_healthy_instances(
    api: &Api,
    change: &Change,
) -> Result<BTreeMap<String, u32>, CallError> {
    if api.info.members.health().is_some_and(|health| !health.has_complete_lists) {
        return Err(CallError::busy("this node's instance lists are incomplete"));
    }
    let mut namespaces = BTreeSet::from([change.namespace.clone()]);
    for item in change.items.iter().filter(|item| item.is_staged()) {
        let keys = api.tables.served_names(ConfigKey::new(change.config_name(item))?);
        for_each(keys, |key| _ = namespaces.insert(key.name().namespace.to_owned())).await;
    }
    let namespace = (namespaces.len() == 1).then(|| change.namespace.clone());
    let filter = InstanceFilter { namespace, service: None };
    let mut healthy = BTreeMap::new();
    for core in api.core_query.cores() {
        let mut cursor = Some((0, 0));
        while let Some(from) = cursor {
            let query = Inspection::Instances { from, filter: filter.clone() };
            let InspectionReply::Instances { rows, next } = api.inspect(core, query).await? else {
                return Err(unexpected_reply());
            };
            let watched = rows.iter().filter(|(key, _)| {
                namespaces.contains(key.namespace())
                    && change
                        .plan
                        .as_ref()
                        .is_some_and(|plan| plan.watches_service(key.group(), key.service()))
            });
            let hosts = watched.flat_map(|(_, hosts)| hosts);
            for host in hosts.filter(|host| host.healthy() && host.enabled()) {
                *healthy.entry(host.ip().to_owned()).or_default() += 1;
            }
            memory::check_memory_for_rows(healthy.len())?;
            cursor = next;
        }
    }
    Ok(healthy)
}
