//! Live providers of real SDKs stay listed while nodes stall, restart and freeze, and dead ones go
//! in bounded time. `tests/cluster/presence.rs` has more cases, with our own clients.

use crate::sdk::driver::{GROUP, Instance, SdkDriver, is_rust_sdk};
use crate::sdk::properties_tls::tls_environment;
use crate::sdk::secure_cluster::{PASSWORD, SecureCluster};
use nacre_testkit::background::Background;
use nacre_testkit::http::{Client, metric, send_ok};
use nacre_testkit::lag::{Frozen, stall_periodically};
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::wait::{WAIT, time_until_gone, until};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const HTTP_SDK: &str = "java-1.4.8";
/// The Python binding contains the Rust SDK, and needs no compiler.
const RUST_SDK: &str = "python_rust-0.8.0";

/// Each SDK, with the seconds of its longest pause if it retries slowly.
const SDKS: [(&str, u64); 5] =
    [(HTTP_SDK, 0), ("java-3.2.1", 0), ("go-2.3.5", 0), ("python-3.2.0", 30), (RUST_SDK, 64)];
const LIVE_PROVIDERS_PER_SDK: usize = 3;
const REMOVAL_LIMIT: Duration = Duration::from_secs(45);

/// Reads one node's lists.
#[derive(Clone)]
struct Lists {
    client: Client,
    token: String,
}

impl Lists {
    /// The ports of a service's instances; `None` if the node serves no list.
    fn ports(&self, service: &str, healthy_only: bool) -> Option<BTreeSet<u16>> {
        let query = format!("serviceName={service}&groupName={GROUP}&healthyOnly={healthy_only}");
        let request = self.client.request("GET", &format!("/nacos/v1/ns/instance/list?{query}"));
        let response = request.header("accessToken", &self.token).try_send().ok();
        let list = response.filter(|response| response.status == 200)?.json();
        list["hosts"].as_array()?.iter().map(|host| Some(host["port"].as_u64()? as u16)).collect()
    }
}

/// The SDK of a live provider is at this index of [`SDKS`].
fn sdk_index(port: u16) -> usize {
    usize::from(port - 1) / LIVE_PROVIDERS_PER_SDK
}

fn live_ports() -> BTreeSet<u16> {
    (1..=(SDKS.len() * LIVE_PROVIDERS_PER_SDK) as u16).collect()
}

/// The Rust SDK's driver has no TLS options, so it alone uses plaintext throughout.
fn start_driver(cluster: &SecureCluster, sdk: &str) -> SdkDriver {
    match sdk {
        _ if sdk.starts_with("java") => cluster.start_java(sdk),
        _ if is_rust_sdk(sdk) => SdkDriver::start(sdk),
        _ => SdkDriver::start_with(sdk, &tls_environment(&cluster.certificates)),
    }
}

/// Adds a client to the process. The Go driver takes no scheme, so its login is in plaintext.
fn provide(driver: &mut SdkDriver, sdk: &str, nodes: &[Server], service: &str, port: u16) {
    let scheme = if sdk.starts_with("go") || is_rust_sdk(sdk) { "" } else { "https://" };
    let servers = Vec::from_iter(nodes.iter().map(|node| format!("{scheme}{}", node.address())));
    let login = json!({"server": servers.join(","), "username": "nacos", "password": PASSWORD});
    driver.call_ok("connect", login);

    // An SDK may return from its constructor before it is connected.
    until("a registration", || driver.try_register(service, &Instance::on_loopback(port)).is_ok());
}

fn start_live_providers(cluster: &SecureCluster) -> Vec<SdkDriver> {
    let mut drivers = Vec::new();
    for port in live_ports() {
        let (sdk, _) = SDKS[sdk_index(port)];
        // The Rust SDK's driver keeps only its latest client.
        if is_rust_sdk(sdk) || drivers.len() == sdk_index(port) {
            drivers.push(start_driver(cluster, sdk));
        }
        provide(drivers.last_mut().expect("a driver"), sdk, &cluster.nodes.nodes, "live", port);
    }
    drivers
}

/// Polls each node, and reports each live provider once if it is missing there.
fn watch_for_losses(lists: &[Lists], losses: &Sender<String>) -> Background {
    let (mut watchers, started_at) = (Background::default(), Instant::now());
    for (node, lists) in lists.iter().cloned().enumerate() {
        let (losses, mut expected) = (losses.clone(), live_ports());
        watchers.spawn(move |timer| {
            while timer.sleep(Duration::from_millis(200)) {
                let Some(listed) = lists.ports("live", true) else { continue };
                for port in expected.extract_if(.., |port| !listed.contains(port)) {
                    let (time, (sdk, _)) = (started_at.elapsed(), SDKS[sdk_index(port)]);
                    let _ = losses.send(format!("{time:.0?}: node {node} lost {sdk} ({port})"));
                }
            }
        });
    }
    watchers
}

