//! Detects a reconnect storm: many clients reconnecting for several seconds after a restart.
//!
//! The clients of a service reconnect one by one, and Java clients register again with the next run
//! of their redo task (every 3 s). Each registration changes the instance list and would normally
//! be pushed immediately. That costs five pushes per client instead of one, and replaces the
//! complete list that clients still have with incomplete ones. So during a storm, changes of
//! services that have just reappeared are delayed by
//! [`STORM_HOLD_MS`](crate::limits::STORM_HOLD_MS) and sent together.

use crate::limits::{STORM_AFTER_START_MS, STORM_WINDOW_MS, STORM_WINDOWS};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Counts the new connections of all cores, so that a storm means the same on any number of them.
/// Times are monotonic milliseconds.
#[derive(Debug, Default)]
pub(crate) struct StormDetector {
    /// The time at which storm detection ends; later connections do not count as reconnects.
    detect_until_ms: AtomicU64,
    /// The number of the latest window with a new connection.
    window: AtomicU64,
    setups: AtomicU64,
    /// The first window of the latest series of busy windows, and the window after its last.
    busy_from: AtomicU64,
    busy_until: AtomicU64,
}

impl StormDetector {
    /// Starts the period after startup in which a storm can be detected.
    pub fn on_node_started(&self, now_ms: u64) {
        self.detect_until_ms.store(now_ms + STORM_AFTER_START_MS, Relaxed);
    }

    /// Counts a new connection. A window with `setups_min` of them is busy. Connections that other
    /// cores count while a window begins may be lost.
    pub fn record_setup(&self, now_ms: u64, setups_min: u64) {
        if now_ms >= self.detect_until_ms.load(Relaxed) {
            return;
        }

        let own_window = now_ms / STORM_WINDOW_MS;
        let latest_window = self.window.fetch_max(own_window, Relaxed);
        if latest_window < own_window {
            self.setups.store(0, Relaxed);
        }
        if self.setups.fetch_add(1, Relaxed) + 1 != setups_min {
            return;
        }

        let window = own_window.max(latest_window);
        if self.busy_until.load(Relaxed) < window {
            self.busy_from.store(window, Relaxed);
        }
        self.busy_until.store(window + 1, Relaxed);
    }

    /// Whether the last [`STORM_WINDOWS`] complete windows were all busy.
    pub fn is_storm(&self, now_ms: u64) -> bool {
        let window = now_ms / STORM_WINDOW_MS;
        now_ms < self.detect_until_ms.load(Relaxed)
            && window <= self.busy_until.load(Relaxed)
            && window >= self.busy_from.load(Relaxed) + STORM_WINDOWS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THRESHOLD: u64 = 125;
    const START_MS: u64 = 1_000_000;

    fn started_detector() -> StormDetector {
        let storm = StormDetector::default();
        storm.on_node_started(START_MS);
        storm
    }

    /// Simulates `windows` windows of `arrivals` new connections. Returns how many were a storm.
    fn run_windows(storm: &StormDetector, from_ms: u64, windows: u64, arrivals: u64) -> u64 {
        let mut storm_windows = 0;
        for window in 0..windows {
            let now_ms = from_ms + window * STORM_WINDOW_MS;
            storm_windows += u64::from(storm.is_storm(now_ms));
            for _ in 0..arrivals {
                storm.record_setup(now_ms, THRESHOLD);
            }
        }
        storm_windows
    }

    #[test]
    fn storm_needs_a_sustained_setup_rate_and_ends_when_it_drops() {
        let storm = started_detector();
        let start = START_MS;
        assert_eq!(run_windows(&storm, start, 1_000, THRESHOLD - 1), 0, "too few");
        let start = start + 1_000 * STORM_WINDOW_MS;
        assert_eq!(run_windows(&storm, start, STORM_WINDOWS, THRESHOLD), 0, "too short");
        let start = start + STORM_WINDOWS * STORM_WINDOW_MS;
        assert_eq!(run_windows(&storm, start, 100, THRESHOLD), 100);
        let start = start + 100 * STORM_WINDOW_MS;
        assert!(storm.is_storm(start));
        let start = start + STORM_WINDOW_MS;
        assert!(!storm.is_storm(start), "no setups in the last window");
        assert_eq!(run_windows(&storm, start, STORM_WINDOWS, THRESHOLD), 0);
    }

    #[test]
    fn short_burst_is_not_a_storm() {
        let storm = started_detector();
        assert_eq!(run_windows(&storm, START_MS, 2, 100_000), 0);
        assert!(!storm.is_storm(START_MS + 60_000));
    }

    #[test]
    fn storm_is_not_detected_once_the_startup_period_is_over() {
        let storm = started_detector();
        let late_ms = START_MS + STORM_AFTER_START_MS - 50 * STORM_WINDOW_MS;
        assert_eq!(run_windows(&storm, late_ms, 100, THRESHOLD), 50 - STORM_WINDOWS);
    }
}
