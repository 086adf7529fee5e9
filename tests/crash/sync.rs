//! Tests of a failing fsync. Its pages may be lost and a second fsync may falsely succeed, so the
//! server rejects writes until a restart, which recovers from the data on disk.

use crate::crash::configs::{FAILED, WriteResult, connect, metric, until};
use crate::crash::mount::Mount;
use crate::crash::shim;
use crate::crash::store::{PublishedConfigs, assert_still_serves};
use nacre_testkit::server::{Directory, Server};
use std::fs;

const DISK_BYTES: u64 = 64 << 20;

#[test]
fn failed_fsync_rejects_writes_until_a_restart() {
    let home = Directory::new("sync");
    let Some(library) = shim::build_library(home.path(), "sync_fault.c") else { return };
    let fault = home.path().join("fault");
    let fault_path = shim::path_string(&fault);
    let environment = [("LD_PRELOAD", library.as_str()), ("NACRE_SYNC_FAULT", &fault_path)];
    let mut server = Server::start_in(home, &[], &environment);
    let client = connect(server.grpc_address()).expect("connect");
    let mut published = PublishedConfigs::default();
    published.publish_ok(&client, 20);
    fs::write(&fault, "").expect("break fsync");
    // The fsync of this write failed, so its result is unknown.
    assert!(matches!(published.publish_next(&client), WriteResult::Unknown(_)));
    assert_eq!(published.publish_until_rejected(&client, 20), FAILED);
    until("the gauge", || metric(&server, "nacre_store_latched") == 1.0);
    assert_eq!(metric(&server, "nacre_store_read_only"), 0.0);
    assert_still_serves(&server, &published);
    // fsync works again, but the store accepts writes only after a restart.
    fs::remove_file(&fault).expect("repair fsync");
    assert_eq!(published.publish_next(&client), WriteResult::Rejected(FAILED.to_owned()));
    assert_eq!(metric(&server, "nacre_store_latched"), 1.0);
    server.kill_and_restart();
    assert_still_serves(&server, &published);
    let client = connect(server.grpc_address()).expect("connect");
    assert_eq!(published.publish_next(&client), WriteResult::Done);
}

/// After a failed write, the kernel keeps the page cached and marks it clean. If startup trusted
/// the cached page, the log entries after it would be lost at the next power cut.
#[test]
fn restart_does_not_trust_page_cache_after_failed_fsync() {
    let Some(mount) = Mount::ext4_with_failing_blocks(DISK_BYTES) else { return };
    let settings = ["-D", "nacre.store.reserve-bytes=1000000"];
    let mut server = Server::start_in(mount.home_dir(), &settings, &[]);
    let client = connect(server.grpc_address()).expect("connect");
    // Publish small configs, so that the next write goes to the disk blocks that will fail.
    let mut published = PublishedConfigs::with_size(1_000);
    published.publish_ok(&client, 5);
    mount.fail_blocks_after("raft/log.wal");
    assert!(matches!(published.publish_next(&client), WriteResult::Unknown(_)));
    assert_eq!(published.publish_until_rejected(&client, 20), FAILED);
    server.kill();
    mount.restore_blocks();
    server.start_again();
    published.assert_stored(&connect(server.grpc_address()).expect("connect"));
    let client = connect(server.grpc_address()).expect("connect");
    published.publish_ok(&client, 5);
    let after = mount.simulate_power_cut();
    server.kill();
    let server = Server::start_in(after.home_dir(), &settings, &[]);
    published.assert_stored(&connect(server.grpc_address()).expect("connect"));
    drop(server);
}
