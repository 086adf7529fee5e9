//! Tests that a page has the requested size, says that it is incomplete, or is rejected.

use super::{publish_batch, publish_batches};
use crate::wire::memory::{MB, TWO_SHARDS, publish, service_in};
use crate::wire::sharing::export_and_link;
use crate::wire::support::*;
use nacre_client::{AckMode, Client, Profile, instance};
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::http::{request, send, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{DATA_LIMIT, Directory, Server};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::io::Write;
use std::net::TcpStream;

/// The page that synchronization tools ask for.
const WHOLE: &str = "pageNo=1&pageSize=2147483647";

/// Fetches a JSON response, and fails with the server's message if the request is rejected.
#[track_caller]
fn get_json(server: &Server, target: &str) -> Value {
    send_ok(server, "GET", target).json()
}

/// Makes `count` calls, a hundred at a time.
fn call_many(client: &Client, kind: &str, count: usize, body: impl Fn(usize) -> Value) {
    for first in (0..count).step_by(100) {
        let start = |number| client.start_call(kind, body(number).to_string().as_bytes()).unwrap();
        let pending: Vec<_> = (first..count.min(first + 100)).map(start).collect();
        for call in pending {
            let response: Value = call.recv_timeout(WAIT).unwrap().unwrap().json().unwrap();
            assert_eq!(response["resultCode"], 200, "{response}");
        }
    }
}

fn register_services(client: &Client, count: usize) {
    call_many(client, "InstanceRequest", count, |number| {
        json!({
            "namespace": "public", "groupName": "g", "serviceName": format!("s{number}"),
            "type": "registerInstance", "instance": {"ip": "127.0.0.1", "port": 1},
        })
    });
}

/// The values of `field` in the list at `pointer`, or its items if `field` is empty.
#[track_caller]
fn column(response: &Value, pointer: &str, field: &str) -> Vec<String> {
    let items = response.pointer(pointer).and_then(Value::as_array).expect("a list");
    items.iter().map(|item| item.pointer(field).expect("the field").to_string()).collect()
}

#[track_caller]
fn assert_distinct(values: Vec<String>, count: usize, target: &str) {
    assert_eq!(values.len(), count, "{target}");
    assert_eq!(HashSet::<String>::from_iter(values).len(), count, "{target}");
}

/// Routes with their parameters, each with the path of its list and of an item's name.
const LISTS: [(&str, &str, &str); 11] = [
    ("v1/cs/configs?search=accurate&dataId=&group=g", "/pageItems", "/dataId"),
    ("v1/cs/configs?search=blur&dataId=*Service*&group=g", "/pageItems", "/dataId"),
    ("v2/cs/config/searchDetail?dataId=&group=g&config_detail=value", "/pageItems", "/dataId"),
    ("v3/admin/cs/config/list?groupName=g", "/data/pageItems", "/dataId"),
    ("v3/console/nacre/configs?groupName=g&sort=dataId", "/data/pageItems", "/dataId"),
    ("v1/ns/service/list?groupName=g", "/doms", ""),
    ("v1/ns/catalog/services?groupNameParam=g", "/serviceList", "/name"),
    ("v1/ns/catalog/services?groupNameParam=g&withInstances=true", "", "/serviceName"),
    ("v3/admin/ns/service/list?groupNameParam=g", "/data/pageItems", "/name"),
    ("v3/admin/ns/service/list?ignoreEmptyService=true", "/data/pageItems", "/name"),
    ("v3/console/ns/service/list?serviceNameParam=s.*", "/data/pageItems", "/name"),
];

#[test]
fn a_node_with_512_mib_lists_20_000_configs_and_services_in_one_page_each() {
    const COUNT: usize = 20_000;
    let limit = [(DATA_LIMIT, "536870912")];
    let server = Server::start_in(Directory::new("pages"), &["-D", TWO_SHARDS], &limit);
    let (provider, other) = (client(&server), client(&server));
    publish_batches(&server, "", ("public", "g"), COUNT / 1_000);
    register_services(&provider, COUNT);
    until("all are listed", || provider.list_services("public", "g", 1, 1).unwrap().0 == 20_000);

    let mut stalled = TcpStream::connect(server.address()).unwrap();
    let target = format!("/nacos/{}&{WHOLE}", LISTS[0].0);
    write!(stalled, "GET {target} HTTP/1.1\r\nhost: nacre\r\n\r\n").unwrap();

    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            for (route, pointer, field) in LISTS {
                let response = get_json(&server, &format!("/nacos/{route}&{WHOLE}"));
                assert_distinct(column(&response, pointer, field), COUNT, route);
            }
        });

        let service = service_in("other", "orders");
        while !reader.is_finished() {
            other.register(&service, &instance("127.0.0.1", 1, &[])).unwrap();
            assert_eq!(publish(&server, "other", "d", "x").status, 200);
            send_ok(&server, "GET", "/nacos/v1/cs/configs?tenant=other&group=g&dataId=d");
        }
    });

    let (_, names) = provider.list_services("public", "g", 1, i32::MAX.into()).unwrap();
    assert_distinct(names, COUNT, "gRPC");

    // Long pages add up to the whole list, also where configs are no longer sorted by ID.
    for (route, pointer, field) in [LISTS[0], LISTS[1], LISTS[8]] {
        let page = |number| {
            let response =
                get_json(&server, &format!("/nacos/{route}&pageNo={number}&pageSize=7000"));
            let head = response.get("data").unwrap_or(&response);
            assert_eq!([&head["totalCount"], &head["pagesAvailable"]], [COUNT, 3], "{route}");
            column(&response, pointer, field)
        };
        assert_distinct((1..=4).flat_map(page).collect(), COUNT, route);
    }
}

