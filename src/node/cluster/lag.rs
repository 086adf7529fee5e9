//! Decides whether this node is behind its cluster. Lag is measured in time, not in entries: one
//! missing entry can be a stale config, and thousands can be a millisecond of a burst.

use super::limits::LAG_MAX;
use std::time::Instant;

#[derive(Debug, Default)]
pub struct LagDetector {
    /// A committed log index that is not yet applied, and when this node learned of it.
    target: Option<(u64, Instant)>,
    is_behind: bool,
}

impl LagDetector {
    /// Updates the lag state. `committed` is the leader's commit index or, without a leader, the
    /// highest index that any member reports.
    pub fn observe(&mut self, now: Instant, applied: u64, committed: u64, has_leader: bool) {
        if let Some((index, since)) = self.target {
            let is_late = now - since >= LAG_MAX;
            // If no responding member has the entry either, this node is no worse than the others.
            // A node that is already behind stays so until a leader reports its commit index.
            if applied < index && (committed >= index || (self.is_behind && !has_leader)) {
                self.is_behind |= is_late;
                return;
            }
            self.is_behind &= is_late;
        }
        self.target = (applied < committed).then_some((committed, now));
        self.is_behind &= self.target.is_some();
    }

    /// True once a committed entry stays unapplied for [`LAG_MAX`], until one is applied in time.
    pub fn is_behind(&self) -> bool {
        self.is_behind
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_runtime::executor::now;
    use std::time::Duration;

    /// Returns `is_behind` after each observation of (second, applied index, committed index).
    fn behind_after_each(observations: &[(u64, u64, u64)]) -> Vec<bool> {
        let (start, mut lag) = (now(), LagDetector::default());
        let observe = |&(second, applied, committed)| {
            lag.observe(start + Duration::from_secs(second), applied, committed, committed > 0);
            lag.is_behind()
        };
        observations.iter().map(observe).collect()
    }

    #[test]
    fn busy_follower_that_keeps_applying_entries_is_not_behind() {
        assert_eq!(
            behind_after_each(&[(0, 0, 900), (5, 900, 2_000), (10, 2_000, 3_000)]),
            [false; 3]
        );
    }

    #[test]
    fn stuck_follower_stays_behind_without_peers_until_it_catches_up() {
        let observations = [(0, 1, 2), (9, 1, 5), (10, 1, 0), (11, 5, 5)];
        assert_eq!(behind_after_each(&observations), [false, true, true, false]);
    }

    #[test]
    fn follower_with_constant_delay_does_not_flap_between_behind_and_current() {
        let observations = [(0, 0, 20), (10, 10, 30), (20, 20, 40), (40, 40, 41), (41, 41, 42)];
        assert_eq!(behind_after_each(&observations), [false, true, true, true, false]);
    }

    #[test]
    fn index_that_the_leader_has_not_committed_does_not_count_as_lag() {
        assert_eq!(behind_after_each(&[(0, 5, 50), (9, 5, 50), (10, 5, 5)]), [false, true, false]);
    }

    #[test]
    fn last_surviving_node_is_not_considered_behind() {
        assert_eq!(behind_after_each(&[(0, 99, 100), (2, 99, 0), (60, 99, 0)]), [false; 3]);
    }
}
