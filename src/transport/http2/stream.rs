//! The open streams of a connection (RFC 9113, 5.1).
//! Client stream IDs only grow, so the list is sorted and lookup is a binary search. A stream is in
//! the list from its HEADERS frame until both sides have ended it or one has reset it.

use std::collections::VecDeque;

use super::flow::{ReceiveWindow, SendWindow};
use super::pending_memory::Chunk;

/// Minimum capacity of the stream list: one bidirectional stream and one unary call.
const CAPACITY_MIN: usize = 2;
/// A stream list above this capacity is shrunk as soon as three quarters of it are unused.
const SHRINK_THRESHOLD: usize = 16;

pub const LENGTH_UNKNOWN: u32 = u32::MAX;

pub const REMOTE_CLOSED: u8 = 1;
pub const LOCAL_CLOSED: u8 = 2;
/// The end of the response is queued behind pending DATA.
pub const END_QUEUED: u8 = 4;
pub const HEAD_SENT: u8 = 8;

#[derive(Debug, Clone, Copy)]
pub enum ResponseEnd<'a> {
    Open,
    Stream,
    Trailers(super::hpack::HeaderBlock<'a>),
}

#[derive(Debug)]
pub enum PendingEnd {
    Open,
    /// The response ends with the END_STREAM flag on its last DATA frame.
    Stream,
    OkTrailers,
    /// Custom trailers, already HPACK-encoded.
    Plain(Box<[u8]>),
}

/// Output that waits for flow control or the socket. It is held as shared slices, not copied.
#[derive(Debug)]
pub struct PendingOutput {
    pub chunks: VecDeque<Chunk>,
    pub bytes: usize,
    pub end: PendingEnd,
}

/// An HTTP/2 stream, with the state `C` that the layer above keeps for it.
#[derive(Debug)]
pub struct Stream<C> {
    pub id: u32,
    pub send: SendWindow,
    pub receive: ReceiveWindow,
    /// The bytes of the announced `content-length` still to be received, or [`LENGTH_UNKNOWN`].
    pub length_left: u32,
    /// A bit set of [`REMOTE_CLOSED`], [`LOCAL_CLOSED`], [`END_QUEUED`] and [`HEAD_SENT`].
    pub flags: u8,
    pub pending: Option<Box<PendingOutput>>,
    pub call: C,
}

impl<C> Stream<C> {
    pub fn has_flag(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    pub fn is_closed(&self) -> bool {
        self.has_flag(REMOTE_CLOSED) && self.has_flag(LOCAL_CLOSED)
    }
}

/// The open streams, oldest first.
#[derive(Debug)]
pub struct Streams<C> {
    list: Vec<Stream<C>>,
}

impl<C> Default for Streams<C> {
    fn default() -> Self {
        Self { list: Vec::new() }
    }
}

impl<C> Streams<C> {
    pub fn len(&self) -> usize {
        self.list.len()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The index of a stream in the list. It is valid until any stream is removed.
    pub fn position(&self, id: u32) -> Option<usize> {
        // Fast path: most responses are for the newest stream.
        match self.list.last() {
            Some(last) if last.id == id => Some(self.list.len() - 1),
            _ => self.list.binary_search_by_key(&id, |stream| stream.id).ok(),
        }
    }

    pub fn get_mut(&mut self, id: u32) -> Option<&mut Stream<C>> {
        self.position(id).map(|at| &mut self.list[at])
    }

    pub fn get(&self, id: u32) -> Option<&Stream<C>> {
        self.position(id).map(|at| &self.list[at])
    }

    pub fn at_mut(&mut self, position: usize) -> &mut Stream<C> {
        &mut self.list[position]
    }

    /// Adds a stream. Its ID must be higher than those of all open streams.
    pub fn open(&mut self, stream: Stream<C>) {
        debug_assert!(self.list.last().is_none_or(|last| last.id < stream.id));
        if self.list.capacity() == 0 {
            self.list.reserve_exact(CAPACITY_MIN);
        }
        self.list.push(stream);
    }

    pub fn remove(&mut self, position: usize) -> Stream<C> {
        let stream = self.list.remove(position);
        let capacity = self.list.capacity();
        if capacity > SHRINK_THRESHOLD && self.list.len() * 4 <= capacity {
            self.list.shrink_to(capacity / 2);
        }
        stream
    }

    pub fn shrink(&mut self) {
        if self.list.len() <= CAPACITY_MIN && self.list.capacity() > CAPACITY_MIN {
            self.list.shrink_to(CAPACITY_MIN);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Stream<C>> {
        self.list.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Stream<C>> {
        self.list.iter_mut()
    }

    pub fn take_all(&mut self) -> Vec<Stream<C>> {
        std::mem::take(&mut self.list)
    }

    pub fn heap_bytes(&self) -> usize {
        self.list.capacity() * size_of::<Stream<C>>()
    }
}

const RESET_LOCALLY: u32 = 1 << 31;

/// The last few closed streams. They tell a late in-flight frame from a peer's protocol error.
#[derive(Debug, Default, Clone, Copy)]
pub struct ClosedStreams {
    ids: [u32; 4],
    next: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClosedBy {
    /// The peer ended or reset the stream, so further frames are an error.
    Peer,
    /// The server reset the stream, so the peer's frames may still be in flight.
    Local,
    /// The stream is not among the recently closed ones.
    Unknown,
}

impl ClosedStreams {
    pub fn record_closed(&mut self, id: u32, by_us: bool) {
        self.ids[usize::from(self.next)] = if by_us { id | RESET_LOCALLY } else { id };
        self.next = (self.next + 1) % self.ids.len() as u8;
    }

    pub fn closed_by(&self, id: u32) -> ClosedBy {
        if self.ids.contains(&id) {
            ClosedBy::Peer
        } else if self.ids.contains(&(id | RESET_LOCALLY)) {
            ClosedBy::Local
        } else {
            ClosedBy::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_stream(id: u32) -> Stream<()> {
        Stream {
            id,
            send: SendWindow::new(0),
            receive: ReceiveWindow::default(),
            length_left: LENGTH_UNKNOWN,
            flags: 0,
            pending: None,
            call: (),
        }
    }

    #[test]
    fn remaining_streams_are_found_after_removals() {
        let mut streams = Streams::default();
        for id in (1..200).step_by(2) {
            streams.open(new_stream(id));
        }
        for id in (1..200).step_by(4) {
            let position = streams.position(id).unwrap();
            assert_eq!(streams.remove(position).id, id);
        }
        for id in 0..200 {
            let expected = id % 4 == 3;
            assert_eq!(streams.get_mut(id).is_some_and(|stream| stream.id == id), expected);
        }
    }

    #[test]
    fn capacity_is_released_after_a_burst() {
        let mut streams = Streams::default();
        for id in 0..256 {
            streams.open(new_stream(id));
        }
        while streams.len() > 1 {
            streams.remove(streams.len() - 1);
        }
        assert!(streams.list.capacity() <= SHRINK_THRESHOLD);
        streams.shrink();
        assert_eq!(streams.list.capacity(), CAPACITY_MIN);
    }
}
