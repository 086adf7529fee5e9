//! Decides the next step of a rollout from observations of its clients. It does no I/O.
//!
//! A stage passes after an undisturbed bake time, and a change is rolled back when failures
//! accumulate. Whatever has neither kind of evidence waits. Each service is judged by itself.

mod application;
mod choice;
mod evidence;
mod group;
mod metrics;
mod restarts;
mod runner;

use application::Round;
use evidence::EvidenceCollector;
use group::Group;
use metrics::{MetricHistory, Verdict};
use nacre_shards::config::change::finding::{Finding, FindingCode, abbreviate};
use nacre_shards::config::change::limits::{SELECTED_MAX, SUBJECTS_MAX};
use nacre_shards::config::change::metrics::MetricResult;
use nacre_shards::config::change::observation::{Observation, Signal};
use nacre_shards::config::change::plan::StageSize;
use nacre_shards::config::change::record::{Failures, GateRecord};
use nacre_shards::config::change::selection::Selection;
use nacre_shards::config::change::step::Step;
use nacre_shards::config::change::{Change, ChangeState, Reason};
use nacre_types::absence::RECONNECT_GRACE_MS;
use runner::RunnerWatch;
use std::collections::{BTreeMap, BTreeSet};

/// A stage that is still disturbed after this many bake times is paused.
const BAKE_TIMES_MAX: u64 = 3;

/// How long a gate must keep failing before the rollout is paused.
const PAUSE_AFTER_MS: u64 = 10_000;

/// Cap on the time credited between two observations, so a leader stall does not advance a rollout.
const INTERVAL_MS_MAX: u64 = 3_000;

/// The shortest time between two steps that only update the baselines.
const BASELINE_INTERVAL_MS: u64 = 5_000;

/// A step to propose, with its explanation.
pub type Decision = (Step, Option<Finding>);

pub struct GateInput<'a> {
    pub change: &'a Change,
    pub observed: &'a Observation,
    pub metrics: Option<&'a MetricResult>,
    /// The ID of this cluster, as in the change's `RolloutProgress::cluster`.
    pub cluster: u64,
    /// From a monotonic clock.
    pub now_ms: u64,
}

/// The state of a rollout's current stage at the last observation.
#[derive(Debug, Clone, Default)]
pub struct GateStatus {
    pub remaining_ms: u64,
    /// Why the bake time is not running.
    pub blocker: Option<Finding>,
    /// Whether the selected applications have the content, and their check has not passed.
    pub is_check_due: bool,
    /// What has been observed in the stage.
    pub facts: Vec<Finding>,
}

/// The leader's memory of a rollout. A new leader has only its [`GateRecord`] and its baselines,
/// and restarts the stage's bake time.
#[derive(Debug, Default)]
pub struct RolloutGate {
    last_ms: u64,
    /// The sum of the credited intervals. `None` before the first observation.
    clock_ms: Option<u64>,
    grace_until_ms: u64,
    /// By subject ID.
    groups: BTreeMap<u64, Group>,
    signals: BTreeSet<Signal>,
    /// The failed applications that no group lists, such as those of previous leaders.
    other_failed: u32,
    metrics: MetricHistory,
    runner: RunnerWatch,
    evidence: EvidenceCollector,
    baselines_ms: u64,
    stage: StageTimers,
    status: GateStatus,
}

#[derive(Debug, Default)]
struct StageTimers {
    number: u32,
    /// The time with complete data.
    baked_ms: u64,
    /// The value of `baked_ms` when a condition was last violated.
    violated_ms: u64,
    /// The value of `baked_ms` when the check was last running.
    checked_ms: u64,
    was_baking: bool,
    baked_at_ms: Option<u64>,
    blocked_since_ms: Option<u64>,
    last_reason: Option<Reason>,
}

impl RolloutGate {
    pub fn new(change: &Change, now_ms: u64) -> Self {
        let number = change.progress.stage;
        Self {
            last_ms: now_ms,
            grace_until_ms: now_ms + if number > 0 { RECONNECT_GRACE_MS } else { 0 },
            stage: StageTimers { number, ..StageTimers::default() },
            status: GateStatus { remaining_ms: change.bake_ms(), ..GateStatus::default() },
            ..Self::default()
        }
    }

    pub fn status(&self) -> &GateStatus {
        &self.status
    }

