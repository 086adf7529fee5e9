//! The Consul API for Dapr (`dapr.md`). `tests/tools/dapr.rs` runs Dapr's own resolver.

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use crate::wire::switches::set_switch;
use nacre_testkit::http::mock::StatusServer;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{self, Response, send_ok, send_with};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::port::Port;
use nacre_testkit::server::{Server, setting_args};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::TcpStream;
use std::time::{Duration, Instant};

pub const ENABLED: [&str; 2] = ["-D", "nacre.consul.enabled=true"];
const REGISTER: &str = "/v1/agent/service/register";
const ROW_LIMIT_SERIES: &str = r#"nacre_limit_reached_total{limit="rows_of_a_list"}"#;

pub fn start_with_consul(settings: &[&str]) -> Server {
    Server::start_with(&[&ENABLED[..], &setting_args(settings)].concat())
}

/// Disables health checks, so instances start and stay healthy.
fn disable_health_checks(server: &Server) {
    set_switch(server, "check", "false");
}

fn shorten_health_check_interval(server: &Server) {
    set_switch(server, "httpHealthParams", "%7B%22max%22:3000,%22min%22:500,%22factor%22:0%7D");
}

/// Builds a registration as daprd sends it, with the ID `{app}-{check_port}`.
fn registration_body(app: &str, port: u16, check_port: u16) -> Value {
    let url = format!("http://127.0.0.1:{check_port}/v1.0/healthz?appid={app}");
    json!({
        "ID": format!("{app}-{check_port}"), "Name": app, "Address": "127.0.0.1", "Port": port,
        "Meta": {"DAPR_PORT": "50002"}, "Check": null,
        "Checks": [{"CheckID": "daprHealth", "Interval": "15s", "HTTP": url}],
    })
}

fn with_field(mut body: Value, pointer: &str, value: Value) -> Value {
    *body.pointer_mut(pointer).expect("an existing field") = value;
    body
}

pub fn send(server: &Server, method: &str, target: &str, token: &str, body: &str) -> Response {
    let headers = format!("x-consul-token: {token}\r\n");
    send_with(server, method, target, &headers, body.as_bytes())
}

#[track_caller]
pub fn assert_response(response: &Response, status: u16, text: &str) {
    let actual = (response.status, response.text());
    assert!(actual.0 == status && actual.1.contains(text), "{actual:?}, not {status} {text}");
}

#[track_caller]
pub fn register(server: &Server, body: &Value) {
    assert_response(&send(server, "PUT", REGISTER, "", &body.to_string()), 200, "");
}

fn deregister(server: &Server, id: &str, token: &str) -> Response {
    send(server, "PUT", &format!("/v1/agent/service/deregister/{id}"), token, "")
}

fn service_ports(server: &Server, service_and_query: &str) -> Vec<u64> {
    let entries = send_ok(server, "GET", &format!("/v1/health/service/{service_and_query}")).json();
    let entries = entries.as_array().expect("a list").iter();
    let mut ports: Vec<_> = entries.map(|it| it["Service"]["Port"].as_u64().unwrap()).collect();
    ports.sort_unstable();
    ports
}

pub fn health_state_path(services: &[&str]) -> String {
    let terms: Vec<_> = services.iter().map(|name| format!("ServiceName==%22{name}%22")).collect();
    format!("/v1/health/state/any?filter={}", terms.join("+or+"))
}

pub fn consul_index(response: &Response) -> &str {
    response.header("x-consul-index").unwrap_or_else(|| panic!("no index: {response:?}"))
}

pub fn watch(server: &Server, target: &str, previous: &Response, token: &str) -> RawConnection {
    let mut http = RawConnection::connect(server);
    let headers = format!("x-consul-token: {token}\r\n");
    http.send_request("GET", &format!("{target}&index={}", consul_index(previous)), &headers, b"");
    // Wait, so that a query that wrongly does not block has time to return the old state.
    std::thread::sleep(QUIET);
    http
}

