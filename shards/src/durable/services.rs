//! Applies changes of services and persistent instances (`naming.md` 3.3, 11).
//!
//! Conflicts between ephemeral and persistent instances are checked twice: the owner core checks
//! against ephemeral instances before it proposes the command, and this module checks against the
//! replicated state. A service's table is copied once per batch, not once per command, so a batch
//! that registers a thousand instances of one service costs one copy.

mod drains;
#[cfg(any(test, feature = "sim"))]
pub(super) mod examples;
mod maintenance;
mod record;

pub(super) use record::to_cluster;

use crate::codec::{DecodeError, Reader};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::naming::{
    ClusterDraft, EditMode, EncodedInstance, HealthChanges, InstanceRef, InstanceRefs,
    NamingChange, OverrideEdit, ServiceRef, ServiceSettingsDraft,
};
use crate::durable::{Table, footprint};
use crate::key::{SLOTS, ServiceKey};
use crate::naming::host::Host;
use crate::naming::replicated::{Cluster, Entry, ExplicitSettings, Override, PersistentInstance};
use crate::naming::services::{NO_SELECTOR, ServiceSettings};
use crate::naming::shared::ServiceSlot;
use crate::naming::{replicated, shared};
use nacre_proto::code::Code;
use nacre_proto::open_api::parse_json_object;
use nacre_proto::text::Pairs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum persistent instances in the cluster (about 500 bytes each); more are rejected with 503.
/// All limits in this file affect the result of Raft commands, so must be equal on all nodes.
pub const INSTANCES_MAX: usize = 1_048_576;

/// Maximum persistent instances per service. Each batch that changes the service copies its table,
/// which takes a millisecond at this size.
pub const INSTANCES_PER_SERVICE_MAX: usize = 131_072;

/// Maximum explicitly created or configured services, whose metadata comes from clients. The
/// cleaner removes unused ones.
pub const EXPLICIT_SERVICES_MAX: usize = 262_144;

pub const CLUSTERS_PER_SERVICE_MAX: usize = 1_024;

pub const OVERRIDES_MAX: usize = 262_144;

pub const OVERRIDES_PER_SERVICE_MAX: usize = 65_536;

/// Maximum metadata keys per instance override. A single change is limited to a few thousand
/// characters, but the keys of successive changes accumulate.
pub const OVERRIDE_KEYS_MAX: usize = 1_024;

/// The mutable state of services and persistent instances, owned by the core that runs Raft.
#[derive(Debug)]
pub(super) struct DurableServices {
    slots: Box<[Vec<Arc<Entry>>]>,
    /// Services changed since the last [`DurableServices::swap_tables`].
    drafts: BTreeMap<ServiceKey, ServiceDraft>,
    unpublished_slots: BTreeSet<u32>,
    /// Table slots whose changes were published, and whose owner cores must still be notified.
    changed_slots: BTreeSet<u32>,
    instances: usize,
    explicit_count: usize,
    overrides: usize,
    maintenance: maintenance::MaintenanceState,
}

impl Default for DurableServices {
    fn default() -> Self {
        Self {
            slots: (0..SLOTS).map(|_| Vec::new()).collect(),
            drafts: BTreeMap::new(),
            unpublished_slots: BTreeSet::new(),
            changed_slots: BTreeSet::new(),
            instances: 0,
            explicit_count: 0,
            overrides: 0,
            maintenance: Default::default(),
        }
    }
}

#[derive(Debug, Default)]
struct ServiceDraft {
    explicit: Option<Arc<ExplicitSettings>>,
    instances: Vec<Arc<PersistentInstance>>,
    overrides: Vec<Arc<Override>>,
}

impl ServiceDraft {
    fn from_entry(entry: &Entry) -> Self {
        Self {
            explicit: entry.explicit.clone(),
            instances: entry.instances.to_vec(),
            overrides: entry.overrides.to_vec(),
        }
    }

    fn into_entry(self, key: ServiceKey) -> Entry {
        Entry {
            key,
            explicit: self.explicit,
            instances: self.instances.into(),
            overrides: self.overrides.into(),
        }
    }

