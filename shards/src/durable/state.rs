//! The replicated state, built from committed commands. Lives on the Raft core.
//!
//! Applying a command is total and deterministic: any bytes give an answer. The same bytes in the
//! same order give the same state, answers and records, whatever the node, its clock or its
//! settings. What readers see changes only in [`State::settle`] and [`State::loaded`]. So a batch
//! becomes visible as a whole, and reads continue while a snapshot is loaded.

use crate::budget::usage::{Amount, Ledger};
use crate::config::entry;
use crate::config::entry::Entry;
use crate::config::table::{Tables, TablesWriter};
use crate::durable::answer::Answer;
use crate::durable::capacity::Capacities;
use crate::durable::command::Command;
use crate::durable::history::{History, Weight};
use crate::durable::identity::Identity;
use crate::durable::namespace::Namespaces;
use crate::durable::services::Services;
use crate::durable::switches::SwitchState;
use crate::durable::{Record, Table, footprint, record, version};
use crate::key::{ConfigKey, SLOTS};
use crate::naming::fuzzy::NameChange;
use nacre_proto::code::Code;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A change of one config, sent to all cores. At most one for each config and batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub key: ConfigKey,
    /// Listeners of the config must be notified.
    pub told: bool,
    /// Set if the formal config was created or deleted.
    pub presence: Option<NameChange>,
}

/// Who changed a config. Empty if that is not known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Author {
    pub user: Box<str>,
    pub ip: Box<str>,
}

/// A config or gray variant that was removed. The tables no longer say by whom.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    pub key: ConfigKey,
    /// Name of the gray variant; empty for the formal config.
    pub gray: Box<str>,
    pub at_ms: u64,
    pub author: Author,
}

/// A config that commands changed since the last [`State::settle`].
#[derive(Debug)]
pub(super) struct Touched {
    pub key: ConfigKey,
    /// The formal config existed before.
    pub existed: bool,
    pub told: bool,
}

/// Which data a [`State`] shows to readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Whole,
    /// Services and switches: the log's part beside a database.
    Naming,
    /// Everything else: the database's part.
    Stored,
}

#[derive(Debug)]
pub struct State {
    tables: Arc<Tables>,
    part: Part,
    pub(super) configs: TablesWriter,
    pub(super) census: ConfigCounts,
    pub(super) history: History,
    pub(super) namespaces: Namespaces,
    pub(super) capacities: Capacities,
    pub(super) capacities_touched: bool,
    /// What each namespace uses of this state.
    pub(super) ledger: Ledger,
    pub(super) identity: Identity,
    pub(super) services: Services,
    pub(super) switches: SwitchState,
    /// Counts all changes. Numbers of history rows are taken from it.
    pub(super) revision: u64,
    cluster_version: u16,
    pub(super) touched: Vec<Touched>,
    /// What was removed since the last [`State::settle`].
    pub(super) removals: Vec<Removal>,
    /// Loaded history rows, not sorted yet: number, time, weight, config.
    unsorted: Vec<(u64, u64, Weight, ConfigKey)>,
}

/// Numbers of formal configs, in total and by namespace.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ConfigCounts {
    pub total: usize,
    by_namespace: BTreeMap<Box<str>, usize>,
}

impl ConfigCounts {
    pub fn of(&self, namespace: &str) -> usize {
        self.by_namespace.get(namespace).copied().unwrap_or(0)
    }

    /// Sets the numbers for one namespace.
    pub fn set(&mut self, namespace: &str, total: usize, of_namespace: usize) {
        self.total = total;
        self.by_namespace = BTreeMap::from([(namespace.into(), of_namespace)]);
    }

    pub fn appeared(&mut self, namespace: &str) {
        self.total += 1;
        match self.by_namespace.get_mut(namespace) {
            Some(count) => *count += 1,
            None => _ = self.by_namespace.insert(namespace.into(), 1),
        }
    }

