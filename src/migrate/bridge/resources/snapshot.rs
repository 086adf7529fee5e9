//! Snapshots one namespace's AI resources on both servers, and copies resources between them.

use super::super::journal::Digest;
use super::plan::ConfigDigests;
use crate::ai_layout::{self, AiLayout, ResourceId, WriteOrder};
use crate::configs::{Config, ConfigRow, ListScope, Name};
use crate::copy_ai::copy_config;
use crate::http::HttpError;
use crate::side::{Server, array};
use nacre_shards::config::class::{ConfigClass, is_internal_group};
use nacre_shards::config::layout::PROMPT_INDEX_GROUP;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub struct Snapshot<'a> {
    sides: [&'a Server; 2],
    namespace: String,
    layouts: [AiLayout; 2],
    /// The configs of each resource on each server, in the order of writing, without tombstones.
    pub resources: BTreeMap<ResourceId, [Vec<ConfigRow>; 2]>,
}

impl<'a> Snapshot<'a> {
    pub fn read(sides: [&'a Server; 2], namespace: &str, jobs: usize) -> Result<Self, HttpError> {
        let layout = |side: &Server| {
            let mut configs = Vec::new();
            side.for_each_config_page(namespace, ListScope::WithInternal, &mut |mut rows, _| {
                rows.retain(|row| ai_layout::is_registry_group(&row.name.group));
                configs.append(&mut rows);
                Ok::<(), HttpError>(())
            })?;
            AiLayout::parse(configs, jobs, |name| Ok(side.config(name)?.map(|it| it.content)))
        };
        let layouts = [layout(sides[0])?, layout(sides[1])?];
        let mut resources = BTreeMap::<ResourceId, [Vec<ConfigRow>; 2]>::new();
        for (at, layout) in layouts.iter().enumerate() {
            // Include resources that have only a record, because deletions need a baseline too.
            for id in layout.records.keys() {
                resources.entry(id.clone()).or_default();
            }
            for (name, row) in &layout.configs {
                let owner = [at, 1 - at]
                    .into_iter()
                    .find_map(|at| layouts[at].owner(&name.group, &name.data_id));
                let Some(id) = owner.filter(|_| !layout.tombstones.contains(name)) else {
                    continue;
                };
                let configs = &mut resources.entry(id.clone()).or_default()[at];
                configs.extend((!layout.deleting.contains(id)).then(|| row.clone()));
            }
        }
        resources
            .values_mut()
            .flatten()
            .for_each(|it| it.sort_by_key(|row| WriteOrder::new(&row.name)));
        Ok(Self { sides, namespace: namespace.to_owned(), layouts, resources })
    }

    /// Returns true if a config is copied only as part of an AI resource. A config in the prompt
    /// index group counts only if a resource owns it, because applications use that group too.
    pub fn is_resource_config(&self, name: &Name) -> bool {
        let Name { group, data_id, .. } = name;
        self.belongs_to_resource(name)
            || (group != PROMPT_INDEX_GROUP && !ConfigClass::from_key(group, data_id).is_user())
    }

    pub fn belongs_to_resource(&self, name: &Name) -> bool {
        self.layouts.iter().any(|layout| layout.owner(&name.group, &name.data_id).is_some())
    }

    pub fn config_row(&self, at: usize, name: &Name) -> Option<&ConfigRow> {
        self.layouts[at].configs.get(name)
    }

    pub fn title(&self, id: &ResourceId) -> String {
        let title = self.layouts.iter().find_map(|layout| layout.titles.get(id));
        let title =
            title.cloned().unwrap_or_else(|| format!("AI resource {} {id}", self.namespace));
        nacre_runtime::escape::one_line(&title).to_string()
    }

    /// Whether both servers are nacre, and so store the full records of AI resources. Nacos stores
    /// only the online versions of public MCP servers and agent cards.
    fn both_store_records(&self) -> bool {
        self.sides.iter().all(|side| side.is_nacre())
    }

    fn resource_record(&self, at: usize, id: &ResourceId) -> Option<&Value> {
        self.layouts[at].records.get(id)
    }

    fn is_private(&self, at: usize, id: &ResourceId) -> bool {
        self.resource_record(at, id)
            .is_some_and(|it| it["scope"] == "PRIVATE" && !ai_layout::is_tombstone(it))
    }

    /// Returns why the resource on server `at` cannot be copied to the other server, if it cannot.
    pub fn omission_reason(&self, at: usize, id: &ResourceId) -> Option<&'static str> {
        if self.both_store_records() || !self.layouts[at].titles.contains_key(id) {
            None
        } else if !id.starts_with("mcp.") && !id.starts_with("agent.") {
            Some("Nacos does not store this type as configs")
        } else {
            self.is_private(at, id).then_some("it is private, and configs carry no scope")
        }
    }

