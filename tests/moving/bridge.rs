//! Tests of `nacre bridge` while clients use both the old and the new server.

use crate::moving::process::{self, Bridge, Proxy};
use crate::moving::support::{WAIT, get, get_data, run_command, until};
use nacre_client::{self as client, Client, ServiceName};
use nacre_testkit::agent::send_signal;
use nacre_testkit::grpc;
use nacre_testkit::server::{Server, free_port};
use rustix::process::Signal;
use serde_json::Value;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

fn register_grpc_client(server: &Server, service: &str, port: u16) -> Client {
    let client = grpc::client(server);
    let instance = client::instance("10.0.0.1", port, &[("zone", "a")]);
    client.register(&ServiceName::public(service), &instance).expect("register");
    client
}

/// The sorted ports of the service's instances. Asserts that each is healthy and has metadata.
fn ports(server: &Server, service: &str) -> Option<Vec<u64>> {
    let list = get(server, "/v1/ns/instance/list", &[("serviceName", service)])?;
    let list: Value = serde_json::from_str(&list).expect("JSON");
    let hosts = list["hosts"].as_array().expect("hosts");
    let port = |host: &Value| {
        assert_eq!((&host["metadata"]["zone"], &host["healthy"]), (&"a".into(), &true.into()));
        host["port"].as_u64().expect("a port")
    };
    let mut ports: Vec<u64> = hosts.iter().map(port).collect();
    ports.sort_unstable();
    Some(ports)
}

#[test]
fn instances_are_mirrored_both_ways_until_removed() {
    let old = Server::start();
    check_instances_are_mirrored(&old, &old.address());
}

#[test]
fn instances_are_mirrored_both_ways_with_nacos_2_x() {
    let old = Server::start();
    check_instances_are_mirrored(&old, &Proxy::imitating_nacos_2_x(&old).address());
}

#[test]
fn bridge_moves_its_copy_of_a_grpc_client_to_another_cluster_before_removal() {
    let (old, new) = (Server::start(), Server::start());
    let (proxy, _before) = (Proxy::imitating_nacos_2_x(&old), register_grpc_client(&new, "s", 1));
    let _bridge = Bridge::start(&proxy.address(), &new);
    until("there is a mirror", || ports(&old, "s") == Some(vec![1]));
    let removed = || {
        let query = [("serviceName", "s"), ("clusterName", "nacre-bridge-removed")];
        get_data(&old, "/v3/admin/ns/instance/list", &query)[0].clone()
    };
    let held = proxy.hold_request("DELETE /nacos/v1/ns/instance?");
    let _after = register_grpc_client(&old, "s", 1);
    let handle = held.recv_timeout(WAIT).expect("the bridge's request");
    // Nacos drops an override with its instance, so the bridge's copy changes cluster first.
    until("the mirror has left the client's cluster", || removed()["enabled"] == false);
    drop(handle);
    until("only the client is left", || removed().is_null() && ports(&old, "s") == Some(vec![1]));
}

fn check_instances_are_mirrored(old: &Server, address: &str) {
    let new = Server::start();
    let first = register_grpc_client(old, "known", 1);
    let bridge = Bridge::start(address, &new);
    until("an existing service is mirrored", || ports(&new, "known") == Some(vec![1]));
    let second = register_grpc_client(&new, "known", 2);
    until("the old server has a mirror", || ports(old, "known") == Some(vec![1, 2]));
    let other = register_grpc_client(&new, "unknown", 3);
    until("a new service is mirrored", || ports(old, "unknown") == Some(vec![3]));
    assert_eq!(ports(&new, "known"), Some(vec![1, 2]));

    // When a client moves to the new server, its instance replaces the copy made by the bridge.
    let moved = register_grpc_client(&new, "known", 1);
    until("each instance is listed once", || ports(&new, "known") == Some(vec![1, 2]));
    drop(first);
    until("the moved client is mirrored back", || ports(old, "known") == Some(vec![1, 2]));

    for client in [moved, second, other] {
        drop(client);
    }
    for service in ["known", "unknown"] {
        for server in [old, &new] {
            until("no instance is left", || ports(server, service) == Some(vec![]));
        }
    }
    // No removed instance reappears in later sync rounds.
    let rounds = bridge.status();
    assert_eq!(rounds["old"]["answers"], true, "{rounds}");
    until("no instances differ", || bridge.status()["instances_differ"] == 0);
    let log = bridge.log();
    assert!(!log.contains("returned invalid JSON"), "a response was not parsed: {log}");
    assert_eq!((ports(old, "known"), ports(&new, "known")), (Some(vec![]), Some(vec![])));
}

