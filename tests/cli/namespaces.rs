//! `nacre namespace`, and the diagnosis of a wrong `--namespace`.

use crate::cli::support::{Cli, assert_contains, call_api, start};
use nacre_testkit::server::Server;
use serde_json::json;

#[test]
fn namespaces_are_created_listed_and_deleted() {
    let (_server, cli) = start();
    assert_eq!(cli.ok("namespace create dev --dry-run"), "create namespace dev (dry run)\n");
    cli.fails(1, "namespace delete dev", "namespace dev does not exist");
    assert_eq!(cli.ok("namespace create dev --name Dev --description d"), "create namespace dev\n");
    let dev = json!({"id": "dev", "name": "Dev", "description": "d", "configs": 0});
    assert_eq!(cli.json("namespace list")[1], dev);
    assert!(cli.ok("namespace list").starts_with("ID      NAME"));

    cli.fails(5, "namespace create dev", "already exists");
    cli.fails(5, "namespace create public", "already exists");
    cli.fails(2, "namespace create a.b", "the namespace ID has an illegal character");
    cli.fails(2, "namespace create a --name a#b", "--name must not");
    cli.fails(2, "namespace delete public", "cannot be deleted");
    cli.fails(1, "namespace delete Dev", "specify its ID: dev");

    cli.ok("namespace delete dev --dry-run");
    let deleted = json!({"id": "dev", "action": "delete", "dryRun": false});
    assert_eq!(cli.json("namespace delete dev"), deleted);
    assert_eq!(cli.json("namespace list").as_array().unwrap().len(), 1);
}

#[test]
fn a_namespace_with_contents_is_deleted_only_with_force() {
    let (server, cli) = start();
    cli.ok("namespace create dev");
    let instance = "namespaceId=dev&serviceName=s&ip=127.0.0.1&port=1";
    call_api(&server, "POST", &format!("/v3/client/ns/instance?{instance}"));
    cli.fails(2, "namespace delete dev", "it has 1 service.");
    cli.put_config("a -n dev", "1");
    cli.put_config("b -n dev", "2");
    cli.fails(2, "namespace delete dev", "it has 2 configs and 1 service.");
    cli.fails(0, "namespace delete dev --force", "does not delete its configs");
    assert_eq!(cli.get_config("a -n dev"), "1");
}

#[test]
fn config_with_only_a_gray_release_blocks_namespace_deletion() {
    let (server, cli) = start();
    cli.ok("namespace create dev");
    let path = "/nacos/v3/admin/cs/config?namespaceId=dev&dataId=a&groupName=G&content=1";
    nacre_testkit::http::request(&server, "POST", path)
        .headers(&[("betaIps", "127.0.0.1")])
        .send_ok();
    cli.fails(2, "namespace delete dev", "it has 1 config.");
}

#[test]
fn the_records_of_the_ai_registry_are_not_reported_as_configs() {
    let (server, cli) = start();
    cli.ok("namespace create ai");
    call_api(&server, "POST", "/v3/admin/ai/prompt/draft?namespaceId=ai&promptKey=p&template=t");
    cli.fails(2, "namespace delete ai", "it has 1 AI registry record.");
    call_api(&server, "DELETE", "/v3/admin/ai/prompt?namespaceId=ai&promptKey=p");
    cli.ok("namespace delete ai");
}

#[test]
fn an_empty_namespace_is_deleted_in_every_function_mode() {
    for mode in ["naming", "config"] {
        let server = Server::start_with(&["-D", &format!("nacos.functionMode={mode}")]);
        let cli = Cli::new(&server.address());
        cli.ok("namespace create dev");
        cli.ok("namespace delete dev");
    }
}

#[test]
fn namespace_display_name_is_not_accepted_as_an_id() {
    let (_server, cli) = start();
    cli.ok("namespace create id-1 --name Dev");
    cli.ok("namespace create id-2 --name 测试");
    cli.write("file", "content");
    for (code, command) in [
        (1, "config get a"),
        (1, "config history a"),
        (2, "config list"),
        (2, "config put a file"),
        (2, "config pull directory"),
        (0, "config watch a --count 1"),
        (0, "service list"),
        (1, "service get a"),
        (1, "instance enable a 127.0.0.1:1"),
    ] {
        cli.fails(code, &format!("{command} -n Dev"), "specify its ID: id-1");
        cli.fails(code, &format!("{command} -n typo"), "namespace typo does not exist");
        cli.fails(2, &format!("{command} -n 测试"), "specify its ID: id-2");
    }
    let missing = cli.exits(1, "config get a -n id-1").stderr;
    assert_eq!(missing.lines().count(), 1, "{missing}");
    assert_contains(&missing, "does not exist in namespace id-1");
}
