//! Rejects requests before their handler runs: for a disabled module, a rate limit, or incomplete
//! instance lists.

use super::client_problems;
use super::route::Route;
use super::{Api, CallError, REJECT_DELAY, Reply, response, unsupported_error};
use http::request::Parts;
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_transport::http1::{StatusCode, header, pause, reply};
use std::net::IpAddr;

pub fn disabled_module(mode: FunctionMode, route: &Route) -> Option<Module> {
    route.operation.module.filter(|module| !mode.serves(*module))
}

/// Responds with 501 for a disabled route. Nacos responds with 404, which a config client mistakes
/// for a deleted config and then discards its local copy.
pub async fn reject_disabled_route(route: &Route, module: Module) -> Reply {
    if route.operation.is_poll() {
        pause(REJECT_DELAY).await;
    }
    response::rejection_reply(&unsupported_error(module.disabled_message()), route.version())
}

/// Request parameter that makes an admin route fail if this node's instance lists are incomplete.
pub const REQUIRE_COMPLETE: &str = "requireComplete";

/// Rejects a read of services or instances while this node's lists are incomplete and another
/// node's are complete. Operator routes are exempt unless they set `requires_complete`.
pub fn reject_if_lists_incomplete(
    api: &Api,
    route: &Route,
    requires_complete: bool,
) -> Result<(), CallError> {
    match route.reads_naming_lists() && (requires_complete || !route.is_for_operators()) {
        true => api.info.readiness.check_can_serve(),
        false => Ok(()),
    }
}

/// Rejects a request over its rate limit after a one-second delay, as Nacos does.
pub async fn rate_limit(api: &Api, route: &Route, (peer, head): (IpAddr, &Parts)) -> Option<Reply> {
    let now_ms = || api.authenticator.now().unix_ms;
    let over = api.info.limits.check(route.operation.point?, now_ms).err()?;
    client_problems::record_limit(api, (peer, head), &over.to_string());

    pause(REJECT_DELAY).await;
    let reply = reply::text(StatusCode::SERVICE_UNAVAILABLE, format!("{over}\n"));
    Some(reply::with_header(reply, header::PRAGMA, "no-cache"))
}
