//! One node's part of a rollout's survey: its config listeners, and what its clients registered.

use super::{gate, messages};
use crate::context::Context;
use crate::query::NodeQuery;
use arc_swap::ArcSwap;
use nacre_messages::changes::GateStatus;
use nacre_node::memory;
use nacre_node::reactor::core_query::MissingCoreError;
use nacre_node::reactor::scan;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_node::rollout_scope::{counted_names, counted_namespaces};
use nacre_runtime::executor::{for_each, lateness};
use nacre_shards::config::change::selection::ClientId;
use nacre_shards::config::change::{Change, ChangeItem};
use nacre_shards::config::md5::Md5;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_shards::key::{ConfigKey, ConfigName, ConnKey, Core, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::inspection::clients::Address;
use nacre_shards::message::inspection::rollout::{Listener, Publisher, RolloutQuery, RolloutReply};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

/// Covers the time between two surveys of a rollout, so that the leader misses no lateness.
const LATENESS_LOOKBACK_MS: u64 = 3_000;

/// The status of each gate, by change ID and stage. Empty unless this node is the leader.
#[derive(Debug, Default)]
pub(super) struct RolloutStatuses(pub ArcSwap<BTreeMap<(u64, u32), gate::GateStatus>>);

/// The group, data ID, base MD5 and new MD5 of an item.
type QueryItem = (String, String, Option<[u8; 16]>, Option<[u8; 16]>);

/// Describes the change in full, so that a draft can be surveyed before it is saved.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SurveyQuery {
    id: u64,
    stage: u32,
    namespace: String,
    items: Vec<QueryItem>,
    /// The group and name of each watched service. Empty means all.
    services: Vec<(String, String)>,
}

impl SurveyQuery {
    pub fn new(change: &Change) -> Self {
        let item = |(index, it): (u32, &ChangeItem)| {
            // An override is surveyed like an update from a content that no client has.
            let linked = change.extras.overrides.contains(&index).then_some([0; 16]);
            let base = it.base.map(|md5| md5.0).or(linked);
            (it.group.clone(), it.data_id.clone(), base, it.md5.map(|md5| md5.0))
        };
        let services = change.watched_services().iter();
        Self {
            id: change.id,
            stage: change.progress.stage,
            namespace: change.namespace.clone(),
            items: (0..).zip(&change.items).map(item).collect(),
            services: services.map(|it| (it.group.clone(), it.name.clone())).collect(),
        }
    }

    fn items(&self) -> Vec<ChangeItem> {
        let all = self.items.iter().cloned();
        all.map(|(group, data_id, base, md5)| ChangeItem {
            group,
            data_id,
            base: base.map(Md5),
            md5: md5.map(Md5),
        })
        .collect()
    }

    fn watches(&self, key: &ServiceKey) -> bool {
        let is_named =
            |(group, name): &(String, String)| group == key.group() && name == key.service();
        (self.services.is_empty() || self.services.iter().any(is_named))
            && !is_ai_registry_name(Kind::Service, key.group(), key.service())
    }
}

/// The fields of a [`ClientId`].
type ClientRow = (String, Option<IpAddr>);

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LocalSurvey {
    /// A client, the index of an item, and the client's listeners of that item.
    pub listeners: Vec<(ClientRow, usize, ListenerCounts)>,
    pub services: Vec<ServiceRow>,
    /// An instance's IP address and port, and the source and time of the last request for it.
    pub origins: Vec<(String, i32, IpAddr, u64)>,
    /// The status of the gate, if this node is the leader.
    pub gate: Option<GateStatus>,
    /// The name of a signal's kind, its client and its Unix time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signals: Vec<(String, ClientRow, u64)>,
    /// Whether the node's lateness may explain why clients are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_late: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ListenerCounts {
    pub total: u32,
    /// The number that have the new content.
    pub updated: u32,
    /// The Unix time of the newest connection.
    pub connected_ms: Option<u64>,
    /// Whether that connection has read no config.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_resumed: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_slow_sdk: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ServiceRow {
    pub name: ResourceName,
    /// The healthy instances in this node's list.
    pub listed: u32,
    /// Each healthy instance, with the client whose connection to this node registered it.
    pub instances: Vec<(String, i32, Option<ClientRow>)>,
    /// On the collecting node, the other healthy instances in its list.
    #[serde(skip)]
    pub unidentified: Vec<Address>,
}

