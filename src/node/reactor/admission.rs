//! Limits how fast a core admits a crowd of clients that makes it lag.
//!
//! The current lag alone is a poor guide: it dips whenever a pass ends, and a new client causes
//! most of its work later. So the limit falls with the highest lag of a period, and rises slowly.
//! The lag from a flood of requests does not count against the crowd, up to a bound.

use nacre_runtime::engine::AcceptRate;
use nacre_types::lag::TOLERATED_LAG_MS;

/// How often the limit changes.
const PERIOD_MS: u64 = 500;

/// A higher lag halves the limit. It is half of the second within which clients should be served.
const LAG_MS_MAX: u64 = 2 * TOLERATED_LAG_MS;

/// The factors by which the limit rises after a period with a tolerated lag, and with a higher one.
const FAST_GROWTH: f64 = 2.0;
const SLOW_GROWTH: f64 = 1.2;

/// A core that has not run for this long has stalled, which says nothing about its capacity.
const STALL_MS: u64 = 1_000;

/// An SDK mostly waits for each response. More calls than this in one read belong to a flood.
const CALLS_PER_READ_MAX: usize = 2;

/// The most lag that is attributed to a flood. A lag spans up to two passes over the sockets, and
/// a request waits for one, so this is a wait of about 2 s. SDKs time out after 3 s.
const FLOOD_LAG_MS_MAX: u64 = 4_000;

/// What a core observes in one turn.
#[derive(Debug, Clone, Copy)]
pub(super) struct AdmissionInput {
    /// How long the clients that the core has are waiting; 0 unless the node is late.
    pub lag_ms: u64,
    /// Whether many clients wait to be accepted. A few cannot be the cause of a lag.
    pub is_crowded: bool,
    /// The totals of accepted connections, and of the core's CPU time.
    pub accepted: u64,
    pub cpu_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct AdmissionLimit {
    /// Connections per second; `None` unless a crowd has recently made the core lag.
    limit: Option<f64>,
    turn_ms: u64,
    running_since_ms: u64,
    /// Whether most calls of the last period have belonged to a flood.
    is_flooded: bool,
    period: Period,
}

#[derive(Debug, Default)]
struct Period {
    started_ms: u64,
    accepted_before: u64,
    cpu_us_before: u64,
    highest_lag_ms: u64,
    was_crowded: bool,
    ordinary_calls: usize,
    flood_calls: usize,
}

impl AdmissionLimit {
    /// Records the number of calls that one read from a connection has contained.
    pub fn record_read(&mut self, calls: usize) {
        match calls {
            ..=CALLS_PER_READ_MAX => self.period.ordinary_calls += calls,
            _ => self.period.flood_calls += calls,
        }
    }

    /// Returns the lag for which new clients are held back. Doing so would not slow a flood down.
    pub fn counted_lag_ms(&self, lag_ms: u64) -> u64 {
        if self.is_flooded { lag_ms.saturating_sub(FLOOD_LAG_MS_MAX) } else { lag_ms }
    }

    /// Call this in each turn. Returns the limit, if there is one.
    pub fn update(&mut self, now_ms: u64, input: AdmissionInput) -> Option<AcceptRate> {
        if now_ms > std::mem::replace(&mut self.turn_ms, now_ms) + STALL_MS {
            self.running_since_ms = now_ms;
        }
        let lag_ms = input.lag_ms.min(now_ms - self.running_since_ms);
        self.period.highest_lag_ms = self.period.highest_lag_ms.max(lag_ms);
        self.period.was_crowded |= input.is_crowded;

        if now_ms >= self.period.started_ms + PERIOD_MS {
            self.is_flooded = self.period.flood_calls > self.period.ordinary_calls;
            self.limit = self.next_limit(now_ms, input);
            self.period = Period {
                started_ms: now_ms,
                accepted_before: input.accepted,
                cpu_us_before: input.cpu_us,
                ..Period::default()
            };
        }
        self.limit.map(AcceptRate::from_per_second)
    }

