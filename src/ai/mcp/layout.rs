//! The configs in which Nacos stores MCP servers, and which gateways read.

use super::spec::Content;
use super::{basic_info, id, online_versions};
use crate::document::{self, items, text};
use crate::record::{Record, Version};
use crate::store::{File, Key, Store};
use crate::{Error, Result};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::HashMap;

const VERSIONS_GROUP: &str = "mcp-server-versions";
const SERVER_GROUP: &str = "mcp-server";
const TOOLS_GROUP: &str = "mcp-tools";
const RESOURCES_GROUP: &str = "mcp-resources";

const VERSIONS_SUFFIX: &str = "-mcp-versions.json";
const TAG: &str = "nacos.internal.config=mcp";
const NAME_TAG: &str = "mcpServerName=";

/// The config API's limit for one tag.
const TAG_CHARS_MAX: usize = 64;

thread_local! {
    /// Names and IDs from this core's last scan, so that a list does not scan once per server.
    /// Entries are only hints, and are verified on use.
    static LAST_SCAN: RefCell<HashMap<String, String>> = RefCell::default();
}

pub fn versions_key(id: &str) -> Key {
    Key::new(VERSIONS_GROUP, format!("{id}{VERSIONS_SUFFIX}"))
}

fn version_key(group: &str, record: &Record, version: &Version) -> Key {
    Key::new(group, format!("{}-{}-{group}.json", id(record), version.version))
}

fn file(record: &Record, key: Key, content: &Value) -> File {
    // With the space, disabling the server does not make the config grow at a full quota.
    let padding = if content["enabled"] == true { " " } else { "" };
    let file = File::json(key, format!("{content}{padding}"));
    File { tags: TAG.to_owned(), app_name: record.name.clone(), ..file }
}

/// The files of a version. The server file comes after those that it refers to.
pub fn version_files(record: &Record, version: &Version, content: &Content) -> Vec<File> {
    let mut server = basic_info(record, version, content);
    // The versions file is the authority; here the member would become stale.
    document::remove(&mut server["versionDetail"], "is_latest");
    let mut files = Vec::new();
    for (group, member, part) in [
        (TOOLS_GROUP, "toolsDescriptionRef", &content.tools),
        (RESOURCES_GROUP, "resourceDescriptionRef", &content.resources),
    ] {
        if let Some(part) = part {
            let key = version_key(group, record, version);
            server[member] = key.data_id.as_str().into();
            files.push(file(record, key, part));
        }
    }
    files.push(file(record, version_key(SERVER_GROUP, record, version), &server));
    files
}

pub fn versions_file(record: &Record, latest: &Version, content: &Content) -> File {
    let mut info = basic_info(record, latest, content);
    info["latestPublishedVersion"] = latest.version.as_str().into();
    info["versionDetails"] = online_versions(record);
    let file = file(record, versions_key(id(record)), &info);
    if NAME_TAG.len() + record.name.len() > TAG_CHARS_MAX {
        return file;
    }
    File { tags: format!("{TAG},{NAME_TAG}{}", record.name), ..file }
}

/// A config that holds a JSON object.
fn read(store: &Store, namespace: &str, key: &Key) -> Option<Value> {
    serde_json::from_str(&store.get(namespace, key)?.content).ok().filter(Value::is_object)
}

/// The name in the versions file with this ID.
pub fn name_by_id(store: &Store, namespace: &str, id: &str) -> Option<String> {
    let key = versions_key(id);
    let tags = store.tags(namespace, &key)?;
    match tags.split(',').find_map(|tag| tag.strip_prefix(NAME_TAG)) {
        Some(name) => Some(name.to_owned()),
        // A long name has no tag, and programs that use the config SDK cannot set one.
        None => text(&read(store, namespace, &key)?["name"]).map(str::to_owned),
    }
}

/// Whether any config is named after this ID.
pub fn is_id_in_use(store: &Store, namespace: &str, id: &str) -> bool {
    let has_id = |group| store.list(namespace, group).iter().any(|key| key.data_id.starts_with(id));
    has_id(VERSIONS_GROUP) || has_id(SERVER_GROUP)
}

