//! Where real SDKs go in a rolling restart. Their choice of a server decides the result.

use crate::sdk::driver::{GROUP, Instance, SdkDriver};
use nacre_client::{Client, Profile};
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_for, wait_until};
use serde_json::json;
use std::time::{Duration, Instant};

const ALL: [usize; 3] = [0, 1, 2];
const CLIENTS: u8 = 60;
const JAVA: &str = "java-3.2.1";
const GO: &str = "go-2.3.5";

/// A Go client that has connected less than this long ago is sent no redirect.
const SETTLING: Duration = Duration::from_secs(31);

fn clients_on(bed: &Testbed, node: usize) -> u8 {
    let count = bed[node].endpoint().metric(r#"nacre_connections{module="naming"}"#);
    count.expect("a metric") as u8
}

fn assert_all_listed(bed: &Testbed, node: usize) {
    let listed = bed[node].endpoint().instance_count(&format!("{GROUP}@@orders"));
    assert!(listed.as_ref().is_ok_and(|count| *count >= CLIENTS.into()), "{listed:?}");
}

/// Starts the clients with the hosts of all nodes. They look for the last one at `third_port`.
fn start_clients(bed: &Testbed, sdk: &str, third_port: u16) -> SdkDriver {
    let hosts = ALL.map(|node| bed[node].endpoint().ip().to_string());
    let servers =
        format!("{}:{HTTP_PORT},{}:{HTTP_PORT},{}:{third_port}", hosts[0], hosts[1], hosts[2]);
    let mut driver = SdkDriver::start_with(sdk, &[("no_proxy".to_owned(), hosts.join(","))]);

    for number in 1..=CLIENTS {
        driver.call_ok("connect", json!({"server": servers}));
        let instance = Instance::on_loopback(number.into());
        wait_for("a registration", || driver.try_register("orders", &instance));
    }
    assert_throughout(SETTLING, || {});
    driver
}

fn restart(bed: &mut Testbed, node: usize) {
    assert!(bed[node].terminate().success());
    bed[node].start();
    wait_until("the node is ready", || bed[node].endpoint().is_ready());
    wait_until("all clients have registered again", || {
        assert_all_listed(bed, node);
        bed[node].endpoint().metric("nacre_instances_retained") == Some(0.0)
    });
}

fn is_spread(bed: &Testbed, percent_max: u32) -> bool {
    ALL.iter()
        .all(|node| u32::from(clients_on(bed, *node)) * 100 <= u32::from(CLIENTS) * percent_max)
}

#[test]
#[ignore = "slow: tests/run --part sdks"]
fn java_clients_spread() {
    if !can_run_sdk_driver(JAVA) {
        return;
    }
    let mut bed = Testbed::start_direct_cluster();
    let _driver = start_clients(&bed, JAVA, HTTP_PORT);

    let mut moves = 0;
    for node in ALL {
        moves += u32::from(clients_on(&bed, node));
        restart(&mut bed, node);
        assert!(is_spread(&bed, 70), "{:?}", ALL.map(|node| clients_on(&bed, node)));
    }
    assert!(moves * 10 <= u32::from(CLIENTS) * 16, "{moves} moves");
}

/// They are named no member, so the restart gathers them on one node.
#[test]
#[ignore = "slow: tests/run --part sdks"]
fn go_clients_are_spread_by_rebalancing() {
    if !can_run_sdk_driver(GO) {
        return;
    }
    let mut bed = Testbed::start_direct_cluster();
    let _driver = start_clients(&bed, GO, HTTP_PORT);

    ALL.into_iter().for_each(|node| restart(&mut bed, node));

    let started = Instant::now();
    while !is_spread(&bed, 45) {
        let counts = ALL.map(|node| clients_on(&bed, node));
        assert!(started.elapsed() < Duration::from_secs(180), "{counts:?}");
        assert_throughout(Duration::from_secs(1), || assert_all_listed(&bed, 0));
    }
    println!("spread after {:?}", started.elapsed());
}

/// A Go client that is named a member tries it forever.
#[test]
#[ignore = "slow: tests/run --part sdks"]
fn go_clients_stay_listed_although_they_cannot_reach_a_member() {
    if !can_run_sdk_driver(GO) {
        return;
    }
    let mut bed = Testbed::start_direct_cluster();
    let _other = Client::connect(bed[2].endpoint().grpc(), Profile::for_module("config")).unwrap();
    let _driver = start_clients(&bed, GO, HTTP_PORT + 7);

    restart(&mut bed, 0);
    restart(&mut bed, 1);

    wait_until("all are connected", || clients_on(&bed, 0) + clients_on(&bed, 1) == CLIENTS);
}
