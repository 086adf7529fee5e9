//! Tracks the owners of AI resources inside the store. `src/ai/README.md` has the record format.

use crate::auth::private::{DataIdMatcher, PrivateClaim, PrivateResources};
use crate::auth::resource::ResourceKind;
use crate::config::class::{AI_RECORD_GROUP, MCP_SERVICE_GROUP};
use crate::config::entry::{Entry, Variant};
use crate::config::layout;
use crate::config::rules::Limits;
use crate::config::table::Tables;
use crate::durable::command::{Command, Publish};
use crate::key::ConfigKey;
use bytes::Bytes;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many leading bytes of a record to search for the owner, which precedes all long fields.
const RECORD_HEAD_BYTES: usize = 4_096;

/// In-memory index of the configs and services of private AI resources, built from their records.
#[derive(Debug, Default)]
pub(super) struct PrivateResourceIndex {
    /// The private configs and services, by namespace and by the key of their resource's record.
    claims: BTreeMap<Box<str>, BTreeMap<ConfigKey, Vec<Arc<PrivateClaim>>>>,
    /// The namespaces that have changed since the index was last published.
    changed: BTreeSet<Box<str>>,
    published: PrivateResources,
}

impl PrivateResourceIndex {
    /// Updates the index. Must be called for every config change.
    pub fn on_config_changed(&mut self, entry: &Entry) {
        let name = entry.key.name();
        if name.group != AI_RECORD_GROUP {
            return;
        }
        let new = entry.formal.as_ref().and_then(|record| private_claims(name.data_id, record));
        let records = self.claims.entry(name.namespace.into()).or_default();
        if records.get(&entry.key) != new.as_ref() {
            self.changed.insert(name.namespace.into());
        }
        match new {
            Some(new) => records.insert(entry.key.clone(), new),
            None => records.remove(&entry.key),
        };
        if records.is_empty() {
            self.claims.remove(name.namespace);
        }
    }

    pub fn clear(&mut self) {
        self.changed.extend(std::mem::take(&mut self.claims).into_keys());
    }

    /// Publishes the index to readers. Call it before publishing configs, or private ones may leak.
    pub fn swap_tables(&mut self, tables: &Tables) {
        if self.changed.is_empty() {
            return;
        }
        for namespace in std::mem::take(&mut self.changed) {
            let records = self.claims.get(&namespace).into_iter().flat_map(BTreeMap::values);
            self.published.set_namespace_claims(&namespace, records.flatten());
        }
        tables.identities().set_private_configs(self.published.clone());
    }
}

