//! One reconciliation of a `DynamicConfiguration`: read both sides, record the intended writes in
//! the baseline, write conditionally, record the results. An error of one object fails only its
//! own keys.

use super::api::Api;
use super::api_error::ApiError;
use super::baseline::{BaselineStore, Record, Records, SECRET_PREFIX};
use super::configs::{self, Config, Configs, Place};
use super::configurations::{group, md5, object_of};
use super::data_objects::{DataObject, is_valid_key, name_error};
use super::importer::refusal;
use super::objects::{Configuration, Data, Kind, Object, is_encoded};
use super::plan::{self, Action, Item};
use super::shard_calls::{ShardCalls, Stopped};
use super::turn::{LeaderTerm, Position};
use super::world::World;
use nacre_node::hooks::encryption::is_meant as is_encrypted;
use nacre_reconcile::{Observation, Replica, Version};
use nacre_shards::durable::answer::Uncommitted;
use nacre_shards::message::answer::Answer;
use std::collections::{BTreeMap, BTreeSet};

pub enum PassError {
    Stopped,
    Request(ApiError),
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
    /// The term in which `world` was listed.
    pub term: u64,
    pub unix_ms: u64,
    /// Deletions within the window of the mass-deletion guard. The pass adds its own.
    pub deletions: usize,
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

type WriteResults = BTreeMap<Place, Result<(), WriteError>>;

impl Pass<'_> {
    /// Returns all keys with their new records. Keys that were written are `InSync`; those whose
    /// target changed concurrently are still `Write`.
    ///
    /// # Errors
    /// The baseline cannot be read or stored, or this node is no longer the leader.
    pub fn run(&mut self) -> Result<Vec<Item>, PassError> {
        let position = self.position()?;
        let (mut store, records) = BaselineStore::load(self.api, self.resource, &position)?;
        let (mut items, mut snapshot) = (Vec::new(), Snapshot::default());
        for (group, keys) in self.keys(&records) {
            items.extend(self.observe(&group, &keys, (&records, &position), &mut snapshot)?);
        }
        plan::pause_mass_deletion(&mut items, self.deletions);
        plan::apply_resolutions(&mut items, &self.resource.metadata.annotations);
        for item in &mut items {
            item.record = self.observed_record(item);
        }
        store.save(&collect(&items, write_ahead_record), &self.position()?)?;
        let mut results = self.write_configs(&items, &snapshot)?;
        results.extend(self.write_objects(&items, &mut snapshot)?);
        for item in &mut items {
            if let Some(result) = results.remove(&item.place) {
                self.finish(item, result);
            }
        }
        store.save(&collect(&items, |item| item.record.clone()), &self.position()?)?;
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

    /// The keys that exist on either side or in the baseline, by group.
    fn keys(&self, records: &Records) -> BTreeMap<String, BTreeSet<String>> {
        let mut keys: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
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
        for item in items {
            let Action::Write { target: Replica::Local, .. } = item.action else { continue };
            let (place, current) = (&item.place, snapshot.configs.get(&item.place));
            if let Some(content) = snapshot.remote_content(place) {
                places.push(place);
                calls.push(configs::publish(namespace, place, content, current));
                continue;
            }
            // Removal takes no condition, so the config is read again immediately before it.
            let result = match self.configs.get(namespace, place).as_ref() == current {
                true => outcome(&self.shards.ask_one(configs::remove(namespace, place))?),
                false => Err(WriteError::Superseded),
            };
            results.insert(place.clone(), result);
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
            let Action::Write { target: Replica::Remote, forced } = item.action else { continue };
            let place = &item.place;
            // Content that was in sync is in the config's history. Other content needs a copy.
            if let Some(replaced) = snapshot.remote_content(place).filter(|_| forced) {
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
                let baseline = item.seen.after_write(target, revision);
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

/// The record to store before the key is written. After a crash it tells this node's own write from
/// a user's edit.
fn write_ahead_record(item: &Item) -> Option<Record> {
    let Action::Write { target, .. } = item.action else { return item.record.clone() };
    let record = item.record.clone().unwrap_or_else(|| Record::new(item.seen.cluster, None));
    let baseline = item.seen.before_write(Some(&record.baseline), target);
    Some(Record { baseline: baseline.unwrap_or(record.baseline), ..record })
}

fn collect(items: &[Item], record: impl Fn(&Item) -> Option<Record>) -> Records {
    items.iter().filter_map(|item| Some((item.place.clone(), record(item)?))).collect()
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
