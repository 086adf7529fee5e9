//! Tests of xDS and of Istio's Mesh Configuration Protocol (`ecosystem.md` 1 and 2) with scripted
//! streams. Tests with real clients are in `tests/tools`.

mod service_entries;

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_client::raw::RawError;
use nacre_proto::standard::Message;
use nacre_proto::xds::discovery::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};
use nacre_proto::xds::envoy::{Cluster, ClusterLoadAssignment, RouteConfiguration};
use nacre_proto::xds::istio::{self, RequestResources, Resources, ServiceEntry};
use nacre_testkit::http::send_ok;
use nacre_testkit::server::Server;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const SOTW: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const DELTA: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const MCP: &str = "/istio.mcp.v1alpha1.ResourceSource/EstablishResourceStream";

const CLUSTERS: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
const ROUTES: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
const ENTRIES: &str = "networking.istio.io/v1/ServiceEntry";

/// The types that istiod requests from a config source at startup (Istio of August 2026). It serves
/// no clients until it has a response for each.
const ISTIOD_TYPES: [&str; 16] = [
    "core/v1alpha1/MeshConfig",
    "security.istio.io/v1/AuthorizationPolicy",
    "networking.istio.io/v1/DestinationRule",
    "networking.istio.io/v1alpha3/EnvoyFilter",
    "networking.istio.io/v1/Gateway",
    "security.istio.io/v1/PeerAuthentication",
    "networking.istio.io/v1beta1/ProxyConfig",
    "security.istio.io/v1/RequestAuthentication",
    ENTRIES,
    "networking.istio.io/v1/Sidecar",
    "telemetry.istio.io/v1/Telemetry",
    "extensions.istio.io/v1alpha1/TrafficExtension",
    "networking.istio.io/v1/VirtualService",
    "extensions.istio.io/v1alpha1/WasmPlugin",
    "networking.istio.io/v1/WorkloadEntry",
    "networking.istio.io/v1/WorkloadGroup",
];

struct XdsStream<R>(GrpcStream<R>);

impl<R: Message + Default> XdsStream<R> {
    fn open(server: &Server, path: &str) -> Self {
        Self::open_as(server, path, &[])
    }

    fn open_as(server: &Server, path: &str, fields: &[(&str, &str)]) -> Self {
        Self(GrpcStream::open(server.grpc_address(), path, fields, WAIT).expect("a stream"))
    }

    fn send(&mut self, message: &impl Message) {
        self.0.send(message).expect("send");
    }

    fn next_response_within(&mut self, timeout: Duration) -> Option<R> {
        match self.0.next(timeout) {
            Ok(response) => Some(response),
            Err(RawError::Timeout) => None,
            Err(error) => panic!("{error}"),
        }
    }

    fn recv(&mut self) -> R {
        self.next_response_within(WAIT).expect("a response")
    }

    fn final_status(&mut self) -> String {
        self.0.wait_status(WAIT).expect("trailers")
    }
}

impl XdsStream<DiscoveryResponse> {
    /// Subscribes to the named resources, or to all of them if `names` is empty.
    fn subscribe(&mut self, type_url: &str, names: &[&str]) {
        self.send(&request(type_url, names));
    }

    fn ack(&mut self, response: &DiscoveryResponse, names: &[&str]) {
        self.send(&DiscoveryRequest {
            version_info: response.version_info.clone(),
            response_nonce: response.nonce.clone(),
            ..request(&response.type_url, names)
        });
    }
}

fn request(type_url: &str, names: &[&str]) -> DiscoveryRequest {
    DiscoveryRequest {
        type_url: type_url.to_owned(),
        resource_names: names.iter().map(|name| (*name).to_owned()).collect(),
        ..DiscoveryRequest::default()
    }
}

/// Disables health checks, because nothing listens at the test instances' addresses.
const DISABLE_CHECKS: &str = "/nacos/v1/ns/operator/switches?entry=check&value=false";

fn start_server() -> Server {
    let server = Server::start();
    send_ok(&server, "PUT", DISABLE_CHECKS);
    server
}

