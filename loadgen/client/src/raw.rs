//! A raw HTTP/2 peer that sends arbitrary bytes and reads frames one by one.
//!
//! Simulates misbehaving clients: floods, truncated frames, requests without END_STREAM, stalls.
//! Blocks on one socket, always with a deadline, and keeps no state except the HPACK decoder.

use crate::clock;
use crate::envelope;
use crate::http2::frame::{self, HEAD_BYTES, Header, flag, kind};
use crate::http2::hpack::{self, Decoder, FieldPool, Indexing};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

/// Minimum read timeout, because 0 would disable the timeout.
const READ_TIMEOUT_MIN: Duration = Duration::from_micros(1);

const READ_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub head: Header,
    pub payload: Vec<u8>,
}

impl Frame {
    pub fn error_code(&self) -> Option<u32> {
        let at = if self.head.kind == kind::GOAWAY { 4 } else { 0 };
        let bytes = self.payload.get(at..at + 4)?;
        Some(u32::from_be_bytes(bytes.try_into().ok()?))
    }

    pub fn is(&self, kind: u8, stream: u32) -> bool {
        self.head.kind == kind && self.head.stream == stream
    }
}

#[derive(Debug)]
pub enum RawError {
    /// The peer sent FIN, and everything was read.
    Closed,
    Reset,
    Timeout,
    Io(io::Error),
}

impl std::fmt::Display for RawError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Closed => out.write_str("closed by the peer"),
            Self::Reset => out.write_str("reset by the peer"),
            Self::Timeout => out.write_str("nothing within the deadline"),
            Self::Io(error) => write!(out, "{error}"),
        }
    }
}

impl std::error::Error for RawError {}

impl From<io::Error> for RawError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => Self::Reset,
            ErrorKind::WouldBlock | ErrorKind::TimedOut => Self::Timeout,
            _ => Self::Io(error),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RawResponse {
    /// Fields of the response head, then of the trailers.
    pub headers: Vec<(String, String)>,
    pub data: Vec<u8>,
    pub reset: Option<u32>,
}

impl RawResponse {
    /// Returns the last value of the header or trailer `name`.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().rev().find(|(key, _)| key == name).map(|(_, v)| v.as_str())
    }
}

#[derive(Debug)]
pub struct RawPeer {
    stream: TcpStream,
    unread: Vec<u8>,
    decoder: Decoder,
    pool: FieldPool,
}

impl RawPeer {
    pub fn connect(addr: SocketAddr) -> io::Result<Self> {
        Self::from_stream(TcpStream::connect(addr)?)
    }

    pub fn from_stream(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let (decoder, pool) = (Decoder::default(), FieldPool::default());
        Ok(Self { stream, unread: Vec::new(), decoder, pool })
    }

    /// Connects, sends the preface and empty SETTINGS, and acknowledges the server's SETTINGS.
    pub fn handshake(addr: SocketAddr, timeout: Duration) -> Result<Self, RawError> {
        let mut peer = Self::connect(addr)?;
        peer.send_preface(&[])?;
        let server =
            peer.wait_for(timeout, |f| f.is(kind::SETTINGS, 0) && !f.head.has(flag::ACK))?;
        debug_assert_eq!(server.head.len % 6, 0);
        peer.send_frame(kind::SETTINGS, flag::ACK, 0, &[])?;
        Ok(peer)
    }

    pub fn socket(&self) -> &TcpStream {
        &self.stream
    }

    pub fn send(&mut self, bytes: &[u8]) -> Result<(), RawError> {
        Ok(self.stream.write_all(bytes)?)
    }

    pub fn send_preface(&mut self, settings: &[(u16, u32)]) -> Result<(), RawError> {
        let mut bytes = frame::PREFACE.to_vec();
        frame::put_settings(settings, &mut bytes);
        self.send(&bytes)
    }

    pub fn send_frame(
        &mut self,
        kind: u8,
        flags: u8,
        stream: u32,
        payload: &[u8],
    ) -> Result<(), RawError> {
        let mut bytes = Vec::with_capacity(HEAD_BYTES + payload.len());
        frame::put_frame(kind, flags, stream, payload, &mut bytes);
        self.send(&bytes)
    }

    pub fn send_unary(&mut self, stream: u32, kind: &str, body: &[u8]) -> Result<(), RawError> {
        self.send(&unary_frames(stream, kind, body))
    }

    pub fn send_setup(&mut self, stream: u32, body: &[u8]) -> Result<(), RawError> {
        let mut bytes = Vec::new();
        let block = header_block("/BiRequestStream/requestBiStream");
        frame::put_frame(kind::HEADERS, flag::END_HEADERS, stream, &block, &mut bytes);
        let mut message = Vec::new();
        envelope::encode_message("ConnectionSetupRequest", "127.0.0.1", &[], body, &mut message);
        frame::put_frame(kind::DATA, 0, stream, &message, &mut bytes);
        self.send(&bytes)
    }

