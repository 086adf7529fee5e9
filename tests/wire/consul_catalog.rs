//! Consul's catalog (`consul.md`). `tests/tools/consul.rs` runs Traefik and Prometheus against it.

use crate::wire::auth::AuthServer;
use crate::wire::consul::{
    ENABLED, assert_response, consul_index, health_state_path, register, send, start_with_consul,
    watch,
};
use crate::wire::support::*;
use nacre_client::{ServiceName, instance};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{self, get_json, send_ok, send_with};
use nacre_testkit::port::Port;
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const SERVICES: &str = "/v1/catalog/services?stale=";
const CHECKS: &str = "/v1/health/state/any?stale=";

fn add_instance(server: &Server, query: &str) {
    send_ok(server, "POST", &format!("/nacos/v1/ns/instance?ip=127.0.0.1&{query}"));
}

fn json_field_of_rows(rows: &Value, pointer: &str) -> Value {
    let rows = rows.as_array().expect("a list").iter();
    rows.map(|row| row.pointer(pointer).expect("a member").clone()).collect()
}

#[test]
fn nacos_instances_are_listed_with_tags_and_metadata() {
    let server = start_with_consul(&[]);
    let (client, orders) = (client(&server), ServiceName::public("orders"));
    let mut instances: Vec<_> = (1..=4).map(|port| instance("127.0.0.1", port, &[])).collect();
    instances[0] = instance("127.0.0.1", 1, &[("tags", "blue, web"), ("zone", "a\"b")]);
    instances[0].weight = 3.0;
    (instances[1].healthy, instances[2].enabled, instances[3].weight) = (false, false, 0.0);
    client.batch_register(&orders, &instances).expect("register");
    let grouped = ServiceName { group: "shop".into(), ..orders };
    client.register(&grouped, &instance("127.0.0.1", 5, &[])).expect("register");
    let elsewhere = ServiceName { namespace: "dev".into(), ..ServiceName::public("billing") };
    client.register(&elsewhere, &instance("127.0.0.1", 6, &[])).expect("register");
    client.register(&ServiceName::public("disabled"), &instances[2]).expect("register");

    let (tags, meta) = (json!(["blue", "web", "zone=a\"b"]), json!(instances[0].metadata));
    assert_eq!(get_json(&server, SERVICES), json!({"orders": tags, "shop@@orders": []}));
    assert_eq!(get_json(&server, &format!("{SERVICES}&dc=dev")), json!({"billing": []}));
    let health = get_json(&server, "/v1/health/service/orders");
    let expected = json!({
        "ID": "orders-127.0.0.1-1", "Service": "orders", "Tags": tags, "Address": "127.0.0.1",
        "Port": 1, "Meta": meta, "Weights": {"Passing": 3, "Warning": 1},
    });
    assert_eq!(health[0]["Service"], expected);
    assert_eq!(json_field_of_rows(&health, "/Checks/0/Status"), json!(["passing", "critical"]));
    let expected = json!({
        "ID": health[0]["Node"]["ID"], "Node": "127.0.0.1", "Address": "127.0.0.1",
        "Datacenter": "public", "ServiceID": "orders-127.0.0.1-1", "ServiceName": "orders",
        "ServiceTags": tags, "ServiceAddress": "127.0.0.1", "ServicePort": 1, "ServiceMeta": meta,
        "ServiceWeights": {"Passing": 3, "Warning": 1},
    });
    assert_eq!(get_json(&server, "/v1/catalog/service/orders")[0], expected);
    for (query, ports) in [
        ("orders", json!([1, 2])),
        ("orders?tag=web&tag=BLUE", json!([1])),
        ("orders?tag=web&tag=green", json!([])),
        ("shop@@orders", json!([5])),
        ("billing", json!([])),
        ("billing?dc=dev", json!([6])),
    ] {
        for (route, pointer) in [("health", "/Service/Port"), ("catalog", "/ServicePort")] {
            let rows = get_json(&server, &format!("/v1/{route}/service/{query}"));
            assert_eq!(json_field_of_rows(&rows, pointer), ports, "{route} {query}");
        }
    }
    let ids = json!(["orders-127.0.0.1-1", "orders-127.0.0.1-2", "shop@@orders-127.0.0.1-5"]);
    assert_eq!(json_field_of_rows(&get_json(&server, CHECKS), "/ServiceID"), ids);
    assert_eq!(get_json(&server, "/v1/agent/self")["Config"]["Datacenter"], "public");
    assert_eq!(get_json(&server, "/v1/status/leader"), server.address());

    let sidecar = Port::closed();
    let check = json!({"TCP": format!("127.0.0.1:{}", sidecar.number())});
    let mut body = json!({"Name": "tagged", "Address": "127.0.0.1", "Port": 7, "Check": check});
    (body["Tags"], body["Meta"]) = (json!(["a,b"]), json!({"zone": "a"}));
    register(&server, &body);
    assert_eq!(get_json(&server, SERVICES)["tagged"], json!(["a,b"]));
}

