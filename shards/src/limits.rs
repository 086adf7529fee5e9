//! All limits, each with its unit, the reason for its value, and what happens when it is reached.

/// Maximum requests in flight from one core, divided among the other cores. 16,384 requests of
/// about 100 bytes and as many responses of 160 bytes take 4 MiB per core. Half this value was too
/// small for sixteen connections that used all their streams. Further calls get errorCode 503 after
/// [`REJECTION_DELAY_MS`].
pub const QUEUE_REQUESTS_PER_CORE: usize = 16_384;

/// Minimum in-flight request limit per pair of cores, for machines with very many cores.
pub const QUEUE_REQUESTS_PAIR_MIN: usize = 256;

/// Delay of a response with errorCode 503, as in Nacos. Slows down clients that retry at once.
pub const REJECTION_DELAY_MS: u32 = 1_000;

/// Pushes per event-loop turn, so that a service with 100,000 subscribers does not delay others.
pub const PUSHES_PER_TURN_MAX: usize = 1_024;

/// Publications of a closed connection that are withdrawn per event-loop turn, in about 1 ms.
pub const WITHDRAWALS_PER_TURN_MAX: usize = 256;

/// Maximum filters whose encodings a view shares; the lists of further ones are rebuilt on each
/// use. The filter is the client's `clusters` text, so there can be any number of them.
pub const FILTERED_BODIES_MAX: usize = 32;

/// A view shares no further filter once its lists exceed its whole list by this many bytes.
pub const FILTERED_BYTES_MAX: usize = 4 << 20;

/// Subscriptions of one service that a fan-out processes before it moves to the next service.
pub const FAN_OUT_SLICE: usize = 128;

/// The limits of a node's push window (`home::push::window`); naming and config have one each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PushWindowLimits {
    /// Pushes of instance lists or configs above this size are paced by the push window.
    pub large_bytes: usize,
    /// Further pushes wait while at least this many payload bytes are in flight.
    pub in_flight_bytes: usize,
    /// Payload bytes after which a round of pushes ends, so that it delays other requests only
    /// briefly and congestion is detected before a connection is sent more.
    pub drain_bytes: usize,
    /// Milliseconds after which an unacknowledged push leaves the window, if acks are fast.
    pub expiry_ms: u32,
}

/// The push window limits. A push of `large_bytes` always congests its connection until it is
/// written. Even if no client acknowledges its pushes, a node sends 32 MiB per second.
pub const PUSH_WINDOW: PushWindowLimits = PushWindowLimits {
    large_bytes: 32 << 10,
    in_flight_bytes: 16 << 20,
    drain_bytes: 256 << 10,
    expiry_ms: 500,
};

/// The list sizes between which the delays of merged pushes grow from zero to their maximum.
pub const MERGE_LIST_BYTES: std::ops::Range<usize> = 16 << 10..64 << 10;

/// Time between two pushes of a large list that keeps losing instances. Nacos takes 600 to 650 ms.
pub const MERGE_INTERVAL_MS: u64 = 600;

/// Maximum delay of any change but an addition. Nacos delays it by up to 600 ms.
pub const MERGE_DELAY_MS_MAX: u64 = 550;

/// Time between two pushes of a large list that only gains instances.
pub const MERGE_ADDITIONS_MS: u64 = 1_000;

/// Maximum subscriptions checked for a due push per event-loop turn. Ten checks cost one push.
pub const VISITS_PER_TURN_MAX: usize = 8 * PUSHES_PER_TURN_MAX;

/// Timers checked in one turn; the rest waits for later turns. A check costs a tenth of a
/// microsecond, and a million clients have up to ten thousand timers due at once.
pub const TIMERS_PER_TURN_MAX: usize = 1_024;

/// Effects (messages, closed connections; about 10 µs each) after which an event-loop turn stops
/// checking timers. Otherwise, probing 100,000 clients that went idle together blocks for 0.5 s.
pub const TIMER_EFFECTS_MAX: usize = 16;

