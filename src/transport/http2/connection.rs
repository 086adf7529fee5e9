//! One connection, server side, as a synchronous state machine: bytes in, frames out (RFC 9113).
//!
//! The caller passes the received bytes to [`Connection::next_event`] until it returns `None`. It
//! handles each event before fetching the next, so it can write responses in between.
//!
//! Invariants:
//! * every byte is parsed once;
//! * only incomplete frames other than DATA and incomplete header blocks are buffered;
//! * an idle connection has no buffer;
//! * one call's work is bounded by the caller's receive buffer (16 KiB, about 1,800 frames).

mod control;
mod data;
mod deadline;
mod head;
mod partial;
mod send;

use partial::PartialInput;
pub use send::{Body, SendResult};

use super::abuse::{FrameClass, FrameLimiter};
use super::core::Core;
use super::error::{Closed, ErrorCode, Reason};
use super::flow::{ReceiveWindow, SendWindow};
use super::frame::{self, FRAME_BYTES_MAX, Frame, FrameKind, HEAD_BYTES, PREFACE};
use super::hpack;
use super::limits;
use super::settings;
use super::stream::{ClosedStreams, Stream, Streams};

#[derive(Debug, PartialEq, Eq)]
pub enum Event<'i, C> {
    /// A valid request head, stored in [`Core::head`]. The new stream's state is `C::default()`.
    Head {
        stream: u32,
        /// The request has no body.
        end: bool,
    },
    /// A part of a body. Borrows the input.
    Data {
        stream: u32,
        /// The bytes; empty if only the end was received.
        bytes: &'i [u8],
        end: bool,
    },
    /// The stream was reset, either by the peer or by this server because of the peer's error.
    Reset { stream: u32, call: C },
}

/// An incomplete DATA frame: its payload is passed on as it arrives.
#[derive(Debug, Default, Clone, Copy)]
struct PartialDataFrame {
    stream: u32,
    left: u16,
    pad: u8,
    flags: u8,
}

/// Set while the first byte of a padded DATA payload, the padding length, has not arrived.
const DATA_PAD_PENDING: u8 = 1;
const DATA_END: u8 = 2;
const DATA_DISCARD: u8 = 4;
const DATA_OPEN: u8 = 8;
/// Set once at least one chunk of the DATA payload, possibly empty, has been delivered.
const DATA_STARTED: u8 = 16;

const PREFACE_DONE: u8 = 24;

const SETTINGS_SEEN: u8 = 1;
const SETTINGS_ACKED: u8 = 2;
const GOING_AWAY: u8 = 4;
const CLOSED: u8 = 8;
const PING_SENT: u8 = 16;
/// Set while a frame or header block is incomplete; `incomplete_since_ms` holds the start time.
const INPUT_INCOMPLETE: u8 = 32;
/// Output has been blocked since `blocked_since_ms`.
const OUTPUT_BLOCKED: u8 = 64;

/// The server side of one HTTP/2 connection. `C` is the upper layer's per-stream state.
pub struct Connection<C> {
    streams: Streams<C>,
    table: hpack::Table,
    encoder: hpack::Encoder,
    partial: Option<Box<PartialInput>>,
    data: PartialDataFrame,
    limiter: FrameLimiter,
    closed_streams: ClosedStreams,
    send: SendWindow,
    receive: ReceiveWindow,
    /// The initial window of new streams, set by the peer.
    peer_window: u32,
    last_stream: u32,
    opened_ms: u32,
    last_input_ms: u32,
    incomplete_since_ms: u32,
    blocked_since_ms: u32,
    pending_bytes: u32,
    /// Output bytes that the caller has flushed but the socket has not accepted yet.
    backlog: u32,
    unfinished: u16,
    preface: u8,
    flags: u8,
}

impl<C: Default> Connection<C> {
    pub fn new(now_ms: u32) -> Self {
        Self {
            streams: Streams::default(),
            table: hpack::Table::default(),
            encoder: hpack::Encoder::default(),
            partial: None,
            data: PartialDataFrame::default(),
            limiter: FrameLimiter::new(now_ms),
            closed_streams: ClosedStreams::default(),
            send: SendWindow::new(limits::WINDOW_BYTES_INITIAL),
            receive: ReceiveWindow::default(),
            peer_window: limits::WINDOW_BYTES_INITIAL,
            last_stream: 0,
            opened_ms: now_ms,
            last_input_ms: now_ms,
            incomplete_since_ms: 0,
            blocked_since_ms: 0,
            pending_bytes: 0,
            backlog: 0,
            unfinished: 0,
            preface: 0,
            flags: 0,
        }
    }

