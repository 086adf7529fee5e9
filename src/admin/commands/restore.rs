//! `nacre restore`: creates a node in a new cluster from a backup. All checksums are compared with
//! the manifest before anything is written, and the store gets its final name when it is complete.

use super::backup::{self, LENGTH_BYTES, MANIFEST, Manifest, STATE};
use super::display::zoned_time;
use super::reset::{self, StoreEncryption};
use super::wire::{CHUNK_BYTES_MAX, CommandError};
use bytes::Bytes;
use nacre_control::timeline::restore::{RESTORE_NOTE_FILE, RestoreNote};
use nacre_node::kms::Kms;
use nacre_storage::at_rest::{DataKey, DataKeyStore, SEAL_BYTES};
use nacre_storage::raft::encoding::{Totals, decode_chunk, record_checksum};
use nacre_storage::raft::files::sealed::files;
use nacre_storage::raft::from_backup::{RestoreMeta, create_store};
use nacre_storage::raft::marker::Marker;
use nacre_storage::raft::{DIR, Directory};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Name of the file in the data directory that records the highest revision.
pub const CLOCK_FILE: &str = "clock";

/// Entries that a target directory may contain and still count as empty: settings, a volume's
/// `lost+found`, leftovers of an earlier attempt, and the clock file and marker of previous data.
const IGNORED_ENTRIES: [&str; 7] = [
    "conf",
    "lost+found",
    LOCK_FILE,
    STAGING_DIR,
    CLOCK_FILE,
    RESTORE_NOTE_FILE,
    Marker::StoreCreated.file_name(),
];

pub(super) const STAGING_DIR: &str = "raft.new";

/// Whether a restore into this directory was interrupted, so that a node would start with no data.
pub fn is_restore_interrupted(data: &Path) -> bool {
    data.join(STAGING_DIR).exists() && nacre_storage::raft::is_new_store(&data.join(DIR))
}

/// Verifies all checksums of a backup, and returns its manifest and decryption key.
pub fn verify(backup: &Path, kms: Option<&Kms>) -> Result<(Manifest, BackupKey), CommandError> {
    let unreadable = |error: io::Error| {
        CommandError::cannot_run(format!(
            "{} is not a backup: {error}",
            backup.join(MANIFEST).display()
        ))
    };
    let text = backup::read_manifest(backup).map_err(unreadable)?;
    let corrupt =
        |reason: String| CommandError::rejected(format!("WRONG {}: {reason}", backup.display()));
    let manifest = Manifest::parse(&text).map_err(|error| corrupt(error.to_string()))?;
    let expected = manifest.table_totals().map_err(|error| corrupt(error.to_string()))?;
    let mut actual = Totals::default();
    let key = decrypt_backup_key(&manifest, kms)
        .map_err(|error| CommandError::cannot_run(error.to_string()))?;
    let chunks = ChunkReader::open(backup, key.clone());
    let mut chunks = chunks.map_err(|error| corrupt(format!("{STATE}: {error}")))?;
    for chunk in chunks.by_ref() {
        let chunk = chunk.map_err(|error| corrupt(format!("{STATE}: {error}")))?;
        for record in decode_chunk(chunk).map_err(|reason| corrupt(format!("{STATE}: {reason}")))? {
            let value = record.value.unwrap_or_default();
            let checksum = record_checksum(record.table, &record.key, &value);
            actual.add_record(record.table as u8, checksum, value.len());
        }
    }
    let sum = hex::encode(chunks.sum.finalize());
    if (chunks.count, chunks.bytes, &sum) != (manifest.pieces, manifest.bytes, &manifest.sha256) {
        return Err(corrupt(format!(
            "{STATE} has {} bytes in {} chunks with checksum {sum}; {MANIFEST} expects {} bytes \
             in {} chunks with checksum {}",
            chunks.bytes, chunks.count, manifest.bytes, manifest.pieces, manifest.sha256
        )));
    }
    if actual != expected {
        return Err(corrupt(format!("the records in {STATE} do not match {MANIFEST}")));
    }
    Ok((manifest, key))
}

