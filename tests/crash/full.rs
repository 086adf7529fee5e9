//! A full disk rejects writes with a message until there is space; everything else keeps working.

use crate::crash::configs::{FULL, WriteResult, connect, metric, publish_sized, until};
use crate::crash::mount::Mount;
use crate::crash::store::{PublishedConfigs, assert_still_serves};
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::server::Server;
use std::fs;

const DISK_BYTES: u64 = 64 << 20;
/// The free space that the ballast (filler) file leaves on the disk by default.
const FREE_BYTES: u64 = 28 << 20;
/// A number of publishes that is sure to fill the free disk space.
const PUBLISHES_MAX: usize = 1_000;

/// Mounts a tmpfs and fills it with a ballast file until only `free_bytes` remain.
fn mount_with_ballast(free_bytes: u64) -> Option<Mount> {
    let mount = Mount::tmpfs(DISK_BYTES)?;
    let ballast = vec![1; (DISK_BYTES - free_bytes) as usize];
    fs::write(mount.data_dir().join("ballast"), ballast).expect("ballast");
    Some(mount)
}

fn remove_ballast(mount: &Mount) {
    fs::remove_file(mount.data_dir().join("ballast")).expect("remove the ballast");
}

fn start_with_reserve(mount: &Mount, reserve_bytes: u64) -> Server {
    let reserve = format!("nacre.store.reserve-bytes={reserve_bytes}");
    Server::start_in(mount.home_dir(), &["-D", &reserve], &[])
}

/// Writes resume once `resume_bytes` are free. The ballast (filler) file leaves less than that, so
/// that space freed by a checkpoint cannot end the rejections early.
fn assert_rejects_until_space_is_freed(reserve_bytes: u64, resume_bytes: u64) {
    let Some(mount) = mount_with_ballast(resume_bytes - 1) else { return };
    let mut server = start_with_reserve(&mount, reserve_bytes);
    let client = connect(server.grpc_address()).expect("connect");
    let mut published = PublishedConfigs::with_size(50_000);
    assert_eq!(published.publish_until_rejected(&client, PUBLISHES_MAX), FULL);
    assert!(published.acknowledged_count() > 10, "there was some space");
    until("the gauge", || metric(&server, "nacre_store_read_only") == 1.0);
    assert_eq!(metric(&server, "nacre_store_latched"), 0.0);
    assert_still_serves(&server, &published);
    assert_eq!(published.publish_next(&client), WriteResult::Rejected(FULL.to_owned()));
    remove_ballast(&mount);
    until("writes come back", || published.publish_next(&client) == WriteResult::Done);
    until("the gauge", || metric(&server, "nacre_store_read_only") == 0.0);
    assert_still_serves(&server, &published);
    server.kill_and_restart();
    assert_still_serves(&server, &published);
}

#[test]
fn full_disk_rejects_writes_until_space_is_freed() {
    assert_rejects_until_space_is_freed(0, 8 << 20);
}

#[test]
fn writes_are_rejected_while_free_disk_space_is_below_the_reserve() {
    assert_rejects_until_space_is_freed(24 << 20, 30 << 20);
}

/// The disk stays full across the restart, so startup must not need to write.
#[test]
fn server_restarts_and_serves_reads_on_a_full_disk() {
    let Some(mount) = mount_with_ballast(FREE_BYTES) else { return };
    let mut server = start_with_reserve(&mount, 0);
    let mut published = PublishedConfigs::default();
    let client = connect(server.grpc_address()).expect("connect");
    assert_eq!(published.publish_until_rejected(&client, PUBLISHES_MAX), FULL);
    // Fill the disk to the last byte.
    let _ = fs::write(mount.data_dir().join("more"), vec![1; DISK_BYTES as usize]);
    server.kill_and_restart();
    assert_still_serves(&server, &published);
    remove_ballast(&mount);
    let client = connect(server.grpc_address()).expect("connect");
    until("writes come back", || published.publish_next(&client) == WriteResult::Done);
    assert_still_serves(&server, &published);
}

