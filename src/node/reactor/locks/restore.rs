//! Blocks locks after `nacre restore` or `nacre cluster recover`. The state may lack the last
//! grants of the previous cluster, whose holders may still be working.
//!
//! The lock header records the cluster that made the last acquisition. If that was another cluster,
//! locks are blocked for that cluster's longest lease, counted from this node's start.

use super::{LockService, STARTING};
use crate::telemetry::counter::Gauge;
use crate::telemetry::members::Members;
use nacre_runtime::executor::sleep;
use nacre_shards::durable::locks::change::{Acquire, LockOperation};
use nacre_shards::message::lock::LockError;
use nacre_types::check::Check;
use std::rc::Rc;
use std::time::Duration;

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

impl LockService {
    /// This cluster's id in lock commands. Never 0, which marks a state without any acquisition.
    pub(super) fn cluster_id(&self) -> Result<u64, LockError> {
        Ok(self.replica.raft_group().ok_or(STARTING)?.identity().cluster as u64 | 1)
    }

    /// The seconds for which leases of the previous cluster may still be valid. `None` if that
    /// cluster granted no lease, or locks have been unblocked.
    pub(super) fn blocked_seconds(&self) -> Result<Option<u64>, LockError> {
        let header = self.read_locks(|locks| locks.header())?;
        let left_ms = u64::from(header.longest_lease_ms).saturating_sub(self.epoch.elapsed_ms());
        let is_inherited = header.longest_lease_ms > 0 && header.cluster != self.cluster_id()?;
        Ok(is_inherited.then_some(left_ms.div_ceil(1_000)))
    }

    /// Unblocks locks on all nodes, permanently. Returns false if locks are not blocked.
    ///
    /// # Errors
    /// The node is starting, or the command was not committed.
    pub async fn unblock(&self) -> Result<bool, LockError> {
        if self.blocked_seconds()?.is_none() {
            return Ok(false);
        }
        self.propose(LockOperation::Acquire(Acquire::for_restored_cluster(self.cluster_id()?)))
            .await?;
        tracing::info!(target: "nacre::locks", "locks are unblocked; the wait has ended");
        Ok(true)
    }

    pub fn report_blocked_locks(&self, members: &Members) {
        let seconds = self.blocked_seconds().ok().flatten().unwrap_or(0);
        self.metrics.set_gauge(Gauge::LocksBlockedSeconds, seconds);
        let alert = (seconds > 0).then(|| {
            format!(
                "locks cannot be acquired or renewed for another {seconds} s, because the cluster \
                 was restored or recovered and may lack grants whose holders are still working. \
                 Once all earlier holders have stopped, `nacre cluster unblock-locks` ends the wait"
            )
        });
        let was_blocked = members.alerts().contains_key(&Check::LocksBlocked);
        match &alert {
            Some(message) if !was_blocked => {
                tracing::warn!(target: "nacre::locks", alert = Check::LocksBlocked.name(), "{message}");
            }
            None if was_blocked => {
                tracing::warn!(target: "nacre::locks", alert = Check::LocksBlocked.name(), "alert resolved");
            }
            _ => {}
        }
        members.set_alert(Check::LocksBlocked, alert);
    }

    /// Reports locks blocked by a restore, and commits their unblocking after the wait, so that a
    /// restart does not repeat it. Never returns, because a joining node receives the state later.
    pub async fn monitor_blocked_locks(self: Rc<Self>, members: Members) {
        loop {
            self.report_blocked_locks(&members);
            if self.blocked_seconds() == Ok(Some(0))
                && self.leader_term().is_some()
                && let Err(error) = self.unblock().await
            {
                tracing::debug!(target: "nacre::locks", %error, "failed to unblock locks; retrying");
            }
            sleep(UPDATE_INTERVAL).await;
        }
    }
}
