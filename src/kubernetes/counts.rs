//! Counters for the metrics.

use super::problems::ProblemTracker;
use nacre_node::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};

#[derive(Debug)]
pub struct SyncCounters {
    /// Number of completed list requests for all objects of a kind.
    pub lists: SharedCounter,
    pub events: SharedCounter,
    pub failures: SharedCounter,
    /// Services reconciled into nacre; `exported` counts those reconciled into Kubernetes.
    pub imported: SharedCounter,
    pub exported: SharedCounter,
    /// Services that failed to reconcile, and are retried.
    pub not_imported: SharedCounter,
    pub not_exported: SharedCounter,
    pub problems: ProblemTracker,
}

impl Default for SyncCounters {
    fn default() -> Self {
        const REQUESTS: &str = "nacre_kubernetes_requests";
        const HELP: &str = "Lists, events and failures of Kubernetes watches";
        const SYNCS: &str = "nacre_kubernetes_syncs";
        const SYNCS_HELP: &str =
            "Service reconciliations in nacre (here) and in Kubernetes; refused ones are retried";
        let from = |what| SharedCounter::new(REQUESTS, HELP, [("what", what)]);
        let syncs = |side, outcome| {
            SharedCounter::new(SYNCS, SYNCS_HELP, [("side", side), ("outcome", outcome)])
        };
        Self {
            lists: from("list"),
            events: from("event"),
            failures: from("failure"),
            imported: syncs("here", "done"),
            exported: syncs("kubernetes", "done"),
            not_imported: syncs("here", "refused"),
            not_exported: syncs("kubernetes", "refused"),
            problems: ProblemTracker::default(),
        }
    }
}

impl MetricSource for SyncCounters {
    fn counters(&self) -> Vec<&SharedCounter> {
        let requests = [&self.lists, &self.events, &self.failures];
        let syncs = [&self.imported, &self.exported, &self.not_imported, &self.not_exported];
        [&requests[..], &syncs[..]].concat()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        self.problems.gauges()
    }
}
