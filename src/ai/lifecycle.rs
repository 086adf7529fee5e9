//! Reads and writes AI resources of any type.
//!
//! A write has three steps: store the content as a new blob, commit by a CAS on the resource's
//! record, and update its Nacos-format configs. Readers use only the record and its blobs, so they
//! see a version completely or not at all. The README has the details.

mod addresses;
mod blob;
mod checks;
mod projection;
mod routes;
mod write;

pub use crate::record::StatusChange;
pub use routes::{parse_tags, routes, summary_fields};

use crate::cache::{self, Entry};
use crate::record::{LATEST, Record, Scope, Version};
use crate::store::{ConfigFile, FixedAddressService, Key, Service, Store};
use crate::{Action, Context, Error, Result, metrics, work};
use nacre_shards::config::class::{AI_CONTENT_GROUP, AI_RECORD_GROUP};
use nacre_shards::config::layout::resource_data_id_prefix;
use nacre_shards::message::result::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::rc::Rc;

const NAME_CHARS_MAX: usize = 256;

/// Memory used by a parsed record and its copies, as a multiple of its JSON size.
const RECORD_EXPANSION: usize = 16;

const RECORDS_PER_STEP: usize = 32;

/// The behaviour that differs between the types of AI resource.
pub trait ResourceType: 'static {
    /// A version's content. Its JSON must be deterministic, since its digest identifies a retry.
    type Content: Serialize + DeserializeOwned + Send + 'static;

    /// The data ID prefix of the configs that store this resource type's records.
    const KIND: &'static str;
    const PATH: &'static str;
    const NAME_FIELD: &'static str;
    const DEFAULT_SCOPE: Scope = Scope::Public;
    /// True if clients register in services named after the resource. Those services outlive the
    /// resource, so the tombstone of a private one keeps its scope, owner and name.
    const HAS_ENDPOINTS: bool = false;
    /// True if a version's content can be megabytes and is a typed struct rather than a JSON tree.
    const IS_LARGE: bool = false;

    /// Builds the Nacos-format configs of a published version. Their keys may depend only on the
    /// resource's name, [`Record::extra`], the version and its content.
    fn version_files(
        record: &Record,
        version: &Version,
        content: &Self::Content,
    ) -> Result<Vec<ConfigFile>>;

    /// Returns the service, in the record's namespace, whose instance is a version's fixed address.
    fn version_service(_: &Record, _: &Version, _: &Self::Content) -> Option<FixedAddressService> {
        None
    }

    fn referenced_services(_: &Record, _: &Self::Content) -> Vec<Service> {
        Vec::new()
    }

    /// Whether the configs at [`ResourceType::index_keys`] belong to this resource. If not, they
    /// belong to an application and are neither replaced nor removed.
    fn owns_index_configs(record: &Record) -> bool {
        record.resolve_online(None, None).is_some()
    }

    /// Every key that [`ResourceType::index_files`] may return.
    fn index_keys(_record: &Record) -> Vec<Key> {
        Vec::new()
    }

    /// Builds the index configs, which list the versions. They are written after the versions.
    fn index_files(_record: &Record, _latest: Option<&Self::Content>) -> Result<Vec<ConfigFile>> {
        Ok(Vec::new())
    }

    /// The names of the resources stored in Nacos' config layout, with or without a nacre record.
    fn foreign_names(_store: &Store, _namespace: &str) -> Result<BTreeSet<String>> {
        Ok(BTreeSet::new())
    }

    fn foreign_config_keys(_: &Store, _: &Record, _: &Version) -> Result<Vec<Key>> {
        Ok(Vec::new())
    }

    /// Builds a record from Nacos-format configs. `_known` is nacre's stored record, if any.
    fn foreign_record(
        _store: &Store,
        _namespace: &str,
        _name: &str,
        _known: Option<&Record>,
    ) -> Result<Option<Record>> {
        Ok(None)
    }

    /// Reads a version that has no blob from its configs in Nacos' layout.
    fn foreign_content(_: &Store, record: &Record, version: &Version) -> Result<Self::Content> {
        let (name, version) = (&record.name, &version.version);
        Err(Error::internal(format!("version {version} of {name} has no content")))
    }

    fn transition_response(_record: &Record, version: &str, transition: StatusChange) -> Value {
        if transition == StatusChange::Submit { version } else { "ok" }.into()
    }

    fn not_found(name: &str) -> Error {
        Error::not_found(format!("{} {name} not found", Self::KIND))
    }
}

/// A record and the MD5 of the config that stores it, for CAS; `None` if it is not stored yet.
struct CasRecord {
    record: Record,
    md5: Option<String>,
}

/// The resources of one type in the request's namespace. Every method checks the caller's
/// permission, and treats a resource that the caller may not see as missing.
pub struct Repository<'a, T> {
    cx: &'a Context,
    resource_type: PhantomData<T>,
}

impl<'a, T: ResourceType> Repository<'a, T> {
    pub fn new(cx: &'a Context) -> Self {
        Self { cx, resource_type: PhantomData }
    }

