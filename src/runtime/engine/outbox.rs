//! Send buffers. A connection holds buffers only while it has data to send.
//!
//! Writes to a connection are collected in `queued`. When no send is pending, that buffer becomes
//! `in_flight`, which the kernel owns until the completion. Moving a `Vec` does not move its bytes,
//! so the pool may grow in the meantime.

use super::limits::{POOL_BYTES_MAX, POOLED_BUFFER_BYTES_MAX, SEND_BUFFER_BYTES};

#[derive(Default)]
pub(super) struct Outbox {
    /// The bytes being sent. They must not change before the send completes.
    pub in_flight: Vec<u8>,
    pub sent: usize,
    /// The bytes written since the current send started.
    pub queued: Vec<u8>,
}

impl Outbox {
    pub fn backlog(&self) -> usize {
        self.in_flight.len() - self.sent + self.queued.len()
    }
}

pub(super) struct OutboxPool {
    boxes: Vec<Outbox>,
    free: Vec<u32>,
    pool: Vec<Vec<u8>>,
    pool_bytes: usize,
    /// Total unsent bytes of all outboxes.
    outstanding: usize,
}

/// Maximum entries that `OutboxPool::boxes` keeps once all outboxes are free.
const IDLE_OUTBOXES_MAX: usize = 1_024;

impl OutboxPool {
    pub fn new() -> Self {
        Self {
            boxes: Vec::new(),
            free: Vec::new(),
            pool: Vec::new(),
            pool_bytes: 0,
            outstanding: 0,
        }
    }

    pub fn total_backlog(&self) -> usize {
        self.outstanding
    }

    pub fn acquire(&mut self) -> u32 {
        if let Some(index) = self.free.pop() {
            return index;
        }
        let index = u32::try_from(self.boxes.len()).expect("at most one per slot");
        self.boxes.push(Outbox::default());
        index
    }

    pub fn backlog(&self, index: u32) -> usize {
        self.boxes[index as usize].backlog()
    }

    /// Lets `write` append to the queued bytes. Returns the new backlog.
    pub fn write(&mut self, index: u32, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let outbox = &mut self.boxes[index as usize];
        if outbox.queued.capacity() == 0 {
            outbox.queued =
                self.pool.pop().unwrap_or_else(|| Vec::with_capacity(SEND_BUFFER_BYTES));
            self.pool_bytes = self.pool_bytes.saturating_sub(outbox.queued.capacity());
        }
        let before = outbox.queued.len();
        write(&mut outbox.queued);
        debug_assert!(outbox.queued.len() >= before, "what is queued is only appended to");
        self.outstanding += outbox.queued.len().saturating_sub(before);
        outbox.backlog()
    }

    /// The bytes to send next; `None` if there are none. They belong to the kernel until
    /// [`Self::record_sent`]. Must not be called while a send is pending.
    pub fn next_chunk(&mut self, index: u32) -> Option<&[u8]> {
        let outbox = &mut self.boxes[index as usize];
        if outbox.sent == outbox.in_flight.len() {
            let empty = std::mem::take(&mut outbox.in_flight);
            outbox.in_flight = std::mem::take(&mut outbox.queued);
            outbox.sent = 0;
            self.recycle(empty);
        }
        let outbox = &self.boxes[index as usize];
        let rest = &outbox.in_flight[outbox.sent..];
        (!rest.is_empty()).then_some(rest)
    }

    /// Records that the kernel has accepted `bytes`. Returns the remaining backlog.
    pub fn record_sent(&mut self, index: u32, bytes: usize) -> usize {
        let outbox = &mut self.boxes[index as usize];
        let bytes = bytes.min(outbox.in_flight.len() - outbox.sent);
        outbox.sent += bytes;
        self.outstanding -= bytes;
        outbox.backlog()
    }

    /// Discards the queued bytes. The buffer of a pending send stays until [`Self::release`].
    pub fn discard_queued(&mut self, index: u32) {
        let waiting = std::mem::take(&mut self.boxes[index as usize].queued);
        self.outstanding -= waiting.len();
        self.recycle(waiting);
    }

    /// Returns the buffers to the pool. No send may be pending.
    pub fn release(&mut self, index: u32) {
        let outbox = std::mem::take(&mut self.boxes[index as usize]);
        self.outstanding -= outbox.backlog();
        self.recycle(outbox.in_flight);
        self.recycle(outbox.queued);
        self.free.push(index);
        if self.free.len() == self.boxes.len() && self.boxes.len() > IDLE_OUTBOXES_MAX {
            self.boxes = Vec::new();
            self.free = Vec::new();
        }
    }

    pub fn free_pooled_buffers(&mut self) {
        self.pool = Vec::new();
        self.pool_bytes = 0;
    }

    fn recycle(&mut self, mut buffer: Vec<u8>) {
        let capacity = buffer.capacity();
        if capacity > 0
            && capacity <= POOLED_BUFFER_BYTES_MAX
            && self.pool_bytes + capacity <= POOL_BYTES_MAX
        {
            buffer.clear();
            self.pool_bytes += capacity;
            self.pool.push(buffer);
        }
    }

    #[cfg(test)]
    pub fn allocated_bytes(&self) -> usize {
        let spare: usize = self.pool.iter().map(Vec::capacity).sum();
        let queued: usize =
            self.boxes.iter().map(|b| b.in_flight.capacity() + b.queued.capacity()).sum();
        spare + queued + self.boxes.capacity() * size_of::<Outbox>() + self.free.capacity() * 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_during_a_send_go_into_the_next_send() {
        let mut pool = OutboxPool::new();
        let index = pool.acquire();
        assert_eq!(pool.write(index, |b| b.extend_from_slice(b"one")), 3);
        let first = pool.next_chunk(index).unwrap();
        let (first, length) = (first.as_ptr(), first.len());
        assert_eq!(length, 3);
        assert_eq!(pool.write(index, |b| b.extend_from_slice(b"four")), 7);
        assert_eq!(pool.record_sent(index, 1), 6);
        let second = pool.next_chunk(index).unwrap();
        let (second, length) = (second.as_ptr(), second.len());
        assert_eq!((second as usize, length), (first as usize + 1, 2));
        assert_eq!(pool.record_sent(index, 2), 4);
        assert_eq!(pool.next_chunk(index).unwrap().len(), 4);
        assert_eq!(pool.record_sent(index, 4), 0);
        assert!(pool.next_chunk(index).is_none());
        assert_eq!(pool.total_backlog(), 0);
        pool.release(index);
    }

    #[test]
    fn memory_is_released_after_a_burst() {
        let mut pool = OutboxPool::new();
        let taken: Vec<u32> = (0..20_000).map(|_| pool.acquire()).collect();
        for &index in &taken {
            pool.write(index, |b| b.extend_from_slice(&[7; 1_000]));
        }
        assert_eq!(pool.total_backlog(), 20_000_000);
        for &index in &taken {
            pool.release(index);
        }
        assert_eq!(pool.total_backlog(), 0);
        assert!(pool.allocated_bytes() < 600_000, "{}", pool.allocated_bytes());
    }
}
