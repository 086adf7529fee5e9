//! Registered addresses that callers do not reach. Remote clients come through a proxy on loopback.

use super::{problems, wait_for_problem};
use crate::cli::support::{Cli, assert_contains};
use crate::wire::proxy_protocol::relay_once;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc;
use nacre_testkit::http::metric;
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::http::{Request, request, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::port::Port;
use nacre_testkit::server::{Server, setting_args};
use nacre_testkit::wait::until;

pub const SETTINGS: [&str; 4] = [
    "nacre.proxy-protocol.grpc.trusted-proxies=127.0.0.1",
    "nacre.proxy-protocol.optional=true",
    "nacre.http.trusted-proxies=127.0.0.1",
    "nacre.consul.enabled=true",
];

pub fn start() -> (Server, Cli) {
    let server = Server::start_with(&setting_args(&SETTINGS));
    let cli = Cli::new(&server.address());
    (server, cli)
}

pub fn client_from(server: &Server, source: &str) -> Client {
    let header = format!("PROXY TCP4 {source} 192.0.2.1 4000 9848\r\n");
    grpc::connect_as(relay_once(server.grpc_address(), header.as_bytes()), Profile::default())
}

pub fn request_from(server: &Server, source: &str, method: &str, target: &str) -> Request {
    request(server, method, target).header("X-Forwarded-For", source)
}

pub fn provider(server: &Server, source: &str, ip: &str) -> Client {
    let client = client_from(server, source);
    client.register(&ServiceName::public("orders"), &instance(ip, 80, &[])).expect("register");
    client
}

#[test]
fn local_address_of_a_remote_client_is_listed_while_it_is_registered() {
    let (server, cli) = start();
    let _local = provider(&server, "127.0.0.1", "127.0.0.2");
    let _behind_nat = provider(&server, "192.0.2.6", "10.0.0.6");
    let remote = provider(&server, "192.0.2.7", "127.0.0.1");
    let target = "/nacos/v1/ns/instance?serviceName=stock&ip=0.0.0.0&port=81";
    request_from(&server, "192.0.2.8", "POST", target).send_ok();

    let text = wait_for_problem(&cli, "cannot call instance 0.0.0.0:81");
    assert_contains(&text, "cannot call instance 127.0.0.1:80");
    assert_eq!(problems(&cli).len(), 2);

    remote.deregister(&ServiceName::public("orders"), &instance("127.0.0.1", 80, &[])).unwrap();
    send_ok(&server, "DELETE", target);
    wait_for_problem(&cli, "no client problems");
}

#[test]
fn address_of_two_hosts_is_found_across_nodes_and_pages() {
    let nodes = Nodes::start_with(3, &SETTINGS);
    let [first, second, third] = &nodes.nodes[..] else { panic!("three nodes") };
    let cli = Cli::new(&third.address());
    let _same_host = [first, second].map(|node| provider(node, "192.0.2.6", "10.0.0.6"));
    let _one = provider(first, "192.0.2.7", "172.17.0.2");

    let fleet = Vec::from_iter((1..3_000).map(|port| instance("10.0.0.9", port, &[])));
    let gateway = nodes.client(0);
    gateway.batch_register(&ServiceName::public("orders"), &fleet).unwrap();
    let other = provider(second, "192.0.2.8", "172.17.0.2");

    let text = wait_for_problem(&cli, "several hosts have registered 172.17.0.2:80");
    assert!(text.contains("192.0.2.7") && text.contains("192.0.2.8"), "{text}");
    assert_eq!(problems(&cli).len(), 2);

    drop(other);
    until("the end of the problem", || problems(&cli).is_empty());
}

#[test]
fn repeated_replacement_is_a_problem_but_an_update_is_not() {
    let (server, cli) = start();
    let client = grpc::client(&server);
    let register = |port, version| {
        let instance = instance("127.0.0.1", port, &[("version", version)]);
        client.register(&ServiceName::public("orders"), &instance).expect("register");
    };

    for (port, version) in [(80, "1"), (80, "2"), (80, "3"), (81, "3")] {
        register(port, version);
    }
    cli.ok("problems");

    register(80, "3");
    let text = cli.exits(1, "problems").stdout;
    assert_contains(&text, "replace each other: 127.0.0.1:81, 127.0.0.1:80");
}

#[test]
fn ephemeral_instances_get_the_checks_that_they_request() {
    let open = Port::open();
    let closed = Port::closed();
    let web = MockServer::start(|request| {
        request.respond(if request.target == "/up" { 200 } else { 503 }, "");
    });
    let (server, cli) = start();
    let client = grpc::client(&server);
    let cases = [
        ("open", "tcp", open.number(), "", true),
        ("closed", "tcp", closed.number(), "", false),
        ("up", "http", web.port(), "/up", true),
        ("down", "http", web.port(), "/down", false),
    ];

    for (name, check, port, path, _) in cases {
        let metadata = [("preserved.health.check", check), ("preserved.health.http.path", path)];
        client
            .register(&ServiceName::public(name), &instance("127.0.0.1", port, &metadata))
            .unwrap();
    }
    let passed = "nacre_health_probes_total{outcome=\"passed\"}";
    until("two checks pass", || metric(&server, passed) >= Some(2.0));
    wait_for_problem(&cli, &format!("TCP, port {}: connection refused", closed.number()));
    wait_for_problem(&cli, &format!("HTTP, port {}: error status", web.port()));
    cli.spawn("explain service down", "").wait_for_stdout("failed-check");

    for (name, .., is_healthy) in cases {
        let target = format!("/nacos/v3/admin/ns/instance/list?serviceName={name}");
        assert_eq!(send_ok(&server, "GET", &target).data()[0]["healthy"], is_healthy, "{name}");
    }
}

#[test]
fn failing_instance_is_not_served_again_when_its_client_moves() {
    let closed = Port::closed();
    let mut nodes = Nodes::start(3);
    let cli = Cli::new(&nodes.nodes[1].address());
    let service = ServiceName::public("orders");
    let dead = instance("127.0.0.1", closed.number(), &[("preserved.health.check", "tcp")]);
    let old_connection = nodes.client(0);
    old_connection.register(&service, &dead).unwrap();

    assert_contains(&wait_for_problem(&cli, "connection refused"), "application orders");
    assert_eq!(cli.json("app show orders")["problems"][0]["kind"], "failed-check");

    let health = |node: &Server| {
        let target = "/nacos/v3/admin/ns/instance/list?serviceName=orders";
        let rows = send_ok(node, "GET", target).data();
        Vec::from_iter(rows.as_array().expect("rows").iter().map(|it| it["healthy"] == true))
    };
    until("the failure on the other node", || health(&nodes.nodes[1]) == [false]);

    nodes.nodes[0].terminate();
    let new_connection = nodes.client(1);
    new_connection.register(&service, &dead).unwrap();
    assert!(!health(&nodes.nodes[1]).contains(&true));
}
