//! Detects a leader whose log contradicts entries that this member has applied.
//!
//! Raft rules this out unless a majority has lost acknowledged writes, for example by being
//! restored from disk snapshots. This member may then hold the only copy of them. openraft would
//! truncate its log and apply the other history on top of its state, so the member rejects the
//! leader instead.

use super::Inner;
use crate::raft::machine::Machine;
use crate::raft::messages::Request;
use crate::raft::types::{LogId, term_of};

impl<M: Machine> Inner<M> {
    /// Whether the leader's log contradicts applied entries. Once true, stays true until a restart.
    pub(super) fn should_reject_forked_leader(&self, request: &Request) -> bool {
        let (vote, id, entries) = match request {
            Request::Append(request) => (&request.vote, request.prev_log_id, &request.entries[..]),
            Request::SnapshotBegin { vote, meta, .. } => (vote, meta.last_log_id, &[][..]),
            _ => return false,
        };
        // Ignore a deposed leader, whose uncommitted entries may legitimately differ.
        let is_current = self
            .log
            .bounds_and_vote()
            .2
            .is_none_or(|own| own.leader_id.term <= vote.leader_id.term);
        let mut ids = id.into_iter().chain(entries.iter().map(|entry| entry.log_id));
        let applied = self.applied.last_applied();
        if is_current && applied.is_some_and(|applied| ids.any(|id| diverge(&id, &applied))) {
            self.is_forked.set(true);
        }
        self.is_forked.get()
    }
}

/// Whether two log IDs cannot be from the same Raft log, given that its terms never decrease.
fn diverge(one: &LogId, other: &LogId) -> bool {
    (one.index() <= other.index() && term_of(one) > term_of(other))
        || (one.index() >= other.index() && term_of(one) < term_of(other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::log_id;

    #[test]
    fn log_ids_conflict_if_their_terms_and_indexes_are_ordered_differently() {
        for (term, index, expected) in [
            (2, 10, false),
            (1, 9, false),
            (3, 11, false),
            (3, 10, true),
            (3, 9, true),
            (1, 10, true),
            (1, 11, true),
        ] {
            assert_eq!(diverge(&log_id(term, index), &log_id(2, 10)), expected, "{term} {index}");
        }
    }
}
