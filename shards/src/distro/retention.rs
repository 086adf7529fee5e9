//! Decides when the publication of a disconnected client expires. Only [`decide`] makes this
//! decision; `shards/src/distro/README.md` shows it as a table.

use super::PurgeScope;
use super::control::{ExpirySchedule, RetentionStage};
use super::late_members::PausableClock;
use super::limits::{HANDOVER_MS, IDLE_SWEEP_MS};
use super::returns::ReconnectProgress;
use crate::key::ClientKey;
use crate::limits::{DISTRO_COMPARE_MS, DISTRO_EXPIRY_MS, MEMBER_TIMEOUT_MS};
use crate::naming::version::Flags;
use nacre_types::absence::{BLOCKED_HEARTBEAT_MS, SLOW_REDO_MS};

/// How much of the cluster this node can reach. A missing client may be on an unreachable node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Reach {
    /// This node has the instances of every member that may have clients.
    #[default]
    Complete,
    /// A cluster member cannot be reached by any node of the quorum that this node belongs to.
    MemberUnreachable,
    /// A running member's instances are not being replicated here, or are being repaired.
    Incomplete,
    /// This node replicates instances with fewer nodes than a quorum, but is not isolated.
    Fragmented,
    /// The voters with which this node has no contact, in either direction, could form a quorum.
    Isolated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The client was told to reconnect to another server and has disconnected.
    Redirect { grace_ms: u64 },
    /// The client's node has stopped or restarted, or no longer replicates its instances here.
    Departure,
    /// The client's node departed, and the service would lose more than `nacre.naming.sudden-loss`.
    SuddenLoss,
    /// An HTTP client that could fail over to other nodes has stopped sending heartbeats.
    HeartbeatTimeout { timeout_ms: u64 },
    /// An HTTP client was dropped by its node, so another node may have taken it over. If that
    /// other node is unreachable, the client reaches the quorum within its heartbeat timeout.
    Handover { timeout_ms: u64 },
    /// A replication repair showed that a gRPC client has left its node, possibly for another one.
    Repair,
}

