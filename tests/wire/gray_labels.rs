//! Named gray releases with label rules (`config.md` 8).

use crate::wire::support::*;
use nacre_client::{Client, Profile};
use nacre_testkit::http::{FORM, Response, send, send_ok, send_with};
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::{data_dir, run_tool, scratch_dir};
use nacre_testkit::values::url_encode;
use serde_json::{Value, json};

const GRAY: &str = "/nacos/v3/admin/cs/config/gray?groupName=g";

fn publish_formal(server: &Server, data_id: &str) {
    let target = "/nacos/v3/admin/cs/config?groupName=g&content=formal&type=yaml";
    send_ok(server, "POST", &format!("{target}&dataId={data_id}"));
}

/// Publishes a gray release with a label rule, using `name` as its content too.
fn publish_gray(server: &Server, data_id: &str, name: &str, rule: &str, priority: i32) -> Response {
    let rule =
        format!("grayVersion=1.1.0&grayRuleExp={}&grayPriority={priority}", url_encode(rule));
    send(server, "POST", &format!("{GRAY}&dataId={data_id}&grayName={name}&content={name}&{rule}"))
}

fn labelled_client(server: &Server, labels: &[(&str, &str)]) -> Client {
    let mut profile = Profile::for_module("config");
    profile.labels.extend(labels.iter().map(|(key, value)| (key.to_string(), value.to_string())));
    client_as(server, profile)
}

fn query(client: &Client, data_id: &str) -> Value {
    call(client, "ConfigQueryRequest", &json!({"dataId": data_id, "group": "g"})).json().unwrap()
}

/// Listens to the config, and returns whether `md5` is outdated.
fn listen_reports_change(client: &Client, data_id: &str, md5: &Value) -> bool {
    let context = json!({"dataId": data_id, "group": "g", "md5": md5});
    let request = json!({"listen": true, "configListenContexts": [context]});
    call(client, "ConfigBatchListenRequest", &request).json().unwrap()["changedConfigs"]
        != json!([])
}

#[test]
fn gray_release_reaches_listeners_with_matching_labels() {
    let (server, id) = (shared_server(), "gray-listeners");
    let north = labelled_client(&server, &[("app_zone", "north")]);
    // Only labels with the `app_` prefix are matched, so the plain `zone` label is ignored.
    let south = labelled_client(&server, &[("app_zone", "south"), ("zone", "north")]);
    publish_formal(&server, id);
    let formal = query(&north, id)["md5"].clone();
    assert!(!listen_reports_change(&north, id, &formal));

    assert_eq!(publish_gray(&server, id, "north", "zone=north", 0).json()["data"], true);
    expect_push(&north, "ConfigChangeNotifyRequest");
    assert!(
        listen_reports_change(&north, id, &formal) && !listen_reports_change(&south, id, &formal)
    );
    let up_to_date = || {
        let path = format!("/nacos/v3/console/cs/config/delivery?groupName=g&dataId={id}");
        send_ok(&server, "GET", &path).json()["data"]["haveNewest"].take()
    };
    assert_eq!(up_to_date(), 1, "the matching client still has the formal content");
    let gray = query(&north, id);
    let fields = ["content", "contentType", "beta", "tag"].map(|key| gray[key].clone());
    assert_eq!(fields, [json!("north"), json!("yaml"), json!(false), Value::Null]);
    assert!(!listen_reports_change(&north, id, &gray["md5"]));

    // Changing only the gray rule moves the gray content from one client to the other.
    assert_eq!(publish_gray(&server, id, "north", "zone=south", 0).status, 200);
    assert_eq!(up_to_date(), 0, "each client has the content of the other");
    expect_push(&south, "ConfigChangeNotifyRequest");
    assert_eq!(query(&south, id)["content"], "north");
    assert_eq!(query(&north, id)["content"], "formal");
    assert_eq!(up_to_date(), 2);

    send_ok(&server, "DELETE", &format!("{GRAY}&dataId={id}&grayName=north"));
    expect_push(&south, "ConfigChangeNotifyRequest");
    assert_eq!(query(&south, id)["content"], "formal");
    let history = format!("/nacos/v3/admin/cs/history/list?groupName=g&dataId={id}");
    let history = send_ok(&server, "GET", &history).json();
    let rows = history["data"]["pageItems"].as_array().unwrap();
    assert_eq!(rows.iter().filter(|row| row["publishType"] == "gray").count(), 3, "{history}");
}

