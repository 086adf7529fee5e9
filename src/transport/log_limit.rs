//! Limits the rate of a warning that clients can cause, so that a scanner cannot fill the disk.

use nacre_runtime::executor::now;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

const INTERVAL_MS: u64 = 10_000;

#[derive(Debug)]
pub(crate) struct LogLimit {
    since: Instant,
    /// Logging is suppressed until this many milliseconds after `since`.
    muted_until_ms: AtomicU64,
}

impl Default for LogLimit {
    fn default() -> Self {
        Self { since: now(), muted_until_ms: AtomicU64::new(0) }
    }
}

impl LogLimit {
    /// Whether the warning may be logged now. If so, it is suppressed for the next interval.
    pub(crate) fn allows(&self) -> bool {
        let now_ms = now().duration_since(self.since).as_millis() as u64;
        let is_due = now_ms >= self.muted_until_ms.load(Ordering::Relaxed);
        if is_due {
            self.muted_until_ms.store(now_ms + INTERVAL_MS, Ordering::Relaxed);
        }
        is_due
    }
}
