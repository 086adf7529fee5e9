//! The event loop of one core: read input, handle it, send, and sleep when nothing is left.

use super::admission::AdmissionInput;
use super::core_state::CoreState;
use super::lag::{QueueProgress, ServedInput};
use super::limits::{
    BACKLOGGED_PUSHES_PER_TURN, CALLS_PER_TURN_MAX, CORE_MESSAGES_PER_TURN_MAX,
    LATE_TASK_ROUNDS_MAX, MESSAGES_PER_TIME_CHECK, OUTSTANDING_BYTES_MAX, PHASE_BUDGET_NS,
    PUSH_BURST_MAX, PUSHES_IN_LARGE_FAN_OUT, PUSHES_PER_SUBMIT, PUSHES_WITH_PENDING_INPUT,
    SOCKET_BUDGET_NS, STOP_POLL_MS, STOP_SAVE_MS_MIN,
};
use super::locks::LockService;
use super::parker::Parker;
use super::replica::ReplicaHandle;
use super::report::MetricsReporter;
use super::slowdown::Slowdown;
use super::turn_timer::TurnTimer;
use crate::telemetry::counter::Counter;
use nacre_runtime::channels::{CoreWaker, MeshMessage, Port};
use nacre_runtime::engine::{AcceptRate, Engine, EngineError, Handler as _, TurnProgress};
use nacre_runtime::executor::{self, Task};
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::stop::{Stop, StopPhase};
use nacre_shards::config::table::Tables;
use nacre_shards::limits::QueueLimits;
use nacre_shards::message::{CoreReply, CoreRequest, Message};
use nacre_shards::shard::DrainLimits;
use nacre_types::lag::TOLERATED_LAG_MS;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;

pub struct Reactor {
    pub engine: Engine,
    pub core_state: CoreState,
    pub port: Port<CoreRequest, CoreReply>,
    pub queue_limits: QueueLimits,
    pub parker: Parker,
    pub stop: Stop,
    /// How long a stopping node waits for clients to disconnect.
    pub drain_ms: u64,
    pub reporter: MetricsReporter,
    /// How many more changes fit in the channel to each core. Updated before draining the shard.
    pub capacity: Vec<usize>,
    /// How many more pushes may be sent before input is read again; starts at [`PUSH_BURST_MAX`].
    pub push_budget: usize,
    pub stopping_since_ms: Option<u64>,
    /// The configs that all cores read. Ready once the log was replayed.
    pub tables: Arc<Tables>,
    pub replica: Option<Rc<ReplicaHandle>>,
    /// The lock service. Only the Raft core has it.
    pub locks: Option<Rc<LockService>>,
    /// Used once, to report whether the core has started to serve clients.
    pub started: Option<StartupSender>,
}

/// The channel on which a core reports that it has started, or why it failed to.
pub type StartupSender = SyncSender<Result<(), FatalError>>;

impl Reactor {
    pub fn core_waker(&self) -> Arc<CoreWaker> {
        Arc::clone(self.port.core_waker())
    }

    /// Spawns the event loop, which runs until the node stops. Spawning here compiles the future in
    /// this optimized crate instead of in the caller's.
    pub fn spawn(self: Box<Self>) -> Task<()> {
        executor::spawn(self.run())
    }

    async fn run(mut self: Box<Self>) {
        let mut timer = TurnTimer::new(self.core_state.clock.precise_ns());
        let mut slowdown = Slowdown::from_environment();
        while !self.advance_shutdown() {
            if let Some(slowdown) = &mut slowdown {
                slowdown.pause_if_due(self.core_state.clock.elapsed_ms());
            }

            let started_ns = self.core_state.clock.precise_ns();
            // Ignore iterations during startup: loading the state is slow, but delays no client.
            if let Some(cpu_us) =
                timer.begin_turn(started_ns).filter(|_| self.core_state.shard.is_started())
            {
                self.core_state.metrics.record_loop_iteration(cpu_us);
            }
            self.core_state.read_ns = started_ns;
            self.core_state.shard.set_loop_start_us(started_ns / 1_000);
            let progress = self.run_iteration(started_ns, timer.cpu_us());
            let ended_ns = self.core_state.clock.precise_ns();
            self.reporter.busy_ns += ended_ns - started_ns;

            self.park(progress, ended_ns / 1_000_000).await;
            if self.core_state.shard.lateness().is_late() {
                finish_tasks().await;
            }
        }

        if self.replica.is_some() && self.stop.is_shutdown_delayed() {
            tracing::warn!(
                target: "nacre::boot::remembered",
                "stopping before all ephemeral instances are saved; unless the stop was forced, \
                 raise nacre.stop.drain-ms"
            );
        }
    }

