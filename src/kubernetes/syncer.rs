//! Syncs configs with ConfigMaps and Secrets, as `DynamicConfiguration` resources specify.

use super::api::Api;
use super::api_error::ApiError;
use super::configs::ConfigTracker;
use super::configurations::{SUCCEED, parse_mirror_group};
use super::connection::COMPONENT;
use super::counts::SyncCounters;
use super::informer_cache::{InformerCache, WatchScope};
use super::leader_term::LeaderTerm;
use super::limits::{BATCH_SERVICES_MAX, CONFIG_SCAN_INTERVAL, IDLE_TIMEOUT, backoff_ms};
use super::namespaces::NamespaceMap;
use super::objects::{DynamicConfig, Kind, Object};
use super::plan::{PlannedKey, SyncAction};
use super::problems::{DELETION_PAUSED, OTHER_CLUSTER, Problem, SyncJob};
use super::reporter::{put_status, remove_finalizer};
use super::shard_calls::{ShardCaller, Stopped};
use super::sync_pass::{PassError, SyncPass};
use super::sync_status;
use super::watch_event::{WatchEvent, receive_events};
use nacre_reconcile::deletions::DeletionWindow;
use nacre_runtime::clock::Epoch;
use nacre_runtime::panic::isolate;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// The finalizer that `nacos-controller` adds to objects.
const FINALIZER: &str = "nacos.io/dc-finalizer";

pub struct ConfigSyncer {
    pub api: Api,
    pub namespaces: NamespaceMap,
    pub shards: ShardCaller,
    pub epoch: Epoch,
    pub leader: Arc<LeaderTerm>,
    pub scopes: Vec<WatchScope>,
    pub cache: InformerCache,
    pub configs: ConfigTracker,
    pub next_scan_ms: u64,
    pub counts: Arc<SyncCounters>,
    /// The state of each resource, by `namespace/name`.
    pub states: BTreeMap<String, ResourceState>,
}

#[derive(Default)]
pub struct ResourceState {
    deletions: DeletionWindow,
    owns_baseline: bool,
    problems: BTreeSet<Problem>,
}

impl ConfigSyncer {
    pub fn run(mut self, inbox: &Receiver<WatchEvent>) {
        while receive_events(inbox, self.time_until_next_task(), |event| self.handle_event(event)) {
            if self.cache.is_current(&self.leader) && self.reconcile_due().is_err() {
                return;
            }
        }
    }

    fn handle_event(&mut self, event: WatchEvent) {
        self.cache.apply(event, &self.leader, &self.scopes);
    }

    fn time_until_next_task(&self) -> Duration {
        if !self.cache.is_current(&self.leader) {
            return IDLE_TIMEOUT;
        }
        let next_ms = self.cache.next_due_ms().unwrap_or(u64::MAX).min(self.next_scan_ms);
        Duration::from_millis(next_ms.saturating_sub(self.epoch.elapsed_ms()))
    }

    fn reconcile_due(&mut self) -> Result<(), Stopped> {
        let now_ms = self.epoch.elapsed_ms();
        if self.next_scan_ms <= now_ms {
            self.next_scan_ms = now_ms + CONFIG_SCAN_INTERVAL.as_millis() as u64;
            let changed = self.configs.scan();
            for object in self.cache.objects.list(Kind::DynamicConfig, None) {
                let metadata = object.metadata();
                let mapped = self.namespaces.get(&metadata.namespace);
                if mapped.is_some_and(|mapped| changed.contains(mapped)) {
                    self.cache.due.insert(metadata.key(), 0);
                }
            }
        }
        for key in self.cache.dequeue_due_objects(now_ms, BATCH_SERVICES_MAX) {
            let mut state = self.states.remove(&key).unwrap_or_default();
            let Some(resource) = self.cache.objects.dynamic_config(&key) else {
                self.cache.failures.remove(&key);
                continue;
            };
            let result = isolate(COMPONENT, || self.reconcile(resource, &mut state));
            match result.unwrap_or_else(|panicked| Err(ApiError::from(panicked).into())) {
                Ok(()) => _ = self.cache.failures.remove(&key),
                Err(PassError::Stopped) => return Err(Stopped),
                // Do not write the status: another nacre cluster owns this resource.
                Err(PassError::OtherCluster(cluster)) => {
                    let (failures, is_new) = self.cache.record_failure(&key, OTHER_CLUSTER);
                    if is_new {
                        tracing::warn!(target: "nacre::kubernetes::syncer", resource = %key, %cluster, "another nacre cluster syncs this DynamicConfiguration; stopped syncing it");
                    }
                    let (kind, object) = (Kind::DynamicConfig, key.clone());
                    state.problems.insert(Problem { kind, object, reason: OTHER_CLUSTER });
                    let at_ms = self.epoch.elapsed_ms() + backoff_ms(failures);
                    self.cache.due.entry(key.clone()).or_insert(at_ms);
                }
                Err(PassError::Request(error)) => {
                    let (failures, is_new) = self.cache.record_failure(&key, &error.to_string());
                    // Do not warn about a version conflict (409), because the retry resolves it.
                    if is_new && error.status != 409 {
                        tracing::warn!(target: "nacre::kubernetes::syncer", resource = %key, error = %error, "DynamicConfiguration is not in sync");
                    }
                    if error.status != 409 && state.problems.is_empty() {
                        state.problems.insert(Problem::error(Kind::DynamicConfig, &key));
                    }
                    let at_ms = self.epoch.elapsed_ms() + backoff_ms(failures);
                    self.cache.due.entry(key.clone()).or_insert(at_ms);
                }
            }
            self.states.insert(key, state);
        }
        self.states.retain(|key, _| self.cache.objects.dynamic_config(key).is_some());
        let problems = self.states.values().flat_map(|state| state.problems.iter().cloned());
        self.counts.problems.report(SyncJob::Config, self.cache.term(), problems);
        Ok(())
    }

