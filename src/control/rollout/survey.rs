//! Collects the listeners and instances on which a rollout's gate is evaluated, from all nodes.

use super::local_survey::{LocalSurvey, SurveyQuery, survey_this_node};
use crate::context::Context;
use crate::drain::stored::drains_of;
use crate::query::{gather_from_peers, local_address};
use futures_lite::future;
use nacre_messages::changes::GateStatus;
use nacre_runtime::executor::run_blocking;
use nacre_shards::config::change::Change;
use nacre_shards::config::change::observation::{
    DrainKind, Instance, Listeners, Observation, Registrar, Signal, SignalKind, Survey,
};
use nacre_shards::config::change::selection::ClientId;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::shared::ServiceTables;
use nacre_types::ResourceName;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;

/// Returns the observation, and the gate's status if the leader has responded with one.
pub async fn observe(cx: &Context, change: &Change) -> (Observation, Option<GateStatus>) {
    let query = SurveyQuery::new(change);
    let (peers, local) =
        future::zip(gather_from_peers(cx, &query), survey_this_node(cx, &query, true)).await;

    let (replies, unreachable) = peers.into_parts();
    let mut survey = Survey { unreachable, ..Survey::default() };
    survey.has_incomplete_lists = cx.members.health().is_some_and(|it| !it.has_complete_lists);
    let local = local.unwrap_or_else(|_| {
        survey.has_incomplete_lists = true;
        survey.unreachable.push(local_address(cx));
        LocalSurvey::default()
    });

    let late_peers = replies.iter().filter(|(_, node)| node.is_late);
    let own_name = Some(local_address(cx)).filter(|it| !it.is_empty());
    survey.late.extend(local.is_late.then(|| own_name.unwrap_or_else(|| "the node".to_owned())));
    survey.late.extend(late_peers.map(|(address, _)| address.clone()));

    // The work grows with the fleet, so it must not run on a core.
    let change = change.clone();
    let tables = cx.tables.clone();
    let unix_ms = cx.now().unix_ms;
    run_blocking(move || {
        let mut nodes = vec![local];
        nodes.extend(replies.into_iter().map(|(_, reply)| reply));

        let status = nodes.iter_mut().find_map(|node| node.gate.take());
        merge(&mut survey, nodes);
        add_drains(&mut survey, tables.services(), unix_ms);
        narrow_retained(&mut survey);

        (Observation::new(&change, survey), status)
    })
    .await
}

/// Adds the responses of the nodes to `survey`. The first one is this node's.
fn merge(survey: &mut Survey, nodes: Vec<LocalSurvey>) {
    let mut origins = HashMap::<(String, i32), (u64, IpAddr)>::new();
    for (ip, port, source, at_ms) in nodes.iter().flat_map(|node| &node.origins) {
        let newest = origins.entry((ip.clone(), *port)).or_insert((*at_ms, *source));
        *newest = (*newest).max((*at_ms, *source));
    }

    let mut listed = HashMap::new();
    for (index, node) in nodes.into_iter().enumerate() {
        survey.listeners.extend(node.listeners.into_iter().map(
            |((address, source), item, counts)| Listeners {
                client: ClientId { address, source },
                item,
                total: counts.total,
                updated: counts.updated,
                connected_ms: counts.connected_ms,
                is_resumed: counts.is_resumed,
                is_slow_sdk: counts.is_slow_sdk,
            },
        ));

        for (kind, (address, source), unix_ms) in node.signals {
            let client = ClientId { address, source };
            let kind = SignalKind::from_name(&kind);
            survey.signals.extend(kind.map(|kind| Signal { kind, client, unix_ms }));
        }

        for service in node.services {
            let ResourceName { namespace, group, name } = &service.name;
            let Ok(key) = ServiceKey::new(namespace, group, name) else { continue };
            *listed.entry(key.clone()).or_default() += if index == 0 { service.listed } else { 0 };

            for (ip, port, client) in service.instances {
                let origin = || origins.get(&(ip.clone(), port)).map(|(_, source)| *source);
                let registrar = match client {
                    Some((address, source)) => Registrar::Connection(ClientId { address, source }),
                    None => Registrar::Request(origin()),
                };
                survey.instances.push(Instance { service: key.clone(), ip, port, registrar });
            }
            survey.retained.extend(service.unidentified.into_iter().map(|it| Instance {
                service: key.clone(),
                ip: it.ip.into(),
                port: it.port,
                registrar: Registrar::Request(None),
            }));
        }
    }
    survey.services = listed.into_iter().collect();
}

fn add_drains(survey: &mut Survey, tables: &ServiceTables, unix_ms: u64) {
    for entry in survey.services.iter().filter_map(|(key, _)| tables.get(key)) {
        for (target, drain) in drains_of(&entry).filter(|(_, it)| !it.has_expired(unix_ms)) {
            let is_lasting = drain.is_maintenance || drain.is_lingering(unix_ms);
            let kind = if is_lasting { DrainKind::Maintenance } else { DrainKind::Stop };
            let drains = survey.drains.entry(entry.key.clone()).or_default();
            drains.insert((target.ip, target.port as i32), kind);
        }
    }

    survey.maintenance = tables.maintenance();
    for Instance { service, ip, port, .. } in survey.instances.iter().chain(&survey.retained) {
        if survey.maintenance.drain_of(service, ip, *port).is_some() {
            let drains = survey.drains.entry(service.clone()).or_default();
            drains.insert((ip.clone(), *port), DrainKind::Maintenance);
        }
    }
}

/// Of the instances whose clients this node does not know, keeps those that no other has reported.
fn narrow_retained(survey: &mut Survey) {
    let reported: HashSet<_> =
        survey.instances.iter().map(|it| (&it.service, &it.ip, it.port)).collect();
    survey.retained.retain(|it| !reported.contains(&(&it.service, &it.ip, it.port)));
}
