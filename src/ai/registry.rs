//! The read API of the community's MCP registry. It has no authentication, so it serves only the
//! online versions of enabled `PUBLIC` servers.

mod schema;
mod secrets;
pub(crate) mod server_json;

use crate::Verb::Get;
use crate::lifecycle::Repository;
use crate::mcp::{self, Mcp};
use crate::record::{Record, Scope, Version};
use crate::{Context, Error, Response, Result, Route, work};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::HashSet;

const LIMIT_DEFAULT: i64 = 30;
const LIMIT_MAX: i64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Api {
    /// `/v0`, as in Nacos: names and descriptions are served as they are stored.
    Nacos,
    /// The official API, `/v0.1`; its clients validate names and descriptions against the schema.
    Official,
}

pub fn routes() -> Vec<Route> {
    if !crate::settings().mcp_registry {
        return Vec::new();
    }
    let routes = |(prefix, api): (&str, Api)| {
        let path = |rest: &str| format!("{prefix}/servers{rest}");
        let list = async move |cx: &Context| list_servers(cx, api).await;
        let versions = async move |cx: &Context| list_versions(cx, api).await;
        let version = async move |cx: &Context| get_version(cx, api).await;
        [
            Route::registry_api(Get, &path(""), list),
            Route::registry_api(Get, &path("/{name}/versions"), versions),
            Route::registry_api(Get, &path("/{name}/versions/{version}"), version),
        ]
    };
    [("/v0", Api::Nacos), ("/v0.1", Api::Official)].into_iter().flat_map(routes).collect()
}

/// The requested namespace, or else all namespaces with published MCP servers, `public` first.
fn requested_namespaces(cx: &Context) -> Vec<String> {
    if cx.param("namespaceId").is_some() {
        return vec![cx.namespace().to_owned()];
    }
    let mut namespaces = mcp::namespaces_with_servers(cx.store());
    namespaces.sort_by_cached_key(|namespace| (namespace != "public", namespace.clone()));
    namespaces
}

fn is_served(record: &Record) -> bool {
    record.scope == Scope::Public && record.resolve_online(None, None).is_some()
}

/// Encodes a version as a registry entry; `None` for a deleted one that the request excludes.
async fn encode_entry(
    cx: &Context,
    api: Api,
    record: &Record,
    version: &Version,
) -> Result<Option<Box<RawValue>>> {
    let cx = &cx.in_namespace(&record.namespace);
    work::check_memory()?;
    let content = mcp::content_without_tools(cx, record, version).await?;
    // By default, `updated_since` includes deleted versions, so that syncing clients see deletions.
    let has_deleted =
        cx.bool_param("include_deleted")?.unwrap_or(cx.param("updated_since").is_some());
    if content.server["status"] == server_json::DELETED && !has_deleted {
        return Ok(None);
    }
    let (backend, frontend) = mcp::endpoints::list_endpoints(cx, record, &content).await?;
    let mut entry =
        server_json::registry_entry_json(record, version, &content, &backend, &frontend);
    if api == Api::Official {
        schema::apply_schema_limits(&mut entry["server"]);
    }
    work::to_raw_json(&entry).map(Some)
}

async fn served_records(cx: &Context, name_filter: impl Fn(&str) -> bool) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for namespace in requested_namespaces(cx) {
        let listed = Repository::<Mcp>::new(&cx.in_namespace(&namespace)).list().await?;
        records.extend(listed.into_iter().filter(|it| is_served(it) && name_filter(&it.name)));
    }
    Ok(records)
}

fn versions_newest_first(record: &Record) -> Vec<&Version> {
    let mut versions: Vec<_> = record.online_versions().collect();
    versions.reverse();
    versions.sort_by_key(|version| Reverse(version.publish_time));
    versions
}

fn updated_since_ms(cx: &Context) -> Result<Option<i64>> {
    // The `+` of an offset arrives as a space if the client has not encoded it.
    let parse = |text: &str| text.replace(' ', "+").parse();
    let time = cx.param("updated_since").map(parse).transpose();
    let time = time.map_err(|_| Error::invalid("`updated_since` must be an RFC 3339 time"))?;
    Ok(time.map(Timestamp::as_millisecond))
}

