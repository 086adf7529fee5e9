//! HEADERS and CONTINUATION: header blocks become requests or trailers (RFC 9113, 6.2, 6.10 and 8).

use super::*;
use crate::http2::hpack::HpackError;
use crate::http2::hpack::fields::HeadError;
use crate::http2::stream::{ClosedBy, LENGTH_UNKNOWN, REMOTE_CLOSED};

impl<C: Default> Connection<C> {
    pub(super) fn on_headers<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let id = frame.stream;
        if id == 0 || id.is_multiple_of(2) {
            return Err(Reason::Protocol);
        }
        let mut block = payload;
        if frame.has_flag(frame::PADDED) {
            let (pad, rest) = block.split_first().ok_or(Reason::FrameSize)?;
            let bytes = rest.len().checked_sub(usize::from(*pad)).ok_or(Reason::Protocol)?;
            block = &rest[..bytes];
        }
        let mut depends_on_itself = false;
        if frame.has_flag(frame::PRIORITY_FLAG) {
            let priority = block.first_chunk::<5>().ok_or(Reason::FrameSize)?;
            depends_on_itself = control::stream_dependency(priority) == id;
            block = &block[5..];
        }
        let end = frame.has_flag(frame::END_STREAM);
        if frame.has_flag(frame::END_HEADERS) {
            return self.handle_header_block(id, end, depends_on_itself, block, core, out);
        }
        let partial = self.partial.get_or_insert_default();
        partial.block.extend_from_slice(block);
        partial.block_stream = id;
        partial.block_end = end;
        partial.block_depends_on_itself = depends_on_itself;
        partial.block_frames = 1;
        Ok(None)
    }

    pub(super) fn on_continuation<'i>(
        &mut self,
        frame: &Frame,
        payload: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let Some(partial) = &mut self.partial else { return Err(Reason::Protocol) };
        if partial.block_stream == 0 || partial.block_stream != frame.stream {
            return Err(Reason::Protocol);
        }
        partial.block_frames += 1;
        if partial.block_frames > limits::HEADER_BLOCK_FRAMES_MAX {
            return Err(Reason::ContinuationFlood);
        }
        if partial.block.len() + payload.len() > limits::HEADER_BLOCK_BYTES_MAX {
            return Err(Reason::HeaderBlockTooLarge);
        }
        partial.block.extend_from_slice(payload);
        if !frame.has_flag(frame::END_HEADERS) {
            return Ok(None);
        }
        let block = std::mem::take(&mut partial.block);
        let (end, depends_on_itself) = (partial.block_end, partial.block_depends_on_itself);
        self.partial = None;
        self.handle_header_block(frame.stream, end, depends_on_itself, &block, core, out)
    }

    /// Decodes a header block, even for a rejected stream, to keep the HPACK state in sync.
    fn handle_header_block<'i>(
        &mut self,
        id: u32,
        end: bool,
        depends_on_itself: bool,
        block: &[u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        if !core.block_cache.matches(block, &self.table) {
            self.decode_header_block(block, core)?;
        }
        if self.streams.position(id).is_some() {
            return self.on_trailers(id, end, core, out);
        }
        if id <= self.last_stream {
            return self.on_closed_stream_headers(id, core).map(|()| None);
        }
        self.last_stream = id;
        self.check_unread_output(out)?;
        let full = self.streams.len() >= core.limits.streams_max as usize;
        if full || self.flags & GOING_AWAY != 0 {
            core.counters.streams_refused += 1;
            return self.reset_on_error(id, ErrorCode::RefusedStream, core, out);
        }
        let error = core.head.check_request(&core.atoms).err();
        if depends_on_itself || error == Some(HeadError::Malformed) {
            return self.reset_on_error(id, ErrorCode::Protocol, core, out);
        }
        let length = core.head.content_length();
        let length_left = length.map_or(Some(LENGTH_UNKNOWN), |bytes| {
            u32::try_from(bytes).ok().filter(|bytes| *bytes != LENGTH_UNKNOWN)
        });
        let Some(length_left) = length_left else {
            return self.reset_on_error(id, ErrorCode::RefusedStream, core, out);
        };
        if end && length.is_some_and(|bytes| bytes != 0) {
            return self.reset_on_error(id, ErrorCode::Protocol, core, out);
        }
        self.open_stream(id, end, length_left, core);
        if error == Some(HeadError::TooLarge) {
            return self.reject_large_head(id, end, core, out);
        }
        Ok(Some(Event::Head { stream: id, end }))
    }

    fn decode_header_block(&mut self, block: &[u8], core: &mut Core) -> Result<(), Reason> {
        let Core { atoms, strings, head, block_cache: cache, .. } = core;
        cache.clear();
        head.clear(limits::HEADER_LIST_BYTES_MAX);
        let result = hpack::decode(block, &mut self.table, atoms, strings, head);
        result.map_err(|error| match error {
            HpackError::AtomsFull => Reason::AtomsFull,
            HpackError::Bomb => Reason::HeaderBomb,
            _ => Reason::Compression,
        })?;
        cache.store(block, &self.table);
        Ok(())
    }

    fn open_stream(&mut self, id: u32, end: bool, length_left: u32, core: &mut Core) {
        core.counters.streams_opened += 1;
        if !end {
            self.unfinished += 1;
        }
        self.streams.open(Stream {
            id,
            send: SendWindow::new(self.peer_window),
            receive: ReceiveWindow::default(),
            length_left,
            flags: if end { REMOTE_CLOSED } else { 0 },
            pending: None,
            call: C::default(),
        });
    }

    /// Responds with 431 (RFC 6585, 5). The body, if any, is not read.
    fn reject_large_head<'i>(
        &mut self,
        id: u32,
        end: bool,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        core.counters.header_lists_too_large += 1;
        let mut block = Vec::new();
        hpack::encode::write_status(&mut block, "431");
        self.send_headers_only(id, hpack::HeaderBlock::Plain(&block), core, out);
        if !end {
            return self.reset_on_error(id, ErrorCode::NoError, core, out);
        }
        self.limiter.take_token(FrameClass::Provoked, core.now_ms)?;
        Ok(None)
    }

    fn on_trailers<'i>(
        &mut self,
        id: u32,
        end: bool,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let Some(stream) = self.streams.get_mut(id) else { return Ok(None) };
        if stream.has_flag(REMOTE_CLOSED) {
            return self.reset_on_error(id, ErrorCode::StreamClosed, core, out);
        }
        let complete = matches!(stream.length_left, 0 | LENGTH_UNKNOWN);
        if !end || !complete || core.head.check_trailers().is_err() {
            return self.reset_on_error(id, ErrorCode::Protocol, core, out);
        }
        stream.flags |= REMOTE_CLOSED;
        let closed = stream.is_closed();
        self.unfinished -= 1;
        if closed {
            self.remove_stream(id, false, core);
            return Ok(None);
        }
        Ok(Some(Event::Data { stream: id, bytes: &[], end: true }))
    }

    fn on_closed_stream_headers(&mut self, id: u32, core: &mut Core) -> Result<(), Reason> {
        match self.closed_streams.closed_by(id) {
            ClosedBy::Peer => Err(Reason::StreamClosed),
            ClosedBy::Unknown => Err(Reason::Protocol),
            ClosedBy::Local => {
                core.counters.frames_late += 1;
                self.limiter.take_token(FrameClass::Idle, core.now_ms)
            }
        }
    }
}
