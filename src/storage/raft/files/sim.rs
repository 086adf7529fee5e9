//! A simulated disk. On a power cut, writes that were not fsynced are lost or torn, and every call
//! can be made to fail. After a failed fsync it behaves like Linux: the data stays readable in
//! memory and counts as written, later fsyncs succeed without writing it, and it is lost with the
//! next power cut.

// The simulated disk needs a mutex, because the storage threads share it.
#![allow(clippy::disallowed_types)]

use super::StoreFiles;
use redb::{BackendError, StorageBackend};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};

/// Size of a sector, which is written whole or not at all.
const SECTOR_BYTES: usize = 512;

const PAGE_BYTES: usize = 4_096;

/// A directory on a simulated disk. Clones share their files.
#[derive(Debug, Clone, Default)]
pub struct SimFiles(Arc<Mutex<SimDisk>>);

#[derive(Debug, Default)]
struct SimDisk {
    files: BTreeMap<String, Arc<Mutex<SimFile>>>,
    faults: DiskFaults,
}

#[derive(Debug, Clone, Default)]
pub struct DiskFaults {
    /// The number of mutating calls before a power cut; `None`: no power cut.
    pub calls_left: Option<u64>,
    /// Writes that make a file longer than this many bytes fail with a full disk.
    pub file_bytes_max: Option<u64>,
    /// The number of writes before the disk is full, even for overwrites; `None`: no limit.
    pub writes_left: Option<u64>,
    pub sync: Option<io::ErrorKind>,
    /// The number of fsyncs before a single one fails; `None`: none fails.
    pub syncs_left: Option<u64>,
    pub write: Option<io::ErrorKind>,
    /// Free bytes that the file system reports; `None`: plenty.
    pub free_bytes: Option<u64>,
    /// If true, fsync reports success but writes nothing.
    pub skips_fsync: bool,
    pub sync_ms: u64,
    /// Mutating calls so far.
    pub calls: u64,
}

#[derive(Debug, Clone)]
enum PendingOp {
    Write(usize, Vec<u8>),
    SetLen(usize),
}

#[derive(Debug, Clone, Default)]
struct SimFile {
    durable: Vec<u8>,
    current: Vec<u8>,
    pending: Vec<PendingOp>,
    /// Pages whose fsync failed: possibly newer in memory than on disk, and never written back.
    unwritten: BTreeSet<usize>,
}

impl SimFile {
    fn from_bytes(bytes: Vec<u8>) -> Self {
        Self { current: bytes.clone(), durable: bytes, ..Self::default() }
    }

    fn complete_sync(&mut self) {
        for op in std::mem::take(&mut self.pending) {
            apply_torn_write(&mut self.durable, &op, 100, &mut SeededRng(0));
        }
        debug_assert!(!self.unwritten.is_empty() || self.durable == self.current);
    }

    /// Simulates a failed fsync: some writes reach the disk, and the rest are only marked clean.
    /// Length changes always reach it, because the file system handles its metadata itself.
    fn fail_sync(&mut self, seed: &mut SeededRng) {
        for op in std::mem::take(&mut self.pending) {
            match &op {
                PendingOp::SetLen(_) => apply_torn_write(&mut self.durable, &op, 100, seed),
                PendingOp::Write(offset, data) => {
                    let end = offset + data.len();
                    let bytes = self.durable.len().max(end);
                    self.durable.resize(bytes, 0);
                    apply_torn_write(&mut self.durable, &op, 50, seed);
                    self.unwritten.extend(page_range(*offset, end));
                }
            }
        }
    }

    /// Marks a write's pages as dirty again, including data that a failed fsync did not write.
    fn mark_dirty(&mut self, offset: usize, end: usize) {
        for page in page_range(offset, end) {
            if self.unwritten.remove(&page) {
                let begin = page * PAGE_BYTES;
                let end = (begin + PAGE_BYTES).min(self.current.len());
                self.pending.push(PendingOp::Write(begin, self.current[begin..end].to_vec()));
            }
        }
    }

