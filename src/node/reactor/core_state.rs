//! One core's state: converts received bytes to shard messages, and shard effects to bytes.

use super::admission::AdmissionLimit;
use super::backlog::ListenBacklog;
use super::compression::Compressor;
use super::datagram::DatagramSocket;
use super::deferred::{DeferredCall, DeferredCalls, DeferredOutcome, failed_read_reply};
use super::delayed::DelayedReplies;
use super::incoming::{IncomingHandler, PendingUnaryCall, PostponedActions, UNKNOWN_PEER};
use super::lag::LagMeter;
use super::link::{GrpcConnection, GrpcConnections, conn_key};
use super::moderation::WakeModerator;
use super::node::NodeState;
use super::output::WaitingOutput;
use super::protocol_deadlines::DeadlineQueue;
use super::proxied::PendingHeaders;
use super::read_barrier::ReadError;
use super::replica::{Proposal, StateReadRequest};
use super::secured::{self, HandshakeQueues};
use super::shard_client::ShardClient;
use super::task_calls::TaskCalls;
use crate::grpc_api::unary::{self, UnaryOutcome};
use crate::grpc_api::{audit, observe};
use crate::probe::Prober;
use crate::problems;
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::metrics;
use nacre_auth::Authenticator;
use nacre_proto::request::Kind;
use nacre_runtime::clock::{Clock, STALL_MS};
use nacre_runtime::engine::{CloseCause, ClosePolicy, Handler, SendQueues, Socket};
use nacre_runtime::{executor, heap};
use nacre_shards::auth::Denial;
use nacre_shards::key::{ConnKey, Core, Home};
use nacre_shards::limits::RETAINED_CAPACITY;
use nacre_shards::message::effect::{CloseReason, Effects};
use nacre_shards::message::lock::LockCall;
use nacre_shards::message::waiter::Waiter;
use nacre_shards::message::{CoreReply, CoreRequest, Ending, Message};
use nacre_shards::shard::{DrainLimits, Shard};
use nacre_shards::time::{Lag, Now};
use nacre_transport::grpc;
use std::net::SocketAddr;
use std::sync::Arc;

/// Requests and replies for other cores, in order. Their channels always have capacity (see
/// `nacre_shards::limits`), so they are sent within one event-loop iteration.
#[derive(Debug, Default)]
pub struct OutgoingMessages {
    pub requests: Vec<(Core, CoreRequest)>,
    pub replies: Vec<(Core, CoreReply)>,
    /// Commands to propose to the Raft group; used only on the Raft core.
    pub proposals: Vec<Proposal>,
    /// Queries of the replicated state; only on the Raft core.
    pub state_reads: Vec<StateReadRequest>,
    /// Calls of the lock service; only on the Raft core.
    pub lock_calls: Vec<(Waiter, LockCall)>,
}

impl OutgoingMessages {
    /// Frees the capacity left over from a burst. Call it once all messages have been sent.
    pub fn shrink(&mut self) {
        self.requests.shrink_to(RETAINED_CAPACITY);
        self.replies.shrink_to(RETAINED_CAPACITY);
        self.proposals.shrink_to(RETAINED_CAPACITY);
        self.state_reads.shrink_to(RETAINED_CAPACITY);
        self.lock_calls.shrink_to(RETAINED_CAPACITY);
    }
}

/// The handles that the reactor shares with the core's HTTP tasks.
#[derive(Debug)]
pub struct CoreHandles {
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    /// Calls that wait for authentication, authorization or the read barrier.
    pub deferred: DeferredCalls,
    pub prober: Prober,
    pub task_calls: TaskCalls,
}

