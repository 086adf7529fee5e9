//! The reconciler that imports Kubernetes Services as nacre services.

use super::api::Api;
use super::api_error::ApiError;
use super::counts::SyncCounters;
use super::deletion_guard::DeletionGuard;
use super::informer_cache::{InformerCache, WatchScope};
use super::leader_term::LeaderTerm;
use super::limits::{BATCH_SERVICES_MAX, DRIFT_CHECK_MS, IDLE_TIMEOUT, STEPS_MAX, backoff_ms};
use super::objects::{Kind, Metadata, Service, ServiceDiscovery};
use super::problems::{Problem, SyncJob};
use super::publication::{self, DesiredService, ImportMarker, ImportRules};
use super::shard_calls::{ShardCaller, Stopped};
use super::steps::{self, EPHEMERAL_CONFLICT, Step};
use super::watch_event::{WatchEvent, receive_events};
use nacre_proto::code::Code;
use nacre_runtime::clock::Epoch;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::key::{SLOTS, ServiceKey};
use nacre_shards::message::call::Call;
use nacre_shards::message::config;
use nacre_shards::message::result::CallResult;
use nacre_shards::retention::RetentionSetting;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

pub struct Importer {
    pub rules: ImportRules,
    pub tables: Arc<Tables>,
    pub shards: ShardCaller,
    pub epoch: Epoch,
    pub term: Arc<LeaderTerm>,
    pub counts: Arc<SyncCounters>,
    pub scopes: Vec<WatchScope>,
    pub cache: InformerCache,
    /// The nacre services that have, or may have, instances of each Kubernetes Service.
    pub imported: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// The version of the service tables when they were last checked for changes made in nacre.
    pub services_version: u64,
    /// The nacre namespaces that this process has created or found.
    pub namespaces: BTreeSet<String>,
    /// If set, only the services that `ServiceDiscovery` resources select are imported.
    pub discovery: Option<ServiceDiscoveryState>,
    pub deletions: DeletionGuard,
    /// Whether any service was reconciled in the current leader term.
    pub has_synced: bool,
}

pub struct ServiceDiscoveryState {
    pub api: Api,
    pub status_update_ms: Option<u64>,
    /// The errors of the last status update, by resource. `failures` counts failures in a row.
    pub errors: BTreeMap<String, ApiError>,
    pub failures: u32,
    pub problems: Vec<Problem>,
}

impl Importer {
    pub fn run(mut self, inbox: &Receiver<WatchEvent>) {
        while receive_events(inbox, self.time_until_next_work(), |event| self.handle_event(event)) {
            if self.is_active() {
                self.queue_drifted_services();
                if self.reconcile_due_services().is_err() {
                    return;
                }
                self.update_statuses_if_due();
                self.report_problems();
            }
        }
    }

    fn is_active(&self) -> bool {
        self.cache.is_current(&self.term)
    }

    fn time_until_next_work(&self) -> Duration {
        let report_ms = self.discovery.as_ref().and_then(|discovered| discovered.status_update_ms);
        let now_ms = self.epoch.elapsed_ms();
        let next = [self.cache.next_due_ms(), report_ms, Some(now_ms + DRIFT_CHECK_MS)];
        let next = next.into_iter().flatten().min().filter(|_| self.is_active());
        next.map_or(IDLE_TIMEOUT, |at_ms| Duration::from_millis(at_ms.saturating_sub(now_ms)))
    }

    fn queue_status_update(&mut self) {
        if let Some(discovered) = &mut self.discovery {
            discovered.status_update_ms = Some(0);
        }
    }

    fn handle_event(&mut self, event: WatchEvent) {
        self.queue_status_update();
        if self.cache.apply(event, &self.term, &self.scopes) {
            (self.deletions, self.has_synced) = (DeletionGuard::default(), false);
            self.load_imported_services();
            let imported = self.imported.keys().map(|object| (object.clone(), 0));
            self.cache.due.extend(imported);
        }
    }

    /// Queues the services that may have been changed in nacre, for example by a deregistration.
    fn queue_drifted_services(&mut self) {
        let services = self.tables.services();
        let checked = std::mem::replace(&mut self.services_version, services.version());
        if checked == self.services_version {
            return;
        }
        let at_ms = self.epoch.elapsed_ms() + DRIFT_CHECK_MS;
        for (object, keys) in &self.imported {
            if keys.iter().any(|key| services.has_slot_changed_since(key.slot(), checked)) {
                self.cache.due.entry(object.clone()).or_insert(at_ms);
            }
        }
    }

    fn sync_job(&self) -> SyncJob {
        if self.discovery.is_some() { SyncJob::Discovery } else { SyncJob::Import }
    }

