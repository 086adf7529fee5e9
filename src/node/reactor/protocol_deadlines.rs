//! Schedules checks of connection deadlines: preface, header block, call and idle timeouts.

use super::link::GrpcConnections;
use nacre_runtime::engine::Socket;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Minimum number of stale entries before the heap is compacted.
const STALE_MIN: usize = 1_024;

/// A min-heap of (deadline, slot, generation) for one core's connections. Entries that do not match
/// `GrpcConnection::deadline_ms` are stale and may not be due for hours, so they are purged once
/// they are the majority. That leaves at most about two entries per connection.
#[derive(Debug, Default)]
pub struct DeadlineQueue {
    heap: BinaryHeap<Reverse<(u64, u32, u32)>>,
    stale: usize,
}

impl DeadlineQueue {
    /// Schedules a check of a connection at `due_ms`, unless an earlier one is scheduled.
    pub fn schedule(&mut self, conns: &mut GrpcConnections, socket: Socket, due_ms: u64) {
        let Some(link) = conns.get(socket.slot, socket.generation) else { return };
        if link.deadline_ms.is_some_and(|scheduled| scheduled <= due_ms) {
            return;
        }
        let later = link.deadline_ms.replace(due_ms);
        self.heap.push(Reverse((due_ms, socket.slot, socket.generation)));
        if later.is_some() {
            self.mark_stale(conns);
        }
    }

    /// Returns the next connection whose deadline has passed, and clears its `deadline_ms`.
    pub fn take_due(&mut self, conns: &mut GrpcConnections, now_ms: u64) -> Option<Socket> {
        while self.next_deadline_ms()? <= now_ms {
            let Reverse((due_ms, slot, generation)) = self.heap.pop()?;
            let link = conns.get(slot, generation);
            if let Some(link) = link.filter(|link| link.deadline_ms == Some(due_ms)) {
                link.deadline_ms = None;
                return Some(Socket { slot, generation });
            }
            self.stale = self.stale.saturating_sub(1);
        }
        None
    }

    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.heap.peek().map(|Reverse((due, ..))| *due)
    }

    pub fn mark_stale(&mut self, conns: &mut GrpcConnections) {
        self.stale += 1;
        if self.stale < STALE_MIN || self.stale < self.heap.len() / 2 {
            return;
        }
        self.stale = 0;
        self.heap.retain(|Reverse((due_ms, slot, generation))| {
            conns.get(*slot, *generation).is_some_and(|link| link.deadline_ms == Some(*due_ms))
        });
        self.heap.shrink_to(2 * self.heap.len());
    }
}

#[cfg(test)]
mod tests {
    use super::super::link::GrpcConnection;
    use super::*;

    const TWO_HOURS_MS: u64 = 7_200_000;

    fn open_connection(conns: &mut GrpcConnections, slot: u32, generation: u32) -> Socket {
        let socket = Socket { slot, generation };
        conns.insert(GrpcConnection::new(socket, 0));
        socket
    }

    #[test]
    fn deadlines_expire_in_time_order() {
        let (mut queue, mut conns) = (DeadlineQueue::default(), GrpcConnections::default());
        let sockets = [1, 2, 3].map(|slot| open_connection(&mut conns, slot, 9));
        for (socket, due_ms) in sockets.into_iter().zip([10, 20, 30]).rev() {
            queue.schedule(&mut conns, socket, due_ms);
        }
        assert_eq!(queue.next_deadline_ms(), Some(10));
        assert_eq!(queue.take_due(&mut conns, 9), None);
        assert_eq!(queue.take_due(&mut conns, 20), Some(sockets[0]));
        assert_eq!(queue.take_due(&mut conns, 20), Some(sockets[1]));
        assert_eq!(queue.take_due(&mut conns, 20), None);
    }

    #[test]
    fn earlier_deadline_replaces_later_deadline() {
        let (mut queue, mut conns) = (DeadlineQueue::default(), GrpcConnections::default());
        let socket = open_connection(&mut conns, 1, 1);
        queue.schedule(&mut conns, socket, 100);
        queue.schedule(&mut conns, socket, 40);
        queue.schedule(&mut conns, socket, 60);
        assert_eq!(queue.take_due(&mut conns, 50), Some(socket));
        queue.schedule(&mut conns, socket, 90);
        assert_eq!(queue.take_due(&mut conns, 95), Some(socket));
        assert_eq!(queue.take_due(&mut conns, 200), None, "the replaced deadline is stale");
    }

    #[test]
    fn connection_churn_keeps_the_deadline_heap_bounded() {
        let (mut queue, mut conns) = (DeadlineQueue::default(), GrpcConnections::default());
        let long_lived = open_connection(&mut conns, 0, 1);
        queue.schedule(&mut conns, long_lived, TWO_HOURS_MS);
        for generation in 1..100_000 {
            let socket = open_connection(&mut conns, 1, generation);
            queue.schedule(&mut conns, socket, TWO_HOURS_MS + u64::from(generation));
            conns.remove(socket);
            queue.mark_stale(&mut conns);
            assert!(queue.heap.len() <= 2 * STALE_MIN);
        }
        assert!(queue.heap.capacity() <= 4 * STALE_MIN);
        assert_eq!(queue.take_due(&mut conns, TWO_HOURS_MS), Some(long_lived));
    }

    /// The Go SDK sends a HealthCheck with a 3 s deadline every 5 s. Each one replaces the
    /// connection's idle deadline of two hours.
    #[test]
    fn frequent_call_deadlines_keep_the_deadline_heap_bounded() {
        let (mut queue, mut conns) = (DeadlineQueue::default(), GrpcConnections::default());
        let sockets: Vec<_> = (0..100).map(|slot| open_connection(&mut conns, slot, 1)).collect();
        for now_ms in (0..20 * TWO_HOURS_MS).step_by(5_000) {
            for socket in &sockets {
                queue.schedule(&mut conns, *socket, now_ms + 3_000);
            }
            while let Some(socket) = queue.take_due(&mut conns, now_ms + 3_000) {
                queue.schedule(&mut conns, socket, now_ms + TWO_HOURS_MS);
            }
            assert!(queue.heap.len() <= 2 * STALE_MIN + sockets.len());
        }
    }
}
