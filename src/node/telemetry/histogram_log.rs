//! Exports the latency histograms as a result file of `nacre-loadgen`: an HdrHistogram log of
//! nanoseconds, with a description in one comment line.
//!
//! [`reset_histograms`] and [`export`] read the histograms of all cores, so call them off the core
//! threads.

use crate::telemetry::histogram::{BucketCounts, Series};
use crate::telemetry::metrics::Metrics;
use arc_swap::ArcSwap;
use hdrhistogram::serialization::V2DeflateSerializer;
use hdrhistogram::serialization::interval_log::{IntervalLogWriterBuilder, Tag};
use nacre_runtime::clock::Epoch;
use serde_json::json;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// The log's column of maximum values is in milliseconds by convention.
const NS_PER_MS: f64 = 1e6;

/// The histograms as of the last reset. Each export subtracts them from the current counts.
#[derive(Debug, Default)]
pub(super) struct HistogramBaseline(ArcSwap<HistogramSnapshot>);

#[derive(Debug, Default)]
struct HistogramSnapshot {
    /// When the snapshot was taken, in ms since the process started.
    at_ms: u64,
    /// The bucket counts, in the order of [`Series::all`]; empty before the first reset.
    counts: Vec<BucketCounts>,
}

pub fn reset_histograms(metrics: &Metrics, epoch: Epoch) {
    metrics.reset_longest_iterations();
    let counts = Series::all().map(|(series, _)| metrics.merged_histogram(&[series])).collect();
    metrics.baseline.0.store(Arc::new(HistogramSnapshot { at_ms: epoch.elapsed_ms(), counts }));
}

/// Exports the latencies recorded since the last reset, or since the start.
pub fn export(metrics: &Metrics, epoch: Epoch) -> io::Result<Vec<u8>> {
    let baseline = metrics.baseline.0.load_full();
    let length = Duration::from_millis(epoch.elapsed_ms().saturating_sub(baseline.at_ms));
    let start = Duration::from_millis(epoch.unix_ms()).saturating_sub(length);
    // `nacre-loadgen compare` pairs the files that have the same scenario and workload.
    let description = json!({
        "target": "nacre", "scenario": "server", "workload": "live traffic",
        "context": {
            "version": env!("CARGO_PKG_VERSION"),
            "cores_usable": metrics.core_count(),
            "unix_seconds": start.as_secs(),
        },
        "figures": {}, "notes": [], "faults": [],
    });
    let mut bytes = format!("#nacre-loadgen {description}\n").into_bytes();
    let mut serializer = V2DeflateSerializer::new();
    let mut writer = IntervalLogWriterBuilder::new()
        .add_comment("[values in nanoseconds]")
        .with_start_time(UNIX_EPOCH + start)
        .with_max_value_divisor(NS_PER_MS)
        .begin_log_with(&mut bytes, &mut serializer)?;
    let empty = BucketCounts::default();
    for (at, (series, tag)) in Series::all().enumerate() {
        let earlier = baseline.counts.get(at).unwrap_or(&empty);
        if let Some(histogram) = metrics.merged_histogram(&[series]).since(earlier) {
            writer
                .write_histogram(&histogram, Duration::ZERO, length, Tag::new(&tag))
                .map_err(|error| io::Error::other(format!("{tag}: {error:?}")))?;
        }
    }
    Ok(bytes)
}