#[test]
fn matching_gray_release_with_the_highest_priority_wins() {
    let (server, id) = (shared_server(), "gray-priorities");
    publish_formal(&server, id);
    for (name, rule, priority) in [
        ("low", "zone=north,south", -5),
        ("b", "zone=north && tier=web || AppName=shop", 1),
        ("a", "canary=true", 1),
        ("local", "ClientIp=127.0.0.1 && Vipserver-Tag=t", 9),
    ] {
        assert_eq!(publish_gray(&server, id, name, rule, priority).status, 200);
    }
    let cases: [(&[(&str, &str)], &str); 6] = [
        (&[], "formal"),
        (&[("app_zone", "north")], "low"),
        (&[("app_zone", "north"), ("app_tier", "web")], "b"),
        (&[("AppName", "shop")], "b"),
        (&[("app_AppName", "shop")], "formal"),
        (&[("AppName", "shop"), ("app_canary", "true")], "a"),
    ];
    for (labels, expected) in cases {
        assert_eq!(query(&labelled_client(&server, labels), id)["content"], expected, "{labels:?}");
    }
    let target = format!("/nacos/v1/cs/configs?group=g&dataId={id}");
    assert_eq!(send_ok(&server, "GET", &target).text(), "formal");
    let tagged = send_with(&server, "GET", &target, "Vipserver-Tag: t\r\n", b"");
    assert_eq!((tagged.text(), tagged.header("tag")), ("local", None));
}

#[test]
fn invalid_gray_requests_return_nacos_error_codes() {
    let server = shared_server();
    let long_name = format!("grayName={}&grayVersion=1.0.0&grayRuleExp=a%3Db", "n".repeat(129));
    let long_rule = format!("grayName=n&grayVersion=1.0.0&grayRuleExp=a%3D{}", "b".repeat(65_534));
    let priority =
        |value| format!("grayName=n&grayVersion=1.0.0&grayRuleExp=a%3Db&grayPriority={value}");
    for (form, code, text) in [
        ("grayVersion=1.0.0&grayRuleExp=a%3Db", 10_000, "grayName"),
        ("grayName=n&grayVersion=1.0.0", 10_000, "grayRuleExp"),
        ("grayName=n&grayRuleExp=a%3Db", 10_000, "grayVersion"),
        ("grayName=a+b&grayVersion=1.0.0&grayRuleExp=a%3Db", 20_002, "grayName"),
        (&long_name, 20_002, "grayName"),
        ("grayName=beta&grayVersion=1.0.0&grayRuleExp=a%3Db", 20_002, "reserved"),
        ("grayName=tag_t&grayVersion=1.0.0&grayRuleExp=a%3Db", 20_002, "reserved"),
        (&priority(i32::MAX), 20_002, "reserved for grayType beta"),
        (&priority(i32::MAX - 1), 20_002, "reserved for grayType tag"),
        (&long_rule, 20_011, "longer than"),
        ("grayName=n&grayVersion=2.0.0&grayRuleExp=a%3Db", 20_012, "tagv2 1.1.0"),
        ("grayName=n&grayVersion=1.0.0&grayRuleExp=a%3Db&grayType=x", 20_012, "grayType"),
        ("grayName=n&grayVersion=1.0.0&grayRuleExp=a", 20_011, "key=value"),
        ("grayName=n&grayVersion=1.0.0&grayRuleExp=a%3Db%26%26c%3Dd", 20_011, "1.1.0"),
        ("grayName=n&grayVersion=1.0.0&grayRuleExp=a%3Db&grayMatchRuleExp=a", 20_011, "key=value"),
    ] {
        let target = format!("{GRAY}&dataId=gray-invalid&content=x");
        let response = send_with(&server, "POST", &target, FORM, form.as_bytes());
        assert_eq!((response.status, &response.json()["code"]), (400, &json!(code)), "{text}");
        assert!(response.text().contains(text), "{response:?}");
    }
    let absent = send(&server, "GET", &format!("{GRAY}&dataId=gray-invalid&grayName=n"));
    assert_eq!((absent.status, &absent.json()["code"]), (404, &json!(20_004)));
}

