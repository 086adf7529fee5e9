//! The schedule of backups across restarts.

use nacre_admin::commands::backup::{MANIFEST, Manifest};
use nacre_testkit::backups::{HOUR_S, SUCCESS_METRIC, list_backups, start_with_backups};
use nacre_testkit::http::metric;
use nacre_testkit::server::Server;
use nacre_testkit::tool::scratch_dir;
use nacre_testkit::wait::until;
use std::fs;
use std::path::Path;

const LAST_SUCCESS: &str = "nacre_backup_last_success_timestamp_seconds";

fn until_metric(server: &Server, series: &str, min: f64) {
    until(series, || metric(server, series) >= Some(min));
}

#[test]
fn restarts_neither_repeat_nor_postpone_a_backup() {
    let backups = scratch_dir("restarts");
    let mut server = start_with_backups(backups.path(), HOUR_S, &[]);
    until_metric(&server, SUCCESS_METRIC, 1.0);
    let (first, created_s) =
        (list_backups(backups.path()), metric(&server, LAST_SUCCESS).expect("a time"));
    for _ in 0..2 {
        server.kill_and_restart();
        until_metric(&server, LAST_SUCCESS, created_s);
    }
    server.terminate();
    assert_eq!(list_backups(backups.path()), first);

    // Downtime counts toward the interval, so a backup is due immediately after this restart.
    let interval = format!("nacre.backup.interval-seconds={}", HOUR_S / 2);
    backdate_backup(&first[0], u64::from(HOUR_S) * 3 / 4);
    server.add_arguments(&["-D", &interval]);
    server.start_again();
    until_metric(&server, SUCCESS_METRIC, 1.0);
    assert_eq!(metric(&server, "nacre_backup_retained"), Some(2.0));
}

/// Rewrites a backup as if the schedule had made it `seconds` earlier.
fn backdate_backup(backup: &Path, seconds: u64) {
    let file = backup.join(MANIFEST);
    let mut manifest = Manifest::parse(&fs::read_to_string(&file).unwrap()).unwrap();
    manifest.made_ms -= seconds * 1_000;
    fs::write(file, manifest.to_file_text().unwrap()).unwrap();
    let time = nacre_transport::http1::date::iso_date(manifest.made_ms).replace(['-', ':'], "");
    fs::rename(backup, backup.with_file_name(format!("00000001-{}Z", &time[..15]))).unwrap();
}
