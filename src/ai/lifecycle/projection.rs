//! Brings the configs in Nacos' layout in line with a record.
//!
//! Several requests may do this at once, each for the state that it has read. A request that has
//! written anything therefore checks afterwards that the record is unchanged, and otherwise
//! repeats its work for the new state. So the last write to each config is for the last state.

use super::blob::INLINE_BYTES_MAX;
use super::write::{ATTEMPTS_MAX, contended};
use super::{ResourceType, Resources, Snapshot, compute, record_key};
use crate::record::{Pending, Record, Retired, ServiceRef, Version};
use crate::store::{File, FixedService, Key, Service};
use crate::{Error, Result, naming};
use futures_util::future::join_all;
use nacre_shards::message::answer::Reason;
use std::collections::BTreeSet;

/// Configs that are written or removed concurrently, so that they share a log sync.
const BATCH_CONFIGS: usize = 32;

/// A config with the MD5 of its content.
type Hashed = (File, String);

fn hashed(files: Vec<File>) -> Vec<Hashed> {
    let hash = |file: File| {
        let md5 = naming::md5_hex(file.content.as_bytes());
        (file, md5)
    };
    files.into_iter().map(hash).collect()
}

/// One attempt for one state of the record.
struct Pass<'a> {
    snapshot: &'a Snapshot,
    work: &'a mut Pending,
    /// The configs that this state has, among those of the index and the affected versions.
    wanted: BTreeSet<Key>,
    wanted_services: BTreeSet<ServiceRef>,
    has_written: bool,
}

