//! A start on missing, foreign or damaged files changes nothing, and names the remedy.

use crate::wire::at_rest::MockKms;
use nacre_testkit::http::{get_text, request};
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, run_tool, scratch_dir};
use nacre_testkit::wait::{WAIT, until};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const EXIT_DATA: i32 = 5;

/// The content of each regular file, by its path in the data directory.
pub type Contents = BTreeMap<PathBuf, Vec<u8>>;

pub fn read_files(data: &Path) -> Contents {
    let mut contents = Contents::new();
    let mut paths = vec![data.to_owned()];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.is_file() {
            contents.insert(path.strip_prefix(data).unwrap().to_owned(), fs::read(path).unwrap());
        }
    }
    contents
}

pub fn publish(server: &Server, data_id: &str, content: &str) -> bool {
    let form = [("dataId", data_id), ("group", "g"), ("content", content)];
    let response = request(server, "POST", "/nacos/v1/cs/configs").form(&form).try_send();
    response.is_ok_and(|response| response.status == 200)
}

pub fn content(server: &Server, data_id: &str) -> Option<String> {
    get_text(server, &format!("/nacos/v1/cs/configs?dataId={data_id}&group=g"))
}

/// Checks that a node has exited without changing the files in `before`. Returns its error.
#[track_caller]
pub fn assert_refused(server: &mut Server, mut before: Contents) -> String {
    let exit = server.wait_exit(WAIT).and_then(|status| status.code());
    assert_eq!(exit, Some(EXIT_DATA), "{}", server.log_tail());

    let mut after = read_files(&data_dir(server));
    // The lock file has the ID of the last process.
    before.remove(Path::new("nacre.lock"));
    after.remove(Path::new("nacre.lock"));
    let names = before.keys().chain(after.keys());
    let changed: Vec<_> = names.filter(|name| before.get(*name) != after.get(*name)).collect();
    assert!(changed.is_empty(), "{changed:?}");

    server.log().lines().last().unwrap().to_owned()
}

#[track_caller]
pub fn refused_start(server: &mut Server, expected: &str) -> String {
    let before = read_files(&data_dir(server));
    server.respawn();

    let error = assert_refused(server, before);
    assert!(error.contains(expected), "{error}");
    error
}

#[test]
fn start_without_the_data_key_leaves_the_store_readable() {
    let scratch = scratch_dir("store-key");
    let kms = MockKms::start(scratch.path());
    let mut server = Server::start_with(&["-D", &kms.kms_setting()]);
    assert!(publish(&server, "payments", "precious"));
    server.terminate();
    let (key, saved) = (data_dir(&server).join("raft/data.key"), scratch.path().join("saved"));
    fs::rename(&key, &saved).unwrap();

    refused_start(&mut server, "data.key: the file is missing");
    server.remove_setting("nacre.data.kms");
    refused_start(&mut server, "data.key: the file is missing");
    server.run_command(&["verify"]).assert_exit(1, "data.key: the file is missing");

    fs::rename(saved, key).unwrap();
    server.start_again();
    assert_eq!(content(&server, "payments").as_deref(), Some("precious"));
}

#[test]
fn damaged_store_is_not_encrypted_and_an_intact_one_keeps_its_small_files() {
    let scratch = scratch_dir("store-conversion");
    let kms = MockKms::start(scratch.path());
    let mut server = Server::start();
    assert!(publish(&server, "a", "a value that is easy to find"));
    server.terminate();
    let store = data_dir(&server).join("raft");
    let intact = fs::read(store.join("state.redb")).unwrap();
    let damaged: Vec<u8> = intact.iter().enumerate().map(damage_after_header).collect();
    fs::write(store.join("state.redb"), damaged).unwrap();
    fs::write(store.join("roster"), "a:1").unwrap();
    fs::create_dir_all(store.with_extension("pending").join("new")).unwrap();

    refused_start(&mut server, "state.redb");
    server.add_arguments(&["-D", &kms.kms_setting()]);
    refused_start(&mut server, "state.redb");
    assert!(store.with_extension("pending").exists());

    fs::write(store.join("state.redb"), intact).unwrap();
    server.start_again();
    assert!(content(&server, "a").is_some() && store.join("data.key").exists());
    assert_eq!(fs::read(store.join("roster")).unwrap(), b"a:1");
    assert!(!store.with_extension("pending").exists());
}

/// Flips one bit in each page but the first.
fn damage_after_header((offset, byte): (usize, &u8)) -> u8 {
    byte ^ u8::from(offset > 4_096 && offset % 4_096 == 8)
}

#[test]
fn member_without_its_log_is_told_to_rejoin_and_can() {
    let mut nodes = Nodes::start(3);
    let member = &mut nodes.nodes[0];
    until("a write", || publish(member, "a", "1"));
    member.terminate();
    fs::remove_file(data_dir(member).join("raft/log.wal")).unwrap();

    let error = refused_start(member, "nacre cluster reset");
    assert!(error.contains("put it back") && !error.contains("restore"), "{error}");

    member.run_command(&["cluster", "reset"]).expect_ok();
    member.start_again();
    assert_eq!(content(member, "a").as_deref(), Some("1"));
}

#[test]
fn standalone_node_does_not_start_on_an_older_copy_of_its_log() {
    let mut server = Server::start();
    let log = data_dir(&server).join("raft/log.wal");
    let older = fs::read(&log).unwrap();
    assert!(publish(&server, "a", "1"));
    server.terminate();

    fs::write(log, older).unwrap();

    refused_start(&mut server, "log.wal: the log is an older copy");
    let backup = server.home().join("backup");
    server.run_command(&["backup", backup.to_str().unwrap()]).assert_exit(0, "1 config");
}

#[test]
fn complete_log_without_a_checkpoint_can_be_backed_up_and_restored() {
    let mut server = Server::start();
    assert!(publish(&server, "a", "1"));
    server.kill();
    let (data, backup) = (data_dir(&server), server.home().join("backup"));
    fs::remove_file(data.join("raft/state.redb")).unwrap();

    refused_start(&mut server, "`nacre backup` can save the data");

    run_tool(&data, &["backup", backup.to_str().unwrap()]).expect_ok();
    run_tool(&data, &["restore", "--replace", backup.to_str().unwrap()]).expect_ok();
    server.start_again();
    assert_eq!(content(&server, "a").as_deref(), Some("1"));
}

#[test]
fn standalone_node_starts_without_its_store_only_on_request() {
    let mut server = Server::start();
    assert!(publish(&server, "a", "1"));
    server.terminate();
    let data = data_dir(&server);
    fs::remove_dir_all(data.join("raft")).unwrap();

    refused_start(&mut server, "the store is missing");
    assert!(!data.join("raft").exists());

    fs::remove_file(data.join("store.created")).unwrap();
    server.start_again();
    assert!(publish(&server, "b", "2"));
    server.terminate();

    server.run_command(&["cluster", "reset"]).expect_ok();
    server.start_again();
    assert_eq!(content(&server, "b"), None);
}
