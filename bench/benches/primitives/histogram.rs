//! The cost of recording a latency in the server's metrics and in the load generator's histogram.

use hdrhistogram::Histogram;
use nacre_bench::gauge::BenchRunner;
use nacre_node::telemetry::metrics::Metrics;
use nacre_proto::request::Kind;
use std::hint::black_box;

/// Time allowed for recording one latency in the server's metrics, which takes four plain stores.
const METRICS_BUDGET_NS: u64 = 20;

/// Time allowed for one HDR histogram update, which finds and increments one of 27,000 counters.
const HDR_BUDGET_NS: u64 = 30;

/// Histogram range (one minute) and significant digits, the same as in `loadgen`.
const LATENCY_NS_MAX: u64 = 60_000_000_000;
const SIGNIFICANT_DIGITS: u8 = 3;

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let metrics = Metrics::new(1, &[]);
    let core = metrics.handle(0);
    gauge.measure("histogram: server's metrics", METRICS_BUDGET_NS, 10_000, |at| {
        core.record_request(Kind::HealthCheck, 0, black_box(at as u64 & 0xfff));
    });
    let mut histogram =
        Histogram::<u64>::new_with_bounds(1, LATENCY_NS_MAX, SIGNIFICANT_DIGITS).expect("bounds");
    gauge.measure("histogram: generator's record", HDR_BUDGET_NS, 10_000, |at| {
        histogram.saturating_record(black_box(50_000 + ((at as u64 * 7_919) & 0xffff)));
    });
}
