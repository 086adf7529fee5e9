//! All counters and gauges with their exported names and labels.

/// The exported name of a counter or gauge.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    /// The metric name, without a counter's `_total` suffix. Counters named `_seconds` are stored
    /// in microseconds.
    pub family: &'static str,
    pub labels: &'static [(&'static str, &'static str)],
    pub help: &'static str,
}

macro_rules! entries {
    (
        $(#[$doc:meta])* $kind:ident:
        $($family:literal, $help:literal {
            $($id:ident [$($key:literal = $value:literal),*]),* $(,)?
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
            const ENTRIES: [Entry; Self::COUNT] = [$($( Entry {
                family: $family,
                labels: &[$(($key, $value)),*],
                help: $help,
            }, )*)*];

            pub const fn entry(self) -> Entry {
                Self::ENTRIES[self as usize]
            }
        }
    };
}

entries! {
    /// Values that only grow.
    Counter:
    "nacre_connections_accepted", "gRPC connections accepted" { Accepted [] }
    "nacre_connections_refused", "gRPC connections rejected at accept, by reason" {
        RefusedLimit ["reason" = "limit"],
        RefusedTable ["reason" = "table_full"],
        RefusedKernel ["reason" = "kernel"],
    }
    "nacre_connections_closed", "gRPC connections closed, by reason" {
        ClosedPeer ["reason" = "peer_closed"],
        ClosedReset ["reason" = "peer_reset"],
        ClosedTimedOut ["reason" = "network_timeout"],
        ClosedBacklog ["reason" = "backlog_full"],
        ClosedFailed ["reason" = "kernel_failed"],
        ClosedProtocol ["reason" = "protocol"],
        ClosedEjected ["reason" = "ejected"],
        ClosedNeverSetUp ["reason" = "never_set_up"],
        ClosedStarting ["reason" = "starting"],
        ClosedTooSlow ["reason" = "too_slow"],
        ClosedRedirected ["reason" = "redirected"],
        ClosedRevoked ["reason" = "revoked"],
        ClosedStopping ["reason" = "stopping"],
    }
    "nacre_limit_reached", "Times a limit was reached, by limit" {
        LimitConnections ["limit" = "connections"],
        LimitSubscriptions ["limit" = "subscriptions_per_connection"],
        LimitPublications ["limit" = "publications_per_connection"],
        LimitFuzzyWatches ["limit" = "fuzzy_watches_per_connection"],
        LimitFuzzyPatterns ["limit" = "fuzzy_patterns"],
        LimitFuzzyMatches ["limit" = "fuzzy_matches"],
        LimitListeners ["limit" = "listeners_per_connection"],
        LimitNotificationRepeats ["limit" = "notification_repeats"],
        LimitUnverifiedConfigs ["limit" = "unverified_configs"],
        LimitConfigPatterns ["limit" = "config_fuzzy_patterns"],
        LimitConfigMatches ["limit" = "config_fuzzy_matches"],
        LimitCoreRequests ["limit" = "asks_under_way"],
        LimitPolls ["limit" = "long_polls"],
        LimitPollReceipts ["limit" = "poll_receipts"],
        LimitLockClaims ["limit" = "locks"],
        LimitLockWaiters ["limit" = "lock_waiters"],
        LimitDelayed ["limit" = "delayed_answers"],
        LimitMessage ["limit" = "message_bytes"],
        LimitRequestBytes ["limit" = "request_bytes"],
        LimitRequestElements ["limit" = "request_elements"],
        LimitResponseBytes ["limit" = "response_bytes"],
        LimitUploads ["limit" = "unfinished_uploads"],
        LimitOpenFiles ["limit" = "open_files"],
        LimitStreams ["limit" = "streams"],
        LimitHeaderList ["limit" = "header_list"],
        LimitSendBytes ["limit" = "send_bytes"],
        LimitOperators ["limit" = "operators_at_a_time"],
        LimitListed ["limit" = "rows_of_a_list"],
        LimitHistoryIndex ["limit" = "history_index"],
        LimitSearches ["limit" = "searches"],
        LimitExports ["limit" = "exports"],
        LimitImports ["limit" = "imports"],
        LimitConfigBatch ["limit" = "config_batch"],
        LimitXdsServices ["limit" = "xds_services"],
        LimitSubscribedServices ["limit" = "subscribed_services"],
        LimitDeltaLog ["limit" = "delta_log"],
        LimitXdsResources ["limit" = "xds_resources"],
        LimitDnsNames ["limit" = "dns_names"],
        LimitDnsWaiting ["limit" = "dns_waiting"],
        LimitDnsConnections ["limit" = "dns_connections"],
        LimitChangeTimes ["limit" = "change_times"],
        LimitEventFilter ["limit" = "event_filter"],
        LimitEventReaders ["limit" = "event_readers"],
    }
    "nacre_refusals", "Requests rejected, by class" {
        RefusedUnregistered ["class" = "unregistered_connection"],
        RefusedNoHandler ["class" = "no_handler"],
        RefusedParameter ["class" = "parameter"],
        RefusedDenied ["class" = "no_right"],
        RefusedMalformed ["class" = "malformed"],
        RefusedClusterOnly ["class" = "cluster_only"],
        RefusedMethod ["class" = "unknown_method"],
        RefusedCompression ["class" = "compression"],
        RefusedDeadline ["class" = "deadline"],
    }
    "nacre_pushes", "Pushes, by outcome" {
        PushSent ["outcome" = "sent"],
        PushAcknowledged ["outcome" = "acknowledged"],
        PushFailed ["outcome" = "failed"],
        PushEmpty ["outcome" = "empty"],
    }
    "nacre_push_window_stalls", "Times that pushes of large lists or configs filled the window" {
        NamingWindowStalls ["module" = "naming"],
        ConfigWindowStalls ["module" = "config"],
    }
    "nacre_push_storm_delays", "Pushes delayed during a reconnect storm" {
        StormDelays []
    }
    "nacre_push_acknowledgement_seconds", "Total time from push to acknowledgement" {
        PushAcknowledgementMicroseconds []
    }
    "nacre_passwords", "Password checks, by outcome" {
        PasswordsRight ["outcome" = "right"],
        PasswordsWrong ["outcome" = "wrong"],
        PasswordsThrottled ["outcome" = "throttled"],
        PasswordsBusy ["outcome" = "busy"],
    }
    "nacre_passwords_shared", "Password checks that joined an identical one in progress" {
        PasswordsShared []
    }
    "nacre_auth_rejected", "Logins and tokens rejected at a limit, by reason" {
        AuthProviderQueueFull ["reason" = "provider_queue_full"],
        AuthBaselinesFull ["reason" = "baselines_full"],
    }
    "nacre_policy_questions", "Decisions of the policy service (ext_authz), by outcome" {
        PolicyAllowed ["outcome" = "allowed"],
        PolicyRefused ["outcome" = "refused"],
        PolicyRemembered ["outcome" = "remembered"],
        PolicyTimeouts ["outcome" = "no_answer"],
        PolicyBusy ["outcome" = "busy"],
    }
    "nacre_token_keys", "Token signing key reloads, by outcome" {
        TokenKeysTaken ["outcome" = "taken"],
        TokenKeysRefused ["outcome" = "refused"],
    }
    "nacre_standing_withheld", "Pushes withheld and watches cancelled for lack of permission" {
        Withheld []
    }
    "nacre_trace_overwritten", "Trace events overwritten by newer ones" {
        TraceLost []
    }
    "nacre_operator_questions", "Requests on the admin socket" { OperatorQuestions [] }
    "nacre_config_queries", "Config queries" { ConfigQueries [] }
    "nacre_config_changes", "Config changes requested, by request type" {
        ConfigPublishes ["request" = "publish"],
        ConfigRemoves ["request" = "remove"],
    }
    "nacre_config_changes_refused", "Config changes rejected, by class" {
        ConfigRefused ["class" = "decided"],
        ConfigUnready ["class" = "store"],
    }
    "nacre_config_listens", "Batch listens" { ConfigListens [] }
    "nacre_config_polls", "Long polls" { ConfigPolls [] }
    "nacre_config_notifications", "Config change notifications, by outcome" {
        ConfigNotified ["outcome" = "sent"],
        ConfigAcknowledged ["outcome" = "acknowledged"],
        ConfigNotifyFailed ["outcome" = "failed"],
        ConfigGivenUp ["outcome" = "given_up"],
        ConfigRepeated ["outcome" = "repeated"],
        ConfigWithheld ["outcome" = "withheld"],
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
    "nacre_store_commands", "Commands applied" { StoreCommands [] }
    "nacre_store_command_bytes", "Bytes of the commands applied" { StoreCommandBytes [] }
    "nacre_store_entries", "Log entries applied" { StoreEntries [] }
    "nacre_store_commits", "Durable commits to the Raft log" { StoreCommits [] }
    "nacre_store_written_bytes", "Bytes written to the store's files" { StoreWrittenBytes [] }
    "nacre_store_fsync_seconds", "Time spent in fsync" { StoreFsyncMicroseconds [] }
    "nacre_store_fsyncs", "Calls of fsync" { StoreFsyncs [] }
    "nacre_store_checkpoints", "Checkpoints written" { StoreCheckpoints [] }
    "nacre_store_checkpoint_records", "Records written by checkpoints" { StoreRecords [] }
    "nacre_store_reopened", "Times the store was reopened after a full disk" {
        StoreReopened []
    }
    "nacre_store_refused", "Commands rejected before they reached the log, by reason" {
        StoreRefusedFull ["reason" = "queue_full"],
        StoreRefusedReadOnly ["reason" = "read_only"],
        StoreRefusedLatched ["reason" = "latched"],
        StoreRefusedNoLeader ["reason" = "no_leader"],
        StoreRefusedStarting ["reason" = "starting"],
        StoreRefusedTooLarge ["reason" = "too_large"],
        StoreInterrupted ["reason" = "interrupted"],
    }
    "nacre_linearizable_reads", "Linearizable config reads, by outcome" {
        ReadsConfirmed ["outcome" = "confirmed"],
        ReadsUnconfirmed ["outcome" = "unconfirmed"],
        ReadsQueueFull ["outcome" = "queue_full"],
    }
    "nacre_read_index_rounds", "Read-index rounds; concurrent reads share one" { ReadIndexRounds [] }
    "nacre_cluster_state_checks", "Comparisons of this node's state with other members" {
        StateChecks []
    }
    "nacre_database_commands", "Commands submitted to the external database" { DatabaseCommands [] }
    "nacre_database_refused", "Commands that failed in the external database, by reason" {
        DatabaseRefusedFull ["reason" = "queue_full"],
        DatabaseRefusedAway ["reason" = "unavailable"],
        DatabaseRefusedTimeout ["reason" = "timeout"],
    }
    "nacre_database_lost", "Times the external database became unavailable" {
        DatabaseLost []
    }
    "nacre_client_detections", "Detection requests sent to idle clients" { Detections [] }
    "nacre_http2_streams", "HTTP/2 streams, by event" {
        StreamsOpened ["event" = "opened"],
        StreamsRefused ["event" = "refused"],
        StreamsResetByPeer ["event" = "reset_by_peer"],
        StreamsResetByUs ["event" = "reset_by_us"],
    }
    "nacre_http2_late_frames", "Frames for closed streams" { LateFrames [] }
    "nacre_received_bytes", "Bytes received on the gRPC port" { ReceivedBytes [] }
    "nacre_sent_bytes", "Bytes sent on the gRPC port" { SentBytes [] }
    "nacre_receives", "Chunks received on the gRPC port" { Receives [] }
    "nacre_sends", "Sends completed on the gRPC port" { Sends [] }
    "nacre_receive_buffers_short", "Receives retried because no buffer was free" {
        ReceiveBuffersShort []
    }
    "nacre_quick_acks", "Immediate acknowledgements, by outcome" {
        QuickAcks ["outcome" = "asked"],
        QuickAcksRefused ["outcome" = "refused"],
    }
    "nacre_ring_enters", "System calls made to io_uring" { Enters [] }
    "nacre_ring_completions", "Completions of io_uring requests" { Completions [] }
    "nacre_mesh_messages", "Messages sent to other cores, by lane" {
        CoreRequests ["lane" = "ask"],
        CoreReplies ["lane" = "tell"],
    }
    "nacre_core_turns", "Event loop iterations" { Turns [] }
    "nacre_core_sleeps", "Times an idle core went to sleep" {
        Sleeps ["way" = "sleep"],
        Naps ["way" = "nap"],
    }
    "nacre_core_long_turns", "Event loop iterations that took more than 5 ms of CPU" { LongTurns [] }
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
        BeatsUnhealthy ["led_to" = "unhealthy"],
        BeatsRemoved ["led_to" = "removed"],
    }
    "nacre_health_probes", "Health checks of instances, by outcome" {
        ProbesPassed ["outcome" = "passed"],
        ProbesFailed ["outcome" = "failed"],
        ProbesUnable ["outcome" = "unable"],
    }
    "nacre_health_probes_begun", "Health checks started, by protocol" {
        ProbesConnect ["how" = "tcp"],
        ProbesRequest ["how" = "http"],
        ProbesCall ["how" = "grpc"],
        ProbesQuery ["how" = "mysql"],
    }
    "nacre_health_probes_postponed", "Health checks postponed by the per-host concurrency limit" {
        ProbesPostponed []
    }
    "nacre_health_changes", "Health changes caused by health checks, by new state" {
        BecameHealthy ["to" = "healthy"],
        BecameUnhealthy ["to" = "unhealthy"],
    }
    "nacre_datagrams", "Service lists pushed over UDP, by outcome" {
        DatagramsSent ["outcome" = "sent"],
        DatagramsAcknowledged ["outcome" = "acknowledged"],
        DatagramsRefused ["outcome" = "refused"],
    }
    "nacre_xds_responses", "xDS responses sent to proxies and istiod" { XdsResponses [] }
    "nacre_xds_refused", "xDS responses rejected by proxies and istiod" { XdsRefused [] }
    "nacre_event_readers_behind", "Times an event consumer was notified of lost events" {
        EventReadersBehind []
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
        PollersGivenUp []
    }
}

entries! {
    /// Values that rise and fall. Each core sets its own share, and a scrape adds them up.
    Gauge:
    "nacre_connections", "Open gRPC connections, by the client's module (empty before the setup)" {
        ConnectionsNaming ["module" = "naming"],
        ConnectionsConfig ["module" = "config"],
        ConnectionsAi ["module" = "ai"],
        ConnectionsLock ["module" = "lock"],
        ConnectionsOther ["module" = "other"],
        ConnectionsUnset ["module" = ""],
    }
    "nacre_services", "Services listed" { Services [] }
    "nacre_instances", "Instances published" { Instances [] }
    "nacre_open_door", "1 if client authentication is disabled" { ClientAuthDisabled [] }
    "nacre_known_passwords", "Users with a well-known password" { KnownPasswords [] }
    "nacre_clock_behind_seconds", "How far the system clock is behind after a recent step back" {
        ClockBehind []
    }
    "nacre_publishers", "Clients with registered instances" { Publishers [] }
    "nacre_subscribers", "Subscriptions" { Subscribers [] }
    "nacre_fuzzy_watches", "Fuzzy watches" { FuzzyWatches [] }
    "nacre_beating_instances", "Instances kept alive by heartbeats" { HeartbeatInstances [] }
    "nacre_checked_instances", "Instances with active health checks" { Checked [] }
    "nacre_unchecked_instances", "Instances whose health is not checked, by reason" {
        UncheckedForbidden ["why" = "address_forbidden"],
        UncheckedName ["why" = "name_not_address"],
        UncheckedChecker ["why" = "unknown_checker"],
    }
    "nacre_health_probes_under_way", "Health checks in progress" { ProbesUnderWay [] }
    "nacre_health_probes_waiting", "Health checks that are due and queued" {
        ProbesWaiting []
    }
    "nacre_pollers", "Subscriptions over UDP" { Pollers [] }
    "nacre_xds_streams", "Open xDS streams of proxies and istiod" { XdsStreams [] }
    "nacre_xds_services", "Services watched for proxies and istiod" { XdsServices [] }
    "nacre_events", "Events buffered for consumers; 0 without a consumer" { Events [] }
    "nacre_dns_names", "Names in the DNS cache" { DnsNames [] }
    "nacre_http_calls", "HTTP/1 requests waiting for a shard's response" { HttpCalls [] }
    "nacre_locks_held", "Locks that are held in the cluster" { LocksHeld [] }
    "nacre_lock_waiters", "Waiters of all locks in the cluster" { LockWaiters [] }
    "nacre_locks_blocked_seconds", "Remaining wait of locks after a restore or recovery" {
        LocksBlockedSeconds []
    }
    "nacre_configs", "Configs" { Configs [] }
    "nacre_config_listeners", "Config listeners" { Listeners [] }
    "nacre_config_long_polls", "Pending long polls" { LongPolls [] }
    "nacre_config_exports", "Exports in progress" { ConfigExports [] }
    "nacre_config_fuzzy_watches", "Fuzzy watches of configs" { ConfigFuzzyWatches [] }
    "nacre_config_notifications_pending", "Pending config notifications" { NotificationsPending [] }
    "nacre_raft_leader", "1 while this node is the Raft leader and has a quorum" { RaftLeader [] }
    "nacre_raft_log_lag_entries", "Entries of the log that are not applied yet" { RaftLag [] }
    "nacre_raft_checkpoint_lag_entries", "Applied entries that are not in a checkpoint yet" {
        RaftCheckpointLag []
    }
    "nacre_store_queue_items", "Commands waiting for the log" { StoreQueueItems [] }
    "nacre_store_queue_bytes", "Bytes of the commands waiting for the log" { StoreQueueBytes [] }
    "nacre_store_read_only", "1 while a full disk prevents writes" { StoreReadOnly [] }
    "nacre_store_latched", "1 after a failed write, until a restart" { StoreLatched [] }
    "nacre_store_log_bytes", "Size of the Raft log file in bytes" { StoreLogBytes [] }
    "nacre_store_state_bytes", "Size of the checkpoint file in bytes" { StoreStateBytes [] }
    "nacre_store_free_bytes", "Free bytes of the file system" { StoreFreeBytes [] }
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
    "nacre_database_up", "1 while the external database accepts writes" { DatabaseUp [] }
    "nacre_database_problems", "Problems of the external database that `nacre status` lists" {
        DatabaseProblems []
    }
    "nacre_pushes_pending", "Subscriptions with a newer state than was sent or acknowledged" {
        PushesPending []
    }
    "nacre_asks_under_way", "Pending requests to other cores" { PendingCoreRequests [] }
    "nacre_send_backlog_bytes", "Bytes queued for clients" { SendBacklogBytes [] }
    "nacre_http_connections", "HTTP/1 connections open" { HttpConnections [] }
    "nacre_http_buffered_bytes", "Buffered bytes of requests, by part" {
        HttpHeadsHeld ["of" = "head"],
        HttpBodiesHeld ["of" = "body"],
    }
}

/// The gauges whose sum is the number of gRPC connections, by the client's module.
pub const CONNECTIONS: [Gauge; 6] = [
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

    fn check(entries: &[Entry], counters: bool) {
        let mut series = HashSet::new();
        let mut families = HashSet::new();
        let mut last = "";
        for entry in entries {
            assert!(series.insert((entry.family, entry.labels)), "{entry:?} twice");
            assert!(entry.family == last || families.insert(entry.family), "{entry:?} apart");
            assert!(!counters || !entry.family.ends_with("_total"), "{entry:?}");
            last = entry.family;
        }
    }

    #[test]
    fn names_are_unique_and_families_are_adjacent() {
        check(&Counter::ENTRIES, true);
        check(&Gauge::ENTRIES, false);
        for (at, counter) in Counter::ALL.iter().enumerate() {
            assert_eq!(*counter as usize, at);
        }
    }
}