#[test]
fn consul_api_is_off_by_default_and_without_the_naming_module() {
    let body = registration_body("orders", 1, 2).to_string();
    let disabled = shared_server();
    assert_response(&send(&disabled, "PUT", REGISTER, "", &body), 404, "nacre.consul.enabled");
    for target in ["/v1/health/service/orders", "/v1/catalog/services", "/v1/status/leader"] {
        assert_response(&http::send(&disabled, "GET", target), 404, "nacre.consul.enabled");
    }
    let server = start_with_consul(&["nacos.functionMode=config"]);
    assert_response(&send(&server, "PUT", REGISTER, "", &body), 501, "naming");
    assert!(server.log().contains("nacre.consul.enabled is ignored"), "{}", server.log());
}

#[test]
fn http_check_result_sets_health_and_wakes_blocking_queries() {
    let (server, sidecar, application) =
        (start_with_consul(&[]), StatusServer::start(500), Port::closed());
    shorten_health_check_interval(&server);
    register(&server, &registration_body("orders", application.number(), sidecar.port()));
    let target = health_state_path(&["orders", "unknown"]);
    let mut latest = send_ok(&server, "GET", &target);
    assert_eq!(latest.json()[0]["Status"], "critical");
    assert_eq!(service_ports(&server, "orders?passing=1"), [0; 0]);
    for (status, expected, passing) in [(204, "passing", 1), (500, "critical", 0)] {
        let mut watcher = watch(&server, &target, &latest, "");
        sidecar.set_status(status);
        latest = watcher.response().expect("a response");
        assert_eq!(latest.json()[0]["Status"], expected);
        assert_eq!(service_ports(&server, "orders?cached=&passing=1").len(), passing);
    }
    let entry = &send_ok(&server, "GET", "/v1/health/service/orders").json()[0]["Service"];
    let expected = json!({
        "ID": format!("orders-{}", sidecar.port()), "Service": "orders", "Address": "127.0.0.1",
        "Port": application.number(), "Meta": {"DAPR_PORT": "50002"}, "Tags": [],
        "Weights": {"Passing": 1, "Warning": 1},
    });
    assert_eq!(entry, &expected);
    let hosts = send_ok(&server, "GET", "/nacos/v1/ns/instance/list?serviceName=orders").json();
    assert_eq!(hosts["hosts"][0]["port"], application.number());
}

#[test]
fn blocking_query_returns_only_when_its_result_changes() {
    let server = start_with_consul(&[]);
    disable_health_checks(&server);
    let target = health_state_path(&["orders"]);
    let empty = send_ok(&server, "GET", &target);
    let started_at = Instant::now();
    let unchanged =
        send_ok(&server, "GET", &format!("{target}&index={}&wait=400ms", consul_index(&empty)));
    assert_elapsed(started_at.elapsed(), Duration::from_millis(400));
    assert_eq!((unchanged.text(), consul_index(&unchanged)), ("[]", consul_index(&empty)));

    let mut watcher = watch(&server, &target, &empty, "");
    register(&server, &registration_body("other", 1, 2));
    let elsewhere = registration_body("orders", 9, 2).to_string();
    assert_response(&send(&server, "PUT", &format!("{REGISTER}?dc=dev"), "", &elsewhere), 200, "");
    register(&server, &registration_body("orders", 1, 2));
    let first = watcher.response().expect("a response");
    assert_eq!(first.json()[0]["ServiceID"], "orders-2");
    assert_eq!(
        (service_ports(&server, "orders"), service_ports(&server, "orders?dc=dev")),
        (vec![1], vec![9])
    );

    // Dapr reloads a service only if Node, ServiceID or Status differs.
    let mut watcher = watch(&server, &target, &first, "");
    register(&server, &registration_body("orders", 1, 2));
    register(
        &server,
        &with_field(registration_body("orders", 1, 2), "/Meta/DAPR_PORT", json!("50003")),
    );
    let second = watcher.response().expect("a response");
    assert_ne!(second.json()[0]["Node"], first.json()[0]["Node"]);
    let outdated = send_ok(&server, "GET", &format!("{target}&index={}", consul_index(&empty)));
    assert_eq!(consul_index(&outdated), consul_index(&second));

    register(&server, &registration_body("orders", 3, 2));
    assert_eq!(service_ports(&server, "orders"), [3], "the same ID with another application port");
}

