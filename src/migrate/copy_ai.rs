//! Copies each AI resource whole or not at all, and never changes one that the target has.
//!
//! A resource is copied only if each of its configs and services is either missing on the target or
//! identical there. Repeating an interrupted import therefore completes it.

use super::ai_layout::{self, AiLayout, ResourceId, WriteOrder};
use super::ai_storage::is_inaccessible;
use super::configs::{Config, ConfigRow, ListScope, Name};
use super::copy_configs::{ConfigCopier, ConflictPolicy, CopyStats, STOPPED};
use super::copy_services::{self, WriteOptions};
use super::http::HttpError;
use super::item::Item;
use super::parallel;
use super::services::ServiceName;
use super::side::Server;
use nacre_shards::config::class::{AI_RECORD_GROUP, is_internal_group};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

const PRIVATE_REASON: &str = "it is private, and Nacos would publish it";

/// The configs and services that make up one AI resource on the source server.
#[derive(Debug, Default)]
struct SourceResource {
    configs: Vec<ConfigRow>,
    services: Vec<ServiceName>,
    /// The reason why the resource is not copied.
    conflict: Option<String>,
    /// Set if the copy of this resource was skipped or has failed.
    is_abandoned: AtomicBool,
}

impl SourceResource {
    fn has_record(&self) -> bool {
        self.configs.iter().any(|row| WriteOrder::new(&row.name) == WriteOrder::Record)
    }
}

#[derive(Debug, Default)]
pub struct AiResources {
    namespace: String,
    source: AiLayout,
    target: AiLayout,
    resources: BTreeMap<ResourceId, SourceResource>,
    /// The error from reading a server's AI records. If it is set, no resource is copied.
    unavailable: Option<String>,
}

impl AiResources {
    pub fn from_comparison(
        source: &Server,
        target: &Server,
        namespace: &str,
        jobs: usize,
    ) -> Result<Self, HttpError> {
        let keep = |out: &mut Vec<ConfigRow>, rows: Vec<ConfigRow>| {
            out.extend(rows.into_iter().filter(|it| ai_layout::is_registry_group(&it.name.group)));
            Ok::<(), HttpError>(())
        };
        let (mut from, mut to) = (Vec::new(), Vec::new());
        source.for_each_config_page(namespace, ListScope::WithInternal, &mut |rows, _| {
            keep(&mut from, rows)
        })?;
        target.for_each_config_page(namespace, ListScope::WithInternal, &mut |rows, _| {
            keep(&mut to, rows)
        })?;
        let content = |config: Option<Config>| config.map(|config| config.content);
        let mut this = Self {
            namespace: namespace.to_owned(),
            source: AiLayout::parse(from, jobs, |name| source.config(name).map(content))?,
            target: AiLayout::parse(to, jobs, |name| target.config(name).map(content))?,
            ..Self::default()
        };
        if !this.source.configs.is_empty() || !this.target.configs.is_empty() {
            this.check_readable(source, target)?;
        }
        this.resources = this.resources_from_configs();
        this.flag_scope_conflicts(target);
        let has_resources = !this.resources.is_empty() || !this.target.roots.is_empty();
        if has_resources {
            this.compare_services(source, target, jobs)?;
        }
        Ok(this)
    }

    fn check_readable(&mut self, source: &Server, target: &Server) -> Result<(), HttpError> {
        let check =
            |side: &Server| match side.list_internal_configs(&self.namespace, AI_RECORD_GROUP) {
                Err(error) if is_inaccessible(&error) => {
                    Ok(Some(format!("{}: {error}", ai_layout::SCOPE_UNKNOWN_ERROR)))
                }
                result => result.map(|_| None),
            };
        let (old, new) = (check(source)?, check(target)?);
        if old.is_some() {
            self.source.make_projections_own_resources();
        }
        self.unavailable = old.or(new);
        Ok(())
    }

    /// Marks AI resources as conflicting if copying them could expose a private resource.
    fn flag_scope_conflicts(&mut self, target: &Server) {
        for (id, resource) in &mut self.resources {
            let is_private = self.source.records.get(id).is_some_and(|it| it["scope"] == "PRIVATE");
            let exposure = (is_private && !target.is_nacre()).then(|| PRIVATE_REASON.to_owned());
            resource.conflict = self.unavailable.clone().or(exposure).or(resource.conflict.take());
        }
    }

