//! Checks every command against the memory budget and the quotas before it is proposed.

use crate::budget::BudgetRejection;
use crate::budget::usage::Amount;
use crate::codec::Reader;
use crate::config::change::ChangeAction;
use crate::config::change::step::Step;
use crate::config::sharing::record::{self as sharing, Edit, EditRequest};
use crate::config::sharing::sites::SiteEdit;
use crate::config::table::Tables;
use crate::durable::answer::{CommandReply, CommitError};
use crate::durable::baseline;
use crate::durable::batch::{Batch, ItemOperation};
use crate::durable::capacity::{self, ConfigCounts};
use crate::durable::changes::request::{ChangeCommand, ChangeOperation};
use crate::durable::changes::{contents, store};
use crate::durable::command::{Command, Publish, Remove};
use crate::durable::drain::{DrainCommand, MaintenanceCommand};
use crate::durable::footprint::{self, OBJECT_BYTES};
use crate::durable::identity::change::IdentityChange;
use crate::durable::naming::{EditMode, InstanceRefs, NamingChange, OverrideEdit, ServiceRef};
use crate::durable::services;
use crate::key::{ConfigName, ServiceKey};
use crate::naming::host::Host;
use crate::naming::replicated::{self, Cluster};
use nacre_proto::json;
use nacre_proto::open_api::parse_json_object;
use std::collections::BTreeMap;

/// Number of copies of a command in memory while it is written: the log entry, its encoding and
/// buffer, the record, and the checkpoint pages, whose size is rounded up to a power of two.
const COMMAND_COPIES: u64 = 6;

/// Number of temporary copies of replaced content while it moves to the history.
const REPLACED_COPIES: u64 = 4;

/// Maximum temporary bytes that memory-freeing commands may together use beyond the budget.
const RELEASE_RESERVE_BYTES: u64 = 4 << 20;

/// Tracks the memory and quota reserved by this node's admitted commands that are still in flight.
#[derive(Debug, Default)]
pub struct AdmissionControl {
    by_namespace: BTreeMap<Box<str>, Amount>,
    total: Amount,
    temporary_bytes: u64,
}

/// The memory and quota that an admitted command holds until
/// [`AdmissionControl::release_reservation`].
#[derive(Debug, Default)]
pub struct Reservation {
    namespace: Box<str>,
    growth: Amount,
    temporary_bytes: u64,
}

enum UsageImpact<'a> {
    /// The command changes a namespace's usage, and moves `replaced_bytes` to the history.
    Namespace { namespace: &'a str, growth: Amount, replaced_bytes: usize },
    /// The command adds state outside of any namespace.
    Global,
    /// The command is small and needed to operate or repair the node, so it is always admitted.
    Essential,
}

