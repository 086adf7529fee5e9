//! An outage of a service sends one event, and routine operations send none.

use super::availability::{ALL, connect, wait_listed};
use nacre_client::{Client, ServiceName, instance};
use nacre_testkit::http::{self, mock::MockServer};
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, wait_for, wait_until};
use nacre_testkit::timeline::{expect_rows, fetch};
use serde_json::{Value, json};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

const DELAY: Duration = Duration::from_secs(3);

struct Cluster {
    bed: Testbed,
    events: Receiver<Value>,
    _webhook: MockServer,
}

impl Cluster {
    fn start() -> (Self, [usize; 3]) {
        let (sender, events) = sync_channel(100);
        let webhook = MockServer::start(move |request| {
            let _ = sender.try_send(serde_json::from_slice(&request.body).expect("JSON"));
            request.respond(200, "");
        });
        let (bed, nodes) = Testbed::start_cluster(&[
            &format!("nacre.webhook.1.url=http://127.0.0.1:{}/", webhook.port()),
            "nacre.webhook.1.events=service.*",
            &format!("nacre.naming.alerts.delay-ms={}", DELAY.as_millis()),
            "nacre.naming.alerts.loss=0.5",
            "nacre.naming.metrics.max-services=100",
            STABLE_LEADER,
        ]);
        (Self { bed, events, _webhook: webhook }, nodes)
    }

    fn provide(&self, node: usize, service: &str, port: u16) -> Client {
        let client = connect(&self.bed, node);
        client.register(&ServiceName::public(service), &instance("127.0.0.1", port, &[])).unwrap();
        client
    }

    fn subscribe(&self, node: usize, namespace: &str, service: &str) -> Client {
        let client = connect(&self.bed, node);
        let service = ServiceName { namespace: namespace.into(), ..ServiceName::public(service) };
        client.subscribe(&service, "").unwrap();
        client
    }

