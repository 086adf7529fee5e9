//! Schedules checks of protocol deadlines: a missing preface, an unfinished header block, a call's
//! deadline, an idle connection.

use super::link::GrpcConnections;
use nacre_runtime::engine::Socket;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Minimum number of stale entries before the heap is compacted.
const STALE_MIN: usize = 1_024;

/// A min-heap of (deadline, slot, generation) for one core's connections. An entry is valid if it
/// matches `GrpcConnection::deadline_ms`. Other entries are stale and may not be due for hours.
/// They are removed once they are the majority, so the heap holds about two entries per connection
/// at most.
#[derive(Debug, Default)]
pub struct DeadlineQueue {
    heap: BinaryHeap<Reverse<(u64, u32, u32)>>,
    stale: usize,
}

impl DeadlineQueue {
    /// Schedules a check of a connection at `due_ms`, unless an earlier one is scheduled.
    pub fn schedule(&mut self, links: &mut GrpcConnections, socket: Socket, due_ms: u64) {
        let Some(link) = links.get(socket.slot, socket.generation) else { return };
        if link.check_due.is_some_and(|scheduled| scheduled <= due_ms) {
            return;
        }
        let later = link.check_due.replace(due_ms);
        self.heap.push(Reverse((due_ms, socket.slot, socket.generation)));
        if later.is_some() {
            self.mark_stale(links);
        }
    }

    /// Returns the next connection whose deadline has passed, and clears its `deadline_ms`.
    pub fn take_due(&mut self, links: &mut GrpcConnections, now_ms: u64) -> Option<Socket> {
        while self.next_due()? <= now_ms {
            let Reverse((due_ms, slot, generation)) = self.heap.pop()?;
            let link = links.get(slot, generation);
            if let Some(link) = link.filter(|link| link.check_due == Some(due_ms)) {
                link.check_due = None;
                return Some(Socket { slot, generation });
            }
            self.stale = self.stale.saturating_sub(1);
        }
        None
    }

    pub fn next_due(&self) -> Option<u64> {
        self.heap.peek().map(|Reverse((due, ..))| *due)
    }

    /// Counts one more stale entry, and compacts the heap if most entries are stale.
    pub fn mark_stale(&mut self, links: &mut GrpcConnections) {
        self.stale += 1;
        if self.stale < STALE_MIN || self.stale < self.heap.len() / 2 {
            return;
        }
        self.stale = 0;
        self.heap.retain(|Reverse((due_ms, slot, generation))| {
            links.get(*slot, *generation).is_some_and(|link| link.check_due == Some(*due_ms))
        });
        self.heap.shrink_to(2 * self.heap.len());
    }
}

#[cfg(test)]
mod tests {
    use super::super::link::GrpcConnection;
    use super::*;

    const TWO_HOURS_MS: u64 = 7_200_000;

    fn open_connection(links: &mut GrpcConnections, slot: u32, generation: u32) -> Socket {
        let socket = Socket { slot, generation };
        links.insert(GrpcConnection::new(socket, 0));
        socket
    }

    #[test]
    fn checks_are_due_in_time_order() {
        let (mut checks, mut links) = (DeadlineQueue::default(), GrpcConnections::default());
        let sockets = [1, 2, 3].map(|slot| open_connection(&mut links, slot, 9));
        for (socket, due_ms) in sockets.into_iter().zip([10, 20, 30]).rev() {
            checks.schedule(&mut links, socket, due_ms);
        }
        assert_eq!(checks.next_due(), Some(10));
        assert_eq!(checks.take_due(&mut links, 9), None);
        assert_eq!(checks.take_due(&mut links, 20), Some(sockets[0]));
        assert_eq!(checks.take_due(&mut links, 20), Some(sockets[1]));
        assert_eq!(checks.take_due(&mut links, 20), None);
    }

    #[test]
    fn earlier_deadline_replaces_later_deadline() {
        let (mut checks, mut links) = (DeadlineQueue::default(), GrpcConnections::default());
        let socket = open_connection(&mut links, 1, 1);
        checks.schedule(&mut links, socket, 100);
        checks.schedule(&mut links, socket, 40);
        checks.schedule(&mut links, socket, 60);
        assert_eq!(checks.take_due(&mut links, 50), Some(socket));
        checks.schedule(&mut links, socket, 90);
        assert_eq!(checks.take_due(&mut links, 95), Some(socket));
        assert_eq!(checks.take_due(&mut links, 200), None, "the replaced deadline is stale");
    }

    #[test]
    fn connection_churn_keeps_heap_bounded() {
        let (mut checks, mut links) = (DeadlineQueue::default(), GrpcConnections::default());
        let stays = open_connection(&mut links, 0, 1);
        checks.schedule(&mut links, stays, TWO_HOURS_MS);
        for generation in 1..100_000 {
            let socket = open_connection(&mut links, 1, generation);
            checks.schedule(&mut links, socket, TWO_HOURS_MS + u64::from(generation));
            links.remove(socket);
            checks.mark_stale(&mut links);
            assert!(checks.heap.len() <= 2 * STALE_MIN);
        }
        assert!(checks.heap.capacity() <= 4 * STALE_MIN);
        assert_eq!(checks.take_due(&mut links, TWO_HOURS_MS), Some(stays));
    }

    /// The Go SDK sends a HealthCheck with a 3 s deadline every 5 s. Each one replaces the
    /// connection's idle deadline of two hours.
    #[test]
    fn call_deadlines_keep_heap_bounded() {
        let (mut checks, mut links) = (DeadlineQueue::default(), GrpcConnections::default());
        let sockets: Vec<_> = (0..100).map(|slot| open_connection(&mut links, slot, 1)).collect();
        for now_ms in (0..20 * TWO_HOURS_MS).step_by(5_000) {
            for socket in &sockets {
                checks.schedule(&mut links, *socket, now_ms + 3_000);
            }
            while let Some(socket) = checks.take_due(&mut links, now_ms + 3_000) {
                checks.schedule(&mut links, socket, now_ms + TWO_HOURS_MS);
            }
            assert!(checks.heap.len() <= 2 * STALE_MIN + sockets.len());
        }
    }
}