/// The names of all servers that have a versions file.
pub fn names(store: &Store, namespace: &str) -> Vec<String> {
    let mut keys = store.list(namespace, VERSIONS_GROUP);
    keys.sort_by(|a, b| b.data_id.cmp(&a.data_id));
    let entry = |key: &Key| {
        let id = key.data_id.strip_suffix(VERSIONS_SUFFIX)?;
        Some((name_by_id(store, namespace, id)?, id.to_owned()))
    };
    // If two files have the same name, every node chooses the smaller ID.
    let ids: HashMap<_, _> = keys.iter().filter_map(entry).collect();
    let names = ids.keys().cloned().collect();
    LAST_SCAN.set(ids);
    names
}

fn id_by_name(store: &Store, namespace: &str, name: &str) -> Option<String> {
    let scanned = || LAST_SCAN.with_borrow(|ids| ids.get(name).cloned());
    let is_current = |id: &String| name_by_id(store, namespace, id).is_some_and(|it| it == name);
    scanned().filter(is_current).or_else(|| {
        names(store, namespace);
        scanned()
    })
}

pub fn published_namespaces(store: &Store) -> Vec<String> {
    store.namespaces(VERSIONS_GROUP)
}

/// The basic information of the latest version, which is cheaper to read than its content.
pub fn published_summary(store: &Store, record: &Record) -> Option<Value> {
    let latest = record.latest()?;
    let mut summary = read(store, &record.namespace, &versions_key(id(record)))?;
    let members = json!({
        "namespaceId": record.namespace,
        "id": id(record),
        "name": record.name,
        "enabled": record.enabled,
        "version": latest.version,
        "versionDetail": super::version_detail(record, latest),
        "latestPublishedVersion": latest.version,
        "versionDetails": online_versions(record),
    });
    document::merge(&mut summary, members);
    Some(summary)
}

/// The record that a versions file describes.
pub fn read_record(
    store: &Store,
    namespace: &str,
    name: &str,
    id: Option<&str>,
) -> Result<Option<Record>> {
    let id = id.map(str::to_owned).or_else(|| id_by_name(store, namespace, name));
    let stored = id.as_deref().and_then(|id| store.get(namespace, &versions_key(id)));
    let (Some(id), Some(stored)) = (id, stored) else { return Ok(None) };
    let info: Value = serde_json::from_str(&stored.content).unwrap_or_default();
    let mut record = Record::new(name);
    namespace.clone_into(&mut record.namespace);
    record.extra.insert("id".to_owned(), id.into());
    record.enabled = info["enabled"] != false;
    record.description = info["description"].as_str().unwrap_or_default().to_owned();
    (record.create_time, record.update_time) = (stored.created_ms, stored.modified_ms);
    for detail in items(&info["versionDetails"]) {
        if let Some(name) = text(&detail["version"]).filter(|it| record.version(it).is_none()) {
            let time = document::parse_date(&detail["release_date"]).unwrap_or(stored.created_ms);
            let version = record.add_online(name, info["latestPublishedVersion"] == name)?;
            (version.create_time, version.update_time, version.publish_time) = (time, time, time);
        }
    }
    Ok((!record.versions.is_empty()).then_some(record))
}

pub fn read_content(store: &Store, record: &Record, version: &Version) -> Result<Content> {
    let read = |key: Key| {
        read(store, &record.namespace, &key).ok_or_else(|| {
            let (id, group) = (&key.data_id, &key.group);
            Error::internal(format!("config {id} in group {group} is missing or no JSON object"))
        })
    };
    let server = read(version_key(SERVER_GROUP, record, version))?;
    let part = |group: &str, member: &str| {
        let key = text(&server[member]).map(|data_id| Key::new(group, data_id));
        // As in Nacos, a reference to a missing file means that there is no such part.
        key.filter(|key| store.tags(&record.namespace, key).is_some()).map(&read).transpose()
    };
    let tools = part(TOOLS_GROUP, "toolsDescriptionRef")?;
    let resources = part(RESOURCES_GROUP, "resourceDescriptionRef")?;
    Ok(Content::new(server, tools, resources))
}
