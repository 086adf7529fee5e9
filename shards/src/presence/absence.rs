//! How long a client that is out of contact stays listed.

use super::clock::Elapsed;
use super::cluster::{ClusterState, Reach};
use super::limits::{
    EXTENSION_MS_MAX, HANDOVER_MS, RECONNECT_MS_PER_CLIENT, RETENTION_MS_MAX, SHORT_DELAYS_MS_MAX,
};
use super::{Claim, ClientKind, Reason, Verdict};
use crate::limits::{DISTRO_COMPARE_MS, DISTRO_EXPIRY_MS};
use nacre_types::absence::{BLOCKED_CALL_MS, GIVE_UP_MS, SLOW_REDO_MS};

/// The time for a heartbeat to reach the responsible node, also after a failed attempt.
const HEARTBEAT_MARGIN_MS: u64 = 5_000;

/// Why a client is out of contact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// This node or its proxy has ended its connection, or has told it to move.
    Disconnected { grace_ms: u64 },
    /// It has closed its connection to a late node. `grace_ms` includes its SDK's longest pause.
    /// Unless the node `was_overloaded`, no SDK had a reason to give up, so it has probably exited.
    Abandoned { grace_ms: u64, was_overloaded: bool },
    /// Its node has departed. `is_sudden`: its service would exceed `nacre.naming.sudden-loss`.
    NodeDeparted { is_sudden: bool },
    /// A repair has shown that the gRPC client has left its node, possibly for another one.
    Dropped,
    /// Its heartbeats have stopped. `is_cut_off`: it has used only a node that is now out of reach.
    Silent { is_cut_off: bool },
    /// The HTTP client was dropped by its node, so another node may have taken it over.
    Handover,
    /// This node has stopped checking the HTTP client, which may have reached no other node.
    Unchecked { is_cut_off: bool },
}

/// The signs that a client is on its way back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Returns {
    /// The instances whose clients compete with it for the same nodes.
    pub outstanding: u32,
    /// The time since a client of a large fleet that has lost its node last returned.
    pub fleet: Option<Elapsed>,
    /// The time since it last registered another instance again. SDKs do that one at a time.
    pub client: Option<Elapsed>,
    /// The longest pause between two such registrations.
    pub pause_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    pub absence: Absence,
    /// The time since the last contact with the client or its node.
    pub elapsed: Elapsed,
    pub heartbeats: HeartbeatWait,
    pub returns: Returns,
}

/// What else matters in the wait for an HTTP client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HeartbeatWait {
    pub interval_ms: u64,
    /// The silence after which it is unhealthy; `None` if it already is.
    pub unhealthy_ms: Option<u64>,
    /// The silence after which it is removed.
    pub removal_ms: u64,
    /// The time since the last member stopped being silent.
    pub since_hang_ms: Option<u64>,
    /// The time since a heartbeat of its address for any service. The Java SDK sends all from a few
    /// threads, so their waits for a silent member add up.
    pub since_other_ms: Option<u64>,
}

impl HeartbeatWait {
    /// The silence after which the client's instance next changes.
    fn timeout_ms(&self) -> u64 {
        self.unhealthy_ms.map_or(self.removal_ms, |ms| ms.min(self.removal_ms))
    }

    /// The time for which the client's heartbeats may go to members that hang, after `silent_ms`.
    fn blocked_remaining_ms(&self, silent_members: u8, silent_ms: u64) -> u64 {
        let silent_ms = self.since_other_ms.map_or(silent_ms, |ms| ms.min(silent_ms));
        let next_heartbeat_ms = self.interval_ms + HEARTBEAT_MARGIN_MS;
        let remaining_ms = match (silent_members, self.since_hang_ms) {
            (0, None) => 0,
            // The member may have answered a heartbeat without passing it on.
            (0, Some(since_ms)) => next_heartbeat_ms.saturating_sub(since_ms),
            // A heartbeat may wait for each silent member in turn, and its successor once more.
            (members, _) => {
                let blocked_ms = (u64::from(members) + 1) * BLOCKED_CALL_MS;
                (blocked_ms + next_heartbeat_ms).saturating_sub(silent_ms)
            }
        };
        remaining_ms.min(EXTENSION_MS_MAX.saturating_sub(silent_ms))
    }
}

impl Returns {
    /// For how much longer the fleet counts as returning, `elapsed` after it has lost its node.
    pub fn fleet_remaining_ms(&self, elapsed: Elapsed) -> u64 {
        let needed_ms = u64::from(self.outstanding) * RECONNECT_MS_PER_CLIENT;
        let for_progress_ms = self.fleet.map_or(0, |since| remaining_ms(DISTRO_EXPIRY_MS, since));
        remaining_ms(needed_ms, elapsed).max(for_progress_ms)
    }

    fn client_remaining_ms(&self) -> u64 {
        self.client.map_or(0, |since| remaining_ms(self.pause_ms, since))
    }
}

fn remaining_ms(wait_ms: u64, elapsed: Elapsed) -> u64 {
    wait_ms.saturating_sub(elapsed.counted_ms(SHORT_DELAYS_MS_MAX))
}

