//! Nodes with one member list form exactly one cluster, despite restarts and lost disks.

use nacre_testkit::testbed::{STABLE_LEADER, Testbed, assert_throughout, wait_until};
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];
const BOOTSTRAP_ALL: &[&str] = &["nacre.cluster.bootstrap=all"];
/// Twice the time that a majority waits for the remaining nodes before it bootstraps.
const OBSERVATION_TIME: Duration = Duration::from_secs(6);

fn assert_stay_unready(bed: &mut Testbed, nodes: &[usize]) {
    for &node in nodes {
        wait_until("the HTTP port", || bed[node].endpoint().get("/metrics").is_ok());
    }
    assert_throughout(OBSERVATION_TIME, || {
        for &node in nodes {
            assert_eq!(bed[node].try_wait(), None, "node {node} exited");
            assert!(!bed[node].endpoint().is_ready(), "node {node} is ready");
        }
    });
}

#[test]
fn bootstrap_mode_majority_starts_without_a_node_that_joins_later() {
    let mut bed = Testbed::new(3, &["nacre.cluster.bootstrap=majority"]);
    bed[2].start();
    bed[0].start();
    bed.publish(0, "app", "v1");
    bed[1].start();
    bed.wait_healthy(&ALL);
    bed.wait_content(&ALL, "app", "v1");
}

#[test]
fn by_default_a_new_cluster_waits_for_every_listed_node_and_says_how_to_proceed() {
    let mut bed = Testbed::new(3, &[]);
    bed[1].start();
    bed[2].start();
    assert_stay_unready(&mut bed, &[1, 2]);

    let expected = format!("{}. If the cluster has run before", bed[0].address());
    wait_until("the warning", || bed[1].log().contains(&expected));
    assert!(
        bed[1].log().contains("restart the running nodes with nacre.cluster.bootstrap=majority")
    );

    bed[0].start();
    bed.wait_healthy(&ALL);
}

#[test]
fn two_nodes_without_their_volumes_do_not_replace_the_cluster() {
    let (mut bed, _) = Testbed::start_cluster(&[]);
    bed.publish(0, "app", "v1");
    bed.wait_content(&ALL, "app", "v1");
    ALL.into_iter().for_each(|node| bed[node].kill());
    let unmounted = |node: usize| bed.path_in_home(&format!("volume-{node}"));
    let volumes = [0, 1].map(|node| (bed[node].data.clone(), unmounted(node)));

    volumes.iter().for_each(|(data, volume)| std::fs::rename(data, volume).expect("unmount"));
    (0..2).for_each(|node| bed[node].start());
    assert_stay_unready(&mut bed, &[0, 1]);

    for (node, (data, volume)) in volumes.iter().enumerate() {
        bed[node].kill();
        bed[node].wipe();
        std::fs::rename(volume, data).expect("mount");
    }
    ALL.into_iter().for_each(|node| bed[node].start());
    bed.wait_content(&ALL, "app", "v1");
}

#[test]
fn bootstrap_never_only_joins_an_existing_cluster() {
    let mut bed = Testbed::new(3, &["nacre.cluster.bootstrap=never"]);
    ALL.into_iter().for_each(|node| bed[node].start());
    assert_stay_unready(&mut bed, &ALL);

    let (mut bed, [leader, wiped, _]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "v1");
    bed[wiped].kill();
    bed[wiped].wipe();
    bed[wiped].settings.push("nacre.cluster.bootstrap=never".into());
    bed[wiped].start();
    bed.wait_healthy(&ALL);
    bed.wait_content(&ALL, "app", "v1");
}

#[test]
fn nodes_bootstrap_in_any_order_and_each_cluster_has_a_new_id() {
    let mut bed = Testbed::new(3, BOOTSTRAP_ALL);
    let mut ids = Vec::new();
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        for node in order {
            bed[node].start();
            wait_until("the HTTP port", || bed[node].endpoint().get("/metrics").is_ok());
        }
        let id = bed.wait_healthy(&ALL);
        assert!(!ids.contains(&id), "two bootstraps produced the cluster id {id}");
        ids.push(id);
        ALL.into_iter().for_each(|node| bed[node].kill());
        ALL.into_iter().for_each(|node| bed[node].wipe());
    }
}