    fn find_instance(&self, ip: &str, port: i32) -> Option<usize> {
        replicated::find_instance(&self.instances, ip, port).ok()
    }

    /// The service's explicit settings, or defaults: ephemeral unless it has persistent instances.
    fn settings_or_default(&self) -> ExplicitSettings {
        match &self.explicit {
            Some(explicit) => (**explicit).clone(),
            None => ExplicitSettings {
                revision: 0,
                ephemeral: self.instances.is_empty(),
                settings: ServiceSettings {
                    protect_threshold: 0.0,
                    metadata: "{}".into(),
                    selector: NO_SELECTOR.into(),
                },
                clusters: [].into(),
            },
        }
    }
}

impl DurableServices {
    fn draft_mut(&mut self, key: &ServiceKey) -> &mut ServiceDraft {
        if !self.drafts.contains_key(key) {
            let slot = &self.slots[key.slot() as usize];
            let existing =
                shared::find_entry(slot, key).map(|at| ServiceDraft::from_entry(&slot[at]));
            self.drafts.insert(key.clone(), existing.unwrap_or_default());
        }
        self.drafts.get_mut(key).expect("inserted above")
    }

    pub fn take_changed_slots(&mut self) -> Arc<[u32]> {
        std::mem::take(&mut self.changed_slots).into_iter().collect()
    }

    fn load_instance(&mut self, key: &[u8], value: &[u8]) -> Result<(), DecodeError> {
        let (service, instance) = record::read_instance(key, value)?;
        let draft = self.draft_mut(&service);
        match replicated::find_instance(&draft.instances, instance.host.ip(), instance.host.port())
        {
            Ok(_) => return Err("a duplicate instance"),
            Err(at) => draft.instances.insert(at, Arc::new(instance)),
        }
        self.instances += 1;
        Ok(())
    }

    fn load_metadata(&mut self, key: &[u8], value: &[u8]) -> Result<(), DecodeError> {
        match record::read_metadata(key, value)? {
            record::MetadataRecord::Host(ip, rules) => self.maintenance.set_rules(&ip, rules),
            record::MetadataRecord::Service(service, explicit) => {
                let draft = self.draft_mut(&service);
                if draft.explicit.replace(Arc::new(explicit)).is_some() {
                    return Err("a duplicate service");
                }
                self.explicit_count += 1;
            }
            record::MetadataRecord::Instance(service, instance_override) => {
                let draft = self.draft_mut(&service);
                let Override { ip, port, cluster, .. } = &instance_override;
                match replicated::find_override(&draft.overrides, ip, *port, cluster) {
                    Ok(_) => return Err("a duplicate override"),
                    Err(at) => draft.overrides.insert(at, Arc::new(instance_override)),
                }
                self.overrides += 1;
            }
        }
        Ok(())
    }
}

fn over_limit_reply(text: String) -> CommandReply {
    CommandReply::rejected(Code::OverThreshold, text)
}

fn too_many_overrides_reply() -> CommandReply {
    over_limit_reply(format!(
        "the limit of instance overrides is reached: {OVERRIDES_MAX} in total, \
         {OVERRIDES_PER_SERVICE_MAX} per service"
    ))
}

