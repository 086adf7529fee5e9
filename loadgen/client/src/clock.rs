//! The only module of this crate that reads the clock.

use std::time::Instant;

#[allow(clippy::disallowed_methods, reason = "a client has no turns: this is its one clock")]
pub fn now() -> Instant {
    Instant::now()
}

#[allow(clippy::disallowed_methods, reason = "reports say when they were made")]
pub fn wall_clock() -> std::time::SystemTime {
    std::time::SystemTime::now()
}
