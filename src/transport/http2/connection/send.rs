//! Sends responses: HEADERS, DATA as far as flow control and the socket allow, and trailers.

use bytes::Bytes;
use nacre_runtime::heap;

use super::*;
use crate::http2::hpack::HeaderBlock;
use crate::http2::hpack::encode::HeaderPresets;
use crate::http2::pending_memory::PendingMemory;
use crate::http2::stream::{
    END_QUEUED, HEAD_SENT, LOCAL_CLOSED, PendingEnd, PendingOutput, ResponseEnd,
};

/// Only queued DATA frames of at least this size refill the frame rate limiter. Otherwise a peer
/// could earn tokens by opening its window a few bytes at a time.
const CREDITED_FRAME_BYTES: usize = 1_024;

/// Space reserved for the success trailers that usually follow a message: a few indexed fields.
const TRAILERS_BYTES: usize = 64;

/// The parts of a message, in order. Only `shared` may be large: it is not copied while pending.
#[derive(Debug, Default, Clone, Copy)]
pub struct Body<'a> {
    pub prefix: &'a [u8],
    pub head: &'a [u8],
    /// The part of the message that is encoded once and sent to many clients.
    pub shared: Option<&'a Bytes>,
    pub tail: &'a [u8],
    /// The memory budget has already admitted the message, so queueing it does not check again.
    pub is_admitted: bool,
}

