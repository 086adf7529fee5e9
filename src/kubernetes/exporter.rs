//! The thread that brings objects of Kubernetes in line with services of nacre.
//!
//! Only objects with the label of this owner are ever changed or deleted. Versions guard what was
//! read: if somebody else has written meanwhile, Kubernetes refuses, and it is looked at again.

use super::access::Access;
use super::api::{Api, Fault};
use super::counts::Counts;
use super::export::{self, Export, SERVICE};
use super::known::{Begun, Known, Scope};
use super::limits::{IDLE, LOOK_EVERY, LOOK_SHARE, NEWS_MAX, SERVICES_AT_ONCE, pause_ms};
use super::news::News;
use super::objects::{Kind, Metadata, Object, Service};
use super::problems::{Job, Problem};
use super::publication;
use super::shard_calls::{ShardCalls, Stopped};
use super::turn::Turn;
use crate::clock::Epoch;
use crate::clock::redo::Redo;
use nacre_proto::client::{Instance, ServiceInfo};
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::{Call, Name};
use nacre_shards::message::inspection::{Inspection, InspectionReply, ServiceRow, Wanted};
use nacre_shards::naming::view::Filter;
use serde::Deserialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// One conflict is nothing to tell of; so many in a row are.
const CONFLICTS_TOLD: u32 = 5;

/// What the thread is made of.
pub struct Exporter {
    pub access: Access,
    /// Namespaces of nacre, with those of Kubernetes that get their services.
    pub namespaces: BTreeMap<String, String>,
    /// The value of the label that marks its objects.
    pub owner: String,
    pub cores: u16,
    pub shards: ShardCalls,
    pub epoch: Epoch,
    pub redo: Redo,
    pub turn: Arc<Turn>,
    pub counts: Arc<Counts>,
    pub scopes: Vec<Scope>,
    pub known: Known,
    pub here: Here,
}

/// What is known of services here, in one term.
#[derive(Debug, Default)]
pub struct Here {
    /// The revisions at the last look, which has ended if there is a time for the next one, ms.
    revisions: BTreeMap<ServiceKey, u64>,
    next_look_ms: Option<u64>,
    /// Which services want objects of this name, `namespace/name` in Kubernetes.
    by_name: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// Names whose objects had everything once that is here, since this node has started.
    complete: BTreeSet<String>,
}

enum Undone {
    Stopped,
    /// Somebody else has written, or an event about an own write is not here yet.
    Conflict(String),
    Fault(String),
}

impl From<Fault> for Undone {
    fn from(fault: Fault) -> Self {
        match fault.status {
            409 => Undone::Conflict(fault.to_string()),
            _ => Undone::Fault(fault.to_string()),
        }
    }
}

impl From<Stopped> for Undone {
    fn from(_: Stopped) -> Self {
        Undone::Stopped
    }
}

