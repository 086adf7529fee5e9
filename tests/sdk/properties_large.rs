//! Large lists and configs: compression, and the SDKs' receive limits.

use crate::sdk::driver::{Instance, Instances, SdkDriver, instance_set};
use crate::sdk::properties_tls::tls_environment;
use nacre_client::{ServiceName, instance};
use nacre_testkit::certificates::{Certificates, as_strs};
use nacre_testkit::grpc::client;
use nacre_testkit::http::{get_text, request};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde_json::json;

/// Sums the series that start with `prefix` over all nodes.
fn metric_sum(nodes: &[Server], prefix: &str) -> f64 {
    let page = |node: &Server| get_text(node.http_port(), "/nacos/actuator/prometheus").unwrap();
    let pages: String = nodes.iter().map(page).collect();
    let series = pages.lines().filter(|line| line.starts_with(prefix));
    series.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

/// Checks that an SDK at `address` receives large lists and configs, with gzip if it accepts that.
pub fn check_large_messages(sdk: &str, driver: &mut SdkDriver, nodes: &[Server], address: &str) {
    let accepts_gzip = sdk.starts_with("java-") || sdk.starts_with("python-");
    let compressed = || metric_sum(nodes, "nacre_gzip_messages_total");
    let before = compressed();
    driver.call_ok("connect", json!({"server": address}));
    driver.subscribe(sdk);

    // The list grows past the threshold, so the stream has plain and compressed pushes.
    let word = "x".repeat(900);
    let metadata = json!({"word": word}).to_string();
    let mut expected = Instances::new();
    for last in 1..=12 {
        let query = format!("serviceName={sdk}&groupName=JUDGED&ip=192.0.2.{last}&port=8000");
        let target = format!("/nacos/v1/ns/instance?{query}");
        request(nodes[0].http_port(), "POST", &target).form(&[("metadata", &metadata)]).send_ok();
        expected.insert(Instance::new(last, &word));
    }
    driver.wait_push(sdk, &expected);
    let after_lists = compressed();
    assert_eq!(after_lists > before, accepts_gzip);

    let content: String = (0..30_000).map(|line| format!("key.{line}=值\n")).collect();
    driver.call_ok("connect_config", json!({"server": address}));
    driver.publish_with_retry(sdk, &content);
    driver.wait_until_get_returns(sdk, &content);
    assert_eq!(compressed() > after_lists, accepts_gzip);
}

pub fn receives_large_messages(sdk: &str) {
    let nodes = [Server::start()];
    check_large_messages(sdk, &mut SdkDriver::start(sdk), &nodes, &nodes[0].address());
}

pub fn receives_large_messages_over_tls(sdk: &str) {
    let certificates = Certificates::generate();
    let nodes = [Server::start_with(&as_strs(&certificates.mutual_grpc_arguments()))];
    let mut driver = SdkDriver::start_with(sdk, &tls_environment(&certificates));
    check_large_messages(sdk, &mut driver, &nodes, &nodes[0].address());
}

/// A subscriber of a list over 4 MiB keeps its connection, and gets the list when it fits again.
pub fn survives_an_oversized_list(sdk: &str) {
    let nodes = [Server::start()];
    let provider = client(&nodes[0]);
    let named = |name: &str| ServiceName { group: "JUDGED".into(), ..ServiceName::public(name) };
    let mut driver = SdkDriver::connect(sdk, &nodes[0]);
    driver.register("own", &Instance::new(9, "own"));
    driver.subscribe("big");
    let closed = metric_sum(&nodes, "nacre_connections_closed_total");

    let word = "x".repeat(900);
    let padded = |port| instance("192.0.2.1", port, &[("word", &word)]);
    provider.batch_register(&named("big"), &Vec::from_iter((1..=3_600).map(padded))).unwrap();
    let problems = r#"nacre_client_problems_total{kind="too-large"}"#;
    until("the problem is recorded", || metric_sum(&nodes, problems) > 0.0);

    provider.batch_register(&named("big"), &[padded(8_000)]).unwrap();
    driver.wait_push("big", &instance_set(&[&Instance::new(1, &word)]));
    assert_eq!(provider.subscribe(&named("own"), "").unwrap().hosts.len(), 1);
    assert_eq!(metric_sum(&nodes, "nacre_connections_closed_total"), closed);
}
