//! Tests against Prometheus: `promtool` checks the metrics, and a real server scrapes them,
//! discovers the registered instances, and has data for every query of the dashboard and alerts.

use nacre_testkit::grpc;
use nacre_testkit::process::Process;
use std::fs;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nacre_client::{Client, Profile, ServiceName, instance};
use serde_json::{Value, json};

use crate::tools::{alerts, has_tool};
use nacre_testkit::http::{self, Response, send, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::{Directory, Server, free_port};
use nacre_testkit::wait::{WAIT, until};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Nacos' metric names that violate Prometheus' naming rules: labels in camel case, a type or
/// `_count` at the end of a name.
const NONCONFORMING_NAMES: [&str; 4] = [
    "grpc_server_requests_seconds",
    "grpc_server_requests_seconds_max",
    "nacos_monitor_summary",
    "system_cpu_count",
];

/// The output of `promtool check metrics` for a page; empty if nothing is wrong.
fn promtool_problems(server: &Server, path: &str) -> String {
    let page = send_ok(server, "GET", path);
    let body = page.text();
    let mut tool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("run promtool");
    tool.stdin.take().expect("a pipe").write_all(body.as_bytes()).expect("write");
    let output = tool.wait_with_output().expect("promtool exits");
    let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
    text.push_str(&String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.success(), text.is_empty(), "{text}");
    text
}

/// Triggers every kind of counted event, so that every metric series exists.
fn trigger_all_metrics(server: &Server) -> Client {
    let target = |query: &str| format!("/nacos/v1/cs/configs?dataId=d&group=G&{query}");
    let client = Client::connect(server.grpc_address(), Profile::default()).expect("connect");
    let service = ServiceName::public("seen");
    client.subscribe(&service, "").expect("subscribe");
    client.register(&service, &instance("127.0.2.1", 80, &[])).expect("register");
    let config = grpc::config_client(server);
    let publish = json!({"dataId": "d", "group": "G", "tenant": "", "content": "x"}).to_string();
    config.call_raw("ConfigPublishRequest", publish.as_bytes(), &[]).expect("publish");
    config.call_raw("ConfigQueryRequest", publish.as_bytes(), &[]).expect("query");
    config.call_raw("NoSuchRequest", b"{}", &[]).expect("an error response");
    for path in ["/nacos/nothing", &target("tenant=")] {
        send(server, "GET", path);
    }
    client
}

#[test]
fn promtool_accepts_the_metrics() {
    if !has_tool("promtool") {
        return;
    }
    let server = Server::start();
    let _client = trigger_all_metrics(&server);
    assert_eq!(promtool_problems(&server, "/nacos/metrics"), "");
    let output = promtool_problems(&server, "/nacos/actuator/prometheus");
    for line in output.lines() {
        let name = line.split(' ').next().unwrap_or_default();
        assert!(NONCONFORMING_NAMES.contains(&name), "{line}");
    }
    assert!(!output.is_empty(), "the actuator page must keep Nacos' nonconforming names");
}

pub struct Prometheus {
    child: Process,
    port: u16,
    home: Directory,
}

impl Prometheus {
    /// Scrapes the nodes, and discovers the instances that are registered on the first one.
    fn start_scraping(nodes: &[Server]) -> Self {
        let targets: Vec<_> = nodes.iter().map(Server::address).collect();
        let address = &targets[0];
        let text = format!(
            "global: {{scrape_interval: 2s, scrape_timeout: 2s}}\n\
             scrape_configs:\n\
             - job_name: nacre\n\
             \x20 metrics_path: /nacos/actuator/prometheus\n\
             \x20 static_configs: [{{targets: {targets:?}}}]\n\
             - job_name: registered\n\
             \x20 metrics_path: /nacos/metrics\n\
             \x20 http_sd_configs:\n\
             \x20 - {{url: 'http://{address}/nacos/prometheus', refresh_interval: 1s}}\n"
        );
        Self::start("prometheus", &text)
    }

    pub fn start(program: &str, text: &str) -> Self {
        Self::start_on(free_port(), program, text)
    }

    pub fn start_on(port: u16, program: &str, text: &str) -> Self {
        let home = Directory::new("prometheus");
        let config = home.path().join("prometheus.yml");
        fs::write(&config, text).expect("write the configuration");
        let log = fs::File::create(home.path().join("log")).expect("make its log");
        let child = Command::new(program)
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}", home.path().join("tsdb").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("share the log"))
            .stderr(log)
            .spawn()
            .expect("start prometheus");
        let mut prometheus = Self { child: Process(child), port, home };
        until("Prometheus is ready", || {
            let exit = prometheus.child.try_wait().expect("poll Prometheus");
            assert_eq!(exit, None, "{}", prometheus.read_log());
            prometheus.get("/-/ready").is_some_and(|response| response.status == 200)
        });
        prometheus
    }

    pub fn read_log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).unwrap_or_default()
    }

    fn get(&self, target: &str) -> Option<Response> {
        http::request(self.port, "GET", target).try_send().ok()
    }

    pub fn get_api_data(&self, target: &str) -> Value {
        let json =
            self.get(target).unwrap_or_else(|| panic!("no response\n{}", self.read_log())).json();
        assert_eq!(json["status"], "success", "{target}: {json}");
        json["data"].clone()
    }

    pub fn query(&self, query: &str) -> Vec<Value> {
        let escaped: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let data = self.get_api_data(&format!("/api/v1/query?query={escaped}"));
        data["result"].as_array().expect("a list").clone()
    }
}