    fn next_limit(&self, now_ms: u64, input: AdmissionInput) -> Option<f64> {
        let was_crowded = self.period.was_crowded;
        let lag_ms = self.counted_lag_ms(self.period.highest_lag_ms);
        let seconds = (now_ms - self.period.started_ms) as f64 / 1e3;
        let admitted = (input.accepted - self.period.accepted_before) as f64 / seconds;

        if was_crowded && lag_ms > LAG_MS_MAX {
            // The crowd may not be the cause, so it keeps the rate that this lag allows a whole
            // core, scaled to the CPU time that this one gets.
            let cpu_share = (input.cpu_us - self.period.cpu_us_before) as f64 / 1e6 / seconds;
            let least = AcceptRate::for_lag(lag_ms)?.per_second() * cpu_share;
            let halved = self.limit.unwrap_or(admitted).min(2.0 * admitted) / 2.0;
            return Some(halved.max(least).max(1e3 / lag_ms as f64));
        }

        let limit = self.limit?;
        let raised = match was_crowded {
            // A limit that is not used has not been tried.
            true if lag_ms <= TOLERATED_LAG_MS => limit.max(limit.min(admitted) * FAST_GROWTH),
            true => limit.max(limit.min(admitted) * SLOW_GROWTH),
            false => limit * FAST_GROWTH,
        };
        (raised < AcceptRate::BUSY.per_second()).then_some(raised)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Core {
        limit: AdmissionLimit,
        now_ms: u64,
        accepted: f64,
        per_second: f64,
        cpu_percent: u64,
        calls_per_read: usize,
    }

    impl Core {
        fn new(cpu_percent: u64) -> Self {
            let (limit, per_second) = (AdmissionLimit::default(), f64::INFINITY);
            Self { limit, now_ms: 0, accepted: 0.0, per_second, cpu_percent, calls_per_read: 1 }
        }

        /// Runs a turn every 100 ms, accepts up to 4,000 clients a second, and returns the limit.
        fn run(&mut self, duration_ms: u64, lag_ms: u64, is_crowded: bool) -> f64 {
            for _ in 0..duration_ms / 100 {
                self.now_ms += 100;
                self.accepted += self.per_second.min(4_000.0) / 10.0;
                let (accepted, cpu_us) =
                    (self.accepted as u64, self.now_ms * 10 * self.cpu_percent);
                let input = AdmissionInput { lag_ms, is_crowded, accepted, cpu_us };
                self.limit.record_read(self.calls_per_read);
                let limit = self.limit.update(self.now_ms, input);
                self.per_second = limit.map_or(f64::INFINITY, AcceptRate::per_second);
            }
            self.per_second
        }
    }

    #[test]
    fn a_dip_of_the_lag_admits_no_wave_and_the_limit_ends_gradually() {
        let mut core = Core::new(2);
        let lowest = core.run(10_000, 800, true);
        assert!((1.0..2.0).contains(&lowest), "{lowest}");

        let after_a_dip = core.run(1_000, 0, true);
        assert!(after_a_dip <= 4.1 * lowest, "{after_a_dip}");

        assert_eq!(core.run(10_000, 0, true), f64::INFINITY);
    }

    #[test]
    fn a_whole_core_keeps_the_rate_that_its_lag_allows() {
        let allowed = AcceptRate::for_lag(600).unwrap().per_second();
        let limit = Core::new(100).run(60_000, 600, true);
        assert!((limit / allowed - 1.0).abs() < 0.05, "{limit} instead of {allowed}");
    }

    #[test]
    fn a_flood_does_not_limit_a_crowd_whichever_begins_first() {
        let mut core = Core::new(20);
        core.calls_per_read = 9;
        for _burst in 0..3 {
            assert_eq!(core.run(3_000, 900, true), f64::INFINITY);
            assert_eq!(core.limit.counted_lag_ms(900), 0);
            core.run(1_000, 0, true);
        }

        core.calls_per_read = 1;
        assert!(core.run(1_000, 900, true).is_finite());
        assert_eq!(core.limit.counted_lag_ms(900), 900);

        core.calls_per_read = 9;
        assert_eq!(core.run(5_000, 900, true), f64::INFINITY);
    }

    #[test]
    fn only_a_bounded_lag_is_attributed_to_a_flood() {
        let mut core = Core::new(20);
        core.calls_per_read = 9;
        assert_eq!(core.run(3_000, FLOOD_LAG_MS_MAX, true), f64::INFINITY);
        assert!(core.run(2_000, FLOOD_LAG_MS_MAX + 1_000, true).is_finite());
    }

    #[test]
    fn a_lag_without_a_crowd_sets_no_limit() {
        assert_eq!(Core::new(2).run(60_000, 2_000, false), f64::INFINITY);
    }

    #[test]
    fn the_lag_of_a_stall_sets_no_limit() {
        let mut core = Core::new(100);
        core.now_ms = 30_000;
        core.run(300, 30_000, true);
        assert_eq!(core.run(500, 0, true), f64::INFINITY);
    }
}
