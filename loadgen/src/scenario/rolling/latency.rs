//! The time that isolated changes, and those of a staggered deployment, take to each subscriber.

use super::Deployment;
use crate::report::Report;
use crate::series::Series;
use std::sync::atomic::Ordering;

pub(super) struct ChangeLatencies<'a> {
    deployment: &'a Deployment,
    /// Per subscriber, the number of isolated changes that it has received.
    sequences: Vec<u64>,
    /// Per subscriber and instance, whether it has received the removal or the addition.
    received: Vec<Vec<bool>>,
    isolated: Series,
    removals: Series,
    additions: Series,
}

impl<'a> ChangeLatencies<'a> {
    pub(super) fn new(deployment: &'a Deployment, clients: usize) -> Self {
        Self {
            deployment,
            sequences: vec![0; clients],
            received: vec![vec![false; deployment.changed_ns.len()]; clients],
            isolated: Series::default(),
            removals: Series::default(),
            additions: Series::default(),
        }
    }

    /// Records the changes that a list shows to a client for the first time. `sequence` is the
    /// highest in the list, and `listed` has a flag per old and new instance.
    pub(super) fn record(&mut self, client: usize, sequence: u64, listed: &[bool], now_ns: u64) {
        let known = &mut self.sequences[client];
        let sent = self.deployment.isolated_ns.iter().take(sequence as usize);
        for sent_ns in sent.skip(*known as usize) {
            self.isolated.record(now_ns, now_ns.saturating_sub(sent_ns.load(Ordering::SeqCst)));
        }
        *known = sequence.max(*known);

        for (instance, is_received) in self.received[client].iter_mut().enumerate() {
            let sent_ns = self.deployment.changed_ns[instance].load(Ordering::SeqCst);
            let is_new = instance >= listed.len() / 2;
            if sent_ns > 0 && !*is_received && listed[instance] == is_new {
                *is_received = true;
                let series = if is_new { &mut self.additions } else { &mut self.removals };
                series.record(now_ns, now_ns.saturating_sub(sent_ns));
            }
        }
    }

    pub(super) fn report(&self, report: &mut Report) {
        report.add_series("isolated", "isolated change to each subscriber", &self.isolated);
        report.add_series("removal", "removal to each subscriber", &self.removals);
        report.add_series("addition", "addition to each subscriber", &self.additions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_counts_once_from_its_own_start() {
        let deployment = Deployment {
            isolated_ns: vec![10.into()],
            changed_ns: vec![200.into(), 100.into()],
            ..Deployment::default()
        };
        let mut latencies = ChangeLatencies::new(&deployment, 1);
        latencies.record(0, 1, &[true, false], 15);
        latencies.record(0, 1, &[true, true], 230);
        latencies.record(0, 0, &[false, true], 270);
        latencies.record(0, 0, &[false, true], 900);

        let ChangeLatencies { isolated, additions, removals, .. } = &latencies;
        let histograms = [isolated, additions, removals].map(Series::total_histogram);
        assert_eq!(histograms.map(|it| (it.len(), it.max())), [(1, 5), (1, 130), (1, 70)]);
    }
}
