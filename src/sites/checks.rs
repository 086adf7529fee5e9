//! Continuously checks the links to mirrors, and the failover of the namespaces that use them.

use crate::limits::{CHECK_INTERVAL, PAUSE_FACTOR};
use crate::state::SiteState;
use nacre_control::context::Context;
use nacre_control::failover::check_failover;
use nacre_control::link_problems::{broken_link, link_problem};
use nacre_messages::sites::MirrorStatus;
use nacre_messages::verdict::Verdict;
use nacre_node::telemetry::shared_counter::GaugeFamily;
use nacre_runtime::executor::{now, sleep};
use nacre_shards::config::sharing::Sharing;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::table::Tables;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The result of a namespace's last failover check.
#[derive(Debug)]
pub struct CheckSummary {
    namespace: String,
    verdict: Verdict,
    /// The number of services by verdict and cause.
    counts: BTreeMap<(Verdict, String), u64>,
}

/// Marks the current mirrors that cannot supply one of their links as failing.
pub fn report_broken_links(sharing: &Sharing, statuses: &mut [MirrorStatus]) {
    let rules = &sharing.rules;
    for link in rules.linking_namespaces().flat_map(|it| rules.links_of(it)) {
        for source in &link.sources {
            let status = statuses.iter_mut().find(|it| it.namespace_id == source.namespace);
            if let Some(status) = status.filter(|it| it.state == "current")
                && let Some(problem) = link_problem(sharing, link, source)
            {
                let name = format!("{}/{}", link.header.namespace, link.header.name);
                status.state = "failing".to_owned();
                status.set_reason(Some(broken_link(&name, problem)));
            }
        }
    }
}

/// The namespaces that are meant to fail over, even if their link or their mirror was deleted.
fn checked_namespaces(sharing: &Sharing) -> BTreeSet<String> {
    let rules = &sharing.rules;
    let mut found = BTreeSet::new();
    if rules.sites.sites.is_empty() {
        return found;
    }

    for link in rules.linking_namespaces().flat_map(|it| rules.links_of(it)) {
        let may_use_mirror = link.sources.iter().any(|source| {
            rules.mirror(&source.namespace).is_some() || !rules.is_exported_for_link(link, source)
        });
        if link.header.kind == Kind::Service && may_use_mirror {
            found.insert(link.header.namespace.clone());
        }
    }

    for mirror in rules.sites.mirrors.values() {
        let exports = sharing.origin_exports(&mirror.namespace).unwrap_or_default();
        if exports.iter().any(|it| it.kind == Kind::Service) {
            found.extend(mirror.consumers.iter().filter(|it| !it.contains('*')).cloned());
        }
    }
    found
}

/// Keeps the failover metrics current. Never returns.
pub async fn check_continuously(cx: Context, tables: Arc<Tables>, state: Arc<SiteState>) {
    loop {
        let started_at = now();
        let namespaces = checked_namespaces(&tables.sharing().load());

        let mut summaries = Vec::new();
        for namespace in namespaces {
            let check = check_failover(&cx, namespace.clone()).await.ok();
            let verdict = check.as_ref().map_or(Verdict::Unknown, |it| it.verdict);

            let mut counts = BTreeMap::new();
            for service in check.into_iter().flat_map(|it| it.services) {
                *counts.entry((service.verdict, service.cause)).or_default() += 1;
            }
            summaries.push(CheckSummary { namespace, verdict, counts });
        }

        state.checks.store(Arc::new(summaries));
        let pause = (now() - started_at) * PAUSE_FACTOR;
        sleep(pause.clamp(CHECK_INTERVAL, CHECK_INTERVAL * PAUSE_FACTOR)).await;
    }
}

pub fn gauges(summaries: &[CheckSummary]) -> [GaugeFamily; 2] {
    let mut verdicts = Vec::new();
    let mut services = Vec::new();
    for summary in summaries {
        let labels = |verdict: Verdict| {
            vec![("namespace", summary.namespace.clone()), ("verdict", verdict.name().to_owned())]
        };

        verdicts.extend(Verdict::ALL.map(|it| (labels(it), u64::from(it == summary.verdict))));
        for ((verdict, cause), count) in &summary.counts {
            services.push(([labels(*verdict), vec![("cause", cause.clone())]].concat(), *count));
        }
    }

    [
        GaugeFamily {
            name: "nacre_failover_verdict",
            help: "1 for whether other sites could take over a namespace's services",
            series: verdicts,
        },
        GaugeFamily {
            name: "nacre_failover_services",
            help: "Services that clients use, by whether other sites could take over, and why not",
            series: services,
        },
    ]
}
