//! The console shows the whole cluster on any node.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc;
use nacre_testkit::http::{get_json, send};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::testbed::Testbed;
use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::wait::until;
use serde_json::{Map, Value, json};

fn get_console_data(node: &Server, path: &str) -> Value {
    get_json(node, &format!("/v3/console/nacre/{path}"))["data"].take()
}

#[test]
fn console_aggregates_all_nodes_and_lists_unreachable_ones() {
    let mut nodes = Nodes::start(3);
    let provider = nodes.client(0);
    let orders = ServiceName::public("orders");
    provider.register(&orders, &instance("10.0.0.1", 80, &[])).expect("register");
    let subscriber = nodes.client(1);
    subscriber.subscribe(&ServiceName::public("absent"), "").expect("subscribe");
    until("another node reports the health source", || {
        get_console_data(&nodes.nodes[2], "health?serviceName=orders")["rows"][0]["livesBy"]
            == "connection"
    });
    let health = get_console_data(&nodes.nodes[2], "health?serviceName=orders")["rows"][0].clone();
    assert_eq!(health["node"], nodes.nodes[0].address());
    let id = health["clientId"].as_str().expect("a client ID");
    until("a third node finds the client", || {
        let one = get_console_data(&nodes.nodes[1], &format!("clients/one?clientId={id}"));
        (&one["node"], &one["ip"]) == (&health["node"], &"127.0.0.1".into())
    });

    let clients = |node: &Server| {
        let page = get_console_data(node, "clients");
        (page["rows"].as_array().map_or(0, Vec::len), page["silent"].clone())
    };
    until("the subscriber on another node is counted", || {
        let page = get_console_data(&nodes.nodes[2], "troubles");
        let row = &page["rows"][0];
        (&row["serviceName"], &row["trouble"], &row["subscribers"])
            == (&"absent".into(), &"missing".into(), &1.into())
    });
    assert_eq!(clients(&nodes.nodes[2]), (2, serde_json::json!([])));
    nodes.nodes[0].kill();
    let unreachable = serde_json::json!([nodes.nodes[0].address()]);
    until("the dead node is listed", || clients(&nodes.nodes[2]) == (1, unreachable.clone()));
}

#[test]
fn full_or_failed_disk_is_reported_as_cause_of_rejected_writes() {
    let mut bed = Testbed::new(1, &[]);
    bed[0].member_list.clear();
    bed[0].start();
    bed.publish(0, "app", "v1");
    let endpoint = bed[0].endpoint().clone();
    let causes = || {
        let (_, body) = endpoint.get("/nacos/v3/console/nacre/alerts").expect("a response");
        serde_json::from_str::<Value>(&body).expect(&body)["data"]["writesRejected"].take()
    };
    for (fault, cause) in [(DiskFault::NoSpace, "disk-full"), (DiskFault::SyncError, "disk-failed")]
    {
        bed.publish(0, "app", cause);
        until("no cause is reported", || causes() == json!([]));
        bed[0].disk.set_fault(Some(fault));
        until(cause, || endpoint.publish("app", "v2").is_err() && causes() == json!([cause]));
        bed[0].disk.set_fault(None);
    }
}

/// With `aggregation=false`, the lists of Nacos' console include only the queried node.
#[test]
fn subscriber_and_listener_lists_cover_all_nodes() {
    let nodes = Nodes::start(2);
    let clients = [nodes.client(0), nodes.client(1)];
    for client in &clients {
        client.subscribe(&ServiceName::public("orders"), "").expect("subscribe");
    }
    let listeners: Vec<Client> = (0..2)
        .map(|node| {
            let client_ip = format!("192.0.2.{node}");
            let profile = Profile { client_ip, ..Profile::for_module("config") };
            let client = grpc::client_as(&nodes.nodes[node], profile);
            let context = json!({"dataId": "settings", "group": "G", "tenant": "", "md5": ""});
            let body = json!({"listen": true, "configListenContexts": [context]}).to_string();
            client.call_raw("ConfigBatchListenRequest", body.as_bytes(), &[]).expect("listen");
            client
        })
        .collect();
    let get = |path: &str| get_json(&nodes.nodes[0], path);
    let subscribers = "/v3/console/ns/service/subscribers?serviceName=orders&pageSize=";
    until("both subscribers are listed", || {
        let page = get(&format!("{subscribers}10"))["data"].take();
        (&page["totalCount"], page["pageItems"].as_array().map(Vec::len)) == (&2.into(), Some(2))
    });
    let second = get(&format!("{subscribers}1&pageNo=2"))["data"].take();
    assert_eq!((&second["totalCount"], &second["pagesAvailable"]), (&2.into(), &2.into()));
    assert_eq!(second["pageItems"].as_array().map(Vec::len), Some(1));
    let local = get(&format!("{subscribers}10&aggregation=false"));
    assert_eq!(local["data"]["totalCount"], 1);

    let path = "/v3/console/cs/config/listener?dataId=settings&groupName=G";
    let count = |path: &str| get(path)["data"]["listenersStatus"].as_object().map(Map::len);
    until("both listeners are listed", || count(path) == Some(2));
    assert_eq!(count(&format!("{path}&aggregation=false")), Some(1));
    let by_ip = "/v3/console/cs/config/listener/ip?ip=192.0.2.1";
    assert_eq!(count(by_ip), Some(1), "the listener on the other node is found");
    drop(listeners);
}

/// Rule files are per node. A node that is down is reported as unreachable and keeps its old rule.
#[test]
fn rate_limit_rule_update_reaches_every_reachable_node() {
    let mut nodes = Nodes::start_with(3, &["nacos.plugin.control.manager.type=nacos"]);
    let put = |node: &Server, max: u32| -> Value {
        let target = format!("/nacos/v3/console/nacre/limits?pointName=ConfigQuery&maxCount={max}");
        send(node, "PUT", &target).json()["data"].take()
    };
    let rules = |node: &Server| -> Vec<Value> {
        let limits = get_console_data(node, "limits");
        let nodes = limits["nodes"].as_array().expect("nodes");
        nodes.iter().map(|node| node["rules"][0]["maxCount"].clone()).collect()
    };
    until("all nodes report their rules", || rules(&nodes.nodes[0]).len() == 3);
    let response = put(&nodes.nodes[0], 7);
    assert_eq!((&response["silent"], &response["refused"]), (&json!([]), &json!([])), "{response}");
    // Every node can report all three rules only once all links between the nodes are up.
    until("all have the rule", || nodes.nodes.iter().all(|node| rules(node) == [7, 7, 7]));
    nodes.nodes[0].kill();
    let response = put(&nodes.nodes[1], 8);
    assert_eq!(response["silent"], json!([nodes.nodes[0].address()]), "{response}");
    nodes.nodes[0].start_again();
    until("the restarted node reports its old rule", || {
        let mut counts = rules(&nodes.nodes[1]);
        counts.sort_by_key(Value::as_i64);
        counts == [7, 8, 8]
    });
}
