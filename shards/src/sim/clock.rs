//! The clock of the simulation: a queue of future events.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Events ordered by time. Events of the same millisecond keep the order in which they were added.
#[derive(Debug)]
pub struct Clock<E> {
    pub now_ms: u64,
    sequence: u64,
    heap: BinaryHeap<Entry<E>>,
}

#[derive(Debug)]
struct Entry<E> {
    at_ms: u64,
    sequence: u64,
    event: E,
}

impl<E> Default for Clock<E> {
    fn default() -> Self {
        Self { now_ms: 0, sequence: 0, heap: BinaryHeap::new() }
    }
}

impl<E> Clock<E> {
    /// Schedules an event for `at_ms`, or for the current time if `at_ms` is in the past.
    pub fn push(&mut self, at_ms: u64, event: E) {
        self.sequence += 1;
        self.heap.push(Entry { at_ms: at_ms.max(self.now_ms), sequence: self.sequence, event });
    }

    /// Removes the next event that is due by `until_ms`, and advances the clock to its time.
    pub fn next_event(&mut self, until_ms: u64) -> Option<E> {
        if self.heap.peek()?.at_ms > until_ms {
            self.now_ms = until_ms;
            return None;
        }
        let entry = self.heap.pop()?;
        self.now_ms = entry.at_ms;
        Some(entry.event)
    }
}

impl<E> Ord for Entry<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at_ms, other.sequence).cmp(&(self.at_ms, self.sequence))
    }
}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for Entry<E> {}
