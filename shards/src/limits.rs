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

/// Filtered bodies cached per service and core. The filter is the client's `clusters` text, so
/// there can be any number; further ones are built for each use.
pub const FILTERED_BODIES_MAX: usize = 16;

/// Maximum bytes of a service's cached filtered bodies. Further ones are built for each use.
pub const FILTERED_BYTES_MAX: usize = 4 << 20;

/// Subscriptions of one service that are processed consecutively before the next service.
pub const FAN_OUT_SLICE: usize = 128;

/// The limits of a core's push window (`home::push::window`); naming and config have one each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PushWindowLimits {
    /// Lists and configs above this size are paced by the window.
    pub large_bytes: usize,
    /// Further pushes wait while at least this many payload bytes are in flight.
    pub in_flight_bytes: usize,
    /// Payload bytes after which a drain ends, so that it delays other requests only briefly and
    /// congestion is detected before a connection is sent more.
    pub drain_bytes: usize,
    /// Milliseconds after which an unconfirmed push leaves the window, if confirmations are fast.
    pub expiry_ms: u32,
}

/// The push window limits. `large_bytes` is a size that always congests a connection until it is
/// written. Even if no client confirms its pushes, a core sends 32 MiB per second.
pub const PUSH_WINDOW: PushWindowLimits = PushWindowLimits {
    large_bytes: 32 << 10,
    in_flight_bytes: 16 << 20,
    drain_bytes: 256 << 10,
    expiry_ms: 500,
};

/// Maximum subscriptions checked per event loop iteration. A check costs a tenth of a push.
pub const VISITS_PER_TURN_MAX: usize = 8 * PUSHES_PER_TURN_MAX;

/// Timers checked in one turn; the rest waits for later turns. A check costs a tenth of a
/// microsecond, and a million clients have up to ten thousand timers due at once.
pub const TIMERS_PER_TURN_MAX: usize = 1_024;

/// Effects (messages, closed connections) after which a turn stops checking timers; each costs some
/// 10 µs. Without this limit, a hundred thousand clients that went idle together got their
/// detection requests in one turn, which blocked all other requests for half a second.
pub const TIMER_EFFECTS_MAX: usize = 16;

/// Capacity that reused vectors (effects, messages to other cores) keep after a burst.
pub const RETAINED_CAPACITY: usize = 256;

/// A reconnect storm is at least this many setups on one core, in each of [`STORM_WINDOWS`]
/// consecutive windows of [`STORM_WINDOW_MS`]. A few services starting up, or a burst of a few
/// thousand clients, do not sustain 500 setups a second for five seconds.
pub const STORM_ARRIVALS_PER_WINDOW: u64 = 125;
pub const STORM_WINDOW_MS: u64 = 250;
pub const STORM_WINDOWS: u64 = 20;

/// Reconnect storms are detected only for this long after the node starts. A million clients need
/// three minutes to reconnect.
pub const STORM_AFTER_START_MS: u64 = 600_000;

/// How long a change is delayed for batching during a reconnect storm. Equals the interval of the
/// Java SDK's redo task, within which a service's clients re-register.
pub const STORM_HOLD_MS: u32 = 3_000;

/// How long a reconnect storm delays a service's changes, counted from its first state. By then its
/// clients have reconnected and re-registered.
pub const STORM_SERVICE_PERIOD_MS: u32 = 5_000;

/// Milliseconds from the response to a first subscription to the push that repeats it: Nacos'
/// `nacos.naming.push.pushTaskDelay`. An earlier push would collide with the client's next call,
/// and the Python binding of the Rust SDK cannot receive a push while it waits for a response.
pub const FIRST_PUSH_DELAY_MS: u32 = 500;

/// Delay of the first push to a Java client that has moved to an isolated node, so that it keeps
/// its newer list. The push cannot be omitted: if its first subscription failed, it has no list.
pub const OUTDATED_LIST_DELAY_MS: u32 = 120_000;

