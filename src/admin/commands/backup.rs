//! `nacre backup`: writes the replicated state, as of one position of the log, to a directory with
//! a manifest of checksums.
//!
//! The node only reads: its storage thread returns the chunks of a checkpoint one at a time, and
//! later checkpoints do not change them. The tool writes the files, under a temporary name until
//! they are complete and synced. So a slow or full backup disk does not affect the node, and a
//! directory with the final name is a complete backup.

use super::display::{cell, optional_cell};
use super::restore::read_clock_file;
use super::staleness;
use super::wire::{CommandError, CommandResult, ResponseWriter, Sink, decode};
use super::{database_marker, display, labels};
use bytes::Bytes;
use nacre_messages::to_json;
use nacre_node::kms::Kms;
use nacre_node::reactor::replica::Replica;
pub(super) use nacre_runtime::file::DIRECTORY_MODE;
use nacre_runtime::file::FILE_MODE;
use nacre_storage::at_rest::{DataKeyStore, KeyEnvelope};
use nacre_storage::raft::encoding::{self, Totals};
use nacre_storage::raft::{DIR, Group, StoreError};
use nacre_terminal::table;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub const MANIFEST: &str = "manifest.json";

/// The file with the records: length-prefixed chunks, each with its own checksum.
pub const STATE: &str = "state.nacre";

/// Format version of an unencrypted backup's two files. Unknown versions are rejected.
pub const FORMAT: u32 = 1;
pub const ENCRYPTED_FORMAT: u32 = 2;

/// Exit code for a backup that is complete, but may be stale.
pub const EXIT_STALE: u8 = 7;

pub(super) const MANIFEST_BYTES_MAX: u64 = 1 << 20;

pub const LENGTH_BYTES: usize = 4;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    pub version: String,
    pub made_ms: u64,
    pub node: String,
    pub cluster: String,
    /// The term and index of the last log entry in the backup.
    pub term: u64,
    pub index: u64,
    pub families: BTreeMap<u8, TableSummary>,
    pub pieces: u64,
    pub bytes: u64,
    /// The checksum of the [`STATE`] file.
    pub sha256: String,
    /// The key that encrypts the chunks; `None` if they are plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<KeyEnvelope>,
    /// The external database that holds the configs, namespaces and users missing from this backup.
    /// Not covered by the manifest's checksum, because older versions do not know this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The reason that the backup may lack acknowledged writes. It has a separate checksum, so that
    /// older versions can still verify the other fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<String>,
    /// The node's `clock` file, so that revisions do not decrease after a restore. Not checksummed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableSummary {
    pub name: String,
    pub records: u64,
    /// The sum of the checksums of the table's records, in hexadecimal.
    pub digest: String,
}

#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    #[error("{MANIFEST} is invalid: {0}")]
    Json(#[from] serde_json::Error),
    #[error("{MANIFEST} has unsupported format {0}; supported: {FORMAT} and {ENCRYPTED_FORMAT}")]
    Format(Value),
    #[error("{MANIFEST}: checksum mismatch")]
    Checksum,
    #[error("{MANIFEST}: invalid digest of table {0}")]
    Digest(String),
}

impl Manifest {
    /// Returns each table's record count and digest. Fails if a digest is not hexadecimal.
    pub fn table_totals(&self) -> Result<Totals, ManifestError> {
        let mut totals = Totals::default();
        for (number, table) in &self.families {
            let digest = u64::from_str_radix(&table.digest, 16);
            let digest = digest.map_err(|_| ManifestError::Digest(table.name.clone()))?;
            let total = encoding::TableTotal { count: table.records, digest };
            totals.0.insert(*number, total);
        }
        Ok(totals)
    }

    pub fn to_file_text(&self) -> Result<String, serde_json::Error> {
        let manifest = serde_json::to_value(self)?;
        let mut sealed = json!({ "manifest": manifest, "sha256": manifest_checksum(self)? });
        if let Some(sum) = self.stale_reason_checksum() {
            sealed["stale_sha256"] = sum.into();
        }
        Ok(format!("{sealed:#}\n"))
    }

