//! A password reset on one node revokes tokens and closes connections on all of them.

use nacre_testkit::lag::Frozen;
use nacre_testkit::nodes::{Nodes, WAIT};
use nacre_testkit::wait::{until, until_some};
use nacre_testkit::{grpc, http};
use serde_json::{Value, json};

#[test]
fn password_reset_revokes_tokens_on_every_node() {
    let nodes = Nodes::start_with(3, &["nacos.core.auth.enabled=true"]);
    let send = |node: usize, method: &str, target: &str, token: &str| {
        let request = http::request(&nodes.nodes[node], method, &format!("/nacos{target}"));
        let body = request.header("accessToken", token).try_send().ok()?.ok_text()?;
        serde_json::from_str::<Value>(&body).ok()
    };
    let login = |password: &str| {
        let target = format!("/v1/auth/login?username=nacos&password={password}");
        let response = until_some("a login", || send(0, "POST", &target, ""));
        response["accessToken"].as_str().expect("a token").to_owned()
    };
    let renews = |node, token: &str| send(node, "POST", "/v1/auth/login", token).is_some();
    until("an administrator", || {
        send(0, "POST", "/v3/auth/user/admin?password=one-1", "").is_some()
    });
    let old = login("one-1");
    let clients = [0, 1, 2].map(|node| {
        until("the node accepts the token", || renews(node, &old));
        let client = nodes.client(node);
        let context = json!({"group": "g", "dataId": "d", "md5": ""});
        let listen = json!({"listen": true, "configListenContexts": [context]});
        let headers = [("accessToken", &*old)];
        let response = grpc::call_json(&client, "ConfigBatchListenRequest", &listen, &headers);
        assert_eq!(response["resultCode"], 200);
        client
    });
    until("the reset", || {
        send(1, "PUT", "/v3/auth/user?username=nacos&newPassword=two-2", &old);
        !renews(1, &old)
    });
    let new = login("two-2");
    for (node, client) in clients.iter().enumerate() {
        client.wait_closed(WAIT).expect("the node closes the connection");
        assert!(!renews(node, &old) && renews(node, &new), "node {node}");
    }
}

#[test]
fn members_learn_a_verified_password_and_none_accepts_it_after_a_change() {
    let mut nodes = Nodes::start_with(3, &["nacos.core.auth.enabled=true"]);
    let send = |nodes: &Nodes, node: usize, method: &str, target: &str| {
        let request = http::request(&nodes.nodes[node], method, &format!("/nacos{target}"));
        request.try_send().ok()?.ok_text()
    };
    let log_in = |nodes: &Nodes, node, password: &str| {
        send(nodes, node, "POST", &format!("/v1/auth/login?username=nacos&password={password}"))
    };
    let has_learned = |nodes: &Nodes, node: usize| {
        http::metric(&nodes.nodes[node], "nacre_passwords_learned_total") == Some(1.0)
    };
    until_some("an administrator", || {
        send(&nodes, 0, "POST", "/v3/auth/user/admin?password=one-1")
    });

    until_some("a login", || log_in(&nodes, 0, "one-1"));
    until("the peers have learned it", || has_learned(&nodes, 1) && has_learned(&nodes, 2));
    nodes.nodes[0].kill_and_restart();
    until("the restarted member has learned it", || has_learned(&nodes, 0));

    let grant: Value = serde_json::from_str(&log_in(&nodes, 0, "one-1").unwrap()).unwrap();
    let token = grant["accessToken"].as_str().unwrap();
    let reset = format!("/v3/auth/user?username=nacos&newPassword=two-2&accessToken={token}");
    let frozen = Frozen::new(&nodes.nodes[2]);
    until_some("the reset", || send(&nodes, 1, "PUT", &reset));
    drop(frozen);
    for node in [2, 1, 0] {
        assert_eq!(log_in(&nodes, node, "one-1"), None, "node {node}");
        until_some("the new one is accepted", || log_in(&nodes, node, "two-2"));
        assert_eq!(log_in(&nodes, node, "one-1"), None, "node {node}");
    }
}
