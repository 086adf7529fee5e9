//! Unix time for clients and records: follows the machine's clock, but does not go back.
//!
//! If the clock is set forwards, time follows. If it is set back, time stands still until the clock
//! has caught up. If that would take longer than [`CLOCK_JUMP_MS`], time does go back, after
//! [`CLOCK_JUMP_CONFIRM_MS`]: a machine without a battery-backed clock starts with a wrong time
//! that is soon corrected.

use std::sync::atomic::{AtomicU64, Ordering};

/// The longest distance for which time waits for a clock that was set back: a day, which is more
/// than a wrong time zone causes.
pub const CLOCK_JUMP_MS: u64 = 86_400_000;

/// How long a larger difference must last before it is accepted.
pub const CLOCK_JUMP_CONFIRM_MS: u64 = 3_600_000;

/// Smaller backward steps are ignored. Must exceed the time between reading the clocks and showing
/// the result.
const SLACK_MS: u64 = 50;

/// The current Unix time: read by all cores, written by one [`ClockFollower`].
#[derive(Debug)]
pub struct UnixTime {
    /// What the machine's clock would have shown at the start of the process, by its current
    /// setting.
    start_ms: AtomicU64,
    /// [`UnixTime::at`] never returns less.
    least_ms: AtomicU64,
    /// How far the machine's clock is behind [`UnixTime::at`].
    behind_ms: AtomicU64,
    /// Until when a large jump forwards is unconfirmed, in ms since the start.
    doubted_until_ms: AtomicU64,
}

impl UnixTime {
    /// `wall_ms`: the machine's clock at the start. `least_ms`: the latest time shown by earlier
    /// runs, 0 if unknown.
    pub fn new(wall_ms: u64, least_ms: u64) -> Self {
        let was_known = least_ms > 0;
        let leaps = was_known && wall_ms.saturating_sub(least_ms) > CLOCK_JUMP_MS;
        Self {
            start_ms: wall_ms.into(),
            least_ms: least_ms.into(),
            behind_ms: 0.into(),
            doubted_until_ms: if leaps { CLOCK_JUMP_CONFIRM_MS } else { 0 }.into(),
        }
    }

    /// The Unix time `elapsed_ms` after the start.
    pub fn at(&self, elapsed_ms: u64) -> u64 {
        // This order is required: a reader that sees the new `start_ms` also sees the new
        // `least_ms`.
        let start_ms = self.start_ms.load(Ordering::Acquire);
        (start_ms + elapsed_ms).max(self.least_ms.load(Ordering::Acquire))
    }

    /// How far the machine's clock is behind [`UnixTime::at`].
    pub fn behind_ms(&self) -> u64 {
        self.behind_ms.load(Ordering::Relaxed)
    }

    /// True if the clock jumped forwards by more than [`CLOCK_JUMP_MS`] less than
    /// [`CLOCK_JUMP_CONFIRM_MS`] ago. Irreversible actions wait until this is false.
    pub fn is_doubted(&self, elapsed_ms: u64) -> bool {
        elapsed_ms < self.doubted_until_ms.load(Ordering::Relaxed)
    }
}

/// How the machine's clock has changed since the last check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moved {
    /// No change to report.
    None,
    /// It was set forwards by this many ms, and time with it.
    Forwards(u64),
    /// It is this many ms behind the time already shown: time stands still.
    Behind(u64),
    /// It was too far behind for too long: time went back by this many ms.
    Back(u64),
}

/// Updates a [`UnixTime`] from the machine's clock.
#[derive(Debug)]
pub struct ClockFollower {
    unix_time: &'static UnixTime,
    is_behind: bool,
    /// Since when the clock has been behind by more than [`CLOCK_JUMP_MS`], in ms since the start.
    wild_since_ms: Option<u64>,
}

impl ClockFollower {
    /// Creates the only follower of this time.
    pub fn new(unix_time: &'static UnixTime) -> Self {
        Self { unix_time, is_behind: false, wild_since_ms: None }
    }

