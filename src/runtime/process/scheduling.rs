//! What the kernel reports about the CPU time that this process gets, and is denied.

use super::cgroup;
use std::fs;
use std::time::Duration;

/// Totals since the start of the process. A value that the kernel does not report is zero.
#[derive(Debug, Clone, Copy, Default)]
pub struct SchedulerTotals {
    pub running: Duration,
    /// The time in which threads were runnable, but did not run.
    pub waiting: Duration,
    /// The periods in which the process reached the CPU limit of its cgroup.
    pub throttled_periods: u64,
}

impl SchedulerTotals {
    /// Reads a file for each thread.
    pub fn read() -> Self {
        let mut totals = Self { throttled_periods: cgroup::throttled_periods(), ..Self::default() };

        for thread in fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
            let text = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            let fields = text.split_whitespace().map_while(|field| field.parse().ok());
            let mut times = fields.map(Duration::from_nanos);
            totals.running += times.next().unwrap_or_default();
            totals.waiting += times.next().unwrap_or_default();
        }
        totals
    }

    /// The growth since `earlier`. It is too low if threads have ended meanwhile.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            running: self.running.saturating_sub(earlier.running),
            waiting: self.waiting.saturating_sub(earlier.waiting),
            throttled_periods: self.throttled_periods.saturating_sub(earlier.throttled_periods),
        }
    }
}
