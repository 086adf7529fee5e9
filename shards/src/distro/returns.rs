//! Tracks the re-registration of clients that lost their node and whose instances are retained.
//!
//! A few clients register again within seconds, but hundreds of thousands take minutes, because the
//! remaining nodes accept only thousands per second.

use super::limits::{RECONNECT_MS_PER_CLIENT, RECONNECT_WAIT_MS_MAX, RECONNECTING_MIN};

/// Tracks how the clients of a departed node, or of this node before its restart, register again.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReconnectProgress {
    /// The number of retained publications not yet registered again, as of the last count.
    outstanding: u32,
    is_waiting: bool,
}

impl ReconnectProgress {
    /// Initial state when another node announces the wait. The first count is treated as progress.
    pub const UNCOUNTED: Self = Self { outstanding: u32::MAX, is_waiting: true };

    /// Starts tracking. Expiry is postponed only if `outstanding` reaches [`RECONNECTING_MIN`].
    pub fn new(outstanding: u32) -> Self {
        Self { outstanding, is_waiting: outstanding >= RECONNECTING_MIN }
    }

    pub fn resume_tracking(&mut self) {
        *self = Self::new(self.outstanding);
    }

    /// Whether the retained instances may be kept longer, because clients are still reconnecting.
    pub fn may_extend_retention(self) -> bool {
        self.is_waiting
    }

    pub fn has_many_outstanding(self) -> bool {
        self.is_waiting && self.outstanding >= RECONNECTING_MIN
    }

    /// Records the outstanding publications after an interval. Returns true to wait another one:
    /// either their number fell, or `waited_ms` is too short for their clients to have reconnected.
    pub fn record_count(&mut self, outstanding: u32, waited_ms: u64) -> bool {
        let has_progress = outstanding < std::mem::replace(&mut self.outstanding, outstanding);
        let is_early = waited_ms < u64::from(outstanding) * RECONNECT_MS_PER_CLIENT;
        self.is_waiting &=
            outstanding > 0 && waited_ms < RECONNECT_WAIT_MS_MAX && (has_progress || is_early);
        self.is_waiting
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::DISTRO_EXPIRY_MS;

    /// Returns the expiry time. `outstanding` maps a time to the number of retained publications.
    fn secs_to_expiry(mut returns: ReconnectProgress, outstanding: impl Fn(u32) -> u32) -> u32 {
        let mut times = (1..).map(|interval| interval * DISTRO_EXPIRY_MS);
        let end_ms = times.find(|ms| !returns.record_count(outstanding(*ms as u32 / 1000), *ms));
        assert!(!returns.may_extend_retention());
        end_ms.expect("the wait ends") as u32 / 1000
    }

    #[test]
    fn retention_is_not_extended_unless_many_clients_reconnect() {
        assert_eq!(secs_to_expiry(ReconnectProgress::new(99), |_| 1), 15);
        assert_eq!(secs_to_expiry(ReconnectProgress::new(10_000), |_| 10_000), 15);
        assert_eq!(secs_to_expiry(ReconnectProgress::new(300_000), |_| 0), 15);
    }

    #[test]
    fn retention_ends_one_interval_after_the_last_client_reconnects() {
        let three_are_dead = |seconds: u32| 6_000u32.saturating_sub(100 * seconds) + 3;
        assert_eq!(secs_to_expiry(ReconnectProgress::new(6_003), three_are_dead), 75);
        assert_eq!(secs_to_expiry(ReconnectProgress::UNCOUNTED, three_are_dead), 75);
        let slowly = |seconds: u32| 120u32.saturating_sub(seconds) + 1;
        assert_eq!(secs_to_expiry(ReconnectProgress::new(121), slowly), 135);
    }

    #[test]
    fn retention_time_grows_with_client_count_even_if_none_reconnects() {
        assert_eq!(secs_to_expiry(ReconnectProgress::new(300_000), |_| 300_000), 300);
    }

    #[test]
    fn retention_time_for_reconnecting_clients_is_capped() {
        let seconds =
            secs_to_expiry(ReconnectProgress::new(300_000), |seconds| 300_000 - 10 * seconds);
        assert_eq!(u64::from(seconds) * 1000, RECONNECT_WAIT_MS_MAX);
    }
}