#[test]
fn consul_writes_do_not_change_instances_of_other_apis_or_hosts() {
    let server = start_with_consul(&[]);
    disable_health_checks(&server);
    let nacos = |method: &str, more: &str| {
        let query = format!("serviceName=orders&ip=127.0.0.1&ephemeral=false&{more}");
        send_ok(&server, method, &format!("/nacos/v1/ns/instance?{query}"));
    };
    nacos("POST", "port=1");
    nacos("POST", "port=2&metadata=DAPR_PORT=50002");
    nacos("POST", "port=3&metadata=DAPR_PORT=50002&enabled=false");
    nacos("POST", "port=4&metadata=DAPR_PORT=50002&weight=0");
    assert_eq!(service_ports(&server, "orders?passing=1"), [2]);
    let taken = registration_body("orders", 2, 9).to_string();
    assert_response(&send(&server, "PUT", REGISTER, "", &taken), 409, "another API");
    assert_response(&deregister(&server, "orders-127.0.0.1-2", ""), 404, "unknown service ID");

    for (ip, port) in [("127.0.0.1", 11), ("127.0.0.2", 12), ("127.0.0.3", 13)] {
        let check = json!({"TCP": format!("{ip}:{port}")});
        let meta = json!({"DAPR_PORT": "50002"});
        let body =
            json!({"Name": "orders", "Address": ip, "Port": port, "Meta": meta, "Check": check});
        register(&server, &body);
    }
    assert_response(&deregister(&server, "orders?dc=dev", ""), 404, "unknown service ID");
    assert_response(&deregister(&server, "orders", ""), 200, "");
    assert_response(&deregister(&server, "orders", ""), 409, "ambiguous");
    assert_eq!(service_ports(&server, "orders"), [1, 2, 12, 13]);

    send_ok(&server, "POST", "/nacos/v1/ns/instance?serviceName=sdk&ip=127.0.0.1&port=1");
    let ephemeral = registration_body("sdk", 2, 3).to_string();
    assert_response(&send(&server, "PUT", REGISTER, "", &ephemeral), 400, "is ephemeral service");
}

