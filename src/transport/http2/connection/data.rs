//! DATA frames: flow control, padding, and bodies delivered in chunks (RFC 9113, 6.1).

use super::*;
use crate::http2::stream::{ClosedBy, LENGTH_UNKNOWN, REMOTE_CLOSED};

impl<C: Default> Connection<C> {
    /// Validates the header of a DATA frame. [`Connection::read_data`] handles the payload.
    pub(super) fn begin_data_frame<'i>(
        &mut self,
        frame: &Frame,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let id = frame.stream;
        if id == 0 || id.is_multiple_of(2) || id > self.last_stream {
            return Err(Reason::Protocol);
        }
        if !self.receive.try_consume(frame.bytes, limits::CONNECTION_WINDOW_BYTES) {
            return Err(Reason::FlowControl);
        }
        if let Some(credit) = self.receive.take_window_update(limits::CONNECTION_WINDOW_BYTES) {
            frame::write_window_update(out, 0, credit);
        }
        let padded = frame.has_flag(frame::PADDED);
        if padded && frame.bytes == 0 {
            return Err(Reason::FrameSize);
        }
        let end = frame.has_flag(frame::END_STREAM);
        self.data = PartialDataFrame {
            stream: id,
            left: frame.bytes as u16,
            pad: 0,
            flags: DATA_OPEN
                | if padded { DATA_PAD_PENDING } else { 0 }
                | if end { DATA_END } else { 0 },
        };
        let Some(stream) = self.streams.get_mut(id) else {
            return self.on_closed_stream_data(id, core).map(|()| None);
        };
        if stream.has_flag(REMOTE_CLOSED) {
            self.data.flags |= DATA_DISCARD;
            return self.reset_on_error(id, ErrorCode::StreamClosed, core, out);
        }
        if !stream.receive.try_consume(frame.bytes, limits::STREAM_WINDOW_BYTES) {
            self.data.flags |= DATA_DISCARD;
            return self.reset_on_error(id, ErrorCode::FlowControl, core, out);
        }
        if !end && let Some(credit) = stream.receive.take_window_update(limits::STREAM_WINDOW_BYTES)
        {
            frame::write_window_update(out, id, credit);
        }
        Ok(None)
    }

    /// Discards DATA for a closed stream. It is a connection error if the peer ended the stream.
    fn on_closed_stream_data(&mut self, id: u32, core: &mut Core) -> Result<(), Reason> {
        if self.closed_streams.closed_by(id) == ClosedBy::Peer {
            return Err(Reason::StreamClosed);
        }
        self.data.flags |= DATA_DISCARD;
        core.counters.frames_late += 1;
        self.limiter.take_token(FrameClass::Idle, core.now_ms)
    }

    pub(super) fn read_data<'i>(
        &mut self,
        input: &mut &'i [u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if self.data.flags & DATA_PAD_PENDING != 0 {
            let Some((pad, rest)) = input.split_first() else { return Ok(None) };
            *input = rest;
            if u16::from(*pad) >= self.data.left {
                return Err(Reason::Protocol);
            }
            self.data.pad = *pad;
            self.data.left -= 1 + u16::from(*pad);
            self.data.flags &= !DATA_PAD_PENDING;
        }
        let first = self.data.flags & DATA_STARTED == 0;
        let remaining = usize::from(self.data.left);
        let bytes = remaining.min(input.len());
        let (chunk, rest) = input.split_at(bytes);
        let nothing_new = bytes == 0 && remaining > 0;
        if nothing_new {
            return Ok(None);
        }
        *input = rest;
        self.data.left -= bytes as u16;
        let event = if first || bytes > 0 {
            self.data.flags |= DATA_STARTED;
            let frame_bytes = first.then_some(remaining);
            self.deliver_data_chunk(chunk, frame_bytes, core, out)?
        } else {
            None
        };
        if self.data.left == 0 {
            let pad = usize::from(self.data.pad).min(input.len());
            *input = &input[pad..];
            self.data.pad -= pad as u8;
            if self.data.pad == 0 {
                self.data.flags = 0;
                self.flags &= !INPUT_INCOMPLETE;
            }
        }
        Ok(event)
    }

    /// Delivers a chunk of a DATA frame's payload, and signals the end of the request after the
    /// last one. `frame_bytes` is the frame's total data size, given only with its first chunk.
    fn deliver_data_chunk<'i>(
        &mut self,
        chunk: &'i [u8],
        frame_bytes: Option<usize>,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if self.data.flags & DATA_DISCARD != 0 {
            return Ok(None);
        }
        let id = self.data.stream;
        let end_flag = self.data.flags & DATA_END != 0;
        let end = end_flag && self.data.left == 0;
        if frame_bytes == Some(0) && !end {
            self.limiter.take_token(FrameClass::EmptyData, core.now_ms)?;
            return Ok(None);
        }
        let Some(stream) = self.streams.get_mut(id) else {
            // The application reset the stream between two chunks of this frame.
            return Ok(None);
        };
        if let Some(bytes) = frame_bytes
            && stream.length_left != LENGTH_UNKNOWN
        {
            match (stream.length_left as usize).checked_sub(bytes) {
                Some(left) if !end_flag || left == 0 => stream.length_left = left as u32,
                _ => {
                    self.data.flags |= DATA_DISCARD;
                    return self.reset_on_error(id, ErrorCode::Protocol, core, out);
                }
            }
        }
        if end {
            stream.flags |= REMOTE_CLOSED;
            self.unfinished -= 1;
        }
        let closed = stream.is_closed();
        if closed {
            self.remove_stream(id, false, core);
            return Ok(None);
        }
        Ok(Some(Event::Data { stream: id, bytes: chunk, end }))
    }
}
