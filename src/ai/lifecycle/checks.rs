//! Pre-commit checks that reject an AI resource change if Nacos' config layout cannot store it.

use super::projection::exceeds_inline_size;
use super::{CasRecord, Repository, ResourceType};
use crate::record::{LATEST, Record, Status};
use crate::store::Key;
use crate::work::offload;
use crate::{Error, Result};

impl<T: ResourceType> Repository<'_, T> {
    /// Checks that a version could be published as the latest. Returns the keys of its configs.
    pub(super) async fn check_publishable(
        &self,
        record: &Record,
        version: &str,
        content: T::Content,
    ) -> Result<Vec<Key>> {
        let mut published = record.clone();
        published.labels.insert(LATEST.to_owned(), version.to_owned());
        let missing = || Error::internal("internal error: the saved version is not in its record");
        let version = published.version_mut(version).ok_or_else(missing)?;
        version.status = Status::Online;
        let version = version.clone();
        if let Some(fixed) = T::version_service(&published, &version, &content) {
            self.cx.store().check_not_ephemeral(&fixed).await?;
        }
        let is_large = T::IS_LARGE || self.cx.has_large_params() || exceeds_inline_size(&version);
        let files = move || {
            let files = T::version_files(&published, &version, &content)?;
            Ok::<_, Error>((files, T::index_files(&published, Some(&content))?))
        };
        let (files, index) = offload(is_large, files).await??;
        for file in files.iter().chain(&index) {
            self.cx.store().validate_write(&record.namespace, file)?;
        }
        Ok(files.into_iter().map(|file| file.key).collect())
    }

    /// Checks that the versions and the index that an update publishes can be stored as configs.
    pub(super) async fn check_update(&self, old: &CasRecord, new: &Record) -> Result<()> {
        for version in new.online_versions().filter(|it| !is_published(&old.record, &it.version)) {
            let content = self.read_content(new, version).await?;
            let keys = self.check_publishable(new, &version.version, content).await?;
            self.check_version_keys_free(old, &version.version, &keys)?;
        }
        if T::owns_index_configs(new) { self.check_index_keys_free(old) } else { Ok(()) }
    }

    pub(super) fn check_version_keys_free(
        &self,
        old: &CasRecord,
        version: &str,
        keys: &[Key],
    ) -> Result<()> {
        let is_pending = old.record.pending.iter().any(|it| it.versions.contains(version));
        let is_owned = is_pending || is_published(&old.record, version);
        if is_owned { Ok(()) } else { self.check_keys_free(old, keys) }
    }

    pub(super) fn check_index_keys_free(&self, old: &CasRecord) -> Result<()> {
        match T::owns_index_configs(&old.record) {
            true => Ok(()),
            false => self.check_keys_free(old, &T::index_keys(&old.record)),
        }
    }

    fn check_keys_free(&self, old: &CasRecord, keys: &[Key]) -> Result<()> {
        let record = &old.record;
        let is_taken = |key: &&Key| {
            self.cx.store().entry(&record.namespace, key).is_some()
                && !record.pending.iter().any(|pending| pending.stale.contains(key))
        };
        // If the resource's record changed concurrently, the config may belong to the new record.
        // Report no conflict then: the commit's compare-and-swap will fail instead.
        let Some(Key { group, data_id }) =
            keys.iter().find(is_taken).filter(|_| self.is_snapshot_current(old))
        else {
            return Ok(());
        };
        Err(Error::conflict(format!(
            "config {data_id} in group {group} exists and does not belong to {} `{}`",
            T::KIND,
            record.name
        )))
    }
}

fn is_published(record: &Record, version: &str) -> bool {
    record.version(version).is_some_and(|it| it.status.is_published())
}
