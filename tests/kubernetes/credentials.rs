//! Tests of Kubernetes credentials: rotation, impersonation and `exec` plugins.

use crate::kubernetes::api_server::{ADMIN_TOKEN, NACRE_TOKEN};
use crate::kubernetes::incoming::{IMPORT, wait_for_instances};
use crate::kubernetes::support::{
    Namespace, healthy_addresses, nacre_status, until, wait_for_alert, wait_for_log,
};
use nacre_testkit::certificates::Certificates;
use serde_json::json;
use std::fs;

#[test]
fn invalid_credentials_are_reported_and_reloaded() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let certificates = Certificates::generate();
    let (certificate, other_key) = (certificates.path("client"), certificates.path("server-key"));
    let mismatched = json!({"client-certificate": certificate, "client-key": other_key});
    kube.write_kubeconfig(json!({}), &mismatched);
    let node = kube.start_node(&IMPORT);
    wait_for_log(&node, "invalid client certificate or key");
    let token_file = kube.directory.path().join("token");
    fs::write(&token_file, "expired\n").expect("write the token");
    let key = certificates.path("client-key");
    let user =
        json!({"client-certificate": certificate, "client-key": key, "tokenFile": token_file});
    kube.write_kubeconfig(json!({}), &user);
    wait_for_alert(&node, "HTTP 401: Unauthorized");
    fs::write(&token_file, format!("{NACRE_TOKEN}\n")).expect("write the token");
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    until("the alert is cleared", || nacre_status(&node).is_ok());
    assert!(!node.log_tail().contains("panic"));
}

#[test]
fn rotated_kubeconfig_token_is_used() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    kube.write_kubeconfig(json!({}), &json!({"token": "expired"}));
    let node = kube.start_node(&IMPORT);
    wait_for_log(&node, "HTTP 401: Unauthorized");
    kube.write_kubeconfig(json!({}), &json!({"token": NACRE_TOKEN}));
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
}

#[test]
fn impersonation_limits_the_permissions() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    kube.write_kubeconfig(json!({}), &json!({"token": ADMIN_TOKEN, "as": "nobody"}));
    let node = kube.start_node(&IMPORT);
    wait_for_alert(&node, "HTTP 403");
    assert!(healthy_addresses(node.http_port(), "prod", "orders").is_empty());
    kube.write_kubeconfig(json!({}), &json!({"token": ADMIN_TOKEN, "as": "nacre"}));
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
}

/// Configures a shell script as the credential plugin. `$DIR` is the test's directory.
fn use_exec_plugin(kube: &Namespace, script: &str) {
    let exec = json!({
        "apiVersion": "client.authentication.k8s.io/v1",
        "interactiveMode": "Never",
        "command": "sh",
        "args": ["-c", script],
        "env": [{"name": "DIR", "value": kube.directory.path()}],
    });
    kube.write_kubeconfig(json!({}), &json!({ "exec": exec }));
}

#[test]
fn an_exec_plugin_is_run_again_after_a_401() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    use_exec_plugin(&kube, "echo not logged in >&2; exit 7");
    let node = kube.start_node(&IMPORT);
    wait_for_alert(&node, "plugin 'sh' failed: exit status: 7: not logged in");
    let file = |name| kube.directory.path().join(name);
    let set_token = |token: &str| {
        let status = json!({"token": token, "expirationTimestamp": "2999-01-01T00:00:00Z"});
        fs::write(file("output"), json!({ "status": status }).to_string()).expect("write a file");
    };
    set_token("revoked");
    use_exec_plugin(&kube, r#"echo "$KUBERNETES_EXEC_INFO" >"$DIR/info"; cat "$DIR/output""#);
    wait_for_log(&node, "HTTP 401");
    set_token(NACRE_TOKEN);
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    let info = || fs::read_to_string(file("info")).unwrap_or_default();
    until("the plugin got its input", || info().contains(r#""interactive":false"#));
}

#[test]
fn an_exec_plugin_that_hangs_is_killed() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let output = json!({"status": {"token": NACRE_TOKEN}});
    let hang_once = r#"[ -e "$DIR/pid" ] || { echo $$ >"$DIR/pid"; exec sleep 300; }"#;
    use_exec_plugin(&kube, &format!("{hang_once}; echo '{output}'"));
    let node = kube.start_node(&IMPORT);
    wait_for_log(&node, "timed out after 15s and was killed");
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    let pid = fs::read_to_string(kube.directory.path().join("pid")).expect("the plugin's pid");
    assert!(!fs::exists(format!("/proc/{}", pid.trim())).expect("read /proc"));
}
