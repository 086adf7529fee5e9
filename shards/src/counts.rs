//! Counters and totals of one core, for the metrics.

use crate::health::check::CheckCounters;

/// Counters of rejected calls, by reason. Never reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RejectionCounters {
    /// Error 300: the node is starting.
    pub starting: u64,
    /// Error 301: the connection has not been set up.
    pub unregistered: u64,
    /// Error 502: the body is not a valid request.
    pub malformed: u64,
    /// Rejected by the naming module's validation (parameter check, illegal arguments).
    pub invalid: u64,
    /// Error 403: permission denied.
    pub denied: u64,
    /// Error −401: the connection is not a naming client.
    pub not_naming: u64,
    /// Error 503: too many requests in flight to the owner core.
    pub queue_full: u64,
    /// Error 503: [`crate::limits::SUBSCRIPTIONS_PER_CONNECTION_MAX`] or the core's limit was hit.
    pub subscriptions: u64,
    /// Error 503: [`crate::limits::PUBLISHED_PER_CONNECTION_MAX`] was reached.
    pub published: u64,
    /// Error 503: [`crate::limits::FUZZY_WATCHES_PER_CONNECTION_MAX`] was reached.
    pub fuzzy_watches: u64,
}

/// Connections closed by this server, by reason. Never reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CloseCounters {
    pub ejected: u64,
    pub never_set_up: u64,
    pub starting: u64,
    pub too_slow: u64,
    pub redirected: u64,
    pub revoked: u64,
    pub stopping: u64,
}

/// Counters of pushes to subscribers or of notifications to listeners. Never reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DeliveryCounters {
    pub sent: u64,
    pub acknowledged: u64,
    /// Deliveries that timed out or got a negative acknowledgement.
    pub failed: u64,
    /// Changes merged into a later push because the previous push was still unacknowledged.
    pub coalesced: u64,
    /// Times that the push window became full.
    pub window_stalls: u64,
}

/// Counters of the config module. Never reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConfigCounters {
    pub queries: u64,
    /// Config publish commands that were proposed; `removes` counts the proposed removals.
    pub publishes: u64,
    pub removes: u64,
    pub listens: u64,
    pub notifications: DeliveryCounters,
    /// Connections closed because a notification failed too often.
    pub retries_exhausted: u64,
    /// Notifications resent because the client acknowledged them but did not query or listen again.
    pub repeated: u64,
    /// Notifications not sent again because of [`crate::limits::NOTIFICATION_REPEATS_MAX`].
    pub repeats_exhausted: u64,
    /// Listeners, polls and fuzzy watches that got no result, because this node could not confirm
    /// in time that its configs are up to date.
    pub withheld: u64,
    /// Overflows of [`crate::limits::DEFERRED_CONTEXTS_PER_CORE_MAX`],
    /// [`crate::limits::UNVERIFIED_NAMES_PER_CONNECTION_MAX`] or
    /// [`crate::limits::CONFIGS_PER_ROUND_MAX`] while verifying that configs are up to date.
    pub verify_overflows: u64,
    /// Reads that were not remembered because of [`crate::limits::FIRST_READS_MAX`].
    pub reads_forgotten: u64,
    /// Proposals rejected at apply time: CAS mismatch, capacity limit or gray variant limit.
    pub rejected: u64,
    /// Proposals that failed to commit (disk error, no leader, full queue); error 503.
    pub commit_failures: u64,
    /// Listeners rejected (503) by [`crate::limits::LISTENERS_PER_CONNECTION_MAX`] or a core limit.
    pub listeners_rejected: u64,
    /// Long polls, completed immediately or held open.
    pub polls: u64,
    /// Polls rejected (503) by [`crate::limits::POLLS_PER_CORE_MAX`] or `POLL_KEYS_PER_CORE_MAX`.
    pub polls_rejected: u64,
    /// Fuzzy watches that got error 50310 (too many patterns) and 50311 (too many matches).
    pub patterns_rejected: u64,
    pub match_overflows: u64,
}

