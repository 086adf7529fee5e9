//! Steps that may be mistakes: a script gets a warning, a terminal a question, and
//! `--on-risk refuse` an error.

use super::support::{Cli, RunningCommand, assert_contains, start};
use nacre_testkit::http::send;
use nacre_testkit::skip::skipped;
use nacre_testkit::wait::until;
use std::fs::{self, File};
use std::io::Write;
use std::process::Command;

const DEFAULT_SERVER: &str = "the default server, 127.0.0.1:8848";

/// Starts a node with the default address in a network namespace of its own, and returns a command
/// line in that namespace. No other server on this host can be reached from there.
fn start_default_server() -> Option<(RunningCommand, Cli)> {
    let unshare = ["unshare", "--net", "sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"];
    let probe = Command::new(unshare[0]).args(&unshare[1..]).arg("true").output();
    if !probe.is_ok_and(|it| it.status.success()) {
        skipped("cannot create a network namespace");
        return None;
    }

    let cli = Cli::new("");
    let node = cli.wrapped(&unshare).spawn("--host 127.0.0.1 -Dnacos.deployment.type=server", "");
    until("the node serves", || node.output().stderr.contains("nacre serves"));

    let cli = cli.wrapped(&["nsenter", "--net", "--target", &node.id().to_string()]);
    until("the node is ready", || cli.spawn("status --ready", "").wait_exit_code() == Some(0));
    Some((node, cli))
}

#[test]
fn bulk_deletions_on_the_default_server() {
    let Some((_node, cli)) = start_default_server() else { return };
    let mut archive = zip::ZipWriter::new(File::create(cli.path("configs.zip")).unwrap());
    archive.start_file("DEFAULT_GROUP/a", zip::write::SimpleFileOptions::default()).unwrap();
    archive.write_all(b"imported").unwrap();
    archive.finish().unwrap();

    cli.ok("namespace create old");
    for name in ["a", "b"] {
        cli.put_config(name, "first");
    }
    cli.ok("config pull configs");
    fs::remove_file(cli.path("configs/DEFAULT_GROUP/b")).unwrap();

    let prune = "config apply configs --prune";
    let import = "import configs.zip --conflict overwrite --state state";
    for line in ["namespace delete old", prune, import, "site unmirror a"] {
        cli.fails(2, &format!("{line} --on-risk refuse"), DEFAULT_SERVER);
        cli.env("NACRE_ON_RISK", "refuse").fails(2, line, DEFAULT_SERVER);
        cli.env("NACRE_ON_RISK", "typo").fails(2, line, "invalid NACRE_ON_RISK");
        cli.at_terminal("").fails(2, line, "127.0.0.1:8848. Continue?");
    }
    assert_eq!([cli.get_config("a"), cli.get_config("b")], ["first", "first"]);
    cli.ok("namespace delete old --dry-run --on-risk refuse");

    for line in ["namespace delete old", prune, import] {
        cli.fails(0, line, DEFAULT_SERVER);
    }
    cli.fails(1, "site unmirror a", DEFAULT_SERVER);
    cli.exits(1, "config get b");
    assert_eq!(cli.get_config("a"), "imported");

    for (cli, flags, is_asked) in [
        (cli.at_terminal("y"), "", true),
        (cli.at_terminal("n"), " --on-risk warn", false),
        (cli.at_terminal("n"), " --server 127.0.0.1", false),
        (cli.env("NACRE_ON_RISK", "refuse"), " --server 127.0.0.1", false),
    ] {
        cli.ok("namespace create old");
        let output = cli.exits(0, &format!("namespace delete old{flags}"));
        assert_eq!(output.stderr.contains("Continue?"), is_asked, "{}", output.stderr);
    }
}

#[test]
fn replacing_the_data_in_the_default_directory() {
    let (server, cli) = start();
    server.run_command(&["backup", cli.path("saved").to_str().unwrap()]).expect_ok();
    let count_entries = || fs::read_dir(cli.path("data")).unwrap().count();
    let directory = format!("default directory {}", cli.path("data").display());

    for (line, kept) in [
        ("restore --replace saved", "replaced-"),
        ("cluster recover", "recovery-"),
        ("cluster reset", "replaced-"),
    ] {
        cli.fails(2, line, "has no data; specify --data");
        assert!(!cli.path("data").exists());

        for allowed in [cli.clone(), cli.at_terminal("yes")] {
            cli.ok("restore saved");
            let before = count_entries();
            cli.fails(2, &format!("{line} --on-risk refuse"), &directory);
            cli.at_terminal("n").fails(2, line, "cancelled");
            assert_eq!(count_entries(), before);

            allowed.fails(0, line, &directory);
            let mut names =
                fs::read_dir(cli.path("data")).unwrap().map(|it| it.unwrap().file_name());
            assert!(names.any(|it| it.to_str().unwrap().starts_with(kept)), "{line}");
            fs::remove_dir_all(cli.path("data")).unwrap();
        }
    }

    fs::create_dir(cli.path("data")).unwrap();
    for line in ["restore --replace saved", "cluster recover", "cluster reset"] {
        cli.fails(2, line, "has no data; specify --data");
    }
}

#[test]
fn deleting_an_export_that_is_in_use() {
    let (server, cli) = start();
    let export = "sharing export e --config * --to dev";
    cli.ok("namespace create dev");
    cli.ok(export);
    cli.ok("sharing link l --config * --from public -n dev");

    cli.fails(2, "sharing unexport e", "dev/l");
    cli.at_terminal("n").fails(2, "sharing unexport e", "dev/l. Continue?");
    cli.at_terminal("y").ok("sharing unexport e");

    let target = "/nacos/v3/admin/core/sharing/export?name=e";
    let warning = "link dev/l lost services or configs of public";
    for (query, status, expected) in
        [("&force=false", 409, None), ("&force=true", 200, None), ("", 200, Some(warning))]
    {
        cli.ok(export);
        let response = send(&server, "DELETE", &format!("{target}{query}"));
        assert_eq!((response.status, response.json()["warning"].as_str()), (status, expected));
        assert_eq!(response.json()["data"] == true, status == 200);
        assert_eq!(cli.ok("sharing list -n dev").contains("not exported"), status == 200);
    }
    until("the warning is logged", || server.log().contains(warning));
    assert_contains(&server.log(), "force=false would reject it");
}