fn register(server: &Server, service: &str, port: u16, more: &str) {
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false{more}");
    send_ok(server, "POST", &format!("/nacos/v1/ns/instance?{instance}"));
}

fn deregister(server: &Server, service: &str, port: u16) {
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false");
    send_ok(server, "DELETE", &format!("/nacos/v1/ns/instance?{instance}"));
}

fn cluster_name(service: &str, port: u16) -> String {
    format!("outbound|{port}||{service}.DEFAULT-GROUP.public.nacos")
}

fn cluster_names(response: &DiscoveryResponse) -> Vec<String> {
    let read = |any: &nacre_proto::xds::Any| Cluster::decode(&any.value[..]).expect("a cluster");
    let mut names: Vec<_> = response.resources.iter().map(|any| read(any).name).collect();
    names.sort();
    names
}

/// The (port, weight) pairs of each cluster's endpoints, by cluster name.
type Endpoints = BTreeMap<String, Vec<(u32, u32)>>;

fn decode_endpoints_into(seen: &mut Endpoints, content: &[u8]) {
    let assignment = ClusterLoadAssignment::decode(content).expect("endpoints");
    let endpoints = assignment.endpoints.into_iter().flat_map(|item| item.lb_endpoints);
    let ports = endpoints.map(|item| {
        let address =
            item.endpoint.and_then(|item| item.address?.socket_address).expect("an address");
        (address.port_value, item.load_balancing_weight.map_or(0, |weight| weight.value))
    });
    let mut ports: Vec<_> = ports.collect();
    ports.sort_unstable();
    seen.insert(assignment.cluster_name, ports);
}

fn endpoints(response: &DiscoveryResponse) -> Endpoints {
    let mut seen = Endpoints::new();
    response.resources.iter().for_each(|any| decode_endpoints_into(&mut seen, &any.value));
    seen
}

#[test]
fn proxy_gets_all_clusters_and_the_requested_endpoints() {
    let server = start_server();
    register(&server, "orders", 8080, "&weight=2");
    register(&server, "users", 9090, "");
    let [orders, users] = [cluster_name("orders", 8080), cluster_name("users", 9090)];
    let mut stream = XdsStream::open(&server, SOTW);
    stream.subscribe(CLUSTERS, &[]);
    let first = stream.recv();
    assert_eq!(cluster_names(&first), [orders.clone(), users.clone()]);
    stream.ack(&first, &[]);
    stream.subscribe(ENDPOINTS, &[&orders]);
    let response = stream.recv();
    assert_eq!(endpoints(&response), Endpoints::from([(orders.clone(), vec![(8080, 2)])]));
    stream.ack(&response, &[&orders]);
    // Only requested resources are sent, and only if they have changed.
    register(&server, "users", 9091, "");
    register(&server, "orders", 8081, "");
    let response = stream.recv();
    let both = vec![(8080, 2), (8081, 1)];
    assert_eq!(endpoints(&response), Endpoints::from([(orders.clone(), both)]));
    stream.ack(&response, &[&orders, &users]);
    assert_eq!(endpoints(&stream.recv()).into_keys().collect::<Vec<_>>(), [users]);
    register(&server, "stock", 7070, "");
    let response = stream.recv();
    assert_eq!((response.type_url.as_str(), cluster_names(&response).len()), (CLUSTERS, 3));
}

