//! Progress reporting for long commands: one line every few seconds.

use nacre_runtime::clock::Epoch;

const REPORT_INTERVAL_MS: u64 = 2_000;

/// Counts completed items and reports the progress to standard error.
pub struct Progress {
    clock: Epoch,
    label: &'static str,
    total: u64,
    done: u64,
    started_ms: u64,
    reported_ms: u64,
}

impl Progress {
    pub fn new(clock: Epoch, label: &'static str, total: u64) -> Self {
        let now = clock.elapsed_ms();
        Self { clock, label, total, done: 0, started_ms: now, reported_ms: now }
    }

    pub fn add(&mut self, count: u64) {
        self.done += count;
        let now = self.clock.elapsed_ms();
        if now >= self.reported_ms + REPORT_INTERVAL_MS {
            self.reported_ms = now;
            eprintln!("{}", self.format_line(now));
        }
    }

    pub fn summary_line(&self) -> String {
        self.format_line(self.clock.elapsed_ms())
    }

    fn format_line(&self, now: u64) -> String {
        let Self { label, total, done, started_ms, .. } = self;
        let ms = (now - started_ms).max(1);
        let rate = done * 1_000 / ms;
        format!("{label}: {done} of {total}, {rate}/s, {} s", ms / 1_000)
    }
}
