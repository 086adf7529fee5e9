//! gRPC health checks against a grpcio server.

use crate::tools::has_tool;
use nacre_testkit::http::{get_text, send_ok};
use nacre_testkit::paths::repository;
use nacre_testkit::process::Process;
use nacre_testkit::server::Server;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

struct HealthServer {
    _child: Process,
    port: u16,
}

impl HealthServer {
    fn start(arguments: &[&str]) -> Self {
        let root = repository();
        let mut command = Command::new(root.join("target/tools/grpcio"));
        command.arg(root.join("tests/tools/health.py")).args(arguments);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("run grpcio");
        let mut line = String::new();
        let out = child.stdout.take().expect("a pipe");
        BufReader::new(out).read_line(&mut line).expect("its port");
        Self { _child: Process(child), port: line.trim().parse().expect("a port") }
    }
}

fn list_instances(server: &Server) -> Vec<Value> {
    let list = "/nacos/v1/ns/instance/list?serviceName=asking";
    let list = send_ok(server, "GET", list).json();
    list["hosts"].as_array().expect("instances").clone()
}

#[test]
fn instances_that_opt_in_are_checked_over_grpc() {
    if !has_tool("grpcio") {
        return;
    }
    let (peer, without) = (HealthServer::start(&[]), HealthServer::start(&["without"]));
    let server = Server::start();
    // Each instance's port, the service to check, and the expected health.
    let expected = [(1, "up", true), (2, "down", false), (3, "unknown", false), (4, "", true)];
    for (port, service, _) in expected {
        let check_port = if service.is_empty() { without.port } else { peer.port };
        // No heartbeats are sent, so the timeouts must outlast the test.
        let metadata = [
            ("preserved.health.check", "grpc"),
            ("preserved.health.grpc.port", &check_port.to_string()),
            ("preserved.health.grpc.service", service),
            ("preserved.heart.beat.timeout", "600000"),
            ("preserved.ip.delete.timeout", "600000"),
        ];
        let metadata = metadata.map(|(key, value)| format!("%22{key}%22:%22{value}%22"));
        let metadata = format!("%7B{}%7D", metadata.join(","));
        let instance = format!("serviceName=asking&ip=127.0.0.1&port={port}&metadata={metadata}");
        send_ok(&server, "POST", &format!("/nacos/v1/ns/instance?{instance}"));
    }
    let probes_started = r#"nacre_health_probes_begun_total{how="grpc"} 4"#;
    let deadline = Instant::now() + Duration::from_secs(60);
    let matches = || {
        let all = list_instances(&server);
        let matches = |(port, _, healthy): &(i32, &str, bool)| {
            all.iter().any(|host| host["port"] == *port && host["healthy"] == *healthy)
        };
        let metrics = get_text(server.http_port(), "/nacos/actuator/prometheus").expect("metrics");
        metrics.contains(probes_started) && expected.iter().all(matches)
    };
    while !matches() {
        assert!(Instant::now() < deadline, "{:?}", list_instances(&server));
        std::thread::sleep(Duration::from_millis(100));
    }
}
