//! The state directory of one pair of servers. Its files are listed in `src/migrate/README.md`.

use super::item::Item;
use nacre_reconcile::ClusterId;
use nacre_runtime::clock::wall_ms;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{error, fmt};

const LOCK_FILE: &str = "bridge.lock";
const IMPORTED_FILE: &str = "imported.json";
const WRITE_LOG: &str = "writes.jsonl";

/// Size at which the write log is rotated. One previous file is kept.
const WRITE_LOG_BYTES_MAX: u64 = 256 * 1024 * 1024;

#[derive(Debug)]
pub struct StateError {
    pub path: PathBuf,
    pub cause: io::Error,
}

impl StateError {
    pub fn new(path: &Path, cause: impl Into<io::Error>) -> Self {
        Self { path: path.to_owned(), cause: cause.into() }
    }
}

impl fmt::Display for StateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.cause)
    }
}

impl error::Error for StateError {}

/// The items that imports have seen on the source.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ImportedItems {
    /// The cluster IDs of the source and the target at the last import; `None` for a Nacos server.
    pub clusters: [Option<ClusterId>; 2],
    pub items: BTreeSet<Item>,
    /// Those `items` known to have reached the target. If one is missing there, it was deleted.
    #[serde(default)]
    pub copied: BTreeSet<Item>,
}

/// The path of the state directory, which may not exist yet.
#[derive(Debug, Clone)]
pub struct StateDirectory(pub PathBuf);

impl StateDirectory {
    pub fn new(root: &Path, old: &str, new: &str) -> Self {
        let name = |base: &str| {
            let address = base.split_once("://").map_or(base, |(_, rest)| rest);
            let is_kept = |it: char| it.is_ascii_alphanumeric() || ".-".contains(it);
            address.trim_end_matches("/nacos").replace(|it| !is_kept(it), "_")
        };
        Self(root.join(format!("{}--{}{}", name(old), name(new), network_suffix([old, new]))))
    }

    /// Creates the directory, readable by this user only: the write log holds config contents.
    pub fn create(&self) -> Result<(), StateError> {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        created.map_err(|error| StateError::new(&self.0, error))
    }

    /// Takes the lock that a running bridge holds.
    ///
    /// # Errors
    /// Fails if another bridge holds the lock or the file cannot be created.
    pub fn lock(&self) -> Result<File, StateError> {
        let path = self.0.join(LOCK_FILE);
        let file = open_for_append(&path).map_err(|error| StateError::new(&path, error))?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::Error(error)) => Err(StateError::new(&path, error)),
            Err(TryLockError::WouldBlock) => {
                Err(StateError::new(&path, io::Error::other("another bridge is running")))
            }
        }
    }

    pub fn is_locked(&self) -> bool {
        File::open(self.0.join(LOCK_FILE)).is_ok_and(|file| file.try_lock_shared().is_err())
    }

    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, StateError> {
        let path = self.0.join(name);
        match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(StateError::new(&path, error)),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|it| StateError::new(&path, it)),
        }
    }

    pub fn save(&self, name: &str, value: &impl Serialize) -> Result<(), StateError> {
        let bytes = serde_json::to_vec(value).map_err(|error| StateError::new(&self.0, error))?;
        self.replace(name, &bytes)
    }

    /// Replaces a file atomically and durably.
    pub fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), StateError> {
        let path = self.0.join(name);
        nacre_runtime::file::write_atomic(&path, bytes)
            .map_err(|error| StateError::new(&path, error))
    }

    /// Appends to a file durably.
    pub fn append(&self, name: &str, bytes: &[u8]) -> Result<(), StateError> {
        let path = self.0.join(name);
        let write = || {
            let mut file = open_for_append(&path)?;
            file.write_all(bytes)?;
            file.sync_data()
        };
        write().map_err(|error| StateError::new(&path, error))
    }

    /// Appends [`format_log_line`] lines to the write log, before the writes are sent.
    ///
    /// # Errors
    /// Fails if the log cannot be written. The caller must then not send the writes.
    pub fn log_writes(&self, records: &str) -> Result<(), StateError> {
        let path = self.0.join(WRITE_LOG);
        if fs::metadata(&path).is_ok_and(|file| file.len() > WRITE_LOG_BYTES_MAX) {
            let rotated = fs::rename(&path, self.0.join(format!("{WRITE_LOG}.1")));
            rotated.map_err(|error| StateError::new(&path, error))?;
        }
        self.append(WRITE_LOG, records.as_bytes())
    }

    pub fn load_imported(&self) -> Result<ImportedItems, StateError> {
        let with_remedy = |StateError { path, cause }| {
            let text = format!(
                "{cause}; repair the file, or delete it to discard the record of earlier imports"
            );
            StateError::new(&path, io::Error::other(text))
        };
        Ok(self.load(IMPORTED_FILE).map_err(with_remedy)?.unwrap_or_default())
    }

    pub fn save_imported(&self, imported: &ImportedItems) -> Result<(), StateError> {
        self.save(IMPORTED_FILE, imported)
    }
}

pub fn format_log_line(action: &str, server: &str, item: &Item, replaced: &Value) -> String {
    let record = json!({
        "time_ms": wall_ms(), "action": action, "server": server, "item": item, "replaced": replaced,
    });
    format!("{record}\n")
}

/// Returns a directory name suffix that identifies the network namespace, if both servers have
/// loopback addresses: the same loopback address is a different server in each namespace.
fn network_suffix(bases: [&str; 2]) -> String {
    let hosts = ["://127.", "://localhost:", "://[::1]"];
    let is_loopback = bases.iter().all(|base| hosts.iter().any(|host| base.contains(host)));
    let namespace = fs::metadata("/proc/self/ns/net").ok().filter(|_| is_loopback);
    namespace.map(|it| format!("--net{}", it.ino())).unwrap_or_default()
}

fn open_for_append(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).mode(0o600).open(path)
}
