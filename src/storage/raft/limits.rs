//! All limits of the Raft layer, with their units, rationales and behaviour when reached.

use std::time::Duration;

/// Commands that may wait to be written. 16,384 is the combined capacity of all queues into one
/// core. More are rejected with [`ProposeError::Full`](super::ProposeError::Full).
pub const QUEUE_ITEMS_MAX: usize = 16_384;

/// Maximum size of queued commands: 0.5 s of writes at 128 MiB/s. More are rejected as `Full`.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;

/// Maximum commands per log entry. Spread over this many commands, openraft's 20 µs per entry are
/// negligible; a larger batch would only delay its last replies.
pub const BATCH_COMMANDS_MAX: usize = 1 << POSITION_BITS;

/// The number of low bits of a command's log position that hold its offset within its log entry.
pub const POSITION_BITS: u32 = 10;

/// Maximum bytes of commands per log entry, unless a single command is larger.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum command size: the largest config in a request (10 MiB) plus its envelope. A larger one
/// is rejected with [`ProposeError::TooLarge`](super::ProposeError::TooLarge).
pub const COMMAND_BYTES_MAX: usize = 12 << 20;

/// Commands applied before yielding to the core's other tasks: 128 µs at 2 µs each.
pub const APPLY_SLICE_COMMANDS: usize = 64;

/// During log replay, the state is published and replies are sent after this many commands.
pub const PUBLISH_COMMANDS_MAX: usize = 1_024;

/// A checkpoint is written after this many commands.
pub const CHECKPOINT_COMMANDS: u64 = 4_096;

/// A checkpoint is written when the records changed since the last one reach this many bytes.
pub const CHECKPOINT_BYTES: usize = 8 << 20;

/// A checkpoint is written at this interval, if the state has changed since the last one.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum bytes of changed records that queue up while a checkpoint is written. Above this, no
/// commands are applied, so that a slow disk causes backpressure instead of memory growth.
pub const CHECKPOINT_WAITING_BYTES_MAX: usize = 32 << 20;

/// Unsaved records and the retained log may each use the memory limit divided by this value. While
/// a member catches up, the log may use twice as much.
pub const MEMORY_SHARE_DIVISOR: u64 = 16;

/// Log entries kept after a checkpoint, for members that are behind.
pub const LOG_KEEP_ENTRIES: u64 = 10_000;

/// Bytes of log entries kept after a checkpoint, unless `LOG_KEEP_ENTRIES` is reached first.
pub const LOG_KEEP_BYTES: u64 = 32 << 20;

/// Bytes of log entries kept while a responsive member needs them, e.g. while it receives a
/// snapshot. Without them it would need another snapshot, and might never catch up.
pub const LOG_KEEP_CATCH_UP_BYTES: u64 = 256 << 20;

/// Bytes of log entries kept in a single-member group. Bounds how much a startup must read.
pub const LOG_KEEP_STANDALONE_BYTES: u64 = 1 << 20;

/// Bytes of applied log entries kept in memory, for members that are slightly behind.
pub const LOG_CACHE_BYTES: usize = 4 << 20;

/// The log's cache copies batches up to this size. A larger one has its own page in the allocator.
pub const LOG_CACHE_COPY_BYTES_MAX: usize = 64 << 10;

/// Maximum bytes of log entries per message to a member, unless a single entry is larger.
pub const LOG_READ_BYTES_MAX: usize = 4 << 20;

/// Capacity that the log's write buffer keeps between commits: twice a typical batch of 64 × 1 KiB.
pub const LOG_BUFFER_BYTES: usize = 128 << 10;

/// Maximum unused slots kept in the log file: as many as are written between two checkpoints. Tests
/// use a lower limit, so that they exercise releasing slots.
pub const LOG_FREE_SLOTS_MAX: usize = if cfg!(test) { 1 } else { 8 };

/// A storage thread runs its maintenance after being idle for this long, and from then on every
/// [`MAINTENANCE_INTERVAL`].
pub const STORAGE_IDLE: Duration = Duration::from_millis(100);

/// Maximum unfinished jobs per storage thread. Further callers wait.
pub const STORAGE_JOBS_MAX: usize = 64;

