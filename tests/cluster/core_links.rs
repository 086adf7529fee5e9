//! Each core replicates its hash slots over its own peer connections.

use crate::cluster::availability::connect;
use nacre_client::{Client, ServiceName, instance, sorted_addrs};
use nacre_testkit::http::{get_text, send_ok};
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::server::Server;
use nacre_testkit::testbed::firewall::{ConnectionKind, Rule};
use nacre_testkit::testbed::{STABLE_LEADER, Testbed, wait_for, wait_until};
use nacre_testkit::wait::until;

/// The number of test services, large enough that each core's replication link carries some.
const SERVICES: usize = 32;

/// The size of an instance's metadata. It is large enough to dominate the byte counters.
const PAYLOAD_BYTES: usize = 900;

fn service(number: usize) -> ServiceName {
    ServiceName::public(format!("service-{number}"))
}

/// Sums all series of the metric `name` that have every one of `labels`.
fn metric_sum(node: &Server, name: &str, labels: &[&str]) -> usize {
    let page = get_text(node.http_port(), "/metrics").expect("the metrics");
    let series = page.lines().filter_map(|line| line.strip_prefix(name)?.rsplit_once(' '));
    let is_selected = |rest: &str| {
        (rest.is_empty() || rest.starts_with('{')) && labels.iter().all(|it| rest.contains(it))
    };
    let selected = series.filter(|(rest, _)| is_selected(rest));
    selected.map(|(_, value)| value.parse::<usize>().expect("a number")).sum()
}

fn distro_bytes_received(node: &Server, path: &str) -> usize {
    metric_sum(node, "nacre_distro_bytes_total", &[path, "\"received\""])
}

/// Returns the number of sending links and of receiving links on each core of a node.
fn link_counts(node: &Server, cores: usize) -> [Vec<usize>; 2] {
    ["sender", "receiver"].map(|role| {
        let count =
            |core| metric_sum(node, "nacre_distro_links", &[role, &format!("core=\"{core}\"")]);
        (0..cores).map(count).collect()
    })
}

fn register_in_all_services(client: &Client, ip: &str) {
    let payload = "x".repeat(PAYLOAD_BYTES);
    for number in 0..SERVICES {
        client.register(&service(number), &instance(ip, 80, &[("p", &payload)])).expect("register");
    }
}

fn all_services_have_ips(client: &Client, ips: &[&str]) -> bool {
    let expected: Vec<String> = ips.iter().map(|ip| format!("{ip}:80")).collect();
    (0..SERVICES).all(|number| {
        sorted_addrs(&client.query(&service(number), "", false).expect("query")) == expected
    })
}

fn await_instance_lists(nodes: &Nodes, ips: &[&str]) {
    for node in 0..nodes.nodes.len() {
        let client = nodes.client(node);
        until("a node lists the instances of all nodes", || all_services_have_ips(&client, ips));
    }
}

fn restart_with_setting(node: &mut Server, setting: &str) {
    node.kill();
    node.add_arguments(&["-D", setting]);
    node.respawn();
}

#[test]
fn nodes_with_different_core_counts_converge_over_per_core_links() {
    let mut nodes = Nodes::spawn(3);
    for (shards, node) in (1..).zip(&mut nodes.nodes) {
        restart_with_setting(node, &format!("nacre.shards={shards}"));
    }
    nodes.nodes.iter_mut().for_each(Server::wait_ready);
    // On the three-core node, the middle core shares slots with both cores of the two-core node.
    for (node, expected) in nodes.nodes.iter().zip([vec![5], vec![3, 3], vec![2, 3, 2]]) {
        until("every core has its links", || {
            link_counts(node, expected.len()).iter().all(|counts| *counts == expected)
        });
    }
    let ips = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
    let providers = [0, 1, 2].map(|node| nodes.client(node));
    providers.iter().zip(ips).for_each(|(provider, ip)| register_in_all_services(provider, ip));
    await_instance_lists(&nodes, &ips);
    for node in &nodes.nodes {
        assert!(distro_bytes_received(node, "core_link") > 2 * SERVICES * PAYLOAD_BYTES);
    }

    nodes.nodes[1].kill();
    let moved = nodes.client(2);
    register_in_all_services(&moved, ips[1]);
    nodes.nodes[1].remove_setting("nacre.shards");
    nodes.nodes[1].add_arguments(&["-D", "nacre.shards=5"]);
    nodes.nodes[1].start_again();
    assert!(
        all_services_have_ips(&nodes.client(1), &ips),
        "a node serves only when it has all instances"
    );
    let [first, ..] = providers;
    first.kill();
    let returned = nodes.client(1);
    register_in_all_services(&returned, "10.0.0.4");
    await_instance_lists(&nodes, &[ips[1], ips[2], "10.0.0.4"]);
    let control_bytes = distro_bytes_received(&nodes.nodes[0], "control");
    let before = distro_bytes_received(&nodes.nodes[0], "core_link");
    register_in_all_services(&returned, "10.0.0.5");
    await_instance_lists(&nodes, &[ips[1], ips[2], "10.0.0.5"]);
    let payload_bytes = SERVICES * PAYLOAD_BYTES;
    assert!(distro_bytes_received(&nodes.nodes[0], "core_link") - before > payload_bytes);
    assert!(distro_bytes_received(&nodes.nodes[0], "control") - control_bytes < payload_bytes / 4);
}