/// One core's connections and its shard. Implements the engine's [`Handler`].
pub struct CoreState {
    pub home: Home,
    pub conns: GrpcConnections,
    pub shard: Shard,
    pub codec: grpc::Codec,
    pub outgoing: OutgoingMessages,
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    pub deferred: DeferredCalls,
    pub prober: Prober,
    pub task_calls: TaskCalls,
    /// `None` if no UDP socket could be opened: HTTP clients then only see changes by polling.
    pub datagrams: Option<DatagramSocket>,
    pub clock: Clock,
    pub(super) lag: LagMeter,
    pub(super) backlog: ListenBacklog,
    pub(super) admission: AdmissionLimit,
    pub moderator: WakeModerator,
    pub now: Now,
    /// The last precise clock reading, taken once per event-loop iteration and after each received
    /// chunk, so that a call's latency includes only the work on its own chunk.
    pub read_ns: u64,
    /// When the current phase of the turn has used up its time.
    pub(super) phase_end_ns: u64,
    pub metrics: metrics::CoreMetricsHandle,
    pub node: Arc<NodeState>,
    deadlines: DeadlineQueue,
    pub(super) delayed: DelayedReplies,
    pub(super) effects: Effects,
    pub(super) new_calls: Vec<PendingUnaryCall>,
    pub(super) postponed: PostponedActions,
    pub(super) head_buffer: Vec<u8>,
    pub(super) gzip_buffer: Vec<u8>,
    pub(super) compressor: Compressor,
    pub(super) waiting_output: WaitingOutput,
    pub(super) handshakes: HandshakeQueues,
    pub(super) proxy_headers: PendingHeaders,
    last_id_ms: u64,
}

impl CoreState {
    pub fn new(
        home: Home,
        shard: Shard,
        codec: grpc::Codec,
        CoreHandles { shard_client, authenticator, deferred, prober, task_calls }: CoreHandles,
        mut clock: Clock,
        metrics: metrics::CoreMetricsHandle,
        node: Arc<NodeState>,
    ) -> Self {
        let now = clock.start_iteration().now;
        let compressor = Compressor::new(
            home.0,
            Arc::clone(&node.gzip),
            task_calls.core_waker(),
            metrics.clone(),
        );
        Self {
            home,
            conns: GrpcConnections::default(),
            shard,
            codec,
            outgoing: OutgoingMessages::default(),
            shard_client,
            authenticator,
            deferred,
            prober,
            task_calls,
            datagrams: None,
            clock,
            lag: LagMeter::new(home.0, node.progress.clone()),
            backlog: ListenBacklog::default(),
            admission: AdmissionLimit::default(),
            moderator: WakeModerator::default(),
            now,
            read_ns: 0,
            phase_end_ns: 0,
            metrics,
            node,
            deadlines: DeadlineQueue::default(),
            delayed: DelayedReplies::default(),
            effects: Effects::default(),
            new_calls: Vec::new(),
            postponed: PostponedActions::default(),
            head_buffer: Vec::with_capacity(256),
            gzip_buffer: Vec::new(),
            compressor,
            waiting_output: WaitingOutput::default(),
            handshakes: HandshakeQueues::default(),
            proxy_headers: PendingHeaders::default(),
            last_id_ms: 0,
        }
    }

    /// Sets the time and measures the lag. Call this at the start of each turn.
    pub(super) fn set_time(&mut self, now_ns: u64) {
        let tick = self.clock.start_iteration_at(now_ns);
        self.now = tick.now;
        self.codec.set_now(tick.now.tick_ms);
        if tick.stall_ms > 0 {
            self.metrics.inc(Counter::Stalls);
        }

        // Loading the state is slow, but delays no client.
        let lag = if self.shard.is_started() {
            self.lag.measure(tick.now.tick_ms, tick.stall_ms)
        } else {
            self.lag.restart(tick.now.tick_ms);
            Lag::NONE
        };
        self.metrics.record_lag(lag.age_ms);
        self.shard.on_lag(tick.now, lag);
        executor::set_lateness(self.shard.lateness());
    }

    /// Starts a phase of the turn, after which [`Handler::is_out_of_time`] returns true.
    pub(super) fn begin_phase(&mut self, budget_ns: u64) {
        self.phase_end_ns = self.clock.precise_ns() + budget_ns;
    }

    pub fn dispatch(&mut self, sends: &mut SendQueues, message: Message<'_>) {
        self.shard_client.audit().on_message(self.home.0, &message);
        self.moderator.record(&message, self.now.tick_ms);
        self.shard.handle(self.now, message, &mut self.effects);
        self.run_effects(sends);
    }

