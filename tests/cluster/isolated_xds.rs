//! Tests of xDS clients connected to a node that is isolated from the quorum.

use super::availability::{ALL, connect, register_provider, wait_listed};
use nacre_client::messages::GrpcStream;
use nacre_client::{ServiceName, instance};
use nacre_proto::standard::Message;
use nacre_proto::xds::discovery::{DiscoveryRequest, DiscoveryResponse};
use nacre_proto::xds::envoy::ClusterLoadAssignment;
use nacre_testkit::testbed::firewall::Rule;
use nacre_testkit::testbed::{DEADLINE, Testbed};

const SOTW: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";

fn cluster_name(service: &str) -> String {
    format!("outbound|80||{service}.DEFAULT-GROUP.public.nacos")
}

/// Subscribes to endpoints. A non-empty `version` simulates a client with cached endpoints.
fn subscribe(
    bed: &Testbed,
    node: usize,
    version: &str,
    services: &[&str],
) -> GrpcStream<DiscoveryResponse> {
    let address = bed[node].endpoint().grpc();
    let mut stream = GrpcStream::open(address, SOTW, &[], DEADLINE).expect("open");
    let request = DiscoveryRequest {
        type_url: ENDPOINTS.to_owned(),
        version_info: version.to_owned(),
        resource_names: services.iter().map(|service| cluster_name(service)).collect(),
        ..DiscoveryRequest::default()
    };
    stream.send(&request).expect("send");
    stream
}

fn endpoint_counts(response: &DiscoveryResponse) -> Vec<(String, usize)> {
    let count = |resource: &nacre_proto::xds::Any| {
        let assignment = ClusterLoadAssignment::decode(&resource.value[..]).expect("endpoints");
        let endpoints = assignment.endpoints.iter().map(|it| it.lb_endpoints.len()).sum();
        (assignment.cluster_name, endpoints)
    };
    response.resources.iter().map(count).collect()
}

#[test]
fn isolated_node_redirects_proxies_and_keeps_their_cached_endpoints() {
    let (bed, _) = Testbed::start_cluster(&[]);
    let _local = register_provider(&bed, 2, "local");
    wait_listed(&bed, &ALL, "local", 1);
    let mut established = subscribe(&bed, 2, "", &["local"]);
    established.next(DEADLINE).expect("the endpoints");
    bed.network.add_rule(Rule::REJECT.to(2));
    bed.network.add_rule(Rule::REJECT.from(2));
    let _remote = register_provider(&bed, 0, "remote");
    let version = subscribe(&bed, 0, "", &["remote"]).next(DEADLINE).unwrap().version_info;
    assert_eq!(established.expect_goaway(DEADLINE).expect("a GOAWAY"), 0);
    assert!(established.wait_status(DEADLINE).expect("the stream ends").starts_with("14 "));

    let mut moved = subscribe(&bed, 2, &version, &["remote", "local"]);
    let starting = subscribe(&bed, 2, "", &["remote"]).next(DEADLINE).expect("a response");
    assert_eq!(endpoint_counts(&starting), [(cluster_name("remote"), 0)]);
    let second = connect(&bed, 2);
    second.register(&ServiceName::public("local"), &instance("192.0.2.2", 80, &[])).unwrap();
    loop {
        let counts = endpoint_counts(&moved.next(DEADLINE).expect("a local change"));
        assert!(counts.iter().all(|(name, _)| *name == cluster_name("local")), "{counts:?}");
        if counts == [(cluster_name("local"), 2)] {
            break;
        }
    }
}
