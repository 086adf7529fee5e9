//! `nacre config edit`.

use super::support::{Cli, assert_contains, start};
use nacre_testkit::auth_checks::AuthNode;
use nacre_testkit::server::binary;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

/// A copy whose editor is `script`, which gets the file as `$1`.
fn with_editor(cli: &Cli, script: &str) -> Cli {
    cli.write("editor.sh", script);
    fs::create_dir_all(cli.path("tmp")).unwrap();

    let cli = cli.wrapped(&[]).env("TMPDIR", cli.path("tmp").to_str().unwrap());
    cli.env("EDITOR", "sh editor.sh").env("NACRE", binary().to_str().unwrap())
}

fn kept_directories(cli: &Cli) -> Vec<PathBuf> {
    fs::read_dir(cli.path("tmp")).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Asserts that one private file has `text`, and that `message` names it. Deletes that file.
#[track_caller]
fn assert_kept(cli: &Cli, message: &str, text: &str) {
    let [directory] = &kept_directories(cli)[..] else { panic!("{message}") };
    let file = directory.join("a.yaml");
    assert_eq!(fs::read_to_string(&file).unwrap(), text);
    assert_contains(message, file.to_str().unwrap());

    for path in [directory, &file] {
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o077, 0);
    }
    fs::remove_dir_all(directory).unwrap();
}

#[test]
fn an_edit_is_shown_and_published_and_leaves_no_file() {
    let (_server, cli) = start();
    cli.put_config("a.yaml --description pool", "size: 1\n");

    let output = with_editor(&cli, "echo 'size: 2' > $1").ok("config edit a.yaml -m larger");
    assert_contains(&output, "-size: 1\n+size: 2\n");
    assert_eq!(cli.get_config("a.yaml"), "size: 2\n");
    assert_contains(&cli.ok("config get a.yaml --json"), "pool");

    let history = cli.ok("config history a.yaml");
    assert_contains(&history, "larger");
    assert_contains(&with_editor(&cli, "true").ok("config edit a.yaml"), "unchanged");
    assert_eq!(cli.ok("config history a.yaml"), history);
    assert!(kept_directories(&cli).is_empty());
}

#[test]
fn a_text_that_is_not_published_is_kept() {
    let (_server, cli) = start();
    cli.put_config("a.yaml", "size: 1\n");

    for (code, flags, text, more) in
        [(2, "", "size: [", ""), (2, "", "size: 2", "exit 1"), (0, " --dry-run", "size: 2", "")]
    {
        let editor = with_editor(&cli, &format!("echo '{text}' > $1; {more}"));
        let output = editor.exits(code, &format!("config edit a.yaml{flags}"));
        assert_kept(&cli, &output.stderr, &format!("{text}\n"));
        assert_eq!(cli.get_config("a.yaml"), "size: 1\n");
    }

    let racing = with_editor(&cli, "echo 'size: 2' > $1; \"$NACRE\" config set a.yaml size=3");
    assert_kept(&cli, &racing.exits(5, "config edit a.yaml").stderr, "size: 2\n");
    assert_eq!(cli.get_config("a.yaml"), "size: 3\n");
}

#[test]
fn the_printed_command_publishes_a_kept_text_with_the_same_options() {
    let (_server, cli) = start();
    cli.put_config("a.yaml -g PAY", "size: 1\n");

    let failing = with_editor(&cli, "echo 'size: 2' > $1; exit 1");
    let message = failing.exits(2, "config edit a.yaml -g PAY -m larger").stderr;
    let put = message.lines().find_map(|line| line.trim().strip_prefix("nacre config put "));
    let put = format!("config put {}", put.unwrap());

    cli.ok(&put);
    assert_eq!(cli.get_config("a.yaml -g PAY"), "size: 2\n");
    assert_contains(&cli.ok("config history a.yaml -g PAY"), "larger");

    cli.put_config("a.yaml -g PAY", "size: 3\n");
    cli.exits(5, &put);
}

#[test]
fn the_printed_command_keeps_an_option_with_the_value_edit() {
    let (_server, cli) = start();
    cli.ok("namespace create edit");
    cli.put_config("edit -n edit", "first\n");

    let failing = with_editor(&cli, "echo second > $1; exit 1");
    for typed in [
        "-n edit config edit edit",
        "config --namespace edit edit edit",
        "config -nedit --json edit edit",
    ] {
        let printed = failing.exits(2, typed).stderr;
        assert_contains(&printed, "\n  nacre config put edit -g DEFAULT_GROUP /");
        assert_contains(&printed, "/edit -n edit --server ");
    }
}

#[test]
fn the_recovery_file_of_a_killed_editor_is_kept() {
    let (_server, cli) = start();
    cli.put_config("a.yaml", "size: 1\n");

    let killed = with_editor(&cli, "echo unsaved > $1.swp; kill -9 $$");
    let message = killed.exits(2, "config edit a.yaml").stderr;
    let [directory] = &kept_directories(&cli)[..] else { panic!("{message}") };
    assert_contains(&message, &format!("has left files in {}", directory.display()));
    assert_eq!(fs::read_to_string(directory.join("a.yaml.swp")).unwrap(), "unsaved\n");
}

#[test]
fn a_line_break_that_the_editor_adds_is_not_published() {
    let (_server, cli) = start();
    cli.put_config("switch", "false");

    with_editor(&cli, "echo true > $1").ok("config edit switch");
    assert_eq!(cli.get_config("switch"), "true");
}

#[test]
fn a_policy_needs_a_proposal() {
    let node = AuthNode::start(&[]);
    let admin = Cli::new(&node.server.address()).env("NACRE_TOKEN", &node.admin_token);
    let cli = admin.env("NACRE_TOKEN", &node.create_user("author", "*:*:*", "rw"));
    admin.put_config("a.yaml", "size: 1\n");
    admin.ok("policy set review");

    let editor = with_editor(&cli, "echo 'size: 2' > $1");
    assert_kept(&cli, &editor.exits(4, "config edit a.yaml").stderr, "size: 2\n");

    let preview = editor.exits(0, "config edit a.yaml --propose --dry-run").stderr;
    assert_contains(&preview, "/a.yaml --propose -n public");

    editor.ok("config edit a.yaml --propose");
    assert_contains(&cli.ok("change show 1"), "+size: 2");
    assert_eq!(cli.get_config("a.yaml"), "size: 1\n");
}

#[test]
fn an_invalid_text_can_be_corrected_at_a_terminal() {
    let (_server, cli) = start();
    cli.put_config("a.yaml", "size: 1\n");

    let script = "if grep -q 1 $1; then echo 'size: [' > $1; else sed -i 's/\\[/2/' $1; fi";
    with_editor(&cli, script).at_terminal("y").exits(0, "config edit a.yaml");
    assert_eq!(cli.get_config("a.yaml"), "size: 2\n");
}
