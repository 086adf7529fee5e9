//! Deleted data gives its disk space back.

use crate::wire::at_rest::MockKms;
use crate::wire::store_files::{content, publish};
use nacre_testkit::http::metric;
use nacre_testkit::server::Server;
use nacre_testkit::tool::{data_dir, scratch_dir};
use nacre_testkit::wait::until;
use std::fs;
use std::os::unix::fs::MetadataExt;

const VERSIONS: usize = 12;

const MIB: u64 = 1 << 20;

fn allocated_bytes(server: &Server) -> u64 {
    fs::metadata(data_dir(server).join("raft/state.redb")).unwrap().blocks() * 512
}

/// Writes history between configs that stay, and restarts the node with a limit that deletes it.
/// Returns the size of the file with the history.
fn write_and_delete_history(server: &mut Server) -> u64 {
    for version in 0..VERSIONS {
        assert!(publish(server, "rules", &format!("{version}{}", "x".repeat(1_000_000))));
        assert!(publish(server, &format!("app-{version}"), &"y".repeat(3_000)));
    }
    server.terminate();
    let before = allocated_bytes(server);
    assert!(before > 10 * MIB, "{before}");

    server.add_arguments(&["-D", "nacre.config.history.max-bytes=1048576"]);
    server.start_again();
    assert!(publish(server, "small", "1"));
    before
}

fn assert_keeps_the_configs(server: &mut Server) {
    server.kill_and_restart();
    for version in 0..VERSIONS {
        assert_eq!(content(server, &format!("app-{version}")), Some("y".repeat(3_000)));
    }

    assert_eq!(metric(&*server, "nacre_store_compactions_total"), Some(0.0), "nothing to gain");
    server.terminate();
    server.run_command(&["verify"]).assert_exit(0, "fine");
}

#[test]
fn running_node_returns_the_space_of_deleted_history() {
    let mut server = Server::start();
    let before = write_and_delete_history(&mut server);

    until("the file shrinks", || allocated_bytes(&server) < before / 2);

    let gauge = |name| metric(&server, name).unwrap() as u64;
    until("the gauge", || gauge("nacre_store_state_allocated_bytes") < before / 2);
    assert!((MIB..before / 2).contains(&gauge("nacre_store_state_used_bytes")));
    assert_keeps_the_configs(&mut server);
}

#[test]
fn encrypted_node_returns_the_space_at_its_next_start() {
    let scratch = scratch_dir("store-space");
    let kms = MockKms::start(scratch.path());
    let mut server = Server::start_with(&["-D", &kms.kms_setting()]);
    let before = write_and_delete_history(&mut server);

    server.terminate();
    server.start_again();

    assert!(allocated_bytes(&server) < before / 2, "{}", allocated_bytes(&server));
    assert_keeps_the_configs(&mut server);
}
