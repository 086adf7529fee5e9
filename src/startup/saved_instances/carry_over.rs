//! Keeps a node's saved instances when its store is replaced, so that running consumers do not get
//! empty lists after a restore.

use super::file::{self, ChunkKind, SavedFile};
use nacre_admin::commands::reset;
use nacre_node::kms::Kms;
use nacre_storage::at_rest::{KeyEnvelope, SmallFileCipher};
use nacre_storage::raft::DIR;
use std::path::Path;
use std::{fs, io};

/// Runs `replace_store`, which moves the state in `data` aside and returns a report. Then saves the
/// instances again, encrypted with the new store's key. A failure of that is added to the report.
pub fn carry_over<E>(
    data: &Path,
    kms: Option<&Kms>,
    replace_store: impl FnOnce() -> Result<String, E>,
) -> Result<String, E> {
    let path = data.join(file::NAME);
    if !path.exists() {
        return replace_store();
    }

    let saved = store_cipher(data, kms).and_then(|cipher| file::read(&path, &cipher));
    let mut report = replace_store()?;
    if let Err(error) = saved.and_then(|saved| write(data, kms, saved)) {
        report += &format!(
            "warning: failed to keep the ephemeral instances ({error}); this node lists them when \
             their clients have registered again\n"
        );
    }
    Ok(report)
}

fn store_cipher(data: &Path, configured: Option<&Kms>) -> io::Result<SmallFileCipher> {
    if reset::needs_key_service(data) {
        return Err(io::Error::other("the key service is unknown"));
    }
    let Some(envelope) = KeyEnvelope::read(&data.join(DIR))? else {
        return Ok(SmallFileCipher::default());
    };

    let kms = Kms::select(configured, &envelope);
    Ok(SmallFileCipher::new(Some(kms.unwrap_key(envelope)?.key)))
}

fn write(data: &Path, kms: Option<&Kms>, saved: SavedFile) -> io::Result<()> {
    let mut batches = saved.into_batches().peekable();
    if batches.peek().is_none() {
        return Ok(());
    }

    let cipher = store_cipher(data, kms)?;
    let path = data.join(file::NAME);
    file::create(&path)?;
    for items in batches {
        file::append(&path, &cipher, &items, ChunkKind::Snapshot)?;
    }
    fs::File::open(path)?.sync_all()
}