    /// What to replicate with the next step.
    pub fn record(&self) -> Option<GateRecord> {
        let failed: BTreeSet<_> = self.groups.values().flat_map(|it| it.failed.keys()).collect();
        let groups = self.groups.iter().filter(|(_, it)| it.failures != Failures::default());
        let failures = groups.map(|(id, it)| Failures { subject: *id, ..it.failures });

        self.clock_ms.map(|_| GateRecord {
            failed_applications: self.other_failed + failed.len() as u32,
            failures: failures.take(SUBJECTS_MAX).collect(),
            coverage: self.metrics.coverage().take(SUBJECTS_MAX).collect(),
        })
    }

    /// Applies an observation, and returns the step to propose. If that step is not committed, a
    /// later call returns it again.
    pub fn next_step(&mut self, input: &GateInput<'_>) -> Option<Decision> {
        let GateInput { change, observed, now_ms, .. } = *input;
        let progress = &change.progress;
        let elapsed_ms = self.advance_clock(input);
        self.status.is_check_due = false;

        if progress.cluster != 0 && progress.cluster != input.cluster {
            let finding = Finding::new(FindingCode::Restored, &[]);
            self.status.blocker = Some(finding.clone());
            let pause = (Step::Pause { reason: Reason::Restored }, Some(finding));
            return (progress.pause_reason != Some(Reason::Restored)).then_some(pause);
        }

        let clock_ms = self.clock_ms.filter(|_| progress.stage > 0).map(|ms| ms + elapsed_ms);
        if clock_ms.is_none() {
            self.load(change, observed);
        }
        self.runner.observe(change, now_ms);

        let known = std::mem::replace(&mut self.signals, observed.signals.clone());
        let signals = observed.signals.iter().filter(|it| !known.contains(it)).flat_map(|it| {
            [Some(&it.client), None].map(|client| (it.kind, &*it.client.address, client))
        });
        let selection = &progress.selection.clone().unwrap_or_else(|| adopt(change, observed));
        let round = &Round {
            observed,
            selection,
            signals: &signals.collect(),
            now_ms: *self.clock_ms.insert(clock_ms.unwrap_or(0)),
            bake_ms: change.bake_ms(),
            replace_ms: change.plan.as_ref().map_or(0, |it| u64::from(it.replace_seconds) * 1_000),
            may_reconnect: now_ms < self.grace_until_ms,
            has_check_started: self.runner.has_started,
            is_check_running: self.runner.is_running,
        };
        self.track(round);
        self.status.facts = self.evidence.observe(change, round, input.metrics);
        self.judge(input, round, elapsed_ms)
    }

    fn judge(
        &mut self,
        input: &GateInput<'_>,
        round: &Round<'_>,
        elapsed_ms: u64,
    ) -> Option<Decision> {
        let GateInput { change, observed, now_ms, .. } = *input;
        let progress = &change.progress;

        if let Some(finding) = self.find_failure(round) {
            return Some((Step::RollBack, Some(finding)));
        }
        let (no_metrics, violation) = match self.metrics.judge(change, input.metrics, now_ms) {
            Verdict::Holds => (None, None),
            Verdict::NoData(finding) => (Some(finding), None),
            Verdict::Pending(finding) => (None, Some(finding)),
            Verdict::Failed(finding) => return Some((Step::RollBackOnCondition, Some(finding))),
        };

        if progress.is_advance_requested {
            self.groups.values_mut().for_each(Group::accept_losses);
            return Some(self.next_stage(change, round).0);
        }
        if progress.stage > 0 && progress.selection.is_none() && observed.is_complete() {
            return Some((self.select(round.selection.clone(), false), None));
        }

        // Missing applications explain missing listeners and metrics.
        let loss = self.describe_losses(|group| group.missing() > group.exceptions());
        let loss = loss.or_else(|| self.groups.values().find_map(describe_lost_majority));
        let no_evidence = self.missing_evidence(change, round);
        self.status.is_check_due = change.awaits_check()
            && loss.is_none()
            && no_evidence.is_none()
            && !progress.needs_manual_resume();

        let no_evidence = no_evidence.or(no_metrics);
        let no_data = observed.missing_data().or(no_evidence.filter(|_| loss.is_none()));

        let is_baking = no_data.is_none() && !progress.needs_manual_resume();
        if std::mem::replace(&mut self.stage.was_baking, is_baking) && is_baking {
            self.stage.baked_ms += elapsed_ms;
        }
        if round.is_check_running {
            self.stage.checked_ms = self.stage.baked_ms;
        }
        if violation.is_some() {
            self.stage.violated_ms = self.stage.baked_ms;
        }

        let decision = self.bake(input, round, no_data, loss.or(violation));
        decision.or_else(|| self.maintain_selection(change, round))
    }

