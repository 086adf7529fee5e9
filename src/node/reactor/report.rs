//! Copies one core's counters to the metrics, about ten times a second.

use super::core_state::CoreState;
use super::limits::{GAUGES_MS, QUIET_MS, TRIM_AGAIN_MS, TRIM_CHURN_MIN};
use super::replica::ReplicaHandle;
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::metrics;
use nacre_runtime::engine::Sends;
use nacre_runtime::process::memory;
use nacre_shards::counts::{ServiceCounts, ShardMetrics};
use nacre_shards::durable::version;
use nacre_shards::health::check::CheckCounters;
use nacre_sql::Database;
use nacre_storage::raft::{Counted, Status};
use nacre_transport::http2::Reason;

/// Schedules one core's metric updates and accumulates values between them.
#[derive(Debug, Default)]
pub struct MetricsReporter {
    pub next_ms: u64,
    /// Working time since the last update.
    pub busy_ns: u64,
    /// True if other cores or HTTP tasks sent anything since the last update.
    pub is_stale: bool,
    /// The value of [`activity`] at the last update.
    activity: u64,
    trimmer: MemoryTrimmer,
}

impl MetricsReporter {
    pub fn is_due(&self, now_ms: u64) -> bool {
        now_ms >= self.next_ms
    }

    /// When to wake for the next update. An idle core has nothing new to report and sleeps longer.
    pub fn wake_at_ms(&self, sends: &Sends) -> u64 {
        let is_stale = self.is_stale || self.activity != activity(sends);
        if is_stale { self.next_ms } else { self.next_ms + QUIET_MS }
    }

    /// Writes all metrics of the core.
    pub fn write(
        &mut self,
        now_ms: u64,
        core_state: &CoreState,
        replica: Option<&ReplicaHandle>,
        sends: &Sends,
    ) {
        self.next_ms = now_ms + GAUGES_MS;
        (self.is_stale, self.activity) = (false, activity(sends));
        self.trimmer.update(now_ms, sends);
        let metrics = &core_state.metrics;
        metrics.busy_us(std::mem::take(&mut self.busy_ns) / 1_000);
        metrics.rotate_window(now_ms);
        engine_counters(metrics, sends);
        protocol_counters(metrics, core_state);
        let counts = core_state.shard.counts();
        shard_counters(metrics, &counts);
        api_counters(metrics, core_state, &counts.owner);
        core_state.clock.epoch().record_revision(core_state.shard.highest_revision());
        // Only core 0 sets node-wide gauges, because gauges are summed over all cores.
        if core_state.home.0.0 == 0 {
            metrics.gauge(
                Gauge::ClientAuthDisabled,
                u64::from(!core_state.authenticator.policy().clients),
            );
            let all = core_state.authenticator.identities().load();
            let users = core_state.authenticator.policy().known_passwords.users(&all);
            metrics.gauge(Gauge::KnownPasswords, users.len() as u64);
            metrics.gauge(Gauge::ClockBehind, core_state.clock.epoch().behind_ms().div_ceil(1_000));
            let (loaded, rejected) = core_state.authenticator.policy().keys.counts();
            metrics.set(Counter::TokenKeysTaken, loaded);
            metrics.set(Counter::TokenKeysRefused, rejected);
        }
        config_counters(metrics, &counts);
        health_counters(metrics, &counts.checks);
        if let Some(replica) = replica {
            metrics.gauge(Gauge::Configs, replica.tables.configs() as u64);
            metrics.gauge(Gauge::ClusterVersion, replica.cluster_version().into());
            metrics.gauge(Gauge::ClusterVersionSupported, version::SUPPORTED.into());
            if let Some(database) = replica.database() {
                database_counters(metrics, &database);
            }
            if let Some(group) = replica.group() {
                let status = group.status();
                store_counters(metrics, &status.counters);
                raft_gauges(metrics, &status);
            }
        }
    }
}

/// Returns memory to the system after many connections were opened or closed. The allocator does
/// this on its own only while it is in use, and with a delay.
#[derive(Debug, Default)]
struct MemoryTrimmer {
    /// Connection churn (accepted plus closed) at the last check.
    last_churn: u64,
    /// Connection churn when memory was last returned.
    trimmed_churn: u64,
    /// When to return memory a second time; 0 is never.
    again_ms: u64,
}

impl MemoryTrimmer {
    fn update(&mut self, now_ms: u64, sends: &Sends) {
        let counters = sends.counters();
        let churn = counters.accepted + counters.closed;
        let is_unchanged = churn == std::mem::replace(&mut self.last_churn, churn);
        if is_unchanged && churn - self.trimmed_churn >= TRIM_CHURN_MIN {
            self.trimmed_churn = churn;
            self.again_ms = now_ms + TRIM_AGAIN_MS;
            memory::release_free_pages();
        } else if self.again_ms > 0 && now_ms >= self.again_ms {
            self.again_ms = 0;
            memory::release_free_pages();
        }
    }
}

