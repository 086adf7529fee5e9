//! Commits changes to an AI resource's record by compare-and-swap (CAS).

use super::{
    CasRecord, Repository, ResourceType, check_name, ignore_if_damaged, record_key, retains_owner,
};
use crate::record::{
    Blob, LATEST, PendingSync, Record, RetiredVersion, ServiceRef, Status, Version,
};
use crate::store::ConfigFile;
use crate::work::offload;
use crate::{Action, Error, Result, metrics, naming};
use nacre_runtime::executor;
use nacre_shards::message::result::ErrorKind;
use std::time::Duration;

/// Maximum CAS attempts per step. With backoff, they take at most about five seconds.
pub const ATTEMPTS_MAX: u32 = 32;

/// Maximum size of a record, excluding its pending work.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Size bounds of the pending work for taking versions offline or deleting them: a fixed part, one
/// per version, and an extra one for the configs and address of a version without a blob.
const PENDING_BYTES: usize = 512;
const PENDING_VERSION_BYTES: usize = 128;
const PENDING_FOREIGN_BYTES: usize = 1024;

/// A change to a record. Type-erased, so that each write is compiled once per resource type.
type EditFn<'a, R> = &'a dyn Fn(&mut Record) -> Result<R>;

impl<T: ResourceType> Repository<'_, T> {
    /// Stores `content` for the version that `edit` returns, and creates the resource if
    /// necessary. `edit` runs again after each CAS conflict. A published version is not replaced.
    pub async fn save(
        &self,
        name: &str,
        content: T::Content,
        edit: impl Fn(&mut Record) -> Result<String>,
    ) -> Result<(Record, String)> {
        self.save_content(name, content, false, &edit).await
    }

    /// Like [`Repository::save`], but may replace the content of a published version.
    pub async fn save_overwriting(
        &self,
        name: &str,
        content: T::Content,
        edit: impl Fn(&mut Record) -> Result<String>,
    ) -> Result<(Record, String)> {
        self.save_content(name, content, true, &edit).await
    }

    async fn save_content(
        &self,
        name: &str,
        content: T::Content,
        may_overwrite: bool,
        edit: EditFn<'_, String>,
    ) -> Result<(Record, String)> {
        check_name::<T>(name)?;
        self.cx.authorize(Action::Write, name).await?;
        let encode = move || {
            let json = serde_json::to_string(&content).map_err(encoding_error)?;
            Ok::<_, Error>((naming::sha256_hex(json.as_bytes()), json, content))
        };
        let (sha256, json, content) =
            offload(T::IS_LARGE || self.cx.has_large_params(), encode).await??;
        let (mut unchecked, mut blob) = (Some(content), None::<Blob>);
        let (mut keys, mut outcome) = (Vec::new(), Err(None));
        for attempt in 0..ATTEMPTS_MAX {
            let old = self.reload(name, attempt).await?;
            let (mut new, version) = match self.apply_edit(&old.record, may_overwrite, edit) {
                Ok(edited) => edited,
                Err(error) => {
                    let repeated = || find_interrupted_save(&old.record, &sha256, edit);
                    outcome = match error.is_conflict().then(repeated).flatten() {
                        Some(version) => Ok((old, version)),
                        None => Err(Some(error)),
                    };
                    break;
                }
            };
            if let Some(content) = unchecked.take() {
                keys = self.check_publishable(&new, &version, content).await?;
            }
            let free = self.check_version_keys_free(&old, &version, &keys);
            if let Err(error) = free.and_then(|()| self.check_index_keys_free(&old)) {
                outcome = Err(Some(error));
                break;
            }
            if blob.is_none() {
                blob = Some(self.write_blob(name, &json, &sha256).await?);
            }
            if let Some(version) = new.version_mut(&version) {
                version.content.clone_from(&blob);
            }
            match self.commit(&old, new).await {
                Ok(Some(new)) => {
                    let record = self.complete_pending_work(new, &|it| it == version).await?;
                    return Ok((record, version));
                }
                Ok(None) => {}
                // The commit may have succeeded, so the stored content must not be deleted.
                Err(error) if error.reason == ErrorKind::Busy => return Err(error),
                Err(error) => {
                    outcome = Err(Some(error));
                    break;
                }
            }
        }
        if let Some(blob) = &blob {
            self.discard_blob(name, blob).await;
        }
        let (snapshot, version) =
            outcome.map_err(|error| error.unwrap_or_else(contention_error))?;
        let record = self.complete_pending_work(snapshot, &|it| it == version).await?;
        Ok((record, version))
    }

    fn apply_edit(
        &self,
        old: &Record,
        may_overwrite: bool,
        edit: EditFn<'_, String>,
    ) -> Result<(Record, String)> {
        let mut new = old.clone();
        if old.is_empty() && !retains_owner::<T>(old) {
            new.owner = self.cx.user().to_owned();
            new.scope = T::DEFAULT_SCOPE;
        }
        self.check_name_unused(old)?;
        let version = edit(&mut new)?;
        if !may_overwrite && old.version(&version).is_some_and(|it| it.status != Status::Draft) {
            let message = format!("version {version} of {} is published", old.name);
            return Err(Error::conflict(message));
        }
        self.update_timestamps(old, &mut new);
        Ok((new, version))
    }

    /// Changes an existing resource. `edit` runs again after each CAS conflict.
    pub async fn update(
        &self,
        name: &str,
        edit: impl Fn(&mut Record) -> Result<()>,
    ) -> Result<Record> {
        self.update_record(name, &edit).await
    }

    async fn update_record(&self, name: &str, edit: EditFn<'_, ()>) -> Result<Record> {
        check_name::<T>(name)?;
        self.cx.authorize(Action::Write, name).await?;
        for attempt in 0..ATTEMPTS_MAX {
            let old = self.reload(name, attempt).await?;
            if !self.cx.is_visible(&old.record) {
                return Err(T::not_found(name));
            }
            let mut new = old.record.clone();
            let edited = if new.is_empty() { Err(T::not_found(name)) } else { edit(&mut new) };
            if edited.is_err() || new == old.record && !self.cx.store().may_lag_behind_writes() {
                // This request may be a retry of one that was interrupted after its commit.
                let record = self.complete_pending_work(old, &|_| edited.is_ok()).await?;
                return edited.map(|()| record);
            }
            self.update_timestamps(&old.record, &mut new);
            self.check_update(&old, &new).await?;
            let changed =
                new.online_versions().filter(|it| old.record.version(&it.version) != Some(it));
            let changed: Vec<_> = changed.map(|it| it.version.clone()).collect();
            if let Some(new) = self.commit(&old, new).await? {
                return self
                    .complete_pending_work(new, &|version| changed.iter().any(|it| it == version))
                    .await;
            }
        }
        Err(contention_error())
    }

    pub async fn delete(&self, name: &str) -> Result<()> {
        let clear = |record: &mut Record| {
            record.versions.clear();
            Ok(())
        };
        self.update(name, clear).await.map(drop)
    }

    /// Loads a record. On a retry, first backs off randomly and waits to see the conflicting write.
    pub(super) async fn reload(&self, name: &str, attempt: u32) -> Result<CasRecord> {
        if attempt > 0 {
            let backoff_ms = rand::random_range(0..=u64::from(attempt) * 10);
            executor::sleep(Duration::from_millis(backoff_ms)).await;
            self.cx.store().catch_up().await?;
        }
        self.load(name)
    }

    fn update_timestamps(&self, old: &Record, new: &mut Record) {
        let now_ms = self.cx.now_ms();
        new.update_time = now_ms;
        if old.is_empty() {
            new.create_time = now_ms;
        }
        for version in &mut new.versions {
            match old.version(&version.version) {
                Some(before) if before == version => continue,
                Some(_) => {}
                None => {
                    version.create_time = now_ms;
                    if version.author.is_empty() {
                        version.author = self.cx.user().to_owned();
                    }
                }
            }
            version.update_time = now_ms;
            if version.status == Status::Online && version.publish_time == 0 {
                version.publish_time = now_ms;
            }
        }
    }

    /// Replaces the stored record `old` by `new`. Returns `None` if a concurrent write changed it.
    async fn commit(&self, old: &CasRecord, mut new: Record) -> Result<Option<CasRecord>> {
        if new.is_empty() {
            // CAS cannot delete the record's config, so write a tombstone. It keeps the visibility
            // scope, which protects the resource's other configs until they are removed.
            let Record { namespace, name, owner, scope, .. } = new;
            new = Record { namespace, owner, scope, ..Record::new(name) };
        }
        for version in &mut new.versions {
            let before = old.record.version(&version.version);
            if before.is_some_and(|before| before.content != version.content) {
                version.update_time = new.update_time;
            }
        }
        new.pending = None;
        let bytes = encode(&new)?.len();
        if bytes > RECORD_BYTES_MAX && bytes > encode(&old.record)?.len() {
            metrics::count_limit_reached("record_bytes");
            let message = format!("the metadata of {} exceeds {RECORD_BYTES_MAX} bytes", new.name);
            return Err(Error::too_large(message));
        }
        new.pending = Some(self.compute_pending_work(&old.record, &new)?);
        self.compare_and_set_record(old, new).await
    }

    pub(super) async fn compare_and_set_record(
        &self,
        old: &CasRecord,
        mut new: Record,
    ) -> Result<Option<CasRecord>> {
        new.revision = old.record.revision + 1;
        let bytes_max = self.cx.store().content_bytes_max(&new.namespace);
        let file = ConfigFile::json(record_key::<T>(&new.name), encode_padded(&new, bytes_max)?);
        match self.cx.store().put(&new.namespace, &file, old.md5.as_deref().into()).await {
            Ok(()) => {
                let md5 = Some(naming::md5_hex(file.content.as_bytes()));
                Ok(Some(CasRecord { record: new, md5 }))
            }
            Err(error) if error.is_conflict() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Computes the follow-up work that replacing `old` by `new` requires, plus unfinished work.
    fn compute_pending_work(&self, old: &Record, new: &Record) -> Result<PendingSync> {
        let mut pending = old.pending.clone().unwrap_or_default();
        let changed = new.versions.iter().filter(|it| old.version(&it.version) != Some(it));
        pending.versions.extend(changed.map(|it| it.version.clone()));
        if old.labels.get(LATEST) != new.labels.get(LATEST) || old.enabled != new.enabled {
            let latest = [old, new].into_iter().filter_map(|it| it.labels.get(LATEST));
            pending.versions.extend(latest.cloned());
        }
        for version in &old.versions {
            if new.version(&version.version).is_some_and(|it| it.content == version.content) {
                continue;
            }
            pending.versions.insert(version.version.clone());
            if version.content.is_some() {
                let retired = RetiredVersion { version: version.clone(), extra: old.extra.clone() };
                pending.retired.push(retired);
                continue;
            }
            // A version without a content blob exists only in configs that will be removed, so
            // collect their keys now. A damaged version can be deleted, but its configs remain.
            let content = ignore_if_damaged(T::foreign_content(self.cx.store(), old, version))?;
            if let Some(content) = content {
                let files = T::version_files(old, version, &content).unwrap_or_default();
                pending.stale.extend(files.into_iter().map(|file| file.key));
                if let Some(fixed) = T::version_service(old, version, &content) {
                    // Nacos stores an MCP server's fixed address only as a service instance, so the
                    // address is known only if the service has exactly one instance.
                    let mut stale = ServiceRef::from(&fixed);
                    let address = self.cx.store().sole_address(&fixed.service, &stale.marker);
                    stale.addresses.extend(address);
                    pending.stale_services.insert(stale);
                }
            }
        }
        if !old.is_empty() && T::owns_index_configs(old) {
            pending.stale.extend(T::index_keys(old));
        }
        Ok(pending)
    }
}

/// Finds the version committed by an earlier, interrupted save of the same content and edit.
fn find_interrupted_save(
    record: &Record,
    sha256: &str,
    edit: EditFn<'_, String>,
) -> Option<String> {
    let pending = record.pending.as_ref()?;
    let would_add = |version: &str| {
        let mut before = record.clone();
        before
            .remove_version(version)
            .and_then(|()| edit(&mut before))
            .is_ok_and(|it| it == version)
    };
    let is_same = |version: &&Version| {
        pending.versions.contains(&version.version)
            && version.content.as_ref().is_some_and(|blob| blob.sha256 == sha256)
            && would_add(&version.version)
    };
    record.versions.iter().rfind(is_same).map(|version| version.version.clone())
}

fn encode(record: &Record) -> Result<String> {
    serde_json::to_string(record).map_err(encoding_error)
}

/// Encodes a record and pads it with spaces, so that taking versions offline or deleting them never
/// grows it. A full storage quota rejects only growth, so these operations still work.
fn encode_padded(record: &Record, bytes_max: usize) -> Result<String> {
    let mut json = encode(record)?;
    if record.is_empty() {
        return Ok(json);
    }
    // The quota measures content as an escaped JSON string.
    let size = |json: &str| json.len() + json.bytes().filter(|it| b"\"\\".contains(it)).count();
    let pending_bytes = |version: &Version| {
        let foreign = if version.content.is_none() { PENDING_FOREIGN_BYTES } else { 0 };
        PENDING_VERSION_BYTES + version.version.len() + foreign
    };
    let pending = PENDING_BYTES + record.versions.iter().map(pending_bytes).sum::<usize>();
    let padding = (size(&encode(&record.with_longest_encoded_state())?) + pending)
        .saturating_sub(size(&json));
    let padding = padding.min(bytes_max.saturating_sub(json.len()));
    json.insert_str(json.len() - 1, &" ".repeat(padding));
    Ok(json)
}

fn encoding_error(error: serde_json::Error) -> Error {
    Error::internal(format!("failed to encode JSON: {error}"))
}

pub fn contention_error() -> Error {
    metrics::count_limit_reached("write_conflicts");
    Error::busy("too many concurrent writes to this resource; retry")
}