/// Capacity that reused vectors (effects, messages to other cores) keep after a burst.
pub const RETAINED_CAPACITY: usize = 256;

/// A reconnect storm is at least this many new connections of the node in each of [`STORM_WINDOWS`]
/// consecutive windows of [`STORM_WINDOW_MS`]. A few services starting up, or a burst of a few
/// thousand clients, do not sustain 500 connections a second for five seconds.
pub const STORM_ARRIVALS_PER_WINDOW: u64 = 125;
pub const STORM_WINDOW_MS: u64 = 250;
pub const STORM_WINDOWS: u64 = 20;

/// Reconnect storms are detected only for this long after the node starts. A million clients need
/// three minutes to reconnect.
pub const STORM_AFTER_START_MS: u64 = 600_000;

/// How long a change is delayed for batching during a reconnect storm. Equals the interval of the
/// Java SDK's redo task, within which a service's clients re-register.
pub const STORM_HOLD_MS: u32 = 3_000;

/// How long a reconnect storm delays a service's changes, counted from the service's first state.
/// By then its clients have reconnected and re-registered.
pub const STORM_SERVICE_PERIOD_MS: u32 = 5_000;

/// Milliseconds from the response to a first subscription to the push that repeats it: Nacos'
/// `nacos.naming.push.pushTaskDelay`. An earlier push would collide with the client's next call,
/// and the Python binding of the Rust SDK cannot receive a push while it waits for a response.
pub const FIRST_PUSH_DELAY_MS: u32 = 500;

/// Delay of the first push to a Java client that has moved to an isolated node, so that the client
/// keeps its newer list. The push is still needed if the client's first subscription had failed.
pub const OUTDATED_LIST_DELAY_MS: u32 = 120_000;

/// Maximum size of a message for any gRPC client. A larger list is not pushed, because it would
/// exceed the connection's send buffer.
pub const CLIENT_MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Interval at which a list that is too large for its subscriber is reported again.
pub const OVERSIZED_RECHECK_MS: u32 = 60_000;

/// Assumed duration of a client's reconnect, during which it may have missed changes.
pub const RECONNECT_GAP_MS: u64 = 30_000;

/// Maximum subscriptions per connection; further ones get a typed response with errorCode 503. A
/// gateway that subscribes to every service of a large company has about ten thousand.
pub const SUBSCRIPTIONS_PER_CONNECTION_MAX: u32 = 50_000;

/// Subscriptions, or listeners, of a connection that are searched for each ack without a request
/// ID. With more, such acks confirm nothing, and pushes are repeated.
pub const UNNUMBERED_ACK_SEARCH_MAX: u32 = 4_096;

/// Maximum services published per connection; high, for sync tools. Further ones get error 503.
pub const PUBLISHED_PER_CONNECTION_MAX: usize = 50_000;

/// Maximum subscriptions per core, as their index must fit in a push ID. More get errorCode 503.
pub const SUBSCRIPTIONS_PER_CORE_MAX: usize = (1 << (PUSH_INDEX_BITS - 1)) - 1;

/// Maximum services watched per core ([`crate::home::push::watcher`]). Further watches get 503.
pub const WATCHED_PER_CORE_MAX: usize = 100_000;

/// Maximum configs that one connection listens to; SDKs open one connection per 3,000. A listen
/// request that could exceed it is rejected entirely, with a typed response and errorCode 503.
pub const LISTENERS_PER_CONNECTION_MAX: usize = 50_000;

/// Configs whose first content a connection remembers. With more, it may have read any config.
pub const FIRST_READS_MAX: usize = 1_024;

/// Maximum resends of a config notification that the client acknowledges without then querying or
/// listening. After that, nothing is resent until the client queries or listens again.
pub const NOTIFICATION_REPEATS_MAX: u8 = 4;

