//! Backups of members whose state may be stale.

use nacre_testkit::server::Directory;
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{Testbed, wait_for, wait_until};
use serde_json::Value;

const EXIT_STALE: i32 = 7;

/// Runs `nacre backup`. Returns its exit code and whether the manifest is marked stale.
fn back_up(bed: &Testbed, node: usize, name: &str) -> (Option<i32>, bool) {
    let target = bed.path_in_home(name).display().to_string();
    let output = bed[node].command(&["backup", &target, "--json"]).output().expect("run nacre");
    let manifest: Value = serde_json::from_slice(&output.stdout).expect("a manifest");
    (output.status.code(), manifest["stale"].is_string())
}

#[test]
fn a_partitioned_or_stopped_member_marks_its_backups_as_stale() {
    let backups = Directory::new("stale-backups");
    let directory = format!("nacre.backup.directory={}", backups.path().display());
    let settings = [&*directory, "nacre.backup.interval-seconds=1", "nacre.backup.keep=1"];
    let (mut bed, [leader, isolated, other]) = Testbed::start_cluster(&settings);
    let endpoint = bed[isolated].endpoint().clone();
    let wait_metric = |name: &str, condition: fn(f64) -> bool| {
        wait_until(name, || endpoint.metric(name).is_some_and(condition));
    };
    assert_eq!(back_up(&bed, isolated, "current"), (Some(0), false));
    wait_metric("nacre_backup_last_success_timestamp_seconds", |time| time > 0.0);

    bed.network.set_links(&[isolated], &[leader, other], Link::CUT);
    // The backup is marked stale even before the node has noticed the partition.
    assert_eq!(back_up(&bed, isolated, "partitioned"), (Some(EXIT_STALE), true));
    wait_metric("nacre_backup_stale", |stale| stale == 1.0);
    assert_eq!(endpoint.metric("nacre_backup_retained"), Some(2.0), "the fresh backup is kept");
    wait_for("the alert", || {
        let alert = bed[isolated].status().json["alerts"]["backup"].to_string();
        alert.contains("may be stale").then_some(()).ok_or(alert)
    });

    bed.network.heal();
    wait_metric("nacre_backup_stale", |stale| stale == 0.0);
    bed[isolated].kill();
    assert_eq!(back_up(&bed, isolated, "stopped"), (Some(0), true));
}