    pub fn parse(text: &str) -> Result<Self, ManifestError> {
        let mut sealed: Value = serde_json::from_str(text)?;
        let format = &sealed["manifest"]["format"];
        if ![FORMAT, ENCRYPTED_FORMAT].iter().any(|supported| format == supported) {
            return Err(ManifestError::Format(format.clone()));
        }
        let manifest: Self = serde_json::from_value(sealed["manifest"].take())?;
        if sealed["sha256"] != manifest_checksum(&manifest)?
            || sealed["stale_sha256"].as_str() != manifest.stale_reason_checksum().as_deref()
        {
            return Err(ManifestError::Checksum);
        }
        Ok(manifest)
    }

    fn stale_reason_checksum(&self) -> Option<String> {
        self.stale.as_ref().map(|reason| hex::encode(Sha256::digest(reason)))
    }

    pub fn exit_code(&self) -> u8 {
        // Offline backups are deliberate, and scripts for older releases expect them to succeed.
        if self.stale.as_ref().is_some_and(|reason| reason != staleness::STOPPED) {
            EXIT_STALE
        } else {
            0
        }
    }
}

pub(crate) fn read_manifest(backup: &Path) -> io::Result<String> {
    let mut text = String::new();
    File::open(backup.join(MANIFEST))?.take(MANIFEST_BYTES_MAX).read_to_string(&mut text)?;
    Ok(text)
}

fn manifest_checksum(manifest: &Manifest) -> Result<String, serde_json::Error> {
    let covered = Manifest { database: None, stale: None, clock: None, ..manifest.clone() };
    Ok(hex::encode(Sha256::digest(serde_json::to_vec(&covered)?)))
}

/// The first part of the response to a backup request; the chunks follow it.
#[derive(Serialize, Deserialize)]
struct BackupHead {
    node: String,
    cluster: String,
    term: u64,
    index: u64,
    stale: Option<String>,
    families: BTreeMap<u8, TableSummary>,
    /// The key service of a node whose chunks the receiver must encrypt. The node's key
    /// file may be gone, so it is no evidence that the node is unencrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_service: Option<PathBuf>,
    /// Only a [`Sealer`] sets the key, the clock and the database.
    key: Option<KeyEnvelope>,
    clock: Option<Value>,
    database: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct BackupEnd {
    /// The number of chunks.
    pieces: u64,
}

/// Sends a backup from the node to `nacre backup`: a header, then the checkpoint's chunks. If set,
/// `stale` explains why the backup may lack acknowledged writes.
///
/// # Errors
/// Fails if the checkpoint that precedes the backup fails.
pub async fn send_backup(
    group: &Group<Replica>,
    stale: Option<&str>,
    out: &mut impl ResponseWriter,
) -> CommandResult {
    let failed = |error: StoreError| CommandError::rejected(format!("backup failed: {error}"));
    let status = group.status();
    let mut checkpoint = group.copy_state().await.map_err(failed)?;
    let tables = checkpoint.totals.0.iter().map(|(number, total)| {
        let name =
            encoding::table_of(*number).map_or("unknown".to_owned(), |table| format!("{table:?}"));
        let digest = format!("{:016x}", total.digest);
        (*number, TableSummary { name: name.to_lowercase(), records: total.count, digest })
    });
    let head = BackupHead {
        node: format!("{:016x}", status.node),
        cluster: format!("{:032x}", status.cluster),
        term: checkpoint.term,
        index: checkpoint.index,
        stale: stale.map(str::to_owned),
        families: tables.collect(),
        key_service: group.key_service(),
        key: None,
        clock: None,
        database: None,
    };
    out.write_part(to_json(&head)).await?;

    let mut chunk_count = 0_u64;
    while let Some(chunk) = checkpoint.chunks.next().await.map_err(failed)? {
        chunk_count += 1;
        out.write_bytes(chunk).await?;
    }
    Ok(to_json(&BackupEnd { pieces: chunk_count }))
}

/// What a backup takes from the files of its node.
#[derive(Debug)]
pub(super) struct Origin {
    /// A new key, if the node is encrypted.
    key_store: Option<DataKeyStore>,
    clock: Option<Value>,
    database: Option<String>,
}

impl Origin {
    /// Blocks, and fails if the key service is unavailable.
    pub fn read(data: &Path, key_service: Option<PathBuf>) -> Result<Self, CommandError> {
        let no_backup = |error| CommandError::cannot_run(format!("backup failed: {error}"));

        Ok(Self {
            key_store: create_backup_key(key_service).map_err(no_backup)?,
            clock: read_clock_file(data),
            database: database_marker::read(data),
        })
    }
}

fn create_backup_key(key_service: Option<PathBuf>) -> io::Result<Option<DataKeyStore>> {
    key_service.map(|socket| Kms::new(socket).create_data_key()).transpose()
}

/// Prepares a backup for another host: adds its origin to the header, and encrypts the chunks.
pub(super) struct Sealer<'a, W> {
    origin: Origin,
    chunks: u64,
    out: &'a mut W,
}

