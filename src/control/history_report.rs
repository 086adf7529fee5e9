//! Counts, logs and warns about config history that is deleted before its age limit.

use crossbeam::atomic::AtomicCell;
use nacre_messages::health::{Check, HealthFinding};
use nacre_node::reactor::replica::ReplicaHandle;
use nacre_node::telemetry::shared_counter::{
    GaugeFamily, MetricSource, SharedCounter, SharedGauge,
};
use nacre_runtime::executor::now;
use nacre_shards::durable::history::History;
use nacre_shards::durable::history::losses::{HistoryLimit, LossCounts};
use nacre_shards::key::{ConfigKey, ConfigName};
use std::time::{Duration, Instant};

/// The shortest times between two log lines about one limit.
const CHANGES_LOG_INTERVAL: Duration = Duration::from_secs(60);
const REPEATS_LOG_INTERVAL: Duration = Duration::from_secs(3_600);

/// How long the warning outlasts the last deleted change, so that it is still there next morning.
const WARNING_DURATION: Duration = Duration::from_secs(24 * 3_600);

const LARGEST_CONFIGS: usize = 3;

/// Follows the losses of this node's history. Only the Raft core updates it.
#[derive(Debug)]
pub struct HistoryMonitor {
    limits: [LimitState; HistoryLimit::ALL.len()],
    /// The changes and the repeats that each limit has deleted.
    evicted: [[SharedCounter; 2]; HistoryLimit::ALL.len()],
    bytes: SharedGauge,
}

impl Default for HistoryMonitor {
    fn default() -> Self {
        let counter = |limit, kind| {
            SharedCounter::new(
                "nacre_config_history_evicted",
                "Entries of the config history that a limit has deleted before their age limit",
                [("limit", label(limit)), ("kind", kind)],
            )
        };
        Self {
            limits: Default::default(),
            evicted: HistoryLimit::ALL.map(|it| [counter(it, "change"), counter(it, "repeat")]),
            bytes: SharedGauge::new("nacre_config_history_bytes", "Size of the config history"),
        }
    }
}

impl MetricSource for HistoryMonitor {
    fn counters(&self) -> Vec<&SharedCounter> {
        self.evicted.iter().flatten().collect()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        vec![self.bytes.to_family()]
    }
}

/// A total, and the time, as of the last log line about it.
#[derive(Debug, Default)]
struct LoggedTotal(AtomicCell<Option<(u64, Instant)>>);

impl LoggedTotal {
    /// Returns the increase of the total if it should be logged now.
    fn take_increase(&self, total: u64, interval: Duration) -> Option<u64> {
        let increase = match self.0.load() {
            Some((_, logged_at)) if now() < logged_at + interval => 0,
            Some((logged, _)) => total - logged,
            None => total,
        };
        (increase > 0).then(|| {
            self.0.store(Some((total, now())));
            increase
        })
    }
}

#[derive(Debug, Default)]
struct LimitState {
    changes: LoggedTotal,
    repeats: LoggedTotal,
    lost_change_at: AtomicCell<Option<Instant>>,
}

impl HistoryMonitor {
    /// Updates the metrics, and logs new losses.
    pub(crate) fn observe(&self, replica: &ReplicaHandle) {
        with_history(replica, |history| self.update(history));
    }

    /// Returns a warning if a change was deleted recently. Repeats are no loss worth a warning.
    pub(crate) fn finding(&self, replica: &ReplicaHandle) -> Option<HealthFinding> {
        let message = with_history(replica, |history| {
            self.update(history);
            self.warning(history)
        });
        Some(HealthFinding::new(Check::History, message.flatten()?))
    }

    fn update(&self, history: &History) {
        self.bytes.set(history.bytes());

        for (limit, counts) in HistoryLimit::ALL.into_iter().zip(history.losses().counts()) {
            let state = &self.limits[limit as usize];
            let [changes, repeats] = &self.evicted[limit as usize];
            if counts.changes > changes.count() {
                state.lost_change_at.store(Some(now()));
            }
            changes.raise_to(counts.changes);
            repeats.raise_to(counts.repeats);

            log_losses(history, limit, state, counts);
        }
    }

    fn warning(&self, history: &History) -> Option<String> {
        let is_recent = |limit: &HistoryLimit| {
            let lost_at = self.limits[*limit as usize].lost_change_at.load();
            lost_at.is_some_and(|at| now() < at + WARNING_DURATION)
        };
        let limits: Vec<_> = HistoryLimit::ALL.into_iter().filter(is_recent).map(setting).collect();
        if limits.is_empty() {
            return None;
        }

        Some(format!(
            "config history was deleted before its age limit to stay within {}, most recently of \
             {}; the most space is taken by {}",
            limits.join(" and "),
            recent_configs(history),
            largest_configs(history),
        ))
    }
}

fn with_history<T>(replica: &ReplicaHandle, read: impl FnOnce(&History) -> T) -> Option<T> {
    replica.raft_group()?.try_with_machine(|replica| read(replica.state().history()))
}

fn log_losses(history: &History, limit: HistoryLimit, state: &LimitState, counts: LossCounts) {
    if let Some(entries) = state.changes.take_increase(counts.changes, CHANGES_LOG_INTERVAL) {
        tracing::warn!(
            target: "nacre::history",
            limit = setting(limit),
            entries,
            latest = %recent_configs(history),
            largest = %largest_configs(history),
            "deleted config history before its age limit"
        );
    }

    if let Some(entries) = state.repeats.take_increase(counts.repeats, REPEATS_LOG_INTERVAL) {
        tracing::info!(
            target: "nacre::history",
            limit = setting(limit),
            entries,
            "deleted entries of the config history that only repeated a content"
        );
    }
}

fn recent_configs(history: &History) -> String {
    history.losses().recent_configs().map(config_label).collect::<Vec<_>>().join(", ")
}

fn largest_configs(history: &History) -> String {
    let describe = |(key, bytes): (ConfigKey, u64)| match bytes {
        ..0x10_0000 => format!("{} ({} KiB)", config_label(&key), bytes.div_ceil(1 << 10)),
        _ => format!("{} ({} MiB)", config_label(&key), bytes >> 20),
    };
    let largest = history.largest_configs(LARGEST_CONFIGS);
    largest.into_iter().map(describe).collect::<Vec<_>>().join(", ")
}

fn config_label(key: &ConfigKey) -> String {
    let ConfigName { data_id, group, namespace } = key.name();
    format!("{namespace}/{group}/{data_id}")
}

const fn label(limit: HistoryLimit) -> &'static str {
    match limit {
        HistoryLimit::Entries => "entries",
        HistoryLimit::Bytes => "bytes",
        HistoryLimit::Memory => "memory",
    }
}

const fn setting(limit: HistoryLimit) -> &'static str {
    match limit {
        HistoryLimit::Entries => "nacre.config.history.max-entries",
        HistoryLimit::Bytes => "nacre.config.history.max-bytes",
        HistoryLimit::Memory => "nacre.memory.limit",
    }
}