#[test]
fn the_largest_page_size_and_number_cost_no_memory() {
    let server = Server::start_with(&["-D", TWO_SHARDS, "-D", "nacre.memory.limit=64MiB"]);
    let provider = client(&server);
    send_ok(&server, "POST", "/nacos/v1/cs/configs?group=g&dataId=aService&content=value");
    register_services(&provider, 1);
    until("it is listed", || provider.list_services("public", "g", 1, 1).unwrap().0 == 1);

    for (route, pointer, field) in LISTS {
        for (number, count) in [(1, 1), (i32::MAX, 0)] {
            let target = format!("/nacos/{route}&pageNo={number}&pageSize=2147483647");
            assert_distinct(column(&get_json(&server, &target), pointer, field), count, &target);
        }
    }
}

#[test]
fn the_contents_of_a_page_are_streamed_without_a_limit() {
    let server = Server::start_with(&["-D", TWO_SHARDS]);
    for number in 0..9 {
        let response = publish(&server, "public", &format!("d{number}"), &"x".repeat(8 * MB));
        assert_eq!(response.status, 200);
    }

    let page = get_json(&server, &format!("/nacos/{}&{WHOLE}", LISTS[0].0));
    let length = |item: &Value| item["content"].as_str().map(str::len);
    let lengths: Vec<_> = page["pageItems"].as_array().unwrap().iter().map(length).collect();
    assert_eq!(lengths, [Some(8 * MB); 9]);
}

#[test]
fn a_page_beyond_the_memory_budget_is_rejected_and_smaller_ones_are_served() {
    const LIMIT_METRIC: &str = r#"nacre_limit_reached_total{limit="rows_of_a_list"}"#;
    let mut server = Server::start_with(&["-D", TWO_SHARDS, "-D", "nacre.memory.limit=64MiB"]);
    // Comments are stored on disk, so only their list takes memory: 1.8 KB for each change.
    // The list's 19.6 MB exceed a quarter of the limit, however small the node's overhead is.
    let comment = "改".repeat(512);
    for batch in 0..24 {
        let item = |number| {
            json!({
                "action": "publish", "groupName": "g", "dataId": format!("d{batch}x{number}"),
                "baseMd5": "", "content": "x", "comment": comment,
            })
        };
        let body = json!({ "items": (0..450).map(item).collect::<Value>() }).to_string();
        let publish = request(&server, "POST", "/nacos/v3/admin/cs/config/batch");
        let publish = publish.header("content-type", "application/json").body(body);
        // Writes that await a checkpoint count against the budget, so a burst may get 503.
        until(&format!("batch {batch} is accepted"), || publish.send().status == 200);
    }

    // Frees the memory of that burst. Otherwise the page may get 503 before it reaches its limit.
    assert!(server.terminate().success());
    server.start_again();

    let target = "/nacos/v3/console/cs/history/recent?namespaceId=public";
    let rejected = send(&server, "GET", &format!("{target}&{WHOLE}"));
    assert_eq!(rejected.status, 400, "{} bytes", rejected.body.len());
    assert!(rejected.text().contains("use a smaller pageSize"), "{}", rejected.text());
    until_metric(&server, LIMIT_METRIC, 1.0);

    let page = get_json(&server, &format!("{target}&pageSize=1000"));
    assert_distinct(column(&page, "/data", "/dataId"), 1_000, target);
}

#[test]
fn instances_locks_links_and_recent_changes_are_listed_beyond_500() {
    let server = Server::start_with(&["-D", TWO_SHARDS]);
    let (provider, holder) = (client(&server), client_as(&server, Profile::for_module("lock")));
    let hosts: Vec<_> = (1..=1_000).map(|port| instance("127.0.0.1", port, &[])).collect();
    provider.batch_register(&service_in("public", "s"), &hosts).unwrap();
    call_many(&holder, "LockOperationRequest", 1_000, |number| {
        let lock = json!({
            "key": format!("l{number}"), "lockType": "REENTRANT", "owner": "o",
            "expiredTime": 600_000,
        });
        json!({"lockInstance": lock, "lockOperationEnum": "ACQUIRE"})
    });
    export_and_link(&server, "", ["base", "dev"], "*");
    assert_eq!(publish_batch(&server, "", ("base", "g"), 0), 200);

    for (route, pointer, field) in [
        ("v1/ns/catalog/instances?serviceName=s&clusterName=DEFAULT", "/list", "/port"),
        ("v2/ns/catalog/instances?serviceName=DEFAULT_GROUP@@s", "/data/instances", "/port"),
        ("v3/console/ns/instance/list?serviceName=s", "/data/pageItems", "/port"),
        ("v3/console/nacre/locks?search=l", "/data/pageItems", "/name"),
        ("v3/console/cs/config/linked?namespaceId=dev", "/data/pageItems", "/name"),
        ("v3/console/cs/history/recent?namespaceId=base", "/data", "/dataId"),
    ] {
        let response = get_json(&server, &format!("/nacos/{route}&{WHOLE}"));
        assert_distinct(column(&response, pointer, field), 1_000, route);
    }

    let health = get_data(&server, &format!("/v3/console/nacre/health?serviceName=s&{WHOLE}"));
    assert_eq!([&health["totalCount"], &health["pagesAvailable"]], [1_000, 2]);
    assert_distinct(column(&health, "/rows", "/port"), 500, "health");
}

