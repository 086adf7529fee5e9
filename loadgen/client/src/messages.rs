//! A bidirectional gRPC stream of protobuf messages, on a dedicated connection.

use crate::http2::frame::{self, FRAME_BYTES_MAX, flag, kind};
use crate::raw::{Frame, RawError, RawPeer, header_block_with};
use nacre_proto::standard::Message;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::time::Duration;

const STREAM_ID: u32 = 1;
/// The flow-control window offered to the server. Never refilled, because no test reads this much.
const WINDOW_BYTES: u32 = 1 << 30;
/// Size of the gRPC message prefix: a compression flag and a length.
const PREFIX_BYTES: usize = 5;

pub struct GrpcStream<R> {
    peer: RawPeer,
    bytes: Vec<u8>,
    response_type: PhantomData<R>,
}

impl<R: Message + Default> GrpcStream<R> {
    /// Opens a connection and calls the method `path` on it, with additional header fields.
    pub fn open(
        addr: SocketAddr,
        path: &str,
        fields: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<Self, RawError> {
        let mut peer = RawPeer::handshake(addr, timeout)?;
        let block = header_block_with(path, fields);
        peer.send_frame(kind::HEADERS, flag::END_HEADERS, STREAM_ID, &block)?;
        for stream in [0, STREAM_ID] {
            peer.send_frame(kind::WINDOW_UPDATE, 0, stream, &WINDOW_BYTES.to_be_bytes())?;
        }
        Ok(Self { peer, bytes: Vec::new(), response_type: PhantomData })
    }

    pub fn send(&mut self, message: &impl Message) -> Result<(), RawError> {
        let body = message.encode_to_vec();
        let mut bytes = vec![0];
        bytes.extend_from_slice(&(body.len() as u32).to_be_bytes());
        bytes.extend_from_slice(&body);
        let mut frames = Vec::with_capacity(bytes.len() + 64);
        for chunk in bytes.chunks(FRAME_BYTES_MAX) {
            frame::put_frame(kind::DATA, 0, STREAM_ID, chunk, &mut frames);
        }
        self.peer.send(&frames)
    }

    /// Reads the next message. Fails immediately if the server ends the stream instead.
    pub fn next(&mut self, timeout: Duration) -> Result<R, RawError> {
        loop {
            if let Some(prefix) = self.bytes.first_chunk::<PREFIX_BYTES>() {
                let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]);
                let end = PREFIX_BYTES + length as usize;
                if let Some(message) = self.bytes.get(PREFIX_BYTES..end) {
                    let message = R::decode(message).map_err(std::io::Error::other)?;
                    self.bytes.drain(..end);
                    return Ok(message);
                }
            }
            let is_end = |frame: &Frame| {
                frame.is(kind::RST_STREAM, STREAM_ID)
                    || frame.is(kind::HEADERS, STREAM_ID) && frame.head.has(flag::END_STREAM)
            };
            let is_relevant = |frame: &Frame| frame.is(kind::DATA, STREAM_ID) || is_end(frame);
            let frame = self.peer.wait_for(timeout, is_relevant)?;
            if is_end(&frame) {
                return Err(std::io::Error::other("the server ended the stream").into());
            }
            self.bytes.extend_from_slice(
                frame::strip_padding(&frame.head, &frame.payload).unwrap_or(&[]),
            );
        }
    }

    pub fn half_close(&mut self) -> Result<(), RawError> {
        self.peer.send_frame(kind::DATA, flag::END_STREAM, STREAM_ID, &[])
    }

    /// Reads the response of a unary call, or `"<grpc-status> <grpc-message>"` if the call fails.
    pub fn read_response(&mut self, timeout: Duration) -> Result<Result<R, String>, RawError> {
        let response = self.peer.read_response(STREAM_ID, timeout)?;
        Ok(match response.header("grpc-status").unwrap_or_default() {
            "0" => {
                let message = response.data.get(PREFIX_BYTES..).unwrap_or_default();
                Ok(R::decode(message).map_err(std::io::Error::other)?)
            }
            status => {
                Err(format!("{status} {}", response.header("grpc-message").unwrap_or_default()))
            }
        })
    }

    /// Waits for a GOAWAY and returns its error code. Frames before it are discarded.
    pub fn expect_goaway(&mut self, timeout: Duration) -> Result<u32, RawError> {
        self.peer.expect_goaway(timeout)
    }

    /// Waits for the server to end the stream and returns `"<grpc-status> <grpc-message>"`.
    pub fn wait_status(&mut self, timeout: Duration) -> Result<String, RawError> {
        let response = self.peer.read_response(STREAM_ID, timeout)?;
        let text = response.header("grpc-message").unwrap_or_default();
        Ok(format!("{} {text}", response.header("grpc-status").unwrap_or_default()))
    }
}
