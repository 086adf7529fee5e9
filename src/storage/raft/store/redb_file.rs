//! A redb file. Every error from opening, writing or reading it becomes a [`StoreError`].

use super::StoreContext;
use super::first_error::FirstError;
use crate::raft::DecodeError;
use crate::raft::counters::{Count, Counters};
use crate::raft::encoding::{add_checksum, strip_checksum};
use crate::raft::error::StoreError;
use crate::raft::files::{GuardedFile, StoreFiles, sync_and_drop_cache};
use crate::raft::limits::STORE_CACHE_BYTES;
use bytes::Bytes;
use redb::{
    Builder, CompactionMode, Database, ReadTransaction, ReadableDatabase, ReadableTable,
    StorageBackend, TableDefinition, WriteTransaction,
};
use std::sync::Arc;

/// The metadata table of each file: its identity, its format version, and single values.
pub const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");

const FORMAT_KEY: &str = "format";

/// The newest file format that this program reads and writes. Version 3 adds the tables numbered
/// above 10, which releases for version 2 would silently skip. Those releases can open a file until
/// the cluster version record is written, which upgrades it to version 3.
pub const FORMAT_VERSION: u32 = 3;

/// The format version of new files; the first write upgrades an older file to it. Version 2 stores
/// history contents separately from the history rows, and stores none for inserts.
pub const NEW_FILE_FORMAT: u32 = 2;

const FORMAT_OLDEST: u32 = 1;

const IDENTITY_KEY: &str = "identity";

/// The error for an empty file. It is corrupt, as a new file gets its name only when complete.
pub const EMPTY_FILE_ERROR: &str = "the file is empty";

/// Identifies the node and cluster of a data directory. Created at the first start, never changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The id of this node in its group; never 0.
    pub node: u64,
    /// The ID of the Raft group. Nodes with another group ID are rejected.
    pub cluster: u128,
}

#[derive(Debug)]
pub enum FileError {
    Redb(redb::Error),
    Invalid(String),
}

impl From<String> for FileError {
    fn from(message: String) -> Self {
        FileError::Invalid(message)
    }
}

impl From<DecodeError> for FileError {
    fn from(error: DecodeError) -> Self {
        FileError::Invalid(error.to_string())
    }
}

impl From<std::io::Error> for FileError {
    fn from(error: std::io::Error) -> Self {
        FileError::Redb(redb::Error::Io(error))
    }
}

impl From<redb::BackendError> for FileError {
    fn from(error: redb::BackendError) -> Self {
        std::io::Error::from(error).into()
    }
}

macro_rules! from_redb {
    ($($error:ident),*) => {
        $(impl From<redb::$error> for FileError {
            fn from(error: redb::$error) -> Self {
                FileError::Redb(error.into())
            }
        })*
    };
}

from_redb!(DatabaseError, TransactionError, TableError, StorageError, CommitError);

#[derive(Debug)]
pub struct RedbFile {
    shared: StoreContext,
    name: &'static str,
    size_gauge: fn(&Counters) -> &Count,
    db: Option<Database>,
    needs_upgrade: bool,
    first_error: FirstError,
}

impl RedbFile {
    /// Creates the handle without opening the file. `length` selects the gauge for the file size.
    pub fn new(shared: &StoreContext, name: &'static str, length: fn(&Counters) -> &Count) -> Self {
        Self {
            shared: shared.clone(),
            name,
            size_gauge: length,
            db: None,
            needs_upgrade: false,
            first_error: FirstError::new(shared, name),
        }
    }

    pub fn files(&self) -> &Arc<dyn StoreFiles> {
        &self.shared.files
    }

    pub fn counters(&self) -> &Counters {
        &self.shared.counters
    }

    /// Whether the file is open, and has had no error since.
    pub fn is_healthy(&self) -> bool {
        self.db.is_some() && !self.first_error.is_set()
    }

    pub fn context(&self) -> &StoreContext {
        &self.shared
    }

    pub fn free_bytes(&self) -> std::io::Result<u64> {
        self.files().free_bytes()
    }

    pub fn exists(&self) -> Result<bool, StoreError> {
        self.files()
            .exists(self.name)
            .map_err(|error| self.first_error.classify_io("look for", &error))
    }

