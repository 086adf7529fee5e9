//! Assembles messages from the parts of a request body.

use super::*;
use crate::grpc::call::PartialMessage;
use crate::grpc::compress::{self, Encoding, InflateError};
use crate::grpc::message::{PREFIX_BYTES, Prefix};
use crate::upload;
use nacre_runtime::heap;

/// Why a request is rejected. The call fails with a status; the connection stays open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rejection {
    TooLarge(usize),
    InflatedTooLarge,
    BufferFull,
    BadFlag,
    MissingEncoding,
    Corrupt,
    SecondMessage,
    NoMessage,
    Truncated,
}

impl Rejection {
    fn status(self, bytes_max: usize) -> (Status, String) {
        let internal = |text: &str| (Status::Internal, text.to_owned());
        match self {
            // Use Nacos' exact text, because clients display it.
            Self::TooLarge(bytes) => (
                Status::ResourceExhausted,
                format!("gRPC message exceeds maximum size {bytes_max}: {bytes}"),
            ),
            Self::InflatedTooLarge => (
                Status::ResourceExhausted,
                format!("inflated gRPC message exceeds maximum size {bytes_max}"),
            ),
            Self::BufferFull => {
                (Status::ResourceExhausted, "too many request bytes are buffered".to_owned())
            }
            Self::BadFlag => internal("the compressed flag of a message is neither 0 nor 1"),
            Self::MissingEncoding => {
                internal("a message is compressed, but there is no grpc-encoding")
            }
            Self::Corrupt => internal("failed to decompress a gzip message"),
            Self::SecondMessage => internal("a unary request has more than one message"),
            Self::NoMessage => internal("a unary request has no message"),
            Self::Truncated => internal("a request ends inside a message"),
        }
    }

    fn record_in_counters(self, codec: &mut Codec) {
        let counters = &mut codec.counters;
        match self {
            Self::TooLarge(_) | Self::InflatedTooLarge => counters.messages_too_large += 1,
            Self::BufferFull => counters.bodies_rejected += 1,
            _ => counters.requests_malformed += 1,
        }
    }
}

impl Connection {
    pub(super) fn receive_data(
        &mut self,
        stream: u32,
        bytes: &[u8],
        end: bool,
        codec: &mut Codec,
        out: &mut Vec<u8>,
        service: &mut impl Service,
    ) {
        let Some(open) = self.http2.streams_mut().get_mut(stream) else { return };
        if open.call.stage != CallStage::Reading {
            return;
        }
        let mut reader = MessageReader {
            call: &mut open.call,
            stream,
            body_bytes: &mut self.body_bytes,
            idle_streams: &mut self.idle_streams,
            codec,
            service,
        };
        let result = reader.feed_bytes(bytes, end);
        if let Err(rejection) = result {
            rejection.record_in_counters(codec);
            let (status, text) = rejection.status(codec.limits.message_bytes_max);
            let method = open.call.method;
            self.fail(stream, status, &text, codec, out);
            if method.kind == CallKind::Bidi {
                service.on_reset(stream, method);
            }
        }
    }
}

struct MessageReader<'a, S> {
    call: &'a mut CallState,
    stream: u32,
    body_bytes: &'a mut u32,
    idle_streams: &'a mut u16,
    codec: &'a mut Codec,
    service: &'a mut S,
}

