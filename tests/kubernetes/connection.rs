//! Tests of the connection to the Kubernetes API: watches, outages and kubeconfig options.

use crate::kubernetes::api_server::{ADMIN_TOKEN, NACRE_TOKEN};
use crate::kubernetes::incoming::{IMPORT, LIST_COUNT, wait_for_instances};
use crate::kubernetes::relay::Relay;
use crate::kubernetes::support::{
    Namespace, SERVICES, counter_value, healthy_addresses, instance_list, nacre_status, until,
    wait_for_alert, wait_for_log,
};
use serde_json::json;

const FAILURES: &str = "nacre_kubernetes_requests_total{what=\"failure\"}";

fn start_api_server_relay(kube: &Namespace) -> Relay {
    let relay = Relay::start("127.0.0.1", kube.api.port, false);
    let cluster = json!({"server": format!("https://{}", relay.address)});
    kube.write_kubeconfig(cluster, &json!({"token": NACRE_TOKEN}));
    relay
}

#[test]
fn kubernetes_objects_are_listed_again_after_a_lost_connection() {
    let Some(kube) = Namespace::create() else { return };
    // These 500 Services fill the first page of the list response.
    for number in 0..500 {
        let spec = json!({"type": "ExternalName", "externalName": "example.test"});
        let service = json!({"metadata": {"labels": {"paged": "yes"}}, "spec": spec});
        kube.add(SERVICES, &format!("a{number}"), service);
    }
    kube.add_service("unlabelled", &["192.0.2.9"]);
    for name in ["orders", "users"] {
        kube.add_service(name, &["192.0.2.1"]);
        kube.patch(SERVICES, name, &json!({"metadata": {"labels": {"paged": "yes"}}}));
    }
    let relay = start_api_server_relay(&kube);
    let node = kube.start_node(&["enabled=true", "namespaces=*=prod", "selector=paged=yes"]);
    let port = node.http_port();
    wait_for_instances(port, "orders", &["192.0.2.1"]);
    wait_for_instances(port, "users", &["192.0.2.1"]);
    let (before, lists) =
        (instance_list(port, "prod", "orders")["hosts"].take(), counter_value(port, LIST_COUNT));
    relay.interrupt();
    wait_for_alert(&node, "2 Kubernetes watches are failing");
    kube.set_endpoints("users", &["192.0.2.3"]);
    relay.resume();
    wait_for_instances(port, "users", &["192.0.2.3"]);
    until("both kinds were listed again", || counter_value(port, LIST_COUNT) >= lists + 2);
    let lists = counter_value(port, LIST_COUNT);
    // Compaction discards the deletion events, so the node must list the objects again.
    relay.interrupt();
    kube.delete(SERVICES, "users");
    kube.delete(SERVICES, "a0");
    kube.delete(SERVICES, "a1");
    kube.api.compact_etcd();
    relay.resume();
    wait_for_instances(port, "users", &[]);
    until("the objects are listed again", || counter_value(port, LIST_COUNT) > lists);
    assert_eq!(instance_list(port, "prod", "orders")["hosts"], before);
    assert!(healthy_addresses(port, "prod", "unlabelled").is_empty());
}

#[test]
fn imported_instances_are_kept_during_an_api_server_outage() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1", "192.0.2.2"]);
    let relay = start_api_server_relay(&kube);
    let mut node = kube.start_node(&IMPORT);
    let port = node.http_port();
    wait_for_instances(port, "orders", &["192.0.2.1", "192.0.2.2"]);
    relay.interrupt();
    until("the outage is noticed", || counter_value(port, FAILURES) > 0);
    wait_for_alert(&node, "Kubernetes watches are failing");
    assert_eq!(healthy_addresses(port, "prod", "orders").len(), 2);
    node.kill_and_restart();
    assert_eq!(healthy_addresses(port, "prod", "orders").len(), 2, "listed right after restart");
    kube.set_endpoints("orders", &["192.0.2.2"]);
    relay.resume();
    wait_for_instances(port, "orders", &["192.0.2.2"]);
    node.kill();
    kube.delete(SERVICES, "orders");
    node.start_again();
    wait_for_instances(port, "orders", &[]);
}

#[test]
fn kubernetes_sync_recovers_after_a_panic() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let node = kube.start_node_with(&IMPORT, &[("NACRE_FAILPOINT_PANIC", "kubernetes")]);
    wait_for_log(&node, "internal error in kubernetes");
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    until("the alert is cleared", || nacre_status(&node).is_ok());
}

#[test]
fn forbidden_namespace_does_not_block_other_namespaces() {
    let (Some(kube), Some(other)) = (Namespace::create(), Namespace::create()) else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    other.add_service("users", &["192.0.2.2"]);
    let namespaces = format!("namespaces=NS=prod,{}=prod", other.name);
    let mut node = kube.start_node(&["enabled=true", &namespaces]);
    wait_for_instances(node.http_port(), "users", &["192.0.2.2"]);
    node.kill();
    let binding = json!({
        "metadata": {"name": "limited"},
        "roleRef": {"kind": "ClusterRole", "name": "nacre"},
        "subjects": [{"kind": "User", "name": "limited"}],
    });
    let bindings =
        format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}/rolebindings", kube.name);
    kube.api.create(&bindings, &binding);
    kube.write_kubeconfig(json!({}), &json!({"token": ADMIN_TOKEN, "as": "limited"}));
    kube.set_endpoints("orders", &["192.0.2.3"]);
    node.start_again();
    wait_for_instances(node.http_port(), "orders", &["192.0.2.3"]);
    wait_for_alert(&node, &format!("in namespace {}: HTTP 403", other.name));
    assert_eq!(healthy_addresses(node.http_port(), "prod", "users"), ["192.0.2.2:8080"]);
}

#[test]
fn tls_server_name_and_proxy_url_are_used() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    // The API server's certificate is not valid for the relay's address.
    let relay = Relay::start("127.0.0.2", kube.api.port, false);
    let server = format!("https://{}", relay.address);
    let proxy = Relay::start("127.0.0.1", kube.api.port, true);
    for cluster in [
        json!({"server": server, "tls-server-name": "kubernetes.default"}),
        json!({"server": server, "tls-server-name": "kubernetes.default", "proxy-url": format!("http://{}", proxy.address)}),
        // Only the proxy knows the API server's real port.
        json!({
            "server": format!("https://127.0.0.1:{}", proxy.address.port()),
            "proxy-url": format!("http://{}", proxy.address),
        }),
    ] {
        kube.write_kubeconfig(cluster, &json!({"token": NACRE_TOKEN}));
        let node = kube.start_node(&IMPORT);
        wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    }
}
