//! Rollouts with metric conditions: Java applications on three nodes, and a real Prometheus.

use crate::sdk::driver::{Instance, SdkDriver};
use crate::tools::prometheus::Prometheus;
use nacre_testkit::http::mock::MockServer;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::prepared::{can_run_sdk_driver, has_tool};
use nacre_testkit::rollout::{self, Rollout, plan, publish_old_content};
use nacre_testkit::server::free_port;
use nacre_testkit::wait::until;
use serde_json::json;
use std::sync::{Arc, Mutex};

const SDK: &str = "java-3.2.1";
/// The manual's recipe for metrics that have the name of a pod instead of its address.
const CONDITION: &str =
    r#"max(error_ratio and on (namespace, pod) kube_pod_info{pod_ip=~"$addresses"}) < 0.1"#;

/// Java applications, whose error ratios one exporter serves.
struct Fleet {
    nodes: Nodes,
    applications: Vec<(u8, SdkDriver)>,
    page: Arc<Mutex<String>>,
    exporter: MockServer,
    prometheus_port: u16,
}

impl Fleet {
    fn start() -> Self {
        let prometheus_port = free_port();
        let setting = format!("nacre.rollout.prometheus.url=http://127.0.0.1:{prometheus_port}");
        let nodes = Nodes::start_with(3, &[&setting]);
        publish_old_content(&nodes.nodes[0]);

        let page = Arc::new(Mutex::new(String::new()));
        let served = page.clone();
        let exporter = MockServer::start(move |request| {
            request.respond_with(200, &[("content-type", "text/plain")], &served.lock().unwrap());
        });

        let mut fleet = Self { nodes, applications: Vec::new(), page, exporter, prometheus_port };
        (1..=3).for_each(|number| fleet.start_application(number));
        fleet
    }

    fn start_prometheus(&self) -> Prometheus {
        let config = json!({
            "global": { "scrape_interval": "1s", "scrape_timeout": "1s" },
            "scrape_configs": [{
                "job_name": "orders",
                "static_configs": [{ "targets": [format!("127.0.0.1:{}", self.exporter.port())] }],
            }],
        });
        Prometheus::start_on(self.prometheus_port, "prometheus", &config.to_string())
    }

    fn start_application(&mut self, number: u8) {
        let option = format!("-Dcom.alibaba.nacos.client.local.ip=192.0.2.{number}");
        let mut driver = SdkDriver::start_with(SDK, &[("JAVA_TOOL_OPTIONS".into(), option)]);
        let server = json!({ "server": self.nodes.nodes[usize::from(number) % 3].address() });
        driver.call_ok("connect", server.clone());
        driver.call_ok("connect_config", server);

        driver.register("orders", &Instance::new(number, "orders"));
        driver.call_ok("listen", json!({ "data_id": "a", "group": rollout::GROUP }));
        self.applications.push((number, driver));
    }

    /// Exports `new_ratio` for the applications with the new content, and returns their number.
    fn export(&mut self, new_ratio: f64) -> usize {
        let (mut page, mut updated) = (String::new(), 0);
        for (number, driver) in &mut self.applications {
            let content = driver.call_ok("get", json!({ "data_id": "a", "group": rollout::GROUP }));
            let ratio = if content == "new" { new_ratio } else { 0.0 };
            let pod = format!("namespace=\"shop\",pod=\"orders-{number}\"");
            page += &format!("error_ratio{{{pod}}} {ratio}\n");
            page += &format!("kube_pod_info{{{pod},pod_ip=\"192.0.2.{number}\"}} 1\n");
            updated += usize::from(content == "new");
        }
        *self.page.lock().unwrap() = page;
        updated
    }
}

#[test]
fn metric_conditions_roll_back_pause_and_pass() {
    if !can_run_sdk_driver(SDK) || !has_tool("prometheus") {
        return;
    }
    let mut fleet = Fleet::start();
    let prometheus = fleet.start_prometheus();
    let server = fleet.nodes.nodes[1].http_port();
    let mut plan = plan(&[("1", 10), ("100%", 3)]);
    plan["conditions"] = json!([CONDITION]);

    let rollout = Rollout::start(server, &plan);
    let event = rollout.wait_for(server, "rolled-back", || assert!(fleet.export(0.5) <= 1));
    assert_eq!(event["finding"]["arguments"], json!([CONDITION, "0.5 (JUDGED@@orders)"]));
    assert_eq!(event["stage"], 1);

    drop(prometheus);
    let rollout = Rollout::start(server, &plan);
    let event = rollout.wait_for(server, "paused", || assert!(fleet.export(0.0) <= 1));
    assert_eq!(event["reason"], "no-metrics");

    for number in 4..=6 {
        fleet.start_application(number);
        until("the successor listens", || rollout.clients(server)["addresses"] == 4);
        fleet.applications.remove(0).1.deregister("orders", &Instance::new(number - 3, "orders"));
        until("the predecessor is gone", || rollout.clients(server)["addresses"] == 3);
    }
    let _prometheus = fleet.start_prometheus();
    rollout.wait_for(server, "completed", || assert!(fleet.export(0.0) <= 3));
}
