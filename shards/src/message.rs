//! The input of a shard, and the messages between cores.
//!
//! A [`CoreRequest`] goes from one core to another. A [`CoreReply`] is its response, or an
//! unsolicited notice. The contract between a client's home core and a service's owner core:
//! - Every [`CoreRequest`] gets exactly one response ([`CoreReply::is_response`]). So a home core
//!   that limits its requests in flight can never overflow the queue that brings the responses.
//! - Responses and notices from an owner to a home core arrive in the order sent.
//! - The owner keeps a `ViewChanged` as a dirty bit until the queue has capacity.

pub mod body;
pub mod call;
pub mod checked_call;
pub mod config;
pub mod effect;
pub mod event;
pub mod inspection;
pub mod lock;
pub mod profile;
pub mod reset;
pub mod result;
pub mod waiter;

use crate::auth::{Denial, Subject};
use crate::budget::BudgetRejection;
use crate::distro;
use crate::durable::answer::{CommandReply as Decision, CommitError};
use crate::durable::query::StateQuery;
use crate::durable::state::{ConfigChange, Removal};
use crate::health::check::{ProbeId, ProbeOutcome};
use crate::key::{ConnKey, Core, ServiceKey};
use crate::message::body::Body;
use crate::message::call::Call;
use crate::message::checked_call::CheckedCall;
use crate::message::config::MetricsQuery;
use crate::message::inspection::Inspection;
use crate::message::lock::{LockCall, LockReply};
use crate::message::reset::Redirect;
use crate::message::waiter::{Purpose, QueryPurpose, Waiter};
use crate::naming::fuzzy::{NameChange, Watch};
use crate::naming::host::Publication;
use crate::naming::view::{Filter, View, ViewLease};
use bytes::Bytes;
use nacre_proto::link::ConnectionSetupRequest;
use nacre_proto::request::{Kind, Request};
use std::net::SocketAddr;
use std::sync::Arc;

