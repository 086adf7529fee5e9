//! Health check requests, their outcomes and counters.

use crate::health::policy::Policy;
use crate::health::probe::Probe;
use std::net::SocketAddr;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ProbeId {
    pub slot: u32,
    pub generation: u32,
}

/// A probe to send now. The caller must always report its [`ProbeOutcome`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeRequest {
    pub id: ProbeId,
    pub to: ProbeTarget,
    pub probe: Probe,
    /// The instance's metadata requests the check. A single failure counts, so it gets more time.
    pub is_opt_in: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeTarget {
    /// An address that the policy allows.
    Address(SocketAddr),
    Name(Box<NamedTarget>),
}

/// A host name. The caller resolves it, and connects only to addresses that `policy` allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedTarget {
    pub host: Box<str>,
    pub port: u16,
    pub policy: Policy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The probe succeeded: it connected, got HTTP status 200, or ran its database command.
    Passed,
    /// The probe could not connect, or got no response, before its timeout.
    TimedOut,
    /// The HTTP probe got status 503 or 302.
    Busy,
    /// The HTTP probe got a status other than 200, 302 or 503.
    BadStatus,
    /// The database rejected the login or the command.
    DatabaseError,
    /// The probe queried the `read_only` variable, and the database is read-only.
    ReadOnly,
    Refused,
    Failed,
    /// The instance does not implement the gRPC health service, so its health is unknown.
    Unimplemented,
    /// This node could not send the probe, so the instance's health is unknown.
    NotSent,
    /// The host name has no address, or its lookup failed.
    Unresolved,
    /// The host name has only addresses that may not be probed, so its health is unknown.
    Forbidden,
}

impl ProbeOutcome {
    /// Whether the outcome says nothing about the instance's health.
    pub fn is_inconclusive(self) -> bool {
        matches!(self, Self::NotSent | Self::Unimplemented | Self::Forbidden)
    }
}

/// The reason an instance is not probed. Its health status stays unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum SkipReason {
    Forbidden,
    /// An ephemeral instance has a host name. Only those of persistent instances are resolved.
    HostName,
    InvalidChecker,
}

/// Health check metrics. The first four fields are gauges, the others are counters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CheckCounters {
    pub checked: usize,
    /// The number of instances that are not probed, indexed by [`SkipReason`].
    pub unchecked: [usize; 3],
    pub in_flight: usize,
    /// The number of instances whose check is due but waits for a free probe slot.
    pub waiting: usize,
    /// TCP probes started. The next three fields count HTTP, gRPC and MySQL probes.
    pub tcp_probes: u64,
    pub http_probes: u64,
    pub grpc_probes: u64,
    pub mysql_probes: u64,
    pub passed: u64,
    pub failed: u64,
    pub unsent: u64,
    /// The number of checks postponed because their host had reached its probe limit.
    pub postponed: u64,
    pub became_healthy: u64,
    pub became_unhealthy: u64,
}
