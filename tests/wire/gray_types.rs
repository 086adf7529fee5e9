//! The type with which a gray release is served (`config.md` 8).

use crate::wire::support::*;
use nacre_testkit::http::{request, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=shop.yaml&group=G";
const V3_NAME: &str = "dataId=shop.yaml&groupName=G";

fn publish(server: &Server, parameters: &str) {
    send_ok(server, "POST", &format!("{CONFIG}&{parameters}"));
}

fn publish_beta(server: &Server, parameters: &str) {
    let target = format!("{CONFIG}&content=beta{parameters}");
    request(server, "POST", &target).header("betaIps", "127.0.0.1").send_ok();
}

/// Asserts that every API serves the beta release with this type.
fn assert_beta_type(server: &Server, expected: &str) {
    let v1 = send_ok(server, "GET", CONFIG);
    assert_eq!((v1.text(), v1.header("config-type")), ("beta", Some(expected)));

    let v2 = send_ok(server, "GET", "/nacos/v2/cs/config?dataId=shop.yaml&group=G");
    assert_eq!(v2.header("config-type"), Some(expected));

    let v3 = send_ok(server, "GET", &format!("/nacos/v3/client/cs/config?{V3_NAME}"));
    assert_eq!(v3.data()["contentType"], expected);

    let admin = send_ok(server, "GET", &format!("/nacos/v3/admin/cs/config/beta?{V3_NAME}"));
    assert_eq!(admin.data()["type"], expected);

    let query = json!({ "dataId": "shop.yaml", "group": "G", "tenant": "" });
    let response = call(&config_client(server), "ConfigQueryRequest", &query);
    let grpc: Value = serde_json::from_slice(&response.body).expect("JSON");
    assert_eq!((&grpc["content"], &grpc["contentType"]), (&json!("beta"), &json!(expected)));
}

#[test]
fn a_release_without_a_type_follows_the_regular_config() {
    let mut server = Server::start();
    publish_beta(&server, "");
    assert_beta_type(&server, "text");

    publish(&server, "content=regular&type=yaml");
    assert_beta_type(&server, "yaml");

    publish(&server, "content=tagged&tag=blue");
    let tagged = send_ok(&server, "GET", &format!("{CONFIG}&tag=blue"));
    assert_eq!(tagged.header("config-type"), Some("yaml"));

    publish(&server, "content=regular&type=properties");
    assert_beta_type(&server, "properties");

    assert!(server.terminate().success());
    server.start_again();
    assert_beta_type(&server, "properties");
}

#[test]
fn a_release_keeps_a_type_of_its_own() {
    let server = Server::start();
    publish(&server, "content=regular&type=yaml");
    publish_beta(&server, "&type=json");
    assert_beta_type(&server, "json");

    publish_beta(&server, "");
    assert_beta_type(&server, "yaml");
}
