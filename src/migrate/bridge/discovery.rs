//! Finds the configs and persistent instances that may need to be reconciled.

use super::options::{BridgeOptions, SIDE_NAMES, SyncMode};
use super::scanner::ConfigScanner;
use crate::http::HttpError;
use crate::item::Item;
use crate::side::{Namespace, PUBLIC, Server};
use nacre_shards::config::md5::Md5;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// How often the namespaces and their config counts are read.
const COUNT_INTERVAL_MS: u64 = 3_000;

/// How often all configs are listed, to catch changes that config counts and listeners miss.
const LIST_INTERVAL_MS: u64 = 300_000;

/// The persistent instances of both servers, as the instance loop last listed them.
#[derive(Debug, Default)]
pub struct PersistentInstances {
    pub digests: HashMap<Item, [Option<Md5>; 2]>,
    pub unhealthy: [HashSet<Item>; 2],
    /// Per server, an ID that changes at each restart; `None` if the server is down or loading.
    pub incarnations: [Option<u64>; 2],
}

#[derive(Default)]
pub struct Changes {
    /// The items whose cached digest has changed.
    pub listed: Vec<Item>,
    /// Configs that differ from their cached digest, and instances whose health has changed.
    pub notified: Vec<Item>,
    /// The namespaces of the old and the new server, if they were read.
    pub namespaces: Option<[Vec<Namespace>; 2]>,
}

/// Detects changed items by caching the digests of both servers.
pub struct ChangeDetector<'a> {
    sides: [&'a Server; 2],
    options: &'a BridgeOptions,
    pub scanners: [ConfigScanner<'a>; 2],
    pub instances: Arc<PersistentInstances>,
    pub namespaces: BTreeSet<String>,
    count_due_ms: u64,
    list_due_ms: u64,
    /// The listing error of each failed namespace, keyed by server index and namespace.
    pub failures: BTreeMap<(usize, String), String>,
}

impl<'a> ChangeDetector<'a> {
    pub fn new(sides: [&'a Server; 2], options: &'a BridgeOptions) -> Self {
        Self {
            sides,
            options,
            scanners: sides.map(ConfigScanner::new),
            instances: Arc::default(),
            namespaces: options.namespaces.iter().cloned().chain([PUBLIC.to_owned()]).collect(),
            count_due_ms: 0,
            list_due_ms: 0,
            failures: BTreeMap::new(),
        }
    }

    pub fn cached_digests(&self, item: &Item) -> [Option<Md5>; 2] {
        match item {
            Item::Config(name) => self.scanners.each_ref().map(|it| it.cached_md5(name)),
            _ => self.instances.digests.get(item).copied().unwrap_or_default(),
        }
    }

    /// Updates the caches. A namespace that cannot be listed affects only itself.
    ///
    /// # Errors
    /// Fails, leaving the caches unchanged, if the namespaces of a server cannot be read.
    pub fn scan(
        &mut self,
        instances: Arc<PersistentInstances>,
        now_ms: u64,
    ) -> Result<Changes, HttpError> {
        let mut changes = Changes::default();
        if self.options.mode != SyncMode::InstancesOnly {
            if now_ms >= self.count_due_ms {
                self.refresh_listings(&mut changes, now_ms)?;
            }
            let notified =
                self.scanners.iter_mut().flat_map(|it| it.poll_changed(self.options.jobs));
            changes.notified.extend(notified.map(Item::Config));
        }
        let (before, now) = (&self.instances.digests, &instances.digests);
        let changed = before.keys().chain(now.keys()).filter(|it| before.get(it) != now.get(it));
        changes.listed.extend(changed.cloned());
        for (before, now) in self.instances.unhealthy.iter().zip(&instances.unhealthy) {
            changes.notified.extend(before.symmetric_difference(now).cloned());
        }
        self.instances = instances;
        Ok(changes)
    }

    fn refresh_listings(&mut self, changes: &mut Changes, now_ms: u64) -> Result<(), HttpError> {
        let created = [self.sides[0].list_namespaces()?, self.sides[1].list_namespaces()?];
        self.namespaces.extend(created.iter().flatten().map(|it| it.id.clone()));
        changes.namespaces = Some(created);
        let is_due = now_ms >= self.list_due_ms;
        for side in self.sides {
            self.namespaces.extend(side.service_namespaces()?);
            if is_due {
                self.namespaces.extend(side.config_namespaces()?);
            }
        }
        self.count_due_ms = now_ms + COUNT_INTERVAL_MS;
        if is_due {
            self.list_due_ms = now_ms + LIST_INTERVAL_MS;
        }
        self.failures.clear();
        for (at, scanner) in self.scanners.iter_mut().enumerate() {
            for id in &self.namespaces {
                match scanner.rescan(id, is_due) {
                    Ok(names) => changes.listed.extend(names.into_iter().map(Item::Config)),
                    Err(error) => {
                        let text =
                            format!("namespace {id} on the {} server: {error}", SIDE_NAMES[at]);
                        self.failures.insert((at, id.clone()), text);
                    }
                }
            }
        }
        Ok(())
    }
}