impl ResourceKind for DurableServices {
    const TABLES: &[Table] = &[Table::Instance, Table::Metadata];
    const OPCODES: &[u8] = &[opcode::NAMING];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::Naming(change) = command else { return kind::unhandled_reply() };
        match *change {
            NamingChange::Register { service, instance } => self.register(service, instance, cx),
            NamingChange::Deregister { service, ip, port } => {
                self.deregister(service, ip, port, cx);
                cx.done_reply()
            }
            NamingChange::SetHealth { changes } => {
                self.set_health(changes, cx);
                cx.done_reply()
            }
            NamingChange::Create { service, if_revision, ephemeral, settings } => {
                self.create_service(service, if_revision, ephemeral, &settings, cx)
            }
            NamingChange::Update { service, settings } => {
                self.update_service(service, &settings, cx)
            }
            NamingChange::Remove { service, if_revision } => {
                self.remove_service(service, if_revision, cx)
            }
            NamingChange::SetCluster { service, cluster } => {
                self.set_cluster_settings(service, &cluster, cx)
            }
            NamingChange::Drain { body } => self.apply_drain(body, cx),
            NamingChange::Maintenance { body } => self.maintenance.apply(body, cx),
            NamingChange::Edit { service, edit, instances } if edit.mode == EditMode::Reset => {
                self.reset_fields(&service.key(), &edit, instances, cx)
            }
            NamingChange::Edit { service, edit, instances } => {
                self.edit_instance_overrides(service, &edit, instances, cx)
            }
            NamingChange::RemoveOverrides { service, instances } => {
                self.remove_overrides(service, instances, cx);
                cx.done_reply()
            }
        }
    }

    fn load(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        match table {
            Table::Instance => self.load_instance(key, value),
            _ => self.load_metadata(key, value),
        }
    }

    fn clear(&mut self) {
        for (slot, entries) in self.slots.iter_mut().enumerate() {
            if !entries.is_empty() {
                *entries = Vec::new();
                self.unpublished_slots.insert(slot as u32);
            }
        }
        self.drafts.clear();
        self.maintenance.clear();
        (self.instances, self.explicit_count, self.overrides) = (0, 0, 0);
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if let Some(table) = self.maintenance.take_changed() {
            cx.tables.services().store_maintenance(table, cx.revision);
            self.changed_slots.extend(0..SLOTS);
        }

        for (key, draft) in std::mem::take(&mut self.drafts) {
            let slot = key.slot();
            let entries = &mut self.slots[slot as usize];
            let entry = draft.into_entry(key);
            let found = shared::find_entry(entries, &entry.key);
            let old = found.map(|at| footprint::estimate_service(&entries[at])).unwrap_or_default();
            cx.ledger.add(entry.key.namespace(), footprint::estimate_service(&entry) - old);
            match (found, entry.is_empty()) {
                (Ok(at), true) => _ = entries.remove(at),
                (Ok(at), false) if *entries[at] == entry => continue,
                (Ok(at), false) => entries[at] = Arc::new(entry),
                (Err(_), true) => continue,
                (Err(at), false) => entries.insert(at, Arc::new(entry)),
            }
            self.unpublished_slots.insert(slot);
        }
        if self.unpublished_slots.is_empty() {
            return;
        }
        let table = |slot: &u32| {
            let entries = self.slots[*slot as usize].clone().into_boxed_slice();
            (*slot, ServiceSlot { entries })
        };
        cx.tables.services().store_slots(self.unpublished_slots.iter().map(table), cx.revision);
        self.changed_slots.append(&mut self.unpublished_slots);
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<bytes::Bytes> {
        examples::example_commands()
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        let entry = tables.services().get(&examples::SERVICE.key());
        format!("{:?}", (entry, tables.services().maintenance(), self.counts()))
    }
}

impl DurableServices {
    fn register(
        &mut self,
        service: ServiceRef<'_>,
        instance: EncodedInstance<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let host = match Host::decode(&mut Reader::new(instance.0)) {
            Ok(host) => host,
            Err(reason) => return CommandReply::rejected(Code::InvalidParam, reason),
        };
        let key = service.key();
        // SDKs do not repeat a persistent registration when they reconnect.
        if host.enabled() && !host.is_from_kubernetes() {
            self.end_drain(&key, &host, cx);
        }

        let instances = self.instances;
        let draft = self.draft_mut(&key);
        if draft.explicit.as_ref().is_some_and(|explicit| explicit.ephemeral) {
            let text = format!(
                "Current service {} is ephemeral service, can't register persistent instance.",
                key.grouped()
            );
            return CommandReply::rejected(Code::InvalidParam, text);
        }
        let at = replicated::find_instance(&draft.instances, host.ip(), host.port());
        match at {
            Ok(at) if draft.instances[at].host == host => {
                draft.instances[at].renewal.set(cx.index);
                return cx.done_reply();
            }
            Ok(_) => {}
            Err(_) if draft.instances.len() >= INSTANCES_PER_SERVICE_MAX => {
                let max = INSTANCES_PER_SERVICE_MAX;
                return over_limit_reply(format!(
                    "a service has at most {max} persistent instances"
                ));
            }
            Err(_) if instances >= INSTANCES_MAX => {
                return over_limit_reply(format!(
                    "the limit of {INSTANCES_MAX} persistent instances is reached"
                ));
            }
            Err(_) => {}
        }
        cx.revision += 1;
        let stored = Arc::new(PersistentInstance::new(cx.revision, host));
        cx.records.push(record::instance_record(&key, &stored));
        match at {
            Ok(at) => draft.instances[at] = stored,
            Err(at) => {
                draft.instances.insert(at, stored);
                self.instances += 1;
            }
        }
        cx.done_reply()
    }

