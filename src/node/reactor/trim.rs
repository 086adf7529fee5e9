//! Returns a core's free memory to the OS. The allocator would do so only with a delay, and not at
//! all while the core is idle.

use super::limits::{SPARE_CONNECTIONS_MAX, TRIM_AGAIN_MS, TRIM_CHURN_MIN, TRIM_PAUSE_FACTOR};
use nacre_runtime::engine::SendQueues;
use nacre_runtime::process::cpu_time::thread_cpu_us;
use nacre_runtime::process::memory;

#[derive(Debug, Clone, Copy)]
pub(super) struct CoreLoad {
    /// The connections that were accepted or closed since the start.
    pub churn: u64,
    pub connections: usize,
    /// Whether the core has done any work since the previous check.
    pub was_active: bool,
}

/// Trims a core's heap after many connections were opened or closed. A spare core, which has few
/// connections, is trimmed after any work, because a large host has dozens of such cores.
#[derive(Debug)]
pub(super) struct MemoryTrimmer {
    last_churn: u64,
    trimmed_churn: u64,
    scheduled_ms: Option<u64>,
    /// The CPU time of the last trim.
    cost_us: u64,
}

impl Default for MemoryTrimmer {
    /// Schedules a first trim, for the memory that the startup has freed.
    fn default() -> Self {
        Self { last_churn: 0, trimmed_churn: 0, scheduled_ms: Some(0), cost_us: 0 }
    }
}

impl MemoryTrimmer {
    pub fn trim_if_due(&mut self, now_ms: u64, load: CoreLoad, sends: &mut SendQueues) {
        if self.take_due_trim(now_ms, load) {
            let started_us = thread_cpu_us();
            sends.free_pooled_buffers();
            memory::release_free_pages();
            self.cost_us = thread_cpu_us() - started_us;
        }
    }

    fn take_due_trim(&mut self, now_ms: u64, load: CoreLoad) -> bool {
        let has_settled = load.churn == self.last_churn;
        self.last_churn = load.churn;
        if has_settled && load.churn - self.trimmed_churn >= TRIM_CHURN_MIN {
            self.trimmed_churn = load.churn;
            self.scheduled_ms = Some(now_ms + TRIM_AGAIN_MS);
            return true;
        }

        if load.was_active && load.connections <= SPARE_CONNECTIONS_MAX {
            let pause_ms = self.cost_us * TRIM_PAUSE_FACTOR / 1_000;
            self.scheduled_ms.get_or_insert(now_ms + pause_ms.max(TRIM_AGAIN_MS));
        }

        self.scheduled_ms.take_if(|at_ms| now_ms >= *at_ms).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPARE: CoreLoad = CoreLoad { churn: 0, connections: 10, was_active: true };
    const BUSY: CoreLoad = CoreLoad { connections: SPARE_CONNECTIONS_MAX + 1, ..SPARE };

    /// The seconds at which a core is trimmed, if it checks once per second.
    fn trim_seconds(cost_us: u64, load: CoreLoad) -> Vec<u64> {
        let mut trimmer = MemoryTrimmer { cost_us, ..MemoryTrimmer::default() };
        (0..13).filter(|second| trimmer.take_due_trim(second * 1_000, load)).collect()
    }

    #[test]
    fn spare_core_is_trimmed_only_after_work() {
        assert_eq!(trim_seconds(0, SPARE), [0, 4, 8, 12]);
        assert_eq!(trim_seconds(0, CoreLoad { was_active: false, ..SPARE }), [0]);
    }

    #[test]
    fn costly_trim_postpones_the_next() {
        assert_eq!(trim_seconds(10_000, SPARE), [0, 11]);
    }

    #[test]
    fn busy_core_is_trimmed_only_after_connection_churn() {
        assert_eq!(trim_seconds(0, BUSY), [0]);
        assert_eq!(trim_seconds(0, CoreLoad { churn: TRIM_CHURN_MIN, ..BUSY }), [0, 1, 4]);
    }
}