/// Assumed duration of a client's reconnect, during which it may have missed changes.
pub const RECONNECT_GAP_MS: u64 = 30_000;

/// Subscriptions of one connection. A gateway that subscribes to every service of a large company
/// has some ten thousand. Beyond it: rejected with a typed response, errorCode 503.
pub const SUBSCRIPTIONS_PER_CONNECTION_MAX: u32 = 50_000;

/// Services published by one connection; high because of sync tools. Further ones get error 503.
pub const PUBLISHED_PER_CONNECTION_MAX: usize = 50_000;

/// Subscriptions per core, since their index must fit in a push id. Further ones get errorCode 503.
pub const SUBSCRIPTIONS_PER_CORE_MAX: usize = (1 << (PUSH_INDEX_BITS - 1)) - 1;

/// Maximum services watched per core ([`crate::home::push::watcher`]). Further watches get 503.
pub const WATCHED_PER_CORE_MAX: usize = 100_000;

/// Maximum configs that one connection listens to; SDKs open one connection per 3,000. A listen
/// request that could exceed it is rejected entirely, with a typed response and errorCode 503.
pub const LISTENERS_PER_CONNECTION_MAX: usize = 50_000;

/// Maximum repetitions of a config notification that is acknowledged but not followed by a query or
/// listen. After that, notifications are not repeated until the client queries or listens again.
pub const NOTIFICATION_REPEATS_MAX: u8 = 4;

/// Delay from the ack of a config notification to its first repetition. Doubles each time.
pub const NOTIFICATION_REPEAT_MS: u32 = 1_000;

/// Listeners per core, since their index must fit in a push id. Further ones get errorCode 503.
pub const LISTENERS_PER_CORE_MAX: usize = (1 << (PUSH_INDEX_BITS - 1)) - 2;

/// Long polls held open on one core. Each uses one of its 16,384 HTTP connections; the rest stays
/// free for other requests. Beyond it: 503 after a second, and counted.
pub const POLLS_PER_CORE_MAX: usize = 15_872;

/// Maximum configs in all long polls of one core: 60 per poll on average, about 100 bytes each.
/// Further polls get 503 after a second.
pub const POLL_KEYS_PER_CORE_MAX: usize = 1 << 20;

/// Milliseconds a poll is held open at most, whatever timeout it requests. A client that has
/// vanished is only detected when the response is written.
pub const POLL_MS_MAX: u32 = 600_000;

/// How long after a config change its long polls are tracked for `--wait`. A client that does not
/// poll again may have exited, so it must not count as outdated forever.
pub const POLL_RECEIPT_MS: u64 = 300_000;

/// Maximum recent changes whose polls one core tracks, and receipts (one per change, address and
/// tag; about 150 bytes). Beyond either limit, the oldest changes are evicted and counted.
pub const POLL_RECEIPT_CHANGES_MAX: usize = 4_096;
pub const POLL_RECEIPTS_MAX: usize = 32_768;

/// Maximum long polls completed per turn. Each wakes a task that runs for about 20 µs before the
/// next turn, so 15,000 complete within a second and other requests wait only milliseconds.
pub const POLLS_PER_TURN_MAX: usize = 256;

/// How long listen responses wait for one round of config verification, and the retry interval of
/// failed rounds. A response waits for two rounds at most, and SDKs wait 3 s for it.
pub const VERIFY_WAIT_MS: u32 = 500;

/// Configs in the listen responses that wait for a verification round on one core. Further
/// responses are sent immediately, and notifications follow.
pub const DEFERRED_CONTEXTS_PER_CORE_MAX: usize = 16_384;

/// Maximum configs named in one verification round. With more, the round verifies all configs.
pub const CONFIGS_PER_ROUND_MAX: usize = 4_096;

/// Maximum fuzzy watch deletions per connection that wait for a verification round. The client's
/// next synchronisation finds the rest.
pub const UNVERIFIED_NAMES_PER_CONNECTION_MAX: usize = FUZZY_DELIVERIES_PER_CONNECTION_MAX / 2;

