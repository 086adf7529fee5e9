//! The limits and intervals of exports to other sites, and of mirrors.

use std::time::Duration;

/// A mirror is stale when it has not matched its origin for this long.
pub const STALE_MS: u64 = 15_000;

/// An idle stream repeats its checkpoint at this interval.
pub const CHECKPOINT_INTERVAL_MS: u64 = 2_000;

/// An origin node that lacks a quorum ends its streams after this time. It outlasts an election.
pub const UNREADY_MS_MAX: u64 = 3_000;

/// An importer moves to the next server after receiving nothing for this long.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(6);

pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// An origin ends a stream whose reader has not accepted a message for this long.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval at which both sides look for changed configs and changed mirrors.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The longest pause after all servers of a site have failed.
pub const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(4);

/// Maximum connections to unready origin nodes that one mirror keeps open.
pub const HELD_CONNECTIONS_MAX: usize = 64;

/// The shortest interval between two writes of a mirror's file, unless services came or went.
pub const SAVE_INTERVAL_MS: u64 = 10_000;

/// The shortest pause between two rounds of failover checks for the metrics.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// The pause after saving a mirror or a round of checks, as a multiple of the time that it took.
pub const PAUSE_FACTOR: u32 = 20;

/// The pause after an error that a new listing would repeat, such as an exceeded quota.
pub const RELIST_DELAY: Duration = Duration::from_secs(30);

/// The pause before a rejected config is written again.
pub const REJECTED_RETRY_MS: u64 = 30_000;

/// The pause before a config is written again after a temporary failure.
pub const WRITE_RETRY_MS: u64 = 1_000;

/// Maximum open streams of one API token on one node.
pub const STREAMS_PER_TOKEN_MAX: usize = 128;

pub const STREAMS_MAX: usize = 1_024;

/// A stream's message ends when it has reached this size.
pub const MESSAGE_BYTES: usize = 32 << 10;

/// Maximum encoded size of one service, which a new stream sends in one message.
pub const SERVICE_BYTES_MAX: usize = 8 << 20;

/// A larger service is not passed to a starting node, because it would not fit in a node query.
pub const PEER_SERVICE_BYTES_MAX: usize = 4 << 20;

/// How long a starting node waits for the next page of its peers' copies before it serves clients.
pub const PEER_COPY_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum size of a message that an importer accepts. The largest config must fit.
pub const RESPONSE_BYTES_MAX: usize = 32 << 20;

pub const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Maximum configs of one mirror. Each change compares all of their versions.
pub const CONFIGS_MAX: usize = 10_000;

/// Maximum configs that are read, and written, at once.
pub const BATCH_CONFIGS_MAX: usize = 256;

/// A response with configs ends when it has reached this size.
pub const BATCH_BYTES: usize = 1 << 20;

/// More deletions of configs than this within a minute wait for a confirmation.
pub const DELETIONS_MAX: usize = 20;

/// The deletion of all configs waits for a confirmation if there are at least this many.
pub const WIPED_CONFIGS_MIN: usize = 5;

/// Maximum pending configs that a status lists.
pub const PENDING_LISTED_MAX: usize = 100;