impl Wait {
    pub fn new(absence: Absence, elapsed: Elapsed) -> Self {
        Self { absence, elapsed, heartbeats: HeartbeatWait::default(), returns: Returns::default() }
    }

    pub(super) fn verdict(&self, claim: Claim, cluster: &ClusterState) -> Verdict {
        let is_silent = matches!(self.absence, Absence::Silent { .. });
        let is_cut_off = self.absence == Absence::Silent { is_cut_off: true };
        let is_checked_here = is_silent && claim.peer.is_none();
        let for_client_ms = self.client_remaining_ms(claim);
        if is_checked_here && cluster.may_miss_heartbeats() {
            return match for_client_ms {
                0 => Verdict::Retain(Absence::Unchecked { is_cut_off }),
                remaining_ms => Verdict::Wait { remaining_ms },
            };
        }

        let removal_ms = self.heartbeats.removal_ms;
        let for_others_ms = self.cluster_remaining_ms(cluster).max(self.returns_remaining_ms());
        let until_ceiling_ms = match cluster.visibility {
            Reach::Isolated => u64::MAX,
            _ => RETENTION_MS_MAX.max(removal_ms).saturating_sub(self.elapsed.real_ms),
        };
        let is_removal_due = !is_silent || remaining_ms(removal_ms, self.elapsed) == 0;

        match for_client_ms.max(for_others_ms).min(until_ceiling_ms) {
            0 if !is_removal_due && until_ceiling_ms > 0 => Verdict::MarkUnhealthy,
            0 if is_checked_here => Verdict::remove(Reason::TimedOut),
            0 if claim.peer.is_none() => Verdict::remove(Reason::Disconnected),
            0 => Verdict::remove(Reason::Expired),
            remaining_ms => Verdict::Wait { remaining_ms },
        }
    }

    /// The time that the client needs if the cluster is healthy.
    fn client_remaining_ms(&self, claim: Claim) -> u64 {
        let is_slow_sdk = claim.kind == ClientKind::Connected { is_slow_sdk: true };
        let for_sdk_ms = if is_slow_sdk { SLOW_REDO_MS } else { 0 };

        // These waits are for one message of a peer, not for a reconnect.
        let for_message = |ms: u64| ms.saturating_sub(self.elapsed.counted_ms(GIVE_UP_MS));
        let wait_ms = match self.absence {
            Absence::Dropped => return for_message(DISTRO_COMPARE_MS),
            Absence::Handover | Absence::Unchecked { .. } => return for_message(HANDOVER_MS),
            Absence::Abandoned { grace_ms, .. } => grace_ms,
            Absence::Disconnected { grace_ms } => grace_ms.max(for_sdk_ms),
            Absence::NodeDeparted { is_sudden: false } => DISTRO_EXPIRY_MS.max(for_sdk_ms),
            Absence::NodeDeparted { is_sudden: true } => (2 * DISTRO_EXPIRY_MS).max(for_sdk_ms),
            Absence::Silent { is_cut_off: true } => {
                DISTRO_EXPIRY_MS.max(self.heartbeats.timeout_ms())
            }
            Absence::Silent { is_cut_off: false } => self.heartbeats.timeout_ms(),
        };
        remaining_ms(wait_ms, self.elapsed)
    }

    /// The time for which the client may be on, or waiting for, a node that is out of sight.
    fn cluster_remaining_ms(&self, cluster: &ClusterState) -> u64 {
        let real = |ms: u64| ms.saturating_sub(self.elapsed.real_ms);
        let for_view_ms = match (cluster.visibility, self.absence) {
            // The client has left its node, and no other node has taken it over.
            (_, Absence::Handover | Absence::Dropped) if cluster.is_synced => 0,
            (Reach::Isolated, _) => u64::MAX,
            (Reach::Complete, _) | (_, Absence::Abandoned { was_overloaded: false, .. }) => 0,
            // An isolated node rejects heartbeats, so its HTTP clients fail over to the quorum.
            (
                Reach::MemberUnreachable,
                Absence::Silent { is_cut_off: false } | Absence::Unchecked { is_cut_off: false },
            ) => 0,
            (Reach::MemberUnreachable, Absence::Handover) => real(self.heartbeats.timeout_ms()),
            (Reach::MemberUnreachable, _) => real(cluster.retention_ms),
            (Reach::Incomplete | Reach::Fragmented, _) => {
                remaining_ms(cluster.retention_ms, self.elapsed)
            }
        };

        let uses_heartbeats = matches!(
            self.absence,
            Absence::Silent { .. } | Absence::Handover | Absence::Unchecked { .. }
        );
        let for_hang_ms =
            self.heartbeats.blocked_remaining_ms(cluster.silent_members, self.elapsed.real_ms);
        for_view_ms.max(if uses_heartbeats { for_hang_ms } else { 0 })
    }

    fn returns_remaining_ms(&self) -> u64 {
        match self.absence {
            Absence::Silent { is_cut_off: false } | Absence::Handover => 0,
            _ => {
                let for_fleet_ms = self.returns.fleet_remaining_ms(self.elapsed);
                for_fleet_ms.max(self.returns.client_remaining_ms())
            }
        }
    }
}