#[test]
fn consul_api_rejects_bad_input_and_stores_nothing() {
    let (server, sidecar) = (start_with_consul(&[]), Port::closed());
    let port = sidecar.number();
    let valid = registration_body("orders", 1, port);
    let url = format!("http://127.0.0.1:{port}/");
    let target = "IP is the Address";
    for (pointer, value, error) in [
        ("/Name", json!(" "), "Name is required"),
        ("/Name", json!("g@@orders"), "serviceName"),
        ("/ID", json!("a\"b"), "ID must be"),
        ("/ID", json!("x".repeat(257)), "ID must be"),
        ("/Address", json!("localhost"), "must be an IP address"),
        ("/Address", json!("0.0.0.0"), "may not probe"),
        ("/Port", json!(0), "Port must be"),
        ("/Port", json!(65_536), "Port must be"),
        ("/Port", json!("80"), "invalid registration"),
        ("/Meta", json!({"consul.owner": "x"}), "Meta keys"),
        ("/Meta", json!({"long": "x".repeat(2_000)}), "Metadata"),
        ("/Checks", json!([]), "found 0"),
        ("/Check", json!({"HTTP": url}), "found 2"),
        ("/Checks/0", json!({"TTL": "10s"}), "either TCP"),
        ("/Checks/0", json!({"HTTP": url, "Method": "POST"}), "either TCP"),
        ("/Checks/0", json!({"HTTP": url, "Header": {"Host": ["x"]}}), "either TCP"),
        ("/Checks/0", json!({"TCP": format!("127.0.0.2:{port}")}), target),
        ("/Checks/0/HTTP", json!(format!("http://127.0.0.2:{port}/")), target),
        ("/Checks/0/HTTP", json!(format!("http://localhost:{port}/")), target),
        ("/Checks/0/HTTP", json!(format!("http://127.0.0.1:{port}@127.0.0.2:{port}/")), target),
        ("/Checks/0/HTTP", json!(format!("https://127.0.0.1:{port}/")), target),
        ("/Checks/0/HTTP", json!(format!("{url} HTTP/1.1\r\nX: y")), target),
        ("/Checks/0/HTTP", json!(format!("{url}{}", "x".repeat(5_000))), "exceed 4096"),
    ] {
        let body = with_field(valid.clone(), pointer, value).to_string();
        assert_response(&send(&server, "PUT", REGISTER, "", &body), 400, error);
    }
    for body in ["", "{", "null", "7"] {
        assert_response(&send(&server, "PUT", REGISTER, "", body), 400, "invalid registration");
    }
    assert_response(&send(&server, "PUT", REGISTER, "", &" ".repeat(65_537)), 413, "65536");
    for (method, target, status, error) in [
        ("GET", REGISTER, 405, "PUT"),
        ("PUT", "/v1/agent/self", 405, "GET"),
        ("GET", "/v1/catalog/nodes", 501, "not supported; use /v1/agent/self"),
        ("GET", "/v1/kv/app", 501, "not supported"),
        ("GET", "/v1/other/services", 404, "unknown path"),
        ("GET", "/v1/catalog/services?filter=x", 400, "'filter' is not supported"),
        ("GET", &format!("/v1/catalog/service/a?{}", "tag=x&".repeat(33)), 400, "32 tags"),
        ("PUT", "/v1/agent/service/deregister/%FF", 400, "path"),
        ("GET", "/v1/health/service/a%20b", 400, "serviceName"),
        ("GET", "/v1/health/service/orders?dc=a.b", 400, "namespaceId"),
        ("GET", "/v1/health/service/orders?dc=%FF", 400, "dc"),
        ("GET", "/v1/health/service/orders?index=-1", 400, "invalid index"),
        ("GET", "/v1/health/service/orders?wait=5", 400, "invalid wait"),
        ("GET", "/v1/health/service/orders?ns=blue", 400, "'ns' is not supported"),
        ("GET", "/v1/health/service/orders?filter=x", 400, "'filter' is not supported"),
        ("GET", "/v1/health/state/any?filter=x", 400, "expected a filter"),
        ("GET", "/v1/health/state/any?filter=ServiceName==%22a%22+or+", 400, "expected a filter"),
    ] {
        assert_response(&http::send(&server, method, target), status, error);
    }
    assert_eq!(send_ok(&server, "GET", &health_state_path(&["orders", "a%20b"])).text(), "[]");
}

