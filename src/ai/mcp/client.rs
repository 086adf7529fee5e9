//! The MCP API for clients: its gRPC requests and HTTP routes.

use super::spec::ServerSpec;
use super::write::{self, Mode};
use super::{
    Mcp, UnsetFields, content_without_tools, endpoints, latest_summary, nulls, server_detail,
    server_id, version_not_found,
};
use crate::Action::Write;
use crate::Verb::{Get, Post};
use crate::document::{self, items};
use crate::lifecycle::Repository;
use crate::record::Record;
use crate::store::{Instance, Service};
use crate::{Context, Error, PartiallyCachedJson, Response, Result, Route, Rpc, search};
use nacre_proto::code::Code;
use serde_json::{Value, json};

const FILTER_VALUES_MAX: usize = 32;

pub fn client_rpcs() -> Vec<Rpc> {
    vec![
        Rpc::query(
            ["QueryMcpServerRequest", "QueryMcpServerResponse"],
            "mcpName",
            "mcpServerDetailInfo",
            query_server_rpc,
        ),
        Rpc::new(
            "ReleaseMcpServerRequest",
            "ReleaseMcpServerResponse",
            Write,
            "mcpName",
            release_server_rpc,
        ),
        Rpc::new(
            "McpServerEndpointRequest",
            "McpServerEndpointResponse",
            Write,
            "mcpName",
            change_endpoint_rpc,
        )
        .ephemeral(),
    ]
}

pub fn client_routes() -> Vec<Route> {
    vec![
        Route::client_api(Get, "/mcp", query_server_http)
            .name_param("mcpName")
            .with_params("mcpName! version"),
        Route::client_api(Post, "/mcp", release_server_http).name_param("mcpName").with_params(
            "&serverSpecification! mcpName &toolSpecification &resourceSpecification \
             &endpointSpecification createDraft:b",
        ),
        Route::client_api(Get, "/mcp/search", search_servers)
            .authn_only()
            .with_params("query tagsAll protocolsAny capabilitiesAny pageNo:i pageSize:i"),
    ]
}

async fn query_server(cx: &Context, unset: UnsetFields) -> Result<PartiallyCachedJson> {
    let record = Repository::<Mcp>::new(cx).get(cx.required("mcpName")?).await?;
    let requested = cx.param("version");
    let version = record
        .resolve_online(requested, None)
        .ok_or_else(|| version_not_found(&record, requested))?;
    server_detail(cx, &record, version, unset).await
}

async fn query_server_rpc(cx: &Context) -> Result<PartiallyCachedJson> {
    query_server(cx, UnsetFields::Omitted).await
}

async fn query_server_http(cx: &Context) -> Result<Response> {
    query_server(cx, UnsetFields::Null).await?.into_response()
}

async fn release_mcp_server(cx: &Context) -> Result<Record> {
    let mode =
        if cx.bool_param("createDraft")? == Some(true) { Mode::CreateDraft } else { Mode::Release };
    let spec = ServerSpec::from_request(cx).await?;
    if mode == Mode::Release
        && let Some(record) = write::find_withdrawn(cx, &spec).await?
    {
        return Ok(record);
    }
    write::save(cx, spec, mode).await
}

async fn release_server_rpc(cx: &Context) -> Result<Value> {
    Ok(json!({"mcpId": server_id(&release_mcp_server(cx).await?)}))
}

async fn release_server_http(cx: &Context) -> Result<Response> {
    Ok(Response::data(server_id(&release_mcp_server(cx).await?)))
}

pub(super) async fn parse_endpoint_request(cx: &Context) -> Result<(Record, Instance)> {
    let name = cx.required("mcpName")?;
    let host = document::parse_host("address", &cx.param("address").into())?;
    let port = document::parse_port("port", &cx.int_param("port")?.into())?;
    Ok((Repository::<Mcp>::new(cx).get(name).await?, Instance::new(host, port)))
}

