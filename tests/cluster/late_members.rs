//! One member is slow or paused. The others keep serving, and no live instance is lost.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::agent::send_signal;
use nacre_testkit::grpc::{call_json, connect_as};
use nacre_testkit::http::{get_json, metric, send, send_ok};
use nacre_testkit::lag::Slowdown;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::{assert_throughout, wait_for};
use nacre_testkit::wait::{WAIT, until};
use rustix::process::Signal;
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const SLOW: usize = 2;
const INSTANCE: &str = "/nacos/v1/ns/instance";

/// Enough HTTP providers that each node is almost certainly responsible for one.
const PROVIDERS: usize = 24;

fn start_with_slowdown(settings: &[&str]) -> (Nodes, Slowdown) {
    let (mut nodes, slowdown) = (Nodes::start_with(3, settings), Slowdown::new());
    let (name, value) = slowdown.environment();
    nodes.nodes[SLOW].add_env_var(name, value);
    nodes.nodes[SLOW].kill_and_restart();
    (nodes, slowdown)
}

pub(super) fn healthy_count(node: &Server, service: &str) -> usize {
    let list = get_json(node, &format!("{INSTANCE}/list?serviceName={service}&healthyOnly=true"));
    list["hosts"].as_array().unwrap_or_else(|| panic!("no list: {list}")).len()
}

pub(super) fn wait_listed(nodes: &[Server], service: &str, count: usize) {
    until("the nodes agree", || nodes.iter().all(|node| healthy_count(node, service) == count));
}

fn http_providers() -> Vec<String> {
    let query = |number| format!("serviceName=orders&ip=127.100.0.{number}&port=8080");
    (1..=PROVIDERS).map(query).collect()
}

/// Sends the same call for all providers, and returns whether each has succeeded.
fn call_for_all(node: &Server, method: &str, path: &str) -> bool {
    let call = |query: &String| send(node, method, &format!("{INSTANCE}{path}?{query}"));
    http_providers().iter().all(|query| call(query).ok_text().is_some())
}

