//! Imports from other servers: the tools of a running MCP server, and MCP servers from a registry.

mod address;
mod fetch;
mod servers;
mod source;
mod tools;

use crate::Action::{Read, Write};
use crate::Verb::{Get, Post};
use crate::{Context, Error, Response, Result, Route};
use fetch::FetchError;
use nacre_shards::health::policy::Network;
use nacre_transport::outbound::Endpoint;
use serde_json::Value;
use tools::Transport;

pub fn routes() -> Vec<Route> {
    vec![
        Route::console_only(Get, "/mcp/importToolsFromMcp", import_tools)
            .with_action(Write)
            .with_params("transportType! baseUrl! endpoint authToken"),
        Route::admin(Get, "/import/sources", servers::list_sources).with_params("resourceType"),
        Route::admin(Post, "/import/search", servers::search_registry)
            .with_action(Read)
            .with_params("resourceType! sourceId! query cursor limit:i"),
        Route::admin(Post, "/import/validate", servers::validate_import)
            .with_params("resourceType! sourceId! &selectedItems! overwriteExisting:b"),
        Route::admin(Post, "/import/execute", servers::execute_import).with_params(
            "resourceType! sourceId! &selectedItems! overwriteExisting:b skipInvalid:b \
             validationToken",
        ),
    ]
}

impl From<FetchError> for Error {
    fn from(error: FetchError) -> Self {
        if let Some(limit) = error.exceeded_limit_label() {
            crate::metrics::count_limit_reached(limit);
        }
        match error {
            FetchError::Busy | FetchError::Memory => Self::busy(error.to_string()),
            FetchError::PrivateAddress => Self::invalid(error.to_string()),
            _ => Self::internal(format!("import failed: {error}")),
        }
    }
}

/// Lists the tools of an MCP server. As in Nacos, a failure is HTTP 200 with an error code.
async fn import_tools(cx: &Context) -> Result<Response> {
    let (transport, base) = (cx.required("transportType")?, cx.required("baseUrl")?);
    Ok(fetch_tools(cx, transport, base).await.map_or_else(Response::error_with_200, Response::data))
}

async fn fetch_tools(cx: &Context, transport: &str, base: &str) -> Result<Vec<Value>> {
    let settings = crate::settings();
    if !settings.tool_import {
        return Err(Error::unsupported(
            "importing tools is disabled by nacos.console.ai.mcp.import.enabled",
        ));
    }
    let transport = match transport {
        "mcp-sse" => Transport::Sse,
        "mcp-streamable" => Transport::Streamable,
        _ => return Err(Error::invalid("`transportType` must be `mcp-sse` or `mcp-streamable`")),
    };
    let server = server_url(base, cx.param("endpoint"))?;
    let token = cx.param("authToken").map(str::to_owned);
    if token.as_ref().is_some_and(|token| !token.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(Error::invalid("`authToken` must be printable ASCII without spaces"));
    }
    let allowed = settings.tool_import_allowed.iter().filter_map(|range| Network::parse(range));
    let list = move |client: &fetch::Client| {
        tools::list_server_tools(client, transport, &client.server.url(), token.as_deref())
    };
    Ok(fetch::run_import(server, Some(allowed.collect()), list).await?)
}

/// Resolves `endpoint` against `base`. `endpoint` can replace only the path and the query.
fn server_url(base: &str, endpoint: Option<&str>) -> Result<Endpoint> {
    let invalid = |error| Error::invalid(format!("invalid `baseUrl` or `endpoint`: {error}"));
    let mut url = Endpoint::parse(base.trim()).map_err(invalid)?;
    if !url.is_http() || url.has_credentials {
        return Err(Error::invalid("`baseUrl` must be an http or https URL without credentials"));
    }
    let Some(endpoint) = endpoint else { return Ok(url) };
    let path = endpoint.split('?').next().unwrap_or_default();
    if path.starts_with("//") || path.contains("://") || path.contains('\\') {
        return Err(Error::invalid("`endpoint` must be a path, not a URL"));
    }
    let directory = url.target.split('?').next().unwrap_or_default().trim_end_matches('/');
    url.target = match endpoint.starts_with('/') {
        true => endpoint.to_owned(),
        false => format!("{directory}/{endpoint}"),
    };
    Endpoint::parse(&url.url()).map_err(invalid)
}
