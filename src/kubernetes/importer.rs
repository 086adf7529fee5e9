//! The reconciler that imports Kubernetes Services as nacre services.

use super::api::Api;
use super::api_error::ApiError;
use super::counts::SyncCounters;
use super::deletion_guard::DeletionGuard;
use super::informer_cache::{InformerCache, Scope};
use super::leader_term::LeaderTerm;
use super::limits::{BATCH_SERVICES_MAX, DRIFT_CHECK_MS, EVENTS_MAX, IDLE, STEPS_MAX, backoff_ms};
use super::objects::{Discovery, Kind, Metadata, Service};
use super::problems::{Job, Problem};
use super::publication::{self, ImportRules, Mark, Publication};
use super::shard_calls::{ShardCalls, Stopped};
use super::steps::{self, BY_CLIENTS, Step};
use super::watch_event::WatchEvent;
use nacre_proto::code::Code;
use nacre_runtime::clock::Epoch;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::key::{SLOTS, ServiceKey};
use nacre_shards::message::call::Call;
use nacre_shards::message::config;
use nacre_shards::message::result::CallResult;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// The state of the importer thread.
pub struct Importer {
    pub rules: ImportRules,
    pub tables: Arc<Tables>,
    pub shards: ShardCalls,
    pub epoch: Epoch,
    pub term: Arc<LeaderTerm>,
    pub counts: Arc<SyncCounters>,
    pub scopes: Vec<Scope>,
    pub cache: InformerCache,
    /// The nacre services that have, or may have, instances of each Kubernetes Service.
    pub imported: BTreeMap<String, BTreeSet<ServiceKey>>,
    /// The version of the service tables at the last check for changes made in nacre.
    pub services_version: u64,
    /// The nacre namespaces that this process has created or found.
    pub namespaces: BTreeSet<String>,
    /// Only services that `ServiceDiscovery` resources name.
    pub discovered: Option<Discovered>,
    pub deletions: DeletionGuard,
    /// Whether any service was reconciled in this term.
    pub has_synced: bool,
}

/// The state of the status updates of `ServiceDiscovery` resources.
pub struct Discovered {
    pub api: Api,
    /// When the next update is due.
    pub report_ms: Option<u64>,
    /// The errors of the last round by resource, and the number of consecutive rounds with errors.
    pub errors: BTreeMap<String, ApiError>,
    pub failures: u32,
    pub problems: Vec<Problem>,
}