#[test]
fn sotw_and_delta_converge_to_the_same_state() {
    let server = start_server();
    let names = [cluster_name("a", 80), cluster_name("b", 80)];
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let (mut sotw, mut delta) = (XdsStream::open(&server, SOTW), XdsStream::open(&server, DELTA));
    register(&server, "a", 80, "");
    register(&server, "b", 80, "");
    sotw.subscribe(ENDPOINTS, &names);
    delta.send(&DeltaDiscoveryRequest {
        type_url: ENDPOINTS.to_owned(),
        resource_names_subscribe: names.iter().map(|name| (*name).to_owned()).collect(),
        ..DeltaDiscoveryRequest::default()
    });
    for port in 81..90 {
        register(&server, "a", port, "");
        register(&server, "b", port, "&weight=3");
        deregister(&server, "a", port - 1);
    }
    let last = Endpoints::from([
        (names[0].to_owned(), vec![(89, 1)]),
        (
            names[1].to_owned(),
            (80..90).map(|port| (port, if port == 80 { 1 } else { 3 })).collect(),
        ),
    ]);
    let (mut from_sotw, mut from_delta) = (Endpoints::new(), Endpoints::new());
    while from_sotw != last {
        let response = sotw.recv();
        from_sotw.extend(endpoints(&response));
        sotw.ack(&response, &names);
    }
    while from_delta != last {
        let response: DeltaDiscoveryResponse = delta.recv();
        for resource in response.resources {
            decode_endpoints_into(&mut from_delta, &resource.resource.expect("content").value);
        }
    }
}

#[test]
fn delta_stream_resends_and_removes_nothing_after_a_server_restart() {
    let mut server = start_server();
    register(&server, "orders", 8080, "");
    let delta_request = |versions: BTreeMap<String, String>| DeltaDiscoveryRequest {
        type_url: CLUSTERS.to_owned(),
        initial_resource_versions: versions.into_iter().collect(),
        ..DeltaDiscoveryRequest::default()
    };
    let mut stream: XdsStream<DeltaDiscoveryResponse> = XdsStream::open(&server, DELTA);
    stream.send(&delta_request(BTreeMap::new()));
    let mut first = stream.recv();
    while first.resources.is_empty() {
        first = stream.recv();
    }
    let resource = &first.resources[0];
    // Also report an unknown cluster, which must not be removed: its instances may re-register.
    let versions = [
        (resource.name.clone(), resource.version.clone()),
        (cluster_name("late", 80), "1".to_owned()),
    ];
    server.kill_and_restart();
    let mut stream: XdsStream<DeltaDiscoveryResponse> = XdsStream::open(&server, DELTA);
    stream.send(&delta_request(versions.into()));
    let again = stream.recv();
    assert_eq!((again.resources.len(), again.removed_resources.len()), (0, 0), "{again:?}");
    assert_eq!(stream.next_response_within(QUIET), None);
    register(&server, "late", 80, "");
    let late = stream.recv();
    assert_eq!(late.resources[0].name, cluster_name("late", 80), "a new cluster is pushed");
}

#[test]
fn a_reconnecting_proxy_keeps_the_names_of_its_clusters() {
    let mut server = start_server();
    register(&server, "orders", 8081, "");
    let name = cluster_name("orders", 8081);
    let mut sotw = XdsStream::open(&server, SOTW);
    sotw.subscribe(CLUSTERS, &[]);
    let first = sotw.recv();
    assert_eq!(cluster_names(&first), [name.as_str()]);
    register(&server, "orders", 8080, "");
    server.kill_and_restart();
    let mut sotw: XdsStream<DiscoveryResponse> = XdsStream::open(&server, SOTW);
    sotw.send(&DiscoveryRequest { version_info: first.version_info, ..request(CLUSTERS, &[]) });
    sotw.subscribe(ENDPOINTS, &[&name]);
    let response = std::iter::repeat_with(|| sotw.recv()).find(|it| it.type_url == CLUSTERS);
    assert_eq!(cluster_names(&response.expect("clusters")), [name.as_str()]);
    sotw.subscribe(ROUTES, &["orders.DEFAULT-GROUP.public_route_config"]);
    let response = std::iter::repeat_with(|| sotw.recv()).find(|it| it.type_url == ROUTES);
    assert_eq!(route_targets(&response.expect("routes")), [name.as_str()]);
    let mut delta: XdsStream<DeltaDiscoveryResponse> = XdsStream::open(&server, DELTA);
    delta.send(&DeltaDiscoveryRequest {
        type_url: CLUSTERS.to_owned(),
        initial_resource_versions: [(name.clone(), "1".to_owned())].into(),
        ..DeltaDiscoveryRequest::default()
    });
    let response = delta.recv();
    assert_eq!((&response.resources[0].name, response.removed_resources.len()), (&name, 0));
}