/// A number that grows with all socket activity.
fn activity(sends: &Sends) -> u64 {
    let counters = sends.counters();
    counters.receives + counters.sends + counters.accepted + counters.closed
}

fn engine_counters(metrics: &metrics::Core, sends: &Sends) {
    let counters = sends.counters();
    metrics.set(Counter::Accepted, counters.accepted);
    metrics.set(Counter::RefusedTable, counters.rejected);
    metrics.set(Counter::RefusedKernel, counters.accept_errors);
    metrics.set(Counter::ReceivedBytes, counters.received_bytes);
    metrics.set(Counter::Receives, counters.receives);
    metrics.set(Counter::SentBytes, counters.sent_bytes);
    metrics.set(Counter::Sends, counters.sends);
    metrics.set(Counter::ReceiveBuffersShort, counters.receive_buffer_misses);
    metrics.set(Counter::QuickAcks, counters.quick_acks);
    metrics.set(Counter::QuickAcksRefused, counters.quick_acks_failed);
    metrics.set(Counter::Enters, counters.enters);
    metrics.set(Counter::Completions, counters.completions);
    metrics.set(Counter::LimitSendBytes, counters.closed_backlog_full);
    metrics.gauge(Gauge::SendBacklogBytes, sends.outstanding_bytes() as u64);
}

fn protocol_counters(metrics: &metrics::Core, core_state: &CoreState) {
    let calls = &core_state.codec.counters;
    metrics.set(Counter::RefusedMethod, calls.unknown_methods);
    metrics.set(Counter::RefusedCompression, calls.encodings_unknown);
    metrics.set(Counter::RefusedDeadline, calls.deadlines_exceeded);
    metrics.set(Counter::LimitMessage, calls.messages_too_large);
    metrics.set(Counter::LimitRequestBytes, calls.bodies_rejected);
    let http2 = &core_state.codec.http2.counters;
    metrics.set(Counter::StreamsOpened, http2.streams_opened);
    metrics.set(Counter::StreamsRefused, http2.streams_refused);
    metrics.set(Counter::LimitStreams, http2.streams_refused);
    metrics.set(Counter::StreamsResetByPeer, http2.streams_reset_by_peer);
    metrics.set(Counter::StreamsResetByUs, http2.streams_reset_by_us);
    metrics.set(Counter::LimitHeaderList, http2.header_lists_too_large);
    metrics.set(Counter::LateFrames, http2.frames_late);
    for (at, (_, closed)) in http2.closed_by_reason().enumerate() {
        metrics.set_http2_closed(at, closed);
    }
}

fn shard_counters(metrics: &metrics::Core, counts: &ShardMetrics) {
    let home = &counts.home;
    metrics.set(Counter::PushSent, home.pushes.sent);
    metrics.set(Counter::PushAcknowledged, home.pushes.acknowledged);
    metrics.set(Counter::PushFailed, home.pushes.failed);
    metrics.set(Counter::PushAcknowledgementMicroseconds, home.push_ack_ms_sum * 1_000);
    metrics.set_push_cost(
        home.push_ack_ms_sum * 1_000,
        home.pushes.acknowledged,
        home.push_ack_ms_max * 1_000,
    );
    metrics.set(Counter::PushEmpty, home.pushes_empty);
    metrics.set(Counter::NamingWindowStalls, home.pushes.window_stalls);
    metrics.set(Counter::ConfigWindowStalls, home.configs.notifications.window_stalls);
    metrics.set(Counter::StormDelays, home.storm_delays);
    metrics.set(Counter::Withheld, home.withheld);
    metrics.set(Counter::TraceLost, counts.trace_lost);
    metrics.set(Counter::Detections, home.detections);
    metrics.set(Counter::RefusedUnregistered, home.rejections.unregistered);
    metrics.set(Counter::RefusedMalformed, home.rejections.malformed);
    metrics.set(Counter::RefusedParameter, home.rejections.invalid);
    metrics.set(Counter::RefusedDenied, home.rejections.denied);
    metrics.set(Counter::LimitSubscriptions, home.rejections.subscriptions);
    metrics.set(Counter::LimitPublications, home.rejections.published);
    metrics.set(Counter::LimitFuzzyWatches, home.rejections.fuzzy_watches);
    metrics.set(Counter::LimitCoreRequests, home.rejections.queue_full);
    let modules = [
        Gauge::ConnectionsNaming,
        Gauge::ConnectionsConfig,
        Gauge::ConnectionsLock,
        Gauge::ConnectionsAi,
        Gauge::ConnectionsOther,
    ];
    let set_up: u64 = home.modules.iter().sum();
    for (gauge, connections) in modules.into_iter().zip(home.modules) {
        metrics.gauge(gauge, connections);
    }
    let unset = (counts.connections as u64).saturating_sub(set_up);
    metrics.gauge(Gauge::ConnectionsUnset, unset);
    metrics.gauge(Gauge::Services, counts.owner.names as u64);
    metrics.gauge(Gauge::Publishers, counts.owner.publications as u64);
    metrics.gauge(Gauge::Instances, (counts.owner.instances + counts.owner.persistent) as u64);
    metrics.gauge(Gauge::Subscribers, counts.subscriptions as u64);
    metrics.gauge(Gauge::FuzzyWatches, counts.patterns as u64);
    metrics.gauge(Gauge::PushesPending, counts.pushes_waiting as u64);
    metrics.gauge(Gauge::PendingCoreRequests, counts.requests_in_flight as u64);
}

