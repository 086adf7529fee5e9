//! Parsing the HTTP/2 frame headers of a call: HEADERS and DATA, with a WINDOW_UPDATE in between.

use nacre_bench::gauge::BenchRunner;
use nacre_transport::http2::frame::{
    END_HEADERS, END_STREAM, Frame, FrameKind, HEAD_BYTES, write_header,
};
use std::hint::black_box;

/// Budget for parsing three frame headers, each of which takes a few memory loads.
const BUDGET_NS: u64 = 20;

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let mut wire = Vec::new();
    for (bytes, kind, flags) in [
        (8, FrameKind::Headers, END_HEADERS),
        (4, FrameKind::WindowUpdate, 0),
        (71, FrameKind::Data, END_STREAM),
    ] {
        write_header(&mut wire, bytes, kind, flags, 7);
        wire.resize(wire.len() + bytes, 0);
    }
    gauge.measure("frame: heads of a call", BUDGET_NS, 10_000, |_| {
        let mut rest = black_box(wire.as_slice());
        while let Some(frame) = Frame::parse(rest) {
            rest = &rest[HEAD_BYTES + black_box(frame).bytes..];
        }
    });
}