/// Kills a provider of each SDK while a follower stalls. Returns a message for each that stays.
fn kill_during_stalls(cluster: &SecureCluster, lists: &[Lists]) -> Vec<String> {
    let [leader, follower, _] = cluster.nodes.leader_first();
    let nodes = &cluster.nodes.nodes;
    let is_listed = |sdk| lists[leader].ports(sdk, false).is_none_or(|ports| !ports.is_empty());
    let doomed = SDKS.map(|(sdk, _)| {
        let mut driver = start_driver(cluster, sdk);
        let known = if sdk == HTTP_SDK { &nodes[..] } else { &nodes[follower..=follower] };
        provide(&mut driver, sdk, known, sdk, 8_000);
        until("the provider is listed", || is_listed(sdk));
        driver
    });

    let _stalls = stall_periodically(&nodes[follower], Duration::from_secs(6));
    sleep(Duration::from_secs(15));
    assert!(SDKS.iter().all(|(sdk, _)| is_listed(sdk)), "a provider is missing before its death");
    drop(doomed);

    let killed_at = Instant::now();
    let check = |(sdk, pause_s)| {
        let limit = REMOVAL_LIMIT + Duration::from_secs(pause_s);
        let time = time_until_gone(killed_at, limit, || is_listed(sdk));
        println!("{sdk}: gone after {time:.1?}");
        time.is_none().then(|| format!("a dead provider of {sdk} is listed after {limit:?}"))
    };
    thread::scope(|scope| {
        let checks = SDKS.map(|sdk| scope.spawn(move || check(sdk)));
        checks.into_iter().filter_map(|check| check.join().expect("a check")).collect()
    })
}

/// Waits until no retention can hide that a provider has not returned.
fn wait_until_nothing_is_retained(nodes: &[Server]) {
    let retains = |node: &Server| metric(node, "nacre_instances_retained") != Some(0.0);
    let time = time_until_gone(Instant::now(), 2 * WAIT, || nodes.iter().any(retains));
    assert!(time.is_some(), "instances are still retained");
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn five_sdks_through_stalls_a_rolling_restart_and_a_freeze() {
    if !SDKS.iter().all(|(sdk, _)| can_run_sdk_driver(sdk)) {
        return;
    }
    let mut cluster = SecureCluster::start(&[
        "nacre.shards=2",
        "nacos.remote.server.rpc.tls.compatibility=true",
        "nacre.http.tls.compatibility=true",
    ]);
    let read = |node| Lists { client: cluster.https(node), token: cluster.token.clone() };
    let lists = Vec::from_iter(cluster.nodes.nodes.iter().map(read));
    let all_are_listed = || lists.iter().all(|it| it.ports("live", true) == Some(live_ports()));
    let _providers = start_live_providers(&cluster);
    until("all nodes list all providers", all_are_listed);

    let (sender, losses) = channel();
    let (watchers, started_at) = (watch_for_losses(&lists, &sender), Instant::now());
    let mut failures = kill_during_stalls(&cluster, &lists);

    println!("{:.0?}: the rolling restart", started_at.elapsed());
    for node in 0..3 {
        assert!(cluster.nodes.nodes[node].terminate().success());
        cluster.nodes.nodes[node].respawn();
        cluster.wait_healthy(node);
    }
    let nodes = &cluster.nodes.nodes;
    wait_until_nothing_is_retained(nodes);

    println!("{:.0?}: the freeze", started_at.elapsed());
    let clients =
        |node: &&Server| node.run_command(&["status", "--json"]).json()["clients"].as_u64();
    let frozen = Frozen::new(nodes.iter().max_by_key(clients).expect("a node"));
    // Java 1.4 waits 50 s for a response.
    sleep(Duration::from_secs(60));
    drop(frozen);
    sleep(Duration::from_secs(20));
    wait_until_nothing_is_retained(nodes);

    drop(watchers);
    failures.extend(losses.try_iter());
    assert!(failures.is_empty(), "{failures:#?}");
    until("all nodes still list all providers", all_are_listed);
}

/// Stands in for a stopped node's gRPC port. Returns when the first of the Rust SDK's attempts
/// that begins after `downtime` has ended. An attempt is a burst of connections.
fn wait_for_failed_attempt(node: &Server, downtime: Duration) {
    sleep(downtime);
    let listener = TcpListener::bind(node.grpc_address()).expect("bind the node's port");
    listener.set_nonblocking(true).expect("make the listener non-blocking");
    until("an attempt", || listener.accept().is_ok());

    let mut connected_at = Instant::now();
    until("the end of the attempt", || {
        while listener.accept().is_ok() {
            connected_at = Instant::now();
        }
        connected_at.elapsed() > Duration::from_secs(3)
    });
}

/// The Rust SDK doubles its pause up to 64 s. After about 45 s, it pauses for 32 s.
#[test]
#[ignore = "slow: tests/run --part presence"]
fn rust_provider_stays_listed_after_a_reboot_of_its_node() {
    if !can_run_sdk_driver(RUST_SDK) {
        return;
    }
    let mut node = Server::start();
    let mut provider = SdkDriver::connect(RUST_SDK, &node);
    provider.register("orders", &Instance::on_loopback(8_001));

    // With other providers, the service is not protected against a sudden loss.
    let register_others = |node: &Server| {
        for port in [8_002, 8_003] {
            let query = format!("serviceName=orders&groupName={GROUP}&ip=127.0.0.1&port={port}");
            send_ok(node, "POST", &format!("/nacos/v1/ns/instance?{query}"));
        }
    };
    register_others(&node);

    assert!(node.terminate().success());
    wait_for_failed_attempt(&node, Duration::from_secs(40));
    node.start_again();

    let lists = Lists { client: Client::new(&node, WAIT), token: String::new() };
    let assert_listed = || {
        register_others(&node);
        let ports = lists.ports("orders", true).expect("a list");
        assert!(ports.contains(&8_001), "the live provider is missing");
    };
    assert_throughout(Duration::from_secs(36), assert_listed);
    until("the provider has registered again", || {
        assert_listed();
        metric(&node, "nacre_instances_retained") == Some(0.0)
    });
    assert_listed();
}
