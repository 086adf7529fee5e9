//! Exponential retry delays with jitter.

use std::time::Duration;

/// The delay starts at `first` and doubles with each failure, up to `max`. Jitter shortens each
/// delay by up to a half.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// From 100 ms to 2 s: for calls that must resume well within a lease.
    pub const fn short() -> Self {
        Self::new(Duration::from_millis(100), Duration::from_secs(2))
    }

    /// From 1 to 30 s: for commands, disk writes, logins and probes.
    pub const fn long() -> Self {
        Self::new(Duration::from_secs(1), Duration::from_secs(30))
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.delay_after(self.failures)
    }

    /// The delay after this many consecutive failures, for a caller that counts them itself.
    pub fn delay_after(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        self.first.saturating_mul(factor).min(self.max).mul_f64(rand::random_range(0.5..=1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_limit() {
        let mut backoff = Backoff::long();
        for most in [1, 2, 4, 8, 16, 30, 30].map(Duration::from_secs) {
            assert!((most / 2..=most).contains(&backoff.next_delay()), "{most:?}");
        }
        assert!((15..=30).contains(&backoff.delay_after(u32::MAX).as_secs()));
    }
}