impl Importer {
    /// Runs until the node stops.
    pub fn run(mut self, inbox: &Receiver<WatchEvent>) {
        loop {
            match inbox.recv_timeout(self.wait()) {
                Ok(event) => {
                    self.handle_event(event);
                    inbox.try_iter().take(EVENTS_MAX).for_each(|event| self.handle_event(event));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            if self.is_active() {
                self.queue_drifted();
                if self.work().is_err() {
                    return;
                }
                self.report_if_due();
                self.report_problems();
            }
        }
    }

    fn is_active(&self) -> bool {
        self.cache.is_active(&self.term)
    }

    /// The time until something is due.
    fn wait(&self) -> Duration {
        let report_ms = self.discovered.as_ref().and_then(|discovered| discovered.report_ms);
        let now_ms = self.epoch.elapsed_ms();
        let next = [self.cache.next_due_ms(), report_ms, Some(now_ms + DRIFT_CHECK_MS)];
        let next = next.into_iter().flatten().min().filter(|_| self.is_active());
        next.map_or(IDLE, |at_ms| Duration::from_millis(at_ms.saturating_sub(now_ms)))
    }

    fn queue_report(&mut self) {
        if let Some(discovered) = &mut self.discovered {
            discovered.report_ms = Some(0);
        }
    }

    fn handle_event(&mut self, event: WatchEvent) {
        self.queue_report();
        if self.cache.apply(event, &self.term, &self.scopes) {
            (self.deletions, self.has_synced) = (DeletionGuard::default(), false);
            self.find_imported();
            let imported = self.imported.keys().map(|object| (object.clone(), 0));
            self.cache.due.extend(imported);
        }
    }

    /// Queues the services that may have been changed in nacre, for example by a deregistration.
    fn queue_drifted(&mut self) {
        let services = self.tables.services();
        let checked = std::mem::replace(&mut self.services_version, services.version());
        if checked == self.services_version {
            return;
        }
        let at_ms = self.epoch.elapsed_ms() + DRIFT_CHECK_MS;
        for (object, keys) in &self.imported {
            if keys.iter().any(|key| services.is_newer(key.slot(), checked)) {
                self.cache.due.entry(object.clone()).or_insert(at_ms);
            }
        }
    }

    fn job(&self) -> Job {
        if self.discovered.is_some() { Job::Discovery } else { Job::Import }
    }

    fn report_problems(&self) {
        let failed = self.cache.failures.keys().map(|object| Problem::error(Kind::Service, object));
        let resources = self.discovered.iter().flat_map(|it| it.problems.iter().cloned());
        let problems = failed.chain(resources).chain(self.deletions.problems());
        self.counts.problems.report(self.job(), self.cache.term(), problems);
    }

    /// The services that are due, without those whose deletion is paused.
    fn next_batch(&mut self) -> Vec<String> {
        if self.counts.problems.take_confirmation(self.job()) {
            self.cache.due.extend(self.deletions.confirm().into_iter().map(|object| (object, 0)));
        }
        let now_ms = self.epoch.elapsed_ms();
        let mut batch = self.cache.take_due(now_ms, BATCH_SERVICES_MAX);
        let is_deletion =
            |object: &str| self.selected(object).is_none() && self.has_instances(object);
        let is_source_empty = || {
            let mut imported = self.imported.keys();
            !self.has_synced && imported.len() > 1 && imported.all(|it| self.selected(it).is_none())
        };
        let deletions: BTreeSet<_> = batch.iter().filter(|it| is_deletion(it)).cloned().collect();
        let is_source_empty = !deletions.is_empty() && is_source_empty();
        let paused = self.deletions.filter(&mut batch, &deletions, is_source_empty, now_ms);
        if paused > 0 {
            tracing::warn!(
                target: "nacre::kubernetes::importer",
                services = paused,
                "too many Kubernetes Services were deleted; keeping their instances until `nacre kubernetes confirm-deletions`"
            );
        }
        batch
    }

    fn has_instances(&self, object: &str) -> bool {
        let mark = Mark { key: self.rules.mark, source: object };
        self.imported.get(object).into_iter().flatten().any(|key| {
            steps::withdraw(key, mark, self.tables.services().get(key).as_deref()) != Step::Done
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
            let answer = self.shards.call(Call::Config(create))?;
            let exists = matches!(&answer, CallResult::Proposed(Ok(Decision::Rejected(refused)))
                if refused.code == Code::NamespaceAlreadyExist);
            if let Some(error) = call_error(&answer, false).filter(|_| !exists) {
                tracing::warn!(target: "nacre::kubernetes::importer", namespace = %id, %error, "failed to create the namespace of a Kubernetes service");
                self.namespaces.remove(&*id);
                break;
            }
        }
        Ok(())
    }

    /// Finds the instances that an earlier active node has published.
    fn find_imported(&mut self) {
        self.imported.clear();
        for slot in 0..SLOTS {
            for entry in &self.tables.services().slot(slot).entries {
                for instance in &entry.instances {
                    if let Some(mark) = instance.host.pairs().get(self.rules.mark) {
                        let keys = self.imported.entry(mark.to_owned()).or_default();
                        keys.insert(entry.key.clone());
                    }
                }
            }
        }
    }

    /// Reconciles the services that are due, concurrently and step by step.
    fn work(&mut self) -> Result<(), Stopped> {
        let mut pending = self.next_batch();
        for _ in 0..STEPS_MAX {
            if pending.is_empty() {
                return Ok(());
            }
            pending = self.step(pending)?;
        }
        // These are being modified concurrently by another client.
        pending
            .into_iter()
            .for_each(|object| self.record_failure(object, "it is being modified concurrently"));
        Ok(())
    }

    /// Takes the next step of each of these services. Returns those that may need another one.
    fn step(&mut self, pending: Vec<String>) -> Result<Vec<String>, Stopped> {
        let (mut calls, mut in_flight) = (Vec::new(), Vec::new());
        for object in pending {
            match self.next(&object) {
                Step::Done => {
                    self.counts.imported.inc();
                    if self.cache.failures.remove(&object).is_some() {
                        self.queue_report();
                    }
                    self.deletions.forget(&object);
                    self.has_synced = true;
                }
                Step::Impossible(reason) => self.record_failure(object, reason),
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
            replies.iter().zip(creates).map(|(reply, is_create)| call_error(reply, is_create));
        let mut left = Vec::new();
        for (object, count) in in_flight {
            // Consumes all of this service's results, so that the next one starts at its own.
            let object_errors: Vec<_> = errors.by_ref().take(count).flatten().collect();
            match object_errors.first() {
                Some(reason) => self.record_failure(object, reason),
                None => left.push(object),
            }
        }
        Ok(left)
    }

    /// The next step for a Kubernetes Service, which may have been deleted.
    fn next(&mut self, object: &str) -> Step {
        let desired = self.publication(object);
        let desired_key = desired.as_ref().and_then(steps::key);
        let keys = self.imported.remove(object).unwrap_or_default();
        let mark = Mark { key: self.rules.mark, source: object };
        let (mut calls, mut left) = (Vec::new(), BTreeSet::new());
        for key in keys.into_iter().filter(|key| Some(key) != desired_key.as_ref()) {
            let entry = self.tables.services().get(&key);
            if let Step::Calls(next) = steps::withdraw(&key, mark, entry.as_deref()) {
                calls.extend(next);
                left.insert(key);
            }
        }
        let step = desired.zip(desired_key.clone()).map(|(desired, key)| {
            let entry = self.tables.services().get(&key);
            steps::publish(&desired, mark, entry.as_deref())
        });
        left.extend(desired_key);
        if !left.is_empty() {
            self.imported.insert(object.to_owned(), left);
        }
        match step {
            Some(Step::Impossible(reason)) if calls.is_empty() => return Step::Impossible(reason),
            Some(Step::Calls(next)) => calls.extend(next),
            _ => {}
        }
        if calls.is_empty() { Step::Done } else { Step::Calls(calls) }
    }

    /// The Service, if it exists and the settings or a `ServiceDiscovery` select it.
    fn selected(&self, object: &str) -> Option<&Service> {
        let world = &self.cache.objects;
        let service = world.service(object)?;
        let Metadata { namespace, name, .. } = &service.metadata;
        let mapped = self.rules.namespaces.get(namespace);
        let selects = |discovery: &Discovery| {
            discovery.metadata.namespace == *namespace && discovery.selects(name, mapped)
        };
        (self.discovered.is_none() || world.discoveries().any(selects)).then_some(service)
    }

    fn publication(&self, object: &str) -> Option<Publication> {
        publication::build(self.selected(object)?, self.cache.objects.slices(object), &self.rules)
    }

    fn record_failure(&mut self, object: String, reason: &str) {
        self.counts.not_imported.inc();
        let (times, is_new) = self.cache.record_failure(&object, reason);
        if is_new {
            self.queue_report();
            tracing::warn!(target: "nacre::kubernetes::importer", service = %object, error = %reason, "failed to import a Kubernetes service");
        }
        self.cache.due.entry(object).or_insert(self.epoch.elapsed_ms() + backoff_ms(times));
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

/// The error of a call that failed.
pub fn call_error(reply: &CallResult, is_create: bool) -> Option<String> {
    let (code, text) = match reply {
        CallResult::Done | CallResult::Proposed(Ok(Decision::Done { .. })) => return None,
        CallResult::Proposed(Ok(Decision::Rejected(rejection))) => {
            (rejection.code, rejection.text.to_string())
        }
        CallResult::Proposed(Err(cause)) => return Some(cause.message().to_owned()),
        CallResult::Rejected(rejection) => (rejection.code, rejection.text.to_string()),
        other => return Some(format!("unexpected response: {other:?}")),
    };
    // The service exists, but not in the replicated log, so clients have registered it.
    let is_ephemeral = is_create && code == Code::ServiceAlreadyExist;
    Some(if is_ephemeral { BY_CLIENTS.to_owned() } else { text })
}
