//! Requests whose peak memory far exceeds the stored data, under a kernel-enforced limit.

use crate::wire::config_files::import;
use crate::wire::jobs::zip;
use crate::wire::memory::{
    MB, TWO_SHARDS, fill_with_instances, memory_limited_server, memory_limited_server_with,
    publish, service_in,
};
use crate::wire::support::*;
use nacre_client::instance;
use nacre_client::messages::GrpcStream;
use nacre_proto::typed::config::{GetConfigRequest, GetConfigResponse, Key};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send_with;
use nacre_testkit::server::Server;
use serde_json::json;
use std::net::TcpListener;

fn start_config_grpc_call<R: nacre_proto::standard::Message + Default>(
    server: &Server,
    method: &str,
) -> GrpcStream<R> {
    let path = format!("/nacre.config.v1.ConfigService/{method}");
    let mut call = GrpcStream::open(server.grpc_address(), &path, &[], WAIT).unwrap();
    let key = Some(Key { namespace: "a".into(), group: "g".into(), data_id: "c".into() });
    call.send(&GetConfigRequest { key }).unwrap();
    call
}

fn store_configs(server: &Server, megabytes: usize) {
    let content = "x".repeat(MB);
    for number in 0..megabytes {
        assert_eq!(publish(server, "a", &format!("c{number}"), &content).status, 200);
    }
}

/// Sends requests concurrently. Each must succeed or be rejected with 503.
fn send_concurrently(count: usize, request: impl Fn(usize) -> u16 + Sync) {
    std::thread::scope(|scope| {
        for number in 0..count {
            let request = &request;
            scope.spawn(move || assert!(matches!(request(number), 200 | 503)));
        }
    });
}

#[test]
fn concurrent_typed_grpc_reads_of_a_large_config_fit_in_memory() {
    let server = memory_limited_server();
    let content = format!("\n{}", "y".repeat(5 * MB));
    assert_eq!(publish(&server, "a", "c", &content).status, 200);
    let mut readers: Vec<GrpcStream<GetConfigResponse>> =
        (0..60).map(|_| start_config_grpc_call(&server, "GetConfig")).collect();
    readers.iter_mut().for_each(|reader| reader.half_close().unwrap());
    assert_eq!(publish(&server, "b", "c", "x").status, 200);
    std::thread::scope(|scope| {
        for mut reader in readers {
            let content = &content;
            scope.spawn(move || assert!(reader.next(WAIT).unwrap().content == *content));
        }
    });
}

#[test]
fn small_requests_that_copy_a_large_config_fit_in_memory() {
    let server = memory_limited_server();
    let content = "y".repeat(8 * MB);
    for version in 1..=2 {
        let content = format!("\n{content}{version}");
        until("the write fits", || publish(&server, "public", "c", &content).status == 200);
    }
    let call = |method, route: &str, body: &str| {
        let target = format!("/nacos/v3/{route}&dataId=c&groupName=g");
        send_with(&server, method, &target, "content-type: application/json\r\n", body.as_bytes())
    };
    let rows = call("GET", "admin/cs/history/list?pageNo=1&pageSize=9", "").data();
    let [update, insert] = [0, 1].map(|at| rows["pageItems"][at]["id"].as_str().unwrap());
    let id = call("GET", "admin/cs/config?", "").data()["id"].as_str().unwrap().to_owned();
    let clone = json!([{"cfgId": id, "dataId": "copy"}]).to_string();
    let requests = [
        ("GET", format!("admin/cs/history?nid={update}"), ""),
        ("GET", format!("admin/cs/history?nid={insert}"), ""),
        ("GET", format!("admin/cs/history/previous?id={id}"), ""),
        ("GET", format!("console/cs/history/detail?nid={update}"), ""),
        ("POST", "console/nacre/review?content=x".to_owned(), ""),
        ("PUT", "admin/cs/config/metadata?desc=d".to_owned(), ""),
        (
            "POST",
            "console/cs/config/clone?targetNamespaceId=public&policy=SKIP".to_owned(),
            &*clone,
        ),
    ];
    for (method, route, body) in &requests {
        send_concurrently(32, |_| call(method, route, body).status);
    }
    // The 503 responses are temporary: the same requests succeed once the load has passed.
    until("an update fits", || call("PUT", &requests[5].1, "").status == 200);
    until("a history row fits", || {
        let row = call("GET", &requests[0].1, "");
        row.status == 200 && row.data()["content"] == format!("\n{content}1")
    });
}

#[test]
fn typed_grpc_read_is_rejected_if_the_config_exceeds_free_memory() {
    let mut server = Server::start();
    // Each control character is stored as a six-byte escape, so a second copy exceeds the limit.
    assert_eq!(publish(&server, "a", "c", &"\u{1}".repeat(8 * MB)).status, 200);
    assert!(server.terminate().success());
    server.add_arguments(&["-D", "nacre.memory.limit=120MiB", "-D", TWO_SHARDS]);
    server.start_again();
    let provider = client(&server);
    let rejected = r#"nacre_memory_rejected_total{kind="buffer"}"#;
    let before = metric(&server, rejected);
    let mut reader = start_config_grpc_call::<GetConfigResponse>(&server, "GetConfig");
    reader.half_close().unwrap();
    let status = reader.wait_status(WAIT).unwrap();
    assert!(status.starts_with("14 not enough memory"), "{status}");
    assert!(metric(&server, rejected) > before);
    provider.health_check().unwrap();
}

