//! Files that are transparently encrypted on disk.

use super::exchange::exchange_store;
use super::{DIRECTORY_MODE, Directory, FileWatch, StoreFiles};
use crate::at_rest::{DataKey, DataKeyStore, SECTOR_BYTES};
use nacre_runtime::file::write_atomic;
use redb::{BackendError, StorageBackend};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes copied at a time while a directory is being encrypted.
const COPY_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub struct EncryptedDirectory {
    dir: Directory,
    key: Arc<DataKey>,
}

impl EncryptedDirectory {
    pub fn new(dir: Directory, key: Arc<DataKey>) -> Self {
        Self { dir, key }
    }

    fn wrap_file(&self, file: Box<dyn StorageBackend>) -> Box<dyn StorageBackend> {
        Box::new(EncryptedFile { file, key: self.key.clone() })
    }
}

impl StoreFiles for EncryptedDirectory {
    fn exists(&self, name: &str) -> io::Result<bool> {
        self.dir.exists(name)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(self.wrap_file(self.dir.open(name)?))
    }

    fn is_checked(&self) -> bool {
        self.dir.is_checked()
    }

    fn drop_cache(&self, name: &str) -> io::Result<()> {
        self.dir.drop_cache(name)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(self.wrap_file(self.dir.create(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.dir.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.dir.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.dir.free_bytes()
    }

    fn allocated_bytes(&self, name: &str) -> io::Result<u64> {
        self.dir.allocated_bytes(name)
    }

    fn watch(&self) -> Option<&FileWatch> {
        self.dir.watch()
    }

    fn display_path(&self, name: &str) -> String {
        self.dir.display_path(name)
    }
}

/// One encrypted file. Its length is that of the contents, in whole sectors.
///
/// A partial sector write rewrites the whole sector. The unchanged part encrypts to the same bytes
/// as before, so a torn write has the same effect as in a plain file.
#[derive(Debug)]
struct EncryptedFile {
    file: Box<dyn StorageBackend>,
    key: Arc<DataKey>,
}

const SECTOR: u64 = SECTOR_BYTES as u64;

impl EncryptedFile {
    /// Reads and decrypts whole sectors. Bytes past the end of the file read as zeros.
    fn read_sectors(&self, first: u64, out: &mut [u8]) -> io::Result<()> {
        let available =
            self.file.len()?.saturating_sub(first * SECTOR).min(out.len() as u64) as usize;
        self.file.read(first * SECTOR, &mut out[..available])?;
        out[available..].fill(0);
        self.key.decrypt_sectors(first, out);
        Ok(())
    }
}

impl StorageBackend for EncryptedFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if out.is_empty() {
            return Ok(());
        }
        let end = offset.saturating_add(out.len() as u64);
        if end > self.file.len()? {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let (first, last) = (offset / SECTOR, end.div_ceil(SECTOR));
        let start = (offset % SECTOR) as usize;
        if start == 0 && end.is_multiple_of(SECTOR) {
            self.file.read(offset, out)?;
            self.key.decrypt_sectors(first, out);
            return Ok(());
        }
        let mut sectors = vec![0; (last - first) as usize * SECTOR_BYTES];
        self.read_sectors(first, &mut sectors)?;
        out.copy_from_slice(&sectors[start..start + out.len()]);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        if !len.is_multiple_of(SECTOR) {
            let message = format!(
                "invalid length of an encrypted file: {len} bytes is not a multiple of the sector \
                 size"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message).into());
        }
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        if data.is_empty() {
            return Ok(());
        }
        let end = offset + data.len() as u64;
        let (first, last) = (offset / SECTOR, end.div_ceil(SECTOR));
        let start = (offset % SECTOR) as usize;
        let mut sectors = vec![0; (last - first) as usize * SECTOR_BYTES];
        let at_end = sectors.len() - SECTOR_BYTES;
        if start > 0 {
            self.read_sectors(first, &mut sectors[..SECTOR_BYTES])?;
        }
        if !end.is_multiple_of(SECTOR) && (start == 0 || at_end > 0) {
            self.read_sectors(last - 1, &mut sectors[at_end..])?;
        }
        sectors[start..start + data.len()].copy_from_slice(data);
        self.key.encrypt_sectors(first, &mut sectors);
        self.file.write(first * SECTOR, &sectors)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}

/// The files of a directory, encrypted if there is a data key.
pub fn files(dir: Directory, key_store: Option<&DataKeyStore>) -> Arc<dyn StoreFiles> {
    match key_store {
        Some(key_store) => Arc::new(EncryptedDirectory::new(dir, key_store.key.clone())),
        None => Arc::new(dir),
    }
}

/// Encrypts the files of a plaintext directory. They are copied to a sibling directory, and the two
/// are exchanged. After a crash or a disk error either the old or the new one is the store, and
/// [`remove_staging`] removes the other. The small files in `plain_names` are copied as they are.
pub fn encrypt_directory(
    dir: &Path,
    names: &[&str],
    plain_names: &[&str],
    key_store: &DataKeyStore,
) -> io::Result<()> {
    reject_links(dir, names)?;

    let staging = staging_path(dir);
    remove_staging(dir)?;
    DirBuilder::new().mode(DIRECTORY_MODE).create(&staging)?;
    let (from, to) = (Directory::open_read_only(dir), Directory::new(&staging)?);
    let to = EncryptedDirectory::new(to, key_store.key.clone());
    for name in names {
        if from.exists(name)? {
            copy_file(&*from.open(name)?, &*to.create(name)?)?;
        }
    }
    // The marker files are empty, so recreate them instead of copying.
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.metadata()?.len() == 0 {
            File::create(staging.join(entry.file_name()))?;
        }
    }
    for name in plain_names {
        if from.exists(name)? {
            write_atomic(&staging.join(name), &fs::read(dir.join(name))?)?;
        }
    }
    key_store.envelope.write(&staging)?;
    exchange_store(dir, &staging).map_err(|error| {
        let path = dir.display();
        io::Error::other(format!(
            "failed to replace {path}: {error}; use `nacre backup` and `nacre restore` to encrypt \
             it into another directory"
        ))
    })?;
    remove_staging(dir)
}

/// The exchange would replace a symbolic link, and leave the plaintext where it points.
fn reject_links(dir: &Path, names: &[&str]) -> io::Result<()> {
    let files = names.iter().map(|name| dir.join(name));
    let mut paths = std::iter::once(dir.to_owned()).chain(files);
    let Some(link) = paths.find(|path| path.is_symlink()) else { return Ok(()) };

    Err(io::Error::other(format!(
        "cannot encrypt {}, which is a symbolic link; move its target in its place, start the node \
         once, and then move it back",
        link.display()
    )))
}

fn staging_path(dir: &Path) -> PathBuf {
    dir.with_extension("encrypted")
}

/// Removes the leftovers of an interrupted [`encrypt_directory`], which may be plaintext.
pub fn remove_staging(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(staging_path(dir)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn copy_file(from: &dyn StorageBackend, to: &dyn StorageBackend) -> io::Result<()> {
    let (mut at, bytes) = (0, from.len()?);
    to.set_len(bytes.next_multiple_of(SECTOR))?;
    let mut buffer = vec![0; COPY_BYTES];
    while at < bytes {
        let count = (bytes - at).min(COPY_BYTES as u64) as usize;
        from.read(at, &mut buffer[..count])?;
        to.write(at, &buffer[..count])?;
        at += count as u64;
    }
    Ok(to.sync_data()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use redb::backends::InMemoryBackend;

    fn in_memory_encrypted_file() -> EncryptedFile {
        let key = Arc::new(DataKey::random().unwrap());
        EncryptedFile { file: Box::new(InMemoryBackend::new()), key }
    }

    proptest! {
        #[test]
        fn encrypted_file_reads_back_writes_like_a_plain_file(
            writes in prop::collection::vec((0_usize..5_000, 1_usize..2_000, any::<u8>()), 1..20),
            reads in prop::collection::vec((0_usize..7_000, 0_usize..2_000), 1..20),
        ) {
            let (sealed, mut plain) = (in_memory_encrypted_file(), vec![0; 8_192]);
            sealed.set_len(8_192).unwrap();
            for (offset, bytes, with) in writes {
                let data: Vec<u8> = (0..bytes).map(|at| with.wrapping_add(at as u8)).collect();
                sealed.write(offset as u64, &data).unwrap();
                plain[offset..offset + bytes].copy_from_slice(&data);
            }
            for (offset, bytes) in reads {
                let (mut actual, end) = (vec![9; bytes], (offset + bytes).min(8_192));
                let read = sealed.read(offset as u64, &mut actual);
                prop_assert_eq!(read.is_ok(), offset + bytes <= 8_192 || bytes == 0);
                if read.is_ok() {
                    prop_assert_eq!(&actual[..], &plain[offset..end]);
                }
            }
        }
    }

    #[test]
    fn raw_file_reveals_no_plaintext() {
        let sealed = in_memory_encrypted_file();
        let text = b"password=secret ".repeat(64);
        sealed.set_len(4_096).unwrap();
        sealed.write(100, &text).unwrap();
        let mut raw = vec![0; 4_096];
        sealed.file.read(0, &mut raw).unwrap();
        assert!(!raw.windows(6).any(|part| part == b"secret"));
        assert!(
            !raw[512..1_024].chunks(16).any(|part| raw[1_024..].chunks(16).any(|o| o == part)
                && part.iter().any(|byte| *byte != 0))
        );
        assert!(sealed.set_len(4_095).is_err());
    }
}
