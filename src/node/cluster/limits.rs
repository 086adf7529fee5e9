//! Limits of the cluster module, each with its unit, reason and behaviour when reached.

use std::time::Duration;

/// Offset of the peer port from the HTTP port, as in Nacos.
pub const PORT_OFFSET: u16 = 1_001;

/// Minimum secret length in bytes, to resist brute force.
pub const SECRET_BYTES_MIN: usize = 16;

/// Maximum members in a member list. Every node connects to all others.
pub const MEMBERS_MAX: usize = 32;

/// Maximum message size: the largest command plus its envelope. A longer one closes the connection.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Bytes queued for sending on one connection. Further messages are rejected.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;

/// In-flight calls on one connection. Further calls are rejected.
pub const CALLS_MAX: usize = 4_096;

/// Requests of one connection that are handled at the same time. Further ones wait in the socket.
pub const REQUESTS_MAX: usize = 256;

/// Maximum concurrent handshakes. Further connections are closed.
pub const HANDSHAKES_MAX: usize = 32;

/// Timeout for connecting, the TLS handshake and the hello.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Delay before a host's next address is tried in parallel with an unfinished handshake.
pub const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(500);

pub const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

pub const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A connection is closed if sent data stays unacknowledged this long. Shorter than an election.
pub const TCP_USER_TIMEOUT: Duration = Duration::from_millis(3_000);

/// Bytes read from a connection at a time: a whole TLS record.
pub const READ_BYTES: usize = 16 << 10;

pub const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The probe interval while either node is starting, and after a probe has failed.
pub const PROBE_RETRY: Duration = Duration::from_millis(100);

/// How long a majority of empty nodes waits for the remaining listed nodes, which may have data,
/// before it bootstraps.
pub const BOOTSTRAP_DELAY: Duration = Duration::from_secs(3);

/// How long a member's recorded address must time out before the member is accepted at another one.
pub const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a member may take to become ready before the others raise an alert.
pub const STARTUP_GRACE: Duration = Duration::from_secs(10);

/// How long a committed entry may stay unapplied before the node is not ready.
pub const LAG_MAX: Duration = Duration::from_secs(8);

pub const WARN_INTERVAL: Duration = Duration::from_secs(30);

/// Timeout for a peer to apply one message of changes; it is then considered unreachable.
pub const DISTRO_TIMEOUT: Duration = Duration::from_secs(5);

pub const BUSY_RETRY_DELAY: Duration = Duration::from_millis(2);

/// Timeout of a forwarded call. Short enough for the client to retry on another node.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often Distro checks which nodes are reachable and which have timed out.
pub const MEMBER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout for connecting a core link and having it admitted, after which it is retried.
pub const LINK_SETUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The receiver closes a core link after this long without data. Digests arrive every 3 s. Must be
/// well below the retention time of instances, whose expiry is suspended while the link is closed.
pub const LINK_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Response timeout of a core link message, after which the link is closed. It is long because all
/// links to a peer may share a slow network; the control connection detects dead peers earlier.
pub const LINK_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The HTTP/2 flow-control window of a core link, sized for one message of changes.
pub const LINK_WINDOW_BYTES: u32 = 1 << 20;

/// Maximum connections queued for one core. Further ones are closed, and retried.
pub const LINK_INBOX_MAX: usize = 128;