impl<'a, W> Sealer<'a, W> {
    pub fn new(origin: Origin, out: &'a mut W) -> Self {
        Self { origin, chunks: 0, out }
    }
}

impl<W: ResponseWriter> ResponseWriter for Sealer<'_, W> {
    async fn write_part(&mut self, part: Value) -> io::Result<()> {
        let Origin { key_store, clock, database } = &self.origin;
        let head = BackupHead {
            key_service: None,
            key: key_store.as_ref().map(|key_store| key_store.envelope.clone()),
            clock: clock.clone(),
            database: database.clone(),
            ..BackupHead::deserialize(&part)?
        };
        self.out.write_part(to_json(&head)).await
    }

    async fn write_bytes(&mut self, mut chunk: Bytes) -> io::Result<()> {
        if let Some(key_store) = &self.origin.key_store {
            chunk = key_store.key.seal(&self.chunks.to_le_bytes(), &chunk)?.into();
        }
        self.chunks += 1;
        self.out.write_bytes(chunk).await
    }
}

#[derive(Debug)]
pub struct BackupWriter {
    target: PathBuf,
    temp_dir: PathBuf,
    file: File,
    hasher: Sha256,
    key_store: Option<DataKeyStore>,
    /// The data directory of a node on this host, whose backup this writer encrypts.
    local_data: Option<PathBuf>,
    head: Option<Value>,
    clock: Option<Value>,
    chunks: u64,
    bytes: u64,
    is_done: bool,
}

impl BackupWriter {
    /// Begins a backup of the node in `data`. An encrypted node's backup gets a new key when the
    /// node responds. Fails if [`BackupWriter::new`] fails.
    pub fn for_node(data: &Path, target: &Path) -> Result<Self, CommandError> {
        let mut writer = Self::new(target, None)?;
        writer.local_data = Some(data.to_owned());
        writer.clock = read_clock_file(data);
        Ok(writer)
    }

    /// Creates a temporary directory next to `target`.
    ///
    /// # Errors
    /// Fails if `target` exists and is not empty, or if the directory cannot be created.
    pub fn new(target: &Path, key_store: Option<DataKeyStore>) -> Result<Self, CommandError> {
        let path = target.display();
        if fs::read_dir(target).is_ok_and(|mut entries| entries.next().is_some()) {
            let text = format!("{path} is not empty; specify a new or empty directory");
            return Err(CommandError::rejected(text));
        }
        let create_error =
            |error: io::Error| CommandError::cannot_run(format!("cannot create {path}: {error}"));
        let name =
            target.file_name().ok_or_else(|| create_error(io::ErrorKind::InvalidInput.into()))?;
        let mut temp_dir = name.to_owned();
        temp_dir.push(format!(".partial-{}", std::process::id()));
        let temp_dir = target.with_file_name(temp_dir);
        // A killed process with the same PID may have left this directory.
        let _ = fs::remove_dir_all(&temp_dir);
        DirBuilder::new()
            .recursive(true)
            .mode(DIRECTORY_MODE)
            .create(&temp_dir)
            .map_err(create_error)?;
        let file = create_private_file(&temp_dir.join(STATE)).map_err(create_error)?;
        let (sum, target) = (Sha256::new(), target.to_owned());
        let (head, chunk_count, bytes, is_done) = (None, 0, 0, false);
        Ok(Self {
            target,
            temp_dir,
            file,
            hasher: sum,
            key_store,
            local_data: None,
            head,
            clock: None,
            chunks: chunk_count,
            bytes,
            is_done,
        })
    }

