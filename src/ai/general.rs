//! AI routes without a resource type: capabilities, review pipelines, unsupported agent discovery.

use crate::Verb::{Any, Get};
use crate::{Context, Error, Response, Result, Route};
use serde_json::{Value, json};

pub const RAD_UNSUPPORTED: &str =
    "protocol-neutral agent discovery (RAD) is not supported; use the A2A agent card API";

pub fn routes() -> Vec<Route> {
    let mut routes = vec![
        Route::client_api(Get, "/capabilities", get_capabilities).authn_only(),
        Route::admin(Get, "/pipelines/list", list_pipelines)
            .name_param("resourceName")
            .with_params("resourceType! resourceName version pageNo:i pageSize:i"),
        Route::admin(Get, "/pipelines/detail", get_pipeline).with_params("pipelineId!"),
    ];
    let rad_paths = [
        "/agents",
        "/agents/search",
        "/agents/watch",
        "/agents/endpoints",
        "/agents/endpoints/heartbeat",
    ];
    // Require only authentication, because a 403 would make the client log in again.
    let unsupported =
        |path| Route::client_api(Any, path, reject_discovery).with_action(crate::Action::Read);
    routes.extend(rad_paths.map(|path| unsupported(path).authn_only()));
    routes
}

async fn get_capabilities(_: &Context) -> Result<Response> {
    let capabilities =
        json!({ "radV1": false, "mcp": true, "skill": true, "prompt": true, "agentSpec": true });
    Ok(Response::data(json!({ "schemaVersion": 1, "capabilities": capabilities })))
}

/// Always returns an empty page, because this server has no review pipeline.
async fn list_pipelines(cx: &Context) -> Result<Response> {
    cx.required("resourceType")?;
    Ok(Response::page(0, cx.page_params(100)?, Vec::<Value>::new()))
}

async fn get_pipeline(cx: &Context) -> Result<Response> {
    cx.required("pipelineId")?;
    Err(Error::not_found("pipeline execution not found: this server has no review pipeline"))
}

async fn reject_discovery(_: &Context) -> Result<Response> {
    Err(Error::unsupported(RAD_UNSUPPORTED))
}
