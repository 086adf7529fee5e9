//! Prometheus HTTP service discovery (`http-api.md` 10.1), and the separate console port (1.1).

use crate::wire::auth::AuthServer;
use crate::wire::support::*;
use nacre_client::{ServiceName, instance};
use nacre_testkit::http::{Response, send, send_ok};
use nacre_testkit::server::{Server, free_port};
use serde_json::{Value, json};

const INSTANCE: &str = "/nacos/v1/ns/instance";

fn register_instance(server: &Server, namespace: &str, service: &str, ip: &str, more: &str) {
    let name = format!("namespaceId={namespace}&serviceName={service}");
    send_ok(server, "POST", &format!("{INSTANCE}?{name}&ip={ip}&port=80{more}"));
}

fn sorted_targets(response: &Response) -> Vec<String> {
    assert_eq!(response.status, 200, "{}", response.text_lossy());
    let list = response.json();
    let groups = list.as_array().expect("a list").iter();
    let mut names: Vec<String> = groups
        .map(|group| {
            let targets = group["targets"].as_array().expect("targets");
            assert_eq!(targets.len(), 1, "{group}");
            targets[0].as_str().expect("text").to_owned()
        })
        .collect();
    names.sort();
    names
}

#[test]
fn discovery_lists_all_targets_or_filters_by_namespace_and_service() {
    let server = Server::start();
    assert_eq!(sorted_targets(&send(&server, "GET", "/nacos/prometheus")), [""; 0]);
    register_instance(&server, "dev", "shop", "127.1.0.1", "&metadata=%7B%22a.b/c%22:%22x%22%7D");
    register_instance(&server, "dev", "G2@@shop", "127.1.0.2", "&healthy=false&enabled=false");
    register_instance(&server, "dev", "other", "127.1.0.3", "&clusterName=c1&ephemeral=false");
    register_instance(&server, "prod", "shop", "127.1.0.4", "");
    let client = client(&server);
    client
        .register(&ServiceName::public("grpc"), &instance("127.1.0.5", 81, &[("1st", "y")]))
        .expect("register");
    let all = ["127.1.0.1:80", "127.1.0.2:80", "127.1.0.3:80", "127.1.0.4:80", "127.1.0.5:81"];
    for (path, expected) in [
        ("", &all[..]),
        // The namespace in the query string is ignored; only the path selects one.
        ("?namespaceId=dev", &all),
        ("/", &all),
        ("/namespaceId/dev", &all[..3]),
        ("/namespaceId/public", &all[4..]),
        ("/namespaceId/absent", &[]),
        ("/namespaceId/dev/service/shop", &all[..2]),
        ("/namespaceId/%64ev/service/oth%65r", &all[2..3]),
        ("/namespaceId/dev/service/shop?serviceName=other", &all[..2]),
        ("/namespaceId/dev/service/absent", &[]),
        ("/namespaceId/dev/service/sho", &[]),
    ] {
        let response = send(&server, "GET", &format!("/nacos/prometheus{path}"));
        assert_eq!(sorted_targets(&response), expected, "{path}");
        let kind = response.header("content-type").expect("a type");
        assert_eq!(kind, "application/json; charset=UTF-8");
    }
    let label = |path: &str| -> Value {
        send_ok(&server, "GET", &format!("/nacos/prometheus/namespaceId/{path}")).json()[0]["labels"]
            .clone()
    };
    let shop = json!({"__meta_clusterName": "DEFAULT", "a_b_c": "x"});
    assert_eq!(label("prod/service/shop"), json!({"__meta_clusterName": "DEFAULT"}));
    assert_eq!(label("dev/service/other"), json!({"__meta_clusterName": "c1"}));
    assert_eq!(label("public"), json!({"__meta_clusterName": "DEFAULT", "_1st": "y"}));
    let both = send_ok(&server, "GET", "/nacos/prometheus/namespaceId/dev/service/shop").json();
    assert!(both.as_array().expect("two").iter().any(|group| group["labels"] == shop), "{both}");
    for (method, path, status) in [
        ("POST", "/nacos/prometheus", 405),
        ("GET", "/nacos/prometheus/namespaceId", 404),
        ("GET", "/nacos/prometheus/namespaceId/dev/service/a/b", 404),
        ("GET", "/prometheus", 404),
        ("GET", "/nacos/prometheus/namespaceId/%zz", 400),
    ] {
        assert_eq!(send(&server, method, path).status, status, "{method} {path}");
    }
}

