//! Tests of the memory budget, with the server under a kernel-enforced memory limit.

use crate::wire::support::*;
use nacre_client::{Client, ClientError, ServiceName, instance};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{FORM, Response, send_ok, send_with};
use nacre_testkit::server::{DATA_LIMIT, Directory, Server};
use nacre_testkit::tool::{data_dir, run_tool};
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub const MB: usize = 1_000_000;
/// Each shard uses part of the memory limit, and the tests' sizes assume two shards.
pub const TWO_SHARDS: &str = "nacre.shards=2";
const EXHAUSTED: &str = "memory budget is exhausted";

pub fn memory_limited_server() -> Server {
    memory_limited_server_with(&[])
}

pub fn memory_limited_server_with(arguments: &[&str]) -> Server {
    let limit = [(DATA_LIMIT, "268435456")];
    let arguments = [&["-D", TWO_SHARDS], arguments].concat();
    let server = Server::start_in(Directory::new("memory"), &arguments, &limit);
    assert_eq!(metric(&server, "nacre_memory_limit_bytes"), 268_435_456.0);
    server
}

fn config_path(namespace: &str, data_id: &str) -> String {
    format!("/nacos/v1/cs/configs?tenant={namespace}&group=g&dataId={data_id}")
}

pub fn publish(server: &Server, namespace: &str, data_id: &str, content: &str) -> Response {
    let (target, body) = (config_path(namespace, data_id), format!("content={content}"));
    send_with(server, "POST", &target, FORM, body.as_bytes())
}

pub fn service_in(namespace: &str, name: impl Into<String>) -> ServiceName {
    ServiceName { namespace: namespace.to_owned(), ..ServiceName::public(name) }
}

/// Publishes configs until one is rejected. Returns how many were stored.
fn fill_with_configs(server: &Server, prefix: &str, content: &str) -> usize {
    let rejected = (0..1_000).find_map(|count| {
        let response = publish(server, "large", &format!("{prefix}{count}"), content);
        (response.status != 200).then_some((count, response))
    });
    let (count, response) = rejected.expect("a rejection");
    assert!(response.status == 503 && response.text().contains(EXHAUSTED), "{response:?}");
    count
}

/// Registers and queries batches of instances until one is rejected. Returns the number accepted.
pub fn fill_with_instances(client: &Client) -> usize {
    let batch: Vec<_> = (1..=1_000).map(|port| instance("127.0.0.1", port, &[])).collect();
    for count in 0..1_000 {
        let service = service_in("large", format!("s{count}"));
        match client.batch_register(&service, &batch) {
            Ok(()) => drop(client.call_raw("ServiceQueryRequest", &query_body(&service), &[])),
            Err(ClientError::Rejected { error_code: 503, message, .. }) => {
                assert!(message.contains(EXHAUSTED), "{message}");
                return count;
            }
            Err(error) => panic!("{error}"),
        }
    }
    panic!("a million instances were admitted");
}

fn query_body(service: &ServiceName) -> Vec<u8> {
    json!({"namespace": service.namespace, "serviceName": service.name}).to_string().into()
}

