//! A file system that the kernel has turned read-only: nothing is written until an operator has
//! repaired it and restarted the server.

use crate::crash::configs::{FAILED, WriteResult, connect, metric, until};
use crate::crash::mount::Mount;
use crate::crash::store::{PublishedConfigs, assert_still_serves};
use nacre_testkit::server::Server;

const DISK_BYTES: u64 = 64 << 20;

#[test]
fn read_only_file_system_rejects_writes_until_repair_and_restart() {
    let Some(mount) = Mount::ext4(DISK_BYTES) else { return };
    let settings = ["-D", "nacre.store.reserve-bytes=1000000"];
    let mut server = Server::start_in(mount.home_dir(), &settings, &[]);
    let client = connect(server.grpc_address()).expect("connect");
    let mut published = PublishedConfigs::default();
    published.publish_ok(&client, 20);
    mount.trigger_fs_error();
    assert_eq!(published.publish_until_rejected(&client, 20), FAILED);
    until("the gauge", || metric(&server, "nacre_store_latched") == 1.0);
    assert_eq!(metric(&server, "nacre_store_read_only"), 0.0);
    assert_still_serves(&server, &published);
    assert_eq!(published.publish_next(&client), WriteResult::Rejected(FAILED.to_owned()));
    server.kill();
    mount.repair_disk();
    server.start_again();
    assert_still_serves(&server, &published);
    let client = connect(server.grpc_address()).expect("connect");
    assert_eq!(published.publish_next(&client), WriteResult::Done);
}