#[test]
fn prometheus_discovery_can_be_disabled() {
    let server = Server::start_with(&["-D", "nacos.prometheus.metrics.enabled=false"]);
    for path in ["", "/namespaceId/public", "/namespaceId/public/service/s"] {
        assert_eq!(send(&server, "GET", &format!("/nacos/prometheus{path}")).status, 404);
    }
    send_ok(&server, "GET", "/nacos/metrics");
}

#[test]
fn prometheus_discovery_lists_only_instances_that_the_user_may_read() {
    let auth = AuthServer::start();
    for namespace in ["dev", "prod"] {
        let target = format!("{INSTANCE}?namespaceId={namespace}&serviceName=s&ip=10.0.0.1");
        let port = if namespace == "dev" { 1 } else { 2 };
        let created = auth.send("POST", &format!("{target}&port={port}"), "", &auth.admin_token);
        assert_eq!(created.status, 200, "{}", created.text());
    }
    let dev = auth.create_user("dev", "dev:*:*", "r");
    let find =
        |path: &str, token: &str| auth.send("GET", &format!("/nacos/prometheus{path}"), "", token);
    assert_eq!(find("", "").status, 403);
    assert_eq!(sorted_targets(&find("", &auth.admin_token)), ["10.0.0.1:1", "10.0.0.1:2"]);
    assert_eq!(sorted_targets(&find("", &dev)), ["10.0.0.1:1"]);
    assert_eq!(sorted_targets(&find("/namespaceId/dev/service/s", &dev)), ["10.0.0.1:1"]);
    assert_eq!(find("/namespaceId/prod", &dev).status, 403);
    assert_eq!(sorted_targets(&find("/namespaceId/absent", &dev)), [""; 0]);
}

fn start_with_console_port(more: &[&str]) -> (Server, u16) {
    let merged = ["-D", "nacos.deployment.type=merged"];
    let port = free_port();
    let key = format!("nacos.console.port={port}");
    (Server::start_with(&[&merged[..], &["-D", &key], more].concat()), port)
}

fn get_http_status(port: u16, path: &str) -> u16 {
    send(port, "GET", path).status
}

#[test]
fn console_has_its_own_port() {
    let (mut server, port) = start_with_console_port(&[]);
    for (path, status) in [
        ("/v3/console/server/state", 200),
        ("/v3/console/health/readiness", 200),
        ("/v3/console/cs/config/list?pageNo=1&pageSize=9", 200),
        ("/v3/console/core/namespace/list", 200),
        ("/v1/console/namespaces", 200),
        ("/actuator/prometheus", 200),
        ("/v1/ns/instance/list?serviceName=s", 404),
        ("/v3/admin/core/state", 404),
        ("/v3/client/ns/instance/list?serviceName=s", 404),
        ("/nacos/v3/console/server/state", 404),
        ("/prometheus", 404),
    ] {
        assert_eq!(get_http_status(port, path), status, "{path}");
    }
    let response = send(port, "GET", "/v3/console/server/state");
    let policy = response.header("content-security-policy").unwrap_or_default();
    assert!(policy.starts_with("script-src 'self'"), "{response:?}");
    // The main port also serves the console routes, with and without its context path.
    let main = server.http_port();
    assert_eq!(get_http_status(main, "/nacos/v3/console/server/state"), 200);
    assert_eq!(get_http_status(main, "/v3/console/server/state"), 200);
    // The port can be bound again after a kill and after a stop.
    server.kill_and_restart();
    assert_eq!(get_http_status(port, "/v3/console/server/state"), 200);
    assert!(server.terminate().success());
}

#[test]
fn console_port_uses_the_console_auth_setting() {
    let clients = ["-D", "nacos.core.auth.enabled=false"];
    let console = ["-D", "nacos.core.auth.console.enabled=true"];
    let (server, port) = start_with_console_port(&[clients, console].concat());
    for path in [
        "/v2/console/namespace?namespaceId=public",
        "/v3/auth/user/list?pageNo=1&pageSize=9",
        "/v3/console/cs/config/beta?dataId=d&groupName=G",
        "/v3/console/cs/config?dataId=d&groupName=G",
    ] {
        assert_eq!(get_http_status(port, path), 403, "{path}");
    }
    assert_eq!(get_http_status(port, "/v1/console/namespaces"), 403);
    let path = "/nacos/v2/console/namespace?namespaceId=public";
    assert_eq!(get_http_status(server.http_port(), path), 403);
}

#[test]
fn console_has_its_own_context_path() {
    let (_server, port) = start_with_console_port(&["-D", "nacos.console.contextPath=/ui"]);
    assert_eq!(get_http_status(port, "/ui/v3/console/server/state"), 200);
    assert_eq!(get_http_status(port, "/ui/v3/admin/core/state"), 404);
}
