//! This node's view of the cluster members: written by the cluster task, read by every core.

use arc_swap::{ArcSwap, ArcSwapOption};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What this node knows about a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Host and HTTP port, as in the list of members.
    pub address: String,
    /// Its id in the Raft group; 0 if not known yet.
    pub node: u64,
    pub standing: Standing,
    pub leads: bool,
    /// False for a learner.
    pub is_voter: bool,
    /// Log entries that it lacks; known only on the leader.
    pub lag: Option<u64>,
    /// Number of slots whose ephemeral instances differed from this node's at the last digest
    /// comparison.
    pub differ: Option<usize>,
    /// Connected clients, if it is reachable.
    pub clients: Option<u64>,
}

/// Whether a member is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// This node.
    Own,
    Up,
    Down,
}

/// The health of the cluster as this node sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    pub has_quorum: bool,
    /// A quorum may be running that does not learn of the heartbeats that this node receives.
    pub hides_heartbeats: bool,
    pub is_behind: bool,
    /// The leader's log contradicts entries that this node has applied.
    pub is_forked: bool,
    /// Members' addresses at which a node of another cluster responds.
    pub foreign_members: u64,
    pub leader_transfers: u64,
}

/// All members, including this node; empty on a standalone node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Members(Arc<Known>);

#[derive(Debug, Default)]
struct Known {
    members: ArcSwap<Vec<Member>>,
    alerts: ArcSwap<BTreeMap<&'static str, String>>,
    /// `None` if the node runs alone.
    health: ArcSwapOption<ClusterHealth>,
    refused: AtomicU64,
    halved: AtomicU64,
    spared: AtomicU64,
}

impl Members {
    pub fn now(&self) -> Arc<Vec<Member>> {
        self.0.members.load_full()
    }

    pub fn set(&self, members: Vec<Member>) {
        self.0.members.store(Arc::new(members));
    }

    pub fn health(&self) -> Option<ClusterHealth> {
        self.0.health.load().as_deref().copied()
    }

    pub fn set_health(&self, health: ClusterHealth) {
        self.0.health.store(Some(Arc::new(health)));
    }

    /// Problems that need an operator's attention, by name. Any of them fails `nacre status`.
    pub fn alerts(&self) -> Arc<BTreeMap<&'static str, String>> {
        self.0.alerts.load_full()
    }

    /// Raises an alert, or clears it with `None`. Returns whether that changed anything.
    pub fn set_alert(&self, name: &'static str, message: Option<String>) -> bool {
        if self.0.alerts.load().get(name) == message.as_ref() {
            return false;
        }
        self.0.alerts.rcu(|alerts| {
            let mut alerts = BTreeMap::clone(alerts);
            match &message {
                Some(message) => alerts.insert(name, message.clone()),
                None => alerts.remove(name),
            };
            alerts
        });
        true
    }

    /// Number of connections rejected on the peer port.
    pub fn refused(&self) -> u64 {
        self.0.refused.load(Ordering::Relaxed)
    }

    /// Number of services that had a sudden loss of instances after a member departed.
    pub fn halved(&self) -> u64 {
        self.0.halved.load(Ordering::Relaxed)
    }

    /// Number of services whose sudden loss was deferred by a grace period.
    pub fn spared(&self) -> u64 {
        self.0.spared.load(Ordering::Relaxed)
    }

    pub fn set_lost(&self, halved: u64, spared: u64) {
        self.0.halved.store(halved, Ordering::Relaxed);
        self.0.spared.store(spared, Ordering::Relaxed);
    }

    pub fn set_refused(&self, refused: u64) {
        self.0.refused.store(refused, Ordering::Relaxed);
    }
}
