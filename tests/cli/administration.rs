//! The administration of a cluster from another host: `--server`, roles and contexts.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::{AuthServer, log_in};
use nacre_client::Client;
use nacre_testkit::grpc::{self, call_json};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, run_tool_with};
use nacre_testkit::wait::until;
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;

pub fn start_cluster() -> (Nodes, Cli, String) {
    let settings = ["nacos.core.auth.enabled=true", "nacre.log=nacre::audit=info"];
    let nodes = Nodes::start_with(3, &settings);
    run_tool_with(&data_dir(&nodes.nodes[0]), &["user", "admin"], "first-secret\n").expect_ok();
    let token = log_in(&nodes.nodes[0], "nacos", "first-secret");

    let cli = Cli::new(&nodes.nodes[0].address()).env("NACRE_TOKEN", &token);
    (nodes, cli, token)
}

pub fn wait_until_healthy(cli: &Cli) {
    until("the cluster is healthy", || cli.spawn("status", "").wait_exit_code() == Some(0));
}

pub fn subscribe(node: &Server, token: &str) -> Client {
    let client = grpc::client(node);
    let body = json!({
        "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": "orders",
        "clusters": "", "subscribe": true,
    });
    until("the subscription", || {
        let headers = [("accessToken", token)];
        call_json(&client, "SubscribeServiceRequest", &body, &headers)["resultCode"] == 200
    });
    client
}

#[test]
fn inspection_covers_all_nodes_and_names_those_that_are_missing() {
    let (mut nodes, cli, token) = start_cluster();
    let _clients = Vec::from_iter(nodes.nodes.iter().map(|node| subscribe(node, &token)));
    let register = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=80";
    crate::wire::auth::post(&nodes.nodes[0], register, "", &token);

    let first = cli.json("inspect clients --limit 2");
    let rest = cli.json(&format!("inspect clients --from {}", first["next"].as_str().unwrap()));
    let rows = [&first, &rest].into_iter().flat_map(|page| page["clients"].as_array().unwrap());
    let mut owners = Vec::from_iter(rows.map(|row| (row["node"].to_string(), &row["user"])));
    owners.dedup();
    assert!(owners.len() == 3 && owners.iter().all(|(_, user)| *user == "nacos"), "{owners:?}");

    until("all subscribers", || cli.json("inspect services")["services"][0]["subscribers"] == 3);
    assert_eq!(cli.json("trace service orders")["told"].as_array().unwrap().len(), 3);
    assert_eq!(cli.json("inspect")["nodes"].as_array().unwrap().len(), 3);
    wait_until_healthy(&cli);
    assert_eq!(cli.json("status")["nodes"][2]["status"]["clients"], 1);

    nodes.nodes[2].kill();
    let missing = format!("node {} IS UNREACHABLE", nodes.nodes[2].address());
    assert_contains(&cli.exits(2, "inspect clients").stdout, &missing);
}

#[test]
fn users_members_events_and_backups_work_remotely_and_are_audited() {
    let (nodes, cli, _) = start_cluster();
    let events = cli.spawn("events --kind config-changed", "");
    let mut version = 0;
    until("an event", || {
        version += 1;
        cli.put_config("app.yaml", &format!("a: {version}"));
        events.output().stdout.contains(" UTC  config-changed")
    });

    assert_contains(&cli.ok("user add alice --generate"), "alice: added");
    assert_contains(&cli.ok("user list"), "alice");
    let leader = nodes.nodes[1].address();
    assert_contains(&cli.ok(&format!("cluster transfer-leader {leader}")), "is the leader");
    wait_until_healthy(&cli);
    assert_contains(&cli.ok("cluster status"), &leader);

    cli.ok("backup saved");
    cli.ok("restore saved --data restored");
    assert_contains(&cli.ok("user list --data restored"), "alice");

    let log = nodes.nodes[0].log();
    for part in ["user/alice", "member.transfer_leader", "admin.backup", "nacre events"] {
        let mut lines = log.lines();
        assert!(
            lines.any(|it| it.contains(part) && it.contains("user=\"nacos\"")),
            "{part}: {log}"
        );
    }
}

