//! Stages a file's new content (the candidate) for its validation command. All functions block.
//!
//! The candidate is kept out of the target's directory, where programs such as Traefik load every
//! file, even hidden or nested ones. It has the target's name and sits next to symlinks to the
//! target's siblings, so that a validator recognizes its format and resolves relative includes.

use crate::atomic::{self, FileReplacement};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, symlink};
use std::path::{Path, PathBuf};

/// A private directory that holds a new file for validation. Removed on drop.
pub struct StagingDir {
    directory: PathBuf,
    pub candidate: PathBuf,
}

/// The possible parents of a staging directory; `/dev/shm` is writable under a read-only root.
fn temp_directories() -> impl Iterator<Item = PathBuf> {
    let roots = [std::env::temp_dir(), "/dev/shm".into(), "/var/tmp".into()];
    roots.into_iter().filter_map(|root| fs::canonicalize(root).ok())
}

fn directory_prefix(target: &Path) -> String {
    format!("nacre-validate-{:08x}-", crc32c::crc32c(target.as_os_str().as_encoded_bytes()))
}

impl StagingDir {
    pub fn new(replacement: &FileReplacement) -> io::Result<Self> {
        let (target, source) = (&replacement.target, atomic::parent_dir(&replacement.target));
        let name = format!("{}{:016x}", directory_prefix(target), rand::random::<u64>());
        let directory = temp_directories()
            .filter(|root| !root.starts_with(source) || source.parent().is_none())
            .map(|root| root.join(&name))
            .find(|path| DirBuilder::new().mode(0o700).create(path).is_ok())
            .ok_or_else(|| {
                io::Error::other("no writable directory for the candidate; set TMPDIR")
            })?;
        let name = target.file_name().unwrap_or_default();
        let staging = Self { candidate: directory.join(name), directory };
        replacement.write_to(&File::create_new(&staging.candidate)?, None)?;
        for entry in fs::read_dir(source).into_iter().flatten().flatten() {
            if entry.file_name() != name {
                symlink(entry.path(), staging.directory.join(entry.file_name()))?;
            }
        }
        Ok(staging)
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        // `remove_dir_all` does not follow symlinks, so it cannot delete files outside staging.
        let _ = fs::remove_dir_all(&self.directory);
    }
}

pub fn remove_stale_directories(target: &Path) {
    let Ok(prefix) = atomic::realpath(target).map(|target| directory_prefix(&target)) else {
        return;
    };
    let user = rustix::process::geteuid().as_raw();
    for entry in temp_directories().flat_map(fs::read_dir).flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(prefix.as_bytes())
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == user)
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}
