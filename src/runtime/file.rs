//! Atomic replacement of small files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// The permissions of files that hold the node's state: only the owner has access.
pub const FILE_MODE: u32 = 0o600;

pub const DIRECTORY_MODE: u32 = 0o700;

/// Replaces a file atomically and durably. The new file is created with [`FILE_MODE`]. After a disk
/// error the file has either its old or its new content.
pub fn write_atomic(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_added_extension("new");
    // Remove any temporary file that a crash has left.
    let _ = fs::remove_file(&temporary);
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(FILE_MODE).open(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}
