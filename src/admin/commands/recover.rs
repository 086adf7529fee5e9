//! `nacre cluster recover`: makes a stopped member the first member of a new cluster.
//!
//! The member's whole log is applied, since it may hold acknowledged writes that it does not know
//! to be committed. The result is backed up, restored into a new store, and exchanged with the old
//! store, which is kept.

use super::backup::BackupWriter;
use super::wire::{CommandError, Request};
use super::{database_marker, offline, restore};
use nacre_node::kms::Kms;
use nacre_storage::at_rest::KeyEnvelope;
use nacre_storage::raft::DIR;
use nacre_storage::raft::files::exchange::exchange_store;
use nacre_storage::raft::marker::Marker;
use std::fs;
use std::io;
use std::path::Path;

/// Recovers the data directory, whose lock the caller holds. Returns a report for the operator.
///
/// # Errors
/// The store is incomplete or damaged, or the directory is not writable. The old store is kept.
pub fn recover(data: &Path, kms: Option<&Kms>, now_ms: u64) -> Result<String, CommandError> {
    let failed = |error: io::Error| CommandError::cannot_run(format!("recovery failed: {error}"));
    let dir = data.join(DIR);
    if Marker::Joining.is_set(&dir) {
        return Err(CommandError::rejected(
            "this node has not finished joining its cluster, so its data may be incomplete; \
             recover from another member, or restore a backup",
        ));
    }
    let envelope = KeyEnvelope::read(&dir).map_err(failed)?;
    let kms = envelope.as_ref().map(|envelope| Kms::select(kms, envelope));
    // Only the backup gets a new data key. The store keeps its key, which other files share.
    let backup_key_store = kms.as_ref().map(Kms::create_data_key).transpose().map_err(failed)?;
    let key_store = kms.as_ref().zip(envelope).map(|(kms, envelope)| kms.unwrap_key(envelope));
    let key_store = key_store.transpose().map_err(failed)?;
    let backup = data.join(format!("recovery-{now_ms}.backup"));
    let mut writer = BackupWriter::new(&backup, backup_key_store)?;
    let done = offline::handle(data, kms.as_ref(), &Request::Backup, &mut writer)?;
    writer.finish(&done, now_ms, database_marker::read(data))?;
    let (manifest, key) = restore::verify(&backup, kms.as_ref())?;
    // Leave the member's address empty; the node fills it in when it next starts.
    let address = String::new();
    let staged =
        restore::stage_store(&backup, (&manifest, key), data, (address, key_store.as_ref()))?;
    // Move the staged store out first, because a later attempt deletes the staging directory.
    let previous = data.join(format!("recovery-{now_ms}.{DIR}"));
    fs::rename(staged, &previous).map_err(failed)?;
    exchange_store(&dir, &previous).map_err(|error| {
        CommandError::cannot_run(format!(
            "failed to exchange the store: {error}; restore {} into an empty data directory",
            backup.display()
        ))
    })?;
    Ok(format!(
        "recovered everything up to log entry {} into a new cluster\n\
         start this node with the member list, then the other nodes with empty data directories\n\
         backup of the recovered state: {}\n\
         previous store: {}\n",
        manifest.index,
        backup.display(),
        previous.display()
    ))
}
