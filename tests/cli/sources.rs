//! Tests of server-side baselines: drift in fresh checkouts, several sources, and atomic applies.

use crate::cli::support::{Cli, assert_contains, call_api, start};
use crate::wire::config_batch::BATCH_ITEMS_MAX;
use nacre_testkit::http;
use nacre_testkit::server::{Directory, Server};
use serde_json::{Value, json};
use std::fs;

/// Replaces `directory` with the given files in group `G`, like a fresh CI checkout.
fn write_checkout(cli: &Cli, directory: &str, files: &[(&str, &str)]) {
    if cli.path(directory).exists() {
        fs::remove_dir_all(cli.path(directory)).unwrap();
    }
    files.iter().for_each(|(name, content)| cli.write(&format!("{directory}/G/{name}"), content));
}

fn data_ids(cli: &Cli) -> Value {
    cli.json("config list").as_array().unwrap().iter().map(|it| it["dataId"].clone()).collect()
}

/// The arguments of the command that a conflict message suggests.
fn suggested_args(message: &str, command: &str) -> String {
    let line = message.lines().find(|line| line.contains(command)).expect(message);
    line.trim().strip_prefix("nacre ").expect(line).to_owned()
}

#[test]
fn apply_from_fresh_checkout_conflicts_with_server_edit() {
    let (mut server, cli) = start();
    write_checkout(&cli, "d", &[("a", "20"), ("b", "1"), ("c", "1")]);
    cli.ok("config apply d");
    cli.put_config("a -g G", "200");
    cli.ok("config delete c -g G");
    let (data, home) = (server.home().join("data"), Directory::new("restored"));
    cli.ok(&format!("backup backup --data {}", data.display()));
    cli.ok(&format!("restore backup --data {}", home.path().join("data").display()));
    server.kill_and_restart();
    let restored = Server::start_in(home, &[], &[]);
    let pipelines = [&server, &restored].map(|it| cli.env("NACRE_SERVER", &it.address()));
    for (cli, resolution) in pipelines.iter().zip(["config pull", "config apply"]) {
        write_checkout(cli, "d", &[("a", "20"), ("b", "2"), ("c", "1")]);
        let diff: Value =
            serde_json::from_str(&cli.exits(1, "config diff d --json").stdout).unwrap();
        let changes = diff["changes"].as_array().unwrap().iter();
        let changes: Value =
            changes.map(|it| json!([it["action"], it["changedOnServer"]])).collect();
        assert_eq!(changes, json!([["conflict", true], ["update", false], ["conflict", true]]));
        let message = cli.exits(5, "config apply d").stderr;
        assert_contains(&message, "G/a: changed on the server");
        assert_contains(&message, "G/c: deleted on the server");
        assert_eq!([cli.get_config("a -g G"), cli.get_config("b -g G")], ["200", "1"]);
        cli.ok(&suggested_args(&message, &format!("nacre {resolution}")));
        fs::remove_dir_all(cli.path("d/.nacre")).unwrap();
        cli.ok("config apply d");
    }
    let [adopted, overwritten] = &pipelines;
    assert_eq!([adopted.get_config("a -g G"), adopted.get_config("b -g G")], ["200", "2"]);
    assert_eq!(
        (data_ids(adopted), data_ids(overwritten)),
        (json!(["a", "b"]), json!(["a", "b", "c"]))
    );
    assert_eq!(overwritten.get_config("a -g G"), "20");
    write_checkout(&cli, "d", &[("a", "300"), ("b", "2")]);
    assert_contains(&adopted.ok("config apply d"), "1 updated");
}

#[test]
fn only_the_first_pull_records_baselines_on_the_server() {
    let (_server, cli) = start();
    cli.put_config("a -g G", "1");
    write_checkout(&cli, "d", &[("a", "2")]);
    cli.exits(1, "config diff d");
    cli.fails(5, "config apply d", "not applied or pulled by this source");
    write_checkout(&cli, "d", &[]);
    cli.ok("config pull d");
    write_checkout(&cli, "d", &[("a", "2")]);
    cli.ok("config apply d");

    cli.put_config("a -g G", "hot fix");
    cli.put_config("foreign -g G", "1");
    cli.ok("config pull d");
    // A fresh checkout lacks the pulled changes, because they were not committed.
    write_checkout(&cli, "d", &[("a", "2")]);
    cli.fails(5, "config apply d --prune", "G/a: changed on the server");
    cli.ok("config apply d --prune --force");
    assert_eq!(data_ids(&cli), json!(["a", "foreign"]));

    // Pulling another group, or into a missing directory, records no baseline either.
    cli.put_config("x -g H", "1");
    cli.ok("config pull d -g H");
    write_checkout(&cli, "d", &[]);
    cli.ok("config pull d");
    write_checkout(&cli, "d", &[("a", "2")]);
    cli.fails(0, "config apply d --prune", "keeping 2 configs not applied or pulled");
}

