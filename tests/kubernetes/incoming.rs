//! Tests the import of Kubernetes Services as nacre services.

use crate::kubernetes::support::{
    Namespace, SERVICES, SLICES, counter_value, healthy_addresses, instance_list, nacre_status,
    request_ok, slice_manifest, until, wait_for_alert,
};
use nacre_testkit::http::get_text;
use nacre_testkit::nodes::Nodes;
use serde_json::json;

pub const IMPORT: [&str; 2] = ["enabled=true", "namespaces=NS=prod"];
pub const LIST_COUNT: &str = "nacre_kubernetes_requests_total{what=\"list\"}";

#[track_caller]
pub fn wait_for_instances(port: u16, service: &str, ips: &[&str]) {
    let expected: Vec<_> = ips.iter().map(|ip| format!("{ip}:8080")).collect();
    until(&format!("{service} has {ips:?}"), || {
        healthy_addresses(port, "prod", service) == expected
    });
}

#[test]
fn ready_endpoints_are_imported_as_instances() {
    let (Some(kube), Some(other)) = (Namespace::create(), Namespace::create()) else { return };
    kube.add_service("orders", &["192.0.2.1", "192.0.2.2!"]);
    other.add_service("orders", &["192.0.2.9"]);
    let node = kube.start_node(&IMPORT);
    let port = node.http_port();
    wait_for_instances(port, "orders", &["192.0.2.1"]);
    let host = &instance_list(port, "prod", "orders")["hosts"][0];
    let expected = json!({"kubernetes.service": format!("{}/orders", kube.name), "app": "shop"});
    assert_eq!((&host["metadata"], &host["ephemeral"]), (&expected, &json!(false)));
    let namespaces = get_text(port, "/nacos/v1/console/namespaces").expect("a response");
    assert!(namespaces.contains(r#""namespace":"prod""#), "{namespaces}");
    kube.set_endpoints("orders", &["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
    wait_for_instances(port, "orders", &["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
    kube.set_endpoints("orders", &["192.0.2.1!", "192.0.2.3!"]);
    until("clients get no instance", || {
        instance_list(port, "prod", "orders")["hosts"] == json!([])
    });
    kube.set_endpoints("orders", &["192.0.2.3"]);
    wait_for_instances(port, "orders", &["192.0.2.3"]);
    let renamed = json!({"metadata": {"annotations": {"nacos.io/service-name": "Orders"}}});
    kube.patch(SERVICES, "orders", &renamed);
    wait_for_instances(port, "Orders", &["192.0.2.3"]);
    wait_for_instances(port, "orders", &[]);
    kube.delete(SERVICES, "orders");
    wait_for_instances(port, "Orders", &[]);
    assert!(
        healthy_addresses(port, &other.name, "orders").is_empty(),
        "its namespace is not imported"
    );
}

#[test]
fn kubernetes_is_authoritative_for_imported_instances() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let node = kube.start_node(&IMPORT);
    let port = node.http_port();
    wait_for_instances(port, "orders", &["192.0.2.1"]);
    let instance = "ns/instance?namespaceId=prod&groupName=KUBERNETES&serviceName=orders&\
                    ip=192.0.2.1&port=8080&ephemeral=false";
    request_ok(&node, "DELETE", instance);
    wait_for_instances(port, "orders", &["192.0.2.1"]);
    request_ok(&node, "PUT", &format!("{instance}&weight=5"));
    kube.set_endpoints("orders", &["192.0.2.1!"]);
    until("clients get no instance", || {
        instance_list(port, "prod", "orders")["hosts"] == json!([])
    });
    let all = "/nacos/v1/ns/catalog/instances?namespaceId=prod&serviceName=KUBERNETES@@orders&\
               clusterName=DEFAULT&pageNo=1&pageSize=9";
    let all = get_text(port, all).expect("a response");
    assert!(all.contains("192.0.2.1"), "without its instance, the edit would expire: {all}");
    kube.set_endpoints("orders", &["192.0.2.1"]);
    wait_for_instances(port, "orders", &["192.0.2.1"]);
    assert_eq!(instance_list(port, "prod", "orders")["hosts"][0]["weight"], 5.0);
}

#[test]
fn non_kubernetes_instances_of_an_imported_service_keep_their_health_checks() {
    let Some(kube) = Namespace::create() else { return };
    let node = kube.start_node(&IMPORT);
    let port = node.http_port();
    let process = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = process.local_addr().expect("an address");
    let register = |service| {
        let name = format!("namespaceId=prod&groupName=KUBERNETES&serviceName={service}");
        let endpoint = format!("ip=127.0.0.1&port={}&ephemeral=false", address.port());
        request_ok(&node, "POST", &format!("ns/instance?{name}&{endpoint}"));
    };
    register("before");
    for service in ["before", "after"] {
        kube.add_service(service, &["192.0.2.1"]);
        until("the Service is imported", || {
            healthy_addresses(port, "prod", service).contains(&"192.0.2.1:8080".to_owned())
        });
    }
    register("after");
    drop(process);
    for service in ["before", "after"] {
        wait_for_instances(port, service, &["192.0.2.1"]);
    }
}

#[test]
fn a_service_without_a_selector_may_have_any_address_type() {
    let Some(kube) = Namespace::create() else { return };
    let cases = [("six", "IPv6", "2001:db8::1"), ("named", "FQDN", "db.example.test")];
    for (name, address_type, address) in cases {
        kube.add(SERVICES, name, json!({"spec": {"clusterIP": "None", "ports": [{"port": 80}]}}));
        let mut slice = slice_manifest(name, &[address]);
        slice["addressType"] = json!(address_type);
        kube.add(SLICES, name, slice);
    }
    let node = kube.start_node(&IMPORT);
    for (name, _, address) in cases {
        wait_for_instances(node.http_port(), name, &[address]);
    }
}

#[test]
fn import_fails_over_when_the_active_node_dies() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let settings = kube.settings(&IMPORT);
    let mut nodes = Nodes::start_with(3, &settings.iter().map(String::as_str).collect::<Vec<_>>());
    let mut ports: Vec<u16> = nodes.nodes.iter().map(|node| node.http_port()).collect();
    ports.iter().for_each(|port| wait_for_instances(*port, "orders", &["192.0.2.1"]));
    let active =
        ports.iter().position(|port| counter_value(*port, LIST_COUNT) > 0).expect("an active node");
    nodes.nodes[active].kill();
    ports.remove(active);
    kube.set_endpoints("orders", &["192.0.2.1", "192.0.2.2"]);
    until("another node takes over", || {
        let lists: Vec<_> =
            ports.iter().map(|port| healthy_addresses(*port, "prod", "orders")).collect();
        assert!(lists.iter().all(|list| !list.is_empty()), "{lists:?}");
        lists.iter().all(|list| list.len() == 2)
    });
}

#[test]
fn import_keeps_instances_registered_by_clients() {
    let Some(kube) = Namespace::create() else { return };
    let node = kube.start_node(&IMPORT);
    let port = node.http_port();
    let instance = "ns/instance?namespaceId=prod&groupName=KUBERNETES&ip=127.0.0.9&port=8080";
    let timeouts =
        "metadata=preserved.heart.beat.timeout%3D900000,preserved.ip.delete.timeout%3D900000";
    request_ok(&node, "POST", &format!("{instance}&serviceName=theirs&{timeouts}"));
    kube.add_service("theirs", &["192.0.2.1"]);
    kube.add_service("mixed", &["192.0.2.1"]);
    wait_for_instances(port, "mixed", &["192.0.2.1"]);
    let cluster = "namespaceId=prod&serviceName=KUBERNETES@@mixed&clusterName=DEFAULT&checkPort=80&\
                   useInstancePort4Check=true&healthChecker=%7B%22type%22:%22NONE%22%7D";
    request_ok(&node, "PUT", &format!("ns/cluster?{cluster}"));
    request_ok(&node, "POST", &format!("{instance}&serviceName=mixed&ephemeral=false"));
    wait_for_instances(port, "mixed", &["127.0.0.9", "192.0.2.1"]);
    until("the metrics name the Service", || kube.has_problem(&node, "theirs", "error"));
    assert!(node.log_tail().contains("clients register instances"));
    assert_eq!(healthy_addresses(port, "prod", "theirs"), ["127.0.0.9:8080"]);
    kube.delete(SERVICES, "mixed");
    wait_for_instances(port, "mixed", &["127.0.0.9"]);
}

#[test]
fn mass_deletions_of_services_wait_for_confirmation() {
    let Some(kube) = Namespace::create() else { return };
    let names: Vec<_> = (0..12).map(|number| format!("s{number}")).collect();
    names.iter().for_each(|name| kube.add_service(name, &["192.0.2.1"]));
    let mut node = kube.start_node(&IMPORT);
    let port = node.http_port();
    names.iter().for_each(|name| wait_for_instances(port, name, &["192.0.2.1"]));
    node.kill();
    names[1..].iter().for_each(|name| kube.delete(SERVICES, name));
    node.start_again();
    wait_for_alert(&node, "nacre kubernetes confirm-deletions");
    assert!(kube.has_problem(&node, "s1", "deletion_paused"));
    kube.set_endpoints("s0", &["192.0.2.2"]);
    wait_for_instances(port, "s0", &["192.0.2.2"]);
    assert!(names.iter().all(|name| healthy_addresses(port, "prod", name).len() == 1));
    let confirm = || node.run_command(&["kubernetes", "confirm-deletions"]).into_result();
    assert_eq!(confirm().as_deref(), Ok("confirmed the deletion of 11 services\n"));
    names[1..].iter().for_each(|name| wait_for_instances(port, name, &[]));
    until("the alert is cleared", || nacre_status(&node).is_ok());
    assert!(confirm().is_err());
}