    /// Creates the file atomically: writes it under a temporary name, calls `fill`, and renames it.
    pub fn create(
        &mut self,
        identity: Identity,
        fill: impl FnOnce(&WriteTransaction) -> Result<(), FileError>,
    ) -> Result<(), StoreError> {
        let temp_name = format!("{}.new", self.name);
        let file = self
            .files()
            .create(&temp_name)
            .map_err(|error| self.first_error.classify_io("create", &error))?;
        self.open_with(file, false)?;
        self.write("create", false, |txn| {
            let mut meta = txn.open_table(META)?;
            write_format_version(&mut meta, NEW_FILE_FORMAT)?;
            let mut bytes = identity.node.to_le_bytes().to_vec();
            bytes.extend_from_slice(&identity.cluster.to_le_bytes());
            write_meta(&mut meta, IDENTITY_KEY, &bytes)?;
            drop(meta);
            fill(txn)
        })?;
        self.files()
            .rename(&temp_name, self.name)
            .map_err(|error| self.first_error.classify_io("name", &error))
    }

    /// Opens the file, repairs it after a crash, and returns its identity. `verified` is signalled
    /// when all pages have been checked. Fails on a disk error, a newer format or corruption.
    pub fn open(&mut self, verifies_pages: bool) -> Result<Identity, StoreError> {
        self.first_error.clear();
        let file = self
            .files()
            .open(self.name)
            .map_err(|error| self.first_error.classify_io("open", &error))?;
        if file.len().map_err(|error| self.first_error.classify_io("open", &error.into()))? == 0 {
            // Fail here, because redb would create a new database in an empty file.
            return Err(self.record_error("open", FileError::Invalid(EMPTY_FILE_ERROR.to_owned())));
        }
        self.open_with(file, verifies_pages)?;
        self.load_identity()
    }

    /// Opens `file` as a redb database. Pass `verifies_pages` unless it is new, or has just been
    /// checked.
    fn open_with(
        &mut self,
        file: Box<dyn StorageBackend>,
        verifies_pages: bool,
    ) -> Result<(), StoreError> {
        let StoreContext { health, counters, .. } = self.shared.clone();
        let guard = GuardedFile::new(file, health, counters, self.size_gauge);
        if verifies_pages {
            sync_and_drop_cache(&**self.files(), self.name, &guard)
                .map_err(|error| self.first_error.classify_io("open", &error))?;
        }
        let mut builder = Builder::new();
        builder.set_cache_size(STORE_CACHE_BYTES);
        // A plain open trusts a cleanly closed file, and a flipped bit in its free list would let
        // redb overwrite live pages.
        builder.set_check_integrity_on_open(verifies_pages);
        let opened = builder.create_with_backend(guard);
        self.db = Some(opened.map_err(|error| self.record_error("open", error.into()))?);
        Ok(())
    }

    fn load_identity(&mut self) -> Result<Identity, StoreError> {
        let (identity, format) = self.read("look at", |txn| {
            let meta = txn.open_table(META)?;
            Ok((read_identity(&meta)?, read_format_version(&meta)?))
        })?;
        self.needs_upgrade = format < NEW_FILE_FORMAT;
        Ok(identity)
    }

    /// Runs one transaction, which is durable on return. If the disk or `work` fails, nothing is
    /// written. `quick_repair` slows the commit, but speeds up the next start after a crash.
    pub fn write<T>(
        &mut self,
        operation: &str,
        quick_repair: bool,
        work: impl FnOnce(&WriteTransaction) -> Result<T, FileError>,
    ) -> Result<T, StoreError> {
        let result = (|| {
            let mut txn = self.database()?.begin_write()?;
            txn.set_quick_repair(quick_repair);
            if self.needs_upgrade {
                write_format_version(&mut txn.open_table(META)?, NEW_FILE_FORMAT)?;
            }
            let value = work(&txn)?;
            txn.commit()?;
            Ok(value)
        })();
        self.needs_upgrade &= result.is_err();
        result.map_err(|error| self.record_error(operation, error))
    }

    pub fn record_error(&mut self, operation: &str, error: FileError) -> StoreError {
        self.first_error.record(operation, error)
    }

