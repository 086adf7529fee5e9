//! `nacre problems` and `nacre explain`, with clients that make the common mistakes.

mod addresses;
mod causes;
mod networks;

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::{AuthServer, post};
use nacre_client::{AckMode, Client, Profile, ServiceName, instance};
use nacre_testkit::grpc::{self, call_json};
use nacre_testkit::http::{metric, request, send, send_ok};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::tool::run_ok;
use nacre_testkit::wait::until;
use serde_json::{Value, json};
use std::process::Command;

fn problems(cli: &Cli) -> Vec<Value> {
    let mut command = cli.spawn("problems --json", "");
    command.wait_exit_code();
    let list: Value = serde_json::from_str(&command.output().stdout).expect("JSON");
    list["rows"].as_array().expect("rows").clone()
}

/// Waits until `nacre problems` prints `text`, and returns its output.
fn wait_for_problem(cli: &Cli, text: &str) -> String {
    let output = || {
        let mut command = cli.spawn("problems", "");
        command.wait_exit_code();
        command.output().stdout
    };
    until(text, || output().contains(text));
    output()
}

fn listen(client: &Client, tenant: &str, data_ids: &[&str], token: &str) {
    let context = |id| json!({"dataId": id, "group": "DEFAULT_GROUP", "tenant": tenant, "md5": ""});
    let contexts = Vec::from_iter(data_ids.iter().map(context));
    let body = json!({"listen": true, "configListenContexts": contexts});
    call_json(client, "ConfigBatchListenRequest", &body, &[("accessToken", token)]);
}

fn administrator(auth: &AuthServer) -> Cli {
    Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token)
}

#[test]
fn failed_logins_name_known_users_only() {
    let auth = AuthServer::start();
    auth.create_user("orders-app", "public:*:*", "r");
    let login = "/nacos/v1/auth/login";
    assert_eq!(post(&auth.server, login, "username=orders-app&password=old", "").status, 403);
    assert_eq!(post(&auth.server, login, "username=mistyped-secret&password=x", "").status, 403);
    listen(&grpc::config_client(&auth.server), "", &["app.yaml"], "");

    let text = administrator(&auth).exits(1, "problems").stdout;
    assert_contains(&text, "the password of user orders-app is wrong");
    assert_contains(&text, "the user name does not exist");
    assert_contains(&text, "a login from the same address fails");
    until("a log line", || auth.server.log().contains("user=\"orders-app\""));
    assert!(!text.contains("mistyped") && !auth.server.log().contains("mistyped"));

    // A client at the same address that has logged in is not blamed.
    let (cli, admitted) = (administrator(&auth), grpc::config_client(&auth.server));
    listen(&admitted, "", &["other.yaml"], &auth.admin_token);
    let explain = |name| cli.exits(1, &format!("explain config {name} --client 127.0.0.1")).stdout;
    assert_contains(&explain("app.yaml"), "wrong-password");
    assert!(!explain("other.yaml").contains("remedy"));
    cli.ok(&format!("problems --client {}", admitted.connection_id().unwrap()));

    let series = "nacre_client_problems_total{kind=\"wrong-password\"}";
    assert_eq!(metric(&auth.server, series), Some(1.0));
    assert_contains(&auth.server.run_command(&["status"]).text, "3 client problems");
}

