//! Reports which clients have the latest state of a config or service, and their push latency. A
//! nacre extension for the console.

use super::console_api::{WatchKind, delivery_status};
use super::input::Input;
use super::{Api, CallError, Outcome, response, unexpected_reply};
use nacre_shards::key::{ConfigKey, ServiceKey};
use nacre_shards::message::call::Call;
use nacre_shards::message::inspection::{
    Inspection, InspectionReply, PushOutcome as Pushed, PushStage, SubscriberTrace, Topic,
};
use nacre_shards::validate::call::validated_key;
use serde_json::{Value, json};

/// The maximum number of clients listed in a delivery report. The counts include all clients.
const ROWS_MAX: usize = 100;

#[derive(Default)]
struct DeliveryReport {
    clients: usize,
    up_to_date: usize,
    slowest_ms: u64,
    long_polls: usize,
    /// The config's MD5 on this node, or empty if it does not exist. It reveals a lagging node,
    /// whose listeners match that node's stale content and so appear to be up to date.
    md5: Option<String>,
    /// Outdated clients, which are listed first.
    outdated: Vec<Value>,
    current: Vec<Value>,
}

/// Reports which local listeners have a config's latest content (`/v3/console/cs/config/delivery`).
pub(super) async fn local_config_delivery(api: &Api, key: ConfigKey) -> Outcome {
    let entry = api.tables.get(key.name());
    let topics: Vec<_> = api.tables.served_names(key).into_iter().map(Topic::Config).collect();
    let all = collect_delivery(api, &topics, |client| client.md5 == client.served).await?;
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let md5 = formal.map(|formal| formal.md5.to_hex());
    Ok(delivery_response(DeliveryReport { md5: Some(md5.unwrap_or_default()), ..all }))
}

/// Reports which subscribers have a service's latest revision (`/v3/console/ns/service/delivery`).
pub(super) async fn get_service_delivery(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    let key = validated_key(&name, false)?;
    // Called only to reject invalid names and unknown services.
    api.call_shard(Call::Service { name, with_instances: false }).await?;
    delivery_status(api, WatchKind::Service, [key.namespace(), key.group(), key.service()], false)
        .await
}

pub(super) async fn local_service_delivery(api: &Api, key: ServiceKey) -> Outcome {
    let owner = api.core_query.core_map().owner(&key).0;
    let query = Inspection::Service { service: key.clone() };
    let InspectionReply::Services { rows, .. } = api.inspect(owner, query).await? else {
        return Err(unexpected_reply());
    };
    let revision = rows.first().map_or(0, |row| row.revision);
    Ok(delivery_response(
        collect_delivery(api, &[Topic::Service(key)], |client| client.revision >= revision).await?,
    ))
}

async fn collect_delivery(
    api: &Api,
    topics: &[Topic],
    has_newest: impl Fn(&SubscriberTrace) -> bool,
) -> Result<DeliveryReport, CallError> {
    let mut all = DeliveryReport::default();
    for (core, topic) in
        api.core_query.cores().flat_map(|core| topics.iter().map(move |it| (core, it)))
    {
        let mut next = Some(0);
        while let Some(from) = next {
            let query = Inspection::SubscriberTrace { topic: topic.clone(), from };
            let InspectionReply::SubscriberTrace(trace) = api.inspect(core, query).await? else {
                return Err(unexpected_reply());
            };
            if from == 0 {
                all.long_polls += trace.polls;
            }
            next = trace.next;
            for client in &trace.subscribers {
                all.add(client, has_newest(client));
            }
        }
    }
    Ok(all)
}

impl DeliveryReport {
    fn add(&mut self, client: &SubscriberTrace, has_newest: bool) {
        self.clients += 1;
        self.up_to_date += usize::from(has_newest);
        let last = client.pushes.last();
        let acknowledged = last.filter(|push| push.outcome == Pushed::Acknowledged);
        self.slowest_ms = self.slowest_ms.max(acknowledged.map_or(0, |push| push.after_ms));
        let rows = if has_newest { &mut self.current } else { &mut self.outdated };
        if rows.len() < ROWS_MAX {
            rows.push(json!({
                "clientId": client.id,
                "ip": client.ip,
                "appName": client.app,
                "hasNewest": has_newest,
                "state": delivery_state(client),
                "pushedTime": last.map(|push| push.unix_ms),
                "acknowledgedAfterMs": acknowledged.map(|push| push.after_ms),
            }));
        }
    }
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

fn delivery_response(delivery: DeliveryReport) -> super::Reply {
    let DeliveryReport {
        clients,
        up_to_date: newest,
        slowest_ms,
        long_polls: polls,
        md5,
        outdated: behind,
        current: others,
    } = delivery;
    let rows: Vec<Value> = behind.into_iter().chain(others).take(ROWS_MAX).collect();
    let all = json!({
        "clients": clients,
        "haveNewest": newest,
        "slowestMs": slowest_ms,
        "longPolls": polls,
        "md5": md5,
        "rows": rows,
    });
    response::ok_envelope(all.to_string().as_bytes())
}
