//! Measures the time from a change to each client's acknowledgement of its push.
//!
//! A subscription has no space for a timestamp, so the times of recent changes are kept in a
//! direct-mapped table keyed by topic and revision. Nothing here affects what is pushed.

use crate::config::function_mode::Module;
use crate::key::splitmix64;
use crate::limits::CHANGE_TIMES_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AckedPush {
    pub module: Module,
    changed_us: Option<u32>,
}

impl AckedPush {
    /// The time since this core learned of the change; `None` if it was evicted from the table.
    /// `now_us` uses the clock of
    /// [`Shard::set_loop_start_us`](crate::shard::Shard::set_loop_start_us).
    pub fn latency_us(self, now_us: u64) -> Option<u64> {
        self.changed_us.map(|changed_us| (now_us as u32).wrapping_sub(changed_us).into())
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct ChangeTimestamp {
    tag: u32,
    at_us: u32,
}

#[derive(Debug, Default)]
pub(crate) struct PushLatency {
    /// Start time of the current event loop iteration. Wraps around.
    pub turn_us: u32,
    /// The latest acknowledgement, until the event loop takes it for the metrics.
    pub delivery: Option<AckedPush>,
    /// The direct-mapped table of change times; allocated on the first change.
    times: Vec<ChangeTimestamp>,
}

impl PushLatency {
    pub fn record_ack(&mut self, module: Module, topic: u64, revision: u64) {
        self.delivery =
            Some(AckedPush { module, changed_us: self.change_time_us(topic, revision) });
    }

    /// Records the time of a topic's new revision. `topic` is the topic's hash.
    pub fn record_change(&mut self, topic: u64, revision: u64) {
        self.record_earlier_change(topic, revision, 0);
    }

    /// Like [`Self::record_change`], for a change that the owner core has held for `age_ms`.
    pub fn record_earlier_change(&mut self, topic: u64, revision: u64, age_ms: u32) {
        if self.times.is_empty() {
            self.times = vec![ChangeTimestamp::default(); CHANGE_TIMES_MAX];
        }
        let (index, tag) = table_index_and_tag(topic, revision);
        self.times[index] =
            ChangeTimestamp { tag, at_us: self.turn_us.wrapping_sub(age_ms * 1_000) };
    }

    fn change_time_us(&self, topic: u64, revision: u64) -> Option<u32> {
        let (index, tag) = table_index_and_tag(topic, revision);
        self.times.get(index).filter(|time| time.tag == tag).map(|time| time.at_us)
    }
}

fn table_index_and_tag(topic: u64, revision: u64) -> (usize, u32) {
    let hash = splitmix64(topic ^ revision);
    (hash as usize % CHANGE_TIMES_MAX, (hash >> 32) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicted_change_has_no_timestamp() {
        let mut latency = PushLatency::default();
        let revisions = 0..4 * CHANGE_TIMES_MAX as u32;
        for revision in revisions.clone() {
            latency.turn_us = revision;
            latency.record_change(7, revision.into());
        }
        let kept: Vec<_> =
            revisions.filter_map(|at| Some((at, latency.change_time_us(7, at.into())?))).collect();
        assert!((CHANGE_TIMES_MAX / 2..=CHANGE_TIMES_MAX).contains(&kept.len()));
        assert!(kept.iter().all(|(revision, at_us)| revision == at_us));
    }

    #[test]
    fn push_latency_is_correct_across_clock_wraparound() {
        let delivery = AckedPush { module: Module::Naming, changed_us: Some(u32::MAX - 9) };
        assert_eq!(delivery.latency_us((1 << 32) + 5), Some(15));
    }
}
