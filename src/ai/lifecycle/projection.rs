//! Keeps the configs in Nacos' layout consistent with the AI resource record they derive from.
//!
//! Several requests may reconcile concurrently, each for the record state that it has read. After
//! writing anything, a request checks that the record is unchanged, and otherwise repeats its work
//! for the new state. The last write to each config thus reflects the final state.

use super::write::{ATTEMPTS_MAX, contention_error};
use super::{CasRecord, Repository, ResourceType, record_key};
use crate::record::{PendingSync, Record, RetiredVersion, ServiceRef, StatusChange, Version};
use crate::store::{ConfigFile, FixedAddressService, Key, Service};
use crate::work::{INLINE_BYTES_MAX, offload};
use crate::{Error, Result, naming};
use futures_util::future::join_all;
use nacre_shards::message::result::ErrorKind;
use std::collections::BTreeSet;

/// How many configs are written or removed concurrently, so that they share a log sync.
const BATCH_CONFIGS: usize = 32;

type HashedFile = (ConfigFile, String);

fn hash_files(files: Vec<ConfigFile>) -> Vec<HashedFile> {
    let hash = |file: ConfigFile| {
        let md5 = naming::md5_hex(file.content.as_bytes());
        (file, md5)
    };
    files.into_iter().map(hash).collect()
}

/// One attempt to bring the derived configs in line with one snapshot of a record.
pub(super) struct ReconcilePass<'a> {
    pub snapshot: &'a CasRecord,
    pub work: &'a mut PendingSync,
    /// The keys of the index and version configs that must exist for this state of the record.
    desired: BTreeSet<Key>,
    pub desired_services: Vec<ServiceRef>,
    /// The services that the record's versions refer to; `None` until first needed.
    pub references: Option<Vec<Service>>,
    /// Versions that could not be written. They do not block other work.
    pub failures: Vec<(String, Error)>,
    /// Versions with a config that could not be written. The index config must not list them.
    incomplete: Vec<String>,
    pub remaining: PendingSync,
    has_written: bool,
}

impl<'a> ReconcilePass<'a> {
    fn new(snapshot: &'a CasRecord, work: &'a mut PendingSync) -> Self {
        Self {
            snapshot,
            work,
            desired: BTreeSet::new(),
            desired_services: Vec::new(),
            references: None,
            failures: Vec::new(),
            incomplete: Vec::new(),
            remaining: PendingSync::default(),
            has_written: false,
        }
    }
}