#[test]
fn provider_that_moves_to_another_node_causes_no_push() {
    let mut nodes = Nodes::start_with(3, &["nacre.shards=2"]);
    let [moving, subscriber, staying] = [0, 1, 2].map(|node| nodes.client(node));
    register_in_all_services(&moving, "127.0.1.1");
    register_in_all_services(&staying, "127.0.1.2");
    await_instance_lists(&nodes, &["127.0.1.1", "127.0.1.2"]);

    let assert_next_pushes = |expected: [&str; 2]| {
        for _ in 0..SERVICES {
            let (_, list) = subscriber.wait_for_push(WAIT, |_| true).expect("a push");
            assert_eq!(sorted_addrs(&list), expected);
        }
    };
    for number in 0..SERVICES {
        subscriber.subscribe(&service(number), "").expect("subscribe");
    }
    assert_next_pushes(["127.0.1.1:80", "127.0.1.2:80"]);

    nodes.nodes[0].kill();
    let moved = nodes.client(2);
    register_in_all_services(&moved, "127.0.1.1");
    until("the subscriber's node has seen the move", || {
        metric_sum(&nodes.nodes[1], "nacre_push_unchanged_lists_total", &[]) >= SERVICES
    });

    register_in_all_services(&staying, "127.0.1.3");
    assert_next_pushes(["127.0.1.1:80", "127.0.1.3:80"]);
}

#[test]
fn heartbeats_are_forwarded_on_core_links() {
    let nodes = Nodes::start_with(3, &["nacre.shards=2"]);
    let node = &nodes.nodes[0];
    let forwarded = |label| metric_sum(node, "nacre_forwarded_calls_total", &[label]);
    let call = |method, path, number: usize| {
        let query = format!("serviceName=DEFAULT_GROUP@@s{number}&ip=127.0.1.{number}&port=80");
        send_ok(node.http_port(), method, &format!("/nacos/v1/ns/instance{path}?{query}"))
    };
    until("the links are open", || link_counts(node, 2) == [[2, 2], [2, 2]]);

    for number in 0..SERVICES {
        call("POST", "", number);
    }
    until("heartbeats are forwarded", || {
        (0..SERVICES).for_each(|number| assert_eq!(call("PUT", "/beat", number).code(), 10_200));
        forwarded("core_link") > 2 * SERVICES
    });

    for unknown in SERVICES..2 * SERVICES {
        assert_eq!(call("PUT", "/beat", unknown).code(), 20_404);
    }
}

#[test]
fn restarted_node_receives_the_instances_compressed() {
    const REPLICAS: u16 = 40;
    let mut nodes = Nodes::start_with(3, &["nacre.shards=1"]);
    let payload = "x".repeat(PAYLOAD_BYTES);
    let batch = |ip| (1..=REPLICAS).map(|port| instance(ip, port, &[("p", &payload)])).collect();
    let has_all = |client: &Client| {
        let count = |number| client.query(&service(number), "", false).expect("query").hosts.len();
        (0..SERVICES).all(|number| count(number) == 2 * usize::from(REPLICAS))
    };

    // The peers retain the instances of the restarted node's client, and send them back.
    let providers = [(nodes.client(0), "10.0.0.1"), (nodes.client(2), "10.0.0.3")];
    for (provider, ip) in &providers {
        let instances: Vec<_> = batch(*ip);
        for number in 0..SERVICES {
            provider.batch_register(&service(number), &instances).expect("register");
        }
    }
    for client in [nodes.client(0), nodes.client(1)] {
        until("the instances are replicated", || has_all(&client));
    }

    nodes.nodes[2].kill();
    std::fs::remove_file(nodes.nodes[2].instances_file()).expect("remove the saved instances");
    nodes.nodes[2].start_again();
    assert!(has_all(&nodes.client(2)));

    let plain_bytes = SERVICES * usize::from(REPLICAS) * PAYLOAD_BYTES;
    for path in ["core_link", "control"] {
        let bytes = distro_bytes_received(&nodes.nodes[2], path);
        assert!(bytes < plain_bytes / 2, "{bytes} bytes on the path {path}");
    }
}

#[test]
fn blocked_core_links_raise_an_alert_until_they_reconnect() {
    let mut bed = Testbed::new(3, &[STABLE_LEADER, "nacre.shards=2"]);
    bed.start_three_nodes();
    let [provider, reader] = [0, 1].map(|node| connect(&bed, node));
    register_in_all_services(&provider, "10.0.0.1");
    wait_until("the replication", || all_services_have_ips(&reader, &["10.0.0.1"]));
    bed.network.add_rule(Rule::REJECT.from(0).to(1).with_kind(ConnectionKind::CoreLink));

    let status = wait_for("the alert", || {
        let status = bed[1].status();
        status.json["alerts"]["links-down"].is_string().then_some(status).ok_or("none")
    });
    assert_eq!(status.code, Some(1));
    let alert = status.json["alerts"]["links-down"].as_str().unwrap();
    assert!(alert.ends_with(&format!("members: {}", bed[0].address())), "{alert}");
    // Use the admin API, because the node may be unready by now and reject client queries.
    for name in (0..SERVICES).map(|number| service(number).name) {
        let path = format!("/nacos/v3/admin/ns/instance/list?serviceName={name}");
        let (_, list) = bed[1].endpoint().get(&path).expect("a list");
        assert!(list.contains("\"10.0.0.1\""), "{name}: {list}");
    }

    register_in_all_services(&provider, "10.0.0.2");
    bed.network.heal();
    bed.wait_healthy(&[0, 1, 2]);
    wait_until("readiness", || bed[1].endpoint().is_ready());
    wait_until("the missed change", || all_services_have_ips(&reader, &["10.0.0.2"]));
}
