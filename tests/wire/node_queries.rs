//! Operator queries and commands for a node: members, connections, log levels, Raft commands, and
//! routes specific to Nacos' own store (`http-api.md` 2.4, 4.2, 4.3, 5, 7, 8).

use crate::wire::support::*;
use nacre_client::{Client, Profile, instance};
use nacre_testkit::http::{self, Response, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

fn send_json(server: &Server, method: &str, path: &str, body: &Value) -> Response {
    let lines = "content-type: application/json\r\n";
    send_with(server, method, path, lines, body.to_string().as_bytes())
}

#[test]
fn servers_and_leader_routes_use_the_nacos_1_x_format() {
    let server = shared_server();
    for path in ["operator/servers", "operator/servers?healthy=true", "ops/servers"] {
        let body = send_ok(&server, "GET", &format!("/nacos/v1/ns/{path}")).json();
        let member = &body["servers"][0];
        assert_eq!(
            (&member["ip"], &member["alive"]),
            (&json!("127.0.0.1"), &json!(true)),
            "{path}"
        );
        assert_eq!(member["servePort"], server.http_port(), "{path}");
        assert_eq!((&member["key"], &member["state"]), (&json!(server.address()), &json!("UP")));
    }
    let body = send_ok(&server, "GET", "/nacos/v1/ns/raft/leader").json();
    let leader: Value = serde_json::from_str(body["leader"].as_str().expect("a text")).unwrap();
    assert_eq!((&leader["ip"], &leader["state"]), (&json!(server.address()), &json!("LEADER")));
}

#[test]
fn cluster_api_reports_a_standalone_node_as_the_only_member() {
    let server = shared_server();
    let member = get_data(&server, "/nacos/v3/admin/core/cluster/node/self");
    assert_eq!((&member["address"], &member["state"]), (&json!(server.address()), &json!("UP")));
    assert_eq!((&member["ip"], &member["port"]), (&json!("127.0.0.1"), &json!(server.http_port())));
    let groups = &member["extendInfo"]["raftMetaData"]["metaDataMap"];
    let raft = format!("127.0.0.1:{}", server.http_port() - 1_000);
    assert_eq!(groups["naming_service_metadata"]["leader"], json!(raft));
    for path in [
        "/nacos/v2/core/cluster/node/list",
        "/nacos/v3/admin/core/cluster/node/list?address=127.0.0.1&state=up",
        "/v3/console/core/cluster/nodes?keyword=127.",
    ] {
        assert_eq!(get_data(&server, path), json!([member]), "{path}");
    }
    for path in ["?address=10.", "?state=DOWN"] {
        let path = format!("/nacos/v3/admin/core/cluster/node/list{path}");
        assert_eq!(get_data(&server, &path), json!([]));
    }
    let wrong = http::send(&server, "GET", "/nacos/v3/admin/core/cluster/node/list?state=fine");
    assert_eq!((wrong.status, &wrong.json()["code"]), (400, &json!(23_000)));
    let v1 = |path: &str| send_ok(&server, "GET", &format!("/nacos/v1/core/cluster/{path}")).json();
    let envelope = |data: Value| json!({"code": 200, "message": null, "data": data});
    assert_eq!(v1("self"), envelope(member.clone()));
    assert_eq!(v1("nodes?keyword=127"), envelope(json!([member])));
    assert_eq!(v1("simple/nodes"), envelope(json!([server.address()])));
    assert_eq!(v1("health"), envelope(json!("UP")));
    assert_eq!(get_data(&server, "/nacos/v2/core/cluster/node/self/health"), json!("UP"));
    let leave = send_ok(&server, "POST", "/nacos/v1/core/cluster/server/leave").json();
    assert_eq!(
        (&leave["code"], &leave["message"]),
        (&json!(405), &json!("not allow to use temporarily"))
    );
    let leave = send_ok(&server, "DELETE", "/nacos/v2/core/cluster/nodes?addresses=a").json();
    assert_eq!(leave["code"], 405);
    assert_eq!(http::send(&server, "POST", "/nacos/v1/core/cluster/report").status, 410);
    for api in ["/nacos/v2/core", "/nacos/v3/admin/core"] {
        let envelope =
            send_json(&server, "PUT", &format!("{api}/cluster/node/list"), &json!([member]));
        assert_eq!((envelope.status, &envelope.json()["data"]), (200, &json!(true)));
        for body in [json!([]), json!({}), json!("x")] {
            let rejected = send_json(&server, "PUT", &format!("{api}/cluster/node/list"), &body);
            assert_eq!(
                (rejected.status, &rejected.json()["code"]),
                (400, &json!(10_000)),
                "{body}"
            );
        }
        for (kind, status) in [("?type=file", 501), ("?type=x", 400), ("", 400)] {
            let path = format!("{api}/cluster/lookup{kind}");
            assert_eq!(http::send(&server, "PUT", &path).status, status, "{path}");
        }
    }
    let lookup = send_ok(&server, "POST", "/nacos/v1/core/cluster/switch/lookup?type=x").json();
    assert_eq!(lookup["code"], 500);
}

#[test]
fn connections_are_listed_and_redirected() {
    let server = Server::start();
    let mut labels = Profile::default();
    labels.labels.insert("app_tier".into(), "gold".into());
    let (first, second) = (client_as(&server, labels), client(&server));
    let id = |client: &Client| client.connection_id().expect("an id").to_owned();
    let all = get_data(&server, "/nacos/v3/admin/core/loader/current");
    let row = &all[id(&first)];
    let meta = &row["metaInfo"];
    assert_eq!((&meta["connectionId"], &meta["connectType"]), (&json!(id(&first)), &json!("GRPC")));
    assert_eq!((&meta["clientIp"], &meta["sdkSource"]), (&json!("127.0.0.1"), &json!(true)));
    assert_eq!((&row["connected"], &row["appLabels"]["tier"]), (&json!(true), &json!("gold")));
    assert_eq!(meta["localPort"], server.grpc_address().port());
    let bare = send_ok(&server, "GET", "/nacos/v2/core/loader/current").json();
    assert_eq!(bare.as_object().expect("a map").len(), 2);
    until_metric(&server, "nacre_connections{module=\"naming\"}", 2.0);
    let load = get_data(&server, "/nacos/v3/admin/core/loader/cluster");
    assert_eq!((&load["total"], &load["threshold"]), (&json!(2), &json!("2.2")));
    assert_eq!((&load["memberCount"], &load["completed"]), (&json!(1), &json!(true)));
    assert_eq!(load["detail"][0]["sdkConCount"], 2);
    assert_eq!(send_ok(&server, "GET", "/nacos/v2/core/loader/smartReloadCluster").text(), "Ok");

    let name = service("sent_away");
    first.register(&name, &instance("10.0.0.1", 80, &[])).unwrap();
    let path = format!(
        "/nacos/v3/admin/core/loader/reloadClient?connectionId={}&redirectAddress=127.0.0.9:8848",
        id(&first)
    );
    assert_eq!(send_ok(&server, "POST", &path).json()["code"], 0);
    let is_reset = |push: &nacre_client::Push| push.kind == "ConnectResetRequest";
    let push = first.wait_push(WAIT, "a reset", is_reset).expect("a reset");
    let reset: Value = serde_json::from_slice(&push.body).expect("JSON");
    assert_eq!((&reset["serverIp"], &reset["serverPort"]), (&json!("127.0.0.9"), &json!("8848")));
    first.wait_closed(WAIT).expect("closed after it acknowledges the reset");
    until("its instance is removed", || second.query(&name, "", false).unwrap().hosts.is_empty());
    until_metric(&server, "nacre_connections_closed_total{reason=\"redirected\"}", 1.0);
    let third = client(&server);
    assert_eq!(
        send_ok(&server, "GET", "/nacos/v2/core/loader/reloadCurrent?count=2").text(),
        "success"
    );
    third.health_check().expect("no client is redirected within the count");
    assert_eq!(
        send_ok(&server, "POST", "/nacos/v3/admin/core/loader/reloadCurrent?count=0").json()["code"],
        0
    );
    for client in [second, third] {
        client.wait_closed(WAIT).expect("the redirected client is closed");
    }
    // An unknown connection id is ignored, as in Nacos.
    send_ok(&server, "POST", "/nacos/v3/admin/core/loader/reloadClient?connectionId=1_1_1");
    for (method, path) in [
        ("POST", "/nacos/v3/admin/core/loader/reloadCurrent"),
        ("POST", "/nacos/v3/admin/core/loader/reloadCurrent?count=-1"),
        ("POST", "/nacos/v3/admin/core/loader/reloadCurrent?count=x"),
        ("POST", "/nacos/v3/admin/core/loader/reloadCurrent?count=1&redirectAddress=x"),
        ("POST", "/nacos/v3/admin/core/loader/reloadClient"),
        ("POST", "/nacos/v3/admin/core/loader/smartReloadCluster?loaderFactor=x"),
    ] {
        assert_eq!(http::send(&server, method, path).status, 400, "{path}");
    }
}

#[test]
fn log_levels_can_be_changed_per_target() {
    let server = Server::start();
    let switch = "/nacos/v1/ns/operator/switches?entry=distroThreshold&value=0.8";
    // Switch changes are logged at INFO, which is disabled by default.
    send_ok(&server, "PUT", switch);
    let log = || std::fs::read_to_string(server.home().join("log")).expect("the log");
    assert!(!log().contains("distroThreshold"), "{}", log());
    send_ok(&server, "PUT", "/nacos/v1/cs/ops/log?logName=nacre::switches&logLevel=INFO");
    send_ok(&server, "PUT", switch);
    until("the switch is in the log", || log().contains("distroThreshold"));
    for (method, path, expected) in [
        ("PUT", "/nacos/v1/ns/operator/log?logName=naming-push&logLevel=DEBUG", "ok"),
        ("PUT", "/nacos/v1/core/ops/log?logName=core-raft&logLevel=warn", "200"),
        ("PUT", "/nacos/v3/admin/ns/ops/log?logName=naming-raft&logLevel=WARN", ""),
        ("PUT", "/nacos/v3/admin/cs/ops/log?logName=config-dump&logLevel=WARN", ""),
    ] {
        let got = send_ok(&server, method, path);
        assert!(expected.is_empty() || got.text() == expected, "{path}: {}", got.text());
    }
    for api in ["/nacos/v2/core/ops/log", "/nacos/v3/admin/core/ops/log"] {
        let body = json!({"logName": "core-auth", "logLevel": "WARN"});
        let expected = send_json(&server, "PUT", api, &body);
        let code = if api.contains("/v2/") { 200 } else { 0 };
        assert_eq!((expected.status, &expected.json()["code"]), (200, &json!(code)), "{api}");
        assert_eq!(send_json(&server, "PUT", api, &json!([])).status, 400);
        assert_eq!(send_json(&server, "PUT", api, &json!({"logName": "core-auth"})).status, 400);
    }
    for wrong in
        ["", "?logName=naming-push", "?logName=x&logLevel=INFO", "?logName=core&logLevel=x"]
    {
        let path = format!("/nacos/v1/cs/ops/log{wrong}");
        assert_eq!(http::send(&server, "PUT", &path).status, 400, "{path}");
    }
}

#[test]
fn push_counters_can_be_reset() {
    let server = Server::start();
    let (publisher, subscriber) = (client(&server), client(&server));
    let name = service("counted");
    subscriber.subscribe(&name, "").unwrap();
    publisher.register(&name, &instance("10.0.0.1", 80, &[])).unwrap();
    subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    let state = "/nacos/v1/ns/operator/push/state";
    let get = |query: &str| send_ok(&server, "GET", &format!("{state}{query}")).json();
    until("pushes are counted", || get("")["total"].as_u64().is_some_and(|total| total > 0));
    let counters = get("?detail=true");
    assert_eq!((&counters["ratio"], &counters["reset"]), (&json!(1.0), &json!(false)));
    assert!(counters["detail"]["maxPushCost"].is_i64(), "{counters}");
    until("no push is in flight", || {
        let before = get("");
        let after = get("?reset=true");
        before["total"] == after["total"] && get("")["total"] == 0
    });
    assert_eq!(get("")["succeed"], 0);
    assert_eq!(http::send(&server, "GET", &format!("{state}?detail=maybe")).status, 400);
}

#[test]
fn derby_and_other_nacos_only_routes_return_stub_responses() {
    let server = shared_server();
    let v1 = send_ok(&server, "GET", "/nacos/v1/cs/ops/derby?sql=select%201").json();
    let text = "The current storage mode is not Derby";
    assert_eq!((&v1["code"], &v1["message"]), (&json!(500), &json!(text)));
    let v3 = send_ok(&server, "GET", "/nacos/v3/admin/cs/ops/derby?sql=select%201").json();
    assert_eq!((&v3["code"], &v3["message"]), (&json!(30_000), &json!(text)));
    for path in ["/nacos/v1/cs/ops/data/removal", "/nacos/v3/admin/cs/ops/derby/import"] {
        let body = send_ok(&server, "POST", path).json();
        assert_eq!(body["message"], "Limited to embedded storage mode", "{path}");
    }
    assert_eq!(http::send(&server, "GET", "/nacos/v1/cs/ops/derby").status, 400);
    assert_eq!(send_ok(&server, "GET", "/nacos/v1/core/ops/idInfo").json()["data"], json!({}));
    assert_eq!(get_data(&server, "/nacos/v3/admin/core/ops/ids"), json!([]));
    for path in ["/v3/console/server/announcement?language=en-US", "/v3/console/server/guide"] {
        assert_eq!(get_data(&server, path), Value::Null);
    }
    let body = send_ok(&server, "GET", "/nacos/v1/console/server/announcement").json();
    assert_eq!((&body["code"], &body["data"]), (&json!(200), &Value::Null));
    let traversal = "/v3/console/server/announcement?language=../../etc/passwd";
    assert_eq!(http::send(&server, "GET", traversal).status, 400);
    let label = send_ok(&server, "GET", "/nacos/v1/cmdb/ops/label?entry=a&label=b");
    assert_eq!(label.text(), "");
}

#[test]
fn single_node_rejects_most_raft_commands() {
    let server = shared_server();
    let own = format!("127.0.0.1:{}", server.http_port() - 1_000);
    for (body, v1, message) in [
        (json!({"command": "transferLeader", "value": own}), 200, Value::Null),
        (json!({"groupId": "x", "command": "doSnapshot"}), 500, json!("not this raft group : x")),
        (json!({"command": "fly"}), 500, json!("Not support command : fly")),
        (json!({}), 500, json!("Not support command : ")),
    ] {
        for api in ["/nacos/v1/core/ops/raft", "/nacos/v2/core/ops/raft"] {
            let response = send_json(&server, "POST", api, &body).json();
            assert_eq!(
                (&response["code"], &response["message"]),
                (&json!(v1), &message),
                "{api} {body}"
            );
        }
        let response = send_json(&server, "POST", "/nacos/v3/admin/core/ops/raft", &body).json();
        assert_eq!(response["code"], if v1 == 200 { 0 } else { 30_000 }, "{response}");
    }
    for command in ["removePeer", "changePeers", "restRaftCluster", "resetPeers"] {
        let body = json!({"command": command, "value": "10.0.0.1:7848"});
        let response = send_json(&server, "POST", "/nacos/v1/core/ops/raft", &body).json();
        assert!(
            response["code"] == 500 && response["message"].as_str().unwrap().contains("standalone")
        );
    }
    for body in [json!([]), json!("x"), json!({"command": 1})] {
        let rejected = send_json(&server, "POST", "/nacos/v3/admin/core/ops/raft", &body);
        assert_eq!(rejected.status, 400, "{body}");
    }
}

#[test]
fn naming_metrics_include_client_counts_cpu_memory_and_load() {
    let server = shared_server();
    let persistent = "serviceName=numbers&ip=127.1.5.1&port=80&ephemeral=false";
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{persistent}"));
    let all = get_data(&server, "/nacos/v3/admin/ns/ops/metrics?onlyStatus=false");
    assert!(all["persistentIpPortClientCount"].as_u64().is_some_and(|count| count > 0), "{all}");
    for share in ["cpu", "mem"] {
        assert!(all[share].as_f64().is_some_and(|share| (0.0..=1.0).contains(&share)), "{all}");
    }
    assert!(all["load"].is_f64());
}

#[test]
fn console_api_manages_services_and_instances() {
    let server = shared_server();
    let name = "serviceName=of_the_console";
    send_ok(&server, "POST", &format!("/v3/console/ns/service?{name}&protectThreshold=0.5"));
    send_ok(
        &server,
        "POST",
        &format!("/nacos/v1/ns/instance?{name}&ip=127.1.6.1&port=80&ephemeral=false"),
    );
    let detail = get_data(&server, &format!("/v3/console/ns/service?{name}"));
    assert_eq!(detail["protectThreshold"], 0.5);
    let path =
        format!("/v3/console/ns/instance?{name}&ip=127.1.6.1&port=80&weight=3&enabled=false");
    send_ok(&server, "PUT", &path);
    for method in ["GET", "POST"] {
        let path = format!("/v3/console/ns/instance/list?{name}&pageNo=1&pageSize=10");
        let page = send_ok(&server, method, &path).json()["data"].take();
        assert_eq!((&page["totalCount"], &page["pageNumber"]), (&json!(1), &json!(1)));
        let host = &page["pageItems"][0];
        assert_eq!((&host["weight"], &host["enabled"]), (&json!(3.0), &json!(false)));
    }
    let list = get_data(&server, "/v3/console/ns/service/list?serviceNameParam=of_the_console");
    assert_eq!(list["totalCount"], 1);
    assert_eq!(
        get_data(&server, "/v3/console/ns/service/selector/types"),
        json!(["label", "none"])
    );
    let cluster = "clusterName=DEFAULT&checkPort=81&useInstancePort4Check=true";
    let none = "healthChecker=%7B%22type%22:%22NONE%22%7D";
    send_ok(&server, "PUT", &format!("/v3/console/ns/service/cluster?{name}&{cluster}&{none}"));
    let missing = http::send(&server, "GET", "/v3/console/ns/instance/list");
    assert_eq!(missing.status, 400);
}

#[test]
fn history_detail_shows_old_and_new_content() {
    let server = shared_server();
    let name = "dataId=sides&group=G&groupName=G&namespaceId=sides&tenant=sides";
    for content in ["one", "two", "three"] {
        send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?{name}&content={content}"));
    }
    send_ok(&server, "DELETE", &format!("/nacos/v1/cs/configs?{name}"));
    let page = get_data(&server, &format!("/nacos/v2/cs/history/list?{name}"));
    let ids: Vec<&str> = page["pageItems"]
        .as_array()
        .expect("rows")
        .iter()
        .map(|row| row["id"].as_str().expect("an id"))
        .collect();
    let sides = |nid: &str| {
        let row = get_data(&server, &format!("/nacos/v2/cs/history/detail?{name}&nid={nid}"));
        (row["opType"].clone(), row["originalContent"].clone(), row["updatedContent"].clone())
    };
    let op = |letter: &str| json!(format!("{letter:10}"));
    // Newest first: a removal, two updates, an insert.
    assert_eq!(sides(ids[0]), (op("D"), json!("three"), Value::Null));
    assert_eq!(sides(ids[1]), (op("U"), json!("two"), json!("three")));
    assert_eq!(sides(ids[2]), (op("U"), json!("one"), json!("two")));
    assert_eq!(sides(ids[3]), (op("I"), Value::Null, json!("one")));
    send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?{name}&content=four"));
    send_ok(&server, "POST", &format!("/nacos/v1/cs/configs?{name}&content=five"));
    let page = get_data(&server, &format!("/nacos/v2/cs/history/list?{name}"));
    let newest = page["pageItems"][0]["id"].as_str().expect("an id").to_owned();
    assert_eq!(sides(&newest), (op("U"), json!("four"), json!("five")), "the current content");
    let missing =
        http::send(&server, "GET", &format!("/nacos/v2/cs/history/detail?{name}&nid=999999999"));
    assert_eq!((missing.status, &missing.json()["data"]), (200, &Value::Null));
    assert_eq!(
        http::send(&server, "GET", &format!("/nacos/v2/cs/history/detail?{name}")).status,
        400
    );
}
