//! Health check requests, their outcomes and counters.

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
    pub to: SocketAddr,
    pub probe: Probe,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The connection was accepted, the response had status 200, or the command succeeded.
    Passed,
    /// No connection or no response in time.
    TimedOut,
    /// The status was 503 or 302.
    Busy,
    /// The response had another status.
    BadStatus,
    /// The database rejected the login or the command.
    DatabaseError,
    /// The probe queried `read_only`, and the database is read-only.
    ReadOnly,
    Refused,
    Failed,
    /// The peer has no gRPC health service, so the instance's health is unknown.
    Unimplemented,
    /// This node could not send the probe, so the instance's health is unknown.
    NotSent,
}

/// The reason an instance is not probed. Its health status stays unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum SkipReason {
    Forbidden,
    /// Host names are not resolved, because a name's owner could direct probes to any address.
    HostName,
    InvalidChecker,
}

/// Health check metrics. The first four fields are gauges, the others are counters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CheckCounters {
    pub checked: usize,
    /// Instances that are not checked, by [`SkipReason`].
    pub unchecked: [usize; 3],
    pub in_flight: usize,
    /// Due instances that are waiting for a free probe slot.
    pub waiting: usize,
    /// TCP probes started. The next three fields count HTTP, gRPC and MySQL probes.
    pub tcp_probes: u64,
    pub http_probes: u64,
    pub grpc_probes: u64,
    pub mysql_probes: u64,
    pub passed: u64,
    pub failed: u64,
    pub unsent: u64,
    /// Checks postponed because their host had reached its probe limit.
    pub postponed: u64,
    pub became_healthy: u64,
    pub became_unhealthy: u64,
}
