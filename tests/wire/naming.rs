//! Tests of instance registration, selection and listing (`naming.md` 3-5, 12, 15, 17, 18).

use crate::wire::support::*;
use nacre_client::{Client, Profile, ServiceName, instance, sorted_addrs};
use nacre_proto::client::ServiceInfo;
use nacre_testkit::server::Server;
use serde_json::json;
use std::time::{Duration, Instant};

/// The time limit of `naming.md` 17 for a push after a change or a graceful disconnect.
const PUSH_LATENCY_MAX: Duration = Duration::from_millis(700);
/// Only the fastest attempt must meet a latency limit, because the machine may be busy.
const LATENCY_ATTEMPTS: usize = 5;

#[test]
fn registration_is_pushed_within_700_ms() {
    let server = shared_server();
    let mut latencies = Vec::new();
    for number in 0..LATENCY_ATTEMPTS {
        let service = service(&format!("naming-register-{number}"));
        let (publisher, subscriber) = (client(&server), client(&server));
        assert!(subscriber.subscribe(&service, "").unwrap().hosts.is_empty());
        let started_at = Instant::now();
        publisher.register(&service, &instance("10.0.0.1", 8080, &[("zone", "a")])).unwrap();
        let (push, info) = subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty()).unwrap();
        latencies.push(push.at.duration_since(started_at));
        assert_eq!(sorted_addrs(&info), ["10.0.0.1:8080"]);
        assert!(push.request_id.is_some(), "a push needs a request ID");
        assert_push_format(&info, &service);
    }
    assert!(latencies.iter().min().unwrap() <= &PUSH_LATENCY_MAX, "{latencies:?}");
}

/// Checks the push format of `naming.md` 4.4 and `grpc-protocol.md` 12, item 8.
fn assert_push_format(info: &ServiceInfo, service: &ServiceName) {
    assert_eq!((info.name.as_str(), info.group_name.as_str()), (&*service.name, "DEFAULT_GROUP"));
    assert_eq!((info.cache_millis, info.checksum.as_str()), (10_000, ""));
    assert!(info.last_ref_time > 1_600_000_000_000 && info.valid && !info.all_ips);
    let host = &info.hosts[0];
    let grouped = format!("DEFAULT_GROUP@@{}", service.name);
    assert_eq!(host.service_name.as_deref(), Some(grouped.as_str()));
    assert_eq!(host.cluster_name.as_deref(), Some("DEFAULT"));
    let id = format!("10.0.0.1#8080#null#{grouped}");
    assert_eq!(host.instance_id.as_deref(), Some(id.as_str()), "ID as in naming.md 18");
    assert_eq!(host.metadata.as_ref().unwrap()["zone"], "a");
    assert_eq!(host.instance_heart_beat_interval, Some(5_000));
    assert!(host.healthy && host.enabled && host.ephemeral);
}

#[test]
fn disconnect_is_pushed_within_700_ms() {
    let server = shared_server();
    // To disconnect, the Java SDK half-closes and sends GOAWAY; the Go SDK only sends FIN.
    for (style, disconnect) in
        [("java", close_gracefully as fn(Client)), ("go", drop), ("crash", Client::kill)]
    {
        let latencies: Vec<_> = (0..LATENCY_ATTEMPTS)
            .map(|number| {
                let service = service(&format!("naming-leave-{style}-{number}"));
                let (publisher, subscriber) = (client(&server), client(&server));
                publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
                assert_eq!(subscriber.subscribe(&service, "").unwrap().hosts.len(), 1);
                subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
                let started_at = Instant::now();
                disconnect(publisher);
                let (push, _) = subscriber.wait_for_push(WAIT, |i| i.hosts.is_empty()).unwrap();
                push.at.duration_since(started_at)
            })
            .collect();
        assert!(latencies.iter().min().unwrap() <= &PUSH_LATENCY_MAX, "{style}: {latencies:?}");
    }
}

fn close_gracefully(client: Client) {
    client.close().expect("a graceful close");
}

#[test]
fn second_registration_on_a_connection_replaces_the_first() {
    let server = shared_server();
    let client = client(&server);
    let service = service("naming-replace");
    client.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    client.register(&service, &instance("10.0.0.2", 2, &[])).unwrap();
    assert_eq!(query_addresses(&client, &service), ["10.0.0.2:2"]);
    // The metadata of an earlier registration is not kept.
    client.register(&service, &instance("10.0.0.2", 2, &[("v", "2")])).unwrap();
    let info = client.query(&service, "", false).unwrap();
    assert_eq!(info.hosts[0].metadata.as_ref().unwrap()["v"], "2");
}

