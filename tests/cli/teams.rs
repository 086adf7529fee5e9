//! Users who are not the first administrator: further administrators, users on call, and teams.

mod company;
mod lists;

use super::administration::{start_cluster, subscribe, wait_until_healthy};
use super::support::{Cli, assert_contains};
use crate::wire::auth::{AuthServer, FORBIDDEN, log_in, send};
use nacre_testkit::auth_checks::call;
use nacre_testkit::catalog::{Action, all_routes};
use nacre_testkit::grpc::config_client;
use nacre_testkit::server::Server;
use nacre_testkit::values::md5_hex;
use nacre_testkit::wait::until;
use serde_json::json;

const USERS: &str = "/nacos/v3/auth/user/list?pageNo=1&pageSize=9";
const ADMINISTRATOR: &str = "/nacos/v3/auth/administrator";

fn cli_as(server: &Server, token: &str) -> Cli {
    Cli::new(&server.address()).env("NACRE_TOKEN", token)
}

#[test]
fn removed_administrator_loses_its_session_and_its_stream_on_every_node() {
    let (nodes, first, first_token) = start_cluster();
    wait_until_healthy(&first);
    first.spawn("user add ann", "ann-secret\n").assert_exits(0);
    let token = log_in(&nodes.nodes[0], "ann", "ann-secret");
    let await_status = |token: &str, status| {
        for node in &nodes.nodes {
            until("the change is applied", || send(node, "GET", USERS, "", token).status == status);
        }
    };

    until("the cluster version allows it", || {
        first.spawn("role assign ROLE_ADMIN ann", "").wait_exit_code() == Some(0)
    });
    await_status(&token, 200);
    let ann = cli_as(&nodes.nodes[1], &token);

    let mut events = first.spawn("events --kind config-changed", "");
    let mut version = 0;
    until("an event", || {
        version += 1;
        ann.put_config("before.yaml", &format!("a: {version}"));
        events.output().stdout.contains("before.yaml")
    });

    // Requests that were authorized before the removal must not undo it.
    let regain = || send(&nodes.nodes[2], "PUT", ADMINISTRATOR, "username=nacos", &first_token);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| until("a denial", || regain().status == 403));
        }
        ann.ok("role unassign ROLE_ADMIN nacos");
    });
    await_status(&first_token, 403);
    ann.put_config("after.yaml", "a: 1");
    assert_eq!(events.wait_exit_code(), Some(4));
    assert!(!events.output().stdout.contains("after.yaml"));
    first.fails(4, "role assign ROLE_ADMIN nacos", "required permission: administrator");
    first.fails(4, "backup saved", "required permission: administrator");

    let last = send(&nodes.nodes[2], "DELETE", ADMINISTRATOR, "username=ann", &token);
    assert!(last.status == 409 && last.text().contains("the last administrator"), "{last:?}");
    assert_contains(&ann.ok("user remove nacos"), "removed");
    let again = send(&nodes.nodes[1], "POST", "/nacos/v3/auth/user/admin", "password=x-1", "");
    assert_eq!(again.code(), 409);
}