    fn resources_from_configs(&self) -> BTreeMap<ResourceId, SourceResource> {
        let mut all = BTreeMap::<ResourceId, SourceResource>::new();
        for (name, row) in &self.source.configs {
            let id = self.owner_of(&name.group, &name.data_id);
            let is_deleted = |id: &&ResourceId| {
                self.source.deleting.contains(*id) || self.source.tombstones.contains(name)
            };
            let Some(id) = id.filter(|id| !is_deleted(id)) else { continue };
            let resource = all.entry(id.clone()).or_default();
            resource.configs.push(row.clone());
            let differs = |existing: &ConfigRow| {
                existing.md5 != row.md5 || row.kind.is_some() && existing.kind != row.kind
            };
            if self.target.configs.get(name).is_some_and(differs) && !self.is_tombstone(name) {
                resource.conflict = Some(format!("config {} {} differs", name.group, name.data_id));
            }
        }
        for (id, name) in &self.target.roots {
            if let Some(resource) = all.get_mut(id)
                && resource.configs.iter().all(|row| row.name != *name)
            {
                let Name { group, data_id, .. } = name;
                resource.conflict = Some(format!("only the new server has {group} {data_id}"));
            }
        }
        all.values_mut().for_each(|it| it.configs.sort_by_key(|row| WriteOrder::new(&row.name)));
        all
    }

    fn compare_services(
        &mut self,
        source: &Server,
        target: &Server,
        jobs: usize,
    ) -> Result<(), HttpError> {
        let mut names = source.list_services(&self.namespace)?;
        names.retain(|name| self.owner_of(&name.group, &name.service).is_some());
        let compared = parallel::map(&names, jobs, |name| {
            copy_services::is_target_subset_of_source(source, target, name)
        });
        for (name, is_compatible) in names.into_iter().zip(compared) {
            let id = self.owner_of(&name.group, &name.service).cloned();
            let Some(id) = id.filter(|id| !self.source.deleting.contains(id)) else { continue };
            let Some(is_compatible) = is_compatible? else { continue };
            let resource = self.resources.entry(id).or_default();
            // If the source has only the service and no configs, copying the service would add
            // endpoints to an unrelated resource of the same name on the target.
            if !is_compatible || resource.configs.is_empty() {
                resource.conflict.get_or_insert_with(|| format!("service {name} differs"));
            }
            resource.services.push(name);
        }
        Ok(())
    }

    fn owner_of(&self, group: &str, name: &str) -> Option<&ResourceId> {
        self.source.owner(group, name).or_else(|| self.target.owner(group, name))
    }

    fn belongs_to_omitted_resource(&self, group: &str, name: &str) -> bool {
        let is_copied =
            |it: &SourceResource| it.conflict.is_none() && !it.is_abandoned.load(Ordering::Relaxed);
        self.owner_of(group, name).is_some_and(|id| !self.resources.get(id).is_some_and(is_copied))
    }

    pub fn omits_config(&self, name: &Name) -> bool {
        let is_orphan =
            is_internal_group(&name.group) && self.owner_of(&name.group, &name.data_id).is_none();
        is_orphan
            || self.source.tombstones.contains(name)
            || self.belongs_to_omitted_resource(&name.group, &name.data_id)
    }

    pub fn omits_service(&self, name: &ServiceName) -> bool {
        self.belongs_to_omitted_resource(&name.group, &name.service)
    }

    /// Whether a config belongs to an AI resource, and so may be copied only with that resource.
    /// Also true for records and MCP indexes created after the servers were compared.
    pub fn is_resource_config(&self, name: &Name) -> bool {
        ai_layout::is_record_or_mcp_index(name)
            || self.owner_of(&name.group, &name.data_id).is_some()
    }

    /// Whether the target server holds the tombstone of a deleted AI resource under this name.
    pub fn is_tombstone(&self, name: &Name) -> bool {
        self.target.tombstones.contains(name)
    }

    /// Whether the target must keep an item that the source deleted, because it is a tombstone or
    /// part of an AI resource on the target. Marks such a resource as conflicting.
    pub fn blocks_deletion(&mut self, item: &Item) -> bool {
        if matches!(item, Item::Config(name) if self.is_tombstone(name)) {
            return true;
        }
        let owner = group_and_name(item).and_then(|(group, name)| self.target.owner(group, name));
        let Some(id) = owner.filter(|id| self.target.titles.contains_key(*id)) else {
            return false;
        };
        let conflict = &mut self.resources.entry(id.clone()).or_default().conflict;
        conflict.get_or_insert_with(|| format!("{item} was removed on the old server"));
        true
    }