    /// Returns the time to credit since the last observation.
    fn advance_clock(&mut self, input: &GateInput<'_>) -> u64 {
        let elapsed_ms = input.now_ms.saturating_sub(self.last_ms).clamp(1, INTERVAL_MS_MAX);
        self.last_ms = input.now_ms;

        let number = input.change.progress.stage;
        if self.stage.number != number {
            self.stage = StageTimers { number, ..StageTimers::default() };
        }
        if !input.observed.is_complete() {
            self.grace_until_ms = input.now_ms + RECONNECT_GRACE_MS;
        }
        elapsed_ms
    }

    /// Starts from the replicated state of the rollout.
    fn load(&mut self, change: &Change, observed: &Observation) {
        let record = change.extras.gate.clone().unwrap_or_default();
        self.other_failed = record.failed_applications;
        self.metrics = MetricHistory::new(&record.coverage);

        let baselines = change.progress.baselines.iter();
        self.groups = baselines.map(|it| (it.subject, Group::from_baseline(it))).collect();
        for config in observed.configs() {
            self.groups.remove(&config.all_listeners_id());
        }
        for failures in record.failures {
            let group = self.groups.entry(failures.subject).or_default();
            group.failures = failures;
        }
    }

    fn track(&mut self, round: &Round<'_>) {
        let subjects: BTreeMap<_, _> =
            round.observed.subjects.iter().map(|it| (it.id, it)).collect();
        for (id, subject) in &subjects {
            if !subject.shares.is_empty() || self.groups.contains_key(id) {
                let group = self.groups.entry(*id).or_default();
                group.name.clone_from(&subject.name);
                group.is_config = subject.is_config();
            }
        }

        let mut providers = BTreeSet::new();
        for (id, service) in self.groups.iter_mut().filter(|(_, it)| !it.is_config) {
            service.update(subjects.get(id).copied(), &BTreeSet::new(), round);
            providers.extend(service.positions());
        }
        for (id, config) in self.groups.iter_mut().filter(|(_, it)| it.is_config) {
            config.update(subjects.get(id).copied(), &providers, round);
        }
    }

    fn find_failure(&mut self, round: &Round<'_>) -> Option<Finding> {
        let lost = self.groups.values().filter(|it| it.is_lost(round));
        if let Some(missing) = lost.map(Group::missing).max() {
            self.other_failed += missing.saturating_sub(self.record()?.failed_applications);
            return self.describe_losses(|group| group.is_lost(round));
        }

        let group = self.groups.values().find(|it| it.has_too_many_failures())?;
        let labels = abbreviate(group.failed.values());
        let finding =
            Finding::new(FindingCode::Failures, &[&group.name, &group.failures.selected, &labels]);
        Some(if group.is_config { finding.with_job_advice() } else { finding })
    }

    /// Names the matching services, or else the matching configs.
    fn describe_losses(&self, matches: impl Fn(&Group) -> bool) -> Option<Finding> {
        let (configs, services): (Vec<_>, Vec<_>) =
            self.groups.values().filter(|it| matches(it)).partition(|it| it.is_config);
        let (code, named) = match services.is_empty() {
            true => (FindingCode::ListenersLost, configs),
            false => (FindingCode::InstancesLost, services),
        };

        let describe = |group: &&Group| {
            let name = if group.name.is_empty() { "?" } else { &group.name };
            format!("{name} ({}/{})", group.missing(), group.required())
        };
        let names = abbreviate(named.iter().map(describe).collect::<BTreeSet<_>>());
        let labels: BTreeSet<_> = named.iter().flat_map(|it| it.labels()).collect();
        // A new leader does not know the clients that left before its election.
        let labels =
            if labels.is_empty() { "address unknown".to_owned() } else { abbreviate(labels) };
        let finding = Finding::new(code, &[&names, &labels]);
        Some(if named.first()?.is_config { finding.with_job_advice() } else { finding })
    }

