//! `nacre config pull`, `diff` and `apply`.

use crate::cli::support::{Cli, assert_contains, call_api, start};
use std::fs;
use std::os::unix::fs::symlink;

fn config_count(cli: &Cli) -> usize {
    cli.json("config list").as_array().unwrap().len()
}

#[test]
fn files_round_trip_byte_for_byte() {
    let (_server, cli) = start();
    let large = "配置 +%&=\n".repeat(100_000);
    let files = [
        ("crlf.yaml", "a: 1\r\nb: 2\r\n"),
        ("com.acme.Orders:1.0::provider", "\n  \t\u{1b}[2J\r\u{2028}😀 "),
        ("large", &large),
    ];
    files.iter().for_each(|(name, content)| cli.write(&format!("in/G/{name}"), content));
    cli.write("in/LICENSE", "ignored");
    cli.write("in/.git/config", "ignored");
    assert_contains(&cli.ok("config apply in --dry-run"), "3 created");
    assert_eq!((config_count(&cli), cli.path("in/.nacre").exists()), (0, false));
    cli.ok("config apply in");
    cli.ok("config pull out --dry-run");
    assert!(!cli.path("out").exists());
    cli.ok("config pull out");
    for (name, content) in files {
        assert_eq!(cli.read(&format!("out/G/{name}")), content);
        assert_eq!(cli.get_config(&format!("{name} -g G")), content);
    }
    assert_eq!(cli.json("config get crlf.yaml -g G")["type"], "yaml");
    assert_eq!(cli.ok("config diff out"), "");
}

#[test]
fn apply_overwrites_only_server_versions_it_has_pulled_or_applied_before() {
    let (server, cli) = start();
    cli.put_config("a -g G", "a1\n");
    cli.put_config("b -g G", "b1\n");
    cli.write("fresh/G/a", "a0\n");
    cli.fails(5, "config apply fresh", "not applied or pulled");
    cli.ok("config pull d");
    cli.write("d/G/a", "a2\n");
    cli.write("d/G/b", "b2\n");
    cli.put_config("b -g G", "b3\n");
    cli.fails(5, "config apply d", "G/b: changed on the server");
    assert_eq!(cli.get_config("a -g G"), "a1\n");
    let diff = cli.exits(1, "config diff d");
    assert_contains(&diff.stdout, "--- server/G/b\n+++ local/G/b\n@@ -1 +1 @@\n-b3\n+b2\n");
    assert_contains(&diff.stderr, "G/b: changed on the server");
    cli.fails(5, "config apply d", "G/b: changed on the server");
    assert_contains(&cli.ok("config apply d --force"), "2 updated");
    assert_eq!(cli.get_config("b -g G"), "b2\n");
    cli.ok("config delete b -g G");
    cli.fails(5, "config apply d", "G/b: deleted on the server");
    cli.ok("config apply d --force");

    call_api(&server, "POST", "/v3/console/core/namespace?customNamespaceId=prod&namespaceName=P");
    cli.fails(5, "config apply d -n prod", "belongs to");
    cli.fails(5, "config pull d -n prod", "belongs to");
    cli.exits(1, "config diff d -n prod");
    assert_contains(&cli.ok("config apply d -n prod"), "2 created");
}

#[test]
fn pull_keeps_local_edits() {
    let (_server, cli) = start();
    for name in ["edited", "remote", "removed"] {
        cli.put_config(&format!("{name} -g G"), "1");
    }
    cli.put_config("other -g H", "1");
    cli.ok("config pull d");
    cli.write("d/G/edited", "local");
    cli.put_config("remote -g G", "2");
    cli.ok("config delete removed -g G");
    // Running `diff` must not make the next pull treat the server's change as a local edit.
    cli.exits(1, "config diff d");
    assert_contains(&cli.ok("config pull d -g G"), "keep G/edited (edited locally)");
    let files = || ["edited", "remote"].map(|name| cli.read(&format!("d/G/{name}")));
    assert_eq!((files(), cli.read("d/G/removed")), (["local".into(), "2".into()], "1".into()));
    cli.put_config("other -g H", "2");
    cli.ok("config pull d --prune");
    assert_eq!((cli.path("d/G/removed").exists(), cli.read("d/H/other")), (false, "2".into()));

    cli.put_config("edited -g G", "3");
    cli.put_config("remote -g G", "3");
    cli.fails(5, "config pull d", "G/edited: changed both locally and on the server");
    assert_eq!(files(), ["local", "2"]);
    cli.write("fresh/G/edited", "local");
    cli.fails(5, "config pull fresh", "never pulled");
    cli.ok("config pull d --force");
    assert_eq!(files(), ["3", "3"]);
}

