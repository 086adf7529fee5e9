//! One reconciliation of a `DynamicConfiguration`: read both sides, record the intended writes in
//! the baseline, write conditionally, record the results. An error of one object fails only its
//! own keys.

use super::api::Api;
use super::api_error::ApiError;
use super::baseline::{BaselineStore, Record, Records, SECRET_PREFIX};
use super::configs::{self, Config, Configs, Place};
use super::configurations::{group, md5, object_of};
use super::data_objects::{DataObject, is_valid_key, name_error};
use super::history;
use super::importer::refusal;
use super::objects::{Configuration, Data, Kind, Object, is_encoded};
use super::plan::{self, Action, Item};
use super::shard_calls::{ShardCalls, Stopped};
use super::turn::{LeaderTerm, Position};
use super::world::World;
use nacre_node::hooks::encryption::is_meant as is_encrypted;
use nacre_reconcile::{ClusterId, Observation, Replica, Version};
use nacre_shards::durable::answer::Uncommitted;
use nacre_shards::durable::version::BATCHES;
use nacre_shards::message::answer::Answer;
use std::collections::{BTreeMap, BTreeSet};

pub enum PassError {
    Stopped,
    Request(ApiError),
    /// This nacre cluster has taken the baseline over.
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

pub struct Pass<'a> {
    pub api: &'a Api,
    pub resource: &'a Configuration,
    pub world: &'a World,
    pub configs: &'a Configs,
    pub shards: &'a ShardCalls,
    pub turn: &'a LeaderTerm,
    /// The term in which `objects` was listed.
    pub term: u64,
    pub unix_ms: u64,
    /// Deletions within the window of the mass-deletion guard. The pass adds its own.
    pub deletions: usize,
    /// Whether the baseline was this cluster's at the last pass. The pass updates it.
    pub owns_baseline: bool,
}

/// What the writes are conditional on.
#[derive(Default)]
struct Snapshot {
    configs: BTreeMap<Place, Config>,
    /// By group. Only objects with something to do.
    objects: BTreeMap<String, DataObject>,
}

/// Why a write did not succeed.
#[derive(Clone)]
enum WriteError {
    /// The target changed after it was read. The key is retried.
    Superseded,
    Rejected(String),
    /// The write may have been applied.
    Unknown(String),
}

/// By group.
type Keys = BTreeMap<String, BTreeSet<String>>;

type WriteResults = BTreeMap<Place, Result<(), WriteError>>;

