//! Detects a reconnect storm: many clients reconnecting for several seconds after a restart.
//!
//! The clients of a service reconnect one by one, and Java clients register again with the next run
//! of their redo task (every 3 s). Each registration changes the instance list and would normally
//! be pushed immediately. That costs five pushes per client instead of one, and replaces the
//! complete list that clients still have with incomplete ones. So during a storm, changes of
//! services that have just reappeared are delayed by
//! [`STORM_HOLD_MS`](crate::limits::STORM_HOLD_MS) and sent together.

use crate::limits::{STORM_AFTER_START_MS, STORM_WINDOW_MS, STORM_WINDOWS};

#[derive(Debug)]
pub(crate) struct StormDetector {
    /// Minimum new connections in a window for it to count as busy. Tests use 0 to force a storm.
    setups_min: u64,
    /// The time at which storm detection ends; later connections do not count as reconnects.
    detect_until_ms: u64,
    window_start_ms: u64,
    setups: u64,
    busy_windows: u64,
}

impl StormDetector {
    pub fn new(setups_min: u64) -> Self {
        Self { setups_min, detect_until_ms: 0, window_start_ms: 0, setups: 0, busy_windows: 0 }
    }

    /// Starts the period after startup in which a storm can be detected.
    pub fn on_node_started(&mut self, now_ms: u64) {
        self.detect_until_ms = now_ms + STORM_AFTER_START_MS;
    }

    pub fn record_setup(&mut self, now_ms: u64) {
        self.advance_window(now_ms);
        self.setups += 1;
    }

    pub fn is_storm(&mut self, now_ms: u64) -> bool {
        self.advance_window(now_ms);
        let is_storm = now_ms < self.detect_until_ms && self.busy_windows >= STORM_WINDOWS;
        is_storm || self.setups_min == 0
    }

    /// Ends the current window if it has expired. Every setup calls this, so if a window stayed
    /// open for twice its length, a whole window had no setups and the storm is over.
    fn advance_window(&mut self, now_ms: u64) {
        let elapsed_ms = now_ms.saturating_sub(self.window_start_ms);
        if elapsed_ms < STORM_WINDOW_MS {
            return;
        }
        let is_busy = elapsed_ms < 2 * STORM_WINDOW_MS && self.setups >= self.setups_min;
        self.busy_windows = if is_busy { self.busy_windows + 1 } else { 0 };
        self.window_start_ms = now_ms;
        self.setups = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THRESHOLD: u64 = 125;
    const START_MS: u64 = 1_000_000;

    fn started_detector() -> StormDetector {
        let mut storm = StormDetector::new(THRESHOLD);
        storm.on_node_started(START_MS);
        storm
    }

    /// Simulates `windows` windows of `arrivals` new connections. Returns how many were a storm.
    fn run_windows(storm: &mut StormDetector, from_ms: u64, windows: u64, arrivals: u64) -> u64 {
        let mut storm_windows = 0;
        for window in 0..windows {
            let now_ms = from_ms + window * STORM_WINDOW_MS;
            storm_windows += u64::from(storm.is_storm(now_ms));
            for _ in 0..arrivals {
                storm.record_setup(now_ms);
            }
        }
        storm_windows
    }

    #[test]
    fn storm_needs_a_sustained_setup_rate_and_ends_when_it_drops() {
        let mut storm = started_detector();
        let start = START_MS;
        assert_eq!(run_windows(&mut storm, start, 1_000, THRESHOLD - 1), 0, "too few");
        let start = start + 1_000 * STORM_WINDOW_MS;
        assert_eq!(run_windows(&mut storm, start, STORM_WINDOWS, THRESHOLD), 0, "too short");
        let start = start + STORM_WINDOWS * STORM_WINDOW_MS;
        assert_eq!(run_windows(&mut storm, start, 100, THRESHOLD), 100);
        let start = start + 100 * STORM_WINDOW_MS;
        assert!(storm.is_storm(start));
        let start = start + STORM_WINDOW_MS;
        assert!(!storm.is_storm(start), "no setups in the last window");
        assert_eq!(run_windows(&mut storm, start, STORM_WINDOWS, THRESHOLD), 0);
    }

    #[test]
    fn short_burst_is_not_a_storm() {
        let mut storm = started_detector();
        assert_eq!(run_windows(&mut storm, START_MS, 2, 100_000), 0);
        assert!(!storm.is_storm(START_MS + 60_000));
    }

    #[test]
    fn storm_is_not_detected_once_the_startup_period_is_over() {
        let mut storm = started_detector();
        let late_ms = START_MS + STORM_AFTER_START_MS - 50 * STORM_WINDOW_MS;
        assert_eq!(run_windows(&mut storm, late_ms, 100, THRESHOLD), 50 - STORM_WINDOWS);
    }
}
