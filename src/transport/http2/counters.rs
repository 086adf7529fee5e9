//! Counters of one core's connections. Only that core uses them, so they are not atomic.

use super::error::Reason;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counters {
    /// Connections closed by the server, by [`Reason`]; read with [`Counters::closed`].
    closed: [u64; Reason::ALL.len()],
    pub streams_opened: u64,
    /// Streams refused: too many were open, or the connection is closing.
    pub streams_refused: u64,
    pub streams_reset_by_peer: u64,
    pub streams_reset_by_us: u64,
    /// Requests rejected with 431.
    pub header_lists_too_large: u64,
    /// Frames for closed streams that were dropped.
    pub frames_late: u64,
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            closed: [0; Reason::ALL.len()],
            streams_opened: 0,
            streams_refused: 0,
            streams_reset_by_peer: 0,
            streams_reset_by_us: 0,
            header_lists_too_large: 0,
            frames_late: 0,
        }
    }
}

impl Counters {
    pub fn closed(&self, reason: Reason) -> u64 {
        self.closed[reason as usize]
    }

    pub fn record_close(&mut self, reason: Reason) {
        self.closed[reason as usize] += 1;
    }

    pub fn closed_by_reason(&self) -> impl Iterator<Item = (&'static str, u64)> {
        Reason::ALL.iter().map(|reason| (reason.name(), self.closed(*reason)))
    }
}
