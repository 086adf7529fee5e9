//! When the lease of a lock ends. It runs on the same clock as the retention of instances.

use super::clock::Elapsed;
use super::limits::{EXTENSION_MS_MAX, SHORT_LEASE_DELAYS_MS_MAX};

/// The time since a lease was granted or renewed.
#[derive(Debug, Clone, Copy)]
pub struct LeaseAge {
    /// Under the current leader. The holder could not renew during the election.
    pub in_term: Elapsed,
    /// Under all leaders. Its real time excludes that in which the cluster had none.
    pub in_total: Elapsed,
}

/// The least time for which the lease still runs; 0 once it has ended.
pub fn remaining_ms(lease_ms: u64, age: LeaseAge) -> u64 {
    // A holder needs the leader, but may never use the other member that is late.
    let short_ms_max = SHORT_LEASE_DELAYS_MS_MAX.min(age.in_term.own_short_ms + lease_ms * 3 / 4);
    let in_term_ms = lease_ms.saturating_sub(age.in_term.counted_ms(short_ms_max));

    // A new leader starts the lease again, but frequent elections must not do that for long.
    let restarts_ms_max = SHORT_LEASE_DELAYS_MS_MAX.max(lease_ms * 3 / 4);
    let in_total_ms = (lease_ms + restarts_ms_max).saturating_sub(age.in_total.counted_ms(0));
    let until_ceiling_ms = (lease_ms + EXTENSION_MS_MAX).saturating_sub(age.in_total.real_ms);

    in_term_ms.min(in_total_ms).min(until_ceiling_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when a lease ends, if `in_term` maps its real age to that under the current leader.
    fn end_seconds(lease_seconds: u64, in_term: impl Fn(u64) -> Elapsed) -> Option<u64> {
        (0..3_600).find(|second| {
            let in_term = in_term(second * 1_000);
            let age =
                LeaseAge { in_term, in_total: Elapsed { real_ms: second * 1_000, ..in_term } };
            remaining_ms(lease_seconds * 1_000, age) == 0
        })
    }

    #[test]
    fn short_delays_extend_a_lease_by_at_most_ten_seconds() {
        let own = |ms| Elapsed { own_short_ms: ms, ..Elapsed::on_time(ms) };
        let peer = |ms| Elapsed { peer_short_ms: ms, ..Elapsed::on_time(ms) };

        assert_eq!(end_seconds(30, Elapsed::on_time), Some(30));
        assert_eq!([4, 30].map(|lease| end_seconds(lease, own)), [Some(14), Some(40)]);
        assert_eq!([4, 30].map(|lease| end_seconds(lease, peer)), [Some(7), Some(40)]);
    }

    #[test]
    fn neither_overload_nor_elections_extend_a_lease_by_more_than_three_minutes() {
        let overloaded = |ms| Elapsed { own_long_ms: ms, ..Elapsed::on_time(ms) };

        assert_eq!(end_seconds(30, overloaded), Some(210));
        assert_eq!(end_seconds(1_800, |ms| Elapsed::on_time(ms % 20_000)), Some(1_980));
    }

    #[test]
    fn frequent_elections_do_not_double_a_lease() {
        let in_term = |ms| Elapsed::on_time(ms % 3_000);

        assert_eq!([15, 60].map(|lease| end_seconds(lease, in_term)), [Some(27), Some(105)]);
    }
}
