//! Properties that must hold for every SDK. Each function is one test with its own server.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::sdk::driver::{Instance, Instances, SdkDriver, instance_set, start_with_two_clients};
use nacre_testkit::server::Server;

/// Attempts in [`queries_right_after_subscribe`], whose bug showed in one of every two or three.
const ATTEMPTS: u32 = 8;
/// Calls per round of [`median_call_takes_under_1_ms`]. Rounds repeat for up to `RETRY_PERIOD`,
/// because concurrent tests may slow some rounds down.
const CALLS: u64 = 200;
const RETRY_PERIOD: Duration = Duration::from_secs(60);
const CALL_US_P50_MAX: u64 = 1_000;

/// A second client sees each registration and deregistration immediately.
pub fn registration_is_visible(sdk: &str) {
    let (_server, mut provider, mut consumer) = start_with_two_clients(sdk);
    let (first, second) = (Instance::new(1, "first"), Instance::new(2, "second"));

    provider.register("orders", &first);
    assert_eq!(consumer.query("orders"), instance_set(&[&first]));
    assert_eq!(consumer.select("orders"), instance_set(&[&first]));
    consumer.register("payments", &second);
    assert_eq!(provider.query("payments"), instance_set(&[&second]));

    let page = json!({"group": "JUDGED", "page": 1, "size": 10});
    match consumer.call("list_services", page) {
        Ok(listed) => {
            assert_eq!(listed["count"], 2, "{listed}");
            let names = listed["names"].as_array().into_iter().flatten();
            let mut names: Vec<&str> = names.filter_map(|name| name.as_str()).collect();
            names.sort_unstable();
            assert_eq!(names, ["orders", "payments"]);
        }
        Err(reason) => {
            let has_no_call = sdk.starts_with("python_rust") || sdk.starts_with("npm_rust");
            assert!(has_no_call && reason == "unsupported", "{sdk}: {reason}");
        }
    }

    provider.deregister("orders", &first);
    consumer.query_until("orders", &Instances::new());
}

pub fn registers_a_batch_and_replaces_it(sdk: &str) {
    let (_server, mut provider, mut consumer) = start_with_two_clients(sdk);
    let kept = Instance::new(2, "two");
    let first = instance_set(&[&Instance::new(1, "one"), &kept]);
    let second = instance_set(&[&kept, &Instance::new(3, "three"), &Instance::new(4, "four")]);

    provider.register_batch("orders", &first);
    assert_eq!(consumer.query("orders"), first);
    provider.register_batch("orders", &second);
    consumer.query_until("orders", &second);
}

/// A listener gets the new list when any instance, even the only one, is added, changed or removed.
pub fn is_notified_of_add_change_and_removal(sdk: &str) {
    let (_server, mut provider, mut consumer) = start_with_two_clients(sdk);
    let (before, after) = (Instance::new(1, "before"), Instance::new(1, "after"));
    let own = Instance::new(9, "the subscriber's own");

    consumer.subscribe("orders");
    provider.register("orders", &before);
    consumer.wait_push("orders", &instance_set(&[&before]));
    provider.register("orders", &after);
    consumer.wait_push("orders", &instance_set(&[&after]));
    consumer.register("orders", &own);
    consumer.wait_push("orders", &instance_set(&[&after, &own]));
    provider.deregister("orders", &after);
    consumer.wait_push("orders", &instance_set(&[&own]));
    consumer.deregister("orders", &own);
    consumer.wait_push("orders", &Instances::new());
}

/// A call right after a subscription gets a response. It is tried several times, because the Python
/// binding of the Rust SDK often, but not always, hangs when a push arrives during a call.
pub fn queries_right_after_subscribe(sdk: &str) {
    let server = Server::start();
    let mut provider = SdkDriver::connect(sdk, &server);
    let instance = Instance::new(1, "there before");
    provider.register("orders", &instance);
    for _ in 0..ATTEMPTS {
        let mut consumer = SdkDriver::connect(sdk, &server);
        consumer.subscribe("orders");
        for _ in 0..3 {
            assert_eq!(consumer.query("orders"), instance_set(&[&instance]));
        }
    }
}