    /// Sends the server's SETTINGS without waiting for the client's preface, as Nacos does.
    pub fn send_preface(&mut self, core: &Core, out: &mut Vec<u8>) {
        settings::write_server_settings(out, core.limits.streams_max);
        let more = limits::CONNECTION_WINDOW_BYTES - limits::WINDOW_BYTES_INITIAL;
        frame::write_window_update(out, 0, more);
    }

    pub fn has_partial_input(&self) -> bool {
        self.flags & INPUT_INCOMPLETE != 0
    }

    pub fn unfinished_requests(&self) -> usize {
        usize::from(self.unfinished)
    }

    pub fn pending_bytes(&self) -> usize {
        self.pending_bytes as usize
    }

    pub fn streams(&self) -> &Streams<C> {
        &self.streams
    }

    pub fn streams_mut(&mut self) -> &mut Streams<C> {
        &mut self.streams
    }

    /// Heap bytes of this connection, excluding pending output.
    pub fn heap_bytes(&self) -> usize {
        let partial = self.partial.as_ref().map_or(0, |partial| {
            size_of::<PartialInput>() + partial.frame.capacity() + partial.block.capacity()
        });
        self.streams.heap_bytes() + self.table.heap_bytes() + partial
    }

    /// Releases the per-core resources, and yields the streams' data. Must be the last call.
    pub fn release(&mut self, core: &mut Core) -> impl Iterator<Item = (u32, C)> + use<C> {
        self.flags |= CLOSED;
        self.table.release(&mut core.atoms);
        self.partial = None;
        self.unfinished = 0;
        let mut streams = self.streams.take_all();
        streams.iter_mut().for_each(|stream| self.discard_pending(stream, core));
        streams.into_iter().map(|stream| (stream.id, stream.call))
    }

