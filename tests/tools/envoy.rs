//! A real Envoy gets clusters, endpoints and routes from the server while it proxies traffic.

use crate::tools::has_tool;
use nacre_testkit::http::get_text;
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::prepared::tool_command;
use nacre_testkit::process::Process;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::WAIT;
use serde_json::{Value, json};
use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
const ROUTES: &str = "orders.DEFAULT-GROUP.public_route_config";

pub fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT;
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(Instant::now() < deadline, "{what}: not within {WAIT:?}");
        thread::sleep(POLL_INTERVAL);
    }
}

fn start_backend() -> u16 {
    MockServer::start(|request| request.respond(200, "fine")).port()
}

struct Envoy {
    _child: Process,
    admin: u16,
    port: u16,
    _home: Directory,
}

impl Envoy {
    /// Starts Envoy. `api` is the xDS API type: `GRPC` or `DELTA_GRPC`.
    fn start(server: &Server, api: &str) -> Self {
        let home = Directory::new("envoy");
        let admin = home.path().join("admin");
        let log = fs::File::create(home.path().join("log")).expect("a log");
        let child = tool_command("envoy")
            .args(["--config-yaml", &bootstrap(server.grpc_address().port(), api).to_string()])
            .args(["--concurrency", "1", "--use-dynamic-base-id", "--log-level", "warn"])
            .arg("--admin-address-path")
            .arg(&admin)
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("run envoy");
        let port_of = |text: &str| text.trim().rsplit(':').next()?.parse::<u16>().ok();
        let read = || fs::read_to_string(&admin).ok().and_then(|text| port_of(&text));
        let admin = until("envoy has an admin port", read);
        let port = until("envoy listens", || {
            let listeners = get_text(admin, "/listeners?format=json")?;
            let listeners: Value = serde_json::from_str(&listeners).ok()?;
            let address = &listeners["listener_statuses"][0]["local_address"]["socket_address"];
            address["port_value"].as_u64().map(|port| port as u16).filter(|port| *port > 0)
        });
        Self { _child: Process(child), admin, port, _home: home }
    }

    /// Ports of the endpoints of the service, with their weights and zones.
    fn endpoints(&self) -> Vec<(u64, u64, String)> {
        let clusters = get_text(self.admin, "/clusters?format=json").expect("clusters");
        let clusters: Value = serde_json::from_str(&clusters).expect("JSON");
        let all = clusters["cluster_statuses"].as_array().into_iter().flatten();
        let is_orders =
            |cluster: &&Value| cluster["name"].as_str().is_some_and(|name| name.contains("orders"));
        let hosts = all.filter(is_orders).flat_map(|cluster| cluster["host_statuses"].as_array());
        let endpoints = hosts.flatten().map(|host| {
            let port = host["address"]["socket_address"]["port_value"].as_u64();
            let zone = host["locality"]["zone"].as_str().unwrap_or_default();
            (port.unwrap_or_default(), host["weight"].as_u64().unwrap_or_default(), zone.to_owned())
        });
        let mut endpoints: Vec<_> = endpoints.collect();
        endpoints.sort();
        endpoints
    }

    fn wait_for_endpoints(&self, expected: &[(u16, u64, &str)]) -> Duration {
        let mut target: Vec<_> = expected
            .iter()
            .map(|(port, weight, zone)| (u64::from(*port), *weight, (*zone).to_owned()))
            .collect();
        target.sort();
        let started_at = Instant::now();
        until(&format!("envoy has {target:?}"), || (self.endpoints() == target).then_some(()));
        started_at.elapsed()
    }

    fn read_stat(&self, name: &str) -> u64 {
        let text = get_text(self.admin, &format!("/stats?filter={name}")).expect("stats");
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        value.and_then(|value| value.trim().parse().ok()).unwrap_or_default()
    }
}

fn bootstrap(nacre: u16, api: &str) -> Value {
    let extension = "type.googleapis.com/envoy.extensions";
    let ads = json!({"ads": {}, "resource_api_version": "V3"});
    let address =
        |port: u16| json!({"socket_address": {"address": "127.0.0.1", "port_value": port}});
    let http2 = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let manager = json!({
        "@type": format!("{extension}.filters.network.http_connection_manager.v3.HttpConnectionManager"),
        "stat_prefix": "in",
        "rds": {"route_config_name": ROUTES, "config_source": ads},
        "http_filters": [{
            "name": "router",
            "typed_config": {"@type": format!("{extension}.filters.http.router.v3.Router")},
        }],
    });
    json!({
        "node": {"id": "test", "cluster": "test"},
        "admin": {"address": address(0)},
        "dynamic_resources": {
            "cds_config": ads,
            "ads_config": {
                "api_type": api,
                "transport_api_version": "V3",
                "grpc_services": [{"envoy_grpc": {"cluster_name": "nacre"}}],
            },
        },
        "static_resources": {
            "clusters": [{
                "name": "nacre",
                "type": "STATIC",
                "typed_extension_protocol_options": {http2: {
                    "@type": format!("type.googleapis.com/{http2}"),
                    "explicit_http_config": {"http2_protocol_options": {}},
                }},
                "load_assignment": {
                    "cluster_name": "nacre",
                    "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address(nacre)}}]}],
                },
            }],
            "listeners": [{
                "name": "in",
                "address": address(0),
                "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}],
            }],
        },
    })
}