#[test]
fn remote_administration_needs_an_administrator_and_authentication() {
    let (_server, open) = start();
    for line in ["user list", "inspect clients", "backup saved", "cluster status"] {
        open.fails(4, line, "unavailable while authentication is off");
    }
    assert!(!open.path("saved").exists());

    let auth = AuthServer::start();
    let cli = Cli::new(&auth.server.address());
    cli.env("NACRE_TOKEN", &auth.create_user("dev", "*:*:*", "rw")).exits(4, "backup saved");

    let line = format!("user admin --generate --server {}", auth.server.address());
    cli.fails(2, &line, "runs on a node's host");
    let request =
        nacre_testkit::http::request(&auth.server, "POST", "/nacos/v3/console/nacre/commands");
    let request = request.header("accessToken", &auth.admin_token);
    let response = request.body(r#"{"user": {"admin": {"hash": "x"}}}"#).send();
    assert_contains(response.text(), "refused");
}

#[test]
fn setup_of_roles_and_permissions_can_be_repeated() {
    let auth = AuthServer::start();
    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    cli.ok("namespace create shop --name 商店");
    cli.spawn("user add orders", "orders-secret\n").assert_exits(0);
    for changed in [true, false] {
        assert_eq!(cli.json("role assign apps orders")["changed"], changed);
        assert_eq!(cli.json("permission grant apps -n shop --action r")["changed"], changed);
    }
    cli.fails(2, "permission grant apps -n 商店 --action r", "specify its ID: shop");

    let token = log_in(&auth.server, "orders", "orders-secret");
    let orders = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);
    orders.ok("config list -n shop");
    cli.fails(1, "permission revoke apps -n shop --action rw", "nothing matches");
    cli.ok("permission revoke apps --resource shop:*:* --action r");
    orders.exits(4, "config list -n shop");

    cli.ok("role unassign apps orders");
    assert!(!cli.ok("role list").contains("apps"));
    assert_contains(&cli.ok("namespace list"), "shop    商店    0");
}

#[test]
fn context_supplies_a_login_only_to_its_own_servers() {
    let auth = AuthServer::start();
    let address = auth.server.address();
    let cli = Cli::new("").env("NACRE_CONTEXTS_FILE", "contexts.json");
    cli.write("password", "first-secret\n");
    cli.ok(&format!("context set prod -s {address} -n shop -u nacos --password-file password"));

    let mode = fs::metadata(cli.path("contexts.json")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert!(!cli.ok("context list").contains("secret"));

    cli.fails(0, "namespace create shop --context prod", "using context prod");
    cli.ok("context use prod");
    cli.put_config("app.yaml", "a: 1");
    assert_eq!(cli.exits(0, "config get app.yaml -n shop").stderr, "");
    assert_contains(&cli.ok("user list"), "nacos");

    cli.fails(4, &format!("config list --server {address}"), "authentication is required");
    cli.fails(2, "config list --user other", "no password for other");
    cli.fails(2, "config list --context test", "context test does not exist");

    fs::create_dir_all(cli.path("data/raft")).unwrap();
    cli.fails(2, "user list", "specify --context prod or --data");
    assert_contains(&cli.ok("user list --context prod"), "nacos");

    cli.fails(0, &format!("context set prod -s {address},{address}"), "no longer stored");
    cli.fails(2, "config list", "no password for nacos");

    fs::set_permissions(cli.path("contexts.json"), fs::Permissions::from_mode(0o644)).unwrap();
    cli.fails(2, "config list", "chmod 600");
}

#[test]
fn import_takes_the_new_server_from_a_context() {
    let ((old, old_cli), new) = (start(), AuthServer::start());
    old_cli.put_config("app.yaml", "a: 1");
    let cli = Cli::new("").env("NACRE_CONTEXTS_FILE", "contexts.json");
    cli.write("password", "first-secret\n");
    let address = new.server.address();
    cli.ok(&format!("context set prod -s {address} -u nacos --password-file password"));

    let import = format!("import {} --state state", old.address());
    cli.fails(0, &format!("{import} --context prod"), "using context prod");
    assert_eq!(cli.get_config("app.yaml --context prod"), "a: 1");

    cli.ok("context use prod");
    cli.fails(0, &import, "using context prod");
    cli.fails(2, &format!("{import} --to {address}"), "--to-user");
}
