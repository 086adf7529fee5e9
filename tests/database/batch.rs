//! Tests that a batch is one transaction, and that approval policies require the embedded store.

use crate::database::support::*;
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::database::DatabaseServer;
use nacre_testkit::http::send_with;
use nacre_testkit::server::binary;
use nacre_testkit::wait::WAIT;
use serde_json::{Value, json};
use std::process::Command;

const MD5_OF_1: &str = "c4ca4238a0b923820dcc509a6f75849b";

fn batch_item(action: &str, data_id: &str, base: &str) -> Value {
    json!({"action": action, "groupName": "g", "dataId": data_id, "baseMd5": base, "content": "2"})
}

pub fn a_batch_is_one_transaction(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    publish_ok(&node, "a", "1");
    publish_ok(&node, "b", "1");
    let batch = |last: Value| {
        let items =
            [batch_item("publish", "a", MD5_OF_1), batch_item("delete", "b", MD5_OF_1), last];
        let (target, body) = ("/nacos/v3/admin/cs/config/batch", json!({ "items": items }));
        let lines = "content-type: application/json\r\n";
        send_with(&node, "POST", target, lines, body.to_string().as_bytes()).status
    };
    let rows = || {
        engine.sql(
            "SELECT CONCAT(data_id, content) FROM config_info WHERE tenant_id = 'public' \
             ORDER BY data_id",
        )
    };
    assert_eq!(batch(batch_item("publish", "c", MD5_OF_1)), 409);
    engine.sql("ALTER TABLE config_info ADD CONSTRAINT no_x CHECK (data_id <> 'x')");
    assert_eq!(batch(batch_item("publish", "x", "")), 500);
    assert_eq!(rows(), ["a1", "b1"]);
    assert_eq!(batch(batch_item("publish", "c", "")), 200);
    assert_eq!(rows(), ["a2", "c2"]);
    assert_eq!(
        json!(["a", "b", "c"].map(|name| read_config(&node, name))),
        json!(["2", null, "2"])
    );
    let history = engine.sql("SELECT COUNT(*) FROM his_config_info WHERE tenant_id = 'public'");
    assert_eq!(history, ["5"]);
    let baselines =
        call(&node, "GET", "/nacos/v3/console/cs/config/baselines?namespaceId=public", "");
    assert_eq!(baselines.data()["unsupported"], "database");
    let (target, lines) = ("/nacos/v3/admin/cs/policy", "content-type: application/json\r\n");
    let policy = send_with(&node, "PUT", target, lines, br#"{"name":"p"}"#);
    assert!(policy.status == 400 && policy.text().contains("embedded store"), "{}", policy.text());
}

pub fn a_key_is_set_without_a_change(engine: &mut DatabaseServer) {
    let node = start_node(engine, &[]);
    publish_ok(&node, "a.properties", "old");

    let line = format!("config set a.properties new=1 -g g --server {}", node.address());
    let output = Command::new(binary()).args(line.split(' ')).env_clear().output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(json!(read_config(&node, "a.properties")), "old\nnew=1");
}

pub fn node_with_an_approval_policy_does_not_start(engine: &mut DatabaseServer) {
    let AuthNode { mut server, admin_token: admin, .. } = AuthNode::start(&[]);
    let lines = format!("content-type: application/json\r\naccessToken: {admin}\r\n");
    let set = send_with(&server, "PUT", "/nacos/v3/admin/cs/policy", &lines, br#"{"name":"p"}"#);
    assert_eq!(set.status, 200);
    server.kill();
    server.add_arguments(&engine.settings().iter().map(String::as_str).collect::<Vec<_>>());
    server.respawn();
    assert!(!server.wait_exit(WAIT).expect("an exit").success());
    assert!(server.log().contains("delete those of these namespaces: public"));
}