    pub fn is_in_conflict(&self, item: &Item) -> bool {
        let id = group_and_name(item).and_then(|(group, name)| self.owner_of(group, name));
        id.and_then(|id| self.resources.get(id)).is_some_and(|resource| resource.conflict.is_some())
    }

    /// Returns a report line for each AI resource that is skipped because it differs on the target.
    pub fn conflict_reports(&self) -> Vec<String> {
        self.skip_reports(false)
    }

    /// Returns a report line for each AI resource that is skipped because it could become public.
    pub fn scope_loss_reports(&self) -> Vec<String> {
        self.skip_reports(true)
    }

    fn skip_reports(&self, for_scope: bool) -> Vec<String> {
        let line = |(id, it): (&ResourceId, &SourceResource)| {
            let conflict = it.conflict.as_deref()?;
            let is_for_scope = self.unavailable.is_some() || conflict == PRIVATE_REASON;
            let reason = self.unavailable.as_deref().unwrap_or(conflict);
            (is_for_scope == for_scope).then(|| self.report_line(id, reason))
        };
        self.resources.iter().filter_map(line).collect()
    }

    fn report_line(&self, id: &ResourceId, reason: &str) -> String {
        let title = self.source.titles.get(id).or(self.target.titles.get(id)).unwrap_or(id);
        nacre_runtime::escape::one_line(&format!("{title}: {reason}")).to_string()
    }

    /// Copies the AI resources that have no conflict, and returns those that the target rejected.
    ///
    /// # Errors
    /// Fails if a server is unreachable or a signal has stopped the import.
    pub fn copy(
        &self,
        copier: &ConfigCopier<'_>,
        copied: &mut CopyStats,
    ) -> Result<Vec<String>, HttpError> {
        // Do not recreate an AI resource if any part of it was deleted on the target.
        let excluded = copier.excluded.iter().filter(|it| it.namespace() == Some(&*self.namespace));
        let ids = excluded
            .filter_map(group_and_name)
            .filter_map(|(group, name)| self.owner_of(group, name));
        for resource in ids.filter_map(|id| self.resources.get(id)) {
            resource.is_abandoned.store(true, Ordering::Relaxed);
        }
        let mut selected: Vec<_> = self.resources.iter().collect();
        selected
            .retain(|(_, it)| it.conflict.is_none() && !it.is_abandoned.load(Ordering::Relaxed));
        let mut rejected = self.copy_mcp_tombstones(copier, copied)?;
        let is_unreachable = AtomicBool::new(false);
        let results = parallel::map(&selected, copier.jobs, |(id, resource)| {
            if (copier.is_stopped)() {
                return Err(HttpError::no_response(STOPPED));
            }
            if is_unreachable.load(Ordering::Relaxed) {
                return Ok(0);
            }
            let mut written = Vec::new();
            let result = self.copy_resource(copier, id, resource, &mut written);
            match &result {
                Ok(()) => {}
                Err(error) if error.is_retryable() => is_unreachable.store(true, Ordering::Relaxed),
                Err(_) => roll_back(copier.target, &written, resource.has_record())?,
            }
            result.map(|()| written.len() as u64)
        });
        for ((id, resource), result) in selected.into_iter().zip(results) {
            match result {
                Ok(count) => copied.configs += count,
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => {
                    resource.is_abandoned.store(true, Ordering::Relaxed);
                    rejected.push(self.report_line(id, &error.to_string()));
                }
            }
        }
        Ok(rejected)
    }

    /// Copies the tombstones of private MCP servers. Returns those that were rejected.
    fn copy_mcp_tombstones(
        &self,
        copier: &ConfigCopier<'_>,
        copied: &mut CopyStats,
    ) -> Result<Vec<String>, HttpError> {
        let (Self { source, target, namespace, .. }, mut rejected) = (self, Vec::new());
        if !copier.target.is_nacre() || self.unavailable.is_some() {
            return Ok(rejected);
        }
        for id in source.records.keys() {
            let Some(row) = source.tombstone_to_copy(target, namespace, id) else { continue };
            let replaced = target.configs.get(&row.name);
            let copy = || {
                copy_config(copier.source.config(&row.name)?, copier.target, row, replaced, true)
            };
            match copier.with_retries(copy) {
                Ok(is_written) => copied.configs += u64::from(is_written),
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => rejected.push(self.report_line(id, &error.to_string())),
            }
        }
        Ok(rejected)
    }

