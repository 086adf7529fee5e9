//! Health details for one page of a service's instances, in the order of
//! `/v3/console/ns/instance/list`: `/v3/console/nacre/health`. With `withInstances=true`, the page
//! comes from [`listing`], and each row also has the fields of its instance.

mod listing;

use crate::controllers::gather;
use crate::naming_clients::find::fetch_ids_and_activity;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::http_api::typed_request::raw_name;
use nacre_control::query::{InstanceKey, NodeQuery};
use nacre_messages::requests::GetInstanceHealth;
use nacre_messages::services::{InstanceHealth, InstanceHealthPage};
use nacre_node::reactor::scan;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_shards::health::check::{ProbeOutcome, SkipReason};
use nacre_shards::key::{ConnKey, ServiceKey};
use nacre_shards::message::call::{Call, ExistenceCheck, Page};
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::health::HealthSource;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// Maximum instances per page, all of which are named in one query to each node.
const PAGE_SIZE_MAX: i64 = 500;

#[derive(Serialize, Deserialize)]
pub struct HealthDetails {
    rows: Vec<HealthDetail>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct HealthDetail {
    /// The instance's index in the query.
    at: usize,
    lives_by: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_sign: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unhealthy_since: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<String>,
}

pub async fn get_health_page(
    api: &Api,
    input: &Input<'_>,
    request: GetInstanceHealth,
) -> Result<Json<InstanceHealthPage>, CallError> {
    let (clusters, name) =
        (request.cluster_name.clone().unwrap_or_default(), raw_name(&request.service));
    let (page_no, page_size) = input.page(&request.page, 100)?;
    let page_size = page_size.min(PAGE_SIZE_MAX);
    let key = nacre_shards::validate::call::validated_key(&name, false)?;
    let (start, items) = Page { page_no, page_size }.offset_and_count();
    let (count, hosts, summary) = if request.with_instances {
        let page = listing::get_instance_page(api, &request, start, items).await?;
        (page.match_count, page.instances, Some((page.counts, page.status)))
    } else {
        let (needs, poller) = (ExistenceCheck::Service, None);
        let call = Call::List { name, clusters, healthy_only: false, needs, poller };
        let (view, filter) = api.fetch_view(call).await?;
        let (count, hosts) = view.hosts_page(&filter, start, items);
        (count, serde_json::from_slice(&hosts).map_err(|_| unexpected_reply())?, None)
    };

    let (counts, status) = summary.unzip();

    let service = ResourceName::new(key.namespace(), key.group(), key.service());
    let places = hosts.iter().map(|it| (it.ip.clone(), it.port, it.cluster_name.clone())).collect();
    let (replies, silent) =
        gather(api, &InstanceHealthQuery { service, places }).await?.into_parts();

    let to_row = |host: listing::ListedInstance| InstanceHealth {
        ip: host.ip,
        port: host.port,
        cluster_name: host.cluster_name,
        healthy: host.healthy,
        settings: counts.is_some().then_some(host.settings),
        ..InstanceHealth::default()
    };
    let mut rows: Vec<_> = hosts.into_iter().map(to_row).collect();
    add_details(&mut rows, replies);

    let pages_available = count.div_ceil(items);
    Ok(Json::new(&InstanceHealthPage {
        total_count: count,
        pages_available,
        rows,
        counts,
        status,
        silent,
    }))
}

/// Adds the nodes' replies to the rows. Only one node has each instance's details.
fn add_details(rows: &mut [InstanceHealth], replies: Vec<(String, HealthDetails)>) {
    for (address, reply) in replies {
        for detail in reply.rows {
            let Some(row) = rows.get_mut(detail.at) else { continue };
            row.lives_by = Some(detail.lives_by);
            row.last_sign = detail.last_sign;
            row.unhealthy_since = detail.unhealthy_since;
            row.reason = detail.reason;
            row.client_id = detail.client_id;
            if !address.is_empty() {
                row.node = Some(address.clone());
            }
        }
    }
}

/// Reads the health details of these instances of a service.
#[derive(Serialize, Deserialize)]
pub struct InstanceHealthQuery {
    service: ResourceName,
    places: Vec<InstanceKey>,
}

impl NodeQuery for InstanceHealthQuery {
    const NAME: &str = "Health";
    type State = Api;
    type Reply = HealthDetails;

