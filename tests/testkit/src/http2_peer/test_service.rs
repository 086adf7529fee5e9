//! `grpc.testing.TestService`, which the interop clients of every gRPC library call.

use std::collections::HashMap;
use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use nacre_transport::grpc::connection::HeaderBlock;
use nacre_transport::grpc::message::Prefix;
use nacre_transport::grpc::{CallKind, Codec, Connection, Method, Service, Status, status};
use nacre_transport::http2::hpack::encode;
use nacre_transport::http2::{Body, ResponseEnd};
use prost::{DecodeError, Message};

use super::messages::*;

const EMPTY: u8 = 0;
const UNARY: u8 = 1;
const INPUT: u8 = 2;
const OUTPUT: u8 = 3;
const DUPLEX: u8 = 4;

const METHODS: [(&str, Method); 5] = [
    ("EmptyCall", Method { id: EMPTY, kind: CallKind::Unary }),
    ("UnaryCall", Method { id: UNARY, kind: CallKind::Unary }),
    ("StreamingInputCall", Method { id: INPUT, kind: CallKind::Bidi }),
    ("StreamingOutputCall", Method { id: OUTPUT, kind: CallKind::Bidi }),
    ("FullDuplexCall", Method { id: DUPLEX, kind: CallKind::Bidi }),
];

/// Request metadata keys that the response echoes in its headers and trailers, respectively.
const ECHOED_INITIAL: &[u8] = b"x-grpc-test-echo-initial";
const ECHOED_TRAILING: &[u8] = b"x-grpc-test-echo-trailing-bin";

enum Reply {
    Message { bytes: Vec<u8>, compressed: bool, is_last: bool },
    End,
    Fail(Status, String),
}

#[derive(Default)]
struct CallState {
    /// The response's headers and trailers as header blocks, if they differ from the defaults.
    custom_blocks: Option<(Vec<u8>, Vec<u8>)>,
    payload_bytes: usize,
}

#[derive(Default)]
pub struct TestService {
    calls: HashMap<u32, CallState>,
    replies: Vec<(u32, Reply)>,
    is_compressed: bool,
}

impl Service for TestService {
    fn route(&mut self, path: &[u8]) -> Option<Method> {
        let name = path.strip_prefix(b"/grpc.testing.TestService/")?;
        METHODS
            .iter()
            .find(|(candidate, _)| candidate.as_bytes() == name)
            .map(|(_, method)| *method)
    }

    fn on_start<'h>(
        &mut self,
        stream: u32,
        method: Method,
        fields: impl Iterator<Item = (&'h [u8], &'h [u8])>,
    ) {
        let (mut head, mut trailers) = gzip_header_blocks();
        let common = (head.len(), trailers.len());
        for (name, value) in fields {
            match name {
                ECHOED_INITIAL => encode::write_literal(&mut head, name, value),
                ECHOED_TRAILING => encode::write_literal(&mut trailers, name, value),
                _ => {}
            }
        }
        // A streaming call requests compression only after our headers are sent, so announce gzip.
        let is_custom = common != (head.len(), trailers.len()) || method.id == OUTPUT;
        let custom_blocks = is_custom.then_some((head, trailers));
        self.calls.insert(stream, CallState { custom_blocks, payload_bytes: 0 });
    }

    fn response_head(&mut self, stream: u32) -> HeaderBlock<'_> {
        self.calls.get(&stream).map_or(HeaderBlock::OkHeaders, |call| call.header_blocks().0)
    }

    fn on_compressed_message(&mut self, _: u32) {
        self.is_compressed = true;
    }

    fn on_message(&mut self, stream: u32, method: Method, message: &[u8]) {
        let is_compressed = std::mem::take(&mut self.is_compressed);
        let replies = match method.id {
            EMPTY => Ok(vec![final_reply(&())]),
            UNARY => self.handle_unary(stream, message, is_compressed),
            INPUT => self.handle_streaming_input(stream, message, is_compressed),
            _ => handle_streaming_output(message),
        };
        let malformed =
            |error: DecodeError| vec![Reply::Fail(Status::Internal, format!("malformed: {error}"))];
        let replies = replies.unwrap_or_else(malformed).into_iter();
        self.replies.extend(replies.map(|reply| (stream, reply)));
    }

    fn on_half_close(&mut self, stream: u32, method: Method) {
        let reply = if method.id == INPUT {
            let sum = self.calls.get(&stream).map_or(0, |call| call.payload_bytes);
            // Only `cancel_after_begin` sends nothing. The Go client may half-close before it sends
            // its cancellation, and fails if a response arrives first.
            if sum == 0 {
                return;
            }
            final_reply(&StreamingInputCallResponse { aggregated_payload_size: sum as i32 })
        } else {
            Reply::End
        };
        self.replies.push((stream, reply));
    }

    fn on_reset(&mut self, stream: u32, _: Method) {
        self.calls.remove(&stream);
        self.replies.retain(|(id, _)| *id != stream);
    }
}

