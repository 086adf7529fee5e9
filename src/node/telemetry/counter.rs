//! All counters and gauges with their exported names and labels.
//!
//! A metric defined with `= value` is copied from `MetricSources` about ten times a second. The
//! others are updated where the event occurs.

use nacre_auth::authenticator::AuthCounters;
use nacre_auth::ext_authz::ExtAuthzCounters;
use nacre_runtime::engine;
use nacre_shards::counts::ShardMetrics;
use nacre_sql::Database;
use nacre_storage::raft::CounterSnapshot;
use nacre_transport::{grpc, http2};

/// The components of one core that keep their own counters. Absent components export no metrics.
#[derive(Clone, Copy)]
pub(crate) struct MetricSources<'a> {
    pub engine: &'a engine::Counters,
    pub grpc: &'a grpc::GrpcCounters,
    pub http2: &'a http2::Counters,
    pub shard: &'a ShardMetrics,
    pub passwords: &'a AuthCounters,
    pub policy: Option<&'a ExtAuthzCounters>,
    pub store: Option<&'a CounterSnapshot>,
    pub database: Option<&'a Database>,
}

#[derive(Debug, Clone, Copy)]
pub struct MetricDescriptor {
    /// The metric name, without `_total`. Counters named `_seconds` are stored in microseconds.
    pub family: &'static str,
    pub labels: &'static [(&'static str, &'static str)],
    pub help: &'static str,
}

