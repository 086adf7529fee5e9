//! Tests against several nodes: failover, redirects, and detection of incomplete instance lists.

use crate::load::{fleet_plan, wait_for};
use crate::registry::{MockRegistry, RegistryFault};
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::{Target, fleet, node_loss};
use serde_json::json;
use std::time::Duration;

const CLIENTS: usize = 48;

fn start_cluster() -> ([MockRegistry; 3], Target) {
    let first = MockRegistry::start(true);
    let nodes = [first.clone(), first.add_node(), first.add_node()];
    let other_nodes = vec![nodes[1].addr, nodes[2].addr];
    (nodes, Target { other_nodes, threads: 2, ..Target::new("cluster", first.addr) })
}

/// Runs the `node-loss` scenario, and calls `disturb` once all clients have finished their setup.
fn run_node_loss(target: &Target, disturb: impl FnOnce() + Send) -> Report {
    let name = format!("nacre-node-loss-{}-{}", std::process::id(), target.address.port());
    let ready = std::env::temp_dir().join(name);
    let plan = node_loss::Plan {
        fleet: fleet::Plan { clients: CLIENTS, per_service: 6, ..fleet_plan() },
        ready_file: Some(ready.clone()),
        wait: Duration::from_secs(60),
        redo: Duration::from_millis(100),
    };
    let report = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("the ready file", || ready.exists());
            disturb();
        });
        node_loss::run(&plan, target).unwrap()
    });
    std::fs::remove_file(ready).unwrap();
    report
}

#[test]
fn clients_of_a_lost_node_fail_over_to_the_next_one() {
    let (nodes, target) = start_cluster();
    nodes[0].keep_instances_after_disconnect();
    let report = run_node_loss(&target, || nodes[0].disconnect_all());
    assert!(report.is_success(), "{}", report.render());
    let counts =
        ["clients_lost", "clients_returned", "missing_instances"].map(|it| report.value(it));
    assert_eq!(counts, [16.0, 16.0, 0.0].map(Some), "{}", report.render());
    assert!(report.value("whole_again_s").unwrap() > 0.0, "{}", report.render());
    assert_eq!(nodes.map(|node| node.accepted_connections()), [16, 32, 16]);
}

#[test]
fn load_test_detects_instances_lost_when_their_node_fails() {
    let (nodes, target) = start_cluster();
    let report = run_node_loss(&target, || nodes[0].disconnect_all());
    assert!(report.render().contains("live instances were missing"), "{}", report.render());
    let missing = report.value("missing_instances").unwrap();
    assert!((1.0..=16.0).contains(&missing), "{}", report.render());
}

#[test]
fn an_instance_that_is_missing_from_one_push_is_detected() {
    let (nodes, target) = start_cluster();
    nodes[0].keep_instances_after_disconnect();
    let report = run_node_loss(&target, || {
        nodes[0].inject_fault(RegistryFault::MissingHost);
        nodes[0].disconnect_all();
    });
    assert!(report.render().contains("live instances were missing"), "{}", report.render());
}

#[test]
fn redirected_clients_ack_and_reconnect_to_the_named_node() {
    let (nodes, target) = start_cluster();
    nodes[0].keep_instances_after_disconnect();
    let report = run_node_loss(&target, || {
        let port = (nodes[2].addr.port() - 1_000).to_string();
        let redirect = json!({"requestId": "9", "serverIp": "127.0.0.1", "serverPort": port});
        nodes[0].broadcast("ConnectResetRequest", &redirect);
        wait_for("all clients on the last node", || {
            nodes[2].accepted_connections() == 16 + CLIENTS
        });
        let accepted = nodes.each_ref().map(MockRegistry::accepted_connections);
        assert_eq!(accepted, [16, 16, 16 + CLIENTS]);
        let acks = || nodes[0].acks().iter().filter(|it| *it == "ConnectResetResponse 9").count();
        wait_for("the acknowledgements", || acks() > 0);
        nodes[2].disconnect_all();
    });
    assert_eq!(report.value("asked_to_leave"), Some(CLIENTS as f64), "{}", report.render());
    assert_eq!(report.value("missing_instances"), Some(0.0), "{}", report.render());
}