impl AdmissionControl {
    /// Checks a command and reserves the memory and quota that it needs. If the command must not be
    /// proposed, the error is the result to return to its client.
    pub fn admit(
        &mut self,
        tables: &Tables,
        encoded: &[u8],
    ) -> Result<Reservation, Result<CommandReply, CommitError>> {
        // Admit an undecodable command; the state machine will reject it.
        let Ok(command) = Command::decode(encoded) else { return Ok(Reservation::default()) };
        let budget = tables.budget();
        let reject = |rejection| Err(CommitError::Rejected(budget.count_rejection(rejection)));
        let pending_bytes = self.total.total_bytes() as u64;
        let mut temporary_bytes = encoded.len() as u64 * COMMAND_COPIES;
        let (namespace, growth) = match command_impact(tables, &command) {
            UsageImpact::Essential => return Ok(Reservation::default()),
            UsageImpact::Global => {
                let bytes = OBJECT_BYTES + encoded.len();
                budget.check_global_growth(pending_bytes + bytes as u64).map_err(reject)?;
                ("", Amount::stored(bytes))
            }
            UsageImpact::Namespace { namespace, growth, replaced_bytes } => {
                let pending = self.by_namespace.get(namespace).copied().unwrap_or_default();
                match &command {
                    Command::Publish(publish) => {
                        self.check_capacity(tables, publish, growth, pending).map_err(Ok)?;
                    }
                    // The tables may be stale, so MD5 conflicts are left for the store to report.
                    Command::Batch(batch) if check_base_md5s(tables, batch).is_ok() => {
                        let counts = self.config_counts(tables, namespace, pending);
                        let added = growth.configs as isize;
                        batch.check_capacity(&tables.capacities(), counts, added).map_err(Ok)?;
                    }
                    _ => {}
                }
                budget.check_growth(namespace, growth, (pending, pending_bytes)).map_err(reject)?;
                temporary_bytes += replaced_bytes as u64 * REPLACED_COPIES;
                (namespace, growth)
            }
        };
        let all_temporary = self.temporary_bytes + temporary_bytes;
        if !budget.can_apply_command(
            pending_bytes + growth.without_decreases().total_bytes() as u64 + all_temporary,
        ) {
            let is_release = growth.total_bytes() < 0 || matches!(command, Command::Remove(_));
            if !is_release {
                return Err(reject(BudgetRejection::Memory));
            }
            // Commands that free memory are always admitted, but large ones only one at a time.
            if self.temporary_bytes > 0 && all_temporary > RELEASE_RESERVE_BYTES {
                budget.count_rejection(BudgetRejection::Memory);
                return Err(Err(CommitError::Full));
            }
        }
        let reservation = Reservation {
            namespace: namespace.into(),
            growth: growth.without_decreases(),
            temporary_bytes,
        };
        self.temporary_bytes = all_temporary;
        self.add_pending(&reservation.namespace, reservation.growth);
        Ok(reservation)
    }

    /// Releases a reservation. Call it once the tables include the command's effect.
    pub fn release_reservation(&mut self, reservation: Reservation) {
        self.temporary_bytes -= reservation.temporary_bytes;
        self.add_pending(&reservation.namespace, -reservation.growth);
    }

    fn add_pending(&mut self, namespace: &str, change: Amount) {
        self.total = self.total + change;
        let pending = self.by_namespace.remove(namespace).unwrap_or_default() + change;
        if pending != Amount::default() {
            self.by_namespace.insert(namespace.into(), pending);
        }
    }

    /// Checks Nacos' capacity limits for gray releases and for configs without formal content. The
    /// state machine cannot enforce these limits, because old logs would then replay differently.
    fn check_capacity(
        &self,
        tables: &Tables,
        publish: &Publish<'_>,
        growth: Amount,
        pending: Amount,
    ) -> Result<(), CommandReply> {
        let is_new = growth.configs > 0;
        if publish.limits.quotas.is_none() || publish.gray.is_none() && !is_new {
            return Ok(());
        }
        let counts = is_new.then(|| self.config_counts(tables, publish.name.namespace, pending));
        capacity::check_quotas(&tables.capacities(), publish, counts)
    }

    /// Counts the configs that exist or have been admitted, including gray-only ones.
    fn config_counts(&self, tables: &Tables, namespace: &str, pending: Amount) -> ConfigCounts {
        ConfigCounts {
            total: tables.entry_count() + self.total.configs as usize,
            in_namespace: (tables.budget().usage().get(namespace) + pending).configs as usize,
        }
    }
}

/// Checks an encoded batch against the published tables without proposing it to Raft. Fails with
/// the rejection or commit error that a real proposal would produce, after other writes have
/// added `earlier` to the batch's namespace.
pub fn dry_run(
    tables: &Tables,
    encoded: &[u8],
    earlier: Amount,
) -> Result<(), Result<CommandReply, CommitError>> {
    let (command, mut control) = (Command::decode(encoded), AdmissionControl::default());
    if let Ok(Command::Batch(batch)) = &command {
        control.add_pending(batch.namespace, earlier);
    }
    control.admit(tables, encoded)?;

    let batch = match command {
        Ok(Command::Batch(batch)) => {
            batch
                .commands()
                .try_for_each(|write| tables.changes().check_write(&write))
                .map_err(Ok)?;
            Some(batch)
        }
        Ok(Command::Change(draft)) => contents::decode_batch(draft.batch),
        _ => None,
    };
    check_base_md5s(tables, &batch.ok_or_else(|| Ok(super::kind::unhandled_reply()))?).map_err(Ok)
}

