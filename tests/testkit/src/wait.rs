//! Waiting for a condition.

use std::time::{Duration, Instant};

/// Bound on a wait. It only ends a test that would hang, and is generous, since all tests share the
/// machine.
pub const WAIT: Duration = Duration::from_secs(90);
/// The delay between two checks of a condition.
pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Waits until a condition holds. Returns how long that took.
pub fn until(what: &str, mut holds: impl FnMut() -> bool) -> Duration {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < WAIT, "never: {what}");
        std::thread::sleep(POLL_INTERVAL);
    }
    began.elapsed()
}
