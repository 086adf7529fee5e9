//! xDS for Envoy, proxyless gRPC clients and istiod (`ecosystem.md` 1 and 2).
//!
//! Each stream is a task on the core that holds the connection ([`task_calls`]). It watches the
//! services that its client subscribes to; all streams of a core share the cached state of a
//! service and its encoded resources (`services`).
//!
//! [`task_calls`]: nacre_node::reactor::task_calls

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod anonymous;
mod bodies;
mod cluster_names;
mod endpoints;
mod fields;
pub mod limits;
mod list_changes;
mod names;
mod regex;
mod resource;
mod routes;
mod rule_book;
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
use bodies::Bodies;
use futures_lite::future;
use limits::RIGHTS_EVERY;
use nacre_api::typed_api::{Reader, Refusal};
use nacre_auth::Authenticator;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::reactor::task_calls::{Call, Client, Handler, Inbox, Said};
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics;
use nacre_runtime::clock::redo::Redo;
use nacre_runtime::executor::sleep;
use nacre_shards::config::table::Tables;
use nacre_transport::grpc::{Kind, Method};
use names::Names;
use rule_book::RuleBook;
use service_names::Directory;
use services::Services;
use session::Session;
use signal::Changes;
use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use watch::Protocol;

/// The id of the first method; the others follow in the order of `METHODS`.
pub const FIRST: u8 = nacre_api::typed_api::FIRST + 32;

const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const ROUTES: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";

/// The path and protocol of each method, and its resource type if it serves only one.
const METHODS: &[(&str, Protocol, Option<&str>)] = &[
    (
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
        Protocol::Whole,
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
        Protocol::Whole,
        Some(CLUSTER),
    ),
    (
        "/envoy.service.cluster.v3.ClusterDiscoveryService/DeltaClusters",
        Protocol::Delta,
        Some(CLUSTER),
    ),
    (
        "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints",
        Protocol::Whole,
        Some(ENDPOINTS),
    ),
    (
        "/envoy.service.endpoint.v3.EndpointDiscoveryService/DeltaEndpoints",
        Protocol::Delta,
        Some(ENDPOINTS),
    ),
    (
        "/envoy.service.listener.v3.ListenerDiscoveryService/StreamListeners",
        Protocol::Whole,
        Some(LISTENER),
    ),
    (
        "/envoy.service.listener.v3.ListenerDiscoveryService/DeltaListeners",
        Protocol::Delta,
        Some(LISTENER),
    ),
    ("/envoy.service.route.v3.RouteDiscoveryService/StreamRoutes", Protocol::Whole, Some(ROUTES)),
    ("/envoy.service.route.v3.RouteDiscoveryService/DeltaRoutes", Protocol::Delta, Some(ROUTES)),
];

/// The dependencies of a core's [`Xds`].
pub struct Parts<'a> {
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    pub anonymous: AnonymousAccess,
    /// The config tables, shared by all cores.
    pub tables: Arc<Tables>,
    /// The node's number of cores.
    pub cores: u16,
    /// The domain suffix of all host names.
    pub domain: &'a str,
    pub metrics: metrics::Core,
    pub redo: Redo,
    pub readiness: Readiness,
}

/// All streams of one core.
pub struct Xds {
    services: Rc<Services>,
    directory: Rc<Directory>,
    rules: Rc<RuleBook>,
    bodies: Bodies,
    names: Names,
    authenticator: Authenticator,
    anonymous: AnonymousAccess,
    metrics: metrics::Core,
    redo: Redo,
    readiness: Readiness,
    streams: Cell<u64>,
}

type Outcome<T> = Result<T, Refusal>;

impl Handler for Xds {
    fn method(&self, path: &[u8]) -> Option<Method> {
        let at = METHODS.iter().position(|(known, ..)| known.as_bytes() == path)?;
        Some(Method { id: FIRST + at as u8, kind: Kind::Bidi })
    }

