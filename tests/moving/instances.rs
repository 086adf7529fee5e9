//! Overrides, long metadata, namespaces that were never created, and persistent instances.

use crate::moving::process::{Address, Bridge};
use crate::moving::support::{data, delete, get, import, post, put, until};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const INSTANCE: &str = "/v1/ns/instance";

/// So that an instance outlasts the test without heartbeats.
const LONG_TTL: (&str, &str) = (
    "metadata",
    r#"{"preserved.heart.beat.timeout":"900000","preserved.ip.delete.timeout":"900000"}"#,
);

fn at<'a>(port: &'a str, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    [&[("serviceName", "s"), ("ip", "127.0.0.1"), ("port", port)], more].concat()
}

/// The instance at a port, also if it is disabled; null if there is none.
fn instance(server: &Server, port: u64) -> Value {
    let all = data(server, "/v3/admin/ns/instance/list", &[("serviceName", "s")]);
    all.as_array().into_iter().flatten().find(|it| it["port"] == port).cloned().unwrap_or_default()
}

fn is_copy(instance: &Value) -> bool {
    instance["metadata"]["nacre.bridge"].is_string()
}

#[test]
fn offline_and_weight_outlast_the_move_of_a_client() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE, &at("1", &[LONG_TTL]));
    put(&old, INSTANCE, &at("1", &[("enabled", "false"), ("weight", "5")]));
    let bridge = Bridge::start(&Address::as_2_x(&old).text(), &new);
    until("the copy is offline", || instance(&new, 1)["enabled"] == false);
    until("the bridge is done", || bridge.status()["instances_differ"] == 0);
    post(&new, INSTANCE, &at("1", &[LONG_TTL]));
    let moved = instance(&new, 1);
    assert_eq!(
        (is_copy(&moved), &moved["enabled"], &moved["weight"]),
        (false, &json!(false), &json!(5.0))
    );
}

#[test]
fn an_edited_copy_does_not_hide_the_client_that_moves_there() {
    let (old, new) = (Server::start(), Server::start());
    post(&new, INSTANCE, &at("1", &[LONG_TTL]));
    let _bridge = Bridge::start(&old.address(), &new);
    until("there is a copy", || is_copy(&instance(&old, 1)));
    // A console sends all metadata back.
    let metadata = instance(&old, 1)["metadata"].to_string();
    put(&old, INSTANCE, &at("1", &[("weight", "5"), ("metadata", &metadata)]));
    delete(&new, INSTANCE, &at("1", &[]));
    until("the copy is gone", || instance(&old, 1).is_null());
    post(&old, INSTANCE, &at("1", &[LONG_TTL]));
    until("it is copied the other way", || is_copy(&instance(&new, 1)));
    assert!(instance(&old, 1).is_object() && !is_copy(&instance(&old, 1)));
}

#[test]
fn metadata_up_to_the_limit_is_copied() {
    let (old, new) = (Server::start(), Server::start());
    let bridge = Bridge::start(&old.address(), &new);
    let ttl =
        json!({"preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000"});
    // The first has room for the mark alone. The second has no key that the bridge replaces.
    let mut metadata = [ttl, json!({})];
    metadata[0]["k"] = "x".repeat(950).into();
    metadata[1]["k"] = "x".repeat(1_023).into();
    post(&old, INSTANCE, &at("1", &[("metadata", &metadata[0].to_string())]));
    until("both are copied", || {
        post(&old, INSTANCE, &at("2", &[("metadata", &metadata[1].to_string())]));
        [1, 2]
            .iter()
            .all(|port| instance(&new, *port)["metadata"]["k"] == metadata[*port as usize - 1]["k"])
    });
    assert_eq!(bridge.status()["new"]["instances"], 0, "an unmarked copy is no client");
    delete(&old, INSTANCE, &at("2", &[]));
    until("it is gone on both", || instance(&new, 2).is_null() && instance(&old, 2).is_null());
}

#[test]
fn a_namespace_that_was_never_created_is_bridged() {
    let (old, new) = (Server::start(), Server::start());
    post(&old, INSTANCE, &at("1", &[("namespaceId", "dev"), LONG_TTL]));
    let config = [("dataId", "a"), ("group", "G"), ("tenant", "dev")];
    post(&old, "/v1/cs/configs", &[&config[..], &[("content", "1")]].concat());
    let _bridge = Bridge::start(&old.address(), &new);
    until("the instance and the config are copied", || {
        let list =
            get(&new, "/v1/ns/instance/list", &[("serviceName", "s"), ("namespaceId", "dev")]);
        list.is_some_and(|it| it.contains("127.0.0.1"))
            && get(&new, "/v1/cs/configs", &config).is_some()
    });
}

#[test]
fn persistent_instances_go_both_ways() {
    let (old, new) = (Server::start(), Server::start());
    let persistent = |port| at(port, &[("ephemeral", "false")]);
    post(&old, INSTANCE, &persistent("1"));
    post(&old, INSTANCE, &persistent("9"));
    let address = Address::as_2_x(&old).text();
    assert_eq!(import(&address, &new, &[]).1, 0);
    delete(&old, INSTANCE, &persistent("9"));
    post(&new, INSTANCE, &persistent("2"));
    let mut bridge = Bridge::start(&address, &new);
    until("the way back", || instance(&old, 2)["ephemeral"] == false);
    bridge.conflicts(1);
    assert!(instance(&old, 9).is_null(), "what was removed after the import does not come back");
    assert_eq!(bridge.resolve(&["--keep", "old", "--all"]).1, 0);

    put(&old, INSTANCE, &[persistent("1"), vec![("weight", "3")]].concat());
    until("an edit", || instance(&new, 1)["weight"] == 3.0);
    delete(&new, INSTANCE, &persistent("2"));
    until("a removal", || instance(&old, 2).is_null());
    until("all is in sync", || bridge.status()["configs_differ"] == 0);

    // Without a revision, a removal that the bridge has not watched may be data loss.
    bridge.kill();
    delete(&old, INSTANCE, &persistent("1"));
    bridge.start_again();
    bridge.conflicts(1);
    assert!(instance(&new, 1).is_object());
}

#[test]
fn the_v2_catalog_accepts_a_grouped_service_name() {
    let server = Server::start();
    post(&server, INSTANCE, &at("1", &[("groupName", "G"), LONG_TTL]));
    let query = [("serviceName", "G@@s"), ("pageNo", "1"), ("pageSize", "9")];
    until("it is listed", || data(&server, "/v2/ns/catalog/instances", &query)["count"] == 1);
}
