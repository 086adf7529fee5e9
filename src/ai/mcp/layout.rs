//! The configs in which Nacos stores MCP servers, and which gateways read.

use super::spec::Content;
use super::{basic_info, online_versions_json, server_id};
use crate::cache::{self, Entry};
use crate::document::{self, items, text};
use crate::record::{Record, Version};
use crate::store::{ConfigFile, Key, Store};
use crate::{Error, Result};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::rc::Rc;

const VERSIONS_GROUP: &str = "mcp-server-versions";
const SERVER_GROUP: &str = "mcp-server";
const TOOLS_GROUP: &str = "mcp-tools";
const RESOURCES_GROUP: &str = "mcp-resources";

const VERSIONS_SUFFIX: &str = "-mcp-versions.json";
const TAG: &str = "nacos.internal.config=mcp";
const NAME_TAG: &str = "mcpServerName=";

/// Maximum characters in one config tag, as enforced by the config API.
const TAG_CHARS_MAX: usize = 64;

pub fn version_index_key(id: &str) -> Key {
    Key::new(VERSIONS_GROUP, format!("{id}{VERSIONS_SUFFIX}"))
}

fn version_key(group: &str, record: &Record, version: &Version) -> Key {
    Key::new(group, format!("{}-{}-{group}.json", server_id(record), version.version))
}

fn config_file(record: &Record, key: Key, content: &Value) -> ConfigFile {
    // Pad `true` to the length of `false`, so that a server can be disabled at a full quota.
    let padding = if content["enabled"] == true { " " } else { "" };
    let file = ConfigFile::json(key, format!("{content}{padding}"));
    ConfigFile { tags: TAG.to_owned(), app_name: record.name.clone(), ..file }
}

/// Builds the configs of a version. The server config is last, because it refers to the others.
pub fn version_files(record: &Record, version: &Version, content: &Content) -> Vec<ConfigFile> {
    let mut server = basic_info(record, version, content);
    // Omit `is_latest`: the version index is authoritative, and a copy here would become stale.
    document::take_field(&mut server["versionDetail"], "is_latest");
    let mut files = Vec::new();
    for (group, member, part) in [
        (TOOLS_GROUP, "toolsDescriptionRef", &content.tools),
        (RESOURCES_GROUP, "resourceDescriptionRef", &content.resources),
    ] {
        if let Some(part) = part {
            let key = version_key(group, record, version);
            server[member] = key.data_id.as_str().into();
            files.push(config_file(record, key, part));
        }
    }
    files.push(config_file(record, version_key(SERVER_GROUP, record, version), &server));
    files
}

pub fn index_file(record: &Record, latest: &Version, content: &Content) -> ConfigFile {
    let mut info = basic_info(record, latest, content);
    info["latestPublishedVersion"] = latest.version.as_str().into();
    info["versionDetails"] = online_versions_json(record);
    let file = config_file(record, version_index_key(server_id(record)), &info);
    if NAME_TAG.len() + record.name.len() > TAG_CHARS_MAX {
        return file;
    }
    ConfigFile { tags: format!("{TAG},{NAME_TAG}{}", record.name), ..file }
}

fn read_object(store: &Store, namespace: &str, key: &Key) -> Result<Option<Value>> {
    Ok(store.get_json(namespace, key)?.filter(Value::is_object))
}

pub fn name_by_id(store: &Store, namespace: &str, id: &str) -> Result<Option<String>> {
    let key = version_index_key(id);
    let Some(tags) = store.tags(namespace, &key) else { return Ok(None) };
    Ok(match tags.split(',').find_map(|tag| tag.strip_prefix(NAME_TAG)) {
        Some(name) => Some(name.to_owned()),
        // The name tag is missing if the name is too long or the config was written with an SDK.
        None => store.outline(namespace, &key)?.and_then(|it| Some(text(&it["name"])?.to_owned())),
    })
}

pub fn is_id_in_use(store: &Store, namespace: &str, id: &str) -> bool {
    let has_id = |group| !store.list_prefix(namespace, group, id).is_empty();
    has_id(VERSIONS_GROUP) || has_id(SERVER_GROUP)
}

fn ids_cache_key(namespace: &str) -> String {
    format!("mcp-ids {namespace}")
}

/// Maps MCP server names to IDs, and caches the map so that a list request scans only once.
fn scan_server_ids(store: &Store, namespace: &str) -> Result<Rc<Entry>> {
    crate::metrics::count_versions_file_scan();
    let mut ids = Map::new();
    // If two MCP servers have the same name, every node chooses the one with the smaller ID.
    for key in store.list(namespace, VERSIONS_GROUP) {
        if let Some(id) = key.data_id.strip_suffix(VERSIONS_SUFFIX)
            && let Some(name) = name_by_id(store, namespace, id)?
        {
            ids.entry(name).or_insert(id.into());
        }
    }
    Ok(cache::put(ids_cache_key(namespace), Entry::from_tree(ids.into())))
}