    fn translate_again<'a>(
        &mut self,
        call: &'a DeferredCall,
        decision: &DeferredOutcome,
    ) -> Result<(Kind, UnaryOutcome<'a>), ReadError> {
        let request = (call.conn, &*call.bytes);
        let user;
        let from = self.shard.peer_ip(call.conn).unwrap_or(UNKNOWN_PEER);
        let mut gate = decision.gate(&self.authenticator, from, self.now)?;
        if self.authenticator.is_observing() {
            let shard = (&mut self.shard, &mut self.effects);
            user = observe::identify(shard, &self.authenticator, request, Some(gate), self.now);
            gate = gate.observed(&self.authenticator, user.as_ref());
        }

        let (started, mode) = (self.shard.is_started(), self.shard.function_mode());
        let (kind, outcome) =
            unary::translate(call.conn, call.stream, started, mode, gate, &call.bytes, &|claims| {
                problems::check_token_renewal(
                    &self.shard,
                    &self.authenticator,
                    request,
                    claims,
                    self.now,
                );
            });
        if let Some(denial) = outcome.denial() {
            problems::record_sdk_denial(&self.shard, &self.authenticator, request, denial);
        }
        Ok((kind, outcome))
    }

    /// Resumes deferred calls whose authentication or read has finished. Returns their number.
    pub fn resume_deferred(&mut self, sends: &mut SendQueues) -> usize {
        let mut resumed = self.authenticator.wake_waiting_tasks();
        while let Some((call, decision)) = self.deferred.pop_ready() {
            resumed += 1;
            let (conn, stream) = (call.conn, call.stream);
            let (kind, outcome) = match self.translate_again(&call, &decision) {
                Ok(translated) => translated,
                Err(error) => {
                    self.effects.push(failed_read_reply(conn, stream, error));
                    self.run_effects(sends);
                    continue;
                }
            };
            let message = match (kind, outcome) {
                (kind, UnaryOutcome::Message(message)) => {
                    match self.deferred.barrier_for(kind, &message) {
                        Some(barrier) if !matches!(decision, DeferredOutcome::Linearized(_)) => {
                            let call = DeferredCall { conn, stream, bytes: call.bytes.clone() };
                            let policy_decisions = match decision {
                                DeferredOutcome::PolicyChecked(decisions) => Some(decisions),
                                _ => None,
                            };
                            self.effects.list.extend(self.deferred.defer_linearizable_read(
                                &barrier,
                                call,
                                policy_decisions,
                            ));
                            self.run_effects(sends);
                            continue;
                        }
                        _ => message,
                    }
                }
                (kind, UnaryOutcome::MessageWithUser(user, message)) => {
                    let user = unary::identity_message(conn, kind, &user.claims);
                    self.shard.handle(self.now, user, &mut self.effects);
                    message
                }
                (kind, UnaryOutcome::NeedsPolicyCheck(checks)) => {
                    let from = self.shard.peer_ip(conn).unwrap_or(UNKNOWN_PEER);
                    let call = DeferredCall { conn, stream, bytes: call.bytes.clone() };
                    if self.deferred.defer_policy_check(&self.authenticator, checks, from, call) {
                        continue;
                    }
                    Message::Denied { conn, stream, kind, denial: Denial::PolicyBusy }
                }
                // The cached password check has expired. Deny with 503, which clients retry.
                (kind, _) => Message::Denied { conn, stream, kind, denial: Denial::Busy },
            };
            let peer = || self.shard.peer_ip(conn).unwrap_or(UNKNOWN_PEER);
            if let Some(request) =
                audit::audit_info(&self.authenticator, &call.bytes, &message, peer)
            {
                self.shard_client.audit().begin_sdk_call(conn, stream, request, self.now.tick_ms);
            }
            if let Some(message) = self.task_calls.payloads().defer_large_publish(message) {
                self.shard.handle(self.now, message, &mut self.effects);
            }
            self.run_effects(sends);
        }
        resumed
    }

    pub fn run_shard_timers(&mut self, sends: &mut SendQueues) {
        self.shard.tick(self.now, &mut self.effects);
        self.run_effects(sends);
    }

    pub fn has_overdue_timers(&self) -> bool {
        self.shard.has_overdue_timers(self.now)
    }

    pub fn run_protocol_timers(&mut self, sends: &mut SendQueues) {
        for delayed in self.delayed.take_due(self.now.tick_ms) {
            self.reply(sends, delayed.conn, delayed.stream, &delayed.body);
        }

        // A late node may not have read what the deadline waits for, or sent what precedes it.
        while !self.shard.lateness().is_late()
            && let Some(socket) = self.deadlines.take_due(&mut self.conns, self.now.tick_ms)
        {
            self.check_deadlines(sends, socket);
        }
        self.run_effects(sends);
    }

    /// Sends pending pushes and changes, as far as the channels have capacity.
    pub fn drain_shard(&mut self, sends: &mut SendQueues, limits: DrainLimits<'_>) {
        self.shard.drain(self.now, limits, &mut self.effects);
        self.run_effects(sends);
    }

    pub fn next_deadline_ms(&self) -> Option<u64> {
        [
            self.shard.next_wake_ms(),
            self.delayed.next_deadline_ms(),
            self.deadlines.next_deadline_ms().filter(|_| !self.shard.lateness().is_late()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub fn close_all_connections(&mut self, sends: &mut SendQueues) {
        let conns: Vec<ConnKey> =
            self.conns.iter_mut().map(|link| conn_key(self.home, link.socket)).collect();
        for conn in conns {
            self.close(sends, conn, CloseReason::Stopping);
        }
    }

    /// Runs `work` on a connection's protocol state, for received bytes or a deadline. Actions that
    /// `work` records in `postponed` run afterwards, so that the protocol code is never re-entered.
    fn drive_connection<T>(
        &mut self,
        sends: &mut SendQueues,
        socket: Socket,
        work: impl FnOnce(
            &mut grpc::Connection,
            &mut grpc::Codec,
            &mut Vec<u8>,
            &mut IncomingHandler<'_>,
        ) -> Result<T, grpc::Closed>,
    ) -> Option<T> {
        let conn = conn_key(self.home, socket);
        let link = self.conns.get(socket.slot, socket.generation).filter(|link| !link.closing)?;
        let mut incoming = IncomingHandler {
            conn,
            now: self.now,
            now_ns: self.read_ns,
            metrics: &self.metrics,
            shard: &mut self.shard,
            effects: &mut self.effects,
            moderator: &mut self.moderator,
            new_calls: &mut self.new_calls,
            pending_calls: &mut link.calls,
            push_stream: &mut link.push_stream,
            authenticator: &self.authenticator,
            deferred: &self.deferred,
            postponed: &mut self.postponed,
            reflection: self.node.reflection,
            readiness: &self.node.readiness,
            limits: &self.node.limits,
            task_calls: &self.task_calls,
            audit: self.shard_client.audit(),
            cancelled_streams: Vec::new(),
        };
        let (grpc, codec) = (&mut link.grpc, &mut self.codec);
        let mut result = None;
        let write = |out: &mut Vec<u8>| result = Some(work(grpc, codec, out, &mut incoming));
        secured::send_maybe_encrypted(sends, socket, &mut link.tls, write);
        self.admission.record_read(self.new_calls.len());
        self.read_ns = self.clock.precise_ns();
        self.send_postponed_responses(sends, socket);
        self.run_effects(sends);
        self.track_pending_calls(socket);
        let result = result?;
        self.schedule_deadline(socket);
        if let Some(ending) = self.postponed.stream_ending.take() {
            self.on_push_stream_ended(sends, socket, ending);
        }
        match result {
            Ok(progress) => Some(progress),
            Err(closed) => {
                self.close_on_error(sends, socket, closed.reason);
                None
            }
        }
    }

    /// Records new calls that await another core, and their arrival times, on their connection.
    fn track_pending_calls(&mut self, socket: Socket) {
        match self.conns.get(socket.slot, socket.generation) {
            Some(link) => link.calls.append(&mut self.new_calls),
            None => self.new_calls.clear(),
        }
    }

    /// Handles input that follows the PROXY header, if there is one.
    pub(super) fn receive_from_client(
        &mut self,
        sends: &mut SendQueues,
        socket: Socket,
        bytes: &[u8],
    ) {
        match self.node.tls {
            None => self.receive(sends, socket, bytes),
            Some(_) => self.receive_on_tls_port(sends, socket, bytes),
        }
    }

    pub(super) fn receive(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        let now_ms = self.now.tick_ms;
        let progress = self.drive_connection(sends, socket, |grpc, codec, out, incoming| {
            if incoming.shard.lateness().is_late() {
                incoming.cancelled_streams = grpc.cancelled_streams(bytes);
            }
            grpc.receive(bytes, now_ms, codec, out, incoming)
        });
        match progress {
            Some(progress) if progress.incomplete => sends.quick_ack(socket),
            Some(_) => {}
            None => drop(self.report_untrusted_header(socket, bytes)),
        }
        if self.conns.get(socket.slot, socket.generation).is_some_and(|link| link.congested) {
            let backlog = Some(sends.backlog(socket));
            self.update_congestion(conn_key(self.home, socket), backlog);
        }
    }

    /// Disconnects a client that ended its push stream. Like Nacos, first ends the server's side.
    fn on_push_stream_ended(&mut self, sends: &mut SendQueues, socket: Socket, ending: Ending) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        if !std::mem::replace(&mut link.closing, true) {
            link.client_ending = Some(ending);
        }
        let (grpc, codec, stream) = (&mut link.grpc, &mut self.codec, link.push_stream);
        secured::send_maybe_encrypted(sends, socket, &mut link.tls, |out| {
            if let Some(stream) = stream {
                grpc.finish_with_ok(stream.get(), codec, out);
            }
        });
        secured::close_socket(sends, socket, &mut link.tls, ClosePolicy::AfterQueued);
    }

    fn check_deadlines(&mut self, sends: &mut SendQueues, socket: Socket) {
        let now_ms = self.now.tick_ms;
        self.drive_connection(sends, socket, |grpc, codec, out, incoming| {
            grpc.check_deadlines(now_ms, codec, out, incoming)
        });
    }

    pub(super) fn schedule_deadline(&mut self, socket: Socket) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        let Some(due_ms) = link.grpc.next_deadline_check_ms(&self.codec) else { return };
        self.deadlines.schedule(&mut self.conns, socket, due_ms);
    }

    pub(super) fn close_on_error(
        &mut self,
        sends: &mut SendQueues,
        socket: Socket,
        reason: grpc::Reason,
    ) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        link.closing = true;
        self.metrics.inc(match reason {
            grpc::Reason::TooSlow => Counter::ClosedTooSlow,
            _ => Counter::ClosedProtocol,
        });
        secured::close_socket(sends, socket, &mut link.tls, ClosePolicy::AfterQueued);
    }

    /// Returns a timestamp-based ID that is unique in the process. Each core uses only numbers
    /// congruent to its index modulo the core count, and never repeats one.
    fn next_connection_id_ms(&mut self) -> u64 {
        let cores = u64::from(self.node.cores);
        let core = u64::from(self.home.0.0);
        let least = self.now.unix_ms.max(self.last_id_ms + 1);
        let id_ms = least + (core + cores - least % cores) % cores;
        self.last_id_ms = id_ms;
        id_ms
    }
}