/// Leaves a registration in the socket of a paused node.
fn queue_registration(node: &Server, query: &str) -> TcpStream {
    let mut socket = TcpStream::connect(node.address()).expect("connect");
    let head = format!("POST {INSTANCE}?{query} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    socket.write_all(head.as_bytes()).expect("send a registration");
    socket
}

#[test]
fn http_providers_that_restart_during_a_pause_are_listed_on_all_nodes() {
    let Nodes { nodes, .. } = &Nodes::start(3);
    until("the registrations", || call_for_all(&nodes[0], "POST", ""));
    wait_listed(nodes, "orders", PROVIDERS);
    until("the heartbeats", || call_for_all(&nodes[0], "PUT", "/beat"));

    let losses = || nodes[0].log().matches("a member is unreachable").count();
    let earlier_losses = losses();
    send_signal(nodes[SLOW].pid(), Signal::STOP);
    until("the pause is noticed", || losses() > earlier_losses);
    until("the deregistrations", || call_for_all(&nodes[0], "DELETE", ""));
    wait_listed(&nodes[..SLOW], "orders", 0);

    let queries = http_providers();
    let sockets: Vec<_> = queries.iter().map(|it| queue_registration(&nodes[SLOW], it)).collect();
    send_signal(nodes[SLOW].pid(), Signal::CONT);
    for mut socket in sockets {
        socket.read_to_end(&mut Vec::new()).expect("a response");
    }

    until("all nodes list all providers", || {
        for query in &queries {
            let heartbeat = send(&nodes[SLOW], "PUT", &format!("{INSTANCE}/beat?{query}"));
            if heartbeat.text().contains("20404") {
                send(&nodes[SLOW], "POST", &format!("{INSTANCE}?{query}"));
            }
        }
        nodes.iter().all(|node| healthy_count(node, "orders") == PROVIDERS)
    });
}

#[test]
fn http_providers_that_wait_for_a_paused_member_stay_healthy() {
    let Nodes { nodes, .. } = &Nodes::start(3);
    until("the registrations", || call_for_all(&nodes[0], "POST", ""));
    wait_listed(nodes, "orders", PROVIDERS);
    for node in nodes {
        until("the heartbeats", || call_for_all(node, "PUT", "/beat"));
    }

    // Each provider's next heartbeat waits on the paused node, for longer than its removal time.
    send_signal(nodes[SLOW].pid(), Signal::STOP);
    assert_throughout(Duration::from_secs(35), || {
        assert!(nodes[..SLOW].iter().all(|node| healthy_count(node, "orders") == PROVIDERS));
    });
}

fn provide_and_subscribe(nodes: &Nodes, node: usize) -> Client {
    let (client, orders) = (nodes.client(node), ServiceName::public("orders"));
    client.register(&orders, &instance("127.100.1.1", 80 + node as u16, &[])).expect("register");
    client.subscribe(&orders, "").expect("subscribe");
    client
}

fn assert_healthy_nodes_keep_serving(pause_ms: u32) {
    let (nodes, slowdown) = start_with_slowdown(&[]);
    let clients = [0, 1, SLOW].map(|node| provide_and_subscribe(&nodes, node));
    wait_listed(&nodes.nodes, "orders", 3);

    // A node used to leave service 10 s after a member's instances had stopped arriving.
    slowdown.stutter(pause_ms, 50);
    assert_throughout(Duration::from_secs(25), || {
        for (node, client) in nodes.nodes[..SLOW].iter().zip(&clients) {
            send_ok(node, "GET", "/nacos/v1/console/health/readiness");
            assert_eq!(healthy_count(node, "orders"), 3);
            assert!(client.drain_pushes().iter().all(|push| push.kind != "ConnectResetRequest"));
        }
    });

    // The healthy nodes have taken over the HTTP providers, so no call waits for the slow one.
    until("the registrations", || call_for_all(&nodes.nodes[0], "POST", ""));
    let [crashed, _others @ ..] = clients;
    crashed.kill();
    wait_listed(&nodes.nodes[..SLOW], "orders", PROVIDERS + 2);
}

#[test]
fn healthy_nodes_keep_serving_while_a_member_stalls_briefly() {
    assert_healthy_nodes_keep_serving(1_200);
}

#[test]
fn healthy_nodes_keep_serving_while_a_member_stalls_and_closes_its_links() {
    assert_healthy_nodes_keep_serving(2_200);
}

#[test]
fn provider_that_is_redirected_while_a_member_is_late_keeps_its_instances() {
    const GRACE: Duration = Duration::from_secs(5);
    let (nodes, slowdown) = start_with_slowdown(&["nacre.naming.redirect-grace-ms=5000"]);
    let services = ["returns", "dies"];
    let own = instance("127.100.1.1", 20_880, &[]);
    let provider = nodes.client(0);
    for service in services {
        provider.register(&ServiceName::public(service), &own).expect("register");
        wait_listed(&nodes.nodes, service, 1);
    }

    slowdown.start(350);
    until("the node is late", || metric(&nodes.nodes[SLOW], "nacre_late") == Some(1.0));
    let id = provider.connection_id().expect("a connection id");
    send_ok(
        &nodes.nodes[0],
        "GET",
        &format!("/nacos/v2/core/loader/reloadClient?connectionId={id}"),
    );
    provider.wait_closed(WAIT).expect("the node closes the connection");
    assert_throughout(2 * GRACE, || {
        assert_eq!(services.map(|service| healthy_count(&nodes.nodes[0], service)), [1, 1]);
    });

    let provider = nodes.client(SLOW);
    provider.register(&ServiceName::public("returns"), &own).expect("register");
    slowdown.end();
    wait_listed(&nodes.nodes, "dies", 0);
    wait_listed(&nodes.nodes, "returns", 1);
}

#[test]
fn lease_does_not_end_while_its_holders_node_is_late() {
    let (nodes, slowdown) = start_with_slowdown(&[]);
    let acquire = |node: usize, lease_ms: u32| {
        let client = connect_as(nodes.nodes[node].grpc_address(), Profile::for_module("lock"));
        let lock = json!({ "key": "nightly", "expiredTime": lease_ms, "lockType": "NACOS_LOCK" });
        let request = json!({ "lockOperationEnum": "ACQUIRE", "lockInstance": lock });
        let response = call_json(&client, "LockOperationRequest", &request, &[]);
        (response["result"] == true).then_some(client)
    };
    let mut holder = None;
    until("the lock", || {
        holder = acquire(SLOW, 8_000);
        holder.is_some()
    });

    slowdown.start(350);
    assert_throughout(Duration::from_secs(12), || assert!(acquire(0, 8_000).is_none()));

    slowdown.end();
    until("the end of the lease", || acquire(0, 8_000).is_some());
}

#[test]
fn late_leader_hands_over_to_a_member_that_is_on_time() {
    // With this timeout, no follower starts an election instead.
    let mut nodes = Nodes::start_with(3, &["nacre.raft.election-timeout-ms=4000"]);
    let slowdowns = [(); 3].map(|()| Slowdown::new());
    for (node, slowdown) in nodes.nodes.iter_mut().zip(&slowdowns) {
        let (name, value) = slowdown.environment();
        node.add_env_var(name, value);
        node.kill_and_restart();
    }
    let leader = || nodes.nodes.iter().position(|it| metric(it, "nacre_raft_leader") == Some(1.0));
    let slow = wait_for("a leader", || leader().ok_or("none"));

    slowdowns[slow].stutter(900, 100);
    until("the handover", || nodes.nodes[slow].log().contains("to a member that is on time"));
    until("another leader", || leader().is_some_and(|node| node != slow));
}