pub fn server_names(store: &Store, namespace: &str) -> Result<BTreeSet<String>> {
    let ids = scan_server_ids(store, namespace)?;
    Ok(ids.tree.as_object().into_iter().flat_map(Map::keys).cloned().collect())
}

fn id_by_name(store: &Store, namespace: &str, name: &str) -> Result<Option<String>> {
    let find = |ids: Rc<Entry>| ids.tree[name].as_str().map(str::to_owned);
    if let Some(id) = cache::get(&ids_cache_key(namespace)).and_then(find)
        && name_by_id(store, namespace, &id)?.is_some_and(|it| it == name)
    {
        return Ok(Some(id));
    }
    Ok(find(scan_server_ids(store, namespace)?))
}

pub fn namespaces_with_servers(store: &Store) -> Vec<String> {
    store.namespaces_with_group(VERSIONS_GROUP)
}

/// Reads the latest version's summary from the index, which is cheaper than reading its content.
pub fn latest_summary(store: &Store, record: &Record) -> Result<Option<Value>> {
    let summary = read_object(store, &record.namespace, &version_index_key(server_id(record)))?;
    let (Some(latest), Some(mut summary)) = (record.latest(), summary) else { return Ok(None) };
    let members = json!({
        "namespaceId": record.namespace,
        "id": server_id(record),
        "name": record.name,
        "enabled": record.enabled,
        "version": latest.version,
        "versionDetail": super::version_detail(record, latest),
        "latestPublishedVersion": latest.version,
        "versionDetails": online_versions_json(record),
    });
    document::merge_non_null(&mut summary, members);
    Ok(Some(summary))
}

pub fn read_record(
    store: &Store,
    namespace: &str,
    name: &str,
    id: Option<&str>,
) -> Result<Option<Record>> {
    let id = id.map_or_else(|| id_by_name(store, namespace, name), |id| Ok(Some(id.to_owned())))?;
    let Some(id) = id else { return Ok(None) };
    let key = version_index_key(&id);
    let Some(info) = store.outline(namespace, &key)? else { return Ok(None) };
    let (created_ms, modified_ms) =
        store.created_and_modified_ms(namespace, &key).unwrap_or_default();
    let mut record = Record::new(name);
    namespace.clone_into(&mut record.namespace);
    record.extra.insert("id".to_owned(), id.into());
    record.enabled = info["enabled"] != false;
    record.description = info["description"].as_str().unwrap_or_default().to_owned();
    (record.create_time, record.update_time) = (created_ms, modified_ms);
    for detail in items(&info["versionDetails"]) {
        if let Some(name) = text(&detail["version"]).filter(|it| record.version(it).is_none()) {
            let time = document::parse_date(&detail["release_date"]).unwrap_or(created_ms);
            let version = record.add_online(name, info["latestPublishedVersion"] == name)?;
            (version.create_time, version.update_time, version.publish_time) = (time, time, time);
        }
    }
    Ok((!record.versions.is_empty()).then_some(record))
}

/// The keys of a version's server, tools and resources configs.
pub fn content_keys(store: &Store, record: &Record, version: &Version) -> Result<[Option<Key>; 3]> {
    let key = version_key(SERVER_GROUP, record, version);
    let server = store.outline(&record.namespace, &key)?.unwrap_or_default();
    let part = |group: &str, member: &str| {
        let key = text(&server[member]).map(|data_id| Key::new(group, data_id));
        // As in Nacos, a reference to a missing config is treated like no reference.
        key.filter(|key| store.tags(&record.namespace, key).is_some())
    };
    let tools = part(TOOLS_GROUP, "toolsDescriptionRef");
    Ok([Some(key), tools, part(RESOURCES_GROUP, "resourceDescriptionRef")])
}

pub fn read_content(store: &Store, record: &Record, version: &Version) -> Result<Content> {
    let read = |key: Key| {
        read_object(store, &record.namespace, &key)?.ok_or_else(|| {
            let (id, group) = (&key.data_id, &key.group);
            Error::internal(format!("config {id} in group {group} is missing or no JSON object"))
        })
    };
    let [server, tools, resources] =
        content_keys(store, record, version)?.map(|key| key.map(read).transpose());
    Ok(Content::new(server?.unwrap_or_default(), tools?, resources?))
}
