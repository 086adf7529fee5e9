//! Unknown commands, and the comparison of the members' states.

use bytes::Bytes;
use nacre_shards::durable::Table;
use nacre_storage::raft::encoding::{StoredEntry, pack_batch};
use nacre_storage::raft::store::redb_file::Identity;
use nacre_storage::raft::store::{LogFile, StateFile, StoreContext};
use nacre_storage::raft::types::{Payload, log_id};
use nacre_storage::raft::{DIR, Directory};
use nacre_testkit::http::{self, get_text, metric};
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::wait::{until, until_some};
use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const FREQUENT_CHECKS: &str = "nacre.cluster.state-check-interval-ms=200";
const CHECKS_METRIC: &str = "nacre_cluster_state_checks_total";
const MISMATCH_METRIC: &str = "nacre_cluster_state_mismatch";

/// Passed when opening Raft files, but ignored because existing files have their own identity.
const UNUSED_IDENTITY: Identity = Identity { node: 0, cluster: 0 };

fn is_ready(node: &Server) -> bool {
    get_text(node, "/nacos/v1/console/health/readiness").is_some()
}

fn open_raft_store_context(node: &Server) -> StoreContext {
    let directory = Directory::new(&node.home().join("data").join(DIR)).expect("the Raft folder");
    StoreContext::new(Arc::new(directory))
}

fn await_digest_comparisons(node: &Server, count: u64) {
    let target = metric(node, CHECKS_METRIC).expect("the counter") + count as f64;
    until("the node compares its state", || metric(node, CHECKS_METRIC) >= Some(target));
}

#[test]
fn a_committed_command_of_a_newer_release_halts_the_node() {
    let mut nodes = Nodes::start(3);
    until("the cluster accepts writes", || nodes.publish(0, "kept", "before"));
    nodes.nodes.iter_mut().for_each(Server::kill);
    // Append an unknown command to each log in a later term, so that any leader commits it.
    for (term, node) in (1_000..).zip(&nodes.nodes) {
        let mut file = LogFile::new(&open_raft_store_context(node));
        let last = file
            .open(UNUSED_IDENTITY, true)
            .expect("open the log")
            .entries
            .last()
            .map(|it| it.index);
        let batch = Payload::Normal(pack_batch(&[Bytes::from_static(b"\x01\x7f")]));
        let entry = StoredEntry::new(&log_id(term, last.expect("an entry") + 1), &batch);
        file.save_vote(&nacre_storage::raft::types::Vote::new(term, 1)).expect("save the term");
        file.append(&[entry]).expect("append");
        file.close().expect("close");
    }
    nodes.nodes.iter_mut().for_each(Server::respawn);
    // The leader halts first, so the others may never learn that the entry is committed.
    let halted = until_some("a node halts", || {
        let ended = |node: &mut Server| node.wait_exit(std::time::Duration::ZERO).is_some();
        nodes.nodes.iter_mut().position(ended)
    });
    let node = &mut nodes.nodes[halted];
    assert_eq!(node.wait_exit(WAIT).and_then(|status| status.code()), Some(5));
    let text = node.log();
    assert!(text.contains("unknown command") && text.contains("upgrade this node"), "{text}");
}

/// Changes a config in the checkpoint of a stopped node, with valid checksums.
fn tamper_with_stored_config(node: &Server, from: &str, to: &str) {
    let mut file = StateFile::new(&open_raft_store_context(node));
    let (_, head) = file.open(UNUSED_IDENTITY, false).expect("open the state");
    let (mut records, ..) = file.load_batch(None, Default::default()).expect("read the state");
    records.retain(|record| record.table == Table::Config);
    let [record] = &mut records[..] else { panic!("one config") };
    let value = record.value.take().expect("a value");
    let details = value.strip_suffix(from.as_bytes()).expect("the content comes last");
    record.value = Some([details, to.as_bytes()].concat().into());
    file.write_checkpoint(&mut records, head.applied, head.membership).expect("write the state");
    file.close().expect("close");
}

