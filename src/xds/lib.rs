//! xDS for Envoy, proxyless gRPC clients and istiod (`ecosystem.md` 1 and 2).
//!
//! Each stream is a task on the core that holds the connection ([`task_calls`]). It watches the
//! services that its client subscribes to; all streams of a core share the cached state of a
//! service and its encoded resources (`services`).
//!
//! [`task_calls`]: nacre_node::reactor::task_calls

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod anonymous;
mod app_protocol;
mod bodies;
mod cluster_names;
mod endpoints;
mod entry_address;
mod fields;
mod isolation;
pub mod limits;
mod list_changes;
mod names;
mod regex;
mod resource;
mod routes;
mod rule_cache;
mod rules;
mod service_entry;
mod service_names;
mod service_state;
mod services;
mod session;
mod signal;
mod watch;
mod wire;

pub use anonymous::AnonymousAccess;
use bodies::BodyCache;
use futures_lite::future;
use limits::PERMISSION_CHECK_INTERVAL;
use nacre_api::typed_api::{RpcError, StreamAccess};
use nacre_auth::Authenticator;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::reactor::task_calls::{CallOutput, ClientHandle, Inbox, TaskCall, TaskCallHandler};
use nacre_node::telemetry::counter::{Counter, Gauge};
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::executor::sleep;
use nacre_shards::config::table::Tables;
use nacre_shards::key::ServiceKey;
use nacre_transport::grpc::{CallKind, Method, Status};
use names::ResourceNames;
use rule_cache::RuleCache;
pub use service_entry::EntryOptions;
use service_names::ServiceCatalog;
use services::ServiceCache;
use session::Session;
use signal::PendingChanges;
use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use watch::Protocol;

/// The ID of the first xDS method; the others follow in the order of `METHODS`.
pub const FIRST_METHOD_ID: u8 = nacre_api::typed_api::FIRST_METHOD_ID + 32;

const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const ROUTES: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";

/// The path and protocol of each method, and its resource type if it serves only one.
const METHODS: &[(&str, Protocol, Option<&str>)] = &[
    (
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        Protocol::Sotw,
        None,
    ),
    (
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
        Protocol::Delta,
        None,
    ),
    ("/istio.mcp.v1alpha1.ResourceSource/EstablishResourceStream", Protocol::Mcp, None),
    (
        "/envoy.service.cluster.v3.ClusterDiscoveryService/StreamClusters",
        Protocol::Sotw,
        Some(CLUSTER),
    ),
    (
        "/envoy.service.cluster.v3.ClusterDiscoveryService/DeltaClusters",
        Protocol::Delta,
        Some(CLUSTER),
    ),
    (
        "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints",
        Protocol::Sotw,
        Some(ENDPOINTS),
    ),
    (
        "/envoy.service.endpoint.v3.EndpointDiscoveryService/DeltaEndpoints",
        Protocol::Delta,
        Some(ENDPOINTS),
    ),
    (
        "/envoy.service.listener.v3.ListenerDiscoveryService/StreamListeners",
        Protocol::Sotw,
        Some(LISTENER),
    ),
    (
        "/envoy.service.listener.v3.ListenerDiscoveryService/DeltaListeners",
        Protocol::Delta,
        Some(LISTENER),
    ),
    ("/envoy.service.route.v3.RouteDiscoveryService/StreamRoutes", Protocol::Sotw, Some(ROUTES)),
    ("/envoy.service.route.v3.RouteDiscoveryService/DeltaRoutes", Protocol::Delta, Some(ROUTES)),
];

pub struct XdsParams<'a> {
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    pub anonymous: AnonymousAccess,
    pub tables: Arc<Tables>,
    pub cores: u16,
    /// The domain suffix of all host names.
    pub domain: &'a str,
    pub entry_options: EntryOptions,
    pub metrics: metrics::CoreMetricsHandle,
    pub reregistration: ReregistrationPeriod,
    pub readiness: Readiness,
    pub epoch: Epoch,
}

/// The state shared by the xDS streams of one core.
pub struct XdsServer {
    services: Rc<ServiceCache>,
    catalog: Rc<ServiceCatalog>,
    rules: Rc<RuleCache>,
    bodies: BodyCache,
    names: ResourceNames,
    entry_options: EntryOptions,
    authenticator: Authenticator,
    anonymous: AnonymousAccess,
    metrics: metrics::CoreMetricsHandle,
    reregistration: ReregistrationPeriod,
    readiness: Readiness,
    epoch: Epoch,
    streams: Cell<u64>,
    was_isolated: Cell<bool>,
}

type RpcResult<T> = Result<T, RpcError>;

impl TaskCallHandler for XdsServer {
    fn method(&self, path: &[u8]) -> Option<Method> {
        let at = METHODS.iter().position(|(it, ..)| it.as_bytes() == path)?;
        Some(Method { id: FIRST_METHOD_ID + at as u8, kind: CallKind::Bidi })
    }

    fn handle(self: Rc<Self>, call: TaskCall) -> Pin<Box<dyn Future<Output = ()>>> {
        let xds = self;
        Box::pin(async move {
            let (_, protocol, fixed_type) = METHODS[usize::from(call.method.id - FIRST_METHOD_ID)];
            let TaskCall { message, mut inbox, metadata, peer, client, .. } = call;
            let _open = StreamCountGuard::new(&xds);
            let result = async {
                // The metadata holds only credentials, so empty metadata means an anonymous client.
                let access =
                    match xds.anonymous.readable_namespaces(peer).filter(|_| metadata.is_empty()) {
                        Some(listed) => {
                            StreamAccess::anonymous(&xds.authenticator, peer, listed).await?
                        }
                        None => StreamAccess::new(&xds.authenticator, metadata, peer).await?,
                    };
                let mut session = Session::new(Rc::clone(&xds), (protocol, fixed_type), access);
                session.on_request(&message)?;
                session.serve(&mut inbox, &client).await
            };
            let result = result.await;
            client.end(match result {
                Ok(()) => CallOutput::Finish,
                Err(RpcError { status: Status::Unavailable, text, .. }) => {
                    CallOutput::Redirect { text }
                }
                Err(RpcError { status, text, details }) => {
                    CallOutput::Fail { status, text, details }
                }
            });
        })
    }
}