    /// Removes a persistent instance by address, in any cluster. Does nothing if it does not exist.
    fn deregister(&mut self, service: ServiceRef<'_>, ip: &str, port: i32, cx: &mut ApplyContext) {
        let key = service.key();
        let draft = self.draft_mut(&key);
        let Some(at) = draft.find_instance(ip, port) else { return };
        let removed = draft.instances.remove(at);
        self.instances -= 1;
        cx.revision += 1;
        cx.records.push(record::instance_deletion_record(&key, ip, port));
        self.end_drain(&key, &removed.host, cx);
    }

    /// Applies health check results, except for instances that re-registered since the check.
    fn set_health(&mut self, changes: HealthChanges<'_>, cx: &mut ApplyContext) {
        let mut has_changed = false;
        for change in changes.iter() {
            let key = change.service.key();
            let draft = self.draft_mut(&key);
            let Some(at) = draft.find_instance(change.ip, change.port) else { continue };
            let stored = &draft.instances[at];
            if stored.revision != change.revision || stored.host.healthy() == change.healthy {
                continue;
            }
            let mut stored = (**stored).clone();
            stored.host.set_healthy(change.healthy);
            cx.records.push(record::instance_record(&key, &stored));
            draft.instances[at] = Arc::new(stored);
            has_changed = true;
        }
        cx.revision += u64::from(has_changed);
    }

    fn create_service(
        &mut self,
        service: ServiceRef<'_>,
        if_revision: u64,
        ephemeral: bool,
        new: &ServiceSettingsDraft<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let key = service.key();
        let draft = self.draft_mut(&key);
        let current = draft.explicit.as_ref().map_or(0, |explicit| explicit.revision);
        if current != if_revision || !draft.instances.is_empty() {
            let text = format!("specified service already exists, serviceName: {}", key.grouped());
            return CommandReply::rejected(Code::ServiceAlreadyExist, text);
        }
        let explicit =
            ExplicitSettings { ephemeral, clusters: [].into(), ..draft.settings_or_default() };
        self.put_settings(&key, ExplicitSettings { settings: to_settings(new), ..explicit }, cx)
    }

    fn update_service(
        &mut self,
        service: ServiceRef<'_>,
        new: &ServiceSettingsDraft<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let key = service.key();
        let explicit = self.draft_mut(&key).settings_or_default();
        self.put_settings(&key, ExplicitSettings { settings: to_settings(new), ..explicit }, cx)
    }

    fn set_cluster_settings(
        &mut self,
        service: ServiceRef<'_>,
        cluster: &ClusterDraft<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let key = service.key();
        let explicit = self.draft_mut(&key).settings_or_default();
        let mut clusters = explicit.clusters.to_vec();
        let new = Arc::new(to_cluster(cluster));
        let find = |other: &Arc<Cluster>| (*other.name).cmp(cluster.name);
        match clusters.binary_search_by(find) {
            Ok(at) => clusters[at] = new,
            Err(_) if clusters.len() >= CLUSTERS_PER_SERVICE_MAX => {
                let max = CLUSTERS_PER_SERVICE_MAX;
                return over_limit_reply(format!(
                    "a service has at most {max} clusters with settings"
                ));
            }
            Err(at) => clusters.insert(at, new),
        }
        self.put_settings(&key, ExplicitSettings { clusters: clusters.into(), ..explicit }, cx)
    }