/// Returns the configs and services a private AI resource owns, including those being removed.
fn private_claims(data_id: &str, record: &Variant) -> Option<Vec<Arc<PrivateClaim>>> {
    memchr::memmem::find(record_leading_bytes(record), b"PRIVATE")?;
    let record: Value = serde_json::from_str(&record.content()).ok()?;
    if record["scope"] != "PRIVATE" {
        return None;
    }
    let (kind, name) = (data_id.split_once('.')?.0, record["name"].as_str()?);
    let (retired, mut keys) = (array_items(&record["pending"]["retired"]), Vec::new());
    if let Some(prefix) = layout::group_prefix(kind) {
        let retired = retired.iter().map(|retired| &retired["version"]);
        let versions = array_items(&record["versions"]).iter().chain(retired);
        for version in versions.filter_map(|version| version["version"].as_str()) {
            keys.push((layout::version_group(prefix, name, version), DataIdMatcher::All));
        }
        // The index config is private only while the resource is published; otherwise an
        // application may use that key.
        if record["enabled"] == true && record["labels"]["latest"].is_string() {
            let (group, data_id) = layout::index_key(kind, name);
            keys.push((group, DataIdMatcher::One(data_id)));
        }
    } else if kind == "mcp" {
        for id in retired.iter().chain([&record]).filter_map(|it| it["extra"]["id"].as_str()) {
            let index = DataIdMatcher::One(format!("{id}-mcp-versions.json"));
            keys.push(("mcp-server-versions".to_owned(), index));
            for group in ["mcp-server", "mcp-tools", "mcp-resources"] {
                let (prefix, suffix) = (format!("{id}-"), format!("-{group}.json"));
                keys.push((group.to_owned(), DataIdMatcher::Pattern { prefix, suffix }));
            }
        }
    }
    for key in array_items(&record["pending"]["stale"]) {
        let (group, data_id) = (key["group"].as_str()?, key["dataId"].as_str()?);
        keys.push((group.to_owned(), DataIdMatcher::One(data_id.to_owned())));
    }
    // A record may list a key as both current and stale; the duplicate must not count as a change.
    keys.sort();
    keys.dedup();
    let owner: Arc<str> = record["owner"].as_str().unwrap_or_default().into();
    let claim = |kind, group: &str, data_ids| {
        Arc::new(PrivateClaim { kind, group: group.into(), data_ids, owner: owner.clone() })
    };
    let mut claims: Vec<_> = keys
        .into_iter()
        .map(|(group, data_ids)| claim(ResourceKind::Config, &group, data_ids))
        .collect();
    // Endpoints may stay registered after their MCP server is deleted, so they remain private while
    // its tombstone exists.
    if kind == "mcp" {
        let services =
            DataIdMatcher::Pattern { prefix: format!("{name}::"), suffix: String::new() };
        claims.push(claim(ResourceKind::Naming, MCP_SERVICE_GROUP, services));
    }
    (!claims.is_empty()).then_some(claims)
}

fn array_items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn record_leading_bytes(record: &Variant) -> &[u8] {
    &record.escaped[..record.escaped.len().min(RECORD_HEAD_BYTES)]
}

pub fn records_owned_by(tables: &Tables, user: &str) -> Vec<ConfigKey> {
    // To skip decoding most records, search for the name's longest part that JSON never escapes.
    let plain = user.split(|it: char| !it.is_ascii_alphanumeric()).max_by_key(|it| it.len());
    let finder = memchr::memmem::Finder::new(plain.unwrap_or_default());
    let is_owned = |entry: &&Arc<Entry>| {
        entry.key.name().group == AI_RECORD_GROUP
            && entry.formal.as_ref().is_some_and(|record| {
                finder.find(record_leading_bytes(record)).is_some()
                    && record_without_owner(&record.content(), user).is_some()
            })
    };
    let mut keys = Vec::new();
    for slot in tables.internal_slots() {
        keys.extend(slot.entries().iter().filter(is_owned).map(|entry| entry.key.clone()));
    }
    keys
}

/// Builds the command that clears a resource's owner; `None` if `user` does not own it. The command
/// is rejected with a conflict if the record changes first.
pub fn clear_owner_command(tables: &Tables, key: &ConfigKey, user: &str) -> Option<Bytes> {
    let entry = tables.get_any(key.name())?;
    let record = entry.formal.as_ref()?;
    let (content, md5) = (record_without_owner(&record.content(), user)?, record.md5.hex_bytes());
    let limits = Limits {
        grays_max: 0,
        history_entries_max: Limits::NO_HISTORY,
        history_bytes_max: u64::MAX,
        quotas: None,
    };
    let publish = Publish {
        cas_md5: str::from_utf8(&md5).ok()?,
        details: record.details(),
        ..Publish::new(record.modified_ms, limits, key.name(), &content)
    };
    Some(Command::Publish(publish).encode())
}

/// Blanks the record's owner by editing the text, which preserves padding and unknown fields.
fn record_without_owner(record: &str, user: &str) -> Option<String> {
    const KEY: &str = "\"owner\":";
    let start = record.find(KEY)? + KEY.len();
    let rest = record[start..].trim_start().strip_prefix(&Value::from(user).to_string())?;
    let padding = " ".repeat(record.len() - start - rest.len() - 2);
    (!user.is_empty()).then(|| format!("{}\"\"{padding}{rest}", &record[..start]))
}

#[cfg(test)]
mod tests;
