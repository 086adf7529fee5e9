//! A scripted client: builds frames by hand and shows the server's frames as lines of text.

use std::fmt::Write;

use nacre_transport::grpc::{
    CallKind, Closed, Codec, Connection, Limits, Message, Method, PlainHttpPath, ReceiveProgress,
    Service,
};
use nacre_transport::http2::hpack::decode::DecodeBuffers;
use nacre_transport::http2::hpack::{self, Atoms, Head, Table};

pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const PRIORITY: u8 = 2;
pub const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const CONTINUATION: u8 = 9;

pub const END_STREAM: u8 = 1;
pub const ACK: u8 = 1;
pub const END_HEADERS: u8 = 4;
pub const PADDED: u8 = 8;

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    let mut bytes = vec![length[1], length[2], length[3], kind, flags];
    bytes.extend_from_slice(&stream.to_be_bytes());
    bytes.extend_from_slice(payload);
    bytes
}

/// Encodes an HPACK header block in which every field is a literal without indexing.
pub fn header_block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        for text in [name, value] {
            hpack::integer::write(&mut block, text.len(), 7, 0);
            block.extend_from_slice(text.as_bytes());
        }
    }
    block
}

pub fn request_fields(path: &str) -> Vec<(&str, &str)> {
    vec![
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "localhost"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ]
}

pub fn call_headers(stream: u32, path: &str) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, stream, &header_block(&request_fields(path)))
}

pub fn call_headers_with(stream: u32, path: &str, more: &[(&str, &str)]) -> Vec<u8> {
    let mut fields = request_fields(path);
    fields.extend_from_slice(more);
    frame(HEADERS, END_HEADERS, stream, &header_block(&fields))
}

