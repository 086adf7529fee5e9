//! Request rate limits per control point, and the connection limit (`wire/plugins.md` 7), as in
//! Nacos' control plugin.
//!
//! A point is a kind of request, and its rule limits the requests per period on this node. All
//! cores share one atomic counter per rule; a point without a rule costs one uncontended load.

mod files;
mod points;
pub(crate) mod watched;

use crate::telemetry::shared_counter::{MetricSource, SharedCounter};
pub use files::{RuleFiles, RuleTarget, apply_rule};
pub use points::Point;
use std::array;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;
use watched::MonitoredClients;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimitRule {
    pub max: u32,
    pub period_ms: u32,
    /// If true, requests over the limit are rejected; if false, they are only counted.
    pub intercepts: bool,
}

/// An active rate limit rule and its counters since startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleStatus {
    pub point: Point,
    pub rule: RateLimitRule,
    /// Recent request rate, including rejected requests.
    pub per_second: u64,
    pub passed: u64,
    /// The number of requests that exceeded the limit but were only counted, not rejected.
    pub monitored: u64,
    pub denied: u64,
}

/// A request exceeded a rate limit. The message is the same as in Nacos.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("tps over limit :{max}")]
pub struct RateLimitError {
    max: u32,
}

/// The fixed-window rate limiter of one request kind. Aligned to avoid false sharing.
#[derive(Debug)]
#[repr(align(128))]
struct PointLimiter {
    /// The rule's period, or 0 if there is no rule.
    period_ms: AtomicU32,
    max: AtomicU32,
    intercepts: AtomicBool,
    /// The index of the current period (high 32 bits) and its request count.
    window: AtomicU64,
    passed: SharedCounter,
    monitored: SharedCounter,
    denied: SharedCounter,
    /// The total number of requests when the request rate was last measured.
    last_total: AtomicU64,
    per_second: AtomicU64,
}

/// The rate limit rules of a node, shared by all cores.
#[derive(Debug)]
pub struct RateLimits {
    limiters: [PointLimiter; Point::ALL.len()],
    /// The maximum number of connections plus long polls; negative for no limit.
    connections_max: AtomicI64,
    rejected_connections: SharedCounter,
    pub monitored: MonitoredClients,
}

impl Default for RateLimits {
    fn default() -> Self {
        Self {
            limiters: array::from_fn(|at| PointLimiter::new(Point::ALL[at])),
            connections_max: AtomicI64::new(-1),
            rejected_connections: SharedCounter::new(
                "nacre_rule_refused_connections",
                "Connections and long polls rejected by the connection limit",
                [],
            ),
            monitored: MonitoredClients::default(),
        }
    }
}

impl RateLimits {
    #[inline]
    pub fn check(&self, point: Point, now_ms: impl FnOnce() -> u64) -> Result<(), RateLimitError> {
        let limiter = &self.limiters[point as usize];
        match limiter.period_ms.load(Ordering::Relaxed) {
            0 => Ok(()),
            period_ms => limiter.count_request(now_ms() / u64::from(period_ms)),
        }
    }

    pub fn has_rule(&self, point: Point) -> bool {
        self.limiters[point as usize].period_ms.load(Ordering::Relaxed) > 0
    }

    /// Whether one more connection or long poll fits the limit. `open` returns the current count.
    pub fn admit_connection(&self, open: impl FnOnce() -> u64) -> bool {
        let max = self.connections_max.load(Ordering::Relaxed);
        if max < 0 || open() < max as u64 {
            return true;
        }
        self.rejected_connections.inc();
        false
    }

    pub fn set_rule(&self, point: Point, rule: Option<RateLimitRule>) {
        let limiter = &self.limiters[point as usize];
        let RateLimitRule { max, period_ms, intercepts } =
            rule.unwrap_or(RateLimitRule { max: 0, period_ms: 0, intercepts: false });
        limiter.max.store(max, Ordering::Relaxed);
        limiter.intercepts.store(intercepts, Ordering::Relaxed);
        limiter.period_ms.store(period_ms, Ordering::Relaxed);
    }

