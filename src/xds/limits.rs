//! Limits and intervals of the xDS server.

use std::time::Duration;

/// Maximum services watched per core. A stream that needs more ends with RESOURCE_EXHAUSTED.
pub const SERVICES_PER_CORE_MAX: usize = nacre_node::reactor::limits::PROXIED_SERVICES_MAX;

/// Maximum resources of all types per stream. Beyond it, the stream ends with RESOURCE_EXHAUSTED.
pub const RESOURCES_PER_STREAM_MAX: usize = 65_536;

/// Maximum resource types per stream (istiod uses about 40). More cause RESOURCE_EXHAUSTED.
pub const TYPES_PER_STREAM_MAX: usize = 128;

/// Bytes of resources after which a response is split, if the protocol allows that. Many gRPC
/// clients reject messages above 4 MiB.
pub const RESPONSE_BYTES: usize = 1 << 20;

/// After listing all services, a core pauses for the listing's duration times this factor.
pub const SCAN_TIME_DIVISOR: u32 = 50;

/// Number of service list changes retained. A stream that missed more rereads the whole list.
pub const LIST_CHANGES_MAX: usize = 4_096;

/// Delay before retrying a call that an overloaded shard rejected.
pub const RETRY_DELAY: Duration = Duration::from_millis(100);

pub const PERMISSION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time that Envoy clusters are withheld from a reconnecting state-of-the-world proxy. Its
/// endpoints request is awaited first, because it reveals the cluster names that the proxy uses.
pub const RECONNECT_GRACE: Duration = Duration::from_secs(1);

pub const RULES_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// How often each core checks whether the node is partitioned, which affects its xDS streams.
pub const ISOLATION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