pub fn grpc_message(bytes: &[u8]) -> Vec<u8> {
    [&[0][..], &(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

pub fn final_data_frame(stream: u32, bytes: &[u8]) -> Vec<u8> {
    frame(DATA, END_STREAM, stream, &grpc_message(bytes))
}

pub fn unary_frames(stream: u32, bytes: &[u8]) -> Vec<u8> {
    [call_headers(stream, "/unary"), final_data_frame(stream, bytes)].concat()
}

pub fn settings_frame(id: u16, value: u32) -> Vec<u8> {
    let payload = [&id.to_be_bytes()[..], &value.to_be_bytes()].concat();
    frame(SETTINGS, 0, 0, &payload)
}

pub fn window_update(stream: u32, increment: u32) -> Vec<u8> {
    frame(WINDOW_UPDATE, 0, stream, &increment.to_be_bytes())
}

#[derive(Default)]
pub struct RecordingService {
    pub events: Vec<String>,
    pub messages: Vec<(u32, Method, Vec<u8>)>,
}

impl Service for RecordingService {
    fn route(&mut self, path: &[u8]) -> Option<Method> {
        match path {
            b"/unary" | b"/Request/request" => Some(Method { id: 1, kind: CallKind::Unary }),
            b"/bidi" | b"/BiRequestStream/requestBiStream" => {
                Some(Method { id: 2, kind: CallKind::Bidi })
            }
            _ => None,
        }
    }

    fn on_message(&mut self, stream: u32, method: Method, message: &[u8]) {
        let text = match message.len() {
            0..=64 => String::from_utf8_lossy(message).into_owned(),
            bytes => format!("({bytes} bytes)"),
        };
        self.events.push(format!("message {stream} {text}"));
        self.messages.push((stream, method, message.to_vec()));
    }

    fn on_half_close(&mut self, stream: u32, _: Method) {
        self.events.push(format!("half-closed {stream}"));
    }

    fn on_reset(&mut self, stream: u32, _: Method) {
        self.events.push(format!("reset {stream}"));
    }
}

pub struct TestConnection {
    pub codec: Codec,
    pub connection: Connection,
    pub service: RecordingService,
    pub out: Vec<u8>,
    pub now_ms: u64,
    decoder: FrameDecoder,
}

impl Drop for TestConnection {
    fn drop(&mut self) {
        self.connection.release(&mut self.codec);
        if !std::thread::panicking() {
            assert_eq!(self.codec.buffered_request_bytes(), 0, "request buffers are released");
            assert_eq!(self.codec.http2.pending_bytes(), 0, "pending output is released");
            self.codec.http2.atoms.free_unreferenced();
            assert_eq!(self.codec.http2.atoms.len(), 0, "interned strings are released");
        }
    }
}

pub fn test_limits() -> Limits {
    let health = PlainHttpPath { path: b"/health".into(), body: bytes::Bytes::from_static(b"UP") };
    Limits { plain_paths: vec![health], ..Limits::default() }
}

impl TestConnection {
    pub fn before_preface(limits: Limits) -> Self {
        let mut codec = Codec::new(limits);
        let mut out = Vec::new();
        let now_ms = 1_000_000;
        let mut connection = Connection::new(now_ms);
        connection.send_preface(&mut codec, &mut out);
        let (service, decoder) = (RecordingService::default(), FrameDecoder::new());
        Self { codec, connection, service, out, now_ms, decoder }
    }

    /// Creates a connection that has completed the preface and the SETTINGS exchange.
    pub fn with_limits(limits: Limits) -> Self {
        let mut wire = Self::before_preface(limits);
        let hello = [PREFACE, &frame(SETTINGS, 0, 0, &[]), &frame(SETTINGS, ACK, 0, &[])].concat();
        wire.send(hello);
        wire.take_frames();
        wire
    }

    pub fn new() -> Self {
        Self::with_limits(test_limits())
    }

    pub fn try_send(&mut self, bytes: impl AsRef<[u8]>) -> Result<ReceiveProgress, Closed> {
        self.connection.receive(
            bytes.as_ref(),
            self.now_ms,
            &mut self.codec,
            &mut self.out,
            &mut self.service,
        )
    }

    pub fn send(&mut self, bytes: impl AsRef<[u8]>) -> ReceiveProgress {
        self.try_send(bytes).expect("the connection stays open")
    }

    /// Sends frames until the connection closes; returns how many it accepted. Panics at 200,000.
    pub fn flood(&mut self, mut next: impl FnMut(u32) -> Vec<u8>) -> (u32, Closed) {
        for number in 0..200_000 {
            if let Err(closed) = self.try_send(next(number)) {
                return (number, closed);
            }
        }
        panic!("the connection accepted 200,000 frames");
    }

    pub fn check_timeouts(&mut self) -> Result<(), Closed> {
        let Self { connection, codec, out, service, now_ms, .. } = self;
        connection.check_deadlines(*now_ms, codec, out, service)
    }

    pub fn reply(&mut self, stream: u32, text: &[u8]) -> nacre_transport::grpc::Outcome {
        let message = Message::from_slice(text);
        self.connection.reply(stream, message, &mut self.codec, &mut self.out)
    }

    pub fn push_message(&mut self, stream: u32, text: &[u8]) -> nacre_transport::grpc::Outcome {
        let message = Message::from_slice(text);
        self.connection.push(stream, message, &mut self.codec, &mut self.out)
    }

    pub fn take_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.service.events)
    }

    /// Returns the frames that the server has sent since the last call, as one line of text each.
    pub fn take_frames(&mut self) -> Vec<String> {
        let out = std::mem::take(&mut self.out);
        self.decoder.format_frames(&out)
    }
}

pub struct FrameDecoder {
    table: Table,
    atoms: Atoms,
}

impl FrameDecoder {
    pub fn new() -> Self {
        Self { table: Table::default(), atoms: Atoms::new(1 << 20) }
    }

    pub fn format_frames(&mut self, mut bytes: &[u8]) -> Vec<String> {
        let mut lines = Vec::new();
        while !bytes.is_empty() {
            let length = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]) as usize;
            lines.push(self.format_frame(&bytes[..9], &bytes[9..9 + length]));
            bytes = &bytes[9 + length..];
        }
        lines
    }

    fn format_frame(&mut self, head: &[u8], payload: &[u8]) -> String {
        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        let number = |at: usize| u32::from_be_bytes(payload[at..at + 4].try_into().unwrap());
        let end = if head[4] & END_STREAM != 0 { " end" } else { "" };
        let ack = if head[4] & ACK != 0 { " ack" } else { "" };
        match head[3] {
            DATA => format!("DATA {stream}{end} {}", format_payload(payload)),
            HEADERS => format!("HEADERS {stream}{end}{}", self.format_fields(payload)),
            RST_STREAM => format!("RST_STREAM {stream} {}", error_name(number(0))),
            SETTINGS => format!("SETTINGS{ack}"),
            PING => format!("PING{ack} {}", format_payload(payload)),
            GOAWAY => {
                format!(
                    "GOAWAY {} {} {}",
                    number(0),
                    error_name(number(4)),
                    format_payload(&payload[8..])
                )
            }
            WINDOW_UPDATE => format!("WINDOW_UPDATE {stream} {}", number(0)),
            kind => format!("frame type {kind}"),
        }
    }

    fn format_fields(&mut self, block: &[u8]) -> String {
        let mut head = Head::default();
        head.clear(1 << 20);
        let mut strings = DecodeBuffers::default();
        hpack::decode(block, &mut self.table, &mut self.atoms, &mut strings, &mut head)
            .expect("a valid header block");
        let mut line = String::new();
        for (name, value) in head.fields(&self.atoms) {
            let (name, value) = (String::from_utf8_lossy(name), String::from_utf8_lossy(value));
            write!(line, " {name}={value}").unwrap();
        }
        line
    }
}

/// Formats a payload: printable bytes as they are, others as dots, long payloads as their size.
fn format_payload(payload: &[u8]) -> String {
    if payload.len() > 64 {
        return format!("({} bytes)", payload.len());
    }
    payload
        .iter()
        .map(|&byte| if (b' '..=b'~').contains(&byte) { char::from(byte) } else { '.' })
        .collect()
}

fn error_name(number: u32) -> &'static str {
    const CODES: [&str; 14] = [
        "NO_ERROR",
        "PROTOCOL_ERROR",
        "INTERNAL_ERROR",
        "FLOW_CONTROL_ERROR",
        "SETTINGS_TIMEOUT",
        "STREAM_CLOSED",
        "FRAME_SIZE_ERROR",
        "REFUSED_STREAM",
        "CANCEL",
        "COMPRESSION_ERROR",
        "CONNECT_ERROR",
        "ENHANCE_YOUR_CALM",
        "INADEQUATE_SECURITY",
        "HTTP_1_1_REQUIRED",
    ];
    CODES[number as usize]
}
