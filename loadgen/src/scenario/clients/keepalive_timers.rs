//! Keepalives as the SDKs time them: one period after the setup, or after the previous response.
//!
//! So a slow server gets fewer of them than on a fixed schedule. That schedule still starts the
//! first keepalive of a connection that is older than the timers.

use std::collections::VecDeque;
use std::time::Duration;

#[derive(Debug)]
pub(in crate::scenario) struct KeepaliveTimers {
    period_ns: u64,
    /// For each client that has a timer, when it was last due or will be.
    due_ns: Vec<Option<u64>>,
    /// In the order of their times. An entry that differs from `due_ns` has been cancelled.
    queue: VecDeque<(u64, u32)>,
}

impl KeepaliveTimers {
    pub(in crate::scenario) fn new(clients: usize, period: Duration) -> Self {
        let period_ns = period.as_nanos() as u64;
        Self { period_ns, due_ns: vec![None; clients], queue: VecDeque::new() }
    }

    pub(super) fn has_timer(&self, client: u32) -> bool {
        self.due_ns[client as usize].is_some()
    }

    pub(super) fn restart(&mut self, client: u32, now_ns: u64) {
        let due_ns = now_ns + self.period_ns;
        self.due_ns[client as usize] = Some(due_ns);
        self.queue.push_back((due_ns, client));
    }

    /// Returns the client to the fixed schedule.
    pub(super) fn cancel(&mut self, client: u32) {
        self.due_ns[client as usize] = None;
    }

    /// Takes a client whose keepalive is due, with that time.
    pub(super) fn pop_due(&mut self, now_ns: u64) -> Option<(u32, u64)> {
        loop {
            let (due_ns, client) = *self.queue.front().filter(|(due_ns, _)| *due_ns <= now_ns)?;
            self.queue.pop_front();
            if self.due_ns[client as usize] == Some(due_ns) {
                return Some((client, due_ns));
            }
        }
    }

    /// `u64::MAX` for never.
    pub(super) fn next_due_ns(&self) -> u64 {
        self.queue.front().map_or(u64::MAX, |(due_ns, _)| *due_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_timer_of_a_connected_client_expires() {
        let mut timers = KeepaliveTimers::new(3, Duration::from_nanos(10));
        for (client, now_ns) in [(0, 0), (1, 1), (2, 2), (0, 3)] {
            timers.restart(client, now_ns);
        }
        timers.cancel(1);

        assert_eq!(timers.pop_due(11), None);
        assert_eq!(timers.next_due_ns(), 12);
        assert_eq!(timers.pop_due(20), Some((2, 12)));
        assert_eq!(timers.pop_due(20), Some((0, 13)));
        assert_eq!([0, 1].map(|client| timers.has_timer(client)), [true, false]);
    }
}
