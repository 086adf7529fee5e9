//! Tests of the `ServiceDiscovery` custom resources that `nacos-controller` defines.

use crate::kubernetes::outgoing::{exported_addresses, register};
use crate::kubernetes::support::{
    DISCOVERIES, Namespace, SERVICES, healthy_addresses_in, instance_list_in, request_ok,
    service_manifest, until, wait_for_alert,
};
use serde_json::json;

#[test]
fn service_discovery_resource_imports_services_and_reports_status() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    kube.add_service("users", &["192.0.2.2"]);
    let spec = json!({"services": ["orders"], "nacosServer": {"namespace": "prod"}});
    let metadata = json!({"finalizers": ["nacos.io/sd-finalizer"]});
    kube.add(DISCOVERIES, "some", json!({"metadata": metadata, "spec": spec}));
    kube.add(DISCOVERIES, "foreign", json!({"spec": {"nacosServer": {"namespace": "other"}}}));
    kube.add(DISCOVERIES, "invalid", json!({"spec": {"services": 7}}));
    let node = kube.start_node(&["resources=NS=prod"]);
    let addresses =
        |service: &str| healthy_addresses_in(node.http_port(), ["prod", "DEFAULT_GROUP", service]);
    until("the service is imported", || addresses("orders") == ["192.0.2.1:8080"]);
    let status = |name: &str| kube.get(DISCOVERIES, name)["status"].take();
    until("it is ready", || {
        status("some")["syncStatuses"]["orders@@DEFAULT_GROUP"]["ready"] == true
    });
    for (name, error) in [("foreign", "belong to 'prod'"), ("invalid", "invalid resource")] {
        until(error, || status(name)["message"].as_str().is_some_and(|text| text.contains(error)));
    }
    assert_eq!(addresses("users"), [""; 0]);
    kube.delete(DISCOVERIES, "some");
    until("its services are removed", || addresses("orders").is_empty());
    until("its finalizer is removed", || kube.get(DISCOVERIES, "some").is_null());
}

#[test]
fn deleted_imported_service_is_not_republished_to_kubernetes() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    kube.add(DISCOVERIES, "all", json!({"spec": {"nacosServer": {"namespace": "prod"}}}));
    let node = kube.start_node(&["resources=NS=prod", "publish=prod=NS"]);
    let orders = || healthy_addresses_in(node.http_port(), ["prod", "DEFAULT_GROUP", "orders"]);
    until("the service is imported", || orders().len() == 1);
    kube.delete(SERVICES, "orders");
    until("its instances are removed", || orders().is_empty());
    register(&node, "later", "192.0.2.9");
    until("a later change is published", || exported_addresses(&kube, "later") == ["192.0.2.9"]);
    register(&node, "zulu", "192.0.2.9");
    until("the next one is published", || exported_addresses(&kube, "zulu") == ["192.0.2.9"]);
    kube.add(SERVICES, "orders", service_manifest());
    until("the new Service is imported", || orders().len() == 1);
}

#[test]
fn nacos_controller_instances_are_adopted_or_reported() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let node = kube.start_node(&["resources=NS=prod"]);
    register(&node, "orders", "192.0.2.1");
    // Kubernetes rejects loopback endpoints, and the node must not connect to other hosts.
    request_ok(&node, "PUT", "ns/operator/switches?entry=check&value=false");
    let instance = "ns/instance?namespaceId=prod&serviceName=orders&port=8080&ephemeral=false";
    let mark = "metadata=%7B%22synced_by_nacos_controller%22%3A%22true%22%7D";
    for ip in ["192.0.2.1", "192.0.2.2"] {
        request_ok(&node, "POST", &format!("{instance}&ip={ip}&weight=100&{mark}"));
    }
    kube.add(DISCOVERIES, "all", json!({"spec": {"nacosServer": {"namespace": "prod"}}}));
    let wait_for_hosts = |expected: &[&str]| {
        until(&format!("{expected:?}"), || {
            let list = instance_list_in(node.http_port(), ["prod", "DEFAULT_GROUP", "orders"]);
            let hosts = list["hosts"].as_array().into_iter().flatten();
            let mut found: Vec<_> = hosts
                .map(|it| format!("{} {}", it["ip"].as_str().unwrap_or("?"), it["weight"]))
                .collect();
            found.sort();
            found == expected
        });
    };
    let status =
        || kube.get(DISCOVERIES, "all")["status"]["syncStatuses"]["orders@@DEFAULT_GROUP"].take();
    until("the conflict shows", || status()["message"].to_string().contains("nacos-controller"));
    wait_for_alert(&node, &format!("Service {}/orders", kube.name));
    kube.set_endpoints("orders", &["192.0.2.3"]);
    wait_for_hosts(&["192.0.2.2 100.0", "192.0.2.3 100.0"]);
    request_ok(&node, "DELETE", &format!("{instance}&ip=192.0.2.2"));
    wait_for_hosts(&["192.0.2.3 1.0"]);
    until("it is ready", || status()["ready"] == true);
}
