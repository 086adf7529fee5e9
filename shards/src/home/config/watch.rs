//! Fuzzy (pattern) watches of configs. Matching names are found by scanning the shared config
//! tables, one bounded slice per event loop iteration.
//!
//! Configs created during a scan are added to its matches, and all matches are rechecked at the
//! end. The response is sent and the pattern activated in one step, so that no change is missed.

pub mod scan;

use crate::config::sharing::record::Kind;
use crate::config::table::Tables;
use crate::config::table::linked::config_name;
use crate::home::fuzzy::visibility::TRACKED_NAMES_MAX;
use crate::key::{ConfigKey, ConfigName, SLOTS};
use crate::limits::SCAN_SLOTS_PER_TURN;
use crate::message::waiter::Waiter;
use crate::naming::fuzzy::{MatchableName, Pattern, Watch};
use std::collections::{BTreeSet, VecDeque};

/// Scans of the config tables in progress. They advance round-robin, one slice at a time.
#[derive(Debug, Default)]
pub(crate) struct WatchScans {
    queue: VecDeque<WatchScan>,
    /// Config names that watchers may see only through a cross-namespace sharing link. They are
    /// rechecked when the sharing rules change.
    pub(super) linked: BTreeSet<ConfigKey>,
}

impl WatchScans {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.queue.iter().map(|scan| scan.pattern.namespace())
    }

    pub(crate) fn clear(&mut self) {
        self.queue.clear();
    }
}

#[derive(Debug)]
pub struct WatchScan {
    waiter: Waiter,
    watch: Box<Watch>,
    pattern: Pattern,
    /// True if an earlier watch request restarted the client's synchronization. In that case, the
    /// config names that the client reports as known are ignored.
    is_resync: bool,
    next_slot: u32,
    /// The version (epoch) of the cross-namespace sharing rules that the scan has used so far.
    rules_epoch: u64,
    /// The matching configs. The scan stops once their number exceeds the match limit.
    matches: BTreeSet<ConfigKey>,
    /// Matching configs that belong to other users' private resources; exempt from the match limit.
    hidden: Vec<ConfigKey>,
}

impl WatchScan {
    fn advance(&mut self, tables: &Tables, max: usize, is_visible: impl Fn(&ConfigKey) -> bool) {
        let (rules, namespace) = (tables.sharing().rules(), self.pattern.namespace());
        if rules.config_sources_changed_since(
            namespace,
            std::mem::replace(&mut self.rules_epoch, rules.epoch()),
        ) {
            self.next_slot = 0;
        }
        let sources = rules.source_namespaces(Kind::Config, namespace);
        let end = (self.next_slot + SCAN_SLOTS_PER_TURN).min(SLOTS);
        while self.next_slot < end {
            let slot = tables.slot(self.next_slot);
            let formal = slot.entries().iter().filter(|entry| entry.formal.is_some());
            for entry in formal.clone().filter(|it| sources.contains(it.key.name().namespace)) {
                let names = rules.dependents_in(Kind::Config, entry.key.parts(), namespace);
                let keys = names.into_iter().map(|name| ConfigKey::from_valid(config_name(name)));
                self.matches.extend(keys.filter(|key| self.pattern.matches(key)));
            }
            for entry in formal.filter(|it| self.pattern.matches(&it.key)) {
                if is_visible(&entry.key) {
                    self.matches.insert(entry.key.clone());
                } else if self.hidden.len() <= TRACKED_NAMES_MAX {
                    self.hidden.push(entry.key.clone());
                }
            }
            self.next_slot += 1;
            if self.matches.len() > max {
                self.next_slot = SLOTS;
            }
        }
    }
}

fn config_exists(tables: &Tables, key: &ConfigKey) -> bool {
    tables.config_for_default_client(key.name()).is_some()
}

/// Parses `dataId+group+tenant`, the format in which clients report the configs they know.
pub fn parse_group_key(text: &str) -> Option<ConfigKey> {
    let unescape = |part: &str| part.replace("%2B", "+").replace("%25", "%");
    let mut parts = text.split('+').map(unescape);
    let (data_id, group) = (parts.next()?, parts.next()?);
    let namespace = parts.next().filter(|namespace| !namespace.trim().is_empty());
    let namespace = namespace.as_deref().unwrap_or(crate::key::PUBLIC);
    if parts.next().is_some() {
        return None;
    }
    let name = ConfigName { data_id: &data_id, group: &group, namespace };
    ConfigKey::new(name).ok()
}

#[cfg(test)]
mod tests;
