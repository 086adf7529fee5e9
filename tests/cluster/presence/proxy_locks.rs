//! Locks of Nacos clients behind a trusted proxy. All connections to the first node stand in for
//! the proxy's, and the rival uses another node.

use crate::cluster::locks::client::{NacosClient, TypedClient};
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc::client_as;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::wait::time_until_gone;
use std::time::{Duration, Instant};

const LOCK: &str = "nightly";

struct Scene {
    nodes: Nodes,
    holder: NacosClient,
    rival: NacosClient,
    /// The proxy's connections, except that of the holder.
    others: Vec<Client>,
}

fn connect(nodes: &Nodes, node: usize, owner: &str) -> NacosClient {
    NacosClient::connect(&TypedClient::new(nodes.nodes[node].grpc_address(), ""), owner)
}

/// Starts with a held lock, and another connection through the proxy for each of `modules`.
fn start(modules: &[&str]) -> Scene {
    let settings = [
        "nacre.proxy-protocol.trusted-proxies=127.0.0.1",
        "nacre.proxy-protocol.optional=true",
        "nacre.shards=2",
    ];
    let nodes = Nodes::start_with(3, &settings);
    let open = |(port, module): (u16, &&str)| {
        let client = client_as(&nodes.nodes[0], Profile::for_module(module));
        if *module == "naming" {
            let own = instance("127.100.0.1", port, &[]);
            client.register(&ServiceName::public("orders"), &own).expect("register");
        }
        client
    };
    let others = Vec::from_iter((8_000..).zip(modules).map(open));

    let (holder, rival) = (connect(&nodes, 0, "holder"), connect(&nodes, 1, "rival"));
    assert_eq!(holder.hold_count("ACQUIRE", LOCK), Some(1));
    Scene { nodes, holder, rival, others }
}

fn assert_lock_outlasts_a_restart(modules: &[&str]) {
    let Scene { nodes, holder, rival, others } = start(modules);

    std::thread::scope(|scope| {
        for connection in others.into_iter().chain([holder.client]) {
            scope.spawn(|| connection.kill());
        }
    });
    assert_throughout(Duration::from_secs(4), || {
        assert_eq!(rival.hold_count("ACQUIRE", LOCK), None, "the rival has got the lock");
    });

    let holder = connect(&nodes, 2, "holder");
    assert_eq!(holder.hold_count("RENEW", LOCK), Some(1));
    assert_eq!(holder.hold_count("RELEASE", LOCK), Some(0));
    assert_eq!(rival.hold_count("ACQUIRE", LOCK), Some(1));
}

#[test]
fn lock_outlasts_the_restart_of_a_proxy_with_many_applications() {
    assert_lock_outlasts_a_restart(&["naming"; 6]);
}

#[test]
fn lock_outlasts_the_restart_of_a_proxy_with_one_application() {
    assert_lock_outlasts_a_restart(&["naming", "config"]);
}

#[test]
fn lock_outlasts_the_restart_of_a_proxy_with_one_connection() {
    assert_lock_outlasts_a_restart(&[]);
}

#[test]
fn holder_that_dies_alone_behind_a_proxy_frees_its_lock_immediately() {
    // The margin is for a busy machine. The lease is 30 minutes, and a grace period 30 s.
    const LIMIT: Duration = Duration::from_secs(5);
    let Scene { nodes, rival, holder: _holder, others: _others } = start(&["naming"; 6]);

    // A node that happens to be late keeps the lock, so one of several attempts must succeed.
    let is_freed = |lock| {
        let doomed = connect(&nodes, 0, "doomed");
        assert_eq!(doomed.hold_count("ACQUIRE", lock), Some(1));
        doomed.client.kill();
        let is_held = || rival.hold_count("ACQUIRE", lock).is_none();
        time_until_gone(Instant::now(), LIMIT, is_held).is_some()
    };
    assert!(["a", "b", "c", "d", "e"].into_iter().any(is_freed), "each lock is still held");
}