    /// Explains why the selected clients prove nothing, although none of them has failed.
    fn missing_evidence(&self, change: &Change, round: &Round<'_>) -> Option<Finding> {
        let observed = round.observed;
        let has_selected = choice::selected_applications(observed, round.selection) > 0;
        if observed.clients.is_empty() || (change.progress.stage > 0 && !has_selected) {
            return Some(Finding::new(FindingCode::NoListeners, &[]));
        }
        if self.groups.len() > SUBJECTS_MAX {
            return Some(Finding::new(FindingCode::TooManyServices, &[&SUBJECTS_MAX]));
        }

        let undelivered = |group: &Group| {
            let (updated, total) = group.delivery();
            (total - updated > group.exceptions())
                .then(|| Finding::new(FindingCode::NotDelivered, &[&updated, &total, &group.name]))
        };
        observed.unmatched_services(change).or_else(|| self.groups.values().find_map(undelivered))
    }

    /// Pauses, resumes or ends the stage. Missing data pauses it sooner than a disturbance.
    fn bake(
        &mut self,
        input: &GateInput<'_>,
        round: &Round<'_>,
        no_data: Option<Finding>,
        disturbance: Option<Finding>,
    ) -> Option<Decision> {
        let GateInput { change, now_ms, .. } = *input;
        let runs = self.groups.values().map(|it| (it.undisturbed_ms(round.now_ms), &*it.name));
        let conditions = (self.stage.baked_ms - self.stage.violated_ms, "the metric conditions");
        let (undisturbed_ms, name) = runs.fold(conditions, Ord::min);

        let remaining_ms = round.bake_ms.saturating_sub(undisturbed_ms);
        let is_baked = remaining_ms == 0 && no_data.is_none() && disturbance.is_none();
        self.stage.baked_at_ms = is_baked.then(|| self.stage.baked_at_ms.unwrap_or(now_ms));

        let is_late = self.stage.baked_ms - self.stage.checked_ms >= BAKE_TIMES_MAX * round.bake_ms;
        let is_overdue =
            !is_baked && (is_late || self.groups.values().any(|it| it.is_cycling(round)));
        let restarting = || Finding::new(FindingCode::Restarting, &[&name]);
        let overdue = is_overdue.then(|| disturbance.clone().unwrap_or_else(restarting));
        let (next, obstacle) = is_baked.then(|| self.next_stage(change, round)).unzip();

        let blocker = no_data.or(self.runner.absence(change)).or(overdue).or(obstacle.flatten());
        self.status.remaining_ms = remaining_ms;
        self.status.blocker = blocker.clone().or(disturbance);
        if let Some(finding) = blocker {
            return self.pause_if_due(change, finding, now_ms);
        }

        self.stage.blocked_since_ms = None;
        if change.state == ChangeState::Paused {
            let may_resume =
                self.status.blocker.is_none() && !change.progress.needs_manual_resume();
            return may_resume.then_some((Step::Resume, None));
        }

        if is_baked && change.awaits_check() {
            self.status.blocker = Some(Finding::new(FindingCode::CheckPending, &[]));
        }

        // The conditions must have been evaluated at the end of the bake time.
        let has_final_metrics = change.conditions().is_empty()
            || (self.stage.number == 0 && input.metrics.is_some_and(|it| !it.readings.is_empty()))
            || input.metrics.map(|result| result.asked_ms) >= self.stage.baked_at_ms;
        next.filter(|_| has_final_metrics && self.runner.allows_end(change, self.stage.baked_at_ms))
    }

    fn pause_if_due(&mut self, change: &Change, finding: Finding, now_ms: u64) -> Option<Decision> {
        let reason = finding.code.pause_reason();
        // A paused rollout gets another reason only if that lasts.
        let has_changed = self.stage.last_reason.replace(reason) != Some(reason);
        if has_changed && change.state == ChangeState::Paused {
            self.stage.blocked_since_ms = None;
        }

        let is_due = now_ms >= *self.stage.blocked_since_ms.get_or_insert(now_ms) + PAUSE_AFTER_MS;
        let progress = &change.progress;
        if !is_due || progress.needs_manual_resume() || progress.pause_reason == Some(reason) {
            return None;
        }

        self.stage.blocked_since_ms = None;
        Some((Step::Pause { reason }, Some(finding)))
    }