impl Exporter {
    /// Runs until the node stops.
    pub fn run(mut self, inbox: &Receiver<News>) {
        loop {
            match inbox.recv_timeout(self.wait()) {
                Ok(news) => {
                    self.take(news);
                    inbox.try_iter().take(NEWS_MAX).for_each(|news| self.take(news));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if self.known.is_active(&self.turn, &self.scopes) && self.work().is_err() {
                return;
            }
        }
    }

    fn take(&mut self, news: News) {
        if self.known.take(news, &self.turn, &self.scopes) == Begun::Term {
            let complete = std::mem::take(&mut self.here.complete);
            self.here = Here { complete, ..Here::default() };
        }
    }

    fn wait(&self) -> Duration {
        if !self.known.is_active(&self.turn, &self.scopes) {
            return IDLE;
        }
        let now_ms = self.epoch.elapsed_ms();
        let look_ms = self.here.next_look_ms.unwrap_or(now_ms);
        let next_ms = self.known.next_due_ms().map_or(look_ms, |due_ms| due_ms.min(look_ms));
        Duration::from_millis(next_ms.saturating_sub(now_ms))
    }

    fn work(&mut self) -> Result<(), Stopped> {
        let now_ms = self.epoch.elapsed_ms();
        if self.here.next_look_ms.is_none_or(|at_ms| at_ms <= now_ms) {
            self.look()?;
            let took_ms = self.epoch.elapsed_ms() - now_ms;
            let pause_ms = LOOK_EVERY.as_millis() as u64;
            self.here.next_look_ms = Some(now_ms + pause_ms.max(took_ms * LOOK_SHARE));
        }
        let due = self.known.take_due(now_ms, SERVICES_AT_ONCE);
        if due.is_empty() {
            return Ok(());
        }
        let api = Api::new(&self.access).map_err(|fault| fault.to_string());
        for object in due {
            let done = match &api {
                Ok(api) => self.reconcile(api, &object).and_then(|()| self.check_unique(&object)),
                Err(why) => Err(Undone::Fault(why.clone())),
            };
            match done {
                Ok(()) => {
                    self.counts.exported.inc();
                    self.known.refused.remove(&object);
                }
                Err(Undone::Stopped) => return Err(Stopped),
                Err(Undone::Fault(why)) => self.refuse(object, &why, true),
                Err(Undone::Conflict(why)) => self.refuse(object, &why, false),
            }
        }
        let problems = self.known.refused.keys().map(|key| Problem::error(Kind::Service, key));
        self.counts.problems.report(Job::Publish, self.known.term(), problems);
        Ok(())
    }

    fn refuse(&mut self, object: String, why: &str, is_certain: bool) {
        self.counts.not_exported.inc();
        let (times, is_new) = self.known.refuse(&object, why);
        if is_certain && is_new || times == CONFLICTS_TOLD {
            tracing::warn!(service = %object, error = %why, "failed to publish a service to Kubernetes");
        }
        self.known.due.entry(object).or_insert(self.epoch.elapsed_ms() + pause_ms(times));
    }

    /// Finds services that have come, changed or gone since the last look.
    fn look(&mut self) -> Result<(), Stopped> {
        let Some(found) = self.revisions()? else { return Ok(()) };
        let before = std::mem::take(&mut self.here.revisions);
        let has_changed = |(key, revision): &(&ServiceKey, &u64)| before.get(key) != Some(revision);
        let changed = found.iter().filter(has_changed).map(|(key, _)| key);
        for key in changed.chain(before.keys().filter(|key| !found.contains_key(key))) {
            let Some(namespace) = self.namespaces.get(key.namespace()) else { continue };
            let name = format!("{namespace}/{}", export::name(key));
            let wanting = self.here.by_name.entry(name.clone()).or_default();
            match found.contains_key(key) {
                true => _ = wanting.insert(key.clone()),
                false => _ = wanting.remove(key),
            }
            self.known.due.insert(name, 0);
        }
        self.here.revisions = found;
        Ok(())
    }

    /// The services of these namespaces. `None`: a core had no room for the question.
    fn revisions(&self) -> Result<Option<BTreeMap<ServiceKey, u64>>, Stopped> {
        let mut found = BTreeMap::new();
        for (namespace, core) in
            self.namespaces.keys().flat_map(|of| (0..self.cores).map(move |core| (of, Core(core))))
        {
            let mut next = Some(0);
            while let Some(from) = next {
                let namespace = Some(namespace.clone());
                let wanted = Wanted { namespace, rows: INSPECTION_ROWS_MAX, ..Wanted::default() };
                let look = Box::new(Inspection::Services { from, wanted });
                let Answer::InspectionReply(reply) =
                    self.shards.ask_one(Call::Inspection { core, look })?
                else {
                    return Ok(None);
                };
                let InspectionReply::Services { rows, next: then } = *reply else {
                    return Ok(None);
                };
                let listed = rows.into_iter().filter(|row| row.listed);
                found
                    .extend(listed.map(|ServiceRow { service, revision, .. }| (service, revision)));
                next = then;
            }
        }
        Ok(Some(found))
    }

    /// The instances of a service that can be asked.
    fn instances(&self, key: &ServiceKey) -> Result<Vec<Instance>, Undone> {
        let [namespace, group, service] =
            [key.namespace(), key.group(), key.service()].map(str::to_owned);
        let name = Name { namespace, group, service };
        let view = match self.shards.ask_one(Call::Follow { name, after: 0 })? {
            Answer::View(view) => view,
            other => return Err(Undone::Fault(format!("its instances are not known: {other:?}"))),
        };
        let filter = Filter { healthy_only: true, ..Filter::all() };
        let info: Result<ServiceInfo, _> = serde_json::from_slice(&view.body(&filter));
        info.map(|info| info.hosts).map_err(|error| Undone::Fault(error.to_string()))
    }

    /// Which of several services with one name has the objects: the one that has them already.
    fn chosen(&self, object: &str) -> Option<ServiceKey> {
        let wanting = self.here.by_name.get(object)?;
        let there = self.known.world.service(object);
        let there = there.and_then(|service| service.metadata.annotations.get(SERVICE));
        let text =
            |key: &&ServiceKey| format!("{}/{}/{}", key.namespace(), key.group(), key.service());
        let has_it = |key: &&ServiceKey| there == Some(&text(key));
        wanting.iter().find(has_it).or(wanting.first()).cloned()
    }

    /// Reports the services that are not published because another one has their name.
    fn check_unique(&self, object: &str) -> Result<(), Undone> {
        let chosen = self.chosen(object);
        let all = self.here.by_name.get(object).into_iter().flatten();
        let others = all.filter(|key| Some(*key) != chosen.as_ref());
        let names: Vec<_> =
            others.map(|key| format!("{}@@{}", key.group(), key.service())).collect();
        match names.is_empty() {
            true => Ok(()),
            false => {
                Err(Undone::Fault(format!("name collision; not published: {}", names.join(", "))))
            }
        }
    }

    fn is_owned(&self, service: &Service) -> bool {
        publication::owner(service) == Some(self.owner.as_str())
    }

    fn reconcile(&mut self, api: &Api, object: &str) -> Result<(), Undone> {
        let (namespace, name) = object.split_once('/').unwrap_or_default();
        let Some(key) = self.chosen(object) else { return self.delete(api, object) };
        let instances = self.instances(&key)?;
        let export = export::of(&key, name, &instances);
        // A Service is created only for an endpoint. In particular, the empty service that remains
        // of an imported one must not bring its deleted Service back.
        if export.slices.is_empty()
            && !self.known.world.service(object).is_some_and(|it| self.is_owned(it))
        {
            return Ok(self.delete_slices(api, object)?);
        }
        let Some(service) = self.put_service(api, (namespace, name), &export)? else {
            // Slices left from an earlier Service would add endpoints to the user's.
            self.delete_slices(api, object)?;
            let error =
                format!("a Service with this name exists and is not owned by '{}'", self.owner);
            return Err(Undone::Fault(error));
        };
        let may_shrink = self.may_shrink(object, &export);
        let there: BTreeMap<_, _> = self
            .known
            .world
            .slices(object)
            .map(|slice| (slice.metadata.name.clone(), slice))
            .collect();
        let mut is_waiting = false;
        for (slice_name, wanted) in &export.slices {
            let known = there.get(slice_name);
            if known.is_some_and(|slice| wanted.is_like(slice)) {
                continue;
            }
            if known.is_some() && !may_shrink {
                is_waiting = true;
                continue;
            }
            let mut slice = wanted.object(&service, slice_name, &self.owner);
            let path = Kind::Slice.path(Some(namespace));
            match known {
                None => api.put(&path, true, &slice)?,
                Some(known) => {
                    slice["metadata"]["uid"] = json!(known.metadata.uid);
                    slice["metadata"]["resourceVersion"] = json!(known.metadata.resource_version);
                    api.put(&format!("{path}/{slice_name}"), false, &slice)?
                }
            };
        }
        for (_, slice) in there.iter().filter(|(name, _)| !export.slices.contains_key(*name)) {
            match may_shrink {
                true => delete(api, Kind::Slice, &slice.metadata)?,
                false => is_waiting = true,
            }
        }
        if is_waiting {
            self.look_after_redo(object);
        }
        Ok(())
    }

    /// After a start, those who provide a service may not be back yet: until then nothing is taken
    /// away that this run has not seen here.
    fn may_shrink(&mut self, object: &str, export: &Export) -> bool {
        let slices = self.known.world.slices(object);
        let has = |address: &String| {
            let mut all = export.slices.values().flat_map(|slice| &slice.endpoints);
            all.any(|(ip, _)| ip.to_string() == *address)
        };
        let mut there = slices.flat_map(|slice| &slice.endpoints).flat_map(|of| &of.addresses);
        if self.redo.is_over() || there.all(has) {
            self.here.complete.insert(object.to_owned());
        }
        self.here.complete.contains(object)
    }

    fn look_after_redo(&mut self, object: &str) {
        let at_ms = self.epoch.elapsed_ms() + self.redo.left().as_millis() as u64 + 1;
        self.known.due.entry(object.to_owned()).or_insert(at_ms);
    }

    /// Creates the service or brings it up to date. `None` if it has another owner.
    fn put_service(
        &self,
        api: &Api,
        place: (&str, &str),
        export: &Export,
    ) -> Result<Option<Service>, Undone> {
        let (namespace, name) = place;
        let path = Kind::Service.path(Some(namespace));
        let known = self.known.world.service(&format!("{namespace}/{name}"));
        if let Some(service) = known.filter(|it| self.is_owned(it) && export.is_like(it)) {
            return Ok(Some(service.clone()));
        }
        let one = format!("{path}/{name}");
        let written = match api.get_json(&one) {
            Err(fault) if fault.status == 404 => {
                api.put(&path, true, &export.service(place, &self.owner))?
            }
            Err(fault) => return Err(fault.into()),
            Ok(there) => {
                if !Service::deserialize(&there).is_ok_and(|service| self.is_owned(&service)) {
                    return Ok(None);
                }
                api.put(&one, false, &export.renewed(there))?
            }
        };
        let written = std::str::from_utf8(&written).unwrap_or_default();
        match Kind::Service.read(written) {
            Ok(Object::Service(service)) => Ok(Some(service)),
            _ => Err(Undone::Fault("what was written is no service".to_owned())),
        }
    }

    fn delete_slices(&self, api: &Api, object: &str) -> Result<(), Fault> {
        let mut slices = self.known.world.slices(object);
        slices.try_for_each(|slice| delete(api, Kind::Slice, &slice.metadata))
    }

    /// No service wants these objects any more.
    fn delete(&mut self, api: &Api, object: &str) -> Result<(), Undone> {
        if !self.redo.is_over() && !self.here.complete.contains(object) {
            if self.known.world.service(object).is_some() {
                self.look_after_redo(object);
            }
            return Ok(());
        }
        self.delete_slices(api, object)?;
        if let Some(service) = self.known.world.service(object).filter(|it| self.is_owned(it)) {
            delete(api, Kind::Service, &service.metadata)?;
        }
        self.here.by_name.remove(object);
        self.here.complete.remove(object);
        Ok(())
    }
}

/// Deletes this very object, as it was seen last.
fn delete(api: &Api, kind: Kind, metadata: &Metadata) -> Result<(), Fault> {
    let Metadata { name, namespace, uid, resource_version, .. } = metadata;
    let path = format!("{}/{name}", kind.path(Some(namespace)));
    api.delete(&path, &json!({"uid": uid, "resourceVersion": resource_version}))
}