/// The key that decrypts the chunks of a backup; `None` if they are plaintext.
pub type BackupKey = Option<Arc<DataKey>>;

/// Decrypts the backup's key. `kms` overrides the backup's key service, which may have moved.
fn decrypt_backup_key(manifest: &Manifest, kms: Option<&Kms>) -> io::Result<BackupKey> {
    let Some(envelope) = &manifest.key else { return Ok(None) };
    let kms = Kms::select(kms, envelope);
    Ok(Some(kms.unwrap_key(envelope.clone())?.key))
}

#[derive(Debug)]
pub struct RestoreOptions<'a> {
    /// The address that the store records for the node.
    pub address: String,
    /// The key service in `nacre.data.kms`.
    pub kms: Option<&'a Kms>,
    /// Whether to move existing data aside instead of rejecting a non-empty directory.
    pub replaces: bool,
    /// Do not encrypt the store, although the backup or the replaced store is encrypted.
    pub is_plaintext: bool,
    pub now_ms: u64,
}

/// Creates a new node's store in a data directory that the caller has locked. Returns a report.
///
/// # Errors
/// The directory is not empty, the key service is unavailable, or writing has failed.
pub fn restore(
    backup: &Path,
    (manifest, key): (&Manifest, BackupKey),
    data: &Path,
    options: RestoreOptions<'_>,
) -> Result<String, CommandError> {
    let path = data.display();
    let write_error =
        |error: io::Error| CommandError::cannot_run(format!("failed to write {path}: {error}"));
    for entry in fs::read_dir(data).map_err(write_error)? {
        let name = entry.map_err(write_error)?.file_name();
        if !options.replaces && !IGNORED_ENTRIES.iter().any(|ignored| name == *ignored) {
            return Err(CommandError::rejected(format!(
                "{path} is not empty: it contains {}; restore into an empty directory, or set its \
                 data aside with --replace",
                name.display()
            )));
        }
    }
    reset::reject_linked_store(data)?;

    let key_store = create_store_key(manifest, data, &options);
    let key_store = key_store.map_err(|error| CommandError::cannot_run(error.to_string()))?;
    // The existing data stays in place until the new store is complete.
    let staged = stage_store(backup, (manifest, key), data, (options.address, key_store.as_ref()))?;
    let previous = reset::move_state_aside(data, &[], options.now_ms).map_err(write_error)?;
    restore_clock_file(manifest, data).map_err(write_error)?;

    let user = format!("uid:{}", rustix::process::geteuid().as_raw());
    let note = RestoreNote { backup_time: zoned_time(manifest.made_ms), user };
    note.write(data).map_err(write_error)?;

    fs::rename(staged, data.join(DIR)).map_err(write_error)?;
    File::open(data).and_then(|directory| directory.sync_all()).map_err(write_error)?;
    Ok(format!(
        "{path}: restored the backup up to log entry {} as the first node of a new cluster; start \
         it with `nacre --data {path}`. For a cluster, add the member list and start the other \
         nodes with empty data directories\nencryption at rest: {}\n{}{}",
        manifest.index,
        if key_store.is_some() { "on" } else { "off" },
        reset::format_previous_data_notice(previous.as_deref()),
        backup::format_warnings(manifest)
    ))
}

/// Creates the new store's data key with the key service of the settings, else of the replaced
/// store, else of the backup. Returns `None` if the store is not to be encrypted.
fn create_store_key(
    manifest: &Manifest,
    data: &Path,
    options: &RestoreOptions<'_>,
) -> io::Result<Option<DataKeyStore>> {
    if options.is_plaintext {
        return Ok(None);
    }
    match (StoreEncryption::detect(data, options.kms), &manifest.key) {
        (StoreEncryption::On(kms), _) => kms.create_data_key().map(Some),
        (_, Some(envelope)) => Kms::new(envelope.kms.clone()).create_data_key().map(Some),
        (StoreEncryption::Off, None) => Ok(None),
        (StoreEncryption::UnknownService(reason), None) => Err(io::Error::other(format!(
            "{reason}; specify it with -D nacre.data.kms=..., or disable encryption with \
             --plaintext"
        ))),
    }
}

