//! The replicated state of configs: gray releases, history, baselines, changes and capacity.

mod apply;
#[cfg(any(test, feature = "sim"))]
mod examples;
mod preload;

use crate::budget::usage::Amount;
use crate::codec::DecodeError;
use crate::config::class::is_internal_group;
use crate::config::entry::{self, Entry};
use crate::config::rules::Limits;
use crate::config::table::{Tables, TablesWriter};
use crate::durable::answer::CommandReply;
use crate::durable::baseline::{ApplyLogs, Baselines};
use crate::durable::capacity::Capacities;
use crate::durable::changes::store::ChangeStore;
use crate::durable::command::{Command, opcode};
use crate::durable::history::{History, LoadedRow};
use crate::durable::kind::{self, ApplyContext, ResourceKind, StateScope};
use crate::durable::ownership::PrivateResourceIndex;
use crate::durable::{Table, footprint, record};
use crate::key::{ConfigKey, SLOTS};
use crate::naming::fuzzy::NameChange;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A change of one config, sent to all cores. A Raft batch yields at most one per config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    pub key: ConfigKey,
    pub notifies: bool,
    /// Set if the regular (non-gray) config was created or deleted.
    pub presence: Option<NameChange>,
}

/// The author of a config change. Empty if unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Author {
    pub user: Box<str>,
    pub ip: Box<str>,
}

/// A removed config or gray variant, with its author, which the tables do not store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    pub key: ConfigKey,
    /// Name of the gray release; empty for the regular config.
    pub gray: Box<str>,
    pub at_ms: u64,
    pub author: Author,
}

#[derive(Debug)]
pub(super) struct DirtyConfig {
    pub key: ConfigKey,
    /// Whether the regular (non-gray) config existed before the change.
    pub existed: bool,
    pub notifies: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ConfigsPerNamespace {
    pub total: usize,
    by_namespace: BTreeMap<Box<str>, usize>,
}

impl ConfigsPerNamespace {
    pub fn get(&self, namespace: &str) -> usize {
        self.by_namespace.get(namespace).copied().unwrap_or(0)
    }

    /// Replaces all counts with `total` and the count of one namespace.
    pub fn reset_to(&mut self, namespace: &str, total: usize, in_namespace: usize) {
        self.total = total;
        self.by_namespace = BTreeMap::from([(namespace.into(), in_namespace)]);
    }

    pub fn increment(&mut self, namespace: &str) {
        self.total += 1;
        match self.by_namespace.get_mut(namespace) {
            Some(count) => *count += 1,
            None => _ = self.by_namespace.insert(namespace.into(), 1),
        }
    }

    pub fn decrement(&mut self, namespace: &str) {
        self.total = self.total.saturating_sub(1);
        if let Some(count) = self.by_namespace.get_mut(namespace) {
            // Saturate: with an external database, configs are counted only if quotas apply.
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.by_namespace.remove(namespace);
            }
        }
    }
}

/// The Raft core's working copy of all configs.
#[derive(Debug, Default)]
pub(super) struct Configs {
    pub entries: TablesWriter,
    pub counts: ConfigsPerNamespace,
    pub history: History,
    pub baselines: Baselines,
    pub applies: ApplyLogs,
    pub changes: ChangeStore,
    pub capacities: Capacities,
    pub capacities_published: bool,
    pub dirty: Vec<DirtyConfig>,
    pub removals: Vec<Removal>,
    /// Loaded history rows that are not in `history` yet.
    unsorted: Vec<LoadedRow>,
    preload: preload::PreloadState,
    pub private: PrivateResourceIndex,
}