#[test]
fn node_at_its_memory_limit_survives_concurrent_catalog_requests() {
    let server = memory_limited_server();
    let provider = client(&server);
    fill_with_instances(&provider);
    let path = "/nacos/v1/ns/catalog/services?namespaceId=large&withInstances=true&pageSize=500";

    let request_page = || {
        let response = send_with(&server, "GET", path, "", b"");
        // A page that can never fit is rejected with 400, because a retry would not help.
        let is_too_large = response.status == 400 && response.text().contains("smaller pageSize");
        assert!(is_too_large || matches!(response.status, 200 | 503), "{response:?}");
    };
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(request_page);
        }
    });

    provider.health_check().unwrap();
}

#[test]
fn pushes_to_many_differently_filtered_subscribers_fit_in_memory() {
    let server = memory_limited_server();
    let (provider, service) = (client(&server), service_in("a", "s"));
    let register = |fill: &str| {
        let metadata = [("m", &*fill.repeat(500))];
        let batch: Vec<_> =
            (1..=2_000).map(|port| instance("127.0.0.1", port, &metadata)).collect();
        provider.batch_register(&service, &batch).unwrap();
    };
    register("x");
    let subscribers: Vec<_> = (0..200).map(|_| client(&server)).collect();
    for (number, subscriber) in subscribers.iter().enumerate() {
        let body = json!({
            "namespace": "a", "groupName": "DEFAULT_GROUP", "serviceName": "s", "subscribe": true,
            "clusters": format!("DEFAULT,c{number}"),
        });
        subscriber.call_raw("SubscribeServiceRequest", body.to_string().as_bytes(), &[]).unwrap();
    }
    register("y");
    let is_changed = |host: &nacre_proto::client::Instance| format!("{host:?}").contains("yyyy");
    let receives = |subscriber: &nacre_client::Client| {
        subscriber.wait_for_push(WAIT, |list| list.hosts.first().is_some_and(is_changed)).is_ok()
    };
    // Check in reverse order, because the last subscriber gets its push first.
    assert!(subscribers.iter().rev().any(receives));
    provider.health_check().unwrap();
}

#[test]
fn history_of_deleted_configs_leaves_memory_for_other_namespaces() {
    let server = Server::start_with(&["-D", "nacre.memory.limit=64MiB"]);
    let (client, long) = (client(&server), "n".repeat(120));
    let all_succeed = |kind: &str, round: usize| {
        let call = |number| {
            let name = format!("{long}{long}{round}-{number}");
            let body = json!({"tenant": "a", "group": long, "dataId": name, "content": "x"});
            client.start_call(kind, body.to_string().as_bytes()).unwrap()
        };
        let calls: Vec<_> = (0..50).map(call).collect();
        calls.iter().filter(|it| summary(&it.recv().unwrap().unwrap()).2 != 0).count() == 0
    };
    let is_rejected = |round| {
        let is_published = all_succeed("ConfigPublishRequest", round);
        all_succeed("ConfigRemoveRequest", round);
        !is_published
    };
    assert!((0..2_000).any(is_rejected), "the memory limit was never reached");
    until("another namespace can grow", || publish(&server, "b", "c", "x").status == 200);
}

#[test]
fn imports_format_checks_and_a_hung_webhook_fit_in_memory() {
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    let url =
        format!("nacos.core.config.plugin.webhook.url=http://{}/", receiver.local_addr().unwrap());
    let webhook = "nacos.core.config.plugin.webhook.enabled=true";
    let format_check = "nacos.core.config.plugin.fileformatcheck.enabled=true";
    let server = memory_limited_server_with(&["-D", &url, "-D", webhook, "-D", format_check]);
    store_configs(&server, 40);
    let properties = format!("{}&type=properties", "a\n".repeat(2 * MB));
    until("the file is checked", || publish(&server, "a", "p", &properties).status == 200);
    for round in 0..700 {
        let content = (round % 10).to_string().repeat(100_000);
        assert_eq!(publish(&server, "public", "updated", &content).status, 200, "{round}");
    }
    assert!(metric(&server, r#"nacre_webhook_events_total{outcome="dropped"}"#) > 500.0);

    let names: Vec<_> = (0..60).map(|number| format!("g/c{number}")).collect();
    let content = vec![b'x'; MB];
    let archive = zip(&names.iter().map(|name| (&**name, &*content)).collect::<Vec<_>>());
    send_concurrently(4, |_| import(&server, "/nacos/v1/cs/configs?import=true", &archive).status);
    until("the node serves writes", || publish(&server, "b", "c", "x").status == 200);
}

#[test]
fn pending_long_poll_frees_its_request_buffers() {
    const POLLS: usize = 300;
    let server = Server::start();
    let poll = || {
        let mut connection = RawConnection::connect(&server);
        let headers =
            "content-type: application/x-www-form-urlencoded\r\nlong-pulling-timeout: 600000\r\n";
        let body = b"Listening-Configs=absent%02G%02%01";
        connection.send_request("POST", "/nacos/v1/cs/configs/listener", headers, body);
        connection
    };
    let mut polls = Vec::new();
    // Measure only the second half, because the first includes one-time allocations.
    let [before, after] = [POLLS, 2 * POLLS].map(|count| {
        polls.resize_with(count, poll);
        until_metric(&server, "nacre_config_long_polls", count as f64);
        metric(&server, "nacre_memory_used_bytes")
    });
    // Each poll must use less than 8 KiB, the size of one of hyper's two connection buffers.
    let bytes = (after - before) / POLLS as f64;
    assert!(bytes < 8_192.0, "{bytes} bytes per poll");
}
