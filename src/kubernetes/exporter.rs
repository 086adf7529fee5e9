//! The reconciler that exports nacre services as Kubernetes Services and EndpointSlices. It changes
//! only objects that carry its owner label. Each write is conditional on the UID and resource
//! version that were read; after a conflict, the service is reconciled again.

use super::api::Api;
use super::api_error::ApiError;
use super::connection::COMPONENT;
use super::counts::SyncCounters;
use super::deletion_guard::DeletionGuard;
use super::export::{self, SERVICE_ANNOTATION, ServiceExport};
use super::informer_cache::{InformerCache, WatchScope};
use super::leader_term::LeaderTerm;
use super::limits::{BATCH_SERVICES_MAX, IDLE_TIMEOUT, SCAN_INTERVAL, SCAN_SHARE, backoff_ms};
use super::objects::{Kind, Metadata, Service};
use super::problems::{Problem, SyncJob};
use super::publication;
use super::shard_calls::{ShardCaller, Stopped};
use super::watch_event::{WatchEvent, receive_events};
use nacre_node::reactor::scan::{self, PagedQuery};
use nacre_proto::client::{Instance, ServiceInfo};
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::panic::isolate;
use nacre_shards::auth::resource::for_service;
use nacre_shards::config::table::Tables;
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::call::{Call, ExistenceCheck, RawName};
use nacre_shards::message::inspection::{RowFilter, ServiceRow};
use nacre_shards::message::result::CallResult;
use nacre_shards::naming::view::Filter;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// Version conflicts are reported only after this many in a row.
const CONFLICTS_MAX: u32 = 5;

pub struct Exporter {
    pub api: Api,
    /// Maps nacre namespaces to the Kubernetes namespaces that receive their services.
    pub namespaces: BTreeMap<String, String>,
    pub owner: String,
    /// If set, used to omit the services of private MCP servers, as any pod can resolve a Service.
    pub tables: Option<Arc<Tables>>,
    pub cores: u16,
    pub shards: ShardCaller,
    pub epoch: Epoch,
    pub redo: ReregistrationPeriod,
    pub term: Arc<LeaderTerm>,
    pub counts: Arc<SyncCounters>,
    pub scopes: Vec<WatchScope>,
    pub cache: InformerCache,
    pub local: ExportState,
}

/// The exporter's view of nacre's services, valid for one leader term.
#[derive(Debug, Default)]
pub struct ExportState {
    revisions: BTreeMap<ServiceKey, u64>,
    next_scan_ms: Option<u64>,
    /// The services that map to each Kubernetes `namespace/name`.
    by_name: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// Kubernetes names whose endpoints may be removed, because this node has seen all those
    /// endpoints registered in nacre, or the re-registration period is over.
    fully_registered: BTreeSet<String>,
    /// True once nacre's services have been listed. Until then, all of them would appear deleted.
    is_listed: bool,
    /// Kubernetes names that are currently reported as failing.
    failing: BTreeSet<String>,
    deletions: DeletionGuard,
}

enum ExportError {
    Stopped,
    /// A version conflict: another client wrote the object, or the cache lacks our own last write.
    Conflict(String),
    Failed(String),
}

impl From<ApiError> for ExportError {
    fn from(error: ApiError) -> Self {
        match error.status {
            409 => ExportError::Conflict(error.to_string()),
            _ => ExportError::Failed(error.to_string()),
        }
    }
}

impl From<Stopped> for ExportError {
    fn from(_: Stopped) -> Self {
        ExportError::Stopped
    }
}

impl Exporter {
    pub fn run(mut self, inbox: &Receiver<WatchEvent>) {
        while receive_events(inbox, self.time_until_next_work(), |event| self.handle_event(event)) {
            if self.cache.is_current(&self.term) && self.reconcile_due().is_err() {
                return;
            }
        }
    }

    fn handle_event(&mut self, event: WatchEvent) {
        if self.cache.apply(event, &self.term, &self.scopes) {
            let complete = std::mem::take(&mut self.local.fully_registered);
            self.local = ExportState { fully_registered: complete, ..ExportState::default() };
        }
    }

    fn time_until_next_work(&self) -> Duration {
        if !self.cache.is_current(&self.term) {
            return IDLE_TIMEOUT;
        }
        let now_ms = self.epoch.elapsed_ms();
        let scan_ms = self.local.next_scan_ms.unwrap_or(now_ms);
        let due_ms = self.cache.next_due_ms().filter(|_| self.local.is_listed);
        let next_ms = due_ms.map_or(scan_ms, |due_ms| due_ms.min(scan_ms));
        Duration::from_millis(next_ms.saturating_sub(now_ms))
    }