/// The flood of requests lasts 2 s; set `NACRE_FLOOD_SECONDS` to make it longer.
#[test]
fn a_tenant_that_fills_the_node_is_rejected_while_others_are_served() {
    let seconds = std::env::var("NACRE_FLOOD_SECONDS").map_or(2, |text| text.parse().unwrap());
    let mut server = memory_limited_server();
    let (provider, subscriber, orders) =
        (client(&server), client(&server), service_in("small", "o"));
    subscriber.subscribe(&orders, "").unwrap();
    let content = "x".repeat(MB);
    let stored = fill_with_configs(&server, "c", &content);
    assert!((60..135).contains(&stored), "{stored} configs of 1 MB");
    let flooder = client(&server);
    fill_with_instances(&flooder);
    let should_stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (server, should_stop, content) = (&server, &should_stop, &content);
        scope.spawn(move || {
            let batch: Vec<_> = (1..=1_000).map(|port| instance("127.0.0.1", port, &[])).collect();
            for round in (0..).take_while(|_| !should_stop.load(Ordering::Relaxed)) {
                publish(server, "large", &format!("loop{round}"), content);
                let _ =
                    flooder.batch_register(&service_in("large", format!("loop{round}")), &batch);
            }
        });
        let other_tenant = scope.spawn(move || {
            let end = Instant::now() + Duration::from_secs(seconds);
            for port in (1..=u16::MAX).take_while(|port| *port == 1 || Instant::now() < end) {
                provider.register(&orders, &instance("127.0.0.1", port, &[])).unwrap();
                let is_new = |host: &nacre_proto::client::Instance| host.port == i64::from(port);
                subscriber.wait_for_push(WAIT, |list| list.hosts.iter().any(is_new)).unwrap();
                assert_eq!(publish(server, "small", "c", &port.to_string()).status, 200);
                let read = send_ok(server, "GET", &config_path("small", "c"));
                assert_eq!(read.text(), port.to_string());
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        let served = other_tenant.join();
        should_stop.store(true, Ordering::Relaxed);
        served.expect("the other tenant is served");
    });
    assert!(metric(&server, r#"nacre_memory_rejected_total{kind="state"}"#) >= 2.0);
    run_tool(&data_dir(&server), &["status"]).assert_exit(1, EXHAUSTED);

    server.kill_and_restart();
    let last = config_path("large", &format!("c{}", stored - 1));
    assert_eq!(send_ok(&server, "GET", &last).body.len(), MB);
    for number in 0..40 {
        send_ok(&server, "DELETE", &config_path("large", &format!("c{number}")));
    }
    until("deleting frees memory", || publish(&server, "large", "new", &content).status == 200);
}

#[test]
fn instances_and_their_lists_stay_within_the_memory_limit() {
    let server = memory_limited_server();
    let client = client(&server);
    let batches = fill_with_instances(&client);
    assert!(batches >= 100, "{batches} batches of 1,000 instances");
    // Repeating a registration needs no extra memory, and deregistering frees some.
    let batch: Vec<_> = (1..=1_000).map(|port| instance("127.0.0.1", port, &[])).collect();
    client.batch_register(&service_in("large", "s0"), &batch).unwrap();
    for number in 0..batches / 2 {
        client.deregister(&service_in("large", format!("s{number}")), &batch[0]).unwrap();
    }
    until("memory is freed", || client.batch_register(&service_in("large", "new"), &batch).is_ok());
}

#[test]
fn large_configs_are_deleted_concurrently_and_the_node_restarts() {
    let mut server = memory_limited_server();
    // Each control character is stored as a six-byte escape.
    let escaped = fill_with_configs(&server, "e", &"%01x".repeat(MB / 2));
    let client = client(&server);
    let remove = |number| {
        let body = json!({"dataId": format!("e{number}"), "group": "g", "tenant": "large"});
        client.start_call("ConfigRemoveRequest", body.to_string().as_bytes()).unwrap()
    };
    until("all are deleted", || {
        let calls: Vec<_> = (0..escaped).map(remove).collect();
        let codes: Vec<_> =
            calls.iter().map(|it| summary(&it.recv().unwrap().unwrap()).2).collect();
        assert!(codes.iter().all(|code| [0, 503].contains(code)), "{codes:?}");
        codes.iter().all(|code| *code == 0)
    });
    server.kill_and_restart();
    let largest = "x".repeat(10 * MB);
    until("a config of the maximum size fits", || {
        publish(&server, "large", "largest", &largest).status == 200
    });
}

#[test]
fn cloning_many_large_configs_stays_within_the_memory_limit() {
    let server = memory_limited_server();
    assert_eq!(publish(&server, "public", "d", &"x".repeat(2 * MB)).status, 200);
    let detail = send_ok(&server, "GET", "/nacos/v3/admin/cs/config?groupName=g&dataId=d").json();
    let body = json!(vec![json!({"cfgId": detail["data"]["id"]}); 1_000]).to_string();
    let target = "/nacos/v3/console/cs/config/clone?namespaceId=public&policy=SKIP";
    let report = send_with(&server, "POST", target, "", body.as_bytes()).json();
    assert_eq!(report["data"]["skipCount"], 1_000, "{report}");
}

#[test]
fn unread_responses_and_partial_uploads_stay_within_the_memory_limit() {
    let server = memory_limited_server();
    // Each response decrypts its own copy of an encrypted config; plain configs are not copied.
    let path = "/nacos/v2/cs/config?namespaceId=public&group=g&dataId=cipher-aes-d";
    assert_eq!(publish(&server, "public", "cipher-aes-d", &"x".repeat(5 * MB)).status, 200);
    let unread: Vec<_> = (0..60)
        .map(|_| {
            let mut http = RawConnection::connect(&server);
            http.send_request("GET", path, "", b"");
            http
        })
        .collect();
    let rejected = r#"nacre_memory_rejected_total{kind="buffer"}"#;
    until_metric(&server, rejected, 1.0);
    let (provider, orders) = (client(&server), service_in("other", "orders"));
    until("another tenant can register", || {
        provider.register(&orders, &instance("127.0.0.1", 1, &[])).is_ok()
    });
    drop(unread);
    let part = vec![b'x'; 9 * MB];
    let unfinished: Vec<_> = (0..40)
        .map(|_| {
            let mut http = RawConnection::connect(&server);
            let target = config_path("public", "e");
            let head =
                format!("POST {target} HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", 10 * MB);
            http.send(head.as_bytes());
            http.try_send(&part);
            http
        })
        .collect();
    until_metric(&server, r#"nacre_limit_reached_total{limit="unfinished_uploads"}"#, 1.0);
    client(&server).health_check().unwrap();
    drop(unfinished);
    until("memory is free again", || publish(&server, "public", "small", "x").status == 200);
}

#[test]
fn a_panic_in_replicated_state_stops_the_node() {
    let environment = [("NACRE_FAILPOINT_PANIC", "state")];
    let mut server = Server::start_in(Directory::new("panic"), &[], &environment);
    let mut http = RawConnection::connect(&server);
    http.send_request("POST", &format!("{}&content=x", config_path("public", "d")), "", b"");
    let status = server.wait_exit(WAIT).expect("the node stops");
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&status), Some(libc::SIGABRT));
}

#[test]
fn node_disables_transparent_huge_pages() {
    let server = memory_limited_server();

    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();

    assert!(status.contains("THP_enabled:\t0"), "{status}");
}
