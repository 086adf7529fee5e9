//! One reconciliation of a `DynamicConfiguration`: read both sides, record the intended writes in
//! the baseline, write conditionally, record the results. A failing object fails only its own keys.

use super::api::Api;
use super::api_error::ApiError;
use super::baseline::{BaselineStore, Record, Records, SECRET_PREFIX};
use super::configs::{self, Config, ConfigId, ConfigTracker};
use super::configurations::{md5, mirror_group_name, parse_mirror_group};
use super::data_objects::{DataObject, is_valid_key, unsyncable_name_reason};
use super::history;
use super::importer::error_message;
use super::leader_term::{LeaderTerm, LogPosition};
use super::object_cache::ObjectCache;
use super::objects::{ConfigMapOrSecret, DynamicConfig, Kind, Object, is_base64};
use super::plan::{self, PlannedKey, SyncAction};
use super::shard_calls::{ShardCaller, Stopped};
use nacre_node::hooks::encryption;
use nacre_reconcile::deletions::DeletionWindow;
use nacre_reconcile::{ClusterId, Observation, Replica, Version};
use nacre_shards::durable::answer::CommitError;
use nacre_shards::message::result::CallResult;
use std::collections::{BTreeMap, BTreeSet};

pub enum PassError {
    Stopped,
    Request(ApiError),
    /// Another nacre cluster, with this ID, has taken over the baseline.
    OtherCluster(ClusterId),
}

impl From<ApiError> for PassError {
    fn from(error: ApiError) -> Self {
        PassError::Request(error)
    }
}

impl From<Stopped> for PassError {
    fn from(_: Stopped) -> Self {
        PassError::Stopped
    }
}

pub struct SyncPass<'a> {
    pub api: &'a Api,
    pub resource: &'a DynamicConfig,
    pub objects: &'a ObjectCache,
    pub configs: &'a ConfigTracker,
    pub shards: &'a ShardCaller,
    pub leader: &'a LeaderTerm,
    /// The leader term in which the cached Kubernetes objects were listed.
    pub term: u64,
    pub unix_ms: u64,
    /// The monotonic timestamp at which this pass records its deletions in `deletions`.
    pub now_ms: u64,
    pub deletions: &'a mut DeletionWindow,
    /// Whether this cluster owned the baseline after the previous sync pass. Each pass updates it.
    pub owns_baseline: bool,
}

/// The configs and Kubernetes objects that the plan is based on. Writes are conditional on them.
#[derive(Default)]
struct SyncSnapshot {
    configs: BTreeMap<ConfigId, Config>,
    /// The Kubernetes objects that need a change, by config group.
    objects: BTreeMap<String, DataObject>,
}

#[derive(Clone)]
enum WriteError {
    /// The write's target changed after it was read, so the key will be synced again.
    Superseded,
    Rejected(String),
    /// The outcome is unknown: the write may or may not have been applied.
    Unknown(String),
}

type KeysByGroup = BTreeMap<String, BTreeSet<String>>;

type WriteResults = BTreeMap<ConfigId, Result<(), WriteError>>;

