//! Console routes for config reviews, searches, comparisons and deletions, authorized per config.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_testkit::agent::send_signal;
use nacre_testkit::server::Server;
use rustix::process::Signal;
use serde_json::{Value, json};

const ROUTE_PREFIX: &str = "/nacos/v3/console/nacre";

fn encode_form(values: &[(&str, &str)]) -> String {
    let encoded = |text: &str| text.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
    let pair = |(name, value): &(&str, &str)| format!("{name}={}", encoded(value));
    values.iter().map(pair).collect::<Vec<_>>().join("&")
}

fn fetch_data(
    server: &Server,
    method: &str,
    path: &str,
    values: &[(&str, &str)],
    token: &str,
) -> Value {
    let (target, body) = match method {
        "POST" => (path.to_owned(), encode_form(values)),
        _ => (format!("{path}?{}", encode_form(values)), String::new()),
    };
    let response = crate::wire::auth::send(server, method, &target, &body, token);
    assert_eq!(response.status, 200, "{method} {path} {values:?}: {}", response.text());
    response.json()["data"].take()
}

/// Publishes a config of the group `G`, and returns its MD5.
fn publish(server: &Server, namespace: &str, data_id: &str, content: &str, token: &str) -> String {
    let name = [("namespaceId", namespace), ("groupName", "G"), ("dataId", data_id)];
    let values = [&name[..], &[("content", content), ("type", "yaml")]].concat();
    assert_eq!(fetch_data(server, "POST", "/nacos/v3/console/cs/config", &values, token), true);
    let config = fetch_data(server, "GET", "/nacos/v3/console/cs/config", &name, token);
    config["md5"].as_str().expect("an md5").to_owned()
}

fn review(server: &Server, data_id: &str, more: &[(&str, &str)]) -> Value {
    let name = [("namespaceId", "public"), ("groupName", "G"), ("dataId", data_id)];
    fetch_data(server, "POST", &format!("{ROUTE_PREFIX}/review"), &[&name[..], more].concat(), "")
}

#[test]
fn review_previews_the_effect_of_a_publish() {
    let server = shared_server();
    let first = publish(&server, "public", "reviewed", "a: 1\nb: 2\nc: 3\n", "");
    let mine = "a: 9\nb: 2\nc: 3\nc: 4\n";
    let sent = [("content", mine), ("type", "yaml"), ("baseMd5", &*first)];
    let result = review(&server, "reviewed", &sent);
    assert_eq!(result["now"]["md5"], *first);
    let problem = &result["problems"][0];
    assert_eq!((&problem["line"], &problem["column"]), (&json!(4), &json!(1)), "{problem}");
    assert_eq!((&result["changes"]["added"], &result["changes"]["cut"]), (&json!(2), &json!(1)));
    let cut =
        json!({"kind": "-", "before": 1, "after": null, "parts": ["a: ", "1"], "isOpen": false});
    assert_eq!(result["changes"]["hunks"][0][0], cut);
    assert_eq!((&result["merge"], &result["deleted"]), (&Value::Null, &Value::Null));

    // After a concurrent publish, edits merge unless they change the same line.
    publish(&server, "public", "reviewed", "a: 1\nb: 2\nc: 5\n", "");
    let merged = |content| {
        let sent = [("content", content), ("type", "yaml"), ("baseMd5", &*first)];
        review(&server, "reviewed", &sent)["merge"].take()
    };
    assert_eq!(merged("a: 9\nb: 2\nc: 3\n"), json!([{"text": "a: 9\nb: 2\nc: 5\n"}]));
    let conflict = json!([{"text": "a: 1\nb: 2\n"}, {"mine": "c: 4\n", "theirs": "c: 5\n"}]);
    assert_eq!(merged("a: 1\nb: 2\nc: 4\n"), conflict);

    let named = "/nacos/v3/console/cs/config?namespaceId=public&groupName=G&dataId=reviewed";
    nacre_testkit::http::send_ok(&server, "DELETE", named);
    let result = review(&server, "reviewed", &[("content", "a: 1\n"), ("baseMd5", &*first)]);
    assert_eq!((&result["now"], &result["merge"]), (&Value::Null, &Value::Null));
    assert_eq!(result["deleted"]["srcIp"], "127.0.0.1");
}

