//! What determines each instance's health, as reported to operators.

use crate::health::check::{ProbeOutcome, SkipReason};
use crate::key::ConnKey;

/// What determines an instance's health, as far as this node knows. Times are Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthSource {
    /// The instance stays healthy and registered as long as this connection is open.
    Connection(ConnKey),
    /// The instance's client sends heartbeats to this node.
    Heartbeats { last_ms: u64, unhealthy_ms: Option<u64> },
    /// A persistent instance that this node probes.
    Checked {
        unchecked: Option<SkipReason>,
        last: Option<(ProbeOutcome, u64)>,
        /// When the instance became unhealthy; `None` if it is healthy or started unhealthy.
        unhealthy_ms: Option<u64>,
    },
    /// A persistent instance without a health check.
    Unchecked,
    /// Another node serves the instance's client, or probes the instance.
    Remote,
}
