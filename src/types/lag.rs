//! How far a node is behind with its input, and whether that makes it late.
//!
//! A late node blames itself: what a client or a peer fails to do meanwhile proves nothing.

use crate::absence::{FAILOVER_MS, GIVE_UP_MS};

/// A higher lag counts towards lateness. At this lag, a provider of 50 services, which registers
/// one at a time, already needs a third of the time for which its instances are retained.
pub const TOLERATED_LAG_MS: u64 = 250;

/// A node is late once its lag has been too high for this much longer than it has been low, and on
/// time again after the reverse. So it serves all input within a second unless it is late, which is
/// a third of the SDKs' request timeout.
const LATE_AFTER_MS: u64 = 750;

/// A late node stays overloaded for this long after a wait that made SDKs give up. It is their
/// usual pause before the next attempt.
const OVERLOAD_HOLD_MS: u64 = 5_000;

/// The measurement that a core takes at the start of a turn.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lag {
    /// The age of the oldest unserved input, on the core of this node that is furthest behind.
    pub age_ms: u64,
    /// For how long this core has not run at all, if that was more than a second; otherwise 0.
    pub stall_ms: u64,
    /// For how long connections have been waiting to be accepted, without interruption. The backlog
    /// may be full, so new clients can be waiting for much longer than any that it holds.
    pub admission_ms: u64,
}

impl Lag {
    pub const NONE: Self = Self::behind(0);

    /// The lag of a node that runs, but too slowly.
    pub const fn behind(age_ms: u64) -> Self {
        Self { age_ms, stall_ms: 0, admission_ms: 0 }
    }

    /// The lag of a core that has not run for `gap_ms`.
    pub const fn stall(gap_ms: u64) -> Self {
        Self { age_ms: gap_ms, stall_ms: gap_ms, admission_ms: 0 }
    }

    /// The stall, if it is long enough for SDKs to give up. Only such a stall stops a core's run
    /// time, because frequent short ones would otherwise postpone its timers without a limit.
    pub const fn long_stall_ms(self) -> u64 {
        if self.stall_ms >= GIVE_UP_MS { self.stall_ms } else { 0 }
    }
}

/// What a core's measurements show. All times are [`Now::tick_ms`](crate::Now::tick_ms).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lateness {
    observed_ms: u64,
    lag_ms: u64,
    /// The time with a high lag minus the time with a low one, from 0 to [`LATE_AFTER_MS`].
    debt_ms: u64,
    is_late: bool,
    late_ms: u64,
    last_late_ms: Option<u64>,
    overloaded_ms: u64,
    frozen_ms: u64,
    /// When a client last had to wait for so long that it may have given up.
    last_overload_ms: Option<u64>,
}

impl Lateness {
    /// Applies the measurement of the turn that starts at `tick_ms`.
    pub fn observe(&mut self, tick_ms: u64, lag: Lag) {
        let since_ms = self.observed_ms;
        let elapsed_ms = tick_ms.saturating_sub(since_ms);
        let excess_ms = lag.age_ms.saturating_sub(TOLERATED_LAG_MS);
        let has_stayed_high = excess_ms > 0 && self.lag_ms > TOLERATED_LAG_MS;
        let high_ms = if has_stayed_high { elapsed_ms } else { excess_ms.min(elapsed_ms) };
        self.observed_ms += elapsed_ms;
        self.lag_ms = lag.age_ms;

        // A lag only grows between two turns, so the time with a low lag comes first.
        let repaid_ms = self.debt_ms.min(elapsed_ms - high_ms);
        self.debt_ms -= repaid_ms;
        let tail_ms = if self.is_late { repaid_ms } else { 0 };
        if self.is_late {
            self.last_late_ms = Some(since_ms + tail_ms);
            self.is_late = self.debt_ms > 0;
        }

        self.debt_ms = LATE_AFTER_MS.min(self.debt_ms + high_ms);
        self.is_late |= self.debt_ms == LATE_AFTER_MS || lag.stall_ms > 0;
        self.late_ms += tail_ms;
        if self.is_late {
            self.record_late_turn(lag, lag.age_ms.max(high_ms).min(elapsed_ms - tail_ms), tail_ms);
        }
    }

    /// `tail_ms` precedes `high_ms`, and is already counted as late.
    fn record_late_turn(&mut self, lag: Lag, high_ms: u64, tail_ms: u64) {
        self.late_ms += high_ms;
        self.last_late_ms = Some(self.observed_ms);
        if lag.age_ms.max(lag.admission_ms) >= GIVE_UP_MS {
            self.last_overload_ms = Some(self.observed_ms);
        }

        if self.is_overloaded() {
            self.overloaded_ms += high_ms + tail_ms;
        }
        if lag.stall_ms >= FAILOVER_MS {
            self.frozen_ms += high_ms;
        }
    }