impl Body<'_> {
    pub fn len(&self) -> usize {
        let shared = self.shared.map_or(0, Bytes::len);
        self.prefix.len() + self.head.len() + shared + self.tail.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendResult {
    Written,
    Queued,
    /// The stream does not exist, or its response has ended.
    Gone,
    /// Too much output is pending: the connection is closed, `out` ends with a GOAWAY.
    Closed(Closed),
}

impl<C: Default> Connection<C> {
    /// Sends a part of a response. `head` is sent once, before the first part.
    ///
    /// Costs one copy of the sent bytes, and no allocation unless output must be queued.
    pub fn send(
        &mut self,
        id: u32,
        head: HeaderBlock<'_>,
        body: &Body<'_>,
        end: ResponseEnd<'_>,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> SendResult {
        let Some(position) = self.streams.position(id) else { return SendResult::Gone };
        let stream = self.streams.at_mut(position);
        if stream.flags & (LOCAL_CLOSED | END_QUEUED) != 0 {
            return SendResult::Gone;
        }
        if !stream.has_flag(HEAD_SENT) {
            stream.flags |= HEAD_SENT;
            write_headers_frame(&mut self.encoder, id, head, 0, &core.presets, out);
        }
        let bytes = body.len();
        let window = stream.send.available().min(self.send.available());
        let capacity = limits::OUT_BYTES_MAX.saturating_sub(self.backlog as usize + out.len());
        if stream.pending.is_some() || bytes > window.min(capacity).min(FRAME_BYTES_MAX) {
            return self.enqueue(position, body, end, core, out);
        }
        if bytes > 0 || matches!(end, ResponseEnd::Stream) {
            self.limiter.on_message_sent();
            stream.send.consume(bytes);
            self.send.consume(bytes);
            let flags = if matches!(end, ResponseEnd::Stream) { frame::END_STREAM } else { 0 };
            // Reserve once, because growing in steps would copy the buffer twice for one message.
            out.reserve(HEAD_BYTES + bytes + TRAILERS_BYTES);
            frame::write_header(out, bytes, FrameKind::Data, flags, id);
            out.extend_from_slice(body.prefix);
            out.extend_from_slice(body.head);
            if let Some(shared) = body.shared {
                out.extend_from_slice(shared);
            }
            out.extend_from_slice(body.tail);
        }
        match end {
            ResponseEnd::Open => return SendResult::Written,
            ResponseEnd::Stream => {}
            ResponseEnd::Trailers(block) => {
                let presets = &core.presets;
                write_headers_frame(&mut self.encoder, id, block, frame::END_STREAM, presets, out);
            }
        }
        self.close_local_side(position, core);
        SendResult::Written
    }

    pub fn send_headers_only(
        &mut self,
        id: u32,
        head: HeaderBlock<'_>,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> SendResult {
        let Some(position) = self.streams.position(id) else { return SendResult::Gone };
        let stream = self.streams.at_mut(position);
        if stream.flags & (LOCAL_CLOSED | END_QUEUED | HEAD_SENT) != 0 {
            return SendResult::Gone;
        }
        stream.flags |= HEAD_SENT;
        write_headers_frame(&mut self.encoder, id, head, frame::END_STREAM, &core.presets, out);
        self.close_local_side(position, core);
        SendResult::Written
    }

    pub fn has_responded(&self, id: u32) -> bool {
        self.streams.get(id).is_some_and(|stream| stream.has_flag(HEAD_SENT))
    }

    /// Marks the server's side as ended. Removes the stream if both sides have ended.
    fn close_local_side(&mut self, position: usize, core: &mut Core) {
        let stream = self.streams.at_mut(position);
        stream.flags |= LOCAL_CLOSED;
        if stream.is_closed() {
            self.closed_streams.record_closed(stream.id, false);
            self.remove_stream_at(position, core);
        }
    }

    fn enqueue(
        &mut self,
        position: usize,
        body: &Body<'_>,
        end: ResponseEnd<'_>,
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> SendResult {
        let bytes = body.len();
        let counted = body.shared.filter(|shared| core.pending.contains(shared));
        let added = bytes - counted.map_or(0, Bytes::len);
        let limits = &core.limits;
        if self.pending_bytes as usize + bytes > limits.pending_bytes_max
            || core.pending.bytes() + added > limits.core_pending_bytes_max
            || !(body.is_admitted || heap::admit_backlog(self.pending_bytes as usize + added))
        {
            return SendResult::Closed(self.close(Reason::HeldTooMuch, core, out));
        }
        self.pending_bytes += bytes as u32;
        let stream = self.streams.at_mut(position);
        let pending = stream.pending.get_or_insert_with(|| {
            Box::new(PendingOutput { chunks: Default::default(), bytes: 0, end: PendingEnd::Open })
        });
        pending.bytes += bytes;
        let front = [body.prefix, body.head].concat();
        let shared = body.shared.cloned().unwrap_or_default();
        let tail = Bytes::copy_from_slice(body.tail);
        for (part, is_shared) in [(front.into(), false), (shared, true), (tail, false)] {
            if !part.is_empty() {
                pending.chunks.push_back(core.pending.track(part, is_shared));
            }
        }
        pending.end = match end {
            ResponseEnd::Open => PendingEnd::Open,
            ResponseEnd::Stream => PendingEnd::Stream,
            ResponseEnd::Trailers(HeaderBlock::Plain(block)) => PendingEnd::Plain(block.into()),
            ResponseEnd::Trailers(HeaderBlock::OkHeaders | HeaderBlock::OkTrailers) => {
                PendingEnd::OkTrailers
            }
        };
        if !matches!(pending.end, PendingEnd::Open) {
            stream.flags |= END_QUEUED;
        }
        let before = self.streams.len();
        self.flush_pending(core, out);
        let removed = self.streams.len() < before;
        let waits = !removed && self.streams.at_mut(position).pending.is_some();
        if waits { SendResult::Queued } else { SendResult::Written }
    }

    /// Sends pending output as flow control and the socket allow, one frame per stream in turn.
    pub(super) fn flush_pending(&mut self, core: &mut Core, out: &mut Vec<u8>) {
        let mut progress = true;
        while progress && self.streams.iter().any(|stream| stream.pending.is_some()) {
            progress = false;
            let mut position = 0;
            while position < self.streams.len() {
                let before = self.streams.len();
                if self.streams.at_mut(position).pending.is_some() {
                    progress |= self.flush_frame(position, core, out);
                }
                if self.streams.len() == before {
                    position += 1;
                }
            }
        }
        self.update_output_blocked(core.now_ms);
    }

    /// How many more bytes of pending output may be copied to `out`.
    fn out_capacity(&self, core: &Core, out: &[u8]) -> usize {
        let out_bytes_max =
            if core.copy_budget > 0 { limits::OUT_BYTES_MAX } else { FRAME_BYTES_MAX };
        out_bytes_max.saturating_sub(self.backlog as usize + out.len())
    }

    /// Sends one frame of a stream's pending output; `false` if the stream is blocked.
    fn flush_frame(&mut self, position: usize, core: &mut Core, out: &mut Vec<u8>) -> bool {
        let capacity = self.out_capacity(core, out);
        let stream = self.streams.at_mut(position);
        let id = stream.id;
        let Some(pending) = &mut stream.pending else { return false };
        let window = stream.send.available().min(self.send.available());
        let bytes = pending.bytes.min(window).min(capacity).min(FRAME_BYTES_MAX);
        if bytes == 0 && pending.bytes > 0 {
            return false;
        }
        stream.send.consume(bytes);
        self.send.consume(bytes);
        pending.bytes -= bytes;
        self.pending_bytes -= bytes as u32;
        core.copy_budget = core.copy_budget.saturating_sub(bytes);
        self.blocked_since_ms = core.now_ms;
        let last = pending.bytes == 0;
        if last || bytes >= CREDITED_FRAME_BYTES {
            self.limiter.on_message_sent();
        }
        let end_here = last && matches!(pending.end, PendingEnd::Stream);
        if bytes > 0 || end_here {
            let flags = if end_here { frame::END_STREAM } else { 0 };
            out.reserve(HEAD_BYTES + bytes);
            frame::write_header(out, bytes, FrameKind::Data, flags, id);
            drain_pending_into(pending, bytes, &mut core.pending, out);
        }
        if !last {
            return true;
        }
        let Some(pending) = stream.pending.take() else { return false };
        let presets = &core.presets;
        match &pending.end {
            PendingEnd::Open => return true,
            PendingEnd::Stream => {}
            PendingEnd::OkTrailers => {
                let block = HeaderBlock::OkTrailers;
                write_headers_frame(&mut self.encoder, id, block, frame::END_STREAM, presets, out);
            }
            PendingEnd::Plain(block) => {
                let block = HeaderBlock::Plain(block);
                write_headers_frame(&mut self.encoder, id, block, frame::END_STREAM, presets, out);
            }
        }
        self.close_local_side(position, core);
        true
    }

    pub(super) fn discard_pending(&mut self, stream: &mut Stream<C>, core: &mut Core) {
        let Some(pending) = stream.pending.take() else { return };
        self.pending_bytes -= pending.bytes as u32;
        pending.chunks.into_iter().for_each(|chunk| core.pending.release(chunk));
        self.update_output_blocked(core.now_ms);
    }

    /// Sets the number of unsent bytes outside `out`, and sends pending output if there is capacity
    /// again. Call it after each flush of `out` while output is pending and until the backlog is 0,
    /// because a backlog that does not shrink closes the connection.
    pub fn set_backlog(&mut self, bytes: usize, core: &mut Core, out: &mut Vec<u8>) {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let fewer = bytes < self.backlog;
        self.backlog = bytes;
        // A shrinking backlog is progress, unless it is now empty with output still pending. Then
        // the flow-control window is blocking, and only small frames were sent.
        if fewer && (bytes > 0 || self.pending_bytes == 0) {
            self.blocked_since_ms = core.now_ms;
        }
        if self.pending_bytes > 0 {
            self.flush_pending(core, out);
        }
        self.update_output_blocked(core.now_ms);
    }

    fn update_output_blocked(&mut self, now_ms: u32) {
        let stuck = self.pending_bytes > 0 || self.backlog > 0;
        if !stuck {
            self.flags &= !OUTPUT_BLOCKED;
        } else if self.flags & OUTPUT_BLOCKED == 0 {
            self.flags |= OUTPUT_BLOCKED;
            self.blocked_since_ms = now_ms;
        }
    }
}

fn write_headers_frame(
    encoder: &mut hpack::Encoder,
    id: u32,
    block: HeaderBlock<'_>,
    flags: u8,
    presets: &HeaderPresets,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    frame::write_header(out, 0, FrameKind::Headers, flags | frame::END_HEADERS, id);
    encoder.write(block, presets, out);
    let bytes = out.len() - start - HEAD_BYTES;
    debug_assert!(bytes <= FRAME_BYTES_MAX);
    let [_, length @ ..] = (bytes as u32).to_be_bytes();
    out[start..start + 3].copy_from_slice(&length);
}

fn drain_pending_into(
    pending: &mut PendingOutput,
    mut bytes: usize,
    memory: &mut PendingMemory,
    out: &mut Vec<u8>,
) {
    while bytes > 0 {
        let Some(chunk) = pending.chunks.front_mut() else { return };
        let part = bytes.min(chunk.unsent().len());
        out.extend_from_slice(&chunk.unsent()[..part]);
        chunk.sent += part;
        bytes -= part;
        if chunk.unsent().is_empty()
            && let Some(chunk) = pending.chunks.pop_front()
        {
            memory.release(chunk);
        }
    }
}