/// Delay from a client's ack of a config notification to its first resend. Doubles each time.
pub const NOTIFICATION_REPEAT_MS: u32 = 1_000;

/// Maximum listeners per core, as their index must fit in a push ID. More get errorCode 503.
pub const LISTENERS_PER_CORE_MAX: usize = (1 << (PUSH_INDEX_BITS - 1)) - 2;

/// Maximum long polls held open per core. Each uses one of the core's 16,384 HTTP connections; the
/// rest stay free for other requests. Further polls are counted and get 503 after a second.
pub const POLLS_PER_CORE_MAX: usize = 15_872;

/// Maximum configs in all long polls of one core: 60 per poll on average, about 100 bytes each.
/// Further polls get 503 after a second.
pub const POLL_KEYS_PER_CORE_MAX: usize = 1 << 20;

/// Maximum milliseconds for which a long poll is held open, whatever timeout it requests. A client
/// that has vanished is only detected when the response is written.
pub const POLL_MS_MAX: u32 = 600_000;

/// How long after a config change its long polls are tracked for `--wait`. A client that does not
/// poll again may have exited, so it must not count as outdated forever.
pub const POLL_RECEIPT_MS: u64 = 300_000;

/// Maximum recent config changes whose long polls a core tracks, and maximum delivery receipts (150
/// bytes per change, address and tag). Beyond either, the oldest changes are evicted and counted.
pub const POLL_RECEIPT_CHANGES_MAX: usize = 4_096;
pub const POLL_RECEIPTS_MAX: usize = 32_768;

/// Maximum long polls completed per turn. Each wakes a task that runs for about 20 µs before the
/// next turn, so 15,000 complete within a second and other requests wait only milliseconds.
pub const POLLS_PER_TURN_MAX: usize = 256;

/// How long listen responses wait for one round of checking that this node's configs are current;
/// also the retry interval. A response waits for two rounds at most, and SDKs wait 3 s for it.
pub const VERIFY_WAIT_MS: u32 = 500;

/// Maximum configs in one core's listen responses that wait until the configs are verified as
/// current. Further responses are sent immediately, and notifications follow.
pub const DEFERRED_CONTEXTS_PER_CORE_MAX: usize = 16_384;

/// Maximum configs that a verification round names individually. With more, it verifies all.
pub const CONFIGS_PER_ROUND_MAX: usize = 4_096;

/// Maximum deletion notices per fuzzy-watching connection that wait until the deletion is verified.
/// The client's next synchronisation finds any further deletions.
pub const UNVERIFIED_NAMES_PER_CONNECTION_MAX: usize = FUZZY_DELIVERIES_PER_CONNECTION_MAX / 2;

/// Config table slots that a fuzzy watch scans per event-loop turn. With 100,000 configs, that is
/// about 6,000 names and 0.3 ms.
pub const SCAN_SLOTS_PER_TURN: u32 = 256;

/// Maximum bytes of a beta publish's address list, as in Nacos' schema. Longer ones are rejected.
pub const GRAY_EXPRESSION_BYTES_MAX: usize = 65_535;

/// Maximum items of an atomic batch, which is applied in one step. Larger batches get status 413.
pub const BATCH_ITEMS_MAX: usize = 1_000;

/// Maximum bytes of an encoded batch, the largest Raft command. Larger batches get status 413.
pub const BATCH_BYTES_MAX: usize = 12 << 20;

/// Maximum length of the name of a config sync source. Longer names are rejected.
pub const SOURCE_BYTES_MAX: usize = 512;

/// Maximum sync sources with a baseline (last applied MD5) per config. A new source evicts the
/// oldest non-owner. Applying a batch depends on this, so a change needs a new cluster version.
pub const BASELINES_PER_CONFIG_MAX: usize = 8;

/// Maximum entries in the `config apply` log of one sync source; a new entry evicts the oldest.
/// Applying a batch depends on this value, so changing it needs a new cluster version.
pub const APPLIES_PER_SOURCE_MAX: usize = 128;

