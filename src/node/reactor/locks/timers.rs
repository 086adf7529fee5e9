//! Measures the timeouts of lock holders and waiters on the leader.
//!
//! A timeout starts at the first tick after its claim was applied, which is later than the client's
//! request was sent. So the leader never considers a lease over before the client does.

use nacre_shards::durable::locks::table::LockTable;
use nacre_types::absence::REPLACEMENT_MS;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// Delay before an expiry that was not committed is proposed again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Maximum expiries proposed per tick, so that they do not fill the write queue.
const EXPIRIES_PER_TICK_MAX: usize = 512;

/// Leases stand still for at most this long while another member is late, so that a member that
/// stays late does not block the locks of dead holders.
const PAUSE_MAX: Duration = Duration::from_millis(REPLACEMENT_MS);

/// The timers of one leader term. A new leader starts with none, which restarts every timeout.
#[derive(Debug, Default)]
pub struct LeaseTimers {
    /// The elapsed time, without that in which a node was late and clients could not renew.
    now: Duration,
    /// For how long another member has been late.
    paused: Duration,
    /// Lease timers have been started for all lock claims with a version below this one.
    next_version: u64,
    /// A min-heap of (deadline, claim version). Entries of ended claims are removed lazily.
    deadlines: BinaryHeap<Reverse<(Duration, u64)>>,
}

impl LeaseTimers {
    /// Returns how much of `elapsed` counts against the leases.
    pub fn exclude_pause(&mut self, elapsed: Duration, has_late_peer: bool) -> Duration {
        self.paused = if has_late_peer { self.paused + elapsed } else { Duration::ZERO };
        if has_late_peer && self.paused <= PAUSE_MAX { Duration::ZERO } else { elapsed }
    }

    /// Advances the time, and returns the versions of the lock claims that have expired.
    pub fn advance(&mut self, elapsed: Duration, locks: &LockTable) -> Vec<u64> {
        self.now += elapsed;
        for (version, timeout_ms) in locks.claim_timeouts_from(self.next_version) {
            let deadline = self.now + Duration::from_millis(timeout_ms.into());
            self.deadlines.push(Reverse((deadline, version)));
            self.next_version = version + 1;
        }
        if self.deadlines.len() > 2 * locks.claim_count() {
            self.deadlines.retain(|Reverse((_, version))| locks.key_by_version(*version).is_some());
        }
        let mut expired = Vec::new();
        while let Some(&Reverse((deadline, version))) = self.deadlines.peek()
            && deadline <= self.now
            && expired.len() < EXPIRIES_PER_TICK_MAX
        {
            self.deadlines.pop();
            if locks.key_by_version(version).is_some() {
                expired.push(version);
                self.deadlines.push(Reverse((self.now + RETRY_DELAY, version)));
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::durable::command::Command;
    use nacre_shards::durable::locks::change::{Acquire, LockChange, LockOperation, LockTarget};
    use nacre_shards::durable::locks::claim::{LockApi, LockSession, LockType};
    use nacre_shards::durable::state::ReplicatedState;
    use std::sync::Arc;

    fn acquire_lease(state: &mut ReplicatedState) {
        let operation = LockOperation::Acquire(Acquire {
            target: LockTarget { lock_type: LockType::Mutex, name: "k", owner: "a" },
            address: "",
            api: LockApi::Typed,
            session: LockSession::NONE,
            lease_ms: 2_000,
            queue_ms: 0,
            is_retry: false,
            cluster: 1,
            claims_max: 1,
            waiters_max: 1,
        });
        state.apply(
            1,
            &Command::Lock(LockChange { at_ms: 0, operation }).encode(),
            &mut Vec::new(),
        );
    }

    fn ticks_until_expiry(
        timers: &mut LeaseTimers,
        state: &ReplicatedState,
        tick_ms: u64,
    ) -> Option<usize> {
        let elapsed = Duration::from_millis(tick_ms);
        (0..100).position(|_| !timers.advance(elapsed, state.locks().table()).is_empty())
    }

    #[test]
    fn renewal_restarts_the_lease() {
        let (mut state, mut timers) =
            (ReplicatedState::new(Arc::default()), LeaseTimers::default());
        acquire_lease(&mut state);
        assert_eq!(ticks_until_expiry(&mut timers, &state, 100), Some(20));
        assert_eq!(ticks_until_expiry(&mut timers, &state, 100), Some(9), "the expiry is retried");
        acquire_lease(&mut state);
        assert_eq!(ticks_until_expiry(&mut timers, &state, 100), Some(20));
    }

    #[test]
    fn a_late_peer_pauses_leases_for_a_limited_time() {
        let (mut timers, second) = (LeaseTimers::default(), Duration::from_secs(1));

        assert_eq!(timers.exclude_pause(PAUSE_MAX, true), Duration::ZERO);
        assert_eq!(timers.exclude_pause(second, true), second);

        assert_eq!(timers.exclude_pause(second, false), second);
        assert_eq!(timers.exclude_pause(second, true), Duration::ZERO);
    }

    #[test]
    fn renewals_do_not_accumulate_timers() {
        let (mut state, mut timers) =
            (ReplicatedState::new(Arc::default()), LeaseTimers::default());
        for _ in 0..100 {
            acquire_lease(&mut state);
            timers.advance(Duration::from_millis(1), state.locks().table());
            assert!(timers.deadlines.len() <= 2);
        }
    }
}
