//! Measures the CPU time of a core's turns (event loop iterations), including tasks between them.

use nacre_runtime::process::cpu_time::thread_cpu_us;

/// Minimum interval between readings of the CPU clock, which need a system call. A measurement may
/// therefore include up to this much time of earlier iterations.
const SAMPLE_INTERVAL_NS: u64 = 1_000_000;

#[derive(Debug)]
pub(super) struct TurnTimer {
    started_ns: u64,
    sampled_ns: u64,
    cpu_us: u64,
}

impl TurnTimer {
    /// Creates the timer. Must be called on the thread whose CPU time it measures.
    pub fn new(now_ns: u64) -> Self {
        Self { started_ns: now_ns, sampled_ns: now_ns, cpu_us: thread_cpu_us() }
    }

    /// The thread's CPU time at the latest sample.
    pub fn cpu_us(&self) -> u64 {
        self.cpu_us
    }

    /// Starts an iteration. Returns the previous one's CPU time in µs; `None` if no sample is due.
    #[inline]
    pub fn begin_turn(&mut self, now_ns: u64) -> Option<u64> {
        let wall_ns = now_ns - std::mem::replace(&mut self.started_ns, now_ns);
        if now_ns - self.sampled_ns < SAMPLE_INTERVAL_NS {
            return None;
        }
        self.sampled_ns = now_ns;
        let before_us = std::mem::replace(&mut self.cpu_us, thread_cpu_us());
        Some((self.cpu_us - before_us).min(wall_ns / 1_000))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timer_reports_only_the_cpu_time_of_the_last_iteration() {
        const SECOND_NS: u64 = 1_000_000_000;
        let work = || {
            let end_us = thread_cpu_us() + 3_000;
            while thread_cpu_us() < end_us {}
        };
        let mut timer = TurnTimer::new(0);
        work();
        assert_eq!(timer.begin_turn(900_000), None);
        assert_eq!(timer.begin_turn(1_100_000), Some(200));
        work();
        let after_a_sleep = timer.begin_turn(100 * SECOND_NS).unwrap();
        assert!((3_000..10_000_000).contains(&after_a_sleep), "{after_a_sleep}");
    }
}