fn check_base_md5s(tables: &Tables, batch: &Batch<'_>) -> Result<(), CommandReply> {
    batch.check_base_md5s(&|name: ConfigName<'_>| Some(tables.get(name)?.formal.as_ref()?.md5))
}

fn command_impact<'a>(tables: &Tables, command: &Command<'a>) -> UsageImpact<'a> {
    match command {
        Command::Publish(publish) => publish_impact(tables, publish),
        Command::Remove(remove) => remove_impact(tables, remove),
        Command::Batch(batch) => batch_impact(tables, batch),
        Command::Naming(change) => naming_impact(tables, change),
        Command::Change(change) => change_impact(tables, change),
        Command::Sharing { request } => match sharing::decode(request) {
            Ok(EditRequest { edit: Edit::Delete { .. }, .. }) => UsageImpact::Essential,
            Ok(EditRequest { edit: Edit::ChangeConsumers { change }, .. })
                if change.added.is_empty() =>
            {
                UsageImpact::Essential
            }
            _ => UsageImpact::Global,
        },
        Command::Site { edit } => match sharing::decode(edit) {
            Ok(SiteEdit::PutSite { .. } | SiteEdit::PutMirror { .. }) => UsageImpact::Global,
            _ => UsageImpact::Essential,
        },
        Command::Lock(change) if change.may_add_claim() => UsageImpact::Global,
        Command::CreateNamespace(_)
        | Command::UpdateNamespace(_)
        | Command::SetCapacity(_)
        | Command::SetSwitch { .. }
        | Command::CreateToken { .. } => UsageImpact::Global,
        Command::Identity(change) => match change.unconditional() {
            IdentityChange::CreateUser { .. }
            | IdentityChange::AddRole { .. }
            | IdentityChange::AddPermission { .. } => UsageImpact::Global,
            _ => UsageImpact::Essential,
        },
        Command::Lock(_)
        | Command::RevokeToken { .. }
        | Command::SetEnforcement { .. }
        | Command::SetNetworks { .. }
        | Command::DeleteNamespace { .. }
        | Command::SweepHistory { .. }
        | Command::TrimHistory(_)
        | Command::RaiseVersion { .. }
        | Command::CheckState => UsageImpact::Essential,
    }
}

fn publish_impact<'a>(tables: &Tables, publish: &Publish<'a>) -> UsageImpact<'a> {
    let entry = tables.get_any(publish.name);
    let mut new = footprint::estimate_content(json::escaped_len(publish.content), &publish.details);
    if entry.is_none() {
        new = new + footprint::estimate_config_name(publish.name);
    }
    let old = match &publish.gray {
        None => entry.and_then(|entry| entry.formal.as_ref().map(footprint::estimate_variant)),
        Some(gray) => {
            new = new + Amount::stored(gray.name.len() + gray.rule.expression.len());
            entry.and_then(|entry| entry.gray(gray.name).map(footprint::estimate_gray))
        }
    };
    let old = old.unwrap_or_default();
    let (namespace, replaced_bytes) = (publish.name.namespace, old.stored_bytes as usize);
    UsageImpact::Namespace { namespace, growth: new - old, replaced_bytes }
}

fn remove_impact<'a>(tables: &Tables, remove: &Remove<'a>) -> UsageImpact<'a> {
    let largest = tables.get_any(remove.name).and_then(|entry| match remove.gray.trim() {
        "" => entry.formal.as_ref().map(|formal| formal.escaped.len()),
        _ => entry.grays.iter().map(|gray| gray.variant.escaped.len()).max(),
    });
    let (namespace, replaced_bytes) = (remove.name.namespace, largest.unwrap_or(0));
    UsageImpact::Namespace { namespace, growth: Amount::default(), replaced_bytes }
}

