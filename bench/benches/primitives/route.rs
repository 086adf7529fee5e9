//! Finding the core that owns a service from its namespace, group and name.

use nacre_bench::gauge::BenchRunner;
use nacre_shards::key::{CoreMap, ServiceKey};
use std::hint::black_box;

/// Time budget for routing: building the key (two allocations) and hashing it byte by byte.
const ROUTE_NS: u64 = 200;

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let map = CoreMap { cores: 8 };
    gauge.measure("route: names to owner", ROUTE_NS, 10_000, |_| {
        let names = black_box(("public", "DEFAULT_GROUP", "orders-0000017"));
        let key = ServiceKey::new(names.0, names.1, names.2).expect("a valid name");
        black_box(map.owner(&key));
    });
}
