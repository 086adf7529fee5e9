//! The series of the console's charts: one node's part, and how the parts are merged.

use crate::record::Category;
use serde::{Deserialize, Serialize};

pub const BUCKETS_MAX: u16 = 500;

/// Consecutive intervals of equal length.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Buckets {
    pub since: u64,
    pub interval_ms: u64,
    count: u16,
}

impl Buckets {
    /// Divides a period into at most `count` intervals.
    pub fn new(since: u64, until: u64, count: u16) -> Self {
        let period_ms = until.saturating_sub(since).max(1);
        let interval_ms = period_ms.div_ceil(count.clamp(1, BUCKETS_MAX).into());
        Self { since, interval_ms, count: period_ms.div_ceil(interval_ms) as u16 }
    }

    pub(crate) fn find(self, time: u64) -> Option<usize> {
        let bucket = time.checked_sub(self.since)?.checked_div(self.interval_ms)?;
        (bucket < self.count.into()).then_some(bucket as usize)
    }

    fn start(self, bucket: usize) -> u64 {
        self.since.saturating_add(self.interval_ms.saturating_mul(bucket as u64))
    }

    pub(crate) fn overlapping(self, from_ms: u64, to_ms: u64) -> impl Iterator<Item = usize> {
        let all = 0..usize::from(self.count);
        all.filter(move |bucket| self.start(*bucket) <= to_ms && from_ms < self.start(bucket + 1))
    }
}

/// For each bucket and category, the numbers of a node's own records and of shared ones.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Counts(Vec<[[u64; 2]; Category::NAMES.len()]>);

impl Counts {
    pub fn new(buckets: Buckets) -> Self {
        Self(vec![Default::default(); buckets.count.into()])
    }

    pub(crate) fn add(&mut self, bucket: usize, category: Category, is_shared: bool) {
        self.0[bucket][category as usize][usize::from(is_shared)] += 1;
    }

    pub fn add_gap(&mut self, buckets: Buckets, from_ms: u64, to_ms: u64) {
        for bucket in buckets.overlapping(from_ms, to_ms) {
            self.add(bucket, Category::Gap, true);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        for ([own, shared], other) in self.0.iter_mut().flatten().zip(other.0.iter().flatten()) {
            *own = other[0].saturating_add(*own);
            *shared = other[1].max(*shared);
        }
    }

    pub fn series(&self, category: Category) -> Vec<u64> {
        let pairs = self.0.iter().map(|bucket| bucket[category as usize]);
        pairs.map(|[own, shared]| own.saturating_add(shared)).collect()
    }
}

/// The changes of a service's available instances in one interval.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Span {
    /// The time of the first change, and the number before it.
    first: (u64, Option<u64>),
    /// The time of the last change, and the number after it.
    last: (u64, u64),
    lowest: u64,
}

impl Span {
    fn add_to(self, sum: &mut Option<Self>) {
        let sum = sum.get_or_insert(self);
        sum.first = sum.first.min(self.first);
        sum.last = sum.last.max(self.last);
        sum.lowest = sum.lowest.min(self.lowest);
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Levels {
    /// The time before the buckets, each bucket, and the time after them.
    spans: Vec<Option<Span>>,
    /// Whether records are missing in each bucket.
    unknown: Vec<bool>,
}

impl Levels {
    pub(crate) fn new(buckets: Buckets) -> Self {
        let count = usize::from(buckets.count);
        Self { spans: vec![None; count + 2], unknown: vec![false; count] }
    }

    pub(crate) fn add(&mut self, buckets: Buckets, time: u64, previous: Option<u64>, value: u64) {
        let outside = if time < buckets.since { 0 } else { self.spans.len() - 1 };
        let at = buckets.find(time).map_or(outside, |bucket| bucket + 1);
        Span { first: (time, previous), last: (time, value), lowest: value }
            .add_to(&mut self.spans[at]);
    }

    pub(crate) fn mark_unknown(&mut self, bucket: usize) {
        self.unknown[bucket] = true;
    }

    /// Merges the nodes' parts into each bucket's lowest and last number. `current` is the number
    /// at `now_ms`, which is all that is known of a service without recorded changes.
    pub fn merge(
        parts: &[Self],
        buckets: Buckets,
        current: Option<u64>,
        now_ms: u64,
    ) -> (Vec<Option<u64>>, Vec<Option<u64>>) {
        let mut spans = Self::new(buckets).spans;
        for part in parts {
            for (sum, span) in spans.iter_mut().zip(&part.spans) {
                span.inspect(|span| span.add_to(sum));
            }
        }

        let mut last = spans[0].map(|span| span.last.1);
        let point = |bucket: usize| {
            let is_unknown = buckets.start(bucket) > now_ms
                || parts.iter().all(|part| part.unknown.get(bucket) != Some(&false));
            let later = &spans[bucket + 1..];
            let before_next = || later.iter().flatten().next().map_or(current, |it| it.first.1);
            let start = last.or_else(before_next).filter(|_| !is_unknown);

            last = later[0].map(|span| span.last.1).or(start);
            (later[0].map(|span| span.lowest).into_iter().chain(start).min(), last)
        };
        (0..buckets.count.into()).map(point).unzip()
    }
}