async fn change_endpoint_rpc(cx: &Context) -> Result<Value> {
    let kind = cx.required("type")?;
    let (record, mut instance) = parse_endpoint_request(cx).await?;
    match kind {
        "registerEndpoint" => {
            let service = prepare_endpoint_registration(cx, &record, &mut instance).await?;
            cx.register_endpoints(&service, vec![instance]).await?;
        }
        "deregisterEndpoint" => {
            for service in services_listing_instance(cx, &record, &instance).await? {
                cx.deregister_endpoints(&service).await?;
            }
        }
        _ => {
            return Err(Error::invalid(
                "`type` must be `registerEndpoint` or `deregisterEndpoint`",
            ));
        }
    }
    Ok(json!({"type": kind}))
}

fn no_service_error(record: &Record) -> Error {
    Error::not_found(format!("MCP server `{}` has no service for endpoints", record.name))
        .with_code(Code::McpEndpointNotFound)
}

/// Adds the MCP version to an endpoint's metadata, and returns the service to register it in.
///
/// Offline versions accept endpoints too, so that they are ready when the version goes online, and
/// so that a client can register again after a reconnect.
pub(super) async fn prepare_endpoint_registration(
    cx: &Context,
    record: &Record,
    instance: &mut Instance,
) -> Result<Service> {
    let requested = cx.param("version");
    let version = requested.map_or(record.latest(), |version| record.version(version));
    let version = version.ok_or_else(|| version_not_found(record, requested))?;
    let content = content_without_tools(cx, record, version).await?;
    let service = endpoints::registration_service(cx.namespace(), &content);
    let service = service.ok_or_else(|| no_service_error(record))?;
    endpoints::authorize_service_access(cx, Write, &record.name, &service).await?;
    instance.metadata.extend(requested.map(|it| ("_mcp_server_version".to_owned(), it.to_owned())));
    Ok(service)
}

/// Finds the services from which to deregister an endpoint. The SDKs send no version, and the
/// latest may have changed since the registration, so all versions' services are searched.
pub(super) async fn services_listing_instance(
    cx: &Context,
    record: &Record,
    instance: &Instance,
) -> Result<Vec<Service>> {
    let requested = cx.param("version");
    let mut services: Vec<Service> = Vec::new();
    for version in record.versions.iter().filter(|it| requested.is_none_or(|v| v == it.version)) {
        let content = content_without_tools(cx, record, version).await?;
        services.extend(endpoints::registration_service(cx.namespace(), &content));
    }
    if services.is_empty() {
        return Err(no_service_error(record));
    }
    let mut listing = Vec::new();
    for service in &services {
        let instances = cx.store().instances(service).await?;
        if instances.iter().any(|it| it.ip == instance.ip && it.port == instance.port) {
            listing.push(service.clone());
        }
    }
    // Instance lists omit disabled instances, so with no match fall back to the last service.
    if listing.is_empty() {
        listing.extend(services.pop());
    }
    Ok(listing)
}

async fn search_servers(cx: &Context) -> Result<Response> {
    let page = cx.page_params(100)?;
    let [protocols, capabilities] =
        ["protocolsAny", "capabilitiesAny"].map(|name| cx.param_values(name));
    if protocols.len().max(capabilities.len()) > FILTER_VALUES_MAX {
        return Err(Error::invalid(format!("a filter has more than {FILTER_VALUES_MAX} values")));
    }
    let has_any = |filter: &[&str], values: &[Value]| {
        let has = |value: &Value| {
            value
                .as_str()
                .is_some_and(|values| filter.iter().any(|it| it.eq_ignore_ascii_case(values)))
        };
        filter.is_empty() || values.iter().any(has)
    };
    let matches = |summary: &Value| {
        has_any(&protocols, &[summary["protocol"].clone(), summary["frontProtocol"].clone()])
            && has_any(&capabilities, items(&summary["capabilities"]))
    };
    let records = search::search_online::<Mcp>(cx, "query").await?;
    let mut results = Vec::new();
    for record in &records {
        let is_unfiltered = protocols.is_empty() && capabilities.is_empty();
        if is_unfiltered || latest_summary(cx.store(), record)?.is_some_and(|it| matches(&it)) {
            results.push(record);
        }
    }
    let (total, mut summaries) = (results.len(), Vec::new());
    for record in page.slice(results) {
        if let Some(mut summary) = latest_summary(cx.store(), record)? {
            nulls::add_unset_server_fields(&mut summary);
            summaries.push(crate::work::to_raw_json(&summary)?);
        }
    }
    Ok(Response::page(total, page, summaries))
}