#[test]
fn rejected_credentials_are_told_apart() {
    let auth = AuthServer::start();
    let (cli, stale) = (administrator(&auth), auth.create_user("dev", "dev:*:*", "r"));
    let [revoked, expiring] = [("gone", "1h"), ("brief", "1s")].map(|(name, ttl)| {
        cli.ok(&format!("token create {name} --role of-dev --ttl {ttl}")).trim().to_owned()
    });
    cli.ok("token revoke gone");
    cli.ok("user password dev --generate");

    let target = "/nacos/v1/cs/configs?dataId=a&group=g&tenant=dev";
    let read = |name, value: &str| request(&auth.server, "GET", target).header(name, value).send();
    until("the token expires", || read("accessToken", &expiring).status == 403);
    for (name, value) in
        [("accessToken", &*stale), ("accessToken", &revoked), ("Spas-AccessKey", "k")]
    {
        assert_eq!(read(name, value).status, 403);
    }

    let text = cli.exits(1, "problems").stdout;
    assert_contains(&text, "the token of user api-token:brief has expired");
    assert_contains(&text, "user dev was deleted or has a new password");
    assert_contains(&text, "the API token was revoked");
    assert_contains(&text, "only an access key");
    Cli::new(&auth.server.address()).env("NACRE_TOKEN", &revoked).fails(4, "config ls", "revoked");
}

#[test]
fn denied_part_of_a_batch_names_the_permission() {
    let auth = AuthServer::start();
    let token = auth.create_user("dev", "public:*:config/own.yaml", "r");
    let client = grpc::config_client(&auth.server);
    listen(&client, "", &["own.yaml", "other.yaml"], &token);

    let [problem] = &problems(&administrator(&auth))[..] else { panic!("one problem") };
    let permission = json!({"resource": "public:DEFAULT_GROUP:config/other.yaml", "action": "r"});
    assert_eq!((&problem["user"], &problem["permission"]), (&json!("dev"), &permission));
    assert_eq!(problem["clientIds"][0], client.connection_id().unwrap());
}

#[test]
fn users_see_no_problem_or_name_of_other_namespaces() {
    let auth = AuthServer::start();
    let admin = administrator(&auth);
    for namespace in ["dev", "prod"] {
        admin.ok(&format!("namespace create {namespace}"));
    }
    admin.put_config("secret.yaml -n prod", "a: 1");
    admin.put_config("app.yaml -n dev", "a: 1");
    let token = auth.create_user("dev", "dev:*:*", "r");
    let dev = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);

    let clients = [(); 2].map(|()| grpc::config_client(&auth.server));
    listen(&clients[0], "dev", &["secret.yaml", "app.yml"], &token);
    listen(&clients[1], "prod", &["secret.yml"], &auth.admin_token);
    post(&auth.server, "/nacos/v1/auth/login", "username=nacos&password=wrong", "");

    let all = wait_for_problem(&admin, "secret.yaml exists in namespace prod");
    assert_contains(&all, "wrong-password");
    let [own] = &problems(&dev)[..] else { panic!("one problem") };
    assert_eq!(own["resource"]["name"], "app.yml");
    assert!(!dev.exits(1, "explain config secret.yaml -n dev").stdout.contains("prod"));
    dev.exits(4, "explain config secret.yaml -n prod");
}

#[test]
fn mistakes_on_any_node_are_listed_until_they_are_corrected() {
    let nodes = Nodes::start(3);
    let cli = Cli::new(&nodes.nodes[0].address());
    cli.ok("namespace create 4f2a --name staging");
    cli.put_config("app.yaml", "a: 1");
    let provider = nodes.client(0);
    provider.register(&ServiceName::public("orders"), &instance("127.0.0.1", 80, &[])).unwrap();

    let listener = grpc::config_client(&nodes.nodes[1]);
    listen(&listener, "", &["app.yml"], "");
    let (consumer, misplaced) = (nodes.client(2), nodes.client(2));
    consumer.subscribe(&ServiceName::public("Orders"), "").unwrap();
    let service = ServiceName { namespace: "staging".into(), ..ServiceName::public("stock") };
    misplaced.register(&service, &instance("127.0.0.1", 81, &[])).unwrap();

    wait_for_problem(&cli, "app.yaml exists, with another extension");
    wait_for_problem(&cli, "orders exists, in another letter case");
    wait_for_problem(&cli, "that is the name of a namespace; use its ID, 4f2a");
    assert_eq!(problems(&cli).len(), 3);
    assert_contains(&cli.ok("status"), "3 client problems");

    cli.put_config("app.yml", "a: 1");
    drop((consumer, misplaced));
    wait_for_problem(&cli, "no client problems");
}

