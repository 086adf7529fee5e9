//! Readiness, `nacre status` and the metrics report the true state of a member.

use crate::cluster::availability::connect;
use nacre_client::{ServiceName, instance};
use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_for, wait_until};
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];

#[test]
fn without_a_quorum_status_fails_and_the_node_stays_ready() {
    let (mut bed, [leader, survivor, other]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "v1");
    bed.wait_content(&ALL, "app", "v1");
    bed[other].kill();
    wait_until("status to report the dead member", || bed[survivor].status().code == Some(1));
    bed[leader].kill();
    wait_for("status to report no leader", || match bed[survivor].run(&["status"]) {
        Err(text) if !text.contains("up, leader") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    let endpoint = bed[survivor].endpoint();
    wait_until("the metric", || endpoint.metric("nacre_raft_has_quorum") == Some(0.0));
    assert_eq!(bed[survivor].status().code, Some(1));
    assert_throughout(Duration::from_secs(5), || assert!(endpoint.is_ready()));
    assert_eq!(endpoint.read_config("app"), Ok(Some("v1".into())));
}

#[test]
fn a_follower_with_a_frozen_disk_becomes_unready_and_sheds_its_clients() {
    let (mut bed, [leader, frozen, other]) = Testbed::start_cluster(&[]);
    let client = connect(&bed, frozen);
    bed[frozen].disk.set_fault(Some(DiskFault::Hung));
    let mut version = 0;
    wait_until("the follower to become unready", || {
        version += 1;
        bed.publish(leader, "app", &version.to_string());
        !bed[frozen].endpoint().is_ready()
    });
    // The node remains behind, and so unready, after the writes stop.
    assert_throughout(Duration::from_secs(3), || {
        let endpoint = bed[frozen].endpoint();
        assert!(!endpoint.is_ready(), "ready with {:?} of {version}", endpoint.read_config("app"));
    });
    assert_eq!(bed[frozen].status().code, Some(1));
    let list = bed[frozen].endpoint().instance_count("orders");
    assert!(list.as_ref().is_err_and(|error| error.starts_with("HTTP 503")), "{list:?}");
    wait_until("a redirect", || {
        client.drain_pushes().iter().any(|push| push.kind == "ConnectResetRequest")
    });
    let lag = format!("nacre_raft_follower_lag_entries{{member=\"{}\"}}", bed[frozen].address());
    wait_until("the leader to report the lag", || {
        [leader, other].iter().any(|&node| bed[node].endpoint().metric(&lag) > Some(0.0))
    });

    bed[frozen].disk.set_fault(None);
    bed.wait_healthy(&ALL);
    bed.wait_content(&ALL, "app", &version.to_string());
}

#[test]
fn a_restarted_node_is_not_ready_until_its_peers_reach_it() {
    let (mut bed, [leader, restarted, _]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "old");
    bed[restarted].terminate();
    bed.publish(leader, "app", "new");
    let provider = connect(&bed, leader);
    let service = ServiceName::public("orders");
    provider.register(&service, &instance("127.0.0.1", 80, &[])).expect("register");

    bed.network.block_inbound(restarted);
    bed[restarted].start();
    let endpoint = bed[restarted].endpoint();
    // Wait longer than the catch-up timeout and the instance take-over timeout combined.
    assert_throughout(Duration::from_secs(25), || assert!(!endpoint.is_ready()));
    bed.network.heal();
    wait_until("readiness", || endpoint.is_ready());
    assert_eq!(endpoint.read_config("app"), Ok(Some("new".into())));
    assert_eq!(endpoint.instance_count("orders"), Ok(1));
}