/// Slots of the config tables that one turn scans for a fuzzy watch: some 6,000 names at 100,000
/// configs, about 0.3 ms.
pub const SCAN_SLOTS_PER_TURN: u32 = 256;

/// Bytes of a beta publish's address list: the size of Nacos' column. Longer ones are rejected.
pub const GRAY_EXPRESSION_BYTES_MAX: usize = 65_535;

/// Items of an atomic batch, which the Raft core applies in one turn. More are rejected with 413.
pub const BATCH_ITEMS_MAX: usize = 1_000;

/// Bytes of an encoded batch: the largest Raft command. More are rejected with 413.
pub const BATCH_BYTES_MAX: usize = 12 << 20;

/// Maximum length of a config source's name. Longer ones are rejected.
pub const SOURCE_BYTES_MAX: usize = 512;

/// Maximum sources with a baseline for one config. A new source evicts the oldest one that is not
/// the owner. Applying a batch depends on this value, so changing it needs a new cluster version.
pub const BASELINES_PER_CONFIG_MAX: usize = 8;

/// Maximum entries in one source's apply log. A new entry evicts the oldest. Applying a batch
/// depends on this value, so changing it needs a new cluster version.
pub const APPLIES_PER_SOURCE_MAX: usize = 128;

/// Maximum length of the group or the revision that `config apply` records.
pub const APPLY_TEXT_BYTES_MAX: usize = 256;

/// Metrics queries in progress on one core; each waits for clients. Beyond it: 503.
pub const CLIENT_QUERIES_MAX: usize = 16;

/// Clients of one address and core that one metrics query includes. Further ones are left out.
pub const QUERIED_CLIENTS_MAX: usize = 256;

/// Milliseconds clients have to respond to a metrics query, as in Nacos.
pub const CLIENT_QUERY_TIMEOUT_MS: u64 = 1_000;

/// Bytes of a client's metrics response; Java's has a few hundred. Longer ones are dropped.
pub const CLIENT_QUERY_BYTES_MAX: usize = 64 * 1_024;

/// Bits of a push id that identify the subscription or listener. The other 37 of 63 bits count the
/// connection's pushes.
pub const PUSH_INDEX_BITS: u32 = 26;

/// Fuzzy watches of one connection: three times the default limit of a whole Nacos node. Beyond it:
/// errorCode 503.
pub const FUZZY_WATCHES_PER_CONNECTION_MAX: usize = 64;

/// Fuzzy watch patterns of all namespaces on one core, in each module; every added or removed name
/// is matched with all of them. Beyond it: rejected like a pattern over the namespace's limit.
pub const FUZZY_PATTERNS_PER_CORE_MAX: usize = 4_096;

/// Fuzzy watch messages of one connection that are waiting or unacknowledged. 20 patterns of 500
/// names, ten a message, are 1,000. Beyond it the connection is closed as too slow; after it has
/// reconnected, the client gets the difference.
pub const FUZZY_DELIVERIES_PER_CONNECTION_MAX: usize = 4_096;

/// Names in one batch of a fuzzy watch's first synchronisation, as in Nacos.
pub const FUZZY_BATCH_NAMES: usize = 10;

/// Maximum bytes stored of one setup (version, tenant, labels, abilities). About 200 are typical.
/// The rest is dropped, and the connection is still served.
pub const PROFILE_BYTES_MAX: usize = 4_096;

/// Maximum length of a setup's `clientIp`. Longer values are ignored.
pub const CLIENT_IP_BYTES_MAX: usize = 128;

const _: () = assert!(FAN_OUT_SLICE <= PUSHES_PER_TURN_MAX, "a turn reaches several services");
/// Bytes of one service's list. A client receives at most 10 MiB in a message, so no client can
/// receive a list of this size. Instances beyond it are left out of views, but stay published.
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