#[test]
fn reads_of_missing_names_count_only_with_a_near_match() {
    let (server, cli) = start();
    cli.put_config("shop.yaml", "a: 1");
    cli.put_config("common.yaml -g SHARED", "a: 1");
    let spring = grpc::config_client(&server);
    listen(&spring, "", &["shop", "shop.yaml", "shop-dev.yaml"], "");

    for data_id in ["shop", "unrelated.yaml", "common.yaml"] {
        let target = format!("/nacos/v1/cs/configs?dataId={data_id}&group=DEFAULT_GROUP");
        assert_eq!(send(&server, "GET", &target).status, 404);
    }
    send_ok(&server, "GET", "/nacos/v1/ns/instance/list?serviceName=unknown");

    let [problem] = &problems(&cli)[..] else { panic!("{:?}", problems(&cli)) };
    assert_eq!(problem["remedy"], "common.yaml exists in group SHARED");
}

#[test]
fn unacknowledged_changes_and_limits_are_problems() {
    let server = Server::start_with(&["-D", "nacos.plugin.control.manager.type=nacos"]);
    let cli = Cli::new(&server.address());
    let client = grpc::config_client(&server);
    client.set_ack_mode(AckMode::Manual);
    listen(&client, "", &["app.yaml"], "");
    cli.put_config("app.yaml", "a: 1");
    for _ in 0..2 {
        client.nack(&grpc::expect_push(&client, "ConfigChangeNotifyRequest")).unwrap();
    }
    wait_for_problem(&cli, "changes of config DEFAULT_GROUP/app.yaml in namespace public are not");

    client.set_ack_mode(AckMode::Auto);
    wait_for_problem(&cli, "acknowledged but not fetched");

    let rule = "pointName=ConfigQuery&maxCount=0&monitorType=intercept";
    send_ok(&server, "PUT", &format!("/nacos/v3/console/nacre/limits?{rule}"));
    let query = json!({"dataId": "app.yaml", "group": "DEFAULT_GROUP"});
    call_json(&client, "ConfigQueryRequest", &query, &[]);
    wait_for_problem(&cli, "rejected by a limit: Tps Flow restricted");
}

#[test]
fn explanation_of_a_config_names_the_gray_release_and_the_link() {
    let (server, cli) = start();
    cli.ok("namespace create shop");
    cli.put_config("app.yaml", "a: 1");
    let beta = "/nacos/v1/cs/configs?dataId=app.yaml&group=DEFAULT_GROUP&content=b";
    request(&server, "POST", beta).header("betaIps", "192.0.2.7").send_ok();
    cli.ok("sharing export all --config * --to shop");
    cli.ok("sharing link base --config * --from public -n shop");

    let profile = Profile { client_ip: "192.0.2.7".into(), ..Profile::for_module("config") };
    let client = grpc::client_as(&server, profile);
    listen(&client, "shop", &["app.yaml"], "");

    let selected = cli.ok("explain config app.yaml -n shop --client 192.0.2.7");
    let expected = "gray release beta (beta 192.0.2.7) from namespace public through link base";
    assert_contains(&selected, expected);
    assert_contains(&selected, "OUTDATED");

    let other = cli.ok("explain config app.yaml --client 192.0.2.8");
    assert_contains(&other, "receives the regular content from its own namespace");
    assert_contains(&other, "No client at 192.0.2.8 listens");
    assert_contains(&cli.exits(1, "explain config App.yaml").stdout, "another letter case");
}