    fn answer(self: Rc<Self>, call: Call) -> Pin<Box<dyn Future<Output = ()>>> {
        let xds = self;
        Box::pin(async move {
            let (_, protocol, only) = METHODS[usize::from(call.method.id - FIRST)];
            let Call { message, mut inbox, metadata, peer, client, .. } = call;
            let _open = Open::new(&xds);
            let served = async {
                // The metadata contains only credentials.
                let reader = match xds.anonymous.namespaces(peer).filter(|_| metadata.is_empty()) {
                    Some(listed) => Reader::anonymous(&xds.authenticator, peer, listed).await?,
                    None => Reader::new(&xds.authenticator, metadata, peer).await?,
                };
                let mut session = Session::new(Rc::clone(&xds), (protocol, only), reader);
                session.asked(&message)?;
                session.serve(&mut inbox, &client).await
            };
            let served = served.await;
            client.end(match served {
                Ok(()) => Said::Finish,
                Err(Refusal { status, text, details }) => Said::Fail { status, text, details },
            });
        })
    }
}

/// Counts a stream while it is open.
struct Open<'a>(&'a Xds);

impl<'a> Open<'a> {
    fn new(xds: &'a Xds) -> Self {
        xds.streams.set(xds.streams.get() + 1);
        xds.report();
        Self(xds)
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.streams.set(self.0.streams.get() - 1);
        if self.0.streams.get() == 0 {
            self.0.bodies.clear();
        }
        self.0.report();
    }
}

impl Xds {
    pub fn new(parts: Parts<'_>) -> Rc<Self> {
        let Parts { shard_client, authenticator, tables, cores, domain, .. } = parts;
        let Parts { anonymous, metrics, redo, readiness, .. } = parts;
        let names = Names::new(domain);
        Rc::new(Self {
            services: Services::new(shard_client.clone(), names.clone()),
            directory: Directory::new(shard_client, cores),
            rules: RuleBook::new(tables, names.clone()),
            bodies: Bodies::default(),
            names,
            authenticator,
            anonymous,
            metrics,
            redo,
            readiness,
            streams: Cell::new(0),
        })
    }

    /// Makes the streams check whether this node may still serve instances.
    pub fn wake_streams(&self) {
        self.services.wake_streams();
    }

    fn report(&self) {
        self.metrics.gauge(Gauge::XdsStreams, self.streams.get());
        self.metrics.gauge(Gauge::XdsServices, self.services.len() as u64);
    }

    /// Whether providers may still be re-registering their instances after a restart.
    fn is_early(&self) -> bool {
        !self.redo.is_over()
    }
}

/// What a stream waits for.
enum Event {
    Asked(Option<Vec<u8>>),
    Changed(Changes),
    /// A timer or an identity change: re-evaluate all resources or the user's permissions.
    Due,
}

impl Session {
    /// Serves the client until it half-closes. Outstanding requests still get their responses:
    /// tools such as grpcurl send all requests and half-close immediately.
    async fn serve(&mut self, inbox: &mut Inbox, client: &Client) -> Outcome<()> {
        let mut inbox = Some(inbox);
        loop {
            self.xds.readiness.check_lists()?;
            client.ready().await;
            while let Some(response) = self.respond() {
                client.push(response).await;
                client.ready().await;
            }
            self.xds.report();
            if inbox.is_none() && self.has_answered() {
                return Ok(());
            }
            match self.next(&mut inbox).await {
                Event::Asked(Some(message)) => self.asked(&message)?,
                Event::Asked(None) => inbox = None,
                Event::Changed(changes) => self.changed(&changes)?,
                Event::Due => {
                    let has_waited = self.is_withholding.get() && self.withholding_left().is_zero();
                    if self.reader.look_again()? || has_waited {
                        self.is_withholding.set(false);
                        self.watches.iter_mut().for_each(watch::Watch::look_at_all);
                    }
                }
            }
        }
    }

    /// `inbox` is `None` when the client has ended its side.
    async fn next(&self, inbox: &mut Option<&mut Inbox>) -> Event {
        let asked = async {
            match inbox {
                Some(inbox) => Event::Asked(inbox.next().await),
                None => future::pending().await,
            }
        };
        let changed = async { Event::Changed(poll_fn(|cx| self.signal.poll(cx)).await) };
        let withheld = self.is_withholding.get().then(|| self.withholding_left());
        let rights = self.reader.is_user().then_some(RIGHTS_EVERY);
        let due = async {
            match withheld.into_iter().chain(rights).min() {
                Some(time) => sleep(time).await,
                None => future::pending().await,
            }
            Event::Due
        };
        // First, so that a busy stream cannot postpone its revocation.
        let revocation = async {
            self.reader.identities_changed().await;
            Event::Due
        };
        future::or(future::or(revocation, asked), future::or(changed, due)).await
    }
}
