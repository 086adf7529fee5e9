//! Requests and responses of several megabytes.

use crate::wire::memory::{MB, memory_limited_server, publish};
use crate::wire::support::*;
use nacre_client::messages::GrpcStream;
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::{Instance, RegisterInstanceRequest, Service};
use nacre_testkit::auth_checks::{self, AuthNode};
use nacre_testkit::http::{request, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::values::md5_hex;
use serde_json::json;

fn call_typed_for_status(server: &Server, path: &str, message: &impl Message) -> String {
    let mut call = GrpcStream::<()>::open(server.grpc_address(), path, &[], WAIT).unwrap();
    call.send(message).unwrap();
    call.half_close().unwrap();
    call.wait_status(WAIT).unwrap()
}

fn typed_registration(server: &Server, metadata: impl Iterator<Item = (String, String)>) -> String {
    let service = Service { name: "s".into(), ..Default::default() };
    let (ip, metadata) = ("127.0.0.1".into(), metadata.collect());
    let instance = Instance { ip, port: 1, metadata, ..Default::default() };
    let request =
        RegisterInstanceRequest { service: Some(service), instance: Some(instance), lease_ms: 0 };
    call_typed_for_status(server, "/nacre.naming.v1.NamingService/RegisterInstance", &request)
}

#[test]
fn a_large_config_has_the_same_content_and_md5_in_every_api() {
    let node = AuthNode::start(&[]);
    let (client, content) = (node.connect_client("config"), "é: \"\\\u{1}中\"\n".repeat(30_000));
    let body = json!({"dataId": "sdk", "group": "g", "content": content});
    let published = auth_checks::call(&client, "ConfigPublishRequest", &body, &node.admin_token);
    assert_eq!(published["resultCode"], 200);
    let form = [("dataId", "http"), ("group", "g"), ("content", &*content)];
    let post = request(&node.server, "POST", "/nacos/v1/cs/configs");
    post.header("accessToken", &node.admin_token).form(&form).send_ok();
    for data_id in ["sdk", "http"] {
        let get = |path: &str| {
            let target = format!("{path}dataId={data_id}&group=g&groupName=g");
            let response = node.send("GET", &target, &node.admin_token);
            assert_eq!(response.header("content-length"), Some(&*response.body.len().to_string()));
            response
        };
        assert!(get("/v2/cs/config?").data() == content);
        let details = get("/v3/admin/cs/config?").data();
        assert_eq!(details["createUser"], "nacos");
        let (query, all) = (get("/v3/client/cs/config?"), get("/v1/cs/configs?show=all&"));
        for config in [details, query.data(), all.json()] {
            assert!(config["content"] == content);
            assert_eq!(config["md5"], md5_hex(&content));
        }
    }
}

#[test]
fn config_above_the_raft_entry_size_limit_gets_413() {
    let server = Server::start_with(&["-D", "nacre.shards=1"]);
    // The content is within `maxContent`, because that limit counts characters, not bytes.
    assert_eq!(publish(&server, "a", "c", &"中".repeat(9 * MB / 2)).status, 413);
    until_metric(&server, r#"nacre_store_refused_total{reason="too_large"}"#, 1.0);
}

#[test]
fn a_response_above_the_grpc_limit_fails_only_its_call() {
    let server = Server::start_with(&["-D", "nacre.shards=1"]);
    // A control character takes six bytes in JSON.
    let content = "\u{1}".repeat(3 * MB);
    assert_eq!(publish(&server, "a", "c", &content).status, 200);
    let client = client(&server);
    let query = json!({"tenant": "a", "group": "g", "dataId": "c"});
    let (kind, _, code, text) = summary(&call(&client, "ConfigQueryRequest", &query));
    assert_eq!((&*kind, code), ("ConfigQueryResponse", 500));
    assert!(text.contains("gRPC responses are limited"), "{text}");
    client.health_check().unwrap();
    until_metric(&server, r#"nacre_limit_reached_total{limit="response_bytes"}"#, 1.0);
    let read = send_ok(&server, "GET", "/nacos/v1/cs/configs?tenant=a&group=g&dataId=c");
    assert!(read.text() == content);
}

#[test]
fn a_request_with_too_many_elements_is_rejected_before_it_is_parsed() {
    let server = Server::start();
    let list = "key=1,".repeat(20_000);
    for (method, target, name) in [
        ("POST", "/nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1", "metadata"),
        ("PUT", "/nacos/v1/ns/instance/beat?serviceName=s", "beat"),
        ("POST", "/nacos/v1/cs/configs?dataId=d&group=g&content=x", "config_tags"),
    ] {
        let response = request(&server, method, target).form(&[(name, &*list)]).send();
        assert_eq!(response.status, 400, "{name}");
        assert!(response.text().contains("more than 16384 elements"), "{}", response.text());
    }
    let status = typed_registration(&server, (0..20_000).map(|it| (it.to_string(), "1".into())));
    assert_eq!(status, "3 the request has more than 16384 elements");
    until_metric(&server, r#"nacre_limit_reached_total{limit="request_elements"}"#, 4.0);
    assert_eq!(publish(&server, "a", "c", &list).status, 200);
}

#[test]
fn a_request_above_the_memory_limit_gets_a_non_retryable_error() {
    const TOO_LARGE: &str = "too large for the server's memory limit";
    let server = memory_limited_server();
    let status = typed_registration(&server, [("key".into(), "x".repeat(9 * MB))].into_iter());
    assert!(status.starts_with("8 ") && status.contains(TOO_LARGE), "{status}");
    let body = json!({"serviceName": "s", "instance": {"ip": ",".repeat(9 * MB)}});
    let (_, _, code, text) = summary(&call(&client(&server), "InstanceRequest", &body));
    assert!(code == 400 && text.contains(TOO_LARGE), "{code} {text}");
    let target = "/nacos/v1/cs/configs?dataId=d&group=g&content=x";
    let form = request(&server, "POST", target)
        .header("content-type", "application/x-www-form-urlencoded");
    let response = form.body(format!("instances={}", ",".repeat(4 * MB))).send();
    assert!(response.status == 413 && response.text().contains(TOO_LARGE), "{}", response.text());
}