#[test]
fn dapr_sees_only_instances_with_a_sidecar() {
    let server = start_with_consul(&[]);
    add_instance(&server, "serviceName=mixed&port=1");
    add_instance(&server, "serviceName=mixed&port=2&metadata=DAPR_PORT=50002");
    add_instance(&server, "serviceName=plain&port=3");
    let get = |agent: &str, target: &str| {
        send_with(&server, "GET", target, &format!("user-agent: {agent}\r\n"), b"").json()
    };
    let go = "Go-http-client/1.1";
    for (agent, query, ports) in [
        (go, "mixed?cached=&passing=1", json!([2])),
        (go, "plain?cached=&passing=1", json!([])),
        (go, "mixed?passing=1", json!([2])),
        (go, "plain?passing=1", json!([3])),
        (go, "mixed?cached=", json!([1, 2])),
        ("curl/8", "mixed?passing", json!([1, 2])),
    ] {
        let rows = get(agent, &format!("/v1/health/service/{query}"));
        assert_eq!(json_field_of_rows(&rows, "/Service/Port"), ports, "{agent} {query}");
    }
    let names = |agent| {
        json_field_of_rows(&get(agent, &health_state_path(&["mixed", "plain"])), "/ServiceName")
    };
    assert_eq!(
        (names(go), names("curl/8")),
        (json!(["mixed"]), json!(["mixed", "mixed", "plain"]))
    );
}

#[test]
fn namespace_wide_queries_block_until_their_result_changes() {
    let server = start_with_consul(&[]);
    let (client, orders) = (client(&server), ServiceName::public("orders"));
    client.register(&orders, &instance("127.0.0.1", 1, &[])).expect("register");
    let initial = send_ok(&server, "GET", SERVICES);
    let unchanged = format!("{SERVICES}&index={}&wait=1ms", consul_index(&initial));
    assert_eq!(consul_index(&send_ok(&server, "GET", &unchanged)), consul_index(&initial));
    let mut services = watch(&server, SERVICES, &initial, "");
    let mut checks = watch(&server, CHECKS, &send_ok(&server, "GET", CHECKS), "");

    add_instance(&server, "serviceName=other&port=1&namespaceId=dev");
    client.register(&orders, &instance("127.0.0.1", 2, &[])).expect("register");
    let checks = checks.response().expect("a response").json();
    assert_eq!(json_field_of_rows(&checks, "/ServiceID"), json!(["orders-127.0.0.1-2"]));
    drop(client);
    assert_eq!(services.response().expect("a response").text(), "{}");
}