#[test]
fn no_user_or_token_can_raise_its_own_permissions() {
    let auth = AuthServer::start();
    let admin = cli_as(&auth.server, &auth.admin_token);
    let token = auth.create_user("eve", "*", "rw");
    admin.ok("role assign wide eve");
    for resource in ["*", "*:*:*", "console/*", "console/on-*", "console/roles"] {
        let form = format!("role=wide&resource={resource}&action=rw");
        auth.admin_ok("POST", "/nacos/v3/auth/permission", &form);
    }
    cli_as(&auth.server, &token).fails(4, "cluster status", "required permission: on-call");

    admin.ok("permission grant wide --on-call");
    let created = admin.json("token create ci --role wide --ttl 1h");
    let accounts = || ["user list", "permission list", "token list"].map(|line| admin.json(line));
    let before = accounts();

    for token in [&token, created["token"].as_str().expect("a token")] {
        for (method, path, form) in [
            ("PUT", "administrator", "username=eve"),
            ("DELETE", "administrator", "username=nacos"),
            ("POST", "role", "role=other&username=eve"),
            ("POST", "permission", "role=wide&resource=x:*:*&action=rw"),
            ("POST", "token", "name=more&role=wide&ttlSeconds=60"),
            ("PUT", "user", "username=nacos&newPassword=taken-over"),
            ("POST", "user/import", "username=nacos&passwordHash=&overwrite=true"),
        ] {
            let response = auth.send(method, &format!("/nacos/v3/auth/{path}"), form, token);
            assert_eq!(response.status, 403, "{method} {path}");
        }
        for line in ["user password nacos --generate", "backup saved", "inspect configs"] {
            let output = cli_as(&auth.server, token).exits(4, line);
            assert_contains(&output.stderr, "required permission: administrator");
        }
    }

    // Not even an administrator can give the role to a token, or through Nacos' route.
    for (method, path, form) in [
        ("POST", "/nacos/v1/auth/roles", "role=ROLE_ADMIN&username=eve"),
        ("DELETE", "/nacos/v3/auth/role", "role=ROLE_ADMIN&username=nacos"),
        ("POST", "/nacos/v3/auth/token", "name=x&role=ROLE_ADMIN&ttlSeconds=60"),
        ("PUT", ADMINISTRATOR, "username=api-token:ci"),
        ("PUT", ADMINISTRATOR, "username=OIDC_"),
    ] {
        assert_eq!(auth.send(method, path, form, &auth.admin_token).status, 400, "{path} {form}");
    }
    assert_eq!(accounts(), before);
}

#[test]
fn user_on_call_reads_the_cluster_but_no_secret() {
    let auth = AuthServer::start();
    let admin = cli_as(&auth.server, &auth.admin_token);
    let on_call = cli_as(&auth.server, &auth.create_user("sre", "console/on-call", "r"));
    admin.put_config("db.yaml", "password: hunter2");
    let md5 = md5_hex("password: hunter2");

    let client = config_client(&auth.server);
    let context = json!({"group": "DEFAULT_GROUP", "dataId": "db.yaml", "md5": md5});
    let listen = json!({"listen": true, "configListenContexts": [context]});
    call(&client, "ConfigBatchListenRequest", &listen, &auth.admin_token);

    assert_eq!(on_call.json("inspect clients")["clients"][0]["listens"], 1);
    assert_contains(&on_call.ok("trace config db.yaml"), "had the latest content");
    assert_contains(&admin.ok("trace config db.yaml --json"), &md5);
    assert!(!on_call.ok("trace config db.yaml --json").contains(&md5));
    on_call.fails(4, "config get db.yaml", "read on public:DEFAULT_GROUP:config/db.yaml");

    auth.admin_ok("POST", "/nacos/v3/auth/user", "username=weak&password=123456");
    admin.ok("role assign ROLE_ADMIN weak");
    let weak_users = |cli: &Cli| cli.json("status")["nodes"][0]["status"]["known_passwords"].take();
    until("the password is found", || weak_users(&admin) == json!(["weak"]));
    assert_eq!(weak_users(&on_call), json!([]));
}

#[test]
fn on_call_permission_opens_no_write_and_no_content() {
    let auth = AuthServer::start();
    let on_call = auth.create_user("sre", "console/on-call", "rw");
    let outsider = auth.create_user("outsider", "other:*:*", "r");
    let query = "dataId=d&group=G&groupName=G&namespaceId=public&serviceName=s&ip=127.0.0.1&port=1\
                 &pageNo=1&pageSize=9&text=password&contents=true&key=password&showSecrets=true";
    let content = "content=password:+hunter2&type=yaml";
    auth.admin_ok("POST", &format!("/nacos/v3/console/cs/config?{query}"), content);
    let md5 = md5_hex("password: hunter2");

    for route in all_routes() {
        for method in route.methods() {
            let target = format!("{}?{query}", route.full_path());
            let response = auth.send(method, &target, "", &on_call);
            let text = response.text_lossy();
            assert!(!text.contains("hunter2") && !text.contains(&md5), "{target}: {text}");

            if *method != "GET" || route.action == Some(Action::Write) {
                let expected = auth.send(method, &target, "", &outsider).status;
                assert_eq!(response.status, expected, "{method} {target}");
            }
        }
    }
}