    /// Syncs the backup's files and renames its directory, once the node has sent everything.
    pub fn finish(
        mut self,
        done: &Value,
        made_ms: u64,
        database: Option<String>,
    ) -> Result<Manifest, CommandError> {
        let target = self.target.display().to_string();
        let mut manifest = self.build_manifest(done, made_ms).ok_or_else(|| {
            CommandError::cannot_run("backup failed: the node's response is incomplete")
        })?;
        manifest.database = database.or(manifest.database);
        let saved = (|| {
            self.file.sync_all()?;
            let mut file = create_private_file(&self.temp_dir.join(MANIFEST))?;
            file.write_all(manifest.to_file_text()?.as_bytes())?;
            file.sync_all()?;
            File::open(&self.temp_dir)?.sync_all()?;
            fs::rename(&self.temp_dir, &self.target)?;
            self.is_done = true;
            match self.target.parent().filter(|parent| !parent.as_os_str().is_empty()) {
                Some(parent) => File::open(parent)?.sync_all(),
                None => File::open(".")?.sync_all(),
            }
        })();
        saved.map_err(|error: io::Error| {
            CommandError::cannot_run(format!("backup failed: cannot write {target}: {error}"))
        })?;
        Ok(manifest)
    }

    fn build_manifest(&mut self, done: &Value, made_ms: u64) -> Option<Manifest> {
        let head: BackupHead = decode(&self.head.take()?).ok()?;
        let end: BackupEnd = decode(done).ok()?;
        if end.pieces != self.chunks {
            return None;
        }

        let key = match &self.key_store {
            Some(key_store) => Some(key_store.envelope.clone()),
            None => head.key,
        };
        Some(Manifest {
            format: if key.is_some() { ENCRYPTED_FORMAT } else { FORMAT },
            version: env!("CARGO_PKG_VERSION").to_owned(),
            made_ms,
            node: head.node,
            cluster: head.cluster,
            term: head.term,
            index: head.index,
            families: head.families,
            pieces: self.chunks,
            bytes: self.bytes,
            sha256: hex::encode(std::mem::take(&mut self.hasher).finalize()),
            key,
            database: head.database,
            stale: head.stale,
            clock: self.clock.take().or(head.clock),
        })
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hasher.update(bytes);
        self.bytes += bytes.len() as u64;
        let path = self.temp_dir.join(STATE).display().to_string();
        self.file.write_all(bytes).map_err(|error| io::Error::other(format!("{path}: {error}")))
    }
}

impl Sink for BackupWriter {
    fn on_part(&mut self, part: Value) -> io::Result<()> {
        if let Some(data) = &self.local_data {
            // A node of an earlier release does not name its key service.
            let key_service = match BackupHead::deserialize(&part)?.key_service {
                None => KeyEnvelope::read(&data.join(DIR))?.map(|envelope| envelope.kms),
                named => named,
            };
            self.key_store = create_backup_key(key_service)?;
        }

        self.head = Some(part);
        Ok(())
    }

    fn on_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        let sealed = match &self.key_store {
            Some(key_store) => Some(key_store.key.seal(&self.chunks.to_le_bytes(), bytes)?),
            None => None,
        };
        let bytes = sealed.as_deref().unwrap_or(bytes);
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.append(&length.to_le_bytes())?;
        self.append(bytes)?;
        self.chunks += 1;
        Ok(())
    }
}

impl Drop for BackupWriter {
    fn drop(&mut self) {
        if !self.is_done {
            let _ = fs::remove_dir_all(&self.temp_dir);
        }
    }
}

fn create_private_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(path)
}

pub fn summary_text(manifest: &Manifest, target: &Path) -> String {
    let count =
        |table: &TableSummary| display::plural(table.records, labels::table_label(&table.name));
    let counts: Vec<String> = manifest.families.values().map(count).collect();
    let advice = match &manifest.key {
        None => "protect this backup: it contains password hashes and the token signing key",
        Some(_) => "this backup is encrypted: restoring it requires the key service",
    };
    format!(
        "{}: backed up everything up to log entry {} of term {}, {}\ncontents: {}\n{advice}\n{}",
        target.display(),
        manifest.index,
        manifest.term,
        display::format_bytes(manifest.bytes),
        counts.join(", "),
        format_warnings(manifest)
    )
}

/// Warnings about data that the backup lacks or may lack, one per line.
pub(crate) fn format_warnings(manifest: &Manifest) -> String {
    let database = manifest.database.iter().map(|database| {
        format!(
            "NOT included: configs, their history, namespaces, quotas and users. Back up the \
             external database separately: {database}\n"
        )
    });
    let stale = manifest.stale.iter().map(|reason| {
        format!("WARNING this backup may be stale and lack acknowledged writes: {reason}\n")
    });
    database.chain(stale).collect()
}