#[test]
fn consul_api_checks_permissions_and_ownership_and_is_audited() {
    let log = ["-D", "nacre.log=warn,nacre::audit=info"];
    let auth = AuthServer::start_with(&[ENABLED, log].concat());
    let (server, sidecar) = (&auth.server, Port::closed());
    auth.create_user("orders", "public:DEFAULT_GROUP:naming/orders", "rw");
    auth.create_user("reader", "public:*:*", "r");
    let (writer, reader) = ("orders:orders-pw", "reader:reader-pw");
    let body = |app| registration_body(app, 1, sidecar.number()).to_string();
    let id = format!("orders-{}", sidecar.number());
    let both = health_state_path(&["orders", "billing"]);
    for token in ["", "orders:wrong", "no-token"] {
        assert_response(&send(server, "GET", "/v1/agent/self", token, ""), 403, "");
        assert_response(&send(server, "GET", &both, token, ""), 403, "");
        assert_response(&send(server, "PUT", REGISTER, token, &body("orders")), 403, "");
    }
    assert_response(&send(server, "GET", "/v1/agent/self", reader, ""), 200, "Datacenter");
    assert_response(&send(server, "PUT", REGISTER, reader, &body("orders")), 403, "");
    assert_response(&send(server, "PUT", REGISTER, writer, &body("billing")), 403, "");
    assert_response(
        &send(server, "PUT", &format!("{REGISTER}?dc=dev"), writer, &body("orders")),
        403,
        "",
    );
    assert_response(&send(server, "PUT", REGISTER, writer, &body("orders")), 200, "");
    assert_response(&send(server, "PUT", REGISTER, &auth.admin_token, &body("billing")), 200, "");

    assert_response(&send(server, "GET", "/v1/health/service/billing", writer, ""), 403, "");
    let rows = |token| send(server, "GET", &both, token, "").json().as_array().unwrap().len();
    assert_eq!((rows(writer), rows(reader)), (1, 2));

    let mut watcher = watch(server, &both, &send(server, "GET", &both, reader, ""), reader);
    auth.admin_ok("PUT", "/nacos/v3/auth/user", "username=reader&newPassword=another-pw");
    assert_response(&watcher.response().expect("a response"), 403, "");

    assert_response(&deregister(server, &id, &auth.admin_token), 404, "unknown service ID");
    let permission = "role=of-orders&resource=public:DEFAULT_GROUP:naming/orders&action=rw";
    auth.admin_ok("DELETE", &format!("/nacos/v3/auth/permission?{permission}"), "");
    assert_response(&deregister(server, &id, writer), 403, "");
    auth.admin_ok("POST", "/nacos/v3/auth/permission", permission);
    assert_response(&deregister(server, &id, writer), 200, "");
    assert_eq!(rows(&auth.admin_token), 1);

    let log = server.log();
    assert!(!log.contains("-pw"), "{log}");
    for (user, call, status) in
        [("reader", "register", 403), ("orders", "register", 200), ("orders", "deregister", 200)]
    {
        let fields = [
            format!("user=\"{user}\""),
            format!("what=PUT /v1/agent/service/{call}"),
            format!("serviceName=\"orders\" outcome={status}"),
            "api=\"consul\"".to_owned(),
        ];
        let is_record = |line: &str| fields.iter().all(|field| line.contains(field));
        assert!(log.lines().any(is_record), "no {fields:?} in {log}");
    }
}