impl<T: ResourceType> Repository<'_, T> {
    /// Completes the pending work of a record, and returns the record. A version that cannot be
    /// written stays pending, and fails the request only if `is_proposal_requested` returns true
    /// for it.
    pub(super) async fn complete_pending_work(
        &self,
        mut snapshot: CasRecord,
        is_requested: &dyn Fn(&str) -> bool,
    ) -> Result<Record> {
        let committed = snapshot.record.clone();
        let Some(mut work) = committed.pending.clone() else { return Ok(committed) };
        for attempt in 1..=ATTEMPTS_MAX {
            let mut pass = ReconcilePass::new(&snapshot, &mut work);
            let result = self.write_projection(&mut pass).await;
            let ReconcilePass { failures, mut remaining, has_written, .. } = pass;
            remaining.versions.extend(failures.iter().map(|(version, _)| version.clone()));
            match result {
                Ok(()) => {
                    if self.set_pending_work(&snapshot, remaining).await? || !has_written {
                        let failure = failures.into_iter().find(|(it, _)| is_requested(it));
                        return failure.map_or(Ok(committed), |(_, error)| {
                            Err(add_projection_context(error))
                        });
                    }
                }
                Err(error) if error.is_conflict() || !self.is_snapshot_current(&snapshot) => {}
                Err(error) => return Err(add_projection_context(error)),
            }
            snapshot = self.reload(&committed.name, attempt).await?;
            snapshot.record.pending.iter().for_each(|pending| work.merge(pending));
        }
        Err(contention_error())
    }

    /// Replaces the record's pending work with `remaining`. False if the record has changed.
    async fn set_pending_work(&self, snapshot: &CasRecord, remaining: PendingSync) -> Result<bool> {
        let pending = (!remaining.versions.is_empty()).then_some(remaining);
        if snapshot.record.pending == pending && !self.cx.store().may_lag_behind_writes() {
            self.cx.store().catch_up().await?;
            return Ok(self.is_snapshot_current(snapshot));
        }
        let mut record = Record { pending, ..snapshot.record.clone() };
        if record.is_empty() && record.pending.is_none() && !super::retains_owner::<T>(&record) {
            (record.owner, record.scope) = Default::default();
        }
        Ok(self.compare_and_set_record(snapshot, record).await?.is_some())
    }

    pub(super) fn is_snapshot_current(&self, CasRecord { record, md5 }: &CasRecord) -> bool {
        self.cx.store().md5(&record.namespace, &record_key::<T>(&record.name)) == *md5
    }

    /// Call before each write of a pass. Fails with a conflict if the stored record has changed.
    pub(super) fn check_before_write(&self, pass: &mut ReconcilePass<'_>) -> Result<()> {
        if !self.is_snapshot_current(pass.snapshot) {
            return Err(Error::conflict("the record has changed"));
        }
        pass.has_written = true;
        Ok(())
    }

    /// Writes the version configs, then the index, and removes obsolete configs and services.
    async fn write_projection(&self, pass: &mut ReconcilePass<'_>) -> Result<()> {
        let record = &pass.snapshot.record;
        for version in record.versions.iter().filter(|it| it.status.is_published()) {
            if pass.work.versions.contains(&version.version) {
                self.write_version(pass, version).await?;
            }
        }
        let is_indexed = match self.write_index(pass).await {
            Ok(()) => true,
            Err(error) if error.is_conflict() => return Err(error),
            Err(_) => {
                pass.desired.extend(T::index_keys(record));
                false
            }
        };
        let mut stale = self.orphaned_parts(record, &pass.work.retired);
        stale.extend(pass.work.stale.iter().cloned());
        self.remove_files(pass, stale).await?;
        for service in pass.work.stale_services.clone() {
            self.remove_stale_addresses(pass, service).await?;
        }
        for retired in pass.work.retired.clone() {
            self.remove_retired_version(pass, retired).await?;
        }
        // Retry a failed index write, because the removals may have freed the quota that it needed.
        if is_indexed { Ok(()) } else { self.write_index(pass).await }
    }

    async fn write_version(&self, pass: &mut ReconcilePass<'_>, version: &Version) -> Result<()> {
        let record = &pass.snapshot.record;
        let (files, service) = match self.build_version_files(record, version).await {
            Ok(layout) => layout,
            Err(error) if error.reason == ErrorKind::Busy => return Err(error),
            Err(error) => {
                pass.failures.push((version.version.clone(), error));
                return Ok(());
            }
        };
        if let Some(service) = &service {
            self.register_fixed_addresses(pass, &version.version, service).await?;
        }
        pass.desired.extend(files.iter().map(|(file, _)| file.key.clone()));
        // If a version has no blob, its configs are the only copy, so do not rewrite them.
        if version.content.is_none() {
            return Ok(());
        }
        match self.write_files(pass, &files).await {
            Err(error) if !error.is_conflict() => {
                let is_missing = |key| self.cx.store().entry(&record.namespace, key).is_none();
                if files.iter().any(|(file, _)| is_missing(&file.key)) {
                    pass.incomplete.push(version.version.clone());
                }
                pass.failures.push((version.version.clone(), error));
                Ok(())
            }
            result => result,
        }
    }

    async fn write_index(&self, pass: &mut ReconcilePass<'_>) -> Result<()> {
        let mut record = pass.snapshot.record.clone();
        if record.is_empty() || !T::owns_index_configs(&record) {
            return Ok(());
        }
        pass.work.stale.extend(T::index_keys(&record));
        for version in &pass.incomplete {
            record.apply(StatusChange::Offline, Some(version))?;
        }
        let files = self.build_index_files(&record).await?;
        pass.desired.extend(files.iter().map(|(file, _)| file.key.clone()));
        self.write_files(pass, &files).await
    }

    async fn build_version_files(
        &self,
        record: &Record,
        version: &Version,
    ) -> Result<(Vec<HashedFile>, Option<FixedAddressService>)> {
        let content = self.read_content(record, version).await?;
        let service = T::version_service(record, version, &content);
        let (is_large, record, version) =
            (exceeds_inline_size(version), record.clone(), version.clone());
        let files = move || T::version_files(&record, &version, &content).map(hash_files);
        Ok((offload(is_large, files).await??, service))
    }

    async fn build_index_files(&self, record: &Record) -> Result<Vec<HashedFile>> {
        let content = match record.latest() {
            Some(latest) => Some(self.read_content(record, latest).await?),
            None => None,
        };
        let (is_large, record) = (record.latest().is_some_and(exceeds_inline_size), record.clone());
        offload(is_large, move || T::index_files(&record, content.as_ref()).map(hash_files)).await?
    }

    async fn write_files(&self, pass: &mut ReconcilePass<'_>, files: &[HashedFile]) -> Result<()> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        for (file, _) in files {
            store.remove_grays(namespace, &file.key).await?;
        }
        for batch in files.chunks(BATCH_CONFIGS) {
            let outdated: Vec<_> = batch
                .iter()
                .map(|(file, md5)| (file, md5, store.md5(namespace, &file.key)))
                .filter(|(_, md5, stored)| {
                    stored.as_ref() != Some(md5) || store.may_lag_behind_writes()
                })
                .collect();
            if outdated.is_empty() {
                continue;
            }
            // The MD5s were read before this check, so the CAS fails if a newer state is written.
            self.check_before_write(pass)?;
            pass.work.stale.extend(outdated.iter().map(|(file, ..)| file.key.clone()));
            let writes = outdated
                .iter()
                .map(|(file, _, stored)| store.put(namespace, file, stored.as_deref().into()));
            join_all(writes).await.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    }

    async fn remove_files(&self, pass: &mut ReconcilePass<'_>, mut keys: Vec<Key>) -> Result<()> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        let may_exist =
            |key: &Key| store.may_lag_behind_writes() || store.entry(namespace, key).is_some();
        keys.retain(|key| !pass.desired.contains(key) && may_exist(key));
        for batch in keys.chunks(BATCH_CONFIGS) {
            self.check_before_write(pass)?;
            let removals = batch.iter().map(|key| store.remove(namespace, key));
            join_all(removals).await.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    }

    /// Removes a retired version's configs, then its blob, from which the config names are derived.
    async fn remove_retired_version(
        &self,
        pass: &mut ReconcilePass<'_>,
        retired: RetiredVersion,
    ) -> Result<()> {
        let RetiredVersion { version, extra } = retired;
        let Some(blob) = &version.content else { return Ok(()) };
        let record = Record { extra, ..pass.snapshot.record.clone() };
        if version.status.is_published() && self.load_parts(&record, blob).await.is_some() {
            match self.build_version_files(&record, &version).await {
                Ok((files, service)) => {
                    let keys = files.into_iter().map(|(file, _)| file.key).collect();
                    self.remove_files(pass, keys).await?;
                    if let Some(service) = &service {
                        self.remove_stale_addresses(pass, service.into()).await?;
                    }
                }
                Err(error) if error.reason == ErrorKind::Busy => return Err(error),
                // A damaged version can still be deleted, but its configs are left behind.
                Err(_) => {}
            }
        }
        self.remove_blob(&record.name, blob).await
    }
}

fn add_projection_context(error: Error) -> Error {
    let message = format!(
        "the change is stored, but its configs could not be updated: {}; repeat the request",
        error.message.trim_end_matches('.')
    );
    error.with_message(message)
}

pub(super) fn exceeds_inline_size(version: &Version) -> bool {
    version.content.as_ref().is_some_and(|blob| blob.bytes > INLINE_BYTES_MAX)
}
