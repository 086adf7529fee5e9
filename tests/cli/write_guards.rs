//! Runs every command that writes configs against the same faults.

use super::support::{Cli, assert_contains};
use crate::wire::auth::AuthServer;
use nacre_testkit::http::request;
use serde_json::Value;
use std::collections::BTreeSet;

const OLD: &str = "a: old\nb: 1\n";
const NEW: &str = "a: new\nb: 1\n";

/// Each changes `a.yml` in the namespace `prod`. `NS` stands for the target.
const COMMANDS: [&str; 15] = [
    "config put a.yml files/a.yml -n NS",
    "config edit a.yml -n NS",
    "config set a.yml a=new -n NS",
    "config unset a.yml b -n NS",
    "config promote a.yml a -n test --to NS",
    "config replace old new --yes -n NS",
    "config rollback a.yml -n NS",
    "config rollback --since 1h --yes -n NS",
    "config delete a.yml -n NS",
    "config apply repository -n NS",
    "namespace copy test --to NS --conflict overwrite",
    "import files --conflict overwrite -n NS",
    "import test.zip --conflict overwrite -n NS",
    "import test.sql --conflict overwrite -n NS",
    "import backup --conflict overwrite -n NS",
];

/// The subcommands of `nacre config` that write no content.
const OTHER_COMMANDS: [&str; 11] = [
    "compare", "diff", "get", "gray", "help", "history", "keys", "list", "pull", "search", "watch",
];

fn as_dry_run(command: &str) -> String {
    command.replace(" --yes", "") + " --dry-run"
}

struct Company {
    auth: AuthServer,
    admin: Cli,
}

impl Company {
    fn new() -> Self {
        let auth = AuthServer::start();
        let admin = Cli::new(&auth.server.address())
            .env("NACRE_TOKEN", &auth.admin_token)
            .env("PATH", &std::env::var("PATH").unwrap())
            .env("EDITOR", "sed -i s/old/new/");
        let admin = admin.env("TMPDIR", admin.path("").to_str().unwrap());
        for namespace in ["prod", "test"] {
            admin.ok(&format!("namespace create {namespace}"));
            admin.put_config(&format!("a.yml -n {namespace}"), NEW);
        }
        admin.ok("backup backup");
        admin.ok("namespace download test test.zip");
        admin.put_config("a.yml -n prod", OLD);

        admin.ok("config pull repository -n prod");
        admin.write("repository/DEFAULT_GROUP/a.yml", NEW);
        admin.write("files/a.yml", NEW);
        let row = format!("('a.yml', 'DEFAULT_GROUP', '{NEW}', 'test', 'yaml')");
        let columns = "data_id, group_id, content, tenant_id, type";
        admin.write("test.sql", format!("INSERT INTO config_info ({columns}) VALUES {row};"));
        Self { auth, admin }
    }

    /// Runs each command, also as a dry run. All must fail, name the fault, and write nothing.
    fn assert_all_refused(&self, cli: &Cli, namespace: &str, cause: &str, exempt: &[&str]) {
        for command in COMMANDS.iter().filter(|it| !exempt.iter().any(|word| it.contains(word))) {
            let command = command.replace("NS", namespace);
            for line in [as_dry_run(&command), command] {
                let mut running = cli.spawn(&line, "");
                let (code, output) = (running.wait_exit_code(), running.output());
                let text = output.stdout + &output.stderr;

                assert!(code != Some(0) && text.contains(cause), "{line}: {code:?}\n{text}");
                assert_eq!(self.admin.get_config("a.yml -n prod"), OLD, "{line}");
            }
        }
    }
}

#[test]
fn the_table_has_every_command() {
    let help = Cli::new("127.0.0.1:1").ok("config --help");
    let listed = help.split("Commands:").nth(1).unwrap().lines().skip(1);
    let listed = listed.take_while(|it| !it.is_empty()).filter(|it| !it.starts_with("   "));
    let listed = BTreeSet::from_iter(listed.filter_map(|it| it.split_whitespace().next()));

    let covered = COMMANDS.iter().filter_map(|it| it.strip_prefix("config ")?.split(' ').next());
    assert_eq!(listed, covered.chain(OTHER_COMMANDS).collect());
}

#[test]
fn a_dry_run_passes_and_writes_nothing() {
    let Company { admin, auth: _auth } = Company::new();
    for command in COMMANDS {
        admin.ok(&as_dry_run(&command.replace("NS", "prod")));
        assert_eq!(admin.get_config("a.yml -n prod"), OLD, "{command}");
    }
}

#[test]
fn a_reader_is_refused() {
    let company = Company::new();
    let token = company.auth.create_user("reader", "*:*:*", "r");
    company.assert_all_refused(
        &company.admin.env("NACRE_TOKEN", &token),
        "prod",
        "permission",
        &[],
    );
}

