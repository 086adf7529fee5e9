//! What the gate has observed in a stage, and what it has not. No decision depends on it.

use super::finding::{Finding, FindingCode};
use super::{Change, ChangeEvent, EventKind};
use crate::codec::fields::encoded;

encoded! {
    /// The facts of a stage at its end.
    pub struct Evidence {
        /// The time of the event that has ended the stage. It is 0 in a command.
        pub at_ms: u64,
        pub stage: u32,
        pub facts: Vec<Finding>,
    }
}

impl Change {
    /// The facts of the stage that `event` has ended, if they are known.
    pub fn evidence_of(&self, event: &ChangeEvent) -> Option<&Evidence> {
        let ends_stage = matches!(event.kind, EventKind::StageStarted | EventKind::Completed);
        self.extras.evidence.iter().find(|it| ends_stage && it.at_ms == event.at_ms)
    }

    /// The Unix time at which the latest rollout started, or else that of the oldest event.
    pub fn started_ms(&self) -> u64 {
        let started = self.events.iter().rfind(|event| event.kind == EventKind::Started);
        started.or(self.events.first()).map_or(0, |event| event.at_ms)
    }

    /// Says that a check tests the applications, or that nothing does. `None` if only metric
    /// conditions do.
    pub fn test_scope(&self) -> Option<Finding> {
        let code = match self.extras.check {
            Some(_) => FindingCode::CheckRequired,
            None if self.conditions().is_empty() => FindingCode::WatchesOnlyCrashes,
            None => return None,
        };
        Some(Finding::new(code, &[]))
    }
}
