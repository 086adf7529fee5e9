//! Buffering of incomplete frames. The buffer is allocated only while a frame is incomplete.

use super::*;

#[derive(Default)]
pub(super) struct PartialInput {
    pub frame: Vec<u8>,
    pub block: Vec<u8>,
    pub block_stream: u32,
    pub block_frames: u16,
    pub block_end: bool,
    pub block_depends_on_itself: bool,
}

impl<C: Default> Connection<C> {
    pub(super) fn buffer_partial_frame(&mut self, input: &mut &[u8]) {
        let partial = self.partial.get_or_insert_default();
        partial.frame.extend_from_slice(input);
        *input = &[];
    }

    pub(super) fn complete_partial_frame<'i>(
        &mut self,
        input: &mut &'i [u8],
        core: &mut Core,
        out: &mut Vec<u8>,
    ) -> Result<Option<Event<'i, C>>, Reason> {
        let mut buffer = match &mut self.partial {
            Some(partial) => std::mem::take(&mut partial.frame),
            None => Vec::new(),
        };
        fill_buffer(&mut buffer, HEAD_BYTES, input);
        if let Some(frame) = Frame::parse(&buffer) {
            if buffer.len() == HEAD_BYTES {
                self.check_frame(&frame)?;
            }
            if frame.kind == FrameKind::Data {
                self.free_partial_buffer();
                return self.begin_data_frame(&frame, core, out);
            }
            fill_buffer(&mut buffer, HEAD_BYTES + frame.bytes, input);
            if buffer.len() == HEAD_BYTES + frame.bytes {
                self.free_partial_buffer();
                return self.handle_frame(&frame, &buffer[HEAD_BYTES..], core, out);
            }
        }
        self.partial.get_or_insert_default().frame = buffer;
        Ok(None)
    }

    /// Frees the buffer unless it holds an incomplete header block.
    pub(super) fn free_partial_buffer(&mut self) {
        if self.partial.as_ref().is_some_and(|partial| partial.block_stream == 0) {
            self.partial = None;
        }
    }
}

fn fill_buffer(buffer: &mut Vec<u8>, len: usize, input: &mut &[u8]) {
    let bytes = len.saturating_sub(buffer.len()).min(input.len());
    buffer.extend_from_slice(&input[..bytes]);
    *input = &input[bytes..];
}
