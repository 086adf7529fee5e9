//! `cargo bench --profile dist -p nacre-bench` runs all benchmarks. With `-- hpack`, it runs only
//! those whose names contain that word.

mod authenticator;
mod dns;
mod frame;
mod histogram;
mod hpack;
mod mesh;
mod payload;
mod push;
mod route;
mod shard;
mod wheel;

use nacre_bench::alloc::CountingAllocator;
use nacre_bench::gauge::BenchRunner;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() {
    let mut gauge = BenchRunner::from_arguments();
    authenticator::run_benchmarks(&mut gauge);
    dns::run_benchmarks(&mut gauge);
    frame::run_benchmarks(&mut gauge);
    hpack::run_benchmarks(&mut gauge);
    payload::run_benchmarks(&mut gauge);
    route::run_benchmarks(&mut gauge);
    shard::run_benchmarks(&mut gauge);
    push::run_benchmarks(&mut gauge);
    mesh::run_benchmarks(&mut gauge);
    wheel::run_benchmarks(&mut gauge);
    histogram::run_benchmarks(&mut gauge);
    gauge.print_summary();
}
