//! Whole namespaces: the import of a dump, copies and exports.

use super::support::{Cli, assert_contains, start};
use crate::wire::auth::AuthServer;
use nacre_client::Profile;
use nacre_testkit::grpc::{call_json, client_as};
use serde_json::json;
use std::fs::File;

#[test]
fn a_dump_is_imported_without_its_users() {
    let (_server, cli) = start();
    cli.write("mysql.sql", include_str!("../../src/migrate/dump/mysql.sql"));
    cli.write("postgresql", include_str!("../../src/migrate/dump/postgresql.sql"));

    cli.fails(2, "import mysql.sql --namespace typo", "available: dev, public");
    assert_contains(&cli.ok("import mysql.sql --namespace dev"), "rows of users: ");
    assert_contains(&cli.ok("import postgresql"), "configs: 1 new, 1 equal, 0 differ");
    assert_eq!(cli.get_config("a.yml -g G -n dev"), "# 订单; it's\r\npath: C:\\new\n");
    assert_contains(&cli.ok("namespace list"), "开发");

    File::create(cli.path("huge.sql")).unwrap().set_len(1 << 30).unwrap();
    cli.fails(2, "import huge.sql", "the limit is 268435456");
    cli.fails(2, "import absent.sql", "No such file");
}

#[test]
fn a_namespace_is_copied_with_any_content_and_overwritten_only_on_request() {
    let (_server, cli) = start();
    cli.put_config("a-dev.xml --description d --tags t --app shop", "<a/>\r\n");
    cli.put_config("cipher-aes-b", "plain");

    let copy = "namespace copy public --to test --rename dev=test";
    assert_contains(&cli.ok(&format!("{copy} --dry-run")), "create namespace test (dry run)");
    assert!(!cli.ok("namespace list").contains("test"));
    cli.ok(copy);

    let source = cli.json("config get a-dev.xml");
    let target = cli.json("config get a-test.xml -n test");
    for field in ["content", "type", "description", "tags", "app"] {
        assert_eq!(target[field], source[field]);
    }
    assert_eq!(cli.get_config("cipher-aes-b -n test"), "plain");

    cli.put_config("a-test.xml -n test", "<own/>");
    cli.fails(5, copy, "a-test.xml");
    cli.ok(&format!("{copy} --conflict skip"));
    cli.ok(&format!("{copy} --conflict overwrite --propose"));
    assert_eq!(cli.get_config("a-test.xml -n test"), "<own/>");
    cli.ok(&format!("{copy} --conflict overwrite"));
    assert_eq!(cli.get_config("a-test.xml -n test"), "<a/>\r\n");
    cli.fails(2, "namespace copy typo --to test", "does not exist");
}

#[test]
fn an_export_can_be_imported_and_replaces_no_file() {
    let (_server, cli) = start();
    cli.put_config("rules --type json --description 限流", "[1]");

    cli.ok("namespace download public all.zip");
    cli.fails(2, "namespace export public all.zip", "exists");
    cli.ok("namespace create copy");
    cli.ok("import all.zip --namespace copy");

    let copy = cli.json("config get rules -n copy");
    assert_eq!([&copy["content"], &copy["type"], &copy["description"]], ["[1]", "json", "限流"]);
}

#[test]
fn a_copy_keeps_the_plain_text_of_a_client_without_the_plugin() {
    let (server, cli) = start();
    let client = client_as(&server, Profile::for_module("config"));
    let publish = json!({ "dataId": "cipher-aes-db", "group": "G", "content": "host=db" });
    call_json(&client, "ConfigPublishRequest", &publish, &[]);

    cli.ok("namespace copy public --to test");

    let query = json!({ "dataId": "cipher-aes-db", "group": "G", "tenant": "test" });
    assert_eq!(call_json(&client, "ConfigQueryRequest", &query, &[])["content"], "host=db");
}

#[test]
fn a_namespace_returns_from_a_backup_with_its_policies_and_without_accounts() {
    let auth = AuthServer::start();
    let cli = Cli::new(&auth.server.address()).env("NACRE_TOKEN", &auth.admin_token);
    auth.create_user("former", "*:*:*", "r");
    cli.ok("namespace create reports --name 报表");
    cli.put_config("a.yml -n reports --tags t --description d", "a: 1\r\n");
    cli.put_config("cipher-aes-b -n reports", "secret");
    cli.put_config("other.yml", "a: 1");
    cli.ok("policy set all -n reports --approvals 2");
    let policies = cli.json("policy list -n reports");
    cli.ok("backup night");

    cli.ok("policy delete all -n reports");
    cli.ok("config delete a.yml -n reports");
    cli.ok("config delete cipher-aes-b -n reports");
    cli.ok("namespace delete reports");
    cli.ok("config delete other.yml");
    auth.admin_ok("DELETE", "/nacos/v3/auth/user?username=former", "");
    cli.fails(2, "import night", "--namespace");
    cli.fails(2, "import night -n report", "available: public, reports");
    let team = cli.env("NACRE_TOKEN", &auth.create_user("team", "*:*:*", "rw"));
    team.fails(2, "import night -n reports --dry-run", "only an administrator");
    assert_contains(&cli.ok("import night -n reports"), "configs: 2 new");

    let config = cli.json("config get a.yml -n reports");
    assert_eq!(
        [&config["content"], &config["tags"], &config["description"]],
        ["a: 1\r\n", "t", "d"]
    );
    assert_eq!(cli.get_config("cipher-aes-b -n reports"), "secret");
    assert_eq!(cli.json("policy list -n reports"), policies);
    assert_contains(&cli.ok("namespace list"), "报表");
    assert!(!cli.ok("user list").contains("former"));
    cli.exits(1, "config get other.yml");
    assert_contains(&cli.ok("import night -n reports"), "configs: 0 new, 2 equal");

    cli.ok("policy set all -n reports --approvals 3");
    cli.exits(1, "import night -n reports --conflict overwrite --propose");
    assert_eq!(cli.json("policy list -n reports")[0]["approvals"], 3);
}
