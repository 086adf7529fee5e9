//! The slot table: the state of each connection, and which of its I/O operations are pending.

use super::limits::RING_SLOTS_MAX;
use std::mem::size_of;

/// Identifies a connection of this core by its slot and the slot's generation. A `Socket` may
/// outlive its connection: calls with an old generation have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Socket {
    /// The index `ring * slots per ring + index in the ring`, which is dense enough for an array.
    pub slot: u32,
    /// Distinguishes the connections that reuse a slot. Never 0.
    pub generation: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CloseCause {
    /// The peer finished sending; everything it sent before was delivered.
    PeerClosed,
    Reset,
    /// The kernel timed out the connection, or the peer was unreachable.
    TimedOut,
    /// The handler closed the connection.
    Requested,
    /// The unsent bytes exceeded `backlog_bytes_max`, because the peer did not read.
    BacklogFull,
    /// Receiving failed with this errno.
    ReceiveFailed(u16),
    /// Sending failed with this errno.
    SendFailed(u16),
}

/// The state of a slot. States advance in this order, and `Closing` returns to `Free`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[repr(u8)]
pub(super) enum State {
    #[default]
    Free,
    Open,
    /// The handler is done. The queued bytes and FIN are sent, then the peer's FIN is awaited.
    Draining,
    /// Like `Draining`, but the peer's FIN has arrived, so the socket closes once all is sent.
    DrainingLast,
    /// A temporary file descriptor is being created, to send FIN through it.
    Finishing,
    /// FIN has been sent; the peer's FIN is awaited.
    Finished,
    /// Pending io_uring requests are being cancelled. The socket closes when all have completed.
    Cancelling,
    /// No I/O is pending. The socket waits for its batch of closes, or the kernel is closing it.
    Closing,
}

/// The value of `SlotEntry::outbox` when no send buffer is attached.
pub(super) const NO_OUTBOX: u32 = u32::MAX;

#[derive(Debug, Clone, Copy)]
pub(super) struct SlotEntry {
    pub generation: u32,
    /// The index of the connection's send buffers, or [`NO_OUTBOX`] while it is idle.
    pub outbox: u32,
    pub state: State,
    pub receiving: bool,
    /// True if the receive request failed because no buffer was free. It will be resubmitted.
    pub unbuffered: bool,
    pub sending: bool,
    /// True while the socket is in the `dirty` list, because it has new bytes to send.
    pub is_dirty: bool,
    /// Sending has failed; the active receive will report the reason.
    pub write_failed: bool,
    /// Whether to close with a TCP reset, so that the kernel frees the data the peer has not read.
    pub reset: bool,
}

// At 16 bytes per entry, a million idle connections take 16 MB.
const _: () = assert!(size_of::<SlotEntry>() <= 16);

impl SlotEntry {
    const FREE: Self = Self {
        generation: 0,
        outbox: NO_OUTBOX,
        state: State::Free,
        receiving: false,
        unbuffered: false,
        sending: false,
        is_dirty: false,
        write_failed: false,
        reset: false,
    };
}

/// Entries are allocated in chunks of this size, when a slot in the chunk is first used.
const CHUNK_ENTRIES: u32 = 512;
const _: () = assert!(RING_SLOTS_MAX.is_multiple_of(CHUNK_ENTRIES));

pub(super) struct SlotTable {
    chunks: Vec<Option<Box<[SlotEntry; CHUNK_ENTRIES as usize]>>>,
    generation: u32,
}

impl SlotTable {
    pub fn new() -> Self {
        Self { chunks: Vec::new(), generation: 0 }
    }

    pub fn open(&mut self, slot: u32) -> Socket {
        let chunk = (slot / CHUNK_ENTRIES) as usize;
        if self.chunks.len() <= chunk {
            self.chunks.resize_with(chunk + 1, || None);
        }
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        let generation = self.generation;
        let chunk = self.chunks[chunk]
            .get_or_insert_with(|| Box::new([SlotEntry::FREE; CHUNK_ENTRIES as usize]));
        let entry = &mut chunk[(slot % CHUNK_ENTRIES) as usize];
        assert!(entry.state == State::Free, "the kernel gave out a slot that is still in use");
        *entry = SlotEntry { generation, state: State::Open, ..SlotEntry::FREE };
        Socket { slot, generation }
    }

    /// Returns the connection's entry, even while closing; `None` if the slot was freed or reused.
    pub fn get(&mut self, socket: Socket) -> Option<&mut SlotEntry> {
        let chunk = self.chunks.get_mut((socket.slot / CHUNK_ENTRIES) as usize)?.as_mut()?;
        let entry = &mut chunk[(socket.slot % CHUNK_ENTRIES) as usize];
        (entry.generation == socket.generation && entry.state != State::Free).then_some(entry)
    }

    pub fn get_if_open(&mut self, socket: Socket) -> Option<&mut SlotEntry> {
        self.get(socket).filter(|entry| entry.state == State::Open)
    }

    pub fn free(&mut self, socket: Socket) {
        if let Some(entry) = self.get(socket) {
            debug_assert!(!entry.receiving && !entry.sending && entry.outbox == NO_OUTBOX);
            entry.state = State::Free;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_generation_finds_no_entry() {
        let mut table = SlotTable::new();
        let first = table.open(1_000);
        assert!(table.get_if_open(first).is_some());
        table.free(first);
        assert!(table.get(first).is_none());
        let second = table.open(1_000);
        assert_ne!(first, second);
        assert!(table.get(first).is_none());
        assert!(table.get(second).is_some());
        assert!(table.get(Socket { slot: 5_000_000, generation: 1 }).is_none());
    }
}