#[test]
fn gray_releases_are_limited_and_removed_by_exact_name() {
    let server = Server::start_with(&["-D", "nacos.config.gray.version.max.count=2"]);
    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=d&group=g&content=tagged&tag=t");
    let name = "longer_than_the_limit_for_a_tag";
    assert_eq!(publish_gray(&server, "d", name, "a=1", 0).status, 200);
    assert_eq!(publish_gray(&server, "d", "third", "a=1", 0).json()["code"], 20_010);
    assert_eq!(publish_gray(&server, "d", name, "a=2", 0).status, 200);
    for name in ["t", name] {
        send_ok(&server, "DELETE", &format!("{GRAY}&dataId=d&grayName={name}"));
    }
    send_ok(&server, "GET", &format!("{GRAY}&dataId=d&grayName=tag_t"));
    assert_eq!(publish_gray(&server, "d", "third", "a=1", 0).status, 200);
}

#[test]
fn gray_release_survives_config_deletion_and_appears_in_history() {
    let server = Server::start();
    publish_formal(&server, "d");
    assert_eq!(publish_gray(&server, "d", "north", "zone=north", 0).status, 200);
    send_ok(&server, "DELETE", "/nacos/v3/admin/cs/config?groupName=g&dataId=d");
    let client = labelled_client(&server, &[("app_zone", "north")]);
    assert_eq!(query(&client, "d")["content"], "north");
    let history = "/nacos/v1/cs/history?search=accurate&dataId=d&group=g";
    assert!(send_ok(&server, "GET", history).text().contains(r#""grayName":"north""#));
    send_ok(&server, "DELETE", &format!("{GRAY}&dataId=d&grayName=north"));
    assert_eq!(query(&client, "d")["errorCode"], 300);
}

#[test]
fn gray_release_survives_a_restart_and_a_restore() {
    let mut server = Server::start();
    assert_eq!(publish_gray(&server, "d", "north", "zone=north||a=b", 3).status, 200);
    let directory = scratch_dir("gray");
    let backup = directory.path().join("backup");
    run_tool(&data_dir(&server), &["backup", backup.to_str().unwrap()]).expect_ok();
    server.kill_and_restart();
    let home = Directory::new("gray-restored");
    run_tool(&home.path().join("data"), &["restore", backup.to_str().unwrap()]).expect_ok();
    for server in [server, Server::start_in(home, &[], &[])] {
        let found = send_ok(&server, "GET", &format!("{GRAY}&dataId=d&grayName=north")).json();
        let rule: Value =
            serde_json::from_str(found["data"]["grayRule"].as_str().unwrap()).unwrap();
        let expected =
            json!({"type": "tagv2", "version": "1.1.0", "expr": "zone=north||a=b", "priority": 3});
        assert_eq!(rule, expected);
        assert_eq!(query(&labelled_client(&server, &[("app_a", "b")]), "d")["content"], "north");
    }
}

#[test]
fn console_api_lists_and_changes_gray_releases() {
    let (server, id) = (shared_server(), "gray-console");
    publish_formal(&server, id);
    let target = |path: &str| format!("/nacos/v3/console/cs/config{path}?groupName=g&dataId={id}");
    let get = |target: &str| send_ok(&server, "GET", target).json()["data"].clone();
    let release = format!("{}&grayName=north", target("/gray"));
    send_ok(
        &server,
        "POST",
        &format!("{release}&content=gray&grayVersion=1.1.0&grayRuleExp=a%3Db"),
    );
    assert_eq!(get(&release)["content"], "gray");
    assert_eq!(get(&target(""))["grayNames"], json!(["north"]));
    assert_eq!(get(&target("/list"))["pageItems"][0]["grayCount"], 1);
    send_ok(&server, "DELETE", &release);
    assert_eq!(get(&target(""))["grayNames"], json!([]));
}