/// Maximum length of the group name or source revision that `config apply` stores in its log.
pub const APPLY_TEXT_BYTES_MAX: usize = 256;

/// Maximum concurrent queries for client metrics per core. Further queries get status 503.
pub const CLIENT_QUERIES_MAX: usize = 16;

/// Maximum clients per address and core that a metrics query includes; the rest are omitted.
pub const QUERIED_CLIENTS_MAX: usize = 256;

/// Milliseconds that a client has to respond to a metrics query, as in Nacos.
pub const CLIENT_QUERY_TIMEOUT_MS: u64 = 1_000;

/// Maximum bytes of a client's metrics response (Java: a few hundred). Longer ones are dropped.
pub const CLIENT_QUERY_BYTES_MAX: usize = 64 * 1_024;

/// Bits of a push id that identify the subscription or listener. The other 37 of 63 bits count the
/// connection's pushes.
pub const PUSH_INDEX_BITS: u32 = 26;

/// Maximum fuzzy watches per connection, thrice a Nacos node's default. More get errorCode 503.
pub const FUZZY_WATCHES_PER_CONNECTION_MAX: usize = 64;

/// Maximum fuzzy watch patterns per core and module, since every added or removed name is matched
/// against all of them. Further patterns get the same error as for the per-namespace limit.
pub const FUZZY_PATTERNS_PER_CORE_MAX: usize = 4_096;

/// Maximum queued or unacknowledged fuzzy watch messages per connection; 20 patterns of 500 names
/// need 1,000. A connection with more is closed as too slow, and catches up after reconnecting.
pub const FUZZY_DELIVERIES_PER_CONNECTION_MAX: usize = 4_096;

/// Names per batch in the initial synchronisation of a fuzzy watch, as in Nacos.
pub const FUZZY_BATCH_NAMES: usize = 10;

/// Maximum stored bytes of a client's connection setup (version, tenant, labels, abilities); about
/// 200 are typical. The excess is dropped, and the connection is still served.
pub const PROFILE_BYTES_MAX: usize = 4_096;

/// Maximum length of the `clientIp` in a connection setup request. Longer values are ignored.
pub const CLIENT_IP_BYTES_MAX: usize = 128;

const _: () = assert!(FAN_OUT_SLICE <= PUSHES_PER_TURN_MAX, "a turn reaches several services");
/// Maximum bytes of a service's instance list. Further instances stay published but are not listed.
/// Clients cannot receive a list this large anyway: their message limit is 10 MiB.
pub const VIEW_BYTES_MAX: usize = 1 << 30;

/// Maximum size of the `clusters` filter, which is stored with each subscription. Enough for a
/// hundred full-length names. Longer filters are rejected.
pub const CLUSTERS_BYTES_MAX: usize = 8_192;

/// Maximum size of a fuzzy watch pattern: the longest names at three bytes per character, plus
/// wildcards. Longer patterns are rejected.
pub const FUZZY_PATTERN_BYTES_MAX: usize = 4_096;

/// Maximum size of a `ServiceListResponse`, equal to the SDKs' gRPC message limit. Larger pages are
/// rejected with the advice to reduce the page size.
pub const LIST_BYTES_MAX: usize = 10 * 1_024 * 1_024;

/// Maximum pages of service names that a directory core caches. A further one evicts the least
/// recently read. Their JSON counts against the node's list cache.
pub const NAME_PAGES_MAX: usize = 16;

/// Smaller pages are encoded for each reader, in a few microseconds.
pub const NAME_PAGE_ITEMS_MIN: usize = 256;

/// Time after its last read at which a cached page is dropped.
pub const NAME_PAGE_IDLE_MS: u64 = 10_000;

/// Maximum service changes sent to one home core per event-loop turn, so that a burst does not
/// delay requests. Each change may build an instance list (about 1 µs for ten instances).
pub const CHANGES_PER_TURN_MAX: usize = 1_024;