    /// Syncs one resource and writes its status. An error means that it must be retried.
    fn reconcile(
        &self,
        resource: &DynamicConfig,
        state: &mut ResourceState,
    ) -> Result<(), PassError> {
        state.problems.clear();
        let (api, metadata) = (&self.api, &resource.metadata);
        if metadata.is_terminating() {
            // Deleting the resource leaves its configs and objects unchanged.
            return Ok(remove_finalizer(api, Kind::DynamicConfig, metadata, FINALIZER)?);
        }
        let mapped = self.namespaces.get(&metadata.namespace).unwrap_or_default();
        let mut is_superseded = false;
        let status =
            match resource.validate(mapped).map(|()| self.run_sync_pass(api, resource, state)) {
                Ok(Ok(items)) => {
                    is_superseded =
                        items.iter().any(|it| matches!(it.action, SyncAction::Write { .. }));
                    sync_status::status_from_plan(resource, &items)
                }
                Ok(Err(PassError::Request(error)))
                    if error.status != 409 && self.leader.current_term() == self.cache.term() =>
                {
                    sync_status::failed_status(resource, error.to_string())
                }
                Ok(Err(error)) => return Err(error),
                Err(invalid) => sync_status::failed_status(resource, invalid),
            };
        if status != resource.status {
            put_status(api, Kind::DynamicConfig, metadata, json!(status))?;
        }
        self.remove_finalizers(api, &metadata.namespace, state)?;
        match status.phase == SUCCEED {
            true if is_superseded => {
                Err(ApiError { status: 409, ..ApiError::other("modified concurrently") }.into())
            }
            true => Ok(()),
            false => Err(ApiError::other(status.message).into()),
        }
    }

    fn run_sync_pass(
        &self,
        api: &Api,
        resource: &DynamicConfig,
        state: &mut ResourceState,
    ) -> Result<Vec<PlannedKey>, PassError> {
        let mut pass = SyncPass {
            api,
            resource,
            objects: &self.cache.objects,
            configs: &self.configs,
            shards: &self.shards,
            leader: &self.leader,
            term: self.cache.term(),
            unix_ms: self.epoch.unix_ms(),
            now_ms: self.epoch.elapsed_ms(),
            deletions: &mut state.deletions,
            owns_baseline: state.owns_baseline,
        };
        let items = pass.run();
        state.owns_baseline = pass.owns_baseline;
        let items = items?;
        for item in &items {
            let reason = match item.action {
                SyncAction::Failed(_) => "error",
                SyncAction::Conflict(_) => "conflict",
                SyncAction::Paused => DELETION_PAUSED,
                _ => continue,
            };
            let Some((kind, name)) = parse_mirror_group(&item.id.0) else { continue };
            let object = format!("{}/{name}", resource.metadata.namespace);
            state.problems.insert(Problem { kind, object, reason });
        }
        Ok(items)
    }

    /// Removes the controller's finalizer from terminating objects. Returns the last error.
    fn remove_finalizers(
        &self,
        api: &Api,
        namespace: &str,
        state: &mut ResourceState,
    ) -> Result<(), ApiError> {
        let mut result = Ok(());
        for kind in [Kind::ConfigMap, Kind::Secret] {
            for metadata in self.cache.objects.list(kind, Some(namespace)).map(Object::metadata) {
                if let Err(error) = remove_finalizer(api, kind, metadata, FINALIZER) {
                    state.problems.insert(Problem::error(kind, &metadata.key()));
                    result = Err(error);
                }
            }
        }
        result
    }
}
