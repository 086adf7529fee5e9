//! Tests of rebalancing client connections across nodes.

use nacre_testkit::http::get_json;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::wait::until;
use std::time::Duration;

const CLIENTS: usize = 60;

/// Returns the client counts of all nodes, sorted, as one node reports them.
fn client_counts(nodes: &Nodes) -> Vec<u64> {
    let path = "/nacos/v3/admin/core/loader/cluster";
    let json = get_json(&nodes.nodes[2], path);
    let detail = json["data"]["detail"].as_array().into_iter().flatten();
    let mut counts: Vec<u64> = detail.filter_map(|node| node["sdkConCount"].as_u64()).collect();
    counts.sort_unstable();
    counts
}

#[test]
fn overloaded_node_redirects_clients_to_the_least_loaded() {
    let nodes = Nodes::start(3);
    let all: Vec<_> = (0..CLIENTS).map(|_| nodes.client(0)).collect();
    until("the client counts of all nodes are reported", || {
        // Some clients may already have been redirected, and these test clients do not reconnect.
        matches!(client_counts(&nodes)[..], [0, 0, own] if own > 0)
    });
    let ports = [1, 2].map(|node| nodes.nodes[node].http_port().to_string());
    let mut redirects = Vec::new();
    until("a client is redirected", || {
        let pushes = all.iter().flat_map(|client| client.drain_pushes());
        redirects = pushes.filter(|push| push.kind == "ConnectResetRequest").collect();
        !redirects.is_empty()
    });
    for push in &redirects {
        let body: serde_json::Value = serde_json::from_slice(&push.body).expect("JSON");
        let port = body["serverPort"].as_str().expect("a port");
        assert!(
            body["serverIp"] == "127.0.0.1" && ports.iter().any(|candidate| candidate == port),
            "{body}"
        );
    }
    assert!(redirects.len() < CLIENTS, "{} of {CLIENTS} were redirected", redirects.len());
}

fn is_redirected(client: &nacre_client::Client) -> bool {
    client.drain_pushes().iter().any(|push| push.kind == "ConnectResetRequest")
}

#[test]
fn rebalancing_chooses_among_the_cores_that_have_clients() {
    let nodes = Nodes::start_with(3, &["nacre.shards=8"]);
    let mut clients: Vec<_> = (0..22).map(|_| nodes.client(0)).collect();
    for remaining in (15..22).rev() {
        until("a client is redirected", || {
            clients.retain(|client| !is_redirected(client));
            clients.len() <= remaining
        });
    }
}

#[test]
fn rebalancing_backs_off_when_clients_return_to_their_node() {
    let nodes = Nodes::start(3);
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| nodes.client(0)).collect();
    let mut reconnect_redirected = || {
        let redirected = clients.iter_mut().filter(|client| is_redirected(client));
        redirected.map(|client| *client = nodes.client(0)).count()
    };

    until("the node backs off", || {
        reconnect_redirected();
        nodes.nodes[0].log().contains("rebalancing has no effect")
    });
    reconnect_redirected();
    assert_throughout(Duration::from_secs(8), || assert_eq!(reconnect_redirected(), 0));
}