impl Handler for CoreState {
    fn is_out_of_time(&self) -> bool {
        self.clock.precise_ns() >= self.phase_end_ns
    }

    fn on_accepted(&mut self, sends: &mut SendQueues, socket: Socket, peer: SocketAddr) {
        let open = || self.node.connections() + self.metrics.gauge_of_all_cores(Gauge::LongPolls);
        if !self.node.limits.admit_connection(open) || !heap::admit(0) {
            self.record_rejected_connection(peer, "the connection rule or the memory budget");
            sends.close(socket, ClosePolicy::Immediately);
            return;
        }
        if !self.node.try_add_connection() {
            self.metrics.inc(Counter::LimitConnections);
            self.metrics.inc(Counter::RefusedLimit);
            self.record_rejected_connection(peer, "the maximum number of connections");
            sends.close(socket, ClosePolicy::Immediately);
            return;
        }
        let mut link = GrpcConnection::new(socket, self.now.tick_ms);
        // A TLS client receives the HTTP/2 settings after the handshake.
        link.is_detecting_tls = self.node.tls.is_some();
        if !link.is_detecting_tls {
            let codec = &mut self.codec;
            sends.send_with(socket, |out| link.grpc.send_preface(codec, out));
        }
        self.conns.insert(link);
        self.expect_proxy_header(socket, peer);
        self.schedule_deadline(socket);
        let id_ms = self.next_connection_id_ms();
        let conn = conn_key(self.home, socket);
        self.dispatch(sends, Message::Connected { conn, peer, id_ms });
    }

