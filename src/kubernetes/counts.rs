//! Counters for the metrics.

use super::problems::Problems;
use nacre_node::telemetry::tally::{GaugeFamily, Tallied, Tally};

#[derive(Debug)]
pub struct Counts {
    /// Complete lists of all objects of a kind.
    pub lists: Tally,
    pub events: Tally,
    /// Failed list and watch requests.
    pub failures: Tally,
    /// Services that were reconciled in nacre, and in Kubernetes.
    pub imported: Tally,
    pub exported: Tally,
    /// Services that failed to reconcile, and are retried.
    pub not_imported: Tally,
    pub not_exported: Tally,
    pub problems: Problems,
}

impl Default for Counts {
    fn default() -> Self {
        const FROM: &str = "nacre_kubernetes_requests";
        const HELP: &str = "Lists, events and failures of Kubernetes watches";
        const SYNCS: &str = "nacre_kubernetes_syncs";
        const SYNCS_HELP: &str =
            "Service reconciliations in nacre (here) and in Kubernetes; refused ones are retried";
        let from = |what| Tally::new(FROM, HELP, [("what", what)]);
        let syncs =
            |side, outcome| Tally::new(SYNCS, SYNCS_HELP, [("side", side), ("outcome", outcome)]);
        Self {
            lists: from("list"),
            events: from("event"),
            failures: from("failure"),
            imported: syncs("here", "done"),
            exported: syncs("kubernetes", "done"),
            not_imported: syncs("here", "refused"),
            not_exported: syncs("kubernetes", "refused"),
            problems: Problems::default(),
        }
    }
}

impl Tallied for Counts {
    fn tallies(&self) -> Vec<&Tally> {
        let requests = [&self.lists, &self.events, &self.failures];
        let syncs = [&self.imported, &self.exported, &self.not_imported, &self.not_exported];
        [&requests[..], &syncs[..]].concat()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        self.problems.gauges()
    }
}