impl<T: ResourceType> Resources<'_, T> {
    /// Completes the pending work of a record, and returns the record.
    pub(super) async fn complete(&self, mut snapshot: Snapshot) -> Result<Record> {
        let committed = snapshot.record.clone();
        let Some(mut work) = committed.pending.clone() else { return Ok(committed) };
        for attempt in 1..=ATTEMPTS_MAX {
            let (wanted, wanted_services, has_written) = Default::default();
            let mut pass =
                Pass { snapshot: &snapshot, work: &mut work, wanted, wanted_services, has_written };
            let result = self.project(&mut pass).await;
            let has_written = pass.has_written;
            match result {
                Ok(()) if self.confirm(&snapshot).await? || !has_written => return Ok(committed),
                Ok(()) => {}
                Err(error) if error.is_conflict() || !self.is_current(&snapshot) => {}
                Err(error) => {
                    let message = format!(
                        "the change is stored, but its configs could not be updated: {error}; \
                         repeat the request"
                    );
                    return Err(error.with_message(message));
                }
            }
            snapshot = self.reload(&committed.name, attempt).await?;
            snapshot.record.pending.iter().for_each(|pending| work.merge(pending));
        }
        Err(contended())
    }

    /// Clears the pending work. Returns false if the record has changed.
    async fn confirm(&self, snapshot: &Snapshot) -> Result<bool> {
        if snapshot.record.pending.is_none() && !self.cx.store().may_lag() {
            self.cx.store().catch_up().await?;
            return Ok(self.is_current(snapshot));
        }
        let record = Record { pending: None, ..snapshot.record.clone() };
        Ok(self.replace(snapshot, record).await?.is_some())
    }

    fn is_current(&self, Snapshot { record, md5 }: &Snapshot) -> bool {
        self.cx.store().md5(&record.namespace, &record_key::<T>(&record.name)) == *md5
    }

    fn check_current(&self, snapshot: &Snapshot) -> Result<()> {
        let changed = || Error::conflict("the record has changed");
        self.is_current(snapshot).then_some(()).ok_or_else(changed)
    }

    /// Writes the versions, then the index that refers to them, and removes the rest.
    async fn project(&self, pass: &mut Pass<'_>) -> Result<()> {
        let record = &pass.snapshot.record;
        for version in record.versions.iter().filter(|it| it.status.is_published()) {
            if pass.work.versions.contains(&version.version) {
                let (files, service) = self.layout(record, version).await?;
                if let Some(service) = &service {
                    self.write_service(pass, service).await?;
                }
                pass.wanted.extend(files.iter().map(|(file, _)| file.key.clone()));
                // The configs of a version without a blob are its only copy.
                if version.content.is_some() {
                    self.write_files(pass, &files).await?;
                }
            }
        }
        if !record.is_new() {
            let files = self.index(record).await?;
            pass.wanted.extend(files.iter().map(|(file, _)| file.key.clone()));
            pass.work.stale.extend(T::index_keys(record));
            self.write_files(pass, &files).await?;
        }
        let mut stale = self.orphans(record, &pass.work.retired);
        stale.extend(pass.work.stale.iter().cloned());
        self.remove_files(pass, stale).await?;
        for service in pass.work.stale_services.clone() {
            self.remove_service(pass, service).await?;
        }
        for retired in pass.work.retired.clone() {
            self.remove_retired(pass, retired).await?;
        }
        Ok(())
    }

    async fn layout(
        &self,
        record: &Record,
        version: &Version,
    ) -> Result<(Vec<Hashed>, Option<FixedService>)> {
        let content = self.content(record, version).await?;
        let service = T::version_service(record, version, &content);
        let (is_large, record, version) = (is_large(version), record.clone(), version.clone());
        let files = move || T::version_files(&record, &version, &content).map(hashed);
        Ok((compute(is_large, files).await??, service))
    }

    async fn index(&self, record: &Record) -> Result<Vec<Hashed>> {
        let content = match record.latest() {
            Some(latest) => Some(self.content(record, latest).await?),
            None => None,
        };
        let (is_large, record) = (record.latest().is_some_and(is_large), record.clone());
        compute(is_large, move || T::index_files(&record, content.as_ref()).map(hashed)).await?
    }

    async fn write_service(&self, pass: &mut Pass<'_>, fixed: &FixedService) -> Result<()> {
        pass.wanted_services.insert(fixed.into());
        if fixed.instances.is_empty() || self.cx.store().has_addresses(fixed)? {
            return Ok(());
        }
        self.check_current(pass.snapshot)?;
        pass.has_written = true;
        pass.work.stale_services.insert(fixed.into());
        self.cx.store().put_service(fixed).await
    }

    async fn remove_service(&self, pass: &mut Pass<'_>, stale: ServiceRef) -> Result<()> {
        let service = Service::new(self.cx.namespace(), &stale.group, &stale.name);
        let store = self.cx.store();
        if pass.wanted_services.contains(&stale) || !store.is_fixed(&service, &stale.marker) {
            return Ok(());
        }
        self.check_current(pass.snapshot)?;
        pass.has_written = true;
        store.remove_service(&service).await
    }

    async fn write_files(&self, pass: &mut Pass<'_>, files: &[Hashed]) -> Result<()> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        for batch in files.chunks(BATCH_CONFIGS) {
            let outdated: Vec<_> = batch
                .iter()
                .map(|(file, md5)| (file, md5, store.md5(namespace, &file.key)))
                .filter(|(_, md5, stored)| stored.as_ref() != Some(md5) || store.may_lag())
                .collect();
            if outdated.is_empty() {
                continue;
            }
            // The MD5s were read first, so the CAS fails if a later state is written meanwhile.
            self.check_current(pass.snapshot)?;
            pass.has_written = true;
            pass.work.stale.extend(outdated.iter().map(|(file, ..)| file.key.clone()));
            let writes = outdated
                .iter()
                .map(|(file, _, stored)| store.put(namespace, file, stored.as_deref().into()));
            join_all(writes).await.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    }

    async fn remove_files(&self, pass: &mut Pass<'_>, mut keys: Vec<Key>) -> Result<()> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        let may_exist = |key: &Key| store.may_lag() || store.entry(namespace, key).is_some();
        keys.retain(|key| !pass.wanted.contains(key) && may_exist(key));
        for batch in keys.chunks(BATCH_CONFIGS) {
            self.check_current(pass.snapshot)?;
            pass.has_written = true;
            let removals = batch.iter().map(|key| store.remove(namespace, key));
            join_all(removals).await.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    }

    /// Removes the configs of a retired version, and then its blob, from which their names follow.
    async fn remove_retired(&self, pass: &mut Pass<'_>, retired: Retired) -> Result<()> {
        let Retired { version, extra } = retired;
        let Some(blob) = &version.content else { return Ok(()) };
        let record = Record { extra, ..pass.snapshot.record.clone() };
        if version.status.is_published() && self.blob_parts(&record, blob).await.is_some() {
            match self.layout(&record, &version).await {
                Ok((files, service)) => {
                    let keys = files.into_iter().map(|(file, _)| file.key).collect();
                    self.remove_files(pass, keys).await?;
                    if let Some(service) = &service {
                        self.remove_service(pass, service.into()).await?;
                    }
                }
                Err(error) if error.reason == Reason::Busy => return Err(error),
                // A damaged version can be deleted too; its configs then stay.
                Err(_) => {}
            }
        }
        self.remove_blob(&record.name, blob).await
    }
}

fn is_large(version: &Version) -> bool {
    version.content.as_ref().is_some_and(|blob| blob.bytes > INLINE_BYTES_MAX)
}