#[test]
fn lists_that_nacos_caps_count_their_pages_by_the_cap() {
    let server = Server::start_with(&["-D", TWO_SHARDS]);
    let provider = client(&server);
    register_services(&provider, 520);
    call_many(
        &config_client(&server),
        "ConfigPublishRequest",
        520,
        |number| json!({"tenant": "", "group": "g", "dataId": "d", "content": number.to_string()}),
    );

    for (number, count) in [(1, 500), (2, 20)] {
        let page = format!("pageNo={number}&pageSize=1000");
        let target = format!("/nacos/v2/cs/history/list?dataId=d&group=g&{page}");
        let history = get_data(&server, &target);
        assert_eq!([&history["totalCount"], &history["pagesAvailable"]], [520, 2]);
        assert_distinct(column(&history, "/pageItems", "/id"), count, &target);

        let target = format!("/nacos/v2/ns/service/list?groupName=g&{page}");
        let services = get_data(&server, &target);
        assert_eq!(services["count"], 520);
        assert_distinct(column(&services, "/services", ""), count, &target);
    }
}

#[test]
fn roles_are_listed_and_searched_beyond_1000() {
    const COUNT: usize = 1_010;
    let node = AuthNode::start(&[]);
    // A user has at most 256 roles.
    for user in 0..4 {
        node.admin_ok("POST", &format!("/v3/auth/user?username=bob{user}&password=bobs-secret"));
    }
    for number in 0..COUNT {
        let user = number % 4;
        node.admin_ok("POST", &format!("/v3/auth/role?username=bob{user}&role=team{number}"));
    }

    for (route, pointer, field) in [
        ("/v1/auth/roles?search=blur&username=bob", "/pageItems", "/role"),
        ("/v3/auth/role/list?search=blur&username=bob", "/data/pageItems", "/role"),
        ("/v3/auth/role/search?role=team", "/data", ""),
    ] {
        let response = node.admin_ok("GET", &format!("{route}&{WHOLE}")).json();
        assert_distinct(column(&response, pointer, field), COUNT, route);
    }
}

#[test]
fn a_list_has_the_clients_of_all_nodes_or_is_marked_as_truncated() {
    // More than one query to another node returns.
    const COUNT: usize = 4_200;
    let mut cluster = Nodes::start(3);
    let subscriber = cluster.client(1);
    call_many(&subscriber, "SubscribeServiceRequest", COUNT, |number| {
        json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP",
            "serviceName": format!("s{number}"), "subscribe": true, "clusters": "",
        })
    });
    let subscribers = format!("/nacos/v1/ns/service/subscribers?serviceName=s&{WHOLE}");
    let listeners = "/nacos/v1/cs/configs/listener?dataId=d&group=g";
    let metrics = "/nacos/v1/cs/metrics/cluster?ip=203.0.113.7";
    let is_truncated = |node: &Server, target: &str| {
        send_ok(node, "GET", target).header("nacre-truncated") == Some("true")
    };

    for target in [&*subscribers, listeners, metrics] {
        until(target, || !is_truncated(&cluster.nodes[0], target));
    }
    let response = get_json(&cluster.nodes[0], &subscribers);
    assert_eq!(response["count"], COUNT);
    assert_distinct(column(&response, "/subscribers", "/serviceName"), COUNT, &subscribers);

    let profile = Profile { client_ip: "203.0.113.7".into(), ..Profile::for_module("config") };
    let reporter = client_as(&cluster.nodes[1], profile);
    reporter.set_ack_mode(AckMode::Manual);
    std::thread::scope(|scope| {
        let merged = scope.spawn(|| get_json(&cluster.nodes[0], metrics));
        let push = expect_push(&reporter, "ClientConfigMetricRequest");
        let request: Value = serde_json::from_slice(&push.body).unwrap();
        let response = json!({
            "resultCode": 200, "requestId": request["requestId"], "metrics": {"size": 3},
        });
        let body = response.to_string();
        reporter.send_on_stream("ClientConfigMetricResponse", body.as_bytes()).unwrap();
        assert_eq!(merged.join().unwrap(), json!({"size": 3}));
    });

    cluster.nodes[1].kill();
    for target in [&*subscribers, listeners, metrics] {
        assert!(is_truncated(&cluster.nodes[0], target), "{target}");
    }
}
