//! What the cores and the writer thread share.

use arc_swap::ArcSwapOption;
use crossbeam::queue::SegQueue;
use nacre_node::telemetry::shared_counter::{
    GaugeFamily, MetricSource, SharedCounter, SharedGauge,
};
use nacre_shards::message::inspection::history::CoreChanges;
use nacre_timeline::members::TimelineId;
use nacre_timeline::record::Record;
use nacre_timeline::snapshot::Snapshot;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, OnceLock};

/// The most records that wait for the next round, and that wait to be copied to other nodes.
const QUEUED_MAX: usize = 10_000;

/// The most queries that run on a node at a time, each on a thread of its own.
const QUERIES_MAX: usize = 16;

/// What the writer stores at a time.
#[derive(Debug, Default)]
pub(crate) struct Round {
    pub records: Vec<Record>,
    pub cores: Vec<CoreChanges>,
    pub is_leader: bool,
    pub is_last: bool,
}

#[derive(Debug, Default)]
pub struct Timeline {
    /// Unset if the timeline is disabled.
    pub(super) rounds: OnceLock<SyncSender<Round>>,
    /// `None` until the files are open.
    pub(super) snapshot: ArcSwapOption<Snapshot>,
    /// Whether the writer has tried to load the outages of the previous run.
    pub(super) is_loaded: AtomicBool,
    pub(super) tracks_outages: AtomicBool,
    pub(super) inbox: SegQueue<Record>,
    pub(super) outbox: SegQueue<Record>,
    pub(super) next_id: AtomicU64,
    /// The dropped events that have no gap yet.
    pub(super) dropped: AtomicU64,
    /// Each running query holds a clone.
    queries: Arc<()>,
    pub(super) stop: StopSignal,
    pub(super) metrics: TimelineMetrics,
}

/// Asks the collector for a round, and for a confirmation on the channel.
#[derive(Debug, Default)]
pub(super) struct StopSignal {
    pub confirmation: OnceLock<SyncSender<()>>,
    pub waker: futures_util::task::AtomicWaker,
}

impl Timeline {
    pub fn is_enabled(&self) -> bool {
        self.rounds.get().is_some()
    }

    /// True if the timeline is enabled, or if service alerts or metrics need the outages.
    pub fn tracks_outages(&self) -> bool {
        self.tracks_outages.load(Ordering::Relaxed)
    }

    /// False while the outages of the previous run are being read.
    pub(super) fn is_loaded(&self) -> bool {
        !self.is_enabled() || self.is_loaded.load(Ordering::Acquire)
    }

    pub(super) fn id(&self) -> Option<TimelineId> {
        self.snapshot.load().as_ref().map(|snapshot| snapshot.id)
    }

    /// Returns a permit, which counts as a running query until it is dropped.
    pub(super) fn admit_query(&self) -> Option<Arc<()>> {
        let permit = Arc::clone(&self.queries);
        if Arc::strong_count(&permit) > QUERIES_MAX + 1 {
            self.metrics.rejected_queries.inc();
            return None;
        }
        Some(permit)
    }

    pub(super) fn assign_id(&self, record: &mut Record) {
        record.set_id(self.next_id.fetch_add(1, Ordering::Relaxed));
    }

    /// Queues a copy for the other nodes. Beyond the limit, only this node has the record.
    pub(super) fn share(&self, record: &mut Record) {
        record.is_shared = true;
        if self.outbox.len() < QUEUED_MAX {
            self.outbox.push(record.clone());
        }
    }

    /// Stores a new record on all nodes.
    pub(super) fn publish(&self, mut record: Record) {
        self.assign_id(&mut record);
        self.share(&mut record);
        self.enqueue(record);
    }

    /// Stores a record on this node, in the next round.
    pub(super) fn enqueue(&self, record: Record) {
        if self.inbox.len() < QUEUED_MAX {
            self.inbox.push(record);
        } else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Passes a round to the writer, or drops it if the writer is behind.
    pub(super) fn submit(&self, round: Round) {
        let changes = round.cores.iter().map(|it| it.instances.len() + it.configs.len());
        let count = round.records.len() + changes.sum::<usize>();
        let mut dropped = round.cores.iter().map(|it| it.dropped).sum::<u64>();

        if self.rounds.get().is_some_and(|rounds| rounds.try_send(round).is_err()) {
            dropped += count as u64;
        }
        self.dropped.fetch_add(dropped, Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub(super) struct TimelineMetrics {
    pub written: SharedCounter,
    pub overload: SharedCounter,
    pub flapping: SharedCounter,
    pub disk: SharedCounter,
    pub omitted_outages: SharedCounter,
    pub forgotten_services: SharedCounter,
    pub unnoted_exits: SharedCounter,
    pub rejected_queries: SharedCounter,
    pub bytes: SharedGauge,
}

impl Default for TimelineMetrics {
    fn default() -> Self {
        let counter = |name, help| SharedCounter::new(name, help, []);
        let dropped = |cause| {
            const HELP: &str = "Events that the timeline did not store, by cause";
            SharedCounter::new("nacre_timeline_dropped", HELP, [("cause", cause)])
        };

        Self {
            written: counter("nacre_timeline_records", "Records written to the timeline"),
            overload: dropped("overload"),
            flapping: dropped("flapping"),
            disk: dropped("disk"),
            omitted_outages: dropped("outage-limit"),
            forgotten_services: dropped("dead-service-limit"),
            unnoted_exits: dropped("subscriber-limit"),
            rejected_queries: counter(
                "nacre_timeline_queries_rejected",
                "Timeline queries beyond the limit of concurrent ones",
            ),
            bytes: SharedGauge::new("nacre_timeline_bytes", "Disk space of the timeline"),
        }
    }
}

impl MetricSource for Timeline {
    fn counters(&self) -> Vec<&SharedCounter> {
        let TimelineMetrics {
            written,
            overload,
            flapping,
            disk,
            omitted_outages,
            forgotten_services,
            unnoted_exits,
            rejected_queries,
            ..
        } = &self.metrics;
        vec![
            written,
            overload,
            flapping,
            disk,
            omitted_outages,
            forgotten_services,
            unnoted_exits,
            rejected_queries,
        ]
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        vec![self.metrics.bytes.to_family()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_timeline::record::Kind;

    #[test]
    fn a_stuck_writer_blocks_nobody_and_drops_are_counted() {
        let timeline = Timeline::default();
        let (sender, _stuck) = std::sync::mpsc::sync_channel(0);
        timeline.rounds.set(sender).unwrap();

        let record = Record::for_node(1, Kind::NodeStarted, "");
        (0..=QUEUED_MAX).for_each(|_| timeline.publish(record.clone()));
        timeline.submit(Round { records: vec![record], ..Round::default() });
        assert_eq!(timeline.dropped.load(Ordering::Relaxed), 2);
        assert_eq!(timeline.outbox.len(), QUEUED_MAX);
    }

    #[test]
    fn concurrent_queries_are_limited() {
        let timeline = Timeline::default();
        let mut permits = Vec::from_iter(std::iter::from_fn(|| timeline.admit_query()));
        assert_eq!((permits.len(), timeline.metrics.rejected_queries.count()), (QUERIES_MAX, 1));

        permits.pop();
        assert!(timeline.admit_query().is_some());
    }
}