#[test]
fn prune_refuses_to_wipe_a_namespace() {
    let (_server, cli) = start();
    for name in ["a", "b", "c", "d"] {
        cli.write(&format!("d/G/{name}"), "1");
    }
    cli.ok("config apply d");
    fs::create_dir(cli.path("empty")).unwrap();
    cli.fails(2, "config apply empty --prune --force --max-deletions 9", "no config files");
    cli.fails(2, "config apply d/G --prune --force", "no config files");
    cli.fails(2, "config apply absent --prune", "does not exist");
    cli.write("wrong/src/main", "1");
    assert_contains(&cli.ok("config apply wrong --prune --force --dry-run"), "0 deleted");
    let source = cli.json("config diff d")["source"].take();
    let wrong = format!("config apply wrong --prune --force --source {}", source.as_str().unwrap());
    cli.fails(2, &wrong, "would delete 4 of 4");

    fs::remove_file(cli.path("d/G/a")).unwrap();
    cli.ok("config apply d");
    cli.ok("config apply d --prune --dry-run");
    assert_eq!(config_count(&cli), 4);
    cli.put_config("new -g H", "1");
    cli.ok("config diff d");
    assert_contains(&cli.ok("config apply d --prune"), "delete G/a");
    fs::remove_file(cli.path("d/G/b")).unwrap();
    fs::remove_file(cli.path("d/G/c")).unwrap();
    cli.fails(2, "config apply d --prune -g G", "would delete 2 of 3");
    cli.ok("config apply d --prune -g G --max-deletions 2");
    assert_eq!(config_count(&cli), 2);
}

#[test]
fn one_invalid_file_prevents_all_writes() {
    let (_server, cli) = start();
    cli.write("d/G/a", "valid");
    for (name, content, message) in [
        ("z.yaml", &b"a: [1"[..], "G/z.yaml: invalid yaml"),
        ("z", b"\xc4\xe3", "G/z: line 1 is not UTF-8"),
        ("z", b"", "empty"),
        ("z z", b"1", "invalid name"),
        ("z%2Fz", b"1", "the data ID has an illegal character"),
        ("A", b"1", "differ only in case"),
        ("cipher-aes-z", b"1", "encrypted"),
        ("z/nested", b"1", "expected a regular file"),
    ] {
        let path = format!("d/G/{name}");
        cli.write(&path, content);
        cli.fails(2, "config apply d", message);
        fs::remove_file(cli.path(&path)).unwrap();
    }
    fs::remove_dir(cli.path("d/G/z")).unwrap();
    let lock = fs::File::open(cli.path("d")).unwrap();
    lock.lock().unwrap();
    cli.fails(2, "config apply d", "in use");
    lock.unlock().unwrap();
    cli.write("d/.nacre/state.json", "{");
    cli.fails(2, "config apply d", "state.json");
    assert_eq!(config_count(&cli), 0);
}

#[test]
fn pull_and_apply_never_escape_the_directory() {
    let (_server, cli) = start();
    for name in [".. -g ..", "config -g .git", "state.json -g .nacre", "a -g G"] {
        cli.put_config(name, "1");
    }
    cli.ok("config pull top/d");
    for path in ["%2E./%2E.", "%2Egit/config", "%2Enacre/state.json"] {
        assert_eq!(cli.read(&format!("top/d/{path}")), "1");
    }
    assert_eq!(fs::read_dir(cli.path("top")).unwrap().count(), 1);
    assert_eq!(cli.ok("config diff top/d --prune"), "");

    cli.write("outside/a", "private");
    for (index, (link, target)) in
        [("G", ""), ("G/a", "a"), (".nacre", ""), (".nacre/state.json", "a")].iter().enumerate()
    {
        let link = cli.path(&format!("{index}/{link}"));
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        symlink(cli.path("outside").join(target), link).unwrap();
        for command in ["pull", "apply"] {
            cli.fails(2, &format!("config {command} {index} --force"), "symbolic link");
        }
    }
    fs::create_dir_all(cli.path("temporary/G")).unwrap();
    symlink(cli.path("outside/a"), cli.path("temporary/G/.nacre-tmp")).unwrap();
    cli.ok("config pull temporary");
    assert_eq!(fs::read_dir(cli.path("outside")).unwrap().count(), 1);
    assert_eq!((cli.read("outside/a"), cli.get_config("a -g G")), ("private".into(), "1".into()));

    cli.put_config("b -g g", "1");
    cli.put_config(&format!("{} -g L", "x".repeat(256)), "1");
    cli.fails(2, "config pull new", "G and g differ only in case");
    cli.fails(2, "config pull new -g L", "255 bytes");
    assert!(!cli.path("new").exists());
}

#[test]
fn an_apply_that_was_killed_can_be_rerun() {
    let (_server, cli) = start();
    cli.write("d/G/a", "1");
    cli.ok("config apply d");
    let state = cli.read("d/.nacre/state.json");
    cli.write("d/G/a", "2");
    cli.ok("config apply d");
    // Restore the old state file, as if the command had been killed before saving its state.
    cli.write("d/.nacre/state.json", state);
    assert_contains(&cli.ok("config apply d"), "0 updated, 0 deleted, 1 unchanged");
    cli.write("d/G/a", "3");
    assert_contains(&cli.ok("config apply d"), "1 updated");
}

#[test]
fn diff_masks_private_keys() {
    let certificates = nacre_testkit::certificates::Certificates::generate();
    let key = fs::read_to_string(certificates.path("server-key")).unwrap();
    let (_server, cli) = start();
    cli.write("d/G/key.pem", format!("before\n{key}"));

    for command in ["config diff d", "config diff d --json"] {
        let diff = cli.exits(1, command);
        assert_contains(&diff.stdout, "+before");
        assert_contains(&diff.stderr, "--show-secrets");
        assert!(key.lines().all(|line| !diff.stdout.contains(line)), "{}", diff.stdout);
    }

    let shown = cli.exits(1, "config diff d --show-secrets").stdout;
    assert!(key.lines().all(|line| shown.contains(line)));
}