#[test]
fn request_with_explicit_names_ends_a_wildcard_subscription() {
    let server = start_server();
    register(&server, "orders", 80, "");
    register(&server, "users", 80, "");
    let mut stream = XdsStream::open(&server, SOTW);
    stream.subscribe(CLUSTERS, &[]);
    let all = stream.recv();
    assert_eq!(cluster_names(&all).len(), 2);
    stream.ack(&all, &["orders"]);
    assert_eq!(cluster_names(&stream.recv()), ["orders"]);
}

#[test]
fn similarly_named_services_get_distinct_xds_names() {
    let server = start_server();
    for (service, port) in [("orders", 1), ("Orders", 2), ("order-api", 3), ("order_api", 4)] {
        register(&server, service, port, "");
    }
    register(&server, "orders", 5, "&groupName=DEFAULT-GROUP");
    let mut stream: XdsStream<DiscoveryResponse> = XdsStream::open(&server, SOTW);
    stream.subscribe(ENTRIES, &[]);
    let mut ports = BTreeMap::new();
    for any in stream.recv().resources {
        let body = istio::Resource::decode(&any.value[..]).expect("a resource").body;
        let entry = ServiceEntry::decode(&body.expect("a body").value[..]).expect("an entry");
        ports.insert(entry.hosts[0].clone(), entry.ports[0].number);
    }
    let port = |service| ports[&format!("{service}.default-group.public.nacos")];
    assert_eq!((ports.len(), port("orders"), port("order-api")), (5, 1, 3));
    let name = "outbound|5||orders.DEFAULT%2DGROUP.public.nacos";
    stream.subscribe(CLUSTERS, &[]);
    assert!(cluster_names(&stream.recv()).iter().any(|it| it == name));
    stream.subscribe(ENDPOINTS, &[name]);
    assert_eq!(endpoints(&stream.recv())[name], [(5, 1)]);
}

#[test]
fn istiod_gets_service_entries_and_empty_lists_for_other_types() {
    let server = start_server();
    register(&server, "user_api", 8080, "&metadata=protocol%3Dgrpc%2Cversion%3Dv1");
    let mut stream: XdsStream<DiscoveryResponse> = XdsStream::open(&server, SOTW);
    // Send all requests up front, each with an arbitrary nonce.
    for type_url in ISTIOD_TYPES {
        let first = DiscoveryRequest { response_nonce: "now".to_owned(), ..request(type_url, &[]) };
        stream.send(&first);
    }
    let mut missing = BTreeSet::from(ISTIOD_TYPES);
    while !missing.is_empty() {
        let response = stream.recv();
        assert!(missing.remove(&*response.type_url), "{} was not missing", response.type_url);
        assert!(!response.nonce.is_empty());
        stream.ack(&response, &[]);
        if response.type_url != ENTRIES {
            assert_eq!(response.resources.len(), 0, "{}", response.type_url);
            continue;
        }
        let any = &response.resources[0];
        assert_eq!(any.type_url, "type.googleapis.com/istio.mcp.v1alpha1.Resource");
        assert_user_api_entry(&any.value);
    }
    register(&server, "other", 80, "");
    let response = stream.recv();
    assert_eq!((&*response.type_url, response.resources.len()), (ENTRIES, 2), "full resend");

    let mut older: XdsStream<Resources> = XdsStream::open(&server, MCP);
    let collection = "istio/networking/v1alpha3/serviceentries".to_owned();
    older.send(&RequestResources { collection, ..RequestResources::default() });
    let response = older.recv();
    assert_eq!(response.resources.len(), 2);
    let is_user_api = |bytes: &&bytes::Bytes| {
        let resource = istio::Resource::decode(&bytes[..]).expect("a resource");
        resource.metadata.expect("metadata").name.contains("user-api")
    };
    assert_user_api_entry(response.resources.iter().find(is_user_api).expect("the first service"));
}

