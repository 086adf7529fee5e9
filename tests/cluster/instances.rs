//! Every node lists the instances that clients registered on any node.

use nacre_client::{ServiceName, instance, sorted_addrs};
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::wait::until;

fn orders_service() -> ServiceName {
    ServiceName::public("orders")
}

#[test]
fn registration_and_disconnect_propagate_to_all_nodes() {
    let nodes = Nodes::start(3);
    let provider = nodes.client(0);
    let watchers = [nodes.client(1), nodes.client(2)];
    watchers.iter().for_each(|watcher| {
        watcher.subscribe(&orders_service(), "").expect("subscribe");
    });
    let expect_push = |expected: &[&str]| {
        for watcher in &watchers {
            let pushed = watcher.wait_for_push(WAIT, |info| sorted_addrs(info) == *expected);
            assert!(pushed.is_ok(), "expected {expected:?}: {pushed:?}");
        }
    };
    provider.register(&orders_service(), &instance("10.0.0.1", 80, &[])).expect("register");
    expect_push(&["10.0.0.1:80"]);
    provider
        .register(&orders_service(), &instance("10.0.0.2", 80, &[("v", "2")]))
        .expect("register");
    expect_push(&["10.0.0.2:80"]);
    provider.kill();
    expect_push(&[]);
}

/// A killed node's clients re-register on other nodes. Until then their instances stay listed.
#[test]
fn killing_and_restarting_a_node_pushes_no_empty_list() {
    let mut nodes = Nodes::start(3);
    let provider = nodes.client(0);
    let watcher = nodes.client(1);
    provider.register(&orders_service(), &instance("10.0.0.1", 80, &[])).expect("register");
    watcher.subscribe(&orders_service(), "").expect("subscribe");
    let pushed = watcher.wait_for_push(WAIT, |info| !info.hosts.is_empty());
    pushed.expect("the instance is replicated to the other node");

    nodes.nodes[0].kill();
    let reconnected = nodes.client(2);
    reconnected
        .register(&orders_service(), &instance("10.0.0.1", 80, &[]))
        .expect("register elsewhere");
    nodes.nodes[0].start_again();
    // A node serves only after it has synchronized with the others.
    let newcomer = nodes.client(0);
    let first = newcomer.subscribe(&orders_service(), "").expect("subscribe");
    assert_eq!(sorted_addrs(&first), ["10.0.0.1:80"]);
    for push in watcher.drain_pushes() {
        let body: serde_json::Value = serde_json::from_slice(&push.body).expect("JSON");
        let hosts = &body["serviceInfo"]["hosts"];
        assert!(hosts.as_array().is_some_and(|hosts| !hosts.is_empty()), "{hosts}");
    }
    reconnected.kill();
    until("all nodes remove the instance", || {
        [0, 1].into_iter().all(|node| {
            let client = nodes.client(node);
            client.query(&orders_service(), "", false).is_ok_and(|info| info.hosts.is_empty())
        })
    });
}