    /// Runs the core's tasks, or sleeps, after a turn that has ended at `ended_ms`.
    async fn park(&mut self, progress: TurnProgress, ended_ms: u64) {
        let now_ms = self.core_state.now.tick_ms;
        let wake_at_ms = self.core_state.next_deadline_ms().unwrap_or(u64::MAX);
        let wake_at_ms = wake_at_ms.min(self.reporter.wake_at_ms(self.engine.sends()));
        let stopping = self.stopping_since_ms.is_some();
        // Poll during shutdown: the core is not woken when a task stops delaying the shutdown.
        let wake_at_ms = if stopping { wake_at_ms.min(now_ms + STOP_POLL_MS) } else { wake_at_ms };
        let connections = self.core_state.conns.len();
        self.parker.nap = self.core_state.moderator.next_nap(now_ms, connections);

        let (port, stop, replica, core) = (&self.port, &self.stop, &self.replica, &self.core_state);
        let may_sleep = || {
            let is_idle = port.is_idle()
                && replica.as_ref().is_none_or(|replica| replica.outbox_len() == 0)
                && core.shard_client.is_idle()
                && core.authenticator.has_no_worker_jobs()
                && core.deferred.has_no_ready_calls()
                && core.prober.has_no_results()
                && core.task_calls.is_idle()
                && !core.compressor.has_finished_jobs()
                && (stopping || stop.phase() == StopPhase::Running);
            if is_idle && core.shard.is_started() {
                core.lag.announce_sleep(wake_at_ms.max(ended_ms));
            }
            is_idle
        };
        if !self.parker.park(&mut self.engine, progress, now_ms, Some(wake_at_ms), may_sleep).await
        {
            return;
        }

        self.core_state.metrics.inc(self.parker.nap.map_or(Counter::Sleeps, |_| Counter::Naps));
        let woken_ms = self.core_state.clock.record_sleep(Some(wake_at_ms));
        self.core_state.lag.record_sleep(woken_ms.saturating_sub(ended_ms));
    }

