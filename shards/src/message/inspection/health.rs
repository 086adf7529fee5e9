//! Why instances are healthy or not, for operators.

use crate::health::check::{ProbeOutcome, SkipReason};
use crate::key::ConnKey;

/// What decides whether an instance is healthy, as far as this node knows. Times are Unix
/// milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthSource {
    /// It lives as long as this connection.
    Connection(ConnKey),
    /// Its client sends heartbeats to this node.
    Heartbeats { last_ms: u64, unhealthy_ms: Option<u64> },
    /// It is persistent, and this node checks it.
    Checked {
        unchecked: Option<SkipReason>,
        last: Option<(ProbeOutcome, u64)>,
        /// `None` if it is healthy, or was not when this node started.
        unhealthy_ms: Option<u64>,
    },
    /// It is persistent, and nothing checks it.
    Unchecked,
    /// Another node has its client or checks it.
    Remote,
}
