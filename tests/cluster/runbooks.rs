//! Executes the commands of the manual's runbooks. Those for Helm run in
//! `tests/packages/containers.py`.

use super::availability::{register_provider, wait_listed};
use nacre_testkit::paths::repository;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_for};
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::until;
use std::fs;
use std::process::Command;
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];

/// A page of the manual, and the title of a section.
type Runbook = (&'static str, &'static str);

const REPLACE_MEMBER: Runbook = ("docs/guides/backup.md", "Replace the data of one node");
const RESTORE_CLUSTER: Runbook = ("docs/guides/backup.md", "Restore the cluster");
const RECOVER_QUORUM: Runbook = ("docs/disaster-recovery.md", "Recover from quorum loss");

/// Returns the lines of each `sh` block in a runbook.
fn runbook_blocks((page, title): Runbook) -> Vec<Vec<String>> {
    let path = repository().join(page);
    let page = fs::read_to_string(path).expect("read the page");
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(title));
    let fenced = section.expect("the section exists").split("```sh\n").skip(1);
    let lines =
        |text: &str| text.lines().take_while(|line| *line != "```").map(Into::into).collect();
    let blocks: Vec<Vec<String>> = fenced.map(lines).collect();
    assert!(!blocks.is_empty(), "{title} has no commands");
    blocks
}

/// Runs a runbook. Each block's first line says where it runs; `subject` is the affected node.
fn run_runbook(bed: &mut Testbed, runbook: Runbook, subject: usize) {
    for block in runbook_blocks(runbook) {
        let nodes: Vec<usize> = match block[0].as_str() {
            "# On node 1" | "# On node 3" | "# On the survivor" => vec![subject],
            "# On nodes 2 and 3" | "# On each other node" => {
                ALL.into_iter().filter(|&node| node != subject).collect()
            }
            "# On each node" => ALL.into(),
            // These only copy the backup and check the result; tests/guides runs them.
            "# On the workstation" => Vec::new(),
            line => panic!("a block must begin with the nodes that it runs on, not with {line:?}"),
        };
        for node in nodes {
            block[1..].iter().for_each(|line| execute_line(bed, node, line));
        }
    }
}

/// Runs one runbook line, mapping `systemctl` and the documented paths to the testbed.
fn execute_line(bed: &mut Testbed, node: usize, line: &str) {
    match line {
        "systemctl start nacre" => bed[node].start(),
        "systemctl stop nacre" if bed[node].is_started() => drop(bed[node].terminate()),
        "systemctl stop nacre" => {}
        _ => {
            assert!(!line.contains("systemctl"), "unsupported command: {line}");
            let script = line.replace("/var/lib/nacre", "\"$DATA\"");
            let script = script.replace("backup-1", "\"$BACKUPS/latest\"");
            let is_absolute = |word: &str| word.starts_with('/');
            assert!(!script.split(' ').any(is_absolute), "a path outside the testbed: {line}");
            let mut shell = Command::new("sh");
            shell.args(["-euc", &format!("nacre() {{ \"$BINARY\" \"$@\"; }}; {script}")]);
            shell.env("BINARY", &bed[node].binary).env("DATA", &bed[node].data);
            run_ok(shell.env("BACKUPS", backup_directory(bed, node)));
        }
    }
}

fn backup_directory(bed: &Testbed, node: usize) -> String {
    let path = bed.path_in_home(&format!("backups-{node}"));
    fs::create_dir_all(&path).expect("create the directory for backups");
    path.display().to_string()
}

/// Starts a cluster with `app` = `v1`. Returns it, its nodes (leader first) and its ID.
fn start_cluster() -> (Testbed, [usize; 3], String) {
    let (bed, nodes) = Testbed::start_cluster(&["nacre.cluster.bootstrap=all"]);
    bed.publish(nodes[0], "app", "v1");
    bed.wait_content(&ALL, "app", "v1");
    let id = bed[nodes[0]].status().cluster_id();
    (bed, nodes, id)
}

fn assert_serves_and_accepts_writes(bed: &Testbed) {
    for node in ALL {
        assert_eq!(bed[node].endpoint().read_config("app"), Ok(Some("v1".into())), "node {node}");
        bed.publish(node, "after", &node.to_string());
    }
    bed.wait_content(&ALL, "after", "2");
}

#[test]
fn runbook_replaces_a_damaged_member() {
    let (mut bed, [damaged, ..], id) = start_cluster();
    bed[damaged].kill();
    fs::write(bed[damaged].data.join("raft/state.redb"), [0xa5; 8_192]).expect("damage the store");
    bed[damaged].start();
    assert!(!bed[damaged].wait_exit().success());

    run_runbook(&mut bed, REPLACE_MEMBER, damaged);
    assert_eq!(bed.wait_healthy(&ALL), id);
    assert_serves_and_accepts_writes(&bed);
}

#[test]
fn runbook_recovers_from_quorum_loss() {
    let (mut bed, [leader, survivor, other], id) = start_cluster();
    // One lost node has a new disk; the other still has files of the old cluster.
    bed[leader].kill();
    bed[other].kill();
    bed[leader].wipe();
    bed[leader].start();
    until("the node has created its data directory", || bed[leader].data.is_dir());
    assert!(bed[survivor].endpoint().publish("lost", "v1").is_err());

    run_runbook(&mut bed, RECOVER_QUORUM, survivor);
    assert_ne!(bed.wait_healthy(&ALL), id);
    assert_serves_and_accepts_writes(&bed);
}

#[test]
fn a_cluster_is_restored_from_one_backup() {
    let (mut bed, [leader, restored, _], id) = start_cluster();
    let backup = format!("{}/latest", backup_directory(&bed, restored));
    bed[leader].run(&["backup", &backup]).expect("a backup");
    bed.publish(leader, "app", "a mistake");

    run_runbook(&mut bed, RESTORE_CLUSTER, restored);
    assert_ne!(bed.wait_healthy(&ALL), id);
    assert_serves_and_accepts_writes(&bed);
}

#[test]
fn restored_cluster_lists_the_instances_of_running_providers() {
    let (mut bed, [leader, restored, _], _) = start_cluster();
    let backup = format!("{}/latest", backup_directory(&bed, restored));
    bed[leader].run(&["backup", &backup]).expect("a backup");
    let _provider = register_provider(&bed, leader, "orders");
    wait_listed(&bed, &ALL, "orders", 1);

    run_runbook(&mut bed, RESTORE_CLUSTER, restored);
    for node in ALL {
        let first_count = wait_for("a list", || bed[node].endpoint().instance_count("orders"));
        assert_eq!(first_count, 1, "node {node}");
    }
}

#[test]
fn the_last_node_of_a_slow_restore_keeps_its_saved_instances() {
    let (mut bed, [restored, second, last], _) = start_cluster();
    let backup = format!("{}/latest", backup_directory(&bed, restored));
    bed[restored].run(&["backup", &backup]).expect("a backup");
    let _provider = register_provider(&bed, last, "orders");
    wait_listed(&bed, &ALL, "orders", 1);

    for node in [restored, second, last] {
        bed[node].terminate();
    }
    bed[restored].run(&["restore", "--replace", &backup]).expect("a restore");
    for node in [second, last] {
        bed[node].run(&["cluster", "reset"]).expect("a reset");
    }

    // One node waits for longer than clients need to register again, but accepts no client.
    bed[restored].start();
    assert_throughout(Duration::from_secs(16), || assert!(!bed[restored].endpoint().is_ready()));

    bed[last].start();
    assert_eq!(wait_for("a list", || bed[last].endpoint().instance_count("orders")), 1);
}