    fn run_iteration(&mut self, started_ns: u64, cpu_us: u64) -> TurnProgress {
        self.core_state.set_time(started_ns);
        self.start_if_ready();
        self.core_state.metrics.inc(Counter::Turns);
        let now_ms = self.core_state.now.tick_ms;
        let lag_ms = self.core_state.lag.established_lag_ms(now_ms);
        self.core_state.codec.http2.set_total_backlog(self.engine.sends().unsent_bytes());

        self.core_state.phase_end_ns = started_ns + SOCKET_BUDGET_NS;
        let mut progress = self.engine.run_turn(now_ms, &mut self.core_state);
        if progress.has_more && self.core_state.is_out_of_time() {
            self.core_state.metrics.inc(Counter::TurnYields);
        }
        self.core_state.send_compressed_output(self.engine.sends());
        let messages = self.run_phase(CORE_MESSAGES_PER_TURN_MAX, Self::handle_next_core_message)
            + self.run_phase(CORE_MESSAGES_PER_TURN_MAX, Self::handle_next_raft_message);
        self.core_state.advance_handshakes(self.engine.sends());
        let calls = self.handle_task_calls();
        self.record_served_input(now_ms, progress, messages, calls);

        let is_behind = !progress.has_completed_pass || progress.is_backlogged;
        let all_input_seen = !is_behind
            && messages + self.port.queue_len() < CORE_MESSAGES_PER_TURN_MAX
            && calls + self.core_state.shard_client.queue_len() < CALLS_PER_TURN_MAX;
        let accept_rate = self.limit_admissions(now_ms, lag_ms, cpu_us, is_behind);
        let sends = self.engine.sends();
        if all_input_seen {
            // Timers run only after all input is handled, so no active client is taken for idle.
            self.core_state.run_shard_timers(sends);
        }
        self.core_state.run_protocol_timers(sends);
        self.send_shard_output(all_input_seen, progress);
        self.stop_if_requested();
        self.flush_outgoing();
        if let Some(locks) = &self.locks {
            locks.set_peer_delay(self.core_state.shard.peer_delay());
        }
        self.reporter.is_stale |= messages > 0;
        if self.reporter.is_due(now_ms) {
            let replica = self.replica.as_deref();
            self.reporter.update_metrics(now_ms, &self.core_state, replica, self.engine.sends());
        }
        // Tasks run after this iteration, so an update that was just made lacks their counts.
        self.reporter.is_stale |= calls > 0 || progress.has_task_events;
        progress.has_more |=
            self.core_state.shard.has_work() || self.core_state.has_overdue_timers();
        progress.has_more |= self.core_state.handshakes.has_pending();
        // An idle core's next turn has no lag, and lifts this rate.
        progress.has_more |= accept_rate != AcceptRate::Full;
        progress
    }

    /// Accepts new clients only as fast as the core serves those that it has, which wait `lag_ms`.
    /// Returns the rate that this lag alone allows.
    fn limit_admissions(
        &mut self,
        now_ms: u64,
        lag_ms: u64,
        cpu_us: u64,
        is_behind: bool,
    ) -> AcceptRate {
        let is_late = self.core_state.shard.lateness().is_late();
        let input = AdmissionInput {
            lag_ms: if is_late { lag_ms } else { 0 },
            is_crowded: self.core_state.backlog.is_crowded(),
            accepted: self.engine.sends().counters().accepted,
            cpu_us,
        };
        let counted_lag_ms = self.core_state.admission.counted_lag_ms(input.lag_ms);
        let rate = match AcceptRate::for_lag(counted_lag_ms) {
            _ if self.core_state.handshakes.is_backlogged() => AcceptRate::Paused,
            Some(rate) => rate,
            None if is_behind => AcceptRate::BUSY,
            None => AcceptRate::Full,
        };
        let limit = self.core_state.admission.update(now_ms, input);
        self.engine.set_accept_rate(limit.map_or(rate, |limit| limit.min(rate)));

        let is_overdue = is_late && self.core_state.lag.backlog_lag_ms(now_ms) > TOLERATED_LAG_MS;
        if let Some(length) = self.core_state.backlog.resize(now_ms, is_overdue) {
            self.engine.set_listen_backlog(length);
        }
        rate
    }

    fn record_served_input(
        &mut self,
        turn_ms: u64,
        progress: TurnProgress,
        messages: usize,
        calls: usize,
    ) {
        let raft_messages = self.replica.as_ref().map_or(0, |replica| replica.outbox_len());
        let messages_left = self.port.queue_len() + raft_messages;
        let served = ServedInput {
            has_passed_sockets: progress.has_completed_pass,
            has_passed_tasks: executor::take_completed_pass(),
            messages: QueueProgress { handled: messages, left: messages_left },
            calls: QueueProgress { handled: calls, left: self.core_state.shard_client.queue_len() },
            backlog: self.core_state.backlog.sample(turn_ms, &mut self.engine),
        };
        self.core_state.lag.record_turn(turn_ms, served);
    }