fn api_counters(metrics: &metrics::Core, core_state: &CoreState, owner: &ServiceCounts) {
    let passwords = core_state.authenticator.counts();
    metrics.set(Counter::PasswordsRight, passwords.correct);
    metrics.set(Counter::PasswordsWrong, passwords.wrong);
    metrics.set(Counter::PasswordsShared, passwords.shared);
    metrics.set(Counter::PasswordsThrottled, passwords.throttled);
    metrics.set(Counter::PasswordsBusy, passwords.busy);
    metrics.set(Counter::AuthProviderQueueFull, passwords.provider_queue_full);
    metrics.set(Counter::AuthBaselinesFull, passwords.baselines_full);
    if let Some(service) = core_state.authenticator.ext_authz() {
        let policy = service.counts();
        metrics.set(Counter::PolicyAllowed, policy.allowed);
        metrics.set(Counter::PolicyRefused, policy.denied);
        metrics.set(Counter::PolicyRemembered, policy.cached);
        metrics.set(Counter::PolicyTimeouts, policy.unavailable);
        metrics.set(Counter::PolicyBusy, policy.busy);
    }
    metrics.gauge(Gauge::HttpCalls, core_state.shard_client.in_flight() as u64);
    metrics.gauge(Gauge::HeartbeatInstances, owner.heartbeats as u64);
    metrics.gauge(Gauge::Pollers, owner.pollers as u64);
    metrics.set(Counter::BeatsUnhealthy, owner.timed_out);
    metrics.set(Counter::BeatsRemoved, owner.expired);
    metrics.set(Counter::DatagramsSent, owner.datagrams);
    metrics.set(Counter::DatagramsAcknowledged, owner.datagrams_acknowledged);
    metrics.set(Counter::PollersGivenUp, owner.pollers_dropped);
    metrics.gauge(Gauge::Events, owner.events as u64);
    metrics.set(Counter::LimitEventReaders, owner.readers_rejected);
    metrics.set(Counter::EventReadersBehind, owner.readers_behind);
    let dropped = core_state.datagrams.as_ref().map_or(0, |datagrams| datagrams.dropped());
    metrics.set(Counter::DatagramsRefused, dropped);
}

fn health_counters(metrics: &metrics::Core, checks: &CheckCounters) {
    metrics.set(Counter::ProbesPassed, checks.passed);
    metrics.set(Counter::ProbesFailed, checks.failed);
    metrics.set(Counter::ProbesUnable, checks.unsent);
    metrics.set(Counter::ProbesConnect, checks.connects);
    metrics.set(Counter::ProbesRequest, checks.requests);
    metrics.set(Counter::ProbesCall, checks.calls);
    metrics.set(Counter::ProbesQuery, checks.queries);
    metrics.set(Counter::ProbesPostponed, checks.postponed);
    metrics.set(Counter::BecameHealthy, checks.became_healthy);
    metrics.set(Counter::BecameUnhealthy, checks.became_unhealthy);
    metrics.gauge(Gauge::Checked, checks.checked as u64);
    let unchecked = [Gauge::UncheckedForbidden, Gauge::UncheckedName, Gauge::UncheckedChecker];
    for (gauge, instances) in unchecked.into_iter().zip(checks.unchecked) {
        metrics.gauge(gauge, instances as u64);
    }
    metrics.gauge(Gauge::ProbesUnderWay, checks.in_flight as u64);
    metrics.gauge(Gauge::ProbesWaiting, checks.waiting as u64);
}

