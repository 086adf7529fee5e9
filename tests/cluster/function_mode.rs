//! Members with different values of `nacos.functionMode` store all data and share health checks.

use nacre_testkit::http;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::port::Port;
use nacre_testkit::wait::until;
use serde_json::Value;

/// Enough instances that every cluster member is responsible for health-checking some of them.
const INSTANCES: usize = 24;

/// Its instances send no heartbeats, and must not expire while the others are being registered.
const LASTING_SERVICE: &str = "serviceName=beating&metadata=\
    preserved.heart.beat.timeout%3D900000,preserved.ip.delete.timeout%3D900000";

fn restart_in_mode(nodes: &mut Nodes, node: usize, mode: &str) {
    let server = &mut nodes.nodes[node];
    server.terminate();
    server.remove_setting("nacos.functionMode");
    server.add_arguments(&["-D", &format!("nacos.functionMode={mode}")]);
    server.start_again();
}

fn try_request(nodes: &Nodes, node: usize, method: &str, target: &str) -> Option<String> {
    http::request(&nodes.nodes[node], method, &format!("/nacos{target}")).try_send().ok()?.ok_text()
}

/// Returns the numbers of healthy and unhealthy instances.
fn health_counts(nodes: &Nodes, node: usize, service: &str) -> [usize; 2] {
    let target = format!("/v3/admin/ns/instance/list?serviceName={service}");
    let body = try_request(nodes, node, "GET", &target).unwrap_or_default();
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    let hosts = json["data"].as_array().cloned().unwrap_or_default();
    [true, false].map(|healthy| hosts.iter().filter(|host| host["healthy"] == healthy).count())
}

#[test]
fn member_with_a_disabled_module_still_stores_data_and_runs_probes() {
    let (naming, config) = (1, 2);
    let mut nodes = Nodes::start_with(3, &["nacos.functionMode=all"]);
    restart_in_mode(&mut nodes, naming, "naming");
    restart_in_mode(&mut nodes, config, "config");
    until("a publish", || nodes.publish(config, "app", "v1"));
    assert_eq!(nodes.content(naming, "app"), None);

    let ports: Vec<Port> = (0..INSTANCES).map(|_| Port::closed()).collect();
    for port in &ports {
        let address = format!("/v1/ns/instance?ip=127.0.0.1&port={}", port.number());
        for service in ["serviceName=probed&ephemeral=false", LASTING_SERVICE] {
            let target = format!("{address}&{service}");
            until("a registration", || try_request(&nodes, naming, "POST", &target).is_some());
        }
    }
    until("every HTTP instance", || {
        health_counts(&nodes, 0, "beating").iter().sum::<usize>() == INSTANCES
    });
    until("a probe of every instance", || health_counts(&nodes, 0, "probed") == [0, INSTANCES]);

    let target = "/v3/admin/core/plugin/availability?pluginType=encryption&pluginName=aes";
    until("the plugin states of all members", || {
        let body = try_request(&nodes, 0, "GET", target).unwrap_or_default();
        let json: Value = serde_json::from_str(&body).unwrap_or_default();
        (0..3).all(|node| json["data"][nodes.nodes[node].address()] == (node != naming))
    });

    restart_in_mode(&mut nodes, naming, "all");
    restart_in_mode(&mut nodes, config, "all");
    until("the config", || nodes.content(naming, "app").as_deref() == Some("v1"));
    until("the instances", || health_counts(&nodes, config, "probed") == [0, INSTANCES]);
}
