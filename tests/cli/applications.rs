//! `nacre app`, the names of applications in other commands, and `--require-restart`.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::grpc::{call_json, client_as};
use nacre_testkit::http::{request, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::rollout::{GROUP, Rollout, plan, publish_old_content};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use serde_json::{Value, json};

/// Behaves like a Spring application without `project.name`.
struct Process {
    ip: String,
    token: String,
    naming: Client,
    config: Client,
    md5: Value,
}

fn connect(server: &Server, module: &str, ip: &str, token: &str) -> Client {
    let headers = vec![("accessToken".to_owned(), token.to_owned())];
    client_as(server, Profile { client_ip: ip.to_owned(), headers, ..Profile::for_module(module) })
}

impl Process {
    fn start(server: &Server, number: u8, service: &str) -> Self {
        Self::start_on([server; 2], number, service, "")
    }

    fn start_on([naming, config]: [&Server; 2], number: u8, service: &str, token: &str) -> Self {
        let ip = format!("127.0.1.{number}");
        let mut process = Self {
            naming: connect(naming, "naming", &ip, token),
            config: connect(config, "config", &ip, token),
            ip,
            token: token.to_owned(),
            md5: Value::Null,
        };

        process.read();
        process.listen();
        process
            .naming
            .register(&ServiceName::public(service), &instance(&process.ip, 80, &[]))
            .unwrap();
        process.calls(service)
    }

    fn calls(self, service: &str) -> Self {
        self.naming.subscribe(&ServiceName::public(service), "").unwrap();
        self
    }

    fn read(&mut self) {
        let name = json!({ "group": GROUP, "dataId": "a" });
        self.md5 = call_json(&self.config, "ConfigQueryRequest", &name, &[])["md5"].take();
    }

    fn listen(&self) {
        let name = json!({ "group": GROUP, "dataId": "a", "md5": self.md5 });
        let request = json!({ "listen": true, "configListenContexts": [name] });
        call_json(&self.config, "ConfigBatchListenRequest", &request, &[]);
    }

    fn reconnect_config(&mut self, server: &Server) {
        self.config = connect(server, "config", &self.ip, &self.token);
    }
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().expect("rows").iter().map(|row| row[field].clone()).collect()
}

#[test]
fn a_process_on_two_nodes_appears_once_and_a_missing_node_is_named() {
    let mut cluster = Nodes::start(3);
    let nodes = &cluster.nodes;
    let cli = Cli::new(&nodes[0].address());
    publish_old_content(&nodes[0]);
    let _users = Process::start(&nodes[0], 1, "users");
    let _gateways = [2, 3]
        .map(|it| Process::start_on([&nodes[1], &nodes[2]], it, "gateway", "").calls("users"));

    let list = cli.json("app list");
    assert_eq!(column(&list["rows"], "name"), json!(["gateway", "users"]));
    assert_eq!(column(&list["rows"], "processes"), json!([2, 1]));

    let gateway = cli.json("app show gateway");
    assert_eq!(column(&gateway["calls"], "serviceName"), json!(["users"]));
    assert_eq!(column(&gateway["configs"], "dataId"), json!(["a"]));
    assert_eq!(column(&cli.json("app show users")["callers"], "name"), json!(["gateway"]));
    until("the events", || cli.ok("app show gateway").contains("registered"));
    cli.fails(1, "app show gatewya", "no running application");

    cluster.nodes[2].terminate();
    assert_contains(&cli.exits(0, "app list").stderr, "did not report its clients");
}

#[test]
fn other_commands_use_the_same_name() {
    let (server, cli) = start();
    publish_old_content(&server);
    let users = Process::start(&server, 1, "users");
    let _gateway = Process::start(&server, 2, "gateway").calls("users");

    let dubbo = connect(&server, "naming", "127.0.1.3", "");
    let provider = instance("127.0.1.3", 80, &[("application", "stock")]);
    dubbo.register(&ServiceName::public("providers:a.Stock::"), &provider).unwrap();
    dubbo.subscribe(&ServiceName::public("users"), "").unwrap();

    drop(users);
    until("the outage", || cli.ok("status").contains("services down"));
    assert_contains(&cli.exits(1, "outage list").stdout, "gateway, stock");
    until("the problem", || cli.exits(1, "problems").stdout.contains("application gateway"));
    assert_eq!(column(&cli.json("app show gateway")["problems"], "kind"), json!(["no-providers"]));
    assert_eq!(
        column(&cli.json("explain config a -g g")["clients"], "appName"),
        json!(["gateway"])
    );

    let id = Rollout::start(&server, &plan(&[("100%", 600)])).change(&server)["id"].take();
    until("the stage", || cli.ok(&format!("change show {id}")).contains("gateway at 127.0.1.2"));
    cli.fails(1, &format!("change show {id} --require-restart"), "is not completed");
}

#[test]
fn only_a_restart_of_every_listener_meets_require_restart() {
    let (server, cli) = start();
    publish_old_content(&server);
    let first = Process::start(&server, 1, "orders");
    let mut second = Process::start(&server, 2, "orders");

    let id = Rollout::start(&server, &Value::Null).change(&server)["id"].take();
    let require = format!("change show {id} --require-restart");
    let expect =
        |counts: &str| until(counts, || cli.ok(&format!("change show {id}")).contains(counts));
    expect("0 started, 2 not started");

    drop(first);
    expect("0 started, 1 not started, 0 unknown");
    let _first = Process::start(&server, 1, "orders");
    second.reconnect_config(&server);
    expect("1 started, 0 not started, 1 unknown");
    cli.fails(1, &require, "it is unknown");

    second.listen();
    second.read();
    expect("1 started, 1 not started");
    cli.fails(1, &require, "not all processes");

    second.reconnect_config(&server);
    second.read();
    second.listen();
    expect("1 started, 0 not started, 1 unknown");

    second.naming = connect(&server, "naming", &second.ip, "");
    second.reconnect_config(&server);
    let _third = Process::start(&server, 3, "orders");
    expect("2 started, 0 not started, 0 unknown");
    let path = format!("/nacos/v3/console/cs/change/restarts?id={id}");
    let report = send_ok(&server, "GET", &path).data();
    assert_eq!(report["verdict"], "unknown", "the API also waits for the listener that has left");

    let confirming = cli.spawn(&require, "");
    until("the wait", || confirming.output().stderr.contains("may be reconnecting"));
    second.reconnect_config(&server);
    second.listen();
    confirming.assert_exits(1);

    drop(second);
    expect("2 started, 0 not started, 0 unknown");
    cli.ok(&require);

    cli.ok(&format!("change rollback {id}"));
    cli.fails(1, &require, "rolls back");
}

#[test]
fn a_changed_config_without_listeners_leaves_a_required_restart_unknown() {
    let (server, cli) = start();
    for name in ["a", "read-once"] {
        cli.put_config(&format!("{name} -g {GROUP} --type properties"), "redis=old-host");
    }
    cli.ok("config replace old-host new-host --yes");
    let _started = Process::start(&server, 1, "orders");
    until("the start", || cli.ok("change show 1").contains("1 started"));

    cli.fails(1, "change show 1 --require-restart", "add --ignore-unused");
    let output = cli.exits(0, "change show 1 --require-restart --ignore-unused");
    assert!(!output.stderr.contains("waiting"), "no listener has left: {}", output.stderr);
}

/// Publishes change 1, which moves the database, and returns the check that all have restarted.
fn move_database(cli: &Cli) -> &'static str {
    cli.put_config("a -g g --type properties", "db=old\npool=1");
    cli.ok("config set a -g g db=new");
    "change show 1 --require-restart"
}

