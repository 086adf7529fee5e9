//! `nacre restore`: creates a node in a new cluster from a backup. All checksums are compared with
//! the manifest before anything is written, and the store gets its final name when it is complete.

use super::backup::{self, LENGTH_BYTES, MANIFEST, Manifest, STATE};
use super::reset::{self, Encryption};
use super::wire::{PIECE_BYTES_MAX, Refusal};
use bytes::Bytes;
use nacre_node::kms::Kms;
use nacre_storage::at_rest::{DataKey, SEAL_BYTES, Vault};
use nacre_storage::raft::encoding::{Totals, record_checksum, take_chunk};
use nacre_storage::raft::files::sealed::files;
use nacre_storage::raft::from_backup::{Seed, create};
use nacre_storage::raft::marker::Marker;
use nacre_storage::raft::{FOLDER, Folder};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Name of the file in the data directory that records the highest revision.
pub const CLOCK_FILE: &str = "clock";

/// What an empty target directory may contain: settings, the directory at the root of a volume,
/// what an earlier attempt left, and the clock file of the node's previous data.
const MAY_BE_THERE: [&str; 5] = ["conf", "lost+found", LOCK_FILE, DRAFT, CLOCK_FILE];

/// Name of the store until it is complete.
pub(super) const DRAFT: &str = "raft.new";

/// Whether a restore into this data directory was interrupted. A node started there would be empty.
pub fn is_interrupted(data: &Path) -> bool {
    data.join(DRAFT).exists() && nacre_storage::raft::is_new(&data.join(FOLDER))
}

/// Checks a whole backup against its checksums. Returns its manifest.
///
/// # Errors
/// What is wrong with it, or why it cannot be read.
pub fn verify(backup: &Path, kms: Option<&Kms>) -> Result<(Manifest, Key), Refusal> {
    let unseen = |error: io::Error| {
        Refusal::unseen(format!("{} is not a backup: {error}", backup.join(MANIFEST).display()))
    };
    let text = backup::read_manifest(backup).map_err(unseen)?;
    let wrong = |why: String| Refusal::no(format!("WRONG {}: {why}", backup.display()));
    let manifest = Manifest::unseal(&text).map_err(|error| wrong(error.to_string()))?;
    let said = manifest.totals().map_err(|error| wrong(error.to_string()))?;
    let mut found = Totals::default();
    let key = key_of(&manifest, kms).map_err(|error| Refusal::unseen(error.to_string()))?;
    let pieces = Pieces::open(backup, key.clone());
    let mut pieces = pieces.map_err(|error| wrong(format!("{STATE}: {error}")))?;
    for piece in pieces.by_ref() {
        let piece = piece.map_err(|error| wrong(format!("{STATE}: {error}")))?;
        for record in take_chunk(piece).map_err(|why| wrong(format!("{STATE}: {why}")))? {
            let value = record.value.unwrap_or_default();
            let checksum = record_checksum(record.table, &record.key, &value);
            found.add(record.table as u8, checksum, value.len());
        }
    }
    let sum = hex::encode(pieces.sum.finalize());
    if (pieces.count, pieces.bytes, &sum) != (manifest.pieces, manifest.bytes, &manifest.sha256) {
        return Err(wrong(format!(
            "{STATE} has {} bytes in {} chunks with checksum {sum}; {MANIFEST} expects {} bytes \
             in {} chunks with checksum {}",
            pieces.bytes, pieces.count, manifest.bytes, manifest.pieces, manifest.sha256
        )));
    }
    if found != said {
        return Err(wrong(format!("the records in {STATE} do not match {MANIFEST}")));
    }
    Ok((manifest, key))
}

/// The key that decrypts the chunks of a backup; `None` if they are plaintext.
pub type Key = Option<Arc<DataKey>>;

/// `kms` overrides the key service that the backup names, for example if its socket has moved.
fn key_of(manifest: &Manifest, kms: Option<&Kms>) -> io::Result<Key> {
    let Some(envelope) = &manifest.key else { return Ok(None) };
    let kms = kms.cloned().unwrap_or_else(|| Kms::new(envelope.kms.clone()));
    Ok(Some(kms.open_key(envelope.clone())?.key))
}

/// How to restore.
#[derive(Debug)]
pub struct Options<'a> {
    /// The address that the store records for the node.
    pub address: String,
    /// `nacre.data.kms`.
    pub kms: Option<&'a Kms>,
    /// Set existing data aside instead of rejecting the directory.
    pub replaces: bool,
    /// Do not encrypt the store, although the backup or the replaced store is encrypted.
    pub is_plaintext: bool,
    pub now_ms: u64,
}

