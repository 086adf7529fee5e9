//! The grace period after startup in which clients re-register.

use super::Epoch;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The re-registration period, shared by all cores. While it lasts, a missing instance may not have
/// re-registered yet, so its removal is not announced.
#[derive(Debug, Clone)]
pub struct ReregistrationPeriod {
    epoch: Epoch,
    duration: Duration,
    /// When the node began serving, in µs since process start. Log replay thus does not count.
    started_us: Arc<AtomicU64>,
}

const NOT_STARTED: u64 = u64::MAX;

impl ReregistrationPeriod {
    /// Creates a period that starts only when [`Self::begin`] is called.
    pub fn new(epoch: Epoch, duration: Duration) -> Self {
        Self { epoch, duration, started_us: Arc::new(AtomicU64::new(NOT_STARTED)) }
    }

    /// Starts the period. Call it when the node begins to accept clients.
    pub fn begin(&self) {
        self.started_us.store(self.epoch.elapsed_us(), Ordering::Relaxed);
    }

    pub fn remaining(&self) -> Duration {
        match self.started_us.load(Ordering::Relaxed) {
            NOT_STARTED => self.duration,
            started_us => {
                let elapsed_us = self.epoch.elapsed_us().saturating_sub(started_us);
                self.duration.saturating_sub(Duration::from_micros(elapsed_us))
            }
        }
    }

    pub fn is_over(&self) -> bool {
        self.remaining().is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reregistration_period_starts_only_when_the_node_begins_serving() {
        let hour = Duration::from_secs(3_600);
        let redo = ReregistrationPeriod::new(Epoch::now(), hour);
        assert_eq!(redo.remaining(), hour);
        redo.clone().begin();
        let left = redo.remaining();
        assert!(left <= hour && left > hour / 2 && !redo.is_over());
        let none = ReregistrationPeriod::new(Epoch::now(), Duration::ZERO);
        assert!(none.is_over());
    }
}