/// Rebuilds of a service's instance list pause for [`CHANGE_PACE_MS`] per this many instances. A
/// running fan-out also compresses each version, which takes about 1 ms for them.
pub const CHANGE_PACE_INSTANCES: usize = 256;
pub const CHANGE_PACE_MS: u64 = 8;

/// Maximum pause between two rebuilds of a service's instance list. Equals Nacos' push delay.
pub const CHANGE_PACE_MS_MAX: u64 = 500;

/// Maximum subscribe requests that wait at an owner core for the next build of their lists. A
/// further one builds its list immediately, so that they never fill the queue between two cores.
pub const SUBSCRIBERS_WAITING_MAX: usize = QUEUE_REQUESTS_PAIR_MIN / 2;

/// Maximum empty services checked per tick. If 64,000 services become empty at once, 64 ticks clean
/// them up, each in well under a millisecond.
pub const CLEANED_PER_TICK_MAX: usize = 1_024;

/// Publications after which one step of a purge of a departed node's instances ends.
pub const PURGE_VISITS_MAX: usize = 4_096;

/// Between writes of the `instances` file, a core records changes for up to a quarter of its
/// publications, but at least this many. If there are more, the next write is a full snapshot.
pub const UNSAVED_CHANGES_MIN: usize = 4_096;

/// Number of recent change timestamps (8 bytes each) that a home core keeps to measure push
/// latency. An acknowledgement whose change was evicted is counted, not measured.
pub const CHANGE_TIMES_MAX: usize = 16_384;

/// Maximum heartbeat-based instances per core, each with about 150 bytes of overhead. Further
/// registrations are rejected with 503.
pub const HEARTBEATS_PER_CORE_MAX: usize = 4_194_304;

/// Maximum health-checked instances per core, each with about 150 bytes of overhead. Further
/// instances are not checked and keep their health status.
pub const CHECKED_PER_CORE_MAX: usize = 1_048_576;

/// Maximum services with changed health checks processed per tick; each takes a few microseconds.
pub const CHECK_CHANGES_PER_TICK_MAX: usize = 256;

/// Maximum concurrent health checks per core; further ones are queued. Each uses a file descriptor
/// and a few kilobytes of memory, for half a second at most.
pub const CHECKS_IN_FLIGHT_MAX: usize = 512;

/// Maximum concurrent health checks per core and target host; further checks are retried shortly. A
/// host with a thousand registered ports must not be flooded, nor block all checks if it hangs.
pub const CHECKS_PER_HOST_MAX: usize = 32;

/// Maximum concurrent health checks of host names per core; further ones are retried shortly. They
/// count as one host, because their addresses are not known in advance.
pub const CHECKS_BY_NAME_MAX: usize = 64;

/// Maximum concurrent opt-in checks per core; further ones are retried shortly. Each may take
/// five seconds, so the limit leaves capacity for other kinds of checks.
pub const OPT_IN_CHECKS_IN_FLIGHT_MAX: usize = CHECKS_IN_FLIGHT_MAX / 2;

/// Maximum health checks started per turn. Each takes about 10 system calls, or 20 µs.
pub const CHECKS_STARTED_MAX: usize = 64;

/// Maximum commands from an owner core's health checks and cleaners that wait for queue capacity.
/// When the limit is reached, health changes are rejected and cleaners retry later.
pub const PROPOSALS_WAITING_MAX: usize = 256;

/// Maximum queued Raft proposals sent per event-loop turn, as client calls use the same queue.
pub const PROPOSALS_PER_DRAIN_MAX: usize = 16;

/// Maximum number of health changes in one Raft command, which then takes about 64 KiB.
pub const HEALTH_CHANGES_MAX: usize = 1_024;

/// Maximum instance overrides that one cleanup command removes. The next scan removes the rest.
pub const OVERRIDE_REMOVALS_MAX: usize = 1_024;

