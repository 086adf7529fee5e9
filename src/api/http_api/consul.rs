//! Consul's HTTP API: a read-only catalog (`consul.md`), and the registrations of Dapr (`dapr.md`).
//!
//! The paths are at the root and have Consul's credentials and error format, so they are not in
//! Nacos' route table. A request is matched here if that table has no route for it.

mod agent;
mod blocking;
mod cache;
mod catalog;
mod collector;
mod document;
mod entry;
mod instance;
mod pace;
mod query;
mod reaper;
mod registration;
mod request;
mod store;

use super::operation::prelude::*;
use super::operation::{self, HandlerFuture};
use super::route::{Route, Verb, Version};
use super::{Api, Outcome, REJECT_DELAY, admission, request_budget, response};
use http::request::Parts;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_shards::health::policy::Policy;
use nacre_shards::message::result::ErrorKind;
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::{ConnectionInfo, Incoming, Method, StatusCode, header, pause};
pub use reaper::remove_dead_instances;
use request::Request;
use std::sync::LazyLock;

#[derive(Debug, Clone)]
pub struct ConsulSettings {
    /// How long a Dapr sidecar must be dead before its instance is removed.
    pub remove_after_ms: u64,
    pub probes: Policy,
}

pub type Handler = for<'a> fn(ConsulCall<'a>) -> HandlerFuture<'a>;

pub struct ConsulCall<'a> {
    request: &'a Request<'a>,
    settings: &'a ConsulSettings,
    /// The path parameter, decoded; empty if the route has none.
    parameter: &'a str,
    body: Incoming,
}

/// Defines a Consul operation. Its handler must check the permission for each service.
macro_rules! consul {
    (|$call:pat_param| $body:expr) => {
        Operation::new(operation::Handler::Consul(|$call| Box::pin(async move { $body })))
            .naming()
            .authenticated()
    };
}

/// Requests to these paths wait for the node to start, as a Dapr sidecar never retries them.
const STARTUP_PATHS: [&str; 2] = ["/v1/agent/self", "/v1/agent/service/register"];

static OPERATIONS: &[Operation] = &[
    consul!(|call| agent::describe_agent(call.request)).describes_node().takes(&["dc"]).route(
        Get,
        "/v1/agent/self",
        READ,
    ),
    consul!(|call| store::register(call.request, call.settings, call.body).await.map(empty_reply))
        .body_limit(store::BODY_BYTES_MAX)
        .point(Point::NamingInstanceRegister)
        .takes(&["{} dc"])
        .route(Put, "/v1/agent/service/register", WRITE),
    consul!(|call| store::deregister(call.request, call.parameter).await.map(empty_reply))
        .point(Point::NamingInstanceDeregister)
        .takes(&["dc"])
        .route(Put, "/v1/agent/service/deregister/{id}", WRITE),
    consul!(|call| query::get_service_health(call.request, call.parameter).await)
        .point(Point::NamingServiceSubscribe)
        .takes(&["dc passing:b cached:b tag filter index wait"])
        .route(Get, "/v1/health/service/{name}", READ),
    consul!(|call| query::get_health_state(call.request).await)
        .point(Point::NamingServiceSubscribe)
        .takes(&["dc filter index wait"])
        .route(Get, "/v1/health/state/any", READ),
    consul!(|call| catalog::list_services(call.request).await)
        .point(Point::NamingServiceSubscribe)
        .takes(&["dc index wait"])
        .route(Get, "/v1/catalog/services", READ),
    consul!(|call| query::get_catalog_service(call.request, call.parameter).await)
        .point(Point::NamingServiceSubscribe)
        .takes(&["dc tag index wait"])
        .route(Get, "/v1/catalog/service/{name}", READ),
    consul!(|call| Ok(agent::get_leader(call.request))).describes_node().route(
        Get,
        "/v1/status/leader",
        READ,
    ),
];

static ROUTES: LazyLock<Vec<Route>> =
    LazyLock::new(|| OPERATIONS.iter().flat_map(Operation::routes).collect());

fn empty_reply((): ()) -> Reply {
    reply::text(StatusCode::OK, "")
}

/// Returns the Consul routes. Their metrics indexes follow those of Nacos' routes.
pub fn routes() -> impl Iterator<Item = &'static Route> {
    ROUTES.iter()
}

/// Returns the index of the matching route, and the undecoded path parameter.
fn find_route(path: &str) -> Option<(usize, &str)> {
    routes().enumerate().find_map(|(index, route)| match route.path.split_once('{') {
        Some((prefix, _)) => Some((index, path.strip_prefix(prefix).filter(|it| !it.is_empty())?)),
        None => (route.path == path).then_some((index, "")),
    })
}

/// Handles a request that no Nacos route matches. Sets `number` to the route's metrics index.
pub(super) async fn serve(
    api: &Api,
    conn: ConnectionInfo,
    head: &Parts,
    body: Incoming,
    number: &mut usize,
) -> Reply {
    let path = head.uri.path();
    if api.is_console || !agent::is_consul_path(path) {
        return api.not_found(&head.method, path);
    }
    let Some(settings) = &api.info.settings.consul else {
        let text = "the Consul API is disabled; set nacre.consul.enabled=true";
        return reply::text(StatusCode::NOT_FOUND, text);
    };
    let Some((index, parameter)) = find_route(path) else { return agent::unsupported_reply() };
    *number = super::installed_routes().len() + index;
    let route = &ROUTES[index];
    let methods: &[Method] =
        if route.verb == Verb::Get { &[Method::GET, Method::HEAD] } else { &[Method::PUT] };
    if !methods.contains(&head.method) {
        let allowed = route.verb.allowed_methods();
        let text = format!("method not allowed; expected {allowed}");
        let reply = reply::text(StatusCode::METHOD_NOT_ALLOWED, text);
        return reply::with_header(reply, header::ALLOW, allowed);
    }
    if let Some(module) = admission::disabled_module(api.function_mode(), route) {
        return admission::reject_disabled_route(route, module).await;
    }
    if let Some(limited) = admission::rate_limit(api, route, (conn.peer.ip(), head)).await {
        return limited;
    }
    let mut request = Request::new(api, route, &conn, head);
    let outcome = authenticate_and_dispatch(&mut request, route, settings, (parameter, body)).await;
    request.finish_audit(&outcome);
    match outcome
        .and_then(|reply| request_budget::enforce_response_budget(reply, &head.method, route))
    {
        Ok(reply) => reply,
        Err(rejection) => {
            request.record_rejection(parameter, &rejection);
            if rejection.reason == ErrorKind::Busy {
                // Delay the rejection, because Dapr retries a failed blocking query immediately.
                pause(REJECT_DELAY).await;
            }
            response::rejection_reply(&rejection, Version::V1)
        }
    }
}

async fn authenticate_and_dispatch(
    request: &mut Request<'_>,
    route: &Route,
    settings: &ConsulSettings,
    (parameter, body): (&str, Incoming),
) -> Outcome {
    request.parse_query()?;
    request.authenticate(STARTUP_PATHS.contains(&route.path)).await?;
    admission::reject_if_lists_incomplete(request.api, route, false)?;
    let parameter = request::decode_segment(parameter)?;
    let operation::Handler::Consul(handler) = route.operation.handler else {
        return Err(unexpected_reply());
    };
    handler(ConsulCall { request, settings, parameter: &parameter, body }).await
}
