//! Decides whether an ephemeral instance stays listed. `presence/README.md` has the rules.
//!
//! [`judge`] takes a [`Claim`], one piece of [`Evidence`] and the [`ClusterState`]. Removing a
//! publication requires a [`Removal`], which only this module can create. So the code that handles
//! connections, proxies, heartbeats and peers reports what it has seen, and decides nothing.

mod absence;
mod clock;
mod cluster;
mod departure;
pub mod lease;
pub mod limits;

pub use absence::{Absence, HeartbeatWait, Returns, Wait};
pub use clock::{Delay, Elapsed, GraceClock};
pub use cluster::{ClusterState, Reach};
pub use departure::{Departure, LossCause, Symptom};

use crate::key::PeerId;
use nacre_types::absence::RECONNECT_MS;

/// Whether the client of a publication is in contact with a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    Live,
    /// The client has left its node, or is about to. That node will end the retention.
    Retained,
    /// No node is responsible for the client, so each node ends the retention itself.
    Orphaned,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientKind {
    Connected {
        /// The SDK may need over 30 s to register again.
        is_slow_sdk: bool,
    },
    Heartbeats {
        /// Orders the registrations of an address across all nodes. A saved instance has none.
        registration: Option<u64>,
    },
}

/// When a publication has reached this node, relative to the others of its service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Arrival {
    /// It is not listed, and is older than any that is, as far as this node knows.
    Unlisted,
    Position(u32),
    /// It has just been registered or changed.
    Now,
}

/// One client's claim to the addresses of its publication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    pub presence: Presence,
    /// The client's node; `None` for this one.
    pub peer: Option<PeerId>,
    pub kind: ClientKind,
    pub arrival: Arrival,
}

/// What this node has learned about a claim. `has_successor` means that for each of its addresses,
/// a live claim [`supersedes`] it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The client has deregistered on this node.
    Deregistered,
    /// The client's connection has ended, and [`Departure`] shows an exit.
    Exited { has_just_moved: bool, has_successor: bool, grace_ms: u64 },
    /// The client's connection has ended, and it is expected on another one.
    Lost { has_successor: bool, absence: Absence },
    /// Another client has registered the same addresses. A tombstone is such a claim too.
    Contested { by: Claim, is_local_request: bool },
    /// A client has deregistered the address, on a connection that had not registered it.
    Released { is_local_request: bool },
    /// The client's node has sent its removal.
    PeerRemoved { can_retain: bool },
    /// A repair shows that the client's node no longer has it.
    PeerDropped { has_successor: bool, can_retain: bool },
    /// The client's node has sent it, or has departed.
    Reviewed { has_successor: bool, is_address_listed: bool },
    /// The peers have sent this starting node all that they list.
    Resynced,
    /// The client has been out of contact for some time.
    Waited(Wait),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Keep,
    /// Begin to wait for the client.
    Retain(Absence),
    /// Keep waiting for at most this long, unless the state of the cluster changes.
    Wait {
        remaining_ms: u64,
    },
    /// The client has missed its heartbeats, but is not removed yet.
    MarkUnhealthy,
    Remove(Removal),
}

/// The permission to remove a publication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal(Reason);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// Its own client has asked for it.
    Deregistered,
    /// Its own client has disconnected, or has not returned in time.
    Disconnected,
    /// Its own client has stopped its heartbeats.
    TimedOut,
    /// It was a copy, and a client of this node has deregistered its address.
    Released,
    /// It was a copy, and its client has not returned in time.
    Expired,
    /// Another publication lists its addresses instead.
    Superseded,
    /// Another node has removed it.
    Replicated,
}

impl Removal {
    pub fn reason(self) -> Reason {
        self.0
    }
}

impl Verdict {
    pub fn removal(self) -> Option<Removal> {
        match self {
            Self::Remove(removal) => Some(removal),
            _ => None,
        }
    }

    const fn remove(reason: Reason) -> Self {
        Self::Remove(Removal(reason))
    }
}

impl Claim {
    /// Stands for any publication of a peer that has departed.
    pub fn of_departed(peer: PeerId) -> Self {
        Self {
            presence: Presence::Orphaned,
            peer: Some(peer),
            kind: ClientKind::Connected { is_slow_sdk: false },
            arrival: Arrival::Unlisted,
        }
    }

    pub fn is_live(self) -> bool {
        self.presence == Presence::Live
    }