#[test]
fn nodes_that_are_killed_during_bootstrap_still_form_one_cluster() {
    let rounds: [(&[usize], u64); 5] =
        [(&[0], 100), (&[1, 2], 200), (&ALL, 300), (&[0, 1], 450), (&[2], 700)];
    for (mode, (victims, delay_ms)) in ["all", "majority"].into_iter().cycle().zip(rounds) {
        let mut bed = Testbed::new(3, &[&format!("nacre.cluster.bootstrap={mode}")]);
        ALL.into_iter().for_each(|node| bed[node].start());
        // The delay determines which step of the bootstrap is interrupted. Any step must be safe.
        std::thread::sleep(Duration::from_millis(delay_ms));
        victims.iter().for_each(|&node| bed[node].kill());
        victims.iter().for_each(|&node| bed[node].start());
        bed.wait_healthy(&ALL);
        bed.publish(0, "app", "v1");
        bed.wait_content(&ALL, "app", "v1");
    }
}

#[test]
fn a_node_that_restarts_before_it_has_joined_does_not_bootstrap_alone() {
    let (mut bed, [leader, follower, wiped]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "real");
    bed.wait_content(&ALL, "app", "real");
    let id = bed[leader].status().cluster_id();
    bed[wiped].kill();
    bed[leader].kill();
    bed[wiped].wipe();
    bed[wiped].start();
    assert_stay_unready(&mut bed, &[wiped]);
    bed[wiped].terminate();
    bed[wiped].start();
    assert_stay_unready(&mut bed, &[wiped]);
    bed[leader].start();
    assert_eq!(bed.wait_healthy(&ALL), id);
    bed.wait_content(&ALL, "app", "real");
    assert_eq!(bed[follower].try_wait(), None);
}

#[test]
fn member_of_old_cluster_does_not_join_rebootstrapped_cluster() {
    let (mut bed, [first, survivor, second]) =
        Testbed::start_cluster(&["nacre.cluster.bootstrap=majority"]);
    bed.publish(first, "old", "old");
    bed.wait_content(&ALL, "old", "old");
    let old_id = bed[survivor].status().cluster_id();
    ALL.into_iter().for_each(|node| bed[node].kill());
    for node in [first, second] {
        bed[node].wipe();
        bed[node].start();
    }
    // Make the new cluster's log the longer one, so that it would win if the clusters merged.
    (0..20).for_each(|round| bed.publish(first, "new", &round.to_string()));
    assert_ne!(bed[first].status().cluster_id(), old_id);

    bed[survivor].start();
    wait_until("the survivor to alert", || {
        bed[survivor].endpoint().metric("nacre_cluster_foreign_members") > Some(0.0)
    });
    assert_stay_unready(&mut bed, &[survivor]);
    let status = bed[survivor].status();
    assert_eq!((status.code, status.cluster_id()), (Some(1), old_id));
    assert_eq!(bed[first].endpoint().read_config("old"), Ok(None));
    bed[survivor].kill();
    let configs = bed[survivor].run(&["inspect", "configs"]).expect("inspect the survivor");
    assert!(configs.contains("old") && !configs.contains("new"), "{configs}");
}

#[test]
fn nodes_without_volumes_bootstrap_again_only_when_all_respond_empty() {
    let (mut bed, [leader, first, second]) = Testbed::start_cluster(&[]);
    let old_id = bed[leader].status().cluster_id();

    // The new nodes start before the leader has noticed the loss of its quorum.
    bed[first].kill();
    bed[second].kill();
    for node in [first, second] {
        bed[node].wipe();
        bed[node].start();
    }
    for node in [first, second] {
        wait_until("the advice", || bed[node].log().contains("nacre cluster recover"));
    }

    bed[leader].kill();
    assert_stay_unready(&mut bed, &[first, second]);

    bed[leader].wipe();
    bed[leader].start();
    assert_ne!(bed.wait_healthy(&ALL), old_id);
}

#[test]
fn first_node_names_the_kubernetes_settings_that_start_the_others() {
    let mut bed = Testbed::new(3, &[]);
    bed[0].start();

    for setting in ["podManagementPolicy: Parallel", "publishNotReadyAddresses"] {
        wait_until(setting, || bed[0].log().contains(setting));
    }
}

#[test]
fn slow_join_logs_no_advice_for_a_lost_quorum() {
    let (mut bed, [_, wiped, _]) = Testbed::start_cluster(&[STABLE_LEADER]);
    bed[wiped].kill();
    bed[wiped].wipe();
    bed.network.block_inbound(wiped);

    bed[wiped].start();
    wait_until("the warning", || bed[wiped].log().contains("not a member yet"));
    bed.network.heal();
    bed.wait_healthy(&ALL);

    assert!(!bed[wiped].log().contains("cluster recover"));
}