impl ResourceKind for Configs {
    const TABLES: &[Table] = &[
        Table::Config,
        Table::Gray,
        Table::History,
        Table::Capacity,
        Table::HistoryRow,
        Table::Baseline,
        Table::Change,
    ];
    const OPCODES: &[u8] = &[
        opcode::PUBLISH,
        opcode::PUBLISH_WITH_COMMENT,
        opcode::REMOVE,
        opcode::BATCH,
        opcode::SWEEP_HISTORY,
        opcode::TRIM_HISTORY,
        opcode::SET_CAPACITY,
        opcode::PUBLISH_VERIFIED,
        opcode::CHANGE,
    ];
    const IN_DATABASE: bool = true;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        match command {
            Command::Publish(publish) => {
                self.write_directly(command, publish.name.namespace, cx, &|configs, cx| {
                    configs.publish_config(publish, cx)
                })
            }
            Command::Remove(remove) => {
                self.write_directly(command, remove.name.namespace, cx, &|configs, cx| {
                    configs.remove(remove, cx)
                })
            }
            Command::Batch(batch) => {
                self.write_directly(command, batch.namespace, cx, &|configs, cx| {
                    configs.apply_batch(batch, cx)
                })
            }
            Command::Change(change) => self.apply_change(change, cx),
            Command::SweepHistory { before_ms } => {
                self.history.sweep(*before_ms, &mut cx.records);
                cx.done_reply()
            }
            Command::TrimHistory(trim) => {
                self.history.trim(*trim, &mut cx.records);
                cx.done_reply()
            }
            Command::SetCapacity(draft) => {
                self.capacities_published = false;
                self.capacities.apply_limits(draft, cx)
            }
            _ => kind::unhandled_reply(),
        }
    }

    fn load(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
        cx: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        match table {
            Table::Config => {
                let name = record::read_config_key(key)?;
                let mut formal = record::read_config(value)?;
                // Share unchanged content with the tables that readers still use while a snapshot
                // loads, so that it is not in memory twice.
                let visible = cx.tables.get_any(name).and_then(|entry| entry.formal.clone());
                formal = visible.filter(|visible| *visible == formal).unwrap_or(formal);
                self.load_entry(ConfigKey::from_valid(name), cx, |entry| {
                    entry.formal = Some(formal);
                });
                self.counts.increment(name.namespace);
            }
            Table::Gray => {
                let (name, gray) = record::read_gray_key(key)?;
                let visible = cx.tables.get(name).and_then(|entry| entry.gray(gray).cloned());
                let gray = record::read_gray(gray, value)?;
                let gray = visible.filter(|visible| *visible == gray).unwrap_or(gray);
                self.load_entry(ConfigKey::from_valid(name), cx, |entry| {
                    let mut grays = std::mem::take(&mut entry.grays).into_vec();
                    grays.push(gray);
                    entry::sort_grays(&mut grays);
                    entry.grays = grays.into();
                });
            }
            Table::History => {
                let number = record::read_history_key(key)?;
                let (row, _, weight) = record::read_history(value)?;
                // Reuse the config's key allocation, if the config still exists.
                let key = match self.entries.get(row.name) {
                    Some(entry) => entry.key.clone(),
                    None => ConfigKey::from_valid(row.name),
                };
                self.unsorted.push(self.history.summarize(number, &row, weight, key));
            }
            Table::Capacity => {
                self.capacities.load(key, value)?;
                self.capacities_published = false;
            }
            Table::Baseline if ApplyLogs::is_log_key(key) => self.applies.load(key, value, cx)?,
            Table::Baseline => self.baselines.load(key, value, cx)?,
            Table::Change => self.changes.load(key, value, cx)?,
            // The contents of history rows are not kept in memory.
            _ => {}
        }
        Ok(())
    }

    fn finish_loading(&mut self, cx: &ApplyContext) {
        let rows = std::mem::take(&mut self.unsorted);
        self.history.set_usage_accounting(cx.tables.budget().usage());
        self.history.load(rows, &self.entries);

        let preloaded = std::mem::take(&mut self.preload.dirty);
        if cx.tables.is_ready() && cx.scope == StateScope::All {
            self.dirty.extend(preloaded);
            self.mark_changed_configs_dirty(&cx.tables);
        }
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.private.clear();
        self.counts = ConfigsPerNamespace::default();
        self.history.clear();
        (self.baselines, self.applies, self.changes) = Default::default();
        (self.capacities, self.capacities_published) = (Capacities::default(), false);
        self.dirty.clear();
        self.unsorted.clear();
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        self.private.swap_tables(&cx.tables);
        self.entries.flush_to(&cx.tables);
        for changed in &self.dirty {
            cx.tables.local().config_revisions().increment(changed.key.name().namespace);
        }
        self.changes.swap_tables(&cx.tables);
        if !std::mem::replace(&mut self.capacities_published, true) {
            cx.tables.set_capacities(self.capacities.clone());
        }
        cx.tables.set_config_count(self.counts.total);
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<bytes::Bytes> {
        examples::commands()
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &Tables) -> String {
        let history = (
            self.history.row_numbers(&ConfigKey::from_valid(examples::NAME)),
            self.history.bytes(),
        );
        let baselines = self.baselines.in_namespace(examples::NAME.namespace);
        format!(
            "{:?}",
            (
                tables.get(examples::NAME),
                tables.config_count(),
                tables.capacities(),
                history,
                baselines,
                &tables.changes().namespaces
            )
        )
    }
}

