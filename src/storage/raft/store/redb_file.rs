//! A redb file. Every error from opening, writing or reading it becomes a [`StoreError`].

use super::Shared;
use super::early_open::Verified;
use super::first_error::FirstError;
use crate::raft::DecodeError;
use crate::raft::counters::{Count, Counters};
use crate::raft::encoding::{seal, unseal};
use crate::raft::fault::Fault;
use crate::raft::files::{Files, Guard, trust_disk_alone};
use crate::raft::limits::STORE_CACHE_BYTES;
use bytes::Bytes;
use redb::{
    Builder, Database, ReadTransaction, ReadableDatabase, ReadableTable, StorageBackend,
    TableDefinition, WriteTransaction,
};
use std::sync::Arc;

/// The metadata table of each file: its owner, its format, and single values.
pub const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");

/// Key of the version of our encoding in the file.
const FORMAT: &str = "format";

/// The newest version this program reads and writes.
///
/// Version 3 has tables above 10, which releases of version 2 would silently not load. A file gets
/// it with the record of the cluster version; until then those releases can still open the file.
pub const FORMAT_VERSION: u32 = 3;

/// The version of a new file. An older file gets it with the first transaction that writes to it.
///
/// Version 2 stores contents of the history apart from its rows, and none for inserts.
pub const FORMAT_BASE: u32 = 2;

/// The oldest version this program reads.
const FORMAT_OLDEST: u32 = 1;

/// Key of the node's and the cluster's id.
const IDENTITY: &str = "identity";

/// The error for an empty file. A file is renamed to its name only when it is complete, so it is
/// never empty.
pub const EMPTY: &str = "the file is empty";

/// The owner of a data directory. Created at the first start, never changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The id of this node in its group; never 0.
    pub node: u64,
    /// The id of the group. Members of another group are rejected.
    pub cluster: u128,
}

/// An error inside a transaction.
#[derive(Debug)]
pub enum Broken {
    Redb(redb::Error),
    /// The data that was read is invalid.
    Wrong(String),
}

impl From<String> for Broken {
    fn from(wrong: String) -> Self {
        Broken::Wrong(wrong)
    }
}

impl From<DecodeError> for Broken {
    fn from(error: DecodeError) -> Self {
        Broken::Wrong(error.to_string())
    }
}

impl From<std::io::Error> for Broken {
    fn from(error: std::io::Error) -> Self {
        Broken::Redb(redb::Error::Io(error))
    }
}

macro_rules! from_redb {
    ($($error:ident),*) => {
        $(impl From<redb::$error> for Broken {
            fn from(error: redb::$error) -> Self {
                Broken::Redb(error.into())
            }
        })*
    };
}

from_redb!(DatabaseError, TransactionError, TableError, StorageError, CommitError);

/// A file that is open, or was until an error occurred.
#[derive(Debug)]
pub struct StoreFile {
    shared: Shared,
    name: &'static str,
    length: fn(&Counters) -> &Count,
    open: Option<Database>,
    /// The file has an older format version.
    is_older: bool,
    blame: FirstError,
}

impl StoreFile {
    /// Creates it without opening the file. `length` selects the gauge that shows the file's
    /// length.
    pub fn new(shared: &Shared, name: &'static str, length: fn(&Counters) -> &Count) -> Self {
        Self {
            shared: shared.clone(),
            name,
            length,
            open: None,
            is_older: false,
            blame: FirstError::new(shared, name),
        }
    }

    fn place(&self) -> &Arc<dyn Files> {
        &self.shared.place
    }

    /// The counters for the metrics.
    pub fn counters(&self) -> &Counters {
        &self.shared.counters
    }

    /// Free bytes of the file system.
    pub fn free_bytes(&self) -> std::io::Result<u64> {
        self.place().free_bytes()
    }