    /// Returns the configs of a resource on server `at` that both servers can store.
    fn portable_configs(&self, at: usize, id: &ResourceId) -> Vec<&ConfigRow> {
        let configs = self.resources.get(id).map_or(&[][..], |configs| &configs[at]);
        let is_shared =
            |row: &&ConfigRow| self.both_store_records() || !is_internal_group(&row.name.group);
        configs
            .iter()
            .filter(is_shared)
            .filter(|_| self.omission_reason(at, id).is_none())
            .collect()
    }

    pub fn config_digests(&self, id: &ResourceId) -> [ConfigDigests; 2] {
        let part = |ConfigRow { name, md5, .. }: &ConfigRow| {
            (format!("{} {}", name.group, name.data_id), Digest::from(*md5))
        };
        [0, 1].map(|at| self.portable_configs(at, id).into_iter().map(part).collect())
    }

    fn index_config_name(&self, id: &ResourceId) -> Option<&Name> {
        let configs = self.resources.get(id)?.iter().flatten();
        configs.map(|row| &row.name).find(|name| WriteOrder::new(name) == WriteOrder::Index)
    }

    /// The revision of the resource's index config on the old server; 0 if that is not Nacos.
    pub fn nacos_revision(&self, id: &ResourceId) -> Result<u64, HttpError> {
        let index = self.index_config_name(id).filter(|_| !self.sides[0].is_nacre());
        index.map_or(Ok(0), |name| Ok(self.sides[0].latest_revision(name)?.number))
    }

    pub fn has_recorded_deletion(&self, at: usize, id: &ResourceId) -> Result<bool, HttpError> {
        if let Some(record) = self.resource_record(at, id) {
            return Ok(ai_layout::is_tombstone(record));
        }
        self.index_config_name(id)
            .map_or(Ok(false), |name| Ok(self.sides[at].latest_revision(name)?.is_deletion))
    }

    /// Whether the resource on server `at` is older than the last synced version, as after a
    /// restore or a stale read. Also true if it is missing without a recorded deletion.
    pub fn is_older_than_baseline(
        &self,
        at: usize,
        id: &ResourceId,
        nacos_revision: u64,
    ) -> Result<bool, HttpError> {
        let revision =
            |at| self.resource_record(at, id).and_then(|record| record["revision"].as_u64());
        let is_live = |record| !ai_layout::is_tombstone(record);
        if self.both_store_records() && self.resource_record(1 - at, id).is_some_and(is_live) {
            return Ok(revision(at) < revision(1 - at));
        }
        if self.resource_record(at, id).is_some() {
            return Ok(false);
        }
        let Some(index) = self.index_config_name(id) else { return Ok(false) };
        let found = self.sides[at].latest_revision(index)?;
        let is_lost = self.config_row(at, index).is_none() && !found.is_deletion;
        // A revision of 0 only means that old history rows have expired, not a rollback.
        Ok(is_lost || (at == 0 && (1..nacos_revision).contains(&found.number)))
    }

    /// The configs that a copy replaces or removes on the target, for the write log.
    pub fn replaced_configs(&self, from: usize, id: &ResourceId) -> Result<Value, HttpError> {
        let mut replaced = Vec::new();
        for ConfigRow { name, md5, .. } in &self.resources[id][1 - from] {
            if self
                .portable_configs(from, id)
                .iter()
                .all(|row| (&row.name, &row.md5) != (name, md5))
            {
                let config = self.sides[1 - from].config(name)?;
                if config.as_ref().is_none_or(|config| config.md5() != *md5) {
                    return Err(HttpError::no_response(
                        "it changed on the target before the write",
                    ));
                }
                replaced.push(json!({ "name": name, "config": config }));
            }
        }
        Ok(replaced.into())
    }

