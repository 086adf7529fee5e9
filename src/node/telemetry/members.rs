//! This node's view of the cluster members: written by the cluster task, read by every core.

use super::common_settings::CommonSettings;
use arc_swap::{ArcSwap, ArcSwapOption};
pub use nacre_types::check::Check;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Host and HTTP port, as in the list of members.
    pub address: String,
    /// The member's ID in the Raft group; 0 if not known yet.
    pub node: u64,
    pub status: MemberStatus,
    pub is_leader: bool,
    pub is_voter: bool,
    /// The number of log entries that the member lacks; known only on the leader.
    pub lag: Option<u64>,
    /// Number of replication slots in which the member's ephemeral instances differed from this
    /// node's at the last digest comparison.
    pub differing_slots: Option<usize>,
    /// The member's connected clients, if it is reachable.
    pub clients: Option<u64>,
    /// Whether it should have no clients: it is a learner, or has been gone for long enough.
    pub is_vacated: bool,
    /// Whether it has reported that it is late, and has not been on time since.
    pub is_late: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberStatus {
    Local,
    Up,
    Down,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    pub has_quorum: bool,
    pub has_complete_lists: bool,
    /// Whether the quorum may be across a partition and so miss client heartbeats that arrive here.
    pub hides_heartbeats: bool,
    pub is_behind: bool,
    /// The leader's log contradicts entries that this node has applied.
    pub is_forked: bool,
    /// Number of member addresses at which a node of another cluster responds.
    pub foreign_members: u64,
    pub leader_transfers: u64,
}

/// All members, including this node; empty on a standalone node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Members(Arc<MembersInner>);

#[derive(Debug, Default)]
struct MembersInner {
    members: ArcSwap<Vec<Member>>,
    alerts: ArcSwap<BTreeMap<Check, String>>,
    /// The cluster's health; `None` on a standalone node.
    health: ArcSwapOption<ClusterHealth>,
    common_settings: CommonSettings,
    webhook_settings: CommonSettings,
    rejected: AtomicU64,
    sudden_losses: AtomicU64,
    deferred_losses: AtomicU64,
}

impl Members {
    pub fn snapshot(&self) -> Arc<Vec<Member>> {
        self.0.members.load_full()
    }

    pub fn set_members(&self, members: Vec<Member>) {
        self.0.members.store(Arc::new(members));
    }

    pub fn common_settings(&self) -> &CommonSettings {
        &self.0.common_settings
    }

    /// The settings of each webhook, by its number or else `""`. A difference is only a warning.
    pub fn webhook_settings(&self) -> &CommonSettings {
        &self.0.webhook_settings
    }

    pub fn health(&self) -> Option<ClusterHealth> {
        self.0.health.load().as_deref().copied()
    }

    pub fn set_health(&self, health: ClusterHealth) {
        self.0.health.store(Some(Arc::new(health)));
    }

    /// Problems that need an operator's attention, by check.
    pub fn alerts(&self) -> Arc<BTreeMap<Check, String>> {
        self.0.alerts.load_full()
    }

    /// Raises an alert, or clears it with `None`. Returns whether that changed anything.
    pub fn set_alert(&self, check: Check, message: Option<String>) -> bool {
        if self.0.alerts.load().get(&check) == message.as_ref() {
            return false;
        }
        self.0.alerts.rcu(|alerts| {
            let mut alerts = BTreeMap::clone(alerts);
            match &message {
                Some(message) => alerts.insert(check, message.clone()),
                None => alerts.remove(&check),
            };
            alerts
        });
        true
    }

    pub fn rejected_connection_count(&self) -> u64 {
        self.0.rejected.load(Ordering::Relaxed)
    }

    /// Number of services that had a sudden loss of instances after a member departed.
    pub fn sudden_loss_count(&self) -> u64 {
        self.0.sudden_losses.load(Ordering::Relaxed)
    }

    /// Number of services whose sudden loss of instances was postponed by a grace period.
    pub fn deferred_loss_count(&self) -> u64 {
        self.0.deferred_losses.load(Ordering::Relaxed)
    }

    pub fn set_sudden_loss_counts(&self, sudden: u64, deferred: u64) {
        self.0.sudden_losses.store(sudden, Ordering::Relaxed);
        self.0.deferred_losses.store(deferred, Ordering::Relaxed);
    }

    pub fn set_rejected_connections(&self, rejected: u64) {
        self.0.rejected.store(rejected, Ordering::Relaxed);
    }
}
