//! Tests staged config rollouts during which a node fails.

use crate::cluster::upgrade::wait_for_highest_cluster_version;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_shards::config::md5::Md5;
use nacre_testkit::auth_checks::call;
use nacre_testkit::grpc;
use nacre_testkit::http::{metric, request, send};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::wait::until;
use serde_json::json;
use std::time::Duration;

const CHANGE: &str = "/nacos/v3/admin/cs/change";

/// Rolls out a new content of the config `a`, first to one client.
fn start_rollout(nodes: &Nodes, bake_seconds: u32) {
    let mut item = json!({ "action": "publish", "groupName": "g", "dataId": "a" });
    (item["content"], item["baseMd5"]) = ("new".into(), Md5::digest("good").to_hex().into());
    let stages = json!([{ "clients": 1, "bakeSeconds": bake_seconds }]);
    let draft = json!({ "items": [item], "plan": { "stages": stages } }).to_string();
    let create =
        request(&nodes.nodes[1], "POST", CHANGE).header("content-type", "application/json");
    create.body(draft).send_ok();
    send(&nodes.nodes[2], "POST", &format!("{CHANGE}/action?id=1&action=publish")).data();
}

#[test]
fn a_new_leader_rolls_back_a_change_whose_canary_has_exited() {
    let mut nodes = Nodes::start(3);
    wait_for_highest_cluster_version(&nodes);
    until("a leader, which becomes node 0", || {
        let leader = nodes.nodes.iter().position(|it| metric(it, "nacre_raft_leader") == Some(1.0));
        leader.map(|leader| nodes.nodes.swap(0, leader)).is_some()
    });
    assert!(nodes.publish(1, "a", "good"));
    let name = json!({ "group": "g", "dataId": "a", "md5": "" });
    let listen = json!({ "listen": true, "configListenContexts": [name] });
    let start_application = |number: usize| {
        let ip = format!("127.0.1.{number}");
        let [config, naming] = ["config", "naming"].map(|module| {
            let profile = Profile { client_ip: ip.clone(), ..Profile::for_module(module) };
            grpc::client_as(&nodes.nodes[1 + number % 2], profile)
        });
        call(&config, "ConfigBatchListenRequest", &listen, "");
        naming.register(&ServiceName::public("orders"), &instance(&ip, 80, &[])).unwrap();
        (config, naming)
    };
    let mut applications: Vec<_> = (1..=4).map(start_application).collect();
    until("the leader lists all instances", || {
        let list = send(&nodes.nodes[0], "GET", "/nacos/v1/ns/instance/list?serviceName=orders");
        list.json()["hosts"].as_array().unwrap().len() == 4
    });
    start_rollout(&nodes, 600);
    let is_good = |(config, _): &(Client, _)| {
        call(config, "ConfigQueryRequest", &name, "")["content"] == "good"
    };
    until("the canary has the content", || !applications.iter().all(is_good));

    nodes.nodes[0].kill();
    until("the rollback", || {
        applications.retain(is_good);
        send(&nodes.nodes[1], "GET", &format!("{CHANGE}?id=1")).data()["state"] == "rolled-back"
    });
    assert_eq!(applications.len(), 3);
}

/// The Python SDK registers again only after up to 30 s.
#[test]
fn a_stage_waits_while_the_instance_of_its_canary_is_retained() {
    let mut nodes = Nodes::start(3);
    wait_for_highest_cluster_version(&nodes);
    assert!(nodes.publish(1, "a", "good"));
    let connect = |nodes: &Nodes, node: usize, module: &str| {
        let version = "Nacos-Python-Client:v3.2.0".into();
        let client_ip = "127.0.1.1".into();
        let profile = Profile { version, client_ip, ..Profile::for_module(module) };
        grpc::client_as(&nodes.nodes[node], profile)
    };
    // A container registers the address of its host.
    let register = |nodes: &Nodes| {
        let naming = connect(nodes, 2, "naming");
        naming.register(&ServiceName::public("orders"), &instance("127.0.2.1", 80, &[])).unwrap();
        naming
    };
    let config = connect(&nodes, 1, "config");
    let name = json!({ "group": "g", "dataId": "a", "md5": Md5::digest("new").to_hex() });
    let listen = json!({ "listen": true, "configListenContexts": [name] });
    call(&config, "ConfigBatchListenRequest", &listen, "");
    let _before = register(&nodes);

    start_rollout(&nodes, 10);
    until("the canary has the content", || {
        call(&config, "ConfigQueryRequest", &name, "")["content"] == "new"
    });
    call(&config, "ConfigBatchListenRequest", &listen, "");
    nodes.nodes[2].kill_and_restart();

    let is_complete = || {
        let change = send(&nodes.nodes[1], "GET", &format!("{CHANGE}?id=1")).data();
        assert_ne!(change["state"], "rolled-back", "{change}");
        change["state"] == "completed"
    };
    // Longer than the bake time, and than the 15 s in which any client may reconnect.
    std::thread::sleep(Duration::from_secs(20));
    assert!(!is_complete());

    let _after = register(&nodes);
    until("the rollout is complete", is_complete);
}
