//! The five calls of Consul's HTTP API that Dapr's `consul` name resolver makes (`dapr.md`).
//!
//! The paths are at the root and have Consul's credentials and error format, so they are not in
//! Nacos' route table. A request is matched here if that table has no route for it.

mod instance;
mod query;
mod reaper;
mod registration;
mod request;
mod store;

use super::route::{Action, Label, Route, Scope, Verb, Version};
use super::{Api, Endpoint, Outcome, REFUSED_DELAY};
use super::{function_mode, memory, points, response};
use http::request::Parts;
use nacre_shards::config::function_mode::Module;
use nacre_shards::health::policy::Policy;
use nacre_shards::message::answer::Reason;
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::{Ends, Incoming, Method, StatusCode, header, pause};
pub use reaper::remove_dead_instances;
use request::Request;

/// The settings of the Consul API, if it is enabled.
#[derive(Debug)]
pub struct Settings {
    /// How long a sidecar must be dead before its instance is removed.
    pub remove_after_ms: u64,
    /// The addresses that health checks may probe.
    pub probes: Policy,
}

#[derive(Debug, Clone, Copy)]
enum Operation {
    AgentSelf,
    Register,
    Deregister,
    Service,
    State,
}

/// `endpoint` is the Nacos operation whose rate limit applies.
const fn route(verb: Verb, path: &'static str, endpoint: Endpoint) -> Route {
    let action = if matches!(verb, Verb::Get) { Action::Read } else { Action::Write };
    Route { verb, path, label: Label::None, access: Some((action, Scope::Open)), endpoint }
}

static ROUTES: [(Operation, Route); 5] = {
    use Endpoint::{InstanceDeregister, InstanceList, InstanceRegister, State};
    use Verb::{Get, Put};
    [
        (Operation::AgentSelf, route(Get, "/v1/agent/self", State)),
        (Operation::Register, route(Put, "/v1/agent/service/register", InstanceRegister)),
        (
            Operation::Deregister,
            route(Put, "/v1/agent/service/deregister/{id}", InstanceDeregister),
        ),
        (Operation::Service, route(Get, "/v1/health/service/{name}", InstanceList)),
        (Operation::State, route(Get, "/v1/health/state/any", InstanceList)),
    ]
};

/// The routes. In the metrics they are numbered after those of [`super::rows`].
pub fn routes() -> impl Iterator<Item = &'static Route> {
    ROUTES.iter().map(|(_, route)| route)
}

/// The index of a path's route, and its path parameter, not decoded.
fn find(path: &str) -> Option<(usize, &str)> {
    routes().enumerate().find_map(|(index, route)| match route.path.split_once('{') {
        Some((prefix, _)) => Some((index, path.strip_prefix(prefix).filter(|it| !it.is_empty())?)),
        None => (route.path == path).then_some((index, "")),
    })
}

/// Handles a request that no Nacos route matches. Sets `number` to its route's, for the metrics.
pub(super) async fn serve(
    api: &Api,
    ends: Ends,
    head: &Parts,
    body: Incoming,
    number: &mut usize,
) -> Reply {
    let path = head.uri.path();
    let Some((index, parameter)) = find(path).filter(|_| !api.is_console) else {
        return api.nothing_there(&head.method, path);
    };
    let Some(settings) = &api.facts.consul else {
        let text = "the Consul API is disabled; set nacre.consul.enabled=true";
        return reply::text(StatusCode::NOT_FOUND, text);
    };
    *number = super::rows().len() + index;
    let (operation, route) = &ROUTES[index];
    let methods: &[Method] =
        if route.verb == Verb::Get { &[Method::GET, Method::HEAD] } else { &[Method::PUT] };
    if !methods.contains(&head.method) {
        let allowed = route.verb.allowed();
        let text = format!("method not allowed; expected {allowed}");
        let reply = reply::text(StatusCode::METHOD_NOT_ALLOWED, text);
        return reply::and(reply, header::ALLOW, allowed);
    }
    if !api.function_mode().serves(Module::Naming) {
        return function_mode::reject(route, Module::Naming).await;
    }
    if let Some(limited) = points::limited(api, route.endpoint).await {
        return limited;
    }
    let mut request = Request::new(api, route, &ends, head);
    let outcome = execute(&mut request, *operation, settings, (parameter, body)).await;
    request.finish_audit(&outcome);
    match outcome {
        Ok(reply) => memory::within_budget(reply, &head.method, route),
        Err(refused) => {
            if refused.reason == Reason::Busy {
                // Dapr's watcher repeats a failed blocking query immediately.
                pause(REFUSED_DELAY).await;
            }
            response::refused(&refused, Version::V1)
        }
    }
}

async fn execute(
    request: &mut Request<'_>,
    operation: Operation,
    settings: &Settings,
    (parameter, body): (&str, Incoming),
) -> Outcome {
    request.parse_query()?;
    request.authenticate(matches!(operation, Operation::Register | Operation::AgentSelf)).await?;
    let parameter = request::decode_segment(parameter)?;
    let done = |()| reply::text(StatusCode::OK, "");
    match operation {
        Operation::AgentSelf => Ok(reply::json(StatusCode::OK, "{}")),
        Operation::Register => store::register(request, settings, body).await.map(done),
        Operation::Deregister => store::deregister(request, &parameter).await.map(done),
        Operation::Service => query::service(request, &parameter).await,
        Operation::State => query::state(request).await,
    }
}