struct StreamCountGuard<'a>(&'a XdsServer);

impl<'a> StreamCountGuard<'a> {
    fn new(xds: &'a XdsServer) -> Self {
        xds.streams.set(xds.streams.get() + 1);
        xds.update_gauges();
        Self(xds)
    }
}

impl Drop for StreamCountGuard<'_> {
    fn drop(&mut self) {
        self.0.streams.set(self.0.streams.get() - 1);
        if self.0.streams.get() == 0 {
            self.0.bodies.clear();
        }
        self.0.update_gauges();
    }
}

impl XdsServer {
    pub fn new(params: XdsParams<'_>) -> Rc<Self> {
        let XdsParams { shard_client, authenticator, tables, cores, domain, .. } = params;
        let XdsParams { anonymous, metrics, reregistration, readiness, epoch, .. } = params;
        let names = ResourceNames::new(domain);
        Rc::new(Self {
            services: ServiceCache::new(shard_client.clone(), names.clone()),
            catalog: ServiceCatalog::new(shard_client, tables.clone(), cores),
            rules: RuleCache::new(tables, names.clone()),
            bodies: BodyCache::default(),
            names,
            entry_options: params.entry_options,
            authenticator,
            anonymous,
            metrics,
            reregistration,
            readiness,
            epoch,
            streams: Cell::new(0),
            was_isolated: Cell::new(false),
        })
    }

    /// Wakes the xDS streams, so that they recheck whether this node may still serve instances.
    pub fn wake_streams(&self) {
        self.services.wake_all_streams();
    }

    fn report_omitted_entry(&self, service: &ServiceKey) {
        self.metrics.inc(Counter::XdsServicesOmitted);
        tracing::warn!(
            target: "nacre::xds",
            service = service.text(),
            host = self.names.host_name(service),
            "service gets no ServiceEntry: its host must be a DNS name of at most 253 bytes, with \
             1 to 63 in each part, and its address must be unique"
        );
    }

    fn update_gauges(&self) {
        self.metrics.set_gauge(Gauge::XdsStreams, self.streams.get());
        self.metrics.set_gauge(Gauge::XdsServices, self.services.len() as u64);
    }

    /// Whether providers may still be re-registering their instances after a restart.
    fn is_warming_up(&self) -> bool {
        !self.reregistration.is_over()
    }
}

enum StreamEvent {
    Request(Option<Vec<u8>>),
    Changed(PendingChanges),
    /// A timer fired or identities changed, so resources or permissions must be checked again.
    Recheck,
}

impl Session {
    /// Serves the client until it half-closes. Outstanding requests still get their responses:
    /// tools such as grpcurl send all requests and half-close immediately.
    async fn serve(&mut self, inbox: &mut Inbox, client: &ClientHandle) -> RpcResult<()> {
        let mut inbox = Some(inbox);
        loop {
            self.load_readable_services().await?;
            self.check_node_available()?;
            client.wait_for_capacity().await;
            while let Some(response) = self.next_response() {
                client.push(response).await;
                client.wait_for_capacity().await;
            }
            self.xds.update_gauges();
            if inbox.is_none() && self.is_up_to_date() {
                return Ok(());
            }
            match self.next_event(&mut inbox).await {
                StreamEvent::Request(Some(message)) => self.on_request(&message)?,
                StreamEvent::Request(None) => inbox = None,
                StreamEvent::Changed(changes) => self.on_changes(&changes)?,
                StreamEvent::Recheck => {
                    let has_waited =
                        self.is_withholding.get() && self.withhold_time_left().is_zero();
                    let has_new_permissions = self.access.poll_permission_change()?;
                    if has_new_permissions {
                        self.on_permission_change();
                    }
                    if has_new_permissions || has_waited {
                        self.is_withholding.set(false);
                        self.watches.iter_mut().for_each(watch::Watch::mark_all_dirty);
                    }
                }
            }
        }
    }

    /// Waits for the next request, change or timer. `inbox` is `None` after a half-close.
    async fn next_event(&self, inbox: &mut Option<&mut Inbox>) -> StreamEvent {
        let request = async {
            match inbox {
                Some(inbox) => StreamEvent::Request(inbox.next().await),
                None => future::pending().await,
            }
        };
        let changed = async { StreamEvent::Changed(poll_fn(|cx| self.signal.poll(cx)).await) };
        let withheld = self.is_withholding.get().then(|| self.withhold_time_left());
        let permissions = self.access.is_restricted().then_some(PERMISSION_CHECK_INTERVAL);
        let due = async {
            match withheld.into_iter().chain(permissions).min() {
                Some(time) => sleep(time).await,
                None => future::pending().await,
            }
            StreamEvent::Recheck
        };
        // Poll this first, so that a busy stream cannot delay the revocation of its access.
        let revocation = async {
            self.access.identities_changed().await;
            StreamEvent::Recheck
        };
        future::or(future::or(revocation, request), future::or(changed, due)).await
    }
}