#[test]
fn service_without_a_valid_host_is_counted_and_logged() {
    let (server, name) = (start_server(), "x".repeat(64));
    register(&server, &name, 80, "");
    register(&server, "valid", 80, "");

    let mut stream: XdsStream<DiscoveryResponse> = XdsStream::open(&server, SOTW);
    stream.send(&request(ENTRIES, &[]));
    assert_eq!(stream.recv().resources.len(), 1);
    let omitted = nacre_testkit::http::metric(&server, "nacre_xds_services_omitted_total");
    assert_eq!(omitted, Some(1.0));
    nacre_testkit::wait::until("the service is logged", || server.log().contains(&name));
}

fn assert_user_api_entry(content: &[u8]) {
    let resource = istio::Resource::decode(content).expect("a resource");
    let metadata = resource.metadata.expect("metadata");
    assert_eq!(metadata.name, "public/user-api.default-group.public.nacos");
    let body = resource.body.expect("a body");
    assert_eq!(body.type_url, "type.googleapis.com/istio.networking.v1alpha3.ServiceEntry");
    let entry = ServiceEntry::decode(&body.value[..]).expect("an entry");
    assert_eq!(entry.hosts, ["user-api.default-group.public.nacos"]);
    let port = &entry.ports[0];
    assert_eq!((port.number, port.name.as_str(), port.protocol.as_str()), (8080, "grpc", ""));
    let endpoint = &entry.endpoints[0];
    assert_eq!((endpoint.address.as_str(), endpoint.ports["grpc"]), ("127.0.0.1", 8080));
    assert_eq!(endpoint.labels["version"], "v1");
}

fn register_in_dev_and_prod(auth: &AuthServer) {
    assert_eq!(auth.send("PUT", DISABLE_CHECKS, "", &auth.admin_token).text(), "ok");
    for namespace in ["dev", "prod"] {
        let instance = format!("namespaceId={namespace}&serviceName=orders&ip=127.0.0.1&port=80");
        auth.admin_ok(
            "POST",
            "/nacos/v3/client/ns/instance",
            &format!("{instance}&ephemeral=false"),
        );
    }
}

#[test]
fn stream_requires_a_login_and_shows_only_readable_services() {
    let auth = AuthServer::start();
    register_in_dev_and_prod(&auth);
    let dev = auth.create_user("dev", "dev:*:*", "r");
    let mut anonymous: XdsStream<DiscoveryResponse> = XdsStream::open(&auth.server, SOTW);
    anonymous.subscribe(CLUSTERS, &[]);
    let status = anonymous.final_status();
    assert!(status.starts_with("16 "), "{status}");
    let mut stream = XdsStream::open_as(&auth.server, SOTW, &[("accesstoken", &dev)]);
    stream.subscribe(CLUSTERS, &[]);
    let response = stream.recv();
    let cluster_in =
        |namespace: &str| format!("outbound|80||orders.DEFAULT-GROUP.{namespace}.nacos");
    assert_eq!(cluster_names(&response), [cluster_in("dev")]);
    stream.ack(&response, &[]);
    stream.subscribe(ENDPOINTS, &[&cluster_in("prod"), &cluster_in("dev")]);
    assert_eq!(endpoints(&stream.recv()).into_keys().collect::<Vec<_>>(), [cluster_in("dev")]);
    // A new permission takes effect without a change of the service.
    auth.admin_ok("POST", "/nacos/v3/auth/permission", "role=of-dev&resource=prod:*:*&action=r");
    let mut responses = (stream.recv(), stream.recv());
    if responses.0.type_url != CLUSTERS {
        responses = (responses.1, responses.0);
    }
    assert_eq!(cluster_names(&responses.0), [cluster_in("dev"), cluster_in("prod")]);
    assert_eq!(endpoints(&responses.1).into_keys().collect::<Vec<_>>(), [cluster_in("prod")]);
}