    fn reconcile_due(&mut self) -> Result<(), Stopped> {
        let now_ms = self.epoch.elapsed_ms();
        if self.local.next_scan_ms.is_none_or(|at_ms| at_ms <= now_ms) {
            self.queue_changed_services()?;
            let took_ms = self.epoch.elapsed_ms() - now_ms;
            let pause_ms = SCAN_INTERVAL.as_millis() as u64;
            self.local.next_scan_ms = Some(now_ms + pause_ms.max(took_ms * SCAN_SHARE));
        }
        if !self.local.is_listed {
            return Ok(());
        }
        let api = self.api.clone();
        for object in self.take_due_names(now_ms) {
            if !self.cache.is_current(&self.term) {
                self.cache.due.insert(object, 0);
                continue;
            }
            let result = isolate(COMPONENT, || self.reconcile(&api, &object));
            let result = result.unwrap_or_else(|panicked| Err(ApiError::from(panicked).into()));
            match result.and_then(|()| self.check_name_collision(&object)) {
                Ok(()) => {
                    self.counts.exported.inc();
                    self.cache.failures.remove(&object);
                    self.local.failing.remove(&object);
                }
                Err(ExportError::Stopped) => return Err(Stopped),
                Err(ExportError::Failed(error)) => self.record_failure(object, &error, true),
                Err(ExportError::Conflict(error)) => self.record_failure(object, &error, false),
            }
        }
        let failing = self.local.failing.iter().map(|key| Problem::error(Kind::Service, key));
        let problems = failing.chain(self.local.deletions.problems());
        self.counts.problems.report(SyncJob::Publish, self.cache.term(), problems);
        Ok(())
    }

    /// Dequeues the Service names that are due for reconciliation. Omits deletions that are paused.
    fn take_due_names(&mut self, now_ms: u64) -> Vec<String> {
        if self.counts.problems.take_deletion_confirmation(SyncJob::Publish) {
            self.cache.due.extend(self.local.deletions.permit_all().into_iter().map(|it| (it, 0)));
        }
        let mut batch = self.cache.dequeue_due_objects(now_ms, BATCH_SERVICES_MAX);
        let objects = &self.cache.objects;
        let is_deletion = |object: &&String| {
            objects.service(object).is_some_and(|service| self.is_owned(service))
                && self.pick_service(object).is_none()
                && self.may_delete_service(object)
        };
        let deletions: BTreeSet<_> = batch.iter().filter(is_deletion).cloned().collect();
        let published = || objects.list(Kind::Service, None).map(|it| it.metadata().key());
        let is_source_empty = !deletions.is_empty()
            && published().nth(1).is_some()
            && published().all(|it| {
                self.pick_service(&it).is_none() && !self.local.fully_registered.contains(&it)
            });
        let paused =
            self.local.deletions.hold_back(&mut batch, &deletions, is_source_empty, now_ms);
        if paused > 0 {
            tracing::warn!(
                target: "nacre::kubernetes::exporter",
                services = paused,
                "too many published services were deleted; keeping their Kubernetes Services until `nacre kubernetes confirm-deletions`"
            );
        }
        batch
    }

    fn record_failure(&mut self, object: String, error: &str, is_certain: bool) {
        self.counts.not_exported.inc();
        let (failures, is_new) = self.cache.record_failure(&object, error);
        if (is_certain || failures >= CONFLICTS_MAX)
            && (self.local.failing.insert(object.clone()) || is_new)
        {
            tracing::warn!(target: "nacre::kubernetes::exporter", service = %object, %error, "failed to publish a service to Kubernetes");
        }
        self.cache.due.entry(object).or_insert(self.epoch.elapsed_ms() + backoff_ms(failures));
    }

    fn queue_changed_services(&mut self) -> Result<(), Stopped> {
        let Some(current) = self.service_revisions()? else { return Ok(()) };
        let previous = std::mem::take(&mut self.local.revisions);
        let has_changed =
            |(key, revision): &(&ServiceKey, &u64)| previous.get(key) != Some(revision);
        let changed = current.iter().filter(has_changed).map(|(key, _)| key);
        for key in changed.chain(previous.keys().filter(|key| !current.contains_key(key))) {
            let Some(namespace) = self.namespaces.get(key.namespace()) else { continue };
            let name = format!("{namespace}/{}", export::object_name(key));
            let candidates = self.local.by_name.entry(name.clone()).or_default();
            match current.contains_key(key) {
                true => _ = candidates.insert(key.clone()),
                false => _ = candidates.remove(key),
            }
            self.cache.due.insert(name, 0);
        }
        (self.local.revisions, self.local.is_listed) = (current, true);
        Ok(())
    }

