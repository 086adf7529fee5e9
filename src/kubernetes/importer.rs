//! The reconciler that imports Kubernetes Services as nacre services.

use super::api::Api;
use super::api_error::ApiError;
use super::counts::Counts;
use super::deletion_guard::DeletionGuard;
use super::known::{InformerCache, Scope};
use super::limits::{DRIFT_CHECK_MS, EVENTS_MAX, IDLE, SERVICES_AT_ONCE, STEPS_MAX, backoff_ms};
use super::objects::{Discovery, Kind, Metadata, Service};
use super::problems::{Job, Problem};
use super::publication::{self, Mark, Publication, Rules};
use super::shard_calls::{ShardCalls, Stopped};
use super::steps::{self, BY_CLIENTS, Step};
use super::turn::LeaderTerm;
use super::watch_event::WatchEvent;
use nacre_proto::code::Code;
use nacre_runtime::clock::Epoch;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::Answer as Decision;
use nacre_shards::key::{SLOTS, ServiceKey};
use nacre_shards::message::answer::Answer;
use nacre_shards::message::call::Call;
use nacre_shards::message::config;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// The state of the importer thread.
pub struct Importer {
    pub rules: Rules,
    pub tables: Arc<Tables>,
    pub shards: ShardCalls,
    pub epoch: Epoch,
    pub turn: Arc<LeaderTerm>,
    pub counts: Arc<Counts>,
    pub scopes: Vec<Scope>,
    pub known: InformerCache,
    /// The nacre services that have, or may have, instances of each Kubernetes Service.
    pub placed: BTreeMap<String, BTreeSet<ServiceKey>>,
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
                    self.take(event);
                    inbox.try_iter().take(EVENTS_MAX).for_each(|event| self.take(event));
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
        self.known.is_active(&self.turn)
    }

    /// The time until something is due.
    fn wait(&self) -> Duration {
        let report_ms = self.discovered.as_ref().and_then(|of| of.report_ms);
        let now_ms = self.epoch.elapsed_ms();
        let next = [self.known.next_due_ms(), report_ms, Some(now_ms + DRIFT_CHECK_MS)];
        let next = next.into_iter().flatten().min().filter(|_| self.is_active());
        next.map_or(IDLE, |at_ms| Duration::from_millis(at_ms.saturating_sub(now_ms)))
    }

    fn queue_report(&mut self) {
        if let Some(discovered) = &mut self.discovered {
            discovered.report_ms = Some(0);
        }
    }

    fn take(&mut self, event: WatchEvent) {
        self.queue_report();
        if self.known.apply(event, &self.turn, &self.scopes) {
            (self.deletions, self.has_synced) = (DeletionGuard::default(), false);
            self.find_placed();
            let placed = self.placed.keys().map(|object| (object.clone(), 0));
            self.known.due.extend(placed);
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
        for (object, keys) in &self.placed {
            if keys.iter().any(|key| services.is_newer(key.slot(), checked)) {
                self.known.due.entry(object.clone()).or_insert(at_ms);
            }
        }
    }

    fn job(&self) -> Job {
        if self.discovered.is_some() { Job::Discovery } else { Job::Import }
    }

    fn report_problems(&self) {
        let failed = self.known.refused.keys().map(|object| Problem::error(Kind::Service, object));
        let resources = self.discovered.iter().flat_map(|it| it.problems.iter().cloned());
        let problems = failed.chain(resources).chain(self.deletions.problems());
        self.counts.problems.report(self.job(), self.known.term(), problems);
    }

    /// The services that are due, without those whose deletion is paused.
    fn next_batch(&mut self) -> Vec<String> {
        if self.counts.problems.take_confirmation(self.job()) {
            self.known.due.extend(self.deletions.confirm().into_iter().map(|object| (object, 0)));
        }
        let now_ms = self.epoch.elapsed_ms();
        let mut batch = self.known.take_due(now_ms, SERVICES_AT_ONCE);
        let is_deletion =
            |object: &str| self.selected(object).is_none() && self.has_instances(object);
        let is_source_empty = || {
            let mut imported = self.placed.keys();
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
        let mark = Mark { key: self.rules.mark, of: object };
        self.placed.get(object).into_iter().flatten().any(|key| {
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
            let answer = self.shards.ask_one(Call::Config(create))?;
            let exists = matches!(&answer, Answer::Proposed(Ok(Decision::Refused(refused)))
                if refused.code == Code::NamespaceAlreadyExist);
            if let Some(error) = refusal(&answer, false).filter(|_| !exists) {
                tracing::warn!(target: "nacre::kubernetes::importer", namespace = %id, %error, "failed to create the namespace of a Kubernetes service");
                self.namespaces.remove(&*id);
                break;
            }
        }
        Ok(())
    }

    /// Finds the instances that an earlier active node has published.
    fn find_placed(&mut self) {
        self.placed.clear();
        for slot in 0..SLOTS {
            for entry in &self.tables.services().slot(slot).entries {
                for kept in &entry.instances {
                    if let Some(mark) = kept.host.pairs().get(self.rules.mark) {
                        let places = self.placed.entry(mark.to_owned()).or_default();
                        places.insert(entry.key.clone());
                    }
                }
            }
        }
    }

    /// Reconciles the services that are due, concurrently and step by step.
    fn work(&mut self) -> Result<(), Stopped> {
        let mut open = self.next_batch();
        for _ in 0..STEPS_MAX {
            if open.is_empty() {
                return Ok(());
            }
            open = self.step(open)?;
        }
        // These are being modified concurrently by another client.
        open.into_iter()
            .for_each(|object| self.refuse(object, "it is being modified concurrently"));
        Ok(())
    }

    /// Takes the next step of each of these services. Returns those that may need another one.
    fn step(&mut self, open: Vec<String>) -> Result<Vec<String>, Stopped> {
        let (mut calls, mut under_way) = (Vec::new(), Vec::new());
        for object in open {
            match self.next(&object) {
                Step::Done => {
                    self.counts.imported.inc();
                    if self.known.refused.remove(&object).is_some() {
                        self.queue_report();
                    }
                    self.deletions.forget(&object);
                    self.has_synced = true;
                }
                Step::Impossible(why) => self.refuse(object, why),
                Step::Calls(next) => {
                    log_changes(&object, &next);
                    under_way.push((object, next.len()));
                    calls.extend(next);
                }
            }
        }
        self.create_namespaces(&calls)?;
        let creates: Vec<_> =
            calls.iter().map(|call| matches!(call, Call::Create { .. })).collect();
        let answers = self.shards.ask(calls)?;
        let mut refusals =
            answers.iter().zip(creates).map(|(answer, is_create)| refusal(answer, is_create));
        let mut left = Vec::new();
        for (object, count) in under_way {
            // Consumes all of this service's results, so that the next one starts at its own.
            let of_object: Vec<_> = refusals.by_ref().take(count).flatten().collect();
            match of_object.first() {
                Some(why) => self.refuse(object, why),
                None => left.push(object),
            }
        }
        Ok(left)
    }

    /// The next step for a Kubernetes Service, which may have been deleted.
    fn next(&mut self, object: &str) -> Step {
        let wanted = self.publication(object);
        let wanted_key = wanted.as_ref().and_then(steps::key);
        let places = self.placed.remove(object).unwrap_or_default();
        let mark = Mark { key: self.rules.mark, of: object };
        let (mut calls, mut left) = (Vec::new(), BTreeSet::new());
        for key in places.into_iter().filter(|key| Some(key) != wanted_key.as_ref()) {
            let entry = self.tables.services().get(&key);
            if let Step::Calls(next) = steps::withdraw(&key, mark, entry.as_deref()) {
                calls.extend(next);
                left.insert(key);
            }
        }
        let step = wanted.zip(wanted_key.clone()).map(|(wanted, key)| {
            let entry = self.tables.services().get(&key);
            steps::publish(&wanted, mark, entry.as_deref())
        });
        left.extend(wanted_key);
        if !left.is_empty() {
            self.placed.insert(object.to_owned(), left);
        }
        match step {
            Some(Step::Impossible(why)) if calls.is_empty() => return Step::Impossible(why),
            Some(Step::Calls(next)) => calls.extend(next),
            _ => {}
        }
        if calls.is_empty() { Step::Done } else { Step::Calls(calls) }
    }

    /// The Service, if it exists and the settings or a `ServiceDiscovery` select it.
    fn selected(&self, object: &str) -> Option<&Service> {
        let world = &self.known.world;
        let service = world.service(object)?;
        let Metadata { namespace, name, .. } = &service.metadata;
        let own = self.rules.namespaces.of(namespace);
        let has_it = |of: &Discovery| of.metadata.namespace == *namespace && of.has(name, own);
        (self.discovered.is_none() || world.discoveries().any(has_it)).then_some(service)
    }

    fn publication(&self, object: &str) -> Option<Publication> {
        publication::of(self.selected(object)?, self.known.world.slices(object), &self.rules)
    }

    fn refuse(&mut self, object: String, why: &str) {
        self.counts.not_imported.inc();
        let (times, is_new) = self.known.refuse(&object, why);
        if is_new {
            self.queue_report();
            tracing::warn!(target: "nacre::kubernetes::importer", service = %object, error = %why, "failed to import a Kubernetes service");
        }
        self.known.due.entry(object).or_insert(self.epoch.elapsed_ms() + backoff_ms(times));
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
pub fn refusal(answer: &Answer, is_create: bool) -> Option<String> {
    let (code, text) = match answer {
        Answer::Done | Answer::Proposed(Ok(Decision::Done { .. })) => return None,
        Answer::Proposed(Ok(Decision::Refused(refused))) => {
            (refused.code, refused.text.to_string())
        }
        Answer::Proposed(Err(why)) => return Some(why.sentence().to_owned()),
        Answer::Refused(refused) => (refused.code, refused.text.to_string()),
        other => return Some(format!("unexpected response: {other:?}")),
    };
    // The service exists, but not in the replicated log, so clients have registered it.
    let is_theirs = is_create && code == Code::ServiceAlreadyExist;
    Some(if is_theirs { BY_CLIENTS.to_owned() } else { text })
}