#[test]
fn gray_release_is_merged_with_later_publishes() {
    let server = shared_server();
    let name = [("namespaceId", "public"), ("groupName", "G"), ("dataId", "promoted")];
    let release = |content| {
        let values = [&name[..], &[("content", content), ("tag", "t")]].concat();
        fetch_data(&server, "POST", "/nacos/v3/console/cs/config", &values, "");
    };
    let merged = |content| {
        review(&server, "promoted", &[("content", content), ("grayName", "tag_t")])["merge"].take()
    };
    publish(&server, "public", "promoted", "a: 0\nb: 0\nc: 0\n", "");
    publish(&server, "public", "promoted", "a: 1\nb: 1\nc: 1\n", "");
    release("a: 1\nb: 1\nc: 2\n");
    assert_eq!(merged("a: 1\nb: 1\nc: 2\n"), json!([{"text": "a: 1\nb: 1\nc: 2\n"}]));
    publish(&server, "public", "promoted", "a: 5\nb: 1\nc: 1\n", "");
    publish(&server, "public", "promoted", "a: 5\nb: 5\nc: 1\n", "");
    // Editing the gray release does not change its merge base.
    release("a: 1\nb: 1\nc: 3\n");
    assert_eq!(merged("a: 1\nb: 1\nc: 3\n"), json!([{"text": "a: 5\nb: 5\nc: 3\n"}]));
    assert_eq!(merged("a: 1\nb: 1\nc: 2\n"), Value::Null, "no longer the release's content");

    // The gray release includes a change that has since been rolled back in the main config.
    publish(&server, "public", "promoted", "a: 1\nb: 1\nc: 1\n", "");
    release("a: 5\nb: 1\nc: 3\n");
    let expected = json!([{"mine": "a: 5\n", "theirs": "a: 1\n"}, {"text": "b: 1\nc: 3\n"}]);
    assert_eq!(merged("a: 5\nb: 1\nc: 3\n"), expected);
    for number in 0..32 {
        publish(&server, "public", "promoted", &format!("a: 1{number}\nb: 1\nc: 1\n"), "");
    }
    let conflict = json!({"mine": "c: 3\n", "theirs": "c: 1\n"});
    assert_eq!(merged("a: 5\nb: 1\nc: 3\n")[2], conflict, "too many versions to compare");
}