fn assert_instance_ports_until_stopped(
    server: &Server,
    expected: &[u64],
    stop: &AtomicBool,
    polls: &AtomicU64,
) {
    while !stop.load(Ordering::Relaxed) {
        if let Some(seen) = ports(server, "held") {
            assert_eq!(seen, expected, "on {}", server.address());
            polls.fetch_add(1, Ordering::Relaxed);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn restarting_bridge_or_old_server_removes_no_instance_on_the_new() {
    let (mut old, new) = (Server::start(), Server::start());
    let mut bridge = Bridge::start(&old.address(), &new);
    let publishers = [register_grpc_client(&old, "held", 1), register_grpc_client(&new, "held", 2)];
    for server in [&old, &new] {
        until("both are on both", || ports(server, "held") == Some(vec![1, 2]));
    }
    let (stop, polls) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| assert_instance_ports_until_stopped(&new, &[1, 2], &stop, &polls));
        bridge.kill();
        bridge.start_again();
        old.kill();
        until("the bridge notices", || bridge.status()["old"]["answers"] == false);
        let before = polls.load(Ordering::Relaxed);
        until("the list is polled 100 more times", || polls.load(Ordering::Relaxed) > before + 100);
        // An empty server at the same address, like Nacos after a restart.
        let empty = Server::spawn_on(old.http_port(), &[]);
        until("the bridge reconnects", || bridge.status()["old"]["answers"] == true);
        until("the new server's instance is mirrored again", || {
            ports(&empty, "held").is_some_and(|ports| ports.contains(&2))
        });
        let again = grpc::client(&empty);
        let instance = client::instance("10.0.0.1", 1, &[("zone", "a"), ("is", "again")]);
        again.register(&ServiceName::public("held"), &instance).expect("register");
        until("the new registration is mirrored", || {
            let list = get(&new, "/v1/ns/instance/list", &[("serviceName", "held")]);
            list.is_some_and(|list| list.contains("again"))
        });
        stop.store(true, Ordering::Relaxed);
        drop(again);
        until("a later disconnect removes the mirror", || ports(&new, "held") == Some(vec![2]));
    });
    drop(publishers);
}

#[test]
fn hung_old_server_does_not_stall_the_bridge() {
    let (old, new) = (Server::start(), Server::start());
    let bridge = Bridge::start(&old.address(), &new);
    let [_kept, stopped] =
        [register_grpc_client(&old, "held", 1), register_grpc_client(&new, "held", 2)];
    for server in [&old, &new] {
        until("both are on both", || ports(server, "held") == Some(vec![1, 2]));
    }
    send_signal(old.pid(), Signal::STOP);
    until("rounds no longer wait for the request timeout", || {
        let status = bridge.status();
        assert_eq!(status["new"]["answers"], true, "{status}");
        assert_eq!(ports(&new, "held"), Some(vec![1, 2]));
        status["old"]["answers"] == false && status["lag_ms"].as_u64() < Some(9_000)
    });
    // Had the bridge assumed that the new server restarted, it would now keep the instance.
    drop(stopped);
    until("the bridge sees the disconnect", || bridge.status()["new"]["instances"] == 0);
}

#[test]
fn bridge_exits_after_the_new_server_takes_over_the_old_address() {
    let (mut old, new) = (Server::start(), Server::start());
    let address = Proxy::new(&old);
    let mut bridge = Bridge::start(&address.address(), &new);
    let publishers = [register_grpc_client(&old, "held", 1), register_grpc_client(&new, "held", 2)];
    until("both are on the new side", || ports(&new, "held") == Some(vec![1, 2]));
    let (stop, polls) = (AtomicBool::new(false), AtomicU64::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| assert_instance_ports_until_stopped(&new, &[1, 2], &stop, &polls));
        old.kill();
        address.target_port.store(new.http_port(), Ordering::Relaxed);
        until("the bridge notices", || bridge.status()["one_server"] == true);
        let before = polls.load(Ordering::Relaxed);
        until("the list is polled 100 times", || polls.load(Ordering::Relaxed) > before + 100);
        stop.store(true, Ordering::Relaxed);
    });
    let moved = register_grpc_client(&new, "held", 1);
    until("the bridge exits", || bridge.child.try_wait().expect("poll the bridge").is_some());
    assert_eq!(bridge.child.wait().expect("an exit status").code(), Some(0));
    assert_eq!(ports(&new, "held"), Some(vec![1, 2]), "each client once");
    drop((moved, publishers));
}

#[test]
fn restarted_bridge_uses_saved_address_after_dns_name_is_repointed() {
    let (old, new) = (Server::start(), Server::start());
    let name = Proxy::new(&new).address();
    let state = new.home().join("pinned");
    let arguments = ["--state", state.to_str().expect("a path")];
    let (text, exit) = run_command(&mut process::bridge_cmd(&name, &new, &arguments));
    assert!(exit == 2 && text.contains("is the new server itself"), "{text}");

    // A first run saves the old server's address, as if the DNS name still resolved to it.
    drop(Bridge::start_with(&old.address(), &new, &arguments));
    let _bridge = Bridge::start_with(&name, &new, &arguments);
    let _publishers =
        [register_grpc_client(&old, "split", 1), register_grpc_client(&new, "split", 2)];
    for server in [&old, &new] {
        until("both are on both", || ports(server, "split") == Some(vec![1, 2]));
    }
}

#[test]
fn the_bridge_waits_for_a_server_that_starts_later() {
    let (new, port) = (Server::start(), free_port());
    let bridge = Bridge::spawn(&format!("127.0.0.1:{port}"), &new, &[]);
    until("the bridge waits", || bridge.log().contains("waiting"));
    let _late = Server::spawn_on(port, &[]);
    until("the bridge connects", || bridge.status()["old"]["answers"] == true);
}
