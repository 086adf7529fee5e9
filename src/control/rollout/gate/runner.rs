//! Follows the runner of a rollout's check.

use nacre_shards::config::change::Change;
use nacre_shards::config::change::check::CheckState;
use nacre_shards::config::change::finding::{Finding, FindingCode};

/// A runner that has not reported for this long is gone.
const RUNNER_TIMEOUT_MS: u64 = 10_000;

/// What the leader has seen of the runner.
#[derive(Debug, Default)]
pub(super) struct RunnerWatch {
    last: Option<CheckState>,
    reported_ms: Option<u64>,
    is_alive: bool,
    /// Whether a run has started since the previous observation.
    pub has_started: bool,
    pub is_running: bool,
}

impl RunnerWatch {
    pub fn observe(&mut self, change: &Change, now_ms: u64) {
        let Some(state) = &change.extras.check else { return };
        let last = self.last.replace(state.clone());

        // A new leader believes in the runner only after its next report.
        if last.as_ref().is_some_and(|last| last.reports != state.reports) {
            self.reported_ms = Some(now_ms);
        }
        self.is_alive = self.reported_ms.is_some_and(|ms| now_ms < ms + RUNNER_TIMEOUT_MS);

        let is_open = change.awaits_check() && state.started_stage == change.progress.stage;
        self.has_started = last.map_or(is_open, |last| last.runs != state.runs);
        self.is_running = is_open && self.is_alive;
    }

    /// Reports that the runner is gone while this stage or a later one needs it.
    pub fn absence(&self, change: &Change) -> Option<Finding> {
        (needs_runner(change) && !self.is_alive)
            .then(|| Finding::new(FindingCode::NoRunner, &[&change.id]))
    }

    /// Whether a stage that has baked at `baked_at_ms` may end. The next one starts only if the
    /// runner has reported since, so that no content spreads while nobody would test it.
    pub fn allows_end(&self, change: &Change, baked_at_ms: Option<u64>) -> bool {
        !change.awaits_check() && (!needs_runner(change) || self.reported_ms >= baked_at_ms)
    }
}

fn needs_runner(change: &Change) -> bool {
    let stages = change.stages().len();
    change.extras.check.as_ref().is_some_and(|it| (it.passed_stage as usize) < stages)
}