/// Reads the clock file of a data directory. An unreadable one is ignored, as at startup.
pub(super) fn read_clock_file(data: &Path) -> Option<Value> {
    serde_json::from_slice(&fs::read(data.join(CLOCK_FILE)).ok()?).ok()
}

/// Writes the backup's clock file, unless the directory has one with a higher revision.
fn restore_clock_file(manifest: &Manifest, data: &Path) -> io::Result<()> {
    let revision = |clock: &Value| clock["revisions_to"].as_u64();
    let present = read_clock_file(data).as_ref().and_then(revision);
    let Some(clock) = manifest.clock.as_ref().filter(|clock| revision(clock) > present) else {
        return Ok(());
    };
    let mut file = File::create(data.join(CLOCK_FILE))?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    file.write_all(clock.to_string().as_bytes())?;
    file.sync_all()
}

/// Creates the store of a new cluster's first member under a temporary name, and returns its path.
pub(super) fn stage_store(
    backup: &Path,
    (manifest, key): (&Manifest, BackupKey),
    data: &Path,
    (address, key_store): (String, Option<&DataKeyStore>),
) -> Result<PathBuf, CommandError> {
    let path = data.display();
    let write_error =
        |error: io::Error| CommandError::cannot_run(format!("failed to write {path}: {error}"));
    let staged = data.join(STAGING_DIR);
    match fs::remove_dir_all(&staged) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(write_error(error)),
        _ => {}
    }
    let totals =
        manifest.table_totals().map_err(|error| CommandError::rejected(error.to_string()))?;
    let seed = RestoreMeta { term: manifest.term, index: manifest.index, totals, address };
    let store = files(Directory::new(&staged).map_err(write_error)?, key_store);
    if let Some(key_store) = key_store {
        key_store.envelope.write(&staged).map_err(write_error)?;
    }
    let chunks = ChunkReader::open(backup, key).map_err(write_error)?;
    create_store(store, seed, chunks)
        .map_err(|store_error| CommandError::cannot_run(store_error.message()))?;
    Marker::Forming.set(&staged).map_err(write_error)?;
    Ok(staged)
}

pub(crate) struct ChunkReader {
    file: BufReader<File>,
    key: BackupKey,
    sum: Sha256,
    count: u64,
    bytes: u64,
}

impl ChunkReader {
    pub(crate) fn open(backup: &Path, key: BackupKey) -> io::Result<Self> {
        let file = BufReader::new(File::open(backup.join(STATE))?);
        Ok(Self { file, key, sum: Sha256::new(), count: 0, bytes: 0 })
    }

    fn read_chunk(&mut self) -> io::Result<Option<Bytes>> {
        let mut length = [0; LENGTH_BYTES];
        let mut filled = 0;
        while filled < LENGTH_BYTES {
            match self.file.read(&mut length[filled..])? {
                0 if filled == 0 => return Ok(None),
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => filled += read,
            }
        }
        let bytes = u32::from_le_bytes(length) as usize;
        if bytes > CHUNK_BYTES_MAX + SEAL_BYTES {
            return Err(io::Error::other(format!("invalid chunk size of {bytes} bytes")));
        }
        let mut chunk = vec![0; bytes];
        self.file.read_exact(&mut chunk)?;
        self.sum.update(length);
        self.sum.update(&chunk);
        let number = self.count.to_le_bytes();
        self.count += 1;
        self.bytes += (LENGTH_BYTES + bytes) as u64;
        let Some(key) = &self.key else { return Ok(Some(chunk.into())) };
        let opened = key.open(&number, &chunk).ok_or_else(|| {
            io::Error::other(format!("checksum mismatch in chunk {}", self.count))
        })?;
        Ok(Some(opened.into()))
    }
}

impl Iterator for ChunkReader {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_chunk().transpose()
    }
}

pub const LOCK_FILE: &str = "nacre.lock";
