//! Which configs and services form an AI resource. `src/ai/README.md` describes the layout.

use super::configs::{ConfigRow, Name};
use super::http::HttpError;
use super::parallel;
use super::side::{array, string};
use nacre_shards::config::class::{AI_CONTENT_GROUP, AI_RECORD_GROUP, ConfigClass};
use nacre_shards::config::layout::{self, PROMPT_INDEX_GROUP, resource_data_id_prefix};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub const MCP_INDEX_GROUP: &str = "mcp-server-versions";
pub use nacre_shards::config::class::MCP_SERVICE_GROUP;
const AGENT_INDEX_GROUP: &str = "agent";

/// The error message for resources that are not copied because a server's records cannot be read.
pub const SCOPE_UNKNOWN_ERROR: &str =
    "its scope is unknown; enable the AI registry of both servers, and log in as an administrator";

/// The prefixes of all config groups that the AI registry uses.
const GROUP_PREFIXES: [&str; 6] =
    ["agent", "mcp-", "nacre-ai-", PROMPT_INDEX_GROUP, "prompt__", "skill_"];

/// Identifies a resource in a namespace: `TYPE.NAME`, as in the data ID of its record.
pub type ResourceId = String;

/// The order in which a resource's configs are written. An index without its record would be served
/// as a public resource, and a record without its contents is unreadable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteOrder {
    Content,
    Record,
    Version,
    Index,
}

impl WriteOrder {
    pub fn new(name: &Name) -> Self {
        match (&*name.group, &*name.data_id) {
            (AI_CONTENT_GROUP, _) => Self::Content,
            (AI_RECORD_GROUP, _) => Self::Record,
            (MCP_INDEX_GROUP | AGENT_INDEX_GROUP | PROMPT_INDEX_GROUP, _)
            | (_, "skill_index.json" | "agentspec_index.json") => Self::Index,
            _ => Self::Version,
        }
    }
}

pub fn is_registry_group(group: &str) -> bool {
    GROUP_PREFIXES.iter().any(|prefix| group.starts_with(prefix))
}

/// Whether a config is a projection: a (possibly private) resource's copy in Nacos' layout.
pub fn is_projection(name: &Name) -> bool {
    ConfigClass::from_key(&name.group, &name.data_id) == ConfigClass::Projection
}

pub fn may_belong_to_resource(Name { group, data_id, .. }: &Name) -> bool {
    matches!(&**group, AGENT_INDEX_GROUP | "agent-version")
        || !ConfigClass::from_key(group, data_id).is_user()
}

/// Whether a config is an AI resource record or an MCP index. Such configs control whether a
/// resource exists and is visible, regardless of their content.
pub fn is_record_or_mcp_index(name: &Name) -> bool {
    matches!(&*name.group, AI_RECORD_GROUP | MCP_INDEX_GROUP)
}

pub fn record_name(namespace: &str, id: &str) -> Name {
    let (namespace, group) = (namespace.to_owned(), AI_RECORD_GROUP.to_owned());
    Name { namespace, group, data_id: format!("{id}.json") }
}

pub fn is_tombstone(record: &Value) -> bool {
    record["versions"].as_array().is_some_and(Vec::is_empty)
}

/// The configs of one namespace's AI registry on one server, and the resources that own them.
#[derive(Debug, Default)]
pub struct AiLayout {
    /// All configs in the groups that the AI registry uses, including any that applications own.
    pub configs: BTreeMap<Name, ConfigRow>,
    /// The configs (records and indexes) that define AI resources. A resource needs at least one.
    pub roots: Vec<(ResourceId, Name)>,
    /// The record of each AI resource, including the records of deleted resources.
    pub records: BTreeMap<ResourceId, Value>,
    /// The names of the tombstone records that deleted AI resources leave behind.
    pub tombstones: BTreeSet<Name>,
    /// Deleted resources whose configs are still being removed.
    pub deleting: BTreeSet<ResourceId>,
    /// The type and name of each AI resource, as shown in messages.
    pub titles: BTreeMap<ResourceId, String>,
    /// Maps a group and a name or name prefix to the owning resource. A prefix is empty or ends
    /// with a separator.
    owners: BTreeMap<(String, String), ResourceId>,
}

impl AiLayout {
    pub fn parse(
        configs: Vec<ConfigRow>,
        jobs: usize,
        read: impl Fn(&Name) -> Result<Option<String>, HttpError> + Sync,
    ) -> Result<Self, HttpError> {
        let is_root =
            |name: &&Name| is_record_or_mcp_index(name) || name.group == AGENT_INDEX_GROUP;
        let roots: Vec<_> = configs.iter().map(|row| &row.name).filter(is_root).collect();
        let mut layout = Self::default();
        for names in roots.chunks(super::configs::PAGE_ROWS) {
            for (name, content) in names.iter().zip(parallel::map(names, jobs, |it| read(it))) {
                let Some(content) = content? else { continue };
                let root = serde_json::from_str(&content).unwrap_or_default();
                match &*name.group {
                    AI_RECORD_GROUP => layout.add_record(name, &root),
                    MCP_INDEX_GROUP => layout.add_mcp_index(name, &root),
                    _ => layout.add_agent_index(name, &root),
                }
            }
        }
        layout.configs = configs.into_iter().map(|row| (row.name.clone(), row)).collect();
        Ok(layout)
    }

