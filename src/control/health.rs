//! The cluster's health. One task on each node assesses it; the CLI, the console and the metrics
//! read the result.

pub mod monitor;
mod retention;
mod settings;

use arc_swap::ArcSwapOption;
use futures_lite::future;
use futures_util::task::AtomicWaker;
use nacre_messages::expiry::Expiry;
use nacre_messages::health::{Check, ClusterHealth, HealthFinding};
use nacre_messages::verdict::Verdict;
use nacre_node::telemetry::common_settings::SettingFingerprint;
use nacre_node::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use nacre_runtime::executor::{now, sleep, tick};
use nacre_shards::retention::RetentionValues;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

/// The time between two assessments that no request asks for.
const INTERVAL: Duration = Duration::from_secs(5);

/// An older assessment is no evidence: the task that makes them is stuck.
const AGE_MAX: Duration = Duration::from_secs(20);

/// Each of these checks has an alert rule, whose series exists also while it passes.
const ALERTED_CHECKS: [Check; 3] = [Check::Database, Check::KeyService, Check::Ldap];

const WEBHOOK_CHECKS: [Check; 3] =
    [Check::WebhookDelivery, Check::WebhookFilter, Check::WebhookSettings];

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// One node's part of an assessment.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NodeHealth {
    pub findings: Vec<HealthFinding>,
    pub settings: BTreeMap<String, SettingFingerprint>,
    /// Separate from `settings`, because a difference is only a warning.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub webhooks: BTreeMap<String, SettingFingerprint>,
    /// `None` if the node has not responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionValues>,
    /// The node's certificates and CAs; `None` if it has not reported them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<Vec<Expiry>>,
}

#[derive(Debug)]
pub struct Assessment {
    started_at: Instant,
    pub cluster: ClusterHealth,
    /// The checks that fail or warn on this node.
    failing_checks: BTreeSet<String>,
}

/// The latest assessment, shared by all cores.
#[derive(Debug, Default)]
pub struct HealthState {
    latest: ArcSwapOption<Assessment>,
    is_requested: AtomicBool,
    assessor: AtomicWaker,
}

impl HealthState {
    /// Returns the latest assessment, unless it is too old to be evidence.
    pub fn latest(&self) -> Option<Arc<Assessment>> {
        self.latest.load_full().filter(|it| now() < it.started_at + AGE_MAX)
    }

    /// Waits for an assessment that starts after this call. Concurrent callers share it.
    pub async fn refresh(&self, timeout: Duration) -> Option<Arc<Assessment>> {
        let requested_at = now();
        self.is_requested.store(true, Ordering::SeqCst);
        self.assessor.wake();

        while now() < requested_at + timeout {
            sleep(POLL_INTERVAL).await;
            if let Some(fresh) = self.latest().filter(|it| it.started_at >= requested_at) {
                return Some(fresh);
            }
        }
        None
    }

    /// Waits until an assessment is requested or due.
    pub(crate) async fn wait_until_due(&self) {
        let requested = future::poll_fn(|context| {
            self.assessor.register(context.waker());
            if self.is_requested.swap(false, Ordering::SeqCst) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        future::or(requested, async {
            tick(INTERVAL).await;
        })
        .await
    }

    /// Combines the reports of all members. The first is that of this node.
    pub(crate) fn publish(
        &self,
        started_at: Instant,
        reports: &[(String, NodeHealth)],
        expiry: Vec<Expiry>,
    ) {
        let mut findings: Vec<HealthFinding> = Vec::new();
        for (node, report) in reports {
            for finding in &report.findings {
                let is_new = if finding.is(Check::WebhookFilter) {
                    // Nodes with the same filter report the same problem.
                    !findings.contains(finding)
                } else if finding.is(Check::History) {
                    // All nodes have the same history.
                    !findings.iter().any(|it| it.is(Check::History))
                } else {
                    findings.push(finding.clone().on_node(node));
                    continue;
                };
                if is_new {
                    findings.push(finding.clone());
                }
            }
        }

        findings.sort_by(|one, other| one.node.cmp(&other.node));

        findings.extend(settings::compare(reports));
        findings.extend(settings::compare_webhooks(reports));
        findings.extend(retention::compare_memory(reports));

        let local = reports.iter().take(1).flat_map(|(_, report)| &report.findings);
        let failing = local.filter(|it| it.verdict == Verdict::No || it.is_warning());
        let failing_checks = failing.map(|it| it.name().to_owned()).collect();

        let cluster = ClusterHealth { expiry, ..ClusterHealth::new(findings) };
        self.latest.store(Some(Arc::new(Assessment { started_at, cluster, failing_checks })));
    }
}

impl MetricSource for HealthState {
    fn counters(&self) -> Vec<&SharedCounter> {
        Vec::new()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        let latest = self.latest();
        let current = latest.as_ref().map_or(Verdict::Unknown, |it| it.cluster.verdict);
        let series = Verdict::ALL
            .map(|it| (vec![("verdict", it.name().to_owned())], u64::from(it == current)));
        let mut families = vec![GaugeFamily {
            name: "nacre_cluster_healthy",
            help: "1 for this node's verdict on the health of the whole cluster",
            series: series.into(),
        }];

        families.extend(latest.as_ref().map(|it| check_gauges(&it.failing_checks)));
        families.extend(latest.map(|it| webhook_warnings(&it.cluster)));
        families
    }
}

fn check_gauges(failing: &BTreeSet<String>) -> GaugeFamily {
    let checks: BTreeSet<_> =
        failing.iter().map(String::as_str).chain(ALERTED_CHECKS.map(Check::name)).collect();
    let series =
        |check: &str| (vec![("check", check.to_owned())], u64::from(failing.contains(check)));
    GaugeFamily {
        name: "nacre_check_failing",
        help: "1 for each check of nacre status that fails or warns on this node",
        series: checks.into_iter().map(series).collect(),
    }
}

fn webhook_warnings(health: &ClusterHealth) -> GaugeFamily {
    let count = |check| health.findings.iter().filter(|it| it.is(check)).count() as u64;
    let series =
        WEBHOOK_CHECKS.map(|check| (vec![("check", check.name().to_owned())], count(check)));
    GaugeFamily {
        name: "nacre_webhook_warnings",
        help: "Problems of the webhooks of all nodes; they do not affect the verdict",
        series: series.into(),
    }
}
