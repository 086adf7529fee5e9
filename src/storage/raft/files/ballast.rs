//! A file that only reserves disk space. If the disk is completely full, the node deletes it at
//! startup to make room for the writes that startup needs.

use super::DIRECTORY_MODE;
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Its name in the store's directory.
const NAME: &str = "ballast";

/// Its size in bytes: enough for a vote, an entry and a checkpoint of a few configs.
const BYTES: u64 = 4 << 20;

/// The file is created only if at least this many bytes are free.
const TAKEN_FROM_BYTES: u64 = 8 * BYTES;

/// Deletes the ballast file if the disk is full, or creates it if there is plenty of space. Called
/// before the store is opened, under the data directory's lock. On a file system that cannot
/// preallocate there is no ballast file.
///
/// # Errors
/// The directory cannot be created, or its file system does not report its free space.
pub fn settle(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(folder)?;
    let system = statvfs(folder)?;
    let free = system.f_bavail.saturating_mul(system.f_frsize);
    let path = folder.join(NAME);
    let is_there = path.try_exists()?;
    if is_there && free < BYTES {
        return fs::remove_file(path);
    }
    if !is_there && free >= TAKEN_FROM_BYTES {
        let file = File::create(&path)?;
        if fallocate(&file, FallocateFlags::empty(), 0, BYTES).is_err() {
            return fs::remove_file(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_is_taken_once() {
        let folder = std::env::temp_dir().join(format!("nacre-ballast-{}", std::process::id()));
        settle(&folder).unwrap();
        let size = || fs::metadata(folder.join(NAME)).map(|file| file.len()).ok();
        let system = statvfs(&folder).unwrap();
        let is_roomy = system.f_bavail.saturating_mul(system.f_frsize) > 2 * TAKEN_FROM_BYTES;
        if is_roomy && let Some(size) = size() {
            assert_eq!(size, BYTES);
        }
        settle(&folder).unwrap();
        fs::remove_dir_all(&folder).unwrap();
    }
}