    pub fn vanished(&mut self, namespace: &str) {
        self.total = self.total.saturating_sub(1);
        if let Some(count) = self.by_namespace.get_mut(namespace) {
            *count -= 1;
            if *count == 0 {
                self.by_namespace.remove(namespace);
            }
        }
    }
}

impl State {
    /// An empty state, which publishes its data to readers through `tables`.
    pub fn new(tables: Arc<Tables>) -> Self {
        Self::of_part(tables, Part::Whole)
    }

    /// An empty state that publishes only this part of its data.
    pub fn of_part(tables: Arc<Tables>, part: Part) -> Self {
        Self {
            ledger: Ledger::new(tables.budget().usage().clone()),
            capacities_touched: true,
            tables,
            part,
            configs: TablesWriter::default(),
            census: ConfigCounts::default(),
            history: History::default(),
            namespaces: Namespaces::default(),
            capacities: Capacities::default(),
            identity: Identity::default(),
            services: Services::default(),
            switches: SwitchState::default(),
            revision: 0,
            cluster_version: version::INITIAL,
            touched: Vec::new(),
            removals: Vec::new(),
            unsorted: Vec::new(),
        }
    }

    /// Applies one committed command. Adds the changed records to `records`. Takes about 5 µs for a
    /// KiB. The command must have passed [`version::check_supported`].
    pub fn apply(&mut self, _index: u64, command: &[u8], records: &mut Vec<Record>) -> Answer {
        let before = self.revision;
        let answer = match Command::decode(command) {
            Ok(Command::Publish(publish)) => self.publish(&publish, records),
            Ok(Command::Remove(remove)) => self.remove(&remove, records),
            Ok(Command::CreateNamespace(draft)) => self.create_namespace(&draft, records),
            Ok(Command::UpdateNamespace(draft)) => self.update_namespace(&draft, records),
            Ok(Command::DeleteNamespace { id }) => self.delete_namespace(id, records),
            Ok(Command::SweepHistory { before_ms }) => {
                self.history.sweep(before_ms, records);
                self.done()
            }
            Ok(Command::SetCapacity(draft)) => self.set_capacity(&draft, records),
            Ok(Command::Identity(change)) => self.change_identity(&change, records),
            Ok(Command::Naming(change)) => self.change_services(&change, records),
            Ok(Command::SetSwitch { entry, value }) => self.set_switch(entry, value, records),
            Ok(Command::RaiseVersion { version }) => {
                version::raise(&mut self.cluster_version, version, records);
                self.done()
            }
            Ok(Command::CheckState) => self.done(),
            Err(why) => Answer::refused(Code::ServerError, why),
        };
        if self.revision != before {
            records.push(record::revision(self.revision));
        }
        answer
    }

    /// Call after each batch of applied entries, before their answers are sent. Makes the changes
    /// visible to readers, and returns those that every core must be notified of.
    pub fn settle(&mut self) -> Arc<[Change]> {
        self.removals.clear();
        if self.part != Part::Stored {
            self.services.settle(self.tables.services(), &mut self.ledger);
            if std::mem::take(&mut self.switches.touched) {
                self.tables.switches().show(&self.switches.sets);
            }
        }
        self.ledger.settle();
        if self.part == Part::Naming {
            self.touched.clear();
            return Arc::new([]);
        }
        self.configs.publish(&self.tables);
        if std::mem::take(&mut self.identity.touched) {
            self.tables.identities().show(&self.identity.there);
        }
        if std::mem::take(&mut self.capacities_touched) {
            self.tables.set_capacities(self.capacities.clone());
        }
        self.tables.set_configs(self.census.total);
        let mut touched = std::mem::take(&mut self.touched);
        touched.sort_by(|a, b| a.key.cmp(&b.key));
        let mut changes: Vec<Change> = Vec::with_capacity(touched.len());
        for same in touched.chunk_by(|a, b| a.key == b.key) {
            let exists = self.exists(&same[0].key);
            let presence = presence(same[0].existed, exists);
            let told = same.iter().any(|touched| touched.told);
            if told || presence.is_some() {
                changes.push(Change { key: same[0].key.clone(), told, presence });
            }
        }
        // Keeps the vector's capacity.
        touched.clear();
        self.touched = touched;
        changes.into()
    }

