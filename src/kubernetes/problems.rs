//! The gauge that names the objects which are not in sync.

use super::limits::PROBLEM_SERIES_MAX;
use super::objects::Kind;
use super::turn::Turn;
use crate::telemetry::tally::GaugeFamily;
use arc_swap::ArcSwap;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The threads that report problems.
#[derive(Debug, Clone, Copy)]
pub enum Job {
    Import,
    Discovery,
    Publish,
    Config,
}

/// The label value of each [`Job`].
const JOBS: [&str; 4] = ["import", "discovery", "publish", "config"];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub kind: Kind,
    /// `namespace/name`.
    pub object: String,
    /// `error`, `conflict` or `deletion_paused`.
    pub reason: &'static str,
}

impl Problem {
    pub fn error(kind: Kind, object: &str) -> Self {
        Self { kind, object: object.to_owned(), reason: "error" }
    }
}

#[derive(Debug, Default)]
pub struct Problems {
    /// Reports count only in the term in which they were made.
    pub turn: Arc<Turn>,
    reports: [ArcSwap<(u64, BTreeSet<Problem>)>; JOBS.len()],
}

impl Problems {
    /// Replaces the problems of a job.
    pub fn report(&self, job: Job, term: u64, problems: impl Iterator<Item = Problem>) {
        self.reports[job as usize].store(Arc::new((term, problems.collect())));
    }

    pub fn gauges(&self) -> Vec<GaugeFamily> {
        let (mut totals, mut named) = (Vec::new(), Vec::new());
        for (job, report) in JOBS.iter().zip(&self.reports) {
            let (report, sync) = (report.load(), ("sync", (*job).to_owned()));
            let problems = report.1.iter().filter(|_| report.0 == self.turn.now());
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
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_limited_and_end_with_the_term() {
        let problems = Problems::default();
        problems.turn.set(Some(1));
        let many = (0..=PROBLEM_SERIES_MAX).map(|n| Problem::error(Kind::Service, &n.to_string()));
        problems.report(Job::Import, 1, many);
        let gauges = problems.gauges();
        assert_eq!(gauges[0].series[0].1, PROBLEM_SERIES_MAX as u64 + 1);
        assert_eq!(gauges[1].series.len(), PROBLEM_SERIES_MAX);
        problems.turn.set(None);
        assert!(problems.gauges()[1].series.is_empty());
    }
}
