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
use nacre_bench::gauge::Gauge;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() {
    let mut gauge = Gauge::from_arguments();
    authenticator::measure(&mut gauge);
    dns::measure(&mut gauge);
    frame::measure(&mut gauge);
    hpack::measure(&mut gauge);
    payload::measure(&mut gauge);
    route::measure(&mut gauge);
    shard::measure(&mut gauge);
    push::measure(&mut gauge);
    mesh::measure(&mut gauge);
    wheel::measure(&mut gauge);
    histogram::measure(&mut gauge);
    gauge.print_summary();
}