#[test]
fn denial_names_the_permission_except_for_other_clients() {
    let auth = AuthServer::start();
    let admin = cli_as(&auth.server, &auth.admin_token);
    let token = auth.create_user("dev", "public:PAY:config/*", "r");
    let dev = cli_as(&auth.server, &token);
    admin.put_config("own.yaml -g PAY", "a: 1");
    admin.put_config("other.yaml", "a: 1");

    let listed = dev.ok("config list");
    assert!(listed.contains("own.yaml") && !listed.contains("other.yaml"), "{listed}");
    dev.fails(4, "config list -g DEFAULT_GROUP", "read on public:DEFAULT_GROUP:config/*");
    dev.fails(4, "config delete own.yaml -g PAY", "write on public:PAY:config/own.yaml");
    dev.fails(4, "service list", "read on public:*:naming/*");
    dev.fails(4, "trace service orders", "required permission: on-call");

    // An empty result must not stand for a missing permission.
    let watcher = cli_as(&auth.server, &auth.create_user("watcher", "public:*:naming/*", "r"));
    watcher.fails(4, "config search a", "read on *:*:config/*");
    assert_contains(&watcher.ok("namespace list"), "public  public  -");
    watcher.fails(4, "change list", "read on public:*:config/*");
    dev.fails(4, "undrain 127.0.0.9", "write on *:*:naming/*");

    for path in ["v1/cs/configs?dataId=a&group=G", "v3/admin/cs/config/list"] {
        let response = auth.send("GET", &format!("/nacos/{path}"), "", &token);
        assert_eq!(response.json()["message"], FORBIDDEN, "{path}");
    }
}

#[test]
fn mistyped_permission_is_refused_or_reported() {
    let auth = AuthServer::start();
    let admin = cli_as(&auth.server, &auth.admin_token);
    admin.ok("role assign pay nacos");
    for number in 0..201 {
        let form = format!("groupName=PAY&dataId=pay-{number}.yml&content=1");
        auth.admin_ok("POST", "/nacos/v3/console/cs/config", &form);
    }
    let grant = |options: &str| format!("permission grant pay --action r {options}");

    let preview = admin.json(&grant("-n public -g PAY --dry-run"));
    assert_eq!(preview["configs"]["count"], 201);
    assert_eq!(preview["configs"]["names"].as_array().map(Vec::len), Some(200));
    for resource in ["public:PAY:pay-1.yml", "public:PAY", "dev:*:lock/*", "console/users"] {
        for flag in ["--on-risk refuse", "--dry-run"] {
            admin.fails(2, &grant(&format!("--resource {resource} {flag}")), "can never match");
        }
    }
    assert_eq!(admin.json("permission list"), json!([]));

    // A script of 0.4.0 keeps working.
    assert_contains(&admin.exits(0, &grant("--resource public:PAY")).stderr, "can never match");
    assert_eq!(admin.json("permission list")[0]["resource"], "public:PAY");

    assert_contains(&admin.exits(0, &grant("-n public -g PYA")).stderr, "covers no existing");
    for options in ["-n public -g PAY", "--resource /v1/cs/ops", "--resource *:*:lock/*"] {
        assert_eq!(admin.exits(0, &grant(options)).stderr, "", "{options}");
    }
}

#[test]
fn inspection_lists_the_clients_of_readable_names() {
    let auth = AuthServer::start();
    let dev = cli_as(&auth.server, &auth.create_user("dev", "public:*:naming/orders", "r"));
    let _hidden = config_client(&auth.server);
    let _visible = [(); 3].map(|()| subscribe(&auth.server, &auth.admin_token));
    let list = |options: &str| dev.json(&format!("inspect clients {options}"));

    let first = list("--limit 2");
    let rest = list(&format!("--from {}", first["next"].as_str().expect("a cursor")));
    let counts =
        [first, rest, list("--namespace other")].map(|it| it["clients"].as_array().map(Vec::len));
    assert_eq!(counts, [2, 1, 0].map(Some));
}