impl<S: Service> MessageReader<'_, S> {
    fn feed_bytes(&mut self, mut rest: &[u8], end: bool) -> Result<(), Rejection> {
        while !rest.is_empty() {
            let complete = match &self.call.partial {
                None => self.peek_complete_message(rest)?,
                Some(_) => None,
            };
            let Some((prefix, bytes)) = complete else {
                rest = self.buffer_partial_message(rest)?;
                continue;
            };
            let (message, tail) = rest.split_at(bytes);
            if self.call.method.kind == CallKind::Unary && !(end && tail.is_empty()) {
                // Wait for the end of the request, which some clients send a moment later.
                rest = self.buffer_partial_message(rest)?;
                continue;
            }
            rest = tail;
            self.deliver_message(prefix, &message[PREFIX_BYTES..])?;
        }
        if end { self.finish_request() } else { Ok(()) }
    }

    /// The prefix and total length of the complete message that `rest` starts with, if any.
    fn peek_complete_message(&self, rest: &[u8]) -> Result<Option<(Prefix, usize)>, Rejection> {
        let Some(bytes) = rest.first_chunk() else { return Ok(None) };
        let prefix = self.parse_prefix(bytes)?;
        let total = PREFIX_BYTES + prefix.bytes;
        Ok((rest.len() >= total).then_some((prefix, total)))
    }

    fn parse_prefix(&self, bytes: &[u8; PREFIX_BYTES]) -> Result<Prefix, Rejection> {
        let prefix = Prefix::parse(bytes).map_err(|_| Rejection::BadFlag)?;
        if prefix.compressed && self.call.encoding == Encoding::Identity {
            return Err(Rejection::MissingEncoding);
        }
        if prefix.bytes > self.codec.limits.message_bytes_max {
            return Err(Rejection::TooLarge(prefix.bytes));
        }
        Ok(prefix)
    }

    /// Buffers the next bytes of an incomplete message. Returns the unconsumed input.
    fn buffer_partial_message<'r>(&mut self, rest: &'r [u8]) -> Result<&'r [u8], Rejection> {
        if self.call.partial.is_none() {
            self.call.partial = Some(self.codec.take_buffer());
        }
        let buffered = self.call.partial.as_ref().map_or(0, |partial| partial.bytes.len());
        let mut left = rest;
        if buffered < PREFIX_BYTES {
            left = self.fill_to(left, PREFIX_BYTES)?;
            let partial = self.call.partial.as_deref();
            let Some(bytes) = partial.and_then(|partial| partial.bytes.first_chunk()) else {
                return Ok(left);
            };
            let total = PREFIX_BYTES + self.parse_prefix(bytes)?.bytes;
            if let Some(partial) = &mut self.call.partial {
                partial.total_bytes = total;
            }
        }
        let total = self.call.partial.as_ref().map_or(0, |partial| partial.total_bytes);
        if buffered == total {
            // The buffer holds a complete unary message, so further input starts a second one.
            return Err(Rejection::SecondMessage);
        }
        left = self.fill_to(left, total)?;
        if self.call.method.kind == CallKind::Bidi {
            self.deliver_buffered()?;
        }
        Ok(left)
    }

    /// Appends bytes to the buffer until it has `total` bytes, within the limits.
    fn fill_to<'r>(&mut self, rest: &'r [u8], total: usize) -> Result<&'r [u8], Rejection> {
        let Some(partial) = &mut self.call.partial else { return Ok(rest) };
        let bytes = (total - partial.bytes.len()).min(rest.len());
        let limits = &self.codec.limits;
        let (message, connection) =
            (partial.bytes.len() + bytes, *self.body_bytes as usize + bytes);
        let core = self.codec.body_bytes + bytes;
        if connection > limits.connection_body_bytes_max
            || core > upload::usable_budget(limits.core_body_bytes_max, connection)
            || !heap::admit_request(core, message)
            || connection > upload::EXEMPT_BYTES && !partial.upload.try_grow_to(message)
        {
            return Err(Rejection::BufferFull);
        }
        *self.body_bytes += bytes as u32;
        self.codec.body_bytes += bytes;
        let (part, left) = rest.split_at(bytes);
        upload::append_bounded(&mut partial.bytes, part, total);
        Ok(left)
    }

    /// Delivers the buffered message to the service if it is complete; returns whether it was.
    fn deliver_buffered(&mut self) -> Result<bool, Rejection> {
        let complete = |partial: &PartialMessage| {
            partial.total_bytes > 0 && partial.bytes.len() == partial.total_bytes
        };
        if !self.call.partial.as_deref().is_some_and(complete) {
            return Ok(false);
        }
        let Some(partial) = self.call.partial.take() else { return Ok(false) };
        *self.body_bytes -= partial.bytes.len() as u32;
        self.codec.body_bytes -= partial.bytes.len();
        let (prefix, message) = partial.bytes.split_at(PREFIX_BYTES);
        let bytes = message.len();
        let delivered = self.deliver_message(Prefix { compressed: prefix[0] == 1, bytes }, message);
        self.codec.recycle_buffer(partial);
        delivered.map(|()| true)
    }

    fn deliver_message(&mut self, prefix: Prefix, message: &[u8]) -> Result<(), Rejection> {
        let (stream, method) = (self.stream, self.call.method);
        if !prefix.compressed {
            self.mark_delivered();
            self.service.on_message(stream, method, message);
            return Ok(());
        }
        let mut inflated = std::mem::take(&mut self.codec.inflated);
        let bytes_max = self.codec.limits.message_bytes_max;
        let result = compress::inflate(message, bytes_max, &mut inflated);
        if result.is_ok() {
            self.mark_delivered();
            self.service.on_compressed_message(stream);
            self.service.on_message(stream, method, &inflated);
        }
        inflated.clear();
        inflated.shrink_to(crate::grpc::limits::INFLATED_BYTES_KEPT);
        self.codec.inflated = inflated;
        result.map_err(|error| match error {
            InflateError::Corrupt => Rejection::Corrupt,
            InflateError::TooLarge => Rejection::InflatedTooLarge,
        })
    }

    fn mark_delivered(&mut self) {
        self.codec.counters.messages += 1;
        if self.call.method.kind == CallKind::Unary {
            self.call.stage = CallStage::Serving;
        } else if !self.call.received_first {
            self.call.received_first = true;
            *self.idle_streams += 1;
        }
    }

    fn finish_request(&mut self) -> Result<(), Rejection> {
        if self.call.method.kind == CallKind::Unary {
            if self.call.stage == CallStage::Serving || self.deliver_buffered()? {
                return Ok(());
            }
            let none = self.call.partial.is_none();
            return Err(if none { Rejection::NoMessage } else { Rejection::Truncated });
        }
        if self.call.partial.is_some() {
            return Err(Rejection::Truncated);
        }
        if self.call.is_idle_stream() {
            *self.idle_streams -= 1;
        }
        self.call.stage = CallStage::Serving;
        self.service.on_half_close(self.stream, self.call.method);
        Ok(())
    }
}
