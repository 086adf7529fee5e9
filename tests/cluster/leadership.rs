//! Leadership moves on request, on shutdown, and away from a node whose disk fails.

use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::network::advertised_ip;
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, wait_for, wait_until};
use rustix::process::Signal;
use std::time::{Duration, Instant};

const ALL: [usize; 3] = [0, 1, 2];

#[test]
fn the_nacos_api_transfers_leadership() {
    let (bed, [_, target, _]) = Testbed::start_cluster(&[]);
    let endpoint = bed[target].endpoint();
    // Nacos names a member by its Raft port.
    let value = format!("{}:{}", advertised_ip(endpoint.ip()), HTTP_PORT - 1_000);
    let request = serde_json::json!({ "command": "transferLeader", "value": value }).to_string();
    wait_for("a successful transfer", || {
        let headers = [("content-type", "application/json")];
        let (_, body) = endpoint.post("/nacos/v2/core/ops/raft", &headers, &request)?;
        let response: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        (response["code"] == 200).then_some(()).ok_or(body)
    });
    bed.wait_leader(&[target]);
}

#[test]
fn transfer_leader_command_works_and_rejects_a_non_member() {
    let (mut bed, [_, target, other]) = Testbed::start_cluster(&[]);
    let transfer = ["cluster", "transfer-leader", &bed[target].address()];
    wait_for("a successful transfer", || bed[other].run(&transfer));
    bed.wait_leader(&[target]);
    let non_member = bed.add_node();
    let result = bed[other].run(&["cluster", "transfer-leader", &bed[non_member].address()]);
    assert!(result.is_err(), "{result:?}");
}

#[test]
fn sigterm_transfers_leadership_before_the_leader_exits() {
    let (mut bed, [leader, followers @ ..]) = Testbed::start_cluster(&[STABLE_LEADER]);
    bed.publish(followers[0], "app", "v1");

    bed[leader].signal(Signal::TERM);
    let (mut acknowledged, mut pause) = (Instant::now(), Duration::ZERO);
    let started_at = Instant::now();
    loop {
        let has_moved = followers.iter().any(|&node| bed[node].endpoint().is_leader());
        if bed[followers[0]].endpoint().publish("app", "v2").is_ok() {
            pause = pause.max(acknowledged.elapsed());
            acknowledged = Instant::now();
            if has_moved {
                break;
            }
        }
        assert!(started_at.elapsed() < DEADLINE, "no follower became the leader");
        std::thread::sleep(Duration::from_millis(5));
    }
    println!("the longest pause between acknowledged writes was {pause:?}");
    assert!(bed[leader].wait_exit().success());
    // Logged only when the transfer has succeeded, which distinguishes it from an election.
    assert!(bed[leader].log().contains("stepped down as leader reason=\"the node is stopping\""));
}

fn assert_leader_steps_down(fault: DiskFault) {
    let (mut bed, [leader, followers @ ..]) = Testbed::start_cluster(&[]);
    bed.publish(leader, "app", "v1");
    bed[leader].disk.set_fault(Some(fault));
    wait_until("a healthy node to lead", || {
        // The leader notices the fault when it writes.
        let _unknown = bed[followers[0]].endpoint().publish("app", "v2");
        followers.iter().any(|&node| bed[node].endpoint().is_leader())
    });
    bed.publish(followers[1], "app", "v3");
    bed.wait_content(&followers, "app", "v3");

    bed[leader].disk.set_fault(None);
    if fault == DiskFault::SyncError {
        // After a failed sync, the store rejects writes until a restart.
        bed[leader].kill();
        bed[leader].start();
    }
    bed.wait_healthy(&ALL);
    bed.publish(leader, "app", "v4");
}

#[test]
fn a_leader_with_a_hung_disk_steps_down() {
    assert_leader_steps_down(DiskFault::Hung);
}

#[test]
fn a_leader_whose_sync_fails_steps_down() {
    assert_leader_steps_down(DiskFault::SyncError);
}

#[test]
fn a_leader_whose_writes_fail_steps_down() {
    assert_leader_steps_down(DiskFault::NoSpace);
}