    /// Copies a resource from server `from` to the other server. The resource's record is written
    /// after its contents, and is not removed before its configs in Nacos' layout.
    pub fn copy_resource(&self, from: usize, id: &ResourceId) -> Result<(), HttpError> {
        let (to, desired) = (1 - from, self.portable_configs(from, id));
        let (source, target) = (self.sides[from], self.sides[to]);
        let is_record = |row: &ConfigRow| WriteOrder::new(&row.name) == WriteOrder::Record;
        let has_record = desired.iter().any(|row| is_record(row));
        let mut extra: Vec<&ConfigRow> = self.resources[id][to].iter().collect();
        extra.retain(|row| desired.iter().all(|it| it.name != row.name));
        let record = extra.iter().find(|row| is_record(row)).copied();
        let tombstone = record.map(|_| self.build_tombstone(to, id)).transpose()?;
        let remove = |row: &ConfigRow| match has_record || record.is_some() {
            true => target.remove_ai_config(&row.name),
            false => target.remove_config(&row.name),
        };
        let stages = |range: std::ops::RangeInclusive<WriteOrder>| {
            extra
                .iter()
                .rev()
                .copied()
                .filter(move |row| range.contains(&WriteOrder::new(&row.name)))
        };
        stages(WriteOrder::Version..=WriteOrder::Index).try_for_each(remove)?;
        if let Some((row, tombstone)) = record.zip(tombstone) {
            target.publish_ai_config(&row.name, &tombstone, Some(row.md5))?;
        }
        for row in desired {
            let existing = self.config_row(to, &row.name);
            if existing.is_none_or(|existing| existing.md5 != row.md5) {
                copy_config(source.config(&row.name)?, target, row, existing, has_record)?;
            }
        }
        stages(WriteOrder::Content..=WriteOrder::Content).try_for_each(remove)
    }

    /// Finds a tombstone of a private MCP server that only one server has. Returns that server's
    /// index and the tombstone's row.
    pub fn find_unsynced_tombstone(&self, id: &ResourceId) -> Option<(usize, &ConfigRow)> {
        (0..2).filter(|_| self.both_store_records()).find_map(|from| {
            let (source, target) = (&self.layouts[from], &self.layouts[1 - from]);
            Some((from, source.tombstone_to_copy(target, &self.namespace, id)?))
        })
    }

    /// Builds the tombstone for a target's record that the source lacks. The AI registry then
    /// serves the resource from its configs in Nacos' layout.
    fn build_tombstone(&self, at: usize, id: &ResourceId) -> Result<Config, HttpError> {
        let mut record = self.resource_record(at, id).cloned().unwrap_or_default();
        let is_online = array(&record, &["versions"]).iter().all(|it| it["status"] == "online");
        if !record.is_object()
            || (!self.both_store_records() && (!is_online || self.is_private(at, id)))
        {
            return Err(HttpError::permanent(
                "it is private there, or has drafts or offline versions; change or delete it there",
            ));
        }
        // Keep the tombstone private, because an MCP server's endpoints may outlive its record.
        let is_guarded = id.starts_with("mcp.") && self.is_private(at, id);
        let (owner, scope) =
            if is_guarded { (record["owner"].take(), "PRIVATE") } else { (json!(""), "PUBLIC") };
        record = json!({
            "schemaVersion": 1, "revision": record["revision"].as_u64().unwrap_or(0) + 1,
            "name": record["name"], "enabled": true, "owner": owner, "scope": scope,
            "description": "", "from": "", "bizTags": [], "labels": {}, "versions": [],
            "createTime": 0, "updateTime": 0,
        });
        Ok(Config { content: record.to_string(), kind: "json".to_owned(), ..Config::default() })
    }
}