#[test]
fn wildcard_stream_watches_only_the_linked_services_that_it_may_read() {
    let auth = AuthServer::start();
    register_in_dev_and_prod(&auth);
    crate::wire::sharing::export_and_link(&auth.server, &auth.admin_token, ["prod", "a"], "*");
    let consumers = "/nacos/v3/admin/core/sharing/export/consumers?namespaceId=prod&name=service";
    auth.admin_ok("POST", &format!("{consumers}&consumers=*"), "");
    for id in ["b", "c"] {
        let namespace = format!("namespaceId={id}&namespaceName={id}");
        auth.admin_ok("POST", "/nacos/v3/admin/core/namespace", &namespace);
        crate::wire::sharing::link(&auth.server, &auth.admin_token, ["prod", id], "service");
    }
    let name = |namespace: &str| format!("outbound|80||orders.DEFAULT-GROUP.{namespace}.nacos");
    let subscribe = |user: &str| {
        let token = auth.create_user(user, &format!("{user}:*:*"), "r");
        let credentials = [("accesstoken", &*token)];
        let mut stream = XdsStream::<DiscoveryResponse>::open_as(&auth.server, SOTW, &credentials);
        stream.subscribe(CLUSTERS, &[]);
        assert_eq!(cluster_names(&stream.recv()), [name(user)], "the first response is complete");
        stream
    };

    let mut first = subscribe("a");
    until_metric(&auth.server, "nacre_xds_services", 1.0);
    let _second = subscribe("b");
    until_metric(&auth.server, "nacre_xds_services", 2.0);

    auth.admin_ok("POST", "/nacos/v3/auth/permission", "role=of-a&resource=c:*:*&action=r");
    assert_eq!(cluster_names(&first.recv()), [name("a"), name("c")]);
}

#[test]
fn allowed_networks_read_allowed_namespaces_anonymously() {
    let start = |network: &str| {
        let networks = format!("nacre.xds.anonymous.networks={network}");
        AuthServer::start_with(&["-D", &networks, "-D", "nacre.xds.anonymous.namespaces=dev"])
    };
    let subscribe = |auth: &AuthServer, credentials: &[(&str, &str)]| {
        let mut stream = XdsStream::<DiscoveryResponse>::open_as(&auth.server, SOTW, credentials);
        stream.subscribe(CLUSTERS, &[]);
        stream
    };
    let auth = start("127.0.0.0/8");
    register_in_dev_and_prod(&auth);
    create_private_mcp_endpoint(&auth);
    let name = |namespace: &str| format!("outbound|80||orders.DEFAULT-GROUP.{namespace}.nacos");
    let mut anonymous = subscribe(&auth, &[]);
    assert_eq!(cluster_names(&anonymous.recv()), [name("dev")]);
    anonymous.subscribe(ENDPOINTS, &[&name("prod"), &name("dev")]);
    assert_eq!(endpoints(&anonymous.recv()).into_keys().collect::<Vec<_>>(), [name("dev")]);

    // A route rule does not reveal the port of a hidden service.
    let rules = "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {}, spec: \
                 {hosts: [orders], http: \
                 [{route: [{destination: {host: orders.DEFAULT-GROUP.prod}}]}]}}";
    let config = "namespaceId=dev&dataId=rules&groupName=g&configTags=virtual-service&content=";
    let rules = nacre_testkit::values::url_encode(rules);
    auth.admin_ok("POST", "/nacos/v3/admin/cs/config", &format!("{config}{rules}"));
    anonymous.subscribe(ROUTES, &["orders.DEFAULT-GROUP.dev_route_config"]);
    assert_eq!(route_targets(&anonymous.recv()), ["outbound|0||orders.DEFAULT-GROUP.prod.nacos"]);

    // Credentials are still verified, and anonymous access applies only to xDS.
    let prod = auth.create_user("prod", "prod:*:*", "r");
    assert_eq!(cluster_names(&subscribe(&auth, &[("accesstoken", &prod)]).recv()), [name("prod")]);
    assert!(subscribe(&auth, &[("accesstoken", "invalid")]).final_status().starts_with("16 "));
    let list = "/nacos/v1/ns/instance/list?namespaceId=dev&serviceName=orders";
    assert_eq!(auth.send("GET", list, "", "").status, 403);

    assert_private_endpoints_are_hidden(&auth);

    let unlisted = start("192.0.2.0/24");
    assert!(subscribe(&unlisted, &[]).final_status().starts_with("16 "));
}