/// Memory that redb may use for cached pages of one file, in bytes. Its default is 1 GiB. The state
/// is in memory already, so the cache only has to hold the upper pages of redb's trees (1 MiB at
/// 64,000 configs) and the part of a checkpoint that is being written. Records are written in key
/// order, so no written page is needed again.
pub const STORE_CACHE_BYTES: usize = 4 << 20;

/// Free memory is returned to the system after this many commands, once their checkpoint is
/// written. The allocator would otherwise keep the blocks that they used.
pub const RELEASE_MEMORY_COMMANDS: u64 = CHECKPOINT_COMMANDS / 4;

/// Maximum bytes of records per snapshot chunk, unless a single record is larger.
pub const CHUNK_BYTES: usize = 1 << 20;

/// State digests kept to check lagging members. One further behind is checked after catching up.
pub const DIGESTS_KEPT: usize = 16;

/// Timeout of a query for a member's version or state digest. The query is repeated later.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A linearizable read is rejected after waiting this long for a leader, its quorum and the local
/// state machine. Clients wait 3 s for a response, and a rejection is delayed by 1 s.
pub const READ_INDEX_TIMEOUT: Duration = Duration::from_millis(1_800);

/// Maximum concurrent snapshot reads, enough for each member of a large group. More are rejected.
pub const SNAPSHOT_READERS_MAX: usize = 16;

/// Free space below which writes are rejected, in bytes: enough for two checkpoints and the log
/// between them. `nacre.store.reserve-bytes` overrides it.
pub const RESERVE_BYTES: u64 = 64 << 20;

/// Minimum free bytes before writes resume after a full disk. Free space must also exceed the
/// reserve by 25%, so that the node does not flap between read-only and writable.
pub const REOPEN_FREE_BYTES_MIN: u64 = 8 << 20;

/// `state.redb` is compacted if that may free this many bytes, and a quarter of its used bytes.
pub const COMPACTION_GAIN_BYTES_MIN: u64 = 4 << 20;

/// Checkpoints and reads of the history wait for a compaction, whose duration depends on the used
/// bytes. Above this size it is left to the next start, unless the disk is at its reserve.
pub const ONLINE_COMPACTION_BYTES_MAX: u64 = 64 << 20;

/// Minimum time between compactions, unless the disk is at its reserve. Pages that a burst of
/// writes frees are often used again by the next one.
pub const COMPACTION_INTERVAL: Duration = Duration::from_secs(60);

/// The interval of checks for free disk space, and for whether a read-only node can write again.
pub const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// Backoff before retrying a member that does not respond; the last delay is repeated.
pub const MEMBER_BACKOFF: &str = "50ms 100ms 200ms 200ms 200ms";

/// Timeout for sending a snapshot chunk or installing the snapshot; then the transfer restarts.
pub const SNAPSHOT_STEP_MS: u64 = 120_000;

/// How often a pending write checks whether it can still succeed.
pub const LEADER_POLL: Duration = Duration::from_millis(100);

pub const LEADER_RETRY: Duration = Duration::from_millis(25);

/// Timeout of a small request to another member, and of a membership change.
pub const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of a small write while a quorum responds. It may be queued behind the largest command on
/// a slow link. After the timeout its outcome is unknown.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// The slowest supported link, 128 kbit/s. Timeouts grow with a request's size at this rate.
pub const LINK_BYTES_PER_SECOND_MIN: u64 = 16_000;

/// Raft requests above this size (13 ms at 10 Mbit/s) use the bulk connection, so that heartbeats
/// and votes do not queue behind them.
pub const CONTROL_BYTES_MAX: usize = 16 << 10;

/// Polling interval during a leadership transfer or membership change.
pub const TRANSFER_POLL: Duration = Duration::from_millis(2);

/// Maximum members (voters and learners), and maximum pending invitations. More are rejected.
pub const NODES_MAX: usize = 64;

/// Messages queued between openraft's tasks; further senders wait.
pub const RAFT_CHANNEL_ITEMS: u64 = 1_024;

pub const ADDRESS_BYTES_MAX: usize = 512;

const _: () = assert!(BATCH_BYTES_MAX <= COMMAND_BYTES_MAX && COMMAND_BYTES_MAX <= QUEUE_BYTES_MAX);
const _: () = assert!(CHECKPOINT_BYTES < CHECKPOINT_WAITING_BYTES_MAX, "or applying always waits");
