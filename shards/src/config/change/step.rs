//! The decisions of a rollout's gate, as the leader proposes them.

use super::Reason;
use super::plan::AddressBaseline;
use super::record::Baseline;
use super::selection::Selection;
use crate::codec::fields::encoded;

encoded! {
    pub enum Step {
        /// Proposed only by releases of cluster version 5.
        StartStage { threshold: u64, baseline: AddressBaseline } = 1,
        Complete = 2,
        Pause { reason: Reason } = 3,
        Resume = 4,
        RollBack = 5,
        /// Replaces the selected clients, in the current stage or to start the next one.
        Select { selection: Selection, baselines: Vec<Baseline>, starts_stage: bool } = 6,
        RollBackOnCondition = 7,
    }
}

impl Step {
    /// Whether the step starts the next stage, or completes the change.
    pub fn ends_stage(&self) -> bool {
        matches!(self, Self::Complete | Self::Select { starts_stage: true, .. })
    }
}
