//! The routes that publish a config again keep its attributes.

use crate::wire::config_files::{ADMIN, code_and_data, get_config_detail, import, publish_ok};
use crate::wire::support::*;
use nacre_testkit::catalog;
use nacre_testkit::http::{send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

/// Each attribute's parameter, with a value.
type Attributes = [(&'static str, &'static str); 8];

const ATTRIBUTES: Attributes = [
    ("type", "properties"),
    ("encryptedDataKey", ""),
    ("appName", "shop"),
    ("configTags", "a,b"),
    ("desc", "about"),
    ("use", "u"),
    ("effect", "e"),
    ("schema", "s"),
];

fn publish_with_attributes(server: &Server, data_id: &str) {
    assert_eq!(catalog::config_attributes(), ATTRIBUTES.map(|(name, _)| name));

    let query = ATTRIBUTES.map(|(name, value)| format!("{name}={value}")).join("&");
    publish_ok(server, "public", data_id, "a%3D1", &query);
}

#[track_caller]
fn assert_attributes(server: &Server, data_id: &str, expected: Attributes) {
    let detail = get_config_detail(server, "public", data_id);
    for (name, value) in expected {
        assert_eq!(detail[name], value, "{name}");
    }
}

fn post_json(server: &Server, path: &str, body: &Value) -> Value {
    let headers = "content-type: application/json\r\n";
    let response = send_with(server, "POST", path, headers, body.to_string().as_bytes());
    code_and_data(&response).1
}

#[test]
fn editing_the_description_keeps_the_other_attributes() {
    let server = shared_server();
    let data_id = "attributes-described";
    publish_with_attributes(&server, data_id);

    send_ok(&server, "PUT", &format!("{ADMIN}/metadata?dataId={data_id}&groupName=G&desc=new"));

    let edited = ATTRIBUTES.map(|(name, value)| (name, if name == "desc" { "new" } else { value }));
    assert_attributes(&server, data_id, edited);
}

#[test]
fn editing_a_key_keeps_the_attributes() {
    let server = shared_server();
    let data_id = "attributes-edited";
    publish_with_attributes(&server, data_id);

    let edit = json!({
        "target": {"groupName": "G", "dataId": data_id},
        "edits": [{"action": "set", "key": "a", "value": "2"}],
    });
    let preview = post_json(&server, "/nacos/v3/console/nacre/keys/edit", &edit);
    post_json(&server, "/nacos/v3/console/cs/config/batch", &json!({"items": [preview["item"]]}));

    assert_eq!(get_config_detail(&server, "public", data_id)["content"], "a=2");
    assert_attributes(&server, data_id, ATTRIBUTES);
}

#[test]
fn a_clone_has_the_attributes_of_its_source() {
    let server = shared_server();
    publish_with_attributes(&server, "attributes-source");
    let source = get_config_detail(&server, "public", "attributes-source");

    let items = json!([{"configId": source["id"], "targetDataId": "attributes-clone"}]);
    post_json(&server, &format!("{ADMIN}/clone?namespaceId=public"), &items);

    assert_attributes(&server, "attributes-clone", ATTRIBUTES);
}

#[test]
fn an_import_keeps_the_attributes_that_an_archive_lacks() {
    let server = shared_server();
    let data_id = "attributes-imported";
    publish_with_attributes(&server, data_id);
    let export = format!("{ADMIN}/export?namespaceId=public&dataId={data_id}");
    let archive = send_ok(&server, "GET", &export);

    let path = format!("{ADMIN}/import?namespaceId=public&policy=OVERWRITE");
    let (_, report) = code_and_data(&import(&server, &path, &archive.body));

    assert_eq!(report["succCount"], 1);
    assert_attributes(&server, data_id, ATTRIBUTES);
}
