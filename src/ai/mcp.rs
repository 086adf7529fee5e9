//! MCP servers: their versions, tools, resources and endpoints.

mod admin;
mod client;
pub(crate) mod endpoints;
mod layout;
mod nulls;
mod publisher;
pub(crate) mod spec;
pub(crate) mod write;

use crate::cache::Entry;
use crate::document::{self, format_date};
use crate::lifecycle::{Repository, ResourceType, StatusChange};
use crate::record::{Record, Version};
use crate::store::{ConfigFile, FixedAddressService, Key, Service, Store};
use crate::{Context, Error, PartiallyCachedJson, Result, Route, work};
use nacre_proto::code::Code;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub use client::client_rpcs;
pub(crate) use layout::{latest_summary, namespaces_with_servers};
use spec::Content;

pub fn mcp_routes() -> Vec<Route> {
    let mut routes = admin::routes();
    routes.extend(client::client_routes());
    routes.extend(publisher::routes());
    routes.extend(crate::lifecycle::routes::<Mcp>());
    routes
}

pub(crate) struct Mcp;

impl ResourceType for Mcp {
    type Content = Content;
    const KIND: &'static str = "mcp";
    const HAS_ENDPOINTS: bool = true;
    const PATH: &'static str = "/mcp";
    const NAME_FIELD: &'static str = "mcpName";

    fn version_files(
        record: &Record,
        version: &Version,
        content: &Content,
    ) -> Result<Vec<ConfigFile>> {
        Ok(layout::version_files(record, version, content))
    }

    fn version_service(
        record: &Record,
        version: &Version,
        content: &Content,
    ) -> Option<FixedAddressService> {
        endpoints::fixed_address_service(record, version, content)
    }

    fn referenced_services(record: &Record, content: &Content) -> Vec<Service> {
        endpoints::referenced_services(&record.namespace, content)
    }

    /// Always true: an index config is named after the server's unique ID, so it is never shared.
    fn owns_index_configs(_: &Record) -> bool {
        true
    }

    fn index_keys(record: &Record) -> Vec<Key> {
        vec![layout::version_index_key(server_id(record))]
    }

    fn index_files(record: &Record, latest: Option<&Content>) -> Result<Vec<ConfigFile>> {
        let latest = record.latest().zip(latest);
        Ok(Vec::from_iter(latest.map(|(it, content)| layout::index_file(record, it, content))))
    }

    fn foreign_names(store: &Store, namespace: &str) -> Result<BTreeSet<String>> {
        layout::server_names(store, namespace)
    }

    fn foreign_config_keys(store: &Store, record: &Record, version: &Version) -> Result<Vec<Key>> {
        Ok(layout::content_keys(store, record, version)?.into_iter().flatten().collect())
    }

    fn foreign_record(
        store: &Store,
        namespace: &str,
        name: &str,
        existing: Option<&Record>,
    ) -> Result<Option<Record>> {
        layout::read_record(store, namespace, name, existing.map(server_id))
    }

    fn foreign_content(store: &Store, record: &Record, version: &Version) -> Result<Content> {
        layout::read_content(store, record, version)
    }

    fn transition_response(record: &Record, version: &str, _: StatusChange) -> Value {
        record.version(version).map_or(Value::Null, |version| version_summary(record, version))
    }

    fn not_found(name: &str) -> Error {
        Error::not_found(format!("MCP server `{name}` not found"))
            .with_code(Code::McpServerNotFound)
    }
}

pub(crate) fn server_id(record: &Record) -> &str {
    record.extra.get("id").and_then(Value::as_str).unwrap_or_default()
}

fn version_not_found(record: &Record, version: Option<&str>) -> Error {
    let (name, version) = (&record.name, version.unwrap_or("latest"));
    Error::not_found(format!("version `{version}` of MCP server `{name}` not found"))
        .with_code(Code::McpVersionNotFound)
}

pub(crate) fn is_latest(record: &Record, version: &Version) -> bool {
    record.latest().is_some_and(|latest| latest.version == version.version)
}

/// Describes a version in the format of Nacos' `ServerVersionDetail`.
fn version_detail(record: &Record, version: &Version) -> Value {
    document::without_nulls(json!({
        "version": version.version,
        "release_date": (version.publish_time != 0).then(|| format_date(version.publish_time)),
        "is_latest": is_latest(record, version),
    }))
}

fn online_versions_json(record: &Record) -> Value {
    record.online_versions().map(|version| version_detail(record, version)).collect()
}

/// Describes a version in the format of Nacos' `McpServerVersionSummary`.
fn version_summary(record: &Record, version: &Version) -> Value {
    json!({
        "version": version.version,
        "status": version.status,
        "author": version.author,
        "description": version.commit_message,
        "latest": is_latest(record, version),
        "createTime": version.create_time,
        "updateTime": version.update_time,
    })
}

/// Describes a server in the format of Nacos' `McpServerBasicInfo`.
fn basic_info(record: &Record, version: &Version, content: &Content) -> Value {
    let mut info = content.server.clone();
    let mut detail = document::without_nulls(document::take_field(&mut info, "versionDetail"));
    document::merge_non_null(&mut detail, version_detail(record, version));
    let members = json!({
        "namespaceId": record.namespace,
        "id": server_id(record),
        "name": record.name,
        "version": version.version,
        "versionDetail": detail,
        "enabled": record.enabled,
    });
    document::merge_non_null(&mut info, members);
    info
}

/// Returns a version's server description, without its tools and resources.
pub(crate) async fn content_without_tools(
    cx: &Context,
    record: &Record,
    version: &Version,
) -> Result<Content> {
    let derive = |content: Content| Ok(Entry::from_tree(content.server));
    let entry =
        Repository::<Mcp>::new(cx).derive_cached((record, version), "server", derive).await?;
    Ok(Content { server: entry.copy_tree()?, tools: None, resources: None, address: None })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnsetFields {
    /// Unset fields are omitted, as in Nacos' gRPC API.
    Omitted,
    /// Unset fields are `null`, as in Nacos' HTTP API.
    Null,
}

/// Describes a server and its current endpoints in the format of Nacos' `McpServerDetailInfo`.
async fn server_detail(
    cx: &Context,
    record: &Record,
    version: &Version,
    unset: UnsetFields,
) -> Result<PartiallyCachedJson> {
    let encode = move |content: Content| {
        let mut members = json!({});
        for (name, part) in [("toolSpec", content.tools), ("resourceSpec", content.resources)] {
            if part.is_some() || unset == UnsetFields::Null {
                members[name] = part.unwrap_or_default();
            }
        }
        if unset == UnsetFields::Null {
            nulls::add_unset_tool_fields(&mut members["toolSpec"]);
        }
        Ok(Entry::new(work::encode_json_between(b"", &members, b"")?, content.server))
    };
    let purpose = format!("detail {unset:?}");
    let entry =
        Repository::<Mcp>::new(cx).derive_cached((record, version), &purpose, encode).await?;
    let content = Content::new(entry.copy_tree()?, None, None);
    let mut info = basic_info(record, version, &content);
    if !content.is_stdio() {
        let (backend, frontend) = endpoints::list_endpoints(cx, record, &content).await?;
        (info["backendEndpoints"], info["frontendEndpoints"]) = (backend.into(), frontend.into());
    }
    info["allVersions"] = online_versions_json(record);
    if unset == UnsetFields::Null {
        nulls::add_unset_detail_fields(&mut info);
    }
    PartiallyCachedJson::new(&entry.encoded, &info)
}