/// A backup in the output of `nacre inspect backups`. An invalid one has no time and no index.
#[derive(Debug, Serialize)]
pub struct ListedBackup {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    warning: Option<String>,
}

/// Describes the backups in `directory` and up to two levels below it, where scheduled backups are
/// stored. Only their manifests are verified.
pub fn list_backups(directory: &Path) -> Result<Vec<ListedBackup>, CommandError> {
    let unreadable = |error| CommandError::cannot_run(format!("{}: {error}", directory.display()));
    fs::read_dir(directory).map_err(unreadable)?;
    let mut rows = Vec::new();
    find_backups(directory, 2, &mut rows);
    Ok(rows)
}

fn find_backups(path: &Path, depth: usize, rows: &mut Vec<ListedBackup>) {
    let path_text = path.display().to_string();
    let invalid = |error: String| ListedBackup {
        path: path_text.clone(),
        time: None,
        index: None,
        warning: Some(error),
    };
    match read_manifest(path).map(|text| Manifest::parse(&text)) {
        Ok(Ok(manifest)) => rows.push(ListedBackup {
            path: path_text,
            time: Some(display::time(manifest.made_ms)),
            index: Some(manifest.index),
            warning: manifest.stale.map(|reason| format!("may be stale: {reason}")),
        }),
        Ok(Err(error)) => rows.push(invalid(error.to_string())),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            rows.push(invalid(error.to_string()));
        }
        Err(_) if depth == 0 => {}
        Err(_) => match subdirectories(path) {
            Ok(children) => children.iter().for_each(|child| find_backups(child, depth - 1, rows)),
            Err(error) => rows.push(invalid(error.to_string())),
        },
    }
}

/// Returns the sorted subdirectories. Skips hidden ones, which hold unfinished scheduled backups.
fn subdirectories(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut children = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.path().is_dir() && !entry.file_name().as_encoded_bytes().starts_with(b".") {
            children.push(entry.path());
        }
    }
    children.sort();
    Ok(children)
}

pub fn format_table(backups: &[ListedBackup]) -> String {
    let rows = backups.iter().map(|backup| {
        vec![
            cell(&backup.path),
            optional_cell(backup.time.as_ref().map(|time| format!("{time}Z"))),
            optional_cell(backup.index),
            optional_cell(backup.warning.as_ref()),
        ]
    });
    table::format_table(&["BACKUP", "TIME (UTC)", "INDEX", "WARNING"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_manifest() -> Manifest {
        let table =
            TableSummary { name: "config".to_owned(), records: 3, digest: "00ff".to_owned() };
        Manifest {
            format: FORMAT,
            version: "0".to_owned(),
            made_ms: 1,
            node: "n".to_owned(),
            cluster: "c".to_owned(),
            term: 2,
            index: 9,
            families: BTreeMap::from([(1, table)]),
            pieces: 1,
            bytes: 10,
            sha256: "x".to_owned(),
            key: None,
            clock: None,
            database: None,
            stale: None,
        }
    }

    #[test]
    fn manifest_round_trips_and_detects_tampering() {
        let sealed = sample_manifest().to_file_text().unwrap();
        assert_eq!(Manifest::parse(&sealed).unwrap(), sample_manifest());
        assert_eq!(sample_manifest().table_totals().unwrap().0[&1].digest, 0xff);
        for (from, to) in [("\"index\": 9", "\"index\": 8"), ("config", "gonfig")] {
            assert!(sealed.contains(from));
            let error = Manifest::parse(&sealed.replace(from, to)).unwrap_err().to_string();
            assert!(error.contains("checksum mismatch"), "{error}");
        }
        let with_database = Manifest { database: Some("db".to_owned()), ..sample_manifest() };
        assert_eq!(Manifest::parse(&with_database.to_file_text().unwrap()).unwrap(), with_database);
        let newer = sealed.replace("\"format\": 1", "\"format\": 3");
        assert!(Manifest::parse(&newer).unwrap_err().to_string().contains("unsupported format 3"));
        for text in ["", "{", "[]", "null"] {
            assert!(Manifest::parse(text).is_err(), "{text}");
        }
    }
}
