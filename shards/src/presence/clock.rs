//! The one clock of retentions, heartbeat timeouts and leases.
//!
//! A wait stores only its start, as a [`Now::tick_ms`](crate::time::Now::tick_ms). The clock knows
//! which parts of the time since then could have kept a client away, so each rule can excuse
//! exactly those, up to its own limit.

use super::limits::EXTENSION_MS_MAX;
use crate::time::Lateness;
use std::collections::VecDeque;

/// Delays within this time share a record. A wait that starts inside one is excused for all of it.
const PERIOD_MS: u64 = 500;

/// Covers 34 min of uninterrupted lateness. Older delays excuse nothing.
const PERIODS_MAX: usize = 4_096;

/// How long the clients of a node wait for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Delay {
    #[default]
    None,
    /// The node is late, but responds within the SDKs' timeouts.
    Short,
    /// The node is so late that SDKs give up.
    Long,
}

impl Delay {
    pub fn of(lateness: &Lateness) -> Self {
        match lateness.is_late() {
            _ if lateness.is_overloaded() => Self::Long,
            true => Self::Short,
            false => Self::None,
        }
    }
}

/// A length of time, and the parts of it in which a node was late.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Elapsed {
    /// Excludes only the time for which this process was frozen, and so was not in the cluster.
    pub real_ms: u64,
    pub own_short_ms: u64,
    pub own_long_ms: u64,
    pub peer_short_ms: u64,
    pub peer_long_ms: u64,
}

impl Elapsed {
    /// A time in which no node was late.
    pub fn on_time(real_ms: u64) -> Self {
        Self { real_ms, ..Self::default() }
    }

    /// The time that counts against a client, if short delays excuse at most `short_ms_max`.
    pub fn counted_ms(self, short_ms_max: u64) -> u64 {
        let short_ms = (self.own_short_ms + self.peer_short_ms).min(short_ms_max);
        // A client that gives up on one member moves to another, so that excuse ends sooner.
        let long_ms = self.own_long_ms + self.peer_long_ms.min(EXTENSION_MS_MAX);
        self.real_ms.saturating_sub(short_ms + long_ms)
    }
}

/// The delays since the start of the process.
#[derive(Debug, Clone, Copy, Default)]
struct Totals {
    late_ms: u64,
    overloaded_ms: u64,
    frozen_ms: u64,
    peer_short_ms: u64,
    peer_long_ms: u64,
}

#[derive(Debug, Clone, Copy)]
struct Period {
    start_ms: u64,
    end_ms: u64,
    totals_at_start: Totals,
}

#[derive(Debug, Default)]
pub struct GraceClock {
    observed_ms: u64,
    totals: Totals,
    /// The times in which `totals` have grown, oldest first.
    periods: VecDeque<Period>,
}

impl GraceClock {
    /// Records the time up to `tick_ms`, in which the slowest other member had the delay `peers`.
    #[inline]
    pub fn observe(&mut self, tick_ms: u64, own: &Lateness, peers: Delay) {
        let start_ms = std::mem::replace(&mut self.observed_ms, tick_ms);
        if own.late_ms() != self.totals.late_ms || peers != Delay::None {
            self.record_delay(start_ms, own, peers);
        }
    }

    fn record_delay(&mut self, start_ms: u64, own: &Lateness, peers: Delay) {
        let (end_ms, before) = (self.observed_ms, self.totals);
        match self.periods.back_mut().filter(|last| end_ms <= last.start_ms + PERIOD_MS) {
            Some(last) => last.end_ms = end_ms,
            None => {
                if self.periods.len() == PERIODS_MAX {
                    self.periods.pop_front();
                }
                self.periods.push_back(Period { start_ms, end_ms, totals_at_start: before });
            }
        }

        let totals = &mut self.totals;
        totals.late_ms = own.late_ms();
        totals.overloaded_ms = own.overloaded_ms();
        totals.frozen_ms = own.frozen_ms();

        // No time is excused twice.
        let without = |own_ms| end_ms.saturating_sub(start_ms + own_ms);
        match peers {
            Delay::None => {}
            Delay::Short => totals.peer_short_ms += without(totals.late_ms - before.late_ms),
            Delay::Long => {
                totals.peer_long_ms += without(totals.overloaded_ms - before.overloaded_ms);
            }
        }
    }