    fn on_data(&mut self, sends: &mut SendQueues, socket: Socket, bytes: &[u8]) {
        match self.proxy_headers.is_empty() {
            true => self.receive_from_client(sends, socket, bytes),
            false => self.receive_with_proxy_header(sends, socket, bytes),
        }
    }

    fn on_sent(&mut self, sends: &mut SendQueues, socket: Socket, _: usize) {
        let Some(link) = self.conns.get(socket.slot, socket.generation) else { return };
        let (grpc, codec) = (&mut link.grpc, &mut self.codec);
        if grpc.pending_bytes() > 0 || link.has_backlog {
            // Query the socket's backlog again: more may have been queued since this send.
            let (backlog, has_backlog) = (sends.backlog(socket), &mut link.has_backlog);
            secured::send_maybe_encrypted(sends, socket, &mut link.tls, |out| {
                let flushed = backlog - out.len();
                *has_backlog = flushed > 0;
                grpc.set_backlog(flushed, codec, out);
            });
        }
        grpc.shrink_buffers();
        if link.congested {
            let backlog = Some(sends.backlog(socket));
            self.update_congestion(conn_key(self.home, socket), backlog);
            self.run_effects(sends);
        }
    }

    fn on_closed(&mut self, sends: &mut SendQueues, socket: Socket, reason: CloseCause) {
        let Some(mut link) = self.conns.remove(socket) else { return };
        link.grpc.release(&mut self.codec);
        self.proxy_headers.remove(&socket.slot);
        self.task_calls.drop_connection(conn_key(self.home, socket));
        self.node.remove_connection();
        if link.deadline_ms.is_some() {
            self.deadlines.mark_stale(&mut self.conns);
        }
        match reason {
            CloseCause::PeerClosed => self.metrics.inc(Counter::ClosedPeer),
            CloseCause::Reset => self.metrics.inc(Counter::ClosedReset),
            CloseCause::TimedOut => self.metrics.inc(Counter::ClosedTimedOut),
            CloseCause::BacklogFull => self.metrics.inc(Counter::ClosedBacklog),
            CloseCause::ReceiveFailed(_) | CloseCause::SendFailed(_) => {
                self.metrics.inc(Counter::ClosedFailed);
            }
            // Only a failed encryption closes a socket without marking its connection.
            CloseCause::Requested if !link.closing => self.metrics.inc(Counter::ClosedEncryption),
            // The close was already counted with its reason when it was requested.
            CloseCause::Requested => {}
        }
        let conn = conn_key(self.home, socket);
        if let Some(address) = self.shard.peer_ip(conn) {
            self.shard.problems().activity.record(address, self.now.unix_ms);
        }
        let is_peer_close =
            !link.closing && matches!(reason, CloseCause::PeerClosed | CloseCause::Reset);

        // The process may have stalled since this turn began, and the client may have given up.
        if self.clock.elapsed_ms() > self.now.tick_ms + STALL_MS {
            self.set_time(self.clock.precise_ns());
        }

        let message = match link.client_ending {
            Some(ending) => Message::Ended { conn, ending },
            None if is_peer_close => Message::Disconnected { conn },
            None => Message::Ended { conn, ending: Ending::Aborted },
        };
        self.dispatch(sends, message);
        self.authenticator.forget_connection(conn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_buffers_releases_capacity_left_by_a_burst() {
        let mut outgoing = OutgoingMessages::default();
        outgoing
            .replies
            .extend((0..100 * RETAINED_CAPACITY).map(|_| (Core(1), CoreReply::Confirmed)));
        outgoing.replies.clear();
        outgoing.shrink();
        assert!(outgoing.replies.capacity() <= RETAINED_CAPACITY);
        outgoing.replies.extend((0..RETAINED_CAPACITY).map(|_| (Core(1), CoreReply::Confirmed)));
        let buffer = outgoing.replies.as_ptr();
        outgoing.replies.clear();
        outgoing.shrink();
        outgoing.replies.push((Core(1), CoreReply::Confirmed));
        assert_eq!(outgoing.replies.as_ptr(), buffer, "a typical iteration allocates nothing");
    }
}