    fn registration(self) -> Option<u64> {
        match self.kind {
            ClientKind::Heartbeats { registration } => registration,
            ClientKind::Connected { .. } => None,
        }
    }
}

pub fn judge(claim: Claim, evidence: Evidence, cluster: &ClusterState) -> Verdict {
    let remove_if =
        |condition, reason| if condition { Verdict::remove(reason) } else { Verdict::Keep };
    let released_or =
        |is_local_request, other| if is_local_request { Reason::Released } else { other };

    match evidence {
        Evidence::Deregistered => Verdict::remove(Reason::Deregistered),
        Evidence::Exited { has_just_moved: false, .. } => Verdict::remove(Reason::Disconnected),
        Evidence::Exited { has_successor: true, .. }
        | Evidence::Lost { has_successor: true, .. } => Verdict::remove(Reason::Superseded),
        // An SDK that loses its old connection while it reconnects does so a second time.
        Evidence::Exited { grace_ms, .. } => {
            let grace_ms = grace_ms.min(RECONNECT_MS);
            Verdict::Retain(Absence::Disconnected { grace_ms })
        }
        Evidence::Lost { absence, .. } => Verdict::Retain(absence),
        Evidence::Contested { by, is_local_request } => {
            let reason = released_or(is_local_request, Reason::Superseded);
            remove_if(supersedes(by, claim, cluster), reason)
        }
        Evidence::Released { is_local_request } => {
            remove_if(!claim.is_live(), released_or(is_local_request, Reason::Replicated))
        }
        // An HTTP client's end has a tombstone, so another node has taken this one over.
        Evidence::PeerRemoved { can_retain } | Evidence::PeerDropped { can_retain, .. }
            if can_retain && claim.registration().is_some() =>
        {
            Verdict::Retain(Absence::Handover)
        }
        Evidence::PeerDropped { has_successor: false, .. } if may_have_moved(claim, cluster) => {
            Verdict::Retain(Absence::Dropped)
        }
        Evidence::PeerRemoved { .. } | Evidence::PeerDropped { .. } | Evidence::Resynced => {
            Verdict::remove(Reason::Replicated)
        }
        Evidence::Reviewed { .. } if claim.is_live() => Verdict::Keep,
        Evidence::Reviewed { has_successor: true, .. } => Verdict::remove(Reason::Superseded),
        // Its client may have registered elsewhere and deregistered since.
        Evidence::Reviewed { is_address_listed, .. } => {
            remove_if(cluster.has_started && !is_address_listed, Reason::Replicated)
        }
        Evidence::Waited(wait) => wait.verdict(claim, cluster),
    }
}

/// Whether a gRPC client may be on a node whose changes have not arrived.
fn may_have_moved(claim: Claim, cluster: &ClusterState) -> bool {
    let is_connected = matches!(claim.kind, ClientKind::Connected { .. });
    is_connected && (!claim.is_live() || cluster.may_lack_changes())
}

/// Whether `newer` replaces `older`, which has the same address.
///
/// HTTP registrations have a total order. Otherwise only a live claim replaces another one, and
/// only one whose client is absent. A peer's claim may be one that its client has left behind,
/// because only a repair removes those, so it counts only if it is known to be the later one.
pub fn supersedes(newer: Claim, older: Claim, cluster: &ClusterState) -> bool {
    if let Some((newer, older)) = newer.registration().zip(older.registration()) {
        return newer > older;
    }
    if !newer.is_live() || older.is_live() {
        return false;
    }

    let is_later = newer.arrival > older.arrival;
    match (newer.peer, older.peer) {
        _ if newer.arrival == Arrival::Now => true,
        (None, None) => is_later,
        (None, Some(_)) => true,
        // Two nodes must not each drop their publication for that of the other.
        (Some(_), None) => is_later && cluster.receives_changes_in_order(),
        (Some(first), Some(second)) if first == second => false,
        (Some(_), Some(_)) if older.presence == Presence::Orphaned => is_later,
        // A running peer ends the retention itself, so a duplicate does not last. An unlisted claim
        // has been superseded here before, unless its registration has not arrived.
        (Some(_), Some(_)) => {
            let was_superseded = older.arrival == Arrival::Unlisted && !cluster.may_lack_changes();
            is_later && (was_superseded || !cluster.has_started)
        }
    }
}

#[cfg(test)]
mod tests;
