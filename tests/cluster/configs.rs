//! Acknowledged config writes are durable and reach every node.

use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use std::fs;

/// Kills each node in turn. The others keep serving, and the killed node catches up after restart.
#[test]
fn acknowledged_writes_reach_every_node_despite_kills() {
    let mut nodes = Nodes::start(3);
    for writer in 0..3 {
        let data_id = format!("from-{writer}");
        assert!(nodes.publish(writer, &data_id, "first"));
        // An acknowledged write is immediately readable on the node that acknowledged it.
        assert_eq!(nodes.content(writer, &data_id).as_deref(), Some("first"));
        for node in 0..3 {
            until("each node has it", || nodes.content(node, &data_id).is_some());
        }
    }
    for victim in 0..3 {
        nodes.nodes[victim].kill();
        let (one, other) = ((victim + 1) % 3, (victim + 2) % 3);
        let (data_id, content) = (format!("without-{victim}"), format!("said-{victim}"));
        until("the quorum accepts writes", || nodes.publish(one, &data_id, &content));
        until("the write replicates", || nodes.content(other, &data_id).as_ref() == Some(&content));
        nodes.nodes[victim].start_again();
        until("the node catches up", || nodes.content(victim, &data_id).as_ref() == Some(&content));
    }
}

#[test]
fn minority_rejects_writes_and_serves_reads() {
    let mut nodes = Nodes::start(3);
    assert!(nodes.publish(0, "kept", "before"));
    until("each node has it", || (0..3).all(|node| nodes.content(node, "kept").is_some()));
    nodes.nodes[1].kill();
    nodes.nodes[2].kill();
    assert!(!nodes.publish(0, "kept", "alone"), "one of three nodes is not a quorum");
    assert_eq!(nodes.content(0, "kept").as_deref(), Some("before"));
    nodes.nodes[1].start_again();
    until("the quorum is restored", || nodes.publish(0, "kept", "after"));
}

/// The node's vote is lost with its disk, so it must rejoin as a new member.
#[test]
fn node_rejoins_after_disk_loss() {
    let mut nodes = Nodes::start(3);
    assert!(nodes.publish(0, "kept", "before"));
    nodes.nodes[2].kill();
    fs::remove_dir_all(nodes.nodes[2].home().join("data")).expect("lose the disk");
    nodes.nodes[2].start_again();
    until("the node catches up", || nodes.content(2, "kept").as_deref() == Some("before"));
    nodes.nodes[0].kill();
    until("the rejoined node completes the quorum", || nodes.publish(2, "kept", "after"));
}

/// The first two nodes bootstrap the group; the third joins it.
#[test]
fn nodes_that_start_late_join_the_same_group() {
    let mut nodes = Nodes::spawn_with(3, vec!["nacre.cluster.bootstrap=majority".to_owned()]);
    nodes.nodes[2].kill();
    nodes.nodes[0].wait_ready();
    nodes.nodes[1].wait_ready();
    assert!(nodes.publish(0, "early", "here"));
    nodes.nodes[2].start_again();
    until("the late node catches up", || nodes.content(2, "early").is_some());
}

/// A node must be stoppable while it waits, because the other nodes may never start.
#[test]
fn node_waiting_for_quorum_can_be_stopped() {
    let mut nodes = Nodes::spawn(3);
    nodes.nodes[1].kill();
    nodes.nodes[2].kill();
    until("peer discovery starts", || nodes.nodes[0].log_tail().contains("looking for"));
    assert!(nodes.nodes[0].terminate().success());
    for node in &mut nodes.nodes {
        node.respawn();
    }
    nodes.nodes.iter_mut().for_each(Server::wait_ready);
    assert!(nodes.publish(0, "kept", "here"));
    nodes.nodes.iter_mut().for_each(Server::kill);
    nodes.nodes[0].respawn();
    let port = nodes.nodes[0].http_port();
    until("the HTTP port responds", || http::request(port, "GET", "/").try_send().is_ok());
    assert!(nodes.nodes[0].terminate().success(), "a node with data stops without a quorum");
}