#[test]
fn a_policy_lets_no_write_through() {
    let company = Company::new();
    let token = company.auth.create_user("author", "*:*:*", "rw");
    let author = company.admin.env("NACRE_TOKEN", &token);
    company.admin.ok("policy set all -n prod");

    for command in COMMANDS {
        let line = command.replace("NS", "prod");
        assert_ne!(author.spawn(&line, "").wait_exit_code(), Some(0), "{line}");
        assert_eq!(company.admin.get_config("a.yml -n prod"), OLD, "{line}");
    }
}

#[test]
fn a_mistyped_namespace_is_refused() {
    let company = Company::new();
    // A copy says that it creates its target.
    company.assert_all_refused(&company.admin, "prd", "prd", &["namespace copy"]);
    assert!(!company.admin.ok("namespace list").contains("prd"));
}

#[test]
fn a_rollout_of_another_change_is_not_ended() {
    let company = Company::new();
    company.admin.ok("config set a.yml b=2 -n prod --rollout 1:1h");
    company.assert_all_refused(&company.admin, "prod", "change 1", &[]);
    let state = company.admin.json("change show 1 -n prod")["state"].take();
    assert!(state == "rolling-out" || state == "paused", "{state}");
}

#[test]
fn an_invalid_file_is_refused_and_an_invalid_config_is_only_named() {
    let company = Company::new();
    let admin = company.admin.env("EDITOR", "sed -i s/old/[/");
    for path in ["files/a.yml", "repository/DEFAULT_GROUP/a.yml"] {
        admin.write(path, "a: [\n");
    }
    let others = ["set", "promote", "replace", "rollback", "delete", "copy", "test.", "backup"];
    company.assert_all_refused(&admin, "prod", "invalid yaml", &others);

    admin.ok("config put a.yml files/a.yml -n test --no-validate");
    let copy = admin.exits(0, "namespace copy test --to prod --conflict overwrite");
    assert_contains(&copy.stderr, "is invalid yaml");
}

#[test]
fn a_byte_order_mark_of_a_file_is_dropped() {
    let Company { admin, auth: _auth } = Company::new();
    let utf_16 = format!("\u{feff}{NEW}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let commands = COMMANDS.iter().filter(|it| it.contains(" files") || it.contains("apply"));

    for bytes in [format!("\u{feff}{NEW}").into_bytes(), utf_16] {
        admin.write("files/a.yml", &bytes);
        admin.write("repository/DEFAULT_GROUP/a.yml", &bytes);
        for command in commands.clone() {
            admin.put_config("a.yml -n prod", OLD);
            let force = if command.contains("apply") { " --force" } else { "" };
            admin.ok(&(command.replace("NS", "prod") + force));
            assert_eq!(admin.get_config("a.yml -n prod"), NEW, "{command}");
        }
    }
}

#[test]
fn a_deletion_ends_the_gray_releases_which_can_also_be_stopped() {
    let Company { admin, auth } = Company::new();
    let publish_beta = || {
        let path = "/nacos/v1/cs/configs?dataId=a.yml&group=DEFAULT_GROUP&tenant=prod&content=beta";
        let beta = request(&auth.server, "POST", path).header("betaIps", "127.0.0.1");
        beta.header("accessToken", &auth.admin_token).send_ok();
        assert_eq!(admin.json("config gray list -n prod")[0]["grayName"], "beta");
    };

    for command in ["config gray stop a.yml -n prod", "config delete a.yml -n prod"] {
        publish_beta();
        admin.ok(command);
        assert_eq!(admin.json("config gray list -n prod"), Value::Array(Vec::new()), "{command}");
    }
}

#[test]
fn a_filter_that_matches_nothing_is_an_error() {
    let Company { admin, auth: _auth } = Company::new();
    for line in [
        "config rollback --since 1h --yes -n prod -g default_group",
        "config rollback --since 1h --yes -n prod --by nacso",
        "config pull other -n prod -g TYPO",
        "namespace copy test --to prod --rename dev=prod",
        "import repository -n prod -g SHOP",
        "import test.zip -n prod --no-validate",
    ] {
        admin.exits(2, line);
    }
}

#[test]
fn a_printed_command_names_the_namespace_of_the_environment() {
    let Company { admin, auth: _auth } = Company::new();
    let output = admin.env("NACRE_NAMESPACE", "prod").exits(0, "config edit a.yml --dry-run");
    let text = output.stdout + &output.stderr;
    let command = text.lines().find_map(|it| it.trim().strip_prefix("nacre ")).expect(&text);

    admin.env("NACRE_NAMESPACE", "test").ok(command);
    assert_eq!(admin.get_config("a.yml -n prod"), NEW);
}