    /// Call before [`State::settle`], which forgets them. Returns who removed which configs.
    pub fn take_removals(&mut self) -> Vec<Removal> {
        std::mem::take(&mut self.removals)
    }

    /// Call after [`State::settle`] or [`State::loaded`]. Returns the slots in which services
    /// changed, whose owner cores must be notified. The next call returns none of them again.
    pub fn touched_slots(&mut self) -> Arc<[u32]> {
        self.services.take_touched()
    }

    /// Removes everything, before a snapshot is loaded or the store is reopened. Readers keep the
    /// old data.
    pub fn clear(&mut self) {
        self.configs.clear();
        self.census = ConfigCounts::default();
        self.history.clear();
        self.namespaces = Namespaces::default();
        (self.capacities, self.capacities_touched) = (Capacities::default(), true);
        self.ledger.clear();
        self.identity = Identity { touched: true, ..Identity::default() };
        self.services.clear();
        self.switches = SwitchState { touched: true, ..SwitchState::default() };
        self.revision = 0;
        self.cluster_version = version::INITIAL;
        self.touched.clear();
        self.unsorted.clear();
    }

    /// Loads one record of a checkpoint or snapshot. The tables may come in any order.
    ///
    /// # Errors
    /// What is wrong with the record. The state is unchanged then.
    pub fn load(&mut self, record: Record) -> Result<(), String> {
        let table = record.table;
        self.take_in(&record).map_err(|why| format!("a record of {table:?}: {why}"))
    }