    pub async fn find(&self, name: &str) -> Result<Option<Record>> {
        check_name::<T>(name)?;
        self.cx.authorize(self.cx.action(), name).await?;
        let record = self.load(name)?.record;
        Ok((!record.is_empty() && self.cx.is_visible(&record)).then_some(record))
    }

    pub async fn get(&self, name: &str) -> Result<Record> {
        self.find(name).await?.ok_or_else(|| T::not_found(name))
    }

    /// Like [`Repository::find`], but fails if the caller could not save a resource with this name.
    pub async fn find_for_write(&self, name: &str) -> Result<Option<Record>> {
        check_name::<T>(name)?;
        self.cx.authorize(Action::Write, name).await?;
        let record = self.load(name)?.record;
        self.check_name_unused(&record)?;
        Ok((!record.is_empty()).then_some(record))
    }

    fn check_name_unused(&self, record: &Record) -> Result<()> {
        let taken =
            || Error::forbidden(format!("the name {} belongs to another user", record.name));
        let is_free = record.is_empty() && !T::HAS_ENDPOINTS;
        (is_free || self.cx.is_visible(record)).then_some(()).ok_or_else(taken)
    }

    /// All records by name, including those hidden from the caller. Logs and skips unreadable ones.
    async fn all_records(&self) -> Result<BTreeMap<String, Record>> {
        let (store, namespace) = (self.cx.store(), self.cx.namespace());
        let (mut records, foreign) = (BTreeMap::new(), T::foreign_names(store, namespace)?);
        let keys = store.list_prefix(namespace, AI_RECORD_GROUP, &format!("{}.", T::KIND));
        for (index, key) in keys.iter().enumerate() {
            // Skip deleted records: merging each one would scan all Nacos-format configs.
            if let Some(CasRecord { record, .. }) =
                ignore_if_damaged(self.read_stored_record(key))?.flatten()
                && !record.is_empty()
                && let Some(record) = ignore_if_damaged(self.merge_foreign_versions(record))?
            {
                records.insert(record.name.clone(), record);
            }
            yield_periodically(index).await?;
        }
        for (index, name) in foreign.into_iter().enumerate() {
            if !records.contains_key(&name)
                && let Some(snapshot) = ignore_if_damaged(self.load(&name))?
            {
                records.insert(name, snapshot.record);
            }
            yield_periodically(index).await?;
        }
        Ok(records)
    }

    /// Returns the resources that the caller may see, sorted by name.
    pub async fn list(&self) -> Result<Vec<Record>> {
        let records = self.all_records().await?;
        let is_all_allowed = self.is_caller_authorized("").await?;
        let mut visible = Vec::new();
        for record in records.into_values().filter(|it| !it.is_empty() && self.cx.is_visible(it)) {
            if is_all_allowed || self.is_caller_authorized(&record.name).await? {
                visible.push(record);
            }
        }
        Ok(visible)
    }

    async fn is_caller_authorized(&self, name: &str) -> Result<bool> {
        match self.cx.authorize(self.cx.action(), name).await {
            Err(error) if error.reason == ErrorKind::Forbidden => Ok(false),
            result => result.map(|()| true),
        }
    }

    pub async fn read_content(&self, record: &Record, version: &Version) -> Result<T::Content> {
        match &version.content {
            Some(blob) => self.read_blob(record, blob).await,
            None => T::foreign_content(self.cx.store(), record, version),
        }
    }

    /// Applies `derive` to a version's content, and caches the result until the content changes.
    /// `purpose` is part of the cache key, so it must identify `derive` and all its other inputs.
    pub async fn derive_cached(
        &self,
        (record, version): (&Record, &Version),
        purpose: &str,
        derive: impl FnOnce(T::Content) -> Result<Entry> + Send + 'static,
    ) -> Result<Rc<Entry>> {
        let (store, Record { namespace, name, .. }) = (self.cx.store(), record);
        let keys = match &version.content {
            Some(blob) => (0..blob.parts).map(|part| blob_key::<T>(name, &blob.id, part)).collect(),
            None => T::foreign_config_keys(store, record, version)?,
        };
        let sources: Vec<_> = keys.iter().map(|key| (key, store.md5(namespace, key))).collect();
        let key = format!("{purpose:?} {namespace} {sources:?}");
        let compute_entry = async {
            let content = self.read_content(record, version).await?;
            let bytes = version.content.as_ref().map(|blob| blob.bytes);
            let derive = move || {
                let _reservation = work::reserve(2 * bytes.unwrap_or(0))?;
                derive(content)
            };
            work::offload(bytes.is_none_or(|it| it > work::INLINE_BYTES_MAX), derive).await?
        };
        cache::get_or_compute(key, Box::pin(compute_entry)).await
    }

