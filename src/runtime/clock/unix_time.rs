//! Unix time for tokens, clients and records. It follows the system clock forward and backward, so
//! fixing that clock fixes the node. Callers that need monotonic values must clamp them.

use std::sync::atomic::{AtomicU64, Ordering};

/// A larger forward clock step is not trusted at first. One day exceeds any time zone error.
pub const CLOCK_JUMP_MS: u64 = 86_400_000;

/// How long a large forward clock step stays unconfirmed, and how long a backward step is reported.
pub const CLOCK_JUMP_CONFIRM_MS: u64 = 3_600_000;

/// Smaller backward clock steps are ignored. Must exceed the delay from clock read to publication.
const SLACK_MS: u64 = 50;

/// The current Unix time: read by all cores, written by one [`ClockTracker`].
#[derive(Debug)]
pub struct UnixTime {
    /// The process start time in Unix ms, according to the current setting of the system clock.
    start_ms: AtomicU64,
    behind_ms: AtomicU64,
    /// A large forward clock jump counts as unconfirmed until this time, in ms since process start.
    unconfirmed_until_ms: AtomicU64,
}

impl UnixTime {
    /// Starts at `wall_ms`, the current system time. `earlier_ms` is the latest time that the
    /// previous run recorded, or 0 if unknown.
    pub fn new(wall_ms: u64, earlier_ms: u64) -> Self {
        let has_jumped = earlier_ms > 0 && wall_ms.saturating_sub(earlier_ms) > CLOCK_JUMP_MS;
        Self {
            start_ms: wall_ms.into(),
            behind_ms: earlier_ms.saturating_sub(wall_ms).into(),
            unconfirmed_until_ms: if has_jumped { CLOCK_JUMP_CONFIRM_MS } else { 0 }.into(),
        }
    }

    /// The Unix time in ms at `elapsed_ms` after process start.
    pub fn at(&self, elapsed_ms: u64) -> u64 {
        self.start_ms.load(Ordering::Relaxed) + elapsed_ms
    }

    /// Returns how far the system clock is behind the latest time that the node has used. Resets to
    /// 0 [`CLOCK_JUMP_CONFIRM_MS`] after the backward step.
    pub fn behind_ms(&self) -> u64 {
        self.behind_ms.load(Ordering::Relaxed)
    }

    /// True if the clock jumped forwards by more than [`CLOCK_JUMP_MS`] less than
    /// [`CLOCK_JUMP_CONFIRM_MS`] ago. Irreversible actions wait until this is false.
    pub fn has_unconfirmed_jump(&self, elapsed_ms: u64) -> bool {
        elapsed_ms < self.unconfirmed_until_ms.load(Ordering::Relaxed)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockStep {
    None,
    /// The clock was set forward by this many milliseconds.
    Forwards(u64),
    /// The clock was set back by this many milliseconds.
    Back(u64),
}

#[derive(Debug)]
pub struct ClockTracker {
    unix_time: &'static UnixTime,
    /// The Unix time just before the last backward step; initially the previous run's latest time.
    latest_ms: u64,
    /// When the last backward step was detected, in ms since the start.
    stepped_ms: Option<u64>,
}

impl ClockTracker {
    pub fn new(unix_time: &'static UnixTime) -> Self {
        Self { unix_time, latest_ms: unix_time.at(unix_time.behind_ms()), stepped_ms: None }
    }

    /// Updates the time from `wall_ms`, the system clock read `elapsed_ms` after the start.
    pub fn update(&mut self, elapsed_ms: u64, wall_ms: u64) -> ClockStep {
        let unix_time = self.unix_time;
        let (mut expected_ms, start_ms) =
            (unix_time.at(elapsed_ms), wall_ms.saturating_sub(elapsed_ms));
        if self.stepped_ms.is_none() {
            expected_ms = expected_ms.max(self.latest_ms);
        }
        let step = if wall_ms + SLACK_MS < expected_ms {
            unix_time.start_ms.store(start_ms, Ordering::Relaxed);
            (self.latest_ms, self.stepped_ms) = (expected_ms, Some(elapsed_ms));
            ClockStep::Back(expected_ms - wall_ms)
        } else {
            unix_time.start_ms.fetch_max(start_ms, Ordering::Relaxed);
            let jump_ms = wall_ms.saturating_sub(expected_ms);
            if jump_ms > CLOCK_JUMP_MS {
                let until_ms = elapsed_ms + CLOCK_JUMP_CONFIRM_MS;
                unix_time.unconfirmed_until_ms.store(until_ms, Ordering::Relaxed);
            }
            if jump_ms > SLACK_MS { ClockStep::Forwards(jump_ms) } else { ClockStep::None }
        };
        let is_recent = self.stepped_ms.is_some_and(|at| elapsed_ms - at < CLOCK_JUMP_CONFIRM_MS);
        let behind_ms = if is_recent { self.latest_ms.saturating_sub(wall_ms) } else { 0 };
        unix_time.behind_ms.store(behind_ms, Ordering::Relaxed);
        step
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_795_264_950_755;
    const HOUR: u64 = 3_600_000;

    fn unix_time_and_tracker(wall_ms: u64, earlier_ms: u64) -> (&'static UnixTime, ClockTracker) {
        let unix_time = Box::leak(Box::new(UnixTime::new(wall_ms, earlier_ms)));
        (unix_time, ClockTracker::new(unix_time))
    }

    #[test]
    fn forward_clock_step_is_adopted_but_stays_unconfirmed_for_an_hour() {
        let (unix_time, mut follower) = unix_time_and_tracker(1_000, 0);
        assert_eq!(unix_time.at(500), 1_500);
        assert_eq!(follower.update(2_000, 3_000), ClockStep::None);
        assert_eq!(follower.update(3_000, NOON), ClockStep::Forwards(NOON - 4_000));
        assert_eq!(unix_time.at(3_500), NOON + 500);
        assert!(
            unix_time.has_unconfirmed_jump(3_500)
                && !unix_time.has_unconfirmed_jump(3_000 + CLOCK_JUMP_CONFIRM_MS)
        );
    }

    #[test]
    fn backward_clock_step_is_adopted_and_reported_for_an_hour() {
        let (unix_time, mut follower) = unix_time_and_tracker(NOON + 8 * HOUR, 0);
        assert_eq!(follower.update(500, NOON + 8 * HOUR + 500 - SLACK_MS), ClockStep::None);
        assert_eq!(follower.update(1_000, NOON + 1_000), ClockStep::Back(8 * HOUR));
        assert_eq!((unix_time.at(1_007), unix_time.behind_ms()), (NOON + 1_007, 8 * HOUR));
        assert_eq!(follower.update(1_000 + HOUR, NOON + 1_000 + HOUR), ClockStep::None);
        assert_eq!(unix_time.behind_ms(), 0);
    }

    #[test]
    fn restart_after_the_clock_was_set_back_uses_the_earlier_time() {
        let (unix_time, mut follower) = unix_time_and_tracker(NOON, NOON + 8 * HOUR);
        assert_eq!(unix_time.at(0), NOON);
        assert_eq!(follower.update(0, NOON), ClockStep::Back(8 * HOUR));
        assert_eq!(follower.update(1_000, NOON + 1_000), ClockStep::None);
        assert_eq!((unix_time.at(1_000), unix_time.behind_ms()), (NOON + 1_000, 8 * HOUR - 1_000));
    }
}
