//! A pipeline that is rerun for an older version does not revert later applies.

use crate::cli::support::{Cli, assert_contains, start};
use nacre_testkit::tool::run_ok;
use std::fs;
use std::process::Command;

const APPLY: &str = "config apply ci/d --prune --source s";

fn run_git(cli: &Cli, line: &str) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=ci", "-c", "user.email=ci@example.com"]).args(line.split(' '));
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(cli.path(""));
    // Give all commits the same timestamp, so that it cannot be used to order them.
    run_ok(git.env("GIT_COMMITTER_DATE", "2020-01-01T00:00:00Z"));
}

/// Commits `files`, as configs of group `G`, on a new git branch.
fn commit(cli: &Cli, branch: &str, files: &[(&str, &str)]) {
    run_git(cli, &format!("-C repo checkout -b {branch}"));
    files.iter().for_each(|(name, content)| cli.write(&format!("repo/d/G/{name}"), content));
    run_git(cli, "-C repo add .");
    run_git(cli, &format!("-C repo commit --allow-empty -m {branch}"));
}

fn clone_branch(cli: &Cli, branch: &str, depth: u32) {
    if cli.path("ci").exists() {
        fs::remove_dir_all(cli.path("ci")).unwrap();
    }
    let url = format!("file://{}", cli.path("repo").display());
    run_git(cli, &format!("clone --depth={depth} --branch {branch} {url} ci"));
}

fn create_repository(cli: &Cli) {
    run_git(cli, "init repo");
    commit(cli, "first", &[("a", "1"), ("same", "1")]);
    commit(cli, "second", &[("a", "2"), ("b", "2")]);
    run_git(cli, "-C repo checkout -b reverted");
    run_git(cli, "-C repo revert --no-edit HEAD");
}

#[test]
fn apply_rejects_older_commit_but_accepts_revert() {
    let (_server, cli) = start();
    create_repository(&cli);
    let without_git = cli.env("PATH", "/nonexistent");
    for (name, cli_of_job, depth) in
        [("full", &cli, 9), ("shallow", &cli, 1), ("bare", &without_git, 1)]
    {
        cli.ok(&format!("namespace create {name}"));
        let pipeline = |code, branch, flags: &str| {
            clone_branch(&cli, branch, depth);
            cli_of_job.exits(code, &format!("{APPLY} -n {name}{flags}"))
        };
        pipeline(0, "first", "");
        pipeline(0, "second", "");
        let message = pipeline(5, "first", "").stderr;
        assert_contains(&message, "G/a: this source has applied a newer commit");
        assert_contains(&message, "G/b: this source has applied a newer commit");
        assert_contains(&pipeline(0, "reverted", "").stdout, "1 updated, 1 deleted");
        // This apply is a no-op, and must not make the second commit appear to be the newest.
        pipeline(0, "first", "");
        pipeline(5, "second", " --dry-run");
        assert_contains(&pipeline(0, "second", " --force").stdout, "1 created, 1 updated");
    }
}

#[test]
fn apply_rejects_a_commit_older_than_or_diverged_from_the_last_applied_one() {
    let (_server, cli) = start();
    create_repository(&cli);
    clone_branch(&cli, "second", 1);
    cli.ok(APPLY);
    // Check out an older commit in the same workspace, which keeps its state file.
    run_git(&cli, "-C ci fetch --depth=1 origin first");
    run_git(&cli, "-C ci checkout FETCH_HEAD");
    cli.fails(1, "config diff ci/d --source s", "has applied a newer commit");
    cli.fails(5, APPLY, "has applied a newer commit");

    run_git(&cli, "-C repo checkout first");
    commit(&cli, "other", &[("a", "3")]);
    clone_branch(&cli, "other", 9);
    cli.fails(5, APPLY, "a commit that the checkout lacks");
    // A squash merge contains the applied files, so it counts as a successor of the applied commit.
    commit(&cli, "squashed", &[("a", "2"), ("b", "2")]);
    commit(&cli, "next", &[("a", "4")]);
    for branch in ["squashed", "next"] {
        clone_branch(&cli, branch, 9);
        cli.ok(APPLY);
    }
    assert_eq!(cli.get_config("a -g G"), "4");
}

#[test]
fn apply_without_git_history_rejects_files_that_a_later_apply_superseded() {
    let (_server, cli) = start();
    cli.put_config("a -g G", "1");
    let pipeline = |code, names: &str, flags: &str| {
        if cli.path("ci").exists() {
            fs::remove_dir_all(cli.path("ci")).unwrap();
        }
        // Create an empty repository, so that git does not use one around the test directory.
        run_git(&cli, "init ci");
        names.split(' ').for_each(|name| cli.write(&format!("ci/d/G/{name}"), "1"));
        cli.exits(code, &format!("{APPLY}{flags}"))
    };
    pipeline(0, "a", "");
    pipeline(0, "a b", "");
    assert_contains(&pipeline(5, "a", "").stderr, "G/b: this source has applied these files");
    assert_contains(&pipeline(0, "a", " --revision 3").stdout, "1 deleted");
    pipeline(5, "a b", "");
    pipeline(0, "a b", " --revision 4");
    pipeline(5, "a", " --revision 3");
    // The working copy that made the latest apply may go back to files that were applied before.
    pipeline(0, "a b", "");
    fs::remove_file(cli.path("ci/d/G/b")).unwrap();
    assert_contains(&cli.ok(APPLY), "1 deleted");
    cli.write("ci/d/G/b", "1");
    assert_contains(&cli.ok(APPLY), "1 created");
}