#[test]
fn instance_quota_and_watch_limits_are_enforced() {
    let arguments = [ENABLED, ["-D", "nacre.quota.instances=*=1"], ["--cores", "0"]];
    let server = Server::start_with(&arguments.concat());
    disable_health_checks(&server);
    register(&server, &registration_body("orders", 1, 2));
    let second = registration_body("orders", 3, 4).to_string();
    assert_response(&send(&server, "PUT", REGISTER, "", &second), 503, "nacre.quota.instances");

    let names: Vec<String> = (0..257).map(|number| format!("app{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    assert_response(&http::send(&server, "GET", &health_state_path(&names)), 400, "more than 256");
    let target = health_state_path(&names[..256]);
    let target = format!("{target}&index={}", consul_index(&send_ok(&server, "GET", &target)));
    let mut watchers: Vec<RawConnection> =
        (0..8_192 / 256 + 1).map(|_| RawConnection::connect(&server)).collect();
    watchers.iter_mut().for_each(|watcher| watcher.send_request("GET", &target, "", b""));
    until_metric(&server, ROW_LIMIT_SERIES, 2.0);
    let brief = || http::send(&server, "GET", &format!("{target}&wait=1ms"));
    assert_response(&brief(), 503, "too many services are watched");
    assert_eq!(service_ports(&server, "orders"), [1]);
    drop(watchers);
    until("disconnecting frees the watches", || brief().status == 200);
}

#[test]
fn consul_reuses_generated_cluster_names_once_their_check_port_is_unused() {
    let server = start_with_consul(&[]);
    disable_health_checks(&server);
    register(&server, &registration_body("orders", 1, 1));
    let mut names = BTreeSet::new();
    for check_port in 2..280 {
        register(&server, &registration_body("orders", 2, check_port));
        let service =
            send_ok(&server, "GET", "/nacos/v1/ns/catalog/service?serviceName=orders").json();
        let clusters = service["clusters"].as_array().expect("a list").iter();
        names.extend(clusters.clone().map(|cluster| cluster["name"].to_string()));
        let ports = clusters.map(|cluster| cluster["defaultCheckPort"].as_u64().unwrap());
        assert_eq!(ports.collect::<BTreeSet<_>>(), [1, check_port.into()].into());
    }
    assert_eq!(names.len(), 256);
}

#[test]
fn consul_cleanup_removes_only_dead_or_replaced_sidecars() {
    let server = start_with_consul(&["nacre.consul.remove-after-seconds=1"]);
    shorten_health_check_interval(&server);
    let (healthy, failing, dead) =
        (StatusServer::start(204), StatusServer::start(500), Port::closed());
    let foreign = format!("serviceName=orders&ip=127.0.0.1&port={}", dead.number());
    let foreign = format!("{foreign}&ephemeral=false&metadata=DAPR_PORT=1");
    send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{foreign}"));
    register(&server, &registration_body("orders", 1, healthy.port()));
    register(&server, &registration_body("orders", 2, failing.port()));
    let failed = r#"nacre_health_probes_total{outcome="failed"}"#;
    until_metric(&server, failed, 3.0);
    register(&server, &registration_body("orders", 3, dead.number()));
    until("the dead sidecar is removed", || !service_ports(&server, "orders").contains(&3));
    assert_eq!(service_ports(&server, "orders"), [1, 2, dead.number().into()]);

    // Register another service whose check uses the failing sidecar's address.
    let check = json!({"TCP": format!("127.0.0.1:{}", failing.port()), "Status": "passing"});
    register(&server, &with_field(registration_body("billing", 4, 0), "/Checks/0", check));
    until("the replaced sidecar is removed", || !service_ports(&server, "orders").contains(&2));
    assert_eq!(service_ports(&server, "orders"), [1, dead.number().into()]);
    assert_eq!(service_ports(&server, "billing"), [4]);
}

#[test]
fn consul_registrations_health_checks_and_indexes_survive_a_restart() {
    let (mut server, sidecar) = (start_with_consul(&[]), StatusServer::start(500));
    shorten_health_check_interval(&server);
    register(&server, &registration_body("orders", 1, sidecar.port()));
    let target = health_state_path(&["orders"]);
    let latest = send_ok(&server, "GET", &target);
    server.kill();
    server.respawn();
    // A registration is accepted even while the node is still replaying its log.
    until("the port opens", || TcpStream::connect(("127.0.0.1", server.http_port())).is_ok());
    register(&server, &registration_body("early", 2, sidecar.port()));
    let mut watcher = watch(&server, &target, &latest, "");
    sidecar.set_status(204);
    let latest = watcher.response().expect("a response");
    assert_eq!(latest.json()[0]["Status"], "passing");
    assert_response(&deregister(&server, &format!("early-{}", sidecar.port()), ""), 200, "");
    assert_eq!(service_ports(&server, "early"), [0; 0]);
}

#[test]
fn every_node_of_a_cluster_serves_the_same_registrations() {
    let mut cluster = Nodes::start_with(3, &[ENABLED[1]]);
    let (sidecar, target) = (StatusServer::start(204), health_state_path(&["orders"]));
    let nodes = &mut cluster.nodes;
    let passing = |port| {
        let mut body = registration_body("orders", port, sidecar.port());
        body["Checks"][0]["Status"] = json!("passing");
        with_field(body, "/ID", json!(format!("orders-{port}")))
    };
    disable_health_checks(&nodes[0]);
    let mut watcher = watch(&nodes[2], &target, &send_ok(&nodes[1], "GET", &target), "");
    register(&nodes[0], &passing(1));
    let latest = watcher.response().expect("a response");
    assert_eq!(consul_index(&latest), consul_index(&send_ok(&nodes[0], "GET", &target)));

    let addresses: Vec<_> = nodes.iter().map(|node| json!(node.address())).collect();
    until("a leader", || addresses.contains(&http::get_json(&nodes[2], "/v1/status/leader")));

    // The first node bootstraps the cluster, so this usually kills the leader.
    nodes[0].kill();
    register(&nodes[1], &passing(2));
    let mut status = 503;
    until("a quorum", || {
        status = deregister(&nodes[2], "orders-1", "").status;
        status != 503
    });
    assert_ne!(status, 409);
    nodes[0].start_again();
    for node in nodes {
        until("every node lists the survivor", || service_ports(node, "orders") == [2]);
    }
}