    /// Takes over `wall_ms`, what the machine's clock shows `elapsed_ms` after the start.
    pub fn follow(&mut self, elapsed_ms: u64, wall_ms: u64) -> Moved {
        let unix_time = self.unix_time;
        let (given_ms, start_ms) = (unix_time.at(elapsed_ms), wall_ms.saturating_sub(elapsed_ms));
        if wall_ms + SLACK_MS >= given_ms {
            *self = Self::new(unix_time);
            unix_time.behind_ms.store(0, Ordering::Relaxed);
            unix_time.start_ms.fetch_max(start_ms, Ordering::AcqRel);
            let leap_ms = wall_ms.saturating_sub(given_ms);
            if leap_ms > CLOCK_JUMP_MS {
                unix_time
                    .doubted_until_ms
                    .store(elapsed_ms + CLOCK_JUMP_CONFIRM_MS, Ordering::Relaxed);
            }
            return if leap_ms > SLACK_MS { Moved::Forwards(leap_ms) } else { Moved::None };
        }
        let behind_ms = given_ms - wall_ms;
        let is_wild = behind_ms > CLOCK_JUMP_MS;
        let is_news = !self.is_behind || is_wild != self.wild_since_ms.is_some();
        self.is_behind = true;
        self.wild_since_ms = is_wild.then(|| self.wild_since_ms.unwrap_or(elapsed_ms));
        if self.wild_since_ms.is_some_and(|since_ms| elapsed_ms - since_ms >= CLOCK_JUMP_CONFIRM_MS)
        {
            *self = Self::new(unix_time);
            unix_time.behind_ms.store(0, Ordering::Relaxed);
            unix_time.start_ms.store(start_ms, Ordering::Release);
            unix_time.least_ms.store(wall_ms, Ordering::Release);
            return Moved::Back(behind_ms);
        }
        // Time ran until now. If it already stands still, its value must not change.
        if unix_time.start_ms.load(Ordering::Relaxed) + elapsed_ms >= given_ms {
            unix_time.least_ms.store(given_ms + SLACK_MS, Ordering::Release);
        }
        unix_time.start_ms.store(start_ms, Ordering::Release);
        unix_time.behind_ms.store(behind_ms, Ordering::Relaxed);
        if is_news { Moved::Behind(behind_ms) } else { Moved::None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_795_264_950_755;
    const HOUR: u64 = 3_600_000;
    const DAY: u64 = 24 * HOUR;

    fn unix_time(wall_ms: u64, least_ms: u64) -> (&'static UnixTime, ClockFollower) {
        let unix_time = Box::leak(Box::new(UnixTime::new(wall_ms, least_ms)));
        (unix_time, ClockFollower::new(unix_time))
    }

    #[test]
    fn a_clock_that_is_set_right_after_the_start_is_followed() {
        let (unix_time, mut follower) = unix_time(1_000, 0);
        assert_eq!(unix_time.at(500), 1_500);
        assert_eq!(follower.follow(2_000, 3_000), Moved::None);
        assert_eq!(follower.follow(3_000, NOON), Moved::Forwards(NOON - 4_000));
        assert_eq!(unix_time.at(3_500), NOON + 500);
        assert!(
            unix_time.is_doubted(3_500) && !unix_time.is_doubted(3_000 + CLOCK_JUMP_CONFIRM_MS)
        );
    }

    #[test]
    fn time_stands_still_until_the_clock_has_caught_up() {
        let (unix_time, mut follower) = unix_time(NOON, 0);
        let back_ms = 10 * 60_000;
        assert_eq!(follower.follow(1_000, NOON + 1_000 - back_ms), Moved::Behind(back_ms));
        let mut last_ms = unix_time.at(1_000);
        assert!((NOON + 1_000..=NOON + 1_000 + SLACK_MS).contains(&last_ms));
        for elapsed_ms in (2_000..2 * back_ms).step_by(1_000) {
            let wall_ms = NOON + elapsed_ms - back_ms;
            // The two clocks are never read at exactly the same moment.
            assert_eq!(follower.follow(elapsed_ms, wall_ms + elapsed_ms / 1_000 % 3), Moved::None);
            let now_ms = unix_time.at(elapsed_ms);
            assert!(now_ms >= last_ms);
            assert!(now_ms <= (NOON + 1_000 + SLACK_MS).max(wall_ms + 2), "{elapsed_ms}");
            last_ms = now_ms;
        }
        assert_eq!(unix_time.behind_ms(), 0);
        assert!(last_ms > NOON + back_ms / 2);
    }

    #[test]
    fn a_start_with_an_earlier_clock_goes_on_from_what_was_given() {
        let (unix_time, mut follower) = unix_time(NOON - DAY, NOON);
        assert_eq!(unix_time.at(0), NOON);
        assert_eq!(follower.follow(0, NOON - DAY), Moved::Behind(DAY));
        assert_eq!(unix_time.at(CLOCK_JUMP_CONFIRM_MS * 2), NOON);
        assert_eq!(follower.follow(CLOCK_JUMP_CONFIRM_MS * 2, NOON + 5), Moved::None);
        assert_eq!(unix_time.at(CLOCK_JUMP_CONFIRM_MS * 2 + 1), NOON + 6);
    }

    #[test]
    fn a_wildly_wrong_clock_is_given_up_once_the_right_one_has_lasted() {
        let (unix_time, mut follower) = unix_time(NOON + 9_000 * DAY, 0);
        let back_ms = 9_000 * DAY;
        assert_eq!(follower.follow(1_000, NOON + 1_000), Moved::Behind(back_ms));
        assert_eq!(
            follower.follow(CLOCK_JUMP_CONFIRM_MS, NOON + CLOCK_JUMP_CONFIRM_MS),
            Moved::None
        );
        assert!(unix_time.at(CLOCK_JUMP_CONFIRM_MS) >= NOON + back_ms);
        let later_ms = CLOCK_JUMP_CONFIRM_MS + 1_000;
        let moved = follower.follow(later_ms, NOON + later_ms);
        assert!(matches!(moved, Moved::Back(ms) if ms < back_ms), "{moved:?}");
        assert_eq!(unix_time.at(later_ms + 7), NOON + later_ms + 7);
    }

    #[test]
    fn a_clock_set_further_back_while_it_is_waited_for_has_its_own_hour() {
        let (unix_time, mut follower) = unix_time(NOON, 0);
        assert!(matches!(follower.follow(1_000, NOON - 2 * HOUR), Moved::Behind(_)));
        assert!(matches!(follower.follow(HOUR, NOON - 2 * DAY), Moved::Behind(_)), "worse");
        assert_eq!(follower.follow(HOUR + CLOCK_JUMP_CONFIRM_MS - 1, NOON - 2 * DAY), Moved::None);
        assert!(matches!(
            follower.follow(HOUR + CLOCK_JUMP_CONFIRM_MS, NOON - 2 * DAY),
            Moved::Back(_)
        ));
        assert_eq!(unix_time.at(HOUR + CLOCK_JUMP_CONFIRM_MS), NOON - 2 * DAY);
    }
}