    fn wait_gauge(&self, nodes: &[usize], name: &str, service: &str, value: f64) {
        let labels =
            format!(r#"namespace_id="public",group_name="DEFAULT_GROUP",service_name="{service}""#);
        let series = format!("nacre_service_{name}{{{labels}}}");
        for &node in nodes {
            wait_until(&series, || self.bed[node].endpoint().metric(&series) == Some(value));
        }
    }

    fn transfer_leadership(&self, to: usize) {
        let command = ["cluster", "transfer-leader", &self.bed[to].address()];
        wait_for("a transfer", || self.bed[to].run(&command));
        self.bed.wait_leader(&[to]);
    }

    fn restart(&mut self, node: usize) {
        self.bed[node].terminate();
        self.bed[node].start();
        self.bed.wait_healthy(&ALL);
    }

    #[track_caller]
    fn expect_silence(&self) {
        assert_eq!(self.events.recv_timeout(2 * DELAY).ok(), None);
    }

    #[track_caller]
    fn expect_one(&self, action: &str) -> Value {
        let event = self.events.recv_timeout(DEADLINE).expect("an event");
        assert_eq!(event["action"], action, "{event}");
        self.expect_silence();
        event
    }
}

#[test]
fn an_outage_is_reported_once_across_changes_of_leader() {
    let (mut cluster, [first, second, third]) = Cluster::start();
    let providers = [cluster.provide(first, "orders", 1), cluster.provide(second, "orders", 2)];
    let _consumer = cluster.subscribe(third, "public", "orders");
    cluster.wait_gauge(&ALL, "available_instances", "orders", 2.0);

    providers.into_iter().for_each(Client::kill);
    cluster.transfer_leadership(second);
    assert_eq!(cluster.expect_one("service.down")["services"][0]["service"], "orders");

    // This leader has never seen an instance of the service.
    cluster.restart(first);
    cluster.transfer_leadership(first);
    cluster.wait_gauge(&ALL, "available_instances", "orders", 0.0);
    cluster.expect_silence();

    cluster.bed[first].kill();
    cluster.bed.wait_leader(&[second, third]);
    cluster.expect_silence();

    let _provider = cluster.provide(second, "orders", 3);
    cluster.expect_one("service.recovered");
}

#[test]
fn a_crash_loop_is_one_outage() {
    let (cluster, [leader, follower, _]) = Cluster::start();
    let _consumer = cluster.subscribe(follower, "public", "orders");

    // No single crash lasts for the delay.
    let crash = || {
        let provider = cluster.provide(leader, "orders", 1);
        cluster.wait_gauge(&[leader], "available_instances", "orders", 1.0);
        provider.kill();
        cluster.events.recv_timeout(DELAY * 3 / 4)
    };
    assert_eq!(wait_for("an alert", crash)["action"], "service.down");
    for _ in 0..4 {
        assert_eq!(crash().ok(), None);
    }

    let _provider = cluster.provide(leader, "orders", 1);
    cluster.expect_one("service.recovered");
}

#[test]
fn deployments_restarts_and_elections_send_nothing() {
    let (mut cluster, [_, follower, _]) = Cluster::start();
    let mut provider = cluster.provide(0, "orders", 1);
    let mut consumers = ALL.map(|node| cluster.subscribe(node, "public", "orders"));
    cluster.wait_gauge(&ALL, "available_instances", "orders", 1.0);

    for port in 2..=4 {
        let old = std::mem::replace(&mut provider, cluster.provide(0, "orders", port));
        cluster.wait_gauge(&ALL, "available_instances", "orders", 2.0);
        old.kill();
        cluster.wait_gauge(&ALL, "available_instances", "orders", 1.0);
    }
    cluster.transfer_leadership(follower);
    cluster.expect_silence();

    // The provider is always on the node that stops, and reconnects as an SDK does.
    for node in ALL {
        cluster.bed[node].signal(rustix::process::Signal::TERM);
        provider.wait_closed(DEADLINE).unwrap();
        provider = cluster.provide((node + 1) % 3, "orders", 4);

        cluster.bed[node].wait_exit();
        cluster.bed[node].start();
        cluster.bed.wait_healthy(&ALL);
        consumers[node] = cluster.subscribe(node, "public", "orders");
    }
    wait_listed(&cluster.bed, &ALL, "orders", 1);
    cluster.expect_silence();

    provider.kill();
    assert_eq!(cluster.expect_one("service.down")["services"][0]["subscribers"], consumers.len());
}

#[test]
fn a_wide_outage_is_one_event_and_counts_subscribers_of_links() {
    let (cluster, [leader, follower, _]) = Cluster::start();
    let export =
        json!({"kind": "service", "groupName": "*", "pattern": "*", "consumers": ["shop"]});
    let sources = json!([{"namespaceId": "public"}]);
    let link = json!({"kind": "service", "groupName": "*", "pattern": "*", "sources": sources});
    for (method, target, body) in [
        ("POST", "namespace?namespaceId=shop&namespaceName=shop", Value::Null),
        ("PUT", "sharing/export?namespaceId=public&name=all", export),
        ("PUT", "sharing/link?namespaceId=shop&name=all", link),
    ] {
        let address = cluster.bed[leader].endpoint().http_address();
        let request = http::request(address, method, &format!("/nacos/v3/admin/core/{target}"));
        let request = request.header("content-type", "application/json").body(body.to_string());
        wait_until(target, || request.send().status == 200);
    }

    let provider = cluster.provide(leader, "unused", 1);
    let mut consumers = vec![cluster.subscribe(follower, "public", "never-provided")];
    for name in (0..30).map(|index| format!("s{index}")) {
        provider.register(&ServiceName::public(&name), &instance("127.0.0.1", 1, &[])).unwrap();
        consumers.push(cluster.subscribe(follower, "shop", &name));
    }
    for name in (0..30).map(|index| format!("s{index}")) {
        cluster.wait_gauge(&ALL, "available_instances", &name, 1.0);
        cluster.wait_gauge(&[follower], "subscribers", &name, 1.0);
    }

    provider.kill();
    let event = cluster.expect_one("service.down");
    let first = json!({
        "namespace": "public", "group": "DEFAULT_GROUP", "service": "s0",
        "available": 0, "expected": 1, "subscribers": 1,
    });
    assert_eq!((&event["count"], &event["services"][0]), (&json!(30), &first));
}

#[test]
fn a_crash_without_a_quorum_is_reported_when_the_quorum_returns() {
    let (mut cluster, [first, second, survivor]) = Cluster::start();
    cluster.bed[first].kill();
    cluster.bed[second].kill();

    // No other node ever sees this provider or its consumer.
    let consumer = cluster.subscribe(survivor, "public", "orders");
    cluster.provide(survivor, "orders", 1).kill();
    consumer.kill();
    let address = cluster.bed[survivor].endpoint().http_address();
    wait_until("the uncertainty", || fetch(address, "/outages")["unknown"] == "no-quorum");
    expect_rows(address, "kind=instance-removed", &["instance-removed connection-closed"]);

    cluster.bed[survivor].terminate();
    cluster.bed[first].start();
    cluster.bed[second].start();
    cluster.bed.wait_leader(&[first, second]);
    cluster.bed[survivor].start();

    assert_eq!(cluster.expect_one("service.down")["services"][0]["service"], "orders");
    cluster.wait_gauge(&ALL, "available_instances", "orders", 0.0);
}
