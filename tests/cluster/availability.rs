//! Tests that a live provider stays listed through redirects, shutdowns and partitions. Timings are
//! covered by the unit tests and the simulation of `nacre-shards`.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{DEADLINE, Testbed, assert_throughout, wait_for, wait_until};
use rustix::process::Signal;
use std::time::Duration;

pub const ALL: [usize; 3] = [0, 1, 2];

/// A redirect grace period that is longer than any test.
const LONG_GRACE: &str = "nacre.naming.redirect-grace-ms=3600000";

/// Longer than the interval of digest comparisons, which repair or remove stale copies.
const DIGEST_CYCLE: Duration = Duration::from_secs(5);

pub fn connect(bed: &Testbed, node: usize) -> Client {
    let address = bed[node].endpoint().grpc();
    let mut client = Client::connect(address, Profile::default()).expect("connect");
    client.set_call_timeout(DEADLINE);
    client
}

pub fn register_provider(bed: &Testbed, node: usize, service: &str) -> Client {
    let client = connect(bed, node);
    let provider_instance = instance("192.0.2.1", 80, &[]);
    client.register(&ServiceName::public(service), &provider_instance).expect("register");
    client
}

pub fn wait_listed(bed: &Testbed, nodes: &[usize], service: &str, count: usize) {
    for &node in nodes {
        let description = format!("node {node} to list {count} instances of {service}");
        wait_until(&description, || bed[node].endpoint().instance_count(service) == Ok(count));
    }
}

pub fn assert_listed(bed: &Testbed, nodes: &[usize], service: &str, count: usize) {
    for &node in nodes {
        assert_eq!(
            bed[node].endpoint().instance_count(service),
            Ok(count),
            "{service} on node {node}"
        );
    }
}

/// Redirects the clients of a node with the loader API, and waits until it has closed `client`.
fn redirect(bed: &Testbed, node: usize, client: &Client) {
    let id = client.connection_id().expect("a connection id");
    let path = format!("/nacos/v2/core/loader/reloadClient?connectionId={id}");
    assert_eq!(bed[node].endpoint().get(&path).map(|(status, _)| status), Ok(200));
    client.wait_closed(DEADLINE).expect("the node closes the connection");
}

#[test]
fn redirected_provider_stays_listed_until_its_new_connection_closes() {
    let (bed, _) = Testbed::start_cluster(&[LONG_GRACE]);
    let provider = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &ALL, "orders", 1);
    redirect(&bed, 0, &provider);
    assert_throughout(DIGEST_CYCLE, || assert_listed(&bed, &ALL, "orders", 1));
    let provider = register_provider(&bed, 1, "orders");
    assert_listed(&bed, &ALL, "orders", 1);
    provider.kill();
    wait_listed(&bed, &ALL, "orders", 0);
    assert_throughout(DIGEST_CYCLE, || assert_listed(&bed, &ALL, "orders", 0));
}

#[test]
fn redirected_provider_can_deregister_before_it_re_registers() {
    let (bed, _) = Testbed::start_cluster(&[LONG_GRACE]);
    let provider = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &ALL, "orders", 1);
    redirect(&bed, 0, &provider);
    let own = instance("192.0.2.1", 80, &[]);
    connect(&bed, 1).deregister(&ServiceName::public("orders"), &own).expect("deregister");
    wait_listed(&bed, &ALL, "orders", 0);
}

#[test]
fn a_redirected_provider_that_does_not_return_expires() {
    let (bed, _) = Testbed::start_cluster(&["nacre.naming.redirect-grace-ms=500"]);
    let provider = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &ALL, "orders", 1);
    redirect(&bed, 0, &provider);
    wait_listed(&bed, &ALL, "orders", 0);
}

/// Once the quorum side has dropped the partitioned node's instance, the retention time has passed
/// on both sides, so the test needs no sleep.
#[test]
fn only_quorum_side_of_partition_expires_remote_instances() {
    let (bed, _) = Testbed::start_cluster(&["nacre.naming.unreachable-retention-ms=1000"]);
    let _providers =
        [register_provider(&bed, 0, "majority"), register_provider(&bed, 2, "minority")];
    wait_listed(&bed, &ALL, "majority", 1);
    wait_listed(&bed, &ALL, "minority", 1);
    bed.network.set_links(&[2], &[0, 1], Link::CUT);
    wait_listed(&bed, &[0, 1], "minority", 0);
    assert_throughout(DIGEST_CYCLE, || assert_listed(&bed, &[2], "majority", 1));
    bed.network.heal();
    wait_until("the partition to heal", || {
        assert_listed(&bed, &ALL, "majority", 1);
        ALL.iter().all(|&node| bed[node].endpoint().instance_count("minority") == Ok(1))
    });
}

#[test]
fn restarted_node_gets_unreachable_members_instances_from_a_peer() {
    let (mut bed, [leader, restarted, unreachable]) = Testbed::start_cluster(&[]);
    bed[restarted].kill();
    let _provider = register_provider(&bed, unreachable, "orders");
    wait_listed(&bed, &[leader], "orders", 1);
    bed.network.set_links(&[restarted], &[unreachable], Link::CUT);
    bed[restarted].start();
    // Use the admin API: while its link is cut, the node is not ready and rejects client queries.
    let path = "/nacos/v3/admin/ns/instance/list?serviceName=orders";
    let first = wait_for("the node to serve", || match bed[restarted].endpoint().get(path)? {
        (503, body) => Err(body),
        (_, body) => Ok(body),
    });
    assert!(first.contains("\"192.0.2.1\""), "{first}");
    bed.network.heal();
    assert_eq!(
        wait_for("a client's list", || bed[restarted].endpoint().instance_count("orders")),
        1
    );
}