/// How long an operator's hold, which disables a mirrored Nacos instance, outlasts the mirror.
pub const HOLD_RETENTION_MS: u64 = 24 * 3_600_000;

/// Maximum size of a service's metadata and selector, ample for a map of 1,024 characters. Larger
/// values are rejected with 400.
pub const SERVICE_TEXT_BYTES_MAX: usize = 16_384;

/// Maximum UDP subscriptions (1.x client, service) per core. Further clients get no pushes and rely
/// on polling.
pub const POLLERS_PER_CORE_MAX: usize = 65_536;

/// Maximum stored bytes of a 1.x client's user agent, such as `Nacos-Java-Client:v1.4.8`.
pub const AGENT_BYTES_MAX: usize = 64;

/// Maximum datagrams sent per event-loop turn. Each takes a system call of about 5 µs.
pub const DATAGRAMS_PER_TURN_MAX: usize = 64;

/// Maximum unacknowledged UDP pushes to one 1.x client. Its subscription is then removed until it
/// sends another HTTP request, which bounds the traffic to a spoofed address.
pub const DATAGRAMS_UNACKNOWLEDGED_MAX: u8 = 4;

/// Maximum uncompressed bytes of an instance list that is pushed over UDP. The list is compressed
/// to fit the UDP payload limit of 65,507 bytes.
pub const DATAGRAM_LIST_BYTES_MAX: usize = 1_048_576;

/// Ring buffers in a core's push trace. Topics are assigned by hash, so a busy topic overwrites
/// only the events of the topics that share its ring.
pub const TRACE_RINGS: usize = 128;

/// Events per ring buffer of the push trace; the oldest is overwritten. A push and its outcome are
/// two events of 40 bytes each. All rings of a core take up to 640 KiB.
pub const TRACE_RING_EVENTS: usize = 128;

/// Maximum rows per response to an inspection query, which then takes about 0.1 ms of a core.
pub const INSPECTION_ROWS_MAX: usize = 256;

/// Maximum HTTP instances whose origin a core remembers. A rollout's heartbeats refresh them.
pub const ORIGINS_PER_CORE_MAX: usize = 20_000;

/// Maximum signals of clients that a core keeps for rollouts, and for how long it reports each.
pub const SIGNALS_PER_CORE_MAX: usize = 4_096;
pub const SIGNAL_MS: u64 = 15_000;

/// Maximum records visited per response to an inspection query, whether they match or not.
pub const INSPECTION_VISITS_MAX: usize = 2_048;

/// Changes of instances, and of configs, that a core buffers for the timeline. Further ones are
/// dropped, and show as a gap.
pub const HISTORY_PENDING_MAX: usize = 65_536;

/// Changes that a core records in a burst, and per millisecond after that.
pub const HISTORY_BURST_MAX: u64 = 200_000;
pub const HISTORY_PER_MS: u64 = 2;

/// Changes of one instance that are recorded per window. No crash loop is that fast.
pub const HISTORY_REPEATS_MAX: u8 = 60;
pub const HISTORY_WINDOW_MS: u64 = 60_000;

/// Instances that a core counts for the timeline in one turn.
pub const HISTORY_LEVEL_VISITS_MAX: usize = 4_096;

/// Listeners of one change whose hosts a core notes. Further ones are only counted.
pub const HISTORY_LISTENERS_MAX: usize = 2_048;

/// Services whose departed subscribers a core remembers.
pub const HISTORY_EXITS_MAX: usize = 10_000;

/// How long a core remembers an exit. Detecting a failed provider may take this long.
pub const HISTORY_EXIT_MS: u64 = 60_000;

/// Subscribers of one service that a core names, or remembers after they have left.
pub const HISTORY_NAMES_MAX: usize = 20;

/// A service still counts as used for this long after its last subscriber has left, because the
/// same fault may have hit the subscriber first.
pub const HISTORY_UNSUBSCRIBED_MS: u64 = 15_000;