    /// Whether the file exists.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn exists(&self) -> Result<bool, Fault> {
        self.place().exists(self.name).map_err(|error| self.blame.io("look for", &error))
    }

    /// Creates the file under a temporary name, fills it, and renames it. So the file exists
    /// completely or not at all.
    ///
    /// # Errors
    /// Disk errors.
    pub fn create(
        &mut self,
        identity: Identity,
        fill: impl FnOnce(&WriteTransaction) -> Result<(), Broken>,
    ) -> Result<(), Fault> {
        let draft = format!("{}.new", self.name);
        let file = self.place().create(&draft).map_err(|error| self.blame.io("create", &error))?;
        self.open_with(file, None)?;
        self.write("create", false, |txn| {
            let mut meta = txn.open_table(META)?;
            put_format(&mut meta, FORMAT_BASE)?;
            let mut bytes = identity.node.to_le_bytes().to_vec();
            bytes.extend_from_slice(&identity.cluster.to_le_bytes());
            put_meta(&mut meta, IDENTITY, &bytes)?;
            drop(meta);
            fill(txn)
        })?;
        self.place().publish(&draft, self.name).map_err(|error| self.blame.io("name", &error))
    }

    /// Opens the file, repairs it after a crash, and returns its owner. `verified` is signalled
    /// when all pages have been checked.
    ///
    /// # Errors
    /// Disk errors; a newer format; invalid contents.
    pub fn open(&mut self, verified: Option<Verified>) -> Result<Identity, Fault> {
        self.blame.forget();
        let file = self.place().open(self.name).map_err(|error| self.blame.io("open", &error))?;
        if file.len().map_err(|error| self.blame.io("open", &error))? == 0 {
            // redb would create a new database in an empty file.
            return Err(self.note("open", Broken::Wrong(EMPTY.to_owned())));
        }
        self.open_with(file, Some(verified))?;
        self.identity()
    }

    /// `old` is `None` for a new file. For an existing one it holds the signal to send when all
    /// pages have been checked, if there is a receiver.
    fn open_with(
        &mut self,
        file: Box<dyn StorageBackend>,
        old: Option<Option<Verified>>,
    ) -> Result<(), Fault> {
        let Shared { health, counters, .. } = self.shared.clone();
        let guard = Guard::new(file, health, counters, self.length);
        if old.is_some() {
            trust_disk_alone(&**self.place(), self.name, &guard)
                .map_err(|error| self.blame.io("open", &error))?;
        }
        let mut builder = Builder::new();
        builder.set_cache_size(STORE_CACHE_BYTES);
        // Read every page and check its checksum. A plain open trusts a file that was closed
        // cleanly, and a flipped bit in its free list would let redb overwrite pages that are in
        // use.
        builder.set_check_integrity_on_open(old.is_some());
        if let Some(verified) = old.flatten() {
            builder.set_repair_callback(move |session| verified.follow(session));
        }
        let opened = builder.create_with_backend(guard);
        self.open = Some(opened.map_err(|error| self.note("open", error.into()))?);
        Ok(())
    }

    /// Reads the owner of the file.
    fn identity(&mut self) -> Result<Identity, Fault> {
        let (identity, format) = self.read("look at", |txn| {
            let meta = txn.open_table(META)?;
            Ok((read_identity(&meta)?, read_format(&meta)?))
        })?;
        self.is_older = format < FORMAT_BASE;
        Ok(identity)
    }

    /// Runs one transaction, which is durable when this returns. `quick` makes it slower, but the
    /// next start after a crash faster (redb's quick repair).
    ///
    /// # Errors
    /// Disk errors, or the error of `work`. Then nothing was written.
    pub fn write<T>(
        &mut self,
        what: &str,
        quick: bool,
        work: impl FnOnce(&WriteTransaction) -> Result<T, Broken>,
    ) -> Result<T, Fault> {
        let result = (|| {
            let mut txn = self.database()?.begin_write()?;
            txn.set_quick_repair(quick);
            if self.is_older {
                put_format(&mut txn.open_table(META)?, FORMAT_BASE)?;
            }
            let done = work(&txn)?;
            txn.commit()?;
            Ok(done)
        })();
        self.is_older &= result.is_err();
        result.map_err(|broken| self.note(what, broken))
    }

    /// Records an error and returns its classification.
    pub fn note(&mut self, what: &str, broken: Broken) -> Fault {
        self.blame.note(what, broken)
    }

    /// Begins a transaction that the caller commits.
    ///
    /// # Errors
    /// Disk errors.
    pub fn begin(&mut self, what: &str) -> Result<WriteTransaction, Fault> {
        let begun = self.database().and_then(|open| {
            let txn = open.begin_write()?;
            put_format(&mut txn.open_table(META)?, FORMAT_BASE)?;
            Ok(txn)
        });
        begun.map_err(|broken| self.note(what, broken))
    }

    /// Begins a read transaction. Later writes do not change what it sees.
    ///
    /// # Errors
    /// Disk errors.
    pub fn look(&mut self, what: &str) -> Result<ReadTransaction, Fault> {
        let begun = self.database().and_then(|open| Ok(open.begin_read()?));
        begun.map_err(|broken| self.note(what, broken))
    }

    /// Runs one read transaction.
    ///
    /// # Errors
    /// Disk errors; invalid contents.
    pub fn read<T>(
        &mut self,
        what: &str,
        work: impl FnOnce(&ReadTransaction) -> Result<T, Broken>,
    ) -> Result<T, Fault> {
        let txn = self.look(what)?;
        work(&txn).map_err(|broken| self.note(what, broken))
    }

    fn database(&self) -> Result<&Database, Broken> {
        let closed = || Broken::Redb(redb::Error::DatabaseClosed);
        self.open.as_ref().ok_or_else(closed)
    }

    /// Closes the file cleanly, or as far as possible after an error.
    ///
    /// # Errors
    /// Disk errors.
    pub fn close(&mut self) -> Result<(), Fault> {
        match self.open.take() {
            Some(open) => open.close().map_err(|error| self.note("close", error.into())),
            None => Ok(()),
        }
    }
}