    async fn run_locally(&self, api: &Api) -> Result<Self::Reply, CallError> {
        local_health(api, &self.service, &self.places).await
    }
}

/// Returns this node's health details for `addresses`, each entry with its index in that slice.
async fn local_health(
    api: &Api,
    service: &ResourceName,
    addresses: &[InstanceKey],
) -> Result<HealthDetails, CallError> {
    let ResourceName { namespace, group, name } = service;
    let service = ServiceKey::new(namespace, group, name)?;
    let core = api.core_query.core_map().owner(&service).0;
    let to_address = |(ip, port, cluster): &InstanceKey| InstanceAddr {
        ip: ip.as_str().into(),
        port: *port,
        cluster: cluster.as_str().into(),
    };
    let addresses: Vec<InstanceAddr> = addresses.iter().map(to_address).collect();
    let mut sources = Vec::new();
    let mut pages =
        api.core_query.scan_core(core, scan::Health { service, addresses: addresses.clone() });
    while let Some(more) = pages.next_page().await? {
        sources.extend(more);
    }
    let conn = |(_, liveness): &(usize, HealthSource)| match liveness {
        HealthSource::Connection(conn) => Some(*conn),
        _ => None,
    };
    let conns: Vec<ConnKey> = sources.iter().filter_map(conn).collect();
    let clients = fetch_ids_and_activity(api, &conns).await?;
    let detail = |(at, source)| health_detail(at, &source, &addresses[at], &clients);
    Ok(HealthDetails { rows: sources.into_iter().filter_map(detail).collect() })
}

fn health_detail(
    at: usize,
    source: &HealthSource,
    address: &InstanceAddr,
    clients: &HashMap<ConnKey, (String, u64)>,
) -> Option<HealthDetail> {
    let lives_by =
        |name: &str| HealthDetail { at, lives_by: name.to_owned(), ..HealthDetail::default() };

    Some(match source {
        HealthSource::Connection(conn) => {
            let (id, active_ms) = clients.get(conn).filter(|(id, _)| !id.is_empty())?;
            HealthDetail {
                last_sign: Some(*active_ms),
                client_id: Some(id.clone()),
                ..lives_by("connection")
            }
        }
        HealthSource::Heartbeats { last_ms, unhealthy_ms } => HealthDetail {
            last_sign: Some(*last_ms),
            unhealthy_since: *unhealthy_ms,
            reason: unhealthy_ms.map(|_| "no beat".to_owned()),
            client_id: Some(format!("{}:{}#true", address.ip, address.port)),
            ..lives_by("beat")
        },
        HealthSource::Checked { unchecked, last, unhealthy_ms } => {
            let reason = match unchecked {
                Some(reason) => Some(skip_reason_text(*reason)),
                None => last.and_then(|(outcome, _)| failure_reason(outcome)),
            };
            HealthDetail {
                last_sign: last.map(|(_, at_ms)| at_ms),
                unhealthy_since: *unhealthy_ms,
                reason: reason.map(str::to_owned),
                ..lives_by("check")
            }
        }
        HealthSource::Unchecked => lives_by("nothing"),
        HealthSource::Remote => return None,
    })
}

/// The reason that a check failed; `None` if it passed or was inconclusive.
fn failure_reason(outcome: ProbeOutcome) -> Option<&'static str> {
    match outcome {
        ProbeOutcome::Passed
        | ProbeOutcome::NotSent
        | ProbeOutcome::Unimplemented
        | ProbeOutcome::Forbidden => None,
        ProbeOutcome::Unresolved => Some("unresolved"),
        ProbeOutcome::TimedOut => Some("timed out"),
        ProbeOutcome::Busy => Some("busy"),
        ProbeOutcome::BadStatus => Some("wrong status"),
        ProbeOutcome::DatabaseError => Some("database error"),
        ProbeOutcome::ReadOnly => Some("read-only"),
        ProbeOutcome::Refused => Some("refused"),
        ProbeOutcome::Failed => Some("broken"),
    }
}

fn skip_reason_text(reason: SkipReason) -> &'static str {
    match reason {
        SkipReason::Forbidden => "address not allowed",
        SkipReason::HostName => "host name",
        SkipReason::InvalidChecker => "unknown checker",
    }
}