/// Hosts of listeners, and of departing providers, that a core buffers for the timeline.
pub const HISTORY_CLIENTS_MAX: usize = 16_384;

/// Maximum records visited in one search for a client by ID or address, which takes about 0.1 ms.
pub const CLIENT_SEARCH_VISITS_MAX: usize = 32_768;

pub const PUSHES_SHOWN_MAX: usize = 8;

/// Maximum events (about 200 bytes each) and bytes in a core's event journal, which exists only
/// while it has a reader. The oldest are overwritten, and readers that missed them are notified.
pub const JOURNAL_EVENTS_MAX: usize = 16_384;
pub const JOURNAL_BYTES_MAX: usize = 4 << 20;

/// Maximum bytes of events per reply to a journal reader, unless a single event is larger. gRPC
/// clients accept messages of up to 4 MiB.
pub const JOURNAL_PAGE_BYTES_MAX: usize = 1 << 20;

/// Maximum readers waiting for an event of one journal. Further ones are rejected with 503.
pub const JOURNAL_READERS_MAX: usize = 64;

/// How long a read of the event journal waits for events. The empty reply then lets the reader
/// advance its position and check that its client is still connected.
pub const JOURNAL_HOLD_MS: u64 = 15_000;

/// Maximum wait of a core for a change in another core's service names. After that the waiting core
/// gets an empty reply, and checks whether it still needs the names.
pub const LIST_HOLD_MS: u64 = 15_000;

/// Milliseconds for which an event journal without readers is kept, in case a reader reconnects.
pub const JOURNAL_RETENTION_MS: u64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueLimits {
    /// Requests from one core to another that await a reply.
    pub requests_max: usize,
    /// The part of `requests_max` reserved for mandatory requests, such as disconnects.
    pub requests_reserved: usize,
    /// Maximum change notifications waiting in the queue that they share with responses.
    pub changes_max: usize,
}

impl QueueLimits {
    pub const fn for_cores(cores: usize) -> Self {
        let share = QUEUE_REQUESTS_PER_CORE / cores;
        let requests_max =
            if share < QUEUE_REQUESTS_PAIR_MIN { QUEUE_REQUESTS_PAIR_MIN } else { share };
        Self { requests_max, requests_reserved: requests_max / 4, changes_max: requests_max / 4 }
    }

    pub const fn request_capacity(self) -> usize {
        self.requests_max
    }

    /// Capacity of the queue of responses and changes; each request in flight reserves one entry.
    pub const fn reply_capacity(self) -> usize {
        self.requests_max + self.changes_max
    }
}

/// Maximum changed publications per core that are queued for other nodes. Further changes are
/// dropped, and the next digest comparison repairs them.
pub const DISTRO_CHANGES_MAX: usize = 100_000;

/// Milliseconds between comparisons of digests with other nodes, while there are no changes.
pub const DISTRO_COMPARE_MS: u64 = 3_000;

/// Milliseconds for which a node keeps the tombstone of an address that an HTTP client has
/// deregistered. By then any stale copy on another node has timed out for lack of heartbeats.
pub const TOMBSTONE_TTL_MS: u64 = 60_000;

/// Maximum back-to-back repairs of a peer's data; further ones wait for the next digest comparison.
pub const CONSECUTIVE_REPAIRS_MAX: u32 = 10;

/// Maximum forwarded calls per core that await another node's response. Further calls are executed
/// locally, so two nodes hold the client's instance for a while.
pub const FORWARDED_CALLS_MAX: usize = 10_000;

/// Maximum bytes of changes that are batched into one message to another node.
pub const DISTRO_BATCH_BYTES_MAX: usize = 1 << 20;

/// Maximum bytes of changes queued for one other node. On overflow the changes are dropped, and the
/// service slots whose digests differ are sent again.
pub const FEED_BYTES_MAX: usize = 32 << 20;

/// The instances of a down node's clients are dropped this long after the node's last message. By
/// then its clients have registered with another node, which takes seconds.
pub const DISTRO_EXPIRY_MS: u64 = 15_000;