/// The facts about one retained publication from which [`decide`] computes its expiry.
#[derive(Debug, Clone, Copy)]
pub struct Retained {
    pub cause: Cause,
    /// Whether the client's SDK re-registers its instances only long after reconnecting.
    pub is_slow_sdk: bool,
    /// Time since last contact until which many clients may still be re-registering elsewhere.
    pub reconnect_until_ms: u64,
    /// Time since the client was last in contact.
    pub elapsed_ms: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClusterState {
    pub visibility: Reach,
    /// Whether this node has the current instances of every voter. May be true while `visibility`
    /// is still degraded by the grace period after an outage.
    pub is_synced: bool,
    /// This node or another member is late, so a missing client may be waiting for it.
    pub is_late: bool,
    /// A member may be hanging, so HTTP clients may be waiting for it.
    pub has_silent_member: bool,
    /// How long to keep unreachable nodes' instances (`nacre.naming.unreachable-retention-ms`).
    pub retention_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpiryDecision {
    /// Keep the publication until `elapsed_ms` reaches `until_ms`, unless the conditions change.
    Keep {
        until_ms: u64,
    },
    Expire,
}

pub fn decide(retained: Retained, conditions: ClusterState) -> ExpiryDecision {
    let Retained { cause, is_slow_sdk, reconnect_until_ms, elapsed_ms } = retained;
    let for_cause_ms = match cause {
        Cause::Redirect { grace_ms } => grace_ms.max(reconnect_until_ms),
        Cause::Departure => DISTRO_EXPIRY_MS.max(reconnect_until_ms),
        Cause::SuddenLoss => DISTRO_EXPIRY_MS.max(reconnect_until_ms) + DISTRO_EXPIRY_MS,
        Cause::HeartbeatTimeout { timeout_ms } => timeout_ms,
        Cause::Handover { .. } => HANDOVER_MS,
        Cause::Repair => DISTRO_COMPARE_MS.max(reconnect_until_ms),
    };
    let for_visibility_ms = match (conditions.visibility, cause) {
        // The client has timed out on its own node, and no other node has taken it over.
        (_, Cause::Handover { .. } | Cause::Repair) if conditions.is_synced => 0,
        // An isolated node rejects heartbeats, so its HTTP clients fail over to the majority.
        (Reach::Complete, _) | (Reach::MemberUnreachable, Cause::HeartbeatTimeout { .. }) => 0,
        (Reach::MemberUnreachable, Cause::Handover { timeout_ms }) => timeout_ms,
        (Reach::MemberUnreachable | Reach::Incomplete | Reach::Fragmented, _) => {
            conditions.retention_ms
        }
        (Reach::Isolated, _) => u64::MAX,
    };
    let for_sdk_ms = if is_slow_sdk { SLOW_REDO_MS } else { 0 };
    let for_lateness_ms = match cause {
        _ if !conditions.is_late => 0,
        // The limit keeps one slow member from suspending the expiry of all HTTP clients for good.
        Cause::HeartbeatTimeout { .. } => conditions.retention_ms,
        _ => u64::MAX,
    };
    let uses_heartbeats = matches!(cause, Cause::HeartbeatTimeout { .. } | Cause::Handover { .. });
    let for_silence_ms =
        if uses_heartbeats && conditions.has_silent_member { BLOCKED_HEARTBEAT_MS } else { 0 };

    let for_cluster_ms = for_visibility_ms.max(for_lateness_ms).max(for_silence_ms);
    match for_cause_ms.max(for_sdk_ms).max(for_cluster_ms) {
        until_ms if elapsed_ms < until_ms => ExpiryDecision::Keep { until_ms },
        _ => ExpiryDecision::Expire,
    }
}

impl Retained {
    /// Creates the expiry inputs for a promptly re-registering SDK, with no time to reconnect
    /// added.
    pub fn new(cause: Cause, elapsed_ms: u64) -> Self {
        Self { cause, is_slow_sdk: false, reconnect_until_ms: 0, elapsed_ms }
    }

    pub fn has_expired(self, conditions: ClusterState) -> bool {
        decide(self, conditions) == ExpiryDecision::Expire
    }
}

/// Schedules the removal of the publications of a departed node, or of this node's previous run.
/// Times count from the departed node's last message or the end of startup, respectively. The time
/// during which a member is late does not count.
#[derive(Debug, Clone, Copy)]
pub struct PurgeTimer {
    /// Which of the departed node's publications are still listed.
    stage: RetentionStage,
    guards_loss: bool,
    /// How many clients have re-registered elsewhere; `None` until the publications are counted.
    reconnects: Option<ReconnectProgress>,
    reconnect_until_ms: u64,
    next_count_ms: u64,
    /// When idle HTTP clients are next swept; `None` if no sweep remains.
    idle_sweep_ms: Option<u64>,
    clock: PausableClock,
}

impl PurgeTimer {
    pub const NODE: Self = Self {
        stage: RetentionStage::All,
        guards_loss: true,
        reconnects: None,
        reconnect_until_ms: 0,
        next_count_ms: 0,
        idle_sweep_ms: Some(0),
        clock: PausableClock::RUNNING,
    };

    pub const LAST_RUN: Self = Self { guards_loss: false, ..Self::NODE };

    /// Continues the expiry schedule that a peer has relayed along with the publications.
    pub fn from_relayed(expiry: ExpirySchedule) -> Self {
        let (left_ms, elapsed_ms) = (u64::from(expiry.left_ms), u64::from(expiry.elapsed_ms));
        let is_extended = expiry.stage != RetentionStage::SlowRedo && left_ms > DISTRO_EXPIRY_MS;
        let reconnect_until_ms = if is_extended { elapsed_ms + left_ms } else { 0 };
        Self {
            stage: expiry.stage,
            reconnects: Some(if is_extended {
                ReconnectProgress::UNCOUNTED
            } else {
                ReconnectProgress::default()
            }),
            reconnect_until_ms,
            next_count_ms: reconnect_until_ms,
            ..Self::NODE
        }
    }

    /// Exports the expiry schedule for a starting peer. A time above `DISTRO_EXPIRY_MS` says that
    /// clients are still reconnecting.
    pub fn export_schedule(&self, elapsed_ms: u64) -> ExpirySchedule {
        let elapsed_ms = self.clock.time_ms(elapsed_ms);
        let is_returning = self.reconnects.is_some_and(ReconnectProgress::may_extend_retention);
        let extra_ms = if is_returning { DISTRO_EXPIRY_MS + 1 } else { 0 };
        let left_ms =
            |stage| match decide(self.inputs_for_stage(stage, elapsed_ms), ClusterState::default())
            {
                ExpiryDecision::Keep { until_ms } => (until_ms - elapsed_ms + extra_ms) as u32,
                ExpiryDecision::Expire => extra_ms as u32,
            };
        ExpirySchedule {
            stage: self.stage,
            left_ms: left_ms(self.stage),
            slow_left_ms: left_ms(RetentionStage::SlowRedo),
            elapsed_ms: u32::try_from(elapsed_ms).unwrap_or(u32::MAX),
        }
    }

    pub fn has_many_clients(&self) -> bool {
        self.reconnects.is_some_and(ReconnectProgress::has_many_outstanding)
    }

    fn inputs_for_stage(&self, stage: RetentionStage, elapsed_ms: u64) -> Retained {
        let is_guarded = self.guards_loss && stage != RetentionStage::All;
        Retained {
            cause: if is_guarded { Cause::SuddenLoss } else { Cause::Departure },
            is_slow_sdk: stage == RetentionStage::SlowRedo,
            reconnect_until_ms: self.reconnect_until_ms,
            elapsed_ms,
        }
    }

    /// Returns the sweep that is due. Call [`Self::on_swept`] with its result before calling again.
    pub fn due_sweep(&mut self, elapsed_ms: u64, conditions: ClusterState) -> Option<PurgeScope> {
        self.clock.set_paused(elapsed_ms, conditions.is_late);
        let elapsed_ms = self.clock.time_ms(elapsed_ms);

        let Some(returns) = self.reconnects else { return Some(PurgeScope::Moved) };
        let sees_returns = conditions.visibility != Reach::Isolated;
        if returns.may_extend_retention() && sees_returns && elapsed_ms >= self.next_count_ms {
            return Some(PurgeScope::Moved);
        }
        let ends = |stage: RetentionStage| {
            self.stage <= stage && self.inputs_for_stage(stage, elapsed_ms).has_expired(conditions)
        };
        // Subtract the failure detection time, during which clients' heartbeats cannot succeed.
        let idle_ms = elapsed_ms.saturating_sub(MEMBER_TIMEOUT_MS);
        let is_idle_due = self.idle_sweep_ms.is_some_and(|at_ms| elapsed_ms >= at_ms)
            && Retained::new(Cause::HeartbeatTimeout { timeout_ms: 1 }, idle_ms)
                .has_expired(conditions);
        match () {
            () if ends(RetentionStage::SlowRedo) => Some(PurgeScope::All),
            () if ends(RetentionStage::LossGuarded) => Some(PurgeScope::ExceptSlowRedo),
            () if ends(RetentionStage::All) => Some(PurgeScope::WithinLossLimit),
            () => is_idle_due.then_some(PurgeScope::Idle { idle_ms }),
        }
    }

    /// Records an expiry sweep in which `guarded` services were protected from sudden loss and
    /// `kept` publications remained. Returns whether reconnecting clients extended the retention.
    pub fn on_swept(
        &mut self,
        elapsed_ms: u64,
        scope: PurgeScope,
        guarded: u32,
        kept: u32,
    ) -> bool {
        let elapsed_ms = self.clock.time_ms(elapsed_ms);
        let next_ms = elapsed_ms + DISTRO_EXPIRY_MS;
        match (scope, &mut self.reconnects) {
            (PurgeScope::Moved, None) => {
                (self.reconnects, self.next_count_ms) =
                    (Some(ReconnectProgress::new(kept)), DISTRO_EXPIRY_MS);
            }
            (PurgeScope::Moved, Some(returns)) => {
                let is_extended = returns.record_count(kept, elapsed_ms);
                if is_extended {
                    (self.reconnect_until_ms, self.next_count_ms) = (next_ms, next_ms);
                }
                return is_extended;
            }
            (PurgeScope::WithinLossLimit, returns) if guarded > 0 => {
                // Clients may begin to reconnect only now, so resume tracking their progress.
                returns.iter_mut().for_each(ReconnectProgress::resume_tracking);
                self.stage = RetentionStage::LossGuarded;
                self.next_count_ms =
                    DISTRO_EXPIRY_MS.max(self.reconnect_until_ms) + DISTRO_EXPIRY_MS;
            }
            (PurgeScope::WithinLossLimit | PurgeScope::ExceptSlowRedo | PurgeScope::All, _) => {
                self.stage = RetentionStage::SlowRedo
            }
            (PurgeScope::Idle { .. }, _) => {
                self.idle_sweep_ms = (kept > 0).then_some(elapsed_ms + IDLE_SWEEP_MS);
            }
            (PurgeScope::Slots(_), _) => {}
        }
        false
    }
}

pub fn is_slow_sdk(client: ClientKey, version: u32) -> bool {
    !client.uses_heartbeats() && Flags::SLOW_REDO.are_set_in(version)
}

#[cfg(test)]
mod tests;
