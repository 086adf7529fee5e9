//! Sends gRPC responses that bypass the shard: errors, health, reflection and async handler output.

use super::core_state::CoreState;
use super::limits::RESPONSE_BYTES_MAX;
use super::link::{GrpcConnection, conn_key};
use super::output::Destination;
use super::payload_calls::PayloadOutput;
use super::secured;
use super::task_calls::CallOutput;
use crate::grpc_api::standard::{self, StandardResponse};
use nacre_runtime::engine::{SendQueues, Socket};
use nacre_shards::key::ConnKey;
use nacre_shards::limits::REJECTION_DELAY_MS;
use nacre_shards::message::Message as ShardMessage;
use nacre_shards::message::effect::Effect;
use nacre_transport::grpc::{self, Message, Outcome};

impl CoreState {
    pub(super) fn send_postponed_responses(&mut self, sends: &mut SendQueues, socket: Socket) {
        if self.postponed.responses.is_empty() {
            return;
        }
        for (stream, response) in std::mem::take(&mut self.postponed.responses) {
            let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
            let (grpc, codec) = (&mut link.grpc, &mut self.codec);
            let mut outcome = Outcome::Gone;
            let backlog = secured::send_maybe_encrypted(sends, socket, &mut link.tls, |out| {
                outcome = match &response {
                    StandardResponse::Reply(bytes) => {
                        grpc.reply(stream, message_from_bytes(bytes), codec, out)
                    }
                    StandardResponse::Push(bytes) => {
                        grpc.push(stream, message_from_bytes(bytes), codec, out)
                    }
                    StandardResponse::Finish => grpc.finish_with_ok(stream, codec, out),
                    StandardResponse::Fail(status, text) => {
                        grpc.fail(stream, *status, text, codec, out)
                    }
                };
            });
            self.handle_send_outcome(sends, conn_key(self.home, socket), backlog, outcome);
        }
    }
}

/// Sends NOT_SERVING to a connection's health watchers, just before its streams end.
pub(super) fn push_not_serving(
    link: &mut GrpcConnection,
    codec: &mut grpc::Codec,
    out: &mut Vec<u8>,
) {
    for stream in link.grpc.streams_of_method(standard::WATCH) {
        link.grpc.push(stream, message_from_bytes(&standard::encode_health(false)), codec, out);
    }
}

impl CoreState {
    /// Handles the output of async Nacos request handlers. Returns the number of outputs.
    fn handle_payload_output(&mut self, sends: &mut SendQueues) -> usize {
        let mut count = 0;
        while let Some((conn, stream, output)) = self.task_calls.payloads().pop_output() {
            count += 1;
            match output {
                PayloadOutput::Response(body) => {
                    let delay_ms = if body.error_code == 503 { REJECTION_DELAY_MS } else { 0 };
                    self.effects.push(Effect::Reply { conn, stream, body, delay_ms });
                }
                PayloadOutput::Call { publisher, author, request } => {
                    if let Some(user) = &publisher {
                        self.dispatch(sends, ShardMessage::PublisherIdentity { conn, user });
                    }
                    let (app, tag, request) = (None, None, Ok(Some(*request)));
                    let call = ShardMessage::Call { conn, stream, app, tag, author, request };
                    self.dispatch(sends, call);
                }
            }
        }
        count
    }

    /// Sends the output of handler tasks. Returns the number of messages.
    pub fn send_task_output(&mut self, sends: &mut SendQueues) -> usize {
        let mut count = self.handle_payload_output(sends);
        while let Some((conn, stream, mut output)) = self.task_calls.pop_output() {
            count += 1;
            if let CallOutput::Reply(message) | CallOutput::Push(message) = &output
                && message.parts().len() > RESPONSE_BYTES_MAX
            {
                let text = self.report_oversized_response(message.parts().len());
                let (status, details) = (grpc::Status::ResourceExhausted, Vec::new());
                output = CallOutput::Fail { status, text, details };
            }
            if let CallOutput::Fail { status, text, .. } = &output {
                self.record_failed_call(conn, *status, text);
            }
            if self.conns.get(conn.slot, conn.generation).is_none_or(|link| link.closing) {
                continue;
            }
            self.write_task_output(sends, conn, stream, &output);

            let link = self.conns.get(conn.slot, conn.generation);
            if let Some(link) = link.as_ref().filter(|link| link.congested) {
                let pending_bytes = link.grpc.pending_bytes() + self.waiting_output.bytes(conn);
                self.task_calls.on_congested(conn, stream, pending_bytes);
            }
            match output {
                // Resume the stream now; a congested client's streams resume once it catches up.
                CallOutput::Push(_) if link.is_some_and(|link| !link.congested) => {
                    self.task_calls.resume_streams(conn, Some(stream));
                }
                CallOutput::Push(_) => {}
                _ => self.task_calls.drop_call(conn, stream),
            }
        }
        self.run_effects(sends);
        count
    }

    fn write_task_output(
        &mut self,
        sends: &mut SendQueues,
        conn: ConnKey,
        stream: u32,
        output: &CallOutput,
    ) {
        let error = match output {
            CallOutput::Reply(message) | CallOutput::Push(message) => {
                let ends_call = matches!(output, CallOutput::Reply(_));
                let to = Destination { conn, stream, ends_call };
                return self.send_message(sends, to, message.parts().into());
            }
            CallOutput::Finish => None,
            CallOutput::Fail { status, text, details } => Some((*status, &**text, &**details)),
            CallOutput::Redirect { text } => Some((grpc::Status::Unavailable, &**text, &[][..])),
        };

        // The end of a stream must not overtake its messages.
        self.flush_waiting_output(sends, conn);
        let link = self.conns.get(conn.slot, conn.generation).filter(|link| !link.closing);
        let Some(link) = link else { return };

        let mut outcome = Outcome::Gone;
        let backlog = secured::send_maybe_encrypted(sends, link.socket, &mut link.tls, |out| {
            if matches!(output, CallOutput::Redirect { .. }) {
                link.grpc.go_away("use another node", out);
            }
            outcome = match error {
                Some(error) => link.grpc.fail_with(stream, error, &mut self.codec, out),
                None => link.grpc.finish_with_ok(stream, &mut self.codec, out),
            };
        });
        self.handle_send_outcome(sends, conn, backlog, outcome);
    }
}

fn message_from_bytes(bytes: &[u8]) -> Message<'_> {
    Message { tail: bytes, ..Message::default() }
}
