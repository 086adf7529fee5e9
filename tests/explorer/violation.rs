//! The invariants that the explorer checks, and the type that reports a violation.

use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Invariant {
    /// All members agree on one history of writes and one membership.
    OneHistory,
    /// Replication makes progress over any usable network link.
    Progress,
    /// A healthy majority accepts writes, and completes every operation.
    Availability,
    /// The instance of a running, registered client never disappears from the lists.
    LiveProviders,
    /// Grants of a lock never overlap, and their fencing tokens strictly increase.
    MutualExclusion,
    /// Readiness and `nacre status` are accurate.
    HealthSignals,
    /// Nodes that run different releases never diverge.
    Versions,
    /// An instance that an operator has disabled stays disabled while its provider is connected.
    Overrides,
    /// No listener returns to older content, and `lastRefTime` never decreases.
    NoRollback,
    /// A node with incomplete instance lists is not ready while another node's lists are complete.
    ReadyMeansCorrect,
    /// A majority whose members reach each other accepts writes within 10 s.
    MajorityWrites,
    /// On a node with a quorum, an HTTP client's instance turns unhealthy on time after it dies.
    DeadProviders,
    /// A node accepts valid tokens once its clock has been corrected.
    CorrectedClock,
}

#[derive(Debug, Clone)]
pub struct Violation {
    pub invariant: Invariant,
    detail: String,
}

impl Invariant {
    pub fn violation(self, detail: impl Into<String>) -> Violation {
        Violation { invariant: self, detail: detail.into() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.detail)
    }
}
