//! Tests staged config rollouts during which a node fails.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::auth_checks::call;
use nacre_testkit::grpc;
use nacre_testkit::http::{metric, request, send};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::values::md5_hex;
use nacre_testkit::wait::until;
use serde_json::json;
use std::time::Duration;

const CHANGE: &str = "/nacos/v3/admin/cs/change";

/// Rolls out a new content of the config `a`, first to one client.
fn start_rollout(nodes: &Nodes, bake_seconds: u32) {
    let mut item = json!({ "action": "publish", "groupName": "g", "dataId": "a" });
    (item["content"], item["baseMd5"]) = ("new".into(), md5_hex("good").into());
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

/// An application of the Python SDK, which registers again only after up to 30 s. It listens on
/// node 1, and registers the address of its host on node 2.
struct PythonApplication {
    nodes: Nodes,
    config: Client,
    _naming: Client,
}

impl PythonApplication {
    fn start() -> Self {
        let nodes = Nodes::start(3);
        assert!(nodes.publish(1, "a", "good"));

        let config = Self::connect(&nodes, 1, "config");
        let application = Self { config, _naming: Self::register(&nodes), nodes };
        application.read_and_listen();
        for node in &application.nodes.nodes {
            until("the node lists the instance", || {
                let list = send(node, "GET", "/nacos/v1/ns/instance/list?serviceName=orders");
                list.text().contains("127.0.2.1")
            });
        }
        application
    }

    fn connect(nodes: &Nodes, node: usize, module: &str) -> Client {
        let version = "Nacos-Python-Client:v3.2.0".into();
        let client_ip = "127.0.1.1".into();
        let profile = Profile { version, client_ip, ..Profile::for_module(module) };
        grpc::client_as(&nodes.nodes[node], profile)
    }

    fn register(nodes: &Nodes) -> Client {
        let naming = Self::connect(nodes, 2, "naming");
        naming.register(&ServiceName::public("orders"), &instance("127.0.2.1", 80, &[])).unwrap();
        naming
    }

    /// Returns whether it has the new content.
    fn read_and_listen(&self) -> bool {
        let mut name = json!({ "group": "g", "dataId": "a" });
        let config = call(&self.config, "ConfigQueryRequest", &name, "");
        name["md5"] = config["md5"].clone();

        let listen = json!({ "listen": true, "configListenContexts": [name] });
        call(&self.config, "ConfigBatchListenRequest", &listen, "");
        config["content"] == "new"
    }

    fn is_rollout_complete(&self) -> bool {
        self.read_and_listen();
        let change = send(&self.nodes.nodes[1], "GET", &format!("{CHANGE}?id=1")).data();
        assert_ne!(change["state"], "rolled-back", "{change}");
        change["state"] == "completed"
    }
}

#[test]
fn a_stage_waits_while_the_instance_of_its_canary_is_retained() {
    let mut application = PythonApplication::start();
    start_rollout(&application.nodes, 10);
    until("the canary has the content", || application.read_and_listen());
    application.nodes.nodes[2].kill_and_restart();

    // Longer than the bake time, and than the 15 s in which any client may reconnect.
    std::thread::sleep(Duration::from_secs(20));
    assert!(!application.is_rollout_complete());

    let _naming = PythonApplication::register(&application.nodes);
    until("the rollout is complete", || application.is_rollout_complete());
}

#[test]
fn a_rollout_does_not_start_while_an_instance_is_retained() {
    let mut application = PythonApplication::start();
    application.nodes.nodes[2].kill_and_restart();
    until("a leader", || application.nodes.publish(2, "b", "b"));
    start_rollout(&application.nodes, 1);

    until("the rollout is paused", || {
        assert!(!application.read_and_listen());
        let change = send(&application.nodes.nodes[2], "GET", &format!("{CHANGE}?id=1")).data();
        change["state"] == "paused"
    });

    let _naming = PythonApplication::register(&application.nodes);
    until("the rollout is complete", || application.is_rollout_complete());
}
