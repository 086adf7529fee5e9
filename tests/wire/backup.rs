//! A backup is a consistent snapshot of a running node. Restoring it creates a new node.

use crate::wire::config::query_content;
use crate::wire::support::*;
use nacre_testkit::paths::repository;
use nacre_testkit::server::{Directory, Server};
use nacre_testkit::tool::*;
use nacre_testkit::wait::{until, until_some};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Concurrent writers. Each publishes numbered configs and records its last number in a config.
const WRITERS: usize = 3;

fn content_for(writer: usize, number: usize) -> String {
    format!("{writer}-{number}-{}", "x".repeat(500))
}

/// Publishes numbered configs until `stop` is set; `done` counts the acknowledged ones.
fn run_writer(server: &Server, writer: usize, done: &AtomicUsize, stop: &AtomicBool) {
    let client = config_client(server);
    for number in 0.. {
        if stop.load(Ordering::SeqCst) {
            return;
        }
        publish_config(&client, &format!("w{writer}-{number}"), &content_for(writer, number));
        publish_config(&client, &format!("last-{writer}"), &number.to_string());
        done.store(number + 1, Ordering::SeqCst);
    }
}

#[test]
fn backup_under_load_is_a_consistent_snapshot() {
    let server = Server::start();
    let scratch = scratch_dir("backup");
    let backup = scratch.path().join("backup");
    fs::create_dir(&backup).expect("create an empty target directory");
    let done: [AtomicUsize; WRITERS] = Default::default();
    let stop = AtomicBool::new(false);
    let before = std::thread::scope(|scope| {
        for (writer, done) in done.iter().enumerate() {
            let (server, stop) = (&server, &stop);
            scope.spawn(move || run_writer(server, writer, done, stop));
        }
        until("20 writes per writer", || done.iter().all(|done| done.load(Ordering::SeqCst) >= 20));
        let before = done.each_ref().map(|done| done.load(Ordering::SeqCst));
        let output = run_tool(&data_dir(&server), &["backup", backup.to_str().expect("text")]);
        let after = done.each_ref().map(|done| done.load(Ordering::SeqCst));
        until("writes after the backup", || {
            done.iter().zip(after).all(|(done, after)| done.load(Ordering::SeqCst) > after)
        });
        stop.store(true, Ordering::SeqCst);
        assert!(output.expect_ok().contains("everything up to log entry"));
        before
    });
    let home = Directory::new("restored");
    restore(&backup, &home.path().join("data")).expect_ok();
    let mut other = Server::start_in(home, &[], &[]);
    let client = config_client(&other);
    for (writer, before) in before.into_iter().enumerate() {
        let restored_count = (0..).take_while(|number| {
            let found = query_content(&client, &format!("w{writer}-{number}"));
            found.inspect(|found| assert_eq!(*found, content_for(writer, *number))).is_some()
        });
        let restored_count = restored_count.count();
        assert!(
            restored_count >= before,
            "writer {writer}: {restored_count} of {before} acknowledged before"
        );
        // A consistent snapshot has no config after a writer's last number. The writer's marker
        // config holds that number, or the previous one if its update was still in progress.
        let last = query_content(&client, &format!("last-{writer}")).expect("the marker config");
        let last: usize = last.parse().expect("a number");
        assert!(
            last + 1 == restored_count || last + 2 == restored_count,
            "writer {writer}: {last} of {restored_count}"
        );
        for number in restored_count + 1..restored_count + 50 {
            assert_eq!(query_content(&client, &format!("w{writer}-{number}")), None);
        }
    }
    // The restored node has new node and cluster IDs, and writes to it are durable.
    let ids = |server: &Server| {
        let store = run_tool(&data_dir(server), &["inspect", "--json"]).json();
        (store["node"].clone(), store["cluster"].clone())
    };
    let (node, cluster) = ids(&server);
    assert!(ids(&other).0 != node && ids(&other).1 != cluster);
    publish_config(&client, "new", "of the new node");
    other.kill_and_restart();
    assert_eq!(query_content(&config_client(&other), "new").as_deref(), Some("of the new node"));
}

fn restore(backup: &Path, data: &Path) -> ToolOutput {
    run_tool(data, &["restore", backup.to_str().expect("text")])
}

