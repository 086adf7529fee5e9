//! A node of this build and one of the previous release answer each other's queries.

use crate::cluster::upgrade::{old_binary, wait_for_highest_cluster_version};
use nacre_client::{Client, ServiceName};
use nacre_testkit::http::send;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::rollout::{Application, Rollout, plan, publish_old_content};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::wait::until;
use serde_json::{Value, json};

const CONFIG: &str = "groupName=g&dataId=a";

fn call(node: &Server, method: &str, path: &str) -> Value {
    send(node, method, &format!("/nacos/v3/{path}")).json()["data"].take()
}

/// Waits until a field of a route's data has the expected value.
fn expect(node: &Server, method: &str, path: &str, pointer: &str, expected: Value) {
    let what = format!("{pointer} of {path} is {expected} on {}", node.address());
    until(&what, || call(node, method, path).pointer(pointer) == Some(&expected));
}

fn check_lists(node: &Server) {
    expect(
        node,
        "PUT",
        "console/nacre/limits?pointName=ConfigRemove&maxCount=9",
        "/silent",
        json!([]),
    );
    for path in [
        "console/nacre/health?serviceName=orders",
        "console/nacre/clients",
        "console/nacre/troubles",
        "console/nacre/problems",
        "console/nacre/limits",
        "console/nacre/explain/service?serviceName=orders",
        &format!("console/nacre/explain/config?{CONFIG}"),
        "console/ns/service/delivery?serviceName=orders",
        "console/core/sites",
    ] {
        expect(node, "GET", path, "/silent", json!([]));
    }

    let clients = call(node, "GET", "console/nacre/clients");
    for row in clients["rows"].as_array().unwrap() {
        let path =
            format!("console/nacre/clients/one?clientId={}", row["clientId"].as_str().unwrap());
        expect(node, "GET", &path, "/node", row["node"].clone());
    }

    // These routes name no missing node, but would lack its part.
    let delivery = format!("console/cs/config/delivery?{CONFIG}&outdatedPolls=true");
    let absent_client = "console/nacre/explain/service?serviceName=orders&client=192.0.2.99";
    for (path, pointer, expected) in [
        ("console/ns/service/subscribers?serviceName=orders", "/totalCount", json!(2)),
        (&delivery, "/clients", json!(2)),
        (&delivery, "/outdatedPolls/count", json!(0)),
        (absent_client, "/connected", json!("no")),
        ("console/plugin/list?pluginType=control", "/0/availableNodeCount", json!(2)),
        ("console/nacre/verdict/details", "/findings", json!([])),
    ] {
        expect(node, "GET", path, pointer, expected);
    }

    let listeners = call(node, "GET", &format!("console/cs/config/listener?{CONFIG}"));
    assert_eq!(listeners["listenersStatus"].as_object().map(|it| it.len()), Some(2));
}

fn check_verdicts(node: &Server) {
    for (path, field, complaint) in [
        ("auth/enforcement", "unknown", "unreachable"),
        ("console/core/sites/check?namespaceId=public", "problems", "did not report"),
    ] {
        let gaps = call(node, "GET", path)[field].take();
        assert!(gaps.is_array() && !gaps.to_string().contains(complaint), "{path}: {gaps}");
    }

    // Without the other node's reply, the service would count as used, and so as emptied.
    send(node, "POST", "/nacos/v1/ns/instance?serviceName=unused&ip=127.0.0.9&port=80");
    expect(node, "POST", "console/ns/drain?ip=127.0.0.9&dryRun=true", "/emptied", json!([]));
}

/// A node without a timeline is named, and the events of the other one are shown.
fn check_timeline(old: &Server, new: &Server) {
    let has_timeline = call(old, "GET", "console/nacre/timeline")["rows"].is_array();
    let silent = Vec::from_iter((!has_timeline).then(|| old.address()));

    let path = "console/nacre/timeline?address=127.0.1.2";
    expect(new, "GET", path, "/rows/0/kind", json!("instance-registered"));
    expect(new, "GET", path, "/silent", json!(silent));
}

fn subscribe(client: Client) -> Client {
    for name in ["orders", "absent"] {
        client.subscribe(&ServiceName::public(name), "").expect("subscribe");
    }
    client
}

#[test]
#[ignore = "slow: tests/run --all"]
fn mixed_cluster_answers_queries_in_both_directions() {
    let Some(old) = old_binary() else { return };
    let mut nodes = Nodes::start_binary_with(old, 2, &["nacos.plugin.control.manager.type=nacos"]);
    wait_for_highest_cluster_version(&nodes);
    publish_old_content(&nodes.nodes[0]);

    let upgraded = &mut nodes.nodes[1];
    upgraded.set_binary(binary());
    upgraded.terminate();
    upgraded.start_again();
    for node in &nodes.nodes {
        expect(node, "GET", "console/nacre/verdict", "/verdict", json!("yes"));
    }

    let _subscribers = [subscribe(nodes.client(0)), subscribe(nodes.client(1))];
    let _applications = [
        Application::start(&nodes.nodes[0], 1, "orders"),
        Application::start(&nodes.nodes[1], 2, "orders"),
    ];
    for node in &nodes.nodes {
        check_lists(node);
        check_verdicts(node);
    }
    check_timeline(&nodes.nodes[0], &nodes.nodes[1]);

    let rollout = Rollout::start(&nodes.nodes[0], &plan(&[("50%", 3_600)]));
    for node in &nodes.nodes {
        until("the survey has both clients", || rollout.clients(node)["addresses"] == 2);
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn mixed_cluster_lists_no_unreadable_client() {
    let Some(old) = old_binary() else { return };
    let mut nodes = Nodes::start_binary_with(old, 2, &["nacos.core.auth.console.enabled=true"]);
    wait_for_highest_cluster_version(&nodes);
    for path in [
        "user?username=dev&password=dev-secret",
        "role?username=dev&role=dev",
        "permission?role=dev&action=r&resource=public:*:naming/orders",
    ] {
        assert_eq!(send(&nodes.nodes[1], "POST", &format!("/nacos/v3/auth/{path}")).status, 200);
    }

    let upgraded = &mut nodes.nodes[1];
    upgraded.set_binary(binary());
    upgraded.terminate();
    upgraded.start_again();
    expect(&nodes.nodes[1], "GET", "console/nacre/verdict", "/verdict", json!("yes"));

    let _clients = [nodes.client(0), nodes.client(1), subscribe(nodes.client(1))];
    let path = "console/nacre/clients?username=dev&password=dev-secret";
    let rows = call(&nodes.nodes[1], "GET", path)["rows"].take();
    assert_eq!((rows.as_array().map(Vec::len), &rows[0]["subscribes"]), (Some(1), &json!(1)));
}
