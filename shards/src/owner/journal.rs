//! The journal: an ordered log of recent changes to one core's services and, on the Raft core, to
//! configs.
//!
//! A journal exists only while it has readers, plus a minute so that they can reconnect without
//! missing events. A reader long-polls for the events after its position. Nothing is queued per
//! reader: a reader that is too slow finds its position overwritten, and gets `is_lost`.

use crate::key::Core;
use crate::limits::{
    INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX, JOURNAL_BYTES_MAX, JOURNAL_EVENTS_MAX,
    JOURNAL_HOLD_MS, JOURNAL_PAGE_BYTES_MAX, JOURNAL_READERS_MAX, JOURNAL_RETENTION_MS,
};
use crate::message::event::{Event, EventPage, EventsRequest, Position};
use crate::message::waiter::Waiter;
use std::collections::VecDeque;
use std::sync::Arc;

#[derive(Debug)]
pub struct Journal {
    id: u64,
    events: VecDeque<Arc<Event>>,
    /// Sequence number of the oldest event.
    first_number: u64,
    bytes: usize,
    pending_reads: Vec<PendingRead>,
    /// True if a pending read may be ready to complete.
    is_due: bool,
    /// Monotonic time at which the journal was last read.
    last_read_ms: u64,
}

#[derive(Debug)]
struct PendingRead {
    from: Core,
    waiter: Waiter,
    read: EventsRequest,
    until_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub struct ReaderLimitError;

impl Journal {
    /// Creates a journal. `id` must be new, so that positions in earlier journals are rejected.
    pub fn new(id: u64) -> Self {
        Self {
            id,
            events: VecDeque::new(),
            first_number: 0,
            bytes: 0,
            pending_reads: Vec::new(),
            is_due: false,
            last_read_ms: 0,
        }
    }

    fn end_position(&self) -> Position {
        Position { journal: self.id, number: self.first_number + self.events.len() as u64 }
    }

    pub fn append(&mut self, event: Event) {
        self.bytes += event.size_bytes();
        self.events.push_back(Arc::new(event));
        while self.events.len() > JOURNAL_EVENTS_MAX || self.bytes > JOURNAL_BYTES_MAX {
            let Some(oldest) = self.events.pop_front() else { break };
            self.bytes -= oldest.size_bytes();
            self.first_number += 1;
        }
        self.is_due = !self.pending_reads.is_empty();
    }

    /// Returns a page of events, or `None` if the read must wait for an event.
    pub fn read(
        &mut self,
        now_ms: u64,
        (from, waiter): (Core, Waiter),
        mut read: EventsRequest,
    ) -> Result<Option<EventPage>, ReaderLimitError> {
        self.last_read_ms = now_ms;
        let page = self.read_page(&read);
        let is_at_end = read.after.is_some() && page.next == self.end_position();
        if !page.events.is_empty() || page.is_lost || !is_at_end {
            return Ok(Some(page));
        }
        if self.pending_reads.len() >= JOURNAL_READERS_MAX {
            return Err(ReaderLimitError);
        }
        read.after = Some(page.next);
        self.pending_reads.push(PendingRead {
            from,
            waiter,
            read,
            until_ms: now_ms + JOURNAL_HOLD_MS,
        });
        Ok(None)
    }

    fn read_page(&self, read: &EventsRequest) -> EventPage {
        let end = self.end_position();
        let empty = |is_lost| EventPage { events: Vec::new(), next: end, is_lost };
        let Some(after) = read.after else { return empty(false) };
        if after.journal != self.id || !(self.first_number..=end.number).contains(&after.number) {
            return empty(true);
        }
        let (mut events, mut next, mut bytes) = (Vec::new(), after, 0);
        let unread = self.events.range((after.number - self.first_number) as usize..);
        for event in unread.take(INSPECTION_VISITS_MAX) {
            next.number += 1;
            if read.filter.matches(event) {
                bytes += event.size_bytes();
                events.push(Arc::clone(event));
            }
            if events.len() >= INSPECTION_ROWS_MAX || bytes >= JOURNAL_PAGE_BYTES_MAX {
                break;
            }
        }
        EventPage { events, next, is_lost: false }
    }

    /// Cancels a read. It completes immediately, since every request needs a reply.
    pub fn cancel_read(&mut self, waiter: Waiter) {
        for pending in self.pending_reads.iter_mut().filter(|pending| pending.waiter == waiter) {
            (pending.until_ms, self.is_due) = (0, true);
        }
    }

    pub fn event_count(&self) -> usize {
        self.events.len()
    }

    pub fn may_have_replies(&self) -> bool {
        self.is_due
    }

    /// Removes the pending reads that have new events or have timed out, and returns their replies.
    pub fn take_replies(&mut self, now_ms: u64) -> Vec<(Core, Waiter, EventPage)> {
        self.is_due = false;
        let mut replies = Vec::new();
        for mut pending in std::mem::take(&mut self.pending_reads) {
            let page = self.read_page(&pending.read);
            if page.events.is_empty() && !page.is_lost && now_ms < pending.until_ms {
                // Advance the read's position, so that filtered-out events are not scanned again.
                self.is_due |= page.next != self.end_position();
                pending.read.after = Some(page.next);
                self.pending_reads.push(pending);
            } else {
                replies.push((pending.from, pending.waiter, page));
            }
        }
        replies
    }

    /// Marks timed-out reads as due; call it once a second. Returns false if the journal is unused.
    pub fn tick_and_check_in_use(&mut self, now_ms: u64) -> bool {
        self.is_due |= self.pending_reads.iter().any(|pending| pending.until_ms <= now_ms);
        !self.pending_reads.is_empty() || now_ms < self.last_read_ms + JOURNAL_RETENTION_MS
    }
}

#[cfg(test)]
mod tests;
