//! Watches a core's listen backlog, and shortens it while connections wait there for too long.
//!
//! An SDK abandons a connection after 3 s. If the backlog holds more than the core accepts in that
//! time, the core serves only abandoned connections, and the retries never end.

use super::lag::QueueProgress;
use super::limits::{BACKLOG_RESIZE_MS, BACKLOG_WAIT_MS, LAG_SAMPLE_MS, LISTEN_BACKLOG_MIN};
use nacre_runtime::engine::Engine;
use nacre_runtime::engine::limits::LISTEN_BACKLOG;

#[derive(Debug)]
pub(super) struct ListenBacklog {
    sampled_ms: u64,
    /// The number of connections that had left the backlog at the last sample.
    taken: u64,
    /// The engine's count of postponed batches at the last sample.
    postponed: u64,
    waiting: usize,
    length: u32,
    resized_ms: u64,
    taken_at_resize: u64,
}

impl Default for ListenBacklog {
    fn default() -> Self {
        Self {
            sampled_ms: 0,
            taken: 0,
            postponed: 0,
            waiting: 0,
            length: LISTEN_BACKLOG,
            resized_ms: 0,
            taken_at_resize: 0,
        }
    }
}

impl ListenBacklog {
    /// Returns the progress since the last call. Asks the kernel only while clients connect.
    pub(super) fn sample(&mut self, now_ms: u64, engine: &mut Engine) -> QueueProgress {
        if now_ms < self.sampled_ms + LAG_SAMPLE_MS {
            return QueueProgress { handled: 0, left: self.waiting };
        }

        let counters = engine.sends().counters();
        let taken = counters.accepted + counters.rejected;
        let postponed = counters.accepts_postponed;
        let handled = (taken - self.taken) as usize;
        if handled > 0 || postponed > self.postponed || self.waiting > 0 {
            self.waiting = engine.waiting_connections();
        }

        (self.sampled_ms, self.taken, self.postponed) = (now_ms, taken, postponed);
        QueueProgress { handled, left: self.waiting }
    }

    /// Whether enough clients wait to fill half of the shortest backlog.
    pub(super) fn is_crowded(&self) -> bool {
        self.waiting >= LISTEN_BACKLOG_MIN as usize / 2
    }

    /// Returns the new length, if it has changed. While the backlog `is_overdue`, that is what the
    /// core accepts in [`BACKLOG_WAIT_MS`]. Afterwards it only doubles, as demand may be high.
    pub(super) fn resize(&mut self, now_ms: u64, is_overdue: bool) -> Option<u32> {
        let elapsed_ms = now_ms - self.resized_ms;
        if elapsed_ms < BACKLOG_RESIZE_MS {
            return None;
        }

        let wanted = match is_overdue {
            true => (self.taken - self.taken_at_resize) * BACKLOG_WAIT_MS / elapsed_ms,
            false => u64::from(self.length) * 2,
        };
        let length = wanted.clamp(LISTEN_BACKLOG_MIN.into(), LISTEN_BACKLOG.into()) as u32;

        (self.resized_ms, self.taken_at_resize) = (now_ms, self.taken);
        (std::mem::replace(&mut self.length, length) != length).then_some(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overdue_backlog_follows_the_rate_of_accepts_and_then_grows_back() {
        let mut backlog = ListenBacklog::default();
        let mut now_ms = 0;
        let mut resize = |accepted: u64, is_overdue| {
            now_ms += BACKLOG_RESIZE_MS;
            backlog.taken += accepted;
            backlog.resize(now_ms, is_overdue)
        };

        assert_eq!(resize(0, false), None);
        assert_eq!(resize(10_000, true), None);
        assert_eq!(resize(0, true), Some(LISTEN_BACKLOG_MIN));
        assert_eq!(resize(600, true), Some(1_200));

        assert_eq!(resize(0, false), Some(2_400));
        assert_eq!(resize(0, false), Some(LISTEN_BACKLOG));
    }
}
