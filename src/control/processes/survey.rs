//! Collects the clients of all nodes.

use super::fleet::{Fleet, FleetBuilder};
use super::grouping::{Process, group};
use super::proxy_outages::ProxyAges;
use crate::context::Context;
use crate::query::{NodeQuery, gather_from_peers};
use futures_lite::future;
use nacre_messages::applications::ProcessCoverage;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::{for_each, run_blocking};
use nacre_shards::absences::ExpectedReturns;
use nacre_shards::application::names_all_connections;
use nacre_shards::config::config_use::NameHash;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::ConfigKey;
use nacre_shards::message::inspection::processes::{ProcessPage, Scope, Table};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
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
    /// Adds what the listeners and readers of these configs have.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub held_configs: BTreeSet<ResourceName>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NodeProcesses {
    fleet: Fleet,
    is_truncated: bool,
    is_reconnecting: bool,
    /// The waits and the pauses of [`Survey::returns`], if the query names configs and the node
    /// remembers their readers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    returns: Option<[[u64; 2]; 2]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    proxies: Option<ProxyAges>,
}

#[derive(Debug, Default)]
pub struct Survey {
    pub fleet: Fleet,
    pub processes: Vec<Process>,
    pub coverage: ProcessCoverage,
    /// The holders of the query's configs that may be between two connections, and the other such
    /// clients that may have read them.
    pub returns: [ExpectedReturns; 2],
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
        query.held_configs.iter().filter_map(|it| ConfigKey::new(config_name(it.parts())).ok());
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

    // After the scan, so that a connection that closes during it is not missed.
    let relisten_ms = pages.iter().map(|it| it.relisten_ms).max().unwrap_or(0);
    let [mut holders, others] = expected_returns(cx, &scope.configs).await;
    holders.wait_ms = holders.wait_ms.max(relisten_ms);
    let node = NodeProcesses {
        fleet: Fleet::default(),
        proxies: (!scope.configs.is_empty())
            .then(|| ProxyAges::new(cx.tables.local().proxies(), cx.now().tick_ms)),
        is_truncated,
        is_reconnecting: cx
            .tables
            .local()
            .absences()
            .expects_resubscriptions(cx.epoch.elapsed_ms()),
        returns: (!scope.configs.is_empty())
            .then(|| [holders, others].map(|it| [it.wait_ms, it.pause_ms])),
    };
    let build = move || {
        let mut builder = FleetBuilder::default();
        pages.into_iter().for_each(|page| builder.add_page(page));
        builder
    };
    Ok((run_blocking(build).await, node))
}

async fn expected_returns(cx: &Context, configs: &BTreeSet<ConfigKey>) -> [ExpectedReturns; 2] {
    let now = cx.now();
    let [mut holders, mut others] = [ExpectedReturns::default(); 2];
    for_each(configs, |key| {
        // The age of a deleted config is unknown.
        let entries = cx.tables.candidate_configs(key.name());
        let created = entries.iter().filter_map(|it| Some(it.formal.as_ref()?.created_ms));
        let age_ms = now.unix_ms.saturating_sub(created.min().unwrap_or(0));

        let absences = cx.tables.local().absences();
        let name = key.name();
        holders =
            holders.merge(absences.expected_returns(NameHash::new(name), age_ms, now.tick_ms));
        others = others.merge(absences.expected_unknown_returns(name.namespace, now.tick_ms));
    })
    .await;
    [holders, others]
}

fn count_usages(page: &ProcessPage) -> usize {
    let watched = page.connections.iter().map(|it| it.subscribes.len() + it.listens.len());
    let polled = page.long_polls.iter().map(|(_, configs, _)| configs.len());
    watched.chain(polled).sum::<usize>() + page.pollers.len() + page.instances.len()
}

pub(super) async fn run(cx: &Context, query: &ProcessesQuery) -> Result<Survey, CallError> {
    let (peers, local) =
        future::zip(gather_from_peers(cx, query), survey_this_node(cx, query, true)).await;
    let (replies, mut silent) = peers.into_parts();
    let (mut builder, local) = local?;
    let lacks_readers =
        replies.iter().filter(|(_, it)| it.returns.is_none() && local.returns.is_some());
    silent.extend(lacks_readers.map(|(node, _)| node.clone()));

    let merge = move || {
        let mut coverage = ProcessCoverage { silent, ..ProcessCoverage::default() };
        let mut returns = [ExpectedReturns::default(); 2];
        let mut proxies = ProxyAges::default();
        for node in replies.into_iter().map(|(_, it)| it).chain([local]) {
            coverage.truncated |= node.is_truncated;
            coverage.reconnecting |= node.is_reconnecting;
            for (all, [wait_ms, pause_ms]) in
                returns.iter_mut().zip(node.returns.unwrap_or_default())
            {
                *all = all.merge(ExpectedReturns { wait_ms, pause_ms });
            }
            proxies.add(node.proxies.unwrap_or_default());
            builder.add_fleet(node.fleet);
        }
        returns.iter_mut().for_each(|it| proxies.prolong(it));

        let fleet = builder.finish();
        Survey { processes: group(&fleet), fleet, coverage, returns }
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

/// Like [`survey_namespaces`] for those of `configs`, with what their clients have read.
pub async fn survey_copies(
    cx: &Context,
    configs: BTreeSet<ResourceName>,
) -> Result<Survey, CallError> {
    let namespaces = configs.iter().map(|it| it.namespace.clone()).collect();
    survey_with_hosts(
        cx,
        ProcessesQuery { namespaces, held_configs: configs, ..Default::default() },
    )
    .await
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
