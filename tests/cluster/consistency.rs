//! The cluster version: when it rises, and what it allows.

use crate::cluster::upgrade::{cluster_version, old_binary, wait_for_highest_cluster_version};
use nacre_testkit::catalog;
use nacre_testkit::http;
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool::data_dir;
use nacre_testkit::wait::until;
use std::fs;

fn publish_with_comment(node: &Server) {
    let target = "/nacos/v3/admin/cs/config?dataId=app&groupName=g&content=a&comment=first";
    http::request(node, "POST", target).send_ok();
}

#[test]
fn a_new_cluster_has_every_feature_as_soon_as_it_is_ready() {
    for bootstrap in ["nacre.cluster.bootstrap=all", "nacre.cluster.bootstrap=majority"] {
        let mut nodes = Nodes::spawn_with(3, vec![bootstrap.to_owned()]);
        for node in &mut nodes.nodes {
            node.wait_ready();
            publish_with_comment(node);
        }
    }
}

#[test]
fn an_absent_node_does_not_hold_back_the_version_of_a_new_cluster() {
    let mut nodes = Nodes::spawn_with(3, vec!["nacre.cluster.bootstrap=majority".to_owned()]);
    nodes.nodes[2].kill();
    for node in &mut nodes.nodes[..2] {
        node.wait_ready();
        publish_with_comment(node);
    }

    nodes.nodes[2].start_again();
    publish_with_comment(&nodes.nodes[2]);
}

/// Starts a cluster of the previous release, with all members limited to `version`.
fn start_previous_release_at(version: u16) -> Option<Nodes> {
    let limit = format!("nacre.cluster.max-version={version}");
    let nodes = Nodes::start_binary_with(old_binary()?, 3, &[&limit]);
    until("the cluster accepts writes", || nodes.publish(0, "kept", "before"));
    Some(nodes)
}

#[test]
#[ignore = "needs the previous release: tests/run --part upgrade"]
fn downgrade_is_possible_for_all_nodes_while_the_version_is_held() {
    let Some(mut nodes) = start_previous_release_at(11) else { return };

    for (round, binary) in [binary(), old_binary().unwrap()].into_iter().enumerate() {
        for node in 0..3 {
            nodes.nodes[node].set_binary(binary.clone());
            nodes.nodes[node].kill_and_restart();
            until("a write", || nodes.publish(node, &format!("{round}-{node}"), "written"));
            assert_eq!(cluster_version(&nodes.nodes[node]), 11);
        }
    }

    for name in ["0-0", "0-1", "0-2", "1-0", "1-1", "1-2"] {
        assert_eq!(nodes.content(2, name).as_deref(), Some("written"), "{name}");
    }
}

#[test]
#[ignore = "needs the previous release: tests/run --part upgrade"]
fn upgraded_empty_node_is_not_ready_until_the_hold_is_removed() {
    let Some(mut nodes) = start_previous_release_at(10) else { return };
    let node = &mut nodes.nodes[0];
    node.kill();
    fs::remove_dir_all(data_dir(node)).unwrap();
    node.remove_setting("nacre.cluster.max-version");
    node.set_binary(binary());
    node.respawn();
    until("the reason", || node.log().contains("the cluster version is below 11"));
    assert_eq!(node.run_command(&["status", "--ready"]).exit, 1);

    for node in &mut nodes.nodes[1..] {
        node.remove_setting("nacre.cluster.max-version");
        node.kill_and_restart();
    }
    until("a write", || nodes.publish(0, "raised", "after"));
}

#[test]
#[ignore = "needs the previous release: tests/run --part upgrade"]
fn upgrade_is_refused_while_a_peer_holds_a_lower_version() {
    let Some(mut nodes) = start_previous_release_at(10) else { return };
    let holder = nodes.nodes[1].address();
    let node = &mut nodes.nodes[0];
    node.kill();
    let read_store = |node: &Server| {
        ["log.wal", "state.redb"].map(|it| fs::read(data_dir(node).join("raft").join(it)).unwrap())
    };
    let store = read_store(node);

    node.remove_setting("nacre.cluster.max-version");
    node.set_binary(binary());
    node.respawn();

    assert_eq!(node.wait_exit(WAIT).and_then(|status| status.code()), Some(5));
    assert!(node.log().contains(&format!("its version is below 11, and 0.7.0 runs on {holder}")));
    assert!(read_store(node) == store);

    // Members that start later end it too, and keep their version.
    nodes.nodes[1..].iter_mut().for_each(Server::kill);
    nodes.nodes[0].start_again();
    nodes.nodes[1].respawn();
    assert_eq!(nodes.nodes[0].wait_exit(WAIT).and_then(|status| status.code()), Some(5));
    nodes.nodes[2].respawn();
    until("a write", || nodes.publish(1, "held", "still"));
    assert_eq!(cluster_version(&nodes.nodes[1]), 10);

    // The other way: all nodes stop, and a quorum starts with this release.
    for node in &mut nodes.nodes[1..] {
        node.kill();
        node.remove_setting("nacre.cluster.max-version");
        node.set_binary(binary());
    }
    nodes.nodes[..2].iter_mut().for_each(Server::respawn);
    until("a write", || nodes.publish(1, "raised", "after"));
    assert_eq!(cluster_version(&nodes.nodes[1]), 11);
    assert_eq!(nodes.content(1, "kept").as_deref(), Some("before"));
}

#[test]
#[ignore = "slow: tests/run --all"]
fn downgrade_is_possible_only_until_the_cluster_version_rises() {
    let Some(old) = std::env::var_os("NACRE_OLD_BIN") else {
        nacre_testkit::skip::skipped("NACRE_OLD_BIN is not set; see tests/cluster/upgrade");
        return;
    };
    let mut nodes = Nodes::start_with_binary(old.clone().into(), 3);
    let old_version = wait_for_highest_cluster_version(&nodes);
    let restart = |node: &mut Server, binary| {
        node.kill();
        node.set_binary(binary);
        node.respawn();
    };
    for binary in [binary(), old.clone().into(), binary()] {
        restart(&mut nodes.nodes[0], binary);
        nodes.nodes[0].wait_ready();
        until("the cluster accepts writes", || nodes.publish(0, "kept", "mixed"));
    }
    assert_eq!(cluster_version(&nodes.nodes[0]), old_version);
    for node in &mut nodes.nodes[1..] {
        restart(node, binary());
        node.wait_ready();
    }
    let node = &mut nodes.nodes[0];
    until("the version rises", || cluster_version(node) == catalog::cluster_version());
    if old_version == catalog::cluster_version() {
        restart(node, old.into());
        node.wait_ready();
        until("the previous release accepts writes", || nodes.publish(0, "kept", "returned"));
        return;
    }
    // The previous release must fail to start, both after a crash and after a clean shutdown.
    for _ in 0..2 {
        restart(node, old.clone().into());
        assert_eq!(node.wait_exit(WAIT).and_then(|status| status.code()), Some(5));
        node.set_binary(binary());
        node.start_again();
        assert!(node.terminate().success());
    }
}