struct TrafficGenerator {
    stop: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
    thread: JoinHandle<Vec<String>>,
}

impl TrafficGenerator {
    fn start(port: u16) -> Self {
        let (stop, sent) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let (stop_flag, counter) = (Arc::clone(&stop), Arc::clone(&sent));
        let thread = thread::spawn(move || {
            let mut failed = Vec::new();
            while !stop_flag.load(Ordering::Relaxed) {
                match get_text(port, "/") {
                    Some(body) if body == "fine" => {}
                    other => failed.push(format!("{other:?}")),
                }
                counter.fetch_add(1, Ordering::Relaxed);
            }
            failed
        });
        Self { stop, sent, thread }
    }

    fn wait_for_requests(&self, more: u64) {
        let before = self.sent.load(Ordering::Relaxed);
        until("more requests are sent", || {
            (self.sent.load(Ordering::Relaxed) >= before + more).then_some(())
        });
    }

    fn stop_and_assert_no_failures(self) {
        self.stop.store(true, Ordering::Relaxed);
        let failed = self.thread.join().expect("join the thread");
        let sent = self.sent.load(Ordering::Relaxed);
        assert!(failed.is_empty(), "{} of {sent} requests failed: {:?}", failed.len(), failed[0]);
    }
}

pub fn send_instance_request(server: &Server, method: &str, port: u16, more: &str) {
    let query = format!("serviceName=orders&ip=127.0.0.1&port={port}&ephemeral=false{more}");
    let target = format!("http://{}/nacos/v1/ns/instance?{query}", server.address());
    run_ok(Command::new("curl").args(["-sS", "--fail", "-X", method, &target]));
}

/// Checks that no request through Envoy fails while instances with different weights and zones are
/// added and removed, and while the server is killed and restarted.
fn check_serves_during_changes(api: &str) {
    if !has_tool("envoy") {
        return;
    }
    let mut server = Server::start();
    let [first, second, third] = [start_backend(), start_backend(), start_backend()];
    send_instance_request(&server, "POST", first, "");
    let envoy = Envoy::start(&server, api);
    envoy.wait_for_endpoints(&[(first, 1, "")]);
    until("a route", || get_text(envoy.port, "/").filter(|body| body == "fine"));
    let traffic = TrafficGenerator::start(envoy.port);
    let mut slowest = Duration::ZERO;
    for _ in 0..10 {
        send_instance_request(&server, "POST", second, "&weight=3");
        slowest = slowest.max(envoy.wait_for_endpoints(&[(first, 1, ""), (second, 3, "")]));
        send_instance_request(&server, "POST", third, "&metadata=zone%3Db");
        slowest = slowest.max(envoy.wait_for_endpoints(&[
            (first, 1, ""),
            (second, 3, ""),
            (third, 1, "b"),
        ]));
        send_instance_request(&server, "DELETE", second, "");
        slowest = slowest.max(envoy.wait_for_endpoints(&[(first, 1, ""), (third, 1, "b")]));
        send_instance_request(&server, "DELETE", third, "");
        slowest = slowest.max(envoy.wait_for_endpoints(&[(first, 1, "")]));
    }
    println!("{api}: the slowest of 40 changes was seen after {slowest:?}");
    traffic.wait_for_requests(100);
    let counters =
        ["added", "modified", "removed"].map(|event| format!("cluster_manager.cluster_{event}"));
    let modified = || counters.each_ref().map(|name| envoy.read_stat(name));
    let before = modified();
    server.kill();
    traffic.wait_for_requests(100);
    server.start_again();
    until("envoy reconnects", || {
        (envoy.read_stat("control_plane.connected_state") == 1).then_some(())
    });
    send_instance_request(&server, "POST", second, "");
    envoy.wait_for_endpoints(&[(first, 1, ""), (second, 1, "")]);
    assert_eq!(modified(), before, "a restart changes no cluster");
    traffic.wait_for_requests(100);
    traffic.stop_and_assert_no_failures();
    assert_eq!(envoy.read_stat("cluster_manager.cds.update_rejected"), 0);
}

#[test]
fn envoy_serves_during_changes_with_sotw_xds() {
    check_serves_during_changes("GRPC");
}

#[test]
fn envoy_serves_during_changes_with_delta_xds() {
    check_serves_during_changes("DELTA_GRPC");
}
