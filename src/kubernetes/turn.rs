//! Which node of the cluster is the active one: the leader of the Raft group. The Raft core says
//! so; the threads that talk to Kubernetes read it.

use crate::reconcile::ClusterId;
use arc_swap::ArcSwap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::park_timeout;
use std::time::Duration;

/// How often an idle thread looks.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The state of the replicated log on the active node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Position {
    pub cluster: u128,
    /// A random number that identifies this process.
    pub session: u32,
    /// The last index of the log when this node was elected, and the last one applied.
    pub applied_at_election: u64,
    pub applied: u64,
}

impl Position {
    pub fn cluster(&self) -> ClusterId {
        ClusterId(self.cluster)
    }
}

#[derive(Debug, Default)]
pub struct Turn {
    /// The term in which this node is the active one; 0 while it is not.
    term: AtomicU64,
    position: ArcSwap<Position>,
}

impl Turn {
    pub fn set_position(&self, position: Position) {
        self.position.store(Arc::new(position));
    }

    pub fn position(&self) -> Position {
        **self.position.load()
    }

    pub fn set(&self, term: Option<u64>) {
        self.term.store(term.map_or(0, |term| term.max(1)), Ordering::Release);
    }

    pub fn now(&self) -> u64 {
        self.term.load(Ordering::Acquire)
    }

    /// Waits until this node is the active one.
    pub fn wait(&self) -> u64 {
        loop {
            match self.now() {
                0 => park_timeout(LOOK_EVERY),
                term => return term,
            }
        }
    }

    /// Waits so long, or until the term is over.
    pub fn rest(&self, term: u64, pause: Duration) {
        let mut left = pause;
        while self.now() == term && !left.is_zero() {
            let step = left.min(LOOK_EVERY);
            std::thread::sleep(step);
            left -= step;
        }
    }
}
