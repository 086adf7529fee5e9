//! The heap follows the data. Each test sends small messages one at a time, so that each has a read
//! of its own, and a record that kept a slice of a read buffer would keep the whole buffer.

use super::availability::ALL;
use super::mirrors::mirror_services;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc::{call_json, client, connect_as, expect_push};
use nacre_testkit::server::Server;
use nacre_testkit::testbed::{STABLE_LEADER, Testbed, wait_for};
use serde_json::json;

/// The caches of the state file and of the log, which have 4 MiB each.
const STORE_CACHES_BYTES: f64 = (8 << 20) as f64;

/// The oldest entry in the log's cache keeps the whole message in which a member caught up.
const CATCH_UP_MESSAGE_BYTES: f64 = (4 << 20) as f64;

const MESSAGES: usize = 400;

/// Half of the smallest read buffer.
const BYTES_PER_MESSAGE_MAX: f64 = 4_096.0;

fn heap_bytes(bed: &Testbed, node: usize) -> f64 {
    bed[node].endpoint().metric("nacre_memory_used_bytes").expect("the heap's size")
}

fn wait_for_heap(bed: &Testbed, node: usize, bytes_before: f64) {
    wait_for("the heap to follow the data", || {
        let each = (heap_bytes(bed, node) - bytes_before) / MESSAGES as f64;
        let excess = format!("node {node} keeps {each} bytes per message");
        (each < BYTES_PER_MESSAGE_MAX).then_some(()).ok_or(excess)
    });
}

fn assert_messages_keep_no_buffer(bed: &Testbed, send: impl Fn(usize)) {
    (MESSAGES..MESSAGES + 20).for_each(&send);
    let before = ALL.map(|node| heap_bytes(bed, node));

    (0..MESSAGES).for_each(&send);
    ALL.into_iter().for_each(|node| wait_for_heap(bed, node, before[node]));
}

/// Registers a new instance, and waits until it has reached a subscriber.
fn register_and_wait(provider: &Client, subscriber: &Client, namespace: &str, number: usize) {
    let name = format!("s{}", number / 20);
    let subscription = json!({
        "namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": name,
        "subscribe": true,
    });
    call_json(subscriber, "SubscribeServiceRequest", &subscription, &[]);

    let marker = format!("<{number}>");
    let instance = instance("192.0.2.1", 80, &[("marker", &marker)]);
    provider.register(&ServiceName::public(format!("own{number}")), &instance).expect("register");
    provider.register(&ServiceName::public(name), &instance).expect("register");
    let next_list = || expect_push(subscriber, "NotifySubscriberRequest").body;
    while !String::from_utf8_lossy(&next_list()).contains(&marker) {}
}

#[test]
fn http_writes_keep_no_buffer_on_any_member() {
    let (bed, [_, follower, _]) = Testbed::start_cluster(&[STABLE_LEADER]);

    assert_messages_keep_no_buffer(&bed, |number| {
        bed.publish(follower, &format!("d{number}"), "x")
    });
}

#[test]
fn grpc_writes_keep_no_buffer_on_any_member() {
    let (bed, [_, follower, _]) = Testbed::start_cluster(&[STABLE_LEADER]);
    let writer = connect_as(bed[follower].endpoint().grpc(), Profile::for_module("config"));

    assert_messages_keep_no_buffer(&bed, |number| {
        let config = json!({"dataId": format!("d{number}"), "group": "g", "content": "x"});
        assert_eq!(call_json(&writer, "ConfigPublishRequest", &config, &[])["resultCode"], 200);
    });
}

#[test]
fn forwarded_http_instances_keep_no_buffer() {
    let (bed, _) = Testbed::start_cluster(&[STABLE_LEADER]);
    let lasting = r#"{"preserved.ip.delete.timeout":"900000"}"#;

    assert_messages_keep_no_buffer(&bed, |number| {
        let path = format!("/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port={}", number + 1);
        let request = nacre_testkit::http::request(bed[0].endpoint().http_address(), "POST", &path);
        request.form(&[("metadata", lasting)]).send_ok();
    });
}

#[test]
fn replicated_instances_keep_no_buffer() {
    let (bed, _) = Testbed::start_cluster(&[STABLE_LEADER]);
    let [provider, subscriber] =
        [0, 1].map(|node| connect_as(bed[node].endpoint().grpc(), Profile::default()));

    assert_messages_keep_no_buffer(&bed, |number| {
        register_and_wait(&provider, &subscriber, "public", number)
    });
}

#[test]
fn mirrored_instances_keep_no_buffer() {
    let (bed, _) = Testbed::start_cluster(&[STABLE_LEADER, "nacre.cluster.bootstrap=all"]);
    let origin = Server::start();
    mirror_services(&bed, &origin);
    let provider = client(&origin);
    let subscriber = connect_as(bed[0].endpoint().grpc(), Profile::default());

    assert_messages_keep_no_buffer(&bed, |number| {
        register_and_wait(&provider, &subscriber, "origin-public", number)
    });
}

/// The snapshot consists of a few small configs and their large history, which stays on disk.
#[test]
fn installed_snapshot_keeps_no_chunk() {
    const HISTORY_MIB: usize = 24;
    let settings = [STABLE_LEADER, "nacre.memory.limit=256MiB"];
    let (mut bed, [leader, follower, _]) = Testbed::start_cluster(&settings);
    let before = heap_bytes(&bed, follower);
    let applied = bed[leader].status().json["store"]["applied"].as_u64().expect("an index");
    bed[follower].kill();

    for number in 0..HISTORY_MIB * 4 {
        bed.publish(leader, &format!("d{number}"), &"x".repeat(256 << 10));
        bed.publish(leader, &format!("d{number}"), "small");
    }
    wait_for("the log to be purged", || {
        let store = bed[leader].status().json["store"].take();
        (store["log_purged"].as_u64() > Some(applied + 10)).then_some(()).ok_or(store)
    });
    bed[follower].start();
    bed.wait_healthy(&ALL);

    wait_for_heap(&bed, follower, before + STORE_CACHES_BYTES + CATCH_UP_MESSAGE_BYTES);
}