    fn put_settings(
        &mut self,
        key: &ServiceKey,
        explicit: ExplicitSettings,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let total = self.explicit_count;
        let draft = self.draft_mut(key);
        let is_new = draft.explicit.is_none();
        if is_new && total >= EXPLICIT_SERVICES_MAX {
            return over_limit_reply(format!(
                "the limit of {EXPLICIT_SERVICES_MAX} services with settings is reached"
            ));
        }
        cx.revision += 1;
        let explicit = ExplicitSettings { revision: cx.revision, ..explicit };
        cx.records.push(record::service_record(key, &explicit));
        draft.explicit = Some(Arc::new(explicit));
        self.explicit_count += usize::from(is_new);
        cx.done_reply()
    }

    /// Removes a service's explicit settings. Succeeds if the service does not exist.
    fn remove_service(
        &mut self,
        service: ServiceRef<'_>,
        if_revision: u64,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let key = service.key();
        let draft = self.draft_mut(&key);
        if !draft.instances.is_empty() {
            let text = format!(
                "Service {} is not empty, can't be delete. Please unregister instance first",
                key.grouped()
            );
            return CommandReply::rejected(Code::ServiceDeleteFailure, text);
        }
        let Some(current) = &draft.explicit else { return cx.done_reply() };
        if current.revision != if_revision {
            let text = format!("Service {} was modified concurrently", key.grouped());
            return CommandReply::rejected(Code::ServiceDeleteFailure, text);
        }
        draft.explicit = None;
        self.explicit_count -= 1;
        cx.revision += 1;
        cx.records.push(record::service_deletion_record(&key));
        cx.done_reply()
    }

    fn edit_instance_overrides(
        &mut self,
        service: ServiceRef<'_>,
        edit: &OverrideEdit<'_>,
        instances: InstanceRefs<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let metadata = match edit.metadata.map(parse_json_object) {
            Some(None) => {
                let reason = "metadata is not a JSON object of strings";
                return CommandReply::rejected(Code::InvalidParam, reason);
            }
            parsed => parsed.flatten(),
        };
        let key = service.key();
        let (revision, total) = (cx.revision + 1, self.overrides);
        let draft = self.draft_mut(&key);
        let find = |draft: &ServiceDraft, instance: &InstanceRef<'_>| {
            replicated::find_override(
                &draft.overrides,
                instance.ip,
                instance.port,
                instance.cluster,
            )
        };
        let mut all = Vec::new();
        let mut new = 0;
        for instance in instances.iter() {
            let before = find(draft, &instance).ok().map(|at| &*draft.overrides[at]);
            new += usize::from(before.is_none());
            all.push((instance, with_edit(before, &instance, edit, metadata.as_ref(), revision)));
        }
        if all.iter().any(|(_, edited)| edited.metadata.len() > OVERRIDE_KEYS_MAX) {
            let max = OVERRIDE_KEYS_MAX;
            return over_limit_reply(format!("an override has at most {max} metadata keys"));
        }
        let old_count = draft.overrides.len();
        if new > 0 && (total + new > OVERRIDES_MAX || old_count + new > OVERRIDES_PER_SERVICE_MAX) {
            return too_many_overrides_reply();
        }
        for (instance, edited) in all {
            cx.records.push(record::override_record(&key, &edited));
            match find(draft, &instance) {
                Ok(at) => draft.overrides[at] = Arc::new(edited),
                Err(at) => draft.overrides.insert(at, Arc::new(edited)),
            }
            cx.revision = revision;
        }
        let new_count = draft.overrides.len();
        self.overrides = total + new_count - old_count;
        cx.done_reply()
    }

    /// Creates, changes or removes an override at `cx.revision`. The caller checks the limits.
    fn update_override(
        &mut self,
        key: &ServiceKey,
        (ip, port, cluster): (&str, i32, &str),
        cx: &mut ApplyContext,
        update: impl FnOnce(&mut Override),
    ) {
        let overrides = &mut self.draft_mut(key).overrides;
        let found = replicated::find_override(overrides, ip, port, cluster);
        let empty = Override { ip: ip.into(), port, cluster: cluster.into(), ..Default::default() };
        let old = found.map_or(&empty, |at| &*overrides[at]);

        let mut new = old.clone();
        update(&mut new);
        if new == *old {
            return;
        }
        new.revision = cx.revision;

        let is_kept = new.has_values() || new.drain.is_some();
        cx.records.push(match is_kept {
            true => record::override_record(key, &new),
            false => record::override_deletion_record(key, &new),
        });
        let replaced = found.map_or_else(|at| at..at, |at| at..at + 1);
        let removed = overrides.splice(replaced, is_kept.then(|| Arc::new(new))).count();
        self.overrides = self.overrides + usize::from(is_kept) - removed;
    }

    fn reset_fields(
        &mut self,
        key: &ServiceKey,
        fields: &OverrideEdit<'_>,
        instances: InstanceRefs<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        let reset = |it: &mut Override| {
            it.weight.take_if(|_| fields.weight_bits.is_some());
            it.metadata.0.retain(|_| fields.metadata.is_none());
            if fields.enabled.is_some_and(|enabled| !enabled || it.enabled == Some(true)) {
                // `nacre bridge` can copy `enabled` to Nacos only as a value beside the weight.
                it.yields_to_client = fields.enabled == Some(true) && it.weight.is_some();
                it.enabled = it.yields_to_client.then_some(true);
            }
        };

        cx.revision += 1;
        for InstanceRef { ip, port, cluster, .. } in instances.iter() {
            self.update_override(key, (ip, port, cluster), cx, reset);
        }
        cx.done_reply()
    }

    fn remove_overrides(
        &mut self,
        service: ServiceRef<'_>,
        instances: InstanceRefs<'_>,
        cx: &mut ApplyContext,
    ) {
        let key = service.key();
        let mut has_changed = false;
        for InstanceRef { ip, port, cluster, revision: if_revision } in instances.iter() {
            let draft = self.draft_mut(&key);
            let Ok(at) = replicated::find_override(&draft.overrides, ip, port, cluster) else {
                continue;
            };
            if draft.overrides[at].revision != if_revision {
                continue;
            }
            let removed = draft.overrides.remove(at);
            self.overrides -= 1;
            cx.records.push(record::override_deletion_record(&key, &removed));
            has_changed = true;
        }
        cx.revision += u64::from(has_changed);
    }

    #[cfg(any(test, feature = "sim"))]
    pub fn counts(&self) -> (usize, usize, usize) {
        (self.instances, self.explicit_count, self.overrides)
    }
}

