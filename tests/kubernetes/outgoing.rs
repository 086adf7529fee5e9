//! Tests of exporting nacre services as Kubernetes Services.

use crate::kubernetes::support::{
    Namespace, SERVICES, SLICES, healthy_addresses, nacre_status, request_ok, service_manifest,
    until, wait_for_alert,
};
use nacre_testkit::server::Server;
use serde_json::{Value, json};

const PUBLISH: &str = "publish=prod=NS";

/// Registers a persistent instance with health checks off, because Kubernetes rejects loopback
/// addresses and the test must not connect to any other.
pub fn register(node: &Server, service: &str, ip: &str) {
    let service = format!("namespaceId=prod&serviceName={service}");
    request_ok(node, "POST", &format!("ns/instance?{service}&ip=127.0.0.1&port=1&ephemeral=false"));
    let checker = "healthChecker=%7B%22type%22%3A%22NONE%22%7D";
    let cluster = format!("clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true&{checker}");
    request_ok(node, "PUT", &format!("ns/cluster?{service}&{cluster}"));
    request_ok(node, "POST", &format!("ns/instance?{service}&ip={ip}&port=8080&ephemeral=false"));
    request_ok(
        node,
        "DELETE",
        &format!("ns/instance?{service}&ip=127.0.0.1&port=1&ephemeral=false"),
    );
}

fn deregister(node: &Server, service: &str, ip: &str) {
    let instance = format!("serviceName={service}&ip={ip}&port=8080&ephemeral=false");
    request_ok(node, "DELETE", &format!("ns/instance?namespaceId=prod&{instance}"));
}

pub fn exported_addresses(kube: &Namespace, name: &str) -> Vec<String> {
    let slices = kube.list(SLICES);
    let is_own = |slice: &&Value| slice["metadata"]["labels"]["kubernetes.io/service-name"] == name;
    let endpoints = slices.iter().filter(is_own).flat_map(|slice| slice["endpoints"].as_array());
    let addresses = endpoints.flatten().flat_map(|endpoint| endpoint["addresses"][0].as_str());
    addresses.map(str::to_owned).collect()
}

#[test]
fn endpoints_follow_instance_registrations_and_removals() {
    const SLICE: &str = "order-service-v4-8080-0";
    let Some(kube) = Namespace::create() else { return };
    let mut node = kube.start_node(&[PUBLISH, "enabled=true", "namespaces=NS=prod"]);
    let has = |expected: &[&str]| {
        until(&format!("{expected:?}"), || exported_addresses(&kube, "order-service") == expected);
    };
    register(&node, "Order.Service", "192.0.2.2");
    register(&node, "Order.Service", "192.0.2.1");
    has(&["192.0.2.1", "192.0.2.2"]);
    let spec = kube.get(SERVICES, "order-service")["spec"].take();
    assert_eq!((&spec["clusterIP"], &spec["ports"][0]["port"]), (&json!("None"), &json!(8080)));
    assert_eq!(kube.get(SLICES, SLICE)["metadata"]["labels"]["service.kubernetes.io/headless"], "");
    kube.add_service("theirs", &["192.0.2.7"]);
    until("it is imported", || healthy_addresses(node.http_port(), "prod", "theirs").len() == 1);
    let added = json!({"labels": {"team": "shop"}, "annotations": {"note": "kept"}});
    kube.patch(SLICES, SLICE, &json!({ "metadata": added }));
    deregister(&node, "Order.Service", "192.0.2.2");
    has(&["192.0.2.1"]);
    let metadata = kube.get(SLICES, SLICE)["metadata"].take();
    assert_eq!(metadata["labels"]["team"], "shop");
    assert_eq!(metadata["annotations"], added["annotations"]);
    // Changes made in Kubernetes while the node is down are reverted.
    node.kill();
    kube.patch(SLICES, SLICE, &json!({"endpoints": []}));
    node.start_again();
    has(&["192.0.2.1"]);
    deregister(&node, "Order.Service", "192.0.2.1");
    has(&[]);
    request_ok(&node, "DELETE", "ns/service?namespaceId=prod&serviceName=Order.Service");
    until("the Service is deleted", || kube.get(SERVICES, "order-service").is_null());
    assert_eq!(kube.list(SERVICES).len(), 1, "imported services are not published");
}