#[test]
fn a_required_restart_survives_only_the_edits_that_keep_the_change() {
    let (server, cli) = start();
    let require = move_database(&cli);
    let mut process = Process::start(&server, 1, "orders");
    until("the start", || cli.ok("change show 1").contains("1 started"));
    assert_contains(&cli.ok(require), "not checked: processes that are stopped");

    cli.ok("config set a -g g pool=2");
    process.read();
    cli.ok(require);

    cli.ok("config set a -g g db=old");
    cli.fails(1, require, "a later write has replaced what change 1 wrote to g/a");
}

#[test]
fn a_process_that_has_started_during_a_rollback_lacks_the_change() {
    let (server, cli) = start();
    let require = move_database(&cli);
    cli.ok("config rollback a -g g");
    let mut process = Process::start(&server, 1, "orders");
    cli.fails(1, require, "a later write has replaced");

    cli.ok("config set a -g g db=new");
    process.read();
    until("the registration", || cli.ok("change show 1").contains("other content"));
    cli.fails(1, require, "some have read another content");
}

#[test]
fn a_process_that_has_started_with_a_gray_release_lacks_the_change() {
    let (server, cli) = start();
    let require = move_database(&cli);
    let gray = request(&server, "POST", "/nacos/v1/cs/configs?dataId=a&group=g&content=db%3Dold");
    gray.header("betaIps", "127.0.1.1").send_ok();
    let _regular = Process::start(&server, 2, "orders");
    let mut canary = Process::start(&server, 1, "orders");

    until("both", || cli.ok("change show 1").contains("1 started, 0 not started, 1 unknown"));
    cli.fails(1, require, "some have read another content");

    send_ok(&server, "DELETE", "/nacos/v1/cs/configs?dataId=a&group=g&beta=true");
    canary.read();
    cli.fails(1, require, "some have read another content");
}

