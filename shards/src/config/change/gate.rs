//! Decides the next step of a rollout from observations of its clients.
//!
//! Missing data blocks progress, but only a confirmed loss causes a rollback.

use super::limits::SAMPLE_MAX;
use super::plan::{self, AddressSample, StageBaseline};
use super::{Change, ChangeState, Reason};
use crate::codec::fields::encoded;
use std::collections::BTreeMap;

/// The percentage of a rollout stage's selected listeners that must have the new content.
const DELIVERED_PERCENT_MIN: u64 = 95;

/// How far the instance loss ratio of a rollout's selected clients may exceed that of the others.
const LOSS_MARGIN: f64 = 0.2;

/// Instances must stay lost this long, longer than a client's reconnect, to cause a rollback.
const LOSS_CONFIRMATION_MS: u64 = 5_000;

/// The instance-loss timer runs down this many times slower than up, so crash loops add up.
const LOSS_DECAY: u64 = 10;

/// How long a health gate must keep failing before the rollout is paused.
const PAUSE_AFTER_MS: u64 = 10_000;

/// The time that clients get to resume listening after a node failure or a leader election.
const RECONNECT_GRACE_MS: u64 = 15_000;

/// Cap on the time credited between two observations, so a leader stall does not advance a rollout.
const INTERVAL_MS_MAX: u64 = 3_000;

encoded! {
    pub enum Step {
        StartStage { threshold: u64, baseline: StageBaseline } = 1,
        Complete = 2,
        Pause { reason: Reason } = 3,
        Resume = 4,
        RollBack = 5,
    }
}

/// Counts one client address's listeners on a change's configs, excluding those on a gray release.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ListenerCounts {
    pub total: u32,
    pub updated: u32,
}

#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// Listener counts by (rollout position, client address), and therefore in rollout order.
    pub listeners: BTreeMap<(u64, String), ListenerCounts>,
    /// The number of healthy instances by address; `None` if the leader's lists are incomplete.
    pub healthy: Option<BTreeMap<String, u32>>,
    /// The nodes that did not report their config listeners.
    pub unreachable: Vec<String>,
}

impl Observation {
    pub fn add_listeners(&mut self, change: &Change, ip: String, counts: ListenerCounts) {
        let sum = self.listeners.entry((plan::rollout_position(change.id, &ip), ip)).or_default();
        sum.total = sum.total.saturating_add(counts.total);
        sum.updated = sum.updated.saturating_add(counts.updated);
    }

    /// The addresses that can receive the change, in rollout order, with their positions.
    pub fn candidates(&self) -> impl Iterator<Item = (u64, &str, ListenerCounts)> {
        let all = self.listeners.iter().filter(|(_, counts)| counts.total > 0);
        all.map(|((position, ip), counts)| (*position, &**ip, *counts))
    }

    pub fn selected_listeners(&self, change: &Change) -> impl Iterator<Item = ListenerCounts> {
        let selected =
            self.candidates().take_while(|(position, ..)| *position < change.progress.threshold);
        selected.map(|(.., counts)| counts)
    }

    fn healthy_instances_at(&self, ip: &str) -> Option<u32> {
        self.healthy.as_ref().map(|all| all.get(ip).copied().unwrap_or(0))
    }

    fn has_data_from_all_nodes(&self) -> bool {
        self.unreachable.is_empty() && self.healthy.is_some()
    }
}

/// Instance losses of a group of client addresses. An address without instances counts as one.
#[derive(Debug, Default)]
struct InstanceLoss {
    total: u64,
    confirmed: u64,
    /// Instances confirmed lost, plus those lost by addresses whose clients may be reconnecting.
    possible: u64,
}

impl InstanceLoss {
    fn ratio(&self, lost: u64) -> f64 {
        lost as f64 / self.total.max(1) as f64
    }
}

/// The leader's timers for a rollout. Not replicated: a new leader restarts the stage's wait time.
#[derive(Debug, Default)]
pub struct RolloutGate {
    stage: u32,
    last_ms: u64,
    grace_until_ms: u64,
    baked_ms: u64,
    was_baking: bool,
    loss_ms: u64,
    had_loss: bool,
    blocked_since_ms: Option<u64>,
}

impl RolloutGate {
    pub fn new(change: &Change, now_ms: u64) -> Self {
        let grace_ms = if change.progress.stage > 0 { RECONNECT_GRACE_MS } else { 0 };
        Self { grace_until_ms: now_ms + grace_ms, ..Self::default() }
    }