/// Every query of the dashboard, with its variables filled in.
fn dashboard_queries() -> Vec<String> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../tuning/grafana/nacre.json");
    let text = fs::read_to_string(file).expect("the dashboard");
    let dashboard: Value = serde_json::from_str(&text).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().into_iter().flatten());
    let filled = |expr: &Value| {
        let expr = expr.as_str().expect("text");
        expr.replace("$instance", ".*").replace("$__rate_interval", "1m")
    };
    targets.map(|target| filled(&target["expr"])).collect()
}

#[test]
fn a_cluster_exports_all_series_used_by_dashboard_and_alerts() {
    if !has_tool("prometheus") {
        return;
    }
    let backups = Directory::new("backups");
    let setting = format!("nacre.backup.directory={}", backups.path().display());
    let cluster = Nodes::start_with(3, &[&setting, "nacre.naming.metrics.max-services=10"]);
    let server = &cluster.nodes[0];
    let client = trigger_all_metrics(server);
    // The server is registered as an instance itself, so that a discovered target can be scraped.
    let target_instance = [("app.kubernetes.io/name", "shop"), ("1st-label", "x")];
    let target_instance = instance("127.0.0.1", server.http_port(), &target_instance);
    client.register(&ServiceName::public("itself"), &target_instance).expect("register");
    let prometheus = Prometheus::start_scraping(&cluster.nodes);
    let deadline = Instant::now() + WAIT;
    let mut empty = dashboard_queries();
    assert!(empty.len() > 50, "{}", empty.len());
    // This cluster has no certificates, tokens, mirrors or settings file; `wire::tls_operations`,
    // `wire::rotation` and `cli::sites` check their series.
    let is_exported = |it: &String| {
        ["_expiry_", "_warning_seconds", "nacre_mirror_", "nacre_failover_", "secret-overridden"]
            .iter()
            .all(|part| !it.contains(part))
    };
    empty.extend(alerts::series_selectors().into_iter().filter(is_exported));
    // The nodes share the backup directory, but each retains its own backups.
    empty.push(r#"count(nacre_backup_retained{job="nacre"} == 1) == 3"#.to_owned());
    while !empty.is_empty() {
        assert!(Instant::now() < deadline, "no data: {empty:#?}\n{}", prometheus.read_log());
        empty.retain(|query| prometheus.query(query).is_empty());
        std::thread::sleep(POLL_INTERVAL);
    }
    let itself = format!(r#"up{{job="registered",instance="{}"}} == 1"#, server.address());
    while prometheus.query(&itself).is_empty() {
        assert!(Instant::now() < deadline, "not discovered\n{}", prometheus.read_log());
        std::thread::sleep(POLL_INTERVAL);
    }
    let targets = prometheus.get_api_data("/api/v1/targets?state=active");
    let mut targets = targets["activeTargets"].as_array().expect("a list").iter();
    let is_itself = |target: &&Value| {
        target["discoveredLabels"]["__address__"] == server.address()
            && target["labels"]["job"] == "registered"
    };
    let labels = &targets.find(is_itself).expect("the discovered target")["discoveredLabels"];
    assert_eq!(labels["__meta_clusterName"], "DEFAULT", "{labels}");
    assert_eq!(labels["app_kubernetes_io_name"], "shop", "{labels}");
    assert_eq!(labels["_1st_label"], "x", "{labels}");
}