#[test]
fn second_batch_registration_replaces_the_first() {
    let server = shared_server();
    let client = client(&server);
    let service = service("naming-batch");
    let batch: Vec<_> = (1..=3).map(|n| instance(&format!("10.0.0.{n}"), n, &[])).collect();
    client.batch_register(&service, &batch).unwrap();
    assert_eq!(query_addresses(&client, &service), ["10.0.0.1:1", "10.0.0.2:2", "10.0.0.3:3"]);
    client.batch_register(&service, &batch[1..]).unwrap();
    assert_eq!(query_addresses(&client, &service), ["10.0.0.2:2", "10.0.0.3:3"]);
    // A single register replaces the whole batch: a client has one publication in each service.
    client.register(&service, &instance("10.0.0.9", 9, &[])).unwrap();
    assert_eq!(query_addresses(&client, &service), ["10.0.0.9:9"]);
}

#[test]
fn deregister_ignores_the_given_address_and_always_succeeds() {
    let server = shared_server();
    let (mine, other) = (client(&server), client(&server));
    let service = service("naming-deregister");
    mine.deregister(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    mine.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    other.register(&service, &instance("10.0.0.2", 2, &[])).unwrap();
    mine.deregister(&service, &instance("10.9.9.9", 9, &[])).unwrap();
    assert_eq!(query_addresses(&mine, &service), ["10.0.0.2:2"], "other clients' instances remain");
}

#[test]
fn instances_of_two_clients_are_merged_only_if_they_are_identical() {
    let server = shared_server();
    let clients = [client(&server), client(&server)];
    let service = service("naming-twins");
    for client in &clients {
        client.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    }
    assert_eq!(query_addresses(&clients[0], &service).len(), 1);
    clients[0].register(&service, &instance("10.0.0.1", 1, &[("v", "2")])).unwrap();
    assert_eq!(query_addresses(&clients[0], &service).len(), 2);
    clients[0].deregister(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    assert_eq!(query_addresses(&clients[0], &service), ["10.0.0.1:1"], "the duplicate remains");
}

#[test]
fn queries_filter_by_cluster_health_and_enabled() {
    let server = shared_server();
    let client = client(&server);
    let service = service("naming-selection");
    let mut all: Vec<_> = (1..=4).map(|n| instance(&format!("10.0.0.{n}"), n, &[])).collect();
    all[1].cluster_name = Some("blue".into());
    all[2].healthy = false;
    all[3].enabled = false;
    client.batch_register(&service, &all).unwrap();
    let ports_of = |clusters: &str, healthy_only| {
        let info = client.query(&service, clusters, healthy_only).unwrap();
        assert!(!info.reach_protection_threshold, "no protection without metadata (5.2)");
        assert_eq!(info.clusters.as_deref(), Some(clusters));
        info.hosts.iter().map(|host| host.port).collect::<std::collections::BTreeSet<_>>()
    };
    let set = |ports: &[i64]| ports.iter().copied().collect();
    assert_eq!(ports_of("", false), set(&[1, 2, 3]), "disabled instances are omitted");
    assert_eq!(ports_of("", true), set(&[1, 2]));
    assert_eq!(ports_of("blue", false), set(&[2]));
    assert_eq!(ports_of("DEFAULT", false), set(&[1, 3]));
    assert_eq!(ports_of("DEFAULT,blue", false), set(&[1, 2, 3]));
    assert_eq!(ports_of("none", false), set(&[]));
    let unhealthy = client.query(&service, "", false).unwrap();
    assert!(!unhealthy.hosts.iter().find(|host| host.port == 3).unwrap().healthy);
}

#[test]
fn unknown_service_returns_an_empty_list() {
    let server = shared_server();
    let client = client(&server);
    let unknown = service("naming-unknown");
    for info in [
        client.query(&unknown, "", false).unwrap(),
        client.subscribe(&unknown, "").unwrap(),
        client.unsubscribe(&unknown, "").unwrap(),
    ] {
        assert!(info.hosts.is_empty() && info.valid);
        assert_eq!(info.name, "naming-unknown");
    }
    let elsewhere = client.list_services("naming-no-namespace", "DEFAULT_GROUP", 1, 10).unwrap();
    assert_eq!(elsewhere, (0, vec![]));
}

#[test]
fn blank_absent_and_public_namespace_ids_are_equivalent() {
    let server = shared_server();
    let client = client(&server);
    let service = service("naming-namespaces");
    client.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    for namespace in [json!(null), json!(""), json!("public")] {
        let body = json!({
            "namespace": namespace, "serviceName": service.name, "groupName": "DEFAULT_GROUP",
        });
        let response = call(&client, "ServiceQueryRequest", &body).json().unwrap();
        assert_eq!(response["serviceInfo"]["hosts"].as_array().unwrap().len(), 1, "{namespace}");
        let body = json!({
            "namespace": namespace, "groupName": "DEFAULT_GROUP", "pageNo": 1, "pageSize": 10_000,
        });
        let response = call(&client, "ServiceListRequest", &body).json().unwrap();
        let names = response["serviceNames"].as_array().unwrap();
        assert!(names.contains(&json!("naming-namespaces")), "{namespace}: {response}");
    }
    let other = ServiceName { namespace: "other".into(), ..service };
    assert!(client.query(&other, "", false).unwrap().hosts.is_empty(), "namespaces are isolated");
}

#[test]
fn service_list_returns_pages_of_names_from_one_group() {
    let server = shared_server();
    let client = client(&server);
    let named = |group: &str, name: String| ServiceName {
        namespace: "naming-pages".into(),
        group: group.into(),
        name,
    };
    for number in 0..23 {
        let service = named("pages", format!("s{number:02}"));
        client.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    }
    client.register(&named("other", "x".into()), &instance("10.0.0.1", 1, &[])).unwrap();
    let mut seen = Vec::new();
    for (page, len) in [(1, 10), (2, 10), (3, 3), (4, 0)] {
        let (count, names) = client.list_services("naming-pages", "pages", page, 10).unwrap();
        assert_eq!((count, names.len()), (23, len), "page {page}");
        seen.extend(names);
    }
    seen.sort();
    assert_eq!(seen, (0..23).map(|number| format!("s{number:02}")).collect::<Vec<_>>());
    let (_, clamped) = client.list_services("naming-pages", "pages", 0, 10).unwrap();
    assert_eq!(clamped.len(), 10, "page 0 is treated as page 1");
}

#[test]
fn underscore_in_cluster_name_or_too_short_timeout_returns_400() {
    let server = shared_server();
    let client = client(&server);
    let service = service("naming-extra-checks");
    let mut odd = instance("10.0.0.1", 1, &[]);
    odd.cluster_name = Some("a_b".into());
    let error = client.register(&service, &odd).unwrap_err();
    assert_eq!(error.error_code(), Some(400), "{error}");
    for key in ["preserved.heart.beat.timeout", "preserved.ip.delete.timeout"] {
        let error = client.register(&service, &instance("10.0.0.1", 1, &[(key, "4999")]));
        assert_eq!(error.unwrap_err().error_code(), Some(400), "{key}");
    }
    assert!(query_addresses(&client, &service).is_empty());
    // Batch registration validates neither the cluster name nor the timeouts.
    client.batch_register(&service, &[odd]).unwrap();
    assert_eq!(query_addresses(&client, &service).len(), 1);
}

#[test]
fn empty_service_expires_even_with_subscribers() {
    let server = Server::start_with(&[
        "-D",
        "nacos.naming.clean.empty-service.interval=200",
        "-D",
        "nacos.naming.clean.empty-service.expired-time=2000",
    ]);
    let (publisher, subscriber) = (client(&server), client(&server));
    let (kept, emptied) = (service("kept"), service("emptied"));
    publisher.register(&kept, &instance("10.0.0.1", 1, &[])).unwrap();
    publisher.register(&emptied, &instance("10.0.0.1", 1, &[])).unwrap();
    subscriber.subscribe(&emptied, "").unwrap();
    let started_at = Instant::now();
    publisher.deregister(&emptied, &instance("10.0.0.1", 1, &[])).unwrap();
    let listed = || subscriber.list_services("public", "DEFAULT_GROUP", 1, 10).unwrap().1;
    until("the empty service is gone", || listed() == ["kept"]);
    assert_elapsed(started_at.elapsed(), Duration::from_secs(2));
    // The next registration recreates the service, and the subscriber still gets pushes.
    publisher.register(&emptied, &instance("10.0.0.2", 2, &[])).unwrap();
    subscriber.wait_for_push(WAIT, |info| sorted_addrs(info) == ["10.0.0.2:2"]).unwrap();
    assert_eq!(listed().len(), 2);
}

#[test]
fn instances_of_a_non_naming_client_are_removed_on_disconnect() {
    let server = shared_server();
    let service = service("naming-modules");
    let watcher = client(&server);
    let config = client_as(&server, Profile::for_module("ai"));
    config.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    assert_eq!(query_addresses(&watcher, &service).len(), 1);
    config.kill();
    until("its instance is gone", || query_addresses(&watcher, &service).is_empty());
}

fn query_addresses(client: &Client, service: &ServiceName) -> Vec<String> {
    sorted_addrs(&client.query(service, "", false).unwrap())
}