#[test]
fn large_results_are_complete_and_the_same_for_all_watchers() {
    let server = start_with_consul(&[]);
    let (client, large) = (client(&server), ServiceName::public("large"));
    let mut instances: Vec<_> = (1..=700).map(|port| instance("127.0.0.1", port, &[])).collect();
    client.batch_register(&large, &instances).expect("register");
    let target = "/v1/health/service/large";
    let watched = format!("{target}?index={}", consul_index(&send_ok(&server, "GET", target)));
    let mut watchers: Vec<_> = (0..40).map(|_| RawConnection::connect(&server)).collect();
    watchers
        .iter_mut()
        .for_each(|it| it.send_request("GET", &watched, "accept-encoding: gzip\r\n", b""));
    instances.push(instance("127.0.0.1", 701, &[("last", "true")]));
    client.batch_register(&large, &instances).expect("register");
    let current = send_ok(&server, "GET", target);
    assert_eq!(current.json().as_array().expect("a list").len(), 701);
    for mut watcher in watchers {
        let response = watcher.response().expect("a response");
        assert!(
            response.text() == current.text() && consul_index(&response) == consul_index(&current)
        );
    }
    // The lists must be complete although the owner core returns this service in several pages.
    assert_eq!(send_ok(&server, "GET", SERVICES).text(), r#"{"large":["last=true"]}"#);
    assert_eq!(get_json(&server, CHECKS).as_array().expect("a list").len(), 701);
}

#[test]
fn each_user_sees_only_the_services_that_it_may_read() {
    let auth = AuthServer::start_with(&ENABLED);
    let server = &auth.server;
    for service in ["orders", "billing", "orders&groupName=shop"] {
        let target = format!("/nacos/v1/ns/instance?ip=127.0.0.1&port=1&serviceName={service}");
        assert_eq!(auth.send("POST", &target, "", &auth.admin_token).status, 200);
    }
    let reader = auth.create_user("reader", "public:DEFAULT_GROUP:naming/orders", "r");
    let get = |target: &str, token: &str| send(server, "GET", target, token, "");
    for target in [SERVICES, CHECKS, "/v1/catalog/service/orders", "/v1/status/leader"] {
        assert_response(&get(target, ""), 403, "");
    }
    assert_eq!(get(SERVICES, &auth.admin_token).json().as_object().expect("an object").len(), 3);
    assert_eq!(get(SERVICES, &reader).json(), json!({"orders": []}));
    assert_eq!(json_field_of_rows(&get(CHECKS, &reader).json(), "/ServiceName"), json!(["orders"]));
    for service in ["billing", "shop@@orders"] {
        let target = format!("/v1/catalog/service/{service}");
        assert_response(&get(&target, &auth.admin_token), 200, service);
        assert_response(&get(&target, &reader), 403, "");
    }
    assert_response(
        &http::send(server, "GET", &format!("{SERVICES}&token={reader}")),
        200,
        "orders",
    );
    let bearer = "authorization: Bearer reader:reader-pw\r\n";
    assert_response(&send_with(server, "GET", SERVICES, bearer, b""), 200, "orders");

    let mut watcher = watch(server, SERVICES, &get(SERVICES, &reader), &reader);
    let permission = "role=of-reader&resource=public:DEFAULT_GROUP:naming/orders&action=r";
    auth.admin_ok("DELETE", &format!("/nacos/v3/auth/permission?{permission}"), "");
    assert_eq!(watcher.response().expect("a response").text(), "{}");
}

#[test]
fn concurrent_requests_with_the_same_password_all_succeed() {
    let auth = AuthServer::start_with(&[ENABLED, ["--cores", "0"]].concat());
    auth.admin_ok("POST", "/nacos/v3/auth/user", "username=dapr&password=dapr-pw");
    let mut sidecars: Vec<_> = (0..150).map(|_| RawConnection::connect(&auth.server)).collect();
    for sidecar in &mut sidecars {
        sidecar.send_request("GET", "/v1/agent/self", "x-consul-token: dapr:dapr-pw\r\n", b"");
    }
    for mut sidecar in sidecars {
        assert_response(&sidecar.response().expect("a response"), 200, "");
    }
}

#[test]
fn catalog_follows_each_kind_of_change_in_one_of_its_services() {
    let server = start_with_consul(&[]);
    let (client, orders) = (client(&server), ServiceName::public("orders"));
    add_instance(&server, "port=9&serviceName=billing");
    let tagged = |tag| instance("127.0.0.1", 1, &[("tags", tag)]);
    let (mut unhealthy, mut disabled, mut weightless) = (tagged("b"), tagged("b"), tagged("b"));
    (unhealthy.healthy, disabled.enabled, weightless.weight) = (false, false, 0.0);

    for (instance, tags, statuses) in [
        (tagged("a"), json!(["a"]), json!(["passing", "passing"])),
        (tagged("b"), json!(["b"]), json!(["passing", "passing"])),
        (unhealthy, json!(["b"]), json!(["passing", "critical"])),
        (disabled, Value::Null, json!(["passing"])),
        (tagged("b"), json!(["b"]), json!(["passing", "passing"])),
        (weightless, Value::Null, json!(["passing"])),
    ] {
        client.batch_register(&orders, &[instance]).expect("register");
        let services = get_json(&server, SERVICES);
        assert_eq!((&services["orders"], &services["billing"]), (&tags, &json!([])));
        assert_eq!(json_field_of_rows(&get_json(&server, CHECKS), "/Status"), statuses);
    }
}
