//! Health checks of persistent instances, as a subscriber sees them (`naming.md` 10).

use crate::wire::support::*;
use nacre_client::{Client, ServiceName};
use nacre_proto::client::ServiceInfo;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{HealthCheckResponse, ServingStatus};
use nacre_testkit::grpc_server::{GrpcServer, Reply};
use nacre_testkit::hosts_file::binary_with_hosts;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::port::Port;
use nacre_testkit::server::{Directory, Server, free_port};

const PASSED_PROBES: &str = r#"nacre_health_probes_total{outcome="passed"}"#;

/// Sets the shortest allowed check intervals: 0.5 s, and 3 s after a refused connection.
fn speed_up_checks(server: &Server) {
    let params = "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D";
    for kind in ["tcp", "http"] {
        let path = format!("entry={kind}HealthParams&value={params}");
        send_ok(server, "PUT", &format!("/nacos/v1/ns/operator/switches?{path}"));
    }
}

fn register_persistent(server: &Server, name: &ServiceName, ip: &str, port: u16) {
    let query = format!("serviceName={}&ip={ip}&port={port}&ephemeral=false", name.name);
    send_ok(server, "POST", &format!("/nacos/v1/ns/instance?{query}"));
}

fn set_checker(server: &Server, name: &ServiceName, checker: &str, port: u16) {
    let cluster = format!("serviceName={}&clusterName=DEFAULT&checkPort={port}", name.name);
    let check = format!("useInstancePort4Check=false&healthChecker={checker}");
    send_ok(server, "PUT", &format!("/nacos/v1/ns/cluster?{cluster}&{check}"));
}

fn wait_for_health(subscriber: &Client, port: u16, healthy: bool) {
    let matches = |info: &ServiceInfo| {
        let mut hosts = info.hosts.iter();
        hosts.any(|host| host.port == i64::from(port) && host.healthy == healthy)
    };
    subscriber.wait_for_push(WAIT, matches).unwrap_or_else(|error| panic!("{healthy}: {error}"));
}

#[test]
fn tcp_check_updates_health_and_removes_no_instance() {
    // Open the port before the server starts, so that only this process can hold it.
    let mut port = Port::open();
    let server = Server::start();
    speed_up_checks(&server);
    let name = service("checked-tcp");
    register_persistent(&server, &name, "127.0.0.1", port.number());
    let subscriber = client(&server);
    assert!(subscriber.subscribe(&name, "").unwrap().hosts[0].healthy);
    until_metric(&server, PASSED_PROBES, 1.0);
    port.set_open(false);
    wait_for_health(&subscriber, port.number(), false);
    port.set_open(true);
    wait_for_health(&subscriber, port.number(), true);
    assert_eq!(metric(&server, "nacre_checked_instances"), 1.0);
}

#[test]
fn http_check_expects_200_on_the_cluster_port() {
    let server = Server::start();
    speed_up_checks(&server);
    let name = service("checked-http");
    let peer = StatusServer::start(500);
    // The instance's own port is never checked. A second instance, in another cluster, stays
    // healthy: configuring a cluster gives the service a protection threshold, and without a
    // healthy instance all would be reported as healthy (`naming.md` 5.2).
    register_persistent(&server, &name, "127.0.0.1", 1);
    let open = Port::open();
    register_persistent(&server, &name, "127.0.0.1&clusterName=other", open.number());
    let checker = "%7B%22type%22:%22HTTP%22,%22path%22:%22/up%22%7D";
    set_checker(&server, &name, checker, peer.port());
    let subscriber = client(&server);
    subscriber.subscribe(&name, "").unwrap();
    wait_for_health(&subscriber, 1, false);
    peer.set_status(200);
    wait_for_health(&subscriber, 1, true);
}

#[test]
fn instances_that_cannot_be_probed_keep_their_health_and_are_counted() {
    // Loopback addresses are checked only if the server listens only on loopback, as it does here.
    // 0.0.0.0 is never checked, although it also reaches this host.
    let server = Server::start();
    let name = service("unchecked");
    for (ip, port) in [("0.0.0.0", 80), ("0.0.0.0", 81)] {
        register_persistent(&server, &name, ip, port);
    }
    let unchecked = |reason: &str| format!("nacre_unchecked_instances{{why=\"{reason}\"}}");
    until_metric(&server, &unchecked("address_forbidden"), 2.0);
    assert_eq!(metric(&server, "nacre_checked_instances"), 0.0);
    until_problems(&server, &["0.0.0.0"]);
    // With the checker `NONE`, health is set manually, so instances do not count as unchecked.
    set_checker(&server, &name, "%7B%22type%22:%22NONE%22%7D", 80);
    until("the gauge drops to 0", || metric(&server, &unchecked("address_forbidden")) == 0.0);
    until_problems(&server, &[]);
}

