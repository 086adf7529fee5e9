//! Finds the consumers of drained services on all nodes, and waits for their acknowledgements.

use super::query::DeliveryQuery;
use super::stored::label;
use crate::caller::Caller;
use crate::context::Context;
use crate::processes::names::ApplicationNames;
use crate::query::{NodeQuery, gather, local_address};
use nacre_messages::drains::{DrainDelivery, UnconfirmedConsumer};
use nacre_messages::verdict::Verdict;
use nacre_messages::{reason, reasons};
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::drain::{DrainAddress, ListState, NAMED_MAX};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_transport::http1::pause;
use nacre_types::ResourceName;
use nacre_types::absence::RECONNECT_MS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The longest TTL of a DNS response, with the default settings.
const DNS_TTL_SECONDS: u64 = 30;

#[derive(Default, Serialize, Deserialize)]
pub struct NodeDelivery {
    lists: Vec<WatchedList>,
    /// Whether the node still serves one of the instances.
    has_address: bool,
    /// Whether a provider is reconnecting. Subscribers then probably are too, and cannot be seen.
    is_reconnecting: bool,
    /// With `is_source`, up to two addresses that the SDKs which connect from there report.
    reported: BTreeSet<String>,
    /// Whether clients have just had to leave the node, and may not have subscribed again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    expects_resubscriptions: bool,
    /// The indexes of the services that have just lost subscribers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    lost_subscribers: BTreeSet<usize>,
}

#[derive(Default, Serialize, Deserialize)]
struct WatchedList {
    /// The index of the service in the query.
    service: usize,
    /// The service's own name, or one that links to it.
    name: ResourceName,
    /// The node's first known revision without the instances.
    revision: Option<u64>,
    subscribers: usize,
    pending: usize,
    /// The subscribers that have closed their connections without acknowledging. Those that were
    /// disconnected because they did not respond remain in `subscribers` and `pending`.
    #[serde(default, skip_serializing_if = "is_zero")]
    departed: usize,
    unconfirmed: Vec<UnconfirmedConsumer>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

fn consumer(kind: &str, name: String, seconds: Option<u64>) -> UnconfirmedConsumer {
    UnconfirmedConsumer { kind: kind.to_owned(), name, seconds, disconnected: false }
}

fn subscriber((ip, app): &(String, String)) -> UnconfirmedConsumer {
    consumer("subscriber", format!("{ip} {app}").trim().into(), None)
}

impl NodeQuery for DeliveryQuery {
    const NAME: &str = "DrainDelivery";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = NodeDelivery;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        local_delivery(cx, self).await
    }
}

async fn local_delivery(cx: &Context, query: &DeliveryQuery) -> Result<NodeDelivery, CallError> {
    let earlier = query.revisions.get(&local_address(cx)).into_iter().flatten();
    let earlier: BTreeMap<_, _> = earlier.map(|(at, name, it)| ((*at, name), *it)).collect();
    let rules = cx.tables.sharing().rules();
    let mut node = NodeDelivery::default();

    for (service, ResourceName { namespace, group, name }) in query.services.iter().enumerate() {
        let drained = ServiceKey::new(namespace, group, name)?;
        let own = drained.parts();
        for name in rules.dependents(Kind::Service, own).into_iter().chain([own]) {
            let key = ServiceKey::new(name[0], name[1], name[2])?;
            let address = DrainAddress { ip: query.ip.clone(), port: query.port };
            let read = scan::ListState { name: key.clone(), drained: drained.clone(), address };
            let state = cx.core_query.read(cx.core_query.core_map().owner(&key).0, read).await?;
            node.has_address |= state.has_address;
            node.is_reconnecting |= state.is_reconnecting;
            node.lost_subscribers.extend(state.has_lost_subscribers.then_some(service));

            let name = ResourceName::from(name);
            if state.is_watched || earlier.contains_key(&(service, &name)) {
                let revision = earlier.get(&(service, &name)).copied().unwrap_or(state.revision);
                let revision = (!state.has_address).then_some(revision);
                let mut list = WatchedList { service, name, revision, ..WatchedList::default() };
                add_consumers(cx, &key, &state, &mut list).await?;
                node.lists.push(list);
                memory::check_memory_for_rows(node.lists.len())?;
            }
        }
    }

    node.expects_resubscriptions =
        cx.tables.local().absences().expects_resubscriptions(cx.now().tick_ms);

    let mut pages = cx.core_query.scan(scan::Connections { id: None });
    while query.is_source
        && node.reported.len() < 2
        && let Some(rows) = pages.next_page().await?
    {
        let rows = rows.into_iter().filter(|it| it.remote_ip == query.ip);
        let reported: BTreeSet<_> = rows.map(|it| it.client_ip).collect();
        node.reported.extend(reported.into_iter().take(2));
    }
    Ok(node)
}

