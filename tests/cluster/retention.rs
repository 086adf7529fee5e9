//! Members that disagree on a setting that deletes replicated data, and the history's limits across
//! releases.

use crate::cluster::upgrade::{cluster_version, old_binary};
use nacre_testkit::http::{Address, get_json, request, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Server, binary, free_port};
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_until};
use nacre_testkit::wait::until;
use std::time::Duration;

/// The cluster version from which each config's last different content is evicted last.
const LAST_CONTENTS: u16 = 11;

const ONE_MIB: &str = "nacre.config.history.max-bytes=1048576";
const FIVE_ENTRIES: &str = "nacre.config.history.max-entries=5";

fn large(version: usize) -> String {
    format!("{version}{}", "x".repeat(100_000))
}

/// The IDs of a config's history entries, newest first.
fn history(node: impl Address, data_id: &str) -> Vec<String> {
    let target =
        format!("/nacos/v3/admin/cs/history/list?groupName=g&dataId={data_id}&pageSize=500");
    let page = get_json(node, &target);
    let rows = page["data"]["pageItems"].as_array().expect("rows");
    rows.iter().map(|row| row["id"].to_string()).collect()
}

fn restart_with(bed: &mut Testbed, node: usize, settings: &[&str]) {
    bed[node].kill();
    bed[node].settings.extend(settings.iter().map(|it| (*it).to_owned()));
    bed[node].start();
    wait_until("readiness", || bed[node].endpoint().is_ready());
}

#[test]
fn most_generous_history_limits_apply_until_all_members_agree() {
    let (mut bed, [leader, wrong, other]) = Testbed::start_cluster(&[]);
    let lengths = |bed: &Testbed, node: usize| {
        ["payments", "rules"].map(|it| history(bed[node].endpoint().http_address(), it).len())
    };
    (0..10).for_each(|version| bed.publish(leader, "payments", &version.to_string()));
    (0..20).for_each(|version| bed.publish(leader, "rules", &large(version)));

    let lower = [ONE_MIB, FIVE_ENTRIES, "nacos.config.retention.days=1"];
    restart_with(&mut bed, wrong, &lower);
    bed.publish(wrong, "payments", "before it knows its peers");
    wait_until("status names each setting", || {
        let status = bed[leader].status().json.to_string();
        lower
            .iter()
            .all(|it| status.contains(&it.replace(&it[it.find('=').unwrap()..], " differs")))
    });

    // The only member with the higher limits still counts while it is down.
    restart_with(&mut bed, other, &lower);
    for node in [wrong, other] {
        let status = || bed[node].status().json.to_string();
        wait_until("the comparison", || status().contains("days differs"));
    }
    bed[leader].kill();
    bed.wait_leader(&[wrong, other]);
    for node in [wrong, other] {
        bed.publish(node, "payments", &format!("through {node}"));
    }
    assert_throughout(Duration::from_secs(2), || assert_eq!(lengths(&bed, other), [13, 20]));
    wait_until("the note", || {
        bed[other].status().json.to_string().contains("max-bytes was higher")
    });

    bed[leader].settings.extend(lower.map(str::to_owned));
    bed[leader].start();
    wait_until("the lower size limit applies", || lengths(&bed, other)[1] <= 11);
    assert_eq!(lengths(&bed, other)[0], 13);
}

#[test]
fn leader_with_a_shorter_expiry_deletes_no_service_settings() {
    const SERVICE: &str = "/nacos/v1/ns/service?serviceName=unused";
    let short = [
        "nacos.naming.clean.empty-service.expired-time=0",
        "nacos.naming.clean.expired-metadata.expired-time=0",
    ];
    let mut bed = Testbed::new(3, &["nacos.naming.clean.empty-service.interval=100"]);
    bed[0].settings.extend(short.map(str::to_owned));
    bed[1].settings.extend(short.map(str::to_owned));
    bed.nodes.iter_mut().for_each(|node| node.start());
    wait_until("three voters", || bed[0].status().sorted_voters_or_learners(true).len() == 3);
    if bed.wait_leader(&[0, 1, 2]) == 2 {
        bed[2].run(&["cluster", "transfer-leader", &bed[0].address()]).expect("a transfer");
    }
    wait_until("a leader with the short expiry", || bed.wait_leader(&[0, 1, 2]) != 2);
    for node in 0..2 {
        wait_until("the comparison", || {
            bed[node].status().json.to_string().contains("expired-metadata.expired-time differs")
        });
    }

    let has_settings =
        |bed: &Testbed| bed[0].endpoint().get(SERVICE).is_ok_and(|(_, body)| body.contains("0.25"));
    send_ok(bed[0].endpoint().http_address(), "POST", &format!("{SERVICE}&protectThreshold=0.25"));
    assert_throughout(Duration::from_secs(3), || assert!(has_settings(&bed)));

    restart_with(&mut bed, 2, &short);
    wait_until("the short expiry applies", || !has_settings(&bed));
}

