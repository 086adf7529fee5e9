//! A rolling upgrade from an older version while clients write, register and watch.
//! `tests/cluster/build_release` builds the older binary.

use crate::cluster::clients::{Clients, NodeAddresses, is_healthy};
use crate::cluster::locks::client::TypedClient;
use nacre_testkit::catalog;
use nacre_testkit::http::{get_json, metric, send};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::rollout::{Application, Rollout, plan, publish_old_content};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::wait::until;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const OLD_BIN_VARIABLE: &str = "NACRE_OLD_BIN";

/// The cluster version in force on a node.
pub fn cluster_version(node: &Server) -> u16 {
    metric(node, "nacre_cluster_version").expect("the metric") as u16
}

/// Waits until the cluster version is the highest that the binary supports, and returns it.
pub fn wait_for_highest_cluster_version(nodes: &Nodes) -> u16 {
    let supported =
        metric(&nodes.nodes[0], "nacre_cluster_version_supported").expect("the metric") as u16;
    until("the old cluster has its highest version", || {
        nodes.nodes.iter().all(|node| cluster_version(node) == supported)
    });
    supported
}

/// The absolute path of the earlier release. Without one, the test is reported as skipped.
pub fn old_binary() -> Option<PathBuf> {
    let Some(old) = std::env::var_os(OLD_BIN_VARIABLE) else {
        nacre_testkit::skip::skipped(&format!(
            "{OLD_BIN_VARIABLE} is not set; see tests/cluster/upgrade"
        ));
        return None;
    };
    Some(std::path::absolute(old).expect("the path of the earlier release"))
}

fn start_old_cluster() -> Option<Nodes> {
    Some(Nodes::start_with_binary(old_binary()?, 3))
}

#[test]
#[ignore = "slow: tests/run --all"]
fn rolling_upgrade_loses_no_write_and_pushes_no_empty_list() {
    let Some(mut nodes) = start_old_cluster() else { return };
    let addresses: Vec<NodeAddresses> =
        nodes.nodes.iter().map(NodeAddresses::from_server).collect();
    let mut clients = Clients::start_providers(addresses.clone());
    let all_healthy = |round| addresses.iter().all(|node| is_healthy(*node, round));
    until("all instances are listed", || all_healthy(0));
    clients.start_writers_and_watchers();
    let initial = wait_for_highest_cluster_version(&nodes);
    let mut written = Vec::new();
    for (round, index) in (1..).zip(0..addresses.len()) {
        // Every node, old or new, accepts a write that must survive the rest of the upgrade.
        for writer in 0..addresses.len() {
            let name = format!("before-{round}-through-{writer}");
            until("a write is acknowledged", || nodes.publish(writer, &name, &name));
            written.push(name);
        }
        for upgraded in &nodes.nodes[..index] {
            assert_eq!(cluster_version(upgraded), initial, "an old member remains");
        }
        let node = &mut nodes.nodes[index];
        let started_at = Instant::now();
        node.set_binary(binary());
        node.terminate();
        node.start_again();
        let took = started_at.elapsed();
        until("all nodes are healthy", || all_healthy(round));
        println!(
            "node {round} is replaced after {took:?}, all are whole after {:?}",
            started_at.elapsed()
        );
        clients.assert_watchers_running();
    }
    until("the cluster version rises", || {
        nodes.nodes.iter().all(|node| cluster_version(node) == catalog::cluster_version())
    });
    until("all nodes are healthy at the new version", || all_healthy(4));
    let locks = TypedClient::new(nodes.nodes[0].grpc_address(), "");
    assert!(locks.acquire("k", "a", 1, 0).is_some());
    clients.stop_and_verify();
    for node in 0..addresses.len() {
        for name in &written {
            assert_eq!(nodes.content(node, name).as_ref(), Some(name), "on node {node}");
        }
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn running_rollout_keeps_its_clients_through_an_upgrade() {
    let Some(mut nodes) = start_old_cluster() else { return };
    publish_old_content(&nodes.nodes[0]);
    let connect = |node: &Server| -> Vec<_> {
        (1..=8).map(|number| Application::start(node, number, "orders")).collect()
    };
    let updated = |all: &[Application]| -> Vec<_> { all.iter().map(|it| it.has("new")).collect() };

    let mut applications = connect(&nodes.nodes[2]);
    let rollout = Rollout::start(&nodes.nodes[0], &plan(&[("50%", 3_600)]));
    until("the first stage", || updated(&applications).contains(&true));
    let selected = updated(&applications);

    for index in 0..3 {
        if index == 2 {
            applications = connect(&nodes.nodes[0]);
        }
        let node = &mut nodes.nodes[index];
        node.set_binary(binary());
        node.terminate();
        node.start_again();
        until("the same clients are selected", || updated(&applications) == selected);
    }

    let server = &nodes.nodes[0];
    until("the new gate runs the bake time", || {
        let remaining = rollout.clients(server)["gate"]["remainingSeconds"].as_u64();
        updated(&applications) == selected && remaining.is_some_and(|seconds| seconds < 3_598)
    });
    let event =
        rollout.wait_for(server, "rolled-back", || applications.retain(|it| !it.has("new")));
    assert_eq!(event["finding"]["code"], "instances-lost");
}

#[test]
#[ignore = "slow: tests/run --all"]
fn drains_of_an_earlier_release_keep_working() {
    let Some(mut nodes) = start_old_cluster() else { return };
    let drain = "/nacos/v3/console/ns/drain?ip=127.0.0.1";
    let listed = |node: &Server| {
        let list = get_json(node, "/nacos/v1/ns/instance/list?serviceName=s");
        let hosts = list["hosts"].as_array().unwrap().iter();
        Vec::from_iter(hosts.filter_map(|host| host["port"].as_u64()))
    };

    for (port, flags) in [(1, "&maintenance=true"), (2, ""), (3, "&stopping=true")] {
        let instance = format!("serviceName=s&ip=127.0.0.1&port={port}&ephemeral=false");
        send(&nodes.nodes[0], "POST", &format!("/nacos/v3/admin/ns/instance?{instance}")).data();
        send(&nodes.nodes[0], "POST", &format!("{drain}&port={port}&force=true{flags}")).data();
    }
    let deadline = Instant::now() + Duration::from_secs(90);

    for index in 0..3 {
        nodes.nodes[index].set_binary(binary());
        nodes.nodes[index].terminate();
        nodes.nodes[index].start_again();
        until("a write is committed", || nodes.publish(index, "a", "1"));

        // One upgraded node ends the drain before a stop for all.
        std::thread::sleep(deadline.saturating_duration_since(Instant::now()));
        until("only that drain has ended", || nodes.nodes.iter().all(|it| listed(it) == [3]));
    }

    send(&nodes.nodes[0], "DELETE", drain).data();
    until("all are listed", || nodes.nodes.iter().all(|node| listed(node).len() == 3));
}
