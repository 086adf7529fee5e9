//! Problems name what a denied client has asked for, and the defects of its SDK.

use super::{administrator, listen, problems, wait_for_problem};
use crate::cli::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use nacre_client::{Client, Profile};
use nacre_testkit::auth_checks::{AuthNode, call};
use nacre_testkit::grpc;
use nacre_testkit::http::metric;
use nacre_testkit::wait::until;
use serde_json::json;

#[test]
fn denied_connection_lists_its_configs_to_their_readers() {
    let auth = AuthServer::start();
    let token = auth.create_user("dev", "public:*:config/flow-rules", "r");
    let dev = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &token);
    let client = grpc::config_client(&auth.server);
    listen(&client, "", &["flow-rules", "other-rules"], "");

    let text = administrator(&auth).exits(1, "problems").stdout;
    for part in ["config DEFAULT_GROUP/flow-rules in namespace public", "other-rules", "Sentinel"] {
        assert_contains(&text, part);
    }
    let text = dev.exits(1, "problems --json").stdout;
    assert!(text.contains("flow-rules") && !text.contains("other-rules"), "{text}");

    (0..20).for_each(|number| listen(&client, "", &[&format!("c{number}")], ""));
    let [problem] = &problems(&administrator(&auth))[..] else { panic!("one problem") };
    assert_eq!(problem["requested"].as_array().map(Vec::len), Some(8));
    assert_eq!(problem["requested"][7]["name"], "c19");
}

#[test]
fn mistyped_command_of_an_administrator_is_no_client_problem() {
    let auth = AuthServer::start();
    let cli = administrator(&auth);
    cli.fails(2, "token create ci --role mistyped --ttl 1h", "does not exist");
    cli.fails(2, "role assign developers mistyped", "not found");

    cli.ok("problems");
}

#[test]
fn token_that_is_not_renewed_is_reported_before_and_after_it_expires() {
    let ttl = ["-D", "nacos.core.auth.plugin.nacos.token.expire.seconds=20"];
    let node = AuthNode::start(&ttl.map(str::to_owned));
    let token = node.create_user("app", "public:*:*", "r");
    let cli = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let api_token = cli.ok("token create reader --role app --ttl 1h");
    let cli = cli.env("NACRE_TOKEN", api_token.trim());

    let [java, python] =
        ["Nacos-Java-Client:v3.0.3", "Nacos-Python-Client:v3.2.0"].map(|version| {
            let profile = Profile { version: version.into(), ..Profile::for_module("config") };
            grpc::client_as(&node.server, profile)
        });
    let is_denied = |client: &Client, data_id: &str| {
        let query = json!({"dataId": data_id, "group": "g"});
        call(client, "ConfigQueryRequest", &query, &token)["errorCode"] == 403
    };
    assert!(!is_denied(&java, "java"));
    let series = "nacre_client_problems_total{kind=\"overdue-token\"}";
    assert_eq!(metric(&node.server, series), Some(0.0));

    until("the expiry", || is_denied(&python, "python") & is_denied(&java, "java"));
    let [overdue, expired] = &problems(&cli)[..] else { panic!("two problems") };
    assert_eq!([&overdue["kind"], &expired["kind"]], ["overdue-token", "expired-token"]);
    assert!(!overdue.to_string().contains("python"), "Python renews late: {overdue}");
    for problem in [overdue, expired] {
        let remedy = problem["remedy"].to_string();
        assert!(remedy.contains("-DclientWorkerThreadCount=4") && !remedy.contains("password"));
    }
}

#[test]
fn deleted_namespace_is_only_said_not_to_exist() {
    let (server, cli) = start();
    cli.ok("namespace create old");
    cli.ok("namespace delete old");
    let client = grpc::config_client(&server);
    listen(&client, "old", &["app.yaml"], "");

    wait_for_problem(&cli, "namespace old does not exist");
    assert!(!cli.exits(1, "explain config app.yaml -n old").stdout.contains("never"));
}
