//! The grace period after startup in which clients re-register.

use super::Epoch;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Shared by all cores. During this period a missing instance may just not have re-registered yet,
/// so its removal is not announced.
#[derive(Debug, Clone)]
pub struct Redo {
    epoch: Epoch,
    lasts: Duration,
    /// When the node started serving, in µs since process start. Log replay may take longer than
    /// the period itself.
    began_us: Arc<AtomicU64>,
}

const NOT_YET: u64 = u64::MAX;

impl Redo {
    /// A period that has not started yet.
    pub fn new(epoch: Epoch, lasts: Duration) -> Self {
        Self { epoch, lasts, began_us: Arc::new(AtomicU64::new(NOT_YET)) }
    }

    /// Starts the period, when the node begins to accept clients.
    pub fn begin(&self) {
        self.began_us.store(self.epoch.elapsed_us(), Ordering::Relaxed);
    }

    pub fn left(&self) -> Duration {
        match self.began_us.load(Ordering::Relaxed) {
            NOT_YET => self.lasts,
            began_us => {
                let passed_us = self.epoch.elapsed_us().saturating_sub(began_us);
                self.lasts.saturating_sub(Duration::from_micros(passed_us))
            }
        }
    }

    pub fn is_over(&self) -> bool {
        self.left().is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_runs_from_the_moment_the_node_came_up() {
        let hour = Duration::from_secs(3_600);
        let redo = Redo::new(Epoch::now(), hour);
        assert_eq!(redo.left(), hour);
        redo.clone().begin();
        let left = redo.left();
        assert!(left <= hour && left > hour / 2 && !redo.is_over());
        let none = Redo::new(Epoch::now(), Duration::ZERO);
        assert!(none.is_over());
    }
}