    /// Calls `handle_next` until it returns false, `count_max` is reached, or the time of a phase
    /// is used up. Returns the number of items that it has handled.
    fn run_phase(&mut self, count_max: usize, handle_next: impl Fn(&mut Self) -> bool) -> usize {
        let mut count = 0;
        while count < count_max && handle_next(self) {
            count += 1;
            // Most turns have nothing to handle, and so do not read the clock.
            if count == 1 {
                self.core_state.begin_phase(PHASE_BUDGET_NS);
            } else if count.is_multiple_of(MESSAGES_PER_TIME_CHECK)
                && self.core_state.is_out_of_time()
            {
                self.core_state.metrics.inc(Counter::TurnYields);
                break;
            }
        }
        count
    }

    fn handle_next_core_message(&mut self) -> bool {
        let handle = |from, message| {
            let message = match message {
                MeshMessage::CoreRequest(core_request) => {
                    Message::CoreRequest { from, core_request }
                }
                MeshMessage::CoreReply(core_reply) => Message::CoreReply { from, core_reply },
            };
            self.core_state.dispatch(self.engine.sends(), message);
        };
        self.port.drain(1, handle) > 0
    }

    fn handle_next_task_call(&mut self) -> bool {
        let Some((ticket, call)) = self.core_state.shard_client.take_call() else { return false };
        self.core_state.dispatch(self.engine.sends(), Message::ApiCall { ticket, call });
        true
    }

    /// Handles a bounded number of calls and results from this core's HTTP tasks and health checks.
    fn handle_task_calls(&mut self) -> usize {
        let (core_state, sends) = (&mut self.core_state, self.engine.sends());
        let mut count = core_state.resume_deferred(sends);
        while let Some((from, number)) = core_state.shard_client.take_datagram_ack() {
            core_state.dispatch(sends, Message::DatagramAck { from, number });
            count += 1;
        }
        while let Some((ticket, outcome)) = core_state.prober.take_result() {
            core_state.dispatch(sends, Message::HealthChecked { ticket, outcome });
            count += 1;
        }
        count += self.run_phase(CALLS_PER_TURN_MAX, Self::handle_next_task_call);

        // Send task output last, so that it includes calls that the shard has just completed.
        count + self.core_state.send_task_output(self.engine.sends())
    }

    /// Opens the gRPC port once the Raft log is replayed. Opening it earlier would delay SDKs,
    /// because they back off longer after a rejection than after a failed connect.
    fn start_if_ready(&mut self) {
        if self.core_state.shard.is_started() || !self.tables.is_ready() {
            return;
        }
        self.core_state.dispatch(self.engine.sends(), Message::Started);
        let opened = self.engine.open_ports();
        if let Some(started) = self.started.take() {
            let failed = |error: EngineError| FatalError::new(exit::ADDRESS, error.to_string());
            // Ignore a send error: the receiver is gone if another core has failed to start.
            let _ = started.send(opened.map_err(failed));
        }
    }

    fn handle_next_raft_message(&mut self) -> bool {
        let Some(message) = self.replica.as_ref().and_then(|it| it.pop_message()) else {
            return false;
        };
        self.core_state.dispatch(self.engine.sends(), message);
        true
    }

    /// Sends pushes, changes and requests that waited for capacity.
    ///
    /// Only a few pushes are sent per iteration while:
    /// - too many bytes are queued for the kernel (pushes continue for the clients that do read);
    /// - input is pending or a large fan-out is under way: each push causes an acknowledgement,
    ///   which other requests would queue behind.
    ///
    /// Pushes are submitted in batches, so the first is in flight while the last is written.
    fn send_shard_output(&mut self, all_input_seen: bool, progress: TurnProgress) {
        let is_backlogged = self.engine.sends().unsent_bytes() > OUTSTANDING_BYTES_MAX;
        let mut pushes = match all_input_seen {
            _ if is_backlogged => BACKLOGGED_PUSHES_PER_TURN,
            false => progress.scale_batch(PUSHES_WITH_PENDING_INPUT),
            true => self.push_budget.max(PUSHES_IN_LARGE_FAN_OUT),
        };

        self.core_state.begin_phase(PHASE_BUDGET_NS);
        loop {
            let batch = pushes.min(PUSHES_PER_SUBMIT);
            self.send_output_batch(batch);
            pushes -= batch;
            self.push_budget = self.push_budget.saturating_sub(batch);
            if !self.core_state.shard.has_work() {
                self.push_budget = PUSH_BURST_MAX;
                return;
            }
            if self.core_state.shard.has_more_pushes_than(self.push_budget) {
                // The remaining pushes exceed the burst budget; interleave them with requests.
                self.push_budget = 0;
            }
            if pushes == 0 || self.push_budget == 0 {
                return;
            }
            self.flush_outgoing();
            self.engine.send_now();
            if self.core_state.is_out_of_time() {
                return self.core_state.metrics.inc(Counter::TurnYields);
            }
        }
    }