/// The format version of the file, if this program supports it.
fn read_format(meta: &impl ReadableTable<&'static str, &'static [u8]>) -> Result<u32, Broken> {
    let format = get_meta(meta, FORMAT)?.ok_or("the format version is missing".to_owned())?;
    let format = format.as_ref().try_into().map(u32::from_le_bytes);
    match format.map_err(|_| "the format version is truncated".to_owned())? {
        known @ FORMAT_OLDEST..=FORMAT_VERSION => Ok(known),
        newer if newer > FORMAT_VERSION => {
            Err(DecodeError::NewerFormat { found: newer, supported: FORMAT_VERSION }.into())
        }
        older => Err(Broken::Wrong(format!("invalid format version: {older}"))),
    }
}

/// Writes the format version of the file.
pub fn put_format(
    meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    version: u32,
) -> Result<(), Broken> {
    put_meta(meta, FORMAT, &version.to_le_bytes())
}

/// The owner of the file. Also checks the format version.
pub fn read_identity(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
) -> Result<Identity, Broken> {
    read_format(meta)?;
    let bytes = get_meta(meta, IDENTITY)?.ok_or("the node identity is missing".to_owned())?;
    let cut = || Broken::Wrong("the node identity is truncated".to_owned());
    let (node, cluster) = bytes.split_at_checked(8).ok_or_else(cut)?;
    Ok(Identity {
        node: u64::from_le_bytes(node.try_into().map_err(|_| cut())?),
        cluster: u128::from_le_bytes(cluster.try_into().map_err(|_| cut())?),
    })
}

/// Reads a value of the metadata table and checks its checksum.
pub fn get_meta(
    meta: &impl ReadableTable<&'static str, &'static [u8]>,
    key: &str,
) -> Result<Option<Bytes>, Broken> {
    match meta.get(key)? {
        Some(sealed) => Ok(Some(unseal(key, sealed.value())?)),
        None => Ok(None),
    }
}

/// Writes a value to the metadata table.
pub fn put_meta(
    meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    key: &str,
    value: &[u8],
) -> Result<(), Broken> {
    meta.insert(key, seal(key, value).as_slice())?;
    Ok(())
}
