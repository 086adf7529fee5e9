//! A gRPC client with several typed API streams on one connection. It grants flow-control credit
//! only for what the test has read, so socket buffers do not hide a slow reader.

use crate::wire::support::WAIT;
use nacre_client::http2::frame::{self, flag, kind};
use nacre_client::raw::{RawError, RawPeer, header_block};
use nacre_proto::standard::Message;
use nacre_testkit::server::Server;
use std::collections::HashMap;
use std::time::Duration;

const GRPC_PREFIX_BYTES: usize = 5;
/// Flow-control credit is returned in batches of this size, as in gRPC libraries. Per-frame credit
/// would lead to ever smaller frames, which the server treats as a flood.
const CREDIT_BYTES: u32 = 16 << 10;

pub struct GrpcConnection {
    peer: RawPeer,
    /// Partially received messages, one buffer per stream (IDs 1, 3, 5, …).
    buffers: Vec<Vec<u8>>,
    /// Bytes that were read but not yet credited, by stream; 0 is the connection.
    uncredited: HashMap<u32, u32>,
    has_unlimited_credit: bool,
}

impl GrpcConnection {
    pub fn connect(server: &Server) -> Self {
        let peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
        Self { peer, buffers: Vec::new(), uncredited: HashMap::new(), has_unlimited_credit: false }
    }

    pub fn open_stream(&mut self, path: &str, request: &impl Message) {
        let (stream, body) = (2 * self.buffers.len() as u32 + 1, request.encode_to_vec());
        let message = [&[0][..], &(body.len() as u32).to_be_bytes(), &body].concat();
        let mut frames = Vec::new();
        frame::put_frame(
            kind::HEADERS,
            flag::END_HEADERS,
            stream,
            &header_block(path),
            &mut frames,
        );
        frame::put_frame(kind::DATA, flag::END_STREAM, stream, &message, &mut frames);
        self.peer.send(&frames).unwrap();
        self.buffers.push(Vec::new());
    }

    fn send_window_update(&mut self, stream: u32, bytes: u32) {
        self.peer.send_frame(kind::WINDOW_UPDATE, 0, stream, &bytes.to_be_bytes()).unwrap();
    }

    fn grant_credit(&mut self, stream: u32, bytes: u32) {
        match self.uncredited.remove(&stream).unwrap_or(0) + bytes {
            total @ CREDIT_BYTES.. => self.send_window_update(stream, total),
            total => _ = self.uncredited.insert(stream, total),
        }
    }

    pub fn grant_unlimited_credit(&mut self) {
        self.has_unlimited_credit = true;
        self.send_window_update(0, 1 << 30);
        (0..self.buffers.len() as u32)
            .for_each(|index| self.send_window_update(2 * index + 1, 1 << 30));
    }

    /// The next message of any stream, with the index of that stream.
    pub fn next_message<R: Message + Default>(&mut self) -> (usize, R) {
        self.try_next(WAIT).expect("a message")
    }

    /// Returns `None` on timeout. Panics if the server ends a stream or the connection.
    pub fn try_next<R: Message + Default>(&mut self, timeout: Duration) -> Option<(usize, R)> {
        loop {
            for (index, buffer) in self.buffers.iter_mut().enumerate() {
                let Some(&[_, length @ ..]) = buffer.first_chunk::<GRPC_PREFIX_BYTES>() else {
                    continue;
                };
                let end = GRPC_PREFIX_BYTES + u32::from_be_bytes(length) as usize;
                if buffer.len() >= end {
                    let message = R::decode(&buffer[GRPC_PREFIX_BYTES..end]).unwrap();
                    *buffer = buffer.split_off(end);
                    return Some((index, message));
                }
            }
            let frame = match self.peer.next_frame(timeout) {
                Err(RawError::Timeout) => return None,
                frame => frame.unwrap(),
            };
            let is_end = match frame.head.kind {
                kind::HEADERS => frame.head.has(flag::END_STREAM),
                other => matches!(other, kind::GOAWAY | kind::RST_STREAM),
            };
            assert!(!is_end, "the stream has ended: {}", String::from_utf8_lossy(&frame.payload));
            if frame.head.kind == kind::DATA {
                self.buffers[frame.head.stream as usize / 2].extend_from_slice(&frame.payload);
                if !self.has_unlimited_credit {
                    self.grant_credit(0, frame.payload.len() as u32);
                    self.grant_credit(frame.head.stream, frame.payload.len() as u32);
                }
            }
        }
    }
}
