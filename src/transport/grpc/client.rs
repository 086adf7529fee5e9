//! The client's side of a connection, for the few services that this server asks itself: unary
//! calls with small messages, many at a time. No I/O.

use super::message::{PREFIX_BYTES, Prefix};
use crate::http2::error::ErrorCode;
use crate::http2::flow::{ReceiveWindow, SendWindow};
use crate::http2::frame::{self, Frame, HEAD_BYTES, Kind, PREFACE};
use crate::http2::hpack::decode::Strings;
use crate::http2::hpack::{Atoms, Head, Table, decode, encode};
use crate::http2::settings;
use std::collections::{HashMap, VecDeque};

/// Bytes of interned header fields: what fits into the table of one connection, several times.
const ATOM_BYTES_MAX: usize = 32 * 1024;

/// The windows of a connection and its streams, unless settings say otherwise (RFC 9113, 6.9.2).
const WINDOW_BYTES: u32 = 65_535;

/// Bytes of a decoded header list, and of an encoded header block.
const HEADER_BYTES_MAX: usize = 64 * 1024;

/// Calls after which a connection takes no more: far from the end of the stream ids.
const LAST_STREAM: u32 = 1 << 30;

/// The peer breaks the protocol. The connection is of no more use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionError;

/// The end of one call.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The status of HTTP; `None` if the peer has reset the call.
    pub http_status: Option<u16>,
    /// The status of gRPC, if there is one.
    pub status: Option<u8>,
    /// What the peer says about the status, percent-encoded.
    pub text: Vec<u8>,
    body: Vec<u8>,
}

impl Answer {
    /// The message, if the call has succeeded.
    pub fn message(&self) -> Option<&[u8]> {
        let (prefix, message) = self.body.split_first_chunk::<PREFIX_BYTES>()?;
        let prefix = Prefix::parse(prefix).ok()?;
        let is_whole = !prefix.compressed && prefix.bytes == message.len();
        let is_fine = self.http_status == Some(200) && self.status == Some(0);
        (is_fine && is_whole).then_some(message)
    }
}

/// A request whose end waits for the peer's credit.
struct Unsent {
    stream: u32,
    window: SendWindow,
    body: Vec<u8>,
    sent: usize,
}

/// What each call says besides its path and message.
#[derive(Debug, Clone)]
pub struct CallOptions {
    /// `http` or `https`.
    pub scheme: &'static str,
    pub authority: Box<str>,
    pub agent: &'static str,
    /// A call whose answer is longer is reset. At most 65,535.
    pub answer_bytes_max: usize,
}

/// One connection.
pub struct Client {
    options: CallOptions,
    input: Vec<u8>,
    /// An unfinished header block: stream, bytes, and whether it ends the stream.
    block: Option<(u32, Vec<u8>, bool)>,
    calls: HashMap<u32, Answer, ahash::RandomState>,
    unsent: VecDeque<Unsent>,
    next: u32,
    calls_max: u32,
    window: SendWindow,
    stream_window: u32,
    received: ReceiveWindow,
    is_leaving: bool,
    table: Table,
    atoms: Atoms,
    strings: Strings,
    head: Head,
}

impl Client {
    /// Appends what a connection begins with to `out`.
    pub fn new(options: CallOptions, out: &mut Vec<u8>) -> Self {
        out.extend_from_slice(PREFACE);
        frame::write_head(out, 0, Kind::Settings, 0, 0);
        Self {
            options,
            input: Vec::new(),
            block: None,
            calls: HashMap::default(),
            unsent: VecDeque::new(),
            next: 1,
            calls_max: u32::MAX,
            window: SendWindow::new(WINDOW_BYTES),
            stream_window: WINDOW_BYTES,
            received: ReceiveWindow::default(),
            is_leaving: false,
            table: Table::default(),
            atoms: Atoms::new(ATOM_BYTES_MAX),
            strings: Strings::default(),
            head: Head::default(),
        }
    }

    /// Whether the peer takes another call now.
    pub fn has_room(&self) -> bool {
        !self.is_over() && self.calls.len() < self.calls_max as usize
    }

    /// Whether this connection takes no more calls. Those under way are still answered.
    pub fn is_over(&self) -> bool {
        self.is_leaving || self.next > LAST_STREAM
    }