    fn send_output_batch(&mut self, pushes: usize) {
        self.port.report_reply_capacity(|core, free| {
            self.capacity[usize::from(core.0)] =
                free.saturating_sub(self.queue_limits.requests_max);
        });
        self.core_state
            .drain_shard(self.engine.sends(), DrainLimits { changes: &self.capacity, pushes });
    }

    fn flush_outgoing(&mut self) {
        let outgoing = &mut self.core_state.outgoing;
        for (to, core_reply) in outgoing.replies.drain(..) {
            let sent = self.port.send_reply(to, core_reply);
            assert!(sent.is_ok(), "reply capacity is reserved for each pending request");
            self.core_state.metrics.inc(Counter::CoreReplies);
        }
        for (to, core_request) in outgoing.requests.drain(..) {
            let sent = self.port.send_request(to, core_request);
            assert!(sent.is_ok(), "the shard limits its pending requests to the queue size");
            self.core_state.metrics.inc(Counter::CoreRequests);
        }
        self.port.wake_receivers();
        for proposal in outgoing.proposals.drain(..) {
            let replica = self.replica.as_ref();
            replica.expect("shards propose on the Raft core only").propose(proposal);
        }
        for read in outgoing.state_reads.drain(..) {
            let replica = self.replica.as_ref();
            replica.expect("only the Raft core receives queries").run_query(read);
        }
        for (waiter, call) in outgoing.lock_calls.drain(..) {
            self.locks
                .as_ref()
                .expect("locks are served on the Raft core only")
                .handle(waiter, call);
        }
        outgoing.shrink();
    }

    fn stop_if_requested(&mut self) {
        if self.stop.phase() == StopPhase::Running || self.stopping_since_ms.is_some() {
            return;
        }
        self.stopping_since_ms = Some(self.core_state.now.tick_ms);
        self.engine.stop_accepting();
        let targets = self.core_state.node.readiness.stop_targets().members.clone();
        self.core_state.dispatch(self.engine.sends(), Message::Stopping { targets });
    }

    /// Closes the remaining connections after the drain period. Returns true when the loop may end.
    fn advance_shutdown(&mut self) -> bool {
        let Some(since_ms) = self.stopping_since_ms else { return false };
        let waited_ms = self.core_state.now.tick_ms - since_ms;
        let over = waited_ms >= self.drain_ms || self.stop.phase() == StopPhase::Now;
        if over {
            self.core_state.close_all_connections(self.engine.sends());
        }

        let may_wait = waited_ms < self.drain_ms.max(STOP_SAVE_MS_MIN);
        if may_wait && self.stop.phase() != StopPhase::Now && self.stop.is_shutdown_delayed() {
            return false;
        }
        // Allow an extra second to flush the last bytes to closed connections.
        self.core_state.conns.len() == 0 || waited_ms >= self.drain_ms + 1_000
    }
}

/// Lets the tasks run until all of them wait, before more of the clients' input is read.
///
/// A message of Raft, of a peer or of an operator passes through several tasks. With a turn
/// between each two of them, a late node would miss the timeouts of its peers.
async fn finish_tasks() {
    for _ in 0..LATE_TASK_ROUNDS_MAX {
        if !executor::has_ready_task() {
            return;
        }
        executor::yield_now().await;
    }
}