macro_rules! entries {
    (
        $(#[$doc:meta])* $kind:ident, reading $sources:pat => { $($alias:ident = $part:expr),* }
        $($family:literal, $help:literal {
            $($id:ident [$($key:literal = $value:literal),*] $(= $source:expr)?),* $(,)?
        })*
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(usize)]
        pub enum $kind { $($( #[doc = $help] $id, )*)* }

        impl $kind {
            /// All variants, in discriminant order. Variants of one family are adjacent.
            pub const ALL: &[$kind] = &[$($( $kind::$id, )*)*];
            pub const COUNT: usize = Self::ALL.len();
            const ENTRIES: [MetricDescriptor; Self::COUNT] = [$($( MetricDescriptor {
                family: $family,
                labels: &[$(($key, $value)),*],
                help: $help,
            }, )*)*];

            pub const fn entry(self) -> MetricDescriptor {
                Self::ENTRIES[self as usize]
            }

            /// Calls `copy` with each metric that a component of this core supplies.
            pub(crate) fn read_all($sources: MetricSources<'_>, copy: impl Fn(Self, u64)) {
                $(let $alias = &$part;)*
                $($($(
                    // The expression uses `?` on a component that may be absent.
                    let read = || -> Option<u64> { Some($source as u64) };
                    if let Some(value) = read() {
                        copy(Self::$id, value);
                    }
                )?)*)*
            }
        }
    };
}

entries! {
    /// Monotonic counters.
    Counter, reading MetricSources { engine, grpc, http2, shard, passwords, policy, store, database } => {
        home = shard.home, configs = home.configs, owner = shard.owner, checks = shard.checks
    }
    "nacre_connections_accepted", "gRPC connections accepted" { Accepted [] = engine.accepted }
    "nacre_connections_refused", "gRPC connections rejected at accept, by reason" {
        RefusedLimit ["reason" = "limit"],
        RefusedTable ["reason" = "table_full"] = engine.rejected,
        RefusedKernel ["reason" = "kernel"] = engine.accept_errors,
    }
    "nacre_connections_closed", "gRPC connections closed, by reason" {
        ClosedPeer ["reason" = "peer_closed"],
        ClosedReset ["reason" = "peer_reset"],
        ClosedTimedOut ["reason" = "network_timeout"],
        ClosedBacklog ["reason" = "backlog_full"],
        ClosedFailed ["reason" = "kernel_failed"],
        ClosedProtocol ["reason" = "protocol"],
        ClosedEncryption ["reason" = "encryption_failed"],
        ClosedEjected ["reason" = "ejected"],
        ClosedNeverSetUp ["reason" = "never_set_up"],
        ClosedStarting ["reason" = "starting"],
        ClosedTooSlow ["reason" = "too_slow"],
        ClosedRedirected ["reason" = "redirected"],
        ClosedRevoked ["reason" = "revoked"],
        ClosedStopping ["reason" = "stopping"],
    }
    "nacre_rollouts_stopped", "Rollouts that failed a gate while this node was the leader" {
        RolloutsPaused ["outcome" = "paused"],
        RolloutsRolledBack ["outcome" = "rolled_back"],
    }
    "nacre_limit_reached", "Times a limit was reached, by limit" {
        LimitConnections ["limit" = "connections"],
        LimitSubscriptions ["limit" = "subscriptions_per_connection"] = home.rejections.subscriptions,
        LimitPublications ["limit" = "publications_per_connection"] = home.rejections.published,
        LimitFuzzyWatches ["limit" = "fuzzy_watches_per_connection"] = home.rejections.fuzzy_watches,
        LimitFuzzyPatterns ["limit" = "fuzzy_patterns"],
        LimitFuzzyMatches ["limit" = "fuzzy_matches"],
        LimitListeners ["limit" = "listeners_per_connection"] = configs.listeners_rejected,
        LimitNotificationRepeats ["limit" = "notification_repeats"] = configs.repeats_exhausted,
        LimitFirstReads ["limit" = "first_reads"] = configs.reads_forgotten,
        LimitUnverifiedConfigs ["limit" = "unverified_configs"] = configs.verify_overflows,
        LimitConfigPatterns ["limit" = "config_fuzzy_patterns"] = configs.patterns_rejected,
        LimitConfigMatches ["limit" = "config_fuzzy_matches"] = configs.match_overflows,
        LimitCoreRequests ["limit" = "asks_under_way"] = home.rejections.queue_full,
        LimitPolls ["limit" = "long_polls"] = configs.polls_rejected,
        LimitPollReceipts ["limit" = "poll_receipts"] = shard.poll_receipts_evicted,
        LimitLockClaims ["limit" = "locks"],
        LimitLockWaiters ["limit" = "lock_waiters"],
        LimitDelayed ["limit" = "delayed_answers"],
        LimitMessage ["limit" = "message_bytes"] = grpc.messages_too_large,
        LimitRequestBytes ["limit" = "request_bytes"] = grpc.bodies_rejected,
        LimitRequestElements ["limit" = "request_elements"],
        LimitCompression ["limit" = "compression"],
        LimitWaitingSubscribers ["limit" = "waiting_subscribers"] = owner.subscriber_overflows,
        LimitResponseBytes ["limit" = "response_bytes"],
        LimitUploads ["limit" = "unfinished_uploads"],
        LimitOpenFiles ["limit" = "open_files"],
        LimitStreams ["limit" = "streams"] = http2.streams_refused,
        LimitHeaderList ["limit" = "header_list"] = http2.header_lists_too_large,
        LimitSendBytes ["limit" = "send_bytes"] = engine.closed_backlog_full,
        LimitOperators ["limit" = "operators_at_a_time"],
        LimitListed ["limit" = "rows_of_a_list"],
        LimitHistoryIndex ["limit" = "history_index"],
        LimitSearches ["limit" = "searches"],
        LimitExports ["limit" = "exports"],
        LimitImports ["limit" = "imports"],
        LimitConfigBatch ["limit" = "config_batch"],
        LimitConfigKeys ["limit" = "config_keys"],
        LimitChanges ["limit" = "changes"],
        LimitMetricQueries ["limit" = "metric_queries"],
        LimitRolloutSignals ["limit" = "rollout_signals"] = shard.signals_evicted,
        LimitSharing ["limit" = "sharing"],
        LimitXdsServices ["limit" = "xds_services"],
        LimitSubscribedServices ["limit" = "subscribed_services"],
        LimitDeltaLog ["limit" = "delta_log"],
        LimitXdsResources ["limit" = "xds_resources"],
        LimitApplicationSurvey ["limit" = "application_survey"],
        LimitDnsNames ["limit" = "dns_names"],
        LimitDnsWaiting ["limit" = "dns_waiting"],
        LimitDnsConnections ["limit" = "dns_connections"],
        LimitChangeTimes ["limit" = "change_times"],
        LimitEventFilter ["limit" = "event_filter"],
        LimitProxies ["limit" = "proxies"] = home.untracked_proxies,
        LimitEventReaders ["limit" = "event_readers"] = owner.readers_rejected,
    }
    "nacre_refusals", "Requests rejected, by class" {
        RefusedUnregistered ["class" = "unregistered_connection"] = home.rejections.unregistered,
        RefusedNoHandler ["class" = "no_handler"],
        RefusedParameter ["class" = "parameter"] = home.rejections.invalid,
        RefusedDenied ["class" = "no_right"] = home.rejections.denied,
        RefusedMalformed ["class" = "malformed"] = home.rejections.malformed,
        RefusedClusterOnly ["class" = "cluster_only"],
        RefusedMethod ["class" = "unknown_method"] = grpc.unknown_methods,
        RefusedCompression ["class" = "compression"] = grpc.encodings_unknown,
        RefusedDeadline ["class" = "deadline"] = grpc.deadlines_exceeded,
    }
    "nacre_pushes", "Pushes, by outcome" {
        PushSent ["outcome" = "sent"] = home.pushes.sent,
        PushAcknowledged ["outcome" = "acknowledged"] = home.pushes.acknowledged,
        PushFailed ["outcome" = "failed"] = home.pushes.failed,
        PushEmpty ["outcome" = "empty"] = home.pushes_empty,
    }
    "nacre_push_window_stalls", "Times that pushes of large lists or configs filled the window" {
        NamingWindowStalls ["module" = "naming"] = home.pushes.window_stalls,
        ConfigWindowStalls ["module" = "config"] = home.configs.notifications.window_stalls,
    }
    "nacre_push_merge_delays", "Changes of large lists that a core delayed to merge their pushes" {
        MergeDelays [] = home.merge_delays
    }
    "nacre_push_unchanged_lists", "Revisions that a core did not push, as their list was the same" {
        UnchangedLists [] = home.unchanged_lists
    }
    "nacre_subscribe_delays", "Subscriptions that waited to share the next build of a large list" {
        SubscribeDelays [] = owner.subscribers_delayed
    }
    "nacre_push_storm_delays", "Pushes delayed during a reconnect storm" {
        StormDelays [] = home.storm_delays
    }
    "nacre_push_acknowledgement_seconds", "Total time from push to acknowledgement" {
        PushAcknowledgementMicroseconds [] = home.push_ack_ms_sum * 1_000
    }
    "nacre_passwords", "Password checks, by outcome" {
        PasswordsRight ["outcome" = "right"] = passwords.correct,
        PasswordsWrong ["outcome" = "wrong"] = passwords.wrong,
        PasswordsThrottled ["outcome" = "throttled"] = passwords.throttled,
        PasswordsBusy ["outcome" = "busy"] = passwords.busy,
    }
    "nacre_passwords_shared", "Password checks that joined an identical one in progress" {
        PasswordsShared [] = passwords.shared
    }
    "nacre_passwords_learned", "Verified passwords that other members have passed to this one" {
        PasswordsLearned [] = passwords.learned
    }
    "nacre_auth_rejected", "Logins and tokens rejected at a limit, by reason" {
        AuthProviderQueueFull ["reason" = "provider_queue_full"] = passwords.provider_queue_full,
        AuthBaselinesFull ["reason" = "baselines_full"] = passwords.baselines_full,
    }
    "nacre_policy_questions", "Decisions of the policy service (ext_authz), by outcome" {
        PolicyAllowed ["outcome" = "allowed"] = policy?.allowed,
        PolicyRefused ["outcome" = "refused"] = policy?.denied,
        PolicyRemembered ["outcome" = "remembered"] = policy?.cached,
        PolicyTimeouts ["outcome" = "no_answer"] = policy?.unavailable,
        PolicyBusy ["outcome" = "busy"] = policy?.busy,
    }
    "nacre_token_keys", "Token signing key reloads, by outcome" {
        TokenKeysTaken ["outcome" = "taken"],
        TokenKeysRefused ["outcome" = "refused"],
    }
    "nacre_standing_withheld", "Pushes withheld and watches cancelled for lack of permission" {
        Withheld [] = home.withheld
    }
    "nacre_trace_overwritten", "Trace events overwritten by newer ones" {
        TraceLost [] = shard.trace_lost
    }
    "nacre_operator_questions", "Requests on the admin socket" { OperatorQuestions [] }
    "nacre_config_queries", "Config queries" { ConfigQueries [] = configs.queries }
    "nacre_config_changes", "Config changes requested, by request type" {
        ConfigPublishes ["request" = "publish"] = configs.publishes,
        ConfigRemoves ["request" = "remove"] = configs.removes,
    }
    "nacre_config_changes_refused", "Config changes rejected, by class" {
        ConfigRefused ["class" = "decided"] = configs.rejected,
        ConfigUnready ["class" = "store"] = configs.commit_failures,
    }
    "nacre_config_listens", "Batch listens" { ConfigListens [] = configs.listens }
    "nacre_config_polls", "Long polls" { ConfigPolls [] = configs.polls }
    "nacre_config_notifications", "Config change notifications, by outcome" {
        ConfigNotified ["outcome" = "sent"] = configs.notifications.sent,
        ConfigAcknowledged ["outcome" = "acknowledged"] = configs.notifications.acknowledged,
        ConfigNotifyFailed ["outcome" = "failed"] = configs.notifications.failed,
        ConfigGivenUp ["outcome" = "given_up"] = configs.retries_exhausted,
        ConfigRepeated ["outcome" = "repeated"] = configs.repeated,
        ConfigWithheld ["outcome" = "withheld"] = configs.withheld,
    }
    "nacre_instances_file_written_bytes", "Bytes written to the file of ephemeral instances" {
        InstancesFileBytes []
    }
    "nacre_instances_file_snapshots", "Times that the file of ephemeral instances was rewritten" {
        InstancesFileSnapshots []
    }
    "nacre_instances_file_errors", "Failed writes to the file of ephemeral instances" {
        InstancesFileErrors []
    }
    "nacre_store_commands", "Commands applied" { StoreCommands [] = store?.commands }
    "nacre_store_command_bytes", "Bytes of the commands applied" {
        StoreCommandBytes [] = store?.command_bytes
    }
    "nacre_store_entries", "Log entries applied" { StoreEntries [] = store?.entries }
    "nacre_store_commits", "Durable commits to the Raft log" { StoreCommits [] = store?.commits }
    "nacre_store_written_bytes", "Bytes written to the store's files" {
        StoreWrittenBytes [] = store?.written_bytes
    }
    "nacre_store_fsync_seconds", "Time spent in fsync" {
        StoreFsyncMicroseconds [] = store?.fsync_us
    }
    "nacre_store_fsyncs", "Calls of fsync" { StoreFsyncs [] = store?.fsync.iter().sum::<u64>() }
    "nacre_store_checkpoints", "Checkpoints written" { StoreCheckpoints [] = store?.checkpoints }
    "nacre_store_checkpoint_records", "Records written by checkpoints" {
        StoreRecords [] = store?.checkpoint_records
    }
    "nacre_store_reopened", "Times the store was reopened after a full disk" {
        StoreReopened [] = store?.reopened
    }
    "nacre_store_compactions", "Compactions of the checkpoint file" {
        StoreCompactions [] = store?.compactions
    }
    "nacre_store_refused", "Commands rejected before they reached the log, by reason" {
        StoreRefusedFull ["reason" = "queue_full"] = store?.refused_full,
        StoreRefusedReadOnly ["reason" = "read_only"] = store?.refused_read_only,
        StoreRefusedLatched ["reason" = "latched"] = store?.refused_latched,
        StoreRefusedNoLeader ["reason" = "no_leader"] = store?.refused_no_leader,
        StoreRefusedStarting ["reason" = "starting"] = store?.refused_starting,
        StoreRefusedTooLarge ["reason" = "too_large"] = store?.refused_too_large,
        StoreInterrupted ["reason" = "interrupted"] = store?.interrupted,
    }
    "nacre_linearizable_reads", "Linearizable config reads, by outcome" {
        ReadsConfirmed ["outcome" = "confirmed"],
        ReadsUnconfirmed ["outcome" = "unconfirmed"],
        ReadsQueueFull ["outcome" = "queue_full"],
    }
    "nacre_read_index_rounds", "Read-index rounds; concurrent reads share one" {
        ReadIndexRounds []
    }
    "nacre_cluster_state_checks", "Comparisons of this node's state with other members" {
        StateChecks []
    }
    "nacre_database_commands", "Commands submitted to the external database" {
        DatabaseCommands [] = database?.counters.commands.get()
    }
    "nacre_database_refused", "Commands that failed in the external database, by reason" {
        DatabaseRefusedFull ["reason" = "queue_full"] = database?.counters.rejected_full.get(),
        DatabaseRefusedAway ["reason" = "unavailable"] = database?.counters.rejected_unavailable.get(),
        DatabaseRefusedTimeout ["reason" = "timeout"] = database?.counters.rejected_timeout.get(),
    }
    "nacre_database_lost", "Times the external database became unavailable" {
        DatabaseLost [] = database?.counters.connections_lost.get()
    }
    "nacre_abandoned_requests", "Reads that a late node skipped, because they were cancelled" {
        AbandonedRequests []
    }
    "nacre_late_disconnects", "Disconnects that were blamed on this node's lateness" {
        LateDisconnects [] = home.lost_through_lateness
    }
    "nacre_proxy_clients_retained", "Clients whose instances were retained when a proxy restarted" {
        ProxyClientsRetained [] = home.retained_for_proxies
    }
    "nacre_client_detections", "Detection requests sent to idle clients" {
        Detections [] = home.detections
    }
    "nacre_http2_streams", "HTTP/2 streams, by event" {
        StreamsOpened ["event" = "opened"] = http2.streams_opened,
        StreamsRefused ["event" = "refused"] = http2.streams_refused,
        StreamsResetByPeer ["event" = "reset_by_peer"] = http2.streams_reset_by_peer,
        StreamsResetByUs ["event" = "reset_by_us"] = http2.streams_reset_by_us,
    }
    "nacre_http2_late_frames", "Frames for closed streams" { LateFrames [] = http2.frames_late }
    "nacre_received_bytes", "Bytes received on the gRPC port" {
        ReceivedBytes [] = engine.received_bytes
    }
    "nacre_sent_bytes", "Bytes sent on the gRPC port" { SentBytes [] = engine.sent_bytes }
    "nacre_gzip_compressions", "Versions of lists and configs compressed for gRPC clients" {
        Compressions []
    }
    "nacre_gzip_messages", "Compressed gRPC messages sent" { CompressedMessages [] }
    "nacre_gzip_saved_bytes", "Bytes that compression has saved on the gRPC port" {
        CompressionSavedBytes []
    }
    "nacre_receives", "Chunks received on the gRPC port" { Receives [] = engine.receives }
    "nacre_sends", "Sends completed on the gRPC port" { Sends [] = engine.sends }
    "nacre_receive_buffers_short", "Receives retried because no buffer was free" {
        ReceiveBuffersShort [] = engine.receive_buffer_misses
    }
    "nacre_accepts_postponed", "Times that an overloaded core postponed accepting connections" {
        AcceptsPostponed [] = engine.accepts_postponed
    }
    "nacre_closes_postponed", "Times that a core postponed closing disconnected sockets" {
        ClosesPostponed [] = engine.closes_postponed
    }
    "nacre_quick_acks", "Immediate acknowledgements, by outcome" {
        QuickAcks ["outcome" = "asked"] = engine.quick_acks,
        QuickAcksRefused ["outcome" = "refused"] = engine.quick_acks_failed,
    }
    "nacre_ring_enters", "System calls made to io_uring" { Enters [] = engine.enters }
    "nacre_ring_completions", "Completions of io_uring requests" {
        Completions [] = engine.completions
    }
    "nacre_mesh_messages", "Messages sent to other cores, by lane" {
        CoreRequests ["lane" = "ask"],
        CoreReplies ["lane" = "tell"],
    }
    "nacre_forwarded_calls", "Calls of HTTP clients that went to another node, by connection" {
        ForwardedOnLinks ["connection" = "core_link"] = owner.forwarded.on_links,
        ForwardedOnControl ["connection" = "control"] = owner.forwarded.on_control_connection,
    }
    "nacre_core_turns", "Event loop iterations" { Turns [] }
    "nacre_core_turn_yields", "Phases of event loop iterations that ended at their time budget" {
        TurnYields []
    }
    "nacre_core_sleeps", "Times an idle core went to sleep" {
        Sleeps ["way" = "sleep"],
        Naps ["way" = "nap"],
    }
    "nacre_core_long_turns", "Event loop iterations that took more than 5 ms of CPU" {
        LongTurns []
    }
    "nacre_core_stalls", "Event loop iterations that started more than a second late" { Stalls [] }
    "nacre_http_connections_accepted", "HTTP/1 connections accepted" { HttpAccepted [] }
    "nacre_http_connections_closed", "HTTP/1 connections closed by the server, by reason" {
        HttpRefused ["reason" = "limit"],
        HttpSlowHead ["reason" = "slow_head"],
        HttpSlowAnswer ["reason" = "slow_answer"],
        HttpIdle ["reason" = "idle"],
        HttpHeadBytes ["reason" = "head_bytes"],
        HttpBroken ["reason" = "broken"],
    }
    "nacre_http_accept_errors", "Failed accepts on the HTTP port" {
        HttpAcceptErrors []
    }
    "nacre_http_requests", "HTTP/1 requests" { HttpRequests [] }
    "nacre_http_answers", "HTTP/1 responses, by status class" {
        HttpSuccess ["status" = "2xx"],
        HttpRefusals ["status" = "4xx"],
        HttpFailures ["status" = "5xx"],
    }
    "nacre_beats_missed", "Instances whose heartbeats timed out, by action taken" {
        BeatsUnhealthy ["led_to" = "unhealthy"] = owner.timed_out,
        BeatsRemoved ["led_to" = "removed"] = owner.expired,
    }
    "nacre_health_probes", "Health checks of instances, by outcome" {
        ProbesPassed ["outcome" = "passed"] = checks.passed,
        ProbesFailed ["outcome" = "failed"] = checks.failed,
        ProbesUnable ["outcome" = "unable"] = checks.unsent,
    }
    "nacre_health_probes_begun", "Health checks started, by protocol" {
        ProbesConnect ["how" = "tcp"] = checks.tcp_probes,
        ProbesRequest ["how" = "http"] = checks.http_probes,
        ProbesCall ["how" = "grpc"] = checks.grpc_probes,
        ProbesQuery ["how" = "mysql"] = checks.mysql_probes,
    }
    "nacre_health_probes_postponed", "Health checks postponed by the per-host concurrency limit" {
        ProbesPostponed [] = checks.postponed
    }
    "nacre_health_changes", "Health changes caused by health checks, by new state" {
        BecameHealthy ["to" = "healthy"] = checks.became_healthy,
        BecameUnhealthy ["to" = "unhealthy"] = checks.became_unhealthy,
    }
    "nacre_datagrams", "Service lists pushed over UDP, by outcome" {
        DatagramsSent ["outcome" = "sent"] = owner.datagrams,
        DatagramsAcknowledged ["outcome" = "acknowledged"] = owner.datagrams_acknowledged,
        DatagramsRefused ["outcome" = "refused"],
    }
    "nacre_xds_responses", "xDS responses sent to proxies and istiod" { XdsResponses [] }
    "nacre_xds_refused", "xDS responses rejected by proxies and istiod" { XdsRefused [] }
    "nacre_xds_services_omitted", "Services that got no ServiceEntry, for lack of a valid host" {
        XdsServicesOmitted []
    }
    "nacre_event_readers_behind", "Times an event consumer was notified of lost events" {
        EventReadersBehind [] = owner.readers_behind
    }
    "nacre_lock_requests", "Lock requests served by this node, by outcome" {
        LockAcquired ["outcome" = "acquired"],
        LockBusy ["outcome" = "busy"],
        LockRenewed ["outcome" = "renewed"],
        LockReleased ["outcome" = "released"],
        LockNotHeld ["outcome" = "not_held"],
        LockInvalid ["outcome" = "invalid"],
        LockUnavailable ["outcome" = "unavailable"],
    }
    "nacre_lock_expirations", "Lock holders and waiters that this node expired as the leader" {
        LockExpired []
    }
    "nacre_dns_queries", "DNS queries, by transport" {
        DnsDatagrams ["over" = "udp"],
        DnsStreamed ["over" = "tcp"],
    }
    "nacre_dns_answers", "DNS responses generated by this node, by response code" {
        DnsFound ["code" = "noerror"],
        DnsNoName ["code" = "nxdomain"],
        DnsFailed ["code" = "servfail"],
        DnsRefused ["code" = "refused"],
        DnsMalformed ["code" = "formerr"],
        DnsNotImplemented ["code" = "notimp"],
    }
    "nacre_dns_truncated", "DNS responses truncated to fit a datagram" { DnsTruncated [] }
    "nacre_dns_forwarded", "DNS queries forwarded to upstream servers, by outcome" {
        DnsForwarded ["outcome" = "answered"],
        DnsNotForwarded ["outcome" = "failed"],
    }
    "nacre_pollers_given_up", "UDP subscribers dropped for not acknowledging pushes" {
        PollersGivenUp [] = owner.pollers_dropped
    }
}

entries! {
    /// Gauges. Each core sets its own share, and a scrape adds them up.
    Gauge, reading MetricSources { shard, store, database, .. } => {
        home = shard.home, owner = shard.owner, checks = shard.checks
    }
    "nacre_connections", "Open gRPC connections, by the client's module (empty before the setup)" {
        ConnectionsNaming ["module" = "naming"] = home.modules[0],
        ConnectionsConfig ["module" = "config"] = home.modules[1],
        ConnectionsAi ["module" = "ai"] = home.modules[3],
        ConnectionsLock ["module" = "lock"] = home.modules[2],
        ConnectionsOther ["module" = "other"] = home.modules[4],
        ConnectionsUnset ["module" = ""],
    }
    "nacre_client_work", "Connections of clients, plus their services and config listeners" {
        ClientWork [] = shard.client_work()
    }
    "nacre_services", "Services listed" { Services [] = owner.names }
    "nacre_instances", "Instances published" { Instances [] = owner.instances + owner.persistent }
    "nacre_open_door", "1 if client authentication is disabled" { ClientAuthDisabled [] }
    "nacre_known_passwords", "Users with a well-known password" { KnownPasswords [] }
    "nacre_clock_behind_seconds", "How far the system clock is behind after a recent step back" {
        ClockBehind []
    }
    "nacre_instances_retained", "Instances that stay listed until their clients have reconnected" {
        InstancesRetained [] = owner.retained
    }
    "nacre_instances_retained_too_long", "Instances that have been retained for over 3 minutes" {
        InstancesRetainedTooLong [] = owner.retained_too_long
    }
    "nacre_late", "1 while the node is too slow to judge its clients and peers" { Late [] }
    "nacre_publishers", "Clients with registered instances" { Publishers [] = owner.publications }
    "nacre_subscribers", "Subscriptions" { Subscribers [] = shard.subscriptions }
    "nacre_fuzzy_watches", "Fuzzy watches" { FuzzyWatches [] = shard.patterns }
    "nacre_beating_instances", "Instances kept alive by heartbeats" {
        HeartbeatInstances [] = owner.heartbeats
    }
    "nacre_checked_instances", "Instances with active health checks" { Checked [] = checks.checked }
    "nacre_unchecked_instances", "Instances whose health is not checked, by reason" {
        UncheckedForbidden ["why" = "address_forbidden"] = checks.unchecked[0],
        UncheckedName ["why" = "name_not_address"] = checks.unchecked[1],
        UncheckedChecker ["why" = "unknown_checker"] = checks.unchecked[2],
    }
    "nacre_health_probes_under_way", "Health checks in progress" {
        ProbesUnderWay [] = checks.in_flight
    }
    "nacre_health_probes_waiting", "Health checks that are due and queued" {
        ProbesWaiting [] = checks.waiting
    }
    "nacre_pollers", "Subscriptions over UDP" { Pollers [] = owner.pollers }
    "nacre_linked_services", "Linked services that clients use" { LinkedServices [] = owner.linked }
    "nacre_service_fallbacks", "Linked services in use that have fallen back to a source" {
        ServiceFallbacks [] = owner.fallbacks
    }
    "nacre_xds_streams", "Open xDS streams of proxies and istiod" { XdsStreams [] }
    "nacre_xds_services", "Services watched for proxies and istiod" { XdsServices [] }
    "nacre_events", "Events buffered for consumers; 0 without a consumer" {
        Events [] = owner.events
    }
    "nacre_dns_names", "Names in the DNS cache" { DnsNames [] }
    "nacre_http_calls", "HTTP/1 requests waiting for a shard's response" { HttpCalls [] }
    "nacre_locks_held", "Locks that are held in the cluster" { LocksHeld [] }
    "nacre_lock_waiters", "Waiters of all locks in the cluster" { LockWaiters [] }
    "nacre_locks_blocked_seconds", "Remaining wait of locks after a restore or recovery" {
        LocksBlockedSeconds []
    }
    "nacre_configs", "Configs" { Configs [] }
    "nacre_config_listeners", "Config listeners" { Listeners [] = shard.listeners }
    "nacre_config_long_polls", "Pending long polls" { LongPolls [] = shard.polls }
    "nacre_config_exports", "Exports in progress" { ConfigExports [] }
    "nacre_config_fuzzy_watches", "Fuzzy watches of configs" {
        ConfigFuzzyWatches [] = shard.config_patterns
    }
    "nacre_config_notifications_pending", "Pending config notifications" {
        NotificationsPending [] = shard.notifications_waiting
    }
    "nacre_raft_leader", "1 while this node is the Raft leader and has a quorum" { RaftLeader [] }
    "nacre_raft_log_lag_entries", "Entries of the log that are not applied yet" { RaftLag [] }
    "nacre_raft_checkpoint_lag_entries", "Applied entries that are not in a checkpoint yet" {
        RaftCheckpointLag []
    }
    "nacre_store_queue_items", "Commands waiting for the log" {
        StoreQueueItems [] = store?.queue_items
    }
    "nacre_store_queue_bytes", "Bytes of the commands waiting for the log" {
        StoreQueueBytes [] = store?.queue_bytes
    }
    "nacre_store_read_only", "1 while a full disk prevents writes" {
        StoreReadOnly [] = store?.read_only
    }
    "nacre_store_latched", "1 after a failed write, until a restart" {
        StoreLatched [] = store?.latched
    }
    "nacre_store_log_bytes", "Size of the Raft log file in bytes" {
        StoreLogBytes [] = store?.log_file_bytes
    }
    "nacre_store_state_bytes", "Size of the checkpoint file in bytes" {
        StoreStateBytes [] = store?.state_file_bytes
    }
    "nacre_store_state_used_bytes", "Estimated bytes of the checkpoint file that hold data" {
        StoreStateUsedBytes [] = store?.state_used_bytes
    }
    "nacre_store_state_allocated_bytes", "Disk space that the checkpoint file takes, in bytes" {
        StoreStateAllocatedBytes [] = store?.state_allocated_bytes
    }
    "nacre_store_free_bytes", "Free bytes of the file system" {
        StoreFreeBytes [] = store?.free_bytes
    }
    "nacre_cluster_version", "The cluster version in effect" { ClusterVersion [] }
    "nacre_cluster_version_supported", "The highest cluster version that this binary supports" {
        ClusterVersionSupported []
    }
    "nacre_cluster_state_mismatch", "Members whose state digest differs from this node's" {
        StateMismatch []
    }
    "nacre_cluster_state_diverged", "1 if a quorum has contradicted this node's state" {
        StateDiverged []
    }
    "nacre_database_up", "1 while the external database accepts writes" {
        DatabaseUp [] = database?.accepts_writes()
    }
    "nacre_database_problems", "Problems of the external database that `nacre status` lists" {
        DatabaseProblems [] = database?.problem_count()
    }
    "nacre_pushes_pending", "Subscriptions with a newer state than was sent or acknowledged" {
        PushesPending [] = shard.pushes_waiting
    }
    "nacre_asks_under_way", "Pending requests to other cores" {
        PendingCoreRequests [] = shard.requests_in_flight
    }
    "nacre_send_backlog_bytes", "Bytes queued for clients" { SendBacklogBytes [] }
    "nacre_http_connections", "HTTP/1 connections open" { HttpConnections [] }
    "nacre_http_buffered_bytes", "Buffered bytes of requests, by part" {
        HttpHeadsHeld ["of" = "head"],
        HttpBodiesHeld ["of" = "body"],
    }
}

/// The gauges of gRPC connections, one per client module. Their sum is the connection total.
pub const CONNECTION_GAUGES: [Gauge; 6] = [
    Gauge::ConnectionsNaming,
    Gauge::ConnectionsConfig,
    Gauge::ConnectionsAi,
    Gauge::ConnectionsLock,
    Gauge::ConnectionsOther,
    Gauge::ConnectionsUnset,
];

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn assert_unique_and_grouped(entries: &[MetricDescriptor], counters: bool) {
        let mut series = HashSet::new();
        let mut families = HashSet::new();
        let mut last = "";
        for entry in entries {
            assert!(series.insert((entry.family, entry.labels)), "{entry:?} is a duplicate");
            assert!(entry.family == last || families.insert(entry.family), "{entry:?} apart");
            assert!(!counters || !entry.family.ends_with("_total"), "{entry:?}");
            last = entry.family;
        }
    }

    #[test]
    fn metric_names_are_unique_and_each_family_is_listed_contiguously() {
        assert_unique_and_grouped(&Counter::ENTRIES, true);
        assert_unique_and_grouped(&Gauge::ENTRIES, false);
        for (at, counter) in Counter::ALL.iter().enumerate() {
            assert_eq!(*counter as usize, at);
        }
    }
}