    pub fn owner(&self, group: &str, name: &str) -> Option<&ResourceId> {
        if !is_registry_group(group) {
            return None;
        }
        let starts = name.rmatch_indices(['-', '.', ':']).map(|(at, _)| &name[..=at]);
        let mut keys = [name].into_iter().chain(starts).chain([""]);
        keys.find_map(|key| self.owners.get(&(group.to_owned(), key.to_owned())))
    }

    /// Returns the tombstone of a private MCP server if it must be copied to `target`. The
    /// tombstone keeps the endpoints private and the name reserved. It replaces only an older
    /// public tombstone, because a newer one means that the name was released.
    pub fn tombstone_to_copy(
        &self,
        target: &Self,
        namespace: &str,
        id: &str,
    ) -> Option<&ConfigRow> {
        let record = self.records.get(id)?;
        let is_private = |record: &Value| record["scope"] == "PRIVATE";
        let is_older = |other: &Value| other["revision"].as_u64() < record["revision"].as_u64();
        let is_reservation = id.starts_with("mcp.") && is_tombstone(record) && is_private(record);
        let is_missing = !target.titles.contains_key(id)
            && target.records.get(id).is_none_or(|other| !is_private(other) && is_older(other));
        let is_settled = !self.deleting.contains(id) && !target.deleting.contains(id);
        let row = self.configs.get(&record_name(namespace, id));
        row.filter(|_| is_reservation && is_missing && is_settled)
    }

    /// Treats ownerless Nacos-format copies as separate resources, for when records are unreadable.
    pub fn make_projections_own_resources(&mut self) {
        let is_unowned =
            |name: &&Name| is_projection(name) && self.owner(&name.group, &name.data_id).is_none();
        let names: Vec<_> = self.configs.keys().filter(is_unowned).cloned().collect();
        for name in names {
            self.set_owner(&format!("config {name}"), &name.group, &name.data_id);
        }
    }

    fn set_owner(&mut self, id: &str, group: &str, key: &str) {
        self.owners.insert((group.to_owned(), key.to_owned()), id.to_owned());
    }

    fn add_root(&mut self, id: &str, kind: &str, name: &str, config: &Name) {
        let kind = match kind {
            "mcp" => "MCP server",
            "agentspec" => "agent spec",
            other => other,
        };
        self.titles.insert(id.to_owned(), format!("{kind} {} {name}", config.namespace));
        self.roots.push((id.to_owned(), config.clone()));
        self.set_owner(id, &config.group, &config.data_id);
    }

    fn add_record(&mut self, config: &Name, record: &Value) {
        let id = config.data_id.strip_suffix(".json").unwrap_or(&config.data_id);
        let (kind, key) = id.split_once('.').unwrap_or((id, ""));
        let name = record["name"].as_str().unwrap_or(key);
        self.set_owner(id, AI_CONTENT_GROUP, &format!("{id}."));
        self.records.insert(id.to_owned(), record.clone());
        if is_tombstone(record) {
            self.tombstones.insert(config.clone());
            self.deleting.extend(record["pending"].is_object().then(|| id.to_owned()));
            return;
        }
        self.add_root(id, kind, name, config);
        if kind == "mcp" {
            return self.set_mcp_owner(id, name, &string(&record["extra"], &["id"]));
        }
        let Some(prefix) = layout::group_prefix(kind) else { return };
        for version in array(record, &["versions"]) {
            self.set_owner(
                id,
                &layout::version_group(prefix, name, &string(version, &["version"])),
                "",
            );
        }
        let (group, data_id) = layout::index_key(kind, name);
        self.set_owner(id, &group, &data_id);
    }

    fn add_mcp_index(&mut self, config: &Name, index: &Value) {
        let name = index["name"].as_str().unwrap_or(&config.data_id);
        let id = resource_data_id_prefix("mcp", name);
        self.add_root(&id, "mcp", name, config);
        if let Some(mcp_id) = config.data_id.strip_suffix("-mcp-versions.json") {
            self.set_mcp_owner(&id, name, mcp_id);
        }
    }

    fn set_mcp_owner(&mut self, id: &str, name: &str, mcp_id: &str) {
        for group in ["mcp-server", "mcp-tools", "mcp-resources"] {
            self.set_owner(id, group, &format!("{mcp_id}-"));
        }
        self.set_owner(id, MCP_SERVICE_GROUP, name);
        self.set_owner(id, MCP_SERVICE_GROUP, &format!("{name}::"));
    }

    fn add_agent_index(&mut self, config: &Name, index: &Value) {
        let versions = array(index, &["versionDetails"]);
        let Some(name) = index["name"].as_str().filter(|_| !versions.is_empty()) else { return };
        let (id, encoded) = (resource_data_id_prefix("agent", name), &config.data_id);
        self.add_root(&id, "agent", name, config);
        self.set_owner(&id, "agent-endpoints", &format!("{encoded}::"));
        for version in versions {
            self.set_owner(
                &id,
                "agent-version",
                &format!("{encoded}-{}", string(version, &["version"])),
            );
        }
    }
}
