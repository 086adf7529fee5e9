//! Sends a request that is too long for one write as chunks, within the flow-control window.

use super::{OUT_BYTES_MAX, Session};
use nacre_client::http2::frame::flag;

/// Requests longer than this (half of the initial window) are uploaded in chunks.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// Bytes of the connection's send window that an upload leaves to other calls and acknowledgements.
const RESERVED_BYTES: i64 = 8 << 10;

#[derive(Debug)]
pub(super) struct Upload {
    pub(super) stream: u32,
    pub(super) window: i64,
    message: Vec<u8>,
    sent: usize,
}

pub(super) fn needs_chunking(message: &[u8]) -> bool {
    message.len() > INLINE_BYTES_MAX
}

impl Session {
    pub(super) fn begin_upload(&mut self, stream: u32, message: &[u8]) {
        let (window, message) = (self.stream_window, message.to_vec());
        self.upload = Some(Box::new(Upload { stream, window, message, sent: 0 }));
    }

    pub(super) fn uploadable_bytes(&self) -> usize {
        let Some(upload) = &self.upload else { return 0 };
        let window = upload.window.min(self.window - RESERVED_BYTES).max(0) as usize;
        window.min(upload.message.len() - upload.sent).min(OUT_BYTES_MAX)
    }

    pub(super) fn continue_upload(&mut self) {
        let bytes = self.uploadable_bytes();
        let Some(mut upload) = self.upload.take_if(|_| bytes > 0) else { return };
        let end = upload.sent + bytes;
        let is_last = end == upload.message.len();
        let flags = if is_last { flag::END_STREAM } else { 0 };
        self.put_data(upload.stream, flags, &upload.message[upload.sent..end]);
        upload.sent = end;
        upload.window -= bytes as i64;
        self.upload = (!is_last).then_some(upload);
    }

    /// Abandons the upload on `stream`, which the peer has ended.
    pub(super) fn cancel_upload(&mut self, stream: u32) {
        self.upload.take_if(|upload| upload.stream == stream);
    }
}
