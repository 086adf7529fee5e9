//! Inspection queries from operator tools and the HTTP API, and their responses.

pub mod clients;
pub mod health;

use crate::config::md5::Md5;
use crate::counts::ShardMetrics;
use crate::key::{ConfigKey, ConnKey, ServiceKey};
use crate::limits::INSPECTION_ROWS_MAX;
use crate::message::checked_call::InstanceAddr;
use crate::message::event::{EventPage, EventsRequest};
use crate::naming::host::Host;

#[derive(Debug, Clone, PartialEq)]
pub enum Inspection {
    Counts,
    /// One service owned by this core. The reply is `Services`, with at most one row.
    Service {
        service: ServiceKey,
    },
    /// Services owned by this core, starting at this slot.
    Services {
        from: u32,
        filter: RowFilter,
    },
    /// Instances owned by this core, starting at `from`: (service slot, instance index).
    Instances {
        from: (u32, u32),
        filter: InstanceFilter,
    },
    /// Clients connected to this core, starting at this slot.
    Clients {
        from: u32,
        filter: RowFilter,
    },
    /// For each service, the number of subscribers connected to this core.
    SubscriberCounts {
        services: Vec<ServiceKey>,
    },
    /// For each config, the number of listeners and long polls on this core.
    ListenerCounts {
        configs: Vec<ConfigKey>,
    },
    /// The subscribers of a topic with their recent pushes, starting at this position.
    SubscriberTrace {
        topic: Topic,
        from: u32,
    },
    /// This core's long poll counts since each recent change of a config.
    PollReceipts {
        config: ConfigKey,
    },
    /// This core's connections with their setup data from slot `from` on, or the one with `id`.
    Connections {
        id: Option<Box<str>>,
        from: u32,
    },
    /// The health sources of these instances of a service that this core owns. `from`: the
    /// publisher to start at.
    Health {
        service: ServiceKey,
        addresses: Vec<InstanceAddr>,
        from: u32,
    },
    /// The ids of these connections, in the same order. Empty where a connection is gone.
    Ids {
        conns: Vec<ConnKey>,
    },
    /// Services published by a connection of this core, starting at this position.
    Published {
        conn: ConnKey,
        from: u32,
    },
    /// A connection's subscriptions, starting at record `from`, or at the first if `None`.
    Subscribed {
        conn: ConnKey,
        from: Option<u32>,
    },
    /// The configs a connection listens to, starting at record `from`, or at the first if `None`.
    Listened {
        conn: ConnKey,
        from: Option<u32>,
    },
    /// The instances that a connection publishes for these services, which this core owns.
    Publications {
        conn: ConnKey,
        services: Vec<ServiceKey>,
        at: clients::Cursor,
    },
    /// The publishers of a service that this core owns.
    Publishers {
        service: ServiceKey,
        at: clients::Cursor,
    },
    /// Publications and polls of this core's connectionless clients, optionally of one address.
    Addresses {
        address: Option<clients::Address>,
        at: clients::Cursor,
    },
    /// Subscribers on this core: its connections, then pollers of services it owns.
    SubscriberRows {
        filter: clients::ServiceFilter,
        at: clients::Cursor,
        rows: usize,
    },
    /// The number of rows that `SubscriberRows` returns in total.
    CountSubscribers {
        filter: clients::ServiceFilter,
        at: clients::Cursor,
    },
    /// Changes of services owned by this core. The reply is deferred until there are some, for at
    /// most [`crate::limits::JOURNAL_HOLD_MS`].
    Events(EventsRequest),
    /// Cancels the [`Inspection::Events`] with the same waiter.
    CancelEvents,
    /// Waits until this core's service names change after change number `after`, for at most
    /// [`crate::limits::LIST_HOLD_MS`]. With `None`, returns the current number.
    ListChange {
        after: Option<u64>,
    },
    /// Cancels the [`Inspection::ListChange`] with the same waiter.
    CancelListChange,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct RowFilter {
    pub namespace: Option<String>,
    /// Only rows whose name contains this text. For a client, its id, address and application are
    /// searched, ignoring case.
    pub text: String,
    /// Only congested clients, to which nothing is pushed.
    pub congested: bool,
    /// Only services with an unhealthy instance, no enabled one, or subscribers but no instances.
    pub degraded: bool,
    /// Maximum number of rows; capped at [`INSPECTION_ROWS_MAX`].
    pub limit: usize,
}

impl RowFilter {
    pub(crate) fn limit(&self) -> usize {
        self.limit.min(INSPECTION_ROWS_MAX)
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct InstanceFilter {
    pub namespace: Option<String>,
    /// The service name without group; matches in every group.
    pub service: Option<String>,
}

/// The service or config that clients subscribe to.
#[derive(Debug, Clone, PartialEq)]
pub enum Topic {
    Service(ServiceKey),
    Config(ConfigKey),
}

/// The response to the [`Inspection`] with the same name, unless a variant says otherwise.
#[derive(Debug, Clone, PartialEq)]
pub enum InspectionReply {
    Counts(Box<ShardMetrics>),
    /// A page of services. `next` is the cursor of the next page, or `None` at the end.
    Services {
        rows: Vec<ServiceRow>,
        next: Option<u32>,
    },
    /// Instances by service. A service with many is split over several responses.
    Instances {
        rows: Vec<(ServiceKey, Vec<Host>)>,
        next: Option<(u32, u32)>,
    },
    Clients {
        rows: Vec<ClientRow>,
        next: Option<u32>,
    },
    /// The reply to `SubscriberCounts` or `ListenerCounts`, in the order of the query.
    Numbers(Vec<u32>),
    Events(EventPage),
    ListChange(u64),
    SubscriberTrace(Box<TopicTrace>),
    PollReceipts(Vec<PollReceipt>),
    Connections {
        rows: Vec<clients::ConnectionRow>,
        next: Option<u32>,
    },
    /// Connection ids in query order, each with the time of its last activity in Unix ms.
    Ids(Vec<(String, u64)>),
    /// Health sources, each with the index of its instance in the query.
    Health {
        found: Vec<(usize, health::HealthSource)>,
        next: Option<u32>,
    },
    Published {
        services: Vec<ServiceKey>,
        next: Option<u32>,
    },
    /// Configs, each with the MD5 of the client's copy.
    Listened {
        rows: Vec<(ConfigKey, Option<Md5>)>,
        next: Option<u32>,
    },
    /// The reply to `Publications` and `Publishers`.
    Publishers {
        rows: Vec<clients::PublisherRow>,
        next: Option<clients::Cursor>,
    },
    Addresses {
        rows: Vec<clients::AddressRow>,
        next: Option<clients::Cursor>,
    },
    /// The reply to `Subscribed` and `SubscriberRows`.
    SubscriberRows {
        rows: Vec<clients::SubscriberRow>,
        next: Option<clients::Cursor>,
    },
    Count {
        count: u64,
        next: Option<clients::Cursor>,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct ServiceRow {
    pub service: ServiceKey,
    pub instances: u32,
    pub healthy: u32,
    pub any_enabled: bool,
    /// At least one instance is healthy and enabled, with a weight above 0.
    pub any_available: bool,
    pub publishers: u32,
    pub revision: u64,
    pub persistent: bool,
    /// Whether service lists include it: it has or had a publisher, or was created explicitly.
    pub listed: bool,
    /// True if any core of this node has subscribers of the service.
    pub watched: bool,
    /// The number of connectionless clients that poll the service on this node.
    pub pollers: u32,
    pub protect_threshold: f32,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ClientRow {
    pub id: String,
    pub ip: String,
    /// `version`, `app`, `module` and `tenant` are empty before the setup.
    pub version: Box<str>,
    pub app: Box<str>,
    pub module: &'static str,
    pub tenant: Box<str>,
    pub publishes: u32,
    pub subscribes: u32,
    pub listens: u32,
    pub idle_ms: u64,
    /// True if the client's unread output exceeds the limit, so that nothing is pushed.
    pub congested: bool,
}

/// The subscribers of a topic on one home core, with their recent pushes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TopicTrace {
    /// Revision of the latest state known here. 0 if there is none, and for configs.
    pub revision: u64,
    pub subscribers: Vec<SubscriberTrace>,
    /// The number of long polls waiting for the config. Long polls are not traced.
    pub polls: usize,
    pub next: Option<u32>,
    /// Pushes to clients that have disconnected, each with the timestamp part of its connection ID.
    /// Set only in the first response.
    pub disconnected: Vec<(u64, PushTrace)>,
    /// Number of events overwritten in the ring buffer that this topic shares with others.
    pub overwritten: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct SubscriberTrace {
    pub id: String,
    pub ip: String,
    pub app: Box<str>,
    /// The last revision sent in a response or push. 0 if there is none, and for configs.
    pub revision: u64,
    /// Listeners only: the MD5 of the client's copy.
    pub md5: Option<Md5>,
    /// Listeners only: the MD5 of the variant that the client's address, tag and labels select.
    pub served: Option<Md5>,
    pub stage: PushStage,
    /// Whether a newer state is held back until the current push is acknowledged.
    pub held: bool,
    /// Whether the connection is congested, so that nothing is pushed to it.
    pub congested: bool,
    /// The latest pushes, oldest first.
    pub pushes: Vec<PushTrace>,
}

/// Delivery counts of one config change, for the long polls of one address and tag on one core.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PollReceipt {
    pub ip: Box<str>,
    pub tag: Box<str>,
    /// Identifies the config variant that these clients are served; equal on all nodes.
    pub version: u64,
    /// The time at which the core learned of the change, in Unix ms.
    pub changed_ms: u64,
    /// Number of clients whose pending long poll was completed by the change.
    pub notified: u32,
    /// Number of clients that have polled again with the new content.
    pub returned: u32,
    /// Number of waiting polls that have the current content. Zero, except for the latest change.
    pub held: u32,
    pub has_outdated_poll: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushStage {
    /// The subscribe request is waiting for the owner core's response.
    Requested,
    /// Nothing was pushed yet; the client has the state from the response.
    Responded,
    /// The last push was acknowledged, or its acknowledgement is no longer awaited.
    Settled,
    /// A push was sent and not acknowledged. It fails at this time, Unix ms.
    Waiting { until_ms: u64 },
    /// A push failed or is delayed. It is sent at this time, Unix ms.
    Scheduled { at_ms: u64 },
    /// The user has lost the read permission.
    Withheld,
}

/// One push, or the response to a subscribe request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PushTrace {
    pub unix_ms: u64,
    /// 0 for messages without a revision.
    pub revision: u64,
    pub outcome: PushOutcome,
    /// Milliseconds from the push to the outcome.
    pub after_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushOutcome {
    /// The entry is the response to a subscribe request, which needs no acknowledgement.
    Response,
    /// The outcome is not known yet, or no acknowledgement is expected.
    None,
    Acknowledged,
    Rejected,
    TimedOut,
}
