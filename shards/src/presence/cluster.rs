//! What a node knows about its cluster when it judges a claim. The default suits a standalone node.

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

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClusterState {
    /// True once this node has fetched the other nodes' instances at startup.
    pub has_started: bool,
    pub visibility: Reach,
    /// Whether this node has the current instances of every voter. May be true while `visibility`
    /// is still degraded by the grace period after an outage.
    pub is_synced: bool,
    /// This node must not own health checks: nodes with complete instance lists now receive the
    /// heartbeats of all live HTTP clients.
    pub is_excluded: bool,
    /// This node or another member is late, or has just been.
    pub is_late: bool,
    pub has_late_peer: bool,
    /// The number of members that may be hanging, so that HTTP clients wait for them.
    pub silent_members: u8,
    /// How long to keep unreachable nodes' instances (`nacre.naming.unreachable-retention-ms`).
    pub retention_ms: u64,
}

impl ClusterState {
    /// Whether some changes of a member may not have arrived.
    pub fn may_lack_changes(&self) -> bool {
        self.is_late || self.visibility != Reach::Complete
    }

    /// Whether no change of a peer can arrive after its successor.
    pub(super) fn receives_changes_in_order(&self) -> bool {
        !self.has_late_peer && matches!(self.visibility, Reach::Complete | Reach::MemberUnreachable)
    }

    /// Whether this node's HTTP clients send their heartbeats to other nodes, whose instances may
    /// not be replicated here. A missed heartbeat then does not prove that a client is dead.
    pub(super) fn may_miss_heartbeats(&self) -> bool {
        self.is_excluded || matches!(self.visibility, Reach::Fragmented | Reach::Isolated)
    }
}