fn to_settings(draft: &ServiceSettingsDraft<'_>) -> ServiceSettings {
    ServiceSettings {
        protect_threshold: f32::from_bits(draft.protect_threshold_bits),
        metadata: draft.metadata.into(),
        selector: draft.selector.into(),
    }
}

pub(super) fn with_edit(
    before: Option<&Override>,
    instance: &InstanceRef<'_>,
    edit: &OverrideEdit<'_>,
    metadata: Option<&Pairs<'_>>,
    revision: u64,
) -> Override {
    let old = before.filter(|_| edit.mode != EditMode::Replace);
    let mut pairs = old.map(|old| old.metadata.clone()).unwrap_or_default();
    if let Some(input) = metadata {
        let input = input.clone().into_owned();
        match edit.mode {
            EditMode::Replace | EditMode::Patch => pairs = input,
            EditMode::Merge => input
                .0
                .iter()
                .for_each(|(key, value)| replicated::upsert_pair(&mut pairs, key, value)),
            EditMode::Reset => pairs.0.clear(),
            EditMode::RemoveKeys => pairs.0.retain(|(key, _)| input.get(key).is_none()),
        }
    }
    Override {
        ip: instance.ip.into(),
        port: instance.port,
        cluster: instance.cluster.into(),
        revision,
        weight: edit.weight_bits.map(f64::from_bits).or(old.and_then(|old| old.weight)),
        enabled: edit.enabled.or(old.and_then(|old| old.enabled)),
        metadata: pairs,
        yields_to_client: edit.enabled.is_none() && old.is_some_and(|old| old.yields_to_client),
        drain: before.and_then(|before| before.drain.clone()),
    }
}

#[cfg(test)]
mod tests;
