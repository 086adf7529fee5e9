//! Tests of the HTTP config admin API (`http-api.md` 2, 4, 5, 7; `config.md` 11, 12, 15, 19).

use crate::wire::config_files::{CONFIGS, publish_ok};
use crate::wire::config_http::{LONG_POLL, send_poll};
use crate::wire::support::*;
use nacre_client::{AckMode, Client, Profile};
use nacre_testkit::http::{Response, send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const ADMIN: &str = "/nacos/v3/admin/cs";

fn get_json(server: &Server, path: &str) -> Value {
    send_ok(server, "GET", path).json()
}

fn status_and_code(response: &Response) -> (u16, i64) {
    (response.status, response.json()["code"].as_i64().expect("a code"))
}

fn data_ids(page: &Value) -> Vec<&str> {
    let items = page["pageItems"].as_array().expect("items");
    items.iter().map(|item| item["dataId"].as_str().expect("a dataId")).collect()
}

/// The v1 request checks that, as in Nacos, a client that takes over a second is omitted.
#[test]
fn client_metrics_are_requested_and_merged() {
    const METRIC_REQUEST: &str = "ClientConfigMetricRequest";
    let server = shared_server();
    let profile =
        |module| Profile { client_ip: "203.0.113.7".into(), ..Profile::for_module(module) };
    let [one, other, naming] =
        ["config", "config", "naming"].map(|module| client_as(&server, profile(module)));
    for client in [&one, &other, &naming] {
        client.set_ack_mode(AckMode::Manual);
    }
    let respond = |client: &Client, metrics: Value| {
        let push = expect_push(client, METRIC_REQUEST);
        let request: Value = serde_json::from_slice(&push.body).expect("pushes are JSON");
        let response = json!({
            "resultCode": 200, "errorCode": 0, "success": true,
            "requestId": request["requestId"], "metrics": metrics,
        });
        let body = response.to_string();
        client.send_on_stream("ClientConfigMetricResponse", body.as_bytes()).expect("sent");
        request["metricsKeys"].clone()
    };
    let path = "metrics/ip?ip=203.0.113.7&dataId=d&groupName=G&namespaceId=n";
    std::thread::scope(|scope| {
        let response = scope.spawn(|| get_data(&server, &format!("{ADMIN}/{path}")));
        let keys = respond(&one, json!({"listenConfigSize": 3, "snapshotDir": "/x"}));
        let key = |kind: &str| json!({"type": kind, "key": "d+G+n"});
        assert_eq!(keys, json!([key("cacheData"), key("snapshotData")]));
        assert_eq!(respond(&other, json!({"clientVersion": "v"})), keys);
        let merged = json!({"listenConfigSize": 3, "snapshotDir": "/x", "clientVersion": "v"});
        assert_eq!(response.join().expect("answered"), merged);
    });
    std::thread::scope(|scope| {
        let path = "/nacos/v1/cs/metrics/current?ip=203.0.113.7";
        let response = scope.spawn(|| get_json(&server, path));
        assert_eq!(respond(&one, json!({"listenConfigSize": 4})), json!([]));
        assert_eq!(response.join().expect("answered"), json!({"listenConfigSize": 4}));
    });
    assert!(naming.drain_pushes().is_empty(), "naming clients are not queried");
    assert_eq!(get_data(&server, &format!("{ADMIN}/metrics/cluster?ip=203.0.113.8")), json!({}));
    assert_eq!(status_and_code(&send(&server, "GET", &format!("{ADMIN}/metrics/ip"))).0, 400);
}

/// Uses the queries sent by Python's `get_configs` and the Go SDK's `SearchConfig`.
#[test]
fn config_lists_are_searched_and_paged() {
    let server = shared_server();
    for number in 0..5 {
        let more = format!("type=yaml&config_tags=red,t{number}&appName=shop");
        publish_ok(&server, "lists", &format!("app-{number}"), &format!("c{number}"), &more);
    }
    publish_ok(&server, "lists", "other", "find+me", "");
    let v1 = |query: &str| get_json(&server, &format!("{CONFIGS}?tenant=lists&{query}"));
    let page = v1("search=blur&dataId=app-*&group=&pageNo=2&pageSize=2");
    assert_eq!(data_ids(&page), ["app-2", "app-3"]);
    let counts = ["totalCount", "pageNumber", "pagesAvailable"].map(|key| page[key].clone());
    assert_eq!(counts, [json!(5), json!(2), json!(3)]);
    let item = &page["pageItems"][0];
    assert_eq!((&item["content"], &item["tenant"]), (&json!("c2"), &json!("lists")));
    assert_eq!((&item["type"], &item["group"]), (&json!("yaml"), &json!("G")));
    assert!(item["id"].is_string());
    let paging = "pageNo=1&pageSize=10";
    let exact = v1(&format!("search=accurate&dataId=app-*&group=G&{paging}"));
    assert_eq!(data_ids(&exact), [""; 0]);
    let exact = v1(&format!("search=accurate&dataId=&group=&appName=shop&{paging}"));
    assert_eq!(data_ids(&exact).len(), 5);
    let tagged = v1(&format!("search=blur&dataId=&group=&config_tags=t1,t*4&{paging}"));
    assert_eq!(data_ids(&tagged), ["app-1", "app-4"]);
    let v3 = |query: &str| {
        let path = format!("{ADMIN}/config/list?namespaceId=lists&{query}");
        get_data(&server, &path)
    };
    let page = v3("dataId=app-1&group=G&groupName=G&search=accurate&pageNo=1&pageSize=10");
    let item = &page["pageItems"][0];
    assert_eq!((&item["groupName"], &item["namespaceId"]), (&json!("G"), &json!("lists")));
    assert_eq!(
        (item.get("content"), &item["md5"]),
        (None, &json!("a9f7e97965d6cf799a529102a973b8b9"))
    );
    assert_eq!(data_ids(&v3("configDetail=find")), ["other"]);
    assert_eq!(data_ids(&v3("type=text")), ["other"]);
    let path =
        "/nacos/v2/cs/config/searchDetail?tenant=lists&dataId=other&group=G&config_detail=me";
    let bare = get_json(&server, &format!("{path}&{paging}"));
    assert_eq!(data_ids(&bare), ["other"]);
    for (query, status) in [
        ("search=blur&dataId=&group=&pageNo=0&pageSize=1", 400),
        ("search=blur&dataId=&group=&pageNo=1&pageSize=x", 400),
        ("search=blur&dataId=&group=&pageNo=1", 400),
        ("search=blur&group=&pageNo=1&pageSize=1", 400),
    ] {
        assert_eq!(send(&server, "GET", &format!("{CONFIGS}?{query}")).status, status, "{query}");
    }
}

#[test]
fn config_details_are_returned_and_configs_are_deleted_by_id() {
    let server = shared_server();
    let more = "type=json&desc=about&use=u&effect=e&schema=s&config_tags=a,b&src_user=me";
    publish_ok(&server, "details", "d1", "%7B%7D", more);
    publish_ok(&server, "details", "d2", "two", "");
    let path = format!("{CONFIGS}?show=all&dataId=d1&group=G&tenant=details");
    let all = get_json(&server, &path);
    for (key, value) in [
        ("content", "{}"),
        ("desc", "about"),
        ("use", "u"),
        ("effect", "e"),
        ("schema", "s"),
        ("configTags", "a,b"),
        ("createUser", "me"),
        ("createIp", "127.0.0.1"),
        ("type", "json"),
    ] {
        assert_eq!(all[key], value, "{key}");
    }
    let absent = format!("{CONFIGS}?show=all&dataId=none&group=G&tenant=details");
    assert_eq!(send_ok(&server, "GET", &absent).text(), "");
    let path = format!("{CONFIGS}/catalog?dataId=d1&group=G&tenant=details");
    assert_eq!(get_json(&server, &path)["data"]["desc"], "about");
    for (prefix, batch) in [(ADMIN, "batch"), ("/v3/console/cs", "batchDelete")] {
        let path = format!("{prefix}/config?dataId=d1&groupName=G&namespaceId=details");
        publish_ok(&server, "details", "d1", "%7B%7D", more);
        let detail = get_data(&server, &path);
        let fields = ["content", "desc", "createUser", "type"].map(|key| detail[key].clone());
        assert_eq!(fields, [json!("{}"), json!("about"), json!("me"), json!("json")]);
        let id = detail["id"].as_str().expect("an id").to_owned();
        let removed =
            send_ok(&server, "DELETE", &format!("{prefix}/config/{batch}?ids={id},999999999"));
        assert_eq!(removed.json()["data"], true);
        match prefix {
            ADMIN => assert_eq!(status_and_code(&send(&server, "GET", &path)), (404, 20_004)),
            _ => assert_eq!(get_data(&server, &path), json!(null)),
        }
    }
    let page = format!("{ADMIN}/config/list?namespaceId=details");
    let id = get_data(&server, &page)["pageItems"][0]["id"].as_str().expect("an id").to_owned();
    let removed = send_ok(&server, "DELETE", &format!("{CONFIGS}?delType=ids&ids={id}"));
    assert_eq!((&removed.json()["code"], &removed.json()["data"]), (&json!(200), &json!(true)));
    assert_eq!(get_data(&server, &page)["totalCount"], 0);
    let wrong = format!("{ADMIN}/config/batch?ids=1,x");
    assert_eq!(status_and_code(&send(&server, "DELETE", &wrong)), (400, 20_002));
    let published = format!("{ADMIN}/config?dataId=d3&groupName=G&namespaceId=details&content=x");
    assert_eq!(send_ok(&server, "POST", &published).json()["data"], true);
    assert_eq!(send_ok(&server, "DELETE", &published).json()["data"], true);
    let group = format!("{ADMIN}/config?dataId=d3&content=x");
    assert_eq!(status_and_code(&send(&server, "POST", &group)), (400, 10_000));
}

#[test]
fn beta_releases_can_be_read_and_stopped() {
    let server = shared_server();
    publish_ok(&server, "betas", "b", "for+all", "");
    let name = "dataId=b&group=G&groupName=G&tenant=betas&namespaceId=betas";
    let beta = format!("{CONFIGS}?{name}&content=for+you");
    let none = get_json(&server, &format!("{CONFIGS}?beta=true&{name}"));
    assert_eq!((&none["message"], &none["data"]), (&json!("query beta ok"), &Value::Null));
    assert_eq!(
        status_and_code(&send(&server, "GET", &format!("{ADMIN}/config/beta?{name}"))),
        (404, 20_004)
    );
    for _ in 0..2 {
        let response = send_with(&server, "POST", &beta, "betaIps: 10.0.0.1\r\n", b"");
        assert_eq!(response.text(), "true");
        let detail = get_json(&server, &format!("{CONFIGS}?beta=true&{name}"))["data"].clone();
        assert_eq!(
            (&detail["betaIps"], &detail["content"]),
            (&json!("10.0.0.1"), &json!("for you"))
        );
        let detail = get_data(&server, &format!("{ADMIN}/config/beta?{name}"));
        assert_eq!(detail["grayName"], "beta");
        let rule: Value = serde_json::from_str(detail["grayRule"].as_str().expect("text")).unwrap();
        let expected = json!({"type": "beta", "version": "1.0.0", "expr": "10.0.0.1",
                              "priority": 2_147_483_647});
        assert_eq!(rule, expected);
        let stopped = send_ok(&server, "DELETE", &format!("{CONFIGS}?beta=true&{name}")).json();
        assert_eq!((&stopped["message"], &stopped["data"]), (&json!("stop beta ok"), &json!(true)));
        let stopped = send_ok(&server, "DELETE", &format!("{ADMIN}/config/beta?{name}")).json();
        assert_eq!(stopped["data"], true, "stopping an absent beta succeeds");
    }
    // Only the listed address sees the beta; the gRPC client reports its own address.
    let response = send_with(&server, "POST", &beta, "betaIps: 10.0.0.1\r\n", b"");
    assert_eq!(response.text(), "true");
    for (ip, content) in [("10.0.0.1", "for you"), ("10.0.0.2", "for all")] {
        let profile = Profile { client_ip: ip.to_owned(), ..Profile::for_module("config") };
        let body = json!({"dataId": "b", "group": "G", "tenant": "betas"});
        let client = client_as(&server, profile);
        let found = call(&client, "ConfigQueryRequest", &body).json().expect("JSON");
        assert_eq!(found["content"], content);
    }
}

#[test]
fn history_records_previous_versions() {
    let server = shared_server();
    let namespace = "past";
    publish_ok(&server, namespace, "h", "one", "type=yaml&src_user=me");
    publish_ok(&server, namespace, "h", "two", "desc=second");
    let id =
        get_data(&server, &format!("{ADMIN}/config?dataId=h&groupName=G&namespaceId={namespace}"));
    let id = id["id"].as_str().expect("an id").to_owned();
    send_ok(&server, "DELETE", &format!("{CONFIGS}?dataId=h&group=G&tenant={namespace}"));
    publish_ok(&server, namespace, "other", "x", "");
    let name = format!("dataId=h&group=G&groupName=G&tenant={namespace}&namespaceId={namespace}");
    let v1 = "/nacos/v1/cs/history";
    let page = get_json(&server, &format!("{v1}?search=accurate&{name}"));
    let items = page["pageItems"].as_array().expect("rows");
    let ops: Vec<&str> = items.iter().map(|row| row["opType"].as_str().expect("text")).collect();
    assert_eq!(ops, ["D         ", "U         ", "I         "]);
    assert_eq!((&page["totalCount"], &page["pageItems"][0]["content"]), (&json!(3), &Value::Null));
    let row = |at: usize| {
        let nid = page["pageItems"][at]["id"].as_str().expect("an id");
        get_json(&server, &format!("{v1}?nid={nid}&{name}"))
    };
    let (removed, updated, inserted) = (row(0), row(1), row(2));
    let contents = [&removed, &updated, &inserted].map(|row| row["content"].clone());
    assert_eq!(contents, [json!("two"), json!("one"), json!("one")], "old, old and new content");
    assert_eq!((&inserted["srcUser"], &inserted["srcIp"]), (&json!("me"), &json!("127.0.0.1")));
    assert_eq!(
        (&inserted["publishType"], &inserted["tenant"]),
        (&json!("formal"), &json!(namespace))
    );
    assert!(inserted["createdTime"].as_str().is_some_and(|time| time.ends_with("+00:00")));
    let extra: Value = serde_json::from_str(updated["extInfo"].as_str().expect("text")).unwrap();
    assert_eq!((&extra["type"], extra.get("c_desc")), (&json!("yaml"), None));

    for api in ["/nacos/v2/cs/history", "/nacos/v3/admin/cs/history", "/v3/console/cs/history"] {
        let rows = get_data(&server, &format!("{api}/list?{name}&pageNo=2&pageSize=2"));
        assert_eq!((&rows["totalCount"], &rows["pagesAvailable"]), (&json!(3), &json!(2)));
        let nid = rows["pageItems"][0]["id"].as_str().expect("an id").to_owned();
        assert_eq!(get_data(&server, &format!("{api}?nid={nid}&{name}"))["content"], "one");
        let before = get_data(&server, &format!("{api}/previous?id={id}&{name}"));
        assert_eq!(before["content"], "two", "the newest row of that config's id");
        let missing = send(&server, "GET", &format!("{api}?nid=999999999&{name}"));
        let expected = if api.contains("/v2/") { (200, json!(0)) } else { (404, json!(20_004)) };
        assert_eq!((missing.status, missing.json()["code"].take()), expected);
        let others =
            format!("{api}?nid={nid}&dataId=other&group=G&groupName=G&namespaceId={namespace}");
        let others =
            send(&server, "GET", &others).text().replace(&format!("= {nid}"), "= 999999999");
        assert_eq!(others, missing.text(), "another config's row is reported as missing");
        let configs = get_data(&server, &format!("{api}/configs?namespaceId={namespace}"));
        assert_eq!(
            (configs[0]["dataId"].as_str(), configs.as_array().map(Vec::len)),
            (Some("other"), Some(1))
        );
    }
    let unknown = send(&server, "GET", &format!("{v1}?nid=999999999&{name}"));
    assert_eq!((unknown.status, unknown.text()), (200, ""));
    assert_eq!(send(&server, "GET", &format!("{v1}?nid=x&{name}")).status, 400);
    let configs = get_json(&server, &format!("{v1}/configs?tenant={namespace}"));
    assert_eq!((&configs[0]["dataId"], &configs[0]["content"]), (&json!("other"), &Value::Null));
    // A gray release has separate history rows, which include its rule.
    publish_ok(&server, namespace, "other", "tagged", "tag=t1");
    let other = format!("dataId=other&groupName=G&namespaceId={namespace}");
    let rows = get_data(&server, &format!("{ADMIN}/history/list?{other}"));
    assert_eq!(rows["pageItems"][0]["publishType"], "gray");
    let nid = rows["pageItems"][0]["id"].as_str().expect("an id").to_owned();
    let row = get_data(&server, &format!("{ADMIN}/history?nid={nid}&{other}"));
    assert_eq!(row["grayName"], "tag_t1");
    assert!(row["extInfo"].as_str().is_some_and(|text| text.contains("gray_rule")), "{row}");
}

/// Covers both checkpointed history rows and rows that are only in the log.
#[test]
fn history_survives_a_restart() {
    let mut server = Server::start();
    publish_ok(&server, "", "h", "one", "");
    publish_ok(&server, "", "h", "tagged", "tag=t1");
    publish_ok(&server, "", "h", "two", "");
    assert!(server.terminate().success());
    server.start_again();
    publish_ok(&server, "", "h", "three", "");
    let path = format!("{ADMIN}/history/list?dataId=h&groupName=G");
    let rows = get_data(&server, &path);
    let rows: Vec<String> = rows["pageItems"]
        .as_array()
        .expect("rows")
        .iter()
        .map(|row| row["id"].as_str().expect("an id").to_owned())
        .collect();
    let content = |nid: &String| {
        let path = format!("{ADMIN}/history?dataId=h&groupName=G&nid={nid}");
        get_data(&server, &path)["content"].as_str().expect("content").to_owned()
    };
    let contents: Vec<_> = rows.iter().map(content).collect();
    assert_eq!(
        contents,
        ["two", "one", "tagged", "one"],
        "an insert row shows the inserted content"
    );
}

#[test]
fn grpc_and_http_listeners_are_listed() {
    let server = shared_server();
    let profile = Profile { client_ip: "192.0.2.99".to_owned(), ..Profile::for_module("config") };
    let client = client_as(&server, profile);
    let md5 = "0cc175b9c0f1b6a831c399e269772661";
    publish_ok(&server, "", "who-listens", "a", "");
    let body = json!({"listen": true, "configListenContexts": [
        {"dataId": "who-listens", "group": "G", "tenant": "", "md5": md5}]});
    call(&client, "ConfigBatchListenRequest", &body);
    let mut pending = send_poll(&server, &format!("who-listens%02G%02{md5}%01"), LONG_POLL);
    let path = format!("{CONFIGS}/listener?dataId=who-listens&group=G");
    let expected = json!({"192.0.2.99": md5, "127.0.0.1": md5});
    until("both listeners", || get_json(&server, &path)["lisentersGroupkeyStatus"] == expected);
    assert_eq!(get_json(&server, &path)["collectStatus"], 200);
    for api in [&format!("{ADMIN}/config/listener"), "/v3/console/cs/config/listener"] {
        let listeners = get_data(&server, &format!("{api}?dataId=who-listens&groupName=G"));
        assert_eq!(
            (&listeners["queryType"], &listeners["listenersStatus"]),
            (&json!("config"), &expected)
        );
    }
    let path = "/nacos/v1/cs/listener?ip=192.0.2.99";
    assert_eq!(get_json(&server, path)["lisentersGroupkeyStatus"], json!({"who-listens+G": md5}));
    for api in [&format!("{ADMIN}/listener"), "/v3/console/cs/config/listener/ip"] {
        let listeners = get_data(&server, &format!("{api}?ip=192.0.2.99"));
        let expected = json!({"who-listens+G+public": md5});
        assert_eq!(
            (&listeners["queryType"], &listeners["listenersStatus"]),
            (&json!("ip"), &expected)
        );
        let other = get_data(&server, &format!("{api}?ip=192.0.2.99&namespaceId=elsewhere"));
        assert_eq!(other["listenersStatus"], json!({}));
    }
    send_ok(&server, "DELETE", &format!("{CONFIGS}?dataId=who-listens&group=G"));
    assert_eq!(pending.response().expect("a push").text(), "who-listens%02G%01\n");
}

#[test]
fn capacity_api_sets_and_returns_quotas() {
    let server = shared_server();
    publish_ok(&server, "quota", "q", "x", "");
    let path = "/nacos/v1/cs/capacity?tenant=quota";
    let capacity = get_json(&server, path)["data"].clone();
    let numbers = ["quota", "usage", "maxSize", "maxAggrCount", "maxAggrSize"];
    let values = |capacity: &Value| numbers.map(|name| capacity[name].as_i64().expect("a number"));
    assert_eq!(values(&capacity), [200, 1, 102_400, 10_000, 1_024]);
    assert_eq!(capacity["namespaceId"], "quota");
    let set = send_ok(&server, "POST", &format!("{path}&quota=7"));
    assert_eq!(set.json()["data"], true);
    let admin = format!("{ADMIN}/capacity?namespaceId=quota");
    assert_eq!(send_ok(&server, "POST", &format!("{admin}&maxSize=9")).json()["data"], true);
    assert_eq!(values(&get_data(&server, &admin)), [7, 1, 9, 10_000, 1_024]);
    let bare = format!("{ADMIN}/capacity");
    assert_eq!(status_and_code(&send(&server, "GET", &bare)), (400, 10_000));
    assert_eq!(status_and_code(&send(&server, "POST", &admin)), (400, 10_000));
    assert_eq!(
        status_and_code(&send(&server, "POST", &format!("{admin}&quota=-1"))),
        (400, 20_002)
    );
    assert_eq!(send(&server, "GET", "/nacos/v1/cs/capacity").status, 400);
    assert_eq!(get_json(&server, "/nacos/v1/cs/capacity?group=G")["data"]["groupName"], "G");
}

#[test]
fn exceeded_config_quota_returns_a_quota_error_code() {
    let limits = ["-D", "isCapacityLimitCheck=true", "-D", "defaultMaxSize=10"];
    let server = Server::start_with(&limits);
    let path = format!("{ADMIN}/config?dataId=d&groupName=G&content=");
    assert_eq!(send_ok(&server, "POST", &format!("{path}1234567890")).json()["data"], true);
    let over = send(&server, "POST", &format!("{path}12345678901"));
    assert_eq!(status_and_code(&over), (500, 5_034));
    let v1 = send(&server, "POST", &format!("{CONFIGS}?dataId=d&group=G&content=12345678901"));
    assert_eq!((v1.status, v1.text()), (500, "false"));
}

#[test]
fn namespaces_are_managed_through_http_api_v1_v2_and_v3() {
    let server = shared_server();
    let v1 = "/nacos/v1/console/namespaces";
    let create = format!("{v1}?customNamespaceId=space1&namespaceName=Space&namespaceDesc=d");
    assert_eq!(send_ok(&server, "POST", &create).text(), "true");
    assert_eq!(send_ok(&server, "POST", &create).text(), "false", "the namespace already exists");
    let invalid = format!("{v1}?customNamespaceId=a.b&namespaceName=n");
    assert_eq!(send_ok(&server, "POST", &invalid).text(), "false");
    publish_ok(&server, "space1", "d", "x", "");
    let expected = json!({"namespace": "space1", "namespaceShowName": "Space", "namespaceDesc": "d",
                          "quota": 200, "configCount": 1, "type": 1});
    assert_eq!(get_json(&server, &format!("{v1}?show=all&namespaceId=space1")), expected);
    let all = get_json(&server, v1);
    assert_eq!((&all["code"], &all["data"][0]["namespace"]), (&json!(200), &json!("public")));
    assert!(all["data"].as_array().expect("a list").contains(&expected));
    let exists = |id: &str| {
        let path = format!("{v1}?checkNamespaceIdExist=true&customNamespaceId={id}");
        send_ok(&server, "GET", &path).text().to_owned()
    };
    assert_eq!([exists("space1"), exists("none"), exists("")], ["true", "false", "false"]);
    let renamed = format!("{v1}?namespace=space1&namespaceShowName=New&namespaceDesc=");
    assert_eq!(send_ok(&server, "PUT", &renamed).text(), "true");
    let v2 = "/nacos/v2/console/namespace";
    assert_eq!(get_data(&server, &format!("{v2}?namespaceId=space1"))["namespaceShowName"], "New");
    assert_eq!(send_ok(&server, "DELETE", &format!("{v1}?namespaceId=space1")).text(), "true");
    assert_eq!(
        status_and_code(&send(&server, "GET", &format!("{v2}?namespaceId=space1"))),
        (404, 22_001)
    );
    let kept = send_ok(&server, "GET", &format!("{CONFIGS}?dataId=d&group=G&tenant=space1"));
    assert_eq!(kept.text(), "x", "deleting a namespace keeps its configs");

    for (api, key) in [
        (v2, "namespaceId"),
        ("/nacos/v3/admin/core/namespace", "namespaceId"),
        ("/v3/console/core/namespace", "customNamespaceId"),
    ] {
        let target = |id: &str| format!("{api}?{key}={id}&namespaceId={id}&namespaceName=N");
        assert_eq!(send_ok(&server, "POST", &target("space2")).json()["data"], true, "{api}");
        assert_eq!(status_and_code(&send(&server, "POST", &target("space2"))), (400, 22_002));
        assert_eq!(status_and_code(&send(&server, "POST", &target("a%20b"))), (400, 22_000));
        assert_eq!(send_ok(&server, "PUT", &target("space2")).json()["data"], true);
        assert_eq!(status_and_code(&send(&server, "PUT", &target("space3"))), (404, 22_001));
        let list = get_data(&server, &format!("{api}/list"));
        assert!(list.as_array().expect("a list").iter().any(|one| one["namespace"] == "space2"));
        assert_eq!(
            send_ok(&server, "DELETE", &format!("{api}?namespaceId=space2")).json()["data"],
            true
        );
        assert_eq!(
            status_and_code(&send(&server, "POST", &format!("{api}?{key}=x"))),
            (400, 10_000)
        );
    }
    let before = get_data(&server, &format!("{v2}/list")).as_array().map(Vec::len);
    assert_eq!(
        send_ok(&server, "POST", &format!("{v1}?customNamespaceId=&namespaceName=made")).text(),
        "true"
    );
    let list = get_data(&server, &format!("{v2}/list"));
    assert_eq!(list.as_array().map(Vec::len), before.map(|count| count + 1));
    let check = "/nacos/v3/admin/core/namespace/check?namespaceId=";
    assert_eq!(get_data(&server, &format!("{check}public")), 1);
    assert_eq!(get_data(&server, &format!("{check}none")), 0);
    let exist = "/v3/console/core/namespace/exist?customNamespaceId=";
    assert_eq!(get_data(&server, &format!("{exist}public")), true);
    assert_eq!(get_data(&server, exist), false);
}

/// Needs its own server, because the switches apply to all clients.
#[test]
fn switch_config_published_over_grpc_shortens_long_polls() {
    let server = Server::start();
    let client = config_client(&server);
    let body = json!({"dataId": "com.alibaba.nacos.meta.switch", "group": "DEFAULT_GROUP",
                      "tenant": "", "content": "MIN_LONG_POOLING_TIMEOUT=100\nfixedDelayTime=0"});
    assert_eq!(
        call(&client, "ConfigPublishRequest", &body).json().expect("JSON")["resultCode"],
        200
    );
    let poll = "Listening-Configs=quiet%02G%02%01";
    let lines = "Long-Pulling-Timeout: 1\r\ncontent-type: application/x-www-form-urlencoded\r\n";
    let started_at = std::time::Instant::now();
    let path = format!("{CONFIGS}/listener");
    let response = send_with(&server, "POST", &path, lines, poll.as_bytes());
    assert_eq!((response.status, response.text()), (200, ""));
    // Without the published switch config, the long poll would be held for ten seconds.
    assert!(started_at.elapsed() < std::time::Duration::from_secs(9), "{:?}", started_at.elapsed());
    let path = "/nacos/v1/cs/configs?dataId=com.alibaba.nacos.meta.switch&group=DEFAULT_GROUP";
    assert_eq!(send_ok(&server, "DELETE", path).text(), "true");
}

#[test]
fn compatibility_switches_disable_admin_routes_but_not_sdk_routes() {
    let off = ["admin", "console"]
        .map(|scope| format!("nacos.core.api.compatibility.{scope}.enabled=false"));
    let server = Server::start_with(&["-D", &off[0], "-D", &off[1]]);
    publish_ok(&server, "", "d", "x", "");
    let get =
        |query: &str| send(&server, "GET", &format!("{CONFIGS}?dataId=d&group=G{query}")).status;
    assert_eq!(get(""), 200);
    for query in ["&show=all", "&beta=true", "&search=accurate&pageNo=1&pageSize=1"] {
        assert_eq!(get(query), 410, "{query}");
    }
    let delete = |query: &str| send(&server, "DELETE", &format!("{CONFIGS}?{query}")).status;
    assert_eq!(delete("delType=ids&ids=1"), 410);
    assert_eq!(delete("beta=true&dataId=d&group=G"), 410);
    for path in ["/nacos/v2/cs/config?dataId=d&group=G", "/nacos/v1/cs/capacity?group=G"] {
        assert_eq!(send(&server, "GET", path).status, 410, "{path}");
    }
    let client = send_ok(&server, "GET", "/nacos/v3/client/cs/config?dataId=d&groupName=G");
    assert_eq!(client.json()["data"]["content"], "x");
}