    /// Returns the step that ends the current stage, and why only a person may take it.
    fn next_stage(&self, change: &Change, round: &Round<'_>) -> (Decision, Option<Finding>) {
        let observed = round.observed;
        let Some(stage) = change.stages().get(change.progress.stage as usize) else {
            let complete = (Step::Complete, observed.unused_configs());
            return (complete, observed.unselected_subjects(change));
        };

        let total = observed.applications();
        let target = stage.size.target(total);
        let mut selection = self.without_departed(round);
        match stage.size {
            StageSize::Percent { percent: 100.. } => selection = choice::everyone(),
            _ => choice::extend(observed, &mut selection, target),
        }

        let is_short = 2 * choice::selected_applications(observed, &selection) < target;
        if is_short {
            let others = observed.clients.iter().filter(|(it, _)| !selection.contains(**it));
            let others = others.filter(|(_, client)| !client.is_drained);
            let smallest = others.min_by_key(|(_, client)| client.applications);
            smallest.into_iter().for_each(|(position, _)| selection.insert(*position));
        }

        let selected = choice::selected_applications(observed, &selection);
        let finding = Finding::new(FindingCode::Selected, &[&selected, &total]);
        let obstacle = observed.shared_address().filter(|_| is_short);
        ((self.select(selection, true), Some(finding)), obstacle)
    }

    fn has_missing_applications(&self) -> bool {
        self.groups.values().any(|group| group.missing() > 0)
    }

    /// The selected clients that are gone, and keep their places because they may be restarting.
    fn awaited(&self, round: &Round<'_>) -> BTreeSet<u64> {
        let all = self.groups.values().flat_map(|group| group.restarts.awaited(round));
        all.filter(|position| !round.observed.clients.contains_key(position)).collect()
    }

    /// An address stays selected, so that its next process starts with the new content. Only a full
    /// list drops the clients that are gone, unless they may still return.
    fn without_departed(&self, round: &Round<'_>) -> Selection {
        let mut selection = round.selection.clone();
        let is_full = selection.positions.len() >= SELECTED_MAX;
        if is_full && !round.may_reconnect && !self.has_missing_applications() {
            let awaited = self.awaited(round);
            let Observation { clients, set_aside, .. } = round.observed;
            selection.positions.retain(|it| {
                clients.contains_key(it) || set_aside.contains(it) || awaited.contains(it)
            });
        }
        selection
    }

    /// Keeps the stage at its size while clients come and go, and its baselines current.
    fn maintain_selection(&mut self, change: &Change, round: &Round<'_>) -> Option<Decision> {
        let observed = round.observed;
        let stage = change.current_stage().filter(|_| observed.is_complete())?;

        let mut selection = self.without_departed(round);
        let may_select = !change.progress.needs_manual_resume() && !round.may_reconnect;
        if self.has_missing_applications() {
            for group in self.groups.values() {
                if selection.positions.len() < 2 * SELECTED_MAX {
                    group.select_replacements(&mut selection, round);
                }
            }
        } else if may_select && !self.groups.values().any(|group| group.is_draining(0)) {
            let awaited = self.awaited(round).len() as u32;
            let size = stage.size.floor(observed.applications() + awaited);
            choice::extend(observed, &mut selection, size.saturating_sub(awaited));
        }

        let is_same_selection = selection == *round.selection;
        if is_same_selection && round.now_ms < self.baselines_ms + BASELINE_INTERVAL_MS {
            return None;
        }
        self.baselines_ms = round.now_ms;

        let step = self.select(selection, false);
        let stored = &change.progress.baselines;
        let is_current = matches!(&step, Step::Select { baselines, .. } if baselines == stored)
            && self.record()? == change.extras.gate.clone().unwrap_or_default();
        (!is_same_selection || !is_current).then_some((step, None))
    }

    fn select(&self, selection: Selection, starts_stage: bool) -> Step {
        let is_check_running = self.runner.is_running;
        let baselines =
            self.groups.iter().map(|(id, group)| group.baseline(*id, &selection, is_check_running));
        let baselines = baselines.filter(|it| it.selected > 0 || it.total > 0);
        Step::Select { baselines: baselines.take(SUBJECTS_MAX).collect(), selection, starts_stage }
    }
}

fn describe_lost_majority(group: &Group) -> Option<Finding> {
    let (gone, size) = group.lost_majority()?;
    Some(Finding::new(FindingCode::MostStopped, &[&gone, &size, &group.name]))
}

/// Converts the selection of a rollout that began in cluster version 5.
fn adopt(change: &Change, observed: &Observation) -> Selection {
    let selected = observed.clients.iter().filter(|(_, client)| change.selects(&client.id));
    let positions: Vec<_> = selected.map(|(position, _)| *position).collect();

    let threshold = change.progress.address_threshold;
    if threshold >= choice::everyone().threshold || positions.len() > SELECTED_MAX {
        return Selection { threshold, positions: Vec::new() };
    }
    Selection { threshold: 0, positions }
}

#[cfg(test)]
mod tests;