/// Counters of a core's client connections (its `HomeState`). Never reset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Established connections per module, in the order of
    /// [`crate::message::profile::Module::ALL`].
    pub modules: [u64; 5],
    /// The services that the connections publish: one per connection and service.
    pub published: u64,
    pub pushes: DeliveryCounters,
    pub pushes_empty: u64,
    /// Milliseconds from sending a push to its acknowledgement: the sum and the maximum.
    pub push_ack_ms_sum: u64,
    pub push_ack_ms_max: u64,
    /// Changes and initial pushes that were delayed because of a reconnect storm.
    pub storm_delays: u64,
    /// Changes of large lists whose push was delayed, to be merged with later ones.
    pub merge_delays: u64,
    /// New revisions that were not pushed, because they list the same instances.
    pub unchanged_lists: u64,
    /// Pushes and notifications withheld, and fuzzy watches ended, for lack of permission.
    pub withheld: u64,
    pub fuzzy_pushes: u64,
    /// Liveness probes (detection requests) sent to idle clients.
    pub detections: u64,
    /// Connections whose instances were retained because their proxy restarted.
    pub retained_for_proxies: u64,
    /// Connections that ended without a request since the node was last late.
    pub lost_through_lateness: u64,
    /// Connections of proxies beyond [`crate::limits::PROXIES_MAX`].
    pub untracked_proxies: u64,
    pub configs: ConfigCounters,
    pub rejections: RejectionCounters,
    pub closes: CloseCounters,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ServiceCounts {
    /// Services in the table, including those that only have subscribers.
    pub services: usize,
    /// Publications: one per (connection, service).
    pub publications: usize,
    pub instances: usize,
    /// Those of them that stay listed while their clients are expected to reconnect.
    pub retained: usize,
    /// The instances that have been waiting for their clients for over 3 min.
    pub retained_too_long: usize,
    pub persistent: usize,
    /// Linked services in use by clients, and how many of them currently fall back to a source.
    pub linked: usize,
    pub fallbacks: usize,
    /// Service names in the namespaces whose name directory is on this core.
    pub names: usize,
    /// Fuzzy watch patterns in the namespaces whose name directory is on this core.
    pub patterns: usize,
    /// Instances that are kept alive by heartbeats.
    pub heartbeats: usize,
    /// Subscriptions of polling clients.
    pub pollers: usize,
    /// Instances that missed heartbeats: `timed_out` became unhealthy, `expired` were removed.
    pub timed_out: u64,
    pub expired: u64,
    /// Totals of UDP pushes sent and acknowledged, and of pollers dropped for missing acks.
    pub datagrams: u64,
    pub datagrams_acknowledged: u64,
    pub pollers_dropped: u64,
    /// Subscribe requests that waited for the next build of their list.
    pub subscribers_delayed: u64,
    /// Lists that were built early, because too many subscribe requests waited.
    pub subscriber_overflows: u64,
    pub forwarded: ForwardedCalls,
    /// Events in the journal, which exists only while it has a reader.
    pub events: usize,
    /// Totals of event journal readers that were rejected, and of those that missed events.
    pub readers_rejected: u64,
    pub readers_behind: u64,
}

/// Calls of HTTP clients that were forwarded to other nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ForwardedCalls {
    pub on_links: u64,
    pub on_control_connection: u64,
}

/// The metrics of one shard. Read about ten times a second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShardMetrics {
    /// Open connections, set up or not.
    pub connections: usize,
    /// Distinct client profiles among the connections.
    pub profiles: usize,
    pub subscriptions: usize,
    /// Services that have subscribers on this core.
    pub watched: usize,
    /// Fuzzy-watch patterns for services.
    pub patterns: usize,
    /// Listeners (one per connection and config), and the distinct configs that they listen to.
    pub listeners: usize,
    pub listened_configs: usize,
    pub polls: usize,
    /// Long-poll delivery records evicted because of [`crate::limits::POLL_RECEIPTS_MAX`].
    pub poll_receipts_evicted: u64,
    /// Signals evicted because of [`crate::limits::SIGNALS_PER_CORE_MAX`].
    pub signals_evicted: u64,
    pub config_patterns: usize,
    /// Pending notifications to single listeners, plus configs whose listeners are being notified.
    pub notifications_waiting: usize,
    /// Pending pushes to single subscribers, plus services that are being pushed to all of theirs.
    pub pushes_waiting: usize,
    /// Trace events overwritten since the start.
    pub trace_lost: u64,
    pub requests_in_flight: usize,
    pub requests_queued: usize,
    /// Counters of the core's client connections, and their number by module.
    pub home: Counters,
    /// Totals of the services that this core owns.
    pub owner: ServiceCounts,
    pub checks: CheckCounters,
}

impl ShardMetrics {
    /// The sum of the clients' [work](crate::home::conns::connection::Connection::work).
    pub fn client_work(&self) -> u64 {
        let clients: u64 = self.home.modules.iter().sum();
        clients + self.home.published + (self.subscriptions + self.listeners) as u64
    }
}