#[test]
fn the_endpoints_of_a_private_mcp_server_are_not_exported_to_kubernetes() {
    let Some(kube) = Namespace::create() else { return };
    let auth = [("NACOS_AUTH_ENABLE", "true"), ("NACOS_AUTH_ADMIN_ENABLE", "false")];
    let node = kube.start_node_with(&["publish=public=NS"], &auth);
    let send = |method, path: &str, pairs: &[(&str, &str)]| {
        let path = format!("/nacos/v3/admin/{path}");
        nacre_testkit::http::request(&node, method, &path).query(pairs).send_ok();
    };
    let server = json!({"name": "m", "protocol": "stdio", "version": "1"}).to_string();
    send("POST", "ai/mcp", &[("serverSpecification", &server)]);
    // The instance is ephemeral, so no health check connects to its address.
    let service = [("groupName", "mcp-endpoints"), ("serviceName", "m::1")];
    let instance = [("ip", "192.0.2.1"), ("port", "80"), ("ephemeral", "true")];
    send("POST", "ns/instance", &[&service[..], &instance].concat());
    until("it is published", || kube.list(SERVICES).len() == 1);
    send("PUT", "ai/mcp/scope", &[("mcpName", "m"), ("scope", "PRIVATE")]);
    until("the Service is deleted", || kube.list(SERVICES).is_empty());
}

#[test]
fn kubernetes_objects_of_other_owners_are_never_changed() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let mut other = service_manifest();
    other["metadata"]["labels"]["nacre/owner"] = json!("another");
    kube.add(SERVICES, "users", other);
    let foreign = || {
        let all = [kube.list(SERVICES), kube.list(SLICES)].concat().into_iter();
        all.filter(|it| it["metadata"]["labels"]["nacre/owner"] != "nacre").collect::<Vec<_>>()
    };
    let before = foreign();
    let node = kube.start_node(&[PUBLISH]);
    for service in ["orders", "users", "mine"] {
        register(&node, service, "192.0.2.9");
    }
    until("its own service is published", || exported_addresses(&kube, "mine") == ["192.0.2.9"]);
    for name in ["orders", "users"] {
        until(name, || kube.has_problem(&node, name, "error"));
    }
    assert!(node.log_tail().contains("is not owned by 'nacre'"));
    assert_eq!(foreign(), before);
}

#[test]
fn a_kubernetes_service_that_a_user_takes_over_is_not_deleted() {
    let Some(kube) = Namespace::create() else { return };
    let node = kube.start_node(&[PUBLISH]);
    register(&node, "orders", "192.0.2.1");
    until("it is published", || exported_addresses(&kube, "orders").len() == 1);
    let spec = json!({"selector": {"app": "orders"}, "ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv4"]});
    kube.patch(SERVICES, "orders", &json!({ "spec": spec }));
    let taken_over = kube.get(SERVICES, "orders");
    until("nacre withdraws its slices", || exported_addresses(&kube, "orders").is_empty());
    deregister(&node, "orders", "192.0.2.1");
    request_ok(&node, "DELETE", "ns/service?namespaceId=prod&serviceName=orders");
    register(&node, "zulu", "192.0.2.9");
    until("a later change is published", || exported_addresses(&kube, "zulu").len() == 1);
    assert_eq!(kube.get(SERVICES, "orders"), taken_over);
}

#[test]
fn name_collisions_are_reported_and_host_name_instances_are_not_exported() {
    let Some(kube) = Namespace::create() else { return };
    let node = kube.start_node(&[PUBLISH]);
    register(&node, "a-host", "localhost");
    register(&node, "order.api", "192.0.2.1");
    until("the first is published", || exported_addresses(&kube, "order-api") == ["192.0.2.1"]);
    register(&node, "order_api", "192.0.2.2");
    until("the collision is logged", || {
        node.log_tail().contains("published: DEFAULT_GROUP@@order_api")
    });
    until("the collision is in the metrics", || kube.has_problem(&node, "order-api", "error"));
    assert_eq!(exported_addresses(&kube, "order-api"), ["192.0.2.1"]);
    assert!(kube.get(SERVICES, "a-host").is_null());
}

#[test]
fn node_with_wiped_data_deletes_no_kubernetes_service_without_confirmation() {
    let Some(kube) = Namespace::create() else { return };
    let mut node = kube.start_node(&[PUBLISH]);
    for name in ["orders", "users"] {
        register(&node, name, "192.0.2.1");
        until(name, || exported_addresses(&kube, name).len() == 1);
    }
    node.kill();
    let before = (kube.list(SERVICES), kube.list(SLICES));
    std::fs::remove_dir_all(node.home().join("data")).expect("remove the data directory");
    node.start_again();
    for name in ["orders", "users"] {
        wait_for_alert(&node, &format!("Service {}/{name} (deletion_paused)", kube.name));
    }
    assert_eq!((kube.list(SERVICES), kube.list(SLICES)), before);
    node.run_command(&["kubernetes", "confirm-deletions"]).into_result().expect("a confirmation");
    until("they are deleted", || kube.list(SERVICES).is_empty() && kube.list(SLICES).is_empty());
    until("the alert is cleared", || nacre_status(&node).is_ok());
}
