//! Atomic replacement of files. All functions block.

use rustix::fs::{AtFlags, CWD, OFlags, XattrFlags, fremovexattr, fsetxattr, getxattr, linkat};
use rustix::io::Errno;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

const TEMPORARY_PREFIX: &str = ".nacre-new-";
const TEMPORARY_DIGITS: usize = 8;
const SUFFIX: &str = ".tmp";
const DEFAULT_MODE: u32 = 0o640;

const ACL_XATTR: &str = "system.posix_acl_access";
/// The maximum ACL size, which is Linux's size limit for any extended attribute.
const ACL_BYTES_MAX: usize = 64 << 10;

/// The mode and owner of a file. Unset fields are copied from the replaced file.
#[derive(Debug, Clone, Copy)]
pub struct FileAttributes {
    pub mode: Option<u32>,
    pub owner: Option<(u32, u32)>,
}

pub struct FileReplacement {
    pub target: PathBuf,
    content: Vec<u8>,
    requested: FileAttributes,
    old: FileAttributes,
}

/// A fully written and synced temporary file, ready to replace its target file.
pub struct PreparedFile {
    file: File,
    /// The temporary file's name. With `O_TMPFILE`, this is `None` until the commit.
    name: Option<TempPath>,
    target: PathBuf,
}

/// A temporary path next to the target. The file is removed on drop.
struct TempPath(PathBuf);

/// Returns the path of a hidden file next to `target`. It ends in `.tmp`, because some programs
/// load every file with the target's extension, even hidden ones.
pub fn sibling_path(target: &Path, prefix: &str) -> PathBuf {
    let mut name = OsString::from(prefix);
    name.push(target.file_name().unwrap_or_default());
    name.push(SUFFIX);
    target.with_file_name(name)
}

/// Resolves symbolic links, even dangling ones, so that the file is replaced and not the link.
pub fn realpath(path: &Path) -> io::Result<PathBuf> {
    match fs::canonicalize(path) {
        // A symlink loop yields an error other than `NotFound`, so the recursion ends.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let path = std::path::absolute(path)?;
            match (fs::read_link(&path), path.file_name()) {
                (Ok(target), _) => realpath(&parent_dir(&path).join(target)),
                (_, Some(name)) => Ok(realpath(parent_dir(&path))?.join(name)),
                _ => Ok(path),
            }
        }
        result => result,
    }
}

pub fn parent_dir(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

impl FileReplacement {
    /// Plans a file replacement; `None` if `target` already has this content and these attributes.
    pub fn new(
        target: &Path,
        content: Vec<u8>,
        requested: FileAttributes,
    ) -> io::Result<Option<Self>> {
        let target = realpath(target)?;
        let metadata = fs::metadata(&target).ok();
        if metadata.as_ref().is_some_and(|old| !old.is_file()) {
            return Err(io::Error::other("the path is not a regular file"));
        }
        let old = FileAttributes {
            mode: metadata.as_ref().map(|old| old.mode() & 0o777),
            owner: metadata.as_ref().map(|old| (old.uid(), old.gid())),
        };
        let is_equal = (requested.mode.or(old.mode), requested.owner.or(old.owner))
            == (old.mode, old.owner)
            && metadata.is_some_and(|old| old.len() == content.len() as u64)
            && fs::read(&target).is_ok_and(|old| old == content);
        Ok((!is_equal).then_some(Self { target, content, requested, old }))
    }

    pub fn prepare(&self) -> io::Result<PreparedFile> {
        let (target, directory) = (self.target.clone(), parent_dir(&self.target));
        fs::create_dir_all(directory)?;
        let mut options = File::options();
        options.write(true).mode(0o600);
        let unnamed = options.clone().custom_flags(OFlags::TMPFILE.bits() as i32).open(directory);
        let (file, name) = match unnamed.ok().filter(|file| descriptor_path(file).exists()) {
            Some(file) => (file, None),
            None => {
                let path = temporary_path(&target);
                (options.create_new(true).open(&path)?, Some(TempPath(path)))
            }
        };
        self.write_to(&file, Some(&target))?;
        file.sync_all()?;
        Ok(PreparedFile { file, name, target })
    }

    /// Writes the content to `file`, sets its owner and mode, and copies the ACL of `acl_source`.
    pub fn write_to(&self, mut file: &File, acl_source: Option<&Path>) -> io::Result<()> {
        file.write_all(&self.content)?;
        if let Some((user, group)) = self.requested.owner.or(self.old.owner) {
            // Only root may give the file to another user; otherwise try to keep just the group.
            match fchown(file, Some(user), Some(group)) {
                Err(_) if self.requested.owner.is_none() => drop(fchown(file, None, Some(group))),
                result => result?,
            }
        }
        if let Some(source) = acl_source {
            copy_acl(source, file)
                .map_err(|error| io::Error::other(format!("failed to copy the ACL: {error}")))?;
        }
        // If the file has an ACL, the group permission bits represent the ACL mask.
        let mode = self.requested.mode.or(self.old.mode).unwrap_or(DEFAULT_MODE);
        file.set_permissions(Permissions::from_mode(mode))
    }
}

fn copy_acl(source: &Path, file: &File) -> Result<(), Errno> {
    let mut acl = vec![0; ACL_BYTES_MAX];
    match getxattr(source, ACL_XATTR, &mut acl[..]) {
        Ok(length) => fsetxattr(file, ACL_XATTR, &acl[..length], XattrFlags::empty()),
        // The source has no ACL, so remove any that the new file inherited from its directory.
        Err(Errno::NODATA) => match fremovexattr(file, ACL_XATTR) {
            Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
            result => result,
        },
        Err(Errno::NOENT | Errno::NOTSUP) => Ok(()),
        Err(error) => Err(error),
    }
}

fn descriptor_path(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

fn temporary_path(target: &Path) -> PathBuf {
    sibling_path(
        target,
        &format!("{TEMPORARY_PREFIX}{:0TEMPORARY_DIGITS$x}.", rand::random::<u32>()),
    )
}

impl PreparedFile {
    /// Replaces the target. Returns the directory, whose sync makes the replacement durable.
    pub fn commit(self) -> io::Result<File> {
        let directory = File::open(parent_dir(&self.target))?;
        let name = match self.name {
            Some(name) => name,
            None => {
                // `linkat` cannot overwrite the target, so link to a temporary name and rename it.
                let path = temporary_path(&self.target);
                linkat(CWD, descriptor_path(&self.file), CWD, &path, AtFlags::SYMLINK_FOLLOW)?;
                TempPath(path)
            }
        };
        fs::rename(&name.0, &self.target).map_err(|error| match error.kind() {
            io::ErrorKind::ResourceBusy => {
                io::Error::other("the file is a mount point; mount its directory instead")
            }
            _ => error,
        })?;
        Ok(directory)
    }
}

impl Drop for TempPath {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Removes the temporary files for `target` that a killed agent has left.
pub fn remove_stale_temp_files(target: &Path) {
    let Ok(target) = realpath(target) else { return };
    let name = target.file_name().unwrap_or_default().as_encoded_bytes();
    for entry in fs::read_dir(parent_dir(&target)).into_iter().flatten().flatten() {
        let other = entry.file_name();
        let rest = other.as_encoded_bytes().strip_prefix(TEMPORARY_PREFIX.as_bytes());
        let suffix = rest.and_then(|rest| rest.get(TEMPORARY_DIGITS + 1..)?.strip_prefix(name));
        if suffix == Some(SUFFIX.as_bytes()) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Runs disk I/O on another thread, so that a slow disk does not delay checks and lease renewals.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}
