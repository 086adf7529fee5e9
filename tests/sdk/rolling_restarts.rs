//! Where real SDKs go in a rolling restart. Their choice of a server decides the result.

use crate::sdk::driver::{GROUP, Instance, SdkDriver};
use nacre_testkit::prepared::can_run_sdk_driver;
use nacre_testkit::testbed::endpoint::HTTP_PORT;
use nacre_testkit::testbed::{Testbed, assert_throughout, wait_for, wait_until};
use serde_json::json;
use std::time::Duration;

const ALL: [usize; 3] = [0, 1, 2];
const CLIENTS: u8 = 60;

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

fn spreads_in_a_rolling_restart(sdk: &str) {
    if !can_run_sdk_driver(sdk) {
        return;
    }
    let mut bed = Testbed::start_direct_cluster();
    let hosts = ALL.map(|node| bed[node].endpoint().ip().to_string());
    let servers = hosts.each_ref().map(|host| format!("{host}:{HTTP_PORT}")).join(",");
    let mut driver = SdkDriver::start_with(sdk, &[("no_proxy".to_owned(), hosts.join(","))]);
    for number in 1..=CLIENTS {
        driver.call_ok("connect", json!({"server": servers}));
        let instance = Instance::on_loopback(number.into());
        wait_for("a registration", || driver.try_register("orders", &instance));
    }
    assert_throughout(SETTLING, || {});

    let mut moves = 0;
    for node in ALL {
        moves += u32::from(clients_on(&bed, node));
        assert!(bed[node].terminate().success());
        bed[node].start();
        wait_until("the node is ready", || bed[node].endpoint().is_ready());
        wait_until("all clients have registered again", || {
            assert_all_listed(&bed, node);
            bed[node].endpoint().metric("nacre_instances_retained") == Some(0.0)
        });

        let counts = ALL.map(|node| u32::from(clients_on(&bed, node)));
        println!("{sdk}: {counts:?} after node {node}, and {moves} moves");
        assert!(counts.iter().all(|count| count * 10 <= u32::from(CLIENTS) * 7), "{counts:?}");
    }
    assert!(moves * 10 <= u32::from(CLIENTS) * 16, "{moves} moves");
}

#[test]
#[ignore = "slow: tests/run --part sdks"]
fn java_clients_spread() {
    spreads_in_a_rolling_restart("java-3.2.1");
}

#[test]
#[ignore = "slow: tests/run --part sdks"]
fn go_clients_spread() {
    spreads_in_a_rolling_restart("go-2.3.5");
}
