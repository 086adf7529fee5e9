//! Executes the shard's effects in order: replies, pushes, connection closes.

use super::core_state::CoreState;
use super::delayed::DelayedReply;
use super::incoming::PendingUnaryCall;
use super::limits::{CONGESTED_BYTES, PUSH_RESUME_BYTES, RESPONSE_BYTES_MAX};
use super::output::{Destination, Output};
use super::payload_calls::is_internal_stream;
use super::replica::{Proposal, StateReadRequest};
use super::responses::push_not_serving;
use super::secured;
use crate::problems;
use crate::rate_limit::watched::MessageDirection;
use crate::telemetry::counter::Counter;
use crate::telemetry::histogram::Series;
use nacre_proto::code::Code;
use nacre_proto::payload::encode_head;
use nacre_proto::request::Kind;
use nacre_runtime::engine::{ClosePolicy, SendQueues, Socket};
use nacre_shards::key::ConnKey;
use nacre_shards::limits::{REJECTION_DELAY_MS, RETAINED_CAPACITY};
use nacre_shards::message::Message;
use nacre_shards::message::body::{Body, Json};
use nacre_shards::message::effect::{CloseReason, Effect};
use nacre_shards::problems::{Client, Kind as ProblemKind, Report};
use nacre_shards::response::naming::failure_in_place_of;
use nacre_transport::grpc::{self, Outcome};
use std::net::SocketAddr;

impl CoreState {
    pub(super) fn run_effects(&mut self, sends: &mut SendQueues) {
        while !self.effects.list.is_empty() {
            let mut list = std::mem::take(&mut self.effects.list);
            for effect in list.drain(..) {
                self.run_effect(sends, effect);
            }
            if self.effects.list.is_empty() {
                list.shrink_to(RETAINED_CAPACITY);
                self.effects.list = list;
            }
        }
    }

    fn run_effect(&mut self, sends: &mut SendQueues, effect: Effect) {
        self.shard_client.audit().on_effect(self.home.0, &effect);
        match effect {
            Effect::Reply { stream, body, .. } if is_internal_stream(stream) => {
                self.task_calls.payloads().complete_internal_call(stream, body);
            }
            Effect::Reply { conn, stream, body, .. } if body.json.len() > RESPONSE_BYTES_MAX => {
                let text = self.report_oversized_response(body.json.len());
                let body = failure_in_place_of(&body, &text);
                // The delay throttles SDKs, which retry a config query until it succeeds.
                let delay_ms = REJECTION_DELAY_MS;
                self.run_effect(sends, Effect::Reply { conn, stream, body, delay_ms });
            }
            Effect::Reply { conn, stream, body, delay_ms: 0 } => {
                self.reply(sends, conn, stream, &body);
            }
            Effect::Reply { conn, stream, body, delay_ms } => {
                let due_ms = self.now.tick_ms + u64::from(delay_ms);
                let delayed = DelayedReply { conn, stream, body };
                if let Some(overflow) = self.delayed.schedule(due_ms, delayed) {
                    self.metrics.inc(Counter::LimitDelayed);
                    self.reply(sends, overflow.conn, overflow.stream, &overflow.body);
                }
            }
            Effect::Push { conn, body } => self.send_push(sends, conn, &body),
            Effect::ApiReply { ticket, result: call_result } => {
                self.shard_client.complete(ticket, call_result)
            }
            Effect::Datagram { to, number, list } => {
                if let Some(datagrams) = &mut self.datagrams {
                    datagrams.send(to, number, &list);
                }
            }
            Effect::HealthCheck(check) => self.prober.start(check),
            Effect::Close { conn, reason } => self.close(sends, conn, reason),
            Effect::Propose { from, waiter, purpose, command } => {
                self.outgoing.proposals.push(Proposal { from, waiter, purpose, command });
            }
            Effect::ReadState { from, waiter, query } => {
                self.outgoing.state_reads.push(StateReadRequest { from, waiter, query: *query });
            }
            Effect::Lock { waiter, call } => self.outgoing.lock_calls.push((waiter, *call)),
            Effect::CoreRequest { to, core_request } => {
                self.outgoing.requests.push((to.0, core_request))
            }
            Effect::CoreReply { to, core_reply } => self.outgoing.replies.push((to.0, core_reply)),
        }
    }

    /// Increments the metric for responses over [`RESPONSE_BYTES_MAX`]; returns the error message.
    #[cold]
    pub(super) fn report_oversized_response(&self, bytes: usize) -> String {
        self.metrics.inc(Counter::LimitResponseBytes);
        format!(
            "the response has {bytes} bytes, and gRPC responses are limited to \
             {RESPONSE_BYTES_MAX}; make the config or list smaller, or read it over HTTP"
        )
    }

