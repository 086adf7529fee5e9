//! A retained instance goes when the other nodes have removed it, and raises an alert if it stays.

use super::listed_count;
use crate::cluster::late_members::wait_listed;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc::client_as;
use nacre_testkit::http::{get_json, metric, send_ok};
use nacre_testkit::lag::Frozen;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::{WAIT, time_until_gone, until};
use std::thread::sleep;
use std::time::{Duration, Instant};

const PROVIDER: &str = "127.100.1.1";

fn provide(node: &Server, ip: &str) -> Client {
    let client = client_as(node, Profile { client_ip: ip.into(), ..Profile::default() });
    client.register(&ServiceName::public("orders"), &instance(ip, 8080, &[])).expect("register");
    client
}

#[test]
fn thawed_member_drops_a_provider_that_has_moved_and_stopped() {
    let Nodes { nodes, .. } = &Nodes::start(3);
    let (old, _bystander) = (provide(&nodes[2], PROVIDER), provide(&nodes[0], "127.100.1.2"));
    wait_listed(nodes, "orders", 2);

    let frozen = Frozen::new(&nodes[2]);
    sleep(Duration::from_secs(5));
    drop(old);
    let new = provide(&nodes[0], PROVIDER);
    sleep(Duration::from_secs(4));
    let own = instance(PROVIDER, 8080, &[]);
    new.deregister(&ServiceName::public("orders"), &own).expect("deregister");
    drop(new);
    sleep(Duration::from_secs(2));
    wait_listed(&nodes[..2], "orders", 1);

    drop(frozen);
    let is_listed = || {
        let list = get_json(&nodes[2], "/nacos/v1/ns/instance/list?serviceName=orders");
        list.is_null() || list.to_string().contains(PROVIDER)
    };
    let time = time_until_gone(Instant::now(), Duration::from_secs(15), is_listed);
    assert!(time.is_some(), "the thawed member still lists the stopped provider, or nothing");
    wait_listed(nodes, "orders", 1);
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn instance_that_is_retained_for_over_three_minutes_raises_an_alert() {
    const ALERT: &str = "ALERT retained-too-long";
    const GAUGE: &str = "nacre_instances_retained_too_long";
    const DELAY: Duration = Duration::from_secs(190);
    const MARGIN: Duration = Duration::from_secs(5);

    let node = Server::start_with(&["-D", "nacre.naming.redirect-grace-ms=600000"]);
    let status = || node.run_command(&["status"]);
    let provider = provide(&node, PROVIDER);
    let id = provider.connection_id().expect("a connection id");

    let redirected_at = Instant::now();
    send_ok(&node, "GET", &format!("/nacos/v2/core/loader/reloadClient?connectionId={id}"));
    provider.wait_closed(WAIT).expect("the node closes the connection");
    let is_quiet = || metric(&node, GAUGE) != Some(1.0) && !status().text.contains(ALERT);
    let was_quiet = time_until_gone(Instant::now(), DELAY + MARGIN, is_quiet);

    assert_eq!(listed_count(&node, "orders"), 1);
    assert!(was_quiet.is_some(), "no alert: {}", status().text);
    assert!(redirected_at.elapsed() > DELAY - MARGIN, "an alert after {was_quiet:?}");
    until("the gauge", || metric(&node, GAUGE) == Some(1.0));
    until("the alert", || status().text.contains(ALERT));
    status().assert_exit(1, ALERT);

    let _provider = provide(&node, PROVIDER);
    until("the end of the alert", || metric(&node, GAUGE) == Some(0.0) && status().exit == 0);
    assert_eq!(listed_count(&node, "orders"), 1);
}