    pub fn begin_write(&mut self, operation: &str) -> Result<WriteTransaction, StoreError> {
        let result = self.database().and_then(|open| {
            let txn = open.begin_write()?;
            write_format_version(&mut txn.open_table(META)?, NEW_FILE_FORMAT)?;
            Ok(txn)
        });
        result.map_err(|error| self.record_error(operation, error))
    }

    /// Begins a read transaction. Later writes do not change what it sees.
    pub fn begin_read(&mut self, operation: &str) -> Result<ReadTransaction, StoreError> {
        let result = self.database().and_then(|open| Ok(open.begin_read()?));
        result.map_err(|error| self.record_error(operation, error))
    }

    pub fn read<T>(
        &mut self,
        operation: &str,
        work: impl FnOnce(&ReadTransaction) -> Result<T, FileError>,
    ) -> Result<T, StoreError> {
        let txn = self.begin_read(operation)?;
        work(&txn).map_err(|error| self.record_error(operation, error))
    }

    fn database(&self) -> Result<&Database, FileError> {
        // redb may panic on the pages of an overwritten file. Once detected, they are not read.
        self.shared.watch_files();

        let closed = || FileError::Redb(redb::Error::DatabaseClosed);
        self.db.as_ref().ok_or_else(closed)
    }

    /// Moves pages to free ones further ahead, and truncates the file. Each step is a durable
    /// transaction, so a crash loses nothing. No other transaction may be open.
    pub fn compact(&mut self) -> Result<(), StoreError> {
        let compacted = match &mut self.db {
            Some(database) => database.compact(CompactionMode::Balanced).map_err(redb::Error::from),
            None => Err(redb::Error::DatabaseClosed),
        };
        compacted.map(drop).map_err(|error| self.record_error("compact", FileError::Redb(error)))
    }

    /// Closes the file cleanly, or as far as possible after an error.
    pub fn close(&mut self) -> Result<(), StoreError> {
        match self.db.take() {
            Some(open) => open.close().map_err(|error| self.record_error("close", error.into())),
            None => Ok(()),
        }
    }
}

/// Reads the file's format version. Fails if this program does not support it.
fn read_format_version(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<u32, FileError> {
    let format = read_meta(meta, FORMAT_KEY)?.ok_or("the format version is missing".to_owned())?;
    let format = format.as_ref().try_into().map(u32::from_le_bytes);
    match format.map_err(|_| "the format version is truncated".to_owned())? {
        supported @ FORMAT_OLDEST..=FORMAT_VERSION => Ok(supported),
        newer if newer > FORMAT_VERSION => {
            Err(DecodeError::NewerFormat { found: newer, supported: FORMAT_VERSION }.into())
        }
        older => Err(FileError::Invalid(format!("invalid format version: {older}"))),
    }
}

pub fn write_format_version(
    meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    version: u32,
) -> Result<(), FileError> {
    write_meta(meta, FORMAT_KEY, &version.to_le_bytes())
}

/// Reads the stored node and cluster identity, and checks the file's format version.
pub fn read_identity(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<Identity, FileError> {
    read_format_version(meta)?;
    let bytes = read_meta(meta, IDENTITY_KEY)?.ok_or("the node identity is missing".to_owned())?;
    let truncated = || FileError::Invalid("the node identity is truncated".to_owned());
    let (node, cluster) = bytes.split_at_checked(8).ok_or_else(truncated)?;
    Ok(Identity {
        node: u64::from_le_bytes(node.try_into().map_err(|_| truncated())?),
        cluster: u128::from_le_bytes(cluster.try_into().map_err(|_| truncated())?),
    })
}

/// Reads a value of the metadata table and checks its checksum.
pub fn read_meta(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &str,
) -> Result<Option<Bytes>, FileError> {
    match meta.get(key)? {
        Some(sealed) => Ok(Some(strip_checksum(key, sealed.value())?)),
        None => Ok(None),
    }
}

pub fn write_meta(
    meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    key: &str,
    value: &[u8],
) -> Result<(), FileError> {
    meta.insert(key, add_checksum(key, value).as_slice())?;
    Ok(())
}