    pub(super) fn reply(
        &mut self,
        sends: &mut SendQueues,
        conn: ConnKey,
        stream: u32,
        body: &Body,
    ) {
        if self.node.limits.monitored.is_monitored(|| self.shard.peer_ip(conn)) {
            self.log_sent_message(conn, body);
        }
        let Some(link) = self.conns.get(conn.slot, conn.generation) else { return };
        if link.closing {
            return;
        }
        if let Some(arrival) = take_pending_call(&mut self.new_calls, &mut link.calls, stream) {
            let waited_ns = self.read_ns.saturating_sub(arrival.at_ns);
            self.metrics.record_request(arrival.kind, body.error_code, (waited_ns + 500) / 1_000);
            self.metrics.record_latency(Series::Grpc(arrival.kind), waited_ns);
            if let Some(counter) = rejection_counter(arrival.kind, body.error_code) {
                self.metrics.inc(counter);
            }
            if body.error_code != 0 && !arrival.is_recorded {
                problems::record_sdk_rejection(
                    &self.shard,
                    &self.node.readiness,
                    (conn, None),
                    body,
                    self.now.unix_ms,
                );
            }
        }
        self.send_body(sends, Destination { conn, stream, ends_call: true }, body);
    }

    /// Records the failure of a call of the typed API or of xDS.
    #[cold]
    pub(super) fn record_failed_call(&self, conn: ConnKey, status: grpc::Status, text: &str) {
        let kind = match status {
            grpc::Status::InvalidArgument => ProblemKind::InvalidRequest,
            grpc::Status::ResourceExhausted | grpc::Status::Unavailable => ProblemKind::Limit,
            _ => return,
        };
        if let Some(client) = self.shard.client(conn) {
            self.record_rejection(kind, client, text);
        }
    }

    #[cold]
    pub(super) fn record_rejected_connection(&self, peer: SocketAddr, limit: &str) {
        self.record_rejection(ProblemKind::Limit, Client::at(peer.ip()), limit);
    }

    fn record_rejection(&self, kind: ProblemKind, client: Client<&str>, detail: &str) {
        let report = Report { kind, client, resource: None, detail };
        problems::record_rejection(
            self.shard.problems(),
            &self.node.readiness,
            report,
            self.now.unix_ms,
        );
    }

    /// Closes the connection if a send exceeded its backlog limit, else updates its congested flag.
    pub(super) fn handle_send_outcome(
        &mut self,
        sends: &mut SendQueues,
        conn: ConnKey,
        backlog: Option<usize>,
        outcome: Outcome,
    ) {
        if let Outcome::Closed(closed) = outcome {
            let socket = Socket { slot: conn.slot, generation: conn.generation };
            return self.close_on_error(sends, socket, closed.reason);
        }
        if outcome == Outcome::Queued {
            let socket = Socket { slot: conn.slot, generation: conn.generation };
            self.schedule_deadline(socket);
        }
        self.update_congestion(conn, backlog);
    }

    /// Logs a message sent to a monitored client.
    fn log_sent_message(&self, conn: ConnKey, body: &Body) {
        let Some(id) = self.shard.connection_id(conn) else { return };
        let (json, now_ms) = (body.json.chunks().concat(), self.now.unix_ms);
        self.node.limits.monitored.log_message(
            MessageDirection::Sent,
            &id,
            body.kind,
            &json,
            now_ms,
        );
    }

    fn send_push(&mut self, sends: &mut SendQueues, conn: ConnKey, body: &Body) {
        if self.node.limits.monitored.is_monitored(|| self.shard.peer_ip(conn)) {
            self.log_sent_message(conn, body);
        }
        let Some(link) = self.conns.get(conn.slot, conn.generation) else { return };
        let Some(stream) = link.push_stream.filter(|_| !link.closing) else { return };
        self.moderator.record_push(self.now.tick_ms);
        self.send_body(sends, Destination { conn, stream: stream.get(), ends_call: false }, body);
    }

    fn send_body(&mut self, sends: &mut SendQueues, to: Destination, body: &Body) {
        let sender_ip = if to.ends_call { "" } else { &self.node.local_ip };
        let mut head = std::mem::take(&mut self.head_buffer);
        head.clear();
        encode_head(body.kind, sender_ip, body.json.len(), &mut head);

        self.send_message(sends, to, to_output(&mut head, &body.json));
        self.head_buffer = head;
    }