    /// Sets the connection limit. A negative value disables it.
    pub fn set_connection_limit(&self, max: i64) {
        self.connections_max.store(max, Ordering::Relaxed);
    }

    /// The connection limit (negative: none) and the number of rejected connections.
    pub fn connection_limit_status(&self) -> (i64, u64) {
        (self.connections_max.load(Ordering::Relaxed), self.rejected_connections.count())
    }

    pub fn rule_statuses(&self) -> Vec<RuleStatus> {
        let limiters = Point::ALL.iter().zip(&self.limiters);
        limiters.filter_map(|(point, limiter)| limiter.status(*point)).collect()
    }

    pub fn measure_request_rates(&self, since: Duration) {
        let since_ms = since.as_millis().max(1) as u64;
        for limiter in &self.limiters {
            let total = limiter.total_requests();
            let delta = total - limiter.last_total.swap(total, Ordering::Relaxed);
            let per_second = (delta * 1_000 + since_ms / 2) / since_ms;
            limiter.per_second.store(per_second, Ordering::Relaxed);
        }
    }
}

impl PointLimiter {
    fn new(point: Point) -> Self {
        const FAMILY: &str = "nacre_rule_requests";
        const HELP: &str = "Requests at rate-limited points, by point and outcome";
        let counter = |outcome| {
            SharedCounter::new(FAMILY, HELP, [("point", point.name()), ("outcome", outcome)])
        };
        Self {
            period_ms: AtomicU32::new(0),
            max: AtomicU32::new(0),
            intercepts: AtomicBool::new(false),
            window: AtomicU64::new(0),
            passed: counter("passed"),
            monitored: counter("over_monitored"),
            denied: counter("denied"),
            last_total: AtomicU64::new(0),
            per_second: AtomicU64::new(0),
        }
    }

    fn total_requests(&self) -> u64 {
        self.passed.count() + self.monitored.count() + self.denied.count()
    }

    fn status(&self, point: Point) -> Option<RuleStatus> {
        let rule = RateLimitRule {
            max: self.max.load(Ordering::Relaxed),
            period_ms: self.period_ms.load(Ordering::Relaxed),
            intercepts: self.intercepts.load(Ordering::Relaxed),
        };
        (rule.period_ms > 0).then(|| RuleStatus {
            point,
            rule,
            per_second: self.per_second.load(Ordering::Relaxed),
            passed: self.passed.count(),
            monitored: self.monitored.count(),
            denied: self.denied.count(),
        })
    }

    fn count_request(&self, period: u64) -> Result<(), RateLimitError> {
        let max = self.max.load(Ordering::Relaxed);
        let intercepts = self.intercepts.load(Ordering::Relaxed);
        let mut is_over = false;
        let next = |counted: u64| {
            let (mut number, mut count) = ((counted >> 32) as u32, counted as u32);
            // Cores read their clocks at slightly different times, so a request that is one period
            // behind counts toward the current period. A larger backward jump starts a new period.
            if number.wrapping_sub(period as u32) > 1 {
                (number, count) = (period as u32, 0);
            }
            is_over = count >= max;
            let count = if is_over && intercepts { count } else { count.saturating_add(1) };
            Some(u64::from(number) << 32 | u64::from(count))
        };
        let _ = self.window.try_update(Ordering::Relaxed, Ordering::Relaxed, next);
        match (is_over, intercepts) {
            (false, _) => self.passed.inc(),
            (true, false) => self.monitored.inc(),
            (true, true) => {
                self.denied.inc();
                return Err(RateLimitError { max });
            }
        }
        Ok(())
    }
}

