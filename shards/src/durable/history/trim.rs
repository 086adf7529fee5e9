//! The command that reduces the history.

/// The limits to which the leader reduces the history between writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryTrim {
    pub bytes_max: u64,
    /// Stands for the memory limit, because the memory of a row may differ between releases.
    pub rows_max: u64,
    /// Until when an earlier release may have evicted deletions without a marker; otherwise 0.
    pub truncated_until_ms: u64,
}