    /// The next frame. Reads the socket at least once, however short the timeout is.
    pub fn next_frame(&mut self, timeout: Duration) -> Result<Frame, RawError> {
        let deadline = clock::now() + timeout;
        let mut has_read = false;
        loop {
            if let Some(bytes) = self.unread.first_chunk::<HEAD_BYTES>() {
                let head = Header::parse(bytes);
                if self.unread.len() >= HEAD_BYTES + head.len {
                    let rest = self.unread.split_off(HEAD_BYTES + head.len);
                    let payload = self.unread.split_off(HEAD_BYTES);
                    self.unread = rest;
                    return Ok(Frame { head, payload });
                }
            }
            let left = deadline.saturating_duration_since(clock::now());
            if left.is_zero() && has_read {
                return Err(RawError::Timeout);
            }
            has_read = true;
            self.stream.set_read_timeout(Some(left.max(READ_TIMEOUT_MIN)))?;
            let len = self.unread.len();
            self.unread.resize(len + READ_BYTES, 0);
            let read = self.stream.read(&mut self.unread[len..]);
            self.unread.truncate(len + *read.as_ref().unwrap_or(&0));
            if read? == 0 {
                return Err(RawError::Closed);
            }
        }
    }

    /// Reads frames until one satisfies `predicate`. Acknowledges PINGs and drops all other frames.
    pub fn wait_for(
        &mut self,
        timeout: Duration,
        mut predicate: impl FnMut(&Frame) -> bool,
    ) -> Result<Frame, RawError> {
        let deadline = clock::now() + timeout;
        loop {
            let frame = self.next_frame(deadline.saturating_duration_since(clock::now()))?;
            if predicate(&frame) {
                return Ok(frame);
            }
            if frame.is(kind::PING, 0) && !frame.head.has(flag::ACK) {
                self.send_frame(kind::PING, flag::ACK, 0, &frame.payload)?;
            }
        }
    }

    pub fn expect_goaway(&mut self, timeout: Duration) -> Result<u32, RawError> {
        let frame = self.wait_for(timeout, |frame| frame.is(kind::GOAWAY, 0))?;
        Ok(frame.error_code().unwrap_or(u32::MAX))
    }

    pub fn expect_close(&mut self, timeout: Duration) -> Result<(), RawError> {
        match self.wait_for(timeout, |_| false) {
            Err(RawError::Closed | RawError::Reset) => Ok(()),
            Err(error) => Err(error),
            Ok(_) => unreachable!("the predicate matches no frame"),
        }
    }

    /// Reads until a stream has ended and returns its response. The HPACK table stays correct only
    /// if every HEADERS frame of the connection is read by this method.
    pub fn read_response(
        &mut self,
        stream: u32,
        timeout: Duration,
    ) -> Result<RawResponse, RawError> {
        let deadline = clock::now() + timeout;
        let mut response = RawResponse::default();
        loop {
            let left = deadline.saturating_duration_since(clock::now());
            let Frame { head, payload } = self.wait_for(left, |frame| {
                frame.head.stream == stream || frame.head.kind == kind::HEADERS
            })?;
            match head.kind {
                kind::HEADERS => self.decode_headers(&head, &payload, stream, &mut response)?,
                kind::DATA => {
                    response
                        .data
                        .extend_from_slice(frame::strip_padding(&head, &payload).unwrap_or(&[]));
                }
                kind::RST_STREAM => {
                    response.reset = frame::read_u31(&payload);
                    return Ok(response);
                }
                _ => continue,
            }
            if head.stream == stream && head.has(flag::END_STREAM) {
                return Ok(response);
            }
        }
    }

    fn decode_headers(
        &mut self,
        head: &Header,
        payload: &[u8],
        stream: u32,
        response: &mut RawResponse,
    ) -> Result<(), RawError> {
        let block = frame::strip_padding(head, payload).unwrap_or(&[]);
        let mut fields = Vec::new();
        self.decoder
            .decode(block, &mut self.pool, |name, value| {
                fields.push((
                    String::from_utf8_lossy(name).into_owned(),
                    String::from_utf8_lossy(value).into_owned(),
                ));
            })
            .map_err(|error| RawError::Io(io::Error::other(error)))?;
        if head.stream == stream {
            response.headers.append(&mut fields);
        }
        Ok(())
    }

    pub fn close_with_rst(self) -> Result<(), RawError> {
        Ok(tokio::net::TcpSocket::from_std_stream(self.stream).set_zero_linger()?)
    }

    pub fn half_close(&self) -> Result<(), RawError> {
        Ok(self.stream.shutdown(Shutdown::Write)?)
    }
}

/// Encodes the header block of a gRPC request without using the HPACK dynamic table.
pub fn header_block(path: &str) -> Vec<u8> {
    header_block_with(path, &[])
}

pub fn header_block_with(path: &str, extra_fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "127.0.0.1"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    for (name, value) in fields.iter().chain(extra_fields) {
        hpack::put_field(name, value, Indexing::Without, &mut block);
    }
    block
}

pub fn unary_frames(stream: u32, kind: &str, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let block = header_block("/Request/request");
    frame::put_frame(kind::HEADERS, flag::END_HEADERS, stream, &block, &mut bytes);
    let mut message = Vec::new();
    envelope::encode_message(kind, "127.0.0.1", &[], body, &mut message);
    let mut chunks = message.chunks(frame::FRAME_BYTES_MAX).peekable();
    while let Some(chunk) = chunks.next() {
        let flags = if chunks.peek().is_none() { flag::END_STREAM } else { 0 };
        frame::put_frame(kind::DATA, flags, stream, chunk, &mut bytes);
    }
    bytes
}