impl SyncPass<'_> {
    /// Runs the sync and returns all keys with their new records. Written keys are `InSync`; keys
    /// whose target changed concurrently remain `Write`. Fails if the baseline cannot be read or
    /// stored, another cluster has taken it over, or this node is no longer the leader.
    pub fn run(&mut self) -> Result<Vec<PlannedKey>, PassError> {
        let position = self.leader_position()?;
        let (mut store, mut records) = BaselineStore::load(self.api, self.resource, &position)?;
        // A cluster restored from a backup takes over a baseline only once. If it took the baseline
        // back from another cluster, the two would keep overwriting each other.
        match store.writer.filter(|writer| *writer != position.cluster()) {
            Some(other) if self.owns_baseline => return Err(PassError::OtherCluster(other)),
            other => self.owns_baseline = other.is_none() && store.writer.is_some(),
        }
        let covered = self.keys_to_sync(&records);
        let unresolved = self.uncovered_records(&records, &covered);
        self.inherit_records(&mut records, &covered, &position)?;
        let (mut items, mut snapshot) = (Vec::new(), SyncSnapshot::default());
        for (group, keys) in covered {
            items.extend(self.plan_object(&group, &keys, (&records, &position), &mut snapshot)?);
        }
        history::check_against_history(&mut items, self.namespace(), self.shards)?;
        plan::pause_mass_deletion(&mut items, self.deletions, self.now_ms);
        plan::apply_resolutions(&mut items, &self.resource.metadata.annotations);
        for item in &mut items {
            item.record = self.record_before_write(item);
        }
        store.save(
            &merge_planned_records(&items, &unresolved, write_ahead_record),
            &self.leader_position()?,
        )?;
        self.owns_baseline = true;
        let mut results = self.write_configs(&items, &snapshot)?;
        results.extend(self.write_kubernetes_objects(&items, &mut snapshot)?);
        for item in &mut items {
            if let Some(result) = results.remove(&item.id) {
                self.record_write_result(item, result);
            }
        }
        store.save(
            &merge_planned_records(&items, &unresolved, |item| item.record.clone()),
            &self.leader_position()?,
        )?;
        Ok(items)
    }

    /// The current Raft log position. Fails if this node is no longer the leader.
    fn leader_position(&self) -> Result<LogPosition, PassError> {
        self.shards.refresh_term()?;
        match self.leader.current_term() == self.term {
            true => Ok(self.leader.position()),
            false => Err(ApiError::other("this node is no longer the leader").into()),
        }
    }

    fn namespace(&self) -> &str {
        &self.resource.spec.nacos_server.namespace
    }

    /// Returns the records of out-of-sync keys that this resource no longer syncs. They are kept
    /// for whichever resource syncs those keys next.
    fn uncovered_records(&self, records: &Records, covered: &KeysByGroup) -> Records {
        let differs = |id: &ConfigId| {
            let data = parse_mirror_group(&id.0).and_then(|(kind, name)| {
                self.objects
                    .key_value_object(kind, &format!("{}/{name}", self.resource.metadata.namespace))
            });
            let remote = data.and_then(|data| data.content(&id.1).ok()?);
            self.configs.get(self.namespace(), id).map(|config| config.content) != remote
        };
        let uncovered = records.iter().filter(|(id, _)| !covered.contains_key(&id.0));
        let uncovered = uncovered.filter(|(id, _)| differs(id));
        uncovered.map(|(id, record)| (id.clone(), record.for_new_owner())).collect()
    }

    /// Copies missing records from the baselines of other resources. Their keys were synced before,
    /// so `conflictPolicy` must not treat those keys as new.
    fn inherit_records(
        &self,
        records: &mut Records,
        covered: &KeysByGroup,
        position: &LogPosition,
    ) -> Result<(), ApiError> {
        let ids = covered
            .iter()
            .flat_map(|(group, keys)| keys.iter().map(move |key| (group.clone(), key.clone())));
        let missing: Vec<ConfigId> = ids.filter(|id| !records.contains_key(id)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let metadata = &self.resource.metadata;
        for object in self.objects.list(Kind::DynamicConfig, Some(&metadata.namespace)) {
            let Object::DynamicConfig(other) = object else { continue };
            if other.metadata.uid == metadata.uid {
                continue;
            }
            let (_, other_records) = BaselineStore::load(self.api, other, position)?;
            let found = missing.iter().filter_map(|id| other_records.get_key_value(id));
            records.extend(found.map(|(id, record)| (id.clone(), record.for_new_owner())));
        }
        Ok(())
    }

    /// Returns the keys that this resource syncs, whether in nacre, Kubernetes or the baseline.
    fn keys_to_sync(&self, records: &Records) -> KeysByGroup {
        let mut keys = KeysByGroup::new();
        for (group, key) in records.keys().cloned().chain(self.configs.config_ids(self.namespace()))
        {
            keys.entry(group).or_default().insert(key);
        }
        let namespace = &self.resource.metadata.namespace;
        for kind in [Kind::ConfigMap, Kind::Secret] {
            for object in self.objects.list(kind, Some(namespace)) {
                let (Object::ConfigMap(data) | Object::Secret(data)) = object else { continue };
                if data.is_syncable() {
                    let group = mirror_group_name(kind, &data.metadata.name);
                    keys.entry(group).or_default().extend(data.keys().cloned());
                }
            }
        }
        // Skip objects that a higher-precedence resource syncs: two resources with separate
        // baselines would mistake each other's writes for user edits.
        let resources = self.objects.list(Kind::DynamicConfig, Some(namespace));
        let preceding: Vec<_> = resources
            .filter_map(|object| match object {
                Object::DynamicConfig(other) if other.takes_precedence_over(self.resource) => {
                    Some(other)
                }
                _ => None,
            })
            .collect();
        // Skip the Secrets that hold baselines: in a rolling upgrade, older versions import them.
        let baselines = mirror_group_name(Kind::Secret, SECRET_PREFIX);
        keys.retain(|group, _| !group.starts_with(&baselines));
        keys.retain(|group, _| {
            parse_mirror_group(group).is_some_and(|(kind, name)| {
                self.resource.covers(kind, name)
                    && !preceding.iter().any(|it| it.covers(kind, name))
            })
        });
        keys
    }

    /// Plans the sync of one Kubernetes object's keys. The watch cache may lag behind this node's
    /// own writes, so the cache is trusted only if it shows nothing to do.
    fn plan_object(
        &self,
        group: &str,
        keys: &BTreeSet<String>,
        (records, position): (&Records, &LogPosition),
        snapshot: &mut SyncSnapshot,
    ) -> Result<Vec<PlannedKey>, ApiError> {
        let Some((kind, name)) = parse_mirror_group(group) else { return Ok(Vec::new()) };
        let namespace = &self.resource.metadata.namespace;
        let mut plan_all = |data: Result<Option<&ConfigMapOrSecret>, &str>| -> Vec<PlannedKey> {
            let plan_key = |key: &String| {
                let id = (group.to_owned(), key.clone());
                let config = self.configs.get(self.namespace(), &id);
                let record = records.get(&id).cloned();
                let item =
                    self.plan_config_key(&id, kind, (config.as_ref(), data), record, position);
                match config {
                    Some(config) => snapshot.configs.insert(id, config),
                    None => snapshot.configs.remove(&id),
                };
                item
            };
            keys.iter().map(plan_key).collect()
        };
        let cached = self.objects.key_value_object(kind, &format!("{namespace}/{name}"));
        let items = plan_all(Ok(cached.filter(|data| data.is_syncable())));
        let is_settled = |item: &PlannedKey| {
            matches!(item.action, SyncAction::InSync | SyncAction::Keep | SyncAction::Failed(_))
                && self.record_before_write(item) == item.record
        };
        if items.iter().all(is_settled) {
            return Ok(items);
        }
        if let Some(error) = unsyncable_name_reason(name) {
            let items = plan_all(Err(error)).into_iter();
            return Ok(items.filter(|item| item.observed.local.digest.is_some()).collect());
        }
        match DataObject::read(self.api, kind, namespace, name) {
            Ok(object) => {
                let items = plan_all(Ok(object.data.as_ref()));
                snapshot.objects.insert(group.to_owned(), object);
                Ok(items)
            }
            Err(error) if error.status == 0 => Err(error),
            Err(error) => Ok(plan_all(Err(&error.to_string()))),
        }
    }

    fn plan_config_key(
        &self,
        id: &ConfigId,
        kind: Kind,
        (config, data): (Option<&Config>, Result<Option<&ConfigMapOrSecret>, &str>),
        record: Option<Record>,
        position: &LogPosition,
    ) -> PlannedKey {
        let content = data.and_then(|data| data.map_or(Ok(None), |data| data.content(&id.1)));
        let digest = content.as_ref().ok().and_then(|content| content.as_deref()).map(md5);
        let observed = Observation {
            cluster: position.cluster(),
            local: Version {
                digest: config.map(|config| md5(&config.content)),
                revision: config.map(|config| config.variant.modified_ms),
            },
            remote: Version { digest, revision: None },
        };
        let mut item = PlannedKey::new(id.clone(), observed, record, &self.resource.spec.strategy);
        let is_terminating = matches!(data, Ok(Some(data)) if data.metadata.is_terminating());
        let error = match (content, &item.action) {
            (Err(error), _) => error,
            (_, SyncAction::InSync | SyncAction::Keep) => return item,
            _ if encryption::algorithm(&id.1).is_some() => "encrypted configs are not synced",
            _ if !is_valid_key(&id.1) => "invalid key: expected letters, digits, '-', '_', '.'",
            (_, SyncAction::Write { target: Replica::Remote, .. }) if is_terminating => {
                "the object is being deleted"
            }
            (_, SyncAction::Write { target: Replica::Remote, .. })
                if kind == Kind::Secret && config.is_some_and(|it| !is_base64(&it.content)) =>
            {
                "the content of a Secret's config must be Base64"
            }
            _ => return item,
        };
        item.action = SyncAction::Failed(error.to_owned());
        item
    }

    fn record_before_write(&self, item: &PlannedKey) -> Option<Record> {
        let previous = item.record.as_ref();
        match item.action {
            SyncAction::InSync if previous.is_none() && item.observed.local.digest.is_none() => {
                None
            }
            SyncAction::InSync => {
                let baseline =
                    item.observed.synced_baseline(previous.map(|record| &record.baseline));
                let same = previous.filter(|record| record.baseline.digest == baseline.digest);
                let synced_ms = same.map(|record| record.synced_ms).filter(|ms| *ms > 0);
                let (source, paused) = (same.and_then(|record| record.source), false);
                let synced_ms = synced_ms.unwrap_or(self.unix_ms);
                Some(Record { baseline, source, synced_ms, paused })
            }
            SyncAction::Paused => previous.map(|record| Record { paused: true, ..record.clone() }),
            _ => previous.cloned(),
        }
    }

    fn write_configs(
        &self,
        items: &[PlannedKey],
        snapshot: &SyncSnapshot,
    ) -> Result<WriteResults, Stopped> {
        let (mut results, mut ids, mut calls) = (WriteResults::new(), Vec::new(), Vec::new());
        let namespace = self.namespace();
        for item in items {
            let SyncAction::Write { target: Replica::Local, .. } = item.action else { continue };
            let (id, current) = (&item.id, snapshot.configs.get(&item.id));
            let content = snapshot.remote_content(id);
            ids.push(id);
            calls.push(configs::conditional_write_call(namespace, id, content, current));
        }
        for (id, reply) in ids.into_iter().zip(self.shards.call_all(calls)?) {
            let has_changed =
                || self.configs.get(namespace, id).as_ref() != snapshot.configs.get(id);
            let result = match to_write_result(&reply) {
                Err(WriteError::Rejected(_)) if has_changed() => Err(WriteError::Superseded),
                other => other,
            };
            results.insert(id.clone(), result);
        }
        Ok(results)
    }

    fn write_kubernetes_objects(
        &self,
        items: &[PlannedKey],
        snapshot: &mut SyncSnapshot,
    ) -> Result<WriteResults, Stopped> {
        let (mut results, mut changed) = (WriteResults::new(), BTreeMap::<_, Vec<_>>::new());
        for item in items {
            let SyncAction::Write { target: Replica::Remote, .. } = item.action else { continue };
            let id = &item.id;
            if let Some(replaced) = snapshot.remote_content(id).filter(|_| !item.is_in_history) {
                let backup = configs::backup_config_call(self.namespace(), id, replaced);
                if let Some(error) = error_message(&self.shards.call(backup)?, false) {
                    let error = format!("cannot back up the value to be replaced: {error}");
                    results.insert(id.clone(), Err(WriteError::Rejected(error)));
                    continue;
                }
            }
            changed.entry(&id.0).or_default().push(id);
        }
        for (group, ids) in changed {
            let Some(object) = snapshot.objects.get_mut(group) else { continue };
            for id in &ids {
                object.set_key(&id.1, snapshot.configs.get(*id).map(|it| it.content.as_str()));
            }
            let result = object.write(self.api).map_err(|error| match error.status {
                404 | 409 if object.data.is_some() => WriteError::Superseded,
                400..500 => WriteError::Rejected(error.to_string()),
                _ => WriteError::Unknown(error.to_string()),
            });
            results.extend(ids.into_iter().map(|id| (id.clone(), result.clone())));
        }
        Ok(results)
    }

    fn record_write_result(&mut self, item: &mut PlannedKey, result: Result<(), WriteError>) {
        let SyncAction::Write { target, forced } = item.action else { return };
        match result {
            Ok(()) => {
                let is_deletion = item.deletion_target().is_some();
                self.deletions.record_deletions(usize::from(is_deletion && !forced), self.now_ms);
                tracing::info!(
                    target: "nacre::kubernetes::sync_pass",
                    resource = %self.resource.metadata.key(),
                    group = %item.id.0,
                    key = %item.id.1,
                    to = if target == Replica::Local { "nacre" } else { "kubernetes" },
                    deleted = is_deletion,
                    forced,
                    "synced a config key"
                );
                // If the config has changed again, the timestamp of this write is unknown.
                let config = self.configs.get(self.namespace(), &item.id);
                let written = config.filter(|config| {
                    target == Replica::Local
                        && Some(md5(&config.content)) == item.observed.remote.digest
                });
                let revision = written.map(|config| config.variant.modified_ms);
                let mut baseline = item.observed.baseline_after_write(target, revision);
                if is_deletion {
                    // Bump the revision, so that a restored copy is not mistaken for a new config.
                    let recorded = item.record.as_ref().and_then(|it| it.baseline.local_revision);
                    baseline.local_revision =
                        recorded.max(item.observed.local.revision).map(|ms| ms.saturating_add(1));
                }
                let (source, synced_ms) = (Some(target.other()), self.unix_ms);
                item.record = Some(Record { baseline, source, synced_ms, paused: false });
                item.action = SyncAction::InSync;
            }
            Err(WriteError::Superseded) => {}
            Err(WriteError::Rejected(error)) => item.action = SyncAction::Failed(error),
            Err(WriteError::Unknown(error)) => {
                item.record = write_ahead_record(item);
                item.action = SyncAction::Failed(error);
            }
        }
    }
}

