//! Tracks whether this node is the Raft leader, the only node that syncs. The Raft core writes the
//! state; the Kubernetes threads read it.

use arc_swap::ArcSwap;
use nacre_reconcile::ClusterId;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Clone, Copy, Default)]
pub struct LogPosition {
    pub cluster: u128,
    /// A random number that identifies this process.
    pub session: u32,
    pub applied_at_election: u64,
    pub applied: u64,
}

impl LogPosition {
    pub fn cluster(&self) -> ClusterId {
        ClusterId(self.cluster)
    }
}

#[derive(Debug, Default)]
pub struct LeaderTerm {
    /// The term in which this node is the leader, or 0 if it is not the leader.
    term: AtomicU64,
    position: ArcSwap<LogPosition>,
}

impl LeaderTerm {
    pub fn set_position(&self, position: LogPosition) {
        self.position.store(Arc::new(position));
    }

    pub fn position(&self) -> LogPosition {
        **self.position.load()
    }

    pub fn set_term(&self, term: Option<u64>) {
        self.term.store(term.map_or(0, |term| term.max(1)), Ordering::Release);
    }

    pub fn current_term(&self) -> u64 {
        self.term.load(Ordering::Acquire)
    }
}
