//! The observe mode on one node: what it serves, what it reports, and what enforcement changes.

use crate::wire::auth::{AuthServer, UNKNOWN_USER, log_in, post};
use crate::wire::auth_matrix::assert_login_scopes;
use crate::wire::support::*;
use nacre_client::{Client, Push};
use nacre_testkit::grpc::{call_json, call_raw_typed};
use nacre_testkit::http::{request, send};
use nacre_testkit::server::{Directory, Server, setting_args};
use nacre_testkit::tool::run_tool;
use serde_json::{Value, json};

const OBSERVE: &str = "nacre.auth.observe=true";
const PATH: &str = "/nacos/v3/auth/enforcement";
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=d&group=G&tenant";

fn start() -> AuthServer {
    let server = Server::start_with(&setting_args(&[OBSERVE, "nacre.consul.enabled=true"]));
    post(&server, "/nacos/v3/auth/user/admin", "password=first-secret", "");
    AuthServer { admin_token: log_in(&server, "nacos", "first-secret"), server }
}

fn check(auth: &AuthServer, namespace: &str, window_s: u32) -> Value {
    let target = format!("{PATH}?namespaceId={namespace}&windowSeconds={window_s}");
    auth.send("GET", &target, "", &auth.admin_token).json()["data"].take()
}

/// The cause, action and resource of each denied access.
fn denials(auth: &AuthServer, namespace: &str, window_s: u32) -> Vec<String> {
    let describe =
        |row: &Value| ["cause", "action", "resource"].map(|it| row[it].as_str().unwrap()).join(" ");
    check(auth, namespace, window_s)["denied"].as_array().unwrap().iter().map(describe).collect()
}

fn switch(auth: &AuthServer, namespace: &str, is_enforced: bool) {
    auth.admin_ok("PUT", PATH, &format!("namespaceId={namespace}&enforced={is_enforced}"));
}

fn subscribe(client: &Client, namespace: &str, headers: &[(&str, &str)]) -> Value {
    let body =
        json!({"namespace": namespace, "groupName": "G", "serviceName": "s", "subscribe": true});
    call_json(client, "SubscribeServiceRequest", &body, headers)
}

fn register(auth: &AuthServer, port: u16) {
    let target = "/nacos/v2/ns/instance?namespaceId=dev&groupName=G&serviceName=s&ip=127.0.0.1";
    auth.admin_ok("POST", &format!("{target}&port={port}&ephemeral=false"), "");
}

fn wait_for_port(client: &Client, port: u16) {
    let has_port =
        |push: &Push| String::from_utf8_lossy(&push.body).contains(&format!("\"port\":{port}"));
    client.wait_push(WAIT, "NotifySubscriberRequest", has_port).expect("a push");
}

#[test]
fn only_client_routes_are_served_without_a_login() {
    let auth = start();
    assert_login_scopes(&auth.server, [false, true, true]);

    let outsider = auth.create_user("outsider", "prod:*:*", "rw");
    for target in ["/nacos/v1/cs/configs?export=true", "/nacos/v3/admin/cs/config/list", PATH] {
        assert_eq!(auth.send("GET", target, "", &outsider).status, 403, "{target}");
    }

    switch(&auth, "*", true);
    assert_login_scopes(&auth.server, [true; 3]);
}

#[test]
fn silent_subscriber_counts_until_it_disconnects_and_follows_the_switch() {
    let auth = start();
    let silent = client(&auth.server);
    assert_eq!(subscribe(&silent, "dev", &[])["resultCode"], 200);
    assert_eq!(send(&auth.server, "GET", &format!("{CONFIG}=job")).status, 404);

    until("the later request leaves the window", || check(&auth, "job", 1)["verdict"] == "yes");
    assert_eq!(check(&auth, "job", 1)["earlier"], 1);
    assert_eq!(denials(&auth, "job", 3_600), ["no-credentials r job:G:config/d"]);
    assert_eq!(denials(&auth, "dev", 1), ["no-credentials r dev:G:naming/s"]);
    assert_eq!(check(&auth, "public", 3_600)["verdict"], "unknown");
    assert_eq!(check(&auth, "misspelt", 1)["verdict"], "unknown");

    switch(&auth, "dev", true);
    register(&auth, 1);
    until_metric(&auth.server, "nacre_standing_withheld_total", 1.0);
    assert_eq!(subscribe(&silent, "dev", &[])["message"], UNKNOWN_USER);
    assert_eq!(check(&auth, "dev", 1)["verdict"], "no");
    assert_eq!(check(&auth, "*", 1)["verdict"], "yes");

    switch(&auth, "dev", false);
    wait_for_port(&silent, 1);
    drop(silent);
    until("no client is left", || check(&auth, "*", 1)["verdict"] == "yes");
}