    fn drop_cache(&mut self) {
        for page in std::mem::take(&mut self.unwritten) {
            let begin = page * PAGE_BYTES;
            let end = (begin + PAGE_BYTES).min(self.current.len()).min(self.durable.len());
            if begin < end {
                self.current[begin..end].copy_from_slice(&self.durable[begin..end]);
            }
        }
    }
}

fn page_range(offset: usize, end: usize) -> std::ops::Range<usize> {
    offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES)
}

#[derive(Debug)]
struct SimFileHandle {
    files: SimFiles,
    file: Arc<Mutex<SimFile>>,
}

/// A small random generator (SplitMix64): the same seed gives the same disk.
#[derive(Debug, Clone)]
pub struct SeededRng(pub u64);

impl SeededRng {
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn next_below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound.max(1)
    }
}

impl SimFiles {
    pub fn with_faults<T>(&self, change: impl FnOnce(&mut DiskFaults) -> T) -> T {
        change(&mut self.0.lock().unwrap().faults)
    }

    pub fn is_powered_off(&self) -> bool {
        self.with_faults(|faults| faults.calls_left == Some(0))
    }

    fn count_mutating_call(&self) -> io::Result<()> {
        self.with_faults(|faults| {
            match &mut faults.calls_left {
                Some(0) => return Err(io::Error::other("the power is off")),
                Some(left) => *left -= 1,
                None => {}
            }
            faults.calls += 1;
            Ok(())
        })
    }

    /// The disk after a power cut: each sector that was not fsynced may be lost.
    pub fn after_power_cut(&self, seed: &mut SeededRng) -> SimFiles {
        let sim = self.0.lock().unwrap();
        // The percentage of unsynced sectors that survive varies between power cuts.
        let percent = [0, 5, 50, 95, 100][seed.next_below(5) as usize];
        let mut files = BTreeMap::new();
        for (name, file) in &sim.files {
            let file = file.lock().unwrap();
            let mut bytes = file.durable.clone();
            for op in &file.pending {
                apply_torn_write(&mut bytes, op, percent, seed);
            }
            files.insert(name.clone(), Arc::new(Mutex::new(SimFile::from_bytes(bytes))));
        }
        SimFiles(Arc::new(Mutex::new(SimDisk { files, faults: DiskFaults::default() })))
    }

    pub fn file_sizes(&self) -> Vec<(String, usize)> {
        let sim = self.0.lock().unwrap();
        let entry = |(name, file): (&String, &Arc<Mutex<SimFile>>)| {
            (name.clone(), file.lock().unwrap().current.len())
        };
        sim.files.iter().map(entry).collect()
    }

    pub fn flip_bits(&self, name: &str, at: usize, mask: u8) {
        let file = self.file(name).expect("a file of that name");
        let mut file = file.lock().unwrap();
        file.current[at] ^= mask;
        file.durable[at] ^= mask;
    }

    pub fn set_byte(&self, name: &str, at: usize, to: u8) {
        let file = self.file(name).expect("a file of that name");
        let mut file = file.lock().unwrap();
        file.current[at] = to;
        file.durable[at] = to;
    }

    pub fn copy_file_from(&self, other: &SimFiles, name: &str) {
        let file = other.file(name).expect("a file of that name");
        self.0.lock().unwrap().files.insert(name.to_owned(), file);
    }

    /// Returns a copy of this disk, including its cached pages.
    pub fn deep_clone(&self) -> SimFiles {
        let sim = self.0.lock().unwrap();
        let copied = |(name, file): (&String, &Arc<Mutex<SimFile>>)| {
            (name.clone(), Arc::new(Mutex::new(file.lock().unwrap().clone())))
        };
        let files = sim.files.iter().map(copied).collect();
        SimFiles(Arc::new(Mutex::new(SimDisk { files, faults: DiskFaults::default() })))
    }

    pub fn delete_file(&self, name: &str) {
        self.0.lock().unwrap().files.remove(name);
    }