#[test]
fn explanation_of_a_service_says_why_instances_are_not_used() {
    let (server, cli) = start();
    for (port, more) in [(1, ""), (2, ""), (3, "&clusterName=far"), (4, "&healthy=false")] {
        let target = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1";
        send_ok(&server, "POST", &format!("{target}&port={port}{more}"));
    }
    cli.ok("instance disable orders 127.0.0.1:2");
    let consumer = grpc::client(&server);
    consumer.subscribe(&ServiceName::public("orders"), "DEFAULT").unwrap();

    let text = cli.ok("explain service orders --client 127.0.0.1");
    assert_contains(&text, "can use 1 of 4 instances");
    assert_contains(&text, "not sent: disabled (edited by an operator)");
    assert_contains(&text, "not sent: the client selects other clusters");
    assert_contains(&text, "not used: unhealthy");

    send_ok(&server, "PUT", "/nacos/v1/ns/service?serviceName=orders&protectThreshold=0.9");
    assert_contains(&cli.ok("explain service orders"), "the protection threshold is reached");
}

#[test]
fn commands_name_the_source_of_a_linked_name() {
    let (server, cli) = start();
    for line in ["namespace create platform", "namespace create shop --name Shop"] {
        cli.ok(line);
    }
    cli.put_config("db.yaml -n platform", "pool: 10\n");
    let target = "/nacos/v1/ns/instance?namespaceId=platform&serviceName=sms&ip=127.0.0.9&port=80";
    send_ok(&server, "POST", target);
    cli.fails(2, "sharing export x --config * --to Shop -n platform", "specify its ID: shop");
    for kind in ["config", "service"] {
        cli.ok(&format!("sharing export {kind} --{kind} * --to shop -n platform"));
        cli.ok(&format!("sharing link {kind} --{kind} * --from platform -n shop"));
    }
    let consumer = grpc::client(&server);
    let linked = ServiceName { namespace: "shop".into(), ..ServiceName::public("sms") };
    consumer.subscribe(&linked, "").unwrap();

    assert_eq!(cli.get_config("db.yaml --linked -n shop"), "pool: 10\n");
    assert_contains(&cli.ok("explain service sms -n shop"), "127.0.0.9:80");
    cli.fails(0, "service get sms -n platform", "linked subscribers in namespace shop: 127.0.0.1");

    cli.ok("problems");
    cli.ok("instance disable sms 127.0.0.9:80 --force -n platform");
    until("the linked subscriber has a problem", || {
        cli.spawn("problems", "").wait_exit_code() == Some(1)
    });
    assert_contains(&cli.exits(1, "problems -n shop").stdout, "no-providers");

    cli.write("configs/DEFAULT_GROUP/db.yaml", "pool: 20\n");
    cli.write("configs/DEFAULT_GROUP/own.yaml", "a: 1\n");
    for (exit, line) in [
        (1, "config get db.yaml"),
        (0, "config get db.yaml --linked"),
        (1, "service get sms"),
        (1, "config delete db.yaml"),
        (0, "config put db.yaml configs/DEFAULT_GROUP/db.yaml --dry-run"),
        (1, "config diff configs"),
        (0, "config apply configs"),
    ] {
        cli.fails(exit, &format!("{line} -n shop"), "namespace platform");
    }
    std::fs::remove_file(cli.path("configs/DEFAULT_GROUP/db.yaml")).unwrap();
    cli.fails(
        0,
        "config apply configs --prune -n shop",
        "receive the config of namespace platform",
    );
}

#[test]
fn log_says_that_a_lost_quorum_is_back() {
    let mut nodes = Nodes::start(3);
    nodes.nodes[1..].iter_mut().for_each(|node| node.kill());
    until("the warning", || nodes.nodes[0].log().contains("no quorum; writes are rejected"));

    nodes.nodes[1].start_again();
    until("its end", || {
        let log = nodes.nodes[0].log();
        log.lines().any(|it| it.contains("WARN") && it.contains("alert resolved alert=\"quorum\""))
    });
}