    fn take_in(&mut self, record: &Record) -> Result<(), &'static str> {
        let Some(value) = &record.value else { return Err("the record is deleted") };
        match record.table {
            Table::Config => {
                let name = record::read_config_key(&record.key)?;
                let mut formal = record::read_config(value)?;
                // Readers keep the old tables while a snapshot is loaded. Sharing unchanged content
                // with them keeps the state from being in memory twice.
                let visible = self.tables.get(name).and_then(|entry| entry.formal.clone());
                formal = visible.filter(|visible| *visible == formal).unwrap_or(formal);
                self.load_entry(ConfigKey::from_valid(name), |entry| {
                    entry.formal = Some(formal);
                });
                self.census.appeared(name.namespace);
            }
            Table::Gray => {
                let (name, gray) = record::read_gray_key(&record.key)?;
                let visible = self.tables.get(name).and_then(|entry| entry.gray(gray).cloned());
                let gray = record::read_gray(gray, value)?;
                let gray = visible.filter(|visible| *visible == gray).unwrap_or(gray);
                self.load_entry(ConfigKey::from_valid(name), |entry| {
                    let mut grays = std::mem::take(&mut entry.grays).into_vec();
                    grays.push(gray);
                    entry::sort(&mut grays);
                    entry.grays = grays.into();
                });
            }
            Table::History => {
                let number = record::read_history_key(&record.key)?;
                let (row, _, weight) = record::read_history(value)?;
                // Shares the key of the config, if the config still exists.
                let key = match self.configs.get(row.name) {
                    Some(entry) => entry.key.clone(),
                    None => ConfigKey::from_valid(row.name),
                };
                self.unsorted.push((number, row.at_ms, weight, key));
            }
            Table::Namespace => self.namespaces.load(&record.key, value)?,
            Table::Capacity => self.capacities.load(&record.key, value)?,
            Table::Global if *record.key == *super::switches::KEY => self.switches.load(value)?,
            Table::Global => self.revision = record::read_revision(&record.key, value)?,
            Table::Identity => self.identity.load(&record.key, value)?,
            Table::Instance => self.services.load_instance(&record.key, value)?,
            Table::Metadata => self.services.load_metadata(&record.key, value)?,
            Table::Cluster => self.cluster_version = version::read_record(&record.key, value)?,
            // Not kept in memory. The caller could have skipped it.
            Table::HistoryRow => {}
        }
        Ok(())
    }

    fn load_entry(&mut self, key: ConfigKey, change: impl FnOnce(&mut Entry)) {
        let mut entry = match self.configs.get(key.name()) {
            Some(known) => Entry {
                key: known.key.clone(),
                formal: known.formal.clone(),
                grays: known.grays.clone(),
            },
            None => Entry { key, formal: None, grays: [].into() },
        };
        change(&mut entry);
        self.store(entry);
    }

    /// Replaces a config, or removes it if it has no variant.
    pub(super) fn store(&mut self, entry: Entry) {
        let name = entry.key.name();
        let is_empty = entry.formal.is_none() && entry.grays.is_empty();
        // With an external database, configs in the log are not served.
        if self.part != Part::Naming {
            let old = self.configs.get(name).map(|old| footprint::config(old));
            let new = if is_empty { Amount::default() } else { footprint::config(&entry) };
            self.ledger.add(name.namespace, new - old.unwrap_or_default());
        }
        if is_empty { self.configs.remove(name) } else { self.configs.put(Arc::new(entry)) }
    }

    /// Call after the last [`State::load`]. Publishes the state to readers. At the first start they
    /// see it once the log after the checkpoint was replayed ([`Tables::set_ready`]). Returns the
    /// changes that every core must be notified of; there are none at the first start, because
    /// there are no listeners.
    pub fn loaded(&mut self) -> Arc<[Change]> {
        let mut rows = std::mem::take(&mut self.unsorted);
        rows.sort_unstable_by_key(|row| row.0);
        for (number, at_ms, weight, key) in rows {
            self.history.add(number, at_ms, weight, &key);
        }
        if self.tables.is_ready() && self.part == Part::Whole {
            self.touch_differences();
        }
        self.settle()
    }

    /// Marks every config as changed that differs from what readers see.
    fn touch_differences(&mut self) {
        for slot in 0..SLOTS {
            for old in self.tables.slot(slot).entries() {
                let told = self.configs.get(old.key.name()).is_none_or(|new| **new != **old);
                let existed = old.formal.is_some();
                self.touched.push(Touched { key: old.key.clone(), existed, told });
            }
        }
        for new in self.configs.iter() {
            if self.tables.get(new.key.name()).is_none() {
                self.touched.push(Touched { key: new.key.clone(), existed: false, told: true });
            }
        }
    }

    pub(super) fn exists(&self, key: &ConfigKey) -> bool {
        self.configs.get(key.name()).is_some_and(|entry| entry.formal.is_some())
    }

    pub(super) fn done(&self) -> Answer {
        Answer::Done { revision: self.revision }
    }

    /// The tables that readers see.
    pub fn tables(&self) -> &Arc<Tables> {
        &self.tables
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// All namespaces except `public`.
    pub fn namespaces(&self) -> &Namespaces {
        &self.namespaces
    }

    /// The quotas of namespaces and groups.
    pub fn capacities(&self) -> &Capacities {
        &self.capacities
    }

    /// Number of formal configs in a namespace.
    pub fn configs_of(&self, namespace: &str) -> usize {
        self.census.of(namespace)
    }

    /// Number of changes so far.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The cluster version. It never decreases.
    pub fn cluster_version(&self) -> u16 {
        self.cluster_version
    }
}

fn presence(existed: bool, exists: bool) -> Option<NameChange> {
    match (existed, exists) {
        (false, true) => Some(NameChange::Added),
        (true, false) => Some(NameChange::Deleted),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