#[test]
fn node_restarted_in_a_partition_serves_no_incomplete_list() {
    let (mut bed, _) = Testbed::start_cluster(&[]);
    bed[2].kill();
    let _provider = register_provider(&bed, 0, "orders");
    bed.network.set_links(&[2], &[0, 1], Link::CUT);
    bed[2].start();
    let list = || bed[2].endpoint().instance_count("orders");
    // Keep checking for longer than the timeouts of Raft catch-up and the initial instance sync.
    assert_throughout(Duration::from_secs(25), || assert_ne!(list(), Ok(0)));
    bed.network.heal();
    assert_eq!(wait_for("node 2 to serve", list), 1);
}

#[test]
fn slow_node_restarted_in_a_partition_serves_no_incomplete_list() {
    /// Longer than the handshake of a link, so the other side closes it first.
    const PAUSE: Duration = Duration::from_millis(3_500);

    let (mut bed, _) = Testbed::start_cluster(&[]);
    bed[2].kill();
    let _provider = register_provider(&bed, 0, "orders");
    bed.network.set_links(&[2], &[0, 1], Link::CUT);
    bed[2].start();

    let list = || bed[2].endpoint().instance_count("orders");
    assert_throughout(Duration::from_secs(30), || {
        assert_throughout(Duration::from_millis(700), || assert_ne!(list(), Ok(0)));
        bed[2].signal(Signal::STOP);
        std::thread::sleep(PAUSE);
        bed[2].signal(Signal::CONT);
    });

    bed.network.heal();
    assert_eq!(wait_for("node 2 to serve", list), 1);
}

#[test]
fn provider_that_left_a_frozen_node_stays_listed_when_node_resumes() {
    let (bed, [_, frozen, _]) = Testbed::start_cluster(&[LONG_GRACE]);
    let provider = register_provider(&bed, frozen, "orders");
    wait_listed(&bed, &ALL, "orders", 1);
    let others: Vec<usize> = ALL.into_iter().filter(|node| *node != frozen).collect();
    bed[frozen].signal(Signal::STOP);
    assert_throughout(DIGEST_CYCLE, || assert_listed(&bed, &others, "orders", 1));
    provider.kill();
    bed[frozen].signal(Signal::CONT);
    assert_throughout(DIGEST_CYCLE, || assert_listed(&bed, &ALL, "orders", 1));
}

#[test]
fn wiped_node_is_unready_after_full_restart_until_clients_return() {
    let (mut bed, _) = Testbed::start_cluster(&[]);
    let _provider = register_provider(&bed, 0, "orders");
    for node in [0, 1] {
        let file = bed[node].data.join("instances");
        let is_saved = |bytes: Vec<u8>| bytes.windows(6).any(|name| name == b"orders");
        wait_until("the instance to be saved", || std::fs::read(&file).is_ok_and(is_saved));
    }
    ALL.into_iter().for_each(|node| bed[node].kill());
    bed[2].wipe();
    ALL.into_iter().for_each(|node| bed[node].start());
    wait_until("a node with data", || bed[0].endpoint().is_ready());
    assert_throughout(DIGEST_CYCLE, || assert!(!bed[2].endpoint().is_ready()));
    let _provider = register_provider(&bed, 0, "orders");
    wait_until("the wiped node", || bed[2].endpoint().is_ready());
    assert_listed(&bed, &[2], "orders", 1);
}

#[test]
fn the_last_node_of_a_slow_restart_keeps_the_instances_of_a_slow_sdk() {
    let (mut bed, [first, second, last]) = Testbed::start_cluster(&[]);
    let profile = Profile { version: "Nacos-Python-Client:v3.2.0".into(), ..Profile::default() };
    let provider = Client::connect(bed[last].endpoint().grpc(), profile).expect("connect");
    let provider_instance = instance("192.0.2.1", 80, &[]);
    provider.register(&ServiceName::public("orders"), &provider_instance).expect("register");
    wait_listed(&bed, &ALL, "orders", 1);

    for node in [first, second, last] {
        bed[node].terminate();
    }
    bed[first].start();
    bed[second].start();
    wait_listed(&bed, &[first, second], "orders", 1);

    // After 15 s, the two nodes report that their clients have had time to return.
    let period = Duration::from_secs(16);
    assert_throughout(period, || assert_listed(&bed, &[first, second], "orders", 1));

    bed[last].start();
    assert_eq!(wait_for("a list", || bed[last].endpoint().instance_count("orders")), 1);
}

#[test]
fn standalone_node_retains_a_provider_that_reconnects_after_a_stall() {
    let mut bed = Testbed::new(1, &[LONG_GRACE]);
    bed[0].start();
    wait_until("readiness", || bed[0].endpoint().is_ready());
    let provider = register_provider(&bed, 0, "orders");
    wait_listed(&bed, &[0], "orders", 1);

    bed[0].signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(5));
    drop(provider);
    bed[0].signal(Signal::CONT);
    assert_throughout(Duration::from_secs(2), || assert_listed(&bed, &[0], "orders", 1));

    // The new registration replaces the retained one, and so its end removes the instance.
    let provider = register_provider(&bed, 0, "orders");
    let address = instance("192.0.2.1", 80, &[]);
    provider.deregister(&ServiceName::public("orders"), &address).expect("deregister");
    wait_listed(&bed, &[0], "orders", 0);
}
