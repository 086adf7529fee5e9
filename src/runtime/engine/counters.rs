//! Counters of one engine. Plain numbers, written and read by the same core.

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counters {
    /// Connections passed to the handler.
    pub accepted: u64,
    /// Connections accepted and immediately closed because no slot was free.
    pub rejected: u64,
    /// Accepts that failed (too many open files, no memory, or the peer gave up).
    pub accept_errors: u64,
    /// Times that accepting was postponed because the core was overloaded.
    pub accepts_postponed: u64,
    /// Closed connections, summed over all values of [`CloseCause`](crate::engine::CloseCause).
    pub closed: u64,
    /// Connections closed because their send backlog exceeded the limit. Included in `closed`.
    pub closed_backlog_full: u64,
    /// Connections reset by the peer. Included in `closed`.
    pub closed_reset: u64,
    /// Batches of closes that left sockets for a later batch.
    pub closes_postponed: u64,
    /// Graceful closes that timed out.
    pub linger_timeouts: u64,
    /// Chunks received, and their bytes.
    pub receives: u64,
    pub received_bytes: u64,
    /// Receives that found no free buffer and were resubmitted.
    pub receive_buffer_misses: u64,
    /// Sends finished, and their bytes.
    pub sends: u64,
    pub sent_bytes: u64,
    /// Requests for an immediate TCP ACK, and how many of them failed.
    pub quick_acks: u64,
    pub quick_acks_failed: u64,
    /// Number of `io_uring_enter` calls, and of the completions that they returned.
    pub enters: u64,
    pub completions: u64,
    /// Failures to add an io_uring when the existing ones were full.
    pub rings_failed: u64,
}
