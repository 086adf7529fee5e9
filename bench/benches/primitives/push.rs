//! The cost of a push for each additional subscriber, once the instance list is encoded.

use bytes::Bytes;
use nacre_bench::gauge::BenchRunner;
use nacre_shards::home::push::trace::{EventData, Trace, TraceEvent};
use nacre_shards::response;
use std::hint::black_box;

/// Time budget for a push: an id and two short chunks around the shared list, which is not copied.
const PUSH_NS: u64 = 60;

/// Time budget for tracing one push or acknowledgement, which is a sequential write of 40 bytes.
const TRACE_NS: u64 = 15;

/// Number of topics, large enough to use every ring buffer of the trace.
const TOPICS: usize = 4_096;

/// Approximate size of a list of ten instances.
const LIST_BYTES: usize = 4_096;

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let list = Bytes::from(vec![b'x'; LIST_BYTES]);
    gauge.measure("push: encode for one subscriber", PUSH_NS, 10_000, |at| {
        black_box(response::naming::subscriber_push(at as u64, black_box(&list).clone()));
    });
    let mut trace = Trace::default();
    gauge.measure("push: note one event for the trace", TRACE_NS, TOPICS, |at| {
        let event = EventData {
            kind: TraceEvent::Sent,
            revision: at as u64,
            unix_ms: 1_700_000_000_000,
            conn_id_ms: at as u64,
            slot: at as u32,
            number: at as u32,
        };
        trace.record((at % TOPICS) as u64 * 0x9e37_79b9, black_box(event));
    });
}
