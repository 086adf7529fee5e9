//! The routes that search a registry and copy MCP servers from it.

use super::source::{self, ImportSource, SOURCES};
use crate::document::{self, items, text, without_nulls};
use crate::lifecycle::Repository;
use crate::mcp::Mcp;
use crate::mcp::spec::ServerSpec;
use crate::mcp::write::{self, Mode};
use crate::registry::server_json::{self, DELETED};
use crate::{Context, Error, Response, Result, work};
use serde_json::{Value, json};

const ITEMS_MAX: usize = 500;

pub async fn list_sources(cx: &Context) -> Result<Response> {
    let is_mcp = cx.param("resourceType").is_none_or(|kind| kind == "mcp");
    let configured = &crate::settings().import_endpoints;
    let enabled = SOURCES.iter().filter(|(id, _)| is_mcp && configured.contains_key(*id));
    let describe = |(id, name): &(&str, &str)| {
        json!({
            "sourceId": id,
            "pluginName": id,
            "displayName": name,
            "description": "MCP servers from a registry with the community's API",
            "resourceTypes": ["mcp"],
            "enabled": true,
            "capabilities": ["search", "validate", "execute"],
        })
    };
    Ok(Response::data(enabled.map(describe).collect::<Vec<_>>()))
}

pub async fn search_registry(cx: &Context) -> Result<Response> {
    let source = ImportSource::from_request(cx)?;
    let limit = cx.int_param("limit")?.unwrap_or(30).clamp(1, 100);
    let mut query = vec![("limit", limit.to_string()), ("version", "latest".to_owned())];
    query.extend(cx.param("query").map(|search| ("search", search.to_owned())));
    query.extend(cx.param("cursor").map(|cursor| ("cursor", cursor.to_owned())));
    let page = source.search(query).await?;
    let describe = |entry: &Value| {
        let server = source::entry_server_json(entry);
        let mut item = document::pick_fields(server, &["name", "version", "description"]);
        item["externalId"] = text(&server["name"])?.into();
        item["metadata"] =
            without_nulls(json!({"repository": server["repository"]["url"].as_str()}));
        Some(item)
    };
    let entries = items(&page["servers"]);
    let available = entries.iter().filter(|entry| source::entry_status(entry) != DELETED);
    let servers: Vec<_> = available.filter_map(describe).collect();
    // Nacos' registry sends a cursor even with its last page, so treat an empty page as the end.
    let cursor = text(&page["metadata"]["nextCursor"]).filter(|_| !entries.is_empty());
    let data = json!({"items": servers, "nextCursor": cursor, "hasMore": cursor.is_some()});
    Ok(Response::data(without_nulls(data)))
}

enum ImportAction {
    Add(ServerSpec),
    Replace(ServerSpec),
    Conflict,
    Invalid(Error),
}

struct ImportPlan {
    /// Each server's name and version, and the planned action.
    items: Vec<(Value, ImportAction)>,
    /// A digest of the fetched servers. `execute` uses it to detect changes since `validate`.
    token: String,
}

async fn selected_servers(cx: &Context) -> Result<Vec<(String, String)>> {
    let selected: Vec<Value> = cx.required_json("selectedItems").await?;
    if selected.len() > ITEMS_MAX {
        crate::metrics::count_limit_reached("import_items");
        return Err(Error::invalid(format!("an import can have {ITEMS_MAX} items")));
    }
    let address = |item: &Value| {
        let name = text(&item["externalId"]).or(text(&item["name"]));
        let name = name.ok_or_else(|| Error::required("selectedItems[].externalId"))?;
        let version = text(&item["version"]).unwrap_or("latest");
        // The name and version become path segments, so reject path traversal.
        if [name, version].iter().any(|segment| segment.split('/').any(|it| it == "..")) {
            return Err(Error::invalid("`selectedItems` must not contain `..`"));
        }
        Ok((name.to_owned(), version.to_owned()))
    };
    selected.iter().map(address).collect()
}

