//! The read API of the community's MCP registry. It has no authentication, so it serves only the
//! online versions of enabled `PUBLIC` servers.

pub(crate) mod server_json;

use crate::Verb::Get;
use crate::lifecycle::Resources;
use crate::mcp::{self, Mcp};
use crate::record::{Record, Scope, Version};
use crate::{Context, Error, Response, Result, Route};
use serde_json::{Value, json};

const LIMIT_DEFAULT: i64 = 30;
const LIMIT_MAX: i64 = 100;

pub fn routes() -> Vec<Route> {
    if !crate::settings().mcp_registry {
        return Vec::new();
    }
    vec![
        Route::registry(Get, "/v0/servers", list),
        Route::registry(Get, "/v0/servers/{name}/versions", versions),
        Route::registry(Get, "/v0/servers/{name}/versions/{version}", version),
        Route::registry(Get, "/v0.1/servers", list),
        Route::registry(Get, "/v0.1/servers/{name}/versions", versions),
        Route::registry(Get, "/v0.1/servers/{name}/versions/{version}", version),
    ]
}

/// The requested namespace, or all that have published servers, `public` first.
fn namespaces(cx: &Context) -> Vec<String> {
    if cx.param("namespaceId").is_some() {
        return vec![cx.namespace().to_owned()];
    }
    let mut namespaces = mcp::published_namespaces(cx.store());
    namespaces.sort_by_cached_key(|namespace| (namespace != "public", namespace.clone()));
    namespaces
}

fn is_served(record: &Record) -> bool {
    record.scope == Scope::Public && record.resolve(None, None).is_some()
}

async fn entry(cx: &Context, record: &Record, version: &Version) -> Result<Value> {
    let cx = &cx.in_namespace(&record.namespace);
    let content = Resources::<Mcp>::new(cx).content(record, version).await?;
    let (backend, frontend) = mcp::endpoints::list(cx, record, &content).await?;
    Ok(server_json::entry(record, version, &content, &backend, &frontend))
}

async fn list(cx: &Context) -> Result<Response> {
    let limit = cx.integer("limit")?.unwrap_or(LIMIT_DEFAULT);
    if limit < 1 {
        return Err(Error::invalid("`limit` must be at least 1"));
    }
    let offset: usize = (cx.param("cursor").unwrap_or("0").parse())
        .map_err(|_| Error::invalid("`cursor` must be the `nextCursor` of a response"))?;
    let search = cx.param("search").unwrap_or_default().to_lowercase();
    let matches =
        |record: &Record| is_served(record) && record.name.to_lowercase().contains(&search);
    let mut records = Vec::new();
    for namespace in namespaces(cx) {
        let listed = Resources::<Mcp>::new(&cx.in_namespace(&namespace)).list().await?;
        records.extend(listed.into_iter().filter(matches));
    }
    let mut servers = Vec::new();
    for record in records.iter().skip(offset).take(limit.min(LIMIT_MAX) as usize) {
        if let Some(latest) = record.latest() {
            servers.push(entry(cx, record, latest).await?);
        }
    }
    let mut metadata = json!({"count": servers.len()});
    if offset + servers.len() < records.len() {
        metadata["nextCursor"] = (offset + servers.len()).to_string().into();
    }
    Ok(Response::json(json!({"servers": servers, "metadata": metadata})))
}

fn not_found() -> Error {
    Error::not_found("Server not found")
}

async fn find(cx: &Context) -> Result<Record> {
    let name = cx.required("name")?;
    for namespace in namespaces(cx) {
        let record = Resources::<Mcp>::new(&cx.in_namespace(&namespace)).find(name).await?;
        if let Some(record) = record.filter(is_served) {
            return Ok(record);
        }
    }
    Err(not_found())
}

async fn versions(cx: &Context) -> Result<Response> {
    let (record, mut servers) = (find(cx).await?, Vec::new());
    for version in record.online() {
        servers.push(entry(cx, &record, version).await?);
    }
    Ok(Response::json(json!({"metadata": {"count": servers.len()}, "servers": servers})))
}

async fn version(cx: &Context) -> Result<Response> {
    let record = find(cx).await?;
    let wanted = cx.param("version").filter(|version| *version != "latest");
    let version = record.resolve(wanted, None).ok_or_else(not_found)?;
    Ok(Response::json(entry(cx, &record, version).await?))
}
