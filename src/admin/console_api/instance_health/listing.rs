//! The console's filtered list of a service's instances, sorted by address. Nacos puts disabled
//! instances last, an order in which disabling an instance would move it to another page.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::typed_request::raw_name;
use nacre_control::service_status::StatusRules;
use nacre_messages::requests::GetInstanceHealth;
use nacre_messages::resource_status::ResourceStatus;
use nacre_messages::services::{InstanceCounts, InstanceSettings};
use nacre_node::jobs;
use nacre_node::reactor::shard_client::{unexpected_reply, unexpected_result};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::naming::detail::ServiceDetail;
use nacre_shards::naming::host::{EscapedName, Host};
use serde::Deserialize;
use std::net::IpAddr;

/// A service with more instances is filtered and sorted in a background job, not on the core.
const INLINE_INSTANCES_MAX: usize = 256;

pub struct InstancePage {
    pub match_count: usize,
    pub instances: Vec<ListedInstance>,
    pub counts: InstanceCounts,
    pub status: ResourceStatus,
}

/// An instance as Nacos' lists encode it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedInstance {
    pub ip: String,
    pub port: i32,
    pub cluster_name: String,
    pub healthy: bool,
    #[serde(flatten)]
    pub settings: InstanceSettings,
}

struct InstanceFilter {
    cluster: Option<String>,
    healthy: Option<bool>,
    enabled: Option<bool>,
    /// Lower-case text to find in the address or the metadata.
    text: String,
    /// If the search text is `key=value`, that pair as it appears in the metadata's JSON.
    pair: Option<String>,
}

impl InstanceFilter {
    fn new(request: &GetInstanceHealth) -> Self {
        let text = request.text.as_deref().unwrap_or_default().trim().to_lowercase();
        Self {
            cluster: request.cluster_name.clone(),
            healthy: request.healthy,
            enabled: request.enabled,
            pair: text.split_once('=').map(|(key, value)| format!("{key}\":\"{value}")),
            text,
        }
    }

    fn matches(&self, host: &Host) -> bool {
        self.cluster.as_deref().is_none_or(|cluster| cluster == host.cluster())
            && self.healthy.is_none_or(|healthy| healthy == host.healthy())
            && self.enabled.is_none_or(|enabled| enabled == host.enabled())
            && (self.text.is_empty() || self.matches_text(host))
    }

    fn matches_text(&self, host: &Host) -> bool {
        let text = format!("{}:{} {}", host.ip(), host.port(), host.metadata()).to_lowercase();
        text.contains(&self.text) || self.pair.as_ref().is_some_and(|pair| text.contains(pair))
    }
}

pub async fn get_instance_page(
    api: &Api,
    request: &GetInstanceHealth,
    start: usize,
    items: usize,
) -> Result<InstancePage, CallError> {
    let filter = InstanceFilter::new(request);
    let call = Call::Service { name: raw_name(&request.service), with_instances: true };
    let service = match api.call_shard(call).await? {
        CallResult::Service(service) => service,
        other => return Err(unexpected_result(&other)),
    };
    let is_small = service.hosts.len() <= INLINE_INSTANCES_MAX;
    let status = StatusRules::new(control(api)).status_of(&service);
    let work = move || build_listing(&service, status, &filter, start, items);
    let listing = match is_small {
        true => work(),
        false => jobs::run("instance list", work).await?,
    };
    listing.map_err(|_| unexpected_reply())
}

fn build_listing(
    service: &ServiceDetail,
    status: ResourceStatus,
    filter: &InstanceFilter,
    start: usize,
    items: usize,
) -> serde_json::Result<InstancePage> {
    // Show one row per address, because an operator's override applies to all its registrations.
    let mut hosts: Vec<_> = service
        .hosts
        .iter()
        .map(|host| {
            ((host.ip().parse::<IpAddr>().ok(), host.ip(), host.port(), host.cluster()), host)
        })
        .collect();
    hosts.sort_by_key(|(address, _)| *address);
    hosts.dedup_by_key(|(address, _)| *address);
    let hosts = || hosts.iter().map(|(_, host)| *host);
    let count = |is_counted: fn(&Host) -> bool| hosts().filter(|host| is_counted(host)).count();
    let counts = InstanceCounts {
        all: hosts().count(),
        healthy: count(Host::healthy),
        disabled: count(|host| !host.enabled()),
        available: count(Host::is_available),
        drained: count(|host| host.healthy() && host.enabled() && !host.is_available()),
    };
    let matches: Vec<&Host> = hosts().filter(|host| filter.matches(host)).collect();
    let grouped = EscapedName::new(&service.key);
    let as_json = |host: &&Host| {
        let mut out = Vec::new();
        host.write_json(&grouped, &mut out);
        serde_json::from_slice(&out)
    };
    let instances = matches.iter().skip(start).take(items).map(as_json);
    Ok(InstancePage {
        match_count: matches.len(),
        instances: instances.collect::<Result<_, _>>()?,
        counts,
        status,
    })
}