type Services = Vec<(ServiceKey, Vec<(Address, Publisher)>)>;

impl NodeQuery for SurveyQuery {
    const NAME: &str = "RolloutSurvey";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = LocalSurvey;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        survey_this_node(cx, self, false).await
    }
}

/// Every node lists the instances that have no connection, so only the node that collects the
/// responses includes them, with `is_collector`.
pub async fn survey_this_node(
    cx: &Context,
    query: &SurveyQuery,
    is_collector: bool,
) -> Result<LocalSurvey, CallError> {
    let since_ms = cx.now().tick_ms.saturating_sub(LATENESS_LOOKBACK_MS);
    let items = query.items();
    let mut survey = LocalSurvey::default();
    for (index, item) in items.iter().enumerate().filter(|(_, item)| item.is_update()) {
        let counts = count_listeners(cx, &query.namespace, item).await?;
        for_each(counts, |(ClientId { address, source }, counts)| {
            survey.listeners.push(((address, source), index, counts));
        })
        .await;
        memory::check_memory_for_rows(survey.listeners.len())?;
    }

    let staged = items.iter().filter(|item| item.is_update());
    let namespaces = counted_namespaces(&cx.tables, &query.namespace, staged)?;
    let services = list_instances(cx, query, &namespaces).await?;
    let clients = identify_connections(cx, &services).await?;
    survey.origins = find_origins(cx, &services).await?;
    survey.signals = list_signals(cx).await?;

    for_each(services, |(key, all)| {
        let listed = all.len() as u32;
        let mut instances = Vec::new();
        let mut unidentified = Vec::new();
        for (address, publisher) in all {
            // The instance of a closed connection is only retained.
            let client = match publisher {
                Publisher::Connection(conn) => clients.get(&conn).cloned(),
                _ => None,
            };
            if client.is_some() || (is_collector && publisher == Publisher::Connectionless) {
                instances.push((address.ip.into(), address.port, client));
            } else if is_collector {
                unidentified.push(address);
            }
        }

        if is_collector || !instances.is_empty() {
            let name = ResourceName::new(key.namespace(), key.group(), key.service());
            survey.services.push(ServiceRow { name, listed, instances, unidentified });
        }
    })
    .await;

    survey.is_late = lateness().was_late_since(since_ms)
        || cx.tables.local().absences().has_lost_client_after(since_ms);

    let statuses = cx.state::<RolloutStatuses>().0.load();
    survey.gate = statuses.get(&(query.id, query.stage)).map(messages::gate_status);
    Ok(survey)
}

async fn inspect(cx: &Context, core: Core, query: RolloutQuery) -> Result<RolloutReply, CallError> {
    let reply = cx.core_query.inspect(core, Inspection::Rollout(query)).await;
    match reply.ok_or(MissingCoreError(core))? {
        InspectionReply::Rollout(reply) => Ok(reply),
        _ => Err(unexpected_reply()),
    }
}

/// Counts each client's listeners of an item, and those that have the new content.
async fn count_listeners(
    cx: &Context,
    namespace: &str,
    item: &ChangeItem,
) -> Result<BTreeMap<ClientId, ListenerCounts>, CallError> {
    let name = ConfigName { data_id: &item.data_id, group: &item.group, namespace };
    let mut counts = BTreeMap::<_, ListenerCounts>::new();

    for key in counted_names(&cx.tables, name)? {
        // A gray release takes precedence, so its clients never get the rollout's content.
        let entries = cx.tables.candidate_configs(key.name());
        let releases = entries.iter().flat_map(|entry| entry.gray_releases());
        let mut released: Vec<_> = releases.map(|gray| Some(gray.variant.md5)).collect();
        released.retain(|md5| ![item.base, item.md5].contains(md5));

        for_each(list_listeners(cx, &key).await?, |listener| {
            let Listener { client, md5, connected_ms, is_resumed, is_slow_sdk } = listener;
            if !released.contains(&md5) {
                let counts = counts.entry(client).or_default();
                counts.total += 1;
                counts.is_slow_sdk |= is_slow_sdk;
                counts.updated += u32::from(md5 == item.md5);
                if connected_ms > counts.connected_ms {
                    counts.connected_ms = connected_ms;
                    counts.is_resumed = is_resumed;
                }
            }
        })
        .await;
    }
    Ok(counts)
}