fn admin_in_dev(auth: &AuthServer, method: &str, path: &str, query: &str) {
    auth.admin_ok(method, &format!("/nacos/v3/{path}?namespaceId=dev&{query}"), "");
}

/// Creates a private MCP server with one endpoint. Call it before the first stream opens, as the
/// cores then cache service names and see new ones late. Scope changes still apply immediately.
fn create_private_mcp_endpoint(auth: &AuthServer) {
    let server = r#"{"name":"m","protocol":"stdio","version":"1"}"#;
    let server = nacre_testkit::values::url_encode(server);
    admin_in_dev(auth, "POST", "admin/ai/mcp", &format!("serverSpecification={server}"));
    admin_in_dev(auth, "PUT", "admin/ai/mcp/scope", "mcpName=m&scope=PRIVATE");
    let instance = "groupName=mcp-endpoints&serviceName=m::1&ip=127.0.0.1&port=81&ephemeral=false";
    admin_in_dev(auth, "POST", "client/ns/instance", instance);
}

/// An anonymous stream receives the service of an MCP server only while that server is public.
fn assert_private_endpoints_are_hidden(auth: &AuthServer) {
    let set_scope = |scope: &str| {
        admin_in_dev(auth, "PUT", "admin/ai/mcp/scope", &format!("mcpName=m&scope={scope}"));
    };
    let open = |credentials: &[(&str, &str)]| {
        let mut stream = XdsStream::<DiscoveryResponse>::open_as(&auth.server, SOTW, credentials);
        stream.subscribe(CLUSTERS, &[]);
        stream
    };
    let has_endpoint =
        |response: &DiscoveryResponse| cluster_names(response).iter().any(|it| it.contains("|81|"));
    assert!(has_endpoint(&open(&[("accesstoken", &auth.admin_token)]).recv()));
    let mut anonymous = open(&[]);
    let response = anonymous.recv();
    assert!(!has_endpoint(&response));
    anonymous.ack(&response, &[]);
    set_scope("PUBLIC");
    let name = cluster_names(&open(&[]).recv()).into_iter().find(|it| it.contains("|81|")).unwrap();
    assert!(has_endpoint(&anonymous.recv()));

    let open_endpoints = |credentials: &[(&str, &str)]| {
        let mut stream = XdsStream::<DiscoveryResponse>::open_as(&auth.server, SOTW, credentials);
        stream.subscribe(ENDPOINTS, &[&name]);
        stream
    };
    let count = |stream: &mut XdsStream<DiscoveryResponse>| endpoints(&stream.recv())[&name].len();
    let reader = auth.create_user("reader", "dev:*:*", "r");
    let mut streams = [open_endpoints(&[]), open_endpoints(&[("accesstoken", &reader)])];
    assert_eq!(streams.each_mut().map(count), [1, 1]);
    for (scope, expected) in [("PRIVATE", 0), ("PUBLIC", 1)] {
        set_scope(scope);
        assert_eq!(count(&mut open_endpoints(&[])), expected, "a new stream: {scope}");
        assert_eq!(has_endpoint(&open(&[]).recv()), expected == 1, "a new stream: {scope}");
        assert_eq!(streams.each_mut().map(count), [expected; 2], "{scope}");
        assert_eq!(has_endpoint(&anonymous.recv()), expected == 1, "{scope}");
    }
}

fn route_targets(response: &DiscoveryResponse) -> Vec<String> {
    let any = &response.resources[0];
    let routes = RouteConfiguration::decode(&any.value[..]).expect("routes");
    let routes = routes.virtual_hosts.into_iter().flat_map(|host| host.routes);
    let actions = routes.filter_map(|route| route.route);
    actions.map(|action| action.cluster.unwrap_or_default()).collect()
}

