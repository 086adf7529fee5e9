//! A live HTTP provider is judged by its own timeout, and is never told that it is unknown.

use super::clients::{HttpPlan, HttpProviders, Subscriber};
use super::listed_count;
use crate::cluster::late_members::healthy_count;
use nacre_testkit::lag::Frozen;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::assert_throughout;
use std::slice;
use std::time::Duration;

/// Enough providers that each node is almost certainly responsible for one.
const PROVIDERS: usize = 30;

/// Longer than a stopped node's instances are retained.
const RESTART_AFTERMATH: Duration = Duration::from_secs(17);

const LONG_TIMEOUTS: &str = r#"{"preserved.heart.beat.interval":"45000",
    "preserved.heart.beat.timeout":"135000","preserved.ip.delete.timeout":"180000"}"#;
const LONG_INTERVAL: Duration = Duration::from_secs(45);

fn plan_with_long_interval(count: usize) -> HttpPlan {
    HttpPlan { interval: LONG_INTERVAL, metadata: LONG_TIMEOUTS, ..HttpPlan::new("orders", count) }
}

fn disabled_plan() -> HttpPlan {
    HttpPlan { disabled: PROVIDERS, ..HttpPlan::new("orders", PROVIDERS) }
}

/// Some of these heartbeats reach a node in the moments when it stops or starts.
fn disabled_plan_with_frequent_heartbeats() -> HttpPlan {
    HttpPlan { interval: Duration::from_millis(300), ..disabled_plan() }
}

/// Accepted heartbeats show that the instances exist, so empty lists show that they are disabled.
fn assert_disabled_throughout(period: Duration, nodes: &[Server], providers: &HttpProviders) {
    assert_throughout(period, || providers.assert_never_unknown());
    providers.wait_for_heartbeats();
    providers.assert_never_unknown();
    assert!(nodes.iter().all(|node| listed_count(node, "orders") == 0), "an instance is enabled");
}

/// A heartbeat may be rejected by both healthy nodes, and then wait twice for the frozen one.
#[test]
#[ignore = "slow: tests/run --part presence"]
fn frozen_member_costs_a_large_service_no_provider() {
    const COUNT: usize = 900;
    let nodes = Nodes::start_with(3, &["nacre.shards=1"]);
    let [leader, follower, _] = nodes.leader_first();
    let _providers = HttpProviders::start(&nodes.nodes, HttpPlan::new("orders", COUNT));
    let mut subscriber = Subscriber::start(&nodes.nodes[leader], "orders", COUNT);
    assert_throughout(Duration::from_secs(20), || subscriber.assert_unchanged(COUNT));

    let _frozen = Frozen::new(&nodes.nodes[follower]);
    assert_throughout(Duration::from_secs(78), || subscriber.assert_unchanged(COUNT));
}

fn assert_long_intervals_outlast(restart: fn(&mut Server)) {
    let mut nodes = Nodes::start(3);
    let [leader, follower, _] = nodes.leader_first();
    let providers = HttpProviders::start(&nodes.nodes, plan_with_long_interval(PROVIDERS));
    let mut subscriber = Subscriber::start(&nodes.nodes[leader], "orders", PROVIDERS);

    restart(&mut nodes.nodes[follower]);
    let period = LONG_INTERVAL + Duration::from_secs(10);
    assert_throughout(period, || subscriber.assert_unchanged(PROVIDERS));
    providers.assert_never_unknown();
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn long_intervals_outlast_the_crash_of_a_member() {
    assert_long_intervals_outlast(Server::kill_and_restart);
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn long_intervals_outlast_the_restart_of_a_member() {
    assert_long_intervals_outlast(Server::terminate_and_restart);
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn long_intervals_outlast_the_restart_of_a_standalone_node() {
    let mut node = Server::start();
    let provider = HttpProviders::start(slice::from_ref(&node), plan_with_long_interval(1));
    provider.wait_for_heartbeats();

    node.terminate_and_restart();
    assert_throughout(LONG_INTERVAL + Duration::from_secs(5), || {
        assert_eq!(healthy_count(&node, "orders"), 1, "the live provider is missing");
    });
    provider.assert_never_unknown();
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn disabled_providers_of_a_large_service_stay_disabled_when_a_member_restarts() {
    let plan = HttpPlan { disabled: 60, ..HttpPlan::new("orders", 1_100) };
    let enabled = plan.count - plan.disabled;
    let mut nodes = Nodes::start_with(3, &["nacre.shards=1"]);
    let [leader, follower, _] = nodes.leader_first();
    let providers = HttpProviders::start(&nodes.nodes, plan);
    let mut subscriber = Subscriber::start(&nodes.nodes[leader], "orders", enabled);
    providers.wait_for_heartbeats();

    nodes.nodes[follower].terminate_and_restart();
    assert_throughout(Duration::from_secs(25), || {
        providers.assert_never_unknown();
        subscriber.assert_unchanged(enabled);
    });
}

#[test]
fn disabled_providers_stay_disabled_when_a_standalone_node_restarts() {
    let mut nodes = [Server::start()];
    let providers = HttpProviders::start(&nodes, disabled_plan_with_frequent_heartbeats());
    providers.wait_for_heartbeats();

    nodes[0].terminate_and_restart();
    assert_disabled_throughout(Duration::from_secs(3), &nodes, &providers);
}

#[test]
fn disabled_providers_stay_disabled_when_a_member_restarts() {
    let mut nodes = Nodes::start(3);
    let [_, follower, _] = nodes.leader_first();
    let providers = HttpProviders::start(&nodes.nodes, disabled_plan_with_frequent_heartbeats());
    providers.wait_for_heartbeats();

    nodes.nodes[follower].terminate_and_restart();
    assert_disabled_throughout(RESTART_AFTERMATH, &nodes.nodes, &providers);
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn disabled_providers_stay_disabled_when_their_heartbeats_wait_for_a_frozen_member() {
    let nodes = Nodes::start(3);
    let [_, follower, _] = nodes.leader_first();
    let providers = HttpProviders::start(&nodes.nodes, disabled_plan());
    providers.wait_for_heartbeats();

    // Each heartbeat goes to a random node, so most providers end up waiting for this one.
    let frozen = Frozen::new(&nodes.nodes[follower]);
    assert_throughout(Duration::from_secs(25), || providers.assert_never_unknown());
    drop(frozen);
    assert_disabled_throughout(RESTART_AFTERMATH, &nodes.nodes, &providers);
}
