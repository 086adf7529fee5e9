//! Tracks the objects that are out of sync, for the metrics and the alerts of `nacre status`.

use super::leader_term::LeaderTerm;
use super::limits::{ALERT_OBJECTS_MAX, PROBLEM_SERIES_MAX};
use super::objects::Kind;
use arc_swap::ArcSwap;
use nacre_node::telemetry::members::Check;
use nacre_node::telemetry::shared_counter::GaugeFamily;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The reconciler threads that report problems.
#[derive(Debug, Clone, Copy)]
pub enum SyncJob {
    Import,
    Discovery,
    Publish,
    Config,
}

const JOB_LABELS: [&str; 4] = ["import", "discovery", "publish", "config"];

pub const DELETION_PAUSED: &str = "deletion_paused";
pub const OTHER_CLUSTER: &str = "other_cluster";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub kind: Kind,
    /// The Kubernetes object, as `namespace/name`.
    pub object: String,
    /// Why the object is out of sync: `error`, `conflict`, `deletion_paused` or `other_cluster`.
    pub reason: &'static str,
}

impl Problem {
    pub fn error(kind: Kind, object: &str) -> Self {
        Self { kind, object: object.to_owned(), reason: "error" }
    }
}

#[derive(Debug, Default)]
pub struct ProblemTracker {
    /// The current leader term. Reports from other terms are ignored.
    pub leader: Arc<LeaderTerm>,
    reports: [ArcSwap<(u64, BTreeSet<Problem>)>; JOB_LABELS.len()],
    /// The errors of failing watches, by watch ID. Only the I/O thread writes them.
    watch_errors: ArcSwap<BTreeMap<usize, String>>,
    /// For each job, whether an operator has confirmed its paused deletions.
    confirmations: [AtomicBool; JOB_LABELS.len()],
}

impl ProblemTracker {
    pub fn report(&self, job: SyncJob, term: u64, problems: impl Iterator<Item = Problem>) {
        self.reports[job as usize].store(Arc::new((term, problems.collect())));
    }

    /// Sets or clears the error of a Kubernetes watch. Returns whether the error has changed.
    pub fn set_watch_error(&self, id: usize, error: Option<String>) -> bool {
        if self.watch_errors.load().get(&id) == error.as_ref() {
            return false;
        }
        let mut errors = BTreeMap::clone(&self.watch_errors.load());
        match error {
            Some(error) => errors.insert(id, error),
            None => errors.remove(&id),
        };
        self.watch_errors.store(Arc::new(errors));
        true
    }

    pub fn clear_watch_errors(&self) {
        self.watch_errors.store(Arc::default());
    }

    /// Confirms the paused deletions of services, and returns their number.
    pub fn confirm_deletions(&self) -> usize {
        let mut total = 0;
        for job in [SyncJob::Import, SyncJob::Discovery, SyncJob::Publish] {
            let report = self.reports[job as usize].load();
            let paused = report.1.iter().filter(|it| it.reason == DELETION_PAUSED).count();
            if paused > 0 && report.0 == self.leader.current_term() {
                self.confirmations[job as usize].store(true, Relaxed);
                total += paused;
            }
        }
        total
    }

    pub fn take_deletion_confirmation(&self, job: SyncJob) -> bool {
        self.confirmations[job as usize].swap(false, Relaxed)
    }

    /// Returns each alert's check and message; `None` means that the alert is cleared.
    pub fn alerts(&self) -> [(Check, Option<String>); 5] {
        let errors = self.watch_errors.load();
        let watches = errors
            .values()
            .next()
            .map(|first| format!("{} Kubernetes watches are failing; {first}", errors.len()));
        [
            (Check::KubernetesApi, watches),
            (Check::KubernetesImport, self.alert(SyncJob::Import)),
            (Check::KubernetesDiscovery, self.alert(SyncJob::Discovery)),
            (Check::KubernetesPublish, self.alert(SyncJob::Publish)),
            (Check::KubernetesConfig, self.alert(SyncJob::Config)),
        ]
    }

    fn alert(&self, job: SyncJob) -> Option<String> {
        let report = self.reports[job as usize].load();
        let (term, problems) = &**report;
        if *term != self.leader.current_term() || problems.is_empty() {
            return None;
        }
        let describe = |it: &Problem| format!("{} {} ({})", it.kind.name(), it.object, it.reason);
        let mut names: Vec<_> = problems.iter().take(ALERT_OBJECTS_MAX).map(describe).collect();
        if problems.len() > names.len() {
            names.push(format!("and {} more", problems.len() - names.len()));
        }
        let remedy = match job {
            _ if problems.iter().any(|it| it.reason == OTHER_CLUSTER) => {
                "another nacre cluster syncs the resource; disable the sync in one of them"
            }
            SyncJob::Config => "see the status of the DynamicConfiguration",
            _ if problems.iter().any(|it| it.reason == DELETION_PAUSED) => {
                "if the deletions are intended, run `nacre kubernetes confirm-deletions`"
            }
            _ => "see the log",
        };
        let (job, names) = (JOB_LABELS[job as usize], names.join(", "));
        Some(format!("Kubernetes {job} is out of sync: {names}; {remedy}"))
    }

    pub fn gauges(&self) -> Vec<GaugeFamily> {
        let (mut totals, mut named) = (Vec::new(), Vec::new());
        for (job, report) in JOB_LABELS.iter().zip(&self.reports) {
            let (report, sync) = (report.load(), ("sync", (*job).to_owned()));
            let problems = report.1.iter().filter(|_| report.0 == self.leader.current_term());
            totals.push((vec![sync.clone()], problems.clone().count() as u64));
            for Problem { kind, object, reason } in problems.take(PROBLEM_SERIES_MAX) {
                let (kind, reason) = (kind.name().to_owned(), (*reason).to_owned());
                let object = ("object", object.clone());
                named.push((vec![sync.clone(), ("kind", kind), object, ("reason", reason)], 1));
            }
        }
        vec![
            GaugeFamily {
                name: "nacre_kubernetes_problems",
                help: "Problems that keep Kubernetes objects out of sync",
                series: totals,
            },
            GaugeFamily {
                name: "nacre_kubernetes_object_problem",
                help: "1 for each Kubernetes object that is out of sync, with the reason",
                series: named,
            },
            GaugeFamily {
                name: "nacre_kubernetes_failing_watches",
                help: "Kubernetes watches whose last request failed",
                series: vec![(Vec::new(), self.watch_errors.load().len() as u64)],
            },
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_series_are_capped_and_cleared_when_leadership_ends() {
        let problems = ProblemTracker::default();
        problems.leader.set_term(Some(1));
        let many = (0..=PROBLEM_SERIES_MAX).map(|n| Problem::error(Kind::Service, &n.to_string()));
        problems.report(SyncJob::Import, 1, many);
        let gauges = problems.gauges();
        assert_eq!(gauges[0].series[0].1, PROBLEM_SERIES_MAX as u64 + 1);
        assert_eq!(gauges[1].series.len(), PROBLEM_SERIES_MAX);
        problems.leader.set_term(None);
        assert!(problems.gauges()[1].series.is_empty());
    }
}
