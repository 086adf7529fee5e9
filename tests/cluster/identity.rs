//! A member keeps its identity when its address changes or its disk is rolled back, and neither a
//! copy of its directory nor a restored backup can take its place.

use nacre_testkit::testbed::disk::copy_directory;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_for, wait_until};
use rustix::process::Signal;
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];

/// Moves nodes to new addresses simultaneously. In `positions`, 0 stands for the leader.
fn assert_identity_survives_move(positions: &[usize]) {
    let (mut bed, nodes) = Testbed::start_cluster(&[]);
    bed.publish(nodes[0], "before", "v1");
    let id = bed[nodes[0]].status().cluster_id();
    let moved = || positions.iter().map(|&position| nodes[position]);
    for node in moved() {
        bed[node].terminate();
        bed[node].change_address();
    }
    for node in moved() {
        bed.set_member_list(node, &ALL);
        bed[node].start();
    }
    assert_eq!(bed.wait_healthy(&ALL), id);
    bed.publish(nodes[1], "after", "v2");
    bed.wait_content(&ALL, "before", "v1");
    bed.wait_content(&ALL, "after", "v2");
}

#[test]
fn follower_keeps_its_identity_after_an_address_change() {
    assert_identity_survives_move(&[1]);
}

#[test]
fn leader_keeps_its_identity_after_an_address_change() {
    assert_identity_survives_move(&[0]);
}

#[test]
fn members_keep_their_identities_after_all_addresses_change() {
    assert_identity_survives_move(&ALL);
}

#[test]
fn wiped_member_is_replaced_after_another_member_takes_its_address() {
    let (mut bed, [leader, moved, wiped]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "before", "v1");
    bed[moved].terminate();
    bed[wiped].kill();
    copy_directory(&bed[moved].data, &bed[wiped].data);
    bed[moved].wipe();
    bed[moved].start();
    bed[wiped].start();
    bed.wait_healthy(&ALL);
    bed.wait_content(&ALL, "before", "v1");
}

#[test]
fn node_started_from_a_copy_of_the_leaders_directory_exits() {
    let (mut bed, [leader, ..]) = Testbed::start_cluster(&["nacre.raft.election-timeout-ms=5000"]);
    let clone = bed.add_node();
    bed[leader].signal(Signal::STOP);
    copy_directory(&bed[leader].data, &bed[clone].data);
    bed[leader].signal(Signal::CONT);
    bed.set_member_list(clone, &[0, 1, 2, clone]);
    bed[clone].start();
    assert_eq!(bed[clone].wait_exit().code(), Some(5));
    bed.wait_healthy(&ALL);
}

#[test]
fn a_node_does_not_start_after_an_interrupted_restore() {
    let mut bed = Testbed::new(3, &[]);
    std::fs::create_dir_all(bed[0].data.join("raft.new")).expect("create the staging directory");
    bed[0].start();
    assert_eq!(bed[0].wait_exit().code(), Some(5));
    assert!(bed[0].log().contains("run `nacre restore` again"));
}

#[test]
fn member_keeps_writes_that_a_majority_lost_in_a_disk_rollback() {
    // The long election timeout prevents an election during the copy: the lost entries and the new
    // ones must have different terms.
    let (mut bed, [intact, second, third]) =
        Testbed::start_cluster(&["nacre.raft.election-timeout-ms=5000"]);
    let snapshots =
        [second, third].map(|node| (node, bed.path_in_home(&format!("snapshot-{node}"))));
    bed.publish(intact, "common", "v1");
    for (node, snapshot) in &snapshots {
        bed[*node].signal(Signal::STOP);
        copy_directory(&bed[*node].data, snapshot);
        bed[*node].signal(Signal::CONT);
    }
    (0..20).for_each(|round| bed.publish(intact, "lost", &round.to_string()));
    bed.wait_content(&ALL, "lost", "19");
    bed[second].kill();
    bed[third].kill();
    bed[intact].terminate();
    for (node, snapshot) in &snapshots {
        copy_directory(snapshot, &bed[*node].data);
        bed[*node].start();
    }
    bed.publish(second, "other", "history");
    bed[intact].start();
    wait_until("the alert", || bed[intact].endpoint().metric("nacre_raft_forked") == Some(1.0));
    assert!(!bed[intact].endpoint().is_ready());
    let backup = bed[intact].run(&["backup", &bed.path_in_home("backup").display().to_string()]);
    assert!(backup.expect_err("the backup is stale").contains("the node has forked"));
    bed[intact].terminate();
    let configs = bed[intact].run(&["inspect", "configs"]).expect("the stored configs");
    assert!(configs.contains("lost") && !configs.contains("other"), "{configs}");
}

