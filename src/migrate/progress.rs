//! Progress reporting for long commands: one line every few seconds.

use nacre_runtime::clock::Epoch;

/// Time between two lines.
const LINE_EVERY_MS: u64 = 2_000;

/// Counts completed items and reports to standard error.
pub struct Progress {
    clock: Epoch,
    what: &'static str,
    total: u64,
    done: u64,
    began_ms: u64,
    told_ms: u64,
}

impl Progress {
    pub fn new(clock: Epoch, what: &'static str, total: u64) -> Self {
        let now = clock.elapsed_ms();
        Self { clock, what, total, done: 0, began_ms: now, told_ms: now }
    }

    /// Adds completed items, and prints a line if one is due.
    pub fn add(&mut self, more: u64) {
        self.done += more;
        let now = self.clock.elapsed_ms();
        if now >= self.told_ms + LINE_EVERY_MS {
            self.told_ms = now;
            eprintln!("{}", self.line(now));
        }
    }

    /// The final line, with count and rate.
    pub fn end(&self) -> String {
        self.line(self.clock.elapsed_ms())
    }

    fn line(&self, now: u64) -> String {
        let Self { what, total, done, began_ms, .. } = self;
        let ms = (now - began_ms).max(1);
        let rate = done * 1_000 / ms;
        format!("{what}: {done} of {total}, {rate}/s, {} s", ms / 1_000)
    }
}