/// Maximum service changes sent to one home core per turn. Each may build a service's list (about 1
/// µs for ten instances), and a burst of changes must not delay the requests behind it.
pub const CHANGES_PER_TURN_MAX: usize = 1_024;

/// Rebuilds of a service's list are 1 ms apart per this many instances; smaller services have no
/// pause. A build costs about 0.1 µs per instance, so a service of any size takes a few percent of
/// its core however often it changes.
pub const CHANGE_PACE_INSTANCES: usize = 256;

/// Maximum pause between two builds of a service's list. Equals Nacos' delay before each push.
pub const CHANGE_PACE_MS_MAX: u64 = 500;

/// Empty services checked in one tick. If 64,000 services become empty at once, 64 ticks clean them
/// up, each in well under a millisecond.
pub const CLEANED_PER_TICK_MAX: usize = 1_024;

/// Lower bound of the limit on changes that a core records between two writes of the `instances`
/// file; the limit is a quarter of its publications. Beyond it the next write is a full snapshot.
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

/// Services with changed health checks that one tick processes: some microseconds each.
pub const CHECK_CHANGES_PER_TICK_MAX: usize = 256;

/// Health checks in progress from one core. Each uses a file descriptor and some kilobytes of task
/// and socket, for half a second at most. Further ones are queued.
pub const CHECKS_IN_FLIGHT_MAX: usize = 512;

/// Concurrent health checks per core and target address. A client that registers a thousand ports
/// of one host must not flood that host, nor use up all checks while the host hangs. Further ones
/// are retried a moment later.
pub const CHECKS_PER_HOST_MAX: usize = 32;

/// Concurrent gRPC health checks per core. Each may take five seconds, so they leave room for
/// the others. Further ones are retried a moment later.
pub const GRPC_CHECKS_IN_FLIGHT_MAX: usize = CHECKS_IN_FLIGHT_MAX / 2;

/// Maximum health checks started per turn. Each takes about 10 system calls, or 20 µs.
pub const CHECKS_STARTED_MAX: usize = 64;

/// Commands of one owner core's health checks and cleaners that wait for queue capacity. Beyond it,
/// health changes are rejected, and cleaners retry later.
pub const PROPOSALS_WAITING_MAX: usize = 256;

/// Maximum queued proposals sent per event loop iteration. Client calls share the queue.
pub const PROPOSALS_PER_DRAIN_MAX: usize = 16;

/// Maximum number of health changes in one Raft command (about 64 KiB).
pub const HEALTH_CHANGES_MAX: usize = 1_024;

/// Instance overrides that one command removes. The next scan removes the rest.
pub const OVERRIDE_REMOVALS_MAX: usize = 1_024;

/// How long an operator's hold on a mirrored Nacos instance is kept after the mirror has expired.
pub const HOLD_RETENTION_MS: u64 = 24 * 3_600_000;

/// Maximum size of a service's metadata and selector, ample for a map of 1,024 characters. Larger
/// values are rejected with 400.
pub const SERVICE_TEXT_BYTES_MAX: usize = 16_384;

/// Maximum UDP subscriptions (1.x client, service) per core. Further clients get no pushes and rely
/// on polling.
pub const POLLERS_PER_CORE_MAX: usize = 65_536;

/// Stored bytes of a poller's user agent, such as `Nacos-Java-Client:v1.4.8`. Excess is truncated.
pub const AGENT_BYTES_MAX: usize = 64;

/// Maximum datagrams sent per event loop iteration. Each takes a system call of about 5 µs.
pub const DATAGRAMS_PER_TURN_MAX: usize = 64;

/// Maximum unacknowledged datagrams to one poller. The poller is then removed until its client
/// sends another HTTP request, which bounds the traffic to a spoofed address.
pub const DATAGRAMS_UNACKNOWLEDGED_MAX: u8 = 4;

/// Bytes of a service's list that may be sent by datagram. The largest UDP payload is 65,507 bytes,
/// but the list is compressed.
pub const DATAGRAM_LIST_BYTES_MAX: usize = 1_048_576;