impl MetricSource for RateLimits {
    /// Returns the counters to export, omitting per-rule counters that are still zero.
    fn counters(&self) -> Vec<&SharedCounter> {
        let all = self
            .limiters
            .iter()
            .flat_map(|limiter| [&limiter.passed, &limiter.monitored, &limiter.denied]);
        let used = all.filter(|counter| counter.count() > 0);
        used.chain([&self.rejected_connections, &self.monitored.suppressed]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    const POINT: Point = Point::ConfigPublish;

    fn limits_with_rule(max: u32, intercepts: bool) -> RateLimits {
        let limits = RateLimits::default();
        limits.set_rule(POINT, Some(RateLimitRule { max, period_ms: 1_000, intercepts }));
        limits
    }

    fn count_allowed(limits: &RateLimits, times: usize, now_ms: u64) -> usize {
        (0..times).filter(|_| limits.check(POINT, || now_ms).is_ok()).count()
    }

    #[test]
    fn rate_limit_resets_with_each_period() {
        let limits = limits_with_rule(3, true);
        assert_eq!(count_allowed(&limits, 5, 10_999), 3);
        assert_eq!(count_allowed(&limits, 5, 11_000), 3);
        assert_eq!(count_allowed(&limits, 5, 10_999), 0, "a core whose clock is behind");
        assert_eq!(count_allowed(&limits, 5, 2_000), 3, "the clock was set back");
        assert_eq!(limits.check(POINT, || 2_000).unwrap_err().to_string(), "tps over limit :3");
        assert!(limits.check(Point::ConfigQuery, || unreachable!()).is_ok());
        limits.set_rule(POINT, None);
        assert_eq!(count_allowed(&limits, 5, 2_000), 5);
    }

    #[test]
    fn rate_limit_in_monitor_mode_rejects_nothing() {
        let limits = limits_with_rule(3, false);
        assert_eq!(count_allowed(&limits, 5, 0), 5);
        let counts: Vec<_> = limits.counters().iter().map(|counter| counter.count()).collect();
        assert_eq!(counts, [3, 2, 0, 0]);
    }

    #[test]
    fn rate_limit_status_reports_the_rule_and_request_rate() {
        let limits = limits_with_rule(3, true);
        count_allowed(&limits, 5, 0);
        limits.measure_request_rates(Duration::from_millis(500));
        let rule = RateLimitRule { max: 3, period_ms: 1_000, intercepts: true };
        let expected =
            RuleStatus { point: POINT, rule, per_second: 10, passed: 3, monitored: 0, denied: 2 };
        assert_eq!(limits.rule_statuses(), std::slice::from_ref(&expected));
        limits.measure_request_rates(Duration::from_millis(500));
        assert_eq!(limits.rule_statuses(), [RuleStatus { per_second: 0, ..expected }]);
        limits.set_rule(POINT, None);
        assert_eq!(limits.rule_statuses(), []);
    }

    #[test]
    fn rate_limit_is_shared_across_threads() {
        let limits = limits_with_rule(10_000, true);
        let all: usize = thread::scope(|scope| {
            let threads: Vec<_> =
                (0..4).map(|_| scope.spawn(|| count_allowed(&limits, 5_000, 1_000))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        });
        assert_eq!(all, 10_000);
    }

    #[test]
    #[ignore = "a measurement"]
    fn measure_time_per_rate_limit_check() {
        let limits = limits_with_rule(u32::MAX, true);
        for (what, point) in [("no rule", Point::ConfigQuery), ("a rule", POINT)] {
            const ITERATIONS: u32 = 10_000_000;
            let started_at = nacre_runtime::executor::now();
            let passed = (0..ITERATIONS)
                .filter(|at| std::hint::black_box(&limits).check(point, || u64::from(*at)).is_ok());
            assert_eq!(passed.count(), ITERATIONS as usize);
            println!("{what}: {} ns", started_at.elapsed().as_nanos() / u128::from(ITERATIONS));
        }
    }

    #[test]
    fn connection_limit_is_enforced() {
        let limits = RateLimits::default();
        assert!(limits.admit_connection(|| unreachable!("not counted without a rule")));
        limits.set_connection_limit(2);
        assert!(limits.admit_connection(|| 1) && !limits.admit_connection(|| 2));
        limits.set_connection_limit(0);
        assert!(!limits.admit_connection(|| 0));
    }
}
