//! The directory of the log and checkpoint files: on a real disk, or simulated in tests.

pub mod ballast;
pub mod exchange;
mod guard;
mod overlay;
pub mod sealed;
#[cfg(test)]
pub mod sim;
mod watch;

pub use guard::{DiskHealth, GuardedFile};
pub use overlay::Overlay;
pub use watch::{FileLoss, FileWatch};

use nacre_runtime::file::{DIRECTORY_MODE, FILE_MODE};
use redb::{BackendError, StorageBackend};
use rustix::fs::{Advice, fadvise};
use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub fn random<const BYTES: usize>() -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Syncs an open file and drops its page cache, so that later reads return what is on the disk.
///
/// After a failed fsync Linux marks the affected pages as clean: reads return them from memory, and
/// no later fsync writes them. Data that depends on them would be lost with the next power cut.
/// `O_DIRECT` would not help: btrfs still reads from the page cache.
pub fn sync_and_drop_cache(
    files: &dyn StoreFiles,
    name: &str,
    file: &dyn StorageBackend,
) -> io::Result<()> {
    file.sync_data()?;
    files.drop_cache(name)
}

/// The directory of one node's files. Used only on the storage threads, where calls may block.
pub trait StoreFiles: fmt::Debug + Send + Sync {
    fn exists(&self, name: &str) -> io::Result<bool>;

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>>;

    /// Drops a file's clean pages from the page cache, so that later reads come from the disk.
    fn drop_cache(&self, name: &str) -> io::Result<()>;

    /// Creates an empty file, replacing one of the same name.
    fn create(&self, name: &str) -> io::Result<Box<dyn StorageBackend>>;

    /// Renames a file atomically, and syncs the directory.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    fn remove(&self, name: &str) -> io::Result<()>;

    /// Returns the free bytes available to this user on the file system.
    fn free_bytes(&self) -> io::Result<u64>;

    /// The disk space that a file takes, without its holes. 0 if it takes none that can be freed.
    fn allocated_bytes(&self, _name: &str) -> io::Result<u64> {
        Ok(0)
    }

    /// Whether [`check_before_start`](super::check::check_before_start) has just read and verified
    /// the files, so that opening them need not.
    fn is_checked(&self) -> bool {
        false
    }

    /// The watch over the files of a running node.
    fn watch(&self) -> Option<&FileWatch> {
        None
    }

    fn display_path(&self, name: &str) -> String;
}

#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    is_read_only: bool,
    is_checked: bool,
    watch: Option<Arc<FileWatch>>,
}

impl Directory {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the directory if missing, and syncs it to make a killed process's files durable.
    pub fn new(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)?;
        File::open(path)?.sync_all()?;
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            File::open(parent)?.sync_all()?;
        }
        Ok(Self::open_read_only(path).into_writable())
    }

    pub fn open_read_only(path: &Path) -> Self {
        Self { path: path.to_owned(), is_read_only: true, is_checked: false, watch: None }
    }

    pub fn into_writable(self) -> Self {
        Self { is_read_only: false, ..self }
    }

    /// See [`StoreFiles::is_checked`]. The page cache is kept, because the check has filled it from
    /// the disk.
    pub fn mark_checked(self) -> Self {
        Self { is_checked: true, ..self }
    }

    /// Makes `watch` watch every file that is opened from now on.
    pub fn with_watch(self, watch: Arc<FileWatch>) -> Self {
        Self { watch: Some(watch), ..self }
    }

    fn open_with(&self, name: &str, options: &OpenOptions) -> io::Result<Box<dyn StorageBackend>> {
        let path = self.path.join(name);
        match &self.watch {
            Some(watch) => watch.open(path.clone(), || options.open(&path)),
            None => Ok(Box::new(PlainFile(options.open(path)?))),
        }
    }

    fn stop_watching(&self, name: &str) {
        if let Some(watch) = &self.watch {
            watch.forget(&self.path.join(name));
        }
    }
}

impl StoreFiles for Directory {
    fn exists(&self, name: &str) -> io::Result<bool> {
        self.path.join(name).try_exists()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        self.open_with(name, OpenOptions::new().read(true).write(!self.is_read_only))
    }

    fn is_checked(&self) -> bool {
        self.is_checked
    }

    fn drop_cache(&self, name: &str) -> io::Result<()> {
        if self.is_checked {
            return Ok(());
        }
        let file = File::open(self.path.join(name))?;
        Ok(fadvise(file, 0, None, Advice::DontNeed)?)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(true).mode(FILE_MODE);
        self.stop_watching(name);
        self.open_with(name, &options)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.path.join(from), self.path.join(to));
        match &self.watch {
            Some(watch) => watch.rename(&from, &to)?,
            None => fs::rename(from, to)?,
        }
        File::open(&self.path)?.sync_all()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.stop_watching(name);
        fs::remove_file(self.path.join(name))?;
        File::open(&self.path)?.sync_all()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let system = rustix::fs::statvfs(&self.path)?;
        Ok(system.f_bavail.saturating_mul(system.f_frsize))
    }

    fn allocated_bytes(&self, name: &str) -> io::Result<u64> {
        // The unit is 512 bytes on every file system.
        Ok(fs::metadata(self.path.join(name))?.blocks().saturating_mul(512))
    }

    fn watch(&self) -> Option<&FileWatch> {
        self.watch.as_deref()
    }

    fn display_path(&self, name: &str) -> String {
        self.path.join(name).display().to_string()
    }
}

/// A directory whose files are never changed: writes stay in memory and are dropped.
#[derive(Debug)]
pub struct ReadOnlyDirectory(Arc<dyn StoreFiles>);

impl ReadOnlyDirectory {
    pub fn new(files: Arc<dyn StoreFiles>) -> Self {
        Self(files)
    }
}

impl StoreFiles for ReadOnlyDirectory {
    fn exists(&self, name: &str) -> io::Result<bool> {
        self.0.exists(name)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Overlay::new(self.0.open(name)?)?))
    }

    fn drop_cache(&self, name: &str) -> io::Result<()> {
        self.0.drop_cache(name)
    }

    /// Creates a file in memory. Needed if the node stopped before it wrote its first checkpoint.
    fn create(&self, _: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(redb::backends::InMemoryBackend::new()))
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    fn display_path(&self, name: &str) -> String {
        self.0.display_path(name)
    }
}

/// An unencrypted file with positional I/O. It needs no lock, because the data directory is locked.
#[derive(Debug)]
pub struct PlainFile(pub File);

impl StorageBackend for PlainFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_all_at(data, offset)?)
    }
}