    /// Loads a resource's current record; if it does not exist, the record has no versions.
    fn load(&self, name: &str) -> Result<CasRecord> {
        let CasRecord { record, md5 } =
            self.read_stored_record(&record_key::<T>(name))?.unwrap_or_else(|| {
                let namespace = self.cx.namespace().to_owned();
                CasRecord { record: Record { namespace, ..Record::new(name) }, md5: None }
            });
        Ok(CasRecord { record: self.merge_foreign_versions(record)?, md5 })
    }

    fn read_stored_record(&self, key: &Key) -> Result<Option<CasRecord>> {
        let namespace = self.cx.namespace();
        let Some(stored) = self.cx.store().get(namespace, key) else { return Ok(None) };
        let _reservation = work::reserve(stored.content.len() * RECORD_EXPANSION)?;
        let mut record = Record::parse(&stored.content)
            .map_err(|reason| report_unreadable(namespace, key, &reason))?;
        if record_key::<T>(&record.name) != *key {
            return Err(report_unreadable(namespace, key, "its name does not match its data ID"));
        }
        record.namespace = namespace.to_owned();
        Ok(Some(CasRecord { record, md5: Some(stored.md5) }))
    }

    /// Whether this node has received `record`, but not yet the index configs written with it.
    fn is_index_stale(&self, foreign: &Record, record: &Record) -> bool {
        let modified_ms = |key: &Key| self.cx.store().modified_ms(&record.namespace, key);
        self.cx.store().may_lag_behind_writes() && {
            let record_ms = modified_ms(&record_key::<T>(&record.name));
            record_ms.is_some()
                && T::index_keys(foreign).iter().all(|it| modified_ms(it) <= record_ms)
        }
    }

    /// Adds to `record` the versions that another program has written as Nacos-format configs.
    fn merge_foreign_versions(&self, mut record: Record) -> Result<Record> {
        // Skip this during an unfinished write: Nacos' configs may still list deleted versions.
        if record.pending.is_some() {
            return Ok(record);
        }
        let existing = Some(&record).filter(|record| !record.is_empty());
        let foreign = T::foreign_record(self.cx.store(), &record.namespace, &record.name, existing);
        let foreign = foreign.map(|it| it.filter(|foreign| !self.is_index_stale(foreign, &record)));
        if record.is_empty() {
            return Ok(match foreign? {
                Some(foreign) => {
                    let Record { namespace, revision, owner, scope, .. } = record;
                    Record { namespace, revision, owner, scope, ..foreign }
                }
                None => record,
            });
        }
        // A damaged index is rewritten by the next write, so it must not block that write.
        let Some(foreign) = ignore_if_damaged(foreign)?.flatten() else { return Ok(record) };
        for version in foreign.versions {
            if record.version(&version.version).is_none() {
                if foreign.labels.get(LATEST) == Some(&version.version) {
                    record.labels.insert(LATEST.to_owned(), version.version.clone());
                }
                record.versions.push(version);
            }
        }
        Ok(record)
    }
}

async fn yield_periodically(index: usize) -> Result<()> {
    if (index + 1).is_multiple_of(RECORDS_PER_STEP) {
        nacre_runtime::executor::sleep(std::time::Duration::from_micros(100)).await;
        work::check_memory()?;
    }
    Ok(())
}

/// Turns an error caused by damaged data into `Ok(None)`; propagates retryable errors.
fn ignore_if_damaged<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_busy() => Err(error),
        result => Ok(result.ok()),
    }
}

fn check_name<T: ResourceType>(name: &str) -> Result<()> {
    if name.trim().is_empty() {
        return Err(Error::required(T::NAME_FIELD));
    }
    if name.chars().count() > NAME_CHARS_MAX || name.chars().any(char::is_control) {
        let field = T::NAME_FIELD;
        let message = format!("{field} must have at most {NAME_CHARS_MAX} printable characters");
        return Err(Error::invalid(message));
    }
    Ok(())
}

fn key_prefix<T: ResourceType>(name: &str) -> String {
    format!("{}.", resource_data_id_prefix(T::KIND, name))
}

fn record_key<T: ResourceType>(name: &str) -> Key {
    Key::new(AI_RECORD_GROUP, format!("{}json", key_prefix::<T>(name)))
}

fn blob_key<T: ResourceType>(name: &str, id: &str, part: usize) -> Key {
    Key::new(AI_CONTENT_GROUP, format!("{}{id}.{part}", key_prefix::<T>(name)))
}

fn report_unreadable(namespace: &str, key: &Key, reason: &str) -> Error {
    let Key { group, data_id } = key;
    metrics::count_unreadable_record();
    tracing::warn!(target: "nacre::ai", namespace, %group, %data_id, reason, "unreadable config");
    Error::internal(format!(
        "config {data_id} in group {group} is unreadable ({reason}); restore it from a backup"
    ))
}

/// Whether the owner and scope survive a deletion and pass to the next resource of that name.
fn retains_owner<T: ResourceType>(record: &Record) -> bool {
    T::HAS_ENDPOINTS && record.scope == Scope::Private
}
