//! The timeline of three nodes shows each event once, through restarts, crashes and partitions.

use super::availability::{ALL, connect, register_provider, wait_listed};
use nacre_client::{Client, ServiceName};
use nacre_testkit::rollout::{Application, publish_old_content};
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, wait_until};
use nacre_testkit::timeline::{expect_rows, fetch};
use rustix::process::Signal;
use serde_json::json;
use std::net::SocketAddr;

const REGISTERED: &str = "instance-registered";

fn http(bed: &Testbed, node: usize) -> SocketAddr {
    bed[node].endpoint().http_address()
}

fn subscribe(bed: &Testbed, node: usize) -> Client {
    let client = connect(bed, node);
    client.subscribe(&ServiceName::public("orders"), "").unwrap();
    client
}

/// Waits for a later event of each node, so that all their earlier ones are stored.
fn flush(bed: &Testbed, name: &str) {
    let names = ALL.map(|node| format!("{name}-{node}"));
    let _markers = ALL.map(|node| register_provider(bed, node, &names[node]));
    for name in names {
        expect_rows(http(bed, 0), &format!("serviceName={name}"), &[REGISTERED]);
    }
}

#[test]
fn an_outage_outlasts_its_leader_and_a_restart_of_the_cluster() {
    let (mut bed, [leader, second, third]) = Testbed::start_cluster(&[STABLE_LEADER]);
    let providers = ALL.map(|node| {
        let ip = format!("127.0.1.{node}");
        Application::connect(bed[node].endpoint().grpc(), "public", [&ip, &ip], "orders")
    });
    let consumer = subscribe(&bed, third);
    publish_old_content(http(&bed, leader));
    wait_until("all listeners", || {
        fetch(http(&bed, third), "?kind=config")["rows"][0]["count"] == 3
    });
    flush(&bed, "up");

    drop(providers);
    for node in ALL {
        wait_until("the outage", || fetch(http(&bed, node), "/outages")["rows"][0].is_object());
    }
    flush(&bed, "down");
    flush(&bed, "saved");

    bed[leader].kill();
    let shared = "kind=config,outage";
    expect_rows(http(&bed, second), shared, &["config-published", "service-down"]);
    assert_eq!(fetch(http(&bed, second), "")["silent"], json!([bed[leader].address()]));

    drop(consumer);
    bed[second].terminate();
    bed[third].terminate();
    ALL.into_iter().for_each(|node| bed[node].start());
    bed.wait_healthy(&ALL);

    let _provider = register_provider(&bed, second, "orders");
    expect_rows(
        http(&bed, leader),
        shared,
        &["config-published", "service-down", "service-recovered"],
    );
    let removals = "serviceName=orders&kind=instance-removed";
    let rows = expect_rows(http(&bed, third), removals, &["instance-removed connection-closed"]);
    assert_eq!((&rows[0]["addressCount"], &rows[0]["total"]), (&json!(3), &json!(3)));
}

#[test]
fn a_rolling_restart_changes_no_instance() {
    let (mut bed, _) = Testbed::start_cluster(&[STABLE_LEADER]);
    let mut provider = register_provider(&bed, 0, "orders");
    let persistent = "/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.7&port=1&ephemeral=false";
    bed[1].endpoint().send_ok("POST", persistent).unwrap();
    flush(&bed, "before");

    for node in ALL {
        let _consumer = subscribe(&bed, (node + 2) % 3);
        bed[node].signal(Signal::TERM);
        provider.wait_closed(DEADLINE).unwrap();
        provider = register_provider(&bed, (node + 1) % 3, "orders");
        bed[node].wait_exit();
        bed[node].start();
        bed.wait_healthy(&ALL);
    }

    flush(&bed, "after");
    expect_rows(http(&bed, 0), "serviceName=orders", &[REGISTERED]);
    expect_rows(http(&bed, 0), "serviceName=db&kind=instance-registered", &[REGISTERED]);
    expect_rows(http(&bed, 0), "kind=node-stopped", &["node-stopped"; 3]);
}

#[test]
fn the_clients_of_a_crashed_leader_move_or_are_lost() {
    let retention = "nacre.naming.unreachable-retention-ms=20000";
    let (mut bed, [leader, second, third]) = Testbed::start_cluster(&[STABLE_LEADER, retention]);
    let _providers = ["orders", "moving"].map(|name| register_provider(&bed, leader, name));
    let _consumer = subscribe(&bed, third);
    wait_listed(&bed, &ALL, "moving", 1);
    flush(&bed, "before");

    bed[leader].kill();
    let _moved = register_provider(&bed, second, "moving");
    let member = format!("address={}&kind=node-unreachable,node-reachable", bed[leader].address());
    expect_rows(http(&bed, third), &member, &["node-unreachable"]);
    expect_rows(
        http(&bed, third),
        "serviceName=orders",
        &["instance-removed node-lost", "service-down"],
    );

    bed[leader].start();
    bed.wait_healthy(&ALL);
    expect_rows(http(&bed, leader), &member, &["node-unreachable", "node-reachable"]);
    expect_rows(http(&bed, leader), "serviceName=moving", &[REGISTERED]);
}

#[test]
fn both_sides_record_a_partition() {
    let (bed, [leader, second, isolated]) = Testbed::start_cluster(&[STABLE_LEADER]);
    let _provider = register_provider(&bed, second, "orders");
    let _consumer = subscribe(&bed, isolated);
    wait_listed(&bed, &ALL, "orders", 1);

    bed.network.set_links(&[isolated], &[leader, second], Link::CUT);
    let quorum = "kind=quorum-lost,quorum-restored";
    expect_rows(http(&bed, isolated), quorum, &["quorum-lost"]);
    expect_rows(http(&bed, second), "kind=node-unreachable", &["node-unreachable"]);

    bed.network.heal();
    expect_rows(http(&bed, second), quorum, &["quorum-lost", "quorum-restored"]);
    expect_rows(http(&bed, second), "serviceName=orders", &[REGISTERED]);
}

#[test]
fn a_replaced_node_leaves_a_gap() {
    let (mut bed, [leader, _, replaced]) = Testbed::start_cluster(&[STABLE_LEADER]);
    flush(&bed, "before");
    flush(&bed, "reviewed");
    expect_rows(http(&bed, leader), "kind=gap", &[]);

    bed[replaced].terminate();
    bed[replaced].wipe();
    bed[replaced].start();
    bed.wait_healthy(&ALL);

    for node in ALL {
        let filter = format!("serviceName=before-{replaced}");
        let rows = expect_rows(http(&bed, node), &filter, &["gap node-replaced"]);
        assert_eq!(rows[0]["node"], bed[replaced].address());
    }
}

#[test]
fn a_clock_that_can_reorder_events_causes_a_warning() {
    let (mut bed, [leader, _, skewed]) = Testbed::start_cluster(&[STABLE_LEADER]);
    bed[skewed].terminate();
    bed[skewed].clock.enable();
    bed[skewed].start();
    bed.wait_healthy(&ALL);
    assert_eq!(fetch(http(&bed, leader), "")["clockOffsets"], json!([]));

    bed[skewed].clock.set_offset(-30);
    let warning = format!("the clock of node {} differs by -", bed[skewed].address());
    wait_until("the warning", || {
        let output = bed[leader].command(&["events", "--since", "1h"]).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains(&warning)
    });
}
