//! Collects the clients of all nodes.

use super::fleet::{Fleet, FleetBuilder};
use super::grouping::{Process, group};
use crate::context::Context;
use crate::query::{NodeQuery, gather_from_peers};
use futures_lite::future;
use nacre_messages::applications::ProcessCoverage;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::run_blocking;
use nacre_shards::application::names_all_connections;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::inspection::processes::{ProcessPage, Scope, Table};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use nacre_types::absence::FAILOVER_MS;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// The most connections of one node in a survey.
const CONNECTIONS_MAX: usize = 30_000;

/// The most instances, subscriptions and listeners of one node in a survey.
const USAGES_MAX: usize = 1_000_000;

/// A survey of hosts alone only adds names to another response, so its limits are this much lower.
const LOOKUP_DIVISOR: usize = 10;

/// The most hosts in a query.
pub(super) const HOSTS_MAX: usize = 500;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ProcessesQuery {
    pub namespaces: BTreeSet<String>,
    /// Adds the clients at these addresses that need a name, in any namespace.
    pub hosts: BTreeSet<IpAddr>,
    /// Adds the clients that may give an application a name with this text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name_part: String,
    /// Adds what the listeners of these configs have read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub configs: BTreeSet<ResourceName>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NodeProcesses {
    fleet: Fleet,
    is_truncated: bool,
    is_reconnecting: bool,
    /// When the node has started, if its clients may not have returned yet.
    started_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    relisten_ms: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Survey {
    pub fleet: Fleet,
    pub processes: Vec<Process>,
    pub coverage: ProcessCoverage,
    /// The latest start of a node whose clients may not have returned yet.
    pub node_started_ms: Option<u64>,
    /// For how much longer a new connection may turn out to be a listener that has reconnected.
    pub relisten_ms: u64,
}

impl NodeQuery for ProcessesQuery {
    const NAME: &str = "Processes";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = NodeProcesses;

    async fn run_locally(&self, cx: &Context) -> Result<NodeProcesses, CallError> {
        let (builder, node) = survey_this_node(cx, self, false).await?;
        Ok(NodeProcesses { fleet: run_blocking(move || builder.finish()).await, ..node })
    }
}

/// Every node has all instances, so only the one that collects the replies lists those without a
/// connection. The clients are in the returned builder.
async fn survey_this_node(
    cx: &Context,
    query: &ProcessesQuery,
    is_collector: bool,
) -> Result<(FleetBuilder, NodeProcesses), CallError> {
    let configs =
        query.configs.iter().filter_map(|it| ConfigKey::new(config_name(it.parts())).ok());
    let scope = Arc::new(Scope {
        namespaces: query.namespaces.clone(),
        hosts: query.hosts.clone(),
        name_part: query.name_part.clone(),
        configs: configs.collect(),
    });
    let divisor = if query.namespaces.is_empty() { LOOKUP_DIVISOR } else { 1 };
    let mut pages = Vec::new();
    let mut conns = BTreeSet::new();
    let mut usages = 0;
    let mut is_truncated = false;

    for table in [Some(Table::Connections), Some(Table::LongPolls), Some(Table::Pollers), None] {
        let table = table.unwrap_or_else(|| Table::Instances {
            conns: Arc::new(std::mem::take(&mut conns)),
            with_others: is_collector && !is_truncated,
        });

        let mut scan = cx.core_query.scan(scan::Processes { scope: scope.clone(), table });
        while let Some(page) = scan.next_page().await? {
            conns.extend(page.connections.iter().map(|it| it.conn));
            usages += count_usages(&page);
            memory::check_memory_for_rows(conns.len() + usages)?;
            pages.push(page);

            if conns.len() > CONNECTIONS_MAX / divisor || usages > USAGES_MAX / divisor {
                is_truncated = true;
                break;
            }
        }
    }
    if is_truncated {
        cx.metrics.inc(Counter::LimitApplicationSurvey);
    }

    let now_ms = cx.now().unix_ms;
    let uptime_ms = cx.epoch.elapsed_ms();
    let node = NodeProcesses {
        fleet: Fleet::default(),
        is_truncated,
        is_reconnecting: cx.tables.local().absences().expects_resubscriptions(uptime_ms),
        started_ms: (uptime_ms < FAILOVER_MS).then(|| now_ms.saturating_sub(uptime_ms)),
        relisten_ms: pages.iter().map(|it| it.relisten_ms).max().filter(|ms| *ms > 0),
    };
    let build = move || {
        let mut builder = FleetBuilder::default();
        pages.into_iter().for_each(|page| builder.add_page(page));
        builder
    };
    Ok((run_blocking(build).await, node))
}

fn count_usages(page: &ProcessPage) -> usize {
    let watched = page.connections.iter().map(|it| it.subscribes.len() + it.listens.len());
    let polled = page.long_polls.iter().map(|(_, configs, _)| configs.len());
    watched.chain(polled).sum::<usize>() + page.pollers.len() + page.instances.len()
}

pub(super) async fn run(cx: &Context, query: &ProcessesQuery) -> Result<Survey, CallError> {
    let (peers, local) =
        future::zip(gather_from_peers(cx, query), survey_this_node(cx, query, true)).await;
    let (replies, silent) = peers.into_parts();
    let (mut builder, local) = local?;

    let merge = move || {
        let mut coverage = ProcessCoverage { silent, ..ProcessCoverage::default() };
        let mut node_started_ms = None;
        let mut relisten_ms = 0;
        for node in replies.into_iter().map(|(_, it)| it).chain([local]) {
            coverage.truncated |= node.is_truncated;
            coverage.reconnecting |= node.is_reconnecting;
            node_started_ms = node_started_ms.max(node.started_ms);
            relisten_ms = relisten_ms.max(node.relisten_ms.unwrap_or(0));
            builder.add_fleet(node.fleet);
        }

        let fleet = builder.finish();
        Survey { processes: group(&fleet), fleet, coverage, node_started_ms, relisten_ms }
    };
    Ok(run_blocking(merge).await)
}

/// Returns the processes that use these namespaces, and possibly others on their hosts.
pub async fn survey_namespaces(
    cx: &Context,
    namespaces: BTreeSet<String>,
) -> Result<Survey, CallError> {
    survey_with_hosts(cx, ProcessesQuery { namespaces, ..ProcessesQuery::default() }).await
}

/// Like [`survey_namespaces`] for those of `configs`, with what their listeners have read.
pub async fn survey_copies(
    cx: &Context,
    configs: BTreeSet<ResourceName>,
) -> Result<Survey, CallError> {
    let namespaces = configs.iter().map(|it| it.namespace.clone()).collect();
    survey_with_hosts(cx, ProcessesQuery { namespaces, configs, ..Default::default() }).await
}

/// Returns the processes whose names may contain a text, and possibly others on their hosts.
pub async fn survey_by_name(cx: &Context, name_part: &str) -> Result<Survey, CallError> {
    let query = ProcessesQuery { name_part: name_part.to_owned(), ..ProcessesQuery::default() };
    let survey = run(cx, &query).await?;

    // The other connections of these processes need not have the name.
    let clients = survey.fleet.clients.iter();
    let partial =
        clients.filter(|it| it.reported_name.is_none() || !names_all_connections(&it.sdk));
    let hosts = BTreeSet::from_iter(partial.filter_map(|it| it.address.parse().ok()));
    widen(cx, query, survey, hosts.into_iter().take(HOSTS_MAX).collect()).await
}

async fn survey_with_hosts(cx: &Context, query: ProcessesQuery) -> Result<Survey, CallError> {
    let survey = run(cx, &query).await?;

    // A process may have its configs here, and register its service in another namespace.
    let unnamed = survey.processes.iter().filter(|it| !it.is_named());
    let hosts =
        BTreeSet::from_iter(unnamed.filter_map(|it| it.address.parse().ok()).take(HOSTS_MAX));
    widen(cx, query, survey, hosts).await
}

/// Repeats a survey with more hosts, unless it would then exceed a limit.
async fn widen(
    cx: &Context,
    query: ProcessesQuery,
    survey: Survey,
    hosts: BTreeSet<IpAddr>,
) -> Result<Survey, CallError> {
    if hosts.is_empty() || survey.coverage.truncated {
        return Ok(survey);
    }

    let wider = run(cx, &ProcessesQuery { hosts, ..query }).await?;
    Ok(run_blocking(move || if wider.coverage.truncated { survey } else { wider }).await)
}