/// One input event of a shard. Its strings borrow from the received bytes.
#[derive(Debug)]
pub enum Message<'a> {
    /// The node has finished starting, and now accepts connection setup requests from SDKs.
    Started,
    /// The node is stopping: its clients are redirected to `targets`, and disconnects no longer
    /// change service lists.
    Stopping {
        targets: Vec<reset::Target>,
    },
    /// A connection was accepted. `id_ms` is the unique timestamp in its connection id.
    Connected {
        conn: ConnKey,
        peer: SocketAddr,
        id_ms: u64,
    },
    /// A trusted proxy has named the client of a connection, before any of that client's data.
    Proxied {
        conn: ConnKey,
        client: SocketAddr,
    },
    /// Replaces `Disconnected` if the transport knows more about the end of the connection.
    Ended {
        conn: ConnKey,
        ending: Ending,
    },
    /// The peer has closed the socket without notice.
    Disconnected {
        conn: ConnKey,
    },
    /// The first message on the bidirectional stream. `client_ip` is from the payload's metadata.
    Setup {
        conn: ConnKey,
        client_ip: &'a str,
        setup: ConnectionSetupRequest<'a>,
    },
    /// A unary call of a type that has a handler (`grpc-protocol.md` 4). `request` is the parsed
    /// body, the parser's error text, or `None` if the body is JSON null. `app` and `tag` are the
    /// payload's `app` and `Vipserver-Tag` headers.
    Call {
        conn: ConnKey,
        stream: u32,
        app: Option<&'a str>,
        tag: Option<&'a str>,
        /// The authenticated user, if the call is a durable write or lists services.
        author: Option<Box<str>>,
        request: Result<Option<Request<'a>>, String>,
    },
    /// A parsed unary call whose user lacks the permission. It is rejected after the checks that
    /// the node has started and the connection is registered.
    Denied {
        conn: ConnKey,
        stream: u32,
        kind: Kind,
        denial: Denial,
    },
    /// Identifies the authenticated user of the next call, which creates a long-lived subscription.
    SubscriberIdentity {
        conn: ConnKey,
        user: &'a Subject,
    },
    /// Identifies the authenticated user of the next call, which registers ephemeral instances.
    PublisherIdentity {
        conn: ConnKey,
        user: &'a Subject,
    },
    /// The client sent a request that the I/O layer handled itself; this resets its idle time.
    Activity {
        conn: ConnKey,
    },
    /// The client uses a generic gRPC service, such as health checking, which needs no setup.
    SetupNotRequired {
        conn: ConnKey,
    },
    ServerCheck {
        conn: ConnKey,
        stream: u32,
    },
    /// A client's response to a push. Only the id and `result_code == 200` matter.
    Ack {
        conn: ConnKey,
        request_id: u64,
        accepted: bool,
    },
    /// A response that lacks the push's id. It confirms the oldest open push of its kind.
    AckWithoutId {
        conn: ConnKey,
        kind: PushKind,
        accepted: bool,
    },
    /// A client's full JSON response to the metrics query of a [`CoreRequest::QueryClients`].
    Metrics {
        conn: ConnKey,
        request_id: u64,
        json: &'a [u8],
    },
    /// The connection became congested (its unread output exceeds the limit) or has recovered. It
    /// gets no pushes while congested, and the latest state on recovery.
    Congested {
        conn: ConnKey,
        congested: bool,
    },
    /// A call of the HTTP API. It always gets one [`crate::message::effect::Effect::ApiReply`] with
    /// the same ticket, in this event-loop iteration or a later one.
    ApiCall {
        ticket: u32,
        call: Call,
    },
    /// A poller acknowledged the datagram with this number.
    DatagramAck {
        from: SocketAddr,
        number: u64,
    },
    HealthChecked {
        ticket: ProbeId,
        outcome: ProbeOutcome,
    },
    CoreRequest {
        from: Core,
        core_request: CoreRequest,
    },
    CoreReply {
        from: Core,
        core_reply: CoreReply,
    },
    /// On the Raft core: commands were applied and are visible to readers. Precedes the commands'
    /// responses. `slots` hold the changed services. If `changes` and `slots` are empty, users,
    /// roles or permissions may have changed. `removals` record who removed configs, if known.
    Applied {
        changes: Arc<[ConfigChange]>,
        removals: Vec<Removal>,
        slots: Arc<[u32]>,
    },
    /// On the Raft core: the result of one [`crate::message::effect::Effect::Propose`].
    ProposalDone {
        to: Core,
        waiter: Waiter,
        purpose: Purpose,
        outcome: Result<Decision, CommitError>,
    },
    /// On the Raft core: the result of one `Effect::ReadState` or `Effect::Lock`.
    StateRead {
        to: Core,
        waiter: Waiter,
        result: result::CallResult,
    },
    /// On the Raft core: a lock result to send to the waiter as a [`CoreReply::LockNotice`].
    LockNotice {
        waiter: Waiter,
        reply: Box<LockReply>,
    },
}

