//! Which configs and services form an AI resource. `docs/ai.md` describes the layout.

use super::configs::{Name, Row};
use super::http::Fault;
use super::parallel;
use super::side::{rows, text};
use nacre_shards::config::search::{AI_CONTENT_GROUP, AI_RECORD_GROUP};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};

const MCP_INDEX_GROUP: &str = "mcp-server-versions";
const AGENT_INDEX_GROUP: &str = "agent";
const PROMPT_INDEX_GROUP: &str = "nacos-ai-prompt";

/// The start of every group that the registry uses.
const GROUP_PREFIXES: [&str; 6] =
    ["agent", "mcp-", "nacre-ai-", PROMPT_INDEX_GROUP, "prompt__", "skill_"];

/// Identifies a resource in a namespace: `TYPE.NAME`, as in the data ID of its record.
pub type Id = String;

/// The order in which a resource is written. Without its record, an index is served as a public
/// resource; without its contents, a record is unreadable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Content,
    Record,
    Version,
    Index,
}

impl Stage {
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

/// Whether a config decides which resources exist and who sees them, whatever its content is.
pub fn is_reserved(name: &Name) -> bool {
    matches!(&*name.group, AI_RECORD_GROUP | MCP_INDEX_GROUP)
}

pub fn record_name(namespace: &str, id: &str) -> Name {
    let (namespace, group) = (namespace.to_owned(), AI_RECORD_GROUP.to_owned());
    Name { namespace, group, data_id: format!("{id}.json") }
}

/// Whether this is the record of a deleted resource.
pub fn is_tombstone(record: &Value) -> bool {
    record["versions"].as_array().is_some_and(Vec::is_empty)
}

/// The registry of one server in one namespace.
#[derive(Debug, Default)]
pub struct Layout {
    /// The configs in the registry's groups. Applications may use some of these groups too.
    pub configs: BTreeMap<Name, Row>,
    /// The records and indexes that make a resource exist.
    pub roots: Vec<(Id, Name)>,
    /// The records of deleted resources.
    pub tombstones: BTreeSet<Name>,
    /// Deleted resources whose configs are still being removed.
    pub deleting: BTreeSet<Id>,
    /// The type and name of each resource, for messages.
    pub titles: BTreeMap<Id, String>,
    /// By group, and by a whole name or its start. A start is empty or ends with a separator.
    owners: BTreeMap<(String, String), Id>,
}

impl Layout {
    /// Reads the records and indexes among `configs`.
    ///
    /// # Errors
    /// `read` fails.
    pub fn read(
        configs: Vec<Row>,
        jobs: usize,
        read: impl Fn(&Name) -> Result<Option<String>, Fault> + Sync,
    ) -> Result<Self, Fault> {
        let is_root = |name: &&Name| is_reserved(name) || name.group == AGENT_INDEX_GROUP;
        let roots: Vec<_> = configs.iter().map(|row| &row.name).filter(is_root).collect();
        let mut layout = Self::default();
        for names in roots.chunks(super::configs::PAGE_ROWS) {
            for (name, content) in names.iter().zip(parallel::each(names, jobs, |it| read(it))) {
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

    /// The resource to which a config or a service belongs.
    pub fn owner(&self, group: &str, name: &str) -> Option<&Id> {
        if !is_registry_group(group) {
            return None;
        }
        let starts = name.rmatch_indices(['-', '.', ':']).map(|(at, _)| &name[..=at]);
        let mut keys = [name].into_iter().chain(starts).chain([""]);
        keys.find_map(|key| self.owners.get(&(group.to_owned(), key.to_owned())))
    }

    fn own(&mut self, id: &str, group: &str, key: &str) {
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
        self.own(id, &config.group, &config.data_id);
    }

    fn add_record(&mut self, config: &Name, record: &Value) {
        let id = config.data_id.strip_suffix(".json").unwrap_or(&config.data_id);
        let (kind, key) = id.split_once('.').unwrap_or((id, ""));
        let name = record["name"].as_str().unwrap_or(key);
        self.own(id, AI_CONTENT_GROUP, &format!("{id}."));
        if is_tombstone(record) {
            self.tombstones.insert(config.clone());
            self.deleting.extend(record["pending"].is_object().then(|| id.to_owned()));
            return;
        }
        self.add_root(id, kind, name, config);
        let prefix = match kind {
            "mcp" => return self.own_mcp(id, name, &text(&record["extra"], &["id"])),
            "prompt" => "prompt__",
            "skill" => "skill_",
            "agentspec" => "agentspec__",
            _ => return,
        };
        for version in rows(record, &["versions"]) {
            let group = format!("{prefix}{}__{}", hex(name), hex(&text(version, &["version"])));
            self.own(id, &shorten(prefix, group, 128), "");
        }
        if kind == "prompt" {
            let key = format!("{name}.json");
            let key = if is_plain(&key) && !key.starts_with("cipher-") { key } else { hex(&key) };
            self.own(id, PROMPT_INDEX_GROUP, &shorten("", key, 255));
        } else {
            let key = if is_plain(name) && !name.contains("__") { name.into() } else { hex(name) };
            let group = shorten(prefix, format!("{prefix}{key}"), 128);
            self.own(id, &group, &format!("{kind}_index.json"));
        }
    }

    fn add_mcp_index(&mut self, config: &Name, index: &Value) {
        let name = index["name"].as_str().unwrap_or(&config.data_id);
        let id = resource_id("mcp", name);
        self.add_root(&id, "mcp", name, config);
        if let Some(mcp_id) = config.data_id.strip_suffix("-mcp-versions.json") {
            self.own_mcp(&id, name, mcp_id);
        }
    }

    fn own_mcp(&mut self, id: &str, name: &str, mcp_id: &str) {
        for group in ["mcp-server", "mcp-tools", "mcp-resources"] {
            self.own(id, group, &format!("{mcp_id}-"));
        }
        self.own(id, "mcp-endpoints", name);
        self.own(id, "mcp-endpoints", &format!("{name}::"));
    }

    fn add_agent_index(&mut self, config: &Name, index: &Value) {
        let versions = rows(index, &["versionDetails"]);
        let Some(name) = index["name"].as_str().filter(|_| !versions.is_empty()) else { return };
        let (id, encoded) = (resource_id("agent", name), &config.data_id);
        self.add_root(&id, "agent", name, config);
        self.own(&id, "agent-endpoints", &format!("{encoded}::"));
        for version in versions {
            self.own(&id, "agent-version", &format!("{encoded}-{}", text(version, &["version"])));
        }
    }
}

fn resource_id(kind: &str, name: &str) -> Id {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match name.len() <= 128 && name.bytes().all(is_plain) {
        true => format!("{kind}.{name}"),
        false => format!("{kind}.sha256:{}", digits(&Sha256::digest(name))),
    }
}

fn is_plain(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte))
        && !lower.starts_with("enc.")
        && lower.strip_prefix("sha256.").is_none_or(|digest| digest.len() != 64)
}

fn digits(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn hex(text: &str) -> String {
    format!("enc.{}", digits(text.as_bytes()))
}

fn shorten(prefix: &str, key: String, bytes_max: usize) -> String {
    match key.len() <= bytes_max {
        true => key,
        false => format!("{prefix}sha256.{}", digits(&Sha256::digest(key))),
    }
}
