//! Writes responses and pushes to connections, with gzip where the call accepts it.
//!
//! While the gzip thread compresses a body, its message waits here. So do the connection's later
//! messages, which keeps their order. Waiting bytes count towards the connection's congestion.

use super::compression::GzipBody;
use super::core_state::CoreState;
use super::limits::{GZIP_BYTES_MIN, GZIP_WAITING_MESSAGES_MAX, RESPONSE_BYTES_MAX};
use super::secured;
use crate::telemetry::counter::Counter;
use ahash::RandomState;
use bytes::Bytes;
use nacre_runtime::engine::SendQueues;
use nacre_runtime::heap;
use nacre_shards::key::ConnKey;
use nacre_shards::naming::view::SharedList;
use nacre_transport::grpc::{Message, Outcome};
use std::collections::HashMap;
use std::sync::Arc;

/// The call that a message belongs to.
#[derive(Debug, Clone, Copy)]
pub(super) struct Destination {
    pub conn: ConnKey,
    pub stream: u32,
    /// True for the response to a unary call, and false for a push.
    pub ends_call: bool,
}

/// A message whose shared part may be an instance list that has not been built.
#[derive(Debug, Clone, Copy)]
pub(super) struct Output<'a> {
    pub message: Message<'a>,
    /// Takes the place of the message's shared part.
    pub list: Option<&'a SharedList>,
}

impl Output<'_> {
    fn len(&self) -> usize {
        self.message.len() + self.list.map_or(0, SharedList::json_len)
    }
}

impl<'a> From<Message<'a>> for Output<'a> {
    fn from(message: Message<'a>) -> Self {
        Self { message, list: None }
    }
}

struct WaitingMessage {
    to: Destination,
    head: Vec<u8>,
    shared: Option<Bytes>,
    list: Option<SharedList>,
    tail: Vec<u8>,
    is_admitted: bool,
    gzip: Option<Arc<GzipBody>>,
}

impl WaitingMessage {
    fn new(to: Destination, output: Output<'_>, gzip: Option<Arc<GzipBody>>) -> Self {
        let Message { head, shared, tail, is_admitted, .. } = output.message;
        Self {
            to,
            head: head.into(),
            shared: shared.cloned(),
            list: output.list.cloned(),
            tail: tail.into(),
            is_admitted,
            gzip,
        }
    }

    fn parts(&self) -> Output<'_> {
        let Self { head, shared, tail, is_admitted, .. } = self;
        let message = Message {
            head,
            shared: shared.as_ref(),
            tail,
            is_admitted: *is_admitted,
            is_compressed: false,
        };
        Output { message, list: self.list.as_ref() }
    }

    fn is_ready(&self) -> bool {
        !self.gzip.as_deref().is_some_and(GzipBody::is_pending)
    }
}

/// The messages that wait for the gzip thread, by connection. Almost always empty.
#[derive(Default)]
pub(super) struct WaitingOutput(HashMap<ConnKey, Vec<WaitingMessage>, RandomState>);

impl WaitingOutput {
    fn messages(&self, conn: ConnKey) -> &[WaitingMessage] {
        self.0.get(&conn).map_or(&[], Vec::as_slice)
    }

    pub fn bytes(&self, conn: ConnKey) -> usize {
        self.messages(conn).iter().map(|message| message.parts().len()).sum()
    }
}

impl CoreState {
    /// Sends a message after all earlier ones of its connection, unless that is closing.
    pub(super) fn send_message(
        &mut self,
        sends: &mut SendQueues,
        to: Destination,
        message: Output<'_>,
    ) {
        let gzip = self.gzip_body(to, message);
        let earlier = self.waiting_output.messages(to.conn).len();
        if earlier == 0 && !gzip.as_deref().is_some_and(GzipBody::is_pending) {
            return self.write_message(sends, to, message, gzip.as_deref());
        }

        if earlier >= GZIP_WAITING_MESSAGES_MAX
            || self.waiting_output.bytes(to.conn) + message.len() > RESPONSE_BYTES_MAX
            || heap::allocated() > heap::limit()
        {
            self.metrics.inc(Counter::LimitCompression);
            self.flush_waiting_output(sends, to.conn);
            return self.write_message(sends, to, message, gzip.as_deref());
        }

        let Some(link) = self.conns.get(to.conn.slot, to.conn.generation) else { return };
        let backlog = sends.backlog(link.socket);
        let waiting = WaitingMessage::new(to, message, gzip);
        self.waiting_output.0.entry(to.conn).or_default().push(waiting);
        self.update_congestion(to.conn, Some(backlog));
    }

