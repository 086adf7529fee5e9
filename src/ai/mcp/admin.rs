//! The admin and console routes of MCP servers, apart from the common lifecycle.

use super::spec::ServerSpec;
use super::write::{self, Mode};
use super::{
    Mcp, UnsetFields, basic_info, content_without_tools, endpoints, layout, nulls, server_detail,
    server_id,
};
use super::{version_not_found, version_summary};
use crate::Verb::{Delete, Get, Post, Put};
use crate::document;
use crate::lifecycle::{self, Repository, ResourceType};
use crate::record::{Record, Version};
use crate::{Context, Error, Response, Result, Route, search};
use serde_json::{Value, json};

pub fn routes() -> Vec<Route> {
    const SERVER: &str = "mcpName mcpId version";
    const CONTENT: &str = "&serverSpecification! mcpName version &toolSpecification \
        &resourceSpecification &endpointSpecification";
    const UPDATE: &str = "&serverSpecification! mcpName &toolSpecification &resourceSpecification \
        &endpointSpecification latest:b";
    let named = [
        Route::admin(Get, "/mcp", get_server).with_params(SERVER),
        Route::admin(Post, "/mcp", create_server).with_params(CONTENT),
        Route::admin(Put, "/mcp", update).with_params(UPDATE),
        Route::admin(Delete, "/mcp", delete_server).with_params(SERVER),
        Route::admin(Get, "/mcp/versions", list_versions)
            .with_params("mcpName! status pageNo:i pageSize:i"),
        Route::admin(Get, "/mcp/version", get_version).with_params("mcpName! version!"),
        Route::admin(Post, "/mcp/draft", create_draft).with_params(CONTENT),
        Route::admin(Put, "/mcp/draft", update_draft).with_params(CONTENT),
    ];
    let list = Route::admin(Get, "/mcp/list", list_servers)
        .with_params("mcpName search scope owner pageNo:i pageSize:i");
    named.into_iter().map(|route| route.name_param("mcpName")).chain([list.authn_only()]).collect()
}

/// Looks up the server by `mcpName` or `mcpId`. If both are given, they must agree.
async fn find_server(cx: &Context) -> Result<Record> {
    let resources = Repository::<Mcp>::new(cx);
    let (name, mcp_id) = (cx.param("mcpName"), cx.param("mcpId"));
    let record = match (name, mcp_id) {
        (Some(name), _) => resources.find(name).await?,
        (None, Some(mcp_id)) => match layout::name_by_id(cx.store(), cx.namespace(), mcp_id)? {
            Some(name) => resources.find(&name).await?,
            None => resources.list().await?.into_iter().find(|record| server_id(record) == mcp_id),
        },
        (None, None) => return Err(Error::required("mcpName")),
    };
    let record = record.filter(|record| mcp_id.is_none_or(|mcp_id| mcp_id == server_id(record)));
    record.ok_or_else(|| Mcp::not_found(mcp_id.or(name).unwrap_or_default()))
}

/// Returns the version labeled `latest`, or the newest version if none is online.
fn default_version(record: &Record) -> Option<&Version> {
    record.latest().or(record.versions.last())
}

async fn get_server(cx: &Context) -> Result<Response> {
    let (record, requested) = (find_server(cx).await?, cx.param("version"));
    let version = requested.map_or(default_version(&record), |version| record.version(version));
    let version = version.ok_or_else(|| version_not_found(&record, requested))?;
    server_detail(cx, &record, version, UnsetFields::Null).await?.into_response()
}

async fn list_servers(cx: &Context) -> Result<Response> {
    let (page, records) = (cx.page_params(100)?, search::filter_records::<Mcp>(cx).await?);
    let (total, mut items) = (records.len(), Vec::new());
    for record in page.slice(records) {
        let mut item = Value::Object(lifecycle::summary_fields(cx, &record));
        if let Some(summary) = layout::latest_summary(cx.store(), &record)? {
            document::merge_non_null(&mut item, summary);
        } else if let Some(version) = default_version(&record) {
            let content = content_without_tools(cx, &record, version).await?;
            document::merge_non_null(&mut item, basic_info(&record, version, &content));
        }
        nulls::add_unset_server_fields(&mut item);
        items.push(crate::work::to_raw_json(&item)?);
    }
    Ok(Response::page(total, page, items))
}