    fn file(&self, name: &str) -> io::Result<Arc<Mutex<SimFile>>> {
        let sim = self.0.lock().unwrap();
        sim.files.get(name).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

fn apply_torn_write(bytes: &mut Vec<u8>, op: &PendingOp, percent: u64, seed: &mut SeededRng) {
    match op {
        PendingOp::SetLen(len) => {
            if seed.next_below(100) < percent {
                bytes.resize(*len, 0);
            }
        }
        PendingOp::Write(offset, data) => {
            let mut at = 0;
            while at < data.len() {
                let sector_end = (offset + at) / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES;
                let part = (sector_end - offset - at).min(data.len() - at);
                if seed.next_below(100) < percent {
                    let end = offset + at + part;
                    if bytes.len() < end {
                        bytes.resize(end, 0);
                    }
                    bytes[offset + at..end].copy_from_slice(&data[at..at + part]);
                }
                at += part;
            }
        }
    }
}

impl StoreFiles for SimFiles {
    fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(self.file(name).is_ok())
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(SimFileHandle { files: self.clone(), file: self.file(name)? }))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        self.count_mutating_call()?;
        let file = Arc::new(Mutex::new(SimFile::default()));
        self.0.lock().unwrap().files.insert(name.to_owned(), file.clone());
        Ok(Box::new(SimFileHandle { files: self.clone(), file }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.count_mutating_call()?;
        let mut sim = self.0.lock().unwrap();
        let file = sim.files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        sim.files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.count_mutating_call()?;
        self.delete_file(name);
        Ok(())
    }

    fn drop_cache(&self, name: &str) -> io::Result<()> {
        self.file(name)?.lock().unwrap().drop_cache();
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        Ok(self.with_faults(|faults| faults.free_bytes).unwrap_or(1 << 40))
    }

    fn display_path(&self, name: &str) -> String {
        format!("sim/{name}")
    }
}

impl SimFileHandle {
    fn inject_write_faults(&self, end: u64) -> io::Result<()> {
        self.files.count_mutating_call()?;
        let faults = self.files.with_faults(|faults| faults.clone());
        if let Some(kind) = faults.write {
            return Err(kind.into());
        }
        let length = self.len()?;
        self.files.with_faults(|faults| match &mut faults.writes_left {
            Some(0) => Err(io::ErrorKind::StorageFull),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        })?;
        if end > length && faults.file_bytes_max.is_some_and(|max| end > max) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl StorageBackend for SimFileHandle {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.lock().unwrap().current.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let file = self.file.lock().unwrap();
        let at = offset as usize;
        let data = file
            .current
            .get(at..at + out.len())
            .ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
        out.copy_from_slice(data);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let grows = len > self.len()?;
        self.inject_write_faults(if grows { len } else { 0 })?;
        let mut file = self.file.lock().unwrap();
        file.current.resize(len as usize, 0);
        file.pending.push(PendingOp::SetLen(len as usize));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.files.count_mutating_call()?;
        let faults = self.files.with_faults(|faults| {
            let current = faults.clone();
            faults.syncs_left = faults.syncs_left.and_then(|left| left.checked_sub(1));
            current
        });
        if faults.sync_ms > 0 {
            // The sleep simulates a slow disk; no test relies on it to avoid a race.
            std::thread::sleep(std::time::Duration::from_millis(faults.sync_ms));
        }
        let mut file = self.file.lock().unwrap();
        let fails = faults.sync.or((faults.syncs_left == Some(0)).then_some(io::ErrorKind::Other));
        if let Some(kind) = fails {
            file.fail_sync(&mut SeededRng(faults.calls));
            return Err(io::Error::from(kind).into());
        }
        if !faults.skips_fsync {
            file.complete_sync();
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let end = offset + data.len() as u64;
        self.inject_write_faults(if end > self.len()? { end } else { 0 })?;
        let mut file = self.file.lock().unwrap();
        if file.current.len() < end as usize {
            file.current.resize(end as usize, 0);
        }
        file.current[offset as usize..end as usize].copy_from_slice(data);
        file.pending.push(PendingOp::Write(offset as usize, data.to_vec()));
        file.mark_dirty(offset as usize, end as usize);
        Ok(())
    }
}
