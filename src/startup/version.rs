//! Build information: the version, the commit, and the file formats that this binary writes.

use nacre_storage::raft::store::{log_file, redb_file};
use std::fmt;
use std::sync::LazyLock;

/// The Git commit of a release build; `unknown` for other builds or without Git history.
pub const BUILD: &str = env!("COMMIT_BUILT");

/// The formats of the store's two files. An older binary rejects a newer format.
#[derive(Debug, Clone, Copy)]
pub struct StoreFormats;

impl fmt::Display for StoreFormats {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "log format {}, ", log_file::FORMAT_VERSION)?;
        write!(out, "state format {}", redb_file::FORMAT_VERSION)
    }
}

/// Returns the text that `--version` prints after the command's name. `-V` prints only the version.
pub fn long_version() -> &'static str {
    static LONG_VERSION: LazyLock<String> = LazyLock::new(|| {
        format!("{}\nbuild: {BUILD}\nstore: {StoreFormats}", env!("CARGO_PKG_VERSION"))
    });
    &LONG_VERSION
}
