//! How long a client may be away before its absence means something.
//!
//! Instances, drains, rollouts, outages and restart reports all take these times from here. They
//! follow from what the SDKs do (`docs/wire/grpc-protocol.md`, section 15).

/// An SDK gives up on a request, and on a new connection, after this.
pub const GIVE_UP_MS: u64 = 3_000;

/// An HTTP client is absent for up to this long between two long polls.
pub const POLL_GAP_MS: u64 = 3_000;

/// An SDK that has a new connection has subscribed again after this. Java tries every 3 s.
pub const RESUBSCRIBE_MS: u64 = 5_000;

/// An SDK that has lost its connection is back after this. Most retry at least every 5 s.
pub const RECONNECT_MS: u64 = 10_000;

/// Clients are back this long after a node or the quorum has returned.
pub const RECONNECT_GRACE_MS: u64 = 15_000;

/// SDKs have noticed that their node does not respond, and are back, after this.
pub const FAILOVER_MS: u64 = 30_000;

/// The Java SDK 1.x waits this long for a node that hangs, and sends no heartbeat meanwhile.
pub const BLOCKED_CALL_MS: u64 = 50_000;

/// The Python SDK retries its registrations at this interval.
pub const PYTHON_PAUSE_MS: u64 = 30_000;

/// The Rust SDK up to 0.8, and so its bindings, double their pause between reconnects up to this.
pub const RUST_PAUSE_MS: u64 = 64_000;

/// The Python and Rust SDKs have registered again after this. It covers three attempts of Python,
/// which needs 5 s to notice a closed connection.
pub const SLOW_REDO_MS: u64 = 120_000;

/// The Rust SDK listens to its configs again this long after a reconnect: at a timer of 60 s.
pub const RUST_RELISTEN_MS: u64 = 70_000;

/// The same for the Go SDK 2.2.7, whose timer is 5 min.
pub const GO_RELISTEN_MS: u64 = 310_000;

/// An SDK that has given up on a connection has replaced it once its node has been on time for this
/// long. Until then it may still acknowledge pushes on it.
pub const REPLACEMENT_MS: u64 = 180_000;

/// A process that has stopped responding, because it is frozen or cut off, is gone after this.
pub const SUSPENSION_MS: u64 = 900_000;

/// An application has exited, or has been replaced, this long after it has deregistered.
pub const SHUTDOWN_MS: u64 = 60_000;

/// A provider with a 1.x SDK may still poll for this long after it has deregistered.
pub const LAST_POLL_MS: u64 = 15_000;

/// A service is still needed for this long after its last subscriber has left.
pub const SUBSCRIBER_GAP_MS: u64 = 20_000;

/// The same after an election, and for the 1.x SDK, which polls an empty service once a minute.
pub const SLOW_SUBSCRIBER_GAP_MS: u64 = 90_000;