async fn plan_import(cx: &Context) -> Result<ImportPlan> {
    let (source, requested) = (ImportSource::from_request(cx)?, selected_servers(cx).await?);
    let overwrite = cx.bool_param("overwriteExisting")?.unwrap_or(false);
    let servers = source.fetch_servers(requested.clone()).await?;
    let token = crate::naming::sha256_hex(&work::encode_json_between(b"", &servers, b"")?);
    let mut items = Vec::new();
    for ((name, version), server) in requested.into_iter().zip(servers) {
        let mut item = json!({"externalId": name, "name": name, "version": version});
        let server = server.filter(|server| server["name"] == name.as_str());
        let server = server.ok_or_else(|| Error::not_found("the source has no such server"));
        let action = match server.and_then(|it| server_json::to_specification(cx.namespace(), it)) {
            Err(error) => ImportAction::Invalid(error),
            Ok(spec) => {
                item["version"] = spec.version.as_str().into();
                let record = Repository::<Mcp>::new(cx).find(&spec.name).await?;
                match record.is_some_and(|record| record.version(&spec.version).is_some()) {
                    false if spec.content.server["status"] == DELETED => {
                        ImportAction::Invalid(Error::invalid("the source has deleted this version"))
                    }
                    false => ImportAction::Add(spec),
                    true if overwrite => ImportAction::Replace(spec),
                    true => ImportAction::Conflict,
                }
            }
        };
        items.push((item, action));
    }
    Ok(ImportPlan { items, token })
}

const VERSION_EXISTS: &str = "this version exists";

pub async fn validate_import(cx: &Context) -> Result<Response> {
    let ImportPlan { items, token } = plan_import(cx).await?;
    let describe = |(mut item, action): (Value, ImportAction)| {
        let members = match action {
            ImportAction::Add(_) => json!({"status": "VALID"}),
            ImportAction::Replace(_) => json!({"status": "WARNING", "warnings": [VERSION_EXISTS]}),
            ImportAction::Conflict => json!({"status": "CONFLICT", "errors": [VERSION_EXISTS]}),
            ImportAction::Invalid(error) => json!({"status": "INVALID", "errors": [error.message]}),
        };
        document::merge_non_null(&mut item, members);
        item
    };
    let items: Vec<_> = items.into_iter().map(describe).collect();
    Ok(Response::data(json!({"validationToken": token, "items": items})))
}

pub async fn execute_import(cx: &Context) -> Result<Response> {
    let skip_invalid = cx.bool_param("skipInvalid")?.unwrap_or(false);
    let ImportPlan { items, token } = plan_import(cx).await?;
    if cx.param("validationToken").is_some_and(|param| param != token) {
        return Err(Error::conflict("the selected servers have changed; validate them again"));
    }
    for (item, action) in items.iter().filter(|_| !skip_invalid) {
        if let ImportAction::Invalid(error) = action {
            let (name, reason) = (&item["name"], &error.message);
            return Err(Error::invalid(format!("nothing was imported: {name}: {reason}")));
        }
    }
    let mut results = Vec::new();
    for (mut item, action) in items {
        let (status, reason) = match action {
            ImportAction::Add(spec) => save(cx, spec, Mode::Release).await,
            ImportAction::Replace(spec) => save(cx, spec, Mode::Update { as_latest: false }).await,
            ImportAction::Conflict => ("SKIPPED", Some(VERSION_EXISTS.to_owned())),
            ImportAction::Invalid(error) => ("SKIPPED", Some(error.message)),
        };
        document::merge_non_null(&mut item, json!({"status": status, "errorMessage": reason}));
        results.push(item);
    }
    let count = |status: &str| results.iter().filter(|item| item["status"] == status).count();
    Ok(Response::data(json!({
        "success": count("FAILED") == 0,
        "totalCount": results.len(),
        "successCount": count("SUCCESS"),
        "failedCount": count("FAILED"),
        "skippedCount": count("SKIPPED"),
        "results": results,
    })))
}

async fn save(cx: &Context, spec: ServerSpec, mode: Mode) -> (&'static str, Option<String>) {
    match write::save(cx, spec, mode).await {
        Ok(_) => ("SUCCESS", None),
        Err(error) => ("FAILED", Some(error.message)),
    }
}
