//! Tests that Traefik and Prometheus discover instances through the Consul catalog (`consul.md`).

use crate::tools::has_tool;
use crate::tools::prometheus::Prometheus;
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::http::{self, request};
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Server, free_port};
use nacre_testkit::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const TOKEN: &str = "nacos:first-secret";

fn start_server() -> Server {
    let settings = ["-D", "nacre.consul.enabled=true", "-D", "nacos.core.auth.enabled=true"];
    let server = Server::start_with(&settings);
    http::send_ok(&server, "POST", "/nacos/v3/auth/user/admin?password=first-secret");
    server
}

fn instance_request(
    server: &Server,
    method: &str,
    service: &str,
    port: u16,
    more: &[(&str, &str)],
) {
    let port = port.to_string();
    let address = [("serviceName", service), ("ip", "127.0.0.1"), ("port", &port)];
    let common = [("ephemeral", "false"), ("username", "nacos"), ("password", "first-secret")];
    let fields = [&address[..], &common, more].concat();
    request(server, method, "/nacos/v1/ns/instance").query(&fields).send_ok();
}

fn start_backend(text: &'static str) -> u16 {
    MockServer::start(move |request| request.respond(200, text)).port()
}

#[test]
#[ignore = "slow: tests/run --all"]
fn traefik_routes_by_tags_when_it_polls_and_when_it_watches() {
    if !has_tool("traefik") {
        return;
    }
    for mode in ["refreshinterval=200ms", "watch=true"] {
        let (server, port) = (start_server(), free_port());
        let rule = "Host(`shop.test`)";
        let metadata = json!({"traefik.enable": "true", "traefik.http.routers.shop.rule": rule});
        let metadata = [("metadata", &*metadata.to_string())];
        let (blue, green) = (start_backend("blue"), start_backend("green"));
        instance_request(&server, "POST", "orders", blue, &metadata);
        instance_request(&server, "POST", "hidden", blue, &[]);
        let provider = [
            &format!("endpoint.address={}", server.address()),
            &format!("endpoint.token={TOKEN}"),
            "exposedbydefault=false",
            mode,
        ];
        let mut traefik = tool_command("traefik");
        traefik.arg(format!("--entrypoints.web.address=127.0.0.1:{port}"));
        traefik.arg("--providers.providersthrottleduration=100ms").current_dir(server.home());
        traefik.args(provider.map(|option| format!("--providers.consulcatalog.{option}")));
        let _traefik = Process(traefik.spawn().expect("run Traefik"));
        let get = |host: &str| request(port, "GET", "/").header("host", host).try_send().ok();
        let serves = |host: &str, expected: &[&str]| {
            until(&format!("{host} is served by {expected:?} with {mode}"), || {
                let texts: BTreeSet<_> = (0..8).filter_map(|_| get(host)?.ok_text()).collect();
                texts.iter().eq(expected)
            });
        };
        serves("shop.test", &["blue"]);
        assert_eq!(get("hidden").expect("a response").status, 404);
        instance_request(&server, "POST", "orders", green, &metadata);
        serves("shop.test", &["blue", "green"]);
        instance_request(&server, "PUT", "orders", blue, &[metadata[0], ("enabled", "false")]);
        serves("shop.test", &["green"]);
        instance_request(
            &server,
            "POST",
            "pay@@billing",
            blue,
            &[("metadata", "traefik.enable=true")],
        );
        serves("pay-billing", &["blue"]);
        instance_request(&server, "DELETE", "orders", green, &[]);
        serves("shop.test", &[]);
    }
}

#[test]
#[ignore = "slow: tests/run --all"]
fn prometheus_discovers_and_scrapes_tagged_instances() {
    if !has_tool("prometheusfull") {
        return;
    }
    let (server, exporter) = (start_server(), start_backend("orders_total 7\n"));
    instance_request(
        &server,
        "POST",
        "orders",
        exporter,
        &[("metadata", "tags=metrics,zone=east")],
    );
    instance_request(&server, "POST", "untagged", exporter, &[]);
    let discovery = json!({
        "server": server.address(), "token": TOKEN, "tags": ["metrics"], "refresh_interval": "1s",
    });
    let copy = |from: &str, to: &str| json!({"source_labels": [format!("__meta_consul_{from}")], "target_label": to});
    let labels =
        [copy("service", "service"), copy("service_metadata_zone", "zone"), copy("dc", "dc")];
    let job = json!({
        "job_name": "consul", "scrape_interval": "1s",
        "consul_sd_configs": [discovery], "relabel_configs": labels,
    });
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/tools/prometheusfull");
    let prometheus = Prometheus::start(program, &json!({"scrape_configs": [job]}).to_string());
    let has_sample = |labels: &str| {
        until(labels, || !prometheus.query(&format!("orders_total{{{labels}}} == 7")).is_empty());
    };
    has_sample(r#"service="orders",zone="east",dc="public""#);
    instance_request(&server, "POST", "billing", exporter, &[("metadata", "tags=metrics")]);
    instance_request(&server, "DELETE", "orders", exporter, &[]);
    has_sample(r#"service="billing""#);
    until("only billing is a target", || {
        let targets = prometheus.get_api_data("/api/v1/targets")["activeTargets"].take();
        let service = |target: &Value| target["labels"]["service"].clone();
        targets.as_array().expect("a list").iter().map(service).eq([json!("billing")])
    });
    assert!(!prometheus.read_log().contains("level=error"), "{}", prometheus.read_log());
}