    fn copy_resource<'r>(
        &self,
        copier: &ConfigCopier<'_>,
        id: &ResourceId,
        resource: &'r SourceResource,
        written: &mut Vec<&'r ConfigRow>,
    ) -> Result<(), HttpError> {
        let record = ai_layout::record_name(&self.namespace, id);
        let has_record = resource.has_record();
        if !has_record {
            // Re-read the record on both servers: conditional writes miss a newly created one.
            let read = || Ok([copier.source.config(&record)?, copier.target.config(&record)?]);
            if copier.with_retries(read)?.iter().flatten().any(|it| !is_tombstone(it)) {
                return Err(config_changed_error(&record));
            }
        }
        let mut write = |row: &'r ConfigRow| {
            let existing = self.target.configs.get(&row.name);
            let tombstone = existing.filter(|_| self.is_tombstone(&row.name));
            let copy = || {
                let config = copier.source.config(&row.name)?;
                copy_config(config, copier.target, row, tombstone, has_record)
            };
            if existing.is_none_or(|it| it.md5 != row.md5) && copier.with_retries(copy)? {
                written.push(row);
            }
            Ok::<(), HttpError>(())
        };
        let is_index = |row: &&ConfigRow| WriteOrder::new(&row.name) == WriteOrder::Index;
        resource.configs.iter().filter(|row| !is_index(row)).try_for_each(&mut write)?;
        let ConfigCopier { source, target, state, excluded, .. } = *copier;
        let writer = Some(WriteOptions { policy: ConflictPolicy::Skip, state, excluded });
        for name in &resource.services {
            copier.with_retries(|| copy_services::sync_service(source, target, name, writer))?;
        }
        resource.configs.iter().filter(is_index).try_for_each(write)
    }
}

fn group_and_name(item: &Item) -> Option<(&str, &str)> {
    match item {
        Item::Config(name) => Some((&name.group, &name.data_id)),
        Item::Instance(name, _) => Some((&name.group, &name.service)),
        _ => None,
    }
}

fn is_tombstone(record: &Config) -> bool {
    serde_json::from_str(&record.content).is_ok_and(|it| ai_layout::is_tombstone(&it))
}

fn config_changed_error(name: &Name) -> HttpError {
    HttpError::permanent(format!("config {name} changed while it was copied; try again"))
}

/// Writes `config` to the target, provided that its MD5 still matches the listed row and the target
/// still holds `replaced`. Returns false if the target already has the config. History is not
/// copied, because an earlier AI resource record may be public.
pub fn copy_config(
    config: Option<Config>,
    target: &Server,
    ConfigRow { name, md5, .. }: &ConfigRow,
    replaced: Option<&ConfigRow>,
    has_record: bool,
) -> Result<bool, HttpError> {
    let config = config.filter(|it| it.server_md5 == Some(*md5) || it.md5() == *md5);
    let config = config.ok_or_else(|| config_changed_error(name))?;
    let replaces = match target.config(name)? {
        None => None,
        Some(existing) if existing.md5() == config.md5() => return Ok(false),
        Some(existing) if replaced.is_some_and(|row| row.md5 == existing.md5()) => {
            existing.server_md5
        }
        Some(_) => return Err(config_changed_error(name)),
    };
    match has_record {
        true => target.publish_ai_config(name, &config, replaces).map(|()| true),
        false => target.publish(name, &config, replaces, None).map(|()| true),
    }
}

/// Deletes a rejected resource's written configs in reverse order, unless a client changed one.
fn roll_back(target: &Server, written: &[&ConfigRow], has_record: bool) -> Result<(), HttpError> {
    for row in written {
        if target.config(&row.name)?.is_some_and(|it| it.md5() != row.md5) {
            return Ok(());
        }
    }
    written.iter().rev().try_for_each(|row| match has_record {
        true => target.remove_ai_config(&row.name),
        false => target.remove_config(&row.name),
    })
}