#[test]
fn route_rules_load_from_configs_and_invalid_ones_are_ignored() {
    let server = start_server();
    register(&server, "orders", 80, "");
    register(&server, "next", 81, "");
    let mut stream = XdsStream::open(&server, SOTW);
    stream.subscribe(ROUTES, &["orders.DEFAULT-GROUP.public_route_config"]);
    assert_eq!(route_targets(&stream.recv()), [cluster_name("orders", 80)]);
    let publish = |text: &str| {
        let config = "dataId=orders-rules&group=g&configTags=virtual-service&type=yaml&content=";
        let text: String = text.bytes().map(|byte| format!("%{byte:02X}")).collect();
        send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?{config}{text}"));
    };
    let head = "apiVersion: networking.istio.io/v1alpha3\nkind: VirtualService\nmetadata: {}\n";
    let rules = |http: &str| format!("{head}spec: {{hosts: [orders], http: [{http}]}}");
    let to = |name: &str| format!("route: [{{destination: {{host: {name}}}}}]");
    let canary = format!("{{match: [{{uri: {{prefix: /v2}}}}], {}}}", to("next"));
    publish(&rules(&format!("{canary}, {{{}}}", to("orders"))));
    assert_eq!(
        route_targets(&stream.recv()),
        [cluster_name("next", 81), cluster_name("orders", 80)]
    );
    publish(&rules("{mirror: {host: next}}"));
    until("the reason is logged", || server.log_tail().contains("unknown field `mirror`"));
    assert_eq!(stream.next_response_within(QUIET), None, "the last valid rules stay");
    publish(&rules(&format!("{{match: [{{uri: {{regex: '*.js'}}}}], {}}}", to("orders"))));
    until("the regex is logged", || server.log_tail().contains("invalid regex"));
    // Open several streams, so that some are on another core.
    for _ in 0..8 {
        let mut later = XdsStream::open(&server, SOTW);
        later.subscribe(ROUTES, &["orders.DEFAULT-GROUP.public_route_config"]);
        assert_eq!(
            route_targets(&later.recv()),
            [cluster_name("next", 81), cluster_name("orders", 80)]
        );
    }
    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?dataId=orders-rules&group=g");
    assert_eq!(route_targets(&stream.recv()), [cluster_name("orders", 80)]);
}

#[test]
fn half_closed_stream_gets_a_response_and_ends() {
    let server = start_server();
    register(&server, "orders", 80, "");
    let mut stream = XdsStream::open(&server, SOTW);
    stream.subscribe(CLUSTERS, &[]);
    stream.0.half_close().expect("send");
    assert_eq!(cluster_names(&stream.recv()), [cluster_name("orders", 80)]);
    assert_eq!(stream.final_status(), "0 ");
}

#[test]
fn nacks_are_counted_and_bad_requests_end_the_stream() {
    let server = start_server();
    register(&server, "orders", 80, "");
    let mut stream = XdsStream::open(&server, SOTW);
    stream.subscribe(CLUSTERS, &[]);
    let response = stream.recv();
    let error_detail = Some(nacre_proto::xds::Status { code: 3, message: "no".to_owned() });
    let response_nonce = response.nonce;
    stream.send(&DiscoveryRequest { response_nonce, error_detail, ..request(CLUSTERS, &[]) });
    until_metric(&server, "nacre_xds_refused_total", 1.0);
    assert_eq!(stream.next_response_within(QUIET), None, "a NACKed response is not resent");
    stream.subscribe("", &[]);
    assert_eq!(stream.final_status(), "3 type_url is required");
}

#[test]
fn watched_resources_per_stream_are_limited() {
    const RESOURCES_MAX: usize = 65_536;
    let server = start_server();
    let mut stream: XdsStream<DiscoveryResponse> = XdsStream::open(&server, SOTW);
    // All names refer to one service, so only the limit on resources per stream can reject them.
    let names: Vec<String> =
        (0..=RESOURCES_MAX).map(|port| format!("outbound|{port}||a")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    stream.subscribe(ENDPOINTS, &names);
    assert_eq!(stream.final_status(), "8 a stream may watch at most 65536 resources");
    until_metric(&server, r#"nacre_limit_reached_total{limit="xds_resources"}"#, 1.0);
}
