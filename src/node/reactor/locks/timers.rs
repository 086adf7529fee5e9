//! Measures the timeouts of lock holders and waiters. Every node does, and the leader ends them.
//!
//! A timeout starts at the first tick after its claim was applied, which is later than the client's
//! request was sent. So the leader never considers a lease over before the client does.

use nacre_shards::durable::locks::table::LockTable;
use nacre_shards::presence::lease::{self, LeaseAge};
use nacre_shards::presence::{Delay, Elapsed, GraceClock};
use nacre_types::lag::Lateness;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Delay before an expiry that was not committed is proposed again.
const RETRY_MS: u64 = 1_000;

/// Maximum timers handled per tick, so that their expiries do not fill the write queue.
const EXPIRIES_PER_TICK_MAX: usize = 512;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Leadership {
    /// No renewal can succeed.
    #[default]
    None,
    Remote,
    Local {
        term: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    due_ms: u64,
    version: u64,
    timeout_ms: u32,
    started_ms: u64,
    /// [`LeaseTimers::with_leader_ms`] at the start.
    with_leader_ms: u64,
}

#[derive(Debug, Default)]
pub struct LeaseTimers {
    clock: GraceClock,
    now_ms: u64,
    leadership: Leadership,
    /// When `leadership` last changed. Each timeout starts again under a new leader.
    term_start_ms: u64,
    /// The total time for which the cluster has had a leader.
    with_leader_ms: u64,
    /// Lease timers have been started for all lock claims with a version below this one.
    next_version: u64,
    /// Entries of ended claims are removed lazily.
    timers: BinaryHeap<Reverse<Timer>>,
}

impl LeaseTimers {
    pub fn advance(&mut self, lateness: &Lateness, peers: Delay, leadership: Leadership) {
        let previous_ms = std::mem::replace(&mut self.now_ms, lateness.observed_ms());
        self.clock.observe(self.now_ms, lateness, peers);

        if std::mem::replace(&mut self.leadership, leadership) != leadership {
            self.term_start_ms = self.now_ms;
        } else if leadership != Leadership::None {
            self.with_leader_ms += self.clock.elapsed(previous_ms, self.now_ms).real_ms;
        }
    }

    /// Starts the timers of new claims. On the leader, returns the versions of the expired ones.
    pub fn take_expired(&mut self, locks: &LockTable) -> Vec<u64> {
        let Self { now_ms, with_leader_ms, .. } = *self;
        for (version, timeout_ms) in locks.claim_timeouts_from(self.next_version) {
            let due_ms = now_ms + u64::from(timeout_ms);
            let timer = Timer { due_ms, version, timeout_ms, started_ms: now_ms, with_leader_ms };
            self.timers.push(Reverse(timer));
            self.next_version = version + 1;
        }
        if self.timers.len() > 2 * locks.claim_count() {
            self.timers.retain(|Reverse(timer)| locks.key_by_version(timer.version).is_some());
        }

        let mut expired = Vec::new();
        let mut handled = 0;
        while matches!(self.leadership, Leadership::Local { .. })
            && handled < EXPIRIES_PER_TICK_MAX
            && let Some(&Reverse(timer)) = self.timers.peek().filter(|it| it.0.due_ms <= now_ms)
        {
            self.timers.pop();
            if locks.key_by_version(timer.version).is_some() {
                let remaining_ms = self.remaining_ms(timer);
                expired.extend((remaining_ms == 0).then_some(timer.version));

                let delay_ms = if remaining_ms == 0 { RETRY_MS } else { remaining_ms };
                self.timers.push(Reverse(Timer { due_ms: now_ms + delay_ms, ..timer }));
                handled += 1;
            }
        }
        expired
    }

    fn remaining_ms(&self, timer: Timer) -> u64 {
        let age = LeaseAge {
            in_term: self.clock.elapsed(timer.started_ms.max(self.term_start_ms), self.now_ms),
            in_total: Elapsed {
                real_ms: self.with_leader_ms - timer.with_leader_ms,
                ..self.clock.elapsed(timer.started_ms, self.now_ms)
            },
        };
        lease::remaining_ms(timer.timeout_ms.into(), age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::durable::command::Command;
    use nacre_shards::durable::locks::change::{Acquire, LockChange, LockOperation, LockTarget};
    use nacre_shards::durable::locks::claim::{LockApi, LockSession, LockType};
    use nacre_shards::durable::state::ReplicatedState;
    use nacre_types::lag::Lag;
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

    const LEADER: Leadership = Leadership::Local { term: 1 };

    struct Node {
        state: ReplicatedState,
        timers: LeaseTimers,
        lateness: Lateness,
    }

    impl Node {
        fn with_lease() -> Self {
            let mut state = ReplicatedState::new(Arc::default());
            acquire_lease(&mut state);
            Self { state, timers: LeaseTimers::default(), lateness: Lateness::default() }
        }

        /// Runs at most `ticks` of 100 ms, and returns how many passed before a lease expired.
        fn run(&mut self, ticks: usize, peers: Delay, leadership: Leadership) -> Option<usize> {
            (0..ticks).position(|_| {
                self.lateness.observe(self.lateness.observed_ms() + 100, Lag::NONE);
                self.timers.advance(&self.lateness, peers, leadership);
                !self.timers.take_expired(self.state.locks().table()).is_empty()
            })
        }
    }

    #[test]
    fn renewal_restarts_the_lease() {
        let mut node = Node::with_lease();
        assert_eq!(node.run(100, Delay::None, LEADER), Some(20));
        assert_eq!(node.run(100, Delay::None, LEADER), Some(9), "the expiry is retried");

        acquire_lease(&mut node.state);
        assert_eq!(node.run(100, Delay::None, LEADER), Some(20));
    }

    #[test]
    fn a_late_peer_extends_a_lease_for_a_limited_time() {
        assert_eq!(Node::with_lease().run(9_999, Delay::Short, LEADER), Some(35));
        assert_eq!(Node::with_lease().run(9_999, Delay::Long, LEADER), Some(1_820));
    }

    #[test]
    fn a_new_leader_restarts_a_lease_unless_the_previous_one_has_extended_it() {
        for (before, expected) in [(Leadership::None, 20), (Leadership::Remote, 0)] {
            let mut node = Node::with_lease();
            assert_eq!(node.run(2_000, Delay::None, before), None);
            assert_eq!(node.run(100, Delay::None, LEADER), Some(expected));
        }
    }

    #[test]
    fn renewals_do_not_accumulate_timers() {
        let mut node = Node::with_lease();
        for _ in 0..100 {
            acquire_lease(&mut node.state);
            node.run(1, Delay::None, Leadership::Remote);
            assert!(node.timers.timers.len() <= 2);
        }
    }
}