    /// The revisions of the services in the mapped namespaces; `None` if a core was too busy.
    fn service_revisions(&self) -> Result<Option<BTreeMap<ServiceKey, u64>>, Stopped> {
        let mut found = BTreeMap::new();
        for (namespace, core) in self
            .namespaces
            .keys()
            .flat_map(|mapped| (0..self.cores).map(move |core| (mapped, Core(core))))
        {
            let mut next = Some(0);
            while let Some(from) = next {
                let namespace = Some(namespace.clone());
                let filter =
                    RowFilter { namespace, limit: INSPECTION_ROWS_MAX, ..RowFilter::default() };
                let result = self.shards.call(scan::Services { filter }.request(core, from))?;
                let Some((rows, next_from)) = scan::Services::decode(result) else {
                    return Ok(None);
                };
                let listed = rows.into_iter().filter(|row| row.listed);
                found
                    .extend(listed.map(|ServiceRow { service, revision, .. }| (service, revision)));
                next = next_from;
            }
        }
        if let Some(tables) = &self.tables {
            let identities = tables.identities().load();
            found.retain(|key, _| !identities.is_private_ai_resource(&for_service(key)));
        }
        Ok(Some(found))
    }

    fn healthy_instances(&self, key: &ServiceKey) -> Result<Vec<Instance>, ExportError> {
        let name = RawName::from_key(key);
        let (clusters, needs) = (String::new(), ExistenceCheck::OwnOrEmpty);
        let call = Call::List { name, clusters, healthy_only: true, needs, poller: None };
        let view = match self.shards.call(call)? {
            CallResult::Instances { view, .. } => view,
            other => {
                return Err(ExportError::Failed(format!("cannot read its instances: {other:?}")));
            }
        };
        let filter = Filter { healthy_only: true, ..Filter::all() };
        let info: Result<ServiceInfo, _> = serde_json::from_slice(&view.body(&filter));
        info.map(|info| info.hosts).map_err(|error| ExportError::Failed(error.to_string()))
    }

    /// Picks one of the nacre services that map to a Kubernetes name, preferring the exported one.
    fn pick_service(&self, object: &str) -> Option<ServiceKey> {
        let candidates = self.local.by_name.get(object)?;
        let existing = self.cache.objects.service(object);
        let existing =
            existing.and_then(|service| service.metadata.annotations.get(SERVICE_ANNOTATION));
        let text =
            |key: &&ServiceKey| format!("{}/{}/{}", key.namespace(), key.group(), key.service());
        let is_published = |key: &&ServiceKey| existing == Some(&text(key));
        candidates.iter().find(is_published).or(candidates.first()).cloned()
    }

    /// Fails if several nacre services map to this Kubernetes name, which leaves some unpublished.
    fn check_name_collision(&self, object: &str) -> Result<(), ExportError> {
        let chosen = self.pick_service(object);
        let all = self.local.by_name.get(object).into_iter().flatten();
        let others = all.filter(|key| Some(*key) != chosen.as_ref());
        let names: Vec<_> =
            others.map(|key| format!("{}@@{}", key.group(), key.service())).collect();
        match names.is_empty() {
            true => Ok(()),
            false => Err(ExportError::Failed(format!(
                "name collision; not published: {}",
                names.join(", ")
            ))),
        }
    }

    fn is_owned(&self, service: &Service) -> bool {
        publication::managing_cluster(service) == Some(self.owner.as_str())
    }

    fn reconcile(&mut self, api: &Api, object: &str) -> Result<(), ExportError> {
        let (namespace, name) = object.split_once('/').unwrap_or_default();
        let Some(key) = self.pick_service(object) else { return self.unpublish(api, object) };
        let instances = self.healthy_instances(&key)?;
        let export = export::build_export(&key, name, &instances);
        // Create a Service only if it has an endpoint. Otherwise a deleted Service would be
        // recreated from the empty nacre service that its import left behind.
        if export.slices.is_empty()
            && !self.cache.objects.service(object).is_some_and(|it| self.is_owned(it))
        {
            return Ok(self.delete_slices(api, object)?);
        }
        let Some(service) = self.upsert_service(api, (namespace, name), &export)? else {
            // An earlier export's slices would add endpoints to the user's own Service.
            self.delete_slices(api, object)?;
            let error =
                format!("a Service with this name exists and is not owned by '{}'", self.owner);
            return Err(ExportError::Failed(error));
        };
        let may_shrink = self.may_remove_endpoints(object, &export);
        let existing: BTreeMap<_, _> = self
            .cache
            .objects
            .slices(object)
            .map(|slice| (slice.metadata.name.clone(), slice))
            .collect();
        let mut is_waiting = false;
        for (slice_name, desired) in &export.slices {
            let current = existing.get(slice_name);
            if current.is_some_and(|slice| desired.matches_existing(slice)) {
                continue;
            }
            if current.is_some() && !may_shrink {
                is_waiting = true;
                continue;
            }
            let mut slice = desired.manifest(&service, slice_name, &self.owner);
            match current {
                None => api.create(Kind::EndpointSlice, namespace, &slice)?,
                Some(current) => {
                    export::merge_existing_metadata(&mut slice, &current.metadata);
                    api.replace(Kind::EndpointSlice, namespace, &slice)?
                }
            };
            let endpoints = desired.endpoints.len();
            tracing::info!(target: "nacre::kubernetes::exporter", service = %object, slice = %slice_name, endpoints, "wrote an EndpointSlice");
        }
        for (_, slice) in existing.iter().filter(|(name, _)| !export.slices.contains_key(*name)) {
            match may_shrink {
                true => delete_and_log(api, Kind::EndpointSlice, &slice.metadata)?,
                false => is_waiting = true,
            }
        }
        if is_waiting {
            self.requeue_after_grace_period(object);
        }
        Ok(())
    }