/// Returns a batch's net usage change, so that a namespace at its quota can still replace configs.
fn batch_impact<'a>(tables: &Tables, batch: &Batch<'a>) -> UsageImpact<'a> {
    let mut total = batch.apply.map(|apply| apply.footprint(batch.source)).unwrap_or_default();
    let mut replaced = 0;
    for item in batch.items() {
        // The tables omit baselines (last applied contents); assume an updated config has one.
        let adds_baseline = match item.operation {
            ItemOperation::Publish(publish) => {
                if let UsageImpact::Namespace { growth, replaced_bytes, .. } =
                    publish_impact(tables, &publish)
                {
                    (total, replaced) = (total + growth, replaced + replaced_bytes);
                }
                item.base.is_none()
            }
            ItemOperation::Remove(remove) => {
                let Some(entry) = tables.get(remove.name) else { continue };
                let freed = match entry.grays.is_empty() {
                    true => footprint::estimate_config(&entry),
                    false => entry.formal.iter().map(footprint::estimate_variant).sum(),
                };
                (total, replaced) = (total - freed, replaced + freed.stored_bytes as usize);
                if !batch.source.is_empty() {
                    total = total - baseline::baseline_footprint(remove.name, batch.source);
                }
                false
            }
            ItemOperation::Keep { .. } => item.base.is_some(),
        };
        if adds_baseline && !batch.source.is_empty() {
            total = total + baseline::baseline_footprint(item.name(), batch.source);
        }
    }
    UsageImpact::Namespace { namespace: batch.namespace, growth: total, replaced_bytes: replaced }
}

/// Approvals, pauses and rollbacks are always admitted, so rollouts can stop when memory is low.
fn change_impact<'a>(tables: &Tables, command: &ChangeCommand<'a>) -> UsageImpact<'a> {
    let (namespace, changes) = (command.namespace(), tables.changes());
    let find = |id| changes.get(namespace, id).cloned().unwrap_or_default();
    let write =
        |batch: &[u8]| match contents::decode_batch(batch).map(|it| batch_impact(tables, &it)) {
            Some(UsageImpact::Namespace { growth, replaced_bytes, .. }) => {
                (growth, replaced_bytes + batch.len())
            }
            _ => Default::default(),
        };
    let (growth, replaced_bytes) = match command.decode_request().operation {
        ChangeOperation::SetPolicy { .. } => return UsageImpact::Global,
        ChangeOperation::Save { replaces, .. } => {
            // A draft stores both the new contents and those that they replace.
            let (_, bytes) = write(command.batch);
            let old = replaces.map_or(0, |old| store::content_bytes(&find(old.id)));
            (Amount::stored(bytes) - Amount::stored(old), bytes.saturating_sub(command.batch.len()))
        }
        ChangeOperation::Act { target, action, .. } => match (action, find(target.id)) {
            (ChangeAction::Publish, stored) if stored.change.plan.is_some() => {
                let (growth, bytes) = write(&stored.batch);
                (Amount { configs: growth.configs, ..Amount::stored(stored.batch.len()) }, bytes)
            }
            (ChangeAction::Publish | ChangeAction::Bypass, stored) => write(&stored.batch),
            (ChangeAction::Revert, stored) => write(&stored.undo),
            _ => return UsageImpact::Essential,
        },
        // The contents were already counted against the budget when the rollout started.
        ChangeOperation::Step {
            id,
            step: Step::StartStage { .. } | Step::Select { .. } | Step::Complete,
            ..
        } => (Amount::default(), store::content_bytes(&find(id))),
        ChangeOperation::Step { .. }
        | ChangeOperation::Check { .. }
        | ChangeOperation::DeletePolicy { .. } => {
            return UsageImpact::Essential;
        }
    };
    UsageImpact::Namespace { namespace, growth, replaced_bytes }
}

