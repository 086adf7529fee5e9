//! No command that gives a verdict exits with 0 for what it has not seen.

use super::administration::start_cluster;
use super::support::{Cli, assert_contains};
use crate::wire::auth::log_in;
use std::fs;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// A name is mistyped, or selects nothing.
    Selection,
    /// The user may read only another namespace.
    Permission,
    SilentNode,
}

use Fault::{Permission, Selection, SilentNode};

/// Each command with its exit code, and a part of its output.
const CASES: &[(Fault, &str, i32, &str)] = &[
    (Selection, "problems -n prd", 2, "namespace prd does not exist"),
    (Selection, "problems -n Production", 2, "specify its ID: prod"),
    (Selection, "problems --client typo", 2, "no running application"),
    (Selection, "outage list -n prd", 2, "namespace prd does not exist"),
    (Selection, "explain config a.yml -n prd", 1, "namespace prd does not exist"),
    (Selection, "explain config typo -n prod", 1, "receives nothing"),
    (Selection, "explain service typo -n prod", 1, "receives no instances"),
    (Selection, "app show typo -n prod", 1, "no running application"),
    (Selection, "auth check prd", 2, "does not exist"),
    (Selection, "site check prd", 2, "check its ID"),
    (Selection, "site check empty", 2, "no instances and no links"),
    (Selection, "site status typo", 1, "does not exist"),
    (Selection, "config compare -n prd --to prod", 2, "no configs to compare"),
    (Selection, "config compare -n prod --to prd", 1, "namespace prd does not exist"),
    (Selection, "config compare -n empty --to prod", 2, "no configs to compare"),
    (Selection, "config compare -n prod --to empty -g typo", 2, "no configs to compare"),
    (Selection, "config diff out -n prd", 2, "does not exist"),
    (Selection, "config diff nothing -n prod", 2, "no config files"),
    (Selection, "config apply nothing -n prod --dry-run", 2, "no config files"),
    (Selection, "config search typo", 1, "no key begins"),
    (Selection, "config replace typo x -n prod", 1, "no value contains"),
    (Selection, "config rollback --since 1h -n prd", 2, "does not exist"),
    (Selection, "config rollback --since 1h -n prod -g typo", 2, "group typo has no configs"),
    (Selection, "config rollback --since 1h -n prod --by typo", 2, "found no edit"),
    (Selection, "change show 9 -n prod --require-restart", 1, "does not exist"),
    (Selection, "change show 1 -n prod --require-restart", 1, "no process uses"),
    (Selection, "drain 127.0.9.9 --wait", 1, "no instance"),
    (Selection, "webhook test", 1, "no webhook"),
    (Selection, "verify --data typo", 2, "not found"),
    (Permission, "problems -n prod", 4, "permission"),
    (Permission, "outage list -n prod", 4, "permission"),
    (Permission, "explain config a.yml -n prod", 4, "permission"),
    (Permission, "explain service orders -n prod", 4, "permission"),
    (Permission, "app show orders -n prod", 4, "permission"),
    (Permission, "auth check prod", 4, "permission"),
    (Permission, "site check prod", 4, "permission"),
    (Permission, "site status", 4, "permission"),
    (Permission, "config compare -n prod --to empty", 4, "permission"),
    (Permission, "config diff out -n prod", 4, "permission"),
    (Permission, "config search a", 1, "in 0 configs"),
    (Permission, "config rollback --since 1h -n prod", 4, "permission"),
    (Permission, "change show 1 -n prod --require-restart", 4, "permission"),
    (Permission, "drain 127.0.9.9 -n prod --wait", 1, "that you may write"),
    (SilentNode, "problems -n prod", 2, "UNREACHABLE"),
    (SilentNode, "explain config a.yml -n prod", 2, "UNREACHABLE"),
    (SilentNode, "auth check prod", 2, "is unreachable"),
    (SilentNode, "site status", 2, "UNREACHABLE"),
    (SilentNode, "site check prod", 2, "unknown"),
    (SilentNode, "events --since 1h", 2, "its events are missing"),
    (SilentNode, "change show 1 -n prod --require-restart", 1, "did not report its clients"),
    (SilentNode, "config put b out/DEFAULT_GROUP/a.yml --wait --wait-timeout 1", 6, "timed out"),
];

fn run_cases(cli: &Cli, fault: Fault) {
    for (_, line, code, text) in CASES.iter().filter(|case| case.0 == fault) {
        let output = cli.exits(*code, line);
        assert_contains(&format!("{line}\n{}{}", output.stdout, output.stderr), text);
    }
}

#[test]
fn no_verdict_is_yes_without_evidence() {
    let (mut cluster, cli, _) = start_cluster();
    cli.ok("namespace create prod --name Production");
    cli.ok("namespace create empty");
    cli.put_config("a.yml -n prod", "a: 1");
    cli.ok("config set a.yml a=2 -n prod");
    cli.ok("config pull out -n prod");
    fs::create_dir(cli.path("nothing")).unwrap();

    cli.ok("problems -n prod");
    run_cases(&cli, Selection);

    cli.spawn("user add ann", "ann-secret\n").assert_exits(0);
    let ann = cli.env("NACRE_TOKEN", &log_in(&cluster.nodes[0], "ann", "ann-secret"));
    ann.fails(4, "problems", "permission");
    ann.fails(4, "outage list", "permission");
    cli.ok("role assign team ann");
    cli.ok("permission grant team --namespace empty --action rw");
    run_cases(&ann, Permission);

    cluster.nodes[2].terminate();
    run_cases(&cli, SilentNode);
    assert_ne!(cli.spawn("status", "").wait_exit_code(), Some(0));
}

#[test]
fn a_failed_login_does_not_hide_a_mistyped_namespace() {
    let (cluster, cli, _) = start_cluster();
    cli.ok("namespace create prod");
    let stranger = Cli::new(&cluster.nodes[0].address()).env("NACRE_PASSWORD", "wrong");
    stranger.fails(4, "config list --user nobody", "login as nobody");

    assert_contains(&cli.exits(1, "problems -n prod").stdout, "unknown-user");
    cli.fails(2, "problems -n prd", "namespace prd does not exist");
}
