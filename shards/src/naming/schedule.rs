//! Decides when a change of a service is pushed to the clients that receive whole lists.
//!
//! Two changes are due immediately, such as the removal and the addition of a replacement: a token
//! bucket holds two pushes, and gains one per interval. While changes continue, they are merged for
//! that interval, which grows with the size of the list. The owner core writes the due time into
//! each view, so that all cores and protocols push the same revision. Queries and deltas ignore it.

use crate::limits::{MERGE_ADDITIONS_MS, MERGE_DELAY_MS_MAX, MERGE_INTERVAL_MS};
use std::ops::Range;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    /// New instances. A client that does not know them yet makes no failing call.
    Addition,
    /// A removal, or any other change that may take traffic away from an instance.
    Update,
}

/// The push times of one service, in monotonic milliseconds.
#[derive(Debug, Default)]
pub struct PushSchedule {
    /// When the latest list is or was due; `None` before the first change.
    due_ms: Option<u64>,
    /// Whether that list has waited for further changes.
    is_merged: bool,
    /// When the push before that was due, and from when it has left a token in the bucket.
    previous: Option<(u64, u64)>,
    /// The time of the first change since the latest list was built, and the most urgent kind.
    change: Option<(u64, ChangeKind)>,
    /// The number of clusters with an available instance in the latest list.
    available_clusters: u32,
}

impl PushSchedule {
    pub fn record_change(&mut self, now_ms: u64, kind: ChangeKind) {
        let (_, recorded) = self.change.get_or_insert((now_ms, kind));
        if kind == ChangeKind::Update {
            *recorded = kind;
        }
    }

    /// Forgets the recorded changes, because together they have left the list as it was.
    pub fn discard_changes(&mut self) {
        self.change = None;
    }

    /// Returns when a list of `bytes` that has all recorded changes is due. A later list never
    /// postpones a pending push. The delays grow over the range of `sizes`.
    pub fn schedule(&mut self, bytes: usize, available_clusters: u32, sizes: &Range<usize>) -> u64 {
        let has_recovered = available_clusters > self.available_clusters;
        self.available_clusters = available_clusters;
        let Some((changed_ms, kind)) = self.change.take() else { return self.due_ms.unwrap_or(0) };

        let excess = (bytes.clamp(sizes.start, sizes.end) - sizes.start) as u64;
        let scaled = |interval_ms: u64| interval_ms * excess / sizes.len() as u64;
        let pending_ms = self.due_ms.filter(|due_ms| changed_ms < *due_ms);
        if pending_ms.is_none() {
            self.take_token(scaled(MERGE_INTERVAL_MS));
        }

        let (previous_ms, token_ms) = self.previous.unwrap_or_default();
        let has_token = pending_ms.is_none() && token_ms <= changed_ms;
        let due_ms = match kind {
            _ if has_token || has_recovered => changed_ms,
            ChangeKind::Addition => (previous_ms + scaled(MERGE_ADDITIONS_MS)).max(changed_ms),
            ChangeKind::Update => token_ms.clamp(changed_ms, changed_ms + MERGE_DELAY_MS_MAX),
        };

        self.is_merged = pending_ms.is_some() || due_ms > changed_ms;
        *self.due_ms.insert(due_ms.min(pending_ms.unwrap_or(u64::MAX)))
    }

    /// Pays for the latest push. A merged one empties the bucket, so that a long series of changes
    /// gets the second token only once.
    fn take_token(&mut self, interval_ms: u64) {
        let Some(due_ms) = self.due_ms else { return };
        let token_ms = match self.previous {
            _ if self.is_merged => due_ms + interval_ms,
            Some((_, token_ms)) => (token_ms + interval_ms).clamp(due_ms, due_ms + interval_ms),
            None => due_ms,
        };
        self.previous = Some((due_ms, token_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::ChangeKind::{Addition, Update};
    use super::*;
    use crate::limits::MERGE_LIST_BYTES;

    const LARGE: usize = 95_000;

    /// Returns the due time of each (time, kind, available clusters).
    fn due_times(bytes: usize, changes: &[(u64, ChangeKind, u32)]) -> Vec<u64> {
        let mut schedule = PushSchedule::default();
        let due = |&(now_ms, kind, clusters): &(u64, ChangeKind, u32)| {
            schedule.record_change(now_ms, kind);
            schedule.schedule(bytes, clusters, &MERGE_LIST_BYTES)
        };
        changes.iter().map(due).collect()
    }

    #[test]
    fn isolated_changes_are_due_immediately() {
        let changes = [(0, Update, 1), (600, Addition, 1), (1_200, Update, 1)];
        assert_eq!(due_times(LARGE, &changes), [0, 600, 1_200]);
    }

    #[test]
    fn both_changes_of_a_replacement_are_due_immediately() {
        for kinds in [[Update, Addition], [Addition, Update]] {
            let times = [0, 100, 1_200, 1_201, 9_000, 9_000];
            let changes: Vec<_> = (0..6).map(|at| (times[at], kinds[at % 2], 1)).collect();
            assert_eq!(due_times(LARGE, &changes), times);
        }
    }

    #[test]
    fn interval_grows_with_the_list() {
        let third = |bytes| due_times(bytes, &[(0, Update, 1), (1, Update, 1), (50, Update, 1)])[2];
        assert_eq!([16 << 10, 40 << 10, LARGE, 4 << 20].map(third), [50, 300, 600, 600]);
    }

    #[test]
    fn removal_advances_a_pending_push_and_nothing_postpones_it() {
        let changes =
            [(0, Update, 1), (0, Update, 1), (5, Addition, 1), (10, Update, 1), (500, Addition, 1)];
        assert_eq!(due_times(LARGE, &changes), [0, 0, 1_000, 560, 560]);
    }

    #[test]
    fn first_available_instance_of_a_cluster_does_not_wait() {
        let changes =
            [(0, Update, 0), (0, Update, 0), (5, Addition, 0), (10, Update, 1), (20, Addition, 2)];
        assert_eq!(due_times(LARGE, &changes), [0, 0, 1_000, 10, 20]);
    }

    #[test]
    fn long_series_of_additions_gets_one_further_push() {
        let changes: Vec<_> = (0..400).map(|number| (number * 79, Addition, 1)).collect();
        let mut pushes = due_times(LARGE, &changes);

        pushes.dedup();
        assert_eq!(pushes[..3], [0, 79, 1_079]);
        assert!(pushes[1..].windows(2).all(|pair| pair[1] - pair[0] == MERGE_ADDITIONS_MS));
    }

    #[test]
    fn deployment_takes_about_as_many_pushes_as_in_nacos() {
        let change = |number: u64| (number * 80, [Addition, Update][number as usize % 2], 1);
        let changes: Vec<_> = (0..400).map(change).collect();
        let mut removals: Vec<_> =
            due_times(LARGE, &changes).into_iter().skip(1).step_by(2).collect();

        removals.dedup();
        assert!((53..=58).contains(&removals.len()), "{} pushes", removals.len());
    }
}