    /// Begins a call and returns its stream. Ask [`Self::has_room`] first.
    pub fn call(&mut self, path: &str, message: &[u8], out: &mut Vec<u8>) -> u32 {
        let stream = self.next;
        self.next += 2;
        let mut block = Vec::with_capacity(160);
        for (name, value) in [
            (":method", "POST"),
            (":scheme", self.options.scheme),
            (":path", path),
            (":authority", &self.options.authority),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            ("user-agent", self.options.agent),
        ] {
            encode::literal(&mut block, name.as_bytes(), value.as_bytes());
        }
        frame::write_head(out, block.len(), Kind::Headers, frame::END_HEADERS, stream);
        out.extend_from_slice(&block);
        let body = [&Prefix::write(message.len())[..], message].concat();
        let window = SendWindow::new(self.stream_window);
        self.calls.insert(stream, Answer::default());
        self.unsent.push_back(Unsent { stream, window, body, sent: 0 });
        self.send(out);
        stream
    }

    /// Ends a call whose answer is not wanted any more.
    pub fn cancel(&mut self, stream: u32, out: &mut Vec<u8>) {
        if self.calls.remove(&stream).is_some() {
            self.unsent.retain(|unsent| unsent.stream != stream);
            frame::write_reset(out, stream, ErrorCode::Cancel);
        }
    }

    /// Sends what the peer has given credit for.
    fn send(&mut self, out: &mut Vec<u8>) {
        for unsent in &mut self.unsent {
            while unsent.sent < unsent.body.len() {
                let left = unsent.body.len() - unsent.sent;
                let credit = self.window.available().min(unsent.window.available());
                let bytes = left.min(credit).min(frame::FRAME_BYTES_MAX);
                if bytes == 0 {
                    break;
                }
                let flags = if bytes == left { frame::END_STREAM } else { 0 };
                frame::write_head(out, bytes, Kind::Data, flags, unsent.stream);
                out.extend_from_slice(&unsent.body[unsent.sent..unsent.sent + bytes]);
                self.window.take(bytes);
                unsent.window.take(bytes);
                unsent.sent += bytes;
            }
        }
        self.unsent.retain(|unsent| unsent.sent < unsent.body.len());
    }

    /// Takes what has arrived. What must be sent back is appended to `out`, calls that have ended
    /// to `done`, with their streams.
    ///
    /// # Errors
    /// No other call will be answered.
    pub fn receive(
        &mut self,
        bytes: &[u8],
        out: &mut Vec<u8>,
        done: &mut Vec<(u32, Answer)>,
    ) -> Result<(), ConnectionError> {
        let mut input = std::mem::take(&mut self.input);
        input.extend_from_slice(bytes);
        let mut rest = &input[..];
        while let Some(frame) = Frame::parse(rest) {
            if frame.bytes > frame::FRAME_BYTES_MAX {
                return Err(ConnectionError);
            }
            let Some(payload) = rest.get(HEAD_BYTES..HEAD_BYTES + frame.bytes) else { break };
            self.take_frame(frame, payload, out, done)?;
            rest = &rest[HEAD_BYTES + frame.bytes..];
        }
        self.input = rest.to_vec();
        Ok(())
    }

