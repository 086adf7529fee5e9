//! The failover check: whether other sites could take over the services that clients use.

pub mod dubbo;
mod service;
pub mod usage;

use crate::context::Context;
use crate::link_problems::{broken_link, link_problem};
use crate::lookups::service_sources;
use crate::mirrors::gather_sites;
use crate::query::gather;
use futures_lite::future::BoxedLocal;
use nacre_messages::reason;
use nacre_messages::reasons::{self, Reason};
use nacre_messages::sites::{FailoverCheck, ServiceFailover};
use nacre_messages::verdict::Verdict;
use nacre_shards::config::sharing::Sharing;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::problems::names::dubbo_interface;
use service::{Evidence, UsedService};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use usage::{Usage, UsageQuery};

/// Runs the failover check of a namespace. It queries every node of this cluster.
pub fn check_failover(
    cx: &Context,
    namespace: String,
) -> BoxedLocal<Result<FailoverCheck, CallError>> {
    let cx = cx.clone();
    Box::pin(async move { check(&cx, &namespace).await })
}

async fn check(cx: &Context, namespace: &str) -> Result<FailoverCheck, CallError> {
    let sites = gather_sites(cx).await?;
    let query = UsageQuery { namespace: namespace.to_owned() };
    let (replies, silent) = gather(cx, &query).await?.into_parts();
    let mut usage = Usage::default();
    replies.into_iter().for_each(|(_, reply)| usage.merge(reply));

    let sharing = cx.tables.sharing().load_full();
    let evidence = Evidence { tables: &cx.tables, sharing: &sharing, sites: &sites, usage: &usage };
    let mut services = check_services(cx, evidence, namespace).await?;
    services.sort_by_key(|it| Reverse(it.verdict));

    let mut gaps = Vec::new();
    for node in BTreeSet::from_iter(silent.iter().chain(&sites.silent)) {
        gaps.push(reason!(NodeSilent, "node {node} did not report its clients and mirrors", node));
    }
    if usage.is_truncated {
        gaps.push(reason!(
            QueriesTruncated,
            "clients send more distinct queries than a node records"
        ));
    }
    if usage.provided.is_empty() && sharing.rules.links_of(namespace).is_empty() {
        gaps.push(reason!(
            NamespaceEmpty,
            "namespace {namespace} has no instances and no links: check its ID",
            namespace
        ));
    } else if services.is_empty() {
        gaps.push(reason!(
            NoKnownClients,
            "no client is known to use a service in namespace {namespace}",
            namespace
        ));
    }

    let broken = broken_links(&sharing, namespace);
    let verdict = Verdict::from_search(!broken.is_empty(), &reasons::texts(&gaps));
    let problems = [broken, gaps].concat();
    Ok(FailoverCheck {
        namespace_id: namespace.to_owned(),
        verdict: services.iter().map(|it| it.verdict).fold(verdict, Verdict::max),
        services,
        problems: reasons::texts(&problems),
        coded_problems: problems,
        unused_count: usage.provided.iter().filter(|it| !usage.clusters.contains_key(*it)).count(),
    })
}

fn broken_links(sharing: &Sharing, namespace: &str) -> Vec<Reason> {
    let mut found = Vec::new();
    for link in sharing.rules.links_of(namespace) {
        let mirrors =
            link.sources.iter().filter(|it| sharing.rules.mirror(&it.namespace).is_some());
        let problems = mirrors.filter_map(|source| link_problem(sharing, link, source));
        found.extend(problems.map(|problem| broken_link(&link.header.name, problem)));
    }
    found
}

async fn check_services(
    cx: &Context,
    evidence: Evidence<'_>,
    namespace: &str,
) -> Result<Vec<ServiceFailover>, CallError> {
    let mut rows = Vec::new();
    let mut absent = Vec::new();
    let mut found_interfaces = BTreeSet::new();

    for (grouped, clusters) in &evidence.usage.clusters {
        let Some((group, name)) = grouped.split_once("@@") else { continue };
        let key = ServiceKey::new(namespace, group, name)?;
        let own = service_sources(cx, key.parts()).await?.own;
        let row = UsedService { evidence, key: &key, own: &own, clusters }.check();

        match dubbo_interface(name) {
            Some(interface) if row.local_count + row.remote_count == 0 => {
                absent.push((interface, row));
            }
            interface => {
                found_interfaces.extend(interface);
                rows.push(row);
            }
        }
    }

    // A Dubbo consumer subscribes to several forms of an interface's name, and listens to its
    // mapping. It needs only one of them.
    for interface in &evidence.usage.interfaces {
        if found_interfaces.insert(interface.as_str()) {
            rows.extend(dubbo::check_mapping(evidence, namespace, interface));
        }
    }
    absent.retain(|(interface, _)| !found_interfaces.contains(interface));
    rows.extend(absent.into_iter().map(|(_, row)| row));
    Ok(rows)
}
