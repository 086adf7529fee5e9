//! The config tables that every core reads without a message to another core.
//!
//! There is one immutable table per slot. The only writer, the Raft core, changes its own copy and
//! then swaps the changed slots in. Readers use `arc-swap`, so they take no lock and no reference
//! count. Apart from the message queues, this is the one exception to "cores share nothing".
//!
//! Internal configs have their own slots and name index, so ordinary lookups never find them.

pub mod linked;

use crate::auth;
use crate::budget::Budget;
use crate::config::capacity::Capacities;
use crate::config::change::table::ChangeTable;
use crate::config::class::is_internal_group;
use crate::config::entry::Entry;
use crate::config::function_mode::{ClusterFunctionModes, FunctionMode};
use crate::config::local::LocalState;
use crate::config::names::NameIndex;
use crate::config::sharing::SharingTable;
use crate::key::{ConfigKey, ConfigName, SLOTS, slot_of_hash};
use crate::naming::networks::NetworkRules;
use crate::naming::shared::ServiceTables;
use crate::naming::switches;
use crate::retention::{Retention, RetentionSetting};
use arc_swap::{ArcSwap, Guard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// Number of slots for internal configs; they follow the regular slots.
const INTERNAL_SLOTS: u32 = 256;
const ALL_SLOTS: u32 = SLOTS + INTERNAL_SLOTS;

fn slot_number(name: ConfigName<'_>, hash: u64) -> u32 {
    let slot = slot_of_hash(hash);
    if is_internal_group(name.group) { SLOTS + slot % INTERNAL_SLOTS } else { slot }
}

/// The configs of one slot, sorted by hash, then name.
#[derive(Debug, Default, Clone)]
pub struct Slot<E = Box<[Arc<Entry>]>, H = Box<[u64]>> {
    entries: E,
    /// The name hash of each entry, so that a lookup reads one or two cache lines and one entry.
    /// Comparing names instead took a fifth of the startup time with 64,000 configs.
    hashes: H,
}

impl<E: AsRef<[Arc<Entry>]>, H: AsRef<[u64]>> Slot<E, H> {
    /// Looks up a config in this slot, which has about twenty entries if there are 100,000 configs.
    pub fn get(&self, name: ConfigName<'_>) -> Option<&Arc<Entry>> {
        self.find(name.hash(), name).ok().map(|at| &self.entries()[at])
    }

    pub fn entries(&self) -> &[Arc<Entry>] {
        self.entries.as_ref()
    }

    /// Binary search: returns the index of `name`, or `Err` with the index at which to insert it.
    fn find(&self, hash: u64, name: ConfigName<'_>) -> Result<usize, usize> {
        let hashes = self.hashes.as_ref();
        let from = hashes.partition_point(|other| *other < hash);
        // Clients can craft names with equal hashes, so search the collisions by bisection too.
        let same = hashes[from..].partition_point(|other| *other == hash);
        let found =
            self.entries()[from..from + same].binary_search_by(|entry| entry.key.name().cmp(&name));
        found.map(|at| from + at).map_err(|at| from + at)
    }
}

/// The replicated state that all cores read. [`Tables::local`] leads to what only this node has.
#[derive(Debug)]
pub struct Tables {
    slots: Box<[ArcSwap<Slot>]>,
    names: ArcSwap<NameIndex>,
    internal_names: ArcSwap<NameIndex>,
    ready: AtomicBool,
    configs: AtomicUsize,
    entries: AtomicUsize,
    lock_counter: AtomicU64,
    capacities: ArcSwap<Capacities>,
    changes: ArcSwap<ChangeTable>,
    networks: ArcSwap<NetworkRules>,
    budget: Arc<Budget>,
    identities: auth::SharedIdentities,
    switches: switches::SharedSwitches,
    services: ServiceTables,
    sharing: SharingTable,
    modules: ClusterFunctionModes,
    retention: Retention,
    local: LocalState,
}

impl Default for Tables {
    fn default() -> Self {
        Self::new(Arc::default())
    }
}

impl Tables {
    pub fn new(budget: Arc<Budget>) -> Self {
        let empty = Arc::new(Slot::default());
        Self {
            slots: (0..ALL_SLOTS).map(|_| ArcSwap::new(empty.clone())).collect(),
            names: ArcSwap::default(),
            internal_names: ArcSwap::default(),
            ready: AtomicBool::new(false),
            configs: AtomicUsize::new(0),
            entries: AtomicUsize::new(0),
            lock_counter: AtomicU64::new(0),
            capacities: ArcSwap::default(),
            changes: ArcSwap::default(),
            networks: ArcSwap::default(),
            budget,
            identities: auth::SharedIdentities::default(),
            switches: switches::SharedSwitches::default(),
            services: ServiceTables::default(),
            sharing: SharingTable::default(),
            modules: ClusterFunctionModes::default(),
            retention: Retention::default(),
            local: LocalState::default(),
        }
    }

    pub fn local(&self) -> &LocalState {
        &self.local
    }

    pub fn with_function_mode(self, mode: FunctionMode) -> Self {
        Self { modules: ClusterFunctionModes::new(mode), ..self }
    }

    #[must_use]
    pub fn with_retention(self, retention: Retention) -> Self {
        Self { retention, ..self }
    }

    /// Sets the namespaces whose access is decided by the external authorization service.
    #[must_use]
    pub fn with_controlled_namespaces(self, namespaces: &[String]) -> Self {
        Self { sharing: SharingTable::new(namespaces), ..self }
    }

    pub fn modules(&self) -> &ClusterFunctionModes {
        &self.modules
    }

    /// The members' values of the settings that delete replicated data.
    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    /// The memory limit that bounds what is kept for going back: the highest among the members.
    pub fn retention_memory_bytes(&self) -> u64 {
        self.retention.most_generous(RetentionSetting::MemoryBytes, self.budget.limit())
    }

    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Number of configs, including those that only have gray variants.
    pub fn entry_count(&self) -> usize {
        self.entries.load(Ordering::Relaxed)
    }

    /// An upper bound on the fencing tokens of the distributed locks that this node has applied.
    pub fn lock_counter(&self) -> u64 {
        self.lock_counter.load(Ordering::Relaxed)
    }

    pub(crate) fn set_lock_counter(&self, counter: u64) {
        // Store only on a change: other fields in this cache line are read on every request.
        if self.lock_counter() != counter {
            self.lock_counter.store(counter, Ordering::Relaxed);
        }
    }

    pub fn capacities(&self) -> Arc<Capacities> {
        self.capacities.load_full()
    }

    pub(crate) fn set_capacities(&self, capacities: Capacities) {
        self.capacities.store(Arc::new(capacities));
    }

    /// Config change requests and approval policies. Drop the guard in this event-loop iteration.
    pub fn changes(&self) -> Guard<Arc<ChangeTable>> {
        self.changes.load()
    }

    pub(crate) fn set_changes(&self, changes: ChangeTable) {
        self.changes.store(Arc::new(changes));
    }

    /// The networks from which namespaces accept registrations.
    pub fn networks(&self) -> Guard<Arc<NetworkRules>> {
        self.networks.load()
    }

    pub(crate) fn set_networks(&self, rules: NetworkRules) {
        self.networks.store(Arc::new(rules));
    }

    /// Returns true once the log has been replayed. Until then config requests must not be served,
    /// because a client deletes its copy on "no such config".
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    /// The current table of one slot. Drop the guard within the same event-loop iteration.
    pub fn slot(&self, slot: u32) -> Guard<Arc<Slot>> {
        self.slots[slot as usize].load()
    }

    /// Looks up a config without following links; clients read with [`Tables::served_config`].
    /// Never returns an internal config.
    pub fn get(&self, name: ConfigName<'_>) -> Option<Arc<Entry>> {
        let hash = name.hash();
        let slot = self.slot(slot_of_hash(hash));
        slot.find(hash, name).ok().map(|at| slot.entries[at].clone())
    }

    /// Like [`Tables::get`], but also finds internal configs. Used by storage and the AI registry.
    pub fn get_any(&self, name: ConfigName<'_>) -> Option<Arc<Entry>> {
        let hash = name.hash();
        let slot = self.slot(slot_number(name, hash));
        slot.find(hash, name).ok().map(|at| slot.entries[at].clone())
    }

    pub(crate) fn internal_slots(&self) -> impl Iterator<Item = Arc<Slot>> {
        self.slots[SLOTS as usize..].iter().map(ArcSwap::load_full)
    }

    /// The sorted names of internal configs, which [`Tables::config_names`] omits.
    pub fn internal_names(&self) -> Arc<NameIndex> {
        self.internal_names.load_full()
    }

    /// The sorted names of the configs that have base (non-gray) content. The index is swapped
    /// separately from the slots, so it may briefly disagree with them.
    pub fn config_names(&self) -> Arc<NameIndex> {
        self.names.load_full()
    }

    pub fn config_count(&self) -> usize {
        self.configs.load(Ordering::Relaxed)
    }

    pub fn identities(&self) -> &auth::SharedIdentities {
        &self.identities
    }

    /// The runtime switches that operators set: replicated values plus this node's local overrides.
    pub fn switches(&self) -> &switches::SharedSwitches {
        &self.switches
    }

    pub fn services(&self) -> &ServiceTables {
        &self.services
    }

    pub fn sharing(&self) -> &SharingTable {
        &self.sharing
    }

    /// Marks the tables as complete: the checkpoint was loaded and the log after it replayed.
    pub fn set_ready(&self) {
        self.ready.store(true, Ordering::Release);
    }

    pub(crate) fn set_config_count(&self, configs: usize) {
        self.configs.store(configs, Ordering::Relaxed);
    }
}

type WorkingSlot = Slot<Vec<Arc<Entry>>, Vec<u64>>;

/// The writer's copy of the tables, on the Raft core.
#[derive(Debug)]
pub struct TablesWriter {
    slots: Box<[WorkingSlot]>,
    dirty_slots: Vec<u32>,
    is_dirty: Box<[bool]>,
    len: usize,
    names: NamesWriter,
    internal_names: NamesWriter,
}

#[derive(Debug, Default)]
struct NamesWriter {
    names: NameIndex,
    /// Non-gray config names added (`true`) or removed since the last [`NamesWriter::flush_to`].
    changes: Vec<(ConfigKey, bool)>,
}

impl NamesWriter {
    fn flush_to(&mut self, published: &ArcSwap<NameIndex>) {
        // Compare the lengths too, because `clear` removes names without recording `changes`.
        if self.changes.is_empty() && published.load().len() == self.names.len() {
            return;
        }
        self.names.apply_changes(std::mem::take(&mut self.changes));
        published.store(Arc::new(self.names.clone()));
    }
}

impl Default for TablesWriter {
    fn default() -> Self {
        Self {
            slots: (0..ALL_SLOTS).map(|_| WorkingSlot::default()).collect(),
            dirty_slots: Vec::new(),
            is_dirty: vec![false; ALL_SLOTS as usize].into(),
            len: 0,
            names: NamesWriter::default(),
            internal_names: NamesWriter::default(),
        }
    }
}

impl TablesWriter {
    pub fn get(&self, name: ConfigName<'_>) -> Option<&Arc<Entry>> {
        let hash = name.hash();
        let slot = &self.slots[slot_number(name, hash) as usize];
        slot.find(hash, name).ok().map(|at| &slot.entries[at])
    }

    pub fn insert(&mut self, entry: Arc<Entry>) {
        let name = entry.key.name();
        let hash = name.hash();
        let number = slot_number(name, hash);
        let slot = &mut self.slots[number as usize];
        let (key, is_formal) = (entry.key.clone(), entry.formal.is_some());
        let was_formal = match slot.find(hash, name) {
            Ok(at) => std::mem::replace(&mut slot.entries[at], entry).formal.is_some(),
            Err(at) => {
                self.len += 1;
                slot.entries.insert(at, entry);
                slot.hashes.insert(at, hash);
                false
            }
        };
        if is_formal != was_formal {
            self.record_name_change(key, is_formal);
        }
        self.mark_dirty(number);
    }

    pub fn remove(&mut self, name: ConfigName<'_>) {
        let hash = name.hash();
        let number = slot_number(name, hash);
        let slot = &mut self.slots[number as usize];
        if let Ok(at) = slot.find(hash, name) {
            let entry = slot.entries.remove(at);
            slot.hashes.remove(at);
            if entry.formal.is_some() {
                self.record_name_change(entry.key.clone(), false);
            }
            self.len -= 1;
            self.mark_dirty(number);
        }
    }

    /// Removes all configs. Readers keep the old state until the next [`TablesWriter::flush_to`].
    pub fn clear(&mut self) {
        for slot in 0..ALL_SLOTS {
            if !self.slots[slot as usize].entries.is_empty() {
                self.slots[slot as usize] = WorkingSlot::default();
                self.mark_dirty(slot);
            }
        }
        (self.names, self.internal_names) = Default::default();
        self.len = 0;
    }

    /// Number of configs, including those with gray variants only.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.slots.iter().flat_map(|slot| &slot.entries)
    }

    /// Makes the changed slots visible to readers.
    pub fn flush_to(&mut self, tables: &Tables) {
        self.names.flush_to(&tables.names);
        self.internal_names.flush_to(&tables.internal_names);
        tables.entries.store(self.len, Ordering::Relaxed);
        for slot in self.dirty_slots.drain(..) {
            self.is_dirty[slot as usize] = false;
            let WorkingSlot { entries, hashes } = self.slots[slot as usize].clone();
            let snapshot = Slot { entries: entries.into_boxed_slice(), hashes: hashes.into() };
            tables.slots[slot as usize].store(Arc::new(snapshot));
        }
    }

    fn record_name_change(&mut self, key: ConfigKey, is_formal: bool) {
        let is_internal = is_internal_group(key.name().group);
        let names = if is_internal { &mut self.internal_names } else { &mut self.names };
        names.changes.push((key, is_formal));
    }

    fn mark_dirty(&mut self, slot: u32) {
        if !std::mem::replace(&mut self.is_dirty[slot as usize], true) {
            self.dirty_slots.push(slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::details::Details;
    use crate::config::entry::{Variant, VariantParams};
    use crate::config::md5::Md5;
    use crate::key::ConfigKey;

    fn test_entry(data_id: &str, id: u64) -> Arc<Entry> {
        let key = ConfigKey::from_valid(config_name(data_id));
        let (md5, details) = (Md5::digest(""), Details::default());
        let draft = VariantParams { content: "", md5, id, created_ms: 0, modified_ms: 0, details };
        Arc::new(Entry { key, formal: Some(Variant::new(&draft, None)), grays: [].into() })
    }

    fn formal_variant_id(entry: Option<Arc<Entry>>) -> Option<u64> {
        entry?.formal.as_ref().map(|formal| formal.id)
    }

    fn config_name(data_id: &str) -> ConfigName<'_> {
        ConfigName { data_id, group: "g", namespace: "public" }
    }

    #[test]
    fn readers_see_changes_only_after_a_flush() {
        let tables = Tables::default();
        let mut working = TablesWriter::default();
        let names: Vec<_> = (0..5_000).map(|number| format!("d{number}")).collect();
        for name in &names {
            working.insert(test_entry(name, 1));
        }
        assert_eq!(tables.get(config_name("d7")), None);
        working.flush_to(&tables);
        assert!(names.iter().all(|data_id| tables.get(config_name(data_id)).is_some()));
        let old = tables.get(config_name("d7"));
        working.insert(test_entry("d7", 2));
        working.remove(config_name("d8"));
        working.remove(config_name("absent"));
        assert_eq!(formal_variant_id(tables.get(config_name("d7"))), Some(1));
        working.flush_to(&tables);
        assert_eq!(formal_variant_id(tables.get(config_name("d7"))), Some(2));
        assert_eq!((formal_variant_id(old), tables.get(config_name("d8"))), (Some(1), None));
        assert_eq!(working.len(), 4_999);
        assert_eq!(tables.config_names().len(), 4_999);
        working.clear();
        assert!(
            tables.get(config_name("d7")).is_some(),
            "readers keep the old state during a reload"
        );
        working.flush_to(&tables);
        assert_eq!((tables.get(config_name("d7")), working.iter().count()), (None, 0));
        assert!(tables.config_names().is_empty());
        working.insert(test_entry("d7", 3));
        working.insert(test_entry("d7", 4));
        working.flush_to(&tables);
        assert_eq!(tables.config_names().len(), 1);
        assert_eq!(tables.config_names().get(0), Some(ConfigKey::from_valid(config_name("d7"))));
    }
}
