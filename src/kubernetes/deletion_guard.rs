//! Pauses mass deletions of imported services and of published Services. No I/O.

use super::limits::DELETIONS_MAX;
use super::objects::Kind;
use super::problems::{DELETION_PAUSED, Problem};
use nacre_reconcile::deletions::DeletionWindow;
use std::collections::BTreeSet;

/// Tracks permitted and paused deletions, keyed by the Kubernetes `namespace/name` of the service.
#[derive(Debug, Default)]
pub struct DeletionGuard {
    recent: DeletionWindow,
    /// Deletions in progress. Retrying one does not count towards the deletion limit again.
    permitted: BTreeSet<String>,
    paused: BTreeSet<String>,
}

impl DeletionGuard {
    /// Removes from `batch` the objects whose deletion is paused; returns how many are newly
    /// paused. `deletions` is the part of `batch` that would be deleted. `is_source_empty` means
    /// that the source has none of several expected services and this node has never seen them
    /// there, which suggests that the source was wiped or is the wrong cluster.
    pub fn hold_back(
        &mut self,
        batch: &mut Vec<String>,
        deletions: &BTreeSet<String>,
        is_source_empty: bool,
        now_ms: u64,
    ) -> usize {
        let mut new = Vec::new();
        for object in batch.iter() {
            if !deletions.contains(object) {
                self.forget_deletion(object);
            } else if !self.permitted.contains(object) && !self.paused.contains(object) {
                new.push(object.clone());
            }
        }
        let is_permitted = self.paused.is_empty()
            && !is_source_empty
            && self.recent.try_record(new.len(), DELETIONS_MAX, now_ms);
        let newly_paused = if is_permitted { 0 } else { new.len() };
        (if is_permitted { &mut self.permitted } else { &mut self.paused }).extend(new);
        batch.retain(|object| !self.paused.contains(object));
        newly_paused
    }

    pub fn forget_deletion(&mut self, object: &str) {
        self.permitted.remove(object);
        self.paused.remove(object);
    }

    pub fn permit_all(&mut self) -> BTreeSet<String> {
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
    use nacre_reconcile::deletions::WINDOW_MS;
    use std::ops::Range;

    /// Requests deletions of the numbered services; returns how many the guard permits.
    fn request_deletions(guard: &mut DeletionGuard, numbers: Range<usize>, now_ms: u64) -> usize {
        let deletions: BTreeSet<_> = numbers.map(|number| number.to_string()).collect();
        let mut batch = deletions.iter().cloned().collect();
        guard.hold_back(&mut batch, &deletions, false, now_ms);
        batch.len()
    }

    #[test]
    fn deletions_beyond_the_limit_wait_for_confirmation() {
        let mut guard = DeletionGuard::default();
        assert_eq!(request_deletions(&mut guard, 0..DELETIONS_MAX, 0), DELETIONS_MAX);
        assert_eq!(request_deletions(&mut guard, 0..1, 1), 1, "a retry");
        assert_eq!(request_deletions(&mut guard, 100..102, 1), 0);
        assert_eq!(request_deletions(&mut guard, 100..103, WINDOW_MS), 0, "still paused");
        assert_eq!(guard.permit_all().len(), 3);
        assert_eq!(request_deletions(&mut guard, 100..104, WINDOW_MS), 4);
    }

    #[test]
    fn paused_deletion_is_cancelled_when_the_service_returns() {
        let (mut guard, service) = (DeletionGuard::default(), || vec!["a".to_owned()]);
        assert_eq!(guard.hold_back(&mut service(), &BTreeSet::from_iter(service()), true, 0), 1);
        guard.hold_back(&mut service(), &BTreeSet::new(), true, 0);
        assert_eq!(guard.problems().count(), 0);
    }
}