pub fn gets_no_push_after_unsubscribe(sdk: &str) {
    let server = Server::start();
    let mut provider = SdkDriver::connect(sdk, &server);
    let mut unsubscriber = SdkDriver::connect(sdk, &server);
    let (first, second) = (Instance::new(1, "first"), Instance::new(1, "second"));

    unsubscriber.subscribe("orders");
    provider.subscribe("orders");
    provider.register("orders", &first);
    unsubscriber.wait_push("orders", &instance_set(&[&first]));
    unsubscriber.unsubscribe("orders");
    unsubscriber.take_pushes("orders");

    // Pushes are ordered, so any push for `orders` would arrive before the one for `fence`.
    unsubscriber.subscribe("fence");
    provider.register("orders", &second);
    provider.wait_push("orders", &instance_set(&[&second]));
    provider.register("fence", &first);
    unsubscriber.wait_push("fence", &instance_set(&[&first]));
    let pushes = unsubscriber.take_pushes("orders");
    assert!(pushes.is_empty(), "notified after unsubscribing: {pushes:?}");
}

pub fn is_removed_on_disconnect(sdk: &str) {
    let (_server, mut provider, mut consumer) = start_with_two_clients(sdk);
    let instance = Instance::new(1, "mortal");

    consumer.subscribe("orders");
    provider.register("orders", &instance);
    consumer.wait_push("orders", &instance_set(&[&instance]));
    drop(provider);
    consumer.wait_push("orders", &Instances::new());
}

pub fn reregisters_after_restart(sdk: &str) {
    check_state_restored_after_crash(sdk, |_| ());
}

/// Like [`reregisters_after_restart`], but the server stays down until the SDK detects the outage.
/// Python SDK 2.0.11 needs this: it treats error 301 (unknown connection) in a health check as
/// success, so it misses a restart between two checks (5 s apart) until the next application call.
pub fn reregisters_after_a_detected_outage(sdk: &str) {
    check_state_restored_after_crash(sdk, SdkDriver::wait_until_disconnected);
}

fn check_state_restored_after_crash(sdk: &str, while_down: fn(&mut SdkDriver)) {
    let mut server = Server::start();
    let mut survivor = SdkDriver::connect(sdk, &server);
    let single = Instance::new(1, "single");
    let batch = instance_set(&[&Instance::new(2, "one of a batch"), &Instance::new(3, "another")]);
    let newcomer = Instance::new(4, "after the restart");

    survivor.register("orders", &single);
    survivor.register_batch("payments", &batch);
    survivor.subscribe("orders");
    survivor.wait_push("orders", &instance_set(&[&single]));

    server.kill();
    while_down(&mut survivor);
    server.start_again();

    // Query with a new client, so that the result cannot come from a cache.
    let mut new_client = SdkDriver::connect(sdk, &server);
    new_client.query_until("orders", &instance_set(&[&single]));
    new_client.query_until("payments", &batch);
    new_client.register("orders", &newcomer);
    survivor.wait_push("orders", &instance_set(&[&single, &newcomer]));
}

/// The median call takes under 1 ms. The Rust SDK writes headers and body separately with Nagle's
/// algorithm on, so each call takes 40 ms unless the server ACKs immediately. Only the best round
/// counts: delayed ACKs would slow every round, whereas concurrent tests slow only some.
pub fn median_call_takes_under_1_ms(sdk: &str) {
    let server = Server::start();
    let mut caller = SdkDriver::connect(sdk, &server);
    let deadline = Instant::now() + RETRY_PERIOD;
    let mut best_us = u64::MAX;
    while Instant::now() < deadline {
        let round = caller.call_ok("timed_unary", json!({"group": "JUDGED", "n": CALLS}));
        best_us = best_us.min(round["p50_us"].as_u64().expect("a p50 in microseconds"));
        if best_us <= CALL_US_P50_MAX {
            return;
        }
    }
    panic!("the median call took {best_us} µs at best; the limit is {CALL_US_P50_MAX} µs");
}
