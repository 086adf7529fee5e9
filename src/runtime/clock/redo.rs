//! The time after a start within which clients register again.

use super::Epoch;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Shared by all cores. Until it is over, an instance that is missing may just not be back yet, so
/// nobody is told that it has gone.
#[derive(Debug, Clone)]
pub struct Redo {
    epoch: Epoch,
    lasts: Duration,
    /// When the node came up, running time, µs. A log may take longer to replay than clients need.
    began_us: Arc<AtomicU64>,
}

const NOT_YET: u64 = u64::MAX;

impl Redo {
    /// It has not begun.
    pub fn new(epoch: Epoch, lasts: Duration) -> Self {
        Self { epoch, lasts, began_us: Arc::new(AtomicU64::new(NOT_YET)) }
    }

    /// The node takes clients from now on.
    pub fn begin(&self) {
        self.began_us.store(self.epoch.elapsed_us(), Ordering::Relaxed);
    }

    /// How much of it is left.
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