async fn add_consumers(
    cx: &Context,
    key: &ServiceKey,
    state: &ListState,
    list: &mut WatchedList,
) -> Result<(), CallError> {
    let seconds = Some(state.poll_interval_ms.div_ceil(1_000));
    let pollers = state.pollers.iter().map(|ip| consumer("poller", ip.to_string(), seconds));
    list.unconfirmed.extend(pollers);

    let revision = list.revision.unwrap_or(u64::MAX);
    let mut cores = cx.core_query.scan(scan::Acknowledgements { name: key.clone(), revision });
    while let Some(core) = cores.next_page().await? {
        // Before the drain has arrived, every subscriber is pending, and none is to blame.
        let room = list.revision.map_or(0, |_| NAMED_MAX.saturating_sub(list.pending));
        list.unconfirmed.extend(core.named.iter().take(room).map(subscriber));
        for client in &core.departed.named {
            list.unconfirmed.push(UnconfirmedConsumer { disconnected: true, ..subscriber(client) });
        }
        if core.has_watchers {
            list.unconfirmed.push(consumer("watcher", label(key), Some(DNS_TTL_SECONDS)));
        }

        list.subscribers += core.subscribers + core.departed.unresponsive;
        list.pending += core.pending + core.departed.unresponsive;
        list.departed += core.departed.count - core.departed.unresponsive;
    }
    Ok(())
}

type Replies = Vec<(String, NodeDelivery)>;

struct Survey {
    replies: Replies,
    /// The nodes that gave no reply, and may have clients.
    missing: Vec<String>,
    /// The nodes that gave no reply, and whose clients have had time to move.
    vacated: Vec<String>,
}

async fn survey(cx: &Context, query: &DeliveryQuery) -> Result<Survey, CallError> {
    let members = cx.members.snapshot();
    let is_vacated = |node: &String| members.iter().any(|it| it.address == *node && it.is_vacated);

    let (replies, silent) = gather(cx, query).await?.into_parts();
    let (vacated, missing) = silent.into_iter().partition(is_vacated);
    Ok(Survey { replies, missing, vacated })
}

/// The roles with which other sites may mirror a service.
fn site_roles(cx: &Context, service: &ResourceName) -> Vec<String> {
    let rules = cx.tables.sharing().rules();
    let exports = rules.matching_exports(Kind::Service, service.parts());
    exports.flat_map(|export| export.roles()).map(str::to_owned).collect()
}

pub struct Usage {
    /// For each service of the query, whether it may have consumers.
    pub services: Vec<bool>,
    pub is_source_shared: bool,
}

pub async fn find_usage(
    cx: &Context,
    query: &DeliveryQuery,
    is_source: bool,
) -> Result<Usage, CallError> {
    let Survey { replies, missing, .. } =
        survey(cx, &DeliveryQuery { is_source, ..query.clone() }).await?;
    let nodes = || replies.iter().map(|(_, node)| node);
    let is_unknown = !missing.is_empty() || nodes().any(|it| it.is_reconnecting);
    let watched: BTreeSet<_> = nodes().flat_map(|it| &it.lists).map(|it| it.service).collect();
    let reported: BTreeSet<_> = nodes().flat_map(|it| &it.reported).collect();

    let is_used =
        |(at, name)| is_unknown || watched.contains(&at) || !site_roles(cx, name).is_empty();
    let services = query.services.iter().enumerate().map(is_used).collect();
    Ok(Usage { services, is_source_shared: reported.len() > 1 })
}

