//! Files that are transparently encrypted on disk.

use super::{DIRECTORY_MODE, Files, Folder};
use crate::at_rest::{DataKey, SECTOR_BYTES, Vault};
use redb::StorageBackend;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes copied at a time while a directory is being encrypted.
const COPY_BYTES: usize = 1 << 20;

/// A directory of encrypted files.
#[derive(Debug)]
pub struct SealedFolder {
    folder: Folder,
    key: Arc<DataKey>,
}

impl SealedFolder {
    pub fn new(folder: Folder, key: Arc<DataKey>) -> Self {
        Self { folder, key }
    }

    fn sealed(&self, file: Box<dyn StorageBackend>) -> Box<dyn StorageBackend> {
        Box::new(SealedFile { file, key: self.key.clone() })
    }
}

impl Files for SealedFolder {
    fn exists(&self, name: &str) -> io::Result<bool> {
        self.folder.exists(name)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(self.sealed(self.folder.open(name)?))
    }

    fn forget_cached(&self, name: &str) -> io::Result<()> {
        self.folder.forget_cached(name)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(self.sealed(self.folder.create(name)?))
    }

    fn publish(&self, from: &str, to: &str) -> io::Result<()> {
        self.folder.publish(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.folder.remove(name)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.folder.free_bytes()
    }

    fn shown(&self, name: &str) -> String {
        self.folder.shown(name)
    }
}

/// One encrypted file. Its length is that of the contents, in whole sectors.
///
/// A partial sector write rewrites the whole sector. The unchanged part encrypts to the same bytes
/// as before, so a torn write has the same effect as in a plain file.
#[derive(Debug)]
struct SealedFile {
    file: Box<dyn StorageBackend>,
    key: Arc<DataKey>,
}

const SECTOR: u64 = SECTOR_BYTES as u64;

impl SealedFile {
    /// Reads whole sectors; zeros after the end of the file.
    fn read_sectors(&self, first: u64, out: &mut [u8]) -> io::Result<()> {
        let there = self.file.len()?.saturating_sub(first * SECTOR).min(out.len() as u64) as usize;
        self.file.read(first * SECTOR, &mut out[..there])?;
        out[there..].fill(0);
        self.key.decrypt_sectors(first, out);
        Ok(())
    }
}

impl StorageBackend for SealedFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if out.is_empty() {
            return Ok(());
        }
        let end = offset.saturating_add(out.len() as u64);
        if end > self.file.len()? {
            return Err(io::ErrorKind::UnexpectedEof.into());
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

    fn set_len(&self, len: u64) -> io::Result<()> {
        if !len.is_multiple_of(SECTOR) {
            let why = format!(
                "invalid length of an encrypted file: {len} bytes is not a multiple of the sector \
                 size"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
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

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }
}

/// The files of a directory, encrypted if there is a data key.
pub fn files(folder: Folder, vault: Option<&Vault>) -> Arc<dyn Files> {
    match vault {
        Some(vault) => Arc::new(SealedFolder::new(folder, vault.key.clone())),
        None => Arc::new(folder),
    }
}

/// Encrypts the files of a plaintext directory. They are copied to a sibling directory, and the two
/// are swapped atomically. After a crash either the old or the new one is in place, and
/// [`remove_staging`] removes the other.
///
/// # Errors
/// Disk errors. The directory is then unchanged.
pub fn encrypt(folder: &Path, names: &[&str], vault: &Vault) -> io::Result<()> {
    let draft = other(folder);
    forget_other(folder)?;
    DirBuilder::new().mode(DIRECTORY_MODE).create(&draft)?;
    let (from, to) = (Folder::existing(folder), Folder::new(&draft)?);
    let to = SealedFolder::new(to, vault.key.clone());
    for name in names {
        if from.exists(name)? {
            copy(&*from.open(name)?, &*to.create(name)?)?;
        }
    }
    // Empty files are markers.
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.metadata()?.len() == 0 {
            File::create(draft.join(entry.file_name()))?;
        }
    }
    vault.envelope.write(&draft)?;
    renameat_with(CWD, &draft, CWD, folder, RenameFlags::EXCHANGE).map_err(|error| {
        let shown = folder.display();
        io::Error::other(format!(
            "failed to replace {shown} atomically on this file system: {error}; use `nacre \
             backup` and `nacre restore` to encrypt it into another directory"
        ))
    })?;
    File::open(folder.parent().unwrap_or(folder))?.sync_all()?;
    forget_other(folder)
}

fn other(folder: &Path) -> PathBuf {
    folder.with_extension("encrypted")
}

/// Removes the leftovers of an interrupted [`encrypt`], which may be plaintext.
///
/// # Errors
/// Disk errors.
pub fn forget_other(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(other(folder)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn copy(from: &dyn StorageBackend, to: &dyn StorageBackend) -> io::Result<()> {
    let (mut at, bytes) = (0, from.len()?);
    to.set_len(bytes.next_multiple_of(SECTOR))?;
    let mut piece = vec![0; COPY_BYTES];
    while at < bytes {
        let count = (bytes - at).min(COPY_BYTES as u64) as usize;
        from.read(at, &mut piece[..count])?;
        to.write(at, &piece[..count])?;
        at += count as u64;
    }
    to.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use redb::backends::InMemoryBackend;

    fn sealed() -> SealedFile {
        let key = Arc::new(DataKey::random().unwrap());
        SealedFile { file: Box::new(InMemoryBackend::new()), key }
    }

    proptest! {
        /// Any sequence of writes reads back as it would from a plain file.
        #[test]
        fn it_is_a_file_like_any_other(
            writes in prop::collection::vec((0_usize..5_000, 1_usize..2_000, any::<u8>()), 1..20),
            reads in prop::collection::vec((0_usize..7_000, 0_usize..2_000), 1..20),
        ) {
            let (sealed, mut plain) = (sealed(), vec![0; 8_192]);
            sealed.set_len(8_192).unwrap();
            for (offset, bytes, with) in writes {
                let data: Vec<u8> = (0..bytes).map(|at| with.wrapping_add(at as u8)).collect();
                sealed.write(offset as u64, &data).unwrap();
                plain[offset..offset + bytes].copy_from_slice(&data);
            }
            for (offset, bytes) in reads {
                let (mut found, end) = (vec![9; bytes], (offset + bytes).min(8_192));
                let read = sealed.read(offset as u64, &mut found);
                prop_assert_eq!(read.is_ok(), offset + bytes <= 8_192 || bytes == 0);
                if read.is_ok() {
                    prop_assert_eq!(&found[..], &plain[offset..end]);
                }
            }
        }
    }

    #[test]
    fn what_is_on_the_disk_shows_nothing() {
        let sealed = sealed();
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
