//! Measures the lag of a node: the age of the oldest input that one of its cores has not served.
//!
//! Input carries no arrival time. But each source is read in passes, and a completed pass has
//! served all input that had arrived when it began. Connections in the listen backlog are input
//! too, because their clients cannot register.

use super::limits::LAG_SAMPLE_MS;
use crossbeam::utils::CachePadded;
use nacre_types::Core;
use nacre_types::lag::Lag;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// For each core of a node, the time from which it may have unserved input. A core that cannot run
/// cannot report its lag, so the others derive it from this.
#[derive(Debug, Clone)]
pub struct CoreProgress(Arc<[CachePadded<AtomicU64>]>);

impl CoreProgress {
    pub fn new(cores: u16) -> Self {
        Self((0..cores).map(|_| AtomicU64::new(u64::MAX).into()).collect())
    }
}

/// What one turn has served.
#[derive(Debug, Clone, Copy)]
pub(super) struct ServedInput {
    pub has_passed_sockets: bool,
    /// The descriptors of tasks, which include HTTP connections and the links to peers.
    pub has_passed_tasks: bool,
    /// From other cores and from the Raft group.
    pub messages: QueueProgress,
    pub calls: QueueProgress,
    pub backlog: QueueProgress,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct QueueProgress {
    pub handled: usize,
    pub left: usize,
}

#[derive(Debug, Clone, Copy, Default)]
struct Source {
    /// All input that arrived before this time has been served.
    served_ms: u64,
    /// When the current pass began; `None` if the next turn begins one.
    pass_ms: Option<u64>,
    /// For a queue, the entries that are left of the current pass.
    entries_left: usize,
}

impl Source {
    fn record_turn(&mut self, turn_ms: u64, has_completed_pass: bool) {
        let pass_ms = *self.pass_ms.get_or_insert(turn_ms);
        if has_completed_pass {
            *self = Self { served_ms: pass_ms, ..Self::default() };
        }
    }

    fn record_queue(&mut self, turn_ms: u64, queue: QueueProgress) {
        self.entries_left = match self.pass_ms {
            Some(_) => self.entries_left.saturating_sub(queue.handled).min(queue.left),
            None => queue.left,
        };
        self.record_turn(turn_ms, self.entries_left == 0);
    }
}

/// The measurement of one core. All times are `Now::tick_ms`.
#[derive(Debug)]
pub(super) struct LagMeter {
    core: usize,
    progress: CoreProgress,
    /// The listen backlog, the sockets, the tasks' descriptors, the messages and the calls.
    sources: [Source; 5],
    /// Since when the listen backlog has not been empty.
    admitting_since_ms: Option<u64>,
    /// The lag of the other cores when it was last sampled.
    others_ms: u64,
    next_sample_ms: u64,
}

impl LagMeter {
    pub fn new(core: Core, progress: CoreProgress) -> Self {
        let (sources, admitting_since_ms) = Default::default();
        let core = core.0.into();
        Self { core, progress, sources, admitting_since_ms, others_ms: 0, next_sample_ms: 0 }
    }

    /// Forgets the time before `now_ms`, in which the core had no clients.
    pub fn restart(&mut self, now_ms: u64) {
        self.sources.fill(Source { served_ms: now_ms, ..Source::default() });
    }

    /// Call this at the start of each turn.
    pub fn measure(&mut self, now_ms: u64, stall_ms: u64) -> Lag {
        self.publish(self.served_ms());

        if now_ms >= self.next_sample_ms {
            let others = self.progress.0.iter().enumerate().filter(|(core, _)| *core != self.core);
            let served_ms = others.map(|(_, it)| it.load(Ordering::Relaxed)).min();
            self.others_ms = now_ms.saturating_sub(served_ms.unwrap_or(now_ms));
            self.next_sample_ms = now_ms + LAG_SAMPLE_MS;
        }

        let own_ms = now_ms.saturating_sub(self.served_ms()).max(stall_ms);
        let admission_ms = self.admitting_since_ms.map_or(0, |at_ms| now_ms.saturating_sub(at_ms));
        Lag { age_ms: own_ms.max(self.others_ms), stall_ms, admission_ms }
    }

    pub fn record_turn(&mut self, turn_ms: u64, served: ServedInput) {
        let [backlog, sockets, tasks, messages, calls] = &mut self.sources;
        backlog.record_queue(turn_ms, served.backlog);
        sockets.record_turn(turn_ms, served.has_passed_sockets);
        tasks.record_turn(turn_ms, served.has_passed_tasks);
        messages.record_queue(turn_ms, served.messages);
        calls.record_queue(turn_ms, served.calls);

        let since_ms = self.admitting_since_ms.unwrap_or(turn_ms);
        self.admitting_since_ms = (served.backlog.left > 0).then_some(since_ms);
    }

