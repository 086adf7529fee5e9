//! The layout of the configs in which Nacos 3.1 and 3.2 store A2A agent cards.

use super::card::{CardContent, RegistrationType};
use crate::document::{self, format_date, items, parse_date, text};
use crate::record::{Record, Version};
use crate::store::{ConfigFile, Key, Store};
use crate::{Error, Result};
use nacre_shards::config::layout::DATA_ID_BYTES_MAX;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const INDEX_GROUP: &str = "agent";
const CARD_GROUP: &str = "agent-version";

const ENCODED_PREFIX: &str = "____:";

/// Escapes a name for a data ID or service name: `Nacos Agent` becomes `____:Nacos_032Agent`.
pub fn encode_name(name: &str) -> String {
    let is_kept = |it: char| it.is_alphabetic() || "-.:".contains(it);
    if name.chars().all(is_kept) {
        return name.to_owned();
    }
    let escape = |it: char| match is_kept(it) {
        true => it.to_string(),
        false => format!("_{:03}", u32::from(it)),
    };
    std::iter::once(ENCODED_PREFIX.to_owned()).chain(name.chars().map(escape)).collect()
}

pub fn index_key(name: &str) -> Key {
    Key::new(INDEX_GROUP, encode_name(name))
}

pub fn card_key(name: &str, version: &str) -> Key {
    Key::new(CARD_GROUP, format!("{}-{version}", encode_name(name)))
}

fn config_file(record: &Record, key: Key, content: &Value) -> ConfigFile {
    let tags = format!("nacos.internal.config={}", key.group);
    ConfigFile { tags, app_name: record.name.clone(), ..ConfigFile::json(key, content.to_string()) }
}

pub fn card_file(record: &Record, version: &Version, content: &CardContent) -> ConfigFile {
    config_file(record, card_key(&record.name, &version.version), &content.clone().into_json())
}

pub fn index_file(record: &Record, latest: &CardContent) -> ConfigFile {
    config_file(record, index_key(&record.name), &summary(record, latest))
}

/// Builds the summary of an agent, in the format of Nacos' `AgentCardVersionInfo`.
pub fn summary(record: &Record, latest: &CardContent) -> Value {
    const SUMMARY_FIELDS: &[&str] =
        &["protocolVersion", "name", "description", "version", "iconUrl", "capabilities", "skills"];
    let mut summary = document::pick_fields(&latest.card, SUMMARY_FIELDS);
    summary["latestPublishedVersion"] = latest.version().into();
    summary["versionDetails"] = version_details(record);
    summary["registrationType"] = json!(latest.registration);
    summary
}

/// Lists the online versions. Sets both `latest` (Java clients) and `isLatest` (Python SDK).
pub fn version_details(record: &Record) -> Value {
    let detail = |version: &Version| {
        let is_latest = record.latest().is_some_and(|latest| latest.version == version.version);
        json!({
            "version": version.version,
            "createdAt": format_date(version.create_time),
            "updatedAt": format_date(version.update_time),
            "latest": is_latest,
            "isLatest": is_latest,
        })
    };
    record.online_versions().map(detail).collect()
}

/// Checks that a version's configs would not overwrite unrelated configs. Applications may use the
/// same groups, and data IDs can collide: version `c` of `a-b` and version `b-c` of `a`.
pub fn check_unique(store: &Store, namespace: &str, name: &str, version: &str) -> Result<()> {
    let keys = [(index_key(name), "versionDetails"), (card_key(name, version), "version")];
    for (key, member) in keys {
        let (data_id, group) = (&key.data_id, &key.group);
        if data_id.len() > DATA_ID_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the encoded name and version of the agent exceed {DATA_ID_BYTES_MAX} bytes"
            )));
        }
        let is_other = |config: Value| config["name"] != name || config[member].is_null();
        if store.outline(namespace, &key)?.is_some_and(is_other) {
            return Err(Error::conflict(format!(
                "config {data_id} in group {group} exists and does not belong to agent `{name}`"
            )));
        }
    }
    Ok(())
}

pub fn agent_names(store: &Store, namespace: &str) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for key in store.list(namespace, INDEX_GROUP) {
        let index = store.outline(namespace, &key)?.unwrap_or_default();
        let name = text(&index["name"]).filter(|name| encode_name(name) == key.data_id);
        names.extend(name.map(str::to_owned));
    }
    Ok(names)
}

pub fn read_record(store: &Store, namespace: &str, name: &str) -> Result<Option<Record>> {
    let index = store.outline(namespace, &index_key(name))?.filter(|index| index["name"] == name);
    let Some(index) = index else { return Ok(None) };
    let mut record = Record::new(name);
    namespace.clone_into(&mut record.namespace);
    for detail in items(&index["versionDetails"]) {
        if let Some(name) = text(&detail["version"]).filter(|it| record.version(it).is_none()) {
            let version = record.add_online(name, index["latestPublishedVersion"] == name)?;
            version.create_time = parse_date(&detail["createdAt"]).unwrap_or_default();
            version.update_time = parse_date(&detail["updatedAt"]).unwrap_or_default();
            version.publish_time = version.create_time;
        }
    }
    Ok((!record.versions.is_empty()).then_some(record))
}

pub fn read_card_content(store: &Store, record: &Record, version: &Version) -> Result<CardContent> {
    let key = card_key(&record.name, &version.version);
    let card = store.get_json(&record.namespace, &key)?.unwrap_or_default();
    let registration =
        text(&card["registrationType"]).and_then(|it| RegistrationType::parse(it).ok());
    CardContent::new(card, registration.unwrap_or(RegistrationType::Url)).map_err(|error| {
        let (id, reason) = (&key.data_id, error.message);
        Error::internal(format!(
            "config {id} in group {CARD_GROUP} is missing or invalid: {reason}"
        ))
    })
}