/// Parses a request to publish an MCP server directly. A remote server must have an endpoint.
async fn parse_publish_without_draft(cx: &Context) -> Result<ServerSpec> {
    let spec = ServerSpec::from_request(cx).await?;
    match spec.has_endpoint || spec.content.is_stdio() {
        true => Ok(spec),
        false => Err(Error::required("endpointSpecification")),
    }
}

async fn create_server(cx: &Context) -> Result<Response> {
    Ok(Response::data(server_id(
        &write::save(cx, parse_publish_without_draft(cx).await?, Mode::Create).await?,
    )))
}

async fn update(cx: &Context) -> Result<Response> {
    let mode = Mode::Update { as_latest: cx.bool_param("latest")?.unwrap_or(true) };
    write::save(cx, parse_publish_without_draft(cx).await?, mode).await?;
    Ok(Response::ok())
}

async fn delete_server(cx: &Context) -> Result<Response> {
    let (record, resources) = (find_server(cx).await?, Repository::<Mcp>::new(cx));
    match cx.param("version") {
        None => resources.delete(&record.name).await?,
        Some(version) if record.version(version).is_none() => {
            return Err(version_not_found(&record, Some(version)));
        }
        Some(version) => {
            resources.update(&record.name, |record| record.remove_version(version)).await?;
        }
    }
    Ok(Response::ok())
}

async fn list_versions(cx: &Context) -> Result<Response> {
    let (name, page, status) = (cx.required("mcpName")?, cx.page_params(100)?, cx.param("status"));
    let record = Repository::<Mcp>::new(cx).get(name).await?;
    let matches = |version: &&Version| {
        status.is_none_or(|status| status.eq_ignore_ascii_case(version.status.as_str()))
    };
    let versions = record.versions.iter().rev().filter(matches);
    let versions: Vec<_> = versions.map(|version| version_summary(&record, version)).collect();
    let total = versions.len();
    let items = page.slice(versions);
    Ok(Response::page(total, page, items))
}

async fn get_version(cx: &Context) -> Result<Response> {
    let (name, version) = (cx.required("mcpName")?, cx.required("version")?);
    version_response(cx, &Repository::<Mcp>::new(cx).get(name).await?, version).await
}

async fn create_draft(cx: &Context) -> Result<Response> {
    save_draft(cx, Mode::CreateDraft).await
}

async fn update_draft(cx: &Context) -> Result<Response> {
    save_draft(cx, Mode::UpdateDraft).await
}

async fn save_draft(cx: &Context, mode: Mode) -> Result<Response> {
    let spec = ServerSpec::from_request(cx).await?;
    let version = spec.version.clone();
    version_response(cx, &write::save(cx, spec, mode).await?, &version).await
}

/// Responds with Nacos' `McpServerVersionDetail`, plus the endpoint specification for editors.
async fn version_response(cx: &Context, record: &Record, name: &str) -> Result<Response> {
    let version = record.version(name).ok_or_else(|| version_not_found(record, Some(name)))?;
    let content = Repository::<Mcp>::new(cx).read_content(record, version).await?;
    let mut detail = version_summary(record, version);
    let members = json!({
        "namespaceId": record.namespace,
        "mcpName": record.name,
        "serverSpecification": basic_info(record, version, &content),
        "toolSpecification": content.tools,
        "resourceSpecification": content.resources,
        "endpointSpecification": endpoints::endpoint_specification(&content),
        "resourceStatus": if record.enabled { "enable" } else { "disable" },
        "owner": record.owner,
        "scope": record.scope.as_str(),
        "labels": record.labels,
        "editingVersion": record.draft().map(|version| &version.version),
        "reviewingVersion": record.version_under_review().map(|version| &version.version),
        "onlineCount": record.online_versions().count(),
        "writable": cx.is_writable(record),
    });
    document::merge_non_null(&mut detail, members);
    Ok(Response::data(detail))
}
