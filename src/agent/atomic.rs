//! Atomic replacement of files. All functions block.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

const CANDIDATE: &str = ".nacre-new-";
const CANDIDATE_DIGITS: usize = 8;
const DEFAULT_MODE: u32 = 0o640;

/// What is not specified is copied from the replaced file.
#[derive(Debug, Clone, Copy)]
pub struct Attributes {
    pub mode: Option<u32>,
    pub owner: Option<(u32, u32)>,
}

/// A complete, synced file next to its target. Removed when dropped, unless it was committed.
pub struct Candidate {
    path: PathBuf,
    target: PathBuf,
}

/// A hidden file next to `target` with the same extension, which wildcards do not match.
pub fn sibling(target: &Path, prefix: &str) -> PathBuf {
    let mut name = OsString::from(prefix);
    name.push(target.file_name().unwrap_or_default());
    target.with_file_name(name)
}

/// Follows symbolic links, also to a missing file, so that the file is replaced and not the link.
pub fn resolve(path: &Path) -> io::Result<PathBuf> {
    match fs::canonicalize(path) {
        // A loop of links is another error, so the recursion ends.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let path = std::path::absolute(path)?;
            match (fs::read_link(&path), path.file_name()) {
                (Ok(target), _) => resolve(&directory(&path).join(target)),
                (_, Some(name)) => Ok(resolve(directory(&path))?.join(name)),
                _ => Ok(path),
            }
        }
        result => result,
    }
}

fn directory(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

impl Candidate {
    /// Returns `None` if the target already has this content and these attributes.
    pub fn write(target: &Path, content: &[u8], wanted: Attributes) -> io::Result<Option<Self>> {
        let target = resolve(target)?;
        let old = fs::metadata(&target).ok();
        if old.as_ref().is_some_and(|old| !old.is_file()) {
            return Err(io::Error::other("the path is not a regular file"));
        }
        let old_mode = old.as_ref().map(|old| old.mode() & 0o777);
        let old_owner = old.as_ref().map(|old| (old.uid(), old.gid()));
        let (mode, owner) = (wanted.mode.or(old_mode), wanted.owner.or(old_owner));
        if (mode, owner) == (old_mode, old_owner)
            && old.is_some_and(|old| old.len() == content.len() as u64)
            && fs::read(&target).is_ok_and(|old| old == content)
        {
            return Ok(None);
        }
        fs::create_dir_all(directory(&target))?;
        let prefix = format!("{CANDIDATE}{:0CANDIDATE_DIGITS$x}.", rand::random::<u32>());
        let path = sibling(&target, &prefix);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        let candidate = Self { path, target };
        file.write_all(content)?;
        if let Some((user, group)) = owner {
            // Only root may keep another user as the owner, but a member may keep the group.
            match fchown(&file, Some(user), Some(group)) {
                Err(_) if wanted.owner.is_none() => drop(fchown(&file, None, Some(group))),
                result => result?,
            }
        }
        file.set_permissions(Permissions::from_mode(mode.unwrap_or(DEFAULT_MODE)))?;
        file.sync_all()?;
        Ok(Some(candidate))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces the target. Returns the directory, whose sync makes the replacement durable.
    pub fn commit(self) -> io::Result<File> {
        let directory = File::open(directory(&self.target))?;
        fs::rename(&self.path, &self.target).map_err(|error| match error.kind() {
            io::ErrorKind::ResourceBusy => {
                io::Error::other("the file is a mount point; mount its directory instead")
            }
            _ => error,
        })?;
        Ok(directory)
    }
}

impl Drop for Candidate {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Removes the candidates for `target` that a killed agent has left.
pub fn remove_leftovers(target: &Path) {
    let Ok(target) = resolve(target) else { return };
    let name = target.file_name().unwrap_or_default().as_encoded_bytes();
    for entry in fs::read_dir(directory(&target)).into_iter().flatten().flatten() {
        let other = entry.file_name();
        let rest = other.as_encoded_bytes().strip_prefix(CANDIDATE.as_bytes());
        if rest.and_then(|rest| rest.get(CANDIDATE_DIGITS + 1..)) == Some(name) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Runs disk I/O on another thread, so that a slow disk does not delay checks and lease renewals.
pub async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
