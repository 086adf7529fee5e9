//! Heartbeat and election timing, and the timeouts that are derived from it.

use super::limits::{LINK_BYTES_PER_SECOND_MIN, RPC_TIMEOUT, WRITE_TIMEOUT};
use std::time::Duration;

/// Raft timing, set by `nacre.raft.heartbeat-ms` and `nacre.raft.election-timeout-ms`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    pub heartbeat: Duration,
    /// Duration of the leader's lease. After it expires, a follower waits a random time between
    /// [`election_min`](Self::election_min) and this value, then starts an election.
    pub election: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat: Duration::from_millis(150), election: Duration::from_secs(1) }
    }
}

impl Timing {
    /// The election timeout is at least this many heartbeat intervals.
    pub const HEARTBEATS_PER_ELECTION_MIN: u32 = 5;

    /// Lower bound of the random election delay. It is also the timeout of votes and heartbeats, so
    /// the round-trip time between members must be shorter.
    pub fn election_min(self) -> Duration {
        self.election * 3 / 5
    }

    /// A member that hears from neither a quorum nor the leader for this long rejects writes.
    pub fn quorum_timeout(self) -> Duration {
        self.election * 2
    }

    /// How long a write waits for a leader: enough for one election, and less than the SDKs' 3 s.
    pub fn leader_timeout(self) -> Duration {
        self.election * 11 / 5
    }

    /// Time without progress of the log file after which a leader steps down.
    pub fn disk_timeout(self) -> Duration {
        self.election * 3
    }
}

/// Timeout of an RPC with a request of `bytes` bytes. It is generous because a broken connection
/// fails much earlier anyway, and resending on a slow one would only add to its backlog.
pub fn rpc_timeout(bytes: usize) -> Duration {
    RPC_TIMEOUT + transfer_time(bytes)
}

/// Timeout of a write of `bytes` bytes, as long as a quorum is responsive.
pub fn write_timeout(bytes: usize) -> Duration {
    WRITE_TIMEOUT + transfer_time(bytes)
}

/// Extra timeout for a write of `bytes` bytes: hashing and syncing it delays Raft heartbeats.
pub fn processing_allowance(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64)
}

fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / LINK_BYTES_PER_SECOND_MIN)
}
