//! Latencies over time: one histogram for each interval of a run.

use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer, Serializer, V2Serializer};
use std::time::Duration;

/// The longest latency that a histogram can distinguish: a minute.
const LATENCY_NS_MAX: u64 = 60_000_000_000;

const SIGNIFICANT_DIGITS: u8 = 3;

/// Approximate maximum number of time slices; longer runs get longer slices.
const SLICES_MAX: u64 = 120;

const SLICE_NS_MIN: u64 = 1_000_000_000;

pub fn new_latency_histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_NS_MAX, SIGNIFICANT_DIGITS).expect("constant bounds")
}

/// Records a latency; more than a minute counts as a minute.
pub fn record_latency(histogram: &mut Histogram<u64>, ns: u64) {
    histogram.saturating_record(ns.max(1));
}

#[derive(Debug, Clone)]
pub struct TimeSlice {
    /// Offset from the start of the measurement.
    pub start: Duration,
    pub length: Duration,
    /// The serialized histogram; a decoded one takes 256 KiB.
    bytes: Vec<u8>,
}

impl TimeSlice {
    pub fn new(start: Duration, length: Duration, histogram: &Histogram<u64>) -> Self {
        let mut bytes = Vec::new();
        let done = V2Serializer::new().serialize(histogram, &mut bytes);
        done.expect("writing to a Vec cannot fail");
        Self { start, length, bytes }
    }

    pub fn decode_histogram(&self) -> Histogram<u64> {
        Deserializer::new().deserialize(&mut self.bytes.as_slice()).expect("encoded in `new`")
    }
}

/// A series of latency samples: one histogram for the whole run, and one per interval.
#[derive(Debug)]
pub struct Series {
    total: Histogram<u64>,
    current: Histogram<u64>,
    finished: Vec<TimeSlice>,
    begin_ns: u64,
    current_from_ns: u64,
    interval_ns: u64,
}

impl Default for Series {
    fn default() -> Self {
        Self {
            total: new_latency_histogram(),
            current: new_latency_histogram(),
            finished: Vec::new(),
            begin_ns: 0,
            current_from_ns: 0,
            interval_ns: SLICE_NS_MIN,
        }
    }
}

impl Series {
    /// Discards all samples and restarts, with intervals sized for a run of about `time`.
    pub fn restart(&mut self, now_ns: u64, time: Duration) {
        self.total.reset();
        self.current.reset();
        self.finished.clear();
        (self.begin_ns, self.current_from_ns) = (now_ns, now_ns);
        self.interval_ns = (time.as_nanos() as u64 / SLICES_MAX).max(SLICE_NS_MIN);
    }

    pub fn record(&mut self, now_ns: u64, latency_ns: u64) {
        if now_ns >= self.current_from_ns + self.interval_ns {
            self.finish_interval(now_ns);
        }
        record_latency(&mut self.current, latency_ns);
        record_latency(&mut self.total, latency_ns);
    }

    fn finish_interval(&mut self, now_ns: u64) {
        let passed = (now_ns - self.current_from_ns) / self.interval_ns * self.interval_ns;
        if !self.current.is_empty() {
            let start = Duration::from_nanos(self.current_from_ns - self.begin_ns);
            self.finished.push(TimeSlice::new(
                start,
                Duration::from_nanos(self.interval_ns),
                &self.current,
            ));
            self.current.reset();
        }
        self.current_from_ns += passed;
    }

    pub fn total_histogram(&self) -> &Histogram<u64> {
        &self.total
    }

    pub fn is_empty(&self) -> bool {
        self.total.is_empty()
    }

    /// All intervals that have latencies, in order. Their sum is the total.
    pub fn slices(&self) -> Vec<TimeSlice> {
        let mut all = self.finished.clone();
        if !self.current.is_empty() {
            let start = Duration::from_nanos(self.current_from_ns - self.begin_ns);
            all.push(TimeSlice::new(start, Duration::from_nanos(self.interval_ns), &self.current));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_slices_sum_to_the_total_and_omit_empty_intervals() {
        let mut series = Series::default();
        series.restart(5_000_000_000, Duration::from_secs(10));
        for (now_ms, ms) in [(5_100, 1), (5_900, 2), (6_000, 3), (9_500, 4)] {
            series.record(now_ms * 1_000_000, ms * 1_000_000);
        }
        let slices = series.slices();
        let starts: Vec<_> = slices.iter().map(|slice| slice.start.as_secs()).collect();
        assert_eq!(starts, [0, 1, 4]);
        let mut sum = new_latency_histogram();
        for slice in &slices {
            sum.add(slice.decode_histogram()).unwrap();
        }
        assert_eq!(&sum, series.total_histogram());
        series.restart(20_000_000_000, Duration::from_secs(1_200));
        assert!(series.is_empty() && series.slices().is_empty());
        assert_eq!(series.interval_ns, 10_000_000_000);
    }
}
