//! Defines the latency histograms and their buckets.
//!
//! The buckets are those of an HdrHistogram with two significant digits: 32 ns wide up to 8 µs,
//! then 128 for each power of two.

use crate::telemetry::request::{self, KIND_COUNT};
use hdrhistogram::Histogram;
use nacre_proto::request::Kind;
use nacre_shards::config::function_mode::Module;

/// Longer latencies are clamped to this value, which is also the limit of `nacre-loadgen`.
const LATENCY_NS_MAX: u64 = 60_000_000_000;

/// log2 of the narrowest bucket's width in ns, and log2 of the buckets per power of two.
const UNIT_BITS: u32 = 5;
const PRECISION_BITS: u32 = 7;

pub(super) const BUCKETS: usize = bucket_index(LATENCY_NS_MAX) + 1;

pub(super) const fn bucket_index(latency_ns: u64) -> usize {
    let latency_ns = if latency_ns < LATENCY_NS_MAX { latency_ns } else { LATENCY_NS_MAX };
    let units = latency_ns >> UNIT_BITS;
    let shift = (units | (1 << PRECISION_BITS)).ilog2() - PRECISION_BITS;
    ((shift as usize) << PRECISION_BITS) + (units >> shift) as usize
}

fn bucket_lower_bound_ns(bucket: usize) -> u64 {
    let shift = (bucket >> PRECISION_BITS).saturating_sub(1);
    ((bucket - (shift << PRECISION_BITS)) as u64) << shift << UNIT_BITS
}

/// The kinds of HTTP client requests that have a latency histogram, across all API versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpRequestKind {
    Register,
    Deregister,
    Heartbeat,
    InstanceList,
    ConfigQuery,
    ConfigPublish,
}

const HTTP_NAMES: [(HttpRequestKind, &str); 6] = [
    (HttpRequestKind::Register, "register"),
    (HttpRequestKind::Deregister, "deregister"),
    (HttpRequestKind::Heartbeat, "heartbeat"),
    (HttpRequestKind::InstanceList, "instance_list"),
    (HttpRequestKind::ConfigQuery, "config_query"),
    (HttpRequestKind::ConfigPublish, "config_publish"),
];

/// What a histogram measures. The list is fixed, so clients cannot make it grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Series {
    Grpc(Kind),
    Http(HttpRequestKind),
    /// Push latency: the time from a change to the client's acknowledgement.
    Push(Module),
}

impl Series {
    pub(super) const PUSHES: [Self; 2] = [Self::Push(Module::Naming), Self::Push(Module::Config)];
    pub(super) const COUNT: usize = KIND_COUNT + HTTP_NAMES.len() + Self::PUSHES.len();

    /// All series, each with its tag in an exported histogram log.
    pub(super) fn all() -> impl Iterator<Item = (Self, String)> {
        let grpc = |kind| (Self::Grpc(kind), format!("grpc.{}", request::kind_labels(kind).class));
        let http = |(request, name)| (Self::Http(request), format!("http.{name}"));
        let pushes = Self::PUSHES.into_iter().zip(["push.naming", "push.config"].map(String::from));
        Kind::ALL.into_iter().map(grpc).chain(HTTP_NAMES.map(http)).chain(pushes)
    }

    /// A unique number below [`Self::COUNT`].
    pub(super) fn index(self) -> usize {
        match self {
            Self::Grpc(kind) => kind.index(),
            Self::Http(request) => KIND_COUNT + request as usize,
            Self::Push(Module::Naming) => Self::COUNT - 2,
            Self::Push(Module::Config) => Self::COUNT - 1,
        }
    }
}

/// A snapshot of a histogram's bucket counts; empty if it has no values.
#[derive(Debug, Default)]
pub(super) struct BucketCounts(Vec<u64>);

impl BucketCounts {
    pub fn add(&mut self, counts: impl Iterator<Item = u64>) {
        self.0.resize(BUCKETS, 0);
        self.0.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }

    /// The values recorded since the `earlier` snapshot; `None` if there are none.
    pub fn since(&self, earlier: &Self) -> Option<Histogram<u64>> {
        let mut histogram =
            Histogram::new_with_bounds(1 << UNIT_BITS, LATENCY_NS_MAX, 2).expect("constant bounds");
        for (bucket, count) in self.0.iter().enumerate() {
            let count = count.saturating_sub(earlier.0.get(bucket).copied().unwrap_or(0));
            if count > 0 {
                histogram.saturating_record_n(bucket_lower_bound_ns(bucket), count);
            }
        }
        (!histogram.is_empty()).then_some(histogram)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::metrics::Metrics;

    #[test]
    fn merged_per_core_buckets_match_hdr_histogram() {
        let metrics = Metrics::new(2, &[]);
        let series = Series::Grpc(Kind::Instance);
        let mut expected = Histogram::<u64>::new_with_bounds(32, LATENCY_NS_MAX, 2).unwrap();
        let edges =
            (0..BUCKETS).map(bucket_lower_bound_ns).flat_map(|ns| [ns, ns.saturating_sub(1)]);
        for (at, ns) in edges.chain([u64::MAX]).enumerate() {
            metrics.handle(at % 2).record_latency(series, ns);
            expected.record(ns.min(LATENCY_NS_MAX)).unwrap();
        }
        let counts = metrics.merged_histogram(&[series]);
        assert_eq!(counts.since(&BucketCounts::default()), Some(expected));
        assert_eq!(counts.since(&counts), None);
    }

    #[test]
    fn every_series_has_its_own_index_and_tag() {
        let (mut indexes, mut tags): (Vec<_>, Vec<_>) =
            Series::all().map(|(series, tag)| (series.index(), tag)).unzip();
        indexes.sort_unstable();
        assert_eq!(indexes, Vec::from_iter(0..Series::COUNT));
        tags.sort();
        tags.dedup();
        assert_eq!(tags.len(), Series::COUNT);
    }
}