impl Pass<'_> {
    /// Returns all keys with their new records. Keys that were written are `InSync`; those whose
    /// target changed concurrently are still `Write`.
    ///
    /// # Errors
    /// The baseline cannot be read or stored, another cluster has taken it over, or this node is no
    /// longer the leader.
    pub fn run(&mut self) -> Result<Vec<Item>, PassError> {
        let position = self.position()?;
        let (mut store, mut records) = BaselineStore::load(self.api, self.resource, &position)?;
        // A restored cluster takes a baseline over once. Taking it back would start a write loop.
        match store.writer.filter(|writer| *writer != position.cluster()) {
            Some(other) if self.owns_baseline => return Err(PassError::OtherCluster(other)),
            other => self.owns_baseline = other.is_none() && store.writer.is_some(),
        }
        let covered = self.keys(&records);
        let unresolved = self.unresolved_elsewhere(&records, &covered);
        self.inherit(&mut records, &covered, &position)?;
        let (mut items, mut snapshot) = (Vec::new(), Snapshot::default());
        for (group, keys) in covered {
            items.extend(self.observe(&group, &keys, (&records, &position), &mut snapshot)?);
        }
        history::verify(&mut items, self.namespace(), self.shards)?;
        plan::pause_mass_deletion(&mut items, self.deletions);
        plan::apply_resolutions(&mut items, &self.resource.metadata.annotations);
        for item in &mut items {
            item.record = self.observed_record(item);
        }
        store.save(&collect(&items, &unresolved, write_ahead_record), &self.position()?)?;
        self.owns_baseline = true;
        let mut results = self.write_configs(&items, &snapshot)?;
        results.extend(self.write_objects(&items, &mut snapshot)?);
        for item in &mut items {
            if let Some(result) = results.remove(&item.place) {
                self.finish(item, result);
            }
        }
        store.save(&collect(&items, &unresolved, |item| item.record.clone()), &self.position()?)?;
        Ok(items)
    }

    /// The current log position, if this node is still the leader.
    fn position(&self) -> Result<Position, PassError> {
        self.shards.refresh_turn()?;
        match self.turn.now() == self.term {
            true => Ok(self.turn.position()),
            false => Err(ApiError::other("this node is no longer the leader").into()),
        }
    }

    fn namespace(&self) -> &str {
        &self.resource.spec.nacos_server.namespace
    }

    /// The records of keys that this resource no longer syncs and whose sides differ. They are kept
    /// for the resource that syncs them next.
    fn unresolved_elsewhere(&self, records: &Records, covered: &Keys) -> Records {
        let differs = |place: &Place| {
            let data = object_of(&place.0).and_then(|(kind, name)| {
                self.world.data(kind, &format!("{}/{name}", self.resource.metadata.namespace))
            });
            let remote = data.and_then(|data| data.content(&place.1).ok()?);
            self.configs.get(self.namespace(), place).map(|config| config.content) != remote
        };
        let left = records.iter().filter(|(place, _)| !covered.contains_key(&place.0));
        let left = left.filter(|(place, _)| differs(place));
        left.map(|(place, record)| (place.clone(), record.handed_over())).collect()
    }

    /// Adds the records that other resources have for keys without one. Such a key was synced
    /// before, so `conflictPolicy` must not treat it as new.
    fn inherit(
        &self,
        records: &mut Records,
        covered: &Keys,
        position: &Position,
    ) -> Result<(), ApiError> {
        let places = covered
            .iter()
            .flat_map(|(group, keys)| keys.iter().map(move |key| (group.clone(), key.clone())));
        let missing: Vec<Place> = places.filter(|place| !records.contains_key(place)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let metadata = &self.resource.metadata;
        for object in self.world.within(Kind::Configuration, Some(&metadata.namespace)) {
            let Object::Configuration(other) = object else { continue };
            if other.metadata.uid == metadata.uid {
                continue;
            }
            let (_, theirs) = BaselineStore::load(self.api, other, position)?;
            let found = missing.iter().filter_map(|place| theirs.get_key_value(place));
            records.extend(found.map(|(place, record)| (place.clone(), record.handed_over())));
        }
        Ok(())
    }

    /// The keys that exist on either side or in the baseline.
    fn keys(&self, records: &Records) -> Keys {
        let mut keys = Keys::new();
        for (group, key) in records.keys().cloned().chain(self.configs.places(self.namespace())) {
            keys.entry(group).or_default().insert(key);
        }
        let namespace = &self.resource.metadata.namespace;
        for kind in [Kind::ConfigMap, Kind::Secret] {
            for object in self.world.within(kind, Some(namespace)) {
                let (Object::ConfigMap(data) | Object::Secret(data)) = object else { continue };
                if data.is_synced() {
                    let group = group(kind, &data.metadata.name);
                    keys.entry(group).or_default().extend(data.keys().cloned());
                }
            }
        }
        // Two resources with separate baselines would take each other's writes for edits.
        let resources = self.world.within(Kind::Configuration, Some(namespace));
        let preceding: Vec<_> = resources
            .filter_map(|object| match object {
                Object::Configuration(other) if other.precedes(self.resource) => Some(other),
                _ => None,
            })
            .collect();
        // During a rolling upgrade, versions without baselines copy these Secrets like any other.
        let baselines = group(Kind::Secret, SECRET_PREFIX);
        keys.retain(|group, _| !group.starts_with(&baselines));
        keys.retain(|group, _| {
            object_of(group).is_some_and(|(kind, name)| {
                self.resource.has(kind, name) && !preceding.iter().any(|it| it.has(kind, name))
            })
        });
        keys
    }

    /// Plans the keys of one object. The watch cache may lag behind this node's own writes, so it
    /// is trusted only if there is nothing to do.
    fn observe(
        &self,
        group: &str,
        keys: &BTreeSet<String>,
        (records, position): (&Records, &Position),
        snapshot: &mut Snapshot,
    ) -> Result<Vec<Item>, ApiError> {
        let Some((kind, name)) = object_of(group) else { return Ok(Vec::new()) };
        let namespace = &self.resource.metadata.namespace;
        let mut plan_all = |data: Result<Option<&Data>, &str>| -> Vec<Item> {
            let plan_key = |key: &String| {
                let place = (group.to_owned(), key.clone());
                let config = self.configs.get(self.namespace(), &place);
                let record = records.get(&place).cloned();
                let item = self.plan(&place, kind, (config.as_ref(), data), record, position);
                match config {
                    Some(config) => snapshot.configs.insert(place, config),
                    None => snapshot.configs.remove(&place),
                };
                item
            };
            keys.iter().map(plan_key).collect()
        };
        let cached = self.world.data(kind, &format!("{namespace}/{name}"));
        let items = plan_all(Ok(cached.filter(|data| data.is_synced())));
        let is_settled = |item: &Item| {
            matches!(item.action, Action::InSync | Action::Keep | Action::Failed(_))
                && self.observed_record(item) == item.record
        };
        if items.iter().all(is_settled) {
            return Ok(items);
        }
        if let Some(error) = name_error(name) {
            let items = plan_all(Err(error)).into_iter();
            return Ok(items.filter(|item| item.seen.local.digest.is_some()).collect());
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

    fn plan(
        &self,
        place: &Place,
        kind: Kind,
        (config, data): (Option<&Config>, Result<Option<&Data>, &str>),
        record: Option<Record>,
        position: &Position,
    ) -> Item {
        let content = data.and_then(|data| data.map_or(Ok(None), |data| data.content(&place.1)));
        let digest = content.as_ref().ok().and_then(|content| content.as_deref()).map(md5);
        let seen = Observation {
            cluster: position.cluster(),
            local: Version {
                digest: config.map(|config| md5(&config.content)),
                revision: config.map(|config| config.variant.modified_ms),
            },
            remote: Version { digest, revision: None },
        };
        let mut item = Item::new(place.clone(), seen, record, &self.resource.spec.strategy);
        let is_terminating = matches!(data, Ok(Some(data)) if data.metadata.is_going());
        let error = match (content, &item.action) {
            (Err(error), _) => error,
            (_, Action::InSync | Action::Keep) => return item,
            _ if is_encrypted(&place.1) => "encrypted configs are not synced",
            _ if !is_valid_key(&place.1) => "invalid key: expected letters, digits, '-', '_', '.'",
            (_, Action::Write { target: Replica::Remote, .. }) if is_terminating => {
                "the object is being deleted"
            }
            (_, Action::Write { target: Replica::Remote, .. })
                if kind == Kind::Secret && config.is_some_and(|it| !is_encoded(&it.content)) =>
            {
                "the content of a Secret's config must be Base64"
            }
            _ => return item,
        };
        item.action = Action::Failed(error.to_owned());
        item
    }

    /// The record of a key before anything is written.
    fn observed_record(&self, item: &Item) -> Option<Record> {
        let previous = item.record.as_ref();
        match item.action {
            Action::InSync if previous.is_none() && item.seen.local.digest.is_none() => None,
            Action::InSync => {
                let baseline = item.seen.in_sync(previous.map(|record| &record.baseline));
                let same = previous.filter(|record| record.baseline.digest == baseline.digest);
                let synced_ms = same.map(|record| record.synced_ms).filter(|ms| *ms > 0);
                let (source, paused) = (same.and_then(|record| record.source), false);
                let synced_ms = synced_ms.unwrap_or(self.unix_ms);
                Some(Record { baseline, source, synced_ms, paused })
            }
            Action::Paused => previous.map(|record| Record { paused: true, ..record.clone() }),
            _ => previous.cloned(),
        }
    }

    fn write_configs(&self, items: &[Item], snapshot: &Snapshot) -> Result<WriteResults, Stopped> {
        let (mut results, mut places, mut calls) = (WriteResults::new(), Vec::new(), Vec::new());
        let namespace = self.namespace();
        // A batch would raise the version of a standalone node, and so prevent its rollback.
        let has_batches = self.turn.position().cluster_version >= BATCHES;
        for item in items {
            let Action::Write { target: Replica::Local, .. } = item.action else { continue };
            let (place, current) = (&item.place, snapshot.configs.get(&item.place));
            let call = match snapshot.remote_content(place) {
                content if has_batches => {
                    configs::write_exactly(namespace, place, content, current)
                }
                // Single writes check less, so the config is read again immediately before them.
                _ if self.configs.get(namespace, place).as_ref() != current => {
                    results.insert(place.clone(), Err(WriteError::Superseded));
                    continue;
                }
                Some(content) => configs::publish(namespace, place, content, current),
                None => {
                    let answer = self.shards.ask_one(configs::remove(namespace, place))?;
                    results.insert(place.clone(), outcome(&answer));
                    continue;
                }
            };
            places.push(place);
            calls.push(call);
        }
        for (place, answer) in places.into_iter().zip(self.shards.ask(calls)?) {
            let has_changed =
                || self.configs.get(namespace, place).as_ref() != snapshot.configs.get(place);
            let result = match outcome(&answer) {
                Err(WriteError::Rejected(_)) if has_changed() => Err(WriteError::Superseded),
                other => other,
            };
            results.insert(place.clone(), result);
        }
        Ok(results)
    }

    fn write_objects(
        &self,
        items: &[Item],
        snapshot: &mut Snapshot,
    ) -> Result<WriteResults, Stopped> {
        let (mut results, mut changed) = (WriteResults::new(), BTreeMap::<_, Vec<_>>::new());
        for item in items {
            let Action::Write { target: Replica::Remote, .. } = item.action else { continue };
            let place = &item.place;
            if let Some(replaced) = snapshot.remote_content(place).filter(|_| !item.is_in_history) {
                let backup = configs::back_up(self.namespace(), place, replaced);
                if let Some(error) = refusal(&self.shards.ask_one(backup)?, false) {
                    let error = format!("cannot back up the value to be replaced: {error}");
                    results.insert(place.clone(), Err(WriteError::Rejected(error)));
                    continue;
                }
            }
            changed.entry(&place.0).or_default().push(place);
        }
        for (group, places) in changed {
            let Some(object) = snapshot.objects.get_mut(group) else { continue };
            for place in &places {
                object.set(&place.1, snapshot.configs.get(*place).map(|it| it.content.as_str()));
            }
            let result = object.write(self.api).map_err(|error| match error.status {
                404 | 409 if object.data.is_some() => WriteError::Superseded,
                400..500 => WriteError::Rejected(error.to_string()),
                _ => WriteError::Unknown(error.to_string()),
            });
            results.extend(places.into_iter().map(|place| (place.clone(), result.clone())));
        }
        Ok(results)
    }

    /// Records the result of a write.
    fn finish(&mut self, item: &mut Item, result: Result<(), WriteError>) {
        let Action::Write { target, forced } = item.action else { return };
        match result {
            Ok(()) => {
                let is_deletion = item.deletes_from().is_some();
                self.deletions += usize::from(is_deletion && !forced);
                tracing::info!(
                    target: "nacre::kubernetes::sync_pass",
                    resource = %self.resource.metadata.key(),
                    group = %item.place.0,
                    key = %item.place.1,
                    to = if target == Replica::Local { "nacre" } else { "kubernetes" },
                    deleted = is_deletion,
                    forced,
                    "synced a config key"
                );
                // If the config has changed again, the time of this write is unknown.
                let config = self.configs.get(self.namespace(), &item.place);
                let written = config.filter(|config| {
                    target == Replica::Local
                        && Some(md5(&config.content)) == item.seen.remote.digest
                });
                let revision = written.map(|config| config.variant.modified_ms);
                let mut baseline = item.seen.after_write(target, revision);
                if is_deletion {
                    // The deleted version must not count as a new config if a restore returns it.
                    let recorded = item.record.as_ref().and_then(|it| it.baseline.local_revision);
                    baseline.local_revision =
                        recorded.max(item.seen.local.revision).map(|ms| ms.saturating_add(1));
                }
                let (source, synced_ms) = (Some(target.other()), self.unix_ms);
                item.record = Some(Record { baseline, source, synced_ms, paused: false });
                item.action = Action::InSync;
            }
            Err(WriteError::Superseded) => {}
            Err(WriteError::Rejected(error)) => item.action = Action::Failed(error),
            Err(WriteError::Unknown(error)) => {
                item.record = write_ahead_record(item);
                item.action = Action::Failed(error);
            }
        }
    }
}

impl Snapshot {
    fn remote_content(&self, (group, key): &Place) -> Option<String> {
        self.objects.get(group)?.data.as_ref()?.content(key).ok()?
    }
}

/// The record to store before the key is written. After a crash it distinguishes this node's own
/// write from a user's edit.
fn write_ahead_record(item: &Item) -> Option<Record> {
    let Action::Write { target, .. } = item.action else { return item.record.clone() };
    let record = item.record.clone().unwrap_or_else(|| Record::new(item.seen.cluster, None));
    let baseline = item.seen.before_write(Some(&record.baseline), target);
    Some(Record { baseline: baseline.unwrap_or(record.baseline), ..record })
}

fn collect(items: &[Item], others: &Records, record: impl Fn(&Item) -> Option<Record>) -> Records {
    let own = items.iter().filter_map(|item| Some((item.place.clone(), record(item)?)));
    own.chain(others.clone()).collect()
}

fn outcome(answer: &Answer) -> Result<(), WriteError> {
    match (refusal(answer, false), answer) {
        (None, _) => Ok(()),
        (Some(error), Answer::Proposed(Err(Uncommitted::Unknown | Uncommitted::Stopping))) => {
            Err(WriteError::Unknown(error))
        }
        (Some(error), _) => Err(WriteError::Rejected(error)),
    }
}