/// A request between cores, mostly from a home to an owner core. Gets exactly one [`CoreReply`].
#[derive(Debug, Clone, PartialEq)]
pub enum CoreRequest {
    /// Replaces what this connection publishes for the service.
    Register {
        waiter: Waiter,
        service: ServiceKey,
        publication: Box<Publication>,
        /// The age of the connection.
        age_ms: u32,
    },
    /// Removes this connection's publication. Never rejected on a disconnect (stream 0).
    Deregister {
        waiter: Waiter,
        service: ServiceKey,
    },
    /// Flags this connection's publication to be kept longer after a disconnect. Never rejected.
    Retain {
        conn: ConnKey,
        service: ServiceKey,
        reason: RetainReason,
    },
    /// Deregisters an address that the client may have registered on an earlier connection.
    Release {
        waiter: Waiter,
        service: ServiceKey,
        address: Box<(Box<str>, i32)>,
    },
    Query {
        waiter: Waiter,
        service: ServiceKey,
        filter: Box<Filter>,
        purpose: QueryPurpose,
    },
    /// Reads the current state, and atomically subscribes the requesting home core to its changes.
    /// `age_ms` is the age of the client's connection; `None` if the subscriber does not compare
    /// revisions across nodes.
    Subscribe(SubscribeRequest),
    /// The home core has no subscriber of the service left. Never rejected.
    NoSubscribers {
        service: ServiceKey,
    },
    /// Executes a read-only call on behalf of a gRPC request. The reply is `Read`.
    Read {
        waiter: Waiter,
        call: Box<CheckedCall>,
        write: ResponseEncoder,
    },
    /// To the directory core: starts a fuzzy watch.
    Watch {
        waiter: Waiter,
        watch: Box<Watch>,
    },
    /// To the directory core: ends a fuzzy watch. Never rejected on a disconnect (stream 0).
    Unwatch {
        waiter: Waiter,
        pattern: Box<str>,
    },
    /// From an owner core to the directory core: a service got its first publisher, or was removed
    /// by the cleaner. Never rejected. `listed`: the name appears in lists. `published`: the
    /// service has a publisher now.
    UpdateName {
        service: ServiceKey,
        listed: bool,
        published: bool,
    },
    /// A validated call from any API, sent to the core that holds the call's data.
    ApiCall {
        waiter: Waiter,
        call: Box<CheckedCall>,
    },
    /// To the Raft core: reads the replicated state.
    ReadState {
        waiter: Waiter,
        query: Box<StateQuery>,
    },
    /// To the Raft core: calls the lock service. The reply is `ApiReply`.
    Lock {
        waiter: Waiter,
        call: Box<LockCall>,
    },
    /// To any core: queries its config clients at one address for their metrics. The reply is sent
    /// when all have responded, or after a second.
    QueryClients {
        waiter: Waiter,
        query: Box<MetricsQuery>,
    },
    /// To the Raft core: logs and applies a command. The reply is sent when that is done.
    Propose {
        waiter: Waiter,
        purpose: Purpose,
        command: Bytes,
    },
    /// To any core: an inspection query. The reply is `ApiReply`.
    Inspection {
        waiter: Waiter,
        query: Box<Inspection>,
    },
    /// To any core: redirects its clients to another server. The reply is `ApiReply`.
    Reset {
        waiter: Waiter,
        reset: Box<Redirect>,
    },
    /// A Distro replication request to an owner core. The reply is `ApiReply`; a poll for changes
    /// is held until there are some.
    Distro {
        waiter: Waiter,
        request: Box<distro::Request>,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub struct SubscribeRequest {
    pub waiter: Waiter,
    pub service: ServiceKey,
    pub filter: Box<Filter>,
    /// The age of the client's connection, if the client may have a list from another node.
    pub age_ms: Option<u32>,
    /// Whether the home core needs each view at once, also while pushes are being merged.
    pub is_eager: bool,
}

/// How a connection has ended. No TCP proxy can cause the first three.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The client has ended its bidirectional stream.
    StreamEnded,
    /// The client has cancelled that stream.
    StreamReset,
    /// The client has closed its TLS session.
    TlsClosed,
    /// The client did not close the connection itself.
    Aborted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetainReason {
    /// The client's SDK registers again late, so the publication needs a longer grace period.
    SlowRedo,
    /// The client was redirected: its next registration supersedes the publication.
    Redirected,
    /// The client was lost through this node or its proxy: the grace period begins.
    Disconnected,
    /// The client may have given up on this node, and needs up to `pause_ms` to register again.
    Abandoned { pause_ms: u32, was_overloaded: bool },
}

/// Encodes the response to a gRPC request, on the connection's home core.
#[derive(Debug, Clone, Copy)]
pub struct ResponseEncoder(pub fn(result::CallResult) -> Body);

impl PartialEq for ResponseEncoder {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}

/// A response to a [`CoreRequest`], or an unsolicited notice such as `ViewChanged`.
#[derive(Debug, Clone, PartialEq)]
pub enum CoreReply {
    Response {
        waiter: Waiter,
        body: Body,
    },
    /// The response to a `Register` whose instance has replaced one with another address.
    Replaced {
        waiter: Waiter,
        service: ServiceKey,
        /// The previous address and the new one.
        addresses: Box<[inspection::clients::Address; 2]>,
    },
    /// The response to a `Query`.
    Queried {
        waiter: Waiter,
        service: ServiceKey,
        /// The view of `body`, if the home core subscribes to the service. The core adopts it, so
        /// that it pushes no older state after this response.
        view: Option<Arc<View>>,
        body: Body,
        /// Lets the home core serve further queries from the same view.
        lease: Option<ViewLease>,
    },
    /// The response to a `Register` that the memory budget or a quota does not allow. `unpublished`
    /// is the requested service, if the connection has no earlier publication of it.
    Rejected {
        waiter: Waiter,
        kind: Kind,
        rejection: BudgetRejection,
        unpublished: Option<ServiceKey>,
    },
    /// The response to a request that returns a `CallResult`, such as `ApiCall` or `Lock`.
    ApiReply {
        waiter: Waiter,
        result: result::CallResult,
    },
    /// The response to a `Read`, which the home core encodes.
    Read {
        waiter: Waiter,
        result: Box<result::CallResult>,
        write: ResponseEncoder,
    },
    /// Acknowledges a [`CoreRequest`] that has no client to respond to.
    Confirmed,
    /// The response to a `Subscribe`. The home core must add the subscriber before it reads the
    /// next message, or it would miss a change.
    Subscribed {
        waiter: Waiter,
        service: ServiceKey,
        filter: Box<Filter>,
        view: Arc<View>,
        /// The subscriber may have a newer list from another node.
        may_be_outdated: bool,
        /// The view is incomplete and must not be sent. A `ViewChanged` follows when that ends.
        awaits_mirror: bool,
    },
    /// The latest state of a changed service that this home core subscribes to.
    ViewChanged {
        service: ServiceKey,
        view: Arc<View>,
    },
    /// The response to a `Watch`: the client's response `body` and the name changes to push.
    FuzzyWatched {
        waiter: Waiter,
        watch: Box<Watch>,
        body: Body,
        differences: Vec<(ServiceKey, NameChange)>,
    },
    /// A service name appeared or disappeared. The home core notifies its fuzzy watchers.
    NameChanged {
        service: ServiceKey,
        change: NameChange,
    },
    ProposalDone {
        waiter: Waiter,
        purpose: Purpose,
        outcome: Result<Decision, CommitError>,
    },
    /// The Raft core applied commands, and the shared tables already reflect them.
    ConfigChangeNotice {
        changes: Arc<[ConfigChange]>,
    },
    /// This core's [stored services](crate::naming::shared), or exported ones, changed. Coalesced.
    TablesChanged,
    /// The result of a waiting lock call, or a "lock available" push for a waiting Nacos client.
    LockNotice {
        waiter: Waiter,
        reply: Box<LockReply>,
    },
}

impl CoreReply {
    /// Returns true for a response to a [`CoreRequest`], and false for an unsolicited notice, which
    /// waits at the sending core until the queue has capacity.
    pub fn is_response(&self) -> bool {
        !matches!(
            self,
            CoreReply::ViewChanged { .. }
                | CoreReply::NameChanged { .. }
                | CoreReply::ConfigChangeNotice { .. }
                | CoreReply::TablesChanged
                | CoreReply::LockNotice { .. }
        )
    }
}

/// The kind of push that a response belongs to, according to the response's type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushKind {
    Service,
    Config,
    ServiceWatch,
    ConfigWatch,
    Detection,
    /// A push that is never repeated, such as a redirect.
    Other,
}