#[test]
fn offline_backup_works_and_corruption_is_detected() {
    let mut server = Server::start_with(&["--cores", "0"]);
    let client = config_client(&server);
    for number in 0..30 {
        publish_config(&client, &format!("c{number}"), &number.to_string());
    }
    // After a kill the data is only in the log.
    server.kill();
    let (data, scratch) = (data_dir(&server), scratch_dir("stopped"));
    let read = || ["log.wal", "state.redb"].map(|name| fs::read(data.join("raft").join(name)));
    let files = read().map(Result::unwrap);
    let backup = scratch.path().join("backup");
    let to = backup.to_str().expect("text");
    let manifest = run_tool(&data, &["backup", to, "--json"]).json();
    assert_eq!(manifest["families"]["1"]["records"], 30, "{manifest}");
    assert_eq!(read().map(Result::unwrap), files, "an offline backup must not modify the store");
    assert_eq!(inspect_rows(&data, "configs", &["--name", "c29"]).len(), 1);
    run_tool(&data, &["backup", to]).assert_exit(1, "is not empty");

    let restored = scratch.path().join("restored");
    for name in ["state.nacre", "manifest.json"] {
        let path = backup.join(name);
        let original = fs::read(&path).expect("a file");
        let mut flipped = original.clone();
        flipped[original.len() / 2] ^= 1;
        for wrong in [&flipped[..], &original[..original.len() / 2], b""] {
            fs::write(&path, wrong).expect("written");
            let output = restore(&backup, &restored);
            assert_eq!(output.exit, 1, "{name}: {}", output.text);
            assert!(!restored.join("raft").exists(), "a failed restore must create no store");
        }
        fs::write(&path, original).expect("written");
    }
    restore(scratch.path(), &restored).assert_exit(2, "is not a backup");
    restore(&backup, &data).assert_exit(1, "is not empty");
    // The target may already contain directories that an operator has prepared.
    fs::create_dir_all(restored.join("conf")).expect("a folder");
    fs::create_dir(restored.join("lost+found")).expect("the root of a volume");
    // The target may also contain leftovers of an interrupted restore.
    fs::create_dir_all(restored.join("raft.new")).expect("a folder");
    fs::write(restored.join("raft.new/log.wal"), "half").expect("written");
    restore(&backup, &restored).expect_ok();
    run_tool(&restored, &["verify"]).assert_exit(0, "fine");
    let all: Vec<Value> = inspect_rows(&restored, "configs", &[]);
    assert_eq!(all.len(), 30);
    restore(&backup, &restored).assert_exit(1, "it contains raft");
}

#[test]
fn stale_backup_warns_on_restore_and_stale_flag_is_checksummed() {
    let fixture = repository().join("tests/wire/data/stale-backup");
    let scratch = scratch_dir("stale");
    let [restored, edited] = ["data", "edited"].map(|name| scratch.path().join(name));
    run_tool(&restored, &["verify", fixture.to_str().expect("text")])
        .assert_exit(7, "may be stale");
    run_tool(&fixture, &["verify"]).assert_exit(7, "may be stale");
    restore(&fixture, &restored).assert_exit(0, "may be stale");
    assert_eq!(inspect_rows(&restored, "configs", &[]).len(), 1);

    fs::create_dir(&edited).expect("create the directory");
    fs::copy(fixture.join("state.nacre"), edited.join("state.nacre")).expect("copy the state");
    let manifest = fs::read_to_string(fixture.join("manifest.json")).expect("read the manifest");
    fs::write(edited.join("manifest.json"), manifest.replace("\"stale\"", "\"stall\"")).unwrap();
    run_tool(&edited, &["verify"]).assert_exit(1, "checksum mismatch");
}

#[test]
fn restore_and_recover_as_root_keep_the_directory_owner() {
    use std::os::unix::fs::{MetadataExt, chown, symlink};
    const OWNER: u32 = 65_532;
    if !rustix::process::geteuid().is_root() {
        return nacre_testkit::skip::skipped("only root can change the owner of a file");
    }
    let (server, scratch) = (Server::start(), scratch_dir("owner"));
    let [backup, target, outside] = ["backup", "data", "outside"].map(|it| scratch.path().join(it));
    let backup = backup.to_str().expect("text");
    run_tool(&data_dir(&server), &["backup", backup]).expect_ok();
    fs::create_dir(&target).expect("create the directory");
    fs::write(&outside, "").expect("write the file");
    chown(&target, Some(OWNER), Some(OWNER)).expect("change the owner");
    let owner = |path: &Path| fs::metadata(path).expect("the file exists").uid();
    let assert_owned = || {
        for name in ["nacre.lock", "raft", "raft/state.redb", "raft/log.wal"] {
            assert_eq!(owner(&target.join(name)), OWNER, "{name}");
        }
    };
    run_tool(&target, &["restore", backup]).expect_ok();
    assert_owned();
    symlink(&outside, target.join("raft.link")).expect("create the link");
    run_tool(&target, &["cluster", "recover"]).expect_ok();
    assert_owned();
    assert_eq!(owner(&outside), 0);

    let saved = data_dir(&server).join("instances");
    let empty_size = until_some("the instances file", || fs::metadata(&saved).ok()).len();
    let form = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=1";
    assert_eq!(nacre_testkit::http::request(&server, "POST", form).send().status, 200);
    until("the instance is saved", || fs::metadata(&saved).is_ok_and(|it| it.len() > empty_size));

    fs::remove_file(target.join("raft.link")).expect("remove the link");
    fs::copy(&saved, target.join("instances")).expect("copy the instances");
    for command in [&["restore", "--replace", backup][..], &["cluster", "reset"]] {
        run_tool(&target, command).expect_ok();
        assert_eq!(owner(&target.join("instances")), OWNER, "{command:?}");
    }
}