/// The disk has no space for a second copy of the data when the node starts.
#[test]
fn node_that_history_has_filled_accepts_writes_once_it_is_gone() {
    const RESERVE_BYTES: u64 = 16 << 20;
    let Some(mount) = Mount::tmpfs(DISK_BYTES) else { return };
    let mut server = start_with_reserve(&mount, 0);
    let client = connect(server.grpc_address()).expect("connect");
    let mut published = PublishedConfigs::with_size(3_000);
    for version in 0..50 {
        assert_eq!(publish_sized(&client, "rules", version, 500_000), WriteResult::Done);
        published.publish_ok(&client, 1);
    }
    server.terminate();

    server.add_arguments(&["-D", "nacre.config.history.max-bytes=1048576"]);
    server.start_again();
    published.publish_ok(&connect(server.grpc_address()).expect("connect"), 1);
    server.terminate();
    let _ = fs::write(mount.data_dir().join("more"), vec![1; DISK_BYTES as usize]);

    server.remove_setting("nacre.store.reserve-bytes");
    server.add_arguments(&["-D", &format!("nacre.store.reserve-bytes={RESERVE_BYTES}")]);
    server.start_again();
    published.publish_ok(&connect(server.grpc_address()).expect("connect"), 1);
    assert_still_serves(&server, &published);
}

/// The log's file shrinks only from its end, so it stays large if the newest entries are there.
/// Further versions of `rules`, written after a checkpoint, take its first slots.
fn shrink_log(server: &Server, client: &Client, next_version: u64) {
    const LOG_BYTES_MAX: f64 = 4.5 * (1 << 20) as f64;
    let mut versions = next_version..;
    let mut seen_checkpoints = 0.0;

    until("the log shrinks", || {
        if metric(server, "nacre_store_log_bytes") <= LOG_BYTES_MAX {
            return true;
        }

        let checkpoints = metric(server, "nacre_store_checkpoints_total");
        if checkpoints > seen_checkpoints {
            seen_checkpoints = checkpoints;
            // More than the 1 MiB that the log keeps.
            for version in versions.by_ref().take(3) {
                assert_eq!(publish_sized(client, "rules", version, 500_000), WriteResult::Done);
            }
        }
        false
    });
}

#[test]
fn node_below_its_reserve_applies_a_lower_history_limit_and_recovers() {
    let Some(mount) = Mount::tmpfs(DISK_BYTES) else { return };
    let mut server = start_with_reserve(&mount, 0);
    let client = connect(server.grpc_address()).expect("connect");
    let mut published = PublishedConfigs::with_size(3_000);
    published.publish_ok(&client, 3);
    for version in 0..40 {
        assert_eq!(publish_sized(&client, "rules", version, 500_000), WriteResult::Done);
    }
    shrink_log(&server, &client, 40);
    server.terminate();

    // The history leaves less than this reserve, and frees more than a quarter of it.
    server.remove_setting("nacre.store.reserve-bytes");
    server.add_arguments(&["-D", &format!("nacre.store.reserve-bytes={}", 42 << 20)]);
    server.start_again();
    until("the gauge", || metric(&server, "nacre_store_read_only") == 1.0);
    let client = connect(server.grpc_address()).expect("connect");
    assert_eq!(published.publish_next(&client), WriteResult::Rejected(FULL.to_owned()));
    server.terminate();

    server.add_arguments(&["-D", "nacre.config.history.max-bytes=1048576"]);
    server.start_again();

    let client = connect(server.grpc_address()).expect("connect");
    until("writes come back", || published.publish_next(&client) == WriteResult::Done);
    assert_still_serves(&server, &published);
}

/// An append that fails on a full disk leaves a partial chunk, which must not hide later chunks.
#[test]
fn instances_that_changed_on_a_full_disk_are_saved_when_there_is_space() {
    const SNAPSHOTS: &str = "nacre_instances_file_snapshots_total";
    let Some(mount) = mount_with_ballast(FREE_BYTES) else { return };
    let mut server = start_with_reserve(&mount, 0);
    until("the first snapshot", || metric(&server, SNAPSHOTS) == 1.0);
    let full = fs::write(mount.data_dir().join("more"), vec![1; DISK_BYTES as usize]);
    full.expect_err("the disk is full");
    let provider = Client::connect(server.grpc_address(), Profile::default()).expect("connect");
    let instances: Vec<_> = (1..=500).map(|port| instance("127.0.0.2", port, &[])).collect();
    provider.batch_register(&ServiceName::public("s"), &instances).expect("register");
    let errors = || metric(&server, "nacre_instances_file_errors_total");
    until("the append and a snapshot fail", || errors() >= 2.0);
    until("the partial snapshot is removed", || !mount.data_dir().join("instances.part").exists());
    remove_ballast(&mount);
    until("the next snapshot", || metric(&server, SNAPSHOTS) == 2.0);
    server.kill_and_restart();
    let client = Client::connect(server.grpc_address(), Profile::default()).expect("connect");
    assert_eq!(client.query(&ServiceName::public("s"), "", false).expect("query").hosts.len(), 500);
}