/// Ring buffers in a core's push trace. Topics are assigned by hash, so a busy topic overwrites
/// only the events of the topics that share its ring.
pub const TRACE_RINGS: usize = 128;

/// Events in one ring buffer; the oldest is overwritten. A push and its outcome are two events. 40
/// bytes each, 640 KiB a core when all rings are full.
pub const TRACE_RING_EVENTS: usize = 128;

/// Rows in one response to an inspection query: some 0.1 ms of a core's time.
pub const INSPECTION_ROWS_MAX: usize = 256;

/// Records visited for one response to an inspection query, whether they become rows or not.
pub const INSPECTION_VISITS_MAX: usize = 2_048;

/// Records visited in one search for a client by its id or address: two integer comparisons each,
/// some 0.1 ms.
pub const CLIENT_SEARCH_VISITS_MAX: usize = 32_768;

/// Maximum recent pushes shown per subscriber.
pub const PUSHES_SHOWN_MAX: usize = 8;

/// Events (about 200 bytes each) and bytes in one core's journal, which exists only while it has a
/// reader. The oldest events are overwritten, and readers that missed them are notified.
pub const JOURNAL_EVENTS_MAX: usize = 16_384;
pub const JOURNAL_BYTES_MAX: usize = 4 << 20;

/// Bytes of events in one reply to a reader, unless a single one is larger: gRPC clients accept
/// messages of 4 MiB.
pub const JOURNAL_PAGE_BYTES_MAX: usize = 1 << 20;

/// Readers of one journal that wait for an event. Further ones are rejected with 503.
pub const JOURNAL_READERS_MAX: usize = 64;

/// How long a journal read waits for events. The empty reply then lets the reader advance its
/// position and check that its own client is still connected.
pub const JOURNAL_HOLD_MS: u64 = 15_000;

/// Maximum time that a core waits for a change of another core's service names. It then gets an
/// empty reply, and checks whether it still needs the names.
pub const LIST_HOLD_MS: u64 = 15_000;

/// Milliseconds for which a journal without readers is kept, for a reader that reconnects.
pub const JOURNAL_RETENTION_MS: u64 = 60_000;

/// The sizes of the bounded queues between two cores, in both directions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueLimits {
    /// Requests from one core to another that await a reply.
    pub requests_max: usize,
    /// The part of `requests_max` reserved for mandatory requests, such as disconnects.
    pub requests_reserved: usize,
    /// Changes waiting in the queue that also carries the responses.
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

    /// Capacity of the queue that carries responses and changes. Every request in flight has
    /// capacity reserved for its response.
    pub const fn reply_capacity(self) -> usize {
        self.requests_max + self.changes_max
    }
}

/// Changed publications of one core that are queued for other nodes. Further changes are dropped,
/// and the next digest comparison repairs them.
pub const DISTRO_CHANGES_MAX: usize = 100_000;

/// Milliseconds between comparisons of digests with other nodes, while there are no changes.
pub const DISTRO_COMPARE_MS: u64 = 3_000;

/// Milliseconds for which a node keeps the tombstone of an address that an HTTP client has
/// deregistered. By then a stale copy on another node has missed its heartbeats.
pub const TOMBSTONE_TTL_MS: u64 = 60_000;

/// Maximum back-to-back repairs of one node; further ones wait for the next regular comparison.
pub const CONSECUTIVE_REPAIRS_MAX: u32 = 10;

/// Forwarded calls of one core that await another node's response. Beyond it they are executed
/// locally, and two nodes hold the client's instance for a while.
pub const FORWARDED_CALLS_MAX: usize = 10_000;

/// Maximum publications of a service that a registration searches for a departed node's instance at
/// the same address. In larger services that instance stays until the node's publications expire,
/// and is listed alongside the new one if they differ.
pub const REPLACEMENT_SCAN_MAX: usize = 1_000;

