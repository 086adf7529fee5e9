//! Stores the content of a version as immutable configs.

use super::{Repository, ResourceType, blob_key, key_prefix, report_unreadable};
use crate::record::{Blob, Record, RetiredVersion};
use crate::store::{ConfigFile, Key, Precondition};
use crate::{Error, Result, naming, work};
use nacre_runtime::executor;
use nacre_shards::config::class::AI_CONTENT_GROUP;
use nacre_shards::config::entry::Entry;
use std::sync::Arc;
use std::time::Duration;

/// Maximum bytes per part, unless the config size limit is lower.
const PART_BYTES_MAX: usize = 1 << 20;

/// The prefix of every part except the first. It keeps a part from being a blank (invalid) config.
const CONTINUATION: &str = "+";

/// An unreferenced blob older than this was left by a write that was interrupted before its commit.
/// The value exceeds any request duration or clock skew.
const ORPHAN_AGE_MS: u64 = 24 * 3_600_000;

/// Poll interval for a missing blob. A record can be visible before its blob: briefly on a follower
/// that applies both together, or until the next poll of an external database.
const BLOB_POLL_INTERVAL: Duration = Duration::from_millis(100);
const DATABASE_BLOB_POLLS: usize = 30;

impl<T: ResourceType> Repository<'_, T> {
    pub(super) async fn write_blob(&self, name: &str, json: &str, sha256: &str) -> Result<Blob> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        // The lower bound ensures that any UTF-8 character fits into a part.
        let part_bytes = store.content_bytes_max(namespace).clamp(8, PART_BYTES_MAX) - 1;
        let id = format!("{}-{:016x}", self.cx.now_ms(), rand::random::<u64>());
        let mut blob = Blob { id, parts: 0, bytes: json.len(), sha256: sha256.to_owned() };
        let mut rest = json;
        while !rest.is_empty() {
            let (part, after) = rest.split_at(rest.floor_char_boundary(part_bytes));
            let prefix = if blob.parts == 0 { "" } else { CONTINUATION };
            let key = blob_key::<T>(name, &blob.id, blob.parts);
            let file = ConfigFile::text(key, format!("{prefix}{part}"));
            (blob.parts, rest) = (blob.parts + 1, after);
            if let Err(error) = store.put(namespace, &file, Precondition::Absent).await {
                self.discard_blob(name, &blob).await;
                return Err(error);
            }
        }
        Ok(blob)
    }

    /// Removes a blob that was never committed. If that fails, the blob remains as an orphan.
    pub(super) async fn discard_blob(&self, name: &str, blob: &Blob) {
        if let Err(error) = self.remove_blob(name, blob).await {
            tracing::debug!(target: "nacre::ai", name, %error, "failed to remove unused content");
        }
    }

    pub(super) async fn remove_blob(&self, name: &str, blob: &Blob) -> Result<()> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        let prefix = format!("{}{}.", key_prefix::<T>(name), blob.id);
        for key in store.list_prefix(namespace, AI_CONTENT_GROUP, &prefix) {
            store.remove(namespace, &key).await?;
        }
        Ok(())
    }

    /// Returns the config keys of the blob parts that interrupted writes have left behind.
    pub(super) fn orphaned_parts(&self, record: &Record, retired: &[RetiredVersion]) -> Vec<Key> {
        let prefix = key_prefix::<T>(&record.name);
        let mut keys = self.cx.store().list_prefix(&record.namespace, AI_CONTENT_GROUP, &prefix);
        let versions = || record.versions.iter().chain(retired.iter().map(|it| &it.version));
        let blobs = || versions().filter_map(|version| version.content.as_ref());
        let now_ms = self.cx.now_ms();
        keys.retain(|key| {
            let id = key.data_id[prefix.len()..].split('.').next().unwrap_or_default();
            let created_ms = id.split_once('-').and_then(|(time, _)| time.parse::<u64>().ok());
            created_ms.is_some_and(|created_ms| now_ms.saturating_sub(created_ms) > ORPHAN_AGE_MS)
                && blobs().all(|blob| blob.id != id)
        });
        keys
    }

    /// The parts of a blob, or `None` if one is still missing after polling.
    pub(super) async fn load_parts(&self, record: &Record, blob: &Blob) -> Option<Vec<Arc<Entry>>> {
        let store = self.cx.store();
        let entry =
            |part| store.entry(&record.namespace, &blob_key::<T>(&record.name, &blob.id, part));
        let parts = || (0..blob.parts).map(entry).collect::<Option<Vec<_>>>();
        for _ in 0..if store.may_lag_behind_writes() { DATABASE_BLOB_POLLS } else { 1 } {
            if let Some(parts) = parts() {
                return Some(parts);
            }
            executor::sleep(BLOB_POLL_INTERVAL).await;
        }
        parts()
    }

    pub(super) async fn read_blob(&self, record: &Record, blob: &Blob) -> Result<T::Content> {
        let key = blob_key::<T>(&record.name, &blob.id, 0);
        let Some(parts) = self.load_parts(record, blob).await else {
            let current = self.load(&record.name)?.record;
            if current.versions.iter().all(|it| it.content.as_ref() != Some(blob)) {
                return Err(Error::busy("the version was changed during the request; retry"));
            }
            return Err(report_unreadable(&record.namespace, &key, "a part is missing"));
        };
        let (sha256, bytes) = (blob.sha256.clone(), blob.bytes);
        let decode = move || -> Result<Result<T::Content, String>> {
            // Reserve memory for the JSON text and for the strings parsed from it.
            let reservation = work::reserve(bytes.saturating_mul(2))?;
            let mut json = String::new();
            for (index, part) in parts.iter().filter_map(|part| part.formal.as_ref()).enumerate() {
                let start = if index == 0 { 0 } else { CONTINUATION.len() };
                json.push_str(part.content().get(start..).unwrap_or_default());
            }
            if naming::sha256_hex(json.as_bytes()) != sha256 {
                return Ok(Err("checksum mismatch".to_owned()));
            }
            let parsed = if T::IS_LARGE {
                serde_json::from_str(&json)
            } else {
                drop(reservation);
                work::parse_json(json.as_bytes())?
            };
            Ok(parsed.map_err(|error| error.to_string()))
        };
        let decoded = work::offload(bytes > work::INLINE_BYTES_MAX, decode).await??;
        decoded.map_err(|reason| report_unreadable(&record.namespace, &key, &reason))
    }
}
