//! Reports which clients have the latest state of a config or service, and their push latency. A
//! nacre extension for the console.

pub mod all_nodes;
pub mod polls;

use crate::dead_services;
use all_nodes::{Extras, WatchKind, delivery_status};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_api::http_api::typed_request::raw_name;
use nacre_messages::delivery::{DeliveryReport, DeliveryRow, DeliveryStatus};
use nacre_messages::requests::GetServiceDelivery;
use nacre_node::reactor::scan;
use nacre_shards::key::{ConfigKey, ServiceKey};
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{PushOutcome as Pushed, PushStage, SubscriberTrace, Topic};
use nacre_shards::message::result::CallError;
use nacre_shards::validate::call::validated_key;
use serde::{Deserialize, Serialize};

/// The maximum number of clients listed in a delivery report. The counts include all clients.
const ROWS_MAX: usize = 100;

#[derive(Serialize, Deserialize)]
pub struct NodeReport {
    #[serde(flatten)]
    report: DeliveryReport,
    /// The config's MD5 on this node, or empty if it does not exist. It reveals a lagging node,
    /// whose listeners match that node's stale content and so appear to be up to date.
    #[serde(skip_serializing_if = "Option::is_none")]
    md5: Option<String>,
}

/// Reports which local listeners have a config's latest content (`/v3/console/cs/config/delivery`).
pub(super) async fn local_config_delivery(
    api: &Api,
    key: ConfigKey,
) -> Result<NodeReport, CallError> {
    let entry = api.tables.get(key.name());
    let topics: Vec<_> = api.tables.served_names(key).into_iter().map(Topic::Config).collect();
    let report = collect_delivery(api, &topics, |client| client.md5 == client.served).await?;
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let md5 = formal.map(|formal| formal.md5.to_hex());
    Ok(NodeReport { report, md5: Some(md5.unwrap_or_default()) })
}

/// Reports which subscribers have a service's latest revision (`/v3/console/ns/service/delivery`).
pub(super) async fn get_service_delivery(
    api: &Api,
    input: &Input<'_>,
    request: GetServiceDelivery,
) -> Result<Encoded<DeliveryStatus>, CallError> {
    let name = raw_name(&request.service);
    let key = validated_key(&name, false)?;
    if dead_services::detail(api, &key).is_none() {
        // Called only to reject invalid names and unknown services.
        api.call_shard(Call::Service { name, with_instances: false }).await?;
    }
    delivery_status(
        api,
        input,
        WatchKind::Service,
        [key.namespace(), key.group(), key.service()],
        Extras { with_polls: false, with_names: true },
    )
    .await
}

pub(super) async fn local_service_delivery(
    api: &Api,
    key: ServiceKey,
) -> Result<NodeReport, CallError> {
    let owner = api.core_query.core_map().owner(&key).0;
    let row = api.core_query.read(owner, scan::Service { service: key.clone() }).await?;
    let revision = row.map_or(0, |row| row.revision);
    let report =
        collect_delivery(api, &[Topic::Service(key)], |client| client.revision >= revision).await?;
    Ok(NodeReport { report, md5: None })
}

async fn collect_delivery(
    api: &Api,
    topics: &[Topic],
    has_newest: impl Fn(&SubscriberTrace) -> bool,
) -> Result<DeliveryReport, CallError> {
    let mut all = DeliveryReport::default();
    for topic in topics {
        let mut pages = api.core_query.scan(scan::Traces { topic: topic.clone() });
        while let Some(trace) = pages.next_page().await? {
            all.long_polls += trace.polls;
            for client in &trace.subscribers {
                add_client(&mut all, client, has_newest(client));
            }
        }
    }
    Ok(all)
}

fn add_client(report: &mut DeliveryReport, client: &SubscriberTrace, has_newest: bool) {
    report.clients += 1;
    report.have_newest += usize::from(has_newest);
    let last = client.pushes.last();
    let acknowledged = last.filter(|push| push.outcome == Pushed::Acknowledged);
    report.slowest_ms = report.slowest_ms.max(acknowledged.map_or(0, |push| push.after_ms));
    insert_row(report, has_newest, || DeliveryRow {
        client_id: client.id.clone(),
        ip: client.ip.clone(),
        app_name: client.app.to_string(),
        has_newest,
        state: delivery_state(client).to_owned(),
        pushed_time: last.map(|push| push.unix_ms),
        acknowledged_after_ms: acknowledged.map(|push| push.after_ms),
    });
}

fn insert_row(report: &mut DeliveryReport, has_newest: bool, row: impl FnOnce() -> DeliveryRow) {
    let index = report.rows.partition_point(|other| has_newest || !other.has_newest);
    if index < ROWS_MAX {
        report.rows.insert(index, row());
        report.rows.truncate(ROWS_MAX);
    }
}

fn merge_reports(report: &mut DeliveryReport, other: DeliveryReport) {
    report.clients += other.clients;
    report.have_newest += other.have_newest;
    report.slowest_ms = report.slowest_ms.max(other.slowest_ms);
    report.long_polls += other.long_polls;
    other.rows.into_iter().for_each(|row| insert_row(report, row.has_newest, || row));
}

fn delivery_state(client: &SubscriberTrace) -> &'static str {
    match client.stage {
        _ if client.congested => "does not read",
        PushStage::Requested => "subscribing",
        PushStage::Responded | PushStage::Settled => "settled",
        PushStage::Waiting { .. } => "told",
        PushStage::Scheduled { .. } => "told again soon",
        PushStage::Withheld => "lacks the right",
    }
}
