//! The cluster version: when it rises, and what it allows.

use crate::cluster::upgrade::{cluster_version, wait_for_highest_cluster_version};
use nacre_testkit::catalog;
use nacre_testkit::http::{self, metric};
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::server::{self, Server, binary, free_port, setting_args};
use nacre_testkit::wait::until;
use std::fs;

fn has_version(node: &Server, version: u64) -> bool {
    metric(node, "nacre_cluster_version") == Some(version as f64)
}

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
    let mut nodes = Nodes::spawn(3);
    nodes.nodes[2].kill();
    for node in &mut nodes.nodes[..2] {
        node.wait_ready();
        publish_with_comment(node);
    }

    nodes.nodes[2].start_again();
    publish_with_comment(&nodes.nodes[2]);
}

#[test]
fn any_running_node_limits_the_version_of_a_new_cluster() {
    for limited in 0..3 {
        let ports = [free_port(), free_port(), free_port()];
        let members = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let home = server::Directory::new("secret");
        let secret = home.path().join("secret");
        fs::write(&secret, "a secret that all of them know").unwrap();

        let spawn = |index: usize| {
            let max_version = if index == limited { 3 } else { 0 };
            let settings = [
                format!("nacos.member.list={members}"),
                format!("nacre.cluster.secret.file={}", secret.display()),
                format!("nacre.cluster.max-version={max_version}"),
            ];
            Server::spawn_on(ports[index], &setting_args(&settings))
        };
        for node in &mut [0, 1, 2].map(spawn) {
            node.wait_ready();
            assert_eq!(node.run_command(&["status", "--json"]).json()["cluster_version"], 3);
        }
    }
}

#[test]
fn cluster_version_rises_only_when_all_members_are_up_and_allow_it() {
    let settings = ["nacre.cluster.max-version=1", "nacre.log=nacre::consistency=info"];
    let mut nodes = Nodes::start_with(3, &settings);
    until("the cluster accepts writes", || nodes.publish(0, "kept", "before"));
    let text = nodes.nodes[0].run_command(&["status"]).stdout;
    assert!(text.contains("; held by nacre.cluster.max-version on this node"), "{text}");

    nodes.nodes[2].kill();
    for node in &mut nodes.nodes {
        node.remove_setting("nacre.cluster.max-version");
    }
    nodes.nodes[..2].iter_mut().for_each(Server::kill);
    nodes.nodes[..2].iter_mut().for_each(Server::respawn);
    let blocked = format!("[\"{}\"]", nodes.nodes[2].address());
    until("the leader reports the member that is down", || {
        nodes.nodes[..2].iter().any(|node| node.log().contains(&blocked))
    });
    until("the version stays at 1", || nodes.nodes[..2].iter().all(|node| has_version(node, 1)));
    let text = nodes.nodes[0].run_command(&["status"]).stdout;
    assert!(text.contains("; held while a member is down"), "{text}");
    let text = nodes.nodes[0].run_command(&["cluster", "status"]).stdout;
    assert!(text.contains("; held while a member is down"), "{text}");

    nodes.nodes[2].start_again();
    let supported = catalog::cluster_version();
    until("the version rises", || {
        nodes.nodes.iter().all(|node| has_version(node, supported.into()))
    });
    let text = nodes.nodes[0].run_command(&["status"]).stdout;
    assert!(text.contains(&format!("{supported} (this node supports {supported})\n")), "{text}");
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
