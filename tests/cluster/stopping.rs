//! Graceful stops behind a load balancer, and clusters of two nodes.

use super::availability::{assert_listed, register_provider, wait_listed};
use nacre_client::messages::GrpcStream;
use nacre_proto::standard::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use nacre_testkit::grpc::expect_push;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_until};
use nacre_testkit::wait::WAIT;
use rustix::process::Signal;
use std::time::Duration;

const LONG_DELAY: &str = "nacre.stop.delay-ms=600000";

#[test]
fn stopping_node_fails_its_health_checks_and_serves_until_a_second_signal() {
    let (mut bed, _) = Testbed::start_cluster(&[LONG_DELAY]);
    let provider = register_provider(&bed, 0, "orders");
    let grpc_health = || {
        let (address, path) = (bed[0].endpoint().grpc(), "/grpc.health.v1.Health/Check");
        let mut call = GrpcStream::open(address, path, &[], WAIT).unwrap();
        call.send(&HealthCheckRequest::default()).unwrap();
        call.half_close().unwrap();
        let response: HealthCheckResponse = call.next(WAIT).unwrap();
        response.status()
    };
    assert_eq!(grpc_health(), ServingStatus::Serving);

    bed[0].signal(Signal::TERM);
    wait_until("the readiness to fail", || !bed[0].endpoint().is_ready());
    assert_eq!(grpc_health(), ServingStatus::NotServing);

    let _second = register_provider(&bed, 0, "payments");
    wait_listed(&bed, &[0, 1, 2], "payments", 1);
    bed.publish(0, "app", "v1");
    assert!(provider.drain_pushes().is_empty() && !provider.is_closed());

    assert!(bed[0].terminate().success());
}

#[test]
fn stopping_node_redirects_its_clients_after_the_delay() {
    let (mut bed, _) = Testbed::start_cluster(&["nacre.stop.delay-ms=2000"]);
    let provider = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &[1, 2], "orders", 1);

    bed[0].signal(Signal::TERM);
    expect_push(&provider, "ConnectResetRequest");
    assert!(bed[0].wait_exit().success());
    assert_listed(&bed, &[1, 2], "orders", 1);
}

#[test]
fn standalone_node_stops_without_the_delay() {
    assert!(Server::start_with(&["-D", LONG_DELAY]).terminate().success());
}

/// The Java SDK does this if its old connection is closed while one of its addresses times out.
#[test]
fn provider_that_reconnects_twice_stays_listed() {
    let (mut bed, _) = Testbed::start_cluster(&[]);
    let _first = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &[1, 2], "orders", 1);
    assert!(bed[0].terminate().success());

    register_provider(&bed, 1, "orders").kill();
    assert_throughout(Duration::from_secs(3), || assert_listed(&bed, &[1, 2], "orders", 1));
}

#[test]
fn survivor_of_two_nodes_removes_dead_providers() {
    let mut bed = Testbed::new(2, &["nacre.naming.unreachable-retention-ms=5000"]);
    [0, 1].into_iter().for_each(|node| bed[node].start());
    bed.wait_healthy(&[0, 1]);
    let status = bed[0].run(&["status"]).expect("a healthy node");
    assert!(status.contains("WARNING the cluster has two voters"), "{status}");

    let _provider = register_provider(&bed, 1, "payments");
    wait_listed(&bed, &[0], "payments", 1);
    bed[1].kill();
    wait_until("the loss of the quorum", || !bed[0].status().json["alerts"]["quorum"].is_null());

    let metadata = r#"{"preserved.heart.beat.interval":"1000","preserved.heart.beat.timeout":"3000",
        "preserved.ip.delete.timeout":"6000"}"#;
    let form =
        [("serviceName", "orders"), ("ip", "192.0.2.1"), ("port", "80"), ("metadata", metadata)];
    let address = bed[0].endpoint().http_address();
    wait_until("a registration", || {
        let request = nacre_testkit::http::request(address, "POST", "/nacos/v1/ns/instance");
        request.form(&form).try_send().is_ok_and(|response| response.status == 200)
    });
    wait_listed(&bed, &[0], "orders", 1);

    wait_listed(&bed, &[0], "orders", 0);
    wait_listed(&bed, &[0], "payments", 0);
}
