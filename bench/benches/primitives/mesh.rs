//! The CPU cost of a message round trip between two cores: enqueue, wake the receiver, dequeue.
//! Both ends run on this thread, so the kernel's wake-up latency (40 to 50 µs) is not included.

use nacre_bench::gauge::BenchRunner;
use nacre_runtime::channels::{ChannelSizes, CoreWaker, create_ports};
use nacre_runtime::engine::event_fd;
use nacre_shards::key::Core;
use std::hint::black_box;
use std::sync::Arc;

/// Round-trip budget when both cores are awake: two sends, two flag reads and two receives.
const ROUND_TRIP_NS: u64 = 250;

const DRAIN_LIMIT: usize = 64;

/// A dummy message with the size of a real request between two cores.
type CoreRequest = [u64; 12];

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let core_waker = || Arc::new(CoreWaker::new(event_fd().expect("a descriptor")));
    let sizes = ChannelSizes { requests_max: 1_024, replies_max: 1_024 };
    let mut endpoints =
        create_ports::<CoreRequest, CoreRequest>(&[core_waker(), core_waker()], sizes);
    let mut remote = endpoints.pop().expect("two cores");
    let mut local = endpoints.pop().expect("two cores");
    gauge.measure("mesh: there and back", ROUND_TRIP_NS, 10_000, |at| {
        local.send_request(Core(1), [at as u64; 12]).expect("the lane is empty");
        local.wake_receivers();
        remote.drain(DRAIN_LIMIT, |_, message| {
            black_box(message);
        });
        remote.send_reply(Core(0), [at as u64; 12]).expect("the lane is empty");
        remote.wake_receivers();
        local.drain(DRAIN_LIMIT, |_, message| {
            black_box(message);
        });
    });
}