    pub fn is_late(&self) -> bool {
        self.is_late
    }

    /// The latest [`Lag::age_ms`].
    pub fn lag_ms(&self) -> u64 {
        self.lag_ms
    }

    /// The total time for which the node has been late. Never decreases.
    pub fn late_ms(&self) -> u64 {
        self.late_ms
    }

    /// Whether the node is so late that SDKs give up on it.
    pub fn is_overloaded(&self) -> bool {
        self.is_late && self.was_overloaded_since(self.observed_ms.saturating_sub(OVERLOAD_HOLD_MS))
    }

    /// The part of [`Self::late_ms`] in which the node was overloaded.
    pub fn overloaded_ms(&self) -> u64 {
        self.overloaded_ms
    }

    /// The part of [`Self::overloaded_ms`] in stalls so long that all clients have left.
    pub fn frozen_ms(&self) -> u64 {
        self.frozen_ms
    }

    /// The time of the latest measurement, for tasks that run between two turns.
    pub fn observed_ms(&self) -> u64 {
        self.observed_ms
    }

    /// Whether a client may have given up at `tick_ms`, or at any time after it.
    pub fn was_overloaded_since(&self, tick_ms: u64) -> bool {
        self.last_overload_ms.is_some_and(|at_ms| at_ms >= tick_ms)
    }

    /// Whether the node has been late at `tick_ms`, or at any time after it.
    pub fn was_late_since(&self, tick_ms: u64) -> bool {
        self.last_late_ms.is_some_and(|late_ms| late_ms >= tick_ms)
    }

    /// Whether the node has been late in the `period_ms` before the latest measurement.
    pub fn was_late_within(&self, period_ms: u64) -> bool {
        self.was_late_since(self.observed_ms.saturating_sub(period_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a turn every 10 ms.
    fn run(lateness: &mut Lateness, duration_ms: u64, lag_ms: u64) {
        for _ in 0..duration_ms / 10 {
            lateness.observe(lateness.observed_ms + 10, Lag::behind(lag_ms));
        }
    }

    #[test]
    fn short_bursts_and_a_low_lag_are_not_late() {
        let mut lateness = Lateness::default();
        for _ in 0..10 {
            run(&mut lateness, 700, 900);
            run(&mut lateness, 700, TOLERATED_LAG_MS);
        }

        assert_eq!((lateness.was_late_since(0), lateness.late_ms()), (false, 0));
    }

    #[test]
    fn a_lasting_lag_counts_until_it_has_ended() {
        let mut lateness = Lateness::default();
        run(&mut lateness, 60_000, 300);
        assert!(lateness.is_late());
        assert_eq!(lateness.late_ms(), 60_010 - LATE_AFTER_MS);

        run(&mut lateness, LATE_AFTER_MS - 10, 0);
        assert!(lateness.is_late());

        run(&mut lateness, 1_010, 0);
        assert!(!lateness.is_late());
        assert_eq!(lateness.late_ms(), 60_010);
        assert!(lateness.was_late_since(60_750) && !lateness.was_late_since(60_751));
    }

    #[test]
    fn only_a_wait_that_makes_clients_give_up_is_an_overload() {
        let held_back = Lag { admission_ms: GIVE_UP_MS, ..Lag::behind(900) };
        for lag in [Lag::behind(GIVE_UP_MS), held_back] {
            let mut lateness = Lateness::default();
            run(&mut lateness, 60_000, GIVE_UP_MS - 1);
            assert_eq!((lateness.is_overloaded(), lateness.overloaded_ms()), (false, 0));

            lateness.observe(60_010, lag);
            assert!(lateness.is_overloaded());

            run(&mut lateness, 60_000, 900);
            assert!(lateness.is_late() && !lateness.is_overloaded());
            assert_eq!(lateness.overloaded_ms(), OVERLOAD_HOLD_MS + 10);
        }
    }

    #[test]
    fn a_stall_is_late_but_the_sleep_before_it_is_not() {
        let mut lateness = Lateness::default();
        lateness.observe(5_001, Lag::stall(1_001));
        assert_eq!((lateness.is_late(), lateness.late_ms()), (true, 1_001));

        lateness.observe(9_000, Lag::NONE);
        assert_eq!((lateness.is_late(), lateness.late_ms()), (false, 1_001 + LATE_AFTER_MS));
    }

    #[test]
    fn a_node_that_catches_up_between_frequent_pauses_is_late() {
        let mut lateness = Lateness::default();
        for _ in 0..5 {
            run(&mut lateness, 20, 0);
            lateness.observe(lateness.observed_ms + 700, Lag::behind(700));
        }

        assert!(lateness.is_late());
    }
}
