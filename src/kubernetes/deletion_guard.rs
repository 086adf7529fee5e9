//! Pauses mass deletions of imported services and of published Services. No I/O.

use super::limits::{DELETIONS_MAX, DELETIONS_WINDOW_MS};
use super::objects::Kind;
use super::problems::{DELETION_PAUSED, Problem};
use std::collections::BTreeSet;

/// Tracks permitted and paused deletions, keyed by the Kubernetes `namespace/name` of the service.
#[derive(Debug, Default)]
pub struct DeletionGuard {
    /// The times of the deletions that were permitted without confirmation.
    recent_ms: Vec<u64>,
    /// Deletions that are in progress. Their retries do not count again.
    permitted: BTreeSet<String>,
    paused: BTreeSet<String>,
}

impl DeletionGuard {
    /// Removes paused deletions from `batch`, and returns how many are newly paused. `deletions` is
    /// the subset of the batch that would be deleted. `is_source_empty` is true if several services
    /// are all missing at the source and this node has never seen them there, which suggests a wipe
    /// or the wrong cluster.
    pub fn filter(
        &mut self,
        batch: &mut Vec<String>,
        deletions: &BTreeSet<String>,
        is_source_empty: bool,
        now_ms: u64,
    ) -> usize {
        let mut new = Vec::new();
        for object in batch.iter() {
            if !deletions.contains(object) {
                self.forget(object);
            } else if !self.permitted.contains(object) && !self.paused.contains(object) {
                new.push(object.clone());
            }
        }
        self.recent_ms.retain(|at_ms| at_ms + DELETIONS_WINDOW_MS > now_ms);
        let recent = self.recent_ms.len() + new.len();
        let must_pause = !new.is_empty()
            && (recent > DELETIONS_MAX || !self.paused.is_empty() || is_source_empty);
        let newly_paused = if must_pause { new.len() } else { 0 };
        if must_pause {
            self.paused.extend(new);
        } else {
            self.recent_ms.resize(recent, now_ms);
            self.permitted.extend(new);
        }
        batch.retain(|object| !self.paused.contains(object));
        newly_paused
    }

    /// Stops tracking a deletion that is complete or no longer needed.
    pub fn forget(&mut self, object: &str) {
        self.permitted.remove(object);
        self.paused.remove(object);
    }

    /// Permits all paused deletions, and returns them.
    pub fn confirm(&mut self) -> BTreeSet<String> {
        self.permitted.extend(self.paused.iter().cloned());
        std::mem::take(&mut self.paused)
    }

    pub fn problems(&self) -> impl Iterator<Item = Problem> {
        let problem = |object| Problem { kind: Kind::Service, object, reason: DELETION_PAUSED };
        self.paused.iter().cloned().map(problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    /// Requests these deletions, and returns how many are permitted.
    fn delete(guard: &mut DeletionGuard, numbers: Range<usize>, now_ms: u64) -> usize {
        let deletions: BTreeSet<_> = numbers.map(|number| number.to_string()).collect();
        let mut batch = deletions.iter().cloned().collect();
        guard.filter(&mut batch, &deletions, false, now_ms);
        batch.len()
    }

    #[test]
    fn deletions_beyond_the_limit_wait_for_confirmation() {
        let mut guard = DeletionGuard::default();
        assert_eq!(delete(&mut guard, 0..DELETIONS_MAX, 0), DELETIONS_MAX);
        assert_eq!(delete(&mut guard, 0..1, 1), 1, "a retry");
        assert_eq!(delete(&mut guard, 100..102, 1), 0);
        assert_eq!(delete(&mut guard, 100..103, DELETIONS_WINDOW_MS), 0, "time confirms nothing");
        assert_eq!(guard.confirm().len(), 3);
        assert_eq!(delete(&mut guard, 100..104, DELETIONS_WINDOW_MS), 4);
    }

    #[test]
    fn a_service_that_returns_is_no_longer_paused() {
        let (mut guard, service) = (DeletionGuard::default(), || vec!["a".to_owned()]);
        assert_eq!(guard.filter(&mut service(), &BTreeSet::from_iter(service()), true, 0), 1);
        guard.filter(&mut service(), &BTreeSet::new(), true, 0);
        assert_eq!(guard.problems().count(), 0);
    }
}