    /// Whether endpoints may be removed. After a restart, endpoints that this process has not seen
    /// in nacre are kept until providers have had time to re-register.
    fn may_remove_endpoints(&mut self, object: &str, export: &ServiceExport) -> bool {
        let slices = self.cache.objects.slices(object);
        let has = |address: &String| {
            let mut all = export.slices.values().flat_map(|slice| &slice.endpoints);
            all.any(|(ip, _)| ip.to_string() == *address)
        };
        let mut existing =
            slices.flat_map(|slice| &slice.endpoints).flat_map(|endpoint| &endpoint.addresses);
        if self.redo.is_over() || existing.all(has) {
            self.local.fully_registered.insert(object.to_owned());
        }
        self.local.fully_registered.contains(object)
    }

    fn requeue_after_grace_period(&mut self, object: &str) {
        let at_ms = self.epoch.elapsed_ms() + self.redo.remaining().as_millis() as u64 + 1;
        self.cache.due.entry(object.to_owned()).or_insert(at_ms);
    }

    /// Creates or updates the Kubernetes Service. Returns `None` if this exporter does not own it.
    fn upsert_service(
        &self,
        api: &Api,
        id: (&str, &str),
        export: &ServiceExport,
    ) -> Result<Option<Service>, ExportError> {
        let (namespace, name) = id;
        let cached = self.cache.objects.service(&format!("{namespace}/{name}"));
        if let Some(service) = cached.filter(|it| self.is_owned(it) && export.matches(it)) {
            return Ok(Some(service.clone()));
        }
        let written = match api.get(Kind::Service, namespace, name)? {
            None => api.create(Kind::Service, namespace, &export.manifest(id, &self.owner))?,
            Some(existing) => {
                if !Service::deserialize(&existing).is_ok_and(|service| self.is_owned(&service)) {
                    return Ok(None);
                }
                api.replace(Kind::Service, namespace, &export.update_service(existing))?
            }
        };
        tracing::info!(target: "nacre::kubernetes::exporter", namespace, name, source = %export.source, port = export.port, "wrote a Service");
        let service = Service::deserialize(&written);
        service.map(Some).map_err(|error| ExportError::Failed(format!("invalid response: {error}")))
    }

    fn delete_slices(&self, api: &Api, object: &str) -> Result<(), ApiError> {
        let mut slices = self.cache.objects.slices(object);
        slices.try_for_each(|slice| delete_and_log(api, Kind::EndpointSlice, &slice.metadata))
    }

    /// Whether an exported Service may be deleted: not while its providers may still re-register.
    fn may_delete_service(&self, object: &str) -> bool {
        self.redo.is_over() || self.local.fully_registered.contains(object)
    }

    /// Deletes the Service and EndpointSlices of a name that no nacre service maps to any more.
    fn unpublish(&mut self, api: &Api, object: &str) -> Result<(), ExportError> {
        if !self.may_delete_service(object) {
            if self.cache.objects.service(object).is_some() {
                self.requeue_after_grace_period(object);
            }
            return Ok(());
        }
        self.delete_slices(api, object)?;
        match self.cache.objects.service(object).filter(|it| self.is_owned(it)) {
            Some(service) => delete_and_log(api, Kind::Service, &service.metadata)?,
            None => _ = self.local.fully_registered.remove(object),
        }
        self.local.by_name.remove(object);
        Ok(())
    }
}

fn delete_and_log(api: &Api, kind: Kind, metadata: &Metadata) -> Result<(), ApiError> {
    api.delete(kind, metadata)?;
    tracing::info!(target: "nacre::kubernetes::exporter", kind = kind.name(), object = %metadata.key(), "deleted a published object");
    Ok(())
}