#[test]
fn a_connection_that_may_still_listen_leaves_a_required_restart_unknown() {
    let (server, cli) = start();
    let require = move_database(&cli);
    let _started = Process::start(&server, 1, "orders");
    until("the start", || cli.ok("change show 1").contains("1 started"));

    let version = "Nacos-Rust-Client:0.8.0".to_owned();
    let old = client_as(&server, Profile { version, ..Profile::for_module("config") });
    cli.fails(1, require, "has not listened again yet");

    let other = json!({ "group": GROUP, "dataId": "other", "md5": "" });
    let listen = json!({ "listen": true, "configListenContexts": [other] });
    call_json(&old, "ConfigBatchListenRequest", &listen, &[]);
    cli.fails(1, require, "add --ignore-reconnected");
    cli.ok(&format!("{require} --ignore-reconnected"));
}

#[test]
fn a_process_that_has_read_the_config_once_must_restart_too() {
    let (server, cli) = start();
    cli.put_config("a -g g --type properties", "db=old");
    let start_reader = || {
        let client = connect(&server, "config", "127.0.1.2", "");
        call_json(&client, "ConfigQueryRequest", &json!({ "group": GROUP, "dataId": "a" }), &[]);
        client
    };
    let reader = start_reader();
    cli.ok("config set a -g g db=new");
    let _listener = Process::start(&server, 1, "orders");
    let require = "change show 1 --require-restart";
    cli.fails(1, require, "not all processes");

    drop(reader);
    let _reader = start_reader();
    until("the exit", || cli.ok("change show 1").contains("2 started, 0 not started"));
    cli.fails(0, require, "may be reconnecting");
}

#[test]
fn a_restarted_node_waits_for_the_longest_pause_of_an_sdk() {
    let (mut server, cli) = start();
    let require = move_database(&cli);
    server.terminate_and_restart();
    let _started = Process::start(&server, 1, "orders");

    cli.fails(1, require, "may still reconnect");
    let report = send_ok(&server, "GET", "/nacos/v3/console/cs/change/restarts?id=1").data();
    assert!(report["retryAfterMs"].as_u64().unwrap() > 30_000, "{report}");
}

#[test]
fn the_timeline_of_an_application_covers_all_its_services() {
    let (server, cli) = start();
    publish_old_content(&server);
    let process = Process::start(&server, 1, "orders");
    for number in 100..300 {
        let service = ServiceName::public(format!("orders-{number}"));
        process.naming.register(&service, &instance(&process.ip, 80, &[])).unwrap();
    }

    cli.ok("instance disable orders-299 127.0.1.1:80 --force");
    until("the event of the last service", || cli.ok("app show orders").contains("disabled"));
}

#[test]
fn a_name_reveals_no_service_that_the_user_may_not_read() {
    let auth = AuthServer::start();
    let start =
        |number, service| Process::start_on([&auth.server; 2], number, service, &auth.admin_token);
    let _processes = [
        start(1, "users").calls("secret-a"),
        start(2, "secret-b").calls("users"),
        start(3, "secret-c"),
    ];

    let token = auth.create_user("team", "public:*:naming/users", "r");
    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);
    assert_eq!(column(&cli.json("app list")["rows"], "name"), json!(["127.0.1.2", "users"]));
    for command in ["app show users", "app show 127.0.1.2", "explain service users"] {
        let text = cli.json(command).to_string();
        assert!(!text.contains("secret"), "{text}");
    }

    cli.fails(1, "app show secret-b", "no running application");
    cli.exits(4, "app list -n prod");
}
