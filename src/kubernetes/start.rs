//! Starts the threads: one for all I/O with the API server, and one for each reconciler.

use super::api::Api;
use super::configs::ConfigTracker;
use super::connection::ApiConnection;
use super::deletion_guard::DeletionGuard;
use super::exporter::{ExportState, Exporter};
use super::importer::{Importer, ServiceDiscoveryState};
use super::informer_cache::{InformerCache, WatchScope};
use super::leader_term::LeaderTerm;
use super::limits::EVENTS_MAX;
use super::namespaces::NamespaceMap;
use super::objects::{Kind, SERVICE_NAME_LABEL};
use super::publication::{DISCOVERY_MARK, ImportRules, OWNER_LABEL};
use super::shard_calls::{CallReceiver, ShardCaller, shard_call_channel};
use super::syncer::ConfigSyncer;
use super::watch::Watch;
use super::watch_event::WatchEvent;
use super::{ExportSettings, RaftCoreSyncServer, SyncContext, SyncSettings, runtime};
use nacre_shards::config::function_mode::Module;
use nacre_shards::key::DEFAULT_GROUP;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::Builder;

/// Starts all threads, which wait until this node is the leader. Call it on the main thread before
/// the cores start, because a thread inherits its creator's CPU affinity.
pub fn start(settings: &SyncSettings, context: &SyncContext) -> io::Result<RaftCoreSyncServer> {
    let leader = context.counts.problems.leader.clone();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connection = Arc::new(ApiConnection::new(settings.access.clone(), context.epoch));
    let api = Api { runtime: runtime.handle().clone(), connection };
    let mut starter =
        SyncThreadLauncher { api, context, leader, receivers: Vec::new(), watches: Vec::new() };
    let mode = context.tables.modules().local();
    if let Some(config) = &settings.import {
        let scopes = watch_scopes(
            &[Kind::Service, Kind::EndpointSlice],
            &config.rules.namespaces.watched_namespaces(),
        );
        starter.start_importer(config.rules.clone(), scopes, &config.selector, None)?;
    }
    if let Some(config) = &settings.export {
        starter.start_exporter(config)?;
    }
    if let Some(namespaces) = settings.resources.as_ref().filter(|_| mode.serves(Module::Naming)) {
        let kinds = [Kind::Service, Kind::EndpointSlice, Kind::ServiceDiscovery];
        let rules = ImportRules {
            mark: DISCOVERY_MARK,
            namespaces: namespaces.clone(),
            group: DEFAULT_GROUP.to_owned(),
            metadata_units_max: settings.metadata_units_max,
        };
        let discovered = ServiceDiscoveryState {
            api: starter.api.clone(),
            status_update_ms: None,
            errors: BTreeMap::new(),
            failures: 0,
            problems: Vec::new(),
        };
        starter.start_importer(
            rules,
            watch_scopes(&kinds, &namespaces.watched_namespaces()),
            "",
            Some(discovered),
        )?;
    }
    if let Some(namespaces) = settings.resources.as_ref().filter(|_| mode.serves(Module::Config)) {
        starter.start_config_syncer(namespaces)?;
    }
    let (watches, counts) = (starter.watches, context.counts.clone());
    let run = move || runtime::run_io_thread(&runtime, &watches, &counts);
    Builder::new().name("kubernetes".to_owned()).spawn(run)?;
    Ok(RaftCoreSyncServer { counts: context.counts.clone(), receivers: starter.receivers })
}

fn watch_scopes(kinds: &[Kind], namespaces: &[Option<String>]) -> Vec<WatchScope> {
    let for_kind = |kind: &Kind| {
        let kind = *kind;
        namespaces.iter().map(move |name| (kind, name.clone()))
    };
    kinds.iter().flat_map(for_kind).collect()
}

struct SyncThreadLauncher<'a> {
    api: Api,
    context: &'a SyncContext,
    leader: Arc<LeaderTerm>,
    receivers: Vec<CallReceiver>,
    watches: Vec<Arc<Watch>>,
}

