//! The catalog routes and instance lists, as programs for Nacos 2.5 read them (`http-api.md` 3.2).

use crate::wire::support::*;
use nacre_client::instance;
use nacre_testkit::http::{get_json, request, send, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const PAGE: &str = "pageNo=1&pageSize=10";

/// Registers `stock`: port 1 is available, 2 unhealthy, 3 disabled, and 4 both.
fn server_with_stock() -> Server {
    let server = Server::start();
    let states = ["", "healthy=false", "enabled=false", "healthy=false&enabled=false"];
    for (state, port) in states.into_iter().zip(1..) {
        let instance = format!("serviceName=stock&ip=127.0.0.1&port={port}&{state}");
        send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{instance}"));
    }
    server
}

fn ports(hosts: &Value, select: impl Fn(&Value) -> bool) -> Vec<i64> {
    let hosts = hosts.as_array().expect("a list").iter().filter(|host| select(host));
    let mut ports: Vec<_> = hosts.map(|host| host["port"].as_i64().expect("a port")).collect();
    ports.sort_unstable();
    ports
}

fn first_listed(server: &Server, parameters: &str, pointer: &str) -> Value {
    let path = format!("/nacos/v1/ns/catalog/services?{PAGE}&{parameters}");
    nacre_testkit::wait::until_some("the service is listed", || {
        get_json(server, &path).pointer(pointer).cloned()
    })
}

#[test]
fn the_catalog_has_the_fields_of_nacos_2() {
    let server = server_with_stock();

    let stock = first_listed(&server, "withInstances=true", "/0");
    let hosts = &stock["clusterMap"]["DEFAULT"]["hosts"];
    assert_eq!(ports(hosts, |host| host["valid"] == true), [1, 3]);
    assert_eq!(ports(hosts, |host| host["valid"] == false), [2, 4]);
    assert_eq!((&stock["protectThreshold"], &stock["ephemeral"]), (&json!(0.0), &json!(true)));

    let detail = get_json(&server, "/nacos/v1/ns/catalog/service?serviceName=stock");
    for name in ["useIPPort4Check", "useIpPort4Check"] {
        assert_eq!(detail["clusters"][0][name], true, "{name}");
    }

    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=G&content=x&type=yaml");
    let config = get_json(&server, "/nacos/v1/cs/configs/catalog?dataId=a&group=G");
    assert_eq!(config["data"]["type"], "yaml");
}

#[test]
fn the_v2_catalog_selects_instances_by_their_state() {
    let server = server_with_stock();
    for (filter, expected) in [
        ("", &[1, 2, 3, 4][..]),
        ("healthyOnly=true", &[1, 3]),
        ("healthyOnly=false", &[2, 4]),
        ("enabledOnly=true", &[1, 2]),
        ("enabledOnly=false", &[3, 4]),
        ("healthyOnly=true&enabledOnly=true", &[1]),
    ] {
        let path = format!("/nacos/v2/ns/catalog/instances?serviceName=stock&{PAGE}&{filter}");
        let page = send_ok(&server, "GET", &path).data();
        assert_eq!(ports(&page["instances"], |_| true), expected, "{filter}");
        assert_eq!(page["count"], expected.len(), "{filter}");
    }
}

#[test]
fn only_v1_takes_an_unknown_value_of_healthy_only_as_false() {
    let server = server_with_stock();
    let path =
        |version| format!("/nacos/{version}/ns/instance/list?serviceName=stock&healthyOnly=null");

    assert_eq!(ports(&get_json(&server, &path("v1"))["hosts"], |_| true), [1, 2]);
    assert_eq!(send(&server, "GET", &path("v2")).status, 400);
}

#[test]
fn an_instance_of_two_clients_counts_once_and_can_reach_the_default_threshold() {
    let server = Server::start();
    let mut unhealthy = instance("127.0.0.1", 1, &[]);
    unhealthy.healthy = false;
    let clients = [client(&server), client(&server)];
    for client in &clients {
        client.register(&service("twice"), &unhealthy).expect("register");
    }

    let listed = first_listed(&server, "", "/serviceList/0");
    assert_eq!((&listed["ipCount"], &listed["triggerFlag"]), (&json!(1), &json!("true")));
}

#[test]
fn an_http_instance_stays_apart_from_a_grpc_instance_with_its_address() {
    let server = Server::start();
    let publisher = client(&server);
    publisher.register(&service("shared"), &instance("127.0.0.1", 1, &[])).expect("register");
    let address = "serviceName=shared&ip=127.0.0.1&port=1";
    request(&server, "POST", &format!("/nacos/v1/ns/instance?{address}"))
        .form(&[("metadata", "preserved.heart.beat.interval=1234")])
        .send_ok();

    let beat = send_ok(&server, "PUT", &format!("/nacos/v1/ns/instance/beat?{address}"));
    assert_eq!(beat.json()["clientBeatInterval"], 1234);

    let edit = request(&server, "PUT", "/nacos/v1/ns/instance/metadata/batch").query(&[
        ("serviceName", "shared"),
        ("metadata", "zone=east"),
        ("instances", r#"[{"ip":"127.0.0.1","port":1}]"#),
    ]);
    assert_eq!(edit.send_ok().json()["updated"].as_array().map(Vec::len), Some(1));
}