fn naming_impact<'a>(tables: &Tables, change: &NamingChange<'a>) -> UsageImpact<'a> {
    type GrowthFn<'g> = &'g dyn Fn(&ServiceKey, Option<&replicated::Entry>) -> Amount;
    let impact = |service: ServiceRef<'a>, growth: GrowthFn<'_>| {
        let key = service.key();
        let growth = growth(&key, tables.services().get(&key).as_deref());
        UsageImpact::Namespace { namespace: service.namespace, growth, replaced_bytes: 0 }
    };
    match *change {
        NamingChange::Register { service, instance } => impact(service, &|key, entry| {
            let Ok(host) = Host::decode(&mut Reader::new(instance.0)) else {
                return Amount::default();
            };
            let old = entry.and_then(|entry| {
                let at =
                    replicated::find_instance(&entry.instances, host.ip(), host.port()).ok()?;
                Some(footprint::estimate_instance(key, &entry.instances[at].host))
            });
            footprint::estimate_instance(key, &host) - old.unwrap_or_default()
        }),
        NamingChange::Create { service, settings, .. }
        | NamingChange::Update { service, settings } => impact(service, &|key, entry| {
            let old = entry.and_then(|entry| entry.explicit.as_ref()).map(|old| {
                footprint::estimate_settings(key, &old.settings.metadata, &old.settings.selector)
            });
            footprint::estimate_settings(key, settings.metadata, settings.selector)
                - old.unwrap_or_default()
        }),
        NamingChange::SetCluster { service, cluster } => impact(service, &|_, entry| {
            let new: Cluster = services::to_cluster(&cluster);
            let old = entry.and_then(|entry| entry.cluster(cluster.name));
            footprint::estimate_cluster(&new)
                - old.map(|old| footprint::estimate_cluster(old)).unwrap_or_default()
        }),
        NamingChange::Drain { body } => maintenance_impact(body).unwrap_or(UsageImpact::Essential),
        NamingChange::Maintenance { body } => match MaintenanceCommand::decode(body) {
            Ok(command) if command.is_start() => UsageImpact::Global,
            _ => UsageImpact::Essential,
        },
        NamingChange::Edit { edit, .. } if edit.mode == EditMode::Reset => UsageImpact::Essential,
        NamingChange::Edit { service, edit, instances } => {
            impact(service, &|key, entry| override_growth(key, entry, &edit, instances))
        }
        NamingChange::Deregister { .. }
        | NamingChange::SetHealth { .. }
        | NamingChange::Remove { .. }
        | NamingChange::RemoveOverrides { .. } => UsageImpact::Essential,
    }
}

/// Only a maintenance drain can be refused. Others expire, and a quota must not fail a deployment.
fn maintenance_impact(body: &[u8]) -> Option<UsageImpact<'_>> {
    let namespace = Reader::new(body).text().ok()?;
    let command = DrainCommand::decode(body).ok()?;
    let drain = command.start.filter(|drain| drain.is_maintenance)?;

    let new = replicated::Override { drain: Some(drain), ..Default::default() };
    let services = command.services.iter().flat_map(|it| it.instances.iter().map(move |_| it));
    let growth =
        services.map(|it| footprint::estimate_override(&it.service(namespace).key(), &new));
    Some(UsageImpact::Namespace { namespace, growth: growth.sum(), replaced_bytes: 0 })
}

/// Sums the growth of an edit, which may set the same metadata on many instances.
fn override_growth(
    key: &ServiceKey,
    entry: Option<&replicated::Entry>,
    edit: &OverrideEdit<'_>,
    instances: InstanceRefs<'_>,
) -> Amount {
    let metadata = edit.metadata.and_then(parse_json_object);
    let overrides = entry.map_or(&[][..], |entry| &entry.overrides);
    let growth = instances.iter().map(|instance| {
        let at =
            replicated::find_override(overrides, instance.ip, instance.port, instance.cluster).ok();
        let old = at.map(|at| &*overrides[at]);
        let new = services::with_edit(old, &instance, edit, metadata.as_ref(), 0);
        let old = old.map(|old| footprint::estimate_override(key, old));
        footprint::estimate_override(key, &new) - old.unwrap_or_default()
    });
    growth.sum()
}
