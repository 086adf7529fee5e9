//! Detects mass deletions, which wait for an operator's confirmation.

pub const WINDOW_MS: u64 = 60_000;

/// The times of the deletions that were made without confirmation.
#[derive(Debug, Default)]
pub struct DeletionWindow(Vec<u64>);

impl DeletionWindow {
    pub fn recent_count(&self, now_ms: u64) -> usize {
        self.0.iter().filter(|at_ms| now_ms < *at_ms + WINDOW_MS).count()
    }

    pub fn record_deletions(&mut self, count: usize, now_ms: u64) {
        self.0.retain(|at_ms| now_ms < at_ms + WINDOW_MS);
        self.0.resize(self.0.len() + count, now_ms);
    }

    pub fn is_within_limit(&self, count: usize, limit: usize, now_ms: u64) -> bool {
        self.recent_count(now_ms) + count <= limit
    }

    /// If `count` more deletions stay within `limit`, records them and returns true.
    pub fn try_record(&mut self, count: usize, limit: usize, now_ms: u64) -> bool {
        let is_allowed = self.is_within_limit(count, limit, now_ms);
        self.record_deletions(if is_allowed { count } else { 0 }, now_ms);
        is_allowed
    }
}
