//! Reads one namespace from a backup, for `nacre import`.

use crate::change_routes::policies::to_message;
use crate::commands::backup::{self, MANIFEST, Manifest, STATE};
use crate::commands::restore::{self, ChunkReader};
use crate::commands::wire::CommandError;
use nacre_messages::policies::Policy;
use nacre_shards::durable::extract::NamespaceExtract;
use nacre_storage::raft::encoding::decode_chunk;
use std::path::Path;

pub struct BackedUpNamespace {
    pub extract: NamespaceExtract,
    pub policies: Vec<Policy>,
    /// Lines about what the backup may lack.
    pub warnings: String,
}

/// Also true for an incomplete copy of a backup.
pub fn is_backup(directory: &Path) -> bool {
    directory.join(STATE).exists()
        || backup::read_manifest(directory).is_ok_and(|text| Manifest::parse(&text).is_ok())
}

/// Verifies the whole backup first.
pub fn read_namespace(directory: &Path, id: &str) -> Result<BackedUpNamespace, CommandError> {
    let failed =
        |reason: String| CommandError::cannot_run(format!("{}: {reason}", directory.display()));
    let (manifest, key) =
        restore::verify(directory, None).map_err(|it| CommandError::cannot_run(it.text))?;
    if let Some(database) = &manifest.database {
        return Err(failed(format!(
            "the backup has no configs, because {MANIFEST} says that they are in the database \
             {database}; import a dump of it"
        )));
    }

    let mut extract = NamespaceExtract::new(id);
    for chunk in ChunkReader::open(directory, key).map_err(|it| failed(it.to_string()))? {
        let chunk = chunk.map_err(|it| failed(it.to_string()))?;
        for record in decode_chunk(chunk).map_err(|it| failed(it.to_string()))? {
            let added =
                extract.add_record(record.table, &record.key, &record.value.unwrap_or_default());
            added.map_err(|reason| failed(format!("{STATE}: {reason}")))?;
        }
    }

    if !extract.available.contains(id) {
        let available = Vec::from_iter(extract.available).join(", ");
        return Err(failed(format!("the backup has no namespace {id}; available: {available}")));
    }
    let policies = extract.policies.iter().map(to_message).collect();
    Ok(BackedUpNamespace { extract, policies, warnings: backup::format_warnings(&manifest) })
}
