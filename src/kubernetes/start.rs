//! Starts the threads: one for each kind of object that is followed, and one for each job.

use super::access::Access;
use super::configs::Configs;
use super::data_objects::field_selector;
use super::exporter::{Exporter, Here};
use super::importer::{Discovered, Importer};
use super::known::{Known, Scope};
use super::limits::NEWS_MAX;
use super::namespaces::Namespaces;
use super::news::News;
use super::objects::{Kind, SERVICE_NAME};
use super::publication::{BY_DISCOVERY, OWNER, Rules};
use super::shard_calls::{CoreEnd, ShardCalls, shard_calls};
use super::syncer::Syncer;
use super::turn::Turn;
use super::watch::{self, Watch};
use super::{CoreSide, Export, Means, Settings};
use nacre_shards::key::DEFAULT_GROUP;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::Builder;

/// Starts all threads, which wait until this node is the active one. Call it on the main thread
/// before the cores start: a thread inherits the CPUs of its creator.
///
/// # Errors
/// A thread or a descriptor cannot be created.
pub fn start(settings: &Settings, means: &Means) -> io::Result<CoreSide> {
    let turn = means.counts.problems.turn.clone();
    let mut starter = Starter { access: &settings.access, means, turn, core_ends: Vec::new() };
    if let Some(of) = &settings.import {
        let scopes = scopes(&[Kind::Service, Kind::Slice], &of.rules.namespaces.scopes());
        starter.import(of.rules.clone(), scopes, &of.selector, None)?;
    }
    if let Some(of) = &settings.export {
        starter.export(of)?;
    }
    if let Some(namespaces) = &settings.resources {
        let kinds = [Kind::Service, Kind::Slice, Kind::Discovery];
        let rules = Rules {
            mark: BY_DISCOVERY,
            namespaces: namespaces.clone(),
            group: DEFAULT_GROUP.to_owned(),
            metadata_units_max: settings.metadata_units_max,
        };
        let discovered = Discovered { access: settings.access.clone(), report_ms: None };
        starter.import(rules, scopes(&kinds, &namespaces.scopes()), "", Some(discovered))?;
        starter.sync(namespaces)?;
    }
    Ok(CoreSide { turn: starter.turn, core_ends: starter.core_ends })
}

/// These kinds in each of these namespaces.
fn scopes(kinds: &[Kind], namespaces: &[Option<String>]) -> Vec<Scope> {
    let of = |kind: &Kind| {
        let kind = *kind;
        namespaces.iter().map(move |name| (kind, name.clone()))
    };
    kinds.iter().flat_map(of).collect()
}

struct Starter<'a> {
    access: &'a Access,
    means: &'a Means,
    turn: Arc<Turn>,
    core_ends: Vec<CoreEnd>,
}

impl Starter<'_> {
    fn shard_calls(&mut self) -> io::Result<ShardCalls> {
        let (calls, core_end) = shard_calls()?;
        self.core_ends.push(core_end);
        Ok(calls)
    }

    /// Starts a thread for each scope, and returns where its news arrive.
    fn follow<'s>(
        &self,
        scopes: &[Scope],
        select: impl Fn(Kind) -> &'s str,
    ) -> io::Result<Receiver<News>> {
        let (news, inbox) = sync_channel(NEWS_MAX);
        for (number, (kind, namespace)) in scopes.iter().enumerate() {
            let watch = Watch {
                number,
                kind: *kind,
                access: self.access.clone(),
                path: watch::path(
                    *kind,
                    namespace.as_deref(),
                    select(*kind),
                    &field_selector(*kind),
                ),
                epoch: self.means.epoch,
                turn: self.turn.clone(),
                news: news.clone(),
                counts: self.means.counts.clone(),
            };
            Builder::new().name("kubernetes".to_owned()).spawn(move || watch.run())?;
        }
        Ok(inbox)
    }

    fn import(
        &mut self,
        rules: Rules,
        scopes: Vec<Scope>,
        selector: &str,
        discovered: Option<Discovered>,
    ) -> io::Result<()> {
        let inbox = self.follow(&scopes, |kind| match kind {
            Kind::Service => selector,
            Kind::Slice => SERVICE_NAME,
            _ => "",
        })?;
        let importer = Importer {
            rules,
            tables: self.means.tables.clone(),
            shards: self.shard_calls()?,
            epoch: self.means.epoch,
            turn: self.turn.clone(),
            counts: self.means.counts.clone(),
            scopes,
            known: Known::default(),
            placed: BTreeMap::new(),
            services_version: 0,
            namespaces: BTreeSet::new(),
            discovered,
        };
        let run = move || importer.run(&inbox);
        Builder::new().name("from-kubernetes".to_owned()).spawn(run)?;
        Ok(())
    }

    fn export(&mut self, of: &Export) -> io::Result<()> {
        let mut namespaces: Vec<_> = of.namespaces.values().cloned().map(Some).collect();
        namespaces.sort();
        namespaces.dedup();
        let scopes = scopes(&[Kind::Service, Kind::Slice], &namespaces);
        let own = format!("{OWNER}={}", of.owner);
        let inbox = self.follow(&scopes, |_| &own)?;
        let exporter = Exporter {
            access: self.access.clone(),
            namespaces: of.namespaces.clone(),
            owner: of.owner.clone(),
            cores: self.means.cores,
            shards: self.shard_calls()?,
            epoch: self.means.epoch,
            redo: self.means.redo.clone(),
            turn: self.turn.clone(),
            counts: self.means.counts.clone(),
            scopes,
            known: Known::default(),
            here: Here::default(),
        };
        let run = move || exporter.run(&inbox);
        Builder::new().name("to-kubernetes".to_owned()).spawn(run)?;
        Ok(())
    }

    /// Configs and the data of objects.
    fn sync(&mut self, namespaces: &Namespaces) -> io::Result<()> {
        let kinds = [Kind::Configuration, Kind::ConfigMap, Kind::Secret];
        let scopes = scopes(&kinds, &namespaces.scopes());
        let inbox = self.follow(&scopes, |_| "")?;
        let own = namespaces.named().values().cloned().collect();
        let syncer = Syncer {
            access: self.access.clone(),
            namespaces: namespaces.clone(),
            shards: self.shard_calls()?,
            epoch: self.means.epoch,
            turn: self.turn.clone(),
            scopes,
            known: Known::default(),
            configs: Configs::new(self.means.tables.clone(), own),
            next_look_ms: 0,
            counts: self.means.counts.clone(),
            states: BTreeMap::new(),
        };
        let run = move || syncer.run(&inbox);
        Builder::new().name("kubernetes-sync".to_owned()).spawn(run)?;
        Ok(())
    }
}