#[test]
fn a_follower_that_is_rolled_back_catches_up_before_it_is_ready() {
    let (mut bed, [leader, follower, _]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "v1");
    bed[follower].terminate();
    let snapshot = bed.path_in_home("snapshot");
    copy_directory(&bed[follower].data, &snapshot);
    bed[follower].start();
    (0..20).for_each(|round| bed.publish(leader, "filler", &round.to_string()));
    bed.publish(leader, "app", "v2");
    bed.wait_content(&ALL, "app", "v2");

    bed[follower].kill();
    copy_directory(&snapshot, &bed[follower].data);
    bed[follower].start();
    wait_until("readiness", || bed[follower].endpoint().is_ready());
    assert_eq!(bed[follower].endpoint().read_config("app"), Ok(Some("v2".into())));
    bed.publish(leader, "app", "v3");
    bed.wait_content(&ALL, "app", "v3");
}

#[test]
fn a_cloned_directory_does_not_replace_the_live_member() {
    let (mut bed, [leader, original, other]) = Testbed::start_cluster(&[]);
    let clone = bed.add_node();
    bed[original].terminate();
    copy_directory(&bed[original].data, &bed[clone].data);
    bed[original].start();
    bed.wait_healthy(&ALL);

    bed.set_member_list(clone, &[leader, other, clone]);
    bed[clone].start();
    // Wait longer than a starting node waits for a quorum.
    assert_throughout(Duration::from_secs(14), || assert!(!bed[clone].endpoint().is_ready()));
    assert_eq!(bed[leader].status().sorted_voters_or_learners(true), bed.addresses(&ALL));
    bed.publish(original, "app", "v1");
    bed.wait_content(&ALL, "app", "v1");
    bed[clone].kill();
    bed.wait_healthy(&ALL);
}

#[test]
fn a_member_that_is_restored_from_a_backup_exits_and_keeps_its_data() {
    let (mut bed, [leader, restored, other]) = Testbed::start_cluster(&[]);
    let backup = bed.path_in_home("backup").display().to_string();
    bed.publish(leader, "app", "v1");
    bed[leader].run(&["backup", &backup]).expect("a backup");
    bed.publish(leader, "app", "v2");
    bed[restored].kill();
    bed[restored].wipe();
    bed[restored].run(&["restore", &backup]).expect("a restore");

    bed[restored].start();
    let status = wait_for("the restored node to exit", || {
        assert!(!bed[restored].endpoint().is_ready(), "the restored node is ready");
        assert!(bed[restored].endpoint().publish("app", "v3").is_err(), "write accepted");
        bed[restored].try_wait().ok_or("still running")
    });
    assert!(status.code().is_some_and(|code| code != 0), "{status}");
    let configs = bed[restored].run(&["inspect", "configs"]).expect("inspect the restored node");
    assert!(configs.contains("app"), "{configs}");
    bed.wait_content(&[leader, other], "app", "v2");
    bed.publish(other, "app", "v4");
}

#[test]
fn replaced_member_stays_until_its_replacement_has_caught_up() {
    let (mut bed, [leader, other, old]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "v1");
    let new = bed.add_node();
    bed.set_member_list(new, &[leader, other, old, new]);
    bed.network.block_inbound(new);
    let replace = ["cluster", "replace", &bed[old].address(), &bed[new].address()];
    wait_for("the replacement to be accepted", || bed[leader].run(&replace));
    bed[new].start();
    assert_throughout(Duration::from_secs(10), || {
        assert_eq!(bed[old].try_wait(), None, "the old member exited");
        assert!(!bed[new].endpoint().is_ready(), "the unreachable node is ready");
    });
    assert_eq!(bed[leader].status().sorted_voters_or_learners(true), bed.addresses(&ALL));

    bed.network.heal();
    bed[old].wait_exit();
    bed.wait_healthy(&[leader, other, new]);
    bed.wait_content(&[new], "app", "v1");
}
