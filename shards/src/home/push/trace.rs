//! A trace of this core's recent pushes and their outcomes, for operators.
//!
//! Recording writes a few words to a ring buffer, with no lookups and no allocation once the ring
//! is full. Acks are separate events, matched with their pushes when the trace is read. Topics are
//! hashed to rings, so a busy topic can overwrite only the events of the few others in its ring.
//! Each ring counts overwritten events; a subscriber's *last* push is read from its subscription.

use crate::limits::{TRACE_RING_EVENTS, TRACE_RINGS};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum TraceEvent {
    /// This revision was sent in the response to a subscribe request.
    Responded,
    Sent,
    Acknowledged,
    /// The client responded to the push with an error.
    Rejected,
    TimedOut,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceEntry {
    /// The hash of the service's or config's name.
    pub topic: u64,
    /// Revision that was pushed; 0 for configs, whose notifications contain none.
    pub revision: u64,
    pub unix_ms: u64,
    /// The timestamp in the connection's id. Distinguishes connections that used the same slot.
    pub conn_id_ms: u64,
    pub slot: u32,
    /// The push's request number (low 29 bits), followed by the event kind.
    number: u32,
}

const _: () = assert!(size_of::<TraceEntry>() == 40, "rings are sized by it");

/// Total size of one core's trace ring buffers when they are full.
pub const TRACE_BYTES_MAX: usize = TRACE_RINGS * TRACE_RING_EVENTS * size_of::<TraceEntry>();

const _: () = assert!(TRACE_BYTES_MAX <= 704 * 1_024, "the budget of a core");

const KIND_BITS: u32 = 3;

impl TraceEntry {
    /// Low bits of the push's request number.
    pub fn request_number(&self) -> u32 {
        self.number >> KIND_BITS
    }

    pub fn kind(&self) -> TraceEvent {
        match self.number & ((1 << KIND_BITS) - 1) {
            0 => TraceEvent::Responded,
            1 => TraceEvent::Sent,
            2 => TraceEvent::Acknowledged,
            3 => TraceEvent::Rejected,
            _ => TraceEvent::TimedOut,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct EventData {
    pub kind: TraceEvent,
    pub revision: u64,
    pub unix_ms: u64,
    pub conn_id_ms: u64,
    pub slot: u32,
    pub number: u32,
}

#[derive(Debug, Default)]
struct Ring {
    events: Vec<TraceEntry>,
    written: u64,
}

/// The push events of one core. Each ring buffer allocates its memory on its first event.
#[derive(Debug)]
pub struct Trace {
    rings: Box<[Ring]>,
    /// Number of events that have been overwritten in all ring buffers since startup.
    pub lost: u64,
}

impl Default for Trace {
    fn default() -> Self {
        let rings = std::iter::repeat_with(Ring::default).take(TRACE_RINGS).collect();
        Self { rings, lost: 0 }
    }
}

impl Trace {
    /// Records an event; takes about 5 ns.
    pub fn record(&mut self, topic: u64, data: EventData) {
        let number = data.number << KIND_BITS | data.kind as u32;
        let EventData { revision, unix_ms, conn_id_ms, slot, .. } = data;
        let event = TraceEntry { topic, revision, unix_ms, conn_id_ms, slot, number };
        let ring = &mut self.rings[ring_index(topic)];
        if ring.events.len() < TRACE_RING_EVENTS {
            ring.events.push(event);
        } else {
            ring.events[(ring.written % TRACE_RING_EVENTS as u64) as usize] = event;
            self.lost += 1;
        }
        ring.written += 1;
    }

    pub fn events(&self, topic: u64) -> impl Iterator<Item = &TraceEntry> {
        let ring = &self.rings[ring_index(topic)];
        let oldest = (ring.written % TRACE_RING_EVENTS as u64) as usize;
        let (new, old) = ring.events.split_at(oldest.min(ring.events.len()));
        old.iter().chain(new).filter(move |event| event.topic == topic)
    }

    pub fn overwritten_count(&self, topic: u64) -> u64 {
        let ring = &self.rings[ring_index(topic)];
        ring.written - ring.events.len() as u64
    }

    /// Bytes allocated now: at most [`TRACE_BYTES_MAX`], plus a few words for each ring.
    pub fn allocated_bytes(&self) -> usize {
        self.rings.iter().map(|ring| ring.events.capacity() * size_of::<TraceEntry>()).sum()
    }
}

fn ring_index(topic: u64) -> usize {
    (topic % TRACE_RINGS as u64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event_data(kind: TraceEvent, number: u32) -> EventData {
        let unix_ms = 1_700_000_000_000 + u64::from(number);
        EventData { kind, revision: 7, unix_ms, conn_id_ms: 42, slot: 3, number }
    }

    #[test]
    fn trace_events_are_returned_in_order_with_all_fields() {
        let mut trace = Trace::default();
        let all = [
            TraceEvent::Responded,
            TraceEvent::Sent,
            TraceEvent::Acknowledged,
            TraceEvent::Rejected,
            TraceEvent::TimedOut,
        ];
        for (number, kind) in (0..).zip(all) {
            trace.record(9, event_data(kind, number));
        }
        let found: Vec<_> = trace.events(9).map(|e| (e.request_number(), e.kind())).collect();
        assert_eq!(found, (0..).zip(all).collect::<Vec<_>>());
        let event = trace.events(9).next().unwrap();
        assert_eq!((event.revision, event.conn_id_ms, event.slot), (7, 42, 3));
        assert_eq!(trace.events(9 + TRACE_RINGS as u64).count(), 0, "another topic of the ring");
    }

    #[test]
    fn busy_topic_overwrites_only_its_own_trace_ring_and_memory_is_bounded() {
        let mut trace = Trace::default();
        assert_eq!(trace.allocated_bytes(), 0, "an unused trace allocates nothing");
        trace.record(1, event_data(TraceEvent::Sent, 1));
        let count = TRACE_RING_EVENTS as u32 * 3 + 5;
        for number in 0..count {
            trace.record(2, event_data(TraceEvent::Sent, number));
        }
        assert_eq!(trace.events(1).count(), 1);
        let left: Vec<u32> = trace.events(2).map(TraceEntry::request_number).collect();
        assert_eq!(left, (count - TRACE_RING_EVENTS as u32..count).collect::<Vec<_>>());
        assert_eq!(trace.overwritten_count(2), u64::from(count) - TRACE_RING_EVENTS as u64);
        assert_eq!((trace.overwritten_count(1), trace.lost), (0, trace.overwritten_count(2)));
        for topic in 0..4 * TRACE_RINGS as u64 {
            for number in 0..TRACE_RING_EVENTS as u32 {
                trace.record(topic, event_data(TraceEvent::Sent, number));
            }
        }
        assert_eq!(trace.allocated_bytes(), TRACE_BYTES_MAX);
    }
}