#[test]
fn check_uses_the_current_user_and_permissions_of_a_connection() {
    let auth = start();
    let token = auth.create_user("ann", "prod:*:*", "r");
    let client = client(&auth.server);
    subscribe(&client, "dev", &[]);
    let query = json!({"namespace": "prod", "groupName": "G", "serviceName": "s"});
    call_json(&client, "ServiceQueryRequest", &query, &[("accessToken", &token)]);
    until("only ann is left", || denials(&auth, "*", 1) == ["permission-denied r dev:G:naming/s"]);

    let permission = "/nacos/v3/auth/permission?role=of-ann&action=r&resource";
    auth.admin_ok("POST", &format!("{permission}=dev:G:*"), "");
    assert_eq!(check(&auth, "dev", 1)["verdict"], "yes");
    switch(&auth, "dev", true);
    register(&auth, 2);
    wait_for_port(&client, 2);

    auth.admin_ok("DELETE", &format!("{permission}=prod:*:*"), "");
    assert_eq!(denials(&auth, "prod", 1), ["permission-denied r prod:G:naming/s"]);
}

#[test]
fn wrong_credentials_are_served_only_until_enforcement() {
    let auth = start();
    let login = |agent: &str| {
        let target = "/nacos/v1/auth/users/login?username=nobody&password=x";
        request(&auth.server, "POST", target).header("user-agent", agent).send()
    };
    assert_eq!(login("Mozilla/5.0").status, 403);
    let placeholder = login("Python/3.11").json()["accessToken"].as_str().unwrap().to_owned();
    assert_eq!(auth.send("GET", PATH, "", &placeholder).status, 403);

    for (cause, headers) in [
        ("not-logged-in", vec![("accessToken", &*placeholder)]),
        ("invalid-token", vec![("accessToken", "forged")]),
        ("wrong-password", vec![("username", "nacos"), ("password", "x")]),
    ] {
        let client = client(&auth.server);
        assert_eq!(subscribe(&client, cause, &headers)["resultCode"], 200);
        assert_eq!(denials(&auth, cause, 1), [format!("{cause} r {cause}:G:naming/s")]);

        switch(&auth, cause, true);
        assert_eq!(subscribe(&client, cause, &headers)["errorCode"], 403);
    }
}

#[test]
fn enforcement_covers_every_api_and_spelling_and_survives_a_restart() {
    let mut auth = start();
    post(&auth.server, &format!("{CONFIG}="), "content=hidden", &auth.admin_token);
    let assert_served = |server: &Server, expected: bool| {
        for name in ["", "public", "%20public%09", "pub*"] {
            assert_eq!(send(server, "GET", &format!("{CONFIG}={name}")).status != 403, expected);
        }
        assert_ne!(send(server, "GET", &format!("{CONFIG}=public%00")).status, 200);

        let poll =
            post(server, "/nacos/v1/cs/configs/listener", "Listening-Configs=d%02G%02x%01", "");
        assert_eq!(poll.status == 200, expected);
        assert_eq!(send(server, "GET", "/v1/health/service/s").status == 200, expected);

        // The request's key has the group `G` and the data ID `d`.
        let typed = call_raw_typed(
            server,
            "/nacre.config.v1.ConfigService/GetConfig",
            b"\x0a\x06\x12\x01G\x1a\x01d",
            &[],
        );
        assert_eq!(typed.data.windows(6).any(|it| it == b"hidden"), expected);
        assert_eq!(send(server, "GET", &format!("{CONFIG}=other")).status, 404);
    };
    assert_served(&auth.server, true);

    switch(&auth, "public", true);
    auth.server.kill_and_restart();
    assert_served(&auth.server, false);
}

#[test]
fn settings_that_enforce_authentication_cannot_be_weakened() {
    let mut auth = start();
    switch(&auth, "dev", false);
    auth.server.remove_setting(OBSERVE);
    auth.server.add_arguments(&["-D", "nacos.core.auth.enabled=true"]);
    auth.server.kill_and_restart();

    let response = auth.send("PUT", PATH, "namespaceId=dev&enforced=false", &auth.admin_token);
    assert_eq!(response.status, 400);
    assert_eq!(send(&auth.server, "GET", &format!("{CONFIG}=dev")).status, 403);

    let home = Directory::new("observe");
    for conflict in ["enabled=true", "admin.enabled=false", "console.enabled=false"] {
        let conflict = format!("nacos.core.auth.{conflict}");
        let output = run_tool(home.path(), &["check-config", "-D", OBSERVE, "-D", &conflict]);
        assert!(output.exit != 0 && output.text.contains("remove one"), "{}", output.text);
    }
}