/// Creates the store of a new node in a data directory whose lock the caller holds. Returns a
/// report for the operator.
///
/// # Errors
/// The directory is not empty, the key service is unavailable, or writing has failed.
pub fn restore(
    backup: &Path,
    (manifest, key): (&Manifest, Key),
    data: &Path,
    options: Options<'_>,
) -> Result<String, Refusal> {
    let shown = data.display();
    let cannot = |error: io::Error| Refusal::unseen(format!("failed to write {shown}: {error}"));
    for entry in fs::read_dir(data).map_err(cannot)? {
        let name = entry.map_err(cannot)?.file_name();
        if !options.replaces && !MAY_BE_THERE.iter().any(|known| name == *known) {
            return Err(Refusal::no(format!(
                "{shown} is not empty: it contains {}; restore into an empty directory, or set its \
                 data aside with --replace",
                name.display()
            )));
        }
    }
    let vault = new_vault(manifest, data, &options);
    let vault = vault.map_err(|error| Refusal::unseen(error.to_string()))?;
    // The existing data stays in place until the new store is complete.
    let draft = create_draft(backup, (manifest, key), data, (options.address, vault.as_ref()))?;
    let previous = reset::set_aside(data, &[], options.now_ms).map_err(cannot)?;
    restore_clock(manifest, data).map_err(cannot)?;
    fs::rename(draft, data.join(FOLDER)).map_err(cannot)?;
    File::open(data).and_then(|directory| directory.sync_all()).map_err(cannot)?;
    Ok(format!(
        "{shown}: restored the backup up to log entry {} as the first node of a new cluster; start \
         it with `nacre --data {shown}`. For a cluster, add the member list and start the other \
         nodes with empty data directories\nencryption at rest: {}\n{}{}",
        manifest.index,
        if vault.is_some() { "on" } else { "off" },
        reset::previous_line(previous.as_deref()),
        backup::warnings(manifest)
    ))
}

/// The key of the new store. It is encrypted if the settings, the replaced store or the backup name
/// a key service, in this order.
fn new_vault(manifest: &Manifest, data: &Path, options: &Options<'_>) -> io::Result<Option<Vault>> {
    if options.is_plaintext {
        return Ok(None);
    }
    match (Encryption::find(data, options.kms), &manifest.key) {
        (Encryption::On(kms), _) => kms.create_key().map(Some),
        (_, Some(envelope)) => Kms::new(envelope.kms.clone()).create_key().map(Some),
        (Encryption::Off, None) => Ok(None),
        (Encryption::UnknownService(reason), None) => Err(io::Error::other(format!(
            "{reason}; specify it with -D nacre.data.kms=..., or disable encryption with \
             --plaintext"
        ))),
    }
}

/// The clock file of a data directory. Like the node, backups ignore an unreadable one.
pub(super) fn read_clock(data: &Path) -> Option<Value> {
    serde_json::from_slice(&fs::read(data.join(CLOCK_FILE)).ok()?).ok()
}

/// Writes the backup's clock file, unless the directory has one with a higher revision.
fn restore_clock(manifest: &Manifest, data: &Path) -> io::Result<()> {
    let revision = |clock: &Value| clock["revisions_to"].as_u64();
    let present = read_clock(data).as_ref().and_then(revision);
    let Some(clock) = manifest.clock.as_ref().filter(|clock| revision(clock) > present) else {
        return Ok(());
    };
    let mut file = File::create(data.join(CLOCK_FILE))?;
    file.set_permissions(Permissions::from_mode(0o600))?;
    file.write_all(clock.to_string().as_bytes())?;
    file.sync_all()
}

/// Creates the store of a new cluster's first member under a temporary name, and returns its path.
pub(super) fn create_draft(
    backup: &Path,
    (manifest, key): (&Manifest, Key),
    data: &Path,
    (address, vault): (String, Option<&Vault>),
) -> Result<PathBuf, Refusal> {
    let shown = data.display();
    let cannot = |error: io::Error| Refusal::unseen(format!("failed to write {shown}: {error}"));
    let draft = data.join(DRAFT);
    // Left by an earlier attempt.
    match fs::remove_dir_all(&draft) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(cannot(error)),
        _ => {}
    }
    let totals = manifest.totals().map_err(|error| Refusal::no(error.to_string()))?;
    let seed = Seed { term: manifest.term, index: manifest.index, totals, address };
    let folder = files(Folder::new(&draft).map_err(cannot)?, vault);
    if let Some(vault) = vault {
        vault.envelope.write(&draft).map_err(cannot)?;
    }
    let pieces = Pieces::open(backup, key).map_err(cannot)?;
    create(folder, seed, pieces).map_err(|fault| Refusal::unseen(fault.text()))?;
    Marker::Forming.set(&draft).map_err(cannot)?;
    Ok(draft)
}

/// Reads the chunks of a backup and computes their checksum.
struct Pieces {
    file: BufReader<File>,
    key: Key,
    sum: Sha256,
    count: u64,
    bytes: u64,
}

impl Pieces {
    fn open(backup: &Path, key: Key) -> io::Result<Self> {
        let file = BufReader::new(File::open(backup.join(STATE))?);
        Ok(Self { file, key, sum: Sha256::new(), count: 0, bytes: 0 })
    }

    fn read(&mut self) -> io::Result<Option<Bytes>> {
        let mut length = [0; LENGTH_BYTES];
        let mut there = 0;
        while there < LENGTH_BYTES {
            match self.file.read(&mut length[there..])? {
                0 if there == 0 => return Ok(None),
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => there += read,
            }
        }
        let bytes = u32::from_le_bytes(length) as usize;
        if bytes > PIECE_BYTES_MAX + SEAL_BYTES {
            return Err(io::Error::other(format!("invalid chunk size of {bytes} bytes")));
        }
        let mut piece = vec![0; bytes];
        self.file.read_exact(&mut piece)?;
        self.sum.update(length);
        self.sum.update(&piece);
        let number = self.count.to_le_bytes();
        self.count += 1;
        self.bytes += (LENGTH_BYTES + bytes) as u64;
        let Some(key) = &self.key else { return Ok(Some(piece.into())) };
        let opened = key.open(&number, &piece).ok_or_else(|| {
            io::Error::other(format!("checksum mismatch in chunk {}", self.count))
        })?;
        Ok(Some(opened.into()))
    }
}

impl Iterator for Pieces {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// Name of the lock file in the data directory.
pub const LOCK_FILE: &str = "nacre.lock";
