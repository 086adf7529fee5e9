//! A file that only reserves disk space. If the disk is completely full, the node deletes it at
//! startup to make room for the writes that startup needs.

use super::DIRECTORY_MODE;
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

const FILE_NAME: &str = "ballast";

/// Large enough for a Raft vote, a log entry and a checkpoint of a few configs.
const FILE_BYTES: u64 = 4 << 20;

/// The ballast file is created only if at least this many bytes of disk space are free.
const FREE_BYTES_MIN: u64 = 8 * FILE_BYTES;

/// Deletes the ballast file if the disk is full, or creates it if there is plenty of space. Called
/// before the store is opened, under the data directory's lock. On a file system that cannot
/// preallocate there is no ballast file.
pub fn create_or_release_ballast(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(dir)?;
    let system = statvfs(dir)?;
    let free = system.f_bavail.saturating_mul(system.f_frsize);
    let path = dir.join(FILE_NAME);
    let exists = path.try_exists()?;
    if exists && free < FILE_BYTES {
        return fs::remove_file(path);
    }
    if !exists && free >= FREE_BYTES_MIN {
        let file = File::create(&path)?;
        if fallocate(&file, FallocateFlags::empty(), 0, FILE_BYTES).is_err() {
            return fs::remove_file(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballast_file_is_created_idempotently() {
        let dir = std::env::temp_dir().join(format!("nacre-ballast-{}", std::process::id()));
        create_or_release_ballast(&dir).unwrap();
        let size = || fs::metadata(dir.join(FILE_NAME)).map(|file| file.len()).ok();
        let system = statvfs(&dir).unwrap();
        let has_space = system.f_bavail.saturating_mul(system.f_frsize) > 2 * FREE_BYTES_MIN;
        if has_space && let Some(size) = size() {
            assert_eq!(size, FILE_BYTES);
        }
        create_or_release_ballast(&dir).unwrap();
        fs::remove_dir_all(&dir).unwrap();
    }
}