/// Waits until exactly these addresses are reported as forbidden targets.
fn until_problems(server: &Server, expected: &[&str]) {
    until("the forbidden targets are listed", || {
        let problems = send_ok(server, "GET", "/nacos/v3/console/nacre/problems").data();
        let rows = problems["rows"].as_array().expect("rows").iter();
        let forbidden = rows.filter(|row| row["kind"] == "forbidden-target");
        forbidden.map(|row| row["address"].as_str().expect("text")).eq(expected.iter().copied())
    });
}

#[test]
fn a_host_name_is_probed_at_its_allowed_addresses() {
    let mut port = Port::open();
    let directory = Directory::new("hosts");
    // The first address of `orders.test` refuses, and 0.0.0.0 would reach the open port.
    let hosts = "127.0.0.2 orders.test\n127.0.0.1 orders.test\n0.0.0.0 forbidden.test\n";
    let Some(wrapper) = binary_with_hosts(directory.path(), hosts) else { return };
    let mut server = Server::spawn_with_binary(wrapper, free_port(), &[]);
    server.wait_ready();
    speed_up_checks(&server);

    let name = service("checked-name");
    register_persistent(&server, &name, "forbidden.test&healthy=false", port.number());
    until_problems(&server, &["forbidden.test"]);
    assert_eq!(metric(&server, PASSED_PROBES), 0.0);

    let name = service("checked-orders");
    register_persistent(&server, &name, "orders.test", port.number());
    let subscriber = client(&server);
    subscriber.subscribe(&name, "").unwrap();
    until_metric(&server, PASSED_PROBES, 1.0);
    port.set_open(false);
    wait_for_health(&subscriber, port.number(), false);
    port.set_open(true);
    wait_for_health(&subscriber, port.number(), true);
}

#[test]
fn a_host_name_that_does_not_resolve_becomes_unhealthy() {
    let server = Server::start();
    speed_up_checks(&server);
    let name = service("unresolved");
    // The empty label makes the lookup fail without a query to a name server.
    register_persistent(&server, &name, "gone..invalid", 80);

    let subscriber = client(&server);
    assert!(subscriber.subscribe(&name, "").unwrap().hosts[0].healthy);
    wait_for_health(&subscriber, 80, false);
}

#[test]
fn invalid_checker_is_rejected() {
    let server = Server::start();
    let name = service("wrong-check");
    for (checker, reason) in [
        ("%22HTTP%22,%22path%22:%22/a%20b%22", "not a valid URL path"),
        ("%22MYSQL%22,%22user%22:%22u%22", "requires cmd"),
        ("%22LDAP%22", "JSON of a known type"),
    ] {
        let cluster = format!("serviceName={}&clusterName=DEFAULT&checkPort=80", name.name);
        let check = format!("useInstancePort4Check=true&healthChecker=%7B%22type%22:{checker}%7D");
        let response = send(&server, "PUT", &format!("/nacos/v1/ns/cluster?{cluster}&{check}"));
        assert_eq!(response.status, 400, "{checker}: {}", response.text());
        assert!(response.text().contains(reason), "{checker}: {}", response.text());
    }
}

#[test]
fn a_panic_in_a_grpc_check_fails_only_that_check() {
    let port = free_port();
    let _peer = GrpcServer::listen_on_port(port, |_, _| {
        Reply::Message(HealthCheckResponse::new(ServingStatus::Serving).encode_to_vec())
    });
    let server = crate::wire::jobs::server_with_failpoint("probe", &[]);
    speed_up_checks(&server);
    let client = client(&server);
    let mut instance = nacre_proto::client::Instance {
        ip: "127.0.0.1".to_owned(),
        port: port.into(),
        weight: 1.0,
        healthy: true,
        enabled: true,
        ephemeral: true,
        ..Default::default()
    };
    instance.metadata = Some([("preserved.health.check".to_owned(), "grpc".to_owned())].into());
    client.register(&service("checked-grpc"), &instance).expect("register");
    until_metric(&server, PASSED_PROBES, 1.0);
    assert!(server.log().contains("NACRE_FAILPOINT_PANIC=probe"));
}