    /// Notifies the shard when a client becomes or stops being congested, which pauses its pushes.
    pub(super) fn update_congestion(&mut self, conn: ConnKey, backlog: Option<usize>) {
        let Some(link) = self.conns.get(conn.slot, conn.generation) else { return };
        let pending =
            backlog.unwrap_or(0) + link.grpc.pending_bytes() + self.waiting_output.bytes(conn);
        let bound = if link.congested { PUSH_RESUME_BYTES } else { CONGESTED_BYTES };
        let congested = pending > bound;
        if congested != link.congested {
            link.congested = congested;
            if !congested {
                self.task_calls.resume_streams(conn, None);
            }
            let message = Message::Congested { conn, congested };
            self.shard.handle(self.now, message, &mut self.effects);
        }
    }

    pub(super) fn close(&mut self, sends: &mut SendQueues, conn: ConnKey, reason: CloseReason) {
        self.flush_waiting_output(sends, conn);
        let Some(link) = self.conns.get(conn.slot, conn.generation) else { return };
        if std::mem::replace(&mut link.closing, true) {
            return;
        }
        let (counter, text, closing) = match reason {
            CloseReason::Ejected => (Counter::ClosedEjected, "silent", ClosePolicy::AfterQueued),
            CloseReason::NeverSetUp => {
                (Counter::ClosedNeverSetUp, "no ConnectionSetupRequest", ClosePolicy::AfterQueued)
            }
            CloseReason::Starting => {
                (Counter::ClosedStarting, "the server is starting", ClosePolicy::AfterQueued)
            }
            CloseReason::TooSlow => (Counter::ClosedTooSlow, "too slow", ClosePolicy::Immediately),
            CloseReason::Redirected => {
                (Counter::ClosedRedirected, "go elsewhere", ClosePolicy::AfterQueued)
            }
            CloseReason::Revoked => {
                (Counter::ClosedRevoked, "credentials revoked", ClosePolicy::Immediately)
            }
            CloseReason::Stopping => {
                (Counter::ClosedStopping, "app_requested", ClosePolicy::AfterQueued)
            }
        };
        self.metrics.inc(counter);
        let codec = &mut self.codec;
        let mut tls = link.tls.take();
        secured::send_maybe_encrypted(sends, link.socket, &mut tls, |out| {
            if reason == CloseReason::Stopping {
                push_not_serving(link, codec, out);
            }
            link.grpc.go_away(text, out);
            link.grpc.reset_bidi_streams(codec, out);
        });
        secured::close_socket(sends, link.socket, &mut tls, closing);
    }
}

fn to_output<'a>(head: &'a mut Vec<u8>, json: &'a Json) -> Output<'a> {
    let (shared, list, tail): (_, _, &[u8]) = match json {
        Json::Static(text) => (None, None, text.as_bytes()),
        Json::Owned(bytes) => (None, None, bytes),
        Json::Shared { before, shared, after } => {
            head.extend_from_slice(before.as_bytes());
            (Some(shared), None, after)
        }
        Json::List { before, list, after } => {
            head.extend_from_slice(before.as_bytes());
            (None, Some(list), after)
        }
    };
    Output { message: grpc::Message { head, shared, tail, ..Default::default() }, list }
}

/// Returns the metric for a request rejected outside the shard, which counts its own rejections.
fn rejection_counter(kind: Kind, error_code: i32) -> Option<Counter> {
    let is = |code: Code| error_code == code.number();
    match kind {
        Kind::ClusterOnly => Some(Counter::RefusedClusterOnly),
        _ if is(Code::NoHandler) => Some(Counter::RefusedNoHandler),
        _ if is(Code::FuzzyWatchPatternOverLimit) => Some(Counter::LimitFuzzyPatterns),
        _ if is(Code::FuzzyWatchMatchOverLimit) => Some(Counter::LimitFuzzyMatches),
        _ => None,
    }
}

/// Removes and returns the pending call of `stream`. `fresh` holds the calls from the current
/// socket read, and `waiting` those that wait for another core.
fn take_pending_call(
    fresh: &mut Vec<PendingUnaryCall>,
    waiting: &mut Vec<PendingUnaryCall>,
    stream: u32,
) -> Option<PendingUnaryCall> {
    let is_match = |arrival: &PendingUnaryCall| arrival.stream == stream;
    if let Some(at) = fresh.iter().position(is_match) {
        return Some(fresh.swap_remove(at));
    }
    let arrival = waiting.swap_remove(waiting.iter().position(is_match)?);
    if waiting.is_empty() {
        // Free the buffer, so that an idle connection holds no heap memory.
        *waiting = Vec::new();
    }
    Some(arrival)
}
