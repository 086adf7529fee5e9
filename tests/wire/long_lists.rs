//! Tests that long lists are streamed or paged, and are truncated only after filtering.

mod pages;

use crate::wire::memory::{TWO_SHARDS, service_in};
use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, ServiceName, instance};
use nacre_proto::typed::events::{WatchEventsRequest, WatchEventsResponse};
use nacre_testkit::auth_checks::{AuthNode, call};
use nacre_testkit::http::{get_json, request, send_ok};
use nacre_testkit::server::{DATA_LIMIT, Directory, Server};
use nacre_testkit::wait::until;
use serde_json::{Value, json};
use std::io::Read;

/// Publishes a thousand configs, and returns the HTTP status.
fn publish_batch(server: &Server, token: &str, scope: (&str, &str), batch: usize) -> u16 {
    let (namespace, group) = scope;
    let item = |number| {
        json!({
            "action": "publish", "groupName": group, "baseMd5": "", "content": "key: value",
            "dataId": format!("org.example.Service{batch}x{number}.yaml"),
        })
    };
    let body = json!({ "items": (0..1_000).map(item).collect::<Value>() }).to_string();
    let target = format!("/nacos/v3/admin/cs/config/batch?namespaceId={namespace}");
    let request = request(server, "POST", &target).header("accessToken", token);
    request.header("content-type", "application/json").body(body).send().status
}

fn publish_batches(server: &Server, token: &str, scope: (&str, &str), batches: usize) {
    for batch in 0..batches {
        assert_eq!(publish_batch(server, token, scope, batch), 200);
    }
}

fn register_unhealthy(client: &Client, token: &str, (namespace, group): (&str, &str), name: &str) {
    let body = json!({
        "namespace": namespace, "groupName": group, "serviceName": name, "type": "registerInstance",
        "instance": {"ip": "127.0.0.1", "port": 1, "healthy": false, "enabled": true},
    });
    assert_eq!(call(client, "InstanceRequest", &body, token)["resultCode"], 200);
}