#[test]
fn merge_result_is_unaffected_by_process_pauses() {
    let server = Server::start();
    let text = |edited: &[usize]| -> String {
        (0..2_000).map(|at| format!("key{at}: {}\n", edited.contains(&at))).collect()
    };
    let base = publish(&server, "public", "long", &text(&[]), "");
    publish(&server, "public", "long", &text(&[10, 1_500]), "");
    let sent = [("content", &*text(&[500, 1_990])), ("baseMd5", &*base), ("type", "yaml")];
    let expected = review(&server, "long", &sent);
    assert_eq!(expected["merge"], json!([{"text": text(&[10, 500, 1_500, 1_990])}]));
    std::thread::scope(|scope| {
        let reviews = scope.spawn(|| [(); 3].map(|()| review(&server, "long", &sent)));
        // Pause and resume the server, as a container's CPU limit does.
        for _ in (0..30).take_while(|_| !reviews.is_finished()) {
            send_signal(server.pid(), Signal::STOP);
            std::thread::sleep(std::time::Duration::from_millis(30));
            send_signal(server.pid(), Signal::CONT);
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
        assert!(reviews.join().expect("the reviews").iter().all(|found| *found == expected));
    });
}

/// Creates the namespaces `here` and `there` with some configs, and a user who reads only `here`.
fn start_with_two_namespaces() -> (AuthServer, String) {
    let auth = AuthServer::start();
    for id in ["here", "there"] {
        let path = "/nacos/v3/console/core/namespace";
        auth.admin_ok("POST", path, &format!("customNamespaceId={id}&namespaceName={id}"));
    }
    for (namespace, data_id, content) in [
        ("here", "pay.yaml", "url: a\n  Deep: é url\n"),
        ("here", "same", "1"),
        ("here", "only-here", "1"),
        ("there", "pay.yaml", "url: b\n"),
        ("there", "same", "1"),
        ("there", "only-there", "1"),
    ] {
        publish(&auth.server, namespace, data_id, content, &auth.admin_token);
    }
    let service = "namespaceId=there&serviceName=pay-api";
    auth.admin_ok("POST", "/nacos/v3/console/ns/service", service);
    let reader = auth.create_user("reader", "here:*:*", "r");
    (auth, reader)
}

fn config_names(rows: &Value) -> Vec<String> {
    let text = |row: &Value, key: &str| row[key].as_str().unwrap_or_default().to_owned();
    let rows = rows.as_array().expect("rows").iter();
    rows.map(|row| format!("{}/{}", text(row, "namespaceId"), text(row, "dataId"))).collect()
}

#[test]
fn search_covers_only_readable_configs() {
    let (auth, reader) = start_with_two_namespaces();
    let find = |values: &[(&str, &str)], token: &str| {
        fetch_data(&auth.server, "GET", &format!("{ROUTE_PREFIX}/find"), values, token)
    };
    let all = find(&[("text", "PAY")], &auth.admin_token);
    assert_eq!(config_names(&all["configs"]), ["here/pay.yaml", "there/pay.yaml"]);
    assert_eq!(all["services"][0]["serviceName"], "pay-api");
    let readable = find(&[("text", "pay")], &reader);
    assert_eq!(
        (config_names(&readable["configs"]), &readable["services"]),
        (vec!["here/pay.yaml".into()], &json!([]))
    );

    let there = find(&[("text", "pay"), ("namespaceId", "there")], &auth.admin_token);
    assert_eq!(
        (config_names(&there["configs"]), &there["total"]),
        (vec!["there/pay.yaml".into()], &json!(3))
    );

    let first = find(&[("text", "only"), ("pageSize", "1")], &auth.admin_token);
    assert_eq!(config_names(&first["configs"]), ["here/only-here"]);
    let next = first["next"].as_str().expect("a next page");
    let second = find(&[("text", "only"), ("from", next)], &auth.admin_token);
    assert_eq!(
        (config_names(&second["configs"]), &second["next"]),
        (vec!["there/only-there".into()], &Value::Null)
    );
    let found = find(&[("text", "É URL"), ("contents", "true")], &auth.admin_token);
    assert_eq!(found["configs"], json!([]), "case folding is ASCII-only");
    let found = find(&[("text", "é URL"), ("contents", "true")], &reader);
    let hit = &found["configs"][0];
    assert_eq!((&hit["line"], &hit["column"], &hit["places"]), (&json!(2), &json!(9), &json!(1)));
    assert_eq!(hit["text"], "  Deep: é url");
}

#[test]
fn namespace_comparison_lists_differing_configs() {
    let (auth, reader) = start_with_two_namespaces();
    let path = format!("{ROUTE_PREFIX}/compare");
    let sides = [("namespaceId", "here"), ("with", "there")];
    let state = |row: &Value| {
        let exists = |side: &str| row[side]["md5"].is_string();
        (row["dataId"].as_str().expect("a name").to_owned(), exists("here"), exists("there"))
    };
    let mut from = String::new();
    let (mut found, mut same) = (Vec::new(), 0);
    loop {
        let values = [&sides[..], &[("pageSize", "1"), ("from", &*from)]].concat();
        let part = fetch_data(&auth.server, "GET", &path, &values, &auth.admin_token);
        found.extend(part["items"].as_array().expect("rows").iter().map(state));
        same += part["same"].as_u64().expect("a number");
        match part["next"].as_str() {
            Some(next) => from = next.to_owned(),
            None => break,
        }
    }
    let expected =
        [("only-here", true, false), ("only-there", false, true), ("pay.yaml", true, true)];
    assert_eq!(found, expected.map(|(name, here, there)| (name.to_owned(), here, there)));
    assert_eq!(same, 1);
    let rejected = auth.send("GET", &format!("{path}?{}", encode_form(&sides)), "", &reader);
    assert_eq!(rejected.status, 403, "{}", rejected.text());
    let rejected = auth.send(
        "POST",
        &format!("{ROUTE_PREFIX}/review"),
        "namespaceId=there&groupName=G&dataId=same&content=1",
        &reader,
    );
    assert_eq!(rejected.status, 403, "a review requires read permission");
}

#[test]
fn deleted_config_is_listed_until_it_is_recreated() {
    let server = Server::start();
    for name in ["one", "two"] {
        publish(&server, "public", name, "kept", "");
        let named = "/nacos/v3/console/cs/config?namespaceId=public&groupName=G&dataId=";
        nacre_testkit::http::send_ok(&server, "DELETE", &format!("{named}{name}"));
    }
    let deleted = || {
        let values = [("namespaceId", "public"), ("opType", "D")];
        fetch_data(&server, "GET", "/nacos/v3/console/cs/history/recent", &values, "")
    };
    assert_eq!(config_names(&deleted()), ["public/two", "public/one"]);
    let nid = deleted()[1]["id"].as_str().expect("a number").to_owned();
    let values = [("groupName", "G"), ("dataId", "one"), ("nid", &*nid)];
    let detail = fetch_data(&server, "GET", "/nacos/v3/console/cs/history/detail", &values, "");
    assert_eq!(
        (&detail["originalContent"], &detail["updatedContent"]),
        (&json!("kept"), &Value::Null)
    );
    publish(&server, "public", "one", "again", "");
    assert_eq!(config_names(&deleted()), ["public/two"]);
}

#[test]
fn reviewed_content_is_limited_to_one_mib() {
    let server = shared_server();
    let longest = "x".repeat(1024 * 1024);
    let found = review(&server, "long", &[("content", &longest), ("before", &longest)]);
    assert_eq!(found["changes"]["added"], 0, "{found}");
    let longer = format!("{longest}x");
    for values in
        [[("content", &longer), ("before", &longest)], [("content", &longest), ("before", &longer)]]
    {
        let body = encode_form(&values.map(|(name, text)| (name, text.as_str())));
        let target = format!("{ROUTE_PREFIX}/review?namespaceId=public&groupName=G&dataId=long");
        let response = crate::wire::auth::send(&server, "POST", &target, &body, "");
        assert_eq!(response.status, 400, "{}", response.text());
        let said = response.text();
        assert!(said.contains("has 1048577 bytes; the limit for a review is 1048576"), "{said}");
    }
}

#[test]
fn config_filters_are_case_sensitive_unless_ignore_case_is_set() {
    let server = Server::start();
    let config = [("groupName", "Shop"), ("dataId", "OrderQuery.yaml"), ("content", "Pool: 1")];
    let values = [&config[..], &[("appName", "Orders"), ("configTags", "EU,hot")]].concat();
    fetch_data(&server, "POST", "/nacos/v3/console/cs/config", &values, "");
    publish(&server, "public", "other", "x", "");
    for filter in [
        &[("dataId", "*orderquery*")][..],
        &[("dataId", "ORDER*")],
        &[("dataId", "orderquery.YAML"), ("groupName", "Shop")],
        &[("groupName", "shop")],
        &[("appName", "orders")],
        &[("configTags", "eu")],
        &[("configDetail", "POOL")],
    ] {
        let search = |ignore_case| {
            let values = [filter, &[("search", "blur"), ("ignoreCase", ignore_case)]].concat();
            config_names(
                &fetch_data(&server, "GET", "/nacos/v3/console/cs/config/list", &values, "")["pageItems"],
            )
        };
        assert_eq!(search("true"), ["public/OrderQuery.yaml"], "{filter:?}");
        assert_eq!(search("false"), [""; 0], "{filter:?}");
    }
}

#[test]
fn gray_releases_of_deleted_configs_are_listed() {
    const CONFIG: &str = "/nacos/v3/console/cs/config";
    let (auth, reader) = start_with_two_namespaces();
    for name in ["here&dataId=same", "here&dataId=pay.yaml", "there&dataId=same"] {
        auth.admin_ok("POST", CONFIG, &format!("namespaceId={name}&groupName=G&content=x&tag=t"));
    }
    for name in ["here&dataId=same", "there&dataId=same"] {
        auth.admin_ok("DELETE", &format!("{CONFIG}?namespaceId={name}&groupName=G"), "");
    }
    let list = format!("{CONFIG}/list");
    let orphans = |more: &[(&str, &str)]| {
        let values = [&[("namespaceId", "here"), ("orphanedGrays", "true")], more].concat();
        fetch_data(&auth.server, "GET", &list, &values, &reader)["pageItems"].take()
    };
    let expected = json!([{ "groupName": "G", "dataId": "same", "grayNames": ["tag_t"] }]);
    assert_eq!(orphans(&[]), expected);
    assert_eq!(orphans(&[("groupName", "G"), ("dataId", "same")]), expected);
    assert_eq!(orphans(&[("groupName", "G"), ("dataId", "pay.yaml")]), json!([]));
    let other = format!("{list}?namespaceId=there&orphanedGrays=true");
    assert_eq!(auth.send("GET", &other, "", &reader).status, 403);
}

#[test]
fn ignoring_case_does_not_widen_a_permission() {
    let auth = AuthServer::start();
    for (group, data_id) in [("dev", "own"), ("DEV", "foreign")] {
        let config = format!("groupName={group}&dataId={data_id}&content=x");
        auth.admin_ok("POST", "/nacos/v3/console/cs/config", &config);
    }
    let reader = auth.create_user("reader", "public:dev:*", "r");
    for route in ["list", "export2"] {
        let target = format!("/nacos/v3/console/cs/config/{route}?groupName=dev&ignoreCase=true");
        let visible = |token| {
            let body = auth.send("GET", &target, "", token).body;
            ["own", "foreign"].map(|name| String::from_utf8_lossy(&body).contains(name))
        };
        assert_eq!(
            (visible(&reader), visible(&auth.admin_token)),
            ([true, false], [true, true]),
            "{route}"
        );
    }
}

#[test]
fn list_compare_and_export_include_only_readable_configs() {
    let auth = AuthServer::start();
    for config in [
        "groupName=team-b&dataId=own-2&type=json&appName=z",
        "groupName=team-a&dataId=own-3&type=yaml&appName=y",
        "groupName=TEAM-A&dataId=foreign",
        "groupName=team-c&dataId=own-1&type=text&appName=x",
    ] {
        auth.admin_ok("POST", "/nacos/v3/console/cs/config", &format!("{config}&content=1"));
    }
    let reader = auth.create_user("reader", "p*:team-*:*", "r");
    let get = |target: &str| auth.send("GET", &format!("{ROUTE_PREFIX}/{target}"), "", &reader);
    for (query, expected) in [
        ("groupName=TEAM*&ignoreCase=true", "231"),
        ("sort=dataId", "123"),
        ("sort=groupName", "321"),
        ("sort=type", "213"),
        ("sort=appName", "132"),
        ("sort=dataId&descending=true&pageSize=2&pageNo=2", "1"),
    ] {
        let page = get(&format!("configs?{query}")).json()["data"].take();
        let order = config_names(&page["pageItems"]).concat().replace("public/own-", "");
        assert_eq!((&*order, &page["totalCount"]), (expected, &json!(3)), "{query}");
    }
    let by_time = get("configs?sort=modifyTime").json();
    let rows = by_time["data"]["pageItems"].as_array().expect("rows");
    assert!(rows.is_sorted_by_key(|row| row["modifyTime"].as_u64().expect("a time")));
    assert_eq!(get("configs?sort=content").status, 400);
    assert_eq!(get("configs?namespaceId=other").status, 403);

    let path = format!("{ROUTE_PREFIX}/configs");
    let all = fetch_data(&auth.server, "GET", &path, &[], &auth.admin_token);
    let ids = [0, 1, 2, 3].map(|row| all["pageItems"][row]["id"].as_str().expect("an id"));
    let by_ids = format!("configs/export?ids={}", ids.join(","));
    for target in ["configs/export", by_ids.as_str(), "compare?with=prod"] {
        let body = get(target).body;
        let is_included = |name| String::from_utf8_lossy(&body).contains(name);
        assert_eq!(["own-1", "own-3", "foreign"].map(is_included), [true, true, false], "{target}");
    }
}
