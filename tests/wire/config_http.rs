//! Publishing, reading, polling and removing configs over HTTP (`http-api.md`, `config.md`).

use crate::wire::config_files::CONFIGS;
use crate::wire::support::*;
use nacre_client::Profile;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{Response, send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const FORM: &str = "content-type: application/x-www-form-urlencoded;charset=GBK\r\n";
const POLL: &str = "/nacos/v1/cs/configs/listener";
const SAMPLE_MD5: &str = "c32ab5951a0460cb3dd1724bdc4f00f2";

pub fn url_path(data_id: &str, more: &str) -> String {
    format!("{CONFIGS}?dataId={data_id}&group=G{more}")
}

/// Publishes as the Java SDK 1.4.8 does: all parameters in the body, with a trailing `&`.
fn publish(server: &Server, data_id: &str, content: &str, more: &str) -> Response {
    let body = format!("dataId={data_id}&content={}&group=G&{more}&", percent_encode(content));
    send_with(server, "POST", CONFIGS, FORM, body.as_bytes())
}

fn percent_encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn publish_ok(server: &Server, data_id: &str, content: &str) {
    let response = publish(server, data_id, content, "");
    assert_eq!((response.status, response.text()), (200, "true"));
}

fn get_config_content(server: &Server, data_id: &str) -> Option<String> {
    let response = send(server, "GET", &url_path(data_id, ""));
    match response.status {
        200 => Some(response.text().to_owned()),
        404 => None,
        _ => panic!("{response:?}"),
    }
}

/// An encoded record of `Listening-Configs`; `tenant` includes its separator, or is empty.
fn poll_record(data_id: &str, md5: &str, tenant: &str) -> String {
    format!("{data_id}%02G%02{md5}{tenant}%01")
}

pub fn send_poll(server: &Server, records: &str, headers: &str) -> RawConnection {
    let mut http = RawConnection::connect(server);
    let body = format!("Listening-Configs={records}&");
    http.send_request("POST", POLL, &format!("{FORM}{headers}"), body.as_bytes());
    http
}

pub const LONG_POLL: &str = "Long-Pulling-Timeout: 30000\r\n";
pub const LONG_POLLS_GAUGE: &str = "nacre_config_long_polls";

fn poll_once(server: &Server, records: &str, headers: &str) -> Response {
    send_poll(server, records, headers).response().expect("a response")
}

#[test]
fn java_1_4_8_requests_publish_read_and_remove_a_config() {
    let server = shared_server();
    let missing = send(&server, "GET", &url_path("http_life", ""));
    assert_eq!((missing.status, missing.text()), (404, "config data not exist\n"));
    let response = publish(&server, "http_life", "a: v1 \u{e9}\n", "type=yaml&appName=&tenant=");
    assert_eq!((response.status, response.text()), (200, "true"));
    let found = send_ok(&server, "GET", &url_path("http_life", "&tenant="));
    assert_eq!(found.text(), "a: v1 \u{e9}\n");
    for (name, value) in [
        ("content-md5", SAMPLE_MD5),
        ("config-type", "yaml"),
        ("content-type", "text/plain;charset=UTF-8"),
        ("encrypted-data-key", ""),
        ("pragma", "no-cache"),
        ("expires", "Thu, 01 Jan 1970 00:00:00 GMT"),
    ] {
        assert_eq!(found.header(name).map(str::trim), Some(value), "{name}: {found:?}");
    }
    assert!(found.header("last-modified").is_some_and(|date| date.ends_with(" GMT")));
    assert_eq!(found.header("isbeta"), None);
    // A publish without a type resets it to text; with type JSON, the content type is JSON.
    publish_ok(&server, "http_life", "plain");
    let found = send_ok(&server, "GET", &url_path("http_life", ""));
    assert_eq!(found.header("config-type"), Some("text"));
    publish(&server, "http_life", "{}", "type=json");
    let found = send_ok(&server, "GET", &url_path("http_life", ""));
    assert_eq!(found.header("content-type"), Some("application/json;charset=UTF-8"));
    for _ in 0..2 {
        let removed = send_ok(&server, "DELETE", &url_path("http_life", ""));
        assert_eq!(removed.text(), "true", "deleting an absent config succeeds");
        assert_eq!(get_config_content(&server, "http_life"), None);
    }
}

/// Python sends all parameters in the query, without a body; npm sends blanks for missing values.
#[test]
fn python_and_npm_request_styles_are_accepted() {
    let server = shared_server();
    let path = url_path("http_ways", "&content=v1+%C3%A9");
    assert_eq!(send_ok(&server, "POST", &path).text(), "true");
    assert_eq!(get_config_content(&server, "http_ways").as_deref(), Some("v1 \u{e9}"));
    publish_ok(&server, "http_ways", "v2");
    assert_eq!(get_config_content(&server, "http_ways").as_deref(), Some("v2"));
    let slash = format!("{CONFIGS}/?dataId=http_ways&group=G");
    assert_eq!(send_ok(&server, "GET", &slash).text(), "v2");
}

#[test]
fn v2_and_v3_responses_use_envelopes() {
    let server = shared_server();
    let v2 = "/nacos/v2/cs/config?dataId=http_v2&group=G&namespaceId=ns2";
    let success = json!({"code": 0, "message": "success", "data": true});
    assert_eq!(send_ok(&server, "POST", &format!("{v2}&content=here")).json(), success);
    let found = send_ok(&server, "GET", v2);
    assert_eq!(found.json(), json!({"code": 0, "message": "success", "data": "here"}));
    assert_eq!(found.header("config-type"), Some("text"));
    let v3 = "/nacos/v3/client/cs/config?dataId=http_v2&groupName=G&namespaceId=ns2";
    let data = send_ok(&server, "GET", v3).json()["data"].clone();
    assert_eq!((&data["content"], &data["contentType"]), (&json!("here"), &json!("text")));
    assert_eq!((&data["resultCode"], &data["beta"]), (&json!(200), &json!(false)));
    assert_eq!((&data["tag"], &data["success"]), (&Value::Null, &json!(true)));
    let other = send(&server, "GET", "/nacos/v2/cs/config?dataId=http_v2&group=G");
    assert_eq!((other.status, &other.json()["code"]), (404, &json!(20_004)), "another namespace");
    assert_eq!(other.json()["data"], "config data not exist");
    assert_eq!(send_ok(&server, "DELETE", v2).json(), success);
    let removed = send_ok(&server, "GET", v3).json();
    assert_eq!((&removed["code"], &removed["data"]), (&json!(20_004), &Value::Null));
    let short = send(&server, "POST", "/nacos/v2/cs/config?dataId=a&group=G");
    assert_eq!((short.status, &short.json()["code"]), (400, &json!(10_000)));
}

#[test]
fn cas_publish_returns_false_on_md5_mismatch() {
    let server = shared_server();
    let cas = |md5: &str, content: &str| {
        let path = url_path("http_cas", &format!("&content={content}"));
        send_with(&server, "POST", &path, &format!("casMd5: {md5}\r\n"), b"")
    };
    assert_eq!(cas("0123456789abcdef0123456789abcdef", "one").text(), "true", "config absent");
    let one = "f97c5d29941bfb1b2fdab0874906ab82";
    assert_eq!(cas(one, "two").text(), "true");
    let lost = cas(one, "three");
    assert_eq!((lost.status, lost.text()), (500, "false"));
    assert_eq!(get_config_content(&server, "http_cas").as_deref(), Some("two"));
    let path = "/nacos/v2/cs/config?dataId=http_cas&group=G&content=three";
    let lines = format!("casMd5: {one}\r\n");
    let lost = send_with(&server, "POST", path, &lines, b"");
    assert_eq!((lost.status, &lost.json()["code"]), (500, &json!(20_005)));
    assert_eq!(lost.json()["data"], "Cas publish fail, server md5 may have changed.");
}

#[test]
fn gray_releases_match_by_address_and_tag() {
    let server = shared_server();
    publish_ok(&server, "http_gray", "for all");
    let path = url_path("http_gray", "&content=for+you");
    let beta = send_with(&server, "POST", &path, "betaIps: 127.0.0.1\r\n", b"");
    assert_eq!((beta.status, beta.text()), (200, "true"));
    let seen = send_ok(&server, "GET", &url_path("http_gray", ""));
    assert_eq!((seen.text(), seen.header("isbeta")), ("for you", Some("true")));
    // The gRPC client reports an IP outside the beta list, so it gets the regular (formal) content.
    let profile = Profile { client_ip: "192.0.2.7".to_owned(), ..Profile::for_module("config") };
    let elsewhere = client_as(&server, profile);
    let query = json!({"dataId": "http_gray", "group": "G", "tenant": ""});
    let found = call(&elsewhere, "ConfigQueryRequest", &query).json().expect("JSON");
    assert_eq!(found["content"], "for all");
    let removed = send_ok(&server, "DELETE", &url_path("http_gray", "&tag=beta"));
    assert_eq!(removed.text(), "true");
    assert_eq!(get_config_content(&server, "http_gray").as_deref(), Some("for all"));

    publish(&server, "http_gray", "for the tag", "tag=t1");
    let tagged = send_ok(&server, "GET", &url_path("http_gray", "&tag=t1"));
    assert_eq!((tagged.text(), tagged.header("tag")), ("for the tag", Some("t1")));
    let labelled = |tag: &str| {
        let line = format!("Vipserver-Tag: {tag}\r\n");
        send_with(&server, "GET", &url_path("http_gray", ""), &line, b"")
    };
    assert_eq!(labelled("t1").text(), "for the tag");
    assert_eq!(labelled("t2").text(), "for all", "an unknown tag header falls back");
    let unknown = send(&server, "GET", &url_path("http_gray", "&tag=t2"));
    assert_eq!((unknown.status, unknown.header("vipserver-tag")), (404, Some("t2")));
}

#[test]
fn long_poll_returns_immediately_or_on_change() {
    let server = shared_server();
    publish_ok(&server, "http_poll", "a: v1 \u{e9}\n");
    let stale = poll_once(&server, &poll_record("http_poll", "0", ""), LONG_POLL);
    assert_eq!((stale.status, stale.text()), (200, "http_poll%02G%01\n"));
    assert_eq!(stale.header("pragma"), Some("no-cache"));
    // The response echoes the tenant as it was sent. Doubly URL-encoded names are accepted.
    let named = poll_once(&server, &poll_record("http_poll", "0", "%02public"), LONG_POLL);
    assert_eq!(named.text(), "http_poll%02G%02public%01\n");
    let twice =
        poll_once(&server, &poll_record("http_poll", "0", "").replace('%', "%25"), LONG_POLL);
    assert_eq!(twice.text(), "http_poll%02G%01\n");
    let current = poll_record("http_poll", SAMPLE_MD5, "%02");
    let first = format!("{LONG_POLL}Long-Pulling-Timeout-No-Hangup: true\r\n");
    let first = poll_once(&server, &current, &first);
    assert_eq!((first.status, first.text()), (200, ""));

    let pending = format!("{current}{}", poll_record("http_poll_2", "", ""));
    let mut pending = send_poll(&server, &pending, LONG_POLL);
    until_metric(&server, LONG_POLLS_GAUGE, 1.0);
    publish_ok(&server, "http_poll_2", "new");
    let response = pending.response().expect("a push");
    assert_eq!(response.text(), "http_poll_2%02G%01\n", "only the changed config is listed");
    assert_eq!(pending.request("GET", &url_path("http_poll_2", "")).text(), "new");
    let mut pending = send_poll(&server, &current, LONG_POLL);
    until_metric(&server, LONG_POLLS_GAUGE, 1.0);
    send_ok(&server, "DELETE", &url_path("http_poll", ""));
    assert_eq!(
        pending.response().expect("a push").text(),
        "http_poll%02G%01\n",
        "a deletion counts as a change"
    );
}

/// This test starts its own server, because the long-poll gauge would count other tests' polls.
#[test]
fn long_poll_ends_on_timeout_disconnect_or_shutdown() {
    let mut server = Server::start();
    let started_at = Instant::now();
    let nothing = poll_record("http_quiet", "", "");
    let mut shortest = send_poll(&server, &nothing, "Long-Pulling-Timeout: 1\r\n");
    let disconnected = send_poll(&server, &nothing, LONG_POLL);
    let mut stopped = send_poll(&server, &nothing, LONG_POLL);
    until_metric(&server, LONG_POLLS_GAUGE, 3.0);
    drop(disconnected);
    until("the disconnected poll is dropped", || metric(&server, LONG_POLLS_GAUGE) == 2.0);
    let response = shortest.response().expect("a response");
    assert_eq!((response.status, response.text()), (200, ""));
    assert_elapsed(started_at.elapsed(), Duration::from_secs(10));
    server.send_sigterm();
    let response = stopped.response().expect("a response before shutdown");
    assert_eq!((response.status, response.text()), (200, ""));
    assert!(server.wait_exit(WAIT).expect("the server exits").success());
}

#[test]
fn short_poll_returns_changes_in_headers() {
    let server = shared_server();
    publish_ok(&server, "http_short", "one");
    let records = poll_record("http_short", "0", "%02public");
    let old = poll_once(&server, &records, "Client-Version: 1.4.8\r\n");
    assert_eq!((old.status, old.text()), (200, ""));
    assert_eq!(old.header("probe-modify-response"), Some("http_short:G;"));
    let new = old.header("probe-modify-response-new");
    assert_eq!(new, Some("http_short%02G%02public%01"));
    let silent = poll_once(&server, &records, "Client-Version: 2.0.4\r\n");
    assert_eq!((silent.text(), silent.header("probe-modify-response")), ("", None));
}

#[test]
fn short_poll_names_a_config_outside_of_ascii() {
    let server = Server::start_with(&["-D", "nacos.core.param.check.enabled=false"]);
    publish_ok(&server, "订单", "one");
    let records = poll_record("%E8%AE%A2%E5%8D%95", "0", "%02public");

    let response = poll_once(&server, &records, "Client-Version: 1.4.8\r\n");
    assert_eq!(response.headers["probe-modify-response"].as_bytes(), "订单:G;".as_bytes());
}

#[test]
fn http_and_grpc_share_the_same_configs() {
    let server = shared_server();
    let client = config_client(&server);
    let body = json!({"listen": true, "configListenContexts": [
        {"dataId": "http_both", "group": "G", "tenant": "", "md5": ""}]});
    call(&client, "ConfigBatchListenRequest", &body);
    publish_ok(&server, "http_both", "over HTTP");
    let kind = "ConfigChangeNotifyRequest";
    expect_push(&client, kind);
    let query = json!({"dataId": "http_both", "group": "G", "tenant": "public"});
    let found = call(&client, "ConfigQueryRequest", &query).json().expect("JSON");
    assert_eq!(found["content"], "over HTTP");

    let md5 = found["md5"].as_str().expect("md5");
    let mut pending = send_poll(&server, &poll_record("http_both", md5, "%02public"), LONG_POLL);
    until_metric(&server, LONG_POLLS_GAUGE, 1.0);
    let body = json!({"dataId": "http_both", "group": "G", "tenant": "", "content": "over gRPC"});
    call(&client, "ConfigPublishRequest", &body);
    assert_eq!(pending.response().expect("a push").text(), "http_both%02G%02public%01\n");
    assert_eq!(get_config_content(&server, "http_both").as_deref(), Some("over gRPC"));
    let body = json!({"dataId": "http_both", "group": "G", "tenant": ""});
    call(&client, "ConfigRemoveRequest", &body);
    assert_eq!(get_config_content(&server, "http_both"), None);
}

#[test]
fn acknowledged_write_is_visible_on_every_core() {
    let server = shared_server();
    let mut readers: Vec<RawConnection> = (0..8).map(|_| RawConnection::connect(&server)).collect();
    for round in 0..20 {
        let value = format!("round {round}");
        publish_ok(&server, "http_own", &value);
        for reader in &mut readers {
            assert_eq!(reader.request("GET", &url_path("http_own", "")).text(), value);
        }
    }
}

#[test]
fn bad_input_is_rejected_with_nacos_messages() {
    let server = shared_server();
    let status = |method: &str, path: &str| send(&server, method, path).status;
    let rejected = |method: &str, path: &str, text: &str| {
        let response = send(&server, method, path);
        assert_eq!((response.status, response.text()), (400, text), "{method} {path}");
    };
    let suffix = "illegal characters should not appear in the param.\r\n";
    rejected(
        "GET",
        &url_path("d%C3%A9j%C3%A0", ""),
        &format!("Param 'dataId' is illegal, {suffix}"),
    );
    rejected("DELETE", &url_path("a%20b", ""), &format!("Param 'dataId' is illegal, {suffix}"));
    let tenant = url_path("a", "&tenant=a.b&content=x");
    rejected("POST", &tenant, &format!("Param 'namespaceId/tenant' is illegal, {suffix}"));
    let long = url_path(&"x".repeat(257), "");
    rejected(
        "GET",
        &long,
        "Param 'dataId' is illegal, the param length should not exceed 256.\r\n",
    );
    rejected("GET", &url_path("%20", ""), "caused: invalid dataId :  ;");
    rejected("POST", &url_path("a", "&content=%20%0A"), "caused: content is blank :  \n;");
    rejected("GET", &url_path("a", "&tag=a%20b"), "caused: invalid tag : a b;");
    let tag = url_path("a", "&content=x&tag=12345678901234567");
    rejected("POST", &tag, "caused: too long tag, over 16;");
    let tags = url_path("a", "&content=x&config_tags=1,2,3,4,5,6");
    rejected("POST", &tags, "caused: too much config_tags, over 5;");
    // Missing parameters get the error format of Spring, Nacos' web framework.
    for path in ["?group=G", "?dataId=a", "?dataId=a&group=G"] {
        let response = send(&server, "POST", &format!("{CONFIGS}{path}"));
        assert_eq!((response.status, &response.json()["status"]), (400, &json!(400)), "{path}");
    }
    let response = send(&server, "GET", &format!("{CONFIGS}?group=G")).json();
    let text =
        "Required request parameter 'dataId' for method parameter type String is not present";
    assert_eq!((&response["message"], &response["path"]), (&json!(text), &json!(CONFIGS)));
    // Bad escapes, encodings, NUL characters, methods and content types are rejected.
    for path in ["a%", "a%zz", "a%ff", "a%00"] {
        assert_eq!(status("GET", &url_path(path, "")), 400, "{path}");
    }
    assert_eq!(status("PUT", CONFIGS), 405);
    let mut http = RawConnection::connect(&server);
    let json = "content-type: application/json\r\n";
    let response = http.request_with("POST", CONFIGS, json, br#"{"dataId":"a","group":"G"}"#);
    assert_eq!(response.status, 400, "a JSON body is not parsed as a form");
    // For duplicate parameters, the first wins.
    let twice = url_path("http_first", "&content=1&content=2&dataId=http_second");
    send_ok(&server, "POST", &twice);
    assert_eq!(get_config_content(&server, "http_first").as_deref(), Some("1"));
    assert_eq!(get_config_content(&server, "http_second"), None);
    assert_eq!(get_config_content(&server, "a"), None, "rejected requests create no config");
}

#[test]
fn invalid_config_long_polls_are_rejected_with_400() {
    let server = shared_server();
    for records in ["", "nonsense", "a%02G%01", "a%02G%02m%02t%02x%01", "%2525zz%01"] {
        let response = poll_once(&server, records, LONG_POLL);
        assert_eq!((response.status, response.text()), (400, "caused: invalid probeModify;"));
    }
    let response = poll_once(&server, &poll_record("a%20b", "", ""), LONG_POLL);
    assert_eq!(response.status, 400);
    assert!(response.text().starts_with("Param 'dataId' is illegal"), "{}", response.text());
    let response = poll_once(&server, &poll_record("a", "", ""), "Long-Pulling-Timeout: soon\r\n");
    assert_eq!((response.status, response.text()), (400, "caused: For input string: \"soon\";"));
    let many = poll_record("a", "", "").repeat(10_001);
    assert_eq!(poll_once(&server, &many, LONG_POLL).status, 400, "the limit is 10,000 records");
    let full = poll_record("a", "", "").repeat(9_999) + &poll_record("http_many", "0", "");
    assert_eq!(poll_once(&server, &full, LONG_POLL).text(), "http_many%02G%01\n");
}

#[test]
fn content_is_limited_to_exactly_10_mib() {
    let server = shared_server();
    const MAX: usize = 10 * 1024 * 1024;
    let mut http = RawConnection::connect(&server);
    let mut body = format!("dataId=http_large&group=G&content={}", "x".repeat(MAX)).into_bytes();
    let response = http.request_with("POST", CONFIGS, FORM, &body);
    assert_eq!((response.status, response.text()), (200, "true"));
    let found = http.request("GET", &url_path("http_large", ""));
    assert_eq!(found.body.len(), MAX);
    body.push(b'x');
    let response = http.request_with("POST", CONFIGS, FORM, &body);
    assert_eq!(
        (response.status, response.text()),
        (400, "caused: invalid content, over 10485760;")
    );
    send_ok(&server, "DELETE", &url_path("http_large", ""));
    // If `Content-Length` exceeds the limit, the request is rejected without reading the body.
    let head = format!("POST {CONFIGS} HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999\r\n\r\n");
    let mut http = RawConnection::connect(&server);
    http.send(head.as_bytes());
    assert_eq!(http.response().expect("a response").status, 413);
}

#[test]
fn publish_keeps_omitted_tags_and_app_name_and_clears_empty_ones() {
    let server = shared_server();
    let config = "/nacos/v3/admin/cs/config?dataId=attributes&groupName=G";
    let attributes = || {
        let detail = send_ok(&server, "GET", config).json();
        ["appName", "configTags", "desc"]
            .map(|key| detail["data"][key].as_str().unwrap().to_owned())
    };
    send_ok(&server, "POST", &format!("{config}&content=1&appName=shop&configTags=a,b&desc=about"));
    send_ok(&server, "POST", &format!("{config}&content=2"));
    assert_eq!(attributes(), ["shop", "a,b", ""]);
    let request = json!({"dataId": "attributes", "group": "G", "content": "3"});
    let client = config_client(&server);
    assert_eq!(summary(&call(&client, "ConfigPublishRequest", &request)).1, 200);
    assert_eq!(attributes(), ["shop", "a,b", ""]);
    send_ok(&server, "POST", &format!("{config}&content=4&appName="));
    assert_eq!(attributes(), ["", "a,b", ""]);
    let metadata = "/nacos/v3/admin/cs/config/metadata?dataId=attributes&groupName=G";
    send_ok(&server, "PUT", &format!("{metadata}&configTags="));
    assert_eq!(attributes(), ["", "", ""]);
}