fn config_counters(metrics: &metrics::Core, counts: &ShardMetrics) {
    let configs = &counts.home.configs;
    metrics.set(Counter::ConfigQueries, configs.queries);
    metrics.set(Counter::ConfigPublishes, configs.publishes);
    metrics.set(Counter::ConfigRemoves, configs.removes);
    metrics.set(Counter::ConfigRefused, configs.rejected);
    metrics.set(Counter::ConfigUnready, configs.unready);
    metrics.set(Counter::ConfigListens, configs.listens);
    metrics.set(Counter::ConfigNotified, configs.notifications.sent);
    metrics.set(Counter::ConfigAcknowledged, configs.notifications.acknowledged);
    metrics.set(Counter::ConfigNotifyFailed, configs.notifications.failed);
    metrics.set(Counter::ConfigGivenUp, configs.retries_exhausted);
    metrics.set(Counter::ConfigRepeated, configs.repeated);
    metrics.set(Counter::LimitNotificationRepeats, configs.repeats_exhausted);
    metrics.set(Counter::ConfigWithheld, configs.withheld);
    metrics.set(Counter::LimitUnverifiedConfigs, configs.unverified_over);
    metrics.set(Counter::ConfigPolls, configs.polls);
    metrics.set(Counter::LimitPolls, configs.polls_rejected);
    metrics.set(Counter::LimitPollReceipts, counts.poll_receipts_evicted);
    metrics.gauge(Gauge::LongPolls, counts.polls as u64);
    metrics.set(Counter::LimitListeners, configs.listeners_rejected);
    metrics.set(Counter::LimitConfigPatterns, configs.patterns_rejected);
    metrics.set(Counter::LimitConfigMatches, configs.matches_over);
    metrics.gauge(Gauge::Listeners, counts.listeners as u64);
    metrics.gauge(Gauge::ConfigFuzzyWatches, counts.config_patterns as u64);
    metrics.gauge(Gauge::NotificationsPending, counts.notifications_waiting as u64);
}

fn store_counters(metrics: &metrics::Core, store: &Counted) {
    metrics.set(Counter::StoreCommands, store.commands);
    metrics.set(Counter::StoreCommandBytes, store.command_bytes);
    metrics.set(Counter::StoreEntries, store.entries);
    metrics.set(Counter::StoreCommits, store.commits);
    metrics.set(Counter::StoreWrittenBytes, store.written_bytes);
    metrics.set(Counter::StoreFsyncMicroseconds, store.fsync_us);
    metrics.set(Counter::StoreFsyncs, store.fsync.iter().sum());
    metrics.set(Counter::StoreCheckpoints, store.checkpoints);
    metrics.set(Counter::StoreRecords, store.checkpoint_records);
    metrics.set(Counter::StoreReopened, store.reopened);
    metrics.set(Counter::StoreRefusedFull, store.refused_full);
    metrics.set(Counter::StoreRefusedReadOnly, store.refused_read_only);
    metrics.set(Counter::StoreRefusedLatched, store.refused_latched);
    metrics.set(Counter::StoreRefusedNoLeader, store.refused_no_leader);
    metrics.set(Counter::StoreRefusedStarting, store.refused_starting);
    metrics.set(Counter::StoreRefusedTooLarge, store.refused_too_large);
    metrics.set(Counter::StoreInterrupted, store.interrupted);
    metrics.gauge(Gauge::StoreQueueItems, store.queue_items);
    metrics.gauge(Gauge::StoreQueueBytes, store.queue_bytes);
    metrics.gauge(Gauge::StoreReadOnly, store.read_only);
    metrics.gauge(Gauge::StoreLatched, store.latched);
    metrics.gauge(Gauge::StoreLogBytes, store.log_file_bytes);
    metrics.gauge(Gauge::StoreStateBytes, store.state_file_bytes);
    metrics.gauge(Gauge::StoreFreeBytes, store.free_bytes);
}

fn database_counters(metrics: &metrics::Core, database: &Database) {
    let counters = &database.counters;
    metrics.set(Counter::DatabaseCommands, counters.commands.get());
    metrics.set(Counter::DatabaseRefusedFull, counters.rejected_full.get());
    metrics.set(Counter::DatabaseRefusedAway, counters.rejected_unavailable.get());
    metrics.set(Counter::DatabaseRefusedTimeout, counters.rejected_timeout.get());
    metrics.gauge(Gauge::DatabaseProblems, database.problem_count() as u64);
    metrics.set(Counter::DatabaseLost, counters.lost.get());
    metrics.gauge(Gauge::DatabaseUp, u64::from(database.accepts_writes()));
}

fn raft_gauges(metrics: &metrics::Core, status: &Status) {
    let behind = |ahead: Option<u64>, index: Option<u64>| {
        ahead.map_or(0, |ahead| ahead.saturating_sub(index.unwrap_or(0)))
    };
    metrics.gauge(Gauge::RaftLeader, u64::from(status.leader == Some(status.node)));
    metrics.gauge(Gauge::RaftLag, behind(status.last_log, status.applied));
    metrics.gauge(Gauge::RaftCheckpointLag, behind(status.applied, status.checkpointed));
}

/// Names of the reasons for closing HTTP/2 connections, in the order of their counters.
pub fn http2_reasons() -> Vec<&'static str> {
    Reason::ALL.iter().map(|reason| reason.name()).collect()
}
