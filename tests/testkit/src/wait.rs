//! Waiting for a condition.

use std::time::{Duration, Instant};

/// Bound on a wait. It only ends a test that would hang, and is generous, since all tests share the
/// machine.
pub const WAIT: Duration = Duration::from_secs(90);
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until a condition holds. Returns how long that took.
pub fn until(what: &str, mut holds: impl FnMut() -> bool) -> Duration {
    let started_at = Instant::now();
    while !holds() {
        assert!(started_at.elapsed() < WAIT, "never: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
    started_at.elapsed()
}