    /// This core's lag without its listen backlog: how long the clients that it has are waiting.
    pub fn established_lag_ms(&self, now_ms: u64) -> u64 {
        let [_, established @ ..] = &self.sources;
        established.iter().map(|it| now_ms.saturating_sub(it.served_ms)).max().unwrap_or(0)
    }

    pub fn backlog_lag_ms(&self, now_ms: u64) -> u64 {
        let [backlog, ..] = &self.sources;
        now_ms.saturating_sub(backlog.served_ms)
    }

    /// Tells the other cores that this one need not run before `wake_at_ms`.
    pub fn announce_sleep(&self, wake_at_ms: u64) {
        self.publish(wake_at_ms);
    }

    /// Excludes the part of a sleep that was planned. Input would have ended it, except for the
    /// connections that the core has left in its backlog.
    pub fn record_sleep(&mut self, slept_ms: u64) {
        let first = usize::from(self.admitting_since_ms.is_some());
        for source in &mut self.sources[first..] {
            source.served_ms += slept_ms;
            source.pass_ms = source.pass_ms.map(|pass_ms| pass_ms + slept_ms);
        }
    }

    fn served_ms(&self) -> u64 {
        self.sources.iter().fold(u64::MAX, |oldest, source| oldest.min(source.served_ms))
    }

    fn publish(&self, served_ms: u64) {
        self.progress.0[self.core].store(served_ms, Ordering::Relaxed);
    }
}

impl Drop for LagMeter {
    /// A core that has stopped is not behind.
    fn drop(&mut self) {
        self.publish(u64::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EMPTY: QueueProgress = QueueProgress { handled: 0, left: 0 };
    const ALL: ServedInput = ServedInput {
        has_passed_sockets: true,
        has_passed_tasks: true,
        messages: EMPTY,
        calls: EMPTY,
        backlog: EMPTY,
    };

    /// Runs a turn every 100 ms for 10 s, and returns the highest lag.
    fn highest_lag(served: impl Fn(u64) -> ServedInput) -> u64 {
        let mut meter = LagMeter::new(Core(0), CoreProgress::new(1));
        let lags = (1..=100).map(|turn| {
            let lag = meter.measure(turn * 100, 0);
            meter.record_turn(turn * 100, served(turn));
            lag.age_ms
        });
        lags.max().unwrap()
    }

    #[test]
    fn the_slowest_source_determines_the_lag() {
        assert_eq!(highest_lag(|_| ALL), 100);

        let sockets = |turn| ServedInput { has_passed_sockets: turn % 5 == 0, ..ALL };
        assert_eq!(highest_lag(sockets), 900);

        assert_eq!(highest_lag(|_| ServedInput { has_passed_tasks: false, ..ALL }), 10_000);
    }

    #[test]
    fn a_queue_that_is_never_empty_lags_by_its_length() {
        let queue = |left| QueueProgress { handled: 10, left };

        assert_eq!(highest_lag(|_| ServedInput { calls: queue(1), ..ALL }), 300);
        assert_eq!(highest_lag(|_| ServedInput { messages: queue(90), ..ALL }), 1_900);
    }

    #[test]
    fn the_listen_backlog_is_lag_but_not_that_of_established_clients() {
        let mut meter = LagMeter::new(Core(0), CoreProgress::new(1));
        let backlog = QueueProgress { handled: 0, left: 10 };
        meter.record_turn(5_000, ServedInput { backlog, ..ALL });

        assert_eq!(meter.measure(5_010, 0), Lag { admission_ms: 10, ..Lag::behind(5_010) });
        assert_eq!((meter.backlog_lag_ms(5_010), meter.established_lag_ms(5_010)), (5_010, 10));
    }

    #[test]
    fn a_sleep_is_no_lag_but_does_not_hide_the_turn_before_it() {
        let mut meter = LagMeter::new(Core(0), CoreProgress::new(1));
        meter.record_turn(1_000, ALL);
        meter.record_sleep(900);

        assert_eq!(meter.measure(2_500, 0), Lag::behind(600));
    }

    #[test]
    fn other_cores_notice_a_core_that_does_not_wake_up() {
        let progress = CoreProgress::new(2);
        let [mut running, stuck] = [0, 1].map(|core| LagMeter::new(Core(core), progress.clone()));
        let mut lag_at = |now_ms| {
            running.restart(now_ms);
            running.measure(now_ms, 0).age_ms
        };

        stuck.announce_sleep(1_000);
        assert_eq!((lag_at(900), lag_at(4_000)), (0, 3_000));

        drop(stuck);
        assert_eq!(lag_at(5_000), 0);
    }
}