    /// A body that was built for this message alone is not compressed.
    fn gzip_body(&mut self, to: Destination, output: Output<'_>) -> Option<Arc<GzipBody>> {
        let list = output.list.filter(|it| it.json_len() >= GZIP_BYTES_MIN);
        let buffer =
            output.message.shared.filter(|it| it.len() >= GZIP_BYTES_MIN && !it.is_unique());
        if list.is_none() && buffer.is_none()
            || !self.conns.get(to.conn.slot, to.conn.generation)?.grpc.accepts_gzip(to.stream)
        {
            return None;
        }

        match list {
            Some(list) => self.compressor.get_list(list),
            None => self.compressor.get(buffer?),
        }
    }

    /// Sends the messages whose bodies have been compressed. Call it once per iteration.
    pub(super) fn send_compressed_output(&mut self, sends: &mut SendQueues) {
        if !self.compressor.begin_turn(self.now.tick_ms) {
            return;
        }

        let mut ready = Vec::new();
        self.waiting_output.0.retain(|_, messages| {
            let count = messages.iter().take_while(|message| message.is_ready()).count();
            ready.extend(messages.drain(..count));
            !messages.is_empty()
        });
        self.waiting_output.0.shrink_to_fit();

        for message in ready {
            self.write_message(sends, message.to, message.parts(), message.gzip.as_deref());
        }
        self.run_effects(sends);
    }

    /// Sends a connection's waiting messages now, uncompressed if necessary.
    pub(super) fn flush_waiting_output(&mut self, sends: &mut SendQueues, conn: ConnKey) {
        for message in self.waiting_output.0.remove(&conn).unwrap_or_default() {
            self.write_message(sends, message.to, message.parts(), message.gzip.as_deref());
        }
    }

    fn write_message(
        &mut self,
        sends: &mut SendQueues,
        Destination { conn, stream, ends_call }: Destination,
        plain: Output<'_>,
        gzip: Option<&GzipBody>,
    ) {
        let link = self.conns.get(conn.slot, conn.generation).filter(|link| !link.closing);
        let Some(link) = link else { return };

        let buffer = &mut self.gzip_buffer;
        let compressed = gzip.and_then(|body| body.deflated()?.wrap(plain.message, buffer));
        let list = plain.list.filter(|_| compressed.is_none()).map(|list| {
            let is_exception = list.json_len() >= GZIP_BYTES_MIN
                && link.grpc.accepts_gzip(stream)
                && gzip.is_none_or(GzipBody::is_pending);
            self.compressor.uncompressed_list(list, is_exception)
        });
        let shared = list.as_ref().or(plain.message.shared);
        let message = compressed.unwrap_or(Message { shared, ..plain.message });

        let saved_bytes = plain.len().saturating_sub(message.len());
        if message.is_compressed {
            self.metrics.inc(Counter::CompressedMessages);
            self.metrics.add(Counter::CompressionSavedBytes, saved_bytes as u64);
        }

        let mut outcome = Outcome::Gone;
        let backlog = secured::send_maybe_encrypted(sends, link.socket, &mut link.tls, |out| {
            outcome = match ends_call {
                true => link.grpc.reply(stream, message, &mut self.codec, out),
                false => link.grpc.push(stream, message, &mut self.codec, out),
            };
        });

        // The push window takes the end of congestion as the delivery of a large config. So a
        // response counts with its original size until the socket has taken it.
        let extra_bytes = if ends_call && outcome != Outcome::Gone { saved_bytes } else { 0 };
        self.handle_send_outcome(sends, conn, backlog.map(|bytes| bytes + extra_bytes), outcome);
    }
}