#[test]
fn pulled_changes_conflict_with_other_checkouts_until_committed() {
    let (_server, cli) = start();
    let pipeline = |code, files: &[(&str, &str)]| {
        write_checkout(&cli, "ci", files);
        cli.spawn("config diff ci --source s", "").wait_exit_code();
        cli.exits(code, "config apply ci --source s --prune").stderr
    };
    let old = [("a", "1"), ("b", "1")];
    pipeline(0, &old);
    cli.put_config("a -g G", "hot fix");
    cli.ok("config delete b -g G");
    cli.put_config("c -g G", "1");
    write_checkout(&cli, "d", &old);
    cli.ok("config pull d --source s --prune");
    for _ in 0..2 {
        cli.fails(0, "config apply d --source s", "no baseline is recorded for 3 pulled configs");
    }
    let message = pipeline(5, &old);
    assert_contains(&message, "G/a: changed on the server");
    assert_contains(&message, "G/b: deleted on the server");
    pipeline(0, &[("a", "hot fix"), ("c", "1")]);
    assert_eq!(cli.exits(0, "config apply d --source s").stderr, "");
    pipeline(0, &[("a", "2"), ("b", "2"), ("c", "2")]);
}

#[test]
fn prune_rejects_a_sparse_checkout_that_may_omit_files() {
    let (_server, cli) = start();
    ["G/a", "G/b", "H/c"].iter().for_each(|name| cli.write(&format!("r/top/d/{name}"), "1"));
    cli.write("r/.git/config.worktree", "[core]\n\tsparseCheckout = true\n");
    cli.ok("config apply r/top/d --prune");
    fs::remove_file(cli.path("r/top/d/G/b")).unwrap();
    let cone = "/*\n!/*/\n/top/\n!/top/*/\n/top/d/\n";
    let one_group = format!("{cone}!/top/d/*/\n/top/d/G/\n");
    for (patterns, flags, code) in
        [(cone, "", 0), (&one_group, "", 2), (&one_group, " -g G", 0), ("/*\n!b\n", " -g G", 2)]
    {
        cli.write("r/.git/info/sparse-checkout", patterns);
        let output = cli.exits(code, &format!("config apply r/top/d --prune --dry-run{flags}"));
        assert_eq!(output.stderr.contains("sparse checkout"), code == 2, "{patterns}");
    }
    cli.write("r/.git/config.worktree", "[core]\n\tsparseCheckout = false\n");
    assert_contains(&cli.ok("config apply r/top/d --prune"), "delete G/b");
}

#[test]
fn prune_deletes_only_the_configs_of_its_source() {
    let (server, cli) = start();
    let clone = |directory: &str, url: &str, files: &[(&str, &str)]| {
        cli.write(&format!("{directory}/.git/config"), format!("[remote \"origin\"]\nurl = {url}"));
        write_checkout(&cli, &format!("{directory}/configs"), files);
    };
    clone("one", "git@host:one.git", &[("a", "1"), ("b", "1"), ("shared", "1")]);
    clone("two", "git@host:two.git", &[("x", "1"), ("shared", "1")]);
    cli.ok("config apply one/configs");
    cli.ok("config apply two/configs --prune");
    cli.put_config("com.acme.Orders -g mapping", "orders");
    let mcp = r#"{"name":"orders","protocol":"stdio","versionDetail":{"version":"1.0.0"}}"#;
    let create = http::request(&server, "POST", "/nacos/v3/admin/ai/mcp");
    create.form(&[("serverSpecification", mcp)]).send_ok();

    clone("two", "git@host:two.git", &[("x", "1"), ("a", "2")]);
    cli.fails(5, "config apply two/configs", "last applied by source host/one/configs");
    fs::remove_file(cli.path("two/configs/G/a")).unwrap();
    assert_contains(
        &cli.ok("config apply two/configs --prune --force"),
        "keep G/shared (belongs to",
    );
    clone("job", "https://ci:secret@host/one", &[("a", "2"), ("shared", "1")]);
    // Simulates a file that an earlier release pulled.
    cli.write("job/configs/nacre-ai-record/mcp.orders.json", "{}");
    cli.exits(1, "config diff job/configs --prune");
    assert_contains(&cli.ok("config apply job/configs --prune --force"), "1 updated, 1 deleted");
    call_api(&server, "GET", "/v3/admin/ai/mcp?mcpName=orders");
    cli.ok("config pull all");
    let groups = fs::read_dir(cli.path("all")).unwrap().map(|it| it.unwrap().file_name());
    assert_eq!(groups.filter(|name| name != ".nacre").count(), 2);
    assert_eq!(fs::read_dir(cli.path("all/G")).unwrap().count(), 3);
}