    /// Returns the step to propose, with its explanation. `now_ms` is from a monotonic clock.
    pub fn next_step(
        &mut self,
        change: &Change,
        observed: &Observation,
        now_ms: u64,
    ) -> Option<(Step, String)> {
        let progress = &change.progress;
        if self.stage != progress.stage {
            let grace_until_ms = self.grace_until_ms;
            *self = Self { stage: progress.stage, grace_until_ms, ..Self::default() };
        }
        let elapsed_ms = now_ms.saturating_sub(self.last_ms).min(INTERVAL_MS_MAX);
        self.last_ms = now_ms;
        if !observed.has_data_from_all_nodes() {
            self.grace_until_ms = now_ms + RECONNECT_GRACE_MS;
        }
        let was_baking = std::mem::take(&mut self.was_baking);
        let loss = self.track_instance_loss(change, observed, elapsed_ms);
        if self.loss_ms >= LOSS_CONFIRMATION_MS {
            return Some((Step::RollBack, loss.unwrap_or_default()));
        }
        if progress.is_advance_requested {
            return Some(next_stage_step(change, observed));
        }
        if let Some((reason, text)) = failed_gate_reason(change, observed, loss) {
            let is_due = now_ms >= *self.blocked_since_ms.get_or_insert(now_ms) + PAUSE_AFTER_MS;
            if !is_due || progress.needs_manual_resume() || progress.pause_reason == Some(reason) {
                return None;
            }
            self.blocked_since_ms = None;
            return Some((Step::Pause { reason }, text));
        }
        self.blocked_since_ms = None;
        if change.state == ChangeState::Paused {
            return (!progress.needs_manual_resume()).then(|| (Step::Resume, String::new()));
        }
        self.was_baking = true;
        self.baked_ms += if was_baking { elapsed_ms } else { 0 };
        let stage = progress.stage.checked_sub(1).and_then(|at| change.stages().get(at as usize));
        let bake_ms = stage.map_or(0, |stage| u64::from(stage.bake_seconds) * 1_000);
        (self.baked_ms >= bake_ms && self.loss_ms == 0).then(|| next_stage_step(change, observed))
    }

    /// Updates how long a confirmed instance loss has lasted. Describes any suspected loss.
    fn track_instance_loss(
        &mut self,
        change: &Change,
        observed: &Observation,
        elapsed_ms: u64,
    ) -> Option<String> {
        let StageBaseline { selected, control } = &change.progress.baseline;
        let [selected, control] =
            [selected, control].map(|it| self.count_lost_instances(change, it, observed));
        let exceeds = |own, other| selected.ratio(own) > control.ratio(other) + LOSS_MARGIN;
        let has_loss = exceeds(selected.confirmed, control.possible);
        match (std::mem::replace(&mut self.had_loss, has_loss), has_loss) {
            (true, true) => self.loss_ms += elapsed_ms,
            (false, true) => {}
            (_, false) => self.loss_ms = self.loss_ms.saturating_sub(elapsed_ms / LOSS_DECAY),
        }
        exceeds(selected.possible, control.confirmed).then(|| {
            format!(
                "{} of {} selected instances are unhealthy or gone, and {} of {} others",
                selected.possible, selected.total, control.confirmed, control.total
            )
        })
    }

    /// Counts the instances lost at the sampled addresses. An address that stopped listening counts
    /// as fully lost, because its listed instances are only waiting to expire.
    fn count_lost_instances(
        &self,
        change: &Change,
        samples: &[AddressSample],
        observed: &Observation,
    ) -> InstanceLoss {
        let (mut loss, may_reconnect) =
            (InstanceLoss::default(), self.last_ms < self.grace_until_ms);
        for AddressSample { ip, healthy } in samples {
            let total = u64::from(*healthy).max(1);
            let unhealthy =
                observed.healthy_instances_at(ip).map_or(0, |now| healthy.saturating_sub(now));
            let key = (plan::rollout_position(change.id, ip), ip.clone());
            let lost = if observed.listeners.contains_key(&key) { unhealthy.into() } else { total };
            loss.total += total;
            loss.possible += lost;
            loss.confirmed += if may_reconnect { unhealthy.into() } else { lost };
        }
        loss
    }
}

fn failed_gate_reason(
    change: &Change,
    observed: &Observation,
    loss: Option<String>,
) -> Option<(Reason, String)> {
    if !observed.has_data_from_all_nodes() {
        let text = match &observed.unreachable[..] {
            [] => "the leader's instance lists are incomplete".to_owned(),
            nodes => format!("no response from {}", nodes.join(", ")),
        };
        return Some((Reason::NodeUnreachable, text));
    }
    if let Some(text) = loss {
        return Some((Reason::InstancesLost, text));
    }
    let (total, updated) =
        observed.selected_listeners(change).fold((0, 0), |(total, updated), counts| {
            (total + u64::from(counts.total), updated + u64::from(counts.updated))
        });
    if observed.candidates().next().is_none() || (change.progress.stage > 0 && total == 0) {
        return Some((Reason::NoListeners, "no selected client listens to the configs".to_owned()));
    }
    (updated * 100 < total * DELIVERED_PERCENT_MIN).then(|| {
        (Reason::NotDelivered, format!("{updated} of {total} selected listeners have the content"))
    })
}

fn next_stage_step(change: &Change, observed: &Observation) -> (Step, String) {
    let Some(stage) = change.stages().get(change.progress.stage as usize) else {
        return (Step::Complete, String::new());
    };
    let (positions, addresses): (Vec<_>, Vec<_>) =
        observed.candidates().map(|(position, ip, _)| (position, ip)).unzip();
    let threshold = stage.size.threshold(&positions).max(change.progress.threshold);
    let sample = |ip: &&str| AddressSample {
        ip: (*ip).to_owned(),
        healthy: observed.healthy_instances_at(ip).unwrap_or(0),
    };
    let selected = positions.partition_point(|position| *position < threshold);
    let baseline = StageBaseline {
        // Sample the selected addresses from the end, to get those that this rollout stage adds.
        selected: addresses[..selected].iter().rev().take(SAMPLE_MAX).map(sample).collect(),
        control: addresses[selected..].iter().take(SAMPLE_MAX).map(sample).collect(),
    };

    let text = format!("{selected} of {} addresses are selected", positions.len());
    (Step::StartStage { threshold, baseline }, text)
}