impl SyncSnapshot {
    fn remote_content(&self, (group, key): &ConfigId) -> Option<String> {
        self.objects.get(group)?.data.as_ref()?.content(key).ok()?
    }
}

/// Returns the record to store before the key is written. After a crash, the record distinguishes
/// this node's own write from a user's edit.
fn write_ahead_record(item: &PlannedKey) -> Option<Record> {
    let SyncAction::Write { target, .. } = item.action else { return item.record.clone() };
    let record = item.record.clone().unwrap_or_else(|| Record::new(item.observed.cluster, None));
    let baseline = item.observed.baseline_before_write(Some(&record.baseline), target);
    Some(Record { baseline: baseline.unwrap_or(record.baseline), ..record })
}

fn merge_planned_records(
    items: &[PlannedKey],
    others: &Records,
    record: impl Fn(&PlannedKey) -> Option<Record>,
) -> Records {
    let planned = items.iter().filter_map(|item| Some((item.id.clone(), record(item)?)));
    planned.chain(others.clone()).collect()
}

fn to_write_result(reply: &CallResult) -> Result<(), WriteError> {
    match (error_message(reply, false), reply) {
        (None, _) => Ok(()),
        (Some(error), CallResult::Proposed(Err(CommitError::Unknown | CommitError::Stopping))) => {
            Err(WriteError::Unknown(error))
        }
        (Some(error), _) => Err(WriteError::Rejected(error)),
    }
}
