//! Exponential retry delays with jitter.

use std::time::Duration;

const FIRST_DELAY: Duration = Duration::from_millis(100);

pub struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    /// The backoff for server calls, short enough that they resume well within a lease.
    pub const fn short() -> Self {
        Self { next: FIRST_DELAY, max: Duration::from_secs(2) }
    }

    /// The backoff (1 to 30 s) for commands, disk writes, logins and probes of other servers.
    pub const fn long() -> Self {
        Self { next: Duration::from_secs(1), max: Duration::from_secs(30) }
    }

    pub fn next_delay(&mut self) -> Duration {
        let delay = self.next.mul_f64(0.5 + rand::random::<f64>() / 2.0);
        self.next = self.max.min(self.next * 2);
        delay
    }
}