#[test]
fn apply_tracks_baselines_by_source_name_not_by_the_checkouts_files() {
    let (_server, cli) = start();
    write_checkout(&cli, "first", &[("a", "1"), ("b", "1"), ("c", "1")]);
    cli.ok("config apply first");
    write_checkout(&cli, "second", &[("a", "1"), ("b", "2")]);
    let message = cli.exits(5, "config apply second --prune").stderr;
    assert_eq!((data_ids(&cli), cli.get_config("b -g G")), (json!(["a", "b", "c"]), "1".into()));
    cli.ok(&format!("config apply second --prune {}", message.lines().last().unwrap().trim()));
    assert_eq!((data_ids(&cli), cli.get_config("b -g G")), (json!(["a", "b"]), "2".into()));
    // The first checkout has not seen the second one's change to `b`.
    cli.fails(5, "config apply first", "G/b: changed on the server by another checkout");
    for (directory, content) in [("third", "1"), ("fourth", "2")] {
        write_checkout(&cli, directory, &[("x", content)]);
        cli.ok(&format!("config apply {directory} --source named --prune"));
    }
    assert_eq!(data_ids(&cli), json!(["a", "b", "x"]));
}

#[test]
fn apply_writes_nothing_if_one_group_is_denied() {
    let server = Server::start_with(&["-D", "nacos.core.auth.enabled=true"]);
    call_api(&server, "POST", "/v3/auth/user/admin?password=made-up-123");
    let cli = Cli::new(&server.address()).env("NACRE_PASSWORD", "made-up-123");
    let token = cli.ok("login --user nacos");
    for target in [
        "user?username=ci&password=made-up-123",
        "role?username=ci&role=deploy",
        "permission?role=deploy&resource=public:*:*&action=r",
        "permission?role=deploy&resource=public:A:*&action=rw",
    ] {
        call_api(&server, "POST", &format!("/v3/auth/{target}&accessToken={}", token.trim()));
    }
    let (admin, ci) = (cli.env("NACRE_USER", "nacos"), cli.env("NACRE_USER", "ci"));
    cli.write("d/A/a", "1");
    cli.write("d/B/b", "1");
    for line in ["config apply d --dry-run", "config apply d"] {
        ci.fails(4, line, "failed to write B/b: user ci does not have the required permission");
    }
    assert_eq!(data_ids(&ci), json!([]));
    // An unchanged file needs no write permission.
    admin.put_config("b -g B", "1");
    ci.fails(0, "config apply d", "no baseline was recorded for 1 config:");
    assert_eq!(data_ids(&ci), json!(["a", "b"]));
}

#[test]
fn directory_larger_than_one_batch_is_validated_before_any_write() {
    let server = Server::start_with(&["-D", "maxContent=10"]);
    let cli = Cli::new(&server.address());
    (0..BATCH_ITEMS_MAX).for_each(|number| cli.write(&format!("d/G/{number}"), "1"));
    cli.write("d/G/last", "rejected by the server");
    cli.fails(2, "config apply d", "G/last: invalid content");
    assert_eq!(data_ids(&cli), json!([]));
    cli.write("d/G/last", "1");
    cli.fails(0, "config apply d", "too large for one atomic batch");
    assert_eq!(cli.ok("config diff d"), "");
}