/// Checks all nodes until the verdict is yes, or for `seconds`.
pub async fn wait(
    cx: &Context,
    caller: &dyn Caller,
    mut query: DeliveryQuery,
    seconds: u16,
) -> Result<DrainDelivery, CallError> {
    let start_ms = cx.now().tick_ms;
    loop {
        let Survey { replies, missing, vacated } = survey(cx, &query).await?;
        let elapsed_ms = cx.now().tick_ms - start_ms;
        let delivery = summarize(&replies, &missing, elapsed_ms);
        if delivery.verdict == Verdict::Yes || elapsed_ms >= u64::from(seconds) * 1_000 {
            let mut unconfirmed = name_consumers(cx, caller, &query, replies).await;
            unconfirmed.extend(vacated.into_iter().map(|node| consumer("node", node, None)));
            return Ok(DrainDelivery { unconfirmed, ..delivery });
        }

        query.revisions.clear();
        for (address, node) in replies {
            let known = |it: WatchedList| Some((it.service, it.name, it.revision?));
            query.revisions.insert(address, node.lists.into_iter().filter_map(known).collect());
        }
        pause(Duration::from_millis((elapsed_ms / 2).clamp(20, 1_000))).await;
    }
}

/// Whether a subscriber with an old list may be between two connections, where no node sees it.
fn may_miss_subscribers(replies: &Replies) -> bool {
    let nodes = || replies.iter().map(|(_, node)| node);
    let lists = nodes().flat_map(|it| &it.lists).filter(|it| it.subscribers > 0);
    let subscribed: BTreeSet<_> = lists.map(|it| it.service).collect();

    nodes().any(|it| it.expects_resubscriptions || !it.lost_subscribers.is_subset(&subscribed))
}

fn summarize(replies: &Replies, missing: &[String], elapsed_ms: u64) -> DrainDelivery {
    let nodes = || replies.iter().map(|(_, node)| node);
    let silent = |node: &String| reason!(NodeSilent, "{node} did not respond", node);
    let mut gaps: Vec<_> = missing.iter().map(silent).collect();
    if nodes().any(|it| it.is_reconnecting) {
        gaps.push(reason!(ClientsReconnecting, "clients are reconnecting"));
    }
    // Those that leave later have been sent the new list, so a long rebalancing fails no wait.
    if elapsed_ms < RECONNECT_MS && may_miss_subscribers(replies) {
        gaps.push(reason!(SubscribersReconnecting, "subscribers may be reconnecting"));
    }
    if nodes().any(|it| it.has_address) {
        gaps.push(reason!(AddressStillServed, "a node still sends the address to clients"));
    }

    let lists = || nodes().flat_map(|it| &it.lists);
    let subscriptions: usize = lists().map(|it| it.subscribers).sum();
    let pending: usize = lists().map(|it| it.pending).sum();
    let unknown = reasons::texts(&gaps);
    DrainDelivery {
        verdict: Verdict::from_search(pending > 0, &unknown),
        subscriptions: subscriptions + lists().map(|it| it.departed).sum::<usize>(),
        acknowledged: subscriptions.saturating_sub(pending),
        unknown,
        coded_unknown: gaps,
        unconfirmed: Vec::new(),
    }
}

async fn name_consumers(
    cx: &Context,
    caller: &dyn Caller,
    query: &DeliveryQuery,
    replies: Replies,
) -> Vec<UnconfirmedConsumer> {
    let mut kinds = BTreeMap::<_, BTreeSet<_>>::new();
    let mut add = |mut it: UnconfirmedConsumer, may_read: bool| {
        if !may_read {
            it.name.clear();
        }
        kinds.entry(it.kind.clone()).or_default().insert(it);
    };

    for role in query.services.iter().flat_map(|name| site_roles(cx, name)) {
        add(consumer("site", role, None), caller.is_on_call());
    }

    // A consumer whose connection shows no name has only its address so far.
    let listed = replies.iter().flat_map(|(_, node)| &node.lists).flat_map(|it| &it.unconfirmed);
    let addresses = listed.map(|it| &*it.name).collect();
    let names = ApplicationNames::look_up(cx, &|it| caller.may_read(it), addresses).await;

    for list in replies.into_iter().flat_map(|(_, node)| node.lists) {
        let ResourceName { namespace, group, name } = &list.name;
        let resource = Resource::Item { namespace, group, kind: ResourceKind::Naming, name };
        for mut it in list.unconfirmed {
            if let [application] = names.of_subscribers(&it.name, &list.name)[..]
                && !it.disconnected
            {
                it.name = format!("{} {application}", it.name);
            }
            add(it, caller.may_read(&resource));
        }
    }
    kinds.into_values().flat_map(|all| all.into_iter().take(NAMED_MAX)).collect()
}