/// Returns the headers and trailers of a response whose messages may be gzipped.
fn gzip_header_blocks() -> (Vec<u8>, Vec<u8>) {
    let (mut head, mut trailers) = (Vec::new(), Vec::new());
    encode::write_status(&mut head, "200");
    encode::write_literal(&mut head, b"content-type", b"application/grpc");
    encode::write_literal(&mut head, b"grpc-encoding", b"gzip");
    status::write_trailers(&mut trailers, Status::Ok, "");
    (head, trailers)
}

impl CallState {
    fn header_blocks(&self) -> (HeaderBlock<'_>, HeaderBlock<'_>) {
        match &self.custom_blocks {
            Some((head, trailers)) => (HeaderBlock::Plain(head), HeaderBlock::Plain(trailers)),
            None => (HeaderBlock::OkHeaders, HeaderBlock::OkTrailers),
        }
    }
}

fn final_reply(message: &impl Message) -> Reply {
    Reply::Message { bytes: message.encode_to_vec(), compressed: false, is_last: true }
}

fn zero_payload_reply(size: i32, compressed: Option<BoolValue>, is_last: bool) -> Reply {
    let payload = Some(Payload { body: vec![0; size as usize] });
    let compressed = compressed.is_some_and(|flag| flag.value);
    Reply::Message { bytes: Response { payload }.encode_to_vec(), compressed, is_last }
}

fn echo_status_reply(status: EchoStatus) -> Reply {
    // The interop cases request no other status.
    assert_eq!(status.code, Status::Unknown as i32);
    Reply::Fail(Status::Unknown, status.message)
}

/// Rejects a message whose compression differs from what it declares.
fn compression_error(expected: Option<BoolValue>, is_compressed: bool) -> Option<Reply> {
    let is_wrong = expected.is_some_and(|expected| expected.value != is_compressed);
    let text = format!("the message came with compression: {is_compressed}");
    is_wrong.then_some(Reply::Fail(Status::InvalidArgument, text))
}

fn handle_streaming_output(message: &[u8]) -> Result<Vec<Reply>, DecodeError> {
    let request = StreamingOutputCallRequest::decode(message)?;
    let parameters = request.response_parameters.into_iter();
    let mut replies: Vec<_> =
        parameters.map(|entry| zero_payload_reply(entry.size, entry.compressed, false)).collect();
    replies.extend(request.response_status.map(echo_status_reply));
    Ok(replies)
}

impl TestService {
    fn handle_unary(
        &mut self,
        stream: u32,
        message: &[u8],
        is_compressed: bool,
    ) -> Result<Vec<Reply>, DecodeError> {
        let request = SimpleRequest::decode(message)?;
        let rejection = compression_error(request.expect_compressed, is_compressed);
        if let Some(failure) = rejection.or(request.response_status.map(echo_status_reply)) {
            return Ok(vec![failure]);
        }
        let call = self.calls.get_mut(&stream);
        if let Some(call) = call.filter(|_| request.response_compressed.is_some()) {
            call.custom_blocks.get_or_insert_with(gzip_header_blocks);
        }
        Ok(vec![zero_payload_reply(request.response_size, request.response_compressed, true)])
    }

    fn handle_streaming_input(
        &mut self,
        stream: u32,
        message: &[u8],
        is_compressed: bool,
    ) -> Result<Vec<Reply>, DecodeError> {
        let request = StreamingInputCallRequest::decode(message)?;
        if let Some(call) = self.calls.get_mut(&stream) {
            call.payload_bytes += request.payload.map_or(0, |payload| payload.body.len());
        }
        Ok(compression_error(request.expect_compressed, is_compressed).into_iter().collect())
    }

    pub fn reply(&mut self, connection: &mut Connection, codec: &mut Codec, out: &mut Vec<u8>) {
        for (stream, reply) in std::mem::take(&mut self.replies) {
            let Some(call) = self.calls.get(&stream) else { continue };
            let (head, trailers) = call.header_blocks();
            let end = ResponseEnd::Trailers(trailers);
            let is_open = match reply {
                Reply::Message { bytes, compressed, is_last } => {
                    let (prefix, bytes) = frame_message(bytes, compressed);
                    let body = Body { prefix: &prefix, tail: &bytes, ..Body::default() };
                    let end = if is_last { end } else { ResponseEnd::Open };
                    connection.send(stream, (head, &body, end), codec, out);
                    !is_last
                }
                Reply::End => {
                    connection.send(stream, (head, &Body::default(), end), codec, out);
                    false
                }
                Reply::Fail(status, text) => {
                    connection.fail(stream, status, &text, codec, out);
                    false
                }
            };
            if !is_open {
                self.calls.remove(&stream);
            }
        }
    }
}

fn frame_message(bytes: Vec<u8>, compressed: bool) -> ([u8; 5], Vec<u8>) {
    if !compressed {
        return (Prefix::encode(bytes.len()), bytes);
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&bytes).expect("memory takes all");
    let bytes = encoder.finish().expect("memory takes all");
    let mut prefix = Prefix::encode(bytes.len());
    prefix[0] = 1;
    (prefix, bytes)
}