    pub fn elapsed(&self, since_ms: u64, tick_ms: u64) -> Elapsed {
        let first = self.periods.partition_point(|period| period.end_ms <= since_ms);
        let then = self.periods.get(first).map_or(self.totals, |period| period.totals_at_start);

        let frozen_ms = self.totals.frozen_ms - then.frozen_ms;
        let overloaded_ms = self.totals.overloaded_ms - then.overloaded_ms;
        Elapsed {
            real_ms: tick_ms.saturating_sub(since_ms + frozen_ms),
            own_short_ms: self.totals.late_ms - then.late_ms - overloaded_ms,
            own_long_ms: overloaded_ms - frozen_ms,
            peer_short_ms: self.totals.peer_short_ms - then.peer_short_ms,
            peer_long_ms: self.totals.peer_long_ms - then.peer_long_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Lag;

    #[derive(Default)]
    struct Node {
        clock: GraceClock,
        lateness: Lateness,
        now_ms: u64,
    }

    impl Node {
        fn turn(&mut self, after_ms: u64, lag: Lag, peers: Delay) {
            self.now_ms += after_ms;
            self.lateness.observe(self.now_ms, lag);
            self.clock.observe(self.now_ms, &self.lateness, peers);
        }

        fn run(&mut self, seconds: u64, lag_ms: u64, peers: Delay) {
            (0..seconds * 20).for_each(|_| self.turn(50, Lag::behind(lag_ms), peers));
        }

        fn counted_seconds(&self, since_ms: u64) -> u64 {
            self.clock.elapsed(since_ms, self.now_ms).counted_ms(8_000).div_ceil(1_000)
        }
    }

    #[test]
    fn a_stutter_excuses_no_more_than_the_limit_for_short_delays() {
        let mut node = Node::default();
        for _ in 0..100 {
            node.turn(1_500, Lag::stall(1_500), Delay::Short);
            node.turn(100, Lag::NONE, Delay::Short);
        }

        assert_eq!(node.counted_seconds(0), 152);
    }

    #[test]
    fn an_overload_excuses_only_its_part_of_a_wait() {
        let mut node = Node::default();
        node.run(10, 0, Delay::None);
        node.run(60, 4_000, Delay::None);
        node.run(20, 0, Delay::None);

        assert_eq!([0, 40_000, 80_000].map(|at_ms| node.counted_seconds(at_ms)), [30, 19, 10]);
        assert_eq!(node.clock.elapsed(0, node.now_ms).real_ms, 90_000);
    }

    #[test]
    fn the_overload_of_a_peer_excuses_three_minutes() {
        let mut node = Node::default();
        node.run(600, 0, Delay::Long);

        assert_eq!(node.counted_seconds(0), 420);
    }

    #[test]
    fn a_freeze_is_no_time_and_excuses_nothing_after_it() {
        let mut node = Node::default();
        node.turn(3_600_000, Lag::stall(3_600_000), Delay::None);
        node.run(20, 0, Delay::None);

        let [before, after] = [0, 3_600_000].map(|at_ms| node.clock.elapsed(at_ms, node.now_ms));
        assert_eq!((before, before.real_ms, node.counted_seconds(0)), (after, 20_000, 20));
    }

    #[test]
    fn old_delays_are_forgotten() {
        let mut node = Node::default();
        node.run(3_600, 4_000, Delay::None);

        assert_eq!(node.clock.periods.len(), PERIODS_MAX);
        assert_eq!(node.counted_seconds(1_800_000), 0);
        assert!(node.counted_seconds(0) > 1_500);
    }
}