impl Command<'_> {
    pub fn keeps_history(&self) -> bool {
        let limits = match self {
            Self::Publish(publish) => publish.limits,
            Self::Remove(remove) => remove.limits,
            _ => return true,
        };
        limits.history_entries_max != Limits::NO_HISTORY
    }
}

impl Configs {
    /// Returns the config changes made by the applied Raft batch, for notifying every core.
    pub fn take_changes(&mut self, scope: StateScope) -> Arc<[ConfigChange]> {
        self.removals.clear();
        if !scope.includes::<Self>() {
            self.dirty.clear();
        }
        let mut touched = std::mem::take(&mut self.dirty);
        touched.retain(|touched| !is_internal_group(touched.key.name().group));
        touched.sort_by(|a, b| a.key.cmp(&b.key));
        let mut changes: Vec<ConfigChange> = Vec::with_capacity(touched.len());
        for same in touched.chunk_by(|a, b| a.key == b.key) {
            let exists = self.exists(&same[0].key);
            let presence = presence_change(same[0].existed, exists);
            let notifies = same.iter().any(|touched| touched.notifies);
            if notifies || presence.is_some() {
                changes.push(ConfigChange { key: same[0].key.clone(), notifies, presence });
            }
        }
        // Put the vector back to reuse its capacity.
        touched.clear();
        self.dirty = touched;
        changes.into()
    }

    fn load_entry(
        &mut self,
        key: ConfigKey,
        cx: &mut ApplyContext,
        change: impl FnOnce(&mut Entry),
    ) {
        let mut entry = match self.entries.get(key.name()) {
            Some(existing) => Entry {
                key: existing.key.clone(),
                formal: existing.formal.clone(),
                grays: existing.grays.clone(),
            },
            None => Entry { key, formal: None, grays: [].into() },
        };
        change(&mut entry);
        self.store_entry(entry, cx);
    }

    /// Replaces a config, or removes it if it has neither regular content nor a gray release.
    fn store_entry(&mut self, mut entry: Entry, cx: &mut ApplyContext) {
        entry.inherit_types();
        let name = entry.key.name();
        let is_empty = entry.formal.is_none() && entry.grays.is_empty();
        // With an external database, the configs in the Raft log are not served.
        if cx.scope.includes::<Self>() {
            let old = self.entries.get(name).map(|old| footprint::estimate_config(old));
            let new = if is_empty { Amount::default() } else { footprint::estimate_config(&entry) };
            cx.ledger.add(name.namespace, new - old.unwrap_or_default());
        }
        self.private.on_config_changed(&entry);
        if is_empty { self.entries.remove(name) } else { self.entries.insert(Arc::new(entry)) }
    }

    fn mark_changed_configs_dirty(&mut self, tables: &Tables) {
        for slot in 0..SLOTS {
            for old in tables.slot(slot).entries() {
                let notifies = self.entries.get(old.key.name()).is_none_or(|new| **new != **old);
                let existed = old.formal.is_some();
                self.dirty.push(DirtyConfig { key: old.key.clone(), existed, notifies });
            }
        }
        for new in self.entries.iter() {
            if tables.get(new.key.name()).is_none() {
                self.dirty.push(DirtyConfig {
                    key: new.key.clone(),
                    existed: false,
                    notifies: true,
                });
            }
        }
    }

    fn exists(&self, key: &ConfigKey) -> bool {
        self.entries.get(key.name()).is_some_and(|entry| entry.formal.is_some())
    }
}

fn presence_change(existed: bool, exists: bool) -> Option<NameChange> {
    match (existed, exists) {
        (false, true) => Some(NameChange::Added),
        (true, false) => Some(NameChange::Deleted),
        _ => None,
    }
}