    /// Parses the next event and advances `input`. Returns `None` when the input is exhausted.
    ///
    /// Appends responses to control frames to `out`. After an error `out` ends with a GOAWAY, and
    /// the rest of the input must be dropped.
    pub fn next_event<'i>(
        &mut self,
        input: &mut &'i [u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Closed> {
        if self.flags & CLOSED != 0 {
            return Err(Closed { reason: Reason::Protocol });
        }
        self.parse_next_event(input, core, out).map_err(|reason| self.close(reason, core, out))
    }

    fn parse_next_event<'i>(
        &mut self,
        input: &mut &'i [u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        self.last_input_ms = core.now_ms;
        self.flags &= !PING_SENT; // Any input proves that the peer is alive.
        if self.preface < PREFACE_DONE {
            self.read_preface(input)?;
        }
        loop {
            if self.data.flags & DATA_OPEN != 0
                && let Some(event) = self.read_data(input, core, out)?
            {
                return Ok(Some(event));
            }
            if input.is_empty() {
                self.update_partial_input_timer(core.now_ms);
                return Ok(None);
            }
            let event = match self.partial.as_ref().is_some_and(|p| !p.frame.is_empty()) {
                true => self.complete_partial_frame(input, core, out)?,
                false => self.read_frame(input, core, out)?,
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }

    fn read_preface(&mut self, input: &mut &[u8]) -> Result<(), Reason> {
        let expected = &PREFACE[usize::from(self.preface)..];
        let bytes = expected.len().min(input.len());
        if input[..bytes] != expected[..bytes] {
            return Err(Reason::BadPreface);
        }
        self.preface += bytes as u8;
        *input = &input[bytes..];
        Ok(())
    }

    /// Handles the frame at the start of `input`, or buffers it if it is incomplete.
    fn read_frame<'i>(
        &mut self,
        input: &mut &'i [u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let Some(frame) = Frame::parse(input) else {
            self.buffer_partial_frame(input);
            return Ok(None);
        };
        self.check_frame(&frame)?;
        let total = HEAD_BYTES + frame.bytes;
        if frame.kind == FrameKind::Data {
            *input = &input[HEAD_BYTES..];
            self.begin_data_frame(&frame, core, out)
        } else if input.len() < total {
            self.buffer_partial_frame(input);
            Ok(None)
        } else {
            let payload = &input[HEAD_BYTES..total];
            *input = &input[total..];
            self.handle_frame(&frame, payload, core, out)
        }
    }

    /// Validates a frame as far as possible from its header alone.
    fn check_frame(&mut self, frame: &Frame) -> Result<(), Reason> {
        if self.flags & SETTINGS_SEEN == 0
            && (frame.kind != FrameKind::Settings || frame.has_flag(frame::ACK))
        {
            return Err(Reason::Protocol);
        }
        if frame.bytes > FRAME_BYTES_MAX {
            return Err(Reason::FrameSize);
        }
        // No other frame may come between the parts of a header block (RFC 9113, 4.3).
        let block = self.partial.as_ref().map_or(0, |partial| partial.block_stream);
        let expected = frame.kind == FrameKind::Continuation && frame.stream == block;
        if block != 0 && !expected { Err(Reason::Protocol) } else { Ok(()) }
    }

    fn handle_frame<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if self.partial.is_none() {
            self.flags &= !INPUT_INCOMPLETE;
        }
        match frame.kind {
            FrameKind::Headers => self.on_headers(frame, payload, core, out),
            FrameKind::Continuation => self.on_continuation(frame, payload, core, out),
            FrameKind::RstStream => self.on_rst_stream(frame, payload, core),
            FrameKind::WindowUpdate => self.on_window_update(frame, payload, core, out),
            FrameKind::Priority => self.on_priority(frame, payload, core, out),
            FrameKind::Settings => self.on_settings(frame, payload, core, out).map(|()| None),
            FrameKind::Ping => self.on_ping(frame, payload, core, out).map(|()| None),
            FrameKind::GoAway => self.on_go_away(frame, payload, core).map(|()| None),
            FrameKind::Unknown => {
                self.limiter.take_token(FrameClass::Idle, core.now_ms).map(|()| None)
            }
            FrameKind::PushPromise | FrameKind::Data => Err(Reason::Protocol),
        }
    }

    fn update_partial_input_timer(&mut self, now_ms: u32) {
        let waiting = self.partial.is_some() || self.data.flags & DATA_OPEN != 0;
        if !waiting {
            self.flags &= !INPUT_INCOMPLETE;
        } else if self.flags & INPUT_INCOMPLETE == 0 {
            self.flags |= INPUT_INCOMPLETE;
            self.incomplete_since_ms = now_ms;
        }
    }

    /// Writes a GOAWAY, counts the close reason in the metrics, and accepts no more input.
    fn close(&mut self, reason: Reason, core: &mut Core, out: &mut Vec<u8>) -> Closed {
        self.flags |= CLOSED;
        core.counters.record_close(reason);
        frame::write_go_away(out, self.last_stream, reason.code(), reason.name());
        Closed { reason }
    }

    fn reset_on_error(
        &mut self,
        id: u32,
        code: ErrorCode,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'static, C>>, Reason> {
        frame::write_reset(out, id, code);
        core.counters.streams_reset_by_us += 1;
        let call = self.remove_stream(id, true, core);
        self.limiter.take_token(FrameClass::Provoked, core.now_ms)?;
        Ok(call.map(|call| Event::Reset { stream: id, call }))
    }

    /// Removes a stream in any state, and remembers which side ended it.
    fn remove_stream(&mut self, id: u32, by_us: bool, core: &mut Core) -> Option<C> {
        self.closed_streams.record_closed(id, by_us);
        let position = self.streams.position(id)?;
        Some(self.remove_stream_at(position, core).call)
    }

    fn remove_stream_at(&mut self, position: usize, core: &mut Core) -> Stream<C> {
        let mut stream = self.streams.remove(position);
        if !stream.has_flag(super::stream::REMOTE_CLOSED) {
            self.unfinished -= 1;
        }
        if stream.pending.is_some() {
            self.discard_pending(&mut stream, core);
        }
        stream
    }
}
