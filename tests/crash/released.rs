//! Tests loading the data of a released version: a store that was killed with log entries after its
//! last checkpoint, and a file of ephemeral instances. The `data/0.1.0` fixture never changes.

use flate2::read::GzDecoder;
use nacre_testkit::http::{get_text, send, send_ok};
use nacre_testkit::paths::repository;
use nacre_testkit::server::{Directory, Server, binary};
use nacre_testkit::tool::run_ok;
use std::fs::{self, File};
use std::io;
use std::process::Command;

fn unpack_store(version: &str) -> Directory {
    let home = Directory::new("released");
    let store = home.path().join("data/raft");
    fs::create_dir_all(&store).expect("make a data directory");
    let packed = repository().join("tests/crash/data").join(version);
    for name in ["log.wal", "state.redb"] {
        let file = File::open(packed.join(format!("{name}.gz"))).expect("a packed file");
        let mut unpacked = File::create(store.join(name)).expect("make a file");
        io::copy(&mut GzDecoder::new(file), &mut unpacked).expect("unpack");
    }
    home
}

fn run_nacre(home: &Directory, arguments: &[&str]) -> String {
    run_ok(Command::new(binary()).args(arguments).arg("--data").arg(home.path().join("data")))
}

fn assert_response_contains(server: &Server, path: &str, expected: &[&str]) {
    let response = get_text(server.http_port(), path).expect("a response");
    for text in expected {
        assert!(response.contains(text), "{path}: no {text} in {response}");
    }
}

fn assert_fixture_data(server: &Server) {
    // The fixture's persistent instances name other hosts, to which the server must not connect.
    send_ok(server, "PUT", "/nacos/v1/ns/operator/switches?entry=check&value=false");

    for (query, content) in [
        ("dataId=plain", "second"),
        ("dataId=there&tenant=apart", "apart"),
        ("dataId=late", "behind the checkpoint"),
        ("dataId=long", &"l".repeat(30_000)),
    ] {
        let path = format!("/nacos/v1/cs/configs?group=g&{query}");
        assert_eq!(send_ok(server, "GET", &path).text(), content, "{path}");
    }
    assert_eq!(send(server, "GET", "/nacos/v1/cs/configs?group=g&dataId=gone").status, 404);
    assert_response_contains(
        server,
        "/nacos/v1/cs/configs?group=g&dataId=plain&beta=true",
        &["beta", "10.9.9.9"],
    );
    let history = "/nacos/v1/cs/history?search=accurate&dataId=plain&group=g&pageNo=1&pageSize=9";
    assert_response_contains(server, history, &["\"totalCount\":3"]);
    assert_response_contains(server, "/nacos/v1/console/namespaces", &["apart", "of its own"]);
    let kept = "/nacos/v1/ns/instance/list?serviceName=kept";
    assert_response_contains(server, kept, &["10.0.0.1", "10.0.0.2", "\"a\":\"b\""]);
    assert_response_contains(
        server,
        "/nacos/v1/ns/service?serviceName=made",
        &["0.5", "\"k\":\"v\""],
    );
}

#[test]
fn store_written_by_release_0_1_0_is_loaded() {
    let home = unpack_store("0.1.0");
    assert!(run_nacre(&home, &["verify"]).contains("15 entries with 13 commands"));
    let settings = ["-D", "nacre.store.reserve-bytes=0"];
    let mut server = Server::start_in(home.clone(), &settings, &[]);
    assert_fixture_data(&server);
    assert!(run_nacre(&home, &["user", "list"]).contains("reader"));
    assert!(server.terminate().success());
    run_nacre(&home, &["verify"]);
    server.start_again();
    assert_fixture_data(&server);
}

/// The fixture was written by 0.1.0 after it raised the cluster version and ran a state check.
#[test]
fn a_store_of_cluster_version_2_is_loaded() {
    let home = unpack_store("cluster-version-2");
    run_nacre(&home, &["verify"]);
    let server = Server::start_in(home.clone(), &["-D", "nacre.store.reserve-bytes=0"], &[]);
    assert_fixture_data(&server);
}

/// In the fixture, one config comment is in the checkpoint and one only in the log.
#[test]
fn released_store_with_config_comments_is_loaded() {
    let home = unpack_store("cluster-version-3");
    run_nacre(&home, &["verify"]);
    let server = Server::start_in(home, &["-D", "nacre.store.reserve-bytes=0"], &[]);
    let history = "/nacos/v1/cs/history?search=accurate&dataId=d&group=g&pageNo=1&pageSize=9";
    let comments = [r#""comment":"in the checkpoint""#, r#""comment":"in the log""#];
    assert_response_contains(&server, history, &comments);
    assert_response_contains(&server, history, &["\"totalCount\":3"]);
}

/// In the fixture, one config batch is in the checkpoint and another only in the log.
#[test]
fn released_store_with_config_baselines_is_loaded() {
    let home = unpack_store("cluster-version-4");
    run_nacre(&home, &["verify"]);
    let server = Server::start_in(home, &["-D", "nacre.store.reserve-bytes=0"], &[]);
    let sources = [r#""source":"checkpoint""#, r#""source":"log""#];
    assert_response_contains(
        &server,
        "/nacos/v3/console/cs/config/baselines?namespaceId=public",
        &sources,
    );
    assert_response_contains(&server, "/nacos/v1/cs/configs?group=g&dataId=d", &["from log"]);
}

/// A client that subscribes before the providers have re-registered gets their saved instances.
#[test]
fn instances_saved_by_release_0_1_0_are_listed_after_a_restart() {
    let home = Directory::new("released-instances");
    let data = home.path().join("data");
    fs::create_dir_all(&data).expect("make a data directory");
    let fixture = repository().join("tests/crash/data/0.1.0/instances");
    fs::copy(fixture, data.join("instances")).expect("copy the file");
    let server = Server::start_in(home, &[], &[]);
    let list_path = |name: &str| format!("/nacos/v1/ns/instance/list?serviceName={name}");
    assert_response_contains(
        &server,
        &list_path("kept"),
        &["10.0.0.1", "\"port\":80", "\"a\":\"b\"", "\"weight\":2.5"],
    );
    assert_response_contains(&server, &list_path("g@@kept"), &["10.0.0.2", "\"port\":81", "far"]);
}

/// The fixture is a snapshot with the instances of `data/0.1.0`, followed by two registrations and
/// a deregistration.
#[test]
fn an_instances_file_with_appended_changes_is_loaded() {
    assert_instances_file_is_loaded("appended");
}

/// The fixture has the same chunks as `data/appended`. The second and third are compressed.
#[test]
fn an_instances_file_with_compressed_chunks_is_loaded() {
    assert_instances_file_is_loaded("compressed");
}

fn assert_instances_file_is_loaded(fixture: &str) {
    let home = Directory::new("saved-instances");
    let data = home.path().join("data");
    fs::create_dir_all(&data).expect("make a data directory");
    let saved = repository().join("tests/crash/data").join(fixture);
    fs::copy(saved.join("instances"), data.join("instances")).expect("copy the file");
    let server = Server::start_in(home, &[], &[]);
    let list = get_text(server.http_port(), "/nacos/v1/ns/instance/list?serviceName=kept");
    let list = list.expect("a response");
    let listed = ["10.0.0.1", "10.0.0.3", "10.0.0.4"].map(|ip| list.contains(ip));
    assert_eq!(listed, [true, false, true], "{list}");
}
