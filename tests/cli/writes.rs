//! The options that all commands share which write configs.

use super::support::{Cli, assert_contains, start};
use nacre_testkit::auth_checks::AuthNode;
use serde_json::json;

#[test]
fn every_write_can_be_previewed_proposed_and_rolled_out() {
    let (_server, cli) = start();
    cli.put_config("a.yml", "a: first\n");
    cli.put_config("a.yml", "a: old\nb: 1\n");
    cli.ok("config pull configs");
    cli.put_config("b.yml", "c: 1\n");
    cli.write("configs/DEFAULT_GROUP/a.yml", "a: new\n");

    for command in [
        "put a.yml configs/DEFAULT_GROUP/a.yml",
        "delete a.yml",
        "rollback a.yml",
        "set a.yml a=new",
        "unset a.yml b",
        "promote b.yml --to-data-id a.yml",
        "replace old new --yes",
        "apply configs",
    ] {
        cli.ok(&format!("config {command} --rollout 1:1h --dry-run -m why"));
        assert_eq!(cli.json("change list"), json!([]), "{command}");

        cli.ok(&format!("config {command} --rollout 1:1h --propose -m why"));
        let draft = cli.json("change list")[0].take();
        assert_eq!([&draft["state"], &draft["comment"]], ["draft", "why"], "{command}");
        assert_eq!(draft["plan"].is_null(), command == "delete a.yml", "{command}");
        cli.ok(&format!("change withdraw {}", draft["id"]));
    }

    assert_contains(&cli.ok("config rollback --since 1h --yes --propose"), ": draft");
    assert_eq!(cli.get_config("a.yml"), "a: old\nb: 1\n");
    assert_eq!(cli.json("config delete b.yml -m unused --wait")["changes"][0]["comment"], "unused");
    cli.exits(1, "config get b.yml");
}

#[test]
fn a_repeated_rollout_continues_and_another_write_is_refused() {
    let (_server, cli) = start();
    cli.put_config("rules --type json --description limits", "[1]");
    cli.write("new", "[2]");
    cli.write("other", "[3]");

    for _ in 0..2 {
        assert_contains(&cli.ok("config put rules new --rollout 1:1h"), "change 1: ");
    }
    cli.fails(5, "config put rules other --rollout 1:1h", "change 1 is rolling out");

    cli.ok("change rollback 1");
    cli.ok("config put rules new --propose");
    cli.ok("change publish 2");
    assert_eq!(cli.get_config("rules"), "[2]");
    assert_eq!(cli.json("config get rules")["description"], "limits");
}

#[test]
fn a_denial_by_a_policy_names_the_commands_that_work() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let author = admin.env("NACRE_TOKEN", &node.create_user("author", "*:*:*", "rw"));
    let reader = admin.env("NACRE_TOKEN", &node.create_user("reader", "*:*:*", "r"));
    admin.put_config("a.yml", "a: 1\n");
    admin.ok("config set a.yml a=2");
    admin.ok("policy set all");

    author.fails(4, "config delete a.yml", "add --propose");
    author.fails(4, "config rollback a.yml", "nacre change rollback 1 -n public");
    let denial = reader.exits(4, "config rollback a.yml").stderr;
    assert!(!denial.contains("--propose") && !denial.contains("change rollback"), "{denial}");

    author.ok("change rollback 1 -n public");
    assert_eq!(admin.get_config("a.yml"), "a: 1\n");
    assert!(!author.exits(4, "config rollback a.yml").stderr.contains("change rollback"));
}
