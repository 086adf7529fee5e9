//! Collects what the gate has observed in a stage. No decision depends on it.

use super::application::Round;
use nacre_shards::config::change::finding::{Finding, FindingCode, abbreviate};
use nacre_shards::config::change::metrics::{MetricResult, Reading};
use nacre_shards::config::change::observation::{Client, SignalKind};
use nacre_shards::config::change::{Change, EventKind};
use std::collections::BTreeSet;

/// The positions of the selected clients that have read the new content before they listened.
#[derive(Debug, Default)]
pub(super) struct EvidenceCollector {
    readers: BTreeSet<u64>,
}

impl EvidenceCollector {
    /// Applies an observation, and returns the facts of the current stage.
    pub fn observe(
        &mut self,
        change: &Change,
        round: &Round<'_>,
        metrics: Option<&MetricResult>,
    ) -> Vec<Finding> {
        if change.progress.stage == 0 {
            return Vec::new();
        }

        let reads = round.signals.iter().filter(|it| it.0 == SignalKind::InitialRead);
        let positions = reads.filter_map(|(_, _, client)| Some(change.position_of((*client)?)));
        self.readers.extend(positions.filter(|it| round.selection.contains(*it)));

        let mut facts = self.describe_applications(change, round);
        facts.extend(describe_check(change));
        facts.extend(describe_conditions(change, metrics));
        if change.extras.check.is_none() && change.conditions().is_empty() {
            facts.push(Finding::new(FindingCode::WatchedOnlyCrashes, &[]));
        }
        facts
    }

    fn describe_applications(&self, change: &Change, round: &Round<'_>) -> Vec<Finding> {
        let count = |number: &dyn Fn(u64, &Client) -> u32| -> u32 {
            let clients = round.observed.clients.iter();
            clients
                .filter(|(at, client)| round.selection.contains(**at) && client.has_new_content())
                .map(|(at, client)| number(*at, client))
                .sum()
        };

        let received = count(&|_, it| it.applications);
        let registered = count(&|_, it| it.applications.min(it.instances));

        // Another program on the same host may have read the config, so the connection must be new.
        let since_ms = Some(change.started_ms());
        let started =
            count(&|at, it| (self.readers.contains(&at) && it.connected_ms >= since_ms).into());

        let total = round.observed.applications();
        let starts = match started {
            0 => Finding::new(FindingCode::NoneStarted, &[]),
            _ => Finding::new(FindingCode::Started, &[&started]),
        };
        vec![Finding::new(FindingCode::Received, &[&received, &total, &registered]), starts]
    }
}

fn describe_check(change: &Change) -> Option<Finding> {
    change.extras.check.as_ref()?;
    if change.awaits_check() {
        return Some(Finding::new(FindingCode::CheckPending, &[]));
    }
    change.events.iter().rfind(|event| event.kind == EventKind::CheckPassed)?.finding.clone()
}

fn describe_conditions(change: &Change, metrics: Option<&MetricResult>) -> Vec<Finding> {
    let current = metrics.filter(|result| result.stage == change.progress.stage);
    let describe = |index: u32| {
        let own = current.iter().flat_map(|it| &it.readings).filter(|it| it.condition == index);
        let held = abbreviate(own.filter(|it| it.reading == Reading::Holds).map(|it| &it.name));

        match held.is_empty() {
            true => Finding::new(FindingCode::ConditionUnconfirmed, &[&(index + 1)]),
            false => Finding::new(FindingCode::ConditionHeld, &[&(index + 1), &held]),
        }
    };
    (0..change.conditions().len() as u32).map(describe).collect()
}