/// Such a node accepts 52,000 to 59,000 of these configs, depending on the allocator's free blocks.
#[test]
fn a_node_with_128_mib_lists_45_000_configs() {
    let limit = [(DATA_LIMIT, "134217728")];
    let server = Server::start_in(Directory::new("lists"), &["-D", "nacre.shards=1"], &limit);
    for batch in 0..45 {
        // Writes that await a checkpoint count against the budget, so a burst may get 503.
        until(&format!("batch {batch} is accepted"), || {
            let status = publish_batch(&server, "", ("public", "g"), batch);
            assert!(matches!(status, 200 | 503), "{status}");
            status == 200
        });
    }
    let target = "/nacos/v3/console/cs/history/configs?namespaceId=public";
    let plain = send_ok(&server, "GET", target);
    assert_eq!(plain.header("transfer-encoding"), Some("chunked"));
    assert_eq!(plain.data().as_array().map(Vec::len), Some(45_000));
    let compressed = request(&server, "GET", target).header("accept-encoding", "gzip").send_ok();
    let mut text = Vec::new();
    flate2::read::GzDecoder::new(&compressed.body[..]).read_to_end(&mut text).unwrap();
    assert!(text == plain.body);
    assert!(metric(&server, r#"nacre_core_longest_turn_seconds{core="0"}"#) > 0.0);
}

#[test]
fn the_history_index_stays_within_its_share_of_the_memory() {
    const LIMIT_METRIC: &str = r#"nacre_limit_reached_total{limit="history_index"}"#;
    let mut server = Server::start_with(&["-D", TWO_SHARDS]);
    let long = "x".repeat(128);
    publish_batches(&server, "", (&long[..64], &long), 34);
    let scope = format!("tenant={}&group={long}", &long[..64]);
    send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?{scope}&dataId=newest&content=x"));
    assert_eq!(metric(&server, LIMIT_METRIC), 0.0);
    assert_eq!(server.terminate().code(), Some(0));
    server.add_arguments(&["-D", "nacre.memory.limit=64MiB"]);
    server.start_again();
    until_metric(&server, LIMIT_METRIC, 1.0);
    let rows = |data_id: &str| {
        let target = format!("/nacos/v3/admin/cs/history/list?{scope}&dataId={data_id}");
        get_json(&server, &target)["data"]["totalCount"].as_u64()
    };
    assert_eq!((rows("org.example.Service0x0.yaml"), rows("newest")), (Some(0), Some(1)));
    send_ok(
        &server,
        "GET",
        &format!("/nacos/v1/cs/configs?{scope}&dataId=org.example.Service0x0.yaml"),
    );
}

#[test]
fn recent_changes_are_filtered_by_tenant_before_truncation() {
    let node = AuthNode::start(&[]);
    node.admin_ok("POST", "/v1/cs/configs?tenant=prod&group=mine&dataId=d&content=x");
    publish_batches(&node.server, &node.admin_token, ("prod", "theirs"), 1);
    publish_batches(&node.server, &node.admin_token, ("dev", "g"), 9);
    let token = node.create_user("bob", "prod:mine:*", "r");
    let target = "/v3/console/cs/history/recent?namespaceId=prod&groupName=mine&pageSize=5";
    let recent = node.send("GET", target, &token);
    let rows = recent.data();
    assert_eq!((rows.as_array().map(Vec::len), &rows[0]["dataId"]), (Some(1), &json!("d")));
    assert_eq!(recent.header("nacre-truncated"), None);
}

#[test]
fn unhealthy_list_and_search_filter_by_tenant_before_truncating() {
    let node = AuthNode::start(&[]);
    let client = node.connect_client("naming");
    for number in 0..201 {
        let query = format!("namespaceId=n{number:03}&namespaceName=n{number}");
        node.admin_ok("POST", &format!("/v3/admin/core/namespace?{query}"));
    }
    for number in 0..1_100 {
        let scope = if number % 2 == 0 { ("n000", "a") } else { ("n200", "a") };
        register_unhealthy(&client, &node.admin_token, scope, &format!("pay-{number:04}"));
    }
    register_unhealthy(&client, &node.admin_token, ("n200", "z"), "payments");
    let token = node.create_user("bob", "n200:z:*", "r");
    let get =
        |target: &str, token| node.send("GET", &format!("/v3/console/{target}"), token).data();

    let visible = get("nacre/troubles?namespaceId=n200", &token);
    assert_eq!((&visible["count"], &visible["elsewhere"]), (&json!(1), &json!({})));
    let all = get("nacre/troubles?namespaceId=n200", &node.admin_token);
    assert_eq!((&all["count"], &all["elsewhere"]), (&json!(551), &json!({"n000": 550})));
    assert_eq!(all["rows"].as_array().map(Vec::len), Some(100));

    let visible = get("nacre/find?text=pay&pageSize=5", &token);
    assert_eq!(visible["services"][0]["serviceName"], "payments");
    assert_eq!(visible["servicesTruncated"], false);
    assert_eq!(get("nacre/find?text=pay&pageSize=5", &node.admin_token)["servicesTruncated"], true);
    assert_eq!(get("nacre/find?text=payments", &node.admin_token)["services"], visible["services"]);

    let page = "ns/service/list?namespaceId=n200&ignoreEmptyService=true&pageSize=100&pageNo=6";
    let page = get(page, &node.admin_token);
    assert_eq!(
        (&page["totalCount"], &page["pageItems"][0]["name"]),
        (&json!(551), &json!("pay-1001"))
    );
    assert_eq!(page["pageItems"][50]["name"], "payments");

    register_unhealthy(&client, &node.admin_token, ("never-created", "a"), "ledger");
    for target in ["nacre/find?text=ledger", "nacre/find?text=ledger&namespaceId=never-created"] {
        until(target, || {
            get(target, &node.admin_token)["services"][0]["namespaceId"] == "never-created"
        });
        assert_eq!(get(target, &token)["services"], json!([]));
    }
}

#[test]
fn lists_of_2500_publications_and_listens_are_not_truncated() {
    const COUNT: usize = 2_500;
    let server = Server::start_with(&["-D", TWO_SHARDS]);
    let client = client(&server);
    let services: Vec<ServiceName> =
        (0..COUNT).map(|at| service_in("n", format!("s{at}"))).collect();
    for service in &services {
        client.register(service, &instance("127.0.0.1", 1, &[])).unwrap();
    }
    let context = |at| json!({"group": "g", "dataId": format!("d{at}"), "md5": "", "tenant": "n"});
    let contexts: Value = (0..COUNT).map(context).collect();
    call(
        &client,
        "ConfigBatchListenRequest",
        &json!({"listen": true, "configListenContexts": contexts}),
        "",
    );
    let id = client.connection_id().unwrap();
    let length = |target: &str, pointer: &str| {
        let response = get_json(&server, &format!("/nacos{target}"));
        match response.pointer(pointer) {
            Some(Value::Array(items)) => items.len(),
            Some(Value::Object(members)) => members.len(),
            other => panic!("{target}: {other:?}"),
        }
    };
    for (target, pointer) in [
        (format!("/v3/admin/ns/client/publish/list?clientId={id}"), "/data"),
        (format!("/v3/console/nacre/clients/one?clientId={id}"), "/data/publishes"),
        (format!("/v3/console/nacre/clients/one?clientId={id}"), "/data/listens"),
        ("/v3/admin/cs/listener?ip=127.0.0.1&namespaceId=n".into(), "/data/listenersStatus"),
        ("/v1/ns/service/list?namespaceId=n&pageNo=1&pageSize=9999".into(), "/doms"),
        ("/v1/ns/service/names".into(), "/META-INF~1services/n"),
        ("/v1/ns/api/allDomNames".into(), "/doms/n"),
    ] {
        assert_eq!(length(&target, pointer), COUNT, "{target}");
    }
}

#[test]
fn an_event_filter_with_too_many_entries_is_rejected() {
    let (server, path) = (Server::start(), "/nacre.events.v1.EventService/WatchEvents");
    let watch = |namespaces: usize, kinds: usize| {
        let namespaces = (0..namespaces).map(|number| number.to_string()).collect();
        let kinds = vec![1; kinds];
        let mut events: GrpcStream<WatchEventsResponse> =
            GrpcStream::open(server.grpc_address(), path, &[], WAIT).unwrap();
        events.send(&WatchEventsRequest { namespaces, kinds, ..Default::default() }).unwrap();
        events
    };
    assert!(!watch(256, 256).next(WAIT).unwrap().resume.is_empty());
    assert!(watch(257, 1).wait_status(WAIT).unwrap().starts_with("3 namespaces has 257"));
    assert!(watch(1, 257).wait_status(WAIT).unwrap().starts_with("3 kinds has 257"));
    until_metric(&server, r#"nacre_limit_reached_total{limit="event_filter"}"#, 2.0);
}