/// After this many milliseconds without a message from a node, others take over its HTTP clients.
/// Longer than [`DISTRO_COMPARE_MS`], so that an idle node does not time out.
pub const MEMBER_TIMEOUT_MS: u64 = 5_000;

pub const HELLO_RETRY_MS: u64 = 100;

/// Maximum peer IDs. Each process run of another node holds one until its publications expire.
pub const PEERS_MAX: u8 = 255;

/// How long a starting node waits for the instances of a connected or down member before it starts
/// serving without them.
pub const INITIAL_SYNC_WAIT_MS: u64 = 5_000;

/// Milliseconds after which a starting node asks its peers to relay the instances of any member
/// that has not sent its own.
pub const RELAY_REQUEST_DELAY_MS: u64 = 1_000;

/// Default of `nacre.naming.unreachable-retention-ms`; Nacos keeps a peer's clients equally long.
pub const UNREACHABLE_RETENTION_MS: u64 = 180_000;

/// Period after a client has replaced its retained instance, in which a disconnect counts as a
/// redirect. An SDK that loses its old connection while it reconnects does so a second time.
pub const SECOND_RECONNECT_MS: u64 = 5_000;

/// Connections of a proxy that end within this time have ended together. It is also how long the
/// instances of a client behind a proxy stay listed after its exit.
pub const PROXY_WINDOW_MS: u64 = 150;

/// This many connections that end together always count as a restart of their proxy. A large proxy
/// needs longer than [`PROXY_WINDOW_MS`] to close most of its connections.
pub const PROXY_RESTART_CLOSES: u32 = 500;

/// Maximum proxies whose restarts are detected. The clients of further ones count as direct.
pub const PROXIES_MAX: usize = 256;

/// Time after which a reconnected peer counts as synchronized, even if slot digests still differ.
pub const SYNC_MS_MAX: u64 = 10_000;

/// Maximum peer incarnations (process runs) whose instances are retained during a partition.
/// Further ones expire as usual, so that a peer in a restart loop cannot exhaust [`PEERS_MAX`].
pub const SENDERS_RETAINED_MAX: usize = 192;

/// Milliseconds that a naming or lock client has to acknowledge a redirect to another node (as in
/// Nacos). The client then has the same time again to close its connection.
pub const REDIRECT_TIMEOUT_MS: u32 = 3_000;

/// Milliseconds after a redirect that the client may ignore, during which a disconnect counts as a
/// move to another node. The Java SDK tries each of its servers for 3 s. It is renewed while a
/// member is late.
pub const OPTIONAL_REDIRECT_MS: u32 = 10_000;

/// Maximum slots that a core inspects to choose clients for rebalancing, which takes a few
/// milliseconds. It is also the most clients that a core redirects in one round.
pub const REBALANCE_SAMPLES_MAX: u64 = 8_192;

/// Milliseconds after it has connected, in which a naming client of the Go SDK is sent no redirect.
/// If it must leave, it is disconnected after [`REDIRECT_TIMEOUT_MS`].
pub const EARLY_REDIRECT_MS: u32 = 30_000;

/// Milliseconds until a client is forced to reconnect after its token was rejected on a register or
/// subscribe request. The reconnect makes the client retry the request.
pub const REJECTED_RECONNECT_MS: u64 = 10_000;

pub const LOCK_OWNER_BYTES_MAX: usize = 256;

pub use nacre_proto::lock::{LOCK_LEASE_MS_DEFAULT, LOCK_LEASE_MS_MAX, LOCK_NAME_BYTES_MAX};

/// Maximum lock holders and waiters per cluster. Bounds the scans for listings and disconnects.
pub const LOCK_CLAIMS_MAX: u32 = 100_000;

/// Maximum number of waiters per lock. Each acquisition scans all of them.
pub const LOCK_WAITERS_MAX: u32 = 1_024;
