//! A server that makes scheduled backups, and the backups that it has made.

use crate::server::{Server, setting_args};
use std::fs;
use std::path::{Path, PathBuf};

pub const SUCCESS_METRIC: &str = "nacre_backup_runs_total{outcome=\"success\"}";
pub const KEEP_COUNT: usize = 2;
pub const HOUR_S: u32 = 3_600;

pub fn start_with_backups(directory: &Path, interval_s: u32, more: &[&str]) -> Server {
    let settings = [
        format!("nacre.backup.directory={}", directory.display()),
        format!("nacre.backup.interval-seconds={interval_s}"),
        format!("nacre.backup.keep={KEEP_COUNT}"),
    ];
    Server::start_with(&[&setting_args(&settings), more].concat())
}

/// Returns the backups in every series (subdirectory) of `directory`, sorted by path.
pub fn list_backups(directory: &Path) -> Vec<PathBuf> {
    let visible = |directory: &Path| -> Vec<PathBuf> {
        let entries = fs::read_dir(directory).expect("a directory").map(Result::unwrap);
        let entries = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
        entries.map(|entry| entry.path()).collect()
    };
    let mut backups: Vec<_> =
        visible(directory).iter().flat_map(|series| visible(series)).collect();
    backups.sort();
    backups
}