    fn report_problems(&self) {
        let failed = self.cache.failures.keys().map(|object| Problem::error(Kind::Service, object));
        let resources = self.discovery.iter().flat_map(|it| it.problems.iter().cloned());
        let problems = failed.chain(resources).chain(self.deletions.problems());
        self.counts.problems.report(self.sync_job(), self.cache.term(), problems);
    }

    /// Dequeues the services that are due for reconciliation, except paused deletions.
    fn take_due_services(&mut self) -> Vec<String> {
        if self.counts.problems.take_deletion_confirmation(self.sync_job()) {
            self.cache
                .due
                .extend(self.deletions.permit_all().into_iter().map(|object| (object, 0)));
        }
        let now_ms = self.epoch.elapsed_ms();
        let mut batch = self.cache.dequeue_due_objects(now_ms, BATCH_SERVICES_MAX);
        let is_deletion = |object: &str| {
            self.selected_service(object).is_none() && self.has_imported_instances(object)
        };
        let is_source_empty = || {
            let mut imported = self.imported.keys();
            !self.has_synced
                && imported.len() > 1
                && imported.all(|it| self.selected_service(it).is_none())
        };
        let deletions: BTreeSet<_> = batch.iter().filter(|it| is_deletion(it)).cloned().collect();
        let is_source_empty = !deletions.is_empty() && is_source_empty();

        // Another member may select these services, so check them again until all members agree.
        if self.tables.retention().is_disputed(RetentionSetting::KubernetesImport) {
            batch.retain(|object| !deletions.contains(object));
            self.cache.due.extend(deletions.iter().map(|it| (it.clone(), now_ms + DRIFT_CHECK_MS)));
        }

        let paused = self.deletions.hold_back(&mut batch, &deletions, is_source_empty, now_ms);
        if paused > 0 {
            tracing::warn!(
                target: "nacre::kubernetes::importer",
                services = paused,
                "too many Kubernetes Services were deleted; keeping their instances until `nacre kubernetes confirm-deletions`"
            );
        }
        batch
    }

    fn has_imported_instances(&self, object: &str) -> bool {
        let mark = ImportMarker { key: self.rules.mark, source: object };
        self.imported.get(object).into_iter().flatten().any(|key| {
            steps::removal_step(key, mark, self.tables.services().get(key).as_deref()) != Step::Done
        })
    }

    /// Creates the namespaces of new services, so that the console lists them.
    fn create_namespaces(&mut self, calls: &[Call]) -> Result<(), Stopped> {
        for call in calls {
            let Call::Create { name, .. } = call else { continue };
            if !self.namespaces.insert(name.namespace.clone()) {
                continue;
            }
            let id: Box<str> = name.namespace.as_str().into();
            let (name, description) = (id.clone(), "Imported from Kubernetes".into());
            let create =
                config::Call::Namespace { id: id.clone(), name, description, exists: false };
            let reply = self.shards.call(Call::Config(create))?;
            let exists = matches!(&reply, CallResult::Proposed(Ok(Decision::Rejected(rejection)))
                if rejection.code == Code::NamespaceAlreadyExist);
            if let Some(error) = error_message(&reply, false).filter(|_| !exists) {
                tracing::warn!(target: "nacre::kubernetes::importer", namespace = %id, %error, "failed to create the namespace of a Kubernetes service");
                self.namespaces.remove(&*id);
                break;
            }
        }
        Ok(())
    }

    /// Rebuilds `imported` from the instances that an earlier leader has registered.
    fn load_imported_services(&mut self) {
        self.imported.clear();
        for slot in 0..SLOTS {
            for entry in &self.tables.services().slot(slot).entries {
                for instance in &entry.instances {
                    if let Some(mark) = instance.host.metadata_pairs().get(self.rules.mark) {
                        let keys = self.imported.entry(mark.to_owned()).or_default();
                        keys.insert(entry.key.clone());
                    }
                }
            }
        }
    }

    fn reconcile_due_services(&mut self) -> Result<(), Stopped> {
        let mut pending = self.take_due_services();
        for _ in 0..STEPS_MAX {
            if pending.is_empty() {
                return Ok(());
            }
            pending = self.run_reconcile_steps(pending)?;
        }
        // Services that are still pending are being modified concurrently by another client.
        pending
            .into_iter()
            .for_each(|object| self.record_failure(object, "it is being modified concurrently"));
        Ok(())
    }