impl SyncThreadLauncher<'_> {
    fn new_shard_caller(&mut self) -> io::Result<ShardCaller> {
        let (calls, receiver) = shard_call_channel()?;
        self.receivers.push(receiver);
        Ok(calls)
    }

    fn add_watches<'s>(
        &mut self,
        scopes: &[WatchScope],
        label_selector: impl Fn(Kind) -> &'s str,
    ) -> Receiver<WatchEvent> {
        let (events, inbox) = sync_channel(EVENTS_MAX);
        for (scope, (kind, namespace)) in scopes.iter().enumerate() {
            self.watches.push(Arc::new(Watch {
                id: self.watches.len(),
                scope,
                kind: *kind,
                namespace: namespace.clone(),
                label_selector: label_selector(*kind).to_owned(),
                connection: self.api.connection.clone(),
                events: events.clone(),
                counts: self.context.counts.clone(),
            }));
        }
        inbox
    }

    fn start_importer(
        &mut self,
        rules: ImportRules,
        scopes: Vec<WatchScope>,
        selector: &str,
        discovered: Option<ServiceDiscoveryState>,
    ) -> io::Result<()> {
        let inbox = self.add_watches(&scopes, |kind| match kind {
            Kind::Service => selector,
            Kind::EndpointSlice => SERVICE_NAME_LABEL,
            _ => "",
        });
        let importer = Importer {
            rules,
            tables: self.context.tables.clone(),
            shards: self.new_shard_caller()?,
            epoch: self.context.epoch,
            term: self.leader.clone(),
            counts: self.context.counts.clone(),
            scopes,
            cache: InformerCache::default(),
            imported: BTreeMap::new(),
            services_version: 0,
            namespaces: BTreeSet::new(),
            discovery: discovered,
            deletions: DeletionGuard::default(),
            has_synced: false,
        };
        let run = move || importer.run(&inbox);
        Builder::new().name("from-kubernetes".to_owned()).spawn(run)?;
        Ok(())
    }

    fn start_exporter(&mut self, settings: &ExportSettings) -> io::Result<()> {
        let mut namespaces: Vec<_> = settings.namespaces.values().cloned().map(Some).collect();
        namespaces.sort();
        namespaces.dedup();
        let scopes = watch_scopes(&[Kind::Service, Kind::EndpointSlice], &namespaces);
        let selector = format!("{OWNER_LABEL}={}", settings.owner);
        let inbox = self.add_watches(&scopes, |_| &selector);
        let exporter = Exporter {
            api: self.api.clone(),
            namespaces: settings.namespaces.clone(),
            owner: settings.owner.clone(),
            tables: self.context.hides_private.then(|| self.context.tables.clone()),
            cores: self.context.cores,
            shards: self.new_shard_caller()?,
            epoch: self.context.epoch,
            redo: self.context.redo.clone(),
            term: self.leader.clone(),
            counts: self.context.counts.clone(),
            scopes,
            cache: InformerCache::default(),
            local: ExportState::default(),
        };
        let run = move || exporter.run(&inbox);
        Builder::new().name("to-kubernetes".to_owned()).spawn(run)?;
        Ok(())
    }

    fn start_config_syncer(&mut self, namespaces: &NamespaceMap) -> io::Result<()> {
        let kinds = [Kind::DynamicConfig, Kind::ConfigMap, Kind::Secret];
        let scopes = watch_scopes(&kinds, &namespaces.watched_namespaces());
        let inbox = self.add_watches(&scopes, |_| "");
        let tracked = namespaces.explicit_mappings().values().cloned().collect();
        let syncer = ConfigSyncer {
            api: self.api.clone(),
            namespaces: namespaces.clone(),
            shards: self.new_shard_caller()?,
            epoch: self.context.epoch,
            leader: self.leader.clone(),
            scopes,
            cache: InformerCache::default(),
            configs: ConfigTracker::new(self.context.tables.clone(), tracked),
            next_scan_ms: 0,
            counts: self.context.counts.clone(),
            states: BTreeMap::new(),
        };
        let run = move || syncer.run(&inbox);
        Builder::new().name("kubernetes-sync".to_owned()).spawn(run)?;
        Ok(())
    }
}