    fn take_frame(
        &mut self,
        frame: Frame,
        payload: &[u8],
        out: &mut Vec<u8>,
        done: &mut Vec<(u32, Answer)>,
    ) -> Result<(), ConnectionError> {
        let ends = frame.has(frame::END_STREAM);
        match frame.kind {
            Kind::Settings if !frame.has(frame::ACK) => {
                self.take_settings(payload)?;
                frame::write_head(out, 0, Kind::Settings, frame::ACK, 0);
                self.send(out);
            }
            Kind::Ping if !frame.has(frame::ACK) => frame::write_ping(out, frame::ACK, payload),
            Kind::WindowUpdate => {
                self.take_credit(frame.stream, payload)?;
                self.send(out);
            }
            Kind::Headers => {
                let mut block = unpadded(frame, payload)?;
                if frame.has(frame::PRIORITY_FLAG) {
                    block = block.get(5..).ok_or(ConnectionError)?;
                }
                self.block = Some((frame.stream, block.to_vec(), ends));
                self.end_block(frame, done)?;
            }
            Kind::Continuation => {
                let (_, block, _) = self.block.as_mut().ok_or(ConnectionError)?;
                block.extend_from_slice(payload);
                if block.len() > HEADER_BYTES_MAX {
                    return Err(ConnectionError);
                }
                self.end_block(frame, done)?;
            }
            Kind::Data => self.take_data(frame, payload, out, done)?,
            Kind::RstStream => self.end(frame.stream, done, |answer| answer.http_status = None),
            Kind::GoAway => {
                self.is_leaving = true;
                let last = payload.first_chunk().ok_or(ConnectionError)?;
                let last = u32::from_be_bytes(*last) & 0x7fff_ffff;
                let refused: Vec<u32> =
                    self.calls.keys().copied().filter(|stream| *stream > last).collect();
                for stream in refused {
                    self.end(stream, done, |answer| answer.http_status = None);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn take_settings(&mut self, payload: &[u8]) -> Result<(), ConnectionError> {
        let given = settings::parse(payload).map_err(|_| ConnectionError)?;
        if let Some(window) = given.initial_window {
            let more = i64::from(window) - i64::from(self.stream_window);
            self.stream_window = window;
            if !self.unsent.iter_mut().all(|unsent| unsent.window.add(more)) {
                return Err(ConnectionError);
            }
        }
        self.calls_max = given.streams_max.unwrap_or(self.calls_max);
        Ok(())
    }

    fn take_credit(&mut self, stream: u32, payload: &[u8]) -> Result<(), ConnectionError> {
        let credit = payload.first_chunk().ok_or(ConnectionError)?;
        let credit = i64::from(u32::from_be_bytes(*credit) & 0x7fff_ffff);
        let fits = match stream {
            0 => self.window.add(credit),
            _ => {
                let unsent = self.unsent.iter_mut().find(|unsent| unsent.stream == stream);
                unsent.is_none_or(|unsent| unsent.window.add(credit))
            }
        };
        if fits { Ok(()) } else { Err(ConnectionError) }
    }

    fn take_data(
        &mut self,
        frame: Frame,
        payload: &[u8],
        out: &mut Vec<u8>,
        done: &mut Vec<(u32, Answer)>,
    ) -> Result<(), ConnectionError> {
        if !self.received.take(payload.len(), WINDOW_BYTES) {
            return Err(ConnectionError);
        }
        if let Some(credit) = self.received.credit(WINDOW_BYTES) {
            frame::write_window_update(out, 0, credit);
        }
        let data = unpadded(frame, payload)?;
        let Some(answer) = self.calls.get_mut(&frame.stream) else { return Ok(()) };
        answer.body.extend_from_slice(data);
        if answer.body.len() > self.options.answer_bytes_max {
            frame::write_reset(out, frame.stream, ErrorCode::Cancel);
            self.end(frame.stream, done, |answer| answer.http_status = None);
        } else if frame.has(frame::END_STREAM) {
            self.end(frame.stream, done, |_| {});
        }
        Ok(())
    }

    /// Reads the header block if it is complete.
    fn end_block(
        &mut self,
        frame: Frame,
        done: &mut Vec<(u32, Answer)>,
    ) -> Result<(), ConnectionError> {
        if !frame.has(frame::END_HEADERS) {
            return Ok(());
        }
        let (stream, block, ends) = self.block.take().expect("the caller has put it there");
        self.head.clear(HEADER_BYTES_MAX);
        // Also for a call that was cancelled: the block may change the table.
        let (table, atoms) = (&mut self.table, &mut self.atoms);
        decode(&block, table, atoms, &mut self.strings, &mut self.head)
            .map_err(|_| ConnectionError)?;
        let Some(answer) = self.calls.get_mut(&stream) else { return Ok(()) };
        let number = |value| str::from_utf8(value).ok()?.parse::<u16>().ok();
        for (name, value) in self.head.fields(&self.atoms) {
            match name {
                b":status" => answer.http_status = number(value),
                b"grpc-status" => {
                    answer.status = number(value).and_then(|status| status.try_into().ok());
                }
                b"grpc-message" => answer.text = value.to_vec(),
                _ => {}
            }
        }
        if ends {
            self.end(stream, done, |_| {});
        }
        Ok(())
    }

    fn end(
        &mut self,
        stream: u32,
        done: &mut Vec<(u32, Answer)>,
        change: impl FnOnce(&mut Answer),
    ) {
        if let Some(mut answer) = self.calls.remove(&stream) {
            self.unsent.retain(|unsent| unsent.stream != stream);
            change(&mut answer);
            done.push((stream, answer));
        }
    }
}

/// The payload of a frame without its padding.
fn unpadded(frame: Frame, payload: &[u8]) -> Result<&[u8], ConnectionError> {
    if !frame.has(frame::PADDED) {
        return Ok(payload);
    }
    let (padding, rest) = payload.split_first().ok_or(ConnectionError)?;
    let end = rest.len().checked_sub(usize::from(*padding)).ok_or(ConnectionError)?;
    Ok(&rest[..end])
}

#[cfg(test)]
mod tests;
