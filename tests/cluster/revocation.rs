//! A password reset on one node revokes tokens and closes connections on all of them.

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