async fn list_servers(cx: &Context, api: Api) -> Result<Response> {
    let limit = cx.int_param("limit")?.unwrap_or(LIMIT_DEFAULT);
    if limit < 1 {
        return Err(Error::invalid("`limit` must be at least 1"));
    }
    let since_ms = updated_since_ms(cx)?;
    let requested = cx.param("version").or(since_ms.is_none().then_some("latest"));
    let matches = |(record, version): &(&Record, &Version)| {
        let has_version = match requested {
            Some("latest") => mcp::is_latest(record, version),
            requested => requested.is_none_or(|requested| requested == version.version),
        };
        let updated_ms = server_json::last_modified_ms(record, version) as i64;
        has_version && since_ms.is_none_or(|since_ms| updated_ms >= since_ms)
    };
    let search = cx.param("search").unwrap_or_default().to_lowercase();
    let has_text = |name: &str| name.to_lowercase().contains(&search);
    let name_matches = |name: &str| {
        has_text(name) || api == Api::Official && has_text(&schema::qualified_server_name(name))
    };
    let (mut records, mut names) = (served_records(cx, name_matches).await?, HashSet::new());
    // Of MCP servers with the same name, keep the first, which a lookup by name also finds.
    records.retain(|record| match api {
        Api::Nacos => names.insert(record.name.clone()),
        Api::Official => names.insert(schema::qualified_server_name(&record.name)),
    });
    let versions =
        |record| versions_newest_first(record).into_iter().map(move |version| (record, version));
    let matched: Vec<_> = records.iter().flat_map(versions).filter(matches).collect();
    let (mut servers, mut offset) = (Vec::new(), cursor_index(cx.param("cursor"), &matched)?);
    while servers.len() < limit.min(LIMIT_MAX) as usize
        && let Some((record, version)) = matched.get(offset)
    {
        servers.extend(encode_entry(cx, api, record, version).await?);
        offset += 1;
    }
    let mut metadata = json!({"count": servers.len()});
    if let Some((record, version)) = matched.get(offset) {
        let key = json!([record.namespace, record.name, version.version]);
        metadata["nextCursor"] = hex::encode(key.to_string()).into();
    }
    Ok(page_response(servers, metadata))
}

/// The index at which to resume listing. A cursor names the next entry, so it stays valid when
/// earlier entries are added or removed. A numeric cursor is an offset, as in Nacos.
fn cursor_index(cursor: Option<&str>, entries: &[(&Record, &Version)]) -> Result<usize> {
    let cursor = cursor.unwrap_or("0");
    if let Ok(offset) = cursor.parse() {
        return Ok(offset);
    }
    let key = hex::decode(cursor).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let [namespace, name, version]: [String; 3] =
        key.ok_or_else(|| Error::invalid("`cursor` must be the `nextCursor` of a response"))?;
    let key = (namespace != "public", &namespace, &name);
    let order = |it: &Record| (it.namespace != "public", &it.namespace, &it.name).cmp(&key);
    let first = entries.partition_point(|(record, _)| order(record).is_lt());
    let mut versions = entries[first..].iter().take_while(|(record, _)| order(record).is_eq());
    Ok(first + versions.position(|(_, it)| it.version == version).unwrap_or(0))
}

fn page_response(servers: Vec<Box<RawValue>>, metadata: Value) -> Response {
    #[derive(Serialize)]
    struct ServerPage {
        metadata: Value,
        servers: Vec<Box<RawValue>>,
    }
    Response::json(ServerPage { metadata, servers })
}

fn server_not_found() -> Error {
    Error::not_found("Server not found")
}

async fn find_served_record(cx: &Context) -> Result<Record> {
    let name = cx.required("name")?;
    for namespace in requested_namespaces(cx) {
        let record = Repository::<Mcp>::new(&cx.in_namespace(&namespace)).find(name).await?;
        if let Some(record) = record.filter(is_served) {
            return Ok(record);
        }
    }
    if !name.starts_with(schema::LOCAL_PREFIX) {
        return Err(server_not_found());
    }
    let candidates =
        served_records(cx, |stored| schema::qualified_server_name(stored) == name).await?;
    candidates.into_iter().next().ok_or_else(server_not_found)
}

async fn list_versions(cx: &Context, api: Api) -> Result<Response> {
    let (record, mut servers) = (find_served_record(cx).await?, Vec::new());
    for version in versions_newest_first(&record) {
        servers.extend(encode_entry(cx, api, &record, version).await?);
    }
    let metadata = json!({"count": servers.len()});
    if servers.is_empty() { Err(server_not_found()) } else { Ok(page_response(servers, metadata)) }
}

async fn get_version(cx: &Context, api: Api) -> Result<Response> {
    let record = find_served_record(cx).await?;
    let requested = cx.param("version").filter(|version| *version != "latest");
    let version = record.resolve_online(requested, None).ok_or_else(server_not_found)?;
    encode_entry(cx, api, &record, version).await?.map(Response::json).ok_or_else(server_not_found)
}
