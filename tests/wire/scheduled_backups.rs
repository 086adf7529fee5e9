//! Scheduled backups of a running node, and the runbooks of `docs/disaster-recovery.md`.

use crate::wire::support::*;
use nacre_testkit::backups::*;
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::server::{Server, binary};
use nacre_testkit::tool::*;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const CONFIG: &str = "/nacos/v1/cs/configs?dataId=saved&group=G";
const FAILURE_METRIC: &str = "nacre_backup_runs_total{outcome=\"failure\"}";

/// Waits for `count` further backups. The first of them may have begun before this call.
pub fn wait_for_backups(server: &Server, count: usize) {
    until_metric(server, SUCCESS_METRIC, metric(server, SUCCESS_METRIC) + count as f64);
}

fn publish(server: &Server, content: &str) {
    send_ok(server, "POST", &format!("{CONFIG}&content={content}"));
}

#[test]
fn backups_are_off_by_default() {
    assert!(!metrics(&shared_server()).contains("nacre_backup_"));
}

#[test]
fn old_backups_are_pruned_but_a_wiped_node_keeps_earlier_backups() {
    let backups = scratch_dir("retention");
    let mut server = start_with_backups(backups.path(), 1, &[]);
    publish(&server, "lost");
    wait_for_backups(&server, KEEP_COUNT + 1);
    assert!(metric(&server, "nacre_backup_deleted_total") >= 1.0);
    assert_eq!(metric(&server, "nacre_backup_retained"), KEEP_COUNT as f64);
    server.kill();
    let before = list_backups(backups.path());
    // The kill may have come between a backup and the deletion of the oldest.
    assert!((KEEP_COUNT..=KEEP_COUNT + 1).contains(&before.len()), "{before:?}");

    fs::remove_dir_all(data_dir(&server)).expect("wipe the node");
    server.start_again();
    wait_for_backups(&server, KEEP_COUNT + 1);
    server.kill();
    for (number, backup) in before.iter().rev().take(KEEP_COUNT).enumerate() {
        let target = server.home().join(format!("restored-{number}"));
        run_tool(&target, &["restore", backup.to_str().unwrap()]).expect_ok();
        run_tool(&target, &["inspect", "configs"]).assert_exit(0, "saved");
    }
}

#[test]
fn failed_backup_raises_an_alert_and_deletes_no_old_backup() {
    let backups = scratch_dir("failure");
    let server = start_with_backups(backups.path(), 1, &[]);
    wait_for_backups(&server, KEEP_COUNT);
    let series = list_backups(backups.path())[0].parent().unwrap().to_owned();
    // Hold the lock of the backup series, as another writer would, to make backups fail.
    let lock = fs::File::open(series.join(".lock")).expect("the lock file");
    lock.lock().expect("lock the series");
    let before = list_backups(backups.path());
    until_metric(&server, FAILURE_METRIC, metric(&server, FAILURE_METRIC) + 2.0);
    assert_eq!(metric(&server, "nacre_backup_failing"), 1.0);
    run_tool(&data_dir(&server), &["status"]).assert_exit(1, "scheduled backup: failed to lock");
    publish(&server, "writes-continue");
    assert_eq!(list_backups(backups.path()), before);

    lock.unlock().expect("unlock the series");
    until("the alert clears", || run_tool(&data_dir(&server), &["status"]).exit == 0);
    assert_ne!(list_backups(backups.path()), before);
}

#[test]
fn unusable_backup_directory_is_reported_and_the_node_keeps_serving() {
    let scratch = scratch_dir("unusable");
    let file = scratch.path().join("file");
    fs::write(&file, "").unwrap();
    let server = start_with_backups(&file, HOUR_S, &[]);
    until_metric(&server, "nacre_backup_failing", 1.0);
    run_tool(&data_dir(&server), &["status"]).assert_exit(1, "scheduled backup: failed to create");
    publish(&server, "served");
}

#[test]
fn backup_does_not_consume_the_reserved_disk_space() {
    let backups = scratch_dir("reserve");
    let server = start_with_backups(
        backups.path(),
        HOUR_S,
        &["-D", "nacre.store.reserve-bytes=1125899906842624"],
    );
    until_metric(&server, "nacre_backup_failing", 1.0);
    run_tool(&data_dir(&server), &["status"])
        .assert_exit(1, "shares a file system with the data directory");
    assert_eq!(list_backups(backups.path()), [] as [PathBuf; 0]);
}

/// The shell blocks in a section of `docs/disaster-recovery.md`.
fn runbook_blocks(heading: &str) -> Vec<&'static str> {
    let page = include_str!("../../docs/disaster-recovery.md");
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let blocks = section.split("```sh\n").skip(1);
    blocks.map(|block| block.split_once("```").expect("a closing fence").0).collect()
}

/// Runs a shell block of a runbook with these environment variables. Returns its output.
fn run_shell_block(block: &str, variables: &[(&str, &Path)]) -> String {
    let script = format!("nacre() {{ '{}' \"$@\"; }}\n{block}", binary().display());
    run_ok(Command::new("sh").args(["-euc", &script]).envs(variables.iter().copied()))
}

#[test]
fn the_runbooks_restore_a_scheduled_and_a_manual_backup() {
    let ([manual], [choose, restore, check]) = (
        runbook_blocks("Manual backup").try_into().expect("one block"),
        runbook_blocks("Restore a single node").try_into().expect("three blocks"),
    );
    let backups = scratch_dir("runbook");
    let mut server = start_with_backups(backups.path(), 1, &[]);
    let data = data_dir(&server);
    let variables = [("DATA", data.as_path()), ("BACKUPS", backups.path())];
    fs::create_dir_all(data.join("conf")).unwrap();
    fs::write(data.join("conf/application.properties"), "# mine\n").unwrap();
    publish(&server, "manual");
    run_shell_block(manual, &variables);
    publish(&server, "scheduled");
    wait_for_backups(&server, 2);
    server.terminate();

    let listed = run_shell_block(choose, &variables);
    let (manuals, scheduled): (Vec<_>, Vec<_>) = listed
        .lines()
        .skip(1)
        .filter_map(|row| row.split(' ').next())
        .partition(|line| line.contains("/manual/"));
    for (backup, content) in [(scheduled.last(), "scheduled"), (manuals.last(), "manual")] {
        fs::write(data.join("raft/state.redb"), "damaged").unwrap();
        let backup = [("BACKUP", Path::new(backup.expect(&listed)))];
        let report = run_shell_block(restore, &[&variables[..], &backup].concat());
        let previous = report.lines().find_map(|line| line.strip_prefix("previous data: "));
        let kept = fs::read(Path::new(previous.expect(&report)).join("raft/state.redb"));
        assert_eq!(kept.expect("the damaged store was kept"), b"damaged");
        server.start_again();
        run_shell_block(check, &variables);
        assert_eq!(send(&server, "GET", CONFIG).text(), content);
        assert!(data.join("conf/application.properties").exists());
        server.terminate();
    }
}