#[test]
fn invalid_names_are_listed_for_grpc_and_http() {
    let (server, cli) = start();
    cli.ok("namespace create shop --name 商店");
    listen(&grpc::config_client(&server), "商店", &["app.yaml"], "");
    assert_eq!(send(&server, "GET", "/nacos/v1/cs/configs?dataId=a%20b&group=g").status, 400);
    let query = json!({"dataId": "app.yaml ", "group": "g"});
    call_json(&grpc::config_client(&server), "ConfigQueryRequest", &query, &[]);

    let text = cli.exits(1, "problems").stdout;
    for part in ["use its ID, shop", "invalid request for \"a b\"", "for \"app.yaml \""] {
        assert_contains(&text, part);
    }
    assert_eq!(problems(&cli).len(), 3, "{text}");
}

#[test]
fn write_without_a_leader_is_an_outage_and_no_limit() {
    let mut cluster = Nodes::start(3);
    cluster.nodes[1..].iter_mut().for_each(Server::kill);
    assert!(!cluster.publish(0, "a", "1"));

    let [problem] = &problems(&Cli::new(&cluster.nodes[0].address()))[..] else {
        panic!("one problem")
    };
    assert_eq!(problem["kind"], "unavailable", "{problem}");
}

#[test]
fn sdk_that_logs_in_is_listed_until_it_reaches_any_node() {
    let (cluster, cli, token) = super::administration::start_cluster();
    cli.put_config("a", "1");
    let curl = |source: &str, node: usize, path: &str, arguments: &[&str]| {
        let url = format!("http://{}/nacos/v1/{path}", cluster.nodes[node].address());
        let options = ["-fsS", "--noproxy", "*", "-A", "Java/17", "--interface", source, &url];
        run_ok(Command::new("curl").args(options).args(arguments));
    };
    for source in ["127.0.0.21", "127.0.0.22"] {
        curl(source, 0, "auth/users/login", &["-d", "username=nacos&password=first-secret"]);
    }
    curl("127.0.0.21", 1, &format!("ns/instance/list?serviceName=s&accessToken={token}"), &[]);

    assert!(!wait_for_problem(&cli, "127.0.0.22").contains("127.0.0.21"));
    let explain = "explain config a --client 127.0.0.22";
    let text = cli.exits(1, explain).stdout;
    assert!(
        text.starts_with("This address is NOT CONNECTED") && text.contains("gRPC port"),
        "{text}"
    );

    let profile = Profile { client_ip: "127.0.0.22".to_owned(), ..Profile::for_module("config") };
    let _client = Client::connect(cluster.nodes[2].grpc_address(), profile).expect("connect");
    until("the problem is gone", || problems(&cli).is_empty());
    assert!(cli.ok(explain).starts_with("This address is connected."));
}

#[test]
fn rejections_of_the_consul_api_are_listed() {
    let auth = AuthServer::start_with(&["-D", "nacre.consul.enabled=true"]);
    let token = auth.create_user("traefik", "dev:*:*", "r");
    for (query, status) in [("dc=prod", 403), ("dc=dev&peer=x", 400)] {
        let target = format!("/v1/health/service/orders?token={token}&{query}");
        assert_eq!(send(&auth.server, "GET", &target).status, status);
    }

    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    let text = cli.exits(1, "problems").stdout;
    for part in ["permission-denied", "user traefik", "'peer' is not supported"] {
        assert_contains(&text, part);
    }
}

#[test]
fn invalid_instances_are_listed_without_their_metadata() {
    let (server, cli) = start();
    for query in ["serviceName=a&weight=-4", "serviceName=b&metadata=%7B%22p%22:%22hidden%22"] {
        send(&server, "POST", &format!("/nacos/v1/ns/instance?ip=127.0.0.1&port=1&{query}"));
    }

    let text = cli.exits(1, "problems").stdout;
    assert!(
        text.contains("weight") && text.contains("\"b\"") && !text.contains("hidden"),
        "{text}"
    );
}
