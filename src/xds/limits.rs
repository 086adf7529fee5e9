//! Limits of xDS, with their units.

use std::time::Duration;

/// Services that all streams of a core follow. A stream that needs more ends with
/// RESOURCE_EXHAUSTED.
pub const SERVICES_PER_CORE_MAX: usize = nacre_node::reactor::limits::PROXIED_SERVICES_MAX;

/// Resources that one stream follows, of all types together. Answered in the same way.
pub const RESOURCES_PER_STREAM_MAX: usize = 65_536;

/// Types of resources that one stream asks for: istiod asks for some forty. Answered in the same
/// way.
pub const TYPES_PER_STREAM_MAX: usize = 128;

/// Bytes of resources after which a response ends, where the rest may follow in another one. Many
/// gRPC clients take no message above 4 MiB.
pub const RESPONSE_BYTES: usize = 1 << 20;

/// The largest share of the time that reading the names of all services may take, as a divisor.
pub const LOOK_SHARE: u32 = 50;

/// Changes of the list of services that are kept for streams. Who missed more reads the whole list.
pub const CHANGES_KEPT: usize = 4_096;

/// Pause before a call is repeated that the shard had no room for.
pub const AGAIN: Duration = Duration::from_millis(100);

/// How often streams of users look whether their rights have changed.
pub const RIGHTS_EVERY: Duration = Duration::from_secs(1);

/// How long the clusters for a reconnecting state-of-the-world proxy wait for its request for
/// endpoints, which has the names of the clusters that it uses.
pub const RECONNECT_GRACE: Duration = Duration::from_secs(1);

/// How often configs with route rules are looked for.
pub const RULES_EVERY: Duration = Duration::from_secs(1);
