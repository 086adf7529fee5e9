//! `nacre auth` on three nodes.

use crate::cli::administration::subscribe;
use crate::cli::support::{Cli, assert_contains};
use crate::wire::auth::log_in;
use nacre_testkit::http::send;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::tool::{data_dir, run_tool_with};
use nacre_testkit::wait::until;

#[test]
fn check_covers_all_nodes_and_guards_the_audited_switch() {
    let mut cluster =
        Nodes::start_with(3, &["nacre.auth.observe=true", "nacre.log=nacre::audit=info"]);
    let first = &cluster.nodes[0];
    run_tool_with(&data_dir(first), &["user", "admin"], "first-secret\n").expect_ok();
    let cli =
        Cli::new(&first.address()).env("NACRE_TOKEN", &log_in(first, "nacos", "first-secret"));
    let wait_for_success =
        |line: &str| until(line, || cli.spawn(line, "").wait_exit_code() == Some(0));
    let status = || first.run_command(&["status"]).text;
    assert_contains(&status(), "NOT ENFORCED: public, any new namespace");
    wait_for_success("status");
    assert_contains(&cli.ok("status"), "NOT ENFORCED: public");
    assert_contains(&cli.exits(2, "auth check").stdout, "of 3600 s");

    let forgotten = subscribe(&cluster.nodes[2], "");
    until("the check says no", || cli.spawn("auth check", "").wait_exit_code() == Some(1));
    let report = cli.exits(1, "auth enforce public --since 1s").stdout;
    assert_contains(&report, "r public:DEFAULT_GROUP:naming/orders  connected");

    drop(forgotten);
    wait_for_success("auth enforce --all --since 1s");
    assert_contains(&status(), "all namespaces are enforced");
    until("the audit record", || first.log().contains("auth.enforce"));
    let read = || send(&cluster.nodes[2], "GET", "/nacos/v1/cs/configs?dataId=a&group=g").status;
    until("another node enforces", || read() == 403);

    cli.fails(2, "auth observe pubilc", "does not exist");
    cli.ok("auth observe public");
    until("another node serves again", || read() == 404);

    cluster.nodes[2].kill();
    assert_contains(&cli.exits(2, "auth check public --since 1s").stdout, "is unreachable");
}
