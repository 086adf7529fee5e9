//! Reads a file and keeps writes to it in memory, so that the file itself never changes.

use redb::{BackendError, StorageBackend};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

/// Size of the blocks that are kept in memory: redb's page size.
const BLOCK_BYTES: u64 = 4_096;

/// A copy-on-write view of a file. Writes stay in memory; only redb's repair makes any.
#[derive(Debug)]
pub struct Overlay {
    base: Box<dyn StorageBackend>,
    /// The part of the file that has never been truncated.
    base_bytes: AtomicU64,
    len: AtomicU64,
    // Used by one thread only, but `StorageBackend` requires `Sync`.
    #[allow(clippy::disallowed_types)]
    written: std::sync::Mutex<BTreeMap<u64, Box<[u8]>>>,
}

impl Overlay {
    pub fn new(base: Box<dyn StorageBackend>) -> io::Result<Self> {
        let bytes = base.len()?;
        Ok(Self { base, base_bytes: bytes.into(), len: bytes.into(), written: Default::default() })
    }

    /// Reads from the underlying file. Bytes past its end read as zeros.
    fn read_base(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let base_bytes = self.base_bytes.load(Ordering::Acquire);
        let available = base_bytes.saturating_sub(offset).min(out.len() as u64) as usize;
        if available > 0 {
            self.base.read(offset, &mut out[..available])?;
        }
        out[available..].fill(0);
        Ok(())
    }
}

/// Splits a byte range at block boundaries. Yields (block start, offset in block, length).
fn split_into_blocks(offset: u64, bytes: usize) -> impl Iterator<Item = (u64, usize, usize)> {
    let end = offset + bytes as u64;
    let mut at = offset;
    std::iter::from_fn(move || {
        if at >= end {
            return None;
        }
        let start = at - at % BLOCK_BYTES;
        let part = (start + BLOCK_BYTES).min(end) - at;
        let block = (start, (at - start) as usize, part as usize);
        at += part;
        Some(block)
    })
}

fn poisoned_lock_error<T>(_: T) -> io::Error {
    io::Error::other("a previous read of this file panicked")
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.len.load(Ordering::Acquire))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if offset.saturating_add(out.len() as u64) > self.len()? {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let written = self.written.lock().map_err(poisoned_lock_error)?;
        let mut done = 0;
        for (start, within, bytes) in split_into_blocks(offset, out.len()) {
            let part = &mut out[done..done + bytes];
            match written.get(&start) {
                Some(block) => part.copy_from_slice(&block[within..within + bytes]),
                None => self.read_base(start + within as u64, part)?,
            }
            done += bytes;
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut written = self.written.lock().map_err(poisoned_lock_error)?;
        self.len.store(len, Ordering::Release);

        // Bytes that were truncated read as zeros if the file grows again.
        self.base_bytes.fetch_min(len, Ordering::AcqRel);
        written.split_off(&len);
        if let Some(block) = written.get_mut(&(len - len % BLOCK_BYTES)) {
            block[(len % BLOCK_BYTES) as usize..].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut written = self.written.lock().map_err(poisoned_lock_error)?;
        let mut done = 0;
        for (start, within, bytes) in split_into_blocks(offset, data.len()) {
            let block = match written.entry(start) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(vacant) => {
                    let mut block = vec![0; BLOCK_BYTES as usize].into_boxed_slice();
                    self.read_base(start, &mut block)?;
                    vacant.insert(block)
                }
            };
            block[within..within + bytes].copy_from_slice(&data[done..done + bytes]);
            done += bytes;
        }
        self.len.fetch_max(offset + data.len() as u64, Ordering::AcqRel);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redb::backends::InMemoryBackend;

    #[test]
    fn overlay_reads_through_and_keeps_writes_in_memory() {
        let base = InMemoryBackend::new();
        base.set_len(10_000).unwrap();
        base.write(4_000, &[7; 200]).unwrap();
        let overlay = Overlay::new(Box::new(base)).unwrap();
        let mut bytes = [0; 300];
        overlay.read(3_950, &mut bytes).unwrap();
        assert_eq!((bytes[49], bytes[50], bytes[249], bytes[250]), (0, 7, 7, 0));
        overlay.write(4_090, &[9; 10]).unwrap();
        overlay.read(3_950, &mut bytes).unwrap();
        assert_eq!((bytes[139], bytes[140], bytes[149], bytes[150]), (7, 9, 9, 7));
        let mut before = [0; 200];
        overlay.base.read(4_000, &mut before).unwrap();
        assert_eq!(before, [7; 200], "the file is unchanged");
        assert!(overlay.read(9_900, &mut [0; 200]).is_err(), "a read past the end fails");
    }

    #[test]
    fn truncated_bytes_read_as_zeros() {
        let base = InMemoryBackend::new();
        base.set_len(9_000).unwrap();
        base.write(0, &[1; 9_000]).unwrap();
        let overlay = Overlay::new(Box::new(base)).unwrap();
        overlay.set_len(100).unwrap();
        overlay.set_len(20_000).unwrap();
        let mut bytes = [9; 20_000];
        overlay.read(0, &mut bytes).unwrap();
        assert!(bytes[..100].iter().all(|byte| *byte == 1));
        assert!(bytes[100..].iter().all(|byte| *byte == 0));
    }
}
