//! Members whose disks fall below the reserve, or fill up.

use super::availability::ALL;
use nacre_testkit::http::request;
use nacre_testkit::skip::skipped;
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, wait_until};
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

/// A tmpfs of 100 MiB, unmounted on drop.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn mount(path: PathBuf) -> Option<Self> {
        fs::create_dir(&path).expect("create a mount point");
        let arguments = ["-t", "tmpfs", "-o", "size=100m", "nacre-test"];
        let status = Command::new("mount").args(arguments).arg(&path).status();
        status.is_ok_and(|status| status.success()).then(|| Self(path))
    }

    fn fill(&self, free_bytes: u64) {
        let file = File::create(self.0.join("filler")).expect("create the filler");
        let space = rustix::fs::statvfs(&self.0).expect("the free space");
        let bytes = space.f_bavail * space.f_frsize - free_bytes;
        rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes).expect("fill");
    }

    fn free(&self) {
        fs::remove_file(self.0.join("filler")).expect("free the space");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Runs `test` on three nodes, which it gets with the leader first.
fn with_small_disks(test: impl FnOnce(&mut Testbed, &[SmallDisk], [usize; 3])) {
    let mut bed = Testbed::new(3, &[STABLE_LEADER]);
    let mut disks = Vec::new();
    for node in ALL {
        let Some(disk) = SmallDisk::mount(bed.path_in_home(&format!("disk-{node}"))) else {
            return skipped("no permission to mount a tmpfs");
        };
        bed[node].data = disk.0.join("data");
        disks.push(disk);
    }

    let nodes = bed.start_three_nodes();
    test(&mut bed, &disks, nodes);
}

fn fill_below_reserve(bed: &Testbed, disks: &[SmallDisk], node: usize) {
    disks[node].fill(40 << 20);
    wait_until("a read-only store", || bed[node].status().json["store"]["state"] == "read-only");
}

/// Whether a node's console says that writes are rejected for lack of space.
fn has_banner(bed: &Testbed, node: usize) -> bool {
    let alerts =
        request(bed[node].endpoint().http_address(), "GET", "/nacos/v3/console/nacre/alerts");
    alerts.send_ok().data()["writesRejected"][0] == "disk-full"
}

#[test]
fn a_leader_below_its_disk_reserve_steps_down_and_forwards_writes() {
    with_small_disks(|bed, disks, [leader, followers @ ..]| {
        fill_below_reserve(bed, disks, leader);
        bed.wait_leader(&followers);

        let endpoint = bed[leader].endpoint();
        for number in 0..20 {
            let content = format!("{number}{}", "x".repeat(100_000));
            assert_eq!(endpoint.publish("app", &content), Ok(()));
            assert!(endpoint.read_config("app") == Ok(Some(content)));
        }
        assert!(endpoint.is_ready());
        wait_until("no banner", || !has_banner(bed, leader));
        assert!(bed[leader].run(&["status"]).unwrap_err().contains("MiB free; nacre.store"));

        disks[leader].free();
        bed.wait_healthy(&ALL);
        assert_eq!(bed[leader].log().matches("disk space is low").count(), 1);
    });
}

#[test]
fn writes_are_rejected_while_no_member_has_its_reserve() {
    with_small_disks(|bed, disks, [leader, first, second]| {
        [first, second, leader].into_iter().for_each(|node| fill_below_reserve(bed, disks, node));
        for node in ALL {
            let error =
                bed[node].endpoint().with_timeout(DEADLINE).publish("app", "v1").unwrap_err();
            assert!(error.contains("disk"), "{error}");
            wait_until("a banner", || has_banner(bed, node));
            assert!(bed[node].endpoint().is_ready());
        }

        disks[first].free();
        bed.publish(second, "app", "v2");
        bed.wait_content(&ALL, "app", "v2");
    });
}

#[test]
fn a_follower_with_a_full_disk_leaves_service_and_logs_it_once() {
    with_small_disks(|bed, disks, [leader, follower, _]| {
        disks[follower].fill(1 << 20);
        let mut number = 0;
        wait_until("the disk to fill", || {
            number += 1;
            bed.publish(leader, "app", &format!("{number}{}", "x".repeat(100_000)));
            bed[follower].log().contains("the disk is full")
        });
        wait_until("the node to be unready", || !bed[follower].endpoint().is_ready());

        disks[follower].free();
        bed.wait_healthy(&ALL);
        bed.publish(follower, "app", "v2");
        assert_eq!(bed[follower].log().matches("the disk is full").count(), 1);
        for node in ALL {
            assert!(bed[node].terminate().success());
            assert!(!bed[node].log().contains("openraft"), "{}", bed[node].log());
        }
    });
}