    /// Runs one reconciliation step per service. Returns the services that may need another.
    fn run_reconcile_steps(&mut self, pending: Vec<String>) -> Result<Vec<String>, Stopped> {
        let (mut calls, mut in_flight) = (Vec::new(), Vec::new());
        for object in pending {
            match self.next_step(&object) {
                Step::Done => {
                    self.counts.imported.inc();
                    if self.cache.failures.remove(&object).is_some() {
                        self.queue_status_update();
                    }
                    self.deletions.forget_deletion(&object);
                    self.has_synced = true;
                }
                Step::Rejected(reason) => self.record_failure(object, reason),
                Step::Calls(next) => {
                    log_changes(&object, &next);
                    in_flight.push((object, next.len()));
                    calls.extend(next);
                }
            }
        }
        self.create_namespaces(&calls)?;
        let creates: Vec<_> =
            calls.iter().map(|call| matches!(call, Call::Create { .. })).collect();
        let replies = self.shards.call_all(calls)?;
        let mut errors =
            replies.iter().zip(creates).map(|(reply, is_create)| error_message(reply, is_create));
        let mut unfinished = Vec::new();
        for (object, count) in in_flight {
            // Consume all of this service's results, to reach those of the next service.
            let object_errors: Vec<_> = errors.by_ref().take(count).flatten().collect();
            match object_errors.first() {
                Some(reason) => self.record_failure(object, reason),
                None => unfinished.push(object),
            }
        }
        Ok(unfinished)
    }

    fn next_step(&mut self, object: &str) -> Step {
        let desired = self.desired_service(object);
        let desired_key = desired.as_ref().and_then(steps::service_key);
        let keys = self.imported.remove(object).unwrap_or_default();
        let mark = ImportMarker { key: self.rules.mark, source: object };
        let (mut calls, mut remaining) = (Vec::new(), BTreeSet::new());
        for key in keys.into_iter().filter(|key| Some(key) != desired_key.as_ref()) {
            let entry = self.tables.services().get(&key);
            if let Step::Calls(next) = steps::removal_step(&key, mark, entry.as_deref()) {
                calls.extend(next);
                remaining.insert(key);
            }
        }
        let step = desired.zip(desired_key.clone()).map(|(desired, key)| {
            let entry = self.tables.services().get(&key);
            steps::next_import_step(&desired, mark, entry.as_deref())
        });
        remaining.extend(desired_key);
        if !remaining.is_empty() {
            self.imported.insert(object.to_owned(), remaining);
        }
        match step {
            Some(Step::Rejected(reason)) if calls.is_empty() => return Step::Rejected(reason),
            Some(Step::Calls(next)) => calls.extend(next),
            _ => {}
        }
        if calls.is_empty() { Step::Done } else { Step::Calls(calls) }
    }

    /// The Service, if it exists and the settings or a `ServiceDiscovery` select it.
    fn selected_service(&self, object: &str) -> Option<&Service> {
        let objects = &self.cache.objects;
        let service = objects.service(object)?;
        let Metadata { namespace, name, .. } = &service.metadata;
        let mapped = self.rules.namespaces.get(namespace);
        let selects = |discovery: &ServiceDiscovery| {
            discovery.metadata.namespace == *namespace && discovery.selects(name, mapped)
        };
        (self.discovery.is_none() || objects.service_discoveries().any(selects)).then_some(service)
    }

    fn desired_service(&self, object: &str) -> Option<DesiredService> {
        publication::build_desired_service(
            self.selected_service(object)?,
            self.cache.objects.slices(object),
            &self.rules,
        )
    }

    fn record_failure(&mut self, object: String, reason: &str) {
        self.counts.not_imported.inc();
        let (failures, is_new) = self.cache.record_failure(&object, reason);
        if is_new {
            self.queue_status_update();
            tracing::warn!(target: "nacre::kubernetes::importer", service = %object, error = %reason, "failed to import a Kubernetes service");
        }
        self.cache.due.entry(object).or_insert(self.epoch.elapsed_ms() + backoff_ms(failures));
    }
}

fn log_changes(object: &str, calls: &[Call]) {
    let (mut registered, mut deregistered) = (0, Vec::new());
    for call in calls {
        match call {
            Call::Register { .. } => registered += 1,
            Call::Deregister { address, .. } => {
                deregistered.push(format!("{}:{}", address.ip, address.port));
            }
            _ => {}
        }
    }
    if registered > 0 || !deregistered.is_empty() {
        tracing::info!(target: "nacre::kubernetes::importer", service = %object, registered, ?deregistered, "updating imported instances");
    }
}

pub fn error_message(reply: &CallResult, is_create: bool) -> Option<String> {
    let (code, text) = match reply {
        CallResult::Done | CallResult::Proposed(Ok(Decision::Done { .. })) => return None,
        CallResult::Proposed(Ok(Decision::Rejected(rejection))) => {
            (rejection.code, rejection.text.to_string())
        }
        CallResult::Proposed(Err(cause)) => return Some(cause.message().to_owned()),
        CallResult::Rejected(rejection) => (rejection.code, rejection.text.to_string()),
        other => return Some(format!("unexpected response: {other:?}")),
    };
    // A service that exists but is not in the replicated log is ephemeral: clients registered it.
    let is_ephemeral = is_create && code == Code::ServiceAlreadyExist;
    Some(if is_ephemeral { EPHEMERAL_CONFLICT.to_owned() } else { text })
}