#[test]
fn diverged_node_stops_serving_until_its_data_is_replaced() {
    let mut nodes = Nodes::start_with(3, &[FREQUENT_CHECKS]);
    until("the cluster accepts writes", || nodes.publish(2, "kept", "right"));
    await_digest_comparisons(&nodes.nodes[2], 1);
    assert!(nodes.nodes[2].terminate().success());
    tamper_with_stored_config(&nodes.nodes[2], "right", "wrong");
    nodes.nodes[2].respawn();
    let has_diverged = |node: &Server| metric(node, "nacre_cluster_state_diverged") == Some(1.0);
    until("the node detects its divergence", || has_diverged(&nodes.nodes[2]));
    assert_eq!(metric(&nodes.nodes[2], MISMATCH_METRIC), Some(2.0));
    assert!(!is_ready(&nodes.nodes[2]) && nodes.nodes[2].log().contains("tables=[Config]"));
    assert_eq!(nodes.content(2, "kept"), None, "a diverged node serves no configs");
    let mut backup = Command::new(binary());
    let backup = backup.args(["backup", "backup"]).current_dir(nodes.nodes[2].home()).output();
    let report = String::from_utf8(backup.expect("run nacre").stdout).expect("text");
    assert!(report.contains("may be stale") && report.contains("diverged"), "{report}");
    for node in &nodes.nodes[..2] {
        until("the other nodes alert", || metric(node, MISMATCH_METRIC) == Some(1.0));
        let text = node.run_command(&["status"]).into_result().unwrap_err();
        assert!(text.contains("differs from this node's"), "{text}");
        assert!(!has_diverged(node));
        until("the other nodes stay ready", || is_ready(node));
    }
    // Even with the content corrected, the divergence marker keeps the node out of service.
    assert!(nodes.nodes[2].terminate().success());
    tamper_with_stored_config(&nodes.nodes[2], "wrong", "right");
    nodes.nodes[2].respawn();
    until("the node is still marked as diverged", || has_diverged(&nodes.nodes[2]));
    assert!(!is_ready(&nodes.nodes[2]));
    nodes.nodes[2].kill();
    fs::remove_dir_all(nodes.nodes[2].home().join("data")).expect("remove the data");
    nodes.nodes[2].start_again();
    await_digest_comparisons(&nodes.nodes[2], 1);
    assert_eq!(nodes.content(2, "kept").as_deref(), Some("right"));
    until("the alerts clear", || {
        nodes.nodes.iter().all(|node| metric(node, MISMATCH_METRIC) == Some(0.0))
    });
}

#[test]
fn writes_restarts_and_snapshots_cause_no_state_mismatch() {
    let mut nodes = Nodes::start_with(3, &[FREQUENT_CHECKS]);
    let ports: Vec<u16> = nodes.nodes.iter().map(Server::http_port).collect();
    let is_done = Arc::new(AtomicBool::new(false));
    let write = |port: u16| {
        let is_done = is_done.clone();
        thread::spawn(move || {
            for n in (0..20_000).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                let config = format!("cs/configs?dataId=d{}&group=g&content={n}", n % 7);
                let instance = format!(
                    "ns/instance?serviceName=s&ephemeral=false&ip=127.0.0.1&port=1&healthy=false&weight={}",
                    n % 5 + 1
                );
                let method = if n % 5 == 4 { "DELETE" } else { "POST" };
                for target in [config, instance] {
                    // Writes to a node that is down are expected to fail.
                    let _ = http::request(port, method, &format!("/nacos/v1/{target}")).try_send();
                }
                thread::sleep(std::time::Duration::from_millis(10));
            }
        })
    };
    let writers: Vec<_> = ports.into_iter().map(write).collect();
    for node in &mut nodes.nodes {
        await_digest_comparisons(node, 2);
        node.kill_and_restart();
    }
    // Write more than the log retains, so that an empty node needs a snapshot.
    let client = nodes.client(0);
    let large =
        serde_json::json!({"dataId": "large", "group": "g", "content": "x".repeat(3 << 20)});
    let large = large.to_string();
    until("the log is purged", || {
        client.call_raw("ConfigPublishRequest", large.as_bytes(), &[]).expect("a response");
        nodes.nodes[..2].iter().all(has_purged_log)
    });
    nodes.nodes[2].kill();
    fs::remove_dir_all(nodes.nodes[2].home().join("data")).expect("remove the data");
    nodes.nodes[2].start_again();
    nodes.nodes.iter().for_each(|node| await_digest_comparisons(node, 3));
    is_done.store(true, Ordering::Relaxed);
    writers.into_iter().for_each(|writer| writer.join().expect("a writer"));
    for node in &nodes.nodes {
        let log = node.log();
        assert!(!log.is_empty() && !log.contains("state mismatch"), "{}", node.log_tail());
    }
}

fn has_purged_log(node: &Server) -> bool {
    node.run_command(&["status", "--json"]).json()["store"]["log_purged"].is_u64()
}
