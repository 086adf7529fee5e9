//! The cost of inserting a timer into the wheel and expiring it.

use nacre_bench::gauge::BenchRunner;
use nacre_shards::wheel::{BUCKET_MS, Timer, Wheel};
use std::hint::black_box;

/// Time budget to insert and expire a timer. A million 5 s keep-alives need 200,000 timers/s.
const TIMER_NS: u64 = 40;

const PENDING_TIMERS: u64 = 100_000;

const DELAY_MS: u64 = 5_000;

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let mut wheel = Wheel::default();
    let per_bucket = PENDING_TIMERS * BUCKET_MS / DELAY_MS;
    let mut now_ms = 0;
    gauge.measure("wheel: a timer, in and out", TIMER_NS, 10_000, |at| {
        wheel.insert(now_ms + DELAY_MS, Timer::Connection(at as u32));
        if (at as u64).is_multiple_of(per_bucket) {
            now_ms += BUCKET_MS;
            while let Some(due) = wheel.pop_due(now_ms) {
                black_box(due);
            }
        }
    });
}