async fn list_listeners(cx: &Context, key: &ConfigKey) -> Result<Vec<Listener>, CallError> {
    let mut all = Vec::new();
    let mut pages = cx.core_query.scan(scan::Listeners { config: key.clone() });
    while let Some(rows) = pages.next_page().await? {
        all.extend(rows);
        memory::check_memory_for_rows(all.len())?;
    }
    Ok(all)
}

async fn list_instances(
    cx: &Context,
    survey: &SurveyQuery,
    namespaces: &BTreeSet<String>,
) -> Result<Services, CallError> {
    let namespace = (namespaces.len() == 1).then(|| survey.namespace.clone());
    let mut services = Services::new();
    let mut count = 0;

    let mut pages = cx.core_query.scan(scan::Providers { namespace });
    while let Some(mut rows) = pages.next_page().await? {
        rows.retain(|(key, _)| namespaces.contains(key.namespace()) && survey.watches(key));

        count += rows.iter().map(|(_, instances)| 1 + instances.len()).sum::<usize>();
        memory::check_memory_for_rows(count)?;
        services.extend(rows);
    }
    Ok(services)
}

async fn identify_connections(
    cx: &Context,
    services: &Services,
) -> Result<HashMap<ConnKey, ClientRow>, CallError> {
    let mut by_core = BTreeMap::<Core, BTreeSet<ConnKey>>::new();
    for_each(services.iter().flat_map(|(_, instances)| instances), |(_, publisher)| {
        if let Publisher::Connection(conn) = publisher {
            by_core.entry(conn.home.0).or_default().insert(*conn);
        }
    })
    .await;

    let mut clients = HashMap::new();
    for (core, conns) in by_core {
        for conns in Vec::from_iter(conns).chunks(INSPECTION_ROWS_MAX) {
            let query = RolloutQuery::Clients { conns: conns.to_vec() };
            let RolloutReply::Clients(ids) = inspect(cx, core, query).await? else {
                return Err(unexpected_reply());
            };
            let open = conns.iter().zip(ids).filter_map(|(conn, id)| Some((*conn, id?)));
            clients.extend(open.map(|(conn, id)| (conn, (id.address, id.source))));
        }
    }
    Ok(clients)
}

async fn find_origins(
    cx: &Context,
    services: &Services,
) -> Result<Vec<(String, i32, IpAddr, u64)>, CallError> {
    let mut addresses = BTreeSet::new();
    for_each(services.iter().flat_map(|(_, instances)| instances), |(address, publisher)| {
        if *publisher == Publisher::Connectionless {
            addresses.insert(address.clone());
        }
    })
    .await;

    let mut origins = Vec::new();
    for instances in Vec::from_iter(addresses).chunks(INSPECTION_ROWS_MAX) {
        for core in cx.core_query.cores() {
            let query = RolloutQuery::Origins { instances: instances.to_vec() };
            let RolloutReply::Origins(found) = inspect(cx, core, query).await? else {
                return Err(unexpected_reply());
            };
            let known = instances.iter().zip(found).filter_map(|(it, origin)| Some((it, origin?)));
            origins.extend(
                known.map(|(it, (source, at_ms))| (it.ip.to_string(), it.port, source, at_ms)),
            );
        }
    }
    Ok(origins)
}

async fn list_signals(cx: &Context) -> Result<Vec<(String, ClientRow, u64)>, CallError> {
    let mut rows = Vec::new();
    for core in cx.core_query.cores() {
        let query = RolloutQuery::Signals { unix_ms: cx.now().unix_ms };
        let RolloutReply::Signals(signals) = inspect(cx, core, query).await? else {
            return Err(unexpected_reply());
        };
        rows.extend(signals.into_iter().map(|it| {
            (it.kind.name().to_owned(), (it.client.address, it.client.source), it.unix_ms)
        }));
    }
    Ok(rows)
}
