//! Helpers that poll a condition until it holds or a timeout expires.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Timeout for all waits. It only guards against hangs, and is generous for a busy machine.
pub const WAIT: Duration = Duration::from_secs(90);
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);
/// The interval of [`time_until_gone`], whose limits are tens of seconds.
const LIMIT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until a condition holds. Returns how long that took.
pub fn until(what: &str, mut holds: impl FnMut() -> bool) -> Duration {
    let started_at = Instant::now();
    while !holds() {
        assert!(started_at.elapsed() < WAIT, "never: {what}");
        // Back off, because some conditions start a process each time.
        std::thread::sleep((started_at.elapsed() / 20).clamp(POLL_INTERVAL, POLL_INTERVAL_MAX));
    }
    started_at.elapsed()
}

/// Waits until `found` returns a value.
pub fn until_some<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let mut value = None;
    until(what, || {
        value = found();
        value.is_some()
    });
    value.expect("`until` returns only on success")
}

/// Polls until something has gone, and returns the time since `start`. Returns `None` if a poll
/// that began more than `limit` after `start` still finds it, so a slow poll causes no failure.
pub fn time_until_gone(
    start: Instant,
    limit: Duration,
    mut is_present: impl FnMut() -> bool,
) -> Option<Duration> {
    loop {
        let is_overdue = start.elapsed() > limit;
        if !is_present() {
            return Some(start.elapsed());
        } else if is_overdue {
            return None;
        }
        std::thread::sleep(LIMIT_POLL_INTERVAL);
    }
}

/// Sets a stop flag on drop, so that a failing test does not wait forever for its threads.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