fn publish(node: &Server, data_id: &str, content: &str) {
    let fields = [("group", "g"), ("dataId", data_id), ("content", content)];
    request(node, "POST", "/nacos/v1/cs/configs").form(&fields).send_ok();
}

/// Reaches both limits, with versions and with repeats.
fn write_busy_configs(node: &Server) {
    for version in 0..12 {
        for data_id in ["a", "b", "c"] {
            publish(node, data_id, &large(version / 3));
        }
    }
}

#[test]
#[ignore = "needs the previous release: tests/run --part upgrade"]
fn held_standalone_node_returns_to_the_earlier_release_after_fair_eviction() {
    let Some(old) = old_binary() else { return };
    let mut node = Server::spawn_with_binary(old.clone(), free_port(), &["-D", FIVE_ENTRIES]);
    node.wait_ready();
    (0..3).for_each(|version| publish(&node, "quiet", &version.to_string()));
    let quiet = history(&node, "quiet");
    write_busy_configs(&node);

    node.add_arguments(&["-D", ONE_MIB, "-D", "nacre.cluster.max-version=11"]);
    for is_killed in [true, false] {
        node.kill();
        node.set_binary(binary());
        node.start_again();
        until("a trim", || ["a", "b", "c"].map(|it| history(&node, it).len()) != [5; 3]);
        // The last contents must fit the limit, or the oldest of them is evicted.
        publish(&node, "deleted", &"x".repeat(200_000));
        send_ok(&node, "DELETE", "/nacos/v1/cs/configs?group=g&dataId=deleted");
        write_busy_configs(&node);
        publish(&node, "last", &is_killed.to_string());

        match is_killed {
            true => node.kill(),
            false => assert!(node.terminate().success()),
        }
        node.set_binary(old.clone());
        node.start_again();
        let last = send_ok(&node, "GET", "/nacos/v1/cs/configs?group=g&dataId=last");
        assert_eq!(last.text(), is_killed.to_string());
        assert_eq!(history(&node, "quiet"), quiet);
    }
}

#[test]
#[ignore = "needs the previous release: tests/run --part upgrade"]
fn members_of_an_earlier_release_keep_the_same_history_through_an_upgrade() {
    let Some(old) = old_binary() else { return };
    let mut nodes = Nodes::start_binary_with(old, 3, &[ONE_MIB, FIVE_ENTRIES]);
    let until_equal = |nodes: &Nodes| {
        let histories = |node: &Server| ["a", "b", "c", "quiet"].map(|it| history(node, it));
        until("equal histories", || {
            nodes.nodes.iter().all(|node| histories(node) == histories(&nodes.nodes[0]))
        });
    };

    for upgraded in 0..3 {
        for node in 0..3 {
            until("a write", || nodes.publish(node, "probe", "x"));
            write_busy_configs(&nodes.nodes[node]);
        }
        until_equal(&nodes);

        let node = &mut nodes.nodes[upgraded];
        node.kill();
        node.set_binary(binary());
        node.start_again();
    }

    until("the version rises", || cluster_version(&nodes.nodes[0]) >= LAST_CONTENTS);
    (0..3).for_each(|version| publish(&nodes.nodes[0], "quiet", &version.to_string()));
    nodes.nodes.iter().for_each(write_busy_configs);
    until_equal(&nodes);
    assert_eq!(history(&nodes.nodes[0], "quiet").len(), 3);
}
