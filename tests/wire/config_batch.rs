//! Atomic batch writes of configs, over HTTP and the typed API.

use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_proto::typed::config::{
    BatchWriteConfigsRequest, BatchWriteConfigsResponse, ConfigWrite, Key,
};
use nacre_testkit::http::{Response, get_text, request, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::values::md5_hex;
use serde_json::{Value, json};

/// The documented limits of a batch.
pub const BATCH_ITEMS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 12 << 20;

const CONFIG: &str = "/nacos/v1/cs/configs?group=g&dataId=";
const LIMIT_METRIC: &str = r#"nacre_limit_reached_total{limit="config_batch"}"#;

fn md5(content: &str) -> String {
    match content {
        "" => String::new(),
        _ => md5_hex(content),
    }
}

/// Builds a batch item. An empty `base` requires an absent config; an empty `content` deletes it.
fn item(data_id: &str, base: &str, content: &str) -> Value {
    let action = if content.is_empty() { "delete" } else { "publish" };
    json!({
        "action": action, "groupName": "g", "dataId": data_id, "baseMd5": md5(base),
        "content": content, "type": "json", "comment": "why",
    })
}

fn send_batch(server: &Server, query: &str, items: &[Value]) -> Response {
    let target = format!("/nacos/v3/admin/cs/config/batch?{query}");
    let request = request(server, "POST", &target).header("content-type", "application/json");
    request.body(json!({ "items": items }).to_string()).send()
}

fn get_content(server: &Server, data_id: &str) -> Option<String> {
    get_text(server, &format!("{CONFIG}{data_id}"))
}

#[test]
fn a_rejected_batch_item_prevents_all_writes_of_the_batch() {
    let server = Server::start_with(&[
        "-D",
        "nacos.core.config.plugin.fileformatcheck.enabled=true",
        "-D",
        "nacre.quota.stored-bytes=*=10000",
    ]);
    assert_eq!(send_batch(&server, "", &[item("a", "", "1"), item("b", "", "1")]).status, 200);
    let (half, mut internal) = ("1".repeat(6_000), item("x", "", "1"));
    internal["groupName"] = "nacre-ai-record".into();
    let too_many: Vec<_> = (0..BATCH_ITEMS_MAX).map(|it| item(&it.to_string(), "", "1")).collect();
    let large = |name| {
        let mut item = item(name, "", &"x".repeat(BATCH_BYTES_MAX / 2));
        item["type"] = "text".into();
        item
    };
    for (items, status, text) in [
        (vec![item("b", "0", "2")], 409, "g/b"),
        (vec![item("b", "", "2")], 409, "g/b"),
        (vec![item("b", "0", "")], 409, "g/b"),
        (vec![item("b", "1", "{")], 400, "g/b"),
        (vec![item("b c", "", "1")], 400, "g/b c"),
        (vec![item("a", "1", "3")], 400, "twice"),
        (vec![internal], 400, "nacre-ai-record/x"),
        (vec![json!({"action": "delete", "groupName": "g", "dataId": "b"})], 400, "baseMd5"),
        (
            vec![item("c", "", &format!("\"{half}\"")), item("d", "", &format!("\"{half}\""))],
            503,
            "quota",
        ),
    ] {
        for query in ["dryRun=true", ""] {
            let response =
                send_batch(&server, query, &[&[item("a", "1", "2")], &items[..]].concat());
            assert!(response.status == status && response.text().contains(text), "{response:?}");
        }
    }
    for items in [too_many, vec![large("c"), large("d")]] {
        assert_eq!(
            send_batch(&server, "", &[vec![item("a", "1", "2")], items].concat()).status,
            413
        );
    }
    until_metric(&server, LIMIT_METRIC, 2.0);
    assert_eq!(send_batch(&server, "dryRun=true", &[item("a", "1", "2")]).status, 200);
    assert_eq!(get_content(&server, "a").as_deref(), Some("1"));
}

#[test]
fn each_batch_item_is_handled_like_a_single_write() {
    let server = Server::start_with(&["-D", "nacre.log=warn,nacre::audit=info"]);
    let names = ["a", "b", "cipher-aes-c"];
    assert_eq!(send_batch(&server, "", &names.map(|name| item(name, "", "1"))).status, 200);
    send_ok(&server, "POST", &format!("{CONFIG}b&tag=canary&content=gray"));
    let poll = request(&server, "POST", "/nacos/v1/cs/configs/listener");
    let listened = format!("a\u{2}g\u{2}{}\u{1}", md5("1"));
    let poll =
        poll.header("Long-Pulling-Timeout", "30000").form(&[("Listening-Configs", &listened)]);
    std::thread::scope(|scope| {
        let changed = scope.spawn(|| poll.send_ok());
        let listeners = "/nacos/v1/cs/configs/listener?group=g&dataId=a";
        until("the poll is held", || send_ok(&server, "GET", listeners).text().contains(&md5("1")));
        let items = [item("a", "1", "2"), item("b", "1", ""), item("cipher-aes-c", "1", "2")];
        assert_eq!(send_batch(&server, "source=git", &items).status, 200);
        assert!(changed.join().unwrap().text().starts_with("a%02g"));
    });
    let contents =
        ["a", "b", "b&tag=canary", "cipher-aes-c"].map(|name| get_content(&server, name));
    assert_eq!(json!(contents), json!(["2", null, null, "2"]));
    let get = |path: &str| send_ok(&server, "GET", &format!("/nacos/v3/console/cs/{path}")).data();
    assert_ne!(get("config?groupName=g&dataId=cipher-aes-c")["md5"], md5("2"));
    let history = get("history/list?groupName=g&dataId=a&pageNo=1&pageSize=9");
    assert_eq!(
        (&history["totalCount"], &history["pageItems"][0]["comment"]),
        (&json!(2), &json!("why"))
    );
    let baseline =
        json!({"groupName": "g", "dataId": "a", "source": "git", "md5": md5("2"), "owner": true});
    assert_eq!(get("config/baselines?namespaceId=public")["items"][0], baseline);
    let log = server.log();
    let records = |operation| log.matches(&format!("operation=\"config.{operation}\"")).count();
    assert_eq!(["batch", "publish", "delete"].map(records), [2, 5, 1], "{log}");
}

#[test]
fn typed_api_batch_write_is_atomic() {
    let server = Server::start();
    let write = |namespace: &str, data_id: &str, base, content: &str| ConfigWrite {
        key: Some(Key { namespace: namespace.into(), group: "g".into(), data_id: data_id.into() }),
        base_md5: md5(base),
        remove: content.is_empty(),
        content: content.into(),
        ..ConfigWrite::default()
    };
    let call = |writes: Vec<ConfigWrite>, validate_only| {
        let path = "/nacre.config.v1.ConfigService/BatchWriteConfigs";
        let mut call: GrpcStream<BatchWriteConfigsResponse> =
            GrpcStream::open(server.grpc_address(), path, &[], WAIT).unwrap();
        call.send(&BatchWriteConfigsRequest { writes, validate_only }).unwrap();
        call.half_close().unwrap();
        let response = call.read_response(WAIT).unwrap();
        response.map(|it| it.md5s).map_err(|text| text.split(' ').next().unwrap().to_owned())
    };
    let created = call(vec![write("", "a", "", "1"), write("", "b", "", "2")], false);
    assert_eq!(created, Ok(vec![md5("1"), md5("2")]));
    let (aborted, invalid) = (Err("10".to_owned()), Err("3".to_owned()));
    let update = || write("", "a", "1", "3");
    assert_eq!(call(vec![update(), write("", "b", "0", "")], false), aborted);
    assert_eq!(call(vec![update(), write("other", "b", "", "1")], false), invalid);
    assert_eq!(call(vec![update(); BATCH_ITEMS_MAX + 1], false), invalid);
    until_metric(&server, LIMIT_METRIC, 1.0);
    for validate_only in [true, false] {
        let written = call(vec![update(), write("", "b", "2", "")], validate_only);
        assert_eq!(written, Ok(vec![md5("3"), String::new()]));
    }
    assert_eq!(json!([get_content(&server, "a"), get_content(&server, "b")]), json!(["3", null]));
}
