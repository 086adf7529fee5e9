//! Watches, outages and kubeconfig options.

use crate::api_server::{ADMIN_TOKEN, NACRE_TOKEN};
use crate::certificates::Certificates;
use crate::incoming::{IMPORT, LISTS, wait_for};
use crate::relay::Relay;
use crate::server::Server;
use crate::support::{Namespace, SERVICES, addresses, counter, listed, until};
use serde_json::json;

const FAILURES: &str = "nacre_kubernetes_requests_total{what=\"failure\"}";

fn relayed(kube: &Namespace) -> Relay {
    let relay = Relay::start("127.0.0.1", kube.api.port, false);
    let cluster = json!({"server": format!("https://{}", relay.address)});
    kube.write_kubeconfig(cluster, &json!({"token": NACRE_TOKEN}));
    relay
}

#[track_caller]
fn wait_for_log(node: &Server, text: &str) {
    until(text, || node.log_tail().contains(text));
}

#[test]
fn a_watch_resumes_and_an_expired_one_lists_again() {
    let Some(kube) = Namespace::create() else { return };
    // They fill the first page of the list.
    for number in 0..500 {
        let spec = json!({"type": "ExternalName", "externalName": "example.test"});
        let service = json!({"metadata": {"labels": {"paged": "yes"}}, "spec": spec});
        kube.add(SERVICES, &format!("a{number}"), service);
    }
    kube.run("unlabelled", &["192.0.2.9"]);
    for name in ["orders", "users"] {
        kube.run(name, &["192.0.2.1"]);
        kube.patch(SERVICES, name, &json!({"metadata": {"labels": {"paged": "yes"}}}));
    }
    let relay = relayed(&kube);
    let node = kube.start(&["enabled=true", "namespaces=*=prod", "selector=paged=yes"]);
    let port = node.http_port();
    wait_for(port, "orders", &["192.0.2.1"]);
    wait_for(port, "users", &["192.0.2.1"]);
    let (before, lists) = (listed(port, "prod", "orders")["hosts"].take(), counter(port, LISTS));
    relay.interrupt();
    kube.set_endpoints("users", &["192.0.2.3"]);
    relay.resume();
    wait_for(port, "users", &["192.0.2.3"]);
    assert_eq!(counter(port, LISTS), lists);
    // The event of this deletion is compacted away.
    relay.interrupt();
    kube.delete(SERVICES, "users");
    kube.delete(SERVICES, "a0");
    kube.delete(SERVICES, "a1");
    kube.api.compact();
    relay.resume();
    wait_for(port, "users", &[]);
    until("it was listed again", || counter(port, LISTS) > lists);
    assert_eq!(listed(port, "prod", "orders")["hosts"], before);
    assert!(addresses(port, "prod", "unlabelled").is_empty());
}

#[test]
fn nothing_changes_during_an_outage() {
    let Some(kube) = Namespace::create() else { return };
    kube.run("orders", &["192.0.2.1", "192.0.2.2"]);
    let relay = relayed(&kube);
    let mut node = kube.start(&IMPORT);
    let port = node.http_port();
    wait_for(port, "orders", &["192.0.2.1", "192.0.2.2"]);
    relay.interrupt();
    until("the outage is noticed", || counter(port, FAILURES) > 0);
    assert_eq!(addresses(port, "prod", "orders").len(), 2);
    node.kill();
    node.start_again();
    assert_eq!(addresses(port, "prod", "orders").len(), 2, "from the first response on");
    kube.set_endpoints("orders", &["192.0.2.2"]);
    relay.resume();
    wait_for(port, "orders", &["192.0.2.2"]);
    node.kill();
    kube.delete(SERVICES, "orders");
    node.start_again();
    wait_for(port, "orders", &[]);
}

#[test]
fn invalid_credentials_are_reported_and_reloaded() {
    let Some(kube) = Namespace::create() else { return };
    kube.run("orders", &["192.0.2.1"]);
    let certificates = Certificates::make();
    let (certificate, other_key) = (certificates.path("client"), certificates.path("server-key"));
    let mismatched = json!({"client-certificate": certificate, "client-key": other_key});
    kube.write_kubeconfig(json!({}), &mismatched);
    let node = kube.start(&IMPORT);
    wait_for_log(&node, "invalid client certificate or key");
    let token_file = kube.directory.path().join("token");
    std::fs::write(&token_file, "expired\n").expect("write the token");
    let key = certificates.path("client-key");
    let user =
        json!({"client-certificate": certificate, "client-key": key, "tokenFile": token_file});
    kube.write_kubeconfig(json!({}), &user);
    wait_for_log(&node, "HTTP 401: Unauthorized");
    std::fs::write(&token_file, format!("{NACRE_TOKEN}\n")).expect("write the token");
    wait_for(node.http_port(), "orders", &["192.0.2.1"]);
}

#[test]
fn impersonation_limits_the_permissions() {
    let Some(kube) = Namespace::create() else { return };
    kube.run("orders", &["192.0.2.1"]);
    kube.write_kubeconfig(json!({}), &json!({"token": ADMIN_TOKEN, "as": "nobody"}));
    let node = kube.start(&IMPORT);
    wait_for_log(&node, "HTTP 403");
    assert!(addresses(node.http_port(), "prod", "orders").is_empty());
    kube.write_kubeconfig(json!({}), &json!({"token": ADMIN_TOKEN, "as": "nacre"}));
    wait_for(node.http_port(), "orders", &["192.0.2.1"]);
}

#[test]
fn tls_server_name_and_proxy_url_are_used() {
    let Some(kube) = Namespace::create() else { return };
    kube.run("orders", &["192.0.2.1"]);
    // The certificate does not name this address.
    let relay = Relay::start("127.0.0.2", kube.api.port, false);
    let server = format!("https://{}", relay.address);
    let proxy = Relay::start("127.0.0.1", kube.api.port, true);
    for cluster in [
        json!({"server": server, "tls-server-name": "kubernetes.default"}),
        // Only the proxy knows the real port.
        json!({
            "server": format!("https://127.0.0.1:{}", proxy.address.port()),
            "proxy-url": format!("http://{}", proxy.address),
        }),
    ] {
        kube.write_kubeconfig(cluster, &json!({"token": NACRE_TOKEN}));
        let node = kube.start(&IMPORT);
        wait_for(node.http_port(), "orders", &["192.0.2.1"]);
    }
}
