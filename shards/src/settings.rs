//! Settings of a shard. They are the same on every core.

use crate::config;
use crate::limits::{PUSH_WINDOW, PushWindowLimits, QueueLimits, STORM_ARRIVALS_PER_WINDOW};
use crate::naming::rules::NamingSettings;

/// Shard settings. Times are in milliseconds. The defaults are those of Nacos (`ops.md` 3).
#[derive(Debug, Clone)]
pub struct Settings {
    /// `nacre.connection.idle-ms`: after this idle time a client gets a detection request.
    pub idle_ms: u32,
    /// How long a client may take to respond to a detection request.
    pub detection_ms: u32,
    /// How long a connection may stay open without a ConnectionSetup.
    pub setup_ms: u32,
    /// How long a client may stop reading before its connection is closed.
    pub congested_ms: u32,
    /// `nacos.naming.push.pushTaskDelay`: delays every push. If unset, the first change is pushed
    /// immediately, and later ones are coalesced for up to [`Settings::push_coalesce_ms`].
    pub push_delay_ms: Option<u32>,
    /// How long a new push waits for the client to acknowledge the previous one.
    pub push_coalesce_ms: u32,
    /// Paces the fan-out of large lists and configs. The simulation uses a small window.
    pub push_window: PushWindowLimits,
    /// The sustained number of new connections per node and [`crate::limits::STORM_WINDOW_MS`] that
    /// counts as a reconnect storm. With 0, the node is always in storm mode.
    pub storm_arrivals: u64,
    /// `nacos.naming.push.pushTaskTimeout`: a push fails unless acknowledged within this time.
    pub push_timeout_ms: u32,
    /// `nacos.naming.push.pushTaskRetryDelay`: the delay before a failed push is retried.
    pub push_retry_ms: u32,
    /// At shutdown, the time between redirecting a client and closing its connection.
    pub stop_ms: u32,
    /// True in a cluster, where ephemeral instances are replicated to other nodes.
    pub has_peers: bool,
    /// True if clients may see a config before this node does: in a cluster or with an external DB.
    pub configs_may_lag: bool,
    /// Whether the server announces the AI registry's capabilities to clients.
    pub has_ai: bool,
    /// Whether changes are buffered for the timeline.
    pub records_history: bool,
    pub naming: NamingSettings,
    pub config: config::rules::ConfigSettings,
    /// Overrides [`QueueLimits::for_cores`]. The simulation uses small inter-core queues.
    pub queues: Option<QueueLimits>,
    /// A deliberately injected bug that the simulation must detect.
    #[cfg(any(test, feature = "sim"))]
    pub planted: Option<PlantedBug>,
}

/// Realistic bugs that test builds can inject, to verify that the simulation finds them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// Injected bug: a push acknowledgement discards the newer state that is waiting to be pushed.
    AckDropsDeferredPush,
    /// Injected bug: unsubscribing moves the cursor of a push fan-out that is in progress.
    UnsubscribeMovesCursor,
    /// Injected bug: a disconnected client's instances stay registered if the queue is full.
    WithdrawIsRefusable,
    /// Injected bug: a later request overtakes one that is waiting for queue capacity.
    WaitingIsOvertaken,
    /// Injected bug: a late response to a subscribe request records the subscription although the
    /// client has unsubscribed meanwhile.
    LateReplySubscribes,
    /// Injected bug: a push in flight is assumed to include a change that came later.
    PushInFlightCovers,
    /// Injected bug: one peer is sent no changes, and gets them only through digest comparison.
    DeltaIsDropped,
    /// Injected bug: slots whose digests differ from those of another node are not resent.
    RepairIsSkipped,
    /// Injected bug: late messages on a replaced link between nodes are still applied.
    OldLinkCounts,
    /// Injected bug: a redirected client's instances are removed when its connection closes.
    RedirectWithdraws,
    /// Injected bug: an unreachable member's instances expire as if the member were down.
    UnreachableIsDown,
    /// Injected bug: a member counts as reachable although the link to one of its cores is broken.
    BrokenLinkIsIgnored,
    /// Injected bug: a provider that returns with another instance counts as having only moved.
    ReplacementIsMove,
    /// Injected bug: a new subscriber shares the last build of a list instead of the next one.
    LastBuildIsShared,
    /// Injected bug: a node does not notice that its input waits, unless it stalls.
    OwnLagIsIgnored,
    /// Injected bug: members do not tell each other that they are late.
    PeerLagIsIgnored,
    /// Injected bug: a repeated HTTP registration is not replicated after a peer's tombstone.
    RepeatIsNotReplicated,
    /// Injected bug: a retention ends although its client is still registering on a late member.
    SlowReturnExpires,
    /// Injected bug: short delays excuse a client as much as an overload does.
    LatenessIsUnbounded,
    /// Injected bug: the HTTP clients of a departed node expire like its gRPC clients.
    DepartureIgnoresTimeouts,
    /// Injected bug: a heartbeat that cannot be forwarded is rejected, and no client is expected
    /// to wait for a member that hangs.
    FailedHeartbeatIsLost,
    /// Injected bug: the registrations of an address are not found in a service that has an index.
    LargeServiceIsNotSearched,
    /// Injected bug: a lock is released before its connection's proxy is known to be running.
    ProxyFreesLocks,
    /// Injected bug: the Rust SDK is expected to reconnect as promptly as the Java SDK.
    RustReturnsPromptly,
    /// Injected bug: a returning member is not told which of its former clients have stopped.
    EndingsAreForgotten,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            idle_ms: 20_000,
            detection_ms: 5_000,
            setup_ms: 20_000,
            congested_ms: 300_000,
            push_delay_ms: None,
            push_coalesce_ms: 500,
            push_window: PUSH_WINDOW,
            storm_arrivals: STORM_ARRIVALS_PER_WINDOW,
            push_timeout_ms: 5_000,
            push_retry_ms: 1_000,
            stop_ms: 1_000,
            has_peers: false,
            configs_may_lag: false,
            has_ai: false,
            records_history: false,
            naming: NamingSettings::default(),
            config: config::rules::ConfigSettings::default(),
            queues: None,
            #[cfg(any(test, feature = "sim"))]
            planted: None,
        }
    }
}

impl PlantedBug {
    pub const ALL: [Self; 25] = [
        Self::AckDropsDeferredPush,
        Self::UnsubscribeMovesCursor,
        Self::WithdrawIsRefusable,
        Self::WaitingIsOvertaken,
        Self::LateReplySubscribes,
        Self::PushInFlightCovers,
        Self::DeltaIsDropped,
        Self::RepairIsSkipped,
        Self::OldLinkCounts,
        Self::RedirectWithdraws,
        Self::UnreachableIsDown,
        Self::BrokenLinkIsIgnored,
        Self::ReplacementIsMove,
        Self::LastBuildIsShared,
        Self::OwnLagIsIgnored,
        Self::PeerLagIsIgnored,
        Self::RepeatIsNotReplicated,
        Self::SlowReturnExpires,
        Self::LatenessIsUnbounded,
        Self::DepartureIgnoresTimeouts,
        Self::FailedHeartbeatIsLost,
        Self::LargeServiceIsNotSearched,
        Self::ProxyFreesLocks,
        Self::RustReturnsPromptly,
        Self::EndingsAreForgotten,
    ];
}

impl Settings {
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn has_bug(&self, bug: PlantedBug) -> bool {
        self.planted == Some(bug)
    }

    /// Returns false: planted bugs exist only in test builds.
    #[cfg(not(any(test, feature = "sim")))]
    pub(crate) const fn has_bug(&self, _: PlantedBug) -> bool {
        false
    }
}
