//! Holds back the views of a service until the time that its owner core has scheduled.

use crate::home::turn::Turn;
use crate::wheel::{NO_TICK, Tick, Timer, Wheel};

/// Invariant: while the last admitted revision is newer than `due_revision`, a timer is pending.
#[derive(Debug)]
pub(super) struct MergeGate {
    /// Clients with an older revision are sent the latest view.
    pub due_revision: u64,
    timer: Tick,
}

impl Default for MergeGate {
    fn default() -> Self {
        Self { due_revision: 0, timer: NO_TICK }
    }
}

impl MergeGate {
    /// Returns true if a new `revision` is due now. Otherwise `timer` fires by `due_ms`.
    pub fn admit(
        &mut self,
        revision: u64,
        due_ms: u64,
        timer: Timer,
        wheel: &mut Wheel,
        turn: &Turn<'_>,
    ) -> bool {
        let delay_ms = due_ms.saturating_sub(turn.now.tick_ms);
        if delay_ms == 0 || self.due_revision == 0 {
            self.release(revision);
            return true;
        }

        let deadline_ms = turn.run_time_ms + delay_ms;
        if !wheel.entry_fires_by(self.timer, deadline_ms) {
            self.timer = wheel.insert(deadline_ms, timer);
        }
        false
    }

    /// Makes the `latest` revision due. Returns false, and does nothing, if the timer is stale.
    pub fn on_timer(&mut self, tick: Tick, latest: u64) -> bool {
        let is_current = self.timer == tick;
        if is_current {
            self.release(latest);
        }
        is_current
    }

    pub fn release(&mut self, revision: u64) {
        *self = Self { due_revision: revision, timer: NO_TICK };
    }
}
