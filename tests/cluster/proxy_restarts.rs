//! A load balancer's restart, with clients that stand in for its connections.
//! `tests/sdk/proxies.rs` has real proxies and SDKs.

use nacre_client::{Client, ServiceName, instance};
use nacre_testkit::http::{get_json, metric};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::wait::until;

fn start_provider(nodes: &Nodes, node: usize, number: usize) -> Client {
    let client = nodes.client(node);
    let instance = instance(&format!("192.0.2.{number}"), 80, &[]);
    client.register(&ServiceName::public("shop"), &instance).expect("register");
    client
}

fn all_nodes_list(nodes: &Nodes, count: usize) -> bool {
    nodes.nodes.iter().all(|node| {
        let list = get_json(node, "/nacos/v1/ns/instance/list?serviceName=shop");
        list["hosts"].as_array().map(Vec::len) == Some(count)
    })
}

#[test]
fn instances_outlast_a_restart_of_their_proxy_but_not_their_own_exit() {
    let settings = [
        "nacre.proxy-protocol.trusted-proxies=127.0.0.1",
        "nacre.proxy-protocol.optional=true",
        "nacre.naming.redirect-grace-ms=600000",
        "nacre.shards=2",
    ];
    let nodes = Nodes::start_with(3, &settings);
    let mut providers = Vec::from_iter((0..7).map(|number| start_provider(&nodes, 0, number)));
    until("all providers are listed", || all_nodes_list(&nodes, 7));

    providers.pop().expect("a provider").kill();
    until("a single exit is noticed", || all_nodes_list(&nodes, 6));

    std::thread::scope(|scope| {
        providers.into_iter().for_each(|provider| drop(scope.spawn(|| provider.kill())));
    });
    until("the restart is noticed", || {
        assert!(all_nodes_list(&nodes, 6));
        metric(&nodes.nodes[0], "nacre_proxy_clients_retained_total") == Some(6.0)
    });

    start_provider(&nodes, 1, 0).kill();
    until("a provider that has returned is no longer retained", || all_nodes_list(&nodes, 5));
}