/// Bytes of changes that are batched into one message to another node.
pub const DISTRO_BATCH_BYTES_MAX: usize = 1 << 20;

/// Bytes of changes that may wait to be sent to one node. Beyond it they are dropped, and the slots
/// that differ are sent again.
pub const FEED_BYTES_MAX: usize = 32 << 20;

/// Milliseconds without a message from a node that is down after which its clients' instances are
/// dropped. Clients connect elsewhere and register again within seconds.
pub const DISTRO_EXPIRY_MS: u64 = 15_000;

/// Milliseconds without a message from a node after which others take over its HTTP clients.
/// Longer than [`DISTRO_COMPARE_MS`], so that an idle node does not time out.
pub const MEMBER_TIMEOUT_MS: u64 = 5_000;

/// Milliseconds between connection attempts to an unreachable node.
pub const HELLO_RETRY_MS: u64 = 100;

/// Maximum peer ids. Each incarnation of another node holds one until its publications expire.
pub const PEERS_MAX: u8 = 255;

/// How long a starting node waits for the instances of a member that is connected or down, before
/// it serves without them.
pub const INITIAL_SYNC_WAIT_MS: u64 = 5_000;

/// Milliseconds after which a starting node asks its peers to relay the instances of members that
/// have sent nothing.
pub const RELAY_REQUEST_DELAY_MS: u64 = 1_000;

/// Default of `nacre.naming.unreachable-retention-ms`: Nacos' expiry of another node's clients.
pub const UNREACHABLE_RETENTION_MS: u64 = 180_000;

/// Minimum retention of a disconnected Python SDK's instances. The SDK notices a closed connection
/// within 5 s and retries registrations every 30 s, so this covers three attempts.
pub const SLOW_REDO_MS: u64 = 120_000;

/// Grace period after the Python SDK re-registers, in which a disconnect does not remove the
/// instance. Several of its tasks reconnect after a failure, each replacing the connection.
pub const SLOW_RECONNECT_MS: u64 = 5_000;

/// Time after which a reconnected peer counts as synchronized, even if slot digests still differ.
pub const SYNC_MS_MAX: u64 = 10_000;

/// Maximum peer incarnations whose instances are retained during a partition. Beyond it they expire
/// as usual, so that a peer in a restart loop does not use up [`PEERS_MAX`].
pub const SENDERS_RETAINED_MAX: usize = 192;

/// Milliseconds that a naming or lock client of a cluster has to acknowledge a redirect, and again
/// to close its connection. Nacos' timeout for the acknowledgement.
pub const REDIRECT_TIMEOUT_MS: u32 = 3_000;

/// Milliseconds after an optional redirect in which a disconnect counts as a move to another node.
/// The Java SDK tries each of its servers for 3 s.
pub const OPTIONAL_REDIRECT_MS: u32 = 10_000;

/// Milliseconds after which a client whose token was rejected on a register or subscribe is made
/// to reconnect, so that it retries.
pub const REJECTED_RECONNECT_MS: u64 = 10_000;

pub const LOCK_OWNER_BYTES_MAX: usize = 256;

pub use nacre_proto::lock::{LOCK_LEASE_MS_DEFAULT, LOCK_LEASE_MS_MAX, LOCK_NAME_BYTES_MAX};

/// Maximum lock holders and waiters per cluster. Bounds the scans for listings and disconnects.
pub const LOCK_CLAIMS_MAX: u32 = 100_000;

/// Maximum number of waiters per lock. Each acquisition scans all of them.
pub const LOCK_WAITERS_MAX: u32 = 1_024;

/// Length of a process stall after which clients may have failed over: SDK requests time out after
/// 3 s, and one may have been in flight when the stall began.
pub const FAILOVER_STALL_MS: u64 = 2_500;

/// Period after a stall of [`FAILOVER_STALL_MS`] in which a disconnect counts as a failover.
pub const STALL_WINDOW_MS: u64 = 5_000;
