//! Keeps a node's saved instances when its store is replaced, so that running consumers do not get
//! empty lists after a restore.

use super::file;
use nacre_api::local_admin::reset;
use nacre_node::kms::Kms;
use nacre_shards::distro::item::Items;
use nacre_storage::at_rest::{KeyEnvelope, SmallFileCipher};
use nacre_storage::raft::DIR;
use std::path::Path;
use std::{fs, io};

/// Publications per chunk of the new file.
const CHUNK_ITEMS: usize = 4_096;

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
    if let Err(error) = saved.and_then(|items| write(data, kms, &items)) {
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

    let kms = configured.cloned().unwrap_or_else(|| Kms::new(envelope.kms.clone()));
    Ok(SmallFileCipher::new(Some(kms.unwrap_key(envelope)?.key)))
}

fn write(data: &Path, kms: Option<&Kms>, items: &Items) -> io::Result<()> {
    if items.is_empty() {
        return Ok(());
    }

    let cipher = store_cipher(data, kms)?;
    let path = data.join(file::NAME);
    file::create(&path)?;
    for chunk in items.chunks(CHUNK_ITEMS) {
        file::append(&path, &cipher, &chunk.to_vec())?;
    }
    fs::File::open(path)?.sync_all()
}
